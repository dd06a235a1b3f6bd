// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Workflow journals of format 2, in a snapshot and in a log: types of signals, and unique keys.

#include "data.hpp"
#include "run.hpp"
#include <perdure/workflow/replicated_workflows.hpp>

#include <cstdint>
#include <string>

namespace asio = boost::asio;

namespace {

std::string key_of(perdure::step_info const& step)
{
    return step.key;
}

perdure::workflow<std::string> deliver(perdure::steps& run, std::string item)
{
    auto const key = co_await run("pack", key_of);
    auto const address = co_await run.signal<std::string>("address");
    auto const cents = co_await run.signal<std::uint64_t>("paid");
    co_return item + " to " + address + " for " + std::to_string(cents) + " as " + key;
}

asio::awaitable<void> work(asio::io_context& io, std::string directory, bool closes, bool resumes)
{
    perdure::workflow_options options;
    options.directory = directory;
    options.unique_keys = true;
    perdure::workflows shop(io, options);
    shop.add("deliver", 1, deliver);
    co_await shop.async_open();
    std::string const id = "lamp", address = "Ann";
    if (resumes) {
        co_await shop.async_signal(id, "address", address);
        auto const ended = co_await shop.async_result(id);
        auto const result = ended.get<std::string>();
        expect(result.starts_with("lamp to Ann for 600 as lamp@"), "the result is " + result);
    } else {
        co_await shop.async_start(id, deliver, id);
        co_await shop.async_signal(id, "paid", 1.5); // Only its fingerprint shows the wrong type.
        co_await shop.async_signal(id, "paid", std::uint64_t{600});
    }
    if (closes)
        co_await shop.async_close();
}

void work_on_both(std::string const& directory, bool resumes)
{
    run([&](asio::io_context& io) { return work(io, directory + "/closed", true, resumes); });
    run([&](asio::io_context& io) { return work(io, directory + "/crashed", false, resumes); });
}

} // namespace

void write(std::string const& directory)
{
    work_on_both(directory, false);
}

void read(std::string const& directory)
{
    work_on_both(directory, true);
}
