// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_CHECKPOINTER_HPP
#define PERDURE_DURABLE_CHECKPOINTER_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/durable/detail/checkpoint_engine.hpp>
#include <perdure/snapshot/store.hpp>
#include <perdure/wal/basic_wal.hpp>
#include <perdure/world/detail/initiation.hpp>
#include <perdure/world/detail/owned_engine.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/async_result.hpp>
#include <boost/asio/deferred.hpp>

#include <concepts>
#include <cstddef>
#include <memory>
#include <span>
#include <string>
#include <utility>

namespace perdure {

/** Joins your log with snapshots of your state: recovers the state, saves checkpoints, and trims the log.
 *
 *      log.open();
 *      perdure::checkpointer<bank> checkpoints(log, "snapshots");
 *      checkpoints.recover(accounts, [&](perdure::position, std::span<std::byte const> record) { accounts.apply(record); });
 *      co_await checkpoints.async_save(accounts, last_applied);
 *
 *  You append and apply the records yourself; basic_durable does that too. Do not trim or truncate the log.
 *
 *  @tparam State  has the `serialize` function of Boost.Serialization, and a default constructor.
 *  @par Invariants
 *  1. A snapshot is written only when all records in it are durable.
 *  2. The log reaches back to the oldest of the snapshot_options::generations newest snapshots. While there are fewer, it reaches back to
 *     its first record.
 *  @par Object lifetimes  This object, the log and the loop may be destroyed in any order.
 *  @par Thread safety     Distinct objects: safe. One object: use it from the log's executor, or before the loop runs.
 */
template <class State>
class checkpointer {
    using engine = detail::checkpoint_engine<State>;

public:
    /// The type of the log's executor.
    using executor_type = asio::any_io_executor;

    /** Touches no file. The log need not be open yet.
     *
     *  @param directory  holds the snapshots.
     *  @param options    of the snapshots. Their `log_id` is filled in, and so is an empty `trial_load`: each checkpoint is
     *                    loaded once, off the loop, before the log is trimmed. That trial runs the constructors and `serialize`
     *                    of State in this process. It stops before the archive would fill a static or shared variable. If
     *                    they change anything else outside their object,
     *                    turn the trial off with `{.trial_load = [](perdure::byte_source&) {}}`. If the log is encrypted, its
     *                    keys encrypt the snapshots too, unless you set other `keys`, or `encrypts` to false.
     * @throws std::invalid_argument naming field, value and rule, or if the log has a `retention`.
     */
    template <class World>
    checkpointer(basic_wal<World>& log, std::string directory, snapshot_options options = {})
        : engine_(std::make_shared<engine>(detail::log_access::engine(log), std::move(directory),
                                           std::move(options)))
    {
    }

    /// The log's executor.
    executor_type get_executor() const noexcept { return engine_->executor(); }

    /** Loads the newest good snapshot into `state`, and calls `apply(position, record)` for each later record of the log. It blocks.
     *
     *  Call it once, after you open the log and before you append. If no snapshot can be loaded, as on the first start, `state` keeps its
     *  value and the whole log is replayed. Missing positions are skipped only while the log is open in the mode
     *  `point_in_time` or `salvage`. Take a checkpoint then, before you return to another mode.
     *
     *  A replay of the whole log must arrive at the first checkpoint, which may have held data from before the log. If that
     *  checkpoint had records, only a shorter encoded state counts as a loss, and only while the class versions are the same.
     *  So save existing data before you append the first record.
     *
     *  @returns which snapshots were passed over.
     *  @throws boost::system::system_error with errc::acknowledged_data_lost if records after the snapshot are missing,
     *          or if no snapshot loads and the log lacks data of the first checkpoint;
     *          errc::cannot_decode, with the file and the reason, if State cannot read an intact snapshot that the log cannot replace;
     *          errc::wrong_log if the snapshots belong to another log; errc::closed if the log is not open; errc::already_open after an
     *          earlier success; or another error of basic_snapshot_store::load_newest or basic_wal::replay. Exceptions of `apply` pass
     *          through. After an exception, discard `state`; the files are unchanged, except that damaged snapshots were renamed.
     */
    template <std::invocable<position, std::span<std::byte const>> Apply>
    snapshot_report recover(State& state, Apply&& apply)
    {
        detail::record_visitor_of<Apply&> visitor(apply);
        return engine_->recover(state, visitor);
    }

    /** Takes a checkpoint: waits until the log is durable up to `last`, saves `state`, and trims the records that no kept snapshot needs.
     *
     *  The state is encoded before this function returns, so it may change afterwards. The positions of snapshots older than the recovered one
     *  are unknown, so trimming resumes with checkpoint number `generations - 1` after a restart.
     *
     *  The encoded bytes stay in memory until they are written, and then the trial load needs room for a second state. On Linux, both
     *  watch the limits of the process, its container and the machine. Bytes that do not fit go into a temporary file in the directory,
     *  on the calling thread. A trial that does not fit is skipped: the checkpoint succeeds, and snapshot_info::detail says why.
     *  If a class saves a number through a local variable, the trial runs in this call, because the load may assign a static counter.
     *
     *  @param last  `state` has applied all records up to this position, and no later one. Right after recover(), it is
     *               `log.next_position() - 1`.
     *  @par Completion signature        void(error_code, snapshot_info)
     *  @par Errors                      errc::closed: recover() has not succeeded, or the log is gone. errc::overloaded: another checkpoint is
     *                                   under way. errc::position_out_of_range: the log has not given out `last`, or the previous snapshot has
     *                                   later records. Otherwise those of basic_wal::async_wait_durable and basic_snapshot_store::async_save;
     *                                   nothing was trimmed. If only the trim fails, the snapshot_info has the id of the saved snapshot.
     *  @par Per-operation cancellation  terminal, partial, total: the wait ends, and the checkpoint continues.
     *  @par Executor                    the handler's associated executor, else get_executor(); never inline.
     */
    template <asio::completion_token_for<void(error_code, snapshot_info)> Token = asio::deferred_t>
    [[nodiscard]] auto async_save(State const& state, position last, Token&& token = {})
    {
        return asio::async_initiate<Token, void(error_code, snapshot_info)>(
            detail::initiation(engine_.shared(),
                               [last](auto handler, std::shared_ptr<engine> const& e,
                                      detail::checkpoint_bytes value) {
                                   auto caller =
                                       std::make_unique<typename engine::waiters>(e->executor());
                                   caller->push(std::move(handler));
                                   e->save(std::move(value), last, std::move(caller));
                               }),
            token, engine_->encode(state));
    }

private:
    detail::owned_engine<engine> engine_;
};

} // namespace perdure

#include <perdure/detail/restore_qt_macros.hpp>

#endif
