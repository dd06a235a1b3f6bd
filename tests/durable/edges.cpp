// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "support/temporary_directory.hpp"
#include <perdure/durable/detail/checked_options.hpp>
#include <perdure/durable/detail/snapshots/snapshot_trials.hpp>
#include <perdure/durable/durable.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/error.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/serialization/unique_ptr.hpp>

#include <filesystem>
#include <fstream>
#include <limits>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <utility>
#include <variant>
#include <vector>
#if defined(__linux__)
#include <sys/resource.h>
#endif

namespace {

namespace asio = boost::asio;
using perdure::client_command;
using perdure::durable_progress;
using perdure::errc;
using perdure::error_code;

// Cannot be serialized with a value of 13.
struct assignment {
    std::uint64_t key = 0, value = 0;
    void serialize(auto& archive, unsigned)
    {
        if (value == 13)
            throw std::domain_error("13");
        archive& key& value;
    }
};

// Commands set a key and return what it was, as a number or as a text.
template <class Result>
struct table {
    static constexpr bool exactly_once = true;
    std::map<std::uint64_t, std::uint64_t> values;
    Result apply(assignment const& a)
    {
        auto const before = std::exchange(values[a.key], a.value);
        if constexpr (std::is_same_v<Result, std::string>)
            return "it was " + std::to_string(before);
        else
            return before;
    }
    void serialize(auto& archive, unsigned) { archive& values; }
};

template <class Result>
struct program {
    asio::io_context io;
    std::optional<perdure::durable<table<Result>, assignment>> state;

    explicit program(perdure::durable_options o) { state.emplace(io, std::move(o)); }
    void run()
    {
        io.restart();
        io.run();
    }
    error_code open()
    {
        error_code result = asio::error::fault;
        state->async_open([&](error_code ec, perdure::durable_report const&) { result = ec; });
        run();
        return result;
    }
    // Started and not awaited: run() has them done together.
    void once(client_command by, assignment a)
    {
        state->async_execute_once(
            by, a, [this](error_code ec, Result r) { answers.emplace_back(ec, std::move(r)); });
    }
    void execute(assignment a)
    {
        state->async_execute(
            a, [this](error_code ec, Result r) { answers.emplace_back(ec, std::move(r)); });
    }
    std::vector<std::pair<error_code, Result>> answers{};
};

using numbers = program<std::uint64_t>;
using values = std::map<std::uint64_t, std::uint64_t>;

perdure::durable_options options(std::string const& directory)
{
    perdure::durable_options o;
    o.directory = directory;
    o.snapshot_every_bytes = 0;
    o.log.idle_seal_after = {};
    o.log.segment_bytes = 8192;
    return o;
}

// Counts, and cannot be read with one value.
struct picky {
    static inline std::uint64_t refused = 0;
    std::uint64_t count = 0;
    std::uint64_t apply(std::uint64_t by) { return count += by; }
    void serialize(auto& archive, unsigned)
    {
        archive& count;
        if (refused != 0 && count == refused)
            throw std::domain_error("refused");
    }
};

} // namespace

TEST_CASE("durable: a command that cannot be encoded is refused, and holds up no other", "[durable][asio]")
{
    temporary_directory const directory;
    numbers p(options(directory / "state"));
    REQUIRE(!p.open());
    p.execute({1, 10});
    p.execute({1, 13});
    p.once({7, 1}, {2, 13});
    p.execute({1, 11});
    p.run();
    REQUIRE(p.answers.size() == 4);
    CHECK(!p.answers[0].first);
    CHECK(p.answers[1].first == errc::cannot_encode);
    CHECK(p.answers[2].first == errc::cannot_encode);
    CHECK(!p.answers[3].first);
    CHECK(p.answers[3].second == 10);
    error_code closed = asio::error::fault;
    p.state->async_close([&](error_code ec) { closed = ec; });
    p.run();
    CHECK(!closed);
    numbers again(options(directory / "state"));
    p.state.reset();
    p.run();
    REQUIRE(!again.open());
    CHECK(again.state->state().values == values{{1, 11}});
}

