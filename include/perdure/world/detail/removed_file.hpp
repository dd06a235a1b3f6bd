// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_REMOVED_FILE_HPP
#define PERDURE_WORLD_DETAIL_REMOVED_FILE_HPP

#if defined(__linux__)

#include <algorithm>
#include <cstdint>
#include <fcntl.h>
#include <string>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/syscall.h>
#include <unistd.h>
#include <utility>

namespace perdure::detail {

/// Holds a file beyond its removal, so that its space can be freed in parts. The destructor leaves
/// the rest to the system, which frees it when the last user has closed the file.
class removed_file {
public:
    removed_file() = default;
    /// Call it before the unlink. Holds nothing if it fails, or if descriptors are scarce.
    removed_file(std::string const& path, std::uint64_t size)
        : descriptor_(::open(path.c_str(), O_WRONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK)),
          size_(size)
    {
        rlimit limit{};
        ::getrlimit(RLIMIT_NOFILE, &limit);
        if (is_open() && static_cast<rlim_t>(descriptor_) >= limit.rlim_cur / 2)
            ::close(std::exchange(descriptor_, -1));
    }
    removed_file(removed_file&& other) noexcept { *this = std::move(other); }
    removed_file& operator=(removed_file&& other) noexcept
    {
        std::swap(descriptor_, other.descriptor_);
        std::swap(size_, other.size_);
        return *this;
    }
    ~removed_file()
    {
        if (is_open())
            ::close(descriptor_);
    }

    bool is_open() const noexcept { return descriptor_ >= 0; }
    std::uint64_t size() const noexcept { return size_; }
    /// The free bytes of its volume; 0 if they are unknown.
    std::uint64_t free_space() const noexcept
    {
        struct statfs volume {};
        ::fstatfs(descriptor_, &volume);
        return std::uint64_t{volume.f_bavail} * static_cast<std::uint64_t>(volume.f_bsize);
    }

    /// Frees the last bytes. Returns false without proof that nobody else uses the file.
    /// Precondition: the removal is durable, and this thread blocks SIGIO until it ends.
    bool shorten(std::uint64_t bytes) noexcept
    {
        struct stat file {};
        if (::fstat(descriptor_, &file) != 0 || file.st_nlink != 0 || !take_lease())
            return false;
        size_ -= (std::min)(size_, bytes);
        bool const shortened = ::ftruncate(descriptor_, static_cast<off_t>(size_)) == 0;
        ::fcntl(descriptor_, F_SETLEASE, F_UNLCK);
        return shortened;
    }

private:
    // Linux refuses a write lease if any process has opened or mapped the file too. An opening
    // during the lease raises SIGIO, which would end the process unless this thread is its target.
    bool take_lease() const noexcept
    {
        f_owner_ex const owner{F_OWNER_TID, static_cast<pid_t>(::syscall(SYS_gettid))};
        return ::fcntl(descriptor_, F_SETOWN_EX, &owner) == 0 &&
               ::fcntl(descriptor_, F_SETLEASE, F_WRLCK) == 0;
    }

    int descriptor_ = -1;
    std::uint64_t size_ = 0;
};

} // namespace perdure::detail

#endif

#endif
