// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Besides cases by hand and a comparison with a checker that tries every order, recorded histories of others with a known
// verdict, which are not part of this project. The environment variable PERDURE_HISTORIES names the directory that holds them and
// their verdicts.tsv.

#include "support/catch.hpp"
#include "support/key_value.hpp"
#include "support/sanitized.hpp"
#include <perdure/simulation/history.hpp>
#include <perdure/simulation/linearizability.hpp>
#include <perdure/simulation/random.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <fstream>
#include <map>
#include <optional>
#include <sstream>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

using namespace perdure::simulation;
using test::key_value;

namespace {

using store_history = history<key_value::command, key_value::result>;
using store_operation = store_history::operation;
using ns = std::chrono::nanoseconds;

/// README's counter.
struct counter {
    long value = 0;
    long apply(long by) { return value += by; }
    bool operator==(counter const&) const = default;
};

/// A store as a whole, which says nothing that would help the search.
struct whole_store {
    std::map<std::string, key_value> values;
    key_value::result apply(key_value::command const& c) { return values[c.key].apply(c); }
    bool operator==(whole_store const&) const = default;
};

store_operation returned(int called, int ended, key_value::command c)
{
    return {0, std::move(c), ns(called), ns(ended), outcome::returned, {}};
}
store_operation returned(int called, int ended, key_value::command c, key_value::result result)
{
    return {0,         std::move(c),      ns(called),
            ns(ended), outcome::returned, std::optional<key_value::result>(std::move(result))};
}
store_operation open(int called, key_value::command c)
{
    return {0, std::move(c), ns(called), {}, outcome::unknown, {}};
}

linearizability judge(std::vector<store_operation> operations)
{
    store_history h;
    for (auto& o : operations)
        h.add(std::move(o));
    auto const verdict = check_linearizability<key_value>(h).verdict;
    CHECK(check_linearizability<whole_store>(h).verdict == verdict);
    return verdict;
}

constexpr auto holds = linearizability::holds;
constexpr auto violated = linearizability::violated;

key_value::command const look = key_value::get("x");
key_value::command put(std::string value)
{
    return key_value::put("x", std::move(value));
}
key_value::command swap(std::optional<std::string> expected, std::string desired)
{
    return key_value::compare_and_swap("x", std::move(expected), std::move(desired));
}

} // namespace

TEST_CASE("history: one line an operation", "[simulation][core]")
{
    ns now{12'500'000};
    history<key_value::command, key_value::result> h([&now] { return now; });
    auto const first = h.call(1, key_value::put("k", "a \"b\"\n"));
    auto const second = h.call(2, key_value::get("k"));
    auto const third = h.call(3, swap({}, "c"));
    h.call(4, key_value::append("k", "d"));
    now += std::chrono::microseconds(400);
    h.returned(first);
    h.returned(second, std::nullopt);
    h.had_no_effect(third);
    std::ostringstream text;
    text << h;
    CHECK(text.str() ==
          "client 1, 12.500 to 12.900 ms: put \"k\" \"a \\\"b\\\"\\x0a\"\n"
          "client 2, 12.500 to 12.900 ms: get \"k\" -> nothing\n"
          "client 3, from 12.500 ms: compare_and_swap \"x\" nothing \"c\", had no effect\n"
          "client 4, from 12.500 ms: append \"k\" \"d\", outcome unknown\n");

    struct silent {};
    history<std::variant<long, silent>, bool> other;
    other.returned(other.call(1, 7L), true);
    other.call(1, silent());
    text.str("");
    text << other;
    CHECK(
        text.str() ==
        "client 1, 0.001 to 0.002 ms: 7 -> true\nclient 1, from 0.003 ms: {..}, outcome unknown\n");
}

TEST_CASE("history: what is recorded keeps its order, also at one instant", "[simulation][core]")
{
    history<long, long> h([] { return ns(5); });
    auto const a = h.call(1, 1), b = h.call(2, 1);
    h.returned(b, 1);
    h.returned(a, 2);
    auto const c = h.call(1, 1);
    h.returned(c, 3);
    auto const& o = h.operations();
    CHECK(o[0].called <= o[1].ended);
    CHECK(o[1].called <= o[0].ended);
    CHECK(o[2].called > o[0].ended);
    CHECK(o[2].called > o[1].ended);
    CHECK(check_linearizability<counter>(h).ok());
    h.returned(h.call(2, 0), 2); // What it was before c.
    CHECK(check_linearizability<counter>(h).verdict == violated);
}

