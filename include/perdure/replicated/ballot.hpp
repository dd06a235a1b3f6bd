// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_BALLOT_HPP
#define PERDURE_REPLICATED_BALLOT_HPP

#include <perdure/replicated/consensus/ballot.hpp>

#endif
