// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_LOCKED_DIRECTORY_HPP
#define PERDURE_WORLD_DETAIL_LOCKED_DIRECTORY_HPP

#include <perdure/detail/directory_lock.hpp>
#include <perdure/error.hpp>
#include <perdure/world/detail/forks.hpp>
#include <perdure/world/detail/system.hpp>

#include <boost/config.hpp>

#include <array>
#include <atomic>
#include <cerrno>
#include <fcntl.h>
#include <string>

#if defined(__linux__)
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>
#endif

namespace perdure::detail {

#if defined(__linux__) && defined(F_OFD_SETLK)

/* The system's directory_lock: a lock of an open file description on one byte of the directory.
 *
 * flock() would refuse a store in its log's directory, and a program that runs under flock(1) there.
 * A directory allows only shared byte locks, so each holder takes one, and then looks for another.
 *
 * This lock only backs up a lock file, and costs a descriptor. So once a process uses three quarters
 * of its descriptors, a new lock still looks for another holder, and then all locks are released.
 */
class locked_directory {
public:
    locked_directory(std::string const& path, directory_use use, error_code& ec)
        : slot_(free_slot())
    {
        int const descriptor = ::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        if (descriptor < 0) {
            if (errno == EMFILE || errno == ENFILE || errno == ENOMEM)
                ec = {errno, errno_category()};
            return;
        }
        if (call(descriptor, F_OFD_SETLK, F_RDLCK, use) != failed &&
            call(descriptor, F_OFD_GETLK, F_WRLCK, use) == F_RDLCK)
            ec = errc::locked;
        slot_->locked_by = process_id();
        slot_->descriptor = descriptor;
        if (!ec && is_scarce(descriptor))
            for (auto* s = newest().load(); s; s = s->next)
                s->release();
    }
    locked_directory(locked_directory const&) = delete;
    locked_directory& operator=(locked_directory const&) = delete;
    ~locked_directory()
    {
        slot_->release();
        slot_->is_used = false;
    }

private:
    static constexpr int failed = -1;

    // Slots are reused and never freed. So their list needs no mutex, which a forked child could
    // find locked for ever.
    struct slot {
        std::atomic<int> descriptor{-1};
        std::atomic<int> locked_by{0};
        std::atomic<bool> is_used{true};
        slot* next = nullptr;

        void release() noexcept
        {
            int const held = descriptor.exchange(-1);
            if (held < 0)
                return;
            // A forked child has a copy of the descriptor, which would keep the lock.
            if (locked_by == process_id() && forks_under_way() == 0) {
                struct ::flock all = {};
                all.l_type = F_UNLCK;
                ::fcntl(held, F_OFD_SETLK, &all);
            }
            ::close(held);
        }
    };

    BOOST_SYMBOL_VISIBLE static std::atomic<slot*>& newest() noexcept
    {
        static std::atomic<slot*> first{nullptr};
        return first;
    }

    static slot* free_slot()
    {
        for (auto* s = newest().load(); s; s = s->next)
            if (!s->is_used.exchange(true))
                return s;
        auto* const made = new slot;
        while (!newest().compare_exchange_weak(made->next, made)) {
        }
        return made;
    }

    // The system gives out the lowest free descriptor, so all lower ones are in use.
    static bool is_scarce(int descriptor) noexcept
    {
        rlimit limit{};
        return ::getrlimit(RLIMIT_NOFILE, &limit) == 0 &&
               static_cast<rlim_t>(descriptor) >= limit.rlim_cur / 4 * 3;
    }

    // Returns the type of lock that the system reports.
    static int call(int descriptor, int command, short type, directory_use use) noexcept
    {
        struct ::flock byte = {};
        byte.l_type = type;
        byte.l_whence = SEEK_SET;
        byte.l_start = static_cast<file_offset>(use);
        byte.l_len = 1;
        return ::fcntl(descriptor, command, &byte) == 0 ? byte.l_type : failed;
    }

    slot* slot_;
};

#else

/// Other systems have only the lock file.
struct locked_directory {
    locked_directory(std::string const&, directory_use, error_code&) {}
};

#endif

/// The system's directory_identity: the kernel's random boot id, the device and the inode. A device's
/// number is given out again only after an unmount, which no process in that directory outlives.
inline std::string kernel_identity_of([[maybe_unused]] std::string const& path)
{
#if defined(__linux__)
    std::array<char, 36> boot{};
    int const file = ::open("/proc/sys/kernel/random/boot_id", O_RDONLY | O_CLOEXEC);
    if (file < 0)
        return {};
    bool const is_read =
        ::read(file, boot.data(), boot.size()) == static_cast<::ssize_t>(boot.size());
    ::close(file);
    if (struct ::stat found = {}; is_read && ::stat(path.c_str(), &found) == 0)
        return std::string(boot.data(), boot.size()) + ':' + std::to_string(found.st_dev) + ':' +
               std::to_string(found.st_ino);
#endif
    return {};
}

} // namespace perdure::detail

#endif
