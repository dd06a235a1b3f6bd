// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SNAPSHOTS_SECOND_STATE_HPP
#define PERDURE_DURABLE_DETAIL_SNAPSHOTS_SECOND_STATE_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/durable/detail/applied_state.hpp>
#include <perdure/durable/detail/command_record.hpp>
#include <perdure/durable/detail/commands/command_archives.hpp>
#include <perdure/durable/detail/durable_image.hpp>
#include <perdure/error.hpp>
#include <perdure/snapshot/archive_io.hpp>
#include <perdure/snapshot/detail/store/process_memory.hpp>
#include <perdure/snapshot/detail/store/watched_source.hpp>
#include <perdure/wal/position.hpp>
#include <perdure/world/detail/any_world.hpp>

#include <boost/asio/error.hpp>
#include <boost/system/system_error.hpp>

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <mutex>
#include <new>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::detail {

/* The state that a snapshot_replay recovers beside the live one. It shares nothing with that state
 * but its types. `Types` is durable_types, so that merely including this header costs nothing.
 *
 * All functions but stop() block, and belong in file jobs. They throw std::bad_alloc before the
 * process runs out of memory, and operation_aborted soon after stop().
 */
template <class Types>
class second_state {
public:
    second_state(durable_codec codec, session_options limits)
        : codec_(std::move(codec)), limits_(limits)
    {
    }

    /// Thread-safe.
    void stop() noexcept { is_stopped_ = true; }
    bool is_stopped() const noexcept { return is_stopped_; }

    /// Makes the state before the first command.
    void begin() { parts_ = std::make_unique<parts>(codec_.types, limits_); }
    applied_state<Types> const& state() const noexcept { return parts_->state; }

    /// Loads a snapshot that ends before `next`. Returns the log's metadata from it.
    std::vector<std::byte> load(byte_source& source, position next, any_files& files)
    {
        input_ = source.rest();
        bool const is_scarce = input_ >= step_min && !look_at_memory(files);
        stoppable_source stoppable(source, *this);
        watched_source watched(stoppable, files, reserve_.value_or(0));
        durable_image image{.use = state_use::trial};
        codec_.decode(is_scarce ? static_cast<byte_source&>(watched) : stoppable, image);
        if (watched.has_stopped()) // The state's type may have caught that exception.
            throw std::bad_alloc();
        auto resume = std::move(image.resume);
        parts_->state.load(std::move(image), next);
        return resume;
    }

    /// Applies the next record, or passes over an empty one. `ec` and `why` get the reason if it cannot.
    void apply(position at, std::span<std::byte const> record, any_files& files, std::string& why,
               error_code& ec)
    {
        throw_if_stopped();
        if (input_ += record.size(); input_ >= next_look_)
            look_at_memory(files);
        auto& state = parts_->state;
        if (auto const next = state.reached() + 1; at != next) {
            ec = errc::acknowledged_data_lost;
            why = "the log lacks record " + std::to_string(next);
        } else if (record.empty()) {
            state.skip(at);
        } else {
            auto& command = parts_->commands(codec_.types, record);
            command.archives = &parts_->archives;
            state.replay(command, at, record, why, ec);
            if (ec)
                why = "record " + std::to_string(at) + " of the log " + why;
        }
    }

    /// Completes the image with this state, encodes it, and discards the state. A trial load may
    /// follow at once, and three states may not fit into memory.
    void encode(durable_image image, byte_sink& sink)
    {
        {
            std::lock_guard const lock(mutex_);
            throw_if_stopped();
            image.saved = &state().value();
            image.sessions = client_sessions(state().sessions());
            codec_.encode(image, sink);
            image.sessions = {};
            if (auto* const members = context_of(sink).members)
                members->forget_places();
        }
        discard();
    }

    /// Destroys the state. It may be called during encode(), because a cancelled save completes at once.
    void discard() noexcept
    {
        std::lock_guard const lock(mutex_);
        stop();
        if (std::exchange(parts_, nullptr) == nullptr)
            return;
        if (input_ >= large_bytes)
            return_free_memory();
    }

private:
    /// The bytes of input between two looks at the memory. A look takes as long as 100 commands.
    static constexpr std::uint64_t step_min = 16 << 10, step_max = 1 << 20;
    /// After less input, returning the memory is not worth a walk through the heap.
    static constexpr std::uint64_t large_bytes = 4 << 20;

    struct parts {
        parts(Types const& types, session_options limits) : state(types, limits, state_use::trial)
        {
            if (types.beside)
                for (auto const& named : *types.beside)
                    state.add(named);
        }
        applied_state<Types> state;
        command_archives archives;
        other_commands<Types> commands;
    };

    struct stoppable_source final : byte_source {
        stoppable_source(byte_source& s, second_state const& o) : source(s), owner(o) {}
        std::span<std::byte const> next() override
        {
            owner.throw_if_stopped();
            return source.next();
        }
        std::uint64_t rest() const override { return source.rest(); }
        void failed(std::string_view where) override { source.failed(where); }

        byte_source& source;
        second_state const& owner;
    };

    void throw_if_stopped() const
    {
        if (is_stopped_)
            throw boost::system::system_error(make_error_code(asio::error::operation_aborted));
    }

    /// The live state keeps a quarter of the memory that was left at the first look, because it
    /// continues to grow. Returns whether the process can double.
    bool look_at_memory(any_files& files)
    {
        process_memory const memory(files);
        reserve_ = reserve_.value_or(memory.available() / 4);
        if (memory.available() < *reserve_)
            throw std::bad_alloc();
        next_look_ = input_ + std::clamp(input_ / 8, step_min, step_max);
        return memory.can_double();
    }

    durable_codec codec_;
    session_options limits_;
    std::unique_ptr<parts> parts_;
    std::atomic<bool> is_stopped_ = false;
    std::mutex mutex_;                               ///< For encode() and discard().
    std::uint64_t input_ = 0, next_look_ = step_min; ///< Bytes of the snapshot and of commands.
    std::optional<std::uint64_t> reserve_;           ///< The memory that must stay available.
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
