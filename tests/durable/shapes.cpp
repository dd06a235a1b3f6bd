// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A later release changes a state or a command, and forgets the class version.
// tests/snapshot/shapes.cpp has the table of changes.

#include "support/catch.hpp"
#include "support/temporary_directory.hpp"
#include <perdure/durable/checkpointer.hpp>
#include <perdure/durable/durable.hpp>
#include <perdure/wal.hpp>

#include <boost/asio/io_context.hpp>

#include <filesystem>
#include <fstream>
#include <string>
#include <variant>
#include <vector>

namespace {

namespace fs = std::filesystem;
using perdure::errc;
using perdure::error_code;

/// Stands for a member whose type depends on the release.
struct amount {
    long whole = 0;
    double precise = 0;

    double value() const { return static_cast<double>(whole) + precise; }
};
bool commands_are_precise = false, states_are_precise = false;

template <int Sign>
struct booking : amount {
    void serialize(auto& archive, unsigned)
    {
        commands_are_precise ? archive& precise : archive& whole;
    }
};
using deposit = booking<1>;
using withdrawal = booking<-1>;
using command = std::variant<deposit, withdrawal>;

struct account : amount {
    std::string notes;

    void apply(command const& c)
    {
        auto const value = std::visit([](amount const& a) { return a.value(); }, c);
        whole += static_cast<long>(c.index() == 0 ? value : -value);
    }
    void serialize(auto& archive, unsigned)
    {
        archive& notes;
        states_are_precise ? archive& precise : archive& whole;
    }
};

struct release {
    boost::asio::io_context io;
    std::vector<perdure::durable_event> events;
    perdure::durable<account, command> state;
    perdure::durable_report report;
    error_code opened;

    release(temporary_directory const& d, bool commands, bool states, bool accepts = false)
        : state(io, {.directory = d / "state",
                     .snapshot_every_bytes = 0, // So a release replays the commands of the last.
                     .snapshots = {.accepts_changed_types = accepts},
                     .on_event = [this](perdure::durable_event const& e) { events.push_back(e); }})
    {
        commands_are_precise = commands;
        states_are_precise = states;
        state.async_open([this](error_code ec, perdure::durable_report const& r) {
            opened = ec;
            report = r;
        });
        run();
    }
    ~release()
    {
        state.async_close([](error_code) {});
        run();
    }

    void run()
    {
        io.restart();
        io.run();
    }
    release& execute(std::vector<command> const& all)
    {
        for (auto const& c : all)
            state.async_execute(c, [](error_code ec) { CHECK(!ec); });
        run();
        return *this;
    }
    release& snapshot()
    {
        state.async_snapshot([](error_code ec, perdure::snapshot_info const&) { CHECK(!ec); });
        run();
        return *this;
    }
    bool has_one_event() const
    {
        return events.size() == 1 && events[0].kind == perdure::durable_event_kind::type_changed;
    }
};

} // namespace

TEST_CASE("durable: a logged command that would be misread is refused", "[durable][format]")
{
    temporary_directory const d;
    std::vector<command> all(100, deposit{});
    all.emplace_back(withdrawal{{.whole = 10000}}); // A rare class, and the only value.
    SECTION("in the first run")
    {
        release(d, false, false).execute(all);
    }
    SECTION("after a snapshot has covered the first samples")
    {
        release(d, false, false).execute(all).snapshot().execute(all);
    }
    {
        release const changed(d, true, false);
        CHECK(changed.opened == errc::wrong_type);
        CHECK(changed.report.refused % 101 == 0);
        CHECK_THAT(changed.report.detail, Catch::Contains("booking<-1> has changed"));
    }
    {
        release const accepting(d, true, false, true);
        CHECK(!accepting.opened);
        CHECK(accepting.events.size() == 2); // One for each class.
    }
    release const first(d, false, false);
    CHECK(first.state.state().value() <= -10000);
    CHECK(first.events.empty());
}

TEST_CASE("durable: a changed command opens if no logged one is misread", "[durable][format]")
{
    temporary_directory const d;
    auto const file = d / "state/shapes";
    SECTION("its value is zero")
    {
        release(d, false, false).execute({deposit{}});
        release const changed(d, true, false);
        CHECK(!changed.opened);
        CHECK(changed.has_one_event());
        return;
    }
    SECTION("a snapshot covers it")
    {
        release(d, false, false).execute({deposit{{.whole = 4}}}).snapshot();
        release(d, true, false).execute({deposit{{.precise = 1}}});
    }
    SECTION("a release without shapes has written another history")
    {
        release(d, false, false).execute({deposit{{.whole = 4}}});
        fs::rename(file, d / "outdated");
        fs::remove_all(d / "state");
        release(d, true, false).execute({deposit{{.precise = 5}}});
        fs::rename(d / "outdated", file);
    }
    SECTION("the file is damaged")
    {
        release(d, true, false).execute({deposit{{.precise = 5}}});
        std::fstream(file, std::ios::in | std::ios::out | std::ios::binary).seekp(28).put('x');
    }
    release const changed(d, true, false);
    REQUIRE(!changed.opened);
    CHECK(changed.state.state().value() == 5);
    CHECK(changed.events.empty());
}

TEST_CASE("durable: a state that would be misread is refused", "[durable][format]")
{
    temporary_directory const d;
    release(d, false, false).snapshot();
    CHECK(release(d, false, true).has_one_event());

    release(d, false, false).execute({deposit{{.whole = 7}}}).snapshot();
    release const changed(d, false, true);
    CHECK(changed.opened == errc::wrong_type);
    CHECK_THAT(changed.report.detail, Catch::Contains("account has changed"));
}

TEST_CASE("checkpointer: a state that would be misread is refused", "[durable][format]")
{
    temporary_directory const d;
    auto const run = [&d](bool is_precise) {
        states_are_precise = is_precise;
        boost::asio::io_context io;
        perdure::wal log(io, {.directory = d / "log"});
        log.open();
        perdure::checkpointer<account> checkpoints(log, d / "snapshots");
        account state;
        checkpoints.recover(state, [](perdure::position, std::span<std::byte const>) {});
        state.notes.resize(1'100'000);
        state.whole += 7;
        checkpoints.async_save(state, 0, [](error_code ec, auto const&) { CHECK(!ec); });
        io.run();
        return state.whole;
    };
    CHECK(run(false) == 7);
    CHECK_THROWS_WITH(run(true), Catch::Contains("account has changed"));
    CHECK(run(false) == 14);
}
