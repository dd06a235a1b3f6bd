// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* A replicated state on three processes of this machine, each with its log on disk; commands carry 256 bytes.
 *
 *   many commands:  1 024 under way in the leader's process, beside `durable` alone with as many
 *   one command:    one at a time, the median
 *   reads:          confirmed by a majority, 64 under way
 *   digests:        what three members spend on comparing a command's result, as a share of the time that it takes with 1 024 under way
 *   over the network:  clients with a connection each, which wait for every answer; beside etcd with its own benchmark
 *                   client, where PERDURE_ETCD names benchmarks/etcd.sh. The floor of reads is a server that answers at once. Medians
 *                   of three turns
 *   the leader is killed, or frozen with SIGSTOP:  the longest time in which no write of another member's 16 clients ends; election
 *                   timeout 100 ms
 *
 * All three share this machine's processors and disk, which three machines would not. replicated/compare.py compares commands with
 * embedded libraries and with their floor.
 *
 *     benchmark_replicated [--smoke]
 *     benchmark_replicated --kills 1000    only the last: so many kills, and a tenth as many freezes
 */

#include "support/measure.hpp"
#include <perdure/durable/durable.hpp>
#include <perdure/replicated/detail/group/result_comparison.hpp>
#include <perdure/replicated/replicated.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/read.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/write.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>
#include <utility>
#include <vector>

namespace {

namespace asio = boost::asio;
using asio::ip::tcp;
using perdure::error_code;
using perdure::member_id;
using steady = std::chrono::steady_clock;
using std::chrono::microseconds;
using std::chrono::milliseconds;

struct put {
    std::uint64_t key = 0;
    std::string value;
    void serialize(auto& archive, unsigned) { archive& key& value; }
};
struct table {
    std::vector<std::string> values = std::vector<std::string>(1024);
    std::uint64_t apply(put const& p)
    {
        values[p.key % values.size()] = p.value;
        return p.key;
    }
    void serialize(auto& archive, unsigned) { archive& values; }
};
using group = perdure::replicated<table, put>;

std::string const value(256, 'v');

double seconds_since(steady::time_point t)
{
    return std::chrono::duration<double>(steady::now() - t).count();
}

void check(error_code ec, char const* what)
{
    if (!ec)
        return;
    std::fprintf(stderr, "%s failed: %s\n", what, ec.message().c_str());
    std::exit(1);
}

/// Three members, of which this process is the first.
class machines {
public:
    /// @param ports  of all, where somebody else chose them.
    explicit machines(std::string directory, std::vector<std::string> ports = {})
        : directory_(std::move(directory)), ports_(std::move(ports))
    {
        asio::io_context io;
        std::vector<tcp::acceptor> taken; // So that they differ.
        while (ports_.size() != 6) {      // Of the members, then of their services.
            taken.emplace_back(io, tcp::endpoint(asio::ip::address_v4::loopback(), 0));
            ports_.push_back(std::to_string(taken.back().local_endpoint().port()));
        }
    }
    machines(machines const&) = delete;
    machines& operator=(machines const&) = delete;
    ~machines()
    {
        for (member_id id = 2; id <= 3; ++id)
            kill(id);
    }

    perdure::replicated_options options(member_id id) const
    {
        perdure::replicated_options o;
        o.directory = directory_ + "/" + std::to_string(id);
        o.self = id;
        for (member_id i = 1; i <= 3; ++i)
            o.members.push_back({i, "127.0.0.1:" + ports_[i - 1]});
        o.consensus.election_timeout = milliseconds(100);
        return o;
    }

    tcp::endpoint service(member_id id) const
    {
        return {asio::ip::address_v4::loopback(),
                static_cast<std::uint16_t>(std::stoi(ports_[id + 2]))};
    }

