// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Runs of elements, the places of objects, and Boost's flat tables.

#include "snapshot/run_types.hpp"
#include "snapshot/support.hpp"
#include "support/catch.hpp"
#include "support/seeds.hpp"
#include <perdure/bytes/crc32c.hpp>
#include <perdure/snapshot/detail/archive/shape_watch.hpp>

#include <boost/unordered/unordered_flat_map.hpp>
#include <boost/unordered/unordered_flat_set.hpp>

#include <bit>
#include <list>
#include <random>

namespace runs_test {

using perdure::errc;
using run_types::conditional;
using run_types::padded;
using test::bytes;
using test::error_of;
using test::from_bytes;
using test::hex;
using test::to_bytes;
using vectors = run_types::runs<std::vector>;

/// Its buffers have random sizes, so they end inside runs and inside elements.
struct ragged_sink final : perdure::byte_sink {
    explicit ragged_sink(std::uint64_t seed) : random(seed) {}
    std::span<std::byte> exchange(std::size_t filled) override
    {
        all.insert(all.end(), buffer.data(), buffer.data() + filled);
        buffer = bytes(1 + random() % 200);
        return buffer;
    }
    std::mt19937_64 random;
    bytes all, buffer;
};

/// No raw pointer to it is compiled. Its odd size gives its objects every alignment.
struct ticket {
    std::array<char, 3> code{};
    void serialize(auto& archive, unsigned) { archive& code; }
};

struct polygon {
    std::array<padded, 8> corners{};
    void serialize(auto& archive, unsigned) { archive& corners; }
};

struct named {
    int value = 0;
    void serialize(auto& archive, unsigned) { archive& value; }
};

TEST_CASE("portable_archive: runs have the bytes of single elements, wherever the buffers end",
          "[snapshot][core][format]")
{
    for (auto const seed : searched_seeds(30)) {
        INFO("replay: PERDURE_SEED=" << seed << " tests/run.sh snapshot/runs");
        auto const value = run_types::sample<std::vector>(std::mt19937_64(seed), 150);
        ragged_sink sink(seed);
        perdure::detail::shape_watch recorder;
        shape_watch_of(sink) = seed % 2 == 0 ? &recorder : nullptr;
        conditional::calls = 0;
        perdure::portable_oarchive out(sink);
        out << value;
        out.flush();
        CHECK(conditional::calls == value.conditionals.size());
        // A list has no runs.
        REQUIRE(sink.all == to_bytes(run_types::sample<std::list>(std::mt19937_64(seed), 150)));

        std::vector<std::span<std::byte const>> pieces;
        for (std::span<std::byte const> rest = sink.all; !rest.empty();
             rest = rest.subspan(pieces.back().size()))
            pieces.push_back(rest.first(
                std::min(rest.size(), static_cast<std::size_t>(1 + sink.random() % 200))));
        perdure::segmented_source source(pieces);
        perdure::detail::shape_watch comparer(recorder.take_record());
        shape_watch_of(source) = seed % 2 == 0 ? &comparer : nullptr;
        conditional::calls = 0;
        vectors loaded;
        perdure::portable_iarchive in(source);
        in >> loaded;
        CHECK(conditional::calls == value.conditionals.size());
        CHECK(in.remaining() == 0);
        CHECK(loaded == value);
        CHECK(comparer.changes().empty());
    }
}

TEST_CASE("portable_archive: runs have the bytes and shapes of a writer that had none",
          "[snapshot][core][format]")
{
    std::uint32_t archives = 0, shapes = 0;
    for (std::uint64_t seed = 1; seed != 21; ++seed) {
        perdure::memory_sink sink;
        perdure::detail::shape_watch recorder;
        shape_watch_of(sink) = &recorder;
        perdure::portable_oarchive out(sink);
        out << run_types::sample<std::vector>(std::mt19937_64(seed), 150);
        out.flush();
        archives = perdure::crc32c(sink.bytes(), archives);
        shapes = perdure::crc32c(recorder.take_record(), shapes);
    }
    CHECK(archives == 0xe9ac120f);
    // Where an array is not copied in one piece, a shape notes more of its numbers.
    if (std::endian::native == std::endian::little && sizeof(long) == 8)
        CHECK(shapes == 0x2c6c200d);
}

TEST_CASE("portable_archive: runs inside runs fill each buffer of the sink", "[snapshot][core]")
{
    struct paged_sink final : perdure::byte_sink {
        std::span<std::byte> exchange(std::size_t filled) override
        {
            partly_filled += filled % page.size() != 0 ? 1 : 0;
            return page;
        }
        std::array<std::byte, 4096> page{};
        int partly_filled = 0;
    } sink;
    perdure::portable_oarchive out(sink);
    out << std::vector<polygon>(200);
    CHECK(sink.partly_filled == 0);
}

TEST_CASE("portable_archive: a bad bool in a run is refused", "[snapshot][core][format]")
{
    auto answers = to_bytes(std::vector<run_types::answer>(9));
    answers[12] = std::byte{2};
    CHECK(error_of<std::vector<run_types::answer>>(answers) == errc::malformed);
    auto paddeds = to_bytes(std::vector<padded>(9));
    paddeds[paddeds.size() - 11] = std::byte{2};
    CHECK(error_of<std::vector<padded>>(paddeds) == errc::malformed);
}

TEST_CASE("portable_archive: a raw pointer names an element of a run", "[snapshot][core]")
{
    std::pair<std::vector<named>, named*> value(std::vector<named>(100), nullptr);
    value.second = &value.first[77];
    auto const loaded = from_bytes<decltype(value)>(to_bytes(value));
    CHECK(loaded.second == &loaded.first[77]);
}

TEST_CASE("portable_archive: a shared_ptr to an object by value is refused, and one to its "
          "neighbour is not",
          "[snapshot][core]")
{
    auto const count = GENERATE(std::size_t{1}, std::size_t{9}, std::size_t{100});
    auto const all = std::make_shared<std::array<ticket, 102>>();
    for (std::size_t i = 0; i != count + 2; ++i) {
        perdure::memory_sink sink;
        perdure::portable_oarchive out(sink);
        out << boost::serialization::make_array(all->data() + 1, count);
        std::shared_ptr<ticket> const pointer(all, all->data() + i);
        if (i != 0 && i <= count) {
            CHECK_THROWS_WITH(out << pointer, Catch::Contains("ticket is shared by a shared_ptr"));
            out.state_changed(); // Now the address may be that of another object.
        }
        CHECK_NOTHROW(out << pointer << pointer);
    }
}

TEST_CASE("portable_archive: flat tables have the same bytes with every Boost",
          "[snapshot][core][format]")
{
    using map = boost::unordered_flat_map<std::uint8_t, conditional>;
    using set = boost::unordered_flat_set<std::uint8_t>;
    std::tuple<map, map, map, set> const tables{{}, {{7, {1, 2, 3}}}, {{8, {4, 5, 6}}}, {9}};
    bytes expected;
    auto const add = [&](std::initializer_list<int> some) {
        for (auto const byte : hex(some))
            expected.push_back(byte);
    };
    auto const add_count = [&](int n) {
        add({n});
        expected.resize(expected.size() + sizeof(std::size_t) - 1);
    };
    add({0, 0, 0, 0}); // The map's class.
    add_count(0);
    add({0, 0, 0, 0, 2, 0, 0, 0}); // The versions of key and value.
    add_count(1);
    add({7, 2, 0, 0, 0, 1, 0, 0, 0, 2, 0, 0, 0, 3, 0, 0,
         0});                      // An element, with its class's version.
    add({0, 0, 0, 0, 0, 0, 0, 0}); // The classes of two marks.
    add_count(1);
    add({8, 4, 0, 0, 0, 5, 0, 0, 0, 6, 0, 0, 0});
    add({0, 0, 0, 0}); // The set's class.
    add_count(1);
    add({9}); // Its other classes are known.
    CHECK(to_bytes(tables) == expected);
    CHECK(from_bytes<std::tuple<map, map, map, set>>(expected) == tables);
}

TEST_CASE("portable_archive: a flat map keeps its elements, and pointers to them",
          "[snapshot][core]")
{
    std::pair<boost::unordered_flat_map<std::string, named>, named*> value;
    for (int i = 0; i != 300; ++i)
        value.first[std::string(20, 'k') + std::to_string(i)].value = i;
    auto const& [key, target] = *std::next(value.first.begin(), 9);
    value.second = &value.first[key];
    auto const loaded = from_bytes<decltype(value)>(to_bytes(value));
    REQUIRE(loaded.first.size() == 300);
    CHECK(loaded.second == &loaded.first.at(key));
    CHECK(loaded.second->value == target.value);
}

TEST_CASE("portable_archive: a flat map refuses a key that occurs twice", "[snapshot][core]")
{
    using map = boost::unordered_flat_map<std::uint8_t, std::uint8_t>;
    auto twice = to_bytes(map{{77, 1}, {88, 2}});
    std::ranges::replace(twice, std::byte{88}, std::byte{77});
    CHECK_THROWS(from_bytes<map>(twice));
}

TEST_CASE("portable_archive: a flat map is written in the versions that its readers know",
          "[snapshot][core]")
{
    perdure::class_versions const readers{perdure::class_version::of<conditional>(1)};
    perdure::memory_sink sink;
    perdure::portable_oarchive out(sink);
    out.write_for(&readers);
    out << boost::unordered_flat_map<std::uint8_t, conditional>{{7, {}}};
    out.flush();
    CHECK(std::ranges::count(sink.bytes(), std::byte{2}) == 0);
    CHECK(std::ranges::count(sink.bytes(), std::byte{1}) == 3); // The count, and two versions.
}

} // namespace runs_test
