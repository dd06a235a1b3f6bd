// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "discount.hpp"
#include "support/catch.hpp"
#include "support/hex.hpp"
#include "support/seeds.hpp"
#include <perdure/durable/detail/commands/client_sessions.hpp>
#include <perdure/durable/detail/commands/command_fingerprint.hpp>
#include <perdure/durable/detail/commands/command_forms.hpp>
#include <perdure/durable/detail/commands/common_forms.hpp>
#include <perdure/durable/detail/commands/stored_errors.hpp>
#include <perdure/durable/durable.hpp>
#include <perdure/simulation/cluster.hpp>
#include <perdure/simulation/random.hpp>
#include <perdure/snapshot/slices.hpp>
#include <perdure/wal/detail/repair/closed_log.hpp>

#include <boost/asio/error.hpp>
#include <boost/asio/post.hpp>
#include <boost/serialization/access.hpp>
#include <boost/system/system_error.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <unordered_map>
#include <unordered_set>
#include <utility>
#include <variant>
#include <vector>

// Commands with idempotency keys.
using namespace perdure;
using namespace std::chrono_literals;
using perdure::detail::client_sessions;
using perdure::detail::command_key;
using perdure::detail::decode_durable_record;
using perdure::detail::encode_durable_record;

namespace {

struct put {
    long slot = 0, value = 0;
    void serialize(auto& archive, unsigned) { archive& slot& value; }
};

/// A command returns what was there, so its result shows whether it was applied again. Snapshots are taken while commands go on.
struct compared_slots {
    static constexpr bool exactly_once = true;
    static constexpr bool replay_is_idempotent = true;
    std::map<long, long> all;

    long apply(put const& p) { return std::exchange(all[p.slot], p.value); }
    void serialize(auto& archive, unsigned) { archive& all; }
    auto slices() const { return ordered_slices(all, 2); }
    void load_slices(portable_iarchive& ar) { load_slices_of(ar, all); }
};

/// The same program, in which the key alone decides, as it did by default in perdure 0.7.
struct slots : compared_slots {
    static constexpr bool compares_commands = false;
};
/// Retries may have another value.
struct fingerprinted_slots : compared_slots {
    static std::string fingerprint(put const& p)
    {
        return p.slot < 0 ? throw std::domain_error("no slot") : std::to_string(p.slot);
    }
};

/// Refuses negative values while their slot is empty, with an error that depends on the slot.
struct careful_slots {
    static constexpr bool exactly_once = true, apply_is_strong = true;
    std::map<long, long> all;

    long apply(put const& p)
    {
        if (p.value >= 0 || all.contains(p.slot))
            return std::exchange(all[p.slot], p.value);
        if (p.slot == 1)
            throw boost::system::system_error(asio::error::access_denied);
        throw boost::system::system_error(asio::error::not_found); // Of Asio's own category.
    }
    void serialize(auto& archive, unsigned) { archive& all; }
};

using keyed_state = basic_durable<slots, put, simulation::world>;

struct answer {
    error_code ec;
    long result = 0;
};

template <class State>
class keyed_with {
    using store = basic_durable<State, put, simulation::world>;

public:
    /// @param stored  the records that the log begins with
    keyed_with(std::uint64_t seed, session_options limits,
               std::vector<std::vector<std::byte>> const& stored = {})
        : sessions(limits), machines(seed)
    {
        machines.add("a", [this, stored](simulation::world const& w) {
            auto files = w.blocking_files();
            auto const add_stored = [&](auto&& add, error_code&) {
                for (auto const& record : stored)
                    add(record);
            };
            if (error_code exists; !stored.empty())
                perdure::detail::write_log(files, {.directory = "state/log"}, {1, 2}, 1, 7,
                                           add_stored, exists);
            durable_options o{.directory = "state", .snapshot_every_bytes = 1500};
            o.sessions = sessions;
            o.slices.calls = 1;
            o.on_health = [this](health_event const& e) { health.push_back(e); };
            o.wall_clock = [this] { return std::chrono::nanoseconds(clock).count(); };
            auto s = std::make_shared<store>(w, o);
            s->async_open([this](error_code ec, durable_report const& r) {
                opened = ec;
                report = r;
            });
            state = s.get();
            return s;
        });
        wait_for_opening();
    }

