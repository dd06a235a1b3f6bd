// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// All that can happen in small groups that decide.

#include "support/catch.hpp"
#include "support/network.hpp"
#include <perdure/replicated/decision.hpp>
#include <perdure/simulation/explore.hpp>

#include <algorithm>
#include <array>
#include <bitset>
#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

using namespace perdure;

namespace {

using choice = decision<char>;

quorum_system const three({1, 2, 3});

/// A message that a member has sent. A prepare and a proposal use only some fields of an answer.
struct message {
    enum kind : std::uint8_t { prepare, proposal, answer } is;
    member_id from;
    choice::answer body;

    friend bool operator==(message const&, message const&) = default;
};

/// Messages by their numbers in a network.
using messages = std::bitset<256>;

using network = test::network<message, 256>;

/// Our acceptors and proposers as Lamport's specification arranges them ("The Paxos algorithm, or how to win a Turing
/// award", the model MCPaxosTiny of the TLA+ examples): two attempts, two values.
struct published {
    struct state {
        std::array<choice::acceptor, 3> acceptors;
        messages sent;

        template <class Archive>
        void serialize(Archive& ar, unsigned /*version*/)
        {
            for (auto const& a : acceptors)
                ar& a.kept();
            ar& sent;
        }
    };

    network net;

    template <class Emit>
    void operator()(state const& s, Emit& emit)
    {
        for (member_id self : {1, 2}) {
            choice::acceptor memory;
            choice::proposer p(self, three, ' ');
            ballot const b = p.begin(memory).message(on_disk(1))->at;
            auto next = s;
            net.send(next.sent, {message::prepare, 0, {{}, b}});
            emit(next, self, " begins ", b);

            bool proposed = false;
            net.for_each(s.sent, [&](message const& m) {
                proposed |= m.is == message::proposal && m.body.to == b;
            });
            for (char value : {'x', 'y'})
                for (member_id absent : {1, 2, 3})
                    if (!proposed)
                        propose(s, self, value, absent, emit);
        }
        for (std::size_t i = 0; i != 3; ++i)
            net.for_each(s.sent, [&](message const& m) {
                auto const& promised = s.acceptors[i].kept().promised;
                auto next = s;
                auto const answer = [&](auto held) {
                    auto const from = static_cast<member_id>(i + 1);
                    net.send(next.sent,
                             {message::answer, from, *held.message(on_disk(held.change()))});
                    emit(next, from, " answers ", m.body.to);
                };
                if (m.is == message::prepare && m.body.to > promised)
                    answer(next.acceptors[i].handle(choice::prepare{m.body.to}));
                if (m.is == message::proposal && m.body.to >= promised)
                    answer(next.acceptors[i].handle(choice::proposal{m.body.to, m.body.value}));
            });
    }

    /// If the two others have promised. As often as there are reasons to: the published number of states counts so.
    template <class Emit>
    void propose(state const& s, member_id self, char value, member_id absent, Emit& emit)
    {
        choice::acceptor memory;
        choice::proposer p(self, three, value);
        ballot const b = p.begin(memory).message(on_disk(1))->at;
        choice::proposal const* proposal = nullptr;
        int reasons = 0;
        net.for_each(s.sent, [&](message const& m) {
            if (m.is != message::answer || m.from == absent || m.body.to != b ||
                m.body.accepted == b)
                return;
            reasons += m.body.accepted && m.body.value == value;
            if (auto const* const made = p.handle(m.from, m.body))
                proposal = made;
        });
        if (!proposal || proposal->value != value)
            return;
        auto next = s;
        net.send(next.sent, {message::proposal, 0, {{{}, {}, value}, b}});
        for (int i = 0; i != (std::max)(reasons, 1); ++i)
            emit(next, self, " proposes ", value);
    }
};

/// Mistakes of real systems. Our classes leave no room for them, so the model makes them around the classes.
enum class mistake : std::uint8_t {
    none,
    majority_less_one,   ///< One member's promise is taken for two.
    reply_before_disk,   ///< An answer leaves, and a crash forgets what it told.
    old_promise_counted, ///< A promise to another attempt is taken for one to this attempt.
    ballot_reused, ///< A proposer that comes back gives its attempts the numbers of its earlier life.
    accept_promises_nothing, ///< Accepting does not raise the promise.
};

/// The limits on further events.
struct limits {
    std::array<std::uint8_t, 2> attempts; ///< of each proposer, in all its lives
    std::uint8_t crashes;                 ///< of all members together
};

/// Three members with their disks and a network. The first two propose, each a value of its own.
struct group {
    struct member {
        choice::acceptor acceptor;
        choice::state disk;

