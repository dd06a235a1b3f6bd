// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_DIRECTORY_EPOCHS_HPP
#define PERDURE_DURABLE_DETAIL_DIRECTORY_EPOCHS_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/bytes/crc32c.hpp>
#include <perdure/detail/invariant.hpp>
#include <perdure/durable/report.hpp>
#include <perdure/error.hpp>
#include <perdure/wal/position.hpp>

#include <algorithm>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <ostream>
#include <span>
#include <string_view>
#include <tuple>
#include <vector>

// The history of a log's primaries. docs/formats/standby.md defines the bytes.

namespace perdure::detail {

/** The primaries of a log, oldest first. Two copies of the log use it to find where they diverge.
 *
 *  Each epoch has one writer, which ships only records that are on its own disk. So a position
 *  within one epoch has the same record everywhere.
 *
 *  Invariants:
 *    1. the first positions of the epochs rise;
 *    2. there are at most epochs_max epochs.
 *
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
class epoch_history {
public:
    /// Older epochs than this many are forgotten. A copy that needs them is made anew.
    static constexpr std::size_t epochs_max = 1000;

    bool empty() const noexcept { return all_.empty(); }
    /// Oldest first.
    std::vector<primary_epoch> const& all() const noexcept { return all_; }
    /// The newest epoch. Its number is 0 if there is none.
    primary_epoch newest() const noexcept { return all_.empty() ? primary_epoch() : all_.back(); }

    /// The epoch in which a record was written. Its number is 0 if that is unknown.
    primary_epoch of(position record) const
    {
        auto const at = std::find_if(all_.rbegin(), all_.rend(),
                                     [&](primary_epoch const& e) { return e.first <= record; });
        return at == all_.rend() ? primary_epoch() : *at;
    }

    /// Begins an epoch, and forgets the epochs that have no record before it.
    void begin(primary_epoch const& e)
    {
        std::erase_if(all_, [&](primary_epoch const& old) { return old.first >= e.first; });
        BOOST_ASSERT(all_.empty() || all_.back().first < e.first);
        all_.push_back(e);
        if (all_.size() > epochs_max)
            all_.erase(all_.begin());
        BOOST_ASSERT(all_.size() <= epochs_max);
    }

    /** The last position up to which two logs are the same; 0: none is known to be.
     *
     *  `last` and `other_last` are the last positions of the log with this history and of the other one.
     */
    position common(position last, epoch_history const& other, position other_last) const
    {
        for (auto mine = all_.rbegin(); mine != all_.rend(); ++mine)
            for (auto theirs = other.all_.rbegin(); theirs != other.all_.rend(); ++theirs)
                if (*mine == *theirs && mine->first <= (std::min)(last, other_last) + 1)
                    return (std::min)(end_of(mine, last), other.end_of(theirs, other_last));
        return 0;
    }

    friend bool operator==(epoch_history const&, epoch_history const&) = default;

    // -- bytes

    /// Appends the history's bytes.
    void encode(std::vector<std::byte>& to) const
    {
        byte_writer w(to);
        w.u32(static_cast<std::uint32_t>(all_.size()));
        for (auto const& e : all_) {
            w.u64(e.number);
            w.u32(e.primary);
            w.u32(e.life);
            w.u64(e.first);
        }
    }
    /// Reads a history. Makes the reader fail if the bytes hold none.
    static epoch_history decode(byte_reader& from)
    {
        epoch_history h;
        auto const count = from.u32();
        if (count > epochs_max)
            from.fail();
        for (std::uint32_t i = 0; i != count && from.ok(); ++i) {
            primary_epoch e;
            e.number = from.u64();
            e.primary = from.u32();
            e.life = from.u32();
            e.first = from.u64();
            if (e.number == 0 || e.primary == 0 || e.first == 0 ||
                (!h.empty() && e.first <= h.newest().first))
                from.fail();
            h.all_.push_back(e);
        }
        return from.ok() ? h : epoch_history();
    }

private:
    using iterator = std::vector<primary_epoch>::const_reverse_iterator;
    position end_of(iterator const& e, position last) const
    {
        return e == all_.rbegin() ? last : (std::min)(last, std::prev(e)->first - 1);
    }

    std::vector<primary_epoch> all_;
};

namespace standby_format {

inline constexpr std::string_view magic{"PERDEPO\n", 8}; ///< The file `epochs` begins with it.
inline constexpr std::uint16_t major_version = 1;        ///< A reader refuses others.
inline constexpr std::uint16_t minor_version = 0;        ///< A reader takes any.

/// The file `epochs`.
inline std::vector<std::byte> encode_file(epoch_history const& h)
{
    std::vector<std::byte> out;
    byte_writer w(out);
    w.bytes(as_bytes(magic));
    w.u16(major_version);
    w.u16(minor_version);
    h.encode(out);
    w.u32(crc32c(out));
    return out;
}

/// @par Errors  bad_magic, truncated, checksum_mismatch, unsupported_version, malformed.
inline epoch_history decode_file(std::span<std::byte const> file, error_code& ec)
{
    ec = {};
    if (file.size() < magic.size() + 12)
        ec = errc::truncated;
    else if (as_text(file.first(magic.size())) != magic)
        ec = errc::bad_magic;
    else if (load_little<std::uint32_t>(file.last(4).data()) != crc32c(file.first(file.size() - 4)))
        ec = errc::checksum_mismatch;
    else if (load_little<std::uint16_t>(file.data() + magic.size()) != major_version)
        ec = errc::unsupported_version;
    if (ec)
        return {};
    byte_reader r(file.subspan(magic.size() + 4, file.size() - magic.size() - 8));
    auto h = epoch_history::decode(r);
    if (!r.ok())
        ec = errc::malformed;
    return h;
}

} // namespace standby_format

} // namespace perdure::detail

#endif
