// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// How available is it? Reads a text model (docs/availability/tool.md) or an Open-PSA fault tree and
// prints a table, JSON, or a picture. Was it available? Reads a list of incidents and says whether a
// month, quarter or year meets its objective.

#include "answers.hpp"
#include "input_text.hpp"
#include "model_text.hpp"
#include "output_file.hpp"
#include "period_question.hpp"
#include "pictures.hpp"
#include <perdure/availability/open_psa.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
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

constexpr char const* usage =
    "availability [options] <model>...                   a text model, or the files of an Open-PSA "
    "model\n"
    "availability --objective <percent> <incidents>      do we meet it this month? From a CSV "
    "file\n"
    "- in place of a file reads standard input.\n"
    "\n"
    "  --json                 everything as JSON instead of a table\n"
    "  --svg structure        a picture: block diagram or fault tree\n"
    "  --svg curve            the unavailability over time\n"
    "  --svg importance       which components it is made of\n"
    "  --output <file>        where to write it; standard output otherwise\n"
    "  --top <gate>           the gate or named formula to calculate\n"
    "  --mission <hours>      how long the curve runs, and the mission time of Open-PSA\n"
    "  --month <2026-11>      of an objective: another month than this one\n"
    "  --quarter <2026-Q4>    of an objective: a quarter instead\n"
    "  --year <2026>          of an objective: a year instead\n"
    "  --only <title=value>   of incidents: only these rows count; * stands for any text\n"
    "  --except <title=value> of incidents: these rows do not count\n"
    "  --maintenance <title=value>\n"
    "                         these rows are planned, and downtime during them does not count\n"
    "  --maintenance-file <file>\n"
    "                         the same for all rows of another list\n"
    "  --windows <which>      of that list: all, or only those matching --only and --except\n"
    "  --dates <dmy or mdy>   of incidents: what comes first in 03/04/2026\n"
    "  --columns <roles>      of incidents: their titles, as start=Opened,end=Fixed. Other roles "
    "are\n"
    "                         duration, seconds, minutes, hours, start-day and end-day\n"
    "  --encoding <name>      of the input: windows-1252; otherwise UTF-8 or UTF-16, as it shows "
    "itself\n"
    "\n"
    "Exit status: 0 done, 1 the model is wrong (the message says where), 2 wrong usage.\n";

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
    std::optional<tool::column_names> columns;
    bool json = false;
};

