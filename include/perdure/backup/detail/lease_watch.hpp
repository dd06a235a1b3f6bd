// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BACKUP_DETAIL_LEASE_WATCH_HPP
#define PERDURE_BACKUP_DETAIL_LEASE_WATCH_HPP

#include <perdure/time.hpp>

#include <algorithm>
#include <charconv>
#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace perdure::detail {

/// The times of the lock that a durable state's backup holds in an object store.
struct backup_lease {
    static constexpr std::chrono::seconds length{90}, renewed_every{30}, watched_every{5};
};

/* Decides whether the holder of a lease is dead, from a series of looks at its lock.
 *
 * After a reboot or a move, a directory cannot tell whether it is the original or a copy. Only the
 * holder can show that, by changing the lock. No clock of the holder counts.
 *
 * Invariants:
 *   1. silence counts only between two looks that the storage has answered;
 *   2. the storage may have been away between them, so one pause counts for one renewal at most;
 *   3. a sign of life is final. A release is one too.
 */
class lease_watch {
public:
    bool has_begun() const noexcept { return holder_ != 0 || is_alive_; }
    bool is_alive() const noexcept { return is_alive_; }
    std::uint64_t holder() const noexcept { return holder_; }
    bool has_expired(std::chrono::seconds lease) const noexcept
    {
        return !is_alive_ && silent_ms_ / 1000 >= static_cast<std::uint64_t>(lease.count());
    }

    /// @param unix_ms  of this machine. It only measures the pause across a restart
    void on_look(std::uint64_t holder, std::uint64_t revision, time_point now,
                 std::uint64_t unix_ms)
    {
        constexpr std::uint64_t pause_max = backup_lease::renewed_every / millisecond;
        if (has_begun() && (holder != holder_ || revision != revision_))
            on_life();
        if (is_alive_)
            return;
        if (looked_ms_ != 0 || looked_at_)
            silent_ms_ += (std::min)(
                pause_max, looked_at_
                               ? static_cast<std::uint64_t>((now - *looked_at_) / millisecond)
                               : unix_ms - (std::min)(unix_ms, looked_ms_));
        holder_ = holder;
        revision_ = revision;
        looked_at_ = now;
        looked_ms_ = unix_ms;
    }
    /// The storage has not answered, so the holder could not renew either.
    void on_failure() noexcept
    {
        looked_at_.reset();
        looked_ms_ = 0;
    }
    void on_life() noexcept
    {
        *this = {};
        is_alive_ = true;
    }

    /// One line: docs/formats/backup.md.
    std::string encode() const
    {
        if (is_alive_)
            return std::string(alive_line);
        return std::to_string(holder_) + ' ' + std::to_string(revision_) + ' ' +
               std::to_string(silent_ms_) + ' ' + std::to_string(looked_ms_) + '\n';
    }
    /// Nothing if encode() would not write this text.
    static std::optional<lease_watch> decode(std::string_view text)
    {
        lease_watch w;
        w.is_alive_ = text == alive_line;
        auto rest = text;
        for (auto* const number : {&w.holder_, &w.revision_, &w.silent_ms_, &w.looked_ms_}) {
            auto const word = rest.substr(0, rest.find(' '));
            std::from_chars(word.data(), word.data() + word.size(), *number);
            rest.remove_prefix((std::min)(rest.size(), word.size() + 1));
        }
        return w.has_begun() && w.encode() == text ? std::optional(w) : std::nullopt;
    }

private:
    static constexpr std::chrono::milliseconds millisecond{1};
    static constexpr std::string_view alive_line = "copy\n";

    std::uint64_t holder_ = 0, revision_ = 0;
    std::uint64_t silent_ms_ = 0;
    std::uint64_t looked_ms_ = 0;         ///< 0: the last look has failed.
    std::optional<time_point> looked_at_; ///< Of the last look, if this process has taken it.
    bool is_alive_ = false;
};

} // namespace perdure::detail

#endif
