// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* Run by etcd_servers.sh, which has started three members of a real etcd. Their processes are in the files 1.pid to 3.pid here.
 */

#include "coordination_suite.hpp"
#include "support/catch.hpp"
#include <perdure/replicated/etcd.hpp>
#include <perdure/replicated/tls.hpp>
#include <perdure/world/system_world.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/write.hpp>

#include <array>
#include <chrono>
#include <cstdlib>
#include <fstream>
#include <functional>
#include <memory>
#include <optional>
#include <signal.h>
#include <string>
#include <sys/types.h>
#include <utility>
#include <vector>

using namespace perdure;
using namespace coordination_suite;
using asio::ip::tcp;

namespace {

unsigned port_of(unsigned member)
{
    return static_cast<unsigned>(std::atoi(std::getenv("PERDURE_ETCD_PORT"))) + 2 * member - 2;
}

/// Leads to a member until it is cut; then bytes go nowhere, and nobody is told.
class wire {
public:
    wire(asio::io_context& io, unsigned to)
        : io_(io), door_(io, {asio::ip::address_v4::loopback(), 0}), to_(to)
    {
        asio::co_spawn(io, serve(), asio::detached);
    }
    std::string address() { return "127.0.0.1:" + std::to_string(door_.local_endpoint().port()); }
    void cut() { cut_ = true; }

private:
    using socket = std::shared_ptr<tcp::socket>;

    asio::awaitable<void> serve()
    {
        for (;;) {
            auto const near =
                std::make_shared<tcp::socket>(co_await door_.async_accept(asio::use_awaitable));
            auto const far = std::make_shared<tcp::socket>(io_);
            tcp::endpoint const member(asio::ip::address_v4::loopback(),
                                       static_cast<std::uint16_t>(port_of(to_)));
            co_await far->async_connect(member, asio::use_awaitable);
            asio::co_spawn(io_, carry(near, far), asio::detached);
            asio::co_spawn(io_, carry(far, near), asio::detached);
        }
    }
    asio::awaitable<void> carry(socket from, socket to)
    {
        std::array<char, 4096> bytes;
        for (;;) {
            error_code ec;
            auto const n = co_await from->async_read_some(
                asio::buffer(bytes), asio::redirect_error(asio::use_awaitable, ec));
            if (cut_)
                continue; // Also that one side has ended.
            if (ec)
                break;
            co_await asio::async_write(*to, asio::buffer(bytes.data(), n), asio::use_awaitable);
        }
        error_code ignored;
        to->shutdown(tcp::socket::shutdown_both, ignored);
    }

    asio::io_context& io_;
    tcp::acceptor door_;
    unsigned to_;
    bool cut_ = false;
};

struct group final : clients {
    group()
    {
        for (unsigned member = 1; member <= 3; ++member)
            members.push_back("127.0.0.1:" + std::to_string(port_of(member)));
        for (auto& c : processes)
            c.emplace(io, etcd_options{.members = members});
    }
    any_coordination& at(unsigned id) override { return *processes[id - 1]; }
    void close(unsigned id, std::function<void(error_code)> done) override
    {
        processes[id - 1]->async_close(std::move(done));
    }
    bool run_until(std::function<bool()> reached, std::chrono::nanoseconds limit) override
    {
        auto const end = std::chrono::steady_clock::now() + limit;
        while (!reached()) {
            if (std::chrono::steady_clock::now() >= end)
                return false;
            io.restart();
            io.run_one_for(std::chrono::milliseconds(5));
        }
        return true;
    }

    /// Asks a member what perdure::etcd does not.
    detail::json::object ask(unsigned member, std::string const& path,
                             detail::json::object const& request, std::string const& user = {})
    {
        detail::host_port const at{"127.0.0.1", static_cast<std::uint16_t>(port_of(member))};
        system_world const world(io);
        detail::etcd_gateway one(detail::erase(world).with(detail::erase_streams(world)),
                                 {{at}, user, "secret", 5s, 5s});
        std::optional<detail::etcd_response> told;
        asio::co_spawn(
            io, one.call(path, request, system_world(io).now() + 5s),
            [&](std::exception_ptr const&, detail::etcd_response a) { told = std::move(a); });
        REQUIRE(run_until([&] { return told.has_value(); }, 10s));
        REQUIRE(!told->ec);
        return told->body;
    }
    unsigned leader()
    {
        for (unsigned member = 1;; member = member % 3 + 1) {
            auto const status = ask(member, "/v3/maintenance/status", {});
            if (detail::text_in(status, "leader") ==
                detail::text_in(detail::object_in(status, "header"), "member_id"))
                return member;
        }
    }
    static void signal(unsigned member, int what)
    {
        pid_t process = 0;
        std::ifstream(std::to_string(member) + ".pid") >> process;
        REQUIRE(process > 0);
        REQUIRE(::kill(process, what) == 0);
    }
    static void restart(unsigned member)
    {
        auto const command =
            '"' + std::string(std::getenv("PERDURE_ETCD")) + "\" member " + std::to_string(member);
        REQUIRE(std::system(command.c_str()) == 0);
    }

