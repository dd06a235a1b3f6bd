// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "support/seeds.hpp"
#include <perdure/bytes/codec.hpp>
#include <perdure/bytes/hash.hpp>
#include <perdure/durable/detail/commands/key_index.hpp>
#include <perdure/durable/detail/commands/remembered_keys.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <random>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

// The table of idempotency keys, beside the rules of docs/formats/durable.md.
using perdure::detail::command_key;
using perdure::detail::key_index;
using perdure::detail::remembered_keys;

namespace {

template <class Number>
void append_number(std::string& to, Number n)
{
    for (std::size_t i = 0; i != sizeof n; ++i)
        to += static_cast<char>(n >> 8 * i);
}

/// As much of an archive as the table uses.
struct table_archive {
    std::string bytes{};
    std::size_t read = 0;

    void operator<<(std::uint64_t n) { append_number(bytes, n); }
    void save_binary(char const* from, std::size_t size) { bytes.append(from, size); }
    void operator>>(std::uint64_t& n)
    {
        n = perdure::load_little<std::uint64_t>(perdure::as_bytes(bytes).data() + read);
        read += 8;
    }
    void operator>>(std::string& text)
    {
        std::uint64_t size = 0;
        *this >> size;
        text = bytes.substr(read, static_cast<std::size_t>(size));
        read += text.size();
    }
};

struct table_model {
    struct entry {
        std::string key, result;
        std::uint64_t time = 0, fingerprint = 0;
        bool is_error = false;
        std::uint64_t block = 0;

        std::string stored() const
        {
            std::string bytes;
            append_number(bytes, time);
            if (fingerprint != 0 || is_error) {
                append_number(bytes, is_error ? 0xffff'fffeU : 0xffff'ffffU);
                append_number(bytes, fingerprint);
            }
            for (auto const* const text : {&key, &result}) {
                append_number(bytes, static_cast<std::uint32_t>(text->size()));
                bytes += *text;
            }
            return bytes;
        }
    };
    std::deque<entry> list;
    std::map<std::string, entry const*> by_key;
    std::uint64_t blocks = 0;
    std::size_t room = 0;

    void forget_oldest()
    {
        by_key.erase(list.front().key);
        list.pop_front();
    }
    void expire(command_key const& now)
    {
        while (!list.empty() &&
               (list.front().time + now.kept_for <= now.time ||
                (list.size() >= now.kept_max && list.front().time >= now.time + now.kept_for)))
            forget_oldest();
    }
    void add(entry e)
    {
        auto const bytes = e.stored().size();
        if (list.empty() || bytes > room) {
            room = std::max<std::size_t>(bytes, 65536);
            ++blocks;
        }
        room -= bytes;
        e.block = blocks;
        list.push_back(std::move(e));
        by_key[list.back().key] = &list.back();
    }
    std::string stored() const
    {
        std::map<std::uint64_t, std::string> strings;
        for (auto const& e : list)
            strings[e.block] += e.stored();
        table_archive ar;
        ar << strings.size();
        for (auto const& [number, text] : strings) {
            ar << text.size();
            ar.bytes += text;
        }
        return ar.bytes;
    }
};

/// Its hashes keep only these bits, and get those.
template <std::uint32_t Kept, std::uint32_t Set>
struct poor_hash {
    std::uint32_t operator()(std::string_view key) const
    {
        return (static_cast<std::uint32_t>(perdure::hash_key(key)) & Kept) | Set;
    }
};

/// Returns the most keys that one search has compared.
template <class Hash>
int search_index(std::uint64_t seed, std::uint64_t step)
{
    std::mt19937_64 random(seed);
    key_index<Hash> index(Hash{});
    std::map<std::string, std::uint64_t> model;
    std::map<std::uint64_t, std::string> queue;
    std::uint64_t next = 0;
    int most = 0;
    for (int i = 0; i != 10'000; ++i) {
        for (bool const empties = random() % 1500 == 0;
             !queue.empty() && (empties || queue.size() > 700); queue.erase(queue.begin()))
            model.erase(queue.begin()->second);
        auto const oldest = queue.empty() ? next : queue.begin()->first;
        auto const key = std::to_string(random() % 2000);
        int compared = 0;
        auto const found = index.find(key, oldest, [&](std::uint64_t at) {
            ++compared;
            return queue.at(at) == key;
        });
        most = std::max(most, compared);
        auto const known = model.find(key);
        if (found != (known == model.end() ? std::nullopt : std::optional(known->second)))
            FAIL("key " << key << " at step " << i);
        if (!found) {
            index.add(key, next, oldest);
            queue[model[key] = next] = key;
            next += step;
        }
    }
    return most;
}

} // namespace

