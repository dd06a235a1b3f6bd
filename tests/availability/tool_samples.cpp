// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Histories that show what they cover: logs of monitors, tables of checks, and Prometheus's answers.

#include "availability/support.hpp"
#include "tools/availability/budget_chart.hpp"
#include "tools/availability/period_question.hpp"

#include <chrono>
#include <sstream>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

using namespace perdure::tests;
using namespace std::chrono_literals;
using std::chrono::sys_days;
using std::chrono::year;

namespace {

using action = tool::row_filter::action;
constexpr tool::time_point december = sys_days(year(2026) / 12 / 18);

/// Judges November 2026, unless the question has a rolling period.
tool::period_report judged(tool::period_question q, tool::time_point now = december)
{
    q.percent = 99.9;
    if (!q.last)
        q.when = tool::period{year(2026) / 11};
    return tool::judge(q, now, now);
}
tool::period_report report(std::string const& text,
                           std::vector<tool::row_filter> const& filters = {})
{
    return judged({.incidents = text, .filters = filters});
}
std::string not_judged(std::string const& text)
{
    return message_of<std::invalid_argument>([&] { (void)report(text); });
}
std::string printed(tool::period_report const& r,
                    decltype(tool::print_period)* print = tool::print_period)
{
    std::ostringstream out;
    print(r, out);
    return out.str();
}
bool has(std::string const& text, std::string_view part)
{
    UNSCOPED_INFO(text);
    return text.find(part) != std::string::npos;
}

/// A check every 5 minutes from 2026-11-03 14:00. Null is a missing row.
std::string checks(std::string text, std::vector<char const*> const& results)
{
    tool::time_point at = sys_days(year(2026) / 11 / 3) + 14h;
    for (auto const* result : results) {
        if (result != nullptr)
            text += "\n" + tool::detail::iso_time(at) + "," + result;
        at += 5min;
    }
    return text;
}
/// A point every minute from 2026-11-03 14:00 UTC.
std::string series(std::string const& labels, std::vector<char const*> const& values)
{
    std::string points;
    long long at = 1793714400;
    for (auto const* value : values) {
        if (value != nullptr)
            points += (points.empty() ? "[" : ",[") + std::to_string(at) + ",\"" + value + "\"]";
        at += 60;
    }
    return R"({"metric":{)" + labels + R"(},"values":[)" + points + "]}";
}
std::string answer(std::string const& all)
{
    return R"({"status":"success","data":{"resultType":"matrix","result":[)" + all + "]}}";
}

} // namespace

TEST_CASE("history: the availability that was reached", "[availability]")
{
    auto const met = report("start,minutes\n2026-11-03 14:00,31\n");
    CHECK(printed(met).starts_with("yes: 99.9 % is met in November 2026, with 31.0 min down of "
                                   "43.2 min allowed; 99.928 % reached\n\n"));
    CHECK(has(printed(met, tool::print_period_json), "\"reached_percent\":9.992824074"));
    // A miss by one second is not rounded up to the objective.
    CHECK(has(printed(report("start,duration\n2026-11-03 14:00,0:43:13\n")), "; 99.899 % reached"));
    CHECK(has(printed(report("start,duration\n2026-11-03 14:00,0:00:01\n")),
              "; 99.999961 % reached"));
    CHECK(has(printed(report("start,end\n")), "; 100 % reached\n"));
}

