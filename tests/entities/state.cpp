// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The state of one shard of entities, without an engine.

#include "bank.hpp"
#include "support/catch.hpp"
#include "support/hex.hpp"
#include "tally_release.hpp"
#include <perdure/entities/detail/entity_state.hpp>
#include <perdure/entities/detail/shard_dispatcher.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <stdexcept>
#include <string>
#include <utility>
#include <variant>
#include <vector>

namespace {

using namespace entity_tests;
using namespace std::chrono_literals;
using perdure::command_time;
using perdure::errc;
using perdure::shard_keys;
namespace detail = perdure::detail;
using state = detail::entity_state<account, command, std::string>;
using dispatcher = detail::shard_dispatcher<state>;

template <class Kind>
void call(state& s, std::string const& key, Kind c, shard_keys keys = {}, long time = 1000)
{
    s.apply(detail::entity_call<Kind>{command_time(1ms * time), key, std::move(c)}, {.keys = keys});
}
std::vector<std::byte> bytes_of(auto const& value)
{
    perdure::memory_sink sink;
    perdure::portable_codec{}.encode(value, sink);
    return sink.release();
}
dispatcher::work step(dispatcher& d, state const& s, perdure::time_point now = {})
{
    return d.step(s.tables(), now, [] { return command_time(); });
}
std::vector<long> bookings(state const& s, std::string const& key)
{
    return s.read(key, [](account const& a) { return a.bookings; });
}

/// It has one row in each table.
state sample()
{
    state s;
    call(s, "b", freeze{});
    call(s, "a", pay{"b", 2});
    dispatcher d(0, {});
    auto delivery = step(d, s).deliveries.at(0);
    delivery.messages.pop_back();
    s.apply(delivery, {});
    s.apply(detail::entity_upkeep{.delivered = {{0, delivery.messages[0].number, 5}}}, {});
    call(s, "a", leave{});
    call(s, "b", remind{"t", 7, 9});
    call(s, "b", announce{"e"});
    return s;
}

TEST_CASE("entity state: has the bytes of its format")
{
    auto const stored = bytes_of(sample());
    CHECK(hex(stored) ==
          "0000000001000b00000000000000e80300000000000010270000010000000000000003000000000000000100"
          "0000000000000500000000000000010000000001000000000000006200000000000000000000000000000000"
          "0000000001000100000000010000000000000062010000000000000074ef0300000000000000000000000000"
          "0009000000000000000001000000000000000004000000000000000100000000000000610100000000000000"
          "62000000000200000000000000000100000000050000000000000070726573730b0000000000000000000000"
          "0900000000000000302d313030302d3131010000000000000062010000000000000065000100000000080000"
          "0000000000302d313030302d360100000000000000610100000000000000620000000001000000000000000b"
          "00000000000000622069732066726f7a656e0100");
    state loaded;
    perdure::memory_source source(stored);
    perdure::portable_codec{}.decode(source, loaded);
    CHECK(bytes_of(loaded) == stored);
    auto const& t = loaded.tables();
    CHECK(t.timers_by_time.size() == 1);
    CHECK(t.message_queues.at(0).size == 1);
    CHECK(t.event_queues.at("press").size == 1);

    std::vector<std::byte> commands;
    for (state::command const& c :
         {state::command(detail::entity_delivery<command>{{}, 1, {{2, 3, "a", "b", deposit{4}}}}),
          state::command(detail::entity_upkeep{{}, {{1, 2, "r"}}, {{3, 4, 5}}, {{"c", 6}}, 7}),
          state::command(detail::letter_order{{}, "i", true}),
          state::command(detail::entity_call<deposit>{command_time(1ms), "a", {2}})})
        commands.append_range(bytes_of(c));
    CHECK(hex(commands) ==
          "0000000000000000000000000000000001000000010000000000000000000000020000000300000000000000"
          "0100000000000000610100000000000000620000000000000000040000000000000001000000000000000000"
          "0000000000000100000000000000000000000100000002000000000000000100000000000000720100000000"
          "0000000000000003000000040000000000000005000000000000000100000000000000010000000000000063"
          "0600000000000000010700000002000000000000000000000000000000010000000000000069010300000000"
          "0000000100000000000000010000000000000061000000000200000000000000");
}

TEST_CASE("entity state: a view does not see later commands")
{
    auto s = sample();
    auto const save = [](auto view) {
        perdure::memory_sink sink;
        perdure::portable_oarchive archive(sink);
        while (view(archive)) {
        }
        archive.flush();
        return sink.release();
    };
    auto const before = save(s.view());
    auto view = s.view();
    call(s, "b", freeze{false});
    call(s, "c", pay{"b", 300});
    s.apply(detail::entity_upkeep{command_time(1h), {}, {{0, 100, 1}}, {{"press", 100}}}, {});
    auto const after = save(std::move(view));
    CHECK(after == before);
    CHECK(save(s.view()) != before);
}

TEST_CASE("entity state: a refused or throwing call changes nothing, and time never goes back")
{
    auto s = sample();
    s.apply(detail::entity_upkeep{.waiting_max = 1}, {});
    call(s, "a", deposit{5}, {}, 2000);
    auto const before = bytes_of(s);
    CHECK_THROWS(call(s, "b", deposit{1}, {}, 3000));
    CHECK_THROWS_WITH(call(s, "a", pay{"b", 1}, {}, 3000), Catch::Contains("waiting_max"));
    CHECK_THROWS_WITH(call(s, "new", announce{}, {}, 3000), Catch::Contains("waiting_max"));
    CHECK(bytes_of(s) == before);
    CHECK(s.state_digest() == 5 + 2 * detail::digest_of(account()));

    call(s, "a", deposit{1}, {}, 10);
    CHECK(s.tables().entities.find("a")->value.booked_at == command_time(2s));
    // A message is never refused.
    s.apply(detail::entity_delivery<command>{{}, 0, {{0, 99, "x", "a", pay{"b", 1}}}}, {});
    CHECK(s.tables().messages.size() == 2);
}

template <class Pointer>
struct pointing {
    std::vector<Pointer> numbers;

