// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The roles of a decision, one input at a time. decision_explored.cpp tests them together.

#include "support/catch.hpp"
#include "support/thrown.hpp"
#include <perdure/replicated/decision.hpp>

#include <string>

using namespace perdure;

namespace {

using choice = decision<std::string>;

quorum_system const three({1, 2, 3});

/// The message that is sent once the disk has stored its record.
template <class Message>
Message opened(after_write<Message> m)
{
    return *m.message(on_disk(m.change()));
}

choice::answer promise(ballot to, ballot accepted = {}, std::string const& value = {})
{
    return {{to, accepted, value}, to};
}
choice::answer acceptance(ballot to, std::string const& value)
{
    return {{to, to, value}, to};
}
choice::answer refusal(ballot to, ballot promised)
{
    return {{promised, {}, {}}, to};
}

} // namespace

TEST_CASE("acceptor: a promise costs one write, and nothing when it is repeated",
          "[replicated][core]")
{
    choice::acceptor a;
    auto first = a.handle(choice::prepare{{2, 1}});
    CHECK(first.change() == 1);
    CHECK(opened(first) == promise({2, 1}));
    auto again = a.handle(choice::prepare{{2, 1}});
    CHECK(again.change() == 1);
    CHECK(opened(again) == promise({2, 1}));
    auto higher = a.handle(choice::prepare{{3, 1}});
    CHECK(higher.change() == 2);
    CHECK(opened(higher) == promise({3, 1}));
}

TEST_CASE("acceptor: a lower attempt is refused without a write, and told the higher one",
          "[replicated][core]")
{
    choice::acceptor a({{2, 1}, {}, {}});
    auto const before = a.kept();
    auto refused = a.handle(choice::prepare{{1, 3}});
    CHECK(refused.change() == 0);
    CHECK(opened(refused) == refusal({1, 3}, {2, 1}));
    CHECK(a.kept() == before);
}

TEST_CASE("acceptor: nothing is said before it is on disk", "[replicated][core]")
{
    choice::acceptor a;
    auto promised = a.handle(choice::prepare{{1, 1}});
    CHECK(promised.message(on_disk()) == nullptr);
    // The repeated question needs no write of its own, and has to wait for the first one's all the same.
    CHECK(a.handle(choice::prepare{{1, 1}}).message(on_disk()) == nullptr);
    auto accepted = a.handle(choice::proposal{{1, 1}, "x"});
    CHECK(accepted.message(on_disk(promised.change())) == nullptr);
    CHECK(accepted.message(on_disk(accepted.change())) != nullptr);
    CHECK(promised.message(on_disk(accepted.change())) != nullptr);
    // A write that failed: no answer left, and the acceptor is as strict as if it had.
    CHECK(opened(a.handle(choice::prepare{{1, 0}})) == choice::answer{a.kept(), {1, 0}});
}

TEST_CASE("acceptor: who accepts has promised, asked or not", "[replicated][core]")
{
    choice::acceptor a;
    CHECK(opened(a.handle(choice::proposal{{5, 1}, "x"})) == acceptance({5, 1}, "x"));
    CHECK(a.kept() == choice::state{{5, 1}, {5, 1}, "x"});
    CHECK(opened(a.handle(choice::prepare{{4, 2}})).promised == ballot{5, 1});
    // Again, and higher without a prepare in between.
    CHECK(a.handle(choice::proposal{{5, 1}, "x"}).change() == 1);
    CHECK(opened(a.handle(choice::proposal{{6, 1}, "y"})) == acceptance({6, 1}, "y"));
}

TEST_CASE("acceptor: a proposal below the promise is refused", "[replicated][core]")
{
    choice::acceptor a({{11, 1}, {}, {}});
    CHECK(opened(a.handle(choice::proposal{{10, 1}, "x"})) == refusal({10, 1}, {11, 1}));
    CHECK(a.kept() == choice::state{{11, 1}, {}, {}});
    CHECK(opened(choice::acceptor().handle(choice::proposal{{}, "no attempt"})).accepted ==
          ballot{});
}

TEST_CASE("acceptor: comes back as strict as it was", "[replicated][core]")
{
    choice::acceptor a;
    opened(a.handle(choice::prepare{{5, 1}}));
    choice::acceptor back(a.kept());
    CHECK(opened(back.handle(choice::proposal{{4, 1}, "x"})) == refusal({4, 1}, {5, 1}));
    // It crashed after the write and before the answer: the question comes again.
    CHECK(opened(back.handle(choice::prepare{{5, 1}})) == promise({5, 1}));
    opened(back.handle(choice::proposal{{5, 1}, "x"}));
    choice::acceptor again(back.kept());
    CHECK(opened(again.handle(choice::proposal{{5, 1}, "x"})) == acceptance({5, 1}, "x"));
}

TEST_CASE("acceptor: what was decided lowers no promise", "[replicated][core]")
{
    // "x" was decided in attempt 3 by others. The late proposal reaches a member that has promised 5.
    choice::acceptor a({{5, 1}, {}, {}});
    opened(a.handle(choice::proposal{{3, 1}, "x"}));
    CHECK(a.kept().promised == ballot{5, 1});
    CHECK(opened(a.handle(choice::proposal{{4, 1}, "x"})).promised == ballot{5, 1});
}

