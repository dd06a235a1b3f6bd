// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TRANSACTION_TRANSACTIONAL_HPP
#define PERDURE_TRANSACTION_TRANSACTIONAL_HPP

#include <perdure/bytes/hash.hpp>
#include <perdure/durable/detail/commands/command_fingerprint.hpp>
#include <perdure/durable/detail/commands/made_command.hpp>
#include <perdure/durable/detail/log/command_log.hpp>
#include <perdure/durable/durable.hpp>
#include <perdure/fwd.hpp>
#include <perdure/snapshot/portable_oarchive.hpp>
#include <perdure/transaction/commit_log.hpp>
#include <perdure/transaction/participant.hpp>
#include <perdure/transaction/prepared_state.hpp>
#include <perdure/world/detail/last_token.hpp>

#include <any>
#include <concepts>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <utility>
#include <vector>

namespace perdure {

namespace detail {

/// A state, kept by Store, whose changes can be part of transactions: see basic_transactional.
template <class State, class Change, class Store>
class state_in_transactions : public transaction_participant {
    using kept = prepared_state<State, Change>;
    using command = prepared_command<Change>;
    using did = typename command::kind;

public:
    using executor_type = typename Store::executor_type;

    /// As its store.
    template <class Source, class Options>
        requires std::constructible_from<Store, Source, Options>
    state_in_transactions(Source&& source, Options options)
        : store_(std::forward<Source>(source), std::move(options))
    {
    }

    executor_type get_executor() const noexcept { return store_.get_executor(); }

    /// As async_open of its store. Call it before the transactions are opened.
    template <class Token = asio::deferred_t>
    [[nodiscard]] auto async_open(Token&& token = {})
    {
        return store_.async_open(std::forward<Token>(token));
    }
    /// As async_close of its store. Call it after the transactions are closed.
    template <asio::completion_token_for<void(error_code)> Token = asio::deferred_t>
    [[nodiscard]] auto async_close(Token&& token = {})
    {
        return store_.async_close(std::forward<Token>(token));
    }

    /// `Change{args...}`, or one of its alternatives, as a part of a transaction: `a.change(-5)`, `bank.change<withdrawal>("ann", 5)`.
    template <class Made = Change, class... Args>
        requires detail::braces_make<Made, Change, Args...>
    [[nodiscard]] transaction_part change(Args&&... args)
    {
        return {*this, std::any(detail::make_command<Change, Made>(std::forward<Args>(args)...))};
    }

    /** Makes a change of this state alone, with one record instead of three. It is
     *  `Change{args...}`, or one of its alternatives.
     *
     *  @returns  a deferred operation
     *  @par Completion signature        void(error_code, bool): whether it was made
     *  @par Errors                      as async_execute of its store
     *  @par Per-operation cancellation  none, as for every command.
     */
    template <class Made = Change, class... Args>
        requires detail::braces_make<Made, Change, Args...>
    [[nodiscard]] auto async_change(Args&&... args)
    {
        return store_.async_execute(command{
            did::at_once, {}, {detail::make_command<Change, Made>(std::forward<Args>(args)...)}});
    }
    /// The same with a completion token last.
    template <class Made = Change, class... Args>
        requires detail::fields_and_token<Made, Change, void(error_code, bool), Args...>
    [[nodiscard]] auto async_change(Args&&... args)
    {
        return detail::start_with_last(
            [&]<class... Values>(Values&&... values) {
                return this->template async_change<Made>(std::forward<Values>(values)...);
            },
            std::forward<Args>(args)...);
    }

    /// The state, including the reservations of prepared changes. It throws as
    /// basic_kept_state::state does.
    State const& state() const { return store_.state().value(); }

