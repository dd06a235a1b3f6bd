// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_MODEL_TEXT_HPP
#define PERDURE_TOOLS_AVAILABILITY_MODEL_TEXT_HPP

#include "input_text.hpp"
#include "line_reader.hpp"
#include "model.hpp"
#include "model_expansion.hpp"
#include "table_text.hpp"

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

/** The tool's text models; docs/formats/availability_input.md describes them.
 *
 *      component web   mtbf 720 h  mttr 10 min
 *      component disk  unavailability 1e-4
 *      component db    mtbf 2000 h  mttr 1 h  failures 3  repairs 3  up 4000 h  down 2 h
 *      component node  count 3  availability 99.95%  mttr 20 min  common 2%
 *      storage = disk | db
 *      queue   = election(node) takes 2 s  fails 1% then 10 min
 *      system  = 2 of (web, cache, queue) & storage
 */
namespace tool {

namespace detail {

inline constexpr int depth_max = 200;

class model_reader {
public:
    model read(std::string_view text)
    {
        std::size_t line = 0;
        while (!text.empty()) {
            auto const end = text.find('\n');
            auto const one = text.substr(0, end);
            text.remove_prefix(end == std::string_view::npos ? text.size() : end + 1);
            statement(line_reader(one, ++line));
        }
        if (top_line_ == 0) {
            throw text_error(line + 1, "the model says neither 'system = ...' nor 'top = ...'");
        }
        check_names(model_.top, top_line_);
        for (auto const& [name, f] : model_.formulas) {
            check_names(f, lines_.at(name));
        }
        check_cycles();
        model_expansion expansion(model_, equal_);
        expansion.expand(model_.top, top_line_);
        for (auto& [name, f] : model_.formulas) {
            expansion.expand(f, lines_.at(name));
        }
        note_unused();
        return std::move(model_);
    }

private:
    void statement(line_reader in)
    {
        if (in.now().is == token::kind::end) {
            return;
        }
        auto const name = in.name();
        if (name == "component") {
            return read_component(in);
        }
        if (name == "mission") {
            model_.mission = time(in);
            return end(in);
        }
        in.expect("=");
        owner_ = name;
        owned_failovers_ = 0;
        auto f = any_of(in, 0);
        end(in);
        if (name == "system" || name == "top") {
            if (top_line_ != 0) {
                throw text_error(in.line(), "there is a system or top in line " +
                                                std::to_string(top_line_) + " already");
            }
            top_line_ = in.line();
            model_.top = std::move(f);
            model_.works = name == "system";
            return;
        }
        declare(name, in.line());
        model_.formulas.emplace(name, std::move(f));
    }
    void declare(std::string const& name, std::size_t line)
    {
        if (name == "of" || name == "system" || name == "top" || name == "component" ||
            name == "mission") {
            throw text_error(line, "'" + name + "' is a word of the language and no name");
        }
        if (auto const [place, fresh] = lines_.emplace(name, line); !fresh) {
            throw text_error(line, "'" + name + "' is declared in line " +
                                       std::to_string(place->second) + " already");
        }
    }
    static void end(line_reader& in)
    {
        if (in.now().is != token::kind::end) {
            in.refuse("the end of the line");
        }
    }
    static availability::duration time(line_reader& in)
    {
        double const n = in.number();
        static constexpr std::pair<char const*, double> units[] = {
            {"ms", 1e-3},       {"s", 1},          {"sec", 1},         {"second", 1},
            {"seconds", 1},     {"min", 60},       {"minute", 60},     {"minutes", 60},
            {"h", 3600},        {"hour", 3600},    {"hours", 3600},    {"d", 86400},
            {"day", 86400},     {"days", 86400},   {"y", 365 * 86400.}, {"year", 365 * 86400.},
            {"years", 365 * 86400.}};
        for (auto const& [unit, seconds] : units) {
            if (in.accept(unit)) {
                double const value = n * seconds;
                if (!(value >= 0 && value < 1e300)) {
                    throw text_error(in.line(), "a time must be finite and at least 0");
                }
                return availability::duration(value);
            }
        }
        in.refuse("a unit of time (ms, s, min, h, d, y)");
    }
    static double count(line_reader& in)
    {
        double const n = in.number();
        if (!(n >= 0 && n < 1e15)) {
            throw text_error(in.line(), "a number of events must be at least 0");
        }
        return n;
    }
    /// "0.05" or "5 %".
    static double share(line_reader& in, std::string const& what)
    {
        double const given = in.number();
        double const value = in.accept("%") ? given / 100 : given;
        if (!(value >= 0 && value <= 1)) {
            throw text_error(in.line(), what + " must lie in [0, 1]" +
                                            (value > 1 && value == given && value <= 100
                                                 ? ", or be a percentage with the sign %"
                                                 : ""));
        }
        return value;
    }
    void read_component(line_reader& in)
    {
        auto const name = in.name();
        declare(name, in.line());
        std::optional<availability::duration> mtbf, mttr, up, down;
        std::optional<double> u, failures, repairs, parts, common;
        auto const once = [&](auto& field, std::string const& what, auto value) {
            if (field) {
                throw text_error(in.line(), "component '" + name + "' has two of " + what);
            }
            field = value;
        };
        while (in.now().is != token::kind::end) {
            if (in.accept("mtbf")) {
                once(mtbf, "mtbf", time(in));
            } else if (in.accept("mttr")) {
                once(mttr, "mttr", time(in));
            } else if (in.accept("up")) {
                once(up, "up", time(in));
            } else if (in.accept("down")) {
                once(down, "down", time(in));
            } else if (in.accept("failures")) {
                once(failures, "failures", count(in));
            } else if (in.accept("repairs")) {
                once(repairs, "repairs", count(in));
            } else if (in.is("unavailability") || in.is("probability")) {
                auto const what = std::string(in.take().text);
                once(u, what, share(in, "component '" + name + "': " + what));
            } else if (in.accept("availability")) {
                once(u, "availability", 1 - share(in, "component '" + name + "': availability"));
            } else if (in.accept("count")) {
                once(parts, "count", in.number());
            } else if (in.accept("common")) {
                once(common, "common", share(in, "component '" + name + "': common"));
            } else {
                in.refuse("mtbf, mttr, availability, unavailability, probability, count, common, "
                          "failures, repairs, up or down");
            }
        }
        try {
            auto c = component_of(in.line(), name, mtbf, mttr, u, failures, repairs, up, down);
            c.declared = name;
            if (parts || common) {
                add_equal_parts(in.line(), std::move(c), parts.value_or(0), common.value_or(0));
            } else {
                model_.components.push_back(std::move(c));
            }
        } catch (text_error const&) {
            throw;
        } catch (std::invalid_argument const& e) { // numbers that are each in range, but not together
            throw text_error(in.line(), "component '" + name + "': " + e.what());
        }
    }
    /// A share `common` of each part's failures hits all of them (the beta factor model).
    void add_equal_parts(std::size_t line, component c, double count, double common)
    {
        auto const refuse = [&](char const* rule) {
            throw text_error(line, "component '" + c.name + "' " + rule);
        };
        if (common > 0 && count < 2) {
            refuse("has a common cause, so it needs a count of at least 2");
        }
        if (!(count >= 1 && count <= 1000) || count != std::floor(count)) {
            refuse("needs a whole count from 1 to 1000");
        }
        if (c.learnt) {
            refuse("has both a count and data; give each part its own line, or use an mtbf");
        }
        if (model_.components.size() > 200'000) {
            refuse("is too many; a model with counts may have 200 000 components");
        }
        auto const cause = c.name + ":common";
        if (common > 0) {
            model_.components.push_back(c.scaled(common));
            model_.components.back().name = cause;
            c = c.scaled(1 - common);
        }
        auto& members = equal_.members[c.declared];
        for (int i = 1; i <= count; ++i) {
            c.name = c.declared + "-" + std::to_string(i);
            declare(c.name, line);
            members.push_back(c.name);
            model_.components.push_back(c);
            if (common > 0) {
                equal_.common_cause.emplace(c.name, cause);
            }
        }
    }
    static component component_of(std::size_t line, std::string const& name,
                       std::optional<availability::duration> mtbf,
                       std::optional<availability::duration> mttr, std::optional<double> u,
                       std::optional<double> failures, std::optional<double> repairs,
                       std::optional<availability::duration> up,
                       std::optional<availability::duration> down)
    {
        auto const refuse = [&](char const* rule) {
            throw text_error(line, "component '" + name + "' " + rule);
        };
        bool const data = failures || repairs || up || down;
        if (u && (mtbf || data)) {
            refuse("has both an unavailability and times; only an mttr may stand beside it");
        }
        component c{name, {}, {}, {}};
        if (u) {
            c.down = availability::chance(*u);
            if (mttr && !(mttr->count() > 0 && *u < 1)) {
                refuse(*u < 1 ? "has an mttr of 0" : "is always down, so it can have no mttr");
            }
            if (mttr) {
                auto const repaired = availability::rate::per(*mttr);
                c.unit = availability::two_state(*u / (1 - *u) * repaired, repaired);
            }
            return c;
        }
        if (data && !(failures && repairs && up && down)) {
            refuse("needs all of failures, repairs, up and down, or none of them");
        }
        if (data && !mtbf) {
            if (!(*failures > 0 && *repairs > 0 && up->count() > 0 && down->count() > 0)) {
                refuse("has seen no failure or no repair, so it needs an mtbf and mttr as a plan");
            }
            mtbf = *up / *failures;
            mttr = mttr.value_or(*down / *repairs);
        }
        if (!mtbf) {
            refuse("needs an mtbf, an availability, an unavailability, or data");
        }
        if (!(mtbf->count() > 0)) {
            refuse("has an mtbf of 0");
        }
        if (mttr && !(mttr->count() > 0)) {
            refuse("has an mttr of 0");
        }
        if (!mttr && data) {
            refuse("needs an mttr beside its mtbf");
        }
        auto const rate = [&](availability::duration mean) {
            double const r = 1 / mean.count();
            if (!(r < 1e300)) {
                refuse("has a time that is too short");
            }
            return availability::rate::per_second(r);
        };
        c.unit = availability::two_state(rate(*mtbf), mttr ? rate(*mttr) : availability::rate{});
        if (data) {
            availability::evidence seen{};
            seen.failures = *failures;
            seen.repairs = *repairs;
            seen.up = *up;
            seen.down = *down;
            c.learnt.emplace(seen, availability::assumption{*c.unit, 0.5});
            c.unit = c.learnt->unit();
        }
        double const x = c.unit->steady_state().value();
        c.down = mttr ? availability::chance(x) : availability::chance(1, 0);
        return c;
    }

