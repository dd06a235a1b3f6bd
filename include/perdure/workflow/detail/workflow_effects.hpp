// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_WORKFLOW_EFFECTS_HPP
#define PERDURE_WORKFLOW_DETAIL_WORKFLOW_EFFECTS_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/bytes/hash.hpp>
#include <perdure/workflow/detail/delivery_message.hpp>
#include <perdure/workflow/detail/journal.hpp>
#include <perdure/workflow/detail/task_notes.hpp>
#include <perdure/workflow/detail/workflow_observer.hpp>
#include <perdure/workflow/options.hpp>
#include <perdure/workflow/steps.hpp>

#include <compare>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

// The requests of workflow_core to its driver.
namespace perdure::detail {

/// Names a step, or without a name one round of a workflow. It stays valid when the run is gone.
struct step_ref {
    std::string id{};
    std::uint64_t seed = 0; ///< Of its journal.
    std::uint32_t round = 0;
    std::uint64_t epoch = 0; ///< In which this process took care of it.
    std::string name{};
    std::uint32_t number = 0;
};

/// Names an attempt. The keys of one workflow sort together, among those of ids with the same hash.
struct attempt_key {
    attempt_key() = default;
    attempt_key(std::string const& id, std::uint64_t serial_number)
        : id_hash(xxh3_64(id.data(), id.size())), serial(serial_number)
    {
    }
    auto operator<=>(attempt_key const&) const = default;

    std::uint64_t id_hash = 0;
    std::uint64_t serial = 0; ///< Unique among the attempts of all workflows.
};

/// Says why a command is written. The driver returns it with the outcome.
struct write_ticket {
    enum class purpose : std::uint8_t {
        notice, ///< Its outcome does not matter.
        result,
        failed_attempt,
        once_marker,
        once_unmarker,
        task_begins, ///< See task_note.
        wait,        ///< See wait_note.
        change,
        signal_hand_over,
        success,
        failure,
        next_round,
        suspect,
        present,
    };
    purpose why = purpose::notice;
    step_ref of{};
    std::uint64_t attempt = 0; ///< The serial number of an attempt that waits for it.
    std::int64_t time = 0;     ///< For failed_attempt: when the next one begins.
    bool is_shortest = false;  ///< No shorter command could replace this one.
    prepared_event event{};
    std::string error{}; ///< For the event of a failure.
};

/// It stays in one place until its outcome is known, because it is costly to move.
struct journal_write {
    journal_write(workflow_command::kind what, write_ticket&& t, workflow_entry&& e)
        : command{.what = what,
                  .id = t.of.id,
                  .entry = std::move(e),
                  .epoch = t.of.epoch,
                  .round = t.of.round},
          ticket(std::move(t))
    {
        command.entry.name = ticket.of.name;
        command.entry.number = ticket.of.number;
    }

    workflow_command command;
    write_ticket ticket;
};

/// A call of the program's code.
struct workflow_call {
    enum class kind : std::uint8_t { report, start, proceed, withdraw, stop };
    kind what = kind::report;
    attempt_key key{};
    attempt_ptr owned{}; ///< For start.
    std::weak_ptr<step_attempt> attempt{};
    prepared_event event{}; ///< For report and start, with the two fields below.
    workflow_event_kind happened{};
    std::string error{}; ///< Empty without a listener.
};

struct workflow_effects {
    std::vector<std::unique_ptr<journal_write>> writes;
    std::vector<workflow_call> calls; ///< In this order.
    std::vector<std::string> ended;   ///< Workflows that no longer live.
    bool any_may_have_ended = false;  ///< The core has missed changes.
    /// For each signal of workflow_core::check_signal: whether the coroutine could take it.
    std::vector<std::pair<std::uint64_t, delivery>> signals;

    bool is_empty() const noexcept
    {
        return writes.empty() && calls.empty() && ended.empty() && !any_may_have_ended &&
               signals.empty();
    }

    workflow_call& report(prepared_event const& event, workflow_event_kind happened,
                          std::string_view error = {})
    {
        auto& call = calls.emplace_back();
        call.event = event;
        call.happened = happened;
        if (event.event)
            call.error = error;
        return call;
    }

    /// Writes an entry for the step, or for the workflow, that the ticket names.
    workflow_command& write(workflow_command::kind what, write_ticket&& t, workflow_entry&& e = {})
    {
        writes.push_back(std::make_unique<journal_write>(what, std::move(t), std::move(e)));
        return writes.back()->command;
    }

    void write_note(write_ticket&& t, task_note const& note, std::int64_t now)
    {
        t.of.name = task_note::signal_name;
        write(workflow_command::kind::add, std::move(t),
              {.what = workflow_entry::kind::signal,
               .time = now,
               .result = archive_command_codec<task_note>::encode(note)});
    }
};

/// Null if no workflow with this id lives.
inline workflow_journal const* journal_of(workflow_journals const& all, std::string const& id)
{
    auto const at = all.living().find(id);
    return at == all.living().end() ? nullptr : &at->second;
}

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
