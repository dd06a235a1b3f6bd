// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// How available is it? Reads a text model (docs/availability/tool.md) or an Open-PSA fault tree and
// prints a table, JSON, or a picture. Was it available? Reads incidents or samples, and says whether
// a period meets its objective.

#include "../common/command_line.hpp"
#include "budget_chart.hpp"
#include "calculation.hpp"
#include "input_text.hpp"
#include "model_text.hpp"
#include "output_file.hpp"
#include "period_question.hpp"
#include "pictures.hpp"
#include <perdure/availability/open_psa.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <ctime>
#include <exception>
#include <iostream>
#include <optional>
#include <sstream>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace {

constexpr char const* usage = R"(availability [options] <model>...               a text model, or the files of an Open-PSA model
availability --objective <percent> <model>      will the design meet it, and what helps most?
availability --objective <percent> <history>    do we meet it this month? From a CSV file of incidents
                                                or checks, or the JSON of a Prometheus range query
- in place of a file reads standard input.

  --json                 everything as JSON instead of a table
  --output <file>        where to write it; standard output otherwise
  --encoding <name>      of text, such as windows-1252, if the detected one is wrong
  --fail-on-miss         a missed objective or a partial answer makes the exit status 3

For a model:
  --svg structure        a picture: block diagram or fault tree
  --svg curve            the unavailability over time
  --svg importance       which components it is made of
  --top <gate>           the gate or named formula to calculate
  --mission <hours>      how long the curve runs, and the mission time of Open-PSA
  --probability-only     the unavailability alone, which is fastest for a large tree
  --cut-set-order <n>    only cut sets of at most n events; the probability stays exact

For a history:
  --month <2026-11>      another month than this one
  --quarter <2026-Q4>    a quarter instead
  --year <2026>          a year instead
  --last <30d>           a rolling period that ends now
  --svg budget           a picture: the error budget over the period, with its incidents
  --only <title=value>   only these rows or series count; * stands for any text
  --except <title=value> these rows or series do not count
  --maintenance <title=value>
                         these rows are planned, and downtime during them does not count
  --maintenance-file <file>
                         the same for all rows of another list
  --windows <which>      of that list: all, or only those matching --only and --except
  --dates <dmy or mdy>   what comes first in 03/04/2026
  --columns <roles>      the titles, as start=Opened,end=Fixed. Other roles are duration, seconds,
                         minutes, hours, start-day and end-day. Checks have time and result
  --interval <5min>      how long a sample counts; by default, their usual distance
  --services <which>     of several services, any or all must be up; one: the rows are of one service
  --gaps-are-up          time that a log or samples do not cover is uptime, and not left out

Exit status: 0 done, 1 the input is wrong or has several readings (the message says where),
2 wrong usage, 3 a miss with --fail-on-miss.
)";

struct wrong_usage {
    std::string why;
};

struct options {
    std::vector<std::string> files;
    std::string output;
    std::string picture;
    std::string top;
    std::string encoding;
    std::optional<double> mission;
    std::string objective;
    std::string period;
    int period_months = 1;
    std::vector<tool::row_filter> filters;
    std::vector<std::string> maintenance_files;
    tool::window_choice windows = tool::window_choice::unknown;
    tool::date_order dates = tool::date_order::unknown;
    tool::service_choice services = tool::service_choice::unknown;
    std::optional<tool::column_names> columns;
    std::optional<std::chrono::milliseconds> last;
    std::optional<std::chrono::milliseconds> interval;
    std::optional<std::uint32_t> order_max;
    bool json = false;
    bool probability_only = false;
    bool fails_on_miss = false;
    bool gaps_are_up = false;

    [[nodiscard]] bool needs_history() const
    {
        return !period.empty() || last || interval || gaps_are_up || dates != tool::date_order::unknown ||
               columns || !filters.empty() || !maintenance_files.empty() || picture == "budget" ||
               services != tool::service_choice::unknown;
    }
    [[nodiscard]] bool needs_model() const
    {
        return (!picture.empty() && picture != "budget") || !top.empty() || mission || order_max ||
               probability_only;
    }
};

