// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_FILE_REMOVER_HPP
#define PERDURE_WORLD_DETAIL_FILE_REMOVER_HPP

#include <boost/config.hpp>

#include <atomic>
#include <cstdint>
#include <string>
#include <utility>

namespace perdure::detail {

/// Counts the calls of this process that have found a disk or a quota full.
BOOST_SYMBOL_VISIBLE inline std::atomic<unsigned>& space_failures() noexcept
{
    static std::atomic<unsigned> count{0};
    return count;
}

/// Removes the files of one execution context. It may free their space later, once their directory
/// is synced. Any thread may call it, but only one at a time may call stop() and resume().
class file_remover {
public:
    virtual ~file_remover() = default;

    /// Returns 0, or the negated errno. The name is gone at once.
    virtual int unlink(std::string const& path) = 0;
    /// The number of the latest removal. Read it before the sync of a directory.
    virtual std::uint64_t last_removal() = 0;
    /// That sync has ended.
    virtual void on_sync(int directory, std::uint64_t last_removal, bool succeeded) = 0;

    /// Frees all space, and ends the thread. Removals are immediate until resume().
    virtual void stop() = 0;
    virtual void resume() = 0;

private:
    friend class shared_remover;
    std::atomic<long> owners_{1};
};

/// Shares a remover, or none. With a std::shared_ptr, a posix_files could not be `constexpr`.
class shared_remover {
public:
    shared_remover() = default;
    explicit shared_remover(file_remover* made) noexcept : remover_(made) {}
    constexpr shared_remover(shared_remover const& other) noexcept : remover_(other.remover_)
    {
        if (remover_)
            ++remover_->owners_;
    }
    constexpr shared_remover& operator=(shared_remover other) noexcept
    {
        std::swap(remover_, other.remover_);
        return *this;
    }
    constexpr ~shared_remover()
    {
        if (remover_ && --remover_->owners_ == 0)
            delete remover_;
    }

    explicit operator bool() const noexcept { return remover_ != nullptr; }
    file_remover* operator->() const noexcept { return remover_; }

private:
    file_remover* remover_ = nullptr;
};

} // namespace perdure::detail

#endif
