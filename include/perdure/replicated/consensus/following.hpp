// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_CONSENSUS_FOLLOWING_HPP
#define PERDURE_REPLICATED_CONSENSUS_FOLLOWING_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/replicated/consensus/ballot.hpp>
#include <perdure/replicated/consensus/entry.hpp>
#include <perdure/replicated/consensus/log.hpp>
#include <perdure/replicated/consensus/message.hpp>
#include <perdure/replicated/consensus/outbox.hpp>
#include <perdure/replicated/consensus/pulse.hpp>

#include <cstddef>
#include <utility>

namespace perdure {

/** The follower's role: it promises, accepts entries, and catches up.
 *
 *  It answers once a step, with the state of its log at that time, instead of answering each
 *  message.
 *
 *  Invariants:
 *  1. It accepts nothing below its promise.
 *  2. A promise that carries entries carries all that are not chosen.
 *  3. It teaches only chosen entries.
 *
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
class following {
public:
    /// `size` is the approximate size of a message.
    explicit following(std::size_t size) : size_(size) {}

    /// Notes that the log has given the promise that `prepare` asked for.
    void promised(message const& prepare)
    {
        owes_promise_ = asked_ = true;
        asker_ = {prepare.accepted, prepare.length};
    }

    /// Handles entries from the leader of the highest ballot. Precondition: the log has promised no
    /// higher ballot.
    void accept(message const& m, replicated_log& log)
    {
        BOOST_ASSERT(m.attempt >= log.promised());
        if (log.accepted() == m.attempt) {
            bool const fits = log.extend(m.first, m.entries);
            log.choose(m.chosen);
            owes_promise_ |= !log.tells_all();
            owes_accepted_ |= !fits || !m.entries.empty() || m.kind == message_kind::sync;
        } else if (m.kind == message_kind::sync && m.first <= log.chosen() + 1) {
            log.adopt(m.attempt, m.first, m.entries);
            log.choose(m.chosen);
            owes_accepted_ = true;
        } else {
            owes_promise_ = true;
        }
    }

    /// Answers all messages since the last call together.
    void reply(replicated_log const& log, outbox& out)
    {
        auto const leader = log.promised().member;
        if (std::exchange(owes_promise_, false) && leader != out.self()) {
            auto m = out.make(message_kind::promise, log);
            m.accepted = log.accepted();
            m.flag = !std::exchange(asked_, false) || !log.tells_all();
            m.first = log.chosen() + 1;
            if (!m.flag && std::pair(m.accepted, m.length) > asker_)
                m.entries = log.entries(m.first, m.length);
            BOOST_ASSERT(m.entries.empty() || m.entries.size() == m.length - m.chosen);
            out.send_stored(leader, std::move(m), log);
        }
        if (std::exchange(owes_accepted_, false) && log.accepted() == log.promised() &&
            log.tells_all())
            out.send_stored(leader, out.make(message_kind::accepted, log), log);
    }

    // -- catching up

    /// Helps a member catch up. Sends chosen entries from `first` on, or names the snapshot that
    /// they follow.
    void teach(member_id to, log_index first, replicated_log const& log, outbox& out) const
    {
        auto m = out.make(message_kind::learned, log);
        m.first = first;
        if (first <= log.base())
            m.snapshot = log.snapshot();
        else
            m.entries = log.entries(first, log.chosen(), size_);
        BOOST_ASSERT(m.entries.empty() || first + m.entries.size() - 1 <= log.chosen());
        if (m.snapshot != 0 || !m.entries.empty())
            out.send(to, std::move(m));
    }

    /// Requests the entries after `have`.
    void ask(member_id to, log_index have, replicated_log const& log, outbox& out) const
    {
        auto m = out.make(message_kind::learn, log);
        m.first = have + 1;
        out.send(to, std::move(m));
    }

    /// Handles a heartbeat interval without progress. Asks the members that are ahead, each in
    /// turn. With `group`, asks only the members of that group.
    void stuck(log_index have, pulse const& others, replicated_log const& log, outbox& out,
               std::uint64_t group = 0)
    {
        owes_promise_ |= log.accepted() < log.promised();
        auto const& reports = others.reports();
        for (std::size_t i = 0; i != reports.size() && fetching_ == 0; ++i) {
            auto const& r = reports[++teacher_ % reports.size()];
            if (r.chosen > have && r.diverged == 0 && (group == 0 || r.group == group))
                return ask(r.id, have, log, out);
        }
    }

    /// Handles a catch-up response. @returns false if local entries contradicted it.
    bool learned(message const& m, log_index have, replicated_log& log, outbox& out)
    {
        if (m.snapshot > have && fetching_ == 0) {
            out.next().fetch = fetching_ = m.snapshot;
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

    /// A snapshot was fetched, or could not be.
    void fetched() { fetching_ = 0; }
    /// A fetched snapshot has replaced the state. The leader waits for a promise before it sends
    /// later entries, and asks for one ever more rarely.
    void installed(replicated_log const& log) { owes_promise_ |= log.promised() != ballot(); }

private:
    std::size_t size_;
    bool owes_promise_ = false;
    bool owes_accepted_ = false;
    // for the promise; asker_ has the accepted ballot and log length of the candidate
    bool asked_ = false;
    std::pair<ballot, log_index> asker_{};
    log_index fetching_ = 0;
    std::size_t teacher_ = 0;
};

} // namespace perdure

#endif
