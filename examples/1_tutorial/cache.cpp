// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* A cache server that joins the five components, on four threads. Without arguments, the program starts three servers on 127.0.0.1,
 * and kills and freezes one under load. Its exit status is 1 if an answer contradicts an acknowledged write. A connection has one request:
 *
 *   put KEY VALUE   "ok" once the value is on disk, or "exists" if the key has another. Without an answer, repeat the request
 *   get KEY         "value VALUE", or "missing"
 *   metrics         the metrics, in Prometheus's format
 *
 * Each value has one copy, and never changes. So only a key's owner serves it; the others answer "moved NODE" or "down NODE". A node
 * that took over would not know the owner's values. For keys that must stay available, or survive a lost disk, use perdure::replicated.
 *
 *   g++ -std=c++23 -I include examples/1_tutorial/cache.cpp -o cache -lboost_serialization -pthread
 */

#include <perdure/availability/composition.hpp>
#include <perdure/availability/live.hpp>
#include <perdure/detector/follow_event.hpp>
#include <perdure/detector/heartbeats.hpp>
#include <perdure/detector/metrics.hpp>
#include <perdure/durable/checkpointer.hpp>
#include <perdure/ring/failover_ring.hpp>
#include <perdure/ring/hash_ring.hpp>
#include <perdure/ring/published.hpp>
#include <perdure/wal/metrics.hpp>

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/read_until.hpp>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/strand.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/write.hpp>

#include <atomic>
#include <chrono>
#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <iostream>
#include <map>
#include <memory>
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
using node_ring = perdure::failover_ring<perdure::basic_hash_ring<node_id>>;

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

// The demonstration stops one of three nodes twice for 3 s in 15. Your plan would have days and minutes.
availability::assumption const plan{two_state(mtbf(19500ms), mttr(3s))};

struct server {
    asio::io_context& io;
    node_id self;
    int base;
    std::string directory;
    std::atomic<int> clients = 0;

    //[ storage
    // These belong to the log's strand.
    perdure::wal log{asio::make_strand(io), {.directory = directory + "/log"}};
    perdure::checkpointer<table> checkpoints{log, directory + "/snapshots"};
    table data{};
    bool changed = false; // since the last checkpoint

    void apply(perdure::position at, std::span<std::byte const> record)
    {
        data.apply(at, record);
        changed = true;
    }
    void recover()
    {
        log.open();
        checkpoints.recover(data, [&](auto at, auto r) { apply(at, r); });
        if (!data.values.empty())
            say("  node ", self, " recovered ", data.values.size(), " keys from its disk");
    }
    asio::awaitable<std::string> put(std::string key, std::string value)
    {
        auto const record = key + ' ' + value;
        auto const at = co_await log.async_append(record); // Synced appends complete in order.
        apply(at, std::as_bytes(std::span(record)));
        co_return data.values.at(key) == value ? "ok" : "exists";
    }
    asio::awaitable<void> save_checkpoints()
    {
        for (perdure::error_code failure;;) {
            co_await asio::steady_timer(io, 1500ms).async_wait(use_awaitable);
            if (!std::exchange(changed, false) && !failure)
                continue;
            auto const before = failure;
            auto token = asio::redirect_error(use_awaitable, failure);
            co_await checkpoints.async_save(data, data.applied, token);
            if (failure != before) // The log still has every write, so the server continues.
                say("  node ", self,
                    failure ? " cannot save: " + failure.message() : " saves again");
        }
    }
    //]
    asio::awaitable<std::string> get(std::string key)
    {
        co_return data.values.contains(key) ? "value " + data.values.at(key) : "missing";
    }

    // These three belong to the detector's strand. Any strand may read the ring.
    perdure::heartbeats peers{asio::make_strand(io),
                              {.cluster = perdure::id_of("cache"),
                               .node = self,
                               .peers = {{1, address_of<udp>(base, 1)},
                                         {2, address_of<udp>(base, 2)},
                                         {3, address_of<udp>(base, 3)}},
                               .on_problem = [](std::string const& text) { say("  ", text); }}};
    //[ ring
    perdure::published<node_ring> ring{node_ring({1, 2, 3})}; // It outlives its readers.
    //]
    //[ live
    availability::live<> all_up{[](auto nodes) { return availability::series(nodes); },
                                {{"1", plan}, {"2", plan}, {"3", plan}},
                                steady_clock::now()};
    //]

