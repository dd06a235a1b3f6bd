// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The options of `storage` hold for each shard, wherever it moves.

#include "booking.hpp"
#include "fleet.hpp"
#include <perdure/bytes/codec.hpp>
#include <perdure/wal/aes_gcm.hpp>

#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

namespace {

using namespace sharded_tests;

} // namespace

TEST_CASE("sharded: the keys of the log encrypt every copy, even one that has moved")
{
    bool const encrypts = GENERATE(false, true);
    fleet f;
    f.options.storage.snapshot_every_bytes = 500;
    f.options.consensus.bytes_kept = 200;
    if (encrypts)
        f.options.storage.log.packing.encryption =
            std::make_shared<perdure::aes_gcm_encryption>(1, perdure::aes_gcm_encryption::key{});
    f.found(3);
    std::string const customer = "a customer's name";
    REQUIRE(!f.run<long>(f[1].async_execute(customer, customer, 1)).first);
    for (int round = 0; round != 5; ++round)
        f.fill(1);
    f.start(4);
    REQUIRE(!f.add(4));
    REQUIRE(!f.error_of(f[2].async_drain(1)));
    for (member_id id = 2; id <= 4; ++id)
        f.machines.restart(fleet::name(id));
    CHECK(f.sum(4) == 201);

    for (member_id id = 2; id <= 4; ++id) {
        auto const& disk = f.machines.disk(fleet::name(id));
        bool is_readable = false;
        for (auto const& path : disk.paths())
            is_readable |= perdure::as_text(disk.contents(path)).find(customer) != customer.npos;
        CHECK(is_readable == !encrypts);
    }
}

TEST_CASE("sharded: a new field waits for all copies of its shard")
{
    basic_fleet<booked_units, booking> f;
    f.options.storage.written_versions = {perdure::class_version::of<booking>(0)};
    f.found(4);
    f.start(0);
    auto const upgrade = [&f](member_id id) {
        f.options.storage.written_versions = {};
        f.machines.restart(fleet::name(id));
        f.settle(id);
    };
    auto const refund = [&f](member_id on, std::uint32_t shard) {
        booking const b("t", 1, 1);
        return f.run<long>(f[on].async_execute(perdure::shard_key::of_shard(shard), b)).first;
    };
    for (member_id id = 0; id <= 3; ++id) {
        upgrade(id);
        for (member_id on = 0; on <= 4; ++on)
            f.fill(on);
    }

    auto const voters = f.voters();
    for (std::uint32_t shard = 0; shard != voters.size(); ++shard)
        for (member_id on = 0; on <= 3; ++on) {
            CAPTURE(shard, on);
            CHECK(
                refund(on, shard) ==
                (voters[shard].back() == 4 ? error_code(errc::unsupported_version) : error_code()));
        }
    upgrade(4);
    f.machines.run_for(10s);
    for (std::uint32_t shard = 0; shard != voters.size(); ++shard)
        for (member_id on = 0; on <= 4; ++on)
            CHECK(!refund(on, shard));
    CHECK(f.sum(4) == 4L * 5 * 40);
}

TEST_CASE("sharded: small states do not fill a small volume")
{
    perdure::simulation::options surroundings;
    surroundings.disk.capacity = 40U << 20; // 100 commands of each shard.
    surroundings.disk.sync_min = 2ms;
    fleet f(16, 1, surroundings);
    f.found(3);
    std::string const customer(25'000, 'c');
    constexpr std::uint32_t callers = 128, calls = 2000;
    std::uint32_t ended = 0;
    std::uint64_t peak = 0;
    std::vector const nodes{&f[1], &f[2], &f[3]};
    std::function<void(std::uint32_t)> call = [&](std::uint32_t n) {
        nodes[n % 3]->async_execute_once(
            n, std::to_string(n), customer, 1, [&, n](error_code ec, long) {
                peak = std::max(peak, f.machines.disk("node1").taken());
                if (ec == errc::overloaded || ec == errc::timed_out)
                    return f.machines.after(20ms, [&call, n] { call(n); });
                CHECK(!ec);
                ++ended;
                if (n + callers < calls)
                    call(n + callers);
            });
    };
    for (std::uint32_t n = 0; n != callers; ++n)
        call(n);
    f.await([&] { return ended == calls; });
    CHECK(peak < surroundings.disk.capacity / 4 * 3);
    CHECK(f.sum(2) == calls);
}

TEST_CASE("sharded: a node that opens on a full volume uses the space that returns")
{
    perdure::simulation::options surroundings;
    surroundings.disk.capacity = 64U << 20;
    fleet f(8, 1, surroundings);
    f.found(3);
    f.machines.kill("node1");
    auto& disk = f.machines.disk("node1");
    disk.put("filler", std::vector<std::byte>((60U << 20) - disk.taken()));
    f.machines.restart("node1");
    f.settle();
    auto const refusals = [&f] {
        int ended = 0, refused = 0;
        for (std::uint32_t n = 0; n != 40; ++n)
            f[1].async_execute(n, std::string(5000, 'c'), 1, [&](error_code ec, long) {
                ++ended;
                refused += ec == errc::overloaded;
            });
        f.await([&] { return ended == 40; });
        return refused;
    };
    f.machines.run_for(5s);
    CHECK(refusals() != 0);
    error_code ec;
    perdure::simulation::disk_files(disk).remove("filler", ec);
    f.machines.run_for(10s);
    CHECK(refusals() == 0);
}
