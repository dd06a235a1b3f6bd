// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// How well failures are detected: measured at run time and offline, computed, and asked for.

#include "support/catch.hpp"
#include "support/expect_chen.hpp"
#include "system/failover/quality_meter.hpp"
#include <perdure/detector/configure.hpp>
#include <perdure/detector/exponential.hpp>
#include <perdure/detector/fixed_timeout.hpp>
#include <perdure/detector/heartbeat_options.hpp>
#include <perdure/detector/heartbeat_trace.hpp>
#include <perdure/detector/monitor.hpp>
#include <perdure/detector/phi_accrual.hpp>
#include <perdure/detector/quality.hpp>
#include <perdure/detector/quality_svg.hpp>
#include <perdure/detector/replay.hpp>
#include <perdure/detector/two_window.hpp>

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <random>
#include <sstream>
#include <stdexcept>
#include <string>
#include <vector>

using namespace perdure;
using namespace std::chrono_literals;
using Catch::Matchers::WithinAbs;
using Catch::Matchers::WithinRel;

namespace {

time_point const start{1000s};

peer_event event(peer_change change, std::chrono::nanoseconds at, std::chrono::nanoseconds silence,
                 peer_cause cause = peer_cause::silence)
{
    peer_event e;
    e.node = 7;
    e.change = change;
    e.at = start + at;
    e.evidence.silence = silence;
    e.evidence.cause = cause;
    return e;
}

template <class Call>
std::string refused(Call call)
{
    try {
        call();
    } catch (std::invalid_argument const& e) {
        return e.what();
    }
    return "nothing thrown";
}

/// A peer that beats every 100 ms for 200 s: one in twenty is lost, some are late and overtaken, and once it stands still.
std::vector<traced_heartbeat> rough_trace(std::uint64_t seed)
{
    std::mt19937_64 random(seed);
    std::uniform_real_distribution<double> share;
    std::vector<traced_heartbeat> trace;
    for (std::uint64_t i = 0; i != 2000; ++i) {
        if (share(random) < 0.05 || (i > 500 && i < 530))
            continue;
        auto const delay =
            std::chrono::nanoseconds(std::llround(-4e7 * std::log(1 - share(random))));
        heartbeat h;
        h.node = 7;
        h.boot = 1;
        h.sequence = i;
        h.interval = 100ms;
        trace.push_back({h, start + i * 100ms + delay});
    }
    std::sort(trace.begin(), trace.end(), [](auto const& a, auto const& b) { return a.at < b.at; });
    auto last = trace.back(); // It ends with news.
    last.said.sequence = 2010;
    last.at = start + 201s;
    trace.push_back(last);
    return trace;
}

/// What a monitor with a meter finds in a trace.
template <class Estimator>
observed_quality watch(std::vector<traced_heartbeat> const& trace,
                       typename Estimator::options_type const& options)
{
    monitor<Estimator> m({}, options);
    test::quality_meter meter;
    m.add_peer(7, start);
    auto const pass = [&](time_point until) {
        while (m.next_deadline() && *m.next_deadline() <= until) {
            auto const now = *m.next_deadline();
            m.handle_timeout(now);
            if (m.wants_drain())
                m.handle_drained(now);
        }
        while (auto const e = m.poll_event())
            meter.handle_event(*e);
    };
    for (auto const& [said, at] : trace) {
        pass(at);
        m.handle_heartbeat(said, at);
    }
    pass(trace.back().at);
    return meter.of(7, trace.back().at);
}

} // namespace

TEST_CASE("quality_meter: a suspicion was a mistake if the same process is heard again",
          "[detector][core]")
{
    test::quality_meter m;
    CHECK(m.total(start + 1h) == observed_quality());
    m.handle_event(event(peer_change::suspect, 0s, 5s, peer_cause::never_heard));
    m.handle_event(event(peer_change::up, 10s, 0s, peer_cause::heartbeat));
    CHECK(m.of(7, start + 20s).watched == 10s);
    m.handle_event(event(peer_change::suspect, 30s, 1s));
    m.handle_event(event(peer_change::down, 31s, 2s));
    // Not known yet what it was: its life is sure until it was last heard.
    CHECK(m.of(7, start + 40s).watched == 19s);
    CHECK(m.of(7, start + 40s).mistakes == 0);
    m.handle_event(event(peer_change::up, 50s, 21s, peer_cause::heartbeat));
    auto const q = m.of(7, start + 110s);
    CHECK(q.mistakes == 1);
    CHECK(q.mistaken == 20s);
    CHECK(q.watched == 100s);
    CHECK(q.accuracy() == 0.8);
    CHECK(q.mistakes_per_hour() == 36);
    CHECK(q.mistake_recurrence() == 100s);
    CHECK(q.mistake_duration() == 20s);
    CHECK(q.failures == 0);
    m.forget(7);
    CHECK(m.total(start + 110s) == observed_quality());
}

