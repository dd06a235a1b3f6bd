// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The disk fails under an open log.

#include "support/catch.hpp"
#include "wal/faulty_log.hpp"
#include <perdure/wal/detail/repair/answer_repair.hpp>

#include <boost/asio/steady_timer.hpp>

#include <filesystem>
#include <fstream>
#include <functional>
#include <map>
#include <span>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

using namespace perdure;
using namespace std::chrono_literals;
using perdure::detail::async_answer_repair;
using fixture = faulty_log;

namespace {

using file_contents = std::map<std::string, std::string>;

file_contents contents_of(std::string const& directory)
{
    file_contents all;
    for (auto const& entry : std::filesystem::recursive_directory_iterator(directory))
        if (entry.is_regular_file()) {
            auto& bytes = all[entry.path().generic_string()];
            bytes.resize(static_cast<std::size_t>(entry.file_size()));
            std::ifstream(entry.path(), std::ios::binary)
                .read(bytes.data(), static_cast<std::streamsize>(bytes.size()));
        }
    return all;
}

std::string numbered_record(int n)
{
    return "record " + std::to_string(n) + std::string(700, '.');
}

/// Leaves a log with 20 records in several segments, and damages those in `damaged`.
void write_damaged_log(temporary_directory const& d, std::vector<int> const& damaged)
{
    {
        fixture f(d, 8192);
        f.log.open();
        for (int n = 1; n <= 20; ++n)
            f.appended(numbered_record(n));
    }
    for (auto const& [path, bytes] : contents_of(d.path()))
        for (int const n : damaged)
            if (auto const at = bytes.find(numbered_record(n)); at != bytes.npos)
                std::fstream(path, std::ios::in | std::ios::out | std::ios::binary)
                    .seekp(static_cast<std::streamoff>(at))
                    .put('!');
}

error_code trimmed_up_to(fixture& f, position up_to)
{
    error_code result = errc::timed_out;
    f.log.async_trim(up_to, [&](error_code ec) { result = ec; });
    f.run();
    return result;
}

/// Runs the loop until the log reports a shortage, and ends that.
void end_shortage(fixture& f)
{
    f.io.restart();
    while (f.events.empty() && f.io.run_one() != 0) {
    }
    REQUIRE(!f.events.empty());
    CHECK(f.events.front().kind == wal_event_kind::no_space);
    f.faults->clear();
    f.run();
}

/// The records of async_replay, and its final position.
std::pair<std::map<position, std::string>, position> replayed(fixture& f, position from)
{
    std::pair<std::map<position, std::string>, position> out;
    f.log.async_replay(
        from,
        [&](position at, std::span<std::byte const> b) {
            CHECK(out.first.emplace(at, as_text(b)).second);
        },
        [&](error_code ec, position next) {
            CHECK(!ec);
            out.second = next;
        });
    f.run();
    return out;
}

} // namespace

TEST_CASE("scenario P1, WALWriteErrorNoRecovery: a failed sync or write is final, and what was durable stays readable",
          "[wal][asio]")
{
    // The next sync would succeed, and prove nothing.
    auto const call = GENERATE(system_call::fdatasync, system_call::pwritev);
    temporary_directory d;
    {
        fixture f(d);
        f.log.open();
        f.append("durable");
        f.run();
        f.faults->fail(call, EIO);
        f.append("lost 1");
        f.append("lost 2");
        f.run();
        REQUIRE(f.results.size() == 3);
        CHECK(!f.results[0]->ec);
        for (int i : {1, 2}) {
            auto const& r = *f.results[static_cast<std::size_t>(i)];
            CHECK(r.ec == errc::log_failed);
            CHECK(r.at == static_cast<position>(i + 1)); // It may be written.
        }
        CHECK(f.log.durable_position() == 1);
        auto const syncs = f.faults->calls(system_call::fdatasync);
        f.append("refused");
        f.run();
        CHECK(f.results.back()->ec == errc::log_failed);
        CHECK(f.results.back()->at == 0);
        CHECK(f.faults->calls(system_call::fdatasync) == syncs);
        error_code closing;
        f.log.async_close([&](error_code ec) { closing = ec; });
        f.run();
        CHECK(closing == errc::log_failed);
    }
    fixture again(d);
    auto const report = again.log.open();
    INFO(report);
    auto const all = read_all(again.log);
    CHECK(all.at(1) == "durable");
}

