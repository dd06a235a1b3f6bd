// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_LINUX_HPP
#define PERDURE_WORLD_DETAIL_LINUX_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

// Linux's part of detail/system.hpp.

#include <perdure/world/detail/posix.hpp>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <fcntl.h>
#include <netinet/in.h>
#include <pthread.h>
#include <span>
#include <sys/random.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <thread>
#include <time.h>
#include <unistd.h>

namespace perdure::detail {

struct file_calls : posix_file_calls {
    int fdatasync(int fd) const noexcept { return call_result(::fdatasync(fd)); }
    int fsync(int fd) const noexcept { return call_result(::fsync(fd)); }
    int start_write_back([[maybe_unused]] int fd, [[maybe_unused]] std::int64_t o,
                         [[maybe_unused]] std::int64_t n) const noexcept
    {
#if defined(SYNC_FILE_RANGE_WRITE)
        return call_result(::sync_file_range(fd, o, n, SYNC_FILE_RANGE_WRITE));
#else
        return 0;
#endif
    }
    int set_direct(int fd, bool on) const noexcept
    {
        int const flags = ::fcntl(fd, F_GETFL);
        return call_result(
            flags < 0 ? flags : ::fcntl(fd, F_SETFL, on ? flags | O_DIRECT : flags & ~O_DIRECT));
    }
    int fallocate(int fd, std::int64_t o, std::int64_t n) const noexcept
    {
        return call_result(::fallocate(fd, 0, o, n));
    }
    int drop_cached(int fd, std::int64_t o) const noexcept
    {
        return -::posix_fadvise(fd, o, 0, POSIX_FADV_DONTNEED);
    }
    int punch_hole([[maybe_unused]] int fd, [[maybe_unused]] std::int64_t o,
                   [[maybe_unused]] std::int64_t n) const noexcept
    {
#if defined(FALLOC_FL_PUNCH_HOLE)
        return call_result(::fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, o, n));
#else
        return -EOPNOTSUPP;
#endif
    }
    int rename_no_replace(char const* from, char const* to) const noexcept
    {
        // By number, because the C library's wrapper is newer than some libraries in use.
        return call_result(static_cast<int>(
            ::syscall(SYS_renameat2, AT_FDCWD, from, AT_FDCWD, to, 1u /* RENAME_NOREPLACE */)));
    }
};

inline std::chrono::nanoseconds time_with_suspend() noexcept
{
    timespec t;
    ::clock_gettime(CLOCK_BOOTTIME, &t);
    return std::chrono::seconds(t.tv_sec) + std::chrono::nanoseconds(t.tv_nsec);
}

inline int fill_random(void* bytes, std::size_t size) noexcept
{
    return ::getrandom(bytes, size, 0) == static_cast<ssize_t>(size) ? 0 : errno;
}

inline void name_thread(std::thread& thread, char const* name) noexcept
{
    ::pthread_setname_np(thread.native_handle(), name);
}

inline std::uint64_t dropped_datagrams([[maybe_unused]] int socket) noexcept
{
    std::array<std::uint32_t, 9> counters{}; // They stay 0 before Linux 4.12.
#if defined(SO_MEMINFO)
    socklen_t size = sizeof counters;
    ::getsockopt(socket, SOL_SOCKET, SO_MEMINFO, counters.data(), &size);
#endif
    return counters[8]; // SK_MEMINFO_DROPS, without needing the kernel's headers
}

inline bool watch_closed_ports(int socket, bool is_v6) noexcept
{
    int const on = 1;
    return ::setsockopt(socket, is_v6 ? IPPROTO_IPV6 : IPPROTO_IP,
                        is_v6 ? IPV6_RECVERR : IP_RECVERR, &on, sizeof on) == 0;
}

// Skips the other errors in the socket's queue, such as "host unreachable".
template <class Endpoint>
bool take_closed_port(int socket, Endpoint& to)
{
    for (;;) {
        alignas(cmsghdr) std::array<unsigned char, 256> control{};
        msghdr message{};
        message.msg_name = to.data();
        message.msg_namelen = static_cast<socklen_t>(to.capacity());
        message.msg_control = control.data();
        message.msg_controllen = control.size();
        if (::recvmsg(socket, &message, MSG_ERRQUEUE | MSG_DONTWAIT) < 0)
            break;
        std::uint32_t reason = 0; // The first field of sock_extended_err.
        if (auto* const header = CMSG_FIRSTHDR(&message))
            std::memcpy(&reason, CMSG_DATA(header), sizeof reason);
        if (reason == ECONNREFUSED) {
            to.resize(message.msg_namelen);
            return true;
        }
    }
    // An error that found the queue full would wake every wait.
    int pending = 0;
    socklen_t size = sizeof pending;
    ::getsockopt(socket, SOL_SOCKET, SO_ERROR, &pending, &size);
    return false;
}

// As many as fit the stack well.
inline constexpr std::size_t datagrams_at_once = 64;

template <class Datagram>
std::size_t receive_datagrams(int socket, std::span<Datagram> slots, error_code& ec)
{
    std::array<mmsghdr, datagrams_at_once> messages;
    std::array<iovec, datagrams_at_once> vectors;
    auto const room = (std::min)(slots.size(), datagrams_at_once);
    for (std::size_t i = 0; i < room; ++i) {
        vectors[i] = {slots[i].storage.data(), slots[i].storage.size()};
        messages[i] = {};
        messages[i].msg_hdr.msg_name = slots[i].peer.data();
        messages[i].msg_hdr.msg_namelen = static_cast<socklen_t>(slots[i].peer.capacity());
        messages[i].msg_hdr.msg_iov = &vectors[i];
        messages[i].msg_hdr.msg_iovlen = 1;
    }
    auto const count = datagrams_done(
        [&] {
            return ::recvmmsg(socket, messages.data(), static_cast<unsigned>(room), MSG_DONTWAIT,
                              nullptr);
        },
        ec);
    for (std::size_t i = 0; i < count; ++i) {
        slots[i].peer.resize(messages[i].msg_hdr.msg_namelen);
        slots[i].size = messages[i].msg_len;
        slots[i].truncated = (messages[i].msg_hdr.msg_flags & MSG_TRUNC) != 0;
    }
    return count;
}

template <class Datagram>
std::size_t send_datagrams(int socket, std::span<Datagram> datagrams, error_code& ec)
{
    std::array<mmsghdr, datagrams_at_once> messages;
    std::array<iovec, datagrams_at_once> vectors;
    auto const size = (std::min)(datagrams.size(), datagrams_at_once);
    for (std::size_t i = 0; i < size; ++i) {
        auto const& d = datagrams[i];
        vectors[i] = {const_cast<std::byte*>(d.bytes.data()), d.bytes.size()};
        messages[i] = {};
        messages[i].msg_hdr.msg_name = const_cast<sockaddr*>(d.peer.data());
        messages[i].msg_hdr.msg_namelen = static_cast<socklen_t>(d.peer.size());
        messages[i].msg_hdr.msg_iov = &vectors[i];
        messages[i].msg_hdr.msg_iovlen = 1;
    }
    return datagrams_done(
        [&] {
            return ::sendmmsg(socket, messages.data(), static_cast<unsigned>(size),
                              MSG_DONTWAIT | MSG_NOSIGNAL);
        },
        ec);
}

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