TEST_CASE("history: an operation ends once, and not before its call", "[simulation][core]")
{
    history<long, long> h, other;
    auto const call = h.call(1, 1);
    CHECK_THROWS_AS(other.returned(call, 1), std::logic_error);
    h.returned(call, 1);
    CHECK_THROWS_AS(h.returned(call, 1), std::logic_error);
    CHECK_THROWS_AS(h.had_no_effect(call), std::logic_error);
    CHECK_THROWS_AS(h.add({1, 1, ns(5), ns(4), outcome::returned, 1}), std::invalid_argument);
    CHECK(h.operations().size() == 1);
}

TEST_CASE("linearizability: small histories", "[simulation][core]")
{
    CHECK(judge({}) == holds);
    // Reads beside a write see it or not.
    CHECK(judge({returned(0, 10, put("100")), returned(2, 8, look, "100"),
                 returned(3, 7, look, std::nullopt)}) == holds);
    // Once seen, it stays.
    CHECK(judge({returned(0, 10, put("200")), returned(1, 3, look, "200"),
                 returned(4, 6, look, std::nullopt)}) == violated);
    // A stale read, and one of what nobody wrote.
    CHECK(judge({returned(0, 1, put("1")), returned(2, 3, put("2")), returned(4, 5, look, "1")}) ==
          violated);
    CHECK(judge({returned(0, 1, put("1")), returned(0, 5, look, "2")}) == violated);
    // Times that touch are concurrent, also where an operation takes none.
    CHECK(judge({returned(0, 5, put("1")), returned(5, 9, look, std::nullopt)}) == holds);
    CHECK(judge({returned(5, 5, put("1")), returned(5, 5, look, std::nullopt)}) == holds);
    CHECK(judge({returned(5, 5, put("1")), returned(6, 6, look, std::nullopt)}) == violated);
    // Of two that swap from the same value, one succeeds.
    CHECK(judge({returned(0, 5, swap({}, "1"), "1"),
                 returned(0, 5, swap({}, "2"), std::nullopt)}) == holds);
    CHECK(judge({returned(0, 5, swap({}, "1"), "1"), returned(0, 5, swap({}, "2"), "2")}) ==
          violated);
    // Keys are apart.
    CHECK(judge({returned(0, 1, key_value::append("a", "1")),
                 returned(2, 3, key_value::get("b"), std::nullopt)}) == holds);
    CHECK(judge({returned(0, 1, key_value::append("a", "1")),
                 returned(2, 3, key_value::get("a"), std::nullopt)}) == violated);
}

TEST_CASE("linearizability: outcomes", "[simulation][core]")
{
    // Unknown: at any later time, or never, but once.
    CHECK(judge({open(0, put("1")), returned(5, 6, look, std::nullopt),
                 returned(7, 8, look, "1")}) == holds);
    CHECK(judge({open(0, put("1")), returned(5, 6, look, std::nullopt),
                 returned(7, 8, look, std::nullopt)}) == holds);
    CHECK(judge({open(0, put("1")), returned(5, 6, look, "1"),
                 returned(7, 8, look, std::nullopt)}) == violated);
    CHECK(judge({open(7, put("1")), returned(5, 6, look, "1")}) == violated);
    CHECK(judge({open(0, key_value::append("x", "1")), returned(5, 6, look, "11")}) == violated);
    // Two of them between two that returned.
    CHECK(judge({open(0, key_value::append("x", "1")), open(0, key_value::append("x", "2")),
                 returned(5, 6, look, "21")}) == holds);
    // No effect: never.
    auto failed = open(0, put("1"));
    failed.outcome = outcome::no_effect;
    CHECK(judge({failed, returned(5, 6, look, "1")}) == violated);
    CHECK(judge({failed, returned(5, 6, look, std::nullopt)}) == holds);
}

