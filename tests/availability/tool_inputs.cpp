// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// What tools/availability reads and writes: text as it is saved, lists of incidents, the report's file.

#include "availability/support.hpp"
#include "tools/availability/input_text.hpp"
#include "tools/availability/output_file.hpp"
#include "tools/availability/period_question.hpp"

#include <filesystem>
#include <fstream>
#include <iterator>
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

std::string const line = "component caf\u00e9 mtbf 720 h mttr 1 h\nsystem = caf\u00e9\n";

std::string replaced(std::string text, std::string_view what, std::string_view with)
{
    for (std::size_t at = 0; (at = text.find(what, at)) != std::string::npos; at += with.size()) {
        text.replace(at, what.size(), with);
    }
    return text;
}
/// In UTF-16, for text whose signs are all below U+0100.
std::string wide(std::string_view text, bool big)
{
    std::string out;
    for (std::size_t i = 0; i < text.size(); ++i) {
        auto c = static_cast<unsigned char>(text[i]);
        if (c >= 0xc2) {
            c = static_cast<unsigned char>((c & 3U) << 6 |
                                           (static_cast<unsigned char>(text[++i]) & 0x3fU));
        }
        char const byte = static_cast<char>(c);
        out += big ? std::string{0, byte} : std::string{byte, 0};
    }
    return out;
}
std::string decoded(std::string bytes, std::string encoding = {})
{
    tool::input in(std::move(bytes));
    in.encoding = std::move(encoding);
    return tool::whole_text(in);
}

tool::period_report november(std::string const& list, double percent = 99.9,
                             tool::time_point now = sys_days(year(2026) / 12 / 18))
{
    return tool::report_period(tool::read_incidents(decoded(list)), percent, {year(2026) / 11},
                               now);
}
std::string no_list(std::string const& list)
{
    return message_of<std::invalid_argument>([&] { (void)november(list); });
}

/// As the tool answers for November 2026, in December.
tool::period_report judged(tool::period_question question)
{
    question.percent = 99.9;
    question.when = tool::period{year(2026) / 11};
    auto const now = sys_days(year(2026) / 12 / 18);
    return tool::judge(question, now, now);
}
std::string refusal(tool::period_question const& question)
{
    return message_of<std::invalid_argument>([&] { (void)judged(question); });
}
bool mentions(std::string const& text, std::string_view part)
{
    UNSCOPED_INFO(text);
    return text.find(part) != std::string::npos;
}

/// A directory of its own that goes with the test.
struct scratch {
    std::filesystem::path path =
        std::filesystem::temp_directory_path() /
        ("perdure_tool_inputs_" +
         std::to_string(std::chrono::steady_clock::now().time_since_epoch().count()));
    scratch() { std::filesystem::create_directory(path); }
    ~scratch()
    {
        std::error_code ignored;
        std::filesystem::remove_all(path, ignored);
    }
    scratch(scratch const&) = delete;
    scratch& operator=(scratch const&) = delete;
    [[nodiscard]] std::string operator/(char const* name) const { return (path / name).string(); }
};

} // namespace

TEST_CASE("tool inputs: text is the same however it was saved", "[availability]")
{
    CHECK(decoded(line) == line);
    CHECK(decoded("\xef\xbb\xbf" + line) == line);
    for (bool const big : {false, true}) {
        CHECK(decoded((big ? "\xfe\xff" : "\xff\xfe") + wide(line, big)) == line);
    }
    CHECK(decoded(replaced(line, "\n", "\r\n")) == line);
    CHECK(decoded(replaced(line, "\n", "\r")) == line);
    CHECK(decoded(replaced(line, "\n", "\u2028")) == line);
    CHECK(decoded(replaced(line, " ", "\u00a0")) == line);
    CHECK(decoded(replaced(line, " ", "\u202f")) == line);
    CHECK(decoded("x\u200b = \u22121") == "x = -1");
    auto const western = replaced(line, "\u00e9", "\xe9");
    std::string const lines(tool::input::piece_bytes + 5, '\n');
    CHECK(message_of<tool::text_error>([&] {
              (void)decoded(line + lines + western);
          }).starts_with("line 65544: the text is not valid UTF-8"));
    CHECK(decoded("\xef\xbb\xbf" + line, "windows-1252") == line);
    CHECK(decoded(western, "windows-1252") == line);
    CHECK(decoded("100 \x80", "windows-1252") == "100 \u20ac");
    for (auto const* bad : {"\xc0\x80", "\xed\xa0\x80", "\xf4\x90\x80\x80", "\xe2\x82", "\x80"}) {
        CHECK_THROWS_AS(decoded(bad, "utf-8"), std::invalid_argument);
    }
    CHECK_THROWS_AS(decoded(line, "runes"), std::invalid_argument);
    CHECK(decoded({"\xff\xfe\x3d\xd8\x00\xde", 6}) == "\U0001f600");
    // A line end and a character may each lie in two pieces.
    std::string const filler(tool::input::piece_bytes - 1, 'x');
    CHECK(decoded(filler + "\r\n" + line) == filler + "\n" + line);
    CHECK(decoded(line + filler.substr(line.size()) + "\u00e9").ends_with("x\u00e9"));
    // XML says its encoding itself, and its blanks are its own affair.
    std::string const xml = "<?xml version='1.0' encoding='ISO-8859-1'?>\r\n<a n='\xe9\xa0'/>";
    CHECK(tool::read_input(xml).xml);
    CHECK(tool::read_input(xml).text == xml);
}

