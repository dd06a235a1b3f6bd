// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "support/named_streams.hpp"
#include <perdure/detector/check.hpp>
#include <perdure/detector/detector.hpp>
#include <perdure/detector/heartbeats.hpp>
#include <perdure/detector/monitor.hpp>
#include <perdure/detector/prober.hpp>
#include <perdure/simulation/cluster.hpp>
#include <perdure/world/detail/run_on.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/buffer.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/ip/udp.hpp>
#include <boost/asio/read_until.hpp>
#include <boost/asio/write.hpp>

#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <sstream>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

using namespace perdure;
using namespace std::chrono_literals;
using perdure::detail::any_world;

namespace {

asio::ip::tcp::endpoint const here(asio::ip::address_v4::loopback(), 0);

/// Answers every request alike; nothing if it is empty.
struct http_server {
    explicit http_server(asio::io_context& io, std::string text)
        : answer(std::move(text)), a(io, here)
    {
        accept();
    }
    void accept()
    {
        a.async_accept([this](error_code ec, asio::ip::tcp::socket s) {
            if (ec)
                return;
            auto const client = std::make_shared<asio::ip::tcp::socket>(std::move(s));
            clients.push_back(client);
            asio::async_read_until(*client, asio::dynamic_buffer(request), "\r\n\r\n",
                                   [this, client](error_code e, std::size_t) {
                                       if (!e && !answer.empty())
                                           asio::async_write(*client, asio::buffer(answer),
                                                             [](error_code, std::size_t) {});
                                   });
            accept();
        });
    }
    std::string at() const { return "127.0.0.1:" + std::to_string(a.local_endpoint().port()); }

    std::string answer, request;
    asio::ip::tcp::acceptor a;
    std::vector<std::shared_ptr<asio::ip::tcp::socket>> clients;
};

check_result check(asio::io_context& io, std::string const& target, check_options o = {2, 300ms})
{
    std::optional<check_result> result;
    async_check(io, target, o, [&](error_code ec, check_result r) {
        CHECK(!ec);
        result = r;
    });
    io.restart();
    while (!result && io.run_one_for(10s) != 0) {
    }
    REQUIRE(result);
    return *result;
}

std::string text(check_result const& r)
{
    std::ostringstream out;
    out << r;
    return out.str();
}

} // namespace

TEST_CASE("check: who is alive, gone, silent or unwell", "[detector][asio]")
{
    asio::io_context io(1);
    http_server well(io, "HTTP/1.1 204 No Content\r\n\r\n"), ill(io, "HTTP/1.1 503 Busy\r\n\r\n"),
        hung(io, ""), odd(io, "hello, who are you?\r\n");
    CHECK(check(io, well.at()).alive());
    CHECK(text(check(io, well.at())).find("alive after ") == 0);
    CHECK(check(io, "http://" + well.at() + "/health?deep=1").http_status == 204);
    CHECK(well.request.find("GET /health?deep=1 HTTP/1.1\r\nHost: 127.0.0.1:") == 0);
    auto const busy = check(io, "http://" + ill.at());
    CHECK(text(busy) == "unwell: answers 503");
    CHECK(busy.attempts == 2);
    CHECK(check(io, "http://" + odd.at()).found == health::unwell);
    http_server by_echo(io, "HTTP/1.1 200 OK\n\n");
    CHECK(check(io, "http://" + by_echo.at()).alive());

    auto const silent = check(io, "http://" + hung.at());
    CHECK(silent.found == health::silent);
    CHECK(silent.took >= 100ms);
    CHECK(text(silent).find(" ms, 2 attempts") != std::string::npos);

    auto const gone = well.at();
    well.a.close();
    CHECK(text(check(io, gone)) == "refused: nobody listens");
}

TEST_CASE("check: datagrams, and an operation of the user's", "[detector][asio]")
{
    asio::io_context io(1);
    asio::ip::udp::socket echo(io, {asio::ip::address_v4::loopback(), 0});
    auto const at = "udp://127.0.0.1:" + std::to_string(echo.local_endpoint().port());
    CHECK(check(io, at).found == health::silent); // It listens, and does not answer.
    asio::ip::udp::endpoint who;
    for (int i = 0; i != 2; ++i)
        echo.receive_from(asio::buffer(&i, 0), who);
    echo.async_receive_from(asio::buffer(&who, 0), who, [&](error_code, std::size_t) {
        echo.send_to(asio::buffer("pong", 4), who);
    });
    CHECK(check(io, at).alive());

    auto const by = [&](std::function<asio::awaitable<void>()> f) {
        std::optional<check_result> result;
        async_check(io, std::move(f), {1, 300ms}, [&](error_code, check_result r) { result = r; });
        io.restart();
        while (!result && io.run_one_for(10s) != 0) {
        }
        return result.value().found;
    };
    CHECK(by([]() -> asio::awaitable<void> { co_return; }) == health::alive);
    CHECK(by([]() -> asio::awaitable<void> {
              throw boost::system::system_error(asio::error::connection_refused);
              co_return;
          }) == health::refused);
}

