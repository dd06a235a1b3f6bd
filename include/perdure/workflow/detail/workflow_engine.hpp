// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_WORKFLOW_ENGINE_HPP
#define PERDURE_WORKFLOW_DETAIL_WORKFLOW_ENGINE_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/durable/detail/state_engine.hpp>
#include <perdure/workflow/detail/workflow_run.hpp>
#include <perdure/workflow/options.hpp>
#include <perdure/workflow/result.hpp>
#include <perdure/world/detail/ask.hpp>

#include <boost/asio/any_io_executor.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <typeindex>
#include <vector>

namespace perdure {
struct replicated_options;
}

namespace perdure::detail {

struct replicated_engine;

/// A function that runs as a workflow.
struct workflow_function {
    std::string name;
    std::uint32_t version = 0;
    void (*address)() = nullptr;
    workflow_maker make;
};

/// The numbers of the workflows that list() would show, by their state.
struct workflow_census {
    std::size_t running = 0, failing = 0, parked = 0;
    std::chrono::nanoseconds attempt_age{}; ///< Of the oldest attempt that has not returned.
};

/* The engine behind basic_workflows: it keeps the journals and runs the coroutines. The functions
 *  of basic_workflows have the same names, and document these.
 */
class workflow_engine : public call_target {
public:
    virtual ~workflow_engine() = default;
    virtual asio::any_io_executor const& executor() const noexcept = 0;
    virtual void provide(std::type_index, void* service) = 0;
    virtual void add(workflow_function) = 0;
    virtual void keep(own_state_type) = 0;
    /// Throws std::logic_error if there is none of this type.
    virtual void const* own_state(std::type_index) const = 0;
    /// As that of state_engine.
    virtual void query(std::size_t bytes, std::function<void(error_code)>) = 0;
    using changed_handler = std::function<void(error_code, std::vector<std::byte> result)>;
    virtual void change(detail::workflow_change, changed_handler) = 0;
    virtual step_home const& home() const noexcept = 0;
    /// The engine that keeps the journals; null once it is closed.
    virtual state_engine const* journals() const noexcept = 0;
    /// The group that keeps the journals. @throws std::invalid_argument once it is closed.
    virtual replicated_engine group() const = 0;
    virtual void open(waiting<workflow_report>) = 0;
    virtual void start(std::string id, next_round const&, waiting<bool>) = 0;
    /// `what` is a signal or a cancel.
    virtual void tell(std::string id, detail::workflow_entry what, waiting<bool>) = 0;
    virtual void terminate(std::string id, std::string const& reason, waiting<bool>) = 0;
    virtual void give_up(std::string id, std::string const& step, waiting<bool>) = 0;
    virtual void result(std::string id, waiting<workflow_result>) = 0;
    virtual void close(waiting<>) = 0;
    virtual void abandon() = 0;
    virtual std::vector<workflow_status> list(std::string const& first_id,
                                              std::size_t count_max) const = 0;
    virtual std::vector<workflow_status> list_stuck(std::chrono::nanoseconds age_max,
                                                    std::size_t count_max) const = 0;
    virtual workflow_census census() const = 0;
    virtual workflow_counters counters() const noexcept = 0;
};

/// @throws std::invalid_argument, see validate.
template <class World>
std::shared_ptr<workflow_engine> make_workflow_engine(World world, workflow_options options);
/// The same with the journals in a group's state. `world` has its streams, see streams_of.
template <class World>
std::shared_ptr<workflow_engine> make_group_workflow_engine(World world, workflow_options options,
                                                            replicated_options group);
/// The same beside another state of a group; see make_named_state.
template <class World>
std::shared_ptr<workflow_engine>
make_group_workflow_engine(World const& world, workflow_options options,
                           replicated_engine const& group, std::string const& name);

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