TEST_CASE("tool inputs: what is too large or has no end is refused", "[availability]")
{
    scratch const dir;
    auto const refused = [](std::string const& path) {
        return message_of<std::runtime_error>(
            [&] { (void)tool::read_input(tool::input::open(path)); });
    };
    auto const image = dir / "image";
    std::ofstream(image) << "x\n";
    std::filesystem::resize_file(image, std::uintmax_t{1} << 31); // takes no room on the disk
    CHECK(refused(image) == "'" + image + "' is too large: of text 4 MiB are read at most");
    CHECK_THROWS_AS(tool::read_input(tool::input::open("/dev/zero")), tool::text_error);
    CHECK(refused(dir / "nothing") == "cannot read '" + (dir / "nothing") + "'");
    CHECK(refused(dir.path.string()) == "cannot read '" + dir.path.string() + "'");
}

TEST_CASE("tool inputs: the output is never the input", "[availability]")
{
    scratch const dir;
    auto const model = dir / "model.txt";
    std::ofstream(model) << line;
    std::filesystem::create_symlink(model, dir / "link");
    std::filesystem::create_hard_link(model, dir / "twin");
    CHECK(tool::same_file(model, model));
    CHECK(tool::same_file(model, dir.path.string() + "/./model.txt"));
    CHECK(tool::same_file(model, dir / "link"));
    CHECK(tool::same_file(dir / "link", dir / "twin"));
    CHECK_FALSE(tool::same_file(model, dir / "report"));
    tool::write_output(dir / "report", "done\n");
    CHECK_FALSE(tool::same_file(model, dir / "report"));
    std::ifstream report(dir / "report");
    CHECK(std::string{std::istreambuf_iterator<char>(report), {}} == "done\n");
    CHECK(message_of<std::runtime_error>([&] { tool::write_output(dir / "no/where", "x"); }) ==
          "cannot write '" + (dir / "no/where") + "'");
}

TEST_CASE("incidents: a month's downtime, by hand", "[availability]")
{
    std::string const list = "id,start,end\n"
                             "1,2026-10-31 23:50,2026-11-01 00:10\n" // 10 min of November
                             "2,2026-11-03 14:05,2026-11-03 14:23\n"
                             "3,2026-11-03 14:10,2026-11-03 14:20\n" // within the one before
                             "4,2026-11-30 23:45,2026-12-01 09:00\n" // 15 min
                             "5,2026-12-02 10:00,2026-12-02 11:00\n";
    auto const r = november(list);
    CHECK(r.down == 43min);
    CHECK(r.budget == 43min + 12s);
    CHECK(r.incidents == 4);
    CHECK(r.met());
    CHECK(r.over());
    CHECK_FALSE(november(list, 99.95).met());
    // A budget that is spent to the second is kept; one more breaks it.
    CHECK(november("start,duration\n2026-11-03 14:05,0:43:12\n").met());
    CHECK_FALSE(november("start,duration\n2026-11-03 14:05,0:43:13\n").met());
    // What has not ended lasts until now.
    auto const lasting = november("start,end\n2026-11-03 14:05,\n", 99.9,
                                  sys_days(year(2026) / 11 / 3) + 14h + 30min);
    CHECK(lasting.down == 25min);
    CHECK(lasting.lasting);
    CHECK_FALSE(lasting.over());
    std::ostringstream out;
    tool::print_period(lasting, out);
    CHECK(
        out.str().starts_with("yes, so far: 99.9 % is met in November 2026, with 25.0 min down of "
                              "43.2 min allowed; 99.333 % reached\n"));
    CHECK(november("start,end\n").down == 0min);
}