TEST_CASE("check: an IPv6 address in a URL needs no port", "[detector][asio]")
{
    auto const target = detail::check_target::parse("http://[::1]/health");
    CHECK(to_string(target.at) == "[::1]:80");
    CHECK(target.path == "/health");
}

TEST_CASE("check: what is no target", "[detector][asio]")
{
    asio::io_context io;
    for (auto const* const bad : {"", "db", "db:x", "db:99999", "ftp://db:21", "http://db/a b"})
        CHECK_THROWS_AS(async_check(io, bad), std::invalid_argument);
    CHECK_THROWS_WITH(async_check(io, "http://ann:sesame@db/up?token=sesame"),
                      Catch::Matchers::StartsWith("'http://***@db/up?***' "));
    CHECK_THROWS_AS(async_check(io, "db:1", {0, 1ms}), std::invalid_argument);
    CHECK_THROWS_AS(async_check(io, "db:1", {1, 0ms}), std::invalid_argument);
}

TEST_CASE("check: a prober's answers count as heartbeats", "[detector][sim]")
{
    using world = simulation::world;
    simulation::cluster machines(1);
    struct service {
        explicit service(world const& w) : a(w)
        {
            error_code ec;
            a.open({asio::ip::address_v4::any(), 5432}, ec);
            accept();
        }
        void accept()
        {
            a.async_accept([this](error_code ec, world::stream) {
                if (!ec)
                    accept();
            });
        }
        world::acceptor a;
    };
    machines.add("database", [](world const& w) { return std::make_shared<service>(w); });
    std::vector<peer_change> seen;
    struct watching {
        watching(world const& w, std::string const& target, std::vector<peer_change>& to)
            : watcher(w),
              probes(w, {.interval = 100ms,
                         .check = {1, 50ms},
                         .on_result =
                             [this](node_id n, check_result const& r) {
                                 if (r.alive())
                                     watcher.hear(n);
                             }}),
              events(to)
        {
            watcher.open();
            watcher.add_peer(7);
            probes.add(7, target);
            wait();
        }
        void wait()
        {
            watcher.async_wait_event([this](error_code ec, peer_event const& e) {
                if (ec)
                    return;
                events.push_back(e.change);
                wait();
            });
        }
        basic_detector<phi_accrual, world> watcher;
        prober probes;
        std::vector<peer_change>& events;
    };
    machines.add("watcher", [&](world const& w) {
        return std::make_shared<watching>(w, machines.address("database").to_string() + ":5432",
                                          seen);
    });
    machines.run_for(10s);
    CHECK(seen == std::vector{peer_change::up});
    machines.crash("database");
    machines.run_for(5s);
    CHECK(seen == std::vector{peer_change::up, peer_change::suspect, peer_change::down});
    machines.restart("database");
    machines.run_for(5s);
    CHECK(seen.back() == peer_change::up);
}

namespace {

using sim = simulation::world;

struct taker { ///< Of connections.
    explicit taker(sim const& w) : a(w)
    {
        error_code ec;
        a.open({asio::ip::address_v4::any(), 5432}, ec);
        accept();
    }
    void accept()
    {
        a.async_accept([this](error_code ec, sim::stream) {
            if (!ec)
                accept();
        });
    }
    sim::acceptor a;
};

} // namespace

TEST_CASE("check: a server is alive if it is at one of its name's addresses", "[detector][sim]")
{
    simulation::cluster machines(1);
    for (auto const* const name : {"silent", "well"})
        machines.add(name, [](sim const& w) { return std::make_shared<taker>(w); });
    machines.add("empty", [](sim const&) {});
    std::optional<any_world> here;
    machines.add("client", [&](sim const& w) { here = detail::world_for_checks(w); });
    machines.isolate("silent");
    auto const ask = [&](std::vector<std::string> const& names) {
        named_streams::endpoints all;
        for (auto const& n : names)
            all.emplace_back(machines.address(n), 5432);
        auto const world = here->with(std::make_shared<named_streams>(here->streams(), all));
        std::optional<check_result> r;
        async_check(world, "db.test:5432", {.attempts = 2, .timeout = 300ms},
                    [&](error_code, check_result found) { r = found; });
        machines.run_for(5s);
        return r.value();
    };
    CHECK(ask({"well"}).alive());
    CHECK(ask({"empty", "well"}).alive());
    auto const late = ask({"silent", "empty", "well"});
    CHECK(late.alive());
    CHECK(late.attempts == 1);
    CHECK(ask({"empty", "empty"}).found == health::refused);
    CHECK(ask({"silent", "empty"}).found == health::silent);
    here.reset();
}

