// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The text models of tools/availability.

#include "support/test_data.hpp"
#include "availability/simulated_failover.hpp"
#include "availability/support.hpp"
#include "tools/availability/model_objective.hpp"
#include "tools/availability/model_text.hpp"
#include <perdure/availability/downtime.hpp>
#include <perdure/availability/structure/cut_sets.hpp>
#include <perdure/availability/structure/diagram.hpp>

#include <fstream>
#include <iterator>
#include <string>
#include <string_view>
#include <vector>

using namespace perdure::availability;
using namespace perdure::tests;
using namespace std::chrono_literals;

namespace {

double down(std::string const& text)
{
    return diagram(tool::read_model(text).tree()).evaluate().yes;
}
std::string refused(std::string_view text)
{
    return message_of<tool::text_error>([&] { (void)tool::read_model(text).tree(); });
}
std::string const abc = "component a unavailability 0.1\n"
                        "component b unavailability 0.2\n"
                        "component c unavailability 0.3\n";
std::string repeat(std::string_view text, int times)
{
    std::string result;
    for (int i = 0; i < times; ++i) {
        result += text;
    }
    return result;
}

tool::objective_forecast forecast(double percent, std::string const& text)
{
    auto const m = tool::read_model(text);
    diagram const built(m.tree());
    return tool::forecast(percent, built, cut_sets::minimal(built), importances(built), &m);
}

} // namespace

TEST_CASE("model text: block diagrams and fault trees", "[availability]")
{
    CHECK_THAT(down(abc + "system = a & b & c"), WithinRel(1 - .9 * .8 * .7, 1e-14));
    CHECK_THAT(down(abc + "system = a | b | c # one suffices"), WithinRel(.006, 1e-14));
    CHECK_THAT(down(abc + "system = 2 of (a, b, c)"), WithinRel(.098, 1e-14));
    CHECK_THAT(down(abc + "system = a | b & c"), WithinRel(.1 * (1 - .8 * .7), 1e-14)); // & binds closer
    CHECK_THAT(down(abc + "system = (a | b) & c"), WithinRel(1 - (1 - .02) * .7, 1e-14));
    CHECK_THAT(down(abc + "top = a | b | c"), WithinRel(.496, 1e-14));
    CHECK_THAT(down(abc + "top = (a & b) | (b & c)"), WithinRel(.074, 1e-14));
    CHECK_THAT(down(abc + "top = (a & b) | (!a & c)"), WithinRel(.29, 1e-14));
    // A shared component is one, also through named formulas, in any order of lines.
    CHECK_THAT(down("system = x & y\nx = a | b\ny = a | c\n" + abc),
               WithinRel(.1 * (1 - .8 * .7), 1e-14));
    auto const m = tool::read_model(tool::whole_text("mission 2 hours\r\ncomponent x mtbf 99 h mttr 60 minutes\r\nsystem = x\r\n"));
    CHECK(m.mission == hours(2));
    CHECK_THAT(diagram(m.tree()).evaluate().yes, WithinRel(.01, 1e-14));
    CHECK_THAT(m.tree().events()[0].failures, WithinRel(1. / 99, 1e-14));
    CHECK(down("component caf\u00e9 probability 1.5 %\ntop = caf\u00e9") == 1.5 / 100);
    // Data are joined to the plan, which counts as half a failure.
    auto const learnt = tool::read_model(
        "component x mtbf 100 h mttr 1 h failures 4 repairs 4 up 500 h down 5 h\nsystem = x");
    CHECK_THAT(learnt.components[0].unit->failures().per_hour(), WithinRel(4.5 / 550, 1e-13));
    CHECK(learnt.components[0].learnt.has_value());
    // A planned repair time counts without an mtbf too: (1 h + 2 h) / 1.5 = 2 h.
    CHECK_THAT(down("component x mttr 4 h failures 1 repairs 1 up 100 h down 1 h\nsystem = x"),
               WithinRel(2. / 102, 1e-13));
}

