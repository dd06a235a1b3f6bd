// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_STORE_PARTITION_SOURCE_HPP
#define PERDURE_SNAPSHOT_DETAIL_STORE_PARTITION_SOURCE_HPP

#include <perdure/error.hpp>
#include <perdure/snapshot/archive_io.hpp>
#include <perdure/snapshot/detail/store/layout.hpp>
#include <perdure/snapshot/detail/store/reader.hpp>

#include <boost/assert.hpp>
#include <boost/system/system_error.hpp>

#include <array>
#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <mutex>
#include <new>
#include <span>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

namespace perdure::detail {

/* The bytes of one partition, a batch of verified chunks at a time. It throws system_error for
 * bytes that cannot be read.
 *
 * Reading and verifying take about as long as decoding, so a second thread can do them. As in a
 * chunk_pipe, it is no thread of a pool.
 *
 * Invariants:
 *   1. the archive gets a batch only after all its chunks were verified, and none after an error;
 *   2. chunks are read once, in order, and by one thread;
 *   3. the batch that the archive got last is not overwritten.
 */
class partition_source final : public byte_source {
public:
    /// The arguments outlive it. Sources on several threads share `chunks` under the mutex `turns`.
    template <class Chunks>
    partition_source(Chunks& chunks, snapshot_frame const& frame, std::uint32_t partition,
                     std::mutex* turns = nullptr)
        : chunks_(&chunks),
          read_([](void* from, std::uint32_t number, std::span<std::byte> raw, error_code& ec) {
              static_cast<Chunks*>(from)->read(number, raw, ec);
          }),
          frame_(&frame),
          turns_(turns),
          at_(frame.first_chunk[partition]),
          has_ended_(at_ == frame.chunks.size())
    {
        for (auto i = at_; i != frame.chunks.size(); i = frame.next_chunk[i])
            rest_ += frame.chunks[i].raw_size;
    }
    ~partition_source() { stop(); }

    /// Starts the second thread, if the partition is large. Call it before next().
    void read_ahead(std::size_t batch_bytes = snapshot_format::chunk_size) noexcept
    {
        batch_bytes_ = batch_bytes;
        if (rest_ <= 2 * std::uint64_t{batch_bytes})
            return;
        try {
            for (auto& b : batches_) // The allocator would keep the other thread's memory.
                b.bytes.reserve(batch_bytes);
            reader_ = std::thread([this] { fill_all(); });
        } catch (...) { // Without a thread, it only takes longer.
        }
    }

    std::span<std::byte const> next() override
    {
        auto const bytes = take();
        if (error_) // Again and again, because a type may catch it.
            throw boost::system::system_error(error_);
        return bytes;
    }
    std::uint64_t rest() const override { return rest_; }
    void failed(std::string_view where) override { where_ = where; }

    /// Verifies the chunks that the archive has left, and returns read_error().
    error_code verify_rest() noexcept
    {
        while (!has_ended_)
            take();
        stop();
        return error_;
    }

    /// The first error of the bytes themselves.
    error_code read_error() const noexcept { return error_; }
    /// Where an archive stopped; empty if none did.
    std::string const& where() const noexcept { return where_; }

private:
    struct batch {
        std::vector<std::byte> bytes; ///< It never shrinks, so it is zeroed only once.
        std::size_t size = 0;
        error_code error;
        bool is_last = false;
    };

    std::span<std::byte const> take() noexcept
    {
        if (has_ended_)
            return {};
        batch* b = batches_.data();
        if (reader_.joinable()) {
            std::unique_lock lock(mutex_);
            b += asked_++ % batches_.size();
            changed_.notify_one();
            while (filled_ < asked_)
                changed_.wait(lock);
        } else {
            fill(*b);
        }
        has_ended_ = b->is_last;
        error_ = b->error;
        BOOST_ASSERT(b->size <= rest_);
        rest_ -= error_ ? 0 : b->size;
        return {b->bytes.data(), b->size};
    }

    /// An exception would count against the type, and an older snapshot would be loaded.
    void fill(batch& b) noexcept
    {
        auto const& all = frame_->chunks;
        b.size = 0;
        try {
            do {
                std::size_t const size = all[at_].raw_size;
                if (b.bytes.size() < b.size + size)
                    b.bytes.resize(b.size + size);
                auto const held =
                    turns_ ? std::unique_lock(*turns_) : std::unique_lock<std::mutex>();
                read_(chunks_, at_, {b.bytes.data() + b.size, size}, b.error);
                b.size += size;
                at_ = frame_->next_chunk[at_];
            } while (!b.error && at_ != all.size() && b.size + all[at_].raw_size <= batch_bytes_);
        } catch (std::bad_alloc const&) {
            b.error = make_error_code(boost::system::errc::not_enough_memory);
        } catch (...) {
            b.error = make_error_code(boost::system::errc::io_error);
        }
        b.is_last = b.error || at_ == all.size();
    }

    void fill_all() noexcept
    {
        std::unique_lock lock(mutex_);
        for (bool is_last = false; !is_last && !is_stopped_;) {
            if (filled_ + 1 >= asked_ + batches_.size()) {
                changed_.wait(lock);
                continue;
            }
            auto& b = batches_[filled_ % batches_.size()];
            lock.unlock();
            fill(b);
            is_last = b.is_last;
            lock.lock();
            ++filled_;
            changed_.notify_one();
        }
    }

    void stop() noexcept
    {
        if (!reader_.joinable())
            return;
        std::unique_lock lock(mutex_);
        is_stopped_ = true;
        lock.unlock();
        changed_.notify_one();
        reader_.join();
    }

    // For the thread that reads.
    void* chunks_;
    void (*read_)(void*, std::uint32_t, std::span<std::byte>, error_code&);
    snapshot_frame const* frame_;
    std::mutex* turns_;
    std::uint32_t at_; ///< The next chunk.
    /// Incremental snapshots have small chunks, and each handover may wake a thread.
    std::size_t batch_bytes_ = 0;

    // For the archive's thread.
    bool has_ended_;
    std::uint64_t rest_ = 0;
    error_code error_;
    std::string where_;
    std::thread reader_;

    std::array<batch, 4> batches_;
    std::mutex mutex_; ///< Guards the members below.
    std::condition_variable changed_;
    std::size_t filled_ = 0, asked_ = 0; ///< Numbers of batches.
    bool is_stopped_ = false;
};

} // namespace perdure::detail

#endif
