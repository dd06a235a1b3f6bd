// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SEARCH_CLUSTER_HPP
#define PERDURE_TESTS_SEARCH_CLUSTER_HPP

#include "search/machine.hpp"
#include "search/run.hpp"

#include <deque>
#include <functional>
#include <string>
#include <utility>
#include <vector>

namespace search {

/** The machines of one run, and the schedule of actions that happen to them.
 *
 *  A service adds machines and actions, calls play(), and then checks its model. Declare the cluster after all that the
 *  machines' programs refer to, or end the run with finish().
 */
class cluster {
public:
    using action = std::function<void(random_stream&)>;

    /// `disk` adds faults that last for the whole run.
    explicit cluster(run const& r, simulation::disk_options const& disk = {})
        : run_(r), simulator_(r.seed(), options_of(r, disk)), has_host_names_(r.has("host_names"))
    {
    }

    /// For partitions, clocks and time.
    simulation::cluster& simulator() { return simulator_; }
    /// The machine of that name. It is made if need be, and runs nothing before machine::install().
    machine& operator[](std::string const& name)
    {
        for (auto& m : machines_)
            if (m.name == name)
                return m;
        auto& made = machines_.emplace_back(simulator_, name);
        made.has_host_name = has_host_names_;
        return made;
    }
    /// The true time in nanoseconds since 1970, for options that want a wall clock.
    std::int64_t unix_time() const { return (1'800'000'000s + simulator_.now()).count(); }

    // -- actions

    /// An action of every seed. `weight` is its share of the steps.
    void work(std::string name, std::uint64_t weight, action a)
    {
        actions_.push_back({std::move(name), weight, std::move(a)});
    }
    /// An action of some seeds.
    void fault(std::string name, std::uint64_t weight, action a)
    {
        if (run_.drew(name))
            work(std::move(name), weight, std::move(a));
    }
    /// A fault that befalls one of `among`.
    void fault(std::string name, std::uint64_t weight, std::vector<machine*> const& among,
               std::function<void(machine&, random_stream&)> a)
    {
        fault(std::move(name), weight, [among, a = std::move(a)](random_stream& random) {
            auto& m = *among[random.below(among.size())];
            note("  on ", m.name);
            a(m, random);
        });
    }
    /// Ends a fault after a drawn time of at most `longest`, or when play() ends.
    void mend_later(random_stream& random, duration longest, std::string const& what,
                    std::function<void()> mend)
    {
        auto const slot = mends_.size();
        mends_.emplace_back([what, mend = std::move(mend), this] {
            note(simulator_.now(), ' ', what);
            mend();
        });
        simulator_.after(span(random, longest), [this, slot] { mend_now(slot); });
    }

    /// Faults that lose nothing durable: kill, power_cut, freeze and slow_disk.
    void process_faults(std::vector<machine*> const& among)
    {
        fault("kill", 3, among, [this](machine& m, random_stream& random) {
            m.kill();
            start_later(m, random);
        });
        fault("power_cut", 3, among, [this](machine& m, random_stream& random) {
            m.cut_power();
            start_later(m, random);
        });
        pause("freeze", among, &simulation::cluster::freeze, &simulation::cluster::thaw);
        fault("slow_disk", 1, among, [](machine& m, random_stream& random) {
            m.faults.sync_repeats = one_of(random, {0, 10, 60});
        });
    }
    /// Shortages that pass: fill_disk and no_descriptors.
    void shortages(std::vector<machine*> const& among)
    {
        fault("fill_disk", 2, among, [this](machine& m, random_stream& random) {
            m.fill_disk(random.below(one_of<std::uint64_t>(random, {1, 5'000, 50'000})));
            mend_later(random, 60s, m.name + " has space again", [&m] { m.make_room(); });
        });
        fault("no_descriptors", 2, among, [this](machine& m, random_stream& random) {
            m.faults.no_descriptors = true;
            mend_later(random, 60s, m.name + " has descriptors again",
                       [&m] { m.faults.no_descriptors = false; });
        });
    }
    /// Faults between machines: isolate, block, suspend, stay_away, and those of host names.
    void network_faults(std::vector<machine*> const& among)
    {
        fault("isolate", 2, among, [this](machine& m, random_stream& random) {
            simulator_.isolate(m.name);
            mend_later(random, 20s, "the network heals", [this] { simulator_.heal(); });
        });
        fault("block", 2, among, [this, among](machine& m, random_stream& random) {
            auto const& to = *among[random.below(among.size())];
            if (&to == &m)
                return;
            note("  towards ", to.name);
            simulator_.block(m.name, to.name);
            mend_later(random, 20s, m.name + " reaches " + to.name + " again",
                       [this, &m, &to] { simulator_.unblock(m.name, to.name); });
        });
        pause("suspend", among, &simulation::cluster::suspend, &simulation::cluster::resume);
        fault("stay_away", 1, among, [this](machine& m, random_stream& random) {
            m.cut_power();
            mend_later(random, 24h * 3, m.name + " starts", [&m] { m.start(); });
        });
        if (has_host_names_)
            name_faults(among);
    }
    void start_later(machine& m, random_stream& random)
    {
        mend_later(random, 5s, m.name + " starts", [&m] { m.start(); });
    }

    // -- time

    /// Takes up to `steps` drawn steps, with pauses of at most `longest`, and calls `check` after each. Then all faults end.
    void play(std::uint64_t steps, duration longest, std::function<void()> const& check = {})
    {
        auto length = run_.random_for("steps");
        for (auto end = step_ + steps / 4 + length.below(steps - steps / 4); step_ != end;
             ++step_) {
            auto const name = text(step_);
            if (!run_.makes(name))
                continue;
            auto random = run_.random_for("step " + name);
            auto const& [kind, weight, act] = pick(random);
            auto pause = run_.random_for("pause " + name);
            send(report::used, kind);
            note(simulator_.now(), ' ', kind);
            act(random);
            if (pause.chance(0.3)) // Stop between any two events.
                wait([left = pause.below(25)]() mutable { return left-- == 0; }, longest);
            else
                simulator_.run_for(span(pause, longest));
            if (check)
                check();
        }
        note(simulator_.now(), " the faults end");
        for (std::size_t slot = 0; slot != mends_.size(); ++slot)
            mend_now(slot);
        for (auto& m : machines_) {
            m.faults.sync_repeats = 0;
            m.cancel_interrupt();
        }
    }

    /// Runs until `done()`, and returns false if that takes longer than `bound`.
    bool wait(std::function<bool()> const& done, duration bound)
    {
        return simulator_.run_until(std::cref(done), bound);
    }

    /// Requires that all operations complete within `bound`, and ends all processes.
    void finish(duration bound)
    {
        for (auto& m : machines_) {
            auto const done = wait([&] { return m.pending().empty(); }, bound);
            require(done, "an operation never completes: ", m.pending(), " on ", m.name);
        }
        for (auto& m : machines_)
            simulator_.kill(m.name);
    }

    /// A time up to `longest`, with each order of magnitude about equally likely.
    static duration span(random_stream& random, duration longest)
    {
        auto const bound = longest / (std::int64_t(1) << random.below(12));
        return random.between(bound / 2, bound);
    }

private:
    struct weighted_action {
        std::string name;
        std::uint64_t weight;
        action act;
    };

    static simulation::options options_of(run const& r, simulation::disk_options const& disk)
    {
        simulation::options o;
        o.disk = disk;
        if (r.drew("fill_disk")) // The filling takes that much memory.
            o.disk.capacity = std::min<std::uint64_t>(disk.capacity, 16 << 20);
        o.handlers_per_instant_max = 100'000;
        r.draw("disk.sync_tail", o.disk.sync_tail, {0ms, 5ms, 20ms});
        r.draw("network.delay_tail", o.network.delay_tail, {0ms, 2ms, 20ms});
        r.draw("network.shortened_transfer", o.network.shortened_transfer, {0.3});
        r.draw("network.stream_window", o.network.stream_window, {2048});
        r.draw("network.reset_on_crash", o.network.reset_on_crash, {0.0, 1.0});
        return o;
    }

    weighted_action const& pick(random_stream& random) const
    {
        std::uint64_t total = 0;
        for (auto const& a : actions_)
            total += a.weight;
        auto left = random.below(total);
        auto at = actions_.begin();
        for (; left >= at->weight; ++at)
            left -= at->weight;
        return *at;
    }

    /// The name server fails, or it follows late when a machine has moved. Another machine has the old address by then.
    void name_faults(std::vector<machine*> const& among)
    {
        work("no_names", 1, [this, among](random_stream& random) {
            auto& m = *among[random.below(among.size())];
            note("  on ", m.name);
            m.faults.no_names = true;
            mend_later(random, 60s, m.name + " resolves names again",
                       [&m] { m.faults.no_names = false; });
        });
        work("old_address", 2, [this, among](random_stream& random) {
            auto& moved = *among[random.below(among.size())];
            auto const& heir = *among[random.below(among.size())];
            note("  ", moved.name, " had the address of ", heir.name);
            for (auto* const m : among) {
                m->faults.old_addresses[moved.host()] = heir.ip_address();
                mend_later(random, 60s, m->name + " finds " + moved.name + " again",
                           [m, host = moved.host()] { m->faults.old_addresses.erase(host); });
            }
            if (moved.is_up())
                moved.restart();
        });
    }

    using switch_function = void (simulation::cluster::*)(std::string_view);
    void pause(std::string name, std::vector<machine*> const& among, switch_function stop,
               switch_function resume)
    {
        fault(std::move(name), 2, among, [this, stop, resume](machine& m, random_stream& random) {
            if (!m.is_up())
                return;
            (simulator_.*stop)(m.name);
            mend_later(random, 30s, m.name + " runs again", [this, &m, resume] {
                if (m.is_up())
                    (simulator_.*resume)(m.name);
            });
        });
    }

    void mend_now(std::size_t slot)
    {
        if (auto const mend = std::exchange(mends_[slot], nullptr))
            mend();
    }

    run const& run_;
    std::deque<machine> machines_; // The processes use them until the simulator has ended.
    simulation::cluster simulator_;
    bool has_host_names_;
    std::vector<weighted_action> actions_;
    std::vector<std::function<void()>> mends_;
    std::uint64_t step_ = 0;
};

} // namespace search

#endif