TEST_CASE("model text: errors say the line and what is wrong", "[availability]")
{
    struct row {
        std::string text;
        char const* message;
    };
    for (auto const& r : std::vector<row>{
             {"", "line 1: the model says neither 'system = ...' nor 'top = ...'"},
             {abc + "system = a & d", "line 4: there is no component or formula 'd'"},
             {abc + "x = y\ny = a | x\nsystem = x", "line 4: 'x' is below itself"},
             {abc + "x = x & a\nsystem = a", "line 4: 'x' is below itself"},
             {abc + "a = b", "line 4: 'a' is declared in line 1 already"},
             {abc + "system = a\ntop = b", "line 5: there is a system or top in line 4 already"},
             {abc + "system = a &", "line 4: the line ends where a name, '(', '!' or 'k of (' is expected"},
             {abc + "system = (a", "line 4: the line ends where ')' is expected"},
             {abc + "system = a b", "line 4: 'b' where the end of the line is expected"},
             {abc + "system = 4 of (a, b, c)", "line 4: 'of' wants a whole number between 1 and 3 before it"},
             {abc + "system = 1.5 of (a, b, c)", "line 4: 'of' wants a whole number between 1 and 3 before it"},
             {abc + "system = a % b", "line 4: the character '%' means nothing"},
             {"component x mtbf 1,5 h", "line 1: '1,5' has a comma; write numbers with a point for decimals and nothing between thousands"},
             {"component x mtbf 12,500.5 h", "line 1: '12,500.5' has a comma; write numbers with a point for decimals and nothing between thousands"},
             {"component x mtbf 1 000 h", "line 1: '000' where a unit of time (ms, s, min, h, d, y) is expected"},
             {abc + "of = a", "line 4: 'of' is a word of the language and no name"},
             {"component x mtbf -1 h", "line 1: a time must be finite and at least 0"},
             {"component x mtbf 1", "line 1: the line ends where a unit of time (ms, s, min, h, d, y) is expected"},
             {"component x mtbf 1e999 h", "line 1: '1e999 h' is no number that a double can hold"},
             {"component x mtbf 0 h", "line 1: component 'x' has an mtbf of 0"},
             {"component x mtbf 1 h mttr 0 s", "line 1: component 'x' has an mttr of 0"},
             {"component x", "line 1: component 'x' needs an mtbf, an availability, an unavailability, or data"},
             {"component x unavailability 1.1", "line 1: component 'x': unavailability must lie in [0, 1], or be a percentage with the sign %"},
             {"component x unavailability 0 mtbf 1 h", "line 1: component 'x' has both an unavailability and times; only an mttr may stand beside it"},
             {"component x mtbf 1 h mtbf 2 h", "line 1: component 'x' has two of mtbf"},
             {"component x failures 3", "line 1: component 'x' needs all of failures, repairs, up and down, or none of them"},
             {"component x failures 0 repairs 0 up 9 h down 0 h",
              "line 1: component 'x' has seen no failure or no repair, so it needs an mtbf and mttr as a plan"},
             {"component x colour 3", "line 1: 'colour' where mtbf, mttr, availability, unavailability, probability, count, common, failures, repairs, up or down is expected"},
             {"component x availability 99.95", "line 1: component 'x': availability must lie in [0, 1], or be a percentage with the sign %"},
             {"component x availability 0% mttr 1 h", "line 1: component 'x' is always down, so it can have no mttr"},
             {"component x availability 99% count 2.5", "line 1: component 'x' needs a whole count from 1 to 1000"},
             {"component x availability 99% common 1%", "line 1: component 'x' has a common cause, so it needs a count of at least 2"},
             {"component x-2 mtbf 1 h\ncomponent x mtbf 1 h count 2", "line 2: 'x-2' is declared in line 1 already"},
             {"component x mtbf 1 h count 3\nsystem = x", "line 2: 'x' has a count of 3; write '1 of (x)' up to '3 of (x)', or name one part, as in 'x-1'"},
             {"component x mtbf 1 h count 3\nsystem = 4 of (x)", "line 2: 'of' wants a whole number between 1 and 3 before it"},
             {abc + "system = majority(a, b, c)", "line 4: 'majority' stands before '('; allowed there are failover, election and 'k of'"},
             {abc + "system = failover(a, b)", "line 4: the line ends where a time such as 'takes 60 s' is expected"},
             {abc + "system = failover(a) takes 1 s", "line 4: a failover or an election needs at least two members; list them, or give the component a count"},
             {abc + "system = failover(a, b) takes 1 s fails 1% then 0 s", "line 4: the time after 'then' must be more than 0"},
             {abc + "system = failover(a, b) takes 1 s", "line 4: the number of failovers depends on how often 'a' fails; add its mttr"},
         }) {
        CAPTURE(r.text);
        CHECK(refused(r.text) == r.message);
    }
}

