// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_RETRY_RETRY_BUDGET_HPP
#define PERDURE_RETRY_RETRY_BUDGET_HPP

#include <perdure/retry/verdict.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>

namespace perdure {

/// Limits the number of retries.
struct retry_budget_options {
    /// Retries as a share of all calls. 0.2 adds at most a fifth to the load, however many calls
    /// fail.
    /// Too high: retries multiply the load of an outage.
    /// Too low: calls fail before they have used their attempts.
    double share = 0.2;
    /// Extra retries for clients that call rarely. This is also the initial budget.
    /// Too high: many clients together flood a failing service.
    /// Too low: concurrent calls fail in a brief outage.
    double reserve = 10;
    /// The rate at which the reserve refills.
    /// Too high: a long outage gets a steady stream of retries.
    /// Too low: a client that calls rarely has none left.
    double per_second = 0.1;
    /// The most retries that the budget can accumulate.
    /// Too high: an outage after a quiet time begins with a flood of retries.
    /// Too low: a busy client has too few for a brief one.
    double most = 100;
    /// The cost of a retry after an overload, which waits longer. Other retries cost 1.
    /// Too high: overloaded calls soon get no retry. Too low: retries prolong the overload.
    double overload_price = 0.4;
};

/** A retry budget, which keeps retries from worsening an outage. If many calls fail, only a share
 *  of them is retried.
 *
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
class retry_budget {
public:
    /// The budget starts with its reserve.
    explicit retry_budget(retry_budget_options const& o = {}) : o_(o), left_(o.reserve) {}

    /// Records the first attempt of a call.
    void called() noexcept
    {
        if (left_ < o_.most)
            left_ += o_.share;
    }

    /// Pays for a retry or a hedged attempt. @returns false if the budget is too low.
    bool take(verdict v, time_point now) noexcept
    {
        if (left_ < o_.reserve)
            left_ = (std::min)(o_.reserve,
                               left_ + o_.per_second *
                                           std::chrono::duration<double>(now - since_).count());
        since_ = now;
        double const price = v == verdict::overload ? o_.overload_price : 1;
        if (left_ < price)
            return false;
        left_ -= price;
        return true;
    }

    /// The number of retries that the budget still allows.
    double left() const noexcept { return left_; }

private:
    retry_budget_options o_;
    double left_;
    time_point since_{};
};

} // namespace perdure

#endif
