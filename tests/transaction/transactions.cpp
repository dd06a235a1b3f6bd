// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "support/temporary_directory.hpp"
#include "transaction/bank.hpp"
#include <perdure/simulation/disk_files.hpp>
#include <perdure/transaction/metrics.hpp>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/error.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/strand.hpp>

#include <any>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <sstream>
#include <stdexcept>
#include <string>
#include <unordered_set>
#include <utility>
#include <vector>

using namespace transaction_test;

namespace {

template <class T>
std::string text(T const& value)
{
    std::ostringstream out;
    out << value;
    return out.str();
}

/// The error of an operation, and its result as text.
std::pair<error_code, std::string> outcome(bank& city, auto operation)
{
    std::optional<std::pair<error_code, std::string>> end;
    std::move(operation)([&](error_code ec, auto const& result) { end = {ec, text(result)}; });
    city.until([&] { return end.has_value(); });
    return *end;
}

struct seat_plan {
    std::uint64_t sold = 0;

    bool prepare(std::unordered_set<long> const&) { return true; }
    void commit(std::unordered_set<long> const& seats) { sold += seats.size(); }
    void abort(std::unordered_set<long> const&) {}
    void serialize(auto& archive, unsigned) { archive& sold; }
};

/// Writes its calls into a transcript, and votes when the test says so.
struct locking_database : transaction_participant {
    locking_database(asio::any_io_executor e, std::string n, std::string& t)
        : executor(std::move(e)), name(std::move(n)), transcript(t)
    {
    }
    bool prepares_in_order() const override { return true; }
    void prepare(std::string const& key, std::vector<std::any>,
                 std::function<void(error_code, vote)> voted) override
    {
        transcript += name + " prepares " + key.back() + ". ";
        answer = std::move(voted);
    }
    void decide(std::string const& key, bool commit,
                std::function<void(error_code, bool)> done) override
    {
        transcript += name + (commit ? " commits " : " aborts ") + key.back() + ". ";
        asio::post(executor, [done] { done({}, true); });
    }
    void in_doubt(std::function<void(error_code, std::vector<std::string>)> told) override
    {
        ++questions;
        asio::post(executor, [told, ec = outage] { told(ec, {}); });
    }
    /// The callback may call prepare() again, which replaces `answer`.
    void cast(vote v) { std::exchange(answer, nullptr)({}, v); }

    asio::any_io_executor executor;
    std::string name;
    std::string& transcript;
    std::function<void(error_code, vote)> answer{};
    error_code outage{};
    int questions = 0;
};

} // namespace

TEST_CASE("transaction: participants that lock prepare in order, once their places are free",
          "[transaction][sim]")
{
    bank city;
    std::string transcript;
    struct with_three_places final : locking_database {
        using locking_database::locking_database;
        detail::server_places places_of_server() const override { return {1, 3}; }
    };
    with_three_places x(city.here->get_executor(), "x", transcript);
    with_three_places y(city.here->get_executor(), "y", transcript);
    basic_transactions<world> money(*city.here, {.directory = "other"});
    money.add("y", y);
    money.add("x", x);
    REQUIRE(!outcome(city, money.async_open()).first);
    auto const begin = [&](std::string const& id) {
        money.async_commit(id,
                           {{y, {}}, {x, {}}})([&, id](error_code, transaction_result const& r) {
            transcript += id + " is " + text(r) + ". ";
        });
    };
    auto const next_3s = [&] {
        city.machines.run_for(3s);
        return std::exchange(transcript, {});
    };
    for (auto const* const id : {"1", "2", "3"})
        begin(id);
    CHECK(next_3s() == "x prepares 1. "); // The third place is not enough for another one.
    x.cast(vote::no);
    CHECK(next_3s() == "x prepares 2. 1 is aborted, since x refused. ");
    x.cast(vote::yes);
    CHECK(next_3s() == "y prepares 2. ");
    CHECK(next_3s() == "3 is aborted, since x refused: no place became free in time; "
                       "raise max_prepared_transactions. ");
    y.cast(vote::yes);
    CHECK(next_3s() == "x commits 2. y commits 2. 2 is committed. ");
    CHECK(money.untold().empty());
    begin("4");
    city.machines.run_for(10s);
    CHECK(next_3s() ==
          "x prepares 4. x aborts 4. 4 is aborted, since x refused: no answer came in time. ");
}

TEST_CASE("transaction: the coordinator repeats a decision by itself", "[transaction][sim]")
{
    bool const commits = GENERATE(false, true);
    bank city;
    city.machines.run_for(1000h); // Its pauses have grown.
    city.there.hears_decision = false;
    auto& t = *city.now();
    CHECK(city.commit("1", {{t.far, {}}, t.a.change(commits ? 5 : -5)}).late.size() == 1);
    city.machines.run_for(10min);
    city.there.hears_decision = true;
    city.machines.run_for(30s);
    CHECK((commits ? city.there.made : city.there.given_up) == 1);
    CHECK(t.money.untold().empty());
}

