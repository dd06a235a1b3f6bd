// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_LOG_DAMAGED_TAIL_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_LOG_DAMAGED_TAIL_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/bytes/crc32c.hpp>
#include <perdure/detail/fields.hpp>
#include <perdure/error.hpp>
#include <perdure/wal/detail/format/layout.hpp>
#include <perdure/wal/recovery_report.hpp>
#include <perdure/world/detail/small_file.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

// The files in which a member remembers that its log has dropped a damaged tail.
namespace perdure::detail {

using perdure::tail_damage;

/// Whether an opening has found the last positions lost, which the replay sees as a gap.
inline bool ends_with_gap(recovery_report const& found)
{
    return !found.lost.empty() && found.lost.back().last == found.recovered.last;
}

/// Finds the losses at the end of a log that the replay cannot see.
inline tail_damage examine_tail(recovery_report const& found)
{
    if (found.outcome == recovery_outcome::torn_tail)
        return found.tail;
    if (found.end_reason == wal_damage::none || ends_with_gap(found))
        return tail_damage::none;
    return found.end_segment.empty() ? tail_damage::unknown : found.tail;
}

/// The name of the file that records a damaged tail.
inline constexpr char damaged_tail_name[] = "damaged-tail";

/// The contents of that file.
inline std::vector<std::byte> damaged_tail_note(std::uint64_t disk, std::uint32_t boot,
                                                tail_damage damage = tail_damage::unknown)
{
    auto note = encode_fields(disk, boot);
    if (damage == tail_damage::one_write)
        note.push_back(std::byte{1});
    return note;
}

/** The damage that this opening has found, or an earlier one if the member has written
 *  nothing since. Run it before the log cuts the tail off, because it records the finding in the
 *  file `damaged-tail`.
 *
 *  @param disk, boot  of the last intact record. The next start changes one of them, which makes
 *                     the file obsolete.
 *  @param is_known    A shared log has found one, or the manifest proves a loss.
 */
template <class Files>
tail_damage note_damaged_tail(Files& files, std::string const& directory,
                              recovery_report const& found, std::uint64_t disk, std::uint32_t boot,
                              bool is_known, error_code& ec)
{
    std::string const name = damaged_tail_name;
    auto const note = read_small_file(files, directory + '/' + name, ec);
    if (ec == boost::system::errc::no_such_file_or_directory)
        ec = {};
    if (ec)
        return tail_damage::none;
    if (note == damaged_tail_note(disk, boot))
        return tail_damage::unknown;
    auto const damage = is_known ? tail_damage::unknown : examine_tail(found);
    if (damage != tail_damage::unknown &&
        note == damaged_tail_note(disk, boot, tail_damage::one_write))
        return tail_damage::one_write;
    if (damage != tail_damage::none)
        write_small_file(files, directory, name, damaged_tail_note(disk, boot, damage), ec);
    return damage;
}

/** The file `damaged-at` of a shared log: the position at which it last dropped a damaged tail.
 *
 *  Any stream may have lost records there, and its member may open much later. So the file stays,
 *  and stream_index works out which members have yet to note it in their own directories.
 */
struct shared_tail_note {
    static constexpr char const* name = "damaged-at";

    position at = 0; ///< 0: there is no such file.
    bool is_saved = true;

    /// @param next  the position after the log's last record
    template <class Files>
    static shared_tail_note find(Files& files, std::string const& directory,
                                 recovery_report const& found, position next, error_code& ec)
    {
        if (examine_tail(found) != tail_damage::none)
            return {next, false};
        auto const bytes = read_small_file(files, directory + '/' + name, ec);
        if (ec == boost::system::errc::no_such_file_or_directory) {
            ec = {};
            return {};
        }
        shared_tail_note const stored{byte_reader(bytes).u64()};
        // A power cut may have taken records that were read when the file was written.
        return bytes == stored.encoded() && stored.at <= next ? stored
                                                              : shared_tail_note{next, false};
    }

    /// Run it before the log cuts the tail off.
    template <class Files>
    void save(Files& files, std::string const& directory, error_code& ec) const
    {
        if (!is_saved)
            write_small_file(files, directory, name, encoded(), ec);
        else if (at != 0) // A process that was killed may not have synced its name.
            files.sync_directory(directory, ec);
    }

    std::vector<std::byte> encoded() const { return encode_fields(at, crc32c(encode_fields(at))); }
};

} // namespace perdure::detail

#endif