TEST_CASE("proposer: proposes the value of the latest attempt that a quorum tells of",
          "[replicated][core]")
{
    choice::acceptor own;
    choice::proposer p(1, quorum_system({1, 2, 3, 4, 5}), "mine");
    auto const at = opened(p.begin(own)).at;
    REQUIRE(at == ballot{1, 1});
    auto const next = opened(p.begin(own)).at;
    REQUIRE(next == ballot{2, 1});
    CHECK(!p.handle(2, promise(next, {1, 2}, "later")));
    CHECK(!p.handle(3, promise(next, {1, 1}, "earlier")));
    auto const* const proposal = p.handle(4, promise(next));
    REQUIRE(proposal);
    CHECK(*proposal == choice::proposal{next, "later"});
    CHECK(!p.handle(5, promise(next))); // once
}

TEST_CASE("proposer: answers of another attempt or phase count for nothing", "[replicated][core]")
{
    choice::acceptor own;
    choice::proposer p(1, three, "mine");
    CHECK(!p.handle(1, promise({})));
    auto const first = opened(p.begin(own)).at;
    CHECK(!p.handle(2, promise(first, {}, {})));
    auto const second = opened(p.begin(own)).at;
    CHECK(!p.handle(1, promise(first)));
    CHECK(!p.handle(2, promise(first)));
    CHECK(!p.handle(3, refusal(second, {9, 9})));
    CHECK(!p.handle(1, promise(second)));
    REQUIRE(p.handle(2, promise(second)));
    CHECK(!p.handle(2, acceptance(second, "mine")));
    CHECK(!p.handle(3, acceptance(second, "mine")));
}

TEST_CASE("proposer: a member counts once, a stranger never, whatever they tell",
          "[replicated][core]")
{
    choice::acceptor own;
    choice::proposer p(1, three, "mine");
    auto const at = opened(p.begin(own)).at;
    CHECK(!p.handle(2, promise(at)));
    CHECK(!p.handle(2, promise(at)));
    CHECK(!p.handle(7, promise(at, {0, 9}, "a stranger's")));
    auto const* const proposal = p.handle(3, promise(at));
    REQUIRE(proposal);
    CHECK(proposal->value == "mine");
}

TEST_CASE("proposer: overtaken, it begins above all that it met, and keeps what it adopted",
          "[replicated][core]")
{
    choice::acceptor own;
    choice::proposer p(2, three, "mine");
    auto const at = opened(p.begin(own)).at;
    CHECK(!p.overtaken());
    CHECK(!p.handle(1, promise(at, {1, 1}, "adopted")));
    CHECK(!p.handle(3, refusal(at, {7, 3})));
    CHECK(p.overtaken());
    auto const next = opened(p.begin(own)).at;
    CHECK(next == ballot{8, 2});
    CHECK(!p.overtaken());
    p.handle(2, promise(next));
    auto const* const proposal = p.handle(3, promise(next));
    REQUIRE(proposal);
    CHECK(proposal->value == "adopted");
}

TEST_CASE("proposer: no attempt has the number of an earlier one, in this life or the next",
          "[replicated][core]")
{
    choice::acceptor own({{4, 3}, {}, {}});
    choice::proposer p(2, three, "x");
    auto begun = p.begin(own);
    CHECK(begun.message(on_disk()) == nullptr); // Nobody hears of it before it is on disk.
    auto const first = opened(begun).at;
    CHECK(first == ballot{5, 2});

    choice::acceptor own_again(own.kept());
    choice::proposer next_life(2, three, "y");
    CHECK(opened(next_life.begin(own_again)).at == ballot{6, 2});

    choice::acceptor other({{4, 3}, {}, {}}); // another member that has met the same
    choice::proposer q(1, three, "z");
    CHECK(opened(q.begin(other)).at == ballot{5, 1});
    CHECK(test::thrown([] { choice::proposer(0, three, "x"); }) % "the proposer is 0");
}

TEST_CASE("learner: decided is what enough members accepted in one attempt", "[replicated][core]")
{
    choice::learner l(three);
    CHECK(!l.handle(1, promise({1, 1})));
    CHECK(!l.handle(1, acceptance({1, 1}, "x")));
    CHECK(!l.handle(1, acceptance({1, 1}, "x")));
    CHECK(!l.handle(7, acceptance({1, 1}, "x")));
    CHECK(!l.handle(2, acceptance({2, 2}, "y"))); // of another attempt
    CHECK(!l.handle(3, acceptance({1, 1}, "x"))); // of one that is over
    CHECK(!l.decided());
    // A refusal and a promise tell of an acceptance as well.
    CHECK(l.handle(3, choice::answer{{{3, 1}, {2, 2}, "y"}, {3, 1}}));
    REQUIRE(l.decided());
    CHECK(*l.decided() == "y");
    CHECK(!l.handle(1, acceptance({4, 1}, "y")));
    CHECK(!l.contradicted());
}

TEST_CASE("learner: a contradiction is told, and changes no decision", "[replicated][core]")
{
    choice::learner l(three);
    l.handle(1, acceptance({1, 1}, "x"));
    CHECK(!l.handle(2, acceptance({1, 1}, "y")));
    CHECK(l.contradicted());
    CHECK(!l.decided());

    choice::learner m(three);
    m.handle(1, acceptance({2, 1}, "x"));
    REQUIRE(m.handle(2, acceptance({2, 1}, "x")));
    CHECK(!m.handle(3, acceptance({1, 1}, "y"))); // older, and may differ
    CHECK(!m.contradicted());
    CHECK(!m.handle(3, acceptance({3, 1}, "y")));
    CHECK(!m.handle(2, acceptance({3, 1}, "y")));
    CHECK(m.contradicted());
    CHECK(*m.decided() == "x");
}
