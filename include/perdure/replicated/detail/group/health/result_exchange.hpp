// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_HEALTH_RESULT_EXCHANGE_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_HEALTH_RESULT_EXCHANGE_HPP

#include <perdure/detail/id_map.hpp>
#include <perdure/detail/protocol_level.hpp>
#include <perdure/replicated/detail/consensus/replica_core.hpp>
#include <perdure/replicated/detail/group/group_effects.hpp>
#include <perdure/replicated/detail/group/health/hash_comparison.hpp>
#include <perdure/replicated/detail/group/health/result_poll.hpp>
#include <perdure/replicated/detail/group/network/group_message.hpp>
#include <perdure/replicated/detail/group/result_comparison.hpp>
#include <perdure/replicated/options.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// A result_comparison and a hash_comparison that exchange their digests with the other members.
class result_exchange : public result_comparison {
public:
    /// Its history takes a small share of the memory that the options give to the log.
    result_exchange(replicated_options const& o, replica_core const& r)
        : result_comparison(o.consensus.bytes_kept / 16 + o.storage.snapshot_every_bytes / 16),
          self_(o.self),
          replica_(r)
    {
    }

    /// Whether a poll is in progress, or new results are due.
    bool has_work(time_point now) const
    {
        return result_poll_.is_open() || hash_poll_.is_open() || now >= next_news();
    }
    /// Sends new results if they are due.
    void step(time_point now, group_effects& out)
    {
        poll(now, out);
        if (now < next_news())
            return;
        reported_at_ = now;
        if (has_news())
            send_to_all(group_message::encode(group_message::kind::results, news()), true, out);
        if (hashes_.has_news())
            send_to_all(encode_fields(group_message::kind::data_hash, hashes_.news()), false, out);
    }
    /// The time at which step() sends messages.
    time_point next_report() const
    {
        return (std::min)({next_news(), result_poll_.deadline(), hash_poll_.deadline()});
    }

    /// A member has announced its program.
    /// @param has_other_types  see settings_negotiation::may_return_other_types
    void on_program(member_id who, bool has_other_types, protocol_level level)
    {
        if (has_other_types)
            other_types_[who] = level;
        else
            other_types_.erase(who);
    }

    /// Compares another member's results with this one's.
    void on_results(member_id from, std::span<std::byte const> bytes, time_point now,
                    group_effects& out)
    {
        auto theirs = group_message::decode_results(bytes);
        if (!theirs)
            return;
        if (auto const own = digest(theirs->after, theirs->up_to)) {
            if (other_types_.contains(from)) // Only the digests of the states can be compared.
                theirs->sum = own->sum;
            // Digests of the state count only if they were equal before: see result_comparison.
            bool const has_state = own->state_after == theirs->state_after && own->state_after != 0;
            if (result_poll_.on_digest(replica_.members(), from, {own->up_to, own->after},
                                       {own->sum, own->state_up_to},
                                       {theirs->sum, (has_state ? theirs : own)->state_up_to}, now))
                outvoted_ = own->up_to;
        }
        auto const v = compare(from, *theirs);
        if (v.ask)
            out.control.push_back(
                {from, group_message::encode(group_message::kind::results_ask, *v.ask)});
        if (v.differs == 0)
            return;
        // The other member may have lagged when it received these results.
        send_digest(from, v.differs - 1, v.differs, out);
        out.differences.push_back(
            {v.differs, from, " came to another result; do both have the same program?"});
    }
    void on_request(member_id from, std::span<std::byte const> bytes, group_effects& out)
    {
        if (auto const d = group_message::decode_results(bytes))
            send_digest(from, d->after, d->up_to, out);
    }

    hash_comparison& hashes() noexcept { return hashes_; }
    /// As on_results(), for the hash of a database.
    void on_hash(member_id from, std::span<std::byte const> bytes, time_point now,
                 group_effects& out)
    {
        auto const theirs = decode_fields<hash_report>(bytes);
        if (!theirs)
            return;
        if (auto const own = hashes_.ask(theirs->at);
            own && hash_poll_.on_digest(replica_.members(), from, {own->at, 0}, {own->hash, 0},
                                        {theirs->hash, 0}, now))
            outvoted_ = own->at;
        auto const v = hashes_.compare(from, *theirs);
        for (auto const& r : {v.reply, v.ask})
            if (r)
                out.control.push_back({from, encode_fields(group_message::kind::data_hash, *r)});
        if (v.differs == 0)
            return;
        auto text = " has other data after command " + std::to_string(v.differs);
        text += v.equal == 0 ? ", and perhaps before"
                             : ", and had the same after command " + std::to_string(v.equal);
        out.differences.push_back({v.differs, from, text + "; do both have the same libraries?"});
    }

    /// The first command whose result or data is known to differ on that member, or 0.
    log_index differs(member_id who) const
    {
        auto const result = differing().find(who);
        auto const data = hashes_.differs(who);
        if (result == differing().end())
            return data;
        return data == 0 ? result->second : (std::min)(data, result->second);
    }
    void forget(member_id who)
    {
        result_comparison::forget(who);
        hashes_.forget(who);
    }

    bool has_outvoted() const noexcept { return outvoted_ != 0; }
    /// A command up to which a majority has agreed against this member, since the last call; or 0.
    log_index take_outvoted() noexcept { return std::exchange(outvoted_, 0); }
    /// Whether a majority of the voters differ from this member, and perhaps from each other.
    bool differs_from_majority() const
    {
        return is_majority(replica_.members(), [this](member_id id) { return differs(id) != 0; });
    }

private:
    static constexpr std::chrono::seconds report_interval{1};

    time_point next_news() const
    {
        if (!has_news() && !hashes_.has_news())
            return (time_point::max)();
        return has_much() ? reported_at_ : reported_at_ + report_interval;
    }

    /// Each question comes with this member's own digest, so that the others can poll too.
    void poll(time_point now, group_effects& out)
    {
        auto const [up_to, after] = result_poll_.subject();
        for (auto const id : result_poll_.step(replica_.members(), self_, now)) {
            send_digest(id, after, up_to, out);
            out.control.push_back(
                {id, group_message::encode(group_message::kind::results_ask, {after, up_to})});
        }
        for (auto const id : hash_poll_.step(replica_.members(), self_, now))
            if (auto const own = hashes_.ask(hash_poll_.subject().up_to))
                out.control.push_back({id, encode_fields(group_message::kind::data_hash, *own)});
    }

    /// perdure 0.8 would compare results of other types, and so outvote itself.
    bool gets_results(member_id who) const
    {
        auto const other = other_types_.find(who);
        return other == other_types_.end() || other->second >= protocol_level::v0_9;
    }

    void send_to_all(std::vector<std::byte> const& bytes, bool are_results,
                     group_effects& out) const
    {
        for (auto const& m : replica_.members().members)
            if (m.id != self_ && (!are_results || gets_results(m.id)))
                out.control.push_back({m.id, bytes});
    }

    void send_digest(member_id to, log_index after, log_index up_to, group_effects& out)
    {
        if (auto const own = digest(after, up_to); own && gets_results(to))
            out.control.push_back({to, group_message::encode(group_message::kind::results, *own)});
    }

    id_map<member_id, protocol_level> other_types_; ///< See on_program().
    hash_comparison hashes_;
    result_poll result_poll_, hash_poll_;
    log_index outvoted_ = 0;
    member_id self_;
    replica_core const& replica_;
    time_point reported_at_ = time_point() - report_interval;
};

} // namespace perdure::detail

#endif