TEST_CASE("quality_meter: a suspicion was right if a new process is heard", "[detector][core]")
{
    test::quality_meter m;
    m.handle_event(event(peer_change::up, 0s, 0s, peer_cause::heartbeat));
    m.handle_event(event(peer_change::suspect, 30s, 2s));
    m.handle_event(event(peer_change::restarted, 60s, 32s, peer_cause::new_boot));
    // This time it is back before it is missed.
    m.handle_event(event(peer_change::restarted, 100s, 1s, peer_cause::new_boot));
    m.handle_event(event(peer_change::down, 120s, 0s, peer_cause::left));
    auto const q = m.total(start + 1h);
    CHECK(q.mistakes == 0);
    CHECK(q.failures == 2);
    CHECK(q.detection_time() == 1.5s);
    CHECK(q.detecting_max == 2s);
    CHECK(q.watched == 28s + 39s + 20s);
}

TEST_CASE("quality_meter: who knows of a failure has the detection time exactly",
          "[detector][core]")
{
    test::quality_meter m;
    m.handle_failure(7, start); // Not heard yet: nothing to detect.
    m.handle_event(event(peer_change::up, 0s, 0s, peer_cause::heartbeat));
    // Frozen: the same process comes back, and yet the suspicion was right.
    m.handle_failure(7, start + 10s);
    m.handle_event(event(peer_change::suspect, 10400ms, 450ms));
    m.handle_event(event(peer_change::up, 20s, 10s, peer_cause::heartbeat));
    // Suspected wrongly, and killed before that shows.
    m.handle_event(event(peer_change::suspect, 30s, 1s));
    m.handle_failure(7, start + 31s);
    m.handle_event(event(peer_change::restarted, 40s, 11s, peer_cause::new_boot));
    auto const q = m.total(start + 50s);
    CHECK(q.failures == 2);
    CHECK(q.detecting == 400ms);
    CHECK(q.mistakes == 1);
    CHECK(q.mistaken == 1s);
    CHECK(q.watched == 10s + 11s + 10s);
}

TEST_CASE("replay_heartbeats: finds in a trace what a monitor with a meter finds",
          "[detector][core]")
{
    auto const seed = Catch::rngSeed();
    CAPTURE(seed);
    auto const trace = rough_trace(seed);
    auto const agree = [&](observed_quality const& offline, observed_quality const& live) {
        CHECK(live.mistakes > 0);
        CHECK(offline.mistakes == live.mistakes);
        CHECK_THAT(offline.mistaken.count(), WithinAbs(live.mistaken.count(), 1e-6));
        CHECK_THAT(offline.watched.count(), WithinAbs(live.watched.count(), 1e-6));
    };
    fixed_timeout_options const fixed{220ms};
    agree(replay_heartbeats<fixed_timeout>(trace, fixed), watch<fixed_timeout>(trace, fixed));
    chen_options const chens{100ms, 110ms, 32};
    agree(replay_heartbeats<chen>(trace, chens), watch<chen>(trace, chens));
    two_window_options const windows{100ms, 100ms, 1, 100};
    agree(replay_heartbeats<two_window>(trace, windows), watch<two_window>(trace, windows));
    phi_accrual_options phi;
    phi.threshold = 1;
    phi.acceptable_pause = 50ms;
    agree(replay_heartbeats<phi_accrual>(trace, phi), watch<phi_accrual>(trace, phi));
}

TEST_CASE("quality_replay: imagines a crash after every sending slot", "[detector][core]")
{
    perdure::detail::quality_replay<fixed_timeout> r({1s});
    auto const hear = [&](std::uint64_t sequence, std::chrono::nanoseconds delay) {
        auto const sent = start + sequence * 300ms;
        r.handle_heartbeat({sequence, sent + delay, 300ms, true}, sent);
    };
    hear(0, 50ms);  // 1050 ms
    hear(1, 100ms); // 1100, then 800, 500, 200 and 0 ms as heartbeats 2 to 5 are lost
    hear(1, 150ms);
    hear(6, 0ms);
    auto const q = r.quality();
    CHECK(q.failures == 6);
    CHECK_THAT(q.detecting.count(), WithinAbs(1.05 + 1.1 + 0.8 + 0.5 + 0.2, 1e-9));
    CHECK_THAT(q.detecting_max.count(), WithinAbs(1.1, 1e-9));
    CHECK(q.mistakes == 1);
    CHECK_THAT(q.mistaken.count(), WithinAbs(0.4, 1e-9));
    CHECK_THAT(q.watched.count(), WithinAbs(1.75, 1e-9));
}

