// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SQLITE_FILE_CHECK_HPP
#define PERDURE_DURABLE_DETAIL_SQLITE_FILE_CHECK_HPP

#include <perdure/durable/detail/sqlite/errors.hpp>
#include <perdure/durable/detail/sqlite/statements.hpp>

#include <filesystem>
#include <functional>
#include <set>
#include <sqlite3.h>
#include <string>
#include <string_view>

namespace perdure::detail::sqlite {

/// Reads only the main file, and ignores the lock of the state's own connection.
inline connection open_immutable(std::string const& path)
{
    auto const absolute = std::filesystem::absolute(path).generic_string();
    std::string uri = absolute.starts_with('/') ? "file://" : "file:///";
    for (char const c : absolute)
        uri += c == '%' ? "%25" : c == '?' ? "%3f" : c == '#' ? "%23" : std::string(1, c);
    return open_connection(uri + "?immutable=1", SQLITE_OPEN_READONLY | SQLITE_OPEN_URI);
}

/// Prepares SQL with stand-ins for the collations and functions that on_open adds. Returns null if
/// the schema needs more than those.
inline statement prepare_without_program(sqlite3* db, char const* sql)
{
    sqlite3_collation_needed(db, nullptr, [](void*, sqlite3* in, int encoding, char const* name) {
        sqlite3_create_collation(in, name, encoding, nullptr,
                                 [](void*, int, void const*, int, void const*) { return 0; });
    });
    for (std::set<std::string> added;;) {
        sqlite3_stmt* s = nullptr;
        if (int const result = sqlite3_prepare_v2(db, sql, -1, &s, nullptr);
            primary(result) != SQLITE_ERROR) {
            check(db, result);
            return statement(s);
        }
        std::string name = sqlite3_errmsg(db); // "unknown function: name()"
        name.erase(0, name.rfind(' ') + 1);
        name = name.substr(0, name.find('('));
        if (!added.insert(name).second)
            return nullptr;
        sqlite3_create_function(
            db, name.c_str(), -1, SQLITE_UTF8 | SQLITE_DETERMINISTIC | SQLITE_INNOCUOUS, nullptr,
            [](sqlite3_context*, int, sqlite3_value**) {}, nullptr, nullptr);
    }
}

/// Fails the reads of a connection once they are cancelled. SQLite 3.40 checks all pages in one
/// step, which neither calls a progress handler nor notices an interruption.
class cancellable_reads : sqlite3_io_methods {
public:
    cancellable_reads(sqlite3* db, std::function<bool()> const& is_cancelled)
        : sqlite3_io_methods(), is_cancelled_(is_cancelled)
    {
        check(db, sqlite3_file_control(db, "main", SQLITE_FCNTL_FILE_POINTER,
                                       static_cast<void*>(&file_)));
        original_ = file_->pMethods;
        file_->pMethods = &(static_cast<sqlite3_io_methods&>(*this) = *original_);
        xRead = &read;
    }
    cancellable_reads(cancellable_reads const&) = delete;
    cancellable_reads& operator=(cancellable_reads const&) = delete;
    ~cancellable_reads() { file_->pMethods = original_; }

private:
    static int read(sqlite3_file* file, void* to, int size, sqlite3_int64 offset) noexcept
    {
        auto const& self = *static_cast<cancellable_reads const*>(file->pMethods);
        return self.is_cancelled_() ? SQLITE_INTERRUPT
                                    : self.original_->xRead(file, to, size, offset);
    }

    std::function<bool()> const& is_cancelled_;
    sqlite3_file* file_ = nullptr;
    sqlite3_io_methods const* original_ = nullptr;
};

/// Throws if the pages of a copy are damaged. Violated constraints, stale virtual tables and unused
/// pages do not count, because all members may have them, and then none could give a copy.
inline void check_pages(std::string const& path, std::function<bool()> const& is_cancelled)
{
    auto const db = open_immutable(path);
    cancellable_reads const reads(db.get(), is_cancelled);
    auto const s = prepare_without_program(db.get(), "PRAGMA quick_check(1)");
    if (!s)
        return;
    int const result = sqlite3_step(s.get());
    if (is_cancelled()) // SQLite takes a failed read for damage.
        fail(SQLITE_INTERRUPT, "the check of a copy was cancelled");
    if (is_local(result) && result != SQLITE_CORRUPT_VTAB)
        fail(result, std::string("SQLite cannot check a copy: ") + sqlite3_errmsg(db.get()));
    if (result != SQLITE_ROW)
        return;
    constexpr std::string_view about_pages = "*** in database main ***\n";
    if (auto const text = column<std::string>(s.get(), 0);
        text.starts_with(about_pages) && !text.ends_with("never used"))
        fail(SQLITE_CORRUPT, "SQLite finds damage in a copy: " + text.substr(about_pages.size()));
}

} // namespace perdure::detail::sqlite

#endif
