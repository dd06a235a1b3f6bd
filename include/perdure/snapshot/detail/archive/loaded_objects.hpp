// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_ARCHIVE_LOADED_OBJECTS_HPP
#define PERDURE_SNAPSHOT_DETAIL_ARCHIVE_LOADED_OBJECTS_HPP

#include <perdure/snapshot/detail/archive/archive_types.hpp>

#include <boost/archive/archive_exception.hpp>
#include <boost/archive/detail/basic_iserializer.hpp>
#include <boost/archive/detail/basic_pointer_iserializer.hpp>
#include <boost/serialization/extended_type_info.hpp>
#include <boost/serialization/void_cast.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <utility>
#include <vector>

namespace perdure::detail {

/* The objects that an archive has read through pointers, and who owns each; and *parts*, which lie by value in
 * others and that pointers may name.
 *
 * Boost's own table trusts the bytes: two unique_ptr may be told to own one object, and a pointer
 * may be told to name an object of another type. Here both are checked.
 */
class loaded_objects {
    using serializer = boost::archive::detail::basic_pointer_iserializer;
    using type = boost::serialization::extended_type_info;

public:
    std::uint32_t size() const noexcept { return static_cast<std::uint32_t>(objects_.size()); }

    // `is_raw`: a raw pointer names it first, so its owner comes later.
    std::uint32_t add(void* address, serializer const& s, bool is_raw)
    {
        objects_.push_back({address, &s, owner::none, true, is_raw, nullptr});
        return size() - 1;
    }

    void loaded(std::uint32_t id)
    {
        objects_[id].loading = false;
        if (objects_[id].owned == owner::alone)
            --owned_while_loading_;
    }

    // Loading it failed. Memory whose constructor did not run is leaked: only its class knows how to free it.
    void abandon(std::uint32_t id, bool constructed)
    {
        object& o = objects_[id];
        // It may own an object whose `serialize` is still running. Then it is leaked too.
        if (constructed && o.owned == owner::none && owned_while_loading_ == 0) {
            o.owned = owner::gone;
            o.from->get_basic_serializer().destroy(o.address);
        }
    }

    // The object as one of a wanted class, or an exception if it is none.
    void* as(std::uint32_t id, type const& wanted) const
    {
        return as(objects_[id].address, *objects_[id].from, wanted);
    }

    // An object about to be read by value.
    void add_part(void* address, serializer const& s)
    {
        if (expected_ == std::pair<void const*, serializer const*>(address, &s)) {
            expected_ = {}; // The one that a pointer announced.
            return;
        }
        numbers_[&s].push_back(parts_.size());
        parts_.push_back(address);
    }
    // As saved_objects::expect.
    std::pair<void const*, serializer const*>
    expect(std::pair<void const*, serializer const*> object) noexcept
    {
        return std::exchange(expected_, object);
    }

    // How many parts there are: those that are read from now on have this number and higher ones.
    std::size_t parts() const noexcept { return parts_.size(); }

    // An object of `size` bytes went to another place, with its parts from number `since` on.
    void moved(void const* from, void const* to, std::size_t size, std::size_t since) noexcept
    {
        auto const begin = reinterpret_cast<std::uintptr_t>(from);
        for (; since < parts_.size(); ++since) {
            auto const offset = reinterpret_cast<std::uintptr_t>(parts_[since]) - begin;
            if (offset < size) // Others lie behind pointers, and stay where they are.
                parts_[since] =
                    reinterpret_cast<void*>(reinterpret_cast<std::uintptr_t>(to) + offset);
        }
    }

    // The part with this number among those of its class, as one of a wanted class.
    void* part(serializer const& s, std::uint64_t number, type const& wanted)
    {
        auto const of_class = numbers_.find(&s);
        if (of_class == numbers_.end() || number >= of_class->second.size())
            throw_archive_error(errc::malformed, "a pointer names an object that was not read");
        auto const index = of_class->second[static_cast<std::size_t>(number)];
        named_.resize((std::max)(named_.size(), index + 1));
        named_[index] = true;
        return as(parts_[index], s, wanted);
    }

    // Whether a pointer was read that names a part in these bytes, from number `since` on.
    bool is_named(void const* first, std::size_t size, std::size_t since) const noexcept
    {
        auto const begin = reinterpret_cast<std::uintptr_t>(first);
        for (; since < named_.size(); ++since)
            if (named_[since] && reinterpret_cast<std::uintptr_t>(parts_[since]) - begin < size)
                return true;
        return false;
    }

    void own_alone(std::uint32_t id)
    {
        object& o = objects_[id];
        if (o.owned != owner::none || (o.loading && !o.is_raw))
            throw_archive_error(errc::malformed, "an object has two owners");
        o.owned = owner::alone;
        if (o.loading) // It has led to its owner, for example through a pointer to its parent.
            ++owned_while_loading_;
    }

    // Who shares the object already; null if it is to get its first owner, which keep() is told.
    std::shared_ptr<void> const& share(std::uint32_t id)
    {
        object& o = objects_[id];
        if (o.owned != owner::shared && o.owned != owner::none)
            throw_archive_error(errc::malformed, "an object has two owners");
        o.owned = owner::shared;
        return o.shared;
    }
    void keep(std::uint32_t id, std::shared_ptr<void> first) { objects_[id].shared = std::move(first); }

    serializer const& made_by(std::uint32_t id) const { return *objects_[id].from; }
    void* address(std::uint32_t id) const { return objects_[id].address; }

private:
    static void* as(void* address, serializer const& from, type const& wanted)
    {
        auto const& actual = from.get_eti();
        if (actual == wanted)
            return address;
        void* found = nullptr;
        try {
            found = const_cast<void*>(boost::serialization::void_upcast(actual, wanted, address));
        } catch (boost::archive::archive_exception const&) {
        }
        if (found == nullptr)
            throw_archive_error(errc::malformed, "a pointer names an object of another class");
        return found;
    }

    enum class owner : std::uint8_t { none, alone, shared, gone };

    struct object {
        void* address;
        serializer const* from;
        owner owned;
        bool loading;
        bool is_raw;
        std::shared_ptr<void>
            shared; // Kept until the archive goes, so that weak pointers read first find it.
    };

    std::vector<object> objects_;
    std::size_t owned_while_loading_ = 0;
    std::vector<void*> parts_; // in the order in which they begin
    std::vector<bool> named_;  // the parts that pointers name
    std::map<serializer const*, std::vector<std::size_t>> numbers_; // of the parts of each class
    std::pair<void const*, serializer const*> expected_{};
};

} // namespace perdure::detail

#endif
