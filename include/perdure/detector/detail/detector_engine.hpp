// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_DETAIL_DETECTOR_ENGINE_HPP
#define PERDURE_DETECTOR_DETAIL_DETECTOR_ENGINE_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detector/detail/any_monitor.hpp>
#include <perdure/detector/detail/detector_protocol.hpp>
#include <perdure/detector/event.hpp>
#include <perdure/detector/heartbeat_options.hpp>
#include <perdure/error.hpp>
#include <perdure/time.hpp>
#include <perdure/world/detail/call_target.hpp>
#include <perdure/world/detail/handover_queue.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/ip/udp.hpp>

#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::detail {

/// The part of basic_heartbeats that its detector calls.
struct engine_client {
    virtual ~engine_client() = default;

    /// These see each valid message of the cluster before the protocol does.
    virtual void notice(heartbeat const&) = 0;
    virtual void notice(join_message const&, asio::ip::udp::endpoint const& source) = 0;
    virtual void notice(observer_message const&, asio::ip::udp::endpoint const& source) = 0;
    /// Sends the messages. It may call the program.
    virtual void act(protocol_output&) = 0;
};

/* The engine behind the templates of basic_detector. The functions of the same names there document
 * these.
 *
 * It drives the protocol. Call settle() after each command that you give to the protocol.
 */
class detector_engine : public call_target {
public:
    detector_engine(asio::any_io_executor const& executor, std::unique_ptr<detector_protocol> p)
        : protocol(std::move(p)), waiting(executor)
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
    virtual void hear(node_id) = 0;
    /// Reports as a problem that the protocol has no use for this function.
    virtual void ignore_call(char const* function) = 0;

    /// Reads the waiting datagrams, and then passes on a "port unreachable".
    virtual void handle_closed_port(node_address const&, std::span<node_id const> listed_there) = 0;

    /// Drains the socket if the protocol asks for it, acts on its output, delivers events, and sets the timer.
    virtual void settle() = 0;
    /// Acts on the output even inside the hook `heard`, where settle() waits, because a close may follow.
    virtual void flush() = 0;
    /// Passes events to the waiting handlers.
    virtual void deliver() = 0;

    peer_view const& view() const { return protocol->view(); }

    std::weak_ptr<engine_client> client;
    std::unique_ptr<detector_protocol>
        protocol;                    ///< A direct_core, unless a roster's constructor replaces it.
    std::optional<node_id> own_node; ///< A roster sets these two.
    std::optional<time_point> heard_due_at; ///< From then on, one event must list the heard peers.
    handover_queue<peer_event> waiting;
};

template <class World>
std::shared_ptr<detector_engine> make_detector_engine(World, heartbeat_listener_options,
                                                      std::unique_ptr<any_monitor>);

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
