// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_DETAIL_HEARTBEAT_LISTENER_HPP
#define PERDURE_DETECTOR_DETAIL_HEARTBEAT_LISTENER_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detector/authentication.hpp>
#include <perdure/detector/detail/heartbeat_codec.hpp>
#include <perdure/detector/detail/join_message.hpp>
#include <perdure/detector/detail/observer_message.hpp>
#include <perdure/detector/detail/throw_if_not_open.hpp>
#include <perdure/detector/heartbeat.hpp>
#include <perdure/detector/heartbeat_options.hpp>
#include <perdure/error.hpp>
#include <perdure/world/concepts.hpp>
#include <perdure/world/detail/any_datagrams.hpp>
#include <perdure/world/system_world.hpp>

#include <boost/asio/ip/udp.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>
#include <utility>

namespace perdure::detail {

template <class World>
class detector_state;

/** Receives heartbeats over UDP in batches, and lets through what is intact, authentic and of the
 *  cluster.
 *
 *  A detector has one inside.
 *
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
template <class World>
class basic_heartbeat_listener {
    static_assert(has_datagrams<World>,
                  "a listener needs a World with datagrams");

public:
    using executor_type = typename World::executor_type;

    /// A closed listener; open() binds it.
    basic_heartbeat_listener(World const& world, heartbeat_listener_options options)
        : options_(std::move(options)),
          socket_(world),
          executor_(world.get_executor()),
          storage_(std::make_unique<storage>())
    {
    }

    executor_type get_executor() const { return executor_; }

    /// As they were given.
    heartbeat_listener_options const& options() const noexcept { return options_; }

    /// Opens and binds the socket.
    void open(error_code& ec)
    {
        socket_.open(options_.listen, ec);
        if (!ec)
            detail::grow_receive_buffer(socket_, options_.buffer_bytes);
    }
    void open()
    {
        error_code ec;
        open(ec);
        detail::throw_if_not_open(ec, "heartbeat_listener::open", options_.listen);
    }
    /// Stops receiving and frees the port. A pending wait completes with operation_aborted. May be
    /// called again.
    void close()
    {
        counters_ = counters();
        error_code ignored;
        socket_.close(ignored);
    }

    /// Where it is bound.
    asio::ip::udp::endpoint local_endpoint() const
    {
        error_code ignored;
        return socket_.local_endpoint(ignored);
    }

    /// What became of the datagrams, since the listener was made.
    heartbeat_listener_counters counters() const
    {
        auto all = counters_;
        all.overflows += detail::receive_overflows(socket_);
        return all;
    }

    /** Reads one batch of what is waiting and calls, for each good one in the order of arrival,
     *  `on_heartbeat(heartbeat const&, endpoint const&)`.
     *
     *  @returns how many datagrams were read, good or not: below batch_size, nothing more is
     *      waiting.
     */
    template <class OnHeartbeat>
    std::size_t receive(OnHeartbeat&& on_heartbeat, error_code& ec)
    {
        return receive([&](heartbeat const& h, std::string_view, auto const& source) { on_heartbeat(h, source); },
                       [](auto const&, auto const&) {}, ec);
    }

    /// Waits until something can be read: void(error_code), as the World's datagram socket does.
    template <asio::completion_token_for<void(error_code)> Token = asio::deferred_t>
    [[nodiscard]] auto async_wait(Token&& token = {})
    {
        return socket_.async_wait(asio::ip::udp::socket::wait_read, std::forward<Token>(token));
    }

    static constexpr std::size_t batch_size = 64; ///< Datagrams that one receive takes at most.

private:
    friend detail::detector_state<World>;

    // A heartbeat's description is valid until the next call.
    template <class OnHeartbeat, class OnMessage>
    std::size_t receive(OnHeartbeat on_heartbeat, OnMessage on_message, error_code& ec)
    {
        std::array<incoming_datagram, batch_size> slots;
        for (std::size_t i = 0; i != batch_size; ++i)
            slots[i].storage = (*storage_)[i];
        auto const count = socket_.try_receive(slots, ec);
        counters_.receive_errors += ec.failed();
        for (std::size_t i = 0; i != count; ++i) {
            auto const& slot = slots[i];
            if (slot.truncated) {
                ++counters_.unreadable;
                continue;
            }
            auto const bytes = slot.storage.first(slot.size);
            error_code why;
            if (detail::is_join_message(bytes)) {
                auto const m = detail::decode_join_message(bytes, options_.keys, why);
                if (passes(why, m.cluster, counters_.join_messages))
                    on_message(m, slot.peer);
            } else if (detail::is_observer_message(bytes)) {
                auto const m = detail::decode_observer_message(bytes, options_.keys, why);
                if (passes(why, m.cluster, counters_.observer_messages))
                    on_message(m, slot.peer);
            } else {
                std::string_view description;
                auto const h = detail::decode_heartbeat(bytes, options_.keys, description, why);
                if (passes(why, h.cluster, counters_.heartbeats))
                    on_heartbeat(h, description, slot.peer);
            }
        }
        return count;
    }

    // Counts a message in `passed`, or under the reason for dropping it.
    bool passes(error_code const& why, cluster_id cluster, std::uint64_t& passed)
    {
        if (why) {
            ++(why == errc::not_authentic ? counters_.not_authentic : counters_.unreadable);
            return false;
        }
        ++(cluster == options_.cluster ? passed : counters_.wrong_cluster);
        return cluster == options_.cluster;
    }

    // One byte more than a message may have, so that a longer one is seen to be longer.
    using storage = std::array<std::array<std::byte, heartbeat_size_max + 1>, batch_size>;

    heartbeat_listener_options options_;
    typename World::datagram_socket socket_;
    executor_type executor_;
    std::unique_ptr<storage> storage_;
    heartbeat_listener_counters counters_;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