TEST_CASE("scenario P2: what a failed sync left in the cache is written again before it is served",
          "[wal][asio]")
{
    // The record can be read after the failed sync, but is not on disk.
    temporary_directory d;
    {
        fixture f(d);
        f.log.open();
        f.append("durable");
        f.run();
        f.faults->fail(system_call::fdatasync, EIO);
        f.append("only in the cache");
        f.run();
        CHECK(f.results.back()->ec == errc::log_failed);
    }
    fixture again(d);
    auto const report = again.log.open();
    INFO(report);
    CHECK(report.outcome == recovery_outcome::recovered);
    CHECK(report.durable < report.recovered.last);
    CHECK(read_all(again.log).at(2) == "only in the cache");
    // It stands in the new segment now.
    std::string newest;
    for (auto const& e : std::filesystem::directory_iterator(d / "log"))
        if (e.path().extension() == ".seg" && e.file_size() > 4096) { // One being made may vanish; a segment stays.
            std::ifstream in(e.path(), std::ios::binary);
            std::string const text((std::istreambuf_iterator<char>(in)), {});
            if (text.find("only in the cache") != std::string::npos)
                newest = std::max(newest, e.path().filename().string());
        }
    CHECK(newest > "wal-00000000000000000001.seg");
}

TEST_CASE("scenario P6: lack of space fails what waits, loses nothing, and passes", "[wal][asio]")
{
    temporary_directory d;
    auto const call = GENERATE(system_call::fallocate, system_call::pwritev);
    auto const error = GENERATE(ENOSPC, EDQUOT);
    std::map<position, std::string> acknowledged;
    {
        fixture f(d, 8192);
        f.log.open();
        f.run(); // The next segment is made.
        int refused = 0;
        for (int i = 0; i != 60; ++i) {
            if (i == 25)
                f.faults->fail(call, error, 1, 3);
            f.append("record " + std::to_string(i) + std::string(200, '.'));
            f.run();
            auto const& r = *f.results.back();
            if (r.ec) {
                ++refused;
                CHECK(r.ec == errc::no_space);
                CHECK(r.at == 0);
                CHECK(f.log.durable_position() + 1 == f.log.next_position());
            }
        }
        CHECK(f.faults->all_happened());
        CHECK(refused > 0);
        CHECK(refused <= 3);
        CHECK(read_all(f.log) == f.acknowledged);
        CHECK(f.log.next_position() == f.acknowledged.size() + 1);
        acknowledged = f.acknowledged;
        CHECK(acknowledged.size() == static_cast<std::size_t>(60 - refused));
    }
    fixture again(d, 8192);
    INFO(again.log.open());
    CHECK(read_all(again.log) == acknowledged);
}

TEST_CASE("wal: who waits for an older record is told when there was no space to sync it, and may wait again",
          "[wal][asio]")
{
    temporary_directory d;
    fixture f(d);
    f.log.open();
    REQUIRE(!f.appended("older", durability::os).ec);
    f.faults->fail(system_call::pwritev, ENOSPC);
    std::optional<fixture::outcome> waited;
    auto const wait = [&] {
        f.log.async_wait_durable(1, [&](error_code ec, position p) { waited = fixture::outcome{ec, p}; });
    };
    f.append("refused");
    wait();
    f.run();
    CHECK(f.results.back()->ec == errc::no_space);
    CHECK(f.results.back()->at == 0);
    CHECK(waited.value().ec == errc::no_space);
    CHECK(waited.value().at == 1); // It is written all the same.
    wait();
    f.run();
    CHECK(!waited.value().ec);
    CHECK(read_all(f.log) == std::map<position, std::string>{{1, "older"}});
}

TEST_CASE("wal: who waits for a record that is being written is told if there was no space for it", "[wal][asio]")
{
    temporary_directory d;
    fixture f(d);
    f.log.open();
    f.run();
    f.faults->fail(system_call::pwritev, ENOSPC);
    f.faults->hold(system_call::pwritev);
    f.append("refused");
    f.io.restart();
    f.io.poll();
    f.faults->wait_until_held();
    std::optional<fixture::outcome> waited;
    f.log.async_wait_durable(1, [&](error_code ec, position p) { waited = fixture::outcome{ec, p}; });
    f.faults->release();
    f.run();
    CHECK(waited.value().ec == errc::no_space);
    CHECK(waited.value().at == 0); // Another record gets its position.
    CHECK(f.appended("another").at == 1);
}

TEST_CASE("wal: lack of space that the system tells late is a failure, if something was lost", "[wal][asio]")
{
    // On network file systems a write may succeed, and the next one tell that there was no space for it.
    bool const by_footer = GENERATE(false, true);
    temporary_directory d;
    fixture f(d, 8192);
    f.log.open();
    f.run();
    REQUIRE(!f.appended("durable").ec);
    REQUIRE(!f.appended(std::string(500, 'x'), durability::os).ec);
    auto const segment = d / "log/wal-00000000000000000001.seg";
    {
        std::fstream file(segment, std::ios::in | std::ios::out | std::ios::binary);
        std::string const all((std::istreambuf_iterator<char>(file)), {});
        auto const at = all.find("xxxx");
        REQUIRE(at != all.npos);
        file.seekp(static_cast<std::streamoff>(at)).write(std::string(500, '\0').data(), 500); // As if it was never there.
    }
    f.faults->fail(system_call::pwritev, ENOSPC);
    auto const next = f.appended(std::string(by_footer ? 3500 : 10, 'y'));
    CHECK(f.faults->all_happened());
    CHECK(next.ec == errc::log_failed);
    CHECK(f.log.durable_position() == 1);
    CHECK(f.appended("refused").ec == errc::log_failed);
    CHECK(f.log.failure() == errc::no_space);
}

