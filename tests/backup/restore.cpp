// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "backup/backups.hpp"
#include "support/temporary_directory.hpp"
#include "tools/inspect/backup_end.hpp"
#include <perdure/backup/detail/backup_contents.hpp>
#include <perdure/durable/detail/directory/state_directory.hpp>
#include <perdure/simulation/crash_search.hpp>
#include <perdure/simulation/disk_files.hpp>
#include <perdure/snapshot/detail/store/writer.hpp>
#include <perdure/snapshot/directory_backend.hpp>
#include <perdure/snapshot/memory_backend.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <span>
#include <string>
#include <vector>

using namespace backup_fixtures;

namespace {

/// A copy of the storage in which an object has this major version, with or without a checksum that fits.
objects with_version(objects const& sound, std::string const& name, std::uint8_t major, bool fits)
{
    auto copy = std::make_shared<memory_objects>(*sound);
    auto& bytes = copy->objects.at(name).bytes;
    bytes = std::make_shared<std::vector<std::byte>>(*bytes);
    (*bytes)[8] = std::byte{major};
    std::size_t const header_size = load_little<std::uint32_t>(bytes->data() + 12);
    auto const end = (name.ends_with(".snap") ? header_size : bytes->size()) - 4;
    if (fits)
        store_little(bytes->data() + end, crc32c(std::span(*bytes).first(end)));
    return copy;
}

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

TEST_CASE("backup: damage fails a restore only if it needs the object", "[standby][sim]")
{
    bool const incremental = GENERATE(false, true);
    machine m(1, 3000, incremental);
    auto const all = with_two_snapshots(m);
    CHECK(all.report.damaged.empty());
    auto const parts = names(m.objects_, "log-"), snapshots = names(m.objects_, ".snap");
    REQUIRE(detail::backup_format::range_of(parts.front())->last < all.report.snapshots.back());

    for (auto const& name : parts) {
        CAPTURE(incremental, name);
        auto const last = detail::backup_format::range_of(name)->last;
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
    auto const first = detail::backup_format::range_of(newest)->first;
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
    auto const name =
        detail::backup_format::name_of({detail::backup_format::range_of(parts[i])->first,
                                        detail::backup_format::range_of(parts[i + 1])->last});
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
    auto header = detail::snapshot_format::decode_header(*copy->objects.at(older).bytes, size, ec);
    REQUIRE_FALSE(ec);
    header.log_id = hash128{};
    copy->objects.erase(older);
    copy->locked = false;
    memory_backend backend(copy);
    backend.open(ec);
    REQUIRE_FALSE(ec);
    detail::snapshot_writer<memory_backend::upload> writer(backend.create(older, ec), header);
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
    REQUIRE(detail::backup_format::range_of(parts.front())->last < all.report.snapshots.back());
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

TEST_CASE("backup: the manifest proves a lost end on either side of a gap", "[standby][sim]")
{
    // The tools' report for a copy of the storage without these objects.
    auto const loss_without = [](objects const& stored, std::vector<std::string> const& deleted) {
        auto const copy = std::make_shared<memory_objects>(*stored);
        copy->locked = false;
        for (auto const& name : deleted)
            copy->objects.erase(name);
        auto const r = restore(copy);
        REQUIRE_FALSE(r.error);
        memory_backend backend(copy);
        return inspect::lost_end(backend, {}, r.report, "it");
    };
    bool is_done = false, had_open_gap = false;
    for (std::uint64_t call = 1; !is_done; ++call) {
        CAPTURE(call);
        stepped s;
        REQUIRE_FALSE(s.open());
        s.execute(1, 1);
        REQUIRE_FALSE(s.back_up());
        s.execute(1, 1);
        REQUIRE_FALSE(s.reach());
        for (int i = 0; i != 3; ++i) { // Each opening begins a segment, which a trim can take.
            REQUIRE_FALSE(s.open());
            s.execute(2, 1);
            s.snapshot();
        }
        s.run_for(100ms);
        is_done = !s.back_up({.fail_at = call, .from_there_on = true});
        CHECK(loss_without(s.stored, {}).empty());
        if (names(s.stored, "log-").size() > 2 && names(s.stored, ".snap").empty()) {
            had_open_gap = true;
            CHECK_THAT(loss_without(s.stored, {detail::backup_format::name_of({2, 2})}),
                       Catch::Contains("once had entry 2"));
        }
        REQUIRE_FALSE(s.back_up());
        s.work(1);
        CHECK(loss_without(s.stored, {}).empty());
        auto later = names(s.stored, "log-");
        later.erase(later.begin(), later.begin() + 2);
        later.push_back(names(s.stored, ".snap").at(0));
        CHECK_THAT(loss_without(s.stored, later), Catch::Contains("once had entry 8"));
    }
    CHECK(had_open_gap);
}

TEST_CASE("backup: a lost object is listed as a loss, even before a snapshot", "[standby][sim]")
{
    stepped s;
    REQUIRE_FALSE(s.open());
    REQUIRE_FALSE(s.back_up());
    s.work(3);
    s.snapshot();
    s.work(1);
    REQUIRE(s.stored->objects.erase(detail::backup_format::name_of({2, 2})) == 1);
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

TEST_CASE("backup: a restore carries the epochs, and does without a damaged manifest",
          "[standby][sim]")
{
    stepped s;
    REQUIRE_FALSE(s.open());
    s.execute(1, 1);
    REQUIRE_FALSE(s.back_up());
    detail::epoch_history epochs;
    epochs.begin({.number = 7, .primary = 2, .life = 3, .first = 2});
    simulation::disk_files files(s.disk());
    error_code ec;
    detail::state_directory("state").store_epochs(files, epochs, ec);
    s.execute(1, 1);
    REQUIRE_FALSE(s.reach());
    REQUIRE_FALSE(s.restore_as("restored"));
    auto const restored = detail::state_directory("restored").read_epochs(files, ec);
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

TEST_CASE("backup: a restore does not take its own source for a leftover", "[standby][sim]")
{
    stepped s;
    REQUIRE(!s.open());
    s.work_with_snapshots(1);
    REQUIRE(!s.back_up());
    simulation::disk storage;
    simulation::disk_files const files(storage);
    for (auto const& [name, object] : s.stored->objects)
        storage.put("copy.unfinished/" + name, *object.bytes);
    directory_backend source(files, "copy.unfinished");
    error_code ec;
    restore_backup(source, "copy", {}, 7, ec, files);
    CHECK(ec == boost::system::errc::file_exists);
    ec = {};
    CHECK(restore_backup(source, "other", {}, 7, ec, files).records.last == 2);
    CHECK(!ec);
}

TEST_CASE("backup: encrypted records need their key, even after a merge", "[standby][sim]")
{
    constexpr std::uint64_t secret = 0x5a5a5a5a5a5a5a5a;
    stepped s;
    s.options.log.packing.encryption = std::make_shared<toy_keys>(std::uint8_t{9});
    s.options.encrypts_copies = false;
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
    CHECK(s.open("restored") == errc::wrong_key);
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
    REQUIRE(s.stored->objects.erase(detail::backup_format::name_of({2, 2})) == 1);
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

TEST_CASE("backup: a restore checks the type, and the keys of snapshots", "[standby][sim]")
{
    stepped s;
    s.options.type = "cents/1";
    s.options.log.packing.encryption = std::make_shared<toy_keys>(std::uint8_t{9});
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
