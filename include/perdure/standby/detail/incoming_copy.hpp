// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_DETAIL_INCOMING_COPY_HPP
#define PERDURE_STANDBY_DETAIL_INCOMING_COPY_HPP

#include <perdure/replicated/detail/link/part_window.hpp>
#include <perdure/standby/detail/message.hpp>
#include <perdure/time.hpp>
#include <perdure/wal/position.hpp>

#include <boost/assert.hpp>

#include <cstddef>
#include <cstdint>
#include <optional>

namespace perdure::detail {

/// Puts the parts of the primary's snapshot in order, and decides which ones to request.
class incoming_copy {
public:
    enum class verdict : std::uint8_t {
        write,
        skip,    ///< A duplicate, or a part after a lost one.
        restart, ///< The primary has begun again with another snapshot.
    };

    /// Call it until it returns nothing.
    std::optional<standby_format::copy_ask> next_request(time_point now)
    {
        auto const offset = has_snapshot_ ? std::nullopt : window_.next_request(now);
        return offset ? std::optional(request(*offset, now)) : std::nullopt;
    }
    /// The request that finds out whether a silent primary has lost the earlier ones.
    standby_format::copy_ask probe(time_point now) { return request(window_.probe(now), now); }
    void on_reconnected() noexcept { window_.on_reconnected(); }

    verdict take(standby_format::copy_part const& m, time_point now)
    {
        BOOST_ASSERT(!has_snapshot_);
        waits_since_ = now;
        if (m.file != file_)
            return verdict::skip;
        if (m.offset != window_.received())
            window_.on_answer(m.offset, now);
        // A malformed part is no answer, because an immediate request would only get it again.
        if (m.offset != window_.received() || m.offset > m.size ||
            m.bytes.size() > m.size - m.offset || (m.bytes.empty() && m.size != 0))
            return verdict::skip;
        bool const begins_file = m.offset == 0, begins_all = begins_file && m.file == 0;
        if ((!begins_all && m.from != from_) || (!begins_file && m.snapshot != snapshot_))
            return verdict::restart;
        snapshot_ = m.snapshot;
        from_ = m.from;
        whole_ = m.whole;
        window_.on_answer(m.offset, now);
        window_.advance(m.bytes.size(), m.size, now);
        if (window_.received() == m.size) {
            has_snapshot_ = ++file_ == m.files;
            window_.begin_next_file();
        }
        return verdict::write;
    }

    /// Whether all parts have come.
    bool has_snapshot() const noexcept { return has_snapshot_; }
    /// The first record after the snapshot.
    position from() const noexcept { return from_; }
    /// Whether the snapshot and the records up to `last` make a consistent state.
    bool is_whole(position last) const noexcept { return has_snapshot_ && last >= whole_; }

    /// The time of the last request or answer.
    time_point waits_since() const noexcept { return waits_since_; }

private:
    /// A primary may drop further requests: see primary_core::queued_parts_max.
    static constexpr std::size_t parts_max = 5;

    standby_format::copy_ask request(std::uint64_t offset, time_point now)
    {
        waits_since_ = now;
        return {.file = file_, .offset = offset};
    }

    std::uint32_t file_ = 0; ///< The file that the window is in.
    part_window window_{standby_format::copy_part::bytes_max, parts_max};
    time_point waits_since_{};
    std::uint64_t snapshot_ = 0;
    bool has_snapshot_ = false;
    position from_ = 1, whole_ = 0;
};

} // namespace perdure::detail

#endif
