// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SYSTEM_POWER_CUTS_ITEMS_HPP
#define PERDURE_TESTS_SYSTEM_POWER_CUTS_ITEMS_HPP

// The data of subject.cpp: numbered items, and states that keep the newest ones.

#include <perdure/durable/rocksdb.hpp>
#include <perdure/durable/sqlite.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <iostream>
#include <map>
#include <string>

namespace power_cuts {

inline constexpr long items_kept = 40;

/// Ends the process, because a state would catch an exception.
inline void require(bool holds, char const* otherwise)
{
    if (holds)
        return;
    std::cout << otherwise << std::endl;
    std::_Exit(1);
}

/// Some items span several pages, and some consist of zeros, as an unwritten sector does.
inline std::string item(long n)
{
    auto text = std::to_string(n) + ':';
    text.resize(static_cast<std::size_t>(20 + n * 7919 % (n % 5 != 0 ? 900 : 9000)),
                n % 11 != 0 ? static_cast<char>('a' + n % 26) : '\0');
    return text;
}

struct in_memory {
    static inline bool snapshots_by_replay = false;
    long last = 0;
    std::map<long, std::string> newest;

    long apply(std::string const& text)
    {
        newest[++last] = text;
        newest.erase(last - items_kept);
        return last;
    }
    /// Checks all items, and returns the last one's number.
    long checked() const
    {
        require(std::ssize(newest) == std::min(last, items_kept), "an item is missing");
        for (auto const& [n, text] : newest)
            require(n > last - items_kept && n <= last && text == item(n), "an item is wrong");
        return last;
    }
    void serialize(auto& archive, unsigned) { archive& last& newest; }
};

/// A large state whose commands are padded. cuts.py sizes the volume for it.
struct with_ballast {
    static constexpr std::size_t ballast_bytes = 12'000'000, padding = 400'000;
    in_memory items;
    std::string ballast = std::string(ballast_bytes, 'b');

    long apply(std::string const& text)
    {
        return items.apply(text.substr(0, text.size() - padding));
    }
    long checked() const
    {
        require(ballast == std::string(ballast_bytes, 'b'), "the ballast is wrong");
        return items.checked();
    }
    void serialize(auto& archive, unsigned) { archive& items& ballast; }
};

struct in_sqlite : perdure::sqlite_state {
    in_sqlite()
        : sqlite_state({.schema = "CREATE TABLE items (n INTEGER PRIMARY KEY, text TEXT);"
                                  "CREATE INDEX sizes ON items (length(text))"})
    {
    }

    long last() const { return *value<long>("SELECT coalesce(max(n), 0) FROM items"); }
    long apply(std::string const& text)
    {
        execute("INSERT INTO items (text) VALUES (?)", text);
        execute("DELETE FROM items WHERE n = ?", last() - items_kept);
        return last();
    }
    long checked() const
    {
        require(value<std::string>("PRAGMA integrity_check") == "ok", "the database is damaged");
        in_memory all{last(), {}};
        for (auto const& [n, text] : rows<long, std::string>("SELECT n, text FROM items"))
            all.newest[n] = text;
        return all.checked();
    }
};

/// Two column families, which RocksDB flushes to different files.
struct in_rocksdb : perdure::rocksdb_state {
    in_rocksdb() : rocksdb_state({}, {{"items", {}}}) {}

    long last() const { return std::stol(get("last").value_or("0")); }
    long apply(std::string const& text)
    {
        long const n = last() + 1;
        batch().Put("last", std::to_string(n));
        batch().Put(family("items"), std::to_string(n), text);
        batch().Delete(family("items"), std::to_string(n - items_kept));
        return n;
    }
    long checked() const
    {
        in_memory all{last(), {}};
        for (auto const& [n, text] : range("", "", SIZE_MAX, "items"))
            all.newest[std::stol(n)] = text;
        return all.checked();
    }
};

} // namespace power_cuts

#endif
