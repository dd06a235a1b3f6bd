// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SYSTEM_FAILOVER_PAIR_HPP
#define PERDURE_TESTS_SYSTEM_FAILOVER_PAIR_HPP

#include "options.hpp"
#include "tree.hpp"

namespace failover {

/// The demonstration with two machines, of which one is primary: what a standby can do and what it cannot. Gives the exit status.
int demonstrate_pair(options const& o, tree source);

/// One of the two, until it is killed or not primary any more.
int run_pair_machine(options const& o);

} // namespace failover

#endif
