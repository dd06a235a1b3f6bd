// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_ARCHIVE_BOOST_TABLES_HPP
#define PERDURE_SNAPSHOT_DETAIL_ARCHIVE_BOOST_TABLES_HPP

#include <perdure/snapshot/detail/archive/archive_types.hpp>
#include <perdure/snapshot/detail/archive/bulk_types.hpp>
#include <perdure/snapshot/detail/archive/has_serialize.hpp>

#include <boost/serialization/serialization.hpp>
#include <boost/serialization/version.hpp>

#include <cstddef>
#include <memory>
#include <new>
#include <type_traits>
#include <utility>

/* Boost's hash tables with open addressing have a `serialize` only since Boost 1.84. For older
 * releases, this file writes and reads the same bytes; docs/formats/archive.md lists them.
 */

/// @cond
namespace boost::unordered {
template <class, class, class, class, class>
class unordered_flat_map;
template <class, class, class, class>
class unordered_flat_set;
template <class, class, class, class, class>
class unordered_node_map;
template <class, class, class, class>
class unordered_node_set;
namespace detail {
template <class>
struct serialization_version;
} // namespace detail
} // namespace boost::unordered
/// @endcond

namespace perdure::detail {

template <class Value>
struct table_node;

/// The type of a table's slots; void for other classes.
template <class T>
struct table_slot : std::type_identity<void> {};
template <class K, class V, class H, class E, class A>
struct table_slot<boost::unordered::unordered_flat_map<K, V, H, E, A>>
    : std::type_identity<std::pair<K const, V>> {};
template <class K, class H, class E, class A>
struct table_slot<boost::unordered::unordered_flat_set<K, H, E, A>> : std::type_identity<K> {};
template <class K, class V, class H, class E, class A>
struct table_slot<boost::unordered::unordered_node_map<K, V, H, E, A>>
    : std::type_identity<table_node<std::pair<K const, V>>*> {};
template <class K, class H, class E, class A>
struct table_slot<boost::unordered::unordered_node_set<K, H, E, A>>
    : std::type_identity<table_node<K>*> {};

/// A table for which neither Boost nor the program has a `serialize`.
template <class T, class Archive>
concept bare_table =
    !std::is_void_v<typename table_slot<T>::type> && !serialize_probe::function<Archive, T>;

/// An object without bytes, whose class has the version of T.
template <class T>
class element_version {
public:
    void serialize(auto&, unsigned stored) { version_ = stored; }
    unsigned get() const noexcept { return version_; }

private:
    unsigned version_ = 0;
};

/// The class whose older version T must follow; void if there is none.
template <class T>
struct version_model : std::type_identity<void> {};
template <class T>
struct version_model<element_version<T>> : std::type_identity<T> {};
template <class T>
struct version_model<boost::unordered::detail::serialization_version<T>> : std::type_identity<T> {};

/// An object without bytes. Boost has two after each element, as targets for saved iterators.
template <class T>
struct slot_mark {
    void serialize(auto&, unsigned) {}
};

/// A key or value that was made from its construct data, and is not yet in its table.
template <class T, class Archive>
class loaded_element {
public:
    loaded_element(Archive& ar, element_version<T> version) : ar_(ar), first_part_(count_parts(ar))
    {
        boost::serialization::load_construct_data_adl(ar, reinterpret_cast<T*>(storage_),
                                                      version.get());
        value_.reset(std::launder(reinterpret_cast<T*>(storage_)));
    }
    void load() { ar_ >> *value_; }
    T&& take() noexcept { return std::move(*value_); }
    void on_moved(T const& to)
    {
        relocate_parts(ar_, storage_, std::addressof(to), sizeof(T), first_part_);
    }

private:
    struct destroyer {
        void operator()(T* value) const noexcept { value->~T(); }
    };

    Archive& ar_;
    std::size_t first_part_;
    alignas(T) std::byte storage_[sizeof(T)];
    std::unique_ptr<T, destroyer> value_;
};

template <class Table>
struct mapped_or_key : std::type_identity<typename Table::key_type> {};
template <class Table>
    requires requires { typename Table::mapped_type; }
struct mapped_or_key<Table> : std::remove_const<typename Table::mapped_type> {};

template <class Iterator>
Iterator new_place(std::pair<Iterator, bool> const& inserted)
{
    if (!inserted.second)
        throw_archive_error(errc::malformed, "a key occurs twice");
    return inserted.first;
}

/// Elements arrive in the order of their slots, if the hash is the writer's. A flat table fills each
/// group of 15 slots from its start, so the same slot of a later group is probably needed too.
template <class Table, class Element>
BOOST_FORCEINLINE void prefetch_later_slot([[maybe_unused]] Element const& element) noexcept
{
    if constexpr (std::is_same_v<typename table_slot<Table>::type, Element>)
        detail::prefetch_ahead(std::addressof(element), sizeof(Element) * 15 * 4);
}

template <class Archive, class Table>
void serialize_table(Archive& ar, Table& table)
{
    constexpr bool is_map = requires { typename Table::mapped_type; };
    std::size_t count = table.size();
    element_version<typename Table::key_type> key_version;
    ar& count& key_version;
    [[maybe_unused]] element_version<typename mapped_or_key<Table>::type> mapped_version;
    if constexpr (is_map)
        ar& mapped_version;
    // Only the first marks have bytes: the versions of their classes.
    auto end_element = [&, is_first = true]() mutable {
        slot_mark<unsigned char> metadata;
        slot_mark<typename table_slot<Table>::type> slot;
        if (std::exchange(is_first, false))
            ar& metadata& slot;
    };

    if constexpr (Archive::is_saving::value) {
        auto const save = [&](auto const& value, auto version) {
            boost::serialization::save_construct_data_adl(ar, std::addressof(value), version.get());
            ar << value;
        };
        for (auto const& element : table) {
            if constexpr (is_map) {
                save(element.first, key_version);
                save(element.second, mapped_version);
            } else {
                save(element, key_version);
            }
            end_element();
        }
    } else {
        if (count > ar.remaining() + 1) // Only one key can have no bytes.
            throw_archive_error(errc::too_large, "a count exceeds the bytes that remain");
        table.clear();
        table.reserve(count); // So the elements stay where pointers find them.
        for (std::size_t i = 0; i != count; ++i) {
            loaded_element k(ar, key_version);
            k.load();
            if constexpr (is_map) {
                // Moving a value just after its load would make the processor wait for those stores.
                constexpr bool loads_in_place = !std::is_const_v<typename Table::mapped_type>;
                loaded_element mapped(ar, mapped_version);
                if constexpr (!loads_in_place)
                    mapped.load();
                auto& element = *detail::new_place(table.try_emplace(k.take(), mapped.take()));
                k.on_moved(element.first);
                mapped.on_moved(element.second);
                detail::prefetch_later_slot<Table>(element);
                if constexpr (loads_in_place)
                    ar >> element.second;
            } else {
                auto const& element = *detail::new_place(table.insert(k.take()));
                k.on_moved(element);
                detail::prefetch_later_slot<Table>(element);
            }
            end_element();
        }
    }
}

} // namespace perdure::detail

/// @cond
template <class T>
struct boost::serialization::version<perdure::detail::element_version<T>> : version<T> {};
/// @endcond

#endif