TEST_CASE("incidents: lists as spreadsheets export them", "[availability]")
{
    for (std::string const list : {
             "start,end\n2026-11-03 14:05,2026-11-03 15:35\n",
             "Start;End\r\n03.11.2026 14:05;03.11.2026 15:35\r\n",
             "sep=;\nStart;End\n3.11.26 14:05;3.11.26 15:35\n",
             // NOLINTNEXTLINE(bugprone-suspicious-missing-comma): one text.
             "Incidents of 2026\n\nexported 1 Dec,,\nTitle,Started At,Resolved At\n"
             "\"a \"\"bad\"\", long\nday\",2026-11-03T14:05:00Z,2026-11-03T16:35:00+01:00\n,,\n",
             // NOLINTNEXTLINE(bugprone-suspicious-missing-comma): one text.
             "start\tend\n11/3/2026 2:05 PM\t11/3/2026 3:35 PM\n11/30/2026 2:00 PM\t11/30/2026 "
             "2:00 PM\n",
             "start|end\n3/11/2026 14:05|3/11/2026 15:35\n30/10/2026 14:00|30/10/2026 14:01\n",
             "start,end\n3 Nov 2026 14:05,\"Nov 3, 2026 15:35\"\n",
             "Date,Start time,End time\n2026-11-03,14:05,15:35\n",
             "Beginn;Dauer (min)\n03.11.2026 14:05;90,0\n",
             "start,duration_h\n2026-11-03 14:05,1.5\n",
             "start,downtime\n2026-11-03 14:05,1 h 30 min\n",
             "timestamp_utc,seconds,minutes\n2026-11-03 14:05,5.400E+03,9.0E+01\n",
             "start,end\n2026-11-03 14:05:00 +0000 UTC,2026-11-03 16:35:00 +0100 CET m=+0.25\n",
             "Date-Time,Duration\n2026-11-03 14:05,\"1 hrs, 30 mins\"\n",
             "start;duration\n2026-11-03 14:05;1 hour, 29 minutes and 60 seconds\n",
             "start,downtime\n2026-11-03 14:05,5 400 s\n",
             "Start,End,Duration in minutes\n2026-11-03 14:05,,90\n",
             "start,minutes of downtime\n2026-11-03 14:05,90\n",
             "Incident start,\"Total downtime, h\"\n2026-11-03 14:05,1.5\n",
             "Beginn;Dauer in Minuten\n03.11.2026 14:05;90\n",
             "Beginn;Dauer (Min.)\n03.11.2026 14:05;90\n",
             "Beginn;Dauer\n03.11.2026 14:05;1 Std. 30 Min.\n",
             "start,end\n2026-11-03 14:05,15:35\n",
             "Day,Start,End day,End\n2026-11-03,14:05,,15:35\n",
         }) {
        CAPTURE(list);
        CHECK(november(list).down == 90min);
        CHECK(tool::read_incidents(decoded(list)).incidents.front().begin ==
              sys_days(year(2026) / 11 / 3) + 14h + 5min);
    }
}

TEST_CASE("incidents: an end without a day may be after midnight", "[availability]")
{
    for (std::string const list : {
             "Date,Start,End\n2026-11-03,23:50,00:08\n",
             "start,end\n2026-11-03 11:50 PM,12:08 AM\n",
             "start,end\n2026-11-03T23:50+01:00,00:08+01:00\n",
             "start,end\n2026-11-03T23:50Z,01:08+01:00\n",
             "start,end\n2026-11-30 23:42,00:08\n", // 18 min of November
         }) {
        CAPTURE(list);
        CHECK(november(list).down == 18min);
    }
    CHECK(november("Date,Start,End\n2026-11-03,14:05,14:05\n").down == 0min);
}

TEST_CASE("incidents: what may say how long it lasted is not passed over", "[availability]")
{
    auto const now = sys_days(year(2026) / 11 / 3) + 14h + 30min;
    for (std::string const list : {
             "start,end,notes\n2026-11-03 14:05,,took 18 min\n",
             "id,start,end,severity\n17,2026-11-03 14:05,,2\n",
             "start,end,updated\n2026-11-03 14:05,,2026-11-03 14:20\n",
             "start,end,what is down\n2026-11-03 14:05,,orders\n",
         }) {
        CAPTURE(list);
        CHECK(november(list, 99.9, now).down == 25min); // It lasts.
    }
    // The other incident shows what the column is.
    auto const* const another_incident = "start,end,Dauer \uff08min\uff09\n2026-11-03 14:05,,18\n"
                                         "2026-11-03 14:00,2026-11-03 14:05,5\n";
    for (std::string const list : {
             "start,end,outage\n2026-11-03 14:05,,18\n",
             "start,end,out for\n2026-11-03 14:05,,18 min\n",
             "start,end,how long (min)\n2026-11-03 14:05,,18\n",
             "start,duration,fixed\n2026-11-03 14:05,,2026-11-03 14:23\n",
             another_incident,
         }) {
        CAPTURE(list);
        CHECK(no_list(list).starts_with("line 2: the incident has no end, but '"));
    }
    CHECK(november("start,end,answered after\n2026-11-03 14:00,2026-11-03 14:05,1 min\n"
                   "2026-11-03 14:05,,2 min\n",
                   99.9, now)
              .down == 30min);
}

