// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_VERSIONS_SETTINGS_NEGOTIATION_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_VERSIONS_SETTINGS_NEGOTIATION_HPP

#include <perdure/detail/id_map.hpp>
#include <perdure/detail/invariant.hpp>
#include <perdure/durable/detail/commands/client_sessions.hpp>
#include <perdure/durable/detail/commands/command_forms.hpp>
#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/configuration.hpp>
#include <perdure/replicated/detail/consensus/replica_core.hpp>
#include <perdure/replicated/detail/group/versions/group_settings.hpp>
#include <perdure/replicated/detail/group/versions/released_members.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Negotiates a group's schema versions and limits, as etcd does its cluster version.
 *
 * Each member announces what it reads and needs. The founder, and later the leader, writes the
 * result into the configuration, so it is in the log and in every snapshot. Members encode their
 * commands as the committed configuration says, and not before they know it.
 *
 * Each record repeats its versions and limits, and `apply` depends only on the record. So all
 * members treat a command alike, even those of a release that skips the settings.
 *
 * Such a release changes versions without the log. So once a member runs one, the settings in the
 * log are stale: released_members decides instead, and the leader removes them.
 *
 * Invariants:
 * 1. Versions rise, and limits relax, only while every member is connected and has announced so.
 * 2. While the settings in the log count, announcements do not change how this member writes,
 *    except that they can turn tombstones and stamps off.
 * 3. Once commands may be encoded, that stays so.
 */
class settings_negotiation {
public:
    /// @param timeout  how long the first commands wait for a change of the settings that is due
    settings_negotiation(member_id self, group_settings own, std::chrono::nanoseconds timeout)
        : self_(self), own_(std::move(own)), timeout_(timeout)
    {
        // As the others see them, so that all members compute the same proposal.
        if (auto announced = decode_command_forms(encode(own_.versions)))
            own_.versions = std::move(*announced);
    }

    group_settings const& own() const noexcept { return own_; }
    released_members& released() noexcept { return released_; }

    // -- inputs

    /// The committed configuration, or the founders with index 0.
    void on_configuration(configuration const& c)
    {
        configuration_ = std::pair(c.group, c.index);
        members_.clear();
        for (auto const& m : c.members)
            members_.push_back(m.id);
        auto const before = std::exchange(recorded_, decode_group_settings(c.settings));
        is_stale_ = is_stale_ && recorded_ == before;
        peers_.erase_if([&](auto const& p) { return !p.second.is_connected && !c.find(p.first); });
        update();
    }
    /// Whether on_configuration() had this one last.
    bool knows(std::uint64_t group, log_index index) const noexcept
    {
        return configuration_ == std::pair(group, index);
    }
    /// This member has all entries that were committed when it started.
    void on_caught_up(time_point now)
    {
        if (caught_up_at_)
            return;
        caught_up_at_ = now;
        update();
    }
    void on_announcement(member_id from, std::span<std::byte const> bytes, time_point now)
    {
        peers_[from] = {decode_announcement(bytes), true};
        announced_at_ = now;
        update();
    }
    /// Another message came on the channel that begins with the announcement.
    void on_message(member_id from)
    {
        if (auto& p = peers_[from]; !p.is_connected) {
            p = {std::nullopt, true};
            update();
        }
    }
    void on_disconnected(member_id who)
    {
        auto const p = peers_.find(who);
        if (p == peers_.end())
            return;
        if (std::ranges::find(members_, who) == members_.end())
            peers_.erase(p);
        else
            p->second.is_connected = false;
        update();
    }
    void step(time_point now)
    {
        if (caught_up_at_ && (is_final_ || now >= *caught_up_at_ + timeout_))
            is_ready_ = true;
    }

    // -- outputs

