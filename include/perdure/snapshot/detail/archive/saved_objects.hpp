// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_ARCHIVE_SAVED_OBJECTS_HPP
#define PERDURE_SNAPSHOT_DETAIL_ARCHIVE_SAVED_OBJECTS_HPP

#include <perdure/snapshot/detail/archive/address_map.hpp>
#include <perdure/snapshot/detail/archive/archive_types.hpp>
#include <perdure/snapshot/detail/archive/object_places.hpp>

#include <boost/archive/detail/basic_pointer_oserializer.hpp>
#include <boost/core/demangle.hpp>
#include <boost/system/system_error.hpp>

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* The objects that an archive has written and that a later pointer may name: those behind pointers, and
 * *parts*, which lie by value in others. See pointers_to for the classes that have parts or places here.
 *
 * An address identifies an object only while the object lives. For a shared object, a weak pointer proves that.
 * Other objects are trusted to live until the state changes, unless a second owner shows that the address was reused.
 */
class saved_objects {
public:
    using serializer = boost::archive::detail::basic_pointer_oserializer;

    // An object about to be written by value.
    void add_part(void const* object, serializer const& s)
    {
        if (is_expected(object, s))
            return;
        if (auto* const before = behind_.find(address_of(object), &s); before && before->exists) {
            if (before->kind == pointer_kind::raw)
                refuse(s, " was saved through a pointer before the object that holds it: save the "
                          "holder first");
            *before = {};
        }
        parts_.at(address_of(object), &s) = {part_counts_.at(0, &s)++, changes_, true};
    }

    // The same for an array of objects that no raw pointer can name.
    void add_places(void const* first, std::size_t count, std::size_t size, serializer const& s)
    {
        if (!is_expected(first, s))
            places_.add(address_of(first), count, size, &s);
    }

    // The number of a part among those of its class; null if the object is not a part.
    std::uint64_t const* find_part(void const* object, serializer const& s, pointer_kind kind)
    {
        auto* const known = parts_.find(address_of(object), &s);
        bool const is_part = known != nullptr && known->exists;
        bool const stale = is_part && known->changes != changes_;
        if (kind == pointer_kind::shared &&
            (is_part ? !stale : places_.contains(address_of(object), &s)))
            refuse(s, " is shared by a shared_ptr and lies by value in another object: only a raw "
                      "pointer can point there again");
        if (!is_part)
            return nullptr;
        if (kind == pointer_kind::raw && stale)
            refuse(s, unproven);
        if (kind == pointer_kind::raw)
            return &known->number;
        known->exists = false; // A part has no owning pointer.
        return nullptr;
    }

    // The number of an object that was written through a pointer; null if it must be written.
    // `owner` is set for pointer_kind::shared.
    std::uint32_t const* find(void const* object, serializer const& s, pointer_kind kind,
                              shared_owner owner)
    {
        auto* const at = behind_.find(address_of(object), &s);
        if (at == nullptr || !at->exists)
            return nullptr;
        entry& known = *at;
        if (known.watched && known.owner.expired())
            return nullptr;
        bool const both_own = kind != pointer_kind::raw && known.kind != pointer_kind::raw;
        if (both_own && (kind == pointer_kind::unique || known.kind == pointer_kind::unique))
            return nullptr; // A unique_ptr is the only owner, so this is a different object.
        if (!known.watched && known.changes != changes_)
            refuse(s, unproven);
        if (known.kind == pointer_kind::raw)
            known = new_entry(known.number, kind, owner);
        return &known.number;
    }

    void add(void const* object, serializer const& s, std::uint32_t number, pointer_kind kind,
             shared_owner owner)
    {
        behind_.at(address_of(object), &s) = new_entry(number, kind, owner);
    }

    // See address_map::announce.
    void announce(void const* object) noexcept
    {
        prefetch_for_read(object);
        behind_.announce(address_of(object));
    }

    // From now on, the addresses that were written may belong to other objects.
    void state_changed() noexcept
    {
        ++changes_;
        places_ = {};
    }

    // Announces the next object, which is written through a pointer and is not a part. Returns the
    // previous announcement, to be restored afterwards.
    std::pair<void const*, serializer const*>
    expect(std::pair<void const*, serializer const*> object) noexcept
    {
        return std::exchange(expected_, object);
    }

    // Forgets all written objects, so later pointers write them again.
    void forget()
    {
        behind_ = {};
        parts_ = {};
        places_ = {};
    }

private:
    struct entry {
        std::uint32_t number;
        pointer_kind kind; // of its owner; raw if none was written
        bool exists;       // false once its address has another object
        bool watched;      // by `owner`
        std::uint64_t changes;
        std::weak_ptr<void const> owner;
    };
    struct part {
        std::uint64_t number;
        std::uint64_t changes;
        bool exists;
    };

    static std::uintptr_t address_of(void const* object) noexcept
    {
        return reinterpret_cast<std::uintptr_t>(object);
    }
    entry new_entry(std::uint32_t number, pointer_kind kind, shared_owner owner) const
    {
        auto watch = owner.watch();
        bool const is_watched = !watch.expired();
        return {number, kind, true, is_watched, changes_, std::move(watch)};
    }
    // Whether a pointer has announced this object.
    bool is_expected(void const* object, serializer const& s) noexcept
    {
        if (expected_ != std::pair(object, &s))
            return false;
        expected_ = {};
        return true;
    }

    static constexpr char const* unproven =
        " is the target of a raw pointer in another slice, and the state has changed in between: "
        "use a key or a shared_ptr";

    [[noreturn]] static void refuse(serializer const& s, char const* why)
    {
        throw boost::system::system_error(
            make_error_code(errc::cannot_encode),
            "an object of " + boost::core::demangle(s.get_eti().get_debug_info()) + why);
    }

    address_map<entry> behind_;
    address_map<part> parts_;
    address_map<std::uint64_t> part_counts_; // by class, at address 0
    object_places places_;
    std::pair<void const*, serializer const*> expected_{};
    std::uint64_t changes_ = 0;
};

// An archive's state for pointers. Most archives contain no pointers, and never create it.
struct saved_pointers {
    using serializer = boost::archive::detail::basic_pointer_oserializer;

    saved_objects objects;
    std::uint32_t object_count = 0;
    std::map<std::pair<serializer const*, bool>, std::uint32_t>
        classes; // with whether it was derived
    std::vector<serializer const*> registered;
};

} // namespace perdure::detail

#endif
