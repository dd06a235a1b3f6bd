// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_ANY_DATAGRAMS_HPP
#define PERDURE_WORLD_DETAIL_ANY_DATAGRAMS_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/world/concepts.hpp>
#include <perdure/world/detail/any_world.hpp>
#include <perdure/world/detail/initiation.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/async_result.hpp>
#include <boost/asio/deferred.hpp>
#include <boost/asio/ip/udp.hpp>
#include <boost/asio/socket_base.hpp>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <utility>

namespace perdure::detail {

/// The optional functions of a datagram socket, for sockets with or without them.
template <class Socket>
void grow_receive_buffer([[maybe_unused]] Socket& s, [[maybe_unused]] std::size_t bytes)
{
    if constexpr (requires { s.grow_receive_buffer(bytes); })
        s.grow_receive_buffer(bytes);
}
template <class Socket>
std::uint64_t receive_overflows([[maybe_unused]] Socket const& s)
{
    if constexpr (requires { s.receive_overflows(); })
        return s.receive_overflows();
    else
        return 0;
}
template <class Socket>
concept reports_closed_ports = requires(Socket& s) {
    s.watch_closed_ports();
    s.take_closed_port();
};

/// A datagram socket of some World; see has_datagrams.
struct datagram_socket_inside {
    virtual ~datagram_socket_inside() = default;
    virtual void open(asio::ip::udp::endpoint const&, error_code&) = 0;
    virtual asio::ip::udp::endpoint local_endpoint(error_code&) const = 0;
    virtual std::size_t try_receive(std::span<incoming_datagram>, error_code&) = 0;
    virtual std::size_t try_send(std::span<outgoing_datagram const>, error_code&) = 0;
    virtual void wait(asio::socket_base::wait_type, world_completion) = 0;
    virtual void grow_receive_buffer(std::size_t) = 0;
    virtual std::uint64_t receive_overflows() const = 0;
    virtual bool watch_closed_ports() = 0;
    virtual std::optional<asio::ip::udp::endpoint> take_closed_port() = 0;
    virtual void cancel() = 0;
    virtual void close(error_code&) = 0;
};

/// The factory for the datagram sockets of some World.
struct datagrams_inside {
    virtual ~datagrams_inside() = default;
    virtual std::unique_ptr<datagram_socket_inside> make_socket() const = 0;
};

template <class Socket>
struct datagram_socket_adapter final : datagram_socket_inside {
    template <class World>
    explicit datagram_socket_adapter(World const& w) : socket(w)
    {
    }
    void open(asio::ip::udp::endpoint const& at, error_code& ec) override { socket.open(at, ec); }
    asio::ip::udp::endpoint local_endpoint(error_code& ec) const override
    {
        return socket.local_endpoint(ec);
    }
    std::size_t try_receive(std::span<incoming_datagram> slots, error_code& ec) override
    {
        return socket.try_receive(slots, ec);
    }
    std::size_t try_send(std::span<outgoing_datagram const> batch, error_code& ec) override
    {
        return socket.try_send(batch, ec);
    }
    void wait(asio::socket_base::wait_type what, world_completion done) override
    {
        socket.async_wait(what, std::move(done));
    }
    void grow_receive_buffer(std::size_t n) override { detail::grow_receive_buffer(socket, n); }
    std::uint64_t receive_overflows() const override { return detail::receive_overflows(socket); }
    bool watch_closed_ports() override
    {
        if constexpr (reports_closed_ports<Socket>)
            return socket.watch_closed_ports();
        else
            return false;
    }
    std::optional<asio::ip::udp::endpoint> take_closed_port() override
    {
        if constexpr (reports_closed_ports<Socket>)
            return socket.take_closed_port();
        else
            return std::nullopt;
    }
    void cancel() override { socket.cancel(); }
    void close(error_code& ec) override { socket.close(ec); }

    Socket socket;
};

template <class World>
struct datagrams_adapter final : datagrams_inside {
    explicit datagrams_adapter(World w) : world(std::move(w)) {}
    std::unique_ptr<datagram_socket_inside> make_socket() const override
    {
        using socket = datagram_socket_adapter<typename World::datagram_socket>;
        return std::unique_ptr<datagram_socket_inside>(new socket(world));
    }

    World world;
};

/** A type-erased datagram socket, so that code that uses datagrams is compiled once for all Worlds.
 *
 *  See has_datagrams for the expressions. A wait takes its memory from the heap.
 *
 *  @par Thread safety  As that of the wrapped object.
 */
class any_datagram_socket {
public:
    using executor_type = asio::any_io_executor;

    /// A closed socket. Precondition: the World has its datagrams, see any_world::with.
    explicit any_datagram_socket(any_world const& w)
        : executor_(w.get_executor()), inside_(w.datagrams()->make_socket())
    {
    }

    executor_type get_executor() const noexcept { return executor_; }
    void open(asio::ip::udp::endpoint const& local, error_code& ec) { inside_->open(local, ec); }
    asio::ip::udp::endpoint local_endpoint(error_code& ec) const
    {
        return inside_->local_endpoint(ec);
    }
    std::size_t try_receive(std::span<incoming_datagram> slots, error_code& ec)
    {
        return inside_->try_receive(slots, ec);
    }
    std::size_t try_send(std::span<outgoing_datagram const> batch, error_code& ec)
    {
        return inside_->try_send(batch, ec);
    }
    /// Without effect if the wrapped socket lacks this function.
    void grow_receive_buffer(std::size_t bytes) { inside_->grow_receive_buffer(bytes); }
    /// 0 if the wrapped socket lacks this function.
    std::uint64_t receive_overflows() const { return inside_->receive_overflows(); }
    /// False if the wrapped socket lacks this function.
    bool watch_closed_ports() { return inside_->watch_closed_ports(); }
    /// Nothing if the wrapped socket lacks this function.
    std::optional<asio::ip::udp::endpoint> take_closed_port()
    {
        return inside_->take_closed_port();
    }
    void cancel() { inside_->cancel(); }
    void close(error_code& ec) { inside_->close(ec); }

    template <class Token = asio::deferred_t>
    [[nodiscard]] auto async_wait(asio::socket_base::wait_type what, Token&& token = {})
    {
        return asio::async_initiate<Token, void(error_code)>(
            detail::initiation(this,
                               [what](auto handler, any_datagram_socket* self) {
                                   self->inside_->wait(what,
                                                       detail::make_completion(std::move(handler),
                                                                               self->executor_));
                               }),
            token);
    }

private:
    executor_type executor_;
    std::unique_ptr<detail::datagram_socket_inside> inside_;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
