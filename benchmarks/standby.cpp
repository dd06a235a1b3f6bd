// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* A durable state with one standby, in another process of this machine with a log of its own on the same disk; commands carry 256 bytes.
 *
 *   many commands:    1 024 under way, each on the standby's disk before it completes, beside `durable` alone with as many
 *   over the network: clients with a connection each that wait for every answer, beside Redis with `appendfsync always`, where each SET is
 *                     followed by `WAIT 1`. Redis does not wait for the replica's disk
 *   catch-up:         a standby that was away takes what was logged meanwhile; floor: as many bytes through a loopback connection and, with
 *                     one sync in the end, to the disk
 *   a new standby:    the primary takes a snapshot, and the standby stores and loads it, beside a new replica of Redis, which does the same
 *   failover:         from the kill of the primary until the standby has done a command, by a lease of 500 ms of a coordination
 *                     with a third process
 *
 * All share this machine's processors and disk, which two machines would not.
 *
 *     benchmark_standby [--smoke]
 */

#include "support/measure.hpp"
#include <perdure/replicated/coordination.hpp>
#include <perdure/standby.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/read.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/write.hpp>

#include <array>
#include <chrono>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <fcntl.h>
#include <filesystem>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <sys/resource.h>
#include <sys/wait.h>
#include <thread>
#include <unistd.h>
#include <utility>
#include <vector>

namespace {

namespace asio = boost::asio;
using asio::ip::tcp;
using perdure::error_code;
using steady = std::chrono::steady_clock;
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
        if (p.key >= values.size())
            values.resize(p.key + 1);
        values[p.key] = p.value;
        return p.key;
    }
    void serialize(auto& archive, unsigned) { archive& values; }
};
using state = perdure::durable<table, put>;
using copy = perdure::standby<table, put>;

std::string const value(256, 'v');
std::string const directory = "benchmark-standby";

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

/// Runs the loop until `done()`.
template <class Done>
void run(asio::io_context& io, Done done)
{
    while (!done())
        if (io.run_one_for(milliseconds(10)) == 0 && io.stopped())
            io.restart(); // There was nothing to do for a moment.
}

/// Completes an operation that gives an error_code and perhaps more.
template <class Operation>
void wait(asio::io_context& io, char const* what, Operation operation)
{
    std::optional<error_code> result;
    operation([&](error_code ec, auto const&...) { result = ec; });
    run(io, [&] { return result.has_value(); });
    check(*result, what);
}

// -- processes

std::vector<std::string> free_ports(std::size_t count)
{
    asio::io_context io;
    std::vector<tcp::acceptor> taken; // So that they differ.
    std::vector<std::string> ports;
    while (ports.size() != count) {
        taken.emplace_back(io, tcp::endpoint(asio::ip::address_v4::loopback(), 0));
        ports.push_back(std::to_string(taken.back().local_endpoint().port()));
    }
    return ports;
}

/// A process that is killed in the end.
class child {
public:
    explicit child(std::vector<std::string> const& arguments) : id_(fork())
    {
        if (id_ != 0)
            return;
        ::close_range(3, ~0U, 0);
        std::vector<char*> all;
        all.reserve(arguments.size() + 2);
        for (auto const& a : arguments)
            all.push_back(const_cast<char*>(a.c_str()));
        all.push_back(nullptr);
        bool const own = arguments[0].starts_with("--");
        if (own)
            all.insert(all.begin(), const_cast<char*>("benchmark_standby"));
        ::execvp(own ? "/proc/self/exe" : all[0], all.data());
        std::_Exit(1);
    }
    child(child const&) = delete;
    child& operator=(child const&) = delete;
    ~child() { kill(); }
    void kill()
    {
        if (id_ <= 0)
            return;
        ::kill(id_, SIGKILL);
        ::waitpid(std::exchange(id_, 0), nullptr, 0);
    }

private:
    pid_t id_;
};

perdure::standby_options following(std::string const& name, std::string const& port)
{
    perdure::standby_options o;
    o.directory = directory + "/" + name;
    o.primary = "127.0.0.1:" + port;
    return o;
}

/// --standby NAME PORT
int be_standby(char** argv)
{
    asio::io_context io;
    copy c(io, following(argv[2], argv[3]));
    c.async_open([](error_code ec, perdure::standby_report const&) { check(ec, "following"); });
    io.run();
    return 0;
}

