// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_STATUS_HPP
#define PERDURE_REPLICATED_STATUS_HPP

#include <perdure/replicated/group/status.hpp>

#endif
