// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETAIL_RECORD_SOURCE_HPP
#define PERDURE_DETAIL_RECORD_SOURCE_HPP

#include <cstddef>

namespace perdure::detail {

/// Records that are not encoded yet, so that a log can have them encoded into its own buffer.
class record_source {
public:
    /// The number of records.
    virtual std::size_t size() const = 0;
    virtual std::size_t bytes_of(std::size_t record) const = 0;
    /// Writes exactly bytes_of(record) bytes.
    virtual void encode(std::size_t record, std::byte* to) const = 0;

protected:
    record_source() = default;
    record_source(record_source const&) = default;
    record_source& operator=(record_source const&) = default;
    ~record_source() = default;
};

} // namespace perdure::detail

#endif
