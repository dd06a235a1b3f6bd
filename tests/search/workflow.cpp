// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Workflows on one machine or in a group, with or without a work pool. The seed draws their programs.

#include "search/cluster.hpp"
#include "search/search.hpp"
#include "search/workflow_options.hpp"
#include "search/workflow_outside.hpp"
#include "search/workflow_processes.hpp"
#include "search/workflow_program.hpp"
#include "search/workflow_script.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace {

using namespace search;
using namespace search::workflow;

class workflow_service {
public:
    explicit workflow_service(run const& r)
        : run_(r), cluster_(r), has_pool_(r.has("pool", 1.5)), writer_(r, has_pool_)
    {
        outside::current = &out_;
        out_.now = [this] { return cluster_.simulator().now(); };
        out_.unix_time = [this] { return duration(cluster_.unix_time()); };
        draw(r, cluster_, deployed_.options);
        out_.results_kept = deployed_.options.results_kept;
        out_.ids_kept = deployed_.options.ids_kept;
        if (has_pool_) {
            draw(r, cluster_, deployed_.pool.emplace());
            out_.task_failures_max = deployed_.pool->failures_max;
            out_.refuses_concurrent_keys = r.has("exclusive_keys", 2);
        }
        add_servers(r.has("group", 2) ? 3 : 1);
        if (has_pool_)
            add_crews();
    }

    void run_all()
    {
        add_caller_actions();
        add_program_actions();
        add_operator_actions();
        // Some promises hold only while no machine fails.
        if (run_.random_for("machines fail").chance(0.65))
            add_machine_faults();
        cluster_.wait(
            [this] { return !deployed_.group || std::ranges::any_of(servers_, &server::leads); },
            5s);
        cluster_.play(60, 1s);
        await_all_ends();
        cluster_.wait([this] { return std::ranges::none_of(out_.requests, &request::running); },
                      10s);
        for (std::size_t set = 0; set != deployed_.sets; ++set)
            out_.check_effects(set, own_state(set));
        cluster_.finish(30s);
    }

private:
    /// As cluster::fault, in more seeds.
    void often(std::string const& name, std::uint64_t weight, cluster::action a)
    {
        if (run_.drew(name, 3))
            cluster_.work(name, weight, std::move(a));
    }

    // -- machines

    site site_on(std::string const& name)
    {
        auto& m = cluster_[name];
        machines_.push_back(&m);
        return {.host = &m, .crash = [this, &m] {
                    // More deaths in a row would pause a workflow for up to an hour.
                    if (++deadly_attempts_ > 6)
                        return;
                    note("  the step kills ", m.name);
                    m.kill();
                    cluster_.simulator().after(50ms, [&m] { m.start(); });
                }};
    }

    void add_servers(perdure::member_id count)
    {
        if (count != 1) {
            auto& group = deployed_.group.emplace();
            group.directory = "workflows";
            group.consensus.election_timeout = 1s; // Ten round trips of the slowest network.
            group.storage.snapshot_every_bytes = deployed_.options.storage.snapshot_every_bytes;
            group.storage.log.segment_bytes = 65'536;
            group.storage.wall_clock = deployed_.options.wall_clock;
            for (perdure::member_id id = 1; id <= count; ++id)
                group.members.push_back(
                    {id, cluster_.simulator().address(text("m", id)).to_string() +
                             text(':', group_port)});
            deployed_.sets = run_.has("shared_group") ? 2 : 1;
        }
        for (perdure::member_id id = 1; id <= count; ++id)
            servers_.emplace_back(site_on(text("m", id)), id, deployed_);
    }

    void add_crews()
    {
        perdure::worker_options drawn;
        draw(run_, cluster_, drawn);
        std::vector<perdure::worker_options> options;
        for (auto const& s : servers_) {
            drawn.pool = s.host().address(pool_port);
            options.insert(options.end(), deployed_.group ? 1 : 3, drawn);
        }
        for (auto const* const name : {"w1", "w2"})
            crews_.emplace_back(site_on(name), options);
    }

    server& any_server(random_stream& random)
    {
        auto& s = servers_[random.below(3) % servers_.size()];
        note("  on ", s.host().name);
        return s;
    }

