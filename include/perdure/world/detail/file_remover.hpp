// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_FILE_REMOVER_HPP
#define PERDURE_WORLD_DETAIL_FILE_REMOVER_HPP

#include <boost/config.hpp>

#include <atomic>
#include <cstdint>
#include <string>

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
};

} // namespace perdure::detail

#endif
