// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_GROUP_CLOCK_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_GROUP_CLOCK_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/detail/fields.hpp>
#include <perdure/detail/id_map.hpp>
#include <perdure/detail/invariant.hpp>
#include <perdure/durable/detail/commands/record.hpp>
#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/configuration.hpp>
#include <perdure/replicated/detail/group/group_effects.hpp>
#include <perdure/replicated/detail/group/network/group_message.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <set>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

/* The time by which a group's idempotency keys expire: the median of its members' wall clocks.
 *
 * Members send each other their wall time, and advance these readings with their steady clocks. The
 * result only decides which times a new record states, so all members apply it alike.
 * Wall times are milliseconds since 1970.
 *
 * Invariant: in doubt, keys stay longer. A record dates its own key by the later of two possible
 * times, and expires other keys by the earlier one.
 */
class group_clock {
public:
    void on_connected(member_id peer) { recipients_.insert(peer); }
    /// A member's reading stays, so that it can still outvote a clock that jumps.
    void on_disconnected(member_id peer, configuration const& c)
    {
        recipients_.erase(peer);
        if (!c.find(peer))
            readings_.erase(peer);
    }
    void on_reading(member_id from, std::span<std::byte const> body, time_point now)
    {
        byte_reader in(body);
        if (auto const wall = in.u64(); in.ok() && wall >> 62 == 0)
            readings_[from] = {wall, now};
    }

    /// Whether to call send(). An idle member only greets new connections.
    bool is_due(time_point now, bool is_idle) const
    {
        return !recipients_.empty() || (!is_idle && now >= next_round_);
    }
    void send(std::uint64_t wall, configuration const& c, member_id self, time_point now,
              group_effects& out)
    {
        if (now >= next_round_) {
            next_round_ = now + interval;
            for (auto const& m : c.members)
                if (m.id != self)
                    recipients_.insert(m.id);
        }
        for (auto const peer : std::exchange(recipients_, {}))
            out.control.push_back({peer, encode_fields(group_message::kind::clock, wall)});
    }

    /// Corrects the times of a key that has this member's wall time.
    void correct(command_key& key, configuration const& c, time_point now)
    {
        auto const own = key.time;
        earlier_.assign(1, own);
        later_.assign(1, own);
        for (auto const& [peer, r] : readings_) {
            if (!c.find(peer))
                continue;
            auto const age = std::chrono::floor<std::chrono::milliseconds>(now - r.received);
            auto const theirs = r.wall + static_cast<std::uint64_t>(age.count());
            // That clock may have been set right since, so keys stay longer. But the time of a command,
            // which keeps nothing, must not follow one slow clock after an idle spell.
            bool const is_stale = age > stale_after && key.kept_for != 0;
            earlier_.push_back(is_stale ? (std::min)(theirs, own) : theirs);
            later_.push_back(is_stale ? (std::max)(theirs, own) : theirs);
        }
        std::sort(earlier_.begin(), earlier_.end());
        std::sort(later_.begin(), later_.end());
        auto const earliest = earlier_[(earlier_.size() - 1) / 2];
        auto const latest = later_[later_.size() / 2];
        BOOST_ASSERT(earliest <= latest);
        // Readings arrive late, so our clock may be right although it is ahead of them. But a key
        // from the far future would keep all later keys from expiring.
        if (own < latest || own - latest > (std::max)(key.kept_for, tolerated_lead_ms))
            key.time = latest;
        key.kept_for += key.time - earliest;
    }

private:
    static constexpr std::chrono::seconds interval{1}, stale_after{10};
    static constexpr std::uint64_t tolerated_lead_ms = 3'600'000;

    struct reading {
        std::uint64_t wall = 0;
        time_point received{};
    };

    id_map<member_id, reading> readings_;
    std::set<member_id> recipients_; ///< Of the next send().
    time_point next_round_ = (time_point::min)();
    std::vector<std::uint64_t> earlier_, later_; ///< They save correct() two allocations.
};

} // namespace perdure::detail

#endif