    /// A server that has not closed this set for good. Each call gives another one.
    server& next_server(std::size_t set)
    {
        for (;;)
            if (auto& s = servers_[++turn_ % servers_.size()]; set == 0 || !s.has_left())
                return s;
    }

    // -- callers

    job& add_job(script program)
    {
        auto const number = out_.jobs.size();
        auto const id = deployed_.sets == 2 && run_.has("same_ids", 0.5) ? number / 2 : number;
        return out_.jobs.emplace_back(job{.number = static_cast<long>(number),
                                          .set = number % deployed_.sets,
                                          .id = text("job", id),
                                          .program = std::move(program)});
    }

    void start(server& s, job& j)
    {
        s.serve(j.set, [this, &s, &j](flows& f) {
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

    long add_signal(job& j, workflow::signal s)
    {
        j.signals.emplace(++last_value_, std::move(s));
        return last_value_;
    }

    void send_signal(server& s, job& j, long value)
    {
        s.serve(j.set, [this, &s, &j, value](flows& f) {
            auto& signal = j.signals.at(value);
            auto const sent = out_.next_moment();
            if (signal.sent == 0)
                signal.sent = sent;
            auto const what = text("signal ", signal.name, '=', value, " to ", j.id);
            auto const done =
                s.handler<bool>(what, [this, &j, &signal, sent, what](error_code ec, bool found) {
                    if (ec)
                        return;
                    note("  ", out_.now(), ' ', what, found ? " is acknowledged" : " is refused");
                    if (!found) {
                        outside::hears_of_none(j, sent);
                        signal.is_refused = !signal.has_key;
                    } else if (signal.acknowledged == 0) {
                        signal.acknowledged = out_.next_moment();
                        j.next_signal = 0;
                    }
                });
            if (signal.has_key)
                f.async_signal_once(text(value), j.id, signal.name, value, done);
            else if (signal.fits)
                f.async_signal(j.id, signal.name, value, done);
            else if (value % 2 == 0)
                f.async_signal(j.id, signal.name, 0.5, done);
            else
                f.async_signal(j.id, signal.name, what, done);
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
            workflow::signal signal{.name = wait.name};
            signal.has_key = random.chance(0.5) && run_.has("signal_once");
            signal.fits =
                !(random.chance(0.2) && !signal.has_key && run_.has("other_signal_types", 0.3));
            auto const send = [this, &j, value = add_signal(j, signal)](server& to) {
                send_signal(to, j, value);
            };
            cluster_.simulator().after(delay, [&s, send] { send(s); });
            if (signal.has_key)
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

    /// An action for a workflow with a script. It prefers those that have not ended, and the latest one.
    cluster::action for_job(std::function<void(server&, job&, random_stream&)> act)
    {
        return [this, act = std::move(act)](random_stream& random) {
            std::vector<job*> some;
            auto const takes_any = random.chance(0.15);
            for (auto& j : out_.jobs)
                if (!j.program.instructions.empty() && (takes_any || !j.has_ended()))
                    some.push_back(&j);
            auto const choice = random.chance(0.4) ? some.size() - 1 : random();
            if (some.empty())
                return;
            auto& j = *some[choice % some.size()];
            note("  for ", j.id);
            act(any_server(random), j, random);
        };
    }

    void add_caller_actions()
    {
        cluster_.work("start", 8, [this](random_stream& random) {
            auto& j = add_job(writer_(random));
            note("  ", j.id, ": ", j.program);
            auto& s = any_server(random);
            start(s, j);
            if (random.chance(0.3))
                send_signals(s, j, random);
        });
        cluster_.work("repeat_start", 3, [this](random_stream& random) {
            auto& s = any_server(random);
            for (int left = out_.jobs.empty() ? 0 : 3; left != 0; --left)
                start(s, out_.jobs[random.below(out_.jobs.size())]);
        });
        often("crowd", 2, [this](random_stream& random) {
            auto& s = any_server(random);
            for (int left = out_.jobs.size() < 200 ? 80 : 0; left != 0; --left)
                start(s, add_job({}));
        });
        cluster_.work("result", 3,
                      for_job([this](server& s, job& j, random_stream&) { ask_for_result(s, j); }));
        cluster_.work("signal", 8, for_job([this](server& s, job& j, random_stream& random) {
                          send_signals(s, j, random);
                      }));
        often("cancel", 3, for_job([this](server& s, job& j, random_stream&) { cancel(s, j); }));
        cluster_.fault("give_up", 3, for_job([](server& s, job& j, random_stream&) {
                           j.may_be_given_up |= !j.failing_step.empty();
                           s.serve(j.set, [&s, &j, step = j.failing_step](flows& f) {
                               f.async_give_up(
                                   j.id, step,
                                   s.handler<bool>("give up " + j.id, [](error_code, bool) {}));
                           });
                       }));
    }

    // -- programs and operators

    void add_program_actions()
    {
        auto const at_any_step = [this](std::function<void(server&)> const& f) {
            return [this, f](random_stream& random) {
                auto& s = any_server(random);
                s.host().at_any_step(random, [&s, f] { f(s); });
            };
        };
        cluster_.fault("close", 2, at_any_step([](server& s) { s.close_and_reopen(20ms); }));
        cluster_.fault("destroy", 2, at_any_step(&server::reopen));
        cluster_.fault("move", 1, at_any_step(&server::move));
        if (deployed_.sets == 2)
            cluster_.fault("close_one_set", 2, at_any_step([this](server& s) {
                               if (std::ranges::none_of(servers_, &server::has_left))
                                   s.leave();
                           }));
        if (has_pool_)
            cluster_.fault("drain", 3, [this](random_stream& random) {
                auto& c = crews_[random.below(crews_.size())];
                c.host().post([&c, choice = random()] { c.drain(choice / 2, choice % 2 == 0); });
            });
    }

    void add_machine_faults()
    {
        cluster_.process_faults(machines_);
        out_.may_cut_off = run_.drew("freeze");
        if (machines_.size() != 1) {
            cluster_.network_faults(machines_);
            out_.may_cut_off |= run_.drew("isolate") || run_.drew("block") || run_.drew("suspend");
        }
        if (!deployed_.group) {
            cluster_.shortages({&servers_[0].host()});
            out_.may_cut_off |= run_.drew("no_descriptors");
        }
    }

    void add_operator_actions()
    {
        if (deployed_.group) {
            often("hand_over", 3, [this](random_stream& random) {
                auto& s = any_server(random);
                s.serve(0, [&s, to = static_cast<perdure::member_id>(1 + random.below(3))](flows&) {
                    s.member(0).async_hand_over(to, s.host().handler<>("hand over"));
                });
            });
        }
        cluster_.fault("upgrade", 2, [this](random_stream& random) {
            if (std::exchange(deployed_.version, 2) == 2)
                return;
            for (auto const& s : servers_)
                cluster_.mend_later(random, 5s, s.host().name + " gets version 2",
                                    [&s] { s.host().restart(); });
        });
        if (run_.drew("deploy_mistake", 0.5))
            cluster_.work("deploy_mistake", 1,
                          [this](random_stream& random) { deploy_mistake(random); });
    }

    /// Deploys a program that differs before a step which the journal has, and later goes back.
    void deploy_mistake(random_stream& random)
    {
        if (std::exchange(deployed_.has_changed_program, true))
            return;
        auto const what = static_cast<program_change::kind>(run_.random_for("mistake").below(4));
        for (auto const& r : out_.requests)
            if (r.outcome && r.how->what <= verb::task && r.round == r.of->round &&
                !r.of->is_over && r.place < r.of->program.instructions.size()) {
                r.of->change = {what, r.round, random.below(r.place + 1)};
                note("  ", r.of->id, ": mistake ", what, " at place ", r.of->change->place);
            }
        for (auto const& s : servers_)
            s.host().restart();
        cluster_.mend_later(random, 20s, "the right program is back", [this] {
            deployed_.has_changed_program = false;
            for (auto const& s : servers_)
                s.host().restart();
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

    run const& run_;
    outside out_;
    deployment deployed_;
    std::deque<server> servers_;
    std::deque<crew> crews_;
    cluster cluster_;
    std::vector<machine*> machines_;
    bool const has_pool_;
    script_writer writer_;
    int deadly_attempts_ = 0;
    std::size_t turn_ = 0;
    long last_value_ = 0;
};

void workflows(run const& r)
{
    workflow_service service(r);
    service.run_all();
}

} // namespace

TEST_CASE("search: workflows")
{
    search::seed_search("workflow", workflows)(900);
}
