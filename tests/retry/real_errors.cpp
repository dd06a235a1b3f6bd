// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Provokes errors on loopback, because judge() knows those of TLS and Beast only by their numbers.

#include "support/catch.hpp"
#include <perdure/retry/verdict.hpp>

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/ssl.hpp>
#include <boost/asio/write.hpp>
#include <boost/beast/core/flat_buffer.hpp>
#include <boost/beast/core/tcp_stream.hpp>
#include <boost/beast/http/read.hpp>
#include <boost/beast/http/string_body.hpp>
#include <boost/beast/websocket/error.hpp>

#include <array>
#include <chrono>
#include <string_view>
#include <thread>
#include <utility>

namespace asio = boost::asio;
namespace beast = boost::beast;
namespace ssl = asio::ssl;
using asio::ip::tcp;
using perdure::error_code;
using perdure::verdict;

namespace {

struct loopback {
    loopback()
    {
        tcp::acceptor acceptor(io, {asio::ip::address_v4::loopback(), 0});
        client.connect(acceptor.local_endpoint());
        acceptor.accept(server);
    }
    void answer_and_close(std::string_view text)
    {
        asio::write(server, asio::buffer(text));
        server.shutdown(tcp::socket::shutdown_send);
    }
    void reset()
    {
        server.set_option(tcp::socket::linger(true, 0));
        server.close();
    }
    void expect(error_code provoked, verdict means) const
    {
        INFO(provoked.message());
        CHECK(ec == provoked);
        CHECK(perdure::judge(ec) == means);
    }

    asio::io_context io;
    tcp::socket client{io}, server{io};
    std::array<char, 16> bytes{};
    error_code ec;
};

} // namespace

TEST_CASE("judge: the real errors of sockets", "[retry][asio]")
{
    loopback l;
    SECTION("nobody listens")
    {
        tcp::socket const bound(l.io, tcp::endpoint(asio::ip::address_v4::loopback(), 0));
        tcp::socket(l.io).connect(bound.local_endpoint(), l.ec);
        l.expect(asio::error::connection_refused, verdict::harmless);
    }
    SECTION("the server closes")
    {
        l.answer_and_close("");
        l.client.read_some(asio::buffer(l.bytes), l.ec);
        l.expect(asio::error::eof, verdict::unknown);
    }
    SECTION("the server resets")
    {
        l.reset();
        l.client.read_some(asio::buffer(l.bytes), l.ec);
        l.expect(asio::error::connection_reset, verdict::unknown);
        l.client.write_some(asio::buffer(l.bytes), l.ec);
        CHECK(perdure::judge(l.ec) == verdict::unknown); // The error depends on the system.
    }
}

TEST_CASE("judge: the real errors of TLS", "[retry][asio]")
{
    loopback l;
    ssl::context context(ssl::context::tlsv12);
    // These ciphers need no certificate.
    REQUIRE(SSL_CTX_set_cipher_list(context.native_handle(), "aNULL:@SECLEVEL=0") == 1);
    ssl::stream<tcp::socket&> client(l.client, context), server(l.server, context);
    SECTION("the server closes during the handshake")
    {
        l.answer_and_close("");
        client.handshake(ssl::stream_base::client, l.ec);
        l.expect(ssl::error::stream_truncated, verdict::unknown);
    }
    SECTION("the server has no TLS")
    {
        l.answer_and_close("HTTP/1.1 400 Bad Request\r\n\r\n");
        client.handshake(ssl::stream_base::client, l.ec);
        l.expect({l.ec.value(), asio::error::get_ssl_category()}, verdict::final);
    }
    SECTION("after the handshake")
    {
        error_code ignored;
        std::thread accepts([&] { server.handshake(ssl::stream_base::server, ignored); });
        client.handshake(ssl::stream_base::client, l.ec);
        accepts.join();
        REQUIRE(l.ec == error_code());
        error_code provoked = ssl::error::stream_truncated;
        SECTION("the server closes")
        {
            l.answer_and_close("");
        }
        SECTION("the server closes within a record")
        {
            l.answer_and_close("\x17\x03\x03");
        }
        SECTION("the server shuts TLS down")
        {
            l.server.non_blocking(true); // It does not wait for the client's shutdown.
            server.shutdown(ignored);
            provoked = asio::error::eof;
        }
        SECTION("the server resets")
        {
            l.reset();
            provoked = asio::error::connection_reset;
        }
        client.read_some(asio::buffer(l.bytes), l.ec);
        l.expect(provoked, verdict::unknown);
    }
}

TEST_CASE("judge: the real errors of Beast", "[retry][asio]")
{
    using error = beast::http::error;
    auto const check = [](std::string_view answer, error provoked, verdict means) {
        loopback l;
        l.answer_and_close(answer);
        beast::flat_buffer buffer;
        beast::http::response<beast::http::string_body> response;
        beast::http::read(l.client, buffer, response, l.ec);
        l.expect(provoked, means);
    };
    check("", error::end_of_stream, verdict::unknown);
    for (auto const* const cut : {"HTTP/1.1 2", "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhel",
                                  "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhel"})
        check(cut, error::partial_message, verdict::unknown);
    check("220 mail is ready\r\n\r\n", error::bad_version, verdict::final);
    check("HTTP/1.1 200 OK\r\nContent-Length: 999999999\r\n\r\n", error::body_limit,
          verdict::final);

    loopback silent;
    beast::tcp_stream stream(std::move(silent.client));
    stream.expires_after(std::chrono::milliseconds(1));
    stream.async_read_some(asio::buffer(silent.bytes),
                           [&](error_code ec, auto) { silent.ec = ec; });
    silent.io.run();
    silent.expect(beast::error::timeout, verdict::unknown);
}

TEST_CASE("judge: the errors of WebSocket, and a system error in TLS", "[retry]")
{
    CHECK(perdure::judge(beast::websocket::error::closed) == verdict::unknown);
    CHECK(perdure::judge(beast::websocket::error::upgrade_declined) == verdict::final);
    CHECK(perdure::judge(ssl::error::unspecified_system_error) == verdict::unknown);
}
