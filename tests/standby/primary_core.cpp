// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include <perdure/standby/detail/primary_core.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <random>
#include <span>
#include <vector>

using namespace perdure;
using namespace std::chrono_literals;
using perdure::detail::epoch_history;
namespace standby_format = perdure::detail::standby_format;

namespace {

/// An open primary whose log has ten records. Standby 2 follows in session 5.
struct lead {
    using traffic = detail::primary_effects::traffic;

    explicit lead(std::chrono::nanoseconds refuse_after = 0s)
        : core({{2}, standbys::one, refuse_after, 100ms, 1000, 1000})
    {
        REQUIRE(!core.begin_opening());
        epoch_history epochs;
        epochs.begin({3, 1, 9, 1});
        core.on_opened({{7, 8}, 10, epochs, {}}, now);
        hear(standby_format::hello{5, {7, 8}, 10, epochs});
        auto const& sent = step().messages;
        REQUIRE(sent.size() == 1);
        error_code ec;
        CHECK(standby_format::decode<standby_format::welcome>(sent[0].bytes, ec).common == 10);
    }

    template <class Message>
    void hear(Message const& m)
    {
        core.on_message(2, standby_format::encode(m), now);
    }
    void log(position first, std::size_t count)
    {
        for (std::size_t i = 0; i != count; ++i)
            core.on_proposed(std::vector<std::byte>(10));
        core.on_logged({}, first, count);
    }
    detail::primary_effects& step(bool has_lease = true)
    {
        auto& effects = core.step(now, has_lease);
        REQUIRE(core.check_invariants() == 0);
        return effects;
    }

    time_point now{1h};
    detail::primary_core core;
};

} // namespace

TEST_CASE("primary core: it commits the records that the standby has on disk", "[standby][core]")
{
    lead p;
    p.hear(standby_format::follow{5, 11, 1});
    p.log(11, 3);
    auto const& sending = p.step();
    CHECK(sending.commits.empty());
    REQUIRE(sending.messages.size() == 1);
    error_code ec;
    auto const m = standby_format::decode<standby_format::records>(sending.messages[0].bytes, ec);
    CHECK(m.first == 11);
    CHECK(m.count == 3);

    p.hear(standby_format::progress{4, 13, 13, 1}); // Of another session.
    p.hear(standby_format::progress{5, 13, 10, 1}); // Written to an unfinished copy.
    CHECK(p.step().commits.empty());

    p.hear(standby_format::progress{5, 13, 12, 1});
    auto const commits = p.step().commits;
    REQUIRE(commits.size() == 1);
    CHECK(!commits[0].ec);
    CHECK(commits[0].first == 11);
    CHECK(commits[0].count == 2);
}

TEST_CASE("primary core: once it is deposed, all open records fail", "[standby][core]")
{
    bool const by_lease = GENERATE(false, true);
    lead p;
    p.hear(standby_format::follow{5, 11, 1});
    p.log(11, 1);
    p.core.on_proposed({});
    p.hear(standby_format::progress{5, 11, 11, 1});
    if (!by_lease)
        p.hear(standby_format::refusal{0, 4, 2});
    CHECK(p.step(!by_lease).commits.at(0).ec == errc::deposed);
    p.core.on_logged({}, 12, 1);
    auto const& late = p.step();
    CHECK(late.commits.at(0).ec == errc::deposed);
    CHECK(late.messages.empty());
    CHECK(p.core.refusal(p.now, true) == errc::deposed);
}

TEST_CASE("primary core: a standby is away from its last progress on, even in a new session",
          "[standby][core]")
{
    lead p(10s);
    p.hear(standby_format::follow{5, 11, 1});
    p.now += 1min;
    p.hear(standby_format::progress{5, 10, 10, 1});
    p.now += 9s;
    p.hear(standby_format::hello{7, {7, 8}, 10, {}});
    CHECK(!p.core.refusal(p.now, true));
    p.now += 1s;
    CHECK(p.core.refusal(p.now, true) == errc::standby_away);
    p.hear(standby_format::follow{7, 11, 1});
    CHECK(!p.core.refusal(p.now, true));
}

TEST_CASE("primary core: a standby without a disk gets a taken place only with the log",
          "[standby][core]")
{
    lead p;
    auto const is_welcome = [&](standby_format::hello const& m, std::uint64_t holder) {
        p.hear(m);
        auto answers = p.step();
        if (!answers.claims.empty()) {
            p.core.on_claimed(answers.claims.at(0), {}, holder, p.now);
            answers = p.step();
        }
        return !answers.messages.empty() &&
               standby_format::is(standby_format::kind::welcome, answers.messages[0].bytes);
    };
    CHECK(is_welcome({.session = 7}, 0));
    CHECK(is_welcome({.session = 9, .log = {7, 8}, .disk = 3}, 3));
    CHECK(!is_welcome({.session = 11, .log = {7, 8}, .disk = 5}, 3));
    CHECK(!is_welcome({.session = 13}, 3));
    CHECK(is_welcome({.session = 15, .log = {7, 8}}, 3));
}

