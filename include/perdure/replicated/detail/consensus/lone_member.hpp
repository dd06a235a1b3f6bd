// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_LONE_MEMBER_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_LONE_MEMBER_HPP

#include <perdure/error.hpp>
#include <perdure/replicated/configuration.hpp>
#include <perdure/replicated/detail/consensus/entry.hpp>
#include <perdure/replicated/detail/consensus/log.hpp>
#include <perdure/replicated/detail/consensus/log_point.hpp>
#include <perdure/replicated/detail/consensus/planned_records.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

/** Disaster recovery: turns the disk of a member whose group has lost its majority for good into a
 *  group of one.
 *
 *      lone_member m;
 *      m.restore(point); m.replay(record, ec)...;   // its newest snapshot's point, and its log
 *      auto const records = m.go_on_alone(random);  // to be appended to the log, together
 *
 *  Every entry on this disk is then committed. Commands that others acknowledged and this member
 *  never received are lost. The others must not come back with their disks, because they would form
 *  a second group. A `replicated` member raises its fencing tokens when it opens these records.
 *
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
class lone_member {
public:
    /// Sets the point up to which a snapshot holds the state. Call it first.
    void restore(log_point p) { point_ = std::move(p); }
    /// Replays the next record of the log. @param ec  see replicated_log::replay
    void replay(std::span<std::byte const> record, error_code& ec)
    {
        log_.replay(record, ec, point_.index);
    }
    /// Reports that records between the last one and the next cannot be read.
    void replay_gap() { log_.replay_gap(); }

    /// This disk's part of the group's log.
    replicated_log const& log() const noexcept { return log_; }
    /// The latest configuration that this disk knows.
    configuration members() const
    {
        auto known = point_.members;
        for (auto i = (std::max)(log_.base(), point_.index); i++ < log_.length();)
            if (error_code ec; log_.at(i).kind() == entry_kind::configuration)
                if (auto c = decode_configuration(log_.at(i).bytes(), ec); !ec)
                    known = std::move(c);
        return known;
    }
    /// The member that has this disk. Null if there is none; then this disk cannot continue alone.
    configured_member const* self(configuration const& members) const
    {
        for (auto const& m : members.members)
            if (m.disk == log_.disk())
                return &m;
        return nullptr;
    }
    /// The last entry that will be committed. Any entry directly after it is lost on this disk.
    log_index kept() const
    {
        auto last = (std::max)(log_.base(), point_.index);
        while (last < log_.length() && log_.at(last + 1).kind() != entry_kind::lost)
            ++last;
        return last;
    }

    /// Whether the log continues from the snapshot. If not, too much is lost to continue alone.
    bool has_state() const { return log_.base() <= point_.index; }

    /** Forces a new group: returns the records that make this member a group of one. Precondition:
     *  has_state(), and self(members()) is not null.
     *
     *  @param random  becomes the group's id; must be a new number each time.
     */
    std::vector<std::vector<std::byte>> go_on_alone(std::uint64_t random) const
    {
        auto const group = random | 1;
        auto const before = members();
        auto me = *self(before);
        auto const ballot = log_.promised().next(me.id);
        // A member that joins later replays the earlier configurations, and would adopt their old
        // group id.
        auto entries = log_.entries(point_.index + 1, (std::min)(kept(), log_.length()));
        for (auto& e : entries)
            if (error_code ec; e.kind == entry_kind::configuration)
                if (auto c = decode_configuration(e.bytes.view(), ec); !ec) {
                    c.group = group;
                    e.bytes = shared_bytes(encode(c));
                }
        replicated_log alone;
        alone.go_on_from(point_.index, point_.proposed);
        alone.begin(group);
        alone.boot_ = 0; // The member recognises its first start by this.
        alone.promise(ballot);
        alone.adopt(ballot, point_.index + 1, entries);
        me.disk = alone.disk();
        me.role = member_role::voter;
        configuration const after{
            .group = group, .index = alone.length() + 1, .sizes = {}, .members = {me}};
        alone.append({.proposed = ballot,
                      .kind = entry_kind::configuration,
                      .from = {},
                      .bytes = shared_bytes(encode(after))});
        alone.choose(alone.length());
        planned_records records;
        records.take(alone, std::size_t(1) << 20, 0);
        return records.encoded();
    }

private:
    replicated_log log_;
    log_point point_{};
};

} // namespace perdure::detail

#endif
