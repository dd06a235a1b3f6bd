// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_GROUP_DETAIL_GROUP_PROBLEMS_HPP
#define PERDURE_REPLICATED_GROUP_DETAIL_GROUP_PROBLEMS_HPP

#include <perdure/durable/detail/problem_list.hpp>
#include <perdure/durable/health.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/group/status.hpp>

#include <chrono>
#include <optional>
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

/// @param expires  see stream_security::expires
inline std::optional<health_problem> expiry_problem(std::chrono::sys_seconds expires)
{
    using namespace std::chrono;
    if (expires >= floor<seconds>(system_clock::now()) + days(7))
        return std::nullopt;
    return make_problem(problem_kind::certificate_expires,
                        "has a certificate with less than 7 days left, its own or an authority's",
                        "replace its files");
}

} // namespace perdure::detail

#endif
