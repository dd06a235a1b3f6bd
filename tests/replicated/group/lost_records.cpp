// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A member that has lost records neither votes nor founds a group as if it had not.

#include "replicated/group/site.hpp"
#include "support/catch.hpp"
#include "support/kill_after.hpp"
#include <perdure/durable/detail/log/committed_log.hpp>
#include <perdure/replicated/replicated.hpp>
#include <perdure/replicated/shared_log.hpp>
#include <perdure/simulation/cluster.hpp>
#include <perdure/simulation/disk_files.hpp>
#include <perdure/wal/basic_wal.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

using namespace test::operation;

namespace {

enum class loss : std::uint8_t {
    first_and_last_entry,
    first_entry_and_tail,
    all_but_first_record,
    all_records,
    segments,
    log_directory,
};

auto losses()
{
    return Catch::Generators::values({loss::first_and_last_entry, loss::first_entry_and_tail,
                                      loss::all_but_first_record, loss::all_records, loss::segments,
                                      loss::log_directory});
}

/// Makes a member's only segment unreadable, from this offset on.
void garble_from(site& s, member_id id, std::size_t at)
{
    auto& disk = s.machines.disk(site::name(id));
    auto const [path, end] = s.log_end(id);
    auto bytes = disk.contents(path);
    for (; at != end; ++at)
        bytes[at] = std::byte{0x55};
    disk.put(path, bytes);
}

/// The same from the group with this number on.
void garble(site& s, member_id id, int group)
{
    auto const bytes = s.machines.disk(site::name(id)).contents(s.log_end(id).first);
    std::size_t at = wal_format::page_bytes;
    while (group != 0) {
        auto const frame = wal_format::decode_frame(&bytes[at]).value();
        at += frame.frame_size();
        group -= frame.type == wal_format::frame_type::seal ? 1 : 0;
    }
    garble_from(s, id, at);
}

/// Flips a bit in each record after this offset. The seals stay, and show which records are lost.
void damage_records_from(site& s, member_id id, std::size_t from)
{
    auto& disk = s.machines.disk(site::name(id));
    auto const [path, end] = s.log_end(id);
    auto const bytes = disk.contents(path);
    for (std::size_t at = wal_format::page_bytes; at < end;) {
        auto const frame = wal_format::decode_frame(&bytes[at]).value();
        if (at >= from && frame.type != wal_format::frame_type::seal)
            disk.flip(path, at + wal_format::frame_bytes);
        at += frame.frame_size();
    }
}

/// Flips a bit in each copy of a text in a member's newest segment.
void damage(site& s, member_id id, std::string_view text)
{
    auto& disk = s.machines.disk(site::name(id));
    auto const path = s.log_end(id).first;
    auto const bytes = disk.contents(path);
    auto const all = as_text(bytes);
    REQUIRE(all.find(text) != all.npos);
    for (auto at = all.find(text); at != all.npos; at = all.find(text, at + text.size()))
        disk.flip(path, at);
}

/// Executes a last command of 1000 bytes, and then stops these members and damages their logs.
void lose(site& s, std::vector<member_id> const& ids, loss what)
{
    s.result(s.execute(1, 1000));
    if (what == loss::first_and_last_entry)
        s.pass(2s); // A later seal proves the loss.
    for (auto const id : ids) {
        s.crash(id);
        auto& disk = s.machines.disk(site::name(id));
        error_code ec;
        switch (what) {
        case loss::first_and_last_entry:
        case loss::first_entry_and_tail:
            damage(s, id, s.address_of(1).address);
            s.damage_tail(id);
            break;
        case loss::all_but_first_record:
        case loss::all_records:
            garble(s, id, what == loss::all_records ? 1 : 2);
            break;
        case loss::segments:
        case loss::log_directory:
            for (auto const& path : disk.paths())
                if (path.starts_with("state/log/") &&
                    (what == loss::log_directory || path.ends_with(".seg")))
                    simulation::disk_files(disk).remove(path, ec);
            break;
        }
    }
}

bool has_in_log(site& s, member_id id, std::string_view text)
{
    auto const& disk = s.machines.disk(site::name(id));
    return std::ranges::any_of(disk.paths(), [&](std::string const& path) {
        auto const bytes = disk.contents(path);
        return path.ends_with(".seg") && as_text(bytes).find(text) != std::string_view::npos;
    });
}

} // namespace

