// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A metering service. `sharded_meters NODE HOST...` runs node NODE, from 1, of those on these hosts.
// On several machines, put the name of a secret's file into METERS_SECRET. Node 1 answers lines at
// port 6601 of loopback: `record ID TENANT UNITS`, `total TENANT` and `tenants`. perdure-ctl adds and
// drains nodes at port 7601.

#include <perdure/secret.hpp>
#include <perdure/sharded.hpp>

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
#include <sstream>
#include <utility>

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

asio::awaitable<void> serve(service& meters, tcp::socket client)
{
    for (std::string input;;) {
        auto const size = co_await asio::async_read_until(client, asio::dynamic_buffer(input, 4096),
                                                          '\n', asio::use_awaitable);
        auto const reply = co_await answer(meters, input.substr(0, size)) + '\n';
        input.erase(0, size);
        co_await asio::async_write(client, asio::buffer(reply), asio::use_awaitable);
    }
}

asio::awaitable<void> run(asio::io_context& io, service& meters, unsigned self)
{
    co_await meters.async_open();
    tcp::acceptor port(io, {asio::ip::address_v4::loopback(), asio::ip::port_type(6600 + self)});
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

int main(int argc, char** argv)
try {
    auto const self = static_cast<unsigned>(argc < 3 ? 0 : std::strtoul(argv[1], nullptr, 10));
    perdure::sharded_options options{.directory = "meters-" + std::to_string(self), .self = self};
    for (unsigned id = 1; std::cmp_less(id + 1, argc); ++id)
        options.nodes.push_back({id, argv[id + 1] + (':' + std::to_string(7600 + id))});
    if (auto const* const file = std::getenv("METERS_SECRET"))
        options.network.security = perdure::secret(file);
    options.remote_admin = true;
    asio::io_context io;
    service meters(io, options);
    asio::co_spawn(io, run(io, meters, self), [](std::exception_ptr const& e) {
        if (e)
            std::rethrow_exception(e);
    });
    io.run();
} catch (std::exception const& e) {
    std::cerr << "sharded_meters NODE HOST...: " << e.what() << '\n';
    return 1;
}
