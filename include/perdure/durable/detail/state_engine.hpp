// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_STATE_ENGINE_HPP
#define PERDURE_DURABLE_DETAIL_STATE_ENGINE_HPP

#include <perdure/detail/fifo.hpp>
#include <perdure/detail/new_shared.hpp>
#include <perdure/detail/shared_function.hpp>
#include <perdure/durable/detail/change_watch.hpp>
#include <perdure/durable/detail/commands/command_limit.hpp>
#include <perdure/durable/detail/commands/record.hpp>
#include <perdure/durable/detail/commands/waiting_calls.hpp>
#include <perdure/durable/detail/durable_types.hpp>
#include <perdure/durable/detail/state_metrics.hpp>
#include <perdure/durable/detail/state_source.hpp>
#include <perdure/durable/options.hpp>
#include <perdure/durable/report.hpp>
#include <perdure/snapshot/report.hpp>
#include <perdure/wal/options.hpp>
#include <perdure/world/detail/any_world.hpp>
#include <perdure/world/detail/waiter.hpp>

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

class state_engine;
template <class Types>
struct state_parts;

/// Adds the problems of another object, such as a backup. Returns false once that is gone.
using problem_source = shared_function<bool(std::vector<health_problem>&)>;

/// The facts about a state that are cheap enough to ask for after each command.
struct state_status {
    position applied = 0;
    std::size_t under_way = 0;
    std::size_t clients = 0;
    error_code snapshot_error{};
    bool is_rebuilding = false; ///< A command threw, and the state has not caught up since.
    std::uint64_t bytes = 0;    ///< Of the last snapshot and the commands since.
    bool is_lent = false;       ///< Another thread has it, until the next call of on_change.
};

/// The engine that runs the first state of a log, as all states on that log share it.
class state_host {
public:
    virtual std::shared_ptr<state_engine> first_state() = 0;
    /// The types of the first state, including those of the named states.
    virtual durable_types const& types() const noexcept = 0;
    virtual state_metrics metrics() const = 0;
    virtual std::optional<std::set<std::uint32_t>> needed_keys() const = 0;
    /// The time that a command would get now: see durable_types::stamp_time.
    virtual std::uint64_t agreed_time() const = 0;
    virtual void add_problem_source(problem_source) = 0;
    /// A standby has stopped for good. The problems show that even while the state is not open.
    virtual void report_stop(std::optional<health_problem> const&) = 0;
    /// A close waits until each of these calls has its resume_close(). So the effect of a command
    /// can still be taken back, with state_engine::execute_last.
    virtual void delay_close() = 0;
    virtual void resume_close() = 0;

    // -- for commands that throw

    /// Rebuilds a state that is half changed, without a turn of the loop.
    /// @throws boost::system::system_error with apply_threw, if it cannot.
    virtual void rebuild_now() = 0;
    /// An operator's wish to skip the command that a member waits at, or to confirm the claimed
    /// skips up to a position. Repeat the call while it returns unavailable.
    virtual error_code order_skip(position) = 0;
    virtual error_code confirm_skips(position) = 0;
    /// See client_sessions::unconfirmed.
    virtual std::map<position, std::string> const& unconfirmed_skips() const noexcept = 0;

    // -- for named states

    /// The parts to which named_state adds its state. Null once an opening has begun.
    virtual state_parts<durable_types>* unopened_parts() = 0;
    /// Passes all later changes on to the engine of a named state.
    virtual void forward_changes(std::weak_ptr<state_engine> to) = 0;
    /// Opens the log, unless an opening has begun, and completes when it is open.
    virtual void join(arriving<durable_report>&) = 0;
    /// Calls `f`, which must not use the engine, once all commands submitted so far have completed.
    virtual void when_answered(shared_function<void(error_code)> f) = 0;
    /// A named state was destroyed, so its operations end. Its commands may still take effect.
    virtual void leave(named_types const&) = 0;

protected:
    ~state_host() = default;
};

/* The engine behind one basic_durable or basic_replicated, whose functions have the same names and
 * document these. It takes ownership of the handlers, which arrive as waiters.
 *
 * state_runner implements it for the first state of a log, and named_state for each further one.
 */
class state_engine : public change_source {
public:
    virtual ~state_engine() = default;

    any_state const& state() const noexcept { return *state_; }
    /// Called on the loop after each change of the state, and with an error once the state has
    /// stopped. Must not throw. With a state_lender it also comes before the state is lent, and must
    /// then only read it.
    void on_change(shared_function<void(error_code)> f) { changed_ = std::move(f); }

    virtual void open(arriving<durable_report>&) = 0;
    /// The waiter and the command are the same object.
    virtual void execute(waiting_operation&, any_command&, client_command const* from) = 0;
    /// As execute(), but a close accepts the command until it reaches the log.
    virtual void execute_last(waiting_operation&, any_command&) = 0;
    /// A linearizable read: calls `f(error_code)`, which must not throw, once the state holds all
    /// commands that are committed now, and all that were submitted here earlier.
    virtual void when_current(shared_function<void(error_code)> f) = 0;
    /// when_current() for a database_state: see database_driver::query.
    virtual void query_database(shared_function<void(any_state const&)> const& /*read*/,
                                shared_function<void(error_code)> const& /*done*/,
                                shared_function<bool()> const& /*is_wanted*/ = {})
    {
    }
    /// Makes the handler of a program's query, for one of these two. The query counts until that is
    /// destroyed. If too many wait, it calls `f(overloaded)` instead, and returns null.
    /// @param bytes  of the query's arguments
    template <class F>
    shared_function<void(error_code)> admit_query(std::size_t bytes, F f)
    {
        if (auto counted = queries_->admit(bytes))
            return
                [f = std::move(f), counted = std::move(counted)](error_code ec) mutable { f(ec); };
        f(overloaded_by(command_limit::waiting_queries));
        return nullptr;
    }
    /// when_current() for a program's query, which may be refused: see admit_query().
    template <class F>
    void query(std::size_t bytes, F f)
    {
        if (auto admitted = admit_query(bytes, std::move(f)))
            when_current(std::move(admitted));
    }
    virtual void snapshot(arriving<snapshot_info>&) = 0;
    virtual void close(arriving<>&) = 0;
    /// The owner was destroyed. Aborts waiting operations, and ignores later reports from the log
    /// and the store.
    virtual void abandon() = 0;

    virtual durable_options const& options() const noexcept = 0;
    virtual state_status status() const noexcept = 0;
    /// Finds the problems anew, and posts their changes to the hook.
    virtual std::vector<health_problem> check_health() const = 0;
    state_host& host() const noexcept { return *host_; }
    state_source& source() const noexcept { return *source_; }

protected:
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

    // These three are set when the engine is made, and stay the same.
    any_state const* state_ = nullptr;
    state_host* host_ = nullptr;
    state_source* source_ = nullptr;
    shared_function<void(error_code)> changed_;
    fifo<std::weak_ptr<state_engine>> beside_; ///< The engines of the named states.

private:
    std::shared_ptr<waiting_calls> queries_ = new_shared<waiting_calls>(std::size_t{256} << 20);
};

/// A named state on the same log as this engine's.
inline any_state const& state_named(state_engine const& e, std::string const& name)
{
    return *(e.state().host ? *e.state().host : e.state()).beside.at(name);
}

/// Makes the engine of a state on a local disk. Moves from the options.
/// @throws std::invalid_argument naming field, value and rule.
template <class World>
std::shared_ptr<state_engine> make_durable_engine(World const&, durable_options&,
                                                  durable_types const&);

} // namespace perdure::detail

#endif
