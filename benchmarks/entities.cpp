// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* Entities beside a plain sharded map, and the costs of many or large entities.
 *
 * A cluster is three nodes with 64 shards and default options. They share one event loop and one disk,
 * and each call goes to a random node and one of 100 000 keys. The two clusters take turns, and a figure
 * is the median of three turns. A transfer counts when all three copies have its credit.
 *
 *     benchmark_entities [--smoke] [rates | many]
 */

#include "support/measure.hpp"
#include <perdure/entities.hpp>

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <exception>
#include <filesystem>
#include <functional>
#include <malloc.h>
#include <map>
#include <optional>
#include <print>
#include <random>
#include <stdexcept>
#include <string>
#include <string_view>
#include <unistd.h>
#include <variant>
#include <vector>

namespace {

namespace asio = boost::asio;
using namespace std::chrono_literals;
using perdure::error_code;
using steady = std::chrono::steady_clock;
using milliseconds = std::chrono::duration<double, std::milli>;

struct deposit {
    long cents = 0;
    void serialize(auto& archive, unsigned) { archive& cents; }
};
struct pay {
    std::string to;
    long cents = 0;
    void serialize(auto& archive, unsigned) { archive& to& cents; }
};
struct remind {
    std::chrono::milliseconds delay{};
    void serialize(auto& archive, unsigned) { archive& delay; }
};
struct wake_up {
    perdure::command_time due;
    void serialize(auto& archive, unsigned) { archive& due; }
};
using command = std::variant<deposit, pay, remind, wake_up>;

// Only a benchmark may look out of `apply`.
long credits = 0;
std::map<std::string, double> timer_delays; // Of the first copy that fires it, in milliseconds.

struct account {
    using context = perdure::entity_context<command>;
    long cents = 0;

