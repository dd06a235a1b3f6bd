// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_RESULT_WAITERS_HPP
#define PERDURE_WORKFLOW_DETAIL_RESULT_WAITERS_HPP

#include <perdure/error.hpp>
#include <perdure/workflow/journal.hpp>
#include <perdure/workflow/result.hpp>
#include <perdure/world/detail/ask.hpp>
#include <perdure/world/detail/explained.hpp>

#include <cstddef>
#include <map>
#include <string>
#include <utility>

namespace perdure::detail {

/// The callers of async_result. A result is reported only for a workflow that no longer lives.
class result_waiters {
public:
    void add(workflow_journals const& journals, std::string const& id, waiting<workflow_result> who)
    {
        if (waiters_.size() >= sweep_at_) { // A cancelled caller leaves an empty queue.
            std::erase_if(waiters_, [](auto const& w) { return w.second->empty(); });
            sweep_at_ = 2 * waiters_.size() + 16;
        }
        waiters_.emplace(id, std::move(who));
        check(journals, id);
    }

    /// The workflow may have ended.
    void check(workflow_journals const& journals, std::string const& id)
    {
        if (!waiters_.contains(id) || journals.living().contains(id))
            return;
        auto const end = journals.ended().find(id);
        while (auto const who = waiters_.extract(id))
            if (end == journals.ended().end())
                who.mapped()->complete_all(
                    explained(
                        errc::result_forgotten,
                        "async_result: no workflow has this id, or its result is forgotten; "
                        "wait for async_start first, or raise workflow_options::results_kept"),
                    {});
            else
                who.mapped()->complete_all({}, workflow_result(end->second));
    }
    void check_all(workflow_journals const& journals)
    {
        for (auto const& [id, who] : std::exchange(waiters_, {}))
            add(journals, id, who);
    }

    void fail_all(error_code const& ec)
    {
        for (auto const& [id, who] : std::exchange(waiters_, {}))
            who->complete_all(ec, {});
    }
    void cancel_all()
    {
        for (auto const& [id, who] : std::exchange(waiters_, {}))
            who->cancel_all();
    }

private:
    std::multimap<std::string, waiting<workflow_result>> waiters_;
    std::size_t sweep_at_ = 0; ///< It doubles, so that sweeps cost constant time for each wait.
};

} // namespace perdure::detail

#endif
