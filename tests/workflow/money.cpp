// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// No effect and no signal is lost, however a workflow, its process or its leader ends.

#include "support/catch.hpp"
#include "support/simulated_group.hpp"
#include "workflow/shop.hpp"
#include <perdure/replicated/replicated.hpp>
#include <perdure/simulation/cluster.hpp>
#include <perdure/workflow/detail/workflow_state.hpp>
#include <perdure/workflow/replicated_workflows.hpp>
#include <perdure/workflow/work_pool.hpp>
#include <perdure/workflow/worker.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/use_awaitable.hpp>

#include <chrono>
#include <cstdint>
#include <exception>
#include <memory>
#include <optional>
#include <set>
#include <stdexcept>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

using namespace workflow_test;

namespace {

struct ledger {
    long paid = 0;
    int attempts = 0, done = 0;
    bool is_booked = false, is_new_program = false;
    std::set<std::string> keys{}, in_progress{};
    std::string last_info{};
} books;

asio::awaitable<void> takes(step_info info, std::chrono::nanoseconds time)
{
    world::timer t(info.service<world>());
    t.expires_after(time);
    co_await t.async_wait(asio::use_awaitable);
}
asio::awaitable<long> pay(step_info info, int seconds)
{
    books.keys.insert(info.key);
    books.paid += 100;
    co_await takes(info, seconds * 1s);
    co_return 100;
}
void refund(long cents)
{
    books.paid -= cents;
}
asio::awaitable<void> book(step_info info)
{
    co_await takes(info, ++books.attempts == 1 ? 20s : 1s);
    books.is_booked = true;
}
void release()
{
    books.is_booked = false;
}
void second_time()
{
    if (++books.attempts == 1)
        throw std::runtime_error("down");
    ++books.done;
}
/// Refuses a second request with the same key. A negative time makes it fail.
asio::awaitable<void> convert(step_info info, int seconds)
{
    ++books.attempts;
    books.last_info = info.context + std::to_string(info.attempt()) + std::to_string(info.epoch);
    if (seconds < 0 || !books.in_progress.insert(info.key).second)
        throw std::runtime_error("refused");
    for (int i = 0; i != seconds; ++i) {
        co_await takes(info, 1s);
        info.alive();
    }
    books.in_progress.erase(info.key);
    ++books.done;
}

enum class plan {
    throws_early,
    again_early,
    once,
    paying,
    trip,
    receipt,
    race,
    nightly,
    batch,
    addresses,
    letters,
    once_tasks,
    failing_task,
    slow_task,
};

workflow<std::string> order(steps& run, plan what, int n)
{
    if (books.is_new_program && what == plan::throws_early)
        throw std::runtime_error("needs a manager");
    if (books.is_new_program && what == plan::again_early)
        co_await run.again(order, plan::receipt, 0);
    std::string heard;
    if (what <= plan::again_early || what == plan::paying) {
        co_await run("pay", pay, n).undo("refund", refund);
        co_await run.signal<int>("sent");
    } else if (what == plan::once) {
        co_await run("pay", pay, n).once().undo("refund", refund);
    } else if (what == plan::trip) {
        co_await run("book", book).undo_even_if_failed("release", release);
        throw std::runtime_error("refused");
    } else if (what == plan::receipt) {
        run("receipt", second_time).retry({.attempts = 2});
    } else if (what == plan::race) {
        auto const seat = run("book", book);
        auto const late = run.sleep(1s);
        co_await run.first(seat, late);
    }
    while (what == plan::nightly)
        try {
            co_await run.sleep(24h);
        } catch (std::exception const&) { // Tomorrow is another night.
        }
    while (what == plan::batch || (what == plan::addresses && heard.size() != 2)) {
        auto const item = run.signal<int>("item");
        auto const idle = run.sleep(1s);
        auto const first = co_await run.first(item, idle);
        if (first == 0)
            heard += std::to_string(co_await item);
        else if (what == plan::batch)
            break;
        else
            co_await run.sleep(5s);
    }
    if (what >= plan::letters) {
        run.set_context("trace");
        std::vector<int> sizes(what == plan::letters ? 50U : 3U, n);
        if (what == plan::slow_task)
            sizes.front() = 1;
        auto const tasks = run.each("convert", sizes, convert);
        for (auto const& task : tasks)
            if (what == plan::once_tasks)
                task.once();
            else if (what != plan::letters)
                task.retry({.attempts = 2, .silence_max = 1500ms});
        for (auto const& task : tasks)
            co_await task;
    }
    co_return heard;
}

workflow<void> twice(steps& run, bool is_first)
{
    co_await run("note", did);
    if (is_first)
        co_await run.again(twice, false);
}

struct unsavable {
    void serialize(auto&, unsigned) { throw std::runtime_error("it cannot be saved"); }
};
unsavable make_now()
{
    return {};
}
asio::awaitable<unsavable> make_later()
{
    co_return unsavable{};
}
workflow<void> making(steps& run, bool is_coroutine)
{
    auto const made = is_coroutine ? run("make", make_later) : run("make", make_now);
    co_await made.undo_even_if_failed("unmake", did);
}

asio::awaitable<void> sign_and_wait(step_info info, std::string name)
{
    books.last_info += name;
    co_await takes(info, 1h);
}
workflow<void> signing(steps& run, std::string name)
{
    co_await run("sign", sign_and_wait, name);
}

/// One machine, or a group of three. Each has a pool. The group belongs to other workflows.
struct site : simulated_group<'1'> {
    using member = basic_replicated_workflows<world>;
    struct process {
        world here;
        work_pool pool;
        std::unique_ptr<member> owner{};
        std::shared_ptr<sim_workflows> flows{};
    };
    struct hand {
        hand(world const& w, worker_options const& o) : here(w), does(w, o) {}
        world here;
        worker does;
    };

