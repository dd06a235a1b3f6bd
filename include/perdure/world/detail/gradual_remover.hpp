// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_GRADUAL_REMOVER_HPP
#define PERDURE_WORLD_DETAIL_GRADUAL_REMOVER_HPP

#if defined(__linux__)

#include <perdure/world/detail/file_remover.hpp>
#include <perdure/world/detail/removed_file.hpp>
#include <perdure/world/detail/system.hpp>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <list>
#include <memory>
#include <mutex>
#include <string>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <thread>
#include <utility>

namespace perdure::detail {

/// Only tests change these values.
struct removal_limits {
    std::uint64_t step_bytes = std::uint64_t{2} << 20;
    /// Space is short below this reserve plus four times the bytes that wait.
    std::uint64_t reserve_bytes = std::uint64_t{1} << 30;
    std::size_t files_max = 64;
    /// A file is freed whole if nobody syncs its directory in this time.
    std::chrono::milliseconds sync_timeout{1000};
    /// The gain is measured only there, and a lease proves little on remote or stacked volumes.
    bool only_ext4 = true;
};

/* Frees large removed files in steps, on a thread that runs while there are any.
 *
 * An unlink frees and discards all blocks at once, which stalls every writer of that disk, whichever
 * thread calls it. Between small steps, their writes get through. In any doubt a file is just
 * closed, which has the effect of an ordinary unlink.
 *
 * This class never syncs a directory itself, because that could consume an error which a log's own
 * sync must see.
 *
 * Invariants:
 * 1. A file is shortened only after its removal is durable, so a power cut cannot bring back the
 *    name of a shortened file.
 * 2. At most files_max files wait. Writers that outrun the thread free further files themselves.
 * 3. The thread runs while files wait, and only it touches or drops a waiting removed_file.
 */
class gradual_remover final : public file_remover {
public:
    explicit gradual_remover(removal_limits const& limits = {}) : limits_(limits) {}
    ~gradual_remover() override
    {
        stop();
        if (is_forked()) { // The parent's thread may have been changing the list.
            std::construct_at(&thread_);
            std::construct_at(&waiting_);
        }
    }

    int unlink(std::string const& path) override
    {
        auto held = hold(path);
        int const result = file_calls().unlink(path.c_str());
        if (result == 0 && held.file.is_open())
            defer(held);
        return result;
    }

    std::uint64_t last_removal() override { return last_removal_; }

    void on_sync(int directory, std::uint64_t last_removal, bool succeeded) override
    {
        struct stat synced {};
        if (last_removal == 0 || is_forked() || ::fstat(directory, &synced) != 0)
            return;
        std::lock_guard const lock(mutex_);
        for (auto& r : waiting_)
            if (r.state == removal_state::unsynced && r.number <= last_removal &&
                r.directory == std::pair(synced.st_dev, synced.st_ino))
                r.state = succeeded ? removal_state::durable : removal_state::doubtful;
    }

    void stop() override
    {
        if (is_forked())
            return;
        std::unique_lock lock(mutex_);
        is_stopped_ = true;
        lock.unlock();
        if (thread_.joinable())
            thread_.join();
    }
    void resume() override
    {
        if (is_stopped_.exchange(false))
            process_ = process_id();
    }

    /// Resumes for another execution context, which has seen no lack of space yet.
    void restart()
    {
        resume();
        if (is_forked())
            return;
        std::lock_guard const lock(mutex_);
        failures_seen_ = space_failures();
        short_until_ = {};
    }

private:
    using clock = std::chrono::steady_clock;

    /// After a failed sync, a successful one proves nothing.
    enum class removal_state { unsynced, durable, doubtful };

    struct removal {
        removed_file file{};
        std::pair<dev_t, ino_t> directory{};
        clock::time_point sync_deadline{};
        std::uint64_t number = 0;
        removal_state state = removal_state::unsynced;
    };

    /// A child that was forked without notice has no thread, and its mutex may be locked for ever.
    bool is_forked() const noexcept { return process_ != process_id(); }

