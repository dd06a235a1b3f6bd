// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The recorded wait of a workflow parks a wrong program, and keeps the deadline of a sleep.

#include "data.hpp"
#include "run.hpp"
#include <perdure/workflow/replicated_workflows.hpp>

#include <chrono>
#include <string>

namespace asio = boost::asio;

namespace {

enum class program { original, skips_the_wait, shortens_the_sleep };
program deployed = program::original;

perdure::workflow<std::string> await_parcel(perdure::steps& run)
{
    if (deployed == program::skips_the_wait)
        co_return "skipped";
    auto const sent = run.signal<std::string>("sent");
    auto const late = run.sleep(std::chrono::hours(deployed == program::original ? 1000 : 0));
    auto const race = run.first(sent, late);
    auto const first = co_await race;
    co_return first == 0 ? "sent" : "late";
}

asio::awaitable<void> work(asio::io_context& io, std::string directory)
{
    perdure::workflow_options options;
    options.directory = directory;
    perdure::workflows shop(io, options);
    shop.add("parcel", 1, await_parcel);
    auto const report = co_await shop.async_open();
    expect(report.parked.size() == (deployed == program::skips_the_wait ? 1 : 0),
           std::to_string(report.parked.size()) + " workflows are parked");
    std::string const id = "lamp";
    if (deployed == program::original) {
        co_await shop.async_start(id, await_parcel);
        while (shop.list().at(0).waits_for.size() != 2)
            co_await pause_for(std::chrono::milliseconds(5));
    } else if (deployed == program::shortens_the_sleep) {
        co_await pause_for(std::chrono::milliseconds(200)); // The shorter sleep would end here.
        co_await shop.async_signal(id, "sent", id);
        auto const ended = co_await shop.async_result(id);
        expect(ended.get<std::string>() == "sent", "the recorded deadline did not hold");
    }
    co_await shop.async_close(); // It records a wait that has just begun.
}

void deploy(std::string const& directory, program next)
{
    deployed = next;
    run([&](asio::io_context& io) { return work(io, directory); });
}

} // namespace

void write(std::string const& directory)
{
    deploy(directory, program::original);
}

void read(std::string const& directory)
{
    deploy(directory, program::skips_the_wait);
    deploy(directory, program::shortens_the_sleep);
}
