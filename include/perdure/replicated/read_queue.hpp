// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_READ_QUEUE_HPP
#define PERDURE_REPLICATED_READ_QUEUE_HPP

#include <perdure/replicated/consensus/read_queue.hpp>

#endif
