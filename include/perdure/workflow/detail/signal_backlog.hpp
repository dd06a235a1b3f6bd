// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_SIGNAL_BACKLOG_HPP
#define PERDURE_WORKFLOW_DETAIL_SIGNAL_BACKLOG_HPP

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Orders the entries of one round. Places may have gaps, and 0 is none.
using entry_place = std::uint64_t;

/* The signals that earlier rounds of a workflow have left.
 *
 * In the format, each round begins with copies of them, with new numbers and times. This class
 * computes those on demand, so that a round pays only for the signals that it takes.
 *
 * Invariants:
 *   1. the places in a queue grow, and no queue is empty;
 *   2. the keys of a queue are those of its signals.
 */
template <class Entry>
class signal_backlog {
public:
    using placed_entries = std::map<entry_place, Entry>;

    std::uint32_t size() const noexcept { return size_; }
    /// The place after all its signals.
    entry_place end_place() const noexcept { return end_; }
    std::uint32_t count(std::string const& name) const
    {
        auto const at = queues_.find(name);
        return at == queues_.end() ? 0 : static_cast<std::uint32_t>(at->second.items.size());
    }
    bool has_key_of(Entry const& e) const
    {
        auto const at = queues_.find(e.name);
        return at != queues_.end() && at->second.keys.contains(e.error);
    }

    /// A signal as the present round has it. `number` is less than count(name).
    std::pair<entry_place, Entry> get(std::string const& name, std::uint32_t number) const
    {
        auto item = queues_.at(name).items[number];
        item.second.number = number;
        item.second.time = (std::max)(item.second.time, begun_);
        return item;
    }
    /// All its signals in their order, followed by `later`.
    std::vector<Entry> followed_by(std::vector<Entry> const& later) const
    {
        placed_entries sorted;
        for (auto const& [name, q] : queues_)
            for (std::uint32_t number = 0; number != q.items.size(); ++number)
                sorted.insert(get(name, number));
        std::vector<Entry> all;
        all.reserve(sorted.size() + later.size());
        for (auto& [place, e] : sorted)
            all.push_back(std::move(e));
        all.insert(all.end(), later.begin(), later.end());
        return all;
    }

    /// Begins a round at this time. Removes and returns the first `heard` signals of each name.
    placed_entries begin_round(std::int64_t time, std::map<std::string, std::uint32_t> const& heard)
    {
        if (time < begun_) // The clock was set back, and the signals keep their later time.
            for (auto& [name, q] : queues_)
                for (auto& [place, e] : q.items)
                    e.time = (std::max)(e.time, begun_);
        begun_ = time;
        placed_entries removed;
        for (auto const& [name, number] : heard)
            for (auto left = (std::min)(number, count(name)); left != 0; --left)
                removed.insert(pop_front(name));
        return removed;
    }
    void push_front(Entry&& e)
    {
        auto& q = admit(e);
        q.items.emplace_front(--first_, std::move(e));
    }
    void push_back(Entry&& e)
    {
        auto& q = admit(e);
        q.items.emplace_back(end_++, std::move(e));
    }

private:
    struct queue {
        std::deque<std::pair<entry_place, Entry>> items;
        std::set<std::string> keys; ///< Idempotency keys.
    };

    queue& admit(Entry const& e)
    {
        auto& q = queues_[e.name];
        if (!e.error.empty())
            q.keys.insert(e.error);
        ++size_;
        return q;
    }
    std::pair<entry_place, Entry> pop_front(std::string const& name)
    {
        auto& q = queues_.at(name);
        auto item = std::move(q.items.front());
        q.items.pop_front();
        q.keys.erase(item.second.error);
        if (q.items.empty())
            queues_.erase(name);
        --size_;
        return item;
    }

    std::map<std::string, queue> queues_;                     ///< By name.
    entry_place first_ = entry_place{1} << 63, end_ = first_; ///< It can grow at both ends.
    std::uint32_t size_ = 0;
    std::int64_t begun_ = 0; ///< No signal is older than its round.
};

} // namespace perdure::detail

#endif
