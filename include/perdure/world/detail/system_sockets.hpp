// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_SYSTEM_SOCKETS_HPP
#define PERDURE_WORLD_DETAIL_SYSTEM_SOCKETS_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/fwd.hpp>
#include <perdure/world/concepts.hpp>
#include <perdure/world/detail/attached.hpp>
#include <perdure/world/detail/system.hpp>

#include <boost/asio/associator.hpp>
#include <boost/asio/async_result.hpp>
#include <boost/asio/buffer.hpp>
#include <boost/asio/error.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <utility>

namespace perdure::detail {

struct stream_access;

// Common to the sockets below: an Asio socket that may be destroyed before or after its context.
template <class Socket>
class system_socket {
public:
    using executor_type = asio::any_io_executor;

    executor_type get_executor() const noexcept { return executor_; }

    bool is_open() const noexcept
    {
        auto const* s = socket();
        return s && s->is_open();
    }
    /// The descriptor, or -1 if it is closed.
    auto native_handle() const noexcept
    {
        auto* const s = socket();
        return s && s->is_open() ? s->native_handle()
                                 : static_cast<typename Socket::native_handle_type>(-1);
    }
    auto local_endpoint(error_code& ec) const
    {
        auto const* s = socket_or(ec);
        return s ? s->local_endpoint(ec) : typename Socket::endpoint_type{};
    }
    void cancel()
    {
        error_code ignored;
        if (auto* s = socket())
            s->cancel(ignored);
    }
    void close(error_code& ec)
    {
        ec = {};
        if (auto* s = socket())
            s->close(ec);
    }

protected:
    template <class... Args>
    explicit system_socket(executor_type executor, Args&&... args)
        : socket_(std::make_unique<attached<Socket>>(executor, std::forward<Args>(args)...)),
          executor_(std::move(executor))
    {
    }

    Socket* socket() const noexcept { return socket_ ? socket_->get() : nullptr; }

    // The socket, or an error once the context has shut down.
    Socket* socket_or(error_code& ec) const noexcept
    {
        auto* s = socket();
        ec = s ? error_code() : error_code(asio::error::bad_descriptor);
        return s;
    }

    // Opens it and takes the steps; if one fails, it is closed again.
    template <class... Steps>
    void open_and(typename Socket::protocol_type const& protocol, error_code& ec, Steps... steps)
    {
        auto* s = socket_or(ec);
        if (!s)
            return;
        s->open(protocol, ec);
        if (ec)
            return; // It may have been open before, and stays so.
        make_socket_private(s->native_handle());
        if (((steps(*s, ec), !ec) && ...))
            return;
        error_code ignored;
        s->close(ignored);
    }

