// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_VERSIONS_SETTINGS_NEGOTIATION_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_VERSIONS_SETTINGS_NEGOTIATION_HPP

#include <perdure/detail/id_map.hpp>
#include <perdure/durable/detail/commands/client_sessions.hpp>
#include <perdure/durable/detail/commands/command_forms.hpp>
#include <perdure/durable/detail/commands/common_forms.hpp>
#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/configuration.hpp>
#include <perdure/replicated/detail/consensus/replica_core.hpp>
#include <perdure/replicated/detail/group/versions/group_settings.hpp>
#include <perdure/replicated/detail/group/versions/unrecorded_versions.hpp>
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
 * members treat a command alike, or stop at a record that they cannot read.
 *
 * Invariants:
 * 1. Versions rise, and limits relax, only while every member is connected and has announced so.
 * 2. While the settings in the log count, announcements do not change how this member writes,
 *    except that they can turn stamps off, and lower the level.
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
    unrecorded_versions& unrecorded() noexcept { return unrecorded_; }

    // -- inputs

    /// Call it before the first announcement. @param result_types  see result_types_of
    void describe_states(group_classes classes, std::uint32_t result_types)
    {
        own_.classes = std::move(classes);
        result_types_ = result_types;
        update();
    }
    /// The committed configuration, or the founders with index 0.
    void on_configuration(configuration const& c)
    {
        configuration_ = std::pair(c.group, c.index);
        members_.clear();
        for (auto const& m : c.members)
            members_.push_back(m.id);
        recorded_ = decode_group_settings(c.settings);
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
    void on_announcement(member_id from, announcement a, time_point now)
    {
        auto common = own_.versions;
        if (a.reads != own_.versions)
            restrict_to(common, a.reads);
        peers_[from] = {std::move(a), true, common != own_.versions};
        announced_at_ = now;
        update();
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
        auto const* const proven = unrecorded_.proven();
        return {.reads = own_.versions,
                .writes = proven ? *proven : command_forms(),
                .group = configuration_ ? configuration_->first : 0,
                .limits = own_.limits,
                .has_proof = proven != nullptr,
                .result_types = result_types_,
                .classes = own_.classes};
    }
    /// The settings that the next configuration should have. Nothing if no change is due.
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

    /// The level that all members have announced. It falls if one of them goes back.
    protocol_level level() const noexcept { return level_; }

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
        auto const p = peers_.find(who);
        return p != peers_.end() && p->second.is_connected && p->second.is_older;
    }

    /// Whether a member's results may differ from these although both programs are right, because
    /// one release has raised an apply_version, and returns another type.
    bool may_return_other_types(announcement const& a) const
    {
        auto const differs = [this](command_forms const& state) {
            auto const* const own = find_forms(own_.versions.beside, state.name);
            return own && own->apply != state.apply;
        };
        return a.result_types != result_types_ && (a.reads.apply != own_.versions.apply ||
                                                   std::ranges::any_of(a.reads.beside, differs));
    }

private:
    struct peer {
        announcement last;
        bool is_connected = false;
        bool is_older = false;
    };
    /// The announcements of the connected members and of this one, combined.
    struct poll {
        std::vector<command_forms const*> programs; ///< Without duplicates.
        group_limits limits{.level = protocol_level::own};
        group_classes classes{};
        bool is_complete = true;
    };

    announcement const* connected(member_id who) const
    {
        auto const p = peers_.find(who);
        return p != peers_.end() && p->second.is_connected ? &p->second.last : nullptr;
    }

    poll poll_members() const
    {
        poll all;
        auto const count = [&all](command_forms const& reads, group_limits const& limits,
                                  group_classes const& classes) {
            if (std::ranges::none_of(all.programs, [&](auto const* p) { return *p == reads; }))
                all.programs.push_back(&reads);
            all.limits = safe_for_both(all.limits, limits);
            all.classes.add(classes);
        };
        for (auto const id : members_)
            if (id == self_)
                count(own_.versions, own_.limits, own_.classes);
            else if (auto const* const a = connected(id))
                count(a->reads, a->limits, a->classes);
            else
                all.is_complete = false;
        return all;
    }

    void update()
    {
        if (members_.empty())
            return;
        auto const all = poll_members();
        auto next = recorded_;
        if (all.is_complete)
            next = {next_versions(all.programs, next ? &next->versions : unrecorded_.proven()),
                    all.limits, next ? next->classes : group_classes()};
        else if (next)
            next->limits = safe_for_both(next->limits, all.limits);
        // No command waits for the classes, because a leader of perdure 0.8 never records them.
        bool const is_change_due = next != recorded_;
        if (next && next->limits.level != protocol_level::v0_7)
            next->classes.add(all.classes);
        proposal_.reset();
        if (next != recorded_)
            proposal_ = encode(next.value());

        limits_ = recorded_ ? safe_for_both(own_.limits, recorded_->limits)
                            : safe_for_both(limits_, all.limits);
        unrecorded_versions::announcements others;
        for (auto const id : members_)
            if (auto const p = peers_.find(id); p != peers_.end())
                others.push_back(&p->second.last);
        is_final_ = !is_change_due && (recorded_ || unrecorded_.has_proof(others));
        if (recorded_)
            use_recorded_versions();
        else
            writable_ = unrecorded_.writable(own_.versions, others);
        // The log turns stamps off only while all members are connected.
        for (auto const* const a : others)
            writable_->stamps = writable_->stamps && a->reads.stamps;
        level_ = recorded_ ? limits_.level : protocol_level::oldest_peer;
        for (auto const* const a : others)
            level_ = (std::min)(level_, a->limits.level);
        if (writable_ == own_.versions)
            writable_.reset();
    }

    void use_recorded_versions()
    {
        if (caught_up_at_) // An earlier configuration may be older than the file.
            unrecorded_.prove(recorded_->versions);
        writable_ = own_.versions;
        if (own_.versions != recorded_->versions)
            restrict_to(*writable_, recorded_->versions);
        restrict_numbers(*writable_, own_.versions, recorded_->versions);
    }

    member_id self_;
    group_settings own_;
    std::uint32_t result_types_ = 0;
    std::chrono::nanoseconds timeout_;
    unrecorded_versions unrecorded_;

    std::optional<std::pair<std::uint64_t, log_index>> configuration_; ///< Its group and index.
    std::vector<member_id> members_;
    std::optional<group_settings> recorded_;
    id_map<member_id, peer> peers_;
    time_point announced_at_ = (time_point::min)();
    std::optional<time_point> caught_up_at_;

    std::optional<std::vector<std::byte>> proposal_;
    std::optional<command_forms> writable_; ///< Empty: this program's own.
    group_limits limits_ = own_.limits;
    protocol_level level_ = protocol_level::oldest_peer;
    bool is_final_ = false; ///< Waiting would not change `writable_` or `limits_`.
    bool is_ready_ = false;
};

/// Connects a negotiation with its replica. Call it before and after each of the replica's steps.
/// @returns whether the replica has a new entry, and so needs another step.
inline bool negotiate(settings_negotiation& n, replica_core& r, time_point now)
{
    auto const& c = r.members();
    if (!n.knows(c.group, c.index)) {
        auto listed = c;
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
