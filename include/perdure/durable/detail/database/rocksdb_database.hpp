// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_DATABASE_ROCKSDB_DATABASE_HPP
#define PERDURE_DURABLE_DETAIL_DATABASE_ROCKSDB_DATABASE_HPP

#include <perdure/detail/bad_value.hpp>
#include <perdure/durable/embedded_database.hpp>
#include <perdure/error.hpp>
#include <perdure/world/detail/explained.hpp>

#include <boost/system/system_error.hpp>

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <rocksdb/db.h>
#include <rocksdb/merge_operator.h>
#include <rocksdb/sst_file_reader.h>
#include <rocksdb/utilities/write_batch_with_index.h>
#include <rocksdb/version.h>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::detail {

/** RocksDB without its own log. A transaction is one write batch, and an atomic flush keeps the
 *  column family of the notes in step with the others. */
class rocksdb_database final : public embedded_database {
public:
    using family_handle = rocksdb::ColumnFamilyHandle*;
    using pairs = std::vector<std::pair<std::string, std::string>>;

    rocksdb_database(rocksdb::Options options,
                     std::vector<rocksdb::ColumnFamilyDescriptor> families)
        : options_(std::move(options)), declared_(std::move(families))
    {
        option_check const require{"rocksdb_state: "};
        require(options_.wal_dir.empty() && options_.db_paths.empty(), "wal_dir or db_paths", "set",
                "all files lie in one directory");
        declare(declared_, rocksdb::kDefaultColumnFamilyName);
        for (auto const& f : declared_) {
            auto const& o = f.options;
            require(f.name != notes_name, "a column family", notes_name, "that name is reserved");
            require(o.cf_paths.empty(), "cf_paths", "set", "all files lie in one directory");
            require(!o.compaction_filter && !o.compaction_filter_factory &&
                        o.compaction_style != rocksdb::kCompactionStyleFIFO,
                    "a compaction filter or FIFO compaction", "set",
                    "only commands may change data, because members compact at different times");
        }
        options_.atomic_flush = options_.paranoid_checks = options_.create_missing_column_families =
            true;
        options_.error_if_exists = options_.best_efforts_recovery = false;
    }
    rocksdb_database(rocksdb_database const&) = delete;
    rocksdb_database& operator=(rocksdb_database const&) = delete;
    ~rocksdb_database() override { close(); }

    rocksdb::DB& for_query() const
    {
        require_use(db_ && !is_in_command_,
                    "db() is for queries; apply has get(), range() and batch()");
        end_if_interrupted();
        return *db_;
    }

    void put(family_handle f, rocksdb::Slice key, rocksdb::Slice value)
    {
        check(batch_.Put(for_write(f), key, value));
    }

    void erase(family_handle f, rocksdb::Slice key) { check(batch_.Delete(for_write(f), key)); }

    /// RocksDB would merge in a later read or flush, and report a failure there as damage.
    void merge(family_handle f, rocksdb::Slice key, rocksdb::Slice operand)
    {
        f = for_write(f);
        auto const& merger = mergers_.at(f->GetID());
        if (!merger)
            fail(boost::system::errc::invalid_argument,
                 "the column family '" + f->GetName() + "' has no merge_operator");
        auto const stored = get(f, {key.data(), key.size()});
        auto const before = stored ? rocksdb::Slice(*stored) : rocksdb::Slice();
        std::vector<rocksdb::Slice> const operands{operand};
        rocksdb::MergeOperator::MergeOperationInput const in(key, stored ? &before : nullptr,
                                                             operands, logger_);
        std::string merged;
        rocksdb::Slice chosen(nullptr, 0); // The operator may point this to one of its inputs.
        rocksdb::MergeOperator::MergeOperationOutput out(merged, chosen);
        if (!merger->FullMergeV2(in, &out))
            fail(boost::system::errc::invalid_argument,
                 "the merge_operator of the column family '" + f->GetName() + "' has failed");
        put(f, key, chosen.data() ? chosen : rocksdb::Slice(merged));
    }

    family_handle family(std::string_view name) const
    {
        auto const at = families_.find(name);
        if (at == families_.end())
            fail(boost::system::errc::invalid_argument,
                 "no column family '" + std::string(name) + "' is open");
        return at->second.get();
    }

    std::optional<std::string> get(family_handle f, std::string_view key)
    {
        end_if_interrupted();
        std::string value;
        auto const status = batch_.GetFromBatchAndDB(db_.get(), {}, f, key, &value);
        if (status.IsNotFound())
            return std::nullopt;
        check_read(status);
        return value;
    }

