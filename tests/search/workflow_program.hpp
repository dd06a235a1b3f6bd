// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SEARCH_WORKFLOW_PROGRAM_HPP
#define PERDURE_TESTS_SEARCH_WORKFLOW_PROGRAM_HPP

#include "search/machine.hpp"
#include "search/workflow_outside.hpp"
#include "search/workflow_script.hpp"
#include <perdure/workflow.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/this_coro.hpp>
#include <boost/asio/use_awaitable.hpp>

#include <cstddef>
#include <deque>
#include <exception>
#include <functional>
#include <map>
#include <memory>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

// The user's code: steps that change the outside world, and one coroutine that interprets a script.
namespace search::workflow {

/// The service that each process provides to its steps.
struct site {
    machine* host = nullptr;
    std::function<void()> crash{};
    bool has_changed_program = false;
};

/// The own state beside the workflows. It counts how often each change was made.
struct bump {
    long request = 0, by = 0;
    void serialize(auto& archive, unsigned) { archive& request& by; }
};
struct counts {
    std::map<long, long> by_request;
    long apply(bump const& b) { return by_request[b.request] += b.by; }
    void serialize(auto& archive, unsigned) { archive& by_request; }
};

/// A result names its request and its attempt.
inline constexpr long results_per_request = 1000;

/// The request of a step or an undo that begins now.
inline request& enter_step(perdure::step_info const& info, long number)
{
    auto& r = outside::current->at(number);
    auto const& change = r.of->change;
    require(!info.service<site>().has_changed_program || !change || change->round != r.round,
            not_parked, r.of->id, " runs a step");
    return r;
}

inline long end_attempt(request& r, long number, int attempt, perdure::step_info const& info)
{
    if (r.how->acts_last)
        outside::current->acts(r, info);
    if (attempt <= r.how->throws) {
        ++r.failures;
        r.of->failing_step = r.how->name;
        throw std::runtime_error("the step fails as drawn");
    }
    auto const result = number * results_per_request + attempt;
    r.results.emplace(result, info.epoch);
    return result;
}

inline int begin_attempt(request& r, perdure::step_info const& info)
{
    auto const attempt = outside::current->begins(r, info);
    if (!r.how->acts_last)
        outside::current->acts(r, info);
    auto const& here = info.service<site>();
    if (attempt <= r.how->kills)
        here.crash();
    here.host->interrupt();
    return attempt;
}

inline long quick_work(perdure::step_info const& info, long number)
{
    auto& r = enter_step(info, number);
    return end_attempt(r, number, begin_attempt(r, info), info);
}

inline perdure::asio::awaitable<long> work(perdure::step_info info, long number)
{
    auto& r = enter_step(info, number);
    auto const attempt = begin_attempt(r, info);
    ++r.running;
    std::shared_ptr<void> const running(nullptr, [&r](void*) { --r.running; });
    auto const is_slow = ((r.how->slow_attempts >> ((number + attempt) % 64)) & 1) != 0;
    auto const takes = is_slow ? r.how->takes : r.how->takes / 100;
    if (r.how->silence_max != 0s && takes >= r.how->silence_max)
        ++r.failures;
    if (r.how->stubborn)
        co_await perdure::asio::this_coro::reset_cancellation_state(
            perdure::asio::disable_cancellation());
    world::timer timer(info.service<site>().host->world());
    timer.expires_after(takes);
    try {
        co_await timer.async_wait(perdure::asio::use_awaitable);
    } catch (std::exception const&) {
        if (!r.how->swallows)
            throw;
        co_return unconfirmed;
    }
    co_return end_attempt(r, number, attempt, info);
}

inline void undo(perdure::step_info const& info, long number)
{
    outside::current->undoes(enter_step(info, number), info);
}

inline void undo_result(perdure::step_info const& info, long result)
{
    require(result != unconfirmed, depends_on_process, "an undo gets an interrupted result");
    auto const number = result / results_per_request;
    auto const& r = outside::current->at(number);
    require(r.results.contains(result), "an undo gets a result that no attempt returned; ",
            r.of->id);
    undo(info, number);
}

inline void reborn_work(perdure::step_info const& info, std::uint64_t seed)
{
    outside::current->begins_again(seed, info);
}

inline void foreign_work()
{
    fail(not_parked, "it runs a step of the new program");
}

inline std::string work_of_another_type(perdure::step_info const&, long)
{
    foreign_work();
    return {};
}

/// Begins one step, task or change.
inline perdure::step<long> begin_step(perdure::steps& flow, instruction const& i, long number)
{
    if (i.what == verb::change) {
        auto const change = flow.apply<counts, bump>(number, 1);
        return i.undo == undo_kind::none ? change : change.undo_by<counts, bump>(number, -1);
    }
    auto const step = i.what == verb::task ? flow.each(i.name, std::vector{number}, work).front()
                      : i.takes == 0s      ? flow(i.name, quick_work, number)
                                           : flow(i.name, work, number);
    step.retry({.attempts = i.attempts,
                .backoff = {.first = 50ms, .longest = 1s},
                .silence_max = i.silence_max});
    if (i.once)
        step.once();
    if (i.undo == undo_kind::if_done)
        step.undo("undo " + i.name, undo_result);
    if (i.undo == undo_kind::even_if_failed)
        step.undo_even_if_failed("undo " + i.name, undo, number);
    return step;
}

inline perdure::workflow<long> right_program(perdure::steps& flow, long number, long round);
inline perdure::workflow<long> changed_program(perdure::steps& flow, long number, long round);

inline perdure::workflow<long> interpret(perdure::steps& flow, long number, long round,
                                         bool is_changed)
{
    auto& out = *outside::current;
    auto& j = out.jobs.at(static_cast<std::size_t>(number));
    auto const& all = j.program.instructions;
    auto const self = is_changed ? changed_program : right_program;
    require(round >= 0, not_parked, j.id, " begins again");
    if (auto const seed = flow.random(); !out.enters(j, round, seed)) {
        if (!all.empty())
            co_await flow(all.front().name, reborn_work, seed);
        co_return -1;
    }

    std::deque<std::pair<perdure::step<long>, long>> due, postponed;
    std::string idle_signal, error;
    long sum = 0;
    bool is_astray = false;
    try {
        for (std::size_t place = 0; place <= all.size(); ++place) {
            if (is_changed && j.change && j.change->round == round && j.change->place == place) {
                is_astray = true;
                if (j.change->what == program_change::returns)
                    co_return -1;
                if (j.change->what == program_change::begins_again)
                    co_await flow.again(self, number, -1L);
                if (j.change->what == program_change::asks_for_another_step)
                    co_await flow("foreign", foreign_work);
                if (j.change->what == program_change::expects_another_type) {
                    try {
                        co_await flow(all[place].name, work_of_another_type,
                                      j.requests.at({round, place, 0}));
                    } catch (std::exception const& e) {
                        fail(not_parked, j.id,
                             " takes a result of another type for an error: ", e.what());
                    }
                }
                throw std::runtime_error("the new program refuses it");
            }
            if (place == all.size()) {
                due.swap(postponed);
            } else if (auto const& i = all[place]; i.since_version <= flow.version()) {
                if (i.what == verb::failure && round + 1 == j.program.rounds)
                    throw std::runtime_error(drawn_failure);
                for (int turn = 0; turn != i.count && i.what != verb::failure; ++turn) {
                    auto const asked = out.asks(j, round, place, turn, i);
                    idle_signal.clear();
                    if (i.what == verb::signal) {
                        auto const message = flow.signal<long>(i.name);
                        std::size_t first = 0;
                        if (i.takes != 0s) {
                            auto const late = flow.sleep(i.takes);
                            auto const race = flow.first(message, late);
                            first = co_await race;
                        }
                        if (first == 0) {
                            auto const value = co_await message;
                            out.sees_signal(out.at(asked), value);
                        } else {
                            out.sees_timeout(out.at(asked));
                            idle_signal = postponed.empty() ? i.name : "";
                            if (i.pauses && turn + 1 != i.count)
                                co_await flow.sleep(i.takes);
                        }
                    } else if (i.what == verb::sleep) {
                        auto end = flow.now();
                        for (int tries = 0; tries >= 0;) {
                            try {
                                end = flow.now() + i.takes;
                                co_await flow.sleep(i.takes);
                                tries = -1;
                            } catch (std::exception const&) {
                                if (!i.insists)
                                    throw;
                                j.saw_cancellation = true;
                                require(++tries == 1, "a workflow is cancelled twice; ", j.id);
                            }
                        }
                        require(out.unix_time() >= end, "a sleep ends early; ", j.id);
                        out.sees(out.at(asked), static_cast<long>((flow.now() - end) / 1us));
                    } else if (auto const step = begin_step(flow, i, asked);
                               i.when != awaited::never) {
                        (i.when == awaited::at_once ? due : postponed).emplace_back(step, asked);
                    }
                }
            }
            for (; !due.empty(); due.pop_front()) {
                auto const step = due.front().first;
                auto& r = out.at(due.front().second);
                try {
                    auto const result = co_await step;
                    out.sees_result(r, result);
                    sum += result;
                } catch (perdure::step_failed const& e) {
                    out.sees_failure(r, e.what());
                    if (!r.how->catches)
                        throw;
                }
            }
        }
        if (round + 1 != j.program.rounds)
            co_await flow.again(self, number, round + 1);
        out.sees_return(j, sum, idle_signal);
        co_return sum;
    } catch (perdure::workflow_cancelled const& e) {
        require(j.may_be_cancelled, "a workflow is cancelled, although nobody asked; ", j.id);
        j.saw_cancellation = true;
        error = e.what();
    } catch (std::exception const& e) {
        if (!is_astray)
            out.sees_exception(j, e.what());
        throw;
    }

    if (j.program.cleans_up && !is_astray) {
        static instruction const clean_up;
        auto const asked = out.asks(j, round, all.size(), 0, clean_up);
        auto const step = begin_step(flow, clean_up, asked);
        auto const result = co_await step;
        out.sees_result(out.at(asked), result);
    }
    if (!is_astray) {
        out.sees_exception(j, error);
        j.left_by_cancellation = j.left_by_cancellation.value_or(out.now());
    }
    throw perdure::workflow_cancelled();
}

inline perdure::workflow<long> right_program(perdure::steps& flow, long number, long round)
{
    return interpret(flow, number, round, false);
}

/// The same with the mistakes in job::change.
inline perdure::workflow<long> changed_program(perdure::steps& flow, long number, long round)
{
    return interpret(flow, number, round, true);
}

} // namespace search::workflow

#endif
