// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_DETAIL_DETECTOR_ENGINE_HPP
#define PERDURE_DETECTOR_DETAIL_DETECTOR_ENGINE_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detector/detail/any_monitor.hpp>
#include <perdure/detector/event.hpp>
#include <perdure/detector/heartbeat_options.hpp>
#include <perdure/error.hpp>
#include <perdure/time.hpp>
#include <perdure/world/detail/call_target.hpp>
#include <perdure/world/waiter_queue.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/ip/udp.hpp>

#include <chrono>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::detail {

struct join_message;
struct observer_message;

/// Gets the valid messages of the cluster. The engine settles afterwards.
struct message_receiver {
    virtual ~message_receiver() = default;

    /// The monitor has had the heartbeat already.
    virtual void receive(heartbeat const&, std::string_view description) = 0;
    virtual void receive(join_message const&, asio::ip::udp::endpoint const& source) = 0;
    virtual void receive(observer_message const&, asio::ip::udp::endpoint const& source) = 0;
    /// The monitor has had its input. Events are delivered next.
    virtual void on_settling() = 0;
};

/* The engine behind the templates of basic_detector. The functions of the same names there document
 * these.
 *
 * It feeds the monitor. Call settle() after each command that you give to the monitor.
 */
class detector_engine : public call_target {
public:
    detector_engine(asio::any_io_executor executor, std::unique_ptr<any_monitor> m)
        : monitor(std::move(m)), waiting(std::move(executor))
    {
    }
    virtual ~detector_engine() = default;

    virtual asio::any_io_executor executor() const = 0;
    virtual time_point now() const = 0;

    virtual void open(error_code&) = 0;
    virtual void open() = 0;
    virtual void close() = 0;
    void abandon() { close(); }
    virtual asio::ip::udp::endpoint local_endpoint() const = 0;
    virtual heartbeat_listener_counters listener_counters() const = 0;
    virtual std::vector<std::string> problems() const = 0;

    virtual bool add_peer(node_id, std::chrono::nanoseconds interval) = 0;
    virtual bool remove_peer(node_id) = 0;
    virtual void hear(node_id) = 0;

    /// Reads the waiting datagrams, and then passes on a "port unreachable".
    virtual void handle_closed_port(node_id) = 0;

    /// Drains the socket if the monitor asks for it, delivers events, and sets the timer.
    virtual void settle() = 0;
    /// Passes events to the waiting handlers.
    virtual void deliver() = 0;

    std::weak_ptr<message_receiver> receiver;
    std::unique_ptr<any_monitor> monitor; ///< Only a roster replaces it, in its constructor.
    std::set<node_id> redescribed;        ///< Their next event `up` is due even if they are up.
    waiter_queue<void(error_code, peer_event)> waiting;
};

template <class World>
std::shared_ptr<detector_engine> make_detector_engine(World, heartbeat_listener_options,
                                                      std::unique_ptr<any_monitor>);

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