namespace {

struct speaker { ///< Sends its text to the first client, and keeps the connection.
    speaker(sim const& w, std::string t) : a(w), said(std::move(t))
    {
        error_code failed;
        a.open({asio::ip::address_v4::any(), 80}, failed);
        a.async_accept([this](error_code ec, sim::stream s) {
            if (ec)
                return;
            client.emplace(std::move(s));
            asio::async_write(*client, asio::buffer(said), [](error_code, std::size_t) {});
        });
    }
    sim::acceptor a;
    std::string said;
    std::optional<sim::stream> client;
};

} // namespace

TEST_CASE("check: an interim HTTP status is not the answer", "[detector][sim]")
{
    auto const ask = [](std::string const& said) {
        std::optional<check_result> r;
        simulation::cluster machines(1);
        machines.add("server", [&](sim const& w) { return std::make_shared<speaker>(w, said); });
        machines.add("client", [](sim const&) {});
        auto const client = machines.world_of("client");
        async_check(client, "http://" + machines.address("server").to_string(), {1, 2s},
                    [&](error_code, check_result found) { r = found; });
        machines.run_for(5s);
        return r.value();
    };
    std::string const interim =
        "HTTP/1.1 100 Continue\n\nHTTP/1.1 103 Early Hints\r\nLink: " + std::string(1000, 'x') +
        "\r\n\r\n";
    auto const well = ask(interim + "HTTP/1.1 200 OK\r\n\r\n");
    CHECK(well.alive());
    CHECK(well.http_status == 200);
    CHECK(text(ask(interim + "HTTP/1.1 503 Busy\r\n\r\n")) == "unwell: answers 503");
    CHECK(ask(interim).found == health::silent);
}

TEST_CASE("check: a function that throws before it returns its operation", "[detector][sim]")
{
    simulation::cluster machines(1);
    machines.add("client", [](sim const&) {});
    auto const here = machines.world_of("client");
    std::function<asio::awaitable<void>()> const f = []() -> asio::awaitable<void> {
        throw std::runtime_error("no connection");
    };
    std::optional<check_result> r;
    async_check(here, f, {3, 200ms}, [&](error_code, check_result found) { r = found; });
    machines.run_for(5s);
    REQUIRE(r);
    CHECK(r->found == health::unreachable);
    CHECK(r->attempts == 3);
}

TEST_CASE("check: one that was cancelled begins no further attempt", "[detector][sim]")
{
    simulation::cluster machines(1);
    machines.add("client", [](sim const&) {});
    auto const here = machines.world_of("client");
    int calls = 0;
    std::function<asio::awaitable<void>()> const f = [&]() -> asio::awaitable<void> {
        ++calls;
        throw std::runtime_error("no connection");
    };
    asio::cancellation_signal stop;
    std::optional<error_code> ended;
    async_check(here, f, {3, 200ms},
                asio::bind_cancellation_slot(stop.slot(),
                                             [&](error_code ec, check_result) { ended = ec; }));
    machines.run_for(100ms);
    stop.emit(asio::cancellation_type::terminal);
    machines.run_for(5s);
    CHECK(ended == asio::error::operation_aborted);
    CHECK(calls == 1);
}

TEST_CASE("check: whoever answers is asked in time, however many do not", "[detector][sim]")
{
    simulation::cluster machines(1);
    for (auto const* const name : {"near", "far"})
        machines.add(name, [](sim const& w) { return std::make_shared<taker>(w); });
    int near = 0, far = 0;
    machines.add("watcher", [&](sim const& w) {
        auto probes = std::make_shared<prober>(
            w, prober_options{.check = {1, 1s},
                              .running_max = 4,
                              .on_result = [&](node_id n, auto&) { ++(n == 0 ? near : far); }});
        for (node_id n = 0; n != 50; ++n)
            probes->add(n, machines.address(n == 0 ? "near" : "far").to_string() + ":5432");
        return probes;
    });
    machines.run_for(5s);
    machines.isolate("far");
    machines.run_for(2s);
    near = far = 0;
    machines.run_for(20s);
    CHECK(near >= 19);
    CHECK(far >= 60); // Four at a time, for a second each.
    CHECK(far <= 90);
}

