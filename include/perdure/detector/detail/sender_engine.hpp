// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_DETAIL_SENDER_ENGINE_HPP
#define PERDURE_DETECTOR_DETAIL_SENDER_ENGINE_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detector/heartbeat.hpp>
#include <perdure/detector/heartbeat_options.hpp>
#include <perdure/error.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/ip/udp.hpp>

#include <chrono>
#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>

namespace perdure::detail {

/// The engine behind the templates of basic_heartbeat_sender. The functions of the same names there
/// document these.
class sender_engine {
public:
    virtual ~sender_engine() = default;

    virtual asio::any_io_executor executor() const = 0;
    virtual void open(error_code&) = 0;
    virtual void open() = 0;
    virtual void close() = 0;
    virtual void leave() = 0;
    /// Sends a heartbeat that says "leaving" so many times. All later ones say it too.
    virtual void announce_leave(int copies) = 0;

    virtual void set_progress(work_progress) = 0;
    /// For the next heartbeat. It may call the program, which may close the sender.
    virtual std::optional<work_progress> progress() = 0;
    virtual void set_interval(std::chrono::microseconds) = 0;
    virtual void add_listener(asio::ip::udp::endpoint const&) = 0;
    virtual void remove_listener(asio::ip::udp::endpoint const&) = 0;
    /// Sends another message through the heartbeats' sockets. Without effect while closed.
    virtual void send_to(asio::ip::udp::endpoint const&, std::span<std::byte const>) = 0;

    virtual boot_id boot() const = 0;
    virtual asio::ip::udp::endpoint local_endpoint() const = 0;
    virtual heartbeat_sender_counters counters() const = 0;
    virtual error_code last_error() const = 0;

    std::string description; ///< Encoded. Each heartbeat carries it.
    /// Set these before open(). Without a schedule, only send_to() sends.
    bool has_schedule = true;
    std::function<void(asio::ip::udp::endpoint const&)> on_closed_port;
};

/// The options must contain a boot id.
template <class World>
std::shared_ptr<sender_engine> make_sender_engine(World, heartbeat_sender_options);

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
