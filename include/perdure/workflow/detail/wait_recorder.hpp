// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_WAIT_RECORDER_HPP
#define PERDURE_WORKFLOW_DETAIL_WAIT_RECORDER_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/time.hpp>
#include <perdure/workflow/detail/workflow_effects.hpp>
#include <perdure/workflow/detail/workflow_run.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

namespace perdure::detail {

/* The part of workflow_core that decides when a wait_note is written. Nothing waits for a note. So
 * notes are delayed and written together, and a short wait costs no record.
 *
 * Invariants:
 *   1. the queue has at most one wait of each workflow, and the oldest comes first;
 *   2. a queued wait has its note, or a run that is still in that wait.
 */
class wait_recorder {
public:
    explicit wait_recorder(workflow_effects& out) : out_(out) {}

    /// Call it whenever a run has caught up. `stays`: the run remains in memory.
    void observe(std::shared_ptr<workflow_run> const& run, bool stays, time_point now)
    {
        auto const position = run->unrecorded_wait();
        if (!position)
            return forget(run->id());
        wait_id const which{run->journal().seed, *position};
        if (auto const at = writing_.find(run->id()); at != writing_.end() && at->second == which)
            return;
        auto at = by_id_.find(run->id());
        if (at == by_id_.end() || at->second->which != which) {
            forget(run->id());
            auto const added = queue_.insert(queue_.end(), {run->id(), which, now});
            at = by_id_.emplace(added->id, added).first;
        }
        // A long run makes its note late, because that visits all its steps under way.
        if (stays)
            at->second->run = run;
        else
            at->second->note = run->note_of_wait();
    }

    void forget(std::string const& id)
    {
        if (auto const found = by_id_.extract(id))
            queue_.erase(found.mapped());
    }
    /// The epoch is over.
    void clear()
    {
        by_id_.clear();
        queue_.clear();
        writing_.clear();
        in_flight_ = 0;
    }

    void step(std::uint64_t epoch, time_point now)
    {
        if (now >= next_deadline())
            while (!queue_.empty() && in_flight_ < batch_max &&
                   after(queue_.front().since, delay / 2) <= now)
                write_first(epoch);
    }
    /// The next process may have another program, so no note waits any longer.
    void close(std::uint64_t epoch)
    {
        while (!queue_.empty() && in_flight_ < last_batch_max)
            write_first(epoch);
    }
    /// A note of this epoch has its outcome.
    void on_written()
    {
        BOOST_ASSERT(in_flight_ != 0);
        if (--in_flight_ == 0)
            writing_.clear();
    }

    time_point next_deadline() const
    {
        return queue_.empty() || in_flight_ != 0 ? (time_point::max)()
                                                 : after(queue_.front().since, delay);
    }

private:
    static constexpr std::chrono::milliseconds delay{100};
    /// After an upgrade of perdure, a million waits may lack their notes.
    static constexpr std::size_t batch_max = 1024, last_batch_max = 16 * batch_max;

    /// The seed of a round, and workflow_run::unrecorded_wait.
    using wait_id = std::pair<std::uint64_t, std::uint32_t>;
    struct queued_wait {
        std::string id;
        wait_id which;
        time_point since;
        std::weak_ptr<workflow_run const> run{};
        std::optional<workflow_entry> note{};
    };

    void write_first(std::uint64_t epoch)
    {
        auto& first = queue_.front();
        if (auto const run = first.run.lock())
            first.note = run->note_of_wait();
        BOOST_ASSERT(first.note);
        write_ticket t{.why = write_ticket::purpose::wait, .of = {.id = first.id, .epoch = epoch}};
        t.of.name = wait_note::signal_name;
        out_.write(workflow_command::kind::add, std::move(t), std::move(*first.note));
        writing_[first.id] = first.which;
        ++in_flight_;
        by_id_.erase(first.id);
        queue_.pop_front();
    }

    workflow_effects& out_;
    std::list<queued_wait> queue_;
    std::map<std::string_view, std::list<queued_wait>::iterator> by_id_;
    std::map<std::string, wait_id> writing_; ///< The batch in flight, by workflow.
    std::size_t in_flight_ = 0;
};

} // namespace perdure::detail

#endif
