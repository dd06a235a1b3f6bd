// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* A cache server that joins the five components, on four threads. Without arguments, the program starts three servers on 127.0.0.1,
 * writes to them, kills one, and starts it again. Its exit status is 1 if an acknowledged write is lost.
 * A server answers one line on each connection:
 *
 *   put KEY VALUE   "ok" once the value is on disk, "exists" if the key has another, or "moved NODE" if another node owns the key
 *   get KEY         the value, or an empty line
 *   metrics         the metrics, in Prometheus's format
 *
 * Each value has one copy, and never changes. It stays on the node that acknowledged it, so it cannot be read while that node is down,
 * and a client that misses asks the other nodes. For values that change, or must survive the loss of a disk, use perdure::replicated.
 *
 *   g++ -std=c++20 -I include examples/1_tutorial/cache.cpp -o cache -lboost_serialization -pthread
 */

#include <perdure/availability/composition.hpp>
#include <perdure/availability/live.hpp>
#include <perdure/detector/follow_event.hpp>
#include <perdure/detector/heartbeats.hpp>
#include <perdure/detector/metrics.hpp>
#include <perdure/durable/checkpointer.hpp>
#include <perdure/ring/hash_ring.hpp>
#include <perdure/ring/published.hpp>
#include <perdure/wal/metrics.hpp>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/read_until.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/strand.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/write.hpp>

#include <array>
#include <chrono>
#include <csignal>
#include <cstdlib>
#include <exception>
#include <filesystem>
#include <iostream>
#include <map>
#include <span>
#include <sstream>
#include <stdexcept>
#include <string>
#include <string_view>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <thread>
#include <unistd.h>
#include <utility>
#include <vector>

namespace asio = boost::asio;
namespace availability = perdure::availability;
using namespace std::chrono_literals;
using asio::ip::tcp, asio::ip::udp, asio::use_awaitable, perdure::node_id,
    std::chrono::steady_clock;
using availability::mtbf, availability::mttr, availability::two_state, availability::unavailability;
using node_ring = perdure::basic_hash_ring<node_id>;

// Node n serves TCP and hears heartbeats on port base + n.
template <class Protocol>
typename Protocol::endpoint address_of(int base, node_id node)
{
    return {asio::ip::address_v4::loopback(), static_cast<unsigned short>(base + node)};
}

// One write for each line, because four processes share the terminal.
void say(auto const&... parts)
{
    std::ostringstream line;
    (line << ... << parts) << '\n';
    std::cout << line.str() << std::flush;
}

// -- The server

struct table {
    std::map<std::string, std::string> values;
    perdure::position applied = 0;

    void apply(perdure::position at, std::span<std::byte const> record)
    {
        std::string_view const text(reinterpret_cast<char const*>(record.data()), record.size());
        values.emplace(text.substr(0, text.find(' ')), text.substr(text.find(' ') + 1));
        applied = at;
    }
    void serialize(auto& archive, unsigned) { archive& values& applied; }
};

// The demonstration stops one of three nodes for 4 s in 12. Your plan would have days and minutes.
availability::assumption const plan{two_state(mtbf(32s), mttr(4s))};

struct server {
    asio::io_context& io;
    node_id self;
    int base;
    std::string directory;

    //[ storage
    // These three belong to the log's strand.
    perdure::wal log{asio::make_strand(io), {.directory = directory + "/log"}};
    perdure::checkpointer<table> checkpoints{log, directory + "/snapshots"};
    table data{};

    void recover()
    {
        log.open();
        auto const report = checkpoints.recover(data, [&](auto at, auto r) { data.apply(at, r); });
        say("  node ", self, " recovered ", data.values.size(), " keys; ", report);
    }
    asio::awaitable<std::string> put(std::string key, std::string value)
    {
        auto const record = key + ' ' + value;
        auto const at = co_await log.async_append(record); // Synced appends complete in order.
        data.apply(at, std::as_bytes(std::span(record)));
        co_return data.values.at(key) == value ? "ok" : "exists";
    }
    asio::awaitable<void> save_checkpoints()
    {
        for (;; co_await asio::steady_timer(io, 1500ms).async_wait(use_awaitable))
            co_await checkpoints.async_save(data, data.applied);
    }
    //]
    asio::awaitable<std::string> get(std::string key)
    {
        co_return data.values.contains(key) ? data.values.at(key) : "";
    }

    // These three belong to the detector's strand. Any strand may read the ring.
    perdure::heartbeats peers{asio::make_strand(io),
                              {.cluster = 1,
                               .node = self,
                               .peers = {{1, address_of<udp>(base, 1)},
                                         {2, address_of<udp>(base, 2)},
                                         {3, address_of<udp>(base, 3)}}}};
    //[ ring
    perdure::published<node_ring> ring{node_ring{1, 2, 3}}; // It outlives its readers.
    //]
    //[ live
    availability::live<> all_up{[](auto nodes) { return availability::series(nodes); },
                                {{"1", plan}, {"2", plan}, {"3", plan}},
                                steady_clock::now()};
    //]

