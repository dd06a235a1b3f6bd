// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_DIRECTORY_HISTORY_WITNESS_HPP
#define PERDURE_DURABLE_DETAIL_DIRECTORY_HISTORY_WITNESS_HPP

#include <perdure/detail/shared_function.hpp>
#include <perdure/durable/detail/directory/manifest.hpp>
#include <perdure/durable/detail/directory/state_directory.hpp>
#include <perdure/error.hpp>
#include <perdure/wal/detail/recover/log_witness.hpp>

#include <cstdint>
#include <utility>

namespace perdure::detail {

/* Keeps the history in a state's directory in step with its log.
 *
 * Invariants:
 *   1. an opening's mark and life are durable before its first record is written. Otherwise that
 *      record would pass for an earlier writer's;
 *   2. the manifest names a segment before a record in it is acknowledged, unless the disk refuses
 *      that. The log's own files can all be lost together, so they cannot prove their end.
 */
class history_witness final : public log_witness {
public:
    using save_function = shared_function<void(any_files&, error_code&)>;

    /// @param unsaved  the writes for which the opening had no space. May be null
    history_witness(state_directory directory, save_function unsaved)
        : directory_(std::move(directory)), unsaved_(std::move(unsaved))
    {
    }

    void before_records(any_files& files, error_code& ec) override
    {
        if (!unsaved_)
            return;
        unsaved_(files, ec);
        if (!ec)
            unsaved_ = nullptr;
    }

    void after_records(any_files& files, end_note const& end) override
    {
        if (std::exchange(noted_, end.sequence) == end.sequence)
            return;
        error_code ignored; // An older note only proves less.
        directory_.update_manifest(
            files, [&](manifest& m) { m.end = end; }, ignored);
    }

private:
    state_directory directory_;
    save_function unsaved_;
    std::uint64_t noted_ = 1; ///< The manifest itself proves that the log had a first segment.
};

} // namespace perdure::detail

#endif