TEST_CASE("transaction: a missed decision is repeated soon, and seldom in a long outage",
          "[transaction][sim]")
{
    struct restarting_database final : locking_database {
        using locking_database::locking_database;
        void prepare(std::string const&, std::vector<std::any>,
                     std::function<void(error_code, vote)> voted) override
        {
            asio::post(executor, [voted, ec = outage] { voted(ec, vote::yes); });
        }
        void decide(std::string const&, bool, std::function<void(error_code, bool)> done) override
        {
            asio::post(executor, [done, ec = outage] { done(ec, true); });
        }
    };
    bank city;
    std::string unused;
    restarting_database x(city.here->get_executor(), "x", unused);
    basic_transactions<world> money(*city.here, {.directory = "other"});
    money.add("x", x);
    REQUIRE(!outcome(city, money.async_open()).first);
    int id = 0;
    auto const questions_under_load = [&](std::chrono::milliseconds time) {
        x.questions = 0;
        for (auto const end = city.machines.now() + time; city.machines.now() < end;) {
            money.async_commit(std::to_string(++id), {{x, {}}})([](error_code, auto const&) {});
            city.machines.run_for(50ms);
        }
        return x.questions;
    };
    for (int outage = 0; outage != 2; ++outage) {
        x.outage = asio::error::connection_refused;
        CHECK(questions_under_load(1200ms) == 3); // After about 0.1, 0.3 and 0.7 s.
        x.outage = {};
        CHECK(questions_under_load(1200ms) == 1);
        CHECK(questions_under_load(8s) == 0);
    }
    x.outage = asio::error::connection_refused;
    CHECK(questions_under_load(20s) == 7);
    CHECK(questions_under_load(60s) <= 6);
}

TEST_CASE("transaction: settling in the background does not keep the loop running", "[transaction]")
{
    temporary_directory const directory;
    std::optional<asio::io_context> io(std::in_place);
    bool const loop_ends_first = GENERATE(false, true);
    asio::any_io_executor executor = io->get_executor();
    if (!loop_ends_first) // A strand must not outlive its loop.
        executor = asio::make_strand(*io);
    std::string transcript;
    locking_database away(executor, "away", transcript);
    away.outage = asio::error::connection_refused;
    std::optional<transactions> money(
        std::in_place, executor,
        transaction_options{.directory = directory.path(), .silence_max = 20ms});
    money->add("away", away);
    money->async_open([](error_code ec, transaction_report const&) { CHECK(!ec); });
    auto const runs_out_of_work = [&] {
        io->run_for(60s);
        bool const has_stopped = io->stopped();
        io->restart();
        return has_stopped;
    };
    REQUIRE(runs_out_of_work());

    io->get_executor().on_work_started();
    for (away.questions = 0; away.questions < 3;)
        REQUIRE(io->run_one_for(60s) == 1);
    if (!loop_ends_first)
        money.reset();
    io->poll();
    CHECK(!io->stopped()); // The program's own work still counts.
    asio::post(*io, [&] { io->get_executor().on_work_finished(); });
    CHECK(runs_out_of_work());
    if (loop_ends_first)
        io.reset();
}

TEST_CASE("transaction: G20 the machine crashes at every moment, and no money is lost or made",
          "[transaction][sim]")
{
    std::size_t committed = 0, aborted = 0, halfway = 0;
    for (int crash = 1; crash != 200; ++crash) {
        CAPTURE(crash);
        bank city;
        city.fill(100);
        // The balance tells which of them happened.
        auto const parts = [&city](int i) {
            auto& t = *city.now();
            return std::vector{t.a.change(-(1L << i)), t.b.change(1L << i)};
        };
        long acknowledged = 0;
        for (int i = 0, step = 0; step != crash; ++step) {
            if (i != 6 && step % 8 == 0) {
                city.now()->money.async_commit(std::to_string(i), parts(i))(
                    [&, i](error_code ec, transaction_result const& r) {
                        if (!ec && r)
                            acknowledged |= 1L << i;
                    });
                ++i;
            }
            city.machines.run_for(100us);
        }
        long const before = acknowledged;
        city.crash();

        auto const& t = *city.now();
        committed += t.report.committed;
        aborted += t.report.aborted;
        halfway += before != 0 && before != 63;
        CHECK(t.report.silent.empty());
        CHECK(t.report.untold == 0);
        CHECK(t.a.in_doubt().empty());
        CHECK(t.b.in_doubt().empty());
        CHECK(t.a.state().held + t.b.state().held == 0);
        CHECK(t.a.state().cents + t.b.state().cents == 200);
        CHECK(((t.b.state().cents - 100) & before) == before);

        for (int i = 0; i != 6; ++i) // Retries without an answer take effect once.
            CHECK(city.commit(std::to_string(i), parts(i)));
        CHECK(t.a.state().cents == 100 - 63);
        CHECK(t.b.state().cents == 100 + 63);
        city.until([&t] { return t.money.untold().empty(); });
    }
    CHECK(committed > 100);
    CHECK(aborted > 100);
    CHECK(halfway > 50);
}

