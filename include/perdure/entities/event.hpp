// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_ENTITIES_EVENT_HPP
#define PERDURE_ENTITIES_EVENT_HPP

#include <perdure/config.hpp>
#include <perdure/detail/shared_function.hpp>

#include <cstddef>
#include <string>
#include <utility>
#include <vector>

namespace perdure {

/// An event that an entity has published. A plain value.
template <class Event>
struct entity_event {
    std::string id{};  ///< The same in each delivery, and in no other event of these entities.
    std::string key{}; ///< The entity that has published it.
    Event value{};     ///< As it was passed to entity_context::publish.

    /// For Boost.Serialization.
    void serialize(auto& archive, unsigned) { archive& id& key& value; }
};

/** The next events of one shard for one consumer, in order: see basic_entities::async_receive.
 *
 *  The shard hands out no others while this batch is open. If its last copy is destroyed without
 *  acknowledge(), the events come again.
 *
 *  @par Thread safety  Distinct objects: safe. It may outlive the entities.
 */
template <class Event>
class event_batch {
public:
    /// An empty batch, as it comes with an error.
    event_batch() = default;
    /// @cond
    event_batch(std::vector<entity_event<Event>> events,
                detail::shared_function<void()> acknowledge)
        : events_(std::move(events)), acknowledge_(std::move(acknowledge))
    {
    }
    /// @endcond

    auto begin() const noexcept { return events_.begin(); }      ///< The oldest event.
    auto end() const noexcept { return events_.end(); }          ///< The end of the events.
    std::size_t size() const noexcept { return events_.size(); } ///< At most 256.

    /// Lets the shard forget these events. It returns at once, so after a crash or a close they may
    /// still come again.
    void acknowledge() const
    {
        if (acknowledge_)
            acknowledge_();
    }

private:
    std::vector<entity_event<Event>> events_;
    detail::shared_function<void()> acknowledge_;
};

} // namespace perdure

#endif
