// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_LOG_GROUP_REPLAY_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_LOG_GROUP_REPLAY_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/durable/detail/commands/skip_record.hpp>
#include <perdure/durable/detail/log/log_opener.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/detail/consensus/log_point.hpp>
#include <perdure/replicated/detail/consensus/replica_core.hpp>
#include <perdure/replicated/detail/group/log/restored_log.hpp>
#include <perdure/replicated/options.hpp>
#include <perdure/wal/position.hpp>

#include <boost/core/demangle.hpp>
#include <boost/system/errc.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <typeinfo>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Recovers a replica from the snapshot and the log on this member's disk.
 *
 * A log that exceeds the limit of memory is read twice. The first pass only examines the entries
 * that it drops, because the end of the log shows whether the member can start without them. If it
 * can, the second pass applies them. If the member must write them again, as after damage, the
 * second pass keeps them.
 *
 * Invariants:
 * 1. The replica gets no record after one has failed.
 * 2. The replica lacks only entries that the state has, once the last pass has ended. If `apply`
 *    has broken the state, the member stops in its first step instead.
 */
class group_replay {
public:
    explicit group_replay(replica_core& r) : replica_(r) {}

    /// @param resume  of the snapshot that was loaded; empty if there is none.
    /// @param first  the position of the log's first record.
    error_code begin(std::vector<std::byte> const& resume, position first,
                     std::type_info const& state, durable_report& report)
    {
        report_ = &report;
        failed_ = {}; // See replay_target::look_ahead.
        restored_.reset();
        error_code ec;
        if (!resume.empty())
            replica_.restore(decode_log_point(resume, ec));
        else if (std::ranges::any_of(report.snapshots.passed, [](passed_over const& s) {
                     return s.reason == errc::cannot_decode && !s.crashed_before;
                 })) {
            ec = errc::cannot_decode;
            report.detail = "snapshots: the type " + boost::core::demangle(state.name()) +
                            " cannot be read from them";
        }
        if (!ec)
            loaded_ = replica_.point().index;
        point_ = replica_.point();
        next_ = first;
        return ec;
    }
    /// The oldest committed entries leave memory while the log takes more than this.
    void limit_memory(std::size_t bytes) noexcept { memory_max_ = bytes; }
    /// A database has no fencing tokens, so it keeps its indexes if it continues alone.
    void keep_indexes() noexcept { keeps_indexes_ = true; }

    void take(position at, std::span<std::byte const> record, replay_target& target)
    {
        if (failed_)
            return;
        if (restored_log::owns(record)) {
            if (!restored_)
                restored_.emplace(replica_.point());
            next_ = at + 1;
            failed_ = restored_->take(at, record, target);
            return;
        }
        if (restored_ && restored_->refusal())
            return void(failed_ = restored_->refusal());
        restored_.reset(); // The new group was founded.
        pass_gap(at);
        next_ = at + 1;
        auto const disk = replica_.log().disk();
        replica_.replay(record, failed_);
        has_other_disk_ = has_other_disk_ || (disk != 0 && disk != replica_.log().disk());
        if (failed_ == errc::malformed) // Its checksum is right: another program wrote it.
            failed_ = errc::wrong_type;
        if (failed_)
            report_->detail = "log: record " + std::to_string(at) +
                              " is none of a replicated state, or of a newer program";
        else
            drop_surplus(target);
    }

