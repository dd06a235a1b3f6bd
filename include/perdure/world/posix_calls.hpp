// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_POSIX_CALLS_HPP
#define PERDURE_WORLD_POSIX_CALLS_HPP

#include <perdure/world/detail/system.hpp>
#include <perdure/world/files.hpp>

#include <concepts>
#include <cstddef>
#include <cstdint>
#include <string_view>
#include <vector>

namespace perdure {

/** The system calls under a real World's files, one to one: the seam at which tests put failures
 *  and counters.
 *
 *  Each call returns what the system call returns, or the negated errno. Loops over short reads and
 *  writes and over EINTR are above this seam. A model is a cheap, copyable value; copies share what
 *  they count. Calls are made from several threads.
 *
 *  | expression                          | system call                                        |
 *  |-------------------------------------|----------------------------------------------------|
 *  | `c.open(path, flags, mode)`         | open: a descriptor                                 |
 *  | `c.close(fd)`                       | close                                              |
 *  | `c.pwritev(fd, parts, count, o)`    | pwritev: bytes written                             |
 *  | `c.preadv(fd, parts, count, o)`     | preadv: bytes read, 0 at the end                   |
 *  | `c.fdatasync(fd)`, `c.fsync(fd)`    | fdatasync, fsync                                   |
 *  | `c.start_write_back(fd, o, n)`      | sync_file_range, only SYNC_FILE_RANGE_WRITE; 0     |
 *  |                                     | where the system has no such call                  |
 *  | `c.file_size(fd)`                   | fstat: the size; -EINVAL for what is neither a     |
 *  |                                     | file nor a directory, such as a pipe               |
 *  | `c.fallocate(fd, o, n)`             | fallocate, mode 0                                  |
 *  | `c.drop_cached(fd, o)`              | posix_fadvise with DONTNEED, from `o` to the end   |
 *  | `c.next_data(fd, o)`                | lseek with SEEK_DATA: an offset; -EOPNOTSUPP where |
 *  | `c.next_hole(fd, o)`                | the system has no such call. Likewise SEEK_HOLE    |
 *  | `c.punch_hole(fd, o, n)`            | fallocate with PUNCH_HOLE and KEEP_SIZE; likewise  |
 *  | `c.ftruncate(fd, n)`                | ftruncate                                          |
 *  | `c.lock(fd)`                        | flock, exclusive, without waiting                  |
 *  | `c.rename(from, to)`                | rename                                             |
 *  | `c.rename_no_replace(from, to)`     | renameat2 with RENAME_NOREPLACE                    |
 *  | `c.link(from, to)`, `c.unlink(path)` | link, unlink                                      |
 *  | `c.mkdir(path)`, `c.rmdir(path)`    | mkdir with the mode 0700, rmdir                    |
 *  | `c.is_directory(path)`              | stat: 1 or 0                                       |
 *  | `c.list(path, entries)`             | opendir, readdir, fstatat: appends, in any order;  |
 *  |                                     | with size 0 what cannot be looked at               |
 *  | `c.unlock(fd)`                      | optional: flock with LOCK_UN                       |
 *  | `c.set_direct(fd, on)`              | optional: fcntl, to set or clear O_DIRECT. Unused  |
 *  |                                     | in a class that only inherits it                   |
 */
// It would break every compound requirement into three lines.
// clang-format off
template <class C>
concept system_calls = std::copyable<C> && std::default_initializable<C> &&
    requires(C const& c, char const* path, int fd, int flags, iovec const* parts, std::int64_t n,
             std::vector<directory_entry>& entries) {
    { c.open(path, flags, mode_t{}) } -> std::same_as<int>;
    { c.close(fd) } -> std::same_as<int>;
    { c.pwritev(fd, parts, fd, n) } -> std::same_as<std::int64_t>;
    { c.preadv(fd, parts, fd, n) } -> std::same_as<std::int64_t>;
    { c.fdatasync(fd) } -> std::same_as<int>;
    { c.fsync(fd) } -> std::same_as<int>;
    { c.start_write_back(fd, n, n) } -> std::same_as<int>;
    { c.file_size(fd) } -> std::same_as<std::int64_t>;
    { c.fallocate(fd, n, n) } -> std::same_as<int>;
    { c.drop_cached(fd, n) } -> std::same_as<int>;
    { c.next_data(fd, n) } -> std::same_as<std::int64_t>;
    { c.next_hole(fd, n) } -> std::same_as<std::int64_t>;
    { c.punch_hole(fd, n, n) } -> std::same_as<int>;
    { c.ftruncate(fd, n) } -> std::same_as<int>;
    { c.lock(fd) } -> std::same_as<int>;
    { c.rename(path, path) } -> std::same_as<int>;
    { c.rename_no_replace(path, path) } -> std::same_as<int>;
    { c.link(path, path) } -> std::same_as<int>;
    { c.unlink(path) } -> std::same_as<int>;
    { c.mkdir(path) } -> std::same_as<int>;
    { c.rmdir(path) } -> std::same_as<int>;
    { c.is_directory(path) } -> std::same_as<int>;
    { c.list(path, entries) } -> std::same_as<int>;
};
// clang-format on

/// The system's own calls. See system_calls for the expressions; other systems than Linux have calls that do the same.
struct posix_calls : detail::file_calls {};

/// The calls of system_calls by name.
enum class system_call : std::uint8_t {
    open,
    close,
    pwritev,
    preadv,
    fdatasync,
    fsync,
    start_write_back,
    file_size,
    fallocate,
    drop_cached,
    next_data,
    next_hole,
    punch_hole,
    ftruncate,
    lock,
    rename,
    rename_no_replace,
    link,
    unlink,
    mkdir,
    rmdir,
    is_directory,
    list,
};

/// How many kinds of system calls there are.
inline constexpr std::size_t system_call_count = 23;

/// The enumerator's name.
constexpr std::string_view to_string(system_call c) noexcept
{
    constexpr std::string_view names[system_call_count] = {"open",
                                                           "close",
                                                           "pwritev",
                                                           "preadv",
                                                           "fdatasync",
                                                           "fsync",
                                                           "start_write_back",
                                                           "file_size",
                                                           "fallocate",
                                                           "drop_cached",
                                                           "next_data",
                                                           "next_hole",
                                                           "punch_hole",
                                                           "ftruncate",
                                                           "lock",
                                                           "rename",
                                                           "rename_no_replace",
                                                           "link",
                                                           "unlink",
                                                           "mkdir",
                                                           "rmdir",
                                                           "is_directory",
                                                           "list"};
    return names[static_cast<std::size_t>(c)];
}

} // namespace perdure

#endif
