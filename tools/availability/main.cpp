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

#include <boost/algorithm/string/join.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <exception>
#include <iostream>
#include <iterator>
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
  --encoding <name>      of text that is not UTF-8, such as windows-1252
  --fail-on-miss         the exit status is 3 unless the objective is proven to be met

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
  --ignore-gaps          gaps in a log or samples are left out; otherwise they may be downtime
  --gaps-are-up          all time that a log or samples do not cover is uptime
  --allow-partial        --fail-on-miss accepts a file that covers only part of a past period

Exit status: 0 done, 1 the input is wrong or unclear (the message says where),
2 wrong usage, 3 with --fail-on-miss: missed, not proven, or only part of the period is covered.
)";

using tool::wrong_usage;

struct options {
    tool::command_line given;
    std::vector<std::string> files = given.operands;
    std::string picture = given.value("--svg"), top = given.value("--top");
    std::string objective = given.value("--objective"), encoding = given.value("--encoding");
    bool json = given.has("--json"), probability_only = given.has("--probability-only");
    std::optional<double> mission{};
    std::optional<std::uint32_t> order_max{};
    tool::period_question question{}; ///< without the objective, the calendar and the files' texts

    [[nodiscard]] auto count_of(tool::detail::word_list names) const
    {
        return std::ranges::count_if(names, [this](auto name) { return given.has(name); });
    }
    [[nodiscard]] bool needs_history() const
    {
        return picture == "budget" ||
               count_of({"--month", "--quarter", "--year", "--last", "--interval", "--gaps-are-up",
                         "--dates", "--columns", "--only", "--except", "--maintenance",
                         "--maintenance-file", "--services", "--ignore-gaps", "--allow-partial"}) != 0;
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
    auto const refuse_if = [](bool is_wrong, char const* why) {
        if (is_wrong) {
            throw wrong_usage{why};
        }
    };
    refuse_if(o.files.empty(), "which model?");
    refuse_if(o.given.has("--windows") && o.question.maintenance.empty(),
              "--windows belongs to --maintenance-file");
    refuse_if(o.objective.empty() && (o.needs_history() || o.given.has("--fail-on-miss")),
              "periods, filters, maintenance, --dates, --columns, --interval, gaps, "
              "--allow-partial, --services, --svg budget and --fail-on-miss belong to --objective");
    refuse_if(o.count_of({"--month", "--quarter", "--year", "--last"}) > 1,
              "give only one of --month, --quarter, --year and --last");
    refuse_if(o.count_of({"--ignore-gaps", "--gaps-are-up"}) > 1,
              "give only one of --ignore-gaps and --gaps-are-up");
    refuse_if(o.probability_only && o.count_of({"--cut-set-order", "--objective", "--svg"}) != 0,
              "--probability-only excludes --cut-set-order, --objective and --svg");
    refuse_if(!o.objective.empty() && !o.picture.empty() && o.picture != "budget",
              "the picture of an --objective is --svg budget");
}

/// Returns the place of the value among those that are allowed, from 1.
int choice(std::string const& option, std::string const& value, std::vector<std::string> const& allowed)
{
    auto const found = std::ranges::find(allowed, value);
    if (found == allowed.end()) {
        throw wrong_usage{option + " is '" + value + "'; allowed are " +
                          boost::join(allowed, ", ")};
    }
    return static_cast<int>(found - allowed.begin()) + 1;
}

options read_options(int argc, char** argv)
try {
    using namespace tool;
    options o{{{argv + 1, argv + argc},
               {"--json", "--fail-on-miss", "--gaps-are-up", "--ignore-gaps", "--allow-partial", "--probability-only"},
               {"--svg",      "--output", "--top",         "--objective",        "--month",
                "--quarter",  "--year",   "--last",        "--interval",         "--cut-set-order",
                "--only",     "--except", "--maintenance", "--maintenance-file", "--windows",
                "--services", "--dates",  "--columns",     "--encoding",         "--mission"}}};
    auto& q = o.question;
    for (auto const& [word, value] : o.given.options) {
        if (word == "--svg") {
            choice(word, value, {"structure", "curve", "importance", "budget"});
        } else if (word == "--ignore-gaps" || word == "--gaps-are-up") {
            q.gaps = word == "--ignore-gaps" ? gap_choice::ignored : gap_choice::up;
        } else if (word == "--last") {
            q.last = length_option(word, value, "30d");
        } else if (word == "--interval") {
            q.interval = length_option(word, value, "5min");
        } else if (word == "--only" || word == "--except" || word == "--maintenance") {
            row_filter::action const does{
                choice(word, word, {"--only", "--except", "--maintenance"}) - 1};
            q.filters.push_back(read_filter(does, value));
        } else if (word == "--maintenance-file") {
            q.maintenance.emplace_back(value, "");
        } else if (word == "--windows") {
            q.windows = window_choice{choice(word, value, {"all", "matching"})};
        } else if (word == "--services") {
            q.services = service_choice{choice(word, value, {"any", "all", "one"})};
        } else if (word == "--dates") {
            q.dates = date_order{choice(word, value, {"dmy", "mdy"})};
        } else if (word == "--columns") {
            read_column_names(value, q.columns);
        } else if (word == "--encoding") {
            detail::converter_for(value);
        } else if (word == "--cut-set-order") {
            if (o.order_max = detail::number_in<std::uint32_t>(value); !(o.order_max >= 1U)) {
                throw wrong_usage{word + " is '" + value + "'; it must be a whole number from 1"};
            }
        } else if (word == "--mission") {
            if (o.mission = detail::number_in<double>(value);
                !(o.mission >= 0 && o.mission < 1e15)) {
                throw wrong_usage{word + " is '" + value + "'; it must be a number of hours"};
            }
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

outcome judge_period(options const& o, tool::input history, std::ostream& out)
{
    if (o.files.size() > 1) {
        throw wrong_usage{"one list of incidents at a time"};
    }
    if (o.count_of({"--top", "--mission", "--cut-set-order"}) != 0) {
        throw wrong_usage{"--top, --mission and --cut-set-order are for models, and this file is none"};
    }
    auto q = o.question;
    q.percent = tool::read_objective(o.objective);
    for (auto const& [name, months] : {std::pair{"--month", 1}, {"--quarter", 3}, {"--year", 12}}) {
        q.when = o.given.has(name) ? tool::read_period(o.given.value(name), months) : q.when;
    }
    q.incidents = std::move(history);
    for (auto& [file, text] : q.maintenance) {
        try {
            text = tool::read_input(tool::input::open(file, o.encoding)).text;
        } catch (std::exception const& e) {
            throw std::invalid_argument(file + ": " + e.what());
        }
    }
    auto const now = std::chrono::floor<std::chrono::seconds>(std::chrono::system_clock::now());
    auto const report = tool::judge(q, now, now + tool::detail::local_offset_at(now));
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
    outcome result{notes, {}, !report.met() || report.source.is_partial};
    if (!o.picture.empty()) {
        result.notes = report.source.warnings;
        std::ranges::move(tool::detail::questions_of(report), std::back_inserter(result.notes));
    }
    if (report.part && report.over() && o.given.has("--fail-on-miss") &&
        !o.given.has("--allow-partial")) {
        result.notes.emplace_back("the file covers only part of the period; --allow-partial accepts that");
        result.missed = true;
    }
    return result;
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
        tool::draw_structure(tree, model && model->works, title, out);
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
        if (!tool::looks_like_model(head) || tool::detail::find_titles(head, o.question.columns)) {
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
        auto const output = o.given.value("--output");
        auto const is_output = [&](std::string const& file) {
            return tool::same_file(file, output);
        };
        if (std::ranges::any_of(o.files, is_output) ||
            std::ranges::any_of(o.question.maintenance, is_output,
                                &std::pair<std::string, std::string>::first)) {
            throw wrong_usage{"--output '" + output + "' is the file that is read"};
        }
        // A file keeps its old content if a step fails.
        std::ostringstream for_file;
        auto const result = run(o, output.empty() ? std::cout : for_file);
        tool::write_output(output, for_file.str());
        for (auto const& part : result.unread) {
            std::cerr << "not read: " << tool::detail::plain(part) << "\n";
        }
        for (auto const& note : result.notes) {
            std::cerr << "note: " << tool::detail::plain(note) << "\n";
        }
        return o.given.has("--fail-on-miss") && result.missed ? 3 : 0;
    } catch (wrong_usage const& e) {
        std::cerr << tool::detail::plain(e.what()) << "\n\n" << usage;
        return 2;
    } catch (std::exception const& e) {
        std::cerr << "perdure-availability: " << tool::detail::plain(e.what()) << "\n";
        return 1;
    }
}
