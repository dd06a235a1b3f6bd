// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_MONTH_CELL_RUN_HPP
#define PERDURE_TESTS_MONTH_CELL_RUN_HPP

#include "month/census.hpp"
#include "month/recipe.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <iomanip>
#include <memory>
#include <numeric>
#include <ostream>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace month {

/// A quantity that must level off, with its value of each day.
struct series {
    std::string_view name{};
    std::uint64_t noise = 0;
    bool is_stock = false; ///< Otherwise it is a cost.
    /// A disk rises and falls with each cycle, so its mean counts. Otherwise the median counts,
    /// because some days have a snapshot, a buffer or an election more.
    bool has_cycles = false;
    std::uint64_t cached_per_day = 0; ///< By bounded caches that a cell is too short to fill.
    std::vector<std::uint64_t> days{};

    std::size_t third() const { return days.size() / 3; }
    /// The value in the second (1) or last (2) third of the days.
    std::uint64_t level(std::size_t index) const
    {
        auto const chosen = std::span(days).subspan(index * third(), third());
        std::vector part(chosen.begin(), chosen.end());
        std::ranges::sort(part);
        return has_cycles ? std::reduce(part.begin(), part.end()) / third()
                          : part[(third() - 1) / 2];
    }
    /// The first third fills caches and retentions. Steady growth from 0 adds half in the last one.
    bool is_level() const
    {
        // Fixed buffers and filled caches must not widen the tolerance.
        auto const fixed = is_stock ? std::ranges::min(std::span(days).subspan(third())) : 0;
        return level(2) <= level(1) + (level(1) - fixed) / 5 + noise + cached_per_day * third();
    }
};

/// Takes a recipe through the days of one cell, and applies the rules.
class cell_run {
public:
    cell_run(cell& c, std::ostream& diary) : cell_(c), diary_(diary), recipe_(c.of.make(c))
    {
        machines_.trace().listen([this](simulation::trace_record const& t) {
            using enum simulation::event;
            if (t.event == bytes_delivered || t.event == message_delivered)
                today_.traffic += t.amount;
        });
    }

    void run()
    {
        require(heap_before_ != 0, rule::levels_off,
                "memory cannot be measured without glibc 2.33");
        start();
        for (auto const& s : series_)
            diary_ << std::setw(14) << s.name;
        diary_ << std::endl;
        for (unsigned day = 1; day <= given_.days; ++day)
            live(day);
        // A few days can rise by chance. More days even that out, and make a leak plainer.
        if (!std::ranges::all_of(series_, &series::is_level))
            for (unsigned day = given_.days + 1; day <= 4 * given_.days; ++day)
                live(day);
        // Even an idle service must still work.
        start_calls(1, 1);
        await_calls(0);
        recipe_->check();
        diary_ << census::snapshots(machines_) << " snapshots" << std::endl;
        for (auto const& s : series_)
            require(s.is_level(), rule::levels_off, s.name, " grows from ", s.level(1), " to ",
                    s.level(2), " in ", s.third(), " days");
        auto const snapshots = census::snapshots(machines_);
        require(given_.calls == 0 || snapshots >= cell_.of.snapshots_min, rule::levels_off, "only ",
                snapshots, " snapshots were taken");
    }

private:
    using census = simulation::detail::census;

    void start()
    {
        bool const is_away = given_.event == routine::outage_at_start;
        if (is_away)
            recipe_->set_away(true);
        recipe_->start();
        if (is_away && cell_.of.serves_in_outage && !cell_.of.has_group)
            start_calls(given_.callers, given_.calls);
        if (is_away)
            sit_out_outage();
        recover();
        await_calls(0);
    }