TEST_CASE("incidents: what is unclear is refused with its line", "[availability]")
{
    struct row {
        std::string list;
        std::string message;
    };
    for (auto const& r : std::vector<row>{
             {"a,b\n1,2\n", "line 1: no row has the titles of an incident list"},
             {"start,end\n03/04/2026 14:05,03/04/2026 15:35\n",
              "line 2: '03/04/2026 14:05' may have the day or the month first; say --dates dmy"},
             {"start,end\n13/04/2026 14:05,\n04/13/2026 14:05,\n",
              "line 3: '04/13/2026 14:05' has the month first, but '13/04/2026 14:05' in line 2"},
             {"start,end\n\n2026-11-03,\n", "line 3: '2026-11-03' is no date with a time of day"},
             {"start,end\n2026-02-30 14:05,\n", "line 2: '2026-02-30 14:05' is no date"},
             {"start,end\n46329.58,\n", "line 2: '46329.58' is no date with a time of day; if it "
                                        "is a serial date of Excel"},
             {"start,end\n2026-11-03 14:05 CET,\n", "line 2: '2026-11-03 14:05 CET' is no date"},
             {"start,end,total\n,,90\n", "line 2: the incident has no start"},
             {"start,end\n2026-11-03 14:05,2026-11-03 13:05\n", "line 2: the incident ends before"},
             {"start,end\n2026-11-03 14:05Z,2026-11-03 15:05\n",
              "line 2: '2026-11-03 15:05' lacks"},
             {"start,end\n2062-11-03 14:05,\n", "line 2: the incident starts in the future"},
             {"start,duration\n2026-11-03 14:05,90\n", "line 2: the duration '90' has no unit"},
             {"start,duration (s)\n2026-11-03 14:05,\"1,500\"\n",
              "line 2: the duration '1,500' may have a mark for decimals or for thousands"},
             {"start,duration\n2026-11-03 14:05,1:30\n",
              "line 2: the duration '1:30' is no h:mm:ss"},
             {"start,duration\n2026-11-03 14:05,3 fortnights\n",
              "line 2: the duration '3 fortnights' has an unknown unit"},
             {"start,end\n\"2026-11-03 14:05,\n", "line 2: a quote begins here and never ends"},
         }) {
        CAPTURE(r.list);
        CHECK(no_list(r.list).substr(0, r.message.size()) == r.message);
    }
    for (auto const* bad : {"", "100", "0.999", "99.9.9", "many"}) {
        CHECK_THROWS_AS(tool::read_objective(bad), std::invalid_argument);
    }
    CHECK(tool::read_objective("99,95 %") == 99.95);
    CHECK(tool::read_period("2026-11", 1).first == year(2026) / 11);
    for (auto const* bad : {"", "11", "2026-13", "2026-0", "11-2026", "2026-11-03"}) {
        CHECK_THROWS_AS(tool::read_period(bad, 1), std::invalid_argument);
    }
}

TEST_CASE("incidents: titles and times as trackers publish them", "[availability]")
{
    for (std::string const list : {
             "downtime_start,downtime_end\n2026-11-03 14:05,2026-11-03 15:35\n",
             "id,start_at,end_at\n7,1793714700,1793720100\n",
             "start_timestamp,close_timestamp\n1793714700000,1793720100.0\n",
             "startTime,endedAt,duration (h)\n2026-11-03T14:05Z,2026-11-03T15:35Z,2\n",
             "Datum;Beginn;Enddatum;Ende\n03.11.2026;14:05;03.11.2026;15:35\n",
             "date,minutes,created_on,closed_on\n2026-11-03 14:05,90,2026-11-04 9:00,2026-11-05\n",
             "start,minutes,status\n2026-11-03 14:05,90,503\n",
             "start,minutes,what\n2026-11-03 14:05,90,disk, then network\n",
         }) {
        CAPTURE(list);
        CHECK(november(list).down == 90min);
        CHECK(november(list).latest == sys_days(year(2026) / 11 / 3) + 14h + 5min);
    }
    tool::column_names names;
    tool::read_column_names("start=Seen, first,minutes=Lost", names);
    auto const named = tool::read_incidents("Seen, first;end;lost\n11.03.2026 14:05;never;90;x\n",
                                            tool::date_order::month_first, names);
    CHECK(named.incidents.at(0).end == sys_days(year(2026) / 11 / 3) + 15h + 35min);
    CHECK(named.unused ==
          std::vector<std::string>{"the columns 'end'", "cells without a title, first in line 2"});
    for (auto const* bad : {"start", "start=", "begin=x", "start=,end=b"}) {
        CHECK_THROWS_AS(tool::read_column_names(bad, names), std::invalid_argument);
    }
}

