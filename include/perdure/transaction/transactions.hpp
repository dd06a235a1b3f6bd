// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TRANSACTION_TRANSACTIONS_HPP
#define PERDURE_TRANSACTION_TRANSACTIONS_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/durable/detail/log/wait_for_space.hpp>
#include <perdure/durable/durable.hpp>
#include <perdure/fwd.hpp>
#include <perdure/transaction/commit_log.hpp>
#include <perdure/transaction/detail/decision_store.hpp>
#include <perdure/transaction/detail/transaction_engine.hpp>
#include <perdure/transaction/options.hpp>
#include <perdure/transaction/participant.hpp>
#include <perdure/world/detail/any_world.hpp>
#include <perdure/world/detail/ask.hpp>
#include <perdure/world/detail/cancellation_relay.hpp>
#include <perdure/world/detail/initiation.hpp>
#include <perdure/world/detail/last_token.hpp>
#include <perdure/world/detail/owned_engine.hpp>
#include <perdure/world/detail/world_edge.hpp>

#include <boost/asio/async_result.hpp>
#include <boost/asio/deferred.hpp>

#include <concepts>
#include <cstddef>
#include <map>
#include <memory>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace perdure {

/** Changes of several states that happen everywhere or nowhere, whatever crashes: two-phase commit.
 *
 *      perdure::transactions money(io, {.directory = "transactions"});
 *      money.add("a", bank_a);                                            // see transactional
 *      money.add("b", bank_b);
 *      co_await money.async_open();                                       // resolves in-doubt transactions
 *      auto const result = co_await money.async_commit("order-17", bank_a.change(-5), bank_b.change(5));
 *      if (!result) std::cout << result << '\n';                          // aborted, since a refused
 *
 *  @par Cost           a committed transaction waits for three syncs, one after the other: prepare,
 *                      decision, commit. Concurrent transactions share them. Participants on one
 *                      loop write in turn, unless each has an executor for its files:
 *                      `system_world(io, pool.get_executor())`.
 *  @par Blocking       a participant holds a prepared change until it hears the decision. After a
 *                      crash, that lasts until this directory is open again.
 *  @par Thread safety  async_ functions: any thread. All others, and destruction: on its executor, which
 *                      must be a strand if several threads run the loop.
 *  @par Source         Mohan, Lindsay, Obermarck, "Transaction Management in the R* Distributed
 *                      Database Management System", 1986: presumed abort.
 *
 *  Destroying it leaves running transactions in doubt until the next opening. Object and loop may
 *  be destroyed in any order.
 */
template <class World>
class basic_transactions {
    using engine = detail::transaction_engine;

public:
    using executor_type = typename detail::executor_of_world<World>::type;

    /// Does no I/O. @throws std::invalid_argument naming field, value and rule.
    template <world_source<World> Source>
    basic_transactions(Source&& source, transaction_options options)
        : engine_(make(detail::erase_source<World>(std::forward<Source>(source)), options))
    {
    }

    executor_type get_executor() const noexcept
    {
        return detail::unerased<executor_type>(engine_.shared()->executor());
    }

    /** Names a participant, before opening: it is found by that name after a crash.
     *
     *  It must outlive this object. @throws std::invalid_argument if there is one of this name.
     */
    void add(std::string const& name, transaction_participant& participant)
    {
        engine_->add(name, participant);
    }

    /** Reads the decisions, and resolves the transactions that are in doubt. Call it once, when the
     *  participants are open.
     *
     *  @par Completion signature        void(error_code, transaction_report)
     *  @par Errors                      as basic_durable::async_open. errc::log_failed: its own log
     *                                   failed while it wrote; open a new object. A silent
     *                                   participant is no error: the report names it.
     *  @par Per-operation cancellation  terminal, partial, total: the wait ends with
     *                                   `operation_aborted`, and the opening continues.
     */
    template <
        asio::completion_token_for<void(error_code, transaction_report)> Token = asio::deferred_t>
    [[nodiscard]] auto async_open(Token&& token = {})
    {
        return ask<transaction_report>([](engine& e, auto who) { e.open(std::move(who)); },
                                       std::forward<Token>(token));
    }

