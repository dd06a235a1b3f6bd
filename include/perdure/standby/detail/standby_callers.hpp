// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_DETAIL_STANDBY_CALLERS_HPP
#define PERDURE_STANDBY_DETAIL_STANDBY_CALLERS_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/error.hpp>
#include <perdure/standby/epochs.hpp>
#include <perdure/standby/report.hpp>
#include <perdure/wal/position.hpp>
#include <perdure/world/detail/ask.hpp>

#include <map>
#include <utility>
#include <vector>

namespace perdure::detail {

/// The operations of a standby that have not completed yet.
///
/// Invariants:
///   1. at most one opening and one promotion wait, so no caller is overwritten.
class standby_callers {
public:
    standby_report report; ///< What opening has done so far.

    void wait_for_opening(waiting<standby_report> who)
    {
        BOOST_ASSERT(!opening_);
        opening_ = std::move(who);
    }
    bool is_opening() const noexcept { return opening_ != nullptr; }
    /// Only the first call counts.
    void opened(bool caught_up, position last, std::vector<put_aside> const& aside)
    {
        if (!opening_)
            return;
        report.caught_up = caught_up;
        report.last = last;
        report.aside = aside;
        std::exchange(opening_, nullptr)->complete_all({}, report);
    }

    void wait_for(position at, waiting<> who) { reaching_.emplace(at, std::move(who)); }
    void reached(position last)
    {
        while (!reaching_.empty() && reaching_.begin()->first <= last)
            reaching_.extract(reaching_.begin()).mapped()->complete_all({});
    }

    void wait_for_promotion(waiting<primary_epoch> who)
    {
        BOOST_ASSERT(!promoting_);
        promoting_ = std::move(who);
    }
    waiting<primary_epoch> take_promoter() { return std::exchange(promoting_, nullptr); }

    void end(error_code why)
    {
        if (auto const who = std::exchange(opening_, nullptr))
            who->complete_all(why, report);
        if (auto const who = take_promoter())
            who->complete_all(why, {});
        for (auto const& [at, who] : std::exchange(reaching_, {}))
            who->complete_all(why);
    }

private:
    waiting<standby_report> opening_;
    waiting<primary_epoch> promoting_;
    std::multimap<position, waiting<>> reaching_;
};

} // namespace perdure::detail

#endif
