// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_TAIL_RECOVERY_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_TAIL_RECOVERY_HPP

#include <perdure/error.hpp>
#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/configuration.hpp>
#include <perdure/replicated/detail/consensus/log.hpp>
#include <perdure/replicated/detail/consensus/log_point.hpp>
#include <perdure/replicated/detail/consensus/message.hpp>
#include <perdure/replicated/detail/consensus/message_bodies.hpp>
#include <perdure/replicated/quorum.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <cstdint>
#include <map>
#include <set>
#include <utility>
#include <vector>

namespace perdure::detail {

/// The last configuration up to entry `last`. Its index is 0 if a hole may hide it.
inline configuration last_configuration(replicated_log const& log, log_point const& applied,
                                        log_index last)
{
    for (auto i = last; i > applied.index; --i) {
        if (i <= log.base() || log.at(i).kind() == entry_kind::lost)
            return {};
        if (error_code ignored; log.at(i).kind() == entry_kind::configuration)
            return decode_configuration(log.at(i).bytes(), ignored);
    }
    return applied.members;
}

/// The configurations that may be in force: the log's last one, and its last committed one, even if
/// they are the same. Empty if a hole may hide one.
inline std::vector<configuration> last_configurations(replicated_log const& log,
                                                      log_point const& applied)
{
    std::vector both{last_configuration(log, applied, log.length()),
                     last_configuration(log, applied, log.chosen())};
    if (!log.tells_all() || both.back().index == 0)
        both.clear();
    return both;
}

/// Whether the log proves that no committed entry has removed the sender; see tail_recovery, step 5.
inline bool is_known_member(replicated_log const& log, log_point const& applied, message const& m)
{
    return last_configuration(log, applied, log.chosen()).find(m.from, m.disk) != nullptr;
}

/// Adds a configuration to a heartbeat response, for tail_recovery or for an outsider.
inline message with_configuration(message m, configuration const& list)
{
    if (list.index != 0)
        m.entries.push_back({.proposed = {},
                             .kind = entry_kind::configuration,
                             .from = {},
                             .bytes = shared_bytes(encode(list))});
    return m;
}

/* The proof with which a disk regains its vote after it has lost the end of its log.
 *
 * The disk may have forgotten promises and acceptances. It runs Paxos phase 1 without its own vote.
 * A witness is a voter with the disk that the configuration names, and without holes. The proof
 * needs a response from every member, and a promise from a witness in every quorum.
 *
 * 1. A forgotten ballot matters only if its candidate still runs, or a quorum has promised it. The
 *    candidate or a witness reports it, so it is at most `forgotten_`. Members without a vote must
 *    respond too, because they may have begun to campaign while they had one.
 * 2. The witnesses promise more than that. So forgotten votes commit no entry that they all lack.
 * 3. The best log among their promises therefore has every entry that those votes may commit. With
 *    that log and the highest promise, the disk keeps every promise that it may have given.
 * 4. The lost end may have changed the members. So the proof must hold for the newest committed
 *    configuration that anybody reports, and for each later one. A further change would have needed
 *    a quorum of one of these, and its witness would report that.
 * 5. A removed member need not respond, and may still win with a forgotten promise. So no member may
 *    adopt its log. Each intact disk must have stored the commit of the newest configuration, and
 *    this one gets it with the best log. From then on, is_known_member() refuses that leader. A
 *    member that has followed it before reports its ballot, and this disk promises more.
 *
 * No step depends on a time. Steps 4 and 5 need both of last_configurations(), so a response with
 * only one does not count.
 *
 * Source: Alagappan et al., "Protocol-Aware Recovery for Consensus-Based Storage", FAST 2018.
 */
class tail_recovery {
public:
    /// @param own  the last configuration that the disk still has; its index is 0 if there is none.
    tail_recovery(configuration own, member_id self, std::uint64_t disk)
        : own_(std::move(own)), self_(self), disk_(disk)
    {
    }

    /// Precondition: it responds to a heartbeat of this process.
    void on_response(message const& m, time_point now)
    {
        if (m.entries.size() == 1)
            return;
        highest_ = (std::max)(highest_, m.attempt);
        auto& r = reports_[m.from];
        if (r.disk != m.disk) {
            forgotten_ = (std::max)(forgotten_, m.attempt);
            r.promise = {};
        }
        r = {.disk = m.disk,
             .promised = m.attempt,
             .at = now,
             .stored_commit = heartbeat_response::of(m).stored_commit,
             .promise = std::move(r.promise)};
        for (error_code ec; auto const& e : m.entries)
            if (auto list = decode_configuration(e.bytes.view(), ec);
                !ec && (list.group == own_.group || names_disk(list)))
                (list.index <= m.chosen ? r.committed : r.pending) = list;
    }
    void on_promise(message const& m)
    {
        auto const r = reports_.find(m.from);
        if (r != reports_.end() && r->second.disk == m.disk &&
            !promise_response::of(m).only_requests_sync && m.chosen + m.entries.size() == m.length)
            r->second.promise = m;
    }
    /// Members that have not responded since then count as silent again.
    void expire(time_point since)
    {
        std::erase_if(reports_, [since](auto const& r) { return r.second.at < since; });
    }

