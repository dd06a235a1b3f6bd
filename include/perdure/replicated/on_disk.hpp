// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_ON_DISK_HPP
#define PERDURE_REPLICATED_ON_DISK_HPP

#include <perdure/replicated/consensus/on_disk.hpp>

#endif