TEST_CASE("wal: a full disk keeps nobody from reading the log, and appending works when there is room", "[wal][asio]")
{
    bool const closed = GENERATE(false, true);
    temporary_directory d;
    std::map<position, std::string> expected;
    {
        fixture f(d);
        f.log.open();
        for (int i = 0; i != 5; ++i)
            f.appended("record " + std::to_string(i));
        if (closed)
            f.log.async_close([](error_code ec) { CHECK(!ec); });
        f.run();
        expected = f.acknowledged;
    }
    for (int life = 0; life != 2; ++life) { // It is not harmed by being opened so.
        fixture f(d);
        f.faults->fail(system_call::fallocate, ENOSPC, 1, call_faults::for_ever);
        auto const report = f.log.open();
        INFO(report);
        CHECK(report.no_space);
        CHECK(report.outcome == (closed ? recovery_outcome::clean : recovery_outcome::recovered));
        CHECK(report.detail.find("a new segment in " + (d / "log") + " needs 65536 bytes") != std::string::npos);
        CHECK(read_all(f.log) == expected);
        CHECK(f.log.next_position() == 6);
        // The unproven record was written and synced again in place, so followers get it too.
        CHECK(f.log.durable_position() == 5);
        CHECK(f.faults->calls(system_call::fdatasync) == (closed ? 0 : 1));
        for (int i = 0; i != 2; ++i) {
            auto const refused = f.appended("refused");
            CHECK(refused.ec == errc::no_space);
            CHECK(refused.at == 0);
        }
        REQUIRE(f.events.size() == 3);
        for (auto const& e : f.events) {
            CHECK(e.kind == wal_event_kind::no_space);
            CHECK(to_string(e).find("no space in " + (d / "log") + " for 65536 bytes") != std::string::npos);
        }
        try {
            f.log.append(as_bytes("refused"));
            FAIL_CHECK("it was written");
        } catch (boost::system::system_error const& e) {
            CHECK(std::string(e.what()).find("needs 65536 bytes") != std::string::npos);
        }
        error_code cut;
        f.log.async_truncate(2, [&](error_code ec) { cut = ec; });
        f.run();
        CHECK(cut == errc::no_space);
        CHECK(read_all(f.log) == expected);
        if (life == 0)
            continue;
        f.faults->clear();
        CHECK(f.appended("there is room").at == 6);
        CHECK(f.log.append(as_bytes("for more")) == 7);
        CHECK(f.log.durable_position() == 7);
        expected[6] = "there is room";
        expected[7] = "for more";
        CHECK(read_all(f.log) == expected);
    }
    fixture again(d);
    auto const report = again.log.open();
    INFO(report);
    CHECK(!report.no_space);
    CHECK(read_all(again.log) == expected);
}

TEST_CASE("wal: the kind of checksum may change when a log is opened on a full disk", "[wal][asio]")
{
    bool const cuts = GENERATE(false, true);
    temporary_directory d;
    {
        fixture f(d);
        f.log.open();
        REQUIRE(!f.appended("old").ec);
    }
    std::map<position, std::string> const expected{{1, "old"}, {2, "new"}};
    auto o = fixture::options(d, 64 * 1024);
    o.checksum = wal_format::checksum_kind::xxh3;
    {
        fixture f(o);
        f.faults->fail(system_call::fallocate, ENOSPC, 1, call_faults::for_ever);
        REQUIRE(f.log.open().no_space);
        if (cuts)
            f.log.async_truncate(0, [](error_code ec) { CHECK(ec == errc::no_space); });
        f.run();
        f.faults->clear();
        CHECK(!f.appended("new").ec);
    }
    fixture again(o);
    again.log.open();
    CHECK(read_all(again.log) == expected);
}

TEST_CASE("wal: a log that was opened on a full disk fails if its end is gone when there is room", "[wal][asio]")
{
    temporary_directory d;
    {
        fixture f(d);
        f.log.open();
        REQUIRE(!f.appended("durable").ec);
        f.faults->fail(system_call::fdatasync, EIO);
        REQUIRE(f.appended("only in the cache").ec == errc::log_failed);
    }
    {
        fixture f(d);
        f.faults->fail(system_call::fallocate, ENOSPC, 1, call_faults::for_ever);
        f.faults->fail(system_call::pwritev, ENOSPC, 1, 1); // Nor is there space to write it again in place.
        REQUIRE(f.log.open().no_space);
        REQUIRE(f.log.next_position() == 3);
        CHECK(f.log.durable_position() == 1);
        {
            // The system drops it from its cache.
            std::fstream file(d / "log/wal-00000000000000000001.seg", std::ios::in | std::ios::out | std::ios::binary);
            std::string const all((std::istreambuf_iterator<char>(file)), {});
            auto const at = all.find("only in the cache");
            REQUIRE(at != all.npos);
            file.seekp(static_cast<std::streamoff>(at)).write(std::string(17, '\0').data(), 17);
        }
        f.faults->clear();
        CHECK(f.appended("after a hole").ec == errc::log_failed);
        CHECK(f.log.failure() == errc::checksum_mismatch);
    }
    fixture again(d);
    again.log.open();
    CHECK(again.appended("next").at == 2);
    CHECK(read_all(again.log) == std::map<position, std::string>{{1, "durable"}, {2, "next"}});
}

