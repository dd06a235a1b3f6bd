// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BACKUP_BACKUP_HPP
#define PERDURE_BACKUP_BACKUP_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/backup/backup_options.hpp>
#include <perdure/backup/detail/backup_engine.hpp>
#include <perdure/durable/durable.hpp>
#include <perdure/fwd.hpp>
#include <perdure/world/detail/ask.hpp>
#include <perdure/world/detail/owned_engine.hpp>
#include <perdure/world/detail/world_edge.hpp>

#include <boost/asio/deferred.hpp>

#include <memory>
#include <type_traits>
#include <utility>

namespace perdure {

/** Continuously copies the log and snapshots of a durable state or a group to another storage: S3,
 *  another disk, anything that models snapshot_backend.
 *
 *      perdure::durable<counter, long> total(io, {.directory = "counter"});
 *      co_await total.async_open();
 *      perdure::backup copy(io, total, perdure::object_backend(perdure::s3_client(...), {.prefix = "counter/"}));
 *      copy.async_open(boost::asio::detached); // total.problems() lists its errors.
 *
 *  On an empty machine restore_backup() makes a directory of it, in which the state can be opened.
 *  Commands do not wait for the backup, so those younger than status().age are lost with the
 *  machine. To lose nothing, use a standby. Closing the state sends the rest, and ends the backup.
 *
 *  The log keeps the records that the storage lacks. The log drops them if the storage fails or
 *  lags while the disk is short of space, or if the state's snapshots need the space. Before the
 *  backup has opened, the log keeps at most backup_options::keep_bytes of them. The
 *  storage keeps the history of backup_options::keep_for, whatever the directory keeps. The keys of an
 *  encrypted log encrypt the backup too, so a restore needs them. If records are
 *  lost or damaged, or the object store is emptied, the backup continues from a snapshot.
 *
 *  @par Memory         twice backup_options::part_bytes, and up to 1 MiB for the times of commits.
 *  @par Thread safety  async_ functions: any thread. All others: on its executor, which is that
 *                      of the state.
 *
 *  Destroying it cancels its uploads, and the next backup resumes from there. State, object and
 *  loop may be destroyed in any order. With an s3_client, another thread releases the lock. If that
 *  could run your code (`keys`, `on_failure`, other clients), the destructor of an idle backup does
 *  it. perdure's clients give up after three seconds; a call of your own client runs to its end.
 */
template <class World>
class basic_backup {
    using engine = detail::backup_engine;

public:
    using executor_type = typename detail::executor_of_world<World>::type;

    /// Does no I/O. @throws std::invalid_argument naming field, value and rule.
    template <world_source<World> Source, class State, class Command, class Codec,
              snapshot_backend Backend>
    basic_backup(Source&& source, basic_durable<State, Command, World, Codec>& state,
                 Backend storage, backup_options options = {})
    {
        std::unique_ptr<detail::backup_storage> erased =
            std::make_unique<detail::backup_storage_of<Backend>>(std::move(storage));
        engine_ =
            detail::make_backup_engine(detail::erase_source<World>(source),
                                       detail::durable_access::shared(state), erased, options);
        engine_->starts = detail::durable_access::shared(state)->starts;
    }