    /// The prepared changes whose decision has not arrived, by the transactions' keys. This
    /// includes transactions that are still running.
    std::map<std::string, typename kept::prepared> const& in_doubt() const
    {
        return books().in_doubt();
    }
    /** Makes a heuristic decision, for when no coordinator will decide, for example because its
     *  directory is lost. If the real decision arrives and differs, the transaction's result says
     *  so, and the change stays in in_doubt() as doubt::contradicted.
     *
     *  @par Completion signature        void(error_code, bool): false: there was nothing to decide
     *  @par Per-operation cancellation  none, as for every command.
     */
    template <asio::completion_token_for<void(error_code, bool)> Token = asio::deferred_t>
    [[nodiscard]] auto async_force(std::string key, bool commit, Token&& token = {})
    {
        return store_.async_execute(
            command{commit ? did::force_commit : did::force_abort, std::move(key), {}},
            std::forward<Token>(token));
    }
    /// Removes a heuristic decision from in_doubt(). As async_force.
    template <asio::completion_token_for<void(error_code, bool)> Token = asio::deferred_t>
    [[nodiscard]] auto async_forget(std::string key, Token&& token = {})
    {
        return store_.async_execute(command{did::forget, std::move(key), {}},
                                    std::forward<Token>(token));
    }

protected:
    Store const& store() const noexcept { return store_; }

private:
    void prepare(std::string const& key, std::vector<std::any> changes,
                 std::function<void(error_code, vote)> voted) override
    {
        command c{commit_log::is_single(key) ? did::at_once : did::prepare, key, {}};
        for (auto& change : changes)
            c.changes.push_back(std::any_cast<Change&&>(std::move(change)));
        store_.async_execute(std::move(c), [voted = std::move(voted)](error_code ec, bool yes) {
            voted(ec, yes ? vote::yes : vote::no);
        });
    }
    void decide(std::string const& key, bool commit,
                std::function<void(error_code, bool)> done) override
    {
        store_.async_execute(command{commit ? did::commit : did::abort, key, {}}, std::move(done));
    }
    void in_doubt(std::function<void(error_code, std::vector<std::string>)> told) override
    {
        store_.async_query(
            [](kept const& state) {
                std::vector<std::string> keys;
                for (auto const& [key, promised] : state.in_doubt())
                    if (promised.is != doubt::contradicted)
                        keys.push_back(key);
                return keys;
            },
            std::move(told));
    }
    change_fingerprint fingerprint_of_change(std::any const& erased) const override
    {
        [[maybe_unused]] auto const& made = std::any_cast<Change const&>(erased);
        if constexpr (requires { requires !State::compares_commands; }) {
            return {};
        } else if constexpr (requires { State::fingerprint(made); }) {
            std::string const text = State::fingerprint(made);
            return {own_scheme, xxh3_64(text.data(), text.size())};
        } else {
            memory_sink sink;
            portable_oarchive archive(sink);
            archive << made;
            archive.flush();
            auto const sorted = context_of(sink).has_unordered ? sorted_bytes(made) : std::nullopt;
            auto const bytes = sorted ? std::span(*sorted) : sink.bytes();
            // Changes whose versions were never raised are comparable with those of all participants.
            return {sum_of_versions(raised_classes(archive)) + version_of<Change>() - 1U,
                    xxh3_64(bytes.data(), bytes.size())};
        }
    }
    std::uint64_t doubtful_refusals() const override
    {
        return books().surplus_.doubtful_refusals();
    }
    /// Use all but its value(). A throw can leave only that half changed, so this needs no rebuild.
    kept const& books() const
    {
        return static_cast<typed_state<kept> const&>(engine_of(store_)->state()).value;
    }

    friend struct transaction_access; // metrics.hpp
    Store store_;
};

} // namespace detail

/** A durable state whose changes can be part of transactions.
 *
 *      struct account {                                   // see prepares
 *          long cents = 0, held = 0;
 *          bool prepare(long by) { return by >= 0 || (cents - held + by >= 0 && (held -= by, true)); }
 *          void commit(long by) { abort(by), cents += by; }
 *          void abort(long by) { held += by < 0 ? by : 0; }
 *          void serialize(auto& archive, unsigned) { archive& cents& held; }
 *      };
 *      perdure::transactional<account, long> a(io, {.directory = "a"});
 *
 *  It must outlive the transactions that it was added to.
 *
 *  @tparam Change      the type of change that State prepares, or a std::variant of such types
 *  @par Thread safety  async_ functions: any thread. All others: on its executor, which is that
 *                      of its transactions.
 */
template <class State, class Change, class World>
class basic_transactional final
    : public detail::state_in_transactions<
          State, Change,
          basic_durable<prepared_state<State, Change>, prepared_command<Change>, World>> {
public:
    /// As basic_durable.
    template <world_source<World> Source>
    basic_transactional(Source&& source, durable_options options)
        : basic_transactional::state_in_transactions(std::forward<Source>(source),
                                                     std::move(options))
    {
    }

private:
    bool decides_alone() const override { return true; }
    std::uint64_t identity() const override
    {
        auto const id = detail::durable_access::engine(this->store())->host().metrics().log.id;
        return id.high ^ id.low;
    }
};

} // namespace perdure

#endif