TEST_CASE("lost records: a lone member founds no second group, however often it starts")
{
    auto const what = GENERATE(losses());
    bool const has_fixed_port = GENERATE(true, false);
    CAPTURE(what, has_fixed_port);
    site s(1, [&](replicated_options& o) {
        if (!has_fixed_port)
            o.network.listen = "0.0.0.0:0";
    });
    s.result(s.execute(1, 500));
    lose(s, {1}, what);
    for (int starts = 0; starts != 3; ++starts) {
        s.start(1);
        s.pass(3s);
        REQUIRE(*s.wait(s.execute(1, 1)).ec == errc::unavailable);
        CHECK_THAT(s[1].status().why_no_leader, Catch::Contains("lost"));
    }
    if (what == loss::first_and_last_entry || what == loss::first_entry_and_tail)
        CHECK(has_in_log(s, 1, std::string(500, 'x'))); // No other disk has it.
    s.wipe(1);
    s.start(1);
    CHECK(s.result(s.execute(1, 1)) == 1);
}

TEST_CASE("lost records: a sole voter keeps its log if only an observer calls")
{
    bool const knows_observer = GENERATE(true, false);
    CAPTURE(knows_observer);
    site s(1);
    auto const add_observer = [&s] {
        s.listed.push_back(s.address_of(2));
        s.add_machine(2);
        s.result(site::call([&](auto done) {
            s[1].async_add_member(s.address_of(2), member_role::observer, done);
        }));
        s.pass(1s);
    };
    if (knows_observer) {
        add_observer();
        s.machines.isolate("2");
    }
    s.result(s.execute(1, 500)); // Only a later record says that it is committed.
    auto const length = s.seen(1, 1).length;
    auto const end = s.log_end(1).second;
    if (!knows_observer)
        add_observer();
    s.result(s.execute(1, 1000));
    s.pass(2s); // A later seal proves the loss.
    s.crash(1);
    damage_records_from(s, 1, end);
    s.machines.heal();
    for (int starts = 0; starts != 2; ++starts) {
        s.start(1);
        s.pass(3s);
        CHECK(s.seen(1, 1).length == length);
        CHECK_THAT(s[1].status().why_no_leader, Catch::Contains("no other voter has called"));
    }
}

TEST_CASE("lost records: a member that lists only itself returns to the group that has grown")
{
    auto const what = GENERATE(losses());
    CAPTURE(what);
    site s(1);
    s.grow(2);
    s.grow(3);
    s.pass(1s);
    lose(s, {1}, what);
    s.machines.isolate("1");
    s.start(1);
    s.pass(3s);
    if (GENERATE(false, true)) { // It restarts as a new disk that has learnt nothing yet.
        auto const is_called = [&] {
            return s[1].status().why_no_leader.find("called") == std::string::npos;
        };
        s.machines.heal();
        REQUIRE(s.machines.run_until(is_called, 10s));
        s.machines.isolate("1");
        s.pass(1s);
        s.start(1);
        s.pass(3s);
    }
    REQUIRE(*s.wait(s.execute(1, 1)).ec == errc::unavailable);
    s.machines.heal();
    s.pass(8s);
    CHECK(s.result(s.query(1)) == 1000);
    CHECK(s.seen(2, 1).role == member_role::voter);
}

TEST_CASE("lost records: an empty founder waits until the others have given up its connections")
{
    auto const down_for = GENERATE(range(1, 8)) * 1s;
    CAPTURE(down_for.count());
    site s(1, [](replicated_options& o) {
        o.network.silence_max = 8s;
        o.patience = 10s;
    });
    s.grow(2);
    s.grow(3);
    s.result(s.execute(1, 500));
    s.wipe(1);
    s.pass(down_for);
    s.start(1);
    CHECK(s.result(s.query(1)) == 500);
}

