// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_MODEL_EXPANSION_HPP
#define PERDURE_TOOLS_AVAILABILITY_MODEL_EXPANSION_HPP

#include "model.hpp"
#include "text_error.hpp"

#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

// Lines may come in any order, so the reader expands counts and failovers at the end.
namespace tool::detail {

inline formula named(std::string name)
{
    return {formula::kind::name, std::move(name), 0, {}};
}

/// The names that `count` has declared: "web" stands for "web-1" and "web-2".
using equal_parts = std::map<std::string, std::vector<std::string>>;

class model_expansion {
public:
    model_expansion(model& m, equal_parts const& equal) : model_(m), equal_(equal) {}

    /// @throws text_error
    void expand(formula& f, std::size_t line)
    {
        if (auto const found = equal_.find(f.name); found != equal_.end()) {
            auto const n = std::to_string(found->second.size());
            throw text_error(line, "'" + f.name + "' has a count of " + n + "; write '1 of (" +
                                       f.name + ")' up to '" + n + " of (" + f.name +
                                       ")', or name one part, as in '" + found->second.front() +
                                       "'");
        }
        if (f.is == formula::kind::at_least) {
            expand_list(f, line);
        }
        for (auto& part : f.parts) {
            expand(part, line);
        }
        if (f.failover) {
            expand_failover(f, line);
        } else if (f.is == formula::kind::at_least &&
                   (f.threshold < 1 || f.threshold > f.parts.size())) {
            throw text_error(line, "'of' wants a whole number between 1 and " +
                                       std::to_string(f.parts.size()) + " before it");
        }
    }

private:
    /// Each use of a count repeats its parts, so a short text could otherwise fill the memory.
    static constexpr std::size_t listed_max = 1'000'000;

    void expand_list(formula& f, std::size_t line)
    {
        std::vector<formula> parts;
        for (auto& part : f.parts) {
            auto const found = equal_.find(part.name);
            if (found == equal_.end()) {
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

    void expand_failover(formula& f, std::size_t line) const
    {
        auto const n = static_cast<std::uint32_t>(f.parts.size());
        if (n < 2) {
            throw text_error(line, "a failover or an election needs at least two members; list "
                                   "them, or give the component a count");
        }
        auto const needed = static_cast<std::uint32_t>(availability::majority(n));
        f.threshold = model_.works ? needed : n - needed + 1;
        if (!model_.failovers[f.failover.value()].needs_majority) {
            f.is = model_.works ? formula::kind::any_of : formula::kind::all_of;
        }
    }

    model& model_;
    equal_parts const& equal_;
    std::size_t listed_ = 0;
};

} // namespace tool::detail

#endif
