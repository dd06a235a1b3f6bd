// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_POSIX_HPP
#define PERDURE_WORLD_DETAIL_POSIX_HPP

// The part of detail/system.hpp that Linux and macOS share.

#include <perdure/world/files.hpp>

#include <boost/system/error_code.hpp>

#include <array>
#include <cerrno>
#include <cstdint>
#include <dirent.h>
#include <fcntl.h>
#include <memory>
#include <netinet/in.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <string>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/types.h>
#include <sys/uio.h>
#include <unistd.h>
#include <utility>
#include <vector>

namespace perdure::detail {

inline constexpr int open_directory = O_DIRECTORY;
inline constexpr int open_at_once = O_NONBLOCK;
inline constexpr int open_private = O_CLOEXEC;

using file_offset = off_t;

inline bool is_no_space(int number) noexcept
{
    return number == ENOSPC || number == EDQUOT;
}
inline boost::system::error_category const& errno_category() noexcept
{
    return boost::system::system_category();
}

inline int process_id() noexcept
{
    return ::getpid();
}

inline std::string host_name()
{
    char host[65] = {};
    if (::gethostname(host, sizeof host - 1) != 0)
        host[0] = '?';
    return host;
}

inline std::string absolute_file(std::string const& path)
{
    std::array<char, 4096> here;
    if (path.empty() || path[0] == '/' || !::getcwd(here.data(), here.size()))
        return path;
    std::string const directory = here.data();
    return (directory == "/" ? "" : directory) + '/' + path;
}
inline std::uint64_t free_disk_space(std::string const& path) noexcept
{
    struct statvfs disk {};
    // Some network file systems report no blocks at all.
    if (::statvfs(path.c_str(), &disk) != 0 || disk.f_blocks == 0)
        return UINT64_MAX;
    return std::uint64_t{disk.f_bavail} * disk.f_frsize;
}
inline bool has_hard_links(int descriptor) noexcept
{
    struct stat file {};
    return ::fstat(descriptor, &file) == 0 && file.st_nlink > 1;
}
inline bool is_unlinked(int descriptor) noexcept
{
#if defined(__GLIBC__) && defined(STATX_NLINK) && defined(AT_STATX_DONT_SYNC)
    // fstat also asks for the times, which makes Linux journal the inode at the next write.
    struct statx found {};
    if (::statx(descriptor, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_NLINK, &found) == 0)
        return (found.stx_mask & STATX_NLINK) != 0 && found.stx_nlink == 0;
#endif
    struct stat file {};
    return ::fstat(descriptor, &file) == 0 && file.st_nlink == 0;
}
inline std::uint64_t file_identity(int descriptor) noexcept
{
#if defined(__GLIBC__) && defined(STATX_BTIME) && defined(AT_STATX_DONT_SYNC)
    // A file that is restored often gets the inode of the one that it replaces.
    struct statx found {};
    if (::statx(descriptor, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_INO | STATX_BTIME,
                &found) == 0)
        return found.stx_ino ^ (static_cast<std::uint64_t>(found.stx_btime.tv_sec) << 32) ^
               found.stx_btime.tv_nsec;
#endif
    struct stat file {};
    return ::fstat(descriptor, &file) == 0 ? file.st_ino : 0;
}
inline void stop_read_ahead([[maybe_unused]] int descriptor) noexcept
{
#if defined(POSIX_FADV_RANDOM)
    ::posix_fadvise(descriptor, 0, 0, POSIX_FADV_RANDOM);
#endif
}
inline std::string const& slashes(std::string const& path) noexcept
{
    return path;
}

inline void make_socket_private(int socket) noexcept
{
    ::fcntl(socket, F_SETFD, FD_CLOEXEC);
}

class quiet_thread {
public:
    quiet_thread()
    {
        sigset_t all;
        sigfillset(&all);
        pthread_sigmask(SIG_SETMASK, &all, &before_);
    }
    quiet_thread(quiet_thread const&) = delete;
    quiet_thread& operator=(quiet_thread const&) = delete;
    ~quiet_thread() { pthread_sigmask(SIG_SETMASK, &before_, nullptr); }

private:
    sigset_t before_;
};

// A call's result, or the negated errno.
template <class T>
T call_result(T returned) noexcept
{
    return returned < 0 ? static_cast<T>(-errno) : returned;
}

// Runs a call that transfers datagrams. Returns their number, or 0 if the call would block.
template <class Call>
std::size_t datagrams_done(Call call, error_code& ec)
{
    auto n = call();
    while (n < 0 && errno == EINTR)
        n = call();
    if (n < 0 && errno != EAGAIN && errno != EWOULDBLOCK)
        ec.assign(errno, boost::system::system_category());
    return n < 0 ? 0 : static_cast<std::size_t>(n);
}

struct posix_file_calls {
    int open(char const* path, int flags, mode_t mode) const noexcept
    {
        return call_result(::open(path, flags, mode));
    }
    int close(int fd) const noexcept { return call_result(::close(fd)); }
    std::int64_t pwritev(int fd, iovec const* parts, int count, std::int64_t o) const noexcept
    {
        return call_result(::pwritev(fd, parts, count, o));
    }
    std::int64_t preadv(int fd, iovec const* parts, int count, std::int64_t o) const noexcept
    {
        return call_result(::preadv(fd, parts, count, o));
    }
    std::int64_t file_size(int fd) const noexcept
    {
        struct stat s;
        if (::fstat(fd, &s) != 0)
            return -std::int64_t{errno};
        return S_ISREG(s.st_mode) || S_ISDIR(s.st_mode) ? std::int64_t{s.st_size} : -EINVAL;
    }
    std::int64_t next_data([[maybe_unused]] int fd, [[maybe_unused]] std::int64_t o) const noexcept
    {
#if defined(SEEK_DATA)
        return call_result(::lseek(fd, o, SEEK_DATA));
#else
        return -EOPNOTSUPP;
#endif
    }
    std::int64_t next_hole([[maybe_unused]] int fd, [[maybe_unused]] std::int64_t o) const noexcept
    {
#if defined(SEEK_HOLE)
        return call_result(::lseek(fd, o, SEEK_HOLE));
#else
        return -EOPNOTSUPP;
#endif
    }
    int ftruncate(int fd, std::int64_t n) const noexcept { return call_result(::ftruncate(fd, n)); }
    int lock(int fd) const noexcept { return call_result(::flock(fd, LOCK_EX | LOCK_NB)); }
    int unlock(int fd) const noexcept { return call_result(::flock(fd, LOCK_UN)); }
    int rename(char const* from, char const* to) const noexcept
    {
        return call_result(::rename(from, to));
    }
    int link(char const* from, char const* to) const noexcept
    {
        return call_result(::link(from, to));
    }
    int unlink(char const* path) const noexcept { return call_result(::unlink(path)); }
    // The directory guards its files, so one chmod admits a reader to the future ones too.
    int mkdir(char const* path) const noexcept { return call_result(::mkdir(path, 0700)); }
    int rmdir(char const* path) const noexcept { return call_result(::rmdir(path)); }
    int is_directory(char const* path) const noexcept
    {
        struct stat s;
        return ::stat(path, &s) == 0 ? int{S_ISDIR(s.st_mode)} : -errno;
    }
    int list(char const* path, std::vector<directory_entry>& entries) const
    {
        struct closer {
            void operator()(DIR* d) const noexcept { ::closedir(d); }
        };
        std::unique_ptr<DIR, closer> const directory(::opendir(path));
        if (!directory)
            return -errno;
        for (;;) {
            errno = 0;
            dirent const* const found = ::readdir(directory.get());
            if (!found)
                return -errno;
            std::string name = found->d_name;
            if (name == "." || name == "..")
                continue;
            struct stat s {};
            if (::fstatat(::dirfd(directory.get()), name.c_str(), &s, 0) != 0) {
                if (errno == ENOENT)
                    continue; // Removed meanwhile, or a link to nothing.
                if (!is_of_the_entry(errno))
                    return -errno;
                // Opening the entry will report the error. It must not fail the whole listing.
                s.st_mode = found->d_type == DT_DIR ? S_IFDIR : S_IFREG;
            }
            bool const is_directory = S_ISDIR(s.st_mode);
            entries.push_back({std::move(name),
                               is_directory ? 0 : static_cast<std::uint64_t>(s.st_size),
                               is_directory});
        }
    }

private:
    // Errors of one entry, such as a broken link or a missing permission, as opposed to a failing
    // disk.
    static bool is_of_the_entry(int error) noexcept
    {
        return error == ELOOP || error == ENOTDIR || error == ENAMETOOLONG || error == EACCES ||
               error == EPERM || error == ENOTCONN;
    }
};

} // namespace perdure::detail

#endif
