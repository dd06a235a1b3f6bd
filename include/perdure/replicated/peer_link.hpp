// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_PEER_LINK_HPP
#define PERDURE_REPLICATED_PEER_LINK_HPP

#include <perdure/replicated/link/peer_link.hpp>

#endif
