// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Workflows on one machine or in a group, with or without a work pool. The seed draws their programs.

#include "search/cluster.hpp"
#include "search/search.hpp"
#include "search/workflow_callers.hpp"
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
#include <memory>
#include <string>
#include <utility>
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
        out_.running_max = deployed_.options.running_max;
        out_.has_fast_disk = !r.drew("slow_disk") && !r.drew("fill_disk") &&
                             cluster_.simulator().options().disk.sync_tail < 1ms;
        if (has_pool_) {
            draw(r, cluster_, deployed_.pool.emplace());
            out_.gives_tasks_up = deployed_.pool->losses_max < 1000;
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
        callers_.await_all_ends();
        cluster_.wait([this] { return std::ranges::none_of(out_.requests, &request::running); },
                      10s);
        for (std::size_t set = 0; set != deployed_.sets; ++set)
            out_.check_effects(set, callers_.own_state(set));
        cluster_.finish(30s);
        require(std::ranges::none_of(servers_, &server::has_pool_in_memory),
                "a destroyed pool stays in memory");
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
                    // The faults must end.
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
            out_.is_group = true;
            auto& group = deployed_.group.emplace();
            group.directory = "workflows";
            group.consensus.election_timeout = 1s; // Ten round trips of the slowest network.
            group.storage.snapshot_every_bytes = deployed_.options.storage.snapshot_every_bytes;
            group.storage.log.segment_bytes = 65'536;
            group.storage.wall_clock = deployed_.options.wall_clock;
            for (perdure::member_id id = 1; id <= count; ++id)
                group.members.push_back({id, cluster_[text("m", id)].address(group_port)});
            deployed_.sets = run_.has("shared_group") ? 2 : 1;
        }
        for (perdure::member_id id = 1; id <= count; ++id)
            servers_.emplace_back(site_on(text("m", id)), id, deployed_);
    }

    void add_crews()
    {
        perdure::worker_options drawn;
        draw(run_, cluster_, drawn);
        drawn.pool = servers_.front().host().address(pool_port);
        for (auto const& s : servers_)
            drawn.other_pools.push_back(s.host().address(pool_port));
        std::vector<perdure::worker_options> const options(deployed_.group ? 1 : 3, drawn);
        for (auto const* const name : {"w1", "w2"})
            crews_.emplace_back(site_on(name), options);
        if (run_.has("wrong_worker", 2)) {
            auto wrong = site_on("w3");
            wrong.has_changed_program = true;
            crews_.emplace_back(std::move(wrong), options);
        }
    }

    server& any_server(random_stream& random)
    {
        auto& s = servers_[random.below(3) % servers_.size()];
        note("  on ", s.host().name);
        return s;
    }

    // -- callers

    job& add_job(script program)
    {
        auto const number = out_.jobs.size();
        auto const set = number % deployed_.sets;
        auto const shares_id = deployed_.sets == 2 && run_.has("same_ids", 2);
        return out_.jobs.emplace_back(job{.number = static_cast<long>(number),
                                          .set = set,
                                          .id = text("job", shares_id ? number / 2 : number),
                                          .program = std::move(program)});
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

    void signal_all(random_stream& random)
    {
        for (auto& j : out_.jobs)
            if (!j.program.instructions.empty() && !j.has_ended())
                callers_.send_signals(any_server(random), j, random);
    }

    void add_caller_actions()
    {
        cluster_.work("start", 8, [this](random_stream& random) {
            auto& j = add_job(writer_(random));
            note("  ", j.id, ": ", j.program);
            auto& s = any_server(random);
            callers_.start(s, j);
            if (random.chance(0.3))
                callers_.send_signals(s, j, random);
        });
        cluster_.work("repeat_start", 3, [this](random_stream& random) {
            auto& s = any_server(random);
            for (int left = out_.jobs.empty() ? 0 : 3; left != 0; --left)
                callers_.start(s, out_.jobs[random.below(out_.jobs.size())]);
        });
        often("crowd", 2, [this](random_stream& random) {
            auto& s = any_server(random);
            for (int left = out_.jobs.size() < 200 ? 80 : 0; left != 0; --left)
                callers_.start(s, add_job({}));
        });
        cluster_.work("result", 3, for_job([this](server& s, job& j, random_stream&) {
                          callers_.ask_for_result(s, j);
                      }));
        cluster_.work("signal", 8, for_job([this](server& s, job& j, random_stream& random) {
                          callers_.send_signals(s, j, random);
                      }));
        often("signal_all", 2, [this](random_stream& random) { signal_all(random); });
        often("cancel", 3,
              for_job([this](server& s, job& j, random_stream&) { callers_.cancel(s, j); }));
        cluster_.fault("terminate", 2, for_job([this](server& s, job& j, random_stream&) {
                           callers_.terminate(s, j);
                       }));
        cluster_.fault("give_up", 3, for_job([](server& s, job& j, random_stream&) {
                           if (!j.failing_step.empty())
                               j.given_up.insert(j.failing_step);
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
        if (!has_pool_)
            return;
        often("destroy_pool", 2, at_any_step(&server::reopen_with_pool));
        cluster_.fault("drain", 3, [this](random_stream& random) {
            auto& c = crews_[random.below(crews_.size())];
            c.host().post([&c, choice = random()] { c.drain(choice / 2, choice % 2 == 0); });
        });
    }

    void add_machine_faults()
    {
        cluster_.process_faults(machines_);
        // A supervisor starts a process that dies again and again. Its callers are waiting afterwards.
        often("crash_loop", 2, [this](random_stream& random) {
            auto& m = any_server(random).host();
            for (auto left = 2 + random.below(4); left != 0; --left) {
                m.restart();
                cluster_.simulator().run_for(random.between(20ms, 200ms));
            }
            signal_all(random);
        });
        out_.may_cut_off = run_.drew("freeze");
        if (machines_.size() != 1) {
            cluster_.network_faults(machines_);
            out_.may_cut_off |= run_.drew("isolate") || run_.drew("block") ||
                                run_.drew("suspend") || run_.drew("host_names");
        }
        cluster_.shortages(machines_);
        out_.may_cut_off |=
            run_.drew("no_descriptors") || (deployed_.group && run_.drew("fill_disk"));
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
        if (run_.drew("deploy_mistake", 2))
            cluster_.work("deploy_mistake", 2,
                          [this](random_stream& random) { deploy_mistake(random); });
    }

    static bool is_open_wait(request const& r)
    {
        auto const& j = *r.of;
        return (r.how->what == verb::sleep || r.how->what == verb::signal) && !r.outcome &&
               !j.saw_cancellation && !j.is_reborn &&
               std::ranges::none_of(j.signals, [&](auto const& s) {
                   return !s.second.fits && s.second.name == r.how->name;
               });
    }

    /// The waits that this server has on disk. The manual says that it writes them after 0.1 s, so
    /// a later write that is acknowledged proves it.
    std::vector<request const*> recorded_waits(server& s, std::size_t set)
    {
        std::vector<request const*> waits;
        for (auto const& status : s.list(set))
            for (auto const& r : out_.requests)
                if (r.of->set == set && r.of->id == status.id && status.parked.empty() &&
                    is_open_wait(r))
                    waits.push_back(&r);
        if (waits.empty() || out_.may_cut_off)
            return {};
        auto const life = out_.life;
        for (int batch = 0; batch != 2; ++batch) { // Notes may wait for an earlier batch.
            cluster_.simulator().run_for(100ms);
            auto const is_written = std::make_shared<bool>();
            s.serve(set, [&s, is_written](flows& f) {
                f.async_cancel("nobody",
                               s.handler<bool>("cancel nobody", [is_written](error_code ec, bool) {
                                   *is_written = !ec;
                               }));
            });
            if (!cluster_.wait([&] { return *is_written; }, 1s) || life != out_.life ||
                s.list(set).empty())
                return {};
        }
        std::erase_if(waits, [](auto const* r) { return !is_open_wait(*r); });
        return waits;
    }

    /// Deploys a program that differs before a step or a wait which the journal has, and later
    /// goes back.
    void deploy_mistake(random_stream& random)
    {
        if (deployed_.has_changed_program)
            return;
        std::vector<request const*> waits;
        auto const set = random.below(2) % deployed_.sets;
        for (auto& s : servers_)
            if (waits.empty())
                waits = recorded_waits(s, set);

        deployed_.has_changed_program = true;
        for (auto& j : out_.jobs)
            if (j.change)
                j.change->round = -1; // The last mistake is corrected.
        for (auto const& r : out_.requests)
            if (r.outcome && r.how->what <= verb::task && r.round == r.of->round &&
                !r.of->is_over && r.place < r.of->program.instructions.size()) {
                auto const what = static_cast<program_change::kind>(random.below(5));
                auto const is_typed = what == program_change::expects_another_type;
                // Only a result has a type.
                if (is_typed && (r.how->what != verb::step || r.outcome == request::failed ||
                                 &r != &out_.at(r.of->requests.at({r.round, r.place, 0}))))
                    continue;
                r.of->change = {what, r.round, is_typed ? r.place : random.below(r.place + 1)};
                note("  ", r.of->id, ": mistake ", what, " at place ", r.of->change->place);
            }
        for (auto const* const r : waits) {
            r->of->change = {static_cast<program_change::kind>(random.below(4)), r->round,
                             r->place};
            note("  ", r->of->id, ": mistake ", r->of->change->what, " before its wait");
        }
        for (auto const& s : servers_)
            s.host().restart();
        cluster_.mend_later(random, 20s, "the right program is back", [this] {
            deployed_.has_changed_program = false;
            for (auto const& s : servers_)
                s.host().restart();
        });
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
    callers callers_{run_, cluster_, out_, servers_};
    int deadly_attempts_ = 0;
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
