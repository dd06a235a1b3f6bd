// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SNAPSHOTS_SNAPSHOT_TRIALS_HPP
#define PERDURE_DURABLE_DETAIL_SNAPSHOTS_SNAPSHOT_TRIALS_HPP

#include <perdure/detail/new_shared.hpp>
#include <perdure/durable/detail/durable_image.hpp>
#include <perdure/durable/options.hpp>
#include <perdure/snapshot/archive_io.hpp>
#include <perdure/snapshot/detail/store/guarded_trial.hpp>

#include <algorithm>
#include <cstdint>
#include <memory>
#include <mutex>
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
        auto const load = [&codec](byte_source& from) {
            durable_image forgotten{.use = state_use::trial};
            codec.decode(from, forgotten);
        };
        auto const why = guarded_trial(load, source, std::move(files));
        if (why.empty())
            return loaded(bytes);
        std::lock_guard const lock(mutex_);
        skipped_ = why + "; give it more memory, or lower trial_options::bytes_max";
    }
    /// Why run() has given up since the last call; empty if it has not.
    std::string take_skipped()
    {
        std::lock_guard const lock(mutex_);
        return std::exchange(skipped_, {});
    }

private:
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
    // A `save` may ignore the older version that it gets, and no earlier load would show that.
    auto due = options.trials;
    if (!options.written_versions.empty() && due.every != 0)
        due.every = 1;
    auto trials = new_shared<snapshot_trials>(due);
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
