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
#include <functional>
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
        sort_formulas();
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
        auto f = joined(in, 0);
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
    /// The numbers in a component's line.
    struct component_line {
        std::string name;
        std::size_t line;
        std::optional<availability::duration> mtbf{}, mttr{}, up{}, down{};
        std::optional<double> u{}, failures{}, repairs{}, parts{}, common{};

        void require(bool holds, std::string const& otherwise) const
        {
            if (!holds) {
                throw text_error(line, "component '" + name + "' " + otherwise);
            }
        }
    };

    void read_component(line_reader& in)
    {
        component_line said{in.name(), in.line()};
        declare(said.name, in.line());
        while (in.now().is != token::kind::end) {
            std::string const word(in.now().text), what = "component '" + said.name + "': " + word;
            auto const once = [&](auto& field, auto value) {
                said.require(!std::exchange(field, value), "has two of " + word);
            };
            if (in.accept("mtbf") || in.accept("mttr")) {
                once(word == "mtbf" ? said.mtbf : said.mttr, time(in));
            } else if (in.accept("up") || in.accept("down")) {
                once(word == "up" ? said.up : said.down, time(in));
            } else if (in.accept("failures") || in.accept("repairs")) {
                once(word == "failures" ? said.failures : said.repairs, count(in));
            } else if (in.accept("unavailability") || in.accept("probability")) {
                once(said.u, share(in, what));
            } else if (in.accept("availability")) {
                once(said.u, 1 - share(in, what));
            } else if (in.accept("count")) {
                once(said.parts, in.number());
            } else if (in.accept("common")) {
                once(said.common, share(in, what));
            } else {
                in.refuse("mtbf, mttr, availability, unavailability, probability, count, common, "
                          "failures, repairs, up or down");
            }
        }
        try {
            if (said.parts || said.common) {
                add_equal_parts(said, component_of(said));
            } else {
                model_.components.push_back(component_of(said));
            }
        } catch (text_error const&) {
            throw;
        } catch (std::invalid_argument const& e) { // numbers that are each in range, but not together
            throw text_error(in.line(), "component '" + said.name + "': " + e.what());
        }
    }
    /// A share `common` of each part's failures hits all of them (the beta factor model).
    void add_equal_parts(component_line const& said, component c)
    {
        double const count = said.parts.value_or(0), common = said.common.value_or(0);
        said.require(common == 0 || count >= 2,
                     "has a common cause, so it needs a count of at least 2");
        said.require(count >= 1 && count <= 1000 && count == std::floor(count),
                     "needs a whole count from 1 to 1000");
        said.require(!c.learnt,
                     "has both a count and data; give each part its own line, or use an mtbf");
        said.require(model_.components.size() <= 200'000,
                     "is too many; a model with counts may have 200 000 components");
        if (common > 0) {
            auto& cause = model_.components.emplace_back(c.scaled(common));
            c = c.scaled(1 - common);
            c.cause = cause.name += ":common";
        }
        for (int i = 1; i <= count; ++i) {
            c.name = c.declared + "-" + std::to_string(i);
            declare(c.name, said.line);
            equal_[c.declared].push_back(c.name);
            model_.components.push_back(c);
        }
    }
    static component component_of(component_line const& said)
    {
        using namespace availability;
        auto [name, line, mtbf, mttr, up, down, u, failures, repairs, parts, common] = said;
        bool const data = failures || repairs || up || down;
        said.require(!u || !(mtbf || data),
                     "has both an unavailability and times; only an mttr may stand beside it");
        said.require(!mttr || mttr->count() > 0, "has an mttr of 0");
        tool::component c{name, chance(u.value_or(0)), {}, {}, name};
        if (u && mttr) {
            said.require(*u < 1, "is always down, so it can have no mttr");
            c.unit = two_state(*u / (1 - *u) * rate::per(*mttr), rate::per(*mttr));
        }
        if (u) {
            return c;
        }
        said.require(!data || (failures && repairs && up && down),
                     "needs all of failures, repairs, up and down, or none of them");
        if (data && !mtbf) {
            said.require(
                *failures > 0 && *repairs > 0 && up->count() > 0 && down->count() > 0,
                "has seen no failure or no repair, so it needs an mtbf and mttr as a plan");
            mtbf = *up / *failures;
            mttr = mttr.value_or(*down / *repairs);
        }
        said.require(mtbf.has_value(),
                     "needs an mtbf, an availability, an unavailability, or data");
        said.require(mtbf->count() > 0, "has an mtbf of 0");
        said.require(mttr || !data, "needs an mttr beside its mtbf");
        auto const rate_of = [&said](duration mean) {
            said.require(1 / mean.count() < 1e300, "has a time that is too short");
            return rate::per_second(1 / mean.count());
        };
        c.unit = two_state(rate_of(*mtbf), mttr ? rate_of(*mttr) : rate{});
        if (data) {
            evidence seen{};
            seen.failures = *failures;
            seen.repairs = *repairs;
            seen.up = *up;
            seen.down = *down;
            c.learnt.emplace(seen, assumption{*c.unit, 0.5});
            c.unit = c.learnt->unit();
        }
        c.down = mttr ? chance(c.unit->steady_state().value()) : chance(1, 0);
        return c;
    }

    /// Parts with `|` between them, or with `&`, which binds more tightly.
    formula joined(line_reader& in, int depth, bool is_any = true)
    {
        formula f{is_any ? formula::kind::any_of : formula::kind::all_of, {}, 0, {}};
        do {
            f.parts.push_back(is_any ? joined(in, depth, false) : one(in, depth));
        } while (in.accept(is_any ? "|" : "&"));
        return std::move(f.parts.size() == 1 ? f.parts.front() : f);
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
            auto f = joined(in, depth + 1);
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
            f.parts.push_back(joined(in, depth + 1));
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
        auto const use = [&](std::string const& name) { used.insert(name); };
        each_name(model_.top, use);
        for (auto name = model_.order.rbegin(); name != model_.order.rend(); ++name) {
            if (used.contains(*name)) {
                each_name(model_.formulas.at(*name), use);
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

    static void each_name(formula const& f, std::function<void(std::string const&)> const& visit)
    {
        if (f.is == formula::kind::name) {
            visit(f.name);
        }
        for (auto const& part : f.parts) {
            each_name(part, visit);
        }
    }
    void check_names(formula const& f, std::size_t line) const
    {
        each_name(f, [&](std::string const& name) {
            if (!lines_.contains(name)) {
                throw text_error(line, "there is no component or formula '" + name + "'");
            }
        });
    }
    /// A search in depth without recursion, because chains of formulas may be long.
    void sort_formulas()
    {
        std::map<std::string, bool> is_sorted; // False while the search is below that formula.
        std::vector<std::string> waiting;
        auto const wait_for = [&](std::string const& name) {
            if (auto const seen = is_sorted.find(name); seen != is_sorted.end() && !seen->second) {
                throw text_error(lines_.at(name), "'" + name + "' is below itself");
            }
            if (model_.formulas.contains(name)) {
                waiting.push_back(name);
            }
        };
        for (auto const& root : model_.formulas) {
            for (wait_for(root.first); !waiting.empty();) {
                auto const [seen, is_new] = is_sorted.emplace(waiting.back(), false);
                if (is_new) {
                    each_name(model_.formulas.at(seen->first), wait_for);
                    continue;
                }
                if (!std::exchange(seen->second, true)) {
                    model_.order.push_back(seen->first);
                }
                waiting.pop_back();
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
    return detail::model_reader().read(text);
}

} // namespace tool

#endif
