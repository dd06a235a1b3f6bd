// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_COMMANDS_COMMAND_STAMP_HPP
#define PERDURE_DURABLE_DETAIL_COMMANDS_COMMAND_STAMP_HPP

#include <perdure/bytes/codec.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

namespace perdure::detail {

using random_seed = std::array<std::byte, 16>;

/// The inputs that all copies of a database share for one command. They precede its record:
/// docs/formats/durable.md#stamps. A record without a stamp follows the rules of perdure 0.5.
struct command_stamp {
    static constexpr std::uint8_t kind = 15;
    static constexpr std::size_t size = 28;
    /// It ends the seed.
    static constexpr std::array statistics_mark{std::byte{'P'}, std::byte{'L'}, std::byte{'A'},
                                                std::byte{'N'}};

    std::uint64_t time = 0; ///< In milliseconds since 1970.
    random_seed seed{};
    bool is_in_group = false;

    /// Whether the database's statistics are loaded before the command, so that they decide its plans.
    bool has_fresh_statistics() const noexcept
    {
        return has_statistics_mark() || has_rules_of_0_8();
    }
    bool has_statistics_mark() const noexcept
    {
        return std::ranges::equal(std::span(seed).last<statistics_mark.size()>(), statistics_mark);
    }
    void ask_for_fresh_statistics() noexcept
    {
        std::ranges::copy(statistics_mark, std::span(seed).last<statistics_mark.size()>().begin());
    }

    /// Whether a caught error after a write fails the command, and whether it may read pragmas.
    bool has_rules_of_0_8() const noexcept
    {
        return load_little<std::uint32_t>(&seed[8]) == mark_of_0_8();
    }
    /// Set `time` first.
    void ask_for_rules_of_0_8() noexcept
    {
        store_little(&seed[8], mark_of_0_8());
        ask_for_fresh_statistics();
    }
    /// It depends on the time, so that seeds repeat no more often than without it.
    std::uint32_t mark_of_0_8() const noexcept { return ~static_cast<std::uint32_t>(time); }

    /// See logged_effects. They take the place of the statistics' mark.
    std::uint32_t earlier_effects() const noexcept
    {
        return has_rules_of_0_8() && !has_statistics_mark() ? load_little<std::uint32_t>(&seed[12])
                                                            : 0;
    }
    void show_earlier_effects(std::uint32_t bits) noexcept { store_little(&seed[12], bits); }

    /// Whether an error that SQLite's log omits fails the command too. The mark is that the first of
    /// the earlier effects is unknown, which perdure 0.8 reads, but never writes.
    bool has_rules_of_0_9() const noexcept
    {
        return has_rules_of_0_8() && (load_little<std::uint32_t>(&seed[12]) >> 22 & 3) == 0;
    }
    /// Set `time` first. Effects that are shown afterwards must begin with an unknown one.
    void ask_for_rules_of_0_9() noexcept
    {
        ask_for_rules_of_0_8();
        show_earlier_effects(0);
    }

    void prepend_to(std::vector<std::byte>& record) const
    {
        record.insert(record.begin(), size, std::byte());
        span_writer out(record);
        out.u16(kind);
        out.u16(is_in_group ? 1 : 0);
        out.u64(time);
        out.bytes(seed);
    }
};

/// Empty unless the record begins with a stamp whose flags this program knows.
inline std::optional<command_stamp> stamp_of(std::span<std::byte const> record)
{
    byte_reader in(record);
    if (record.size() < command_stamp::size || in.u16() != command_stamp::kind)
        return std::nullopt;
    auto const flags = in.u16();
    command_stamp stamp{.time = in.u64(), .is_in_group = flags == 1};
    std::ranges::copy(in.bytes(stamp.seed.size()), stamp.seed.begin());
    return flags <= 1 ? std::optional(stamp) : std::nullopt;
}

/// How far a command's SQL got, in rising order.
enum class command_effect : std::uint8_t { unknown, failed, no_rows, rows };

struct command_outcome {
    command_effect effect = command_effect::unknown;
    bool has_missed_name = false; ///< SQLite lacked a function, a collation or a module for it.
};

/// A second base of an embedded_database whose commands take stamps.
class stamped_database {
public:
    /// Comes before each begin_command().
    virtual void set_stamp(std::optional<command_stamp> const&) = 0;
    /// As of the last end_command().
    virtual command_outcome last_outcome() const noexcept = 0;
    /// Whether the last command has left something that only the end of the transaction clears.
    virtual bool must_commit() const noexcept = 0;
    /// Why a command since the last call has failed, if another version of the database's library
    /// may have applied it. Otherwise empty.
    virtual std::string take_doubtful_refusal() = 0;
    /// See durable_report::warnings. It follows open().
    virtual std::vector<std::string> warnings() const = 0;
    /// SQL in the committed schema that fails each command that runs it, and why. Empty: none.
    virtual std::string const& refused_sql() const noexcept = 0;

protected:
    ~stamped_database() = default;
};

} // namespace perdure::detail

#endif
