// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The decisions of a log, by tables: without a disk, a loop or a clock.

#include "support/catch.hpp"
#include <perdure/wal/detail/write/log_core.hpp>

#include <boost/system/errc.hpp>

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

using namespace perdure;
using namespace std::chrono_literals;
using detail::job_outcome;
using detail::log_core;
using detail::space_answer;
using perdure::detail::group_builder;
using perdure::detail::log_holds;
using outcome = log_core::outcome;
using status = log_core::status;
using task = log_core::task;

namespace {

auto const io_error = make_error_code(boost::system::errc::io_error);
time_point const start{1h};
constexpr std::uint64_t segment_bytes = 8192;

wal_format::segment_header header(std::uint64_t sequence)
{
    wal_format::segment_header h;
    h.sequence = sequence;
    h.after = sequence - 1;
    h.salt = sequence * 0x9e3779b97f4a7c15ULL;
    h.allocated_bytes = segment_bytes;
    return h;
}

/// A log with the positions 1 to 30 in three segments, the last of which has room for a few records.
struct fixture {
    wal_options options;
    log_core core{options};

    explicit fixture(wal_options o = {}) : options(std::move(o))
    {
        options.directory = "log";
        options.segment_bytes = segment_bytes;
    }

    fixture& open(std::uint64_t used = 6000, std::uint64_t lacks = 0)
    {
        detail::opened_log log;
        for (std::uint64_t n = 1; n != 4; ++n) {
            position const last = 10 * n;
            log.chain.push_back(
                {header(n), {n - 1, 7000, last - 10, n, {}}, {last - 9, last}, 7000, n, 0});
        }
        log.chain.back().used_bytes = used;
        log.sequence_max = 3;
        log.lacks = lacks;
        log.proven = {used, 30, 3};
        core.begin_opening();
        core.opened(log, start);
        if (lacks == 0)
            core.name_next(4, 0);
        return *this;
    }

    /// Takes a group of records from the next position on.
    detail::group_plan plan(std::vector<std::size_t> const& sizes, bool sync = true)
    {
        auto& flight = core.in_flight();
        flight.group.begin(core.writing().active().header, core.writing().written() + 1);
        for (auto const n : sizes)
            flight.group.add_record(std::vector<std::byte>(n));
        flight.sync = sync;
        return core.plan(start, 0);
    }
    /// The result of a disk that does all that is planned.
    static detail::write_result done(detail::group_plan& p)
    {
        detail::write_result r;
        r.outcome = job_outcome::written;
        r.size = p.group.size() + group_builder::seal_size;
        r.digest = 77;
        r.rotated = p.next.has_value();
        r.synced = p.sync;
        r.group = std::move(p.group);
        return r;
    }
    outcome write(std::vector<std::size_t> const& sizes, bool sync = true)
    {
        auto p = plan(sizes, sync);
        auto r = done(p);
        return core.written(r, start);
    }
};

} // namespace

TEST_CASE("wal: what comes next when nothing is collected", "[wal][core]")
{
    struct {
        char const* log;
        void (*brought_there)(log_core&);
        bool cuts;
        task next;
    } const table[] = {
        {"open", [](log_core&) {}, false, task::none},
        {"open, to be cut", [](log_core&) {}, true, task::cut},
        {"closing", [](log_core& c) { c.begin_closing(); }, false, task::close},
        {"closing, to be cut before", [](log_core& c) { c.begin_closing(); }, true, task::cut},
        {"closed", [](log_core& c) { c.closed(); }, true, task::none},
        {"failed", [](log_core& c) { c.fail(io_error); }, true, task::none},
    };
    for (auto const& row : table) {
        INFO(row.log);
        fixture f;
        f.open();
        row.brought_there(f.core);
        CHECK(f.core.next(row.cuts) == row.next);
    }
}

