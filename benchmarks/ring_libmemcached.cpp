// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Lookups beside the real libmemcached, from a key of 16 bytes to its server. No server is contacted.
// The program fails if libmemcached_ring chooses another server than libmemcached for any key.
// With `--nodes N`, it prints only the lines for ring/compare.py.

#include "ring/texts.hpp"
#include <perdure/ring/failover_ring.hpp>
#include <perdure/ring/hash_ring.hpp>
#include <perdure/ring/ketama.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <libmemcached/memcached.h>
#include <memory>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

namespace {

using namespace ring_benchmark;
using servers = std::vector<perdure::compatible_host>;

servers make_servers(std::size_t count, std::size_t weight_max)
{
    servers all;
    all.reserve(count);
    for (std::size_t i = 0; i != count; ++i)
        all.push_back({"node-" + std::to_string(i) + ":11211", 1 + i % weight_max});
    return all;
}

class original {
public:
    original(servers const& all, bool weighted, memcached_hash_t hash)
    {
        check(memcached_behavior_set(
            client_.get(),
            weighted ? MEMCACHED_BEHAVIOR_KETAMA_WEIGHTED : MEMCACHED_BEHAVIOR_KETAMA, 1));
        check(memcached_behavior_set_key_hash(client_.get(), hash));
        for (auto const& [name, weight] : all)
            check(memcached_server_add_with_weight(client_.get(),
                                                   name.substr(0, name.find(':')).c_str(), 11211,
                                                   static_cast<std::uint32_t>(weight)));
    }
    std::uint32_t index_for(std::string_view key) const
    {
        return memcached_generate_hash(client_.get(), key.data(), key.size());
    }

private:
    void check(memcached_return_t result) const
    {
        if (result != MEMCACHED_SUCCESS)
            throw std::runtime_error(memcached_strerror(client_.get(), result));
    }

    std::unique_ptr<memcached_st, decltype(&memcached_free)> client_{memcached_create(nullptr),
                                                                     memcached_free};
};

void check_agreement(servers const& all, bool weighted, std::size_t keys)
{
    perdure::libmemcached_ring const ours(all, {.weighted = weighted});
    original const theirs(all, weighted, MEMCACHED_HASH_MD5);
    for (std::size_t i = 0; i != keys; ++i)
        if (auto const key = std::to_string(i); ours.index_for(key) != theirs.index_for(key))
            throw std::runtime_error("libmemcached puts key " + key + " on another server");
}

void compare_lookups(settings const& s, servers const& all, std::size_t keys)
{
    auto const once = [&](auto const& ring) {
        return in_blocks_once(
            keys, text_of, [&](ring_benchmark::text const& t) { return ring.index_for(view(t)); });
    };
    auto const row = [&](std::string const& name, auto const& ours, memcached_hash_t hash,
                         char const* peer) {
        original const theirs(all, false, hash);
        auto const ns = in_turns(
            s, [&] { return once(ours); }, [&] { return once(theirs); });
        print_row(name + ", " + std::to_string(all.size()) + " nodes", ns.ours, "ns", ns.peer,
                  peer);
    };
    perdure::hash_ring ring;
    ring.add_all(nodes(all.size()));
    perdure::failover_ring one_down(ring);
    one_down.mark_down(ring.node(0));
    row("`libmemcached_ring`", perdure::libmemcached_ring(all, {.weighted = false}),
        MEMCACHED_HASH_MD5, "libmemcached, MD5");
    // A user who needs no compatibility can give libmemcached a fast hash too.
    row("`hash_ring`", ring, MEMCACHED_HASH_MURMUR, "libmemcached, Murmur");
    row("`failover_ring` with one down", one_down, MEMCACHED_HASH_MURMUR, "libmemcached, Murmur");
}

/// ring/compare.py describes the loop and the output.
void print_lookups(char const* name, auto const& find)
{
    using clock = std::chrono::steady_clock;
    constexpr std::size_t key_count = 1 << 16, lookups = 1 << 19;
    std::vector<ring_benchmark::text> keys(key_count);
    hashes next{1};
    for (auto& key : keys)
        key = text_of(next());
    auto const each = [](clock::time_point begin) {
        return std::chrono::duration<double, std::nano>(clock::now() - begin).count() / lookups;
    };
    double dependent = 0, overlapping = 0;
    for (int round = 0; round != 2; ++round) { // The first round warms the caches.
        std::size_t at = 0;
        auto begin = clock::now();
        for (std::size_t i = 0; i != lookups; ++i)
            at += 1 + (find(view(keys[at % key_count])) & 1U);
        keep(at);
        dependent = each(begin);
        begin = clock::now();
        for (std::size_t i = 0; i != lookups; ++i)
            at += find(view(keys[i % key_count]));
        keep(at);
        overlapping = each(begin);
    }
    std::printf("%s %g %g\n", name, dependent, overlapping);
}

void print_lookups(std::size_t count)
{
    perdure::hash_ring ring;
    ring.add_all(nodes(count));
    print_lookups("perdure", [&](std::string_view key) { return ring.index_for(key); });
    print_lookups("floor", [](std::string_view key) { return perdure::hash_key(key); });
    // libmemcached has room for the points of 100 servers, and aborts beyond that.
    if (count * MEMCACHED_POINTS_PER_SERVER <= MEMCACHED_CONTINUUM_SIZE) {
        original const theirs(make_servers(count, 1), false, MEMCACHED_HASH_MURMUR);
        print_lookups("libmemcached", [&](std::string_view key) { return theirs.index_for(key); });
    }
}

} // namespace

int main(int argc, char** argv)
try {
    if (argc == 3 && std::string_view(argv[1]) == "--nodes") {
        print_lookups(std::stoul(argv[2]));
        return 0;
    }
    auto const s = settings::from(argc, argv);
    std::size_t const keys = s.smoke ? 1000 : 100000;
    print_header();
    for (std::size_t const count : {10U, 100U}) {
        for (bool const weighted : {false, true})
            for (std::size_t const weight_max : {1U, 7U})
                check_agreement(make_servers(count, weight_max), weighted, keys);
        compare_lookups(s, make_servers(count, 1), keys);
    }
} catch (std::exception const& e) {
    std::fprintf(stderr, "ring_libmemcached: %s\n", e.what());
    return 1;
}
