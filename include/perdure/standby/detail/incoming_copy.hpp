// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_DETAIL_INCOMING_COPY_HPP
#define PERDURE_STANDBY_DETAIL_INCOMING_COPY_HPP

#include <perdure/standby/detail/message.hpp>
#include <perdure/time.hpp>
#include <perdure/wal/position.hpp>

#include <boost/assert.hpp>

#include <algorithm>
#include <cstdint>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Puts the parts of the primary's snapshot in order, and decides which ones to request.
class incoming_copy {
public:
    enum class verdict : std::uint8_t {
        write,
        skip,    ///< A duplicate, or a part after a lost one.
        restart, ///< The primary has begun again with another snapshot.
    };

    /// Requests the next part, and stops waiting for later ones.
    void ask_again()
    {
        asked_offset_ = offset_;
        requests_.push_back({.file = file_, .offset = offset_});
    }

    verdict take(standby_format::copy_part const& m)
    {
        BOOST_ASSERT(!has_snapshot_);
        if (m.file != file_ || m.offset != offset_ || m.offset > m.size ||
            m.bytes.size() > m.size - m.offset || (m.bytes.empty() && m.size != 0))
            return verdict::skip;
        bool const begins_file = m.offset == 0, begins_all = begins_file && m.file == 0;
        if ((!begins_all && m.from != from_) || (!begins_file && m.snapshot != snapshot_))
            return verdict::restart;
        snapshot_ = m.snapshot;
        from_ = m.from;
        whole_ = m.whole;
        offset_ += m.bytes.size();
        if (offset_ != m.size) {
            ask_ahead(m);
            return verdict::write;
        }
        offset_ = 0;
        has_snapshot_ = ++file_ == m.files;
        if (!has_snapshot_)
            ask_again();
        return verdict::write;
    }

    std::vector<standby_format::copy_ask> take_requests() { return std::exchange(requests_, {}); }

    /// Whether all parts have come.
    bool has_snapshot() const noexcept { return has_snapshot_; }
    /// The first record after the snapshot.
    position from() const noexcept { return from_; }
    /// Whether the snapshot and the records up to `last` make a consistent state.
    bool is_whole(position last) const noexcept { return has_snapshot_ && last >= whole_; }

    time_point waits_since{}; ///< The last request or answer.

private:
    static constexpr std::uint64_t parts_ahead = 4;

    /// Keeps some parts in flight while this one is written.
    void ask_ahead(standby_format::copy_part const& m)
    {
        asked_offset_ = (std::max)(asked_offset_, m.offset);
        while (asked_offset_ + m.bytes.size() < m.size &&
               asked_offset_ < m.offset + parts_ahead * m.bytes.size()) {
            asked_offset_ += m.bytes.size();
            requests_.push_back({.file = file_, .offset = asked_offset_});
        }
    }

    std::uint32_t file_ = 0; ///< With offset_, the part that comes next.
    std::uint64_t offset_ = 0, asked_offset_ = 0;
    std::uint64_t snapshot_ = 0;
    bool has_snapshot_ = false;
    position from_ = 1, whole_ = 0;
    std::vector<standby_format::copy_ask> requests_;
};

} // namespace perdure::detail

#endif
