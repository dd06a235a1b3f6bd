// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_REPLICATED_CONSENSUS_RECORDS_HPP
#define PERDURE_TESTS_REPLICATED_CONSENSUS_RECORDS_HPP

#include <perdure/replicated/detail/consensus/entry_batch.hpp>
#include <perdure/replicated/detail/consensus/log.hpp>
#include <perdure/replicated/detail/consensus/log_record.hpp>
#include <perdure/replicated/detail/consensus/planned_records.hpp>

#include <cstddef>
#include <utility>
#include <vector>

// The records of a member's log, as plain bytes.
namespace test {

inline std::vector<std::byte> encode_log_record(perdure::detail::log_record const& r)
{
    std::vector<std::byte> bytes;
    perdure::detail::append_with_entries(r, r.entries, bytes);
    return bytes;
}

/// Appends the records of planned_records::take to `to`, and returns its result.
inline bool take_records(perdure::detail::replicated_log& log, std::size_t size,
                         std::vector<std::vector<std::byte>>& to, std::size_t part = 0)
{
    perdure::detail::planned_records planned;
    bool const may_trim = planned.take(log, size, part);
    for (auto& record : planned.encoded())
        to.push_back(std::move(record));
    return may_trim;
}

} // namespace test

#endif
