// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_STATE_ENGINE_HPP
#define PERDURE_DURABLE_DETAIL_STATE_ENGINE_HPP

#include <perdure/detail/fifo.hpp>
#include <perdure/detail/latency_histogram.hpp>
#include <perdure/detail/shared_function.hpp>
#include <perdure/durable/detail/change_watch.hpp>
#include <perdure/durable/detail/durable_types.hpp>
#include <perdure/durable/event.hpp>
#include <perdure/durable/options.hpp>
#include <perdure/durable/record.hpp>
#include <perdure/durable/report.hpp>
#include <perdure/snapshot/report.hpp>
#include <perdure/wal/options.hpp>
#include <perdure/world/any_world.hpp>
#include <perdure/world/detail/waiter.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

struct refusal_counts;

class command_log;
template <class World>
class disk_log;
struct manifest;
class durable_parts;
template <class State, class World, class Log, class Snapshots>
class durable_parts_of; // parts.hpp
class durable_snapshots;
template <class Types>
struct state_parts;

/// A snapshot that the state has loaded, or that has passed its trial.
struct proven_snapshot {
    std::uint64_t id = 0;  ///< 0: there is none.
    position at = 0;       ///< As in its header.
    position complete = 0; ///< It may hold effects of all records before this one. 0: it is exact.
    bool is_scheduled = false; ///< Nobody has asked for it.
};

/// Work that a state's close waits for, such as the last upload of a backup.
class close_listener {
public:
    /// Gets the event for the program, if the work has failed.
    using done_function = shared_function<void(std::optional<durable_event>)>;

    /// No command is in flight any more. A member still takes part in its group. It must only
    /// read the state.
    virtual void closing() = 0;
    /// The log stays open until `done`. Only a group's leader has handed over and closed its log
    /// by now, so that the group does not wait.
    virtual void finish_closing(done_function done) = 0;

protected:
    ~close_listener() = default;
};

/* The engine behind basic_durable and basic_replicated, whose functions have the same names and
 * document these. Its log is a disk, a disk with standbys, or a group. It takes ownership of the
 * handlers, which arrive as waiters.
 */
class state_engine : public change_source {
public:
    virtual ~state_engine() = default;

    any_state const& state() const noexcept { return *state_; }
    /// Called on the loop after each change of the state, and with an error once the state has
    /// stopped. Must not throw.
    void on_change(shared_function<void(error_code)> f) { changed_ = std::move(f); }
    void tell_change(error_code ec)
    {
        if (auto const f = changed_) // It may be replaced meanwhile.
            f(ec);
        tell_beside(ec);
    }
    void tell_beside(error_code ec)
    {
        for (auto const& named : beside_)
            if (auto const other = named.lock())
                other->tell_change(ec);
    }

    virtual void open(arriving<durable_report>&) = 0;
    /// The waiter and the command are the same object.
    virtual void execute(waiting_operation&, any_command&, client_command const* from) = 0;
    /// A linearizable read: calls `f(error_code)`, which must not throw, once the state holds all
    /// commands that are committed now, and all that were submitted here earlier.
    virtual void when_current(shared_function<void(error_code)> f) = 0;
    /// when_current() for a database_state: see database_driver::query.
    virtual void query_database(shared_function<void(any_state const&)> const& /*read*/,
                                shared_function<void(error_code)> const& /*done*/,
                                shared_function<bool()> const& /*is_wanted*/ = {})
    {
    }
    virtual void snapshot(arriving<snapshot_info>&) = 0;
    virtual void close(arriving<>&) = 0;
    /// The owner was destroyed. Aborts waiting operations, and ignores later reports from the log
    /// and the store.
    virtual void abandon() = 0;

    virtual position applied() const noexcept = 0;
    virtual std::size_t under_way() const noexcept = 0;
    virtual std::size_t clients() const noexcept = 0;
    virtual error_code snapshot_error() const noexcept = 0;
    virtual std::optional<std::chrono::duration<double>> snapshot_interval() const = 0;
    virtual wal_counters log_counters() const = 0;
    virtual latency_histogram sync_times() const = 0;
    /// See command_times.
    virtual latency_histogram const& command_latency() const = 0;
    virtual refusal_counts const& refusals() const = 0;
    /// Whether its log waits for disk space.
    virtual bool log_is_full() const = 0;
    /// Updates its problem_list, and posts the changes to the hook. @returns the problems.
    virtual std::vector<health_problem> check_health() const = 0;
    /// Adds the problems of another object, such as a backup. Returns false once that is gone.
    using problem_source = shared_function<bool(std::vector<health_problem>&)>;
    virtual void add_problem_source(problem_source) = 0;
    /// Its standby has stopped for good. The list shows that even while this state is not open.
    virtual void report_stop(std::optional<health_problem> const&) {}

