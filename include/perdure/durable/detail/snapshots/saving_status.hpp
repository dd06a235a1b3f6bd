// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SNAPSHOTS_SAVING_STATUS_HPP
#define PERDURE_DURABLE_DETAIL_SNAPSHOTS_SAVING_STATUS_HPP

#include <cstdint>

namespace perdure::detail {

/// The facts about a state from which a group decides when its member saves.
struct saving_status {
    bool is_due = false;     ///< A snapshot waits for log_owner::save.
    bool will_pause = false; ///< The state will apply no commands while that one is encoded.
    bool will_retry = false; ///< A snapshot has failed, and becomes due without another command.
    bool is_saving = false;
    bool is_paused = false;
    bool lags = false;          ///< Commands of the log wait, and no other thread is applying them.
    bool is_lent = false;       ///< Another thread is, so their outcomes come between two steps.
    bool is_overloaded = false; ///< So many commands wait that the log must take no more.
    bool is_installing = false; ///< A fetched snapshot has not replaced the state yet.
    bool is_skipping = false;   ///< It works through commands that throw.
    bool is_ready = false;      ///< As `is_due`, but it needs no turn: see snapshot_turns.
    bool uses_place = false;    ///< A snapshot is in flight, even by replay: see save_places.
    std::uint64_t bytes = 0;    ///< An estimate of the next snapshot's size.
};

} // namespace perdure::detail

#endif
