// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_PARTS_HPP
#define PERDURE_DURABLE_PARTS_HPP

// Include this for a basic_durable with a custom log or store, in a program that defines
// PERDURE_SEPARATE_COMPILATION.

#include <perdure/durable/detail/durable_parts.hpp>

#endif
