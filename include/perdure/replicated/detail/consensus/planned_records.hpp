// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_PLANNED_RECORDS_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_PLANNED_RECORDS_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/detail/record_source.hpp>
#include <perdure/replicated/detail/consensus/entry.hpp>
#include <perdure/replicated/detail/consensus/entry_batch.hpp>
#include <perdure/replicated/detail/consensus/log.hpp>
#include <perdure/replicated/detail/consensus/log_record.hpp>

#include <cstddef>
#include <utility>
#include <vector>

namespace perdure::detail {

/// The records of one step. They share their entries with the log, until the disk's buffer copies
/// them.
class planned_records final : public record_source {
public:
    /** Takes the log's changes since the last call, in records not much longer than `size`. They
     *  must be written together or not at all.
     *
     *  @param part  how many bytes of stored entries one call writes again; 0 for all. See
     *               replicated_log::rewrites().
     *  @returns     whether the log may be trimmed before its last new beginning, once these
     *               records are on the disk. Without `part`, these records are that beginning.
     */
    bool take(replicated_log& log, std::size_t size, std::size_t part)
    {
        BOOST_ASSERT(empty());
        return log.plan_records(size, part, [this](log_record const& r, entry_batch&& entries) {
            plans_.push_back({r, std::move(entries)});
        });
    }

    std::size_t size() const override { return plans_.size(); }
    std::size_t bytes_of(std::size_t record) const override
    {
        return encoded_size(plans_[record].head, plans_[record].entries);
    }
    void encode(std::size_t record, record_writer& to) const override
    {
        auto const& [head, entries] = plans_[record];
        unchecked_writer out{to.claim(size_of_head(head))};
        encode_head(head, entries.count, out);
        for (auto const& part : entries.parts)
            to.bytes(part.view());
    }

    std::vector<std::vector<std::byte>> encoded() const
    {
        std::vector<std::vector<std::byte>> all;
        for (std::size_t i = 0; i != size(); ++i) {
            record_writer to(all.emplace_back(bytes_of(i)).data());
            encode(i, to);
        }
        return all;
    }

    bool empty() const noexcept { return plans_.empty(); }
    void clear() noexcept { plans_.clear(); }

private:
    struct plan {
        log_record head; ///< Without entries.
        entry_batch entries;
    };

    std::vector<plan> plans_;
};

} // namespace perdure::detail

#endif
