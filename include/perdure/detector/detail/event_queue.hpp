// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_DETAIL_EVENT_QUEUE_HPP
#define PERDURE_DETECTOR_DETAIL_EVENT_QUEUE_HPP

#include <perdure/detector/detail/peer_index.hpp>
#include <perdure/detector/event.hpp>
#include <perdure/detector/heartbeat.hpp>

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <utility>

namespace perdure::detail {

/// Events that nobody has fetched yet. If too many gather, only each peer's latest is kept.
class event_queue {
public:
    std::size_t size() const noexcept { return events_.size(); }

    void push(peer_event const& event)
    {
        events_.push_back(event);
        many_ = many_ || events_.size() > 1024;
    }

    /// The oldest one, or nothing. O(1).
    std::optional<peer_event> poll()
    {
        if (events_.empty())
            return std::nullopt;
        auto event = std::move(events_.front());
        events_.pop_front();
        if (events_.empty() && std::exchange(many_, false))
            events_ = std::deque<peer_event>(); // else it would keep some bytes for each of them
        return event;
    }

    /// Keeps the latest event of each peer for which `watched(node)`; it says how many of the peer's
    /// it stands for. Returns how many were replaced by later ones. O(n).
    template <class Watched>
    std::uint64_t keep_latest(Watched&& watched)
    {
        std::uint64_t skipped = 0;
        peer_index latest;
        auto const node_of = [this](peer_index::slot_type i) { return events_[i].node; };
        for (auto i = static_cast<peer_index::slot_type>(events_.size()); i-- != 0;)
            if (auto const later = latest.find(node_of(i), node_of)) {
                events_[*later].skipped += events_[i].skipped + 1;
                ++skipped;
            } else {
                latest.add(node_of(i), i);
            }
        std::deque<peer_event> kept;
        for (std::size_t i = 0; i != events_.size(); ++i)
            if (latest.find(events_[i].node, node_of) == i && watched(events_[i].node))
                kept.push_back(events_[i]);
        events_ = std::move(kept);
        return skipped;
    }

private:
    std::deque<peer_event> events_;
    bool many_ = false; // since it was last empty
};

} // namespace perdure::detail

#endif
