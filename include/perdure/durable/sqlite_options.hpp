// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_SQLITE_OPTIONS_HPP
#define PERDURE_DURABLE_SQLITE_OPTIONS_HPP

#include <perdure/config.hpp>

#include <functional>
#include <string>

struct sqlite3;

namespace perdure {

namespace detail::sqlite {
struct preupdate_calls;
}

/// Options of a sqlite_state. Those that affect results must be the same on all members.
struct sqlite_options {
    /// SQL statements that fill a new database. **Never change them once a state exists**, because
    /// an empty member may replay the log from here. Change the schema with a command.
    std::string schema{};
    /// If true, SQLite enforces foreign keys. Deferred ones are checked after each command.
    /// A database refuses to open with another value than its first, because results would differ.
    bool foreign_keys = false;
    /// Called for each new connection, to add deterministic functions and collations, and to set
    /// pragmas such as `cache_size`, which is 32 MiB. It must not write, or lower `max_page_count`.
    /// A new database has no tables yet, so prepare your statements at their first use.
    std::function<void(sqlite3*)> on_open{};
    /// Called before that connection closes, to finalize the statements that you have kept. It must
    /// not throw. You may also finalize them later, but they fail from then on. If a command runs
    /// one, the state stops, because other members could get another result.
    std::function<void()> on_close{};
    /// Set it to sqlite_row_hash(), so that members compare their rows, and not only their results.
    /// Each member may turn it on or off at any restart. The first opening with it reads all tables.
    detail::sqlite::preupdate_calls const* hash = nullptr;
};

} // namespace perdure

#endif