    announcement announce() const
    {
        announcement a{.reads = own_.versions,
                       .group = configuration_ ? configuration_->first : 0,
                       .limits = own_.limits};
        released_.complete(a);
        return a;
    }
    /// Whether to send announce() to all members again. It returns true once for each reason.
    bool take_news() noexcept { return std::exchange(must_announce_, false); }
    /// The settings that the next configuration should have, which may be none.
    /// Nothing if no change is due.
    std::optional<std::vector<std::byte>> const& proposal() const noexcept { return proposal_; }
    /// A connection may be dead without notice, and its member may have another program by now. So
    /// the leader waits until all connected members have answered a heartbeat from after this time.
    time_point announced_at() const noexcept { return announced_at_; }
    bool is_connected(member_id who) const { return connected(who) != nullptr; }

    /// Whether commands may be encoded.
    bool is_ready() const noexcept { return is_ready_; }
    /// The versions in which to encode commands; null means this program's own.
    command_forms const* versions() const noexcept
    {
        return is_ready_ && writable_ ? &*writable_ : nullptr;
    }
    group_limits const& limits() const noexcept { return limits_; }
    /// Replaces a member's own limits with the group's. `results` stays, because no effect depends
    /// on it.
    session_options sessions(session_options own) const noexcept
    {
        own.clients = limits_.clients;
        own.keys = limits_.keys;
        own.keys_for = std::chrono::milliseconds(static_cast<std::int64_t>(limits_.keys_for));
        return own;
    }

    /// Whether a connected member does not read all that this program could write.
    bool is_older(member_id who) const
    {
        auto const* const a = connected(who);
        if (!a || a->reads == own_.versions)
            return false;
        auto common = own_.versions;
        restrict_to(common, a->reads);
        return common != own_.versions;
    }
    /// Whether a member is connected, and has announced its limits.
    bool is_recent(member_id who) const { return is_connected(who) && connected(who)->limits; }
    /// As of that member's last connection. One that was never connected has all.
    member_abilities abilities(member_id who) const
    {
        auto const p = peers_.find(who);
        return p == peers_.end() ? member_abilities() : abilities_of(p->second.last);
    }
    bool all_back_off() const noexcept { return all_back_off_; }

private:
    struct peer {
        std::optional<announcement> last; ///< Empty: it announces nothing.
        bool is_connected = false;
    };
    /// The announcements of the connected members and of this one, combined.
    struct poll {
        std::vector<command_forms const*> programs; ///< Without duplicates.
        group_limits limits{.tombstones = true};
        bool has_all_programs = true;
        bool has_all_limits = true;
    };

    announcement const* connected(member_id who) const
    {
        auto const p = peers_.find(who);
        return p != peers_.end() && p->second.is_connected && p->second.last ? &*p->second.last
                                                                             : nullptr;
    }

    bool all_have(bool member_abilities::*ability) const
    {
        return std::ranges::all_of(members_, [&](member_id id) { return abilities(id).*ability; });
    }

    poll poll_members() const
    {
        poll all;
        auto const count = [&all](command_forms const& reads, group_limits const* limits) {
            if (std::ranges::none_of(all.programs, [&](auto const* p) { return *p == reads; }))
                all.programs.push_back(&reads);
            if (limits)
                all.limits = safe_for_both(all.limits, *limits);
            else
                all.has_all_limits = false;
        };
        for (auto const id : members_)
            if (id == self_)
                count(own_.versions, &own_.limits);
            else if (auto const* const a = connected(id))
                count(a->reads, a->limits ? &*a->limits : nullptr);
            else
                all.has_all_programs = all.has_all_limits = false;
        return all;
    }