TEST_CASE("model text: hostile texts are refused, not suffered", "[availability]")
{
    int const deep = 100'000;
    CHECK(refused(abc + "system = " + repeat("(", deep) + "a" + repeat(")", deep)) ==
          "line 4: formulas may be nested 200 deep; name a part of this one");
    CHECK(refused(abc + "system = " + repeat("!", deep) + "a") ==
          "line 4: formulas may be nested 200 deep; name a part of this one");
    CHECK(refused(std::string("system = a\0b", 12)) == "line 1: the byte 0 means nothing");
    // A chain of formulas, each twice the one before: a small diagram, whatever it would be written out.
    std::string chain = abc + "f0 = a | b\n";
    int const long_chain = 5000;
    for (int i = 1; i <= long_chain; ++i) {
        auto const before = "f" + std::to_string(i - 1);
        chain += "f" + std::to_string(i) + " = (" + before + " & c) | " + before + "\n";
    }
    CHECK_THAT(down(chain + "system = f" + std::to_string(long_chain)), WithinRel(.02, 1e-14));
}

TEST_CASE("model text: any truncation or changed byte is read or refused with a line",
          "[availability]")
{
    std::string const good = abc +
                             "component d mtbf 720 h mttr 10 min failures 2 repairs 2 up 9 d down 1 h\n"
                             "x = 2 of (a, b, !c) # two\n"
                             "component e count 2 availability 99% mttr 1 h common 2%\n"
                             "y = failover(e) takes 9 s fails 1% then 1 h\n"
                             "mission 3 h\nsystem = (x | d) & a & y\n";
    REQUIRE(refused(good).empty());
    std::size_t seen = 0;
    auto const attempt = [&](std::string const& text) {
        try {
            auto const u = down(text);
            REQUIRE((u >= 0 && u <= 1.0000000000001));
        } catch (tool::text_error const& e) {
            REQUIRE(std::string_view(e.what()).starts_with("line "));
            ++seen;
        }
    };
    for (std::size_t n = 0; n < good.size(); ++n) {
        attempt(good.substr(0, n));
        for (int byte = 0; byte < 256; byte += n % 8 == 0 ? 1 : 5) {
            auto text = good;
            text[n] = static_cast<char>(byte);
            attempt(text);
        }
        attempt(std::string(good).erase(n, 1));
    }
    CHECK(seen > 2 * good.size());
    // Words of the language in any order.
    std::vector<std::string> const words{"component", "a",    "b",  "mtbf", "mttr", "1",  "0",
                                         "1e300",     "h",    "ms", "=",    "&",    "|",  "!",
                                         "(",         ")",    ",",  "of",   "top",  "\n", "system",
                                         "failures",  "repairs", "up", "down", "2", "1e-300"};
    for (std::uint64_t seed = 1; seed <= 3000; ++seed) {
        CAPTURE(seed);
        random_numbers random(seed);
        std::string text = "component a mtbf 1 h mttr 1 s\n";
        for (auto n = random.below(40); n > 0; --n) {
            text += words[random.below(words.size())] + " ";
        }
        attempt(text);
        attempt(text + "\nsystem = a");
    }
}

TEST_CASE("model text: the examples are what their comments say", "[availability]")
{
    auto const file = [](char const* name) {
        std::ifstream in(std::string(test_data) + "/../../tools/availability/" + name);
        return std::string{std::istreambuf_iterator<char>(in), {}};
    };
    auto const tiers = tool::read_model(file("three_tiers.txt"));
    CHECK(tiers.works);
    CHECK(cut_sets::minimal(diagram(tiers.tree())).count() == 8);
    auto const loss = tool::read_model(file("data_loss.txt"));
    CHECK_FALSE(loss.works);
    CHECK(cut_sets::minimal(diagram(loss.tree())).count() == 3);
}