    /// The last configuration on this disk.
    configuration const& members() const noexcept { return own_; }
    /// The newest committed configuration that is reported, else members(); then all later ones.
    std::vector<configuration const*> lists() const
    {
        std::vector all{&own_};
        for (log_index newest = 0; auto const& [id, r] : reports_)
            if (r.committed.index > newest)
                newest = (all[0] = &r.committed)->index;
        for (auto const& [id, r] : reports_)
            if (r.pending.index > all[0]->index)
                all.push_back(&r.pending);
        return all;
    }
    bool has_responded(member_id id) const { return id == self_ || reports_.contains(id); }
    /// The members that are silent or lag, and so prevent the proof.
    std::set<member_id> awaited_members() const
    {
        std::set<member_id> awaited;
        auto const all = lists();
        for (auto const* const list : all)
            for (auto const& m : list->members)
                if (auto const* const r = intact(*list, m.id);
                    r ? r->stored_commit < all[0]->index : m.disk != 0 && !has_responded(m.id))
                    awaited.insert(m.id);
        return awaited;
    }
    /// Whether the voters that respond can elect a leader and commit without this disk.
    bool is_spare() const
    {
        auto const& list = *lists()[0];
        return is_quorum(list, [&](member_id id) { return intact(list, id) != nullptr; });
    }

    /// The ballot for the prepare, and for the disk's new promise.
    ballot attempt() const
    {
        return highest_.member == self_ && highest_ > forgotten_ ? highest_ : highest_.next(self_);
    }
    /// The members that have yet to promise. Empty if their promises would prove nothing.
    std::vector<member_id> missing_promises() const
    {
        std::vector<member_id> missing;
        if (is_in_every_quorum([](report const& r) { return r.committed.index != 0; }))
            for (auto const& [id, r] : reports_)
                if (!has_promised(r))
                    missing.push_back(id);
        return missing;
    }
    /// The promise with the log that the disk must adopt. Null until the proof is complete.
    message const* proof() const
    {
        auto const rank = [](message const& m) {
            return std::pair(promise_response::of(m).accepted_ballot, m.length);
        };
        message const* best = nullptr;
        if (is_in_every_quorum([this](report const& r) { return has_promised(r); }))
            for (auto const& [id, r] : reports_)
                if (has_promised(r) && (!best || rank(r.promise) > rank(*best)))
                    best = &r.promise;
        return best;
    }

private:
    struct report {
        std::uint64_t disk = 0;
        ballot promised{};
        time_point at{};
        log_index stored_commit = 0;
        configuration committed{}, pending{};
        message promise{};
    };

    bool names_disk(configuration const& list) const
    {
        return disk_ != 0 && list.find(self_, disk_) != nullptr;
    }
    report const* intact(configuration const& list, member_id id) const
    {
        auto const r = reports_.find(id);
        return r != reports_.end() && list.find(id, r->second.disk) ? &r->second : nullptr;
    }
    // Its configurations must be from after the promise. Its log must reach the committed one,
    // because other quorums have committed the entries before that.
    bool has_promised(report const& r) const
    {
        return r.promise.attempt > forgotten_ && r.promised >= r.promise.attempt &&
               r.committed.index != 0 && r.promise.chosen >= lists()[0]->index;
    }
    bool is_in_every_quorum(auto const& is_witness) const
    {
        auto const is_covered = [&](configuration const* list) {
            auto const sizes = quorum_system(list->voters(), list->sizes).sizes();
            auto const others = count_voters(*list, [&](member_id id) {
                auto const* const r = intact(*list, id);
                return !r || !is_witness(*r);
            });
            return others < (std::min)(sizes.promises, sizes.acceptances);
        };
        auto const all = lists();
        return names_disk(*all[0]) && awaited_members().empty() &&
               std::ranges::all_of(all, is_covered);
    }

    configuration own_;
    member_id self_;
    std::uint64_t disk_;
    std::map<member_id, report> reports_;
    ballot forgotten_{}; ///< The highest promise in the first response of any member.
    ballot highest_{};   ///< The highest promise in any response.
};

} // namespace perdure::detail

#endif