TEST_CASE("incidents: a row that contradicts itself is refused", "[availability]")
{
    for (auto const& [list, message] : std::vector<std::pair<std::string, std::string>>{
             {"start,minutes\n2026-11-03 14:05,1,500\n", "may be '1,500'"},
             {"start,duration (h),what\n2026-11-03 14:05,1,5,disk\n", "may be '1,5'"},
             {"start,minutes,what\n2026-11-03 14:05,1,500\n", "may be '1,500'"},
             {"start,duration,what\n2026-11-03 14:05,1 hrs, 5 mins,disk\n",
              "may be '1 hrs,5 mins'"},
             {"start,what,minutes\n2026-11-03 14:05,disk,sda,90\n", "more cells than"},
             {"start,end,minutes\n2026-11-03 14:05,14:23,1458\n",
              "18 min, which contradicts '1458'"},
             {"start,hours,minutes\n2026-11-03 14:05,3,18\n", "contradicts '3'"},
             {"day,start,end,last\n2026-11-03,14:05,14:23,2026-11-05\n", "'14:23' has no day"},
             {"day,start,minutes\n2026-11-03,2026-10-03 14:05,90\n",
              "contradicts the incident's times"},
             {"day,start,end day,end\n2026-11-03,14:05,2026-11-03,\n", "add the time"},
             {"start,end,fixed\n2026-11-03 14:05,,2026-11-03 14:23\n", "has no end, but"},
             {"start,end,fixed\n2026-11-03 14:05,,14:23\n", "has no end, but"},
             {"start,end,status\n2026-11-03 14:05,,Resolved\n", "has no end, but"},
             {"start,end\n11.25.2026 14:05,\n11.03.2026 14:05,\n", "say --dates mdy"},
             {"start,end\n2026-11-259 14:05,\n", "is no date"},
             {"start,end,what\n2026-11-03 14:05,14:23,\"a\n2026-11-04 14:05,16:23,b\n", "a quote"},
             {"start,end,what\n2026-11-03 14:05,14:23,\"a\n2026-11-04 14:05,16:23,\"b\"\n",
              "a quote"},
             {"start,end,what\n2026-11-03 14:05,14:23,\"a\n2026-11-04 14:05,16:23,b\"\n",
              "a quote"},
         }) {
        auto const said = no_list(list);
        INFO(said);
        CHECK(said.starts_with("line 2: "));
        CHECK(said.find(message) != std::string::npos);
    }
    CHECK(message_of<tool::text_error>([] {
              tool::read_incidents("start,end\n13/11/2026 14:05,\n", tool::date_order::month_first);
          }) == "line 2: '13/11/2026 14:05' cannot have the month first, as --dates says");
}

TEST_CASE("incidents: a status column says which rows are downtime", "[availability]")
{
    auto const log = [](std::string const& title, char const* first, char const* second) {
        return "start,minutes," + title + "\n2026-11-03 14:05,7," + first +
               "\n2026-11-04 14:05,90," + second + "\n";
    };
    CHECK(november(log("Event", "Down", "Up")).down == 7min);
    CHECK(november(log("Event", "Down", "Paused")).down == 7min);
    CHECK(november("start,minutes,event\n2026-11-03 14:05,240,Paused\n2026-11-30 23:55,,Down\n")
              .down == 5min);
    CHECK(november(log("Zustand", "UP", "DOWN")).down == 90min);
    CHECK(november(log("status", "major_outage", "operational")).down == 7min);
    CHECK(november(log("Event", "Started", "Up")).down == 0min);
    CHECK(november(log("status", "Resolved", "Started")).most == 97min);
    CHECK(november(log("result", "Offline", "Online")).down == 7min);
    CHECK(november(log("type", "Downtime", "Uptime")).down == 7min);
    CHECK(november(log("status", "Down (timeout)", "Up (200)")).down == 7min);
    CHECK(november(log("alert", "Monitor is down", "Monitor is up")).down == 7min);
    CHECK(november(log("status", "Outage", "Started")).most == 97min);
    CHECK(november(log("type", "Outage", "Operational")).down == 97min);
    CHECK(november(log("check type", "Uptime", "Transaction")).down == 97min);
    CHECK(november(log("backup status", "ok", "unavailable")).most == 97min);
    auto const unclear = [](std::string const& list) {
        return tool::detail::covered_by(november(list).unclear);
    };
    CHECK(unclear("start,minutes,status\n2026-11-03 14:05,240,Up\n2026-11-30 23:55,,Down\n") ==
          240min);
    CHECK(november(log("review", "ok", "critical")).down == 97min);
    CHECK(november(log("current status", "Up", "Down")).down == 97min);
    CHECK(unclear(log("Event", "Up", "Slow")) == 90min);
    CHECK(unclear(log("state", "OK", "open")) == 7min);
    CHECK(unclear(log("status", "0", "1")) == 97min);
    // Rows that do not count still show the order of day and month.
    CHECK(november("start,minutes,event\n11/3/2026 14:05,7,Down\n11/30/2026 9:00,,Up\n").down ==
          7min);
}

