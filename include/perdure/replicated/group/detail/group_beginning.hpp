// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_GROUP_DETAIL_GROUP_BEGINNING_HPP
#define PERDURE_REPLICATED_GROUP_DETAIL_GROUP_BEGINNING_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/replicated/consensus/detail/message_bodies.hpp>
#include <perdure/replicated/consensus/detail/replica_access.hpp>
#include <perdure/replicated/consensus/detail/tail_recovery.hpp>
#include <perdure/replicated/consensus/log_point.hpp>
#include <perdure/replicated/consensus/replica.hpp>
#include <perdure/replicated/group/options.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Decides when a replica starts to take part.
 *
 * One or two founders first listen whether a group exists that has them as members. Their disks may
 * be new, and their list of members may be that of the group's first day.
 *
 * A member that may have lost its last records must not act as if it had never written them:
 *
 * - If only its tail is damaged, it first hears the others, as tail_recovery says.
 * - Otherwise it starts as a new disk, which has no vote and founds no group.
 * - A new disk drops the entries that it does not know to be committed. The log of a sole voter may
 *   be their only copy, so it writes nothing until it hears of another voter's ballot.
 *
 * Invariant: only a replica that has not started and has no history joins.
 */
class group_beginning {
public:
    group_beginning(replica& r, replicated_options const& options) : replica_(r), options_(options)
    {
    }

    /// The log has dropped a damaged tail. Call it before open().
    void lost_tail(configuration newest, bool is_one_write, time_point now)
    {
        auto const& log = replica_.log();
        // It cannot keep its vote without its disk's id, or without members to ask.
        if (newest.index == 0 || log.disk() == 0 || has_lost_end())
            return replica_.replay_gap();
        auto own = lists_with(std::move(newest));
        own.is_one_write = is_one_write;
        tail_.emplace(std::move(own), options_.self, options_.consensus.election_timeout, now);
    }
    /// Null unless it waits because of a damaged tail.
    tail_recovery const* tail() const noexcept { return tail_ ? &*tail_ : nullptr; }

    /// @param newest  the last configuration on this disk; its index is 0 if there is none.
    void open(time_point now, configuration const& newest)
    {
        if (tail_) {
            begins_at_ = (time_point::max)();
            return recover_tail(now);
        }
        if (has_lost_end() && was_sole_voter(newest)) {
            begins_at_ = (time_point::max)();
            own_group_ = newest.group;
            knows_members_ = newest.index != 0 && has_committed_entries_after(newest.index);
            return;
        }
        auto const to_be_called = longest_until_called();
        if (may_found_group_of(1)) {
            begins_at_ = now + to_be_called;
            return;
        }
        if (may_found_group_of(2)) // Two founders are a minority of a group that has grown to five.
            replica_access::delay_bootstrap(replica_, now + to_be_called);
        begin(now);
    }

    void begin_if_due(time_point now)
    {
        if (!begun_ && now >= begins_at_)
            begin(now);
    }

    /// Handles a message that arrives before the replica has begun.
    void hear(message const& m, time_point now)
    {
        if (tail_) {
            tail_->raise_timeout(replica_access::options(replica_).election_timeout);
            tail_->hear(m, now);
            recover_tail(now);
        } else if (m.group != 0 && !has_lost_end()) {
            join(m, now);
        } else if (m.group != 0 && (own_group_ == 0 || m.group == own_group_) &&
                   shows_other_voter(m.attempt)) {
            begin(now);
        }
    }
    /// The heartbeat of a member with a damaged tail, if one is due.
    std::optional<message> heartbeat(time_point now)
    {
        if (!tail_ || now < next_heartbeat_)
            return std::nullopt;
        next_heartbeat_ = now + options_.consensus.election_timeout / 4;
        auto m = detail::heartbeat_request{.sent_at = now, .has_damaged_tail = true}.into(
            {.kind = message_kind::ask,
             .from = options_.self,
             .disk = replica_.log().disk(),
             .group = tail_->members().group,
             .attempt = replica_.log().promised()});
        return with_configuration(std::move(m), tail_->members());
    }
    /// The members that others report, and that the lost records may have added. They must get the
    /// heartbeats too. Precondition: tail() is not null.
    std::vector<configured_member> unlisted_members() const
    {
        BOOST_ASSERT(tail_);
        auto all = tail_->newest().members;
        std::erase_if(all, [this](configured_member const& m) {
            return tail_->members().find(m.id) != nullptr;
        });
        return all;
    }