    //[ watch
    asio::awaitable<void> watch_peers()
    {
        for (peers.open();;) {
            auto const event = co_await peers.async_wait_event();
            perdure::follow_event(all_up, event.node - 1, event);
            bool const moved = perdure::follow_event(ring, event);
            if (event.evidence.before != perdure::peer_status::unknown)
                say("  node ", self, " sees ", event, moved ? "; its keys move" : "");
        }
    }
    //]

    //[ metrics
    asio::awaitable<std::string> metrics()
    {
        perdure::metric_set m; // It visits one strand after the other, and so needs no lock.
        auto const of_log = [&]() -> asio::awaitable<void> {
            m.add(log);
            co_return;
        };
        auto const of_peers = [&]() -> asio::awaitable<void> {
            m.add(peers).gauge("cache_all_up", "Estimated share of the time with all nodes up.",
                               1 - all_up.value(steady_clock::now()).value());
            co_return;
        };
        co_await asio::co_spawn(log.get_executor(), of_log(), use_awaitable);
        co_await asio::co_spawn(peers.get_executor(), of_peers(), use_awaitable);
        co_return (std::ostringstream() << m).str();
    }
    //]

    // Each connection has its own strand. After an error, it closes without an answer.
    asio::awaitable<void> serve(tcp::socket client)
    {
        std::string line, verb, key, value, answer = "unknown request";
        auto const buffer = asio::dynamic_buffer(line, 65536);
        co_await asio::async_read_until(client, buffer, '\n', use_awaitable);
        std::getline(std::istringstream(line) >> verb >> key >> std::ws, value);
        //[ reader
        perdure::published<node_ring>::reader view(ring); // one for each thread or strand
        node_id const owner = view.get().node_for(key);
        //]
        if (verb == "put" && owner != self) {
            answer = "moved " + std::to_string(owner);
        } else if (verb == "put") {
            answer = co_await asio::co_spawn(log.get_executor(), put(key, value), use_awaitable);
        } else if (verb == "get") {
            answer = co_await asio::co_spawn(log.get_executor(), get(key), use_awaitable);
        } else if (verb == "metrics") {
            answer = co_await metrics();
        }
        answer += '\n';
        co_await asio::async_write(client, asio::buffer(answer), use_awaitable);
    }
    asio::awaitable<void> listen()
    {
        for (tcp::acceptor acceptor(io, address_of<tcp>(base, self));;) {
            asio::any_io_executor const strand = asio::make_strand(io);
            auto client = co_await acceptor.async_accept(strand, use_awaitable);
            asio::co_spawn(strand, serve(std::move(client)), asio::detached);
        }
    }
};

void run_server(node_id self, int base, std::string const& directory)
{
    asio::io_context io;
    server s{io, self, base, directory};
    s.recover();
    auto const fatal = [](std::exception_ptr const& e) { std::rethrow_exception(e); };
    asio::co_spawn(s.log.get_executor(), s.save_checkpoints(), fatal);
    asio::co_spawn(s.peers.get_executor(), s.watch_peers(), fatal);
    asio::co_spawn(io, s.listen(), fatal);
    std::array<std::jthread, 4> threads;
    for (auto& thread : threads)
        thread = std::jthread([&] { io.run(); });
}

// -- The demonstration

std::sig_atomic_t volatile interrupted = 0;

// Three server processes, with free ports and a temporary directory.
class cluster {
public:
    cluster()
    {
        while (!reserve_ports())
            base_ += 3;
        if (!mkdtemp(directory_.data()))
            throw std::runtime_error("cannot create " + directory_);
    }
    ~cluster()
    {
        while (!processes_.empty())
            kill(processes_.begin()->first);
        std::filesystem::remove_all(directory_);
    }

    void start(node_id node)
    {
        auto const number = std::to_string(node), base = std::to_string(base_);
        auto const directory = directory_ + '/' + number;
        pid_t const child = fork();
        if (child < 0)
            throw std::runtime_error("cannot start node " + number);
        if (child == 0) {
            prctl(PR_SET_PDEATHSIG, SIGKILL); // Servers end with this process.
            execl("/proc/self/exe", "cache", number.c_str(), base.c_str(), directory.c_str(),
                  nullptr);
            _exit(1);
        }
        processes_[node] = child;
        while (ask(node, "ping").empty())
            std::this_thread::sleep_for(10ms);
    }
    void kill(node_id node)
    {
        pid_t const child = processes_.extract(node).mapped();
        ::kill(child, SIGKILL);
        waitpid(child, nullptr, 0);
    }

