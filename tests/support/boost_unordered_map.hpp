// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SUPPORT_BOOST_UNORDERED_MAP_HPP
#define PERDURE_TESTS_SUPPORT_BOOST_UNORDERED_MAP_HPP

// Since Boost 1.84 the map serializes itself, and the former header refuses to compile.
#include <boost/unordered_map.hpp>
#include <boost/version.hpp>
#if BOOST_VERSION < 108400
#include <boost/serialization/boost_unordered_map.hpp>
#endif

#endif
