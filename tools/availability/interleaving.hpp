// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_INTERLEAVING_HPP
#define PERDURE_TOOLS_AVAILABILITY_INTERLEAVING_HPP

#include "samples.hpp"

#include <chrono>
#include <cstddef>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <utility>

namespace tool::detail {

/** Collects the evidence that a column names services whose checks are interleaved.
 *
 *  It looks at each return of a value after rows with other values. A service returns at its own
 *  pace, or with another result if the rows are changes. A message returns by
 *  chance, and later than usual, because the other rows have taken its turn.
 */
class interleaving {
public:
    /// @param most  values beyond this number are ignored, because a few suffice as evidence
    void add(std::string_view value, sample const& s, std::size_t most)
    {
        ++rows_;
        if (latest_ == nullptr || latest_->first != value) {
            auto const found = values_.find(value);
            latest_ = found != values_.end() ? &*found : nullptr;
        }
        if (latest_ != nullptr) {
            auto& last = latest_->second;
            seen const now{s, rows_, rows_ - last.row, std::chrono::abs(s.at - last.check.at)};
            bool const changes = s.down != last.check.down;
            bool const keeps_pace = 2 * now.gap <= 3 * last.gap && 2 * last.gap <= 3 * now.gap;
            // The changes of one service take turns too, but with alternating results.
            bool const keeps_turn = now.rows_apart == last.rows_apart && s.down == previous_.down;
            if (now.rows_apart > 1) {
                ++returns_;
                if (changes || last.rows_apart != 0) // Otherwise no pace is known yet.
                    returns_at_pace_ += changes || keeps_pace || keeps_turn ? 1 : -1;
            }
            last = now;
        } else if (values_.size() < most) {
            latest_ = &*values_.emplace(value, seen{s, rows_}).first;
            ties_ += rows_ > 1 && s.at == previous_.at ? 1 : 0;
        }
        previous_ = s;
    }

    /// Returns like those of a service, minus the others. A service with one row never returns, but
    /// it may share its time with another. Values that rarely repeat are rather ids.
    /// @param is_name  by its title; that counts unless the rows are even and its values are random
    [[nodiscard]] long evidence(bool is_name, bool are_rows_even) const
    {
        bool const has_few = values_.size() < 16 && 2 * values_.size() <= rows_;
        bool const by_title = is_name && !(are_rows_even && returns_at_pace_ < 0);
        return (by_title ? returns_ : returns_at_pace_) + (has_few ? ties_ : 0);
    }

private:
    struct seen {
        sample check;
        std::size_t row;
        std::size_t rows_apart = 0;
        std::chrono::milliseconds gap{};
    };

    std::map<std::string, seen, std::less<>> values_;
    std::pair<std::string const, seen>* latest_ = nullptr; ///< saves the search if a value repeats
    std::size_t rows_ = 0;
    long returns_ = 0, returns_at_pace_ = 0, ties_ = 0;
    sample previous_{};
};

} // namespace tool::detail

#endif