    // The answer without its last newline. It is empty if the node does not answer.
    std::string ask(node_id node, std::string const& request)
    {
        if (interrupted)
            throw std::runtime_error("interrupted");
        if (pid_t const ended = waitpid(-1, nullptr, WNOHANG); ended > 0) {
            std::erase_if(processes_, [&](auto const& p) { return p.second == ended; });
            throw std::runtime_error("a node has ended by itself");
        }
        tcp::iostream stream;
        stream.expires_after(60s);
        stream.connect(address_of<tcp>(base_, node));
        std::string answer;
        stream << request << std::endl;
        std::getline(stream, answer, '\0');
        return answer.substr(0, answer.rfind('\n'));
    }

private:
    // The bound sockets keep other programs off the ports while a node is down.
    bool reserve_ports()
    {
        perdure::error_code ec;
        reserved_.clear();
        for (node_id node = 1; node <= 3 && !ec; ++node) {
            auto& socket = reserved_.emplace_back(io_, tcp::v4());
            socket.bind(address_of<tcp>(base_, node), ec);
            socket.set_option(tcp::socket::reuse_address(true)); // Only now, for the node.
            if (!ec)
                udp::socket(io_, udp::v4()).bind(address_of<udp>(base_, node), ec);
        }
        if (ec && ec != asio::error::address_in_use)
            throw boost::system::system_error(ec, "cannot reserve a port");
        return !ec;
    }

    asio::io_context io_;
    std::vector<tcp::socket> reserved_;
    int base_ = 21000; // The system chooses the ports of outgoing connections from 32768 up.
    std::string directory_ = std::filesystem::temp_directory_path() / "perdure-cache-XXXXXX";
    std::map<node_id, pid_t> processes_;
};

bool demonstrate()
{
    cluster nodes;
    std::map<std::string, std::string> acknowledged;
    int attempts = 0;

    // Writes a new key every 10 ms, without retries. Ends after 4 s, but not before `taker` has acknowledged a key of node 3.
    auto const write_until = [&](node_id taker) {
        std::array<int, 4> taken{}; // by each node; 0 counts the failures
        auto const begin = steady_clock::now();
        for (bool moved = false; !moved || steady_clock::now() < begin + 4s;) {
            auto const next = steady_clock::now() + 10ms;
            if (next > begin + 60s)
                throw std::runtime_error("the keys of node 3 have not moved");
            auto const key = "key" + std::to_string(++attempts);
            auto const value = std::to_string(next.time_since_epoch().count());
            node_id node = 1 + attempts % 2; // These two stay up.
            auto answer = nodes.ask(node, "put " + key + ' ' + value);
            if (answer.starts_with("moved "))
                answer = nodes.ask(node = std::stoul(answer.substr(6)), "put " + key + ' ' + value);
            if (answer == "ok")
                acknowledged[key] = value;
            ++taken.at(answer == "ok" ? node : 0);
            moved |= answer == "ok" && node == taker && node_ring{1, 2, 3}.node_for(key) == 3;
            std::this_thread::sleep_until(next);
        }
        say("  nodes 1, 2 and 3 acknowledged ", taken[1], ", ", taken[2], " and ", taken[3],
            " writes; ", taken[0], " failed");
    };

    say("Three nodes start, and share the keys.");
    for (node_id node = 1; node <= 3; ++node)
        nodes.start(node);
    write_until(3);
    say("Node 3 is killed. Writes to its keys fail until the others take them over.");
    nodes.kill(3);
    write_until(1);
    say("Node 3 starts again, from its snapshot and its log.");
    nodes.start(3);
    write_until(3);

    // A write fails while its key's owner is dead and still in the ring. The default detector takes 1.5 s to report it as down.
    unavailability const calculated(two_state(mtbf(3 * 12s - 1500ms), mttr(1500ms)));
    unavailability const measured(1 - static_cast<double>(acknowledged.size()) / attempts);
    say("Availability of writes: ", to_text(measured), " measured, ", to_text(calculated),
        " calculated.");
    auto const metrics = nodes.ask(1, "metrics");
    auto const metric = [&](std::string const& name) {
        return std::stod(metrics.substr(metrics.find(' ', metrics.rfind(name))));
    };
    say("Node 1 has logged ", metric("perdure_log_records_total"), " records.");
    say("Time with all nodes up: ", to_text(unavailability(1 - metric("cache_all_up"))),
        " estimated, ", to_text(availability::series({plan.plan, plan.plan, plan.plan})),
        " planned.");

    int lost = 0;
    for (auto const& [key, value] : acknowledged) {
        node_id node = 1;
        while (node <= 3 && nodes.ask(node, "get " + key) != value)
            ++node;
        lost += node > 3;
    }
    say("Read back ", acknowledged.size(), " acknowledged writes: ", lost, " lost.");
    return lost == 0;
}

int main(int argc, char** argv)
try {
    if (argc == 4) {
        run_server(std::stoul(argv[1]), std::stoi(argv[2]), argv[3]);
        return 0;
    }
    if (argc != 1) {
        std::cerr << "usage: cache [NODE BASE_PORT DIRECTORY]\n";
        return 2;
    }
    for (int const number : {SIGINT, SIGTERM, SIGHUP, SIGPIPE})
        std::signal(number, [](int) { interrupted = 1; });
    return demonstrate() ? 0 : 1;
} catch (std::exception const& e) {
    std::cerr << "cache: " << e.what() << '\n';
    return 1;
}
