// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef STORE_CONNECTION_HPP
#define STORE_CONNECTION_HPP

#include "commands.hpp"
#include "node.hpp"
#include "redis.hpp"

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/buffer.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/write.hpp>

#include <array>
#include <cstddef>
#include <deque>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

namespace store {

/** The connection of one client, which may send requests without waiting for replies (pipelining).
 *
 * Consecutive changes run concurrently, and so do consecutive reads. Their replies go back in
 * order. A read after a change waits, so that a client sees its own writes. So does a change of a key
 * that is being changed, because concurrent calls take effect in any order.
 */
class connection : public std::enable_shared_from_this<connection> {
public:
    connection(asio::ip::tcp::socket socket, node& n)
        : socket_(std::move(socket)), progress_(socket_.get_executor()), node_(n)
    {
        boost::system::error_code ignored; // The client may be gone already.
        socket_.set_option(asio::ip::tcp::no_delay(true), ignored);
    }

    /// Calls `ended(std::exception_ptr)` when the connection has ended.
    void start(auto ended)
    {
        asio::co_spawn(
            socket_.get_executor(), [self = shared_from_this()] { return self->read(); },
            std::move(ended));
    }

private:
    static constexpr std::size_t under_way_max = 1024, watched_max = 4096;
    /// Bytes of replies that may wait for their client. Many clients read only after they have sent a whole pipeline.
    static constexpr std::size_t unread_max = std::size_t(256) << 20;

    struct pending {
        plan::joining join = plan::joining::only;
        bool changes = false;
        std::size_t missing = 0;
        std::vector<std::string> replies{};
    };

    asio::awaitable<void> read()
    {
        redis::reader requests;
        std::array<char, 16384> piece{};
        try {
            while (!quits_) {
                auto const [ec, size] = co_await socket_.async_read_some(
                    asio::buffer(piece), asio::as_tuple(asio::use_awaitable));
                if (ec)
                    break;
                requests.add(std::string_view(piece.data(), size));
                while (auto words = requests.next())
                    if (!words->empty() && !quits_)
                        co_await take(std::move(*words));
            }
        } catch (redis::protocol_error const& e) {
            answer(redis::error(std::string("ERR Protocol error: ") + e.what()));
        }
        while (!pending_.empty() || writing_)
            co_await some_progress();
        boost::system::error_code ignored;
        socket_.shutdown(asio::ip::tcp::socket::shutdown_send, ignored);
        socket_.close(ignored);
    }

    asio::awaitable<void> take(redis::request words)
    {
        while (pending_.size() >= under_way_max || output_.size() > unread_max)
            co_await some_progress();
        auto next = plan_for(std::move(words));
        auto* const asked = std::get_if<plan>(&next);
        if (asked && asked->to == plan::target::client)
            co_return co_await transact(std::move(asked->parts.front()));
        if (multi_)
            co_return answer(multi_->queue(std::move(next)));
        if (!asked)
            co_return answer(std::get<std::string>(std::move(next)));
        auto& p = *asked;
        while (!pending_.empty() && pending_.back()->changes != p.changes)
            co_await some_progress();
        bool const everywhere = p.to == plan::target::shards;
        auto const parts = everywhere ? node::shard_count : p.parts.size();
        while (everywhere && !pending_.empty())
            co_await some_progress();
        auto const mine = std::make_shared<pending>();
        *mine = {p.join, p.changes, parts, std::vector<std::string>(parts)};
        pending_.push_back(mine);
        for (std::size_t i = 0; i != parts; ++i) {
            auto part = everywhere ? p.parts.front() : std::move(p.parts[i]);
            std::optional<std::string> key;
            if (p.changes && p.to == plan::target::keys)
                key = part[1];
            while (key && !changing_.insert(*key).second)
                co_await some_progress();
            auto reply = [self = shared_from_this(), mine, i, key](std::string text) {
                mine->replies[i] = std::move(text);
                --mine->missing;
                if (key)
                    self->changing_.erase(*key);
                self->write();
            };
            if (p.to == plan::target::nodes) {
                node_.change_nodes(part, std::move(reply));
            } else {
                auto const shard = everywhere ? i : node::shard_of(part[1]);
                node_.run(shard, std::move(part), p.changes, std::move(reply));
            }
        }
        while (everywhere && !pending_.empty())
            co_await some_progress();
    }