/// A state and its primary.
struct leading {
    leading(asio::io_context& io, std::string const& name, std::string const& port,
            perdure::coordination_lease const& lease = {})
        : total(io, options(name)), lead(io, total, options(port, lease))
    {
        wait(io, "opening", [&](auto f) { total.async_open(std::move(f)); });
        wait(io, "opening the primary", [&](auto f) { lead.async_open(std::move(f)); });
    }
    static perdure::durable_options options(std::string const& name)
    {
        return {.directory = directory + "/" + name, .snapshot_every_bytes = 0};
    }
    static perdure::primary_options options(std::string const& port,
                                            perdure::coordination_lease const& lease)
    {
        perdure::primary_options o;
        o.listen = "127.0.0.1:" + port;
        o.lease = lease;
        return o;
    }
    /// The standby has everything.
    bool followed() const
    {
        auto const s = lead.status();
        return s.standbys[0].following && s.standbys[0].last == s.last;
    }

    state total;
    perdure::primary lead;
};

// -- over the network

/// What a client sends to perdure: a key and a value. It gets 8 bytes.
using request = std::array<char, 8 + 256>;

asio::awaitable<void> serve(tcp::socket client, state& s)
{
    client.set_option(tcp::no_delay(true));
    request asked{};
    for (;;) {
        co_await asio::async_read(client, asio::buffer(asked), asio::use_awaitable);
        put const command{static_cast<unsigned char>(asked[0]), std::string(asked.data() + 8, 256)};
        std::uint64_t const answer = co_await s.async_execute(command, asio::use_awaitable);
        co_await asio::async_write(client, asio::buffer(&answer, 8), asio::use_awaitable);
    }
}

asio::awaitable<void> accept(tcp::endpoint at, state& s)
{
    auto const executor = co_await asio::this_coro::executor;
    for (tcp::acceptor acceptor(executor, at);;) {
        auto client = co_await acceptor.async_accept(asio::use_awaitable);
        asio::co_spawn(executor, serve(std::move(client), s), asio::detached);
    }
}

/// --primary NAME PORT SERVICE
int be_primary(char** argv)
{
    asio::io_context io;
    leading p(io, argv[2], argv[3]);
    tcp::endpoint const at(asio::ip::address_v4::loopback(),
                           static_cast<std::uint16_t>(std::atoi(argv[4])));
    asio::co_spawn(io, accept(at, p.total), asio::detached);
    io.run();
    return 0;
}

/// Requests a second of clients that each wait for an answer of a known size.
double over_network(std::string const& port, std::size_t clients, std::size_t count,
                    std::string const& asked, std::size_t answer_bytes)
{
    asio::io_context io;
    tcp::endpoint const to(asio::ip::address_v4::loopback(),
                           static_cast<std::uint16_t>(std::stoi(port)));
    struct one {
        explicit one(asio::io_context& io) : socket(io) {}
        tcp::socket socket;
        std::array<char, 64> answer{};
    };
    std::vector<std::unique_ptr<one>> all;
    for (std::size_t i = 0; i != clients; ++i) {
        all.push_back(std::make_unique<one>(io));
        error_code ec = asio::error::not_connected;
        for (int tries = 0; ec && tries != 100; ++tries) {
            all.back()->socket.connect(to, ec);
            if (ec) {
                all.back()->socket.close();
                std::this_thread::sleep_for(milliseconds(50));
            }
        }
        check(ec, "connecting");
        all.back()->socket.set_option(tcp::no_delay(true));
    }
    std::size_t given = 0, ended = 0;
    std::function<void(one&)> next = [&](one& c) {
        if (given == count)
            return;
        ++given;
        asio::async_write(c.socket, asio::buffer(asked), [](error_code, std::size_t) {});
        asio::async_read(c.socket, asio::buffer(c.answer, answer_bytes),
                         [&](error_code ec, std::size_t) {
                             check(ec, "a request");
                             ++ended;
                             next(c);
                         });
    };
    auto const from = steady::now();
    for (auto& c : all)
        next(*c);
    run(io, [&] { return ended == count; });
    return static_cast<double>(count) / seconds_since(from);
}

bool has_redis()
{
    return std::system("command -v redis-server >/dev/null") == 0;
}

