// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_LOCKED_DIRECTORY_HPP
#define PERDURE_WORLD_DETAIL_LOCKED_DIRECTORY_HPP

#include <perdure/detail/directory_lock.hpp>
#include <perdure/error.hpp>
#include <perdure/world/detail/forks.hpp>
#include <perdure/world/detail/system.hpp>

#include <array>
#include <cerrno>
#include <fcntl.h>
#include <string>

#if defined(__linux__)
#include <sys/stat.h>
#include <unistd.h>
#endif

namespace perdure::detail {

#if defined(__linux__) && defined(F_OFD_SETLK)

/* The system's directory_lock: a lock of an open file description on one byte of the directory.
 *
 * flock() would refuse a store in its log's directory, and a program that runs under flock(1) there.
 * A directory allows only shared byte locks, so each holder takes one, and then looks for another.
 */
class locked_directory {
public:
    locked_directory(std::string const& path, directory_use use, error_code& ec)
        : use_(use), descriptor_(::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC))
    {
        if (descriptor_ < 0) {
            if (errno == EMFILE || errno == ENFILE || errno == ENOMEM)
                ec = {errno, errno_category()};
        } else if (call(F_OFD_SETLK, F_RDLCK) != failed && call(F_OFD_GETLK, F_WRLCK) == F_RDLCK) {
            ec = errc::locked;
        }
    }
    locked_directory(locked_directory const&) = delete;
    locked_directory& operator=(locked_directory const&) = delete;
    ~locked_directory()
    {
        if (descriptor_ < 0)
            return;
        // A forked child has a copy of the descriptor, which would keep the lock.
        if (locked_by_ == process_id() && forks_under_way() == 0)
            call(F_OFD_SETLK, F_UNLCK);
        ::close(descriptor_);
    }

private:
    static constexpr int failed = -1;

    // Returns the type of lock that the system reports.
    int call(int command, short type) const noexcept
    {
        struct ::flock byte = {};
        byte.l_type = type;
        byte.l_whence = SEEK_SET;
        byte.l_start = static_cast<file_offset>(use_);
        byte.l_len = 1;
        return ::fcntl(descriptor_, command, &byte) == 0 ? byte.l_type : failed;
    }

    directory_use use_;
    int locked_by_ = process_id();
    int descriptor_;
};

#else

/// Other systems have only the lock file.
struct locked_directory {
    locked_directory(std::string const&, directory_use, error_code&) {}
};

#endif

/// The system's directory_identity: the kernel's random boot id, the device and the inode. A device's
/// number is given out again only after an unmount, which no process in that directory outlives.
inline std::string kernel_identity_of([[maybe_unused]] std::string const& path)
{
#if defined(__linux__)
    std::array<char, 36> boot{};
    int const file = ::open("/proc/sys/kernel/random/boot_id", O_RDONLY | O_CLOEXEC);
    if (file < 0)
        return {};
    bool const is_read =
        ::read(file, boot.data(), boot.size()) == static_cast<::ssize_t>(boot.size());
    ::close(file);
    if (struct ::stat found = {}; is_read && ::stat(path.c_str(), &found) == 0)
        return std::string(boot.data(), boot.size()) + ':' + std::to_string(found.st_dev) + ':' +
               std::to_string(found.st_ino);
#endif
    return {};
}

} // namespace perdure::detail

#endif
