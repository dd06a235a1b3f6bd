// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "http.hpp"

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/beast/core/flat_buffer.hpp>
#include <boost/beast/core/string.hpp>
#include <boost/beast/core/tcp_stream.hpp>
#include <boost/beast/http.hpp>
#include <boost/system/system_error.hpp>

#include <charconv>
#include <cstddef>
#include <exception>
#include <iomanip>
#include <sstream>
#include <stdexcept>
#include <string>
#include <tuple>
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
    std::vector<std::string> path;
    std::istringstream segments(target);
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
    if (key.size() >= 2 && key.starts_with('"') && key.ends_with('"'))
        std::istringstream(key) >> std::quoted(key);
    return key;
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
    boost::beast::flat_buffer buffer;
    http::request_parser<http::string_body> parser;
    auto const& in = parser.get();
    auto const with_error = asio::as_tuple(asio::use_awaitable);
    stream.expires_after(10s);
    auto ec = std::get<0>(co_await http::async_read_header(stream, buffer, parser, with_error));
    if (!ec && in.version() == 11 &&
        boost::beast::iequals(in[http::field::expect], "100-continue")) {
        http::response<http::string_body> go_on(http::status::continue_, 11);
        co_await http::async_write(stream, go_on, asio::use_awaitable);
    }
    if (!ec)
        ec = std::get<0>(co_await http::async_read(stream, buffer, parser, with_error));
    if (ec && !parser.got_some())
        co_return;

    bool const is_head = in.method() == http::verb::head;
    response answer;
    try {
        if (ec)
            throw std::invalid_argument(ec.message());
        request r{is_head ? "GET" : std::string(in.method_string()),
                  path_of(std::string(in.target())), key_of(in)};
        answer = co_await answer_(std::move(r));
    } catch (std::invalid_argument const& e) {
        answer = {ec == http::error::body_limit ? 413U : 400U, e.what()};
    } catch (std::exception const& e) {
        answer = {503, e.what()};
    }

    http::response<http::string_body> out(static_cast<http::status>(answer.status), 11);
    // Prometheus wants the version.
    out.set(http::field::content_type, "text/plain; version=0.0.4; charset=utf-8");
    out.keep_alive(false);
    out.body() = answer.text + '\n';
    out.prepare_payload();
    if (is_head)
        out.body().clear();
    stream.expires_after(10s);
    co_await http::async_write(stream, out, asio::use_awaitable);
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