TEST_CASE("incidents: filters and maintenance", "[availability]")
{
    using action = tool::row_filter::action;
    std::string const list = "service,event,start,minutes\n"
                             "shop,Down,2026-11-03 14:00,10\n"
                             "shop,Down,2026-11-03 14:50,30\n"
                             "shop,Planned work,2026-11-03 14:00,60\n"
                             "shop,Up,2026-11-03 15:20,999\n"
                             "blog,Down,2026-11-05 14:00,100\n"
                             "shop,Planned work,2027-01-03 14:00,60\n";
    auto const report = [&](std::vector<tool::row_filter> const& filters) {
        return tool::report_period(
            tool::read_incidents(list, tool::date_order::unknown, {}, filters), 99.9,
            {year(2026) / 11}, sys_days(year(2026) / 12 / 18));
    };
    auto const only = [](char const* text) { return tool::read_filter(action::only, text); };
    auto const planned = tool::read_filter(action::maintenance, "event=*planned*");
    CHECK(report({only("Event = DOWN")}).down == 140min);
    CHECK(report({only("event=down"), only("service=s*p")}).down == 40min);
    CHECK(report({only("event=down"), only("event=up")}).down == 1139min);
    CHECK(report({tool::read_filter(action::except, "event=planned*")}).down == 140min);
    CHECK(report({planned, only("event=down")}).down == 120min);
    auto const shop = report({planned, only("service=shop")});
    CHECK(shop.down == 20min);
    CHECK(shop.incidents == 1);
    CHECK(shop.maintenance.value_or(0min) == 60min);
    CHECK(shop.budget == (720 - 62) * 3600ms); // The log begins on 3 November.
    for (auto const* bad : {"service", "=shop", "host=shop", "service=sho", "service=sho*op"}) {
        CAPTURE(bad);
        CHECK_THROWS_AS(report({planned, only(bad)}), std::invalid_argument);
    }
    auto local = tool::read_incidents("start,minutes\n2026-11-03 14:00,10\n");
    CHECK_THROWS_AS(
        tool::add_maintenance(local, tool::read_incidents("start,minutes\n2026-11-03 14:00Z,5\n")),
        std::invalid_argument);
    CHECK_THROWS_AS(
        tool::add_maintenance(local, tool::read_incidents("start,end\n2026-11-03 14:00,\n")),
        tool::text_error);
}

TEST_CASE("incidents: quarters and years", "[availability]")
{
    auto const list =
        tool::read_incidents("start,minutes\n2023-12-31 23:50,30\n2024-03-31 23:55,9\n");
    auto const report = [&](char const* text, int months) {
        return tool::report_period(list, 99, tool::read_period(text, months),
                                   sys_days(year(2026) / 1 / 1));
    };
    CHECK(report("2023-Q4", 3).down == 10min);
    CHECK(report("2024q1", 3).down == 25min);
    CHECK(report("2024-Q1", 3).length == 91 * 24h);
    CHECK(report("2024", 12).down == 29min);
    CHECK(report("2024", 12).budget == 366 * 864s);
    for (auto const* bad : {"", "2024", "2024-1", "2024-Q0", "2024-Q5", "2026-Q2"}) {
        CHECK_THROWS_AS(report(bad, 3), std::invalid_argument);
    }
    CHECK_THROWS_AS(report("2024-01", 12), std::invalid_argument);
}

TEST_CASE("incidents: any truncation or changed byte is read or refused", "[availability]")
{
    std::string const good =
        "Title;;\nStart;End;Duration (min)\n"
        "03.11.2026 14:05;03.11.2026 15:35;90,5\n\"2026-11-04 1:05 PM\";;1 h 30 min\n";
    REQUIRE(no_list(good).empty());
    for (std::size_t n = 0; n < good.size(); ++n) {
        (void)no_list(good.substr(0, n));
        for (int byte = 0; byte < 256; byte += 3) {
            auto text = good;
            text[n] = static_cast<char>(byte);
            (void)no_list(text); // throws nothing else
        }
    }
}

TEST_CASE("incidents: a ticket's times do not replace the outage's", "[availability]")
{
    auto const length = [](std::string const& text, tool::column_names const& names = {}) {
        auto const x = tool::read_incidents(text, tool::date_order::unknown, names).incidents.at(0);
        return std::chrono::floor<std::chrono::minutes>(x.end.value() - x.begin).count();
    };
    std::string const row = "\n2026-11-03 14:50,2026-11-03 14:00,2026-11-03 15:00,2026-11-05 09:00";
    CHECK(length("created_at,impact_start,impact_end,closed_at" + row) == 60);
    CHECK_THROWS_AS(length("Created,Start Date,End Date,Updated" + row), tool::text_error);
    CHECK_THROWS_AS(length("Detected,Start Date,End Date,Closed" + row), tool::text_error);
    CHECK(length("Created,Start Date,End Date,Closed" + row,
                 {.start = "Start Date", .end = "End Date"}) == 60);
}

TEST_CASE("incidents: an end in the minute of the start is on the same day", "[availability]")
{
    auto const x = tool::read_incidents("start,end\n2026-11-03 14:05:10,14:05").incidents.at(0);
    CHECK((x.end.value() - x.begin).count() == 0);
}

TEST_CASE("incidents: the list's clock may be ahead of this machine's", "[availability]")
{
    auto const now = sys_days(year(2026) / 11 / 3) + 8h;
    CHECK(november("start,minutes\n2026-11-03 13:00,120\n", 99.9, now).down == 120min);
    CHECK(november("start,minutes\n2026-11-03 13:00,30\n2026-11-03 12:00,\n", 99.9, now).down ==
          90min);
    CHECK(november("start,minutes\n2026-11-03 13:00Z,30\n2026-11-03 07:00Z,\n", 99.9, now).down ==
          60min);
    // An expected end and a planned window prove nothing about the clock.
    auto list = tool::read_incidents("start,minutes\n2026-11-03 07:50,120\n");
    tool::add_maintenance(list, tool::read_incidents("start,minutes\n2026-11-03 20:00,5\n"));
    CHECK(tool::report_period(list, 99.9, {year(2026) / 11}, now).down == 10min);

    auto const is_utc = [](std::string const& title) {
        return tool::read_incidents(title + ",end\n2026-11-03 13:00,14:00\n").zoned;
    };
    CHECK(is_utc("Start (UTC)"));
    CHECK(is_utc("start_utc"));
    CHECK_FALSE(is_utc("Start (UTC-5)"));
}