    long apply(deposit const& d, context& c)
    {
        credits += c.sender() ? 1 : 0;
        return cents += d.cents;
    }
    long apply(pay const& p, context& c)
    {
        c.send(p.to, deposit{p.cents});
        return cents -= p.cents;
    }
    long apply(remind const& r, context& c) const
    {
        c.set_timer("reminder", r.delay, wake_up{c.now() + r.delay});
        return cents;
    }
    static void apply(wake_up const& w, context& c)
    {
        timer_delays.try_emplace(c.key(),
                                 milliseconds(std::chrono::system_clock::now() - w.due).count());
    }
    void serialize(auto& archive, unsigned) { archive& cents; }
};

struct booking {
    std::string key;
    long cents = 0;
    void serialize(auto& archive, unsigned) { archive& key& cents; }
};
struct plain_map {
    std::map<std::string, long> cents;
    long apply(booking const& b) { return cents[b.key] += b.cents; }
    void serialize(auto& archive, unsigned) { archive& cents; }
    static constexpr bool exactly_once = true;
};

template <bool IsNoexcept>
struct document {
    std::vector<char> bytes = std::vector<char>(1 << 20);
    long apply(long at) noexcept(IsNoexcept) { return ++bytes[static_cast<std::size_t>(at)]; }
    void serialize(auto& archive, unsigned) { archive& bytes; }
};

std::string const root = "entities-" + std::to_string(::getpid()) + '/';
std::mt19937_64 chance(1); // NOLINT(cert-msc32-c, cert-msc51-cpp): all runs get the same keys.
bool is_smoke = false;

std::string any_key()
{
    return "user" + std::to_string(chance() % 100'000);
}
double percentile(std::vector<double> all, double share)
{
    std::ranges::sort(all);
    return all.at(static_cast<std::size_t>(share * static_cast<double>(all.size() - 1)));
}
void require(error_code const& ec)
{
    if (ec)
        throw std::runtime_error(ec.what());
}
void run(asio::io_context& io, auto operation)
{
    std::optional<error_code> outcome;
    std::move(operation)([&outcome](error_code ec, auto const&...) { outcome = ec; });
    benchmark::run_until(io, [&] { return outcome.has_value(); });
    require(outcome.value());
}

using done_function = std::function<void(error_code, long)>;

/// Keeps so many calls in flight while `goes_on(calls so far)`. Returns their number.
long keep_calling(asio::io_context& io, int in_flight, auto const& goes_on, auto const& call)
{
    long started = 0, ended = 0;
    done_function next;
    auto const done = [&next](error_code ec, long result) { next(ec, result); };
    next = [&](error_code ec, long) {
        require(ec);
        ++ended;
        if (goes_on(started))
            call(started++, done);
    };
    while (started != in_flight)
        call(started++, done);
    benchmark::run_until(io, [&] { return ended == started; });
    return ended;
}

/// Calls a second, until all are done and `is_settled(calls)`.
double rate(asio::io_context& io, int in_flight, auto const& call, auto const& is_settled)
{
    auto const began = steady::now(), end = began + (is_smoke ? 50ms : 2s);
    auto const calls = keep_calling(
        io, in_flight, [end](long) { return steady::now() < end; }, call);
    benchmark::run_until(io, [&] { return is_settled(calls); });
    return static_cast<double>(calls) /
           std::chrono::duration<double>(steady::now() - began).count();
}
bool at_once(long)
{
    return true;
}

template <class Node>
struct cluster {
    asio::io_context io;
    std::deque<Node> nodes;

    explicit cluster(std::string const& name)
    {
        perdure::sharded_options o{.shards = is_smoke ? 4U : 64U};
        for (perdure::member_id id = 1; id <= 3; ++id) {
            asio::ip::tcp::acceptor const unused(io, {asio::ip::address_v4::loopback(), 0});
            o.nodes.push_back({id, "127.0.0.1:" + std::to_string(unused.local_endpoint().port())});
        }
        o.storage.on_health = [](perdure::health_event const&) {}; // Each pauses for the other.
        for (o.self = 1; o.self <= 3; ++o.self) {
            o.directory = root + name + std::to_string(o.self);
            run(io, nodes.emplace_back(io, o).async_open());
        }
    }
    Node& any() { return nodes[chance() % 3]; }
    void settle()
    {
        do
            io.run_for(is_smoke ? 100ms : 700ms);
        while (!std::ranges::all_of(nodes, [](Node const& n) {
            auto const s = n.status();
            return s.ready && s.misplaced == 0 && s.problems.empty();
        }));
    }
};

void compare_rates()
{
    cluster<perdure::sharded<plain_map, booking>> plain("plain");
    cluster<perdure::sharded_entities<account, command>> bank("bank");
    auto const book = [&](long, auto done) {
        auto const key = any_key();
        plain.any()[key].async_execute(booking{key, 1}, done);
    };
    auto const put = [&](long, auto done) {
        bank.any()[any_key()].async_execute(deposit{1}, done);
    };
    auto const transfer = [&](long, auto done) {
        bank.any()[any_key()].async_execute(pay{any_key(), 1}, done);
    };
    auto const is_credited = [](long calls) { return credits == 3 * calls; };
    for (int const in_flight : {64, 1024, 16'384}) {
        std::vector<double> plains, puts, transfers;
        for (int turn = 0; turn != (is_smoke ? 1 : 3); ++turn) {
            plain.settle();
            plains.push_back(rate(plain.io, in_flight, book, at_once));
            bank.settle();
            puts.push_back(rate(bank.io, in_flight, put, at_once));
            credits = 0;
            transfers.push_back(rate(bank.io, in_flight, transfer, is_credited));
        }
        auto const floor = benchmark::median(plains);
        for (auto const& [name, all] :
             {std::pair("commands", puts), std::pair("transfers", transfers)})
            std::println(
                "| {}, {} in flight | {:.0f} a second | {:.0f} plain commands a second | {:.2f} |",
                name, in_flight, benchmark::median(all), floor, benchmark::median(all) / floor);
    }

    bank.settle();
    std::vector<double> answers, arrivals;
    for (int n = 0; n != (is_smoke ? 5 : 500); ++n) {
        credits = 0;
        auto const began = steady::now();
        run(bank.io, bank.any()[any_key()].async_execute(pay{any_key(), 1}));
        answers.push_back(milliseconds(steady::now() - began).count());
        benchmark::run_until(bank.io, [] { return credits != 0; });
        arrivals.push_back(milliseconds(steady::now() - began).count());
        benchmark::run_until(bank.io, [] { return credits == 3; });
    }
    auto const answer = benchmark::median(answers), arrival = benchmark::median(arrivals);
    std::println("| from a call to its credit | {:.2f} ms | {:.2f} ms to its answer | {:.2f} |",
                 arrival, answer, arrival / answer);

    std::size_t const timers = is_smoke ? 20 : 2000;
    for (std::size_t n = 0; n != timers; ++n)
        bank.any()[std::to_string(n)].async_execute(remind{(is_smoke ? 10ms : 1s) + 2ms * n},
                                                    [](error_code ec, long) { require(ec); });
    benchmark::run_until(bank.io, [&] { return timer_delays.size() == timers; });
    std::vector<double> delays;
    delays.reserve(timers);
    for (auto const& [key, delay] : timer_delays)
        delays.push_back(delay);
    std::println(
        "| a timer's delay at 500 a second: median; 99th percentile | {:.1f}; {:.1f} ms | | |",
        percentile(delays, 0.5), percentile(delays, 0.99));
}

std::size_t heap_bytes()
{
    auto const heap = ::mallinfo2();
    return heap.uordblks + heap.hblkhd;
}

void measure_many()
{
    long const count = is_smoke ? 5000 : 5'000'000;
    auto const key_of = [count](long n) {
        return "user" + std::to_string(n * 2'654'435'761 % count);
    };
    asio::io_context io;
    auto const work = asio::make_work_guard(io);
    perdure::durable_entities<account, command> bank(io, {.directory = root + "many"});
    run(io, bank.async_open());
    auto const before = heap_bytes();
    keep_calling(
        io, 1024, [count](long n) { return n != count; },
        [&](long n, auto done) {
            n % 5 == 0 ? bank[key_of(n)].async_execute(remind{24h}, done)
                       : bank[key_of(n)].async_execute(deposit{1}, done);
        });

    std::optional<error_code> saved = perdure::errc::overloaded;
    auto last = steady::now();
    double longest = 0;
    std::size_t most_heap = 0;
    while (saved == perdure::errc::overloaded) { // An earlier snapshot is still being taken.
        saved.reset();
        bank.async_snapshot([&saved](error_code ec, auto const&) { saved = ec; });
        keep_calling(
            io, 1, [&saved](long) { return !saved; },
            [&](long n, auto done) {
                longest = std::max(longest, milliseconds(steady::now() - last).count());
                if (n % 256 == 0)
                    most_heap = std::max(most_heap, heap_bytes());
                last = steady::now();
                bank[key_of(n % count)].async_execute(deposit{1}, done);
            });
        benchmark::run_until(io, [&saved] { return saved.has_value(); });
    }
    require(saved.value());
    auto const own = double{sizeof(account)} + double{sizeof(command)} / 5;
    auto const each = [&](std::size_t bytes) {
        return static_cast<double>(bytes - before) / static_cast<double>(count) - own;
    };
    std::println(
        "| {} entities on one disk, a fifth with a timer: bytes of each besides its data, idle; "
        "during a snapshot | {:.0f}; {:.0f} | | |",
        count, each(heap_bytes()), each(most_heap));
    std::println("| the longest command during their snapshot and its trial | {:.1f} ms | | |",
                 longest);
}

template <bool IsNoexcept>
double rate_of_large()
{
    asio::io_context io;
    auto const work = asio::make_work_guard(io);
    perdure::durable_entities<document<IsNoexcept>, long> all(
        io, {.directory = root + "large" + std::to_string(int{IsNoexcept})});
    run(io, all.async_open());
    return rate(
        io, 64, [&](long n, auto done) { all["one"].async_execute(n % 1000, done); }, at_once);
}

} // namespace

int main(int argc, char** argv)
{
    is_smoke = benchmark::settings::from(argc, argv).smoke;
    std::string_view const last = argv[argc - 1];
    int status = 0;
    try {
        std::println("| measure | entities | beside | ratio |\n|---|---|---|---|");
        if (last != "many")
            compare_rates();
        if (last != "rates") {
            measure_many();
            auto const copied = rate_of_large<false>(), in_place = rate_of_large<true>();
            std::println(
                "| commands for an entity of 1 MiB, 64 in flight | {:.0f} a second | {:.0f} with "
                "`noexcept` | {:.2f} |",
                copied, in_place, copied / in_place);
        }
    } catch (std::exception const& e) {
        std::println(stderr, "{}", e.what());
        status = 1;
    }
    std::filesystem::remove_all(root);
    return status;
}