    template <class Start>
    auto initiation(Start start) const
    {
        return attached_initiation{socket_.get(), executor_, std::move(start)};
    }

private:
    std::unique_ptr<attached<Socket>> socket_;
    executor_type executor_;
};

/** Datagrams over UDP, on Linux in batches of recvmmsg and sendmmsg. See has_datagrams for the expressions.
 *
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
class system_datagram_socket : public detail::system_socket<asio::ip::udp::socket> {
public:
    template <class Calls>
    /// A closed socket.
    explicit system_datagram_socket(basic_system_world<Calls> const& w)
        : system_socket(w.get_executor(), w.get_executor())
    {
    }

    void open(asio::ip::udp::endpoint const& local, error_code& ec)
    {
        open_and(
            local.protocol(), ec, [](auto& s, error_code& e) { s.non_blocking(true, e); },
            [&](auto& s, error_code& e) { s.bind(local, e); });
    }

    /// Takes as much of `bytes` as the system grants. A larger buffer stays as it is.
    void grow_receive_buffer(std::size_t bytes)
    {
        using size = asio::socket_base::receive_buffer_size;
        error_code ec;
        size present;
        auto* const s = socket_or(ec);
        if (!s)
            return;
        s->get_option(present, ec);
        // Linux cuts a request down to its limit, but macOS refuses it.
        for (auto n = static_cast<int>(std::min<std::size_t>(bytes, 1u << 29)); n > present.value(); n /= 2) {
            s->set_option(size(n), ec);
            if (!ec)
                return;
        }
    }

    /// Only Linux counts them; 0 elsewhere.
    std::uint64_t receive_overflows() const
    {
        return is_open() ? detail::dropped_datagrams(native_handle()) : 0;
    }

    /// Only Linux reports them; false elsewhere.
    bool watch_closed_ports()
    {
        error_code ec;
        auto const is_v6 = local_endpoint(ec).address().is_v6();
        return !ec && detail::watch_closed_ports(native_handle(), is_v6);
    }
    /// The next destination that has answered a datagram with "port unreachable".
    std::optional<asio::ip::udp::endpoint> take_closed_port()
    {
        asio::ip::udp::endpoint to;
        if (is_open() && detail::take_closed_port(native_handle(), to))
            return to;
        return std::nullopt;
    }

    std::size_t try_receive(std::span<incoming_datagram> slots, error_code& ec)
    {
        auto* const s = socket_or(ec);
        std::size_t received = 0;
        while (s && !ec && received < slots.size()) {
            auto const part = slots.subspan(received);
            auto const n = detail::receive_datagrams(s->native_handle(), part, ec);
            received += n;
            if (n < (std::min)(part.size(), detail::datagrams_at_once))
                break;
        }
        return received;
    }

    std::size_t try_send(std::span<outgoing_datagram const> datagrams, error_code& ec)
    {
        auto* const s = socket_or(ec);
        std::size_t sent = 0;
        while (s && !ec && sent < datagrams.size()) {
            auto const n = detail::send_datagrams(s->native_handle(), datagrams.subspan(sent), ec);
            if (n == 0)
                break;
            sent += n;
        }
        return sent;
    }

    template <asio::completion_token_for<void(error_code)> Token = asio::deferred_t>
    [[nodiscard]] auto async_wait(asio::ip::udp::socket::wait_type what, Token&& token = {})
    {
        return asio::async_initiate<Token, void(error_code)>(
            initiation([](auto& s, auto&& handler, auto w) {
                s.async_wait(w, std::forward<decltype(handler)>(handler));
            }),
            token, what);
    }
};

/** A byte stream over TCP, without Nagle's delay. Models AsyncReadStream and AsyncWriteStream; see
 *  has_streams for the expressions.
 *
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
class system_stream : public detail::system_socket<asio::ip::tcp::socket> {
public:
    using lowest_layer_type = system_stream; ///< For asio::ssl::stream and its like.

    template <class Calls>
    explicit system_stream(basic_system_world<Calls> const& w)
        : system_socket(w.get_executor(), w.get_executor())
    {
    }
    /// Takes over a connected socket.
    explicit system_stream(asio::ip::tcp::socket socket)
        : system_socket(socket.get_executor(), std::move(socket))
    {
        if (is_open())
            set_up(*this->socket());
    }

    lowest_layer_type& lowest_layer() noexcept { return *this; }
    lowest_layer_type const& lowest_layer() const noexcept { return *this; }

    asio::ip::tcp::endpoint remote_endpoint(error_code& ec) const
    {
        auto const* s = socket_or(ec);
        return s ? s->remote_endpoint(ec) : asio::ip::tcp::endpoint{};
    }
    void shutdown(error_code& ec)
    {
        if (auto* s = socket_or(ec))
            s->shutdown(asio::ip::tcp::socket::shutdown_send, ec);
    }

    template <asio::completion_token_for<void(error_code)> Token = asio::deferred_t>
    [[nodiscard]] auto async_connect(asio::ip::tcp::endpoint const& peer, Token&& token = {})
    {
        return asio::async_initiate<Token, void(error_code)>(
            initiation([](auto& s, auto&& handler, asio::ip::tcp::endpoint const& to) {
                error_code failed; // If it cannot be opened, async_connect says so.
                if (!s.is_open())
                    s.open(to.protocol(), failed);
                if (!failed)
                    set_up(s);
                s.async_connect(to, std::forward<decltype(handler)>(handler));
            }),
            token, peer);
    }

    template <class Buffers,
              asio::completion_token_for<void(error_code, std::size_t)> Token = asio::deferred_t>
    [[nodiscard]] auto async_read_some(Buffers const& buffers, Token&& token = {})
    {
        return asio::async_initiate<Token, void(error_code, std::size_t)>(
            initiation([](auto& s, auto&& handler, auto const& b) {
                s.async_read_some(b, std::forward<decltype(handler)>(handler));
            }),
            token, buffers);
    }

    template <class Buffers,
              asio::completion_token_for<void(error_code, std::size_t)> Token = asio::deferred_t>
    [[nodiscard]] auto async_write_some(Buffers const& buffers, Token&& token = {})
    {
        return asio::async_initiate<Token, void(error_code, std::size_t)>(
            initiation([](auto& s, auto&& handler, auto const& b) {
                s.async_write_some(b, std::forward<decltype(handler)>(handler));
            }),
            token, buffers);
    }

private:
    friend detail::stream_access;

    static void set_up(asio::ip::tcp::socket& s)
    {
        error_code ignored;
        s.set_option(asio::ip::tcp::no_delay(true), ignored);
        detail::make_socket_private(s.native_handle());
    }

    // A system without this option only lets urgent messages wait longer.
    void limit_unsent([[maybe_unused]] std::size_t bytes)
    {
#if defined(TCP_NOTSENT_LOWAT) // Asio includes its header.
        int const value = static_cast<int>(bytes);
        if (is_open())
            ::setsockopt(native_handle(), IPPROTO_TCP, TCP_NOTSENT_LOWAT, &value, sizeof value);
#endif
    }

    std::size_t write_at_once(std::span<asio::const_buffer const> from, error_code& ec)
    {
        auto* const s = socket_or(ec);
        if (s && !s->non_blocking())
            s->non_blocking(true, ec);
        if (ec)
            return 0;
        auto const n = s->write_some(from, ec);
        if (ec == asio::error::would_block || ec == asio::error::interrupted)
            ec = {};
        return n;
    }
};

// Turns the accepted socket into a stream.
template <class Handler>
struct accept_handler {
    Handler handler;

    void operator()(error_code ec, asio::ip::tcp::socket socket)
    {
        std::move(handler)(ec, system_stream(std::move(socket)));
    }
};

/** Accepts byte streams over TCP. See has_streams for the expressions.
 *
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
class system_acceptor : public detail::system_socket<asio::ip::tcp::acceptor> {
public:
    template <class Calls>
    /// A closed acceptor.
    explicit system_acceptor(basic_system_world<Calls> const& w)
        : system_socket(w.get_executor(), w.get_executor())
    {
    }

    void open(asio::ip::tcp::endpoint const& local, error_code& ec)
    {
        using tcp_acceptor = asio::ip::tcp::acceptor;
        open_and(
            local.protocol(), ec,
            [](auto& a, error_code& e) { a.set_option(tcp_acceptor::reuse_address(true), e); },
            [&](auto& a, error_code& e) { a.bind(local, e); },
            [](auto& a, error_code& e) { a.listen(tcp_acceptor::max_listen_connections, e); });
    }

    template <asio::completion_token_for<void(error_code, system_stream)> Token = asio::deferred_t>
    [[nodiscard]] auto async_accept(Token&& token = {})
    {
        return asio::async_initiate<Token, void(error_code, system_stream)>(
            initiation([](auto& s, auto&& handler) {
                s.async_accept(detail::accept_handler<std::decay_t<decltype(handler)>>{
                    std::forward<decltype(handler)>(handler)});
            }),
            token);
    }
};

} // namespace perdure::detail

template <template <class, class> class Associator, class Handler, class Default>
struct boost::asio::associator<Associator, perdure::detail::accept_handler<Handler>, Default>
    : Associator<Handler, Default> {
    static auto get(perdure::detail::accept_handler<Handler> const& h) noexcept
    {
        return Associator<Handler, Default>::get(h.handler);
    }
    static auto get(perdure::detail::accept_handler<Handler> const& h, Default const& d) noexcept
    {
        return Associator<Handler, Default>::get(h.handler, d);
    }
};

#include <perdure/detail/restore_qt_macros.hpp>

#endif
