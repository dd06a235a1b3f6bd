// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SQLITE_ROW_HASH_HPP
#define PERDURE_DURABLE_DETAIL_SQLITE_ROW_HASH_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/bytes/hash.hpp>
#include <perdure/durable/detail/sqlite/hashed_table.hpp>
#include <perdure/durable/detail/sqlite/preupdate.hpp>
#include <perdure/durable/detail/sqlite/statements.hpp>
#include <perdure/durable/detail/sqlite/undo_watch.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <span>
#include <sqlite3.h>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

namespace perdure::detail::sqlite {

/* A running hash of all rows of the ordinary tables: docs/formats/durable.md#the-hash-of-rows.
 *
 * It depends on the rows alone, and not on the way to them. So equal data has equal hashes, and each
 * member may begin at any position. Its SQL must run as the library's.
 *
 * Invariants:
 *   1. after settle(), value() is the same as if all tables were read;
 *   2. stored sums count only with the header of their transaction, because a program without the
 *      hash may have written since.
 */
class row_hash {
public:
    /// The connection must outlive this object.
    row_hash(sqlite3* db, preupdate_calls const& calls) : db_(db), calls_(calls)
    {
        calls_.set_hook(db_, &on_change, this);
    }
    row_hash(row_hash const&) = delete;
    row_hash& operator=(row_hash const&) = delete;
    ~row_hash() { calls_.set_hook(db_, nullptr, nullptr); }

    /// Never 0.
    std::uint64_t value() const noexcept { return total_ | 1; }

    /// Takes the stored sums, or else reads all tables. It writes nothing.
    void load(bool has_notes)
    {
        committed_.clear();
        if (has_notes)
            for (auto const& [note] : run<bytes>("SELECT bytes FROM perdure_notes WHERE key = -9"))
                if (byte_reader in(note); in.u8() == version && in.u64() == hash_of_header()) {
                    auto const sums = in.bytes(in.remaining());
                    committed_.assign(sums.begin(), sums.end());
                }
        has_new_schema_ = true;
        return_to_commit();
        encode_sums(committed_);
    }

    /// A transaction has begun. The last one may have been undone.
    void on_begin()
    {
        if (std::exchange(is_in_transaction_, true))
            return_to_commit();
    }

    void on_command() noexcept { undo_.begin_command(db_); }
    /// The command returns to a savepoint.
    void on_rollback() noexcept { undo_.on_rollback(); }

    /// Call it from the authorizer, because the hook misses the rows that these statements change.
    void on_prepare(int action, char const* first, char const* second, char const* schema) noexcept
    {
        if ((action == SQLITE_INSERT || action == SQLITE_UPDATE || action == SQLITE_DELETE) &&
            !find(schema, first) && std::string_view(first) != "sqlite_master")
            undo_.may_miss_writes = true;
        bool const alters = action == SQLITE_ALTER_TABLE;
        bool const replaces = alters || action == SQLITE_DROP_TABLE;
        if (!replaces && action != SQLITE_CREATE_TABLE && action != SQLITE_CREATE_VTABLE &&
            action != SQLITE_DROP_VTABLE)
            return;
        if (sqlite3_stricmp(alters ? first : schema, "main") != 0)
            return;
        may_have_other_tables_ = true;
        if (auto* const t = replaces ? find("main", alters ? second : first) : nullptr)
            has_suspects_ = t->is_suspect = true;
    }

    /// A command has ended, or was undone. No statement is running.
    void settle()
    {
        if (has_suspects_ || (may_have_other_tables_ && schema_version() != listed_version_)) {
            list_tables();
            return settle_all();
        }
        bool const trusts_hook = undo_.has_kept_all(db_);
        for (auto* const t : changed_) {
            total_ -= t->share;
            total_ += settle(*t, trusts_hook);
        }
        changed_.clear();
    }

    /// The last write of a transaction.
    void store()
    {
        encode_sums(committed_);
        note_.clear();
        byte_writer out(note_);
        out.u8(version);
        out.u64(hash_of_header());
        out.bytes(committed_);
        run("REPLACE INTO perdure_notes VALUES (-9, ?)", note_);
        is_in_transaction_ = has_new_schema_ = false;
    }

private:
    using bytes = std::vector<std::byte>;
    static constexpr std::uint8_t version = 1;

    struct table {
        hashed_table rows;
        std::uint64_t name_hash = 0;
        std::uint64_t share = 0; ///< Of the total.
        bool is_suspect = false; ///< A statement that alters or drops it was prepared.
    };

    template <class... Columns>
    std::vector<std::tuple<Columns...>> run(std::string_view sql, auto const&... arguments)
    {
        return cache_.run<Columns...>(db_, statement_cache::all_rows, sql, arguments...);
    }

