// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BACKUP_DETAIL_BACKUP_ENGINE_HPP
#define PERDURE_BACKUP_DETAIL_BACKUP_ENGINE_HPP

#include <perdure/backup/backup_options.hpp>
#include <perdure/backup/detail/backup_storage.hpp>
#include <perdure/backup/detail/backup_tail.hpp>
#include <perdure/durable/detail/state_engine.hpp>
#include <perdure/world/detail/any_world.hpp>
#include <perdure/world/detail/ask.hpp>

#include <functional>
#include <memory>
#include <optional>
#include <string>

namespace perdure::detail {

/// The engine of basic_backup, whose functions have the same names and document these.
class backup_engine : public call_target {
public:
    virtual ~backup_engine() = default;

    virtual asio::any_io_executor const& executor() const noexcept = 0;
    virtual void open(waiting<>) = 0;
    virtual void reach(position, waiting<>) = 0;
    virtual backup_status status() const = 0;
    /// The state's directory.
    virtual std::string const& directory() const noexcept = 0;
    virtual void abandon() = 0;

    // -- for a shard, whose node has a journal: see backup_tail.hpp

    /// Call it before open(). Each term then continues after the journals' runs.
    virtual void read_runs_from(run_source) = 0;
    /// Only a leader has a tail, once its storage has a state. This may call the program.
    /// @param may_hold  the caller stores the fresh records, and then calls one of the next two functions
    virtual std::optional<backup_tail> take_tail(bool may_hold) = 0;
    /// The journal has these records.
    virtual void on_journaled(position_range) = 0;
    /// Sends the held records to the shard's own storage.
    virtual void send_held() = 0;
};

/// @throws std::invalid_argument naming field, value and rule.
template <class World>
std::shared_ptr<backup_engine>
make_backup_engine(World const&, std::shared_ptr<state_engine> const&,
                   std::unique_ptr<backup_storage>&, backup_options&);

/// Connects to a group's storage anew.
using storage_factory = std::function<std::unique_ptr<backup_storage>()>;

/// The same for a state in a group. @param jobs  runs the blocking work, which other backups may share
template <class World>
std::shared_ptr<backup_engine>
make_backup_engine(World const&, std::shared_ptr<state_engine> const&, storage_factory&,
                   backup_options&, World const* jobs = nullptr);

} // namespace perdure::detail

#endif
