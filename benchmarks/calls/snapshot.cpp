// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The calls of docs/snapshots.md and of the store's reference.

#include "io.hpp"
#include "table.hpp"
#include <perdure/snapshot/store.hpp>

#include <boost/asio/thread_pool.hpp>

#include <cstddef>
#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <vector>

namespace calls {
namespace {

struct parcel {
    std::string street;
    double kilograms = 0;
    std::vector<std::uint16_t> depots;
    void serialize(auto& archive, unsigned) { archive& street& kilograms& depots; }
};

struct parcels {
    std::map<std::uint64_t, parcel> all;
    void serialize(auto& archive, unsigned) { archive& all; }
    auto slices() const { return perdure::ordered_slices(all); }
    void load_slices(perdure::portable_iarchive& archive) { perdure::load_slices_of(archive, all); }
};

void store_rows(table& t, std::size_t count)
{
    parcels state;
    std::vector<parcels> halves(2);
    for (std::uint64_t i = 0; i != count; ++i)
        halves[i % 2].all[i * 7919] = state.all[i * 7919] = {
            std::to_string(i) + " Harbour Road, Leith", 0.25 * static_cast<double>(i % 90),
            std::vector<std::uint16_t>(i % 6, 311)};

    folder const in;
    loop l;
    boost::asio::thread_pool pool(2);
    perdure::snapshot_store store(l.io, in / "store");
    std::vector<std::byte> bytes;
    store.async_save(state, [&](perdure::error_code ec, perdure::snapshot_info const& info) {
        expect(!ec, "a snapshot");
        bytes.resize(info.raw_size, std::byte{7});
    });
    benchmark::run_until(l.io, [&] { return !bytes.empty(); });

    auto const* const writing = "write and sync as many bytes, rename, sync the folder";
    auto const* const reading = "read as many bytes, copy the state";
    work const write = [&] { replace_file(in, bytes); };
    work const read = [&] {
        bare_file(in / "bare").read([](auto) {});
        return state;
    };
    auto const check = [&](auto const& loaded) {
        expect(loaded.value && loaded.value->all.size() == count, "all parcels");
    };

    t.row(
        "`async_save`, with its trial load", [&] { l.wait(store.async_save(state)); }, writing,
        write);
    t.row(
        "`load_newest`", [&] { check(store.load_newest<parcels>()); }, reading, read);
    t.row(
        "`async_load_newest`", [&] { l.wait(store.async_load_newest<parcels>()); }, reading, read);
    t.row(
        "`async_save_bytes`", [&] { l.wait(store.async_save_bytes(bytes, 1)); }, writing, write);
    t.row(
        "`async_save_in_slices`", [&] { l.wait(store.async_save_in_slices(state.slices(), 1)); },
        writing, write);
    t.row(
        "`async_save_view`",
        [&] { l.wait(store.async_save_view(state.slices(), 1, pool.get_executor())); }, writing,
        write);
    t.row(
        "`load_newest` of slices",
        [&] { check(store.load_newest<parcels>(perdure::slices_codec{})); }, reading, read);
    t.row(
        "`async_save_partitions` of two",
        [&] {
            l.wait(store.async_save_partitions(std::vector{halves[0].slices(), halves[1].slices()},
                                               1, pool.get_executor()));
        },
        writing, write);
    t.row(
        "`async_load_partitions`",
        [&] { l.wait(store.async_load_partitions<parcels>(pool.get_executor())); }, reading, read);
    pool.join();

    std::vector<parcel> list;
    for (auto const& entry : halves[1].all)
        list.push_back(entry.second);
    auto const both = [&] {
        return perdure::slices_in_turn(perdure::sequence_slices(list),
                                       perdure::range_slices(halves[0].all));
    };
    t.row(
        "`slices_in_turn` of `sequence_slices` and `range_slices`",
        [&] { l.wait(store.async_save_in_slices(both(), 1)); }, writing, write);
}

} // namespace

void time_snapshot(table& t)
{
    t.section("Snapshot store: a map of structs, each with a string and a vector",
              timed_by::wall_clock, "entries", 30, 120'000, store_rows);
}

} // namespace calls
