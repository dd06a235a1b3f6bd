// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_COMMANDS_RESULT_SUMS_HPP
#define PERDURE_DURABLE_DETAIL_COMMANDS_RESULT_SUMS_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/durable/detail/commands/command_stamp.hpp>
#include <perdure/durable/detail/commands/record.hpp>
#include <perdure/durable/detail/commands/result_hash.hpp>
#include <perdure/wal/position.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <utility>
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
    static constexpr std::uint32_t count_max = 0xff'ffff;

    position after = 0;
    position up_to = 0;
    std::uint32_t author = 0; ///< See member_log::author; 0 outside a group.
    std::uint64_t sum = 0;
    /// Of the program that had these results: see apply_version_of_all. perdure 0.8 states none.
    std::uint8_t apply_version = 0;

    void prepend_to(std::vector<std::byte>& record) const
    {
        record.insert(record.begin(), size, std::byte());
        span_writer out(record);
        out.u16(command_stamp::kind);
        out.u16(apply_version != 0 ? 1 : 0); // perdure 0.8 then skips it.
        out.u64(up_to | mark);
        out.u32(static_cast<std::uint32_t>(up_to - after) | std::uint32_t{apply_version} << 24);
        out.u32(author);
        out.u64(sum);
    }
};

/// Nothing unless the record begins with one.
inline std::optional<logged_digest> digest_in(std::span<std::byte const> record) noexcept
{
    byte_reader in(record);
    if (record.size() < logged_digest::size || in.u16() != command_stamp::kind)
        return std::nullopt;
    auto const form = in.u16();
    auto const up_to = in.u64() ^ logged_digest::mark;
    auto count = in.u32();
    auto const version = static_cast<std::uint8_t>(form == 0 ? 0 : count >> 24);
    if (form != 0)
        count &= logged_digest::count_max;
    logged_digest const d{up_to - count, up_to, in.u32(), in.u64(), version};
    bool const is_valid =
        form == (version != 0 ? 1 : 0) && up_to < logged_digest::mark && count <= up_to;
    return is_valid ? std::optional(d) : std::nullopt;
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
        total_ += (result & result_hash::value_bits) * (2 * at + 1) +
                  (result & result_hash::version_bits);
        flags_ |= result & result_hash::flag_bits;
        if (!history_.empty())
            remember(at);
    }

    /// The digest of the results since the last one. Nothing if there are none.
    std::optional<logged_digest> take_digest(position reached, std::uint8_t apply_version) noexcept
    {
        auto const total = frozen_total_ ? *frozen_total_ : total_;
        if (total == logged_total_)
            return std::nullopt;
        logged_digest const d{logged_, reached, 0, total - logged_total_, apply_version};
        logged_ = reached;
        logged_total_ = total;
        return d.up_to - d.after <= logged_digest::count_max ? std::optional(d) : std::nullopt;
    }

    /// While this is set, take_digest() ignores further results, so another thread may add them.
    void freeze(bool yes) noexcept { frozen_total_ = yes ? std::optional(total_) : std::nullopt; }

    /// The records up to this position are from an earlier run, so find_difference() checks them.
    void check_up_to(position last, std::uint32_t author) noexcept
    {
        checked_ = last;
        author_ = author;
    }
    bool is_checked(position at) const noexcept { return at <= checked_; }

    /// The digest in the record at `at`, if it is the author's and the results here differ. If it
    /// states no apply_version, it gets that of the record.
    std::optional<logged_digest> find_difference(position at,
                                                 std::span<std::byte const> record) const
    {
        if (at > checked_ || history_.empty())
            return std::nullopt;
        auto d = digest_in(record);
        if (!d || d->author != author_ || d->after < history_.front().at || d->up_to >= at ||
            (d->apply_version == 0 && (flags_ & result_hash::changed_bit) != 0))
            return std::nullopt;
        auto const difference = total_at(d->up_to) - total_at(d->after) - d->sum;
        if (difference == 0 || (difference & ~result_hash::value_bits) != 0) // Of other classes.
            return std::nullopt;
        if (d->apply_version == 0)
            d->apply_version = decode_durable_record(record).value_or(durable_record()).apply;
        return d;
    }

    /// Whether a difference proves that `apply` has changed. Another version of it may have returned
    /// another type, and a member that is not saved may have had another value.
    bool is_proof(logged_digest const& d, std::uint8_t apply_version) const noexcept
    {
        return d.apply_version == apply_version && (flags_ & result_hash::unsaved_bit) == 0;
    }
    /// Notes a difference that proves nothing.
    void suspect(logged_digest const& d)
    {
        if (!suspect_)
            suspect_ = d;
        suspect_->up_to = (std::max)(suspect_->up_to, d.up_to);
    }
    /// The range of such differences, until a snapshot holds their commands.
    std::optional<logged_digest> const& suspected() const noexcept { return suspect_; }
    /// Returns whether suspected() has changed since the last call.
    /// @param unsaved  the first position that the newest snapshot lacks
    bool review_suspicion(position unsaved) noexcept
    {
        if (!suspect_)
            return false;
        if (!std::exchange(has_shown_suspect_, true))
            return true;
        if (unsaved <= suspect_->up_to)
            return false;
        suspect_.reset();
        has_shown_suspect_ = false;
        return true;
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
    std::optional<std::uint64_t> frozen_total_;
    position logged_ = 0; ///< The end of the last digest.
    position checked_ = 0;
    std::uint32_t author_ = 0;
    std::uint64_t flags_ = 0; ///< Those of all hashes so far.
    std::optional<logged_digest> suspect_;
    bool has_shown_suspect_ = false;
    std::vector<sum> history_{sum{0, 0}}; ///< Empty once the replay is over.
};

} // namespace perdure::detail

#endif