TEST_CASE("incidents: a plural in brackets is no unit", "[availability]")
{
    CHECK(november("start,Downtime in minute(s)\n2026-11-03 14:05,90\n").down == 90min);
    CHECK(november("start,Duration(s)\n2026-11-03 14:05,90\n").down == 90s);
    auto const named = tool::read_incidents("start,Hour(s)\n2026-11-03 14:05,2\n",
                                            tool::date_order::unknown, {.duration = "Hour(s)"});
    CHECK(named.incidents.at(0).end == named.incidents.at(0).begin + 2h);
}

TEST_CASE("incidents: a date may begin with a short year", "[availability]")
{
    for (std::string const rows : {"26/11/03 14:05,5\n", "26/11/21 14:05,5\n26/11/24 14:05,5\n"}) {
        CAPTURE(rows);
        CHECK(no_list("start,minutes\n" + rows).find("may have the year first") !=
              std::string::npos);
        CHECK_NOTHROW(tool::read_incidents("start,minutes\n" + rows, tool::date_order::day_first));
    }
    CHECK(november("start,minutes\n24/11/26 14:05,5\n").down == 5min);
    CHECK(november("start,minutes\n26/11/25 14:05,5\n03/11/26 14:05,7\n").down == 7min);
    CHECK(november("start,minutes\n11/26/26 14:05,5\n11/25/19 14:05,7\n").down == 5min);
}

TEST_CASE("incidents: days, hours and minutes are not taken for h:mm:ss", "[availability]")
{
    for (std::string const title : {"Duration (d:hh:mm)", "Downtime [Days:Hours:Minutes]"}) {
        CHECK(no_list("start," + title + "\n2026-11-03 14:05,0:01:30\n")
                  .starts_with("line 2: '0:01:30'"));
    }
    CHECK(november("start,Duration (hh:mm:ss)\n2026-11-03 14:05,0:01:30\n").down == 90s);
}

TEST_CASE("incidents: the status of a maintenance window", "[availability]")
{
    auto const windows = [](std::string const& first, std::string const& second) {
        return tool::read_maintenance("start,minutes,status\n2026-11-03 14:00,5," + first +
                                      "\n2026-11-04 14:00,5," + second + "\n")
            .incidents.size();
    };
    CHECK(windows("OK", "completed") == 2);
    CHECK(message_of<tool::text_error>([&] {
              (void)windows("completed", "Cancelled");
          }).starts_with("line 3: 'Cancelled'"));
    CHECK(message_of<tool::text_error>([&] {
              (void)windows("Down", "Up");
          }).starts_with("line 3: 'Up'"));
}

TEST_CASE("incidents: months are not taken for minutes", "[availability]")
{
    std::string const october = "start,duration\n2026-10-10 06:00,";
    for (auto const* length : {"2M 3d 4h", "2m 3d", "2M", "1M 5m", "2 m and 3 d", "2 mo", "90"})
        CHECK(mentions(refusal({.incidents = october + length}), "--columns"));
    std::string const list = "start,duration\n2026-11-10 06:00,";
    for (auto const* length : {"90m", "1H 30M", "89M 60S", "90 MIN", "30 min 1 h"})
        CHECK(november(list + length).down == 90min);
    CHECK(november(list + "45M\n2026-11-11 06:00,1H 5M").down == 110min);
    tool::period_question named{.incidents = list + "90M"};
    tool::read_column_names("minutes=duration", named.columns);
    CHECK(judged(named).down == 90min);
    CHECK(november("start,end,duration\n2026-10-10 06:00,2026-12-12 10:00,2M 3d 4h").down ==
          30 * 24h);
}

TEST_CASE("incidents: an unknown status is not taken for downtime", "[availability]")
{
    using action = tool::row_filter::action;
    // A row starts each hour, so rows of 60 minutes leave no time for being up.
    auto const hourly = [](int minutes, std::vector<char const*> const& statuses) {
        std::string text = "start,minutes,status\n";
        int hour = 0;
        for (auto const* status : statuses)
            text += "2026-11-03 " + std::to_string(++hour) + ":00," + std::to_string(minutes) +
                    "," + status + "\n";
        return tool::period_question{.incidents = text};
    };
    for (auto const& q : {hourly(5, {"1", "2", "0"}), hourly(5, {"true", "", "false"}),
                          hourly(60, {"2", "9"}), hourly(60, {"1", "1", "1"}),
                          hourly(60, {"200", "503", "200"}), hourly(60, {"pass", "fail", "pass"}),
                          hourly(5, {"6", "7", "7"}), hourly(5, {"resolved", "duplicate"})})
        CHECK(judged(q).down < judged(q).most);
    CHECK(judged(hourly(5, {"503", "503", "503"})).down == 15min);
    CHECK(judged(hourly(5, {"resolved", "closed", "outage"})).down == 15min);
    CHECK(judged(hourly(60, {"fail", "fail", "FAIL"})).down == 3h);

    auto q = hourly(60, {"1", "2", "0", "0", "1"});
    q.filters = {tool::read_filter(action::only, "status=0")};
    CHECK(judged(q).down == 2h);
    q.filters = {tool::read_filter(action::except, "status=1")};
    CHECK(judged(q).down == 3h);
    q.filters = {tool::read_filter(action::except, "status=2")};
    CHECK(judged(q).down == 0h);
    CHECK(judged(q).most == 4h);
}

