// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_WATCHDOG_HPP
#define PERDURE_DETECTOR_WATCHDOG_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/config.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/post.hpp>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <condition_variable>
#include <functional>
#include <list>
#include <memory>
#include <mutex>
#include <stdexcept>
#include <string>
#include <thread>
#include <utility>

namespace perdure {

/// The time limit and callback of a watchdog.
struct watchdog_options {
    /// The longest time that a loop or thread may be silent; at least 1 ms.
    /// Too high: a hang is reported late. Too low: a long handler counts as a hang.
    std::chrono::nanoseconds limit = std::chrono::seconds(5);
    /// Called on the watchdog's thread, once each time a loop or thread hangs. It can log that,
    /// dump a stack, or end the process so that a supervisor restarts it.
    std::function<void(std::string const& name, std::chrono::nanoseconds silent)> on_stuck{};
};

/** Notices when this process's own loops and threads hang, which they cannot report themselves.
 *
 *      perdure::watchdog dog({.on_stuck = [](std::string const& name, auto) { std::cerr << name << " hangs\n"; std::abort(); }});
 *      dog.watch("main loop", io.get_executor());
 *      auto const alive = dog.watch("importer");      // a thread of yours: call alive() now and then
 *
 *  It has its own thread. It probes a loop by posting to it, a tenth of the limit after its last
 *  answer; remove it before it ends, or it counts as stuck. Time in which the whole process was
 *  stopped, or the machine slept, does not count.
 *
 *  @par Thread safety  Shared objects: safe.
 */
class watchdog {
    struct watched {
        std::string name;
        asio::any_io_executor loop; ///< Empty for a thread.
        std::atomic<bool> responded{true};
        std::chrono::nanoseconds silent{};
        bool reported = false;
    };

public:
    /// @throws std::invalid_argument if the limit is below 1 ms, or on_stuck is empty.
    explicit watchdog(watchdog_options o) : options_(std::move(o))
    {
        if (options_.limit < std::chrono::milliseconds(1))
            throw std::invalid_argument("watchdog_options::limit is below 1 ms");
        if (!options_.on_stuck)
            throw std::invalid_argument("watchdog_options::on_stuck is empty");
        thread_ = std::thread([this] { run(); });
    }
    watchdog(watchdog const&) = delete;
    watchdog& operator=(watchdog const&) = delete;
    ~watchdog()
    {
        {
            std::lock_guard const lock(mutex_);
            stopping_ = true;
        }
        wake_.notify_all();
        thread_.join();
    }

    /// Watches an event loop until remove().
    void watch(std::string name, asio::any_io_executor loop)
    {
        auto w = std::make_shared<watched>();
        w->name = std::move(name);
        w->loop = std::move(loop);
        add(std::move(w));
    }
    /// Watches a thread until remove().
    /// @returns a function that the thread must call at intervals shorter than the limit
    std::function<void()> watch(std::string name)
    {
        auto w = std::make_shared<watched>();
        w->name = std::move(name);
        add(w);
        return [w] { w->responded = true; };
    }
    /// Stops watching all loops and threads with this name.
    void remove(std::string const& name)
    {
        std::lock_guard const lock(mutex_);
        all_.remove_if([&](auto const& w) { return w->name == name; });
    }

private:
    void add(std::shared_ptr<watched> w)
    {
        std::lock_guard const lock(mutex_);
        all_.push_back(std::move(w));
    }

    void run()
    {
        using clock = std::chrono::steady_clock;
        auto const step = options_.limit / 10;
        auto last = clock::now();
        std::unique_lock lock(mutex_);
        while (!wake_.wait_for(lock, step, [this] { return stopping_; })) {
            auto const now = clock::now();
            // A gap of more than two steps means that the whole process was stopped.
            auto const passed = (std::min<std::chrono::nanoseconds>)(now - last, 2 * step);
            last = now;
            // Under the lock, because a loop may be destroyed as soon as remove() returns.
            for (auto const& w : all_)
                poll(w, passed);
            while (report_one(lock)) {
            }
        }
    }

    /// False if none is left to report. on_stuck runs without the lock, so it may watch and remove.
    bool report_one(std::unique_lock<std::mutex>& lock)
    {
        auto const found = std::find_if(all_.begin(), all_.end(), [this](auto const& w) {
            return w->silent >= options_.limit && !w->reported;
        });
        if (found == all_.end())
            return false;
        (*found)->reported = true;
        auto const name = (*found)->name;
        auto const silent = (*found)->silent;
        lock.unlock();
        options_.on_stuck(name, silent);
        lock.lock();
        return true;
    }

    static void poll(std::shared_ptr<watched> const& w, std::chrono::nanoseconds passed)
    {
        if (w->responded.exchange(false)) {
            w->silent = {};
            w->reported = false;
            if (w->loop)
                asio::post(w->loop, [w] { w->responded = true; });
            return;
        }
        w->silent += passed;
    }

    watchdog_options options_;
    std::mutex mutex_;
    std::condition_variable wake_;
    std::list<std::shared_ptr<watched>> all_;
    bool stopping_ = false;
    std::thread thread_;
};

} // namespace perdure

#include <perdure/detail/restore_qt_macros.hpp>

#endif
