// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_REPLICA_EFFECTS_HPP
#define PERDURE_REPLICATED_REPLICA_EFFECTS_HPP

#include <perdure/replicated/consensus/replica_effects.hpp>

#endif
