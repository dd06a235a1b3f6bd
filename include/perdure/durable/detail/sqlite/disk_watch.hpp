// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SQLITE_DISK_WATCH_HPP
#define PERDURE_DURABLE_DETAIL_SQLITE_DISK_WATCH_HPP

#include <perdure/durable/detail/sqlite/errors.hpp>

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <new>
#include <sqlite3.h>
#include <string>

namespace perdure::detail::sqlite {

/** A VFS that passes all calls to SQLite's default one, and notes whether a disk was full.
 *
 *  SQLite also reports SQLITE_FULL when AUTOINCREMENT has no id left, and may roll back all traces
 *  of that. Only the files can tell the two apart. This object must outlive its connection.
 */
class disk_watch {
public:
    disk_watch() : real_(sqlite3_vfs_find(nullptr))
    {
        if (!real_)
            fail(SQLITE_CANTOPEN, "SQLite has no default VFS");
        own_.iVersion = real_->iVersion < 2 ? 1 : 2;
        own_.szOsFile = static_cast<int>(tail_offset() + sizeof(file_tail));
        own_.mxPathname = real_->mxPathname;
        own_.zName = name_.c_str();
        own_.pAppData = this;
        own_.xOpen = &open;
        forward<&sqlite3_vfs::xDelete, &sqlite3_vfs::xAccess, &sqlite3_vfs::xFullPathname,
                &sqlite3_vfs::xDlOpen, &sqlite3_vfs::xDlError, &sqlite3_vfs::xDlSym,
                &sqlite3_vfs::xDlClose, &sqlite3_vfs::xRandomness, &sqlite3_vfs::xSleep,
                &sqlite3_vfs::xCurrentTime, &sqlite3_vfs::xGetLastError>();
        if (own_.iVersion == 2)
            forward<&sqlite3_vfs::xCurrentTimeInt64>();
        sqlite3_vfs_register(&own_, 0);
    }
    disk_watch(disk_watch const&) = delete;
    disk_watch& operator=(disk_watch const&) = delete;
    ~disk_watch() { sqlite3_vfs_unregister(&own_); }

    char const* name() const noexcept { return own_.zName; }
    /// Since forget(). The main file does not count, because no command writes to it.
    bool was_full() const noexcept { return was_full_; }
    void forget() noexcept { was_full_ = false; }

private:
    /// It follows the default VFS's own object, which so needs no wrapper.
    struct file_tail {
        sqlite3_io_methods own; ///< The file points to this first member.
        sqlite3_io_methods const* real;
        disk_watch* watch;
    };

    std::size_t tail_offset() const noexcept
    {
        constexpr auto unit = alignof(file_tail);
        return (static_cast<std::size_t>(real_->szOsFile) + unit - 1) / unit * unit;
    }

    int note(int result) noexcept
    {
        if (primary(result) == SQLITE_FULL)
            was_full_ = true;
        return result;
    }

    template <auto... Methods>
    void forward() noexcept
    {
        (forward_one<Methods>(own_.*Methods), ...);
    }
    template <auto Method, class Result, class... Arguments>
    void forward_one(Result (*&own)(sqlite3_vfs*, Arguments...)) noexcept
    {
        if (real_->*Method)
            own = [](sqlite3_vfs* vfs, Arguments... arguments) {
                auto* const real = static_cast<disk_watch*>(vfs->pAppData)->real_;
                return (real->*Method)(real, arguments...);
            };
    }

    template <auto Method, class... Arguments>
    static int watched(sqlite3_file* file, Arguments... arguments)
    {
        auto const& tail = *reinterpret_cast<file_tail const*>(file->pMethods);
        return tail.watch->note((tail.real->*Method)(file, arguments...));
    }

    static int open(sqlite3_vfs* vfs, char const* path, sqlite3_file* file, int flags, int* granted)
    {
        auto& self = *static_cast<disk_watch*>(vfs->pAppData);
        int const result = self.note(self.real_->xOpen(self.real_, path, file, flags, granted));
        if (result != SQLITE_OK || (flags & SQLITE_OPEN_MAIN_DB) != 0)
            return result;
        auto* const tail = ::new (reinterpret_cast<std::byte*>(file) + self.tail_offset())
            file_tail{*file->pMethods, file->pMethods, &self};
        tail->own.xWrite = &watched<&sqlite3_io_methods::xWrite, void const*, int, sqlite3_int64>;
        tail->own.xTruncate = &watched<&sqlite3_io_methods::xTruncate, sqlite3_int64>;
        tail->own.xSync = &watched<&sqlite3_io_methods::xSync, int>;
        file->pMethods = &tail->own;
        return SQLITE_OK;
    }

    sqlite3_vfs* real_;
    sqlite3_vfs own_{};
    std::string name_ = "perdure-" + std::to_string(reinterpret_cast<std::uintptr_t>(this));
    std::atomic<bool> was_full_ = false; ///< A sort may write on other threads.
};

} // namespace perdure::detail::sqlite

#endif
