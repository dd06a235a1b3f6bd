// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_HEALTH_HASH_COMPARISON_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_HEALTH_HASH_COMPARISON_HPP

#include <perdure/detail/id_map.hpp>
#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/detail/consensus/entry.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

namespace perdure::detail {

/// The hash of a member's data after one command.
struct hash_report {
    enum class verb : std::uint8_t { news = 1, ask, reply };

    verb what = verb::news;
    log_index at = 0;
    std::uint64_t hash = 0;
    log_index oldest = 0; ///< The first command whose hash the sender still knows.

    static void fields(auto& io, auto& r) { io(r.what, r.at, r.hash, r.oldest); }
};

/* Finds the members whose databases differ from this one: see embedded_database::data_hash.
 *
 * A hash is stored with its data, so one pair of hashes proves a difference, even after restarts. A
 * later equal pair ends it. A member replies to each report whose command it remembers, so the one
 * that lags starts the comparison. Both then bisect the commands that they remember.
 */
class hash_comparison {
    using verb = hash_report::verb;

public:
    struct verdict {
        std::optional<hash_report> reply{}, ask{}; ///< To the same member.
        log_index differs = 0;                     ///< A search has ended at this command.
        log_index equal = 0; ///< The last one known to be equal before it, or 0.
    };

    /// @param is_first  the database was opened or replaced, so earlier findings are void
    void add(log_index at, std::uint64_t hash, bool is_first)
    {
        if (is_first) {
            history_.clear();
            peers_ = {};
        }
        if (history_.size() == history_max)
            history_.erase(history_.begin(), history_.begin() + history_max / 4);
        if (at != 0)
            history_.push_back({at, hash});
        report_again();
    }

    void report_again() noexcept { has_news_ = !history_.empty(); }
    bool has_news() const noexcept { return has_news_; }
    /// For all other members.
    hash_report news()
    {
        has_news_ = false;
        return report(history_.back(), verb::news);
    }

    /// A question about this command. Nothing if its hash is not known here.
    std::optional<hash_report> ask(log_index at) const
    {
        auto const own = first_from(at);
        return own == history_.end() || own->at != at ? std::nullopt
                                                      : std::optional(report(*own, verb::ask));
    }

    verdict compare(member_id from, hash_report const& theirs)
    {
        auto const own = first_from(theirs.at);
        if (own == history_.end() || own->at != theirs.at)
            return {};
        verdict v;
        if (theirs.what != verb::reply)
            v.reply = report(*own, verb::reply);
        auto& p = peers_[from];
        p.note(theirs.at, own->hash == theirs.hash);
        if (p.first_different == 0 || p.is_reported)
            return v;
        auto const begin = first_from((std::max)(p.equal + 1, theirs.oldest));
        auto const unknown = first_from(p.first_different) - begin;
        if (unknown <= 0) {
            p.is_reported = true;
            v.differs = p.first_different;
            v.equal = p.equal;
        } else if (theirs.what != verb::ask) { // Otherwise the messages would multiply.
            v.ask = report(begin[unknown / 2], verb::ask);
        }
        return v;
    }

    /// The first command after which that member is known to have other data, or 0.
    log_index differs(member_id who) const
    {
        auto const p = peers_.find(who);
        return p == peers_.end() || !p->second.is_reported ? 0 : p->second.first_different;
    }
    void forget(member_id who) { peers_.erase(who); }

private:
    static constexpr std::size_t history_max = 65536;

    struct point {
        log_index at = 0;
        std::uint64_t hash = 0;
    };
    struct peer {
        log_index equal = 0, first_different = 0, last_different = 0;
        bool is_reported = false;

        void note(log_index at, bool is_equal) noexcept
        {
            if (at < equal) // It is outdated.
                return;
            if (!is_equal) {
                first_different = first_different == 0 ? at : (std::min)(first_different, at);
                last_different = (std::max)(last_different, at);
            } else if (at >= last_different) {
                *this = {.equal = at};
            } else if (at < first_different) {
                equal = at;
            }
        }
    };

    std::vector<point>::const_iterator first_from(log_index at) const
    {
        return std::partition_point(history_.begin(), history_.end(),
                                    [at](point const& p) { return p.at < at; });
    }
    hash_report report(point const& p, verb what) const
    {
        return {what, p.at, p.hash, history_.front().at};
    }

    std::vector<point> history_;
    id_map<member_id, peer> peers_;
    bool has_news_ = false;
};

} // namespace perdure::detail

#endif
