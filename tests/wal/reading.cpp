// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Reading forward and backward from every position, and what damage does to it.

#include "support/catch.hpp"
#include "support/memory_files.hpp"
#include "wal/plain_log.hpp"
#include <perdure/wal/detail/read/backward_reader.hpp>

#include <algorithm>
#include <random>
#include <string>
#include <vector>

using namespace perdure;
using perdure::detail::backward_reader;
using perdure::detail::log_reader;

namespace {

using test_log = plain_log<memory_files>;
using contents = std::vector<test_log::record>;

contents read_backward(test_log& log, memory_files const& files, position from, error_code& ec,
                       std::size_t most = 1'000'000)
{
    contents out;
    backward_reader reader(log.chain, from, log.front);
    memory_files copy = files;
    detail::directory_source<memory_files> source(copy, std::string("log"));
    while (reader.advance(source, ec))
        if (!reader.visit([&](position p, std::span<std::byte const> b) {
                out.emplace_back(p, std::string(as_text(b)));
                return out.size() != most;
            }))
            break;
    return out;
}

contents fill(test_log& log, std::mt19937& random, int groups)
{
    contents out;
    for (int i = 0; i != groups; ++i) {
        std::vector<std::string> group;
        for (auto n = random() % 5; n != 0; --n) { // Some hold nothing: idle seals.
            auto const size = random() % 20 == 0 ? random() % 30'000 : random() % 300;
            group.emplace_back(size, static_cast<char>('a' + i % 26));
            out.emplace_back(log.next() + group.size() - 1, group.back());
        }
        log.append(group);
    }
    return out;
}

} // namespace

TEST_CASE("reading: backward from every position is forward turned round", "[wal][core]")
{
    auto disk = std::make_shared<memory_files::disk>();
    memory_files const files(disk);
    std::mt19937 random(11);
    contents all;
    for (int round = 0; round != 4; ++round) {
        test_log log(files);
        log.open();
        if (round == 2)
            log.trim(40);
        if (round == 3) {
            auto const given = log.next();
            log.truncate(given - 20);
            std::erase_if(all, [&](auto const& r) { return r.first > given - 20; });
        }
        for (auto& r : fill(log, random, 60))
            all.push_back(r);
        std::erase_if(all, [&](auto const& r) { return r.first < log.front; });
        error_code ec;
        REQUIRE(log.read(ec) == all);
        auto turned = all;
        std::reverse(turned.begin(), turned.end());
        for (position from = log.front; from <= log.next(); ++from) {
            auto const begin = std::find_if(turned.begin(), turned.end(),
                                            [&](auto const& r) { return r.first <= from; });
            contents const expected(begin, turned.end());
            auto const read = read_backward(log, files, from, ec);
            INFO("round " << round << ", from " << from);
            REQUIRE(!ec);
            CHECK(read == expected);
        }
        CHECK(read_backward(log, files, log.next(), ec, 3) ==
              contents(turned.begin(), turned.begin() + 3));
    }
}