TEST_CASE("quality_replay: heartbeats that are too late to be news end no suspicion",
          "[detector][core]")
{
    perdure::detail::quality_replay<chen> r({1s, 500ms, 32});
    for (std::uint64_t i = 0; i != 15; ++i) {
        auto const at = start + (i < 10 ? i * 1s : 9s + (i - 9) * 15s);
        r.handle_heartbeat({i, at, 1s, true}, at);
    }
    CHECK(r.quality().mistakes == 1);
    CHECK(r.quality().mistaken == 84s - 10500ms);
}

TEST_CASE("replay_heartbeats: a peer's boots are judged each for itself", "[detector][core]")
{
    std::vector<traced_heartbeat> trace;
    auto const hear = [&](node_id node, boot_id boot, std::uint64_t sequence,
                          std::chrono::nanoseconds at) {
        heartbeat h;
        h.node = node;
        h.boot = boot;
        h.sequence = sequence;
        trace.push_back({h, start + at});
    };
    hear(1, 1, 0, 0s);
    hear(1, 1, 1, 1s);
    hear(2, 1, 5, 1s);
    hear(1, 2, 0, 10s); // The silence before was no mistake.
    hear(1, 1, 2, 10500ms);
    hear(1, 2, 1, 11s);
    hear(2, 1, 6, 21s);
    auto const q = replay_heartbeats<fixed_timeout>(trace, {2s});
    CHECK(q.watched == 1s + 1s + 20s);
    CHECK(q.mistakes == 1);
    CHECK(q.mistaken == 18s);
}

TEST_CASE("expect_chen: the table of known answers", "[detector][core]")
{
    // Interval 1 s, loss 1 %, exponential delays of mean 20 ms; computed apart from this code.
    struct row {
        double detection, recurrence, duration, inaccuracy;
    };
    heartbeat_network n;
    n.loss = 0.01;
    n.delay_mean = 20ms;
    n.longer_than = [](observed_quality::duration d) { return std::exp(-d.count() / 0.02); };
    for (row const& r : {row{1.02, 2.699, .04646, 1.721e-2}, row{1.05, 11.07, .1252, 1.131e-2},
                         row{1.10, 60.59, .5659, 9.34e-3}, row{1.25, 101.0, .7798, 7.723e-3},
                         row{1.50, 101.0, .5301, 5.248e-3}, row{2.00, 101.0, .0301, 2.98e-4},
                         row{2.05, 1107, .1252, 1.131e-4}, row{2.10, 6059, .5659, 9.34e-5},
                         row{2.50, 1.010e4, .5301, 5.248e-5}, row{3.00, 1.010e4, .0301, 2.98e-6},
                         row{3.50, 1.010e6, .5301, 5.248e-7}}) {
        CAPTURE(r.detection);
        chen_options o;
        o.interval = 1s;
        // The least margin stands for the table's first row, which has none.
        o.margin =
            std::max(1ns, std::chrono::nanoseconds(std::llround((r.detection - 1.02) * 1e9)));
        auto const e = bench::expect_chen(o, n);
        CHECK_THAT(e.detection_time.count(), WithinAbs(r.detection, 1e-8));
        CHECK_THAT(e.mistake_recurrence.count(), WithinRel(r.recurrence, 1e-3));
        CHECK_THAT(e.mistake_duration.count(), WithinRel(r.duration, 2e-3));
        CHECK_THAT(e.mistake_duration / e.mistake_recurrence, WithinRel(r.inaccuracy, 2e-3));
    }
}

