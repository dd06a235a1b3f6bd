// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BENCHMARKS_REPLICATED_FLOOR_LOG_HPP
#define PERDURE_BENCHMARKS_REPLICATED_FLOOR_LOG_HPP

#include "../wal/setup.hpp"

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdlib>
#include <fcntl.h>
#include <memory>
#include <optional>
#include <string>
#include <sys/eventfd.h>
#include <thread>
#include <unistd.h>

namespace benchmark {

inline constexpr std::size_t block_bytes = 4096;

/// Memory for batches, aligned for direct I/O.
struct alignas(block_bytes) batch_buffer : std::array<std::byte, std::size_t{16} << 20> {};

/// The cheapest synced file: direct I/O, straight from the batch, into blocks that were written
/// before. Each batch begins a block, and the file is reused when it is full.
class direct_file {
public:
    explicit direct_file(std::string const& directory)
        : fd_(::open((directory + "/raw").c_str(), O_RDWR | O_CREAT | O_DIRECT, 0666))
    {
        if (fd_ < 0)
            fail("opening a file for direct I/O");
        for (auto const zeros = std::make_unique<batch_buffer>(); at_ != size;)
            append(*zeros, zeros->size());
    }

    void append(batch_buffer const& from, std::size_t bytes)
    {
        bytes = (bytes + block_bytes - 1) / block_bytes * block_bytes;
        if (at_ + bytes > size)
            at_ = 0;
        if (::pwrite(fd_, from.data(), bytes, static_cast<off_t>(at_)) !=
            static_cast<ssize_t>(bytes))
            fail("pwrite");
        if (::fdatasync(fd_) != 0)
            fail("fdatasync");
        at_ += bytes;
    }

private:
    static constexpr std::size_t size = std::size_t{64} << 20;

    int fd_; // Open until the process ends.
    std::size_t at_ = 0;
};

/// The log of floor_member.cpp, which explains DIRECT and THREAD. It lives until the process ends.
class floor_log {
public:
    explicit floor_log(std::string const& directory)
    {
        if (std::getenv("DIRECT"))
            direct_.emplace(directory);
        else
            cached_.emplace(directory);
        if (!std::getenv("THREAD"))
            return;
        asked_ = ::eventfd(0, 0);
        done_ = ::eventfd(0, 0);
        if (asked_ < 0 || done_ < 0)
            fail("eventfd");
        std::thread([this] {
            for (eventfd_t count = 0; ::eventfd_read(asked_, &count) == 0;) {
                write(*from_, bytes_);
                ::eventfd_write(done_, 1);
            }
        }).detach();
    }

    bool has_thread() const { return done_ >= 0; }
    /// Becomes readable when the thread has synced. Negative without a thread, which poll ignores.
    int descriptor() const { return done_; }

    /// Writes and syncs the first bytes of `from`, or asks the thread to do so.
    void begin_append(batch_buffer const& from, std::size_t bytes)
    {
        if (!has_thread())
            return write(from, bytes);
        from_ = &from;
        bytes_ = bytes;
        ::eventfd_write(asked_, 1);
    }
    /// Waits until the bytes are synced.
    void end_append() const
    {
        if (eventfd_t count = 0; has_thread() && ::eventfd_read(done_, &count) != 0)
            fail("waiting for the sync");
    }

private:
    void write(batch_buffer const& from, std::size_t bytes)
    {
        if (direct_)
            direct_->append(from, bytes);
        else if (cached_)
            cached_->append(from.data(), bytes, true);
    }

    std::optional<raw_file> cached_;
    std::optional<direct_file> direct_;
    int asked_ = -1, done_ = -1;
    std::atomic<batch_buffer const*> from_{nullptr};
    std::atomic<std::size_t> bytes_{0};
};

} // namespace benchmark

#endif