/// The notes and the verdict that follow the output.
struct outcome {
    std::vector<std::string> unread{}; ///< parts of the input
    std::vector<std::string> notes{};
    bool missed = false;
};

std::chrono::milliseconds length_option(std::string_view option, std::string const& text,
                                        char const* example)
{
    using namespace std::chrono_literals;
    // "3m" is as likely to be a quarter as three minutes.
    bool const is_unclear = option == "--last" && (text.ends_with('m') || text.ends_with('M'));
    auto const length = tool::detail::try_length(text, 0);
    if (!length || is_unclear || *length < 1ms || *length > 36500 * 24h) {
        throw wrong_usage{std::string(option) + " is '" + text +
                          "'; it must be a time above 0 in s, min, h or d, such as " + example};
    }
    return *length;
}

void check_options(options const& o)
{
    if (o.files.empty()) {
        throw wrong_usage{"which model?"};
    }
    if (o.windows != tool::window_choice::unknown && o.maintenance_files.empty()) {
        throw wrong_usage{"--windows belongs to --maintenance-file"};
    }
    if (o.objective.empty() && (o.needs_history() || o.fails_on_miss)) {
        throw wrong_usage{"periods, filters, maintenance, --dates, --columns, --interval, --gaps-are-up, "
                          "--services, --svg budget and --fail-on-miss belong to --objective"};
    }
    if (o.last && !o.period.empty()) {
        throw wrong_usage{"give only one of --month, --quarter, --year and --last"};
    }
    if (o.probability_only && (o.order_max || !o.objective.empty() || !o.picture.empty())) {
        throw wrong_usage{"--probability-only excludes --cut-set-order, --objective and --svg"};
    }
    if (!o.objective.empty() && !o.picture.empty() && o.picture != "budget") {
        throw wrong_usage{"the picture of an --objective is --svg budget"};
    }
}

/// Returns the place of the value among those that are allowed.
int choice(std::string const& option, std::string const& value, std::vector<std::string> const& allowed)
{
    auto const found = std::ranges::find(allowed, value);
    std::string all = allowed.front();
    for (std::size_t i = 1; i != allowed.size(); ++i) {
        all += (i + 1 == allowed.size() ? " and " : ", ") + allowed[i];
    }
    if (found == allowed.end()) {
        throw wrong_usage{option + " is '" + value + "'; allowed are " + all};
    }
    return static_cast<int>(found - allowed.begin());
}