TEST_CASE("linearizability: a report shows the part that is wrong", "[simulation][core]")
{
    history<key_value::command, key_value::result> h;
    for (char const* const key : {"fine", "wrong"}) {
        h.returned(h.call(1, key_value::put(key, "1")));
        h.returned(h.call(2, key_value::put(key, "2")));
    }
    h.returned(h.call(3, key_value::get("wrong")), "1");
    h.returned(h.call(1, key_value::get("fine")), "2");
    auto const report = check_linearizability<key_value>(h);
    CHECK_FALSE(report.ok());
    CHECK(report.order == std::vector<std::size_t>{2, 3});
    CHECK(report.misfit == 4);
    CHECK(to_string(report) == "not linearizable: nothing explains\n"
                               "  client 3, 0.009 to 0.010 ms: get \"wrong\" -> \"1\"\n"
                               "after 2 operations\n"
                               "  client 1, 0.005 to 0.006 ms: put \"wrong\" \"1\"\n"
                               "  client 2, 0.007 to 0.008 ms: put \"wrong\" \"2\"\n"
                               "where the answer is \"2\"");
}

TEST_CASE("linearizability: too few steps for one key say nothing of the others",
          "[simulation][core]")
{
    history<key_value::command, key_value::result> h;
    for (int i = 0; i != 20; ++i)
        h.returned(h.call(1, key_value::put("long", "1")));
    CHECK(to_string(check_linearizability<key_value>(h, 10)) ==
          "undecided: 20 operations, 10 steps");
    CHECK(check_linearizability<key_value>(h, 20).ok());
    h.returned(h.call(1, key_value::get("short")), "1");
    CHECK(check_linearizability<key_value>(h, 10).verdict == violated);
}

// ---- beside a checker that tries every order

namespace {

/// Whether the operations without a place can follow on `state`, in any order that the times allow.
bool explained(std::vector<store_operation> const& all, std::vector<bool> const& placed,
               whole_store const& state)
{
    bool done = true;
    for (std::size_t i = 0; i != all.size(); ++i)
        done = done && (placed[i] || all[i].outcome != outcome::returned);
    if (done)
        return true;
    for (std::size_t i = 0; i != all.size(); ++i) {
        bool next = !placed[i] && all[i].outcome != outcome::no_effect;
        for (std::size_t k = 0; k != all.size(); ++k)
            next = next && (placed[k] || all[k].outcome != outcome::returned ||
                            all[k].ended >= all[i].called);
        if (!next)
            continue;
        auto after = state;
        auto const result = after.apply(all[i].command);
        if (all[i].result && *all[i].result != result)
            continue;
        auto with = placed;
        with[i] = true;
        if (explained(all, with, after))
            return true;
    }
    return false;
}

key_value::command draw_command(random_stream& random)
{
    std::string const key(random.below(4) == 0 ? "b" : "a");
    auto const value = [&random] {
        return std::string(1, static_cast<char>('1' + random.below(2)));
    };
    switch (random.below(5)) {
    case 0:
        return key_value::put(key, value());
    case 1:
        return key_value::append(key, value());
    case 2:
        return key_value::compare_and_swap(
            key, random.below(2) == 0 ? std::optional(value()) : std::nullopt, value());
    default:
        return key_value::get(key);
    }
}

/// Operations on a right store, at drawn times; in half of the histories a result is then another one.
std::vector<store_operation> draw_operations(random_stream& random)
{
    std::vector<store_operation> all(2 + random.below(6));
    std::vector<std::pair<std::int64_t, std::size_t>> effects;
    for (std::size_t i = 0; i != all.size(); ++i) {
        auto& o = all[i];
        o.command = draw_command(random);
        auto const called = random.between(0, 9), effect = called + random.between(0, 3);
        o.called = ns(called);
        o.ended = ns(effect + random.between(0, 3));
        o.outcome = random.below(4) != 0   ? outcome::returned
                    : random.below(4) != 0 ? outcome::unknown
                                           : outcome::no_effect;
        if (o.outcome == outcome::returned ||
            (o.outcome == outcome::unknown && random.below(2) == 0))
            effects.emplace_back(effect, i);
    }
    std::ranges::sort(effects);
    whole_store store;
    for (auto const& [when, i] : effects) {
        auto result = store.apply(all[i].command);
        if (all[i].outcome == outcome::returned && random.below(8) != 0)
            all[i].result = std::move(result);
    }
    if (auto& o = all[random.below(all.size())]; random.below(2) == 0 && o.result)
        o.result = random.below(3) == 0 ? key_value::result()
                                        : std::string(1, static_cast<char>('1' + random.below(2)));
    return all;
}

/// The order that a report names fits, respects the times, and has no place for the misfit.
void check_report(linearizability_report const& report, std::vector<store_operation> const& all)
{
    whole_store state;
    std::vector<bool> placed(all.size());
    auto const next = [&](std::size_t i) {
        REQUIRE_FALSE(placed[i]);
        CHECK(all[i].outcome != outcome::no_effect);
        for (std::size_t k = 0; k != all.size(); ++k)
            CHECK((placed[k] || all[k].outcome != outcome::returned ||
                   all[k].ended >= all[i].called || all[k].command.key != all[i].command.key));
        placed[i] = true;
        auto const result = state.apply(all[i].command);
        return !all[i].result || *all[i].result == result;
    };
    for (auto const i : report.order)
        CHECK(next(i));
    CHECK_FALSE(next(report.misfit));
}

} // namespace

