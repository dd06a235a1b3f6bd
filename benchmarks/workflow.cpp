// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* What the steps of workflows cost, on disk.
 *
 *   one step at a time:  beside a command of a durable state of as many bytes, which needs the same sync
 *   1 024 workflows:     steps a second; beside DBOS, if PERDURE_DBOS names benchmarks/dbos.sh
 *   a backlog:           processor time of a round that takes one of 1 000 or 100 000 signals
 *   memory:              of each of 100 000 workflows that sleep
 *   a restart:           until 100 000 workflows of 10 steps each go on
 *   a new leader:        with 1 000 000 workflows that wait, or PERDURE_WAITING: further elections, and the slowest new
 *                        workflow, after a hand-over, after the leader is lost, and during snapshots
 *
 *     benchmark_workflow [--smoke]
 */

#include "support/measure.hpp"
#include <perdure/durable/durable.hpp>
#include <perdure/workflow/metrics.hpp>
#include <perdure/workflow/replicated_workflows.hpp>
#include <perdure/workflow/workflows.hpp>

#include <boost/asio/io_context.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdio>
#include <cstdlib>
#include <ctime>
#include <filesystem>
#include <malloc.h>
#include <map>
#include <set>
#include <string>
#include <thread>
#include <utility>

namespace asio = boost::asio;
using perdure::error_code;
using steady = std::chrono::steady_clock;

namespace {

int one(int i)
{
    return i;
}

perdure::workflow<int> count(perdure::steps& run, int until)
{
    int sum = 0;
    for (int i = 0; i != until; ++i)
        sum += co_await run("count", one, i);
    co_return sum;
}

perdure::workflow<int> count_and_wait(perdure::steps& run, int until)
{
    for (int i = 0; i != until; ++i)
        co_await run("count", one, i);
    co_return co_await run.signal<int>("end");
}

perdure::workflow<void> sleep_long(perdure::steps& run)
{
    co_await run("count", one, 1);
    co_await run.sleep(std::chrono::hours(24));
}

perdure::workflow<void> only_sleep(perdure::steps& run)
{
    co_await run.sleep(std::chrono::hours(24));
}

perdure::workflow<void> carry(perdure::steps& run, std::string)
{
    co_await run("count", one, 1);
}

perdure::workflow<void> take_one(perdure::steps& run, int left, bool waits)
{
    auto const next = run.signal<int>(waits ? "go" : "item");
    co_await next;
    if (left != 0)
        co_await run.again(take_one, left - 1, false);
}

struct bytes {
    std::size_t all = 0;
    std::size_t apply(std::string const& s) { return all += s.size(); }
    void serialize(auto& archive, unsigned) { archive& all; }
};

void check(error_code ec, char const* what)
{
    if (!ec)
        return;
    std::fprintf(stderr, "%s failed: %s\n", what, ec.message().c_str());
    std::exit(1);
}

/// Bytes, by everything in this process.
std::size_t allocated()
{
    auto const all = ::mallinfo2();
    return all.uordblks + all.hblkhd;
}

double seconds_since(steady::time_point t)
{
    return std::chrono::duration<double>(steady::now() - t).count();
}

struct flows {
    explicit flows(std::string const& directory)
        : work(asio::make_work_guard(io)), all(io, {.directory = directory})
    {
        all.add("count", 1, count);
        all.add("wait", 1, count_and_wait);
        all.add("sleep", 1, sleep_long);
        all.add("take one", 1, take_one);
        auto const from = steady::now();
        bool open = false;
        all.async_open([&](error_code ec, perdure::workflow_report const& r) {
            check(ec, "opening");
            going_on = r.going_on;
            open = true;
        });
        benchmark::run_until(io, [&] { return open; });
        opened_in = seconds_since(from);
    }
    /// Seconds until so many workflows of so many steps have ended.
    double finish(std::size_t workflows, int steps)
    {
        std::size_t ended = 0;
        auto const from = steady::now();
        for (std::size_t i = 0; i != workflows; ++i) {
            auto const id = std::to_string(++last);
            all.async_start(id, count, steps)([&, id](error_code ec, bool) {
                check(ec, "starting");
                all.async_result(id, [&](error_code e, perdure::workflow_result const&) {
                    check(e, "a workflow");
                    ++ended;
                });
            });
        }
        benchmark::run_until(io, [&] { return ended == workflows; });
        return seconds_since(from);
    }

