// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_HTTP_CONNECTION_HPP
#define PERDURE_WORLD_DETAIL_HTTP_CONNECTION_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/world/detail/host_port.hpp>
#include <perdure/world/detail/http_transport.hpp>

#include <boost/beast/http/error.hpp>
#include <boost/beast/http/parser.hpp>
#include <boost/beast/http/vector_body.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <new>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::detail {

namespace http = boost::beast::http;

using http_answer = http::response<http::vector_body<std::byte>>;

inline std::string_view body_of(http_answer const& answer)
{
    return {reinterpret_cast<char const*>(answer.body().data()), answer.body().size()};
}

/// Sets `found` to the addresses of a server. The system cannot stop looking, but at `until` this reports errc::timed_out.
inline asio::awaitable<void> find_server(any_world const& world, std::string const& host,
                                         std::string const& port, time_point until,
                                         resolve_operation::result_type& found, error_code& ec)
{
    auto const address = asio::ip::make_address(host, ec);
    if (host_port numeric; !ec && numeric.parse("host:" + port)) {
        found.assign(1, {address, numeric.port});
        co_return;
    }
    struct search {
        any_world::timer over;
        error_code ec = errc::timed_out;
        resolve_operation::result_type found{};
    };
    auto const s = std::make_shared<search>(search{any_world::timer(world)});
    s->over.expires_at(until);
    resolve(world, host, port, [s](error_code e, resolve_operation::result_type all) {
        s->ec = !e && all.empty() ? asio::error::host_not_found : e;
        s->found = std::move(all);
        s->over.cancel();
    });
    co_await s->over.async_wait(awaited(ec));
    ec = s->ec;
    found = std::move(s->found);
}

/* Requests and answers of HTTP/1.1, one after the other. It closes after an error, and after an answer that no other can follow.
 *
 * Beast only parses. Its own way to send and receive goes through the loop several times, which
 * costs a tenth of etcd's time for a request.
 */
class http_connection : public http_transport {
public:
    using http_transport::http_transport;

    /// Sends a request, and reads the headers of its final answer; those before it (1xx) say nothing.
    asio::awaitable<void> ask(std::string_view head, std::span<std::byte const> body,
                              std::uint64_t body_bytes_max, error_code& ec)
    {
        // A server may answer and close before it has read the whole request.
        error_code cut;
        co_await send(head, body, cut);
        keep_ = false;
        taken_ = 0;
        do {
            parser_.emplace();
            parser_->header_limit(header_bytes_max);
            parser_->body_limit(body_bytes_max);
            for (ec = {}; !ec && !parser_->is_header_done();)
                co_await parse_more(ec);
        } while (!ec && answer().result_int() < 200 && answer().result_int() != 101);
        // After status 101, the connection carries another protocol.
        keep_ = !ec && !cut && answer().result_int() != 101 && parser_->keep_alive();
        settle(ec);
    }

    /// With as much of its body as read_some and read_all have read. The caller may take from it.
    http_answer& answer() { return parser_->get(); }
    /// Whether the headers name the length of the body. Precondition: ask has succeeded.
    bool has_length() const { return parser_->content_length().has_value(); }
    /// Whether an answer was read to its end.
    bool is_done() const
    {
        return parser_ && parser_->is_header_done() &&
               (parser_->is_done() || parser_->content_length() == taken_);
    }

    /// Adds some more to the answer. Precondition: !is_done().
    asio::awaitable<void> read_some(error_code& ec)
    {
        co_await parse_more(ec);
        settle(ec);
    }
    /// Adds the rest, unless `ec` is an error already.
    asio::awaitable<void> read_all(error_code& ec)
    {
        while (!ec && !is_done())
            co_await read_some(ec);
    }

    /* In place of those two: receives the next bytes of the body straight into `to`, and sets `n` to their number, even after an error.
     *
     * Precondition: has_length().
     */
    asio::awaitable<void> read_into(std::span<std::byte> to, std::size_t& n, error_code& ec)
    {
        to = to.first(static_cast<std::size_t>(
            std::min<std::uint64_t>(to.size(), *parser_->content_length() - taken_)));
        n = (std::min)(to.size(), unread_.size());
        std::copy_n(unread_.begin(), n, to.begin());
        unread_ = unread_.subspan(n);
        for (ec = {}; !ec && n != to.size();)
            n += co_await receive(to.subspan(n), ec);
        taken_ += n;
        if (ec == asio::error::eof)
            ec = http::error::partial_message;
        settle(ec);
    }

private:
    /// The size limit for headers, and for all other data outside the body.
    static constexpr std::uint32_t header_bytes_max = 64 * 1024;

    /// Parses the headers, or a piece of the body. If too little is there, it receives more instead.
    asio::awaitable<void> parse_more(error_code& ec)
    {
        if (!unread_.empty()) {
            try {
                unread_ = unread_.subspan(
                    parser_->put(asio::const_buffer(unread_.data(), unread_.size()), ec));
            } catch (std::bad_alloc const&) {
                // The parser reserves the length that an answer announces.
                ec = http::error::body_limit;
            }
            if (ec != http::error::need_more)
                co_return;
        }
        auto const kept = unread_.size();
        if (kept == buffer_.size()) {
            ec = http::error::header_limit;
            co_return;
        }
        if (unread_.data() != buffer_.data())
            std::copy(unread_.begin(), unread_.end(), buffer_.begin());
        auto const n = co_await receive(std::span(buffer_).subspan(kept), ec);
        unread_ = std::span(buffer_).first(kept + n);
        if (ec == asio::error::eof && parser_->got_some())
            parser_->put_eof(ec);
        else if (ec == asio::error::eof)
            ec = http::error::end_of_stream;
    }

    /// Bytes after an answer would be taken for the next one.
    void settle(error_code ec)
    {
        if (ec || (is_done() && (!keep_ || !unread_.empty())))
            close();
    }

    std::optional<http::response_parser<http_answer::body_type>> parser_;
    std::vector<std::byte> buffer_ = std::vector<std::byte>(header_bytes_max);
    std::span<std::byte> unread_; ///< The unparsed part of the buffer.
    std::uint64_t taken_ = 0;     ///< Bytes of the body that read_into has taken.
    bool keep_ = false;           ///< The connection can take another request after this answer.
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
