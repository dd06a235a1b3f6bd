// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A log on disks whose faults outlast the call in which they happen: what was acknowledged as durable is
// there afterwards, or the log says what is lost.

#include "support/lasting_faults.hpp"
#include <perdure/simulation/disk_files.hpp>
#include <perdure/wal/basic_wal.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>

namespace {

namespace simulation = perdure::simulation;
using namespace std::chrono_literals;
using perdure::errc;
using perdure::error_code;
using perdure::position;
using perdure::tests::kept_promises;
using perdure::tests::lasting_fault;
using log_type = perdure::basic_wal<simulation::world>;

/// What the process knows of its log, across all its lives.
struct knowledge {
    std::map<position, std::string> acknowledged;
    position trimmed = 0;
    std::uint64_t given = 0;
    int logs = 1; ///< A log that says that it lost something is left, for a new one.
};

/// Opens the log, looks whether everything is there, and appends; if the log fails, opens it anew.
class service {
public:
    service(simulation::world w, knowledge& k, kept_promises& p, bool damages,
            perdure::after_failure after)
        : world_(std::move(w)),
          known_(k),
          promises_(p),
          damages_(damages),
          after_(after),
          pause_(world_)
    {
    }

    void open()
    {
        hungry_ = 0;
        perdure::wal_options o;
        o.directory = "/log" + std::to_string(known_.logs);
        o.segment_bytes = std::uint64_t{16} * 1024;
        o.record_bytes_max = o.waiting_bytes_max = 4096;
        o.idle_seal_after = 2ms;
        o.after_failure = after_;
        log_ = std::make_shared<log_type>(world_, o);
        log_->async_open([this](error_code ec, perdure::recovery_report const& report) {
            auto const unreadable = damages_ && ec == boost::system::errc::io_error;
            if (ec == perdure::condition::corruption || unreadable)
                lose(to_string(report), !report.segment.empty() || !report.detail.empty());
            if (ec)
                return again();
            ++promises_.openings;
            if (damages_ && report.outcome == perdure::recovery_outcome::torn_tail)
                // The last group: nothing was written behind it that says that it was durable.
                known_.acknowledged.erase(known_.acknowledged.upper_bound(report.recovered.last),
                                          known_.acknowledged.end());
            if (!look())
                return again();
            for (int i = 0; i != 4; ++i)
                append();
        });
    }

private:
    // The log has said that something is lost.
    void lose(std::string const& report, bool named)
    {
        if (!damages_ || !named)
            promises_.violation = "it did not open: " + report;
        ++promises_.losses;
        ++known_.logs;
        known_.acknowledged.clear();
        known_.trimmed = 0;
    }
    void again()
    {
        wait([this] { open(); });
    }
    template <class F>
    void wait(F then)
    {
        pause_.expires_after(1ms);
        pause_.async_wait([then](error_code ec) {
            if (!ec)
                then();
        });
    }

    bool look()
    {
        std::map<position, std::string> found;
        error_code ec;
        auto const end = log_->replay(
            log_->first_position(),
            [&](position at, std::span<std::byte const> b) { found[at] = perdure::as_text(b); },
            ec);
        for (auto const& [at, text] : known_.acknowledged) {
            if (at <= known_.trimmed || (ec && at >= end))
                continue;
            if (auto const i = found.find(at); i == found.end() || i->second != text)
                promises_.violation = "position " + std::to_string(at) + " was acknowledged as '" +
                                      text + "' and holds " +
                                      (i == found.end() ? "nothing" : "'" + i->second + "'");
        }
        if (ec)
            lose("replay: " + ec.message() + " at position " + std::to_string(end), true);
        return !ec;
    }

    void append()
    {
        auto const number = ++known_.given;
        auto const text = std::to_string(number) + std::string(number * 7 % 300, '.');
        auto const how = number % 3 ? perdure::durability::disk : perdure::durability::os;
        log_->async_append(perdure::as_bytes(text), how,
                           [this, log = log_.get(), text, how](error_code ec, position at) {
                               if (log != log_.get())
                                   return; // It was given up.
                               if (ec == errc::no_space)
                                   return starve();
                               if (ec)
                                   return again();
                               if (how == perdure::durability::disk) {
                                   known_.acknowledged[at] = text;
                                   ++promises_.kept;
                               }
                               if (at % 100 == 0)
                                   trim(at - 50);
                               append();
                           });
    }
    void starve()
    {
        ++hungry_;
        wait([this] {
            for (auto n = std::exchange(hungry_, 0); n != 0; --n)
                append();
        });
    }
    void trim(position up_to)
    {
        if (up_to > log_->durable_position())
            return;
        known_.trimmed = std::max(known_.trimmed, up_to);
        log_->async_trim(up_to, [](error_code) {});
    }

