// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_RESULT_COMPARISON_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_RESULT_COMPARISON_HPP

#include <perdure/detail/id_map.hpp>
#include <perdure/replicated/configuration.hpp>
#include <perdure/replicated/detail/consensus/entry.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <utility>

namespace perdure::detail {

/// A digest of the results of the commands after `after`, up to and including `up_to`.
struct result_digest {
    log_index after = 0;   ///< The last entry before them.
    log_index up_to = 0;   ///< The last of them.
    std::uint64_t sum = 0; ///< Equal on members whose results are all equal.
    /// The state's own digest as of `after`; 0: its type has none, or it is not known.
    std::uint64_t state_after = 0;
    std::uint64_t state_up_to = 0; ///< The same as of `up_to`.

    /// Lists the sent fields in order; see detail/fields.hpp.
    static void fields(auto& io, auto& d)
    {
        io(d.after, d.up_to, d.sum, d.state_after, d.state_up_to);
    }
    friend bool operator==(result_digest const&, result_digest const&) = default;
};

/** Detects members whose results diverge, and finds the command at which they do.
 *
 *  Members whose programs have different `apply` functions drift apart, and no log shows that. So
 *  each member periodically sends the others a digest of its results. If digests differ, a binary
 *  search finds the command. That is the first one that differs, unless a message about an earlier
 *  one was lost.
 *
 *  A digest is a sum over its commands, so members may begin at different places. Digests of the
 *  state are compared only if they were equal before, because programs may compute them
 *  differently, or not at all.
 *
 *  @par Memory         24 bytes for each of the last 65 536 commands.
 *  @par Determinism    Pure: no clock, no randomness, no input or output.
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
class result_comparison {
public:
    result_comparison() = default;

    /// Begins with a state as of entry `at`; earlier results are unknown here. `state` is its
    /// digest, or 0.
    void begin(log_index at, std::uint64_t state = 0)
    {
        sums_.clear();
        sums_.push_back({at, 0, state});
        reported_ = at;
        last_ = sums_.back();
        unreported_ = 0;
    }

    /// Records an applied command. `result` is its result's digest, which must be the same on all
    /// machines. `state` is the digest of the state after it, or 0.
    void applied(log_index at, std::uint64_t result, std::uint64_t state = 0)
    {
        last_ = {at, last_.results + mixed(mixed(at) ^ result), state};
        sums_.push_back(last_);
        ++unreported_;
        if (sums_.size() > history_)
            sums_.pop_front();
    }

    /// Whether there are commands that were not reported to the others yet.
    bool has_news() const { return last_.at > reported_; }
    /// Whether so many commands are unreported that some may soon be forgotten.
    bool has_much() const { return unreported_ > history_ / 4 && sums_.size() > history_ / 2; }
    /// The digest of the commands since the last call, to send to all other members.
    result_digest news()
    {
        auto const after = (std::max)(std::exchange(reported_, sums_.back().at), sums_.front().at);
        unreported_ = 0;
        return *digest(after, reported_);
    }

    /// The digest of a range. Empty if this member has not seen all of it, or has forgotten some.
    std::optional<result_digest> digest(log_index after, log_index up_to) const
    {
        if (after < sums_.front().at || up_to > sums_.back().at || up_to <= after)
            return std::nullopt;
        auto const &first = sum_at(after), &last = sum_at(up_to);
        return result_digest{after, up_to, last.results - first.results, first.state, last.state};
    }

    /// The outcome of comparing another member's digest.
    struct verdict {
        /// Ask that member for its digest of this range. The sum has no meaning.
        std::optional<result_digest> ask{};
        /// The command whose result differs on that member; 0: nothing new is known.
        log_index differs = 0;
    };
    /// Compares another member's digest with the local one.
    verdict compare(member_id from, result_digest const& theirs)
    {
        auto const own = digest(theirs.after, theirs.up_to);
        if (!own || differing_.contains(from))
            return {};
        auto search = searches_.find(from);
        if (search != searches_.end() && search->second.first < sums_.front().at)
            search = searches_.erase(search); // It took too long.
        bool const same_before = own->state_after == theirs.state_after && own->state_after != 0;
        bool const differs =
            own->sum != theirs.sum || (same_before && own->state_up_to != theirs.state_up_to);
        if (search == searches_.end() || search->first != from)
            return differs ? bisect(from, theirs.after, theirs.up_to) : verdict{};
        auto const [after, up_to] = search->second;
        if (theirs.after != after || theirs.up_to > up_to)
            return bisect(from, after, up_to); // The answer was lost, or is still in flight.
        return differs ? bisect(from, after, theirs.up_to) : bisect(from, theirs.up_to, up_to);
    }

    /// Forgets a member's difference, because it has restarted with an empty disk.
    void forget(member_id who)
    {
        differing_.erase(who);
        searches_.erase(who);
    }

    /// The members that disagree with this one, each with the first command that differs.
    std::map<member_id, log_index> const& differing() const { return differing_; }

protected:
    /// Remembers fewer commands if those would take more than `bytes`, but at least 8192.
    explicit result_comparison(std::uint64_t bytes)
        : history_(static_cast<std::size_t>(
              std::clamp<std::uint64_t>(bytes / sizeof(sum), history_max / 8, history_max)))
    {
    }

private:
    static constexpr std::size_t history_max = 65536;
    struct sum {
        log_index at;
        std::uint64_t results, state;
    };

    static std::uint64_t mixed(std::uint64_t x) // splitmix64
    {
        x += 0x9e3779b97f4a7c15;
        x = (x ^ x >> 30) * 0xbf58476d1ce4e5b9;
        x = (x ^ x >> 27) * 0x94d049bb133111eb;
        return x ^ x >> 31;
    }

    std::deque<sum>::const_iterator first_after(log_index at) const
    {
        return std::upper_bound(sums_.begin(), sums_.end(), at,
                                [](log_index i, sum const& s) { return i < s.at; });
    }
    sum const& sum_at(log_index at) const { return *std::prev(first_after(at)); }

    /// Halves the range that contains the difference.
    verdict bisect(member_id from, log_index after, log_index up_to)
    {
        auto const first = first_after(after), last = first_after(up_to);
        if (last - first <= 1) {
            searches_.erase(from);
            auto const at = first == last ? up_to : first->at;
            differing_[from] = at;
            return {.differs = at};
        }
        searches_[from] = {after, up_to};
        return {.ask = result_digest{after, (first + (last - first) / 2 - 1)->at, 0}};
    }

    /// Running sums of all results up to an entry. The first marks the beginning.
    std::deque<sum> sums_{{0, 0, 0}};
    std::size_t history_ = history_max; ///< The most sums that it keeps.
    log_index reported_ = 0;
    // Each step asks for these two, and the sums have left the cache by then.
    sum last_{0, 0, 0};
    std::size_t unreported_ = 0; ///< The commands after `reported_`.
    /// The ranges in which members differ.
    detail::id_map<member_id, std::pair<log_index, log_index>> searches_;
    std::map<member_id, log_index> differing_;
};

} // namespace perdure::detail

#endif
