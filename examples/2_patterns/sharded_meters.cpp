// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A metering service. `sharded_meters 1 127.0.0.1:760# 127.0.0.1:660#` runs node 1, and `#` stands for
// a node's id. Nodes 1 to 3 found the cluster, and later ones add themselves. The first address is for
// nodes and perdure-ctl. The second answers the lines `record ID TENANT UNITS`, `total TENANT` and
// `tenants`, and HTTP requests for /livez, /readyz and /metrics. On several machines, put the name of a
// secret's file into METERS_SECRET. sharded_meters/ has the files for Kubernetes and Prometheus.

#include <perdure/secret.hpp>
#include <perdure/sharded.hpp>
#include <perdure/sharded/metrics.hpp>

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/read_until.hpp>
#include <boost/asio/signal_set.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/write.hpp>

#include <cstdlib>
#include <iostream>
#include <map>
#include <set>
#include <sstream>
#include <stdexcept>
#include <string>

namespace asio = boost::asio;
using asio::ip::tcp;

//[ state
struct record {
    std::string tenant;
    long units = 0;
    void serialize(auto& archive, unsigned) { archive& tenant& units; }
};

struct usage {
    std::map<std::string, long> totals; // of the tenants in one shard

    long apply(record const& r) { return totals[r.tenant] += r.units; }
    long total(std::string const& t) const { return totals.contains(t) ? totals.at(t) : 0; }
    long tenants() const { return std::ssize(totals); }
    void serialize(auto& archive, unsigned) { archive& totals; }

    static constexpr bool exactly_once = true;
    static constexpr std::tuple queries{&usage::total, &usage::tenants};
};
//]

using service = perdure::sharded<usage, record>;

asio::awaitable<std::string> answer(service& meters, std::string line)
try {
    std::istringstream words(line);
    std::string verb, id;
    record used;
    words >> verb;
    if (verb == "record" && words >> id >> used.tenant >> used.units)
        co_return std::to_string(co_await meters[used.tenant].async_execute_once(id, used));
    if (verb == "total" && words >> id)
        co_return std::to_string(co_await meters[id].async_query(&usage::total, id));
    if (verb != "tenants")
        co_return "error: say record ID TENANT UNITS, total TENANT, or tenants";
    long all = 0;
    for (auto const shards = co_await meters.async_query_all(&usage::tenants);
         auto const& shard : shards) {
        if (shard.error)
            throw boost::system::system_error(shard.error);
        all += shard.value;
    }
    co_return std::to_string(all);
} catch (boost::system::system_error const& e) {
    co_return "error: " + e.code().message(); // Repeat a record with the same ID, on any node.
}

std::string answer_http(service const& meters, std::string const& request)
{
    std::ostringstream body;
    bool is_good = request.starts_with("GET /livez ");
    if (request.starts_with("GET /readyz ")) {
        is_good = meters.status().ready;
    } else if (request.starts_with("GET /metrics ")) {
        perdure::write_metrics(body, perdure::with_name("meters", meters));
        is_good = true;
    }
    return std::string("HTTP/1.0 ") + (is_good ? "200 OK" : "503 Service Unavailable") +
           "\r\nContent-Type: text/plain; version=0.0.4\r\n\r\n" + body.str();
}

asio::awaitable<void> serve(service& meters, tcp::socket client)
{
    for (std::string input;;) {
        auto const size = co_await asio::async_read_until(client, asio::dynamic_buffer(input, 4096),
                                                          '\n', asio::use_awaitable);
        if (input.starts_with("GET ")) {
            co_await asio::async_read_until(client, asio::dynamic_buffer(input, 4096), "\r\n\r\n",
                                            asio::use_awaitable);
            auto const page = answer_http(meters, input);
            co_await asio::async_write(client, asio::buffer(page), asio::use_awaitable);
            co_return;
        }
        auto const reply = co_await answer(meters, input.substr(0, size)) + '\n';
        input.erase(0, size);
        co_await asio::async_write(client, asio::buffer(reply), asio::use_awaitable);
    }
}

asio::awaitable<void> run(asio::io_context& io, service& meters, std::string address)
{
    co_await meters.async_open();
    auto const colon = address.rfind(':');
    tcp::acceptor port(
        io,
        *tcp::resolver(io).resolve(address.substr(0, colon), address.substr(colon + 1)).begin());
    asio::signal_set signals(io, SIGINT, SIGTERM);
    signals.async_wait([&port](perdure::error_code ec, int) { ec ? void() : port.close(); });
    while (port.is_open()) {
        auto accepted = co_await port.async_accept(asio::as_tuple(asio::use_awaitable));
        if (auto& [ec, client] = accepted; !ec)
            asio::co_spawn(io, serve(meters, std::move(client)), asio::detached);
    }
    co_await meters.async_close();
    io.stop();
}

std::string address_of(unsigned id, std::string pattern)
{
    auto const at = pattern.find('#');
    return at == pattern.npos ? pattern : pattern.replace(at, 1, std::to_string(id));
}

int main(int argc, char** argv)
try {
    if (argc != 4)
        throw std::invalid_argument("give three arguments");
    auto const self = static_cast<unsigned>(std::stoul(argv[1]));
    perdure::sharded_options options{.directory = "meters-" + std::to_string(self), .self = self};
    for (auto const id : std::set{1U, 2U, 3U, self})
        options.nodes.push_back({id, address_of(id, argv[2])});
    options.adds_itself = true;
    if (auto const* const file = std::getenv("METERS_SECRET"))
        options.network.security = perdure::secret(file);
    options.remote_admin = true;
    asio::io_context io;
    service meters(io, options);
    asio::co_spawn(io, run(io, meters, address_of(self, argv[3])), [](std::exception_ptr const& e) {
        if (e)
            std::rethrow_exception(e);
    });
    io.run();
} catch (std::exception const& e) {
    std::cerr << "sharded_meters ID NODE_ADDRESS CALL_ADDRESS: " << e.what() << '\n';
    return 1;
}
