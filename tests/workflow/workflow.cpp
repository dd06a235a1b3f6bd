// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "workflow/shop.hpp"
#include <perdure/simulation/disk_files.hpp>
#include <perdure/workflow/metrics.hpp>
#include <perdure/workflow/workflows.hpp>

#include <boost/asio/awaitable.hpp>

#include <chrono>
#include <cstddef>
#include <optional>
#include <sstream>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

using namespace workflow_test;

namespace {

struct order {
    std::string item;
    long cents = 0;
    void serialize(auto& archive, unsigned) { archive& item& cents; }
};

asio::awaitable<std::string> reserve(step_info info, std::string item)
{
    did(info);
    co_await pause(2ms);
    if (item == "moon")
        throw std::runtime_error("sold out");
    co_return "shelf 7";
}
asio::awaitable<void> release(step_info info, std::string place)
{
    did(info);
    CHECK(place == "shelf 7");
    co_await pause(1ms);
}
std::string charge(step_info const& info, long cents)
{
    did(info);
    return "card " + std::to_string(cents);
}
void refund(step_info const& info, std::string const& card)
{
    did(info);
    CHECK(card == "card 1999");
}

workflow<std::string> buy(steps& run, order o)
{
    auto place = run("reserve", reserve, o.item).undo("release", release);
    auto card = run("charge", charge, o.cents).undo("refund", refund);
    auto const parcel = co_await place + ", " + co_await card;
    auto sent = run.signal<std::string>("sent");
    auto late = run.sleep(72h);
    if (co_await run.first(sent, late) == 1)
        throw std::runtime_error("not sent in time");
    co_return parcel + ", sent as " + co_await sent;
}

void add_buy(sim_workflows& f)
{
    f.add("buy", 1, buy);
}

std::string read_page(int page)
{
    return std::string(6000, static_cast<char>('a' + page % 26));
}
workflow<int> read_pages(steps& run)
{
    int size = 0;
    for (int page = 0; page != 60; ++page) {
        size += static_cast<int>((co_await run("read", read_page, page)).size());
        co_await run.sleep(100ms);
    }
    co_return size;
}

} // namespace

TEST_CASE("workflow: steps, a signal and a result", "[workflow][sim]")
{
    shop s(add_buy);
    std::optional<bool> first, second;
    s.now()->async_start("17", buy, order{"lamp", 1999})([&](error_code ec, bool b) {
        CHECK(!ec);
        first = b;
    });
    s.now()->async_start("17", buy, order{"lamp", 5})([&](error_code, bool b) { second = b; });
    s.until([&] { return first && second; });
    CHECK(*first);
    CHECK_FALSE(*second); // The same id.
    s.machines.run_for(1s);
    REQUIRE(s.now()->list().size() == 1);
    CHECK(s.now()->list()[0].parked.empty());
    CHECK(s.now()->list()[0].waits_for == std::vector<std::string>{"signal sent", "sleep"});
    s.now()->async_signal("17", "sent", std::string("parcel 9"), ignore);
    CHECK(s.result("17").get<std::string>() == "shelf 7, card 1999, sent as parcel 9");
    CHECK(s.now()->list().empty());
    CHECK(out->effects == std::map<std::string, int>{{"17/reserve/0", 1}, {"17/charge/0", 1}});
    s.crash();
    CHECK(s.result("17").get<std::string>() ==
          "shelf 7, card 1999, sent as parcel 9"); // It is kept.
}

TEST_CASE("workflow: what failed is undone, the last step first", "[workflow][sim]")
{
    shop s(add_buy);
    SECTION("because time ran out")
    {
        s.now()->async_start("18", buy, order{"lamp", 1999})(ignore);
        s.machines.run_for(71h);
        CHECK(out->order.size() == 2);
        auto const r = s.result("18", 2h);
        CHECK(r.failed());
        CHECK(r.error() == "not sent in time");
        CHECK_THROWS_AS(r.get<std::string>(), step_failed);
        CHECK(out->order == std::vector<std::string>{"charge", "reserve", "release", "refund"});
    }
    SECTION("because a step failed; the one beside it did not")
    {
        s.now()->async_start("19", buy, order{"moon", 1999})(ignore);
        s.machines.run_for(10ms);
        CHECK(s.result("19").error() == "'reserve' failed: sold out");
        CHECK(out->order == std::vector<std::string>{"charge", "reserve", "refund"});
    }
    SECTION("because nobody wants it any more")
    {
        s.now()->async_start("20", buy, order{"lamp", 1999})(ignore);
        s.machines.run_for(1s);
        s.now()->async_cancel("20", ignore);
        CHECK(s.result("20").error() == "the workflow was cancelled");
        CHECK(out->order.size() == 4);
    }
}

