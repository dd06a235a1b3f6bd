// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_SHARDED_ENGINE_HPP
#define PERDURE_SHARDED_DETAIL_SHARDED_ENGINE_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/durable/detail/commands/record.hpp>
#include <perdure/durable/detail/durable_types.hpp>
#include <perdure/durable/detail/state_engine.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/detail/clients/client_engine.hpp>
#include <perdure/sharded/detail/node_measurements.hpp>
#include <perdure/sharded/detail/node_request.hpp>
#include <perdure/sharded/key.hpp>
#include <perdure/sharded/options.hpp>
#include <perdure/sharded/status.hpp>
#include <perdure/world/detail/ask.hpp>
#include <perdure/world/detail/call_target.hpp>
#include <perdure/world/detail/waiter.hpp>

#include <boost/asio/any_io_executor.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

struct shard_map;

/// The progress of one node's backup.
struct node_backup_status {
    std::chrono::nanoseconds age{};          ///< The highest backup_status::age of its shards.
    std::chrono::nanoseconds every{};        ///< See backup_options.
    std::optional<health_problem> problem{}; ///< One that concerns no single shard.
};

/// Follows the copies of one node, as a backup does.
class copy_observer {
public:
    /// Gets each copy of a founded shard once it is open, and a null state when it has closed.
    virtual void on_copy(std::uint32_t shard, std::uint32_t shards,
                         std::shared_ptr<state_engine> const&) = 0;
    /// The node calls it at least once a second, as soon as it has a map.
    virtual node_backup_status step(member_id self, shard_map const&) = 0;

protected:
    ~copy_observer() = default;
};

/// Follows the shards that one node leads. Its functions must not call the node.
class lead_observer {
public:
    /// Gets the node's copy when that begins to lead, and null when it has ceased to.
    virtual void on_lead(std::uint32_t shard, std::shared_ptr<state_engine> const&) = 0;
    /// The node has closed, or could not open.
    virtual void on_end(error_code) = 0;

protected:
    ~lead_observer() = default;
};

/// A query for one shard. See client_engine::query.
struct shard_query {
    std::uint32_t number = 0;
    std::vector<std::byte> arguments{};
    client_engine::answer_function answer{};
    std::function<bool()> is_wanted{};
};

/// The engine of basic_sharded, whose functions document these.
class sharded_engine : public call_target {
public:
    virtual ~sharded_engine() = default;

    virtual asio::any_io_executor const& executor() const noexcept = 0;
    virtual sharded_options const& options() const noexcept = 0;
    virtual any_world const& world() const noexcept = 0;
    virtual durable_types const& types() const noexcept = 0;
    virtual void open(waiting<>) = 0;
    virtual void close(waiting<>) = 0;
    virtual void abandon() = 0;

    /// See state_engine::execute.
    virtual void execute(waiting_operation&, any_command&, client_command const* from,
                         shard_key) = 0;
    virtual void query(shard_key, shard_query) = 0;
    /// Calls `f` with the number of shards, as soon as that is known.
    virtual void count_shards(std::function<void(error_code, std::uint32_t)> f) = 0;
    virtual void change(node_request, waiting<>) = 0;
    virtual void recover(std::vector<member_id> lost, waiting<recovered_shards>) = 0;

    virtual sharded_status status() = 0;
    virtual node_measurements measurements() const = 0;
    virtual std::string address() const = 0;
    virtual void observe(std::weak_ptr<copy_observer>) = 0;
    /// Call it before open().
    virtual void observe_leads(std::weak_ptr<lead_observer>) = 0;
    /// Calls `f` for each open copy of a shard.
    virtual void for_each_copy(std::function<void(state_engine const&)> const& f) const = 0;
};

/// Copies the options, so that the caller need not compile that.
/// @throws std::invalid_argument naming field, value and rule.
template <class World>
std::shared_ptr<sharded_engine> make_sharded_engine(World const&, sharded_options const&,
                                                    durable_types const&);

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
