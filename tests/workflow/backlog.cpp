// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The engine keeps the signals of earlier rounds apart. Neither snapshots nor coroutines may notice.

#include "support/catch.hpp"
#include <perdure/workflow/detail/workflow_state.hpp>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <random>
#include <string>
#include <utility>
#include <vector>

using namespace perdure;
using perdure::detail::workflow_command;
using perdure::detail::workflow_entry;
using perdure::detail::workflow_journal;
using perdure::detail::workflow_journals;

namespace {

using operation = workflow_command::kind;
using event = workflow_entry::kind;

/// Takes up to two signals, and writes all that it sees into its context.
workflow<void> inbox(steps& run)
{
    std::string seen;
    for (auto left = run.random() % 3; left != 0; --left) {
        std::vector all{run.signal<int>("a"), run.signal<int>("b")};
        if (run.random() % 2 == 0)
            all.pop_back();
        auto const race = run.first(all);
        auto const first = co_await race;
        auto const value = co_await all[first];
        seen += std::to_string(value) + " at " + std::to_string(run.now().count()) + ' ';
        run.set_context(seen);
    }
    co_await run.again(inbox);
}

struct both_formats {
    workflow_journals journals;
    void serialize(auto& archive, unsigned)
    {
        archive& journals;
        journals.serialize_format_2(archive);
    }
};

/// One workflow in the engine, and in plain journals without a backlog.
struct two_members {
    two_members() { apply({.what = operation::begin}); }

    void apply(workflow_command c)
    {
        c.id = "1";
        c.format = 2;
        std::uint64_t digest = 0;
        auto const place = engine.apply(c, digest).place, plain_place = plain.apply(c).place;
        REQUIRE((place == plain_place || (place == 0 && !c.entry.error.empty())));
    }
    template <class T>
    void signal(char const* name, T value, std::int64_t time, std::string const& key = {})
    {
        apply({.entry = {.what = event::signal,
                         .name = name,
                         .time = time,
                         .error = key,
                         .result = detail::to_archive(value),
                         .type = detail::fingerprint_of<T>()}});
    }

    static std::unique_ptr<detail::workflow_run> replay(workflow_journals const& all)
    {
        auto run = std::make_unique<detail::workflow_run>("1", all.living().at("1"), nullptr);
        run->begin([](steps& s, workflow_journal const&) { return inbox(s).release(); });
        run->catch_up();
        return run;
    }
    static workflow_command next_round(detail::workflow_run const& run, std::uint64_t seed,
                                       std::int64_t time)
    {
        workflow_command c{.what = operation::again, .round = run.round(), .format = 2};
        c.journal = {.seed = seed, .begun = time, .entries = run.skipped(c.heard)};
        for (auto& e : c.journal.entries)
            e.time = e.time < time ? time : e.time;
        return c;
    }

    /// Begins the next round, if the coroutine asks for it.
    void advance(std::uint64_t seed, std::int64_t time)
    {
        auto const ours = replay(engine.journals), theirs = replay(plain);
        REQUIRE(ours->context() == theirs->context());
        REQUIRE(ours->misfits() == theirs->misfits());
        REQUIRE(ours->was_cancelled() == theirs->was_cancelled());
        REQUIRE(ours->next().has_value() == theirs->next().has_value());
        if (!ours->next())
            return;
        auto const c = next_round(*ours, seed, time);
        REQUIRE((detail::to_archive(c) == detail::to_archive(next_round(*theirs, seed, time))));
        apply(c);
        REQUIRE((detail::to_archive(both_formats{engine.journals}) ==
                 detail::to_archive(both_formats{plain})));
    }

    detail::workflow_state engine{std::make_shared<detail::workflow_program>()};
    workflow_journals plain;
};

} // namespace

TEST_CASE("workflow: a backlog of signals has the effect and the bytes of its copies", "[workflow]")
{
    std::mt19937_64 random(GENERATE(1U, 2U, 3U, 4U, 5U, 6U));
    two_members m;
    int turns_with_backlog = 0;
    for (int turn = 0; turn != 300; ++turn) {
        auto const time = turn + static_cast<std::int64_t>(random() % 20); // It may go back.
        auto const* const name = random() % 3 == 0 ? "b" : "a";
        auto const choice = random() % 40;
        if (turn == 250)
            m.apply({.entry = {.what = event::cancel, .number = 1}});
        else if (choice == 0)
            m.signal(name, 0.5, time);
        else if (choice == 1)
            m.signal("unwanted", turn, time);
        else if (choice < (turn % 100 < 60 ? 28U : 8U))
            m.signal(name, turn, time, choice % 2 == 0 ? "" : std::to_string(random() % 40));
        else
            m.advance(random(), time);
        turns_with_backlog += m.engine.journals.living().at("1").backlog ? 1 : 0;
    }
    CHECK(turns_with_backlog > 100);
    CHECK(!m.plain.living().at("1").backlog);
}

TEST_CASE("workflow: a round reads only those signals of a backlog that it may take", "[workflow]")
{
    two_members m;
    for (int i = 0; i != 300; ++i)
        m.signal(i < 200 ? "unwanted" : "a", i, 0);
    for (std::uint64_t round = 0; round != 10; ++round) {
        m.advance(2 * round, 0);
        CHECK(two_members::replay(m.engine.journals)->length() <= 2);
    }
    CHECK(m.plain.living().at("1").entries.size() < 300);
}