TEST_CASE(
    "transaction: G10 a single participant decides, once for each id, whenever the machine crashes",
    "[transaction][sim]")
{
    int made = 0;
    for (int crash = 1; crash != 100; ++crash) {
        CAPTURE(crash);
        bank city;
        long acknowledged = 0;
        for (int i = 0; i != 6; ++i)
            city.now()->money.async_commit(std::to_string(i), city.now()->a.change(1L << i))(
                [&, i](error_code ec, transaction_result const& r) {
                    if (!ec && r)
                        acknowledged |= 1L << i;
                });
        city.machines.run_for(crash * 100us);
        long const before = acknowledged;
        city.crash();

        auto const& t = *city.now();
        made += static_cast<int>(t.report.committed);
        CHECK(t.report.aborted == 0);
        CHECK(t.a.in_doubt().empty());
        CHECK((t.a.state().cents & before) == before);
        for (int i = 0; i != 6; ++i) { // With others, too.
            auto& now = *city.now();
            bool const was_made = (t.a.state().cents & 1L << i) != 0;
            CHECK(outcome(city, now.money.async_commit(std::to_string(i), now.a.change(1L << i),
                                                       now.b.change(0)))
                      .first == (was_made ? errc::key_reused : error_code()));
        }
        CHECK(t.a.state().cents == 63);
        city.until([&t] { return t.money.untold().empty() && t.a.in_doubt().empty(); });
    }
    CHECK(made > 20);
}

TEST_CASE("transaction: a disk that fails leaves no half of a transaction", "[transaction][sim]")
{
    simulation::options faulty;
    faulty.disk.sync_error = 0.02;
    int failures = 0;
    for (std::uint64_t seed = 1; seed != 41; ++seed) {
        CAPTURE(seed);
        bank city(faulty, seed);
        for (int i = 0; i != 20;) {
            std::optional<bool> done;
            auto& t = *city.now();
            t.money.async_commit(std::to_string(i), t.a.change(i == 0 ? 100 : -1),
                                 t.b.change(1))([&](error_code ec, transaction_result const& r) {
                done = !ec && r && r.late.empty();
            });
            city.until([&] { return done.has_value(); });
            i += *done;
            failures += !*done;
            if (!*done)
                city.crash(); // One of its logs takes no more.
        }
        auto const& t = *city.now();
        CHECK(t.a.state().cents == 100 - 19);
        CHECK(t.b.state().cents == 20);
    }
    CHECK(failures > 40);
}

TEST_CASE("transaction: closing after a disk error releases the directory", "[transaction][sim]")
{
    bank city;
    auto& t = *city.now();
    client_of_elsewhere near(*city.here, city.there);
    auto const wait = [&](auto operation) {
        std::optional<error_code> end;
        std::move(operation)([&](error_code ec, auto const&...) { end = ec; });
        city.until([&] { return end.has_value(); });
        return *end;
    };
    basic_transactions<world> first(*city.here, {.directory = "other"});
    first.add("far", t.far);
    first.add("near", near);
    REQUIRE(!wait(first.async_open()));

    auto& disk = const_cast<simulation::disk_options&>(city.machines.options().disk);
    disk.sync_error = 1;
    REQUIRE(wait(first.async_commit("1", {{t.far, {}}, {near, {}}})) == errc::log_failed);
    disk = {};
    CHECK(wait(first.async_close()) == errc::log_failed);
    CHECK(wait(first.async_close()) == errc::closed);

    basic_transactions<world> second(*city.here, {.directory = "other"});
    CHECK(wait(second.async_open()) == error_code());
}

TEST_CASE("transaction: settling reports a disk error that no commit has met", "[transaction][sim]")
{
    bank city;
    auto& far = city.now()->far;
    basic_transactions<world> money(*city.here, {.directory = "other"});
    money.add("far", far);
    REQUIRE(!outcome(city, money.async_open()).first);
    money.async_commit("1", transaction_part(far, {}))(
        [](error_code, transaction_result const& r) { CHECK(r.committed); });
    city.until([&] { return !money.untold().empty(); });

    auto& disk = const_cast<simulation::disk_options&>(city.machines.options().disk);
    disk.sync_error = 1; // For the record that ends the transaction.
    city.machines.run_for(1s);
    disk = {};
    REQUIRE(money.untold().size() == 1);
    CHECK(outcome(city, money.async_settle()).first == errc::log_failed);
}