TEST_CASE("wal: what a crash left unwritten is given back where a new segment lacks space",
          "[wal][asio][posix]")
{
    temporary_directory d;
    {
        fixture f(d);
        f.log.open();
        f.appended("record");
        f.run();
    }
    fixture f(d);
    f.faults->fail(system_call::fallocate, ENOSPC);
    CHECK(!f.log.open().no_space);
    CHECK(f.faults->calls(system_call::punch_hole) >= 2);
    CHECK(f.appended("next").at == 2);
}

TEST_CASE("wal: a cut that runs out of file descriptors loses no later record", "[wal][asio]")
{
    for (std::uint64_t nth = 1; nth != 6; ++nth) {
        CAPTURE(nth);
        temporary_directory d;
        std::map<position, std::string> acknowledged;
        error_code cut;
        {
            fixture f(d);
            f.log.open();
            REQUIRE(!f.appended("stays").ec);
            REQUIRE(!f.appended("is cut off").ec);
            f.faults->fail(system_call::open, EMFILE, nth, call_faults::for_ever);
            f.log.async_truncate(1, [&](error_code ec) { cut = ec; });
            f.run();
            f.faults->clear();
            CHECK((!cut || cut == errc::no_space));
            CHECK(!f.appended("later").ec);
            acknowledged = f.acknowledged;
        }
        fixture again(d);
        again.log.open();
        if (!cut)
            acknowledged.erase(2);
        CHECK(read_all(again.log) == acknowledged);
    }
}

TEST_CASE("wal: a log is read without writing anything", "[wal][asio]")
{
    temporary_directory d;
    auto o = fixture::options(d, 8192);
    o.read_only = true;
    {
        fixture f(o);
        error_code ec;
        CHECK(f.log.open(ec).outcome == recovery_outcome::refused);
        CHECK(ec == boost::system::errc::no_such_file_or_directory);
        CHECK(!std::filesystem::exists(d / "log"));
    }
    std::map<position, std::string> expected;
    {
        fixture f(d, 8192);
        f.log.open();
        for (int i = 0; i != 10; ++i)
            f.appended(std::to_string(i) + std::string(1000, '.'));
        f.run();
        expected = f.acknowledged;
        fixture reader(o);
        error_code ec;
        reader.log.open(ec);
        CHECK(ec == errc::locked); // It changes while it is read.
    }
    if (GENERATE(false, true))
        std::filesystem::remove(d / "log/wal-lock"); // A backup may lack it.
    fixture f(o);
    for (auto const call : {system_call::pwritev, system_call::ftruncate, system_call::fallocate, system_call::unlink,
                            system_call::mkdir, system_call::rename_no_replace, system_call::punch_hole})
        f.faults->fail(call, EROFS, 1, call_faults::for_ever);
    auto const report = f.log.open();
    INFO(report);
    CHECK(report.recovered == position_range{1, 10});
    CHECK(read_all(f.log) == expected);
    CHECK(f.appended("refused").ec == errc::read_only);
    error_code trimmed, closed = errc::read_only;
    f.log.async_trim(3, [&](error_code ec) { trimmed = ec; });
    f.log.async_close([&](error_code ec) { closed = ec; });
    f.run();
    CHECK(trimmed == errc::read_only);
    CHECK(!closed);
    for (auto const call : {system_call::pwritev, system_call::ftruncate, system_call::fallocate, system_call::unlink,
                            system_call::mkdir, system_call::rename_no_replace, system_call::punch_hole})
        CHECK(f.faults->calls(call) == 0);
}

