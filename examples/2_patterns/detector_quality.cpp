// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Helps to choose a model and its options. Records the heartbeats that a detector receives, replays
// them through every model, and calculates the options for a given quality.
//
//   example_2_patterns_detector_quality                             records 2 s of heartbeats on this machine
//   example_2_patterns_detector_quality heartbeats.txt              takes a trace that a service has recorded
//   example_2_patterns_detector_quality heartbeats.txt curves.svg   and draws mistakes over detection time

#include <perdure/detector.hpp>

#include <boost/asio/io_context.hpp>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <exception>
#include <fstream>
#include <sstream>
#include <stdexcept>
#include <string>
#include <vector>

namespace asio = boost::asio;
using namespace perdure;
using namespace std::chrono_literals;

namespace {

std::vector<traced_heartbeat> record_here()
{
    asio::io_context loop;
    std::stringstream text; // A service would use a std::ofstream.
    detector::options_type options;
    options.listener.listen = {asio::ip::address_v4::loopback(), 0};
    options.listener.heard = heartbeat_trace_writer(text);
    detector peers(loop, options);
    peers.open();

    heartbeat_sender_options sending;
    sending.node = 1;
    sending.interval = 10ms;
    sending.from = {asio::ip::address_v4::loopback(), 0};
    sending.listeners = {peers.local_endpoint()};
    heartbeat_sender sender(loop, sending);
    sender.open();
    loop.run_for(2s);
    return read_heartbeat_trace(text);
}

/// Tries one model with longer and longer timeouts. `set` sets the option that allows this much
/// silence beyond the interval.
template <class Estimator, class Set>
quality_curve curve_of(char const* name, std::vector<traced_heartbeat> const& trace, Set set)
{
    std::chrono::nanoseconds const interval = trace.front().said.interval;
    quality_curve curve{name, {}};
    for (double const patience : {0.1, 0.25, 0.5, 1., 1.5, 2.5, 4., 8., 16.}) {
        typename Estimator::options_type options;
        set(options, std::chrono::duration_cast<std::chrono::nanoseconds>(patience * interval));
        auto const q = replay_heartbeats<Estimator>(trace, options);
        std::printf("%-14s %10.4f s %12.4g %12.4f s %12.6f %%\n", name, q.detection_time().count(),
                    q.mistakes_per_hour(), q.mistake_duration().count(), 100 * q.accuracy());
        curve.points.push_back(q);
    }
    return curve;
}

} // namespace

int main(int argc, char** argv)
try {
    std::vector<traced_heartbeat> trace;
    if (argc > 1) {
        std::ifstream file(argv[1]);
        trace = read_heartbeat_trace(file);
    } else {
        trace = record_here();
    }
    if (trace.empty() || trace.front().said.interval == 0s)
        throw std::runtime_error("the trace has no heartbeat that promises an interval");
    std::chrono::nanoseconds const interval = trace.front().said.interval;

    std::printf("%zu heartbeats\n\n%-14s %12s %12s %14s %14s\n", trace.size(), "model",
                "detected in", "mistakes/h", "they last", "rightly up");
    std::vector<quality_curve> const curves{
        curve_of<fixed_timeout>("fixed_timeout", trace,
                                [&](auto& o, auto patience) { o.timeout = interval + patience; }),
        curve_of<chen>("chen", trace, [](auto& o, auto patience) { o.margin = patience; }),
        curve_of<two_window>("two_window", trace,
                             [](auto& o, auto patience) { o.margin = patience; }),
        curve_of<phi_accrual>("phi_accrual", trace, [](auto& o, auto patience) {
            o.acceptable_pause = 0s;
            o.min_deviation = patience / 5;
        })};
    if (argc > 2)
        std::ofstream(argv[2]) << quality_svg("Mistakes over detection time", curves);

    auto const network = measure_network(trace);
    std::printf("\nThe network lost %.3g %% of them; delays vary by %.3g ms.\n", 100 * network.loss,
                std::chrono::duration<double, std::milli>(network.delay_deviation).count());
    auto const found = configure_chen({500ms, 7 * 24h, 1s}, network);
    if (found)
        std::printf("chen_options{%lld ms, %lld ms}: a crash is known within 0.5 s, at most one "
                    "mistake a week.\n",
                    static_cast<long long>(found.options.interval / 1ms),
                    static_cast<long long>(found.options.margin / 1ms));
    else
        std::printf("chen_options for 0.5 s and at most one mistake a week: %s.\n",
                    found.impossible.c_str());
} catch (std::exception const& e) {
    std::fprintf(stderr, "%s\n", e.what());
    return 1;
}
