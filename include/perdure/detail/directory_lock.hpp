// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETAIL_DIRECTORY_LOCK_HPP
#define PERDURE_DETAIL_DIRECTORY_LOCK_HPP

#include <perdure/error.hpp>

#include <concepts>
#include <cstdint>
#include <memory>
#include <string>

namespace perdure::detail {

/// A log and a store may share a directory, so each has its own lock there. All releases must agree
/// on these numbers.
enum class directory_use : std::uint8_t { log = 0, snapshots = 1 };

/** A lock on a directory itself. It still excludes a second writer after the removal of a lock file.
 *
 *  Only files that have `lock_directory` lock anything. A class that inherits that function does not
 *  count, because its paths may mean other places.
 */
struct directory_lock {
    /// Holds the lock until it is destroyed.
    using held = std::shared_ptr<void>;

    /** Succeeds without a lock if the World or its file system has no such locks. A process that
     *  runs short of descriptors gives these locks up.
     *
     *  Lock the lock file first, because two concurrent calls may refuse each other.
     *
     *  @par Errors  locked, or a lack of descriptors or memory.
     */
    template <class Files>
    static held take(Files& files, std::string const& path, directory_use use, error_code& ec)
    {
        using own_function = held (Files::*)(std::string const&, directory_use, error_code&);
        ec = {};
        if constexpr (requires {
                          requires std::same_as<decltype(&Files::lock_directory), own_function>;
                      })
            return files.lock_directory(path, use, ec);
        else
            return nullptr;
    }
};

} // namespace perdure::detail

#endif