        template <class Archive>
        void serialize(Archive& ar, unsigned /*version*/)
        {
            ar& acceptor.kept() & disk;
        }
    };

    struct state {
        std::array<member, 3> members;
        std::array<choice::proposer, 2> proposers;
        std::array<ballot, 2> at; // the attempt of each proposer, which it knows itself
        limits left;
        messages sent;

        template <class Archive>
        void serialize(Archive& ar, unsigned /*version*/)
        {
            ar& members& proposers& left& sent;
        }
    };

    mistake planted = mistake::none;
    network net{};

    static state begin(limits left)
    {
        return {
            {}, {choice::proposer(1, three, 'x'), choice::proposer(2, three, 'y')}, {}, left, {}};
    }

    /// Shortens a search: a proposer gets promises of its own member and another one, and proposes.
    void propose(state& s, std::size_t i, std::size_t other)
    {
        auto const go = [&s](state next, auto const&...) { s = std::move(next); };
        attempt(s, i, go);
        ballot const at = s.at[i];
        for (auto const member : {i, other}) {
            answer(s, member, choice::prepare{at}, go);
            hear(s, i, {message::answer, static_cast<member_id>(member + 1), {{at, {}, {}}, at}},
                 go);
        }
    }

    template <class Emit>
    void operator()(state const& s, Emit& emit)
    {
        for (std::size_t i = 0; i != 3; ++i) {
            if (s.left.crashes > 0)
                crash(s, i, emit);
            if (i < 2 && s.left.attempts[i] > 0)
                attempt(s, i, emit);
            net.for_each(s.sent, [&](message const& m) {
                if (m.is == message::prepare)
                    answer(s, i, choice::prepare{m.body.to}, emit);
                else if (m.is == message::proposal)
                    answer(s, i, choice::proposal{m.body.to, m.body.value}, emit);
                else if (m.body.to.member == i + 1 ||
                         (planted == mistake::old_promise_counted && i < 2))
                    hear(s, i, m, emit);
            });
        }
    }

    template <class Emit>
    void crash(state const& s, std::size_t i, Emit& emit)
    {
        auto next = s;
        --next.left.crashes;
        next.members[i].acceptor = choice::acceptor(s.members[i].disk);
        if (i < 2) { // It wants something else now.
            next.proposers[i] = choice::proposer(static_cast<member_id>(i + 1), three, 'z');
            next.at[i] = {};
        }
        emit(std::move(next), i + 1, " crashes and comes back");
    }

    template <class Emit>
    void attempt(state const& s, std::size_t i, Emit& emit)
    {
        auto next = s;
        --next.left.attempts[i];
        auto& [acceptor, disk] = next.members[i];
        choice::acceptor blank;
        auto held = next.proposers[i].begin(planted == mistake::ballot_reused ? blank : acceptor);
        disk = acceptor.kept();
        auto const at = next.at[i] = held.message(on_disk(held.change()))->at;
        net.send(next.sent, {message::prepare, 0, {{}, at}});
        emit(std::move(next), i + 1, " begins attempt ", at);
    }

    template <class Request, class Emit>
    void answer(state const& s, std::size_t i, Request const& request, Emit& emit)
    {
        auto next = s;
        auto& [acceptor, disk] = next.members[i];
        auto held = acceptor.handle(request);
        if (auto kept = acceptor.kept();
            planted == mistake::accept_promises_nothing && kept.accepted == kept.promised) {
            kept.promised = s.members[i].acceptor.kept().promised;
            acceptor = choice::acceptor(kept);
        }
        if (planted != mistake::reply_before_disk)
            disk = acceptor.kept();
        message const m{message::answer, static_cast<member_id>(i + 1),
                        *held.message(on_disk(held.change()))};
        if (m.body.promised >
            m.body
                .to) { // Heard at once or never; to keep refusals would double the states again and again.
            next.proposers[m.body.to.member - 1].handle(m.from, m.body);
        } else {
            net.send(next.sent, m);
        }
        emit(std::move(next), m);
    }

    template <class Emit>
    void hear(state const& s, std::size_t i, message const& m, Emit& emit)
    {
        auto next = s;
        auto heard = m.body;
        if (planted == mistake::old_promise_counted && heard.promised == heard.to)
            heard.to = heard.promised = s.at[i];
        auto const* proposal = next.proposers[i].handle(m.from, heard);
        if (!proposal && planted == mistake::majority_less_one)
            proposal = next.proposers[i].handle(m.from % 3 + 1, heard);
        if (!proposal) {
            emit(std::move(next), i + 1, " hears: ", m);
            return;
        }
        net.send(next.sent, {message::proposal, 0, {{{}, {}, proposal->value}, proposal->at}});
        auto const value = proposal->value;
        emit(std::move(next), i + 1, " hears: ", m, "; and proposes ", value);
    }