options read_options(int argc, char** argv)
try {
    using action = tool::row_filter::action;
    tool::command_line const given(
        {argv + 1, argv + argc}, {"--json", "--fail-on-miss", "--gaps-are-up", "--probability-only"},
        {"--svg", "--output", "--top", "--objective", "--month", "--quarter", "--year", "--last",
         "--interval", "--cut-set-order", "--only", "--except", "--maintenance", "--maintenance-file",
         "--windows", "--services", "--dates", "--columns", "--encoding", "--mission"});
    options o;
    o.files = given.operands;
    for (auto const& [word, value] : given.options) {
        if (word == "--json") {
            o.json = true;
        } else if (word == "--svg") {
            choice(word, o.picture = value, {"structure", "curve", "importance", "budget"});
        } else if (word == "--output") {
            o.output = value;
        } else if (word == "--top") {
            o.top = value;
        } else if (word == "--objective") {
            o.objective = value;
        } else if (word == "--month" || word == "--quarter" || word == "--year") {
            int const months = word == "--month" ? 1 : word == "--quarter" ? 3 : 12;
            if (!o.period.empty() && o.period_months != months) {
                throw wrong_usage{"give only one of --month, --quarter and --year"};
            }
            o.period = value;
            o.period_months = months;
        } else if (word == "--last") {
            o.last = length_option(word, value, "30d");
        } else if (word == "--interval") {
            o.interval = length_option(word, value, "5min");
        } else if (word == "--fail-on-miss") {
            o.fails_on_miss = true;
        } else if (word == "--gaps-are-up") {
            o.gaps_are_up = true;
        } else if (word == "--probability-only") {
            o.probability_only = true;
        } else if (word == "--cut-set-order") {
            int const order = tool::detail::is_number(value) ? tool::detail::small_number(value) : 0;
            if (order < 1) {
                throw wrong_usage{"--cut-set-order is '" + value + "'; it must be a whole number from 1"};
            }
            o.order_max = static_cast<std::uint32_t>(order);
        } else if (word == "--only") {
            o.filters.push_back(tool::read_filter(action::only, value));
        } else if (word == "--except") {
            o.filters.push_back(tool::read_filter(action::except, value));
        } else if (word == "--maintenance") {
            o.filters.push_back(tool::read_filter(action::maintenance, value));
        } else if (word == "--maintenance-file") {
            o.maintenance_files.push_back(value);
        } else if (word == "--windows") {
            o.windows = tool::window_choice{1 + choice(word, value, {"all", "matching"})};
        } else if (word == "--services") {
            o.services = tool::service_choice{1 + choice(word, value, {"any", "all", "one"})};
        } else if (word == "--dates") {
            o.dates = tool::date_order{1 + choice(word, value, {"dmy", "mdy"})};
        } else if (word == "--columns") {
            tool::read_column_names(value, o.columns ? *o.columns : o.columns.emplace());
        } else if (word == "--encoding") {
            tool::detail::converter_for(o.encoding = value);
        } else if (word == "--mission") {
            char* end = nullptr;
            double const hours = std::strtod(value.c_str(), &end);
            if (end == value.c_str() || *end != 0 || !(hours >= 0 && hours < 1e15)) {
                throw wrong_usage{"--mission is '" + value + "'; it must be a number of hours"};
            }
            o.mission = hours;
        } else if (word == "--help") {
            std::cout << usage;
            std::exit(0);
        }
    }
    check_options(o);
    return o;
} catch (std::invalid_argument const& e) {
    throw wrong_usage{e.what()};
}

/// What the clock shows: in UTC, or here.
tool::time_point clock_now(bool utc)
{
    using namespace std::chrono;
    std::time_t const now = std::time(nullptr);
    std::tm const t = utc ? *std::gmtime(&now) : *std::localtime(&now);
    return sys_days(year(t.tm_year + 1900) / (t.tm_mon + 1) / t.tm_mday) + hours(t.tm_hour) +
           minutes(t.tm_min) + seconds(t.tm_sec);
}

outcome judge_period(options const& o, tool::input history, std::ostream& out)
{
    if (o.files.size() > 1) {
        throw wrong_usage{"one list of incidents at a time"};
    }
    if (o.needs_model()) {
        throw wrong_usage{"--top, --mission and --cut-set-order are for models, and this file is none"};
    }
    tool::period_question q;
    q.percent = tool::read_objective(o.objective);
    if (!o.period.empty()) {
        q.when = tool::read_period(o.period, o.period_months);
    }
    q.incidents = std::move(history);
    q.services = o.services;
    q.last = o.last;
    q.gaps_are_up = o.gaps_are_up;
    q.interval = o.interval;
    q.dates = o.dates;
    q.columns = o.columns.value_or(tool::column_names());
    q.filters = o.filters;
    q.windows = o.windows;
    for (auto const& file : o.maintenance_files) {
        try {
            q.maintenance.emplace_back(file, tool::read_input(tool::input::open(file, o.encoding)).text);
        } catch (std::exception const& e) {
            throw std::invalid_argument(file + ": " + e.what());
        }
    }
    auto const report = tool::judge(q, clock_now(true), clock_now(false));
    if (!o.picture.empty()) {
        tool::draw_budget(report, out);
    } else if (o.json) {
        tool::print_period_json(report, out);
    } else {
        tool::print_period(report, out);
    }
    constexpr std::size_t shown_max = 10;
    auto notes = report.source.unused;
    auto const& skipped = report.source.skipped;
    for (std::size_t i = 0; i != std::min(skipped.size(), shown_max); ++i) {
        notes.push_back("outside the period, " + skipped[i]);
    }
    if (skipped.size() > shown_max) {
        notes.push_back("outside the period, " + std::to_string(skipped.size() - shown_max) +
                        " more");
    }
    return {notes, o.picture.empty() ? std::vector<std::string>() : tool::detail::warnings_of(report.source),
            !report.met() || report.source.is_partial};
}

