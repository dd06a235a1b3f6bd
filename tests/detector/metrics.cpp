// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include <perdure/detector/detector.hpp>
#include <perdure/detector/fixed_timeout.hpp>
#include <perdure/detector/heartbeats.hpp>
#include <perdure/detector/metrics.hpp>
#include <perdure/detector/monitor.hpp>
#include <perdure/simulation/cluster.hpp>

#include <chrono>
#include <cstdint>
#include <memory>
#include <sstream>
#include <string>
#include <vector>

using namespace perdure;
using namespace std::chrono_literals;

TEST_CASE("metrics: what a detector knows, as Prometheus reads it", "[detector][sim]")
{
    using watcher = basic_detector<fixed_timeout, simulation::world>;
    simulation::cluster machines(1);
    std::shared_ptr<watcher> d;
    basic_detector_options<fixed_timeout> options;
    options.estimator.timeout = 2s;
    options.monitor.startup_grace = 1h;
    machines.add("a", [&](simulation::world const& w) {
        d = std::make_shared<watcher>(w, options);
        d->open();
    });
    for (node_id const node : {30, 4, 5})
        d->add_peer(node);
    d->hear(4);
    d->hear(5);
    machines.run_for(4s); // They are down, and one comes back.
    d->hear(5);
    machines.run_for(1s);
    std::ostringstream out;
    out << std::hex << std::showbase; // It has a form of its own.
    write_metrics(out, *d);
    CHECK(out.str() == R"(# HELP perdure_members Watched peers by state.
# TYPE perdure_members gauge
perdure_members{state="unknown"} 1
perdure_members{state="up"} 1
perdure_members{state="suspect"} 0
perdure_members{state="down"} 1
perdure_members{state="left"} 0
# HELP perdure_member_flaps_total Peers that came back after they were suspect or down.
# TYPE perdure_member_flaps_total counter
perdure_member_flaps_total 1
# HELP perdure_detector_suspicion How suspicious a peer's silence is, in the unit of the model.
# TYPE perdure_detector_suspicion gauge
perdure_detector_suspicion{peer="4"} 2.5
perdure_detector_suspicion{peer="5"} 0.5
perdure_detector_suspicion{peer="30"} 0
# HELP perdure_detector_heartbeats_total Heartbeats that arrived, by what became of them.
# TYPE perdure_detector_heartbeats_total counter
perdure_detector_heartbeats_total{outcome="accepted"} 3
perdure_detector_heartbeats_total{outcome="duplicate"} 0
perdure_detector_heartbeats_total{outcome="late"} 0
perdure_detector_heartbeats_total{outcome="old_boot"} 0
perdure_detector_heartbeats_total{outcome="unknown_peer"} 0
perdure_detector_heartbeats_total{outcome="wrong_cluster"} 0
perdure_detector_heartbeats_total{outcome="not_authentic"} 0
perdure_detector_heartbeats_total{outcome="unreadable"} 0
# HELP perdure_detector_stalls_total How often this process itself was late.
# TYPE perdure_detector_stalls_total counter
perdure_detector_stalls_total 0
# HELP perdure_detector_stalled_seconds_total By how much this process itself was late.
# TYPE perdure_detector_stalled_seconds_total counter
perdure_detector_stalled_seconds_total 0
)");
    d.reset();
}

TEST_CASE("heartbeats: reports peers that hang or lag, and when they recover", "[detector][sim]")
{
    using node = basic_heartbeats<phi_accrual, simulation::world>;
    simulation::cluster machines(1);
    std::shared_ptr<node> one, two;
    work_progress progress;
    std::vector<work_status> reported;
    int heard = 0;
    machines.add("1", [&](simulation::world const& w) {
        one = std::make_shared<node>(
            w, node::options_type{
                   .node = 1,
                   .peers = {{1, {asio::ip::udp::v4(), 7100}}},
                   .on_work = [&](work_event const& e) { reported.push_back(e.status); },
                   .work = {.hung_after = 5s, .lag_max = 20s},
                   .heard = [&](heartbeat const&, time_point) { ++heard; }});
        one->open();
    });
    machines.add("2", [&](simulation::world const& w) {
        two = std::make_shared<node>(
            w, node::options_type{.node = 2,
                                  .peers = {{1, {machines.address("1"), 7100}}},
                                  .progress = [&] { return progress; }});
        two->open();
    });
    auto const run = [&](int seconds, std::uint64_t done_each, std::uint64_t pending) {
        for (int i = 0; i != seconds; ++i) {
            progress = {progress.done + done_each, pending};
            machines.run_for(1s);
        }
    };

    run(10, 0, 3); // It is not watched yet.
    CHECK(heard > 0);
    CHECK_FALSE(one->work(2));
    one->add_peer(2);
    run(2, 1, 0);
    CHECK(one->work(2).value().status == work_status::idle);
    run(2, 1, 3);
    CHECK(one->work(2).value().status == work_status::working);
    CHECK(reported.empty());

    run(6, 0, 3);
    CHECK(one->status(2) == peer_status::up);
    CHECK(reported == std::vector{work_status::hung});
    std::ostringstream out;
    write_metrics(out, with_name("lan", *one));
    CHECK(out.str().find("perdure_members_work{name=\"lan\",state=\"hung\"} 1\n") !=
          std::string::npos);
    write_metrics(out, *two); // It is missing from its own peers.
    CHECK(out.str().find("perdure_detector_problems 1\n") != std::string::npos);
    run(2, 1, 1000);
    run(2, 1, 0);
    CHECK(reported == std::vector{work_status::hung, work_status::lagging, work_status::idle});

    two.reset();
    machines.run_for(10s);
    CHECK_FALSE(one->work(2)); // What a silent peer sent last is not current.
    one.reset();
}
