// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "replicated/coordination/coordination_search.hpp"
#include "replicated/coordination/coordination_suite.hpp"
#include "replicated/coordination/etcd_stand_in.hpp"
#include "support/catch.hpp"
#include "support/named_streams.hpp"
#include "support/thrown.hpp"
#include <perdure/replicated/etcd.hpp>
#include <perdure/world/system_world.hpp>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

using namespace perdure;
using namespace coordination_suite;
using etcd_stand_in::mishap;

namespace {

using client = basic_etcd<simulation::world>;

/// Three clients of an etcd whose members are d, e and f.
struct group final : machines_with_servers {
    explicit group(std::uint64_t seed, etcd_options o = {})
        : machines_with_servers(seed, 6), stored([this] { return machines.now(); })
    {
        o.members.clear();
        for (unsigned id = 4; id <= 6; ++id)
            o.members.push_back(machines.address(name(id)).to_string() + ":2379");
        for (unsigned id = 4; id <= 6; ++id)
            machines.add(name(id), [this, id](simulation::world const& w) {
                auto m = std::make_shared<etcd_stand_in::member>(
                    w, of_other_cluster.contains(id) ? other : stored,
                    [this, id](std::string const&) { return draw(id); });
                asio::co_spawn(w.get_executor(), m->serve(), asio::detached);
                return m;
            });
        for (unsigned id = 1; id <= 3; ++id)
            machines.add(name(id), [this, id, o](simulation::world const& w) {
                auto c = std::make_shared<client>(w, o);
                clients_[id] = c;
                return c;
            });
    }

    any_coordination& at(unsigned id) override { return *clients_.at(id).lock(); }
    void close(unsigned id, std::function<void(error_code)> done) override
    {
        clients_.at(id).lock()->async_close(std::move(done));
    }

    /// The stand-in has none, so this is the member that the clients use.
    unsigned leader() override { return next_leader_++; }
    void compact(std::uint64_t revision) override { stored.compact(revision); }

    std::function<mishap(unsigned member)> draw = [](unsigned) { return mishap::none; };
    etcd_stand_in::store stored;
    etcd_stand_in::store other{[this] { return machines.now(); }};
    std::set<unsigned> of_other_cluster; ///< These members serve `other` from their next start on.

private:
    unsigned next_leader_ = 4;
    std::map<unsigned, std::weak_ptr<client>> clients_;
};

} // namespace

TEST_CASE("etcd_text: bytes, prefixes and errors are those of the gateway", "[replicated]")
{
    using namespace detail;
    // RFC 4648, section 10.
    for (auto const& [bytes, text] : std::map<std::string, std::string>{{"", ""},
                                                                        {"f", "Zg=="},
                                                                        {"fo", "Zm8="},
                                                                        {"foo", "Zm9v"},
                                                                        {"foob", "Zm9vYg=="},
                                                                        {"fooba", "Zm9vYmE="},
                                                                        {"foobar", "Zm9vYmFy"}}) {
        CHECK(to_base64(bytes) == text);
        CHECK(from_base64(text) == bytes);
    }
    std::string all;
    for (int i = 0; i != 256; ++i)
        all += static_cast<char>(i);
    CHECK(from_base64(to_base64(all)) == all);
    for (auto const* const wrong : {"Zm9v!mFy", "====", "Z", "\xff\xff\xff\xff"})
        CHECK(from_base64(wrong).empty());

    auto const end_of = [](std::string const& prefix) {
        return from_base64(text_in(keys_under(prefix), "range_end"));
    };
    CHECK(end_of("a/") == "a0");
    CHECK(end_of("a\xff\xff") == "b");
    CHECK(end_of("\xff") == std::string(1, '\0'));
    CHECK(end_of("") == std::string(1, '\0'));

    // As 3.4 and 3.7 say it, and endpoints of streams.
    auto const means = [](unsigned status, char const* body) {
        return error_of_etcd(status, json::parse(body).as_object());
    };
    CHECK(
        means(404, R"({"error":"x","message":"etcdserver: requested lease not found","code":5})") ==
        errc::lease_expired);
    CHECK(means(500, R"({"code":2,"message":"context deadline exceeded"})") == errc::unavailable);
    CHECK(means(503, R"({"error":{"grpc_code":14,"http_code":503,"message":"no leader"}})") ==
          errc::unavailable);
    CHECK(means(400, R"({"message":"etcdserver: request is too large","code":3})") ==
          errc::too_large);
    CHECK(means(429, R"({"message":"etcdserver: mvcc: database space exceeded","code":8})") ==
          errc::no_space);
    CHECK(means(429, R"({"message":"grpc: received message larger than max","code":8})") ==
          errc::too_large);
    CHECK(means(429, R"({"message":"etcdserver: too many requests","code":8})") ==
          errc::unavailable);
    CHECK(means(400, R"({"message":"etcdserver: rpc not supported for learner","code":9})") ==
          errc::unavailable);
    CHECK(means(400, R"({"message":"CommonName of client sending a request against gateway"})") ==
          boost::system::errc::permission_denied);
    CHECK(means(401, R"({"message":"etcdserver: invalid auth token","code":16})") ==
          boost::system::errc::permission_denied);
    CHECK(means(503, R"({"message":"transport: authentication handshake failed","code":14})") ==
          errc::unavailable);
    CHECK(means(404, R"({"code":5,"message":"Not Found"})") == boost::system::errc::protocol_error);
    CHECK(means(400, R"({"code":"x","message":7,"error":[]})") ==
          boost::system::errc::protocol_error);
}

