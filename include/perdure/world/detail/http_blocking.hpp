// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_HTTP_BLOCKING_HPP
#define PERDURE_WORLD_DETAIL_HTTP_BLOCKING_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/world/detail/call_cancellation.hpp>
#include <perdure/world/detail/http_connection.hpp>
#include <perdure/world/detail/make_system_world.hpp>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/system/system_error.hpp>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstdint>
#include <exception>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <system_error>
#include <thread>
#include <utility>

#if !defined(_WIN32)
#include <fcntl.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>
#endif

namespace perdure::detail {

/* An http_connection for callers that block, such as file jobs: it has its own event loop, which the caller's thread runs while it waits.
 *
 * In the real World only. A simulated file job runs inside one event of the cluster, so the simulated network cannot answer it.
 */
class blocking_http {
public:
    /// Puts a connected stream to a host under TLS. Connecting the result shakes hands.
    using securing = std::function<any_stream(any_stream, std::string const& host)>;

    explicit blocking_http(securing secure = {}) : secure_(std::move(secure)) {}

    /// It closes the connection, and ends pauses. A lookup of a name runs until its timeout.
    call_cancellation cancellation;

    bool is_open() const
    {
        return is_ours() && loop_->connection && loop_->connection->stream().is_open();
    }
    /// The server's port; 0 until an address was tried.
    std::uint16_t port() const noexcept { return port_; }
    /// Precondition: it has connected.
    http_connection* operator->() const noexcept { return loop_->connection.get(); }

    void connect(std::string const& host, std::string const& port, http_patience patience,
                 error_code& ec)
    try {
        if (!is_ours())
            loop_.reset(new loop);
        auto const& world = loop_->world;
        auto const until = (std::min)(world.now() + patience.step, patience.end);
        resolve_operation::result_type found;
        run(find_server(world, host, port, until, found, ec));
        loop_->may_look_up = loop_->may_look_up || (found.empty() && world.now() >= until);
        for (auto at = found.begin(); at != found.end(); ++at) {
            open(*at, ec);
            // A silent address leaves time for those after it.
            auto const now = world.now();
            if (!ec)
                wait({.end = now + (until - now) / (found.end() - at)}, (*this)->connect(*at, ec));
            if (ec)
                continue;
            if (secure_) {
                (*this)->stream() = secure_(std::move((*this)->stream()), host);
                wait(patience, (*this)->connect(*at, ec));
            }
            break;
        }
        if (ec)
            loop_->connection.reset();
    } catch (boost::system::system_error const& e) { // The system has no descriptor for the loop.
        ec = e.code();
    }

    /// Runs an operation of the connection.
    void wait(http_patience patience, asio::awaitable<void> operation)
    {
        (*this)->allow(patience);
        run(std::move(operation));
        (*this)->rest();
    }

    /// Whether it is open, the last answer was read, and nothing has arrived since: neither bytes nor the end.
    bool is_idle()
    {
        if (!is_open() || !(*this)->is_done())
            return false;
        char byte = 0;
        std::optional<error_code> read;
        (*this)->stream().async_read_some(asio::buffer(&byte, 1),
                                          [&](error_code ec, std::size_t) { read = ec; });
        for (loop_->io.poll(); !read; loop_->io.run_one())
            (*this)->stream().cancel();
        if (*read != asio::error::operation_aborted)
            (*this)->close();
        return is_open();
    }

    void pause(std::chrono::nanoseconds time) const
    {
        for (; time.count() > 0 && !cancellation.ends_calls(); time -= cancellation_delay)
            std::this_thread::sleep_for((std::min)(time, cancellation_delay));
    }

private:
    static constexpr std::chrono::nanoseconds cancellation_delay = std::chrono::milliseconds(100);

    struct loop {
        asio::io_context io{1};
        /// Keeps `io` from stopping between two calls.
        asio::any_io_executor work =
            asio::prefer(io.get_executor(), asio::execution::outstanding_work.tracked);
        any_world world = erase_source<system_world>(io).with(streams_of<system_world>(io));
        std::shared_ptr<http_connection> connection;
        decltype(process_id()) process = process_id();
        int descriptor = -1;      ///< The connection's descriptor; unused on Windows.
        bool may_look_up = false; ///< A lookup that timed out may still be running.
    };
    struct deleter {
        void operator()(loop* l) const
        try {
            if (l->process != process_id())
                leave_to_parent(*l);
            else if (l->may_look_up)
                // Destruction waits for the lookup, and this may be the program's event loop.
                std::thread([l] { delete l; }).detach();
            else
                delete l;
        } catch (std::system_error const&) { // No thread can start.
            delete l;
        }
    };
    /// A forked child shares the loop's descriptors with its parent, so it only lets go of the connection.
    static void leave_to_parent([[maybe_unused]] loop& l)
    {
#if !defined(_WIN32)
        if (l.connection && l.connection->stream().is_open())
            ::close(l.descriptor);
#endif
    }
    bool is_ours() const { return loop_ && loop_->process == process_id(); }

    void run(asio::awaitable<void> operation)
    {
        std::optional<std::exception_ptr> ended;
        asio::co_spawn(loop_->io, std::move(operation),
                       [&](std::exception_ptr const& e) { ended = e; });
        while (!ended) {
            if (loop_->connection && cancellation.ends_calls())
                loop_->connection->close();
            if (cancellation.may_end_calls())
                loop_->io.run_one_for(cancellation_delay);
            else
                loop_->io.run_one();
        }
        if (*ended)
            std::rethrow_exception(*ended);
    }

    /// Makes the socket here, because a World's streams do not show their descriptors.
    void open(asio::ip::tcp::endpoint const& to, error_code& ec)
    {
        port_ = to.port();
        asio::ip::tcp::socket socket(loop_->io);
        std::function<int()> unconfirmed;
#if defined(__linux__)
        // Sets close-on-exec atomically, because another thread may be starting a program.
        if (int const s = ::socket(to.protocol().family(), SOCK_STREAM | SOCK_CLOEXEC, 0); s < 0)
            ec.assign(errno, boost::system::system_category());
        else if (socket.assign(to.protocol(), s, ec); ec)
            ::close(s);
#else
        socket.open(to.protocol(), ec);
#endif
        if (ec)
            return;
#if !defined(_WIN32)
        loop_->descriptor = socket.native_handle();
        unconfirmed = [descriptor = loop_->descriptor] {
            int n = 0;
#if defined(SO_NWRITE) // macOS
            socklen_t size = sizeof n;
            ::getsockopt(descriptor, SOL_SOCKET, SO_NWRITE, &n, &size);
#else
            ::ioctl(descriptor, TIOCOUTQ, &n);
#endif
            return n;
        };
#endif
        any_stream stream(
            std::make_unique<stream_adapter<system_stream>>(system_stream(std::move(socket))));
        loop_->connection = std::make_shared<http_connection>(loop_->world, std::move(stream),
                                                              std::move(unconfirmed));
    }

    securing secure_;
    std::unique_ptr<loop, deleter> loop_;
    std::uint16_t port_ = 0;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
