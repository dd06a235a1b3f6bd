// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef STORE_TRANSACTIONS_HPP
#define STORE_TRANSACTIONS_HPP

#include "commands.hpp"
#include "redis.hpp"
#include "shard.hpp"
#include <perdure/replicated/options.hpp>
#include <perdure/transaction/replicated_transactions.hpp>
#include <perdure/world/system_world.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/as_tuple.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>

#include <any>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <exception>
#include <functional>
#include <iostream>
#include <map>
#include <memory>
#include <random>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

namespace store {

namespace asio = boost::asio;

/// Asks a shard, wherever it is.
using ask_function =
    std::function<asio::awaitable<std::string>(std::size_t shard, redis::request, bool changes)>;

/// A shard as a participant of transactions.
class shard_in_transactions final : public perdure::transaction_participant {
public:
    /// The shard's part of a transaction.
    struct part {
        redis::request work{};                ///< As redis::pack has it.
        std::shared_ptr<std::string> reply{}; ///< To PREPARE.
    };

    shard_in_transactions(asio::any_io_executor on, std::size_t shard, ask_function ask)
        : executor_(std::move(on)), shard_(shard), ask_(std::move(ask))
    {
    }

    void prepare(std::string const& key, std::vector<std::any> changes,
                 std::function<void(perdure::error_code, perdure::vote)> voted) override
    {
        auto p = std::any_cast<part>(std::move(changes.front()));
        p.work.insert(p.work.begin(), {"PREPARE", key});
        ask(std::move(p.work), true, [reply = p.reply, voted = std::move(voted)](std::string text) {
            bool const unknown = text.starts_with("-UNKNOWN");
            *reply = std::move(text);
            voted(unknown ? perdure::errc::timed_out : perdure::error_code(),
                  shard::promises(*reply) ? perdure::vote::yes : perdure::vote::no);
        });
    }
    void decide(std::string const& key, bool commit,
                std::function<void(perdure::error_code, bool)> done) override
    {
        ask({commit ? "COMMIT" : "ABORT", key}, true,
            [done = std::move(done)](std::string const& text) {
                done(text == redis::ok ? perdure::error_code() : perdure::errc::timed_out, true);
            });
    }
    void in_doubt(std::function<void(perdure::error_code, std::vector<std::string>)> told) override
    {
        ask({"PROMISED"}, false, [told = std::move(told)](std::string const& text) {
            std::istringstream in(text);
            std::string line;
            std::vector<std::string> keys;
            for (std::getline(in, line); std::getline(in, line) && line != "\r";)
                keys.push_back(line);
            told(text.starts_with('$') ? perdure::error_code() : perdure::errc::timed_out,
                 std::move(keys));
        });
    }

private:
    template <class F>
    void ask(redis::request words, bool changes, F f)
    {
        asio::co_spawn(executor_, ask_(shard_, std::move(words), changes),
                       // NOLINTNEXTLINE(performance-unnecessary-value-param): it is moved
                       [f = std::move(f)](std::exception_ptr const&, std::string text) {
                           f(std::move(text));
                       });
    }

    asio::any_io_executor executor_;
    std::size_t shard_;
    ask_function ask_;
};

/** Requests of several shards that take effect together, or none of them.
 *
 * The shards prepare their parts, and then a group of all nodes decides. So if a node is lost, the
 * others finish its transactions.
 */
class transactions {
public:
    /// Each shard's requests or replies, packed by redis::pack.
    using parts = std::map<std::size_t, redis::request>;
    using replies = std::map<std::size_t, std::string>;

    transactions(asio::any_io_executor const& on, perdure::replicated_options group,
                 std::size_t shard_count, ask_function const& ask)
        : ask_(ask), decided_(on, std::move(group), {.silence_max = std::chrono::seconds(2)})
    {
        for (std::size_t s = 0; s != shard_count; ++s)
            decided_.add("shard " + std::to_string(s), shards_.emplace_back(on, s, ask));
    }

    /// The opening completes when a majority of nodes is up. Until then, transactions of several
    /// shards are refused.
    void open()
    {
        decided_.async_open([](perdure::error_code ec, perdure::transaction_report const& report) {
            if (ec && ec != asio::error::operation_aborted)
                std::cerr << "transactions cannot be opened: " << report << '\n';
        });
    }
    asio::awaitable<void> close()
    {
        co_await decided_.async_close(asio::as_tuple(asio::use_awaitable));
    }

    /// For its members.
    auto& group() const noexcept { return decided_.group(); }

    /// Finds out which of two answers is right, for a read of a key that a transaction has locked.
    template <class F>
    void choose(shard::answer a, F f) const
    {
        std::string id(perdure::commit_log::id_of(a.transaction));
        group().async_query(
            [id = std::move(id)](perdure::commit_log const& log) { return log.committed(id); },
            [a = std::move(a), f = std::move(f)](perdure::error_code ec, bool committed) {
                f(ec, committed ? a.if_committed : a.text);
            });
    }

    /** Tries again for some seconds if other transactions use the same keys.
     *
     *  @returns the reply for the client if nothing was done or the outcome is unknown; otherwise nothing
     */
    asio::awaitable<std::string> execute(parts all, replies& got)
    {
        if (all.empty())
            co_return "";
        using clock = std::chrono::steady_clock;
        asio::steady_timer pause(co_await asio::this_coro::executor);
        for (auto const end = clock::now() + std::chrono::seconds(5);;) {
            std::string failed;
            if (all.size() == 1)
                failed = co_await alone(*all.begin(), got);
            else
                failed = co_await together(all, got);
            if (failed.empty() || failed == shard::changed || failed.starts_with("-UNKNOWN") ||
                clock::now() > end)
                co_return failed;
            pause.expires_after(std::chrono::milliseconds(random_() % 20));
            co_await pause.async_wait(asio::as_tuple(asio::use_awaitable));
        }
    }

private:
    /// A single shard needs no coordinator.
    asio::awaitable<std::string> alone(parts::value_type const& all, replies& got)
    {
        redis::request words{"PREPARE", ""};
        words.insert(words.end(), all.second.begin(), all.second.end());
        auto& reply = got[all.first];
        reply = co_await ask_(all.first, std::move(words), true);
        co_return shard::promises(reply) ? "" : reply;
    }

    asio::awaitable<std::string> together(parts const& all, replies& got)
    {
        auto const promised = std::make_shared<replies>(); // Some may come late.
        std::vector<perdure::transaction_part> todo;
        for (auto const& [s, work] : all)
            todo.emplace_back(shards_[s], std::any(shard_in_transactions::part{
                                              work, {promised, &(*promised)[s]}}));
        auto const id = std::to_string(random_()) + "-" + std::to_string(random_());
        auto const ended = co_await decided_.async_commit(id, std::move(todo))(
            asio::as_tuple(asio::use_awaitable));
        auto const& [ec, result] = ended;
        got = *promised;
        if (ec) // After other errors it may have committed, so it must not run again with a new id.
            co_return error_of(ec == perdure::errc::closed ? ec : perdure::errc::timed_out);
        if (result)
            co_return "";
        for (auto const& [s, reply] : got)
            if (reply == shard::changed || reply == shard::held)
                co_return reply;
        co_return error_of(perdure::errc::unavailable);
    }

    ask_function ask_;
    std::deque<shard_in_transactions> shards_;
    perdure::replicated_transactions decided_;
    std::random_device random_;
};

} // namespace store

#endif
