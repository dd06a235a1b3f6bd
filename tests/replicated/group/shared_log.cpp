// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "support/simulated_group.hpp"
#include "support/temporary_directory.hpp"
#include <perdure/replicated/detail/group/membership/founding_mark.hpp>
#include <perdure/replicated/detail/group/shared_log/log_share.hpp>
#include <perdure/replicated/memory_budget.hpp>
#include <perdure/replicated/replicated.hpp>
#include <perdure/replicated/shared_log.hpp>
#include <perdure/simulation/cluster.hpp>
#include <perdure/simulation/disk_files.hpp>
#include <perdure/wal/aes_gcm.hpp>

#include <boost/asio/io_context.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

// Several groups on one log: first its streams alone, and then whole groups.
using namespace perdure;
using namespace std::chrono_literals;
using perdure::detail::any_world;

namespace {

using file_set = std::map<std::string, std::vector<std::byte>>;
using names = std::vector<std::string>;

file_set files_of(simulation::disk const& disk, std::string const& prefix = {})
{
    file_set all;
    for (auto const& path : disk.paths())
        if (path.starts_with(prefix))
            all[path] = disk.contents(path);
    return all;
}
void replace_files(simulation::disk& disk, std::string const& prefix, file_set const& by)
{
    error_code ec;
    for (auto const& [path, bytes] : files_of(disk, prefix))
        simulation::disk_files(disk).remove(path, ec);
    for (auto const& [path, bytes] : by)
        disk.put(path, bytes);
}
/// Flips a bit in the last copy of a text in the shared log, or so many bytes after its start.
void damage(simulation::disk& disk, std::string const& text, std::size_t offset = 0)
{
    std::pair<std::string, std::size_t> last;
    for (auto const& [path, bytes] : files_of(disk, "shared/"))
        if (auto const at = as_text(bytes).rfind(text);
            path.ends_with(".seg") && at != std::string::npos)
            last = {path, at};
    REQUIRE(!last.first.empty());
    disk.flip(last.first, last.second + offset);
}
std::shared_ptr<shared_log> small_log(std::string directory = "shared", log_packing packing = {})
{
    wal_options o{.directory = std::move(directory), .segment_bytes = 8192};
    o.packing = std::move(packing);
    return std::make_shared<shared_log>(std::move(o));
}

/// The user of one stream. Each record names its stream and its position.
struct writer final : detail::log_listener {
    static std::string text(std::string const& name, position at)
    {
        return '<' + name + ' ' + std::to_string(at) + '>';
    }
    void append(std::size_t count = 1, std::size_t padding = 0)
    {
        names texts;
        std::vector<std::span<std::byte const>> records;
        for (std::size_t i = 0; i != count; ++i)
            texts.push_back(text(name, log->next_position() + i) + std::string(padding, '.'));
        for (auto const& t : texts)
            records.push_back(as_bytes(t));
        error_code ec;
        log->append(records, ec);
        if (ec)
            failure = ec;
    }
    void written(error_code ec, position first, std::size_t count) override
    {
        if (ec)
            return void(failure = ec);
        CHECK(first == durable + 1);
        durable += count;
    }
    void postponed() override {}
    bool is_idle() const { return failure || durable + 1 == log->next_position(); }

    std::string name;
    std::unique_ptr<detail::durable_log> log;
    recovery_report report;
    std::vector<position> replayed;
    position durable = 0;
    error_code failure;
};

/// One machine whose process uses streams.
struct streams {
    explicit streams(file_set const& files = {}, simulation::options const& o = {}) : machines(1, o)
    {
        replace_files(disk(), "", files);
        machines.add("a", [this](simulation::world const&) {
            log = small_log("shared", packing);
            return std::shared_ptr<void>(nullptr, [this](void*) { writers.clear(); });
        });
        machines.run_for(1ms);
    }
    simulation::disk& disk() { return machines.disk("a"); }
    writer& operator[](std::string const& name) { return *writers.at(name); }

