// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* Prints a table that compares the same state on one machine, with a standby, and
 * replicated. Simulated clients send commands, and then the machine that takes them is lost with
 * its disk.
 *
 *   choosing_copies [round trip of the network in us [sync of a disk in us]]
 */

#include <perdure/replicated.hpp>
#include <perdure/simulation/cluster.hpp>
#include <perdure/standby.hpp>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace {

using namespace std::chrono_literals;
using perdure::error_code;
using perdure::standbys;
using world = perdure::simulation::world;
using handler = std::function<void(error_code, long)>;

struct counter {
    long value = 0;
    long apply(long const& by) { return value += by; }
    void serialize(auto& archive, unsigned) { archive& value; }
};

/// How a state is kept: on how many machines, and what a command waits for.
struct arrangement {
    char const* name;
    unsigned machines;
    std::optional<standbys> wait_for{}; ///< Of a primary with one standby.
};

std::string name_of(unsigned machine)
{
    return "machine " + std::to_string(machine);
}

/// The objects of one machine.
struct process {
    std::optional<perdure::basic_durable<counter, long, world>> alone{};
    std::optional<perdure::basic_primary<world>> lead{};
    std::optional<perdure::basic_standby<counter, long, world>> copy{};
    std::optional<perdure::basic_replicated<counter, long, world>> member{};
    bool ready = false;

    void execute(handler done)
    {
        if (member)
            member->async_execute(1L, std::move(done));
        else
            alone->async_execute(1L, std::move(done));
    }
};

class trial {
public:
    trial(arrangement const& a, perdure::simulation::options const& o, std::uint64_t seed)
        : of_(a), cluster_(seed, o)
    {
        for (unsigned i = 1; i <= a.machines; ++i)
            cluster_.address(name_of(i));
        for (unsigned i = 1; i <= a.machines; ++i)
            cluster_.add(name_of(i), [this, i](world const& w) { return begin(w, i); });
    }