    /// Stands in for a member that reads and writes only format 1. It runs no workflows.
    using old_member = basic_replicated<detail::workflow_journals, detail::workflow_command, world>;

    explicit site(member_id members, std::set<member_id> with_format_1 = {})
        : size(members), old(std::move(with_format_1))
    {
        books = {};
        install(size, [this](world const& w, replicated_options const& o) -> std::shared_ptr<void> {
            if (old.contains(o.self))
                return boot_old(w, o);
            return boot(w, o);
        });
        pass(3s);
    }

    static std::shared_ptr<old_member> boot_old(world const& w, replicated_options group)
    {
        group.directory = "orders";
        group.storage.type = detail::journal_type;
        auto m = std::make_shared<old_member>(w, group);
        m->async_open([](error_code ec, replicated_report const&) { CHECK(!ec); });
        return m;
    }
    /// Writes to the owner's journals, through member 1.
    void store_format_1(detail::workflow_command const& c)
    {
        auto const [ec, applied] =
            wait_for<detail::workflow_applied>(process_of<old_member>(1)->async_execute(c));
        REQUIRE((!ec && applied.taken != 0));
    }
    void begin_format_1(std::string const& id, plan what, int n = 0)
    {
        store_format_1({.what = detail::workflow_command::kind::begin,
                        .id = id,
                        .journal = {.function = "order",
                                    .version = 1,
                                    .arguments = detail::to_archive(std::tuple(what, n))}});
    }
    void upgrade(member_id id)
    {
        old.erase(id);
        restart(id);
    }

    std::shared_ptr<process> boot(world const& w, replicated_options group)
    {
        auto const id = group.self;
        std::shared_ptr<process> p(new process{w, {w, {.listen = address(id, 7300)}}});
        workflow_options o{.directory = "orders", .results_kept = 4, .check_replay = true};
        o.wall_clock = [this] { return (machines.now() + 1s).count(); };
        o.storage.snapshot_every_bytes = 500;
        if (size == 1) {
            p->flows = std::make_shared<sim_workflows>(w, o);
        } else {
            group.directory = "orders";
            p->owner = std::make_unique<member>(w, group, o);
            p->flows = std::make_shared<member>(*p->owner, "orders", o);
        }
        p->pool.open();
        for (auto* const flows : {static_cast<sim_workflows*>(p->owner.get()), p->flows.get()}) {
            if (!flows)
                continue;
            flows->provide(p->here);
            flows->provide(p->pool);
            flows->add("order", 1, order);
            flows->add("signing", 1, signing);
            flows->async_open([this](error_code ec, workflow_report const&) { opened = ec; });
        }
        return p;
    }