TEST_CASE("lost records: an empty founder remembers a call, even one during its first write")
{
    bool const is_slow = GENERATE(false, true);
    site s(1);
    s.grow(2);
    s.grow(3);
    s.result(s.execute(1, 500));
    s.wipe(1);
    s.pass(3s);
    s.start(1);
    if (is_slow) { // Each write waits behind one of these jobs.
        auto const is_open = [&s] { return s.opened.contains(1); };
        for (bool is_free = false; !is_open(); is_free = false) {
            s.occupy_disk(1, 2500, [&is_free, is_open] {
                if (!is_open())
                    is_free = true;
            });
            REQUIRE(s.machines.run_until([&] { return is_free || is_open(); }, 60s));
        }
    }
    auto const& founder = s[1];
    REQUIRE(s.machines.run_until(
        [&] { return !founder.status().why_no_leader.starts_with("it listens"); }, 10s));
    s.machines.isolate("1");
    s.pass(5s);
    REQUIRE(*s.wait(s.execute(1, 1)).ec == errc::unavailable);
    s.machines.heal();
    s.pass(8s);
    CHECK(s.result(s.query(1)) == 500);
}

TEST_CASE("lost records: a founder that has lost track of the members follows the leader it knows")
{
    site s(1);
    s.grow(2);
    s.grow(3);
    s.pass(1s);
    s.result(s.hand_over(1, 2));
    s.result(s.execute(1, 500));
    s.pass(1s);
    auto const end = s.log_end(1).second;
    s.result(s.execute(1, 1000));
    s.pass(2s); // A later seal proves the loss.
    s.crash(1);
    damage(s, 1, s.address_of(2).address);
    damage_records_from(s, 1, end);
    s.start(1);
    s.pass(8s);
    CHECK(s.result(s.query(1)) == 1500);
}

TEST_CASE("lost records: a member whose damaged tail had changes of members trusts no old list")
{
    auto const founders = GENERATE(1U, 2U, 3U);
    CAPTURE(founders);
    site s(founders);
    s.pass(1s);
    auto const before_growth = s.log_end(1).second;
    for (auto id = founders + 1; id <= 5; ++id) {
        s.grow(id);
        s.pass(1s);
    }
    // Only members 1, 4 and 5 get the command. The others remain, and could elect a leader with 1.
    s.crash(2);
    s.crash(3);
    s.result(s.execute(1, 1000));
    for (member_id const id : {1U, 4U, 5U})
        s.crash(id);
    garble_from(s, 1, before_growth);
    s.start(2);
    s.start(3);
    for (int starts = 0; starts != 2; ++starts) {
        s.start(1);
        s.pass(15s);
        for (member_id const id : {1U, 2U}) {
            auto const read = s.wait(s.query(id));
            CAPTURE(id, read.value);
            REQUIRE(*read.ec == errc::unavailable);
        }
        CHECK_THAT(s[1].status().why_no_leader,
                   Catch::Contains(founders == 1 ? "elect a leader" : "waits for member 4, 5;"));
    }
    s.start(4);
    s.pass(8s);
    CHECK(s.result(s.query(1)) == 1000);
    CHECK(s.seen(2, 1).role == member_role::voter);
}

TEST_CASE("lost records: a voter that has answered and is gone vouches for nothing")
{
    auto const alone_for = GENERATE(0s, 30s);
    site s(3);
    s.crash(3);
    s.result(s.execute(1, 1000));
    s.crash(1);
    s.damage_tail(1);
    s.start(1);
    s.pass(3s);
    s.crash(2);
    s.pass(alone_for);
    s.start(3);
    s.pass(30s);
    CHECK(*s.wait(s.query(3)).ec == errc::unavailable);
    CHECK_THAT(s[1].status().why_no_leader, Catch::Contains("waits for member 2;"));
    s.start(2);
    s.pass(8s);
    CHECK(s.result(s.query(1)) == 1000);
}

