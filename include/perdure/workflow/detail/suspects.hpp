// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_SUSPECTS_HPP
#define PERDURE_WORKFLOW_DETAIL_SUSPECTS_HPP

#include <perdure/workflow/detail/journal.hpp>

#include <chrono>
#include <cstdint>
#include <deque>
#include <set>
#include <string>
#include <utility>

namespace perdure::detail {

/* Workflows whose steps may kill their process. They start their steps one workflow at a time, and
 * the journals record which, so that a crash identifies the culprit.
 */
class suspects {
public:
    /// A crash counts against the workflow whose turn it is for this long after its steps began, or
    /// until one of them ends.
    static constexpr std::chrono::milliseconds turn{100};

    /// Whether three processes have ended without one of its steps ending. Its interrupted steps
    /// then wait for their turn.
    static bool is_one(workflow_journals const& all, workflow_journal const& j)
    {
        return all.fruitless(j) >= 3;
    }

    /// The wait after the last crash, which grows fourfold each time. One crash may be bad luck.
    static std::chrono::seconds pause(workflow_journal const& j) noexcept
    {
        if (j.deaths < 2)
            return std::chrono::seconds(0);
        return std::chrono::seconds(j.deaths < 8 ? 1 << 2 * (j.deaths - 2) : 3600);
    }

    /// Queues a workflow for its turn. @returns whether the caller must start the first turn now.
    bool add(std::string const& id)
    {
        if (ids_.insert(id).second)
            waiting_.push_back(id);
        return !std::exchange(under_way_, true);
    }

    /// The workflow whose turn it is. Empty if none waits; the next add() then starts a first turn.
    std::string next()
    {
        std::string id;
        under_way_ = !waiting_.empty();
        if (under_way_) {
            id = std::move(waiting_.front());
            waiting_.pop_front();
            ids_.erase(id);
        }
        return id;
    }

private:
    std::deque<std::string> waiting_;
    std::set<std::string> ids_; ///< The ids in waiting_, for look-up.
    bool under_way_ = false;
};

} // namespace perdure::detail

#endif
