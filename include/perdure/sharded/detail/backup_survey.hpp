// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_BACKUP_SURVEY_HPP
#define PERDURE_SHARDED_DETAIL_BACKUP_SURVEY_HPP

#include <perdure/backup/detail/backup_storage.hpp>
#include <perdure/backup/restore_backup.hpp>
#include <perdure/backup/restore_options.hpp>
#include <perdure/error.hpp>
#include <perdure/sharded/detail/shard_backups.hpp>
#include <perdure/sharded/detail/watermark_store.hpp>
#include <perdure/sharded/detail/watermarks.hpp>

#include <algorithm>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Finds out how far the backups of a cluster's shards have come. Its functions block, and change
 * nothing.
 *
 * It reads the watermarks before the shards, and measures a lag only against watermarks. So a backup
 * that runs meanwhile causes neither a false loss nor a false lag, however long the survey takes.
 */
class backup_survey {
public:
    /// How far a shard may be behind the others, besides backup_options::every.
    static constexpr std::uint64_t lag_ms_max = 120'000;

    struct shard {
        std::vector<restorable_range> ranges{}; ///< Of all histories.
        restorable_range end{}; ///< The last one of the wanted history. Empty if that has no state.
        std::uint64_t reached_ms = 0; ///< It has all commands from before this time.
        bool has_lost_end = false;    ///< A watermark names records that it lacks.
    };
    struct fault {
        std::string storage{};
        error_code cause{};
    };

    /// Reads the index and the watermarks. `connect` outlives this object.
    explicit backup_survey(shard_connector const& connect) : connect_(connect)
    {
        error_code ec;
        auto const index = watermark_store::objects_of(*connect(watermark_store::index_name), ec);
        note(watermark_store::index_name, ec);
        for (auto const& o : index) {
            if (auto const n = watermark_store::number_after(watermark_store::count_prefix, o.name))
                counts_.push_back(n);
            else if (o.name.starts_with(watermark_store::node_prefix))
                read_node(o.name + '/');
        }
    }

    /// The numbers of shards that the index names. perdure 0.8 wrote no index.
    std::vector<std::uint64_t> const& counts() const noexcept { return counts_; }
    /// The storages that could not be read.
    std::vector<fault> const& faults() const noexcept { return faults_; }

    /// Call it once, before the functions below. Of `to`, only the history and the keys count.
    void read_shards(std::uint32_t count, restore_point const& to)
    {
        for (std::uint32_t n = 0; n != count; ++n)
            shards_.push_back(read_shard(n, backup_name(n, count), to));
    }

    std::vector<shard> const& shards() const noexcept { return shards_; }
    /// Without watermarks, an idle shard looks like one whose backup has stopped.
    bool has_watermarks() const noexcept { return newest_ms_ != 0; }
    std::uint64_t newest_ms() const noexcept { return newest_ms_; }
    /// All shards have all commands from before this time. 0: unknown.
    std::uint64_t complete_ms() const
    {
        return has_watermarks() ? (std::ranges::min)(shards_, {}, &shard::reached_ms).reached_ms
                                : 0;
    }

    /// The shards that may lack commands from before this time. The default of restore_point::unix_ms
    /// stands for the time that the others have reached.
    std::vector<std::uint32_t> lagging(std::uint64_t unix_ms) const
    {
        bool const is_timed = unix_ms != restore_point().unix_ms;
        auto const needed =
            is_timed ? unix_ms : newest_ms_ - (std::min)(newest_ms_, lag_ms_max + every_ms_);
        std::vector<std::uint32_t> all;
        for (std::uint32_t n = 0; has_watermarks() && n != shards_.size(); ++n)
            if (shards_[n].reached_ms < needed || (shards_[n].has_lost_end && !is_timed))
                all.push_back(n);
        return all;
    }

private:
    struct claim {
        watermark mark{};
        std::uint64_t every_ms = 0;
    };

    void note(std::string const& storage, error_code const& ec)
    {
        if (ec)
            faults_.push_back({storage, ec});
    }

    void read_node(std::string const& name)
    {
        auto const storage = connect_(name);
        error_code ec;
        watermarks found;
        // A running node may replace the object after it was listed.
        for (int attempt = 0; attempt == 0 || (ec && attempt != 3); ++attempt)
            if (auto const objects = watermark_store::objects_of(*storage, ec = {}); !ec)
                found = watermark_store::read(*storage, objects, ec);
        note(name, ec);
        for (auto const& [n, w] : found.shards)
            claims_.emplace(n, claim{w, found.every_ms});
    }

    shard read_shard(std::uint32_t n, std::string const& name, restore_point const& to)
    {
        auto const storage = connect_(name);
        error_code ec;
        auto histories = backup_names::by_history(storage->list(ec));
        if (ec || histories.empty()) {
            note(name, ec);
            return {};
        }
        auto const history = to.history != 0 ? to.history : histories.rbegin()->first;
        shard s{list_ranges(*storage, to.packing, ec)};
        note(name, ec);
        for (auto const& r : s.ranges)
            if (r.history == history)
                s.end = r;
        watermark latest; // By position first, because a clock may have been ahead.
        for (auto at = claims_.lower_bound(n); at != claims_.end() && at->first == n; ++at) {
            auto const& w = at->second.mark;
            if (std::ranges::count(histories[history], backup_names::group_owner({w.group, 0}),
                                   &stored_object::name) == 0)
                continue;
            every_ms_ = (std::max)(every_ms_, at->second.every_ms);
            if (w.last > s.end.last) {
                s.has_lost_end = true;
                newest_ms_ = (std::max)(newest_ms_, w.unix_ms);
            } else if (std::pair(w.last, w.unix_ms) > std::pair(latest.last, latest.unix_ms)) {
                latest = w;
            }
        }
        newest_ms_ = (std::max)(newest_ms_, latest.unix_ms);
        s.reached_ms = (std::max)(s.end.last_unix_ms, latest.unix_ms);
        return s;
    }

    shard_connector const& connect_;
    std::vector<std::uint64_t> counts_;
    std::multimap<std::uint32_t, claim> claims_; ///< By shard, of all nodes and clusters.
    std::vector<shard> shards_;
    std::vector<fault> faults_;
    std::uint64_t newest_ms_ = 0, every_ms_ = 0; ///< Of the watermarks that concern these shards.
};

} // namespace perdure::detail

#endif
