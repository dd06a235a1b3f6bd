// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "replicated/consensus/records.hpp"
#include "support/catch.hpp"
#include "support/seeds.hpp"
#include <perdure/replicated/configuration.hpp>
#include <perdure/replicated/detail/consensus/byte_arena.hpp>
#include <perdure/replicated/detail/consensus/entry_store.hpp>
#include <perdure/replicated/detail/consensus/log.hpp>
#include <perdure/replicated/detail/consensus/log_point.hpp>
#include <perdure/replicated/detail/consensus/message_codec.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <random>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

using namespace perdure;
using perdure::detail::command_source;
using perdure::detail::decode_log_point;
using perdure::detail::decode_log_record;
using perdure::detail::decode_message;
using perdure::detail::encode_message;
using perdure::detail::entry_kind;
using perdure::detail::log_entry;
using perdure::detail::log_point;
using perdure::detail::log_record;
using perdure::detail::message;
using perdure::detail::message_kind;
using perdure::detail::replicated_log;
using perdure::detail::shared_bytes;
using test::encode_log_record;

namespace {

log_entry entry(std::uint64_t round, std::string_view text = "x")
{
    return {.proposed = {round, 1},
            .kind = entry_kind::command,
            .from = {.disk = 7, .number = 3, .boot = 2},
            .bytes = shared_bytes::copy(as_bytes(text))};
}

/// Entries proposed in these rounds.
std::vector<log_entry> entries(std::vector<std::uint64_t> const& rounds)
{
    std::vector<log_entry> all;
    all.reserve(rounds.size());
    for (auto const r : rounds)
        all.push_back(entry(r));
    return all;
}

/// The rounds in which a log's entries were proposed, "?" where one is lost.
std::string text(replicated_log const& log)
{
    std::string all;
    for (auto i = log.base() + 1; i <= log.length(); ++i)
        all += (log.at(i).kind() == entry_kind::lost ? "?"
                                                     : std::to_string(log.at(i).proposed().round)) +
               " ";
    return all;
}

using records = std::vector<std::vector<std::byte>>;

/// Takes records back; an empty one cannot be read.
replicated_log replayed(records const& all, log_index state = ~log_index(0))
{
    replicated_log log;
    for (auto const& r : all) {
        error_code ec;
        if (r.empty())
            log.replay_gap();
        else
            log.replay(r, ec, state);
        REQUIRE(!ec);
    }
    log.begin(99);
    return log;
}

} // namespace

TEST_CASE("replicated log: entries of the same ballot stay, also when fewer come again; a gap "
          "changes nothing (B15, B16)",
          "[replicated][core]")
{
    replicated_log log;
    log.adopt({2, 1}, 1, entries({1, 2}));
    CHECK(text(log) == "1 2 ");
    CHECK(log.extend(1, entries({1})));
    CHECK(text(log) == "1 2 ");
    CHECK_FALSE(log.extend(4, entries({2})));
    CHECK(log.extend(2, entries({2, 2, 2})));
    CHECK(text(log) == "1 2 2 2 ");
}

TEST_CASE("replicated log: a ballot's first log replaces what is not chosen, whatever it was (B17)",
          "[replicated][core]")
{
    std::vector<std::uint64_t> const leader{1, 1, 1, 4, 4, 5, 5, 6, 6, 6};
    auto const own =
        GENERATE(values<std::vector<std::uint64_t>>({{1, 1, 1, 4, 4, 5, 5, 6, 6},
                                                     {1, 1, 1, 4},
                                                     {1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 6},
                                                     {1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 7, 7},
                                                     {1, 1, 1, 4, 4, 4, 4},
                                                     {1, 1, 1, 2, 2, 2, 3, 3, 3, 3, 3}}));
    replicated_log log;
    log.adopt({7, 1}, 1, entries(own));
    log.choose(3);
    auto const rest = entries(std::vector(leader.begin() + 3, leader.end()));
    log.adopt({8, 2}, 4, rest);
    CHECK(text(log) == "1 1 1 4 4 5 5 6 6 6 ");
    CHECK(log.accepted() == ballot{8, 2});
    CHECK(log.promised() == ballot{8, 2});
}