    /// @param next  the position after the log's last record.
    error_code end(position next, replay_target& target, replicated_options const& options)
    {
        if (!failed_ && restored_)
            return end_restored(target, options);
        if (!failed_) {
            pass_gap(next);
            examine_commands(target);
            look_ahead(target, begins_alone() ? replica_.log().length() : replica_.log().chosen());
        }
        if (!failed_ && is_applying_ && !starts_without_entries()) {
            failed_ = make_error_code(boost::system::errc::resource_unavailable_try_again);
            report_->detail = "its log has changed between two readings";
        }
        if (!failed_)
            examine_disk(options.self, options.joins);
        // The replica would note each entry in between as lost. A snapshot that does not list this
        // disk may be from before a restore, at which indexes leap by millions.
        bool const is_own = replica_.members().find(options.self, replica_.log().disk()) != nullptr;
        if (!failed_ && !is_own && replica_.log().base() > point_.index + (log_index{1} << 24)) {
            failed_ = errc::no_good_snapshot;
            report_->detail = "its log continues from a snapshot that is lost; start this member "
                              "with an empty directory if other members have the state, and "
                              "otherwise keep this one";
        }
        if (failed_ || !begins_alone())
            return failed_;
        failed_ = restored_.emplace(replica_.point()).take_alone(replica_.log(), target);
        return failed_ ? failed_ : end_restored(target, options);
    }

    /// Call it after end(). @returns whether take() and end() must get all records once more.
    bool repeats(position first, bool has_damaged_tail)
    {
        if (!has_dropped_)
            return false;
        is_applying_ = !has_damaged_tail && starts_without_entries();
        if (is_applying_ && point_.index == loaded_)
            return is_applying_ = false; // The snapshot has all that were dropped.
        if (!is_applying_)
            memory_max_ = unlimited;
        replica_.forget_replayed();
        point_ = replica_.point();
        next_ = first;
        return true;
    }
    /// The point that the state has reached. Null if it is that of the snapshot.
    log_point const* applied() const noexcept { return is_applying_ ? &point_ : nullptr; }

    /// Null unless this opening must found a group, after a restore or to continue alone.
    restored_log const* restored() const noexcept { return restored_ ? &*restored_ : nullptr; }

    /// The last configuration on this disk, which may not be chosen.
    configuration newest_members() const
    {
        auto const& all = replica_.log();
        auto newest = point_.members;
        error_code ignored;
        for (auto i = (std::max)(all.base(), point_.index); i++ < all.length();)
            if (all.at(i).kind() == entry_kind::configuration)
                newest = decode_configuration(all.at(i).bytes(), ignored);
        return newest;
    }

    /// Whether the log has a skip_record that is not delivered yet. A corrected program applies its
    /// command until then, and a snapshot with that effect could not be taken back.
    bool awaits_skip() const noexcept
    {
        return replica_.point().index < (std::min)(last_skip_, replica_.log().length());
    }

    /// The last entry of the snapshot.
    log_index loaded() const noexcept { return loaded_; }
    /// Whether this disk has lost a part of the log.
    bool incomplete() const noexcept { return incomplete_; }

private:
    static constexpr std::size_t unlimited = ~std::size_t(0);

    error_code end_restored(replay_target const& target, replicated_options const& options)
    {
        replica_.restore({}); // It never takes part in the lost group.
        if (auto const ec = restored_->refusal())
            return ec;
        return restored_->end(options, target, report_->detail);
    }

    /// Whether the log ends with the records of lone_member, and no snapshot has them yet. A pass
    /// that has dropped entries leaves them to the next one.
    bool begins_alone() const
    {
        auto const& all = replica_.log();
        return all.boot() == 0 && loaded_ < all.length() && !keeps_indexes_ &&
               (!has_dropped_ || memory_max_ == unlimited) && newest_members().group == all.disk();
    }

    bool starts_without_entries() const
    {
        return !incomplete_ && !has_other_disk_ && replica_.starts_without_entries();
    }

    // Between the records of one write the log has holes, so no replaced entry is applied.
    void drop_surplus(replay_target& target)
    {
        auto const& all = replica_.log();
        while (all.memory() > memory_max_ && all.whole() && all.base() < all.chosen() &&
               (all.base() < point_.index || (all.base() == point_.index && advance(target)))) {
            replica_.drop_replayed();
            has_dropped_ = true;
        }
    }

