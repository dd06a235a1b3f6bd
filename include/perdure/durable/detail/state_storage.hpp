// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_STATE_STORAGE_HPP
#define PERDURE_DURABLE_DETAIL_STATE_STORAGE_HPP

#include <perdure/detail/shared_function.hpp>
#include <perdure/durable/detail/commands/key_usage.hpp>
#include <perdure/durable/detail/durable_types.hpp>
#include <perdure/durable/detail/log/decided_command.hpp>
#include <perdure/durable/event.hpp>
#include <perdure/durable/health.hpp>
#include <perdure/snapshot/report.hpp>

#include <cstddef>
#include <exception>
#include <memory>
#include <span>
#include <vector>

namespace perdure::detail {

class durable_snapshots;
class log_owner;
class state_core;
struct durable_image;
struct scanned_log;
template <class Types>
struct state_parts;

/// The place where a state lives: a memory_storage, or a database_runner. With a database, the
/// engine's applied_state has nothing but the position. All functions and handlers run on the loop.
class state_storage {
public:
    using done_function = shared_function<void(error_code)>;
    enum class snapshot_kind { paused, view, slices, checkpoint };

    virtual ~state_storage() = default;

    /// The engine that owns this object.
    struct engine {
        state_parts<durable_types>* parts = nullptr;
        state_core* core = nullptr;
        log_owner* owner = nullptr;
        shared_function<void()> step{};
        shared_function<void(durable_event)> tell{};
    } host;

    // -- the steps of an opening, in order

    /// Before the log opens. @param follows  see state_opening::begin
    virtual void prepare(bool /*follows*/, done_function const& done) { done({}); }
    /// Before a snapshot is loaded.
    virtual void inspect(scanned_log const&, bool /*has_manifest*/, done_function const& done)
    {
        done({});
    }
    /// Continues from the snapshot, which lacks `next`. Null: there is none.
    virtual void resume(durable_image*, position next, done_function done) = 0;
    /// Returns why the state cannot be opened.
    virtual error_code replay(decided_command const&) = 0;
    virtual error_code end_replay() { return {}; }
    virtual void opened() {}

    // -- sessions, as of the last apply()

    virtual std::size_t clients() const noexcept = 0;
    virtual key_usage keys() const = 0;
    /// Whether its record needs durable_record::opens_session.
    virtual bool awaits_session(client_command const&) const = 0;
    /// Gives a repeated command its first outcome. Returns false if the command must be logged.
    virtual bool recall(any_command&, client_command const&, error_code&) { return false; }

    // -- commands

    /// Whether so many commands wait that no more should come.
    virtual bool is_overloaded() const { return false; }
    /// Appends those that only the storage knows, such as work that has taken too long.
    virtual void add_problems(std::vector<health_problem>&) const {}
    /// May add a command_stamp to a new record.
    virtual void stamp(std::vector<std::byte>& /*record*/) {}
    /// The log has accepted this record.
    virtual void proposed(std::span<std::byte const> /*record*/) {}
    /// Gives the batch to the core. An empty one means that the log may have stored more.
    virtual void decided(std::span<decided_command const>) = 0;
    /// The core's effect `apply`. Concludes `own`, if any. Returns the exception of State::apply.
    virtual std::exception_ptr apply(decided_command const&, any_command* own) = 0;

    // -- snapshots

    /// The kind that save() takes if it may be ahead.
    virtual snapshot_kind usual_snapshot() const noexcept = 0;
    /// Completes the image, and saves it. May throw. @param may_be_ahead  see log_owner::save
    virtual void save(durable_snapshots& to, durable_image, bool may_be_ahead, bool is_large,
                      shared_function<void(error_code, snapshot_info)> done) = 0;
    /// See member_state::install. Calls `replacing` once a snapshot of the old state must end.
    virtual void install(durable_image&&, position, shared_function<void()> const& replacing) = 0;

    // -- the end

    /// Later commands stay in the log.
    virtual void close(done_function const& done) { done({}); }
    /// Waits for a running command or query, because another object may open the directory next.
    virtual void abandon() {}

protected:
    state_parts<durable_types>& parts() const noexcept { return *host.parts; }
};

} // namespace perdure::detail

#endif