TEST_CASE(
    "replicated log: what is learned as chosen replaces what contradicts it, and lowers no promise",
    "[replicated][core]")
{
    replicated_log log;
    log.adopt({3, 1}, 1, entries({1, 3, 3, 3}));
    log.promise({9, 2});
    CHECK(log.learn(1, entries({1, 3})));
    CHECK(text(log) == "1 3 3 3 ");
    CHECK(log.chosen() == 2);
    CHECK_FALSE(log.learn(3, entries({5})));
    CHECK(text(log) == "1 3 5 ");
    CHECK(log.chosen() == 3);
    CHECK(log.promised() == ballot{9, 2});
    CHECK(log.accepted() == ballot{3, 1});

    // Committed entries after a gap say nothing about the entries before the gap.
    replicated_log other;
    other.adopt({3, 1}, 1, entries({1, 3, 3, 3}));
    CHECK(other.learn(3, entries({5, 5})));
    CHECK(text(other) == "1 3 3 3 ");
    CHECK(other.chosen() == 0);
}

TEST_CASE("replicated log: records give the log back, whatever the size of each",
          "[replicated][core]")
{
    auto const size = GENERATE(std::size_t(1), std::size_t(100), std::size_t(100'000));
    records disk;
    replicated_log log;
    log.begin(5);
    test::take_records(log, size, disk);
    log.adopt({2, 1}, 1, entries({1, 2, 2, 2, 2}));
    test::take_records(log, size, disk);
    log.choose(2);
    log.adopt({3, 2}, 3, entries({2, 3}));
    test::take_records(log, size, disk);
    CHECK_FALSE(log.changed());
    log.promise({4, 2});
    test::take_records(log, size, disk);

    auto const back = replayed(disk);
    CHECK(text(back) == "1 2 2 3 ");
    CHECK(back.promised() == ballot{4, 2});
    CHECK(back.accepted() == ballot{3, 2});
    CHECK(back.chosen() == 2);
    CHECK(back.disk() == 5);
    CHECK(back.boot() == 2);
    CHECK(back.at(1).from() == command_source{.disk = 7, .number = 3, .boot = 2});

    // A new one is only what changed.
    test::take_records(log, size, disk);
    CHECK(disk.back().size() < 100);
}

TEST_CASE("replicated log: with a snapshot the log begins anew, and older records are not needed",
          "[replicated][core]")
{
    records disk;
    replicated_log log;
    log.begin(5);
    log.adopt({2, 1}, 1, entries({1, 2, 2, 2}));
    log.choose(3);
    CHECK(test::take_records(log, 1000, disk));
    log.go_on_from(3, {2, 1});
    log.release(0);
    CHECK(text(log) == "2 ");
    disk.clear();
    CHECK(test::take_records(log, 1000, disk));
    auto back = replayed(disk);
    CHECK(back.base() == 3);
    CHECK(text(back) == "2 ");

    // An older snapshot, because the newest cannot be loaded: what lies between is lost, not absent.
    replicated_log older;
    error_code ec;
    for (auto const& r : disk)
        older.replay(r, ec);
    older.go_on_from(1, {1, 1});
    older.begin(99);
    CHECK(text(older) == "? ? 2 ");
    CHECK_FALSE(older.whole());
    CHECK(older.tells_all());
    CHECK(older.learn(2, entries({2, 2})));
    CHECK(older.whole());

    // Another member's, from further on; from before; and one that contradicts what was not chosen.
    back.go_on_from(9, {4, 1});
    CHECK(back.length() == 9);
    CHECK(back.chosen() == 9);
    log.append(entry(2));
    log.go_on_from(5, {3, 1});
    CHECK(log.length() == 5);
}

TEST_CASE(
    "replicated log: earlier records stand in for a snapshot that is gone, if they are its own",
    "[replicated][core]")
{
    replicated_log log;
    records disk;
    log.begin(7);
    log.adopt({3, 1}, 1, entries({1, 1, 2, 3, 3}));
    log.choose(1);
    test::take_records(log, 1, disk);
    bool const is_own = GENERATE(true, false);
    log.go_on_from(3, {is_own ? 2U : 3U, 1});
    test::take_records(log, 1, disk, GENERATE(0U, 1U));
    CHECK(text(replayed(disk, 3)) == (is_own ? "3 3 " : ""));
    CHECK(text(replayed(disk, 1)) == (is_own ? "1 2 3 3 " : ""));
    CHECK(replayed(disk, 1).snapshot() == 3);
}

TEST_CASE("replicated log: while it is written again in parts, the disk has all of it at any time",
          "[replicated][core]")
{
    std::size_t parts = 0, trims = 0;
    auto const seeds = searched_seeds(300);
    for (auto const seed : seeds) {
        INFO("again: PERDURE_SEED="
             << seed << " PERDURE_SEEDS=1 tests/run.sh replicated/consensus/log -- '*in parts*'");
        std::mt19937_64 random(seed);
        records disk;
        std::size_t began = 0;
        auto log = replayed(disk);
        std::uint64_t round = 1;
        log.adopt({round, 1});
        for (int step = 0; step != 100; ++step) {
            auto const some = [&](log_index from, log_index to) {
                return from + random() % (to - from + 1);
            };
            switch (random() % 8) {
            case 0: // Another leader replaces what is not chosen.
                log.choose(some(log.chosen(), log.length()));
                ++round;
                log.adopt({round, 1}, log.chosen() + 1,
                          entries(std::vector(static_cast<std::size_t>(some(1, 8)), round)));
                log.choose(some(log.chosen(), log.length()));
                break;
            case 1: {
                log.choose(log.length());
                auto const at = some(log.snapshot(), (log.snapshot() + log.chosen()) / 2);
                log.go_on_from(at, log.proposed(at));
                log.release(random() % 10);
                break;
            }
            case 2:
                log = replayed(disk);
                break;
            case 3:
                for (auto count = some(1, 20); count != 0; --count)
                    log.append(entry(round, std::to_string(random())));
                break;
            default:
                parts += log.rewrites();
                log.rewrite_more();
            }
            if (log.begins_anew())
                began = disk.size();
            if (test::take_records(log, 100, disk, 300)) { // Logs are trimmed by whole files.
                disk.erase(disk.begin(),
                           disk.begin() + static_cast<std::ptrdiff_t>(some(0, began)));
                ++trims;
            }
            auto const back = replayed(disk);
            REQUIRE(back.whole());
            REQUIRE(back.snapshot() == log.snapshot());
            REQUIRE(back.length() == log.length());
            REQUIRE(back.chosen() == log.chosen());
            REQUIRE(back.rewrites() == log.rewrites());
            for (auto i = log.snapshot() + 1; i <= log.length(); ++i) {
                REQUIRE(back.at(i).proposed() == log.at(i).proposed());
                REQUIRE(as_text(back.at(i).bytes()) == as_text(log.at(i).bytes()));
            }
            // Nothing counts before the last beginning.
            auto last = disk.end();
            for (error_code ec; !decode_log_record(*--last, ec).anew;) {
            }
            REQUIRE(replayed({last, disk.end()}).whole() == !log.rewrites());
        }
    }
    if (seeds.size() >= 30) { // The search has been where it should go.
        CHECK(static_cast<std::size_t>(parts) > 3 * seeds.size());
        CHECK(static_cast<std::size_t>(trims) > 3 * seeds.size());
    }
}

TEST_CASE(
    "replicated log: a write that has lost its later records leaves no entry that it replaced",
    "[replicated][core]")
{
    auto const first = GENERATE(range<log_index>(2, 7)); // The first entry that is replaced.
    bool const has_hole = GENERATE(false, true); // The write then begins with equal entries.
    bool const commits = GENERATE(false, true), is_gap_known = GENERATE(false, true);
    CAPTURE(first, has_hole, commits, is_gap_known);
    records disk;
    auto log = replayed(disk);
    log.adopt({1, 1}, 1, entries({1, 1, 1, 1, 1, 1}));
    log.choose(1);
    test::take_records(log, 1, disk);
    if (has_hole) {
        disk.erase(disk.begin() + 1); // That of entry 2.
        log = replayed(disk);
        test::take_records(log, 1, disk);
        REQUIRE(text(log) == "1 ? 1 1 1 1 ");
    }
    std::vector<std::uint64_t> rounds(6, 2);
    std::fill_n(rounds.begin(), first - 1, 1);
    log.adopt({2, 1}, 1, entries(rounds));
    log.choose(commits ? 6 : 1);
    auto const earlier = disk.size();
    test::take_records(log, 1, disk);
    CHECK(text(replayed(disk)) == text(log));

    for (disk.pop_back(); disk.size() != earlier; disk.pop_back()) {
        auto left = disk;
        left.resize(left.size() + (is_gap_known ? 1 : 0));
        auto const back = replayed(left);
        CAPTURE(text(back));
        for (log_index i = 1; i <= back.length(); ++i)
            CHECK((back.at(i).kind() == entry_kind::lost || back.proposed(i) == log.proposed(i)));
    }
}

TEST_CASE("replicated log: entries of a former disk do not fill the gap in which it ended",
          "[replicated][core]")
{
    records disk;
    auto former = replayed(disk);
    former.adopt({1, 1}, 1, entries({1, 1, 1, 1, 1, 1}));
    former.choose(6);
    former.go_on_from(GENERATE(0U, 6U), {1, 1});
    test::take_records(former, 1000, disk);

    // As lone_member continues after a hole at entry 2.
    replicated_log log;
    log.begin(7);
    log.adopt({2, 1}, 1, entries({1, 2, 2}));
    log.choose(3);
    records lost;
    test::take_records(log, 1000, lost);
    disk.emplace_back();

    SECTION("a later record shows it")
    {
        log.append(entry(2));
        test::take_records(log, 1000, disk);
        CHECK(text(replayed(disk)) == "? ? ? 2 ");
    }
    SECTION("only a snapshot shows it")
    {
        replicated_log back;
        error_code ec;
        back.replay(disk.front(), ec);
        back.replay_gap();
        back.go_on_from(2, {2, 1});
        back.begin(98);
        CHECK(back.length() == 2);
        CHECK(back.chosen() == 2);
    }
}

TEST_CASE("replicated log: what a disk lost is not taken for absent (F3, F7, F9)",
          "[replicated][core]")
{
    records disk;
    replicated_log log;
    log.begin(5);
    test::take_records(log, 1000, disk);
    log.adopt({2, 1}, 1, entries({1, 2}));
    log.choose(1);
    test::take_records(log, 1000, disk);
    log.append(entry(2));
    test::take_records(log, 1000, disk);
    log.append(entry(2));
    test::take_records(log, 1000, disk);

    SECTION("in the middle: it is known how much there was")
    {
        disk[2].clear();
        auto back = replayed(disk);
        CHECK(text(back) == "1 ? ? 2 "); // It may have been replaced in what is lost.
        CHECK_FALSE(back.tells_all());
        CHECK(back.disk() == 5);
        back.extend(2, entries({2, 2}));
        CHECK(text(back) == "1 2 2 2 ");
        CHECK(back.tells_all());
    }
    SECTION("a snapshot makes up for those that it has, and not for those after it")
    {
        disk[2].clear();
        replicated_log back;
        error_code ec;
        for (auto const& r : disk)
            r.empty() ? back.replay_gap() : back.replay(r, ec);
        back.go_on_from(2, {2, 1});
        back.begin(99);
        CHECK(text(back) == "? 2 ");
        CHECK_FALSE(back.tells_all());
        disk.clear();
        test::take_records(back, 1000, disk);
        back = replayed(disk);
        CHECK(text(back) == "? 2 ");
        CHECK_FALSE(back.tells_all());
        back.go_on_from(3, {2, 1});
        CHECK(text(back) == "2 ");
        CHECK(back.whole());
    }
    SECTION("at the end: it is not known what was promised, so this is another disk")
    {
        disk[3].clear();
        auto const back = replayed(disk);
        CHECK(text(back) == "1 ");
        CHECK(back.disk() == 99);
        CHECK(back.boot() == 1);
        CHECK(!back.promised());
    }
    SECTION("at the beginning")
    {
        disk[0].clear();
        auto const back = replayed(disk);
        CHECK(back.length() == 0);
        CHECK(back.disk() == 99);
    }
}

TEST_CASE("replicated: bytes of records, messages and points are read back, and refused when they "
          "are cut or changed in form",
          "[replicated][core]")
{
    error_code ec;
    message m;
    m.kind = message_kind::accept;
    m.from = 3;
    m.disk = 4;
    m.attempt = {5, 3};
    m.first = 8;
    m.chosen = 7;
    m.leased = true;
    m.entries = {entry(5, "one"), entry(5, "")};
    std::vector<std::byte> bytes;
    encode_message(m, bytes);
    auto const back = decode_message(shared_bytes(bytes), ec);
    REQUIRE(!ec);
    CHECK(back.attempt == m.attempt);
    CHECK(back.leased);
    CHECK(back.entries.size() == 2);
    CHECK(as_text(back.entries[0].bytes.view()) == "one");
    for (std::size_t n = 0; n != bytes.size(); ++n) {
        decode_message(shared_bytes(std::vector(bytes.begin(),
                                                bytes.begin() + static_cast<std::ptrdiff_t>(n))),
                       ec);
        CHECK(ec == errc::malformed);
    }

    // A newer minor version has more fields.
    auto const fields = load_little<std::uint16_t>(&bytes[2]);
    auto newer = bytes;
    newer[1] = std::byte{7};
    store_little<std::uint16_t>(&newer[2], fields + 3);
    newer.insert(newer.begin() + 4 + fields, 3, std::byte{1});
    CHECK(decode_message(shared_bytes(newer), ec).first == 8);
    CHECK(!ec);
    newer[0] = std::byte{2};
    decode_message(shared_bytes(newer), ec);
    CHECK(ec == errc::unsupported_version);

    // More entries than there are bytes.
    store_little<std::uint32_t>(&bytes[4u + fields], 0xffffffff);
    decode_message(shared_bytes(bytes), ec);
    CHECK(ec == errc::malformed);

    log_record r{.disk = 1, .boot = 1, .chosen = 1, .length = 2, .entries = {entry(1), entry(2)}};
    auto record = encode_log_record(r);
    CHECK(decode_log_record(record, ec).entries.size() == 2);
    for (std::size_t n = 0; n != record.size(); ++n) {
        decode_log_record(std::span(record).first(n), ec);
        CHECK(ec == errc::malformed);
    }
    r.length = 1;
    decode_log_record(encode_log_record(r), ec);
    CHECK(ec == errc::malformed);
    replicated_log log;
    log.replay(
        encode_log_record({.disk = 1, .boot = 1, .length = std::uint64_t(1) << 40, .anew = true}),
        ec);
    CHECK(ec == errc::malformed);

    log_point const point{
        .index = 9,
        .proposed = {2, 1},
        .members = {.group = 5,
                    .index = 4,
                    .sizes = {},
                    .members = {{.id = 1, .disk = 3, .role = member_role::voter, .address = "a:1"},
                                {.id = 2, .disk = 0, .role = member_role::joining, .address = ""}}},
        .applied = {{.disk = 3, .boot = 1, .number = 77}}};
    auto const encoded = encode(point);
    CHECK(decode_log_point(encoded, ec) == point);
    for (std::size_t n = 0; n != encoded.size(); ++n) {
        decode_log_point(std::span(encoded).first(n), ec);
        CHECK(ec);
    }
    auto nobody = point.members;
    nobody.members.erase(nobody.members.begin());
    decode_configuration(encode(nobody), ec);
    CHECK(ec == errc::malformed);
}

TEST_CASE("the log keeps no message alive, and needs none", "[replicated][core]")
{
    std::vector<std::byte> received;
    encode_message({.kind = message_kind::accept,
                    .from = 1,
                    .disk = 7,
                    .entries = {entry(1, "one"), entry(1, ""), entry(1, "three")}},
                   received);
    error_code ec;
    auto const m = detail::decode_received(received, ec);
    REQUIRE(!ec);
    replicated_log log;
    CHECK(m.batch.count == 3);
    REQUIRE(log.extend(1, m.entries, m.batch));
    std::ranges::fill(received, std::byte{});
    CHECK(as_text(log.at(1).bytes()) == "one");
    CHECK(log.at(2).bytes().empty());
    CHECK(as_text(log.at(3).bytes()) == "three");

    // A replica keeps the entries of other kinds as they are.
    received.clear();
    encode_message({.kind = message_kind::submit, .from = 1, .disk = 7, .entries = {entry(0)}},
                   received);
    auto const submitted = detail::decode_received(received, ec);
    REQUIRE(!ec);
    std::ranges::fill(received, std::byte{});
    CHECK(as_text(submitted.entries.at(0).bytes.view()) == "x");
}

TEST_CASE("an accept that stays encoded means the same, whatever is wrong with it",
          "[replicated][core]")
{
    std::vector<std::byte> sent;
    encode_message({.kind = message_kind::accept,
                    .from = 1,
                    .disk = 7,
                    .entries = {entry(1, "one"), entry(2, ""), entry(2, "three")}},
                   sent);
    auto const check = [](std::vector<std::byte> const& bytes) {
        error_code ec, expected_ec;
        std::vector<std::byte> got, expected;
        encode_message(detail::decode_received(bytes, ec), got);
        encode_message(decode_message(shared_bytes(bytes), expected_ec), expected);
        CHECK(ec == expected_ec);
        CHECK(got == expected);
        return !ec;
    };
    for (std::size_t at = 0; at != sent.size(); ++at) {
        CAPTURE(at);
        CHECK(!check({sent.data(), &sent[at]}));
        for (auto const value : {0, 1, 3, 34, 255}) {
            auto changed = sent;
            changed[at] = static_cast<std::byte>(value);
            check(changed);
        }
    }

    // A newer version has added a field to the last entry.
    auto const fields = sent.size() - 5 - detail::entry_overhead;
    sent[fields] = std::byte{detail::entry_fields + 1};
    sent.insert(sent.end() - 5 - 4, std::byte{9});
    CHECK(check(sent));
}

TEST_CASE("a reference to an entry lasts while the log grows and drops others",
          "[replicated][core]")
{
    replicated_log log;
    log.append(entry(1, "first"));
    log.append(entry(1, "second"));
    auto const first = log.entries(1, 1).at(0);
    auto const second = log.entries(2, 2).at(0);
    for (int i = 0; i != 1000; ++i)
        log.append(entry(2));
    log.go_on_from(1, {1, 1});
    log.release(0);
    CHECK(as_text(second.bytes.view()) == "second");
    log = {};
    CHECK(as_text(first.bytes.view()) == "first");
}

TEST_CASE("the store of entries acts as a deque of them", "[replicated][core]")
{
    using bytes = std::vector<std::byte>;
    auto const encoded = [](auto const& entries) {
        bytes all;
        detail::append_with_entries(log_record(), entries, all);
        return all;
    };
    for (auto const seed : searched_seeds(30)) {
        INFO("again: PERDURE_SEED=" << seed
                                    << " tests/run.sh replicated/consensus/log -- '*as a deque*'");
        std::mt19937_64 random(seed);
        auto const below = [&](std::size_t n) { return static_cast<std::size_t>(random() % n); };
        log_entry const lost{.kind = entry_kind::lost};
        detail::entry_store store, earlier;
        std::deque<log_entry> model;
        for (std::uint64_t step = 1; step != 600; ++step) {
            auto const e = entry(step, std::string(below(below(8) == 0 ? 3000 : 90), 'c'));
            auto const at = below(model.size() + 1);
            switch (at == model.size() ? 0 : below(24)) {
            case 1:
                store.replace(at, model[at] = e);
                break;
            case 2:
                store.mark_lost(at);
                model[at] = lost;
                break;
            case 3:
                for (auto n = below(at + 1) / 2; n != 0; --n, model.pop_front())
                    store.pop_front();
                break;
            case 4:
                for (auto n = below(at + 1) / 2; n != 0; --n, model.pop_back())
                    store.pop_back();
                break;
            case 5:
                store.push_front_lost(1);
                model.push_front(lost);
                break;
            case 6: // Copies share their blocks, and must not write into them.
                earlier = store;
                earlier.push_back(entry(1, "other"));
                store.shrink(below(2) == 0);
                break;
            case 7: { // A follower's entries, which may exceed what is copied at once.
                detail::entry_store leader;
                for (auto n = 1 + below(30); n != 0; --n)
                    leader.push_back(model.emplace_back(entry(n, std::string(below(5000), 'r'))));
                auto const sent = encoded(leader.batch(0, leader.size(), 1 << 20));
                store.append(std::span(sent).subspan(detail::size_of_head(log_record())));
                break;
            }
            default:
                store.push_back(model.emplace_back(e));
            }

            REQUIRE(store.size() == model.size());
            auto const first = below(model.size() + 1), size = below(4000);
            auto const count = below(model.size() - first + 1);
            std::vector<log_entry> expected;
            for (std::size_t i = first, taken = 0;
                 i != first + count && taken < size && model[i].kind != entry_kind::lost; ++i)
                taken += detail::entry_overhead + expected.emplace_back(model[i]).bytes.size();
            auto const batch = store.batch(first, count, size);
            REQUIRE(encoded(batch) == encoded(expected));
            REQUIRE(encoded(batch.decoded()) == encoded(expected));
        }
        std::size_t total = 0;
        for (std::size_t i = 0; i != model.size(); ++i) {
            REQUIRE(encoded(std::vector{store.decoded(i)}) == encoded(std::vector{model[i]}));
            total += model[i].bytes.size();
        }
        CHECK(store.bytes() == total);
    }
}

TEST_CASE("an arena takes little more memory than its copies, and gives it back",
          "[replicated][core]")
{
    auto const [size_min, size_max] = GENERATE(table<std::size_t, std::size_t>(
        {{100, 100}, {0, 2'000}, {3'000, 40'000}, {65'548, 65'548}, {100'000, 300'000}}));
    CAPTURE(size_min, size_max);
    std::mt19937 random(1);
    detail::byte_arena arena;
    std::deque<std::pair<shared_bytes, char>> live;
    std::size_t bytes = 0;
    std::size_t const most = 100 * size_max + 100'000;
    auto const drop_down_to = [&](std::size_t left) {
        bool intact = true;
        for (; bytes > left; live.pop_front()) {
            auto const& [copy, letter] = live.front();
            intact = intact && as_text(copy.view()) == std::string(copy.size(), letter);
            bytes -= copy.size();
        }
        CHECK(intact);
    };
    for (int round = 0; round != 4; ++round) { // Each ends as with a snapshot.
        std::size_t peak = 0;
        while (bytes < most) {
            auto const letter = static_cast<char>(random());
            std::string const text(size_min + random() % (size_max - size_min + 1), letter);
            live.emplace_back(arena.copy(as_bytes(text)), letter);
            bytes += text.size();
            peak = std::max(peak, arena.memory());
        }
        CHECK(peak <= most / 10 * 14);
        drop_down_to(most / 5);
        arena.shrink();
        CHECK(arena.memory() >= most); // It is busy, so it keeps its blocks.
    }

    auto other = arena; // It must not write into the blocks of the first.
    auto const first = arena.copy(as_bytes("first"));
    CHECK(as_text(other.copy(as_bytes("other")).view()) == "other");
    CHECK(as_text(first.view()) == "first");

    drop_down_to(0);
    for (int i = 0; i != 1000; ++i)
        arena.shrink();
    CHECK(arena.memory() <= most / 5); // The block of `first`.
    arena = {};
    CHECK(as_text(first.view()) == "first");
}
