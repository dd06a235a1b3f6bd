// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_LONE_MEMBER_HPP
#define PERDURE_REPLICATED_LONE_MEMBER_HPP

#include <perdure/replicated/consensus/lone_member.hpp>

#endif
