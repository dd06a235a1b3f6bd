// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_STORE_CHUNK_PIPE_HPP
#define PERDURE_SNAPSHOT_DETAIL_STORE_CHUNK_PIPE_HPP

#include <perdure/detail/shared_function.hpp>
#include <perdure/error.hpp>
#include <perdure/snapshot/archive_io.hpp>
#include <perdure/snapshot/codec.hpp>
#include <perdure/snapshot/detail/store/layout.hpp>

#include <boost/system/system_error.hpp>

#include <condition_variable>
#include <cstddef>
#include <memory>
#include <mutex>
#include <span>
#include <string>
#include <string_view>
#include <thread>
#include <utility>

namespace perdure::detail {

/* A sink of fixed size, which blocks its archive until earlier chunks are written.
 *
 * Hashing and writing take about as long as encoding, so a second thread does them. It is no thread
 * of a pool, and needs no event loop, because either could be waiting for the archive's thread.
 *
 * Invariants:
 *   1. chunks are written in order, and none after an error;
 *   2. the archive never gets a buffer that waits to be written.
 */
class chunk_pipe final : public byte_sink {
public:
    using write_function = shared_function<void(std::span<std::byte const>, error_code&)>;

    explicit chunk_pipe(write_function write) : write_(std::move(write)) {}

    /// Calls `encode()` once, which writes to this sink, and returns when all bytes are written.
    /// @param detail  gets the reason if `encode` throws
    template <class Encode>
    error_code run(Encode encode, bool may_start_thread, std::string& detail)
    {
        may_start_thread_ = may_start_thread;
        error_code thrown;
        translate_encode(encode, thrown, &detail);
        if (writer_.joinable()) {
            std::unique_lock lock(mutex_);
            has_ended_ = true;
            lock.unlock();
            changed_.notify_one();
            writer_.join();
        }
        if (!failed_ && !thrown && used_ != 0)
            failed_ = write(buffer(filled_).first(used_));
        detail = failed_ ? std::string() : with_place(detail, where_);
        return failed_ ? failed_ : thrown;
    }

    std::span<std::byte> exchange(std::size_t filled) override
    {
        used_ += filled;
        if (used_ >= chunk_bytes) {
            if (auto const ec = pass_on())
                throw boost::system::system_error(ec);
            used_ = 0;
        }
        return buffer(filled_).subspan(used_);
    }
    void failed(std::string_view where) override { where_ = where; }

private:
    static constexpr std::size_t chunk_bytes = snapshot_format::chunk_size, buffers = 8;

    std::span<std::byte> buffer(std::size_t chunk) const noexcept
    {
        return {memory_.get() + chunk % buffers * chunk_bytes, chunk_bytes};
    }

    error_code write(std::span<std::byte const> chunk) const noexcept
    {
        error_code ec, thrown;
        translate_encode([&] { write_(chunk, ec); }, thrown);
        return thrown ? thrown : ec;
    }

    error_code pass_on()
    {
        if (std::exchange(may_start_thread_, false)) {
            error_code ignored; // Without a thread, it only takes longer.
            translate_encode([this] { writer_ = std::thread([this] { write_all(); }); }, ignored);
        }
        if (!writer_.joinable())
            return failed_ = failed_ ? failed_ : write(buffer(filled_));
        std::unique_lock lock(mutex_);
        ++filled_;
        changed_.notify_one();
        while (!failed_ && filled_ - written_ == buffers)
            changed_.wait(lock);
        return failed_;
    }

    void write_all()
    {
        std::unique_lock lock(mutex_);
        while (!failed_ && !(has_ended_ && written_ == filled_)) {
            if (written_ == filled_) {
                changed_.wait(lock);
                continue;
            }
            lock.unlock();
            auto const ec = write(buffer(written_));
            lock.lock();
            failed_ = ec;
            ++written_;
            changed_.notify_one();
        }
    }

    write_function write_;
    /// It comes from the owner's thread, because the allocator would keep a copy for each other one.
    std::unique_ptr<std::byte[]> memory_ =
        std::make_unique_for_overwrite<std::byte[]>(buffers * chunk_bytes);
    std::size_t used_ = 0; ///< Of the archive's buffer.
    std::string where_;
    bool may_start_thread_ = false;
    std::thread writer_;

    std::mutex mutex_; ///< Guards the members below while `writer_` runs.
    std::condition_variable changed_;
    std::size_t filled_ = 0, written_ = 0; ///< Numbers of chunks.
    bool has_ended_ = false;
    error_code failed_;
};

} // namespace perdure::detail

#endif
