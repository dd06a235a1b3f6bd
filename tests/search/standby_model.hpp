// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SEARCH_STANDBY_MODEL_HPP
#define PERDURE_TESTS_SEARCH_STANDBY_MODEL_HPP

#include "search/model.hpp"
#include "search/run.hpp"

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>

namespace search {

/// The history of the present primary, and the part of it that must survive a promotion.
class standby_model : public model {
public:
    explicit standby_model(run const& r) : model(r, {}) {}

    /// Changes whenever another history begins.
    std::uint64_t number() const { return number_; }

    /// @param of      the number() when the command was given; 0: it was given to a replaced primary
    /// @param copied  whether the command has waited for standbys
    void acknowledged(std::uint64_t of, bool copied, command_id id, std::uint64_t place,
                      duration now)
    {
        if (of != number_ && !copied)
            return;
        require(of == number_ || place <= length(), "a replaced primary acknowledges a command; ",
                id);
        model::acknowledged(id, place);
        if (copied)
            copied_[place] = id;
        if (of == number_ && (lengths_.empty() || place > lengths_.rbegin()->second)) {
            lengths_[now] = place;
            newest_ = id;
        }
    }

    /// Returns whether the promoted state lacks acknowledged commands, which did not wait for standbys.
    bool promoted(books const& state)
    {
        for (auto const& [place, id] : copied_)
            require(place <= state.history.size() && state.history[place - 1] == id,
                    "a promotion loses an acknowledged command; ", id, " at ", place);
        auto const lacks = newest_ != 0 && std::ranges::count(state.history, newest_) == 0;
        begin_history(0);
        observe(state, "the promoted state");
        return lacks;
    }

    /// The operator has taken the primary back to a state that has so many of its commands.
    void went_back(std::uint64_t kept)
    {
        copied_.erase(copied_.upper_bound(kept), copied_.end());
        begin_history(kept);
    }

    /// The length that was acknowledged at that time.
    std::uint64_t length_at(duration time) const
    {
        auto const later = lengths_.upper_bound(time);
        return later == lengths_.begin() ? 0 : std::prev(later)->second;
    }

    /// Checks a state whose last commands may still be lost, and settles nothing.
    void compare(books const& state, std::string const& where, bool same_history) const
    {
        model trial = *this;
        if (!same_history)
            trial.lost_after(0);
        trial.observe(state, where);
    }

private:
    void begin_history(std::uint64_t kept)
    {
        ++number_;
        lost_after(kept);
        lengths_.clear();
        newest_ = 0;
    }

    std::uint64_t number_ = 1;
    std::map<std::uint64_t, command_id> copied_;
    std::map<duration, std::uint64_t> lengths_;
    command_id newest_ = 0;
};

} // namespace search

#endif
