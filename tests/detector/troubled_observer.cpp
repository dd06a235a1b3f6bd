// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// An observer that is starved, stopped or suspended blames nobody for it, and judges again as soon as it can.

#include "support/catch.hpp"
#include <perdure/detector/detector.hpp>
#include <perdure/detector/heartbeat_sender.hpp>
#include <perdure/detector/heartbeats.hpp>
#include <perdure/detector/monitor.hpp>
#include <perdure/simulation/cluster.hpp>

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/udp.hpp>
#include <boost/asio/steady_timer.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <csignal>
#include <cstdint>
#include <cstdlib>
#include <fcntl.h>
#include <functional>
#include <memory>
#include <random>
#include <sstream>
#include <string>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <thread>
#include <unistd.h>
#include <vector>

using namespace perdure;
using namespace std::chrono_literals;

namespace {

asio::ip::udp::endpoint const here(asio::ip::address_v4::loopback(), 0);

// What an observing process tells the test.
struct report {
    unsigned short port = 0; // first of all, and then events
    node_id node = 0;
    peer_change change{};
    time_point at{};
    peer_evidence evidence{};
};

// In a process of its own: watches the nodes 1 and 2. Its loop hangs `hangs` times for 2 s.
[[noreturn]] void observe(int out, int hangs)
{
    asio::io_context io;
    detector_options options;
    options.listener.listen = here;
    options.estimator.acceptable_pause = 700ms; // The senders share a busy machine, too.
    options.monitor.startup_grace = 60s;
    detector watched(io, options);
    watched.add_peer(1);
    watched.add_peer(2);
    watched.open();
    auto const tell = [&](report const& r) {
        if (::write(out, &r, sizeof r) != sizeof r)
            ::_exit(1);
    };
    tell({watched.local_endpoint().port()});
    std::function<void()> const wait = [&] {
        watched.async_wait_event([&](error_code ec, peer_event const& e) {
            if (ec)
                ::_exit(2);
            tell({0, e.node, e.change, e.at, e.evidence});
            wait();
        });
    };
    wait();
    asio::steady_timer timer(io);
    std::function<void()> const hang = [&] {
        if (hangs-- <= 0)
            return;
        timer.expires_after(300ms);
        timer.async_wait([&](error_code) {
            std::this_thread::sleep_for(2s);
            hang();
        });
    };
    hang();
    io.run();
    ::_exit(3);
}

class observer {
public:
    explicit observer(int hangs)
    {
        std::array<int, 2> ends{};
        REQUIRE(::pipe2(ends.data(), O_CLOEXEC) == 0);
        auto const parent = ::getpid();
        pid_ = ::fork();
        if (pid_ == 0) {
            ::prctl(PR_SET_PDEATHSIG, SIGKILL);
            if (::getppid() != parent)
                ::_exit(4);
            observe(ends[1], hangs);
        }
        ::close(ends[1]);
        in_ = ends[0];
        REQUIRE(pid_ > 0);
        report first;
        REQUIRE(::read(in_, &first, sizeof first) == sizeof first);
        port = first.port;
        ::fcntl(in_, F_SETFL, O_NONBLOCK);
    }
    observer(observer const&) = delete;
    observer& operator=(observer const&) = delete;
    ~observer()
    {
        ::kill(pid_, SIGKILL);
        ::waitpid(pid_, nullptr, 0);
        ::close(in_);
    }

    void stop(bool stopped) const { ::kill(pid_, stopped ? SIGSTOP : SIGCONT); }

    // What it has said until now.
    std::vector<peer_event> const& events()
    {
        for (report r; ::read(in_, &r, sizeof r) == sizeof r;)
            events_.push_back({r.node, r.change, r.at, r.evidence});
        return events_;
    }
    bool said(node_id node, peer_change change)
    {
        for (auto const& e : events())
            if (e.node == node && e.change == change)
                return true;
        return false;
    }

    unsigned short port = 0;

private:
    pid_t pid_ = 0;
    int in_ = -1;
    std::vector<peer_event> events_;
};

heartbeat_sender_options sender_options(node_id node,
                                        std::vector<asio::ip::udp::endpoint> const& to)
{
    heartbeat_sender_options o;
    o.node = node;
    o.from = here;
    o.listeners = to;
    return o;
}

std::string text_of(std::vector<peer_event> const& events)
{
    std::ostringstream out;
    for (auto const& e : events)
        out << e << '\n';
    return out.str();
}

} // namespace

TEST_CASE("detector: a process that is starved, stopped or hangs blames no other, and judges again "
          "at once",
          "[detector][asio]")
{
    // One has 5 % of a processor, as cgroups deal it out; one is stopped for 2 s twice; one has a loop that hangs.
    observer starved(0), stopped(0), hanging(2);
    std::array<observer*, 3> const all{&starved, &stopped, &hanging};
    asio::io_context io;
    std::vector<asio::ip::udp::endpoint> listeners(all.size());
    std::transform(all.begin(), all.end(), listeners.begin(), [](observer const* o) {
        return asio::ip::udp::endpoint(here.address(), o->port);
    });
    heartbeat_sender first(io, sender_options(1, listeners)),
        second(io, sender_options(2, listeners));
    first.open();
    second.open();
    auto const run_until = [&](auto reached) {
        for (auto const end = std::chrono::steady_clock::now() + 30s; !reached();) {
            REQUIRE(std::chrono::steady_clock::now() < end);
            io.run_for(10ms);
        }
    };
    run_until([&] {
        return std::all_of(all.begin(), all.end(), [](auto* o) {
            return o->said(1, peer_change::up) && o->said(2, peer_change::up);
        });
    });

    for (int i = 0; i != 50; ++i) {
        starved.stop(true);
        if (i % 25 == 0) { // What comes meanwhile is lost.
            stopped.stop(true);
            for (auto* s : {&first, &second})
                s->remove_listener(listeners[1]);
        }
        if (i % 25 == 20) {
            stopped.stop(false);
            for (auto* s : {&first, &second})
                s->add_listener(listeners[1]);
        }
        io.run_for(95ms);
        starved.stop(false);
        io.run_for(5ms);
    }
    for (auto* o : all) {
        INFO(text_of(o->events()));
        CHECK(o->events().size() == 2); // Both are up, and nothing else.
    }

    second.close();
    run_until([&] {
        return std::all_of(all.begin(), all.end(),
                           [](auto* o) { return o->said(2, peer_change::suspect); });
    });
    for (auto* o : all) {
        INFO(text_of(o->events()));
        CHECK_FALSE(o->said(1, peer_change::suspect));
        auto const& v = o->events()[2].evidence;
        CHECK(v.silence - v.observer_stalled < 3s); // One detection time is 1.1 s.
    }
}

