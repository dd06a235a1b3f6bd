// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SEARCH_WORKFLOW_CALLERS_HPP
#define PERDURE_TESTS_SEARCH_WORKFLOW_CALLERS_HPP

#include "search/cluster.hpp"
#include "search/workflow_outside.hpp"
#include "search/workflow_processes.hpp"

#include <algorithm>
#include <cstddef>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

namespace search::workflow {

/// The users of the servers. They report each answer to the outside world.
class callers {
public:
    callers(run const& r, cluster& c, outside& out, std::deque<server>& servers)
        : run_(r), cluster_(c), out_(out), servers_(servers)
    {
    }

    void start(server& s, job& j)
    {
        s.serve(j.set, [this, &s, &j](flows& f) {
            ++j.start_calls;
            f.async_start(j.id, s.program(), j.number, 0L)(
                s.handler<bool>("start " + j.id, [this, &j](error_code ec, bool began) {
                    if (!ec)
                        out_.hears_start(j, began);
                }));
        });
    }

    void ask_for_result(server& s, job& j)
    {
        s.serve(j.set, [this, &s, &j](flows& f) {
            f.async_result(j.id, s.handler<perdure::workflow_result>(
                                     "result of " + j.id,
                                     [this, &j, asked = out_.next_moment()](
                                         error_code ec, perdure::workflow_result const& result) {
                                         if (!ec || ec == errc::result_forgotten)
                                             out_.hears_end(j, asked, ec ? nullptr : &result);
                                     }));
        });
    }

    /// Sends a few signals, mostly those that the script waits for, and at its pace.
    void send_signals(server& s, job& j, random_stream& random)
    {
        instruction wait{.name = "a", .takes = 100ms};
        for (auto const& i : j.program.instructions)
            if (i.what == verb::signal && random.chance(0.8))
                wait = i;
        auto delay = 0ns;
        for (auto left = one_of(random, {1, 2, 4}); left != 0; --left) {
            signal next{.name = wait.name};
            next.has_key = random.chance(0.5) && run_.has("signal_once");
            next.fits =
                !(random.chance(0.2) && !next.has_key && run_.has("other_signal_types", 0.3));
            auto const send = [this, &j, value = add_signal(j, next)](server& to) {
                send_signal(to, j, value);
            };
            cluster_.simulator().after(delay, [&s, send] { send(s); });
            if (next.has_key)
                cluster_.simulator().after(delay + cluster::span(random, 2s),
                                           [this, &j, send] { send(next_server(j.set)); });
            delay += random.chance(0.5) ? wait.takes : 0ns;
            delay += cluster::span(random, 20ms);
        }
    }

    void cancel(server& s, job& j)
    {
        j.may_be_cancelled = true;
        s.serve(j.set, [this, &s, &j](flows& f) {
            f.async_cancel(j.id,
                           s.handler<bool>("cancel " + j.id, [this, &j, sent = out_.next_moment()](
                                                                 error_code ec, bool found) {
                               if (!ec && !found)
                                   outside::hears_of_none(j, sent);
                               else if (!ec && j.cancelled == 0)
                                   j.cancelled = out_.next_moment();
                           }));
        });
    }

    void terminate(server& s, job& j)
    {
        s.serve(j.set, [this, &s, &j](flows& f) {
            j.may_be_terminated |= !j.is_outcome_known;
            f.async_terminate(
                j.id, termination_reason,
                s.handler<bool>("terminate " + j.id,
                                [this, &j, sent = out_.next_moment()](error_code ec, bool found) {
                                    if (ec)
                                        return;
                                    found ? out_.hears_termination(j)
                                          : outside::hears_of_none(j, sent);
                                }));
        });
    }

    // -- after the faults

