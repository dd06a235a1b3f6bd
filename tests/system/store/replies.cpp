// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// What the example store replies in cases that are hard to bring about on real nodes.

#include "examples/3_advanced/store/commands.hpp"
#include "support/catch.hpp"
#include <perdure/error.hpp>

#include <boost/asio/error.hpp>

#include <string>
#include <utility>
#include <vector>

using perdure::errc;
using perdure::error_code;
using store::error_of;
namespace redis = store::redis;

TEST_CASE("store: only an error without effect says that nothing was changed", "[example]")
{
    for (error_code const ec : {errc::unavailable, errc::overloaded, errc::too_large, errc::closed})
        CHECK(error_of(ec).starts_with("-CLUSTERDOWN nothing was changed"));
    for (auto const& ec : std::vector<error_code>{
             errc::timed_out, errc::log_failed, errc::broken_invariant, errc::apply_threw,
             boost::asio::error::operation_aborted, make_error_code(boost::system::errc::io_error)})
        CHECK(error_of(ec).starts_with("-UNKNOWN"));
}

TEST_CASE("store: a change of several keys that fails in part has an unknown outcome", "[example]")
{
    using joining = store::plan::joining;
    auto const refused = error_of(errc::unavailable), unknown = error_of(errc::timed_out);
    CHECK(store::join(joining::ok, {redis::ok, refused}, true) == unknown);
    CHECK(store::join(joining::ok, {refused, unknown}, true) == unknown);
    CHECK(store::join(joining::sum, {refused, redis::integer(1)}, true) == unknown);
    CHECK(store::join(joining::ok, {refused, refused}, true) == refused);
    CHECK(store::join(joining::sum, {redis::integer(1), refused}, false) == refused);
}

TEST_CASE("store: FLUSHALL is answered only when the keys of transactions are gone too",
          "[example]")
{
    store::shard s;
    auto const apply = [&](redis::request words) { return s.apply({std::move(words), 1}); };
    CHECK(apply({"FLUSHALL"}) == redis::ok);
    apply({"SET", "a", "1"});
    apply({"SET", "b", "1"});
    apply({"PREPARE", "first", "3", "SET", "a", "2"});
    apply({"PREPARE", "second", "3", "SET", "b", "2"});

    auto const reply = apply({"FLUSHALL"});
    auto const& later = store::shard::later;
    REQUIRE(reply.starts_with(later));
    redis::request const question{"LATE",
                                  reply.substr(later.size(), reply.find('\r') - later.size())};
    apply({"COMMIT", "second"});
    CHECK(s.ask(question, 1).text == reply);

    apply({"PREPARE", "third", "3", "SET", "c", "2"}); // It came after the FLUSHALL.
    apply({"SET", "c", "3"});
    apply({"ABORT", "first"});
    CHECK(s.ask(question, 1).text == redis::ok);
    CHECK(s.counts().first == 0);
}
