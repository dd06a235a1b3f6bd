// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_STORE_REPLACED_FILE_HPP
#define PERDURE_SNAPSHOT_DETAIL_STORE_REPLACED_FILE_HPP

#if defined(_WIN32)
#include <perdure/snapshot/detail/store/replaced_windows_file.hpp>
#else

#include <perdure/error.hpp>
#include <perdure/snapshot/detail/store/layout.hpp>

#include <array>
#include <cerrno>
#include <cstring>
#include <fcntl.h>
#include <string>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>
#include <utility>

namespace perdure::detail {

/* A file of the system whose content is replaced: mode, owner and the links that lead to it stay.
 *
 * The new content is written into a file beside it, which nobody else can read before it has the mode of the old one. That
 * file is locked, so that one without a lock is known to be left by a process that ended.
 */
class replaced_file {
public:
    // Finds the regular file at `path`, if there is one. Other kinds of file fail with
    // is_a_directory or operation_not_supported.
    replaced_file(std::string path, error_code& ec) : path_(std::move(path))
    {
        ec = {};
        for (int links = 0; ::lstat(path_.c_str(), &old_) == 0; ++links) {
            if (S_ISREG(old_.st_mode)) {
                exists_ = true;
                return;
            }
            if (!S_ISLNK(old_.st_mode)) {
                ec = make_error_code(S_ISDIR(old_.st_mode)
                                         ? boost::system::errc::is_a_directory
                                         : boost::system::errc::operation_not_supported);
                return;
            }
            std::array<char, 4096> to;
            auto const size = ::readlink(path_.c_str(), to.data(), to.size());
            if (links == 40 || size <= 0 || static_cast<std::size_t>(size) == to.size()) {
                ec = make_error_code(boost::system::errc::too_many_symbolic_link_levels);
                return;
            }
            std::string const target(to.data(), static_cast<std::size_t>(size));
            path_ = target[0] == '/' ? target : path_.substr(0, path_.rfind('/') + 1) + target;
        }
        if (errno != ENOENT)
            ec = error_code(errno, boost::system::system_category());
    }
    replaced_file(replaced_file&& other) noexcept
        : path_(std::move(other.path_)),
          old_(other.old_),
          exists_(other.exists_),
          lock_(std::exchange(other.lock_, -1))
    {
    }
    replaced_file& operator=(replaced_file&&) = delete;
    ~replaced_file() { unlock(); }

    // Links are followed.
    std::string const& path() const noexcept { return path_; }

    // Makes an empty file for the new content and returns its path. Open it, and then call take_over_rights.
    std::string make_successor(error_code& ec)
    {
        ec = {};
        for (int n = 1;;) {
            std::string name = path_ + ".tmp-" + std::to_string(n);
            lock_ = ::open(name.c_str(), O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC,
                           exists_ ? S_IRUSR | S_IWUSR : 0640);
            if (lock_ >= 0) {
                // Another process may have mistaken it for a leftover and removed it before this
                // lock.
                ::flock(lock_, LOCK_EX);
                struct stat made {};
                if (::fstat(lock_, &made) != 0 || made.st_nlink != 0)
                    return name;
                unlock();
            } else if (errno != EEXIST) {
                ec = errno == ENOSPC || errno == EDQUOT
                         ? error_code(errc::no_space)
                         : error_code(errno, boost::system::system_category());
                return {};
            } else if (!remove_leftover(name)) {
                ++n;
            }
        }
    }

    // Gives the successor the old file's mode and owner. The process may then be unable to open it.
    void take_over_rights() const noexcept
    {
        if (!exists_)
            return;
        mode_t mode = old_.st_mode & 07777;
        // Only root may change a file's owner. If the group cannot be kept, its permissions are
        // dropped, or they would apply to another group.
        if (::fchown(lock_, old_.st_uid, old_.st_gid) != 0 &&
            ::fchown(lock_, static_cast<uid_t>(-1), old_.st_gid) != 0)
            mode &= ~static_cast<mode_t>(S_ISUID | S_ISGID | S_IRWXG);
        ::fchmod(lock_, mode);
    }

private:
    void unlock() noexcept
    {
        if (lock_ >= 0)
            ::close(std::exchange(lock_, -1));
    }

    static bool stands_at(int descriptor, std::string const& path) noexcept
    {
        struct stat a;
        struct stat b;
        return ::fstat(descriptor, &a) == 0 && ::lstat(path.c_str(), &b) == 0 &&
               a.st_dev == b.st_dev && a.st_ino == b.st_ino;
    }

    // Removes only files that begin like a snapshot.
    static bool remove_leftover(std::string const& path) noexcept
    {
        int const found = ::open(path.c_str(), O_RDWR | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
        if (found < 0)
            return errno == ENOENT;
        std::array<std::uint8_t, snapshot_format::header_magic.size()> front{};
        bool const removed =
            ::flock(found, LOCK_EX | LOCK_NB) == 0 && stands_at(found, path) &&
            ::pread(found, front.data(), front.size(), 0) == static_cast<ssize_t>(front.size()) &&
            front == snapshot_format::header_magic && ::unlink(path.c_str()) == 0;
        ::close(found);
        return removed;
    }

    std::string path_;
    struct stat old_ {};
    bool exists_ = false;
    int lock_ = -1; // of the successor
};

} // namespace perdure::detail

#endif

#endif
