// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_LINK_CERTIFICATE_WATCH_HPP
#define PERDURE_REPLICATED_DETAIL_LINK_CERTIFICATE_WATCH_HPP

#include <perdure/detail/wall_time.hpp>
#include <perdure/durable/detail/problem_list.hpp>
#include <perdure/durable/health.hpp>
#include <perdure/durable/options.hpp>
#include <perdure/replicated/peer_link_options.hpp>
#include <perdure/time.hpp>

#include <chrono>
#include <optional>
#include <utility>
#include <vector>

namespace perdure::detail {

/// @param expires  see stream_security::expires
/// @param wall     the time since 1970
inline std::optional<health_problem> expiry_problem(std::chrono::sys_seconds expires,
                                                    std::chrono::nanoseconds wall)
{
    using std::chrono::days, std::chrono::floor, std::chrono::seconds;
    if (expires.time_since_epoch() >= floor<seconds>(wall) + days(7))
        return std::nullopt;
    if (expires.time_since_epoch() <= floor<seconds>(wall))
        return make_problem(problem_kind::certificate_expires,
                            "has an expired certificate, its own or an authority's",
                            "replace its files");
    return make_problem(problem_kind::certificate_expires,
                        "has a certificate with less than 7 days left, its own or an authority's",
                        "replace its files");
}

/// Finds the problems of a link's certificates, for a member, a primary or a standby.
class certificate_watch {
public:
    /// Looks at the files at most once a second, so that each step may call it.
    /// @returns whether it has looked.
    bool update(peer_link_options const& link, durable_options const& state, time_point now)
    {
        if (!link.security || now < next_look_)
            return false;
        next_look_ = now + std::chrono::seconds(1);
        found_.clear();
        if (auto const expires = link.security->expires())
            if (auto p = expiry_problem(*expires, wall_time(state)))
                found_.push_back(std::move(*p));
        if (auto const why = link.security->renewal_error(); !why.empty())
            found_.push_back(make_problem(problem_kind::certificate_unusable,
                                          "cannot load its TLS files again (" + why + ')',
                                          "correct them before its next restart"));
        return true;
    }
    /// Appends the problems of the last look.
    void report(std::vector<health_problem>& out) const
    {
        for (auto const& problem : found_)
            out.push_back(problem);
    }

private:
    time_point next_look_ = (time_point::min)();
    std::vector<health_problem> found_;
};

} // namespace perdure::detail

#endif