    /** Makes all these changes or none. The changes of one participant are made in their order.
     *
     *  @param id      the idempotency key. For an id that was committed, this completes at once, so
     *                 you can retry after an error or a crash. An id that was aborted begins anew.
     *                 If a transaction with this id is running, this call waits for it. A repetition
     *                 must have the same parts, or none: see the concept `prepares`. For your own
     *                 transaction_participant, only its name and the number of changes are compared.
     *  @returns       a deferred operation
     *  @par Completion signature        void(error_code, transaction_result). It completes when the
     *                                   participants know, or were silent for too long.
     *  @par Errors                      errc::closed, asio::error::invalid_argument (a participant
     *                                   was not added), errc::key_reused (the id was committed with
     *                                   other changes): it had no effect. The disk's errors: the
     *                                   outcome is unknown until a new object is opened, and this
     *                                   object accepts no more transactions. A disk error of a
     *                                   transaction's only participant also leaves the outcome
     *                                   unknown until then. errc::timed_out, errc::wrong_log: the
     *                                   outcome is unknown, because a participant that may have
     *                                   made the change alone is silent, or has another disk, or
     *                                   because another try of this id aborted during the call.
     *                                   errc::acknowledged_data_lost: the outcome is unknown,
     *                                   because a try of this id is in transaction_report::lost.
     *  @par Per-operation cancellation  terminal, partial, total: the wait ends with
     *                                   `operation_aborted`. The transaction continues and may
     *                                   commit, so ignore the result. Repeating the call with the
     *                                   same id is safe. A call that waits for a running
     *                                   transaction with the same id cannot be cancelled.
     */
    template <std::same_as<transaction_part>... Parts>
    [[nodiscard]] auto async_commit(std::string id, Parts... parts)
    {
        return async_commit(std::move(id), std::vector<transaction_part>{std::move(parts)...});
    }
    /// The same with a completion token after the parts.
    template <class... Args>
        requires detail::last_is_token<void(error_code, transaction_result), Args...> &&
                 ((std::size_t{std::same_as<std::decay_t<Args>, transaction_part>} + ... + 1) ==
                  sizeof...(Args))
    [[nodiscard]] auto async_commit(std::string id, Args&&... args)
    {
        return detail::start_with_last(
            [&]<class... Values>(Values&&... values) {
                return this->async_commit(std::move(id), std::forward<Values>(values)...);
            },
            std::forward<Args>(args)...);
    }
    /// The same, with the parts in a vector.
    template <
        asio::completion_token_for<void(error_code, transaction_result)> Token = asio::deferred_t>
    [[nodiscard]] auto async_commit(std::string id, std::vector<transaction_part> parts,
                                    Token&& token = {})
    {
        return ask<transaction_result>(
            [id = std::move(id), parts = std::move(parts)](engine& e, auto who) mutable {
                e.commit(std::move(id), std::move(parts), std::move(who));
            },
            std::forward<Token>(token));
    }

    /** Asks all participants for their in-doubt transactions, and sends them the decisions. The
     *  coordinator also does this by itself, while the loop has other work. Call it to get the
     *  report, or to finish before the program ends.
     *
     *  @par Completion signature        void(error_code, transaction_report)
     *  @par Errors                      errc::closed, also after a commit has reported a disk error.
     *                                   errc::log_failed: its own log has failed, so commits stay
     *                                   in untold() until a new object is opened.
     *  @par Per-operation cancellation  terminal, partial, total: the wait ends with
     *                                   `operation_aborted`, and settling continues.
     */
    template <
        asio::completion_token_for<void(error_code, transaction_report)> Token = asio::deferred_t>
    [[nodiscard]] auto async_settle(Token&& token = {})
    {
        return ask<transaction_report>([](engine& e, auto const& who) { e.settle(who); },
                                       std::forward<Token>(token));
    }

