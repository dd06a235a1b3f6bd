// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "standby/machines.hpp"
#include "support/hex.hpp"
#include "support/local_objects.hpp"
#include "support/model_database.hpp"
#include "support/temporary_directory.hpp"
#include <perdure/simulation/crash_search.hpp>
#include <perdure/simulation/disk_files.hpp>
#include <perdure/snapshot/directory_backend.hpp>
#include <perdure/snapshot/faulty_backend.hpp>
#include <perdure/snapshot/memory_backend.hpp>
#include <perdure/snapshot/object_backend.hpp>
#include <perdure/snapshot/writer.hpp>
#include <perdure/standby/detail/backup_contents.hpp>
#include <perdure/standby/detail/backup_manifest.hpp>
#include <perdure/standby/detail/commit_times.hpp>

#include <boost/asio/io_context.hpp>

#include <algorithm>
#include <atomic>
#include <filesystem>
#include <functional>
#include <future>
#include <stdexcept>

using namespace standby_machines;

namespace {

using objects = std::shared_ptr<memory_objects>;

/// Refuses new objects while it holds `capacity` bytes or more.
struct small_backend : memory_backend {
    std::uint64_t const* capacity;

    upload create(std::string const& name, error_code& ec)
    {
        auto u = memory_backend::create(name, ec);
        std::uint64_t used = 0;
        for (auto const& o : list(ec))
            used += o.size;
        if (used >= *capacity)
            ec = errc::no_space;
        return u;
    }
};

/// Cannot read one object.
struct blind_backend : memory_backend {
    std::string unreadable;

    object find(std::string const& name, error_code& ec) const
    {
        auto found = memory_backend::find(name, ec);
        if (name == unreadable)
            ec = make_error_code(boost::system::errc::io_error);
        return found;
    }
};

/// What a durable state opened in a restored directory holds; nothing if it cannot be restored.
struct restored {
    std::vector<std::uint64_t> values;
    error_code error{};
    restored_backup report{};
    std::uint64_t calls = 0; ///< Of the storage.
};

restored restore(objects const& from, restore_point const& to = {}, backend_faults faults = {},
                 std::string const& name = "state")
{
    restored r;
    temporary_directory const place;
    auto const copy = std::make_shared<memory_objects>(*from);
    copy->locked = false; // The machine may still run.
    auto const counted = std::make_shared<backend_faults>(faults);
    faulty_backend backend(memory_backend(copy), counted);
    auto const directory = place.path() + "/" + name;
    r.report = restore_backup(backend, directory, to, 7, r.error);
    r.calls = counted->calls;
    if (r.error)
        return r;
    boost::asio::io_context io;
    durable_options options{.directory = directory};
    options.log.packing = to.packing;
    options.encrypts_copies = bool(to.packing.encryption);
    durable<journal, std::uint64_t> state(io, options);
    state.async_open([&](error_code ec, durable_report const&) { r.error = ec; });
    io.run();
    r.values = state.state().values;
    return r;
}

/// A machine that counts upwards, with a backup.
class machine {
public:
    machine(std::uint64_t seed, std::uint64_t snapshot_bytes, bool incremental = false)
        : cluster_(seed)
    {
        options_.snapshots.incremental.enabled = incremental;
        backup_.keep_for = 0s;
        options_.directory = "state";
        options_.snapshot_every_bytes = snapshot_bytes;
        options_.log.segment_bytes = 16'384;
        cluster_.add("a", [this](world const& w) {
            auto p = std::make_shared<process>();
            now_ = p;
            p->state.emplace(w, options_);
            p->state->async_open([this, w](error_code ec, durable_report const&) {
                auto const self = now_.lock();
                REQUIRE_FALSE(ec);
                self->copy.emplace(
                    w, *self->state,
                    faulty_backend(small_backend{memory_backend(objects_), &capacity_}, faults_),
                    backup_);
                self->copy->async_open([this](error_code failed) {
                    opened_ = failed;
                    if (auto const me = now_.lock(); me && !failed)
                        next(*me);
                });
            });
            return p;
        });
    }

    void run_for(simulation::duration d) { cluster_.run_for(d); }
    void crash() { cluster_.crash("a"), cluster_.restart("a"); }
    /// What a restored directory does not have.
    void forget()
    {
        error_code ec;
        simulation::disk_files files(cluster_.disk("a"));
        files.remove("state/backups", ec);
        REQUIRE_FALSE(ec);
        files.sync_directory("state", ec); // Or a crash may bring it back.
        REQUIRE_FALSE(ec);
    }
    /// What has to be there if the machine burns now.
    position safe() const
    {
        auto const p = now_.lock();
        return p && p->copy ? p->copy->status().last : 0;
    }
    backup_status status() const { return now_.lock()->copy->status(); }

    objects objects_ = std::make_shared<memory_objects>();
    std::shared_ptr<backend_faults> faults_ = std::make_shared<backend_faults>();
    backup_options backup_{.every = 20ms, .part_bytes = 2000, .unix_time_ms = [this] {
                               return static_cast<std::uint64_t>(cluster_.now() / 1ms);
                           }};
    std::optional<error_code> opened_{};
    std::uint64_t capacity_ = ~std::uint64_t{0};

private:
    using world = simulation::world;
    struct process {
        std::optional<basic_durable<journal, std::uint64_t, world>> state{};
        std::optional<basic_backup<world>> copy{};
    };

    /// Commands are 1, 2, 3, ...
    void next(process& p)
    {
        p.state->async_execute(p.state->state().values.size() + 1,
                               [this](error_code ec, std::uint64_t) {
                                   if (auto const self = now_.lock(); self && !ec)
                                       next(*self);
                               });
    }

    simulation::cluster cluster_;
    durable_options options_;
    std::weak_ptr<process> now_;
};

bool counts(std::vector<std::uint64_t> const& values)
{
    for (std::size_t i = 0; i != values.size(); ++i)
        if (values[i] != i + 1)
            return false;
    return true;
}

/// Those of the objects whose names contain `text`, the oldest first.
std::vector<std::string> names(objects const& of, std::string const& text)
{
    std::vector<std::string> all;
    for (auto const& [name, entry] : of->objects)
        if (name.find(text) != name.npos)
            all.push_back(name);
    return all;
}

/// restorable_range::follows_loss of each range.
std::vector<bool> losses_in(objects const& stored)
{
    auto const copy = std::make_shared<memory_objects>(*stored);
    copy->locked = false;
    memory_backend backend(copy);
    error_code ec;
    std::vector<bool> all;
    for (auto const& r : list_backup(backend, ec))
        all.push_back(r.follows_loss);
    return all;
}

/// A copy of the storage in which these objects are damaged.
objects with_damage(objects const& sound, std::vector<std::string> const& damaged)
{
    auto copy = std::make_shared<memory_objects>(*sound);
    for (auto const& name : damaged) {
        auto& bytes = copy->objects.at(name).bytes;
        bytes = std::make_shared<std::vector<std::byte>>(*bytes);
        (*bytes)[bytes->size() / 2] ^= std::byte{1};
    }
    return copy;
}

/// Runs until the storage has two snapshots and a record after the newer one.
restored with_two_snapshots(machine& m)
{
    m.run_for(1s);
    auto all = restore(m.objects_);
    for (int i = 0;
         i != 100 && (all.report.snapshots.size() != 2 || all.report.snapshots[1] > m.safe());
         ++i) {
        m.run_for(10ms);
        all = restore(m.objects_);
    }
    REQUIRE(all.report.snapshots.size() == 2);
    return all;
}

/// A copy of the storage in which an object has this major version, with or without a checksum that fits.
objects with_version(objects const& sound, std::string const& name, std::uint8_t major, bool fits)
{
    auto copy = std::make_shared<memory_objects>(*sound);
    auto& bytes = copy->objects.at(name).bytes;
    bytes = std::make_shared<std::vector<std::byte>>(*bytes);
    (*bytes)[8] = std::byte{major};
    auto const end = (name.ends_with(".snap") ? snapshot_format::header_size : bytes->size()) - 4;
    if (fits)
        store_little(bytes->data() + end, crc32c(std::span(*bytes).first(end)));
    return copy;
}

/// A state and its backup, which do only what the test says.
class stepped {
public:
    using state_type = basic_durable<journal, std::uint64_t, simulation::world>;

    stepped()
    {
        cluster_.add("a", [](simulation::world const&) {});
        options.log.segment_bytes = 8192;
    }

