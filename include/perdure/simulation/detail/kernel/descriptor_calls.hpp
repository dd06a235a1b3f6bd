// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SIMULATION_DETAIL_KERNEL_DESCRIPTOR_CALLS_HPP
#define PERDURE_SIMULATION_DETAIL_KERNEL_DESCRIPTOR_CALLS_HPP

#include <perdure/simulation/detail/kernel/call_table.hpp>
#include <perdure/simulation/detail/kernel/devices.hpp>

#include <algorithm>
#include <cstddef>
#include <fcntl.h>
#include <memory>
#include <span>
#include <string>
#include <sys/eventfd.h>
#include <sys/ioctl.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <utility>
#include <vector>

namespace perdure::simulation::detail::kernel {

/// Reads as the descriptor and `how` ask: at once, after a wait, or until `to` is full.
inline long read_from(descriptor& d, std::span<std::byte> to, transfer& how)
{
    if ((d.flags & O_ACCMODE) == O_WRONLY)
        return -EBADF;
    if (!d.is_file())
        d.owner.count_polling();
    auto const wants_all = d.is_stream() && (how.flags & (MSG_WAITALL | MSG_PEEK)) == MSG_WAITALL;
    for (std::size_t done = 0;;) {
        auto const n = wait_until_done(d, how.flags, d.read_timeout,
                                       [&] { return d.read(to.subspan(done), how); });
        if (n <= 0)
            return done != 0 ? static_cast<long>(done) : n;
        done += static_cast<std::size_t>(n);
        if (!wants_all || done == to.size())
            return static_cast<long>(done);
    }
}

inline long write_to(descriptor& d, std::span<std::byte const> from, transfer& how)
{
    if ((d.flags & O_ACCMODE) == O_RDONLY)
        return -EBADF;
    d.owner.count_polling();
    auto const writes_all =
        d.is_stream() && (d.flags & O_NONBLOCK) == 0 && (how.flags & MSG_DONTWAIT) == 0;
    for (std::size_t done = 0;;) {
        auto const n = wait_until_done(d, how.flags, d.write_timeout,
                                       [&] { return d.write(from.subspan(done), how); });
        if (n == -EPIPE && (how.flags & MSG_NOSIGNAL) == 0)
            d.owner.send(SIGPIPE, &d.owner.current());
        if (n < 0)
            return done != 0 ? static_cast<long>(done) : n;
        done += static_cast<std::size_t>(n);
        if (!writes_all || done == from.size())
            return static_cast<long>(done);
    }
}

inline std::span<std::byte> bytes_of(iovec const& part)
{
    return {static_cast<std::byte*>(part.iov_base), part.iov_len};
}

// Descriptors see one piece of memory, so that a message stays one message.
inline long read_from(descriptor& d, std::span<iovec const> parts, transfer& how)
{
    if (parts.size() == 1)
        return read_from(d, bytes_of(parts[0]), how);
    std::size_t size = 0;
    for (auto const& part : parts)
        size += part.iov_len;
    std::vector<std::byte> whole(size);
    auto const n = read_from(d, std::span(whole), how);
    auto rest = std::span(whole).first(static_cast<std::size_t>((std::max)(n, 0L)));
    for (auto const& part : parts)
        rest = rest.subspan(copy_bytes(rest, bytes_of(part)));
    return n;
}
inline long write_to(descriptor& d, std::span<iovec const> parts, transfer& how)
{
    if (parts.size() == 1)
        return write_to(d, bytes_of(parts[0]), how);
    std::vector<std::byte> whole;
    for (auto const& part : parts)
        whole.insert(whole.end(), bytes_of(part).begin(), bytes_of(part).end());
    return write_to(d, std::span<std::byte const>(whole), how);
}

/// Calls that take any kind of descriptor.
namespace descriptor_calls {

enum class direction { in, out };

template <direction Way>
long move_parts(process& p, int number, iovec const* parts, std::size_t count, transfer how)
{
    auto const d = get(p, number);
    if (count > IOV_MAX || (how.offset && *how.offset < 0))
        return -EINVAL;
    if (how.offset && !d->is_file())
        return -ESPIPE;
    return Way == direction::in ? read_from(*d, {parts, count}, how)
                                : write_to(*d, {parts, count}, how);
}
template <direction Way>
void add_transfers(call_table& calls, long plain, long at_offset, long parts, long parts_at_offset)
{
    calls.add(
        plain, +[](process& p, int number, void* bytes, std::size_t size) {
            iovec const part{bytes, size};
            return move_parts<Way>(p, number, &part, 1, {});
        });
    calls.add(
        at_offset, +[](process& p, int number, void* bytes, std::size_t size, off_t offset) {
            iovec const part{bytes, size};
            return move_parts<Way>(p, number, &part, 1, {0, offset});
        });
    calls.add(
        parts, +[](process& p, int number, iovec const* all, unsigned count) {
            return move_parts<Way>(p, number, all, count, {});
        });
    calls.add(
        parts_at_offset,
        +[](process& p, int number, iovec const* all, unsigned count, off_t offset) {
            return move_parts<Way>(p, number, all, count, {0, offset});
        });
}

inline long sendfile(process& p, int to, int from, off_t* offset, std::size_t size)
{
    auto const source = get(p, from), target = get(p, to);
    if (!source->is_file())
        return -EINVAL;
    std::vector<std::byte> bytes(std::min<std::size_t>(size, 1 << 20));
    transfer reading{0, offset ? *offset : source->seek(0, SEEK_CUR)}, writing;
    auto n = read_from(*source, std::span(bytes), reading);
    if (n > 0)
        n = write_to(*target, std::as_bytes(std::span(bytes.data(), static_cast<std::size_t>(n))),
                     writing);
    if (n > 0 && offset)
        *offset += n;
    else if (n > 0)
        source->seek(n, SEEK_CUR);
    return n;
}

inline long close(process& p, int number)
{
    auto const d = get(p, number);
    p.descriptors[static_cast<std::size_t>(number)] = {};
    return d.use_count() == 1 ? d->close() : 0;
}

inline long dup3(process& p, int number, int wanted, int flags)
{
    auto d = get(p, number);
    if (number == wanted || static_cast<std::size_t>(wanted) >= descriptor_limit(p))
        return number == wanted ? -EINVAL : -EBADF;
    if (find_descriptor(p, wanted))
        close(p, wanted);
    return add_descriptor(p, std::move(d), flags & O_CLOEXEC, static_cast<std::size_t>(wanted));
}
inline long dup2(process& p, int number, int wanted)
{
    return get(p, number) && number == wanted ? number : dup3(p, number, wanted, 0);
}

inline long fcntl(process& p, int number, int what, long value)
{
    auto const d = get(p, number);
    auto& closes_on_exec = p.descriptors[static_cast<std::size_t>(number)].closes_on_exec;
    constexpr int changeable = O_NONBLOCK | O_APPEND;
    switch (what) {
    case F_DUPFD:
    case F_DUPFD_CLOEXEC:
        return add_descriptor(p, d, what == F_DUPFD ? 0 : O_CLOEXEC, static_cast<unsigned>(value));
    case F_GETFD:
        return closes_on_exec ? FD_CLOEXEC : 0;
    case F_SETFD:
        closes_on_exec = (value & FD_CLOEXEC) != 0;
        return 0;
    case F_GETFL:
        return d->flags;
    case F_SETFL:
        if ((value & O_ASYNC) != 0)
            p.refuse("fcntl with O_ASYNC");
        d->flags = (d->flags & ~changeable) | (static_cast<int>(value) & changeable);
        return 0;
    case F_GETLK: // These locks belong to the process, and a machine has no other.
        std::bit_cast<struct flock*>(value)->l_type = F_UNLCK;
        return 0;
    case F_SETLK:
    case F_SETLKW:
    case F_SET_RW_HINT: // It only tells a disk where to put the bytes.
        return 0;
    case F_OFD_SETLK: // As a kernel without these locks. Logs and stores try them.
        return -EINVAL;
    default:
        p.refuse("fcntl with command " + std::to_string(what));
    }
}

inline long ioctl(process& p, int number, unsigned what, int* value)
{
    auto const d = get(p, number);
    switch (what) {
    case FIONBIO:
        d->flags = *value != 0 ? d->flags | O_NONBLOCK : d->flags & ~O_NONBLOCK;
        return 0;
    case FIONREAD:
        *value = static_cast<int>(d->available());
        return 0;
    case TIOCOUTQ:
        *value = static_cast<int>(d->unsent());
        return 0;
    case FIOCLEX:
        return fcntl(p, number, F_SETFD, FD_CLOEXEC);
    case TCGETS:
    case TIOCGWINSZ:
    case static_cast<unsigned>(_IOR('v', 1, long)): // FS_IOC_GETVERSION, which tmpfs lacks too.
        return -ENOTTY;
    default:
        p.refuse("ioctl with request " + std::to_string(what));
    }
}

inline long pipe2(process& p, int* numbers, int flags)
{
    auto const reading = std::make_shared<pipe_end>(p, O_RDONLY);
    auto const writing = std::make_shared<pipe_end>(p, O_WRONLY);
    pipe_end::connect(*reading, *writing);
    numbers[0] = static_cast<int>(add_descriptor(p, reading, flags));
    numbers[1] = static_cast<int>(add_descriptor(p, writing, flags));
    return 0;
}

inline long eventfd(process& p, unsigned count, int flags)
{
    return add_descriptor(
        p, std::make_shared<event_counter>(p, count, (flags & EFD_SEMAPHORE) != 0), flags);
}

inline long lseek(process& p, int number, off_t offset, int from)
{
    return get(p, number)->seek(offset, from);
}

inline void add_to(call_table& calls)
{
    add_transfers<direction::in>(calls, SYS_read, SYS_pread64, SYS_readv, SYS_preadv);
    add_transfers<direction::out>(calls, SYS_write, SYS_pwrite64, SYS_writev, SYS_pwritev);
    calls.add(SYS_sendfile, sendfile);
    calls.answer<-ENOSYS>(SYS_copy_file_range); // Its callers then use sendfile or read.
    calls.answer<-ENOSYS>(SYS_inotify_init1);   // Readers of a log then poll.
    calls.add(SYS_lseek, lseek);
    calls.add(SYS_close, close);
    calls.add(
        SYS_dup, +[](process& p, int number) { return add_descriptor(p, get(p, number)); });
    calls.add(SYS_dup2, dup2);
    calls.add(SYS_dup3, dup3);
    calls.add(SYS_fcntl, fcntl);
    calls.add(SYS_ioctl, ioctl);
    calls.add(SYS_pipe2, pipe2);
    calls.add(
        SYS_pipe, +[](process& p, int* numbers) { return pipe2(p, numbers, 0); });
    calls.add(SYS_eventfd2, eventfd);
}

} // namespace descriptor_calls

} // namespace perdure::simulation::detail::kernel

#endif
