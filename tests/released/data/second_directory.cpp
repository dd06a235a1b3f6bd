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

constexpr position last = 120;

struct sample {
    std::string name;
    bool is_state = false;
    position trimmed = 0; // The last record that is trimmed, or that a state's snapshot has.
    bool needs_second = true;
};

std::vector<sample> const samples = {{.name = "log_crashed"},
                                     {.name = "log_closed"},
                                     {.name = "log_trimmed_in_first", .trimmed = 40},
                                     {.name = "log_trimmed_in_second", .trimmed = 100},
                                     {.name = "log_reopened"},
                                     {.name = "log_drained", .trimmed = 110, .needs_second = false},
                                     {.name = "state_crashed", .is_state = true},
                                     {.name = "state_trimmed", .is_state = true, .trimmed = 100},
                                     {.name = "state_reopened", .is_state = true}};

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
