// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_GROUP_MEMBER_HPP
#define PERDURE_REPLICATED_GROUP_MEMBER_HPP

#include <perdure/replicated/group/group_member.hpp>

#endif
