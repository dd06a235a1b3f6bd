// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "support/simulated_group.hpp"
#include "support/temporary_directory.hpp"
#include "workflow/shop.hpp"
#include <perdure/replicated/rehearse.hpp>
#include <perdure/replicated/replicated.hpp>
#include <perdure/simulation/cluster.hpp>
#include <perdure/workflow/replicated_workflows.hpp>
#include <perdure/workflow/workflows.hpp>

#include <boost/asio/io_context.hpp>
#include <boost/serialization/version.hpp>

#include <array>
#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <sstream>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

/* Workflows and their states, when the program is replaced by a newer one. */
using namespace perdure;
using namespace std::chrono_literals;

namespace {

struct payment_v1 {
    long cents = 0;
    void serialize(auto& archive, unsigned) { archive& cents; }
};
struct payment {
    using previous_version = payment_v1;
    long cents = 0;
    std::string note;
    payment() = default;
    payment(long c, std::string n) : cents(c), note(std::move(n)) {}
    explicit payment(payment_v1&& old) : cents(old.cents) {}
    explicit operator payment_v1() const { return {cents}; }
    void serialize(auto& archive, unsigned) { archive& cents& note; }
};
struct refund {
    long cents = 0;
    void serialize(auto& archive, unsigned) { archive& cents; }
};

struct books {
    static inline long fee = 0; ///< Of the program that opens next.
    long cents = 0, own_fee = fee;
    std::string notes;
    long apply(payment_v1 const& p) { return cents += p.cents; }
    long apply(payment const& p) { return notes += p.note, cents += p.cents - own_fee; }
    long apply(refund const& r) { return cents -= r.cents; }
    void serialize(auto& archive, unsigned)
    {
        archive& cents& notes;
        perdure::unsaved(archive, own_fee);
    }
};

int steps_run = 0;
int count_run()
{
    return ++steps_run;
}

workflow<long> pay_back(steps& run, long cents)
{
    co_await run("check", count_run);
    co_return co_await run.apply<books, refund>(cents);
}

void keep_failing(int)
{
    throw std::runtime_error("not now");
}

/// After its signal it returns, or fails and waits for its undo for ever.
workflow<void> await_verdict(steps& run)
{
    auto const checked = run("check", count_run).undo("uncheck", keep_failing);
    co_await checked;
    auto const fails = co_await run.signal<bool>("verdict");
    if (fails)
        throw std::runtime_error("refused");
}

/// Three machines, of which some have the newer program.
struct upgraded_shops : simulated_group<> {
    using member = basic_replicated_workflows<simulation::world>;