TEST_CASE("lost records: half of the voters regain their votes, and all acknowledged commands")
{
    auto const count = GENERATE(2U, 4U);
    bool const is_gap = GENERATE(false, true);
    auto const interrupted_after = GENERATE(range(0, 8)) * 60ms;
    CAPTURE(count, is_gap, interrupted_after.count());
    site s(count);
    s.result(s.execute(1, 500));
    s.pass(1s);
    std::vector const ends{s.log_end(1).second, s.log_end(2).second};
    if (count == 4)
        s.crash(4); // Only member 3 will have the commands.
    for (int i = 0; i != 3; ++i)
        s.result(s.execute(1, 1000));
    if (is_gap)
        s.pass(2s); // A later seal proves the loss.
    for (member_id id = 1; id <= count; ++id)
        s.crash(id);
    for (member_id id = 1; id <= count / 2; ++id)
        (is_gap ? damage_records_from : garble_from)(s, id, ends[id - 1]);
    for (member_id id = 1; id <= count; ++id)
        s.start(id);
    s.pass(interrupted_after);
    s.crash(1);
    s.start(1);
    s.crash(count / 2 + 1);
    s.pass(2s);
    auto const early = s.wait(s.query(1));
    CHECK((*early.ec == errc::unavailable || early.value == 3500));
    s.start(count / 2 + 1);
    s.pass(8s);
    for (member_id id = 1; id <= count; ++id) {
        CHECK(s.result(s.execute(id, 1)) == 3500 + long(id));
        CHECK(s.seen(count, id).role == member_role::voter);
    }
}

TEST_CASE("lost records: a member finds a leader that only its lost records name")
{
    site s(2, [](replicated_options& o) {
        o.group = "letters";
        o.connections = std::make_shared<shared_connections>();
    });
    s.pass(1s);
    auto const before_growth = s.log_end(2).second;
    for (member_id id = 3; id <= 5; ++id) {
        s.grow(id);
        s.pass(1s);
    }
    s.result(s.hand_over(1, 5));
    s.result(s.execute(1, 1000));
    s.crash(2);
    garble_from(s, 2, before_growth);
    s.start(2);
    s.pass(8s);
    CHECK(s.result(s.query(2)) == 1000);
}

TEST_CASE("lost records: a sole voter that may have lost several writes waits for an operator")
{
    site s(1);
    s.result(s.execute(1, 500));
    auto const end = s.log_end(1).second;
    s.result(s.execute(1, 1000));
    s.crash(1);
    garble_from(s, 1, end + wal_format::frame_bytes / 2); // A seal ends with zeros.
    for (int starts = 0; starts != 2; ++starts) {
        s.start(1);
        s.pass(3s);
        REQUIRE(*s.wait(s.query(1)).ec == errc::unavailable);
        CHECK_THAT(s[1].status().why_no_leader, Catch::Contains("delete the file damaged-tail"));
    }
    error_code ec;
    simulation::disk_files(s.machines.disk("1")).remove("state/damaged-tail", ec);
    s.start(1);
    CHECK(s.result(s.query(1)) == 500);
}

TEST_CASE("lost records: no founder takes a member that has lost its log for a new one")
{
    auto const what = GENERATE(losses());
    CAPTURE(what);
    site s(2);
    lose(s, {2}, what);
    s.wipe(1);
    for (int starts = 0; starts != 2; ++starts) {
        s.start(1);
        s.start(2);
        s.pass(3s);
        REQUIRE(*s.wait(s.execute(1, 1)).ec == errc::unavailable);
        for (member_id const id : {1U, 2U})
            CHECK_THAT(s[id].status().why_no_leader, Catch::Contains("member 2 has lost its log"));
    }
    s.wipe(2);
    s.start(2);
    CHECK(s.result(s.execute(1, 1)) == 1);
}

