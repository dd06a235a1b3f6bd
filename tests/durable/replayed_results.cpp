// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Digests of results, and the parts of a skip that tests/search/skips.cpp does not reach.

#include "support/catch.hpp"
#include "support/simulated_group.hpp"
#include "tuple_like.hpp"
#include <perdure/durable.hpp>
#include <perdure/durable/detail/commands/result_sums.hpp>
#include <perdure/durable/detail/commands/skip_record.hpp>
#include <perdure/durable/detail/skips/rebuild_budget.hpp>
#include <perdure/replicated/replicated.hpp>

#include <boost/serialization/array_wrapper.hpp>
#include <boost/serialization/traits.hpp>

#include <algorithm>
#include <expected>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <unordered_map>
#include <vector>

namespace {

using namespace perdure;
using namespace std::chrono_literals;
using detail::result_hash;
using detail::skip_record;

struct receipt {
    long balance = 0;
    std::vector<std::string> notes{};
    void serialize(auto& archive, unsigned) { archive& balance& BOOST_SERIALIZATION_NVP(notes); }
};

struct charging_account {
    static inline long fee = 0;
    long balance = 0;
    receipt apply(long amount)
    {
        if (amount < fee)
            throw std::domain_error("too little");
        return {balance += amount - fee};
    }
    void serialize(auto& archive, unsigned) { archive& balance; }
};

/// A result whose version 1 has gained a field.
template <unsigned Version>
struct statement_of
    : boost::serialization::traits<statement_of<Version>, boost::serialization::object_class_info,
                                   boost::serialization::track_never, Version> {
    explicit statement_of(long b) : balance(b) {}
    long balance, limit = Version >= 1 ? 7 : 0;
    void serialize(auto& archive, unsigned version)
    {
        archive& balance;
        if (version >= 1)
            archive& limit;
    }
};

struct purse {
    long coins = 0;
    void serialize(auto& archive, unsigned) { archive& coins; }
};

struct pointing_account {
    static inline long applied = 0;
    purse own;
    purse* current = &own;
    void apply(long amount)
    {
        ++applied;
        current->coins += amount;
        if (current->coins < 0)
            throw std::domain_error("too little");
    }
    void serialize(auto& archive, unsigned) { archive& own& current; }
};

/// The releases of one program. They have the same class, so they open the same directory.
template <int ApplyVersion, class Result, long Fee = 0>
struct release {
    static constexpr int apply_version = ApplyVersion;
    long balance = 0;
    Result apply(long amount, std::uint8_t version = apply_version)
    {
        return {balance += amount - (version >= 2 ? 3 : Fee)};
    }
    void serialize(auto& archive, unsigned) { archive& balance; }
};

/// It returns a part of itself, with a statistic that snapshots leave out.
struct counting_account {
    struct entry {
        long cents = 0;
        short visits = 0;
        void serialize(auto& archive, unsigned)
        {
            archive& cents;
            unsaved(archive, visits);
        }
    } own;
    entry apply(long amount)
    {
        own.cents += amount;
        ++own.visits;
        return own;
    }
    void serialize(auto& archive, unsigned) { archive& own; }
};

/// Its `serialize` is compiled in another file, and only for the archives of that file.
struct compiled_elsewhere {
    long number = 0;
    template <class Archive>
    void serialize(Archive&, unsigned);
};
class for_cereal {
public:
    explicit for_cereal(long number) : number_(number) {}
    void serialize(auto& archive, std::uint32_t) { archive.processImpl(number_); }

private:
    friend perdure::member_access;
    long number_;
};

struct timed_reply {
    long number = 0;
    long const& host;
    mutable long microseconds = 0;
    void serialize(auto& archive, unsigned) { archive& number; }
};
/// A machine whose process is killed after each life.
template <class Account = charging_account>
struct bank_machine : simulated_group<> {
    explicit bank_machine(simulation::options const& o = {}) : simulated_group(1, o)
    {
        charging_account::fee = 0;
        machines.add("a", [this](simulation::world const& w) {
            auto made = std::make_shared<state_type>(w, options);
            state = made.get();
            return made;
        });
    }

