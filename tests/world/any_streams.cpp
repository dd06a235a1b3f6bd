// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include <perdure/simulation/cluster.hpp>
#include <perdure/world/detail/make_system_world.hpp>

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/read.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/write.hpp>

#include <algorithm>
#include <array>
#include <dlfcn.h>
#include <exception>
#include <future>
#include <netdb.h>
#include <numeric>
#include <string>
#include <tuple>
#include <vector>

namespace {

std::promise<void> answered; ///< By the DNS server of "slow.test".

}

/// In place of the system's, which has no such name.
extern "C" int getaddrinfo(char const* node, char const* service, addrinfo const* hints,
                           addrinfo** found)
{
    static auto const real =
        reinterpret_cast<decltype(&getaddrinfo)>(dlsym(RTLD_NEXT, "getaddrinfo"));
    if (!node || node != std::string("slow.test"))
        return real(node, service, hints, found);
    answered.get_future().wait(); // Throws if it is asked twice.
    return real("127.0.0.9", service, hints, found);
}

namespace asio = boost::asio;
using namespace std::chrono_literals;
using asio::ip::tcp;
using perdure::error_code;
using perdure::detail::any_acceptor;
using perdure::detail::any_stream;
using perdure::detail::any_world;

namespace {

template <class World, class Source>
perdure::detail::any_world with_streams(Source&& source)
{
    return perdure::detail::erase_source<World>(source).with(
        perdure::detail::streams_of<World>(source));
}

/// What the two sides saw.
struct talk {
    std::string heard;
    std::string answer;
    error_code at_end;
    error_code cancelled;
    error_code no_accept;
    tcp::endpoint caller;
};

std::string const large = [] {
    std::string text(300'000, '\0');
    std::iota(text.begin(), text.end(), '\0');
    return text;
}();

asio::awaitable<void> serve(perdure::detail::any_acceptor& acceptor, talk& t)
{
    perdure::detail::any_stream s = co_await acceptor.async_accept(asio::use_awaitable);
    error_code ec;
    t.caller = s.remote_endpoint(ec);
    t.heard.resize(large.size());
    co_await asio::async_read(s, asio::buffer(t.heard), asio::use_awaitable);
    // More pieces than one write takes.
    std::vector<asio::const_buffer> pieces;
    for (std::size_t at = 0; at != 100; ++at)
        pieces.push_back(asio::buffer(large.data() + at, 1));
    co_await asio::async_write(s, pieces, asio::use_awaitable);
    s.shutdown(ec);
    char byte = 0;
    std::tie(t.at_end, std::ignore) =
        co_await s.async_read_some(asio::buffer(&byte, 1), asio::as_tuple(asio::use_awaitable));
}

asio::awaitable<void> call(perdure::detail::any_world world, tcp::endpoint peer, talk& t)
{
    perdure::detail::any_stream s(world);
    CHECK_FALSE(s.is_open());
    co_await s.async_connect(peer, asio::use_awaitable);
    CHECK(s.is_open());
    // A read that is cancelled leaves the stream as it was.
    asio::cancellation_signal stop;
    char byte = 0;
    s.async_read_some(asio::buffer(&byte, 1),
                      asio::bind_cancellation_slot(
                          stop.slot(), [&t](error_code ec, std::size_t) { t.cancelled = ec; }));
    stop.emit(asio::cancellation_type::terminal);
    co_await asio::async_write(s, asio::buffer(large), asio::use_awaitable);
    t.answer.resize(100);
    co_await asio::async_read(s, asio::buffer(t.answer), asio::use_awaitable);
    auto const [ec, n] =
        co_await s.async_read_some(asio::buffer(&byte, 1), asio::as_tuple(asio::use_awaitable));
    CHECK(ec == asio::error::eof);
    CHECK(n == 0);
}

void check(talk const& t)
{
    CHECK((t.heard == large)); // Not shown if it differs.
    CHECK((t.answer == large.substr(0, 100)));
    CHECK(t.at_end == asio::error::eof);
    CHECK(t.cancelled == asio::error::operation_aborted);
    CHECK(t.no_accept == asio::error::operation_aborted);
}

auto const no_exception = [](std::exception_ptr const& e) { CHECK_FALSE(e); };

} // namespace

TEST_CASE("any_world: its streams are those of the real World", "[world][asio]")
{
    asio::io_context io;
    auto const world = with_streams<perdure::system_world>(io);
    perdure::detail::any_acceptor acceptor(world);
    error_code ec;
    acceptor.open({asio::ip::address_v4::loopback(), 0}, ec);
    REQUIRE(!ec);
    talk t;
    asio::co_spawn(io, serve(acceptor, t), no_exception);
    asio::co_spawn(io, call(world, acceptor.local_endpoint(ec), t),
                   [&](std::exception_ptr const& e) {
                       CHECK_FALSE(e);
                       acceptor.async_accept([&t](error_code failed, perdure::detail::any_stream) {
                           t.no_accept = failed;
                       });
                       acceptor.close(ec);
                   });
    io.run();
    CHECK(t.caller.address() == asio::ip::address_v4::loopback());
    check(t);
}

TEST_CASE("any_world: a slow name holds up neither other names nor files", "[world][asio]")
{
    asio::io_context io;
    auto const world = with_streams<perdure::system_world>(io);
    using endpoints = std::vector<tcp::endpoint>;
    std::vector<std::string> order;
    auto const look_up = [&](std::string const& host) {
        perdure::detail::resolve(world, host, "80", [&, host](error_code ec, endpoints const& all) {
            CHECK(!ec);
            REQUIRE_FALSE(all.empty());
            CHECK(all.front().port() == 80);
            order.push_back(host);
            if (order.size() == 2)
                answered.set_value();
        });
    };
    look_up("slow.test");
    look_up("slow.test"); // The same answer is for both.
    look_up("127.0.0.1");
    world.async_file_job([](perdure::detail::any_files&, error_code&) {},
                         [&](error_code) { look_up("127.0.0.2"); });
    io.run();
    REQUIRE(order.size() == 4);
    std::sort(order.begin(), order.begin() + 2); // Threads of their own look them up.
    CHECK(order == std::vector<std::string>{"127.0.0.1", "127.0.0.2", "slow.test", "slow.test"});
}

TEST_CASE("any_world: its streams are those of a simulated process", "[world][sim]")
{
    perdure::simulation::options o;
    o.network.shortened_transfer = 0.5;
    perdure::simulation::cluster cluster(7, o);
    tcp::endpoint const at(cluster.address("server"), 7000);
    talk t;
    cluster.add("server", [&](perdure::simulation::world const& w) {
        auto acceptor = std::make_unique<perdure::detail::any_acceptor>(
            with_streams<perdure::simulation::world>(w));
        error_code ec;
        acceptor->open(at, ec);
        CHECK(!ec);
        asio::co_spawn(w.get_executor(), serve(*acceptor, t), no_exception);
        return acceptor;
    });
    cluster.add("client", [&](perdure::simulation::world const& w) {
        asio::co_spawn(w.get_executor(), call(with_streams<perdure::simulation::world>(w), at, t),
                       no_exception);
        perdure::detail::any_acceptor idle(with_streams<perdure::simulation::world>(w));
        error_code ec;
        idle.open({tcp::v4(), 7000}, ec);
        CHECK(!ec);
        idle.async_accept(
            [&t](error_code failed, perdure::detail::any_stream) { t.no_accept = failed; });
    });
    cluster.run_for(10s);
    CHECK(t.caller.address() == cluster.address("client"));
    check(t);
}
