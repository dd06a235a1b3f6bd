// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SHARDED_LOCAL_NODES_HPP
#define PERDURE_TESTS_SHARDED_LOCAL_NODES_HPP

#include "support/catch.hpp"
#include "support/temporary_directory.hpp"
#include <perdure/sharded/sharded.hpp>

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>

#include <chrono>
#include <filesystem>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

namespace sharded_tests {

/// Nodes on the real system, which share one loop and talk over loopback.
template <class State, class Command>
class local_nodes {
public:
    using node = perdure::sharded<State, Command>;

    /// The nodes 1 to `count` are the first ones. None runs yet.
    local_nodes(boost::asio::io_context& io, perdure::member_id count) : io_(io)
    {
        for (perdure::member_id id = 1; id <= count; ++id)
            options.nodes.push_back(place(id));
    }

    perdure::sharded_node const& place(perdure::member_id id)
    {
        using boost::asio::ip::tcp;
        if (!places_.contains(id)) {
            tcp::acceptor const unused(io_, {boost::asio::ip::address_v4::loopback(), 0});
            places_[id] = {id, "127.0.0.1:" + std::to_string(unused.local_endpoint().port())};
        }
        return places_[id];
    }
    std::filesystem::path directory(perdure::member_id id) const
    {
        return std::filesystem::path(root_.path()) / std::to_string(id);
    }

    /// A node that runs already is replaced, as after a crash.
    void start(perdure::member_id id)
    {
        auto o = options;
        o.self = id;
        o.directory = directory(id).string();
        if (id > o.nodes.size())
            o.nodes.push_back(place(id));
        kill(id);
        auto& made = *(nodes_[id] = std::make_unique<node>(io_, o));
        if (before_opening)
            before_opening(made);
        auto const error = run(made.async_open()).first;
        INFO(error.what());
        REQUIRE(!error);
    }
    void kill(perdure::member_id id) { nodes_.erase(id); }
    node& operator[](perdure::member_id id) { return *nodes_.at(id); }

    void await(std::function<bool()> const& is_reached)
    {
        using namespace std::chrono;
        auto const end = steady_clock::now() + minutes(2);
        while (!is_reached() && steady_clock::now() < end) {
            io_.restart();
            io_.run_one_for(milliseconds(5));
        }
        for (auto const& [id, n] : nodes_)
            if (!is_reached())
                UNSCOPED_INFO("node " << id << ": " << n->status());
        REQUIRE(is_reached());
    }
    /// Runs a deferred operation.
    template <class Result = bool>
    std::pair<perdure::error_code, Result> run(auto operation)
    {
        auto const got = std::make_shared<std::optional<std::pair<perdure::error_code, Result>>>();
        std::move(operation)(
            [got](perdure::error_code ec, auto const&... r) { got->emplace(ec, Result(r...)); });
        await([&] { return got->has_value(); });
        return got->value();
    }

    perdure::sharded_options options{.shards = 4, .patience = std::chrono::minutes(1)};
    std::function<void(node&)> before_opening;

private:
    boost::asio::io_context& io_;
    temporary_directory root_;
    std::map<perdure::member_id, perdure::sharded_node> places_;
    std::map<perdure::member_id, std::unique_ptr<node>> nodes_;
};

} // namespace sharded_tests

#endif
