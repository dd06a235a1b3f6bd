// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_STANDBY_HPP
#define PERDURE_STANDBY_STANDBY_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/durable/detail/change_watch.hpp>
#include <perdure/durable/durable.hpp>
#include <perdure/fwd.hpp>
#include <perdure/replicated/coordination_lease.hpp>
#include <perdure/standby/detail/standby_engine.hpp>
#include <perdure/standby/options.hpp>
#include <perdure/standby/report.hpp>
#include <perdure/world/detail/ask.hpp>
#include <perdure/world/detail/owned_engine.hpp>
#include <perdure/world/detail/world_edge.hpp>

#include <boost/asio/async_result.hpp>
#include <boost/asio/deferred.hpp>

#include <cstdint>
#include <memory>
#include <optional>
#include <utility>

namespace perdure {

/** A copy of another machine's durable state, which can take its place.
 *
 *      perdure::standby<counter, long> copy(io, {.directory = "counter", .primary = "10.0.0.1:7001",
 *          .network = {.security = perdure::secret("orders.secret")}});
 *      co_await copy.async_open();          // catches up while the primary works
 *      co_await copy.async_promote();       // from now on it takes commands
 *      co_await copy->async_execute(5);
 *
 *  It follows a durable state that has a basic_primary. Until it is promoted it answers queries,
 *  and refuses commands with errc::read_only.
 *
 *  @par Promotion      is done by an operator, or by the holder of a coordination's lease. Only the
 *                      newest primary's commands count: standbys refuse older ones, so a primary
 *                      that was cut off or frozen gets errc::deposed. With standbys::one and
 *                      several standbys, stop the primary first, and promote the most complete one:
 *                      see standby_status::last_epoch.
 *  @par Return         A machine that was primary follows in its own directory. Its commands that
 *                      the new primary lacks are put aside, and reported with their positions.
 *  @par Memory         as a durable state, and peer_link_options::unread_bytes_max.
 *  @par Thread safety  async_ functions: any thread. All others, and destruction: on its executor, which
 *                      must be a strand if several threads run the loop.
 *
 *  Destroying it ends its operations with `operation_aborted`. Object and loop may be destroyed in
 *  any order.
 */
template <class State, class Command, class World, class Codec>
class basic_standby {
    using engine = detail::standby_engine;

public:
    using executor_type = typename detail::executor_of_world<World>::type;
    using durable_type = basic_durable<State, Command, World, Codec>; ///< The type of the copy.

    /// Does no I/O. @throws std::invalid_argument naming field, value and rule.
    template <world_source<World> Source>
    basic_standby(Source&& source, standby_options options)
        : engine_(detail::make_standby_engine(
              detail::erase_source<World>(source).with(detail::streams_of<World>(source)), options,
              detail::types_of<State, Command, Codec>()))
    {
    }

    /// The same for a state that `make` constructs: see state_factory.
    template <world_source<World> Source, state_factory<State> Factory>
    basic_standby(Source&& source, standby_options options, Factory make)
        : engine_(detail::make_standby_engine(
              detail::erase_source<World>(source).with(detail::streams_of<World>(source)), options,
              detail::types_of<State, Command, Codec>(std::move(make))))
    {
    }

    executor_type get_executor() const noexcept
    {
        return detail::unerased<executor_type>(engine_.shared()->executor());
    }

    /** Opens the local copy, and catches up with the primary. Call it once.
     *
     *  If the primary does not answer in time, an existing copy opens anyway, and can be promoted.
     *  It follows as soon as the primary is back.
     *
     *  @par Completion signature        void(error_code, standby_report)
     *  @par Errors                      as basic_durable::async_open. wrong_log: the directory
     *                                   holds another state. duplicate_member: the primary knows
     *                                   another disk by this id. The disk's errors. The report
     *                                   says where.
     *  @par Per-operation cancellation  terminal, partial, total: the wait ends, and the opening
     *                                   continues.
     *  @par Executor                    the handler's associated executor, else get_executor();
     *                                   never inline.
     */
    template <asio::completion_token_for<void(error_code, standby_report)> Token = asio::deferred_t>
    [[nodiscard]] auto async_open(Token&& token = {})
    {
        return detail::ask<standby_report>(
            engine_, [](engine& e, auto who) { e.open(std::move(who)); },
            std::forward<Token>(token));
    }

