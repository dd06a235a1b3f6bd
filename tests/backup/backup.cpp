// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "backup/backups.hpp"
#include "support/hex.hpp"
#include "support/local_objects.hpp"
#include "support/model_database.hpp"
#include "support/temporary_directory.hpp"
#include <perdure/backup/detail/backup_contents.hpp>
#include <perdure/backup/detail/backup_core.hpp>
#include <perdure/backup/detail/backup_manifest.hpp>
#include <perdure/backup/detail/commit_times.hpp>
#include <perdure/backup/detail/lease_watch.hpp>
#include <perdure/simulation/disk_files.hpp>
#include <perdure/snapshot/detail/store/writer.hpp>
#include <perdure/snapshot/directory_backend.hpp>
#include <perdure/snapshot/faulty_backend.hpp>
#include <perdure/snapshot/memory_backend.hpp>
#include <perdure/snapshot/object_backend.hpp>
#include <perdure/world/detail/small_file.hpp>

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <future>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <stdexcept>
#include <string>
#include <vector>

using namespace backup_fixtures;

TEST_CASE("backup: the bytes of a part are those of the format's page", "[standby]")
{
    std::vector<std::byte> part(detail::backup_format::header_bytes +
                                detail::backup_format::group_bytes);
    byte_writer w(part);
    w.sized_text("hello");
    w.sized_text("log");
    detail::backup_format::finish(part, {0x1122334455667788, 0x99aabbccddeeff00}, 7,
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
            CHECK(detail::backup_format::range_of(name)->last >= r.report.snapshots.at(0));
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

TEST_CASE("backup: a damaged part is reported, and the others are merged", "[standby][sim]")
{
    enum fate : std::uint8_t { lasts, passes, replaced_by_snapshot };
    auto const damage = GENERATE(lasts, passes, replaced_by_snapshot);
    CAPTURE(int{damage});
    machine m(1, damage == replaced_by_snapshot ? 120'000 : 0); // It follows the first merge.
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

TEST_CASE("backup: a snapshot that rots before or during its upload is not stored",
          "[standby][sim]")
{
    bool const is_incremental = GENERATE(false, true);
    auto const place = GENERATE(as<std::string>(), "header", "middle", "end");
    // The bit flips after each event, until the backup no longer notices it.
    int events = 0;
    for (bool is_noticed = true; is_noticed; ++events) {
        CAPTURE(is_incremental, place, events);
        simulation::cluster cluster(1);
        cluster.add("a", [](simulation::world const&) {});
        auto const w = cluster.world_of("a");
        durable_options options{.directory = "state"};
        options.snapshots.incremental.enabled = is_incremental;
        basic_durable<journal, std::uint64_t, simulation::world> state(w, options);
        state.async_open([](error_code ec, durable_report const&) { CHECK(!ec); });
        cluster.run_for(1s);
        for (std::uint64_t i = 1; i <= 1000; ++i)
            state.async_execute(i, [](error_code, std::uint64_t) {});
        cluster.run_for(1s);
        state.async_snapshot([](error_code ec, snapshot_info const&) { CHECK(!ec); });
        cluster.run_for(1s);

        auto const stored = std::make_shared<memory_objects>();
        basic_backup<simulation::world> copy(w, state, memory_backend(stored));
        copy.async_open([](error_code failed) { CHECK(!failed); });
        int left = events;
        REQUIRE(cluster.run_until([&] { return left-- == 0; }, 5s));
        error_code ec;
        auto const file =
            std::ranges::max(simulation::disk_files(cluster.disk("a")).list("state/snapshots", ec),
                             {}, &directory_entry::size);
        cluster.disk("a").flip(
            "state/snapshots/" + file.name,
            place == "header" ? 20 : file.size - (place == "end" ? 10 : file.size / 2));
        cluster.run_for(5s);
        is_noticed = copy.status().cause == condition::corruption && copy.status().failures > 0;
        auto const r = restore(stored);
        CHECK_FALSE(r.error);
        CHECK(r.report.damaged.empty());
        CHECK(r.values.size() == 1000);
    }
    CAPTURE(is_incremental, place);
    CHECK(events > 2);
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

TEST_CASE("backup: without a manifest, a directory that went back is refused, however it grows",
          "[standby][sim]")
{
    stepped s;
    REQUIRE_FALSE(s.open());
    s.execute(5, 1);
    REQUIRE_FALSE(s.back_up());
    s.copy_directory("state", "image");
    s.execute(5, 1);
    REQUIRE_FALSE(s.reach());
    REQUIRE_FALSE(s.open("image"));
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

TEST_CASE("backup: with an encrypted log, no file and no object holds the state as plain text",
          "[standby][sim]")
{
    constexpr std::uint64_t secret = 0x5a5a5a5a5a5a5a5a;
    stepped s;
    s.options.log.packing.encryption = std::make_shared<toy_keys>(std::uint8_t{9});
    if (GENERATE(false, true))
        s.options.encrypts_copies = false;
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
    auto const stuck = detail::backup_format::name_of({20, 20});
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
    CHECK_FALSE(contents.removals().contains(detail::backup_format::name_of({21, 21})));
    CHECK(contents.is_whole(100) == (failure == boost::system::errc::io_error));
    work({});
    CHECK_FALSE(contents.unreadable());
    CHECK(contents.is_whole(100));
    CHECK(contents.removals().empty());
}

TEST_CASE("backup: without keep_for, only two snapshots and their records stay", "[standby][sim]")
{
    bool const keeps_history = GENERATE(false, true);
    stepped s;
    s.how.keep_for = keeps_history ? backup_options().keep_for : 0s;
    REQUIRE_FALSE(s.open());
    REQUIRE_FALSE(s.back_up());
    s.work_with_snapshots(6);
    CHECK(restore(s.stored).values == s.state->state().values);
    CHECK((names(s.stored, ".snap").size() == 2) != keeps_history);
    CHECK(restore(s.stored, {.last = 1}).error.failed() != keeps_history);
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
        CHECK(s.problems() == (is_tight ? "backup_shortened" : ""));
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

TEST_CASE("backup: only a higher history takes a storage over", "[standby][sim]")
{
    stepped old, next;
    next.bucket = old.bucket;
    next.how.keep_for = 5s;
    old.bucket->quotes_tags = GENERATE(false, true);
    old.bucket->ignores_conditions = GENERATE(false, true);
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
    CHECK(old.problems() == (old.bucket->ignores_conditions ? "backup_unfenced" : ""));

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
    CHECK(s.bucket->calls == calls + 2); // Each renews the lease.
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
    m.has_journal = true;
    m.state.type = "t";
    auto const marked = m.encode();
    CHECK(hex(std::span(marked).first(12)) == "50455244424b4d0a01000300");
    CHECK(hex(std::span(marked).last(10).first(6)) == "010100000074");
    CHECK(as_text(marked).contains("in a journal, which needs perdure 0.9"));
    CHECK(detail::backup_manifest::decode(marked, ec) == m);
    for (std::size_t size = 0; size != bytes.size(); ++size) {
        detail::backup_manifest::decode(std::span(bytes).first(size), ec);
        CHECK(ec == condition::corruption);
    }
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
    CHECK(
        detail::decode_object_catalogue(bucket->objects.at("catalogue").bytes, ec).pending.size() <
        70);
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

namespace {

/// A second state on the machine, with the same backup settings.
struct staging {
    explicit staging(stepped& production, std::string const& directory = "clone")
        : state(production.world(), {.directory = directory}),
          copy(production.world(), state, production.in_bucket(), production.how)
    {
        REQUIRE_FALSE(production.wait([&](auto done) { state.async_open(done); }));
        opened = production.wait([&](auto done) { copy.async_open(done); });
    }
    stepped::state_type state;
    basic_backup<simulation::world> copy;
    error_code opened;
};

struct slow_backend : memory_backend {
    simulation::world world;
    int milliseconds = 10'000; ///< For each object, if a read takes a millisecond.

    upload create(std::string const& name, error_code& ec)
    {
        // A simulated job lasts as long as its file operations.
        for (int i = 0; i != milliseconds; ++i)
            world.blocking_files().list("state/log", ec);
        return memory_backend::create(name, ec);
    }
};

/// A state with one command in its bucket, which it has locked without take_over.
void begin_in_bucket(stepped& s)
{
    s.takes_over = false;
    s.how.every = 1s;
    REQUIRE_FALSE(s.open());
    s.execute(1, 1);
    REQUIRE_FALSE(s.back_up_to_bucket());
}

/// Starts the service again, and does not wait for its backup's first upload.
error_code start_again(stepped& s, std::string const& directory = "state")
{
    REQUIRE_FALSE(s.open(directory));
    s.copy.emplace(s.world(), *s.state, s.in_bucket(), s.how);
    return s.wait([&](auto done) { s.copy->async_open(done); });
}

detail::object_catalogue catalogue_of(stepped const& s)
{
    error_code ec;
    return detail::decode_object_catalogue(s.bucket->objects.at("catalogue").bytes, ec);
}

std::string text_of_problem(stepped const& s)
{
    auto const all = s.state->problems();
    return all.size() == 1 ? all[0].text : kinds_of(all);
}

} // namespace

TEST_CASE("backup: after a reboot or a move, the owner waits until its lease expires",
          "[standby][sim]")
{
    std::string const directory = GENERATE("state", "moved");
    auto const life = GENERATE(95s, 19s, 1s); // Its observation survives its restarts.
    CAPTURE(directory, life.count());
    stepped s;
    begin_in_bucket(s);
    s.kill(directory == "state");
    s.copy_directory("state", "moved");
    auto const dead = catalogue_of(s);
    auto const began = s.now_ms();
    auto const opened = directory == "moved" ? errc::locked : error_code();
    REQUIRE(start_again(s, directory) == opened);
    s.execute(1, 2);
    CHECK_THAT(text_of_problem(s), Catch::Contains("waits until the lock"));
    for (auto started = began; catalogue_of(s) == dead && s.now_ms() - began < 120'000;) {
        if (s.now_ms() - started >= static_cast<std::uint64_t>(life / 1ms)) {
            s.close();
            s.run_for(4s);
            started = s.now_ms();
            auto const ec = start_again(s, directory);
            REQUIRE(ec == (catalogue_of(s) == dead ? opened : error_code()));
        }
        s.run_for(200ms);
    }
    CHECK(s.now_ms() - began >= 90'000);
    CHECK(s.now_ms() - began < 100'000);
    CHECK_FALSE(s.reach());
    CHECK(s.problems().empty());
    CHECK(s.from_bucket() == 2);

    s.kill(false); // The finished observation does not count against the next start.
    REQUIRE_FALSE(start_again(s, directory));
    CHECK_FALSE(s.reach());
}

TEST_CASE("backup: a close does not wait for a lock", "[standby][sim]")
{
    stepped s;
    begin_in_bucket(s);
    s.kill(true);
    s.copy_directory("state", "moved");
    start_again(s, GENERATE("state", "moved"));
    bool is_closed = false;
    s.state->async_close([&](error_code ec) { is_closed = !ec; });
    s.run_for(300ms);
    CHECK(is_closed);
}

TEST_CASE("backup: a copy never writes while its original lives, nor afterwards", "[standby][sim]")
{
    auto const sign =
        GENERATE(as<std::string>(), "renewal", "command", "stop", "renewal after an outage");
    CAPTURE(sign);
    stepped s;
    begin_in_bucket(s);
    s.copy_directory("state", "clone");
    std::optional<staging> clone(s);
    CHECK(clone->opened == errc::locked);
    REQUIRE_FALSE(s.wait([&](auto done) { clone->state.async_execute(std::uint64_t{7}, done); }));
    if (sign == "command")
        s.execute(1, 1);
    if (sign == "stop")
        s.close();
    if (sign == "renewal after an outage") {
        s.bucket->fail_count = 1'000'000;
        s.bucket->fail_at = 1;
        s.run_for(5min);
        s.bucket->fail_at = 0;
    }
    s.run_for(36s);
    CHECK_THAT(clone->copy.status().cause.what(), Catch::Contains("another copy"));
    CHECK(kinds_of(clone->state.problems()) == "backup_failed");

    s.close();
    REQUIRE(catalogue_of(s).owner == 0);
    auto const version = s.bucket->version;
    clone.reset();
    s.run_for(1s);
    clone.emplace(s);
    CHECK(clone->opened == (sign == "command" ? errc::wrong_log : errc::locked));
    s.run_for(3min);
    CHECK(s.bucket->version == version);
    if (sign == "command")
        return;

    for (bool const takes_over : {true, false}) { // The operator decides, once.
        clone.reset();
        s.run_for(1s);
        s.takes_over = takes_over;
        clone.emplace(s);
        CHECK_FALSE(clone->opened);
        s.run_for(2s);
        CHECK(s.from_bucket() == 2);
    }
}

TEST_CASE("backup: a directory that finds its copy's records forks, and both continue",
          "[standby][sim]")
{
    auto const copy = GENERATE(as<std::string>(), "stops", "is killed", "has fewer", "was running");
    CAPTURE(copy);
    stepped s;
    s.how.keep_for = 5s;
    begin_in_bucket(s);
    if (copy != "was running") // Otherwise only the records show the difference.
        s.close();
    s.copy_directory("state", "clone");
    if (copy == "has fewer")
        REQUIRE_FALSE(s.open());
    s.copy.reset();
    if (s.state)
        s.execute(3, 1);
    REQUIRE_FALSE(start_again(s, "clone"));
    s.execute(1, 7);
    REQUIRE_FALSE(s.reach());
    CHECK(s.problems().empty());
    if (copy == "is killed")
        s.kill(false);

    auto const values_of = [&](std::uint32_t history) {
        auto backend = s.in_bucket();
        auto const name = "restored " + std::to_string(s.now_ms());
        error_code ec;
        restore_backup(backend, name, {.history = history}, 7, ec,
                       simulation::disk_files(s.disk()));
        REQUIRE_FALSE(ec);
        REQUIRE_FALSE(s.open(name));
        return s.state->state().values;
    };
    auto const work_in = [&](std::string const& directory) {
        start_again(s, directory);
        s.run_for(100s); // A dead holder's lock expires.
        s.execute(1, 2);
        CHECK_FALSE(s.reach());
        return s.state->state().values;
    };
    for (int round = 0; round != 2; ++round) {
        auto const original = work_in("state");
        CHECK(s.problems() == "backup_forked");
        auto const other = work_in("clone");
        CHECK(s.problems() == "backup_forked");
        CHECK(values_of(1) == other);
        CHECK(values_of(2) == original);
    }
    auto backend = s.in_bucket();
    error_code ec;
    restore_backup(backend, "any", {}, 7, ec, simulation::disk_files(s.disk()));
    CHECK(ec == errc::wrong_log);
    CHECK_THAT(ec.what(), Catch::Contains("histories 1 to 2"));

    s.how.history = 3; // The operator decides.
    auto const original = work_in("state");
    CHECK(s.problems().empty());
    CHECK(values_of(0) == original);
    CHECK(s.from_bucket({.history = 1}) == 0);
    s.how.history = 1;
    CHECK(start_again(s, "clone") == errc::wrong_log);
}

TEST_CASE("backup: a directory whose copy holds the lock forks, and they take turns",
          "[standby][sim]")
{
    auto const copy = GENERATE(as<std::string>(), "has written", "is idle", "takes over");
    CAPTURE(copy);
    stepped s;
    begin_in_bucket(s);
    s.close();
    s.copy_directory("state", "clone");
    std::optional<staging> clone;
    auto const test = [&] {
        REQUIRE_FALSE(
            s.wait([&](auto done) { clone->state.async_execute(std::uint64_t{7}, done); }));
        s.run_for(2s);
    };
    if (copy == "takes over")
        REQUIRE_FALSE(start_again(s));
    s.takes_over = copy == "takes over";
    clone.emplace(s);
    s.takes_over = false;
    REQUIRE_FALSE(clone->opened);
    if (copy == "has written")
        test();
    if (copy != "takes over")
        CHECK(start_again(s) == errc::locked);
    for (position last = 2; last != 5; ++last) {
        s.execute(1, 2);
        test();
        s.run_for(130s);
        CHECK(s.from_bucket() == 0);
        CHECK(s.from_bucket({.history = 1}) == clone->state.applied());
        CHECK(s.from_bucket({.history = 2}) == last);
    }
    CHECK_THAT(s.problems(), Catch::Contains("backup_forked"));
    CHECK_THAT(kinds_of(clone->state.problems()), Catch::Contains("backup_forked"));

    clone.reset();
    s.run_for(70s);
    CHECK(s.problems() == "backup_forked");
}

TEST_CASE("backup: a fork shows at once in a directory that the copy has locked", "[standby][sim]")
{
    stepped s;
    auto const storage = [&] {
        return directory_backend(simulation::disk_files(s.disk()), "backup");
    };
    auto const restored = [&](std::uint32_t history) {
        simulation::disk scratch;
        auto from = storage();
        error_code ec;
        auto const report =
            restore_backup(from, "r", {.history = history}, 7, ec, simulation::disk_files(scratch));
        return ec ? 0 : report.records.last;
    };
    REQUIRE_FALSE(s.open());
    s.execute(1, 1);
    REQUIRE_FALSE(s.back_up_to(storage()));
    s.close();
    s.copy_directory("state", "clone");
    {
        stepped::state_type clone(s.world(), {.directory = "clone"});
        REQUIRE_FALSE(s.wait([&](auto done) { clone.async_open(done); }));
        basic_backup<simulation::world> copy(s.world(), clone, storage(), s.how);
        REQUIRE_FALSE(s.wait([&](auto done) { copy.async_open(done); }));
        REQUIRE_FALSE(s.wait([&](auto done) { clone.async_execute(std::uint64_t{7}, done); }));
        s.run_for(1s);
        REQUIRE(restored(0) == 2);
        REQUIRE_FALSE(s.open());
        CHECK(s.back_up_to(storage()) == errc::locked);
        s.execute(2, 2);
        s.run_for(20s);
        CHECK(restored(0) == 0);
        CHECK_THAT(s.problems(), Catch::Contains("backup_forked"));
    }
    s.run_for(10s);
    CHECK(restored(1) == 2);
    CHECK(restored(2) == 3);
}

TEST_CASE("backup: a copy that lacks records of the run that it was taken from does not fork",
          "[standby][sim]")
{
    stepped s;
    begin_in_bucket(s);
    s.copy_directory("state", "clone");
    s.execute(1, 1);
    REQUIRE_FALSE(s.reach());
    if (GENERATE(false, true)) // The copy does not know this holder.
        REQUIRE_FALSE(start_again(s));
    else
        s.close();
    staging const clone(s);
    CHECK(clone.opened == errc::wrong_log);
    s.run_for(2min);
    CHECK(s.from_bucket() == 2);
}

TEST_CASE("backup: a writer that a restore has stopped does not fork", "[standby][sim]")
{
    stepped s;
    begin_in_bucket(s);
    auto backend = s.in_bucket();
    error_code ec;
    restore_backup(backend, "clone", {.continues_backup = true}, 7, ec,
                   simulation::disk_files(s.disk()));
    staging const successor(s);
    REQUIRE_FALSE(successor.opened);
    s.execute(1, 1);
    s.run_for(3min);
    CHECK(s.reach() == errc::wrong_log);
    CHECK(s.from_bucket() == 1);
    CHECK(successor.state.problems().empty());
}

TEST_CASE("backup: a primary that a standby has replaced does not fork", "[standby][sim]")
{
    stepped s;
    begin_in_bucket(s);
    s.close();
    s.copy_directory("state", "promoted");
    detail::epoch_history epochs;
    epochs.begin({.number = 2, .primary = 2, .life = 1, .first = 2});
    auto const file = detail::standby_format::encode_file(epochs);
    s.disk().put("promoted/epochs", std::string(as_text(file)));
    REQUIRE_FALSE(start_again(s, "promoted"));
    s.execute(1, 2);
    REQUIRE_FALSE(s.reach());
    CHECK(start_again(s) == errc::wrong_log);
    CHECK(s.from_bucket() == 2);
}

TEST_CASE("backup: a lock without a lease goes only to the same host and path", "[standby][sim]")
{
    bool const is_released_version = GENERATE(false, true);
    stepped s;
    s.bucket->ignores_conditions = !is_released_version;
    begin_in_bucket(s);
    auto const calls = s.bucket->calls;
    s.run_for(1min);
    CHECK((s.bucket->calls == calls) == s.bucket->ignores_conditions);
    s.kill(true);
    auto lock = catalogue_of(s);
    CHECK(std::exchange(lock.lease_seconds, 0) == (is_released_version ? 90 : 0));
    s.bucket->objects.at("catalogue").bytes = detail::encode_object_catalogue(lock);
    s.copy_directory("state", "clone");
    CHECK(start_again(s, "clone") == errc::locked);
    CHECK_FALSE(start_again(s));
    CHECK_FALSE(s.reach());
}

TEST_CASE("backup: a renewal between the last look and the takeover keeps the lock", "[standby]")
{
    auto const bucket = std::make_shared<test::object_store>();
    detail::backup_storage_of holder((object_backend(test::local_client(bucket)))),
        waiter((object_backend(test::local_client(bucket))));
    error_code ec;
    holder.open(ec);
    for (bool const renews : {true, false}) {
        waiter.list(ec);
        auto const seen = waiter.lock(ec);
        waiter.may_replace(seen.holder, seen.revision);
        if (renews)
            holder.renew(ec);
        waiter.open(ec);
        CHECK(ec == (renews ? errc::locked : error_code()));
    }
}

TEST_CASE("backup: a long round gets renewals beside it, and a short one none", "[standby]")
{
    detail::backup_core core((backup_options()));
    time_point now{};
    REQUIRE_FALSE(core.open());
    core.on_inspected({}, {});
    REQUIRE(core.step(now, 0).claim);
    core.on_claimed(true);
    std::vector<int> renewals;
    for (int second = 0; second != 70; ++second, now += 1s) {
        auto const e = core.step(now, 0);
        if (e.renew)
            renewals.push_back(second);
        if (e.round && second < 20)
            core.on_round({}, {.has_renewed = e.round->renews});
    }
    CHECK(renewals == std::vector{30, 40, 50, 60});
}

TEST_CASE("backup: a watch counts only the silence that it has seen", "[standby]")
{
    detail::lease_watch watch;
    time_point const start{};
    watch.on_look(7, 3, start, 1000);
    watch.on_look(7, 3, start + 5s, 900'000'000); // The wall clock does not count while it runs.
    watch.on_failure();
    watch.on_look(7, 3, start + 25s, 2000);
    CHECK(watch.encode() == "7 3 5000 2000\n");
    for (auto const& [unix_ms, line] : {std::pair(1000U, "7 3 5000 1000\n"),
                                        {4000U, "7 3 7000 4000\n"},
                                        {900'000U, "7 3 35000 900000\n"}}) {
        auto restarted = detail::lease_watch::decode(watch.encode()).value();
        restarted.on_look(7, 3, start, unix_ms);
        CHECK(restarted.encode() == line);
    }
    watch.on_look(7, 4, start + 30s, 3000);
    CHECK(watch.encode() == "copy\n");
    CHECK(detail::lease_watch::decode("copy\n").value().is_alive());
    for (auto const* const text : {"", "copy", "7 3 5\n", "7 3 5 -1\n", "0 0 0 0\n", "7 3 5 1 2\n"})
        CHECK_FALSE(detail::lease_watch::decode(text));
}

TEST_CASE("backup: a close sends the rest, or reports it", "[standby][sim]")
{
    auto const storage = GENERATE(as<std::string>(), "works", "is opening", "fails now",
                                  "is known to be away", "is silent", "is another's");
    CAPTURE(storage);
    std::vector<durable_event> events;
    simulation::options machine;
    machine.disk.read_min = 1ms;
    stepped s(machine);
    s.options.on_event = [&](durable_event const& e) { events.push_back(e); };
    begin_in_bucket(s);
    s.how.every = 1h;
    REQUIRE_FALSE(s.back_up_to_bucket());
    s.execute(5, 1);
    s.bucket->fail_count = 1'000'000;
    s.bucket->fail_at = storage == "fails now" || storage == "is known to be away" ? 1 : 0;
    if (storage == "is known to be away")
        CHECK(s.reach() == errc::timed_out);
    if (storage == "is silent")
        s.copy.emplace(s.world(), *s.state, slow_backend{memory_backend(s.stored), s.world()},
                       s.how);
    if (storage == "is opening")
        s.copy.emplace(s.world(), *s.state, s.in_bucket(), s.how);
    if (storage == "is opening" || storage == "is silent")
        s.copy->async_open([](error_code) {});
    if (storage == "is another's") {
        s.takes_over = true;
        error_code ec;
        s.in_bucket().open(ec);
    }
    auto const calls = s.bucket->calls;
    std::optional<error_code> closed;
    s.state->async_close([&](error_code ec) { closed = ec; });
    s.run_for(storage == "is silent" ? 3900ms : 300ms);
    if (storage ==
        "is silent") { // A simulated log closes after the job, because both share a thread.
        CHECK(events.empty());
        s.run_for(200ms);
        CHECK(events.size() == 1);
        s.run_for(1min);
    }
    CHECK(closed == error_code());
    if (storage == "works" || storage == "is opening") {
        CHECK(events.empty());
        CHECK_FALSE(s.copy->status().cause);
        CHECK_FALSE(s.reach());
        CHECK(catalogue_of(s).owner == 0);
        CHECK(s.from_bucket() == 6);
        return;
    }
    if (storage == "is known to be away")
        CHECK(s.bucket->calls <= calls + 1); // It only tries to release the lock.
    REQUIRE(events.size() == 1);
    CHECK(events[0].kind == durable_event_kind::backup_incomplete);
    CHECK(events[0].at == (storage == "is silent" ? 1 : 2));
    CHECK(events[0].cause);
    CHECK(events[0].detail == "it may lack the commands up to position 6");
    CHECK(s.copy->status().cause);
}

TEST_CASE("backup: a close ends whatever is destroyed meanwhile", "[standby][sim]")
{
    bool const is_state = GENERATE(false, true);
    for (auto time = 0us; time < 20ms; time = 2 * time + 10us) {
        stepped s;
        begin_in_bucket(s);
        s.execute(5, 1);
        bool has_ended = false;
        s.state->async_close([&](error_code) { has_ended = true; });
        s.run_for(time);
        is_state ? s.state.reset() : s.copy.reset();
        s.run_for(1s);
        CHECK(has_ended);
        CHECK(catalogue_of(s).owner == 0);
    }
}

TEST_CASE("backup: its hold ends at keep_bytes before it opens, and when space is short",
          "[standby][sim]")
{
    auto const limit = GENERATE(as<std::string>(), "none", "keep_bytes", "disk");
    bool const has_opened = GENERATE(false, true);
    CAPTURE(limit, has_opened);
    simulation::options machine;
    machine.disk.capacity = limit == "disk" ? 500'000 : machine.disk.capacity;
    stepped s(machine);
    s.options.snapshot_every_bytes = GENERATE(0U, 4000U);
    s.how.part_bytes = 1000;
    begin_in_bucket(s);
    s.how.keep_bytes = limit == "keep_bytes" ? 200'000 : s.how.keep_bytes;
    REQUIRE_FALSE(s.back_up_to_bucket());
    s.bucket->fail_count = 1'000'000;
    s.bucket->fail_at = 1;
    if (!has_opened)
        CHECK(s.back_up_to_bucket() == boost::system::errc::timed_out);
    std::uint64_t most = 0;
    for (int i = 0; i != 30; ++i) {
        s.execute(60, 1);
        s.wait([&](auto done) { s.state->async_snapshot(done); });
        most = std::max(most, s.disk().taken());
    }
    bool const has_gap = limit == "disk" || (limit == "keep_bytes" && !has_opened);
    CAPTURE(most);
    CHECK((most > 400'000) != has_gap);
    s.bucket->fail_at = 0;
    s.run_for(5s);
    CHECK_FALSE(s.reach());
    CHECK(s.from_bucket() == 1801);
    CHECK(s.from_bucket({.last = 1}) == 1);
    CHECK((s.from_bucket({.last = 500}) == 0) == has_gap);
    CHECK((text_of_problem(s).find("a gap") != std::string::npos) == has_gap);
}

TEST_CASE("backup: a disk that is short of space gives a working backup no gap", "[standby][sim]")
{
    simulation::options machine;
    machine.disk.capacity = 500'000;
    stepped s(machine);
    s.options.snapshot_every_bytes = 0;
    s.how.part_bytes = 1000;
    s.how.every = GENERATE(1s, 3600s);
    bool const refuses_removals = GENERATE(false, true);
    CAPTURE(s.how.every.count(), refuses_removals);
    REQUIRE_FALSE(s.open());
    REQUIRE_FALSE(s.back_up_to_bucket());
    s.bucket->refuses_removals = refuses_removals;
    s.work(50);
    for (int i = 0; i != 30; ++i) {
        s.execute(60, 1);
        s.snapshot();
    }
    CHECK_FALSE(s.reach());
    for (position last = 100; last <= 1800; last += 100)
        CHECK(s.from_bucket({.last = last}) == last);
    CHECK(s.copy->status().shortened == 0);
    CHECK((refuses_removals || s.problems().empty()));
}

TEST_CASE("backup: a slow storage leaves room for the state's snapshots", "[standby][sim]")
{
    simulation::options machine;
    // The state needs about 820 000 bytes without a backup.
    machine.disk.capacity = GENERATE(840'000U, 855'000U, 870'000U);
    CAPTURE(machine.disk.capacity);
    machine.disk.read_min = 1ms;
    stepped s(machine);
    s.options.snapshot_every_bytes = 100'000;
    s.how.every = 3600s;
    s.how.part_bytes = 1000;
    REQUIRE_FALSE(s.open());
    std::uint64_t noise = 0; // Compression must not shrink the state.
    auto const execute = [&](int count) {
        for (int i = 1; i != count; ++i)
            s.state->async_execute(noise += 0x9e37'79b9'7f4a'7c15,
                                   [](error_code, std::uint64_t) {});
        return s.wait([&](auto done) { s.state->async_execute(0, done); });
    };
    for (int batch = 0; batch != 40; ++batch)
        REQUIRE_FALSE(execute(300));
    s.back_up_to(slow_backend{memory_backend(s.stored), s.world(), 300});
    s.run_for(10s);
    for (int batch = 0; batch != 100; ++batch)
        execute(100);
    s.run_for(60s);
    CHECK_FALSE(execute(100));
}

TEST_CASE("backup: a storage that lags far behind gets a gap before the disk is full",
          "[standby][sim]")
{
    int const milliseconds = GENERATE(30, 1000);
    CAPTURE(milliseconds);
    simulation::options machine;
    machine.disk.capacity = 400'000;
    machine.disk.read_min = 1ms;
    stepped s(machine);
    s.options.snapshot_every_bytes = 0;
    s.how.part_bytes = 1000;
    REQUIRE_FALSE(s.open());
    s.back_up_to(slow_backend{memory_backend(s.stored), s.world(), milliseconds});
    s.run_for(10s);
    for (int batch = 0; batch != 35; ++batch) {
        for (int i = 0; i != 300; ++i)
            s.state->async_execute(0, [](error_code ec, std::uint64_t) { CHECK_FALSE(ec); });
        s.wait([&](auto done) { s.state->async_execute(0, done); });
        s.wait([&](auto done) { s.state->async_snapshot(done); });
        if (batch < 15) // The state is still small, so only the lag can end the hold.
            CHECK(s.disk().taken() < 220'000);
    }
    CHECK(s.state->applied() == position{35} * 301);
    CHECK((s.copy->status().shortened != 0) == (milliseconds == 1000));
}

TEST_CASE("backup: it begins again in a bucket that was emptied", "[standby][sim]")
{
    bool const is_idle = GENERATE(false, true);
    stepped s;
    s.bucket->hides_missing = GENERATE(false, true);
    s.bucket->replaces_missing = GENERATE(false, true);
    CAPTURE(is_idle, s.bucket->hides_missing, s.bucket->replaces_missing);
    begin_in_bucket(s);
    for (int i = 0; i != 3; ++i) { // The log loses its beginning.
        REQUIRE_FALSE(start_again(s));
        s.work_with_snapshots(1);
    }
    s.bucket->objects.clear();
    is_idle ? s.run_for(35s) : void(s.work(5));
    CHECK(s.problems().empty());
    CHECK_FALSE(s.reach());
    CHECK(s.from_bucket() == s.state->applied());
    CHECK(s.copy->status().first > 1);
    s.kill(false);
    CHECK_FALSE(start_again(s));
    CHECK_FALSE(s.reach());
}

TEST_CASE("backup: only the same directory takes its lock back at once, even after an outage",
          "[standby][sim]")
{
    stepped s;
    s.takes_over = false;
    REQUIRE_FALSE(s.open());
    REQUIRE_FALSE(s.back_up_to_bucket());
    s.work(1);
    s.bucket->fail_count = 1'000'000;
    s.bucket->fail_at = 1; // The lock stays, as after a crash.
    s.close();
    s.bucket->fail_at = 0;
    s.copy_directory("state", "clone");
    REQUIRE_FALSE(s.open("clone"));
    CHECK(s.back_up_to_bucket() == errc::locked);
    CHECK(s.problems() == "backup_failed");
    s.copy.reset();
    CHECK(s.problems().empty());
    s.bucket->fail_at = 1;
    CHECK(s.back_up_to_bucket() == boost::system::errc::timed_out);
    s.bucket->fail_at = 0;
    CHECK(s.reach() == errc::locked);
    CHECK(s.state->problems().at(0).cause == errc::locked);

    REQUIRE_FALSE(s.open());
    s.bucket->fail_at = 1;
    CHECK(s.back_up_to_bucket() == boost::system::errc::timed_out);
    s.work(2);
    CHECK(s.problems() == "backup_failed");
    s.bucket->fail_at = 0;
    CHECK_FALSE(s.reach());
    CHECK(s.problems().empty());
    CHECK(s.from_bucket() == 3);

    // The clone is behind now, so even take_over does not give it the lock.
    s.takes_over = true;
    stepped::state_type clone(s.world(), {.directory = "clone"});
    REQUIRE_FALSE(s.wait([&](auto done) { clone.async_open(done); }));
    basic_backup<simulation::world> drill(s.world(), clone, s.in_bucket());
    CHECK(s.wait([&](auto done) { drill.async_open(done); }) == errc::wrong_log);
    s.work(1);
    CHECK_FALSE(s.reach());
}

TEST_CASE("backup: a failed opening lets the loop end, and is repeated while it runs",
          "[standby][asio][threads]")
{
    temporary_directory const place;
    auto const bucket = std::make_shared<test::object_store>();
    bucket->fail_at = 1;
    bucket->fail_count = 1'000'000;
    boost::asio::io_context io;
    durable<journal, std::uint64_t> state(io, {.directory = place / "state"});
    backup copy(io, state, object_backend(test::local_client(bucket)), {.every = 50ms});
    error_code result;
    auto const note = [&result](error_code ec, auto const&...) { result = ec; };
    auto const run = [&] {
        io.run_for(1min);
        REQUIRE(io.stopped());
        io.restart();
        return std::exchange(result, {});
    };
    state.async_open(note);
    REQUIRE_FALSE(run());
    copy.async_open(note);
    CHECK(run() == boost::system::errc::timed_out);
    state.async_execute(std::uint64_t{1}, note);
    CHECK_FALSE(run());
    copy.async_reach(1, note);
    CHECK(run() == boost::system::errc::timed_out);

    bucket->fail_at = 0;
    auto const work = boost::asio::make_work_guard(io);
    for (int i = 0; i != 6000 && copy.status().last == 0; ++i)
        io.run_for(10ms);
    CHECK(copy.status().last == 1);
}

TEST_CASE("backup: an opening recovers from a fault at any call", "[standby][sim]")
{
    bool const after_effect = GENERATE(false, true);
    for (std::uint64_t call = 1; call != 16; ++call) {
        CAPTURE(after_effect, call);
        stepped s;
        s.takes_over = false;
        s.bucket->fail_at = call;
        s.bucket->fail_count = 3;
        s.bucket->after_effect = after_effect;
        REQUIRE_FALSE(s.open());
        s.execute(1, 1);
        s.back_up_to_bucket();
        s.run_for(1s);
        CHECK_FALSE(s.reach());
        s.bucket->fail_at = 0;
        CHECK(s.from_bucket() == 1);
    }
}

TEST_CASE("backup: only a self-contained client outlives it, and the storage opens at once",
          "[standby][sim]")
{
    stepped s;
    s.takes_over = false;
    REQUIRE_FALSE(s.open());
    REQUIRE_FALSE(s.back_up_to_bucket());
    s.work(1);
    REQUIRE_FALSE(s.reach());
    s.run_for(100ms); // An upload in flight would keep the storage until it ends.
    auto const calls = s.bucket->calls;
    s.bucket->is_self_contained = GENERATE(true, false);
    s.copy.reset();
    CHECK((s.bucket->calls == calls) == s.bucket->is_self_contained);
    s.run_for(GENERATE(0, 1) * 1s);
    error_code ec;
    s.in_bucket().open(ec);
    CHECK_FALSE(ec);
}

TEST_CASE("backup: a restore can let its directory continue the backup", "[standby][sim]")
{
    stepped old, next;
    next.bucket = old.bucket;
    next.takes_over = false;
    REQUIRE_FALSE(old.open());
    REQUIRE_FALSE(old.back_up_to_bucket());
    old.work(3);
    auto backend = old.in_bucket();
    error_code ec;
    for (auto const* const name : {"state", "twin"})
        restore_backup(backend, name, {.last = 1, .continues_backup = true}, 7, ec,
                       simulation::disk_files(next.disk()));
    for (position const last : {2U, 3U}) {
        REQUIRE_FALSE(next.open());
        next.execute(1, 2);
        REQUIRE_FALSE(next.back_up_to_bucket());
        CHECK(next.from_bucket() == last);
        CHECK(next.report.history == 2);
    }
    old.execute(1, 1);
    CHECK(old.reach() == errc::locked);
    REQUIRE_FALSE(next.open("twin"));
    CHECK(next.back_up_to_bucket() == errc::wrong_log);
    for (std::string const text : {"x\n", "-3\n", "3 4\n", "4294967296\n"}) {
        next.disk().put("twin/backup-history", text);
        CHECK(next.back_up_to_bucket() == errc::malformed);
    }
}

TEST_CASE("backup: the catalogue stays level while deletions are refused", "[standby][sim]")
{
    stepped s;
    s.how.every = 1s;
    REQUIRE_FALSE(s.open());
    REQUIRE_FALSE(s.back_up_to_bucket());
    s.bucket->refuses_removals = true;
    s.work(450);
    error_code ec;
    auto const catalogue =
        detail::decode_object_catalogue(s.bucket->objects.at("catalogue").bytes, ec);
    CHECK(catalogue.entries.size() < 100);
    CHECK(catalogue.pending.size() < 300);
    s.bucket->refuses_removals = false;
    s.work(80);
    auto backend = s.in_bucket();
    CHECK(s.bucket->objects.size() == list_unlocked(backend, ec).size() + 1);
}

TEST_CASE("backup: a quiet state sends snapshots by time, and an idle one none", "[standby][sim]")
{
    stepped s;
    s.how.every = 1s;
    s.how.keep_for = 2min;
    bool const keeps_whole_log = GENERATE(false, true);
    s.options.snapshot_every_bytes = keeps_whole_log ? 0 : s.options.snapshot_every_bytes;
    REQUIRE_FALSE(s.open());
    REQUIRE_FALSE(s.back_up());
    for (int i = 0; i != 20; ++i) {
        s.work(1);
        s.run_for(20s);
        CHECK((keeps_whole_log || s.now_ms() - s.copy->status().first_unix_ms < 200'000));
    }
    s.run_for(2min);
    CHECK(names(s.stored, ".snap").empty() == keeps_whole_log);
    auto const files = s.disk().paths();
    s.run_for(3min);
    CHECK(s.disk().paths() == files);
    CHECK(restore(s.stored).values.size() == 20);
}

TEST_CASE("backup: cheap snapshots stay for every three hours, and go before history", "[standby]")
{
    constexpr std::uint64_t hour = 3'600'000;
    bool const is_cheap = GENERATE(false, true);
    detail::backup_contents c;
    for (position at = 1; at <= 72; ++at) {
        c.part_stored({at, at}, 1000);
        c.snapshot_stored(
            {std::to_string(at), is_cheap ? 100U : 10'000U, at + 1, at + 1, at * hour});
        c.space_snapshots(72h);
    }
    CHECK(c.snapshots().size() == (is_cheap ? 25U : 5U));
    c.limit(72'000);
    CHECK(c.snapshots().size() == 5);
    CHECK(c.shortened() == 0);
    CHECK(c.ranges().at(0).first == 1);
}

TEST_CASE("backup: each history expires by its own end, but not by a clock's jump",
          "[standby][sim]")
{
    stepped s;
    s.how.every = 1s;
    s.how.keep_for = 25s;
    REQUIRE_FALSE(s.open());
    for (s.how.history = 1; s.how.history != 7; ++s.how.history) {
        s.copy.reset();
        s.clock_ms += s.how.history == 6 ? 1'000'000U : 0U;
        REQUIRE_FALSE(s.back_up_to_bucket());
        s.work(10);
    }
    CHECK(s.from_bucket({.history = 3}) == 0);
    CHECK(s.from_bucket({.history = 4}) != 0);
}
