// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_RUNNING_ATTEMPTS_HPP
#define PERDURE_WORKFLOW_DETAIL_RUNNING_ATTEMPTS_HPP

#include <perdure/workflow/steps.hpp>

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* The attempts in this process whose functions have not returned, by the keys of their steps. An attempt that was stopped or given up
 * has ended for its journal, but it can have an effect until it returns.
 */
class running_attempts {
    using attempt_map = std::multimap<std::string, std::weak_ptr<step_attempt>>;

public:
    using place = attempt_map::iterator;

    place add(attempt_ptr const& a) { return attempts_.emplace(a->info.key, a); }
    /// Call it when the attempt's function has returned. After a step's last attempt, it calls the
    /// function given to after().
    void remove(place at)
    {
        auto const removed = attempts_.extract(at);
        if (!has(removed.key()))
            if (auto const waiting = waiting_.extract(removed.key()))
                waiting.mapped()();
    }

    bool has(std::string const& key) const { return attempts_.contains(key); }
    /// Calls `f` when no attempt of this step runs any more. Replaces any earlier function for this
    /// step.
    void after(std::string const& key, std::function<void()> f) { waiting_[key] = std::move(f); }

    /// See workflow_status::obstacles.
    std::vector<std::string> obstacles(std::string const& id) const
    {
        std::string prefix;
        add_part(prefix, id);
        prefix += '/';
        std::set<std::string> all;
        for (auto at = attempts_.lower_bound(prefix);
             at != attempts_.end() && at->first.starts_with(prefix); ++at) {
            if (waiting_.contains(at->first))
                all.insert("an attempt of " + at->first + " still runs");
            if (auto const a = at->second.lock(); a && a->obstacle)
                all.insert(a->obstacle());
        }
        all.erase("");
        return {all.begin(), all.end()};
    }

private:
    attempt_map attempts_;
    std::map<std::string, std::function<void()>> waiting_;
};

} // namespace perdure::detail

#endif