    formula any_of(line_reader& in, int depth)
    {
        auto f = all_of(in, depth);
        return in.is("|") ? more(in, std::move(f), formula::kind::any_of, "|", depth) : f;
    }
    formula all_of(line_reader& in, int depth)
    {
        auto f = one(in, depth);
        return in.is("&") ? more(in, std::move(f), formula::kind::all_of, "&", depth) : f;
    }
    formula more(line_reader& in, formula first, formula::kind kind, std::string_view sign, int depth)
    {
        formula f{kind, {}, 0, {}};
        f.parts.push_back(std::move(first));
        while (in.accept(sign)) {
            f.parts.push_back(kind == formula::kind::any_of ? all_of(in, depth) : one(in, depth));
        }
        return f;
    }
    formula one(line_reader& in, int depth)
    {
        if (depth > depth_max) {
            throw text_error(in.line(), "formulas may be nested 200 deep; name a part of this one");
        }
        if (in.accept("!")) {
            formula f{formula::kind::negation, {}, 0, {}};
            f.parts.push_back(one(in, depth + 1));
            return f;
        }
        if (in.accept("(")) {
            auto f = any_of(in, depth + 1);
            in.expect(")");
            return f;
        }
        if (in.now().is == token::kind::number) {
            double const k = in.number();
            in.expect("of");
            auto f = list(in, depth);
            // The expansion refuses 0, once it knows the number of parts.
            f.threshold = k >= 1 && k < 1e9 && k == std::floor(k) ? static_cast<std::uint32_t>(k) : 0;
            return f;
        }
        if (in.now().is != token::kind::name) {
            in.refuse("a name, '(', '!' or 'k of ('");
        }
        auto name = in.name();
        if (!in.is("(")) {
            return named(std::move(name));
        }
        if (name != "failover" && name != "election") { // Both remain allowed as names.
            throw text_error(in.line(), "'" + name + "' stands before '('; allowed there are "
                                                     "failover, election and 'k of'");
        }
        auto f = list(in, depth);
        f.failover = model_.failovers.size();
        auto const number = ++owned_failovers_ == 1 ? "" : "-" + std::to_string(owned_failovers_);
        model_.failovers.push_back({owner_ + ":" + name + number, failover_time(in), in.line(), name == "election"});
        return f;
    }
    formula list(line_reader& in, int depth)
    {
        in.expect("(");
        formula f{formula::kind::at_least, {}, 0, {}};
        do {
            f.parts.push_back(any_of(in, depth + 1));
        } while (in.accept(","));
        in.expect(")");
        return f;
    }
    /// "takes 60 s", and then perhaps "fails 5% then 30 min".
    static availability::failover_time failover_time(line_reader& in)
    {
        auto const time_after = [&](std::string_view word, char const* example) {
            if (!in.accept(word)) {
                in.refuse(example);
            }
            auto const t = time(in);
            if (t.count() != 0 && !(t.count() >= 1e-9 && t.count() <= 1e12)) {
                throw text_error(in.line(), "a failover's time must be 0, or from 1e-9 s to 1e12 s");
            }
            return t;
        };
        availability::failover_time t{time_after("takes", "a time such as 'takes 60 s'")};
        if (in.accept("fails")) {
            t.failure_chance = share(in, "the chance after 'fails'");
            t.if_failed = time_after("then", "the outage in that case, such as 'then 30 min',");
            if (t.if_failed.count() == 0) {
                throw text_error(in.line(), "the time after 'then' must be more than 0");
            }
        }
        return t;
    }

