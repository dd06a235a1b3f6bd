// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SUPPORT_TEST_DATA_HPP
#define PERDURE_TESTS_SUPPORT_TEST_DATA_HPP

/// The path of tests/data. Only main.cpp knows it, so that a compiler cache can serve all other files to another checkout.
extern char const* const test_data;

#endif
