// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_OUTBOX_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_OUTBOX_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/detail/consensus/entry.hpp>
#include <perdure/replicated/detail/consensus/log.hpp>
#include <perdure/replicated/detail/consensus/message.hpp>
#include <perdure/replicated/detail/consensus/message_bodies.hpp>
#include <perdure/replicated/detail/consensus/planned_records.hpp>
#include <perdure/replicated/detail/consensus/replica_effects.hpp>
#include <perdure/replicated/on_disk.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

namespace perdure::detail {

class replica_core;

/** Persist, then send: collects a member's outgoing messages and records. A message that reports a
 *  change of the log waits until that change is on disk.
 *
 *  Invariants:
 *  1. The promise and the commit index only grow from one change to the next.
 *  2. Held messages wait in the order of their changes, and each of those gets written.
 *  3. No prepare, promise or acceptance leaves before its ballot is on disk.
 *
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
class outbox {
public:
    /// For the member with this id.
    explicit outbox(member_id self) : self_(self) {}

    /// The sender of these messages.
    member_id self() const { return self_; }
    /// Messages name this group from now on.
    void join(std::uint64_t group) { group_ = group; }

    /// Makes a message with the sender's identity and the state of its log.
    message make(message_kind kind, replicated_log const& log) const
    {
        message m;
        m.kind = kind;
        m.from = self_;
        m.disk = log.disk();
        m.group = group_;
        m.attempt = log.promised();
        m.length = log.length();
        m.chosen = log.chosen();
        detail::set_commit_ballot(m, log.proposed(log.chosen()));
        return m;
    }

    /// Sends a message at once. It must report no change that is not on disk.
    void send(member_id to, message m) { next_.messages.push_back({to, std::move(m)}); }
    /// Sends a message once the log's present contents are on disk. While the log does not change,
    /// only one repetition waits with it. A leader takes a repeated acceptance for a rejection.
    /// A promise with entries is too long to repeat.
    void send_stored(member_id to, message m, replicated_log const& log)
    {
        auto const change = change_ + (log.changed() ? 1 : 0);
        int copies = 0;
        for (auto h = held_.rbegin(); h != held_.rend() && h->change() == change; ++h) {
            auto const& held = *h->message(on_disk(change));
            copies += held.to == to && detail::has_same_purpose(held.message, m);
        }
        if (copies >= (m.kind == message_kind::promise && !m.entries.empty() ? 1 : 2))
            return;
        held_.emplace_back(outgoing_message{to, std::move(m)}, change);
        BOOST_ASSERT(held_.front().change() <= held_.back().change());
    }

    /// Pauses the member. It neither sends nor receives until the log, as of the end of this step,
    /// is on disk.
    void be_silent() { silent_until_ = change_ + 1; }
    /// Whether the member is paused. It also is until this start of the process is on disk.
    bool silent() const { return !written_.covers(silent_until_); }

    /// Reports that changes have reached the disk.
    void stored(on_disk written)
    {
        written_ = written;
        auto at = in_flight_.begin();
        for (; at != in_flight_.end() && written.covers(at->change); ++at)
            stored_ = *at;
        in_flight_.erase(in_flight_.begin(), at);
    }
    /// The last change that a step has returned.
    std::uint64_t last_change() const { return change_; }
    /// Whether this change is on disk.
    bool is_stored(std::uint64_t change) const { return written_.covers(change); }
    /// The highest promised ballot that is on disk.
    ballot stored_promise() const { return stored_.promised; }
    /// The commit index that is on disk.
    log_index stored_chosen() const { return stored_.chosen; }
    /// The count of starts that is on disk; see replicated_log::boot.
    std::uint32_t stored_boot() const { return stored_.boot; }
    /// This member's own match index: how much of the log that it accepted at this ballot is on
    /// disk.
    log_index stored_length(ballot accepted) const
    {
        return stored_.accepted == accepted ? stored_.length : 0;
    }

    /// The effects of this step, to which callers may add.
    replica_effects& next() { return next_; }

    /// Ends a step. `size` is the approximate size of a record. For `part`, see
    /// planned_records::take. The next step reuses the memory of `spent`, an earlier result.
    replica_effects finish(replicated_log& log, std::size_t size, std::size_t part,
                           replica_effects&& spent, planned_records& records)
    {
        if (log.rewrites() && written_.covers(last_rewrite_) && !silent()) {
            log.rewrite_more();
            last_rewrite_ = change_ + 1;
        }
        if (log.changed()) {
            BOOST_ASSERT(log.promised() >=
                         (in_flight_.empty() ? stored_ : in_flight_.back()).promised);
            BOOST_ASSERT(log.chosen() >= (in_flight_.empty() ? stored_ : in_flight_.back()).chosen);
            note_unwritten(log.first_unwritten());
            next_.begins_anew = log.begins_anew();
            next_.trim = records.take(log, size, part);
            next_.change = ++change_;
            in_flight_.push_back({change_, log.promised(), log.accepted(), log.length(),
                                  log.chosen(), log.chosen(), log.boot()});
        }
        auto held = held_.begin();
        for (; held != held_.end() && held->message(written_); ++held)
            next_.messages.push_back(std::move(*held->message(written_)));
        held_.erase(held_.begin(), held);
        PERDURE_COSTLY_ASSERT(check_invariants() == 0);
        return std::exchange(
            next_, {.messages = emptied(spent.messages), .commands = emptied(spent.commands)});
    }

private:
    friend detail::replica_core;

    // The log's state as of one change (etcd: `HardState`).
    struct hard_state {
        std::uint64_t change = 0;
        ballot promised{};
        ballot accepted{};
        log_index length = 0;
        log_index chosen = 0;
        log_index filled = 0; // as `chosen`, but before any hole that a later change fills
        std::uint32_t boot = 0;
    };

    // The applied entries up to here are on disk.
    log_index stored_entries() const { return stored_.filled; }
    void note_unwritten(log_index first)
    {
        for (auto s = in_flight_.rbegin(); s != in_flight_.rend() && s->filled >= first; ++s)
            s->filled = first - 1;
        stored_.filled = (std::min)(stored_.filled, first - 1);
    }

    void free_lists(replica_effects& spent)
    {
        auto const release = []<class List>(List& list) {
            if (list.empty())
                list = List();
        };
        release(spent.messages);
        release(next_.messages);
        release(held_);
        release(in_flight_);
    }

    // Takes a list's memory, unless a burst has made it large.
    template <class T>
    static std::vector<T> emptied(std::vector<T>& list)
    {
        list.clear();
        return list.capacity() * sizeof(T) <= 4096 ? std::move(list) : std::vector<T>();
    }

    // The number of the first invariant that does not hold; 0 if all do.
    int check_invariants() const
    {
        if (!in_flight_.empty() && in_flight_.front().promised < stored_.promised)
            return 1;
        if (!held_.empty() && held_.back().change() > change_)
            return 2;
        for (auto const& sent : next_.messages) {
            auto const kind = sent.message.kind;
            bool const votes = kind == message_kind::prepare || kind == message_kind::promise ||
                               kind == message_kind::accepted;
            if (votes && !written_.covers(change_) && sent.message.attempt > stored_.promised)
                return 3;
        }
        return 0;
    }

    member_id self_;
    std::uint64_t group_ = 0;
    std::uint64_t change_ = 0; // the last one that a step has returned
    std::uint64_t silent_until_ = 1;
    std::uint64_t last_rewrite_ = 0; // the last change that rewrote entries after a snapshot
    on_disk written_{};
    std::vector<hard_state> in_flight_; // not on disk yet
    hard_state stored_;                 // the last one that is on disk
    std::vector<after_write<outgoing_message>> held_;
    replica_effects next_;
};

} // namespace perdure::detail

#endif
