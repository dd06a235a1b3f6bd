// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_STANDBY_MACHINES_HPP
#define PERDURE_TESTS_STANDBY_MACHINES_HPP

#include "support/catch.hpp"
#include <perdure/simulation/cluster.hpp>
#include <perdure/simulation/disk_files.hpp>
#include <perdure/standby.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <ranges>
#include <string>
#include <utility>
#include <vector>

/// Simulated machines of which one is primary and the others follow it, and what an operator does with them.
namespace standby_machines {

using namespace perdure;
using namespace std::chrono_literals;

/// All commands, in their order.
struct journal {
    static constexpr bool exactly_once = true;
    std::vector<std::uint64_t> values;
    std::uint64_t apply(std::uint64_t const& v)
    {
        values.push_back(v);
        return values.size();
    }
    void serialize(auto& archive, unsigned) { archive& values; }
};

/// Damages the middle of a file in "state/snapshots": of the last one that has the greatest `key(directory_entry)`.
template <class Key>
void damage_snapshot(simulation::disk& disk, Key key)
{
    error_code ec;
    auto const all = simulation::disk_files(disk).list("state/snapshots", ec);
    REQUIRE(!all.empty());
    auto const file = std::ranges::max(all | std::views::reverse, {}, key);
    disk.flip("state/snapshots/" + file.name, file.size / 2);
}

template <class State, class Codec = archive_command_codec<std::uint64_t>>
class machines {
public:
    using world = simulation::world;
    using durable_type = basic_durable<State, std::uint64_t, world, Codec>;
    using primary_type = basic_primary<world>;
    using standby_type = basic_standby<State, std::uint64_t, world, Codec>;

    /// One life of a process.
    struct process {
        std::optional<durable_type> own{};
        std::optional<standby_type> copy{};
        std::optional<primary_type> lead{};
        bool opened = false;
        bool leads = false; ///< Takes commands.
        error_code failed{};
        standby_report report{};

        durable_type* state() { return own ? &*own : copy ? &**copy : nullptr; }
    };

    machines(std::uint64_t seed, unsigned count, simulation::options o = {})
        : cluster(seed, o), count_(count)
    {
        for (unsigned i = 0; i != count; ++i)
            cluster.address(name(i));
    }

    static std::string name(unsigned i) { return std::string(1, static_cast<char>('a' + i)); }
    static member_id id(unsigned i) { return i + 1; }

    /// Starts all; the first is primary.
    void start()
    {
        for (unsigned i = 0; i != count_; ++i)
            cluster.add(name(i), [this, i](world const& w) { return begin(w, i); });
    }

    /// Null if it is down.
    std::shared_ptr<process> at(unsigned i) const { return now_[i].lock(); }

    /// What an operator does: this one is primary from now on, and the others are to follow it when they are started.
    void promote(unsigned i, std::function<void(error_code)> done)
    {
        auto const p = at(i);
        p->copy->async_promote(++promotions,
                               [this, i, done = std::move(done)](error_code ec, primary_epoch) {
                                   auto const self = at(i);
                                   if (ec || !self)
                                       return done(ec);
                                   primary = i;
                                   lead(*self, i, cluster.world_of(name(i)), **self->copy);
                                   done(ec);
                               });
    }

    /// Gives a standby an empty disk, and frees its place on the primary.
    void replace_disk(unsigned i)
    {
        cluster.wipe(name(i));
        cluster.run_for(50ms); // The old disk's first hello may be on its way.
        error_code ignored;    // It may not have greeted yet.
        simulation::disk_files(cluster.disk(name(primary)))
            .remove("state/standby-" + std::to_string(id(i)), ignored);
    }

    /// Gives a command to a machine; `done` has its result.
    void execute(unsigned i, std::uint64_t value, std::function<void(error_code)> done)
    {
        at(i)->state()->async_execute(
            value, [done = std::move(done)](error_code ec, std::uint64_t) { done(ec); });
    }

    /// The same for one that may be given again.
    void execute(unsigned i, client_command from, std::uint64_t value,
                 std::function<void(error_code)> done)
    {
        at(i)->state()->async_execute_once(
            from, value, [done = std::move(done)](error_code ec, std::uint64_t) { done(ec); });
    }

    /// The same, and waits for it.
    error_code execute(unsigned i, std::uint64_t value, simulation::duration limit = 10s)
    {
        auto const result = std::make_shared<std::optional<error_code>>();
        execute(i, value, [result](error_code ec) { *result = ec; });
        return wait([&] { return result->has_value(); }, limit) ? **result
                                                                : error_code(errc::timed_out);
    }

    bool wait(std::function<bool()> until, simulation::duration limit = 10s)
    {
        return cluster.run_until(std::move(until), limit);
    }
    bool opened(unsigned i)
    {
        return wait([&] { return at(i) && at(i)->opened; }, 20s);
    }

    simulation::cluster cluster;
    unsigned primary = 0;         ///< Whom an operator has made it.
    std::uint64_t promotions = 1; ///< The highest number that was given.
    /// Whom a machine follows in its next life, because nobody told it who is primary by now.
    std::array<std::optional<unsigned>, 5> misled{};
    bool primary_dials = true;
    durable_options storage{};
    primary_options leading{};
    standby_options following{};

private:
    std::string address(unsigned i) { return cluster.address(name(i)).to_string() + ":7000"; }

    std::shared_ptr<process> begin(world const& w, unsigned i)
    {
        auto p = std::make_shared<process>();
        now_[i] = p;
        if (i == primary) {
            auto o = storage;
            o.directory = "state";
            p->own.emplace(w, std::move(o));
            p->own->async_open([this, i, w](error_code ec, durable_report const&) {
                auto const self = at(i);
                if (!self)
                    return;
                self->failed = ec;
                if (!ec)
                    lead(*self, i, w, *self->own);
            });
            return p;
        }
        auto o = following;
        o.directory = "state";
        o.storage = storage;
        o.self = id(i);
        auto const whom = misled[i] ? *std::exchange(misled[i], std::nullopt) : primary;
        o.primary_id = id(whom);
        o.primary = address(whom);
        o.cluster = "test";
        p->copy.emplace(w, std::move(o));
        p->copy->async_open([this, i](error_code ec, standby_report const& r) {
            auto const self = at(i);
            if (!self)
                return;
            self->failed = ec;
            self->opened = !ec;
            self->report = r;
        });
        return p;
    }

    void lead(process& p, unsigned i, world const& w, durable_type& state)
    {
        auto o = leading;
        o.self = id(i);
        o.listen = "0.0.0.0:7000";
        o.cluster = "test";
        o.standbys.clear();
        for (unsigned k = 0; k != count_; ++k)
            if (k != i)
                o.standbys.push_back({id(k), primary_dials ? address(k) : ""});
        p.lead.emplace(w, state, std::move(o));
        p.lead->async_open([this, i](error_code ec, primary_epoch) {
            auto const self = at(i);
            if (!self)
                return;
            self->failed = ec;
            self->opened = self->leads = !ec;
        });
    }

    unsigned count_;
    std::array<std::weak_ptr<process>, 5> now_{};
};

inline std::string kinds_of(std::vector<health_problem> const& problems)
{
    std::string kinds;
    for (auto const& p : problems)
        kinds += (kinds.empty() ? "" : " ") + std::string(to_string(p.kind));
    return kinds;
}

} // namespace standby_machines

#endif