TEST_CASE("wal: a closed log tells that its end is gone, however full its last segment was", "[wal][asio]")
{
    // 3584 bytes fill it exactly; more make it longer than others.
    std::size_t const size = GENERATE(3583u, 3584u, 3585u, 3600u, 50000u);
    temporary_directory d;
    {
        fixture f(d, 8192);
        f.log.open();
        f.appended(std::string(size, 'x'));
        f.log.async_close([](error_code ec) { CHECK(!ec); });
        f.run();
    }
    auto const segment = d / "log/wal-00000000000000000001.seg";
    auto const length = std::filesystem::file_size(segment);
    {
        fixture f(d, 8192);
        CHECK(f.log.open().outcome == recovery_outcome::clean);
        CHECK(read_all(f.log).at(1) == std::string(size, 'x'));
    }
    for (auto const& e : std::filesystem::directory_iterator(d / "log"))
        if (e.path() != segment && e.path().filename() != "wal-lock")
            std::filesystem::remove(e.path());
    std::fstream file(segment, std::ios::in | std::ios::out | std::ios::binary);
    file.seekp(4288).write(std::string(length - 4288, '\0').data(), static_cast<std::streamsize>(length - 4288));
    file.close();
    fixture f(d, 8192);
    error_code ec;
    auto const report = f.log.open(ec);
    INFO(report);
    CHECK(ec);
    CHECK(report.outcome == recovery_outcome::refused);
    CHECK(report.proof != recovery_proof::none);
}

TEST_CASE("wal: a log that was not closed opens, whatever the size of its segments", "[wal][asio]")
{
    for (std::uint64_t size = 8192; size != 8200; ++size) {
        CAPTURE(size);
        temporary_directory d;
        {
            fixture f(d, size);
            f.log.open();
            REQUIRE(!f.appended("record").ec);
        }
        fixture again(d, size);
        error_code ec;
        CHECK(again.log.open(ec).outcome == recovery_outcome::recovered);
        REQUIRE(!ec);
        CHECK(read_all(again.log) == std::map<position, std::string>{{1, "record"}});
    }
}

TEST_CASE("scenario P1, P3, P4, P5, P6, P7: any one system call fails, and no acknowledged record is lost",
          "[wal][asio]")
{
    // The n-th call of opening, appending over several segments, trimming, closing.
    int const error = GENERATE(EIO, ENOSPC);
    for (std::uint64_t n = 1;; ++n) {
        INFO("call " << n << " fails with " << error);
        temporary_directory d;
        std::map<position, std::string> acknowledged;
        position front = 1;
        bool happened = false;
        {
            fixture f(d, 8192);
            f.faults->fail_any(error, n);
            error_code ec;
            auto const report = f.log.open(ec);
            if (ec) {
                CHECK(report.outcome == recovery_outcome::refused);
                CHECK(!report.detail.empty());
            } else {
                for (int i = 0; i != 16; ++i) {
                    f.append("record " + std::to_string(i) + std::string(600, '.'));
                    if (i % 3 == 0)
                        f.append("small");
                    f.run();
                    if (i == 12)
                        f.log.async_trim(10, [&](error_code) {});
                }
                f.log.async_close([](error_code) {});
                f.run();
                front = f.log.first_position();
                acknowledged = f.acknowledged;
                for (auto const& r : f.results)
                    CHECK(r.has_value());
            }
            happened = f.faults->all_happened();
        }
        fixture again(d, 8192);
        error_code ec;
        auto const report = again.log.open(ec);
        INFO(report);
        REQUIRE(!ec);
        auto const all = read_all(again.log);
        for (auto const& [p, text] : acknowledged)
            if (p >= front && (!all.contains(p) || all.at(p) != text))
                FAIL_CHECK("position " << p << " is gone");
        again.append("after");
        again.run();
        CHECK(!again.results.back()->ec);
        if (!happened) {
            CHECK(n > 60);
            break;
        }
    }
}

