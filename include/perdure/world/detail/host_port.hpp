// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_HOST_PORT_HPP
#define PERDURE_WORLD_DETAIL_HOST_PORT_HPP

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <string>
#include <string_view>
#include <system_error>

namespace perdure::detail {

/// "10.0.0.2:7001", "[fe80::2]:7001" or "orders-2.example:7001", taken apart.
struct host_port {
    std::string host;
    std::uint16_t port = 0;

    /// Returns false if the text has another form. The host itself is not validated.
    bool parse(std::string_view text)
    {
        auto const colon = text.rfind(':');
        if (colon == text.npos)
            return false;
        auto name = text.substr(0, colon);
        auto const number = text.substr(colon + 1);
        auto const [end, ec] = std::from_chars(number.data(), number.data() + number.size(), port);
        if (ec != std::errc() || end != number.data() + number.size())
            return false;
        if (name.starts_with('[') && name.ends_with(']'))
            name = name.substr(1, name.size() - 2);
        else if (name.find(':') != name.npos)
            return false; // Without brackets, the end of an IPv6 address is ambiguous.
        host = name;
        return !host.empty();
    }
};

/// Names of hosts ignore case.
inline bool is_localhost(std::string_view host)
{
    return std::ranges::equal(host, std::string_view("localhost"),
                              [](char c, char lower) { return (c | 0x20) == lower; });
}

inline std::string to_string(host_port const& a)
{
    bool const v6 = a.host.find(':') != a.host.npos;
    return (v6 ? "[" + a.host + "]:" : a.host + ":") + std::to_string(a.port);
}

} // namespace perdure::detail

#endif