    template <class Start>
    error_code wait(Start start)
    {
        std::optional<error_code> result;
        start([&](error_code ec, auto const&...) { result = ec; });
        REQUIRE(machines.run_until([&] { return result.has_value(); }, 10s));
        return *result;
    }
    /// Opens a stream as a member does.
    error_code try_open(std::string const& name)
    {
        error_code ec;
        simulation::disk_files files(disk());
        auto const w = writers[name] = std::make_shared<writer>();
        w->name = name.substr(0, name.find('/'));
        w->log = std::make_unique<detail::log_share<any_world>>(
            detail::erase(machines.world_of("a")), replicated_options{.group = w->name, .log = log},
            detail::log_place::find(files, name, ec));
        REQUIRE(!ec);
        ec = wait([&](auto done) {
            w->log->open(w, [&, done](error_code failed, recovery_report const& found) {
                w->report = found;
                done(failed);
            });
        });
        auto const take = [&](position at, std::span<std::byte const> record) {
            if (as_text(record).starts_with(writer::text(w->name, at)))
                w->replayed.push_back(at);
            else
                FAIL_CHECK(name << " got " << as_text(record) << " at " << at);
        };
        if (!ec)
            ec = wait([&](auto done) { w->log->replay(w->log->first_position(), take, done); });
        if (!ec)
            ec = wait([&](auto done) { w->log->begin_writing(w->report, done); });
        w->durable = w->log->next_position() - 1;
        if (ec)
            close(name);
        return ec;
    }
    writer& open(std::string const& name)
    {
        REQUIRE(try_open(name) == error_code());
        return (*this)[name];
    }
    error_code close(std::string const& name)
    {
        auto const ec = wait([&](auto done) { (*this)[name].log->close(done); });
        writers.erase(name);
        return ec;
    }
    void flush()
    {
        auto const is_idle = [](auto const& w) { return w.second->is_idle(); };
        REQUIRE(machines.run_until([&] { return std::ranges::all_of(writers, is_idle); }, 10s));
    }
    void write(std::string const& name, std::size_t count = 1)
    {
        (*this)[name].append(count);
        flush();
    }
    /// Writes so many kilobytes that are not needed for long.
    void churn(int kilobytes)
    {
        auto& busy = writers.contains("busy") ? (*this)["busy"] : open("busy");
        for (int i = 0; i < kilobytes; i += 2) {
            busy.append(2, 1000);
            flush();
            busy.log->trim(busy.durable - 2);
        }
        machines.run_for(50ms);
    }
    void restart(std::function<void()> const& meanwhile = [] {})
    {
        machines.crash("a");
        meanwhile();
        machines.restart("a");
        machines.run_for(1ms);
    }
    std::size_t log_bytes()
    {
        std::size_t sum = 0;
        for (auto const& [path, bytes] : files_of(disk(), "shared/"))
            if (path.ends_with(".seg"))
                sum += bytes.size();
        return sum;
    }

    log_packing packing; ///< From the next restart on.
    std::shared_ptr<shared_log> log;
    std::map<std::string, std::shared_ptr<writer>> writers;
    simulation::cluster machines;
};

std::vector<position> range(position first, position last)
{
    std::vector<position> all;
    while (first <= last)
        all.push_back(first++);
    return all;
}
/// Whether the member would take its log for complete.
bool vouches(writer const& w)
{
    return w.report.lost.empty() && !w.log->has_damaged_tail();
}

} // namespace

TEST_CASE("shared log: the appends of all streams share one sync", "[replicated][sim]")
{
    streams s;
    for (int i = 0; i != 64; ++i)
        s.open(std::to_string(i));
    auto const syncs = s["0"].log->counters().syncs;
    for (auto const& [name, w] : s.writers)
        w->append(3);
    s.flush();
    CHECK(s["0"].log->counters().syncs == syncs + 1);

    // Members that open one after the other read nothing but their own directory.
    s.restart();
    s.open("0");
    s.machines.run_for(1s);
    damage(s.disk(), "<1 1>"); // Another reading would fail.
    for (int i = 1; i != 64; ++i)
        CHECK(s.open(std::to_string(i)).replayed == range(1, 3));
}

TEST_CASE("shared log: records are encoded into the buffer of the log", "[replicated][sim]")
{
    struct next_records final : detail::record_source {
        explicit next_records(writer const& w) : first(w.log->next_position()) {}
        std::string text(std::size_t i) const { return writer::text("a", first + i); }
        std::size_t size() const override { return 2; }
        std::size_t bytes_of(std::size_t i) const override { return text(i).size(); }
        void encode(std::size_t i, detail::record_writer& writer) const override
        {
            auto* const to = writer.claim(bytes_of(i));
            text(i).copy(reinterpret_cast<char*>(to), bytes_of(i));
            address = reinterpret_cast<std::uintptr_t>(to);
        }
        position first;
        mutable std::uintptr_t address = 0;
    };
    streams s;
    auto& a = s.open("a");
    auto const append = [&a] {
        next_records const records(a);
        a.log->append_from(records, a.failure);
        return records.address;
    };
    a.append(1, 1000); // The buffer now has room for the others.
    auto const first = append();
    auto const distance = append() - first;
    CHECK(distance == wal_format::frame_bytes + wal_format::padded(52 + 2 * (4 + 5)));
    s.flush();
    s.restart();
    CHECK(s.open("a").replayed == range(1, 5));
}