    /// Processor microseconds for each of so many rounds, while a backlog of signals waits.
    double work_off(int backlog, int rounds)
    {
        auto const id = std::to_string(++last);
        int done = 0;
        auto const count_it = [&](error_code ec, auto const&) {
            check(ec, "a backlog");
            ++done;
        };
        all.async_start(id, take_one, rounds, true)(count_it);
        for (int i = 0; i != backlog; ++i)
            all.async_signal(id, "item", i, count_it);
        benchmark::run_until(io, [&] { return done == backlog + 1; });
        auto const from = std::clock();
        all.async_signal(id, "go", 0, count_it);
        all.async_result(id, count_it);
        while (done != backlog + 3)
            io.run_one();
        return 1e6 * static_cast<double>(std::clock() - from) / CLOCKS_PER_SEC / rounds;
    }

    /// Begins workflows, until each of them waits for `what`.
    template <class F, class... Args>
    void begin(std::size_t workflows, std::string const& what, F f, Args... args)
    {
        std::size_t begun = 0;
        for (std::size_t i = 0; i != workflows; ++i)
            all.async_start(std::to_string(i), f, args...)([&](error_code ec, bool) {
                check(ec, "starting");
                ++begun;
            });
        benchmark::run_until(io, [&] { return begun == workflows; });
        for (bool waits = false; !waits;) {
            // Not more often, since listing them takes a while, too.
            io.run_for(std::chrono::microseconds(5 * workflows));
            waits = true;
            for (auto const& w : all.list())
                waits = waits && w.waits_for.size() == 1 && w.waits_for[0] == what;
        }
    }

