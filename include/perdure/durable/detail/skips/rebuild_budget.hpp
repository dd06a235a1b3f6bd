// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SKIPS_REBUILD_BUDGET_HPP
#define PERDURE_DURABLE_DETAIL_SKIPS_REBUILD_BUDGET_HPP

#include <perdure/bytes/crc32c.hpp>
#include <perdure/durable/detail/commands/record.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

namespace perdure::detail {

/* Keeps a repeated bad request from starving the other callers.
 *
 * Rebuilds may take a tenth of the time, after a first second. Beyond that, a command that threw
 * gets its error only when the budget has recovered from the earlier rebuilds, which slows a caller
 * whose requests all differ. Until then, commands that equal one that threw are refused before they reach the log.
 *
 * Other commands are never refused or delayed, because only `apply` can tell that they are bad.
 */
class rebuild_budget {
public:
    /// Equal for equal commands, whatever their keys and clients are.
    static std::uint32_t identity_of(std::span<std::byte const> record)
    {
        auto const r = decode_durable_record(record);
        return r ? crc32c(r->command, crc32c(as_bytes(r->state))) : 0;
    }

    /// This command has held the others back since then.
    void charge(std::uint32_t command, time_point since, time_point now)
    {
        std::chrono::nanoseconds const cost = share * (now - since);
        spent_until_ = (std::min)((std::max)(spent_until_, since - share * burst) + cost,
                                  now + (std::max)(cost, debt_max));
        if (commands_.size() == commands_max)
            commands_.erase(commands_.begin());
        commands_.push_back(command);
        advance(now);
    }

    /// Whether refuses() needs the time.
    bool is_spent() const noexcept { return is_spent_; }
    time_point spent_until() const noexcept { return spent_until_; }
    void advance(time_point now) noexcept { is_spent_ = now < spent_until_; }

    bool refuses(std::span<std::byte const> record) const
    {
        return is_spent_ && std::find(commands_.begin(), commands_.end(), identity_of(record)) !=
                                commands_.end();
    }

private:
    static constexpr int share = 10;
    static constexpr std::chrono::seconds burst{1};
    /// A flood whose sender does not wait must not delay errors long after its end.
    static constexpr std::chrono::nanoseconds debt_max = std::chrono::minutes(1);
    static constexpr std::size_t commands_max = 256;

    std::vector<std::uint32_t> commands_; ///< The last that threw.
    time_point spent_until_ = (time_point::min)();
    bool is_spent_ = false;
};

} // namespace perdure::detail

#endif