    asio::io_context io;
    std::vector<std::string> members;
    std::array<std::optional<etcd>, 3> processes;
};

} // namespace

TEST_CASE("etcd, real: does what every coordination does")
{
    check([] { return std::make_unique<group>(); });
}

TEST_CASE("etcd, real: the leader is killed, and the next one frozen")
{
    group g;
    auto const held = g.lock(1, "faults/held", 8s);
    REQUIRE(g.ends(held));
    auto const waits = g.lock(2, "faults/held", 8s);
    auto const change = g.watch(3, "faults/seen", g.set(3, "faults/other", ""));
    counting all(g);
    g.run_for(500ms);

    auto const killed = g.leader();
    g.signal(killed, SIGKILL);
    g.run_for(3s);
    CHECK(held->value.held());
    g.restart(killed);
    g.run_for(1s);

    auto const frozen = g.leader();
    g.signal(frozen, SIGSTOP);
    g.run_for(3s);
    CHECK(held->value.held());
    CHECK(!waits->ec);
    g.signal(frozen, SIGCONT);
    g.run_for(1s);
    CHECK(all.end() > 50);

    CHECK(!change->ec);
    g.set(1, "faults/seen", "1");
    REQUIRE(g.ends(change, 12s));
    CHECK(change->value.values.size() == 1);
    CHECK(held->value.held());
    held->value = {};
    REQUIRE(g.ends(waits));
    CHECK(waits->value.held());
}

TEST_CASE("etcd, real: who watches from a compacted revision is told what there is")
{
    group g;
    auto const first = g.set(1, "compacted/a", "1");
    auto const last = g.set(1, "compacted/a", "2");
    g.set(1, "compacted/b", "1");
    g.ask(1, "/v3/kv/compaction", {{"revision", std::to_string(last + 1)}, {"physical", true}});
    auto const now = g.watch(2, "compacted/", first);
    REQUIRE(g.ends(now, 2s));
    CHECK(now->value.values.size() == 2);
    auto const next = g.watch(2, "compacted/", now->value.revision);
    CHECK(!g.ends(next, 300ms));
    g.set(1, "compacted/a", "3");
    REQUIRE(g.ends(next, 1s));
    CHECK(next->value.values[0].value == "3");
}

TEST_CASE("etcd, real: a value that is too large is refused")
{
    group g;
    // A member needs long to read such a value. Asking the next one meanwhile would slow both.
    g.processes[0].emplace(g.io,
                           etcd_options{.members = g.members, .silence_max = 60s, .patience = 60s});
    for (std::size_t const bytes : {1'700'000, 2'500'000}) { // It has two limits.
        auto const o = g.begin<std::uint64_t>(1, [&](any_coordination& m, auto done) {
            m.async_set("large", std::string(bytes, 'x'), {}, done);
        });
        REQUIRE(g.ends(o, 60s));
        CHECK(*o->ec == errc::too_large);
    }
}