    void hire(int count)
    {
        worker_options o{.pool = address(1, 7300)};
        for (member_id id = 2; id <= size; ++id)
            o.other_pools.push_back(address(id, 7300));
        for (int i = 0; i != count; ++i)
            machines.add("hand " + std::to_string(i), [o](world const& w) {
                auto h = std::make_shared<hand>(w, o);
                h->does.provide(h->here);
                h->does.add("convert", convert);
                h->does.open();
                return h;
            });
        pass(1s);
    }

    std::string address(member_id id, int port) { return address_of(id, port).address; }
    sim_workflows& at(member_id id = 1) { return *process_of<process>(id)->flows; }
    member& owner(member_id id) { return *process_of<process>(id)->owner; }
    member_id leader() { return size == 1 ? 1 : owner(1).status().leader; }
    void pass(std::chrono::nanoseconds time) { machines.run_for(time); }
    void restart(member_id id = 1)
    {
        machines.restart(std::to_string(id));
        pass(3s);
    }
    void hand_over()
    {
        owner(1).async_hand_over(leader() % 3 + 1, [](error_code ec) { CHECK(!ec); });
    }

    template <class Operation>
    bool done(Operation operation)
    {
        std::optional<bool> said;
        std::move(operation)([&](error_code ec, bool yes) { error = ec, said = yes; });
        REQUIRE(machines.run_until([&] { return said.has_value(); }, 30s));
        return *said;
    }
    bool start(plan what, int n = 0, std::string const& id = "1", member_id on = 1)
    {
        return done(at(on).async_start(id, order, what, n));
    }
    workflow_result result(std::chrono::nanoseconds limit, std::string const& id = "1",
                           member_id on = 1)
    {
        std::optional<workflow_result> found;
        at(on).async_result(id, [&](error_code ec, workflow_result r) {
            CHECK(!ec);
            found = std::move(r);
        });
        REQUIRE(machines.run_until([&] { return found.has_value(); }, limit));
        return *found;
    }

    member_id size;
    std::set<member_id> old;
    error_code opened, error;
};

struct whole_cents {
    long cents = 0;
    void serialize(auto& archive, unsigned) { archive& cents; }
};
struct renamed_cents {
    long long amount = 0;
    std::string note;
    void serialize(auto& archive, unsigned version)
    {
        archive& amount;
        if (version >= 1)
            archive& note;
    }
};
struct fraction {
    double cents = 0;
    void serialize(auto& archive, unsigned) { archive& cents; }
};

} // namespace

TEST_CASE("workflow: a program that ends early in any way parks it, and an operator terminates it",
          "[workflow][sim]")
{
    site s(1);
    s.start(GENERATE(plan::throws_early, plan::again_early));
    s.pass(1s);
    books.is_new_program = true;
    s.restart();
    CHECK(!s.at().list().at(0).parked.empty());
    CHECK(s.done(s.at().async_terminate("1", "refunded by hand")));
    CHECK(s.result(1s).error() == "terminated: refunded by hand");
    CHECK(!s.done(s.at().async_terminate("1", "again")));
    CHECK(books.paid == 100);
}

TEST_CASE("workflow: an orderly end of its process fails no once() step", "[workflow][sim]")
{
    bool const is_group = GENERATE(false, true);
    site s(is_group ? 3 : 1);
    s.start(plan::once, is_group ? 100 : 10); // The first is longer than stop_timeout.
    s.pass(500ms);
    if (is_group) {
        s.hand_over();
    } else {
        bool closed = false;
        s.at().async_close([&](error_code ec) { closed = !ec; });
        REQUIRE(s.machines.run_until([&] { return closed; }, 11s));
        s.restart();
    }
    CHECK(s.result(2min).error().empty());
    CHECK(books.paid == 100);
}

