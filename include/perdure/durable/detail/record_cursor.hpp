// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_RECORD_CURSOR_HPP
#define PERDURE_DURABLE_DETAIL_RECORD_CURSOR_HPP

#include <perdure/error.hpp>
#include <perdure/wal/basic_wal.hpp>
#include <perdure/wal/detail/directory_source.hpp>
#include <perdure/wal/detail/earlier_damage.hpp>
#include <perdure/wal/detail/log_directories.hpp>
#include <perdure/wal/detail/log_view.hpp>
#include <perdure/wal/log_reader.hpp>
#include <perdure/wal/position.hpp>
#include <perdure/world/any_world.hpp>

#include <utility>

namespace perdure::detail {

/* Reads the durable records of an open log, one piece in each file job, so that the log's writes do
 * not wait long. The first pieces may have no records, because reading begins at a segment's start.
 *
 * It holds nothing, so the log may be trimmed, closed or destroyed meanwhile.
 */
class record_cursor {
public:
    record_cursor(basic_wal<any_world> const& log, position from)
        : reader_({}, from, view_of(log).packing()), directories_(view_of(log).directories())
    {
    }

    /// Call it on the loop before each read(), to include the records that were added since.
    void refresh(basic_wal<any_world> const& log)
    {
        auto const view = view_of(log);
        auto const next = reader_.next_position();
        directories_ = view.directories();
        if (auto chain = view.durable_chain(next); !chain.empty() && !reader_.extend(chain))
            reader_ = log_reader(std::move(chain), next, view.packing());
    }

    /// Calls `visit(position, bytes)` for the records of the next piece.
    /// @param ec  position_out_of_range at the end of the log, or see log_reader::advance
    template <class F>
    void read(any_files& files, F const& visit, error_code& ec)
    {
        directory_source source(files, directories_);
        if (earlier_damage::advance(reader_, source, ec))
            reader_.visit(visit);
        else if (!ec)
            ec = errc::position_out_of_range;
    }

private:
    static log_view<any_world> view_of(basic_wal<any_world> const& log)
    {
        return {*log_access::engine(log)};
    }

    log_reader reader_;
    log_directories directories_;
};

} // namespace perdure::detail

#endif