    /// Handles QUIT, MULTI and its related commands. No other request runs meanwhile.
    asio::awaitable<void> transact(redis::request words)
    {
        while (!pending_.empty())
            co_await some_progress();
        auto const name = upper(words[0]);
        std::string reply = redis::ok;
        if (name == "QUIT")
            quits_ = true;
        else if (multi_ && (name == "MULTI" || name == "WATCH"))
            reply = redis::error(name == "MULTI" ? "ERR MULTI calls can not be nested"
                                                 : "ERR WATCH inside MULTI is not allowed");
        else if (!multi_ && (name == "EXEC" || name == "DISCARD"))
            reply = redis::error("ERR " + name + " without MULTI");
        else if (name == "MULTI")
            multi_.emplace();
        else if (name == "EXEC")
            reply = co_await execute();
        else if (name == "WATCH")
            reply = co_await watch(std::move(words));
        else if (!multi_ || name == "DISCARD") {
            multi_.reset();
            watched_.clear();
        } else
            reply = multi_->queue(redis::ok);
        answer(std::move(reply));
    }

    asio::awaitable<std::string> execute()
    {
        auto const all = *std::exchange(multi_, std::nullopt);
        auto watched = std::exchange(watched_, {});
        if (all.wrong())
            co_return redis::error("EXECABORT Transaction discarded because of previous errors.");
        std::vector<std::string> replies;
        auto const failed = co_await node_.execute(std::move(watched), all.requests(), replies);
        if (failed == shard::changed)
            co_return "*-1\r\n";
        co_return failed.empty() ? all.reply(replies) : failed;
    }

    asio::awaitable<std::string> watch(redis::request keys)
    {
        if (watched_.size() + keys.size() > watched_max)
            co_return redis::error("ERR too many watched keys");
        for (std::size_t i = 1; i != keys.size(); ++i) {
            redis::request question{"VERSION", keys[i]};
            auto version = co_await node_.ask(node::shard_of(keys[i]), std::move(question), false);
            if (version.starts_with('-'))
                co_return version;
            watched_.push_back({"WATCHED", keys[i], std::move(version)});
        }
        co_return redis::ok;
    }

    void answer(std::string reply)
    {
        auto const mine = std::make_shared<pending>();
        mine->changes = !pending_.empty() && pending_.back()->changes;
        mine->replies.push_back(std::move(reply));
        pending_.push_back(mine);
        write();
    }

    void write()
    {
        for (; !pending_.empty() && pending_.front()->missing == 0; pending_.pop_front()) {
            auto const& first = *pending_.front();
            output_ += join(first.join, first.replies, first.changes);
        }
        progress_.cancel();
        if (writing_ || output_.empty())
            return;
        writing_ = true;
        sending_ = std::exchange(output_, {});
        asio::async_write(socket_, asio::buffer(sending_),
                          [self = shared_from_this()](boost::system::error_code, std::size_t) {
                              self->writing_ = false;
                              std::string().swap(self->sending_); // It may be large.
                              self->write();
                          });
    }

    asio::awaitable<void> some_progress()
    {
        progress_.expires_at(asio::steady_timer::time_point::max());
        co_await progress_.async_wait(asio::as_tuple(asio::use_awaitable));
    }

    asio::ip::tcp::socket socket_;
    asio::steady_timer progress_; ///< Cancelled when something was answered.
    node& node_;
    std::deque<std::shared_ptr<pending>> pending_; ///< In the order of the requests.
    std::set<std::string> changing_;               ///< The keys of the changes among those.
    std::string output_, sending_;
    bool writing_ = false;
    bool quits_ = false; ///< Requests after QUIT are dropped.
    std::optional<multi> multi_;
    std::vector<redis::request> watched_; ///< As node::execute takes them.
};

} // namespace store

#endif
