// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_SAVED_OBJECTS_HPP
#define PERDURE_SNAPSHOT_DETAIL_SAVED_OBJECTS_HPP

#include <perdure/snapshot/detail/archive_types.hpp>

#include <boost/archive/detail/basic_pointer_oserializer.hpp>
#include <boost/core/demangle.hpp>
#include <boost/system/system_error.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

namespace perdure::detail {

/* The objects that an archive has written and that a later pointer may name: those behind pointers, and
 * *parts*, which lie by value in others. Only classes that the program saves through pointers are here.
 *
 * An address says which object is meant as long as the object lives. One that was a temporary may have given
 * its address to another: where an owner shows that, the older object is forgotten.
 */
class saved_objects {
public:
    using serializer = boost::archive::detail::basic_pointer_oserializer;

    // An object about to be written by value.
    void add_part(void const* object, serializer const& s)
    {
        if (expected_ == std::pair(object, &s)) { // The one that a pointer announced.
            expected_ = {};
            return;
        }
        if (auto const at = behind_.find({object, &s}); at != behind_.end()) {
            if (!at->second.owned)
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
        if (kind == pointer_kind::shared)
            refuse(s, " is shared by a shared_ptr and lies by value in another object: only a raw "
                      "pointer can point there again");
        if (kind == pointer_kind::raw)
            return &at->second;
        of_class->second.numbers.erase(at); // A part has no owning pointer.
        return nullptr;
    }

    // The number of an object that was written through a pointer; null if it must be written.
    std::uint32_t const* find(void const* object, serializer const& s, pointer_kind kind)
    {
        auto const at = behind_.find({object, &s});
        if (at == behind_.end())
            return nullptr;
        if (kind == pointer_kind::unique && at->second.owned)
            return nullptr; // It already has an owner, so this is a different object.
        at->second.owned = at->second.owned || kind != pointer_kind::raw;
        return &at->second.number;
    }

    void add(void const* object, serializer const& s, std::uint32_t number, pointer_kind kind)
    {
        behind_.insert_or_assign({object, &s}, entry{number, kind != pointer_kind::raw});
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
        bool owned; // by a unique_ptr or shared_ptr
    };
    struct parts_of_class {
        std::unordered_map<void const*, std::uint64_t> numbers;
        std::uint64_t count = 0;
    };

    [[noreturn]] static void refuse(serializer const& s, char const* why)
    {
        throw boost::system::system_error(
            make_error_code(errc::cannot_encode),
            "an object of " + boost::core::demangle(s.get_eti().get_debug_info()) + why);
    }

    std::map<std::pair<void const*, serializer const*>, entry> behind_;
    std::map<serializer const*, parts_of_class> parts_;
    std::pair<void const*, serializer const*> expected_{};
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