TEST_CASE("durable: with another bound of clients a replay comes to the same state", "[durable][asio]")
{
    temporary_directory const directory;
    auto o = options(directory / "state");
    auto const [before, after] = GENERATE(std::pair(10u, 1u), std::pair(1u, 10u));
    o.sessions.clients = before;
    values state;
    bool refused = false;
    {
        numbers p(o);
        REQUIRE(!p.open());
        p.once({7, 1}, {1, 10});
        p.once({8, 1}, {2, 20});
        p.once({7, 2}, {1, 11}); // Done if client 7 is remembered; under way with others, so it is logged in any case.
        p.run();
        REQUIRE(p.answers.size() == 3);
        refused = p.answers[2].first.failed();
        state = p.state->state().values;
    }
    CHECK(refused == (before == 1));
    CHECK(state.at(1) == (refused ? 10 : 11));
    o.sessions.clients = after;
    numbers p(o);
    REQUIRE(!p.open());
    CHECK(p.state->state().values == state);
    p.once({9, 1}, {3, 30});
    p.run();
    CHECK(p.state->clients() == (after == 1 ? 1 : 2));
}

TEST_CASE("durable: a state that remembers no client is refused", "[durable][asio]")
{
    asio::io_context io;
    auto o = options("unused");
    o.sessions.clients = 0;
    using state = perdure::durable<table<std::uint64_t>, assignment>;
    CHECK_THROWS_WITH(state(io, o), "session_options::clients is 0; at least 1 must be remembered, "
                                    "or no command is done only once");
}

TEST_CASE("durable: a mean time between failures that is no time is refused", "[durable][asio]")
{
    asio::io_context io;
    auto const seconds = GENERATE(-1.0, std::numeric_limits<double>::infinity(), std::numeric_limits<double>::quiet_NaN());
    auto o = options("unused");
    o.mean_time_between_failures = std::chrono::duration<double>(seconds);
    using state = perdure::durable<table<std::uint64_t>, assignment>;
    CHECK_THROWS_WITH(state(io, o), "durable_options::mean_time_between_failures is " + std::to_string(seconds) +
                                        " s; it must be finite and not below 0");
}

TEST_CASE("durable: results that an older program kept as another type are forgotten", "[durable][asio]")
{
    temporary_directory const directory;
    auto const o = options(directory / "state");
    bool const saved = GENERATE(true, false);
    {
        numbers older(o);
        REQUIRE(!older.open());
        older.execute({1, 5});
        older.once({7, 1}, {1, 10});
        older.run();
        if (saved) {
            older.state->async_snapshot([](error_code ec, perdure::snapshot_info) { CHECK(!ec); });
            older.run();
        }
        older.execute({2, 1});
        older.once({7, 1}, {1, 10}); // Given again while another is under way, so it is in the log again.
        older.run();
        REQUIRE(older.answers.size() == 4);
        CHECK(older.answers[1].second == 5);
        CHECK(older.answers[3].second == 5);
    }
    auto changed = o;
    changed.accepts_changed_results = true;
    program<std::string> newer(changed);
    REQUIRE(!newer.open());
    CHECK(newer.state->state().values == values{{1, 10}, {2, 1}});
    newer.once({7, 1}, {1, 10});
    newer.once({7, 2}, {1, 11});
    newer.once({7, 2}, {1, 11});
    newer.run();
    REQUIRE(newer.answers.size() == 3);
    if (saved)
        CHECK(newer.answers[0].first == errc::result_forgotten);
    else
        CHECK(newer.answers[0].second == "it was 5"); // The replay made it anew.
    CHECK(newer.answers[1].second == "it was 10");
    CHECK(newer.answers[2].second == "it was 10");
    CHECK(newer.state->state().values == values{{1, 11}, {2, 1}});
}

TEST_CASE("durable: opening, saving and closing cannot be called back", "[durable][asio]")
{
    temporary_directory const directory;
    numbers p(options(directory / "state"));
    std::vector<error_code> results;
    asio::cancellation_signal signal;
    auto const record = [&] {
        return asio::bind_cancellation_slot(
            signal.slot(), [&](error_code ec, auto const&...) { results.push_back(ec); });
    };
    p.state->async_open(record());
    signal.emit(asio::cancellation_type::all);
    p.run();
    p.execute({1, 10});
    p.state->async_snapshot(record());
    signal.emit(asio::cancellation_type::all);
    p.run();
    p.execute({1, 11});
    p.state->async_close(record());
    signal.emit(asio::cancellation_type::all);
    p.execute({1, 12});
    p.run();
    CHECK(results == std::vector<error_code>(3));
    REQUIRE(p.answers.size() == 3);
    CHECK(!p.answers[1].first);
    CHECK(p.answers[2].first == errc::closed);
}

