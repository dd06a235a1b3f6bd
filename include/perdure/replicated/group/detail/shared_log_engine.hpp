// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_GROUP_DETAIL_SHARED_LOG_ENGINE_HPP
#define PERDURE_REPLICATED_GROUP_DETAIL_SHARED_LOG_ENGINE_HPP

#include <string>
#include <vector>

namespace perdure::detail {

/// The functions of shared_log, which its engine implements.
class shared_log_engine {
public:
    virtual std::vector<std::string> unused() const = 0;
    virtual bool forget(std::string const& group) = 0;

protected:
    ~shared_log_engine() = default;
};

} // namespace perdure::detail

#endif
