// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_PROBLEM_PRINTER_HPP
#define PERDURE_DURABLE_DETAIL_PROBLEM_PRINTER_HPP

#include <perdure/durable/health.hpp>
#include <perdure/durable/options.hpp>
#include <perdure/world/detail/print_problem.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Each start of a member has these problems for a moment, which is not worth a line.
inline bool is_usual_at_start(problem_kind kind) noexcept
{
    return kind == problem_kind::no_leader || kind == problem_kind::member_unreachable;
}

/// The hook durable_options::on_health of a program that has none.
class problem_printer {
public:
    explicit problem_printer(std::string directory) : directory_(std::move(directory)) {}

    void operator()(health_event const& e)
    {
        if (e.kind == health_event_kind::problem)
            on_lasting(e.problem);
        else if (e.kind == health_event_kind::problem_ended &&
                 std::erase(begun_, std::pair(e.problem.kind, e.problem.member)) != 0)
            print_problem(directory_, "no longer true: this node " + e.problem.text);
    }

private:
    void on_lasting(health_problem const& p)
    {
        std::pair const id(p.kind, p.member);
        if ((is_usual_at_start(p.kind) && p.lasted < std::chrono::seconds(5)) ||
            std::find(begun_.begin(), begun_.end(), id) != begun_.end())
            return;
        begun_.push_back(id); // Its text may change at each look.
        print_problem(directory_, "problem: this node " + problem_line(p));
    }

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