    bool begun() const noexcept { return begun_; }
    /// Until then it listens; the maximum: until another voter calls.
    time_point begins_at() const noexcept { return begins_at_; }
    /// Empty once it has begun.
    std::string why_it_waits() const
    {
        if (begun_)
            return "";
        if (tail_)
            return "the end of this disk's log is damaged, so it waits for " + awaited_by_tail();
        return has_lost_end()
                   ? "this disk may have lost the end of its log, and no other voter has called; "
                     "if there is none, see `perdure-inspect alone`, or empty the directory to "
                     "found a new group"
                   : "it listens whether there is a group that has this member";
    }

private:
    bool has_lost_end() const { return replica_access::has_lost_end(replica_); }

    tail_recovery::finding lists_with(configuration newest) const
    {
        auto const& log = replica_.log();
        return {.newest = std::move(newest),
                .committed = last_configuration(log, replica_.point(), log.chosen())};
    }
    bool was_sole_voter(configuration const& newest) const
    {
        return newest.index != 0 ? lists_with(newest).was_sole_voter(options_.self)
                                 : options_.consensus.members.size() == 1;
    }

    bool has_committed_entries_after(log_index first) const
    {
        auto const& log = replica_.log();
        for (auto i = (std::max)(first, replica_.point().index); i++ < log.chosen();)
            if (i <= log.base() || log.at(i).kind() == entry_kind::lost)
                return false;
        return true;
    }
    /// A ballot that this member knows may be from before the group shrank.
    bool shows_other_voter(ballot b) const
    {
        auto const known = replica_.log().promised();
        return b && b.member != options_.self && (knows_members_ ? b > known : b >= known);
    }

    std::string awaited_by_tail() const
    {
        std::string const give_up = ", delete the file damaged-tail in this member's directory and "
                                    "restart, which may lose commands";
        if (tail_->needs_leader())
            return tail_->knows_other_voter()
                       ? "the others to elect a leader; if they are too few, run `perdure-inspect "
                         "alone` on one of them"
                       : "members that the lost records may have added; if there are none" +
                             give_up;
        auto const silent = tail_->silent_members();
        return silent.empty() ? "the others to elect a leader"
                              : "member " + silent + "; if that one is gone for good" + give_up;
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

    /// Whether it may found a group of this size, at an address that an earlier group may know.
    bool may_found_group_of(std::size_t founders) const
    {
        return replica_.members().index == 0 && replica_.log().length() == 0 &&
               options_.joins == 0 && options_.members.size() == founders &&
               !options_.network.listen.empty() && !options_.network.listen.ends_with(":0");
    }

    /// A member of this group calls. It has the log, or the listed members have it.
    void join(message const& m, time_point now)
    {
        BOOST_ASSERT(!begun_ && replica_.log().length() == 0 && !has_lost_end());
        log_point known;
        known.members = {
            .group = m.group, .index = 1, .sizes = {}, .members = options_.consensus.members};
        if (!known.members.find(m.from))
            known.members = with_member(known.members, m.from, {}, member_role::voter);
        replica_.restore(std::move(known));
        begin(now);
    }

    void recover_tail(time_point now)
    {
        auto const verdict = tail_->decide(now);
        if (verdict == tail_recovery::verdict::wait)
            return;
        if (verdict == tail_recovery::verdict::new_disk)
            replica_.replay_gap();
        else
            replica_access::force_election(replica_, tail_->highest(), now + tail_->head_start());
        tail_.reset();
        begin(now);
    }

    void begin(time_point now)
    {
        [[maybe_unused]] bool const has_history = has_lost_end();
        begun_ = true;
        replica_.start(now);
        BOOST_ASSERT(!has_history || replica_.log().length() != 0);
    }

    replica& replica_;
    replicated_options const& options_;
    bool begun_ = false;
    time_point begins_at_{};
    std::uint64_t own_group_ = 0; ///< Whose call it waits for; 0: that of any group.
    bool knows_members_ = false;  ///< No lost entry can have changed the list that it has found.
    std::optional<tail_recovery> tail_;
    time_point next_heartbeat_ = (time_point::min)();
};

} // namespace perdure::detail

#endif