TEST_CASE("reading: backward passes intact records only, and stops at the first damage",
          "[wal][core]")
{
    auto disk = std::make_shared<memory_files::disk>();
    memory_files const files(disk);
    std::mt19937 random(12);
    test_log log(files);
    log.open();
    auto const all = fill(log, random, 40);
    auto turned = all;
    std::reverse(turned.begin(), turned.end());
    std::size_t met = 0;
    for (auto const& s : log.chain) {
        auto& bytes = disk->files.at("log/" + wal_format::segment_name(s.header.sequence))->content;
        for (std::size_t i = wal_format::page_bytes; i < s.used_bytes; ++i) {
            if (++met % 23 != 0)
                continue;
            bytes[i] ^= std::byte{0x10};
            error_code ec;
            auto const read = read_backward(log, files, log.next(), ec);
            INFO("byte " << i << " of segment " << s.header.sequence);
            CHECK(ec == errc::acknowledged_data_lost);
            CHECK(read.size() <= all.size()); // The oldest segment's link holds no record.
            CHECK(std::equal(read.begin(), read.end(), turned.begin()));
            bytes[i] ^= std::byte{0x10};
        }
    }
    CHECK(met > 20'000);
}

TEST_CASE("reading: backward continues after a failed read", "[wal][core]")
{
    memory_files files(std::make_shared<memory_files::disk>());
    std::mt19937 random(13);
    test_log log(files);
    log.open();
    auto const all = fill(log, random, 40);
    detail::directory_source<memory_files> source(files, std::string("log"));
    detail::directory_source<memory_files> failing(files, std::string("unmounted"));
    backward_reader reader(log.chain, log.next(), log.front);
    contents read;
    error_code ec;
    while (!reader.advance(failing, ec) && ec && reader.advance(source, ec))
        reader.visit([&](position p, std::span<std::byte const> b) {
            read.emplace_back(p, std::string(as_text(b)));
        });
    CHECK(!ec);
    CHECK((read == contents(all.rbegin(), all.rend())));
}

TEST_CASE("reading: a reader that has met damage reads those bytes again", "[wal][core]")
{
    auto disk = std::make_shared<memory_files::disk>();
    memory_files files(disk);
    test_log log(files);
    log.open();
    for (auto const* const text : {"one", "two", "three"})
        log.append({text});
    auto& bytes = disk->files.at("log/" + wal_format::segment_name(1))->content;
    auto const two = as_text(std::span(bytes)).find("two");
    detail::directory_source<memory_files> source(files, std::string("log"));
    auto const records_of = [&](auto reader) {
        std::string read;
        error_code ec;
        for (bool const is_damaged : {true, false}) {
            bytes.at(two) ^= std::byte{1};
            while (reader.advance(source, ec))
                reader.visit([&](position, std::span<std::byte const> b) { read += as_text(b); });
            CHECK(ec == (is_damaged ? error_code(errc::acknowledged_data_lost) : error_code()));
        }
        return read;
    };
    CHECK(records_of(log_reader(log.chain, 1)) == "onetwothree");
    CHECK(records_of(backward_reader(log.chain, 3, 1)) == "threetwoone");
}

TEST_CASE("reading: a seek skips the earlier groups of a large segment", "[wal][core]")
{
    auto disk = std::make_shared<memory_files::disk>();
    memory_files files(disk);
    auto options = test_log::defaults();
    options.segment_bytes = 5 << 20;
    test_log log(files, options);
    log.open();
    while (log.next() <= 200) {
        auto const text = [&](position n) { return std::to_string(n) + std::string(22'000, '.'); };
        log.append({text(log.next()), text(log.next() + 1)}, false);
        log.append({}, false);
    }
    REQUIRE(log.chain.size() == 1);
    auto& bytes = disk->files.at("log/" + wal_format::segment_name(1))->content;
    detail::directory_source<memory_files> source(files, std::string("log"));
    auto const read_from = [&](position from) {
        log_reader reader(log.chain, from);
        error_code ec;
        for (reader.seek(source); reader.advance(source, ec); reader.seek(source))
            reader.visit([&](position p, std::span<std::byte const> b) {
                CHECK(p == from++);
                CHECK(std::stoull(std::string(as_text(b))) == p);
            });
        CHECK((ec || from == 201));
        return ec;
    };
    CHECK(!read_from(100));

    bytes.at(20'000) ^= std::byte{1}; // Only a reader that begins at the start meets this.
    CHECK(read_from(100) == errc::acknowledged_data_lost);
    for (position const from : {180u, 181u, 199u, 200u, 201u})
        CHECK(!read_from(from));

    SECTION("damage in the wanted groups is found")
    {
        bytes.at(log.chain[0].used_bytes - 1000) ^= std::byte{1};
    }
    SECTION("a file of another history is refused")
    {
        ++log.chain[0].digest;
    }
    CHECK(read_from(199) == errc::acknowledged_data_lost);
}
