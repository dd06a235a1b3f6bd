// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_STORE_PROCESS_MEMORY_HPP
#define PERDURE_SNAPSHOT_DETAIL_STORE_PROCESS_MEMORY_HPP

#include <perdure/error.hpp>
#include <perdure/world/files.hpp>

#include <algorithm>
#include <charconv>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <system_error>

#if defined(__GLIBC__)
#include <malloc.h>
#endif

namespace perdure::detail {

/// Gives freed memory back to the system. glibc would keep it for the thread that has used it.
inline void return_free_memory() noexcept
{
#if defined(__GLIBC__)
    ::malloc_trim(0);
#endif
}

/// The memory of this process, from the files of Linux: see proc(5) and cgroups(7). It blocks.
/// A figure whose file is missing counts as unlimited.
template <class Files>
class process_memory {
public:
    explicit process_memory(Files& files) : files_(files)
    {
        auto const status = read("/proc/self/status"), limits = read("/proc/self/limits");
        if (auto const resident = number(status, "\nRssAnon:"))
            used_ = *resident + number(status, "\nVmSwap:").value_or(0);
        auto const mapped = number(status, "\nVmSize:").value_or(0),
                   data = number(status, "\nVmData:").value_or(0);
        limit(number(limits, "\nMax address space"), mapped, mapped);
        limit(number(limits, "\nMax data size"), data, data);
        limit(number(read("/proc/meminfo"), "\nMemAvailable:"), 0, used_);
        auto const groups = read("/proc/self/cgroup");
        limit_by_cgroup("/sys/fs/cgroup", line(groups, "\n0::"), "/memory.max", "/memory.current",
                        "\n");
        limit_by_cgroup("/sys/fs/cgroup/memory", line(groups, ":memory:"), "/memory.limit_in_bytes",
                        "/memory.usage_in_bytes", "\ntotal_");
    }

    /// The bytes of its heap and stacks.
    std::uint64_t used() const noexcept { return used_; }
    /// The bytes that it can take before it reaches a limit.
    std::uint64_t available() const noexcept { return available_; }
    /// Whether each limit leaves room for all that it has once more, and a margin.
    bool can_double() const noexcept { return can_double_; }

private:
    /// Each line of the result follows a line break. These files report no size.
    std::string read(std::string const& path) const
    {
        error_code ec;
        std::string text(8192, '\0');
        auto file = files_.open(path, open_mode::read, ec);
        text.resize(ec ? 0 : file.read_at(0, std::as_writable_bytes(std::span(text)), ec));
        return ec ? std::string() : '\n' + text;
    }

    /// The rest of the line after `label`; empty if there is none.
    static std::string_view line(std::string_view text, std::string_view label)
    {
        auto const at = text.find(label);
        text.remove_prefix(at == text.npos ? text.size() : at + label.size());
        return text.substr(0, text.find('\n'));
    }

    /// In bytes. Nothing for "max" and "unlimited".
    static std::optional<std::uint64_t> number(std::string_view text, std::string_view label = "\n")
    {
        text = line(text, label);
        text.remove_prefix((std::min)(text.find_first_not_of(" \t"), text.size()));
        std::uint64_t n = 0;
        if (std::from_chars(text.data(), text.data() + text.size(), n).ec != std::errc())
            return std::nullopt;
        return text.ends_with(" kB") ? n * 1024 : n;
    }

    /// @param own  the size of this process, as that limit counts it
    void limit(std::optional<std::uint64_t> most, std::uint64_t taken, std::uint64_t own) noexcept
    {
        if (!most)
            return;
        auto const room = *most - (std::min)(*most, taken);
        available_ = (std::min)(available_, room);
        can_double_ = can_double_ && own <= room - room / 8;
    }

    /// The limits of all parents count too. A container may see its own group as the root.
    void limit_by_cgroup(std::string const& root, std::string_view group, char const* most,
                         char const* taken, std::string const& prefix)
    {
        for (auto path = root + std::string(group); path.size() >= root.size();
             path.resize(path.rfind('/'))) {
            auto const stat = read(path + "/memory.stat");
            // The system drops cached files before it kills a process.
            auto const cached = number(stat, prefix + "active_file ").value_or(0) +
                                number(stat, prefix + "inactive_file ").value_or(0);
            auto const all = number(read(path + taken)).value_or(0);
            limit(number(read(path + most)), all - (std::min)(all, cached), used_);
        }
    }

    Files& files_;
    std::uint64_t used_ = UINT64_MAX, available_ = UINT64_MAX;
    bool can_double_ = true;
};

} // namespace perdure::detail

#endif
