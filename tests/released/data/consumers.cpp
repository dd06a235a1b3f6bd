// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The committed places of a log's consumers, the text of a place, and typed records.

#include "data.hpp"
#include "ledger.hpp"
#include "run.hpp"
#include <perdure/durable/typed_record.hpp>
#include <perdure/wal/basic_wal.hpp>
#include <perdure/wal/log_consumer.hpp>

#include <optional>
#include <string>
#include <vector>

namespace asio = boost::asio;

namespace {

using perdure::position;
using places = std::vector<perdure::reader_place>;

constexpr position last = 100, noted = 70;

perdure::wal_options options(std::string const& directory)
{
    return {.directory = directory + "/log",
            .segment_bytes = 8192,
            .consumers = {{.name = "idle"}, {.name = "odd"}, {.name = "even"}}};
}

booking record(position p)
{
    return {std::string(200, static_cast<char>('a' + p % 26)), p};
}

/// Compares all records after `known`, and returns their places.
asio::awaitable<places> consume(perdure::log_consumer& consumer, position known)
{
    co_await consumer.async_open();
    places all;
    while (known < last) {
        co_await consumer.async_next();
        for (auto const& r : consumer.records()) {
            auto const found = perdure::from_record<booking>(r.bytes);
            ++known;
            expect(found.cents == known && found.account == record(known).account,
                   "record " + std::to_string(found.cents) + " comes in place of " +
                       std::to_string(known));
            all.push_back(r.place);
        }
    }
    co_return all;
}

asio::awaitable<void> fill(asio::io_context& io, std::string directory)
{
    perdure::wal log(io, options(directory));
    log.open();
    for (position p = 1; p <= last; ++p) {
        auto const bytes = perdure::to_record(record(p));
        co_await log.async_append(bytes);
    }
    // Commits alternate between the two entries of a file, so each entry is the newer one once.
    perdure::log_consumer odd(io, {.directory = directory + "/log", .name = "odd"});
    auto const all = co_await consume(odd, 0);
    co_await odd.async_commit(all.at(40 - 1));
    perdure::log_consumer even(io, {.directory = directory + "/log", .name = "even"});
    co_await consume(even, 0);
    co_await even.async_commit(all.at(10 - 1));
    co_await even.async_commit(all.at(60 - 1));
    write_file(directory + "/place", perdure::as_bytes(to_string(all.at(noted - 1))));
}

asio::awaitable<void> resume(asio::io_context& io, std::string directory, std::string name,
                             position known, std::optional<perdure::reader_place> after = {})
{
    perdure::log_consumer consumer(io,
                                   {.directory = directory + "/log", .name = name, .after = after});
    co_await consume(consumer, known);
    co_await consumer.async_commit();
}

asio::awaitable<void> check(asio::io_context& io, std::string directory)
{
    perdure::wal log(io, options(directory));
    log.open();
    co_await log.async_trim(last); // The consumers keep their records.
    co_await resume(io, directory, "idle", 0);
    co_await resume(io, directory, "odd", 40);
    co_await resume(io, directory, "even", 60);
    co_await log.async_close();
}

} // namespace

void write(std::string const& directory)
{
    run([&](asio::io_context& io) { return fill(io, directory); });
}

void read(std::string const& directory)
{
    auto const place = perdure::parse_reader_place(read_text(directory + "/place")).value();
    run([&](asio::io_context& io) { return resume(io, directory, "own", noted, place); });
    run([&](asio::io_context& io) { return check(io, directory); });
}