TEST_CASE("workflow: hand-overs make no suspects, but deaths do", "[workflow][sim]")
{
    site s(3);
    for (int i = 0; i != 20; ++i)
        s.start(plan::paying, 1000, std::to_string(i));
    auto const change_leader = [&](bool dies) {
        s.pass(5s);
        auto const before = books.paid;
        auto const leader = s.leader();
        if (dies) {
            s.machines.kill(std::to_string(leader));
        } else {
            s.hand_over();
        }
        REQUIRE(s.machines.run_until([&] { return books.paid != before; }, 10s));
        s.pass(50ms);
        auto const begun = (books.paid - before) / 100;
        if (dies) {
            s.restart(leader);
            s.pass(40s); // The new leader stops waiting for the dead one's attempts.
        }
        return begun;
    };
    for (int i = 0; i != 5; ++i)
        CHECK(change_leader(false) == 20);
    CHECK(change_leader(true) == 20);
    CHECK(change_leader(true) == 20);
    CHECK(change_leader(true) == 1);
}

TEST_CASE("workflow: a new leader first resumes the workflows that changed last", "[workflow][sim]")
{
    site s(3);
    for (std::string const id : {"b", "a", "c"})
        REQUIRE(s.done(s.at().async_start(id, signing, id)));
    REQUIRE(s.done(s.at().async_signal("b", "unused", 0)));
    s.pass(1s);
    s.hand_over();
    s.pass(3s);
    CHECK(books.last_info == "bac" + std::string("bca"));
}

TEST_CASE("workflow: an epoch that rests late has killed nobody", "[workflow]")
{
    using kind = detail::workflow_command::kind;
    detail::workflow_journals all;
    all.apply({.what = kind::lead, .format = 2});
    all.apply({.what = kind::begin, .id = "1"});
    all.apply({.what = kind::alone, .id = "1", .epoch = 1});
    all.apply({.what = kind::lead});
    all.apply({.what = kind::rest, .epoch = 1, .round = 1});
    auto const& j = all.living().at("1");
    CHECK(j.deaths == 1);
    CHECK(j.fruitless == 0); // A new epoch does not visit the journals.
    all.apply({.what = kind::rest, .epoch = 1});
    CHECK(j.deaths == 0);
}

TEST_CASE("workflow: attempts stop when their owner no longer wants them", "[workflow][sim]")
{
    site s(3);
    bool const is_race = GENERATE(false, true);
    s.start(is_race ? plan::race : plan::trip);
    s.pass(500ms);
    if (!is_race) {
        auto const how = GENERATE(0, 1, 2);
        if (how == 0)
            s.hand_over();
        else if (how == 1)
            s.done(s.at().async_cancel("1"));
        else
            s.done(s.at().async_terminate("1", ""));
    }
    CHECK(s.result(5s).failed() == !is_race);
    s.pass(30s);
    CHECK(!books.is_booked);
}

TEST_CASE("workflow: a cancellation waits for the result that its undo needs", "[workflow][sim]")
{
    site s(1);
    s.start(plan::paying, 100);
    s.pass(1s);
    s.done(s.at().async_cancel("1"));
    CHECK(s.result(2min).failed());
    CHECK(books.paid == 0);
}

TEST_CASE("workflow: an undo waits for a dead leader only if that may still run its step",
          "[workflow][sim]")
{
    site s(3);
    bool const has_ended = GENERATE(false, true);
    s.start(plan::paying, has_ended ? 0 : 2);
    s.pass(1s);
    auto const other = s.leader() % 3 + 1;
    s.machines.kill(std::to_string(s.leader()));
    s.pass(8s);
    REQUIRE(s.done(s.at(other).async_cancel("1")));
    auto const cancelled = s.machines.now();
    CHECK(s.result(40s, "1", other).failed());
    CHECK((s.machines.now() - cancelled < 1s) == has_ended);
}

TEST_CASE("workflow: it ends only after the steps that it has begun", "[workflow][sim]")
{
    site s(1);
    s.start(plan::receipt);
    CHECK(!s.result(5s).failed());
    CHECK(books.done == 1);
}