TEST_CASE("durable: it may be destroyed while it tells its progress", "[durable][asio]")
{
    temporary_directory const directory;
    auto o = options(directory / "state");
    {
        numbers p(o);
        REQUIRE(!p.open());
        for (std::uint64_t i = 0; i != 10; ++i)
            p.execute({i, i});
        p.run();
    }
    using stage = durable_progress::stage;
    auto const where =
        GENERATE(stage::opening_log, stage::loading_snapshot, stage::replaying);
    int told = 0;
    std::optional<numbers> p;
    o.on_progress = [&](durable_progress const& at) {
        ++told;
        if (at.at == where)
            p->state.reset();
    };
    p.emplace(o);
    CHECK(p->open() == asio::error::operation_aborted);
    CHECK(told == static_cast<int>(where) + 1);
}

TEST_CASE("durable: behind a snapshot that was passed over, one that rots costs nothing",
          "[durable][asio]")
{
    temporary_directory const dir;
    // Opens, adds 300 and takes a snapshot. Returns the count that it found.
    auto const life = [&](error_code& result) {
        asio::io_context io;
        perdure::durable_options options{.directory = dir.path()};
        options.log.segment_bytes = 8192;
        perdure::durable<picky, std::uint64_t> state(io, options);
        std::uint64_t found = 0;
        state.async_open([&](error_code ec, perdure::durable_report const&) {
            result = ec;
            if (ec)
                return;
            found = state.state().count;
            for (int i = 0; i != 299; ++i)
                state.async_execute(1, [](error_code, std::uint64_t) {});
            state.async_execute(1, [&](error_code, std::uint64_t) {
                state.async_snapshot([&](error_code e, perdure::snapshot_info const&) {
                    result = e;
                    state.async_close([](error_code) {});
                });
            });
        });
        io.run();
        return found;
    };
    auto const path = [&](int id) {
        return dir.path() + "/snapshots/snapshot-0000000000000000000" + std::to_string(id) + ".snap";
    };
    error_code ec;
    CHECK(life(ec) == 0);
    CHECK(life(ec) == 300);
    picky::refused = 600; // The second snapshot.
    CHECK(life(ec) == 600);
    CHECK(!ec);
    {
        std::fstream rotten(path(3), std::ios::in | std::ios::out | std::ios::binary);
        rotten.seekp(300);
        rotten.write("rotten", 6);
        REQUIRE(rotten.good());
    }
    // From the first snapshot and the log, which has to reach back to it.
    CHECK(life(ec) == 900);
    CHECK(!ec);
    CHECK(life(ec) == 1200);
    CHECK(!ec);
    picky::refused = 0;
}

// -- what the program throws ----------------------------------------------------------------------

namespace {

// Moves money from one account to another; throws half-way, or before anything was changed, or for want of memory.
struct transfer {
    std::string from, to;
    long amount = 0;
    void serialize(auto& archive, unsigned) { archive& from& to& amount; }
};

template <bool Strong>
struct bank {
    static constexpr bool apply_is_strong = Strong;
    static constexpr bool exactly_once = true;
    std::map<std::string, long> balance{{"ann", 100}, {"bob", 7}};
    long apply(transfer const& t)
    {
        if (t.amount == 13)
            throw std::bad_alloc();
        if (Strong)
            static_cast<void>(balance.at(t.to));
        long const left = balance.at(t.from) -= t.amount;
        balance.at(t.to) += t.amount;
        return left;
    }
    void serialize(auto& archive, unsigned)
    {
        if (balance.at("bob") == 1000)
            throw std::domain_error("1000");
        archive& balance;
    }
};

template <class State, class Command = transfer>
struct service {
    using store = perdure::durable<State, Command>;
    using answer = std::pair<error_code, long>;

