// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_CONSENSUS_DETAIL_PLANNED_RECORDS_HPP
#define PERDURE_REPLICATED_CONSENSUS_DETAIL_PLANNED_RECORDS_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/detail/record_source.hpp>
#include <perdure/replicated/consensus/entry.hpp>
#include <perdure/replicated/consensus/log.hpp>
#include <perdure/replicated/consensus/log_record.hpp>

#include <cstddef>
#include <vector>

namespace perdure::detail {

/// The records of one step, which still refer to the entries of their log. Encode them before the
/// replica gets its next input.
class planned_records final : public record_source {
public:
    /// As replicated_log::take_records.
    bool take(replicated_log& log, std::size_t size, std::size_t part)
    {
        BOOST_ASSERT(empty());
        log_ = &log;
        return log.plan_records(size, part, [this](log_record const& r, auto const& entries) {
            plans_.push_back({r, entries.size(), encoded_size(r, entries)});
            return plans_.back().bytes;
        });
    }

    std::size_t size() const override { return plans_.size(); }
    std::size_t bytes_of(std::size_t record) const override { return plans_[record].bytes; }
    void encode(std::size_t record, std::byte* to) const override
    {
        auto const& [head, count, bytes] = plans_[record];
        auto const entries = log_->range(head.first, count);
        PERDURE_COSTLY_ASSERT(encoded_size(head, entries) == bytes);
        encode_with_entries(head, entries, unchecked_writer{to});
    }

    bool empty() const noexcept { return plans_.empty(); }
    void clear() noexcept { plans_.clear(); }

private:
    struct plan {
        log_record head; ///< Without entries.
        std::size_t count;
        std::size_t bytes;
    };

    replicated_log const* log_ = nullptr;
    std::vector<plan> plans_;
};

} // namespace perdure::detail

#endif
