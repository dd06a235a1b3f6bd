// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_DEADLINE_HEAP_HPP
#define PERDURE_WORLD_DETAIL_DEADLINE_HEAP_HPP

#include <perdure/time.hpp>
#include <perdure/world/detail/make_room.hpp>

#include <boost/assert.hpp>

#include <cstddef>
#include <cstdint>
#include <limits>
#include <map>
#include <optional>
#include <type_traits>
#include <vector>

namespace perdure::detail {

/* A 4-ary heap of deadlines, at most one a slot, with the place of every slot, so that one can be
 * moved. Equal deadlines come in the order of their slots, which makes every run of a monitor the
 * same. Slots are small indexes, unless `Sparse` is set.
 *
 * Invariants (valid):
 *   1. no entry is earlier than its parent;
 *   2. the place of a slot holds the entry of that slot.
 */
template <bool Sparse>
class basic_deadline_heap {
public:
    using slot_type = std::conditional_t<Sparse, std::uint64_t, std::uint32_t>;
    struct entry {
        time_point at;
        slot_type slot;
        friend bool operator<(entry const& a, entry const& b)
        {
            return a.at != b.at ? a.at < b.at : a.slot < b.slot;
        }
    };

    bool empty() const { return entries_.empty(); }
    std::size_t size() const { return entries_.size(); }
    entry const& top() const
    {
        BOOST_ASSERT(!empty());
        return entries_.front();
    }
    /// The earliest deadline; the maximum if there is none.
    time_point next() const { return empty() ? (time_point::max)() : top().at; }
    bool contains(slot_type slot) const
    {
        if constexpr (Sparse)
            return place_.contains(slot);
        else
            return slot < place_.size() && place_[slot] != nowhere;
    }
    time_point at(slot_type slot) const
        requires(!Sparse)
    {
        BOOST_ASSERT(contains(slot));
        return entries_[place_[slot]].at;
    }

    // Inserts or moves.
    void set(slot_type slot, time_point at)
    {
        if constexpr (!Sparse) {
            if (slot >= place_.size()) {
                make_room(place_, slot + std::size_t(1));
                place_.resize(slot + std::size_t(1), nowhere);
            }
        }
        if (!contains(slot)) {
            entries_.push_back({at, slot});
            sift_up(entries_.size() - 1);
            return;
        }
        auto const i = place_[slot];
        BOOST_ASSERT(entries_[i].slot == slot);
        bool const earlier = at < entries_[i].at;
        entries_[i].at = at;
        earlier ? sift_up(i) : sift_down(i);
    }

    void erase(slot_type slot)
    {
        if (!contains(slot))
            return;
        auto const i = place_[slot];
        BOOST_ASSERT(entries_[i].slot == slot);
        if constexpr (Sparse)
            place_.erase(slot);
        else
            place_[slot] = nowhere;
        auto const last = entries_.back();
        entries_.pop_back();
        if (i == entries_.size())
            return;
        bool const earlier = i != 0 && last < entries_[(i - 1) / 4];
        entries_[i] = last;
        earlier ? sift_up(i) : sift_down(i);
    }

    /// Removes and returns the earliest slot that is due at `by`.
    std::optional<slot_type> take(time_point by)
    {
        if (empty() || top().at > by)
            return std::nullopt;
        auto const slot = top().slot;
        erase(slot);
        return slot;
    }

    template <class F>
    void erase_if(F gone)
    {
        for (auto const& e : std::vector<entry>(entries_))
            if (gone(e.slot))
                erase(e.slot);
    }

    bool valid() const
        requires(!Sparse)
    {
        for (std::size_t i = 0; i != entries_.size(); ++i) {
            if (i != 0 && entries_[i] < entries_[(i - 1) / 4])
                return false;
            if (place_[entries_[i].slot] != i)
                return false;
        }
        std::size_t placed = 0;
        for (auto const p : place_)
            placed += p != nowhere;
        return placed == entries_.size();
    }

private:
    static constexpr std::uint32_t nowhere = (std::numeric_limits<std::uint32_t>::max)();

    void put(std::size_t i, entry const& e)
    {
        entries_[i] = e;
        place_[e.slot] = static_cast<std::uint32_t>(i);
    }
    void sift_up(std::size_t i)
    {
        auto const e = entries_[i];
        while (i != 0 && e < entries_[(i - 1) / 4]) {
            put(i, entries_[(i - 1) / 4]);
            i = (i - 1) / 4;
        }
        put(i, e);
    }
    void sift_down(std::size_t i)
    {
        auto const e = entries_[i];
        while (true) {
            auto const first = 4 * i + 1;
            if (first >= entries_.size())
                break;
            auto const end = first + 4 < entries_.size() ? first + 4 : entries_.size();
            auto least = first;
            for (auto c = first + 1; c < end; ++c)
                least = entries_[c] < entries_[least] ? c : least;
            if (!(entries_[least] < e))
                break;
            put(i, entries_[least]);
            i = least;
        }
        put(i, e);
    }

    std::vector<entry> entries_;
    std::conditional_t<Sparse, std::map<slot_type, std::uint32_t>, std::vector<std::uint32_t>>
        place_;
};

using deadline_heap = basic_deadline_heap<false>;
using sparse_deadline_heap = basic_deadline_heap<true>;

} // namespace perdure::detail

#endif
