// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SQLITE_OPTIONAL_CALLS_HPP
#define PERDURE_DURABLE_DETAIL_SQLITE_OPTIONAL_CALLS_HPP

#include <boost/config.hpp>

#include <sqlite3.h>

// Functions that a build of SQLite may omit. Programs rarely give its flags to their C++ compiler
// too, so the linker decides where it can. Each pointer is null if SQLite lacks the function.
namespace perdure::detail::sqlite {

#if defined(__GNUC__) && defined(__ELF__)

[[gnu::weakref(BOOST_STRINGIZE(
    sqlite3_progress_handler))]] static decltype(sqlite3_progress_handler) weak_progress_handler;
[[gnu::weakref(
    BOOST_STRINGIZE(sqlite3_deserialize))]] static decltype(sqlite3_deserialize) weak_deserialize;

inline auto* progress_handler_call() noexcept
{
    return &weak_progress_handler;
}
inline auto* deserialize_call() noexcept
{
    return &weak_deserialize;
}

#else

inline decltype(&sqlite3_progress_handler) progress_handler_call() noexcept
{
#ifdef SQLITE_OMIT_PROGRESS_CALLBACK
    return nullptr;
#else
    return &sqlite3_progress_handler;
#endif
}
inline decltype(&sqlite3_deserialize) deserialize_call() noexcept
{
#ifdef SQLITE_OMIT_DESERIALIZE
    return nullptr;
#else
    return &sqlite3_deserialize;
#endif
}

#endif

inline void clear_progress_handler(sqlite3* db) noexcept
{
    if (auto* const set = progress_handler_call())
        set(db, 0, nullptr, nullptr);
}

} // namespace perdure::detail::sqlite

#endif
