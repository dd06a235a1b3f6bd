// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_PULSE_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_PULSE_HPP

#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/configuration.hpp>
#include <perdure/replicated/detail/consensus/entry.hpp>
#include <perdure/replicated/detail/consensus/message.hpp>
#include <perdure/replicated/detail/consensus/message_bodies.hpp>
#include <perdure/replicated/quorum.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

namespace perdure::detail {

class replica_core;

/// Another member's latest heartbeat response.
struct member_report {
    /// The member's id.
    member_id id = 0;
    /// Its disk; see configured_member.
    std::uint64_t disk = 0;
    /// Its group; 0: none.
    std::uint64_t group = 0;
    std::uint64_t round = 0; ///< The newest heartbeat round that it responded to; 0: none.
    /// When that heartbeat was sent. This report was true at that time or later.
    time_point asked = (time_point::min)();
    /// As `asked`, for the last response from the disk that the configuration names.
    time_point known = (time_point::min)();
    /// The highest ballot that it promised (Raft: its term).
    ballot promised{};
    /// The last index of its log.
    log_index length = 0;
    /// Its commit index.
    log_index chosen = 0;
    /// It led, and had committed every entry that earlier leaders may have committed.
    bool leads = false;
    /// It led, and held a read lease.
    bool leased = false;
    bool keeps_leader = false; ///< See heartbeat_response.

    /// Whether connections to it succeed, as far as is known.
    bool reachable = true;
    /// The unreachable leader: the one to which it cannot connect, or the default.
    ballot misses{};
    /// The last index of its log when it reported that. A heartbeat may have brought both.
    log_index length_at_miss = 0;

    /// The commit index on its disk.
    log_index stored = 0;
    /// While it has no group: the group that sends it heartbeats, or 0.
    std::uint64_t called_by = 0;
    /// An index at which it has committed another entry than this member; 0: none is known.
    log_index diverged = 0;
    /// Its replica_core::disk_delay().
    std::chrono::nanoseconds disk_delay{0};
    /// Its replica_core::is_stalled(). It then counts for no quorum, as if it had crashed.
    bool is_stalled = false;
    /// Its configuration does not list this member.
    bool excludes = false;
};

/** The heartbeat tracker: numbers the rounds of heartbeats, and keeps the latest responses.
 *
 *  A member relies on them to know that it is in contact with a quorum, that its ballot is still
 *  the highest, and that its reads are not stale. A response counts for the time when its heartbeat was
 *  sent, not for the time when it arrived. Round numbers start at a random value. So a response to
 *  an earlier start of the process is never mistaken for a current one, even if the disk was lost
 *  since.
 *
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
class pulse {
public:
    /// Starts the round numbers from a random number that this process drew.
    void begin(std::uint64_t random) { round_ = initial_round_ = random >> 1; }

    /// Sets the members that get heartbeats. Members that were watched before keep their reports.
    void watch(std::vector<member_id> const& others)
    {
        std::vector<member_report> next;
        for (auto const id : others) {
            auto const* const known = find(id);
            next.push_back(known ? *known : member_report{.id = id});
        }
        reports_ = std::move(next);
    }

    /// Begins a round. @returns its number, for the heartbeats.
    std::uint64_t next_round() { return ++round_; }
    /// The last round that began.
    std::uint64_t round() const { return round_; }

    /// Records a heartbeat response. @returns the updated report; null if the response is stale, or
    /// belongs to no heartbeat of this process.
    member_report* hear(message const& m, configuration const& members)
    {
        auto const response = detail::heartbeat_response::of(m);
        auto* const r = report(m.from);
        if (!r || response.round <= initial_round_ || response.round > round_ ||
            (response.round < r->round && r->disk == m.disk))
            return nullptr;
        if (std::exchange(r->disk, m.disk) != m.disk && r->round != 0)
            r->diverged = 0;
        r->group = m.group;
        r->round = response.round;
        r->asked = response.heartbeat_sent_at;
        r->promised = m.attempt;
        r->length = m.length;
        r->chosen = m.chosen;
        r->leads = response.is_settled_leader;
        r->leased = response.holds_lease;
        r->keeps_leader = response.keeps_leader;
        misses(m.from, response.unreachable_leader, m.length);
        r->stored = response.stored_commit;
        r->called_by = response.contacted_by_group;
        r->disk_delay = response.disk_delay;
        r->is_stalled = response.is_stalled;
        r->excludes = !m.entries.empty();
        if (members.find(m.from, m.disk))
            r->known = r->asked;
        return r;
    }

    /// Records whether connections to that member succeed.
    void reachable(member_id id, bool yes)
    {
        if (auto* const r = report(id))
            r->reachable = yes;
    }
    /// Records which leader that member cannot reach; a default ballot means none.
    void misses(member_id id, ballot leader, log_index length)
    {
        if (auto* const r = report(id)) {
            r->misses = leader;
            r->length_at_miss = leader ? length : 0;
        }
    }

    /// Records the member has committed another entry at this index.
    void diverged(member_id id, log_index at)
    {
        if (auto* const r = report(id))
            r->diverged = at;
    }

    /// One for each other member, whether it responded or not.
    std::vector<member_report> const& reports() const { return reports_; }
    /// Null if that member gets no heartbeats.
    member_report const* find(member_id id) const
    {
        auto const at = std::find_if(reports_.begin(), reports_.end(),
                                     [id](member_report const& r) { return r.id == id; });
        return at == reports_.end() ? nullptr : &*at;
    }

    /** The last contact with a quorum: the latest time after which `enough` voters responded, none
     *  of which was stalled or had promised more than `most`.
     *
     *  @param own  this member's time: now if it counts, else time_point::min().
     */
    time_point answered(configuration const& members, std::size_t enough, ballot most,
                        time_point own) const
    {
        static constexpr auto never = (time_point::min)();
        return detail::reached_by(enough, never, own, reports_, [&](member_report const& r) {
            return (!r.is_stalled && counts(r, members) && r.promised <= most) ? r.asked : never;
        });
    }

    /// Whether the report comes from a voter that still has its configured disk.
    static bool counts(auto const& r, configuration const& members)
    {
        auto const* const m = members.find(r.id, r.disk);
        return m && m->role == member_role::voter;
    }

private:
    friend detail::replica_core;

    member_report* report(member_id id)
    {
        return const_cast<member_report*>(static_cast<pulse const&>(*this).find(id));
    }

    std::vector<member_report> reports_;
    std::uint64_t initial_round_ = 0;
    std::uint64_t round_ = 0;
};

} // namespace perdure::detail

#endif
