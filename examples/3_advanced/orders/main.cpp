// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// An order service on three machines: replicated stock, workflows that take payments, heartbeats, metrics, and a job for one member.
// settings.cpp adds a secret and a backup. docs/operations.md shows how to run it.

#include "fulfil.hpp"
#include "http.hpp"
#include "settings.hpp"
#include "shop.hpp"
#include "systemd.hpp"
#include <perdure/detector/heartbeats.hpp>
#include <perdure/metrics.hpp>
#include <perdure/replicated/coordination.hpp>
#include <perdure/workflow/replicated_workflows.hpp>
#include <perdure/world/shutdown.hpp>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/signal_set.hpp>
#include <boost/asio/use_awaitable.hpp>

#include <algorithm>
#include <charconv>
#include <chrono>
#include <csignal>
#include <cstddef>
#include <exception>
#include <iostream>
#include <map>
#include <memory>
#include <set>
#include <span>
#include <sstream>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

using namespace std::chrono_literals;

namespace {

/// 0 unless the text is a number from 1 to a million.
unsigned number(std::string const& text)
{
    unsigned n = 0;
    auto const* const end = text.data() + text.size();
    return std::from_chars(text.data(), end, n).ptr == end && n <= 1'000'000 ? n : 0;
}

void log_failure(perdure::workflow_event const& e)
{
    if (!e.error.empty())
        log_event(e);
}

perdure::retry_options bank_options()
{
    // Each attempt has a connection, and the log needs some of the usual 1 024 file descriptors.
    return {.deadline = 5s,
            .attempt_longest = 1s,
            .idempotent = true,
            .running_max = 100,
            .waiting_max = 100'000};
}

class service {
public:
    service(asio::io_context& io, perdure::replicated_options const& group, std::string const& http,
            std::string const& bank_address)
        : io_(io),
          shop_(io, group),
          flows_(shop_, "orders", {.on_event = log_failure, .running_max = 1000}),
          locks_(shop_, "locks"),
          backup_(make_backup(io, shop_)),
          bank_{bank_address, {io, bank_options()}},
          nodes_(io, heartbeats_for(group)),
          systemd_(io.get_executor()),
          http_(io.get_executor(), http, [this](request r) { return answer(std::move(r)); }),
          is_secured_(static_cast<bool>(group.network.security))
    {
        flows_.add("fulfil", fulfil_version, fulfil);
        flows_.provide(shop_);
        flows_.provide(bank_);
        for (auto const& m : group.members) // The group may have other members by now.
            if (m.id != group.self)
                addresses_[m.id] = m.address;
    }

    asio::awaitable<void> run()
    {
        asio::signal_set signals(io_, SIGTERM, SIGINT);
        asio::co_spawn(io_, http_.run(), asio::detached); // It answers probes while it recovers.
        asio::co_spawn(io_, tell_systemd(), asio::detached);
        std::cout << co_await flows_.async_open() << std::endl; // Opens the whole group.
        co_await locks_.async_open();
        if (backup_)
            co_await backup_->async_open();
        nodes_.open();
        opened_ = true;
        asio::co_spawn(io_, take_stock(), asio::detached);
        systemd_.notify("READY=1");
        co_await signals.async_wait(asio::use_awaitable);
        co_await stop();
    }

private:
    /// Heartbeats use UDP, at the same addresses as the group.
    perdure::heartbeats::options_type heartbeats_for(perdure::replicated_options const& group)
    {
        perdure::heartbeats::options_type o{.cluster = perdure::id_of("orders"),
                                            .node = group.self};
        for (auto const& m : group.members)
            o.peers.push_back({.node = m.id, .host = m.address});
        o.progress = [this] { return perdure::progress_of(shop_); };
        o.on_work = log_event;
        o.on_problem = log_event;
        o.security = service_secret(); // Certificates cannot sign heartbeats.
        return o;
    }

    asio::awaitable<response> answer(request r)
    {
        auto const parts = r.path.size();
        r.path.resize(4);
        auto const& name = r.path[1];
        response result;
        // A longer path names something else: /orders/a/b is not the order a.
        auto const is = [&](char const* method, char const* what, std::size_t arguments = 0) {
            if (r.path[0] != what || parts != 1 + arguments || (arguments != 0 && name.empty()))
                return false;
            result.methods.emplace(method);
            return r.method == method;
        };
        long const count = number(r.path[2]);
        if (is("GET", "livez"))
            co_return response{failed_ ? 503U : 200U, ""};
        if (is("GET", "readyz") || !opened_)
            co_return readiness();
        if (is("GET", "metrics"))
            co_return response{200, metrics()};
        if (is("GET", "status"))
            co_return response{200, status()};
        // Without a majority, each request waits 10 s. The probes above must still get through.
        if (http_.is_crowded())
            co_return response{503, "too many requests are waiting"};
        if (is("POST", "stock", 2) || is("POST", "orders", 2)) {
            if (r.key.empty() || r.key.size() > 200 || count == 0)
                throw std::invalid_argument("POST needs an Idempotency-Key of at most 200 bytes, "
                                            "and a count from 1 to a million");
            if (r.key == "." || r.key == "..")
                throw std::invalid_argument("no URL can name an order with this Idempotency-Key");
            // The bank gets the key in a header, where " a" would become the key of the order "a".
            if (r.key.find_first_of(" \t\"") == 0)
                throw std::invalid_argument("an Idempotency-Key must not begin with a blank or a "
                                            "quote");
        }

        if (is("POST", "stock", 2)) {
            time_limit const limit(io_, 5s); // After the 503, the client repeats its key elsewhere.
            result.text =
                co_await shop_.async_execute_once(r.key, restock{name, count}, limit.token());
        } else if (is("GET", "stock", 1)) {
            result.text = std::to_string(co_await shop_.async_query(&shop::left, name));
        } else if (is("POST", "orders", 2)) {
            result = co_await place_order(r.key, name, count);
        } else if (is("GET", "orders", 1)) {
            auto const found = co_await shop_.async_query(&shop::find, name);
            result.text = found.status;
            result.status = result.text.empty() ? 404 : 200;
        } else if (is("DELETE", "orders", 1)) {
            bool const lives = co_await flows_.async_signal(name, "cancel", std::string());
            result.status = lives ? 202 : 404;
        } else if (r.path[2] == "cancel" && is("POST", "workflows", 2)) {
            bool const found = co_await flows_.async_cancel(name);
            result.status = found ? 202 : 404;
        } else if (r.path[2] == "give-up" && is("POST", "workflows", 3)) {
            bool const found = co_await flows_.async_give_up(name, r.path[3]);
            result.status = found ? 200 : 404;
        } else if (r.path[2] == "terminate" && is("POST", "workflows", 2)) {
            bool const found = co_await flows_.async_terminate(name, "by an operator");
            result.status = found ? 200 : 404;
        } else if (r.path[0] == "members" && is_secured_) { // HTTP must not bypass that.
            result = {403, "use perdure-ctl with the secret, or an operator's certificate"};
        } else if (is("PUT", "members", 2)) {
            co_await flows_.async_add_member(number(name), r.path[2]);
        } else if (is("DELETE", "members", 1)) {
            co_await flows_.async_remove_member(number(name));
        } else {
            result.status = result.methods.empty() ? 404 : 405;
        }
        co_return result;
    }

    /// The key is the workflow's id, so it starts once. A second start ignores its arguments, and
    /// must not confirm another order than the first one.
    asio::awaitable<response> place_order(std::string key, std::string item, long count)
    {
        bool const is_new = co_await flows_.async_start(key, fulfil, item, count);
        if (!is_new) {
            auto const first = co_await shop_.async_query(&shop::find, key);
            if (first.status.empty())
                co_return response{503, "the order with this Idempotency-Key is starting"};
            if (first.count != 0 && (first.item != item || first.count != count))
                co_return response{422, "another order has this Idempotency-Key"};
        }
        co_return response{202, ""};
    }

    /// A rolling update stops the next member when this one is ready. An open disk is not enough for
    /// that: the member must vote, and have the commands that the group acknowledged a moment ago.
    response readiness() const
    {
        if (!opened_ || stopping_)
            return {503, stopping_ ? "stopping" : "recovering"};
        auto const group = shop_.status();
        bool const votes = std::ranges::any_of(group.members, [&](auto const& m) {
            return m.id == group.self && m.role == perdure::member_role::voter;
        });
        bool const is_current = group.leader != 0 && group.age >= 0s && group.age < 1s;
        std::ostringstream text;
        text << group;
        return {votes && is_current && !group.no_space ? 200U : 503U, text.str()};
    }

    std::string status() const
    {
        std::ostringstream text;
        text << flows_.status();
        if (backup_)
            text << '\n' << backup_->status();
        for (auto const node : nodes_.peers())
            text << "\nnode " << node << ": " << *nodes_.status(node);
        constexpr std::size_t listed_max = 100;
        std::set<std::string> listed;
        for (auto const& flow : flows_.list_stuck(1min, listed_max)) {
            listed.insert(flow.id);
            text << "\nstuck: " << flow;
        }
        // Listing replays workflows on the loop, so listing all could cost this member its lead.
        for (auto const& flow : flows_.list_from("", listed_max))
            if (listed.size() < listed_max && listed.insert(flow.id).second)
                text << '\n' << flow;
        return text.str();
    }

    std::string metrics() const
    {
        //[ metrics
        perdure::metric_set m;
        m.add(shop_).add(flows_).add(bank_.calls, "bank").add(nodes_);
        if (backup_)
            m.add(*backup_);
        // No label for each item, because clients could then create any number of series.
        m.gauge("orders_items", "Kinds of items in the shop.", shop_.state().stock.size());
        std::ostringstream text;
        text << m;
        //]
        return text.str();
    }

    /// A job that one member does at a time: the one with the lock.
    asio::awaitable<void> take_stock()
    {
        while (!stopping_) {
            try {
                auto const lock = co_await locks_.async_lock("stocktaking", 5s);
                while (lock.held()) {
                    std::cout << "stocktaking: " << shop_.state().orders.size() << " orders"
                              << std::endl;
                    co_await sleep_for(10s);
                }
            } catch (std::exception const& e) {
                std::cout << "stocktaking: " << e.what() << std::endl;
            }
            co_await sleep_for(1s);
        }
    }

    /// On the loop that serves, so that systemd restarts a process whose loop hangs. It also keeps the heartbeats' peers current.
    asio::awaitable<void> tell_systemd()
    {
        for (;;) {
            auto const group = shop_.status();
            failed_ = opened_ && !stopping_ && group.why_no_leader.starts_with("stopped");
            if (!opened_)
                systemd_.notify("EXTEND_TIMEOUT_USEC=60000000");
            else if (!failed_) // It repeats READY=1, in case the first one was dropped.
                systemd_.notify(stopping_ ? "WATCHDOG=1" : "READY=1\nWATCHDOG=1");
            if (opened_ && !group.members.empty())
                follow_members(group);
            co_await sleep_for(supervisor::period());
        }
    }

    /// A member may have been added, removed, or given another address.
    void follow_members(auto const& group)
    {
        std::map<perdure::node_id, std::string> now;
        for (auto const& m : group.members)
            if (m.id != group.self && !m.address.empty())
                now[m.id] = m.address;
        for (auto const& [node, address] : addresses_)
            if (!now.contains(node) || now[node] != address)
                nodes_.remove_peer(node);
        for (auto const& [node, address] : now)
            try {
                nodes_.add_peer({.node = node, .host = address});
            } catch (std::invalid_argument const& e) { // A bad address must not end the watchdog.
                std::cout << e.what() << std::endl;
            }
        addresses_ = std::move(now);
    }

    //[ graceful_stop
    asio::awaitable<void> stop()
    {
        stopping_ = true; // /readyz returns 503 from here on.
        systemd_.notify("STOPPING=1");
        perdure::shutdown_steps steps;
        steps
            .then("serving until load balancers notice",
                  asio::co_spawn(io_, sleep_for(2s), asio::deferred))
            .then("telling the peers", [this] { nodes_.leave(); })
            .then("finishing requests", asio::co_spawn(io_, http_.drain(), asio::deferred), 3s)
            .then("stopping the workflows", flows_.async_close(), 5s)
            .then("handing over, and closing the log", shop_.async_close());
        std::cout << co_await perdure::async_shutdown(io_, std::move(steps), 20s,
                                                      asio::use_awaitable)
                  << std::endl;
    }
    //]

    asio::io_context& io_;
    replicated_shop shop_;
    perdure::replicated_workflows flows_;
    perdure::coordination locks_;
    std::unique_ptr<perdure::backup> backup_;
    bank bank_;
    perdure::heartbeats nodes_;
    std::map<perdure::node_id, std::string> addresses_;
    supervisor systemd_;
    http_server http_;
    bool is_secured_;
    bool opened_ = false, stopping_ = false, failed_ = false;
};

} // namespace

int main(int argc, char** argv)
try {
    std::vector<std::string> const args(argv + 1, argv + argc);
    if (args.size() < 5) {
        std::cerr << "usage: orders ID DIRECTORY HTTP_ADDRESS BANK_ADDRESS ID=ADDRESS...\n"
                     "environment: ORDERS_GROUP, ORDERS_JOINS, ORDERS_SECRET, ORDERS_TLS, "
                     "ORDERS_BACKUP, ORDERS_HISTORY\n";
        return 2;
    }
    auto const group = group_options(args[0], args[1], std::span(args).subspan(4));

    asio::io_context io;
    service orders(io, group, args[2], args[3]);
    asio::co_spawn(io, orders.run(), [&io](std::exception_ptr const& e) {
        if (e)
            std::rethrow_exception(e);
        io.stop();
    });
    io.run();
} catch (std::exception const& e) {
    std::cerr << "orders: " << e.what() << '\n';
    return 1;
}
