// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SQLITE_HASHED_TABLE_HPP
#define PERDURE_DURABLE_DETAIL_SQLITE_HASHED_TABLE_HPP

#include <perdure/bytes/hash.hpp>
#include <perdure/durable/detail/sqlite/errors.hpp>
#include <perdure/durable/detail/sqlite/preupdate.hpp>
#include <perdure/durable/detail/sqlite/statements.hpp>

#include <bit>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <new>
#include <optional>
#include <sqlite3.h>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail::sqlite {

/// Continues a hash with a number: docs/formats/durable.md#the-hash-of-rows.
constexpr std::uint64_t mix(std::uint64_t hash, std::uint64_t number) noexcept
{
    auto x = (hash + 0x9e3779b97f4a7c15) ^ number; // splitmix64
    x = (x ^ x >> 30) * 0xbf58476d1ce4e5b9;
    x = (x ^ x >> 27) * 0x94d049bb133111eb;
    return x ^ x >> 31;
}

/// 1.0 counts as 1, because SQLite converts between them when it stores a row.
inline std::uint64_t mix_value(std::uint64_t hash, sqlite3_value* value)
{
    int const type = sqlite3_value_type(value);
    if (type == SQLITE_FLOAT)
        if (auto const n = sqlite3_value_double(value);
            n < -0x1p63 || n >= 0x1p63 || std::floor(n) < n)
            return mix(mix(hash, SQLITE_FLOAT), std::bit_cast<std::uint64_t>(n));
    if (type == SQLITE_FLOAT || type == SQLITE_INTEGER)
        return mix(mix(hash, SQLITE_INTEGER),
                   static_cast<std::uint64_t>(sqlite3_value_int64(value)));
    auto const size = static_cast<std::size_t>(sqlite3_value_bytes(value)); // Texts become UTF-8.
    void const* const bytes = size == 0 ? "" : sqlite3_value_blob(value);
    if (!bytes)
        throw std::bad_alloc();
    return xxh3_64(bytes, size, mix(hash, static_cast<std::uint64_t>(type)));
}

/* The sum of the hashes of one table's rows.
 *
 * The preupdate hook also reports changes that SQLite undoes later, and its values differ between
 * versions. So the hook takes a row out of the sum before its first change, and settle() adds it
 * again. Three sources give the same sum, and each doubt leads to the next: the hook's last values,
 * a SELECT of the row, and a SELECT of the whole table.
 */
class hashed_table {
public:
    hashed_table(sqlite3* db, preupdate_calls const& calls, statement_cache& cache,
                 std::string const& name, bool has_rowid)
        : db_(db), calls_(calls)
    {
        std::string columns;
        std::vector<char const*> rowid_names{"_rowid_", "rowid", "oid"};
        for (auto const& c : cache.run<std::string, bool, bool, bool>(
                 db, statement_cache::all_rows,
                 "SELECT name, hidden = 2, dflt_value NOT NULL, pk > 0 FROM "
                 "pragma_table_xinfo(?, 'main') ORDER BY cid",
                 name)) {
            auto const& [column_name, is_virtual, has_default, is_key] = c;
            std::erase_if(rowid_names, [&](char const* n) {
                return sqlite3_stricmp(n, std::get<0>(c).c_str()) == 0;
            });
            if (is_virtual) {
                has_virtual_column_ = true;
                continue;
            }
            // Versions number the columns after a virtual one differently.
            if (is_key && !has_rowid && has_virtual_column_)
                has_usable_key_ = false;
            columns += (columns.empty() ? "" : ", ") + quote(column_name);
            has_default_.push_back(has_default);
        }
        select_all_ = "SELECT " + columns + " FROM main." + quote(name);
        if (!has_rowid)
            use_primary_key(cache, name);
        else if (rowid_names.empty())
            has_usable_key_ = false;
        else
            select_one_ = select_all_ + " NOT INDEXED WHERE " + rowid_names.front() + " = ?";
    }

    /// As of the last settle().
    std::uint64_t sum() const noexcept { return sum_; }
    bool is_settled() const noexcept { return !is_stale_ && touched_.empty(); }
    /// The table has the rows that gave this sum.
    void restore(std::uint64_t known) noexcept
    {
        sum_ = known;
        is_stale_ = false;
        touched_.clear();
    }

    /// Call it from the preupdate hook. `may_trust_hook` is false if settle() will not.
    void before_change(int action, sqlite3_int64 old_rowid, sqlite3_int64 new_rowid,
                       bool may_trust_hook) noexcept
    {
        is_stale_ = is_stale_ || !has_usable_key_ || touched_.size() >= touched_max;
        if (is_stale_)
            return;
        try {
            if (action != SQLITE_INSERT)
                remove(old_rowid);
            if (action != SQLITE_DELETE)
                touch(new_rowid, calls_.new_value).first->second.hash =
                    may_trust_hook ? row_from_hook(true) : std::nullopt;
        } catch (...) {
            is_stale_ = true;
        }
    }

    /// @param trusts_hook  SQLite has undone no change since the last call
    void settle(bool trusts_hook)
    {
        if (std::exchange(is_stale_, true))
            return restore(read_all());
        for (auto const& row : touched_) {
            auto const& hash = row.second.hash;
            sum_ += trusts_hook && hash ? *hash : read(row);
        }
        restore(sum_);
    }

private:
    static constexpr std::size_t touched_max = 1 << 19; ///< These take about 50 MB.

    struct releaser {
        void operator()(sqlite3_value* v) const noexcept { sqlite3_value_free(v); }
        void operator()(sqlite3_stmt* s) const noexcept { sqlite3_reset(s); }
    };
    using key_values = std::vector<std::unique_ptr<sqlite3_value, releaser>>;
    struct touched_row {
        key_values key{};                    ///< Empty if the table has rowids.
        std::optional<std::uint64_t> hash{}; ///< After its last change, if the hook has given it.
    };
    /// By the rowid, or else by the hash of the primary key.
    using touched_rows = std::map<std::uint64_t, touched_row>;

