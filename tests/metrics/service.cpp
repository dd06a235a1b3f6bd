// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// For prometheus.py: a process with every part. It does some work, prints its port, and serves its metrics. After a request for /close, it closes
// what it can, answers once more and ends.

// First, because it must not depend on the parts' own headers.
#include <perdure/backup.hpp>
#include <perdure/detector/heartbeats.hpp>
#include <perdure/metrics.hpp>
#include <perdure/replicated/coordination.hpp>
#include <perdure/retry/retry.hpp>
#include <perdure/sharded/sharded.hpp>
#include <perdure/snapshot/directory_backend.hpp>
#include <perdure/standby.hpp>
#include <perdure/transaction.hpp>
#include <perdure/transaction/replicated_transactional.hpp>
#include <perdure/transaction/replicated_transactions.hpp>
#include <perdure/wal.hpp>
#include <perdure/workflow/replicated_workflows.hpp>

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/read_until.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/write.hpp>

#include <chrono>
#include <exception>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <sstream>
#include <stdexcept>
#include <string>

namespace asio = boost::asio;
using namespace std::chrono_literals;

namespace {

struct counter {
    long value = 0;
    long apply(long const& by) { return value += by; }
    void serialize(auto& archive, unsigned) { archive& value; }
};

struct shard_counter : counter {
    static constexpr bool exactly_once = true;
};

struct account {
    long cents = 0;
    bool prepare(long by) const { return cents + by >= 0; }
    void commit(long by) { cents += by; }
    void abort(long) {}
    void serialize(auto& archive, unsigned) { archive& cents; }
};

int charge()
{
    return 1;
}
void refund(int) {}
int ship(std::string const& how)
{
    return how == "completes" || how == "waits" ? 1 : throw std::runtime_error("no parcel");
}

perdure::workflow<int> order(perdure::steps& run, std::string how)
{
    co_await run("charge", charge).undo("refund", refund);
    perdure::step_retry const slowly{.attempts = how == "fails" ? 1U : 2U,
                                     .backoff = {.first = 10000h, .longest = 10000h}};
    co_await run("ship", ship, how).retry(slowly);
    if (how == "waits")
        co_await run.signal<int>("never");
    co_return 0;
}

asio::awaitable<void> pay(bool works)
{
    if (!works)
        throw boost::system::system_error(asio::error::connection_refused);
    co_return;
}

perdure::replicated_options alone(char const* directory)
{
    return {.directory = directory, .self = 1, .members = {{1, "127.0.0.1:0"}}};
}

asio::ip::udp::endpoint const any_port(asio::ip::address_v4::loopback(), 0);

struct process {
    asio::io_context& io;
    perdure::wal events{io, {.directory = "events", .consumers = {{"mailer"}}}};
    perdure::durable<counter, long> total{io, {.directory = "data/total/"}};
    perdure::primary lead{io, total, {.listen = "127.0.0.1:0"}};
    perdure::backup far{
        io, total, perdure::directory_backend(perdure::posix_files<>(), "far"), {.every = 10ms}};
    perdure::replicated<counter, long> shop{io, alone("shop")};
    perdure::coordination locks{shop, "locks"};
    perdure::replicated_workflows orders{shop, "orders"}, returns{shop, "returns"};
    perdure::workflows nightly{io, {.directory = "nightly"}};
    perdure::transactional<account, long> a{io, {.directory = "a"}};
    perdure::replicated_transactional<account, long> b{io, alone("b")};
    perdure::transactions money{io, {.directory = "money", .silence_max = 1h}};
    perdure::replicated_transactions shared{io, alone("shared")};
    perdure::sharded<shard_counter, long> meters{
        io, {.directory = "meters", .self = 1, .nodes = {{1, "127.0.0.1:0"}}, .shards = 2}};
    perdure::retry bank{io, {.attempts = 3}}, post{io, {}};
    perdure::heartbeats nodes{io,
                              {.node = 1, .peers = {{1, any_port}}, .work = {.hung_after = 1ms}}};
    perdure::heartbeats stuck{
        io, {.node = 2, .peers = {{2, any_port}}, .progress = [this] {
                 return perdure::work_progress{perdure::progress_of(shop).done, 17};
             }}};