    // -- for named states, which share this state's log

    /// The parts to which named_state adds a named state. Null once an opening has begun.
    virtual state_parts<durable_types>* unopened_parts() = 0;
    /// Passes all later changes on to the engine of a named state.
    void forward_changes(std::weak_ptr<state_engine> to) { beside_.push_back(std::move(to)); }
    /// The engine that runs a named state. Null for that engine itself.
    virtual std::shared_ptr<state_engine> host() const { return nullptr; }
    /// The types of the first state, including those of the named states.
    virtual durable_types const& types() const noexcept = 0;
    any_state const& beside(std::string const& name) const
    {
        return *(state().host ? *state().host : state()).beside.at(name);
    }
    /// Opens the log for a named state, unless an opening has begun, and completes when it is open.
    virtual void join(arriving<durable_report>&) = 0;
    /// Calls `f`, which must not use the engine, once all commands submitted so far have completed.
    virtual void when_answered(shared_function<void(error_code)> f) = 0;
    /// A named state's owner was destroyed, so its operations end. Its commands may still take
    /// effect.
    virtual void leave(named_types const&) = 0;

    // -- for copies of the state on other machines

    virtual durable_options const& options() const noexcept = 0;
    std::string const& directory() const noexcept { return options().directory; }
    /// Null once abandoned.
    virtual std::shared_ptr<command_log> const& log() const noexcept = 0;
    /// The log if it is this machine's own. Null for a member of a group, and once abandoned.
    virtual disk_log<any_world>* disk() const noexcept { return nullptr; }
    /// The manifest of its directory, with the mark of this opening. Valid once it is open.
    virtual detail::manifest const& manifest() const noexcept = 0;
    /// A follower refuses commands with errc::read_only. Returns whether it was one before.
    virtual bool follow(bool) = 0;
    /// snapshot() for a group. It fails with errc::overloaded while the state lags behind the log,
    /// because the snapshot would name the log's point. @param may_be_ahead  see log_owner::save
    virtual void group_snapshot(arriving<snapshot_info>& who, bool /*may_be_ahead*/)
    {
        snapshot(who);
    }
    virtual proven_snapshot newest_snapshot() const { return {}; }
    /// Calls `f` after each batch of commands, until it returns false. It must only read the state.
    virtual void after_batches(shared_function<bool()> const& /*f*/) {}
    virtual void add_close_listener(std::weak_ptr<close_listener> const&) {}
    /// The free bytes that its disk needs until its snapshots let the log shrink.
    virtual std::uint64_t space_needed() const { return 0; }
    /// A stored snapshot is damaged, so the next one must not share its chunks.
    virtual void distrust_snapshots() {}
    /// Saves the state elsewhere than among its own snapshots. @param resume  see durable_image
    virtual void save_to(durable_snapshots&, std::vector<std::byte> resume,
                         shared_function<void(error_code, snapshot_info)> done) = 0;

    // -- for a command whose effect must be taken back if the state closes meanwhile

    /// A close waits until each of these calls has its resume_close().
    virtual void delay_close() = 0;
    virtual void resume_close() = 0;
    /// As execute(), but a close accepts the command until it reaches the log.
    virtual void execute_last(waiting_operation&, any_command&) = 0;

protected:
    any_state const* state_ = nullptr; ///< Set when it is made, and stays the same.
    shared_function<void(error_code)> changed_;
    fifo<std::weak_ptr<state_engine>> beside_; ///< The engines of the named states.
};

/// Makes the engine of a state on a local disk. Moves from the options and owns `parts`, where null
/// selects the default log and store.
/// @throws std::invalid_argument naming field, value and rule.
template <class World>
std::shared_ptr<state_engine> make_durable_engine(World const&, durable_options&,
                                                  durable_types const&, durable_parts* parts);

} // namespace perdure::detail

#endif
