// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* Run by etcd_servers.sh, which has started three members of a real etcd. Their processes are in the files 1.pid to 3.pid here.
 */

#include "replicated/coordination/coordination_suite.hpp"
#include "sharded/local_nodes.hpp"
#include "support/catch.hpp"
#include "support/depth.hpp"
#include <perdure/replicated/etcd.hpp>
#include <perdure/replicated/tls.hpp>
#include <perdure/secret.hpp>
#include <perdure/world/system_world.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/write.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdlib>
#include <fstream>
#include <functional>
#include <memory>
#include <optional>
#include <signal.h>
#include <string>
#include <string_view>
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
    /// Cuts it after it has carried this text.
    void cut_after(std::string text) { last_text_ = std::move(text); }
    bool is_cut() const { return cut_; }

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
            if (cut_ && ec)
                co_return; // The other side does not learn of the end.
            if (cut_)
                continue;
            if (ec)
                break;
            std::string_view const text(bytes.data(), n);
            cut_ = !last_text_.empty() && text.find(last_text_) != text.npos;
            co_await asio::async_write(*to, asio::buffer(bytes.data(), n), asio::use_awaitable);
        }
        error_code ignored;
        to->shutdown(tcp::socket::shutdown_both, ignored);
    }

    asio::io_context& io_;
    tcp::acceptor door_;
    unsigned to_;
    std::string last_text_;
    bool cut_ = false;
};

struct group final : clients, servers {
    /// With a user, etcd asks for its password.
    explicit group(std::string const& user = {})
    {
        lease_time = thorough() ? 8s : 120s;
        soon = thorough() ? 4s : 20s;
        hold_time = thorough() ? 10s : 300ms;
        for (unsigned member = 1; member <= 3; ++member)
            members.push_back("127.0.0.1:" + std::to_string(port_of(member)));
        static bool has_root = false;
        if (!std::exchange(has_root, true)) {
            ask(1, "/v3/auth/role/add", {{"name", "root"}});
            ask(1, "/v3/auth/user/add", {{"name", "root"}, {"password", "secret"}});
            ask(1, "/v3/auth/user/grant", {{"user", "root"}, {"role", "root"}});
        }
        ask(1, "/v3/kv/deleterange", detail::keys_under(""));
        require_users(!user.empty());
        for (auto& c : processes) { // Each begins with another member.
            c.emplace(io,
                      etcd_options{
                          .members = members, .user = user, .password = "secret", .patience = 60s});
            std::ranges::rotate(members, members.begin() + 1);
        }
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
                             detail::json::object const& request)
    {
        detail::host_port const at{"127.0.0.1", static_cast<std::uint16_t>(port_of(member))};
        system_world const world(io);
        detail::etcd_gateway one(detail::erase(world).with(detail::erase_streams(world)),
                                 {{at}, "root", "secret", 30s, 30s});
        std::optional<detail::etcd_response> told;
        asio::co_spawn(
            io, one.call(path, request, system_world(io).now() + 30s),
            [&](std::exception_ptr const&, detail::etcd_response a) { told = std::move(a); });
        REQUIRE(run_until([&] { return told.has_value(); }, 60s));
        CAPTURE(path, detail::json::serialize(told->body));
        REQUIRE(!told->ec);
        return told->body;
    }
    /// Returns when all members have applied the change.
    void require_users(bool on)
    {
        ask(1, on ? "/v3/auth/enable" : "/v3/auth/disable", {});
        for (unsigned member = 2; member <= 3; ++member)
            ask(member, "/v3/kv/range", detail::keys_under("nothing"));
    }
    void compact(std::uint64_t revision) override
    {
        ask(1, "/v3/kv/compaction", {{"revision", std::to_string(revision)}, {"physical", true}});
    }
    void act(unsigned member, action what) override
    {
        if (what == action::restart)
            return restart(member);
        signal(member, what == action::kill ? SIGKILL : what == action::freeze ? SIGSTOP : SIGCONT);
    }
    unsigned leader() override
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

struct shard_total {
    long value = 0;
    long apply(long by) { return value += by; }
    void serialize(auto& archive, unsigned) { archive& value; }
    static constexpr bool exactly_once = true;
};

} // namespace

