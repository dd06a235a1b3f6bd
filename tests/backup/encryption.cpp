// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// An encrypted log encrypts every copy of its state.

#include "backup/backups.hpp"
#include "support/model_database.hpp"
#include "support/simulated_group.hpp"
#include <perdure/durable/checkpointer.hpp>
#include <perdure/replicated/replicated.hpp>
#include <perdure/replicated/shared_log.hpp>
#include <perdure/simulation/disk_files.hpp>
#include <perdure/snapshot/lz4.hpp>
#include <perdure/wal/aes_gcm.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

using namespace backup_fixtures;
using Catch::Contains;

namespace {

using ids = std::set<std::uint32_t>;
using world = simulation::world;

constexpr std::uint64_t secret = 0x5a5a5a5a5a5a5a5a;

/// A command adds so many secrets.
struct secrets {
    std::vector<std::uint64_t> values;
    std::uint64_t apply(std::uint64_t const& count)
    {
        values.insert(values.end(), static_cast<std::size_t>(count), secret);
        return values.size();
    }
    void serialize(auto& archive, unsigned) { archive& values; }
};

aes_gcm_encryption::key key_of(std::uint32_t id)
{
    return {static_cast<std::byte>(id)};
}
/// Null for 0.
std::shared_ptr<aes_gcm_encryption> key(std::uint32_t id)
{
    return id == 0 ? nullptr : std::make_shared<aes_gcm_encryption>(id, key_of(id));
}

bool has_secret(std::span<std::byte const> bytes)
{
    return as_text(bytes).find("ZZZZZZZ") != std::string_view::npos;
}
bool has_secret(simulation::disk const& disk)
{
    return std::ranges::any_of(disk.paths(),
                               [&](auto const& path) { return has_secret(disk.contents(path)); });
}

} // namespace

TEST_CASE("encryption: a quiet state replaces its plain snapshots", "[standby][sim]")
{
    stepped s;
    s.options.log.packing.encryption = key(7);
    s.options.snapshots.incremental.enabled = GENERATE(false, true);
    s.options.snapshots.generations = GENERATE(2U, 3U);
    s.options.encrypts_copies = false;
    REQUIRE_FALSE(s.open());
    REQUIRE_FALSE(s.back_up());
    for (int i = 0; i != 3; ++i) {
        s.execute(1, secret);
        s.snapshot();
    }
    REQUIRE_FALSE(s.reach());
    REQUIRE(has_secret(s.disk()));

    s.close();
    s.options.encrypts_copies = true;
    s.state.emplace(s.world(), s.options);
    bool const saves_at_once = GENERATE(false, true);
    REQUIRE_FALSE(s.wait([&](auto const& done) {
        s.state->async_open([&, done](error_code ec, durable_report const&) {
            if (ec || !saves_at_once)
                return done(ec);
            s.state->async_snapshot(done);
        });
    }));
    REQUIRE_FALSE(s.back_up());
    s.run_for(5s);
    CHECK_FALSE(has_secret(s.disk()));
    auto const files = s.disk().paths();
    s.run_for(120s);
    CHECK(s.disk().paths() == files);

    s.execute(1, secret);
    REQUIRE_FALSE(s.reach());
    restore_point to{.packing = s.options.log.packing};
    REQUIRE_FALSE(s.restore_as("all", to));
    to.last = 2;
    REQUIRE_FALSE(s.restore_as("plain", to));
    s.options.encrypts_copies = false; // As after a rollback.
    REQUIRE_FALSE(s.open("all"));
    CHECK(s.state->state().values == std::vector(4, secret));
    REQUIRE_FALSE(s.open("plain"));
    CHECK(s.state->state().values == std::vector(2, secret));
}

