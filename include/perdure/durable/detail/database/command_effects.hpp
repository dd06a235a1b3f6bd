// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_DATABASE_COMMAND_EFFECTS_HPP
#define PERDURE_DURABLE_DETAIL_DATABASE_COMMAND_EFFECTS_HPP

#include <perdure/durable/detail/commands/command_stamp.hpp>
#include <perdure/wal/position.hpp>

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <utility>

/* Notices a replay in which SQL fails that once succeeded: docs/formats/durable.md#effects-of-sql.
 *
 * Each stamp shows the effects of a few earlier commands. It shows no errors or results, because
 * another version of SQLite may word them differently.
 */
namespace perdure::detail {

/// The effects of five positions in a row, in the 32 bits of command_stamp::earlier_effects.
struct logged_effects {
    static constexpr unsigned count = 5, position_bits = 22;
    static constexpr position position_mask = (position{1} << position_bits) - 1;

    position first = 0;
    std::uint32_t effects = 0;

    /// @param at  the position of the stamp's record
    static logged_effects decode(std::uint32_t bits, position at) noexcept
    {
        auto const distance = (at - bits) & position_mask;
        return distance != 0 && distance <= at
                   ? logged_effects{at - distance, bits >> position_bits}
                   : logged_effects();
    }
    std::uint32_t encode() const noexcept
    {
        return static_cast<std::uint32_t>(first & position_mask) | effects << position_bits;
    }

    /// Calls `f(position, command_effect)` for the known ones.
    void for_each(auto f) const
    {
        for (unsigned i = 0; i != count; ++i)
            if (auto const effect = effects >> 2 * i & 3; effect != 0)
                f(first + i, static_cast<command_effect>(effect));
    }
};

/// The effects that the log does not show yet, oldest first.
class unlogged_effects {
public:
    /// @param logged  by the record at this position, which another member may have written
    void on_applied(position at, command_effect effect, logged_effects const& logged)
    {
        logged.for_each([this](position shown, command_effect) {
            while (!all_.empty() && all_.front().first <= shown)
                all_.pop_front();
        });
        if (all_.size() == size_max) // Records without stamps show nothing.
            all_.pop_front();
        if (effect != command_effect::unknown)
            all_.emplace_back(at, effect);
    }

    /// @param reached  the state's position, which may have leapt
    /// @param begins_unknown  see command_stamp::has_rules_of_0_9
    std::optional<logged_effects> take(position reached, bool begins_unknown)
    {
        while (!all_.empty() && reached - all_.front().first > size_max)
            all_.pop_front();
        if (all_.empty())
            return std::nullopt;
        logged_effects next{all_.front().first - (begins_unknown ? 1 : 0)};
        for (; !all_.empty() && all_.front().first - next.first < logged_effects::count;
             all_.pop_front())
            next.effects |= static_cast<std::uint32_t>(all_.front().second)
                            << 2 * (all_.front().first - next.first);
        return next;
    }

private:
    static constexpr std::size_t size_max = 1 << 16;

    std::deque<std::pair<position, command_effect>> all_;
};

/// Compares the effects that commands have here with those that later records show.
class effect_check {
public:
    void on_applied(position at, command_outcome outcome)
    {
        if (outcome.effect == command_effect::unknown || outcome.effect == command_effect::rows)
            return;
        if (lesser_.size() == size_max)
            lesser_.erase(lesser_.begin());
        lesser_.emplace(at, outcome.effect);
        if (outcome.has_missed_name)
            doubtful_.insert(at);
    }

    /// Returns a command that had a greater effect when the record was written, or 0.
    position compare(logged_effects const& logged)
    {
        position lost = 0;
        logged.for_each([&](position at, command_effect shown) {
            doubtful_.erase(at);
            if (auto const own = lesser_.extract(at); own && own.mapped() < shown && lost == 0)
                lost = at;
        });
        return lost;
    }

    /// A command that has missed a function or its like, and whose effect no record has shown, or 0.
    position first_doubtful() const noexcept { return doubtful_.empty() ? 0 : *doubtful_.begin(); }
    void end_replay() noexcept { doubtful_.clear(); }

private:
    static constexpr std::size_t size_max = 1 << 16;

    std::map<position, command_effect> lesser_; ///< Those that have changed no rows.
    std::set<position> doubtful_;
};

} // namespace perdure::detail

#endif
