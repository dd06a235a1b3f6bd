// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_NETWORK_TAIL_EXCHANGE_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_NETWORK_TAIL_EXCHANGE_HPP

#include <perdure/bytes/hash.hpp>
#include <perdure/detail/fields.hpp>
#include <perdure/detail/id_map.hpp>
#include <perdure/replicated/detail/consensus/log.hpp>
#include <perdure/replicated/detail/consensus/message_codec.hpp>
#include <perdure/replicated/detail/group/network/group_message.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Carries the uncommitted tail of a log in bounded parts, during and after an election.
 *
 * Paxos needs a promise or a sync as a whole, but a slow link may not last that long. So a member
 * that asks for one first reports the entries that it holds: in its log, and from an interrupted
 * transfer. It gets only the others, and joins the message for its replica. Without a report, it gets
 * the whole message.
 *
 * Invariant: a joined message equals the one that was split, because an index and a ballot identify
 * an entry. Any other outcome is a lost message, which the replicas repeat.
 */
class tail_exchange {
    using bytes = std::span<std::byte const>;
    using entries = std::span<log_entry const>;

public:
    /// @param part_bytes  a part takes no more entries once it has this size
    /// @param bytes_max   of the entries of a joined message
    tail_exchange(replicated_log const& log, std::size_t part_bytes, std::size_t bytes_max)
        : log_(log), part_bytes_(part_bytes), bytes_max_(bytes_max)
    {
    }

    // -- sending

    void on_report(member_id from, bytes body)
    {
        if (auto const r = decode_fields<held_entries>(body))
            reports_[from] = *r;
    }
    /// The messages that replace `m`. Empty if it travels as it is.
    std::vector<std::vector<std::byte>> split(member_id to, message const& m) const
    {
        if (!has_tail(m) || !reports_.contains(to) || size_of(m.entries) <= part_bytes_)
            return {};
        auto const& held = reports_.at(to);
        entries const all(m.entries);
        auto next = (std::max)(held.log.count_in(m), held.received.count_in(m));
        std::vector<std::vector<std::byte>> parts;
        for (auto some = m; parts.empty() || next != all.size();) {
            part head{.first = m.first, .earlier = hash_of_ballots(all.first(next))};
            some.first = m.first + next;
            some.entries.clear();
            for (std::size_t size = 0; next != all.size() && size < part_bytes_; ++next) {
                some.entries.push_back(all[next]);
                size += size_of(all.subspan(next, 1));
            }
            head.is_last = next == all.size();
            parts.push_back(encode_fields(group_message::kind::tail_part, head));
            encode_message(some, parts.back());
        }
        return parts;
    }

    // -- receiving

    /// Whether a report() must precede this message, on the same channel.
    static bool asks_for_tail(message const& m)
    {
        return m.kind == message_kind::prepare || m.kind == message_kind::promise;
    }
    std::vector<std::byte> report(member_id to) const
    {
        held_entries held;
        auto const at = transfers_.find(to);
        auto const* const t = at == transfers_.end() ? nullptr : &at->second;
        if (log_.whole() && !(t && t->has_failed))
            held.log = {log_.base() + 1, log_.length(), log_.proposed(log_.length())};
        if (t && !t->received.empty())
            held.received = {t->first, t->first + t->received.size() - 1,
                             t->received.back().proposed};
        return encode_fields(group_message::kind::held_entries, held);
    }
    /// @returns the whole message with its last part.
    std::optional<message> join(member_id from, bytes body)
    {
        auto const p = decode_fields<part>(body);
        error_code ec;
        auto m = p ? decode_message(shared_bytes::copy(p->rest), ec) : message();
        if (!has_tail(m) || m.first < p->first)
            return std::nullopt;
        auto& t = transfers_[from];
        if (!find_earlier(t, *p, m.first) ||
            size_of(t.received) + size_of(m.entries) > bytes_max_) {
            t = {.has_failed = true};
            return std::nullopt;
        }
        t.received.insert(t.received.end(), m.entries.begin(), m.entries.end());
        t.attempt = m.attempt;
        t.is_interrupted = false;
        t.has_grown = true;
        if (!p->is_last)
            return std::nullopt;
        m.first = t.first;
        m.entries = std::move(t.received);
        transfers_.erase(from);
        return m;
    }
    /// The bytes of an incomplete message, if a part has come since the last call. The connection
    /// alone would report a pause between any two parts.
    std::size_t take_arriving(member_id from)
    {
        auto const t = transfers_.find(from);
        bool const has_grown = t != transfers_.end() && std::exchange(t->second.has_grown, false);
        return has_grown ? size_of(t->second.received) : 0;
    }

