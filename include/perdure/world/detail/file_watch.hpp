// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_FILE_WATCH_HPP
#define PERDURE_WORLD_DETAIL_FILE_WATCH_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/error.hpp>
#include <perdure/fwd.hpp>
#include <perdure/world/detail/attached.hpp>
#include <perdure/world/detail/world_edge.hpp>

#include <boost/asio/any_io_executor.hpp>

#include <concepts>
#include <string>

#if defined(__linux__)
#include <boost/asio/posix/basic_stream_descriptor.hpp>

#include <array>
#include <cstdint>
#include <memory>
#include <optional>
#include <sys/inotify.h>
#include <sys/statfs.h>
#include <unistd.h>
#include <utility>
#endif

namespace perdure::detail {

/* Wakes a reader when a file is written, if the World can do that. Otherwise the reader polls.
 *
 * renew() and drain() belong in a file job, and the others on the executor while no such job runs.
 * It is a template, so only programs that watch a file compile it.
 */
template <class World>
class file_watch {
public:
    explicit file_watch(asio::any_io_executor const&) {}

    /// Watches the file that has this name now. Returns whether all writes to it will end a wait.
    bool renew(std::string const&) { return false; }
    /// Forgets the writes so far. Call it before reading the file.
    void drain() {}
    /// Calls `f()` after a write since drain(), unless cancel() comes first.
    void wait(auto const&) {}
    void cancel() {}
};

#if defined(__linux__)

// Other Worlds may give a path another meaning, even if they derive from this one.
template <std::same_as<system_world> World>
class file_watch<World> {
public:
    explicit file_watch(asio::any_io_executor executor) : executor_(std::move(executor)) {}
    file_watch(file_watch const&) = delete;
    file_watch& operator=(file_watch const&) = delete;
    ~file_watch()
    {
        waiter_.reset();
        if (events_ < 0)
            return;
        // Linux takes milliseconds to close it, so the context's own thread does that. The reader's
        // World may run its jobs on a pool that is gone by now.
        try {
            std::shared_ptr<void> owner(nullptr, [fd = events_](void*) { ::close(fd); });
            if (context_.get())
                make_system_world<World>(executor_).file_job(
                    [owner = std::move(owner)](any_files&, error_code&) mutable { owner.reset(); },
                    [](error_code) {});
        } catch (...) { // Without memory or a thread, `owner` has closed it here.
        }
    }

    bool renew(std::string const& path)
    {
        if (events_ < 0)
            events_ = ::inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
        struct statfs volume {};
        return events_ >= 0 && ::inotify_add_watch(events_, path.c_str(), IN_MODIFY) >= 0 &&
               ::statfs(path.c_str(), &volume) == 0 &&
               is_local(static_cast<std::uint32_t>(volume.f_type));
    }
    void drain()
    {
        std::array<char, 256> unused{};
        while (events_ >= 0 && ::read(events_, unused.data(), unused.size()) == 256) {
        }
    }
    template <class F>
    void wait(F f)
    {
        if (events_ < 0)
            return;
        if (!waiter_)
            waiter_.emplace(executor_, executor_, events_);
        if (auto* const w = waiter_->get(); w && w->is_open())
            w->async_wait(borrowed::wait_read, [f = std::move(f)](error_code ec) {
                if (!ec)
                    f();
            });
    }
    void cancel()
    {
        error_code ignored;
        if (auto* const w = waiter_ ? waiter_->get() : nullptr)
            w->cancel(ignored);
    }

private:
    // It depends on World, so that Asio's classes are instantiated only with this one.
    using executor_type = typename executor_of_world<World>::type;

    // A file job may still use the descriptor while the context shuts down, so Asio must not close it.
    struct borrowed : asio::posix::basic_stream_descriptor<executor_type> {
        borrowed(asio::any_io_executor const& executor, int descriptor)
            : asio::posix::basic_stream_descriptor<executor_type>(executor)
        {
            error_code ignored; // The reader's timer still ends its waits.
            this->assign(descriptor, ignored);
        }
        ~borrowed() { this->release(); }
    };

    // Other hosts write to a network file system without an event here, so unknown ones are polled.
    static bool is_local(std::uint32_t type) noexcept
    {
        constexpr std::uint32_t ext4 = 0xef53, xfs = 0x58465342, btrfs = 0x9123683e,
                                f2fs = 0xf2f52010, zfs = 0x2fc12fc1, tmpfs = 0x01021994,
                                overlay = 0x794c7630;
        return type == ext4 || type == xfs || type == btrfs || type == f2fs || type == zfs ||
               type == tmpfs || type == overlay;
    }

    asio::any_io_executor executor_;
    attached<bool> context_{executor_, true}; // Empty once no file job can run.
    int events_ = -1;
    std::optional<attached<borrowed>> waiter_;
};

#endif

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
