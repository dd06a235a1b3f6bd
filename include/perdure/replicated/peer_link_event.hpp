// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_PEER_LINK_EVENT_HPP
#define PERDURE_REPLICATED_PEER_LINK_EVENT_HPP

#include <perdure/replicated/link/peer_link_event.hpp>

#endif
