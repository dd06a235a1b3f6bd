// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_COMMANDS_RESULT_SUMS_HPP
#define PERDURE_DURABLE_DETAIL_COMMANDS_RESULT_SUMS_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/durable/detail/commands/command_stamp.hpp>
#include <perdure/durable/detail/commands/result_hash.hpp>
#include <perdure/wal/position.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <optional>
#include <span>
#include <vector>

namespace perdure::detail {

/* A digest of the results of earlier commands, in front of a later command's record. So it takes no
 * position and no sync: docs/formats/durable.md#digests-of-results.
 *
 * It has the kind and the size of a command_stamp, which a state without a database never writes.
 */
struct logged_digest {
    static constexpr std::size_t size = command_stamp::size;
    static constexpr std::uint64_t mark = std::uint64_t{1} << 63; ///< No stamp's time has it.

    position after = 0;
    position up_to = 0;
    std::uint32_t author = 0; ///< See member_log::author; 0 outside a group.
    std::uint64_t sum = 0;

    void prepend_to(std::vector<std::byte>& record) const
    {
        record.insert(record.begin(), size, std::byte());
        span_writer out(record);
        out.u32(command_stamp::kind);
        out.u64(up_to | mark);
        out.u32(static_cast<std::uint32_t>(up_to - after));
        out.u32(author);
        out.u64(sum);
    }
};

/// Nothing unless the record begins with one.
inline std::optional<logged_digest> digest_in(std::span<std::byte const> record) noexcept
{
    byte_reader in(record);
    if (record.size() < logged_digest::size || in.u32() != command_stamp::kind)
        return std::nullopt;
    auto const up_to = in.u64() ^ logged_digest::mark;
    auto const count = in.u32();
    logged_digest const d{up_to - count, up_to, in.u32(), in.u64()};
    return up_to < logged_digest::mark && count <= up_to ? std::optional(d) : std::nullopt;
}

/* Sums the results of a state's commands, to write logged digests and to check them in a replay.
 *
 * A digest follows its commands by as many records as were in flight. So a replay keeps its recent
 * sums, and does not check a digest that begins before them.
 */
class result_sums {
public:
    /// The results up to this position are unknown.
    void restart(position at)
    {
        total_ = logged_total_ = 0;
        logged_ = at;
        history_.assign(1, {at, 0});
    }

    /// @param result  the result_hash of one result, which is not 0
    void add(position at, std::uint64_t result)
    {
        auto const versions = result & result_hash::version_bits;
        total_ += (result - versions) * (2 * at + 1) + versions;
        if (!history_.empty())
            remember(at);
    }

    /// The digest of the results since the last one. Nothing if there are none.
    std::optional<logged_digest> take_digest(position reached) noexcept
    {
        if (total_ == logged_total_)
            return std::nullopt;
        logged_digest const d{logged_, reached, 0, total_ - logged_total_};
        logged_ = reached;
        logged_total_ = total_;
        bool const fits = d.up_to - d.after <= (std::numeric_limits<std::uint32_t>::max)();
        return fits ? std::optional(d) : std::nullopt;
    }

    /// The records up to this position are from an earlier run, so find_difference() checks them.
    void check_up_to(position last, std::uint32_t author) noexcept
    {
        checked_ = last;
        author_ = author;
    }

    /// The digest in the record at `at`, if it is the author's and the results here differ.
    std::optional<logged_digest> find_difference(position at,
                                                 std::span<std::byte const> record) const noexcept
    {
        if (at > checked_ || history_.empty())
            return std::nullopt;
        auto const d = digest_in(record);
        if (!d || d->author != author_ || d->after < history_.front().at || d->up_to >= at)
            return std::nullopt;
        auto const difference = total_at(d->up_to) - total_at(d->after) - d->sum;
        bool const has_same_classes = (difference & result_hash::version_bits) == 0;
        return difference != 0 && has_same_classes ? d : std::nullopt;
    }

private:
    static constexpr std::size_t history_max = std::size_t{1} << 17;

    struct sum {
        position at;
        std::uint64_t total;
    };

    void remember(position at)
    {
        if (at > checked_)
            return std::vector<sum>().swap(history_);
        if (history_.size() == history_max)
            history_.erase(history_.begin(), history_.begin() + history_max / 2);
        history_.push_back({at, total_});
    }

    std::uint64_t total_at(position at) const noexcept
    {
        auto const later = std::upper_bound(history_.begin(), history_.end(), at,
                                            [](position p, sum const& s) { return p < s.at; });
        return (later - 1)->total;
    }

    std::uint64_t total_ = 0, logged_total_ = 0;
    position logged_ = 0; ///< The end of the last digest.
    position checked_ = 0;
    std::uint32_t author_ = 0;
    std::vector<sum> history_{sum{0, 0}}; ///< Empty once the replay is over.
};

} // namespace perdure::detail

#endif