TEST_CASE("heartbeats: three nodes with one set of options see one go", "[detector][sim]")
{
    using world = simulation::world;
    using node = basic_heartbeats<phi_accrual, world>;
    simulation::cluster machines(1);
    std::vector<heartbeat_peer> all;
    std::vector<std::weak_ptr<node>> nodes(4);
    for (node_id id = 1; id <= 3; ++id)
        machines.add(std::to_string(id), [&, id](world const& w) {
            auto n = std::make_shared<node>(
                w, node::options_type{.cluster = 1, .node = id, .peers = all});
            n->open();
            nodes[id] = n;
            return n;
        });
    for (node_id id = 1; id <= 3; ++id)
        all.push_back({id, {machines.address(std::to_string(id)), 7100}});
    for (auto const* const id : {"1", "2", "3"}) { // Now they know each other.
        machines.crash(id);
        machines.restart(id);
    }
    machines.run_for(3s);
    for (node_id id = 1; id <= 3; ++id)
        for (node_id other = 1; other <= 3; ++other)
            CHECK(nodes[id].lock()->status(other) ==
                  (id == other ? std::nullopt : std::optional(peer_status::up)));
    nodes[2].lock()->leave();
    machines.run_for(100ms);
    CHECK(nodes[1].lock()->status(2) == peer_status::down);
    CHECK(nodes[2].lock()->status(1) == peer_status::up);
    CHECK(nodes[3].lock()->remove_peer(1));
    CHECK(nodes[3].lock()->add_peer(7)); // It sends nothing, and is heard all the same.
    nodes[3].lock()->hear(7);
    CHECK(nodes[3].lock()->status(7) == peer_status::up);
    machines.crash("1");
    machines.run_for(5s);
    CHECK(nodes[2].lock()->status(1) == peer_status::down);
}

namespace {

struct slow_names final : detail::streams_inside { ///< Answers lookups when the test says so.
    explicit slow_names(std::shared_ptr<streams_inside const> s) : below(std::move(s)) {}
    void resolve(std::string const&, std::string const&,
                 std::unique_ptr<detail::resolve_operation> o) const override
    {
        waiting.push_back(std::move(o));
    }
    void answer(error_code ec, named_streams::endpoints const& found)
    {
        for (auto& o : std::exchange(waiting, {})) {
            o->result = found;
            auto const on = o->executor;
            detail::run_on(on, [o = std::move(o), ec]() mutable { o.release()->complete(ec); });
        }
    }
    std::unique_ptr<detail::stream_inside> make_stream() const override
    {
        return below->make_stream();
    }
    std::unique_ptr<detail::acceptor_inside> make_acceptor() const override { return nullptr; }

    std::shared_ptr<streams_inside const> below;
    mutable std::vector<std::unique_ptr<detail::resolve_operation>> waiting;
};

} // namespace

TEST_CASE("check: a prober does not blame a server for slow DNS", "[detector][sim]")
{
    simulation::cluster machines(1);
    machines.add("well", [](sim const& w) { return std::make_shared<taker>(w); });
    machines.add("empty", [](sim const&) {});
    machines.add("client", [](sim const&) {});
    auto const client = detail::world_for_checks(machines.world_of("client"));
    auto const dns = std::make_shared<slow_names>(client.streams());
    std::optional<health> last;
    prober probes(client.with(std::shared_ptr<detail::streams_inside const>(dns)),
                  {.on_result = [&](node_id, check_result const& r) { last = r.found; }});
    probes.add(7, "db.test:5432");
    machines.run_for(3s);
    auto const after_answer = [&](error_code ec, named_streams::endpoints const& found) {
        dns->answer(ec, found);
        last.reset();
        machines.run_for(3s);
        return last;
    };
    asio::ip::tcp::endpoint const well(machines.address("well"), 5432),
        empty(machines.address("empty"), 5432);
    CHECK(after_answer({}, {well}) == health::alive);
    CHECK(after_answer(asio::error::host_not_found_try_again, {}) == health::alive);
    CHECK(after_answer({}, {empty}) == health::refused);
    CHECK(after_answer({}, {empty, well}) == health::alive);
    CHECK(after_answer(asio::error::host_not_found, {}) == health::silent);
    dns->waiting.clear();
}
