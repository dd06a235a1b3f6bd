// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETAIL_CPP_INT_HPP
#define PERDURE_DETAIL_CPP_INT_HPP

#include <boost/version.hpp>

#include <version>

// With -std=gnu++23, which is CMake's default, older versions of Boost.Math define the numeric_limits
// of __float128. libstdc++ has those too, so that part of Boost cannot compile.
#if defined(_GLIBCXX_RELEASE) && BOOST_VERSION < 108500
#if !defined(BOOST_CSTDFLOAT_NO_LIBQUADMATH_SUPPORT)
#define BOOST_CSTDFLOAT_NO_LIBQUADMATH_SUPPORT
#endif
#endif

#include <boost/multiprecision/cpp_int.hpp>

#endif
