// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_FOUND_GROUP_HPP
#define PERDURE_REPLICATED_FOUND_GROUP_HPP

#include <perdure/replicated/group/found_group.hpp>

#endif
