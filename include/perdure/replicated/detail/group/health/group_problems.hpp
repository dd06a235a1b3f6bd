// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_HEALTH_GROUP_PROBLEMS_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_HEALTH_GROUP_PROBLEMS_HPP

#include <perdure/durable/detail/problem_list.hpp>
#include <perdure/durable/health.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/status.hpp>

#include <string>

// The problems of a member that perdure-ctl also derives, for releases that report no list.

namespace perdure::detail {

inline health_problem unreachable_problem(member_status const& m, error_code const& cause = {})
{
    auto p = make_problem(problem_kind::member_unreachable,
                          "gets no answer from member " + std::to_string(m.id) + " at " + m.address,
                          "check that it runs, and the network between them", cause);
    p.member = m.id;
    return p;
}

} // namespace perdure::detail

#endif