    void apply(long n)
    {
        if (numbers.empty())
            numbers.emplace_back(new long(0));
        *numbers[0] += n;
        if (*numbers[0] < 0)
            throw std::domain_error("negative");
    }
    void serialize(auto& archive, unsigned) { archive& numbers; }
};

TEMPLATE_TEST_CASE("entity state: a copy shares no pointer", "", std::shared_ptr<long>,
                   std::unique_ptr<long>)
{
    detail::entity_state<pointing<TestType>, long, std::string> s;
    auto const add = [&s](long n) { s.apply(detail::entity_call<long>{{}, "a", n}, {}); };
    add(5);
    CHECK_THROWS(add(-9));
    auto const view = s.tables();
    add(1);
    CHECK(*s.tables().entities.find("a")->value.numbers.at(0) == 6);
    CHECK(*view.entities.find("a")->value.numbers.at(0) == 5);
}

TEST_CASE("entity state: a message that is too large becomes a dead letter, and others pass it")
{
    state s;
    call(s, "a", pay{"b", 5});
    dispatcher d(0, {});
    for (perdure::time_point now; !s.tables().messages.empty(); now += 1s) {
        REQUIRE(now < perdure::time_point(1min));
        auto const work = step(d, s, now);
        for (auto const& delivery : work.deliveries) {
            bool const fits = std::ranges::none_of(delivery.messages, [](auto const& m) {
                return std::get<deposit>(m.command).cents == 3;
            });
            if (fits)
                s.apply(delivery, {});
            d.on_delivered(0, fits ? perdure::error_code() : errc::too_large, 0, now);
        }
        if (work.upkeep) {
            s.apply(*work.upkeep, {});
            d.on_upkeep({}, now);
        }
    }
    CHECK(bookings(s, "b") == std::vector<long>{1, 2, 4, 5});
    REQUIRE(s.dead_letters(9).size() == 1);
    CHECK(!s.dead_letters(9)[0].has_arrived);
}

TEST_CASE("entity state: a group that lacks a kind of command gets no such message")
{
    using codec = perdure::archive_command_codec<state::command>;
    detail::command_forms const older{.alternatives = detail::own_entity_commands + 1};
    detail::entity_delivery<command> d{{}, 0, {{0, 1, "a", "b", deposit{1}}}};
    CHECK_NOTHROW(codec::encode(d, older));
    d.messages.push_back({0, 2, "a", "b", pay{}});
    CHECK_THROWS_WITH(codec::encode(d, older), Catch::Contains("does not know this message"));
}

TEST_CASE(
    "entity state: all follows its key to other shards, without the messages that have arrived")
{
    auto const shards = GENERATE(1U, 2U, 3U, 4U);
    std::vector<state> old(2), next(shards);
    auto const key = [](int n) { return "k" + std::to_string(n % 10); };
    auto const deliver = [](std::vector<state>& all, std::size_t most) {
        auto const count = static_cast<std::uint32_t>(all.size());
        for (std::uint32_t n = 0; n != count; ++n) {
            dispatcher d(n, {});
            for (auto delivery : step(d, all[n]).deliveries) {
                auto const to = delivery.messages[0].shard;
                delivery.messages.resize(std::min(delivery.messages.size(), most));
                all[to].apply(delivery, {.keys = {to, count}});
            }
        }
    };
    for (int n = 0; n != 10; ++n) {
        shard_keys const own(shard_keys(0, 2).shard_of(key(n)), 2);
        call(old[own.shard()], key(n), pay{key(n + 1), 3}, own);
        call(old[own.shard()], key(n), remind{"t", 5, 100}, own);
        call(old[own.shard()], key(n), announce{key(n)}, own);
    }
    deliver(old, 4);
    std::size_t events = 0;
    for (std::uint32_t n = 0; n != shards; ++n) {
        for (std::uint32_t from = 0; from != 2; ++from)
            next[n].adopt(old[from], {from, 2}, {n, shards});
        next[n].adopted({n, shards});
        events += next[n].tables().events.size();
    }
    deliver(next, 100);
    CHECK(events == 10);
    for (int n = 0; n != 10; ++n) {
        shard_keys const own(shard_keys(0, shards).shard_of(key(n)), shards);
        next[own.shard()].apply(detail::entity_upkeep{command_time(1h)}, {.keys = own});
        CHECK(bookings(next[own.shard()], key(n)) == std::vector<long>{-1, -2, -3, 1, 2, 3, 100});
        CHECK(state::keeps_key(detail::entity_idempotency_key(key(n), "request"), own));
    }
}

TEST_CASE("entity state: a restore keeps a dead letter that was just repeated")
{
    auto const shards = GENERATE(2U, 3U, 4U);
    auto const key_in = [](std::uint32_t shard) {
        std::string key = "k";
        while (!shard_keys(shard, 2).contains(key))
            key += 'k';
        return key;
    };
    std::vector<state> old(2);
    call(old[1], key_in(1), freeze{}, {1, 2});
    call(old[0], key_in(0), pay{key_in(1), 1}, {0, 2});
    dispatcher d(0, {});
    old[1].apply(step(d, old[0]).deliveries.at(0), {.keys = {1, 2}});
    old[1].apply(detail::letter_order{{}, old[1].dead_letters(1).at(0).id, true}, {.keys = {1, 2}});
    std::size_t waiting = 0;
    for (std::uint32_t n = 0; n != shards; ++n) {
        state next;
        for (std::uint32_t from = 0; from != 2; ++from)
            next.adopt(old[from], {from, 2}, {n, shards});
        next.adopted({n, shards});
        waiting += next.tables().messages.size();
    }
    CHECK(waiting == 1);
}

struct versioned {
    static constexpr std::uint8_t apply_version = 2;
    using kinds = std::variant<deposit, leave>;