    void note_unused()
    {
        std::set<std::string> used;
        std::vector<std::string> waiting;
        names_in(model_.top, waiting);
        while (!waiting.empty()) {
            auto const name = std::move(waiting.back());
            waiting.pop_back();
            if (auto const f = model_.formulas.find(name);
                used.insert(name).second && f != model_.formulas.end()) {
                names_in(f->second, waiting);
            }
        }
        for (auto const& c : model_.components) {
            if (lines_.contains(c.name) && !used.contains(c.name)) { // A common cause has no line.
                model_.notes.push_back("line " + std::to_string(lines_.at(c.name)) + ": '" +
                                       (model_.works ? "system" : "top") +
                                       "' does not use the component '" + c.name + "'");
            }
        }
    }

    void check_names(formula const& f, std::size_t line) const
    {
        if (f.is == formula::kind::name && !lines_.contains(f.name)) {
            throw text_error(line, "there is no component or formula '" + f.name + "'");
        }
        for (auto const& part : f.parts) {
            check_names(part, line);
        }
    }
    static void names_in(formula const& f, std::vector<std::string>& names)
    {
        if (f.is == formula::kind::name) {
            names.push_back(f.name);
        }
        for (auto const& part : f.parts) {
            names_in(part, names);
        }
    }
    /// Formulas that refer to themselves, without recursion: chains of them may be long.
    void check_cycles() const
    {
        enum class mark { open, done };
        std::map<std::string, mark> seen;
        struct visit {
            std::string name;
            std::vector<std::string> below;
        };
        for (auto const& [root, unused] : model_.formulas) {
            std::vector<visit> path;
            auto const enter = [&](std::string const& name) {
                auto const f = model_.formulas.find(name);
                if (f == model_.formulas.end()) {
                    return;
                }
                auto const [place, fresh] = seen.emplace(name, mark::open);
                if (!fresh) {
                    if (place->second == mark::open) {
                        throw text_error(lines_.at(name), "'" + name + "' is below itself");
                    }
                    return;
                }
                path.push_back({name, {}});
                names_in(f->second, path.back().below);
            };
            if (!seen.contains(root)) {
                enter(root);
            }
            while (!path.empty()) {
                if (path.back().below.empty()) {
                    seen[path.back().name] = mark::done;
                    path.pop_back();
                    continue;
                }
                auto const name = path.back().below.back();
                path.back().below.pop_back();
                enter(name);
            }
        }
    }