    template <class... More>
    std::string metrics(More const&... more) const
    {
        std::ostringstream out;
        perdure::write_metrics(out, events, total, lead, far, orders, shop, locks, returns, nightly,
                               a, b, money, shared, perdure::with_name("bank", bank), post, nodes,
                               meters, perdure::availability::live_status{}, more...);
        return out.str();
    }
};

asio::awaitable<void> open(process& p)
{
    p.orders.add("order", 1, order);
    p.nightly.add("order", 1, order);
    p.money.add("a", p.a);
    p.money.add("b", p.b);
    co_await p.events.async_open(asio::use_awaitable);
    co_await p.total.async_open();
    co_await p.lead.async_open();
    co_await p.far.async_open();
    co_await p.shop.async_open();
    co_await p.orders.async_open();
    co_await p.nightly.async_open();
    co_await p.a.async_open();
    co_await p.b.async_open();
    co_await p.money.async_open();
    co_await p.shared.async_open();
    co_await p.meters.async_open();
    p.nodes.open();
    p.stuck.open();
    p.nodes.add_peer({2, p.stuck.local_endpoint()});
    p.stuck.add_peer({1, p.nodes.local_endpoint()});
}

asio::awaitable<void> work(process& p)
{
    for (int i = 0; i != 3; ++i)
        co_await p.events.async_append("event", asio::use_awaitable);
    for (int i = 0; i != 4; ++i)
        co_await p.total.async_execute(1);
    co_await p.far.async_reach(p.total.applied());
    std::filesystem::rename("far", "gone"); // The backup fails from here on.
    std::ofstream("far") << "not a directory";
    co_await p.total.async_execute(1);

    co_await p.shop.async_execute(1);
    co_await p.meters.async_execute(7, 1L);
    for (std::string const how : {"completes", "fails", "waits", "keeps failing"})
        co_await p.orders.async_start(how, order, how);
    std::string const completes = "completes";
    co_await p.nightly.async_start(completes, order, completes);

    co_await p.money.async_commit("1", p.a.change(5), p.b.change(5));
    co_await p.money.async_commit("1", p.a.change(5), p.b.change(5)); // It counts once.
    co_await p.money.async_commit("2", p.a.change(1));
    co_await p.money.async_commit("3", p.a.change(9), p.b.change(-9));
    perdure::transaction_participant& promises = p.a; // To a coordinator that never decides.
    promises.prepare("of another", {1L}, [](perdure::error_code, perdure::vote) {});

    co_await p.bank.async_call(pay, true);
    try {
        co_await p.bank.async_call(pay, false);
    } catch (boost::system::system_error const& e) {
        std::cerr << "as planned: " << e.what() << '\n';
    }
}

asio::awaitable<void> close(process& p)
{
    co_await p.events.async_close(asio::use_awaitable);
    co_await p.money.async_close();
    co_await p.shared.async_close();
    co_await p.a.async_close();
    co_await p.b.async_close();
    co_await p.nightly.async_close();
    co_await p.orders.async_close();
    co_await p.shop.async_close();
    co_await p.meters.async_close();
    co_await p.total.async_close();
    p.nodes.close();
}

asio::awaitable<void> serve(process& p)
{
    p.metrics(); // Before anything is open.
    co_await open(p);
    perdure::standby<counter, long> copy(p.io, {.directory = "copy", .primary = p.lead.address()});
    p.metrics(copy);
    co_await copy.async_open();
    co_await work(p);

    asio::ip::tcp::acceptor port(p.io, {asio::ip::address_v4::loopback(), 0});
    std::cout << port.local_endpoint().port() << std::endl;
    for (std::string request; !request.starts_with("GET /close");) {
        auto client = co_await port.async_accept(asio::use_awaitable);
        request.clear();
        co_await asio::async_read_until(client, asio::dynamic_buffer(request), "\r\n\r\n",
                                        asio::as_tuple(asio::use_awaitable));
        if (request.starts_with("GET /close")) {
            co_await copy.async_close();
            co_await close(p);
        }
        auto const answer =
            "HTTP/1.0 200 OK\r\nContent-Type: text/plain; version=0.0.4\r\n\r\n" + p.metrics(copy);
        co_await asio::async_write(client, asio::buffer(answer),
                                   asio::as_tuple(asio::use_awaitable));
    }
}

} // namespace

int main()
{
    asio::io_context io;
    process p{io};
    asio::co_spawn(io, serve(p), [&](std::exception_ptr const& e) {
        if (e)
            std::rethrow_exception(e);
        io.stop();
    });
    io.run();
}
