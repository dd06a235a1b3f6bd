// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_ADMIN_ADMIN_CORE_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_ADMIN_ADMIN_CORE_HPP

#include <perdure/detail/fifo.hpp>
#include <perdure/detail/invariant.hpp>
#include <perdure/replicated/configuration.hpp>
#include <perdure/replicated/detail/consensus/membership.hpp>
#include <perdure/replicated/detail/consensus/replica_core.hpp>
#include <perdure/replicated/detail/group/admin/admin_message.hpp>
#include <perdure/replicated/detail/group/membership/working_voters.hpp>
#include <perdure/replicated/options.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Decides which requests of remote operators a member carries out.
 *
 * A request that relies on the other voters waits for a probe that began after it arrived: an entry
 * without effect must commit, and a quorum of those voters must report it on their disks. So neither
 * a member that was stopped just before counts, nor an idle disk that has stalled.
 * The proof holds for one configuration, so a change that relies on it fails if another change
 * comes first.
 *
 * Invariants:
 * 1. Each request gets one verdict.
 * 2. At most requests_max requests wait here or are being carried out.
 * 3. At most one probe is in flight.
 */
class admin_core {
public:
    using outcome = admin_message::outcome;
    static constexpr std::size_t requests_max = 16;

    struct verdict {
        member_id caller = 0;
        admin_message::request request{};
        /// `done`: carry it out, and then call finished(). Otherwise, answer with this.
        outcome result = outcome::done;
        std::string reason{};
        log_index proved_for = 0; ///< See change_request::based_on.
        /// After request::probe(): the members that have stored it. If it has not committed,
        /// `reason` says so.
        std::vector<member_id> working{};
    };

    admin_core(replica_core const& r, working_voters const& voters, replicated_options const& o)
        : replica_(r),
          voters_(voters),
          is_enabled_(o.remote_admin),
          allows_backups_(o.remote_backup),
          probe_time_((std::min<std::chrono::nanoseconds>)(o.patience, std::chrono::seconds(10)))
    {
    }

    /// @param is_client  the caller's certificate names it as a client
    /// @returns the verdict; nothing if it comes from a later step().
    std::optional<verdict> receive(member_id caller, bool is_client, admin_message::request r,
                                   time_point now)
    {
        using enum admin_message::command;
        verdict v{caller, std::move(r)};
        auto const& request = v.request;
        auto const decline = [&v](outcome result, char const* reason) {
            v.result = result;
            v.reason = reason;
            return std::optional(std::move(v));
        };
        if (!is_enabled_)
            return decline(outcome::forbidden, "its program does not allow remote administration; "
                                               "set replicated_options::remote_admin there");
        if (is_client)
            return decline(
                outcome::forbidden,
                "this certificate is a client's; use one with the role perdure:operator");
        if (request.version != admin_message::version || request.what < status ||
            request.what > confirm)
            return decline(outcome::unsupported,
                           "its perdure is too old for this request; upgrade it");
        if ((request.what == backup || request.what == backup_part) && !allows_backups_)
            return decline(outcome::forbidden, "its program does not allow remote backups; set "
                                               "replicated_options::remote_backup there");
        if (request.what >= can_stop && request.what <= hand_over && request.who == 0)
            return decline(outcome::refused, "a member's id must not be 0");
        if (request.what == add && request.role != member_role::voter &&
            request.role != member_role::observer)
            return decline(outcome::refused, "a member's role must be voter or observer");
        // A plain status is answered at once, so it does not count towards the limit.
        if ((request.what != status || request.is_probe()) &&
            waiting_.size() + running_ >= requests_max)
            return decline(outcome::unfinished,
                           "it has too many requests in progress; try again later");
        if (request.what == can_stop || request.what == add || request.what == remove ||
            request.is_probe()) {
            waiting_.push_back({std::move(v), {now}, replica_.members().members});
            return std::nullopt;
        }
        ++running_;
        return v;
    }

    /// Call it after every step of the replica. @returns the verdicts that are due.
    std::vector<verdict> step(time_point now)
    {
        std::vector<verdict> due;
        for (auto& w : waiting_.take_all())
            if (decide(w, now))
                due.push_back(std::move(w.pending));
            else
                waiting_.push_back(std::move(w));
        return due;
    }

    /// Call it after step(). @returns whether to start a change_request::probe() now.
    bool begin_probe(time_point now)
    {
        if (is_probing_ || waiting_.empty() || replica_.leader(now) == 0)
            return false;
        for (auto& w : waiting_)
            if (w.probe == stage::wanted) {
                w.probe = stage::in_flight;
                is_probing_ = true;
            }
        return is_probing_;
    }
    /// The probe has ended. The replica may be gone by now.
    void on_probed(bool has_committed)
    {
        is_probing_ = false;
        for (auto& w : waiting_)
            if (w.probe == stage::in_flight)
                w.probe = has_committed ? stage::committed : stage::wanted;
    }