    /// Examines or applies the entry after point_. @returns false if it must stay in memory.
    bool advance(replay_target& target)
    {
        auto const at = point_.index + 1;
        auto const e = replica_.log().at(at);
        if (!examine_command(at, target))
            return false;
        error_code ec;
        if (e.kind() == entry_kind::configuration)
            if (auto next = decode_configuration(e.bytes(), ec); !ec)
                point_.members = std::move(next);
        bool const takes_effect = e.kind() != entry_kind::configuration && point_.take(e.from());
        point_.index = at;
        point_.proposed = e.proposed();
        if (takes_effect)
            target.look_ahead(at, e.bytes());
        if (is_applying_ && takes_effect)
            failed_ = target.apply_early({.at = at, .record = e.bytes()});
        else if (is_applying_)
            target.pass_over(at);
        return !failed_;
    }

    void pass_gap(position until)
    {
        BOOST_ASSERT(report_ && !failed_);
        if (next_ == until)
            return;
        replica_.replay_gap();
        incomplete_ = true;
    }

    /// Shows the entries in memory that the state will get next.
    void look_ahead(replay_target& target, log_index last) const
    {
        auto const& all = replica_.log();
        error_code ec;
        for (auto point = point_;
             !ec && all.base() <= point.index && point.index < (std::min)(last, all.length());) {
            auto const e = all.at(++point.index);
            if (e.kind() == entry_kind::lost)
                return;
            if (e.kind() == entry_kind::configuration)
                point.members = decode_configuration(e.bytes(), ec);
            else if (point.take(e.from()))
                target.look_ahead(point.index, e.bytes());
        }
    }

    void examine_commands(replay_target& target)
    {
        auto const& all = replica_.log();
        for (auto i = (std::max)(all.base(), loaded_); i++ < all.length() && !failed_;)
            examine_command(i, target);
    }

    /// Refuses a log whose commands have another type. Commands of a newer program pass, because
    /// they may never be chosen. @returns whether this program can read the entry.
    bool examine_command(log_index i, replay_target& target)
    {
        std::string reason;
        error_code ec;
        if (auto const e = replica_.log().at(i); e.kind() == entry_kind::command) {
            target.examine(e.bytes(), reason, ec);
            if (skip_record_of(e.bytes()))
                last_skip_ = (std::max)(last_skip_, i);
        }
        if (ec && ec != errc::unsupported_version) {
            failed_ = ec;
            report_->detail = "log: entry " + std::to_string(i) + " " + reason;
        }
        return !ec;
    }

    /// Refuses another member's directory. With it, this member's disk would count as lost, and two
    /// members would give their commands the same numbers.
    void examine_disk(member_id self, std::uint64_t joins)
    {
        auto const& all = replica_.log();
        auto const newest = newest_members();
        if (joins != 0 && newest.group != 0 && newest.group != joins) {
            failed_ = errc::wrong_cluster;
            report_->detail =
                "it is a directory of group " + std::to_string(newest.group) + ", but joins is " +
                std::to_string(joins) +
                (newest.members.size() == 1
                     ? "; remove joins, and keep this directory: it is that group's only "
                       "copy, as after `perdure-inspect alone`"
                     : "; correct joins, or give this member an empty directory");
            return;
        }
        for (auto const& m : newest.members)
            if (m.id != self && m.disk != 0 && m.disk == all.disk()) {
                failed_ = errc::wrong_member;
                report_->detail = "it is the directory of member " + std::to_string(m.id) +
                                  ", but self is " + std::to_string(self) +
                                  "; give each member its own, and a new member an empty one";
            }
    }

    replica_core& replica_;
    durable_report* report_ = nullptr;
    position next_ = 1;
    error_code failed_;
    log_index loaded_ = 0;
    log_index last_skip_ = 0;
    log_point point_{}; ///< After the last entry that the snapshot has, or that was dropped.
    std::size_t memory_max_ = unlimited;
    bool keeps_indexes_ = false;
    bool has_dropped_ = false;
    bool is_applying_ = false;
    bool incomplete_ = false;
    bool has_other_disk_ = false; ///< The disk's id changes within the log.
    std::optional<restored_log> restored_;
};

} // namespace perdure::detail

#endif
