// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_ARCHIVE_UNSEEN_MEMBERS_HPP
#define PERDURE_SNAPSHOT_DETAIL_ARCHIVE_UNSEEN_MEMBERS_HPP

#include <perdure/config.hpp>
#include <perdure/snapshot/detail/archive/member_list.hpp>

#include <array>
#include <atomic>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <memory>

namespace perdure::detail {

/// Makes objects of one class with their initial values.
struct initial_object {
    void* (*make)() = nullptr;
    void (*destroy)(void*) = nullptr;
};

/// It has the address of its value, and keeps an `operator new` of T out of the way.
template <class T>
struct initial_holder {
    T value{};
    static void* make() { return new initial_holder; }
    static void destroy(void* made) { delete static_cast<initial_holder*>(made); }
};
template <class T>
inline constexpr initial_object initial_of{&initial_holder<T>::make, &initial_holder<T>::destroy};

/// Objects of one class that lie next to each other.
struct object_run {
    void const* first;
    std::size_t size;
    std::size_t count = 1;
};

/* The members of a class that this process has not seen saved, marked, loaded or rebuilt yet. So a
 * member that is saved only sometimes passes, and most classes soon cost nothing.
 *
 * Thread-safe. Invariant: the set only shrinks.
 */
class unseen_members {
public:
    constexpr unseen_members() = default;
    /// A class without an initial object has names, but no unseen members.
    constexpr unseen_members(member_list (*lister)(void const*), initial_object initial) noexcept
        : list_(lister), initial_(initial), unseen_(initial.make != nullptr ? ~member_bits{} : 0)
    {
    }

    /// Empty if the class cannot be listed.
    member_list list(void const* object) const { return list_ ? list_(object) : member_list(); }

    member_bits all() const noexcept { return unseen_.load(std::memory_order_relaxed); }
    void see(member_bits members) noexcept
    {
        if ((all() & members) != 0)
            unseen_.fetch_and(~members, std::memory_order_relaxed);
    }

    /// Whether to follow the `serialize` of one more object, which is slow.
    bool wants_save() noexcept { return wants(saves_); }
    bool wants_old_load() noexcept { return wants(old_loads_); }

    /// Those of `wanted` that differ from their initial value in any of the objects.
    /// Precondition: they are unseen, or have been.
    member_bits changed(object_run objects, member_bits wanted, hollow_is hollow);
    /// A quicker test for one object. It returns false if it cannot tell.
    bool are_initial(void const* object) const;

private:
    static constexpr std::uint32_t followed_max = 256;

    struct initial_values {
        member_list members;
        member_bits comparable = 0;
        std::array<std::array<std::uint64_t, 2>, listed_members_max> digests{}; ///< By hollow_is.

        [[gnu::noinline]] bool have_digests(void const* object, member_bits which) const
        {
            for (; which != 0; which &= which - 1) {
                auto const i = static_cast<std::size_t>(std::countr_zero(which));
                auto const* const at = static_cast<std::byte const*>(object) + members[i].offset;
                if (members[i].type.digest(at, hollow_is::filled) != digests[i][0])
                    return false;
            }
            return true;
        }
    };

    bool wants(std::atomic<std::uint32_t>& followed) noexcept
    {
        return all() != 0 && followed.load(std::memory_order_relaxed) < followed_max &&
               followed.fetch_add(1, std::memory_order_relaxed) < followed_max;
    }
    [[gnu::cold]] initial_values const* find_values(void const* object);