    //[ watch
    asio::awaitable<void> watch_peers()
    {
        peers.open();
        while (true) {
            auto const event = co_await peers.async_wait_event();
            perdure::follow_event(all_up, event);
            perdure::follow_event(ring, event);
            if (event.change == perdure::peer_change::down)
                say("  node ", self, " sees that node ", event.node, " is down");
            else if (event.evidence.before == perdure::peer_status::down)
                say("  node ", self, " sees that node ", event.node, " is back");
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
            m.add(peers).add(all_up.status(steady_clock::now()));
            co_return;
        };
        co_await asio::co_spawn(log.get_executor(), of_log(), use_awaitable);
        co_await asio::co_spawn(peers.get_executor(), of_peers(), use_awaitable);
        co_return (std::ostringstream() << m).str();
    }
    //]

    // Each connection has its own strand. After an error or 10 s, it closes without an answer.
    asio::awaitable<void> serve(std::shared_ptr<tcp::socket> client)
    {
        asio::steady_timer timeout(client->get_executor(), 10s);
        timeout.async_wait([client](perdure::error_code) { client->close(); });
        std::string line, verb, key, value, answer = "unknown request";
        auto const buffer = asio::dynamic_buffer(line, 65536);
        line.resize(co_await asio::async_read_until(*client, buffer, '\n', use_awaitable));
        std::getline(std::istringstream(line) >> verb >> key >> std::ws, value);
        //[ reader
        perdure::published<node_ring>::reader view(ring); // one for each thread or strand
        auto const owner = view.get().owner_of(key);
        //]
        if ((verb == "put" || verb == "get") && owner.node != self)
            answer = (owner.down ? "down " : "moved ") + std::to_string(owner.node);
        else if (verb == "put")
            answer = co_await asio::co_spawn(log.get_executor(), put(key, value), use_awaitable);
        else if (verb == "get")
            answer = co_await asio::co_spawn(log.get_executor(), get(key), use_awaitable);
        else if (verb == "metrics")
            answer = co_await metrics();
        answer += '\n';
        co_await asio::async_write(*client, asio::buffer(answer), use_awaitable);
    }
    asio::awaitable<void> listen()
    {
        for (tcp::acceptor acceptor(io, address_of<tcp>(base, self));;) {
            auto const client = std::make_shared<tcp::socket>(asio::make_strand(io));
            if (clients < 500) // The log needs some of the usual 1024 descriptors.
                co_await acceptor.async_accept(*client, asio::as_tuple(use_awaitable));
            if (client->is_open()) {
                ++clients;
                asio::co_spawn(client->get_executor(), serve(client), [&](auto&&) { --clients; });
            } else {
                co_await asio::steady_timer(io, 10ms).async_wait(use_awaitable);
            }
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
    std::vector<std::jthread> threads(4);
    for (auto& thread : threads)
        thread = std::jthread([&] { io.run(); });
}

// -- The demonstration

std::sig_atomic_t volatile interrupted = 0;
auto const served = [](auto const& text) { return !text.empty() && !text.starts_with("down"); };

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
        auto const id = std::to_string(node), base = std::to_string(base_);
        auto const directory = directory_ + '/' + id;
        pid_t const child = fork();
        if (child < 0)
            throw std::runtime_error("cannot start node " + id);
        if (child == 0) {
            prctl(PR_SET_PDEATHSIG, SIGKILL); // Servers end with this process.
            execl("/proc/self/exe", "cache", id.c_str(), base.c_str(), directory.c_str(), nullptr);
            _exit(1);
        }
        processes_[node] = child;
        ask_until_served(node, "ping");
    }
    void signal(node_id node, int number) { ::kill(processes_.at(node), number); }
    void kill(node_id node)
    {
        signal(node, SIGKILL);
        waitpid(processes_.extract(node).mapped(), nullptr, 0);
    }