    pairs range(family_handle f, std::string_view from, std::string_view to, std::size_t limit)
    {
        rocksdb::ReadOptions read;
        read.total_order_seek = true; // A prefix seek would depend on this member's files.
        rocksdb::Slice const end(to);
        if (!to.empty()) // Otherwise the last step passes all deleted keys after the range.
            read.iterate_upper_bound = &end;
        std::unique_ptr<rocksdb::Iterator> const at(
            batch_.NewIteratorWithBase(f, db_->NewIterator(read, f), &read));
        pairs found;
        for (from.empty() ? at->SeekToFirst() : at->Seek(from); at->Valid() && limit != 0;
             at->Next()) {
            if (!to.empty() && f->GetComparator()->Compare(at->key(), to) >= 0)
                break;
            end_if_interrupted();
            found.emplace_back(at->key().ToString(), at->value().ToString());
            check_read(at->status());
            if (found.size() == limit) // The next key may follow many deleted ones.
                break;
        }
        check_read(at->status());
        return found;
    }

    void open(any_files const&, std::string const& directory, bool is_new) override
    {
        auto all = declared_;
        if (!is_new) {
            std::vector<std::string> stored;
            check(rocksdb::DB::ListColumnFamilies(options_, directory, &stored));
            for (auto const& name : stored)
                declare(all, name);
        }
        options_.create_if_missing = is_new;
        std::vector<family_handle> handles;
#if ROCKSDB_MAJOR >= 10
        check(rocksdb::DB::Open(options_, directory, all, &handles, &db_));
#else
        rocksdb::DB* opened = nullptr;
        check(rocksdb::DB::Open(options_, directory, all, &handles, &opened));
        db_.reset(opened);
#endif
        for (auto* const h : handles)
            (h->GetName() == notes_name ? notes_ : families_[h->GetName()]).reset(h);
        for (auto* const h : handles)
            mergers_[h->GetID()] = db_->GetOptions(h).merge_operator;
        logger_ = db_->GetDBOptions().info_log.get();
        batch_ = rocksdb::WriteBatchWithIndex(db_->DefaultColumnFamily()->GetComparator(), 0,
                                              /*overwrite_key=*/true);
    }

    void close() noexcept override
    {
        is_in_command_ = false;
        batch_.Clear();
        notes_.reset();
        families_.clear();
        mergers_.clear();
        db_.reset();
    }

    std::map<std::uint64_t, std::string> notes() override
    {
        std::map<std::uint64_t, std::string> all;
        if (notes_)
            for (auto& [key, bytes] : range(notes_.get(), {}, {}, SIZE_MAX))
                all.emplace(std::stoull(key), std::move(bytes));
        return all;
    }

    void begin() override
    {
        if (notes_)
            return;
        family_handle created = nullptr;
        check(db_->CreateColumnFamily({}, notes_name, &created));
        notes_.reset(created);
    }

    void begin_command() override
    {
        fault_ = {};
        batch_.SetSavePoint();
        is_in_command_ = true;
    }

    bool end_command(bool keep) override
    {
        is_in_command_ = false;
        check(fault_);
        check(keep ? batch_.PopSavePoint() : batch_.RollbackToSavePoint());
        return true;
    }

    void put_note(std::uint64_t key, std::string_view bytes) override
    {
        check(batch_.Put(notes_.get(), std::to_string(key), bytes));
    }
    void erase_note(std::uint64_t key) override
    {
        check(batch_.Delete(notes_.get(), std::to_string(key)));
    }

    void commit() override
    {
        rocksdb::WriteOptions write;
        write.disableWAL = true;
        check(db_->Write(write, batch_.GetWriteBatch()));
        batch_.Clear();
    }

    void run_query(std::function<void()> const& query) override
    {
        fault_ = {};
        query();
        is_interrupted_ = false;
        check(fault_);
    }

    void interrupt_query() noexcept override { is_interrupted_ = true; }

    void sync() override
    {
        std::vector<family_handle> all;
        if (notes_)
            all.push_back(notes_.get());
        for (auto const& named : families_)
            all.push_back(named.second.get());
        check(db_->Flush({}, all));
    }

