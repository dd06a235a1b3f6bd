// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SNAPSHOTS_SNAPSHOT_TRIALS_HPP
#define PERDURE_DURABLE_DETAIL_SNAPSHOTS_SNAPSHOT_TRIALS_HPP

#include <perdure/detail/new_shared.hpp>
#include <perdure/durable/detail/durable_image.hpp>
#include <perdure/durable/detail/snapshots/process_memory.hpp>
#include <perdure/durable/detail/snapshots/watched_source.hpp>
#include <perdure/durable/options.hpp>
#include <perdure/snapshot/archive_io.hpp>

#include <algorithm>
#include <cstdint>
#include <memory>
#include <mutex>
#include <new>
#include <optional>
#include <string>
#include <utility>

namespace perdure::detail {

/* Decides which snapshots are test-loaded before the log is trimmed. It picks those that are much
 *  larger than any loaded before, because an empty container proves little, and others
 *  periodically.
 *
 *  Thread-safe: snapshots of a state and of another member may be loaded side by side.
 */
class snapshot_trials {
public:
    explicit snapshot_trials(trial_options const& options) : options_(options) {}

    /// Whether the next snapshot, of that many bytes, is to be loaded.
    bool due(std::uint64_t bytes)
    {
        if (options_.every == 0 || bytes > options_.bytes_max)
            return false;
        std::lock_guard const lock(mutex_);
        return bytes / 2 >= largest_ || ++since_ >= options_.every;
    }

    void loaded(std::uint64_t bytes)
    {
        std::lock_guard const lock(mutex_);
        largest_ = (std::max)(largest_, bytes);
        since_ = 0;
    }

    /// A snapshot has failed to load, so the next one is due.
    void distrust()
    {
        std::lock_guard const lock(mutex_);
        largest_ = 0;
    }

    /// Loads a snapshot and forgets it, or gives up if memory runs short. It blocks, and throws the
    /// other exceptions of the codec.
    template <class Codec, class Files>
    void run(Codec const& codec, byte_source& source, Files files)
    {
        auto const bytes = source.rest();
        // The process has the state already, so a second one fits if the process can double.
        auto const scarce_room = [&] {
            process_memory const memory(files);
            return memory.can_double() ? std::nullopt : std::optional(memory.available());
        };
        auto room = bytes >= watched_bytes ? scarce_room() : std::nullopt;
        memory_guard const guard{room || bytes >= large_bytes};
        watched_source watched(source, files, room.value_or(0) / 4); // Commands continue meanwhile.
        try {
            durable_image forgotten{.use = state_use::trial};
            codec.decode(room ? watched : source, forgotten);
            if (!watched.has_stopped())
                return loaded(bytes);
        } catch (std::bad_alloc const&) {
            room = room ? room : scarce_room();
            if (!room)
                throw; // The type asks for more than it has saved, so a restart would fail too.
        } catch (...) {
            if (!watched.has_stopped())
                throw;
        }
        std::lock_guard const lock(mutex_);
        skipped_ = "the process has " + std::to_string(room.value_or(0) >> 20) +
                   " MiB left, which is too little for a second state; give it more memory, or "
                   "lower trial_options::bytes_max";
    }
    /// Why run() has given up since the last call; empty if it has not.
    std::string take_skipped()
    {
        std::lock_guard const lock(mutex_);
        return std::exchange(skipped_, {});
    }

private:
    /// For smaller snapshots, a look at the memory would take longer than the trial.
    static constexpr std::uint64_t watched_bytes = 16 << 10;
    /// For smaller ones, returning the memory is not worth a walk through the heap.
    static constexpr std::uint64_t large_bytes = 4 << 20;

    struct memory_guard {
        bool returns;
        ~memory_guard()
        {
            if (returns)
                return_free_memory();
        }
    };

    trial_options options_;
    std::mutex mutex_;
    std::string skipped_;
    std::uint64_t largest_ = 0; ///< The largest snapshot that was loaded.
    std::uint32_t since_ = 0;   ///< Snapshots since the last one that was loaded.
};

/// Has the store load snapshots on trial, in its file jobs, unless the program says how. `Codec` is a durable_codec.
template <class Codec, class Files>
std::shared_ptr<snapshot_trials> try_snapshots(durable_options& options, Codec codec, Files files)
{
    auto trials = new_shared<snapshot_trials>(options.trials);
    if (!options.snapshots.trial_load)
        options.snapshots.trial_load = [trials, codec = std::move(codec),
                                        files = std::move(files)](byte_source& source) {
            if (trials->due(source.rest()))
                trials->run(codec, source, files);
        };
    return trials;
}

} // namespace perdure::detail

#endif
