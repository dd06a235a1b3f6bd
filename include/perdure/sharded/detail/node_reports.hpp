// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_NODE_REPORTS_HPP
#define PERDURE_SHARDED_DETAIL_NODE_REPORTS_HPP

#include <perdure/sharded/detail/node_message.hpp>
#include <perdure/sharded/detail/shard_map.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <utility>
#include <vector>

namespace perdure::detail {

/// A node reports at least this often.
inline constexpr std::chrono::seconds report_interval{1};
/// A report, and the confirmation of a map, count for this long.
inline constexpr std::chrono::seconds report_lifetime{3};

/* The last report of each node. It is also their failure detector: a node is silent once its report
 * has expired, or its connection has ended.
 *
 * Its clock stands still while this process is paused, so that a pause does not make all others
 * silent.
 */
class node_reports {
public:
    /// The time for which this process has run.
    std::chrono::nanoseconds clock() const noexcept { return clock_; }

    void advance(time_point now)
    {
        clock_ += std::min<std::chrono::nanoseconds>(now - last_.value_or(now), report_interval);
        last_ = now;
        std::erase_if(all_,
                      [this](auto const& e) { return e.second.at < clock_ - report_lifetime; });
        std::erase_if(rivals_, [this](auto const& r) { return r.second < clock_; });
    }

    /// @returns whether it says something new.
    bool add(member_id from, node_report r)
    {
        r.clock = 0;
        r.stamp = 0;
        auto& e = all_[from];
        bool const is_new = e.number == 0 || e.report != r;
        e = {std::move(r), clock_, ++last_number_};
        return is_new;
    }
    void remove(member_id id) { all_.erase(id); }

    /// Notes that another process claims this node's id. That expires like a report.
    void add_rival(member_id id) { rivals_[id] = clock_ + report_lifetime; }
    bool has_rival(member_id id) const { return rivals_.contains(id); }

    /// Null if that node is silent.
    node_report const* of(member_id id) const
    {
        auto const at = all_.find(id);
        return at == all_.end() ? nullptr : &at->second.report;
    }
    /// The nodes that have a report, in the order in which these arrived.
    std::vector<member_id> oldest_first() const
    {
        std::vector<member_id> ids;
        ids.reserve(all_.size());
        for (auto const& [id, e] : all_)
            ids.push_back(id);
        std::ranges::sort(ids, {}, [this](member_id id) { return all_.at(id).number; });
        return ids;
    }

private:
    struct entry {
        node_report report{};
        std::chrono::nanoseconds at{};
        std::uint64_t number = 0;
    };

    std::map<member_id, entry> all_;
    std::map<member_id, std::chrono::nanoseconds> rivals_; ///< Until then.
    std::uint64_t last_number_ = 0;
    std::chrono::nanoseconds clock_{};
    std::optional<time_point> last_;
};

} // namespace perdure::detail

#endif
