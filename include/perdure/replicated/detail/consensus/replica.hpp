// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_REPLICA_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_REPLICA_HPP

#include <perdure/replicated/detail/consensus/replica_core.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/** One member of a group that keeps the same log: Multi-Paxos, in the shape of etcd's `RawNode`.
 *
 *  Sans-I/O: report events with any number of calls, then call step() and carry out its effects.
 *  All inputs between two steps go to disk and to other members as one batch.
 *
 *      replica r(options, random);
 *      r.restore(point); r.replay(record)...;    // the disk's contents, if any
 *      r.start(now);
 *      r.execute(bytes, ec); r.read(); r.receive(message, now); r.stored(on_disk(change));
 *      auto const& todo = r.step(now);
 *
 *  A command is applied by every member, in one order, once, if its member lives and a quorum can
 *  be reached.
 *
 *  The public names are those of Paxos. A ballot is Raft's term together with its leader, a promise
 *  is a vote, and chosen means committed. docs/consensus.md has the full table.
 *
 *  @par Model          members crash, stop and come back; disks lose what was not synced, entries,
 *                      or everything; messages are lost, delayed, duplicated and reordered, links
 *                      are cut in one direction or both. Lying members are not tolerated. Clocks
 *                      matter only to read leases.
 *  @par Determinism    equal inputs give equal outputs.
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
class replica {
public:
    /// @param random  becomes the disk's id if it has none yet; must be a new number each time.
    /// @throws std::invalid_argument, see validate.
    replica(replica_options options, std::uint64_t random)
        : core_(std::move(options), random, detail::no_delays)
    {
    }

    // -- recovery, before start()

    /// Reports that the state was loaded from a snapshot with this point.
    void restore(log_point p) { core_.restore(std::move(p)); }
    /// Replays the next record of this member's log. @param ec  see replicated_log::replay
    void replay(std::span<std::byte const> record, error_code& ec) { core_.replay(record, ec); }
    /// Reports that records between the last one and the next cannot be read.
    void replay_gap() { core_.replay_gap(); }

    /// Ends recovery. From now on the member sends and receives messages.
    void start(time_point now) { core_.start(now); }

    // -- inputs

    /** Proposes a command for all members to apply.
     *
     *  @param ec  success; too_large or overloaded: it had no effect.
     *  @returns   its ticket, with which it comes back in chosen_command or ended_command; 0 with
     *             an error.
     */
    std::uint64_t execute(std::span<std::byte const> bytes, error_code& ec)
    {
        return core_.execute(bytes, ec);
    }
    /// Cancels a command that no caller waits for any more. @returns true if it will have no
    /// effect; else its outcome is still unknown.
    bool withdraw(std::uint64_t ticket) { return core_.withdraw(ticket); }

    /// Starts a linearizable read, which waits until the state holds every command that was
    /// acknowledged before now.
    /// @returns its ticket, for replica_effects::reads. To give up the read, forget the ticket.
    std::uint64_t read() { return core_.read(); }

    /// Handles a message from another member.
    void receive(message m, time_point now) { core_.receive(std::move(m), now); }

    /** Reports whether connections to another member succeed. If none does, its process has
     *  probably ended.
     *
     *  Optional: without it, a leader that died is replaced after an election timeout. A leader
     *  that only some cannot reach stays.
     */
    void reachable(member_id id, bool yes, time_point now) { core_.reachable(id, yes, now); }

    /// Reports that records are on disk, up to replica_effects::change.
    void stored(on_disk written) { core_.stored(written); }

    /// Compacts the log, because a snapshot of the state as of an earlier point() is safe. Frees
    /// memory, and frees the disk with the next records.
    void snapshot_taken(log_point const& p) { core_.snapshot_taken(p); }
    /// Installs the fetched snapshot, which must be safe on this member. It replaces the state.
    /// A leader steps down, because the snapshot may come from a later one.
    /// @returns false, without effect, if the state is newer by now.
    bool install(log_point p) { return core_.install(std::move(p)); }
    /// Writes the log again from memory, so that all earlier records can be trimmed. Call it if
    /// some of them have become unreadable. The effects are those that follow a snapshot.
    void rewrite_log() { core_.rewrite_log(); }
    /// Reports that the snapshot could not be fetched. The replica then asks another member.
    void fetch_failed() { core_.fetch_failed(); }

    // -- an operator's requests, which only the leader can carry out

    /// Adds a member as a learner, which gets its vote when it has caught up. For an existing
    /// member, changes its address or role. The request is also refused if the group's quorum sizes
    /// would not allow that vote.
    change_outcome add(member_id id, std::string address, time_point now,
                       member_role role = member_role::voter)
    {
        return core_.add(id, std::move(address), now, role);
    }
    /// Removes a member. A leader that is removed transfers its leadership.
    change_outcome remove(member_id id, time_point now) { return core_.remove(id, now); }
    /// Transfers leadership to another voter. If that does not succeed within an election timeout,
    /// this member keeps leading.
    /// @returns false, without effect, if this member does not lead, or the other has no vote or
    /// did not respond or keep up lately.
    bool hand_over(member_id to, time_point now) { return core_.hand_over(to, now); }

    // -- effects

    /// Returns the effects of all inputs since the last step (etcd: `Tick` and `Ready`). They are
    /// valid until the next step.
    replica_effects const& step(time_point now)
    {
        detail::disk_requests disk;
        std::swap(effects_, core_.step(now, disk));
        effects_.records = disk.records.encoded();
        detail::decode_batches(effects_.messages);
        return effects_;
    }

    /// Moves `records` out of the last step's effects, for a driver that keeps them until they are
    /// on disk.
    std::vector<std::vector<std::byte>> take_records()
    {
        return std::exchange(effects_.records, {});
    }

    // -- observers

    /// The applied index and what belongs to it: the point of a state that holds all commands that
    /// step() has returned. Store it with a snapshot of that state.
    log_point const& point() const { return core_.point(); }
    /// The configuration as of point().
    configuration const& members() const { return core_.members(); }
    /// Whether a message that names this group is meant for another group than this member's.
    bool is_other_group(std::uint64_t group) const { return core_.is_other_group(group); }
    /// Whether this member would still know members() after a restart.
    bool has_stored_members() const { return core_.has_stored_members(); }
    /// This member's copy of the log.
    replicated_log const& log() const { return core_.log(); }
    /// This member's role, and as a leader the progress of its followers.
    leadership const& lead() const { return core_.lead(); }
    /// The latest heartbeat responses of the other members.
    pulse const& others() const { return core_.others(); }
    /// Whether the state has every entry that was committed when this process started. Then
    /// members() is not outdated.
    bool has_caught_up() const { return core_.has_caught_up(); }
    /// The leader, as far as any member knows; 0: none.
    member_id leader(time_point now) const { return core_.leader(now); }
    /// Whether this member cannot store: a write has taken four election timeouts, and four times as
    /// long as those of a quorum of other voters. Until that write ends, the member does not lead,
    /// campaign, take entries or send commands.
    bool is_stalled() const { return core_.is_stalled(); }
    /// The time that a recent write took, or that an unfinished one has taken if that is more.
    std::chrono::nanoseconds disk_delay() const { return core_.disk_delay(); }
    /// The bound on staleness: the state holds everything that was acknowledged before this time.
    time_point as_of() const { return core_.as_of(); }

private:
    detail::replica_core core_;
    replica_effects effects_; // of the last step
};

} // namespace perdure::detail

#endif