TEST_CASE("encryption: a new backup gets no plain snapshot", "[standby][sim]")
{
    stepped s;
    s.options.log.packing.encryption = key(7);
    s.options.encrypts_copies = false;
    REQUIRE_FALSE(s.open());
    for (int i = 0; i != 3; ++i) {
        s.execute(1, secret);
        s.snapshot();
    }
    s.options.encrypts_copies = true;
    if (GENERATE(false, true)) // Then only the backup asks for a snapshot.
        s.options.snapshot_every_bytes = 0;
    s.close();
    s.state.emplace(s.world(), s.options);
    REQUIRE_FALSE(s.wait([&](auto const& done) {
        s.state->async_open([&, done](error_code, durable_report const&) {
            s.copy.emplace(s.world(), *s.state, memory_backend(s.stored), s.how);
            s.copy->async_open(done);
        });
    }));
    REQUIRE_FALSE(s.reach());
    s.run_for(1s);
    for (auto const& [name, object] : s.stored->objects) {
        CAPTURE(name);
        CHECK_FALSE(has_secret(*object.bytes));
    }
    CHECK(restore(s.stored, {.packing = s.options.log.packing}).values == std::vector(3, secret));
}

TEST_CASE("encryption: a state with a plain log can give up its snapshots' keys", "[standby][sim]")
{
    stepped s;
    s.options.snapshots.keys = std::make_shared<detail::keys_of_log>(key(7));
    for (auto const encrypts : {std::optional<bool>(), std::optional(false)}) {
        s.options.snapshots.encrypts = encrypts;
        REQUIRE_FALSE(s.open());
        for (int i = 0; i != 2; ++i) {
            s.execute(1, secret);
            s.snapshot();
        }
        CHECK(s.state->needed_keys() == (encrypts.has_value() ? ids{} : ids{7}));
    }
    s.options.snapshots.keys = nullptr;
    CHECK_FALSE(s.open());
}

TEST_CASE("encryption: a key may go once no status lists it", "[standby][sim]")
{
    stepped s;
    auto const keys = key(7);
    s.options.log.packing.encryption = keys;
    s.how.keep_for = 60s;
    REQUIRE_FALSE(s.open());
    REQUIRE_FALSE(s.back_up());
    s.work(20);
    CHECK(s.state->needed_keys() == ids{7});
    CHECK(s.copy->status().needed_keys == ids{7});

    keys->rotate(8, key_of(8));
    s.work_with_snapshots(2);
    CHECK(s.state->needed_keys() == ids{7, 8}); // Only the log needs the old one.
    CHECK(s.copy->status().needed_keys == ids{7, 8});

    // A new backup must find the keys in the storage.
    REQUIRE_FALSE(s.open());
    REQUIRE_FALSE(s.back_up());
    s.run_for(1s);
    CHECK(s.copy->status().needed_keys == ids{7, 8});
    restore_point newer{.last = 5};
    newer.packing.encryption = key(8);
    auto const ec = s.restore_as("early", newer);
    CHECK(ec == errc::wrong_key);
    CHECK_THAT(ec.what(), Contains("needs key 7"));
    CHECK_THAT(s.restore_as("keyless").what(), Contains("needs key 8"));

    for (int i = 0; i != 200 && s.copy->status().needed_keys != ids{8}; ++i)
        s.work_with_snapshots(1);
    REQUIRE(s.copy->status().needed_keys == ids{8});
    REQUIRE(s.state->needed_keys() == ids{8});
    newer.last = s.copy->status().first;
    CHECK_FALSE(s.restore_as("oldest", newer));
    s.options.log.packing = newer.packing;
    CHECK_FALSE(s.open());
}

