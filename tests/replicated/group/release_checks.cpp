// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The checks that stay in release builds. Each test makes the mistake that a bug would make.

#include "replicated/consensus/records.hpp"
#include "support/catch.hpp"
#include <perdure/replicated/detail/group/log/replica_writer.hpp>
#include <perdure/replicated/detail/group/pending_requests.hpp>

#include <cstdint>
#include <vector>

using namespace perdure;
using perdure::detail::log_record;
using test::encode_log_record;

namespace {

/// A replica that has read a disk with this name, promise and commit index.
detail::replica_core recovered(std::uint64_t disk, ballot promised, log_index chosen)
{
    replica_options o;
    o.self = 1;
    o.members = {{.id = 1}, {.id = 2}, {.id = 3}};
    detail::replica_core r(o, 99, {});
    log_record const record{
        .disk = disk, .promised = promised, .chosen = chosen, .length = chosen, .anew = true};
    error_code ec;
    r.replay(encode_log_record(record), ec);
    REQUIRE(!ec);
    return r;
}

} // namespace

TEST_CASE("release checks: a disk's promise and commit index never go back", "[replicated][core]")
{
    auto r = recovered(7, {5, 2}, 3);
    detail::replica_writer writer(r);
    writer.note_state();
    CHECK(!writer.check({}, 0));
    r = recovered(7, {4, 2}, 3);
    CHECK(writer.check({}, 0) == errc::broken_invariant);
    r = recovered(7, {5, 2}, 2);
    CHECK(writer.check({}, 0) == errc::broken_invariant);
    r = recovered(9, {}, 0); // A new disk has promised nothing.
    CHECK(!writer.check({}, 0));
}

TEST_CASE("release checks: the log is trimmed only up to a safe snapshot", "[replicated][core]")
{
    auto r = recovered(7, {5, 2}, 0);
    r.restore({.index = 4});
    r.start({});
    detail::replica_writer writer(r);
    detail::disk_requests disk;
    auto const& todo = r.step({}, disk);
    REQUIRE(todo.trim);
    CHECK(writer.check(todo, 3) == errc::broken_invariant);
    CHECK(!writer.check(todo, 4));

    detail::group_effects out;
    SECTION("records that nobody wrote")
    {
        CHECK(writer.on_written(10, 1) == errc::broken_invariant);
        writer.trim(4, out);
        CHECK(out.trim == 0);
    }
    SECTION("more records than were written")
    {
        writer.write(todo, disk.records);
        CHECK(writer.on_written(10, 2) == errc::broken_invariant);
        writer.trim(4, out);
        CHECK(out.trim == 0);
    }
    SECTION("the right records")
    {
        writer.write(todo, disk.records);
        CHECK(!writer.on_written(10, 1));
        writer.trim(4, out);
        CHECK(out.trim == 9);
    }
}

TEST_CASE("release checks: only chosen entries are handed over, each once", "[replicated][core]")
{
    auto r = recovered(7, {5, 2}, 4);
    detail::pending_requests requests(r);
    r.restore({.index = 2});
    requests.on_snapshot_loaded();
    r.restore({.index = 4});
    CHECK(!requests.check({.commands = {{.index = 3}, {.index = 4}}}));
    CHECK(requests.check({.commands = {{.index = 2}}}) == errc::broken_invariant);
    CHECK(requests.check({.commands = {{.index = 4}, {.index = 3}}}) == errc::broken_invariant);
    CHECK(requests.check({.commands = {{.index = 5}}}) == errc::broken_invariant);
    r.restore({.index = 5});
    CHECK(requests.check({}) == errc::broken_invariant);
}