    /// Reports that a request with the verdict `done` was answered.
    void finished()
    {
        BOOST_ASSERT(running_ != 0);
        --running_;
    }

    bool is_busy() const noexcept { return !waiting_.empty() || running_ != 0; }

private:
    enum class stage : std::uint8_t { wanted, in_flight, committed };

    struct waiting_request {
        verdict pending;
        probe_demand demand;
        std::vector<configured_member> members; ///< At its arrival.
        stage probe = stage::wanted;
        std::optional<time_point> stored_by{}; ///< The deadline for the disks, after the commit.
    };

    static constexpr char not_committed[] =
        "the group has not committed a probe in time; check the disks of its voters";

    std::chrono::nanoseconds timeout() const { return replica_.longest_timeout(); }
    /// Whether the members have had the time to answer a heartbeat.
    bool were_asked(waiting_request const& w, time_point now) const
    {
        return now >= w.demand.began + timeout();
    }
    bool is_late(waiting_request const& w, time_point now) const
    {
        return now >= w.stored_by.value_or(w.demand.began + (std::max)(probe_time_, 4 * timeout()));
    }

    /// @returns false if the request must wait longer.
    bool decide(waiting_request& w, time_point now)
    {
        if (w.probe == stage::committed && !w.stored_by) {
            w.demand.entry = replica_.members().index;
            // If all disks are slow, each may have to finish an earlier write first.
            w.stored_by = now + 4 * timeout() + 2 * (now - w.demand.began);
        }
        if (!(w.pending.request.is_probe() ? decide_health(w, now) : decide_quorum(w, now)))
            return false;
        running_ += w.pending.result == outcome::done;
        return true;
    }

    bool decide_health(waiting_request& w, time_point now) const
    {
        auto& v = w.pending;
        if (!w.stored_by) {
            if (!is_late(w, now))
                return false;
            v.reason = not_committed;
            return true;
        }
        probe_demand const answers{w.demand.began};
        v.working.clear();
        for (auto const& m : replica_.members().members)
            if (!voters_.fault_of(m.id, now, &w.demand))
                v.working.push_back(m.id);
            else if (!is_late(w, now) &&
                     (!were_asked(w, now) || !voters_.fault_of(m.id, now, &answers)))
                return false;
        return true;
    }

    bool decide_quorum(waiting_request& w, time_point now) const
    {
        auto& v = w.pending;
        auto const& r = v.request;
        auto const& members = replica_.members();
        bool const stops = r.what == admin_message::command::can_stop;
        if (stops && members.index != 0 && !members.find(r.who)) {
            v.result = outcome::refused;
            v.reason = "the group has no member " + std::to_string(r.who) + "; check the id";
            return true;
        }
        auto const after = stops ? members
                           : r.what == admin_message::command::remove
                               ? without_member(members, r.who)
                               : with_member(members, r.who, r.address, r.role);
        // The leader refuses a configuration that is impossible, and names its own reason.
        bool const needs_proof =
            stops || (after.voters() != members.voters() && may_follow(members, after));
        if (!needs_proof)
            return true;
        if (!stops && members.members != w.members) {
            v.result = outcome::unfinished;
            v.reason = "another change of the members has come first; try again";
            return true;
        }
        auto const without = stops ? r.who : 0;
        if (w.stored_by && voters_.are_quorum(after, without, now, &w.demand)) {
            v.proved_for = members.index;
            return true;
        }
        probe_demand const answers{w.demand.began};
        bool const quorum_answers = voters_.are_quorum(after, without, now, &answers);
        if (!(quorum_answers ? is_late(w, now) : were_asked(w, now)))
            return false;
        v.result = outcome::refused;
        v.reason = "too few voters would work without member " + std::to_string(r.who) + ": " +
                   (quorum_answers && !w.stored_by
                        ? not_committed
                        : voters_.why_no_quorum(after, without, now,
                                                quorum_answers ? &w.demand : &answers));
        return true;
    }

    replica_core const& replica_;
    working_voters const& voters_;
    bool is_enabled_, allows_backups_;
    std::chrono::nanoseconds probe_time_; ///< For its commit.
    bool is_probing_ = false;
    fifo<waiting_request> waiting_;
    std::size_t running_ = 0;
};

} // namespace perdure::detail

#endif