TEST_CASE("etcd: options that cannot work are refused", "[replicated]")
{
    boost::asio::io_context io;
    auto const refused = [&](etcd_options const& o) { return test::thrown([&] { etcd(io, o); }); };
    CHECK(refused({.members = {"http://ann:s@same@10.0.0.1:2379"}}) % "'***@10.0.0.1:2379'");
    CHECK(refused({.members = {}}) % "members is empty");
    CHECK(refused({.members = {"https://10.0.0.1:2379"}}) % "'https://10.0.0.1:2379'");
    CHECK(refused({.silence_max = 0s}) % "silence_max is 0 ns");
    CHECK(refused({.patience = 25h}) % "or the longest duration");
    CHECK(refused({.silence_max = (std::chrono::nanoseconds::max)(), .patience = 0s}) %
          "patience is 0 ns");
    etcd(io, {.members = {"http://127.0.0.1:2379", "[::1]:2379", "etcd-1.example:2379"}});
}

TEST_CASE("etcd: object and loop may be destroyed in any order", "[replicated]")
{
    for (bool const loop_first : {false, true}) {
        auto io = std::make_unique<boost::asio::io_context>();
        // It takes connections and never says a word.
        boost::asio::io_context silent;
        boost::asio::ip::tcp::acceptor const door(silent,
                                                  {boost::asio::ip::address_v4::loopback(), 0});
        auto e = std::make_unique<etcd>(
            *io,
            etcd_options{.members = {"127.0.0.1:" + std::to_string(door.local_endpoint().port())}});
        int ended = 0;
        auto const aborted = [&](error_code ec, auto const&) {
            ended += ec == boost::asio::error::operation_aborted;
        };
        for (int i = 0; i != 40; ++i) // Some wait for a connection.
            e->async_get("a", aborted);
        e->async_watch("a", 1, aborted);
        e->async_lock("a", 2s, aborted);
        io->run_for(100ms);
        if (loop_first) {
            io.reset();
            e.reset();
            CHECK(ended == 0);
        } else {
            e.reset();
            io->restart();
            io->run_for(1s);
            CHECK(ended == 42);
            CHECK(io->stopped()); // Nothing is left to do.
        }
    }
}

TEST_CASE("etcd: does what every coordination does", "[replicated][sim]")
{
    std::uint64_t seed = 0;
    check([&] { return std::make_unique<group>(++seed); });
}

TEST_CASE("etcd: keeps its promises while servers fail", "[replicated][sim]")
{
    check_faults([] { return std::make_unique<group>(1); });
}