    answer once(std::string const& key, long slot, long value) { return execute(key, slot, value); }
    /// The first command of a client.
    answer first(std::uint64_t client, long value)
    {
        return execute(client_command{client, 1}, 1, value);
    }
    answer execute(auto const& identity, long slot, long value)
    {
        std::optional<answer> got;
        state->async_execute_once(identity, slot, value)([&](error_code ec, long r) {
            got = {ec, r};
        });
        REQUIRE(machines.run_until([&] { return got.has_value(); }, 1min));
        return *got;
    }
    void restart()
    {
        machines.crash("a");
        machines.restart("a");
        wait_for_opening();
    }
    void snapshot()
    {
        std::optional<error_code> taken;
        state->async_snapshot([&](error_code ec, snapshot_info const&) { taken = ec; });
        REQUIRE(machines.run_until([&] { return taken.has_value(); }, 1min));
        REQUIRE(!*taken);
    }

    session_options sessions;
    std::chrono::milliseconds clock = 1000h;
    store* state = nullptr;
    std::optional<error_code> opened;
    durable_report report;
    std::vector<health_event> health;
    simulation::cluster machines;

private:
    void wait_for_opening()
    {
        opened.reset();
        REQUIRE(machines.run_until([&] { return opened.has_value(); }, 1min));
        REQUIRE(!*opened);
    }
};
using keyed = keyed_with<slots>;

/// A record as perdure 0.4 wrote it, which leaves no tombstone.
std::vector<std::byte> without_tombstone(perdure::detail::durable_record r, put const& command)
{
    auto const bytes = archive_command_codec<put>::encode(command);
    r.command = bytes;
    return encode_durable_record(r);
}

using keys_test::discount;

struct coupon_book {
    std::unordered_set<long> all;
    void serialize(auto& archive, unsigned) { archive& all; }
};

/// Only the archive can look into it, and the bytes of a class's first object differ from the others.
class basket {
public:
    std::unordered_map<std::string, std::variant<double, discount>> prices;
    std::unique_ptr<coupon_book> coupons = std::make_unique<coupon_book>();
    std::vector<long> route{1, 2};

    /// @param buckets  changes only the order
    explicit basket(std::size_t buckets = 1)
    {
        prices.rehash(buckets);
        coupons->all.rehash(buckets);
        for (long i = 0; i != 20; ++i) {
            auto const n = buckets == 1 ? i : 19 - i;
            prices[std::to_string(n)] = static_cast<double>(n);
            if (n % 3 == 0)
                prices[std::to_string(n)] = discount{0.1};
            coupons->all.insert(n);
        }
    }

private:
    friend boost::serialization::access;
    void serialize(auto& archive, unsigned) { archive& prices& coupons& route; }
};

struct till {
    static constexpr bool exactly_once = true;
    long baskets = 0;
    long apply(basket const&) { return ++baskets; }
    void serialize(auto& archive, unsigned) { archive& baskets; }
};

/// As a hash table of another library, which has its own function.
struct other_table {
    using hasher = void;
    using key_equal = void;
    std::vector<long> elements;
    void serialize(auto& archive, unsigned) { archive& elements; }
};

/// No table, but a possible key of one.
struct hashable_put : put {
    struct hasher {};
};

struct linked_node {
    std::unordered_map<int, linked_node*> links;
    void serialize(auto& archive, unsigned) { archive& links; }
};

/// A trial notices a load into `shared` only by its position in the snapshot.
struct talkative {
    static constexpr bool exactly_once = true;
    static inline std::string* shared =
        nullptr; ///< With a number, commands would wait for the trial.
    std::string kept;

    std::string apply(put const& p)
    {
        kept.resize(static_cast<std::size_t>(p.slot));
        return std::string(static_cast<std::size_t>(p.value), 'r');
    }
    void serialize(auto& archive, unsigned) { archive& kept&* shared; }
};

} // namespace