    /// The peer may return with another log.
    void on_disconnected(member_id peer)
    {
        reports_.erase(peer);
        if (auto const t = transfers_.find(peer); t != transfers_.end())
            t->second.is_interrupted = true;
    }
    /// Frees the parts that no sender will complete.
    void drop_obsolete()
    {
        transfers_.erase_if([this](auto const& t) {
            return t.second.is_interrupted && log_.accepted() >= t.second.attempt;
        });
    }

private:
    /// Consecutive entries. The ballot of the last one identifies all of them.
    struct run {
        log_index first = 0, last = 0;
        ballot proposed{};

        /// How many of the message's first entries are in this run.
        std::size_t count_in(message const& m) const
        {
            if (m.first < first || m.first > last)
                return 0;
            auto const i =
                static_cast<std::size_t>(std::min<log_index>(last - m.first, m.entries.size() - 1));
            return m.entries[i].proposed == proposed ? i + 1 : 0;
        }
        static void fields(auto& io, auto& r) { io(r.first, r.last, r.proposed); }
    };
    struct held_entries {
        run log{}, received{};

        static void fields(auto& io, auto& h) { io(h.log, h.received); }
    };
    struct part {
        log_index first = 0;       ///< Of the whole message.
        std::uint64_t earlier = 0; ///< hash_of_ballots() of its entries before this part.
        bool is_last = false;
        bytes rest{}; ///< The message, with only the entries of this part.

        static void fields(auto& io, auto& p) { io(p.first, p.earlier, p.is_last, p.rest); }
    };
    struct transfer {
        log_index first = 0;
        std::vector<log_entry> received{};
        ballot attempt{};
        bool is_interrupted = false;
        bool has_grown = false;  ///< Since the last take_arriving().
        bool has_failed = false; ///< The next attempt must not rely on the log.
    };

    static bool has_tail(message const& m)
    {
        return m.kind == message_kind::promise || m.kind == message_kind::sync;
    }
    static std::size_t size_of(entries all)
    {
        std::size_t size = 0;
        for (auto const& e : all)
            size += entry_overhead + e.bytes.size();
        return size;
    }
    static std::uint64_t hash_of_ballots(entries all)
    {
        std::vector<std::byte> runs;
        byte_writer out(runs);
        for (std::size_t end = 1; end <= all.size(); ++end)
            if (end == all.size() || all[end].proposed != all[end - 1].proposed)
                field_writer<byte_writer>{out}(std::uint64_t{end}, all[end - 1].proposed);
        return xxh3_64(runs.data(), runs.size());
    }

    /// Leaves exactly the message's entries before `end` in `t`. @returns false if some are missing.
    bool find_earlier(transfer& t, part const& p, log_index end) const
    {
        auto& have = t.received;
        auto const first = std::exchange(t.first, p.first);
        if (first <= p.first && end - first <= have.size()) {
            have.resize(static_cast<std::size_t>(end - first));
            have.erase(have.begin(), have.begin() + static_cast<std::ptrdiff_t>(p.first - first));
            if (hash_of_ballots(have) == p.earlier)
                return true;
        }
        have = p.first > log_.base() ? log_.entries(p.first, end - 1) : std::vector<log_entry>();
        return hash_of_ballots(have) == p.earlier;
    }

    replicated_log const& log_;
    std::size_t part_bytes_, bytes_max_;
    id_map<member_id, held_entries> reports_;
    id_map<member_id, transfer> transfers_;
};

} // namespace perdure::detail

#endif