TEST_CASE("etcd: whoever holds a lock stops, freezes or is cut off", "[replicated][sim]")
{
    group crashing(3), cutting(4), sleeping(5), returning(6);
    a_dead_holder_is_followed(crashing);
    who_is_cut_off_knows_it_first(cutting);
    a_lease_ends_while_its_machine_sleeps(sleeping);
    renewals_and_releases_outlast_outages(returning);
}

TEST_CASE("etcd: one that got older files back is found out", "[replicated][sim]")
{
    group g(5);
    auto const refused = [&](auto const& operation) {
        REQUIRE(g.ends(operation));
        return *operation->ec == errc::acknowledged_data_lost;
    };
    g.set(1, "settings/a", "1");
    auto const copy = g.stored;
    for (int i = 0; i != 5; ++i)
        g.set(1, "settings/a", "2");
    auto lock = g.lock(1, "primary");
    REQUIRE(g.ends(lock));
    auto const epoch = lock->value.epoch();
    lock->value = {};
    auto const newest = g.set(1, "settings/a", "3");
    auto const watches = g.watch(1, "settings/", newest);
    g.run_for(1s);

    for (auto const* const server : {"d", "e", "f"})
        g.machines.crash(server);
    g.stored = copy;
    for (auto const* const server : {"d", "e", "f"})
        g.machines.restart(server);
    CHECK(refused(watches));
    CHECK(refused(g.lock(1, "primary")));
    CHECK(refused(g.watch(2, "settings/", newest))); // A process that knows this revision alone.

    while (g.set(3, "settings/a", "4") <= newest) {
    }
    lock = g.lock(1, "primary");
    REQUIRE(g.ends(lock));
    CHECK(!*lock->ec);
    CHECK(lock->value.epoch() > epoch);
}

TEST_CASE("etcd: another cluster at the address of a member is not used", "[replicated][sim]")
{
    group g(7, {.user = "app"});
    g.stored.token = g.other.token = "token";
    g.other.cluster = 5;
    g.other.revision = 1000;
    auto const revision = g.set(1, "a", "1");
    auto const lock = g.lock(1, "primary");
    REQUIRE(g.ends(lock));
    g.get(2, "a");
    auto const watches = g.watch(2, "a", revision);
    g.run_for(1s);

    g.of_other_cluster = {4};
    g.machines.restart("d");
    CHECK(g.set(1, "a", "2") < 1000);
    REQUIRE(g.ends(watches));
    CHECK(!*watches->ec);
    CHECK(watches->value.revision < 1000);
    g.run_for(10s);
    CHECK(lock->value.held());

    g.of_other_cluster = {4, 5, 6};
    g.machines.restart("e");
    g.machines.restart("f");
    g.run_for(10s);
    CHECK(!lock->value.held());
    auto const refused = g.lock(1, "primary");
    REQUIRE(g.ends(refused, 20s));
    CHECK(*refused->ec == errc::wrong_cluster);
    CHECK(g.other.changes.empty());
    CHECK(g.other.sign_ins == 0);
}

TEST_CASE("etcd: the cost of releasing many locks does not pile up", "[replicated][sim]")
{
    group g(9);
    std::vector<outcome_of<coordination_lease>> locks;
    for (int i = 0; i != 30; ++i) {
        locks.push_back(g.lock(1, "shard " + std::to_string(i), 1h));
        REQUIRE(g.ends(locks.back()));
    }
    SECTION("each is revoked once")
    {
        std::size_t requests = 0;
        g.draw = [&](unsigned) { return ++requests, mishap::none; };
        for (auto const& lock : locks)
            lock->value = {};
        g.run_for(10s);
        CHECK(requests <= 2 * locks.size()); // A new connection also sends a probe.
        CHECK(g.ends(g.lock(2, "shard 29")));
    }
    SECTION("a second close does not end the first one early")
    {
        bool closed = false;
        g.close(1, [&](error_code) { closed = true; });
        g.close(1, [](error_code) {});
        REQUIRE(g.run_until([&] { return closed; }, 10s));
        g.machines.crash("a");
        CHECK(g.ends(g.lock(2, "shard 29")));
    }
    SECTION("closing waits for a silent etcd once")
    {
        for (auto const* const server : {"d", "e", "f"})
            g.machines.crash(server);
        bool closed = false;
        g.close(1, [&](error_code) { closed = true; });
        CHECK(g.run_until([&] { return closed; }, 2 * etcd_options().patience));
    }
}

