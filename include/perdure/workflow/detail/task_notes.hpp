// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_TASK_NOTES_HPP
#define PERDURE_WORKFLOW_DETAIL_TASK_NOTES_HPP

#include <perdure/durable/archive_command_codec.hpp>
#include <perdure/workflow/detail/journal.hpp>

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>

namespace perdure::detail {

/* Tells the next epoch which tasks no worker has had, so that it can still withdraw them. Only
 * tasks with a plain undo need that, because all others can be stopped.
 *
 * An epoch lists the tasks that it queues. It writes a second note before one of them reaches a
 * worker. A list holds for its own epoch only.
 * Notes are signals that no workflow waits for.
 */
struct task_note {
    static constexpr std::string_view signal_name{"\0tasks", 6};

    std::uint64_t seed = 0;  ///< Of its round. A stored round may hold notes of an earlier one.
    std::uint64_t epoch = 0; ///< This epoch has queued the tasks. 0: task `first` begins.
    std::string name{};
    std::uint32_t first = 0, end = 0; ///< The numbers of the tasks, without `end`.

    void serialize(auto& archive, unsigned) { archive& seed& epoch& name& first& end; }
};

/// The notes of one round.
class task_notes {
public:
    void read(workflow_entry const& e, std::uint64_t seed)
    {
        auto note = archive_command_codec<task_note>::decode(e.result);
        if (!note || note->seed != seed)
            return;
        if (note->epoch == 0)
            begun_.emplace(std::move(note->name), note->first);
        else
            queued_[{note->epoch, std::move(note->name)}][note->end] = note->first;
    }

    /// True only if it is certain that no worker had this task until the end of that epoch.
    bool stayed_queued(std::string const& name, std::uint32_t number, std::uint64_t epoch) const
    {
        auto const ranges = queued_.find({epoch, name});
        if (ranges == queued_.end() || begun_.contains({name, number}))
            return false;
        auto const range = ranges->second.upper_bound(number);
        return range != ranges->second.end() && range->second <= number;
    }

private:
    /// By epoch and name: the first number of each range, by its end. An epoch lists a task once.
    std::map<std::pair<std::uint64_t, std::string>, std::map<std::uint32_t, std::uint32_t>> queued_;
    std::set<std::pair<std::string, std::uint32_t>> begun_;
};

} // namespace perdure::detail

#endif
