// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SIMULATION_RANDOM_FAULTS_HPP
#define PERDURE_SIMULATION_RANDOM_FAULTS_HPP

#include <perdure/simulation/cluster.hpp>

#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace perdure::simulation {

/** Lets processes crash and freeze, and the network split, at times that follow from the seed.
 *
 *  It reads `process_options` and the partitions of `network_options` from the cluster. The cluster
 *  itself causes only the faults of single messages and disk operations.
 *
 *      simulation::random_faults faults(machines, {"a", "b", "c"});
 *      machines.run_for(1min);
 *      faults.stop();
 *      machines.run_for(10s); // the service must recover now
 *
 *  @par Object lifetimes  The cluster must outlive calls of stop(). Destruction ends the faults and
 *        repairs nothing.
 *  @par Thread safety     Belongs to the cluster's thread.
 */
class random_faults {
public:
    /// Begins at once, for the processes with these names.
    /// @throws std::invalid_argument if the cluster has no process of one of the names.
    random_faults(cluster& machines, std::vector<std::string> const& names)
        : state_(std::make_shared<state>(machines, names))
    {
        state_->begin();
    }

    /// Causes no more faults, heals the network, and thaws or restarts the processes that these
    /// faults stopped.
    void stop()
    {
        if (auto const last = std::exchange(state_, nullptr))
            last->repair();
    }

private:
    struct victim {
        std::string name;
        bool crashed = false, frozen = false;
    };

    struct state : std::enable_shared_from_this<state> {
        state(cluster& c, std::vector<std::string> const& names)
            : machines(c), random(c.seed(), "faults " + std::to_string(c.trace().size()))
        {
            for (auto const& name : names) {
                machines.is_up(name); // refuses an unknown name
                victims.push_back({name});
            }
        }

        void begin()
        {
            auto const drift = static_cast<std::int64_t>(o().drift_ppm);
            for (auto& v : victims) {
                if (drift != 0)
                    machines.set_drift(v.name, random.between(-drift, drift));
                crash_later(v);
                freeze_later(v);
                step_later(v);
            }
            if (!victims.empty())
                split_later();
        }
        void repair()
        {
            if (split)
                machines.heal();
            for (auto& v : victims) {
                thaw(v);
                if (v.crashed)
                    machines.restart(v.name);
            }
        }

        void crash_later(victim& v)
        {
            unless_never(o().crash_interval, [this, &v] {
                if (!machines.is_up(v.name)) // The test must see that it has ended.
                    return crash_later(v);
                auto const killed = random.chance(o().kill), wiped = random.chance(o().wipe);
                if (killed)
                    machines.kill(v.name);
                else
                    machines.crash(v.name);
                if (wiped)
                    machines.wipe(v.name);
                v.crashed = true;
                after(o().restart_after, [this, &v] {
                    v.crashed = false;
                    machines.restart(v.name);
                    crash_later(v);
                });
            });
        }
        void freeze_later(victim& v)
        {
            unless_never(o().freeze_interval, [this, &v] {
                v.frozen = machines.is_up(v.name);
                if (v.frozen)
                    machines.freeze(v.name);
                after(o().freeze_mean, [this, &v] {
                    thaw(v);
                    freeze_later(v);
                });
            });
        }
        void thaw(victim& v)
        {
            if (std::exchange(v.frozen, false) && machines.is_up(v.name))
                machines.thaw(v.name);
        }
        void step_later(victim& v)
        {
            unless_never(o().clock_step_interval, [this, &v] {
                machines.step_clock(v.name, random.exponential(o().clock_step_mean));
                step_later(v);
            });
        }
        // One process loses all others, or one direction between two processes fails.
        void split_later()
        {
            auto const& network = machines.options().network;
            unless_never(network.partition_interval, [this, &network] {
                auto const& one = victims[random.below(victims.size())].name;
                auto const& other = victims[random.below(victims.size())].name;
                if (random.chance(network.partition_one_way) && one != other)
                    machines.block(one, other);
                else
                    machines.isolate(one);
                split = true;
                after(network.partition_mean, [this] {
                    split = false;
                    machines.heal();
                    split_later();
                });
            });
        }

        template <class F>
        void after(duration mean, F f)
        {
            machines.after(random.exponential(mean), [weak = weak_from_this(), f] {
                if (auto const alive = weak.lock())
                    f();
            });
        }
        template <class F>
        void unless_never(duration interval, F f)
        {
            if (interval != duration())
                after(interval, std::move(f));
        }
        process_options const& o() const { return machines.options().process; }

        cluster& machines;
        random_stream random;
        std::vector<victim> victims;
        bool split = false;
    };

    std::shared_ptr<state> state_;
};

} // namespace perdure::simulation

#endif
