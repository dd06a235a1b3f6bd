// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_GROUP_DETAIL_ADMIN_CORE_HPP
#define PERDURE_REPLICATED_GROUP_DETAIL_ADMIN_CORE_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/replicated/consensus/configuration.hpp>
#include <perdure/replicated/consensus/detail/replica_access.hpp>
#include <perdure/replicated/consensus/membership.hpp>
#include <perdure/replicated/consensus/replica.hpp>
#include <perdure/replicated/group/detail/admin_message.hpp>
#include <perdure/replicated/group/detail/working_voters.hpp>
#include <perdure/replicated/group/options.hpp>
#include <perdure/time.hpp>

#include <chrono>
#include <cstddef>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Decides which requests of remote operators a member carries out.
 *
 * A request that relies on the other voters waits until a quorum of them has answered a heartbeat
 * that was sent after the request arrived. So a member that was stopped just before does not count.
 * The proof holds for one configuration, so a change that relies on it fails if another change
 * comes first.
 *
 * Invariants:
 * 1. Each request gets one verdict.
 * 2. At most requests_max requests wait here or are being carried out.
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
    };

    admin_core(replica const& r, working_voters const& voters, replicated_options const& o)
        : replica_(r),
          voters_(voters),
          is_enabled_(o.remote_admin),
          allows_backups_(o.remote_backup)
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
            request.what > backup_part)
            return decline(outcome::unsupported,
                           "its perdure is too old for this request; upgrade it");
        if (request.what >= backup && !allows_backups_)
            return decline(outcome::forbidden, "its program does not allow remote backups; set "
                                               "replicated_options::remote_backup there");
        if (request.what >= can_stop && request.what <= hand_over && request.who == 0)
            return decline(outcome::refused, "a member's id must not be 0");
        if (request.what == add && request.role != member_role::voter &&
            request.role != member_role::observer)
            return decline(outcome::refused, "a member's role must be voter or observer");
        // A status is answered at once, so it does not count towards the limit.
        if (request.what != status && waiting_.size() + running_ >= requests_max)
            return decline(outcome::unfinished,
                           "it has too many requests in progress; try again later");
        if (request.what == can_stop || request.what == add || request.what == remove) {
            waiting_.push_back({std::move(v), now});
            return std::nullopt;
        }
        ++running_;
        return v;
    }

    /// Call it after every step of the replica. @returns the verdicts that are due.
    std::vector<verdict> step(time_point now)
    {
        std::vector<verdict> due;
        for (auto& w : std::exchange(waiting_, {}))
            if (decide(w, now))
                due.push_back(std::move(w.pending));
            else
                waiting_.push_back(std::move(w));
        return due;
    }

    /// Reports that a request with the verdict `done` was answered.
    void finished()
    {
        BOOST_ASSERT(running_ != 0);
        --running_;
    }

    bool is_busy() const noexcept { return !waiting_.empty() || running_ != 0; }

private:
    struct waiting_request {
        verdict pending;
        time_point began;
    };

    /// @returns false if the request must wait longer.
    bool decide(waiting_request& w, time_point now)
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
        auto const without = stops ? r.who : 0;
        if (!needs_proof || voters_.are_quorum(after, without, now, w.began)) {
            v.proved_for = needs_proof ? members.index : 0;
            ++running_;
            return true;
        }
        if (now < w.began + replica_access::options(replica_).election_timeout)
            return false; // The voters get that long to answer.
        v.result = outcome::refused;
        v.reason = "too few voters would work without member " + std::to_string(r.who) + ": " +
                   voters_.why_no_quorum(after, without, now, w.began);
        return true;
    }

    replica const& replica_;
    working_voters const& voters_;
    bool is_enabled_, allows_backups_;
    std::vector<waiting_request> waiting_;
    std::size_t running_ = 0;
};

} // namespace perdure::detail

#endif