    asio::io_context io{1};
    asio::executor_work_guard<asio::io_context::executor_type> work;
    perdure::workflows all;
    std::size_t last = 0, going_on = 0;
    double opened_in = 0;
};

double one_command(std::string const& directory, int count_of)
{
    asio::io_context io(1);
    auto const work = asio::make_work_guard(io);
    perdure::durable<bytes, std::string> state(io, {.directory = directory});
    bool open = false;
    state.async_open([&](error_code ec, perdure::durable_report const&) {
        check(ec, "opening");
        open = true;
    });
    benchmark::run_until(io, [&] { return open; });
    std::string const command(60, 'x');
    auto const from = steady::now();
    for (int i = 0; i != count_of; ++i) {
        bool done = false;
        state.async_execute(command, [&](error_code ec, std::size_t) {
            check(ec, "a command");
            done = true;
        });
        benchmark::run_until(io, [&] { return done; });
    }
    return 1e6 * seconds_since(from) / count_of;
}

/// Three members with default options. Their loops share one thread, so a long turn of any member
/// delays the heartbeats of all.
class group {
public:
    explicit group(std::string directory) : directory_(std::move(directory))
    {
        std::size_t open = 0;
        for (perdure::member_id id = 1; id <= 3; ++id) {
            perdure::replicated_options o{.directory = directory_ + std::to_string(id), .self = id};
            for (perdure::member_id i = 1; i <= 3; ++i)
                o.members.push_back({i, "127.0.0.1:" + std::to_string(27'310 + i)});
            auto& m = members_.try_emplace(id, o).first->second.workflows;
            living_.insert(id);
            m.add("carry", 1, carry);
            m.add("wait", 1, count_and_wait);
            m.add("sleep", 1, only_sleep);
            m.async_open([&](error_code ec, perdure::workflow_report const&) {
                check(ec, "opening");
                ++open;
            });
        }
        run_until([&] { return open == 3 && leader_ != 0; });
    }

    /// Half of the workflows wait for a signal, and the others sleep.
    void fill(std::size_t waiting)
    {
        elections_ = 0;
        longest_turn_ = 0;
        std::size_t begun = 0;
        auto const count_it = [&](error_code ec, bool) {
            check(ec, "starting");
            ++begun;
        };
        for (std::size_t asked = 0; asked != waiting;) {
            for (auto const end = std::min(waiting, asked + 1000); asked != end; ++asked)
                if (asked % 2 == 0)
                    leader().async_start(std::to_string(asked), count_and_wait, 0)(count_it);
                else
                    leader().async_start(std::to_string(asked), only_sleep)(count_it);
            run_until([&] { return begun == asked; });
        }
        benchmark::print_row("elections while " + std::to_string(waiting) +
                                 " workflows begin to wait",
                             elections_, "");
        benchmark::print_row("meanwhile: the longest turn of a loop", longest_turn_, "s");
        auto const saved =
            std::ranges::count_if(living_, [&](auto id) { return !last_snapshot(id).empty(); });
        benchmark::print_row("meanwhile: members that saved a snapshot", static_cast<double>(saved),
                             "");
        auto const from = steady::now();
        perdure::metric_set metrics;
        collect_metrics(metrics, leader(), "");
        benchmark::print_row("collecting the leader's metrics", seconds_since(from), "s");
    }

    void hand_over(steady::duration watched)
    {
        auto const from = steady::now();
        auto const next = leader_ % 3 + 1;
        leader().async_hand_over(next, [](error_code ec) { check(ec, "handing over"); });
        run_until([&] { return leader_ == next && leading_.size() == 1; });
        watch("a hand-over", from, "", [&] { return steady::now() > from + watched; });
    }

    /// The leader falls silent, as at a power cut. The time includes the election.
    void lose_leader(steady::duration watched)
    {
        leading_.erase(leader_);
        living_.erase(std::exchange(leader_, 0));
        auto const from = steady::now();
        run_until([&] { return leader_ != 0; });
        watch("a lost leader", from, "", [&] { return steady::now() > from + watched; });
    }

    /// Large arguments fill the log, until each member has published another snapshot.
    void take_snapshots()
    {
        std::map<perdure::member_id, std::string> before;
        for (auto const id : living_)
            before[id] = last_snapshot(id);
        watch("snapshots", steady::now(), std::string(256 << 10, 'x'), [&] {
            return std::ranges::none_of(
                before, [&](auto const& b) { return last_snapshot(b.first) == b.second; });
        });
    }

private:
    struct member {
        explicit member(perdure::replicated_options const& o) : workflows(io, o) {}

        asio::io_context io{1};
        asio::executor_work_guard<asio::io_context::executor_type> work{io.get_executor()};
        perdure::replicated_workflows workflows;
    };

    perdure::replicated_workflows& leader() { return members_.at(leader_).workflows; }

    /// Counts each time that a member begins to lead, even if it has led before.
    template <class Done>
    void run_until(Done done)
    {
        while (!done()) {
            std::size_t handlers = 0;
            for (auto const id : living_) {
                auto& m = members_.at(id);
                auto const from = steady::now();
                if (m.io.poll_one() == 0)
                    continue;
                longest_turn_ = std::max(longest_turn_, seconds_since(from));
                ++handlers;
                if (m.workflows.status().leader != id) {
                    leading_.erase(id);
                } else if (leading_.insert(id).second) {
                    leader_ = id;
                    ++elections_;
                }
            }
            // A deposed leader may have claimed the lead once more, after its successor.
            if (!leading_.empty() && !leading_.contains(leader_))
                leader_ = *leading_.begin();
            if (handlers == 0)
                std::this_thread::sleep_for(std::chrono::microseconds(50));
        }
    }

    /// Runs one new workflow after another, each from its start to its result. The first one's time
    /// runs from `from`.
    template <class Done>
    void watch(std::string const& what, steady::time_point from, std::string const& load, Done done)
    {
        elections_ = 0;
        longest_turn_ = 0;
        double slowest = 0;
        do {
            auto const id = "new " + std::to_string(++last_);
            auto& m = leader();
            bool ended = false;
            m.async_start(id, carry, load)([&](error_code started, bool) {
                check(started, "starting");
                m.async_result(id, [&](error_code ec, perdure::workflow_result const&) {
                    check(ec, "a workflow");
                    ended = true;
                });
            });
            run_until([&] { return ended; });
            slowest = std::max(slowest, seconds_since(std::exchange(from, steady::now())));
        } while (!done());
        benchmark::print_row(what + ": the slowest new workflow", slowest, "s");
        benchmark::print_row(what + ": further elections", elections_, "");
        benchmark::print_row(what + ": the longest turn of a loop", longest_turn_, "s");
    }

    std::string last_snapshot(perdure::member_id id) const
    {
        std::string last;
        for (auto const& file :
             std::filesystem::directory_iterator(directory_ + std::to_string(id) + "/snapshots"))
            if (file.path().extension() == ".snap")
                last = std::max(last, file.path().string());
        return last;
    }

    std::string directory_;
    std::map<perdure::member_id, member> members_;
    std::set<perdure::member_id> living_, leading_;
    perdure::member_id leader_ = 0; ///< The last one that began to lead.
    int elections_ = 0;
    /// In seconds. It stops all members alike, so the count of elections alone might not show it.
    double longest_turn_ = 0;
    std::size_t last_ = 0;
};

} // namespace

int main(int argc, char** argv)
{
    auto const s = benchmark::settings::from(argc, argv);
    std::string const directory = "benchmark-workflow";
    std::filesystem::remove_all(directory);
    int const steps = s.smoke ? 10 : 2000;
    benchmark::print_header();
    auto const* const only = std::getenv("PERDURE_WAITING"); // Then it measures nothing else.
    std::size_t const waiting = only ? std::stoul(only) : s.smoke ? 100 : 1'000'000;
    {
        // A new leader needs less than this to replay all workflows.
        std::chrono::milliseconds const watched(100 + waiting / 100);
        group g(directory + "/member-");
        g.fill(waiting);
        g.hand_over(watched);
        g.lose_leader(watched);
        if (!s.smoke)
            g.take_snapshots();
    }
    std::filesystem::remove_all(directory);
    if (only)
        return 0;
    {
        flows f(directory + "/1");
        auto const each = 1e6 * f.finish(1, steps) / steps;
        benchmark::print_row("one step at a time", each, "us", 0, "",
                             one_command(directory + "/2", steps));
        std::size_t const workflows = s.smoke ? 10 : 1024;
        int const many = s.smoke ? 10 : 200;
        benchmark::print_row(
            "steps a second of 1 024 workflows",
            static_cast<double>(workflows) * many / f.finish(workflows, many), "",
            benchmark::ask_peer("PERDURE_DBOS", s.smoke ? "run 10 10" : "run 1024 20"), "DBOS");
    }
    for (int const backlog : {1000, s.smoke ? 2000 : 100'000})
        benchmark::print_row("a round that takes one of " + std::to_string(backlog) + " signals",
                             flows(directory + "/backlog-" + std::to_string(backlog))
                                 .work_off(backlog, s.smoke ? 10 : std::min(backlog, 10'000)),
                             "us");
    std::size_t const sleepers = s.smoke ? 100 : 100'000;
    {
        flows f(directory + "/3");
        auto const before = allocated();
        f.begin(sleepers, "sleep", sleep_long);
        benchmark::print_row(
            "memory of a workflow that sleeps after a step",
            static_cast<double>(allocated() - before) / static_cast<double>(sleepers), "bytes");
    }
    flows(directory + "/4").begin(sleepers, "signal end", count_and_wait, 10);
    flows again(directory + "/4");
    if (again.going_on != sleepers)
        std::fprintf(stderr, "%zu of %zu go on\n", again.going_on, sleepers);
    benchmark::print_row("a restart with 100 000 workflows of 10 steps", again.opened_in, "s");
    std::filesystem::remove_all(directory);
}
