// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* The processor time of a call to a sharded state, by the number of its shards.
 *
 * Three nodes with default options have a thread each, and talk over loopback. Each keeps a number
 * of calls in flight, or three clients do. The files are in memory. A figure is the processor time
 * of all nodes and clients, with the kernel's, and is the median of five turns.
 *
 *     benchmark_shard_calls [--smoke]
 *     benchmark_shard_calls SHARDS read|write|all IN_FLIGHT node|client      one figure, for a profiler
 */

#include "support/measure.hpp"
#include <perdure/sharded/sharded.hpp>

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/post.hpp>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <ctime>
#include <exception>
#include <filesystem>
#include <functional>
#include <future>
#include <map>
#include <memory>
#include <stdexcept>
#include <string>
#include <sys/resource.h>
#include <thread>
#include <tuple>
#include <unistd.h>
#include <vector>

namespace {

namespace asio = boost::asio;
using namespace std::chrono_literals;
using perdure::error_code;

struct put {
    std::uint64_t key = 0;
    std::string value;
    void serialize(auto& archive, unsigned) { archive& key& value; }
};

struct table {
    std::map<std::uint64_t, std::string> rows;

    std::size_t apply(put const& p) { return (rows[p.key] = p.value).size(); }
    std::string get(std::uint64_t key) const
    {
        auto const at = rows.find(key);
        return at == rows.end() ? std::string() : at->second;
    }
    std::size_t size() const { return rows.size(); }
    void serialize(auto& archive, unsigned) { archive& rows; }

    static constexpr bool exactly_once = true;
    static constexpr std::tuple queries{&table::get, &table::size};
};

enum class call : std::uint8_t { read, write, read_all };

enum class caller : std::uint8_t { node, client };

constexpr std::uint64_t keys = 10'000;

/// A node or client with its thread and its callers. Another thread calls the public functions.
class busy_node {
public:
    busy_node(perdure::sharded_options const& o, std::uint64_t first_key)
        : node_(io_, o), next_key_(first_key)
    {
        node_.async_open([this](error_code ec) { note(ec); });
        thread_ = std::thread([this, work = asio::make_work_guard(io_)] { io_.run(); });
    }
    busy_node(busy_node const&) = delete;
    busy_node& operator=(busy_node const&) = delete;
    ~busy_node()
    {
        io_.stop();
        thread_.join();
    }

    bool is_settled()
    {
        std::promise<perdure::sharded_status> status;
        asio::post(io_, [&] { status.set_value(node_.status()); });
        auto const s = status.get_future().get();
        return s.current && s.misplaced == 0 &&
               std::ranges::all_of(s.shards, [](auto const& g) { return g.leader != 0; });
    }
    void begin_calling(call what, int in_flight)
    {
        is_calling_ = true;
        callers_ = in_flight;
        asio::post(io_, [=, this] {
            for (int i = 0; i != in_flight; ++i)
                start(what);
        });
    }
    void end_calling() { is_calling_ = false; }
    bool is_idle() const { return callers_ == 0; }
    std::uint64_t ended() const { return ended_; }
    void check() const
    {
        if (has_failed_)
            throw std::runtime_error("an operation fails: " + failure_.message());
    }

private:
    void note(error_code const& ec)
    {
        if (!ec || has_failed_)
            return;
        failure_ = ec;
        has_failed_ = true;
    }

    void start(call what)
    {
        // Keys in their order would find the rows of a single shard in the cache.
        auto const key = next_key_++ * 7919 % keys;
        auto const next = [this, what](error_code ec, auto const&) {
            note(ec);
            ++ended_;
            if (is_calling_ && !ec)
                start(what);
            else
                --callers_;
        };
        if (what == call::read)
            node_.async_query(key, &table::get, key, next);
        else if (what == call::write)
            node_.async_execute(key, put{key, std::string(100, 'v')}, next);
        else
            node_.async_query_all(&table::size, next);
    }

    asio::io_context io_{1};
    perdure::sharded<table, put> node_;
    std::uint64_t next_key_;
    error_code failure_;
    std::atomic<bool> is_calling_ = false, has_failed_ = false;
    std::atomic<int> callers_ = 0;
    std::atomic<std::uint64_t> ended_ = 0;
    std::thread thread_;
};

class cluster {
public:
    cluster(std::uint32_t shards, bool is_smoke) : turn_(is_smoke ? 20ms : 400ms)
    {
        perdure::sharded_options o{.nodes = free_places(), .shards = shards};
        o.storage.on_health = [](perdure::health_event const&) {}; // A long founding has problems.
        for (o.self = 1; o.self <= o.nodes.size(); ++o.self) {
            o.directory = (root_.path / std::to_string(o.self)).string();
            nodes_.push_back(std::make_unique<busy_node>(o, keys / 3 * o.self));
        }
        client_options_.nodes = o.nodes;
        await([this] { return std::ranges::all_of(nodes_, &busy_node::is_settled); });
        with_calls(nodes_, call::write, 256,
                   [&] { await([&] { return is_smoke || ended() >= keys; }); });
    }

    /// Processor microseconds for each call. @param in_flight  on each node or client
    double measure(call what, int in_flight, caller who = caller::node)
    {
        while (who == caller::client && clients_.size() != nodes_.size())
            clients_.push_back(
                std::make_unique<busy_node>(client_options_, keys / 3 * clients_.size()));
        await([this] { return std::ranges::all_of(clients_, &busy_node::is_settled); });
        double time = 0;
        with_calls(who == caller::client ? clients_ : nodes_, what, in_flight, [&] {
            take_turn(); // The load becomes steady.
            time = benchmark::median_of({.repetitions = 5}, [this] { return take_turn(); });
        });
        clients_.clear();
        return time;
    }

private:
    using callers = std::vector<std::unique_ptr<busy_node>>;

