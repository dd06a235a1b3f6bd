// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_SHARED_LOG_HPP
#define PERDURE_REPLICATED_SHARED_LOG_HPP

#include <perdure/replicated/group/shared_log.hpp>

#endif