TEST_CASE("linearizability: the verdict of a checker that tries every order", "[simulation][core]")
{
    char const* const asked = std::getenv("PERDURE_SEEDS");
    std::uint64_t const seeds = asked != nullptr ? std::strtoull(asked, nullptr, 10)
                                : sanitized      ? 1'000
                                                 : 10'000;
    std::size_t linearizable = 0;
    for (std::uint64_t seed = 1; seed <= seeds; ++seed) {
        random_stream random(seed);
        auto const all = draw_operations(random);
        store_history h;
        for (auto const& o : all)
            h.add(o);
        bool const expected = explained(all, std::vector<bool>(all.size()), {});
        linearizable += expected;
        auto const report = check_linearizability<key_value>(h);
        auto const whole = check_linearizability<whole_store>(h);
        INFO("seed " << seed << "\n" << h << report);
        REQUIRE(report.verdict == (expected ? holds : violated));
        REQUIRE(whole.verdict == report.verdict);
        if (!expected) {
            check_report(report, all);
            check_report(whole, all);
        }
    }
    INFO(linearizable << " of " << seeds);
    CHECK(linearizable > seeds / 4);
    CHECK(linearizable < seeds - seeds / 8);
}

// ---- how far it reaches

TEST_CASE("linearizability: long histories take steps in proportion", "[simulation][core]")
{
    // Five clients that are always busy. One operation lasts from the first to the last moment.
    std::size_t const n = sanitized ? 2'000 : 20'000;
    history<long, long> h;
    auto const longest = h.call(9, 1);
    std::vector<history<long, long>::call_id> calls;
    counter service;
    for (std::size_t i = 0; i != n; ++i) {
        calls.push_back(h.call(i % 5, 1));
        if (i >= 4)
            h.returned(calls[i - 4], service.apply(1));
    }
    for (auto i = n - 4; i != n; ++i)
        h.returned(calls[i], service.apply(1));
    h.returned(longest, service.apply(1));
    auto const report = check_linearizability<counter>(h);
    INFO(report);
    CHECK(report.ok());
    CHECK(report.steps < 10 * n);
}