TEST_CASE("history: a monitor's log is judged only where it has watched", "[availability]")
{
    std::string const rows =
        "Up,2026-11-22 11:40,13700\nDown,2026-11-22 11:20,20\nUp,2026-11-21 00:00,2120\n";
    auto const late = report("event,start,minutes\n" + rows);
    CHECK(late.watched == 240h);
    CHECK(late.budget == 14min + 24s);
    CHECK(has(printed(late), "no: 99.9 % is missed"));
    CHECK(has(printed(late), "99.861 % reached in the 33.3 % of the time that was watched; the "
                             "file covers only 2026-11-21 00:00 to 2026-12-01 00:00\n"));
    auto const paused = "event,start,minutes\n" + rows + "Paused,2026-11-11 00:00,14400\n";
    CHECK(printed(report(paused)).starts_with("not proven: "));
    CHECK(report(paused).most == 240h + 20min);
    CHECK(judged({.incidents = paused, .gaps = tool::gap_choice::ignored}).budget == late.budget);
    auto const whole = report("event,start,minutes\n" + rows + "Up,2026-10-31 00:00,30240\n");
    CHECK(whole.unwatched.empty());
    CHECK(whole.met());
    CHECK(
        judged({.incidents = "event,start,minutes\n" + rows, .gaps = tool::gap_choice::up}).met());
    // An unreadable length reaches to the next row.
    CHECK(report("event,start,minutes\n" + rows + "Up,2026-10-31 00:00,long\n").unwatched.empty());
    // A filter on the status changes what is down, and not what was watched.
    CHECK(report("event,start,minutes\n" + rows, {tool::read_filter(action::only, "event=down")})
              .watched == 240h);
    CHECK(report("status,start,minutes\n1,2026-11-03 14:00,60\n0,2026-11-03 15:00,5\n1,2026-11-03 "
                 "15:05,55\n",
                 {tool::read_filter(action::only, "status=0")})
              .watched == 2h);
    // Rounded lengths leave no gaps, and the last row lasts.
    CHECK(report("event,start,minutes\nUp,2026-11-30 22:00,59\nDown,2026-11-30 "
                 "22:59:40,1\nUp,2026-11-30 23:01,\n")
              .watched == 2h);
    CHECK(report("event,start,minutes\nDown,2026-11-03 14:00,5\nPaused,2026-11-03 14:05,1440\n")
              .watched == 696h);
    CHECK(has(not_judged("event,start,minutes\nUp,2026-10-03 14:00,60\n"),
              "the file covers none of the month"));
}

TEST_CASE("history: a log is judged from its first row to its last", "[availability]")
{
    std::string const titles = "event,start,minutes\n", before = "Up,2026-10-31 00:00,36000\n",
                      down = "Down,2026-11-25 00:00,20\n", after = "Up,2026-11-25 00:20,\n";
    for (auto const& [rows, note] : std::vector<std::pair<std::string, std::string>>{
             {down + after, "covers only 2026-11-25 00:00 to 2026-12-01 00:00"},
             {before + down, "covers only 2026-11-01 00:00 to 2026-11-25 00:20"},
             {before + down + "Up,2026-11-25 00:20,ongoing\n", "to 2026-11-25 00:20"},
             {"Up,2026-10-31,36000\n" + down + after, "covers only 2026-11-25 00:00 to"},
             {"Started,2026-10-31 00:00,36000\n" + down + after, " reached\n\n"},
             {"Down,2026-10-30 23:00,60\n" + before + down + after, " reached\n\n"},
             {"Up,2026-10-31 00:00,35000\n" + down + after, "not proven: "},
             // Another monitor may be down while it is paused.
             {before + down + after + "Paused,2026-11-26 00:00,\n", "not proven: "},
             {"Paused,2026-11-02 00:00,40000\n" + down, "not proven: "}}) {
        CAPTURE(rows);
        auto const r = report(titles + rows);
        CHECK(judged({.incidents = titles + rows, .gaps = tool::gap_choice::up}).met());
        CHECK(r.down == 20min);
        CHECK(has(printed(r), note));
    }
    // Without downtime, the clock of the windows does not matter.
    CHECK(judged({.incidents = titles + before,
                  .maintenance = {{"windows", "start,minutes\n2026-11-05T01:00Z,60\n"}}})
              .met());
}

