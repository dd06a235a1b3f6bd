// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SUPPORT_CANCEL_AFTER_HPP
#define PERDURE_TESTS_SUPPORT_CANCEL_AFTER_HPP

// Boost 1.86 added it. A test cannot hold this condition itself, because together.cmake copies only its #include lines.
#if __has_include(<boost/asio/cancel_after.hpp>)
#include <boost/asio/cancel_after.hpp>
#endif

#endif