    perdure::durable_options options;
    asio::io_context io{};
    std::optional<store> state{};
    perdure::durable_report report{};
    std::vector<answer> answers{};
    std::vector<perdure::durable_event> events{};

    error_code open()
    {
        state.reset();
        run();
        options.on_event = [this](perdure::durable_event const& e) { events.push_back(e); };
        state.emplace(io, options);
        return result([&](auto done) {
            state->async_open([this, done](error_code ec, perdure::durable_report const& r) {
                report = r;
                done(ec);
            });
        });
    }
    void give(Command c)
    {
        state->async_execute(std::move(c), [this](error_code ec, long r) { answers.emplace_back(ec, r); });
    }
    std::vector<answer> run()
    {
        io.restart();
        io.run();
        return std::exchange(answers, {});
    }
    error_code snapshot()
    {
        return result([&](auto done) { state->async_snapshot(done); });
    }
    error_code close()
    {
        return result([&](auto done) { state->async_close(done); });
    }
    template <class Start>
    error_code result(Start start)
    {
        error_code given = asio::error::fault;
        start([&](error_code ec, auto&&...) { given = ec; });
        run();
        return given;
    }
};

using accounts = std::map<std::string, long>;

} // namespace

TEST_CASE("durable: when apply throws half-way, only that command fails, and has no effect", "[durable][asio]")
{
    temporary_directory const directory;
    service<bank<false>> s{options(directory / "state")};
    REQUIRE(!s.open());
    s.give({"ann", "bob", 10});
    s.give({"ann", "eve", 20}); // Takes it from ann, and there is no eve.
    s.give({"bob", "ann", 1});
    long asked = 0;
    s.state->async_query([](auto const& b) { return b.balance.at("ann"); }, [&](error_code, long has) { asked = has; });
    using answers = std::vector<std::pair<error_code, long>>;
    CHECK(s.run() == answers{{{}, 90}, {errc::apply_threw, 0}, {{}, 16}});
    CHECK(asked == 91);
    REQUIRE(s.events.size() == 1);
    CHECK(s.events[0].kind == perdure::durable_event_kind::command_threw);
    CHECK(s.events[0].at == 2);
    CHECK(s.events[0].detail == "map::at");
    CHECK_THROWS_AS(std::rethrow_exception(s.events[0].exception), std::out_of_range);
    if (GENERATE(true, false))
        CHECK(!s.close());

    REQUIRE(!s.open());
    CHECK(s.report.commands_skipped == 1);
    CHECK(s.report.commands_replayed == 2);
    CHECK(s.state->state().balance == accounts{{"ann", 91}, {"bob", 16}});

    // Lack of memory is never skipped, because a replay would not see it again.
    s.give({"ann", "bob", 13});
    s.give({"bob", "ann", 1});
    CHECK(s.run() == answers{{make_error_code(boost::system::errc::not_enough_memory), 0}, {errc::apply_threw, 0}});
    CHECK(s.snapshot() == errc::apply_threw);
    CHECK(s.open() == boost::system::errc::not_enough_memory);
    CHECK(s.report.refused == 7); // The skip has position 5, between two marks.
    s.options.skip_commands = {7};
    REQUIRE(!s.open());
    s.options.skip_commands.clear();
    REQUIRE(!s.open()); // From the snapshot that was taken then.
    CHECK(s.state->state().balance == accounts{{"ann", 92}, {"bob", 15}}); // The last one was on disk.
}