TEST_CASE("workflow: a loop that catches its cancellation gives the thread back", "[workflow][sim]")
{
    SECTION("in format 2")
    {
        site s(1);
        s.start(plan::nightly);
        s.done(s.at().async_cancel("1"));
        s.pass(1s);
        CHECK(s.at().list().at(0).parked.empty());
    }
    SECTION("in a round of format 1")
    {
        site s(3, {1, 2, 3});
        s.begin_format_1("1", plan::nightly);
        for (member_id id = 1; id <= 3; ++id)
            s.upgrade(id);
        s.done(s.owner(1).async_cancel("1"));
        s.pass(1s);
        CHECK(!s.owner(s.leader()).list().at(0).parked.empty());
    }
}

TEST_CASE("workflow: a signal or cancellation says true only if its coroutine can take it",
          "[workflow][sim]")
{
    bool const cancels = GENERATE(false, true);
    site s(GENERATE(1U, 3U));
    auto const sender = s.leader() % s.size + 1;
    int taken = 0;
    for (int i = 0; i != 30; ++i) {
        auto const id = std::to_string(i);
        s.start(plan::batch, 0, id, s.leader());
        s.pass(995ms + i * 300us);
        bool const yes = cancels ? s.done(s.at(sender).async_cancel(id))
                                 : s.done(s.at(sender).async_signal(id, "item", 7));
        if (cancels)
            CHECK(s.result(3s, id).failed() == yes);
        else
            CHECK(s.result(3s, id).get<std::string>() == (yes ? "7" : ""));
        taken += yes;
    }
    CHECK((taken > 0 && taken < 30));
}

TEST_CASE("workflow: signals keep their order and their types", "[workflow][sim]")
{
    site s(1);
    s.start(plan::addresses);
    s.pass(2s);
    s.done(s.at().async_signal("1", "item", 0.5F));
    s.done(s.at().async_signal("1", "item", 1));
    s.done(s.at().async_signal("1", "item", 2U));
    s.restart();
    auto const result = s.result(10s);
    CHECK(result.get<std::string>() == "12");
    CHECK_THROWS_AS(result.get<std::vector<bool>>(), std::logic_error);
}

namespace {
workflow<int> account(steps& run, int sum)
{
    auto const cents = co_await run.signal<int>("deposit");
    if (cents == 0)
        co_return sum;
    co_await run.again(account, sum + cents);
}
} // namespace

TEST_CASE("workflow: a repeated signal counts once in all rounds", "[workflow][sim]")
{
    shop s([](sim_workflows& f) { f.add("account", 1, account); });
    s.now()->async_start("1", account, 0)(ignore);
    for (int const cents : {500, 500, 0}) {
        s.now()->async_signal_once(std::to_string(cents), "1", "deposit", cents, ignore);
        s.machines.run_for(1s);
        s.crash();
    }
    CHECK(s.result("1").get<int>() == 500);
}

TEST_CASE("workflow: fingerprints depend on layouts, not on names", "[workflow]")
{
    using detail::fingerprint_of;
    CHECK(fingerprint_of<long>() != fingerprint_of<double>());
    CHECK(fingerprint_of<whole_cents>() != fingerprint_of<fraction>());
    CHECK(fingerprint_of<whole_cents>() == fingerprint_of<renamed_cents>());
    CHECK(fingerprint_of<std::chrono::seconds>() != fingerprint_of<std::chrono::milliseconds>());
    constexpr std::uint64_t prime = 0x100000001b3; // Journals store the numbers.
    CHECK(fingerprint_of<long>() == ((((0xcbf29ce484222325 ^ 'i') * prime ^ 8) * prime) | 1));
}

TEST_CASE("workflow: a member that lags starts no id again", "[workflow][sim]")
{
    site s(3);
    auto const leader = s.leader(), away = leader % 3 + 1;
    s.machines.kill(std::to_string(away));
    for (int i = 0; i != 10; ++i) {
        s.start(plan::once, 0, std::to_string(i), leader);
        s.result(1s, std::to_string(i), leader);
    }
    s.opened = errc::closed;
    s.machines.restart(std::to_string(away));
    REQUIRE(s.machines.run_until([&] { return !s.opened; }, 5s));
    CHECK(!s.start(plan::once, 0, "0", away));
    CHECK(!s.error);
}

