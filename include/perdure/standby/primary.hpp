// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_PRIMARY_HPP
#define PERDURE_STANDBY_PRIMARY_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/durable/durable.hpp>
#include <perdure/fwd.hpp>
#include <perdure/standby/detail/primary_engine.hpp>
#include <perdure/standby/options.hpp>
#include <perdure/standby/report.hpp>
#include <perdure/world/detail/ask.hpp>
#include <perdure/world/detail/owned_engine.hpp>
#include <perdure/world/detail/world_edge.hpp>

#include <boost/asio/async_result.hpp>
#include <boost/asio/deferred.hpp>

#include <memory>
#include <string>
#include <utility>

namespace perdure {

/** Replicates the commands of a durable state to standbys on other machines.
 *
 *      perdure::durable<counter, long> total(io, {.directory = "counter"});
 *      co_await total.async_open();
 *      perdure::primary lead(io, total, {.listen = "0.0.0.0:7001", .network = {.security = perdure::secret("orders.secret")}});
 *      co_await lead.async_open();
 *      co_await total.async_execute(5); // on this disk and on the standby's, then applied
 *
 *  Commands are given to the durable state as before. They are applied and acknowledged when as
 *  many standbys have them on their disks as wait_for() says. That never changes by itself: without
 *  these standbys commands wait, and new ones are refused after primary_options::refuse_after.
 *
 *  @par Deposed        When it hears of a later promotion, or its lease ends, commands fail with
 *                      errc::deposed: those in flight may have taken effect there, those given
 *                      later have none. Queries fail too. Destroy it with the durable state, and
 *                      follow the new primary with a basic_standby in the same directory.
 *  @par Restart        The epoch continues: reopen the durable state and this object. A machine
 *                      that follows another one, or has heard of its promotion, is refused with
 *                      errc::stale_epoch: promote it.
 *  @par Memory         primary_options::kept_bytes_max, and for each standby sent_bytes_max.
 *  @par Thread safety  async_ functions: any thread. All others: on its executor, which is that
 *                      of the durable state.
 *
 *  Destroying it leaves the durable state open, which refuses commands from then on. Both and the
 *  loop may be destroyed in any order.
 */
template <class World>
class basic_primary {
    using engine = detail::primary_engine;

public:
    using executor_type = typename detail::executor_of_world<World>::type;

    /// Does no I/O. @throws std::invalid_argument naming field, value and rule.
    template <world_source<World> Source, class State, class Command, class Codec>
    basic_primary(Source&& source, basic_durable<State, Command, World, Codec>& state,
                  primary_options options)
        : engine_(detail::make_primary_engine(
              detail::erase_source<World>(source).with(detail::streams_of<World>(source)),
              detail::durable_access::shared(state), options))
    {
        engine_->starts = detail::durable_access::shared(state)->starts;
    }

    executor_type get_executor() const noexcept
    {
        return detail::unerased<executor_type>(engine_.shared()->executor());
    }

    /** Begins an epoch, or continues its own, and listens for standbys. Call it once, when the
     *  durable state is open.
     *
     *  It first waits for earlier commands. Until it completes, and if it fails, the durable state
     *  refuses new ones with errc::closed.
     *
     *  @par Completion signature        void(error_code, primary_epoch)
     *  @par Errors                      stale_epoch: another machine is primary, as far as this one
     *                                   knows, or the lease is older than the last epoch.
     *                                   already_open: the durable state has a primary, or a log of
     *                                   its own kind. closed: it is not open. The errors of
     *                                   accessing the file `epochs` or of listening.
     *  @par Per-operation cancellation  terminal, partial, total: the wait ends.
     *  @par Executor                    the handler's associated executor, else get_executor();
     *                                   never inline.
     */
    template <asio::completion_token_for<void(error_code, primary_epoch)> Token = asio::deferred_t>
    [[nodiscard]] auto async_open(Token&& token = {})
    {
        return detail::ask<primary_epoch>(
            engine_, [](engine& e, auto who) { e.open(std::move(who)); },
            std::forward<Token>(token));
    }

    /** Sets the standbys that later commands wait for, until it is called again.
     *
     *  They are applied in order, so one that waits for no standby still waits for those before it.
     */
    void wait_for(standbys s) { engine_->wait_for(s); }

    /// Its epoch, how far each standby is, and why commands are refused, if they are.
    primary_status status() const { return engine_->status(); }

    /// Where it listens, as standbys name it. Empty before it is open.
    std::string address() const
    {
        // Only an opening from before run() must start here. Other calls stay on the executor.
        auto const known = engine_.shared()->address();
        return known.empty() ? engine_->address() : known;
    }

    /// The directory of its state, which names it in metrics.
    std::string const& directory() const noexcept { return engine_.shared()->directory(); }

private:
    detail::owned_engine<engine> engine_;
};

} // namespace perdure

#if !defined(PERDURE_SEPARATE_COMPILATION)
#include <perdure/standby/detail/make_standby_engines.hpp>
#include <perdure/world/detail/make_system_world.hpp>
#endif

#include <perdure/detail/restore_qt_macros.hpp>

#endif
