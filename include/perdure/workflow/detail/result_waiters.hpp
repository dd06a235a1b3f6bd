// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_RESULT_WAITERS_HPP
#define PERDURE_WORKFLOW_DETAIL_RESULT_WAITERS_HPP

#include <perdure/error.hpp>
#include <perdure/workflow/detail/journal.hpp>
#include <perdure/workflow/result.hpp>
#include <perdure/world/detail/ask.hpp>
#include <perdure/world/detail/explained.hpp>

#include <cstddef>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>

namespace perdure::detail {

/// The callers of async_result. A result is reported only for a workflow that no longer lives.
class result_waiters {
public:
    /// Call check() afterwards, or check_all() when the journals are complete.
    void add(std::string const& id, waiting<workflow_result> who)
    {
        if (waiters_.size() >= sweep_at_) { // A cancelled caller leaves an empty queue.
            std::erase_if(waiters_, [](auto const& w) { return w.second.who->empty(); });
            sweep_at_ = 2 * waiters_.size() + 16;
        }
        waiters_.emplace(id, waiter{std::move(who)});
    }

    /// The workflow has just ended. One batch of commands may end so many others that the journals
    /// forget its result before check() runs.
    void keep_outcome(workflow_journals const& journals, std::string const& id)
    {
        for (auto [at, last] = waiters_.equal_range(id); at != last; ++at)
            if (auto const end = journals.ended().find(id); end != journals.ended().end())
                at->second.outcome = end->second;
    }

    /// Until end_start(), callers wait for this id although the journals do not know it.
    void begin_start(std::string const& id) { starting_.insert(id); }
    /// Call check() afterwards.
    void end_start(std::string const& id) { static_cast<void>(starting_.extract(id)); }

    /// The workflow may have ended, or its start may have failed with `start_error`.
    void check(workflow_journals const& journals, std::string const& id,
               error_code const& start_error = {})
    {
        if (!waiters_.contains(id) || journals.living().contains(id))
            return;
        auto const end = journals.ended().find(id);
        if (end == journals.ended().end() && starting_.contains(id))
            return;
        while (auto const node = waiters_.extract(id))
            if (auto& w = node.mapped(); w.outcome)
                w.who->complete_all({}, workflow_result(std::move(*w.outcome)));
            else if (end == journals.ended().end() && start_error)
                w.who->complete_all(start_error, {});
            else if (end == journals.ended().end())
                w.who->complete_all(
                    explained(
                        errc::result_forgotten,
                        "async_result: no workflow has this id, or its result is forgotten; "
                        "wait for async_start first, or raise workflow_options::results_kept"),
                    {});
            else
                w.who->complete_all({}, workflow_result(end->second));
    }
    void check_all(workflow_journals const& journals)
    {
        for (auto& [id, w] : std::exchange(waiters_, {})) {
            waiters_.emplace(id, std::move(w));
            check(journals, id);
        }
    }

    void fail_all(error_code const& ec)
    {
        for (auto const& [id, w] : std::exchange(waiters_, {}))
            w.who->complete_all(ec, {});
    }
    void cancel_all()
    {
        for (auto const& [id, w] : std::exchange(waiters_, {}))
            w.who->cancel_all();
    }

private:
    struct waiter {
        waiting<workflow_result> who;
        std::optional<workflow_outcome> outcome{};
    };

    std::multimap<std::string, waiter> waiters_;
    std::multiset<std::string> starting_;
    std::size_t sweep_at_ = 0; ///< It doubles, so that sweeps cost constant time for each wait.
};

} // namespace perdure::detail

#endif