    model model_;
    std::map<std::string, std::size_t> lines_;
    std::size_t top_line_ = 0;
    equal_parts equal_;
    std::string owner_; ///< the formula that is being read
    int owned_failovers_ = 0;
};

} // namespace detail

/// Whether a line begins as only those of a model do.
inline bool looks_like_model(std::string_view text)
{
    while (!text.empty()) {
        auto const line = detail::trimmed(text.substr(0, text.find('\n')));
        auto const word = line.substr(0, line.find_first_of(" \t="));
        auto const rest = detail::trimmed(line.substr(word.size()));
        if ((word == "system" || word == "top") && rest.starts_with('=')) {
            return true;
        }
        for (std::string_view const key : {"mtbf ", "availability "}) {
            if (word == "component" && rest.find(key) != std::string_view::npos) {
                return true;
            }
        }
        text.remove_prefix(std::min(text.find('\n'), text.size() - 1) + 1);
    }
    return false;
}

/** Reads a text model, as whole_text() gives it.
 *  @throws text_error with the line; nothing else, whatever the text
 */
inline model read_model(std::string_view text)
{
    if (text.size() > text_bytes_max) {
        throw text_error(1, "the text has " + std::to_string(text.size()) +
                                " bytes; at most 4 MiB are read");
    }
    return detail::model_reader().read(text);
}

} // namespace tool

#endif
