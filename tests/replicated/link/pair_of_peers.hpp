// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_REPLICATED_LINK_PAIR_OF_PEERS_HPP
#define PERDURE_TESTS_REPLICATED_LINK_PAIR_OF_PEERS_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/replicated/peer_link.hpp>

#include <boost/asio/io_context.hpp>

#include <chrono>
#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

/// Member 1 listens and member 2 calls it; each with what keeps strangers out.
struct pair_of_peers {
    pair_of_peers(std::shared_ptr<perdure::stream_security const> first,
                  std::shared_ptr<perdure::stream_security const> second)
        : one(io, options(1, std::move(first)))
    {
        one.open();
        auto o = options(2, std::move(second));
        o.listen.clear();
        o.peers = {{1, one.address()}};
        two.emplace(io, std::move(o));
        two->open();
    }

    perdure::peer_link_options options(perdure::member_id self,
                                       std::shared_ptr<perdure::stream_security const> security)
    {
        return {
            .self = self,
            .listen = "LocalHost:0",
            .peers = {{3 - self, ""}},
            .security = std::move(security),
            .retry_max = std::chrono::milliseconds(50),
            .on_event = [this](perdure::peer_link_event const& e) { said += to_string(e) + '\n'; }};
    }

    bool run_until(std::function<bool()> const& reached,
                   std::chrono::milliseconds limit = std::chrono::seconds(30))
    {
        auto const end = std::chrono::steady_clock::now() + limit;
        while (!reached() && std::chrono::steady_clock::now() < end)
            io.run_for(std::chrono::milliseconds(5));
        return reached();
    }
    bool connected() const
    {
        return one.status().front().connected && two->status().front().connected;
    }
    /// Sends much in both directions at once, and returns whether all has arrived.
    bool exchanges_messages()
    {
        std::vector<std::string> sent;
        for (std::size_t const size : {0U, 5U, 16'376U, 16'377U, 65'536U, 3'000'000U, 7U})
            for (auto& text = sent.emplace_back(); text.size() != size;)
                text += static_cast<char>(text.size() % 251);
        for (auto const& text : sent)
            if (one.try_send(2, text) || two->try_send(1, text))
                return false;
        receive(one, at_one);
        receive(*two, at_two);
        return run_until([&] { return at_one.size() + at_two.size() == 2 * sent.size(); }) &&
               at_one == sent && at_two == sent;
    }
    static void receive(perdure::peer_link& at, std::vector<std::string>& to)
    {
        at.async_receive([&at, &to](perdure::error_code ec, perdure::peer_message const& m) {
            if (ec)
                return;
            to.emplace_back(perdure::as_text(m.bytes));
            receive(at, to);
        });
    }
    bool has_said(std::string const& text)
    {
        return run_until([&] { return said.find(text) != std::string::npos; });
    }

    std::vector<std::string> at_one, at_two;
    std::string said;
    boost::asio::io_context io{1};
    perdure::peer_link one;
    std::optional<perdure::peer_link> two;
};

#endif
