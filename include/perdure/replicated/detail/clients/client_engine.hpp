// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CLIENTS_CLIENT_ENGINE_HPP
#define PERDURE_REPLICATED_DETAIL_CLIENTS_CLIENT_ENGINE_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/durable/detail/commands/record.hpp>
#include <perdure/durable/detail/commands/waiting_calls.hpp>
#include <perdure/durable/detail/durable_types.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/client_options.hpp>
#include <perdure/replicated/peer_link_event.hpp>
#include <perdure/world/detail/call_target.hpp>
#include <perdure/world/detail/waiter.hpp>

#include <boost/asio/any_io_executor.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <vector>

namespace perdure::detail {

/// The engine of basic_replicated_client, whose functions document these.
class client_engine : public call_target {
public:
    /// Gets the result's bytes. Must not throw.
    using answer_function = std::function<void(error_code, std::span<std::byte const>)>;

    virtual ~client_engine() = default;
    virtual asio::any_io_executor const& executor() const noexcept = 0;
    /// See state_engine::execute.
    virtual void execute(waiting_operation&, any_command&, client_command const* from) = 0;
    /// @param is_wanted  returns false once the caller has cancelled its wait
    virtual void query(std::uint32_t number, std::vector<std::byte> arguments, answer_function,
                       std::function<bool()> is_wanted) = 0;
    virtual std::vector<peer_link_status> status() const = 0;
    /// Replaces replicated_client_options::members, because all of those may have left.
    /// @param alternatives  other addresses of the same members
    virtual void set_members(std::vector<member_address>,
                             std::vector<member_address> const& alternatives) = 0;
    /// Counts all later calls as this shard's, instead of against its own bytes_waiting_max.
    virtual void share_limit(std::shared_ptr<waiting_calls>, std::size_t shard) = 0;
    virtual bool has_calls() const noexcept = 0;
    /// Ends the calls with this error, or with errc::timed_out if they may have taken effect.
    virtual void end_calls(error_code why) = 0;
    virtual void abandon() = 0;
};

/// Uses only the parts of the types that command_types_of() sets. Without `state`, it compares no class.
/// @throws std::invalid_argument naming field, value and rule.
template <class World>
std::shared_ptr<client_engine> make_client_engine(World const&, replicated_client_options&,
                                                  durable_types const&);

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
