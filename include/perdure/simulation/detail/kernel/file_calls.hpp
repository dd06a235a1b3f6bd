// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SIMULATION_DETAIL_KERNEL_FILE_CALLS_HPP
#define PERDURE_SIMULATION_DETAIL_KERNEL_FILE_CALLS_HPP

#include <perdure/simulation/detail/kernel/call_table.hpp>
#include <perdure/simulation/detail/kernel/devices.hpp>
#include <perdure/simulation/detail/kernel/open_files.hpp>

#include <climits>
#include <cstddef>
#include <cstdio>
#include <fcntl.h>
#include <memory>
#include <string>
#include <string_view>
#include <sys/file.h>
#include <sys/statfs.h>
#include <sys/syscall.h>
#include <unistd.h>
#include <utility>

namespace perdure::simulation::detail::kernel {

struct working_directory {
    explicit working_directory(process&) {}
    std::string path(process& p) const { return id ? path_of_directory(p, id) : "/"; }

    disk::file_id id = 0;
};

/// The path from the root, without "." and "..". There are no symbolic links.
inline std::string full_path(process& p, int directory, std::string_view path)
{
    if (path.empty() || path.size() >= PATH_MAX)
        throw call_error{path.empty() ? ENOENT : ENAMETOOLONG};
    // Only a program that uses /tmp has one, so that others find their disk empty.
    if (auto& m = p.machine(); path == "/tmp" || path.starts_with("/tmp/")) {
        error_code ignored;
        m.disk.make_directory("/tmp", {m.now(), m.now()}, ignored);
    }
    auto full = path.starts_with('/') ? std::string()
                : directory == AT_FDCWD
                    ? p.state<working_directory>().path(p)
                    : path_of_directory(p, get<open_directory>(p, directory, ENOTDIR)->id);
    if (full == "/")
        full.clear();
    while (!path.empty()) {
        auto const part = path.substr(0, path.find('/'));
        path.remove_prefix((std::min)(part.size() + 1, path.size()));
        if (part.size() > NAME_MAX)
            throw call_error{ENAMETOOLONG};
        if (part == ".." && !full.empty())
            full.resize(full.rfind('/'));
        else if (!part.empty() && part != "." && part != "..")
            full.append("/").append(part);
    }
    return full.empty() ? "/" : full;
}

/// The calls that take file names, and those that apply only to files and directories.
namespace file_calls {

// They would show the real machine. The allocator asks for one while it is locked.
inline bool is_hidden(std::string_view path) noexcept
{
    return path.starts_with("/proc/") || path.starts_with("/sys/");
}
// A file on the simulated disk hides the real one, so a test can provide /etc/service.conf.
inline bool is_of_system(process& p, std::string const& path)
{
    return (path.starts_with("/etc/") || path.starts_with("/usr/") || path.starts_with("/lib/") ||
            path.starts_with("/lib64/")) &&
           !p.machine().disk.exists(path);
}
inline disk::file_id find(process& p, std::string const& path)
{
    error_code ec;
    auto const id = p.machine().disk.find(path, ec);
    if (ec)
        throw call_error{ec.value()};
    return id;
}
inline bool is_directory(process& p, std::string const& path)
{
    return p.machine().disk.exists(path) && p.machine().disk.is_directory(find(p, path));
}

inline std::shared_ptr<descriptor> open_device(process& p, std::string_view path, int status)
{
    using enum character_device::kind;
    if (path == "/dev/stdin" || path == "/dev/stdout" || path == "/dev/stderr")
        return get(p, path == "/dev/stdin" ? 0 : path == "/dev/stdout" ? 1 : 2);
    if (path == "/dev/null" || path == "/dev/zero")
        return std::make_shared<character_device>(p, status, path == "/dev/null" ? null : zero);
    if (path == "/dev/random" || path == "/dev/urandom")
        return std::make_shared<character_device>(p, status, random);
    return nullptr;
}

inline long openat(process& p, int directory, char const* name, int flags)
{
    if (is_hidden(name))
        return -ENOENT;
    if ((flags & O_TMPFILE) == O_TMPFILE)
        return -EOPNOTSUPP; // As on many file systems.
    auto const path = full_path(p, directory, name);
    auto const status = flags & (O_ACCMODE | O_APPEND | O_SYNC);
    auto const only_reads = (flags & (O_ACCMODE | O_CREAT | O_TRUNC)) == O_RDONLY;
    auto const is_new = (flags & (O_CREAT | O_EXCL)) == (O_CREAT | O_EXCL);
    if (auto device = open_device(p, path, status))
        return add_descriptor(p, std::move(device), flags);
    if (only_reads && is_of_system(p, path)) {
        auto const real = ::open(path.c_str(), O_RDONLY | O_CLOEXEC | (flags & O_DIRECTORY));
        return real < 0 ? -errno : add_descriptor(p, std::make_shared<system_file>(p, real), flags);
    }
    if (is_directory(p, path)) {
        if (!only_reads)
            return is_new ? -EEXIST : -EISDIR;
        return add_descriptor(p, std::make_shared<open_directory>(p, status, find(p, path)), flags);
    }
    // A missing file takes no time. dlopen() tries many, and holds a lock of all processes meanwhile.
    if ((flags & O_CREAT) == 0 && find(p, path) && (flags & O_DIRECTORY) != 0)
        return -ENOTDIR;
    auto const mode = is_new                   ? open_mode::create_new
                      : (flags & O_CREAT) != 0 ? open_mode::create
                      : only_reads             ? open_mode::read
                                               : open_mode::read_write;
    std::shared_ptr<open_file> file;
    auto result = on_disk(p, [&](files& all, error_code& ec) {
        auto content = all.open(path, mode, ec);

        if (!ec)
            file = std::make_shared<open_file>(p, status, find(p, path), std::move(content));
    });
    if (result == 0 && (flags & O_TRUNC) != 0 && file->size() != 0)
        result = file->truncate(0);
    return result < 0 ? result : add_descriptor(p, file, flags);
}

inline long fstat(process& p, int number, struct stat* s)
{
    *s = {};
    s->st_blksize = page_size;
    get(p, number)->describe(*s);
    return 0;
}
inline long fstatat(process& p, int directory, char const* name, struct stat* s, int flags)
{
    if (*name == '\0' && (flags & AT_EMPTY_PATH) != 0)
        return fstat(p, directory, s);
    if (is_hidden(name))
        return -ENOENT;
    auto const path = full_path(p, directory, name);
    if (is_of_system(p, path))
        return real_result(::stat(path.c_str(), s));
    p.count_polling();
    *s = {};
    if (auto const device = open_device(p, path, O_RDONLY))
        device->describe(*s);
    else
        describe_file(p, find(p, path), *s);
    return 0;
}
/// Tests that the file exists. That is all that remains of access(), chmod() and their like.
inline long exists_at(process& p, int directory, char const* name)
{
    struct stat s {};
    return name ? fstatat(p, directory, name, &s, 0) : fstat(p, directory, &s);
}
inline long readlinkat(process& p, int directory, char const* name)
{
    auto const result = exists_at(p, directory, name);
    return result < 0 ? result : -EINVAL;
}
inline long statfs(process& p, long, struct statfs* s)
{
    auto const& m = p.machine();
    auto const capacity = m.all.options.disk.capacity;
    *s = {};
    s->f_bsize = s->f_frsize = page_size;
    s->f_blocks = capacity / page_size;
    s->f_bfree = s->f_bavail = (capacity - (std::min)(capacity, m.disk.taken())) / page_size;
    s->f_namelen = NAME_MAX;
    return 0;
}

inline long mkdirat(process& p, int directory, char const* name)
{
    auto const path = full_path(p, directory, name);
    return on_disk(p, [&](files& all, error_code& ec) { all.make_directory(path, ec); });
}
inline long unlinkat(process& p, int directory, char const* name, int flags)
{
    auto const path = full_path(p, directory, name);
    return on_disk(p, [&](files& all, error_code& ec) {
        if ((flags & AT_REMOVEDIR) != 0)
            all.remove_directory(path, ec);
        else
            all.remove(path, ec);
    });
}
inline long renameat2(process& p, int from_directory, char const* from_name, int to_directory,
                      char const* to_name, unsigned flags)
{
    if ((flags & ~unsigned(RENAME_NOREPLACE)) != 0)
        p.refuse("renameat2 with RENAME_EXCHANGE");
    auto const from = full_path(p, from_directory, from_name);
    auto const to = full_path(p, to_directory, to_name);
    return on_disk(p, [&](files& all, error_code& ec) {
        if (flags == 0 && from != to && is_directory(p, from) && is_directory(p, to))
            all.remove_directory(to, ec);
        if (!ec)
            all.rename(from, to, flags != 0 ? rename_mode::no_replace : rename_mode::replace, ec);
    });
}
inline long renameat(process& p, int from_directory, char const* from, int to_directory,
                     char const* to)
{
    return renameat2(p, from_directory, from, to_directory, to, 0);
}

inline long chdir(process& p, char const* name)
{
    auto const id = find(p, full_path(p, AT_FDCWD, name));
    if (!p.machine().disk.is_directory(id))
        return -ENOTDIR;
    p.state<working_directory>().id = id;
    return 0;
}
inline long getcwd(process& p, char* to, std::size_t room)
{
    auto const path = p.state<working_directory>().path(p);
    if (path.size() >= room)
        return -ERANGE;
    to[path.copy(to, room)] = '\0';
    return static_cast<long>(path.size() + 1);
}
inline long getdents(process& p, int number, std::byte* to, unsigned room)
{
    if (auto const* const real = dynamic_cast<system_file*>(find_descriptor(p, number)))
        return real_result(::getdents64(real->number, to, room));
    return get<open_directory>(p, number, ENOTDIR)->list({to, room});
}

inline long truncate(process& p, char const* name, off_t size)
{
    auto const number = openat(p, AT_FDCWD, name, O_WRONLY);
    if (number < 0)
        return number;
    auto const file = get<open_file>(p, static_cast<int>(number));
    p.descriptors[static_cast<std::size_t>(number)] = {};
    return file->truncate(size);
}
inline long fallocate(process& p, int number, int mode, off_t offset, off_t size)
{
    return mode != 0 ? -EOPNOTSUPP : get<open_file>(p, number)->allocate(offset, size);
}
inline long flock(process& p, int number, int how)
{
    auto const file = get<disk_descriptor>(p, number);
    if ((how & LOCK_UN) == 0)
        return file->lock((how & LOCK_EX) != 0, (how & LOCK_NB) == 0);
    file->unlock();
    return 0;
}

inline void add_to(call_table& calls)
{
    using name = char const*;
    calls.add(SYS_openat, openat);
    calls.add(
        SYS_open, +[](process& p, name n, int flags) { return openat(p, AT_FDCWD, n, flags); });
    calls.add(
        SYS_creat,
        +[](process& p, name n) { return openat(p, AT_FDCWD, n, O_CREAT | O_WRONLY | O_TRUNC); });
    calls.add(SYS_fstat, fstat);
    calls.add(SYS_newfstatat, fstatat);
    calls.answer<-ENOSYS>(SYS_statx); // The C library then calls fstatat.
    for (long const number : {SYS_stat, SYS_lstat})
        calls.add(
            number,
            +[](process& p, name n, struct stat* s) { return fstatat(p, AT_FDCWD, n, s, 0); });
    for (long const number : {SYS_faccessat, SYS_faccessat2, SYS_fchmodat})
        calls.add(number, exists_at);
    for (long const number : {SYS_access, SYS_chmod, SYS_chown})
        calls.add(
            number, +[](process& p, name n) { return exists_at(p, AT_FDCWD, n); });
    for (long const number :
         {SYS_fchmod, SYS_fchown, SYS_fadvise64, SYS_readahead, SYS_sync_file_range})
        calls.add(
            number, +[](process& p, int file) { return exists_at(p, file, nullptr); });
    calls.answer<022>(SYS_umask);
    calls.add(SYS_readlinkat, readlinkat);
    calls.add(
        SYS_readlink, +[](process& p, name n) { return readlinkat(p, AT_FDCWD, n); });
    calls.add(SYS_statfs, statfs);
    calls.add(SYS_fstatfs, statfs);

    calls.add(SYS_mkdirat, mkdirat);
    calls.add(
        SYS_mkdir, +[](process& p, name n) { return mkdirat(p, AT_FDCWD, n); });
    calls.add(SYS_unlinkat, unlinkat);
    calls.add(
        SYS_unlink, +[](process& p, name n) { return unlinkat(p, AT_FDCWD, n, 0); });
    calls.add(
        SYS_rmdir, +[](process& p, name n) { return unlinkat(p, AT_FDCWD, n, AT_REMOVEDIR); });
    calls.add(SYS_renameat2, renameat2);
    calls.add(SYS_renameat, renameat);
    calls.add(
        SYS_rename,
        +[](process& p, name a, name b) { return renameat(p, AT_FDCWD, a, AT_FDCWD, b); });
    calls.add(SYS_chdir, chdir);
    calls.add(
        SYS_fchdir, +[](process& p, int d) { return chdir(p, full_path(p, d, ".").c_str()); });
    calls.add(SYS_getcwd, getcwd);
    calls.add(SYS_getdents64, getdents);

    calls.add(
        SYS_fsync,
        +[](process& p, int f) { return get<disk_descriptor>(p, f)->sync(sync_mode::all); });
    calls.add(
        SYS_fdatasync,
        +[](process& p, int f) { return get<disk_descriptor>(p, f)->sync(sync_mode::data); });
    calls.add(
        SYS_ftruncate,
        +[](process& p, int f, off_t n) { return get<open_file>(p, f)->truncate(n); });
    calls.add(SYS_truncate, truncate);
    calls.add(SYS_fallocate, fallocate);
    calls.add(SYS_flock, flock);
}

} // namespace file_calls

} // namespace perdure::simulation::detail::kernel

#endif
