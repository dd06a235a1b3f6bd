// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include <perdure/durable/detail/checked_options.hpp>
#include <perdure/durable/detail/durable_image.hpp>
#include <perdure/durable/detail/log/command_log.hpp>
#include <perdure/durable/detail/log/command_reader.hpp>
#include <perdure/durable/detail/log/durable_log.hpp>
#include <perdure/durable/detail/snapshots/usual_snapshots.hpp>
#include <perdure/durable/detail/state_parts.hpp>
#include <perdure/durable/durable.hpp>
#include <perdure/sharded/detail/shard_threads.hpp>
#include <perdure/simulation/cluster.hpp>

#include <boost/asio/error.hpp>

#include <chrono>
#include <cstddef>
#include <memory>
#include <optional>
#include <span>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

// The state engine on a log that the test plays, so that each side of the contract is visible.
using namespace perdure;
using namespace std::chrono_literals;

namespace {

using bytes = std::vector<std::byte>;

struct total {
    long value = 0;
    long apply(long by)
    {
        value += by;
        if (by < 0)
            throw std::domain_error("after a change");
        return value;
    }
    void serialize(auto& archive, unsigned) { archive& value; }
};

/// The contents of the fake log, which outlive a state.
struct log_script {
    std::vector<bytes> records;
    std::string calls;
    std::string pauses_at; ///< This step of the opening waits for `resume`.
    detail::shared_function<void(error_code)> resume;
    bytes metadata; ///< As the last replay got it.
    error_code refusal;
    detail::log_owner* owner = nullptr;

    void note(std::string const& call) { calls += calls.empty() ? call : ' ' + call; }
    void step(std::string const& name, detail::shared_function<void(error_code)> const& done)
    {
        note(name);
        if (name == pauses_at)
            resume = done;
        else
            done({});
    }
};

class fake_opener final : public detail::log_opener {
public:
    fake_opener(context c, log_script& script) : log_opener(std::move(c)), script_(script) {}
    fake_opener(fake_opener const&) = delete;
    fake_opener& operator=(fake_opener const&) = delete;
    ~fake_opener() override { script_.note("~opener"); }

    void scan(done_function done) override { script_.step("scan", done); }
    detail::scanned_log scanned() const override { return {}; }
    void find_gap(position, detail::shared_function<void(bool)> const& done) override
    {
        done(false);
    }
    void replay(position next, bytes const& metadata, done_function done) override
    {
        script_.metadata = metadata;
        for (; next <= script_.records.size(); ++next)
            CHECK(!target_.replay({next, script_.records.at(next - 1)}));
        script_.step("replay", done);
    }
    error_code identify(std::optional<detail::manifest> const&, detail::manifest& m) override
    {
        script_.note("identify");
        m.fork({1, 1});
        return {};
    }
    void repair(done_function done) override { script_.step("repair", done); }
    bool set_witness(std::shared_ptr<detail::log_witness> const&) override { return false; }
    void start(done_function done) override { script_.step("start", done); }

private:
    log_script& script_;
};

class fake_log final : public detail::command_log {
public:
    fake_log(detail::any_world const& world, log_script& script)
        : script_(script), unused_(world, {.directory = "unused"})
    {
    }

    std::unique_ptr<detail::log_opener> open(detail::log_opener::context c) override
    {
        script_.owner = c.owner.lock().get();
        return std::make_unique<fake_opener>(std::move(c), script_);
    }
    detail::log_rules rules(session_options const& own) const override
    {
        return {.sessions = own, .returns_records = true};
    }
    void propose(std::span<std::byte const> record, detail::proposal, error_code& ec) override
    {
        ec = script_.refusal;
        if (!ec)
            script_.records.emplace_back(record.begin(), record.end());
    }
    std::optional<bytes> begin_snapshot() override { return bytes{std::byte{7}}; }
    void snapshot_taken(position last, bool, kept_snapshots const&) override
    {
        script_.note("snapshot@" + std::to_string(last));
    }
    std::unique_ptr<detail::command_reader> read_commands(position, bytes const&,
                                                          detail::shared_function<void()>) override
    {
        return nullptr; // The state does not declare snapshots_by_replay.
    }
    void share_volume(detail::snapshot_sizes const&) override {}
    void trim_to(std::span<position const>, done_function const&) override {}
    void prepare_close() override {}
    void close(done_function done) override { script_.step("close", done); }
    void stop() override { script_.note("stop"); }
    detail::durable_log& records() noexcept override { return unused_; }
    detail::health_findings health() override { return {}; }
    detail::member_log* member() noexcept override { return nullptr; }
    detail::disk_log<detail::any_world>* disk() noexcept override { return nullptr; }

private:
    log_script& script_;
    detail::durable_wal<detail::any_world> unused_; ///< It is never opened.
};

struct state_on_fake_log {
    using state_type = basic_durable<total, long, simulation::world>;

    state_on_fake_log()
    {
        machines.add("a", [](simulation::world const&) { return std::make_shared<int>(); });
    }