TEST_CASE("workflow: it goes on wherever the power was lost", "[workflow][sim]")
{
    for (auto const* const item : {"lamp", "moon"}) {
        std::uint64_t repeated = 0;
        for (int crash = 1; crash != 120; ++crash) {
            CAPTURE(item, crash);
            shop s(add_buy);
            bool begun = false;
            s.now()->async_start("1", buy,
                                 order{item, 1999})([&](error_code ec, bool) { begun = !ec; });
            s.machines.run_for(crash * 100us);
            s.crash();
            if (!begun) { // Its starter does not know, and asks again.
                s.now()->async_start("1", buy, order{item, 1999})(ignore);
                s.machines.run_for(10ms);
            }
            s.machines.run_for(50ms);
            s.now()->async_signal("1", "sent", std::string("x"), ignore);
            auto const r = s.result("1");
            if (*item == 'l')
                CHECK(r.get<std::string>() == "shelf 7, card 1999, sent as x");
            else
                CHECK(r.error() == "'reserve' failed: sold out");
            CHECK(out->effects.size() == (*item == 'l' ? 2 : 3));
            for (auto const& [key, times] : out->effects) {
                CHECK(times <= 2);
                repeated += times == 2;
            }
        }
        CHECK(repeated > 10); // Crashes came while steps ran, too.
    }
}

namespace {

workflow<int> long_sleep(steps& run)
{
    auto const begun = run.now();
    for (int i = 0; i != 3; ++i)
        co_await run.sleep(1h);
    co_return static_cast<int>((run.now() - begun) / 1min);
}

workflow<int> count_up(steps& run, int until)
{
    int sum = 0;
    for (int i = 0; i != until; ++i)
        sum += co_await run(
            "add", [](int n) { return n; }, i);
    co_return sum + static_cast<int>(run.random() % 1);
}

/// Chance that is not the workflow's own.
workflow<int> careless(steps& run)
{
    bool const odd = ++out->drawn % 2 != 0;
    co_await run(odd ? "left" : "right", [] { return 1; });
    co_return 1;
}

workflow<int> growing(steps& run)
{
    co_await run("first", [] { return 1; });
    if (!out->changed)
        co_await run("old", [] { return 1; });
    else if (run.version() >= 2)
        co_await run("new", [] { return 1; });
    co_await run.signal<int>("end");
    co_return static_cast<int>(run.version());
}

} // namespace

