// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_MEMBERSHIP_GROUP_BEGINNING_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_MEMBERSHIP_GROUP_BEGINNING_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/replicated/detail/consensus/message_bodies.hpp>
#include <perdure/replicated/detail/consensus/message_codec.hpp>
#include <perdure/replicated/detail/consensus/replica_core.hpp>
#include <perdure/replicated/detail/consensus/tail_recovery.hpp>
#include <perdure/replicated/detail/group/group_effects.hpp>
#include <perdure/replicated/detail/group/network/group_message.hpp>
#include <perdure/replicated/options.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Decides when a replica starts to take part.
 *
 * One or two founders delay the founding, so that a group that has them as members can call. They
 * may be a minority with new disks, and with the list of members of the group's first day.
 *
 * A disk that may have lost the end of its log has no vote. It writes nothing, because it may have
 * the only copy of some entries, and it responds to heartbeats as a new disk. It becomes that new
 * disk once a leader works without it, which is always safe. It regains its vote with the proof of
 * tail_recovery. Timers only choose between these two.
 */
class group_beginning {
public:
    /// @param new_disk  the id that the replica takes if it starts as a new disk.
    group_beginning(replica_core& r, replicated_options const& options, std::uint64_t new_disk)
        : replica_(r), options_(options), new_disk_(new_disk)
    {
    }

    /// The log has dropped a damaged tail. Call it before open().
    void lost_tail(bool is_one_write)
    {
        has_lost_tail_ = true;
        is_one_write_ = is_one_write && !has_gap();
    }
    /// Null unless it waits because the end of its log is lost.
    tail_recovery const* tail() const noexcept { return tail_ ? &*tail_ : nullptr; }

    /// @param newest  the last configuration on this disk; its index is 0 if there is none.
    void open(time_point now, configuration const& newest)
    {
        if ((has_lost_tail_ && !has_lost_only_founding(newest)) || has_gap()) {
            tail_.emplace(newest, options_.self, replica_.log().disk());
            opened_at_ = unled_since_ = due_ = now;
            return regain_vote(now);
        }
        auto const& address =
            options_.network.listen; // No group knows a port that is yet to be drawn.
        if (options_.members.size() <= 2 && !address.empty() && !address.ends_with(":0"))
            replica_.delay_bootstrap(now + longest_until_called());
        begin(now);
    }

    /// Call it in each step, until the replica has begun.
    void step(time_point now, group_effects& out)
    {
        out.deadline = (std::min)(due_, now + timeout());
        if (now < due_)
            return;
        out.deadline = due_ = now + timeout() / ticks_per_election_timeout;
        tail_->expire(now - 4 * timeout());
        for (auto const& m : tail_->lists().back()->members)
            to_ask_.insert(m.id);
        heartbeat_request const request{.round = round(), .sent_at = now, .has_damaged_tail = true};
        auto const heartbeat = request.into(as_new_disk(message_kind::ask));
        for (auto const id : std::exchange(to_ask_, {}))
            if (id != options_.self)
                send(id, heartbeat, out);
        if (!tail_->is_spare())
            unled_since_ = now;
        else if (now < unled_since_ + 4 * timeout() || tail_->proof())
            return; // A prepare would only disturb the others' leader or election.
        for (auto const id : tail_->missing_promises())
            send(id,
                 {.kind = message_kind::prepare, // It names no log, so the promise has the entries.
                  .from = options_.self,
                  .disk = replica_.log().disk(),
                  .group = tail_->members().group,
                  .attempt = tail_->attempt()},
                 out);
    }

    /// Handles a message that arrives before the replica has begun.
    void hear(message const& m, time_point now, group_effects& out)
    {
        if (auto const own = tail_->members().group; m.group != 0 && own != 0 && m.group != own)
            return;
        if (m.kind == message_kind::ask)
            on_heartbeat(m, out);
        else if (m.kind == message_kind::promise)
            tail_->on_promise(m);
        else if (m.kind == message_kind::answer && heartbeat_response::of(m).round == round())
            on_response(m, now);
    }

    bool begun() const noexcept { return begun_; }
    /// Empty once it has begun.
    std::string why_it_waits() const
    {
        if (!tail_)
            return {};
        if (tail_->lists()[0]->index == 0)
            return "member " + std::to_string(options_.self) +
                   " has lost its log, and no leader has called; start the others, or see "
                   "`perdure-inspect alone`, or empty all directories to found a new group";
        std::string cause;
        for (auto const id : tail_->awaited_members())
            cause += (cause.empty() ? "it waits for member " : ", ") + std::to_string(id);
        if (cause.empty())
            cause = is_sole_voter(*tail_->lists()[0]) ? "no other voter has called"
                                                      : "too few intact disks vouch for it";
        return "the end of this disk's log is damaged or lost, so it has no vote until the others "
               "elect a leader or vouch for it: " +
               cause + "; if that lasts, run `perdure-inspect alone`" +
               (has_gap() ? "" : ", or delete the file damaged-tail here and restart") +
               ", which may lose commands";
    }

private:
    bool has_gap() const { return replica_.has_lost_end(); }
    std::chrono::nanoseconds timeout() const { return replica_.options().election_timeout; }