TEST_CASE("primary core: a standby of perdure 0.7 gets no welcome, but its epoch counts",
          "[standby][core]")
{
    lead p;
    standby_format::hello old{.session = 7, .log = {7, 8}, .level = detail::protocol_level::v0_7};
    p.hear(old);
    CHECK(p.step().messages.empty());
    old.epochs.begin({4, 2, 9, 1});
    p.hear(old);
    CHECK(p.core.refusal(p.now, true) == errc::deposed);
}

TEST_CASE("primary core: it reads the disk for a lagging standby, until that is silent",
          "[standby][core]")
{
    lead p;
    p.hear(standby_format::follow{5, 9, 1});
    CHECK(p.step().log_reads.at(0).from == 9);
    detail::record_batch batch(9);
    batch.add(9, {});
    batch.add(10, {});
    p.core.on_read({2, 5}, batch);
    CHECK(p.step().messages.at(0).kind == lead::traffic::records);
    CHECK(p.core.needs_reader({2, 5}));
    p.now += 1s;
    p.step();
    CHECK(!p.core.needs_reader({2, 5}));
}

TEST_CASE("primary core: records after a gap are sent only after a copy", "[standby][core]")
{
    lead p;
    p.hear(standby_format::follow{5, 3, 1});
    p.step();
    detail::record_batch batch(3);
    for (position const at : {3U, 8U, 9U})
        batch.add(at, {});
    p.core.on_read({2, 5}, batch);
    CHECK(p.step().messages.at(0).bytes.at(0) == std::byte(standby_format::kind::refusal));
    p.hear(standby_format::hello{7, {7, 8}, 2, {}});
    error_code ec;
    auto const& answer = p.step().messages.at(0).bytes;
    CHECK(standby_format::decode<standby_format::welcome>(answer, ec).first == 8);
}

TEST_CASE("record cache: it returns the logged records, whatever their sizes and groups",
          "[standby][core]")
{
    auto const seed = GENERATE(1U, 2U, 3U, 4U);
    CAPTURE(seed);
    std::mt19937 random(seed);
    auto const below = [&](std::size_t n) -> std::size_t { return random() % n; };
    detail::record_cache cache;
    std::deque<std::vector<std::byte>> proposed;
    std::map<position, std::vector<std::byte>> logged;
    position next = 1, wanted = 1;
    for (int round = 0; round != 200; ++round) {
        for (auto n = below(30); n != 0; --n) {
            auto const size = below(8) == 0 ? below(below(4) == 0 ? 70'000 : 9000) : below(3);
            cache.propose(proposed.emplace_back(size, static_cast<std::byte>(random())));
        }
        auto const count = below(proposed.size() + 1);
        bool const fails = below(5) == 0;
        fails ? cache.on_failed(count) : cache.on_logged(next, count);
        for (std::size_t i = 0; i != count; ++i, proposed.pop_front())
            if (!fails)
                logged[next++] = proposed.front();

        wanted += below(2) * below(next - wanted + 1);
        cache.evict(wanted, 1 << 30);
        REQUIRE(!cache.has(next));
        if (wanted == next) {
            REQUIRE(!cache.has(next - 1));
            continue;
        }
        REQUIRE(cache.has(wanted));
        auto at = wanted + below(next - wanted);
        auto const bytes = below(100'000);
        auto const message = cache.read(at, bytes).message(5, 0, 0);
        error_code ec;
        auto const m = standby_format::decode<standby_format::records>(message, ec);
        REQUIRE(m.first == at);
        bool is_same = m.count != 0;
        REQUIRE(standby_format::for_each_record(m, [&](std::span<std::byte const> record) {
            is_same = std::ranges::equal(record, logged.at(at++)) && is_same;
        }));
        REQUIRE(is_same);
        REQUIRE((at == next || m.bytes.size() >= bytes));
        REQUIRE(m.bytes.size() < bytes + 70'004);
    }
}

TEST_CASE("record cache: its limit counts memory, and a small record takes little",
          "[standby][core]")
{
    detail::record_cache cache;
    for (position at = 1; at <= 1000; ++at) {
        cache.propose({});
        cache.on_logged(at, 1);
        cache.evict(1, 10'000);
    }
    CHECK(cache.has(900));
    CHECK(!cache.has(500));
}
