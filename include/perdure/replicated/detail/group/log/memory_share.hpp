// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_LOG_MEMORY_SHARE_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_LOG_MEMORY_SHARE_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/entry_memory.hpp>
#include <perdure/detail/shared_function.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/memory_budget.hpp>

#include <boost/asio/any_io_executor.hpp>

#include <algorithm>
#include <cstddef>
#include <functional>
#include <memory>
#include <stdexcept>
#include <utility>
#include <vector>

namespace perdure::detail {

/* One group's account in a memory_budget.
 *
 * The budget asks a group only once for each byte. Its log_retention keeps the request until the
 * disk has those entries.
 *
 * Invariant: the budget's sums are those of its accounts.
 */
class memory_share {
public:
    /// @param budget   Without one, all functions do nothing.
    /// @param reclaim  asks the group to free its log. It must not call this object.
    /// @throws std::invalid_argument if the budget's other groups have another executor.
    memory_share(std::shared_ptr<memory_budget> budget, asio::any_io_executor executor,
                 shared_function<void()> reclaim)
        : budget_(std::move(budget)), executor_(std::move(executor)), reclaim_(std::move(reclaim))
    {
        if (!budget_)
            return;
        if (!budget_->shares_.empty() && budget_->shares_.front()->executor_ != executor_)
            throw std::invalid_argument(
                "replicated_options::memory has groups on another executor; give all of them the "
                "same one, or each executor its own budget");
        budget_->shares_.push_back(this);
    }
    memory_share(memory_share const&) = delete;
    memory_share& operator=(memory_share const&) = delete;
    ~memory_share() { leave(); }

    /// Changes the limit of a budget. Its groups follow with their next commands.
    static void set_limit(memory_budget& budget, std::size_t bytes) noexcept
    {
        budget.limit_ = bytes;
    }

    /// Counts a new command, unless it must be refused. A group without a quorum may fill the
    /// budget, so each group may have one command, and its part of a reserve, in any case.
    bool admits(std::size_t bytes)
    {
        if (!budget_)
            return true;
        bytes += memory_per_waiting_command; // None is free, because there may be many groups.
        if (waiting_ != 0 && budget_->waiting_ + bytes > budget_->limit_ / 4 &&
            waiting_ + bytes > budget_->limit_ / 16 / budget_->shares_.size())
            return false;
        count(log_, waiting_ + bytes, reclaiming_);
        return true;
    }

    /// The most bytes that the log may take while all groups open together.
    std::size_t opening_bytes() const noexcept
    {
        return budget_ ? budget_->limit_ / 4 * 3 / budget_->shares_.size() : ~std::size_t{0};
    }

    /// Reports the bytes of the log in memory, and of the commands that wait for their commit.
    void update(std::size_t log, std::size_t waiting)
    {
        if (!budget_)
            return;
        // A log drops its oldest entries, which are those that it was asked for.
        count(log, waiting, reclaiming_ - (std::min)(reclaiming_, log_ - (std::min)(log_, log)));
        auto const& b = *budget_;
        if (b.logs_ > b.limit_ / 4 * 3 && b.logs_ - b.reclaiming_ > b.limit_ / 4)
            reclaim_from_largest();
    }

    void leave() noexcept
    {
        if (!budget_)
            return;
        count(0, 0, 0);
        std::erase(budget_->shares_, this);
        budget_ = nullptr;
    }

private:
    void count(std::size_t log, std::size_t waiting, std::size_t reclaiming) noexcept
    {
        budget_->logs_ += log - std::exchange(log_, log);
        budget_->waiting_ += waiting - std::exchange(waiting_, waiting);
        budget_->reclaiming_ += reclaiming - std::exchange(reclaiming_, reclaiming);
    }

    /// It asks for much at once, so that the groups are sorted rarely.
    void reclaim_from_largest()
    {
        auto& b = *budget_;
        std::ranges::stable_sort(b.shares_, std::greater<>(),
                                 [](memory_share const* s) { return s->log_ - s->reclaiming_; });
        auto const goal = (b.logs_ - b.reclaiming_) / 2;
        for (auto s = b.shares_.begin(); b.logs_ - b.reclaiming_ > goal; ++s) {
            (*s)->count((*s)->log_, (*s)->waiting_, (*s)->log_);
            (*s)->reclaim_();
        }
    }

    std::shared_ptr<memory_budget> budget_;
    asio::any_io_executor executor_;
    shared_function<void()> reclaim_;
    std::size_t log_ = 0, waiting_ = 0, reclaiming_ = 0;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
