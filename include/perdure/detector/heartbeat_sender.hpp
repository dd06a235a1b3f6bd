// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_HEARTBEAT_SENDER_HPP
#define PERDURE_DETECTOR_HEARTBEAT_SENDER_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detector/detail/sender_engine.hpp>
#include <perdure/detector/heartbeat.hpp>
#include <perdure/detector/heartbeat_options.hpp>
#include <perdure/error.hpp>
#include <perdure/fwd.hpp>
#include <perdure/time.hpp>
#include <perdure/world/detail/world_edge.hpp>

#include <boost/asio/ip/udp.hpp>

#include <chrono>
#include <concepts>
#include <memory>
#include <utility>

namespace perdure {

namespace detail {

inline boot_id wall_clock_boot_id()
{
    return static_cast<boot_id>(std::chrono::duration_cast<std::chrono::microseconds>(
                                    std::chrono::system_clock::now().time_since_epoch())
                                    .count());
}

} // namespace detail

/** A boot id from the wall clock, in microseconds.
 *
 *  Where the clock was set back between two starts of the node, monitors believe the later start a little later; see
 *  monitor_options::earlier_boot_after. A counter that the node keeps durably is right at once.
 */
template <class Calls>
boot_id make_boot_id(basic_system_world<Calls> const&)
{
    return detail::wall_clock_boot_id();
}

/// In other Worlds, from steady time: right while the machine runs. A loss of power may set that time back; then give
/// heartbeat_sender_options::boot a counter that the node keeps durably.
template <class World>
    requires requires(World const& w) {
        {
            w.now()
        } -> std::same_as<time_point>;
    }
boot_id make_boot_id(World const& world)
{
    return 1 + static_cast<boot_id>(std::chrono::duration_cast<std::chrono::microseconds>(
                                        world.now().time_since_epoch())
                                        .count());
}

/** Sends heartbeats to listeners over UDP, from open() until it is destroyed.
 *
 *  Heartbeats that cannot be sent are dropped and counted: the next one says all that they said.
 *  The sender beats as long as its event loop turns. That is the point: a process whose loop hangs
 *  is not up. What the loop does not show, such as a stuck log, goes into set_progress().
 *
 *  @par Model          at most one socket error is reported per datagram; nothing is repeated.
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe; use it from its executor.
 *  @par Object lifetimes  may be destroyed before or after the event loop.
 */
template <class World>
class basic_heartbeat_sender {
    static_assert(detail::brings_timers<World> && detail::brings_datagrams<World>,
                  "a sender needs a World with time and datagrams");

public:
    using executor_type = typename detail::executor_of_world<World>::type;

    /** @param source  an execution context, an executor, or a World.
     *  Throws `std::invalid_argument` naming the field, its value and the rule.
     */
    template <world_source<World> Source>
    basic_heartbeat_sender(Source&& source, heartbeat_sender_options options)
        : engine_(make_engine(std::forward<Source>(source), std::move(options)))
    {
    }
    basic_heartbeat_sender(basic_heartbeat_sender&&) = default;
    basic_heartbeat_sender& operator=(basic_heartbeat_sender&&) = default;

    executor_type get_executor() const { return detail::unerased<executor_type>(engine_->executor()); }

    /// Opens the socket and begins to send; the first heartbeat goes out as soon as the loop turns. Fails if all
    /// listeners are of a family, IPv4 or IPv6, in which it cannot send; if some are, last_error() says so.
    void open(error_code& ec) { engine_->open(ec); }
    void open() { engine_->open(); }

    /// Stops sending, without a word.
    void close() { engine_->close(); }

    /** Sends a last heartbeat that says that the node stops on purpose, and closes. Listeners
     *  report the node down at once; if the heartbeat is lost, as soon as it is missed. Opened again, the node is back.
     */
    void leave() { engine_->leave(); }

    /// From the next heartbeat on, tells listeners how far the node's own work has come.
    void set_progress(work_progress progress) { engine_->set_progress(progress); }

    /// From now on beats at another interval and promises it.
    void set_interval(std::chrono::microseconds interval) { engine_->set_interval(interval); }

    /// Sends to `listener` as well, from the next slot on; nothing happens if it is one already.
    /// O(listeners).
    void add_listener(asio::ip::udp::endpoint const& listener) { engine_->add_listener(listener); }
    /// Sends no more to `listener`; nothing happens if it is none. O(listeners).
    void remove_listener(asio::ip::udp::endpoint const& listener)
    {
        engine_->remove_listener(listener);
    }

    /// The boot id that the heartbeats carry.
    boot_id boot() const { return engine_->boot(); }
    /// Where heartbeats are sent from, once started; a default endpoint before.
    asio::ip::udp::endpoint local_endpoint() const { return engine_->local_endpoint(); }
    /// What was sent, since the sender was made.
    heartbeat_sender_counters counters() const { return engine_->counters(); }
    /// Of the latest datagram that the system refused.
    error_code last_error() const { return engine_->last_error(); }

private:
    template <class, class>
    friend class basic_heartbeats;

    template <class Source>
    static auto make_engine(Source&& source, heartbeat_sender_options options)
    {
        if constexpr (std::same_as<World, system_world> && detail::real_source<Source>) {
            if (options.boot == 0)
                options.boot = detail::wall_clock_boot_id();
            return detail::make_sender_engine(
                detail::erase_source_with_datagrams<World>(std::forward<Source>(source)),
                std::move(options));
        } else {
            World const world(std::forward<Source>(source));
            if (options.boot == 0)
                options.boot = make_boot_id(world);
            return detail::make_sender_engine(detail::erase_source_with_datagrams<World>(world),
                                              std::move(options));
        }
    }

    std::shared_ptr<detail::sender_engine> engine_;
};

} // namespace perdure

#if !defined(PERDURE_SEPARATE_COMPILATION)
#include <perdure/detector/detail/make_sender_engine.hpp>
#include <perdure/world/detail/make_system_world.hpp>
#endif

#include <perdure/detail/restore_qt_macros.hpp>

#endif
