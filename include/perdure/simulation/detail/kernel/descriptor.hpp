// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SIMULATION_DETAIL_KERNEL_DESCRIPTOR_HPP
#define PERDURE_SIMULATION_DETAIL_KERNEL_DESCRIPTOR_HPP

#include <perdure/simulation/detail/kernel/process.hpp>

#include <algorithm>
#include <cerrno>
#include <cstddef>
#include <cstring>
#include <fcntl.h>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <utility>
#include <vector>

namespace perdure::simulation::detail::kernel {

/// A socket's address of any family, as a program passes it.
struct socket_address {
    socket_address() = default;
    socket_address(void const* from, std::size_t n) : size(static_cast<socklen_t>(n))
    {
        if (n > sizeof bytes || n < sizeof bytes.ss_family)
            throw call_error{EINVAL};
        std::memcpy(&bytes, from, n);
    }
    /// Stores as much as fits, and the whole size.
    void give(void* to, socklen_t* room) const
    {
        if (!to || !room)
            return;
        std::memcpy(to, &bytes, (std::min)(*room, size));
        *room = size;
    }

    sockaddr_storage bytes{};
    socklen_t size = 0;
};

/// The parameters and results of a read or write, other than its bytes.
struct transfer {
    int flags = 0;                        ///< MSG_PEEK and its like.
    std::optional<off_t> offset{};        ///< Of pread and pwrite.
    std::optional<socket_address> peer{}; ///< Where a message goes, or came from.
    std::size_t cut_off = 0;              ///< Bytes of a message that did not fit.
};

/// An open file description. After dup(), several numbers refer to one of these.
class descriptor {
public:
    /// An entry of an epoll set. The watched descriptor owns it, so closing that one removes it.
    struct watch {
        std::weak_ptr<descriptor> set;
        descriptor* target;
        int number;
        epoll_event asked;
        bool is_listed = false;
    };

    explicit descriptor(process& p, int status = O_RDWR) noexcept : owner(p), flags(status) {}
    descriptor(descriptor const&) = delete;
    descriptor& operator=(descriptor const&) = delete;
    virtual ~descriptor() = default;

    /// EPOLLIN and its like, which have the values of POLLIN and its like.
    virtual unsigned ready() { return EPOLLIN | EPOLLOUT; }
    /// These two return -EAGAIN instead of waiting for changed().
    virtual long read(std::span<std::byte>, transfer&) { return -EINVAL; }
    virtual long write(std::span<std::byte const>, transfer&) { return -EINVAL; }
    /// For FIONREAD.
    virtual long available() { return 0; }
    /// For TIOCOUTQ.
    virtual long unsent() { return 0; }
    virtual void describe(struct stat& s) { s.st_mode = S_IFCHR | 0600; }
    virtual long seek(off_t, int) { return -ESPIPE; }
    /// Its last number is being closed.
    virtual long close() { return 0; }
    /// Whether a blocking write continues until it has written everything.
    virtual bool is_stream() const { return false; }
    /// Files are always ready, and epoll refuses them.
    virtual bool is_file() const { return false; }
    /// For epoll sets: one of their descriptors has changed.
    virtual void notice(std::shared_ptr<watch> const&) {}

    /// Wakes all threads and epoll sets that wait for this descriptor.
    void changed()
    {
        if (!owner.is_alive())
            return;
        owner.wake(this);
        for (auto const& w : watches)
            if (auto const set = w->set.lock())
                set->notice(w);
    }

    process& owner;
    int flags;                                ///< For F_GETFL.
    duration read_timeout{}, write_timeout{}; ///< Zero for none.
    std::vector<std::shared_ptr<watch>> watches;
};

constexpr std::size_t descriptors_max = 65536;

/// The limits that the program has set with setrlimit().
struct resource_limits {
    explicit resource_limits(process&) {}

    rlimit of(int what) const
    {
        if (auto const found = changed.find(what); found != changed.end())
            return found->second;
        if (what == RLIMIT_NOFILE)
            return {descriptors_max, descriptors_max};
        return {what == RLIMIT_STACK ? 8 << 20 : RLIM_INFINITY, RLIM_INFINITY};
    }

    std::map<int, rlimit> changed;
};

inline std::size_t descriptor_limit(process& p)
{
    return p.state<resource_limits>().of(RLIMIT_NOFILE).rlim_cur;
}

/// Gives `d` the lowest free number from `least` on. `flags` may have O_CLOEXEC and O_NONBLOCK.
inline long add_descriptor(process& p, std::shared_ptr<descriptor> d, int flags = 0,
                           std::size_t least = 0)
{
    while (least < p.descriptors.size() && p.descriptors[least].what)
        ++least;
    if (least >= descriptor_limit(p))
        throw call_error{EMFILE};
    p.descriptors.resize((std::max)(p.descriptors.size(), least + 1));
    d->flags |= flags & O_NONBLOCK;
    p.descriptors[least] = {std::move(d), (flags & O_CLOEXEC) != 0};
    return static_cast<long>(least);
}

/// Null if the number is not open.
inline descriptor* find_descriptor(process& p, int number) noexcept
{
    auto const i = static_cast<std::size_t>(number);
    return i < p.descriptors.size() ? p.descriptors[i].what.get() : nullptr;
}

/// The caller shares it, because another thread may close the number during a wait.
template <class D = descriptor>
std::shared_ptr<D> get(process& p, int number, int if_other_kind = EINVAL)
{
    if (!find_descriptor(p, number))
        throw call_error{EBADF};
    auto d = std::dynamic_pointer_cast<D>(p.descriptors[static_cast<std::size_t>(number)].what);
    if (!d)
        throw call_error{if_other_kind};
    return d;
}

/// Repeats `attempt()` while it returns -EAGAIN, unless the descriptor or `flags` forbid waiting.
template <class Attempt>
long wait_until_done(descriptor& d, int flags, duration timeout, Attempt attempt)
{
    auto const until = timeout == duration() ? deadline() : d.owner.now() + timeout;
    for (;;) {
        auto const result = attempt();
        if (result != -EAGAIN || (d.flags & O_NONBLOCK) != 0 || (flags & MSG_DONTWAIT) != 0)
            return result;
        auto const outcome = d.owner.wait(&d, until);
        if (outcome != waited::woken)
            return outcome == waited::timed_out ? -EAGAIN : until ? -EINTR : restartable;
    }
}

/// Converts an error of the simulated disk or network to a system call's result.
inline long result_of(error_code const& ec)
{
    return ec == errc::no_space ? -ENOSPC : -ec.value();
}

/// The same for the result of a real call.
inline long real_result(long result) noexcept
{
    return result == -1 ? -errno : result;
}

/// Copies as much as fits. @returns how much that is.
inline std::size_t copy_bytes(std::span<std::byte const> from, std::span<std::byte> to)
{
    auto const n = (std::min)(from.size(), to.size());
    std::copy_n(from.begin(), n, to.begin());
    return n;
}

} // namespace perdure::simulation::detail::kernel

#endif