TEST_CASE("keys: a command takes effect once for as long as its key is remembered",
          "[durable][sim]")
{
    keyed k(1, {.keys_for = 1h});
    CHECK(k.once("first", 1, 10).result == 0);
    k.clock += 30min;
    CHECK(k.once("second", 1, 11).result == 10);
    auto const repeat = [&] {
        CHECK(k.once("first", 1, 10).result == 0);
        CHECK(k.once("second", 2, 99).result == 10); // The key alone decides.
        CHECK(k.state->state().all == std::map<long, long>{{1, 11}});
    };
    repeat();
    k.restart();
    repeat();
    k.snapshot();
    k.restart();
    CHECK(k.report.commands_replayed == 0);
    k.clock += 30min - 1ms;
    repeat();

    k.clock += 1ms;
    CHECK(k.once("second", 1, 11).result == 10);
    CHECK(k.once("first", 1, 12).result == 11);

    // A replay has the limits of its time, whatever the program says now.
    k.sessions.keys_for = 100h;
    k.restart();
    CHECK(k.state->state().all.at(1) == 12);
}

TEST_CASE("keys: a command that threw fails again, unless its record leaves no tombstone",
          "[durable][sim]")
{
    command_key const old{"old", 1000h / 1ms, 1h / 1ms, 10};
    keyed_with<careful_slots> k(1, {.keys_for = 1h}, {without_tombstone({.key = old}, {3, -3})});
    CHECK(k.state->applied() == 1);
    CHECK(!k.once("fill 3", 3, 30).ec);
    CHECK(k.once("old", 3, -3).result == 30);

    auto const repeat = [&](error_code of_other_category) {
        CHECK(k.once("system", 1, -1).ec == asio::error::access_denied);
        CHECK(k.once("other", 2, -2).ec == of_other_category);
        CHECK(!k.once("fill 1", 1, 10).ec);
        CHECK(!k.once("fill 2", 2, 20).ec);
        CHECK(k.state->state().all == std::map<long, long>{{1, 10}, {2, 20}, {3, -3}});
    };
    repeat(asio::error::not_found);
    repeat(asio::error::not_found);
    k.restart();
    repeat(asio::error::not_found);
    k.snapshot();
    k.restart();
    repeat(errc::apply_threw);
    k.clock += 1h;
    CHECK(k.once("system", 1, -1).result == 10);
}

TEST_CASE("keys: a forgotten client's first command is refused for as long as a key",
          "[durable][sim]")
{
    keyed k(1, {.clients = 1, .keys_for = 1h, .keys = 3},
            {without_tombstone({.from = client_command{7, 1}, .clients = 1}, {1, 70}),
             without_tombstone({.from = client_command{8, 1}, .clients = 1}, {1, 80})});
    CHECK(k.first(7, 70).result == 80);

    CHECK(k.first(9, 90).result == 70);
    for (bool const takes_snapshot : {false, true, false}) {
        CHECK(k.first(7, 70).ec == errc::result_forgotten);
        CHECK(k.state->state().all.at(1) == 90);
        CHECK(k.state->clients() == 1);
        if (takes_snapshot)
            k.snapshot();
        k.restart();
    }
    k.clock += 1h - 1ms;
    CHECK(!k.first(10, 100).ec);
    CHECK(k.first(7, 70).ec == errc::result_forgotten);
    if (GENERATE(false, true)) // The tombstone expires, or makes room.
        k.clock += 1ms;
    else
        CHECK(!k.first(11, 110).ec);
    CHECK(!k.first(12, 120).ec);
    CHECK(k.first(9, 90).ec == errc::result_forgotten);
    CHECK(k.first(7, 70).result == 120);
}

