// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_REPLICATED_HPP
#define PERDURE_REPLICATED_REPLICATED_HPP

#include <perdure/replicated/group/replicated.hpp>

#endif
