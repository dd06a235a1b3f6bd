// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_DATABASE_QUERY_SWITCH_HPP
#define PERDURE_DURABLE_DETAIL_DATABASE_QUERY_SWITCH_HPP

#include <perdure/durable/embedded_database.hpp>

#include <mutex>

namespace perdure::detail {

/// Lets the loop end one query, and never the work that follows it on the database's thread.
class query_switch {
public:
    /// Repeat it while the query runs, because a database may miss it between two statements.
    void turn_off()
    {
        std::lock_guard const lock(mutex_);
        is_off_ = true;
        if (running_in_)
            running_in_->interrupt_query();
    }
    /// On the loop.
    bool is_off() const noexcept { return is_off_; }

    /// Returns whether the query may run. If so, end() must follow.
    bool begin(embedded_database& in)
    {
        std::lock_guard const lock(mutex_);
        running_in_ = is_off_ ? nullptr : &in;
        return !is_off_;
    }
    void end()
    {
        std::lock_guard const lock(mutex_);
        running_in_ = nullptr;
    }

private:
    std::mutex mutex_;
    embedded_database* running_in_ = nullptr;
    bool is_off_ = false;
};

} // namespace perdure::detail

#endif
