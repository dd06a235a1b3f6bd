// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TRANSACTION_TRANSACTIONS_HPP
#define PERDURE_TRANSACTION_TRANSACTIONS_HPP

#include <perdure/durable/detail/wait_for_space.hpp>
#include <perdure/durable/durable.hpp>
#include <perdure/fwd.hpp>
#include <perdure/transaction/commit_log.hpp>
#include <perdure/transaction/detail/decision_store.hpp>
#include <perdure/transaction/detail/transaction_engine.hpp>
#include <perdure/transaction/options.hpp>
#include <perdure/transaction/participant.hpp>
#include <perdure/world/any_world.hpp>
#include <perdure/world/detail/ask.hpp>
#include <perdure/world/detail/owned_engine.hpp>
#include <perdure/world/detail/world_edge.hpp>

#include <boost/asio/async_result.hpp>
#include <boost/asio/deferred.hpp>

#include <concepts>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace perdure {

/** Changes of several states that happen everywhere or nowhere, whatever crashes: two-phase commit.
 *
 *      perdure::transactions money(io, {.directory = "transactions"});
 *      money.add("a", bank_a);                                            // see transactional
 *      money.add("b", bank_b);
 *      co_await money.async_open();                                       // ends what a crash left in doubt
 *      auto const result = co_await money.async_commit("order-17", bank_a.change(-5), bank_b.change(5));
 *      if (!result) std::cout << result << '\n';                          // aborted, since a refused
 *
 *  @par Cost           a committed transaction waits for three syncs, one after the other: promises, decision, changes. Those that are under way together
 *                      share them. Participants on one loop write in turn, unless each has an executor for its files: `system_world(io, pool.get_executor())`.
 *  @par Blocking       what a participant has promised stays held until it hears the decision, so until this directory is open again after a crash.
 *  @par Thread safety  Distinct objects: safe. One object: use it from its executor; on a loop with several threads give it a strand.
 *  @par Source         Mohan, Lindsay, Obermarck, "Transaction Management in the R* Distributed Database Management System", 1986: presumed abort.
 *
 *  Destroying it leaves what is under way in doubt until the next opening. Object and loop may be destroyed in any order.
 */
template <class World>
class basic_transactions {
    using engine = detail::transaction_engine;

public:
    using executor_type = typename detail::executor_of_world<World>::type;

    /// Touches nothing. @throws std::invalid_argument naming field, value and rule.
    template <world_source<World> Source>
    basic_transactions(Source&& source, transaction_options options)
        : engine_(make(detail::erase_source<World>(std::forward<Source>(source)), options))
    {
    }

    executor_type get_executor() const noexcept
    {
        return detail::unerased<executor_type>(engine_->executor());
    }

    /** Names a participant, before opening: it is found by that name after a crash.
     *
     *  It has to live longer than this object. @throws std::invalid_argument if there is one of this name.
     */
    void add(std::string name, transaction_participant& participant)
    {
        engine_->add(std::move(name), participant);
    }

    /** Reads what was decided, and ends what is in doubt. Once, when the participants are open.
     *
     *  @par Completion signature  void(error_code, transaction_report)
     *  @par Errors                as basic_durable::async_open. A participant that is silent is none: the report names it.
     */
    template <
        asio::completion_token_for<void(error_code, transaction_report)> Token = asio::deferred_t>
    [[nodiscard]] auto async_open(Token&& token = {})
    {
        return detail::ask<transaction_report>(
            engine_, [](engine& e, auto who) { e.open(std::move(who)); },
            std::forward<Token>(token));
    }

    /** Makes all these changes or none. Several of one participant are made in their order.
     *
     *  @param id      makes it happen once: for an id that was committed this completes at once, so it may be tried again after an error or a crash. One that was
     *                 aborted begins anew. While it is under way, this waits for it, whatever the parts.
     *  @returns       a deferred operation
     *  @par Completion signature  void(error_code, transaction_result). It completes when the participants know, or were silent for too long.
     *  @par Errors    errc::closed, asio::error::invalid_argument (a participant was not added): it had no effect. What the disk reported: whether it is
     *                 committed shows the next opening of a new object, and this one takes no more. The same of a single participant's disk.
     */
    template <std::same_as<transaction_part>... Parts>
    [[nodiscard]] auto async_commit(std::string id, Parts... parts)
    {
        return async_commit(std::move(id), std::vector<transaction_part>{std::move(parts)...});
    }
    /// The same.
    [[nodiscard]] auto async_commit(std::string id, std::vector<transaction_part> parts)
    {
        return detail::ask<transaction_result>(
            engine_,
            [id = std::move(id), parts = std::move(parts)](engine& e, auto who) mutable {
                e.commit(std::move(id), parts, std::move(who));
            },
            asio::deferred);
    }

    /** Asks all participants what is in doubt, and tells them the decisions: when one that was silent is back, or now and then.
     *
     *  @par Completion signature  void(error_code, transaction_report)
     */
    template <
        asio::completion_token_for<void(error_code, transaction_report)> Token = asio::deferred_t>
    [[nodiscard]] auto async_settle(Token&& token = {})
    {
        return detail::ask<transaction_report>(
            engine_, [](engine& e, auto who) { e.settle(std::move(who)); },
            std::forward<Token>(token));
    }

    /** Takes no more transactions, and closes the log, even after a disk error. Those under way are settled by the next opening.
     *
     *  @par Completion signature  void(error_code)
     */
    template <asio::completion_token_for<void(error_code)> Token = asio::deferred_t>
    [[nodiscard]] auto async_close(Token&& token = {})
    {
        return detail::ask<>(
            engine_, [](engine& e, auto who) { e.close(std::move(who)); },
            std::forward<Token>(token));
    }

    /// Committed transactions that some participant may not know of, by their keys, with the names of their participants.
    std::map<std::string, std::vector<std::string>> const& untold() const
    {
        return engine_->untold();
    }

    /// How its transactions ended, and how many are under way.
    transaction_counters counters() const noexcept { return engine_->counters(); }

protected:
    friend struct detail::transaction_access;

    /// For those that decide elsewhere.
    explicit basic_transactions(std::shared_ptr<engine> e) : engine_(std::move(e)) {}

    std::shared_ptr<engine> const& inside() const noexcept { return engine_; }

private:
    static std::shared_ptr<engine> make(any_world const& world, transaction_options const& options)
    {
        using store = basic_durable<commit_log, commit_command, any_world>;
        auto storage = options.storage;
        storage.directory = options.directory;
        if (storage.type.empty())
            storage.type = detail::decisions_type;
        detail::wait_for_space(storage, "transactions"); // A decision is not lost.
        return std::make_shared<engine>(
            world, options,
            std::make_unique<detail::decisions_in<store, false>>(world, std::move(storage)));
    }

    detail::owned_engine<engine> engine_;
};

} // namespace perdure

#if !defined(PERDURE_SEPARATE_COMPILATION)
#include <perdure/world/detail/make_system_world.hpp>
#endif

#endif
