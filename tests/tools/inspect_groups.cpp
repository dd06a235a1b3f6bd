// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "checking.hpp"
#include <perdure/durable/detail/directory/state_directory.hpp>
#include <perdure/replicated/coordination.hpp>
#include <perdure/replicated/detail/consensus/log.hpp>
#include <perdure/replicated/detail/consensus/planned_records.hpp>
#include <perdure/replicated/replicated.hpp>
#include <perdure/world/posix_files.hpp>

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <memory>
#include <regex>
#include <string>
#include <utility>
#include <vector>

namespace inspect_check {

namespace {

using namespace std::string_literals;

struct total {
    long value = 0;
    long apply(long const& by) { return value += by; }
    void serialize(auto& archive, unsigned) { archive& value; }
};

/// Replaces the directory of member 1 with a copy that has its own log.
void leave_shared_log()
{
    for (std::string const command : {"verify member1", "alone member1", "backup member1 own",
                                      "repair shared1 --apply", "backup shared1 own"})
        check(expect(command, 64).says("--shared-log"), command + " names the way out", {});
    expect("verify shared1", 0);
    expect("backup clean own --shared-log shared1", 64);
    expect("backup member1 own --shared-log shared2", 64);

    // A copy must not vouch for more than the member would.
    fs::copy(root / "shared1", root / "doubted");
    std::ofstream(root / "doubted/damaged-at") << "unreadable";
    auto r = expect("backup member1 doubts --shared-log doubted", 0);
    check(fs::exists(root / "doubts/damaged-tail"), "the copy has the damaged tail", r);

    std::ofstream(root / "member1/damaged-tail") << "the member's note";
    r = expect("backup member1 noted --shared-log shared1", 0);
    check(fs::exists(root / "noted/damaged-tail"), "the copy has the member's note", r);
    // A crash has left such a copy unfinished.
    fs::create_directories(root / "again/log" / perdure::wal_format::lock_name);
    fs::copy(root / "noted/damaged-tail", root / "again");
    expect("backup member1 again --shared-log shared1", 0);
    fs::remove(root / "member1/damaged-tail");

    r = expect("backup member1 own --shared-log shared1", 0);
    check(!fs::exists(root / "own/damaged-tail"), "an intact log casts no doubt", r);
    fs::remove_all(root / "member1");
    fs::rename(root / "own", root / "member1");
}

/// Makes a manifest name a segment that its log lacks.
void note_later_end(std::string const& name)
{
    perdure::posix_files<> files;
    perdure::error_code ec;
    perdure::detail::state_directory const directory((root / name).string());
    auto const change = [](perdure::detail::manifest& m) { m.end = {99, 9999}; };
    directory.update_manifest(files, change, ec);
    failures += ec.failed();
}

/// No command may hide from member 1 that it has lost its last records.
void damaged_tail()
{
    auto r = expect("backup member1 sound", 0);
    check(!fs::exists(root / "sound/damaged-tail"), "an intact log gets no note", r);

    fs::copy(root / "member1", root / "hurt", fs::copy_options::recursive);
    std::pair<std::string, std::size_t> last;
    for (auto const& [name, bytes] : contents(root / "hurt"))
        if (auto const end = bytes.find_last_not_of('\0');
            name.ends_with(".seg") && end != bytes.npos && end > perdure::wal_format::page_bytes)
            last = {name, end};
    flip(root / "hurt" / last.first, static_cast<std::streamoff>(last.second - 20));
    r = expect("backup hurt hurt_copy", 1);
    auto const note = contents(root / "hurt_copy")["damaged-tail"];
    check(note.size() == 12 && !fs::exists(root / "hurt/damaged-tail"),
          "only the copy gets the note", r);

    auto const ends_with_gap = [](std::string const& log) {
        auto const text = inspect("dump " + log + " --json").text;
        return text.substr(text.rfind("{\"kind\"")).starts_with("{\"kind\":\"gap\"");
    };
    r = expect("convert member1 sound_log", 0);
    check(!ends_with_gap("sound_log"), "an intact log is converted as it is", r);
    r = expect("convert hurt converted", 1);
    check(ends_with_gap("converted"), "a converted log shows its lost end", r);
    r = expect("backup hurt/log only_log", 1);
    check(ends_with_gap("only_log"), "a copy of the log alone shows its lost end", r);

    r = expect("restore member1 set_back --position 3", 0);
    check(contents(root / "set_back")["damaged-tail"] == note, "an earlier copy gets the note", r);
    r = expect("cut sound --position 9999 --apply", 0);
    check(!fs::exists(root / "sound/damaged-tail"), "a cut that drops nothing leaves no note", r);
    r = expect("cut sound --position 3 --apply", 0);
    check(contents(root / "sound")["damaged-tail"] == note, "a cut leaves the note", r);
    r = expect("cut sound/log --position 0 --apply", 0);
    check(contents(root / "sound")["damaged-tail"] == std::string(12, '\0'),
          "the note fits a log without records", r);
    fs::copy(root / "hurt", root / "hurt_cut", fs::copy_options::recursive);
    r = expect("cut hurt_cut --position 9999 --apply", 0);
    check(contents(root / "hurt_cut")["damaged-tail"] == note, "a cut notes a damaged tail", r);

    expect("backup member1 lost_end", 0);
    note_later_end("lost_end");
    auto const advice = expect("verify lost_end", 2).text;
    std::smatch option;
    std::regex_search(advice, option, std::regex("--position [0-9]+"));
    r = expect("cut lost_end --apply " + option.str(), 0);
    check(contents(root / "lost_end")["damaged-tail"] == note, "a cut notes lost segments", r);

    r = expect("repair hurt --apply", 0);
    check(contents(root / "hurt")["damaged-tail"] == note, "a repair leaves the note", r);
}

/// A shared log loses a record of one group. Another group of one member continues with all it had.
void lone_member_of_damaged_log()
{
    using member = perdure::replicated<total, long>;
    boost::asio::io_context io;
    auto const wait = [&](auto const& start) {
        bool done = false;
        start([&](perdure::error_code ec, auto const&) {
            failures += ec.failed();
            done = true;
        });
        for (io.restart(); !done && io.run_one() != 0;) {
        }
    };
    auto const log_in = [](char const* directory) {
        return std::make_shared<perdure::shared_log>(
            perdure::wal_options{.directory = root / directory, .segment_bytes = 65536});
    };
    auto const open = [&](std::string const& name, std::shared_ptr<perdure::shared_log> log) {
        auto m = std::make_unique<member>(io, perdure::replicated_options{.directory = root / name,
                                                                          .self = 1,
                                                                          .members = {{1, ""}},
                                                                          .group = name,
                                                                          .log = std::move(log)});
        wait([&](auto done) { m->async_open(done); });
        return m;
    };
    {
        auto const log = log_in("lone_log");
        auto const spared = open("spared", log), struck = open("struck", log);
        for (auto* const m : {spared.get(), spared.get(), struck.get(), struck.get(), struck.get()})
            wait([&](auto done) { m->async_execute(1, done); });
        fs::copy(root / "lone_log", root / "crashed_log");
    }
    io.restart();
    io.run();
    auto const segment = "wal-00000000000000000001.seg"s;
    auto const bytes = contents(root / "crashed_log")[segment];
    flip(root / "crashed_log" / segment,
         static_cast<std::streamoff>(bytes.rfind("struck", bytes.rfind("struck") - 1)));
    {
        auto const spared = open("spared", log_in("crashed_log"));
        check(spared->status().why_no_leader.find("perdure-inspect alone") != std::string::npos,
              "the member names the way out", {});
        wait([&](auto done) {
            spared->async_close([done](perdure::error_code ec) { done(ec, 0); });
        });
    }
    expect("backup spared rescued --shared-log crashed_log", 0);
    auto const r = expect("alone rescued --apply", 0);
    auto const rescued = open("rescued", nullptr);
    wait([&](auto done) { rescued->async_execute(1, done); });
    check(rescued->state().value == 3, "it has its last command", r);
}

/// The member that is left has missed commands, which gave out fencing tokens.
void tokens_after_alone(std::size_t bytes_kept)
{
    boost::asio::io_context io;
    perdure::error_code error;
    auto const wait = [&](auto&& operation, auto& result) {
        bool done = false;
        std::forward<decltype(operation)>(operation)([&](perdure::error_code ec, auto value) {
            error = ec;
            result = std::move(value);
            done = true;
        });
        for (io.restart(); !done && io.run_one() != 0;) {
        }
    };
    // Takes the lock several times. Returns its last token, or 0 if the member does not open.
    auto const run = [&](std::string const& name, int locks, std::int64_t seconds) {
        perdure::replicated_options o{
            .directory = root / "tokens" / name, .self = 1, .members = {{1, ""}}};
        o.consensus.bytes_kept = bytes_kept;
        o.storage.snapshot_every_bytes = 0; // So only a continuation takes a snapshot.
        o.storage.wall_clock = [seconds] { return seconds * 1'000'000'000; };
        perdure::coordination shared(io, o);
        perdure::replicated_report report;
        wait(shared.async_open(), report);
        if (error)
            return std::uint64_t{0};
        perdure::coordination_lease lock;
        for (; locks != 0; --locks) {
            lock = {};
            wait(shared.async_lock("report"), lock);
            failures += error.failed();
        }
        auto const token = lock.epoch();
        shared.async_close([](perdure::error_code ec) { failures += ec.failed(); });
        io.restart();
        io.run();
        return token;
    };
    auto const copy = [](std::string const& from, std::string const& to) {
        fs::copy(root / "tokens" / from, root / "tokens" / to,
                 fs::copy_options::recursive | fs::copy_options::skip_existing);
    };
    fs::remove_all(root / "tokens");
    run("lost", 5, 100);
    copy("lost", "left");
    auto const lost = run("lost", 5, 100);
    auto const r = expect("alone tokens/left --apply", 0);
    copy("left", "crashed");
    {
        perdure::coordination forgetful(
            io,
            {.directory = root / "tokens" / "left", .self = 1, .members = {{1, ""}}, .joins = 2});
        perdure::replicated_report report;
        wait(forgetful.async_open(), report);
        check(error == perdure::errc::wrong_cluster &&
                  report.detail.find("keep this directory") != std::string::npos,
              "an old `joins` gets no advice to empty the only copy", r);
    }
    io.restart();
    io.run();
    check(run("left", 1, 0) == 0 && error == boost::asio::error::invalid_argument,
          "a clock that cannot raise the tokens is refused", r);
    auto const first = run("left", 1, 100);
    check(first > lost, "its tokens exceed those of the lost group", r);
    auto const second = run("left", 1, 200);
    check(second > first && second < first + 100, "only its first start raises them", r);

    copy("left/snapshots", "crashed/snapshots");
    check(run("crashed", 1, 100) == first, "it survives a crash after its snapshot", r);

    expect("alone tokens/crashed --apply", 0);
    check(run("crashed", 1, 200) > second, "it can continue alone once more", r);
}

/// Leaders 1 and 2 have the same round, and the longer log may be that of the deposed one.
void successive_leaders()
{
    perdure::ballot ballot;
    for (perdure::member_id const id : {1U, 2U}) {
        ballot = ballot.next(id);
        perdure::detail::replicated_log entries;
        entries.begin(id);
        entries.promise(ballot);
        entries.adopt(ballot, 1, std::vector<perdure::detail::log_entry>());
        perdure::configuration const members{
            .group = 7, .index = 1, .sizes = {}, .members = {{.id = id, .disk = id}}};
        entries.append({.proposed = ballot,
                        .kind = perdure::detail::entry_kind::configuration,
                        .from = {},
                        .bytes = perdure::detail::shared_bytes(encode(members))});
        perdure::detail::planned_records planned;
        planned.take(entries, 4096, 0);
        auto const records = planned.encoded();

        auto const name = "leader" + std::to_string(id);
        boost::asio::io_context io;
        perdure::wal log(io, {.directory = root / name, .segment_bytes = 65536});
        log.open();
        for (auto const& record : records)
            log.append(record);
        auto const r = expect("alone --json " + name, 0);
        check(r.says(R"("accepted_in":1,"accepted_from":)" + std::to_string(id)),
              "the later leader can be recognised", r);
    }
}

/// Two of three members have lost their disks: the third one goes on, from a snapshot or from its log alone.
void group(bool has_snapshot, bool shares_log = false)
{
    boost::asio::io_context io;
    std::vector<perdure::member_address> members;
    {
        using boost::asio::ip::tcp;
        std::vector<tcp::acceptor> taken; // So that the ports differ.
        for (perdure::member_id id = 1; id <= 3; ++id) {
            auto const& port =
                taken.emplace_back(io, tcp::endpoint(boost::asio::ip::address_v4::loopback(), 0));
            members.push_back({id, "127.0.0.1:" + std::to_string(port.local_endpoint().port())});
        }
    }
    auto const until = [&](bool const& done) {
        io.restart();
        while (!done && io.run_one() != 0) {
        }
    };
    using member = perdure::replicated<total, long>;
    auto const begin = [&](perdure::member_id id) {
        perdure::replicated_options o{.directory = root / ("member" + std::to_string(id)),
                                      .self = id,
                                      .members = members,
                                      .patience = std::chrono::minutes(1)};
        o.consensus.message_bytes = 200; // A new member learns in several messages.
        if (has_snapshot)
            o.storage.snapshot_every_bytes = 100;
        if (shares_log) {
            o.group = "totals";
            o.log = std::make_shared<perdure::shared_log>(
                perdure::wal_options{.directory = root / ("shared" + std::to_string(id))});
        }
        auto m = std::make_unique<member>(io, o);
        bool open = false;
        m->async_open([&](perdure::error_code ec, auto const&) {
            failures += ec.failed();
            open = true;
        });
        until(open);
        return m;
    };
    auto const add = [&](member& m, int count) {
        long sum = 0;
        for (; count != 0; --count) {
            bool done = false;
            m.async_execute(1, [&](perdure::error_code ec, long now) {
                failures += ec.failed();
                sum = now;
                done = true;
            });
            until(done);
        }
        return sum;
    };
    {
        auto const one = begin(1), two = begin(2), three = begin(3);
        check(add(*two, 20) == 20, "a group of three counts", {});
        bool done = false; // The first member has it all.
        one->async_query([](total const& t) { return t.value; },
                         [&](perdure::error_code ec, long now) {
                             failures += ec.failed() || now != 20;
                             done = true;
                         });
        until(done);
    }
    io.restart();
    io.run();
    fs::remove_all(root / "member2");
    fs::remove_all(root / "member3");
    if (shares_log)
        leave_shared_log();
    if (!has_snapshot)
        damaged_tail();
    auto const before = contents(root / "member1");
    auto r = expect("alone member1", 0);
    check(r.says("1, 2, 3") && r.says("behind entry") && contents(root / "member1") == before,
          "it says first what may be missing", r);
    if (has_snapshot && !shares_log) {
        expect("backup member1 bare", 0);
        fs::remove(root / "bare/manifest");
        expect("verify bare", 0);
        fs::remove_all(root / "bare/snapshots");
        expect("verify bare", 2);
        auto const bare = contents(root / "bare");
        r = expect("alone bare --apply", 3);
        check(r.says("no snapshot") && contents(root / "bare") == bare,
              "without its snapshot it cannot go on", r);
        note_later_end("member1");
        r = expect("alone member1", 2);
        check(r.says("lost its end"), "it reports lost segments", r);
    }
    r = expect("alone member1 --apply", 0);
    check(!inspect("verify member1").says("was durable"), "a lost end is given up", r);
    auto const one = begin(1);
    check(add(*one, 5) == 25, "the member that is left goes on", r);
    auto const two = begin(2);
    bool done = false;
    one->async_add_member(members[1], perdure::member_role::voter, [&](perdure::error_code ec) {
        failures += ec.failed();
        done = true;
    });
    until(done);
    check(add(*two, 5) == 30, "another one joins it", r);

    r = expect("alone clean", 3);
    check(!r.says("apply"), "another log is none of a member", r);
}

} // namespace

void members_of_groups()
{
    group(false);
    for (auto const* m : {"member1", "member2", "member3"})
        fs::remove_all(root / m);
    group(true);
    for (auto const* m : {"member1", "member2", "member3"})
        fs::remove_all(root / m);
    group(true, true);
    lone_member_of_damaged_log();
    tokens_after_alone(0); // The log is read twice.
    tokens_after_alone(std::size_t{1} << 20);
    successive_leaders();
}

} // namespace inspect_check