TEST_CASE("history: filters choose a monitor's rows, or its outages", "[availability]")
{
    std::string const log = "event,start,minutes,monitor,reason\n"
                            "Up,2026-10-01 00:00,90000,blog,OK\n"
                            "Up,2026-11-21 00:00,1440,shop,OK\n"
                            "Down,2026-11-22 00:00,1440,shop,Slow\n"
                            "Up,2026-11-23 00:00,1440,shop,OK\n"
                            "Down,2026-11-24 00:00,10,shop,Timeout\n"
                            "Up,2026-11-24 00:10,,shop,OK\n";
    for (auto const& outages : {tool::read_filter(action::except, "reason=slow"),
                                tool::read_filter(action::only, "reason=timeout")}) {
        auto const r = report(log, {tool::read_filter(action::only, "monitor=shop"), outages});
        CHECK(r.watched == 240h);
        CHECK(r.down == 10min);
    }
    // A status that is left out does not turn a list of incidents into a log.
    std::string const list = "start,minutes,status\n2026-11-03 14:00,30,degraded\n"
                             "2026-11-03 14:30,10,outage\n2026-11-03 14:40,30,degraded\n";
    CHECK(report(list, {tool::read_filter(action::only, "status=outage")}).watched == 720h);
    CHECK(report(list, {tool::read_filter(action::except, "status=degraded")}).watched == 720h);
}

TEST_CASE("history: a list of incidents covers the whole period", "[availability]")
{
    for (char const* list :
         {"start,minutes\n2026-11-03 14:00,10\n",
          "event,start,minutes\nDown,2026-11-03 14:00,5\nDown,2026-11-03 14:05,5\n",
          // Here "up" only marks an outage's end.
          "event,start,minutes\nDown,2026-11-03 14:00,10\nUp,2026-11-03 14:10,0\n"}) {
        CAPTURE(list);
        CHECK(report(list).watched == 720h);
        CHECK(report(list).down == 10min);
    }
    CHECK(report("status,start,end\nresolved,2026-11-03 14:00,2026-11-03 14:10\nopen,2026-11-03 "
                 "14:10,\n",
                 {tool::read_filter(action::only, "status=resolved")})
              .watched == 720h);
}

TEST_CASE("history: a status of unknown meaning lies between the bounds", "[availability]")
{
    auto const with = [](std::string const& minutes) {
        return "start,minutes,status\n2026-11-03 14:00," + minutes +
               ",Outage\n2026-11-05 14:00,9,Degraded\n";
    };
    CHECK(printed(report(with("90")))
              .starts_with(
                  "no: 99.9 % is missed in November 2026, with 90.0 min down (at most 99.0 min)"));
    CHECK(report(with("34")).met());
    auto const open = printed(report(with("35")));
    CHECK(open.starts_with("not proven: "));
    CHECK(has(open, "--except 'status=Degraded'\n"));
    CHECK(has(open, "  unclear     'Degraded' in 1 row\n"));
    CHECK(report(with("35"), {tool::read_filter(action::except, "status=Degraded")}).met());
    CHECK(report(with("35"), {tool::read_filter(action::only, "status=*")}).missed());
}

