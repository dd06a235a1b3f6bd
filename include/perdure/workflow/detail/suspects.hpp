// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_SUSPECTS_HPP
#define PERDURE_WORKFLOW_DETAIL_SUSPECTS_HPP

#include <perdure/workflow/journal.hpp>

#include <chrono>
#include <cstdint>
#include <deque>
#include <set>
#include <string>
#include <utility>

namespace perdure::detail {

/* Workflows whose steps may kill their process. Their steps begin one workflow after another, and the journals record whose, so a death identifies the culprit. */
class suspects {
public:
    /// For so long after its steps began, or until one of them has ended, a death of the process counts as the doing of the one that is alone.
    static constexpr std::chrono::milliseconds turn{100};

    /// Three processes came and went, and none of its steps ended. So those that were under way
    /// begin in their turn.
    static bool is_one(workflow_journals const& all, workflow_journal const& j)
    {
        return all.fruitless(j) >= 3;
    }

    /// For how long after the last death it waits: four times as long each time. One death alone may be bad luck.
    static std::chrono::seconds pause(workflow_journal const& j) noexcept
    {
        if (j.deaths < 2)
            return std::chrono::seconds(0);
        return std::chrono::seconds(j.deaths < 8 ? 1 << 2 * (j.deaths - 2) : 3600);
    }

    /// Its steps will begin in their turn. @returns whether the first turn has to be given now.
    bool add(std::string const& id)
    {
        if (ids_.insert(id).second)
            waiting_.push_back(id);
        return !std::exchange(under_way_, true);
    }

    /// Whose turn it is; empty: nobody's, and the next one to be added begins anew.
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
    std::set<std::string> ids_; ///< The same, to find them.
    bool under_way_ = false;
};

} // namespace perdure::detail

#endif