    /// Callers repeat their starts, send the signals that workflows wait for, and ask for results.
    void await_all_ends()
    {
        auto const all_over = [this] { return std::ranges::all_of(out_.jobs, &job::is_over); };
        auto progress = out_.progress();
        for (int round = 0, idle = 0; !all_over(); ++round) {
            idle = std::exchange(progress, out_.progress()) == out_.progress() ? idle + 1 : 0;
            for (auto& j : out_.jobs) {
                if (j.is_over)
                    continue;
                if (idle == 10 && is_paused(j)) // The manual says that a signal ends the pause.
                    send_signal(next_server(j.set), j, add_signal(j, {.name = "wake up"}));
                if (idle == 80 || round == 7200)
                    fail_as_stuck(j);
                if (j.started != 0 && round >= j.next_signal)
                    feed(j, round + 24);
                // A call may take the group's whole patience, and early repetitions would only add load.
                if (round < j.next_call)
                    continue;
                j.next_call = round + 24;
                j.started == 0 ? start(next_server(j.set), j)
                               : ask_for_result(next_server(j.set), j);
            }
            cluster_.simulator().run_for(500ms);
        }
    }

    std::map<long, long> own_state(std::size_t set)
    {
        using state = std::map<long, long>;
        auto const found = std::make_shared<std::optional<state>>();
        for (int tries = 0; tries != 6 && !*found; ++tries) {
            auto& s = next_server(set);
            s.serve(set, [&s, found](flows& f) {
                f.async_query<counts>([](counts const& c) { return c.by_request; })(
                    s.handler<state>("query", [found](error_code ec, state const& answer) {
                        if (!ec)
                            *found = answer;
                    }));
            });
            cluster_.wait([&] { return found->has_value(); }, 5s);
        }
        require(found->has_value(), "a query does not work after the faults");
        return **found;
    }

private:
    /// A server that has not closed this set for good. Each call gives another one.
    server& next_server(std::size_t set)
    {
        for (;;)
            if (auto& s = servers_[++turn_ % servers_.size()]; set == 0 || !s.has_left())
                return s;
    }

    long add_signal(job& j, signal s)
    {
        j.signals.emplace(++last_value_, std::move(s));
        return last_value_;
    }

    void send_signal(server& s, job& j, long value)
    {
        s.serve(j.set, [this, &s, &j, value](flows& f) {
            auto& message = j.signals.at(value);
            auto const sent = out_.next_moment();
            if (message.sent == 0)
                message.sent = sent;
            auto const what = text("signal ", message.name, '=', value, " to ", j.id);
            auto const done =
                s.handler<bool>(what, [this, &j, &message, sent, what](error_code ec, bool found) {
                    if (ec)
                        return;
                    note("  ", out_.now(), ' ', what, found ? " is acknowledged" : " is refused");
                    if (!found) {
                        outside::hears_of_none(j, sent);
                        message.is_refused = !message.has_key;
                    } else if (message.acknowledged == 0) {
                        message.acknowledged = out_.next_moment();
                        j.next_signal = 0;
                    }
                });
            if (message.has_key)
                f.async_signal_once(text(value), j.id, message.name, value, done);
            else if (message.fits)
                f.async_signal(j.id, message.name, value, done);
            else if (value % 2 == 0)
                f.async_signal(j.id, message.name, 0.5, done);
            else
                f.async_signal(j.id, message.name, what, done);
        });
    }

    /// Whether the workflow is suspected of killing its process.
    bool is_paused(job const& j) const
    {
        for (auto const& s : servers_)
            for (auto const& status : s.list(j.set))
                if (status.id == j.id && status.parked.starts_with("the process died"))
                    return true;
        return false;
    }

    void feed(job& j, int next_round)
    {
        for (auto const& i : j.program.instructions)
            if (i.what == verb::signal && i.takes == 0s && !j.has_ended() && j.unheard(i.name) == 0)
                for (int turn = 0; turn != i.count; ++turn) {
                    send_signal(next_server(j.set), j, add_signal(j, {.name = i.name}));
                    j.next_signal = next_round;
                }
    }

    [[noreturn]] void fail_as_stuck(job const& j) const
    {
        std::string where;
        for (auto const& s : servers_) {
            require(!s.leads() || !s.has_left() || j.set == 0,
                    "no workflow runs, because the leader has closed its own; ", j.id);
            if (!s.is_open(j.set))
                where += text(s.host().name, " is not open. ");
            for (auto const& status : s.list(j.set))
                if (status.id == j.id)
                    where += text(status, ". ");
        }
        fail("a workflow does not end after the faults; ", j.id, ": ", where);
    }

    run const& run_;
    cluster& cluster_;
    outside& out_;
    std::deque<server>& servers_;
    std::size_t turn_ = 0;
    long last_value_ = 0;
};

} // namespace search::workflow

#endif
