// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_INSPECT_SHARED_LOG_HPP
#define PERDURE_TOOLS_INSPECT_SHARED_LOG_HPP

#include "copying.hpp"
#include <perdure/replicated/detail/consensus/log_record.hpp>
#include <perdure/replicated/detail/group/log/damaged_tail.hpp>
#include <perdure/replicated/detail/group/shared_log/shared_log_format.hpp>
#include <perdure/replicated/detail/group/shared_log/stream_index.hpp>
#include <perdure/replicated/detail/group/shared_log/stream_records.hpp>

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace inspect {

/// The log's id, if the header of a segment names it as a shared log.
inline std::optional<perdure::wal_format::log_id> shared_log_id(log_directory source)
{
    error_code ec;
    source.load(ec);
    std::vector<std::byte> page(perdure::wal_format::page_bytes);
    for (auto const& segment : source.segments()) {
        bool is_damaged = false;
        if (source.read(segment.sequence, 0, page, ec) != page.size())
            continue;
        auto const header = perdure::wal_format::decode_header(page, is_damaged, ec);
        if (!ec && header.type() == perdure::detail::shared_log_type)
            return header.log;
    }
    return std::nullopt;
}

/// A member's part of a shared log, as its opening would find it.
struct found_stream {
    perdure::detail::stream_index::stream extent;
    perdure::detail::stream_records records;
};

/// Reads the wanted streams in one pass, by their numbers. Those that the log lacks are left out.
inline std::map<std::uint64_t, found_stream> read_streams(std::string const& log,
                                                          std::set<std::uint64_t> const& wanted,
                                                          perdure::recovery_mode mode,
                                                          copied_log& c)
{
    using namespace perdure::detail;
    log_directory source(log);
    c.source = judge_log(source, mode);
    c.error = c.source.error;
    if (c.error)
        return {};
    files fs;
    auto const note = shared_tail_note::find(fs, log, c.source.report, c.source.last + 1, c.error);
    stream_index index(0);
    index.begin_recovery(c.source.front, note.at);
    std::map<std::uint64_t, found_stream> found;
    auto const again = read_log(
        source, mode,
        [&](position at, std::span<std::byte const> record, std::uint64_t) {
            auto const batch = c.error ? stream_batch() : decode_stream_batch(record, c.error);
            if (c.error)
                return;
            index.recover(at, batch, record.size());
            if (wanted.contains(batch.stream))
                found[batch.stream].records.add(batch);
        },
        [](perdure::position_range) {});
    index.end_recovery(c.source.last + 1);
    for (auto const number : wanted)
        if (auto const* const stream = index.find(number))
            found[number].extent = *stream;
        else
            found.erase(number);
    if (!c.error)
        c.error = again.error;
    return found;
}

inline found_stream read_stream(places const& from, perdure::recovery_mode mode, copied_log& c)
{
    auto found = read_streams(*from.log, {from.binding->stream}, mode, c);
    if (!c.error && found.empty())
        c.error = perdure::errc::acknowledged_data_lost;
    return found.empty() ? found_stream() : std::move(found.begin()->second);
}

/// As entries_of, for a stream.
inline std::optional<log_extent> entries_of(found_stream stream)
{
    perdure::detail::replicated_log entries;
    error_code foreign;
    auto next = stream.extent.first;
    while (!stream.records.empty())
        stream.records.take_oldest([&](position at, std::span<std::byte const> record) {
            if (at < next || foreign)
                return;
            if (std::exchange(next, at + 1) != at)
                entries.replay_gap();
            entries.replay(record, foreign, 0);
        });
    if (foreign || entries.disk() == 0)
        return std::nullopt;
    return log_extent{entries.base() + 1, entries.length() + 1};
}

/// A member that waits because of a damaged tail must also wait as a copy.
inline void copy_damaged_tail_note(state_directory const& from, state_directory const& to,
                                   error_code& ec)
{
    using perdure::detail::damaged_tail_name;
    files fs;
    if (perdure::detail::read_small_file(fs, to.path(damaged_tail_name), ec); !ec)
        return; // The copy has a newer one.
    auto const note = perdure::detail::read_small_file(fs, from.path(damaged_tail_name), ec);
    if (!ec)
        perdure::detail::write_small_file(fs, to.root(), damaged_tail_name, note, ec);
    else if (ec == boost::system::errc::no_such_file_or_directory)
        ec = {};
}

/// As copy_log, for a member of a shared log. The copy is an ordinary log with the same gaps, and
/// the member's directory `root` gets the note of a damaged tail.
inline copied_log copy_stream(places const& from, std::string const& root,
                              perdure::recovery_mode mode)
{
    copied_log c;
    found_stream found;
    for (int attempt = 0; attempt == 0 || (is_gone(c.error) && attempt != attempts_max); ++attempt)
        found = read_stream(from, mode, c);
    auto const to = state_directory(root).log();
    if (!c.error)
        remove_log(to, c.error);
    if (c.error)
        return c;
    c.positions = {found.extent.first, found.extent.next - 1};
    log_writer out(to, c.source.log, c.positions.first, {}, c.error);
    position next = c.positions.first;
    perdure::detail::log_record last;
    while (!found.records.empty())
        found.records.take_oldest([&](position at, std::span<std::byte const> record) {
            if (at < next || c.error)
                return;
            out.record(at, record, 0, c.error);
            next = at + 1;
            if (error_code ignored; found.records.empty())
                last = perdure::detail::decode_log_record(record, ignored);
        });
    if (!c.error && next != found.extent.next)
        out.gap({next, c.positions.last}, c.error);
    if (!c.error)
        out.finish(c.error);
    c.records = out.records();
    if (files fs; !c.error && found.extent.has_damaged_tail)
        perdure::detail::write_small_file(fs, root, perdure::detail::damaged_tail_name,
                                          perdure::detail::damaged_tail_note(last.disk, last.boot),
                                          c.error);
    if (log_directory copy(to); !c.error)
        c.entries = entries_of(from, c.source.log, copy, mode);
    return c;
}

} // namespace inspect

#endif
