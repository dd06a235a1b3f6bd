// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_STORE_GUARDED_TRIAL_HPP
#define PERDURE_SNAPSHOT_DETAIL_STORE_GUARDED_TRIAL_HPP

#include <perdure/snapshot/archive_io.hpp>
#include <perdure/snapshot/detail/archive/trial_watch.hpp>
#include <perdure/snapshot/detail/store/process_memory.hpp>
#include <perdure/snapshot/detail/store/watched_source.hpp>

#include <cstdint>
#include <new>
#include <optional>
#include <string>

namespace perdure::detail {

/// For smaller snapshots, returning the memory is not worth a walk through the heap.
inline constexpr std::uint64_t large_trial_bytes = 4 << 20;

/* Calls `load(byte_source&)`, which builds a second state and forgets it, and gives that memory back
 * to the system. It blocks, and throws the exceptions of `load` that no lack of memory explains.
 *
 * Returns why it gave up before memory ran out, or before it would have written to a variable that
 * the live process shares; empty if the state has loaded.
 */
template <class Load, class Files>
std::string guarded_trial(Load const& load, byte_source& source, Files files)
{
    // For smaller snapshots, a look at the memory would take longer than the trial.
    constexpr std::uint64_t watched_bytes = 16 << 10;
    struct memory_guard {
        bool returns;
        ~memory_guard()
        {
            if (returns)
                return_free_memory();
        }
    };

    auto const bytes = source.rest();
    if (bytes >= large_trial_bytes)
        return_free_memory(); // That of the encoded bytes.
    // The process has the state already, so a second one fits if the process can double.
    auto const scarce_room = [&] {
        process_memory const memory(files);
        return memory.can_double() ? std::nullopt : std::optional(memory.available());
    };
    auto room = bytes >= watched_bytes ? scarce_room() : std::nullopt;
    memory_guard const guard{room || bytes >= large_trial_bytes};
    watched_source watched(source, files, room.value_or(0) / 4); // Commands continue meanwhile.
    try {
        context_of(watched) = context_of(source);
        byte_source& from = room ? watched : source;
        auto given_up = watched_trial(from, [&] { load(from); });
        if (!watched.has_stopped())
            return given_up;
    } catch (std::bad_alloc const&) {
        room = room ? room : scarce_room();
        if (!room)
            throw; // The type asks for more than it has saved, so a restart would fail too.
    } catch (...) {
        if (!watched.has_stopped())
            throw;
    }
    return "the process has " + std::to_string(room.value_or(0) >> 20) +
           " MiB left, which is too little for a second state; give it more memory";
}

} // namespace perdure::detail

#endif