    /// Starts an operation, and returns its result.
    template <class Start>
    error_code wait(Start start)
    {
        auto const result = std::make_shared<std::optional<error_code>>();
        start([result](error_code ec, auto const&...) { *result = ec; });
        for (int i = 0; i != 1000 && !*result; ++i)
            cluster_.run_for(5ms);
        return result->value_or(errc::timed_out);
    }
    error_code open(std::string const& directory = "state")
    {
        close();
        options.directory = directory;
        state.emplace(cluster_.world_of("a"), options);
        return wait([&](auto done) { state->async_open(done); });
    }
    void close()
    {
        copy.reset();
        if (state)
            wait([&](auto done) { state->async_close(done); });
        state.reset();
    }
    void execute(int count, std::uint64_t value)
    {
        for (int i = 0; i != count; ++i)
            REQUIRE_FALSE(wait([&](auto done) { state->async_execute(value, done); }));
    }
    void snapshot()
    {
        REQUIRE_FALSE(wait([&](auto done) { state->async_snapshot(done); }));
    }
    /// Opens a new backup, and waits until it has all commands.
    error_code back_up(backend_faults const& with = {})
    {
        copy.reset();
        faults = std::make_shared<backend_faults>(with);
        copy.emplace(cluster_.world_of("a"), *state, faulty_backend(memory_backend(stored), faults),
                     how);
        return opened();
    }
    template <class Backend>
    error_code back_up_to(Backend backend)
    {
        copy.reset();
        copy.emplace(cluster_.world_of("a"), *state, std::move(backend), how);
        return opened();
    }
    /// The same in `bucket`.
    error_code back_up_to_bucket() { return back_up_to(in_bucket()); }
    object_backend<test::local_client> in_bucket() const
    {
        return {test::local_client(bucket), {.take_over = true}};
    }
    /// The last position of a restore from `bucket`, or 0.
    position from_bucket(restore_point const& point = {})
    {
        simulation::disk scratch;
        auto backend = in_bucket();
        error_code ec;
        report = restore_backup(backend, "r", point, 7, ec, simulation::disk_files(scratch));
        return ec ? 0 : report.records.last;
    }
    std::uint64_t now_ms() const
    {
        return clock_ms + static_cast<std::uint64_t>(cluster_.now() / 1ms);
    }
    /// Executes a command each second. Returns a time between the last one and the next.
    std::uint64_t work(int seconds)
    {
        for (; seconds != 0; --seconds) {
            execute(1, 1);
            run_for(1s);
        }
        return now_ms() - 500;
    }
    /// Takes snapshots, with commands before and after each.
    void work_with_snapshots(int count)
    {
        for (; count != 0; --count) {
            work(1);
            snapshot();
            work(1);
        }
    }
    error_code opened()
    {
        auto const ec = wait([&](auto done) { copy->async_open(done); });
        return ec ? ec : reach();
    }
    error_code reach()
    {
        return wait([&](auto done) { copy->async_reach(state->applied(), done); });
    }
    void run_for(simulation::duration d) { cluster_.run_for(d); }
    simulation::world world() { return cluster_.world_of("a"); }
    simulation::disk& disk() { return cluster_.disk("a"); }
    /// Restores the backup as the directory `to`.
    error_code restore_as(std::string const& to, restore_point const& point = {})
    {
        auto const unlocked = std::make_shared<memory_objects>(*stored);
        unlocked->locked = false;
        memory_backend backend(unlocked);
        error_code ec;
        report = restore_backup(backend, to, point, 7, ec, simulation::disk_files(disk()));
        return ec;
    }
    /// Leaves the storage as a released version writes it.
    void remove_manifests() const
    {
        for (auto const& name : names(stored, "manifest-"))
            stored->objects.erase(name);
    }
    void copy_directory(std::string const& from, std::string const& to)
    {
        simulation::disk_files files(disk());
        error_code ec;
        files.create_directories(to, ec);
        for (auto const& e : files.list(from, ec)) {
            if (e.is_directory) {
                copy_directory(from + '/' + e.name, to + '/' + e.name);
                continue;
            }
            auto source = files.open(from + '/' + e.name, open_mode::read, ec);
            std::vector<std::byte> bytes(static_cast<std::size_t>(e.size));
            source.read_at(0, bytes, ec);
            files.open(to + '/' + e.name, open_mode::create, ec).write_at(0, bytes, ec);
            REQUIRE_FALSE(ec);
        }
    }

private:
    simulation::cluster cluster_{1};

public:
    std::uint64_t clock_ms = 1'000'000; ///< The wall clock at the start.
    durable_options options;
    backup_options how{.every = 10ms, .unix_time_ms = [this] { return now_ms(); }};
    std::shared_ptr<test::object_store> bucket = std::make_shared<test::object_store>();
    objects stored = std::make_shared<memory_objects>();
    std::shared_ptr<backend_faults> faults;
    restored_backup report;
    std::optional<state_type> state;
    std::optional<basic_backup<simulation::world>> copy;
};

/// Flips bits by a key, and vouches for the key.
class toy_keys final : public log_encryption {
public:
    static constexpr std::uint8_t faulty = 13; ///< This key cannot decrypt its own records.

    explicit toy_keys(std::uint8_t key) : key_(std::byte{key}) {}
    wal_format::encryption_kind kind() const noexcept override
    {
        return wal_format::encryption_kind::aes_256_gcm;
    }
    std::uint32_t key_id() const noexcept override { return 1; }
    std::unique_ptr<segment_cipher> cipher_for(wal_format::segment_header const&) const override
    {
        return std::make_unique<cipher>(key_);
    }

private:
    struct cipher final : segment_cipher {
        explicit cipher(std::byte k) : key(k) {}
        bool seal(nonce, std::span<std::byte const>, std::span<std::byte> text,
                  std::span<std::byte, tag_bytes> tag) noexcept override
        {
            for (auto& b : text)
                b ^= key;
            std::ranges::fill(tag, key);
            return true;
        }
        bool open(nonce, std::span<std::byte const>, std::span<std::byte> text,
                  std::span<std::byte const, tag_bytes> tag) noexcept override
        {
            for (auto& b : text)
                b ^= key;
            return tag[0] == key && (text.empty() || key != std::byte{faulty});
        }
        std::byte key;
    };
    std::byte key_;
};

} // namespace

TEST_CASE("backup: the directory's name may end with a slash, as shells complete it",
          "[standby][sim]")
{
    machine m(1, 0);
    m.run_for(200ms);
    auto const r = restore(m.objects_, {}, {}, "state/");
    REQUIRE_FALSE(r.error);
    CHECK(!r.values.empty());
    CHECK(r.values == restore(m.objects_).values);
}

TEST_CASE("backup: a state is taken back to a position and to a time", "[standby][sim]")
{
    machine m(1, 0);
    m.run_for(1s);
    auto const all = restore(m.objects_);
    REQUIRE(all.values.size() > 100);
    CHECK(restore(m.objects_, {.last = 57}).values.size() == 57);
    auto const last = all.report.records.last;
    CHECK(restore(m.objects_, {.last = last + 1}).values == all.values);
    CHECK(restore(m.objects_, {.last = last, .must_reach_last = true}).values == all.values);
    CHECK(restore(m.objects_, {.last = last + 1, .must_reach_last = true}).error ==
          errc::no_snapshot);
    auto const half = restore(m.objects_, {.unix_ms = 500});
    CHECK(half.report.unix_ms <= 500);
    CHECK(half.report.unix_ms > 450);
    CHECK(half.values.size() < all.values.size() * 2 / 3);
    CHECK(half.values.size() > all.values.size() / 3);
}

TEST_CASE("backup: the bytes of a part are those of the format's page", "[standby]")
{
    std::vector<std::byte> part(backup_format::header_bytes + backup_format::group_bytes);
    byte_writer w(part);
    w.sized_text("hello");
    w.sized_text("log");
    backup_format::finish(part, {0x1122334455667788, 0x99aabbccddeeff00}, 7,
                          {2, 1'798'761'600'000});
    CHECK(hex(part) ==
          "5045524442414b0a0100000001000000887766554433221100ffeeddccbbaa990700000000000000"
          "0200000000d48bcea20100000500000068656c6c6f030000006c6f676f032151");
}

TEST_CASE("backup: many small parts become few", "[standby][sim]")
{
    machine m(1, 0);
    m.backup_.part_bytes = 100'000;
    m.run_for(10s); // 500 parts
    CHECK(m.objects_->objects.size() < 150);
    auto const all = restore(m.objects_);
    CHECK(counts(all.values));
    CHECK(all.values.size() > 5000);
    auto const half = restore(m.objects_, {.unix_ms = 5000});
    CHECK(half.report.unix_ms > 4950);
}

TEST_CASE("backup: a storage that is away costs nothing but space, and says so", "[standby][sim]")
{
    machine m(1, 3000);
    m.run_for(300ms);
    m.faults_->fail_at = m.faults_->calls + 1;
    m.faults_->from_there_on = true;
    auto const before = m.safe();
    m.run_for(1s);
    CHECK(m.status().cause == boost::system::errc::io_error);
    CHECK(m.status().age > 900ms);
    CHECK(m.safe() <= before + 200);
    m.faults_->fail_at = 0;
    m.run_for(300ms);
    CHECK_FALSE(m.status().cause);
    CHECK(m.status().age < 100ms);
    auto const r = restore(m.objects_);
    CHECK(counts(r.values));
    CHECK(r.values.size() >= m.safe());
    CHECK(m.safe() > before + 500);
}

TEST_CASE("backup: a full storage keeps only what the newest backup needs", "[standby][sim]")
{
    bool const incremental = GENERATE(false, true);
    for (int ms = 500; ms < 600; ms += 10) {
        CAPTURE(incremental, ms);
        machine m(1, 2000, incremental);
        m.backup_.keep_for = 1h;
        m.run_for(ms * 1ms);
        m.capacity_ = 0;
        m.run_for(1s);
        CHECK(m.status().cause == errc::no_space);
        CHECK(m.status().shortened != 0);
        auto const r = restore(m.objects_);
        REQUIRE_FALSE(r.error);
        CHECK(counts(r.values));
        CHECK(r.values.size() == m.safe());
        REQUIRE(names(m.objects_, ".snap").size() == 1);
        for (auto const& name : names(m.objects_, "log-"))
            CHECK(backup_format::range_of(name)->last >= r.report.snapshots.at(0));
    }
}

