// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Wrong calls. Each must cause the one error that its comment quotes: check.py compares them.

#include <perdure/workflow/worker.hpp>
#include <perdure/workflow/workflows.hpp>

#include <memory>
#include <string>
#include <vector>

namespace asio = boost::asio;
using perdure::step_info, perdure::steps, perdure::workflow;

// Without serialize. A type is reported only once, so each case has its own.
struct argument {};
struct result {};
struct message {};
struct awaited {};
struct task {};

struct counter {
    int apply(int n) { return n; }
    void serialize(auto&, unsigned) {}
};

asio::awaitable<std::string> charge(step_info, long cents);
void refund(std::string receipt);
long square(long n);
long sum(long a, long b);
long constant();
long own(std::unique_ptr<long> const&);
result unsaved();
long work(task);
workflow<void> buy(steps&, std::string item, long cents);
workflow<void> by_reference(steps&, std::string const& item);
workflow<void> with_argument(steps&, long, std::vector<argument>);

#if !defined(__clang_analyzer__) // clang-tidy reads every new source.

workflow<void> wrong(steps& run, std::vector<long> numbers)
{
    // error: the arguments do not fit the step
    auto const receipt = co_await run("charge", charge).undo("refund", refund);
    // error: the arguments do not fit the step
    co_await run("charge", charge, receipt);
    // error: the arguments do not fit the step
    co_await run("own", own, std::make_unique<long>());
    // error: give this type a member serialize
    co_await run("unsaved", unsaved);
    // error: an undo takes the result of its step
    co_await run("charge", charge, 1).undo("refund", square);
    // error: an undo gets the result of its step, and no other arguments
    co_await run("charge", charge, 1).undo("refund", refund, receipt);
    // error: so capture by value
    co_await run("charge", charge, 1).undo("refund", [&receipt](std::string const&) {
        refund(receipt);
    });
    // error: so capture by value
    co_await run("charge", charge, 1).undo_even_if_failed("refund", [&] { refund(receipt); });
    // error: without the result of the step
    co_await run("charge", charge, 1).undo_even_if_failed("refund", refund);
    // error: needs a container, and a function that takes one of its values
    for (auto const& part : run.each("sum", numbers, sum))
        numbers[0] += co_await part;
    // error: needs a container, and a function that takes one of its values
    run.each("refund", numbers, refund);
    // error: needs a container, and a function that takes one of its values
    run.each("square", 3, square);
    // error: run.each(name, values, f) needs a plain function
    run.each("square", numbers, [](long n) { return n; });
    // error: give this type a member serialize
    co_await run.signal<awaited>("sent");
    // error: the state has no member apply
    co_await run.apply<counter>(receipt);
    // error: the arguments do not fit the workflow
    co_await run.again(buy, receipt);
    // error: a workflow is a plain function
    co_await run.again(square, 1);
}

asio::awaitable<void> serve(perdure::workflows& orders, perdure::worker& worker)
{
    // error: a workflow is a plain function
    orders.add("charge", 1, charge);
    // error: a workflow's arguments are values
    orders.add("by reference", 1, by_reference);
    // error: give this type a member serialize
    orders.add("with argument", 1, with_argument);
    co_await orders.async_start("1", with_argument, 1, std::vector<argument>());
    // error: the arguments do not fit the workflow
    if (co_await orders.async_start("2", buy, "lamp"))
        // error: the arguments do not fit the workflow
        co_await orders.async_start("3", buy, 1999, "lamp");
    // error: a workflow is a plain function
    co_await orders.async_start("4", sum, 1, 2);
    // error: give this type a member serialize
    co_await orders.async_signal("1", "sent", message());
    // error: the state has no member apply
    co_await orders.async_apply<counter>(std::vector<long>());

    // error: needs a function that takes one value
    worker.add("sum", sum);
    // error: needs a function that takes one value
    worker.add("constant", constant);
    // error: worker.add(name, f) needs a plain function
    worker.add("square", [](long n) { return n; });
    // error: give this type a member serialize
    worker.add("work", work);
}

#endif
