// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_WRITE_CONSUMER_HOLDS_HPP
#define PERDURE_WAL_DETAIL_WRITE_CONSUMER_HOLDS_HPP

#include <perdure/detail/volume.hpp>
#include <perdure/time.hpp>
#include <perdure/wal/detail/read/consumer_look.hpp>
#include <perdure/wal/detail/read/place_match.hpp>
#include <perdure/wal/detail/write/log_keeping.hpp>
#include <perdure/wal/options.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Turns the places of a log's consumers into holds, and decides which consumers are stuck. No input
 * or output, clock or lock.
 *
 * A consumer can register at any time without the writer. So a trim or a retention may move the
 * front only with the result of a look that is no older than itself.
 *
 * Invariants:
 *   1. an older look never replaces a newer one;
 *   2. where a place or the list of consumers is in doubt, the holds keep more, never less.
 */
class consumer_holds {
public:
    using chain_view = std::span<chain_segment const>;

    explicit consumer_holds(wal_options const& options) : options_(&options) {}

    /// Whether looks must be repeated, because holds depend on them.
    bool is_watching() const noexcept { return !holds_.empty(); }

    consumer_look request(reader_place const& start)
    {
        consumer_look look{++requested_, options_->directory, stored_};
        if (!options_->read_only)
            look.declared = options_->consumers;
        look.start = start;
        return look;
    }

    /// Returns the consumers that have become stuck.
    std::vector<consumer_status> update(consumer_look&& look, chain_view chain, position durable,
                                        log_keeping& keeping, time_point now)
    {
        std::vector<consumer_status> newly_stuck;
        if (look.number <= applied_ || chain.empty())
            return newly_stuck;
        applied_ = look.number;
        if (look.error) // An unknown consumer may need every record.
            look.consumers.assign(1, {std::string(unknown), {}, look.error});
        note_arrivals(durable, now, look.consumers.empty());

        std::vector<progress> progressed;
        std::vector<log_holds::id> holds;
        for (auto const& consumer : look.consumers) {
            auto const rules = rules_of(consumer.name);
            auto const from = (std::max)(keeping.front(), needed_from(consumer, rules, chain));
            holds.push_back(keeping.hold(from, "consumer " + consumer.name));

            auto status = status_of(consumer, chain, durable);
            auto p = progress_of(consumer.name, now);
            if (p.committed != status.committed || status.lag_records == 0)
                p = {status.committed, now, p.is_stuck};
            bool const is_late = rules.stuck_after.count() != 0 &&
                                 (std::min)(since(p.moved, now), lag_time(status, durable, now)) >=
                                     rules.stuck_after;
            status.is_stuck = is_late || status.error == errc::position_out_of_range ||
                              (from < keeping.wanted() && !look.error &&
                               !volume{look.free_bytes}.fits_lag(status.lag_bytes));
            if (!std::exchange(p.is_stuck, status.is_stuck) && status.is_stuck)
                newly_stuck.push_back(std::move(status));
            progressed.push_back(p);
        }
        // The new holds come first, or the front would move in between.
        for (auto const old : std::exchange(holds_, std::move(holds)))
            keeping.release(old);
        stored_ = std::move(look.consumers);
        progress_ = std::move(progressed);
        return newly_stuck;
    }

    std::vector<consumer_status> all(chain_view chain, position durable, time_point now) const
    {
        std::vector<consumer_status> out;
        for (std::size_t i = 0; i != stored_.size(); ++i) {
            auto& status = out.emplace_back(status_of(stored_[i], chain, durable));
            status.lag_time = lag_time(status, durable, now);
            status.is_stuck = progress_[i].is_stuck;
        }
        return out;
    }

    std::vector<std::string> stuck() const
    {
        std::vector<std::string> names;
        for (std::size_t i = 0; i != stored_.size(); ++i)
            if (progress_[i].is_stuck)
                names.push_back(stored_[i].name);
        return names;
    }

private:
    static constexpr char const* unknown = "*";

    struct progress {
        position committed = 0;
        time_point moved{};
        bool is_stuck = false;
    };
    /// A look has found the log at this position.
    struct arrival {
        position durable = 0;
        time_point at{};
    };

    static std::chrono::milliseconds since(time_point then, time_point now)
    {
        return std::chrono::duration_cast<std::chrono::milliseconds>(now - then);
    }

    declared_consumer rules_of(std::string const& name) const
    {
        for (auto const& declared : options_->consumers)
            if (declared.name == name)
                return declared;
        return {};
    }
    progress progress_of(std::string const& name, time_point now) const
    {
        for (std::size_t i = 0; i != stored_.size(); ++i)
            if (stored_[i].name == name)
                return progress_[i];
        return {0, now};
    }

    static position needed_from(stored_consumer const& consumer, declared_consumer const& rules,
                                chain_view chain)
    {
        position const from = consumer.error ? 1 : match_place(consumer.place, chain).common + 1;
        return (std::max)(from, retention_front(chain, {.bytes_max = rules.bytes_max}, 0));
    }

    void note_arrivals(position durable, time_point now, bool is_unneeded)
    {
        if (is_unneeded)
            return arrivals_.clear();
        if (arrivals_.empty() || arrivals_.back().durable < durable)
            arrivals_.push_back({durable, now});
        if (arrivals_.size() < 1024)
            return;
        // The older half loses every second entry, so recent lags stay exact.
        std::size_t kept = 0;
        for (std::size_t i = 0; i != arrivals_.size(); ++i)
            if (i >= 512 || i % 2 == 0)
                arrivals_[kept++] = arrivals_[i];
        arrivals_.resize(kept);
    }
    std::chrono::milliseconds lag_time(consumer_status const& status, position durable,
                                       time_point now) const
    {
        for (auto const& a : arrivals_)
            if (a.durable > durable - status.lag_records)
                return since(a.at, now);
        return {};
    }

    wal_options const* options_;
    std::uint64_t requested_ = 0, applied_ = 0;
    std::vector<stored_consumer> stored_;
    std::vector<progress> progress_; // Of each of those.
    std::vector<log_holds::id> holds_;
    std::vector<arrival> arrivals_;
};

} // namespace perdure::detail

#endif
