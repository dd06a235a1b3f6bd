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
#include <string_view>
#include <vector>

namespace perdure::detail {

using random_seed = std::array<std::byte, 16>;

/// The inputs that all copies of a database share for one command. They precede its record:
/// docs/formats/durable.md#stamps. A record without a stamp follows the rules of perdure 0.5.
struct command_stamp {
    static constexpr std::uint8_t kind = 15;
    static constexpr std::size_t size = 28;
    /// One of these ends the seed, where older programs take any bytes. Each includes those before it.
    static constexpr std::string_view statistics_mark = "PLAN", mark_of_0_8 = "PLN2";

    std::uint64_t time = 0; ///< In milliseconds since 1970.
    random_seed seed{};
    bool is_in_group = false;

    /// Whether the database's statistics are loaded before the command, so that they decide its plans.
    bool has_fresh_statistics() const noexcept
    {
        return mark() == statistics_mark || has_rules_of_0_8();
    }
    void ask_for_fresh_statistics() noexcept { set_mark(statistics_mark); }

    /// Whether a caught error after a write fails the command, and whether it may read pragmas.
    bool has_rules_of_0_8() const noexcept { return mark() == mark_of_0_8; }
    void ask_for_rules_of_0_8() noexcept { set_mark(mark_of_0_8); }

    std::string_view mark() const noexcept { return as_text(std::span(seed).last<4>()); }
    void set_mark(std::string_view text) noexcept
    {
        std::ranges::copy(as_bytes(text), std::span(seed).last<4>().begin());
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

/// A second base of an embedded_database whose commands take stamps.
class stamped_database {
public:
    /// Comes before each begin_command().
    virtual void set_stamp(std::optional<command_stamp> const&) = 0;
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
