// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_STORE_STREAMED_SAVE_HPP
#define PERDURE_SNAPSHOT_DETAIL_STORE_STREAMED_SAVE_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/shared_function.hpp>
#include <perdure/snapshot/detail/store/chunk_pipe.hpp>
#include <perdure/snapshot/detail/store/chunked_save.hpp>
#include <perdure/snapshot/detail/store/snapshot_engine.hpp>

#include <boost/asio/error.hpp>

#include <atomic>
#include <cstddef>
#include <memory>
#include <optional>
#include <span>
#include <utility>

namespace perdure::detail {

/// A save of a value that does not change meanwhile. One long job encodes it into the file.
template <class State>
class streamed_save final : public chunked_save<State> {
public:
    /// See snapshot_engine::stream.
    streamed_save(std::shared_ptr<State> const& state, shared_function<void(byte_sink&)> encode,
                  shared_function<void()> encoded)
        : chunked_save<State>(state, state->catalogue.options().trial_load, std::nullopt),
          encode_(std::move(encode)),
          encoded_(std::move(encoded))
    {
        this->prepare(pipe_);
    }
    ~streamed_save() override { this->leave(); }

    void cancel() override
    {
        is_cancelled_ = true;
        chunked_save<State>::cancel();
    }

private:
    /// A log's sync waits for all bytes that the disk has not stored yet, and the encoding can be
    /// faster than the disk. Redis paces its rewrites in the same way.
    static constexpr std::size_t chunks_per_sync = 4;

    void produce() override
    {
        this->writing_ = true;
        this->move_apart();
        this->jobs_.file_job(
            [this, has_threads = this->jobs_.lets_threads_wait()](any_files&, error_code& ec) {
                ec = pipe_.run([this] { encode_(pipe_); }, has_threads, this->detail_);
            },
            [this, self = this->shared_from_this()](error_code ec) {
                is_whole_ = true;
                bool const may_continue = ec || !this->members_.may_copy_static();
                this->written(ec);
                if (encoded_ && may_continue)
                    encoded_();
            });
    }
    bool is_whole() const override { return is_whole_; }

    void write_chunk(std::span<std::byte const> bytes, error_code& ec)
    {
        auto const lock = this->state_->lock(ec);
        if (is_cancelled_)
            ec = asio::error::operation_aborted;
        if (!ec)
            this->append(bytes, 0, ec);
        if (!ec && !encoded_ && ++chunks_written_ % chunks_per_sync == 0)
            this->await_chunks(ec);
    }

    shared_function<void(byte_sink&)> encode_;
    shared_function<void()> encoded_;
    chunk_pipe pipe_{
        [this](std::span<std::byte const> bytes, error_code& ec) { write_chunk(bytes, ec); }};
    std::atomic<bool> is_cancelled_ = false;
    std::size_t chunks_written_ = 0;
    bool is_whole_ = false;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