TEST_CASE("transaction: closed while it opens, it does not become open", "[transaction][sim]")
{
    int aborted = 0;
    for (int moment = 0; moment != 100; ++moment) {
        CAPTURE(moment);
        bank city;
        basic_transactions<world> late(*city.here, {.directory = "other"});
        std::optional<error_code> opened, closed, committed;
        late.async_open([&](error_code ec, transaction_report const&) { opened = ec; });
        city.machines.run_for(moment * 250us);
        late.async_close([&](error_code ec) { closed = ec; });
        city.until([&] { return opened && closed; });
        late.async_commit("1")([&](error_code ec, transaction_result const&) { committed = ec; });
        city.until([&] { return committed.has_value(); });
        CHECK(!*closed);
        CHECK(*committed == errc::closed);
        aborted += *opened == asio::error::operation_aborted;
    }
    CHECK(aborted != 0);
}

TEST_CASE("transaction: a metric shows that the coordinator waits for disk space",
          "[transaction][sim]")
{
    simulation::options small;
    small.disk.capacity = 1'000'000;
    bank city(small);
    auto& t = *city.now();
    client_of_elsewhere near(*city.here, city.there);
    transaction_options o{.directory = "other"};
    o.storage.log.segment_bytes = 8192;
    basic_transactions<world> money(*city.here, o);
    money.add("far", t.far);
    money.add("near", near);
    money.async_open([](error_code ec, transaction_report const&) { CHECK(!ec); });
    city.machines.run_for(1s);
    auto const metrics = [&] { return text(metric_set().add(money)); };

    auto& disk = city.machines.disk("bank");
    disk.put("others", std::vector<std::byte>(small.disk.capacity - disk.taken()));
    int committed = 0;
    for (int id = 0; id != 1000; ++id)
        money.async_commit(std::to_string(id), {{t.far, {}}, {near, {}}})(
            [&](error_code, transaction_result const& r) { committed += r.committed; });
    city.machines.run_for(1s);
    CHECK_THAT(metrics(), Catch::Contains("perdure_state_disk_full{name=\"other\"} 1\n"));
    error_code ec;
    simulation::disk_files(disk).remove("others", ec);
    city.until([&] { return committed == 1000; });
    CHECK_THAT(metrics(), Catch::Contains("perdure_state_disk_full{name=\"other\"} 0\n"));
}