TEST_CASE("wal: a direct write that fails or stops halfway harms no other record", "[wal][asio]")
{
    // The nth write takes only so many bytes, and the next one fails with that error.
    using fault = std::pair<std::uint64_t, int>;
    auto const planned = GENERATE(fault{100, 0}, fault{512, 0}, fault{4096, ENOSPC},
                                  fault{4096, EIO}, fault{4096, EINVAL});
    for (std::uint64_t n = 1; n != 10; ++n) {
        CAPTURE(planned.first, planned.second, n);
        temporary_directory d;
        auto o = fixture::options(d, 32'768);
        o.direct_io = true;
        std::map<position, std::string> acknowledged;
        position unknown = 0; // The record with which the log has failed.
        {
            fixture f(o);
            f.log.open();
            f.run();
            f.faults->shorten(system_call::pwritev, planned.first, n);
            if (planned.second != 0)
                f.faults->fail(system_call::pwritev, planned.second, n + 1);
            for (std::size_t const size : {4'000, 10, 9'000, 20, 30, 13'000, 9'001, 40, 50}) {
                auto const result = f.appended(std::string(size, static_cast<char>(size % 251)));
                if (result.ec == errc::log_failed && planned.second != 0 &&
                    planned.second != ENOSPC) {
                    unknown = result.at;
                    break;
                }
                CHECK((!result.ec || (planned.second == ENOSPC && result.at == 0)));
                // This fills the cache, which the next write must not leave stale.
                CHECK((read_all(f.log) == f.acknowledged));
            }
            CHECK(f.faults->all_happened());
            CHECK((planned.second != 0 || f.events.empty()));
            acknowledged = f.acknowledged;
        }
        o.verify_everything = true;
        fixture again(o);
        again.log.open();
        CHECK((unknown != 0 || acknowledged.size() >= 8));
        auto found = read_all(again.log);
        found.erase(unknown);
        CHECK((found == acknowledged));
    }
}

#if defined(__linux__)
TEST_CASE("wal: a group needs no space for the zeros that a direct write adds", "[wal][asio]")
{
    bool const fits = GENERATE(true, false);
    temporary_directory d;
    error_code ec;
    auto probe = posix_files<>().open(d / "probe", open_mode::create_new, ec);
    auto const block = detail::direct_io::zeros();
    bool const is_direct = detail::direct_io::write(probe, 0, {&block, 1}, ec);
    auto o = fixture::options(d, 65'536);
    o.direct_io = true;
    std::map<position, std::string> acknowledged;
    {
        fixture f(o);
        f.log.open();
        f.appended(std::string(4'000, 'a')); // Direct writes begin in the next block.
        // The group's two blocks reach the file, but not the zeros after them.
        f.faults->shorten(system_call::pwritev, 8192);
        f.faults->fail(system_call::pwritev, ENOSPC, 2, fits ? 1 : 2);
        auto const result = f.appended(std::string(5'000, 'x'));
        CHECK(f.faults->all_happened() == is_direct);
        bool const refused = is_direct && !fits;
        CHECK(result.ec == (refused ? error_code(errc::no_space) : error_code()));
        CHECK(result.at == (refused ? 0u : 2u));
        acknowledged = f.acknowledged;
        f.faults->fail(system_call::pwritev, EIO, 1, call_faults::for_ever); // No footer.
    }
    fixture again(o);
    again.log.open();
    CHECK((read_all(again.log) == acknowledged));
}
#endif

TEST_CASE("wal: a stalled disk does not block the loop, and appends wait for room", "[wal][asio]")
{
    temporary_directory d;
    fixture f(d);
    f.log.open();
    f.run();
    f.faults->hold(system_call::fdatasync);
    std::string const big(1 << 20, 'x'); // Four of them fill what may wait.
    for (int i = 0; i != 12; ++i)
        f.append(big);
    asio::steady_timer tick(f.io);
    int ticks = 0;
    std::function<void()> again = [&] {
        tick.expires_after(1ms);
        tick.async_wait([&](error_code) {
            if (++ticks == 20)
                f.faults->release();
            else
                again();
        });
    };
    again();
    f.run();
    CHECK(ticks == 20);
    for (auto const& r : f.results)
        CHECK((r && !r->ec));
    CHECK(f.log.counters().groups >= 3);
    CHECK(f.log.counters().groups <= 6);
}

TEST_CASE("wal: the first step of an opening changes nothing, and shows the log of the second",
          "[wal][asio]")
{
    struct {
        recovery_mode mode;
        std::vector<int> damaged;
    } const table[] = {
        {recovery_mode::tail, {}},           {recovery_mode::tail, {20}},
        {recovery_mode::point_in_time, {6}}, {recovery_mode::point_in_time, {18}},
        {recovery_mode::salvage, {1}},       {recovery_mode::salvage, {6, 13}},
        {recovery_mode::salvage, {18}},
    };
    for (auto const& row : table) {
        CAPTURE(to_string(row.mode), row.damaged);
        temporary_directory d;
        write_damaged_log(d, row.damaged);
        if (row.mode == recovery_mode::tail) // A power cut has taken the end note.
            std::filesystem::resize_file(d / "log/wal-lock", 512);
        auto const before = contents_of(d.path());
        auto o = fixture::options(d, 8192);
        o.mode = row.mode;
        o.type = "new type";
        recovery_report report;
        auto const keep_report = [&](error_code ec, recovery_report const& r) {
            CHECK(!ec);
            report = r;
        };
        auto const read = [&](fixture& f) -> detail::log_engine& {
            auto& engine = *detail::log_access::engine(f.log);
            engine.defer_writing();
            f.log.async_open(keep_report);
            f.run();
            return engine;
        };
        fixture closed(o), f(o);
        read(closed);
        CHECK(closed.appended("too early").ec == errc::closed);
        closed.log.async_close([](error_code ec) { CHECK(!ec); });
        closed.run();

        auto& engine = read(f);
        auto const first_report = report;
        auto const id = f.log.id();
        auto const next = f.log.next_position();
        auto const all = replayed(f, 1), end = replayed(f, 15);
        CHECK(all.second == next);
        CHECK((contents_of(d.path()) == before));

        engine.begin_writing(keep_report, engine.executor());
        f.run();
        report.set_aside.clear();
        CHECK(report == first_report);
        CHECK(f.log.id() == id);
        CHECK((replayed(f, 1) == all));
        CHECK((replayed(f, 15) == end));
        CHECK(f.appended("next").at == next);
    }
}

TEST_CASE("wal: an opening that fails has changed nothing, and holds no lock",
          "[wal][asio]")
{
    int const error = GENERATE(EIO, EMFILE);
    // Salvage takes bytes that the disk cannot read for lost, but not a shortage.
    auto const mode = error == EIO ? recovery_mode::point_in_time : recovery_mode::salvage;
    temporary_directory d;
    write_damaged_log(d, {6});
    auto const before = contents_of(d.path());
    auto o = fixture::options(d, 8192);
    o.mode = mode;
    fixture f(o);
    // The same object tries again, and would meet its own lock.
    error_code ec;
    std::uint64_t nth = 0;
    for (;;) {
        CAPTURE(error, nth);
        if (error == EIO)
            f.faults->fail(system_call::fsync, error, ++nth, call_faults::for_ever);
        else
            f.faults->fail(system_call::open, error, ++nth);
        auto const report = f.log.open(ec);
        f.faults->clear();
        if (!ec)
            break;
        REQUIRE(ec.value() == error);
        // The report of the loss stays only if a power cut could bring the new segment back.
        bool const may_come_back = report.detail.find("could not be undone") != std::string::npos;
        REQUIRE(std::filesystem::remove(d / "log/wal-loss") == may_come_back);
        REQUIRE((contents_of(d.path()) == before));
    }
    CHECK(nth > 3);
    CHECK(read_all(f.log).size() == (error == EIO ? 5u : 19u));
}

TEST_CASE("wal: a shortage of descriptors or memory passes like a full disk", "[wal][asio]")
{
    int const error = GENERATE(EMFILE, ENFILE, ENOMEM);
    // The second call opens the directory to sync it, where ENOMEM may come from the sync itself.
    auto const later = GENERATE(1u, 2u);
    auto const nth = error == ENOMEM ? 1u : later;
    temporary_directory d;
    std::map<position, std::string> acknowledged;
    {
        fixture f(d, 8192);
        f.log.open();
        f.run();
        f.faults->fail(system_call::open, error, nth, call_faults::for_ever);
        for (int n = 0; n != 20; ++n)
            f.appended(numbered_record(n));
        CHECK(f.results.back()->ec == errc::no_space);
        REQUIRE(!f.events.empty());
        CHECK(f.events.back().cause.value() == error);
        f.faults->clear();
        CHECK(!f.appended(numbered_record(20)).ec);
        acknowledged = f.acknowledged;
    }
    fixture again(d, 8192);
    again.log.open();
    CHECK(read_all(again.log) == acknowledged);
}

TEST_CASE("wal: records that cannot be refused any more wait for the end of a shortage",
          "[wal][asio]")
{
    temporary_directory d;
    auto o = fixture::options(d, 8192);
    fixture f(o);
    f.log.open();
    f.run();
    f.faults->fail(system_call::pwritev, ENOSPC, 1, call_faults::for_ever);
    f.append("first", durability::memory);
    end_shortage(f);
    CHECK(f.appended("second").at == 2);
    CHECK(read_all(f.log) == std::map<position, std::string>{{1, "first"}, {2, "second"}});
}

TEST_CASE("wal: a thread that waits for space behind an append to memory needs no loop",
          "[wal][asio]")
{
    temporary_directory d;
    fixture f(d);
    f.log.open();
    f.run();
    f.faults->fail(system_call::pwritev, ENOSPC);
    CHECK(f.log.append("first", durability::memory) == 1);
    CHECK(f.log.append("second") == 2);
    CHECK(f.faults->all_happened());
}

TEST_CASE("wal: a refused record stays out of the log, however little of it was missing",
          "[wal][asio]")
{
    temporary_directory d;
    {
        fixture f(d);
        f.log.open();
        auto const empty = f.log.counters().bytes;
        f.appended("first");
        auto const group_bytes = f.log.counters().bytes - empty;
        f.faults->shorten(system_call::pwritev, group_bytes - 1);
        f.faults->fail(system_call::pwritev, ENOSPC, 2);
        auto const refused = f.appended("again");
        REQUIRE(refused.ec == errc::no_space);
        REQUIRE(refused.at == 0);
    }
    fixture again(d);
    again.log.open();
    CHECK(again.log.next_position() == 2);
}

TEST_CASE("wal: a trim needs no space", "[wal][asio]")
{
    temporary_directory d;
    write_damaged_log(d, {});
    auto const files = contents_of(d.path()).size();
    {
        fixture f(d, 8192);
        f.faults->fail(system_call::fallocate, ENOSPC, 1, call_faults::for_ever);
        REQUIRE(f.log.open().no_space);
        CHECK(!trimmed_up_to(f, 12));
        CHECK(contents_of(d.path()).size() < files);
    }
    // Only the lock file explains the missing segments, and only those that the trim has removed.
    auto const trimmed = contents_of(d.path());
    auto const oldest = trimmed.begin()->first;
    std::filesystem::rename(oldest, d / "away");
    fixture again(d, 8192);
    error_code ec;
    again.log.open(ec);
    CHECK(ec == errc::segment_missing);
    std::filesystem::rename(d / "away", oldest);
    again.log.open();
    CHECK(again.log.first_position() > 1);
    CHECK(read_all(again.log).contains(13));
    CHECK(again.appended("next").at == 21);
}

TEST_CASE("wal: a trim reports files that stay, and the next one removes them", "[wal][asio]")
{
    temporary_directory d;
    write_damaged_log(d, {});
    fixture f(d, 8192);
    f.log.open();
    f.run();
    auto const oldest = contents_of(d.path()).begin()->first;
    f.faults->fail(system_call::unlink, EIO);
    CHECK(trimmed_up_to(f, 12) == boost::system::errc::io_error);
    CHECK(std::filesystem::exists(oldest));
    CHECK(!trimmed_up_to(f, 12));
    CHECK(!std::filesystem::exists(oldest));
}

TEST_CASE("wal: a retention spares renewed holds, and checks the age with every write",
          "[wal][asio]")
{
    temporary_directory d;
    std::uint64_t now_ms = 1000;
    auto o = fixture::options(d, 8192);
    o.retention.age_max = 1h;
    o.unix_time_ms = [&] { return now_ms; };
    {
        fixture f(o);
        f.log.open();
        for (int n = 1; n <= 20; ++n)
            f.appended(numbered_record(n));
    }
    now_ms += 7'200'000;
    fixture f(o);
    error_code ec;
    basic_log_hold<faulty_world> hold;
    auto const renew = [&] { hold = f.log.hold(1, "reader", ec); };
    SECTION("before the opening")
    {
        renew();
        f.log.open();
    }
    SECTION("after the opening")
    {
        f.log.open();
        renew();
    }
    SECTION("in its handler")
    {
        f.log.async_open([&](error_code, recovery_report const&) { renew(); });
    }
    f.run();
    CHECK(!ec);
    CHECK(read_all(f.log).size() == 20);
    hold.release();
    auto const first = f.log.first_position();
    CHECK(first == 20); // The opening has written the last record again, and the others are old.
    for (int n = 21; n <= 40; ++n)
        f.appended(numbered_record(n));
    CHECK(f.log.first_position() == first);
    now_ms += 7'200'000;
    f.appended("does not fill a segment");
    CHECK(f.log.first_position() > first);
}

TEST_CASE("wal: a replay holds its records, and ends when its visitor throws or destroys the log",
          "[wal][asio]")
{
    temporary_directory d;
    write_damaged_log(d, {});
    fixture f(d, 8192);
    f.log.open();
    f.run();
    position seen = 0;
    faulty_log::outcome result{};
    std::function<void()> act;
    f.log.async_replay(
        1,
        [&](position, std::span<std::byte const>) {
            if (++seen == 2)
                act();
        },
        [&](error_code ec, position next) { result = {ec, next}; });
    SECTION("a trim")
    {
        act = [&] { f.log.async_trim(20, [](error_code ec) { CHECK(!ec); }); };
        f.run();
        CHECK(!result.ec);
        CHECK(seen == 20);
        CHECK(f.log.first_position() == 21);
    }
    SECTION("an exception")
    {
        act = [] { throw std::runtime_error("cannot use it"); };
        CHECK_THROWS_AS(f.run(), std::runtime_error);
        f.run();
        CHECK(result.ec == boost::asio::error::operation_aborted);
        CHECK(result.at == 2);
        CHECK(f.log.holds().empty());
    }
    SECTION("destruction")
    {
        act = [&] { faulty_wal const last_owner(std::move(f.log)); };
        f.run();
        CHECK(result.ec == boost::asio::error::operation_aborted);
        CHECK(seen == 2);
    }
}

TEST_CASE("wal: a repair gets only durable records", "[wal][asio]")
{
    struct empty_copy final : repair_copy {
        void read(std::span<key_range const>, visitor const&, error_code& ec) override { ec = {}; }
    } mine;
    temporary_directory d;
    fixture f(d);
    f.log.open();
    f.appended("durable");
    f.appended("not yet", durability::os);
    std::vector<std::string> sent;
    repair mend(mine);
    while (auto const question = mend.next()) {
        async_answer_repair(f.log, {question->begin(), question->end()},
                            [&](error_code ec, std::vector<std::byte> const& answer) {
                                REQUIRE(!ec);
                                auto const keep = [&](repair_item const& item) {
                                    sent.emplace_back(as_text(item.bytes));
                                };
                                mend.take(answer, keep, ec);
                                REQUIRE(!ec);
                            });
        f.run();
    }
    CHECK(sent == std::vector<std::string>{"durable"});
}
