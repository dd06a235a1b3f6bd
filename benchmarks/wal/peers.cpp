// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "peers.hpp"

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <dlfcn.h>
#include <filesystem>
#include <system_error>

#ifdef PERDURE_BENCHMARK_rocksdb
#include <rocksdb/db.h>
#include <rocksdb/options.h>
#include <rocksdb/write_batch.h>
#endif
#ifdef PERDURE_BENCHMARK_leveldb
#include <leveldb/db.h>
#include <leveldb/options.h>
#include <leveldb/write_batch.h>
#endif

namespace benchmark {

namespace {

template <class Status>
void check(Status const& s)
{
    if (s.ok())
        return;
    std::fprintf(stderr, "a peer failed: %s\n", s.ToString().c_str());
    std::exit(1);
}

#ifdef PERDURE_BENCHMARK_rocksdb
class rocksdb_peer final : public peer {
public:
    rocksdb_peer(std::string const& directory, bool with_keys) : with_keys_(with_keys)
    {
        rocksdb::Options o;
        o.create_if_missing = true;
        // What is not the log is kept out of the way: no flush, no compression, no statistics.
        o.write_buffer_size = std::size_t{4} << 30;
        o.db_write_buffer_size = 0;
        o.compression = rocksdb::kNoCompression;
        o.avoid_flush_during_shutdown = true;
        o.avoid_flush_during_recovery = true;
        o.stats_dump_period_sec = 0;
        o.stats_persist_period_sec = 0;
        rocksdb::DB* db = nullptr;
        check(rocksdb::DB::Open(o, directory, &db));
        db_.reset(db);
    }

    void append_batch(std::string_view record, int count, bool sync) override
    {
        rocksdb::WriteOptions how;
        how.sync = sync;
        rocksdb::WriteBatch batch(static_cast<std::size_t>(count) * (record.size() + 32));
        rocksdb::Slice const bytes(record.data(), record.size());
        for (int i = 0; i != count; ++i) {
            if (with_keys_) {
                std::uint64_t const key = __builtin_bswap64(++last_key_);
                check(batch.Put(rocksdb::Slice(reinterpret_cast<char const*>(&key), sizeof key), bytes));
            } else {
                check(batch.PutLogData(bytes));
            }
        }
        check(db_->Write(how, &batch));
    }

private:
    bool with_keys_;
    std::atomic<std::uint64_t> last_key_{0};
    std::unique_ptr<rocksdb::DB> db_;
};
#endif

#ifdef PERDURE_BENCHMARK_leveldb
class leveldb_peer final : public peer {
public:
    explicit leveldb_peer(std::string const& directory)
    {
        leveldb::Options o;
        o.create_if_missing = true;
        o.write_buffer_size = std::size_t{512} << 20;
        o.compression = leveldb::kNoCompression;
        leveldb::DB* db = nullptr;
        check(leveldb::DB::Open(o, directory, &db));
        db_.reset(db);
    }

    void append_batch(std::string_view record, int count, bool sync) override
    {
        leveldb::WriteOptions how;
        how.sync = sync;
        leveldb::WriteBatch batch;
        for (int i = 0; i != count; ++i)
            batch.Put("k", leveldb::Slice(record.data(), record.size()));
        check(db_->Write(how, &batch));
    }

private:
    std::unique_ptr<leveldb::DB> db_;
};
#endif

/// See rust/src/lib.rs.
class rust_peer final : public peer {
public:
    rust_peer(void* library, char const* name, std::string const& directory)
        : append_(reinterpret_cast<append_function*>(::dlsym(library, "peer_append"))),
          log_(reinterpret_cast<open_function*>(::dlsym(library, "peer_open"))(name, directory.c_str()),
               reinterpret_cast<close_function*>(::dlsym(library, "peer_close")))
    {
    }

    void append_batch(std::string_view record, int count, bool) override
    {
        append_(log_.get(), record.data(), record.size(), static_cast<std::size_t>(count));
    }

private:
    using open_function = void*(char const*, char const*);
    using append_function = void(void*, char const*, std::size_t, std::size_t);
    using close_function = void(void*);

    append_function* append_;
    std::unique_ptr<void, close_function*> log_;
};

} // namespace

std::unique_ptr<peer> open_rust_log(char const* name, std::string const& directory)
{
    std::error_code unknown;
    auto const path = std::filesystem::read_symlink("/proc/self/exe", unknown).replace_filename("libwal_rust.so");
    auto* const library = ::dlopen(path.c_str(), RTLD_NOW);
    return library ? std::make_unique<rust_peer>(library, name, directory) : nullptr;
}

std::unique_ptr<peer> open_rocksdb([[maybe_unused]] std::string const& directory)
{
#ifdef PERDURE_BENCHMARK_rocksdb
    return std::make_unique<rocksdb_peer>(directory, false);
#else
    return nullptr;
#endif
}

std::unique_ptr<peer> open_rocksdb_with_keys([[maybe_unused]] std::string const& directory)
{
#ifdef PERDURE_BENCHMARK_rocksdb
    return std::make_unique<rocksdb_peer>(directory, true);
#else
    return nullptr;
#endif
}

std::unique_ptr<peer> open_leveldb([[maybe_unused]] std::string const& directory)
{
#ifdef PERDURE_BENCHMARK_leveldb
    return std::make_unique<leveldb_peer>(directory);
#else
    return nullptr;
#endif
}

} // namespace benchmark
