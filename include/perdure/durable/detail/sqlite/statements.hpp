// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SQLITE_STATEMENTS_HPP
#define PERDURE_DURABLE_DETAIL_SQLITE_STATEMENTS_HPP

#include <perdure/durable/detail/sqlite/errors.hpp>

#include <concepts>
#include <cstddef>
#include <limits>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <sqlite3.h>
#include <string>
#include <string_view>
#include <tuple>
#include <type_traits>
#include <utility>
#include <vector>

namespace perdure::detail::sqlite {

struct closer {
    void operator()(sqlite3* db) const noexcept { sqlite3_close_v2(db); }
    void operator()(sqlite3_stmt* s) const noexcept { sqlite3_finalize(s); }
};
using connection = std::unique_ptr<sqlite3, closer>;
using statement = std::unique_ptr<sqlite3_stmt, closer>;

inline connection open_connection(std::string const& path, int flags, char const* vfs = nullptr)
{
    sqlite3* opened = nullptr;
    int const result = sqlite3_open_v2(
        path.c_str(), &opened,
        flags | SQLITE_OPEN_NOMUTEX | SQLITE_OPEN_PRIVATECACHE | SQLITE_OPEN_EXRESCODE, vfs);
    connection db(opened);
    if (result != SQLITE_OK)
        fail(result, "cannot open " + path);
    return db;
}

inline statement prepare(sqlite3* db, std::string const& sql)
{
    char const* rest = sql.c_str();
    auto const next = [&] {
        sqlite3_stmt* s = nullptr;
        check(db, sqlite3_prepare_v3(db, rest, -1, SQLITE_PREPARE_PERSISTENT, &s, &rest));
        return statement(s);
    };
    auto first = next();
    if (!first || next())
        fail(SQLITE_MISUSE, "the SQL must be one statement; sqlite3_exec runs several");
    return first;
}

template <class T>
concept nullable = std::same_as<T, std::optional<typename T::value_type>>;

template <class T>
int bind_value(sqlite3_stmt* s, int at, T const& value)
{
    if constexpr (std::same_as<T, std::nullptr_t> || std::same_as<T, std::nullopt_t>) {
        return sqlite3_bind_null(s, at);
    } else if constexpr (nullable<T>) {
        return value ? bind_value(s, at, *value) : sqlite3_bind_null(s, at);
    } else if constexpr (std::integral<T>) {
        if (!std::in_range<sqlite3_int64>(+value))
            fail(SQLITE_RANGE, "argument " + std::to_string(at) + " exceeds 2^63 - 1");
        return sqlite3_bind_int64(s, at, static_cast<sqlite3_int64>(value));
    } else if constexpr (std::floating_point<T>) {
        return sqlite3_bind_double(s, at, static_cast<double>(value));
    } else if constexpr (std::convertible_to<T const&, std::string_view>) {
        if constexpr (std::is_pointer_v<T>)
            if (!value)
                return sqlite3_bind_null(s, at);
        std::string_view const text = value; // If it is empty, its null data would bind NULL.
        return sqlite3_bind_text64(s, at, text.empty() ? "" : text.data(), text.size(),
                                   SQLITE_STATIC, SQLITE_UTF8);
    } else {
        static_assert(
            std::convertible_to<T const&, std::span<std::byte const>>,
            "an argument of SQL must be a number, a text, std::bytes, or an optional one");
        std::span<std::byte const> const bytes = value;
        return bytes.empty()
                   ? sqlite3_bind_zeroblob(s, at, 0)
                   : sqlite3_bind_blob64(s, at, bytes.data(), bytes.size(), SQLITE_STATIC);
    }
}

template <class T>
T column(sqlite3_stmt* s, int at)
{
    int const type = sqlite3_column_type(s, at);
    auto const require = [&](bool fits, char const* otherwise) {
        if (!fits)
            fail(SQLITE_MISMATCH, "column " + std::to_string(at + 1) + otherwise);
    };
    require(nullable<T> || type != SQLITE_NULL, " is NULL; read it as a std::optional");
    if constexpr (nullable<T>) {
        return type == SQLITE_NULL ? T() : T(column<typename T::value_type>(s, at));
    } else if constexpr (std::integral<T>) {
        auto const value = sqlite3_column_int64(s, at);
        require(type == SQLITE_INTEGER && std::cmp_equal(+static_cast<T>(value), value),
                " is no integer in the range of its C++ type");
        return static_cast<T>(value);
    } else if constexpr (std::floating_point<T>) {
        require(type == SQLITE_INTEGER || type == SQLITE_FLOAT, " is no number");
        return static_cast<T>(sqlite3_column_double(s, at));
    } else {
        static_assert(
            std::same_as<T, std::string> || std::same_as<T, std::vector<std::byte>>,
            "a column must be a number, std::string, std::vector<std::byte>, or an optional one");
        void const* const data =
            type == SQLITE_BLOB ? sqlite3_column_blob(s, at) : sqlite3_column_text(s, at);
        if (!data && sqlite3_errcode(sqlite3_db_handle(s)) == SQLITE_NOMEM)
            fail(SQLITE_NOMEM, "cannot read a column");
        auto const* const first = static_cast<typename T::value_type const*>(data);
        return T(first, first + sqlite3_column_bytes(s, at));
    }
}

/// Runs SQL, and keeps the prepared statements.
class statement_cache {
public:
    static constexpr auto all_rows = (std::numeric_limits<std::size_t>::max)();