/// The arguments of a server, which follows the one at `first`, if any.
std::vector<std::string> redis_server(std::string const& port, std::string const& first = "")
{
    auto const where = std::filesystem::absolute(directory) / ("redis-" + port);
    std::filesystem::create_directories(where);
    std::vector<std::string> out{
        "redis-server", "--port",       port,   "--bind",    "127.0.0.1", "--dir",
        where.string(), "--appendonly", "yes",  "--save",    "",          "--appendfsync",
        "always",       "--maxclients", "2000", "--logfile", "log",       "--loglevel",
        "warning"};
    if (first.empty()) // It may be filled, and a new replica is sent its copy at once.
        out.insert(out.end(),
                   {"--enable-debug-command", "local", "--repl-diskless-sync-delay", "0"});
    else
        out.insert(out.end(), {"--replicaof", "127.0.0.1 " + first});
    return out;
}

/// Sends a command until the answer has `wanted` in it.
void ask_redis(std::string const& port, std::string const& command, std::string const& wanted)
{
    asio::io_context io;
    tcp::endpoint const to(asio::ip::address_v4::loopback(),
                           static_cast<std::uint16_t>(std::stoi(port)));
    for (std::string answer; answer.find(wanted) == std::string::npos;) {
        tcp::socket socket(io);
        error_code ec;
        socket.connect(to, ec);
        if (!ec)
            asio::write(socket, asio::buffer(command + "\r\n"), ec);
        answer.resize(16384);
        answer.resize(ec ? 0 : socket.read_some(asio::buffer(answer), ec));
        std::this_thread::sleep_for(milliseconds(5));
    }
}

/// Seconds until a new replica has so much.
double copy_redis(std::size_t megabytes)
{
    if (!has_redis())
        return 0;
    auto const ports = free_ports(2);
    child const first(redis_server(ports[0]));
    ask_redis(ports[0], "DEBUG POPULATE " + std::to_string(megabytes * 4096) + " key 256", "+OK");
    auto const from = steady::now();
    child const replica(redis_server(ports[1], ports[0]));
    ask_redis(ports[1], "INFO replication", "master_link_status:up");
    return seconds_since(from);
}

double redis(std::size_t clients, std::size_t count)
{
    if (!has_redis())
        return 0;
    auto const ports = free_ports(2);
    child const first(redis_server(ports[0]));
    child const replica(redis_server(ports[1], ports[0]));
    std::string const set = "*3\r\n$3\r\nSET\r\n$3\r\nkey\r\n$256\r\n" + value + "\r\n";
    std::string const asked = set + "*3\r\n$4\r\nWAIT\r\n$1\r\n1\r\n$1\r\n0\r\n";
    std::size_t const answer = std::string("+OK\r\n:1\r\n").size();
    over_network(ports[0], 1, 10, asked, answer); // Waits for the replica.
    return over_network(ports[0], clients, count, asked, answer);
}

void forget(std::string const& name)
{
    std::filesystem::remove_all(directory + "/" + name);
    std::filesystem::remove_all(directory + "/" + name + "-copy");
}

// -- in one process

/// Seconds for `count` commands, `under_way` at a time.
double time_all(asio::io_context& io, state& s, std::size_t count, std::size_t under_way,
                std::size_t keys = 1024)
{
    std::size_t given = 0, ended = 0;
    std::function<void(error_code, std::uint64_t)> next = [&](error_code ec, std::uint64_t) {
        check(ec, "a command");
        ++ended;
        if (given != count)
            s.async_execute(put{given++ % keys, value}, next);
    };
    auto const from = steady::now();
    while (given != std::min(count, under_way))
        s.async_execute(put{given++ % keys, value}, next);
    run(io, [&] { return ended == count; });
    return seconds_since(from);
}

double alone(std::size_t count)
{
    forget("alone");
    asio::io_context io;
    state s(io, leading::options("alone"));
    wait(io, "opening", [&](auto f) { s.async_open(std::move(f)); });
    time_all(io, s, count / 10, 1024);
    return static_cast<double>(count) / time_all(io, s, count, 1024);
}

