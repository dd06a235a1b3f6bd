// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SIMULATION_DETAIL_KERNEL_SOCKET_CALLS_HPP
#define PERDURE_SIMULATION_DETAIL_KERNEL_SOCKET_CALLS_HPP

#include <perdure/simulation/detail/kernel/descriptor_calls.hpp>
#include <perdure/simulation/detail/kernel/tcp_socket.hpp>
#include <perdure/simulation/detail/kernel/udp_socket.hpp>
#include <perdure/simulation/detail/kernel/unix_socket.hpp>

#include <algorithm>
#include <cstddef>
#include <initializer_list>
#include <memory>
#include <netinet/tcp.h>
#include <span>
#include <string>
#include <sys/syscall.h>

namespace perdure::simulation::detail::kernel {

namespace socket_calls {

inline std::shared_ptr<socket> socket_at(process& p, int number)
{
    return get<socket>(p, number, ENOTSOCK);
}

inline long make_socket(process& p, int family, int type, int protocol)
{
    auto const flags = type & (SOCK_NONBLOCK | SOCK_CLOEXEC);
    type &= ~flags;
    auto const is_internet = family == AF_INET || family == AF_INET6;
    if (is_internet && type == SOCK_STREAM && (protocol == 0 || protocol == IPPROTO_TCP))
        return add_descriptor(p, std::make_shared<tcp_socket>(p, family), flags);
    if (is_internet && type == SOCK_DGRAM && (protocol == 0 || protocol == IPPROTO_UDP))
        return add_descriptor(p, std::make_shared<udp_socket>(p, family), flags);
    if (family == AF_UNIX && (type == SOCK_STREAM || type == SOCK_DGRAM || type == SOCK_SEQPACKET))
        return add_descriptor(p, std::make_shared<unix_socket>(p, type), flags);
    if (family == AF_NETLINK)
        p.refuse("socket with AF_NETLINK (for getifaddrs, say)");
    if (is_internet && type == SOCK_RAW)
        p.refuse("socket with SOCK_RAW");
    p.refuse("socket with family " + std::to_string(family) + ", type " + std::to_string(type) +
             " and protocol " + std::to_string(protocol));
}
inline long socketpair(process& p, int family, int type, int protocol, int* numbers)
{
    if (family != AF_UNIX)
        return -EOPNOTSUPP;
    for (auto& number : std::span(numbers, 2))
        number = static_cast<int>(make_socket(p, family, type, protocol));
    unix_socket::pair(*get<unix_socket>(p, numbers[0]), *get<unix_socket>(p, numbers[1]));
    return 0;
}

/// Linux lets two sockets have one port if both ask for that. The simulated network does not.
inline long unless_shared(process& p, socket const& s, long result)
{
    auto const shares = [](socket const& one) {
        return one.family != AF_UNIX &&
               (one.option(SOL_SOCKET, SO_REUSEPORT) != 0 ||
                (one.type == SOCK_DGRAM && one.option(SOL_SOCKET, SO_REUSEADDR) != 0));
    };
    if (result != -EADDRINUSE || !shares(s))
        return result;
    for (auto const& entry : p.descriptors)
        if (auto const* const other = dynamic_cast<socket const*>(entry.what.get());
            other && other != &s && other->type == s.type && shares(*other))
            p.refuse("bind to share a port by SO_REUSEPORT or SO_REUSEADDR");
    return result;
}
inline long bind(process& p, int number, void const* address, socklen_t size)
{
    auto const s = socket_at(p, number);
    return unless_shared(p, *s, s->bind({address, size}));
}
inline long listen(process& p, int number)
{
    auto const s = socket_at(p, number);
    return unless_shared(p, *s, s->listen());
}
inline long accept4(process& p, int number, void* address, socklen_t* room, int flags)
{
    auto const s = socket_at(p, number);
    p.count_polling();
    return wait_until_done(*s, 0, s->read_timeout, [&]() -> long {
        auto const made = s->accept();
        if (!made)
            return s->type == SOCK_DGRAM ? -EOPNOTSUPP : s->is_listening() ? -EAGAIN : -EINVAL;
        made->peer().value_or(made->local()).give(address, room);
        return add_descriptor(p, made, flags);
    });
}
inline long connect(process& p, int number, void const* address, socklen_t size)
{
    auto const s = socket_at(p, number);
    auto const begun = s->connect({address, size});
    if ((begun != -EINPROGRESS && begun != -EALREADY) || (s->flags & O_NONBLOCK) != 0)
        return begun;
    auto const result = wait_until_done(*s, 0, s->write_timeout,
                                        [&]() -> long { return s->ready() != 0 ? 0 : -EAGAIN; });
    return result == 0 ? -s->take_error() : result == -EAGAIN ? -EINPROGRESS : result;
}
inline long shutdown(process& p, int number, int how)
{
    if (how < SHUT_RD || how > SHUT_RDWR)
        return -EINVAL;
    return socket_at(p, number)->shutdown(how != SHUT_WR, how != SHUT_RD);
}
inline long getsockname(process& p, int number, void* address, socklen_t* room)
{
    socket_at(p, number)->local().give(address, room);
    return 0;
}
inline long getpeername(process& p, int number, void* address, socklen_t* room)
{
    auto const peer = socket_at(p, number)->peer();
    if (peer)
        peer->give(address, room);
    return peer ? 0 : -ENOTCONN;
}

inline void check_flags(process& p, int flags, char const* call)
{
    constexpr int known = MSG_PEEK | MSG_DONTWAIT | MSG_WAITALL | MSG_NOSIGNAL | MSG_TRUNC |
                          MSG_MORE | MSG_EOR | MSG_CONFIRM | MSG_CMSG_CLOEXEC;
    if ((flags & ~known) != 0)
        p.refuse(call + (" with flag " + std::to_string(flags & ~known)));
}
inline long sendmsg(process& p, int number, msghdr const* m, int flags)
{
    check_flags(p, flags, "send");
    if (m->msg_controllen != 0)
        p.refuse("sendmsg with control messages");
    transfer how{flags};
    if (m->msg_name && m->msg_namelen != 0)
        how.peer.emplace(m->msg_name, m->msg_namelen);
    return write_to(*socket_at(p, number), {m->msg_iov, m->msg_iovlen}, how);
}
inline long recvmsg(process& p, int number, msghdr* m, int flags)
{
    check_flags(p, flags, "recv");
    transfer how{flags};
    auto const n = read_from(*socket_at(p, number), {m->msg_iov, m->msg_iovlen}, how);
    if (n < 0)
        return n;
    how.peer.value_or(socket_address()).give(m->msg_name, &m->msg_namelen);
    m->msg_controllen = 0;
    m->msg_flags = how.cut_off != 0 ? MSG_TRUNC : 0;
    return n + ((flags & MSG_TRUNC) != 0 ? static_cast<long>(how.cut_off) : 0);
}
inline long sendto(process& p, int number, void* bytes, std::size_t size, int flags, void* address,
                   socklen_t address_size)
{
    iovec part{bytes, size};
    msghdr const m{address, address_size, &part, 1, nullptr, 0, 0};
    return sendmsg(p, number, &m, flags);
}
inline long recvfrom(process& p, int number, void* bytes, std::size_t size, int flags,
                     void* address, socklen_t* room)
{
    iovec part{bytes, size};
    msghdr m{address, address ? *room : 0, &part, 1, nullptr, 0, 0};
    auto const n = recvmsg(p, number, &m, flags);
    if (address)
        *room = m.msg_namelen;
    return n;
}
/// For sendmmsg and recvmmsg. Only the first message waits, as with MSG_WAITFORONE.
template <auto One>
long several(process& p, int number, mmsghdr* all, unsigned count, int flags)
{
    flags &= ~MSG_WAITFORONE;
    for (unsigned i = 0; i != count; ++i, flags |= MSG_DONTWAIT) {
        auto const n = One(p, number, &all[i].msg_hdr, flags);
        if (n < 0)
            return i != 0 ? i : n;
        all[i].msg_len = static_cast<unsigned>(n);
    }
    return count;
}

// Accepts the options that the sockets use, and hints about speed and routes, which Linux may ignore too.
inline void check_option(process& p, char const* call, int level, int name)
{
    auto const among = [name](std::initializer_list<int> all) {
        return std::find(all.begin(), all.end(), name) != all.end();
    };
    if (level == SOL_SOCKET &&
        among({SO_REUSEADDR, SO_REUSEPORT, SO_KEEPALIVE, SO_LINGER, SO_RCVBUF, SO_SNDBUF,
               SO_RCVTIMEO, SO_SNDTIMEO, SO_BROADCAST, SO_PRIORITY, SO_DEBUG}))
        return;
    if (level == IPPROTO_TCP &&
        among({TCP_NODELAY, TCP_CORK, TCP_QUICKACK, TCP_KEEPIDLE, TCP_KEEPINTVL, TCP_KEEPCNT,
               TCP_USER_TIMEOUT, TCP_FASTOPEN, TCP_DEFER_ACCEPT, TCP_NOTSENT_LOWAT}))
        return;
    if ((level == IPPROTO_IP && among({IP_TOS, IP_TTL, IP_MTU_DISCOVER})) ||
        (level == IPPROTO_IPV6 && among({IPV6_V6ONLY, IPV6_TCLASS, IPV6_UNICAST_HOPS})))
        return;
    if (level == IPPROTO_IP ? name == IP_ADD_MEMBERSHIP
                            : level == IPPROTO_IPV6 && name == IPV6_JOIN_GROUP)
        p.refuse("setsockopt to join a multicast group");
    p.refuse(call + (" with level " + std::to_string(level)) + " and option " +
             std::to_string(name));
}
// Returns 0 or -errno. Refuses values whose effect a program would miss.
inline long check_value(process& p, socket const& s, int level, int name, int value)
{
    if (level != SOL_SOCKET && s.family == AF_UNIX)
        return -EOPNOTSUPP;
    if (level != IPPROTO_TCP)
        return 0;
    if (!s.is_stream())
        return -ENOPROTOOPT;
    switch (name) {
    case TCP_KEEPIDLE:
    case TCP_KEEPINTVL:
        return value >= 1 && value <= 32767 ? 0 : -EINVAL;
    case TCP_KEEPCNT:
        return value >= 1 && value <= 127 ? 0 : -EINVAL;
    case TCP_USER_TIMEOUT:
        return value >= 0 ? 0 : -EINVAL;
    default:
        break;
    }
    if (value != 0 && name == TCP_CORK)
        p.refuse("setsockopt with TCP_CORK");
    if (value != 0 && name == TCP_DEFER_ACCEPT)
        p.refuse("setsockopt with TCP_DEFER_ACCEPT");
    return 0;
}
inline long setsockopt(process& p, int number, int level, int name, std::byte const* value,
                       socklen_t size)
{
    auto const s = socket_at(p, number);
    if (level == IPPROTO_IP ? name == IP_RECVERR : level == IPPROTO_IPV6 && name == IPV6_RECVERR)
        return -ENOPROTOOPT; // Its users, such as a detector, can do without.
    check_option(p, "setsockopt", level, name);
    int first = 0;
    if (copy_bytes({value, size}, std::as_writable_bytes(std::span(&first, 1))) < sizeof first &&
        level != IPPROTO_IP)
        return -EINVAL;
    if (auto const result = check_value(p, *s, level, name, first); result != 0)
        return result;
    s->options[{level, name}].assign(value, value + size);
    s->read_timeout = duration_of(s->option<timeval>(SOL_SOCKET, SO_RCVTIMEO));
    s->write_timeout = duration_of(s->option<timeval>(SOL_SOCKET, SO_SNDTIMEO));
    s->options_changed();
    return 0;
}
inline long getsockopt(process& p, int number, int level, int name, std::byte* value,
                       socklen_t* room)
{
    auto const s = socket_at(p, number);
    auto const give = [&](auto const& answer) {
        *room = static_cast<socklen_t>(
            copy_bytes(std::as_bytes(std::span(&answer, 1)), {value, *room}));
        return 0;
    };
    switch (level == SOL_SOCKET ? name : 0) {
    case SO_ERROR:
        return give(s->take_error());
    case SO_TYPE:
        return give(s->type);
    case SO_DOMAIN:
        return give(s->family);
    case SO_ACCEPTCONN:
        return give(int{s->is_listening()});
    case SO_LINGER:
        return give(s->option<linger>(level, name));
    case SO_RCVTIMEO:
    case SO_SNDTIMEO:
        return give(s->option<timeval>(level, name));
    case SO_RCVBUF:
    case SO_SNDBUF:
        return give(s->option(level, name, 65536));
#if defined(SO_MEMINFO)
    case SO_MEMINFO: // As before Linux 4.12.
        return -ENOPROTOOPT;
#endif
    default:
        check_option(p, "getsockopt", level, name);
        return give(s->option(level, name, default_option(level, name)));
    }
}

inline void add_to(call_table& calls)
{
    calls.add(SYS_socket, make_socket);
    calls.add(SYS_socketpair, socketpair);
    calls.add(SYS_bind, bind);
    calls.add(SYS_listen, listen);
    calls.add(SYS_accept4, accept4);
    calls.add(
        SYS_accept, +[](process& p, int number, void* address, socklen_t* room) {
            return accept4(p, number, address, room, 0);
        });
    calls.add(SYS_connect, connect);
    calls.add(SYS_shutdown, shutdown);
    calls.add(SYS_getsockname, getsockname);
    calls.add(SYS_getpeername, getpeername);
    calls.add(SYS_sendmsg, sendmsg);
    calls.add(SYS_recvmsg, recvmsg);
    calls.add(SYS_sendto, sendto);
    calls.add(SYS_recvfrom, recvfrom);
    calls.add(SYS_sendmmsg, several<sendmsg>);
    calls.add(SYS_recvmmsg, several<recvmsg>);
    calls.add(SYS_setsockopt, setsockopt);
    calls.add(SYS_getsockopt, getsockopt);
}

} // namespace socket_calls

} // namespace perdure::simulation::detail::kernel

#endif
