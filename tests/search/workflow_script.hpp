// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SEARCH_WORKFLOW_SCRIPT_HPP
#define PERDURE_TESTS_SEARCH_WORKFLOW_SCRIPT_HPP

#include "search/run.hpp"

#include <cstddef>
#include <cstdint>
#include <ostream>
#include <string>
#include <vector>

// The programs of workflows, as data that the seed draws.
namespace search::workflow {

enum class verb { step, task, change, sleep, signal, failure };
enum class awaited { at_once, at_the_end, never };
enum class undo_kind { none, if_done, even_if_failed };

/// The result of an attempt that has caught the error of its wait.
inline constexpr long unconfirmed = -2;

struct instruction {
    verb what = verb::step;
    std::string name = "clean up";
    int count = 1; ///< Steps or tasks in parallel, or waits for a signal in a row.
    duration
        takes{}; ///< Of a slow attempt or a sleep. A wait for a signal times out after it, unless it is 0.
    awaited when = awaited::at_once;
    undo_kind undo = undo_kind::none;
    std::uint32_t attempts = 1;
    duration silence_max{};
    std::uint32_t since_version = 1;
    int throws = 0;      ///< So many attempts fail.
    int undo_throws = 0; ///< So many attempts of the undo fail.
    int kills = 0;       ///< So many attempts kill their process.
    bool once = false;
    bool catches = false; ///< The workflow continues if the step fails.
    bool insists = false; ///< The workflow catches every exception of the sleep, and sleeps again.
    bool pauses =
        false; ///< The workflow sleeps after a wait for a signal has timed out, and then waits again.
    bool stubborn = false;  ///< An attempt does not stop when it is asked to.
    bool swallows = false;  ///< An attempt catches its own errors, and returns `unconfirmed`.
    bool acts_last = false; ///< The effect comes at the end of an attempt, not at its start.
    std::uint64_t slow_attempts =
        0; ///< One bit for each attempt. The others take a hundredth of the time.

    friend std::ostream& operator<<(std::ostream& out, instruction const& i)
    {
        constexpr char const* verbs[] = {"step", "task", "change", "sleep", "signal", "throw"};
        out << verbs[static_cast<std::size_t>(i.what)];
        auto const add = [&](bool has, auto const&... words) {
            out << (has ? text(' ', words...) : "");
        };
        add(!i.name.empty(), i.name);
        add(i.count != 1, 'x', i.count);
        add(i.takes != 0s, i.takes);
        add(i.when == awaited::at_the_end, "awaited_at_the_end");
        add(i.when == awaited::never, "never_awaited");
        add(i.undo == undo_kind::if_done, "undo");
        add(i.undo == undo_kind::even_if_failed, "undo_even_if_failed");
        add(i.attempts != 1, "attempts=", i.attempts);
        add(i.silence_max != 0s, "silence_max=", i.silence_max);
        add(i.since_version != 1, "since_version=", i.since_version);
        add(i.throws != 0, "throws=", i.throws);
        add(i.undo_throws != 0, "undo_throws=", i.undo_throws);
        add(i.kills != 0, "kills=", i.kills);
        add(i.once, "once");
        add(i.catches, "catches");
        add(i.insists, "insists");
        add(i.pauses, "pauses");
        add(i.stubborn, "stubborn");
        add(i.swallows, "swallows");
        add(i.acts_last, "acts_last");
        return out;
    }
};

struct script {
    std::vector<instruction> instructions{};
    long rounds = 1;        ///< All but the last one end with `again`.
    bool cleans_up = false; ///< A cancelled workflow runs one more step before it fails.

    friend std::ostream& operator<<(std::ostream& out, script const& s)
    {
        for (auto const& i : s.instructions)
            out << '[' << i << "] ";
        return out << s.rounds << " rounds" << (s.cleans_up ? ", cleans up" : "");
    }
};

/// Draws scripts from the part of the API that the seed uses.
class script_writer {
public:
    static constexpr std::size_t length_max = 5;

    script_writer(run const& r, bool has_pool) : run_(r), has_pool_(has_pool) {}

    script operator()(random_stream& random) const
    {
        script s;
        for (auto left = 1 + random.below(length_max); left != 0; --left)
            s.instructions.push_back(
                draw_instruction(random_stream(random()), s.instructions.size()));
        if (uses(random, 0.4, "failing_workflows", 6))
            s.instructions.push_back({.what = verb::failure, .name = ""});
        s.rounds = uses(random, 0.5, "again", 2) ? 3 : 1;
        s.cleans_up = uses(random, 0.5, "clean_up");
        return s;
    }

private:
    /// Always takes one number, so that the rest of a script stays if shrinking takes the feature away.
    bool uses(random_stream& random, double share, char const* feature, double weight = 1) const
    {
        return random.chance(share) && run_.has(feature, weight);
    }

    instruction draw_instruction(random_stream random, std::size_t place) const
    {
        instruction i{.name = "", .slow_attempts = random()};
        if (random.chance(0.4))
            i.slow_attempts = ~std::uint64_t();
        i.takes = one_of<duration>(random, {0ms, 5ms, 100ms, 1s, 3s});
        auto const count = one_of(random, {1, 1, 2, 6});
        i.since_version = uses(random, 0.3, "versions") ? 2 : 1;
        auto const kind = random.below(8);
        if (kind == 0) {
            i.what = verb::sleep;
            i.insists = uses(random, 0.5, "catch_all", 0.7);
        } else if (kind <= 2 && run_.has("signals", 4)) {
            i.what = verb::signal;
            i.name = one_of(random, {"a", "a", "b"});
            i.count = count;
            i.pauses = random.chance(0.5);
            if (!uses(random, 0.7, "signal_timeouts", 2))
                i.takes = 0s;
        } else if (kind == 3 && run_.has("own_state")) {
            i.what = verb::change;
            i.takes = 0s;
            i.undo = random.chance(0.7) ? undo_kind::if_done : undo_kind::none;
        } else {
            i.what = kind >= 6 && has_pool_ ? verb::task : verb::step;
            i.name = run_.has("same_names") ? "work" : text("work", place);
            i.count = i.what == verb::task ? 3 * count : count;
            draw_work(random, i);
        }
        return i;
    }

    void draw_work(random_stream& random, instruction& i) const
    {
        i.undo = one_of(random, {undo_kind::none, undo_kind::if_done, undo_kind::even_if_failed});
        i.attempts = one_of<std::uint32_t>(random, {1, 2, 5});
        i.catches = random.chance(0.5);
        i.acts_last = random.chance(0.5);
        auto const throws = one_of(random, {1, 1, 2, 5});
        auto const kills = one_of(random, {1, 6});
        if (random.chance(0.3))
            i.when = awaited::at_the_end;
        if (uses(random, 0.3, "unawaited_steps", 0.3))
            i.when = awaited::never;
        i.throws = uses(random, 0.4, "failing_steps", 4) ? throws : 0;
        i.undo_throws = uses(random, 0.3, "failing_undos") ? 2 : 0;
        i.kills = uses(random, 0.1, "deadly_steps", 0.5) ? kills : 0;
        i.once = i.what == verb::task ? uses(random, 0.3, "once_tasks", 0.25)
                                      : uses(random, 0.3, "once_steps", 2);
        i.silence_max = uses(random, 0.3, "silence_max") ? 300ms : 0ms;
        i.stubborn = uses(random, 0.5, "stubborn_steps");
        i.swallows = uses(random, 0.5, "swallowing_steps", 4);
    }

    run const& run_;
    bool has_pool_;
};

} // namespace search::workflow

#endif