TEST_CASE("lost records: a member does not vouch for first entries that it has dropped")
{
    auto const what = GENERATE(losses());
    CAPTURE(what);
    site s(3);
    s.machines.isolate("3");
    lose(s, {2}, what);
    s.machines.heal();
    s.machines.isolate("1");
    for (int starts = 0; starts != 2; ++starts) {
        s.start(2);
        s.pass(3s);
        auto const read = s.wait(s.query(3));
        CAPTURE(read.value);
        REQUIRE(*read.ec == errc::unavailable);
    }
    s.machines.heal();
    s.pass(5s);
    CHECK(s.result(s.query(2)) == 1000);
    CHECK(s.seen(3, 2).role == member_role::voter);
}

TEST_CASE("lost records: a member notices that its newest segments are gone with the lock file")
{
    site s(3);
    s.result(s.execute(1, 1));
    s.pass(1s);
    s.crash(2);
    auto const kept = s.log_end(2).first;
    s.start(2);
    s.pass(3s);
    s.machines.isolate("3");
    s.pass(3s);
    auto const total = s.result(s.execute(1, 1000));
    s.crash(2);
    REQUIRE(s.log_end(2).first != kept);
    auto& disk = s.machines.disk("2");
    error_code ec;
    for (auto const& path : disk.paths())
        if (path.starts_with("state/log/") && path != kept)
            simulation::disk_files(disk).remove(path, ec);
    s.crash(3); // It forgets which start of member 2 it has seen.
    s.machines.heal();
    s.machines.isolate("1");
    s.start(3);
    for (int starts = 0; starts != 2; ++starts) {
        s.start(2);
        s.pass(3s);
        REQUIRE(*s.wait(s.query(3)).ec == errc::unavailable);
    }
    s.machines.heal();
    s.pass(5s);
    CHECK(s.result(s.query(2)) == total);
    CHECK(s.seen(3, 2).role == member_role::voter);
}

TEST_CASE("lost records: a member has no vote if only the link of its newest segment is left")
{
    bool const is_shared = GENERATE(true, false);
    CAPTURE(is_shared);
    site s(3, [&](replicated_options& o) {
        o.group = "letters";
        if (is_shared)
            o.log = std::make_shared<shared_log>(wal_options{.directory = "shared"});
    });
    s.result(s.execute(2, 1));
    s.crash(2); // No seal proves its last records, so the link cuts them off the older segment.
    s.start(2);
    s.pass(3s);
    s.machines.isolate("3");
    s.pass(3s);
    auto const total = s.result(s.execute(1, 1000));
    s.crash(2);
    garble_from(s, 2, wal_format::page_bytes + wal_format::frame_bytes + wal_format::link_bytes);
    s.crash(3); // It forgets which start of member 2 it has seen.
    s.machines.heal();
    s.machines.isolate("1");
    s.start(3);
    for (int starts = 0; starts != 2; ++starts) {
        s.start(2);
        s.pass(3s);
        auto const read = s.wait(s.query(3));
        CAPTURE(read.value);
        REQUIRE(*read.ec == errc::unavailable);
    }
    s.machines.heal();
    s.pass(5s);
    CHECK(s.result(s.query(2)) == total);
    CHECK(s.seen(3, 2).role == member_role::voter);
}

TEST_CASE("lost records: a lone member keeps its entries if a shared log may have lost its last")
{
    site s(1, [](replicated_options& o) {
        o.log = std::make_shared<shared_log>(wal_options{.directory = "shared"});
        o.group = "own";
    });
    s.result(s.execute(1, 500));
    auto const length = s.seen(1, 1).length;
    s.crash(1);

    // Another group writes later, and only its record is damaged.
    auto const tune = s.tune;
    s.tune = [&](replicated_options& o) {
        tune(o);
        o.directory = o.group = "other";
    };
    s.start(1);
    s.result(s.execute(1, 1000));
    s.result(s.execute(1, 1));
    s.crash(1);
    s.machines.disk("1").flip(s.log_end(1).first, s.log_end(1).second - 800);

    s.tune = tune;
    for (int starts = 0; starts != 2; ++starts) {
        s.start(1);
        s.pass(3s);
        CHECK(s.seen(1, 1).length == length);
        CHECK_THAT(s[1].status().why_no_leader, Catch::Contains("perdure-inspect alone"));
    }
}

