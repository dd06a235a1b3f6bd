// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A node of cluster.py, with default options. It has no arguments: the variables SELF, BACKUP_PREFIX
// and BACKUP_HISTORY configure it. With NEW_FIELD, it is the next release of the same service.
//
// Port 8080 answers one line: `record ID TENANT [TIP]`, `ready`, or `sums`, which gives the units, the
// tips, and the number of shards that have failed.

#include <perdure/secret.hpp>
#include <perdure/sharded.hpp>
#include <perdure/snapshot/s3.hpp>

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/read_until.hpp>
#include <boost/asio/signal_set.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/write.hpp>
#include <boost/serialization/version.hpp>

#include <cstdint>
#include <cstdlib>
#include <exception>
#include <iostream>
#include <set>
#include <sstream>
#include <stdexcept>
#include <string>
#include <tuple>
#include <utility>

namespace drill {

namespace asio = boost::asio;
using asio::ip::tcp;

/// The first release has the member `tips` too, but neither stores nor fills it.
struct record {
    long units = 0, tips = 0;
    void serialize(auto& archive, unsigned version)
    {
        archive& units;
        if (version >= 1)
            archive& tips;
    }
};

struct usage {
    long units = 0, tips = 0;

    void apply(record const& r)
    {
        units += r.units;
        tips += r.tips;
    }
    std::pair<long, long> sums() const { return {units, tips}; }
    void serialize(auto& archive, unsigned version)
    {
        archive& units;
        if (version >= 1)
            archive& tips;
    }

    static constexpr bool exactly_once = true;
    static constexpr std::tuple queries{&usage::sums};
};

} // namespace drill

#if defined(NEW_FIELD)
BOOST_CLASS_VERSION(drill::record, 1)
BOOST_CLASS_VERSION(drill::usage, 1)
#endif

namespace drill {
namespace {

using service = perdure::sharded<usage, record>;

asio::awaitable<std::string> answer(service& meters, std::string line)
try {
    std::istringstream words(line);
    std::string verb, id, tenant;
    record used{.units = 1};
    words >> verb >> id >> tenant >> used.tips;
    if (verb == "ready")
        co_return meters.status().ready ? "yes" : "no";
    if (verb == "record") {
        co_await meters[tenant].async_execute_once(id, used);
        co_return "done";
    }
    long units = 0, tips = 0, failed = 0;
    for (auto const shards = co_await meters.async_query_all(&usage::sums);
         auto const& shard : shards) {
        units += shard.value.first;
        tips += shard.value.second;
        failed += shard.error.failed();
    }
    co_return std::to_string(units) + ' ' + std::to_string(tips) + ' ' + std::to_string(failed);
} catch (boost::system::system_error const& e) {
    co_return std::string("error: ") + e.what();
}

asio::awaitable<void> serve(service& meters, tcp::socket client)
{
    std::string line;
    co_await asio::async_read_until(client, asio::dynamic_buffer(line, 4096), '\n',
                                    asio::use_awaitable);
    auto const reply = co_await answer(meters, line) + '\n';
    co_await asio::async_write(client, asio::buffer(reply), asio::use_awaitable);
}

asio::awaitable<void> run(asio::io_context& io, service& meters)
{
    co_await meters.async_open();
    tcp::acceptor port(io, {tcp::v4(), 8080});
    asio::signal_set signals(io, SIGTERM);
    signals.async_wait([&port](perdure::error_code ec, int) { ec ? void() : port.close(); });
    while (port.is_open()) {
        auto accepted = co_await port.async_accept(asio::as_tuple(asio::use_awaitable));
        if (auto& [ec, client] = accepted; !ec)
            asio::co_spawn(io, serve(meters, std::move(client)), asio::detached);
    }
    co_await meters.async_close();
    io.stop();
}

std::string variable(char const* name)
{
    if (auto const* const value = std::getenv(name))
        return value;
    throw std::invalid_argument(std::string("set the variable ") + name);
}

} // namespace
} // namespace drill

int main()
try {
    using drill::variable;
    auto const self = static_cast<unsigned>(std::stoul(variable("SELF")));
    perdure::sharded_options options{.directory = "data", .self = self};
    for (auto const id : std::set{1U, 2U, 3U, self})
        options.nodes.push_back({id, 'm' + std::to_string(id) + ".test:7001"});
    options.adds_itself = true;
    options.remote_admin = true;
    options.network.security = perdure::secret(variable("PERDURE_SECRET_FILE"));
    auto s3 = perdure::s3_options_from_environment();
    s3.bucket = "backups";
    perdure::backup_options how;
    how.history = static_cast<std::uint32_t>(std::stoul(variable("BACKUP_HISTORY")));

    boost::asio::io_context io;
    drill::service meters(io, options);
    perdure::sharded_backup const copy(
        io, meters,
        [s3, prefix = variable("BACKUP_PREFIX")](std::string const& part) {
            return perdure::object_backend(perdure::s3_client(s3),
                                           {.prefix = prefix + '/' + part, .take_over = true});
        },
        how);
    boost::asio::co_spawn(io, drill::run(io, meters), [](std::exception_ptr const& e) {
        if (e)
            std::rethrow_exception(e);
    });
    io.run();
} catch (std::exception const& e) {
    std::cerr << "network_cluster: " << e.what() << '\n';
    return 1;
}
