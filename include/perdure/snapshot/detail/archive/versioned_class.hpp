// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_ARCHIVE_VERSIONED_CLASS_HPP
#define PERDURE_SNAPSHOT_DETAIL_ARCHIVE_VERSIONED_CLASS_HPP

#include <perdure/config.hpp>
#include <perdure/snapshot/archive_io.hpp>
#include <perdure/snapshot/detail/archive/archive_types.hpp>
#include <perdure/snapshot/own_bytes.hpp>

#include <boost/config.hpp>

#include <algorithm>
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

/// The versions of all classes in that list, and of their fields.
PERDURE_DECL class_versions noted_versions();

#if PERDURE_SNAPSHOT_BODIES

PERDURE_DECL class_versions noted_versions()
{
    class_versions all;
    // Classes in unnamed namespaces of several files may share a name.
    for (auto const* c = versioned_class::newest; c; c = c->next) {
        auto const same = std::find_if(all.begin(), all.end(),
                                       [c](class_version const& o) { return o.name == c->name; });
        if (same == all.end())
            all.push_back({c->name, c->version});
        else
            same->version = (std::max)(same->version, c->version);
        if (c->add_fields)
            c->add_fields(all);
    }
    return all;
}

#endif

template <class T>
inline constexpr versioned_class::field_lister field_lister_of = nullptr;
template <has_schema T>
inline constexpr versioned_class::field_lister field_lister_of<T> =
    &own_bytes<T>::schema::add_fields;

template <class T>
inline versioned_class noted_class{typeid(T).name(), class_version_of<T>, field_lister_of<T>};

} // namespace perdure::detail

#endif