TEST_CASE("durable: where an apply that throws has no effect, only its caller is told, also when it is replayed",
          "[durable][asio]")
{
    temporary_directory const directory;
    service<bank<true>> s{options(directory / "state")};
    REQUIRE(!s.open());
    auto const once = [&](std::uint64_t number, transfer t) {
        s.state->async_execute_once({7, number}, std::move(t),
                                    [&](error_code ec, long r) { s.answers.emplace_back(ec, r); });
    };
    once(1, {"ann", "eve", 20});
    s.give({"ann", "bob", 10});
    once(1, {"ann", "eve", 20});
    once(2, {"ann", "bob", 5});
    using answers = std::vector<std::pair<error_code, long>>;
    CHECK(s.run() == answers{{errc::apply_threw, 0}, {{}, 90}, {errc::apply_threw, 0}, {errc::session_expired, 0}});
    once(1, {"ann", "bob", 5}); // It had no effect, so the number is free.
    once(2, {"ann", "bob", 5});
    CHECK(s.run() == answers{{{}, 85}, {{}, 80}});
    REQUIRE(s.events.size() == 2);
    CHECK(s.events[1].kind == perdure::durable_event_kind::command_threw);
    CHECK(s.events[1].at == 3);
    auto const before = s.state->state().balance;
    REQUIRE(!s.open());
    CHECK(s.state->state().balance == before);
    once(2, {"ann", "bob", 5});
    CHECK(s.run() == answers{{{}, 80}});
    // A replay would have the memory, so going on would come to another state than a restart.
    s.give({"ann", "bob", 13});
    s.give({"ann", "bob", 1});
    CHECK(s.run() == answers{{make_error_code(boost::system::errc::not_enough_memory), 0}, {errc::apply_threw, 0}});
    CHECK(s.open() == boost::system::errc::not_enough_memory);
}

TEST_CASE("durable: a question that throws is answered with an error, and holds up no other", "[durable][asio]")
{
    temporary_directory const directory;
    service<bank<false>> s{options(directory / "state")};
    REQUIRE(!s.open());
    std::vector<std::pair<error_code, long>> got;
    auto const ask = [&](std::string const& who) {
        s.state->async_query([who](auto const& b) { return b.balance.at(who); },
                             [&](error_code ec, long r) { got.emplace_back(ec, r); });
    };
    bool const busy = GENERATE(true, false);
    if (busy)
        s.give({"ann", "bob", 0});
    ask("eve");
    ask("bob");
    s.run();
    CHECK(got == std::vector<std::pair<error_code, long>>{{errc::query_threw, 0}, {{}, 7}});
}

TEST_CASE("durable: a state that cannot be saved is told as an event, keeps its log, and goes on", "[durable][asio]")
{
    temporary_directory const directory;
    service<bank<false>> s{options(directory / "state")};
    s.options.snapshot_every_bytes = 100;
    REQUIRE(!s.open());
    s.give({"ann", "bob", 993});
    for (int i = 0; i != 5; ++i)
        s.give({"ann", "bob", 0});
    s.run();
    REQUIRE(!s.events.empty());
    CHECK(s.events[0].kind == perdure::durable_event_kind::snapshot_failed);
    CHECK(s.events[0].cause == errc::cannot_encode);
    CHECK(s.state->snapshot_error() == errc::cannot_encode);
    REQUIRE(!s.open());
    CHECK(s.report.commands_replayed == 6);
    CHECK(!s.close());
}

namespace {

// Sets a cell; throws when it is to be 14, after it was set. Snapshots are taken in slices of one cell while commands go on, but for
// cell 0.
struct cells {
    static constexpr bool replay_is_idempotent = true;
    std::map<std::uint64_t, std::uint64_t> values;
    long apply(assignment const& a)
    {
        values[a.key] = a.value;
        return a.value == 14 ? throw std::domain_error("14") : 0;
    }
    void serialize(auto& archive, unsigned) { archive& values; }
    auto slices() const
    {
        return values.contains(0) ? throw std::domain_error("0") : perdure::ordered_slices(values, 1);
    }
    void load_slices(perdure::portable_iarchive& ar) { perdure::load_slices_of(ar, values); }
};

// Saves what it does not load: more than a hundred texts.
struct careless {
    std::vector<std::string> texts;
    long apply(std::string const& text)
    {
        texts.push_back(text);
        return static_cast<long>(texts.size());
    }
    template <class Archive>
    void serialize(Archive& archive, unsigned)
    {
        archive& texts;
        if (Archive::is_loading::value && texts.size() > 100)
            throw std::length_error("more than 100");
    }
};

} // namespace

TEST_CASE("durable: a snapshot in slices never holds what an apply left that threw meanwhile", "[durable][asio]")
{
    temporary_directory const directory;
    service<cells, assignment> s{options(directory / "state")};
    s.options.slices.calls = 1;
    s.options.log.segment_bytes = 1 << 20;
    REQUIRE(!s.open());
    std::uint64_t const last = 20'000; // So that it takes longer than one sync.
    for (std::uint64_t i = 1; i <= last; ++i)
        s.give({i, 1});
    s.run();
    bool const throws = GENERATE(true, false);
    error_code saved = asio::error::fault;
    s.state->async_snapshot([&](error_code ec, perdure::snapshot_info const&) { saved = ec; });
    s.give({last, throws ? 14u : 15u});
    s.run();
    CHECK(saved == (throws ? error_code(errc::apply_threw) : error_code()));
    REQUIRE(!s.open());
    CHECK(s.state->state().values.at(last) == (throws ? 1u : 15u));
}

