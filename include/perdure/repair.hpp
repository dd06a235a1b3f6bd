// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPAIR_HPP
#define PERDURE_REPAIR_HPP

// Anti-entropy: finds the differences between two copies, and repairs one from the other.

#include <perdure/repair/copy.hpp>
#include <perdure/repair/repair.hpp>

#endif
