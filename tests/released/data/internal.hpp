// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_RELEASED_DATA_INTERNAL_HPP
#define PERDURE_TESTS_RELEASED_DATA_INTERNAL_HPP

// The private headers that the programs need. The build collects the includes of a program without
// their conditions, so they stand here.

#include <perdure/config.hpp>
#if PERDURE_VERSION_MINOR == 7
#include <perdure/availability/evidence_text.hpp>
#include <perdure/detector/heartbeat_codec.hpp>
#include <perdure/replicated/group/detail/admin/admin_message.hpp>
#include <perdure/snapshot/catalogue.hpp>
#include <perdure/snapshot/object_catalogue.hpp>
#else
#include <perdure/availability/detail/evidence_text.hpp>
#include <perdure/detector/detail/heartbeat_codec.hpp>
#include <perdure/replicated/detail/group/admin/admin_message.hpp>
#include <perdure/snapshot/detail/objects/object_catalogue.hpp>
#include <perdure/snapshot/detail/store/catalogue.hpp>
#endif

/// Finds a name whether the build has it in `detail` or not.
namespace internal {
using namespace perdure;
using namespace perdure::availability;
using namespace perdure::availability::detail;
using namespace perdure::detail;
} // namespace internal

#endif
