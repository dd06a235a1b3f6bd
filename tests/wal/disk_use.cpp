// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Default segments follow a log's records, its rate and its retention. All times are simulated.

#include "support/catch.hpp"
#include <perdure/simulation/cluster.hpp>
#include <perdure/wal/basic_wal.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace {

namespace simulation = perdure::simulation;
using namespace std::chrono_literals;
using perdure::error_code;
using perdure::position;

constexpr std::uint64_t mebibyte = 1 << 20;

struct logging_machine {
    using log_type = perdure::basic_wal<simulation::world>;

    explicit logging_machine(perdure::retention_limits keep = {}, std::uint64_t capacity = 1 << 30)
        : cluster(1, {.disk = {.capacity = capacity}})
    {
        cluster.add("log", [this, keep](simulation::world const& w) {
            auto made = std::make_shared<log_type>(
                w, perdure::wal_options{.directory = "log",
                                        .retention = keep,
                                        .unix_time_ms = [this] { return now_ms(); }});
            log = made.get();
            made->async_open([](error_code ec, perdure::recovery_report const&) { CHECK(!ec); });
            return made;
        });
        cluster.run_for(1s);
    }

    std::uint64_t now_ms() const { return static_cast<std::uint64_t>((1h + cluster.now()) / 1ms); }
    simulation::disk& disk() { return cluster.disk("log"); }

    error_code append(std::size_t bytes, std::chrono::nanoseconds pause = 0s)
    {
        std::optional<error_code> result;
        log->async_append(std::string(bytes, 'x'), [&](error_code ec, position) { result = ec; });
        REQUIRE(cluster.run_until([&] { return result.has_value(); }, 10s));
        cluster.run_for(pause);
        return *result;
    }
    void trim(position up_to)
    {
        log->async_trim(up_to, [](error_code ec) { CHECK(!ec); });
    }

    simulation::cluster cluster;
    log_type* log = nullptr;
};

} // namespace

TEST_CASE("disk use: a retention runs on a volume of twice its size, plus 2 MiB", "[wal][sim]")
{
    constexpr std::size_t record = 50'000;
    auto const bytes = GENERATE(std::uint64_t{record}, 1'000'000, 5'000'000);
    bool const by_records = GENERATE(false, true);
    auto const pause = GENERATE(0ms, 200ms);
    CAPTURE(bytes, by_records, pause.count());
    logging_machine m(
        {.records_max = by_records ? bytes / record : 0, .bytes_max = by_records ? 0 : bytes},
        2 * bytes + 2 * mebibyte);
    for (std::uint64_t n = 1; n * record < 3 * bytes + 4 * mebibyte; ++n) {
        REQUIRE(!m.append(record, pause));
        // The retention counts headers too.
        REQUIRE(m.log->next_position() - m.log->first_position() + 1 >=
                std::min(n, bytes / record));
        if (n == 70) {
            m.cluster.run_for(1s);
            m.cluster.kill("log");
            m.cluster.restart("log");
            m.cluster.run_for(1s);
        }
    }
}

TEST_CASE("disk use: a slow log takes at most three times its records, plus 1 MiB", "[wal][sim]")
{
    constexpr std::size_t record = 40'000;
    logging_machine m;
    auto const append = [&] {
        REQUIRE(!m.append(record, 50ms));
        auto const kept = m.log->next_position() - m.log->first_position();
        return m.disk().taken() <= 3 * kept * (record + 128) + mebibyte;
    };
    CHECK(m.disk().taken() <= mebibyte);
    for (int n = 0; n != 200; ++n)
        REQUIRE(append());
    CHECK(m.disk().paths().size() < 12);

    // A trim leaves large segments without a purpose. They go with the next two records.
    m.trim(m.log->durable_position());
    append();
    append();
    m.trim(m.log->durable_position());
    for (int n = 0; n != 30; ++n)
        REQUIRE(append());
}

TEST_CASE("disk use: a busy log soon has the largest segments, even if it is trimmed", "[wal][sim]")
{
    bool const trims = GENERATE(false, true);
    logging_machine m;
    for (int n = 0; n != 120; ++n) {
        REQUIRE(!m.append(100'000));
        if (trims)
            m.trim(m.log->durable_position());
    }
    m.cluster.run_for(1s);
    CHECK(m.log->counters().segments <= 7);
    std::uint64_t largest = 0;
    for (auto const& path : m.disk().paths())
        largest = std::max(largest, m.disk().size(path));
    CHECK(largest == perdure::wal_options::segments_that_grow);
}

TEST_CASE("disk use: a log takes smaller segments before it refuses a record", "[wal][sim]")
{
    logging_machine m({}, 10'000'000);
    while (!m.append(20'000))
        REQUIRE(m.log->next_position() < 500);
    CHECK(m.log->next_position() > 470);
}

TEST_CASE("disk use: no record outlives a retention by age by more than a quarter", "[wal][sim]")
{
    auto const pause = GENERATE(5h, 50h, 500h);
    bool const restarts = GENERATE(false, true);
    CAPTURE(pause.count(), restarts);
    constexpr std::uint64_t week = 168h / 1ms;
    logging_machine m({.age_max = 168h});
    std::map<position, std::uint64_t> written;
    for (auto time = 0h; time != 1200h; ++time) {
        if (time % pause == 0h && time < 900h) {
            written[m.log->next_position()] = m.now_ms();
            REQUIRE(!m.append(100, 1s));
        }
        // The next segment then begins days after the last record.
        if (restarts && time % 250h == 1h) {
            m.cluster.kill("log");
            m.cluster.run_for(100h);
            m.cluster.restart("log");
        }
        m.cluster.run_for(1h);
        for (auto const& [at, ms] : written)
            if (at < m.log->first_position() ? m.now_ms() - ms <= week
                                             : m.now_ms() - ms > week + week / 4)
                FAIL("record " << at << " is " << (m.now_ms() - ms) / 3'600'000 << " hours old");
        REQUIRE(m.disk().paths().size() <= 14);
    }
    CHECK(m.log->first_position() == m.log->next_position());
    CHECK(m.disk().paths().size() == 3);
}

TEST_CASE("disk use: a hold outlasts a retention by age, and a full disk only delays it",
          "[wal][sim]")
{
    logging_machine m({.age_max = 8h}, 2 * mebibyte);
    REQUIRE(!m.append(100));
    error_code ec;
    auto hold = m.log->hold(1, "reader", ec);
    m.disk().put("others", std::vector<std::byte>(2 * mebibyte - m.disk().taken()));
    // Soon the segment in use cannot end, but it has room.
    for (int hour = 0; hour != 20; ++hour)
        REQUIRE(!m.append(100, 1h));
    CHECK(m.log->first_position() == 1);
    hold.release();
    m.cluster.run_for(20h);
    CHECK(m.log->first_position() == m.log->next_position());
}
