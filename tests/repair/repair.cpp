// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Random copies that differ, against what a program says that sees both at once.

#include "support/catch.hpp"
#include "support/depth.hpp"
#include "support/hex.hpp"
#include <perdure/repair.hpp>

#include <cstdint>
#include <map>
#include <random>
#include <set>
#include <string>
#include <utility>
#include <vector>

using namespace perdure;
namespace repair_format = perdure::detail::repair_format;

namespace {

struct value {
    std::uint64_t version = 0;
    std::string bytes;
    friend bool operator==(value const&, value const&) = default;
};

struct map_copy final : repair_copy {
    std::map<std::string, value, std::less<>> all;
    std::vector<key_range> missed;

    void read(std::span<key_range const> ranges, visitor const& visit, error_code& ec) override
    {
        ec = {};
        for (std::size_t i = 1; i < ranges.size(); ++i)
            if (!ranges[i - 1].ends_before(ranges[i].from))
                FAIL("ranges overlap");
        read_sorted(
            all, ranges,
            [](auto const& e) {
                return repair_item{e.first, e.second.version, as_bytes(e.second.bytes)};
            },
            visit);
    }
    std::vector<key_range> lost() const override { return missed; }
    void keep(repair_item const& i)
    {
        all[std::string(i.key)] = {i.version, std::string(as_text(i.bytes))};
    }
};

// What mending `mine` by `theirs` should come to, and how many keys cannot be decided.
std::pair<map_copy, std::uint64_t> expected(map_copy mine, map_copy const& theirs)
{
    std::uint64_t undecided = 0;
    for (auto const& [key, v] : theirs.all) {
        auto const here = mine.all.find(key);
        if (here == mine.all.end() || here->second.version < v.version)
            mine.all[key] = v;
        else
            undecided += here->second.version == v.version && here->second.bytes != v.bytes;
    }
    return {mine, undecided};
}

// Runs a repair, or its first `questions` ones.
repair_report mend(map_copy& mine, map_copy& theirs, repair_options options = {},
                   int questions = 1 << 20)
{
    repair r(mine, options);
    while (auto const question = questions-- != 0 ? r.next() : std::nullopt) {
        error_code ec;
        auto const answer = answer_repair(theirs, *question, ec);
        REQUIRE(!ec);
        r.take(
            answer, [&](repair_item const& i) { mine.keep(i); }, ec);
        REQUIRE(!ec);
    }
    return r.report();
}

std::string text(std::mt19937_64& random, std::size_t size)
{
    std::string out(size, '\0');
    for (auto& c : out)
        c = static_cast<char>(random());
    return out;
}

// Two copies with a common past.
std::pair<map_copy, map_copy> drawn(std::mt19937_64& random)
{
    map_copy a;
    std::size_t const items = random() % 400, key_size = 1 + random() % 6,
                      size_max = 1 + random() % 3000;
    for (std::size_t i = 0; i != items; ++i)
        a.all[text(random, random() % key_size)] = {random() % 3,
                                                    text(random, random() % size_max)};
    auto b = a;
    auto const every = 1 + random() % 50;
    for (auto* copy : {&a, &b})
        for (auto i = copy->all.begin(); i != copy->all.end();) {
            auto const what = random() % every == 0 ? random() % 4 : 4;
            if (what == 0)
                i = copy->all.erase(i);
            else {
                if (what < 3)
                    i->second = {i->second.version + what - 1, text(random, random() % size_max)};
                if (what == 3)
                    copy->all[text(random, key_size + 1)] = {1, text(random, random() % 100)};
                ++i;
            }
        }
    return {a, b};
}

} // namespace

TEST_CASE("repair: whatever differs between two copies, each takes what is newer and keeps what is",
          "[repair][core]")
{
    std::uint64_t fetched = 0, undecided = 0;
    auto const seeds = by_depth<std::uint64_t>(2000, 60, 20);
    for (std::uint64_t seed = 0; seed != seeds; ++seed) {
        INFO("seed " << seed);
        std::mt19937_64 random(seed);
        auto [a, b] = drawn(random);
        auto const [whole, open_questions] = expected(a, b);
        repair_options const options{.answer_bytes = seed % 2 ? 4096u : 1u << 20};
        auto killed = a;
        auto const report = mend(a, b, options);
        REQUIRE(a.all == whole.all);
        REQUIRE(report.undecided == open_questions);
        fetched += report.items;
        undecided += report.undecided;

        // Killed after each few questions, and begun anew.
        for (int questions = 1; questions != 12; ++questions)
            mend(killed, b, options, questions);
        mend(killed, b, options);
        REQUIRE(killed.all == whole.all);

        // The other way round, both are the same but for what nobody can decide.
        mend(b, a, options);
        std::uint64_t differ = 0;
        REQUIRE(a.all.size() == b.all.size());
        for (auto const& [key, v] : a.all)
            differ += b.all.at(key) != v;
        REQUIRE(differ == open_questions);
        REQUIRE(mend(a, b, options).items == 0);
    }
    CHECK(fetched > 5 * seeds);
    CHECK(undecided > seeds / 4);
}