    removal hold(std::string const& path) const
    {
        constexpr int ext4 = 0xef53;
        struct stat file {};
        if (::lstat(path.c_str(), &file) != 0 || !S_ISREG(file.st_mode) || file.st_nlink != 1)
            return {};
        auto const size = static_cast<std::uint64_t>(file.st_size);
        if (size <= 2 * limits_.step_bytes || is_stopped_ || is_forked())
            return {};
        auto const parent = path.substr(0, path.rfind('/') + 1) + '.';
        struct statfs volume {};
        struct stat directory {};
        if (::statfs(parent.c_str(), &volume) != 0 ||
            (limits_.only_ext4 && volume.f_type != ext4) || ::stat(parent.c_str(), &directory) != 0)
            return {};
        return {.file = removed_file(path, size),
                .directory = {directory.st_dev, directory.st_ino},
                .sync_deadline = clock::now() + limits_.sync_timeout};
    }

    /// Leaves the file in `r` if the caller must free it.
    void defer(removal& r)
    {
        std::lock_guard const lock(mutex_);
        auto const bytes = waiting_bytes_ + r.file.size();
        if (is_stopped_ || waiting_.size() >= limits_.files_max || is_space_short(r.file, bytes))
            return;
        try {
            if (!is_running_)
                start_thread();
            r.number = ++last_removal_;
            waiting_.push_back(std::move(r));
            waiting_bytes_ = bytes;
        } catch (std::exception const&) {
            // A removal must work without a thread or memory too.
        }
    }

    bool is_space_short(removed_file const& file, std::uint64_t waiting_bytes)
    {
        // The free space does not show a user's quota, but a failed call does.
        if (unsigned const count = space_failures(); std::exchange(failures_seen_, count) != count)
            short_until_ = clock::now() + std::chrono::hours(1);
        return clock::now() < short_until_ ||
               file.free_space() < limits_.reserve_bytes + 4 * waiting_bytes;
    }

    void start_thread()
    {
        if (thread_.joinable())
            thread_.join();
        quiet_thread const guard;
        thread_ = std::thread([this] { run(); });
        name_thread(thread_, "perdure-remover");
        is_running_ = true;
    }

    void run()
    {
        std::unique_lock lock(mutex_);
        while (!waiting_.empty()) {
            auto& r = waiting_.front();
            auto const size = r.file.size();
            auto const state = r.state;
            auto const rest = pause();
            bool const is_urgent = is_stopped_ || is_space_short(r.file, waiting_bytes_);
            lock.unlock();
            if (!is_urgent && step(r, state))
                std::this_thread::sleep_for(rest);
            else
                r.file = {};
            lock.lock();
            waiting_bytes_ -= size - r.file.size();
            if (!r.file.is_open())
                waiting_.pop_front();
        }
        is_running_ = false;
    }

    /// Returns whether the file needs another step.
    bool step(removal& r, removal_state state) const
    {
        if (state == removal_state::durable)
            return r.file.size() != 0 && r.file.shorten(limits_.step_bytes);
        return state == removal_state::unsynced && clock::now() < r.sync_deadline;
    }

    /// The pace grows with the bytes that wait, so it follows the rate of the writes.
    std::chrono::microseconds pause() const noexcept
    {
        constexpr std::chrono::microseconds for_all{500'000}, longest{20'000};
        auto const steps = static_cast<std::int64_t>(waiting_bytes_ / limits_.step_bytes) + 1;
        return std::min<std::chrono::microseconds>(longest, for_all / steps);
    }

    removal_limits limits_;
    std::atomic<int> process_{process_id()};
    std::atomic<std::uint64_t> last_removal_{0};
    std::atomic<bool> is_stopped_{false};
    std::mutex mutex_;
    std::list<removal> waiting_;
    std::uint64_t waiting_bytes_ = 0;
    unsigned failures_seen_ = space_failures();
    clock::time_point short_until_{};
    bool is_running_ = false;
    std::thread thread_;
};

} // namespace perdure::detail

#endif

#endif