    int apply(deposit const&, std::uint8_t version = apply_version) { return version; }
    int apply(leave const&, perdure::entity_context<kinds>&, std::uint8_t version = apply_version)
    {
        return version;
    }
    void serialize(auto&, unsigned) {}
};

TEST_CASE("entity state: apply gets the version of its command, as that of a state does")
{
    detail::entity_state<versioned, versioned::kinds, std::string> s;
    CHECK(std::get<3>(s.apply(detail::entity_call<deposit>{}, {.version = 1}).value) == 1);
    CHECK(std::get<4>(s.apply(detail::entity_call<leave>{}, {.version = 1}).value) == 1);
    CHECK(std::get<3>(s.apply(detail::entity_call<deposit>{}, {.version = 2}).value) == 2);
}

TEST_CASE("entity state: copies an entity in the class version that its caller knows")
{
    detail::entity_state<tally_release<1>, long, std::string> s;
    s.apply(detail::entity_call<long>{{}, "a", 5}, {});
    auto const read = [&s](detail::known_classes const& known) {
        auto const bytes = s.copy("a", known).value();
        perdure::memory_source source(bytes);
        tally_release<0> older;
        perdure::portable_codec{}.decode(source, older);
        return older.sum;
    };
    CHECK_THROWS(read({}));
    CHECK(read({{perdure::class_version::of<tally_release<1>>(0).name, 0}}) == 5);
    CHECK(!s.copy("b", {}));
}

} // namespace
