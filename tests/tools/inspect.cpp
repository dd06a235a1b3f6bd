// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Runs perdure-inspect on logs that are whole, torn, damaged, in use and not there, and checks what it
// prints, how it ends, and what it leaves alone: check PATH-OF-PERDURE-INSPECT TEST-DATA

#include "checking.hpp"
#include <perdure/durable/detail/directory/state_directory.hpp>
#include <perdure/durable/detail/snapshots/snapshot_cipher.hpp>
#include <perdure/wal/detail/read/log_lock.hpp>
#include <perdure/world/posix_files.hpp>

#include <boost/asio/io_context.hpp>

#include <array>
#include <csignal>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <map>
#include <memory>
#include <regex>
#include <set>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

namespace {

using namespace inspect_check;
using namespace std::string_literals;

void look()
{
    make_log("clean", 400, true);
    auto const before = contents(root / "clean");
    expect("verify clean", 0);
    auto r = expect("stat clean --json", 0);
    check(r.lines() >= 4 && r.says("\"kind\":\"segment\",\"sequence\":1"), "stat lists segments",
          r);
    r = expect("dump clean --from 11 --to 20 --json", 0);
    check(r.lines() == 10 && r.says("{\"kind\":\"record\",\"position\":11,\"written_ms\":1011,"
                                    "\"size\":9,\"text\":\"record 11\"}\n"),
          "dump prints ten records", r);
    r = expect("dump clean --from 11 --to 11 --hex", 0);
    check(r.says("7265636f7264203131"), "dump prints hexadecimal", r);
    r = expect("tail clean --last 3", 0);
    check(r.lines() == 4 && r.says("record 398") && r.says("record 400"), "tail prints three", r);
    r = expect("tail clean --last 1 --follow --seconds 0", 0);
    check(r.says("record 400"), "tail follows", r);
    check(contents(root / "clean") == before, "looking changes nothing", r);

    if (fs::exists("/dev/full"))
        for (std::string const command : {"dump clean", "verify clean", "tail clean --follow"})
            expect(command + " >/dev/full", 3);
    expect("verify nowhere", 3);
    expect("dump", 64);
    check(expect("dump -h", 0).says("--from N"), "-h prints the usage after a command too", {});
    r = expect("dump clean --mode sideways", 64);
    check(r.says("strict, tail, point_in_time or salvage"), "a wrong mode is explained", r);
}

/// What perdure::rehearse writes.
void comparison()
{
    auto const write = [](std::string const& name, std::string const& text) {
        std::ofstream(root / name) << text;
    };
    write("old.txt", "5 17\n6 18\n6 state 99\n7 20\n");
    write("new.txt", "5 17\n6 18\n6 state 99\n7 21\n");
    write("type.txt", "5 17\n6 18\n6 state 98\n7 20\n");
    write("short.txt", "5 17\n6 refused\n");
    write("windows.txt", "5 17\r\n6 18\r\n6 state 99\r\n7 20");
    auto r = expect("compare old.txt old.txt", 0);
    check(r.says("equal_commands  3"), "compare counts what is equal", r);
    expect("compare old.txt windows.txt", 0);
    r = expect("compare old.txt new.txt --json", 1);
    check(r.says("\"differs_at\":7,\"first\":\"7 20\",\"second\":\"7 21\""),
          "compare names the first difference", r);
    r = expect("compare old.txt type.txt", 1);
    check(r.says("state_differs_after 6") && r.says("may have changed"),
          "compare tells states from results", r);
    write("one.txt", "5 17\n6 workflow a waits for 'a state of mind'\n");
    write("two.txt", "5 17\n6 workflow a is parked: no state of this type\n");
    r = expect("compare one.txt two.txt", 1);
    check(r.says("differs_at") && r.says("is parked"), "compare names a workflow that differs", r);
    r = expect("compare short.txt old.txt", 1);
    check(r.says("6 refused"), "compare shows what a program cannot read", r);
    expect("compare old.txt nowhere.txt", 3);
    r = expect("compare clean old.txt", 3);
    check(r.says("clean is no file"), "compare wants files of its own", r);
    expect("compare old.txt", 64);
}

/// Every command with every option: it has the option, or says that it does not and which it has.
void options()
{
    std::string const all = " --json --mode=tail ";
    std::pair<std::string, std::string> const commands[] = {
        {"verify clean", all},
        {"stat clean", all},
        {"dump clean", all + "--from=1 --to=2 --hex "},
        {"tail clean", all + "--last=1 --hex --follow --seconds=0 "},
        {"backup clean scratch", all},
        {"compare old.txt old.txt", all},
        {"restore clean scratch", all + "--position=2 --time=1002 "},
        {"convert clean scratch", all + "--checksum=xxh3 --segment-bytes=8192 "},
        {"repair clean", all + "--from=clean --apply "},
        {"cut clean", all + "--position=400 --apply "},
        {"alone clean", all + "--apply "}};
    std::set<std::string> known;
    for (auto const& c : commands)
        for (std::istringstream in(c.second); in >> std::ws && !in.eof();) {
            std::string o;
            in >> o;
            known.insert(o);
        }
    for (auto const& [command, own] : commands)
        for (auto const& o : known) {
            auto const name = o.substr(0, o.find('='));
            if (own.find(' ' + name + '=') != own.npos || own.find(' ' + name + ' ') != own.npos)
                continue;
            auto const r = expect(command + ' ' + o, 64);
            check(r.says(command.substr(0, command.find(' ')) + " has no option " + name +
                         "; it has --json, "),
                  "the option is refused by name", r);
        }
    check(!fs::exists(root / "scratch"), "nothing was written", {});
    for (auto const& [command, own] : commands) {
        if (command.starts_with("cut") || command.starts_with("repair") ||
            command.starts_with("alone"))
            continue;
        expect(command + own, 0);
        fs::remove_all(root / "scratch");
    }
    // Empty: a variable of a script that was not set.
    for (std::string const wrong :
         {"dump clean --to ''", "dump clean --to 1e3", "repair clean --apply --from ''",
          "verify ''", "restore clean scratch --time ''", "dump clean --hex=1", "dump clean --to",
          "look clean"})
        expect(wrong, 64);
    check(inspect("dump clean --to x").says("--to is 'x'; it takes the number of a record"),
          "what an option takes is said", {});
}

/// One moment, as people and programs write it.
void times()
{
    // Records 1 to 400, a second apart, from 2026-12-22T15:00:01Z on.
    constexpr std::uint64_t begin = 1'797'951'600'000;
    make_log("dated", 400, true, false, begin, 1000);
    auto const last = [](std::string const& log, std::string const& when,
                         std::string const& before = {}) {
        fs::remove_all(root / "as-of");
        auto const r = inspect("restore " + log + " as-of --json --time " + when, before);
        if (r.code != 0)
            return std::to_string(r.code) + ": " + r.text;
        auto const at = r.text.find("\"last\":");
        return r.text.substr(at + 7, r.text.find(',', at) - at - 7);
    };
    for (std::string const when :
         {"2026-12-22T15:04:00Z", "2026-12-22T15:04:00.999Z", "2026-12-22T16:04+01:00",
          "'2026-12-22 15:04'", "'2026-12-22 10:04:00 -0500'", "'22 Dec 2026 3:04 PM'",
          "20261222T150400Z", "20261222150400", "202612221504", "' 1797951840 '", "1797951840",
          "1797951840.25", "1797951840000", "1797951840000000", "1797951840000000000"})
        check(last("dated", when, "TZ=UTC") == "240", when + " is understood", {});
    // Without a zone it is the time of this machine.
    check(last("dated", "'2026-12-22 10:04'", "TZ=EST5EDT,M3.2.0,M11.1.0") == "240", "a local time",
          {});
    for (std::string const when :
         {"yesterday", "2026-12-22", "'2/3/2026 10:00'", "15:04", "-5",
          "'2026-11-01 01:30'" /* comes twice */, "'2026-03-08 02:30'" /* never */})
        check(
            last("dated", when, "TZ=EST5EDT,M3.2.0,M11.1.0").find("2026-12-22T15:04:05Z, '2026") !=
                std::string::npos,
            when + " is refused with the forms that are not", {});
    check(last("dated", "2026-12-22T15:00:00Z")
              .starts_with("64: perdure-inspect: no record of dated is as old"),
          "nothing is that old", {});
    check(last("clean", "0").starts_with("64"), "0 is a time, and not none", {});
    check(last("clean", "2026-12-22T15:04:00Z").starts_with("64"), "a log with another clock", {});

    auto r = expect("restore dated late --time 2027-01-01T00:00Z", 0);
    check(r.says("ends before --time"), "a time after the end is reported", r);
    r = expect("restore dated exact --time 2026-12-22T15:06:40Z", 0);
    check(!r.says("ends before --time"), "the last record's time is not after the end", r);

    // After a crash the end of a log is read another way; its times count all the same.
    make_log("crashed", 50, false, false, begin, 1000);
    check(last("crashed", "1797951649") == "49", "the last record after a crash has its own time",
          {});

    // Where records have no times nobody knows which are older.
    make_log("timeless", 50, true, false, 0, 0);
    check(last("timeless", "2026-12-22T15:04:00Z").find("have no time, so --time cannot") !=
              std::string::npos,
          "a log without times is refused", {});
    make_state("undated", 40);
    check(last("undated", "1797951840").starts_with("64"),
          "a durable state without a clock is refused", {});
    check(!fs::exists(root / "as-of") && !fs::exists(root / "as-of.unfinished"), "nothing is left",
          {});
}

/// A copy is built in OUT.unfinished, and first removes what a crash has left there.
void source_in_draft()
{
    make_state("kept.unfinished", 40);
    auto const before = contents(root / "kept.unfinished");
    for (std::string const command :
         {"backup kept.unfinished kept", "restore ./kept.unfinished/ kept --position 35",
          "convert kept.unfinished/log kept"}) {
        auto const r = expect(command, 64);
        check(fs::exists(root / "kept.unfinished") && contents(root / "kept.unfinished") == before,
              "a copy leaves its source alone", r);
    }
    expect("backup kept.unfinished other-name", 0);
}

void copies()
{
    expect("restore clean early --position 150", 0);
    auto r = expect("tail early --last 1 --json", 0);
    check(r.says("\"text\":\"record 150\""), "the restored log ends at 150", r);
    expect("restore clean then --time 1123", 0);
    r = expect("tail then --last 1 --json", 0);
    check(r.says("\"text\":\"record 123\""), "the restored log ends at that time", r);
    make_log("trimmed", 2000, true);
    trim("trimmed", 1900);
    for (std::string const command :
         {"restore trimmed none --position 5", "cut trimmed --position 5 --apply"}) {
        r = expect(command, 64);
        check(r.says("begins at record") && !fs::exists(root / "none"),
              "what was trimmed cannot be had", r);
    }
    expect("convert clean other --checksum xxh3 --segment-bytes 8192", 0);
    r = expect("dump other --json", 0);
    check(r.text == inspect("dump clean --json").text, "a conversion keeps every record", r);
    r = expect("restore clean early", 3);
    check(r.says("File exists"), "nothing is overwritten", r);

    std::uint64_t in_backup = 0;
    make_state("state", 200, [&](int i) {
        if (i != 140)
            return;
        auto const b = expect("backup state backup", 0);
        check(b.says("copied") && b.says("records"), "a backup of a state in use", b);
        expect("verify state --json", 0);
        in_backup = 140;
    });
    expect("verify backup", 0);
    r = expect("stat backup", 0);
    check(value_in("backup") == in_backup, "the backup holds what was acknowledged", r);
    check(value_in("state") == 200, "the state was not disturbed", r);
    expect("restore backup earlier --position 130", 0);
    check(value_in("earlier") == 130, "a state restored to a position", r);
    // A backup whose only good snapshot is bad is found to be one.
    for (auto const& entry : fs::directory_iterator(root / "backup/snapshots"))
        if (entry.path().extension() == ".snap")
            flip(entry.path(), 300);
    expect("verify backup", 2);
}

/// Copies carry a state's identity, and go into volumes.
void states()
{
    make_state("named", 40);
    perdure::posix_files<> files;
    perdure::error_code unwritten;
    perdure::detail::epoch_history epochs;
    epochs.begin({.number = 7, .primary = 2, .life = 3, .first = 1});
    perdure::detail::state_directory const named((root / "named").string()),
        volume((root / "volume").string());
    named.store_epochs(files, epochs, unwritten);
    fs::create_directories(root / "volume/lost+found");
    auto r = expect("backup named/. volume/", 0);
    auto const original = named.read_identity(files, unwritten).manifest.value();
    auto copy = volume.read_identity(files, unwritten).manifest.value();
    auto const copied = std::exchange(copy.epochs, epochs);
    check(copy == original && copied == volume.read_epochs(files, unwritten) &&
              copied.common(50, epochs, 50) == 40,
          "a copy has the manifest, and the epochs up to its end", r);
    check(value_in("volume") == 40 && fs::exists(root / "volume/lost+found"), "a volume is filled",
          r);
    expect("restore named volume", 3);
    fs::create_directories(root / "interrupted/log/wal-lock");
    check(expect("verify interrupted", 3).says("unfinished"), "an unfinished copy is called so",
          {});
    expect("restore named interrupted", 0);
    fs::create_directory(root / "empty");
    expect("restore clean empty --position 7", 0);
    expect("cut . --position 5 --apply", 0, "cd empty &&");
    check(fs::exists(root / "empty.copy1"), "the copy of '.' lies beside it", {});
    flip(root / "interrupted/manifest", 20);
    expect("verify interrupted", 2);
    fs::remove(root / "interrupted/manifest");
    expect("verify interrupted", 0);

    // Only the manifest knows of the later openings' segments.
    make_state("shortened", 5);
    fs::copy(root / "shortened/log", root / "first_log");
    make_state("shortened", 1);
    fs::copy(root / "shortened/log", root / "second_log");
    for (int i = 0; i != 3; ++i)
        make_state("shortened", 1);
    fs::rename(root / "shortened/log", root / "whole_log");
    fs::rename(root / "first_log", root / "shortened/log");
    fs::remove(root / "shortened/log/wal-lock");
    for (std::string const command :
         {"verify shortened", "backup shortened rest", "restore shortened rest --position 6",
          "repair shortened --apply", "cut shortened --position 6 --apply", "dump shortened",
          "tail shortened", "tail shortened --follow --seconds 0"})
        check(expect(command, 2).says("ends at 5"), command + " reports the lost end", {});
    expect("dump shortened --to 5", 0);
    fs::copy(root / "shortened", root / "mended", fs::copy_options::recursive);
    for (std::string const from : {"shortened --apply", "second_log --apply", "whole_log"})
        check(expect("repair mended --from " + from, 2).says("lost its end"),
              "a repair from " + from + " reports the lost end", {});
    r = expect("repair mended --from whole_log --apply", 0);
    check(value_in("mended") == 9, "a repair fetches the lost end", r);
    expect("restore shortened rest --position 5", 0);
    r = expect("cut shortened --position 5 --apply", 0);
    check(value_in("rest") == 5 && value_in("shortened") == 5, "the loss can be accepted", r);
}

/// A cut before the snapshot would be undone, and one after it would leave a gap.
void cut_of_state()
{
    make_state("uncut", 40);
    for (std::string const copy : {"with_manifest", "without_manifest"}) {
        auto const before = contents(root / "uncut");
        for (std::string const rest : {" --position 2", " --position 2 --apply",
                                       " --position 35 --apply", "/log --position 35 --apply"}) {
            auto const r = expect("cut uncut" + rest, 64);
            check(r.says("restore uncut OUT --position") && contents(root / "uncut") == before,
                  "a cut of a state only names the way out", r);
        }
        auto const r = expect("restore uncut " + copy + " --position 2", 0);
        check(value_in(copy) == 2, "a restore takes the state back", r);
        fs::remove(root / "uncut/manifest");
    }
}

/// One directory of a state may be a link to a disk that is not mounted.
void missing_parts()
{
    make_state("parted", 200);
    for (std::string const part : {"parted/log", "parted/snapshots"}) {
        fs::rename(root / part, root / "unmounted");
        check(expect("verify parted", 3).says(part), "the missing directory is named", {});
        check(expect("backup parted half", 3).says(part), "a backup names it too", {});
        fs::remove_all(root / "half");
        fs::rename(root / "unmounted", root / part);
        expect("verify " + part, 0);
    }
}

/// No command may call a state sound that has lost a command after its snapshot.
void gap_in_state()
{
    make_state("holed", 50); // Its snapshot has 30 commands.
    fs::copy(root / "holed", root / "covered", fs::copy_options::recursive);
    fs::copy(root / "holed", root / "unhurt", fs::copy_options::recursive);
    constexpr int past_the_middle = 4096 + 2400; // Of a segment, which has about 21 records.
    flip(root / "covered/log/wal-00000000000000000001.seg", past_the_middle, 300);
    auto r = expect("repair covered --apply", 0);
    expect("verify covered", 0);
    check(value_in("covered") == 50, "a snapshot makes up for lost records", r);

    flip(root / "holed/log/wal-00000000000000000002.seg", past_the_middle, 300);
    auto const before = contents(root / "holed");
    r = expect("repair holed --apply", 2);
    check(contents(root / "holed") == before, "a useless repair changes nothing", r);
    std::smatch advice;
    if (std::regex_search(r.text, advice, std::regex("OUT( --mode salvage --position ([0-9]+))"))) {
        inspect("restore holed before_hole" + advice.str(1));
        check(std::to_string(value_in("before_hole")) == advice.str(2), "the advice works", r);
    }
    check(!advice.empty(), "the repair names the way out", r);
    check(expect("repair holed --mode strict --apply", 2).says("nothing"),
          "a mode that fails is useless too", {});

    fs::copy(root / "holed", root / "given_up", fs::copy_options::recursive);
    expect("repair given_up --from holed --mode salvage --apply", 2);
    check(expect("verify given_up", 2).says("skips none"), "the gap is reported", {});
    expect("repair given_up", 2);
    expect("backup given_up useless", 2);
    check(expect("repair given_up --from unhurt --apply", 2).says("stay lost"), "it is final", {});
    r = expect("repair holed --from unhurt --apply", 0);
    expect("verify holed", 0);
    check(value_in("holed") == 50, "another copy fills the gap", r);
}

/// Marks numbers. Saved in slices, while commands go on.
struct marks {
    static constexpr bool replay_is_idempotent = true;
    std::map<int, int> values = [] {
        std::map<int, int> all;
        for (int i = 0; i != 300'000; ++i)
            all.emplace_hint(all.end(), i, 0);
        return all;
    }();
    int apply(int which) { return values[which] = 1; }
    void serialize(auto& archive, unsigned) { archive& values; }
    auto slices() const { return perdure::ordered_slices(values, 64); }
    void load_slices(perdure::portable_iarchive& ar)
    {
        values.clear();
        perdure::load_slices_of(ar, values);
    }
};

/// A mistake that a snapshot from before it already holds does not come back with that.
void mistake_in_snapshot()
{
    constexpr int mistake = 299'999;
    boost::asio::io_context io;
    perdure::durable_options o;
    o.directory = (root / "marks").string();
    {
        perdure::durable<marks, int> state(io, o);
        auto const note = [](perdure::error_code ec, auto const&) { failures += ec.failed(); };
        state.async_open(note);
        io.run();
        for (int const last : {1, 2}) {
            io.restart();
            state.async_execute(last, note);
            io.run();
            io.restart();
            state.async_snapshot(note);
            if (last == 2)
                state.async_execute(mistake, note);
            io.run();
        }
    }
    auto const r = expect("restore marks before-mistake --position 2", 0);
    o.directory = (root / "before-mistake").string();
    perdure::durable<marks, int> state(io, o);
    state.async_open([](perdure::error_code ec, auto const&) { failures += ec.failed(); });
    io.restart();
    io.run();
    auto const& values = state.state().values;
    check(values.at(1) == 1 && values.at(2) == 1 && values.at(mistake) == 0,
          "the mistake is undone", r);
}

/// Backups while snapshots come and go, and the log with them.
void busy()
{
    for (bool const incremental : {false, true}) {
        std::string const name = incremental ? "busy-shared" : "busy";
        std::vector<std::pair<std::uint64_t, std::uint64_t>> held;
        {
            busy_state const state(name, incremental);
            for (int i = 0; i != 20; ++i) {
                auto const from = state.acknowledged();
                expect("backup " + name + ' ' + name + "-backup" + std::to_string(i), 0);
                expect("verify " + name, 0);
                held.emplace_back(from, state.acknowledged() + 1);
            }
        }
        for (std::size_t i = 0; i != held.size(); ++i) {
            auto const backup = name + "-backup" + std::to_string(i);
            auto const r = expect("verify " + backup, 0);
            if (r.code == 0) {
                auto const value = value_in<wide>(backup);
                check(held[i].first <= value && value <= held[i].second,
                      backup + " holds what was acknowledged before, and nothing from after", r);
            }
            fs::remove_all(root / backup);
        }
    }
}

void stores()
{
    make_store("store", 3);
    expect("verify store", 0);
    auto r = expect("backup store store-backup --json", 0);
    check(r.says("\"copied\":2,\"left_out\":0"), "both generations are copied", r);
    // An unfinished one is none, and packs that no snapshot needs are not copied.
    std::ofstream(root / "store/.tmp-1-snapshot-00000000000000000009.snap") << "begun";
    std::ofstream(root / "store/snapshot-00000000000000000009.pack") << "nobody's";
    r = expect("backup store store-again --json", 0);
    check(r.says("\"copied\":2,\"left_out\":0"), "what is being written is not counted", r);
    check(contents(root / "store-again") == contents(root / "store-backup"), "only what is needed",
          r);
    // Files may have 4 KiB: the error of a copy is the one that is reported.
    r = expect("backup store store-full", 3, "trap '' XFSZ; ulimit -f 8;");
    check(r.says("too large") && !fs::exists(root / "store-full"), "a failed copy is reported", r);

    // A damaged one is left out, and that is said.
    flip(root / "store-backup/snapshot-00000000000000000003.snap", 300);
    r = expect("backup store-backup store-part --json", 2);
    check(r.says("\"copied\":1,\"left_out\":1") && r.says("00000003.snap"), "it is named", r);
    expect("verify store-part", 0);
    // A pack that is not there is a loss, as long as a snapshot needs it.
    remove_last(root / "store-again", ".pack");
    expect("verify store-again", 2);
    flip(root / "store-part/snapshot-00000000000000000001.pack", 20);
    expect("verify store-part", 2);
}

/// What is intact and cannot be read by this tool is not called damaged.
void unknown()
{
    perdure::snapshot_options sealed;
    sealed.keys = std::make_shared<perdure::detail::keys_of_log>(std::make_shared<no_secret>());
    sealed.encrypts = true;
    {
        boost::asio::io_context io;
        perdure::snapshot_store store(io, (root / "sealed").string(), sealed);
        counter const value;
        store.async_save(value, 1,
                         [](perdure::error_code ec, auto const&) { failures += ec.failed(); });
        io.run();
    }
    auto const verified = expect("verify sealed --json", 0);
    check(verified.says("\"key\":\"" + std::to_string(sealed.keys->key_id()) + '"'),
          "its key is named", verified);
    make_log("secret", 20, true, true);
    auto const before = contents(root / "secret");
    for (std::string const command :
         {"verify", "stat", "dump", "tail", "repair", "repair --apply"}) {
        auto const r = expect(command + " secret", 3);
        check(r.says("key"), "the reason is said", r);
    }
    expect("backup secret secret-backup", 3);
    check(contents(root / "secret") == before && !fs::exists(root / "secret.copy1"),
          "it is left alone", {});

    make_log("newer", 20, true);
    for (std::size_t const copy : {std::size_t{0}, perdure::wal_format::header_copy})
        patch(root / "newer/wal-00000000000000000001.seg", copy, perdure::wal_format::header_bytes,
              8, 9);
    auto r = expect("verify newer", 3);
    check(r.says("newer than this"), "a newer log is called so", r);
    expect("backup newer newer-backup", 3);

    make_store("newer-store", 3);
    auto const newest = root / "newer-store/snapshot-00000000000000000003.snap";
    std::byte header_size[4]{};
    std::ifstream(newest, std::ios::binary).seekg(12).read(reinterpret_cast<char*>(header_size), 4);
    patch(newest, 0, perdure::load_little<std::uint32_t>(header_size), 8, 9);
    r = expect("verify newer-store", 3);
    check(r.says("newer than this"), "a newer snapshot is called so", r);
    r = expect("backup newer-store newer-store-backup", 3);
    check(!fs::exists(root / "newer-store-backup"), "an older one is no backup of it", r);
    // What is damaged is so whatever else cannot be read.
    flip(root / "newer-store/snapshot-00000000000000000002.snap", 300);
    expect("verify newer-store", 2);
}

/// What is written behind an end that was read before is no sign of a loss.
void appending()
{
    busy_log const log("appending");
    for (int i = 0; i != 5; ++i) {
        expect("verify appending", 0);
        expect("backup appending appending-backup" + std::to_string(i), 0);
    }
}

void torn()
{
    make_log("torn", 50, false);
    // The last group is not whole; nothing says that it was durable.
    fs::resize_file(root / "torn/wal-lock", 960);
    auto const file = root / "torn/wal-00000000000000000001.seg";
    std::string const bytes = contents(root / "torn")["wal-00000000000000000001.seg"];
    auto const last = bytes.rfind("record 50");
    flip(file, static_cast<std::streamoff>(last));
    auto const before = contents(root / "torn");
    auto r = expect("verify torn --json", 1);
    check(r.says("torn tail"), "a torn tail is called so", r);
    r = expect("dump torn --json", 1);
    check(r.lines() == 49, "what stands before a torn tail is printed", r);
    expect("verify torn --mode strict", 2);
    { // The same bytes are a write in flight while a program has the log open.
        perdure::error_code ec;
        perdure::posix_files<> files;
        perdure::detail::log_lock<perdure::posix_files<>> lock;
        lock.take(files, (root / "torn").string(), ec);
        expect("verify torn", 0);
        expect("verify torn --mode strict", 0);
    }
    r = expect("repair torn", 1);
    check(contents(root / "torn") == before, "a dry run changes nothing", r);
    r = expect("repair torn --mode tail --apply", 0);
    check(contents(root / "torn.copy1") == before, "the log was copied first", r);
    expect("verify torn", 0);
}

void following()
{
    make_log("followed", 2, true);
    auto const command = "exec '" + tool + "' tail '" + (root / "followed").string() +
                         "' --last 1 --follow --json --seconds 60";
    auto* const printed = ::popen(("echo $$; " + command).c_str(), "r");
    auto const line = [&] {
        std::array<char, 256> text{};
        return std::string(std::fgets(text.data(), text.size(), printed) ? text.data() : "");
    };
    auto const process = std::stoi(line());
    auto const says = [&](std::string const& text) {
        check(line().find(text) != std::string::npos, "tail --follow prints " + text, {});
    };
    says("record 2");
    make_log("followed", 1, true, false, 5000);
    says(R"("position":3,"written_ms":5001,"size":8,"text":"record 1")");
    expect("cut followed --position 2 --apply", 0);
    says(R"("position":3,"to":3,"what":"cut off")");
    ::kill(process, SIGTERM);
    ::pclose(printed);
}

void damaged()
{
    make_log("bad", 400, true);
    flip(root / "bad/wal-00000000000000000001.seg", 4096 + 200);
    auto const before = contents(root / "bad");
    auto r = expect("verify bad --json", 2);
    check(r.says("wal-00000000000000000001.seg"), "the damaged file is named", r);
    expect("dump bad", 2);
    for (std::string const command : {"tail bad --follow", "tail bad --follow --seconds 0"})
        check(expect(command, 2).says("wal-00000000000000000001.seg"),
              command + " names the damaged file", {});
    expect("backup bad bad-backup", 2);
    r = expect("repair bad", 2);
    check(r.says("would_be") && r.says("opened with losses"), "repair says what it would do", r);
    check(contents(root / "bad") == before, "a dry run changes nothing", r);
    {
        // In use: by this process.
        boost::asio::io_context io;
        perdure::wal_options o;
        o.directory = (root / "bad").string();
        o.mode = perdure::recovery_mode::strict;
        perdure::posix_files<> files;
        perdure::error_code ec;
        auto lock = files.open(o.directory + "/wal-lock", perdure::open_mode::read_write, ec);
        lock.lock(ec);
        r = expect("repair bad --apply", 3);
        check(r.says("in use") || r.says("open"), "a log in use is not touched", r);
    }
    r = expect("repair bad --apply", 0);
    check(contents(root / "bad.copy1") == before, "the log was copied first", r);
    expect("verify bad", 0);
    r = expect("dump bad --json", 0);
    check(r.says("\"kind\":\"gap\"") && r.says("\"text\":\"record 400\""),
          "what was lost is a gap, and all else is there", r);
    check(r.lines() >= 395, "at most the damaged group is lost", r);

    r = expect("cut bad --position 100", 0);
    check(r.says("would_drop"), "cut says what it would do", r);
    expect("cut bad --position 100 --apply", 0);
    r = expect("tail bad --last 1 --json", 0);
    check(r.says("\"text\":\"record 100\""), "the end is cut off", r);
    r = expect("backup bad cut_copy", 0);
    check(inspect("dump cut_copy").text == inspect("dump bad").text, "a copy has the last gap", r);
    r = expect("restore bad in_gap --position 150 --json", 0);
    check(r.says("\"last\":150"), "a copy may end inside a gap", r);
}

/// The records without the time at which they were written.
std::string records(std::string const& directory)
{
    return std::regex_replace(inspect("dump " + directory + " --json").text,
                              std::regex("\"written_ms\":[0-9]+,"), "");
}

/// Two copies of a log, each with another damage, mend each other.
void pair()
{
    make_log("one", 4000, true);
    fs::copy(root / "one", root / "two");
    auto const all = records("one");
    flip(root / "one/wal-00000000000000000001.seg", 4096 + 200);
    fs::remove(root / "two/wal-00000000000000000003.seg");
    auto const before = contents(root / "one");
    auto r = expect("repair one --from two", 2);
    check(r.says("--apply does it") && contents(root / "one") == before,
          "a dry run changes nothing", r);
    for (std::string const which : {"one --from two", "two --from one"}) {
        r = expect("repair " + which + " --apply", 0);
        expect("verify " + which.substr(0, 3), 0);
        check(records(which.substr(0, 3)) == all, "every record is there again", r);
        r = expect("repair " + which + " --apply", 0);
        check(r.says("all that the other one has"), "a second repair finds nothing to do", r);
    }
    make_log("stranger", 10, true);
    r = expect("repair one --from stranger", 3);
    check(r.says("another log"), "another log is no copy", r);
}

/// Copies that have diverged, or that do not reach back to the log's end.
void unfit_copies()
{
    make_log("own_way", 10, true);
    for (auto const* copy : {"other_way", "lagging"})
        fs::copy(root / "own_way", root / copy);
    make_log("own_way", 30, true);
    make_log("other_way", 1, true);
    make_log("other_way", 29, true);
    fs::copy(root / "own_way", root / "same_way");
    for (auto const& [name, bytes] : contents(root / "own_way"))
        if (auto const at = bytes.find("record 15"); at != bytes.npos)
            flip(root / "own_way" / name, static_cast<std::streamoff>(at));
    auto const before = contents(root / "own_way");
    for (std::string const apply : {"", " --apply"}) {
        auto const r = expect("repair own_way --from other_way" + apply, 2);
        check(r.says("other records") && contents(root / "own_way") == before,
              "a diverged copy is refused, and leaves nothing", r);
    }
    auto r = expect("repair own_way --from same_way --apply", 0);
    check(records("own_way") == records("same_way"), "the right copy still repairs it", r);

    trim("same_way", 20);
    r = expect("repair lagging --from same_way --apply", 2);
    check(r.says("both have lost"), "a repair makes no gap unasked", r);
    expect("repair lagging --from same_way --apply --mode salvage", 0);
}

} // namespace

int main(int argc, char** argv)
{
    if (argc != 3) {
        std::cerr << "usage: " << argv[0] << " PATH-OF-PERDURE-INSPECT TEST-DATA\n";
        return 2;
    }
    tool = fs::absolute(argv[1]).string();
    auto pattern = (fs::temp_directory_path() / "perdure-inspect-XXXXXX").string();
    if (!::mkdtemp(pattern.data()))
        return 3;
    root = pattern;
    look();
    comparison();
    options();
    times();
    copies();
    source_in_draft();
    states();
    cut_of_state();
    missing_parts();
    gap_in_state();
    mistake_in_snapshot();
    backups_in_s3();
    stores();
    busy();
    appending();
    unknown();
    torn();
    following();
    damaged();
    pair();
    unfit_copies();
    members_of_groups();
    consumers();
    merges(fs::absolute(argv[2]) / "wal/second_directory");
    fs::remove_all(root);
    std::cout << (failures == 0 ? "all as promised\n"s
                                : std::to_string(failures) + " checks failed\n");
    return failures != 0;
}
