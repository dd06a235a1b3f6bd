// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BACKUP_DETAIL_BACKUP_ENGINE_HPP
#define PERDURE_BACKUP_DETAIL_BACKUP_ENGINE_HPP

#include <perdure/backup/backup_options.hpp>
#include <perdure/backup/detail/backup_storage.hpp>
#include <perdure/durable/detail/state_engine.hpp>
#include <perdure/world/detail/any_world.hpp>
#include <perdure/world/detail/ask.hpp>

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

namespace perdure::detail {

/// The storage has all commands that a group had committed by a time.
struct backup_reach {
    std::uint64_t group = 0; ///< Its identity.
    position last = 0;       ///< As in backup_status.
    std::uint64_t unix_ms = 0;
};

/// The engine of basic_backup, whose functions have the same names and document these.
class backup_engine : public call_target {
public:
    virtual ~backup_engine() = default;

    virtual asio::any_io_executor const& executor() const noexcept = 0;
    virtual void open(waiting<>) = 0;
    virtual void reach(position, waiting<>) = 0;
    virtual backup_status status() const = 0;
    /// Only a leader knows this, once its storage has a state.
    virtual std::optional<backup_reach> reached() const = 0;
    /// The state's directory.
    virtual std::string const& directory() const noexcept = 0;
    virtual void abandon() = 0;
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
