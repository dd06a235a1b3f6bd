// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SQLITE_PREUPDATE_HPP
#define PERDURE_DURABLE_DETAIL_SQLITE_PREUPDATE_HPP

#include <sqlite3.h>

// sqlite3.h hides these unless the program repeats the flag that the library was compiled with.
#ifndef SQLITE_ENABLE_PREUPDATE_HOOK
extern "C" {
SQLITE_API void* sqlite3_preupdate_hook(sqlite3*,
                                        void (*)(void*, sqlite3*, int, char const*, char const*,
                                                 sqlite3_int64, sqlite3_int64),
                                        void*);
SQLITE_API int sqlite3_preupdate_old(sqlite3*, int, sqlite3_value**);
SQLITE_API int sqlite3_preupdate_new(sqlite3*, int, sqlite3_value**);
SQLITE_API int sqlite3_preupdate_depth(sqlite3*);
}
#endif

namespace perdure::detail::sqlite {

/// Only sqlite_row_hash() names these functions, so other programs link with any build of SQLite.
struct preupdate_calls {
    using getter = int (*)(sqlite3*, int, sqlite3_value**);

    decltype(&sqlite3_preupdate_hook) set_hook = nullptr;
    getter old_value = nullptr, new_value = nullptr;
    int (*trigger_depth)(sqlite3*) = nullptr;
};

} // namespace perdure::detail::sqlite

#endif