TEST_CASE("keys: the bytes of tombstones", "[durable][core][format]")
{
    command_key const limits{"", 0x102, 1000, 9, 0, true};
    auto const with_key = encode_durable_record({.key = {"k", 0x102, 1000, 9, 0, true}});
    CHECK(hex(with_key) == "2d0101000201000000000000e80300000000000009000000016b00");
    auto const numbered = encode_durable_record(
        {.from = client_command{7, 1}, .clients = 5, .state = "s", .key = limits});
    CHECK(hex(numbered) == "290001000700000000000000010000000000000005000000"
                           "0201000000000000e803000000000000090000000173");
    for (auto const& record : {with_key, numbered}) {
        CHECK(encode_durable_record(decode_durable_record(record).value()) == record);
        for (std::size_t n = 0; n != record.size(); ++n)
            CHECK(!decode_durable_record(std::span(record).first(n)));
    }
    auto plain = numbered;
    plain.front() = std::byte{33};
    CHECK(!decode_durable_record(plain));

    client_sessions sessions;
    sessions.keys().add("k", 0x102, perdure::detail::stored_errors().encode(errc::timed_out), 0,
                        true);
    sessions.applied({7, 1}, 1, "", {.clients = 1}, limits);
    sessions.applied({8, 1}, 2, "", {.clients = 1}, limits);
    memory_sink sink;
    portable_oarchive out(sink);
    sessions.save(out);
    out.flush();
    CHECK_THAT(
        hex(sink.release()),
        Catch::StartsWith("01000000000000c0") &&
            Catch::Contains("feffffff0000000000000000010000006b0b0000003e00000070657264757265") &&
            Catch::EndsWith("020100000000000008000000070000000000000000000000"));
}

TEST_CASE("keys: a state refuses a key that comes with another one", "[durable][sim]")
{
    simulation::cluster machines(1);
    machines.add("a", [](simulation::world const&) { return std::make_shared<int>(); });
    bool const takes_snapshots = GENERATE(false, true);
    // Runs one life of a program. `f` gets a function that executes a command.
    auto const run = [&]<class State>(State const&, auto f) {
        basic_durable<State, put, simulation::world> state(machines.world_of("a"),
                                                           {.directory = "state", .type = "slots"});
        state.async_open([](error_code ec, durable_report const&) { CHECK(!ec); });
        machines.run_for(1s);
        f([&](std::string const& key, long slot, long value) {
            answer got{errc::timed_out};
            state.async_execute_once(key, slot, value)([&](error_code ec, long r) {
                got = {ec, r};
            });
            machines.run_for(1s);
            return got;
        });
        if (takes_snapshots)
            state.async_snapshot([](error_code ec, snapshot_info const&) { CHECK(!ec); });
        machines.run_for(1s);
        return state.state().all;
    };

    run(slots(), [](auto once) { CHECK(!once("old", 1, 10).ec); });
    for (int life = 0; life != 2; ++life)
        run(compared_slots(), [](auto once) {
            CHECK(once("new", 1, 11).result == 10);
            CHECK(once("new", 1, 12).ec == errc::key_reused);
            CHECK(once("new", 2, 11).ec == errc::key_reused);
            CHECK(once("new", 1, 11).result == 10);
            CHECK(!once("old", 1, 13).ec); // It has no fingerprint.
        });
    run(fingerprinted_slots(), [](auto once) {
        CHECK(once("new", 1, 11).result == 10); // Its fingerprint is of another scheme.
        CHECK(once("own", 1, 14).result == 11);
        CHECK(once("own", 1, 15).result == 11);
        CHECK(once("own", 2, 14).ec == errc::key_reused);
        CHECK(once("throws", -1, 0).ec == errc::cannot_encode);
    });
    // A replay follows the records, whatever the program declares now.
    auto const all = run(slots(), [](auto once) { CHECK(once("new", 1, 12).result == 10); });
    CHECK(all == std::map<long, long>{{1, 14}});
}