TEST_CASE("history: a table of checks", "[availability]")
{
    auto const r = report(checks(
        "Time,Result", {"up", "up", "down", "down", "up", nullptr, nullptr, "up", "", "down"}));
    CHECK(r.down == 15min);
    CHECK(r.incidents == 2);
    CHECK(r.watched == 35min);
    CHECK(r.unwatched.size() == 4);
    CHECK(r.most == 30min);
    CHECK(report(checks("timestamp,success", {"1", "1.0", "0.0"})).down == 5min);
    CHECK(report(checks(R"("Time","up{job=""shop""}")", {"1", "1", "0"})).down == 5min);
    CHECK(report("Date;Time;Status\n3.11.2026;14:02;down\n3.11.2026;14:01;up\n3.11.2026;14:00;up\n")
              .down == 1min);
    CHECK(judged({.incidents = checks("seen,duration,outcome", {"1 s,up", "1 s,up", "9 s,down"}),
                  .columns = {.start = "seen", .result = "outcome"}})
              .down == 5min);
    CHECK(has(not_judged(checks("timestamp,duration,status", {"1 s,up", "1 s,up", "9 s,down"})),
              "--columns 'result=status', and for incidents --columns 'duration=duration'"));
    CHECK(
        has(not_judged(checks("timestamp,code,duration", std::vector<char const*>(100, "200,1 s"))),
            "--columns 'result=TITLE'"));
    CHECK(report(checks("time,up,web-2", {"1,1", "1,1", "1,0"})).most == 5min);
    CHECK(report(checks("time,up", {"1", "1", "0.5", "null", "80 %"})).down == 210s);
    CHECK(report(checks("time,up", {"1", "1", "NaN"})).watched == 10min);
    CHECK(report(checks("", {"up", "up", "down"})).watched == 15min);
    CHECK(report(checks("time,status,reason", {"up,OK", "up,OK", "down,slow"})).down == 5min);

    std::vector const failed{tool::read_filter(action::only, "result=fail")};
    CHECK(report(checks("time,result", {"pass", "pass"}), failed).down == 0min);
    CHECK(report(checks("time,result", {"pass", "pass", "fails"}), failed).most == 5min);

    // The monitor was off for an hour between two failures.
    std::vector<char const*> paused(20, nullptr);
    paused[0] = paused[1] = paused[2] = paused[18] = paused[19] = "down";
    CHECK(report(checks("time,status", paused)).down == 25min);
    CHECK(report(checks("time,status", paused)).most == 100min);

    auto const codes = checks("time,status", {"200", "204", "503", "timeout", "200", "200"});
    CHECK(has(not_judged(codes), "'200' in the column 'status' may or may not be downtime"));
    CHECK(has(not_judged(checks("time,result", {"0", "0", "1"})), "may or may not be downtime"));
    CHECK(report(codes, {tool::read_filter(action::except, "status=2*")}).down == 10min);
    auto const errors = tool::read_filter(action::only, "status=5*");
    CHECK(report(codes, {errors}).most == 10min);
    auto const chosen =
        report(codes, {errors, tool::read_filter(action::except, "status=timeout")});
    CHECK(chosen.down == 5min);
    CHECK(chosen.watched == 30min);
    auto const planned = report(checks("time,status", {"up", "up", "work", "down"}),
                                {tool::read_filter(action::maintenance, "status=work")});
    CHECK(planned.down == 5min);
    CHECK(planned.maintenance.value_or(0min) == 5min);

    auto const two = checks("time,site,status", {"shop,up", "shop,up", "shop,down"}) +
                     checks("", {"blog,up", "blog,up", "blog,up"});
    CHECK(has(printed(report(two)), "with 0 s down (at most 5.00 min)"));
    CHECK(has(printed(report(two)), "choose one, as with --only 'site=shop'\n"));
    CHECK(judged({.incidents = two, .services = tool::service_choice::all}).down == 5min);
    CHECK(judged({.incidents = two, .services = tool::service_choice::any}).down == 0min);
    CHECK(report(two, {tool::read_filter(action::only, "site=blog")}).down == 0min);

    // These rows are changes, so a gap is no missing check.
    std::string const changes =
        "time,status\n2026-10-01 00:00,up\n2026-11-03 14:00,down\n2026-11-03 14:07,up\n";
    CHECK(has(not_judged(changes), "--interval 365d"));
    auto const held = judged({.incidents = changes, .interval = 365 * 24h});
    CHECK(held.down == 7min);
    CHECK(held.unwatched.empty());
}

