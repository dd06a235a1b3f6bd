// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_RECOVER_SEGMENT_MAKER_HPP
#define PERDURE_WAL_DETAIL_RECOVER_SEGMENT_MAKER_HPP

#include <perdure/detail/shortage.hpp>
#include <perdure/wal/detail/format/directory_source.hpp>
#include <perdure/wal/detail/format/group_packing.hpp>
#include <perdure/wal/detail/recover/opening.hpp>
#include <perdure/wal/detail/recover/segment_frames.hpp>
#include <perdure/world/files.hpp>

#include <boost/system/errc.hpp>

#include <array>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

namespace perdure::detail {

/* Makes the segments of a log. */
template <class Files>
class segment_maker {
public:
    using file = typename Files::file;

    segment_maker(std::string directory, log_packing const& packing)
        : directory_(std::move(directory)), packer_(packing)
    {
    }

    std::string const& directory() const noexcept { return directory_; }
    std::string path(std::uint64_t sequence,
                     std::string_view suffix = wal_format::segment_suffix) const
    {
        return segment_path(directory_, sequence, suffix);
    }
    void make_in(std::string directory) { directory_ = std::move(directory); }

    group_packer& packer() noexcept { return packer_; }
    /// Whether the sync of that segment's name has failed. It cannot be made again.
    bool is_unproven(std::uint64_t sequence) const noexcept { return sequence == unproven_; }

    /// Creates the segment in which a log continues after it was opened or cut.
    template <class Rewriter>
    file make_with_groups(Files& fs, wal_format::segment_header header, Rewriter& rewriter,
                          recovered_log const& log, std::uint64_t now_ms, chain_segment& made,
                          error_code& ec)
    {
        header.optional_flags |= wal_format::born_linked;
        return make(
            fs, header,
            [&](file& to, error_code& write_ec) {
                std::uint64_t at = wal_format::page_bytes;
                auto const append = [&](std::span<std::byte const> bytes) {
                    to.write_at(at, bytes, write_ec);
                    at += bytes.size();
                };
                made = write_opening(rewriter, log, header, now_ms, packer_, append, write_ec);
                if (write_ec || made.positions.empty())
                    return;
                // The file gets its name after its sync, so a seal may call its records durable.
                // Without one, damage to any of them would pass for a torn write.
                group_builder seal;
                seal.begin(header, made.positions.last + 1);
                made.digest = seal.finish(made.digest, made.positions.last, log.front, now_ms);
                made.used_bytes += seal.size();
                append(seal.bytes());
            },
            ec);
    }

    /// A segment gets its name when everything in it is durable.
    template <class Fill>
    file make(Files& fs, wal_format::segment_header header, Fill&& fill, error_code& ec)
    {
        if (header.sequence == unproven_) { // Another try would only fail with file_exists.
            ec = unproven_cause_;
            return {};
        }
        if (lacks_key(header)) {
            ec = errc::wrong_key;
            return {};
        }
        auto const unfinished = path(header.sequence, wal_format::unfinished_suffix);
        file f = fs.open(unfinished, open_mode::create_new, ec);
        if (ec == boost::system::errc::file_exists) { // Left by a failed attempt of this object.
            fs.remove(unfinished, ec);
            if (!ec)
                f = fs.open(unfinished, open_mode::create_new, ec);
        }
        if (!ec)
            f.allocate(0, header.allocated_bytes, ec);
        if constexpr (!std::is_same_v<std::decay_t<Fill>, std::nullptr_t>)
            if (!ec)
                fill(f, ec);
        if (!ec) {
            std::array<std::byte, wal_format::page_bytes> page;
            encode(header, page);
            f.write_at(0, page, ec);
        }
        if (!ec)
            f.sync(sync_mode::all, ec);
        if (!ec)
            fs.rename(unfinished, path(header.sequence), rename_mode::no_replace, ec);
        if (!ec) {
            fs.sync_directory(directory_, ec);
            if (ec) {
                unproven_ = header.sequence;
                unproven_cause_ = ec;
            }
        }
        if (ec) {
            f = {};
            error_code ignored;
            fs.remove(unfinished, ignored);
            // The directory could not be opened, so no sync has failed.
            if (lacks_descriptors(ec) && is_unproven(header.sequence))
                withdraw(fs, header.sequence);
        }
        return f;
    }

    /// Removes a segment that was named and never used, so that it can be made again. A crash may
    /// bring it back until its directory is synced.
    void withdraw(Files& fs, std::uint64_t sequence)
    {
        error_code ec;
        fs.remove(path(sequence), ec);
        if (ec)
            return;
        withdrawn_ = sequence;
        if (is_unproven(sequence))
            unproven_ = 0;
    }
    bool was_withdrawn(std::uint64_t sequence) const noexcept { return sequence == withdrawn_; }

private:
    std::string directory_;
    group_packer packer_;
    std::uint64_t unproven_ = 0; // A segment whose name may not be durable, and the error.
    error_code unproven_cause_;
    std::uint64_t withdrawn_ = 0;
};

} // namespace perdure::detail

#endif
