// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_PROBLEM_PRINTER_HPP
#define PERDURE_DURABLE_DETAIL_PROBLEM_PRINTER_HPP

#include <perdure/durable/health.hpp>
#include <perdure/durable/options.hpp>
#include <perdure/world/detail/print_problem.hpp>

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// The hook durable_options::on_health of a program that has none.
class problem_printer {
public:
    explicit problem_printer(std::string directory) : directory_(std::move(directory)) {}

    void operator()(health_event const& e)
    {
        std::pair const id(e.problem.kind, e.problem.member);
        if (e.kind == health_event_kind::problem_ended) {
            std::erase(begun_, id);
            print_problem(directory_, "no longer true: this node " + e.problem.text);
        } else if (e.kind == health_event_kind::problem &&
                   std::find(begun_.begin(), begun_.end(), id) == begun_.end()) {
            begun_.push_back(id); // Its text may change at each look.
            print_problem(directory_, "problem: this node " + problem_line(e.problem));
        }
    }

private:
    std::string directory_;
    std::vector<std::pair<problem_kind, std::uint32_t>> begun_;
};

/// Call it before the options are used, because only a state with a hook watches its health.
template <class World>
void print_problems_without_hook(durable_options& o, std::string const& directory,
                                 World const& world)
{
    if (!o.on_health && prints_problems(world))
        o.on_health = problem_printer(directory);
}

} // namespace perdure::detail

#endif
