// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SQLITE_SET_CLOCK_HPP
#define PERDURE_DURABLE_DETAIL_SQLITE_SET_CLOCK_HPP

#include <cstdint>
#include <optional>
#include <sqlite3.h>
#include <string>

namespace perdure::detail::sqlite {

/// A VFS for a database in memory, whose clock can be set. So SQLite's own functions interpret 'now'.
class set_clock : sqlite3_vfs {
public:
    std::optional<std::uint64_t> time; ///< In milliseconds since 1970. Empty: the machine's.
    bool was_read = false;

    explicit set_clock(sqlite3_vfs& real) : sqlite3_vfs(), real_(real)
    {
        mxPathname = real.mxPathname;
        szOsFile = real.szOsFile;
        xOpen = [](sqlite3_vfs*, char const*, sqlite3_file*, int, int*) { return SQLITE_CANTOPEN; };
        iVersion = 2;
        zName = name_.c_str();
        xCurrentTimeInt64 = &read;
        sqlite3_vfs_register(this, 0);
    }
    set_clock(set_clock const&) = delete;
    set_clock& operator=(set_clock const&) = delete;
    ~set_clock() { sqlite3_vfs_unregister(this); }

    char const* name() const noexcept { return zName; }

private:
    static int read(sqlite3_vfs* vfs, sqlite3_int64* julian_ms) noexcept
    {
        constexpr std::uint64_t julian_1970 = 210'866'760'000'000;
        auto& self = *static_cast<set_clock*>(vfs);
        self.was_read = true;
        if (self.time) {
            auto const sum = julian_1970 + *self.time;
            *julian_ms = static_cast<sqlite3_int64>(sum);
            return SQLITE_OK;
        }
        auto& real = self.real_;
        if (real.iVersion >= 2 && real.xCurrentTimeInt64)
            return real.xCurrentTimeInt64(&real, julian_ms);
        double days = 0;
        int const result = real.xCurrentTime(&real, &days);
        *julian_ms = static_cast<sqlite3_int64>(days * 86'400'000);
        return result;
    }

    sqlite3_vfs& real_;
    std::string name_ = "perdure-clock-" + std::to_string(reinterpret_cast<std::uintptr_t>(this));
};

} // namespace perdure::detail::sqlite

#endif
