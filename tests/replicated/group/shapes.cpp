// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A member restarts with a program that has changed a type, and forgot the class version.

#include "support/catch.hpp"
#include "support/simulated_group.hpp"
#include <perdure/replicated/replicated.hpp>

#include <chrono>
#include <memory>
#include <optional>
#include <string>

namespace {

using perdure::error_code;
using world = perdure::simulation::world;

enum class changed { nothing, command, state, named_state };
changed what = changed::nothing;

template <changed Which>
struct amount {
    long whole = 0;
    double precise = 0;
    void apply(amount<changed::command> const& more) { whole += more.whole; }
    void serialize(auto& archive, unsigned) { what == Which ? archive& precise : archive& whole; }
};
using deposit = amount<changed::command>;

struct member {
    perdure::basic_replicated<amount<changed::state>, deposit, world> first;
    perdure::basic_replicated<amount<changed::named_state>, deposit, world> second{first, "second"};
    std::optional<error_code> opened;
    /// A command that the member did not know to be committed is applied after the opening.
    error_code refusal;
    std::string trouble;

    member(world const& w, perdure::replicated_options o) : first(w, with_events(std::move(o)))
    {
        first.async_open([this](error_code ec, auto const&) {
            opened = ec;
            if (ec)
                trouble += (refusal = ec).what();
        });
    }
    perdure::replicated_options with_events(perdure::replicated_options o)
    {
        o.storage.on_event = [this](perdure::durable_event const& e) {
            refusal = e.cause;
            trouble += e.detail;
        };
        return o;
    }
};

} // namespace

TEST_CASE("replicated: a member refuses the data that it would misread", "[replicated][format]")
{
    using namespace std::chrono_literals;
    what = changed::nothing;
    simulated_group<> group;
    group.install(3, [](world const& w, perdure::replicated_options o) {
        return std::make_shared<member>(w, std::move(o));
    });
    auto const third = [&group] { return group.process_of<member>(3); };
    auto const give = [&group](auto& state) {
        REQUIRE(
            !group.error_of([&](auto done) { state.async_execute(deposit{.whole = 7}, done); }));
    };
    REQUIRE(group.machines.run_until([&] { return third() && third()->opened; }, 20s));
    give(third()->first);
    give(third()->second);
    REQUIRE(!group.error_of([&](auto done) { third()->first.async_snapshot(done); }));
    give(third()->first);
    group.machines.run_for(1s);

    group.machines.kill(group.name(3));
    what = GENERATE(changed::nothing, changed::command, changed::state, changed::named_state);
    group.machines.restart(group.name(3));
    REQUIRE(group.machines.run_until([&] { return third() && third()->opened; }, 20s));
    group.machines.run_for(1s);
    if (what == changed::nothing) {
        CHECK(third()->trouble.empty());
        CHECK(third()->first.state().whole == 14);
    } else {
        CHECK(third()->refusal == perdure::errc::wrong_type);
        CHECK_THAT(third()->trouble, Catch::Contains("has changed without a new version"));
    }
}

TEST_CASE("replicated: a follower does not record its own misreading", "[replicated][format]")
{
    using namespace std::chrono_literals;
    what = changed::nothing;
    simulated_group<> group;
    group.install(3, [](world const& w, perdure::replicated_options o) {
        return std::make_shared<member>(w, std::move(o));
    });
    auto const at = [&group](perdure::member_id id) { return group.process_of<member>(id); };
    auto const restart_third = [&](changed release) {
        what = release;
        group.machines.restart(group.name(3));
        REQUIRE(group.machines.run_until([&] { return at(3) && at(3)->opened; }, 20s));
        group.machines.run_for(2s);
    };
    group.machines.run_for(3s);
    group.machines.kill(group.name(3));
    group.machines.run_for(3s);
    REQUIRE(
        !group.error_of([&](auto done) { at(1)->first.async_execute(deposit{.whole = 7}, done); }));
    group.machines.run_for(1s);

    restart_third(changed::command);
    REQUIRE(at(3)->first.state().whole == 0);
    group.machines.kill(group.name(3));
    restart_third(changed::nothing);
    CHECK(at(3)->trouble.empty());
    CHECK(at(3)->first.state().whole == 7);
}
