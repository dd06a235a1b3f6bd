// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* A node of a sharded state, for members.py. It has the default options, except for ELECTION_MS.
 * member.hpp explains GROWS.
 *
 * Nodes 4 and 5 have the ports in MORE_PORTS, and wait to be added. A node takes further orders:
 *
 *   misplaced                 answers sharded_status::misplaced; 1 while it has no current map
 *   add IN_FLIGHT             gives the answer of one phase of `moves`, while node 4 is added
 *   moves IN_FLIGHT SECONDS   measures calls for this time, then while nodes 4 and 5 are added, and then
 *                             while 1 and 2 are drained. For each phase, it answers the seconds, the
 *                             failed calls, their 99th percentile in seconds, and the copies that arrived.
 */

#include "member.hpp"
#include <perdure/sharded/sharded.hpp>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <functional>
#include <iostream>
#include <optional>
#include <sstream>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

namespace {

namespace asio = boost::asio;
using benchmark::load;
using perdure::error_code;
using perdure::member_id;

std::size_t applied = 0; // By all shards.

struct counter {
    std::uint64_t bytes = 0;
    std::string ballast{};
    benchmark::table kept{};
    std::uint64_t apply(std::string const& command)
    {
        ++applied;
        if (benchmark::state_grows)
            kept.put(command);
        if (command.empty()) // It gives a move something to copy.
            ballast.assign(1'000'000, 'b');
        return bytes += command.size();
    }
    std::size_t rows() const { return kept.rows.size(); }
    void serialize(auto& archive, unsigned) { archive& bytes& ballast& kept; }
    static constexpr std::tuple queries{&counter::rows};
    static constexpr bool exactly_once = true;
};

void check(error_code ec)
{
    if (!ec)
        return;
    std::cerr << "a call failed: " << ec.what() << '\n';
    std::_Exit(1);
}

class node {
public:
    node(asio::io_context& io, benchmark::member_arguments given)
        : given_(std::move(given)), all_(nodes()), shards_(io, options())
    {
        shards_.async_open([this](error_code ec) {
            check(ec);
            is_open_ = true;
        });
    }

    void obey(std::string const& line)
    {
        std::istringstream words(line);
        std::string order;
        words >> order;
        if (order == "run" || order == "mix") {
            calls_for_each_write_ = order == "mix" ? 10 : 1;
            load_.emplace(words);
            for (std::uint32_t i = 0; load_->give(); ++i)
                call(i);
        } else if (order == "rows") {
            count_rows();
        } else if (order == "misplaced") {
            auto const s = shards_.status();
            std::cout << (s.current ? s.misplaced : 1) << '\n' << std::flush;
        } else if (order == "add") {
            std::uint32_t in_flight = 0;
            words >> in_flight;
            asio::co_spawn(shards_.get_executor(), measure_adding(in_flight), asio::detached);
        } else if (order == "moves") {
            std::uint32_t in_flight = 0;
            double seconds = 0;
            words >> in_flight >> seconds;
            asio::co_spawn(shards_.get_executor(), measure_moves(in_flight, seconds),
                           asio::detached);
        } else {
            auto const all = shards_.status().shards;
            auto const led_by = [&all](member_id id) {
                return static_cast<std::size_t>(
                    std::ranges::count(all, id, &perdure::shard_status::leader));
            };
            benchmark::answer_status(all.size() - led_by(0), led_by(given_.self), applied);
        }
    }

private:
    std::vector<perdure::sharded_node> nodes() const
    {
        std::vector<std::string> ports(given_.ports.begin(), given_.ports.end());
        if (auto const* const more = std::getenv("MORE_PORTS"))
            for (std::istringstream in(more); std::getline(in, ports.emplace_back(), ',');) {
            }
        std::vector<perdure::sharded_node> all;
        for (member_id id = 1; id <= ports.size(); ++id)
            all.push_back({id, "127.0.0.1:" + ports[id - 1]});
        return all;
    }
    perdure::sharded_options options() const
    {
        perdure::sharded_options o{
            .directory = given_.directory,
            .self = given_.self,
            .nodes = {all_.begin(), all_.begin() + std::max(given_.self, 3U)},
            .shards = static_cast<std::uint32_t>(given_.groups)};
        if (auto const* const ms = std::getenv("ELECTION_MS"))
            o.consensus.election_timeout = std::chrono::milliseconds(std::stoi(ms));
        return o;
    }