TEST_CASE("workflow: it waits while its disk is full, and goes on", "[workflow][sim]")
{
    simulation::options small;
    small.disk.capacity = 1'000'000;
    shop s([](sim_workflows& f) { f.add("pages", 1, read_pages); }, true, 10, 10, small);
    s.now()->async_start("book", read_pages)(ignore);
    s.machines.run_for(1s);
    auto& disk = s.machines.disk("a");
    disk.put("others", std::vector<std::byte>(small.disk.capacity - disk.taken()));
    s.machines.run_for(20s);
    CHECK(s.disk_was_full == 1);
    REQUIRE(s.now()->list().size() == 1);
    auto const metrics = [&] {
        std::ostringstream text;
        write_metrics(text, *s.now());
        return text.str();
    };
    CHECK_THAT(metrics(), Catch::Contains("perdure_state_disk_full{name=\"orders\"} 1\n"));
    SECTION("until there is space")
    {
        error_code ec;
        simulation::disk_files(disk).remove("others", ec);
        CHECK(s.result("book", 20s).get<int>() == 360'000);
        CHECK_THAT(metrics(), Catch::Contains("perdure_state_disk_full{name=\"orders\"} 0\n"));
    }
    SECTION("until it is closed")
    {
        std::optional<error_code> closed;
        s.now()->async_close([&](error_code ec) { closed = ec; });
        s.until([&] { return closed.has_value(); });
    }
}

TEST_CASE("workflow: a write error reaches all callers, and the next opening resumes",
          "[workflow][sim]")
{
    shop s([](sim_workflows& f) {
        f.add("pages", 1, read_pages);
        f.add("sleep", 1, long_sleep);
    });
    std::vector<error_code> ends;
    auto const note = [&](error_code ec, auto const&...) { ends.push_back(ec); };
    s.now()->async_start("ended", read_pages)(ignore);
    s.machines.run_for(1min);
    s.now()->async_start("asleep", long_sleep)(ignore);
    s.machines.run_for(1s);
    s.now()->async_result("asleep", note);

    auto& disk = const_cast<simulation::disk_options&>(s.machines.options().disk);
    disk.*GENERATE(&simulation::disk_options::write_error, &simulation::disk_options::sync_error) =
        1;
    if (GENERATE(true, false)) { // The first write to fail is a caller's, or the workflow's.
        s.now()->async_signal("asleep", "unused", 0, ignore);
        s.machines.run_for(1s);
    } else {
        s.machines.run_for(4h);
    }
    CHECK(ends == std::vector<error_code>{errc::log_failed});

    disk = {};
    ends.clear();
    s.now()->async_result("asleep", note);
    s.now()->async_result("unknown", note);
    s.now()->async_start("new", long_sleep)(note);
    s.now()->async_signal("asleep", "unused", 0, note);
    s.now()->async_cancel("asleep", note);
    s.now()->async_give_up("asleep", "sleep", note);
    s.machines.run_for(1s);
    CHECK(ends == std::vector<error_code>(6, errc::log_failed));
    CHECK(s.result("ended").get<int>() == 360'000);

    bool closed = false;
    s.now()->async_close([&](error_code) { closed = true; });
    s.until([&] { return closed; });
    s.machines.restart("a");
    s.until([&] { return s.open; });
    CHECK(s.result("asleep", 4h).get<int>() >= 180);
}

TEST_CASE("workflow: a result that is asked for during the replay comes, or fails with the opening",
          "[workflow][sim]")
{
    bool const fails = GENERATE(false, true);
    shop s([](sim_workflows&) {});
    std::optional<sim_workflows> flows;
    std::vector<error_code> ends;
    auto const note = [&](error_code ec, auto const&...) { ends.push_back(ec); };
    workflow_options o{.directory = "other"};
    o.wall_clock = [&] { return (s.machines.now() + 1s).count(); };
    o.storage.snapshot_every_bytes = 100'000;
    auto const open = [&] {
        std::optional<error_code> opened;
        flows.emplace(*out->here, o);
        flows->add("pages", 1, read_pages);
        flows->add("sleep", 1, long_sleep);
        flows->async_open([&](error_code ec, workflow_report const&) { opened = ec; });
        s.until([&] { return opened.has_value(); });
        return *opened;
    };
    REQUIRE(!open());
    flows->async_start("asleep", long_sleep)(ignore);
    flows->async_start("book", read_pages)(ignore);
    s.machines.run_for(1min);
    flows->async_cancel("asleep", ignore); // It lives in the snapshot, and ends in the log.
    s.machines.run_for(1s);
    flows.reset(); // A close would take a snapshot.
    s.machines.run_for(1s);

    bool asked = false;
    o.storage.on_progress = [&](durable_progress const& p) {
        if (p.at != durable_progress::stage::replaying || std::exchange(asked, true))
            return;
        flows->async_result("asleep", note);
        const_cast<simulation::disk_options&>(s.machines.options().disk).read_error = fails ? 1 : 0;
    };
    CHECK(open().failed() == fails);
    s.machines.run_for(1s);
    CHECK(ends.size() == 1);
    flows->async_result("asleep", note);
    s.machines.run_for(1s);
    CHECK(ends == std::vector<error_code>(2, fails ? errc::closed : error_code()));
}

TEST_CASE("workflow: a second opening changes nothing, before or after closing", "[workflow][sim]")
{
    shop s([](sim_workflows& f) { f.add("sleep", 1, long_sleep); });
    std::vector<error_code> ends;
    auto const note = [&](error_code ec, auto const&...) { ends.push_back(ec); };
    s.now()->async_start("1", long_sleep)(ignore);
    s.now()->async_open(note);
    s.machines.run_for(1s);
    CHECK(s.result("1", 4h).get<int>() == 180);
    s.now()->async_close(note);
    s.machines.run_for(1s);
    s.now()->async_open(note);
    s.machines.run_for(1s);
    CHECK(ends == std::vector<error_code>{errc::already_open, {}, errc::closed});
}

TEST_CASE("workflow: no restart moves a sleep", "[workflow][sim]")
{
    shop s([](sim_workflows& f) { f.add("sleep", 1, long_sleep); });
    s.now()->async_start("1", long_sleep)(ignore);
    for (int i = 0; i != 7; ++i) {
        s.machines.run_for(17min);
        s.crash();
    }
    CHECK(s.result("1", 2h).get<int>() == 180);
}

TEST_CASE("workflow: many steps of one name", "[workflow][sim]")
{
    shop s([](sim_workflows& f) { f.add("count", 1, count_up); });
    s.now()->async_start("1", count_up, 100)(ignore);
    s.machines.run_for(40ms);
    s.crash();
    CHECK(s.result("1").get<int>() == 4950);
}

namespace {

/// For ever: each round has ten signals.
workflow<long> meter(steps& run, long sum)
{
    for (int i = 0; i != 10; ++i) {
        auto const pulse = co_await run.signal<long>("pulse");
        if (pulse < 0)
            co_return sum;
        sum += co_await run(
            "measure",
            [](step_info const& info, long n) {
                ++info.service<outside>().effects[info.key];
                return n;
            },
            pulse);
    }
    co_await run.again(meter, sum);
}

} // namespace

TEST_CASE("workflow: one that begins again hears each signal once", "[workflow][sim]")
{
    shop s([](sim_workflows& f) {
        f.provide(*out);
        f.add("meter", 1, meter);
    });
    s.now()->async_start("1", meter, 0L)(ignore);
    long sum = 0;
    for (long burst = 0; burst != 40; ++burst) {
        int told = 0;
        for (long i = 1; i <= 7; ++i) {
            sum += burst * 10 + i;
            s.now()->async_signal("1", "pulse", burst * 10 + i, [&](error_code ec, bool there) {
                CHECK(!ec);
                told += there;
            });
        }
        s.until([&] { return told == 7; });
        s.machines.run_for(burst * 50us);
        if (burst % 3 == 0)
            s.crash();
    }
    s.now()->async_signal("1", "pulse", -1L, ignore);
    CHECK(s.result("1").get<long>() == sum);
    CHECK(out->effects.size() == 280); // Keys of one round are not those of another.
}

TEST_CASE("workflow: one that depends on more than its steps is found and parked",
          "[workflow][sim]")
{
    shop s([](sim_workflows& f) { f.add("careless", 1, careless); });
    s.now()->async_start("1", careless)(ignore);
    s.machines.run_for(1s);
    REQUIRE(s.now()->list().size() == 1);
    CHECK(s.now()->list()[0].parked.find("replayed from its journal it does something else") == 0);
    CHECK(out->effects.empty());
}

TEST_CASE("workflow: the wrong program parks it, and the right one goes on", "[workflow][sim]")
{
    shop s([](sim_workflows& f) { f.add("growing", 1, growing); });
    s.now()->async_start("1", growing)(ignore);
    s.machines.run_for(1s);
    out->changed = true; // Without regard to workflows of version 1.
    s.crash();
    REQUIRE(s.report.parked.size() == 1);
    CHECK(s.report.parked[0].parked == "step 'old' ran before, and the program does not ask for it "
                                       "any more; it waits for 'signal end'");
    out->changed = false;
    s.crash();
    CHECK(s.report.parked.empty());
    s.now()->async_signal("1", "end", 0, ignore);
    CHECK(s.result("1").get<int>() == 1);
}

TEST_CASE("workflow: a function that is not there any more", "[workflow][sim]")
{
    shop s(add_buy);
    s.now()->async_start("1", buy, order{"lamp", 1999})(ignore);
    s.machines.run_for(1s);
    s.add_ = [](sim_workflows&) {};
    s.crash();
    REQUIRE(s.report.parked.size() == 1);
    CHECK(s.report.parked[0].parked == "this program has no function 'buy' of version 1 or newer");
    std::optional<error_code> ec;
    s.now()->async_start("2", buy, order{})([&](error_code e, bool) { ec = e; });
    s.until([&] { return ec.has_value(); });
    CHECK(ec == asio::error::invalid_argument);
}

TEST_CASE("workflow: a number is stored as the archive stores it", "[workflow]")
{
    auto const check = []<class T>(T number) {
        auto bytes = perdure::archive_command_codec<T>::encode(number);
        CHECK(perdure::detail::to_archive(number) == bytes);
        CHECK(perdure::detail::read_archive<T>(bytes) == number);
        bytes.emplace_back();
        CHECK(!perdure::detail::read_archive<T>(bytes));
        bytes.resize(bytes.size() - 2);
        CHECK(!perdure::detail::read_archive<T>(bytes));
    };
    check('x');
    check(-70'000);
    check(-3L);
    check(0x0102030405060708ULL);
    check(-1.5);
    check(true);
}

TEST_CASE("workflow: parked workflows are reported in the order of their ids", "[workflow][sim]")
{
    shop s([](sim_workflows& f) { f.add("growing", 1, growing); });
    for (auto const* const id : {"e", "a", "f", "c", "b", "d"})
        s.now()->async_start(id, growing)(ignore);
    s.machines.run_for(1s);
    s.add_ = [](sim_workflows&) {};
    s.crash();
    std::string ids;
    for (auto const& w : s.report.parked)
        ids += w.id;
    CHECK(ids == "abcdef");
}

namespace {

/// Made from a number. It counts its instances, so that a test need not read a dead one.
struct ticket {
    static inline int living = 0;
    ticket(int) { ++living; }
    ticket(ticket const&) = delete;
    ~ticket() { --living; }
};
asio::awaitable<int> count_tickets(step_info const&, ticket const&)
{
    co_await pause(1ms);
    co_return ticket::living;
}
workflow<int> converts(steps& run)
{
    co_return co_await run("count", count_tickets, 7);
}

workflow<std::string> echo_text(steps& run)
{
    co_return co_await run.signal<std::string>("text");
}

template <int N>
workflow<int> numbered(steps&)
{
    co_return N;
}

} // namespace

TEST_CASE("workflow: a converted argument lives as long as its step", "[workflow][sim]")
{
    shop s([](sim_workflows& f) { f.add("converts", 1, converts); });
    s.now()->async_start("1", converts)(ignore);
    s.machines.run_for(1s);
    CHECK(s.result("1").get<int>() == 1);
    CHECK(ticket::living == 0);
}

TEST_CASE("workflow: the list can be read in pages", "[workflow][sim]")
{
    shop s([](sim_workflows& f) { f.add("echo", 1, echo_text); });
    for (auto const* const id : {"c", "", "ab", "a", "b"})
        s.now()->async_start(id, echo_text)(ignore);
    s.machines.run_for(1s);
    std::string seen;
    for (auto page = s.now()->list_from("", 2); !page.empty();
         page = s.now()->list_from(page.back().id + '\0', 2)) {
        for (auto const& status : page)
            seen += status.id + ',';
        seen += '|';
    }
    CHECK(seen == ",a,|ab,b,|c,|");
}

TEST_CASE("workflow: a start never runs another function of the same name", "[workflow][sim]")
{
    shop s([](sim_workflows& f) {
        f.add("f", 2, numbered<2>);
        f.add("f", 1, numbered<1>);
        f.add("f", 2, numbered<3>);
    });
    error_code hidden;
    s.now()->async_start("1", numbered<1>)(ignore);
    s.now()->async_start("2", numbered<2>)(ignore);
    s.now()->async_start("3", numbered<3>)([&](error_code ec, bool) { hidden = ec; });
    s.machines.run_for(1s);
    CHECK(s.result("1").get<int>() == 1);
    CHECK(s.result("2").get<int>() == 2);
    CHECK(hidden == asio::error::invalid_argument);
}

TEST_CASE("workflow: a waiting caller gets its result, however many end at once", "[workflow][sim]")
{
    shop s([](sim_workflows& f) { f.add("echo", 1, echo_text); }, false, 2);
    for (int i = 0; i != 20; ++i)
        s.now()->async_start(std::to_string(i), echo_text)(ignore);
    s.machines.run_for(1s);
    int right = 0;
    for (int i = 0; i != 20; ++i) {
        auto const id = std::to_string(i);
        s.now()->async_result(id, [&right, id](error_code ec, workflow_result const& r) {
            right += !ec && (r.failed() ? r.error().ends_with(id) : r.get<std::string>() == id);
        });
        if (i % 2 == 0)
            s.now()->async_signal(id, "text", id, ignore);
        else
            s.now()->async_terminate(id, id, ignore);
    }
    s.machines.run_for(1s);
    CHECK(right == 20);
}