TEST_CASE("workflow: objects in one group have their own keys, and run without the leader's",
          "[workflow][sim]")
{
    site s(3);
    auto const leader = s.leader(), other = leader % 3 + 1;
    if (GENERATE(false, true))
        s.at(leader).async_close([](error_code ec) { CHECK(!ec); });
    else
        s.process_of<site::process>(leader)->flows.reset();
    s.start(plan::once, 0, "1", other);
    s.done(s.owner(other).async_start("1", order, plan::once, 0));
    CHECK(!s.result(5s, "1", other).failed());
    CHECK(books.keys.size() == 2);
    CHECK(s.leader() == leader);
}

TEST_CASE("workflow: it resumes if its process dies while the leader has closed its own",
          "[workflow][sim]")
{
    site s(3);
    auto const leader = s.leader();
    auto runner = leader % 3 + 1, last = runner % 3 + 1;
    s.at(leader).async_close([](error_code ec) { CHECK(!ec); });
    s.start(plan::paying, 1000, "1", runner);
    s.pass(5s);
    if (s.at(runner).list().empty())
        std::swap(runner, last);
    s.restart(last); // It probes, and the runner answers.
    s.pass(10s);
    CHECK(books.paid == 100);
    s.machines.crash(std::to_string(runner));
    s.pass(10s);
    CHECK(s.at(last).list().size() == 1);
    CHECK(books.paid == 200);
    CHECK(books.keys.size() == 1);
    CHECK(s.owner(last).status().leader == leader);
}

TEST_CASE("workflow: a step whose result cannot be saved fails", "[workflow][sim]")
{
    shop s([](sim_workflows& f) { f.add("making", 1, making); });
    s.now()->async_start("1", making, GENERATE(false, true))(ignore);
    s.machines.run_for(1s);
    CHECK(s.result("1").error().starts_with("'make' failed: "));
    CHECK(out->order == std::vector<std::string>{"unmake"});
}

TEST_CASE("workflow: a key gets a random part only if its id may have been used", "[workflow][sim]")
{
    SECTION("by other workflows of the group")
    {
        site s(3);
        auto const starts = [&](bool is_owner, std::string const& id) {
            sim_workflows& flows = is_owner ? s.owner(1) : s.at(1);
            books.keys.clear();
            REQUIRE(s.done(flows.async_start(id, order, plan::once, 0)));
            s.pass(1s);
            REQUIRE(books.keys.size() == 1);
            return *books.keys.begin();
        };
        bool const owner_first = GENERATE(false, true);
        for (int i = 0; i != 8; ++i) // The first results are forgotten, and their ids are not.
            CHECK(starts(owner_first, std::to_string(i)) == std::to_string(i) + "/pay/0");
        for (member_id id = 1; id <= 3; ++id)
            s.restart(id);
        CHECK(starts(!owner_first, "0").starts_with("0@"));
        CHECK(starts(!owner_first, "7").starts_with("7@"));
        CHECK(starts(!owner_first, "8") == "8/pay/0");
    }
    SECTION("by a workflow that is forgotten")
    {
        shop s([](sim_workflows& f) { f.add("twice", 1, twice); }, true, 1, GENERATE(0U, 2U));
        std::size_t started = 0;
        for (int i = 0; i != 24; ++i) {
            auto const id = std::to_string(i % 8);
            s.now()->async_start(id, twice, true)([&](error_code, bool is) { started += is; });
            s.machines.run_for(1s);
            s.crash();
        }
        CHECK(started == 24);
        CHECK(out->effects.size() == 2 * started);
        CHECK(out->effects.contains("1/note/0/1"));
    }
    SECTION("by a workflow that release 0.2 may have forgotten")
    {
        site s(3, {1, 2, 3});
        int const ended = GENERATE(3, 5); // The site keeps 4 results.
        for (int i = 0; i != ended; ++i) {
            s.begin_format_1(std::to_string(i), plan::once);
            s.store_format_1(
                {.what = detail::workflow_command::kind::end, .id = std::to_string(i), .kept = 4});
        }
        for (member_id id = 1; id <= 3; ++id)
            s.upgrade(id);
        for (member_id id = 1; id <= 3; ++id) { // Each member has drawn the same conclusion.
            s.hand_over();
            s.pass(3s);
            auto const name = "new " + std::to_string(id);
            REQUIRE(s.done(s.owner(1).async_start(name, order, plan::once, 0)));
            s.pass(1s);
            CHECK(books.keys.size() == id);
            CHECK(books.keys.contains(name + "/pay/0") == (ended == 3));
        }
    }
}