TEST_CASE("keys: the order of an unordered container does not count, but all else does",
          "[durable][sim]")
{
    simulation::cluster machines(1);
    machines.add("a", [](simulation::world const&) { return std::make_shared<int>(); });
    durable_options options{.directory = "state"};
    if (GENERATE(false, true)) // Commands are then encoded as in a rolling upgrade.
        options.written_versions = {class_version::of<discount>(0)};
    basic_durable<till, basket, simulation::world> state(machines.world_of("a"), options);
    state.async_open([](error_code ec, durable_report const&) { CHECK(!ec); });
    machines.run_for(1s);
    auto const once = [&](std::size_t buckets, void (*change)(basket&)) {
        basket b(buckets);
        change(b);
        error_code got = errc::timed_out;
        state.async_execute_once("key", std::move(b), [&](error_code ec, long) { got = ec; });
        machines.run_for(1s);
        return got;
    };
    using codec = archive_command_codec<basket>;
    REQUIRE((codec::encode(basket(1)) != codec::encode(basket(500))));
    for (std::size_t const buckets : {1U, 50U, 500U}) {
        CHECK(!once(buckets, [](basket&) {}));
        CHECK(once(buckets, [](basket& b) { b.prices["1"] = 5000.0; }) == errc::key_reused);
        CHECK(once(buckets, [](basket& b) { b.prices["1"].swap(b.prices["2"]); }) ==
              errc::key_reused);
        CHECK(once(buckets, [](basket& b) { b.coupons->all.erase(7); }) == errc::key_reused);
        CHECK(once(buckets, [](basket& b) { b.coupons = nullptr, b.prices = {}; }) ==
              errc::key_reused);
        CHECK(once(buckets, [](basket& b) { b.route = {2, 1}; }) == errc::key_reused);
    }
    CHECK(state.state().baskets == 1);

    using perdure::detail::sorted_bytes;
    CHECK(!sorted_bytes(put{1, 2}));
    CHECK(!sorted_bytes(hashable_put{{1, 2}})); // Its sorted bytes would equal those of {2, 1}.
    CHECK((sorted_bytes(other_table{{1, 2}}).value() == sorted_bytes(other_table{{2, 1}})));
    CHECK((sorted_bytes(other_table{{1, 2}}).value() != sorted_bytes(other_table{{1, 3}})));
    linked_node cycle;
    cycle.links[1] = &cycle;
    CHECK(sorted_bytes(cycle).value().empty());
}