    /// In a process of its own.
    void start(member_id id)
    {
        auto const self = std::to_string(id);
        auto& child = children_[id - 2];
        child = fork();
        if (child != 0)
            return;
        ::prctl(PR_SET_PDEATHSIG, SIGKILL); // It does not outlive this process.
        ::close_range(3, ~0U, 0);
        ::execl("/proc/self/exe", "member", "--member", self.c_str(), directory_.c_str(),
                ports_[0].c_str(), ports_[1].c_str(), ports_[2].c_str(), ports_[3].c_str(),
                ports_[4].c_str(), ports_[5].c_str(), nullptr);
        std::_Exit(1);
    }
    void signal(member_id id, int what) { ::kill(children_[id - 2], what); }
    void kill(member_id id)
    {
        auto& child = children_[id - 2];
        if (child <= 0)
            return;
        ::kill(child, SIGKILL);
        ::waitpid(child, nullptr, 0);
        child = 0;
    }

private:
    std::string directory_;
    std::vector<std::string> ports_;
    std::array<pid_t, 2> children_{};
};

/// What a client sends: a key and a value to put, or one of these in place of a key. It gets 8 bytes.
using request = std::array<char, 8 + 256>;
constexpr std::uint64_t to_read = 0,
                        to_echo = ~std::uint64_t(0); // An echo asks nobody else: it is the floor.

asio::awaitable<void> serve(tcp::socket client, group& g)
{
    client.set_option(tcp::no_delay(true));
    request asked{};
    std::uint64_t answer = 0;
    for (;;) {
        co_await asio::async_read(client, asio::buffer(asked), asio::use_awaitable);
        put command{0, std::string(asked.data() + 8, 256)};
        std::memcpy(&command.key, asked.data(), 8);
        if (command.key != to_read && command.key != to_echo)
            answer = co_await g.async_execute(command, asio::use_awaitable);
        else if (command.key == to_read)
            answer = co_await g.async_query([](table const& t) { return t.values[0].size(); },
                                            asio::use_awaitable);
        co_await asio::async_write(client, asio::buffer(&answer, 8), asio::use_awaitable);
    }
}

asio::awaitable<void> accept(tcp::endpoint at, group& g)
{
    auto const executor = co_await asio::this_coro::executor;
    for (tcp::acceptor acceptor(executor, at);;) {
        auto client = co_await acceptor.async_accept(asio::use_awaitable);
        asio::co_spawn(executor, serve(std::move(client), g), asio::detached);
    }
}

int be_member(char** argv)
{
    machines const all(argv[3], {argv + 4, argv + 10});
    asio::io_context io;
    auto const self = static_cast<member_id>(std::atoi(argv[2]));
    group g(io, all.options(self));
    asio::co_spawn(io, accept(all.service(self), g), asio::detached);
    g.async_open([](error_code ec, perdure::replicated_report const&) { check(ec, "opening"); });
    io.run();
    return 0;
}

/// Runs the loop until `done()`.
template <class Done>
void run(asio::io_context& io, Done done)
{
    while (!done())
        io.run_one();
}

/// Seconds for `count` operations, `under_way` at a time. `begin(i, ended)` begins one.
template <class Begin>
double time_all(asio::io_context& io, std::size_t count, std::size_t under_way, Begin begin)
{
    std::size_t given = 0, ended = 0;
    std::function<void(error_code)> next = [&](error_code ec) {
        check(ec, "an operation");
        ++ended;
        if (given != count)
            begin(given++, next);
    };
    auto const from = steady::now();
    while (given != std::min(count, under_way))
        begin(given++, next);
    run(io, [&] { return ended == count; });
    return seconds_since(from);
}

template <class State>
auto execute_on(State& s)
{
    return [&s](std::size_t i, std::function<void(error_code)> const& ended) {
        s.async_execute(put{i, value}, [ended](error_code ec, std::uint64_t) { ended(ec); });
    };
}

void lead(asio::io_context& io, group& g, member_id who)
{
    std::optional<error_code> done;
    for (auto const until = steady::now() + std::chrono::seconds(20); !done || *done;) {
        if (steady::now() > until)
            check(*done, "handing over");
        done.reset();
        g.async_hand_over(who, [&](error_code ec) { done = ec; });
        run(io, [&] { return done.has_value(); });
    }
}

/// Has another process lead, and waits until all members have everything.
member_id settle(asio::io_context& io, group& here)
{
    for (;;) {
        asio::steady_timer pause(io, milliseconds(150)); // New connections are on trial for 100 ms.
        bool over = false;
        pause.async_wait([&](error_code) { over = true; });
        run(io, [&] { return over; });
        auto const s = here.status();
        if (s.leader == s.self)
            lead(io, here, 2);
        else if (s.leader != 0 &&
                 std::all_of(s.members.begin(), s.members.end(),
                             [](auto const& m) { return m.reachable && m.lag == 0; }))
            return s.leader;
    }
}

/// Milliseconds in which no write ended, at most, from when the leader got a signal: of each round, in ascending order.
std::vector<double> pauses(asio::io_context& io, machines& all, group& here, int rounds, int signal)
{
    std::vector<double> longest;
    for (int round = 0; round != rounds; ++round) {
        auto const leader = settle(io, here);
        steady::time_point last;
        constexpr std::size_t before =
            500; // Few follow the signal: many would find a slow disk instead.
        time_all(io, before + 100, 16,
                 [&](std::size_t i, std::function<void(error_code)> const& ended) {
                     if (i == before) {
                         all.signal(leader, signal);
                         last = steady::now();
                         longest.push_back(0);
                     } else if (i > before) { // Another one has ended.
                         longest.back() = std::max(longest.back(), 1e3 * seconds_since(last));
                         last = steady::now();
                     }
                     execute_on(here)(i, ended);
                 });
        if (signal == SIGKILL) {
            all.kill(leader);
            all.start(leader);
        } else {
            all.signal(leader, SIGCONT);
        }
    }
    std::sort(longest.begin(), longest.end());
    return longest;
}

void measure_failover(asio::io_context& io, machines& all, group& here, int kills)
{
    auto const print = [](std::string const& what, std::vector<double> const& ms) {
        auto const rounds = ", " + std::to_string(ms.size()) + " times: ";
        benchmark::print_row(what + rounds + "writes pause, median", ms[ms.size() / 2], "ms");
        benchmark::print_row("the same, 99th percentile", ms[ms.size() * 99 / 100], "ms");
        benchmark::print_row("the same, worst", ms.back(), "ms");
    };
    print("the leader is killed", pauses(io, all, here, kills, SIGKILL));
    print("the leader is frozen", pauses(io, all, here, std::max(kills / 10, 1), SIGSTOP));
}

/// Operations a second of clients that each wait for their answer.
double over_network(asio::io_context& io, tcp::endpoint const& to, std::size_t clients,
                    std::size_t count, std::uint64_t what)
{
    std::vector<std::unique_ptr<tcp::socket>> free;
    for (std::size_t i = 0; i != clients; ++i) {
        free.push_back(std::make_unique<tcp::socket>(io));
        free.back()->connect(to);
        free.back()->set_option(tcp::no_delay(true));
    }
    struct call {
        std::unique_ptr<tcp::socket> socket;
        request asked{};
        std::uint64_t answer = 0;
    };
    auto const seconds = time_all(
        io, count, clients, [&](std::size_t i, std::function<void(error_code)> const& ended) {
            auto const c = std::make_shared<call>();
            c->socket = std::move(free.back());
            free.pop_back();
            std::uint64_t const key = what == to_read || what == to_echo ? what : i + 1;
            std::memcpy(c->asked.data(), &key, 8);
            asio::async_write(*c->socket, asio::buffer(c->asked), [](error_code, std::size_t) {});
            asio::async_read(*c->socket, asio::buffer(&c->answer, 8),
                             [&free, c, ended](error_code ec, std::size_t) {
                                 free.push_back(std::move(c->socket));
                                 ended(ec);
                             });
        });
    return static_cast<double>(count) / seconds;
}

double durable_alone(std::string const& directory, std::size_t count)
{
    std::filesystem::remove_all(directory);
    double rate = 0;
    {
        asio::io_context io;
        auto const work = asio::make_work_guard(io);
        perdure::durable<table, put> alone(io, {.directory = directory});
        bool open = false;
        alone.async_open([&](error_code ec, perdure::durable_report const&) {
            check(ec, "opening");
            open = true;
        });
        run(io, [&] { return open; });
        rate = static_cast<double>(count) / time_all(io, count, 1024, execute_on(alone));
    }
    std::filesystem::remove_all(directory);
    return rate;
}

/// Nanoseconds that a member spends on a command to compare its result with those of two others.
double comparing(benchmark::settings const& s)
{
    perdure::detail::result_comparison own;
    perdure::log_index at = 0;
    return benchmark::time_each(s, 20'000, [&](std::size_t count) {
        for (std::size_t i = 0; i != count; ++i) {
            ++at;
            own.applied(at, at, at);
            if (at % 1024 != 0) // Far more often than members do.
                continue;
            benchmark::keep(own.has_much());
            auto const news = own.news();
            benchmark::keep(own.compare(2, news).differs + own.compare(3, news).differs);
        }
    });
}

