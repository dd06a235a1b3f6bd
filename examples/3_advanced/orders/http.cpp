// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "http.hpp"

#include <perdure/error.hpp>

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/beast/core/flat_buffer.hpp>
#include <boost/beast/core/string.hpp>
#include <boost/beast/core/tcp_stream.hpp>
#include <boost/beast/http.hpp>
#include <boost/system/system_error.hpp>

#include <array>
#include <charconv>
#include <cstddef>
#include <ctime>
#include <exception>
#include <iomanip>
#include <sstream>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

namespace http = boost::beast::http;
using asio::ip::tcp;
using namespace std::chrono_literals;

namespace {

/// "[::1]:80" has the host "::1".
std::string host_of(std::string const& address)
{
    auto const host = address.substr(0, address.rfind(':'));
    return host.starts_with('[') && host.ends_with(']') ? host.substr(1, host.size() - 2) : host;
}
std::string port_of(std::string const& address)
{
    return address.substr(address.rfind(':') + 1);
}

tcp::acceptor listen_at(asio::any_io_executor const& on, std::string const& address)
{
    auto const at = [&](std::string const& host) {
        return tcp::acceptor(on, *tcp::resolver(on).resolve(host, port_of(address)).begin());
    };
    if (host_of(address) != "*")
        return at(host_of(address));
    try {
        return at("::"); // On Linux, this includes IPv4.
    } catch (boost::system::system_error const&) {
        return at("0.0.0.0");
    }
}

/// Undoes the percent-encoding of RFC 3986.
std::string decoded(std::string const& segment)
{
    std::string out;
    for (std::size_t i = 0; i != segment.size(); ++i) {
        auto byte = static_cast<unsigned char>(segment[i]);
        if (byte == '%') {
            auto const* const digits = segment.data() + i + 1;
            if (segment.size() - i < 3 ||
                std::from_chars(digits, digits + 2, byte, 16).ptr != digits + 2)
                throw std::invalid_argument("a % in the path needs two hexadecimal digits");
            i += 2;
        }
        out += static_cast<char>(byte);
    }
    return out;
}

std::vector<std::string> path_of(std::string target)
{
    target = target.substr(0, target.find('?'));
    // Proxies send the whole URL.
    if (auto const scheme = target.find("://");
        !target.starts_with('/') && scheme != std::string::npos)
        target.erase(0, target.find('/', scheme + 3));
    else if (!target.starts_with('/'))
        throw std::invalid_argument("the path must begin with a slash");
    std::vector<std::string> path;
    std::istringstream segments(target + '/'); // So that an empty last segment counts.
    segments.ignore();
    for (std::string segment; std::getline(segments, segment, '/');)
        path.push_back(decoded(segment));
    return path;
}

std::string key_of(http::fields const& fields)
{
    if (fields.count("Idempotency-Key") > 1)
        throw std::invalid_argument("the request has more than one Idempotency-Key");
    std::string key(fields["Idempotency-Key"]);
    // The header's specification puts the key in quotes, and most clients do not.
    if (std::istringstream text(key); key.starts_with('"'))
        if (!(text >> std::quoted(key)) || text.peek() != std::char_traits<char>::eof())
            throw std::invalid_argument("the quotes of the Idempotency-Key do not enclose it");
    return key;
}

using request_parser = http::request_parser<http::string_body>;

/// Also checks the rules of RFC 9112 that Beast leaves to its caller.
request request_of(request_parser const& parser)
{
    auto const& in = parser.get();
    if (auto const hosts = in.count(http::field::host);
        hosts > 1 || (hosts == 0 && in.version() == 11))
        throw std::invalid_argument("the request needs exactly one Host");
    if (in.count(http::field::transfer_encoding) != 0 && (!parser.chunked() || in.version() != 11))
        throw std::invalid_argument(
            "a Transfer-Encoding needs HTTP/1.1, and must end with chunked");
    return {in.method() == http::verb::head ? "GET" : std::string(in.method_string()),
            path_of(std::string(in.target())), key_of(in)};
}

/// Throws if the request is not valid. Otherwise it reads the body, which the service does not use.
asio::awaitable<request> read_request(boost::beast::tcp_stream& stream, request_parser& parser)
{
    boost::beast::flat_buffer buffer;
    co_await http::async_read_header(stream, buffer, parser, asio::use_awaitable);
    auto r = request_of(parser); // Before the body, because a trailer must not count as a header.
    if (parser.get().version() == 11 &&
        boost::beast::iequals(parser.get()[http::field::expect], "100-continue")) {
        http::response<http::string_body> go_on(http::status::continue_, 11);
        co_await http::async_write(stream, go_on, asio::use_awaitable);
    }
    co_await http::async_read(stream, buffer, parser, asio::use_awaitable);
    co_return r;
}

/// Clients repeat a request after 503, so an error that would come again must have another status.
unsigned status_of(boost::system::error_code const& ec, request_parser const& parser)
{
    if (ec == http::error::header_limit)
        return parser.get().target().empty() ? 414 : 431;
    if (ec == http::error::body_limit)
        return 413;
    if (ec == perdure::errc::key_reused)
        return 422;
    return !parser.is_done() || ec == asio::error::invalid_argument ? 400 : 503;
}

std::string http_date()
{
    auto const now = std::time(nullptr);
    std::tm utc{};
    std::ostringstream text;
    text << std::put_time(::gmtime_r(&now, &utc), "%a, %d %b %Y %H:%M:%S GMT");
    return text.str();
}

} // namespace