    static std::string quote(std::string const& name)
    {
        std::string text = "`"; // SQLite would take an unknown "name" for a text.
        for (char const c : name)
            text.append(c == '`' ? 2 : 1, c);
        return text + '`';
    }

    /// It names the index, because the others already lack the row during the hook.
    void use_primary_key(statement_cache& cache, std::string const& name)
    {
        for (auto const& [index, at, key, collation] :
             cache.run<std::string, int, std::string, std::string>(
                 db_, statement_cache::all_rows,
                 "SELECT i.name, c.cid, c.name, c.coll FROM pragma_index_list(?, 'main') i, "
                 "pragma_index_xinfo(i.name, 'main') c WHERE i.origin = 'pk' AND c.key",
                 name)) {
            select_one_ += key_columns_.empty()
                               ? select_all_ + " INDEXED BY " + quote(index) + " WHERE "
                               : " AND ";
            select_one_ += quote(key) + " = ? COLLATE " + quote(collation);
            key_columns_.push_back(at);
        }
    }

    void remove(sqlite3_int64 rowid)
    {
        auto const [row, is_first] = touch(rowid, calls_.old_value);
        if (is_first) {
            auto const quick = row_from_hook(false);
            sum_ -= quick ? *quick : read(*row);
        }
        if (key_columns_.empty())
            row->second.hash = 0;
    }

    /// Returns the row, and whether this is its first change.
    std::pair<touched_rows::iterator, bool> touch(sqlite3_int64 rowid, preupdate_calls::getter get)
    {
        auto id = key_columns_.empty() ? static_cast<std::uint64_t>(rowid) : 0;
        key_values key;
        key.reserve(key_columns_.size());
        for (int const at : key_columns_) {
            sqlite3_value* value = nullptr;
            check(db_, get(db_, at, &value));
            if (!key.emplace_back(sqlite3_value_dup(value)))
                throw std::bad_alloc();
            // SQLite 3.40 may round an integer here, with the affinity of another column.
            if (sqlite3_value_type(value) == SQLITE_FLOAT && exceeds_real(value))
                is_stale_ = true;
            id = mix_value(id, value);
        }
        return touched_.try_emplace(id, touched_row{.key = std::move(key)});
    }

    /// A REAL column would round such a number, and the hook may come before that.
    static bool exceeds_real(sqlite3_value* value) noexcept
    {
        int const type = sqlite3_value_type(value);
        return (type == SQLITE_INTEGER || type == SQLITE_FLOAT) &&
               std::abs(sqlite3_value_double(value)) >= 0x1p53;
    }

    /// Spares a SELECT where all versions give the values that it would.
    std::optional<std::uint64_t> row_from_hook(bool is_new) const
    {
        if (has_virtual_column_ || !key_columns_.empty())
            return std::nullopt;
        std::uint64_t hash = 0;
        auto const get = is_new ? calls_.new_value : calls_.old_value;
        int at = 0;
        for (bool const has_default : has_default_) {
            sqlite3_value* value = nullptr;
            // SQLite 3.40 gives NULL for a column that is newer than the row.
            if (get(db_, at++, &value) != SQLITE_OK ||
                (has_default && sqlite3_value_type(value) == SQLITE_NULL) ||
                (is_new && exceeds_real(value)))
                return std::nullopt;
            hash = mix_value(hash, value);
        }
        return hash;
    }

    /// Returns 0 if the row does not exist.
    std::uint64_t read(touched_rows::value_type const& row)
    {
        if (!one_)
            one_ = prepare(db_, select_one_);
        std::unique_ptr<sqlite3_stmt, releaser> const s(one_.get());
        auto const id = row.first;
        auto const& key = row.second.key;
        if (key.empty())
            sqlite3_bind_int64(s.get(), 1, static_cast<sqlite3_int64>(id));
        for (int at = 0; auto const& value : key)
            check(db_, sqlite3_bind_value(s.get(), ++at, value.get()));
        if (!step(s.get()))
            return 0;
        std::uint64_t found = 0; // With a collation, several keys lead to one row.
        for (int const at : key_columns_)
            found = mix_value(found, sqlite3_column_value(s.get(), at));
        return key.empty() || found == id ? hash_of_row(s.get()) : 0;
    }

    std::uint64_t read_all() const
    {
        std::uint64_t all = 0;
        for (auto const s = prepare(db_, select_all_); step(s.get());)
            all += hash_of_row(s.get());
        return all;
    }

    bool step(sqlite3_stmt* s) const
    {
        int const result = sqlite3_step(s);
        if (result != SQLITE_ROW && result != SQLITE_DONE)
            check(db_, result);
        return result == SQLITE_ROW;
    }

    static std::uint64_t hash_of_row(sqlite3_stmt* s)
    {
        std::uint64_t hash = 0;
        for (int at = 0, end = sqlite3_column_count(s); at != end; ++at)
            hash = mix_value(hash, sqlite3_column_value(s, at));
        return hash;
    }

    sqlite3* db_;
    preupdate_calls calls_;
    std::string select_all_, select_one_;
    statement one_;
    std::vector<bool> has_default_; ///< For each stored column.
    std::vector<int> key_columns_;  ///< Empty if the table has rowids.
    bool has_virtual_column_ = false, has_usable_key_ = true;

    std::uint64_t sum_ = 0;
    touched_rows touched_;
    bool is_stale_ = true; ///< Only the whole table gives the sum.
};

} // namespace perdure::detail::sqlite

#endif
