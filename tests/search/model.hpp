// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SEARCH_MODEL_HPP
#define PERDURE_TESTS_SEARCH_MODEL_HPP

#include "search/ledger.hpp"
#include "search/run.hpp"

#include <algorithm>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

namespace search {

/** The oracle for a ledger: there is one history, and each state, copy or restored backup is a prefix of it.
 *
 *  A command whose outcome is unknown may be in the history or not. The first observation settles that.
 */
class model {
public:
    /// The seed draws the kinds of command. Kinds that some states cannot take have to be asked for.
    struct extremes {
        bool throwing = true, unreadable = false, long_lists = false;
    };
    model(run const& r, extremes allowed)
    {
        r.draw("text_bytes", text_bytes_, {0, 3'000, 20'000}, 2);
        kinds_ = {kind::write};
        if (r.has("multimap"))
            kinds_.push_back(kind::order);
        if (r.has("shared_pointers"))
            kinds_.insert(kinds_.end(), 4, kind::account);
        if (allowed.throwing && r.has("commands_throw"))
            rare_.push_back(kind::throwing);
        if (allowed.unreadable && r.has("commands_unreadable", 0.15))
            rare_.push_back(kind::unreadable);
        if (allowed.long_lists && r.has("long_lists", 0.5))
            rare_.push_back(kind::chain);
    }

    /// A command with a new id.
    command next(random_stream& random)
    {
        auto const& from = !rare_.empty() && random.chance(0.1) ? rare_ : kinds_;
        auto const what = from[random.below(from.size())];
        return given_.emplace_back(make(what, given_.size() + 1, random));
    }

    /// The command completed with its place in the history.
    void acknowledged(command_id id, std::uint64_t place)
    {
        reached("acknowledged");
        settle(id, place, "an acknowledgement");
    }
    /// An error said that the command had no effect. Do not call it if the command is given more than once.
    void refused(command_id id)
    {
        require(!places_.contains(id), "a refused command took effect; command ", id);
        refused_.insert(id);
    }
    /// An error or a report said that the history may have lost all behind `kept` commands.
    void lost_after(std::uint64_t kept)
    {
        history_.erase(history_.upper_bound(kept), history_.end());
        std::erase_if(places_, [&](auto const& entry) { return entry.second > kept; });
    }

    /// The length that a current state must have. A linearizable read must reach the value from its start.
    std::uint64_t length() const { return history_.empty() ? 0 : history_.rbegin()->first; }

    /// Checks a state that may lag. Its commands count as settled from now on.
    void observe(books const& state, std::string const& where)
    {
        books expected;
        for (auto const id : state.history) {
            require(id - 1 < given_.size(), "a command appeared from nowhere; in ", where);
            settle(id, expected.history.size() + 1, where);
            expected.apply(given_[id - 1]);
        }
        if (auto const* const part = state.difference(expected))
            fail("the state differs from its commands: ", part, "; in ", where);
    }
    /// Checks a state that must have everything.
    void observe_current(books const& state, std::string const& where)
    {
        require(state.history.size() >= length(), "acknowledged commands are lost; ", where,
                " has ", state.history.size(), " of ", length());
        observe(state, where);
    }

private:
    enum class kind { write, order, account, chain, throwing, unreadable };

    command make(kind what, command_id id, random_stream& random) const
    {
        auto const key = static_cast<int>(random.below(12));
        switch (what) {
        case kind::order:
            return order{id, key % 3};
        case kind::account:
            return change_account{id, key, static_cast<change_account::kind>(random.below(3))};
        case kind::chain:
            return chain{id, 600};
        case kind::throwing:
            return throwing{id};
        case kind::unreadable:
            return unreadable{id};
        default:
            return write{id, key, std::string(random.below(text_bytes_ + 1), char('a' + id % 26))};
        }
    }

    void settle(command_id id, std::uint64_t place, std::string const& where)
    {
        require(!refused_.contains(id), "a refused command took effect; command ", id, " in ",
                where);
        auto const there = history_.emplace(place, id).first->second;
        require(there == id, "two histories; place ", place, " had command ", there, ", and has ",
                id, " in ", where);
        auto const first = places_.emplace(id, place).first->second;
        require(first == place, "a command took effect twice; command ", id, " at ", first, " and ",
                place, " in ", where);
    }

    std::uint64_t text_bytes_ = 400;
    std::vector<kind> kinds_, rare_;
    std::vector<command> given_; ///< By id, from 1.
    std::map<std::uint64_t, command_id> history_;
    std::map<command_id, std::uint64_t> places_;
    std::set<command_id> refused_;
};

} // namespace search

#endif
