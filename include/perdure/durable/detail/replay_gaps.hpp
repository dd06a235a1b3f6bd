// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_REPLAY_GAPS_HPP
#define PERDURE_DURABLE_DETAIL_REPLAY_GAPS_HPP

#include <perdure/detail/fifo.hpp>
#include <perdure/detail/invariant.hpp>
#include <perdure/wal/position.hpp>

#include <cstddef>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Keeps records that cannot be applied yet because some before them are lost, until those were
 * fetched. Without a loss it keeps nothing. `Bytes` are a vector of them: a template, so that who only includes it does not pay.
 *
 * Invariants:
 *   1. the gaps are found once, and filled in order;
 *   2. no record that was kept is applied while a gap remains.
 */
template <class Bytes>
class replay_gaps {
public:
    using bytes = Bytes;

    void begin(position next) { next_ = next; }
    /// Whether no record from this position on has come yet.
    bool stands_at(position next) const noexcept { return next_ == next && held_.empty(); }

    /// Whether the record may be applied now; otherwise it is kept.
    bool accept(position at, std::span<std::byte const> record)
    {
        if (held_.empty() && at == next_) {
            ++next_;
            return true;
        }
        held_.push_back({at, bytes(record.begin(), record.end())});
        return false;
    }

    /// The log goes up to before `end`: what is missing?
    void finish(position end)
    {
        BOOST_ASSERT(gaps_.empty());
        position expected = next_;
        for (auto const& [at, record] : held_) {
            if (at > expected)
                gaps_.push_back({expected, at - 1});
            expected = at + 1;
        }
        if (end > expected)
            gaps_.push_back({expected, end - 1});
    }

    bool whole() const noexcept { return gaps_.empty(); }
    position_range first_gap() const { return gaps_.front(); }

    /// False if there is not one record for each position.
    bool fill_first(std::vector<bytes> records)
    {
        BOOST_ASSERT(!whole());
        auto const gap = gaps_.front();
        if (records.size() != gap.count())
            return false;
        gaps_.erase(gaps_.begin());
        for (position at = gap.first; at <= gap.last; ++at)
            fetched_.push_back({at, std::move(records[static_cast<std::size_t>(at - gap.first)])});
        return true;
    }

    /// What was kept and fetched, in order. Precondition: whole().
    template <class Apply>
    void drain(Apply apply)
    {
        BOOST_ASSERT(whole());
        auto held = held_.take_all(), fetched = fetched_.take_all();
        while (!held.empty() || !fetched.empty()) {
            bool const is_held =
                fetched.empty() || (!held.empty() && held.front().at < fetched.front().at);
            auto& next = is_held ? held : fetched;
            apply(next.front().at, std::span<std::byte const>(next.front().record));
            next.pop_front();
        }
    }

private:
    struct kept_record {
        position at;
        bytes record;
    };

    position next_ = 1;
    fifo<kept_record> held_, fetched_; ///< Each in the order of positions.
    std::vector<position_range> gaps_;
};

} // namespace perdure::detail

#endif
