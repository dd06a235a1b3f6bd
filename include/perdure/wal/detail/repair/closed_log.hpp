// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_REPAIR_CLOSED_LOG_HPP
#define PERDURE_WAL_DETAIL_REPAIR_CLOSED_LOG_HPP

#include <perdure/wal/detail/format/group_packing.hpp>
#include <perdure/wal/detail/read/log_reader.hpp>
#include <perdure/wal/detail/recover/opening.hpp>
#include <perdure/wal/detail/write/log_files.hpp>
#include <perdure/wal/options.hpp>
#include <perdure/world/files.hpp>

#include <boost/system/errc.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <type_traits>

// Prepares a copy of a log before it is opened: makes it begin where the other log begins, and end
// where the two diverge.

namespace perdure::detail {

/// The source of records for write_opening.
template <class Records>
struct given_records {
    Records& records;
    position next;
    std::uint32_t record_bytes_max;
    void for_each_rewritten(auto&& record, auto&& gap, error_code& ec)
    {
        bool is_too_large = false; // Not in `ec`, which `records` may clear.
        records(
            [&](std::span<std::byte const> bytes, position at = 0) {
                is_too_large = is_too_large || bytes.size() > record_bytes_max;
                if (is_too_large)
                    return;
                if (at > next)
                    gap(position_range{next, at - 1});
                next = (std::max)(next, at);
                record(next++, bytes);
            },
            ec);
        if (is_too_large)
            ec = errc::record_too_large;
    }
};

/** Creates a log whose first record has position `first`. options.directory must not contain a log
 *  yet.
 *
 *  `records(add, ec)` calls `add(std::span<std::byte const>)` for each record, in order; they are
 *  kept in one segment. If a gap precedes a record, pass its position as a second argument. The log
 *  appears complete and closed, or not at all. A file job: it blocks.
 *
 *  @param id    the id of the original log, so that snapshots fit both
 *  @param salt  drawn at random
 *  @par Errors  record_too_large for a record above options.record_bytes_max; file_exists,
 *               wrong_key, no_space, or the system's.
 */
template <world_file_operations Files, class Records>
void write_log(Files& files, wal_options const& options, wal_format::log_id id, position first,
               std::uint64_t salt, Records&& records, error_code& ec)
{
    detail::given_records<std::remove_reference_t<Records>> all{records, first,
                                                                options.record_bytes_max};
    auto header = detail::header_for(options, id, 0, {.salt = salt});
    header.optional_flags |= wal_format::born_linked;
    if (detail::lacks_key(header)) {
        ec = errc::wrong_key;
        return;
    }
    recovered_log log;
    log.front = first;
    log.next_link.last = first - 1;

    auto const path = segment_path(options.directory, 1);
    auto const draft = segment_path(options.directory, 1, wal_format::unfinished_suffix);
    files.create_directories(options.directory, ec);
    if (ec)
        return;
    for (auto const& entry : files.list(options.directory, ec))
        if (wal_format::segment_sequence(entry.name))
            ec = make_error_code(boost::system::errc::file_exists);
    if (ec)
        return;
    error_code ignored;
    files.remove(draft, ignored);
    auto file = files.open(draft, open_mode::create_new, ec);
    if (ec)
        return;
    group_packer packer(options.packing);
    std::uint64_t at = wal_format::page_bytes;
    error_code failed;
    auto const append = [&](std::span<std::byte const> bytes) {
        if (!failed)
            file.write_at(at, bytes, failed);
        at += bytes.size();
    };
    auto const made = write_opening(all, log, header, 0, packer, append, ec);
    if (!ec) {
        append(detail::footer_of(made, made.positions.last, 0, first, 0));
        ec = failed;
    }
    // A shorter file must have a footer. So the loss of its end cannot pass for a torn write.
    header.allocated_bytes = at + 8;
    std::array<std::byte, wal_format::page_bytes> page;
    encode(header, page);
    if (!ec)
        file.write_at(0, page, ec);
    if (!ec)
        file.sync(sync_mode::all, ec);
    if (!ec)
        files.rename(draft, path, rename_mode::no_replace, ec);
    if (!ec)
        files.sync_directory(options.directory, ec);
    if (ec)
        files.remove(draft, ignored);
}

/// Reads all records of a log that write_log() has made. Fails unless they are `written`.
template <class Files>
void read_back(Files& files, wal_options const& options, position_range written, error_code& ec)
{
    directory_source<Files> source(files, options.directory);
    source.list(ec);
    if (ec)
        return;
    auto const log = log_recovery(source, {.packing = options.packing, .type = options.type}).run();
    ec = log.error;
    auto next = written.first;
    for (log_reader reader(log.readable, next, options.packing); !ec && reader.advance(source, ec);)
        reader.visit(
            [&](position at, std::span<std::byte const>) { next += at == next ? 1U : 0U; });
    if (!ec && (log.report.outcome != recovery_outcome::clean || next != written.last + 1))
        ec = errc::checksum_mismatch;
}

/// Opens the log through `disk`, and returns its current state.
template <class Files>
opened_log open_to_cut(Files& files, log_files<Files>& disk, wal_options const& options,
                       std::uint64_t salt, error_code& ec)
{
    auto log = disk.open(files, options, {{salt, ~salt}, salt + 1}, 0, ec);
    if (!ec && log.lacks != 0)
        ec = errc::no_space;
    return log;
}

template <class Files>
void copy_end(Files& files, wal_options const& options, opened_log const& log, position from,
              std::string const& to, std::uint64_t salt, error_code& ec)
{
    auto copy = options;
    copy.directory = to;
    // The records may have been written with a higher limit. The newest segment has the highest one.
    copy.record_bytes_max =
        (std::max)(copy.record_bytes_max, log.chain.back().header.record_bytes_max);
    write_log(
        files, copy, log.log, from, salt,
        [&](auto&& add, error_code& failed) {
            directory_source<Files> source(files, options.directory);
            log_reader reader(log.chain, from, options.packing);
            while (reader.advance(source, failed))
                reader.visit(
                    [&](position at, std::span<std::byte const> bytes) { add(bytes, at); });
        },
        ec);
    if (ec == boost::system::errc::file_exists)
        ec = {}; // An earlier call made the copy, and crashed before the next step.
}

/** Copies the records from `from` on to a log of their own in the directory `to`, under their positions. If there is one, it stays.
 *
 *  The log must not be open. A file job: it blocks.
 *
 *  @param salt  drawn at random
 *  @returns     the positions that were copied: those that the log still has. If there are none,
 *               nothing is written.
 *  @par Errors  those of opening, reading and writing.
 */
template <world_file_operations Files>
position_range copy_log_end(Files& files, wal_options const& options, position from,
                            std::string const& to, std::uint64_t salt, error_code& ec)
{
    detail::log_files<Files> disk(options.directory, options.packing);
    auto const log = detail::open_to_cut(files, disk, options, salt, ec);
    if (ec)
        return {};
    position_range const copied{(std::max)(from, log.front), log.chain.back().positions.last};
    if (!copied.empty())
        detail::copy_end(files, options, log, copied.first, to, salt + 2, ec);
    return copied;
}

/** Truncates a closed log after `last`, so that those positions are assigned again. Use it for a
 *  copy that has diverged from another one. basic_wal::async_truncate cuts a log whose readers may
 *  have seen its end.
 *
 *  The removed records are first copied to `aside`, as by copy_log_end. If `aside` is empty, they
 *  are lost. A crash leaves the whole log or the cut one. A file job: it blocks.
 *
 *  @param salt  drawn at random
 *  @returns     the positions that were cut off
 *  @par Errors  position_out_of_range if `last` was trimmed, and the errors of opening, reading and
 *               writing. The log is then unchanged.
 */
template <world_file_operations Files>
position_range cut_log(Files& files, wal_options const& options, position last,
                       std::string const& aside, std::uint64_t salt, error_code& ec)
{
    detail::log_files<Files> disk(options.directory, options.packing);
    auto const log = detail::open_to_cut(files, disk, options, salt, ec);
    if (!ec && last + 1 < log.front)
        ec = errc::position_out_of_range;
    if (ec)
        return {};
    position_range const cut{last + 1, log.chain.back().positions.last};
    if (cut.empty())
        return cut;
    if (!aside.empty())
        detail::copy_end(files, options, log, cut.first, aside, salt + 2, ec);
    if (ec)
        return {};
    auto const& newest = log.chain.back();
    auto const header = detail::header_for(
        options, log.log, 0,
        detail::place_after(newest.header, log.sequence_max + 1, salt + 3, newest.used_bytes));
    detail::cut_plan plan{log.chain, last, last, log.front, header, 0, false};
    disk.truncate(files, plan, ec);
    if (!ec)
        disk.close_unused(files, plan.chain.back(), log.front);
    return cut;
}

} // namespace perdure::detail

#endif
