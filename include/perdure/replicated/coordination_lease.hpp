// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_COORDINATION_LEASE_HPP
#define PERDURE_REPLICATED_COORDINATION_LEASE_HPP

#include <perdure/replicated/coordination/coordination_lease.hpp>

#endif
