// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_SHARED_LOG_RECORD_FINDER_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_SHARED_LOG_RECORD_FINDER_HPP

#include <perdure/detail/shared_function.hpp>
#include <perdure/error.hpp>
#include <perdure/wal/detail/format/chain.hpp>
#include <perdure/wal/detail/format/directory_source.hpp>
#include <perdure/wal/detail/format/group_packing.hpp>
#include <perdure/wal/detail/format/layout.hpp>
#include <perdure/wal/detail/format/segment_scanner.hpp>
#include <perdure/wal/position.hpp>
#include <perdure/world/detail/any_files.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Reads single records of a log, so that a member need not read those of the other groups.
 *
 * It walks over the frame headers of a segment once, for all members, and remembers where the frames
 * are. It then reads and verifies only the wanted ones. A packed frame has all records of one sync.
 *
 * Only file jobs use this object, and they take turns.
 */
class record_finder {
public:
    using bytes = std::span<std::byte const>;

    record_finder(std::string directory, log_packing packing)
        : directory_(std::move(directory)), unpacker_(std::move(packing))
    {
    }

    /// Visits the first records of `wanted`, and returns their number. It stops early, even before
    /// the first, so that the log's writes do not wait long.
    /// @param ec  acknowledged_data_lost, or the system's
    std::size_t read(any_files& files, std::span<chain_segment const> chain,
                     std::span<position const> wanted, shared_function<void(bytes)> const& visit,
                     error_code& ec)
    {
        if (!chain.empty())
            segments_.erase(segments_.begin(), segments_.lower_bound(chain[0].header.sequence));
        window in{{files, directory_}};
        std::size_t done = 0;
        while (done != wanted.size() && !ec && in.bytes_read < bytes_a_job) {
            auto const segment = std::ranges::partition_point(
                chain, [&](auto const& s) { return s.positions.last < wanted[done]; });
            if (segment == chain.end())
                ec = errc::acknowledged_data_lost;
            else if (auto const found = locate(in, *segment, wanted[done], ec))
                done += read_frame(in, *segment, *found, wanted.subspan(done), visit, ec);
        }
        return done;
    }

private:
    static constexpr std::uint64_t bytes_a_job = 16U << 20;
    static constexpr std::size_t walk_bytes = 64U << 10, read_bytes = 8U << 10;
    /// To copy so many bytes takes about as long as another call of the system.
    static constexpr std::size_t long_frame_bytes = 4U << 10;

    struct frame {
        position last; ///< Of its records.
        std::uint64_t offset;
    };
    struct place {
        std::uint64_t offset, size;
    };
    struct segment_frames {
        std::vector<frame> all;
        std::uint64_t walked = wal_format::page_bytes;
        bool are_long = false; ///< The last one was, so the walk reads only the next header.
    };

    struct window {
        directory_source<any_files> source;
        std::vector<std::byte> buffer{};
        std::uint64_t sequence = 0, offset = 0;
        std::uint64_t bytes_read = 0; ///< A short read counts as long_frame_bytes.

        /// Reads at least `ahead` bytes, unless it has the wanted ones. Empty after an error.
        bytes get(chain_segment const& s, std::uint64_t at, std::size_t size, std::size_t ahead,
                  error_code& ec)
        {
            if (sequence != s.header.sequence || at < offset ||
                at + size > offset + buffer.size()) {
                buffer.resize(static_cast<std::size_t>(std::min<std::uint64_t>(
                    (std::max)(size, ahead), s.used_bytes - (std::min)(s.used_bytes, at))));
                sequence = s.header.sequence;
                offset = at;
                buffer.resize(source.read(sequence, at, buffer, ec));
                bytes_read += (std::max)(buffer.size(), long_frame_bytes);
            }
            if (!ec && at + size > offset + buffer.size())
                ec = errc::acknowledged_data_lost;
            return ec ? bytes()
                      : bytes(buffer).subspan(static_cast<std::size_t>(at - offset), size);
        }

        wal_format::frame_header header_at(chain_segment const& s, std::uint64_t at,
                                           std::size_t ahead, error_code& ec)
        {
            auto const found = get(s, at, wal_format::frame_bytes, ahead, ec);
            auto const h = ec ? std::nullopt : wal_format::decode_frame(found.data());
            if (!ec && (!h || h->epoch != s.header.epoch()))
                ec = errc::acknowledged_data_lost;
            return h.value_or(wal_format::frame_header());
        }
    };

    /// The place of the frame with that record. Nothing if this job has not got that far.
    std::optional<place> locate(window& in, chain_segment const& s, position at, error_code& ec)
    {
        using wal_format::frame_type;
        auto& known = segments_[s.header.sequence];
        while (known.all.empty() || known.all.back().last < at) {
            auto const h = in.header_at(s, known.walked, known.are_long ? 0 : walk_bytes, ec);
            if (ec || in.bytes_read >= bytes_a_job)
                return std::nullopt;
            if (h.type == frame_type::record || h.type == frame_type::packed) {
                known.all.push_back({h.at, known.walked});
                known.are_long = h.frame_size() >= long_frame_bytes;
            }
            known.walked += h.frame_size();
        }
        auto const found = std::ranges::lower_bound(known.all, at, {}, &frame::last);
        auto const end = found + 1 == known.all.end() ? known.walked : (found + 1)->offset;
        return place{found->offset, end - found->offset};
    }

    /// Returns how many of `wanted` the frame has, which is at least one unless it fails.
    std::size_t read_frame(window& in, chain_segment const& s, place const& found,
                           std::span<position const> wanted,
                           shared_function<void(bytes)> const& visit, error_code& ec)
    {
        auto const ahead = found.size >= long_frame_bytes ? found.size : read_bytes;
        auto const h = in.header_at(s, found.offset, static_cast<std::size_t>(ahead), ec);
        auto const payload =
            ec ? bytes()
               : in.get(s, found.offset + wal_format::frame_bytes, h.size, read_bytes, ec);
        std::size_t count = 0;
        auto const take = [&](position at, bytes record) {
            if (count != wanted.size() && wanted[count] == at) {
                visit(record);
                ++count;
            }
        };
        if (!ec && wal_format::payload_checksum(s.header.checksum, payload) == h.checksum) {
            unpacker_.forget();
            if (h.type != wal_format::frame_type::packed) {
                // Only a holder of the key can add a record.
                if (s.header.encryption == wal_format::encryption_kind::none)
                    take(h.at, payload);
            } else if (auto const records = unpacker_.unpack(s.header, payload); !records.empty()) {
                for_each_unpacked(load_little<std::uint64_t>(payload.data()), records, take);
            }
        }
        if (!ec && count == 0)
            ec = errc::acknowledged_data_lost;
        return count;
    }

    std::string directory_;
    group_unpacker unpacker_;
    std::map<std::uint64_t, segment_frames> segments_; ///< By their sequence.
};

} // namespace perdure::detail

#endif
