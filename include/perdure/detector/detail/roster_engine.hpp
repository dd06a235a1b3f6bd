// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_DETAIL_ROSTER_ENGINE_HPP
#define PERDURE_DETECTOR_DETAIL_ROSTER_ENGINE_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/bad_value.hpp>
#include <perdure/detector/detail/detector_engine.hpp>
#include <perdure/detector/detail/sender_engine.hpp>
#include <perdure/detector/heartbeat_options.hpp>
#include <perdure/world/detail/host_port.hpp>

#include <boost/asio/ip/udp.hpp>

#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace perdure::detail {

/// Removes the white space and the byte order mark that a line of a file may have around an address.
inline std::string_view bare_address(std::string_view text)
{
    constexpr std::string_view byte_order_mark = "\xef\xbb\xbf", spaces = " \t\r\n";
    if (text.starts_with(byte_order_mark))
        text.remove_prefix(byte_order_mark.size());
    auto const first = text.find_first_not_of(spaces);
    if (first == text.npos)
        return {};
    return text.substr(first, text.find_last_not_of(spaces) - first + 1);
}

/// Nothing if the host is a name.
inline std::optional<asio::ip::udp::endpoint> numeric_endpoint(host_port const& place)
{
    error_code ec;
    auto const address = asio::ip::make_address(place.host, ec);
    if (ec)
        return std::nullopt;
    return asio::ip::udp::endpoint(address, place.port);
}

/// @throws std::invalid_argument unless the text is an IP address or "localhost", with a port.
inline asio::ip::udp::endpoint endpoint_option(char const* field, std::string const& text)
{
    if (host_port place; place.parse(bare_address(text))) {
        if (is_localhost(place.host))
            return {asio::ip::address_v4::loopback(), place.port};
        if (auto const at = numeric_endpoint(place))
            return *at;
    }
    throw_bad_value(field, '\'' + text + '\'',
                    "it must be an IP address and a port, such as 10.0.0.2:7100 or [fd00::2]:7100");
}

/// The engine that keeps the peers of basic_heartbeats, listed and learned, in its detector and its
/// sender. The functions of the same names there document these.
class roster_engine {
public:
    virtual ~roster_engine() = default;

    /// Precondition: the detector and the sender are open.
    virtual void open() = 0;
    virtual void close() = 0;
    virtual void leave() = 0;
    /// The description is encoded.
    virtual void describe(std::string description) = 0;
    /// The peer is at `name`, unless its host is empty. Without `at` too, its address is learned.
    virtual bool add_peer(node_id, asio::ip::udp::endpoint const& at, host_port const& name) = 0;
    virtual bool remove_peer(node_id) = 0;
    virtual std::optional<asio::ip::udp::endpoint> address(node_id) const = 0;
    virtual std::vector<std::string> problems() const = 0;
};

struct roster_parts {
    std::shared_ptr<detector_engine> detector;
    std::shared_ptr<sender_engine> sender;
    heartbeat_sender_options self;
    asio::ip::udp::endpoint
        listed_at; ///< This node's entry in the list; without one, the port is 0.
    join_options join;
    std::function<void(node_id)> on_removed;
    std::vector<std::string> mistakes; ///< Those in the options.
    std::function<void(std::string const&)> on_problem;
    bool only_sends = false; ///< So silent peers are no problem.
    bool watches_closed_ports = false;
    bool has_observers = false;
    std::optional<std::chrono::nanoseconds> tolerated_pause;
};

/// Names need a World with its streams. @throws std::invalid_argument for bad join_options.
template <class World>
std::shared_ptr<roster_engine> make_roster_engine(World const&, roster_parts);

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
