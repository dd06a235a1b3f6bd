// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// It uses both libraries, but compiles no engine.

#include <perdure/durable/rocksdb.hpp>
#include <perdure/durable/sqlite.hpp>
#include <perdure/world/posix_files.hpp>

#include <filesystem>

int main()
{
    perdure::sqlite_state tables;
    perdure::rocksdb_state keys;
    std::filesystem::remove_all("data");
    std::filesystem::create_directory("data");
    for (auto* const database : {&tables.database(), &keys.database()})
        database->open(perdure::detail::any_files(perdure::posix_files<>()), "data", true);
    return tables.value<int>("SELECT 7") == 7 && !keys.get("missing") ? 0 : 1;
}