TEST_CASE("keys: commands do not wait while a snapshot writes many keys", "[durable][sim]")
{
    simulation::cluster machines(1);
    machines.add("a", [](simulation::world const&) { return std::make_shared<int>(); });
    auto const shared = std::make_unique<std::string>("x");
    talkative::shared = shared.get();
    long const state_bytes = GENERATE(10, 5 << 20);
    bool has_skipped_trial = false;
    durable_options options{.directory = "state"};
    options.on_event = [&](durable_event const& e) {
        has_skipped_trial |= e.kind == durable_event_kind::trial_skipped;
    };
    std::optional<basic_durable<talkative, put, simulation::world>> state;
    auto const open = [&] {
        state.reset();
        machines.run_for(1s);
        state.emplace(machines.world_of("a"), options);
        state->async_open([](error_code ec, durable_report const&) { CHECK(!ec); });
        machines.run_for(1s);
    };
    auto const once = [&](int key, long bytes) {
        std::optional<error_code> got;
        state->async_execute_once(std::to_string(key), put{state_bytes, bytes},
                                  [&](error_code ec, std::string const&) { got = ec; });
        REQUIRE(machines.run_until([&] { return got.has_value(); }, 1min));
        return *got;
    };
    open();
    for (int key = 0; key != 50; ++key)
        REQUIRE(!once(key, 100'000));
    for (int i = 0; i != 2; ++i) { // The first one shows that they are large.
        has_skipped_trial = false;
        std::optional<error_code> taken;
        auto const before = shared->size();
        asio::post(state->get_executor(), [&] {
            state->async_snapshot([&](error_code ec, snapshot_info const&) { taken = ec; });
            *shared += 'x';
        });
        REQUIRE(!once(100 + i, 1));
        REQUIRE(machines.run_until([&] { return taken.has_value(); }, 1min));
        REQUIRE(!*taken);
        machines.run_for(1s);
        CHECK(has_skipped_trial);
        open();
        // Only a large state is still encoded after the call, while commands wait.
        CHECK(shared->size() == before + (i == 1 && state_bytes != 10 ? 1U : 0U));
    }
    for (int const key : {0, 49, 100, 101})
        CHECK(once(key, 2) == errc::key_reused);
    CHECK(!once(49, 100'000));
}

TEST_CASE("keys: the bytes of fingerprints", "[durable][core][format]")
{
    using namespace perdure::detail;
    auto const fingerprint = make_fingerprint(scheme_of(2, 0), as_bytes("123456789"));
    CHECK(fingerprint == 0x8000'0002'e306'9283);
    auto const record = encode_durable_record({.version = 2,
                                               .command = as_bytes("xy"),
                                               .state = "s",
                                               .key = {"k", 0x102, 1000, 9, fingerprint}});
    CHECK(hex(record) ==
          "0e0102000201000000000000e80300000000000009000000839206e302000080016b01737879");
    CHECK(encode_durable_record(*decode_durable_record(record)) == record);
    for (std::size_t n = 0; n != record.size() - 2; ++n)
        CHECK(!decode_durable_record(std::span(record).first(n)));
    CHECK(!decode_durable_record(encode_durable_record({.key = {"k", 0, 0, 0, 1}})));

    client_sessions sessions;
    sessions.keys().add("k", 0x102, "r", fingerprint);
    memory_sink sink;
    portable_oarchive out(sink);
    sessions.save(out);
    out.flush();
    CHECK_THAT(hex(sink.release()),
               Catch::EndsWith("0201000000000000ffffffff839206e302000080010000006b0100000072"));

    CHECK(hex(encode(command_forms{.keys = true, .fingerprints = true})) ==
          hex(encode(command_forms{.keys = true})) + "01");

    // Only a raised version changes the scheme.
    CHECK(sum_of_versions({{"a", 1}, {"b", 0}}) == sum_of_versions({{"c", 0}, {"a", 1}}));
    CHECK(sum_of_versions({{"a", 1}, {"b", 0}}) != sum_of_versions({{"a", 1}, {"b", 1}}));
    CHECK(sum_of_versions({{"a", 1}, {"b", 0}}) != sum_of_versions({{"a", 0}, {"b", 1}}));
}

TEST_CASE("keys: beyond the limits a command is refused, and has no effect", "[durable][sim]")
{
    keyed k(1, {.keys_for = 1h, .keys = 2});
    CHECK(k.once("", 1, 1).ec == asio::error::invalid_argument);
    CHECK(k.once(std::string(256, 'k'), 1, 1).ec == asio::error::invalid_argument);
    CHECK(!k.once(std::string(255, 'k'), 1, 1).ec);
    CHECK(!k.once(std::string("\0b", 2), 1, 2).ec);
    auto const refused = k.once("third", 1, 3).ec;
    CHECK(refused == errc::overloaded);
    CHECK_THAT(refused.what(), Catch::Contains("session_options::keys"));
    CHECK(k.once(std::string("\0b", 2), 1, 2).result == 1);
    k.sessions.keys = 3;
    k.restart();
    CHECK(k.state->state().all.at(1) == 2);
    CHECK(k.once("third", 1, 3).result == 2);

    SECTION("a clock that was far ahead does not block the keys forever")
    {
        k.clock += 10'000h;
        CHECK(!k.once("from the future", 1, 4).ec);
        k.clock -= 10'000h;
        for (int i = 0; i != 10; ++i, k.clock += 1h)
            CHECK(!k.once(std::to_string(i), 1, 5).ec);
    }

    auto const world = k.machines.world_of("a");
    CHECK_THROWS_WITH(keyed_state(world, {.directory = "x", .sessions = {.keys_for = 0ms}}),
                      Catch::Contains("keys_for is 0 ms"));
    CHECK_THROWS_WITH(keyed_state(world, {.directory = "x", .sessions = {.keys = 0}}),
                      Catch::Contains("keys is 0"));
}

TEST_CASE("keys: results are those of a plain map, through crashes and snapshots in slices",
          "[durable][sim]")
{
    for (auto const seed : searched_seeds(10)) {
        INFO("again: PERDURE_SEED="
             << seed << " PERDURE_SEEDS=1 tests/run.sh durable/keys -- 'keys: results*'");
        keyed k(seed, {.keys_for = 1min});
        simulation::random_stream draw(seed, "keys");
        slots model;
        std::map<std::string, std::pair<std::chrono::milliseconds, long>> known;
        for (long i = 1; i != 400; ++i) {
            k.clock += std::chrono::milliseconds(draw.between(0, 1000));
            std::erase_if(known, [&](auto const& e) { return k.clock - e.second.first >= 1min; });
            auto const key = "key " + std::to_string(draw.between(0, 150));
            put const p{static_cast<long>(draw.between(0, 40)), i};
            if (!known.contains(key))
                known[key] = {k.clock, model.apply(p)};
            if (draw.between(0, 20) == 0) { // The process dies before its caller has the answer.
                k.state->async_execute_once(key, p, [](error_code, long) {});
                k.machines.run_for(std::chrono::microseconds(draw.between(0, 3000)));
                k.restart();
            }
            auto const got = k.once(key, p.slot, p.value);
            REQUIRE(!got.ec);
            REQUIRE(got.result == known[key].second);
        }
        CHECK(k.state->state().all == model.all);
    }
}

TEST_CASE("keys: a copy for a snapshot does not change with the original", "[durable][core]")
{
    perdure::detail::remembered_keys keys;
    std::string const result(1000, 'r');
    for (std::uint64_t i = 0; i != 200; ++i) // Several blocks.
        keys.add(std::to_string(i), i, result + std::to_string(i));
    auto copy = keys;
    keys.add("original", 200, "o");
    copy.add("copy", 200, "c");
    keys.expire({.time = 250, .kept_for = 100, .kept_max = 1000});
    CHECK(keys.size() == 50);
    CHECK(!keys.find("150"));
    CHECK(keys.find("151").value().result == result + "151");
    CHECK(keys.find("original").value().result == "o");
    CHECK(!keys.find("copy"));
    CHECK(copy.size() == 201);
    CHECK(copy.find("0").value().result == result + "0");
    CHECK(!copy.find("original"));
}

TEST_CASE("keys: the bytes of a record and of a snapshot", "[durable][core][format]")
{
    auto const record = encode_durable_record(
        {.version = 2, .command = as_bytes("xy"), .state = "s", .key = {"k", 0x102, 1000, 9}});
    CHECK(hex(record) == "0d0102000201000000000000e80300000000000009000000016b01737879");
    CHECK(encode_durable_record(*decode_durable_record(record)) == record);
    for (std::size_t n = 0; n != record.size() - 2; ++n)
        CHECK(!decode_durable_record(std::span(record).first(n)));

    client_sessions sessions;
    sessions.keys().add("k", 0x102, "r");
    memory_sink sink;
    portable_oarchive out(sink);
    sessions.save(out);
    out.flush();
    auto const bytes = sink.release();
    CHECK_THAT(hex(bytes), Catch::StartsWith("0000000000000080") &&
                               Catch::EndsWith("0201000000000000010000006b0100000072"));
    // Whichever byte changes, loading throws or leaves keys that can be used.
    for (std::size_t n = 0; n != bytes.size(); ++n)
        for (auto const flip : {std::byte{1}, std::byte{0x80}}) {
            auto other = bytes;
            other[n] ^= flip;
            memory_source source(other);
            client_sessions read;
            error_code ec;
            perdure::detail::translate_decode(
                [&] {
                    portable_iarchive in(source);
                    read.load(in);
                },
                ec);
            if (!ec)
                read.keys().expire({.time = ~std::uint64_t(0), .kept_for = 1, .kept_max = 1});
            CHECK(read.keys().size() == 0);
        }
}

TEST_CASE("keys: a problem predicts a full table, and names settings that suit", "[durable][sim]")
{
    keyed k(1, {.keys_for = 100s, .keys = 100});
    int given = 0;
    auto const give = [&](int count, std::chrono::milliseconds pause) {
        for (; count != 0; --count, k.clock += pause)
            REQUIRE(!k.once(std::to_string(++given), 1, 1).ec);
    };
    give(49, 500ms);
    CHECK(k.health.empty());
    give(2, 500ms);
    REQUIRE(k.health.size() == 1); // Nobody has asked for the list.
    CHECK(k.health.back().problem.kind == problem_kind::keys_run_out);
    k.snapshot();
    k.restart();
    CHECK(k.state->problems().at(0).remedy ==
          "lower session_options::keys_for to 40 s, or raise session_options::keys to 250");

    give(150, 1800ms); // The table stays more than half full.
    CHECK(k.health.back().kind == health_event_kind::problem_ended);
    CHECK(k.state->problems().empty());
    give(20, 10ms);
    CHECK(k.state->problems().size() == 1);
    k.clock += 100s;
    CHECK(k.state->problems().empty());
}
