// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_MACOS_HPP
#define PERDURE_WORLD_DETAIL_MACOS_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

// macOS' part of detail/system.hpp. macOS 11 or newer.

#if defined(__APPLE__)

#include <perdure/world/detail/posix.hpp>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <fcntl.h>
#include <span>
#include <stdio.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <thread>
#include <time.h>
#include <unistd.h>

namespace perdure::detail {

struct file_calls : posix_file_calls {
    // On macOS, fsync only hands the bytes to the disk, which may keep them in its cache for long.
    int fsync(int fd) const noexcept
    {
        if (::fcntl(fd, F_FULLFSYNC) != -1)
            return 0;
        // Some file systems, such as those of a network, have nothing better than fsync.
        return errno == ENOTSUP || errno == EINVAL || errno == ENOTTY ? call_result(::fsync(fd))
                                                                      : -errno;
    }
    int fdatasync(int fd) const noexcept { return fsync(fd); }
    int start_write_back(int, std::int64_t, std::int64_t) const noexcept { return 0; }
    int fallocate(int fd, std::int64_t o, std::int64_t n) const noexcept
    {
        auto const size = file_size(fd);
        if (size < 0)
            return static_cast<int>(size);
        if (size >= o + n)
            return 0;
        fstore_t space{F_ALLOCATEALL, F_PEOFPOSMODE, 0, o + n - size, 0};
        if (::fcntl(fd, F_PREALLOCATE, &space) == -1)
            return errno == ENOTSUP ? -EOPNOTSUPP : -errno;
        return ftruncate(fd, o + n);
    }
    int drop_cached(int, std::int64_t) const noexcept { return 0; }
    int punch_hole(int, std::int64_t, std::int64_t) const noexcept { return -EOPNOTSUPP; }
    int rename_no_replace(char const* from, char const* to) const noexcept
    {
        int const result = call_result(::renamex_np(from, to, RENAME_EXCL));
        return result == -ENOTSUP ? -EOPNOTSUPP : result;
    }
};

inline std::chrono::nanoseconds time_with_suspend() noexcept
{
    timespec t;
    ::clock_gettime(CLOCK_MONOTONIC, &t);
    return std::chrono::seconds(t.tv_sec) + std::chrono::nanoseconds(t.tv_nsec);
}

inline int fill_random(void* bytes, std::size_t size) noexcept
{
    return ::getentropy(bytes, size) == 0 ? 0 : errno;
}

inline void name_thread(std::thread&, char const*) noexcept {} // A thread can only name itself.

template <class Handle>
std::uint64_t dropped_datagrams(Handle const&) noexcept
{
    return 0;
}

// Only a connected socket learns here which destination was closed.
template <class Handle>
bool watch_closed_ports(Handle const&, bool) noexcept
{
    return false;
}
template <class Handle, class Endpoint>
bool take_closed_port(Handle const&, Endpoint&) noexcept
{
    return false;
}

inline constexpr std::size_t datagrams_at_once = 1;

template <class Datagram>
std::size_t receive_datagrams(int socket, std::span<Datagram> slots, error_code& ec)
{
    auto& slot = slots.front();
    iovec part{slot.storage.data(), slot.storage.size()};
    msghdr message{};
    message.msg_name = slot.peer.data();
    message.msg_namelen = static_cast<socklen_t>(slot.peer.capacity());
    message.msg_iov = &part;
    message.msg_iovlen = 1;
    ssize_t size = 0;
    auto const count = datagrams_done(
        [&] { return (size = ::recvmsg(socket, &message, MSG_DONTWAIT)) < 0 ? -1 : 1; }, ec);
    if (count == 1) {
        slot.peer.resize(message.msg_namelen);
        slot.size = static_cast<std::size_t>(size);
        slot.truncated = (message.msg_flags & MSG_TRUNC) != 0;
    }
    return count;
}

template <class Datagram>
std::size_t send_datagrams(int socket, std::span<Datagram> datagrams, error_code& ec)
{
    auto const& d = datagrams.front();
    return datagrams_done(
        [&] {
            return ::sendto(socket, d.bytes.data(), d.bytes.size(), MSG_DONTWAIT, d.peer.data(),
                            static_cast<socklen_t>(d.peer.size())) < 0
                       ? -1
                       : 1;
        },
        ec);
}

} // namespace perdure::detail

#endif

#include <perdure/detail/restore_qt_macros.hpp>

#endif
