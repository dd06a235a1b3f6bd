// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_WRITE_MAKE_LOG_ENGINE_HPP
#define PERDURE_WAL_DETAIL_WRITE_MAKE_LOG_ENGINE_HPP

#include <perdure/wal/detail/write/log_calls.hpp>
#include <perdure/wal/detail/write/log_cutting.hpp>
#include <perdure/wal/detail/write/log_state.hpp>

namespace perdure::detail {

template <class World>
std::shared_ptr<log_engine> make_log_engine(World world, wal_options options)
{
    return new_shared<log_state<World>>(std::move(world), std::move(options));
}

} // namespace perdure::detail

#endif
