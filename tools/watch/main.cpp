// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* Watches hosts and ports: who is up, who is late, and what the verdicts rest on. */

#include "../common/command_line.hpp"
#include "../common/plain_text.hpp"
#include <perdure/detector/check.hpp>
#include <perdure/detector/detector.hpp>
#include <perdure/detector/prober.hpp>

#include <boost/asio/io_context.hpp>
#include <boost/asio/signal_set.hpp>
#include <boost/asio/steady_timer.hpp>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <ctime>
#include <deque>
#include <exception>
#include <iomanip>
#include <iostream>
#include <sstream>
#include <stdexcept>
#include <string>
#include <unistd.h>
#include <vector>

namespace asio = boost::asio;
using namespace std::chrono_literals;

namespace {

char const usage[] = R"(perdure-watch: shows who is up, live; on a pipe, a line for each change.

  perdure-watch TARGET...             until it is stopped
  perdure-watch --once TARGET...      asks everybody once; exit status 1 if somebody is not alive
  perdure-watch --json ...            a JSON object on each line, for scripts
  perdure-watch --interval MS ...     from one question to the next; 1000 if it is not given

TARGET is host:port (does it take a connection?), http://host:port/path (does it answer with a status below 400?)
or udp://host:port (does it answer?).
)";

struct arguments {
    std::vector<std::string> targets;
    std::chrono::milliseconds interval = 1s;
    bool json = false, once = false;
};

arguments parse(int argc, char** argv)
{
    tool::command_line const given({argv + 1, argv + argc}, {"--json", "--once"}, {"--interval"});
    if (given.has("--help")) {
        std::cout << usage;
        std::exit(0);
    }
    auto const interval = given.value("--interval", "1000");
    int const ms = tool::detail::number_in<int>(interval).value_or(0);
    if (ms < 10 || ms >= 100'000'000)
        throw std::invalid_argument("--interval is '" + interval + "'; milliseconds, at least 10");
    arguments a{given.operands, std::chrono::milliseconds(ms), given.has("--json"),
                given.has("--once")};
    if (a.targets.empty())
        throw std::invalid_argument("whom shall I watch? Name a TARGET, such as localhost:5432");
    return a;
}

std::string clock_text()
{
    auto const now = std::time(nullptr);
    std::ostringstream out;
    out << std::put_time(std::gmtime(&now), "%FT%TZ");
    return out.str();
}

template <class T>
std::string text_of(T const& value)
{
    std::ostringstream out;
    out << value;
    return out.str();
}

void tell(arguments const& a, std::string const& target, std::string const& what,
          std::string const& why)
{
    if (a.json)
        std::cout << tool::detail::json_line({{"time", clock_text()},
                                              {"target", target},
                                              {"status", what},
                                              {"because", why}})
                  << '\n';
    else
        std::cout << clock_text() << "  " << target << "  " << what << ": " << why << '\n';
    std::cout.flush();
}

int ask_once(arguments const& a)
{
    asio::io_context io(1);
    int missing = 0;
    for (auto const& target : a.targets)
        perdure::async_check(io, target, {},
                             [&a, &missing, target](perdure::error_code, perdure::check_result r) {
                                 missing += !r.alive();
                                 tell(a, target, r.alive() ? "up" : "down", text_of(r));
                             });
    io.run();
    return missing == 0 ? 0 : 1;
}

class watch {
public:
    watch(asio::io_context& io, arguments const& a)
        : arguments_(a),
          live_(!a.json && isatty(STDOUT_FILENO) != 0),
          found_(a.targets.size()),
          detector_(io, options(a)),
          prober_(io, {.interval = a.interval,
                       .check = {.attempts = 1,
                                 .timeout = (std::min<std::chrono::nanoseconds>)(a.interval, 1s)},
                       .on_result = [this](perdure::node_id n,
                                           perdure::check_result const& r) { hear(n, r); }}),
          draw_(io)
    {
        detector_.open();
        for (std::size_t i = 0; i != a.targets.size(); ++i) {
            detector_.add_peer(i, a.interval);
            prober_.add(i, a.targets[i]);
        }
        wait();
        if (live_)
            draw();
    }

private:
    static perdure::detector_options options(arguments const& a)
    {
        perdure::detector_options o;
        o.listener.listen = {asio::ip::address_v4::loopback(), 0}; // Nobody sends heartbeats here.
        o.monitor.startup_grace = 2 * a.interval;
        o.monitor.down_after = a.interval;
        o.estimator.expected_interval = a.interval;
        o.estimator.acceptable_pause = a.interval;
        return o;
    }

    void hear(perdure::node_id n, perdure::check_result const& r)
    {
        found_[n] = text_of(r);
        if (r.alive())
            detector_.hear(n);
    }

    void wait()
    {
        detector_.async_wait_event([this](perdure::error_code ec, perdure::peer_event const& e) {
            if (ec)
                return;
            auto const& target = arguments_.targets[e.node];
            auto const why = found_[e.node] + "; " + text_of(e);
            if (live_) {
                events_.push_back(clock_text() + "  " + target + " " + why);
                if (events_.size() > 8)
                    events_.pop_front();
            } else {
                tell(arguments_, target, to_string(e.change), why);
            }
            wait();
        });
    }

    void draw()
    {
        std::size_t width = 6;
        for (auto const& t : arguments_.targets)
            width = (std::max)(width, t.size());
        std::ostringstream out;
        out << "\x1b[H\x1b[J" << std::left << std::setw(static_cast<int>(width)) << "target"
            << "  status   suspicion  last check\n";
        for (std::size_t i = 0; i != found_.size(); ++i) {
            auto const e = detector_.evidence(i).value();
            auto const share = e.threshold > 0 ? (std::min)(e.level / e.threshold, 1.0)
                                               : 0.0; // Of being suspected.
            out << std::setw(static_cast<int>(width)) << arguments_.targets[i] << "  "
                << std::setw(7) << to_string(detector_.status(i).value()) << "  " << std::setw(9)
                << std::string(static_cast<std::size_t>(9 * share), '#') << "  " << found_[i]
                << '\n';
        }
        out << '\n';
        for (auto const& e : events_)
            out << e << '\n';
        std::cout << out.str() << std::flush;
        draw_.expires_after(200ms);
        draw_.async_wait([this](perdure::error_code ec) {
            if (!ec)
                draw();
        });
    }

    arguments const& arguments_;
    bool live_;
    std::vector<std::string> found_; ///< By the last check of each target.
    std::deque<std::string> events_;
    perdure::detector detector_;
    perdure::prober prober_;
    asio::steady_timer draw_;
};

} // namespace

int main(int argc, char** argv)
try {
    auto const a = parse(argc, argv);
    if (a.once)
        return ask_once(a);
    asio::io_context io(1);
    asio::signal_set stop(io, SIGINT, SIGTERM);
    stop.async_wait([&](perdure::error_code, int) { io.stop(); });
    watch const w(io, a);
    io.run();
    return 0;
} catch (std::exception const& e) {
    std::cerr << "perdure-watch: " << e.what() << "\n\n" << usage;
    return 2;
}
