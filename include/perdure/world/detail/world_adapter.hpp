// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_WORLD_ADAPTER_HPP
#define PERDURE_WORLD_DETAIL_WORLD_ADAPTER_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/new_shared.hpp>
#include <perdure/world/concepts.hpp>
#include <perdure/world/detail/any_datagrams.hpp>
#include <perdure/world/detail/any_streams.hpp>
#include <perdure/world/detail/forks.hpp>
#include <perdure/world/detail/run_on.hpp>
#include <perdure/world/detail/world_edge.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/system_executor.hpp>

#include <atomic>
#include <chrono>
#include <concepts>
#include <cstdint>
#include <cstdlib>
#include <memory>
#include <string>
#include <system_error>
#include <thread>
#include <utility>

namespace perdure::detail {

template <class World>
struct timer_adapter final : timer_inside {
    explicit timer_adapter(World const& w) : timer(w) {}
    void expires_at(time_point at) override { timer.expires_at(at); }
    void expires_after(std::chrono::nanoseconds d) override { timer.expires_after(d); }
    time_point expiry() const override { return timer.expiry(); }
    void cancel() override { timer.cancel(); }
    void wait(world_completion done) override { timer.async_wait(std::move(done)); }

    typename World::timer timer;
};

/// asio::system_executor that never blocks. It has no other properties, each of which any_io_executor would compile.
struct system_threads {
    static asio::execution_context& query(asio::execution::context_t) noexcept
    {
        return asio::query(asio::system_executor(), asio::execution::context);
    }
    static constexpr auto query(asio::execution::blocking_t) noexcept
    {
        return asio::execution::blocking.never;
    }
    template <class F>
    void execute(F f) const
    {
        start(std::move(f));
    }
    bool operator==(system_threads const&) const noexcept = default;

    // Work gets its own thread if the pool is full, because other jobs may block for hours. The same
    // holds during exit, when Asio may destroy its pool before the program's global objects.
    template <class = void> // Only programs with files compile it.
    static void start(plain_function work)
    {
        auto f = new_shared<plain_function>(std::move(work));
#if defined(_WIN32)
        // With MinGW's pthreads, Asio cannot count the processors, and starts two threads.
        static unsigned const pool_size = 2;
#else
        static unsigned const pool_size = 2 * std::thread::hardware_concurrency();
#endif
        static std::atomic<unsigned> in_pool{0};
        static std::atomic<bool> is_exiting{false};
        [[maybe_unused]] static int const registered = std::atexit([] { is_exiting = true; });

        if (++in_pool > pool_size || is_exiting) {
            try {
                std::thread(plain_function([f] { (*f)(); })).detach();
                --in_pool;
                return;
            } catch (std::system_error const&) { // No thread can start, so it waits for the pool.
                if (is_exiting)
                    throw;
            }
        }
        has_used_system_threads() = true;
        asio::require(asio::system_executor(), asio::execution::blocking.never)
            .execute([f = std::move(f)] {
                (*f)();
                --in_pool;
            });
    }
};

/// A World without its timers, and without its files if `Files` is false. Those are not compiled.
template <class World, bool Files>
struct untimed_adapter : world_inside {
    explicit untimed_adapter(World w) : world(std::move(w)) {}
    time_point now() const override
    {
        if constexpr (has_time<World>)
            return world.now();
        else
            return {};
    }
    time_point now_with_suspend() const override
    {
        if constexpr (has_suspend_clock<World>)
            return world.now_with_suspend();
        else
            return now();
    }
    std::uint64_t entropy() const override
    {
        if constexpr (has_entropy<World>)
            return world.entropy();
        else
            return 0;
    }
    std::string process_name() const override
    {
        if constexpr (requires { World::process_name(); })
            return World::process_name();
        else
            return {};
    }
    any_files blocking_files() const override
    {
        if constexpr (Files)
            return any_files(world.blocking_files());
        else
            return any_files(std::unique_ptr<files_inside>());
    }
    void run_file_job(world_operation& operation, world_completion done) const override
    {
        if constexpr (Files)
            world.async_file_job(
                [&operation](typename World::files& lent, error_code& ec) {
                    any_files files(std::unique_ptr<files_inside>(
                        new files_adapter<typename World::files&>(lent)));
                    operation.run(files, ec);
                },
                std::move(done));
    }
    std::unique_ptr<timer_inside> make_timer() const override { return nullptr; }
    bool lets_threads_wait() const override { return blocks_threads<World>; }
    bool blocks_loop() const override
    {
        if constexpr (requires { runs_files_on_loop(world); })
            return runs_files_on_loop(world);
        else
            return false;
    }
    std::shared_ptr<world_inside const> apart() const override
    {
        return apart_as<untimed_adapter>();
    }

    template <class Adapter>
    std::shared_ptr<world_inside const> apart_as() const
    {
        if constexpr (!Files || !blocks_threads<World> ||
                      !std::constructible_from<World, asio::any_io_executor, asio::any_io_executor>)
            return nullptr;
        else if constexpr (requires { with_launcher(world, nullptr); })
            return new_shared<Adapter>(with_launcher(world, &system_threads::start<>));
        else
            return new_shared<Adapter>(
                World(world.get_executor(), asio::any_io_executor(system_threads())));
    }

    World world;
};

template <class World, bool Files>
struct world_adapter final : untimed_adapter<World, Files> {
    using untimed_adapter<World, Files>::untimed_adapter;
    std::unique_ptr<timer_inside> make_timer() const override
    {
        if constexpr (has_time<World>)
            return std::unique_ptr<timer_inside>(new timer_adapter<World>(this->world));
        else
            return nullptr;
    }
    std::shared_ptr<world_inside const> apart() const override
    {
        return this->template apart_as<world_adapter>();
    }
};

/// A World with files as an any_world. Without time its clock stands still, and it has no timers.
template <class World>
any_world erase(World world)
{
    static_assert(has_files<World>, "a World with files is needed here");
    asio::any_io_executor executor(world.get_executor());
    return {std::move(executor), new_shared<world_adapter<World, true>>(std::move(world))};
}

/// The same for datagrams, without files.
template <class World>
any_world erase_with_datagrams(World world)
{
    static_assert(has_time<World> && has_datagrams<World>,
                  "a World with time and datagrams is needed here");
    any_world const timed(world.get_executor(), new_shared<world_adapter<World, false>>(world));
    return timed.with(new_shared<datagrams_adapter<World>>(std::move(world)));
}

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
