// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_DETAIL_DAMAGED_LOG_HPP
#define PERDURE_STANDBY_DETAIL_DAMAGED_LOG_HPP

#include <perdure/repair/repair.hpp>
#include <perdure/wal/closed_log_copy.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

namespace perdure::detail {

/// A log that has lost records, and gets them from the primary. It holds the log's lock. Its
/// functions block, so they run in file jobs.
template <class Files>
class damaged_log {
public:
    /// The result of one round of the repair.
    struct round {
        std::optional<std::vector<std::byte>> question; ///< Nothing: the repair has ended.
        std::chrono::nanoseconds pause{};               ///< Before the question is sent.
        bool is_whole = false;                          ///< No shared record is missing.
        std::uint64_t found = 0;                        ///< The records from the primary so far.
    };

    damaged_log(Files const& files, wal_options const& options, std::uint64_t salt, error_code& ec)
        : log_(files, options, salt), report_(log_.open(ec))
    {
    }

    wal_format::log_id id() const noexcept { return log_.id(); }
    recovery_report const& report() const noexcept { return report_; }

    /// Asks for the lost records up to `common`. Later ones are not repaired, because the primary
    /// lacks them. @param has_diverged  there are such later records
    round begin(position common, bool has_diverged, error_code& ec)
    {
        has_diverged_ = has_diverged;
        log_.ask_up_to(common);
        repair_.emplace(log_, repair_options{.answer_bytes = 1 << 20, .compare = false});
        return next(ec);
    }

    round take(std::span<std::byte const> answer, error_code& ec)
    {
        error_code not_kept;
        repair_->take(
            answer,
            [&](repair_item const& item) {
                if (!not_kept)
                    found_ += log_.keep(item, not_kept);
            },
            ec);
        if (!ec)
            ec = not_kept;
        return ec ? round{std::nullopt, {}, false, found_} : next(ec);
    }

private:
    round next(error_code& ec)
    {
        round out{std::nullopt, repair_->pause(), false, found_};
        out.question = repair_->next();
        if (out.question)
            return out;
        // Otherwise the primary has trimmed some records, or the local ones may not be its own.
        out.is_whole = log_.lost().empty() && !log_.uncertain();
        if (out.is_whole || has_diverged_) // Otherwise a copy replaces the log.
            log_.finish(ec);
        return out;
    }

    closed_log_copy<Files> log_;
    recovery_report report_;
    std::optional<repair> repair_;
    std::uint64_t found_ = 0;
    bool has_diverged_ = false;
};

} // namespace perdure::detail

#endif
