// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_CALLER_DIRECTORY_HPP
#define PERDURE_WORLD_DETAIL_CALLER_DIRECTORY_HPP

#include <perdure/world/detail/system.hpp>

#include <string>
#include <utility>

namespace perdure::detail {

/// While a queued call starts, relative paths mean what they meant when the program made that call.
/// A daemon may call async_open, change its working directory, and only then run the loop.
class caller_directory {
public:
    /// The working directory, for the constructor.
    static std::string current() { return absolute_file("."); }

    /// `directory` must outlive this object.
    explicit caller_directory(std::string const& directory) noexcept
        : outer_(std::exchange(of_thread_, &directory))
    {
    }
    caller_directory(caller_directory const&) = delete;
    caller_directory& operator=(caller_directory const&) = delete;
    ~caller_directory() { of_thread_ = outer_; }

    // Clang 16 may keep a thread's variable if this is inlined into a coroutine.
    [[gnu::noinline]] static std::string absolute(std::string const& path)
    {
        bool const has_moved = of_thread_ && is_relative(path) && *of_thread_ != current();
        return absolute_file(has_moved ? *of_thread_ + '/' + path : path);
    }

private:
    static bool is_relative(std::string const& path) noexcept
    {
#if defined(_WIN32)
        if (path.starts_with('\\') || path.find(':') == 1)
            return false;
#endif
        return !path.empty() && path.front() != '/';
    }

    inline static thread_local std::string const* of_thread_ = nullptr;
    std::string const* outer_;
};

} // namespace perdure::detail

#endif