/// Reads the model again for each time. `notes` gets the first time at which it has no value.
/// @param tree  the model at any time; it must outlive the result, like `notes` and the files' texts
tool::model_at open_psa_at(std::vector<perdure::availability::open_psa_file> const& files,
                           perdure::availability::open_psa_options read,
                           perdure::availability::fault_tree const& tree,
                           std::vector<std::string>& notes)
{
    using namespace perdure::availability;
    if (std::ranges::all_of(files, [](open_psa_file const& file) {
            return file.text.find("system-mission-time") == std::string_view::npos &&
                   file.text.find('\0') == std::string_view::npos; // UTF-16 hides the word.
        })) {
        return [&tree](duration) { return tree; };
    }
    return [files, read = std::move(read), &notes,
            noted = false](duration t) mutable -> std::optional<fault_tree> {
        read.mission_time = t / hours(1);
        try {
            return read_open_psa_files(files, read).tree;
        } catch (std::invalid_argument const& e) {
            if (!std::exchange(noted, true)) {
                notes.push_back("the curve's points without a value, first at " + to_text(t) +
                                ": " + e.what());
            }
            return std::nullopt;
        }
    };
}

/// Runs the steps that the output needs. A table shows each part when it is ready.
void answer(options const& o, tool::calculation& c, tool::model_at const& over_time,
            std::ostream& out)
{
    auto const& a = c.so_far();
    if (o.picture == "curve") {
        c.find_curve(over_time);
        return tool::draw_curve(a, out);
    }
    if (o.picture == "importance") {
        c.rank_events();
        return tool::draw_importance(a, out);
    }
    auto const show = [&](auto const& print) {
        if (!o.json) {
            print(a, out);
            out.flush();
        }
    };
    auto const percent = o.objective.empty() ? 0 : tool::read_objective(o.objective);
    if (!o.probability_only) {
        c.find_interval();
    }
    show(tool::print_probability);
    if (!o.probability_only) {
        c.rank_events();
        c.find_frequency(!o.json);
        show(tool::print_frequency);
        c.find_cut_sets(o.order_max.value_or(perdure::availability::any_order));
        show(tool::print_causes);
        if (!o.objective.empty()) {
            c.judge(percent);
            show(tool::print_objective);
        }
        if (o.json) {
            c.find_curve(over_time);
        }
    }
    if (o.json) {
        tool::print_json(a, out);
    }
}