    struct directory {
        std::filesystem::path path =
            (std::filesystem::exists("/dev/shm") ? "/dev/shm"
                                                 : std::filesystem::temp_directory_path()) /
            ("perdure-shard-calls-" + std::to_string(::getpid()));

        directory() { std::filesystem::create_directory(path); }
        directory(directory const&) = delete;
        directory& operator=(directory const&) = delete;
        ~directory()
        {
            std::error_code ignored;
            std::filesystem::remove_all(path, ignored);
        }
    };

    static std::vector<perdure::sharded_node> free_places()
    {
        using asio::ip::tcp;
        asio::io_context io;
        std::vector<tcp::acceptor> held;
        std::vector<perdure::sharded_node> places;
        for (perdure::member_id id = 1; id <= 3; ++id) {
            held.emplace_back(io, tcp::endpoint(asio::ip::address_v4::loopback(), 0));
            places.push_back(
                {id, "127.0.0.1:" + std::to_string(held.back().local_endpoint().port())});
        }
        return places;
    }

    void await(std::function<bool()> const& is_reached) const
    {
        for (auto waited = 0ms;; waited += turn_) {
            std::this_thread::sleep_for(turn_);
            for (auto const* const all : {&nodes_, &clients_})
                for (auto const& n : *all)
                    n->check();
            if (is_reached())
                return;
            if (waited > 100s)
                throw std::runtime_error("the nodes make no progress");
        }
    }

    void with_calls(callers const& all, call what, int in_flight,
                    std::function<void()> const& meanwhile) const
    {
        for (auto const& n : all)
            n->begin_calling(what, in_flight);
        meanwhile();
        for (auto const& n : all)
            n->end_calling();
        await([&all] { return std::ranges::all_of(all, &busy_node::is_idle); });
    }

    std::uint64_t ended() const
    {
        std::uint64_t sum = 0;
        for (auto const* const all : {&nodes_, &clients_})
            for (auto const& n : *all)
                sum += n->ended();
        return sum;
    }

    double take_turn() const
    {
        auto const before = ended();
        auto const began = std::clock();
        await([&] { return ended() != before; });
        return 1e6 * static_cast<double>(std::clock() - began) / CLOCKS_PER_SEC /
               static_cast<double>(ended() - before);
    }

    directory root_;
    callers nodes_, clients_;
    perdure::sharded_options client_options_;
    std::chrono::milliseconds turn_;
};

void print_row(std::string const& measure, double time, std::string const& beside, double other)
{
    std::printf("| %s | %.3g | %s | %.3g | %.2f |\n", measure.c_str(), time, beside.c_str(), other,
                time / other);
    std::fflush(stdout);
}

void measure_all(bool is_smoke)
{
    std::uint32_t const some = is_smoke ? 2 : 64, many = is_smoke ? 4 : 1024;
    auto const shards = [](std::uint32_t count) { return std::to_string(count) + " shards"; };
    std::puts("| call | processor µs | beside | processor µs | ratio |\n|---|---|---|---|---|");

    auto c = std::make_unique<cluster>(1, is_smoke);
    auto const read = c->measure(call::read, 64), write = c->measure(call::write, 64);
    auto const lone_read = c->measure(call::read, 1);

    c = nullptr;
    c = std::make_unique<cluster>(some, is_smoke);
    for (auto const what : {call::read, call::write}) {
        auto const name = (what == call::read ? "a read, " : "a write, ") + shards(some);
        auto const on_node = c->measure(what, 64);
        print_row(name + ", 64 in flight", on_node, "one shard", what == call::read ? read : write);
        print_row(name + ", 64 in flight, through a client", c->measure(what, 64, caller::client),
                  "on a node", on_node);
    }
    print_row("`async_query_all`, " + shards(some) + ", one in flight",
              c->measure(call::read_all, 1),
              "one shard: a lone read, and " + std::to_string(some) + " reads with 64 in flight",
              lone_read + some * read);
    auto const busy_write = c->measure(call::write, 1024);

    c = nullptr;
    c = std::make_unique<cluster>(many, is_smoke);
    print_row("a write, " + shards(many) + ", 1024 in flight", c->measure(call::write, 1024),
              shards(some), busy_write);
}

void measure_one(std::vector<std::string> const& words)
{
    std::map<std::string, call> const calls{
        {"read", call::read}, {"write", call::write}, {"all", call::read_all}};
    if (!calls.contains(words[1]) || (words[3] != "node" && words[3] != "client"))
        throw std::invalid_argument(
            "the arguments are SHARDS read|write|all IN_FLIGHT node|client");
    cluster c(static_cast<std::uint32_t>(std::stoul(words[0])), false);
    std::fputs("The cluster is ready.\n", stderr);
    std::printf("%.3g processor µs\n",
                c.measure(calls.at(words[1]), std::stoi(words[2]),
                          words[3] == "client" ? caller::client : caller::node));
}

} // namespace

int main(int argc, char** argv)
try {
    // Three nodes share the descriptors of one process.
    if (rlimit files{}; ::getrlimit(RLIMIT_NOFILE, &files) == 0) {
        files.rlim_cur = files.rlim_max;
        ::setrlimit(RLIMIT_NOFILE, &files);
    }
    if (argc == 5)
        measure_one({argv + 1, argv + argc});
    else
        measure_all(benchmark::settings::from(argc, argv).smoke);
    return 0;
} catch (std::exception const& e) {
    std::fprintf(stderr, "benchmark_shard_calls: %s\n", e.what());
    return 1;
}
