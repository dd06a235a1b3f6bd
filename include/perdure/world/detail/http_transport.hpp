// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_HTTP_TRANSPORT_HPP
#define PERDURE_WORLD_DETAIL_HTTP_TRANSPORT_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/error.hpp>
#include <perdure/world/detail/any_streams.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/use_awaitable.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

// The part of the HTTP client that needs no Boost.Beast. http_connection.hpp adds the parser.

namespace perdure::detail {

using http_fields = std::vector<std::pair<std::string, std::string>>;

/// A request without its body.
inline std::string http_head(std::string_view method, std::string_view target,
                             http_fields const& fields)
{
    auto text = std::string(method) + ' ' + std::string(target) + " HTTP/1.1\r\n";
    for (auto const& [name, value] : fields)
        text += name + ": " + value + "\r\n";
    return text + "\r\n";
}

/// How long to wait: `step` for the next sign of life, and in no case beyond `end`.
struct http_patience {
    std::chrono::nanoseconds step = std::chrono::hours(24 * 365 * 100);
    time_point end{};
    /// An answer that has begun must continue at 1 kB/s: a byte now and then is no sign of life.
    bool steady = false;
};

/// The token with which a coroutine gets an error in `ec`.
inline auto awaited(error_code& ec)
{
    return asio::redirect_error(asio::use_awaitable, ec);
}

/* A stream of some World on which every wait ends: when the time is up, it closes, and operations report errc::timed_out.
 *
 * Keep it in a shared_ptr. It and the arguments of an operation must live until that ends.
 */
class http_transport : public std::enable_shared_from_this<http_transport> {
public:
    /// @param unconfirmed  returns how many of the bytes that were sent the peer has not confirmed yet; may be empty
    http_transport(any_world const& w, any_stream s, std::function<int()> unconfirmed = {})
        : world_(w), stream_(std::move(s)), limit_(w), unconfirmed_(std::move(unconfirmed))
    {
    }

    any_stream& stream() noexcept { return stream_; }
    /// Whether it was closed because the time was up.
    bool is_late() const noexcept { return late_; }
    void close()
    {
        error_code ignored;
        stream_.close(ignored);
    }

    /// Limits all waits until the next call, or until rest().
    void allow(http_patience const& patience)
    {
        patience_ = patience;
        steady_until_.reset();
        note_life();
        watch();
    }
    void rest()
    {
        patience_.reset();
        limit_.cancel();
    }

    asio::awaitable<void> connect(asio::ip::tcp::endpoint to, error_code& ec)
    {
        co_await stream_.async_connect(to, awaited(ec));
        ended(ec);
    }

    asio::awaitable<void> send(std::string_view head, std::span<std::byte const> body,
                               error_code& ec)
    {
        for (ec = {}; !ec && head.size() + body.size() != 0;) {
            std::array const some{asio::buffer(head.data(), head.size()),
                                  asio::buffer(body.data(), (std::min)(body.size(), write_max))};
            sending_ = true;
            auto const n = co_await stream_.async_write_some(some, awaited(ec));
            ended(ec);
            body = body.subspan(n - (std::min)(n, head.size()));
            head.remove_prefix((std::min)(n, head.size()));
        }
    }

    /// At least a byte; asio::error::eof once the server has ended the connection.
    asio::awaitable<std::size_t> receive(std::span<std::byte> to, error_code& ec)
    {
        auto const n =
            co_await stream_.async_read_some(asio::buffer(to.data(), to.size()), awaited(ec));
        ended(ec);
        if (patience_ && patience_->steady)
            steady_until_ = steady_until_.value_or(world_.now() + 2 * patience_->step) +
                            std::chrono::milliseconds(n);
        co_return n;
    }

private:
#if defined(_WIN32) // It reports no progress until it has taken all of a write.
    static constexpr std::size_t write_max = std::size_t{256} * 1024;
#else
    static constexpr std::size_t write_max = std::size_t{1} << 30;
#endif

    void ended(error_code& ec)
    {
        if (!ec)
            note_life();
        else if (late_)
            ec = errc::timed_out;
        else if (ec.category().name() == std::string_view("asio.ssl.stream"))
            ec = asio::error::connection_reset; // Without a TLS close, anybody could have cut it.
        sending_ = false;
    }
    void note_life()
    {
        if (patience_)
            silent_at_ = world_.now() + patience_->step;
        if (unconfirmed_ && (sending_ || bytes_in_flight_ != 0))
            bytes_in_flight_ = unconfirmed_();
    }
    time_point deadline() const
    {
        return (std::min)({silent_at_, patience_->end, steady_until_.value_or(silent_at_)});
    }

    /// Signs of life do not touch the timer. It looks for them when it expires.
    void watch()
    {
        limit_.expires_at(deadline());
        limit_.async_wait([weak = weak_from_this()](error_code ec) {
            if (auto const self = weak.lock(); !ec && self && self->patience_)
                self->wake();
        });
    }
    void wake()
    {
        // The system takes bytes long before a slow network does: each one that arrives there is a sign of life.
        if (unconfirmed_ && unconfirmed_() < bytes_in_flight_)
            note_life();
        auto const now = world_.now();
        // A server that takes no more bytes may have answered: the caller gets a moment to read that.
        if (now >= silent_at_ && std::exchange(sending_, false)) {
            stream_.cancel();
            silent_at_ = now + std::chrono::milliseconds(100);
        }
        if (now < deadline())
            return watch();
        late_ = true;
        close();
    }

    any_world world_;
    any_stream stream_;
    any_world::timer limit_;
    std::function<int()> unconfirmed_;
    std::optional<http_patience> patience_;
    std::optional<time_point>
        steady_until_;        ///< The next bytes must come by then, given those so far.
    time_point silent_at_{};  ///< A step after the last sign of life.
    int bytes_in_flight_ = 0; ///< Unconfirmed bytes at that sign.
    bool sending_ = false;
    bool late_ = false;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
