// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SQLITE_ERRORS_HPP
#define PERDURE_DURABLE_DETAIL_SQLITE_ERRORS_HPP

#include <perdure/bytes/hash.hpp>
#include <perdure/error.hpp>
#include <perdure/world/detail/explained.hpp>

#include <boost/config.hpp>
#include <boost/system/system_error.hpp>

#include <array>
#include <atomic>
#include <cstdint>
#include <sqlite3.h>
#include <string>
#include <string_view>
#include <utility>

namespace perdure::detail::sqlite {

class result_category final : public boost::system::error_category {
public:
    constexpr result_category() noexcept : error_category(0x51c3a7e20d9b6f41ULL) {}
    char const* name() const noexcept override { return "sqlite"; }
    using error_category::message;
    std::string message(int result) const override { return sqlite3_errstr(result); }
};

inline error_code code_of(int result) noexcept
{
    static result_category const category;
    return {result, category};
}

constexpr int primary(int result) noexcept
{
    return result & 0xff;
}

/// Whether another machine could have had another result for the same SQL and data.
constexpr bool is_local(int result) noexcept
{
    for (int const local :
         {SQLITE_INTERNAL, SQLITE_PERM, SQLITE_BUSY, SQLITE_NOMEM, SQLITE_READONLY,
          SQLITE_INTERRUPT, SQLITE_IOERR, SQLITE_CORRUPT, SQLITE_FULL, SQLITE_CANTOPEN,
          SQLITE_PROTOCOL, SQLITE_NOLFS, SQLITE_NOTADB})
        if (primary(result) == local)
            return true;
    return false;
}

class error_listener {
public:
    virtual void on_error(int result) noexcept = 0;

protected:
    ~error_listener() = default;
};

/** The errors that SQLite has met on this thread.
 *
 *  `apply` may ignore a result of SQLite's C functions, and the next call overwrites the error of
 *  the connection. Only SQLite's error log sees them all, and a process has one such log.
 */
struct BOOST_SYMBOL_VISIBLE thread_errors {
    /// Another fault replaces SQLITE_FULL and SQLITE_INTERRUPT, which may turn out to be none.
    static inline thread_local int first_local = SQLITE_OK;
    static inline thread_local int last = SQLITE_OK;
    /// A virtual table has reported damage, which may also be a mistake of the commands.
    static inline thread_local bool suspects_index = false;
    static inline thread_local bool has_failure = false;     ///< Of any kind.
    static inline thread_local bool has_missed_name = false; ///< See command_outcome.
    static inline thread_local error_listener* listener = nullptr;

    static void note(int result) noexcept
    {
        last = result;
        if (listener)
            listener->on_error(result);
        if (result != SQLITE_OK && result != SQLITE_ROW && result != SQLITE_DONE)
            has_failure = true;
        if (result == SQLITE_CORRUPT_VTAB)
            suspects_index = true;
        else if ((first_local == SQLITE_OK || first_local == SQLITE_FULL ||
                  first_local == SQLITE_INTERRUPT) &&
                 is_local(result))
            first_local = result;
    }
    static void from_log(void*, int result, char const* text) noexcept
    {
        note(result);
        note_text(result, text);
    }
    static void note_text(int result, std::string_view text) noexcept
    {
        if (primary(result) == SQLITE_ERROR)
            for (auto const* start : {"no such function", "unknown function", "no such collation",
                                      "no such module", "no such tokenizer"})
                has_missed_name = has_missed_name || text.starts_with(start);
    }

    static bool hears_log() noexcept
    {
        last = SQLITE_OK;
        sqlite3_log(SQLITE_NOTICE, "perdure opens a database");
        return last == SQLITE_NOTICE;
    }

    // Before main, because SQLite 3.40 takes a log only until its first use.
    static inline int const installed =
        sqlite3_config(SQLITE_CONFIG_LOG, &from_log, static_cast<void*>(nullptr));
};

/// SQLite's messages may quote a user's input, and must not use up the room of explained().
inline bool may_keep(std::string const& text)
{
    static std::array<std::atomic<std::uint64_t>, 256> kept{};
    auto const hash = xxh3_64(text.data(), text.size(), 0);
    for (auto& place : kept)
        if (std::uint64_t found = 0; place.compare_exchange_strong(found, hash) || found == hash)
            return true;
    return false;
}

[[noreturn]] inline void fail(int result, std::string text)
{
    thread_errors::note(result);
    thread_errors::note_text(result, text); // The program may have its own log.
    auto const kind = primary(result);
    auto code = code_of(result);
    if ((kind == SQLITE_CORRUPT && result != SQLITE_CORRUPT_VTAB) || kind == SQLITE_NOTADB)
        code = errc::malformed;
    else if (kind == SQLITE_BUSY)
        code = errc::locked;
    if (kind == SQLITE_ERROR && !may_keep(text))
        throw boost::system::system_error(code, text);
    throw boost::system::system_error(explained(code, std::move(text)));
}

inline void check(sqlite3* db, int result)
{
    if (result != SQLITE_OK)
        fail(result, sqlite3_errmsg(db));
}

} // namespace perdure::detail::sqlite

#endif