TEST_CASE("key table: it answers and saves as a plain list does", "[durable][core][format]")
{
    for (auto const seed : searched_seeds(8)) {
        INFO("again: PERDURE_SEED=" << seed << " tests/run.sh durable/key_table");
        std::mt19937_64 random(seed);
        auto const one_in = [&](std::uint64_t n) { return random() % n == 0; };
        remembered_keys table;
        table.set_secret(seed);
        table_model model;
        command_key now{.time = 1'000'000, .kept_for = 5000, .kept_max = 4000};
        for (int i = 0; i != 20'000; ++i) {
            now.time += random() % 3 + (one_in(4000) ? random() % 8000 : 0);
            if (one_in(3000)) {
                now.kept_for = 1 + random() % 8000;
                now.kept_max = static_cast<std::uint32_t>(1 + random() % 6000);
            }
            auto given = now; // Clocks differ a little, and seldom much.
            given.time += random() % 20 + (one_in(8000) ? 20'000 : 0);
            table.expire(given);
            model.expire(given);
            if (!model.list.empty() && one_in(50)) {
                table.forget_oldest();
                model.forget_oldest();
            }

            auto const key = std::to_string(random() % 10'000);
            auto const found = table.find(key);
            auto const known = model.by_key.find(key);
            auto const* const e = known == model.by_key.end() ? nullptr : known->second;
            if (table.size() != model.list.size() || found.has_value() != (e != nullptr) ||
                (e && (found->result != e->result || found->fingerprint != e->fingerprint ||
                       found->is_error != e->is_error)))
                FAIL("key " << key << " at step " << i);
            if (!e && table.size() < given.kept_max) {
                std::string const result(random() % (one_in(2000) ? 150'000 : 300), key.back());
                model.add({key, result, given.time, one_in(3) ? 0 : random(), one_in(10)});
                auto const& added = model.list.back();
                table.add(key, added.time, result, added.fingerprint, added.is_error);
            }

            if (!one_in(1500))
                continue;
            table_archive ar;
            table.save(ar);
            REQUIRE((ar.bytes == model.stored()));
            REQUIRE(table.saved_bytes() == ar.bytes.size());
            REQUIRE(table.usage().oldest_time == (model.list.empty() ? 0 : model.list[0].time));
            if (one_in(2))
                continue;
            if (one_in(2))
                table = remembered_keys(table);
            else
                (table = {}).load(ar);
            model.room = 0;
        }
    }
}

TEST_CASE("key table: keys that collide are found with few comparisons", "[durable][core]")
{
    for (auto const seed : searched_seeds(2)) {
        INFO("again: PERDURE_SEED=" << seed << " tests/run.sh durable/key_table");
        for (std::uint64_t const step : {2U, 1U << 28}) { // With the second, places outgrow a slot.
            CHECK(search_index<poor_hash<0, ~0U>>(seed, step) == 3);
            CHECK(search_index<poor_hash<0xff, 0xff'ff00>>(seed, step) == 3); // At a shard's end.
            CHECK(search_index<poor_hash<0x1ff'ffff, 0>>(seed, step) <= 2);
            CHECK(search_index<poor_hash<~0U, 0>>(seed, step) <= 2);
        }
    }
    using perdure::detail::secret_hash;
    for (std::size_t const size : {1U, 4U, 9U, 37U, 200U, 511U}) // XXH3 has code for each range.
        CHECK(secret_hash(1)(std::string(size, 'k')) != secret_hash(2)(std::string(size, 'k')));
}

TEST_CASE("key table: a load refuses what no program has written", "[durable][core]")
{
    auto const loaded = [](std::vector<table_model::entry> const& entries, bool keeps) {
        table_archive ar{table_model{{entries.begin(), entries.end()}, {}}.stored()};
        remembered_keys table;
        table.load(ar, keeps);
        return table.size();
    };
    CHECK(loaded({{"a", ""}, {"b", ""}}, true) == 2);
    CHECK(loaded({{"a", ""}, {"b", ""}}, false) == 0);
    CHECK_THROWS(loaded({{"a", ""}, {"a", ""}}, true));
    for (bool const keeps : {false, true})
        CHECK_THROWS(loaded({{"a", std::string(65536, 'r')}, {"b", ""}}, keeps));
}
