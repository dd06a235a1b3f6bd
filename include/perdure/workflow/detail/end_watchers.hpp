// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_END_WATCHERS_HPP
#define PERDURE_WORKFLOW_DETAIL_END_WATCHERS_HPP

#include <perdure/workflow/detail/journal.hpp>

#include <cstdint>
#include <map>
#include <memory>
#include <string>

namespace perdure::detail {

/// Keeps the journal of a workflow that ends while this process sends it a signal or a
/// cancellation. Only a replay can tell whether that came in time.
class end_watchers {
public:
    /// Points to null until the workflow ends. Destroying the last copy ends the watch.
    using last_journal = std::shared_ptr<std::shared_ptr<workflow_journal const>>;

    last_journal watch(std::string const& id)
    {
        auto const at = all_->emplace(id, nullptr);
        return {&at->second, [all = all_, at](void*) { all->erase(at); }};
    }

    /// Call it before the journals apply the command.
    void observe(workflow_journals const& journals, workflow_command const& c)
    {
        if (c.what != workflow_command::kind::end || !all_->contains(c.id) || !journals.takes(c))
            return;
        auto const copy = std::make_shared<workflow_journal const>(journals.living().at(c.id));
        for (auto [at, end] = all_->equal_range(c.id); at != end; ++at)
            at->second = copy;
    }

private:
    using journal_map = std::multimap<std::string, std::shared_ptr<workflow_journal const>>;
    std::shared_ptr<journal_map> all_ = std::make_shared<journal_map>();
};

/// A signal or a cancellation that a journal has accepted.
struct accepted_signal {
    std::uint64_t number = 0; ///< Names its answer in workflow_effects::signals.
    workflow_applied applied{};
    bool is_cancellation = false;
    end_watchers::last_journal last{};

    /// Its place in this round, from 1, or 0. A signal counts in the round that has accepted it,
    /// because no round has to take it. A cancellation passes on until a round receives it.
    std::uint32_t place_in(workflow_journal const& j) const
    {
        if (j.seed == applied.seed)
            return applied.place;
        for (std::uint32_t i = 0; is_cancellation && i != j.entries.size(); ++i)
            if (j.entries[i].what == workflow_entry::kind::cancel)
                return j.backlog_size() + i + 1;
        return 0;
    }
};

} // namespace perdure::detail

#endif