TEST_CASE("etcd, real: one with users wants to know who asks")
{
    group g;
    g.ask(1, "/v3/auth/role/add", {{"name", "root"}});
    g.ask(1, "/v3/auth/user/add", {{"name", "root"}, {"password", "secret"}});
    g.ask(1, "/v3/auth/user/grant", {{"user", "root"}, {"role", "root"}});
    g.ask(1, "/v3/auth/enable", {});
    auto const told = [&](unsigned id) {
        auto const o = g.begin<std::uint64_t>(
            id, [](any_coordination& m, auto done) { m.async_set("users/a", "1", {}, done); });
        REQUIRE(g.ends(o));
        return *o->ec;
    };
    CHECK(told(1) == boost::system::errc::permission_denied);
    g.processes[1].emplace(g.io,
                           etcd_options{.members = g.members, .user = "root", .password = "wrong"});
    CHECK(told(2) == boost::system::errc::permission_denied);
    g.processes[2].emplace(
        g.io, etcd_options{.members = g.members, .user = "root", .password = "secret"});
    CHECK(told(3) == error_code());

    // A token becomes invalid when users have changed.
    auto const change = g.watch(3, "users/", g.get(3, "users/a").revision);
    g.ask(1, "/v3/auth/user/add", {{"name", "other"}, {"password", "secret"}}, "root");
    CHECK(told(3) == error_code());
    REQUIRE(g.ends(change));
    CHECK(!*change->ec);

    // The keys of its program, and that of the marks, are all that a user needs.
    g.ask(1, "/v3/auth/role/add", {{"name", "program"}}, "root");
    for (std::string const prefix : {"users/", "perdure/"}) {
        auto right = detail::keys_under(prefix);
        right["permType"] = "READWRITE";
        g.ask(1, "/v3/auth/role/grant", {{"name", "program"}, {"perm", right}}, "root");
    }
    g.ask(1, "/v3/auth/user/grant", {{"user", "other"}, {"role", "program"}}, "root");
    g.processes[0].emplace(
        g.io, etcd_options{.members = g.members, .user = "other", .password = "secret"});
    auto const lease = g.begin<coordination_lease>(
        1, [](any_coordination& m, auto done) { m.async_lease(2s, done); });
    auto const lock = g.lock(1, "users/lock", 2s);
    auto const other = g.watch(1, "others/", 1);
    REQUIRE((g.ends(lease) && g.ends(lock) && g.ends(other)));
    CHECK(*other->ec == boost::system::errc::permission_denied);
    g.run_for(5s);
    CHECK(lease->value.held());
    CHECK(lock->value.held());
    g.ask(1, "/v3/auth/disable", {}, "root");
    g.processes[0].emplace(g.io, etcd_options{.members = g.members});
    CHECK(told(1) == error_code());
}

TEST_CASE("etcd, real: over TLS, both sides show a certificate")
{
    group g;
    auto const told = [&](std::string const& host, tls_files const& files) {
        g.processes[0].emplace(g.io, etcd_options{.members = {host + std::to_string(port_of(4))},
                                                  .security = tls(files)});
        auto const o = g.begin<std::uint64_t>(
            1, [](any_coordination& m, auto done) { m.async_set("tls/a", "1", {}, done); });
        REQUIRE(g.ends(o, 5s));
        return o->ec->message();
    };
    tls_files const client{"tls/client.pem", "tls/client.key", "tls/authority.pem"};
    CHECK(told("https://localhost:", client) == error_code().message());
    CHECK(g.get(1, "tls/a").value == "1");
    auto const held = g.lock(1, "tls/held", 5s);
    REQUIRE(g.ends(held));
    auto const change = g.watch(1, "tls/a", g.get(1, "tls/a").revision);
    CHECK(!g.ends(change, 100ms));
    g.set(1, "tls/a", "2");
    REQUIRE(g.ends(change));
    CHECK(held->value.held());

    auto const refused = told("localhost:", {.authorities = client.authorities});
    CAPTURE(refused);
    CHECK(refused.find("certificate") != std::string::npos);
    CHECK(told("127.0.0.1:", client).find("certificate verify failed") != std::string::npos);
    auto stranger = client;
    stranger.authorities = "tls/stranger.pem";
    CHECK(told("localhost:", stranger).find("certificate verify failed") != std::string::npos);
}

TEST_CASE("etcd, real: a holder that dies or is cut off is followed, and not before it knows")
{
    group g;
    auto dead = g.lock(1, "left/dead", 2s);
    REQUIRE(g.ends(dead));
    auto const after = g.lock(2, "left/dead", 2s);
    g.run_for(1s);
    g.processes[0].reset(); // Without a word, as in a crash.
    dead->value = {};
    CHECK(!g.ends(after, 1300ms));

    std::vector<std::unique_ptr<wire>> wires;
    etcd_options o{.members = {}};
    for (unsigned member = 1; member <= 3; ++member)
        o.members.push_back(wires.emplace_back(std::make_unique<wire>(g.io, member))->address());
    g.processes[0].emplace(g.io, o);
    auto const a = g.lock(1, "left/cut", 3s);
    REQUIRE(g.ends(a));
    auto const b = g.lock(3, "left/cut", 3s);
    std::optional<bool> held_by_other;
    a->value.async_lost([&](error_code) { held_by_other = b->ec.has_value(); });
    g.run_for(2s);
    for (auto const& w : wires)
        w->cut();
    REQUIRE(g.ends(b));
    CHECK(held_by_other == false);
    CHECK(!a->value.held());
    CHECK(b->value.epoch() > a->value.epoch());
    REQUIRE(g.ends(after));
    CHECK(after->value.held());
}