TEST_CASE("history: a range query of Prometheus", "[availability]")
{
    auto const up =
        series(R"("instance":"a")", {"1", "1", "0", "0", nullptr, nullptr, "1", "NaN", "1"});
    for (auto const& text : {answer(up), "[" + up + "]", answer(up) + "\n" + answer(up)}) {
        auto const r = report(text);
        CHECK(r.down == 2min);
        CHECK(r.watched == 6min);
        CHECK(r.longest.value().begin == sys_days(year(2026) / 11 / 3) + 14h + 1min);
    }
    auto const means = report(answer(series("", {"1", "1", "0.75", "0", "0.5", "1", "0.9"})));
    CHECK(means.down == 111s);
    CHECK(means.incidents == 2);
    auto const coarse = [](char const* value) {
        return printed(judged({.incidents = answer(series("", {"1", value})), .interval = 15min}));
    };
    CHECK(has(coarse("0"), "note: each point seems to be one scrape"));
    CHECK_FALSE(has(coarse("0.5"), "note"));

    auto const two = answer(up + "," + series(R"("instance":"caf\u00e9 \"b\"")", {"1", "1", "1"}));
    CHECK(has(printed(report(two), tool::print_period_json), "--only 'instance=a'"));
    CHECK(report(two, {tool::read_filter(action::only, "instance=caf\u00e9 \"b\"")}).watched ==
          3min);
    // A new pod continues the series of the old one.
    CHECK(report(answer(series(R"("pod":"a")", {"1", "0"}) + "," +
                        series(R"("pod":"b")", {nullptr, nullptr, "0", "1"})))
              .down == 2min);

    CHECK(has(not_judged(answer(series("", {"3", "2"}))), "sum(up) >= bool 2"));
    for (std::string const doubt :
         {R"({"warnings":["a store is down"],)", R"({"isPartial":true,)"}) {
        auto const partial = report(doubt + answer(series("", {"1", "1"})).substr(1));
        CHECK(printed(partial).starts_with("yes, by partial data: "));
        CHECK(has(printed(partial), "\nnote: the server "));
    }
    CHECK(has(not_judged(answer("")), "found no series"));
    CHECK(has(not_judged(answer(R"({"metric":{},"value":[1793714400,"1"]})")), "query_range"));
    CHECK(has(not_judged(R"({"status":"error","errorType":"bad_data","error":"too many points"})"),
              "refused the query: too many points"));
    CHECK(has(not_judged(R"({"incidents":[]})"), "has no 'result'"));
    CHECK(has(not_judged("{\"a\":" + std::string(100'000, '[')), "too deep"));
    for (std::size_t n = 2; n < two.size(); ++n) {
        CAPTURE(n);
        CHECK_THROWS_AS(tool::read_range_query(two.substr(0, n)), std::invalid_argument);
    }
}

TEST_CASE("history: control characters never reach the terminal", "[availability]")
{
    auto const r = report("start,minutes,status\n2026-11-03 14:00,5,a\x1b\xc2\x9b\xe2\x80\xaez\n");
    CHECK(has(printed(r), R"('a\u001b\u009b\u202ez' in 1 row)"));
    CHECK(has(printed(r, tool::print_period_json), R"("a\u001b\u009b\u202ez":1)"));
    CHECK(has(not_judged(std::string("time,up\nno\x1b,1\n")), R"(line 2: 'no\u001b' is no date)"));
    CHECK(has(tool::text_error(1, std::string("'\0' is no date", 14)).what(),
              R"('\u0000' is no date)"));
}

TEST_CASE("history: a row has a limit", "[availability]")
{
    for (std::string const titles : {"", "time,status\n", "start,end\n"})
        CHECK(
            has(not_judged(titles + std::string(tool::row_bytes_max + 1, ',')), "limit of 1 MiB"));
}

TEST_CASE("history: a rolling period ends now", "[availability]")
{
    std::string const list = "start,minutes\n2026-11-17 23:50,15\n2026-12-10 08:00,7\n";
    auto const r = judged({.incidents = list, .last = 30 * 24h});
    CHECK(r.down == 12min);
    CHECK(r.budget == 43min + 12s);
    CHECK(printed(r).starts_with("yes: 99.9 % is met in the last 30 days, with 12.0 min down"));
    // The list's clock is two hours ahead of this one.
    CHECK(judged({.incidents = list, .last = 24h}, sys_days(year(2026) / 12 / 10) + 6h).down ==
          7min);
}

TEST_CASE("history: the picture's line falls by the downtime", "[availability]")
{
    auto const picture =
        printed(report("start,minutes\n2026-11-16 00:00,21.6\n"), tool::draw_budget);
    // Half of the budget goes in the middle of the month.
    CHECK(has(picture, "points='72,108 446,108 446.374,233 820,233 '"));
    CHECK(has(picture, ">21.6 min</text>"));
    CHECK_FALSE(has(picture, "not watched"));
    CHECK(
        has(printed(report(checks("time,up", {"1", "1", "0"})), tool::draw_budget), "not watched"));
}
