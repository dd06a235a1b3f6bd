// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DURABLE_HPP
#define PERDURE_DURABLE_DURABLE_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/durable/archive_command_codec.hpp>
#include <perdure/durable/detail/durable_types_of.hpp>
#include <perdure/durable/detail/state_engine.hpp>
#include <perdure/durable/kept_state.hpp>
#include <perdure/durable/options.hpp>
#include <perdure/durable/report.hpp>
#include <perdure/durable/state_machine.hpp>
#include <perdure/fwd.hpp>
#include <perdure/world/detail/world_edge.hpp>

#include <boost/asio/async_result.hpp>
#include <boost/asio/deferred.hpp>

#include <chrono>
#include <concepts>
#include <memory>
#include <optional>
#include <utility>

namespace perdure {

namespace detail {

/// For the parts that stand on durable states.
struct durable_access {
    template <class Durable>
    static std::shared_ptr<state_engine> const& engine(Durable const& d)
    {
        d.engine()->start_own_calls();
        return d.engine();
    }
    /// For initiating functions, which may run on any thread.
    template <class Durable>
    static std::shared_ptr<state_engine> const& shared(Durable const& d) noexcept
    {
        return d.engine();
    }
    template <class Durable>
    static Durable around(std::shared_ptr<state_engine> e)
    {
        return Durable(std::move(e));
    }
};

} // namespace detail

/** A state that survives: commands are logged before they take effect, and snapshots keep recovery short.
 *
 *      struct counter {
 *          std::uint64_t value = 0;
 *          std::uint64_t apply(int const& by) { return value += by; }
 *          template <class Archive> void serialize(Archive& ar, unsigned) { ar & value; }
 *      };
 *      perdure::durable<counter, int> total(io, {.directory = "total"});
 *      co_await total.async_open();
 *      std::uint64_t now = co_await total.async_execute(5);   // on disk, then applied
 *
 *  A command is logged, applied when its record is durable, then acknowledged with its result. So
 *  `state()` shows only what survives a crash, in the order of the log. Commands that are under way
 *  together share one sync of the disk, and their handlers run in the order in which they were applied. See basic_commands
 *  and basic_kept_state for the functions that execute commands and query the state.
 *
 *  @par Commands       may also fail with errc::record_too_large: it had no effect. With errc::log_failed or what the system
 *                      reported, a command was not applied, and whether it is found after the next opening is unknown.
 *  @par Recovery       the newest good snapshot, then the log from there. A snapshot that is bad is passed over, which
 *                      costs a longer replay: the log reaches back to every snapshot that is kept.
 *  @par Failure        when the log fails (see wal), commands that were not durable complete with its error and are
 *                      not applied, and no more are taken. Destroy the object and open a new one.
 *  @par Memory         the state, the commands under way, and while a snapshot is written its encoded bytes, or a few
 *                      MiB where it is taken in slices (see state_machine.hpp).
 *  @par Versions       State and Command may name the version before them (has_previous_version): snapshots and records of
 *                      older versions are taken up to the present one when they are loaded.
 *  @par Thread safety  async_ functions: any thread. All others, and destruction: on its executor, which
 *                      must be a strand if several threads run the loop.
 *
 *  Destroying it ends its operations with `operation_aborted`; commands under way may then be found applied after the
 *  next opening, or not. Object and loop may be destroyed in any order.
 */
template <class State, class Command, class World, class Codec>
class basic_durable : public basic_kept_state<State, Command, World, Codec> {
    static_assert(detail::brings_files<World> && detail::brings_timers<World>,
                  "durable state needs a World with files and time");

public:
    /// Touches nothing. Throws std::invalid_argument naming field, value and rule.
    template <world_source<World> Source>
    basic_durable(Source&& source, durable_options options)
        : basic_durable::basic_kept_state(make_engine(std::forward<Source>(source), options,
                                                      detail::types_of<State, Command, Codec>()))
    {
    }

    /// The same for a state that `make` constructs: see state_factory.
    template <world_source<World> Source, state_factory<State> Factory>
    basic_durable(Source&& source, durable_options options, Factory make)
        : basic_durable::basic_kept_state(
              make_engine(std::forward<Source>(source), options,
                          detail::types_of<State, Command, Codec>(std::move(make))))
    {
    }

    /// Gives the engine to rehearse().
    friend detail::state_engine const* engine_of(basic_durable const& d) { return d.engine().get(); }

    /** Recovers the state. Once, before anything else.
     *
     *  @par Completion signature        void(error_code, durable_report)
     *  @par Errors                      as wal::async_open and snapshot_store::async_load_newest. errc::already_open,
     *                                   errc::closed: this is not the first time, and changed nothing.
     *                                   errc::acknowledged_data_lost: the log does not reach back to the snapshot,
     *                                   ends before it, or has a gap that `lost_ranges` did not fill.
     *                                   errc::cannot_decode: a record is no command. errc::unsupported_version:
     *                                   a newer program wrote it. What `lost_ranges` reported. A refusal changes no file and
     *                                   holds no lock, and the state is empty. The error's what(), which is also that
     *                                   of an exception, names the directory, what was found there, and the remedy.
     *  @par Per-operation cancellation  none.
     *  @par Executor                    the handler's associated executor, else get_executor(); never inline.
     */
    template <asio::completion_token_for<void(error_code, durable_report)> Token = asio::deferred_t>
    [[nodiscard]] auto async_open(Token&& token = {})
    {
        return this->wait_for(&detail::state_engine::open, std::forward<Token>(token));
    }

    /** Takes a snapshot of the present state now, and trims the log up to the oldest one that is kept.
     *
     *  With `snapshots_by_replay`, it takes as long as a restart and a save. If that replay is given up, the snapshot has later commands too.
     *
     *  @par Completion signature        void(error_code, snapshot_info)
     *  @par Errors                      as snapshot_store::async_save; errc::overloaded: one is being taken; errc::closed
     *  @par Per-operation cancellation  none.
     */
    template <asio::completion_token_for<void(error_code, snapshot_info)> Token = asio::deferred_t>
    [[nodiscard]] auto async_snapshot(Token&& token = {})
    {
        return this->wait_for(&detail::state_engine::snapshot, std::forward<Token>(token));
    }

    /// The position of the last command that was applied.
    position applied() const noexcept { return this->engine()->status().applied; }

    /// After which time a snapshot is due, as measured so far; nothing if only bytes decide, or none was taken yet.
    std::optional<std::chrono::duration<double>> snapshot_interval() const
    {
        return this->engine()->host().metrics().snapshot_interval;
    }

private:
    friend struct detail::durable_access;
    explicit basic_durable(std::shared_ptr<detail::state_engine> e)
        : basic_durable::basic_kept_state(std::move(e))
    {
    }

    template <class Source>
    static std::shared_ptr<detail::state_engine> make_engine(Source&& source, durable_options& options,
                                                             detail::durable_types const& types)
    {
        return detail::make_durable_engine(detail::erase_source<World>(std::forward<Source>(source)),
                                           options, types);
    }
};

} // namespace perdure

#if !defined(PERDURE_SEPARATE_COMPILATION)
#include <perdure/durable/detail/make_durable_engine.hpp>
#endif

#include <perdure/detail/restore_qt_macros.hpp>

#endif