TEST_CASE("configure_chen: what it promises is what a replay finds", "[detector][core]")
{
    heartbeat_network n;
    n.loss = 0.1;
    n.delay_mean = 20ms;
    n.longer_than = [](observed_quality::duration d) { return std::exp(-d.count() / 0.02); };
    auto const found = configure_chen({1s, 60s, 1s}, n);
    REQUIRE(found);
    CHECK(found.options.interval + found.options.margin + 20ms == 1s);
    CHECK(found.expected.mistake_recurrence >= 60s);
    // A longer interval would not do.
    auto longer = found.options;
    longer.interval += longer.interval / 50;
    longer.margin = 980ms - longer.interval;
    CHECK(bench::expect_chen(longer, n).mistake_recurrence < 60s);

    auto const seed = Catch::rngSeed();
    CAPTURE(seed);
    std::mt19937_64 random(seed);
    std::uniform_real_distribution<double> share;
    auto options = found.options;
    options.window = 1000;
    perdure::detail::quality_replay<chen> r(options);
    for (std::uint64_t i = 0; i != 300'000; ++i) {
        auto const sent = start + i * options.interval;
        if (share(random) >= 0.1)
            r.handle_heartbeat(
                {i,
                 sent + std::chrono::nanoseconds(std::llround(-2e7 * std::log(1 - share(random)))),
                 options.interval, true},
                sent);
    }
    auto const q = r.quality();
    CAPTURE(q.mistakes);
    // Mistakes are rare and independent, so their number strays by its root.
    double const expected = q.watched / found.expected.mistake_recurrence;
    CHECK_THAT(static_cast<double>(q.mistakes), WithinAbs(expected, 5 * std::sqrt(expected)));
    CHECK_THAT(q.mistake_duration().count(),
               WithinRel(found.expected.mistake_duration.count(), 0.3));
    CHECK(q.detection_time() < 1.001s);
}

TEST_CASE(
    "configure_chen: with mean and deviation alone it is careful, and says when nothing will do",
    "[detector][core]")
{
    heartbeat_network n;
    n.loss = 0.01;
    n.delay_mean = 1ms;
    n.delay_deviation = 1ms;
    auto const found = configure_chen({}, n);
    REQUIRE(found);
    CHECK(found.expected.mistake_recurrence >= 168h);
    auto known = n;
    known.longer_than = [](observed_quality::duration d) { return std::exp(-d.count() / 0.001); };
    auto const e = bench::expect_chen(found.options, known);
    CHECK(e.mistake_recurrence >= found.expected.mistake_recurrence);
    CHECK(e.mistake_duration <= found.expected.mistake_duration);
    CHECK(configure_chen({}, known).options.interval >= found.options.interval);

    CHECK(configure_chen({1ms, 1h, 1s}, n).impossible ==
          "a heartbeat takes 0.001 s on average, which leaves no time of 0.001 s");
    n.loss = 0.9;
    auto const none = configure_chen({20ms, 1h, 1s}, n);
    CHECK(!none);
    CHECK(none.impossible.starts_with("within 0.02 s, the best is a mistake every "));
    n.loss = 1;
    CHECK(refused([&] { configure_chen({}, n); }) ==
          "heartbeat_network::loss is 1; it must be at least 0 and below 1");
    n.loss = 0;
    CHECK(refused([&] {
              configure_chen({0s, 1h, 1s}, n);
          }).starts_with("wanted_quality::detection_time is 0 ns"));
    CHECK(refused([&] {
              bench::expect_chen({1s, 0s, 1}, n);
          }).starts_with("chen_options::margin is 0 ns"));
}

TEST_CASE("phi_accrual, exponential: as they come, they suit every interval that a peer promises",
          "[detector][core]")
{
    auto const never_suspects = []<class Estimator>(Estimator e) {
        time_point now = start;
        std::uint64_t sequence = 0;
        for (std::chrono::nanoseconds const interval : {100ms, 250ms, 1000ms, 10000ms, 100ms})
            for (int i = 0; i != 50; ++i) {
                CAPTURE(interval.count(), i);
                e.handle_heartbeat({sequence++, now, interval, true});
                CHECK(*e.deadline() > now + interval);
                now += interval;
            }
    };
    never_suspects(phi_accrual({}));
    never_suspects(exponential({}));
}

TEST_CASE("defaults: a crash is known within half a second, and three lost heartbeats are none",
          "[detector][core]")
{
    std::chrono::nanoseconds const interval = heartbeat_sender_options().interval;
    phi_accrual e({});
    for (std::uint64_t i = 0; i != 1000; ++i) {
        if (i % 100 == 50)
            continue; // One in a hundred is lost.
        auto const sent = start + i * interval;
        e.handle_heartbeat({i, sent + 300us, interval, true});
        CHECK(*e.deadline() < sent + 500ms);
        CHECK(*e.deadline() > sent + 4 * interval + 50ms);
    }
}

TEST_CASE("measure_network: losses and the deviation of delays", "[detector][core]")
{
    CHECK(measure_network({}).loss == 0);
    auto const n = measure_network(rough_trace(1));
    CHECK_THAT(n.loss, WithinAbs(0.05 + 29. / 2000, 0.02));
    // Overtaken ones do not count, and those are the most delayed.
    CHECK_THAT(observed_quality::duration(n.delay_deviation).count(), WithinAbs(0.037, 0.005));
}

