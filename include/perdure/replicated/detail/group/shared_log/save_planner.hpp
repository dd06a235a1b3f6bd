// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_SHARED_LOG_SAVE_PLANNER_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_SHARED_LOG_SAVE_PLANNER_HPP

#include <perdure/detail/flat_id_map.hpp>
#include <perdure/detail/id_map.hpp>
#include <perdure/detail/volume.hpp>
#include <perdure/replicated/detail/group/shared_log/shared_log_format.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

namespace perdure::detail {

/* Chooses the members that must save their states, so that a shared log stays within its share.
 *
 * The members may hold volume::needed_max() together, and each has a part of that by the size of its
 * state. The member that most exceeds its part saves. So a snapshot frees more than the last one
 * cost, unless the volume is small, and a large state is not saved for a short log.
 *
 * Members save in turn, so on average each holds half of what its snapshot frees. The planner
 * therefore begins when they hold half their states. If it waited for the whole limit, each would
 * hold twice its part before it saves, and a restart would replay twice as much as a group's.
 *
 * Invariant: the sums are those of the members.
 */
class save_planner {
public:
    /// The member has a new snapshot, or has opened. @param held  the bytes that its next ones free
    void on_saved(stream_id id, std::uint64_t state_bytes, std::uint64_t held)
    {
        remove(id);
        members_[id] = {state_bytes, held};
        states_ += state_bytes;
        unasked_ += held;
        next_search_ = 0;
    }
    /// The member has closed, or takes no snapshots.
    void remove(stream_id id)
    {
        if (auto const at = members_.find(id); at != members_.end()) {
            states_ -= at->second.state_bytes;
            unasked_ -= at->second.is_asked ? 0 : at->second.held;
            members_.erase(id);
        }
    }
    void on_appended(stream_id id, std::uint64_t bytes)
    {
        if (auto const at = members_.find(id); at != members_.end()) {
            at->second.held += bytes;
            unasked_ += at->second.is_asked ? 0 : bytes;
        }
    }

    /// The next member to ask; 0 if none. It is not asked again before on_saved().
    stream_id take_next(volume const& v)
    {
        auto const limit = v.needed_max(states_);
        if (unasked_ <= v.needed_max(states_ / 2) || (unasked_ <= limit && unasked_ < next_search_))
            return 0;
        auto const even = static_cast<double>(limit - (std::min)(limit, states_)) /
                          static_cast<double>(members_.size());
        auto const scale =
            limit >= states_ ? 1 : static_cast<double>(limit) / static_cast<double>(states_);
        stream_id next = 0;
        double most = 0;
        for (auto const& [id, m] : members_)
            if (auto const excess =
                    static_cast<double>(m.held) - scale * static_cast<double>(m.state_bytes) - even;
                !m.is_asked && excess > most) {
                next = id;
                most = excess;
            }
        if (next != 0) {
            members_[next].is_asked = true;
            unasked_ -= members_[next].held;
        }
        next_search_ = next == 0 ? unasked_ + limit / 256 : 0;
        return next;
    }

    /// The bytes that the member's snapshots have yet to free; nothing if it takes none.
    std::optional<std::uint64_t> held_by(stream_id id) const
    {
        auto const at = members_.find(id);
        return at == members_.end() ? std::nullopt : std::optional(at->second.held);
    }
    std::uint64_t largest_state() const
    {
        std::uint64_t bytes = 0;
        for (auto const& [id, m] : members_)
            bytes = (std::max)(bytes, m.state_bytes);
        return bytes;
    }

private:
    struct member {
        std::uint64_t state_bytes = 0, held = 0;
        bool is_asked = false;
    };

    flat_id_map<stream_id, member> members_;
    std::uint64_t states_ = 0;
    std::uint64_t unasked_ = 0;     ///< Held by the members that are not about to save.
    std::uint64_t next_search_ = 0; ///< A value of unasked_, because a search visits all members.
};

/* Lets a few members save at a time, in the order of their requests. Each snapshot takes descriptors,
 * and its trial takes the memory of a second state.
 *
 * Large and small states have their own places, so neither kind holds up the other.
 */
class save_places {
public:
    static constexpr std::size_t large_places = 2, small_places = 4;
    static constexpr std::uint64_t large_bytes = 4U << 20;

    /// Whether the member has a place. If not, it waits for one.
    bool take(stream_id id, std::uint64_t state_bytes)
    {
        auto const [at, is_new] = is_large_.try_emplace(id, state_bytes >= large_bytes);
        auto& line = at->second ? large_ : small_;
        if (is_new)
            line.push_back(id);
        auto const end =
            line.begin() + static_cast<std::ptrdiff_t>((std::min)(line.size(), places(at->second)));
        return std::find(line.begin(), end, id) != end;
    }
    /// Gives up the place, or the wait. @returns the member that gets the place; 0 if none does.
    stream_id leave(stream_id id)
    {
        auto const at = is_large_.find(id);
        if (at == is_large_.end())
            return 0;
        auto& line = at->second ? large_ : small_;
        auto const count = places(at->second);
        is_large_.erase(id);
        auto const own = std::ranges::find(line, id);
        bool const had_place = static_cast<std::size_t>(own - line.begin()) < count;
        line.erase(own);
        return had_place && line.size() >= count ? line[count - 1] : 0;
    }
    bool empty() const noexcept { return is_large_.empty(); }

private:
    static std::size_t places(bool is_large) { return is_large ? large_places : small_places; }

    id_map<stream_id, bool> is_large_;
    std::vector<stream_id> large_, small_; ///< The first ones have the places.
};

} // namespace perdure::detail

#endif
