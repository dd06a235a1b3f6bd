// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "support/temporary_directory.hpp"
#include "support/thrown.hpp"
#include <perdure/durable/sqlite.hpp>
#include <perdure/replicated/found_group.hpp>
#include <perdure/replicated/replicated.hpp>
#include <perdure/world/loop_thread.hpp>

#include <boost/asio/use_future.hpp>

#include <filesystem>
#include <memory>
#include <string>

namespace {

using boost::asio::use_future;

struct table : perdure::sqlite_state {
    std::string apply(std::string const& sql)
    {
        execute(sql);
        return *value<std::string>("SELECT group_concat(v) FROM t");
    }
};

TEST_CASE("An existing SQLite database becomes a durable state, and then a group")
{
    temporary_directory const work;
    std::filesystem::create_directories(work / "alone/database");
    sqlite3* old = nullptr;
    sqlite3_open((work / "alone/database/state.sqlite").c_str(), &old);
    sqlite3_exec(old, "CREATE TABLE t (v CHECK (v > 0)); INSERT INTO t VALUES (1)", nullptr,
                 nullptr, nullptr);
    sqlite3_close(old);

    perdure::loop_thread loop;
    perdure::replicated_options const first{
        .directory = work / "group", .self = 1, .members = {{1, "127.0.0.1:0"}}};
    perdure::durable<table, std::string> alone(loop.get_executor(), {.directory = work / "alone"});
    perdure::replicated<table, std::string> group(loop.get_executor(), first);
    std::shared_ptr<void> const joining(nullptr, [&](void*) { loop.join(); });
    auto const insert = [](auto& state, std::string const& v) {
        return state.async_execute_once(v, "INSERT INTO t VALUES (" + v + ')', use_future).get();
    };

    alone.async_open(use_future).get();
    CHECK(insert(alone, "2") == "1,2");
    CHECK(test::thrown([&] { insert(alone, "0"); }) % "CHECK constraint failed");
    perdure::async_found_group(loop.get_executor(), alone, first, use_future).get();
    alone.async_close(use_future).get();

    group.async_open(use_future).get();
    CHECK(insert(group, "2") == "1,2");
    CHECK(test::thrown([&] { insert(group, "random()"); }) % "random() is refused");
    CHECK(insert(group, "3") == "1,2,3");
    group.async_close(use_future).get();
}

} // namespace
