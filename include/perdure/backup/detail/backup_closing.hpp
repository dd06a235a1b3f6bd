// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BACKUP_DETAIL_BACKUP_CLOSING_HPP
#define PERDURE_BACKUP_DETAIL_BACKUP_CLOSING_HPP

#include <perdure/durable/detail/log/committed_log.hpp>
#include <perdure/durable/detail/state_engine.hpp>
#include <perdure/durable/event.hpp>
#include <perdure/error.hpp>
#include <perdure/time.hpp>
#include <perdure/wal/position.hpp>
#include <perdure/world/detail/alarm.hpp>
#include <perdure/world/detail/run_on.hpp>

#include <algorithm>
#include <chrono>
#include <optional>
#include <string>
#include <utility>

namespace perdure::detail {

/* Keeps a state's close waiting while its backup sends the rest, and reports what is missing.
 *
 *     begin() -> wait() -> conclude() -> the lock is released, if the storage answers -> resume()
 */
template <class World>
class backup_closing {
public:
    explicit backup_closing(World const& world) : world_(world) {}

    /// Null unless this backup must send the rest. A member's log counts even after it has left.
    committed_log* log() const noexcept { return log_; }
    bool is_waiting() const noexcept { return bool(done_); }
    bool has_concluded() const noexcept { return has_concluded_; }
    bool is_complete() const noexcept { return has_concluded_ && !loss_; }
    /// The last record that the storage is known to have. @param own  the backup's status
    position stored(position own) const noexcept { return (std::max)(own, successor_has_); }

    void begin(committed_log* log) noexcept { log_ = log; }
    /// Another member has sent the records up to this one.
    void on_successor(position last) noexcept { successor_has_ = last; }

    template <class F>
    void wait(close_listener::done_function done, F on_timeout)
    {
        constexpr std::chrono::seconds patience(4);
        done_ = std::move(done);
        alarm_.emplace(world_).set(after(world_.now(), patience), std::move(on_timeout));
    }

    /// Only the first call counts. @param why  the backup has not got further
    void conclude(position own, position needed, error_code const& why)
    {
        if (!std::exchange(has_concluded_, true) && stored(own) < needed)
            loss_ = {durable_event_kind::backup_incomplete, stored(own) + 1, why,
                     "it may lack the commands up to position " + std::to_string(needed)};
    }

    /// Lets the close continue, in a later turn of the loop.
    void resume()
    {
        alarm_.reset();
        if (auto done = std::exchange(done_, nullptr))
            run_on(world_.get_executor(), [done = std::move(done), loss = loss_] { done(loss); });
    }
    /// The loop is gone.
    void drop() { done_ = nullptr; }

private:
    World world_;
    committed_log* log_ = nullptr;
    close_listener::done_function done_;
    std::optional<alarm<World>> alarm_;
    std::optional<durable_event> loss_;
    position successor_has_ = 0;
    bool has_concluded_ = false;
};

} // namespace perdure::detail

#endif
