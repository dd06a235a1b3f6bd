// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_CONFIG_HPP
#define PERDURE_CONFIG_HPP

// Every public header reaches this file before any code. Each message is the name of a missing
// file, because that stops a compiler at once, and #error would be followed by pages of others.

#include <version>

// clang-format off
#if defined(__clang__) && __clang_major__ < 22
#include <perdure needs Clang 22 or GCC 16, or a newer version>
#elif defined(__GNUC__) && !defined(__clang__) && __GNUC__ < 16
#include <perdure needs GCC 16 or Clang 22, or a newer version>
#elif __cplusplus <= 202002L && !(defined(_MSVC_LANG) && _MSVC_LANG > 202002L)
#include <perdure needs C++23: compile with -std=c++23>
#elif !defined(__cpp_lib_flat_set)
#include <perdure needs the C++ library of GCC 16 or Clang 22: pass --gcc-install-dir or -stdlib=libc++>
#elif !defined(__cpp_exceptions)
#include <perdure needs exceptions: compile without -fno-exceptions>
#endif
// clang-format on

/// The version of these headers, for programs that print it; nothing in the library depends on it.
#define PERDURE_VERSION_MAJOR 0
#define PERDURE_VERSION_MINOR 9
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

// The secret needs OpenSSL, which other engines do not, so a program asks for it separately.
#if defined(PERDURE_COMPILED_SECRET)
#define PERDURE_SECRET_DECL
#else
#define PERDURE_SECRET_DECL inline
#endif

namespace boost::asio {} // namespace boost::asio

namespace perdure {
namespace asio = boost::asio;
} // namespace perdure

#endif