    // Asks as a client would: it follows "moved", and returns nothing after a second of silence.
    std::string ask(node_id node, std::string const& request)
    {
        if (interrupted)
            throw std::runtime_error("interrupted, or not done in four minutes");
        // As the first process of a container, this one has other children too.
        pid_t const ended = waitpid(-1, nullptr, WNOHANG);
        if (std::erase_if(processes_, [&](auto const& p) { return p.second == ended; }) != 0)
            throw std::runtime_error("a node has ended by itself");
        tcp::iostream stream;
        stream.expires_after(1s);
        stream.connect(address_of<tcp>(base_, node));
        std::string answer;
        stream << request << std::endl;
        std::getline(stream, answer, '\0');
        answer = answer.substr(0, answer.rfind('\n'));
        return answer.starts_with("moved ") ? ask(std::stoul(answer.substr(6)), request) : answer;
    }
    std::string ask_until_served(node_id node, std::string const& request)
    {
        for (;; std::this_thread::sleep_for(10ms))
            if (auto answer = ask(node, request); served(answer))
                return answer;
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
    unsigned writes = 0, failed = 0, wrong = 0;

    // Writes a new value every 10 ms, half of them to used keys, and reads it through another node.
    // Ends after 3 s, but not before ten writes to used keys of node 3 have got an answer.
    auto const load = [&, ring = node_ring({1, 2, 3})] {
        for (int step = 0, rewrites = 0; step < 300 || rewrites < 10; ++step) {
            auto const next = steady_clock::now() + 10ms;
            auto const value = std::to_string(++writes);
            auto const key = "key" + std::to_string(perdure::hash_key(writes) % writes);
            auto const put = nodes.ask(1 + step % 2, "put " + key + ' ' + value);
            failed += !served(put);
            rewrites += !put.empty() && acknowledged.contains(key) && ring.owner_of(key).node == 3;
            wrong += put == "ok" && !acknowledged.emplace(key, "value " + value).second;
            auto const got = nodes.ask(2 - step % 2, "get " + key);
            wrong += served(got) && acknowledged.contains(key) && got != acknowledged.at(key);
            std::this_thread::sleep_until(next);
        }
    };
    auto const summarize = [&] {
        say("  so far ", writes, " writes, ", failed, " failed; ", wrong, " wrong answers");
    };

    say("Three nodes start, and share the keys.");
    for (node_id node = 1; node <= 3; ++node)
        nodes.start(node);
    load();
    summarize();
    say("Node 3 is killed, and later restarted. Its keys wait for it.");
    nodes.kill(3);
    load();
    nodes.start(3);
    load();
    summarize();
    say("Node 3 freezes, and later resumes. Its requests time out until the detector reports it.");
    nodes.signal(3, SIGSTOP);
    load();
    nodes.signal(3, SIGCONT);
    load();
    summarize();

    auto const metrics = nodes.ask_until_served(1, "metrics");
    auto const metric = [&](std::string const& name) {
        return std::stod(metrics.substr(metrics.find(' ', metrics.rfind(name))));
    };
    auto const all_up = metric("perdure_availability_measured_ratio");
    say("Availability of writes: ", to_text(unavailability(1.0 * failed / writes)), " measured, ",
        to_text(unavailability(plan.plan)), " calculated.");
    say("Time with all nodes up: ", to_text(unavailability(1 - all_up)), " measured by node 1, ",
        to_text(availability::series({plan.plan, plan.plan, plan.plan})), " planned.");
    for (auto const& [key, expected] : acknowledged)
        for (node_id node = 1; node <= 3; ++node)
            wrong += nodes.ask_until_served(node, "get " + key) != expected;
    say("Read ", acknowledged.size(), " keys through each node: ", wrong, " wrong answers in all.");
    return wrong == 0 && all_up > 0 && all_up < 1; // Node 1 must have seen an outage.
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
    for (int const number : {SIGINT, SIGTERM, SIGHUP, SIGPIPE, SIGALRM})
        std::signal(number, [](int) { interrupted = 1; });
    alarm(240);
    return demonstrate() ? 0 : 1;
} catch (std::exception const& e) {
    std::cerr << "cache: " << e.what() << '\n';
    return 1;
}