    void live(unsigned day)
    {
        today_ = {.events_before = machines_.trace().size()};
        auto const midnight = machines_.now() + cell_.of.day;
        if (day == 2 && given_.burst != 0)
            burst();
        // An outage gets the calls of several cycles, so that logs are trimmed meanwhile.
        bool const has_outage = day == 2 && given_.event == routine::outage;
        start_calls(given_.callers, given_.calls * (has_outage ? 5 : 1));
        await_calls(unfinished_ - given_.calls / 2);
        if (has_outage || is_daily(given_.event))
            interrupt();
        await_calls(0);
        recipe_->check();
        do {
            machines_.run_for(cell_.of.day / 24);
            observe();
        } while (machines_.now() < midnight);
        record_day();
    }

    // ---- faults

    static bool is_daily(routine r)
    {
        return r == routine::restart || r == routine::kill || r == routine::deployment;
    }

    void interrupt()
    {
        machines_.run_for(1us * machines_.random().below(12'000)); // To any phase of a call.
        well_since_ = never;
        if (given_.event == routine::restart) {
            recipe_->restart();
        } else if (given_.event == routine::kill) {
            recipe_->kill();
        } else if (given_.event == routine::deployment) {
            recipe_->deploy();
            require(unfinished_ != 0, rule::recovers, "the calls end before the rollback does");
        } else {
            require(!cell_.of.has_group || recipe_->leader() == 1, rule::recovers,
                    "member 1 has lost the lead without a fault");
            recipe_->set_away(true);
            sit_out_outage();
        }
        recover();
    }

    void sit_out_outage()
    {
        auto const before = unfinished_;
        machines_.run_for(cell_.of.hour);
        auto const listed = recipe_->problems();
        auto cause = given_.keeps_majority() ? cell_.of.cause : "no_leader";
        if (given_.event == routine::outage_at_start && !cell_.of.cause_at_start.empty())
            cause = cell_.of.cause_at_start;
        require(listed.find(cause) != listed.npos, rule::names_problems,
                "an outage is not reported as ", cause, ": ", listed);
        if (cell_.of.serves_in_outage && given_.keeps_majority())
            require(before - unfinished_ >= std::min(before, given_.calls), rule::recovers, "only ",
                    before - unfinished_, " calls succeed during an outage");
        // A minority can only finish the calls that were committed before.
        require(given_.keeps_majority() || before - unfinished_ <= given_.callers,
                rule::right_results, before - unfinished_, " calls succeed without a majority");
        recipe_->set_away(false);
    }

    void burst()
    {
        well_since_ = never;
        start_calls(given_.burst, given_.burst);
        await_calls(0);
        recover();
    }

    void recover()
    {
        auto const limit = machines_.now() + 5min;
        do {
            require(machines_.now() < limit, rule::recovers,
                    "the service does not come back: ", recipe_->problems());
            machines_.run_for(100ms);
        } while (!recipe_->is_ready() || !recipe_->problems().empty());
        well_since_ = machines_.now();
    }

    // ---- callers

    void start_calls(unsigned callers, unsigned calls)
    {
        unstarted_ = unfinished_ = calls;
        for (unsigned caller = 0; caller != callers; ++caller)
            call_after(0s, caller);
    }

    void await_calls(unsigned left)
    {
        while (unfinished_ > left) {
            auto const before = unfinished_;
            bool const advances = machines_.run_until([&] { return unfinished_ != before; }, 5min);
            require(advances, rule::recovers, "no call succeeds: ", recipe_->problems());
            observe();
        }
    }

    void call_after(duration pause, unsigned caller)
    {
        if (unstarted_ == 0)
            return;
        --unstarted_;
        machines_.after(pause, [this, caller] {
            auto const key = static_cast<unsigned>(machines_.random().below(given_.keys));
            auto const call = std::make_shared<running_call>(*this, caller);
            recipe_->call({++last_id_, caller, key}, [call](error_code ec) { call->end(ec); });
        });
    }

    struct running_call {
        running_call(cell_run& r, unsigned by) : run(r), caller(by) {}
        ~running_call()
        {
            if (!has_ended)
                end(boost::asio::error::connection_aborted);
        }
        void end(error_code ec)
        {
            require(!std::exchange(has_ended, true), rule::right_results, "a call ends twice");
            run.ended(*this, ec);
        }
        cell_run& run;
        unsigned caller = 0;
        duration began = run.machines_.now();
        bool has_ended = false;
    };

    void ended(running_call const& call, error_code ec)
    {
        bool const is_disturbed = call.began < well_since_;
        if (ec) {
            bool const is_hidden =
                cell_.of.hides_faults && given_.burst == 0 && given_.keeps_majority();
            require(is_disturbed && !is_hidden, rule::right_results,
                    "a call fails: ", ec.message());
            ++unstarted_;
            return call_after(1s, call.caller);
        }
        --unfinished_;
        if (!is_disturbed) {
            ++today_.calls;
            today_.waited += machines_.now() - call.began;
        }
        call_after(pause(), call.caller);
    }

    duration pause() const
    {
        // The day's calls must last through all steps of a rollout.
        if (well_since_ == never && is_daily(given_.event))
            return given_.event == routine::deployment ? 600ms : 400ms;
        return given_.pause == 1min ? cell_.of.minute : given_.pause;
    }

    // ---- measurements

    void observe()
    {
        today_.disk = std::max(today_.disk, census::disk_bytes(machines_));
        if (well_since_ == never)
            return;
        // A spare segment may take a snapshot's space on a tight volume. Commands must go on, and
        // the problem must pass before an alert would fire.
        auto const lacks_space = [&] {
            auto const now = recipe_->problems();
            return now.find("no space") != now.npos && now.find("disk_full") == now.npos;
        };
        if (given_.is_tight() && lacks_space())
            require(machines_.run_until([&] { return !lacks_space(); }, 1min), rule::recovers,
                    "the lack of space lasts: ", recipe_->problems());
        auto const listed = recipe_->problems();
        require(listed.empty(), rule::names_problems, "a problem without a fault: ", listed);
    }

    void record_day()
    {
        auto const heap = std::max(census::memory_bytes(machines_), heap_before_);
        usage used{heap - heap_before_, today_.disk, census::descriptors(machines_)};
        recipe_->adjust(used);
        auto const latency =
            static_cast<std::uint64_t>(today_.waited / 1us) / std::max(today_.calls, 1U);
        auto const events = machines_.trace().size() - today_.events_before;
        std::size_t i = 0;
        for (auto const value :
             {used.memory, used.disk, used.descriptors, today_.traffic, events, latency}) {
            series_.at(i++).days.push_back(value);
            diary_ << std::setw(14) << value;
        }
        diary_ << std::endl;
    }

    static constexpr auto never = duration::max();

    struct day_totals {
        std::uint64_t events_before = 0, traffic = 0, disk = 0;
        unsigned calls = 0;
        duration waited{};
    };

    cell& cell_;
    circumstances const& given_ = cell_.given;
    simulation::cluster& machines_ = cell_.machines;
    std::ostream& diary_;
    std::uint64_t heap_before_ = search::heap_bytes();
    std::unique_ptr<recipe> recipe_;
    duration well_since_ = never;
    unsigned unstarted_ = 0, unfinished_ = 0;
    std::uint64_t last_id_ = 0;
    day_totals today_;
    std::uint64_t cached_ =
        std::uint64_t{given_.calls} *
        (given_.fills_caches ? cell_.of.unfilled_per_call : cell_.of.cached_per_call);
    // Each of three machines holds its last command on some evenings, and not on others.
    std::uint64_t memory_noise_ = 16'384 + (3 * given_.command_bytes) +
                                  (std::uint64_t{cell_.of.noise_per_call} * given_.calls);
    std::array<series, 6> series_{
        {{"memory", memory_noise_, true, false, cached_},
         {"disk", given_.cycle_bytes() * cell_.of.noise_cycles, true, true},
         {"descriptors", 1, true},
         {"traffic", 1000},
         {"events", 100},
         // Some calls stall after about half of all restarts, so the median day is a coin toss.
         {"us_per_call", 1000, false, given_.event == routine::restart}}};
};

} // namespace month

#endif