TEST_CASE("linearizability: unknown outcomes do not multiply", "[simulation][core]")
{
    // Any 20 of 40 equal commands took effect: there are 10^11 ways to choose them.
    history<long, long> h;
    for (int i = 0; i != 40; ++i)
        h.call(1, 1);
    h.returned(h.call(2, 1), 21);
    CHECK(check_linearizability<counter>(h).ok());
    h.returned(h.call(2, 1), 21);
    auto const report = check_linearizability<counter>(h);
    INFO(report);
    CHECK(report.verdict == violated);
    CHECK(report.steps < 2'000);

    // Values that nobody has read are passed over.
    history<key_value::command, key_value::result> store;
    for (int i = 0; i != 40; ++i) {
        store.call(1, put(std::to_string(i)));
        store.returned(store.call(2, put("a")));
        store.returned(store.call(2, look), "a");
    }
    CHECK(check_linearizability<key_value>(store).steps < 200);
    store.returned(store.call(2, look), "b");
    auto const found = check_linearizability<key_value>(store);
    INFO(found);
    CHECK(found.verdict == violated);
    CHECK(found.steps < 100'000);
}

// ---- recorded histories

namespace {

std::string directory()
{
    char const* const named = std::getenv("PERDURE_HISTORIES");
    return named != nullptr && std::ifstream(std::string(named) + "/verdicts.tsv") ? named : "";
}

/// One event of a log: who, what happened (":invoke", ":ok", ":fail" or ":info"), and what was asked or answered.
struct event {
    std::string process, type, function, key, value;
};

/// `INFO jepsen.util - 3 :invoke :cas [1 2]`, with tabs or blanks.
event parse_register(std::string const& line)
{
    event e;
    std::istringstream in(line);
    std::string skipped;
    in >> skipped >> skipped >> skipped >> e.process >> e.type >> e.function;
    std::getline(in >> std::ws, e.value);
    return e;
}

/// `{:process 9, :type :invoke, :f :append, :key "0", :value "x 9 0 y"}`
event parse_map(std::string const& line)
{
    auto const field = [&line](std::string const& name) {
        auto begin = line.find(":" + name + " ") + name.size() + 2;
        auto const text = line[begin] == '"';
        begin += text;
        return line.substr(begin, line.find_first_of(text ? "\"" : ",}", begin) - begin);
    };
    return {field("process"), field("type"), field("f"), field("key"), field("value")};
}

key_value::command command_of(event const& e)
{
    if (e.function == ":read" || e.function == ":get")
        return key_value::get(e.key);
    if (e.function == ":append")
        return key_value::append(e.key, e.value);
    if (e.function != ":cas")
        return key_value::put(e.key, e.value);
    auto const blank = e.value.find(' ');
    return key_value::compare_and_swap(e.key, e.value.substr(1, blank - 1),
                                       e.value.substr(blank + 1, e.value.size() - blank - 2));
}

store_history read_history(std::string const& name)
{
    store_history h;
    std::map<std::string, store_history::call_id> calls;
    std::ifstream file(directory() + "/" + name);
    for (std::string line; std::getline(file, line);) {
        auto const e = line.starts_with('{') ? parse_map(line) : parse_register(line);
        if (e.type == ":invoke") {
            calls[e.process] = h.call(std::strtoull(e.process.c_str(), nullptr, 10), command_of(e));
            continue;
        }
        auto const call = calls.at(e.process);
        auto const command = h.operations()[static_cast<std::size_t>(call)].command;
        bool const swaps = command.what == key_value::command::kind::compare_and_swap;
        if (e.type == ":ok" && command.what == key_value::command::kind::get)
            h.returned(call, e.value == "nil" || e.value.empty() ? key_value::result() : e.value);
        else if (e.type == ":ok" && swaps)
            h.returned(call, command.value);
        else if (e.type == ":ok")
            h.returned(call);
        else if (e.type == ":fail" && swaps)
            h.returned(call, std::nullopt);
        else if (e.type == ":fail")
            h.had_no_effect(call);
    }
    return h;
}

} // namespace

TEST_CASE("linearizability: recorded histories of etcd and of a map", "[simulation][core]")
{
    if (directory().empty()) {
        SKIP("PERDURE_HISTORIES names no directory with recorded histories");
    }
    std::size_t histories = 0, steps = 0;
    std::ifstream verdicts(directory() + "/verdicts.tsv");
    for (std::string name, verdict; verdicts >> name >> verdict; ++histories) {
        auto const h = read_history(name);
        CAPTURE(name);
        CHECK(h.operations().size() > 30);
        auto const report = check_linearizability<key_value>(h);
        INFO(report);
        CHECK(report.verdict == (verdict == "linearizable" ? holds : violated));
        steps += report.steps;
    }
    CHECK(histories > 50);
    CHECK(steps < 50'000);
}
