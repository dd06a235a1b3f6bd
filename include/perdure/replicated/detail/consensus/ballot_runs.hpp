// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_BALLOT_RUNS_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_BALLOT_RUNS_HPP

#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/detail/consensus/entry.hpp>
#include <perdure/replicated/detail/consensus/log.hpp>

#include <utility>
#include <vector>

namespace perdure::detail {

/// The ballots of committed entries, which stay known when the entries leave memory. An index and
/// a ballot identify an entry. It takes one element for each leader whose entries the disk has.
class ballot_runs {
public:
    /// Adds the entries up to `last`. Precondition: they are committed, and none is lost.
    void extend(replicated_log const& log, log_index last)
    {
        if (runs_.empty() || last_ < log.base()) {
            last_ = log.base();
            runs_.assign(1, {last_, log.proposed(last_)});
        }
        if (last <= last_)
            return;
        // The entries of one ballot are adjacent.
        for (auto const newest = log.proposed(last); last_ < last && runs_.back().second != newest;)
            if (auto const b = log.proposed(++last_); b != runs_.back().second)
                runs_.emplace_back(last_, b);
        last_ = last;
    }
    /// The ballots before this entry are no longer needed.
    void forget_before(log_index i)
    {
        while (runs_.size() > 1 && runs_[1].first <= i)
            runs_.erase(runs_.begin());
    }

    /// The ballots are known from this entry to the log's memory.
    log_index first(replicated_log const& log) const
    {
        return runs_.empty() || last_ < log.base() ? log.base() : runs_.front().first;
    }
    /// The last entry whose ballot is known.
    log_index last() const noexcept { return last_; }
    /// The default if the ballot is unknown.
    ballot of(log_index i) const
    {
        for (auto run = runs_.rbegin(); run != runs_.rend() && i <= last_; ++run)
            if (run->first <= i)
                return run->second;
        return {};
    }

private:
    std::vector<std::pair<log_index, ballot>> runs_; ///< Each with its first entry.
    log_index last_ = 0;
};

} // namespace perdure::detail

#endif
