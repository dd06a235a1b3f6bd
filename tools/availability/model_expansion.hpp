// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_MODEL_EXPANSION_HPP
#define PERDURE_TOOLS_AVAILABILITY_MODEL_EXPANSION_HPP

#include "model.hpp"
#include "text_error.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

// Lines may come in any order, so the reader expands counts, common causes and failovers at the end.
namespace tool::detail {

inline formula named(std::string name)
{
    return {formula::kind::name, std::move(name), 0, {}};
}

/// The names that `count` and `common` have declared.
struct equal_parts {
    std::map<std::string, std::vector<std::string>> members; ///< "web": "web-1", "web-2"
    std::map<std::string, std::string> common_cause;         ///< "web-1": "web:common"
};

class model_expansion {
public:
    model_expansion(model& m, equal_parts const& equal) : model_(m), equal_(equal) {}

    /// @throws text_error
    void expand(formula& f, std::size_t line)
    {
        if (f.is == formula::kind::name) {
            return expand_name(f, line);
        }
        if (f.is == formula::kind::at_least) {
            expand_list(f, line);
        }
        auto const cause = cause_of_list(f);
        for (std::size_t i = 0; i != f.parts.size() && cause.empty(); ++i) {
            expand(f.parts[i], line);
        }
        if (f.failover) {
            expand_failover(f, line);
        } else if (f.is == formula::kind::at_least &&
                   (f.threshold < 1 || f.threshold > f.parts.size())) {
            throw text_error(line, "'of' wants a whole number between 1 and " +
                                       std::to_string(f.parts.size()) + " before it");
        }
        if (!cause.empty()) {
            formula whole{series(), {}, 0, {}};
            whole.parts.push_back(std::move(f));
            whole.parts.push_back(named(cause));
            f = std::move(whole);
        }
    }

private:
    /// Each use of a count repeats its parts, so a short text could otherwise fill the memory.
    static constexpr std::size_t listed_max = 1'000'000;

    [[nodiscard]] formula::kind series() const
    {
        return model_.works ? formula::kind::all_of : formula::kind::any_of;
    }

    /// The common cause of all parts of a list, or "". It can stand in series with the list, whose
    /// parts then share nothing and need no decision diagram.
    [[nodiscard]] std::string cause_of_list(formula const& f) const
    {
        auto const cause_of = [this](formula const& part) {
            auto const found = equal_.common_cause.find(part.name);
            return found != equal_.common_cause.end() ? found->second : std::string();
        };
        bool const is_shared =
            f.is == formula::kind::at_least &&
            std::ranges::adjacent_find(f.parts, std::not_equal_to(), cause_of) == f.parts.end();
        return is_shared ? cause_of(f.parts.front()) : std::string();
    }

    void expand_name(formula& f, std::size_t line) const
    {
        if (auto const found = equal_.members.find(f.name); found != equal_.members.end()) {
            auto const n = std::to_string(found->second.size());
            throw text_error(line, "'" + f.name + "' has a count of " + n + "; write '1 of (" +
                                       f.name + ")' up to '" + n + " of (" + f.name +
                                       ")', or name one part, as in '" + found->second.front() +
                                       "'");
        }
        if (auto const found = equal_.common_cause.find(f.name);
            found != equal_.common_cause.end()) {
            f = {series(), {}, 0, {named(f.name), named(found->second)}};
        }
    }

    void expand_list(formula& f, std::size_t line)
    {
        std::vector<formula> parts;
        for (auto& part : f.parts) {
            auto const found = equal_.members.find(part.name);
            if (found == equal_.members.end()) {
                parts.push_back(std::move(part));
                continue;
            }
            if (listed_ += found->second.size(); listed_ > listed_max) {
                throw text_error(line, "the counts put more than 1 000 000 parts into lists");
            }
            for (auto const& member : found->second) {
                parts.push_back(named(member));
            }
        }
        f.parts = std::move(parts);
        std::set<std::string> seen, noted;
        for (auto const& part : f.parts) {
            if (!part.name.empty() && !seen.insert(part.name).second &&
                noted.insert(part.name).second) {
                model_.notes.push_back("line " + std::to_string(line) + ": '" + part.name +
                                       "' occurs twice in one list. It is one part that counts "
                                       "twice; for equal parts, give a component a count");
            }
        }
    }

    /// The reader has left the members as the formula's parts.
    void expand_failover(formula& f, std::size_t line) const
    {
        auto const n = static_cast<std::uint32_t>(f.parts.size());
        if (n < 2) {
            throw text_error(line, "a failover or an election needs at least two members; list "
                                   "them, or give the component a count");
        }
        formula group{model_.works ? formula::kind::any_of : formula::kind::all_of,
                      {},
                      0,
                      std::move(f.parts)};
        auto const& how = model_.failovers[f.failover.value()];
        if (how.needs_majority) {
            auto const needed = static_cast<std::uint32_t>(availability::majority(n));
            group.is = formula::kind::at_least;
            group.threshold = model_.works ? needed : n - needed + 1;
        }
        f = {series(), {}, 0, {}, f.failover};
        f.parts.push_back(std::move(group));
        if (how.time.usual.count() > 0) {
            f.parts.push_back(named(how.name));
        }
        if (how.time.if_failed.count() > 0) {
            f.parts.push_back(named(how.name_if_failed()));
        }
    }

    model& model_;
    equal_parts const& equal_;
    std::size_t listed_ = 0;
};

} // namespace tool::detail

#endif
