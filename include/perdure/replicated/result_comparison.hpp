// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_RESULT_COMPARISON_HPP
#define PERDURE_REPLICATED_RESULT_COMPARISON_HPP

#include <perdure/replicated/group/result_comparison.hpp>

#endif
