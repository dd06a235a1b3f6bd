// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_ARCHIVE_SAVED_OBJECTS_HPP
#define PERDURE_SNAPSHOT_DETAIL_ARCHIVE_SAVED_OBJECTS_HPP

#include <perdure/snapshot/detail/archive/archive_types.hpp>

#include <boost/archive/detail/basic_pointer_oserializer.hpp>
#include <boost/core/demangle.hpp>
#include <boost/system/system_error.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

namespace perdure::detail {

/* The objects that an archive has written and that a later pointer may name: those behind pointers, and
 * *parts*, which lie by value in others. Only classes that the program saves through pointers are here.
 *
 * An address identifies an object only while the object lives. For a shared object, a weak pointer proves that.
 * Other objects are trusted to live until the state changes, unless a second owner shows that the address was reused.
 */
class saved_objects {
public:
    using serializer = boost::archive::detail::basic_pointer_oserializer;
    using owner_type = std::weak_ptr<void const>;

    // An object about to be written by value.
    void add_part(void const* object, serializer const& s)
    {
        if (expected_ == std::pair(object, &s)) { // The one that a pointer announced.
            expected_ = {};
            return;
        }
        if (auto const at = behind_.find({object, &s}); at != behind_.end()) {
            if (at->second.kind == pointer_kind::raw)
                refuse(s, " was saved through a pointer before the object that holds it: save the "
                          "holder first");
            behind_.erase(at);
        }
        auto& parts = parts_[&s];
        parts.numbers.insert_or_assign(object, parts.count++);
    }

    // The number of a part among those of its class; null if the object is not a part.
    std::uint64_t const* find_part(void const* object, serializer const& s, pointer_kind kind)
    {
        auto const of_class = parts_.find(&s);
        if (of_class == parts_.end())
            return nullptr;
        auto const at = of_class->second.numbers.find(object);
        if (at == of_class->second.numbers.end())
            return nullptr;
        bool const stale = at->second < of_class->second.count_at_change;
        if (kind == pointer_kind::shared && !stale)
            refuse(s, " is shared by a shared_ptr and lies by value in another object: only a raw "
                      "pointer can point there again");
        if (kind == pointer_kind::raw && stale)
            refuse(s, unproven);
        if (kind == pointer_kind::raw)
            return &at->second;
        of_class->second.numbers.erase(at); // A part has no owning pointer.
        return nullptr;
    }

    // The number of an object that was written through a pointer; null if it must be written.
    // `owner` is set for pointer_kind::shared.
    std::uint32_t const* find(void const* object, serializer const& s, pointer_kind kind,
                              owner_type const& owner)
    {
        auto const at = behind_.find({object, &s});
        if (at == behind_.end())
            return nullptr;
        entry& known = at->second;
        if (known.watched && known.owner.expired())
            return nullptr;
        bool const both_own = kind != pointer_kind::raw && known.kind != pointer_kind::raw;
        if (both_own && (kind == pointer_kind::unique || known.kind == pointer_kind::unique))
            return nullptr; // A unique_ptr is the only owner, so this is a different object.
        if (!known.watched && known.changes != changes_)
            refuse(s, unproven);
        if (known.kind == pointer_kind::raw)
            known = {known.number, kind, !owner.expired(), changes_, owner};
        return &known.number;
    }

    void add(void const* object, serializer const& s, std::uint32_t number, pointer_kind kind,
             owner_type const& owner)
    {
        behind_.insert_or_assign({object, &s},
                                 entry{number, kind, !owner.expired(), changes_, owner});
    }

    // From now on, the addresses that were written may belong to other objects.
    void state_changed() noexcept
    {
        ++changes_;
        for (auto& [s, parts] : parts_)
            parts.count_at_change = parts.count;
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
        behind_.clear();
        for (auto& [s, parts] : parts_)
            parts.numbers.clear();
    }

private:
    struct entry {
        std::uint32_t number;
        pointer_kind kind; // of its owner; raw if none was written
        bool watched;      // by `owner`
        std::uint64_t changes;
        owner_type owner;
    };
    struct parts_of_class {
        std::unordered_map<void const*, std::uint64_t> numbers;
        std::uint64_t count = 0;
        std::uint64_t count_at_change = 0;
    };

    static constexpr char const* unproven =
        " is the target of a raw pointer in another slice, and the state has changed in between: "
        "use a key or a shared_ptr";

    [[noreturn]] static void refuse(serializer const& s, char const* why)
    {
        throw boost::system::system_error(
            make_error_code(errc::cannot_encode),
            "an object of " + boost::core::demangle(s.get_eti().get_debug_info()) + why);
    }

    std::map<std::pair<void const*, serializer const*>, entry> behind_;
    std::map<serializer const*, parts_of_class> parts_;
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
