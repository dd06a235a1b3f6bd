// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_ROCKSDB_HPP
#define PERDURE_DURABLE_ROCKSDB_HPP

#include <perdure/durable/database.hpp>
#include <perdure/durable/detail/rocksdb_database.hpp>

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
 *                      stops the state, even if `apply` catches that. So merges must not fail.
 *  @par Thread safety  Use the database only in `apply` and in queries, which run one at a time.
 */
class rocksdb_state {
public:
    /// Commands may have idempotency keys, and come from clients.
    static constexpr bool exactly_once = true;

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

    /// For the writes of `apply`: `Put`, `Delete` and `Merge`. RocksDB refuses `DeleteRange` here.
    /// The batch also holds other commands, so never clear or inspect it.
    rocksdb::WriteBatchBase& batch() { return database_.batch(); }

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

    /// The database, for queries, which must only read. It throws in `apply`, because the database
    /// lacks the commands of the current batch.
    rocksdb::DB& db() const { return database_.for_query(); }

    /// For perdure: see database_state.
    embedded_database& database() noexcept { return database_; }

private:
    mutable detail::rocksdb_database database_; // Reads note their faults.
};

} // namespace perdure

#endif
