// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_MEMORY_BUDGET_HPP
#define PERDURE_REPLICATED_MEMORY_BUDGET_HPP

#include <perdure/replicated/group/memory_budget.hpp>

#endif