http_server::http_server(asio::any_io_executor const& on, std::string const& address,
                         std::function<asio::awaitable<response>(request)> answer)
    : acceptor_(listen_at(on, address)), answer_(std::move(answer))
{
}

asio::awaitable<void> http_server::run()
{
    while (acceptor_.is_open()) {
        // Clients must not take all of the usual 1 024 file descriptors, because the log needs some.
        if (under_way_ < 500) {
            auto accepted = co_await acceptor_.async_accept(asio::as_tuple(asio::use_awaitable));
            if (auto& [ec, socket] = accepted; !ec) {
                ++under_way_;
                asio::co_spawn(acceptor_.get_executor(), talk(std::move(socket)),
                               [this](std::exception_ptr const&) { --under_way_; });
                continue;
            }
        }
        co_await sleep_for(10ms);
    }
}

asio::awaitable<void> http_server::drain()
{
    acceptor_.close();
    while (under_way_ != 0)
        co_await sleep_for(10ms);
}

asio::awaitable<void> http_server::talk(tcp::socket socket)
{
    boost::beast::tcp_stream stream(std::move(socket));
    request_parser parser;
    response answer{501, "the methods are GET, HEAD, POST, PUT and DELETE"};
    stream.expires_after(10s);
    try {
        auto r = co_await read_request(stream, parser);
        if (r.method == "GET" || r.method == "POST" || r.method == "PUT" || r.method == "DELETE")
            answer = co_await answer_(std::move(r));
    } catch (std::invalid_argument const& e) {
        answer = {400, e.what()};
    } catch (boost::system::system_error const& e) {
        answer = {status_of(e.code(), parser), parser.is_done() ? e.what() : e.code().message()};
    } catch (std::exception const& e) {
        answer = {503, e.what()};
    }
    if (!parser.got_some())
        co_return;

    http::response<http::string_body> out(static_cast<http::status>(answer.status), 11);
    // Prometheus wants the version.
    out.set(http::field::content_type, "text/plain; version=0.0.4; charset=utf-8");
    out.set(http::field::date, http_date());
    out.set(http::field::cache_control, "no-store");
    if (answer.status == 405)
        for (auto const& method : answer.methods)
            out.insert(http::field::allow, method == "GET" ? "GET, HEAD" : method);
    out.keep_alive(false);
    out.body() = answer.text + '\n';
    out.prepare_payload();
    if (parser.get().method() == http::verb::head)
        out.body().clear();
    stream.expires_after(10s);
    co_await http::async_write(stream, out, asio::use_awaitable);

    // Closing with unread bytes would reset the connection, and the client could lose the response.
    stream.socket().shutdown(tcp::socket::shutdown_send);
    stream.expires_after(1s);
    for (std::array<char, 4096> unread{};;) // It ends with an exception.
        co_await stream.async_read_some(asio::buffer(unread), asio::use_awaitable);
}

asio::awaitable<unsigned> post(std::string address, std::string target, std::string key)
{
    boost::beast::tcp_stream stream(co_await asio::this_coro::executor);
    tcp::resolver names(stream.get_executor());
    auto const found =
        co_await names.async_resolve(host_of(address), port_of(address), asio::use_awaitable);
    co_await stream.async_connect(found, asio::use_awaitable);
    http::request<http::string_body> out(http::verb::post, target, 11);
    out.set(http::field::host, address);
    out.set("Idempotency-Key", key);
    out.keep_alive(false);
    out.prepare_payload();
    co_await http::async_write(stream, out, asio::use_awaitable);
    boost::beast::flat_buffer buffer;
    http::response<http::string_body> in;
    do { // A server may send interim responses first.
        in = {};
        co_await http::async_read(stream, buffer, in, asio::use_awaitable);
    } while (in.result_int() < 200);
    co_return in.result_int();
}

asio::awaitable<void> sleep_for(std::chrono::milliseconds time)
{
    asio::steady_timer timer(co_await asio::this_coro::executor, time);
    co_await timer.async_wait(asio::use_awaitable);
}
