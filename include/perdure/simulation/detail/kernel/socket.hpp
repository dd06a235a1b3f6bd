// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SIMULATION_DETAIL_KERNEL_SOCKET_HPP
#define PERDURE_SIMULATION_DETAIL_KERNEL_SOCKET_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/simulation/detail/kernel/descriptor.hpp>

#include <boost/asio/ip/address.hpp>
#include <boost/asio/ip/tcp.hpp>

#include <algorithm>
#include <cstddef>
#include <cstring>
#include <map>
#include <memory>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <span>
#include <utility>
#include <vector>

namespace perdure::simulation::detail::kernel {

/// Linux's value for an option that the program has not set.
constexpr int default_option(int level, int name) noexcept
{
    if (level == IPPROTO_TCP && name == TCP_KEEPIDLE)
        return 7200;
    if (level == IPPROTO_TCP && name == TCP_KEEPINTVL)
        return 75;
    if (level == IPPROTO_TCP && name == TCP_KEEPCNT)
        return 9;
    if ((level == IPPROTO_IP && name == IP_TTL) ||
        (level == IPPROTO_IPV6 && name == IPV6_UNICAST_HOPS))
        return 64;
    return 0;
}

/// The base of all sockets. The default functions answer like a socket that does not support the
/// call.
class socket : public descriptor {
public:
    socket(process& p, int f, int t) noexcept : descriptor(p), family(f), type(t) {}

    void describe(struct stat& s) override { s.st_mode = S_IFSOCK | 0600; }
    bool is_stream() const override { return type == SOCK_STREAM; }

    virtual long bind(socket_address const&) = 0;
    /// -EINPROGRESS if the socket becomes ready later; take_error() has the result then.
    virtual long connect(socket_address const&) = 0;
    virtual long listen() { return -EOPNOTSUPP; }
    virtual bool is_listening() const { return false; }
    /// Null if no connection waits.
    virtual std::shared_ptr<socket> accept() { return nullptr; }
    virtual long shutdown(bool reads, bool writes) = 0;
    virtual socket_address local() const = 0;
    /// Empty if it is not connected.
    virtual std::optional<socket_address> peer() const = 0;
    /// For SO_ERROR. Linux reports an error once.
    virtual int take_error() { return 0; }
    virtual void options_changed() {}

    /// Returns the value that setsockopt() has stored.
    template <class T = int>
    T option(int level, int name, T otherwise = {}) const
    {
        if (auto const found = options.find({level, name}); found != options.end())
            copy_bytes(found->second, std::as_writable_bytes(std::span(&otherwise, 1)));
        return otherwise;
    }

    int const family, type;
    std::map<std::pair<int, int>, std::vector<std::byte>> options;
};

/// The network sees an IPv4 address where an IPv6 socket has one of the form ::ffff:a.b.c.d.
template <class Endpoint>
Endpoint endpoint_of(socket_address const& a, int family)
{
    Endpoint e;
    if (a.size < (family == AF_INET ? sizeof(sockaddr_in) : sizeof(sockaddr_in6)))
        throw call_error{EINVAL};
    if (a.bytes.ss_family != family)
        throw call_error{EAFNOSUPPORT};
    std::memcpy(e.data(), &a.bytes, std::min<std::size_t>(a.size, e.capacity()));
    if (e.address().is_v6() && e.address().to_v6().is_v4_mapped())
        e.address(asio::ip::make_address_v4(asio::ip::v4_mapped, e.address().to_v6()));
    return e;
}
template <class Endpoint>
socket_address address_of(Endpoint e, int family)
{
    if (family == AF_INET6 && e.address().is_v4())
        e.address(asio::ip::make_address_v6(asio::ip::v4_mapped, e.address().to_v4()));
    return {e.data(), e.size()};
}

/// A socket of TCP or UDP.
template <class Endpoint>
class internet_socket : public socket {
public:
    internet_socket(process& p, int f, int t)
        : socket(p, f, t),
          local_(f == AF_INET ? Endpoint::protocol_type::v4() : Endpoint::protocol_type::v6(), 0)
    {
    }

protected:
    detail::network& network() const { return *owner.machine().network; }

    /// Linux takes "any address" for the machine itself.
    Endpoint target_of(socket_address const& a) const
    {
        auto e = endpoint_of<Endpoint>(a, family);
        if (e.address().is_unspecified() && e.address().is_v4())
            e.address(asio::ip::address_v4::loopback());
        else if (e.address().is_unspecified())
            e.address(asio::ip::address_v6::loopback());
        return e;
    }
    /// An IPv6 socket on "any address" has the same port of IPv4 too.
    std::optional<Endpoint> twin_of(Endpoint const& e) const
    {
        if (e.address().is_v4() || !e.address().is_unspecified() ||
            option(IPPROTO_IPV6, IPV6_V6ONLY) != 0)
            return std::nullopt;
        return Endpoint(Endpoint::protocol_type::v4(), e.port());
    }

    Endpoint local_;
};

} // namespace perdure::simulation::detail::kernel

#include <perdure/detail/restore_qt_macros.hpp>

#endif
