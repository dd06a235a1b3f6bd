// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_WRITE_UNPROVEN_END_HPP
#define PERDURE_WAL_DETAIL_WRITE_UNPROVEN_END_HPP

#include <perdure/error.hpp>
#include <perdure/wal/detail/read/backward_reader.hpp>
#include <perdure/wal/detail/read/log_reader.hpp>
#include <perdure/wal/detail/recover/recovered_log.hpp>
#include <perdure/wal/detail/write/log_writing.hpp>

#include <boost/system/errc.hpp>

#include <cstdint>

namespace perdure::detail {

/* The groups that an opening has not written again: not yet, or because the log is read-only or full.
 *
 * After a failed sync, only the system's cache may hold them. If they vanish, nothing proves that
 * they were acknowledged, so a replay asks for another opening, which judges the end anew.
 */
class unproven_end {
public:
    explicit unproven_end(log_writing const& log)
    {
        if (!log.is_begun())
            begin_at(log.active(), log.durable_end());
    }
    /// Between the two steps of an opening.
    explicit unproven_end(recovered_log const& log)
    {
        if (!log.readable.empty())
            begin_at(log.readable.back(), log.proven);
    }

    /// Corrects `ec`, the result of the reader's last advance(), if that failed in these groups.
    void judge(log_reader const& r, error_code& ec) const
    {
        if (may_have_vanished(ec, r.damage()) && r.chain_[r.at_].header.sequence == sequence_ &&
            r.scanner_->offset() >= offset_)
            ec = make_error_code(boost::system::errc::resource_unavailable_try_again);
    }
    void judge(backward_reader const& r, error_code& ec) const
    {
        if (may_have_vanished(ec, r.damage()) && r.chain_.back().header.sequence == sequence_ &&
            r.end_ > offset_)
            ec = make_error_code(boost::system::errc::resource_unavailable_try_again);
    }

private:
    // A group that cannot be unpacked has the right checksum, so the next opening accepts it again.
    static bool may_have_vanished(error_code const& ec, wal_damage damage)
    {
        return ec == errc::acknowledged_data_lost && damage != wal_damage::packed;
    }
    void begin_at(chain_segment const& newest, log_mark const& proven)
    {
        if (proven.offset >= newest.used_bytes)
            return;
        sequence_ = newest.header.sequence;
        offset_ = proven.offset;
    }

    std::uint64_t sequence_ = 0; // No segment has this number.
    std::uint64_t offset_ = 0;
};

} // namespace perdure::detail

#endif
