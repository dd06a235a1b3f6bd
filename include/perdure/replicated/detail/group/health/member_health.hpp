// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_HEALTH_MEMBER_HEALTH_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_HEALTH_MEMBER_HEALTH_HPP

#include <perdure/durable/detail/problem_list.hpp>
#include <perdure/durable/health.hpp>
#include <perdure/replicated/detail/group/health/group_status.hpp>
#include <perdure/replicated/detail/group/member_parts.hpp>
#include <perdure/replicated/detail/group/membership/unsafe_founder.hpp>
#include <perdure/replicated/detail/link/certificate_watch.hpp>
#include <perdure/replicated/detail/link/link_security.hpp>
#include <perdure/replicated/status.hpp>
#include <perdure/time.hpp>
#include <perdure/world/detail/print_problem.hpp>

#include <algorithm>
#include <chrono>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Finds the problems of a member's disk, certificates and group, for its state's problem_list.
template <class World>
class member_health {
public:
    explicit member_health(member_parts<World>& parts) : parts_(parts) {}

    /// See command_log::health.
    health_findings findings()
    {
        auto const now = parts_.now();
        core_.refresh(now);
        return examine(core_.brief_status(now), now);
    }

    replicated_status status()
    {
        auto const now = parts_.now();
        core_.refresh(now);
        auto s = core_.status(now, parts_.disk_is_full());
        auto found = examine(s, now);
        if (auto const* const paused = find_problem(found.problems, problem_kind::process_paused);
            paused && s.leader == 0)
            s.why_no_leader = "this process " + paused->text;
        if (parts_.owner) {
            s.applied = parts_.owner->visible_position();
            if (parts_.owner->saving().lags)
                s.age = parts_.state_as_of == (time_point::min)() ? std::chrono::nanoseconds(-1)
                                                                  : now - parts_.state_as_of;
            s.problems = parts_.owner->update_health(std::move(found));
        }
        s.unproved_peers = unproved_peers(s);
        return s;
    }

    /// Call it after each step. It gives problems their time, and the hook its events.
    void step(time_point now)
    {
        notice_pause(now);
        stepped_at_ = now;
        step_due_ = (time_point::max)();
        auto const leader = core_.consensus().leader(now);
        bool const falls_asleep = !std::exchange(is_asleep_, core_.is_quiescent()) && is_asleep_;
        owes_check_ =
            std::exchange(leader_, leader) == leader && now < next_check_ && !falls_asleep;
        if (owes_check_)
            return;
        next_check_ = now + parts_.options.consensus.election_timeout;
        if (parts_.owner)
            parts_.owner->update_health(examine(core_.brief_status(now), now));
    }
    /// A much later step shows that this process was paused.
    void expect_step(time_point due) { step_due_ = (std::max)(due, stepped_at_); }
    /// A client has reported that its commands time out.
    void on_client_timeout(time_point at) { client_timed_out_at_ = at; }
    /// The time of the next step that an idle member needs: to report what its last step has
    /// changed, or because certificates expire unasked.
    time_point deadline() const
    {
        if (owes_check_ && is_asleep_)
            return next_check_;
        return protects(parts_.options.network.security) &&
                       (parts_.options.storage.on_health || prints_problems(parts_.world))
                   ? next_check_ + std::chrono::minutes(1)
                   : (time_point::max)();
    }

private:
    /// A client repeats its report sooner than this, while its commands time out.
    static constexpr std::chrono::seconds client_report_lasts{2};

    struct pause {
        time_point began{}, ended = (time_point::min)();
    };

    void notice_pause(time_point now)
    {
        if (step_due_ < now - parts_.options.consensus.election_timeout / 4)
            pause_ = {std::exchange(step_due_, (time_point::max)()), now};
    }

    health_findings examine(replicated_status const& s, time_point now)
    {
        auto const trouble = parts_.log ? parts_.log->trouble() : std::nullopt;
        notice_pause(now);
        health_findings found{.leader = s.leader};
        if (trouble)
            found.problems.push_back(disk_problem(*trouble));
        else if (core_.takes_part() &&
                 core_.consensus().is_stalled()) // The log may be more patient.
            found.problems.push_back(disk_problem({.kind = wal_event_kind::disk_stalled}));
        if (parts_.log)
            add_stuck_consumers(parts_.log->stuck_consumers(), found.problems);
        certificates_.update(parts_.options.network, parts_.options.storage, now);
        certificates_.report(found.problems);
        if (core_.takes_part())
            examine_group(s, now, found.problems);
        return found;
    }