/// Seconds for so many bytes to another process, and from there to the disk.
double send_and_write(std::size_t megabytes)
{
    asio::io_context io;
    tcp::acceptor acceptor(io, {asio::ip::address_v4::loopback(), 0});
    std::vector<char> part(1 << 20, 'x');
    pid_t const sender = fork();
    tcp::socket socket(io);
    if (sender == 0) {
        socket.connect(acceptor.local_endpoint());
        for (std::size_t i = 0; i != megabytes; ++i)
            asio::write(socket, asio::buffer(part));
        std::_Exit(0);
    }
    acceptor.accept(socket);
    auto const from = steady::now();
    int const file = ::open((directory + "/floor").c_str(), O_CREAT | O_WRONLY | O_TRUNC, 0600);
    for (std::size_t i = 0; i != megabytes; ++i) {
        asio::read(socket, asio::buffer(part));
        if (::write(file, part.data(), part.size()) != static_cast<ssize_t>(part.size()))
            std::exit(1);
    }
    ::fdatasync(file);
    auto const seconds = seconds_since(from);
    ::close(file);
    ::waitpid(sender, nullptr, 0);
    std::filesystem::remove(directory + "/floor");
    return seconds;
}

/// Megabytes of the log a second that a standby takes which was away.
double catch_up(std::size_t megabytes)
{
    forget("away");
    asio::io_context io;
    auto const port = free_ports(1)[0];
    leading p(io, "away", port);
    {
        child const before({"--standby", "away-copy", port});
        wait(io, "a first command", [&](auto f) { p.total.async_execute(put{1, value}, f); });
    }
    p.lead.wait_for(perdure::standbys::none);
    auto const before = p.total.counters().bytes;
    time_all(io, p.total, megabytes * 4096, 1024);
    auto const bytes = static_cast<double>(p.total.counters().bytes - before);
    auto const from = steady::now();
    child const c({"--standby", "away-copy", port});
    run(io, [&] { return p.followed(); });
    return bytes / (1 << 20) / seconds_since(from);
}

/// Seconds until a new standby has a state of that size.
double copy_state(std::size_t megabytes)
{
    forget("new");
    asio::io_context io;
    auto const port = free_ports(1)[0];
    leading p(io, "new", port);
    p.lead.wait_for(perdure::standbys::none);
    std::size_t const keys = megabytes * 4096;
    time_all(io, p.total, keys, 1024, keys);
    auto const from = steady::now();
    child const c({"--standby", "new-copy", port});
    run(io, [&] { return p.followed(); });
    return seconds_since(from);
}

// -- failover

using perdure::coordination;

perdure::replicated_options office(perdure::member_id self, std::vector<std::string> const& ports)
{
    perdure::replicated_options o;
    o.directory = directory + "/office-" + std::to_string(self);
    o.self = self;
    for (perdure::member_id i = 1; i <= 3; ++i)
        o.members.push_back({i, "127.0.0.1:" + ports[i - 1]});
    o.consensus.election_timeout = milliseconds(100);
    return o;
}

/// --office SELF PORT PORT PORT PORT: member 1 is primary, member 3 only has a vote.
int be_in_office(char** argv)
{
    asio::io_context io;
    auto const self = static_cast<perdure::member_id>(std::atoi(argv[2]));
    coordination shared(io, office(self, {argv[3], argv[4], argv[5]}));
    wait(io, "opening", [&](auto f) { shared.async_open(std::move(f)); });
    std::optional<leading> p;
    if (self == 1) {
        perdure::coordination_lease lease;
        shared.async_lock("primary", milliseconds(500),
                          [&](error_code ec, perdure::coordination_lease const& l) {
                              check(ec, "taking office");
                              lease = l;
                          });
        run(io, [&] { return lease.held(); });
        p.emplace(io, "led", argv[6], lease);
    }
    io.run();
    return 0;
}