namespace {

// Sets a cell once; a second attempt throws. Its slices save the first cell, and the others when cell 1 is set.
struct claims {
    static constexpr bool replay_is_idempotent = true;
    static constexpr bool apply_is_strong = true;
    static constexpr bool exactly_once = true;
    static inline bool began_slices = false;
    std::map<std::uint64_t, std::uint64_t> values;
    long apply(assignment const& a)
    {
        if (!values.emplace(a.key, a.value).second)
            throw std::domain_error("taken");
        return 0;
    }
    void serialize(auto& archive, unsigned) { archive& values; }
    auto slices() const
    {
        return [all = &values, next = perdure::ordered_slices(values, 1)](
                   perdure::portable_oarchive& ar) mutable -> bool {
            bool const waits = std::exchange(began_slices, true) && !all->contains(1);
            return waits || next(ar);
        };
    }
    void load_slices(perdure::portable_iarchive& ar) { perdure::load_slices_of(ar, values); }
};

} // namespace

TEST_CASE("durable: a client's commands during a snapshot survive, even if the first would throw when repeated",
          "[durable][asio]")
{
    temporary_directory const directory;
    service<claims, assignment> s{options(directory / "state")};
    REQUIRE(!s.open());
    s.give({5, 50});
    s.run();
    claims::began_slices = false;
    std::optional<error_code> saved;
    s.state->async_snapshot([&](error_code ec, perdure::snapshot_info const&) { saved = ec; });
    s.io.restart();
    while (!claims::began_slices && !saved)
        s.io.run_one();
    auto const once = [&](std::uint64_t number, assignment a) {
        s.state->async_execute_once(client_command{7, number}, a,
                                    [&](error_code ec, long r) { s.answers.emplace_back(ec, r); });
    };
    once(1, {9, 90}); // Slices would see this cell,
    once(2, {1, 10}); // but not this one.
    using answers = std::vector<std::pair<error_code, long>>;
    CHECK(s.run() == answers{{{}, 0}, {{}, 0}});
    REQUIRE(saved.has_value());
    CHECK(!*saved);
    REQUIRE(!s.open());
    CHECK(s.state->state().values == values{{1, 10}, {5, 50}, {9, 90}});
}

TEST_CASE("durable: the log is kept behind a snapshot that cannot be loaded, and an event names the type", "[durable][asio]")
{
    temporary_directory const directory;
    service<careless, std::string> s{options(directory / "state")};
    REQUIRE(!s.open());
    auto const add = [&](int n) {
        for (int i = 0; i != n; ++i)
            s.give(std::string(100, 'x'));
        s.run();
    };
    add(50);
    CHECK(!s.snapshot());
    for (int i = 0; i != 4; ++i) { // Several segments, which a trim would remove.
        add(100);
        perdure::snapshot_info info;
        error_code saved;
        s.state->async_snapshot([&](error_code ec, perdure::snapshot_info const& about) {
            saved = ec;
            info = about;
        });
        s.run();
        CHECK(saved == errc::cannot_decode);
        CHECK(info.detail.find("careless: more than 100") != std::string::npos);
        REQUIRE(s.events.size() == static_cast<std::size_t>(i) + 1);
        CHECK(s.events.back().kind == perdure::durable_event_kind::snapshot_refused);
        CHECK(s.events.back().detail == info.detail);
        CHECK(s.state->snapshot_error() == errc::cannot_decode);
    }
    REQUIRE(!s.open());
    CHECK(s.state->state().texts.size() == 450);
    CHECK(s.report.loaded.position == 51);
}

