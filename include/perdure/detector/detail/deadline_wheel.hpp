// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_DETAIL_DEADLINE_WHEEL_HPP
#define PERDURE_DETECTOR_DETAIL_DEADLINE_WHEEL_HPP

#include <perdure/world/detail/deadline_heap.hpp>
#include <perdure/world/detail/make_room.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <array>
#include <bit>
#include <cassert>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Deadlines of slots, at most one each. Exact near their time and coarse before, because nearly all
 * of them are moved before they come.
 *
 * Two rings of 512 buckets, of 8 ms and of 4.3 s each, and a heap. A bucket is a row of slots that
 * remembers no times. When its time comes, pour() asks for the deadline of each of its slots anew:
 * what is still far goes back into the rings, what is near into the heap. Deadlines beyond the
 * rings (36 minutes) stand in the last bucket and are asked for early; that is all that happens to
 * them.
 *
 * So next() is a lower bound of the earliest deadline, and top() is exact after pour(). Rows are
 * read and written in the order of memory, and what is known of the slots behind is fetched
 * meanwhile: with 100 000 slots, time is spent on memory alone.
 *
 * Who leaves a bucket leaves the slot's number there. It counts no more, because bucket_of_ says
 * otherwise, and is swept out when there are many such.
 */
class deadline_wheel {
public:
    using slot_type = deadline_heap::slot_type;

    bool empty() const { return soon_.empty() && far_ == 0; }
    std::size_t size() const { return soon_.size() + far_; }
    bool contains(slot_type slot) const
    {
        return soon_.contains(slot) || (slot < bucket_of_.size() && bucket_of_[slot] != nowhere);
    }

    // Not later than the earliest deadline. Precondition: not empty.
    time_point next() const
    {
        return soon_.empty() ? next_bucket_ : (std::min)(soon_.top().at, next_bucket_);
    }

    // Those that are near, with the earliest on top.
    deadline_heap const& soon() const { return soon_; }

    // Inserts or moves. What is set to before `now` is near at once.
    void set(slot_type slot, time_point at, time_point now)
    {
        erase(slot);
        if (empty()) {
            clear_rows();
            turned_to_ = tick_of(now);
            next_bucket_ = (time_point::max)();
        }
        place(slot, at);
    }

    void erase(slot_type slot)
    {
        soon_.erase(slot);
        if (slot >= bucket_of_.size() || bucket_of_[slot] == nowhere)
            return;
        bucket_of_[slot] = nowhere;
        --far_;
    }

    // Asks `deadline_of(slot)` for all whose bucket has come by `until`. Then everything that is
    // due by then is near. `fetch(slot)` is called some slots before; there memory may be fetched.
    template <class DeadlineOf, class Fetch>
    void pour(time_point until, DeadlineOf deadline_of, Fetch fetch)
    {
        auto const to = tick_of(until);
        if (to <= turned_to_ || next_bucket_ > until)
            return;
        poured_.clear();
        take(0, turned_to_, to);
        take(ring_size, turned_to_ >> ring_bits, to >> ring_bits);
        turned_to_ = to;
        constexpr std::size_t ahead = 16;
        for (std::size_t i = 0; i < (std::min)(ahead, poured_.size()); ++i)
            fetch(poured_[i]);
        for (std::size_t i = 0; i != poured_.size(); ++i) {
            if (i + ahead < poured_.size())
                fetch(poured_[i + ahead]);
            place(poured_[i], deadline_of(poured_[i]));
        }
        next_bucket_ = earliest_bucket();
    }
    template <class DeadlineOf>
    void pour(time_point until, DeadlineOf deadline_of)
    {
        pour(until, deadline_of, [](slot_type) {});
    }

    // For tests: a slot's deadline, or the start of its bucket. Precondition: contains(slot).
    time_point lower_bound(slot_type slot) const
    {
        if (soon_.contains(slot))
            return soon_.at(slot);
        return start_of_bucket(bucket_of_[slot]);
    }

    bool valid() const
    {
        std::vector<bool> found(bucket_of_.size());
        std::size_t in_rows = 0;
        for (std::uint16_t b = 0; b != 2 * ring_size; ++b) {
            if (rows_[b].empty() != ((used_[b / 64] >> b % 64 & 1) == 0))
                return false;
            if (!rows_[b].empty() && next_bucket_ > start_of_bucket(b))
                return false;
            in_rows += rows_[b].size();
            for (auto const slot : rows_[b])
                if (bucket_of_[slot] == b)
                    found[slot] = true;
        }
        std::size_t later = 0;
        for (slot_type slot = 0; slot != found.size(); ++slot) {
            later += found[slot];
            if (found[slot] != (bucket_of_[slot] != nowhere) || (found[slot] && soon_.contains(slot)))
                return false;
        }
        return later == far_ && in_rows == in_rows_ && soon_.valid();
    }

private:
    static constexpr int tick_bits = 23; // 2^23 ns
    static constexpr int ring_bits = 9;
    static constexpr std::int64_t ring_size = 1 << ring_bits;
    static constexpr std::uint16_t nowhere = (std::numeric_limits<std::uint16_t>::max)();

    static std::int64_t tick_of(time_point t) { return t.time_since_epoch().count() >> tick_bits; }
    static time_point start_of(std::int64_t tick)
    {
        return time_point(std::chrono::nanoseconds(tick << tick_bits));
    }
    static std::uint32_t index(std::int64_t tick)
    {
        return static_cast<std::uint32_t>(tick & (ring_size - 1));
    }