TEST_CASE("etcd, real: does what every coordination does")
{
    std::string const user = GENERATE("", "root");
    CAPTURE(user);
    check([&] { return std::make_unique<group>(user); });
}

TEST_CASE("etcd, real: keeps its promises while servers fail")
{
    check_faults([] { return std::make_unique<group>("root"); });
}

TEST_CASE("etcd, real: a write without an answer does not return after an erasure")
{
    group g;
    wire w(g.io, 1);
    w.cut_after("request_range\":{\"key"); // The end of a write.
    g.processes[0].emplace(
        g.io,
        etcd_options{.members = {w.address(), g.members[1]}, .silence_max = 2s, .patience = 60s});
    auto const write = g.swap(1, "job", coordination_command::any, "1");
    while (g.get(2, "job").revision == 0 && !write->ec)
        g.run_for(10ms);
    auto const revision = g.get(2, "job").revision;
    CHECK(g.erase(2, "job") != 0);
    REQUIRE(g.ends(write));
    CHECK((w.is_cut() || !thorough())); // On a busy machine, the client may have left that member.
    CHECK(write->value == revision);
    CHECK(g.get(2, "job").revision == 0);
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

TEST_CASE("etcd, real: a watch may have missed more bytes than a response holds", "[timed]")
{
    group g;
    g.processes[0].emplace(g.io,
                           etcd_options{.members = g.members, .silence_max = 60s, .patience = 60s});
    auto const seen = g.set(1, "routes", "");
    std::uint64_t last = 0;
    for (int i = 0; i != 52; ++i)
        last = g.set(1, "routes", std::string(1'000'000, 'x'));
    auto const change = g.watch(1, "routes", seen);
    REQUIRE(g.ends(change, 60s));
    CHECK(*change->ec == error_code());
    CHECK(change->value.revision >= last);
    g.erase(1, "routes");
}

TEST_CASE("etcd, real: a quiet watch continues from a later revision", "[timed]")
{
    group g;
    g.set(2, "quiet/a", "1");
    auto const seen = g.set(2, "quiet/b", "1");
    g.set(2, "other", "1");
    wire w(g.io, 1);
    w.cut_after(R"("start_revision":")" + std::to_string(g.set(2, "other", "2")));
    g.processes[0].emplace(
        g.io,
        etcd_options{.members = {w.address(), g.members[1]}, .silence_max = 2s, .patience = 2s});
    auto const change = g.watch(1, "quiet/", seen);
    REQUIRE(g.run_until([&] { return w.is_cut(); }, 60s));
    CHECK(!change->ec);
    g.erase(2, "quiet/a"); // The stream is dead, so a later one must report this.
    REQUIRE(g.ends(change, 60s));
    CHECK(*change->ec == error_code());
    CHECK(change->value.values.size() == 1);
}

TEST_CASE("etcd, real: one with users wants to know who asks")
{
    group g;
    // A program may have its password before etcd asks for it.
    g.processes[2].emplace(
        g.io, etcd_options{.members = g.members, .user = "root", .password = "secret"});
    g.set(3, "users/a", "0");
    g.require_users(true);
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
    CHECK(told(3) == error_code());

    // A token becomes invalid when users have changed.
    auto const change = g.watch(3, "users/", g.get(3, "users/a").revision);
    g.ask(1, "/v3/auth/user/add", {{"name", "other"}, {"password", "secret"}});
    CHECK(told(3) == error_code());
    REQUIRE(g.ends(change));
    CHECK(!*change->ec);

    // The keys of its program, and that of the marks, are all that a user needs.
    g.ask(1, "/v3/auth/role/add", {{"name", "program"}});
    for (std::string const prefix : {"users/", "perdure/last-change"}) {
        auto right = detail::keys_under(prefix);
        right["permType"] = "READWRITE";
        g.ask(1, "/v3/auth/role/grant", {{"name", "program"}, {"perm", right}});
    }
    g.ask(1, "/v3/auth/user/grant", {{"user", "other"}, {"role", "program"}});
    g.processes[0].emplace(
        g.io, etcd_options{.members = g.members, .user = "other", .password = "secret"});
    auto const lease = g.begin<coordination_lease>(
        1, [](any_coordination& m, auto done) { m.async_lease(6s, done); });
    auto const lock = g.lock(1, "users/lock", 6s);
    auto const other = g.watch(1, "others/", 1);
    REQUIRE((g.ends(lease) && g.ends(lock) && g.ends(other)));
    CHECK(*other->ec == boost::system::errc::permission_denied);
    g.run_for(6s);
    CHECK(lease->value.held());
    CHECK(lock->value.held());
    g.require_users(false);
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
        REQUIRE(g.ends(o));
        return o->ec->message();
    };
    tls_files const client{"tls/client.pem", "tls/client.key", "tls/authority.pem"};
    CHECK(told("https://localhost:", client) == error_code().message());
    CHECK(g.get(1, "tls/a").value == "1");
    auto const held = g.lock(1, "tls/held");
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

TEST_CASE("etcd, real: a secret is refused, and a trusted network means no TLS")
{
    group g;
    std::ofstream("service.secret") << std::string(32, 's');
    etcd_options o{.members = {"http://127.0.0.1:" + std::to_string(port_of(1))},
                   .security = secret("service.secret")};
    CHECK_THROWS_WITH(g.processes[0].emplace(g.io, o),
                      Catch::StartsWith("etcd_options::security is a secret; certificates"));
    o.security = trusted_network();
    g.processes[0].emplace(g.io, o);
    g.set(1, "trusted/a", "1");
    CHECK(g.get(1, "trusted/a").value == "1");
}

TEST_CASE("etcd, real: a holder that dies or is cut off is followed, and not before it knows",
          "[timed]")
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

TEST_CASE("etcd, real: keeps the map of a sharded state, whose calls do not need it")
{
    group g;
    sharded_tests::local_nodes<shard_total, long> nodes(g.io, 3);
    auto const start = [&](member_id id) {
        nodes.options.coordination = &g.at(1 + id % 3);
        nodes.start(id);
    };
    long rounds = 0;
    auto const call_all_shards = [&](member_id on) {
        ++rounds;
        for (std::uint32_t n = 0; n != nodes.options.shards; ++n)
            CHECK(nodes.run<long>(nodes[on].async_execute(shard_key::of_shard(n), 1L)) ==
                  std::pair(error_code(), rounds));
    };
    for (member_id id = 1; id <= 4; ++id)
        start(id);
    call_all_shards(1);
    auto const map = g.get(1, "perdure/map");
    REQUIRE(map.revision != 0);
    REQUIRE(!nodes.run(nodes[2].async_add_node(nodes.place(4))).first);

    for (unsigned member = 1; member <= 3; ++member)
        g.act(member, servers::action::freeze);
    nodes.await([&] { return !nodes[2].status().current; });
    start(2);
    call_all_shards(2);
    for (unsigned member = 1; member <= 3; ++member)
        g.act(member, servers::action::thaw);

    // An operator restores etcd from a backup, which does not have node 4.
    g.set(1, "perdure/map", map.value);
    REQUIRE(!nodes.run(nodes[3].async_drain(1)).first);
    nodes.kill(1);
    call_all_shards(4);
    for (auto const& shard : nodes[3].status().shards)
        CHECK(shard.voters == std::vector<member_id>{2, 3, 4});
}