TEST_CASE("model text: availabilities, counts and common causes", "[availability]")
{
    CHECK_THAT(down("component a availability 99.95%\nsystem = a"), WithinRel(5e-4, 1e-12));
    auto const quoted = tool::read_model("component a availability 0.99 mttr 1 h\nsystem = a");
    CHECK_THAT(quoted.tree().events()[0].failures, WithinRel(1. / 99, 1e-12));

    std::string const three = "\ncomponent a unavailability 0.1 count 3";
    CHECK_THAT(down("system = 2 of (a)" + three), WithinRel(.028, 1e-14));
    CHECK_THAT(down("system = a-1 & a-3" + three), WithinRel(.19, 1e-14));
    CHECK_THAT(down("system = 1 of (a, b)\ncomponent b unavailability 0.5" + three), WithinRel(5e-4, 1e-14));
    auto const shared = majority_of(3, unavailability(0.1)).beta_10_percent.value();
    CHECK_THAT(down("system = 2 of (a)" + three + " common 10%"), WithinRel(shared, 1e-14));
    CHECK_THAT(down("top = 2 of (a)" + three + " common 10%"), WithinRel(shared, 1e-14));
    // The new words remain allowed as names.
    CHECK_THAT(down("component failover probability 0.5\ncomponent count probability 0.5\n"
                    "election = failover & count\ntop = election"), WithinRel(.25, 1e-14));
}

TEST_CASE("model text: failovers and elections", "[availability]")
{
    two_state const node(mtbf(days(90)), mttr(2h));
    auto const group = [](int count, std::string const& formula) {
        return down("component db mtbf 90 d mttr 2 h count " + std::to_string(count) + "\n" + formula);
    };
    for (std::string const top : {"system = ", "top = "}) {
        CHECK_THAT(group(2, top + "failover(db) takes 60 s"), WithinRel(failover_pair(node, {60s}).value(), 1e-12));
        CHECK_THAT(group(2, top + "failover(db-2, db-1) takes 60 s fails 5% then 30 min"),
                   WithinRel(failover_pair(node, {60s, 0.05, 30min}).value(), 1e-5));
        CHECK_THAT(group(4, top + "election(db) takes 2 s"), WithinRel(majority_with_election(4, node, {2s}).value(), 1e-12));
        CHECK_THAT(group(2, top + "failover(db) takes 0 s"), WithinRel(parallel({node, node}).value(), 1e-12));
    }
    // A part that both members need causes no failover, so it needs no rate.
    std::string const power = "component power availability 99%\nsystem = ";
    CHECK_THAT(group(2, power + "failover(power & db-1, power & db-2) takes 60 s"),
               WithinRel(group(2, power + "power & failover(db) takes 60 s"), 1e-12));
    // A member's zone causes failovers too: 1 / 400 h and 1 / 100 h make 1 / 80 h.
    auto const zoned = tool::read_model("component zone mtbf 400 h mttr 1 h count 2\ncomponent db mtbf 100 h mttr 1 h count 2\n"
                                        "system = failover(zone-1 & db-1, zone-2 & db-2) takes 1 min").tree();
    CHECK_THAT(zoned.events()[zoned.event("system:failover")].failures, WithinRel(1. / 80, 1e-12));
    CHECK_THAT(group(4, "system = failover(db-1, db-2) takes 1 h & failover(db-3, db-4) takes 1 s"),
               WithinRel(series({failover_pair(node, {1h}), failover_pair(node, {1s})}).value(), 1e-12));

    random_numbers random(1);
    simulated_failover unequal{{{400, 1}, {50, 0.5}}, 1, 0.25};
    CHECK_THAT(down("component a mtbf 400 h mttr 1 h\ncomponent b mtbf 50 h mttr 30 min\n"
                    "system = failover(a, b) takes 15 min"),
               WithinRel(unequal.downtime(1e7, random) / 1e7, 0.03));
}