    upgraded_shops()
    {
        install(3, [this](simulation::world const& w, replicated_options group) {
            auto const id = group.self;
            group.directory = "orders";
            group.storage.on_event = [this](durable_event const& e) { events.push_back(e); };
            workflow_options o;
            o.wall_clock = [this] { return machines.now().count() + 1'000'000'000; };
            auto p = std::make_shared<process>(w, std::move(group), std::move(o));
            p->flows.add("verdict", newer[id] ? 2 : 1, await_verdict);
            if (newer[id]) {
                p->flows.keep<books, payment, refund>("books");
                p->flows.add("pay back", 1, pay_back);
            } else {
                p->flows.keep<books, payment_v1>("books");
            }
            p->flows.async_open([](error_code ec, workflow_report const&) { CHECK(!ec); });
            return p;
        });
        machines.run_for(2s);
    }

    member& at(member_id id) { return process_of<process>(id)->flows; }
    void upgrade(member_id id)
    {
        newer[id] = true;
        machines.restart(name(id));
        machines.run_for(3s);
    }
    template <class Command>
    std::pair<error_code, long> apply(member_id id, Command const& c)
    {
        return wait_for<long>(at(id).async_apply<books>(c));
    }

    struct tally {
        long apply(long const&) { return 0; }
        void serialize(auto&, unsigned) {}
    };
    struct process {
        process(simulation::world const& w, replicated_options group, workflow_options o)
            : flows(w, std::move(group), std::move(o)), beside(flows, "beside")
        {
        }
        member flows;
        basic_replicated<tally, long, simulation::world> beside;
    };
    std::array<bool, 4> newer{};
    std::vector<durable_event> events;
};

} // namespace

TEST_CASE("workflow: changes of its states are written as all members read them", "[workflow][sim]")
{
    upgraded_shops s;
    s.upgrade(1);
    s.upgrade(2);
    CHECK(s.apply(1, payment(100, "first")) == std::pair(error_code(), 100L));
    CHECK(s.apply(3, payment_v1{10}) == std::pair(error_code(), 110L));
    CHECK(s.apply(1, refund{1}).first == errc::unsupported_version);
    CHECK(s.at(1).state<books>().notes.empty());

    // A step waits for the last member, and the one before it is not done again meanwhile.
    s.process_of<upgraded_shops::process>(1)->beside.async_hand_over(
        1, [](error_code ec) { CHECK(!ec); });
    s.machines.run_for(1s);
    steps_run = 0;
    s.at(1).async_start("1", pay_back, 30)([](error_code ec, bool) { CHECK(!ec); });
    s.machines.run_for(5s);
    REQUIRE(s.at(1).list().size() == 1);
    CHECK(s.at(1).list()[0].waits_for == std::vector<std::string>{"change books"});
    s.upgrade(3);
    CHECK(s.at(1).list().empty());
    CHECK(steps_run == 1);

    CHECK(s.apply(3, payment(20, "second")) == std::pair(error_code(), 100L));
    s.machines.run_for(2s);
    for (member_id id = 1; id <= 3; ++id) {
        CHECK(s.at(id).state<books>().cents == 100);
        CHECK(s.at(id).state<books>().notes == "second");
    }
    CHECK(s.events.empty());
}

TEST_CASE("workflow: a member with an older version refuses late calls too", "[workflow][sim]")
{
    upgraded_shops s;
    s.upgrade(1);
    s.at(1).async_hand_over(1, [](error_code) {});
    s.machines.run_for(2s);
    s.at(1).async_start("1", await_verdict)([](error_code ec, bool) { CHECK(!ec); });
    s.machines.run_for(1s);
    std::string expected = "yes no no";
    bool fails = true;
    SECTION("the workflow waits for its undo") {}
    SECTION("the workflow ends at once")
    {
        fails = false;
    }
    SECTION("the only newer member is silent")
    {
        s.machines.kill("a");
        expected = "unknown unknown unknown";
    }
    SECTION("no member has the version any more")
    {
        s.newer[1] = false;
        s.machines.restart("a");
        expected = "yes yes yes";
    }
    s.machines.run_for(3s);
    std::array<std::string, 3> answers;
    auto const into = [](std::string& answer) {
        return [&answer](error_code ec, bool is_in_time) {
            answer = ec == errc::timed_out ? "unknown" : ec ? "error" : is_in_time ? "yes" : "no";
        };
    };
    s.at(2).async_signal("1", "verdict", fails, into(answers[0]));
    s.at(2).async_signal("1", "verdict", fails, into(answers[1]));
    s.at(2).async_cancel("1", into(answers[2]));
    s.machines.run_for(expected.starts_with("unknown") ? 11s : 1s);
    CHECK(answers[0] + ' ' + answers[1] + ' ' + answers[2] == expected);
}

TEST_CASE("workflow: members compare what changes of its states come to", "[workflow][sim]")
{
    upgraded_shops s;
    s.upgrade(1);
    s.upgrade(2);
    books::fee = 1;
    s.upgrade(3);
    books::fee = 0;
    CHECK(s.events.empty());
    CHECK(!s.apply(1, payment(100, "")).first);
    s.machines.run_for(3s);
    REQUIRE(!s.events.empty());
    CHECK(s.events[0].kind == durable_event_kind::differs);
}

namespace {

int planted = 0; ///< What a new program does otherwise.

workflow<long> sell(steps& run, long cents)
{
    if (planted == 1)
        co_await run("added", count_run);
    if (planted != 2)
        co_await run(planted == 3 ? "renamed" : "reserve", count_run);
    payment const p(cents, "sold");
    auto const total = co_await run.apply<books>(p);
    if (cents > 100)
        co_await run.signal<int>(planted == 4 ? "agreed" : "approved");
    co_return planted == 5 ? cents : total;
}

template <class Workflows>
void prepare(Workflows& flows)
{
    flows.template keep<books, payment>("books");
    if (planted != 6)
        flows.add("sell", 1, sell);
}

/// Two workflows end, and one waits.
template <class Workflows>
void use(asio::io_context& io, Workflows& flows)
{
    prepare(flows);
    int ended = 0;
    auto const wait = [&] {
        for (auto const before = ended; ended == before && io.run_one() != 0;) {
        }
    };
    auto const count = [&](error_code ec, auto const&...) {
        CHECK(!ec);
        ++ended;
    };
    auto const work = asio::make_work_guard(io);
    flows.async_open(count);
    wait();
    for (auto const& [id, cents] : {std::pair("a\nb", 200L), {"c", 10L}, {"d", 20L}}) {
        flows.async_start(id, sell, cents)(count);
        wait();
    }
    flows.async_result("d", count);
    wait();
    flows.async_close(count);
    wait();
}

/// `rehearsed(digests)` constructs the program's objects on the copy.
template <class F>
void finds_all(F rehearsed)
{
    auto const digests = [&](int mistake) {
        planted = mistake;
        books::fee = mistake == 7;
        std::ostringstream out;
        auto const report = rehearsed(out);
        CHECK(report.commands != 0);
        CHECK(report.refused == 0);
        planted = 0;
        books::fee = 0;
        return out.str();
    };
    steps_run = 0;
    auto const old = digests(0);
    CHECK_THAT(old, Catch::Contains(" workflow a?b waits for 'signal approved'\n") &&
                        Catch::Contains(" workflow d returns "));
    CHECK(digests(0) == old);
    for (int mistake = 1; mistake <= 7; ++mistake) {
        CAPTURE(mistake);
        CHECK(digests(mistake) != old);
    }
    CHECK_THAT(digests(3), Catch::Contains(" workflow c is parked: step 'reserve' ran before"));
    CHECK(steps_run == 0);
}

} // namespace

TEST_CASE("rehearsal: a program whose workflows do something else is found", "[workflow][sim]")
{
    temporary_directory const directory;
    asio::io_context io;
    error_code ec;
    SECTION("on one disk")
    {
        workflow_options const o{.directory = directory / "orders",
                                 .storage = {.snapshot_every_bytes = 0}};
        workflows first(io, o);
        use(io, first);
        finds_all([&](std::ostream& out) {
            workflows flows(io, o);
            prepare(flows);
            return rehearse(flows, out, ec, 0);
        });
        CHECK(!ec);
        std::ostringstream out;
        rehearse(first, out, ec);
        CHECK(ec == errc::closed);
    }
    SECTION("beside another state of a group")
    {
        using shop = replicated<upgraded_shops::tally, long>;
        replicated_options const o{.directory = directory / "shop",
                                   .self = 1,
                                   .members = {{1, ""}},
                                   .storage = {.snapshot_every_bytes = 0}};
        {
            shop first(io, o);
            replicated_workflows flows(first, "orders");
            use(io, flows);
            first.async_close([&](error_code e) { ec = e; });
            io.restart();
            io.run();
        }
        finds_all([&](std::ostream& out) {
            shop first(io, o);
            replicated_workflows flows(first, "orders");
            prepare(flows);
            return rehearse(first, out, ec);
        });
        std::ostringstream out;
        auto const without = rehearse(shop(io, o), out, ec);
        CHECK(without.detail == "is for a state that this program does not have");
        CHECK(!ec);
    }
}

namespace rollback {

using workflow_test::ignore, workflow_test::shop, workflow_test::sim_workflows;

int release = 0; ///< Of the program that starts next.
void deploy(shop& s, int next)
{
    release = next;
    s.crash();
}

template <int Version>
struct parcel {
    std::string number = "17", carrier{};
    void serialize(auto& archive, unsigned version)
    {
        archive& number;
        if (version >= 1)
            archive& carrier;
    }
};

} // namespace rollback
BOOST_CLASS_VERSION(rollback::parcel<1>, 1)
namespace rollback {

/// Returns the place of the winner. After `delay`, the timeout may be over before the wait begins.
template <class Parcel>
workflow<std::size_t> buy(steps& run, std::chrono::hours delay)
{
    auto sent = run.signal<Parcel>("sent");
    auto late = run.sleep(24h);
    co_await run.sleep(delay);
    auto const first = co_await run.first(sent, late);
    co_await run.sleep(100h);
    co_return first;
}
workflow<std::size_t> buy_either(steps& run, std::chrono::hours)
{
    auto old = run.signal<parcel<0>>("sent");
    auto newer = run.signal<parcel<1>>("sent");
    auto late = run.sleep(24h);
    auto const first = co_await run.first(old, late);
    co_await newer;
    co_return first;
}
/// Treats the two parcels as unrelated classes, which look alike to perdure.
workflow<std::size_t> buy_both(steps& run, std::chrono::hours)
{
    co_await run.signal<parcel<0>>("sent");
    co_await run.signal<parcel<1>>("sent");
    co_return 2;
}
/// Takes all signals over into a backlog first.
template <class Parcel>
workflow<std::size_t> buy_later(steps& run, std::chrono::hours delay)
{
    co_await run.sleep(delay);
    co_await run.again(buy<Parcel>, 0h);
    co_return 0;
}

void add_buy(sim_workflows& f)
{
    // Release 2 stands for a perdure that passed over newer signals: it waits for another type.
    f.add("buy", 1, release == 0 ? buy<parcel<0>> : release == 1 ? buy<parcel<1>> : buy<int>);
    f.add("later", 1, release == 0 ? buy_later<parcel<0>> : buy_later<parcel<1>>);
    f.add("either", 1, buy_either);
    f.add("both", 1, buy_both);
}

TEST_CASE("workflow: no timeout wins against a signal of a newer program", "[workflow][sim]")
{
    release = 1;
    shop s(add_buy);
    auto* function = &buy<parcel<1>>;
    auto delay = 2h, deployed = 1h;
    bool is_repeated = false, was_taken = false;
    SECTION("the wait begins after the rollback") {}
    SECTION("the wait begins after its timeout")
    {
        delay = 30h;
    }
    SECTION("the signal is from an earlier round")
    {
        function = &buy_later<parcel<1>>;
    }
    SECTION("a readable signal follows")
    {
        is_repeated = true;
    }
    SECTION("the newer program has taken the signal, and the timeout has passed since")
    {
        deployed = 30h;
        was_taken = true;
    }
    s.now()->async_start("1", function, delay)(ignore);
    s.now()->async_signal("1", "sent", parcel<1>(), ignore);
    if (is_repeated)
        s.now()->async_signal("1", "sent", parcel<0>(), ignore);
    s.machines.run_for(deployed);
    deploy(s, 0);
    for (int start = 0; start != 2; ++start) {
        s.machines.run_for(200h);
        auto const all = s.now()->list();
        REQUIRE(all.size() == 1);
        CHECK_THAT(all[0].parked, Catch::Contains(was_taken ? "'signal sent'"
                                                            : "parcel<0> is stored in version 1"));
        s.crash();
    }
    deploy(s, 1);
    CHECK(s.result("1", 200h).get<std::size_t>() == 0);
}

TEST_CASE("workflow: other unreadable signals leave the decision to the timeout", "[workflow][sim]")
{
    release = 0;
    shop s(add_buy);
    SECTION("another type, whose first bytes look like a version")
    {
        s.now()->async_start("1", buy<parcel<0>>, 0h)(ignore);
        s.now()->async_signal("1", "sent", std::string("17"), ignore);
    }
    SECTION("a newer version, for which the workflow has another wait")
    {
        s.now()->async_start("1", buy_either, 0h)(ignore);
        s.now()->async_signal("1", "sent", parcel<1>(), ignore);
    }
    SECTION("a newer version, against which the timeout has already won")
    {
        deploy(s, 2);
        s.now()->async_start("1", buy<int>, 0h)(ignore);
        s.now()->async_signal("1", "sent", parcel<1>(), ignore);
        s.machines.run_for(25h);
        deploy(s, 0);
    }
    s.machines.run_for(1s);
    CHECK(s.result("1", 200h).get<std::size_t>() == 1);
}

TEST_CASE("workflow: without parks_at_newer_signals, similar classes can share a name",
          "[workflow][sim]")
{
    shop s(add_buy);
    s.now()->async_start("1", buy_both, 0h)(ignore);
    s.now()->async_signal("1", "sent", parcel<1>(), ignore);
    s.now()->async_signal("1", "sent", parcel<0>(), ignore);
    s.machines.run_for(1s);
    CHECK_THAT(s.now()->list().at(0).parked, Catch::Contains("is for a newer program"));

    s.adjust = [](workflow_options& o) { o.parks_at_newer_signals = false; };
    s.crash();
    CHECK(s.result("1").get<std::size_t>() == 2);
}

template <int Version>
struct depot {
    parcel<Version> last;
    void apply(parcel<Version> const& p) { last = p; }
    void serialize(auto& archive, unsigned) { archive& last; }
};

/// One run of a program, which ships a parcel unless `carrier` is null. Returns the stored carrier,
/// or the opening's error. Version -1 lacks the state.
template <int Version>
std::string run_depot(workflow_options const& o, char const* carrier = nullptr)
{
    asio::io_context io;
    workflows flows(io, o);
    if (Version >= 0)
        flows.keep<depot<Version>, parcel<Version>>("depot");
    error_code error;
    auto const finish = [&](auto operation) {
        auto const work = asio::make_work_guard(io);
        std::move(operation)([&](error_code ec, auto const&...) { error = ec, io.stop(); });
        io.restart();
        io.run();
    };
    finish(flows.async_open());
    if (error || Version < 0)
        return error ? error.what() : "";
    auto const stored = flows.state<depot<Version>>().last.carrier;
    for (int i = 0; carrier && i != 20; ++i)
        finish(flows.async_apply<depot<Version>, parcel<Version>>("18", carrier));
    CHECK(!error);
    finish(flows.async_close());
    return stored;
}

TEST_CASE("workflow: a kept state and its fields come in two deployments", "[workflow][asio]")
{
    temporary_directory const directory;
    workflow_options const plain{.directory = directory.path(),
                                 .storage = {.snapshot_every_bytes = 0}};
    auto saving = plain;
    saving.storage.snapshot_every_bytes = 1;
    auto held = saving;
    held.storage.written_versions = {class_version::of<parcel<1>>(0)};

    CHECK(run_depot<0>(saving).empty());
    CHECK(run_depot<-1>(plain).empty());
    CHECK(run_depot<0>(plain, "").empty());
    CHECK_THAT(run_depot<-1>(plain),
               Catch::Contains("cannot be applied by this program: the workflows have a state "
                               "'depot' beside them that this program does not keep"));

    CHECK(run_depot<1>(held, "").empty());
    CHECK(run_depot<0>(plain).empty());
    CHECK(run_depot<1>(plain, "by sea").empty());
    CHECK_THAT(run_depot<0>(plain), Catch::Contains("parcel<0> is stored in version 1"));

    // Each opening takes a snapshot, which must keep the field despite the option.
    CHECK(run_depot<1>(held) == "by sea");
    CHECK(run_depot<1>(held) == "by sea");
}

int bills = 0, mails = 0;

/// Release 1 knows version 2, and release 2 uses it.
template <int Version>
workflow<void> nightly(steps& run)
{
    co_await run.sleep(24h);
    co_await run("bill", [] { ++bills; });
    if (Version == 2)
        co_await run("mail", [] { ++mails; });
    co_await run.again(release == 2 ? nightly<2> : nightly<1>);
}

TEST_CASE("workflow: a recurring job changes in two deployments, each with a way back",
          "[workflow][sim]")
{
    release = bills = mails = 0;
    shop s([](sim_workflows& f) {
        f.add("nightly", 1, nightly<1>);
        if (release != 0)
            f.add("nightly", 2, nightly<2>);
    });
    s.now()->async_start("1", nightly<1>)(ignore);
    s.machines.run_for(1h);
    for (int const next : {1, 0, 1, 2, 1, 0}) {
        deploy(s, next);
        s.machines.run_for(48h);
    }
    CHECK(bills == 12);
    CHECK(mails == 2);
}

} // namespace rollback