TEST_CASE("transaction: changes of one participant do not pile up at a full coordinator",
          "[transaction][sim]")
{
    simulation::options small;
    small.disk.capacity = 20'000'000;
    bank city(small);
    city.there.decides_alone = true;
    auto& far = city.now()->far;
    transaction_options o{.directory = "other"};
    o.storage.log.segment_bytes = 65536;
    basic_transactions<world> money(*city.here, o);
    money.add("far", far);
    money.async_open([](error_code ec, transaction_report const&) { CHECK(!ec); });
    city.machines.run_for(1s);

    auto& disk = city.machines.disk("bank");
    disk.put("others", std::vector<std::byte>(small.disk.capacity - disk.taken()));
    int committed = 0;
    std::function<void()> next = [&] {
        money.async_commit(std::to_string(committed), transaction_part(far, {}))(
            [&](error_code ec, transaction_result const& r) {
                if (!ec && r && ++committed != 13'000)
                    next();
            });
    };
    next();
    city.machines.run_for(1s);
    CHECK(committed >= 10'000);
    CHECK(money.counters().running <= 10'001);
    error_code ec;
    simulation::disk_files(disk).remove("others", ec);
    city.until([&] { return committed == 13'000 && city.there.made == 13'000; });
}

TEST_CASE("transaction: G1 and G2 who refuses or is silent stops it everywhere",
          "[transaction][sim]")
{
    bank city;
    city.fill(10);
    auto& t = *city.now();
    auto const refused = city.commit("1", {t.a.change(-11), t.b.change(11)});
    CHECK(text(refused) == "aborted, since a refused");
    CHECK(t.a.state().cents == 10);
    // Parts of one participant see each other.
    CHECK_FALSE(city.commit("1", {t.a.change(-6), t.a.change(-6), t.b.change(12)}));
    CHECK(city.commit("1", {t.a.change(-5), t.a.change(-5), t.b.change(10)}));
    CHECK(city.commit("1", {t.a.change(-5), t.b.change(10), t.a.change(-5)})); // It happened.
    CHECK(t.b.state().cents == 20);

    city.there.hears_prepare = false;
    auto const silent = city.commit("2", {t.b.change(-5), {t.far, {}}});
    CHECK(text(silent) == "aborted, since far refused: no answer came in time");
    CHECK(t.b.state().held == 0);
}

TEST_CASE("transaction: G3 a promise whose vote was lost is released", "[transaction][sim]")
{
    bank city;
    city.there.answers_vote = city.there.hears_decision = false;
    auto const silent = city.commit("1", {{city.now()->far, {}}, city.now()->a.change(5)});
    CHECK(text(silent) == "aborted, since far refused: no answer came in time; far may not know");
    CHECK(city.there.promised.size() == 1);
    city.there.hears_decision = true;
    city.crash();
    CHECK(city.now()->report.aborted == 1);
    CHECK(city.there.given_up == 1);
    CHECK(city.there.promised.empty());
}

TEST_CASE("transaction: G5 to G7 and G13 who was away learns of the commit, however late",
          "[transaction][sim]")
{
    bool const heard = GENERATE(false, true), crashes = GENERATE(false, true);
    bank city;
    city.there.hears_decision = heard;
    city.there.answers_decision = false;
    auto const late = city.commit("1", {{city.now()->far, {}}, city.now()->a.change(5)});
    CHECK(text(late) == "committed; far may not know");
    CHECK(city.now()->money.untold().size() == 1);
    CHECK(city.commit("1", {}).late.size() == 2); // Now any of them may not know.
    city.there.answers_questions = false;
    city.machines.run_for(1h);
    if (crashes)
        city.crash();
    else
        city.settle();
    CHECK(text(city.now()->report) ==
          "0 changes in doubt were committed, 0 aborted; far is silent: no answer came in time; "
          "transactions that are not over: 1");
    city.there = {.promised = city.there.promised, .made = city.there.made};
    auto const report = city.settle();
    CHECK(report.committed == (heard ? 0 : 1));
    CHECK(report.untold == 0);
    CHECK(city.there.made == 1);
    city.until([&] { return city.now()->money.untold().empty(); });
    CHECK(city.commit("1", {{city.now()->far, {}}, city.now()->a.change(5)}));
    CHECK(city.there.made == 1);
}

TEST_CASE("transaction: G9 who has nothing to change is asked once", "[transaction][sim]")
{
    bank city;
    city.there.votes = vote::nothing;
    city.there.hears_decision = false;
    auto const done = city.commit("1", {{city.now()->far, {}}, city.now()->a.change(5)});
    CHECK(text(done) == "committed");
    CHECK(city.commit("2", {{city.now()->far, {}}}));
}

TEST_CASE("transaction: the next report has the contradictions of cancelled waits",
          "[transaction][sim]")
{
    bank city;
    auto& t = *city.now();
    std::string const cancelled = GENERATE("commit", "settle", "settle, when it has completed");
    CAPTURE(cancelled);
    boost::asio::cancellation_signal signal;
    auto const cancel = [&] { signal.emit(boost::asio::cancellation_type::total); };
    auto const dropped = [&] {
        return boost::asio::bind_cancellation_slot(signal.slot(), [](error_code, auto const&) {});
    };
    if (cancelled == "commit") {
        city.there.agrees = false;
        t.money.async_commit("1", transaction_part(t.far, {}))(dropped());
    } else {
        city.there.hears_decision = false;
        REQUIRE(city.commit("1", {{t.far, {}}}).committed);
        city.there.hears_decision = true;
        city.there.agrees = false;
        if (cancelled != "settle") // It shares the settlement, and its handler runs first.
            t.money.async_settle([&](error_code, transaction_report const&) { cancel(); });
        t.money.async_settle(dropped());
    }
    if (!cancelled.ends_with("completed"))
        cancel();
    city.machines.run_for(1s);
    CHECK(city.settle().contradicted == std::vector<std::string>{"far"});
    CHECK(city.settle().contradicted.empty());
}

TEST_CASE("transaction: G11 the result tells where an operator did otherwise", "[transaction][sim]")
{
    bank city;
    city.there.answers_vote = false;
    auto& t = *city.now();
    std::optional<transaction_result> result;
    t.money.async_commit("1", t.a.change(5), transaction_part(t.far, {}))(
        [&](error_code, transaction_result r) { result = std::move(r); });
    city.until([&] { return !t.a.in_doubt().empty(); });
    auto const key = t.a.in_doubt().begin()->first;
    t.a.async_force(key, true)([](error_code, bool there) { CHECK(there); });
    city.until([&] { return result.has_value(); });
    CHECK(text(*result) == "aborted, since far refused: no answer came in time; a did otherwise");
    CHECK(t.a.state().cents == 5);
    CHECK(t.a.in_doubt().at(key).is == doubt::contradicted);
    t.a.async_forget(key)([](error_code, bool there) { CHECK(there); });
    city.until([&] { return t.a.in_doubt().empty(); });

    // So does the report, where the decision was heard later.
    city.there.answers_vote = true;
    city.there.hears_decision = false;
    CHECK(text(city.commit("2", {{t.far, {}}})) == "committed; far may not know");
    city.there.hears_decision = true;
    city.there.agrees = false;
    CHECK(text(city.settle()) == "0 changes in doubt were committed, 0 aborted; far did otherwise");
}

TEST_CASE("transaction: a commit waits for three syncs, a hundred at once for the same, and one "
          "participant "
          "for one",
          "[transaction][sim]")
{
    simulation::options even;
    even.disk = {.read_min = 0ms,
                 .read_tail = 0ms,
                 .write_min = 0ms,
                 .write_tail = 0ms,
                 .sync_min = 1ms,
                 .sync_tail = 0ms};
    bank city(even);
    city.machines.run_for(1s);
    auto& t = *city.now();
    auto const time_for = [&](int first, int last) {
        int done = 0;
        auto const began = city.machines.now();
        for (int id = first; id != last; ++id)
            t.money.async_commit(std::to_string(id), t.a.change(1), t.b.change(1))(
                [&](error_code, transaction_result const& r) { done += r.committed; });
        city.until([&] { return done == last - first; });
        return city.machines.now() - began;
    };
    CHECK(time_for(0, 1) == 3ms);
    city.machines.run_for(1s);
    CHECK(time_for(1, 101) == 3ms);
    city.machines.run_for(1s);

    auto const began = city.machines.now();
    CHECK(city.commit("G10", {t.a.change(1)}));
    CHECK(city.machines.now() - began == 1ms);
}

TEST_CASE("transaction: destroyed at any moment it ends its operations, and the next one what is "
          "in doubt",
          "[transaction][sim]")
{
    for (int moment = 0; moment != 50; ++moment) {
        CAPTURE(moment);
        bank city;
        auto& t = *city.now();
        std::optional<error_code> committed, settled;
        t.money.async_commit("1", t.a.change(5), t.b.change(5))(
            [&](error_code ec, transaction_result const&) { committed = ec; });
        t.money.async_settle([&](error_code ec, transaction_report const&) { settled = ec; });
        city.machines.run_for(moment * 100us);
        bool const was_open = !committed;
        t.money = basic_transactions<world>(*city.here, {.directory = "other"});
        city.until([&] { return committed && settled; });
        CHECK(*committed == (was_open ? error_code(asio::error::operation_aborted) : error_code()));
        city.crash();
        auto const& next = *city.now();
        CHECK(next.a.in_doubt().size() + next.b.in_doubt().size() == 0);
        CHECK(next.a.state().cents == next.b.state().cents);
    }
}

TEST_CASE("transaction: what a caller can get wrong", "[transaction][sim]")
{
    bank city;
    auto& t = *city.now();
    CHECK_THROWS_AS(t.money.add("a", t.b), std::invalid_argument);
    int answers = 0;
    client_of_elsewhere unknown(*city.here, city.there);
    t.money.async_commit("1", transaction_part(unknown, {}))([&](error_code ec, auto const&) {
        CHECK(ec == asio::error::invalid_argument);
        ++answers;
    });
    // The same id twice at once is one transaction.
    for (int i = 0; i != 2; ++i)
        t.money.async_commit("2", t.a.change(5))([&](error_code ec, transaction_result const& r) {
            CHECK((!ec && r));
            ++answers;
        });
    city.until([&] { return answers == 3; });
    CHECK(t.a.state().cents == 5);
    t.money.async_commit("3", t.a.change(5), t.b.change(5))([&](error_code ec, auto const&) {
        CHECK(ec == asio::error::operation_aborted);
        ++answers;
    });
    t.money.async_close()([&](error_code ec) { answers += !ec; });
    t.money.async_commit("4", t.a.change(5))([&](error_code ec, auto const&) {
        CHECK(ec == errc::closed);
        ++answers;
    });
    city.until([&] { return answers == 6; });
    city.crash();
    CHECK(city.now()->a.in_doubt().empty());
    CHECK(city.now()->a.state().cents == 5);
}

TEST_CASE("transaction: a decision waits for the disk that promised", "[transaction][sim]")
{
    bank city;
    city.fill(100);
    city.now()->money.async_commit("1", city.now()->a.change(-5), city.now()->b.change(5))(
        [](error_code, transaction_result const&) {});
    city.until([&] { return !city.now()->money.untold().empty(); });
    city.directory_of_b = "empty mount point";
    city.crash();
    CHECK_THAT(text(city.now()->report), Catch::Contains("b is silent: it has another disk"));
    CHECK(city.now()->report.untold == 1);
    auto const deposit = [&] {
        return outcome(city, city.now()->money.async_commit("2", city.now()->b.change(1)));
    };
    CHECK(deposit().first == errc::wrong_log);
    CHECK(city.now()->b.state().cents == 0);

    if (GENERATE(false, true)) { // The disk is gone for good.
        auto& money = city.now()->money;
        CHECK(outcome(city, money.async_accept_disk("c")).first == asio::error::invalid_argument);
        CHECK(outcome(city, money.async_accept_disk("b")).second ==
              "0 changes in doubt were committed, 0 aborted");
    } else {
        city.directory_of_b = "b";
    }
    city.crash();
    CHECK(deposit().second == "committed");
    CHECK(city.now()->b.state().cents == (city.directory_of_b == "b" ? 106 : 1));
    city.until([&] { return city.now()->money.untold().empty(); });
}

TEST_CASE("transaction: decisions from a backup abort no promise that is newer",
          "[transaction][sim]")
{
    int const starts_after_backup = GENERATE(0, 1, 2);
    bool const is_declared = GENERATE(false, true);
    CAPTURE(starts_after_backup, is_declared);
    bank city;
    auto& disk = city.machines.disk("bank");
    auto const files = [&] {
        std::map<std::string, std::vector<std::byte>> found;
        error_code ec;
        for (auto const& path : disk.paths())
            if (path.find("transactions/") != path.npos && !disk.is_directory(disk.find(path, ec)))
                found[path] = disk.contents(path);
        return found;
    };
    auto const deposit = [&](std::string const& id) {
        auto& t = *city.now();
        return outcome(city, t.money.async_commit(id, t.a.change(5), transaction_part(t.far, {})));
    };
    auto const backup = files();
    for (int i = 0; i != starts_after_backup; ++i)
        city.crash();
    if (starts_after_backup == 0 && !is_declared)
        deposit("earlier");
    city.there.hears_decision = false;
    CHECK(deposit("order").second == "committed; far may not know");

    city.machines.crash("bank");
    error_code ignored;
    for (auto const& [path, bytes] : files())
        simulation::disk_files(disk).remove(path, ignored);
    for (auto const& [path, bytes] : backup)
        disk.put(path, bytes);
    city.machines.restart("bank");
    city.there.hears_decision = true;
    for (int i = 0; i != 4; ++i) { // The restored log passes the lives and decisions that it lost.
        city.restored = is_declared && i == 0;
        city.crash();
        REQUIRE(city.there.promised.size() == 1);
        CHECK(city.now()->report.lost == std::vector{*city.there.promised.begin()});
        CHECK(deposit("order").first == errc::acknowledged_data_lost);
        CHECK(deposit(std::to_string(i)).second == "committed");
    }
    if (is_declared) { // The holder of the lost try is silent at the next opening.
        city.there.answers_questions = false;
        city.crash();
        city.there.answers_questions = true;
        CHECK(deposit("order").first == errc::acknowledged_data_lost);
    }
    city.there.promised.clear(); // An operator has decided.
    CHECK(city.settle().lost.empty());
}

TEST_CASE("transaction: a restore leaves only earlier lives in doubt", "[transaction]")
{
    using notes = detail::decision_notes;
    detail::state_of<commit_log> state;
    auto& log = state.value;
    auto const key_of_new_life = [&] {
        notes::start const s{log.apply({commit_command::kind::begin, "1", {}, 7}).life, 5};
        log.apply(notes::started(log, s, "1"));
        return notes::key(log, "order", s, 1);
    };
    for (bool const is_group : {true, false, true}) {
        auto const key = key_of_new_life();
        CHECK(!notes::is_lost(log, key));
        if (is_group)
            state.raise_tokens(1000);
        else
            log.apply(notes::restored());
        CHECK(notes::is_lost(log, key));
    }
}

TEST_CASE("transaction: an id that a silent participant may have made is unknown",
          "[transaction][sim]")
{
    bank city;
    auto const ignore = [](error_code, auto const&) {};
    basic_transactional<account, long, world> c(*city.here, {.directory = "c"});
    basic_transactions<world> money(*city.here, {.directory = "other"});
    money.add("c", c);
    money.async_open(ignore);
    city.machines.run_for(1s);
    auto const [ec, said] = outcome(city, money.async_commit("1", c.change(5)));
    CHECK(ec == errc::timed_out);
    CHECK(said.starts_with("unknown, since c gave no answer"));
    CHECK(money.counters().unknown == 1);
    c.async_open(ignore);
    city.machines.run_for(1s);
    CHECK(outcome(city, money.async_commit("1", c.change(5))).second == "committed");
}

TEST_CASE("transaction: the reservation of an earlier try refuses no later one",
          "[transaction][sim]")
{
    bank city;
    city.there.answers_vote = city.there.hears_decision = false;
    auto& t = *city.now();
    CHECK(city.commit("1", {{t.far, {}}, t.a.change(5)}).aborted);
    REQUIRE(city.there.promised.size() == 1);
    city.there.answers_vote = city.there.hears_decision = city.there.has_one_place = true;
    CHECK(text(city.commit("1", {{t.far, {}}, t.a.change(5)})) == "committed");
    CHECK(city.there.given_up == 1);
    CHECK(t.a.state().cents == 5);
}

TEST_CASE("transaction: an id that is too large for the log changes nothing", "[transaction][sim]")
{
    bank city;
    transaction_options o{.directory = "other"};
    o.storage.log.record_bytes_max = 1000;
    basic_transactions<world> money(*city.here, o);
    money.add("a", city.now()->a);
    REQUIRE(!outcome(city, money.async_open()).first);
    auto const end =
        outcome(city, money.async_commit(std::string(1000, 'i'), city.now()->a.change(5)));
    CHECK(end.second.starts_with("aborted"));
    CHECK(city.now()->a.state().cents == 0);
}

TEST_CASE("transaction: a failed opening holds nothing", "[transaction][sim]")
{
    int failed = 0, failed_to_settle = 0;
    for (int moment = 0; moment != 50; ++moment) {
        CAPTURE(moment);
        bank city;
        basic_transactions<world> first(*city.here, {.directory = "other"});
        first.add("a", city.now()->a); // The last write of the opening records its disk.
        std::optional<error_code> opened;
        first.async_open([&](error_code ec, transaction_report const& report) {
            opened = ec;
            CHECK((ec || report.silent.empty()));
            failed_to_settle += !report.silent.empty();
        });
        city.machines.run_for(moment * 500us);
        auto& disk = const_cast<simulation::disk_options&>(city.machines.options().disk);
        disk.sync_error = 1;
        city.until([&] { return opened.has_value(); });
        disk = {};
        if (*opened != errc::log_failed) // Only this comes after the log has opened.
            continue;
        ++failed;
        basic_transactions<world> second(*city.here, {.directory = "other"});
        CHECK(outcome(city, second.async_open()).first == error_code());
    }
    CHECK(failed > failed_to_settle);
    CHECK(failed_to_settle != 0);
}

TEST_CASE("transaction: an id that comes with other changes is refused", "[transaction][sim]")
{
    bank city;
    auto const move = [&](std::string const& id, long cents) {
        auto& t = *city.now();
        return t.money.async_commit(id, t.a.change(1), t.b.change(cents));
    };
    auto const alone = [&](long cents) {
        return city.now()->money.async_commit("alone", city.now()->a.change(cents));
    };
    move("17", 5)([](error_code, auto const&) {});
    CHECK(outcome(city, move("17", 700)).first == errc::key_reused); // The first one was running.

    // Only the participant knows of this one when the power fails.
    REQUIRE(outcome(city, alone(10)).second == "committed");
    for (int restarts = 0; restarts != 2; ++restarts) {
        city.machines.crash("bank");
        city.machines.restart("bank");
        city.until([&] { return city.now()->open; });
        auto& t = *city.now();
        CHECK(outcome(city, alone(11)).first == errc::key_reused);
        CHECK(outcome(city, alone(10)).second == "committed");
        CHECK(outcome(city, move("17", 700)).first == errc::key_reused);
        CHECK(outcome(city, t.money.async_commit("17", t.b.change(1), t.a.change(5))).first ==
              errc::key_reused);
        CHECK(outcome(city, t.money.async_commit("17", t.b.change(5), t.a.change(1))).second ==
              "committed");
        city.machines.run_for(1s);
    }

    move("18", -700)([](error_code, auto const&) {}); // It aborts, so the id is free.
    CHECK(outcome(city, move("18", 2)).second == "committed");
    CHECK(city.now()->a.state().cents == 12);
    CHECK(city.now()->b.state().cents == 7);
}

TEST_CASE("transaction: a repetition may have another order in an unordered container",
          "[transaction][sim]")
{
    bank city;
    basic_transactional<seat_plan, std::unordered_set<long>, world> seats(*city.here,
                                                                          {.directory = "seats"});
    basic_transactions<world> sales(*city.here, {.directory = "sales"});
    sales.add("seats", seats);
    REQUIRE(!outcome(city, seats.async_open()).first);
    REQUIRE(!outcome(city, sales.async_open()).first);
    auto const sell = [&](std::unordered_set<long> const& some) {
        return outcome(city, sales.async_commit("17", seats.change(some)));
    };
    std::unordered_set<long> const first{1, 2, 3}, again{3, 2, 1};
    REQUIRE(*first.begin() != *again.begin());
    CHECK(sell(first).second == "committed");
    CHECK(sell(again).second == "committed");
    CHECK(sell({1, 2, 4}).first == errc::key_reused);
    CHECK(seats.state().sold == 3);
}

TEST_CASE("transaction: fingerprints survive snapshots, and refuse no retry after an upgrade",
          "[transaction]")
{
    using notes = detail::decision_notes;
    using kind = commit_command::kind;
    auto const changes = [](std::uint32_t scheme, std::uint64_t hash) {
        return detail::transaction_fingerprint::of({{"a", {scheme, hash}}});
    };
    commit_log log;
    auto const commit = [&](std::string const& key) {
        log.apply({kind::commit, key, {"a"}, commit_log::alone});
        log.apply(notes::finishing(kind::end, key, 20'000));
    };
    commit(notes::key(log, "of 0.7.0", {}, 1));
    for (std::uint64_t n = 0; n != 10'002; ++n) // The first ids become hashes.
        commit(notes::key(log, std::to_string(n), {}, 2 + n, false, changes(0, n)));
    auto const loaded =
        archive_command_codec<commit_log>::decode(archive_command_codec<commit_log>::encode(log));
    REQUIRE(loaded);
    for (std::uint64_t const n : {0U, 10'001U}) {
        CHECK_FALSE(notes::is_reused(*loaded, std::to_string(n), changes(0, n)));
        CHECK(notes::is_reused(*loaded, std::to_string(n), changes(0, 7)));
        CHECK_FALSE(notes::is_reused(*loaded, std::to_string(n), changes(1, 7)));
    }
    CHECK_FALSE(notes::is_reused(*loaded, "of 0.7.0", changes(0, 7)));
}
