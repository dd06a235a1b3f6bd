// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SIMULATION_DETAIL_KERNEL_NAME_LOOKUP_HPP
#define PERDURE_SIMULATION_DETAIL_KERNEL_NAME_LOOKUP_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/simulation/detail/kernel/socket.hpp>
#include <perdure/simulation/detail/network.hpp>

#include <boost/asio/ip/address.hpp>

#include <chrono>
#include <cstdlib>
#include <cstring>
#include <fstream>
#include <netdb.h>
#include <sstream>
#include <string>
#include <vector>

namespace perdure::simulation::detail::kernel {

/// The addresses of a machine's name, of "localhost" or of a number; IPv4 comes first.
inline std::vector<asio::ip::address> addresses_of(process& p, char const* name, int flags)
{
    using asio::ip::address_v4, asio::ip::address_v6;
    if (!name && (flags & AI_PASSIVE) != 0)
        return {address_v4::any(), address_v6::any()};
    error_code ec;
    if (auto const number = asio::ip::make_address(name ? name : "", ec); !ec)
        return {number};
    if (name && (flags & AI_NUMERICHOST) != 0)
        return {};
    if (!name || std::string(name) == "localhost")
        return {address_v4::loopback(), address_v6::loopback()};
    p.sleep(std::chrono::microseconds(200)); // A name server that never fails.
    if (auto const* const m = p.machine().network->find(std::string_view(name)))
        return {m->address, m->address_v6()};
    return {};
}

/// Negative for an unknown service. The names are those of the real /etc/services.
inline int port_of(char const* service, int flags)
{
    if (!service)
        return 0;
    char* end = nullptr;
    auto const number = std::strtoul(service, &end, 10);
    if (*end == '\0')
        return number <= 65535 ? static_cast<int>(number) : -1;
    // getservbyname() might ask a server.
    std::ifstream services("/etc/services");
    for (std::string line; (flags & AI_NUMERICSERV) == 0 && std::getline(services, line);) {
        std::istringstream words(line.substr(0, line.find('#')));
        std::string name, protocol;
        int port = 0;
        for (words >> name >> port >> protocol; words; words >> name)
            if (name == service)
                return port;
    }
    return -1;
}

/// As getaddrinfo(). The C library's freeaddrinfo() frees the result.
inline int look_up(process& p, char const* name, char const* service, addrinfo hints,
                   addrinfo** next)
{
    if (!name && !service)
        return EAI_NONAME;
    auto const port = port_of(service, hints.ai_flags);
    if (port < 0)
        return EAI_SERVICE;
    auto const* const first = next;
    for (auto const& address : addresses_of(p, name, hints.ai_flags))
        for (int const type : {SOCK_STREAM, SOCK_DGRAM}) {
            asio::ip::tcp::endpoint const e(address, static_cast<std::uint16_t>(port));
            auto const family = e.protocol().family();
            if ((hints.ai_family != AF_UNSPEC && hints.ai_family != family) ||
                (hints.ai_socktype != 0 && hints.ai_socktype != type))
                continue;
            auto* const entry = static_cast<addrinfo*>(std::calloc(1, sizeof(addrinfo) + e.size()));
            entry->ai_family = family;
            entry->ai_socktype = type;
            entry->ai_protocol = type == SOCK_STREAM ? IPPROTO_TCP : IPPROTO_UDP;
            entry->ai_addrlen = static_cast<socklen_t>(e.size());
            entry->ai_addr = static_cast<sockaddr*>(std::memcpy(entry + 1, e.data(), e.size()));
            if (next == first && name && (hints.ai_flags & AI_CANONNAME) != 0)
                entry->ai_canonname = ::strdup(name);
            *next = entry;
            next = &entry->ai_next;
        }
    return next == first ? EAI_NONAME : 0;
}

} // namespace perdure::simulation::detail::kernel

#include <perdure/detail/restore_qt_macros.hpp>

#endif
