// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include <perdure/durable/detail/log/replay_verdict.hpp>

#include <string>
#include <vector>

using namespace perdure;

namespace {

using detail::replay_facts;

recovery_report with_lost(position_range lost)
{
    recovery_report r;
    r.lost = {lost};
    return r;
}
recovery_report with_uncertain(position_range uncertain)
{
    recovery_report r;
    r.uncertain = uncertain;
    return r;
}
recovery_report without_end()
{
    recovery_report r;
    r.outcome = recovery_outcome::damaged;
    r.tail = tail_damage::unknown;
    return r;
}

void check_verdict(detail::replay_verdict const& verdict, error_code const& ec,
                   std::string const& words)
{
    CHECK(verdict.ec == ec);
    CHECK(verdict.detail.empty() == words.empty());
    CHECK(verdict.detail.find(words) != std::string::npos);
}

} // namespace

TEST_CASE("a state continues from its log only if no needed command is lost")
{
    struct row {
        char const* name;
        recovery_report found;
        replay_facts facts;
        error_code ec{};
        std::string words{};
    };
    constexpr auto lost = errc::acknowledged_data_lost;
    constexpr detail::log_extent log{10, 20};
    // clang-format off
    std::vector<row> const rows{
        {"a new state", {}, {}},
        {"a snapshot at the log's start", {}, {.next = 10, .log = log}},
        {"a snapshot at the log's end", {}, {.next = 20, .log = log}},
        {"a snapshot before the log", {}, {.next = 9, .log = log}, lost, "from position 9"},
        {"the same, with another copy", {}, {.next = 9, .log = log, .can_fetch = true}},
        {"a snapshot after the log", {}, {.next = 21, .log = log, .can_fetch = true}, lost, "from position 21"},
        {"no snapshot loads", {}, {.log = log, .has_lost_snapshots = true}, errc::no_good_snapshot, "from position 1"},
        {"the same, with a whole log", {}, {.log = {1, 20}, .has_lost_snapshots = true}},

        {"uncertain records in the snapshot", with_uncertain({12, 14}), {.next = 15, .log = log}},
        {"the same, if perdure chose salvage", with_uncertain({12, 14}), {.next = 15, .log = log, .is_second_scan = true}, lost, "could count again"},
        {"an uncertain record after it", with_uncertain({12, 15}), {.next = 15, .log = log}, lost, "could count again"},
        {"the same, with another copy", with_uncertain({12, 15}), {.next = 15, .log = log, .can_fetch = true}},

        {"lost records in the snapshot", with_lost({12, 14}), {.next = 15, .log = log, .is_second_scan = true}},
        {"a lost record after it", with_lost({12, 15}), {.next = 15, .log = log, .is_second_scan = true}, lost, "lost_ranges"},
        {"the same, for the replay to fetch", with_lost({12, 15}), {.next = 15, .log = log, .can_fetch = true}},

        {"a lost end", without_end(), {.next = 15, .log = log, .can_fetch = true}, lost, "the end of the log"},
    };
    // clang-format on
    for (auto const& r : rows) {
        INFO(r.name);
        check_verdict(detail::judge_scan(r.found, r.facts), r.ec, r.words);
    }
}

TEST_CASE("a manifest proves that its log, or the end of that log, is lost")
{
    constexpr wal_format::log_id own{1, 2};
    detail::manifest const stored{.log = own, .end = {.sequence = 3, .durable = 30}};
    auto const verdict = [&](detail::scanned_end const& end) {
        return detail::judge_manifest(stored, end, "here/log");
    };
    check_verdict(verdict({own, false, 3, 30}), {}, "");
    check_verdict(verdict({own, false, 4, 20}), {}, "");   // The log was cut back.
    check_verdict(verdict({own, false, 1, 30}), {}, "");   // The log was converted.
    check_verdict(verdict({{5, 6}, false, 1, 0}), {}, ""); // A released version replaced the log.
    check_verdict(verdict({own, false, 2, 29}), errc::acknowledged_data_lost, "position 30");
    check_verdict(verdict({{5, 6}, true, 1, 0}), errc::acknowledged_data_lost, "here/log has none");
}