    void place(slot_type slot, time_point at)
    {
        auto const tick = tick_of(at);
        if (tick <= turned_to_) {
            soon_.set(slot, at);
            return;
        }
        auto const ahead = tick - turned_to_;
        auto const long_tick =
            (std::min)(tick >> ring_bits, (turned_to_ >> ring_bits) + ring_size - 1);
        bool const fine = ahead < ring_size;
        enter(slot, fine ? index(tick) : ring_size + index(long_tick));
        next_bucket_ =
            (std::min)(next_bucket_, fine ? start_of(tick) : start_of(long_tick << ring_bits));
    }

    void enter(slot_type slot, std::int64_t bucket)
    {
        if (slot >= bucket_of_.size()) {
            make_room(bucket_of_, slot + std::size_t(1));
            while (slot >= bucket_of_.size())
                bucket_of_.push_back(nowhere);
        }
        bucket_of_[slot] = static_cast<std::uint16_t>(bucket);
        ++far_;
        write(slot, static_cast<std::uint16_t>(bucket));
        if (in_rows_ > far_ + far_ / 4 + 1024)
            sweep();
    }

    void write(slot_type slot, std::uint16_t bucket)
    {
        auto& row = rows_[bucket];
        if (row.capacity() == 0 && !spare_.empty()) {
            row = std::move(spare_.back());
            spare_.pop_back();
        }
        row.push_back(slot);
        used_[bucket / 64] |= std::uint64_t(1) << bucket % 64;
        ++in_rows_;
    }

    // Empties a row, and calls f(slot) for what stood there. Its memory is for the next row that begins, unless it is much.
    template <class F>
    void take_row(std::size_t bucket, F f)
    {
        used_[bucket / 64] &= ~(std::uint64_t(1) << bucket % 64);
        in_rows_ -= rows_[bucket].size();
        auto row = std::exchange(rows_[bucket], {});
        for (auto const slot : row)
            f(slot);
        row.clear();
        if (row.capacity() <= 1024 && spare_.size() < 8)
            spare_.push_back(std::move(row));
    }

    void clear_rows()
    {
        for (std::size_t b = 0; in_rows_ != 0; ++b)
            if (!rows_[b].empty())
                take_row(b, [](slot_type) {});
    }

    void sweep()
    {
        for (std::uint16_t b = 0; b != 2 * ring_size; ++b) {
            if (rows_[b].empty())
                continue;
            take_row(b, [&](slot_type slot) {
                if (bucket_of_[slot] != b)
                    return;
                write(slot, b);
                bucket_of_[slot] = nowhere; // so that it is written once
            });
            for (auto const slot : rows_[b])
                bucket_of_[slot] = b;
        }
    }

    // Empties the buckets of one ring from after `from` to `to`.
    void take(std::int64_t ring, std::int64_t from, std::int64_t to)
    {
        for (auto tick = (std::max)(from + 1, to - ring_size + 1); tick <= to; ++tick) {
            auto const bucket = static_cast<std::uint32_t>(ring + index(tick));
            if ((used_[bucket / 64] >> bucket % 64 & 1) == 0)
                continue;
            take_row(bucket, [&](slot_type slot) {
                if (bucket_of_[slot] != bucket)
                    return;
                poured_.push_back(slot);
                bucket_of_[slot] = nowhere;
                --far_;
            });
        }
    }

    // How many buckets after number `from` of a ring the first used one comes; 0 if none is.
    std::int64_t distance_to_used(std::int64_t ring, std::int64_t from) const
    {
        for (std::int64_t ahead = 1; ahead < ring_size;) {
            auto const bucket = static_cast<std::uint32_t>(ring + index(from + ahead));
            auto const rest = used_[bucket / 64] >> bucket % 64;
            if (rest != 0) {
                ahead += std::countr_zero(rest);
                return ahead < ring_size ? ahead : 0;
            }
            ahead += 64 - bucket % 64;
        }
        return 0;
    }
    time_point earliest_bucket() const
    {
        auto earliest = (time_point::max)();
        if (auto const ahead = distance_to_used(0, turned_to_))
            earliest = start_of(turned_to_ + ahead);
        auto const turned_to_long = turned_to_ >> ring_bits;
        if (auto const ahead = distance_to_used(ring_size, turned_to_long))
            earliest = (std::min)(earliest, start_of((turned_to_long + ahead) << ring_bits));
        return earliest;
    }
    time_point start_of_bucket(std::uint32_t bucket) const
    {
        bool const fine = bucket < ring_size;
        auto const from = fine ? turned_to_ : turned_to_ >> ring_bits;
        auto const tick = from + ((bucket - from) & (ring_size - 1));
        return start_of(fine ? tick : tick << ring_bits);
    }

    deadline_heap soon_;
    std::vector<std::uint16_t> bucket_of_;
    std::array<std::vector<slot_type>, 2 * ring_size> rows_;
    std::vector<std::vector<slot_type>> spare_; // empty rows with memory
    std::array<std::uint64_t, 2 * ring_size / 64> used_{};
    std::vector<slot_type> poured_;
    std::size_t far_ = 0;     // how many slots have a bucket
    std::size_t in_rows_ = 0; // how many numbers stand in the rows
    std::int64_t turned_to_ = 0;                 // buckets up to this tick are empty
    time_point next_bucket_ = (time_point::max)(); // not later than the first used bucket
};

} // namespace perdure::detail

#endif