namespace {

struct add {
    std::string cart, item;
    int count = 0;
    void serialize(auto& archive, unsigned) { archive& cart& item& count; }
};
struct clear {
    std::string cart;
    void serialize(auto& archive, unsigned) { archive& cart; }
};

struct carts {
    static constexpr bool exactly_once = true;
    std::map<std::string, int> all;
    int apply(std::variant<add, clear> const& c)
    {
        if (auto const* const a = std::get_if<add>(&c))
            return all[a->cart + a->item] += a->count;
        all.clear();
        return 0;
    }
    void serialize(auto& archive, unsigned) { archive& all; }
};

// Texts are long, so that one that is destroyed twice ends the process.
asio::awaitable<std::vector<int>> shop(perdure::durable<carts, std::variant<add, clear>>& state)
{
    std::string const user(40, 'u');
    std::vector<int> counts;
    co_await state.async_open();
    counts.push_back(co_await state.async_execute<add>(user, "a name that does not fit in place", 1));
    counts.push_back(co_await state.async_execute<add>(user, std::string("a name that does not fit in place"), 2));
    counts.push_back(co_await state.async_execute_once<add>({7, 1}, user, "a name that does not fit in place", 3));
    counts.push_back(co_await state.async_execute_once<add>({7, 1}, user, "a name that does not fit in place", 3));
    counts.push_back(co_await state.async_execute<clear>(user));
    co_return counts;
}

} // namespace

TEST_CASE("durable: a coroutine gives what a command is made from", "[durable][asio]")
{
    temporary_directory const directory;
    asio::io_context io;
    perdure::durable<carts, std::variant<add, clear>> state(io, options(directory / "state"));
    std::vector<int> counts;
    asio::co_spawn(io, shop(state), [&](std::exception_ptr e, std::vector<int> got) {
        CHECK(!e);
        counts = std::move(got);
    });
    io.run();
    CHECK(counts == std::vector<int>{1, 3, 6, 6, 0});
}

namespace {

struct mark {
    std::string cart;
    void serialize(auto& archive, unsigned) { archive& cart; }
};

template <class Command>
struct marks {
    std::size_t clears = 0;
    void apply(Command const& c) { clears += std::holds_alternative<clear>(c); }
    void serialize(auto& archive, unsigned) { archive& clears; }
};

// Opens the state as a program with these commands, and gives it one.
template <class... Commands>
std::pair<std::string, std::size_t> as_program_with(std::string const& directory)
{
    using command = std::variant<Commands...>;
    asio::io_context io;
    perdure::durable<marks<command>, command> state(io, options(directory));
    std::string detail;
    state.async_open([&](error_code ec, perdure::durable_report const& r) {
        CHECK(ec == (r.detail.empty() ? error_code() : error_code(errc::wrong_type)));
        detail = r.detail;
        if (!ec)
            state.async_execute(clear{"cart"}, [](error_code e) { CHECK(!e); });
    });
    io.run();
    return {detail, state.state().clears};
}

} // namespace

TEST_CASE("durable: alternatives are added behind the old ones, or records would become other commands", "[durable][asio]")
{
    temporary_directory const directory;
    auto const path = directory / "state";
    using result = std::pair<std::string, std::size_t>;
    CHECK(as_program_with<add, clear>(path) == result("", 1));
    auto const [detail, clears] = as_program_with<add, mark, clear>(path); // `mark` is saved as `clear` is.
    CHECK(clears == 0);
    CHECK(detail.find("::clear stands at another place of the std::variant than in " + path + "/manifest") != std::string::npos);
    CHECK(as_program_with<add, clear, mark>(path) == result("", 2));
    CHECK(as_program_with<mark, clear>(path) != result("", 3)); // One was removed before it.
    CHECK(as_program_with<std::string, clear, mark>(path) == result("", 3)); // It may have been renamed.
}

namespace {

struct sheet {
    std::string text;
    std::unique_ptr<sheet> below;
    void serialize(auto& archive, unsigned) { archive& text& below; }
};
struct pile {
    std::unique_ptr<sheet> top;
    long apply(std::string const& text)
    {
        top.reset(new sheet{text, std::move(top)});
        return 0;
    }
    void serialize(auto& archive, unsigned) { archive& top; }
};

} // namespace

