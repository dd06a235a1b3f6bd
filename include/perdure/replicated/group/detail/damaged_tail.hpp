// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_GROUP_DETAIL_DAMAGED_TAIL_HPP
#define PERDURE_REPLICATED_GROUP_DETAIL_DAMAGED_TAIL_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/bytes/crc32c.hpp>
#include <perdure/detail/fields.hpp>
#include <perdure/error.hpp>
#include <perdure/wal/format.hpp>
#include <perdure/wal/recovery_report.hpp>
#include <perdure/world/detail/small_file.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

/* File jobs that tell a damaged tail of a member's log from a torn one.
 *
 * The log drops both alike, because nothing later proves that they were durable. But a torn write
 * was never acknowledged, while damage may hit a write that was. A crash leaves a sector of the
 * write blank. A full disk may end it at any byte, but then no seal follows. Any other bad frame
 * counts as damaged, and group_beginning.hpp has the consequences. A damaged record that itself
 * fills a sector with zeros cannot be told from a torn one.
 */
namespace perdure::detail {

/// How many writes that may have been acknowledged are lost at the end of a log.
enum class tail_damage : std::uint8_t { none, one_write, unknown };

/// Examines the bad group that begins at `group`. An unfinished write is no damage.
template <class File>
tail_damage examine_group(File& file, std::uint64_t group, error_code& ec)
{
    using namespace wal_format;
    constexpr std::uint64_t sector = 512, seal_reserved = 8;
    auto const size = file.size(ec);
    auto const read = [&](std::uint64_t from, std::uint64_t to) {
        std::vector<std::byte> bytes(static_cast<std::size_t>(to - from));
        if (!ec)
            file.read_at(from, bytes, ec);
        return bytes;
    };
    auto const is_blank = [&](std::uint64_t from, std::uint64_t to) {
        constexpr std::uint64_t piece = 65536;
        for (; from < to && !ec; from += piece)
            if (!std::ranges::all_of(read(from, (std::min)(from + piece, to)),
                                     [](std::byte b) { return b == std::byte{}; }))
                return false;
        return true;
    };
    auto frame = group, end = group;
    bool ends_write = false;
    std::uint64_t zeros = 0; // These end the frame in any case, so their sector proves nothing.
    for (;; frame = end) {
        end = frame + frame_bytes;
        auto const header = decode_frame(read(frame, end).data());
        if (ec || !header)
            break;
        end = frame + header->frame_size();
        if (end > size)
            break;
        ends_write = header->type == frame_type::seal || header->type == frame_type::footer;
        auto const payload = read(frame + frame_bytes, frame + frame_bytes + header->size);
        if (header->type == frame_type::seal)
            zeros = seal_reserved;
        if (header->type == frame_type::seal ||
            (payload_checksum(checksum_kind::crc32c, payload) != header->checksum &&
             payload_checksum(checksum_kind::xxh3, payload) != header->checksum))
            break;
    }
    for (auto at = frame / sector * sector; at < end - zeros && end <= size && !ec; at += sector)
        if (is_blank((std::max)(at, group), at + sector))
            return tail_damage::none;
    if (end > size || (!ends_write && is_blank(end, size)))
        return tail_damage::none;
    // A bad header hides where its write ends. But no other write fits into the size of a seal.
    while (!ec && frame + frame_bytes <= size) {
        auto const header = decode_frame(read(frame, frame + frame_bytes).data());
        if (!header || header->type == frame_type::seal)
            break;
        frame += header->frame_size();
    }
    return is_blank(frame + frame_bytes + seal_bytes, size) ? tail_damage::one_write
                                                            : tail_damage::unknown;
}

/// The directories of a log; see wal_options.
struct log_paths {
    std::string directory, second_directory;
};

/// Whether an opening has found the last positions lost, which the replay sees as a gap.
inline bool ends_with_gap(recovery_report const& found)
{
    return !found.lost.empty() && found.lost.back().last == found.recovered.last;
}

/// Finds the losses at the end of a log that the replay cannot see.
template <class Files>
tail_damage examine_tail(Files& files, log_paths const& log, recovery_report const& found,
                         error_code& ec)
{
    auto const examine = [&](wal_damage reason, std::string const& name, std::uint64_t offset) {
        if (reason == wal_damage::blank || reason == wal_damage::ends_inside)
            return tail_damage::none;
        auto file = files.open(log.directory + '/' + name, open_mode::read, ec);
        if (ec == boost::system::errc::no_such_file_or_directory && !log.second_directory.empty())
            file = files.open(log.second_directory + '/' + name, open_mode::read, ec);
        return ec ? tail_damage::none : examine_group(file, offset, ec);
    };
    if (found.outcome == recovery_outcome::torn_tail)
        return examine(found.reason, found.segment, found.offset);
    if (found.end_reason == wal_damage::none || ends_with_gap(found))
        return tail_damage::none;
    return found.end_segment.empty()
               ? tail_damage::unknown
               : examine(found.end_reason, found.end_segment, found.end_offset);
}

/// Whether the log may have lost acknowledged records at its end, which the replay cannot see.
template <class Files>
bool has_damaged_tail(Files& files, log_paths const& log, recovery_report const& found,
                      error_code& ec)
{
    return examine_tail(files, log, found, ec) != tail_damage::none;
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
 *  @param is_known    A shared log has found one, or the whole log is gone.
 */
template <class Files>
tail_damage note_damaged_tail(Files& files, std::string const& directory, log_paths const& log,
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
    auto const damage = is_known ? tail_damage::unknown : examine_tail(files, log, found, ec);
    if (damage != tail_damage::unknown &&
        note == damaged_tail_note(disk, boot, tail_damage::one_write))
        return tail_damage::one_write;
    if (!ec && damage != tail_damage::none)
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
    static shared_tail_note find(Files& files, log_paths const& log, recovery_report const& found,
                                 position next, error_code& ec)
    {
        if (has_damaged_tail(files, log, found, ec) || ec)
            return {next, false};
        auto const bytes = read_small_file(files, log.directory + '/' + name, ec);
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
