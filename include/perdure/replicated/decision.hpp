// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DECISION_HPP
#define PERDURE_REPLICATED_DECISION_HPP

#include <perdure/replicated/consensus/decision.hpp>

#endif
