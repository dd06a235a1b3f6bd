// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_GROUP_DETAIL_RESULT_EXCHANGE_HPP
#define PERDURE_REPLICATED_GROUP_DETAIL_RESULT_EXCHANGE_HPP

#include <perdure/replicated/consensus/replica.hpp>
#include <perdure/replicated/group/detail/group_message.hpp>
#include <perdure/replicated/group/result_comparison.hpp>
#include <perdure/replicated/link/detail/peer_engine.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <span>

namespace perdure::detail {

/// A result_comparison that exchanges its digests with the other members.
class result_exchange : public result_comparison {
public:
    result_exchange(member_id self, replica const& r, peer_engine& peers)
        : self_(self), replica_(r), peers_(peers)
    {
    }

    /// Sends new results if they are due. @returns when to call again, by `until` at the latest.
    time_point tell(time_point now, time_point until)
    {
        if (!has_news())
            return until;
        if (now < tell_at_ && !has_much())
            return (std::min)(until, tell_at_);
        tell_at_ = now + told_every;
        auto const bytes = group_message::encode(group_message::kind::results, news());
        for (auto const& m : replica_.members().members)
            if (m.id != self_)
                peers_.send(m.id, 0, bytes);
        return until;
    }

    /// Takes another member's results. @returns the first command whose result differs; 0: nothing new is known.
    log_index hear(member_id from, std::span<std::byte const> bytes)
    {
        auto const theirs = group_message::decode_results(bytes);
        if (!theirs)
            return 0;
        auto const v = compare(from, *theirs);
        if (v.ask)
            peers_.send(from, 0, group_message::encode(group_message::kind::results_ask, *v.ask));
        if (v.differs != 0) // It may have lagged when it received our results.
            send_digest(from, v.differs - 1, v.differs);
        return v.differs;
    }

    /// Whether a majority of the voters came to other results than this member.
    bool is_outvoted() const
    {
        return is_majority(replica_.members(),
                           [this](member_id id) { return differing().contains(id); });
    }

    void answer(member_id from, std::span<std::byte const> question)
    {
        if (auto const d = group_message::decode_results(question))
            send_digest(from, d->after, d->up_to);
    }

private:
    static constexpr std::chrono::seconds told_every{1};

    void send_digest(member_id to, log_index after, log_index up_to)
    {
        if (auto const own = digest(after, up_to))
            peers_.send(to, 0, group_message::encode(group_message::kind::results, *own));
    }

    member_id self_;
    replica const& replica_;
    peer_engine& peers_;
    time_point tell_at_{};
};

} // namespace perdure::detail

#endif