    /// Returns the violated invariant, if any: an attempt has one value, and no later attempt has
    /// another value than a decided one.
    std::string check(state const& s) const
    {
        struct tally {
            ballot at;
            char value;
            member_set accepted;
        };
        std::vector<tally> tallies;
        choice::learner learner(three);
        net.for_each(s.sent, [&](message const& m) {
            auto const at = m.is == message::proposal ? m.body.to : m.body.accepted;
            if (!at)
                return;
            auto t = std::find_if(tallies.begin(), tallies.end(), [&](tally const& other) {
                return other.at == at && other.value == m.body.value;
            });
            if (t == tallies.end())
                t = tallies.insert(t, {at, m.body.value, {}});
            if (m.is != message::answer)
                return;
            t->accepted.insert(m.from);
            learner.handle(m.from, m.body);
        });
        for (auto const& a : tallies)
            for (auto const& b : tallies) {
                if (a.value == b.value)
                    continue;
                if (a.at == b.at)
                    return std::string("both ") + a.value + " and " + b.value + " in " +
                           to_string(a.at);
                if (a.at < b.at && three.enough_acceptances(a.accepted))
                    return a.value + (" is decided in " + to_string(a.at)) + ", and " + b.value +
                           " proposed in " + to_string(b.at);
            }
        return learner.contradicted() ? "the learner sees a contradiction" : "";
    }
};

std::string to_string(message const& m)
{
    auto const& a = m.body;
    auto const from = std::to_string(m.from);
    if (a.promised > a.to)
        return from + " refuses " + to_string(a.to);
    if (a.accepted == a.to)
        return from + " accepts " + a.value + " in " + to_string(a.to);
    return from + " promises " + to_string(a.to);
}

/// The start of an exploration: its limits, and the proposers that already have promises, each with
/// the members that gave them.
struct start {
    limits left;
    std::vector<std::pair<std::size_t, std::size_t>> proposed{};
};

/// After 1 proposed with the promises of 1 and 3; and after 2 did, too, with those of 1 and 2.
std::vector<std::pair<std::size_t, std::size_t>> const one{{0, 2}}, both{{0, 2}, {1, 0}};

simulation::explore_report explored(start const& from, mistake planted = mistake::none)
{
    group g{planted};
    auto s = group::begin(from.left);
    for (auto const& [proposer, other] : from.proposed)
        g.propose(s, proposer, other);
    return simulation::explore(s, g, [&g](group::state const& at) { return g.check(at); });
}

} // namespace

TEST_CASE("decision explored: as many states as the published model has", "[replicated][core]")
{
    auto const found = simulation::explore(published::state{}, published{},
                                           [](published::state const&) { return std::string(); });
    CHECK(found.states == 3921);
    CHECK(found.generated == 23563);
    CHECK(found.depth == 17);
}

TEST_CASE("decision explored: whatever happens, nothing is decided twice", "[replicated][core]")
{
    for (auto const& from : {start{{{1, 1}, 0}}, start{{{1, 1}, 1}, one}, start{{{2, 0}, 1}},
                             start{{{2, 1}, 0}, both}}) {
        auto const found = explored(from);
        INFO(found);
        CHECK(found.ok());
        CHECK(found.states > 5'000);
    }
}

TEST_CASE("decision explored: each known mistake does harm, and is shown how", "[replicated][core]")
{
    struct known {
        char const* name;
        mistake planted;
        start from;
        char const* harm;
    };
    auto const& [name, planted, from, harm] = GENERATE(values<known>({
        {"a majority less one",
         mistake::majority_less_one,
         {{{1, 1}, 0}},
         "x is decided in 1.1, and y proposed in 1.2"},
        {"a reply before the disk",
         mistake::reply_before_disk,
         {{{1, 1}, 1}, one},
         "x is decided in 1.1, and y proposed in 1.2"},
        {"a promise to another attempt, counted",
         mistake::old_promise_counted,
         {{{1, 1}, 0}},
         "x is decided in 1.1, and y proposed in 1.2"},
        {"a ballot used again after a restart",
         mistake::ballot_reused,
         {{{2, 0}, 1}},
         "both x and z in 1.1"},
        {"an acceptance that promises nothing",
         mistake::accept_promises_nothing,
         {{{2, 1}, 0}, both},
         "y is decided in 1.2, and x proposed in 2.1"},
    }));
    auto const found = explored(from, planted);
    INFO(name << ": " << found);
    CHECK(found.failure == harm);
    CHECK(found.trace.size() >= 3);
}
