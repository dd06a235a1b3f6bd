// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_COMMANDS_KEY_USAGE_HPP
#define PERDURE_DURABLE_DETAIL_COMMANDS_KEY_USAGE_HPP

#include <perdure/durable/detail/commands/record.hpp>

#include <algorithm>
#include <cstdint>
#include <utility>

namespace perdure::detail {

/// The rate of the newest quarter to half of a table's idempotency keys. An average over all of
/// them would hide a rise until the table is full. Times are in milliseconds since 1970.
class key_rate {
public:
    /// @param table_size  without the new key
    void add(std::uint64_t time, std::uint64_t table_size) noexcept
    {
        if (table_size == 0)
            older_ = newer_ = {time, 0};
        else if (newer_.keys > table_size / 4)
            older_ = std::exchange(newer_, {time, 0});
        ++newer_.keys;
    }
    /// It falls while no key arrives.
    double per_millisecond(std::uint64_t now) const noexcept
    {
        return static_cast<double>(older_.keys + newer_.keys) /
               static_cast<double>(now > older_.since ? now - older_.since : 1);
    }

private:
    struct window {
        std::uint64_t since = 0;
        std::uint64_t keys = 0;
    };
    window older_, newer_;
};

/// The facts about remembered_keys that predict refusals.
struct key_usage {
    std::uint64_t size = 0;
    std::uint64_t oldest_time = 0;
    key_rate rate{};

    /// The size at which the table would level off, given the time and the limits of a `next` key.
    /// 0 if the table is less than half full, or large enough.
    double size_needed(command_key const& next) const noexcept
    {
        if (size == 0 || 2 * size < next.kept_max)
            return 0;
        double const limit = next.kept_max;
        auto const needed = rate.per_millisecond(next.time) * static_cast<double>(next.kept_for);
        bool const refuses = size >= next.kept_max && next.time < oldest_time + next.kept_for;
        return refuses || needed > limit ? (std::max)(needed, limit) : 0;
    }
};

} // namespace perdure::detail

#endif