TEST_CASE(
    "repair: equal copies cost 64 KB of digests a GB, and a difference little more than itself",
    "[repair][core]")
{
    std::mt19937_64 random(1);
    map_copy a;
    std::uint64_t bytes = 0;
    for (std::uint32_t i = 0; i != 100'000; ++i) {
        auto const key = "key" + std::to_string(1'000'000 + i);
        bytes += key.size() + 1000;
        a.all[key] = {1, text(random, 1000)};
    }
    auto b = a;
    auto const equal = mend(a, b);
    CAPTURE(equal);
    CHECK(equal.items == 0);
    CHECK(equal.digest_bytes <= bytes * 64'000 / 1'000'000'000);
    CHECK(equal.compared == bytes);

    // 1000 in a row, and 10 alone.
    auto damaged = a;
    damaged.all.erase(damaged.all.find("key1030000"), damaged.all.find("key1031000"));
    for (int i = 0; i != 10; ++i)
        damaged.all.erase("key" + std::to_string(1'005'000 + 7000 * i));
    auto const report = mend(damaged, b);
    CAPTURE(report);
    CHECK(damaged.all == a.all);
    CHECK(report.items == 1010);
    CHECK(report.item_bytes <= 1010 * 1010 * 11 / 10);
    CHECK(report.digest_bytes <= equal.digest_bytes + 18'000);
}

TEST_CASE("repair: what a copy knows that it lost is asked for without digests", "[repair][core]")
{
    map_copy a;
    for (int i = 0; i != 1000; ++i)
        a.all[std::to_string(1000 + i)] = {1, std::string(500, 'x')};
    auto b = a;
    a.all.erase(a.all.find("1200"), a.all.find("1300"));
    a.missed = {{"1200", "1300"}};
    a.all["1500"].bytes = "rotten"; // Nobody knows.
    auto const report = mend(a, b, {.compare = false});
    CHECK(report.items == 100);
    CHECK(report.compared == 0);
    CHECK(report.digest_bytes < 50);
    CHECK(a.all.size() == 1000);
    CHECK(mend(a, b).undecided_keys == std::vector<std::string>{"1500"});
}

TEST_CASE("repair: a pause lasts as long as what was read and moved may take", "[repair][core]")
{
    map_copy a, b;
    b.all["key"] = {1, std::string(999'000, 'x')};
    repair r(a, {.bytes_per_second = 1'000'000});
    auto taken = std::chrono::nanoseconds(0);
    while (auto const question = r.next()) {
        error_code ec;
        r.take(
            answer_repair(b, *question, ec), [&](repair_item const& i) { a.keep(i); }, ec);
        taken += r.pause();
    }
    CHECK(taken > std::chrono::milliseconds(999));
    CHECK(taken < std::chrono::milliseconds(1001));
    CHECK(r.pause().count() == 0);
    CHECK_THROWS_WITH(repair(a, {.answer_bytes = 100}),
                      "repair_options::answer_bytes is 100; from 4096 to 1073741824");
}

TEST_CASE("repair: an answer to another question is refused, and the question stands",
          "[repair][core]")
{
    std::uint64_t refused = 0;
    for (std::uint64_t seed = 0; seed != rounds(300); ++seed) {
        std::mt19937_64 random(seed);
        auto [a, b] = drawn(random);
        auto const [whole, open_questions] = expected(a, b);
        repair r(a, {.answer_bytes = 4096});
        std::vector<std::byte> before;
        while (auto const question = r.next()) {
            error_code ec;
            auto const answer = answer_repair(b, *question, ec);
            auto const keep = [&](repair_item const& i) { a.keep(i); };
            if (!before.empty()) {
                r.take(std::exchange(before, {}), keep, ec);
                if (!ec)
                    continue; // It could have been one, and is as true.
                REQUIRE(r.next() == question);
                ++refused;
            }
            r.take(answer, keep, ec);
            REQUIRE(!ec);
            before = answer;
        }
        REQUIRE(a.all == whole.all);
    }
    CHECK(refused > rounds(300) / 3);
}

TEST_CASE("repair: an answer is refused while no question is open", "[repair][core]")
{
    map_copy a, b;
    b.all["key"] = {1, "value"};
    repair r(a);
    auto const keep = [&](repair_item const& i) { a.keep(i); };
    auto const refuses = [&](std::vector<std::byte> const& answer) {
        error_code ec;
        r.take(answer, keep, ec);
        return ec == errc::malformed;
    };
    std::vector<std::byte> answer;
    while (auto const question = r.next()) {
        error_code ec;
        answer = answer_repair(b, *question, ec);
        CHECK(!refuses(answer));
        CHECK(refuses(answer)); // The transport delivers it twice.
    }
    CHECK(refuses(answer)); // It arrives once more after the end.
    CHECK(a.all == b.all);
}

TEST_CASE("repair: the bytes are those of docs/formats/repair.md", "[repair][format]")
{
    map_copy a, b;
    b.all["key"] = {1, "value"};
    repair r(a, {.answer_bytes = 4096});
    auto const question = r.next();
    CHECK(hex(*question) == "0101"
                            "00100000"
                            "00000800"
                            "00000000");
    error_code ec;
    CHECK(hex(answer_repair(b, *question, ec)) == "0101"
                                                  "00"
                                                  "0000"
                                                  "d10a1baab5f0bf93");
    r.take(
        answer_repair(b, *question, ec), [](repair_item const&) {}, ec);
    REQUIRE(!ec);
    auto const items = answer_repair(b, *r.next(), ec);
    CHECK(hex(items) == "0103"
                        "00"
                        "00036b6579"
                        "01"
                        "05"
                        "76616c7565");
    for (std::size_t i = 0; i != items.size(); ++i) {
        repair_format::decode_answer(std::span(items).first(i), ec);
        CHECK((ec || i == 3));
    }
    auto newer = *question;
    newer[0] = std::byte{2};
    CHECK(answer_repair(b, newer, ec).empty());
    CHECK(ec == errc::unsupported_version);
}