    simulation::world world_;
    knowledge& known_;
    kept_promises& promises_;
    bool damages_;
    perdure::after_failure after_;
    simulation::world::timer pause_;
    std::shared_ptr<log_type> log_;
    int hungry_ = 0; // Appends that wait for space.
};

} // namespace

TEST_CASE("wal: records that follow a failed write do not take its positions", "[wal][sim]")
{
    simulation::options surroundings;
    surroundings.disk.capacity = 200'000;
    std::uint64_t refused = 0;
    for (std::uint64_t seed = 1; seed != 20; ++seed) {
        simulation::cluster cluster(seed, surroundings);
        struct copy {
            explicit copy(simulation::world const& w)
                : log(w, {.directory = "log", .segment_bytes = 8192, .waiting_bytes_max = 4096})
            {
            }
            log_type log;
        };
        std::weak_ptr<copy> process;
        cluster.add("copy", [&](simulation::world const& w) {
            auto p = std::make_shared<copy>(w);
            process = p;
            p->log.async_open([](error_code, perdure::recovery_report const&) {});
            return p;
        });
        REQUIRE(cluster.run_until([&] { return process.lock()->log.is_open(); }, 1s));
        auto& disk = cluster.disk("copy");
        disk.put("others", std::vector<std::byte>(surroundings.disk.capacity - disk.taken()));
        for (position next = 1; next < 3000;) {
            for (auto n = cluster.random().between(1, 20); n != 0; --n, ++next) {
                auto const text = std::to_string(next) + std::string(100, '.');
                auto const record = perdure::as_bytes(text);
                process.lock()->log.async_append_group_at(
                    next, {{record}}, [&, next](error_code ec, position at) {
                        CHECK((ec || at == next));
                        refused += ec == errc::position_out_of_range;
                    });
            }
            cluster.run_for(std::chrono::microseconds(cluster.random().between(1, 400)));
            if (next > 1500 && disk.exists("others")) {
                error_code ec;
                simulation::disk_files(disk).remove("others", ec);
            }
        }
        cluster.run_for(1s);
        error_code ec;
        process.lock()->log.replay(
            1,
            [&](position at, std::span<std::byte const> b) {
                CHECK(std::stoull(std::string(perdure::as_text(b))) == at);
            },
            ec);
        CHECK(!ec);
    }
    CHECK(refused != 0);
}

TEST_CASE("wal: a log that waits for space gets what its own trim gives back", "[wal][sim]")
{
    simulation::options surroundings;
    surroundings.disk.capacity = 100'000;
    simulation::cluster cluster(1, surroundings);
    std::weak_ptr<log_type> process;
    int told = 0;
    cluster.add("log", [&](simulation::world const& w) {
        perdure::wal_options o{.directory = "log", .segment_bytes = 8192};
        o.waiting_bytes_max = 4096;
        o.waits_for_space = true;
        o.on_event = [&](perdure::wal_event const& e) {
            told += e.kind == perdure::wal_event_kind::no_space;
        };
        auto log = std::make_shared<log_type>(w, std::move(o));
        process = log;
        log->async_open([](error_code ec, perdure::recovery_report const&) { CHECK(!ec); });
        return log;
    });
    cluster.run_for(1s);
    auto const log = [&]() -> log_type& { return *process.lock(); };
    std::size_t appended = 0;
    for (int i = 0; i != 300; ++i)
        log().async_append(perdure::as_bytes(std::string(1000, 'x')),
                           [&](error_code ec, position) { appended += !ec; });
    cluster.run_for(5s);
    auto const before = appended;
    CHECK(before > 30);
    CHECK(before < 100);
    CHECK(told == 1);
    log().async_trim(log().durable_position(), [](error_code ec) { CHECK(!ec); });
    cluster.run_for(5s);
    CHECK(appended > before + 30);
    while (appended != 300 && appended != before) {
        log().async_trim(log().durable_position(), [](error_code) {});
        cluster.run_for(2s);
    }
    CHECK(told > 1);
}

TEST_CASE("wal: whatever outlasts the call in which it happens, what was acknowledged is there",
          "[wal][sim]")
{
    perdure::tests::search_lasting_faults(
        "tests/run.sh wal/simulated_faults --", 30,
        [](simulation::cluster& cluster, lasting_fault const& f, kept_promises& p) {
            auto known = std::make_shared<knowledge>();
            auto const after = cluster.random().below(2) == 0
                                   ? perdure::after_failure::stop
                                   : perdure::after_failure::continue_elsewhere;
            cluster.add("service",
                        [known, after, &p, damages = f.damages](simulation::world const& w) {
                            auto s = std::make_unique<service>(w, *known, p, damages, after);
                            s->open();
                            return s;
                        });
            return known;
        });
}