    void update()
    {
        if (members_.empty())
            return;
        auto const all = poll_members();
        all_back_off_ = all_have(&member_abilities::backs_off);
        is_stale_ = recorded_ && (is_stale_ || !all_have(&member_abilities::keeps_settings));
        auto next = is_stale_ ? std::nullopt : recorded_;
        if (all.has_all_limits)
            next = {next_versions(all.programs, next ? &next->versions : released_.proven()),
                    all.limits};
        else if (next)
            next->limits = safe_for_both(next->limits, all.limits);
        BOOST_ASSERT(all.has_all_limits || !next || next->versions == recorded_->versions);
        proposal_.reset();
        if (next == recorded_)
            is_stale_ = false;
        else
            proposal_ = next ? encode(*next) : std::vector<std::byte>();

        bool const uses_log = recorded_ && !is_stale_;
        limits_ = uses_log ? safe_for_both(own_.limits, recorded_->limits)
                           : safe_for_both(limits_, all.limits);
        limits_.tombstones =
            limits_.tombstones && uses_log && all_have(&member_abilities::reads_tombstones);
        is_final_ = !proposal_ || !next;
        if (uses_log)
            use_recorded_versions();
        else
            use_released_versions(all);
        // A leader of perdure 0.5 skips this setting, and so would never remove it.
        for (auto const id : members_)
            if (auto const p = peers_.find(id); p != peers_.end() && p->second.last)
                writable_->stamps = writable_->stamps && p->second.last->reads.stamps;
        if (writable_ == own_.versions)
            writable_.reset();
    }

    void use_recorded_versions()
    {
        if (caught_up_at_) // An earlier configuration may be older than the file.
            released_.prove(recorded_->versions);
        writable_ = own_.versions;
        if (own_.versions != recorded_->versions)
            restrict_to(*writable_, recorded_->versions);
        restrict_numbers(*writable_, own_.versions, recorded_->versions);
    }
    void use_released_versions(poll const& all)
    {
        // An earlier configuration may lack members, so its announcements prove nothing.
        if (caught_up_at_ && all.has_all_programs) {
            auto const next = next_versions(all.programs, released_.proven());
            must_announce_ = must_announce_ || !released_.proven() || *released_.proven() != next;
            released_.prove(next);
        }
        released_members::evidence others;
        for (auto const id : members_)
            if (auto const p = peers_.find(id); p != peers_.end())
                others.add(p->second.last);
        writable_ = released_.writable(own_.versions, others);
        is_final_ = is_final_ && released_.suffices(others);
    }

    member_id self_;
    group_settings own_;
    std::chrono::nanoseconds timeout_;
    released_members released_;

    std::optional<std::pair<std::uint64_t, log_index>> configuration_; ///< Its group and index.
    std::vector<member_id> members_;
    std::optional<group_settings> recorded_;
    bool is_stale_ = false; ///< A released member has taken part since `recorded_` was written.
    id_map<member_id, peer> peers_;
    time_point announced_at_ = (time_point::min)();
    std::optional<time_point> caught_up_at_;

    std::optional<std::vector<std::byte>> proposal_;
    std::optional<command_forms> writable_; ///< Empty: this program's own.
    group_limits limits_ = own_.limits;
    bool is_final_ = false; ///< Waiting would not change `writable_` or `limits_`.
    bool all_back_off_ = true;
    bool is_ready_ = false;
    bool must_announce_ = false;
};

/// Connects a negotiation with its replica. Call it before and after each of the replica's steps.
/// @returns whether the replica has a new entry, and so needs another step.
inline bool negotiate(settings_negotiation& n, replica_core& r, time_point now)
{
    auto const& c = r.members();
    if (!n.knows(c.group, c.index)) {
        auto listed = c;
        if (c.index == 0 && r.log().length() == 0)
            n.released().on_new_disk();
        if (c.index == 0)
            listed.members = r.options().members;
        n.on_configuration(listed);
    }
    if (r.has_caught_up() && c.index != 0)
        n.on_caught_up(now);
    n.step(now);
    if (c.index == 0)
        r.bootstrap_with(n.proposal().value_or(std::vector<std::byte>()));
    if (!n.proposal() || !r.has_caught_up() || !r.lead().leading())
        return false;
    bool const is_confirmed =
        std::ranges::all_of(r.others().reports(), [&n](member_report const& other) {
            return !n.is_connected(other.id) || other.asked >= n.announced_at();
        });
    return is_confirmed && r.change_settings(*n.proposal(), now) == change_outcome::begun;
}

} // namespace perdure::detail

#endif
