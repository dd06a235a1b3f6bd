// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETAIL_INVARIANT_HPP
#define PERDURE_DETAIL_INVARIANT_HPP

// perdure checks itself in three ways. None of them is for bad input or damaged files, which get errors of their own.
//
// 1. BOOST_ASSERT checks a condition in constant time. Users keep their handler, and NDEBUG removes it.
// 2. PERDURE_COSTLY_ASSERT checks a whole data structure, in tests and searches.
// 3. A plain `if` stays in every build, before perdure deletes data, acknowledges a command or overwrites a promise.
//    It stops the object with PERDURE_BROKEN_INVARIANT, and never ends the process.

#include <perdure/error.hpp>

#include <boost/assert.hpp>
#include <boost/assert/source_location.hpp>

#if defined(PERDURE_COSTLY_ASSERTIONS)
#define PERDURE_COSTLY_ASSERT(condition) BOOST_ASSERT(condition)
#else
#define PERDURE_COSTLY_ASSERT(condition) static_cast<void>(0)
#endif

/// errc::broken_invariant, with the file and line of the check.
#define PERDURE_BROKEN_INVARIANT                                                                   \
    ([] {                                                                                          \
        static constexpr ::boost::source_location where(__FILE__, __LINE__, "");                   \
        return ::perdure::error_code(::perdure::errc::broken_invariant, &where);                   \
    }())

#endif