    /** Makes it a primary, whose epoch is on disk before this completes. From then on it takes
     *  commands.
     *
     *  The epoch's number is one higher than the highest that is known here. It then calls
     *  standby_options::primary until that machine has heard of the promotion.
     *
     *  Give it its own standbys with a basic_primary: `perdure::primary lead(io, *copy, options)`.
     *
     *  @par Completion signature        void(error_code, primary_epoch)
     *  @par Errors                      overloaded: it has no state that could be used, or is
     *                                   changing it; try again later. stale_epoch: the lease is
     *                                   older than a promotion that is known here. closed: it is
     *                                   not open, or was promoted. duplicate_member: it was turned
     *                                   away, and has not caught up since. The disk's errors. After an
     *                                   error it follows as before. The disk may keep the epoch
     *                                   until the primary has answered again.
     *  @par Per-operation cancellation  terminal, partial, total: the wait ends; it may be
     *                                   promoted.
     */
    template <asio::completion_token_for<void(error_code, primary_epoch)> Token = asio::deferred_t>
    [[nodiscard]] auto async_promote(Token&& token = {})
    {
        return promote(0, false, std::forward<Token>(token));
    }
    /// The same with an explicit epoch number. It must be higher than that of every earlier
    /// promotion, even of those that this machine has not heard of. This form also promotes a
    /// standby that was turned away, which may lose acknowledged commands.
    template <asio::completion_token_for<void(error_code, primary_epoch)> Token = asio::deferred_t>
    [[nodiscard]] auto async_promote(std::uint64_t number, Token&& token = {})
    {
        return promote(number, number != 0, std::forward<Token>(token));
    }
    /// The same with the epoch of a held lease. Give that lease to the basic_primary too.
    template <asio::completion_token_for<void(error_code, primary_epoch)> Token = asio::deferred_t>
    [[nodiscard]] auto async_promote(coordination_lease const& lease, Token&& token = {})
    {
        return promote(lease.epoch(), false, std::forward<Token>(token));
    }

    /** Completes when the copy has applied the command at a position. To read your own writes, pass
     *  the primary's `total.applied()` from after the command. After an opening, it waits until
     *  the primary has answered, because the copy may have another command at that position.
     *
     *  @par Completion signature        void(error_code)
     *  @par Errors                      closed. stale_epoch: the copy was promoted without the command.
     *                                   The error that has stopped this standby before it got the command.
     *  @par Per-operation cancellation  terminal, partial, total: the wait ends.
     */
    template <asio::completion_token_for<void(error_code)> Token = asio::deferred_t>
    [[nodiscard]] auto async_reach(position at, Token&& token = {})
    {
        return detail::ask<>(
            engine_, [at](engine& e, auto who) { e.reach(at, std::move(who)); },
            std::forward<Token>(token));
    }

    /** Watches the copy, as basic_kept_state::async_changed does. Pass the last result, or 0 at
     *  first.
     *
     *  Unlike `copy->async_changed`, it continues when the standby replaces its copy, which counts as
     *  a change. It continues after a promotion too. A new copy may have fewer commands, but the
     *  result always grows. So it may exceed the copy's position, and is valid only for this object.
     *
     *  @par Completion signature        void(error_code, position)
     *  @par Errors                      closed, or the error that has stopped this standby. After a
     *                                   promotion, as basic_kept_state::async_changed.
     *  @par Per-operation cancellation  terminal, partial, total: the wait ends, and loses nothing.
     */
    template <asio::completion_token_for<void(error_code, position)> Token = asio::deferred_t>
    [[nodiscard]] auto async_changed(position since, Token&& token = {})
    {
        return detail::wait_for_change(engine_.shared(), since, std::forward<Token>(token));
    }

    /** Stops following, and closes its log, so that the next opening is quick.
     *
     *  @par Completion signature        void(error_code)
     *  @par Per-operation cancellation  terminal, partial, total: the wait ends.
     */
    template <asio::completion_token_for<void(error_code)> Token = asio::deferred_t>
    [[nodiscard]] auto async_close(Token&& token = {})
    {
        return detail::ask<>(
            engine_, [](engine& e, auto who) { e.close(std::move(who)); },
            std::forward<Token>(token));
    }

    /** The durable state, for queries, and for commands after a promotion.
     *
     *  While the standby follows, keep no reference to it or to its state() across a turn of the
     *  loop. It is reopened when it must take a newer copy.
     */
    durable_type& operator*() const
    {
        if (!copy_ || detail::durable_access::engine(*copy_) != engine_->copy()) {
            engine_->copy()->starts = engine_->starts;
            copy_.emplace(detail::durable_access::around<durable_type>(engine_->copy()));
        }
        return *copy_;
    }
    durable_type* operator->() const { return &**this; }

    /// Whether it follows, its progress and staleness, or why it does not follow.
    standby_status status() const { return engine_->status(); }

private:
    template <class Token>
    auto promote(std::uint64_t number, bool is_forced, Token&& token)
    {
        return detail::ask<primary_epoch>(
            engine_,
            [number, is_forced](engine& e, auto who) {
                e.promote(number, is_forced, std::move(who));
            },
            std::forward<Token>(token));
    }

    mutable std::optional<durable_type> copy_;
    detail::owned_engine<engine> engine_;
};

} // namespace perdure

#if !defined(PERDURE_SEPARATE_COMPILATION)
#include <perdure/standby/detail/make_standby_engines.hpp>
#include <perdure/world/detail/make_system_world.hpp>
#endif

#include <perdure/detail/restore_qt_macros.hpp>

#endif