    /** The backup of a group, with all its states. Construct one on each member.
     *
     *      perdure::backup copy(io, shop, [s3] {
     *          return perdure::object_backend(perdure::s3_client(s3), {.prefix = "shop/", .take_over = true});
     *      });
     *
     *  Only the leader sends, and only committed commands. The backup differs from that of a durable
     *  state in these ways:
     *
     *  - async_open() does not wait for the storage.
     *  - On other members than the leader, status() has no position and no age, and async_reach()
     *    fails with errc::unavailable.
     *  - While the storage is unreachable, the leader keeps replica_options::bytes_waiting_max of
     *    commands for it. If it needs more, the backup resumes with a snapshot. A leader with its
     *    own log also keeps all unread commands on its disk, unless the disk is full or the backup
     *    reads none from one snapshot to the next, and for at most eight snapshots.
     *
     *  @param group    a `replicated`, `coordination` or `replicated_workflows`
     *  @param connect  returns a back end for the same storage on all members. It is called whenever
     *                  this member begins to send. Set `take_over`, because a leader may crash.
     *  @throws std::invalid_argument naming field, value and rule.
     */
    template <world_source<World> Source, class Group, class Connect>
        requires snapshot_backend<std::invoke_result_t<Connect&>> &&
                 requires(Group const& g) { group_of(g); }
    basic_backup(Source&& source, Group const& group, Connect connect, backup_options options = {})
    {
        detail::storage_factory erased = [connect = std::move(connect)]() mutable {
            return std::make_unique<detail::backup_storage_of<std::invoke_result_t<Connect&>>>(
                connect());
        };
        engine_ = detail::make_backup_engine(detail::erase_source<World>(source),
                                             group_of(group).state, erased, options);
        engine_->starts = group_of(group).group->starts;
    }

    executor_type get_executor() const noexcept
    {
        return detail::unerased<executor_type>(engine_.shared()->executor());
    }

    /** Reads the storage's contents, and resumes the backup from there. Call it once, when the
     *  state is open.
     *
     *  Only wrong_log, locked and closed are final, and they leave the storage unlocked. After other
     *  errors the backup keeps trying until you destroy it. Meanwhile the state lists the error as
     *  a problem, and the loop may run out of work between two attempts.
     *
     *  After a crash, the same directory on the same running Linux kernel takes its lock back. Anywhere
     *  else, the state lists a problem until the lock of an object store has expired. The call then
     *  succeeds under the same host name and path, and otherwise fails with a `locked` that is not
     *  final. If the holder renews its lock, a copy that was taken while it ran ends with `locked`.
     *  Any other directory of that state forks: see backup_options::history.
     *
     *  @par Completion signature        void(error_code)
     *  @par Errors                      wrong_log: the storage has the backup of another directory
     *                                   (even the one that this was restored from), or records that
     *                                   this one has lost or replaced, or a newer history; see
     *                                   backup_options::history. closed: the state is not
     *                                   open. locked: another writer has the storage, or
     *                                   has had it after this directory was copied.
     *                                   The storage's errors.
     *  @par Per-operation cancellation  terminal, partial, total: the wait ends.
     */
    template <asio::completion_token_for<void(error_code)> Token = asio::deferred_t>
    [[nodiscard]] auto async_open(Token&& token = {})
    {
        return detail::ask(
            engine_, [](engine& e, auto who) { e.open(std::move(who)); },
            std::forward<Token>(token));
    }

    /** Completes when a state can be restored that has the command at this position:
     *  `total.applied()` covers all earlier commands, and so does a group's `status().applied`.
     *
     *  @par Completion signature        void(error_code)
     *  @par Errors                      closed. locked: another writer has taken the storage over.
     *                                   After a failed async_open(): the next attempt's error.
     *  @par Per-operation cancellation  terminal, partial, total: the wait ends.
     */
    template <asio::completion_token_for<void(error_code)> Token = asio::deferred_t>
    [[nodiscard]] auto async_reach(position at, Token&& token = {})
    {
        return detail::ask(
            engine_, [at](engine& e, auto who) { e.reach(at, std::move(who)); },
            std::forward<Token>(token));
    }

    /// The backup's progress, and the age of the commands that would be lost now.
    backup_status status() const { return engine_->status(); }

    /// The directory of its state, which names it in metrics.
    std::string const& directory() const noexcept { return engine_.shared()->directory(); }

private:
    detail::owned_engine<engine> engine_;
};

} // namespace perdure

#if !defined(PERDURE_SEPARATE_COMPILATION)
#include <perdure/backup/detail/backup_runner.hpp>
#include <perdure/world/detail/make_system_world.hpp>
#endif

#include <perdure/detail/restore_qt_macros.hpp>

#endif
