// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The members of a group make their snapshots by replay, wherever their entries are.

#include "support/catch.hpp"
#include "support/simulated_group.hpp"
#include <perdure/replicated/replicated.hpp>
#include <perdure/replicated/shared_log.hpp>

#include <chrono>
#include <cstdint>
#include <memory>
#include <string>

namespace {

using namespace std::chrono_literals;
using perdure::member_id;
using perdure::state_use;
namespace simulation = perdure::simulation;

struct counts {
    int live_saves = 0, replayed_saves = 0;
    std::string events;
};

template <bool ByReplay>
struct tally {
    static constexpr bool snapshots_by_replay = ByReplay;
    counts* seen;
    bool is_live;
    std::uint64_t sum = 0;

    void install(tally&& other) { sum = other.sum; }
    std::uint64_t apply(std::string const& text) { return sum += text.size(); }
    std::uint64_t state_digest() const { return sum; }
    template <class Archive>
    void serialize(Archive& archive, unsigned)
    {
        (is_live ? seen->live_saves : seen->replayed_saves) += Archive::is_saving::value;
        archive& sum;
    }
};

template <bool SecondByReplay>
struct fixture : simulated_group<> {
    template <bool ByReplay>
    using state = perdure::basic_replicated<tally<ByReplay>, std::string, simulation::world>;

    struct process {
        process(simulation::world const& w, perdure::replicated_options const& o, counts& seen)
            : first(w, o,
                    [&seen](state_use use) {
                        return tally<true>{&seen, use == state_use::live};
                    }),
              second(first, "second", [&seen](state_use use) {
                  return tally<SecondByReplay>{&seen, use == state_use::live};
              })
        {
            first.async_open([](perdure::error_code ec, auto const&) { CHECK(!ec); });
        }
        state<true> first;
        state<SecondByReplay> second;
    };

    explicit fixture(bool shares_log)
    {
        install(3, [this, shares_log](simulation::world const& w, perdure::replicated_options o) {
            o.storage.snapshot_every_bytes = 200'000;
            o.storage.on_event = [this](perdure::durable_event const& e) {
                seen.events += e.detail + '\n';
            };
            o.consensus.bytes_kept = 20'000; // A replay finds most entries only on the disk.
            o.group = "tallies";
            if (shares_log)
                o.log =
                    std::make_shared<perdure::shared_log>(perdure::wal_options{.directory = "all"});
            return std::make_shared<process>(w, o, seen);
        });
        machines.run_for(3s);
    }

    void write(int rounds)
    {
        auto const p = process_of<process>(1);
        for (std::string const text(5'000, 't'); rounds-- != 0; written += text.size()) {
            REQUIRE(!error_of([&](auto done) { p->first.async_execute(text, done); }));
            REQUIRE(!error_of([&](auto done) { p->second.async_execute(text, done); }));
        }
        machines.run_for(3s);
    }

    counts seen;
    std::uint64_t written = 0;
};

} // namespace

TEST_CASE("snapshot replay: no member saves its live states, even after it has fetched them",
          "[replicated]")
{
    bool const shares_log = GENERATE(false, true);
    CAPTURE(shares_log);
    fixture<true> f(shares_log);
    f.write(50);
    f.machines.kill("c");
    f.write(100);
    f.machines.restart("c");
    f.write(100);
    CHECK(f.seen.events.empty());
    CHECK(f.seen.live_saves == 0);
    CHECK(f.seen.replayed_saves > 40);

    for (member_id id = 1; id <= 3; ++id)
        f.machines.kill(f.name(id));
    for (member_id id = 1; id <= 3; ++id)
        f.machines.restart(f.name(id));
    f.machines.run_for(3s);
    for (member_id id = 1; id <= 3; ++id) {
        auto const p = f.process_of<fixture<true>::process>(id);
        CHECK(p->first.state().sum == f.written);
        CHECK(p->second.state().sum == f.written);
    }
}

TEST_CASE("snapshot replay: all states of a group must declare it", "[replicated]")
{
    fixture<false> f(false);
    f.write(30);
    CHECK(f.seen.events.starts_with("the state 'second' does not declare snapshots_by_replay\n"));
    CHECK(f.seen.live_saves != 0);
    CHECK(f.seen.replayed_saves == 0);
}
