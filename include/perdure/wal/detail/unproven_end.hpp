// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_UNPROVEN_END_HPP
#define PERDURE_WAL_DETAIL_UNPROVEN_END_HPP

#include <perdure/error.hpp>
#include <perdure/wal/backward_reader.hpp>
#include <perdure/wal/detail/log_writing.hpp>
#include <perdure/wal/log_reader.hpp>

#include <boost/system/errc.hpp>

#include <cstdint>

namespace perdure::detail {

/* The groups that a read-only or full log could not write again when it was opened.
 *
 * After a failed sync, only the system's cache may hold them. If they vanish, nothing proves that
 * they were acknowledged, so a replay asks for another opening, which judges the end anew.
 */
class unproven_end {
public:
    explicit unproven_end(log_writing const& log)
    {
        if (log.is_begun() || log.durable_end().offset >= log.active().used_bytes)
            return;
        sequence_ = log.active().header.sequence;
        offset_ = log.durable_end().offset;
    }

    /// Corrects `ec`, the result of the reader's last advance(), if that failed in these groups.
    void judge(log_reader const& r, error_code& ec) const
    {
        if (ec == errc::acknowledged_data_lost && r.chain_[r.at_].header.sequence == sequence_ &&
            r.scanner_->offset() >= offset_)
            ec = make_error_code(boost::system::errc::resource_unavailable_try_again);
    }
    void judge(backward_reader const& r, error_code& ec) const
    {
        if (ec == errc::acknowledged_data_lost && r.chain_.back().header.sequence == sequence_ &&
            r.end_ > offset_)
            ec = make_error_code(boost::system::errc::resource_unavailable_try_again);
    }

private:
    std::uint64_t sequence_ = 0; // No segment has this number.
    std::uint64_t offset_ = 0;
};

} // namespace perdure::detail

#endif