    /// Identifies this process's heartbeats. It is above all rounds that its replica will use.
    std::uint64_t round() const { return new_disk_ | std::uint64_t{3} << 62; }
    /// Its length shows that the member has a history, so nobody founds a group with it.
    message as_new_disk(message_kind kind) const
    {
        return {.kind = kind,
                .from = options_.self,
                .disk = new_disk_,
                .group = tail_->members().group,
                .length = 1};
    }
    static void send(member_id to, message const& m, group_effects& out)
    {
        out.control.push_back({to, encode_fields(group_message::kind::consensus)});
        encode_message(m, out.control.back().bytes);
    }

    void on_heartbeat(message const& m, group_effects& out)
    {
        auto const asked = heartbeat_request::of(m);
        heartbeat_response const response{.round = asked.round, .heartbeat_sent_at = asked.sent_at};
        send(m.from, response.into(as_new_disk(message_kind::answer)), out);
        to_ask_.insert(m.from); // The lost records may have added it.
    }

    void on_response(message const& m, time_point now)
    {
        tail_->on_response(m, now);
        auto const response = heartbeat_response::of(m);
        bool const is_led = response.known_leader && response.since_quorum_contact <= timeout() &&
                            response.known_leader.member != options_.self;
        if (is_led)
            unled_since_ = now;
        // A new disk cannot give the vote back, so the group must not need it: neither for an
        // election, nor after a change of members that was in flight at the start.
        if (!is_led || !response.is_settled_leader ||
            response.heartbeat_sent_at < opened_at_ + 2 * timeout() ||
            (tail_->lists()[0]->sizes != quorum_sizes() && !tail_->is_spare()))
            return regain_vote(now);
        replica_.replay_gap();
        begin(now);
    }

    void regain_vote(time_point now)
    {
        if (auto const* const best = tail_->proof();
            (best || is_group_of_one()) && replica_.force_election(tail_->attempt(), best))
            begin(now);
    }

    bool is_sole_voter(configuration const& list) const
    {
        return list.voters() == std::vector{options_.self};
    }
    /// A group of one drops its last write, as a durable state does. One write cannot both add a
    /// member and give it a vote, so only a known learner can report that the group has grown.
    bool is_group_of_one() const
    {
        auto const& own = tail_->members();
        if (!is_one_write_ || !is_sole_voter(own) || replica_.log().disk() == 0)
            return false;
        for (auto const& m : own.members)
            if (m.role == member_role::joining && !tail_->has_responded(m.id))
                return false;
        for (auto const* const list : tail_->lists())
            if (list->index > own.index && !is_sole_voter(*list))
                return false;
        auto const in_force = last_configurations(replica_.log(), replica_.point());
        return !in_force.empty() && is_sole_voter(in_force.back());
    }

    /// A founder is silent until its first entry is stored. So if that was the lost write, nothing
    /// was acknowledged, and a lone founder starts as an empty one does.
    bool has_lost_only_founding(configuration const& newest) const
    {
        return is_one_write_ && newest.index == 0 && replica_.log().length() == 0 &&
               options_.members.size() == 1 && options_.joins == 0;
    }

    /// The others dial again after retry_max. After a power cut they first keep their connections,
    /// until a retransmission or their timeout ends those: the earlier one comes within half of
    /// silence_max. That wait is limited, so that the first commands of a new group do not time out.
    std::chrono::nanoseconds longest_until_called() const
    {
        using std::chrono::nanoseconds;
        auto const& network = options_.network;
        auto const until_noticed =
            std::min<nanoseconds>(network.silence_max, options_.patience) / 2;
        return std::max<nanoseconds>(network.retry_max, until_noticed) +
               options_.consensus.election_timeout;
    }

    void begin(time_point now)
    {
        [[maybe_unused]] bool const has_history = has_gap();
        tail_.reset();
        begun_ = true;
        replica_.start(now);
        BOOST_ASSERT(!has_history || replica_.log().length() != 0);
    }

    replica_core& replica_;
    replicated_options const& options_;
    std::uint64_t new_disk_;
    bool begun_ = false;
    bool has_lost_tail_ = false, is_one_write_ = false;
    std::optional<tail_recovery> tail_;
    std::set<member_id> to_ask_; ///< They get the next heartbeat.
    time_point due_{};           ///< Of the next heartbeat.
    time_point opened_at_{};
    time_point unled_since_{}; ///< Since then the others could have elected a leader.
};

} // namespace perdure::detail

#endif