TEST_CASE("backup: a full storage continues in the space that removals free", "[standby][sim]")
{
    machine m(1, 2000);
    m.run_for(1s);
    m.capacity_ = 0;
    for (auto const& [name, entry] : m.objects_->objects)
        m.capacity_ += entry.bytes->size();
    auto const before = m.safe();
    m.run_for(1s);
    CHECK(m.safe() > before + 100);
    auto const r = restore(m.objects_);
    CHECK(counts(r.values));
    CHECK(r.values.size() >= m.safe());
}

TEST_CASE("backup: an upload that failed is given up at once", "[standby]")
{
    auto const faults = std::make_shared<backend_faults>(backend_faults{.fail_at = 2});
    detail::backup_storage_of storage(faulty_backend(memory_backend(), faults));
    auto const without_upload = faults.use_count();
    error_code ec;
    storage.begin_file("a", ec);
    storage.append_to_file({}, ec);
    CHECK(ec);
    CHECK(faults.use_count() == without_upload);
}

TEST_CASE("backup: damage fails a restore only if it needs the object", "[standby][sim]")
{
    bool const incremental = GENERATE(false, true);
    machine m(1, 3000, incremental);
    auto const all = with_two_snapshots(m);
    CHECK(all.report.damaged.empty());
    auto const parts = names(m.objects_, "log-"), snapshots = names(m.objects_, ".snap");
    REQUIRE(backup_format::range_of(parts.front())->last < all.report.snapshots.back());

    for (auto const& name : parts) {
        CAPTURE(incremental, name);
        auto const last = backup_format::range_of(name)->last;
        auto const r = restore(with_damage(m.objects_, {name}));
        if (last >= all.report.snapshots.back()) {
            CHECK(r.error == errc::checksum_mismatch);
            continue;
        }
        CHECK_FALSE(r.error);
        CHECK(r.values == all.values);
        CHECK(r.report.records.first == last + 1);
        CHECK(r.report.damaged == std::vector{name});
    }

    // The older snapshot stands in for the newest, but only with all records after it.
    auto const newest = incremental ? names(m.objects_, ".pack").back() : snapshots.back();
    auto const older = restore(with_damage(m.objects_, {newest}));
    CHECK(older.values == all.values);
    CHECK(older.report.damaged == std::vector{snapshots.back()});
    auto const neither = restore(with_damage(m.objects_, {newest, parts.front()}));
    CHECK(neither.error == condition::corruption);
}

TEST_CASE("backup: damage after the wanted point does not fail a restore", "[standby][sim]")
{
    machine m(1, 0);
    m.run_for(300ms);
    auto const newest = names(m.objects_, "log-").back();
    auto const first = backup_format::range_of(newest)->first;
    auto const damaged = with_damage(m.objects_, {newest});
    CHECK(restore(damaged, {.last = first - 1}).values.size() == first - 1);
    CHECK(restore(damaged, {.last = first}).error == errc::checksum_mismatch);
    auto const early = restore(damaged, {.unix_ms = 200});
    CHECK_FALSE(early.error);
    CHECK(early.values == restore(m.objects_, {.unix_ms = 200}).values);
    CHECK(restore(damaged, {.unix_ms = 300}).error == errc::checksum_mismatch);
}

TEST_CASE("backup: a newer format fails a restore, unlike a damaged version", "[standby][sim]")
{
    machine m(1, 3000);
    auto const all = with_two_snapshots(m);
    for (auto const& name :
         {names(m.objects_, "log-").front(), names(m.objects_, ".snap").back()}) {
        CAPTURE(name);
        auto const newer = restore(with_version(m.objects_, name, 2, true));
        CHECK(newer.error == errc::unsupported_version);
        CHECK(newer.report.unreadable == std::vector{name});
        CHECK(newer.report.damaged.empty());
        for (std::uint8_t const major : {std::uint8_t{0}, std::uint8_t{2}}) {
            auto const r = restore(with_version(m.objects_, name, major, false));
            CHECK_FALSE(r.error);
            CHECK(r.values == all.values);
            CHECK(r.report.damaged == std::vector{name});
        }
    }
    // A newer format may have another checksum.
    auto const part = names(m.objects_, "log-").front();
    CHECK(restore(with_damage(with_version(m.objects_, part, 2, true), {part})).error ==
          errc::unsupported_version);
}

