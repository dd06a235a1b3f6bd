// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_BACKUP_BACKUPS_HPP
#define PERDURE_TESTS_BACKUP_BACKUPS_HPP

#include "standby/machines.hpp"
#include "support/local_objects.hpp"
#include "support/temporary_directory.hpp"
#include <perdure/backup.hpp>
#include <perdure/simulation/disk_files.hpp>
#include <perdure/snapshot/faulty_backend.hpp>
#include <perdure/snapshot/memory_backend.hpp>
#include <perdure/snapshot/object_backend.hpp>

#include <boost/asio/io_context.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

/// States with a backup, and what the tests do with the backup's storage.
namespace backup_fixtures {

using namespace standby_machines;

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

inline restored restore(objects const& from, restore_point const& to = {},
                        backend_faults faults = {}, std::string const& name = "state")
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

inline bool counts(std::vector<std::uint64_t> const& values)
{
    for (std::size_t i = 0; i != values.size(); ++i)
        if (values[i] != i + 1)
            return false;
    return true;
}

/// Those of the objects whose names contain `text`, the oldest first.
inline std::vector<std::string> names(objects const& of, std::string const& text)
{
    std::vector<std::string> all;
    for (auto const& [name, entry] : of->objects)
        if (name.find(text) != name.npos)
            all.push_back(name);
    return all;
}

/// restorable_range::follows_loss of each range.
inline std::vector<bool> losses_in(objects const& stored)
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
inline objects with_damage(objects const& sound, std::vector<std::string> const& damaged)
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
inline restored with_two_snapshots(machine& m)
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

/// A state and its backup, which do only what the test says.
class stepped {
public:
    using state_type = basic_durable<journal, std::uint64_t, simulation::world>;

    explicit stepped(simulation::options const& machine = {}) : cluster_(1, machine)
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
    /// Ends the process without releasing the lock in `bucket`.
    void kill(bool with_reboot)
    {
        bucket->fail_count = 1'000'000;
        bucket->fail_at = bucket->calls + 1;
        close();
        if (with_reboot) {
            cluster_.crash("a");
            cluster_.restart("a");
        }
        run_for(100ms);
        bucket->fail_at = 0;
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
        return {test::local_client(bucket), {.take_over = takes_over}};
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
    std::string problems() const { return kinds_of(state->problems()); }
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
    simulation::cluster cluster_;

public:
    std::uint64_t clock_ms = 1'000'000; ///< The wall clock at the start.
    bool takes_over = true;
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

} // namespace backup_fixtures

#endif
