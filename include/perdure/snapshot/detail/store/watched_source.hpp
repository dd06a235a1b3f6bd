// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_STORE_WATCHED_SOURCE_HPP
#define PERDURE_SNAPSHOT_DETAIL_STORE_WATCHED_SOURCE_HPP

#include <perdure/snapshot/archive_io.hpp>
#include <perdure/snapshot/detail/store/process_memory.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <new>
#include <span>
#include <string_view>

namespace perdure::detail {

/* A source that throws std::bad_alloc before its reader uses up the memory of the process.
 *
 * The encoded size does not bound a state's memory: an empty std::deque takes 80 times its bytes.
 * Waiting for an allocation to fail is too late, because it may be that of another thread, and a
 * container's limit kills the process instead. So this source measures between short segments.
 */
template <class Files>
class watched_source final : public byte_source {
public:
    /// @param reserve  the bytes of memory that must stay available
    watched_source(byte_source& source, Files& files, std::uint64_t reserve)
        : source_(source), files_(files), reserve_(reserve), size_(source.rest())
    {
    }

    std::span<std::byte const> next() override
    {
        // A string or an array gets its memory at once, and may be as long as all the rest.
        has_stopped_ = has_stopped_ || process_memory(files_).available() < reserve_ + rest();
        if (has_stopped_)
            throw std::bad_alloc();
        if (held_.empty())
            held_ = source_.next();
        // Early steps are short, because nothing is known yet about the memory that a byte takes.
        auto const step = std::clamp<std::uint64_t>((size_ - rest()) / 8, 256, 65'536);
        auto const segment = held_.first((std::min)(held_.size(), static_cast<std::size_t>(step)));
        held_ = held_.subspan(segment.size());
        return segment;
    }
    std::uint64_t rest() const override { return source_.rest() + held_.size(); }
    void failed(std::string_view where) override { source_.failed(where); }

    /// Whether it has thrown for lack of memory. The reader may have caught that.
    bool has_stopped() const noexcept { return has_stopped_; }

private:
    byte_source& source_;
    Files& files_;
    std::uint64_t reserve_, size_;
    std::span<std::byte const> held_; ///< The rest of the last segment of `source_`.
    bool has_stopped_ = false;
};

} // namespace perdure::detail

#endif