TEST_CASE("detector: a machine that is frozen or sleeps blames no other, and judges again at once",
          "[detector][sim]")
{
    using world = simulation::world;
    using node = basic_heartbeats<phi_accrual, world>;
    auto const* const only = std::getenv("PERDURE_SEED");
    std::uint64_t const begin = only ? std::strtoull(only, nullptr, 10) : 1;
    for (std::uint64_t seed = begin; seed != (only ? begin + 1 : 21); ++seed) {
        INFO("replay: PERDURE_SEED=" << seed << " tests/run.sh detector/troubled_observer");
        simulation::cluster machines(seed);
        std::vector<heartbeat_peer> peers;
        std::weak_ptr<node> observer;
        std::vector<peer_event> events;
        std::function<void()> const wait = [&] {
            observer.lock()->async_wait_event([&](error_code ec, peer_event const& e) {
                if (ec)
                    return;
                events.push_back(e);
                wait();
            });
        };
        for (node_id id = 1; id <= 3; ++id)
            machines.add(std::to_string(id), [&, id](world const& w) {
                auto n = std::make_shared<node>(
                    w, node::options_type{.cluster = 1, .node = id, .peers = peers});
                n->open();
                if (id == 1) {
                    observer = n;
                    wait();
                }
                return n;
            });
        for (node_id id = 1; id <= 3; ++id)
            peers.push_back({id, {machines.address(std::to_string(id)), 7100}});
        for (auto const* const id : {"3", "2", "1"}) // Now they know each other.
            machines.restart(id);
        machines.run_for(3s);
        CHECK(events.size() == 2);

        std::mt19937_64 random(seed);
        auto const some = [&](std::uint64_t most) {
            return std::chrono::milliseconds(random() % most);
        };
        for (int trouble = 0; trouble != 10; ++trouble) {
            auto const kind = random() % 3;
            if (kind == 0) {
                if (random() % 2 == 0)
                    machines.partition({{"1"}}); // What came then was too much for the buffer.
                machines.freeze("1");
                machines.run_for(some(10'000));
                machines.heal();
                machines.thaw("1");
            } else if (kind == 1) {
                machines.suspend("1");
                machines.run_for(some(30'000));
                machines.resume("1");
            } else {
                for (int i = 0; i != 30; ++i) { // 5 % of a processor
                    machines.freeze("1");
                    machines.run_for(95ms);
                    machines.thaw("1");
                    machines.run_for(5ms);
                }
            }
            machines.run_for(some(1000));
        }
        INFO(text_of(events));
        CHECK(events.size() == 2);

        // The third node dies in the last stall, and is known to have when one detection time has passed.
        machines.freeze("1");
        machines.run_for(1s);
        machines.crash("3");
        machines.run_for(1s);
        machines.thaw("1");
        auto const thawed = machines.now();
        CHECK(machines.run_until([&] { return events.size() > 2; }, 1s));
        CHECK(events.back().node == 3);
        CHECK(events.back().change == peer_change::suspect);
        CHECK(machines.now() - thawed <= 600ms);
        machines.run_for(3s);
        CHECK(observer.lock()->status(2) == peer_status::up);
        CHECK(observer.lock()->status(3) == peer_status::down);
    }
}

TEST_CASE("detector: `heard` may add peers, even while heartbeats have piled up", "[detector][sim]")
{
    using world = simulation::world;
    using watcher = basic_detector<phi_accrual, world>;
    simulation::cluster machines(1);
    std::unique_ptr<watcher> d;
    std::vector<std::uint64_t> numbers;
    machines.add("watcher", [&](world const& w) {
        watcher::options_type o;
        o.listener.listen = {asio::ip::udp::v4(), 7100};
        o.listener.heard = [&](heartbeat const& h, time_point) {
            d->add_peer(h.node);
            numbers.push_back(h.sequence);
        };
        d = std::make_unique<watcher>(w, o);
        d->open();
    });
    machines.add("sender", [&](world const& w) {
        heartbeat_sender_options o;
        o.node = 2;
        o.listeners.emplace_back(machines.address("watcher"), std::uint16_t{7100});
        auto sender = std::make_shared<basic_heartbeat_sender<world>>(w, o);
        sender->open();
        return sender;
    });
    machines.run_for(1s);
    machines.freeze("watcher");
    machines.run_for(10s); // More heartbeats than one receive takes.
    machines.thaw("watcher");
    machines.run_for(1s);
    CHECK(numbers.size() > 100);
    CHECK(std::is_sorted(numbers.begin(), numbers.end()));
    CHECK(d->counters().accepted == numbers.size());
    CHECK(d->status(2) == peer_status::up);
    d.reset();
}
