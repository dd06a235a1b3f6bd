// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_LOG_LOG_OWNER_HPP
#define PERDURE_DURABLE_DETAIL_LOG_LOG_OWNER_HPP

#include <perdure/detail/shared_function.hpp>
#include <perdure/durable/detail/log/decided_command.hpp>
#include <perdure/durable/detail/problem_list.hpp>
#include <perdure/durable/detail/snapshots/saving_status.hpp>
#include <perdure/error.hpp>
#include <perdure/wal/position.hpp>

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

namespace perdure::detail {

struct durable_image;

/// The state engine, as its log and its storage see it. command_log has the contract.
class log_owner {
public:
    /// Whether the program has destroyed the state. Only this function may be called afterwards.
    virtual bool has_ended() const noexcept = 0;
    /// Applies or fails these commands. Their records need only stay valid during the call.
    /// @returns why the state applies no more commands.
    virtual error_code decided(std::span<decided_command const>) = 0;
    /// A barrier. Calls `f` once the state has applied all commands that decided() has reported so
    /// far. If the state has stopped applying commands, `f` gets the reason.
    virtual void when_applied(shared_function<void(error_code)> f) = 0;
    /// The log decides no more commands. The program gets an event unless `detail` is empty.
    virtual void stopped(error_code, std::string detail) = 0;
    /// Starts a snapshot, if one may start now.
    /// @param may_be_ahead  allows a fuzzy snapshot, during which commands continue. A database
    ///                      saves a checkpoint then, and otherwise a copy.
    virtual void save(bool may_be_ahead) = 0;
    /// The log has found its disk full.
    virtual void lacks_space() = 0;
    /// The log could not remove the records that no snapshot needs.
    virtual void not_trimmed(error_code) = 0;
    /// The log could not read this entry for another machine.
    virtual void not_read(position, error_code) = 0;
    /// As state_engine::check_health, with the problems that the log has just found.
    virtual std::vector<health_problem> update_health(health_findings) = 0;

protected:
    ~log_owner() = default;
};

/// The further calls that a state gets from the log of a group.
class member_state : public log_owner {
public:
    /// Releases the linearizable reads with tickets up to this one (Raft: ReadIndex). Each runs once
    /// the state has applied all commands reported so far. With an error, they fail at once.
    /// @returns true if all of them have finished.
    virtual bool on_reads_confirmed(std::uint64_t ticket, error_code) = 0;
    /// Encodes the newest `count` commands again, in order, and proposes or fails each.
    virtual void propose_again(std::size_t count, shared_function<void()> const& before_each) = 0;
    /// Replaces the state with a snapshot that ends at this position.
    virtual void install(durable_image&&, position) = 0;
    /// The disk had no room for the snapshot that the member must fetch.
    virtual void lacks_space_to_fetch() = 0;
    /// The log needs a snapshot to free its space. It is due until an attempt has ended.
    virtual void needs_snapshot() = 0;
    virtual saving_status saving() const = 0;
    /// The member has left its group for a close. The state may take a last snapshot with this
    /// metadata, of which the log hears nothing, and then calls `done`.
    virtual void save_last(std::vector<std::byte> metadata, shared_function<void()> done) = 0;
    /// A command had another result on another member.
    virtual void differs(position, std::string detail) = 0;
    /// The last command that queries can see. They keep the old state while a fetched snapshot is
    /// not yet consistent, so only then is this position lower than the applied one.
    virtual position visible_position() const noexcept = 0;

protected:
    ~member_state() = default;
};

} // namespace perdure::detail

#endif