TEST_CASE("workflow: journals get format 2 when all members have it, and keep their keys and ids",
          "[workflow][sim]")
{
    site s(3, {1, 2, 3});
    s.begin_format_1("1", plan::paying, 1000);
    detail::workflow_entry const forgotten{
        .what = detail::workflow_entry::kind::signal,
        .result = detail::to_archive(std::vector<std::uint64_t>{xxh3_64("forgotten", 9)})};
    s.store_format_1({.what = detail::workflow_command::kind::begin,
                      .id = std::string(detail::ended_ids_journal),
                      .journal = {.entries = {forgotten}}});
    auto const starts = [&](char const* id) {
        return s.done(s.owner(1).async_start(id, order, plan::batch, 0));
    };
    SECTION("member by member")
    {
        for (member_id id = 1; id <= 2; ++id) {
            s.upgrade(id);
            CHECK(!starts("2"));
            CHECK(s.error == errc::unsupported_version);
            CHECK_THAT(s.error.what(), Catch::Contains("until all members read"));
        }
        CHECK(books.keys.empty());
        CHECK(s.process_of<site::old_member>(3)->state().format() == 1);
        s.upgrade(3);
    }
    SECTION("all at once, and the last one is late")
    {
        s.old.clear();
        s.machines.crash("3");
        s.machines.restart("1");
        s.machines.restart("2");
        s.pass(3s);
        s.machines.restart("3");
    }
    CHECK(starts("2"));
    CHECK(!starts("forgotten"));
    CHECK(!s.error);
    s.pass(3s);
    CHECK(books.keys == std::set<std::string>{"1/pay/0"});
    CHECK(s.done(s.owner(1).async_terminate("1", "")));
}

TEST_CASE("workflow: errors of its calls name their remedies", "[workflow][sim]")
{
    site s(GENERATE(1U, 3U));
    s.done(s.at().async_start("1", twice, true));
    CHECK(s.error == asio::error::invalid_argument);
    CHECK(s.error.what().find("call add()") != std::string::npos);
    s.at().async_result("1", [&](error_code ec, workflow_result const&) { s.error = ec; });
    s.pass(1s);
    CHECK(s.error == errc::result_forgotten);
    CHECK(s.error.what().find("results_kept") != std::string::npos);
}

TEST_CASE("workflow: a task is an attempt like any other", "[workflow][sim]")
{
    site s(1);
    SECTION("a cancellation withdraws it, or stops it")
    {
        s.hire(1);
        s.start(plan::letters, 1);
        s.pass(3500ms);
        s.done(s.at().async_cancel("1"));
        CHECK(s.result(1s).failed());
        s.pass(5s);
        CHECK(books.done == 3);
    }
    SECTION("once() holds")
    {
        s.hire(1);
        s.start(plan::once_tasks, -1);
        CHECK(s.result(5s).error() == "'convert' failed: refused");
        CHECK(books.attempts <= 3);
    }
    SECTION("a crash fails only the once() task that had begun")
    {
        s.start(plan::once_tasks, 1);
        s.pass(1s);
        s.restart();
        s.hire(1);
        CHECK(s.result(5s).error().empty());
    }
    SECTION("it has its step's retries and step_info")
    {
        s.hire(1);
        s.start(plan::failing_task, -1);
        CHECK(s.result(5s).failed());
        CHECK(books.attempts <= 6);
        CHECK(books.last_info == "trace21");
    }
    SECTION("neither its queue nor its copies fail it")
    {
        s.hire(GENERATE(1, 6));
        s.start(plan::slow_task, 20);
        CHECK(s.result(1min).error().empty());
        CHECK(books.done == 3);
    }
}

TEST_CASE("workflow: workers follow the leader", "[workflow][sim]")
{
    site s(3);
    s.hire(1);
    s.start(plan::once_tasks, 2);
    s.pass(1s);
    s.hand_over();
    CHECK(s.result(10s).error().empty());
    CHECK(books.attempts == 3);
}
