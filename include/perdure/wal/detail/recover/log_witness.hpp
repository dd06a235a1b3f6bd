// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_RECOVER_LOG_WITNESS_HPP
#define PERDURE_WAL_DETAIL_RECOVER_LOG_WITNESS_HPP

#include <perdure/error.hpp>
#include <perdure/wal/detail/format/end_note.hpp>
#include <perdure/world/detail/any_files.hpp>

namespace perdure::detail {

/// Keeps a file outside a log in step with its records. The log calls it in the job that writes a
/// group of records, so one call runs at a time, and the log's lock file is held.
class log_witness {
public:
    virtual ~log_witness() = default;

    /// An error counts as that of the write, so the log survives a shortage.
    virtual void before_records(any_files&, error_code&) = 0;
    /// The records are durable in the log's first directory, and are acknowledged next.
    virtual void after_records(any_files&, end_note const&) = 0;
};

} // namespace perdure::detail

#endif