TEST_CASE("lost records: a restored member founds one group only")
{
    bool const is_proven = GENERATE(false, true);
    site s(1);
    s.wipe(1);
    // The crash comes before the restored records are trimmed.
    s.machines.add("restore", [](simulation::world const& w) {
        auto const log = std::make_shared<basic_wal<simulation::world>>(
            w, wal_options{.directory = "state/log"});
        log->async_open([log = log.get()](error_code, recovery_report const&) {
            log->async_append(std::vector{detail::backup_end_tag}, [log](error_code, position) {
                log->async_append(std::vector(1000, std::byte{'x'}), [](error_code, position) {});
            });
        });
        return log;
    });
    s.pass(is_proven ? 2s : 80ms);
    s.machines.crash("restore");
    for (auto const& path : s.machines.disk("restore").paths())
        s.machines.disk("1").put(path, s.machines.disk("restore").contents(path));
    s.machines.disk("1").flip(s.log_end(1).first, s.log_end(1).second - 500);
    for (int starts = 0; starts != 2; ++starts) {
        s.start(1);
        s.pass(1s);
        CHECK(s.opened.at(1) == errc::acknowledged_data_lost);
    }
}

TEST_CASE("lost records: a write that has found no space does not pass for damage")
{
    simulation::options o;
    o.disk.no_space = 0.1;
    site s(1, {}, o);
    int mistaken = 0;
    for (std::size_t size = 1; size < 900; size += 7) {
        while (!s[1].status().no_space) {
            auto const command = s.execute(1, size);
            REQUIRE(
                s.machines.run_until([&] { return command->ec || s[1].status().no_space; }, 10s));
        }
        s.machines.kill("1");
        do {
            s.start(1);
            s[1];
        } while (s.opened.at(1));
        if (auto& disk = s.machines.disk("1"); disk.exists("state/damaged-tail")) {
            ++mistaken;
            error_code ec;
            simulation::disk_files(disk).remove("state/damaged-tail", ec);
        }
    }
    // A few writes end within their seal, and the log finds no space to erase it either.
    CHECK(mistaken < 15);
}

TEST_CASE("lost records: a member that starts on a full disk repeats an interrupted trim")
{
    simulation::options o;
    o.disk.capacity = 2'000'000;
    member_id const count = GENERATE(1U, 3U);
    int resumed = 0; // After kills that came before the removal of any segment.
    for (std::size_t changes = 1;; ++changes) {
        site s(
            count, [](replicated_options& r) { r.storage.log.segment_bytes = 32'768; }, o);
        auto const snapshot = [&] { s[1].async_snapshot([](error_code, auto const&...) {}); };
        for (int round = 0; round != 3; ++round) {
            for (int i = 0; i != 20; ++i)
                s.result(s.execute(1, 10'000));
            if (round != 2)
                snapshot();
            s.pass(2s);
        }
        auto& disk = s.machines.disk("1");
        auto const paths = disk.paths();
        auto const oldest =
            *std::ranges::find_if(paths, [](auto const& path) { return path.ends_with(".seg"); });
        if (!test::kill_after(s.machines, "1", changes, snapshot))
            break;
        auto const has_all_files = disk.exists(oldest);
        error_code ec; // A spare segment would make room for the first write.
        for (auto const& path : disk.paths())
            if (path.ends_with(".seg") &&
                as_text(disk.contents(path)).find_first_not_of('\0', wal_format::page_bytes) ==
                    std::string_view::npos)
                simulation::disk_files(disk).remove(path, ec);
        disk.put("others", std::vector<std::byte>(o.disk.capacity - disk.taken()));
        s.start(1);
        s.pass(2s);
        s.execute(1, 50'000);
        s.pass(5s);
        resumed += has_all_files && !s[1].status().no_space ? 1 : 0;
    }
    // The log itself completes a trim whose seal is durable, which explains 2 and 4 of them.
    CHECK(resumed > (count == 1 ? 2 : 4));
}