    /** Declares that a participant's earlier disk is gone for good, and settles with the disk that
     *  it has now. Commits that only the earlier disk had promised are forgotten, so read untold()
     *  first, and repair the data. Never call it unconditionally at the start.
     *
     *  @par Completion signature        void(error_code, transaction_report). If the report names
     *                                   the participant as silent, call it again.
     *  @par Errors                      errc::closed, asio::error::invalid_argument (no participant
     *                                   has this name): it had no effect. errc::log_failed: as
     *                                   async_settle.
     *  @par Per-operation cancellation  as async_settle.
     */
    template <
        asio::completion_token_for<void(error_code, transaction_report)> Token = asio::deferred_t>
    [[nodiscard]] auto async_accept_disk(std::string participant, Token&& token = {})
    {
        return ask<transaction_report>(
            [name = std::move(participant)](engine& e, auto who) {
                e.accept_disk(name, std::move(who));
            },
            std::forward<Token>(token));
    }

    /** Accepts no more transactions, and closes the log, even after a disk error. Running
     *  transactions end with `operation_aborted`, and the next opening settles them. An
     *  opening that is under way ends with `operation_aborted` too.
     *
     *  @par Completion signature        void(error_code)
     *  @par Per-operation cancellation  terminal, partial, total: the wait ends with
     *                                   `operation_aborted`, and closing continues.
     */
    template <asio::completion_token_for<void(error_code)> Token = asio::deferred_t>
    [[nodiscard]] auto async_close(Token&& token = {})
    {
        return detail::ask<>(
            engine_, [](engine& e, auto who) { e.close(std::move(who)); },
            std::forward<Token>(token));
    }

    /// The unacknowledged commits: committed transactions that some participant may not know of, by
    /// their keys, with the names of their participants.
    std::map<std::string, std::vector<std::string>> const& untold() const
    {
        return engine_->untold();
    }

    /// How its transactions ended, and how many are running.
    transaction_counters counters() const noexcept { return engine_->counters(); }

protected:
    friend struct detail::transaction_access;

    /// For derived classes that store their decisions elsewhere.
    explicit basic_transactions(std::shared_ptr<engine> e) : engine_(std::move(e)) {}

    std::shared_ptr<engine> const& inside() const noexcept { return engine_; }

private:
    // A contradiction is reported once, so the next report repeats those of a result that may be dropped.
    template <class Result, class F, class Token>
    auto ask(F f, Token&& token)
    {
        auto const start = [](auto handler, std::shared_ptr<engine> const& e, F call) {
            auto arrive = [weak = std::weak_ptr(e),
                           home = e->executor()](auto&& h, detail::caller_interest interest,
                                                 error_code ec, Result&& r) {
                if (interest == detail::caller_interest::withdrawn && !r.contradicted.empty())
                    detail::dispatch_to(home, [weak, names = r.contradicted] {
                        if (auto const alive = weak.lock())
                            alive->report_again(names);
                    });
                std::forward<decltype(h)>(h)(error_code(ec), std::move(r));
            };
            detail::ask<Result>(e, std::move(call),
                                detail::with_interest(std::move(handler), std::move(arrive)));
        };
        return asio::async_initiate<Token, void(error_code, Result)>(
            detail::initiation(engine_.shared(), start), token, std::move(f));
    }

    static std::shared_ptr<engine> make(detail::any_world const& world,
                                        transaction_options const& options)
    {
        auto storage = options.storage;
        storage.directory = options.directory;
        if (storage.type.empty())
            storage.type = detail::decisions_type;
        detail::wait_for_space(storage, "transactions"); // A full disk must not lose a decision.
        auto state = detail::make_durable_engine(
            world, storage, detail::types_of<commit_log, commit_command, detail::decision_codec>());
        return std::make_shared<engine>(
            world, options, std::make_unique<detail::decision_store>(std::move(state), false));
    }

    detail::owned_engine<engine> engine_;
};

} // namespace perdure

#if !defined(PERDURE_SEPARATE_COMPILATION)
#include <perdure/world/detail/make_system_world.hpp>
#endif

#include <perdure/detail/restore_qt_macros.hpp>

#endif
