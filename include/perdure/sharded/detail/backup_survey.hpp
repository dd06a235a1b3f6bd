// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_BACKUP_SURVEY_HPP
#define PERDURE_SHARDED_DETAIL_BACKUP_SURVEY_HPP

#include <perdure/backup/detail/backup_storage.hpp>
#include <perdure/backup/detail/commit_times.hpp>
#include <perdure/backup/restore_backup.hpp>
#include <perdure/backup/restore_options.hpp>
#include <perdure/error.hpp>
#include <perdure/sharded/detail/backup_index.hpp>
#include <perdure/sharded/detail/backup_journal.hpp>
#include <perdure/sharded/detail/backup_overlay.hpp>
#include <perdure/sharded/detail/checked_options.hpp>
#include <perdure/sharded/detail/shard_backups.hpp>
#include <perdure/world/detail/explained.hpp>

#include <boost/system/errc.hpp>

#include <algorithm>
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Finds out how far the backups of a cluster's shards have come. Its functions block, and change
 * nothing.
 *
 * It reads the journals before the shards, and measures a lag only against watermarks. So a backup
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
        std::uint32_t newest_history = 0;
    };
    struct fault {
        std::string storage{};
        error_code cause{};
        /// Another attempt may find commands there, so this is no lag that an operator could accept.
        bool is_outage = false;
    };

    /// Reads the index. `connect` outlives this object.
    explicit backup_survey(shard_connector const& connect) : connect_(connect)
    {
        error_code ec;
        index_ = backup_index::of(objects_of(*connect(backup_index::storage_name), ec));
        note(backup_index::storage_name, ec, may_pass(ec));
    }

    /// The numbers of shards that the index names. perdure 0.8 wrote no index.
    std::set<std::uint32_t> counts() const
    {
        std::set<std::uint32_t> all;
        for (auto const& o : index_.owners)
            all.insert(o.shards);
        return all;
    }
    /// The storages that could not be read.
    std::vector<fault> const& faults() const noexcept { return faults_; }

    /// Enough for storage_of(). @param restores  chooses the shards whose runs stay in memory
    void read_journals(backup_journal::shard_filter const& restores)
    {
        for (auto const& j : index_.journals)
            read_journal(j.storage_name(), restores);
        // Without any watermark, the backup would pass as one of perdure 0.8.
        if (claims_.empty() && faults_.empty() && !index_.journals.empty())
            note(index_.journals.front().storage_name(),
                 explained(make_error_code(boost::system::errc::no_such_file_or_directory),
                           "all journals of the nodes are missing, or may not be read"));
    }

    /// Call it once, in place of read_journals(), and before the functions below. Of `to`, only the
    /// history and the keys count.
    void read_shards(std::uint32_t count, restore_point const& to,
                     backup_journal::shard_filter const& restores)
    {
        read_journals(restores);
        for (std::uint32_t n = 0; n != count; ++n)
            shards_.push_back(read_shard(n, count, to));
    }

    /// A shard's storage, together with its runs.
    backup_overlay storage_of(std::uint32_t n, std::uint32_t count,
                              log_packing const& packing) const
    {
        return {connect_(backup_name(n, count)),
                runs_.contains(n) ? runs_.at(n) : std::vector<backup_run>(), packing.encryption,
                counts().contains(count) && !index_.journals.empty()};
    }

    /// The highest one of any shard.
    std::uint32_t newest_history() const
    {
        return shards_.empty()
                   ? 0
                   : (std::ranges::max)(shards_, {}, &shard::newest_history).newest_history;
    }

    /// The shards that the newest cluster has not begun to write. Their newest history is that of the
    /// cluster which it has replaced, so it does not fit the others.
    std::vector<std::uint32_t> outdated() const
    {
        auto least = newest_history();
        bool has_owner = false;
        for (auto const& newest : index_.owners)
            for (auto const& o : index_.owners)
                if (o.shards == shards_.size()) {
                    has_owner = true;
                    if (newest.history == newest_history() && o.cluster == newest.cluster)
                        least = (std::min)(least, o.history);
                }
        std::vector<std::uint32_t> all;
        for (std::uint32_t n = 0; has_owner && n != shards_.size(); ++n)
            if (shards_[n].newest_history != 0 && shards_[n].newest_history < least)
                all.push_back(n);
        return all;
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

    static bool may_pass(error_code const& ec)
    {
        return ec != condition::corruption && ec != errc::unsupported_version &&
               ec != boost::system::errc::no_such_file_or_directory &&
               ec != boost::system::errc::permission_denied;
    }
    void note(std::string const& storage, error_code const& ec, bool is_outage = false)
    {
        if (ec)
            faults_.push_back({storage, ec, is_outage});
    }

    void read_journal(std::string const& name, backup_journal::shard_filter const& restores)
    {
        error_code ec;
        auto const journal = backup_journal::read(*connect_(name), restores, ec);
        note(name, ec, may_pass(ec));
        journal.add_runs(runs_);
        for (auto const& [n, w] : journal.watermarks)
            claims_.emplace(n, claim{w, journal.every_ms});
    }

    shard read_shard(std::uint32_t n, std::uint32_t count, restore_point const& to)
    {
        auto const name = backup_name(n, count);
        backup_storage_of<backup_overlay> storage(storage_of(n, count, to.packing));
        error_code ec;
        auto histories = backup_names::by_history(storage.list(ec));
        if (ec || histories.empty()) {
            note(name, ec);
            return {};
        }
        auto const history = to.history != 0 ? to.history : histories.rbegin()->first;
        shard s{.ranges = list_ranges(storage, to.packing, ec),
                .newest_history = histories.rbegin()->first};
        note(name, ec);
        for (auto const& r : s.ranges)
            if (r.history == history)
                s.end = r;
        watermark latest; // By position first, because a clock may have been ahead.
        for (auto at = claims_.lower_bound(n); at != claims_.end() && at->first == n; ++at) {
            auto const& w = at->second.mark;
            if (!is_owned_by(histories[history], w.group))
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
        // The last record may share its time with later ones that the backup lacks.
        constexpr std::uint64_t shared_ms = commit_times::resolution.count();
        s.reached_ms = (std::max)(s.end.last_unix_ms, latest.unix_ms + shared_ms) - shared_ms;
        return s;
    }

    shard_connector const& connect_;
    backup_index index_;
    shard_runs runs_;
    std::multimap<std::uint32_t, claim> claims_; ///< By shard, of all nodes and clusters.
    std::vector<shard> shards_;
    std::vector<fault> faults_;
    std::uint64_t newest_ms_ = 0, every_ms_ = 0; ///< Of the watermarks that concern these shards.
};

} // namespace perdure::detail

#endif