TEST_CASE("shared log: idle, closed and unopened streams keep their records, but not the log",
          "[replicated][sim]")
{
    streams s;
    s.open("unopened").append(5, 100);
    s.flush();
    s["unopened"].log->trim(2);
    CHECK(!s.close("unopened"));
    s.restart();
    s.open("idle");
    s.open("closed");
    s.open("destroyed");
    for (int i = 0; i != 4; ++i) { // Moves put these out of order.
        for (auto const* const name : {"idle", "closed", "destroyed"})
            s.write(name, 2);
        s.churn(12);
    }
    s["closed"].append();
    CHECK(!s.close("closed"));
    s["destroyed"].append();
    s.writers.erase("destroyed");
    CHECK(s.open("destroyed").replayed == range(1, 9));
    s.churn(200);
    CHECK(s.log_bytes() < 80'000); // Half of each small segment is its header.
    CHECK(s.log->unused() == names{"closed", "unopened"});

    for (int run = 0; run != 2; ++run) {
        CHECK(s.open("closed").replayed == range(1, 9));
        CHECK(s.open("unopened").replayed == range(3, 5));
        CHECK(vouches(s["closed"]));
        CHECK(vouches(s["unopened"]));
        s.restart();
        CHECK(s.open("idle").replayed == range(1, 8));
    }
}

TEST_CASE("shared log: a reader finds the records of its stream in order, while they move",
          "[replicated][sim]")
{
    streams s;
    if (GENERATE(false, true))
        s.packing.encryption = std::make_shared<aes_gcm_encryption>(1, aes_gcm_encryption::key{});
    s.restart();
    s.open("long");
    s.open("other");
    for (int i = 0; i != 100; ++i) { // Several pieces.
        s["other"].append();
        s["long"].append(2, 3000);
        s.flush();
    }
    std::vector<position> found;
    auto const reader = s["long"].log->reader(4);
    auto const read = [&] {
        return s.wait([&](auto done) {
            reader->read(
                [&](position at, std::span<std::byte const> record) {
                    CHECK(as_text(record).starts_with(writer::text("long", at)));
                    found.push_back(at);
                },
                done);
        });
    };
    REQUIRE(!read());
    REQUIRE(found.size() < 100);
    auto const unread = std::next(files_of(s.disk(), "shared/wal-0").begin(), 50)->first;
    while (s.disk().exists(unread))
        s.churn(20);
    s.write("long");
    error_code ec;
    while (!ec)
        ec = read();
    CHECK(ec == errc::position_out_of_range);
    CHECK(found == range(4, 201));

    s.restart(); // The log is too long to stay in memory.
    CHECK(s.open("other").replayed == range(1, 100));
    CHECK(s.open("long").replayed == range(1, 201));
    CHECK(vouches(s["long"]));
}

TEST_CASE("shared log: a member reads only its own records of a long log", "[replicated][sim]")
{
    streams s;
    s.open("whole");
    s.open("damaged");
    for (int i = 0; i != 50; ++i) {
        s["damaged"].append(1, 1000);
        s.write("whole");
    }
    s.restart();
    s.open("first");
    damage(s.disk(), "<damaged 20>");
    CHECK(s.open("whole").replayed == range(1, 50));
    CHECK(s.try_open("damaged") == errc::acknowledged_data_lost);

    s.restart(); // The opening now finds the damage, and salvages the records after it.
    auto const& damaged = s.open("damaged");
    CHECK(damaged.report.lost == std::vector<position_range>{{20, 20}});
    CHECK(damaged.replayed.size() == 49);
}

TEST_CASE("shared log: an opening reads an intact log once", "[replicated][sim]")
{
    simulation::options o;
    o.disk.read_min = 10ms;
    streams s({}, o);
    s.open("long");
    for (int i = 0; i != 100; ++i) {
        s["long"].append(1, 3000);
        s.flush();
    }
    auto const segments = std::ssize(files_of(s.disk(), "shared/wal-0"));
    s.restart();
    auto const began = s.machines.now();
    s.open("other");
    // Each segment takes five reads with those of its header and link, and one for a further pass.
    CHECK((s.machines.now() - began) / 10ms < 6 * segments);
}

TEST_CASE("shared log: a move does not read the records that die meanwhile", "[replicated][sim]")
{
    simulation::options o;
    o.disk.read_min = 20ms;
    streams s({}, o);
    auto& slow = s.open("slow");
    for (int i = 0; i != 200; ++i) {
        slow.append(1, 1000);
        s.flush();
    }
    auto const first_segment = files_of(s.disk(), "shared/wal-0").begin()->first;
    while (files_of(s.disk(), first_segment).size() == 1) // Until the move has begun.
        s.churn(2);
    slow.log->trim(slow.durable - 1);
    s.machines.run_for(300ms);
    CHECK(s.log_bytes() < 80'000);
}

TEST_CASE("shared log: only a volume that would soon be full slows the members",
          "[replicated][sim]")
{
    bool const is_small = GENERATE(false, true);
    simulation::options o;
    o.disk.capacity = is_small ? 4U << 20 : 1U << 30;
    streams s({}, o);
    auto& w = s.open("a");
    auto const began = s.machines.now();
    for (int i = 0; i != 100; ++i) {
        w.append(1, 20'000);
        s.flush();
    }
    CHECK(!w.failure);
    // Half of the small volume takes 4 s times ln 2.
    auto const took = (s.machines.now() - began) / 1ms;
    CHECK(took > (is_small ? 2500 : 0));
    CHECK(took < (is_small ? 5000 : 1000));
}

TEST_CASE("shared log: a delay ends when space returns", "[replicated][sim]")
{
    simulation::options o;
    o.disk.capacity = 4U << 20;
    streams s({}, o);
    auto& w = s.open("a");
    s.disk().put("filler", std::vector<std::byte>(3U << 20));
    for (int i = 0; i != 3; ++i) { // Each delays the next by more than a second.
        w.append(1, 200'000);
        s.flush();
    }
    w.append();
    s.machines.run_for(200ms);
    REQUIRE(!w.is_idle());
    replace_files(s.disk(), "filler", {});
    s.machines.run_for(500ms);
    CHECK(w.is_idle());
}

TEST_CASE("shared log: a power cut at any point of a move loses nothing", "[replicated][sim]")
{
    streams s;
    s.open("idle");
    s.open("busy");
    for (int i = 0; i != 3; ++i) {
        s["idle"].append(2, 200);
        s.churn(4);
    }

    struct outcome {
        file_set files;
        position durable;
    };
    std::vector<outcome> outcomes;
    std::set<std::uint64_t> seen;
    s.disk().watch([&](simulation::disk const& now, simulation::interval when) {
        for (int draw = 0; draw != 3; ++draw) {
            auto left = now;
            left.watch(nullptr);
            left.crash(when.begin + (when.end - when.begin) / 2,
                       [&](simulation::crash_question, std::size_t answers) -> std::size_t {
                           if (draw == 2)
                               return s.machines.random().below(answers);
                           return draw == 0 ? 0 : answers - 1;
                       });
            if (seen.insert(left.digest()).second)
                outcomes.push_back({files_of(left), s["busy"].durable});
        }
    });
    auto const first_segment = files_of(s.disk(), "shared/wal-0").begin()->first;
    s.churn(24);
    s.disk().watch(nullptr);
    REQUIRE(!s.disk().exists(first_segment));
    CHECK(outcomes.size() > 40);

    for (auto const& o : outcomes) {
        streams after(o.files);
        CHECK(after.open("idle").replayed == range(1, 6));
        auto const& busy = after.open("busy");
        CHECK(busy.durable >= o.durable);
        CHECK(busy.durable % 2 == 0); // An append is atomic.
        CHECK(busy.replayed == range(busy.log->first_position(), busy.durable));
        CHECK(busy.replayed.size() >= 2);
        CHECK(vouches(after["idle"]));
        CHECK(vouches(busy));
    }
}

TEST_CASE("shared log: originals stay as long as their copies are not durable", "[replicated][sim]")
{
    streams s;
    s.open("idle");
    s.write("idle");
    auto const original = files_of(s.disk(), "shared/wal-0").begin()->first;
    file_set killed;    // The process ends between the write of the copy and its sync.
    int operations = 0; // The second one writes a new segment's link, or begins the sync.
    s.disk().watch([&](simulation::disk const& now, simulation::interval) {
        for (auto const& [path, bytes] : files_of(now, "shared/"))
            if (path != original && as_text(bytes).find("<idle 1>") != std::string::npos &&
                ++operations == 2)
                killed = files_of(now);
    });
    s.churn(40);
    s.disk().watch(nullptr);
    REQUIRE(killed.contains(original));

    // On a full disk, the opening writes the copy again in place. Copy-on-write refuses that too.
    bool const is_refused = GENERATE(false, true);
    simulation::options full;
    full.disk.capacity = 0;
    full.disk.no_space = is_refused ? 1 : 0;
    streams after(killed, full);
    CHECK(after.open("idle").replayed == range(1, 1));
    const_cast<simulation::options&>(after.machines.options()).disk.no_space = 0;
    after.machines.run_for(1s);
    CHECK(after.disk().exists(original) == is_refused);
}

TEST_CASE("shared log: forget() frees the records of removed and replaced members",
          "[replicated][sim]")
{
    streams s;
    for (auto const* const name : {"removed", "replaced"}) {
        s.open(name).append(30, 1000);
        s.flush();
    }
    s.open("busy");
    CHECK(!s.log->forget("removed"));
    s.close("removed");
    s.close("replaced");
    replace_files(s.disk(), "replaced/", {});
    CHECK(s.open("replaced").report.outcome == recovery_outcome::created);
    s.write("replaced");
    s.churn(20);
    CHECK(s.log_bytes() > 60'000);
    CHECK(s.log->unused() == names{"removed", "replaced"});

    CHECK(s.log->forget("removed"));
    CHECK(s.log->forget("replaced"));
    CHECK(s.log->unused().empty());
    if (GENERATE(false, true)) {
        s.churn(40);
        CHECK(s.log_bytes() < 60'000);
    }
    s.machines.run_for(1s);
    s.restart();
    CHECK(s.log->unused().empty());
    CHECK(s.open("replaced").replayed == range(1, 1));
    CHECK(s.log->unused() == names{"busy"});
    CHECK(s.open("removed").replayed.empty());
    CHECK(!vouches(s["removed"]));
}

TEST_CASE("shared log: forget() makes space on a full disk", "[replicated][sim]")
{
    simulation::options o;
    o.disk.capacity = 400'000;
    streams s({}, o);
    s.open("removed");
    for (int i = 0; i != 30; ++i) {
        s["removed"].append(2, 1000);
        s.flush();
    }
    s.open("stays");
    s.write("stays");
    s.write("removed");
    s.close("removed");
    s.machines.run_for(1s);
    auto const oldest = files_of(s.disk(), "shared/wal-0").begin()->first;
    s.disk().put("others", std::vector<std::byte>(o.disk.capacity - s.disk().taken()));
    bool const suffices = GENERATE(true, false);
    s["stays"].append(1, suffices ? 20'000 : 200'000);
    s.machines.run_for(1s);
    REQUIRE(s["stays"].log->is_full());

    CHECK(s.log->forget("removed"));
    s.machines.run_for(1s);
    CHECK(!s.disk().exists(oldest));
    CHECK(s["stays"].durable == (suffices ? 2 : 1));

    // If the disk stays full, the log never records the removal, and the stream returns in part.
    s.restart([&] { replace_files(s.disk(), "others", {}); });
    CHECK(s.open("stays").replayed == range(1, suffices ? 2 : 1));
    CHECK(s["stays"].report.lost.empty());
    CHECK(s.log->unused() == (suffices ? names() : names{"removed"}));
    CHECK(!s.open("removed").report.lost.empty());
}

TEST_CASE("shared log: a stream that the log lacks counts as lost, and a new one never does",
          "[replicated][sim]")
{
    streams s;
    s.open("first");
    s.machines.run_for(1s);
    auto const older = files_of(s.disk(), "shared/");
    std::vector<file_set> outcomes;
    s.disk().watch([&](simulation::disk const& now, simulation::interval when) {
        for (bool const keeps : {false, true}) {
            auto left = now;
            left.watch(nullptr);
            left.crash(when.begin, [&](auto, std::size_t n) { return keeps ? n - 1 : 0; });
            outcomes.push_back(files_of(left));
        }
    });
    s.open("second");
    s.disk().watch(nullptr);
    for (auto const& files : outcomes)
        CHECK(vouches(streams(files).open("second")));

    s.write("second");
    s.restart([&] { replace_files(s.disk(), "shared/", older); });
    for (int run = 0; run != 2; ++run) {
        auto const binding = s.disk().contents("second/log");
        CHECK(s.open("second").report.lost == std::vector<position_range>{{1, 1}});
        s.disk().put("second/copy/log", binding);
        CHECK(s.try_open("second/copy") == errc::locked);
        s.restart();
    }
}

TEST_CASE("shared log: damage reaches the streams that may have lost their last records",
          "[replicated][sim]")
{
    streams s;
    for (auto const* const name : {"silent", "victim", "holed", "later"})
        s.open(name);
    for (auto const* const name : {"silent", "victim", "holed", "victim", "holed", "holed"})
        s.write(name);
    s.write("later");
    s.write("later");
    s.machines.run_for(1s);
    s.restart([&] {
        damage(s.disk(), "<victim 2>");
        damage(s.disk(), "<holed 2>");
    });

    // The doubt outlives the repair, the damaged segment and the process.
    auto const kilobytes = GENERATE(0, 2, 100);
    s.churn(kilobytes);
    s.restart();
    using lost = std::vector<position_range>;
    CHECK(s.open("silent").report.lost == lost{{2, 2}});
    CHECK(s.open("victim").report.lost == lost{{2, 2}});
    CHECK(s.open("holed").report.lost == lost{{2, 2}});
    CHECK(s["holed"].replayed == std::vector<position>{1, 3});
    CHECK(vouches(s.open("later")));

    s.write("victim");
    s["victim"].log->trim(2);
    s.close("victim");
    s.restart();
    CHECK(s.open("victim").replayed == range(3, 3));
    CHECK(vouches(s["victim"]));
}

TEST_CASE("shared log: marks clear idle streams of the doubt from older damage",
          "[replicated][sim]")
{
    streams s;
    s.open("idle");
    s.open("victim");
    s.write("idle");
    s.write("victim", 3);
    if (GENERATE(false, true)) {
        s.churn(12);
    } else {
        s.close("idle");
        s.close("victim");
    }
    s.restart([&] { damage(s.disk(), "<victim 2>"); });
    CHECK(s.open("idle").report.lost.empty());
    CHECK(s.open("victim").report.lost == std::vector<position_range>{{1, 3}});
}

TEST_CASE("shared log: each member learns of a damaged tail, however late it opens",
          "[replicated][sim]")
{
    streams s;
    s.open("early");
    s.open("late");
    s.open("holed");
    s.write("holed");
    s.write("late");
    s.write("early");
    s.write("late");
    s.restart([&] {
        if (GENERATE(false, true))
            return damage(s.disk(), "<late 2>");
        damage(s.disk(), "<holed 1>");    // The log's report then describes this damage.
        damage(s.disk(), "<late 2>", 48); // In its seal.
    });
    CHECK(s.open("early").log->has_damaged_tail());
    s.churn(GENERATE(0, 100));
    CHECK(vouches(s["busy"]));
    s.restart();
    CHECK(vouches(s.open("early")));
    CHECK(s.open("late").replayed == range(1, 1));
    CHECK(s["late"].log->has_damaged_tail());

    s.machines.run_for(1s);
    s.restart();
    CHECK(vouches(s.open("late"))); // The member has noted it in its own directory.
}

TEST_CASE("shared log: damage that a move meets is reported, and the next run repairs it",
          "[replicated][sim]")
{
    streams s;
    s.open("idle");
    s.write("idle");
    s.close("idle");
    auto& busy = s.open("busy");
    std::vector<error_code> reported;
    busy.log->on_trim_failure = [&](error_code ec) { reported.push_back(ec); };
    REQUIRE(!s.wait([&](auto done) { busy.log->begin_writing(busy.report, done); }));
    damage(s.disk(), "<idle 1>");
    s.churn(60);
    REQUIRE(!reported.empty());
    CHECK(reported.size() < 5);
    CHECK(reported[0] == errc::acknowledged_data_lost);
    CHECK(s.try_open("idle") == errc::acknowledged_data_lost);
    s.write("busy");
    CHECK(!busy.failure);

    s.close("busy");
    CHECK(s.open("idle").report.lost == std::vector<position_range>{{1, 1}});
    s.churn(40);
    CHECK(s.log_bytes() < 50'000);
}

TEST_CASE("shared log: appends wait for space, but opening and closing do not", "[replicated][sim]")
{
    simulation::options o;
    o.disk.capacity = 200'000;
    streams s({}, o);
    s.open("leaves");
    s.open("stays");
    s.machines.run_for(1s);
    s.disk().put("others", std::vector<std::byte>(o.disk.capacity - s.disk().taken()));
    s["leaves"].append(1, 30'000);
    s["stays"].append();
    CHECK(s.close("leaves") == errc::no_space);
    CHECK(s.try_open("leaves") == errc::no_space);
    // A binding now fits, but must not be written before its stream.
    replace_files(s.disk(), "others", {});
    s.disk().put("others", std::vector<std::byte>(o.disk.capacity - s.disk().taken() - 8192));
    CHECK(s.try_open("new") == errc::no_space);
    CHECK(!s.disk().exists("new/log"));
    CHECK(s["stays"].log->is_full());
    CHECK(s["stays"].durable == 0);

    replace_files(s.disk(), "others", {});
    s.flush();
    CHECK(s["stays"].durable == 1);
    CHECK(s.open("leaves").replayed == range(1, 1));
    CHECK(s.log->unused().empty()); // The refused opening has left no stream.
}

TEST_CASE("shared log: a member closes and opens while another fills every sync",
          "[replicated][sim]")
{
    streams s;
    s.open("other");
    auto& busy = s.open("busy");
    std::function<void()> load = [&] {
        if (busy.log->next_position() < busy.durable + 4)
            busy.append(1, 8000);
        s.machines.after(100us, load);
    };
    load();
    s.machines.run_for(10ms);
    auto const before = s.machines.now();
    CHECK(!s.close("other"));
    s.open("other");
    CHECK(s.machines.now() - before < 500ms);
}

TEST_CASE("shared log: a failed sync stops all members, and each can open again on its own",
          "[replicated][sim]")
{
    simulation::options o;
    o.disk.sync_error = 0.02;
    streams s({}, o);
    auto const open = [&s](std::string const& name) {
        for (int tries = 0; s.try_open(name); ++tries)
            REQUIRE(tries < 20);
    };
    do {
        open("idle");
        open("busy");
    } while (s["idle"].failure);
    for (int failures = 0; failures != 3; ++failures) {
        while (!s["busy"].failure)
            s.write("busy");
        CHECK(s["busy"].failure == errc::log_failed);
        CHECK(s["idle"].failure == errc::log_failed);
        auto const durable = s["busy"].durable;
        CHECK(s.close("busy") == errc::log_failed);
        open("busy");
        CHECK(s["busy"].durable >= durable);
        CHECK(s["busy"].replayed == range(1, s["busy"].durable));
    }
}

TEST_CASE("shared log: a member may open while the last one closes", "[replicated][sim]")
{
    streams s;
    s.open("first");
    s.write("first");
    std::optional<error_code> closed;
    s["first"].log->close([&](error_code ec) { closed = ec; });
    s.machines.run_for(GENERATE(0us, 100us));
    REQUIRE(!closed);
    s.open("second");
    CHECK(closed == error_code());
    s.write("second");
    s.writers.erase("first");
    CHECK(s.open("first").replayed == range(1, 1));
}

namespace {

struct texts {
    names all;
    std::size_t apply(std::string const& text) { return all.push_back(text), all.size(); }
    void serialize(auto& archive, unsigned) { archive& all; }
};
using text_group = basic_replicated<texts, std::string, simulation::world>;

/// Three machines with three groups. Each process opens them all on one log.
class three_groups : public simulated_group<'1'> {
public:
    explicit three_groups(std::function<void(replicated_options&)> tune = {})
        : tune_(std::move(tune))
    {
        install(3, [this](simulation::world const& w, replicated_options const& o) {
            auto p = std::make_shared<process>();
            set_process(o.self, p);
            for (int g = 0; g != 3; ++g) {
                p->groups[g] = std::make_unique<text_group>(w, options(o.self, g));
                p->groups[g]->async_open([](error_code ec, auto const&) { CHECK(!ec); });
            }
            return p;
        });
        machines.run_for(2s);
    }

    simulation::disk& disk(member_id id) { return machines.disk(name(id)); }
    text_group& at(member_id id, int g) { return *process_of<process>(id)->groups.at(g); }

    replicated_options options(member_id id, int g)
    {
        replicated_options o{.directory = std::to_string(g),
                             .self = id,
                             .members = listed,
                             .group = "group " + std::to_string(g),
                             .patience = 3s,
                             .connections = process_of<process>(id)->port,
                             .log = process_of<process>(id)->log};
        o.storage.snapshot_every_bytes = 4000;
        o.storage.type = "texts";
        if (tune_)
            tune_(o);
        return o;
    }
    /// Opens one more member on the first machine, and closes it again.
    std::pair<error_code, std::string> try_open(replicated_options const& o)
    {
        text_group extra(machines.world_of("1"), o);
        auto const ec = error_of(extra.async_open());
        close(extra);
        return {ec, ec.what()};
    }
    void close(text_group& member) { error_of(member.async_close()); }
    /// How many texts the group has with this one; 0 if it failed.
    std::size_t add(member_id id, int g, std::string const& text = "text")
    {
        auto const [ec, count] = wait_for<std::size_t>(at(id, g).async_execute(text));
        return ec ? 0 : count;
    }

private:
    struct process {
        std::shared_ptr<shared_connections> port = std::make_shared<shared_connections>();
        std::shared_ptr<shared_log> log = small_log();
        std::map<int, std::unique_ptr<text_group>> groups{};
    };
    std::function<void(replicated_options&)> tune_;
};

} // namespace

TEST_CASE("shared log: groups survive power cuts of all their members", "[replicated][sim]")
{
    three_groups c;
    CHECK(c.add(1, 0) == 1);
    for (std::size_t count = 0, round = 0; round != 3; ++round) {
        for (int i = 0; i != 25; ++i) {
            auto const now = c.add(2, 1, std::string(1000, 'x'));
            REQUIRE(now > count);
            count = now;
        }
        c.at(1, 1).async_execute(std::string(6000, 'y'), [](error_code, std::size_t) {});
        c.machines.run_for(round * 400us + 300us);
        for (auto const* const name : {"1", "2", "3"})
            c.machines.crash(name);
        for (auto const* const name : {"1", "2", "3"})
            c.machines.restart(name);
        c.machines.run_for(3s);
    }
    CHECK(c.add(3, 0) == 2);
    CHECK(c.add(3, 2) == 1);
    CHECK(!c.disk(1).exists("shared/wal-00000000000000000001.seg"));
    CHECK(!c.disk(1).exists("1/snapshots/LOCK"));
}

TEST_CASE("shared log: open members write again what damage keeps from being moved",
          "[replicated][sim]")
{
    // Without their entries in memory, they take a snapshot instead.
    three_groups c([part = GENERATE(0U, 1U), kept = GENERATE(0U, 1U << 20)](replicated_options& o) {
        o.consensus.rewrite_bytes = part;
        o.consensus.bytes_kept = kept;
    });
    REQUIRE(c.add(1, 0, "<needed>") == 1);
    REQUIRE(c.add(1, 1, "<dead>") == 1);
    REQUIRE(c.add(1, 0) == 2);
    c.machines.run_for(100ms);
    damage(c.disk(2), GENERATE(true, false) ? "<dead>" : "<needed>");
    auto const has_first_records = [&] {
        return std::ranges::any_of(files_of(c.disk(2), "shared/"), [](auto const& file) {
            return as_text(file.second).find("dead>") != std::string::npos;
        });
    };
    for (int i = 0; i != 500 && has_first_records(); ++i, c.machines.run_for(20ms))
        REQUIRE(c.add(1, 1, std::string(1000, 'x')) != 0);
    CHECK(!has_first_records());

    c.machines.crash("1"); // The group now needs the vote of that log.
    c.machines.crash("2");
    c.machines.restart("2");
    c.machines.run_for(2s);
    CHECK(c.add(2, 0) == 3);
}

TEST_CASE("shared log: entries leave memory without a snapshot, and come from the disk",
          "[replicated][sim]")
{
    constexpr std::size_t limit = 40'000;
    auto const budget = std::make_shared<memory_budget>(limit);
    three_groups c([&](replicated_options& o) {
        o.storage.snapshot_every_bytes = durable_options().snapshot_every_bytes;
        o.memory = o.self == 1 ? budget : nullptr;
    });
    c.machines.crash("3");
    c.machines.run_for(2s);
    std::size_t peak = 0;
    for (int i = 0; i != 200; ++i, c.machines.run_for(20ms)) {
        if (i == 100) {
            c.machines.restart("1");
            c.machines.run_for(2s);
        }
        REQUIRE(c.add(2, i % 2, std::string(2000, 'x')) != 0);
        peak = (std::max)(peak, budget->used());
    }
    CHECK(peak > limit / 2);
    CHECK(peak <= limit);

    c.machines.crash("2"); // Only the first member can supply the entries.
    c.machines.restart("3");
    c.machines.run_for(5s);
    for (int g = 0; g != 2; ++g) {
        CHECK(c.add(3, g) == 101);
        for (member_id const id : {1U, 3U})
            CHECK(files_of(c.disk(id), std::to_string(g) + "/snapshots/").empty());
    }
}

TEST_CASE("shared log: a member does not vouch for a command that the log has lost",
          "[replicated][sim]")
{
    three_groups c;
    c.at(1, 0).async_hand_over(1, [](error_code) {});
    c.machines.run_for(1s);
    c.machines.isolate("3");
    REQUIRE(c.add(1, 0, "<only on two disks>") == 1);
    if (GENERATE(false, true)) { // Then it is no longer the tail.
        c.machines.isolate("2");
        c.machines.run_for(150ms);
    }
    c.machines.crash("2");
    c.machines.isolate("1");
    damage(c.disk(2), "<only on two disks>");
    for (int starts = 0; starts != 2; ++starts) {
        c.machines.restart("2");
        c.machines.run_for(2s);
        std::optional<error_code> read;
        c.at(3, 0).async_query([](texts const&) { return 0; },
                               [&](error_code ec, int) { read = ec; });
        REQUIRE(c.machines.run_until([&] { return read.has_value(); }, 10s));
        CHECK(*read == errc::unavailable);
    }
    c.machines.heal();
    c.machines.run_for(8s);
    c.machines.crash("1"); // Member 2 votes again, in all groups.
    c.machines.run_for(3s);
    CHECK(c.add(2, 0) == 2);
    CHECK(c.add(2, 1) == 1);
}

TEST_CASE("shared log: an operator ends the wait of one member, not of all", "[replicated][sim]")
{
    three_groups c;
    REQUIRE(c.add(2, 0, "<the last write>") == 1);
    c.machines.run_for(20ms);
    c.machines.crash("2");
    c.machines.crash("1");
    damage(c.disk(2), "<the last write>");
    c.machines.restart("2");
    c.machines.run_for(2s);
    REQUIRE_THAT(c.at(2, 1).status().why_no_leader,
                 Catch::Contains("delete the file damaged-tail"));

    c.machines.crash("2");
    replace_files(c.disk(2), "1/damaged-tail", {});
    c.machines.restart("2");
    c.machines.run_for(2s);
    CHECK(c.add(2, 1) == 1);
    CHECK_THAT(c.at(2, 0).status().why_no_leader, Catch::Contains("damaged"));
}

TEST_CASE("shared log: a directory stays with its log, and a refusal changes nothing",
          "[replicated][sim]")
{
    // A snapshot would refuse another type before the manifest does.
    three_groups c([](replicated_options& o) { o.storage.snapshot_every_bytes = 0; });
    CHECK(c.add(1, 0) == 1);
    for (auto const& [path, bytes] : files_of(c.disk(1), "0/"))
        c.disk(1).put("copy" + path.substr(1), bytes);
    auto const refuses = [&](auto change, error_code why, char const* text) {
        auto o = c.options(1, 0);
        change(o);
        auto const before = files_of(c.disk(1), o.directory + '/');
        auto const [ec, what] = c.try_open(o);
        CHECK(ec == why);
        CHECK_THAT(what, Catch::Contains(text));
        CHECK(files_of(c.disk(1), o.directory + '/') == before);
    };
    refuses([](auto&) {}, errc::locked, "has it open");
    refuses([](auto& o) { o.directory = "copy"; }, errc::locked, "a copy of it");
    refuses([](auto& o) { o.log = small_log(); }, errc::locked, "the shared log in 'shared'");
    c.close(c.at(1, 0));
    refuses([](auto& o) { o.log = nullptr; }, errc::wrong_log, "set replicated_options::log");
    refuses([](auto& o) { o.log = small_log("other"); }, errc::wrong_log, "another shared log");
    CHECK(files_of(c.disk(1), "other/").size() == 1); // Only its lock.
    refuses([](auto& o) { o.storage.type = "numbers"; }, errc::wrong_type, "holds 'texts'");
    c.disk(1).flip("copy/log", 20);
    refuses([](auto& o) { o.directory = "copy"; }, errc::checksum_mismatch, "the file 'log'");
    CHECK(!c.try_open(c.options(1, 0)).first);

    error_code founding; // The first step of async_found_group.
    simulation::disk_files files(c.disk(1));
    detail::founding_mark("0").set_if_new(files, founding);
    CHECK(founding == boost::system::errc::file_exists);
    CHECK(!c.disk(1).exists("0/founding"));

    auto own = c.options(1, 5);
    own.log = nullptr;
    CHECK(!c.try_open(own).first);
    CHECK(!c.try_open(c.options(1, 5)).first);
    CHECK(c.disk(1).exists("5/log/wal-lock"));
    CHECK(c.options(1, 0).log->unused() == names{"group 0"});
    auto misled = c.options(1, 6);
    misled.log = small_log("5/log");
    CHECK(c.try_open(misled).first == errc::wrong_type);

    auto unnamed = c.options(1, 6);
    unnamed.connections = nullptr;
    unnamed.group.clear();
    CHECK_THROWS_WITH(c.try_open(unnamed), Catch::Contains("group must name its group"));
}

TEST_CASE("shared log: groups need one executor, hold no descriptors, and may outlive their loop",
          "[replicated]")
{
    temporary_directory const directory;
    auto io = std::make_unique<asio::io_context>();
    asio::io_context other;
    auto const port = std::make_shared<shared_connections>();
    auto const log = std::make_shared<shared_log>(wal_options{.directory = directory / "shared"});
    std::vector<replicated<texts, std::string>> groups;
    auto const open = [&](asio::io_context& on) {
        auto const name = std::to_string(groups.size());
        std::optional<error_code> opened;
        groups
            .emplace_back(on, replicated_options{.directory = directory / name,
                                                 .self = 1,
                                                 .members = {{1, "127.0.0.1:0"}},
                                                 .group = name,
                                                 .connections = port,
                                                 .log = log})
            .async_open([&](error_code ec, replicated_report const&) { opened = ec; });
        while (!opened)
            on.run_one();
        return *opened;
    };
    auto const descriptors = [] {
        std::error_code none; // On other systems than Linux.
        return std::distance(std::filesystem::directory_iterator("/proc/self/fd", none), {});
    };
    CHECK(!open(*io));
    auto const before = descriptors();
    while (groups.size() != 12)
        CHECK(!open(*io));
    CHECK(descriptors() < before + 6);
    CHECK(open(other) == asio::error::invalid_argument);
    io.reset();
}