    error_code restart()
    {
        machines.kill("a");
        machines.restart("a");
        machines.run_for(1ms);
        error_code ec;
        std::tie(ec, report) =
            wait_for<durable_report>([&](auto done) { state->async_open(done); });
        return ec;
    }

    error_code pay(long amount)
    {
        return error_of([&](auto done) { state->async_execute(amount, done); });
    }

    using state_type = basic_durable<Account, long, simulation::world>;
    durable_options options{.directory = "state"};
    state_type* state = nullptr;
    durable_report report;
};

/// Machines whose program a test replaces.
struct deployment : simulated_group<> {
    struct process {
        std::shared_ptr<void> state;
        std::function<void(std::function<void(error_code)>)> pay;
        std::function<long()> balance;
        std::function<std::vector<health_problem>()> problems;
        std::function<void(std::function<void(error_code, snapshot_info)>)> snapshot;
    };

    /// One machine has a durable state, and several have a group.
    explicit deployment(member_id count) : is_group(count > 1)
    {
        install(count, [this](simulation::world const& w, replicated_options const& o) {
            return programs.contains(o.self) ? programs.at(o.self)(w, o) : nullptr;
        });
        machines.run_for(1ms);
    }

    /// Kills the machine's process, and starts this program.
    template <class Account, bool IsMember = false>
    void deploy(member_id id = 1)
    {
        programs[id] = [this](simulation::world const& w, replicated_options const& o) {
            auto const s = [&] {
                if constexpr (IsMember)
                    return std::make_shared<basic_replicated<Account, long, simulation::world>>(w,
                                                                                                o);
                else
                    return std::make_shared<basic_durable<Account, long, simulation::world>>(
                        w, durable_options{.directory = o.directory});
            }();
            s->async_open([this](error_code ec, auto const&) { opened = ec; });
            auto& state = *s;
            return std::make_shared<process>(process{
                s,
                [&state](auto done) {
                    state.async_execute(500L, [done](error_code ec, auto const&) { done(ec); });
                },
                [&state] { return state.state().balance; }, [&state] { return state.problems(); },
                [&state](auto done) {
                    if constexpr (!IsMember)
                        state.async_snapshot(done);
                }});
        };
        machines.kill(name(id));
        machines.restart(name(id));
        opened = errc::timed_out;
        machines.run_for(is_group ? 2s : 300ms);
    }

    process& at(member_id id = 1) { return *process_of<process>(id); }
    void pay(int count, member_id id = 1)
    {
        for (int i = 0; i != count; ++i)
            REQUIRE(!error_of(at(id).pay));
    }
    bool has(problem_kind kind, member_id id = 1)
    {
        return std::ranges::contains(at(id).problems(), kind, &health_problem::kind);
    }

    bool is_group;
    std::map<member_id, member_program> programs;
    error_code opened;
};

std::string hex_of(std::span<std::byte const> bytes)
{
    std::string text;
    for (auto const b : bytes)
        for (auto const shift : {4, 0})
            text += "0123456789abcdef"[std::to_integer<int>(b) >> shift & 15];
    return text;
}

} // namespace

TEST_CASE("replay: other results are refused, until the program accepts them", "[durable][sim]")
{
    bank_machine<> m;
    REQUIRE(!m.restart());
    for (int i = 0; i != 3; ++i)
        REQUIRE(!m.pay(500));
    REQUIRE(!m.restart());

    charging_account::fee = 3;
    CHECK(m.restart() == errc::wrong_type);
    CHECK_THAT(m.report.detail, Catch::Contains("commands 1 to 1") &&
                                    Catch::Contains("apply_version") &&
                                    Catch::Contains("accepts_changed_results"));
    m.options.accepts_changed_results = true;
    REQUIRE(!m.restart());
    m.machines.run_for(1s);
    m.options.accepts_changed_results = false;
    REQUIRE(!m.restart());
    CHECK(m.state->state().balance == 1491);
}

