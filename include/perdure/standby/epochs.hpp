// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_EPOCHS_HPP
#define PERDURE_STANDBY_EPOCHS_HPP

// A state without a primary begins epochs too, so they belong to the part `durable`.
#include <perdure/durable/detail/directory/epochs.hpp>
#include <perdure/replicated/consensus/ballot.hpp>

#endif
