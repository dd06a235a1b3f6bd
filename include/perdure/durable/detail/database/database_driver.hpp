// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_DATABASE_DATABASE_DRIVER_HPP
#define PERDURE_DURABLE_DETAIL_DATABASE_DATABASE_DRIVER_HPP

#include <perdure/detail/shared_function.hpp>
#include <perdure/durable/detail/commands/key_usage.hpp>
#include <perdure/durable/detail/commands/refused_clients.hpp>
#include <perdure/durable/detail/durable_types.hpp>
#include <perdure/durable/detail/log/decided_command.hpp>
#include <perdure/durable/health.hpp>
#include <perdure/durable/report.hpp>
#include <perdure/error.hpp>
#include <perdure/snapshot/report.hpp>

#include <cstddef>
#include <cstdint>
#include <exception>
#include <memory>
#include <optional>
#include <span>

namespace perdure::detail {

class durable_snapshots;
class log_owner;
class state_core;
struct durable_image;
template <class Types>
struct state_parts;

/// Bytes that other members fetch: a stored snapshot, or a database_offer.
struct served_snapshot {
    snapshot_info info{};
    /// Blocks. It reads fewer bytes only at the end.
    shared_function<std::size_t(std::uint64_t offset, std::span<std::byte>, error_code&)> read{};
};

/* The part of the state engine that only a database_state has, so that other programs do not compile
 * it: see database_runner. The engine's own applied_state then has nothing but the position.
 *
 * All functions and handlers run on the loop.
 */
class database_driver {
public:
    using done_function = shared_function<void(error_code)>;

    /// The engine that owns this object.
    struct engine {
        std::weak_ptr<void> lifetime;
        state_parts<durable_types>* parts = nullptr;
        state_core* core = nullptr;
        log_owner* owner = nullptr;
        shared_function<void()> step;
    };

    virtual ~database_driver() = default;

    engine host;
    // The facts about sessions that new records need, as of the last take_result().
    std::size_t clients = 0;
    refused_clients refused;
    key_usage keys; ///< For the list of problems.

    // -- the steps of an opening, in order

    /// Before the log opens. The report outlives the opening.
    /// @param follows  see state_opening::begin
    virtual void prepare(durable_report&, bool follows, done_function) = 0;
    /// Before a snapshot is loaded: opens the database.
    virtual void inspect(bool has_manifest, done_function) = 0;
    /// Continues from the snapshot, which lacks `next`. Null: there is none.
    virtual void resume(durable_image*, position next, done_function) = 0;
    /// Returns why the state cannot be opened.
    virtual error_code replay(decided_command const&) = 0;
    virtual error_code end_replay() = 0;
    virtual void opened() = 0;

    // -- commands, queries and snapshots

    /// Whether so many commands wait for the database that no more should come.
    virtual bool is_overloaded() const = 0;
    /// The log has accepted this record.
    virtual void proposed(std::span<std::byte const> record) = 0;
    /// Gives the batch to the core, which holds it until the database has committed it.
    virtual void decided(std::span<decided_command const>) = 0;
    /// The core's effect `apply`. Returns the exception of State::apply. `own` may be null.
    virtual std::exception_ptr take_result(decided_command const&, any_command* own) = 0;
    /// Calls `read` off the loop. `done` gets the code of its exception.
    virtual void query(shared_function<void(any_state const&)> read, done_function done) = 0;
    /// See log_owner::install.
    virtual void install(durable_image&&, position) = 0;
    /// Completes the image as of the last decided command, and saves it.
    virtual void save(durable_snapshots& to, durable_image,
                      shared_function<void(error_code, snapshot_info)> done) = 0;

    // -- the end

    /// Later commands stay in the log.
    virtual void close(done_function) = 0;
    /// Waits for a running command or query, because another object may open the directory next.
    virtual void abandon() = 0;

    // -- transfers between members

    /// Takes the next part of an offer, and whether it is the last.
    using part_function = shared_function<void(std::span<std::byte const>, bool)>;
    /// The files of an offer are safe, and this is its encoded checkpoint.
    using arrived_function = shared_function<void(error_code, std::span<std::byte const>)>;

    /// Begins a snapshot that another member can fetch, if one may begin now.
    virtual void save_for_member() = 0;
    /// The offer that belongs to the snapshot which is being reported as taken. Null if it has none.
    virtual std::shared_ptr<served_snapshot> take_offer() = 0;
    /// Empty unless `first` begins an offer. `more` is called when there is room for another part.
    virtual part_function receive(std::span<std::byte const> first, shared_function<void()> more,
                                  arrived_function done) = 0;

    // -- health

    /// Empty unless the database's present work has taken too long.
    virtual std::optional<health_problem> stall() const = 0;

    // -- after a restart, when the database may have commands that the log has not decided again

    /// The position of the last such command. 0 if there is none, and after is_ahead_by().
    virtual position ahead_until() const = 0;
    /// Whether the database has exactly the decided commands, and then these.
    virtual bool is_ahead_by(std::span<decided_command const>) = 0;
};

} // namespace perdure::detail

#endif
