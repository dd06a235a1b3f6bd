// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_PEER_LINK_OPTIONS_HPP
#define PERDURE_REPLICATED_PEER_LINK_OPTIONS_HPP

#include <perdure/replicated/link/peer_link_options.hpp>

#endif