TEST_CASE("etcd: cancelled waits do not pile up", "[replicated][sim]")
{
    group g(11);
    SECTION("for a lock")
    {
        cancelled_waits_do_not_pile_up(g);
    }
    SECTION("for a change")
    {
        auto const seen = g.set(1, "settings/a", "1");
        auto const stays = g.watch(1, "settings/", seen);
        for (int i = 0; i != 40; ++i) {
            asio::cancellation_signal stop;
            auto const tried = g.begin<coordinated_values>(1, [&](any_coordination& m, auto done) {
                m.async_watch("settings/", seen, asio::bind_cancellation_slot(stop.slot(), done));
            });
            g.run_for(100ms);
            stop.emit(asio::cancellation_type::terminal);
            REQUIRE(g.ends(tried));
        }
        // Each watch that is still connected reads the values after a change.
        std::size_t requests = 0;
        g.set(2, "other", "");
        g.draw = [&](unsigned) { return ++requests, mishap::none; };
        g.set(2, "settings/a", "2");
        REQUIRE(g.ends(stays, g.soon));
        CHECK(stays->value.values.at(0).value == "2");
        g.run_for(1s);
        CHECK(requests <= 20);
    }
}

TEST_CASE("etcd: a lock that its caller never got, or has lost, blocks nobody", "[replicated][sim]")
{
    group g(12);
    g.stored.ttl_min = 3600;
    auto const first = g.lock(1, "job", 30s);
    REQUIRE(g.run_until(
        [&] {
            return std::ranges::any_of(g.stored.changes,
                                       [](auto const& c) { return c.key.starts_with("job/"); });
        },
        1s));
    SECTION("the client closes before the answer arrives")
    {
        g.close(1, [](error_code) {});
    }
    SECTION("the call times out")
    {
        g.machines.isolate("a");
        REQUIRE(g.ends(first));
        CHECK(first->ec->failed());
    }
    SECTION("etcd keeps the lease for longer than its holder, as after a restart")
    {
        REQUIRE(g.ends(first));
        g.machines.isolate("a");
        g.run_for(35s);
        CHECK(!first->value.held());
        first->value = {};
    }
    g.machines.heal();
    auto const next = g.lock(2, "job");
    CHECK(g.ends(next));
    CHECK(next->value.held());
}

TEST_CASE("etcd: a burst of calls shares a limited number of connections", "[replicated][sim]")
{
    group g(13);
    g.set(1, "a", "1");
    std::size_t requests = 0;
    g.draw = [&](unsigned) { return ++requests, mishap::none; };
    std::vector<outcome_of<std::uint64_t>> all(200);
    for (auto& one : all)
        one = g.swap(1, "a", coordination_command::any, "2");
    error_code expected;
    SECTION("all succeed") {}
    SECTION("queued calls end with the client")
    {
        g.machines.isolate("a");
        g.run_for(100ms);
        g.close(1, [](error_code) {});
        expected = errc::closed;
    }
    for (auto const& one : all) {
        REQUIRE(g.ends(one));
        REQUIRE(*one->ec == expected);
    }
    CHECK(requests <= all.size() + 100); // Each new connection sends a probe.
}

TEST_CASE("etcd: a full database is reported at once", "[replicated][sim]")
{
    group g(14);
    g.set(1, "a", "1");
    g.draw = [](unsigned) { return mishap::full; };
    auto const write = g.swap(1, "b", 0, "1");
    REQUIRE(g.ends(write, 1s));
    CHECK(*write->ec == errc::no_space);
}