    frozen_copy freeze() override
    {
        check(db_->DisableFileDeletions());
        std::shared_ptr<rocksdb::DB> const pinned(db_.get(), [](auto* db) {
            if constexpr (requires { db->EnableFileDeletions(false); }) // Before RocksDB 9.
                db->EnableFileDeletions(/*force=*/false).PermitUncheckedError();
            else
                db->EnableFileDeletions().PermitUncheckedError();
        });
        std::vector<rocksdb::LiveFileStorageInfo> files;
        check(db_->GetLiveFilesStorageInfo({}, &files));
        frozen_copy copy;
        for (auto const& file : files)
            copy.push_back({file.relative_filename, file.size,
                            [pinned, file](std::uint64_t offset, std::span<std::byte> out) {
                                read_file(*pinned->GetEnv(), file, offset, out);
                            }});
        return copy;
    }

    /// A table file does not name its column family, so the options of any family may fit it.
    file_check copy_check() const override
    {
        std::vector<rocksdb::Options> all{options_, {options_, {}}};
        for (auto const& f : declared_)
            all.emplace_back(options_, f.options);
        return [all](std::string const& path, std::function<bool()> const& is_cancelled) {
            if (is_cancelled())
                throw_if(make_error_code(boost::system::errc::operation_canceled), "the copy");
            if (!path.ends_with(".sst"))
                return;
            rocksdb::Status first;
            for (auto const& o : all) {
                rocksdb::SstFileReader file(o);
                auto status = file.Open(path);
                if (status.ok())
                    status = file.VerifyChecksum();
                if (status.ok() || status.IsNotSupported()) // A plain table has no checksums.
                    return;
                if (first.ok())
                    first = status;
            }
            check(first);
        };
    }

private:
    static constexpr char const* notes_name = "perdure_notes";

    [[noreturn]] static void fail(auto code, std::string text)
    {
        throw boost::system::system_error(explained(make_error_code(code), std::move(text)));
    }

    static void require_use(bool is_right, char const* otherwise)
    {
        if (!is_right)
            fail(boost::system::errc::operation_not_permitted, otherwise);
    }

    static void check(rocksdb::Status const& s)
    {
        if (s.IsCorruption() || s.IsPathNotFound())
            fail(errc::malformed, s.ToString());
        if (!s.ok())
            fail(s.IsInvalidArgument() ? boost::system::errc::invalid_argument
                                       : boost::system::errc::io_error,
                 s.ToString());
    }

    void end_if_interrupted() const
    {
        if (is_interrupted_)
            fail(boost::system::errc::operation_canceled, "the query's caller has given up");
    }

    void check_read(rocksdb::Status const& s)
    {
        if (!s.ok())
            fault_ = s; // `apply` may catch the exception.
        check(s);
    }

    family_handle for_write(family_handle f) const
    {
        require_use(is_in_command_, "only apply may write");
        return f ? f : db_->DefaultColumnFamily();
    }

    void declare(std::vector<rocksdb::ColumnFamilyDescriptor>& all, std::string const& name) const
    {
        if (std::none_of(all.begin(), all.end(), [&](auto const& f) { return f.name == name; }))
            all.emplace_back(name, name == notes_name ? rocksdb::ColumnFamilyOptions()
                                                      : rocksdb::ColumnFamilyOptions(options_));
    }

    static void read_file(rocksdb::Env& env, rocksdb::LiveFileStorageInfo const& file,
                          std::uint64_t offset, std::span<std::byte> out)
    {
        auto* const to = reinterpret_cast<char*>(out.data());
        rocksdb::Slice part = file.replacement_contents;
        std::unique_ptr<rocksdb::RandomAccessFile> in;
        if (part.empty()) {
            check(env.NewRandomAccessFile(file.directory + '/' + file.relative_filename, &in, {}));
            check(in->Read(offset, out.size(), &part, to));
        } else {
            part.remove_prefix(static_cast<std::size_t>(offset));
        }
        if (part.size() < out.size())
            fail(errc::truncated, file.relative_filename);
        if (part.data() != to)
            std::copy_n(part.data(), out.size(), to);
    }

    rocksdb::Options options_;
    std::vector<rocksdb::ColumnFamilyDescriptor> declared_;
    std::unique_ptr<rocksdb::DB> db_;
    std::map<std::string, std::unique_ptr<rocksdb::ColumnFamilyHandle>, std::less<>> families_;
    std::unique_ptr<rocksdb::ColumnFamilyHandle> notes_;
    rocksdb::WriteBatchWithIndex batch_;
    std::map<std::uint32_t, std::shared_ptr<rocksdb::MergeOperator>> mergers_; ///< By family.
    rocksdb::Logger* logger_ = nullptr;
    rocksdb::Status fault_;
    bool is_in_command_ = false;
    std::atomic<bool> is_interrupted_ = false;
};

} // namespace perdure::detail

#endif
