// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "driven.hpp"
#include <perdure/durable/rocksdb.hpp>

#include <filesystem>
#include <fstream>
#include <memory>
#include <rocksdb/convenience.h>
#include <rocksdb/merge_operator.h>
#include <rocksdb/perf_context.h>
#include <stdexcept>
#include <string>
#include <vector>

namespace {

using Catch::Contains;
using test::thrown;

struct keys : test::driven<perdure::rocksdb_state> {
    keys() : driven(appending(), {{"other", {}}}) {}

    static rocksdb::Options appending()
    {
        rocksdb::Options o;
        o.avoid_flush_during_shutdown = true; // A close then loses as much as a kill.
        REQUIRE(
            rocksdb::MergeOperator::CreateFromString({}, "stringappend", &o.merge_operator).ok());
        return o;
    }

    void commit_value(std::string const& value)
    {
        base.begin();
        command([&] {
            batch().Put("a", value);
            batch().Put(family("other"), "a", value);
        });
        base.put_note(0, value);
        base.commit();
    }

    std::string all() const
    {
        std::string text;
        for (auto const& [key, value] : range("", "", 100))
            text += key + '=' + value + ' ';
        return text;
    }
};

TEST_CASE("RocksDB: commands see the same data, wherever their batch begins")
{
    bool const commits_each = GENERATE(false, true);
    keys s;
    s.create_and_begin();
    auto const after = [&](auto apply) {
        s.command(apply);
        if (commits_each) {
            s.base.commit();
            s.base.begin();
        }
        return s.all();
    };
    CHECK(after([&] { s.batch().Put("a", "1"); }) == "a=1 ");
    CHECK(after([&] { s.batch().Merge("a", "2"); }) == "a=1,2 ");
    CHECK(after([&] { s.batch().Merge("b", "3"); }) == "a=1,2 b=3 ");
    CHECK(after([&] {
              s.batch().Delete("a");
              throw std::runtime_error("rejected");
          }) == "a=1,2 b=3 ");
    CHECK(s.get("a") == "1,2");
    CHECK(s.range("a", "b", 9).size() == 1);
    CHECK(s.range("", "", 1).size() == 1);
    CHECK(after([&] { s.batch().Delete("a"); }) == "b=3 ");
    CHECK(!s.get("a"));
    CHECK(after([&] { s.batch().Merge("a", "4"); }) == "a=4 b=3 ");
}

TEST_CASE("RocksDB: a copy and a restart have the data of their notes")
{
    keys s, other;
    s.open(true);
    s.commit_value("copied");
    s.base.sync();
    {
        auto const copy = s.base.freeze();
        s.commit_value("compacted");
        s.base.sync();
        auto& real = dynamic_cast<perdure::detail::rocksdb_database&>(s.base).for_query();
        REQUIRE(real.CompactRange({}, nullptr, nullptr).ok());
        other.install(copy);
    }
    CHECK(other.all() == "a=copied ");
    CHECK(other.base.notes().at(0) == "copied");

    s.commit_value("synced");
    s.base.sync();
    s.commit_value("lost");
    s.base.close();
    s.open(false);
    CHECK(s.get("a", "other") == "synced");
    CHECK(s.base.notes().at(0) == "synced");
}

TEST_CASE("RocksDB: damage is no result, even if apply ignores it")
{
    keys s;
    s.open(true);
    s.commit_value("1");
    s.base.sync();
    auto const check_copy = [&] {
        for (auto const& file : s.base.freeze())
            s.base.copy_check()(s / file.name, [] { return false; });
    };
    check_copy();
    for (auto const& file : std::filesystem::directory_iterator(s.path()))
        if (file.path().extension() == ".sst")
            std::fstream(file.path()) << "damage";
    CHECK(thrown(check_copy) % "checksum mismatch");
    CHECK(thrown([&] { s.base.run_query([&] { thrown const ignored([&] { s.get("a"); }); }); }) %
          "Corruption");
    s.base.begin();
    CHECK(thrown([&] { s.command([&] { thrown const ignored([&] { s.get("a"); }); }); }) %
          "Corruption");
    s.base.close();
    std::filesystem::remove(s / "CURRENT");
    CHECK(thrown([&] { s.open(false); }) % make_error_code(perdure::errc::malformed).message());
}

TEST_CASE("RocksDB: a range passes no deleted key after its end or its limit")
{
    keys s;
    s.create_and_begin();
    s.command([&] {
        s.batch().Put("a", "1");
        for (int i = 0; i != 100; ++i)
            s.batch().Delete('b' + std::to_string(i));
    });
    s.base.commit();
    auto const skipped = [&](char const* to, std::size_t limit) {
        rocksdb::get_perf_context()->Reset();
        CHECK(s.range("a", to, limit).size() == 1);
        return rocksdb::get_perf_context()->internal_delete_skipped_count;
    };
    CHECK(skipped("c", 9) == 100);
    CHECK(skipped("b", 9) == 0);
    CHECK(skipped("c", 1) == 0);
}

template <class Database>
concept flushable = requires(Database& db) { db.Flush(rocksdb::FlushOptions()); };

TEST_CASE("RocksDB: a query reads, and cannot store data ahead of the notes")
{
    keys s;
    static_assert(flushable<rocksdb::DB> && !flushable<decltype(s.db())>);
    s.open(true);
    s.commit_value("1");
    std::string value;
    CHECK(s.db().Get({}, s.family("other"), "a", &value).ok());
    CHECK(value == "1");
    std::vector<std::string> values;
    CHECK(s.db().MultiGet({}, std::vector<rocksdb::Slice>{"a", "b"}, &values).at(1).IsNotFound());
    CHECK(values.at(0) == "1");
    CHECK(s.db().GetProperty("rocksdb.stats", &value));
    std::unique_ptr<rocksdb::Iterator> const at(s.db().NewIterator({}));
    at->SeekToLast();
    CHECK((at->Valid() && at->key() == "a"));
}

struct first_wins final : rocksdb::MergeOperator {
    char const* Name() const override { return "first_wins"; }
    bool FullMergeV2(MergeOperationInput const& in, MergeOperationOutput* out) const override
    {
        out->existing_operand = in.operand_list.front();
        return !in.existing_value && in.operand_list.size() == 1;
    }
};

TEST_CASE("RocksDB: a merge that fails, or has no operator, fails only its command")
{
    rocksdb::Options options;
    options.merge_operator = std::make_shared<first_wins>();
    test::driven<perdure::rocksdb_state> s(options, {{"other", {}}});
    s.create_and_begin();
    CHECK(s.command([&] { s.batch().Merge("a", "1"); }) == "ok");
    CHECK_THAT(s.command([&] { s.batch().Merge("a", "2"); }), Contains("'default' has failed"));
    CHECK_THAT(s.command([&] { s.batch().Merge(s.family("other"), "a", "3"); }),
               Contains("'other' has no merge_operator"));
    s.base.commit();
    s.base.sync();
    CHECK(s.get("a") == "1");
    CHECK(!s.get("a", "other"));
}

TEST_CASE("RocksDB: uses that could split a group are refused")
{
    keys s;
    s.create_and_begin();
    CHECK_THAT(s.command([&] { s.db(); }), Contains("for queries"));
    CHECK_THAT(s.command([&] { s.get("0", "perdure_notes"); }), Contains("no column family"));
    CHECK(thrown([&] { s.batch().Put("a", "1"); }) % "only apply");

    rocksdb::Options fifo;
    fifo.compaction_style = rocksdb::kCompactionStyleFIFO;
    CHECK(thrown([&] { perdure::rocksdb_state const refused(fifo); }) % "FIFO");
}

} // namespace
