// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SNAPSHOTS_SNAPSHOT_TRIALS_HPP
#define PERDURE_DURABLE_DETAIL_SNAPSHOTS_SNAPSHOT_TRIALS_HPP

#include <perdure/detail/new_shared.hpp>
#include <perdure/durable/detail/durable_image.hpp>
#include <perdure/durable/options.hpp>
#include <perdure/snapshot/archive_io.hpp>
#include <perdure/snapshot/detail/store/guarded_trial.hpp>

#include <exception>
#include <memory>
#include <mutex>
#include <string>
#include <utility>

namespace perdure::detail {

/// Loads each new snapshot of a state before it replaces older ones and the log. Its functions are thread-safe.
class snapshot_trials {
public:
    /// Loads a snapshot and forgets it, or gives up if memory runs short. It blocks, and throws the
    /// other exceptions of the codec. If memory runs short after a refusal, it repeats that refusal.
    template <class Codec, class Files>
    void run(Codec const& codec, byte_source& source, Files files)
    {
        auto const load = [&codec](byte_source& from) {
            durable_image forgotten{.use = state_use::trial, .keeps_keys = false};
            context_of(from).is_discarded = true;
            codec.decode(from, forgotten);
        };
        run_load(load, source, std::move(files));
    }
    /// The same with `load_copy(byte_source&)`.
    template <class Load, class Files>
    void run_load(Load const& load_copy, byte_source& source, Files files)
    {
        bool meets_static = false; // Then no trial can ever lift a refusal.
        auto const load = [&](byte_source& from) {
            try {
                load_copy(from);
            } catch (...) {
                meets_static = !context_of(from).trial->given_up.empty();
                throw;
            }
        };
        std::string why;
        try {
            why = guarded_trial(load, source, std::move(files));
        } catch (...) {
            std::lock_guard const lock(mutex_);
            refusal_ = std::current_exception();
            throw;
        }
        if (auto* const members = context_of(source).original)
            members->skip_trial(why);
        std::lock_guard const lock(mutex_);
        if (!why.empty() && refusal_ && !meets_static)
            std::rethrow_exception(refusal_);
        refusal_ = nullptr;
        skipped_ = std::move(why);
    }
    /// For a snapshot that gets no trial for lack of memory. Throws the last refusal, if it still holds.
    void repeat_refusal()
    {
        std::lock_guard const lock(mutex_);
        if (refusal_)
            std::rethrow_exception(refusal_);
    }
    /// Why run() has given up since the last call; empty if it has not.
    std::string take_skipped()
    {
        std::lock_guard const lock(mutex_);
        return std::exchange(skipped_, {});
    }

    /// For people: why the newest snapshot is not proven; empty if it is. Only the loop uses it.
    std::string unproven;

private:
    std::mutex mutex_;
    std::string skipped_;
    std::exception_ptr refusal_; ///< Of the last trial that has reached a verdict.
};

/// Has the store load snapshots on trial, in its file jobs, unless the program says how. `Codec` is a durable_codec.
template <class Codec, class Files>
std::shared_ptr<snapshot_trials> try_snapshots(durable_options& options, Codec codec, Files files)
{
    auto trials = new_shared<snapshot_trials>();
    if (!options.snapshots.trial_load)
        options.snapshots.trial_load = [trials, limits = options.trials, codec = std::move(codec),
                                        files = std::move(files)](byte_source& source) {
            if (limits.every != 0 && source.rest() <= limits.bytes_max)
                trials->run(codec, source, files);
        };
    return trials;
}

} // namespace perdure::detail

#endif