    std::int64_t schema_version()
    {
        return std::get<0>(run<std::int64_t>("PRAGMA schema_version").at(0));
    }

    std::uint64_t hash_of_header()
    {
        auto const found = run<bytes>("SELECT bytes FROM perdure_notes WHERE key = 0");
        if (found.empty())
            return 0;
        auto const& header = std::get<0>(found.front());
        return xxh3_64(header.data(), header.size(), 0);
    }

    table* find(char const* schema, std::string_view name) noexcept
    {
        if (!schema || std::string_view(schema) != "main")
            return nullptr;
        auto const at = tables_.find(name);
        return at == tables_.end() ? nullptr : &at->second;
    }

    static void on_change(void* self, sqlite3*, int action, char const* schema, char const* name,
                          sqlite3_int64 old_rowid, sqlite3_int64 new_rowid) noexcept
    {
        auto& h = *static_cast<row_hash*>(self);
        auto* const t = h.find(schema, name);
        if (!t || t->is_suspect)
            return;
        if (t->rows.is_settled())
            h.changed_.push_back(t);
        h.undo_.on_change(h.calls_.trigger_depth(h.db_) != 0);
        t->rows.before_change(action, old_rowid, new_rowid, !h.undo_.has_doubt());
    }

    void list_tables()
    {
        changed_.clear();
        auto before = std::exchange(tables_, {});
        // A table that outlives its virtual table remains a 'shadow' until SQLite rereads the schema.
        for (auto const& [name, has_rowid] : run<std::string, bool>(
                 R"(SELECT name, NOT wr FROM pragma_table_list t WHERE schema = 'main' AND
                    substr(name, 1, 7) <> 'sqlite_' AND name <> 'perdure_notes' AND
                    (type = 'table' OR type = 'shadow' AND NOT EXISTS (
                        SELECT 1 FROM main.sqlite_schema v WHERE v.type = 'table' AND rootpage = 0 AND
                        v.name || '_' = rtrim(t.name, replace(t.name, '_', '')) COLLATE NOCASE)))")) {
            if (auto known = before.extract(name); known && !known.mapped().is_suspect)
                tables_.insert(std::move(known));
            else
                tables_.emplace(name, table{{db_, calls_, cache_, name, has_rowid},
                                            xxh3_64(name.data(), name.size(), 0)});
        }
        changed_.reserve(tables_.size()); // The hook must not throw.
        listed_version_ = schema_version();
        has_new_schema_ = true;
        has_suspects_ = may_have_other_tables_ = undo_.may_miss_writes = false;
        cache_.clear(); // Each command visits all statements of the connection.
        expire_statements();
    }

    /// A kept statement then passes on_prepare() again. Any change of a flag has this effect.
    void expire_statements() noexcept
    {
        int is_on = 0;
        sqlite3_db_config(db_, SQLITE_DBCONFIG_TRIGGER_EQP, -1, &is_on);
        for (int i = 0; i != 2; ++i)
            sqlite3_db_config(db_, SQLITE_DBCONFIG_TRIGGER_EQP, 1 - is_on, &is_on);
    }

    static std::uint64_t settle(table& t, bool trusts_hook)
    {
        t.rows.settle(trusts_hook);
        return t.share = t.rows.sum() == 0 ? 0 : mix(t.name_hash, t.rows.sum());
    }

    void settle_all()
    {
        changed_.clear();
        total_ = 0;
        for (auto& named : tables_)
            total_ += settle(named.second, false);
    }

    void return_to_commit()
    {
        if (has_new_schema_ || has_suspects_) {
            tables_.clear();
            list_tables();
        }
        if (byte_reader in(committed_); committed_.size() == 8 * tables_.size())
            for (auto& named : tables_)
                named.second.rows.restore(in.u64());
        settle_all();
    }

    void encode_sums(bytes& to) const
    {
        to.clear();
        byte_writer out(to);
        for (auto const& named : tables_)
            out.u64(named.second.rows.sum());
    }

    sqlite3* db_;
    preupdate_calls calls_;
    statement_cache cache_;
    undo_watch undo_;
    std::map<std::string, table, std::less<>> tables_;
    std::vector<table*> changed_;
    std::uint64_t total_ = 0;
    bytes committed_; ///< The sums of the tables.
    bytes note_;
    std::int64_t listed_version_ = 0;
    bool may_have_other_tables_ = false, has_suspects_ = false;
    bool has_new_schema_ = false; ///< The tables were listed after the last commit.
    bool is_in_transaction_ = false;
};

} // namespace perdure::detail::sqlite

#endif