TEST_CASE("durable: a state that is deeper than allowed is told as an event, and more can be allowed", "[durable][asio]")
{
    temporary_directory const directory;
    service<pile, std::string> s{options(directory / "state")};
    REQUIRE(!s.open());
    for (int i = 0; i != 600; ++i)
        s.give("sheet");
    s.run();
    auto const refused = s.snapshot();
    CHECK(refused == perdure::condition::corruption);
    REQUIRE(s.events.size() == 1);
    CHECK(s.events[0].kind == perdure::durable_event_kind::snapshot_failed);
    CHECK(s.events[0].detail.find("pile") != std::string::npos);
    s.options.archive.depth_max = 2000;
    REQUIRE(!s.open());
    CHECK(!s.snapshot());
    REQUIRE(!s.open());
    CHECK(s.report.loaded.position == 601);
    // Views and slices have the same limit.
    CHECK(perdure::detail::checked(s.options).slices.archive.depth_max == 2000);
}

TEST_CASE("durable: a snapshot that cannot even begin fails, and the next one may succeed", "[durable][asio]")
{
    temporary_directory const directory;
    service<cells, assignment> s{options(directory / "state")};
    REQUIRE(!s.open());
    s.give({0, 1});
    s.run();
    CHECK(s.snapshot() == errc::cannot_encode);
    CHECK(s.snapshot() == errc::cannot_encode);
    CHECK(!s.close());
}

TEST_CASE("durable: the type's name is said once, for log and snapshots", "[durable][asio]")
{
    temporary_directory const directory;
    service<bank<true>> s{options(directory / "state")};
    s.options.type = "bank/1";
    REQUIRE(!s.open());
    perdure::snapshot_info info;
    s.state->async_snapshot([&](error_code ec, perdure::snapshot_info const& i) {
        CHECK(!ec);
        info = i;
    });
    s.run();
    CHECK(info.type == "bank/1");
    s.options.type = "bank/2";
    CHECK(s.open() == errc::wrong_type);
    CHECK(s.report.log.detail.find("'bank/1', not 'bank/2'") != std::string::npos);
}

#if defined(__linux__)
TEST_CASE("durable: a state needs only four descriptors when they are scarce", "[durable][asio]")
{
    temporary_directory const d;
    auto const in_use = std::distance(std::filesystem::directory_iterator("/proc/self/fd"), {});
    rlimit usual{};
    REQUIRE(::getrlimit(RLIMIT_NOFILE, &usual) == 0);
    rlimit few = usual;
    few.rlim_cur = static_cast<rlim_t>(in_use) + rlim_t{20} * 4 + 12;
    asio::io_context io;
    std::list<perdure::durable<table<std::uint64_t>, assignment>> states;
    int opened = 0;
    ::setrlimit(RLIMIT_NOFILE, &few);
    for (int n = 0; n != 20; ++n) {
        states.emplace_back(io, options(d / std::to_string(n)))
            .async_open([&](error_code ec, auto const& report) { opened += !ec && !report.log.no_space; });
        io.restart();
        io.run();
    }
    ::setrlimit(RLIMIT_NOFILE, &usual);
    CHECK(opened == 20);
}

TEST_CASE("durable: a copy by hard links is a state of its own", "[durable][asio]")
{
    namespace fs = std::filesystem;
    temporary_directory const d;
    {
        numbers original(options(d / "a"));
        REQUIRE(!original.open());
        original.execute({1, 1});
        original.state->async_snapshot([](error_code ec, auto const&...) { CHECK(!ec); });
        original.run();
    }
    std::ofstream(d / "a/manifest.new") << "left by a crash";
    fs::copy(d / "a", d / "b", fs::copy_options::create_hard_links | fs::copy_options::recursive);
    for (std::uint64_t const before : {1U, 2U}) {
        numbers a(options(d / "a")), b(options(d / "b"));
        std::uint64_t offset = 0;
        for (auto* const copy : {&a, &b}) {
            REQUIRE(!copy->open());
            copy->execute({1, before + 1 + offset});
            copy->state->async_snapshot([](error_code ec, auto const&...) { CHECK(!ec); });
            copy->run();
            CHECK(copy->answers.at(0) == std::pair(error_code(), before == 1 ? 1 : before + offset));
            offset = 100;
        }
        CHECK(!fs::equivalent(d / "a/manifest", d / "b/manifest"));
    }
}
#endif
