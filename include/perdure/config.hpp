// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_CONFIG_HPP
#define PERDURE_CONFIG_HPP

// Said before pages of other errors. By default, Visual C++ reports its standard only in _MSVC_LANG.
#if __cplusplus < 202002L && !(defined(_MSVC_LANG) && _MSVC_LANG >= 202002L)
#error "perdure needs C++20: compile with -std=c++20 or newer"
#endif

#if !defined(__cpp_exceptions)
#error "perdure needs exceptions, as Boost.Asio's coroutines do: compile without -fno-exceptions"
#endif

/// The version of these headers, for programs that print it; nothing in the library depends on it.
#define PERDURE_VERSION_MAJOR 0
#define PERDURE_VERSION_MINOR 8
#define PERDURE_VERSION_PATCH 0

// What is no template is compiled by every file that uses it, or once for all of them if the program defines
// PERDURE_SEPARATE_COMPILATION: headers then only declare it. src.hpp defines PERDURE_SOURCE in exactly one
// file, and there the bodies are ordinary definitions, which every compiler must emit.
#if !defined(PERDURE_SEPARATE_COMPILATION)
#define PERDURE_DECL inline
#define PERDURE_BODIES 1
#elif defined(PERDURE_SOURCE)
#define PERDURE_DECL
#define PERDURE_BODIES 1
#else
#define PERDURE_DECL
#define PERDURE_BODIES 0
#endif

// The bodies of snapshots need Boost.Serialization, so another file may compile them.
#if !defined(PERDURE_SEPARATE_COMPILATION) || defined(PERDURE_COMPILE_PART_SNAPSHOT)
#define PERDURE_SNAPSHOT_BODIES 1
#else
#define PERDURE_SNAPSHOT_BODIES 0
#endif

namespace boost::asio {} // namespace boost::asio

namespace perdure {
namespace asio = boost::asio;
} // namespace perdure

#endif
