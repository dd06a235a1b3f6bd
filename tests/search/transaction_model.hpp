// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SEARCH_TRANSACTION_MODEL_HPP
#define PERDURE_TESTS_SEARCH_TRANSACTION_MODEL_HPP

#include "search/run.hpp"
#include <perdure/transaction/options.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <string>
#include <vector>

namespace search {

/// One account's part of a transfer. The amount is negative if money leaves.
struct booking {
    std::uint64_t transfer = 0;
    std::int64_t cents = 0;
    void serialize(auto& archive, unsigned) { archive& transfer& cents; }
};

/// An account that cannot be overdrawn.
struct bank_account {
    std::int64_t cents = 0, held = 0;
    std::vector<std::uint64_t> transfers;

    bool prepare(booking const& b)
    {
        if (cents - held + b.cents < 0)
            return false;
        held -= std::min<std::int64_t>(b.cents, 0);
        return true;
    }
    void abort(booking const& b) { held += std::min<std::int64_t>(b.cents, 0); }
    void commit(booking const& b)
    {
        abort(b);
        cents += b.cents;
        transfers.push_back(b.transfer);
    }
    void serialize(auto& archive, unsigned) { archive& cents& held& transfers; }
};

/// The oracle for transfers: each happens once everywhere or nowhere, as its callers were told.
class transfer_model {
public:
    static constexpr std::size_t accounts = 3;
    using amounts = std::array<std::int64_t, accounts>; ///< 0: the account takes no part.

    struct transfer {
        std::uint64_t id = 0;
        amounts cents{};
        amounts received_before{};
        std::uint64_t calls = 0, refusals = 0;
        bool committed = false;
        bool aborted = false;  ///< The latest call said so.
        bool voted_no = false; ///< An account has refused it.
        bool is_answered = false;
        std::uint64_t settled_calls = 0; ///< All accounts have heard their outcome.
    };

    /// A coordinator with its own log leaves a silent account's reservation to a later settlement.
    explicit transfer_model(bool keeps_failed_tries) : keeps_failed_tries_(keeps_failed_tries) {}

    /// A deposit, or money from one account to one or two others. It often takes all that is there.
    transfer& next(random_stream& random)
    {
        amounts cents{};
        auto const from = random.below(accounts), to = (from + 1 + random.below(2)) % accounts;
        if (random.chance(0.35)) {
            cents[to] = random.between(2, 100);
            return add(cents);
        }
        auto const there = received_[from] - claimed(from, 0);
        cents[to] = there > 0 && random.chance(0.5) ? there : random.between(2, 30);
        cents[from] = -cents[to];
        if (random.chance(0.2)) {
            --cents[to];
            cents[accounts - from - to] = 1;
        }
        return add(cents);
    }
    transfer& add(amounts const& cents)
    {
        return all_.emplace_back(transfer{all_.size() + 1, cents, received_});
    }
    /// One of the latest transfers, or null.
    transfer* recent(random_stream& random)
    {
        auto const back = random.below(1 + random.below(4));
        return back < all_.size() ? &all_[all_.size() - 1 - back] : nullptr;
    }

    /// The transfers whose callers have heard only errors, or nothing.
    std::vector<transfer*> unanswered()
    {
        std::vector<transfer*> found;
        for (auto& t : all_)
            if (t.calls != 0 && !t.is_answered)
                found.push_back(&t);
        return found;
    }

    /// Returns the number of the call.
    static std::uint64_t begin_call(transfer& t)
    {
        t.aborted = false;
        return ++t.calls;
    }

    void answered(transfer& t, std::uint64_t call, perdure::transaction_result const& result)
    {
        reached(result ? "committed" : "aborted");
        require(result.contradicted.empty(), "a decision is contradicted without an operator");
        t.is_answered = true;
        t.settled_calls += !result.reason && result.late.empty();
        if (result) {
            t.committed = true;
            if (t.calls == 1 && result.late.empty())
                for (std::size_t i = 0; i != accounts; ++i)
                    received_[i] += std::max<std::int64_t>(t.cents[i], 0);
        } else {
            t.aborted = t.aborted || call == t.calls;
            // Without a name, another member has given the transaction up.
            t.refusals += !result.reason || result.refused_by.empty();
            t.voted_no = t.voted_no || !result.reason;
            if (t.voted_no && t.refusals == t.calls)
                require(may_lack_money(t), "a transfer is refused although the money is there; ",
                        t.id);
        }
        require(!t.committed || !t.aborted, "a transfer is both committed and aborted; ", t.id);
    }

    /// Checks accounts in which nothing is in doubt.
    void observe(std::array<bank_account const*, accounts> const& states) const
    {
        amounts sums{};
        for (auto const& t : all_) {
            std::size_t parts = 0, made = 0;
            for (std::size_t i = 0; i != accounts; ++i) {
                auto const times = std::ranges::count(states[i]->transfers, t.id);
                require(times <= 1, "a transfer happened twice; ", t.id);
                parts += t.cents[i] != 0;
                made += times != 0;
                sums[i] += times * t.cents[i];
            }
            require(made == 0 || made == parts, "a transfer happened in part; ", t.id);
            require(made != 0 || !t.committed, "a committed transfer is lost; ", t.id);
            require(made == 0 || !t.aborted, "an aborted transfer happened; ", t.id);
        }
        for (std::size_t i = 0; i != accounts; ++i)
            require(states[i]->cents == sums[i] && sums[i] >= 0 && states[i]->held == 0,
                    "an account differs from its transfers; it has ", states[i]->cents, " of ",
                    sums[i], " and holds ", states[i]->held);
    }

private:
    /// The most that other transfers than this one may have taken or reserved.
    std::int64_t claimed(std::size_t from, std::uint64_t but) const
    {
        std::int64_t sum = 0;
        for (auto const& t : all_)
            if (t.id != but && t.calls != 0 && !(t.calls == 1 && t.voted_no))
                sum -= std::min<std::int64_t>(t.cents[from], 0);
        return sum;
    }
    /// The most that the failed tries of other transfers may still hold besides.
    std::int64_t left_over(std::size_t from, std::uint64_t but) const
    {
        std::int64_t sum = 0;
        for (auto const& t : all_)
            if (keeps_failed_tries_ && t.id != but && t.calls > 1)
                sum -= std::min<std::int64_t>(t.cents[from], 0) *
                       static_cast<std::int64_t>(std::min(t.calls - t.settled_calls, t.calls - 1));
        return sum;
    }
    bool may_lack_money(transfer const& t) const
    {
        for (std::size_t i = 0; i != accounts; ++i)
            if (t.cents[i] < 0 &&
                t.received_before[i] - claimed(i, t.id) - left_over(i, t.id) + t.cents[i] < 0)
                return true;
        return false;
    }

    bool keeps_failed_tries_;
    std::deque<transfer> all_;
    amounts received_{}; ///< Money that has certainly arrived.
};

} // namespace search

#endif
