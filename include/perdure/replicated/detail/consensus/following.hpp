// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_FOLLOWING_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_FOLLOWING_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/detail/consensus/entry.hpp>
#include <perdure/replicated/detail/consensus/log.hpp>
#include <perdure/replicated/detail/consensus/message.hpp>
#include <perdure/replicated/detail/consensus/message_bodies.hpp>
#include <perdure/replicated/detail/consensus/outbox.hpp>
#include <perdure/replicated/detail/consensus/pulse.hpp>

#include <cstddef>
#include <utility>

namespace perdure::detail {

/** The follower's role (Paxos: acceptor and learner). It promises, accepts entries, and catches up.
 *
 *  It does not respond to each message. It responds once a step, with the state of its log at that
 *  time.
 *
 *  Invariants:
 *  1. It accepts nothing below its promise.
 *  2. A promise that carries entries carries all that are not committed.
 *  3. A catch-up response carries only committed entries.
 *
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
class following {
public:
    /// `size` is the approximate size of a message.
    explicit following(std::size_t size) : message_bytes_(size) {}

    /// Handles a prepare that the log has promised. reply() sends the promise.
    void promised(message const& prepare)
    {
        owes_promise_ = has_prepare_ = true;
        candidate_log_ = {detail::prepare_request::of(prepare).accepted_ballot, prepare.length};
    }

    /// Appends the leader's entries, and takes its commit index. The first message of a ballot must
    /// be a sync, which replaces the uncommitted entries. Without one, the follower requests it
    /// with a promise. Precondition: the log has promised no higher ballot.
    void accept(message const& m, replicated_log& log)
    {
        BOOST_ASSERT(m.attempt >= log.promised());
        if (log.accepted() == m.attempt) {
            bool const fits = log.extend(m.first, m.entries, m.batch);
            log.choose(m.chosen);
            owes_promise_ |= !log.tells_all();
            owes_accepted_ |= !fits || detail::entry_count(m) != 0 || m.kind == message_kind::sync;
        } else if (m.kind == message_kind::sync && m.first <= log.chosen() + 1) {
            log.adopt(m.attempt, m.first, m.entries);
            log.choose(m.chosen);
            owes_accepted_ = true;
        } else {
            owes_promise_ = true;
        }
    }

    /// Responds to all messages since the last call. The responses leave once the log is on disk.
    void reply(replicated_log const& log, outbox& out)
    {
        auto const leader = log.promised().member;
        if (std::exchange(owes_promise_, false) && leader != out.self()) {
            detail::promise_response promise{.accepted_ballot = log.accepted()};
            promise.only_requests_sync = !std::exchange(has_prepare_, false);
            bool const is_better =
                std::pair(promise.accepted_ballot, log.length()) > candidate_log_;
            if (!promise.only_requests_sync && is_better && !log.tells_all()) {
                promise.only_requests_sync = true;
                promise.hole = log.chosen() + 1;
                while (log.at(promise.hole).kind() != entry_kind::lost)
                    ++promise.hole;
            }
            auto m = promise.into(out.make(message_kind::promise, log));
            m.first = log.chosen() + 1;
            if (!promise.only_requests_sync && is_better)
                m.entries = log.entries(m.first, m.length);
            BOOST_ASSERT(m.entries.empty() || m.entries.size() == m.length - m.chosen);
            out.send_stored(leader, std::move(m), log);
        }
        if (std::exchange(owes_accepted_, false) && log.accepted() == log.promised() &&
            log.tells_all())
            out.send_stored(leader, out.make(message_kind::accepted, log), log);
    }

    // -- catching up

    /// Sends a catch-up response: committed entries from `first` on. If those are compacted, it
    /// names the snapshot to fetch instead.
    void teach(member_id to, log_index first, replicated_log const& log, outbox& out) const
    {
        auto m = out.make(message_kind::learned, log);
        m.first = first;
        if (first <= log.base())
            m.snapshot = first <= log.snapshot() ? log.snapshot() : log.base();
        else
            m.entries = log.entries(first, log.chosen(), message_bytes_);
        BOOST_ASSERT(m.entries.empty() || first + m.entries.size() - 1 <= log.chosen());
        if (m.snapshot != 0 || !m.entries.empty())
            out.send(to, std::move(m));
    }

    /// Sends a catch-up request for the entries after `have`.
    void ask(member_id to, log_index have, replicated_log const& log, outbox& out) const
    {
        auto m = out.make(message_kind::learn, log);
        m.first = have + 1;
        out.send(to, std::move(m));
    }

    /// Starts to catch up after a heartbeat interval without progress. Each call asks another of
    /// the members that are ahead. With `group`, it asks only the members of that group.
    void stuck(log_index have, pulse const& others, replicated_log const& log, outbox& out,
               std::uint64_t group = 0)
    {
        owes_promise_ |= log.accepted() < log.promised();
        auto const& reports = others.reports();
        for (std::size_t i = 0; i != reports.size() && snapshot_in_flight_ == 0; ++i) {
            auto const& r = reports[++next_source_ % reports.size()];
            if (r.chosen > have && r.diverged == 0 && (group == 0 || r.group == group))
                return ask(r.id, have, log, out);
        }
    }

    /// Handles a catch-up response. @returns false if local entries contradicted it.
    bool learned(message const& m, log_index have, replicated_log& log, outbox& out)
    {
        if (m.snapshot > have && snapshot_in_flight_ == 0) {
            out.next().fetch = snapshot_in_flight_ = m.snapshot;
            out.next().fetch_from = m.from;
        }
        if (m.entries.empty() || m.first == 0)
            return true;
        bool const agreed = log.learn(m.first, m.entries);
        auto const last = m.first + m.entries.size() - 1;
        if (last > have && last <= log.chosen() && m.chosen > last)
            ask(m.from, last, log, out);
        else
            owes_promise_ |= log.accepted() < log.promised();
        return agreed;
    }

    bool is_fetching() const { return snapshot_in_flight_ != 0; }
    /// Reports that the transfer of a snapshot has ended, with or without success.
    void fetched() { snapshot_in_flight_ = 0; }
    /// Requests a sync after a fetched snapshot has replaced the state. The leader would ask for
    /// the promise by itself, but only after a delay that has grown during the transfer.
    void installed(replicated_log const& log) { owes_promise_ |= log.promised() != ballot(); }

private:
    std::size_t message_bytes_;
    bool owes_promise_ = false;
    bool owes_accepted_ = false;
    bool has_prepare_ = false;                     // the promise responds to a prepare
    std::pair<ballot, log_index> candidate_log_{}; // its accepted ballot and last index
    log_index snapshot_in_flight_ = 0;
    std::size_t next_source_ = 0; // selects the member to catch up from
};

} // namespace perdure::detail

#endif
