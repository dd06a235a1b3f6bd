// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* A nightly job without cron: a workflow that sleeps, works and starts again. It keeps its schedule
 * across restarts of its program, and makes up for a night that it missed. Here a day lasts half a
 * second. Prints
 *
 *   night 1: 10 old files are gone
 *   the program is started again
 *   night 2: the disk is away
 *   night 3: 10 old files are gone
 */

#include <perdure/workflow.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>

#include <chrono>
#include <exception>
#include <filesystem>
#include <iostream>
#include <stdexcept>

namespace asio = boost::asio;
using namespace std::chrono_literals;

constexpr std::chrono::nanoseconds day = 500ms; // A service uses 24h.
constexpr auto at = day / 8;                    // At three o'clock, UTC.

int remove_old_files(int night)
{
    if (night == 2) {
        std::cout << "night 2: the disk is away" << std::endl;
        throw std::runtime_error("the disk is away");
    }
    std::cout << "night " << night << ": 10 old files are gone" << std::endl;
    return 10;
}

perdure::workflow<void> clean_up(perdure::steps& run, int night)
{
    auto const today = run.now() % day;
    co_await run.sleep(at - today + (today < at ? 0ns : day));
    try {
        co_await run("remove old files", remove_old_files, night);
    } catch (perdure::step_failed const&) {
        // An exception would end the workflow, and with it all later nights.
    }
    if (night != 3) // A service would continue forever.
        co_await run.again(clean_up, night + 1);
}

asio::awaitable<void> serve(asio::io_context& io, bool* ended)
{
    perdure::workflows jobs(io, {.directory = "nightly"});
    jobs.add("clean up", 1, clean_up);
    co_await jobs.async_open();
    co_await jobs.async_start("clean up", clean_up, 1); // Starts it only the first time.
    co_await jobs.async_result("clean up");
    *ended = true;
}

int main()
{
    std::filesystem::remove_all("nightly");
    for (bool ended = false; !ended;) {
        asio::io_context io;
        asio::co_spawn(io, serve(io, &ended), [](std::exception_ptr const& e) {
            if (e)
                std::rethrow_exception(e);
        });
        io.run_for(700ms); // Then it is stopped, and started again.
        if (!ended)
            std::cout << "the program is started again" << std::endl;
    }
}
