// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_STORE_SAVE_OPERATION_HPP
#define PERDURE_SNAPSHOT_DETAIL_STORE_SAVE_OPERATION_HPP

#include <perdure/snapshot/codec.hpp>
#include <perdure/snapshot/detail/store/chunked_save.hpp>
#include <perdure/snapshot/detail/store/memory_trial.hpp>

#include <boost/assert.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// A save whose bytes are those of a value, all there before it starts, or come from elsewhere a piece at a time.
template <class State>
class save_operation final : public chunked_save<State> {
public:
    save_operation(std::shared_ptr<State> const& state, std::function<void(byte_source&)> trial)
        : chunked_save<State>(state, std::move(trial), std::nullopt)
    {
        this->is_watched_whole_ = true;
    }
    ~save_operation() override { this->leave(); }

    void encode(snapshot_value const& value)
    {
        BOOST_ASSERT(!whole_ && this->chunks_.empty());
        std::string said;
        this->prepare(sink_);
        translate_encode(
            [&] {
                value.encode(sink_);
                sink_.finish();
                for (auto bytes = value.take_chunk(); bytes.size != 0; bytes = value.take_chunk())
                    this->chunks_.push_back({std::move(bytes)});
            },
            this->failed_, &said);
        whole_ = true;
        if (this->failed_)
            this->detail_ = with_place(said, sink_.where());
    }

    /// After encode(). The bytes are in memory, so this trial needs no download from the back end.
    /// @param trial  see snapshot_engine::trial
    void prepare_trial(std::function<void(byte_source&)> trial)
    {
        if (this->failed_ || !trial || !this->members_.needs_trial())
            return;
        if (this->members_.may_copy_static())
            try_encoded(trial, segments(), this->failed_);
        else if (!this->trial_)
            this->check_ = [this, trial = std::move(trial), all = segments()](error_code& ec) {
                try_encoded(trial, all, ec);
            };
    }

    // -- bytes that come from elsewhere, once it has started

    /// Calls `more` on the loop when there is room for the next piece: at once, unless the disk is behind.
    void add(std::span<std::byte const> bytes, std::function<void()> more)
    {
        copy_to(sink_, bytes);
        more_ = std::move(more);
        go_on();
    }
    /// That was the last piece.
    void finish()
    {
        sink_.finish();
        whole_ = true;
        go_on();
    }

    void cancel() override
    {
        chunked_save<State>::cancel();
        go_on();
    }

private:
    using segment_list = std::vector<std::span<std::byte const>>;

    segment_list segments() const
    {
        segment_list all;
        for (auto const& c : this->chunks_)
            all.emplace_back(c.bytes.bytes());
        return all;
    }
    void try_encoded(std::function<void(byte_source&)> const& trial, segment_list const& all, error_code& ec)
    {
        this->detail_ = try_in_memory(trial, all, this->members_, ec);
    }

    void go_on() { this->writing_ ? produce() : this->write_next(); }
    void produce() override
    {
        if (more_ && this->chunks_.size() < chunks_ahead)
            std::exchange(more_, nullptr)();
    }
    bool is_whole() const override { return whole_; }

    struct to_chunks {
        save_operation* self;
        chunk_buffer operator()(chunk_buffer b) const
        {
            self->chunks_.push_back({std::move(b)});
            return {};
        }
    };
    static constexpr std::size_t chunks_ahead = 4;

    chunk_sink<to_chunks> sink_{{this}};
    bool whole_ = false;
    std::function<void()> more_; ///< Who waits for room.
};

} // namespace perdure::detail

#endif
