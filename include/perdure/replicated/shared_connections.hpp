// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_SHARED_CONNECTIONS_HPP
#define PERDURE_REPLICATED_SHARED_CONNECTIONS_HPP

#include <perdure/replicated/link/shared_connections.hpp>

#endif
