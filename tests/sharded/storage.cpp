// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The options of `storage` hold for each shard, wherever it moves.

#include "booking.hpp"
#include "fleet.hpp"
#include <perdure/bytes/codec.hpp>
#include <perdure/simulation/disk_files.hpp>
#include <perdure/wal/aes_gcm.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <stdexcept>
#include <string>
#include <vector>

namespace {

using namespace sharded_tests;

struct row {
    std::uint32_t key = 0;
    std::string value;
    void serialize(auto& archive, unsigned) { archive& key& value; }
};

struct rows {
    static inline bool refuses_saves = false;
    std::map<std::uint32_t, std::string> all;

    void apply(row const& r) { all[r.key] = r.value; }
    long sum() const { return static_cast<long>(all.size()); }
    template <class Archive>
    void serialize(Archive& archive, unsigned)
    {
        if (refuses_saves && Archive::is_saving::value)
            throw std::runtime_error("not now");
        archive& all;
    }
    static constexpr bool exactly_once = true;
    static constexpr std::tuple queries{&rows::sum};
};

/// Nodes whose callers store rows of 25 KB, and repeat the calls that fail.
class row_fleet : public basic_fleet<rows, row> {
public:
    static constexpr std::uint64_t row_bytes = 25'000;
    std::uint32_t stored = 0;
    std::uint64_t written = 0, log_peak = 0; ///< Of the first node.

    row_fleet(member_id nodes, std::uint32_t count, std::uint64_t capacity)
        : basic_fleet(count, 1, {.disk = {.capacity = capacity}})
    {
        rows::refuses_saves = false;
        found(nodes);
        machines.trace().listen([this](perdure::simulation::trace_record const& t) {
            written += t.event == perdure::simulation::event::file_written ? t.amount : 0;
        });
    }
    perdure::simulation::disk& disk() { return machines.disk("node1"); }

    /// Begins to store so many more rows, whose keys repeat after `keys`.
    void begin(std::uint32_t count, std::uint32_t keys)
    {
        goal_ += count;
        keys_ = keys;
        node_ = &(*this)[1];
        while (sent_ != std::min(goal_, stored + 16))
            store(sent_++);
    }
    void finish()
    {
        await(
            [this] {
                std::uint64_t bytes = 0;
                for (auto const& path : disk().paths())
                    bytes += path.starts_with("data/shared-log/") ? disk().size(path) : 0;
                log_peak = std::max(log_peak, bytes);
                return stored == goal_;
            },
            10min);
    }

private:
    void store(std::uint32_t n)
    {
        row const r{n % keys_, std::string(row_bytes, 'r')};
        node_->async_execute(r.key, r, [this, n](error_code ec) {
            if (ec == boost::asio::error::operation_aborted)
                return;
            if (ec)
                return machines.after(100ms, [this, n] { store(n); });
            ++stored;
            if (sent_ != goal_)
                store(sent_++);
        });
    }

    perdure::basic_sharded<rows, row, world>* node_ = nullptr;
    std::uint32_t sent_ = 0, goal_ = 0, keys_ = 1;
};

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

TEST_CASE("sharded: the writes grow with the data, whatever the memory budget")
{
    // The volume gives a budget of 4 MiB.
    row_fleet f(1, 64, 128U << 20);
    f.begin(1000, 1000);
    f.finish();
    CHECK(f.written < 3ULL * 1000 * row_fleet::row_bytes);
    CHECK(f.sum(1) == 1000);
}

TEST_CASE("sharded: the log stays below twice the states plus 256 MiB")
{
    row_fleet f(1, 16, std::uint64_t{1} << 40);
    f.begin(14'000, 400);
    f.finish();
    CHECK(f.log_peak < 2ULL * 400 * row_fleet::row_bytes + (256U << 20));
    CHECK(f.written < 14'000 * row_fleet::row_bytes * 8 / 5);
}

TEST_CASE("sharded: the records that closes leave in the log count towards its share")
{
    constexpr std::uint64_t capacity = 32U << 20;
    row_fleet f(2, 4, capacity);
    for (int run = 0; run != 20; ++run) {
        f.begin(48, 16);
        f.finish();
        REQUIRE(!f.error_of(f[1].async_close()));
        f.machines.restart("node1");
        f.settle();
    }
    CHECK(f.log_peak < capacity / 2);
    CHECK(f.sum(1) == 16);
}

TEST_CASE("sharded: a node runs on three times its states plus 16 MiB")
{
    auto const shards = GENERATE(1U, 16U);
    auto const nodes = GENERATE(1U, 3U);
    CAPTURE(shards, nodes);
    row_fleet f(nodes, shards, 3ULL * 400 * row_fleet::row_bytes + (16U << 20));
    f.begin(1600, 400);
    f.finish();
    f.machines.restart("node1");
    f.settle();
    CHECK(f.sum(1) == 400);
}

TEST_CASE("sharded: a full log frees itself once snapshots work again")
{
    constexpr std::uint64_t capacity = 24U << 20;
    row_fleet f(1, 8, capacity);
    rows::refuses_saves = true;
    f.begin(1600, 40);
    f.await([&] { return !f.problem(1, problem_kind::disk_full).empty(); }, 10min);
    f.machines.run_for(1min);
    REQUIRE(f.disk().taken() > capacity / 2);
    REQUIRE(f.stored < 1000);

    rows::refuses_saves = false;
    f.finish();
    f.machines.run_for(10s);
    CHECK(f.problem(1, problem_kind::disk_full).empty());
    CHECK(f.disk().taken() < capacity / 2);
    f.machines.restart("node1");
    CHECK(f.sum(1) == 40);
}

TEST_CASE("sharded: a node saves only a few shards at a time, even when it closes")
{
    fleet f(64);
    bool const closes = GENERATE(false, true);
    f.options.storage.snapshot_every_bytes = closes ? 1'000'000 : 1000;
    f.found(1);
    auto& disk = f.machines.disk("node1");
    auto const count = [&disk](char const* name) {
        return std::ranges::count_if(disk.paths(), [name](std::string const& path) {
            return path.contains("shard-") && path.contains("/snapshots/") && path.contains(name);
        });
    };
    std::ptrdiff_t most = 0;
    disk.watch([&](auto const&, auto) { most = std::max(most, count("/.tmp-")); });
    for (std::uint32_t n = 0; n != 64; ++n)
        f[1].async_execute(perdure::shard_key::of_shard(n), std::string(2000, 'c'), 1,
                           [](error_code ec, long) { CHECK(!ec); });
    f.machines.run_for(3s);
    if (closes)
        CHECK(!f.error_of(f[1].async_close()));
    disk.watch(nullptr);
    CHECK(count(".snap") == 64);
    CHECK(most == 4);
}