void measure_throughput(asio::io_context& io, machines& all, group& here,
                        benchmark::settings const& s, std::string const& directory)
{
    std::size_t const many = s.smoke ? 2000 : 100'000;
    time_all(io, many / 10, 1024, execute_on(here)); // Warm.
    auto const rate = static_cast<double>(many) / time_all(io, many, 1024, execute_on(here));
    benchmark::print_row("commands a second, 1 024 under way in the leader's process", rate, "",
                         durable_alone(directory + "-alone", many), "durable");
    benchmark::print_row("of their time, digests take", 3 * comparing(s) * rate / 1e7, "%");
    benchmark::print_row(
        "one command at a time, median",
        benchmark::median_of(s, [&] { return 1e6 * time_all(io, 1, 1, execute_on(here)); }), "us");
    auto const ask = [&](std::size_t, std::function<void(error_code)> const& ended) {
        here.async_query([](table const& t) { return t.values.size(); },
                         [ended](error_code ec, std::size_t) { ended(ec); });
    };
    benchmark::print_row("confirmed reads a second, 64 under way",
                         static_cast<double>(many) / time_all(io, many, 64, ask), "");

    lead(io, here, 2);
    benchmark::ask_peer("PERDURE_ETCD", "start " + directory + "/etcd");
    struct load {
        std::size_t clients;
        bool reads;
    };
    for (auto const [clients, reads] : {load{1, false}, {16, false}, {64, false}, {64, true}}) {
        auto const count = s.smoke ? 100 : clients == 1 ? 3000 : 30'000;
        std::vector<double> ours, floor, theirs;
        for (int turn = s.smoke ? 1 : 3; turn != 0; --turn) {
            ours.push_back(over_network(io, all.service(2), clients, count, reads ? to_read : 1));
            floor.push_back(reads ? over_network(io, all.service(2), clients, count, to_echo) : 0);
            theirs.push_back(benchmark::ask_peer("PERDURE_ETCD", (reads ? "read " : "put ") +
                                                                     std::to_string(clients) + " " +
                                                                     std::to_string(count / 3)));
        }
        benchmark::print_row((reads ? "confirmed reads" : "writes") +
                                 std::string(" a second over the network, clients: ") +
                                 std::to_string(clients),
                             benchmark::median(ours), "", benchmark::median(theirs), "etcd",
                             benchmark::median(floor));
    }
    benchmark::ask_peer("PERDURE_ETCD", "stop " + directory + "/etcd");
}

} // namespace

int main(int argc, char** argv)
{
    if (argc == 10 && std::string(argv[1]) == "--member")
        return be_member(argv);
    auto s = benchmark::settings::from(argc, argv);
    std::string const directory = "benchmark-replicated";
    if (!s.smoke)
        s.repetitions = 301;
    std::filesystem::remove_all(directory);
    std::filesystem::create_directory(directory);
    machines all(directory);
    all.start(2);
    all.start(3);
    asio::io_context io;
    auto const work = asio::make_work_guard(io);
    group here(io, all.options(1));
    here.async_open([](error_code ec, perdure::replicated_report const&) { check(ec, "opening"); });
    lead(io, here, 1);

    benchmark::print_header();
    int kills = s.smoke ? 1 : 100;
    if (argc == 3 && std::string(argv[1]) == "--kills")
        kills = std::max(std::atoi(argv[2]), 1);
    else
        measure_throughput(io, all, here, s, directory);
    measure_failover(io, all, here, kills);
    all.kill(2);
    all.kill(3);
    std::filesystem::remove_all(directory);
}