TEST_CASE("encryption: a standby gets a copy with any key", "[standby][sim]")
{
    auto const [primarys, own] =
        GENERATE(std::pair(7U, 7U), std::pair(7U, 8U), std::pair(7U, 0U), std::pair(0U, 8U));
    machines<secrets> m(1, 2);
    m.leading.wait_for = standbys::none;
    m.storage.log.packing.encryption = key(primarys);
    m.storage.snapshots.incremental.enabled = GENERATE(false, true);
    if (GENERATE(false, true))
        m.storage.snapshots.compression = lz4_compression();
    m.start();
    REQUIRE(m.opened(0));
    m.cluster.crash("b");
    m.storage.log.packing.encryption = key(own);
    m.replace_disk(1);
    // The snapshot has several chunks, and is sent in several parts.
    REQUIRE_FALSE(m.execute(0, 300'000));
    bool is_saved = false;
    m.at(0)->own->async_snapshot([&](error_code e, snapshot_info const&) { is_saved = !e; });
    REQUIRE(m.wait([&] { return is_saved; }));
    REQUIRE_FALSE(m.execute(0, 1)); // An incremental snapshot now shares chunks in a pack.
    m.at(0)->own->async_snapshot(
        [&](error_code e, snapshot_info const&) { is_saved = e.failed(); });
    REQUIRE(m.wait([&] { return !is_saved; }));

    m.cluster.restart("b");
    bool was_plain = false;
    REQUIRE(m.wait([&, is_encrypted = own != 0] {
        auto const& disk = m.cluster.disk("b");
        was_plain =
            was_plain || (is_encrypted && disk.exists("state/copy/log") && has_secret(disk));
        return m.at(1) && m.at(1)->opened;
    }));
    CHECK_FALSE(was_plain);
    REQUIRE_FALSE(m.execute(0, 1));
    m.cluster.run_for(5s);
    CHECK((m.at(1)->state()->state().values == std::vector(300'002, secret)));
    CHECK((primarys == 0 || !has_secret(m.cluster.disk("a"))));
    CHECK((own == 0 || !has_secret(m.cluster.disk("b"))));
    CHECK(m.at(1)->state()->needed_keys() == (own == 0 ? ids{} : ids{own}));
}

TEST_CASE("encryption: each member encrypts snapshots with its own key", "[standby][sim]")
{
    using member = basic_replicated<journal, std::uint64_t, world>;
    bool const shares_log = GENERATE(false, true);
    bool encrypts = false;
    simulated_group<> g;
    g.install(3, [&](world const& w, replicated_options o) {
        wal_options log{.directory = "shared", .segment_bytes = 8192};
        log.packing.encryption = key(o.self - 1);
        if (shares_log)
            o.log = std::make_shared<shared_log>(log);
        else
            o.storage.log.packing = log.packing;
        o.group = "journal";
        o.storage.encrypts_copies = encrypts;
        auto made = std::make_shared<member>(w, std::move(o));
        made->async_open([](error_code, auto const&) {});
        return made;
    });
    auto const at = [&](member_id id) { return g.process_of<member>(id); };
    g.machines.run_for(3s);
    REQUIRE_FALSE(g.error_of([&](auto done) { at(1)->async_execute(secret, done); }));
    g.machines.run_for(1s);
    REQUIRE_FALSE(g.error_of([&](auto done) { at(2)->async_snapshot(done); }));
    REQUIRE(has_secret(g.machines.disk("b")));

    encrypts = true;
    for (auto const* const name : {"b", "c"}) {
        g.machines.crash(name);
        g.machines.restart(name);
        g.machines.run_for(5s);
    }
    REQUIRE_FALSE(g.error_of([&](auto done) { at(3)->async_snapshot(done); }));
    CHECK_FALSE(has_secret(g.machines.disk("b")));
    CHECK_FALSE(has_secret(g.machines.disk("c")));
    CHECK(at(1)->needed_keys() == ids{});
    CHECK(at(3)->needed_keys() == ids{2});
}

TEST_CASE("encryption: a leader with another key under the same id sends nothing", "[standby][sim]")
{
    struct process {
        process(world const& w, replicated_options o, objects const& stored)
            : state(w, std::move(o)), copy(w, state, [stored] { return memory_backend(stored); })
        {
            state.async_open(
                [this](error_code, auto const&) { copy.async_open([](error_code) {}); });
        }
        basic_replicated<journal, std::uint64_t, world> state;
        basic_backup<world> copy;
    };
    auto const stored = std::make_shared<memory_objects>();
    simulated_group<> g;
    g.install(3, [&](world const& w, replicated_options o) {
        o.storage.log.packing.encryption =
            std::make_shared<aes_gcm_encryption>(1, key_of(o.self == 3 ? 9 : 1));
        return std::make_shared<process>(w, std::move(o), stored);
    });
    auto const at = [&](member_id id) { return g.process_of<process>(id); };
    auto const lead = [&](member_id id) {
        g.error_of([&](auto done) { at(id)->state.async_hand_over(id, done); });
        g.machines.run_for(3s);
        REQUIRE_FALSE(g.error_of([&](auto done) { at(id)->state.async_execute(id, done); }));
        g.machines.run_for(3s);
        return at(id)->copy.status();
    };
    g.machines.run_for(3s);
    REQUIRE_FALSE(lead(1).cause);
    CHECK(lead(3).cause == errc::wrong_key);
    CHECK(kinds_of(at(3)->state.problems()) == "backup_failed");
    auto const last = lead(2);
    CHECK_FALSE(last.cause);

    auto const unlocked = std::make_shared<memory_objects>(*stored);
    unlocked->locked = false;
    memory_backend from(unlocked);
    restore_point to;
    to.packing.encryption = key(1);
    simulation::disk scratch;
    error_code ec;
    CHECK(restore_backup(from, "r", to, 7, ec, simulation::disk_files(scratch)).records.last ==
          last.last);
    CHECK_FALSE(ec);
}

TEST_CASE("encryption: a checkpointer takes the keys of its log", "[standby][sim]")
{
    snapshot_options options;
    options.encrypts = GENERATE(std::optional<bool>(), std::optional(false));
    constexpr std::size_t count = 600'000; // After 4 MiB, the rest goes into a temporary file.
    stepped s;
    simulation::disk_files files(s.disk());
    error_code ec;
    files.create_directories("/proc", ec);
    files.open("/proc/meminfo", open_mode::create, ec)
        .write_at(0, as_bytes("MemAvailable: 4096 kB\n"), ec);
    for (std::size_t life = 0; life != 2; ++life) {
        basic_wal<world> log(s.world(), {.directory = "log", .packing = {.encryption = key(7)}});
        REQUIRE_FALSE(s.wait([&](auto done) { log.async_open(done); }));
        checkpointer<journal> checkpoints(log, "snapshots", options);
        journal state;
        checkpoints.recover(state, [](position, std::span<std::byte const>) {});
        CHECK((state.values == std::vector(life * count, secret)));
        REQUIRE_FALSE(s.wait([&](auto done) { log.async_append(std::string_view("x"), done); }));
        state.values.assign(count, secret);
        auto temporary = files.open("snapshots/.tmp-0-checkpoint", open_mode::create, ec);
        REQUIRE_FALSE(s.wait([&](auto done) { checkpoints.async_save(state, life + 1, done); }));
        std::vector<std::byte> bytes(100'000);
        REQUIRE(temporary.read_at(0, bytes, ec) == bytes.size());
        CHECK(has_secret(bytes) == options.encrypts.has_value());
        REQUIRE_FALSE(s.wait([&](auto done) { log.async_close(done); }));
        s.run_for(1s);
    }
    CHECK(has_secret(s.disk()) == options.encrypts.has_value());
}

TEST_CASE("encryption: a database needs consent", "[standby][sim]")
{
    using database = basic_durable<database_model::table, database_model::insert, world>;
    stepped s;
    s.options.directory = "state";
    s.options.log.packing.encryption = key(7);
    CHECK_THROWS_WITH(database(s.world(), s.options), Contains(".accepts_plain_database = true"));
    s.options.accepts_plain_database = true;
    database state(s.world(), s.options);
    CHECK_FALSE(s.wait([&](auto done) { state.async_open(done); }));
}
