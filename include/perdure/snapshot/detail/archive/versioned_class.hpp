// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_ARCHIVE_VERSIONED_CLASS_HPP
#define PERDURE_SNAPSHOT_DETAIL_ARCHIVE_VERSIONED_CLASS_HPP

#include <perdure/snapshot/archive_io.hpp>
#include <perdure/snapshot/detail/archive/archive_types.hpp>
#include <perdure/snapshot/own_bytes.hpp>

#include <boost/config.hpp>

#include <cstdint>
#include <typeinfo>

namespace perdure::detail {

/// The list of the classes that this program and its shared libraries save, with their versions.
/// It is complete before main() begins.
struct versioned_class {
    using field_lister = void (*)(class_versions&);

    char const* name; ///< As the compiler calls it.
    std::uint32_t version;
    field_lister add_fields; ///< See has_schema. Null for other classes.
    versioned_class* next;   ///< The one that was noted before; null: none.

    versioned_class(char const* n, std::uint32_t v, field_lister fields) noexcept
        : name(n), version(v), add_fields(fields), next(newest)
    {
        newest = this;
    }
    versioned_class(versioned_class const&) = delete;
    versioned_class& operator=(versioned_class const&) = delete;
    /// The list outlives a library that is unloaded.
    ~versioned_class()
    {
        auto** link = &newest;
        while (*link != nullptr && *link != this)
            link = &(*link)->next;
        if (*link != nullptr)
            *link = next;
    }

    BOOST_SYMBOL_VISIBLE static inline constinit versioned_class* newest = nullptr;
};

template <class T>
inline constexpr versioned_class::field_lister field_lister_of = nullptr;
template <has_schema T>
inline constexpr versioned_class::field_lister field_lister_of<T> =
    &own_bytes<T>::schema::add_fields;

template <class T>
inline versioned_class noted_class{typeid(T).name(), class_version_of<T>, field_lister_of<T>};

} // namespace perdure::detail

#endif