TEST_CASE("replay: a release with a higher apply_version may return another type", "[durable][sim]")
{
    deployment d(1);
    d.deploy<release<1, long>>();
    d.pay(20);

    // These two have changed the past, and have not raised their version.
    d.deploy<release<1, long, 3>>();
    CHECK(d.opened == errc::wrong_type);
    d.deploy<release<1, receipt, 3>>();
    CHECK(d.opened == errc::wrong_type);

    d.deploy<release<2, long>>();
    REQUIRE(!d.opened);
    CHECK(d.at().problems().empty());
    d.deploy<release<2, long, 3>>(); // It may be wrong, but that is not certain.
    REQUIRE(!d.opened);
    CHECK(d.has(problem_kind::results_changed));

    d.deploy<release<2, receipt>>();
    REQUIRE(!d.opened);
    CHECK(d.at().balance() == 10'000);
    d.pay(2);
    d.deploy<release<2, long>>(); // The log has the results of version 2 by now.
    CHECK(d.opened == errc::wrong_type);
    d.deploy<release<2, receipt>>();
    REQUIRE(!d.opened);
    CHECK(d.at().balance() == 10'994);
    CHECK(d.has(problem_kind::results_changed));
    REQUIRE(!d.error_of(d.at().snapshot));
    d.machines.run_for(1s);
    CHECK(d.at().problems().empty());
}

TEST_CASE("replay: members are not outvoted for the type of their results", "[replicated][sim]")
{
    deployment d(3);
    for (member_id id = 1; id <= 3; ++id)
        d.deploy<release<1, long>, true>(id);
    auto const works = [&d] {
        REQUIRE(!d.opened);
        for (member_id id = 1; id <= 3; ++id)
            d.pay(3, id);
        d.machines.run_for(5s);
        for (member_id id = 1; id <= 3; ++id) {
            CHECK(!d.has(problem_kind::outvoted, id));
            CHECK(!d.has(problem_kind::member_differs, id));
            CHECK(d.at(id).balance() == d.at(1).balance());
        }
    };
    works();
    SECTION("an upgrade, in which one member goes back")
    {
        d.deploy<release<2, receipt>, true>(1);
        works();
        d.deploy<release<1, long>, true>(1);
        works();
        for (member_id id = 1; id <= 3; ++id) {
            d.deploy<release<2, receipt>, true>(id);
            works();
        }
    }
    SECTION("other results of the same type still count")
    {
        d.deploy<release<2, long, 3>, true>(1);
        d.pay(3, 2);
        d.machines.run_for(5s);
        CHECK(d.has(problem_kind::outvoted, 1));
    }
}

TEST_CASE("replay: an unsaved member in a result refuses no opening", "[durable][sim]")
{
    bank_machine<counting_account> m;
    REQUIRE(!m.restart());
    REQUIRE(!m.pay(1));
    REQUIRE(!m.error_of(m.state->async_snapshot()));
    for (int i = 0; i != 3; ++i)
        REQUIRE(!m.pay(1));
    REQUIRE(!m.restart());
    CHECK(m.state->state().own.cents == 4);
    CHECK(m.state->problems().at(0).kind == problem_kind::results_changed);
}

TEST_CASE("replay: a digest calls no serialize, and still covers the members", "[durable][format]")
{
    CHECK(result_hash::of(compiled_elsewhere{1}) != result_hash::of(compiled_elsewhere{2}));
    CHECK(result_hash::of(for_cereal{1}) != result_hash::of(for_cereal{2}));
    using outcome = std::expected<std::vector<compiled_elsewhere>, for_cereal>;
    CHECK(result_hash::of(outcome(std::vector{compiled_elsewhere{1}})) !=
          result_hash::of(outcome(std::vector{compiled_elsewhere{2}})));
    CHECK(result_hash::of(outcome(std::unexpect, for_cereal{1})) !=
          result_hash::of(outcome(std::unexpect, for_cereal{2})));
}

TEST_CASE("replay: a digest reads no mutable member, reference or `get`", "[durable][format]")
{
    long const here = 1, there = 2;
    auto const hash = result_hash::of(timed_reply{5, here, 30});
    CHECK(hash == result_hash::of(timed_reply{5, there, 40}));
    CHECK(hash != result_hash::of(timed_reply{6, here, 30}));
    CHECK(result_hash::of(tuple_like{1}) == result_hash::of(tuple_like{2}));
}

TEST_CASE("replay: the digests of perdure 0.8 count unless the hash has changed",
          "[durable][format]")
{
    auto const difference = [](auto const& replayed, std::uint8_t apply_version) {
        auto record = detail::encode_durable_record({.apply = apply_version});
        detail::logged_digest{0, 1, 0, 3 * result_hash::of(5L)}.prepend_to(record);
        detail::result_sums sums;
        sums.check_up_to(2, 0);
        sums.add(1, result_hash::of(replayed));
        return sums.find_difference(2, record);
    };
    CHECK(!difference(5L, 1));
    CHECK(difference(6L, 1).value().apply_version == 1);
    CHECK(difference(6L, 2).value().apply_version == 2);
    CHECK(!difference(std::vector{receipt{5}}, 1));
    CHECK(!difference(std::pair(5L, std::expected<void, int>()), 1));
}

TEST_CASE("replay: a command that first throws there is not skipped", "[durable][sim]")
{
    bank_machine<> m;
    REQUIRE(!m.restart());
    REQUIRE(m.pay(-1) == errc::apply_threw);
    REQUIRE(!m.pay(2));
    REQUIRE(!m.pay(500));

    charging_account::fee = 3;
    CHECK(m.restart() == errc::apply_threw);
    CHECK(m.report.refused == 4);  // After a mark and a skip.
    m.options.skip_commands = {4}; // The later results change with it.
    REQUIRE(!m.restart());
    CHECK(m.state->state().balance == 497);
}

TEST_CASE("replay: a result whose class has a new version is not compared", "[durable][format]")
{
    auto const sums_of = [](auto const& result) {
        detail::result_sums sums;
        sums.check_up_to(1000, 0);
        for (position at = 1; at <= 256; ++at)
            sums.add(at, result_hash::of(std::vector{result}));
        return sums;
    };
    auto const is_refused = [&](auto const& first, auto const& replayed) {
        std::vector<std::byte> record;
        sums_of(first).take_digest(256, 1).value().prepend_to(record);
        return sums_of(replayed).find_difference(257, record).has_value();
    };
    CHECK(!is_refused(statement_of<0>{5}, statement_of<1>{5}));
    CHECK(!is_refused(statement_of<1>{5}, statement_of<1>{5}));
    CHECK(is_refused(statement_of<0>{5}, statement_of<0>{6}));
    CHECK(is_refused(statement_of<1>{5}, statement_of<1>{6}));
}

TEST_CASE("skips: a state that points into itself survives a rebuild", "[durable][sim]")
{
    bank_machine<pointing_account> m;
    REQUIRE(!m.restart());
    REQUIRE(!m.pay(5));
    REQUIRE(m.pay(-9) == errc::apply_threw);
    REQUIRE(m.state->state().current == &m.state->state().own);
    REQUIRE(!m.restart());
    REQUIRE(m.state->state().current == &m.state->state().own);
    CHECK(m.state->state().own.coins == 5);
}

TEST_CASE("skips: only the first rebuild replays a long log", "[durable][sim]")
{
    bank_machine<pointing_account> m;
    bool const has_snapshots = GENERATE(true, false);
    if (!has_snapshots)
        m.options.snapshot_every_bytes = 0;
    REQUIRE(!m.restart());
    constexpr long count = 20'000;
    REQUIRE(!m.error_of([&](auto done) {
        for (long i = 1; i != count; ++i)
            m.state->async_execute(1L, [](error_code) {});
        m.state->async_execute(1L, done);
    }));
    REQUIRE(m.pay(-2 * count) == errc::apply_threw);
    m.machines.run_for(1s);
    pointing_account::applied = 0;
    REQUIRE(m.pay(-3 * count) == errc::apply_threw);
    CHECK(pointing_account::applied == (has_snapshots ? 1 : count + 1));
    CHECK(m.state->state().own.coins == count);
}

TEST_CASE("skips: bad requests that all differ leave most of the time to the others",
          "[durable][sim]")
{
    simulation::options slow;
    slow.disk.sync_min = 100ms; // So a good command takes as long as a rebuild.
    long good = 0, bad = 0;
    error_code ended;
    bank_machine<> m(slow);
    REQUIRE(!m.restart());
    std::function<void(bool)> call = [&](bool is_bad) {
        m.state->async_execute(is_bad ? -++bad : 1, [&, is_bad](error_code ec, receipt const&) {
            if (ec == (is_bad ? errc::apply_threw : error_code()) && !ended)
                return call(is_bad);
            ended = ended ? ended : ec;
        });
        good += is_bad ? 0 : 1;
    };
    call(false);
    call(true);
    m.machines.run_for(100s);
    CHECK(!ended);
    CHECK(good > 400); // Of 1,000 without bad requests. Each waits for its mark.
    CHECK(bad > 30);
    CHECK(bad < 120);

    // An error that waits does not outlast a close.
    ended = errc::closed;
    std::vector<error_code> errors;
    for (long i = 1; i <= 20; ++i)
        m.state->async_execute(-1000 * i,
                               [&](error_code ec, receipt const&) { errors.push_back(ec); });
    m.machines.run_for(5s);
    REQUIRE(errors.size() < 20);
    REQUIRE(!m.error_of([&](auto done) { m.state->async_close(done); }));
    CHECK(errors == std::vector<error_code>(20, errc::apply_threw));
}

TEST_CASE("replay: the hash of a result ignores orders, addresses and rounding",
          "[durable][format]")
{
    std::unordered_map<int, std::string> small{{1, "a"}, {2, "b"}, {30, "c"}}, large(1000);
    large.insert(small.begin(), small.end());
    CHECK(result_hash::of(small) == result_hash::of(large));
    large[2] = "B";
    CHECK(result_hash::of(small) != result_hash::of(large));
    CHECK(result_hash::of(receipt{1, {"a", "b"}}) == result_hash::of(receipt{1, {"b", "a"}}));
    CHECK(result_hash::of(receipt{1, {"a"}}) != result_hash::of(receipt{1, {"b"}}));
    CHECK(result_hash::of(std::optional<int>()) != result_hash::of(std::optional(0)));
    using outcome = std::expected<int, int>;
    CHECK(result_hash::of(outcome(1)) != result_hash::of(outcome(2)));
    CHECK(result_hash::of(outcome(1)) != result_hash::of(outcome(std::unexpect, 1)));
    CHECK(result_hash::of(outcome(std::unexpect, 1)) != result_hash::of(outcome(std::unexpect, 2)));
    CHECK(result_hash::of(std::make_shared<int>(1)) == 0);
    int buffer = 1; // An array may have unused elements.
    CHECK(result_hash::of(boost::serialization::make_array(&buffer, 1)) == 0);
    CHECK(result_hash::of(std::pair(1, 0.1 + 0.2)) == result_hash::of(std::pair(1, 0.3)));
    CHECK(result_hash::of(0) == 0x9e3779b9e1000000); // Stored logs depend on it.
}

TEST_CASE("replay: the bytes of a digest and of a skip", "[durable][format]")
{
    std::vector<std::byte> record;
    detail::logged_digest{256, 258, 3, 4}.prepend_to(record);
    CHECK(hex_of(record) == "0f000000020100000000008002000000030000000400000000000000");
    CHECK(detail::stamp_of(record));
    record.clear();
    detail::logged_digest{256, 258, 3, 4, 5}.prepend_to(record);
    CHECK(hex_of(record) == "0f000100020100000000008002000005030000000400000000000000");
    CHECK(detail::stamp_of(record));
    CHECK(hex_of(skip_record{skip_record::step::vote, 2, 258}.encode()) ==
          "1f000300020000000201000000000000");
    CHECK(hex_of(skip_record{skip_record::step::mark, 2, 258}.encode()) ==
          "1f000400020000000201000000000005");
}

TEST_CASE("skips: a repeated bad request gets a tenth of the time, and others are never refused")
{
    auto const record = [](char const* text) {
        return detail::encode_durable_record({.command = as_bytes(std::string_view(text))});
    };
    auto const bad = record("bad"), good = record("good");
    detail::rebuild_budget budget;
    time_point const start{1h};
    std::chrono::milliseconds rebuilding{};
    for (auto now = start; now < start + 1000s; now += 100ms) {
        budget.advance(now);
        REQUIRE(!budget.refuses(good));
        if (budget.refuses(bad))
            continue;
        budget.charge(detail::rebuild_budget::identity_of(bad), now, now + 100ms);
        rebuilding += 100ms;
    }
    CHECK(rebuilding > 99s);
    CHECK(rebuilding < 102s);
}