outcome solve(options const& o, std::vector<tool::input_text> const& inputs, std::ostream& out)
{
    using namespace perdure::availability;
    if (inputs.size() > 1 && !std::ranges::all_of(inputs, &tool::input_text::xml)) {
        throw wrong_usage{"one model at a time; only Open-PSA XML may have several files"};
    }
    if (o.needs_history()) {
        throw wrong_usage{"periods, filters, maintenance and --svg budget are for incidents and "
                          "samples; a model's answer covers a month, a quarter and a year"};
    }
    auto const& [text, xml] = inputs.front();
    auto const& first = o.files.front();
    auto title = first == "-" ? std::string("model") : first.substr(first.find_last_of('/') + 1);
    title = title.substr(0, title.find_last_of('.'));

    fault_tree tree;
    std::optional<tool::model> model;
    duration mission;
    std::vector<std::string> skipped;
    tool::model_at over_time;
    if (xml) {
        open_psa_options read;
        read.top = o.top;
        read.mission_time = o.mission.value_or(read.mission_time);
        std::vector<open_psa_file> files;
        for (std::size_t i = 0; i != inputs.size(); ++i) {
            files.push_back({inputs.size() > 1 ? o.files[i] : "", inputs[i].text});
        }
        auto psa = read_open_psa_files(files, read);
        tree = std::move(psa.tree);
        title += ", " + psa.top;
        mission = hours(read.mission_time);
        skipped = std::move(psa.skipped);
        over_time = open_psa_at(files, read, tree, skipped);
    } else {
        model = tool::read_model(text);
        if (!o.top.empty() && o.top != (model->works ? "system" : "top")) {
            if (!model->formulas.contains(o.top)) {
                throw std::invalid_argument("the model has no formula '" + o.top + "'");
            }
            model->top = {tool::formula::kind::name, o.top, 0, {}};
            title += ", " + o.top;
        }
        tree = model->tree();
        over_time = [&model](duration t) { return model->tree(t); };
        mission = o.mission ? duration(hours(*o.mission)) : model->mission;
    }
    auto const notes = model ? model->notes : std::vector<std::string>();
    if (o.picture == "structure") {
        model ? tool::draw_structure(*model, title, out) : tool::draw_structure(tree, title, out);
        return {skipped, notes};
    }
    tool::calculation c(title, tree, mission, model ? &*model : nullptr);
    answer(o, c, over_time, out);
    auto const& objective = c.so_far().objective;
    return {skipped, notes, objective && !objective->met};
}

outcome run(options const& o, std::ostream& out)
{
    auto first = tool::input::open(o.files.front(), o.encoding);
    if (!o.objective.empty() && !tool::is_xml(first)) {
        auto const head = tool::head_of(first, tool::row_bytes_max);
        if (!tool::looks_like_model(head) ||
            tool::detail::find_titles(head, o.columns.value_or(tool::column_names()))) {
            return judge_period(o, std::move(first), out);
        }
    }
    std::vector<tool::input_text> inputs;
    for (auto const& file : o.files) {
        try {
            inputs.push_back(inputs.empty() ? tool::read_input(first)
                                            : tool::read_input(tool::input::open(file, o.encoding)));
        } catch (tool::text_error const& e) {
            throw std::invalid_argument((o.files.size() > 1 ? file + ", " : "") + e.what());
        }
    }
    return solve(o, inputs, out);
}

} // namespace

int main(int argc, char** argv)
{
    try {
        auto const o = read_options(argc, argv);
        auto inputs = o.files;
        inputs.insert(inputs.end(), o.maintenance_files.begin(), o.maintenance_files.end());
        for (auto const& file : inputs) {
            if (!o.output.empty() && tool::same_file(file, o.output)) {
                throw wrong_usage{"--output '" + o.output + "' is the file that is read"};
            }
        }
        // A file keeps its old content if a step fails.
        std::ostringstream for_file;
        auto const result = run(o, o.output.empty() ? std::cout : for_file);
        tool::write_output(o.output, for_file.str());
        for (auto const& part : result.unread) {
            std::cerr << "not read: " << tool::detail::plain(part) << "\n";
        }
        for (auto const& note : result.notes) {
            std::cerr << "note: " << tool::detail::plain(note) << "\n";
        }
        return o.fails_on_miss && result.missed ? 3 : 0;
    } catch (wrong_usage const& e) {
        std::cerr << tool::detail::plain(e.why) << "\n\n" << usage;
        return 2;
    } catch (tool::several_readings const& e) {
        std::cerr << "perdure-availability: " << e.what() << "\n";
        return 1;
    } catch (std::exception const& e) {
        std::cerr << "perdure-availability: " << tool::detail::plain(e.what()) << "\n";
        return 1;
    }
}