TEST_CASE("etcd: a name works if only one of its addresses does", "[replicated][sim]")
{
    auto const members = GENERATE(1U, 2U, 3U);
    auto const working = GENERATE(0U, 1U);
    CAPTURE(members, working);
    group g(6);
    auto const names = std::make_shared<with_names>();
    names->found.assign(2, {g.machines.address("d"), 1});
    names->found[working].port(2379);
    auto const revision = g.set(1, "a", "1");
    std::optional<error_code> watched;
    client c(g.machines.world_of("b"),
             {.members = std::vector<std::string>(members, "etcd.test:2379"), .security = names});
    c.async_watch("a", revision, [&](error_code ec, coordinated_values const&) { watched = ec; });
    g.run_for(1s);
    CHECK(!watched);
    g.set(1, "a", "2");
    REQUIRE(g.run_until([&] { return watched.has_value(); }, 30s));
    CHECK(!*watched);
}

TEST_CASE("etcd: the next member is asked where one cannot answer yet", "[replicated][sim]")
{
    auto const no_limit = std::chrono::nanoseconds::max();
    group g(6, {.silence_max = no_limit, .patience = no_limit});
    g.draw = [](unsigned member) { return member == 4 ? mishap::learns : mishap::none; };
    CHECK(g.set(1, "a", "1") != 0);
}

TEST_CASE("etcd: an erase whose response is lost still reports whether it erased the value",
          "[replicated][sim]")
{
    group g(10);
    auto const erase = [&](mishap first) {
        g.set(1, "other", ""); // After a write, the next request is the erase.
        g.draw = [first](unsigned) mutable { return std::exchange(first, mishap::none); };
        return g.result<std::uint64_t>(1, [](any_coordination& c, auto done) {
            c.async_erase("job", coordination_command::any, done);
        });
    };
    auto const written = g.set(2, "job", "1");
    CHECK(erase(mishap::lost) == written + 2);
    CHECK(erase(mishap::lost) == 0);
    CHECK(g.get(2, "job").revision == 0);
}

TEST_CASE("etcd: a write without an answer does not return after an erasure", "[replicated][sim]")
{
    auto const first = GENERATE(mishap::lost, mishap::late);
    auto const seen = GENERATE(std::uint64_t(0), std::uint64_t(coordination_command::any));
    bool const compacts = GENERATE(false, true);
    CAPTURE(first, seen, compacts);
    group g(11);
    g.set(1, "other", "");
    g.draw = [next = first](unsigned) mutable { return std::exchange(next, mishap::none); };
    auto const changes = [&] {
        return std::ranges::count(g.stored.changes, "job", &etcd_stand_in::store::change::key);
    };
    auto const write = g.swap(1, "job", seen, "1");
    REQUIRE(g.run_until([&] { return changes() == 1; }, 1s));
    auto const revision = g.stored.revision;
    g.machines.freeze("a");
    g.erase(2, "job");
    if (compacts)
        g.compact(g.set(2, "other", ""));
    g.machines.thaw("a");
    REQUIRE(g.ends(write));
    g.run_for(1s);
    CHECK(changes() == 2);
    if (compacts && first == mishap::lost)
        CHECK(*write->ec == errc::timed_out);
    else
        CHECK(write->value == revision);
}

TEST_CASE("etcd: a swap that the gateway cancels too late reports its effect", "[replicated][sim]")
{
    group g(15);
    g.set(1, "other", "");
    g.draw = [next = mishap::cancelled](unsigned) mutable {
        return std::exchange(next, mishap::none);
    };
    auto const write = g.swap(1, "job", 0, "1");
    REQUIRE(g.ends(write));
    CHECK(!*write->ec);
    CHECK(write->value != 0);
    CHECK(write->value == g.get(2, "job").revision);
}

TEST_CASE("etcd: a quiet watch skips history only if its keys have not changed",
          "[replicated][sim]")
{
    group g(17, {.patience = 1s});
    g.set(2, "a/1", "1");
    auto const seen = g.set(2, "a/2", "1");
    auto const [erased, set] = GENERATE(std::pair("b/1", "b/2"), std::pair("a/1", "b/2"),
                                        std::pair("b/1", "a/2"), std::pair("a/1", "a/3"));
    bool const has_changed = erased[0] == 'a' || set[0] == 'a';
    g.erase(2, erased);
    auto const newest = g.set(2, set, "2");
    g.stored.stalls_watches = has_changed;
    auto const change = g.watch(1, "a/", seen);
    g.run_for(4s);
    CHECK(!change->ec);
    CHECK(g.stored.watched_from == (has_changed ? seen : newest));
    g.stored.stalls_watches = false;
    if (!has_changed)
        g.erase(2, "a/1");
    REQUIRE(g.ends(change));
    CHECK(*change->ec == error_code());
}