/// Milliseconds without a primary.
double fail_over()
{
    for (auto const* const part : {"office-1", "office-2", "office-3", "led", "led-copy"})
        std::filesystem::remove_all(directory + "/" + part);
    auto const ports = free_ports(4);
    child first({"--office", "1", ports[0], ports[1], ports[2], ports[3]});
    child const third({"--office", "3", ports[0], ports[1], ports[2], ports[3]});
    asio::io_context io;
    coordination shared(io, office(2, ports));
    wait(io, "opening", [&](auto f) { shared.async_open(std::move(f)); });
    copy c(io, following("led-copy", ports[3]));
    wait(io, "following", [&](auto f) { c.async_open(std::move(f)); });
    std::optional<error_code> done;
    shared.async_lock(
        "primary", milliseconds(500), [&](error_code ec, perdure::coordination_lease const& lease) {
            check(ec, "taking office");
            c.async_promote(lease, [&](error_code failed, perdure::primary_epoch) {
                check(failed, "promoting");
                c->async_execute(put{1, value}, [&](error_code e, std::uint64_t) { done = e; });
            });
        });
    auto const until = steady::now() + milliseconds(700);
    run(io, [&] { return steady::now() > until; });
    if (done) {
        std::fprintf(stderr, "the standby took office while there was a primary\n");
        std::exit(1);
    }
    auto const from = steady::now();
    first.kill();
    run(io, [&] { return done.has_value(); });
    check(*done, "the first command");
    return 1e3 * seconds_since(from);
}

} // namespace

int main(int argc, char** argv)
{
    std::string const role = argc > 1 ? argv[1] : "";
    if (role == "--standby")
        return be_standby(argv);
    if (role == "--primary")
        return be_primary(argv);
    if (role == "--office")
        return be_in_office(argv);
    auto const s = benchmark::settings::from(argc, argv);
    std::size_t const many = s.smoke ? 2000 : 200'000;
    rlimit files{};
    ::getrlimit(RLIMIT_NOFILE, &files);
    files.rlim_cur = files.rlim_max;
    ::setrlimit(RLIMIT_NOFILE, &files);
    std::filesystem::remove_all(directory);
    std::filesystem::create_directory(directory);

    benchmark::print_header();
    {
        asio::io_context io;
        auto const port = free_ports(1)[0];
        leading p(io, "many", port);
        child const c({"--standby", "many-copy", port});
        time_all(io, p.total, many / 10, 1024); // Warm.
        std::vector<double> ours, theirs;
        for (int i = 0; i != (s.smoke ? 1 : 5); ++i) {
            ours.push_back(static_cast<double>(many) / time_all(io, p.total, many, 1024));
            theirs.push_back(alone(many));
        }
        benchmark::print_row("commands a second, 1 024 under way, each on the standby's disk",
                             benchmark::median(ours), "", benchmark::median(theirs), "durable");
    }
    {
        std::size_t const clients = s.smoke ? 16 : 1000;
        auto const ports = free_ports(2);
        child const p({"--primary", "served", ports[0], ports[1]});
        child const c({"--standby", "served-copy", ports[0]});
        over_network(ports[1], 1, 10, std::string(sizeof(request), 'v'),
                     8); // Until both are there.
        auto const ours =
            over_network(ports[1], clients, many / 2, std::string(sizeof(request), 'v'), 8);
        benchmark::print_row("writes a second over the network, clients: " +
                                 std::to_string(clients),
                             ours, "", redis(clients, many / 2), "Redis");
    }
    std::size_t const megabytes = s.smoke ? 1 : 400;
    std::vector<double> caught_up, floor, copied, copied_by_redis;
    for (int i = 0; i != (s.smoke ? 1 : 5);
         ++i) { // In turns, since the disk is not always as fast.
        floor.push_back(static_cast<double>(megabytes) / send_and_write(megabytes));
        caught_up.push_back(catch_up(megabytes));
        copied.push_back(copy_state(megabytes));
        copied_by_redis.push_back(copy_redis(megabytes));
    }
    forget("away");
    forget("new");
    benchmark::print_row("catch-up of a standby that was away", benchmark::median(caught_up),
                         "MB/s", 0, "", benchmark::median(floor));
    benchmark::print_row("a new standby has a state of " + std::to_string(megabytes) + " MB after",
                         benchmark::median(copied), "s", benchmark::median(copied_by_redis),
                         "Redis");
    std::vector<double> pauses;
    for (int i = 0; i != (s.smoke ? 1 : 20); ++i)
        pauses.push_back(fail_over());
    std::ranges::sort(pauses);
    benchmark::print_row("the primary is killed, with a lease of 500 ms: pause, worst of " +
                             std::to_string(pauses.size()),
                         pauses.back(), "ms");
    benchmark::print_row("the same, median", pauses[pauses.size() / 2], "ms");
    std::filesystem::remove_all(directory);
}