TEST_CASE("backup: a damaged part is reported, and the others are merged", "[standby][sim]")
{
    enum fate : std::uint8_t { lasts, passes, replaced_by_snapshot };
    auto const damage = GENERATE(lasts, passes, replaced_by_snapshot);
    CAPTURE(int{damage});
    machine m(1, damage == replaced_by_snapshot ? 40'000 : 0);
    m.backup_.part_bytes = 100'000;
    m.run_for(500ms);
    auto const name = names(m.objects_, "log-").at(15); // In each choice for the first merge.
    auto const bytes = m.objects_->objects.at(name).bytes;
    bytes->back() ^= std::byte{1};
    for (int i = 0; i != 1000 && !m.status().cause; ++i)
        m.run_for(1ms);
    REQUIRE(m.status().cause == errc::checksum_mismatch);
    if (damage == passes)
        bytes->back() ^= std::byte{1};
    m.run_for(5s); // 250 parts
    CHECK(m.objects_->objects.size() < 100);
    CHECK(m.status().age < 100ms);
    CHECK(m.objects_->objects.contains(name) == (damage == lasts));
    CHECK_FALSE(m.status().cause);
    CHECK(m.safe() > 2500);
    CHECK((m.status().first == 1) == (damage == passes)); // Otherwise it begins with a snapshot.
    auto const r = restore(m.objects_);
    CHECK(counts(r.values));
    CHECK(r.values.size() > 2500);
}

TEST_CASE("backup: damage does not make a restore read objects again", "[standby][sim]")
{
    SECTION("parts")
    {
        machine m(1, 0);
        m.backup_.part_bytes = 500; // Too small for merging.
        m.run_for(1s);
        auto const parts = names(m.objects_, "log-");
        std::vector<std::string> damaged;
        for (auto i = parts.size() / 2; i < parts.size(); i += 2)
            damaged.push_back(parts[i]);
        REQUIRE(damaged.size() > 10);
        auto const sound = restore(m.objects_, {.unix_ms = 200});
        auto const r = restore(with_damage(m.objects_, damaged), {.unix_ms = 200});
        CHECK_FALSE(r.error);
        CHECK(r.values == sound.values);
        CHECK(r.report.damaged.size() == damaged.size());
        CHECK(r.calls <= sound.calls);
    }
    SECTION("a pack")
    {
        machine m(1, 3000, true);
        auto const sound = with_two_snapshots(m);
        auto const r = restore(with_damage(m.objects_, {names(m.objects_, ".pack").back()}));
        CHECK(r.values == sound.values);
        CHECK(r.calls <= sound.calls);
    }
}

TEST_CASE("backup: parts that were not removed yet stand in for their merged one", "[standby][sim]")
{
    machine m(1, 0);
    m.run_for(300ms);
    auto const all = restore(m.objects_);
    auto const parts = names(m.objects_, "log-");
    auto const i = GENERATE_COPY(std::size_t{0}, std::size_t{3}, parts.size() - 2);
    auto const name = backup_format::name_of(
        {backup_format::range_of(parts[i])->first, backup_format::range_of(parts[i + 1])->last});
    m.objects_->objects[name].bytes = std::make_shared<std::vector<std::byte>>(100);
    auto const r = restore(m.objects_);
    CHECK_FALSE(r.error);
    CHECK(r.values == all.values);
    CHECK(r.report.damaged == std::vector{name});
}

TEST_CASE("backup: a read error fails a restore or leaves its state the same", "[standby][sim]")
{
    bool const incremental = GENERATE(false, true);
    bool const lasting = GENERATE(false, true);
    bool const limited = GENERATE(false, true);
    machine m(1, 3000, incremental);
    with_two_snapshots(m);
    auto const to = limited ? restore_point{.last = m.safe()} : restore_point{};
    auto const sound = restore(m.objects_, to);
    REQUIRE_FALSE(sound.error);
    std::vector<std::string> spared;
    for (std::uint64_t call = 1; call <= sound.calls; ++call) {
        CAPTURE(incremental, lasting, limited, call);
        auto const r = restore(m.objects_, to, {.fail_at = call, .from_there_on = lasting});
        CHECK(r.report.damaged.empty());
        if (lasting) // Each call may take as long as a timeout.
            CHECK(r.calls <= call + 2);
        if (r.error) {
            CHECK(r.error == boost::system::errc::io_error);
            continue;
        }
        CHECK(r.values == sound.values);
        CHECK(r.report.snapshots.back() == sound.report.snapshots.back());
        REQUIRE(r.report.unreadable.size() == 1);
        spared.push_back(r.report.unreadable.front());
    }
    if (!lasting && !limited) {
        CHECK(std::ranges::count(spared, names(m.objects_, "log-").front()) != 0);
        CHECK(std::ranges::count(spared, names(m.objects_, ".snap").front()) != 0);
    }
}

TEST_CASE("backup: a restored log keeps its id if an old snapshot names no log", "[standby][sim]")
{
    machine m(1, 3000);
    auto const all = with_two_snapshots(m);
    auto const copy = std::make_shared<memory_objects>(*m.objects_);
    auto const snapshots = names(copy, ".snap");
    auto const& older = snapshots.at(snapshots.size() - 2);
    std::size_t size = 0;
    error_code ec;
    auto header = snapshot_format::decode_header(*copy->objects.at(older).bytes, size, ec);
    REQUIRE_FALSE(ec);
    header.log_id = hash128{};
    copy->objects.erase(older);
    copy->locked = false;
    memory_backend backend(copy);
    backend.open(ec);
    REQUIRE_FALSE(ec);
    snapshot_writer<memory_backend::upload> writer(backend.create(older, ec), header);
    writer.append(as_bytes(older), ec); // Only the newer one is loaded.
    writer.commit(ec);
    REQUIRE_FALSE(ec);

    auto const r = restore(copy);
    CHECK_FALSE(r.error);
    CHECK(r.report.snapshots == all.report.snapshots);
    CHECK(r.values == all.values);
}

TEST_CASE("backup: a snapshot stands in for a damaged one of its position", "[standby][sim]")
{
    machine m(1, 3000);
    auto const all = with_two_snapshots(m);
    auto const copy = std::make_shared<memory_objects>(*m.objects_);
    auto const snapshots = names(copy, ".snap"), parts = names(copy, "log-");
    // Only the newest snapshot leads to the last record.
    REQUIRE(backup_format::range_of(parts.front())->last < all.report.snapshots.back());
    copy->objects.erase(parts.front());
    for (std::size_t i = 0; i + 1 != snapshots.size(); ++i)
        copy->objects.erase(snapshots[i]);
    // A later one of the same state, with a sound header.
    auto const twin =
        std::make_shared<std::vector<std::byte>>(*copy->objects.at(snapshots.back()).bytes);
    twin->back() ^= std::byte{1};
    copy->objects["snapshot-00000000000001000000.snap"].bytes = twin;

    auto const r = restore(copy, {.last = all.report.records.last});
    CHECK_FALSE(r.error);
    CHECK(r.values == all.values);
}

TEST_CASE("backup: what lies before it is not given in its place", "[standby][sim]")
{
    machine m(1, 2000);
    m.run_for(2s);
    auto const all = restore(m.objects_);
    REQUIRE_FALSE(all.error);
    REQUIRE(all.report.records.first > 100);
    CHECK(restore(m.objects_, {.last = 50}).error == errc::no_snapshot);
    CHECK(restore(m.objects_, {.unix_ms = 10}).error == errc::no_snapshot);
}

TEST_CASE("backup: a directory with another history finds the storage taken", "[standby][sim]")
{
    machine m(1, 0);
    m.run_for(300ms);
    m.forget();
    m.crash();
    m.run_for(300ms);
    REQUIRE(m.opened_);
    CHECK(*m.opened_ == errc::wrong_log);
}

TEST_CASE("backup: the storage of another state is refused", "[standby][sim]")
{
    machine first(1, 0);
    first.run_for(300ms);
    auto const theirs = *first.objects_;
    machine second(2, 0);
    second.objects_ = first.objects_;
    first.objects_->locked = false;
    second.run_for(300ms);
    REQUIRE(second.opened_);
    CHECK(*second.opened_ == errc::wrong_log);
    CHECK(first.objects_->objects.size() == theirs.objects.size());
}

TEST_CASE("backup: a damaged snapshot does not take the place of what is sound", "[standby][sim]")
{
    simulation::cluster cluster(1);
    cluster.add("a", [](simulation::world const&) {});
    auto const w = cluster.world_of("a");
    durable_options options{.directory = "state"};
    options.snapshots.incremental.enabled = GENERATE(false, true);
    basic_durable<journal, std::uint64_t, simulation::world> state(w, options);
    state.async_open([](error_code ec, durable_report const&) { CHECK(!ec); });
    cluster.run_for(1s);
    for (std::uint64_t i = 1; i <= 1000; ++i)
        state.async_execute(i, [](error_code, std::uint64_t) {});
    cluster.run_for(1s);
    state.async_snapshot([](error_code ec, snapshot_info const&) { CHECK(!ec); });
    cluster.run_for(1s);

    damage_snapshot(cluster.disk("a"), &directory_entry::size);

    auto const stored = std::make_shared<memory_objects>();
    basic_backup<simulation::world> copy(w, state, memory_backend(stored));
    copy.async_open([](error_code failed) { CHECK(!failed); });
    cluster.run_for(5s);
    CHECK(copy.status().cause == errc::checksum_mismatch);
    CHECK(copy.status().failures > 0);
    auto const r = restore(stored);
    CHECK_FALSE(r.error);
    CHECK(r.values.size() == 1000);
}

TEST_CASE("backup: a snapshot is not sent during its trial load, nor after that has failed",
          "[standby][asio]")
{
    // The simulator runs a trial at one instant, so this needs real threads.
    temporary_directory const place;
    boost::asio::io_context io;
    auto const run_until = [&](auto const& holds) {
        auto const deadline = std::chrono::steady_clock::now() + 1min;
        while (!holds() && std::chrono::steady_clock::now() < deadline) {
            io.restart();
            io.run_one_for(1ms);
        }
        REQUIRE(holds());
    };
    auto const result_of = [&](auto start) {
        auto const result = std::make_shared<std::optional<error_code>>();
        start([result](error_code ec, auto const&...) { *result = ec; });
        run_until([&] { return result->has_value(); });
        return **result;
    };
    std::optional<error_code> saved;
    std::optional<durable<journal, std::uint64_t>> state;
    std::promise<void> verdict; // If a check fails, its destructor ends the trial.
    auto const is_on_trial = std::make_shared<std::atomic<bool>>(false);
    durable_options options{.directory = place / "state"};
    options.snapshots.trial_load = [is_on_trial, end = verdict.get_future().share()](byte_source&) {
        *is_on_trial = true;
        end.wait();
        throw std::runtime_error("a mistake in loading");
    };
    state.emplace(io, options);
    REQUIRE_FALSE(result_of([&](auto done) { state->async_open(done); }));
    directory_backend storage(posix_files<>(), place / "backup");
    backup copy(io, *state, directory_backend(posix_files<>(), place / "backup"), {.every = 10ms});
    REQUIRE_FALSE(result_of([&](auto done) { copy.async_open(done); }));
    auto const back_up_commands = [&] {
        for (int i = 0; i != 3; ++i) {
            REQUIRE_FALSE(result_of([&](auto done) { state->async_execute(1, done); }));
            REQUIRE_FALSE(result_of([&](auto done) { copy.async_reach(state->applied(), done); }));
        }
    };
    back_up_commands();
    state->async_snapshot([&](error_code ec, snapshot_info const&) { saved = ec; });
    run_until([&] { return is_on_trial->load(); });
    back_up_commands();
    verdict.set_value();
    run_until([&] { return saved.has_value(); });
    CHECK((saved == error_code(errc::cannot_decode)));
    back_up_commands();

    error_code ec;
    auto const done = restore_backup(storage, place / "restored", {}, 7, ec);
    CHECK_FALSE(ec);
    CHECK(done.snapshots.empty());
    CHECK(done.records.first == 1);
    CHECK(done.records.last == 9);
    CHECK_FALSE(result_of([&](auto closed) { state->async_close(closed); }));
}

TEST_CASE("backup: a directory that went back is refused, however long its log grows",
          "[standby][sim]")
{
    bool const released = GENERATE(false, true);
    stepped s;
    REQUIRE_FALSE(s.open());
    s.execute(5, 1);
    REQUIRE_FALSE(s.back_up());
    s.copy_directory("state", "image");
    s.execute(5, 1);
    REQUIRE_FALSE(s.reach());
    REQUIRE_FALSE(s.open("image"));
    if (released)
        s.remove_manifests();
    auto const before = names(s.stored, "");
    for (int const more : {0, 5, 5}) {
        s.execute(more, 2);
        CHECK(s.back_up() == errc::wrong_log);
        CHECK(names(s.stored, "") == before);
        CHECK_FALSE(s.stored->locked);
    }
    REQUIRE_FALSE(s.open());
    CHECK_FALSE(s.back_up());
}

TEST_CASE("backup: a directory that could not save its mark keeps its backup", "[standby][sim]")
{
    stepped s;
    REQUIRE_FALSE(s.open());
    s.execute(2, 1);
    auto const manifest_before = [&] {
        error_code ec;
        simulation::disk_files files(s.disk());
        return detail::read_small_file(files, "state/manifest", ec);
    }();
    REQUIRE_FALSE(s.open());
    s.execute(2, 1);
    REQUIRE_FALSE(s.back_up());
    s.close();
    error_code ec;
    simulation::disk_files files(s.disk());
    detail::write_small_file(files, "state", "manifest", manifest_before, ec);
    REQUIRE_FALSE(s.open());
    CHECK_FALSE(s.back_up());
}

TEST_CASE("backup: a released version's backup gains a manifest, whichever call is the last",
          "[standby][sim]")
{
    bool const after_effect = GENERATE(false, true);
    for (std::uint64_t call = 1, calls = 1; call <= calls; ++call) {
        CAPTURE(after_effect, call);
        stepped s;
        REQUIRE_FALSE(s.open());
        s.execute(3, 1);
        s.snapshot();
        s.execute(1, 1);
        REQUIRE_FALSE(s.back_up());
        s.run_for(100ms);
        s.close();
        s.remove_manifests();
        error_code ec;
        simulation::disk_files(s.disk()).remove("state/manifest", ec);
        REQUIRE_FALSE(ec);

        REQUIRE_FALSE(s.open());
        s.execute(1, 2);
        auto const failed =
            s.back_up({.fail_at = call, .from_there_on = true, .after_effect = after_effect});
        calls = failed ? call + 1 : call;
        REQUIRE_FALSE(s.restore_as("between"));
        CHECK(s.report.records.last >= (failed ? 4U : 5U));

        REQUIRE_FALSE(s.open());
        REQUIRE_FALSE(s.back_up());
        s.run_for(100ms);
        CHECK(names(s.stored, "manifest-").size() == 1);
        REQUIRE_FALSE(s.restore_as("after"));
        CHECK(s.disk().exists("after/manifest"));
        REQUIRE_FALSE(s.open("after"));
        CHECK(s.state->state().values == std::vector<std::uint64_t>{1, 1, 1, 1, 2});
    }
}

TEST_CASE("backup: across a gap, a restore has all that was confirmed", "[standby][sim]")
{
    for (std::uint64_t call = 1, calls = 1; call <= calls; ++call) {
        CAPTURE(call);
        stepped s;
        REQUIRE_FALSE(s.open());
        s.execute(2, 1);
        REQUIRE_FALSE(s.back_up());
        for (int i = 0; i != 3; ++i) { // Each opening begins a segment, which a trim can take.
            REQUIRE_FALSE(s.open());
            s.execute(2, 1);
            s.snapshot();
        }
        s.run_for(100ms);
        auto const failed = s.back_up({.fail_at = call, .from_there_on = true});
        calls = failed ? call + 1 : call;
        REQUIRE_FALSE(s.restore_as("restored"));
        CHECK(s.report.records.last == (failed && names(s.stored, ".snap").empty() ? 2U : 8U));
        if (failed)
            continue;
        REQUIRE(s.report.records.first > 3);
        CHECK(s.restore_as("within", {.last = 3}) == errc::no_snapshot);
        CHECK(losses_in(s.stored) == std::vector{false, false});
        for (auto const& name : names(s.stored, ".snap"))
            s.stored->objects.at(name).bytes->at(30) ^= std::byte{1};
        CHECK(s.restore_as("rotten") == condition::corruption);
        s.remove_manifests();
        CHECK(s.restore_as("rotten") == condition::corruption);
    }
}

TEST_CASE("backup: a lost object is listed as a loss, even before a snapshot", "[standby][sim]")
{
    stepped s;
    REQUIRE_FALSE(s.open());
    REQUIRE_FALSE(s.back_up());
    s.work(3);
    s.snapshot();
    s.work(1);
    REQUIRE(s.stored->objects.erase(backup_format::name_of({2, 2})) == 1);
    CHECK(losses_in(s.stored) == std::vector{false, true});
}

TEST_CASE("backup: damage to the oldest snapshot is listed as a loss", "[standby][sim]")
{
    stepped s;
    s.how.keep_for = 5s;
    REQUIRE_FALSE(s.open());
    REQUIRE_FALSE(s.back_up());
    s.work_with_snapshots(5);
    auto const all = names(s.stored, ".snap");
    REQUIRE(all.size() > 2);
    REQUIRE(s.copy->status().first > 1);
    CHECK(losses_in(s.stored) == std::vector{false});
    s.stored->objects.at(all.front()).bytes->at(30) ^= std::byte{1};
    CHECK(restore(s.stored).report.damaged.empty()); // It reads only the newest two.
    CHECK(losses_in(s.stored) == std::vector{true});
}

TEST_CASE("backup: the age grows while the records lack their snapshot", "[standby][sim]")
{
    struct without_snapshots : memory_backend {
        upload create(std::string const& name, error_code& ec)
        {
            if (!name.ends_with(".snap"))
                return memory_backend::create(name, ec);
            ec = errc::unavailable;
            return {};
        }
    };
    stepped s;
    for (int i = 0; i != 3; ++i) { // Each opening begins a segment, which a trim can take.
        REQUIRE_FALSE(s.open());
        s.work_with_snapshots(1);
    }
    CHECK(s.back_up_to(without_snapshots{memory_backend(s.stored)}) == errc::timed_out);
    CHECK_FALSE(names(s.stored, "log-").empty());
    CHECK(restore(s.stored).error == errc::no_snapshot);
    CHECK(s.copy->status().age >= 5s);
}

TEST_CASE("backup: a restore carries the epochs, and does without a damaged manifest",
          "[standby][sim]")
{
    stepped s;
    REQUIRE_FALSE(s.open());
    s.execute(1, 1);
    REQUIRE_FALSE(s.back_up());
    epoch_history epochs;
    epochs.begin({.number = 7, .primary = 2, .life = 3, .first = 2});
    simulation::disk_files files(s.disk());
    error_code ec;
    detail::standby_disk::write_epochs(files, "state", epochs, ec);
    s.execute(1, 1);
    REQUIRE_FALSE(s.reach());
    REQUIRE_FALSE(s.restore_as("restored"));
    auto const restored = detail::standby_disk::read_epochs(files, "restored", ec);
    CHECK(restored.newest().number == 7);
    CHECK(restored.common(5, epochs, 5) == 2); // Both may get other records after the backup's end.

    auto const name = names(s.stored, "manifest-").back();
    auto const r = restore(with_damage(s.stored, {name}));
    CHECK(r.values.size() == 2);
    CHECK(r.report.damaged == std::vector{name});
    CHECK(restore(with_version(s.stored, name, 2, true)).error == errc::unsupported_version);
}

TEST_CASE("backup: an interrupted restore into a volume opens whole, or not at all",
          "[standby][sim]")
{
    stepped s;
    REQUIRE_FALSE(s.open());
    s.execute(2, 1);
    s.snapshot();
    s.execute(1, 1);
    REQUIRE_FALSE(s.back_up());
    s.run_for(100ms);
    s.close();
    auto const restore_on = [&](simulation::disk_files const& files) {
        memory_backend backend(s.stored);
        error_code ec;
        restore_backup(backend, "volume/", {}, 7, ec, files);
        return ec;
    };
    error_code ec;
    simulation::disk volume;
    simulation::disk_files(volume).create_directories("volume/lost+found", ec);
    auto const from = std::make_shared<memory_objects>(*s.stored);
    simulation::crash_search search(
        volume,
        [&](simulation::disk& left) -> std::string {
            stepped other;
            other.disk() = left;
            if (!left.exists("volume/snapshots")) {
                // Until the guard stands, the volume is as empty as before.
                if (left.exists("volume/log/wal-lock") && !other.open("volume"))
                    return "an unfinished restore opens";
                other.close();
                if (restore_on(simulation::disk_files(other.disk())))
                    return "a second restore fails";
            }
            return other.open("volume") || other.state->state().values.size() != 3
                       ? "the state is not whole"
                       : "";
        },
        {.tries_per_cut = 4, .drawn_per_cut = 2});
    memory_backend backend(from);
    restore_backup(backend, "volume", {}, 7, ec, search.files());
    CHECK_FALSE(ec);
    search.cut();
    INFO(search.report());
    CHECK(search.report().ok());
    CHECK(restore_on(simulation::disk_files(volume)) == boost::system::errc::file_exists);
}

TEST_CASE("backup: a restore fails if its log does not read back", "[standby][sim]")
{
    stepped s;
    REQUIRE_FALSE(s.open());
    s.execute(3, 1);
    REQUIRE_FALSE(s.back_up());
    restore_point to;
    to.packing.encryption = std::make_shared<toy_keys>(toy_keys::faulty);
    CHECK(s.restore_as("restored", to) == errc::checksum_mismatch);
    CHECK_FALSE(s.restore_as("restored"));
}

TEST_CASE("backup: a failed restore leaves nothing behind", "[standby][sim]")
{
    machine m(1, 0);
    m.run_for(200ms);
    auto const damaged = with_damage(m.objects_, {names(m.objects_, "log-").front()});
    damaged->locked = false;
    memory_backend backend(damaged);
    temporary_directory const place;
    for (auto const* const name : {"", "/.", "/new/"}) {
        error_code ec;
        restore_backup(backend, place.path() + name, {}, 7, ec);
        CHECK(ec == errc::checksum_mismatch);
        CHECK(std::filesystem::is_empty(place.path()));
    }
}

TEST_CASE("backup: encrypted records need their key, even after a merge", "[standby][sim]")
{
    constexpr std::uint64_t secret = 0x5a5a5a5a5a5a5a5a;
    stepped s;
    s.options.log.packing.encryption = std::make_shared<toy_keys>(std::uint8_t{9});
    auto const is_plain = [&](std::string const& name) {
        return as_text(*s.stored->objects.at(name).bytes).find("ZZZZ") != std::string_view::npos;
    };
    REQUIRE_FALSE(s.open());
    s.execute(1, secret);
    REQUIRE_FALSE(s.back_up());
    REQUIRE(is_plain(names(s.stored, "log-").at(0)));

    s.options.encrypts_copies = true;
    REQUIRE_FALSE(s.open());
    REQUIRE_FALSE(s.back_up());
    for (int i = 0; i != 40; ++i) {
        s.execute(1, secret);
        REQUIRE_FALSE(s.reach());
    }
    s.run_for(1s);
    auto const parts = names(s.stored, "log-");
    CHECK(parts.size() < 32);
    CHECK(std::ranges::none_of(parts, is_plain));

    restore_point to;
    CHECK(s.restore_as("restored", to) == errc::wrong_key);
    to.packing.encryption = std::make_shared<toy_keys>(std::uint8_t{8});
    CHECK(s.restore_as("restored", to) == errc::wrong_key);
    to.packing = s.options.log.packing;
    CHECK(restore(s.stored, to).values == std::vector(41, secret));
    CHECK(restore(with_damage(s.stored, {parts.back()}), to).error == errc::checksum_mismatch);
    REQUIRE_FALSE(s.restore_as("restored", to));
    s.options.log.packing = {};
    s.options.encrypts_copies = false;
    CHECK(s.open("restored") == errc::wrong_key);
}

TEST_CASE("backup: with encrypts_copies, no file and no object holds the state as plain text",
          "[standby][sim]")
{
    constexpr std::uint64_t secret = 0x5a5a5a5a5a5a5a5a;
    stepped s;
    s.options.log.packing.encryption = std::make_shared<toy_keys>(std::uint8_t{9});
    s.options.encrypts_copies = GENERATE(false, true);
    REQUIRE_FALSE(s.open());
    s.execute(20, secret);
    s.snapshot();
    s.execute(1, secret);
    REQUIRE_FALSE(s.back_up());
    s.run_for(1s);
    REQUIRE(names(s.stored, ".snap").size() == 1);
    restore_point to;
    to.packing = s.options.log.packing;
    REQUIRE_FALSE(s.restore_as("restored", to));

    auto const is_plain = [](auto const& bytes) {
        return as_text(bytes).find("ZZZZ") != std::string_view::npos;
    };
    CHECK(std::ranges::any_of(s.disk().paths(), [&](auto const& path) {
              return is_plain(s.disk().contents(path));
          }) != s.options.encrypts_copies);
    CHECK(std::ranges::any_of(s.stored->objects, [&](auto const& object) {
              return is_plain(*object.second.bytes);
          }) != s.options.encrypts_copies);
    REQUIRE_FALSE(s.open("restored"));
    CHECK(s.state->state().values == std::vector(21, secret));
}

TEST_CASE("backup: an object that keeps failing blocks no other work", "[standby]")
{
    auto const failure = GENERATE(make_error_code(boost::system::errc::io_error),
                                  make_error_code(boost::system::errc::no_such_file_or_directory));
    detail::backup_contents contents;
    for (position at = 1; at <= 100; ++at)
        contents.part_stored({at, at}, 60);
    auto const stuck = backup_format::name_of({20, 20});
    auto const work = [&](error_code const& fault) {
        for (int i = 0; i != 400; ++i) {
            if (auto const due = contents.removals().due(); !due.empty()) {
                auto const end = fault ? std::ranges::find(due, stuck) : due.end();
                contents.removals().done(static_cast<std::size_t>(end - due.begin()),
                                         end == due.end() ? error_code() : fault);
            }
            if (auto const parts = contents.next_merge(1000); fault && parts.contains(16))
                contents.part_read(16, fault);
            else if (!parts.empty())
                contents.merged({parts.begin()->first, parts.rbegin()->second.last}, 900, {});
            else if (auto const* const suspect = contents.next_probe())
                contents.part_read(suspect->first, fault);
            REQUIRE(contents.check_invariants() == 0);
        }
    };
    work(failure);
    CHECK(contents.parts().size() < 50);
    CHECK(contents.unreadable() == failure);
    CHECK(contents.removals().error() == failure);
    CHECK_FALSE(contents.removals().contains(backup_format::name_of({21, 21})));
    CHECK(contents.is_whole(100) == (failure == boost::system::errc::io_error));
    work({});
    CHECK_FALSE(contents.unreadable());
    CHECK(contents.is_whole(100));
    CHECK(contents.removals().empty());
}

TEST_CASE("backup: snapshots, restarts and outages do not shorten the history", "[standby][sim]")
{
    bool const is_tight = GENERATE(false, true);
    stepped s;
    s.options.snapshots.incremental.enabled = GENERATE(false, true);
    s.how.every = 500ms;
    s.how.keep_for = 20s;
    s.how.keep_bytes = is_tight ? 500 : s.how.keep_bytes;
    std::map<std::uint64_t, position> moments;
    for (int life = 0; life != 8; ++life) {
        REQUIRE_FALSE(s.open());
        REQUIRE_FALSE(s.back_up_to_bucket());
        for (int i = 0; i != 10; ++i) {
            s.bucket->fail_at = i >= 2 && i < 6 ? 1 : 0;
            s.bucket->fail_count = 1'000'000;
            auto const time = s.work(1);
            moments[time] = s.state->applied();
            s.snapshot();
        }
        s.run_for(1s);
        auto const status = s.copy->status();
        CHECK((status.shortened != 0) == is_tight);
        CHECK(status.last == s.state->applied());
        CHECK(s.from_bucket({.last = status.first}) == status.first);
        CHECK(s.from_bucket({.unix_ms = status.first_unix_ms}) == status.first);
        for (auto const& [time, at] : moments) {
            bool const is_kept =
                time >= status.first_unix_ms || (!is_tight && time + 20'000 >= s.now_ms());
            CHECK(s.from_bucket({.unix_ms = time}) == (is_kept ? at : 0));
        }
        error_code ec;
        auto backend = s.in_bucket();
        auto const ranges = list_backup(backend, ec);
        REQUIRE(ranges.size() == 1);
        CHECK(ranges[0].first_unix_ms == status.first_unix_ms);
        CHECK(s.from_bucket({.unix_ms = ranges[0].last_unix_ms}) == status.last);
        CHECK(std::ranges::count_if(list_unlocked(backend, ec),
                                    [](auto const& o) { return o.name.ends_with(".snap"); }) <= 5);
    }
    CHECK(s.copy->status().first > 30);
}

TEST_CASE("backup: a restore says when records of its time may be missing", "[standby][sim]")
{
    stepped s;
    s.how.part_bytes = 1; // Enough parts for a bisection.
    s.how.every = 1s;
    REQUIRE_FALSE(s.open());
    REQUIRE_FALSE(s.back_up());
    auto const early = s.work(2), late = s.work(150);
    REQUIRE_FALSE(s.reach());
    REQUIRE_FALSE(s.open());
    auto const unseen = s.work(1);
    REQUIRE_FALSE(s.back_up());
    REQUIRE_FALSE(s.restore_as("early", {.unix_ms = early}));
    CHECK(s.report.records.last == 2);
    CHECK_FALSE(s.report.next_is_undated);
    for (auto const time : {late, unseen}) {
        REQUIRE_FALSE(s.restore_as(std::to_string(time), {.unix_ms = time}));
        CHECK(s.report.records.last == 152);
        CHECK(s.report.next_is_undated);
    }
    REQUIRE(s.stored->objects.erase(backup_format::name_of({2, 2})) == 1);
    CHECK(s.restore_as("lost", {.unix_ms = early}) == errc::no_snapshot);
}

TEST_CASE("backup: a slow restore works while objects are merged and replaced", "[standby][sim]")
{
    bool const takes_snapshots = GENERATE(false, true);
    stepped s;
    s.how.every = 1s;
    REQUIRE_FALSE(s.open());
    REQUIRE_FALSE(s.back_up_to_bucket());
    for (int i = 0; i != 6; ++i) {
        s.snapshot();
        s.work(10);
    }
    auto const before = s.copy->status().last;
    int pauses = 0;
    s.bucket->before_read = [&](std::string const& key) {
        auto const o = s.bucket->objects.find(key);
        if (o == s.bucket->objects.end() || as_text(o->second.bytes).starts_with("PERDB"))
            return; // Only snapshots are slow.
        ++pauses;
        for (int i = 0; i != 5; ++i) {
            s.work(takes_snapshots ? 2 : 8);
            if (takes_snapshots)
                s.snapshot();
        }
    };
    CHECK(s.from_bucket() >= before);
    CHECK(pauses != 0);
    CHECK(s.report.damaged.empty());
    CHECK(s.report.unreadable.empty());
    CHECK_FALSE(s.reach()); // The restore has left it the lock.
}

TEST_CASE("backup: only a higher history takes a storage over", "[standby][sim]")
{
    stepped old, next;
    next.bucket = old.bucket;
    next.how.keep_for = 5s;
    REQUIRE_FALSE(old.open());
    REQUIRE_FALSE(old.back_up_to_bucket());
    old.execute(5, 1);
    old.snapshot();
    REQUIRE_FALSE(old.reach());
    auto backend = old.in_bucket();
    error_code ec;
    restore_backup(backend, "state", {.last = 2}, 7, ec, simulation::disk_files(next.disk()));
    REQUIRE_FALSE(next.open());
    next.execute(1, 2);
    CHECK(next.back_up_to_bucket() == errc::wrong_log);
    next.how.history = 2;
    REQUIRE_FALSE(next.open("stranger"));
    CHECK(next.back_up_to_bucket() == errc::wrong_log);
    old.work(1);
    CHECK_FALSE(old.reach());

    REQUIRE_FALSE(next.open());
    REQUIRE_FALSE(next.back_up_to_bucket());
    old.execute(1, 1);
    CHECK(old.reach() == errc::locked);
    CHECK(old.back_up_to_bucket() == errc::wrong_log);
    next.work(1);
    CHECK(next.from_bucket({.history = 1}) == 6);
    CHECK(list_backup(backend, ec).size() == 2);
    next.run_for(5s);
    CHECK(next.from_bucket({.history = 1}) == 0);
    CHECK(next.bucket->objects.size() == list_unlocked(backend, ec).size() + 1);
    CHECK(
        restore_backup(backend, "again", {}, 8, ec, simulation::disk_files(next.disk())).history ==
        2);
    REQUIRE_FALSE(next.open("again"));
    CHECK(next.state->state().values == std::vector<std::uint64_t>{1, 1, 2, 1});
}

TEST_CASE("backup: an interval costs two writes, and failed deletions are repeated",
          "[standby][sim]")
{
    stepped s;
    s.how.every = 1s;
    REQUIRE_FALSE(s.open());
    REQUIRE_FALSE(s.back_up_to_bucket());
    s.bucket->refuses_removals = true;
    s.work(50);
    CHECK(s.copy->status().cause == boost::system::errc::permission_denied);
    CHECK(s.copy->status().last >= 49);
    s.bucket->refuses_removals = false;
    s.run_for(20s);
    CHECK_FALSE(s.copy->status().cause);
    error_code ec;
    auto backend = s.in_bucket();
    CHECK(s.bucket->objects.size() == list_unlocked(backend, ec).size() + 1);

    auto const writes = s.bucket->version;
    s.work(300);
    s.run_for(2s);
    CHECK(s.bucket->version - writes <= 663); // Each merge takes three.
    auto const calls = s.bucket->calls;
    s.run_for(1min);
    CHECK(s.bucket->calls == calls);
}

TEST_CASE("backup: a restore checks the type, and the keys of snapshots", "[standby][sim]")
{
    stepped s;
    s.options.type = "cents/1";
    s.options.log.packing.encryption = std::make_shared<toy_keys>(std::uint8_t{9});
    s.options.encrypts_copies = true;
    s.how.keep_bytes = 0;
    auto const keys = s.options.log.packing;
    REQUIRE_FALSE(s.open());
    s.execute(2, 1);
    REQUIRE_FALSE(s.back_up());
    CHECK(s.restore_as("typed", {.packing = keys, .type = "euros/1"}) == errc::wrong_type);
    REQUIRE_FALSE(s.restore_as("typed", {.packing = keys, .type = "cents/1"}));
    s.snapshot();
    s.run_for(1s);
    REQUIRE(names(s.stored, "log-").empty());
    restore_point other;
    other.packing.encryption = std::make_shared<toy_keys>(std::uint8_t{8});
    CHECK(s.restore_as("keyed", other) == errc::wrong_key);
    CHECK_FALSE(s.restore_as("keyed", {.packing = keys}));
    s.options.type = "euros/1";
    CHECK(s.open("typed") == errc::wrong_type);
}

TEST_CASE("backup: a snapshot takes the place of a record that cannot be read", "[standby][sim]")
{
    stepped s;
    REQUIRE_FALSE(s.open());
    s.execute(1, 0x5a5a5a5a5a5a5a5a);
    s.execute(2, 1);
    auto const path = "state/log/" + wal_format::segment_name(1);
    auto const at = as_text(s.disk().contents(path)).find("ZZZZ");
    REQUIRE(at != std::string_view::npos);
    error_code ec;
    simulation::disk_files(s.disk())
        .open(path, open_mode::read_write, ec)
        .write_at(at, as_bytes(std::string_view("Y")), ec);
    REQUIRE_FALSE(s.back_up());
    CHECK(s.copy->status().first == 3);
    s.execute(1, 1);
    REQUIRE_FALSE(s.reach());
    CHECK(restore(s.stored).values == s.state->state().values);
}

TEST_CASE("backup: a part's size is checked before memory is taken for it", "[standby]")
{
    for (auto const size : {std::uint64_t{3} << 20, std::uint64_t{20} << 30}) {
        detail::backup_object zeros{
            [](std::uint64_t, std::span<std::byte> to, error_code&) { return to.size(); }};
        error_code ec;
        detail::backup_reading::check_large_part(zeros, size, ec);
        CHECK(ec == condition::corruption);
    }
    std::vector<std::byte> bytes(1'500'000, std::byte{1});
    byte_writer(bytes).u32(crc32c(bytes));
    detail::backup_storage_of storage((memory_backend()));
    error_code ec;
    storage.put("sound", bytes, ec);
    auto object = storage.find("sound", ec);
    detail::backup_reading::check_large_part(object, bytes.size(), ec);
    CHECK_FALSE(ec);
}

TEST_CASE("backup: the times of old commits grow coarse, but never early", "[standby]")
{
    constexpr position count = 100'000;
    detail::commit_times times;
    for (position at = 1; at <= count; ++at)
        times.committed(at, time_point() + std::chrono::milliseconds(20 * at), 20 * at);
    CHECK(times.of(1).last > 1);
    for (position at = 1; at <= count; at += 997)
        CHECK(times.of(at).unix_ms - 20 * at <= 20 * (count - at) / 512);
}

TEST_CASE("backup: the bytes of a manifest are those of the format's page", "[standby]")
{
    detail::backup_manifest m{.owner = "owner-5", .gap = 3, .snapshots = {{"a.snap", 9}}};
    m.state.log = {1, 2};
    auto const bytes = m.encode();
    auto const state = detail::manifest_format::encode(m.state);
    CHECK(hex(std::span(bytes).first(12)) == "50455244424b4d0a01000000");
    CHECK(hex(std::span(bytes).first(bytes.size() - 4).subspan(16 + state.size())) ==
          "00000000070000006f776e65722d35000300000000000000"
          "0100000006000000612e736e61700900000000000000");
    error_code ec;
    CHECK(detail::backup_manifest::decode(bytes, ec) == m);
    m.began_ms = 4;
    m.facts["a.snap"] = {10, 5, true};
    auto const newer = m.encode();
    CHECK(hex(std::span(newer).first(12)) == "50455244424b4d0a01000100");
    CHECK(hex(std::span(newer).first(newer.size() - 4).subspan(bytes.size() - 4)) ==
          "04000000000000000100000006000000612e736e61700a00000000000000050000000000000001");
    CHECK(detail::backup_manifest::decode(newer, ec) == m);
    m.clock.pauses = {{6, 7}};
    auto const paused = m.encode();
    CHECK(hex(std::span(paused).first(12)) == "50455244424b4d0a01000200");
    CHECK(hex(std::span(paused).first(paused.size() - 4).subspan(newer.size() - 4)) ==
          "0100000006000000000000000700000000000000");
    CHECK(detail::backup_manifest::decode(paused, ec) == m);
    for (std::size_t size = 0; size != bytes.size(); ++size) {
        detail::backup_manifest::decode(std::span(bytes).first(size), ec);
        CHECK(ec == condition::corruption);
    }
}

TEST_CASE("backup: a restore names a record that a clock has hidden by going back",
          "[standby][sim]")
{
    stepped s;
    REQUIRE_FALSE(s.open());
    REQUIRE_FALSE(s.back_up_to_bucket());
    auto const time = s.work(2);
    s.work(1);
    CHECK(s.from_bucket({.unix_ms = time}) == 2);
    CHECK(s.report.first_late == 0);
    s.clock_ms -= 30'000;
    s.work(1);
    CHECK(s.from_bucket({.unix_ms = time}) == 4);
    CHECK(s.report.first_late == 3);
}

TEST_CASE("backup: a restore does without a newest snapshot that it cannot read", "[standby][sim]")
{
    bool const incremental = GENERATE(false, true);
    machine m(1, 3000, incremental);
    auto const all = with_two_snapshots(m);
    auto const name = names(m.objects_, incremental ? ".pack" : ".snap").back();
    m.objects_->locked = false;
    blind_backend from{memory_backend(m.objects_), name};
    simulation::disk scratch;
    error_code ec;
    auto const done = restore_backup(from, "r", {}, 7, ec, simulation::disk_files(scratch));
    CHECK_FALSE(ec);
    CHECK(done.records.last == all.report.records.last);
    CHECK(done.unreadable == std::vector{name});
}

TEST_CASE("backup: a clock that is ahead expires no history, even across restarts",
          "[standby][sim]")
{
    constexpr std::uint64_t jump = 1'000'000'000;
    bool const is_running = GENERATE(false, true);
    bool const is_corrected = GENERATE(false, true);
    stepped s;
    s.how.every = 500ms;
    s.how.keep_for = 100s;
    REQUIRE_FALSE(s.open());
    REQUIRE_FALSE(s.back_up_to_bucket());
    auto const time = s.work(1);
    s.work_with_snapshots(3);
    if (!is_running)
        s.copy.reset();
    s.clock_ms += jump;
    for (int starts = 0; starts != 2; ++starts) {
        s.work(1);
        REQUIRE_FALSE(s.back_up_to_bucket());
    }
    s.clock_ms -= is_corrected ? jump : 0;
    s.run_for(80s);
    CHECK(s.from_bucket({.unix_ms = time}) == 1);
    s.run_for(30s);
    CHECK(s.from_bucket({.unix_ms = time}) == 0);
}

TEST_CASE("backup: a sender whose clock was behind expires no history early", "[standby][sim]")
{
    constexpr std::uint64_t jump = 1'000'000'000;
    stepped s;
    s.clock_ms += jump;
    s.how.every = 500ms;
    s.how.keep_for = 100s;
    REQUIRE_FALSE(s.open());
    REQUIRE_FALSE(s.back_up_to_bucket());
    s.work_with_snapshots(1);
    s.work(40);
    auto const promised = s.state->applied() - 1;
    for (bool const is_behind : {true, false}) {
        s.copy.reset();
        s.clock_ms = is_behind ? s.clock_ms - jump : s.clock_ms + jump;
        REQUIRE_FALSE(s.back_up_to_bucket());
        s.work_with_snapshots(1);
    }
    s.run_for(90s);
    CHECK(s.from_bucket({.last = promised}) == promised);
    s.run_for(20s);
    CHECK(s.from_bucket({.last = promised}) == 0);
}

TEST_CASE("backup: a snapshot that cannot be read stops no opening, and expires", "[standby][sim]")
{
    stepped s;
    s.options.snapshots.incremental.enabled = GENERATE(false, true);
    s.how.keep_for = 10s;
    REQUIRE_FALSE(s.open());
    REQUIRE_FALSE(s.back_up());
    s.work_with_snapshots(3);
    auto const name = names(s.stored, ".snap").at(GENERATE(0U, 2U));
    REQUIRE_FALSE(s.back_up_to(blind_backend{memory_backend(s.stored), name}));
    s.work_with_snapshots(2);
    CHECK(s.copy->status().cause == boost::system::errc::io_error);
    CHECK(s.stored->objects.contains(name));
    s.run_for(11s);
    CHECK_FALSE(s.copy->status().cause);
    CHECK_FALSE(s.stored->objects.contains(name));
    CHECK(restore(s.stored).values == s.state->state().values);
}

TEST_CASE("backup: a new snapshot replaces those whose stored pack is spoilt", "[standby][sim]")
{
    bool const is_lost = GENERATE(false, true);
    stepped s;
    s.options.snapshots.incremental = {.enabled = true, .chunk_size = 4096};
    s.how.keep_for = 0s;
    REQUIRE_FALSE(s.open());
    for (std::uint64_t i = 1; i != 5000; ++i)
        s.state->async_execute(i * 0x9e3779b97f4a7c15, [](error_code, std::uint64_t) {});
    s.work(1);
    REQUIRE_FALSE(s.back_up());
    s.work_with_snapshots(2);
    s.how.keep_for = 1min; // The spoilt snapshots stay until the end.
    REQUIRE_FALSE(s.back_up());
    auto const pack = names(s.stored, ".pack").at(0);
    s.stored->objects = with_damage(s.stored, {pack})->objects;
    if (is_lost)
        s.stored->objects.erase(pack);
    REQUIRE(restore(s.stored).error);
    s.work_with_snapshots(1);
    REQUIRE_FALSE(s.reach());
    CHECK(s.copy->status().failures != 0);
    CHECK_FALSE(s.copy->status().cause);
    CHECK(s.copy->status().first == s.state->applied());
    CHECK(restore(s.stored).values.size() == s.state->applied());
    s.work_with_snapshots(2);
    CHECK_FALSE(s.copy->status().cause);
    auto const r = restore(s.stored);
    CHECK(r.report.damaged.empty());
    CHECK(r.values.size() == s.state->applied());
}

TEST_CASE("backup: at its limit, an older history loses its oldest part first", "[standby][sim]")
{
    stepped s;
    REQUIRE_FALSE(s.open());
    REQUIRE_FALSE(s.back_up());
    s.work_with_snapshots(4);
    s.how.keep_bytes = 0;
    for (auto const& name : names(s.stored, "log-"))
        s.how.keep_bytes += s.stored->objects.at(name).bytes->size();
    REQUIRE_FALSE(s.restore_as("next", {.last = 2}));
    REQUIRE_FALSE(s.open("next"));
    s.how.history = 2;
    REQUIRE_FALSE(s.back_up());
    s.work(1);
    CHECK(s.copy->status().shortened != 0);
    CHECK(restore(s.stored, {.last = 1, .history = 1}).error == errc::no_snapshot);
    CHECK(restore(s.stored, {.history = 1}).values.size() == 8);
}

TEST_CASE("backup: uploads that fail at any call leave a bounded rest", "[standby]")
{
    auto const bucket = std::make_shared<test::object_store>();
    bucket->after_effect = GENERATE(false, true);
    bucket->fail_count = 1000;
    detail::backup_storage_of storage(
        object_backend<test::local_client>(test::local_client(bucket), {.part_bytes = 8}));
    auto const bytes = as_bytes(std::string_view("12345678"));
    error_code ec;
    storage.open(ec);
    storage.begin_file("slow", ec);
    storage.append_to_file(bytes, ec);
    for (std::uint64_t i = 0; i != 1000; ++i) {
        bucket->fail_at = i % 2 == 0 ? 0 : bucket->calls + 1 + i / 2 % 2;
        storage.put("a", bytes, ec);
        if (!ec)
            storage.remove_one("a", ec);
    }
    bucket->fail_at = 0;
    storage.end_file(ec);
    REQUIRE_FALSE(ec);
    std::vector<std::byte> read(bytes.size());
    CHECK(storage.find("slow", ec).read_at(0, read, ec) == bytes.size());
    CHECK(decode_object_catalogue(bucket->objects.at("catalogue").bytes, ec).pending.size() < 70);
    CHECK(bucket->objects.size() < 70);
}

TEST_CASE("backup: a repeated object does not hide that its name is not durable", "[standby]")
{
    struct unsyncing_files : simulation::disk_files {
        error_code const* fault;
        void sync_directory(std::string const&, error_code& ec) const { ec = *fault; }
    };
    simulation::disk disk;
    error_code ec, fault;
    detail::backup_storage_of storage(
        directory_backend(unsyncing_files{simulation::disk_files(disk), &fault}, "b"));
    storage.open(ec);
    for (bool const fails : {true, true, false}) {
        fault = fails ? make_error_code(boost::system::errc::io_error) : error_code();
        storage.put("a", as_bytes(std::string_view("a")), ec);
        CHECK(ec == fault);
    }
}

TEST_CASE("backup: a new key brings a new copy of a database, and failures slow that down",
          "[standby][sim]")
{
    struct rotating_keys final : snapshot_keys {
        std::uint32_t newest = 1, known = 1;
        detail::keys_of_log inner{std::make_shared<toy_keys>(std::uint8_t{9})};

        std::uint32_t key_id() const noexcept override { return newest; }
        std::unique_ptr<snapshot_cipher> cipher_for(std::uint32_t id, hash128 log,
                                                    hash128 salt) const override
        {
            return id <= known ? inner.cipher_for(id, log, salt) : nullptr;
        }
    };
    auto const keys = std::make_shared<rotating_keys>();
    int failures = 0;
    stepped s;
    s.how.every = 1s;
    s.options.directory = "state";
    s.options.snapshots.keys = keys;
    s.options.snapshots.encrypts = true;
    s.options.on_event = [&](durable_event const& e) {
        failures += e.kind == durable_event_kind::snapshot_failed ? 1 : 0;
    };
    basic_durable<database_model::table, database_model::insert, simulation::world> state(
        s.world(), s.options);
    REQUIRE_FALSE(s.wait([&](auto done) { state.async_open(done); }));
    REQUIRE_FALSE(s.wait([&](auto done) { state.async_execute(database_model::insert{1}, done); }));
    basic_backup<simulation::world> copy(s.world(), state, memory_backend(s.stored), s.how);
    REQUIRE_FALSE(s.wait([&](auto done) { copy.async_open(done); }));
    s.run_for(10s);
    REQUIRE(names(s.stored, ".snap").size() == 1);
    keys->newest = 2;
    s.run_for(120s);
    CHECK(copy.status().cause == errc::wrong_key);
    CHECK(failures > 3);
    CHECK(failures < 20);
    keys->known = 2;
    s.run_for(120s);
    CHECK_FALSE(copy.status().cause);
    CHECK(names(s.stored, ".snap").size() == 2);
}
