// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_HOLE_REPAIR_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_HOLE_REPAIR_HPP

#include <perdure/replicated/detail/consensus/member_view.hpp>
#include <perdure/replicated/detail/consensus/message_bodies.hpp>
#include <perdure/replicated/detail/consensus/outbox.hpp>

#include <algorithm>

namespace perdure::detail {

/* Fills a voter's holes with entries that the candidate does not know to be committed. Catching up
 * supplies only committed ones, and the election may need that voter.
 *
 * - The hole is uncommitted. Two logs that were accepted at one ballot have the same entries, so the
 *   candidate sends them with another prepare.
 * - Only the voter knows that the hole is committed. If it said so before the campaign, a quorum had
 *   accepted the entry before any promise. So the promises of a quorum report that ballot or a
 *   higher one, and each log of the highest ballot has the committed entry or ends before it. A
 *   candidate with such a log commits its own copy, and the voter catches up.
 */
class hole_repair {
public:
    void on_campaign(member_view const& me)
    {
        reported_commit_ = 0;
        for (auto const& r : me.heartbeats.reports())
            if (r.diverged == 0 && me.applied.members.find(r.id, r.disk))
                reported_commit_ = (std::max)(reported_commit_, r.chosen);
    }
    /// The index that a candidate may commit. Precondition: it has applied its committed entries.
    log_index proven_commit(member_view const& me) const
    {
        auto i = me.log.chosen();
        if (me.role.has_newest_log(*me.quorum, me.options.self, me.log))
            while (i < (std::min)(reported_commit_, me.log.length()))
                if (me.log.at(++i).kind() == entry_kind::configuration)
                    break; // Other quorums have committed the later entries.
        return i;
    }

    static void on_promise(member_view const& me, message const& m, outbox& out)
    {
        auto const promise = promise_response::of(m);
        if (!me.role.preparing() || promise.accepted_ballot != me.log.accepted() ||
            promise.hole <= me.log.chosen() || promise.hole > me.log.length())
            return;
        auto prepare = out.make(message_kind::prepare, me.log);
        prepare.first = promise.hole;
        prepare.entries = me.log.entries(promise.hole, m.length, me.options.message_bytes);
        out.send_stored(m.from, prepare_request{me.log.accepted()}.into(prepare), me.log);
    }
    /// The log must not grow, because that would be an acceptance below its promise.
    static void on_prepare(message const& m, replicated_log& log)
    {
        if (prepare_request::of(m).accepted_ballot == log.accepted() && m.first > log.chosen() &&
            m.first + m.entries.size() <= log.length() + 1)
            log.extend(m.first, m.entries);
    }

private:
    log_index reported_commit_ = 0; // the highest, when the campaign began
};

} // namespace perdure::detail

#endif