    void examine_group(replicated_status const& s, time_point now,
                       std::vector<health_problem>& out) const
    {
        if (core_.consensus().is_outsider())
            out.push_back(make_problem(problem_kind::not_a_member,
                                       "was removed from its group, or is not added yet",
                                       "stop it, or add it on a member or with perdure-ctl"));
        if (auto const ec = core_.snapshots().fetch_error())
            out.push_back(make_problem(problem_kind::snapshot_failed,
                                       "cannot store or load the snapshot that it needs",
                                       "remove the cause, and it catches up", ec));
        auto const& replica = core_.consensus();
        bool const was_paused = pause_.ended > now - replica.options().election_timeout;
        // The others have had no chance to respond since.
        auto const is_excused = [&](member_id id) {
            auto const* const r = replica.others().find(id);
            return was_paused && r && r->reachable && r->asked < pause_.ended &&
                   r->asked >= pause_.began - replica.timeout_of(id);
        };
        if (std::ranges::any_of(s.members,
                                [&](auto const& m) { return !m.reachable && is_excused(m.id); }))
            out.push_back(pause_problem());
        if (s.leader == 0 && find_problem(out, problem_kind::process_paused))
            out.push_back(
                make_problem(problem_kind::no_leader, "knows no leader after its pause", {}));
        else if (s.leader == 0)
            out.push_back(
                make_problem(problem_kind::no_leader, "knows no leader: " + s.why_no_leader, {}));
        else if (auto const waited = core_.voters().commit_wait(now);
                 waited >= 10 * replica.options().election_timeout)
            out.push_back({.kind = problem_kind::no_progress,
                           .text = "is in a group that commits nothing",
                           .remedy = "check the disks of the voters",
                           .lasted = waited});
        else if (out.empty() && do_calls_time_out(now))
            out.push_back(timeout_problem(s));
        if (core_.verdict().is_shown())
            out.push_back(verdict_problem());
        if (auto const& o = replica.options(); is_unsafe_founder(o, replica.known_members()))
            out.push_back(make_problem(problem_kind::unsafe_founder,
                                       "could found a second group if it lost its disk",
                                       founder_remedy(o, replica.known_members())));
        for (auto const& m : s.members) {
            // A member that waits to begin has not asked the others yet, and an outsider asks only
            // those that it knew.
            if (!m.reachable && replica.others().find(m.id) && core_.beginning().begun() &&
                !is_excused(m.id))
                out.push_back(unreachable_problem(m));
            if (m.differs != 0)
                out.push_back({.kind = problem_kind::member_differs,
                               .text = "differs from member " + std::to_string(m.id) +
                                       " since command " + std::to_string(m.differs),
                               .remedy = "check that both run the same program, and that no disk "
                                         "was restored from a copy",
                               .member = m.id});
        }
    }

    health_problem unreachable_problem(member_status const& m) const
    {
        auto const other = "member " + std::to_string(m.id) + " at " + m.address;
        auto p = core_.refuses(m.id)
                     ? make_problem(problem_kind::member_unreachable,
                                    "refuses " + other + ", whose perdure is too old",
                                    "upgrade that member", errc::unsupported_version)
                     : make_problem(
                           problem_kind::member_unreachable, "gets no answer from " + other,
                           "check that it runs, and the network between them", link_error(m.id));
        p.member = m.id;
        return p;
    }

    health_problem verdict_problem() const
    {
        auto const& verdict = core_.verdict();
        return make_problem(problem_kind::outvoted,
                            "had other results than a majority by command " +
                                std::to_string(verdict.at()) +
                                (verdict.refuses() ? ", so it refuses calls"
                                                   : ", but serves, because too few others could"),
                            verdict.is_recovering()
                                ? "it takes the majority's state while the others are a quorum"
                                : "remove the cause, and restart it to fetch the majority's state");
    }

    health_problem pause_problem() const
    {
        auto const length = (pause_.ended - pause_.began) / std::chrono::milliseconds(1);
        return make_problem(problem_kind::process_paused,
                            "was paused for at least " + std::to_string(length) + " ms",
                            "look for a long handler or query on its loop, swapping, or a stopped "
                            "virtual machine");
    }

    /// A client's report counts only while commands wait here too, because its own link may be slow.
    bool do_calls_time_out(time_point now) const
    {
        auto const& o = parts_.options;
        return core_.requests().is_overdue() ||
               (client_timed_out_at_ > now - client_report_lasts &&
                core_.requests().oldest_deadline() <
                    after(now - o.consensus.election_timeout, o.patience));
    }
    health_problem timeout_problem(replicated_status const& s) const
    {
        auto const& replica = core_.consensus();
        auto const link = replica.connections().watch().link();
        bool const is_own_link_slow = !is_quorum(replica.known_members(), [&](member_id id) {
            auto const m = std::ranges::find(s.members, id, &member_status::id);
            return m->reachable && !m->late;
        });
        auto const cause = link >= leader_link::slow_alone ? s.leader
                           : is_own_link_slow              ? s.self
                                                           : 0;
        if (cause == 0)
            return make_problem(problem_kind::calls_time_out, "has commands that time out",
                                "send less, or check the links and disks of the voters");
        auto p = make_problem(problem_kind::calls_time_out,
                              "has commands that time out, because the link of member " +
                                  std::to_string(cause) + " is slow or full",
                              "repair that link, or send less");
        p.member = cause == s.self ? 0 : cause;
        return p;
    }

    std::vector<peer_link_status> unproved_peers(replicated_status const& s) const
    {
        auto const& security = parts_.options.network.security;
        auto const step = security ? security->secret_change() : std::nullopt;
        if (!step || !parts_.peers)
            return {};
        auto all = parts_.peers->status_with_clients();
        std::erase_if(all, [&s](peer_link_status const& p) {
            return !p.is_unproved ||
                   (!p.connected && std::ranges::count(s.members, p.peer, &member_status::id) == 0);
        });
        if (step == secret_step::accept_new)
            all.insert(all.begin(), {.peer = s.self, .connected = true, .is_unproved = true});
        return all;
    }

    error_code link_error(member_id peer) const
    {
        for (auto const& link : parts_.peers->status())
            if (link.peer == peer && !link.connected)
                return link.cause;
        return {};
    }

    member_parts<World>& parts_;
    group_core& core_ = parts_.core;
    member_id leader_ = 0;    ///< At the last step.
    bool is_asleep_ = false;  ///< After that step.
    bool owes_check_ = false; ///< That step has not looked for problems.
    time_point next_check_ = (time_point::min)();
    time_point stepped_at_{};
    time_point step_due_ = (time_point::max)();
    pause pause_{};
    time_point client_timed_out_at_ = (time_point::min)();
    certificate_watch certificates_;
};

} // namespace perdure::detail

#endif