TEST_CASE("wal: a group goes where there is room for it", "[wal][core]")
{
    struct {
        std::uint64_t used;
        std::vector<std::size_t> records;
        bool changes; ///< The segment.
    } const table[] = {
        {6000, {100, 100}, false}, {6000, {3000}, true},
        {8000, {8}, true},         {8000, {}, false}, // A seal alone begins no segment.
        {4096, {100'000}, true},
    };
    for (auto const& row : table) {
        INFO(row.used << " bytes used, " << row.records.size() << " records");
        fixture f;
        f.open(row.used);
        auto p = f.plan(row.records);
        CHECK(p.sync);
        CHECK(p.next.has_value() == row.changes);
        CHECK(p.at == (row.changes ? wal_format::page_bytes : row.used));
        CHECK(p.used == row.used);
        CHECK(p.seal.segment.sequence == (row.changes ? 4 : 3));
        // The segment before is synced first, so all of it is durable then.
        CHECK(p.seal.claimed == 30);
        auto r = f.done(p);
        CHECK(f.core.written(r, start) == outcome::written);
        auto const& w = f.core.writing();
        CHECK(w.written() == 30 + row.records.size());
        CHECK(w.durable() == w.written());
        CHECK(w.chain().size() == (row.changes ? 4 : 3));
        CHECK(w.active().positions.last == w.written());
    }
}

TEST_CASE("wal: only what was synced counts as durable", "[wal][core]")
{
    fixture f;
    f.open();
    CHECK(f.write({10, 10}, false) == outcome::written);
    CHECK(f.core.writing().written() == 32);
    CHECK(f.core.writing().durable() == 30);
    CHECK(f.core.writing().durable_chain(1).back().positions.last == 30);
    CHECK(f.write({10}) == outcome::written);
    CHECK(f.core.writing().durable() == 33);
    CHECK(f.core.writing().proven() == 30); // As its seal says.
    CHECK(f.write({}) == outcome::written);
    CHECK(f.core.writing().proven() == 33);
}

TEST_CASE("wal: what becomes of a group that was not written", "[wal][core]")
{
    struct {
        error_code ec;
        bool failed; ///< More than lack of space.
        outcome result;
    } const table[] = {
        {errc::no_space, false, outcome::no_space},
        {io_error, true, outcome::failed},
        {errc::wrong_key, true, outcome::failed},
    };
    for (auto const& row : table) {
        INFO(row.ec.message());
        wal_options o;
        o.on_event = [](wal_event const&) {};
        fixture f(o);
        f.open();
        auto p = f.plan({10});
        detail::write_result r;
        r.outcome = row.failed ? job_outcome::failed : job_outcome::short_of_space;
        r.group = std::move(p.group);
        CHECK(f.core.written(r, start) == row.result);
        CHECK(!f.core.is_working());
        CHECK(f.core.writing().written() == 30);
        if (row.result == outcome::no_space) {
            CHECK(f.core.answer_shortage(r, start, 0) == space_answer::refuse);
            f.core.not_written(space_answer::refuse, row.ec);
            CHECK(f.core.space().lacked() != 0);
            CHECK(!f.core.refusal());
        } else {
            f.core.fail(row.ec);
            CHECK(f.core.refusal() == errc::log_failed);
            CHECK(f.core.cause() == row.ec);
        }
        auto const events = f.core.take_events();
        REQUIRE(events.size() == 1);
        CHECK(events.front().kind == (row.result == outcome::no_space ? wal_event_kind::no_space
                                                                      : wal_event_kind::failed));
        CHECK(events.front().durable == 30);
    }
}

TEST_CASE("wal: each shortage has one answer", "[wal][core]")
{
    using enum space_answer;
    constexpr std::uint64_t large = 64 << 20;
    struct owner {
        bool waits = false, hurries = false, keeps_last = false, uses_last = false;
    };
    detail::shortage_facts const no_next{.lacks_next = true, .next_bytes = large, .segments = 2};
    struct {
        char const* situation;
        owner is;
        detail::shortage_facts facts;
        space_answer answer;
    } const table[] = {
        {"nothing helps", {}, {}, refuse},
        {"the owner waits", {.waits = true}, {}, wait},
        {"that owner closes", {.waits = true, .hurries = true}, {}, refuse},
        {"the group may come back", {}, {.may_count = true}, wait},
        {"the same during a close", {.hurries = true}, {.may_count = true}, fail},
        {"segments have gone", {}, {.has_freed = true, .seal_may_free = true}, retry},
        {"the segment need not end", {}, {.ends_early = true, .seal_may_free = true}, retry},
        {"a trim needs its seal", {.waits = true}, {.seal_may_free = true}, seal_first},
        {"the next segment is large", {}, no_next, shrink},
        {"it is the smallest", {}, {.lacks_next = true, .next_bytes = 4096}, refuse},
        {"the log's share has room",
         {.keeps_last = true},
         {.lacks_next = true, .next_bytes = large, .next_max = large / 2, .segments = 2},
         shrink},
        {"the share is used up",
         {},
         {.lacks_next = true, .next_bytes = large, .next_max = 0},
         refuse},
        {"a snapshot needs the rest", {.keeps_last = true}, no_next, refuse},
        {"that snapshot is there", {.keeps_last = true, .uses_last = true}, no_next, shrink},
        {"no trim can remove the only segment",
         {.keeps_last = true},
         {.lacks_next = true, .next_bytes = large},
         shrink},
    };
    for (auto const& row : table) {
        INFO(row.situation);
        wal_options o;
        o.waits_for_space = row.is.waits;
        detail::space_core space(o);
        space.lack(errc::no_space, 1);
        if (row.is.hurries)
            space.stop_waiting();
        if (row.is.keeps_last)
            space.keep_last_space();
        if (row.is.uses_last)
            space.use_last_space();
        CHECK(space.answer(row.facts, start) == row.answer);
        CHECK(space.keeps_segment(start + 9s) == row.facts.ends_early);
        CHECK(!space.keeps_segment(start + 10s));
    }
}

TEST_CASE("wal: the records after a snapshot get a quarter of the volume", "[wal][core]")
{
    constexpr std::uint64_t mib = 1 << 20, smallest = detail::segment_bytes_min;
    struct {
        detail::volume_share share;
        std::uint64_t free, next_max;
    } const table[] = {
        {{.recent = 4 * mib, .others = 60 * mib}, 96 * mib, 10 * mib},
        {{.recent = 38 * mib, .others = 60 * mib}, 62 * mib, 2 * mib},
        {{.recent = 38 * mib, .others = 60 * mib, .waiting = 2 * mib}, 62 * mib, 0},
        {{.recent = 40 * mib, .others = 60 * mib}, 60 * mib, 0},
        {{.recent = 40 * mib, .others = 60 * mib, .is_one_segment = true}, 60 * mib, smallest},
        {{.recent = mib}, 2 * mib, smallest},
    };
    for (auto const& row : table) {
        CAPTURE(row.share.recent, row.free);
        CHECK(row.share.next_max(row.free) == row.next_max);
    }
    // A World that does not know its free space.
    CHECK(detail::volume_share{.recent = mib}.next_max(~std::uint64_t{0}) > 64 * mib);
}

TEST_CASE("wal: a group that may be on the disk waits until it is written", "[wal][core]")
{
    wal_options const o;
    detail::space_core space(o);
    CHECK(space.answer({.may_count = true}, start) == space_answer::wait);
    CHECK(space.not_written(space_answer::wait, errc::no_space, 100, true));
    CHECK(space.answer({}, start) == space_answer::wait);
    CHECK(!space.not_written(space_answer::wait, errc::no_space, 100, true)); // One event.
    space.written(false); // A seal alone proves no room for records.
    CHECK(space.cause() == errc::no_space);
    space.written(true);
    space.end_group();
    CHECK(!space.cause());
    CHECK(space.answer({}, start) == space_answer::refuse);
}

TEST_CASE("wal: a group that breaks an invariant is not acknowledged, and stops the log",
          "[wal][core]")
{
    struct {
        char const* bug;
        void (*plant)(detail::group_in_flight&, detail::write_result&);
    } const table[] = {
        {"the sync is left out", [](auto&, auto& r) { r.synced = false; }},
        {"a position is skipped", [](auto& flight, auto&) { ++flight.first; }},
        {"a position has no record", [](auto& flight, auto&) { ++flight.last; }},
        {"the front passes a hold", [](auto& flight, auto&) { ++flight.front; }},
    };
    for (auto const& row : table) {
        INFO(row.bug);
        fixture f;
        f.open();
        f.core.hold(10, "a reader");
        CHECK(!f.core.trim(20));
        auto p = f.plan({10});
        auto r = f.done(p);
        row.plant(f.core.in_flight(), r);
        REQUIRE(f.core.written(r, start) == outcome::failed);
        f.core.fail({}); // As the runner does, with the job's result.
        CHECK(f.core.cause() == errc::broken_invariant);
        CHECK(f.core.answer(31, 32) == errc::log_failed);
        CHECK(f.core.writing().durable() == 30);
        CHECK(!f.core.wants_removal());
    }
}

TEST_CASE("wal: a log without a segment to write to gets one before the group is planned",
          "[wal][core]")
{
    fixture f;
    f.open(6000, 65536);
    CHECK(f.core.space().lacked() == 65536);
    auto p = f.plan({10});
    CHECK(p.begins);
    detail::write_result r;
    r.group = std::move(p.group);
    r.outcome = job_outcome::begun;
    r.chain = {f.core.writing().active()};
    r.chain.push_back({header(4), {3, 6000, 30, 3, {}}, {31, 30}, wal_format::page_bytes, 3, 0});
    CHECK(f.core.written(r, start) == outcome::again);
    CHECK(f.core.in_flight().group.records() == 1);
    f.core.name_next(5, 0);
    p = f.core.plan(start, 0);
    CHECK(!p.begins);
    CHECK(p.at == wal_format::page_bytes);
    // The log was closed meanwhile: nobody waits for what is not written.
    f.core.closed();
    r = {};
    r.outcome = job_outcome::short_of_space;
    CHECK(f.core.written(r, start) == outcome::dropped);
}

TEST_CASE("wal: what a trim gives back", "[wal][core]")
{
    struct {
        position up_to;
        position held; ///< From there on; 0: not.
        error_code ec;
        position front;
        std::vector<std::uint64_t> segments; ///< Behind the next durable seal.
    } const table[] = {
        {5, 0, {}, 6, {}},
        {10, 0, {}, 11, {1}},
        {30, 0, {}, 31, {1, 2}}, // The segment in use stays.
        {30, 11, {}, 11, {1}},
        {30, 5, {}, 5, {}},
        {31, 0, errc::position_out_of_range, 1, {}},
    };
    for (auto const& row : table) {
        INFO("up to " << row.up_to << ", held from " << row.held);
        fixture f;
        f.open();
        if (row.held != 0)
            f.core.hold(row.held, "somebody");
        CHECK(f.core.trim(row.up_to) == row.ec);
        CHECK(f.core.keeping().front() == row.front);
        CHECK(f.core.wants_removal() == !row.segments.empty());
        CHECK(f.write({}) == outcome::written);
        CHECK(f.core.take_trimmed() == row.segments);
        CHECK(!f.core.wants_removal());
    }
    fixture f;
    f.open();
    f.core.fail(io_error);
    CHECK(f.core.trim(10) == errc::log_failed);
    f.core.closed();
    CHECK(f.core.trim(10) == errc::log_failed);
}

TEST_CASE("wal: a trim waits for a group that says so", "[wal][core]")
{
    fixture f;
    f.open();
    auto p = f.plan({10});
    CHECK(!f.core.trim(20)); // While the group is under way.
    auto r = f.done(p);
    CHECK(f.core.written(r, start) == outcome::written);
    CHECK(f.core.take_trimmed().empty());
    CHECK(f.core.wants_removal());
    CHECK(f.write({}) == outcome::written);
    CHECK(f.core.take_trimmed() == std::vector<std::uint64_t>{1, 2});
}

TEST_CASE("wal: retention trims what is too much, and never what is not durable", "[wal][core]")
{
    wal_options o;
    o.retention.records_max = 15;
    fixture f(o);
    f.open();
    f.core.retain(0);
    CHECK(f.core.keeping().front() == 11);
    CHECK(f.core.wants_removal());
}

TEST_CASE("wal: where the end can be cut off", "[wal][core]")
{
    struct {
        position last;
        std::uint64_t lacks;
        error_code refused, ec;
        bool planned;
    } const table[] = {
        {25, 0, {}, {}, true},
        {10, 0, {}, {}, true}, // All behind the front.
        {9, 0, errc::position_out_of_range, errc::position_out_of_range, false},
        {30, 0, {}, {}, false}, // There is nothing behind it.
        {99, 0, {}, {}, false},
        {25, 65536, {}, errc::no_space, false},
        {30, 65536, {}, {}, false},
    };
    for (auto const& row : table) {
        INFO("behind " << row.last);
        fixture f;
        f.open(6000, row.lacks);
        CHECK(!f.core.trim(10));
        CHECK(f.core.refusal_to_cut(row.last) == row.refused);
        error_code ec;
        auto plan = f.core.plan_cut(row.last, start, 5, 0, ec);
        CHECK(ec == row.ec);
        REQUIRE(plan.has_value() == row.planned);
        CHECK(f.core.is_working() == row.planned);
        if (!plan)
            continue;
        CHECK(plan->given == 30);
        CHECK(plan->header.sequence > 3);
        plan->chain.back().positions.last = 40; // As the disk left it.
        f.core.cut({}, std::move(*plan), start);
        CHECK(f.core.keeping().cuts() == 1);
        CHECK(f.core.writing().written() == 40);
        CHECK(f.core.writing().durable() == 40);
    }
    fixture f;
    f.open();
    error_code ec;
    auto plan = f.core.plan_cut(25, start, 5, 0, ec);
    REQUIRE(plan);
    f.core.cut(errc::acknowledged_data_lost, std::move(*plan), start);
    CHECK(f.core.keeping().cuts() == 0);
}

TEST_CASE("wal: who waits for a position hears at once what is known", "[wal][core]")
{
    using answer = std::optional<error_code>;
    struct {
        position at;
        answer open, failed;
    } const table[] = {
        {30, error_code(), error_code()}, // It stays durable, whatever happens.
        {31, std::nullopt, errc::log_failed},
        {32, std::nullopt, errc::log_failed},
        {33, errc::position_out_of_range, errc::log_failed},
        {0, error_code(), errc::log_failed},
    };
    for (auto const& row : table) {
        INFO("position " << row.at);
        fixture f;
        f.open();
        CHECK(f.write({10, 10}, false) == outcome::written);
        CHECK(f.core.answer(row.at, 33) == row.open);
        f.core.fail(io_error);
        CHECK(f.core.answer(row.at, 33) == row.failed);
    }
}

TEST_CASE("wal: a reader hears of what is new before it hears of the end", "[wal][core]")
{
    fixture f;
    f.open();
    CHECK(f.core.news(29, 0) == error_code());
    CHECK(f.core.news(30, 1) == error_code());
    CHECK(f.core.news(30, 0) == std::nullopt);
    f.core.begin_closing();
    CHECK(f.core.news(30, 0) == std::nullopt);
    f.core.closed();
    CHECK(f.core.news(29, 0) == error_code());
    CHECK(f.core.news(30, 0) == errc::closed);
}

TEST_CASE("wal: a log is marked as closed unless there is nothing to be marked", "[wal][core]")
{
    fixture f;
    f.open();
    f.core.begin_closing();
    CHECK(f.core.plan_closing(start, 0));
    fixture full;
    full.open(6000, 65536);
    full.core.begin_closing();
    CHECK(!full.core.plan_closing(start, 0));
    // The first group of a new segment was not written: its link is missing.
    fixture torn;
    torn.open(8000);
    auto p = torn.plan({10});
    auto r = torn.done(p);
    r.outcome = job_outcome::short_of_space;
    CHECK(torn.core.written(r, start) == outcome::no_space);
    torn.core.begin_closing();
    CHECK(!torn.core.plan_closing(start, 0));
}

TEST_CASE("wal: a log looks for stalls while it writes, and seals when it rests", "[wal][core]")
{
    wal_options o;
    o.on_event = [](wal_event const&) {};
    o.stall_after = 1000ms;
    o.idle_seal_after = 100ms;
    fixture f(o);
    f.open();
    CHECK(f.core.next_deadline() == start + 100ms); // An opening's writes are proven as well.
    CHECK(!f.core.timeout(start + 99ms));
    CHECK(f.core.timeout(start + 100ms));

    auto p = f.plan({});
    CHECK(f.core.next_deadline() == start + 1000ms);
    CHECK(!f.core.timeout(start + 999ms));
    CHECK(f.core.take_events().empty());
    CHECK(!f.core.timeout(start + 1500ms));
    CHECK(!f.core.next_deadline()); // One event a stall.
    auto r = f.done(p);
    CHECK(f.core.written(r, start + 2000ms) == outcome::written);
    auto const events = f.core.take_events();
    REQUIRE(events.size() == 2);
    CHECK(events.front().kind == wal_event_kind::disk_stalled);
    CHECK(events.front().took == 1500ms);
    CHECK(events.back().kind == wal_event_kind::disk_answered);
    CHECK(events.back().took == 2000ms);

    CHECK(!f.core.next_deadline()); // The seal has proven everything.
    CHECK(f.write({10}, false) == outcome::written);
    CHECK(!f.core.next_deadline()); // Nothing of it was promised.
    CHECK(f.write({10}) == outcome::written);
    CHECK(f.core.next_deadline() == start + 100ms);
    f.core.closed();
    CHECK(!f.core.next_deadline());

    wal_options quiet;
    quiet.idle_seal_after = 0ms;
    fixture q(quiet);
    q.open();
    CHECK(!q.core.next_deadline());
    auto const under_way = q.plan({10});
    CHECK(!q.core.next_deadline()); // Nobody wants to hear of stalls.
}

TEST_CASE("wal: a front that has passed a hold reaches no seal", "[wal][core]")
{
    fixture f;
    f.open();
    CHECK(!f.core.trim(20));
    // The bug: a hold that the front has ignored.
    const_cast<log_holds&>(f.core.keeping().holds()).add(10, "a reader"); // NOLINT
    auto p = f.plan({});
    CHECK(p.seal.front == 1);
    CHECK(p.trimmed.empty());
    auto r = f.done(p);
    CHECK(f.core.written(r, start) == outcome::failed);
    CHECK(f.core.cause() == errc::broken_invariant);
}
