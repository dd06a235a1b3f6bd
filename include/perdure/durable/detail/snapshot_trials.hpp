// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SNAPSHOT_TRIALS_HPP
#define PERDURE_DURABLE_DETAIL_SNAPSHOT_TRIALS_HPP

#include <perdure/detail/new_shared.hpp>
#include <perdure/durable/detail/durable_image.hpp>
#include <perdure/durable/detail/process_memory.hpp>
#include <perdure/durable/options.hpp>
#include <perdure/snapshot/archive_io.hpp>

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

    /// Smaller snapshots are not worth a look at the process's memory.
    static constexpr std::uint64_t large_bytes = 4 << 20;

    /// Whether the process has memory for the state in a snapshot of that size. It blocks.
    template <class Files>
    bool fits(std::uint64_t bytes, Files files)
    {
        // A std::set<int> takes twelve times its encoded size. But the process has the state already.
        process_memory const memory(files);
        auto const needed = (std::min)(16 * bytes, memory.used());
        if (needed + needed / 8 <= memory.available()) // Commands continue meanwhile.
            return true;
        std::lock_guard const lock(mutex_);
        skipped_ = "it may take " + std::to_string(needed >> 20) + " MiB, and the process has " +
                   std::to_string(memory.available() >> 20) +
                   " MiB left; give it more memory, or lower trial_options::bytes_max";
        return false;
    }
    /// Why fits() has returned false since the last call; empty if it has not.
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
    auto trials = new_shared<snapshot_trials>(options.trials);
    if (!options.snapshots.trial_load)
        options.snapshots.trial_load = [trials, codec = std::move(codec),
                                        files = std::move(files)](byte_source& source) {
            auto const bytes = source.rest();
            bool const is_large = bytes >= snapshot_trials::large_bytes;
            if (!trials->due(bytes) || (is_large && !trials->fits(bytes, files)))
                return;
            struct memory_guard {
                bool returns;
                ~memory_guard()
                {
                    if (returns)
                        return_free_memory();
                }
            } const guard{is_large};
            durable_image forgotten{.use = state_use::trial};
            codec.decode(source, forgotten);
            trials->loaded(bytes);
        };
    return trials;
}

} // namespace perdure::detail

#endif
