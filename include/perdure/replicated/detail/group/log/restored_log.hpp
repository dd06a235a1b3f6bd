// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_LOG_RESTORED_LOG_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_LOG_RESTORED_LOG_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/bytes/codec.hpp>
#include <perdure/detail/fields.hpp>
#include <perdure/detail/wall_time.hpp>
#include <perdure/durable/detail/log/committed_log.hpp>
#include <perdure/durable/detail/log/log_opener.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/configuration.hpp>
#include <perdure/replicated/detail/consensus/entry.hpp>
#include <perdure/replicated/detail/consensus/log.hpp>
#include <perdure/replicated/detail/consensus/log_point.hpp>
#include <perdure/replicated/options.hpp>

#include <boost/asio/error.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <span>
#include <string>
#include <utility>

namespace perdure::detail {

/* Replays the log that a restore has written: the lost group's committed entries at their indexes,
 * and a record that marks the end.
 *
 * The member then founds a new group as async_found_group does: a snapshot, and then its own first
 * record, which commits the founding. If it crashes before that, it starts over.
 *
 * The lost group may have committed more after its backup. So the new group's indexes and fencing
 * tokens begin at the number of microseconds since 1970. That is above those of all earlier groups,
 * even of others that came from this backup, unless they averaged a million entries a second.
 *
 * A member that continues alone lacks commands too, so its first start takes the same steps. Its
 * log already names the new group: see lone_member.
 */
class restored_log {
public:
    /// @param loaded  the point of the snapshot
    explicit restored_log(log_point loaded) : point_(std::move(loaded)) {}

    static bool owns(std::span<std::byte const> record)
    {
        return !record.empty() && (record[0] == backup_entry_tag || record[0] == backup_end_tag);
    }

    /// Replays one record. Returns an error if the state cannot be opened.
    /// @param target  has look_ahead, replay and pass_over, as a replay_target does
    error_code take(position at, std::span<std::byte const> record, auto& target)
    {
        is_complete_ = record[0] == backup_end_tag && at <= point_.index + 1;
        if (is_complete_ && record.size() > 1)
            named_founder_ = byte_reader(record.subspan(1)).u32();
        if (record[0] == backup_end_tag || at != point_.index + 1)
            return {}; // The snapshot has it, or an earlier record is lost.
        entry_kind kind{};
        command_source from;
        std::span<std::byte const> bytes;
        byte_reader in(record.subspan(1));
        field_reader{in}(kind, from.disk, from.boot, from.number, bytes);
        if (!in.ok() || (kind != entry_kind::command && kind != entry_kind::configuration))
            return errc::unsupported_version;
        return apply_next(kind, from, bytes, target);
    }

    /// In place of take(), for a member that continues alone: applies all entries of its log.
    error_code take_alone(replicated_log const& log, replay_target& target)
    {
        is_alone_ = true;
        is_complete_ = log.whole() && log.base() <= point_.index;
        error_code ec;
        while (is_complete_ && !ec && point_.index < log.length()) {
            auto const e = log.at(point_.index + 1);
            point_.proposed = e.proposed();
            ec = apply_next(e.kind(), e.from(), e.bytes(), target);
        }
        return ec;
    }

    /// Call it after the last record. Returns an error if this member must not found the group.
    error_code end(replicated_options const& o, replay_target const& target, std::string& detail)
    {
        using std::chrono::floor, std::chrono::microseconds;
        auto const now = wall_time(o.storage);
        first_ =
            static_cast<log_index>((std::max)(floor<microseconds>(now), microseconds()).count());
        auto const founder = (std::ranges::min)(o.members, {}, &member_address::id).id;
        auto const refuse = [&](error_code ec, std::string const& text) {
            detail = is_alone_ ? "it must continue alone" : "it was restored from a backup";
            detail += ", but " + text;
            return ec;
        };
        if (!is_complete_ || !target.is_consistent())
            return refuse(errc::acknowledged_data_lost,
                          is_alone_ ? "its log and snapshot give no complete state; continue with "
                                      "another member, or restore a backup"
                                    : "its log or snapshot is damaged or unreadable; restore it "
                                      "again");
        // Each restored directory would found its own group.
        if (named_founder_ != 0 && o.self != named_founder_)
            return refuse(errc::wrong_member, "for node " + std::to_string(named_founder_));
        if (!is_alone_ && named_founder_ == 0 && o.self != founder)
            return refuse(errc::wrong_member,
                          "only the listed member with the lowest id may open it, which is " +
                              std::to_string(founder) +
                              "; start all others with empty directories");
        if (!is_alone_ && o.joins != 0)
            return refuse(
                errc::wrong_cluster,
                "joins names a group; set it to 0, because the new group has a new identity");
        if (first_ <= point_.index)
            return refuse(asio::error::invalid_argument,
                          "fencing tokens would go back; correct this machine's clock");
        return {};
    }

    /// Records after the restored ones are lost, so the member may have founded its group already.
    static error_code refusal_of_lost_end(std::string& detail)
    {
        detail = "it was restored from a backup, but has lost later records; restore it again, or "
                 "empty the directory if the new group has other members";
        return errc::acknowledged_data_lost;
    }

    /// Why a command could not be applied. No later one was.
    error_code refusal() const noexcept { return refusal_; }

    /// The index at which the new group begins, once end() has succeeded.
    log_index first() const noexcept { return first_; }
    /// The point after the last entry of a member that continues alone. Null after a restore.
    log_point const* alone() const noexcept { return is_alone_ ? &point_ : nullptr; }

private:
    error_code apply_next(entry_kind kind, command_source const& from,
                          std::span<std::byte const> bytes, auto& target)
    {
        auto const at = ++point_.index;
        if (kind == entry_kind::command && point_.take(from)) {
            if (!is_alone_)
                target.look_ahead(at, bytes);
            if (!refusal_)
                refusal_ = target.replay({.at = at, .record = bytes});
            return {};
        }
        error_code ec;
        if (kind == entry_kind::configuration)
            point_.members = decode_configuration(bytes, ec);
        if (!refusal_)
            target.pass_over(at);
        return ec;
    }

    log_point point_; ///< After the last entry that was applied.
    error_code refusal_;
    member_id named_founder_ = 0; ///< A cluster's restore chooses it.
    bool is_alone_ = false;
    bool is_complete_ = false;
    log_index first_ = 0;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
