// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_RELEASED_DATA_ADMIN_MESSAGES_HPP
#define PERDURE_TESTS_RELEASED_DATA_ADMIN_MESSAGES_HPP

// The build collects the includes of a program without their conditions, so this one needs a header.
#if __has_include(<perdure/replicated/group/detail/admin/admin_message.hpp>)
#include <perdure/replicated/group/detail/admin/admin_message.hpp>
#else // Up to 0.6.0.
#include <perdure/replicated/group/detail/admin_message.hpp>
#endif

#endif
