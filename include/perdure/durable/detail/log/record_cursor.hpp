// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_LOG_RECORD_CURSOR_HPP
#define PERDURE_DURABLE_DETAIL_LOG_RECORD_CURSOR_HPP

#include <perdure/durable/detail/log/command_reader.hpp>
#include <perdure/error.hpp>
#include <perdure/wal/basic_wal.hpp>
#include <perdure/wal/detail/format/directory_source.hpp>
#include <perdure/wal/detail/read/earlier_damage.hpp>
#include <perdure/wal/detail/read/log_reader.hpp>
#include <perdure/wal/detail/write/log_view.hpp>
#include <perdure/wal/position.hpp>
#include <perdure/world/detail/any_world.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Reads the durable records of an open log, one piece in each file job, so that the log's writes do
 * not wait long. The first pieces may have no records, because reading begins at a segment's start.
 *
 * Under load, pieces and writes take turns. So a piece is twice as long as the log's growth since
 * the last one, and may span segments. Otherwise the reader would never reach the end.
 *
 * It holds nothing, so the log may be trimmed, closed or destroyed meanwhile.
 */
class record_cursor {
public:
    record_cursor(basic_wal<any_world> const& log, position from)
        : reader_({}, from, view_of(log).packing()), directory_(view_of(log).directory())
    {
    }

    /// Call it on the loop before each read(), to include the records that were added since.
    void refresh(basic_wal<any_world> const& log)
    {
        auto const view = view_of(log);
        auto const next = reader_.next_position();
        directory_ = view.directory();
        auto chain = view.durable_chain(next);
        if (chain.empty())
            return;
        piece_bytes_ = std::clamp(2 * growth_of(chain), piece_bytes_min, piece_bytes_max);
        known_end_ = {chain.back().header.sequence, chain.back().used_bytes};
        if (!reader_.extend(chain))
            reader_ = log_reader(std::move(chain), next, view.packing());
    }

    /// Calls `visit(position, bytes)` for the records of the next piece.
    /// @param ec  position_out_of_range at the end of the log, or see log_reader::advance
    template <class F>
    void read(any_files& files, F const& visit, error_code& ec)
    {
        directory_source source(files, directory_);
        std::uint64_t bytes = 0, unpacked = 0;
        while (bytes < piece_bytes_ && unpacked < piece_bytes_max &&
               earlier_damage::advance(reader_, source, ec)) {
            reader_.visit(visit);
            bytes += wal_format::page_bytes;
            for (auto const& group : reader_.groups()) {
                bytes += group.size();
                unpacked += group.unpacked.size();
            }
        }
        if (!ec && bytes == 0)
            ec = errc::position_out_of_range;
    }

private:
    static constexpr std::uint64_t piece_bytes_min = 256 << 10, piece_bytes_max = 16 << 20;

    struct log_end {
        std::uint64_t sequence = 0, offset = 0;
    };

    /// The bytes that the log has gained since the last refresh().
    std::uint64_t growth_of(std::vector<chain_segment> const& chain) const
    {
        std::uint64_t bytes = 0;
        for (auto const& segment : chain)
            if (known_end_ && segment.header.sequence >= known_end_->sequence)
                bytes += segment.used_bytes;
        return known_end_ ? bytes - (std::min)(bytes, known_end_->offset) : 0;
    }

    static log_view<any_world> view_of(basic_wal<any_world> const& log)
    {
        return {*log_access::engine(log)};
    }

    log_reader reader_;
    std::string directory_;
    std::optional<log_end> known_end_;
    std::uint64_t piece_bytes_ = piece_bytes_min;
};

/// The command_reader of a log whose records are all commands. A state applies only durable ones.
class record_commands final : public command_reader {
public:
    record_commands(basic_wal<any_world> const& log, position from) : log_(log), cursor_(log, from)
    {
    }

    bool prepare(error_code&) override
    {
        cursor_.refresh(log_);
        return true;
    }
    void read(any_files& files, visitor const& visit, error_code& ec) override
    {
        for (int i = 0; i != pieces && !ec; ++i)
            cursor_.read(files, visit, ec);
    }

private:
    /// No write waits for these jobs, but each of them waits for a turn of the busy loop.
    static constexpr int pieces = 16;

    basic_wal<any_world> const& log_;
    record_cursor cursor_;
};

} // namespace perdure::detail

#endif