    /// Lets clients send commands for a second, and then destroys the machine. Returns the number
    /// of acknowledged commands that are lost.
    long run(std::size_t clients)
    {
        if (!cluster_.run_until([&] { return taker() != 0; }, 20s))
            std::abort(); // There are no faults yet.
        auto const first = taker();
        for (std::size_t i = 0; i != clients; ++i)
            give(first);
        cluster_.run_for(1s + std::chrono::microseconds(cluster_.random().below(100'000)));
        ended_ = true;
        cluster_.crash(name_of(first));
        cluster_.wipe(name_of(first));
        cluster_.run_for(3s); // Messages in flight arrive, and others take over.
        long left = 0;
        for (unsigned i = 1; i <= of_.machines; ++i)
            if (i != first)
                left = std::max(left, found_on(i));
        return std::max(0L, acknowledged_ - left);
    }

    long acknowledged() const { return acknowledged_; }
    std::vector<std::chrono::nanoseconds> const& took() const { return took_; }

private:
    std::string address(unsigned i) { return cluster_.address(name_of(i)).to_string() + ":7000"; }
    std::shared_ptr<process> at(unsigned i) const { return processes_[i].lock(); }

    std::shared_ptr<process> begin(world const& w, unsigned i)
    {
        auto p = std::make_shared<process>();
        processes_[i] = p;
        auto const ready = [this, i](error_code ec, auto const&) { at(i)->ready = !ec; };
        if (of_.machines == 3) {
            perdure::replicated_options o;
            o.directory = "state";
            o.self = i;
            for (unsigned k = 1; k <= of_.machines; ++k)
                o.members.push_back({k, address(k)});
            p->member.emplace(w, o);
            p->member->async_open(ready);
        } else if (i == 2) {
            perdure::standby_options o;
            o.directory = "state";
            o.primary = address(1);
            p->copy.emplace(w, o);
            p->copy->async_open(ready);
        } else {
            p->alone.emplace(w, perdure::durable_options{.directory = "state"});
            p->alone->async_open([this, w, ready](error_code ec, perdure::durable_report const& r) {
                if (ec || !of_.wait_for)
                    return ready(ec, r);
                perdure::primary_options o;
                o.listen = "0.0.0.0:7000";
                o.wait_for = *of_.wait_for;
                at(1)->lead.emplace(w, *at(1)->alone, o);
                at(1)->lead->async_open(ready);
            });
        }
        return p;
    }

    /// The machine that takes commands, once all are there; 0: not yet.
    unsigned taker() const
    {
        for (unsigned i = 1; i <= of_.machines; ++i)
            if (!at(i) || !at(i)->ready)
                return 0;
        return of_.machines == 3 ? at(1)->member->status().leader : 1;
    }

    void give(unsigned to)
    {
        if (ended_)
            return;
        at(to)->execute([this, to, from = cluster_.now()](error_code ec, long) {
            if (ec || ended_)
                return;
            ++acknowledged_;
            took_.push_back(cluster_.now() - from);
            give(to);
        });
    }

    /// How many commands a machine that is left has.
    long found_on(unsigned i)
    {
        auto const p = at(i);
        if (p->copy)
            return (*p->copy)->state().value;
        std::optional<long> value;
        p->member->async_query([](counter const& c) { return c.value; },
                               [&](error_code, long v) { value = v; });
        return cluster_.run_until([&] { return value.has_value(); }, 10s) ? *value : 0;
    }

    arrangement of_;
    perdure::simulation::cluster cluster_;
    std::weak_ptr<process> processes_[4];
    std::vector<std::chrono::nanoseconds> took_;
    long acknowledged_ = 0;
    bool ended_ = false;
};

std::chrono::microseconds number(char const* text, char const* what)
{
    char* end = nullptr;
    auto const n = std::strtol(text, &end, 10);
    if (*text == '\0' || *end != '\0' || n < 1 || n > 1'000'000) {
        std::fprintf(stderr, "choosing_copies: %s is '%s'; it must be from 1 to 1000000 us\n", what,
                     text);
        std::exit(2);
    }
    return std::chrono::microseconds(n);
}

} // namespace

int main(int argc, char** argv)
{
    auto const round_trip = argc > 1 ? number(argv[1], "the round trip") : 500us;
    auto const sync = argc > 2 ? number(argv[2], "the sync") : 1000us;
    perdure::simulation::options o;
    o.network.delay_min = o.network.delay_tail = round_trip / 4;
    o.disk.sync_min = o.disk.sync_tail = sync / 2;

    constexpr int runs = 10;
    std::printf("a round trip of %lld us, a sync of %lld us; 100 clients; the mean of %d runs\n\n"
                "| arrangement | machines | commands a second | a command takes | lost with the "
                "machine |\n|---|---|---|---|---|\n",
                static_cast<long long>(round_trip.count()), static_cast<long long>(sync.count()),
                runs);
    for (arrangement const& a :
         {arrangement{"`durable`", 1}, arrangement{"`standby`, waits for none", 2, standbys::none},
          arrangement{"`standby`, waits for one", 2, standbys::one},
          arrangement{"`replicated`", 3}}) {
        long commands = 0, lost = 0, worst = 0;
        std::vector<std::chrono::nanoseconds> took;
        for (int seed = 1; seed <= runs; ++seed) {
            trial t(a, o, static_cast<std::uint64_t>(seed));
            auto const missing = t.run(100);
            lost += missing;
            worst = std::max(worst, missing);
            commands += t.acknowledged();
            took.insert(took.end(), t.took().begin(), t.took().end());
        }
        std::nth_element(took.begin(), took.begin() + static_cast<std::ptrdiff_t>(took.size() / 2),
                         took.end());
        std::printf("| %s | %u | %ld | %.1f ms | ", a.name, a.machines, commands / runs,
                    std::chrono::duration<double, std::milli>(took[took.size() / 2]).count());
        if (a.machines == 1)
            std::printf("everything since the last backup |\n");
        else if (worst == 0)
            std::printf("nothing |\n");
        else
            std::printf("%ld commands, at most %ld |\n", lost / runs, worst);
        std::fflush(stdout);
    }
}
