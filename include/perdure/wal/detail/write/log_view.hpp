// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_WRITE_LOG_VIEW_HPP
#define PERDURE_WAL_DETAIL_WRITE_LOG_VIEW_HPP

#include <perdure/wal/detail/format/chain.hpp>
#include <perdure/wal/detail/write/log_engine.hpp>
#include <perdure/wal/options.hpp>
#include <perdure/world/concepts.hpp>
#include <perdure/world/waiter_queue.hpp>

#include <cstddef>
#include <string>
#include <vector>

namespace perdure::detail {

/// A log_engine for followers, scrubbers and repairs, which read its files themselves. As with log_calls, the bodies are in make_log_engine.hpp.
template <class World>
struct log_view {
    log_engine& engine;

    World const& world() const noexcept;
    wal_options const& options() const noexcept;
    std::string const& directory() const noexcept { return engine.directory(); }
    log_packing const& packing() const noexcept;
    std::vector<chain_segment> chain() const;
    /// The part of the log that is on disk, from the segment with `from` on.
    std::vector<chain_segment> durable_chain(position from) const;
    /// How often the end of the log was cut off.
    std::size_t cuts() const;
    /// The last position that all cuts after the first `known_cuts` have left.
    position last_uncut(std::size_t known_cuts) const;

    /// The operations that wait for more to read. Call check_readers() after you add one.
    waiter_queue<void(error_code)>& readers() const noexcept;
    /// Completes the readers once more is on disk than `known`, or the log was cut more than `known_cuts` times.
    void check_readers(position known, std::size_t known_cuts) const;
};

} // namespace perdure::detail

#endif