TEST_CASE("heartbeat trace: the text of version 1", "[detector][core][format]")
{
    std::ostringstream out;
    heartbeat_trace_writer write(out);
    heartbeat h;
    h.node = 7;
    h.boot = ~std::uint64_t(0);
    h.sequence = 3;
    h.interval = 100ms;
    write(h, time_point(5ns));
    auto last = h;
    last.leaving = true;
    write(last, time_point(6ns));
    CHECK(out.str() == "perdure heartbeat trace 1\n"
                       "5 7 18446744073709551615 3 100000\n"
                       "6 7 18446744073709551615 3 100000 leaving\n");
    std::istringstream in(out.str() + "7 7 1844"); // The writer was killed here.
    CHECK(read_heartbeat_trace(in) ==
          std::vector<traced_heartbeat>{{h, time_point(5ns)}, {last, time_point(6ns)}});
}

TEST_CASE("heartbeat trace: bad text is refused by line", "[detector][core][format]")
{
    auto const read = [](std::string const& text) {
        return refused([&] {
            std::istringstream in(text);
            read_heartbeat_trace(in);
        });
    };
    std::string const title = "perdure heartbeat trace 1\n";
    CHECK(read(title) == "nothing thrown");
    CHECK(read("") == "heartbeat trace, line 1: the title is not 'perdure heartbeat trace 1'");
    CHECK(read("perdure heartbeat trace 2\n").find("line 1: the title") != std::string::npos);
    auto const line = [&](std::string const& text) {
        return read(title + "1 2 3 4 5\n" + text + "\n");
    };
    CHECK(line("1 2 3 4 5") == "nothing thrown");
    CHECK(line("") == "heartbeat trace, line 3: the time of arrival is no number in its range");
    CHECK(line("0 2 3 4 5") == "heartbeat trace, line 3: it arrived before the heartbeat above it");
    CHECK(line("-1 2 3 4 5").ends_with("it arrived before the heartbeat above it"));
    CHECK(
        line("9223372036854775807 2 3 4 5").ends_with("time of arrival is no number in its range"));
    CHECK(line("1 2x 3 4 5").ends_with("the node is no number in its range"));
    CHECK(line("1 2 18446744073709551616 4 5").ends_with("the boot is no number in its range"));
    CHECK(line("1 2 3").ends_with("the sequence number is no number in its range"));
    CHECK(line("1 2 3 4 4294967296").ends_with("the interval is no number in its range"));
    CHECK(line("1 2 3 4 5 gone").ends_with("unexpected 'gone' at its end"));
}

TEST_CASE("quality_svg: a line for each model, without the points that made no mistake",
          "[detector][core]")
{
    observed_quality q;
    q.watched = 1h;
    q.mistakes = 10;
    q.add_failure(500ms);
    auto none = q;
    none.mistakes = 0;
    auto const picture = quality_svg("a < b", {{"one", {q, none}}, {"two", {}}});
    CHECK(picture.starts_with("<svg "));
    CHECK(picture.ends_with("</svg>\n"));
    CHECK(picture.find("a &lt; b") != std::string::npos);
    CHECK(picture.find("nan") == std::string::npos);
    auto const circle = picture.find("<circle");
    REQUIRE(circle != std::string::npos);
    CHECK(picture.find("<circle", circle + 1) == std::string::npos);
    CHECK(quality_svg("", {}).find("nan") == std::string::npos);
}

TEST_CASE("configure_chen: bounded delays without loss cause no mistakes", "[detector][core]")
{
    auto const longer_than = [](observed_quality::duration d) { return d < 5ms ? 1.0 : 0.0; };
    auto const found = configure_chen({}, {.delay_mean = 5ms, .longer_than = longer_than});
    CHECK(found.impossible.empty());
    CHECK(found.expected.mistake_duration.count() == 0);
}

TEST_CASE("replay_heartbeats: a peer that leaves, and one whose clock was set back",
          "[detector][core]")
{
    std::vector<traced_heartbeat> trace{{{.boot = 9, .sequence = 0}, start},
                                        {{.boot = 9, .sequence = 2, .leaving = true}, start + 1s},
                                        {{.boot = 9, .sequence = 1}, start + 1s},
                                        {{.boot = 9, .sequence = 3}, start + 60s}};
    CHECK(replay_heartbeats<fixed_timeout>(trace, {2s}).mistakes == 0);
    trace.resize(1);
    trace.push_back({{.boot = 5, .sequence = 0}, start + 70s});
    trace.push_back({{.boot = 5, .sequence = 1}, start + 75s});
    CHECK(replay_heartbeats<fixed_timeout>(trace, {2s}).mistaken == 3s);
}
