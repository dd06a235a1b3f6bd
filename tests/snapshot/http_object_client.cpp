// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "support/http_object_server.hpp"
#include "support/plain_object_client.hpp"
#include "support/scripted_http_server.hpp"

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>

#include <atomic>
#include <chrono>
#include <exception>
#include <functional>
#include <memory>
#include <random>
#include <span>
#include <stdexcept>
#include <string>
#include <sys/wait.h>
#include <thread>
#include <unistd.h>
#include <vector>

namespace {

using perdure::error_code;
using perdure::detail::http_object_options;
using test::reply;
using namespace std::string_literals;

using call = std::function<std::string(test::plain_object_client&)>;

std::string text(std::vector<std::byte> const& bytes)
{
    return {reinterpret_cast<char const*>(bytes.data()), bytes.size()};
}
std::string text(perdure::put_outcome const& outcome, error_code ec)
{
    return ec ? "error: " + ec.message() : outcome.stored ? "stored as " + outcome.tag : "refused";
}

// Each call, and what it came to as text.
call get(std::string const& key = "k")
{
    return [=](test::plain_object_client& c) {
        error_code ec;
        std::string tag;
        auto const bytes = c.get(key, tag, ec);
        return ec ? "error: " + ec.message() : text(bytes) + " as " + tag;
    };
}
call get_range(std::uint64_t offset, std::size_t size)
{
    return [=](test::plain_object_client& c) {
        error_code ec;
        std::vector<std::byte> bytes(size);
        bytes.resize(c.get_range("k", offset, bytes, ec));
        return ec ? "error: " + ec.message() : text(bytes);
    };
}
// Three bytes, three more, and the rest of ten.
call read_on(call const& meanwhile = {})
{
    return [=](test::plain_object_client& c) {
        error_code ec;
        std::string all;
        for (auto const& [offset, size] : {std::pair(0, 3), {3, 3}, {6, 4}}) {
            std::vector<std::byte> bytes(static_cast<std::size_t>(size));
            bytes.resize(c.read_on("k", static_cast<std::uint64_t>(offset), 10, bytes, ec));
            all += text(bytes) + (ec ? ec.message() : ",");
            if (offset == 3 && meanwhile)
                all += meanwhile(c) + ',';
        }
        return all;
    };
}
call put_new(std::size_t size = 3)
{
    return [=](test::plain_object_client& c) {
        error_code ec;
        auto const outcome = c.put_new("k", std::vector<std::byte>(size, std::byte('x')), ec);
        return text(outcome, ec);
    };
}
call put_if(std::string const& tag)
{
    return [=](test::plain_object_client& c) {
        error_code ec;
        auto const outcome = c.put_if("k", tag, std::as_bytes(std::span("new", 3)), ec);
        return text(outcome, ec);
    };
}
call remove()
{
    return [](test::plain_object_client& c) {
        error_code ec;
        c.remove("k", ec);
        return ec ? "error: " + ec.message() : "removed"s;
    };
}
call both(call const& first, call const& second)
{
    return [=](test::plain_object_client& c) {
        auto const result = first(c) + ", ";
        return result + second(c);
    };
}

bool contains(std::string const& all, std::string const& part)
{
    return all.find(part) != std::string::npos;
}

// An answer with its length.
std::string answer(std::string const& status, std::string const& headers = {},
                   std::string const& body = {})
{
    return "HTTP/1.1 " + status + "\r\n" + headers +
           "Content-Length: " + std::to_string(body.size()) + "\r\n\r\n" + body;
}

std::string chunked_part(std::string const& body)
{
    return "HTTP/1.1 206 Partial Content\r\nTransfer-Encoding: chunked\r\n\r\n" +
           std::to_string(body.size()) + "\r\n" + body + "\r\n0\r\n\r\n";
}

struct exchange {
    std::string name;
    call make;
    std::vector<reply> server;        // What it says to each request; there must be as many.
    std::string result;               // Begins so.
    std::vector<std::string> asked{}; // What each request contains.
    std::string told{};               // What some line of on_failure contains; empty: none is told.
};

std::string const found = answer("200 OK", "ETag: \"1\"\r\n", "0123456789");
std::string const stored = answer("200 OK", "ETag: \"2\"\r\n");
std::string const refused = answer("412 Precondition Failed", "Content-Type: text/plain\r\n", "no");

exchange const exchanges[] = {
    // clang-format off
    {"an object and its tag", get(), {found}, "0123456789 as \"1\"", {"GET /b/k HTTP/1.1\r\n"}},

    // What comes before the answer, or is around it.
    {"interim answers are passed over", put_new(), {"HTTP/1.1 102 Processing\r\n\r\nHTTP/1.1 103 Early Hints\r\nLink: </x>\r\n\r\n" + stored}, "stored as \"2\""},
    {"another protocol is none", get(), {"HTTP/1.1 101 Switching Protocols\r\n\r\n"}, "error: the object store answered 101", {}, ": 101 Switching Protocols"},
    {"chunks, with extensions and a trailer", get(), {"HTTP/1.1 200 OK\r\nETag: \"1\"\r\nTransfer-Encoding: chunked\r\n\r\n4;x=y\r\n0123\r\n6\r\n456789\r\n0\r\nX: y\r\n\r\n"}, "0123456789 as \"1\""},
    {"an answer that ends with the connection", get(), {{"HTTP/1.1 200 OK\r\nETag: \"1\"\r\n\r\n0123", reply::close}}, "0123 as \"1\""},
    {"HTTP/1.0", both(get(), get()), {{"HTTP/1.0 200 OK\r\n\r\n0", reply::close}, found}, "0 as , 0123456789"},
    {"names of headers in any case, and a folded value", get(), {"HTTP/1.1 200 OK\r\neTAG:\r\n \"1\"\r\nCONTENT-length: 1\r\n\r\n0"}, "0 as \"1\""},
    {"204 has no body, whatever its length says", both(remove(), get()), {"HTTP/1.1 204 No Content\r\nContent-Length: 10\r\n\r\n", found}, "removed, 0123456789"},
    {"304 has none either", both(get(), get()), {"HTTP/1.1 304 Not Modified\r\nContent-Length: 10\r\n\r\n", found}, "error: the object store answered 304 Not Modified, 0123456789", {}, "304"},
    {"an answer to nothing is not taken for the next one", both(get(), get()), {found + found, answer("200 OK", {}, "other")}, "0123456789 as \"1\", other"},
    {"a long header", get(), {answer("200 OK", "X: " + std::string(20'000, 'x') + "\r\n", "0")}, "0 as "},
    {"a header beyond all bounds", get(), {answer("200 OK", "X: " + std::string(100'000, 'x') + "\r\n")}, "error: header limit exceeded", {}, "header limit"},
    {"a body beyond its bound", get(), {"HTTP/1.1 200 OK\r\nContent-Length: 2000000000000\r\n\r\n"}, "error: body limit exceeded", {}, "body limit"},
    {"a body that is compressed unasked", get(), {answer("200 OK", "Content-Encoding: gzip\r\n", "0")}, "error: Protocol error", {"Accept-Encoding: identity"}, "encoded as 'gzip'"},
    {"no HTTP at all", get(), {"SSH-2.0-OpenSSH_9.2\r\n\r\n"}, "error: bad version", {}, "GET http://127.0.0.1:"},

    // Parts.
    {"a part", get_range(2, 3), {answer("206 Partial Content", "Content-Range: bytes 2-4/10\r\n", "234")}, "234", {"Range: bytes=2-4\r\n"}},
    {"a part without its range", get_range(2, 3), {answer("206 Partial Content", {}, "234")}, "234"},
    {"the whole object in place of a part", get_range(2, 3), {found}, "234"},
    {"the whole object in place of its end", get_range(8, 5), {found, found}, "89"},
    {"more than was asked for", get_range(2, 3), {answer("206 Partial Content", "Content-Range: bytes 0-9/10\r\n", "0123456789")}, "234"},
    {"a part in pieces", get_range(2, 5), {answer("206 Partial Content", "Content-Range: bytes 2-4/10\r\n", "234"), answer("206 Partial Content", "Content-Range: bytes 5-6/10\r\n", "56")}, "23456", {"=2-6\r\n", "=5-6\r\n"}},
    {"half a part", get_range(2, 3), {{"HTTP/1.1 206 Partial Content\r\nContent-Length: 3\r\n\r\n2", reply::close}, answer("206 Partial Content", {}, "234")}, "234", {}, "partial message; asked again"},
    {"a part that is too long at its end", both(get_range(2, 3), get()), {answer("206 Partial Content", "Content-Range: bytes 2-9/10\r\n", "23456789"), found}, "234, 0123456789"},
    {"a part up to the end", get_range(8, 3), {answer("206 Partial Content", "Content-Range: bytes 8-9/10\r\n", "89"), answer("416 Range Not Satisfiable")}, "89"},
    {"a part that is cut where no length says so", get_range(2, 3), {{"HTTP/1.1 206 Partial Content\r\nContent-Range: bytes 2-4/10\r\n\r\n2", reply::close}, answer("206 Partial Content", "Content-Range: bytes 3-4/10\r\n", "34")}, "234"},
    {"a part that is cut before its first byte", get_range(2, 3), {{"HTTP/1.1 206 Partial Content\r\nContent-Range: bytes 2-4/10\r\n\r\n", reply::close}, answer("206 Partial Content", {}, "234")}, "234", {}, "partial message; asked again"},
    {"another part", get_range(2, 3), {answer("206 Partial Content", "Content-Range: bytes 5-7/10\r\n", "567")}, "error: Protocol error", {}, "another part: 'bytes 5-7/10'"},
    {"behind the end", get_range(20, 3), {answer("416 Range Not Satisfiable", "Content-Range: bytes */10\r\n", "<Error>")}, ""},

    // Parts that are read on.
    {"one request for what follows", read_on(), {answer("206 Partial Content", "Content-Range: bytes 0-2/10\r\n", "012"), answer("206 Partial Content", "Content-Range: bytes 3-9/10\r\n", "3456789")}, "012,345,6789,", {"=0-2\r\n", "=3-9\r\n"}},
    {"cut on the way", read_on(), {answer("206 Partial Content", {}, "012"), {"HTTP/1.1 206 Partial Content\r\nContent-Length: 7\r\n\r\n3456", reply::close}, answer("206 Partial Content", {}, "789")}, "012,345,6789,", {"=0-2\r\n", "=3-9\r\n", "=7-9\r\n"}},
    {"something else meanwhile", read_on(get()), {answer("206 Partial Content", {}, "012"), answer("206 Partial Content", {}, "3456789"), found, answer("206 Partial Content", {}, "6789")}, "012,345,0123456789 as \"1\",6789,", {"=0-2\r\n", "=3-9\r\n", "GET /b/k", "=6-9\r\n"}},
    {"parts in chunks are asked for one by one", read_on(), {chunked_part("012"), chunked_part("345"), chunked_part("6789")}, "012,345,6789,", {"=0-2\r\n", "=3-5\r\n", "=6-9\r\n"}},
    {"a server that knows no parts", read_on(), {found, found, found}, "012,345,6789,"},
    {"a whole object without a length may be cut on the way", read_on(), {found, found, {"HTTP/1.1 200 OK\r\n\r\n0123", reply::close}}, "012,345,partial message", {}, "ends before the part"},

    // Connections.
    {"the server closes between two requests", both(get(), put_new()), {{found, reply::close}, stored}, "0123456789 as \"1\", stored as \"2\""},
    {"Connection: close", both(get(), get()), {answer("200 OK", "Connection: close\r\n", "0"), found}, "0 as , 0123456789"},
    {"a lost answer to reading", get(), {{"", reply::close}, found}, "0123456789", {}, "end of stream; asked again"},
    {"half a body", get(), {{found.substr(0, found.size() - 5), reply::close}, found}, "0123456789", {}, "partial message; asked again"},
    {"a lost answer to writing", put_new(), {{"", reply::close}, stored}, "stored as \"2\"", {}, "end of stream"},
    {"a lost answer to writing that took effect", put_new(), {{"", reply::close}, refused}, "error: end of stream", {}, "end of stream"},
    {"an answer before everything was read", put_new(32 << 20), {{answer("403 Forbidden", "Connection: close\r\n", "AccessDenied"), reply::close}}, "error: Permission denied", {}, "403 Forbidden: AccessDenied"},

    // Servers that are busy.
    {"503 without a time", get(), {answer("503 Slow Down"), found}, "0123456789", {}, "503 Slow Down; asked again"},
    {"503 and seconds", get(), {answer("503 Slow Down", "Retry-After: 1\r\n"), found}, "0123456789", {}, "503"},
    {"429 and a date", get(), {answer("429 Too Many Requests", "Date: Sun, 06 Nov 1994 08:49:37 GMT\r\nRetry-After: Sun, 06 Nov 1994 08:49:38 GMT\r\n"), found}, "0123456789", {}, "429"},
    {"an hour is too long", get(), {answer("503 Slow Down", "Retry-After: 3600\r\n")}, "error: too much is under way; try again later", {}, "503 Slow Down"},
    {"500 that passes", put_if("\"1\""), {answer("500 Internal Error"), stored}, "stored", {}, "500"},
    {"500 that took effect", put_if("\"1\""), {answer("500 Internal Error"), refused}, "error: the object store answered 500 Internal Server Error", {}, "500"},
    {"409 is no decision yet", put_if("\"1\""), {answer("409 Conflict", {}, "ConditionalRequestConflict"), refused}, "refused", {}, "409 Conflict: Cond"},
    {"500 for ever", get(), std::vector<reply>(5, answer("500 Internal Error")), "error: the object store answered 500", {}, "500"},

    // Conditions.
    {"there is one already", put_new(), {refused}, "refused", {"If-None-Match: *\r\n"}},
    {"the tag as it was given", put_if("\"1\""), {stored}, "stored", {"If-Match: \"1\"\r\n"}},
    {"the tag is an old one", put_if("\"1\""), {refused}, "refused"},
    {"a proxy has made the tag weak", put_if("W/\"1\""), {refused, stored}, "stored", {"If-Match: W/\"1\"\r\n", "If-Match: \"1\"\r\n"}},
    {"a tag without quotes", put_if("1"), {refused, refused}, "refused", {"If-Match: 1\r\n", "If-Match: \"1\"\r\n"}},
    {"a server that does not say the tag", put_new(), {"HTTP/1.1 201 Created\r\nContent-Length: 0\r\n\r\n"}, "stored as "},

    // Errors.
    {"nothing there", get(), {answer("404 Not Found", {}, "<Error>")}, "error: No such file or directory"},
    {"nothing there to remove", remove(), {answer("404 Not Found")}, "removed"},
    {"no place to store", put_new(), {answer("404 Not Found", {}, "NoSuchBucket")}, "error: No such file", {}, "PUT http://127.0.0.1:"},
    {"another place", get(), {answer("301 Moved Permanently", "Location: http://example.org/k\r\n")}, "error: the object store answered 301 Moved Permanently", {}, "to 'http://example.org/k', which is not followed"},
    {"full", put_new(), {answer("507 Insufficient Storage")}, "error: there is no space left", {}, "507"},

    // Keys.
    {"a key that a URL cannot hold", get("a b+c?d#e%f\xc3\xa9\"\r\n"), {found}, "0", {"GET /b/a%20b%2Bc%3Fd%23e%25f%C3%A9%22%0D%0A HTTP/1.1\r\n"}},
    {"what a path may hold stays, and escapes too", get("date=1/a%20b:@!$&'()*,;~./x"), {found}, "0", {"GET /b/date=1/a%20b:@!$&'()*,;~./x HTTP/1.1\r\n"}},
    {"a key that climbs", get("a/../../c/k"), {}, "error: Invalid argument", {}, "'..' leads out"},
    // clang-format on
};

perdure::detail::http_object_options options_for(test::scripted_http_server const& server)
{
    return {.host = "127.0.0.1",
            .port = server.port(),
            .path = "/b/",
            .timeout = std::chrono::seconds(5)};
}

} // namespace

TEST_CASE("HTTP object client: what servers say is understood", "[snapshot][asio][threads]")
{
    for (auto const& e : exchanges) {
        CAPTURE(e.name);
        test::scripted_http_server server(e.server);
        auto options = options_for(server);
        options.call_timeout = std::chrono::seconds(60);
        std::string told;
        options.on_failure = [&](std::string_view line) { told += std::string(line) + '\n'; };
        test::plain_object_client client(options);
        auto const result = e.make(client);
        CHECK(result.substr(0, e.result.size()) == e.result);
        CHECK(result.empty() == e.result.empty());
        auto const requests = server.requests();
        CAPTURE(requests, told);
        CHECK(requests.size() == e.server.size());
        for (std::size_t i = 0; i != std::min(e.asked.size(), requests.size()); ++i)
            CHECK(contains(requests[i], e.asked[i]));
        CHECK(contains(told, e.told));
        CHECK(told.empty() == e.told.empty());
    }
}

TEST_CASE("HTTP object client: an error has the server's words", "[snapshot][asio][threads]")
{
    test::scripted_http_server server(
        {answer("403 Forbidden", {}, "<Error><Code>QuotaExceeded</Code><Message>too\nmuch")});
    error_code ec;
    test::plain_object_client(options_for(server)).remove("k", ec);
    CHECK(ec == boost::system::errc::permission_denied);
    CHECK(contains(ec.what(), "403, QuotaExceeded, too much"));
}

TEST_CASE("HTTP object client: a connection is kept while it can be trusted",
          "[snapshot][asio][threads]")
{
    auto const connections = [](std::string const& first) {
        test::scripted_http_server server({first, found});
        test::plain_object_client client(options_for(server));
        CHECK(contains(both(get(), get())(client), ", 0123456789"));
        return server.connections();
    };
    CHECK(connections(found) == 1);
    CHECK(connections(answer("200 OK", "Connection: close\r\n")) == 2);
    CHECK(connections(found + found) == 2); // Whose answer would the next one be?
}

TEST_CASE("HTTP object client: every wait ends", "[snapshot][asio][threads]")
{
    using std::chrono::steady_clock;
    auto const timed = [](std::string const& port, call const& make, int call_timeout = 300) {
        auto const begin = steady_clock::now();
        test::plain_object_client client({.host = "127.0.0.1",
                                          .port = port,
                                          .timeout = std::chrono::seconds(1),
                                          .call_timeout = std::chrono::seconds(call_timeout)});
        CHECK(make(client) == "error: no answer came in time");
        CHECK(steady_clock::now() - begin >= std::chrono::milliseconds(990));
        // A busy machine may take long, but not as long as the 300 s of the whole call.
        CHECK(steady_clock::now() - begin < std::chrono::seconds(100));
    };
    SECTION("for an answer")
    {
        test::scripted_http_server server({{"", reply::stall}});
        timed(server.port(), get());
        CHECK(server.requests().size() == 1);
    }
    SECTION("for the rest of an answer")
    {
        test::scripted_http_server server({{found.substr(0, found.size() - 5), reply::stall}});
        timed(server.port(), get());
    }
    SECTION("for a server that only ever promises an answer")
    {
        test::scripted_http_server server({{"HTTP/1.1 102 Processing\r\n\r\n", reply::repeat}});
        timed(server.port(), get(), 2);
    }
    SECTION("for a server that takes no bytes, or no connection")
    {
        test::loopback_listener const server;
        timed(server.port(), put_new(32 << 20));
        // Its queue is full by now: two connections that it has not taken.
        test::plain_object_client second(
            {.host = "127.0.0.1", .port = server.port(), .timeout = std::chrono::seconds(1)});
        get()(second);
        timed(server.port(), get());
    }
}

TEST_CASE("HTTP object client: a slow network is no silent one", "[snapshot][asio][threads]")
{
    test::loopback_listener const server;
    int const small = 16384; // What is on the way stays with the client.
    ::setsockopt(server.socket, SOL_SOCKET, SO_RCVBUF, &small, sizeof small);
    std::size_t const size = 1'500'000;
    std::thread reader([&] {
        int const connection = ::accept(server.socket, nullptr, nullptr);
        std::vector<char> piece(16384);
        std::size_t read = 0;
        while (read < size) {
            auto const n = ::recv(connection, piece.data(), piece.size(), 0);
            if (n <= 0)
                break;
            read += static_cast<std::size_t>(n);
            std::this_thread::sleep_for(std::chrono::milliseconds(40));
        }
        if (read >= size)
            ::send(connection, stored.data(), stored.size(), MSG_NOSIGNAL);
        ::close(connection);
    });
    {
        test::plain_object_client client(
            {.host = "127.0.0.1", .port = server.port(), .timeout = std::chrono::seconds(1)});
        CHECK(put_new(size)(client) == "stored as \"2\"");
    }
    reader.join();
}

TEST_CASE("HTTP object client: a forked child makes its own connection",
          "[snapshot][asio][threads]")
{
    std::atomic<int> connections = 0;
    test::http_object_server server(
        [](auto const& request, auto const& store) { return store(request); },
        [&](test::http_object_server& s, boost::asio::ip::tcp::socket& socket) {
            ++connections;
            s.serve(socket);
        });
    test::plain_object_client client({.host = "127.0.0.1", .port = server.port()});
    CHECK(put_new()(client) == "stored as \"1\"");
    auto const child = ::fork();
    if (child == 0)
        ::_exit(get()(client) == "xxx as \"1\"" ? 0 : 1);
    int status = -1;
    ::waitpid(child, &status, 0);
    CHECK(status == 0);
    CHECK(connections == 2);
    CHECK(get()(client) == "xxx as \"1\"");
}

TEST_CASE("HTTP object client: the host is named as servers expect it", "[snapshot][asio][threads]")
{
    for (std::string const host : {"localhost", "::1", "[::1]"}) {
        CAPTURE(host);
        test::scripted_http_server server({found}, host != "localhost");
        test::plain_object_client client({.host = host, .port = server.port()});
        CHECK(contains(get()(client), "0123456789"));
        CHECK(contains(server.requests().at(0), "Host: " + (host == "localhost" ? host : "[::1]") +
                                                    ':' + server.port() + "\r\n"));
    }
}

TEST_CASE("HTTP object client: options of which no request can be made are refused",
          "[snapshot][core]")
{
    auto const refused_with = [](perdure::detail::http_object_options options) {
        try {
            test::plain_object_client client(std::move(options));
        } catch (std::invalid_argument const& e) {
            return std::string(e.what());
        }
        return "taken"s;
    };
    CHECK(contains(refused_with({.host = "http://store"}),
                   "http_object_options.host is 'http://store'"));
    CHECK(contains(refused_with({.host = "store:9000"}), "host is 'store:9000'"));
    CHECK(refused_with({.host = "::1"}) == "taken");
}

namespace {

// An answer as a connection gives it, in pieces of any size.
struct piecewise final : perdure::detail::stream_inside {
    using endpoint = boost::asio::ip::tcp::endpoint;

    piecewise(boost::asio::io_context& loop, std::string text, std::mt19937_64& r)
        : io(loop), bytes(std::move(text)), random(r)
    {
    }
    void read_some(std::unique_ptr<perdure::detail::read_operation> o) override
    {
        o->result =
            boost::asio::buffer_copy(o->buffers(), boost::asio::buffer(bytes, 1 + random() % 400));
        bytes.erase(0, o->result);
        auto const ec = o->result == 0 ? error_code(boost::asio::error::eof) : error_code();
        boost::asio::post(io, [o = std::move(o), ec]() mutable { o.release()->complete(ec); });
    }
    boost::asio::any_io_executor executor() const override { return io.get_executor(); }
    bool is_open() const override { return true; }
    endpoint remote_endpoint(error_code&) const override { return {}; }
    void connect(endpoint const&, perdure::detail::world_completion) override {}
    void write_some(std::unique_ptr<perdure::detail::write_operation>) override {}
    void shutdown(error_code&) override {}
    void cancel() override {}
    void close(error_code&) override {}

    boost::asio::io_context& io;
    std::string bytes;
    std::mt19937_64& random;
};

} // namespace

TEST_CASE("HTTP object client: whatever a server says, reading it ends within its bounds",
          "[snapshot][core]")
{
    auto const seed = Catch::rngSeed();
    CAPTURE(seed);
    std::mt19937_64 random(seed);
    std::vector<std::string> corpus;
    for (auto const& e : exchanges)
        for (auto const& r : e.server)
            if (r.bytes.size() < 1000)
                corpus.push_back(r.bytes);
    auto const any = [&](std::string const& s) { return s.empty() ? 0 : random() % s.size(); };
    boost::asio::io_context io(1);
    auto const world = perdure::detail::erase_source<perdure::system_world>(io);
    auto const run = [&](boost::asio::awaitable<void> operation) {
        boost::asio::co_spawn(io, std::move(operation), [](std::exception_ptr const& e) {
            if (e)
                std::rethrow_exception(e);
        });
        io.restart();
        io.run();
    };
    std::size_t understood = 0;
    for (int n = 0; n != 50'000; ++n) {
        auto bytes = corpus[random() % corpus.size()];
        for (auto changes = random() % 4; changes != 0; --changes) {
            auto const& other = corpus[random() % corpus.size()];
            auto const from = any(bytes);
            switch (random() % 5) {
            case 0:
                bytes.insert(from, other, any(other), random() % 40);
                break;
            case 1:
                bytes.erase(from, random() % 20);
                break;
            case 2:
                bytes.insert(from, 1, "\r\n :;,/0f\0\xff"[random() % 11]);
                break;
            case 3:
                bytes += other;
                break;
            default:
                if (!bytes.empty())
                    bytes[from] = static_cast<char>(random());
            }
        }
        CAPTURE(bytes);
        perdure::detail::http_connection connection(
            world, perdure::detail::any_stream(std::make_unique<piecewise>(io, bytes, random)));
        error_code ec;
        run(connection.ask({}, {}, 100, ec));
        run(connection.read_all(ec));
        auto const& answer = connection.answer();
        if (ec)
            continue;
        ++understood;
        if (answer.body().size() > 100)
            FAIL("the body is longer than its bound");
        auto const value = std::string(answer[perdure::detail::http::field::content_range]) + bytes;
        perdure::detail::parse_content_range(value);
        perdure::detail::parse_retry_after(value, bytes);
        perdure::detail::text_of(answer);
    }
    CHECK(understood > 10'000);
    CHECK(understood < 50'000);
}