    /// As the peer's callers, each stays with one shard. Those of a growing state visit all.
    void call(std::uint32_t caller)
    {
        auto const key = perdure::shard_key::of_shard(
            benchmark::state_grows ? static_cast<std::uint32_t>(load_->given()) : caller);
        auto const next = [this, caller, at = load_->now()](error_code ec, std::uint64_t) {
            check(ec);
            load_->ended(at, load::clock::now());
            if (load_->give())
                call(caller);
            else if (load_->none_in_flight())
                load_->answer();
        };
        if (load_->given() % calls_for_each_write_ == 0)
            shards_.async_execute(key, given_.next_command(), next);
        else
            shards_.async_query(key, &counter::rows, next);
    }

    void count_rows()
    {
        if (!is_open_)
            return benchmark::answer_rows(0);
        shards_.async_query_all(&counter::rows, [](error_code, auto const& results) {
            std::size_t rows = 0;
            for (auto const& r : results)
                rows += r.value;
            benchmark::answer_rows(rows);
        });
    }

    void keep_calling()
    {
        shards_.async_execute(++last_key_, given_.command,
                              [this, at = load::clock::now()](error_code ec, std::uint64_t) {
                                  failures_ += ec.failed();
                                  latencies_.push_back(load::clock::now() - at);
                                  keep_calling();
                              });
    }

    asio::awaitable<void> measure_adding(std::uint32_t in_flight)
    {
        while (in_flight-- != 0)
            keep_calling();
        shards_.async_add_node(all_.at(3), check);
        co_await phase([](auto const& s) {
            return s.nodes.size() == 4 && s.nodes.back().copies != 0 && s.misplaced == 0;
        });
        std::cout << '\n' << std::flush;
    }

    asio::awaitable<void> measure_moves(std::uint32_t in_flight, double seconds)
    {
        std::string const ballast;
        for (std::uint32_t n = 0; n != given_.groups; ++n)
            co_await shards_.async_execute(perdure::shard_key::of_shard(n), ballast);
        while (in_flight-- != 0)
            keep_calling();
        auto const end = load::clock::now() + std::chrono::duration<double>(seconds);
        co_await phase([end](auto const&) { return load::clock::now() >= end; });
        for (auto const id : {4U, 5U})
            shards_.async_add_node(all_.at(id - 1), check);
        co_await phase([](auto const& s) { return s.nodes.size() == 5 && s.misplaced == 0; });
        for (auto const id : {1U, 2U})
            shards_.async_drain(id, check);
        co_await phase([](auto const& s) { return s.nodes.size() == 3; });
        std::cout << '\n' << std::flush;
    }

    asio::awaitable<void> phase(std::function<bool(perdure::sharded_status const&)> is_over)
    {
        auto const began = load::clock::now();
        latencies_.clear();
        failures_ = 0;
        std::size_t arrivals = 0;
        asio::steady_timer pause(shards_.get_executor());
        for (auto s = shards_.status(); !is_over(s);) {
            pause.expires_after(std::chrono::milliseconds(50)); // A move takes longer.
            co_await pause.async_wait(asio::use_awaitable);
            auto const before = std::exchange(s, shards_.status());
            for (std::size_t n = 0; n != s.shards.size(); ++n)
                for (auto const id : s.shards[n].wanted)
                    arrivals += std::ranges::count(before.shards[n].wanted, id) == 0;
        }
        auto const tail = latencies_.begin() + std::ssize(latencies_) * 99 / 100;
        std::ranges::nth_element(latencies_, tail);
        std::cout << std::chrono::duration<double>(load::clock::now() - began).count() << ' '
                  << failures_ << ' ' << tail->count() << ' ' << arrivals << ' ';
    }

    benchmark::member_arguments given_;
    std::vector<perdure::sharded_node> all_;
    perdure::sharded<counter, std::string> shards_;
    std::optional<load> load_;
    std::size_t calls_for_each_write_ = 1;
    bool is_open_ = false;
    std::uint64_t last_key_ = 0;
    std::size_t failures_ = 0;
    std::vector<std::chrono::duration<double>> latencies_;
};

} // namespace

int main(int, char** argv)
{
    benchmark::run_member<node>(argv);
}