    member_list (*list_)(void const*) = nullptr;
    initial_object initial_{};
    std::atomic<member_bits> unseen_ = 0;
    std::atomic<std::uint32_t> saves_ = 0, old_loads_ = 0;
    std::atomic<initial_values const*> values_ = nullptr; ///< They last as long as the process.
};

#if PERDURE_SNAPSHOT_BODIES
template <class Bits>
bool has_other_bits(std::byte const* at, object_run const& objects, std::uint64_t initial) noexcept
{
    auto const bits_at = [expected = static_cast<Bits>(initial)](std::byte const* p) {
        Bits bits = 0;
        std::memcpy(&bits, p, sizeof bits);
        return static_cast<std::uint64_t>(bits ^ expected);
    };
    auto const step = objects.size;
    std::uint64_t other = 0;
    std::size_t i = 0;
    for (; i + 4 <= objects.count; i += 4)
        other |= bits_at(at + i * step) | bits_at(at + (i + 1) * step) |
                 bits_at(at + (i + 2) * step) | bits_at(at + (i + 3) * step);
    for (; i != objects.count; ++i)
        other |= bits_at(at + i * step);
    return other != 0;
}

inline bool has_other_value(member_info const& member, object_run const& objects,
                            std::uint64_t initial, hollow_is hollow)
{
    auto const* const at = static_cast<std::byte const*>(objects.first) + member.offset;
    switch (member.type.number_size) {
    case 1:
        return has_other_bits<std::uint8_t>(at, objects, initial);
    case 2:
        return has_other_bits<std::uint16_t>(at, objects, initial);
    case 4:
        return has_other_bits<std::uint32_t>(at, objects, initial);
    case 8:
        return has_other_bits<std::uint64_t>(at, objects, initial);
    default:
        for (std::size_t i = 0; i != objects.count; ++i)
            if (member.type.digest(at + i * objects.size, hollow) != initial)
                return true;
        return false;
    }
}

PERDURE_DECL member_bits unseen_members::changed(object_run objects, member_bits wanted,
                                                 hollow_is hollow)
{
    auto const* values = values_.load(std::memory_order_acquire);
    if (values == nullptr && wanted != 0)
        values = find_values(objects.first);
    if (values == nullptr)
        return 0;
    member_bits found = 0;
    for (wanted &= values->comparable; wanted != 0; wanted &= wanted - 1) {
        auto const i = static_cast<std::size_t>(std::countr_zero(wanted));
        if (has_other_value(values->members[i], objects,
                            values->digests[i][static_cast<std::size_t>(hollow)], hollow))
            found |= member_bits{1} << i;
    }
    return found;
}

PERDURE_DECL bool unseen_members::are_initial(void const* object) const
{
    auto const* const values = values_.load(std::memory_order_acquire);
    if (values == nullptr)
        return false;
    for (auto rest = all() & values->comparable; rest != 0; rest &= rest - 1) {
        auto const i = static_cast<std::size_t>(std::countr_zero(rest));
        auto const& member = values->members[i];
        if (member.type.number_size != 1) // Without a call, this loop needs no stack frame.
            return values->have_digests(object, rest);
        if (static_cast<unsigned char const*>(object)[member.offset] != values->digests[i][0])
            return false;
    }
    return true;
}

/// Null if no member is left to compare. So most classes are never constructed.
PERDURE_DECL unseen_members::initial_values const* unseen_members::find_values(void const* object)
{
    auto const members = list(object);
    member_bits comparable = 0;
    for (std::size_t i = 0; i != members.size(); ++i)
        if (members[i].type.digest != nullptr)
            comparable |= member_bits{1} << i;
    see(~comparable);
    comparable = all();
    if (comparable == 0)
        return nullptr;

    auto values = std::make_unique<initial_values>(members, comparable);
    std::unique_ptr<void, void (*)(void*)> made(nullptr, initial_.destroy);
    try {
        made.reset(initial_.make());
    } catch (...) { // The program may never construct the class in this way.
        see(comparable);
        return nullptr;
    }
    for (std::size_t i = 0; i != members.size(); ++i)
        if (auto const& m = members[i]; (comparable >> i & 1) != 0) {
            auto const* const at = static_cast<std::byte const*>(made.get()) + m.offset;
            values->digests[i] = {m.type.digest(at, hollow_is::filled),
                                  m.type.digest(at, hollow_is::empty)};
        }
    initial_values const* earlier = nullptr;
    return values_.compare_exchange_strong(earlier, values.get()) ? values.release() : earlier;
}
#endif

} // namespace perdure::detail

#endif