TEST_CASE("model text: common causes keep a large election small", "[availability]")
{
    auto const nodes = [](std::string const& members) {
        std::string const rest = " mtbf 30 d mttr 1 h count 100 common 2%\n";
        auto const m = tool::read_model("component a" + rest + "component b" + rest +
                                        "system = election(" + members + ") takes 2 s");
        return diagram(m.tree(), {.nodes_max = 100'000}).nodes();
    };
    CHECK(nodes("a") == 0);
    CHECK(nodes("a, b") < 30'000);
}

TEST_CASE("model text: likely mistakes get a note", "[availability]")
{
    using notes = std::vector<std::string>;
    CHECK(tool::read_model(abc + "x = a | b\nsystem = x & c & a").notes.empty());
    CHECK(tool::read_model(abc + "x = a | b\nsystem = a & c").notes ==
          notes{"line 2: 'system' does not use the component 'b'"});
    auto const twice = tool::read_model(abc + "system = 2 of (a, b, a, a) & c").notes;
    REQUIRE(twice.size() == 1);
    CHECK(twice[0].starts_with("line 4: 'a' occurs twice in one list"));
}

TEST_CASE("model text: the chance of missing an objective", "[availability]")
{
    for (double const hours_up : {7200., 720., 1., 0.01}) { // up to 72 000 outages a month
        two_state const unit(mtbf(hours(hours_up)), mttr(hours(hours_up / 1000)));
        auto const result = forecast(99.9, "component a mtbf " + std::to_string(hours_up) + " h mttr " +
                                               std::to_string(3.6 * hours_up) + " s\nsystem = a");
        CHECK(result.met);
        CHECK_THAT(result.periods.at(0).missed, WithinAbs(downtime(unit, days(30)).misses(unavailability(1e-3)).value(), 1e-6));
        CHECK_THAT(result.periods.at(1).missed, WithinAbs(downtime(unit, days(90)).misses(unavailability(1e-3)).value(), 1e-6));
    }

    // Many short outages and a few long ones: their mean length alone would give 5.7 %.
    std::string const pair = "component db mtbf 90 d mttr 2 h count 2\n"
                             "system = failover(db) takes 60 s fails 5% then 30 min";
    random_numbers random(1);
    simulated_failover group{{{2160, 2}, {2160, 2}}, 1, 1. / 60, 0.05, 0.5, true};
    int missed = 0;
    constexpr int months = 300'000;
    for (int i = 0; i != months; ++i)
        missed += group.downtime(720, random) > 720e-4 ? 1 : 0;
    auto const result = forecast(99.99, pair);
    CHECK_THAT(result.periods.at(0).missed, WithinRel(1. * missed / months, 0.04));
    CHECK(result.met);
    CHECK_FALSE(forecast(99.999, pair).met);

    // Of 780 pairs, only some are listed. The rest must not count as outages of the long kind.
    std::string const many = "component a mtbf 1 h mttr 2 s count 40\ncomponent b mtbf 100000 h mttr 50 h\n"
                             "system = 39 of (a) & b";
    CHECK_THAT(forecast(99.9, many).periods.at(0).missed, WithinRel(720 / 1e5, 0.03));

    auto const quoted = forecast(99.95, "component a availability 99.95%\nsystem = a");
    CHECK(quoted.met);
    CHECK(quoted.periods.empty());
    CHECK(quoted.unknown.starts_with("'a' has no mttr"));
}

TEST_CASE("model text: the changes that help most", "[availability]")
{
    auto const pair = [](char const* failures, char const* rest) {
        return std::string("component db count 2 mttr 2 h mtbf ") + failures + "\nsystem = failover(db) takes " + rest;
    };
    auto const all = forecast(99.99, pair("90 d", "60 s fails 5% then 30 min")).improvements;
    REQUIRE(all.size() == 4);
    CHECK(all[0].change == "halve the failures of db");
    CHECK_THAT(all[0].down, WithinRel(down(pair("180 d", "60 s fails 5% then 30 min")), 1e-12));
    CHECK(all[1].change == "halve the chance that system:failover fails");
    CHECK_THAT(all[1].down, WithinRel(down(pair("90 d", "60 s fails 2.5% then 30 min")), 1e-12));
    CHECK(all[2].change == "halve the time of system:failover");
    CHECK_THAT(all[2].down, WithinRel(down(pair("90 d", "30 s fails 5% then 30 min")), 1e-12));
    CHECK(all[3].change == "halve the mttr of db");
    CHECK(forecast(99, abc + "system = a & b & c").improvements.at(0).change == "halve the downtime of c");
}