    /// Returns the first rows, or none without `Columns`.
    template <class... Columns, class... Arguments>
    std::vector<std::tuple<Columns...>> run(sqlite3* db, std::size_t rows_max, std::string_view sql,
                                            Arguments const&... arguments)
    {
        auto const taken = take(db, sql);
        auto* const s = taken.get();
        std::unique_ptr<sqlite3_stmt, resetter> const in_use(s);
        check_count("parameters", sqlite3_bind_parameter_count(s), sizeof...(Arguments));
        [[maybe_unused]] int at = 0;
        (check(db, bind_value(s, ++at, arguments)), ...);
        std::vector<std::tuple<Columns...>> rows;
        while (rows.size() != rows_max && step(s))
            if constexpr (sizeof...(Columns) != 0) {
                check_count("columns", sqlite3_column_count(s), sizeof...(Columns));
                rows.push_back(
                    row<Columns...>(s, std::make_integer_sequence<int, sizeof...(Columns)>()));
            }
        if (rows.size() == rows_max) // It has not ended, and its end may fail.
            check(db, sqlite3_reset(s));
        return rows;
    }

    void clear() noexcept { prepared_.clear(); }

private:
    struct resetter {
        void operator()(sqlite3_stmt* s) const noexcept
        {
            sqlite3_reset(s);
            sqlite3_clear_bindings(s);
        }
    };
    /// Most comparisons then need no text.
    struct shorter_first {
        using is_transparent = void;
        bool operator()(std::string_view a, std::string_view b) const noexcept
        {
            return a.size() != b.size() ? a.size() < b.size() : a < b;
        }
    };
    static constexpr std::size_t statements_max = 256;

    /// A user's SQL function may run SQL itself, even the statement that has called it.
    std::shared_ptr<sqlite3_stmt> take(sqlite3* db, std::string_view sql)
    {
        if (auto const at = prepared_.find(sql);
            at != prepared_.end() && at->second.use_count() == 1)
            return at->second;
        if (prepared_.size() >= statements_max)
            clear();
        std::shared_ptr<sqlite3_stmt> made = prepare(db, std::string(sql));
        prepared_.emplace(sql, made);
        return made;
    }

    static bool step(sqlite3_stmt* s)
    {
        int const result = sqlite3_step(s);
        if (result != SQLITE_ROW && result != SQLITE_DONE)
            check(sqlite3_db_handle(s), result);
        return result == SQLITE_ROW;
    }

    template <class... Columns, int... At>
    static std::tuple<Columns...> row(sqlite3_stmt* s, std::integer_sequence<int, At...>)
    {
        return {column<Columns>(s, At)...};
    }

    static void check_count(char const* what, int in_sql, std::size_t in_call)
    {
        if (std::cmp_not_equal(in_sql, in_call))
            fail(SQLITE_RANGE, "the SQL has " + std::to_string(in_sql) + ' ' + what +
                                   ", and the call has " + std::to_string(in_call));
    }

    std::map<std::string, std::shared_ptr<sqlite3_stmt>, shorter_first> prepared_;
};

} // namespace perdure::detail::sqlite

#endif
