// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Until 0.7.0.
// Logs and states that have continued in a second directory after a failed sync. Each sample has
// the directories `first` and `second`. They open after `perdure-inspect merge`.

#include "data.hpp"
#include "run.hpp"
#include <perdure/durable/durable.hpp>
#include <perdure/wal/basic_wal.hpp>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <map>
#include <string>
#include <vector>

namespace asio = boost::asio;

namespace {

using perdure::position;

constexpr position failing = 60, last = 120;

struct sample {
    std::string name;
    bool is_state = false;
    position trimmed = 0;  // The last record that is trimmed, or that a state's snapshot has.
    position reopened = 0; // The records after this one are in the first directory again.
    bool is_closed = false;
    bool needs_second = true;
};

std::vector<sample> const samples = {
    {.name = "log_crashed"},
    {.name = "log_closed", .is_closed = true},
    {.name = "log_trimmed_in_first", .trimmed = 40},
    {.name = "log_trimmed_in_second", .trimmed = 100},
    {.name = "log_reopened", .reopened = 90, .is_closed = true},
    {.name = "log_drained",
     .trimmed = 110,
     .reopened = 70,
     .is_closed = true,
     .needs_second = false},
    {.name = "state_crashed", .is_state = true},
    {.name = "state_trimmed", .is_state = true, .trimmed = 100},
    {.name = "state_reopened", .is_state = true, .reopened = 90, .is_closed = true}};

std::string record(position p)
{
    return "record " + std::to_string(p) + ' ' + std::string(200, static_cast<char>('a' + p % 26));
}

struct diary {
    std::vector<std::string> records;
    void apply(std::string const& text) { records.push_back(text); }
    void serialize(auto& archive, unsigned) { archive& records; }
};
using durable_diary = perdure::durable<diary, std::string>;

perdure::wal_options log_options(std::string const& directory = {})
{
    return {.directory = directory, .segment_bytes = 8192, .verify_everything = true};
}

#if PERDURE_VERSION_MINOR == 7
asio::awaitable<void> create(asio::io_context& io, std::string path, sample s, position from,
                             position to)
{
    auto how = log_options();
    how.after_failure = perdure::after_failure::continue_elsewhere;
    how.second_directory = path + "/second";
    auto const fill = [&](auto add, auto trim) -> asio::awaitable<void> {
        for (auto p = from; p <= to; ++p) {
            if (p == failing) {
                co_await pause_for(std::chrono::milliseconds(300)); // Other syncs have ended.
                fail_next_sync();
            }
            auto const text = record(p);
            co_await add(text);
            if (p == s.trimmed - 1 || p == s.trimmed) // A state keeps the log of two snapshots.
                co_await trim(p);
        }
    };
    if (s.is_state) {
        durable_diary state(io, {.directory = path + "/first", .log = how});
        co_await state.async_open();
        co_await fill([&](auto& text) { return state.async_execute(text, asio::use_awaitable); },
                      [&](position) { return state.async_snapshot(asio::use_awaitable); });
        if (s.is_closed)
            co_await state.async_close();
    } else {
        how.directory = path + "/first";
        perdure::wal log(io, how);
        log.open();
        co_await fill(
            [&](auto& text) {
                return log.async_append(perdure::as_bytes(text), asio::use_awaitable);
            },
            [&](position p) { return log.async_trim(p, asio::use_awaitable); });
        if (s.is_closed)
            co_await log.async_close();
    }
}
#endif

/// Compares all records up to `end`, and appends the next one.
asio::awaitable<void> check(asio::io_context& io, std::string directory, sample s, position end)
{
    position next = 1;
    auto const compare = [&](std::string_view text) {
        expect(text == record(next), "record " + std::to_string(next) + " differs");
        ++next;
    };
    auto const added = record(end + 1);
    if (s.is_state) {
        durable_diary state(io, {.directory = directory, .log = log_options()});
        co_await state.async_open();
        std::ranges::for_each(state.state().records, compare);
        co_await state.async_execute(added);
        co_await state.async_close();
    } else {
        perdure::wal log(io, log_options(directory));
        log.open();
        next = s.trimmed + 1;
        log.replay(next, [&](position, auto bytes) { compare(perdure::as_text(bytes)); });
        log.append(perdure::as_bytes(added));
        co_await log.async_close();
    }
    expect(next == end + 1, "the records end at " + std::to_string(next - 1));
}

std::map<std::string, std::string> files_in(std::string const& directory)
{
    std::map<std::string, std::string> files;
    for (auto const& file : std::filesystem::recursive_directory_iterator(directory))
        if (file.is_regular_file())
            files[file.path().string()] = read_text(file.path().string());
    return files;
}

void read_sample(std::string const& path, sample const& s)
{
    auto const first = path + "/first", second = path + "/second";
    auto const open = [&](position end) {
        run([&](asio::io_context& io) { return check(io, first, s, end); });
    };
    if (s.needs_second) {
        auto const before = files_in(path);
        std::string refusal = "no error";
        try {
            open(last);
        } catch (boost::system::system_error const& e) {
            refusal = e.what();
        }
        expect(refusal.find("perdure-inspect merge") != refusal.npos, "opening gives " + refusal);
        expect(files_in(path) == before, "the refused opening has changed a file");
        auto const merge = "perdure-inspect merge '" + first + "' '" + second + "' >&2";
        expect(std::system(merge.c_str()) == 0, merge + " has failed");
    }
    std::filesystem::remove_all(second);
    open(last);
    open(last + 1);
}

} // namespace

void write([[maybe_unused]] std::string const& directory)
{
#if PERDURE_VERSION_MINOR == 7
    for (auto const& s : samples) {
        auto const path = directory + '/' + s.name;
        if (s.reopened != 0)
            run([&](asio::io_context& io) { return create(io, path, s, 1, s.reopened); });
        run([&](asio::io_context& io) { return create(io, path, s, s.reopened + 1, last); });
    }
#endif
}

void read(std::string const& directory)
{
    for (auto const& s : samples) {
        try {
            read_sample(directory + '/' + s.name, s);
        } catch (std::exception const& e) {
            throw std::runtime_error(s.name + ": " + e.what());
        }
    }
}