TEST_CASE("incidents: a bad row is skipped only if it cannot reach the period", "[availability]")
{
    auto const with = [](std::string const& row) {
        return tool::period_question{.incidents =
                                         "start,end,minutes,status,fixed\n" + row +
                                         "\n2026-11-03 14:00,,7,Down\n2026-11-03 14:07,,9,Up\n"};
    };
    for (auto const* row : {
             "2026-10-03 14:00,2026-10-03 13:00,,Down",
             "2026-10-03 14:00Z,2026-10-03 13:00Z,,Down",
             "2026-10-03 14:00,15:00,999,Down",
             "2026-10-03 14:00,15:00,,Down,2026-10-09",
             "2026-10-03 14:00 CET,2026-10-04,,Down",
             "2026-08-26 14:00,,2M 3d 4h,Down",
             "2026-12-02 00:00,,a while,Down",
             "2026-12-03 14:00,,1,500",
             "2062-11-03 14:00,,5,Down",
         }) {
        CAPTURE(row);
        auto const r = judged(with(row));
        CHECK(r.down == 7min);
        REQUIRE(r.source.skipped.size() == 1);
        CHECK(r.source.skipped.front().starts_with("line 2: "));
    }
    for (auto const* row : {
             "2026-10-03 14:00,,a while,Down",
             "2026-10-03 14:00,15:00,99999,Down",
             "2026-10-03 14:00,15:00,,Down,2026-11-09",
             "2026-10-03 14:00,2026-11-31 10:00,5,Down",
             "2026-10-03 14:00,,99,500",
             "2026-10-31 23:00,2026-10-31 05:00,,Down",
             "2026-08-29 14:00,,2M 3d 4h,Down",
             "2026-10-31 23:00 PST,,5,Down",
             "2026-12-03 14:00,2026-10-03 14:00,,Down",
             "some day,2026-12-03 14:00,,Down",
         }) {
        CAPTURE(row);
        CHECK(refusal(with(row)).starts_with("line 2: "));
    }
}

TEST_CASE("incidents: another service's maintenance hides no downtime", "[availability]")
{
    tool::period_question q{.incidents =
                                "start,minutes,monitor,status\n2026-11-03 14:00,60,shop,bad\n"};
    for (auto const* filter : {"monitor=shop", "status=bad"})
        q.filters.push_back(tool::read_filter(tool::row_filter::action::only, filter));
    q.maintenance.emplace_back("windows.csv", "start,minutes,Monitor,status\n"
                                              "2026-11-03 14:00,1,shop,done\n"
                                              "2026-11-03 14:10,2,,done\n"
                                              "2026-11-09 14:00,60,blog,done\n"
                                              "2026-10-09 14:00,60,shop,cancelled\n");
    CHECK(judged(q).down == 57min);
    q.maintenance.front().second += "2026-11-03 14:30,20,blog,done\n";
    CHECK(mentions(refusal(q), "20.0 min of downtime; say --windows matching"));
    q.windows = tool::window_choice::matching;
    CHECK(judged(q).down == 57min);
    q.windows = tool::window_choice::all;
    CHECK(judged(q).down == 37min);
}

TEST_CASE("incidents: the answer shows how the list was read", "[availability]")
{
    auto const r =
        november("Began,Duration (h),Event\n2026-09-03 14:00,9,Down\n2026-10-31 23:00,3,Down\n"
                 "2026-11-01 02:00,50,Up\n2026-11-05 14:00,1,Down\n");
    std::ostringstream text, json;
    tool::print_period(r, text);
    CHECK(mentions(text.str(),
                   "longest       3.00 h, from 2026-10-31 23:00 to 2026-11-01 02:00, in line 3\n"
                   "columns       start=Began, hours=Duration (h)\n"
                   "status        Event\n"
                   "  counted     'Down' in 3 rows\n"
                   "  not counted 'Up' in 1 row\n"));
    tool::print_period_json(r, json);
    CHECK(mentions(json.str(), R"("columns":{"start":"Began","hours":)"));
    CHECK(mentions(json.str(), R"("counted":{"Down":3},"not_counted":{"Up":1})"));
    CHECK(mentions(json.str(), R"({"line":3,"start":"2026-10-31 23:00","seconds":10800})"));
    CHECK(november("start,minutes\n2026-10-03 14:00,5\n").longest.value().line == 2);
}