options read_options(int argc, char** argv)
{
    options o;
    for (int i = 1; i < argc; ++i) {
        std::string_view const word = argv[i];
        auto const value = [&]() -> std::string {
            if (i + 1 >= argc || *argv[i + 1] == 0) { // A script's variable may be unset.
                throw wrong_usage{std::string(word) + " needs a value"};
            }
            return argv[++i];
        };
        auto const set_period = [&](int months) {
            if (!o.period.empty() && o.period_months != months) {
                throw wrong_usage{"give only one of --month, --quarter and --year"};
            }
            o.period = value();
            o.period_months = months;
        };
        auto const add_filter = [&](tool::row_filter::action does) {
            try {
                o.filters.push_back(tool::read_filter(does, value()));
            } catch (std::invalid_argument const& e) {
                throw wrong_usage{std::string(word) + ": " + e.what()};
            }
        };
        if (word == "--json") {
            o.json = true;
        } else if (word == "--svg") {
            o.picture = value();
            if (o.picture != "structure" && o.picture != "curve" && o.picture != "importance") {
                throw wrong_usage{"--svg is '" + o.picture +
                                  "'; allowed are structure, curve and importance"};
            }
        } else if (word == "--output") {
            o.output = value();
        } else if (word == "--top") {
            o.top = value();
        } else if (word == "--objective") {
            o.objective = value();
        } else if (word == "--month") {
            set_period(1);
        } else if (word == "--quarter") {
            set_period(3);
        } else if (word == "--year") {
            set_period(12);
        } else if (word == "--only") {
            add_filter(tool::row_filter::action::only);
        } else if (word == "--except") {
            add_filter(tool::row_filter::action::except);
        } else if (word == "--maintenance") {
            add_filter(tool::row_filter::action::maintenance);
        } else if (word == "--maintenance-file") {
            o.maintenance_files.push_back(value());
        } else if (word == "--windows") {
            auto const which = value();
            if (which != "all" && which != "matching") {
                throw wrong_usage{"--windows is '" + which + "'; allowed are all and matching"};
            }
            o.windows = which == "all" ? tool::window_choice::all : tool::window_choice::matching;
        } else if (word == "--dates") {
            auto const order = value();
            if (order != "dmy" && order != "mdy") {
                throw wrong_usage{"--dates is '" + order + "'; allowed are dmy and mdy"};
            }
            o.dates = order == "dmy" ? tool::date_order::day_first : tool::date_order::month_first;
        } else if (word == "--columns") {
            o.columns = o.columns.value_or(tool::column_names());
            try {
                tool::read_column_names(value(), *o.columns);
            } catch (std::invalid_argument const& e) {
                throw wrong_usage{e.what()};
            }
        } else if (word == "--encoding") {
            o.encoding = value();
            if (o.encoding != "windows-1252" && o.encoding != "utf-8") {
                throw wrong_usage{"--encoding is '" + o.encoding +
                                  "'; allowed are utf-8 and windows-1252"};
            }
        } else if (word == "--mission") {
            auto const text = value();
            char* end = nullptr;
            double const hours = std::strtod(text.c_str(), &end);
            if (end == text.c_str() || *end != 0 || !(hours >= 0 && hours < 1e15)) {
                throw wrong_usage{"--mission is '" + text + "'; it must be a number of hours"};
            }
            o.mission = hours;
        } else if (word == "--help" || word == "-h") {
            std::cout << usage;
            std::exit(0);
        } else if (word.size() > 1 && word.front() == '-') {
            throw wrong_usage{"unknown option '" + std::string(word) + "'"};
        } else {
            o.files.emplace_back(word);
        }
    }
    if (o.files.size() > 1 && !o.objective.empty()) {
        throw wrong_usage{"one list of incidents at a time"};
    }
    if (o.files.empty()) {
        throw wrong_usage{"which model?"};
    }
    if (o.windows != tool::window_choice::unknown && o.maintenance_files.empty()) {
        throw wrong_usage{"--windows belongs to --maintenance-file"};
    }
    bool const of_incidents = !o.period.empty() || o.dates != tool::date_order::unknown ||
                              o.columns || !o.filters.empty() || !o.maintenance_files.empty();
    if (o.objective.empty() && of_incidents) {
        throw wrong_usage{
            "periods, filters, maintenance, --dates and --columns belong to --objective"};
    }
    if (!o.objective.empty() && (!o.picture.empty() || !o.top.empty() || o.mission)) {
        throw wrong_usage{"--svg, --top and --mission are for models, not for an --objective"};
    }
    return o;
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

/// Returns the parts of the input that were not read.
std::vector<std::string> judge_period(options const& o, std::ostream& out)
{
    tool::period_question q;
    q.percent = tool::read_objective(o.objective);
    if (!o.period.empty()) {
        q.when = tool::read_period(o.period, o.period_months);
    }
    q.incidents = tool::read_input(o.files.front(), o.encoding).text;
    q.dates = o.dates;
    q.columns = o.columns.value_or(tool::column_names());
    q.filters = o.filters;
    q.windows = o.windows;
    for (auto const& file : o.maintenance_files) {
        try {
            q.maintenance.emplace_back(file, tool::read_input(file, o.encoding).text);
        } catch (std::exception const& e) {
            throw std::invalid_argument(file + ": " + e.what());
        }
    }
    auto const report = tool::judge(q, clock_now(true), clock_now(false));
    o.json ? tool::print_period_json(report, out) : tool::print_period(report, out);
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
    return notes;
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
            return file.text.find("system-mission-time") == std::string_view::npos;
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

/// Returns the parts of the input that were not read.
std::vector<std::string> run(options const& o, std::ostream& out)
{
    using namespace perdure::availability;
    std::vector<tool::input_text> inputs;
    for (auto const& file : o.files) {
        try {
            inputs.push_back(tool::read_input(file, o.encoding));
        } catch (tool::text_error const& e) {
            throw std::invalid_argument((o.files.size() > 1 ? file + ", " : "") + e.what());
        }
        if (o.files.size() > 1 && !inputs.back().xml) {
            throw wrong_usage{"one model at a time; only Open-PSA XML may have several files"};
        }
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
    if (o.picture == "structure") {
        model ? tool::draw_structure(*model, title, out) : tool::draw_structure(tree, title, out);
        return skipped;
    }
    bool const shows_curve = o.picture.empty() ? o.json : o.picture == "curve";
    auto const a = tool::answer(title, tree, mission, model ? &*model : nullptr,
                                shows_curve ? over_time : nullptr);
    if (o.picture == "curve") {
        tool::draw_curve(a, out);
    } else if (o.picture == "importance") {
        tool::draw_importance(a, out);
    } else if (o.json) {
        tool::print_json(a, out);
    } else {
        tool::print_table(a, out);
    }
    return skipped;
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
        std::ostringstream out;
        auto const unused = o.objective.empty() ? run(o, out) : judge_period(o, out);
        tool::write_output(o.output, out.str());
        for (auto const& part : unused) {
            std::cerr << "not read: " << tool::detail::plain(part) << "\n";
        }
        return 0;
    } catch (wrong_usage const& e) {
        std::cerr << e.why << "\n\n" << usage;
        return 2;
    } catch (std::exception const& e) {
        std::cerr << "availability: " << e.what() << "\n";
        return 1;
    }
}
