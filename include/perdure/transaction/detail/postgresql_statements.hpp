// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TRANSACTION_DETAIL_POSTGRESQL_STATEMENTS_HPP
#define PERDURE_TRANSACTION_DETAIL_POSTGRESQL_STATEMENTS_HPP

#include <algorithm>
#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace perdure::detail {

/// A statement, with a value for each $1, $2 in it.
struct sql_statement {
    std::string text;
    std::vector<std::optional<std::string>> values{}; ///< None: NULL.
    bool is_users = false; ///< The program wrote it, so its rows mean nothing to perdure.
};
using sql_batch = std::vector<sql_statement>;

/// A database's response to a batch of statements.
struct sql_answer {
    std::vector<std::string> rows{}; ///< The values that perdure's own statements return.
    std::size_t idle = 0;            ///< Statements that found nothing to change.
    std::string last{};              ///< The command tag of the last one: "PREPARE TRANSACTION".
    std::string state{}; ///< The SQLSTATE of the one that failed; the others had no effect either.
    std::string error{}; ///< Its error message.
    bool lacks_place = false; ///< It failed because `max_prepared_transactions` was reached.
};

/// A string constant that is right whatever `standard_conforming_strings` is.
inline std::string sql_literal(std::string const& text)
{
    std::string q = "E'";
    for (char const c : text) {
        if (c == '\'' || c == '\\')
            q += c;
        q += c;
    }
    return q + "'";
}

/// Removes the next word and the comments before it. Returns the word in lower case.
inline std::string take_sql_word(std::string_view& text)
{
    for (std::size_t depth = 0; !text.empty();) {
        std::size_t skipped = 2;
        if (text.starts_with("/*"))
            ++depth;
        else if (depth != 0 && text.starts_with("*/"))
            --depth;
        else if (depth != 0 || std::string_view(" \t\n\r\f\v;").find(text[0]) != text.npos)
            skipped = 1;
        else if (text.starts_with("--"))
            skipped = (std::min)(text.find_first_of("\r\n"), text.size());
        else
            break;
        text.remove_prefix(skipped);
    }
    std::string word;
    for (char c : text) {
        if (c >= 'A' && c <= 'Z')
            c = static_cast<char>(c - 'A' + 'a');
        if ((c < 'a' || c > 'z') && (c < '0' || c > '9') && c != '_')
            break;
        word += c;
    }
    text.remove_prefix(word.size());
    return word;
}

/// Whether a statement would commit or discard the changes before it. Its first words show that,
/// because the server takes one command at a time, and lets no procedure end a transaction block.
inline bool ends_transaction(std::string_view text)
{
    auto const first = take_sql_word(text), second = take_sql_word(text);
    if (first == "rollback")
        return second != "to" && take_sql_word(text) != "to";
    return first == "commit" || first == "end" || first == "abort" ||
           (first == "prepare" && second == "transaction");
}

/// An expression for "PLACES SERVER/DATABASE". The server's identifier is drawn by initdb, and its
/// physical standbys share it.
inline constexpr char const* which_database =
    "concat(current_setting('max_prepared_transactions'), ' ', "
    "(pg_control_system()).system_identifier, '/', current_database())";

/// The state of a new connection, as the server reports it. A pooler may have chosen the database,
/// and changed settings.
struct sql_session {
    std::string database{};
    std::string statement_timeout{};
    /// A statement that releases the session's locks, and repeats those settings.
    std::string restore{};
    /// Two columns, each after a comma: which_database, and the number by which servers from version
    /// 10 on report a transaction's outcome. The first is costly, so it is a constant unless a
    /// pooler may change the server.
    std::string receipt{};

    /// Each gives one row, for the members in their order. `process` is the server's process id as
    /// libpq knows it; a pooler makes one up.
    static sql_batch questions(int process)
    {
        std::string const which = which_database;
        return {{"SELECT current_database()"},
                {"SHOW statement_timeout"},
                {"SELECT 'SELECT pg_advisory_unlock_all()' || "
                 "string_agg(format(', set_config(%L, %L, false)', name, setting), '') "
                 "FROM (SELECT name, setting FROM pg_settings WHERE source = 'session' "
                 "AND context = 'user' AND name NOT LIKE 'transaction%' "
                 "UNION ALL SELECT 'role', current_setting('role')) AS settings"},
                {"SELECT format(', %s, %s', CASE WHEN pg_backend_pid() = $1 THEN quote_literal(" +
                     which +
                     ") ELSE $2 END, "
                     "CASE WHEN current_setting('server_version_num')::int >= 100000 "
                     "THEN 'txid_current()' ELSE 'NULL' END)",
                 {std::to_string(process), which}}};
    }

    /// All databases of a server share the names of prepared transactions.
    std::string name_of(std::string const& key) const { return key + '@' + database; }

    /// Undoes the program's changes to the session. They would outlast PREPARE TRANSACTION, and the
    /// current role would own the transaction. The last statement also selects `columns`.
    void append_reset(sql_batch& all, std::string const& columns = {}) const
    {
        all.push_back({"SET SESSION AUTHORIZATION DEFAULT"});
        all.push_back({"RESET ALL"});
        all.push_back({restore + columns});
    }
};

} // namespace perdure::detail

#endif