TEST_CASE("etcd: a watch moves on from a member that refuses it", "[replicated][sim]")
{
    group g(16);
    auto const revision = g.set(1, "a", "1");
    g.stored.refused_watches = GENERATE(1U, 100U);
    bool const all_refuse = g.stored.refused_watches != 1;
    auto const change = g.watch(1, "a", revision);
    g.run_for(1s);
    g.set(2, "a", "2");
    REQUIRE(g.ends(change));
    CHECK(change->ec->failed() == all_refuse);
}

TEST_CASE("etcd: authentication may be turned on and off at any time", "[replicated][sim]")
{
    group g(12, {.user = "app"});
    auto revision = g.set(1, "a", "1");
    for (auto const* const token : {"", "token", ""}) {
        g.stored.token = token;
        auto const change = g.watch(2, "a", revision);
        revision = g.set(1, "a", token);
        REQUIRE(g.ends(change));
        CHECK(!*change->ec);
    }
}

TEST_CASE("etcd: whoever needs a token signs in once for all", "[replicated][sim]")
{
    group g(8, {.user = "app"});
    g.stored.token = "first";
    auto const revision = g.set(1, "a", "1");
    std::vector<outcome_of<coordinated_values>> watches;
    for (int i = 0; i != 20; ++i)
        watches.push_back(g.watch(1, std::to_string(i) + '/', revision));
    g.run_for(30s);
    CHECK(g.stored.sign_ins == 1);

    g.stored.token = "second"; // The first one has run out.
    for (int i = 20; i != 40; ++i)
        watches.push_back(g.watch(1, std::to_string(i) + '/', revision));
    g.run_for(30s);
    CHECK(g.stored.sign_ins == 2);
    for (int i = 0; i != 40; ++i)
        g.set(2, std::to_string(i) + "/a", "1");
    for (auto const& w : watches) {
        REQUIRE(g.ends(w));
        CHECK(!*w->ec);
    }
}

TEST_CASE("etcd: what nobody knows the outcome of has it once", "[replicated][sim]")
{
    std::size_t counted = 0;
    for (std::uint64_t seed = 1; seed != 6; ++seed) {
        INFO("seed " << seed);
        group g(seed);
        simulation::random_stream random(seed + 1000);
        g.draw = [&](unsigned) {
            return random.chance(0.2) ? static_cast<mishap>(random.between(1, 2)) : mishap::none;
        };
        counting all(g);
        g.run_for(1s);
        g.machines.crash("d");
        g.run_for(1s);
        g.machines.restart("d");
        g.machines.freeze("e");
        g.run_for(1s);
        g.machines.thaw("e");
        g.run_for(500ms);
        g.draw = [](unsigned) { return mishap::none; };
        counted += all.end();
    }
    CHECK(counted > 300);
}

TEST_CASE("etcd: whatever happens, a lock has one holder, and epochs grow", "[replicated][sim]")
{
    std::size_t taken = 0;
    for (std::uint64_t seed = 1; seed != 41; ++seed) {
        group g(seed);
        simulation::random_stream random(seed + 1000);
        std::map<unsigned, simulation::duration> stale_until;
        g.draw = [&](unsigned member) {
            if (random.chance(0.01))
                stale_until[member] = g.machines.now() + 3s;
            if (g.machines.now() < stale_until[member])
                return mishap::stale;
            return random.chance(0.05) ? static_cast<mishap>(random.between(1, 2)) : mishap::none;
        };
        g.stored.ttl_min = 1;
        // Etcd counts whole seconds, so that nothing is left over.
        taken += a_lock_has_one_holder_whatever_happens(g, seed, 990ms);
    }
    CHECK(taken > 200);
}