    void open(bool has_thread = false)
    {
        auto const world = detail::erase(machines.world_of("a"));
        auto options = detail::checked(durable_options{.directory = "total"});
        detail::durable_codec const codec{
            detail::types_of<total, long, archive_command_codec<long>>(), options.archive,
            detail::snapshot_layout::of_member()};
        auto const trials = detail::try_snapshots(options, codec, world.blocking_files());
        auto const snapshots = [world, codec](durable_options const& o) {
            return std::make_unique<detail::usual_snapshots<detail::durable_codec>>(
                detail::make_snapshot_engine(world, o.directory + "/snapshots", o.snapshots),
                codec);
        };
        auto const engine =
            detail::make_state_engine(world, options, codec, std::make_shared<fake_log>(world, log),
                                      snapshots, trials, nullptr);
        if (has_thread)
            detail::shard_threads(world, 1).take(engine->host());
        state.emplace(detail::durable_access::around<state_type>(engine));
        state->async_open([this](error_code ec, durable_report const&) { opened = ec; });
        pass();
    }
    void add(long by)
    {
        state->async_execute(by,
                             [this](error_code ec, long sum) { answers.emplace_back(ec, sum); });
        pass();
    }
    void decide(position at, bool is_own, error_code ec = {})
    {
        detail::decided_command const c{at, log.records.at(at - 1), is_own, ec};
        CHECK(!log.owner->decided({&c, 1}));
        pass();
    }
    /// As a member does with the snapshot that it has fetched.
    void install(position at, long value) const
    {
        detail::durable_image image;
        image.loaded = detail::new_states(
            detail::types_of<total, long, archive_command_codec<long>>(), image.use);
        dynamic_cast<detail::typed_state<total>&>(*image.loaded).value.value = value;
        static_cast<detail::member_state&>(*log.owner).install(std::move(image), at);
    }
    void pass() { machines.run_for(1s); }

    log_script log;
    std::optional<error_code> opened;
    std::vector<std::pair<error_code, long>> answers;
    simulation::cluster machines{1};
    std::optional<state_type> state;
};

} // namespace

TEST_CASE("the state engine answers a command only when its log has decided it")
{
    state_on_fake_log s;
    s.open();
    CHECK(s.opened == error_code());
    CHECK(s.log.calls == "scan replay identify repair start ~opener");

    s.add(1);
    s.log.refusal = errc::overloaded;
    s.add(20);
    s.log.refusal = {};
    s.add(300);
    CHECK(s.answers.empty());
    CHECK(s.state->state().value == 0);

    s.decide(1, true);
    s.decide(2, true, errc::no_space);
    CHECK(s.answers == decltype(s.answers){{{}, 1}, {errc::overloaded, 0}, {errc::no_space, 0}});

    s.decide(2, false); // Another machine has proposed the same command.
    CHECK(s.state->state().value == 301);
    CHECK(s.answers.size() == 3);
}

TEST_CASE("the state engine continues from a snapshot, and returns its metadata to the log")
{
    state_on_fake_log s;
    s.open();
    s.log.calls.clear();
    s.add(1);
    s.decide(1, true);
    s.state->async_snapshot([](error_code ec, snapshot_info const&) { CHECK(ec == error_code()); });
    s.add(20);
    s.state->async_close([](error_code) {});
    s.pass();
    CHECK(s.log.calls == "snapshot@1"); // The close waits for the command in flight.
    s.decide(2, true);
    CHECK(s.log.calls == "snapshot@1 close");

    s.state.reset();
    s.open();
    CHECK(s.log.metadata == bytes{std::byte{7}});
    CHECK(s.state->state().value == 21);
}

TEST_CASE("a fetched snapshot replaces a command that throws, even if that waits for its thread")
{
    bool const has_thread = GENERATE(false, true);
    CAPTURE(has_thread);
    state_on_fake_log s;
    s.open(has_thread);
    s.add(-1);
    s.add(20);
    auto const throws = s.log.records.at(0), adds = s.log.records.at(1);

    // The skip is among the entries that the snapshot replaces, so it never arrives.
    std::vector<detail::decided_command> const before{{1, throws, true}, {2, adds, true}};
    CHECK(!s.log.owner->decided(before));
    s.install(9, 300);
    detail::decided_command const after{10, adds};
    CHECK(!s.log.owner->decided({&after, 1}));
    s.pass();
    REQUIRE(s.answers == decltype(s.answers){{errc::timed_out, 0}, {errc::timed_out, 0}});
    CHECK(s.state->state().value == 320);
}

TEST_CASE("the state engine takes no further step of an opening that fails or is destroyed")
{
    for (std::string const step : {"scan", "replay", "repair", "start"})
        for (bool const is_destroyed : {false, true}) {
            INFO(step << (is_destroyed ? ", destroyed" : ", failed"));
            state_on_fake_log s;
            s.log.pauses_at = step;
            s.open();
            REQUIRE(s.log.calls.ends_with(step));
            s.log.calls.clear();
            if (is_destroyed)
                s.state.reset();
            std::exchange(s.log.resume, nullptr)(is_destroyed ? error_code() : errc::log_failed);
            s.pass();
            CHECK(s.log.calls == (is_destroyed ? "stop ~opener" : "~opener close"));
            CHECK(s.opened == (is_destroyed ? error_code(asio::error::operation_aborted)
                                            : error_code(errc::log_failed)));
        }
}
