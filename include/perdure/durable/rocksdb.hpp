// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_ROCKSDB_HPP
#define PERDURE_DURABLE_ROCKSDB_HPP

#include <perdure/durable/detail/database/database_edge.hpp>
#include <perdure/durable/detail/database/rocksdb_database.hpp>

#include <cstddef>
#include <optional>
#include <rocksdb/db.h>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure {

/** The base of a state whose data is a RocksDB database: see docs/databases.md.
 *
 *  @par Errors         Functions throw `boost::system::system_error`. A read that fails in `apply`
 *                      stops the state, even if `apply` catches that.
 *  @par Thread safety  Use the database only in `apply` and in queries, which run one at a time.
 */
class rocksdb_state {
public:
    /// Commands may have idempotency keys, and come from clients.
    static constexpr bool exactly_once = true;

    /// The writes of `rocksdb::WriteBatch` that have the same effect on all members.
    class writer {
    public:
        /// Sets the value of a key.
        void Put(rocksdb::ColumnFamilyHandle* in, rocksdb::Slice key, rocksdb::Slice value)
        {
            to_->put(in, key, value);
        }
        /// The same in the default column family.
        void Put(rocksdb::Slice key, rocksdb::Slice value) { Put(nullptr, key, value); }
        /// Removes a key, if it exists.
        void Delete(rocksdb::ColumnFamilyHandle* in, rocksdb::Slice key) { to_->erase(in, key); }
        /// The same in the default column family.
        void Delete(rocksdb::Slice key) { Delete(nullptr, key); }
        /// Reads the value, merges at once, and puts the result. It throws `invalid_argument` as a
        /// `system_error`, and changes nothing, if the merge operator is missing or fails.
        void Merge(rocksdb::ColumnFamilyHandle* in, rocksdb::Slice key, rocksdb::Slice operand)
        {
            to_->merge(in, key, operand);
        }
        /// The same in the default column family.
        void Merge(rocksdb::Slice key, rocksdb::Slice operand) { Merge(nullptr, key, operand); }

    private:
        friend rocksdb_state;
        explicit writer(detail::rocksdb_database& to) : to_(&to) {}
        detail::rocksdb_database* to_;
    };

    /// The reads of `rocksdb::DB`, with its arguments and results. Its other functions, even
    /// `Flush`, could store data without the log's position.
    class reader {
    public:
        /// Reads one key.
        template <class... Arguments>
        auto Get(rocksdb::ReadOptions const& options, Arguments&&... arguments) const
        {
            return from_->Get(options, std::forward<Arguments>(arguments)...);
        }
        /// Reads several keys.
        template <class... Arguments>
        auto MultiGet(rocksdb::ReadOptions const& options, Arguments&&... arguments) const
        {
            return from_->MultiGet(options, std::forward<Arguments>(arguments)...);
        }
        /// Delete the iterator before the query returns.
        template <class... Arguments>
        auto NewIterator(rocksdb::ReadOptions const& options, Arguments&&... arguments) const
        {
            return from_->NewIterator(options, std::forward<Arguments>(arguments)...);
        }
        /// Reads statistics of this member.
        template <class... Arguments>
        auto GetProperty(Arguments&&... arguments) const
        {
            return from_->GetProperty(std::forward<Arguments>(arguments)...);
        }

    private:
        friend rocksdb_state;
        explicit reader(rocksdb::DB& from) : from_(&from) {}
        rocksdb::DB* from_;
    };

    /// With RocksDB's default options.
    rocksdb_state() : database_({}, {}) {}
    /** Touches no file.
     *
     *  @param options   of the database, and of column families that `families` does not list.
     *                   perdure sets those for creation, `atomic_flush` and `paranoid_checks`.
     *  @param families  are created if they are missing. Use one only once all members list it.
     *  @throws std::invalid_argument for further directories, compaction filters and FIFO compaction.
     */
    explicit rocksdb_state(rocksdb::Options options,
                           std::vector<rocksdb::ColumnFamilyDescriptor> families = {})
        : database_(std::move(options), std::move(families))
    {
    }

    /// For the writes of `apply`. They throw anywhere else.
    writer batch() { return writer(database_); }

    /// The value of a key in the column family `in`, with the command's own writes.
    std::optional<std::string> get(std::string_view key, std::string_view in = "default") const
    {
        return database_.get(family(in), key);
    }

    /// Up to `limit` keys in [from, to) with their values, as get() sees them. An empty bound is open.
    std::vector<std::pair<std::string, std::string>> range(std::string_view from,
                                                           std::string_view to, std::size_t limit,
                                                           std::string_view in = "default") const
    {
        return database_.range(family(in), from, to, limit);
    }

    /// A column family. The handle is valid until `apply` or the query returns.
    rocksdb::ColumnFamilyHandle* family(std::string_view name) const
    {
        return database_.family(name);
    }

    /// The database, valid until the query returns. It throws in `apply`, because the database
    /// lacks the commands of the current batch.
    reader db() const { return reader(database_.for_query()); }

    /// For perdure: see database_state.
    embedded_database& database() noexcept { return database_; }

private:
    mutable detail::rocksdb_database database_; // Reads note their faults.
};

} // namespace perdure

#endif
