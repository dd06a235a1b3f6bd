// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "data.hpp"
#include <perdure/durable/durable.hpp>
#include <perdure/snapshot/slices.hpp>

#include <boost/asio/io_context.hpp>

#include <cstdint>
#include <map>
#include <utility>

namespace {

using perdure::error_code;

struct assignment {
    std::uint64_t key = 0, value = 0;
    void serialize(auto& archive, unsigned) { archive& key& value; }
};

// Returns what was there before.
struct table {
    static constexpr bool exactly_once = true;
    std::map<std::uint64_t, std::uint64_t> values;
    std::uint64_t apply(assignment const& a) { return std::exchange(values[a.key], a.value); }
    void serialize(auto& archive, unsigned) { archive& values; }
};

// The same, saved while commands go on.
struct sliced_table : table {
    static constexpr bool replay_is_idempotent = true;
    auto slices() const { return perdure::ordered_slices(values, 16); }
    void load_slices(perdure::portable_iarchive& archive)
    {
        perdure::load_slices_of(archive, values);
    }
};

template <class State>
class program {
public:
    explicit program(std::string const& directory) : state_(io_, options(directory))
    {
        state_.async_open([this](error_code ec, perdure::durable_report const& r) {
            expect(!ec, "opening: " + ec.message());
            report_ = r;
        });
        run();
    }

    // As a client's command; gives its result.
    std::uint64_t set(std::uint64_t client, std::uint64_t number, assignment a)
    {
        std::uint64_t result = 0;
        state_.async_execute_once({client, number}, a, [&](error_code ec, std::uint64_t before) {
            expect(!ec, "command " + std::to_string(number) + ": " + ec.message());
            result = before;
        });
        run();
        return result;
    }
    void snapshot()
    {
        state_.async_snapshot([](error_code ec, perdure::snapshot_info const&) {
            expect(!ec, "a snapshot: " + ec.message());
        });
        run();
    }
    void close()
    {
        state_.async_close([](error_code ec) { expect(!ec, "closing: " + ec.message()); });
        run();
    }
    perdure::durable_report const& report() const { return report_; }
    auto const& values() const { return state_.state().values; }

private:
    static perdure::durable_options options(std::string const& directory)
    {
        perdure::durable_options o;
        o.directory = directory;
        o.snapshot_every_bytes = 0; // A close leaves the last commands in the log alone.
        o.log.segment_bytes = 8192;
        o.log.idle_seal_after = {};
        o.snapshots.type = "table/1";
        return o;
    }
    void run()
    {
        io_.restart();
        io_.run();
    }

    boost::asio::io_context io_;
    perdure::durable<State, assignment> state_;
    perdure::durable_report report_;
};

constexpr std::uint64_t clients = 3, commands = 40;

// What a client's command sets; key `number` is set by each client in turn.
std::uint64_t value(std::uint64_t client, std::uint64_t number)
{
    return client * 1000 + number;
}

template <class State>
void write_table(std::string const& directory, bool closed)
{
    program<State> p(directory);
    for (std::uint64_t n = 1; n <= commands; ++n) {
        for (std::uint64_t c = 1; c <= clients; ++c)
            p.set(c, n, {n, value(c, n)});
        if (n % 10 == 5)
            p.snapshot(); // Four of them; the last commands are in the log alone.
    }
    if (closed)
        p.close();
}

// All that was done is there, once; goes on with it.
template <class State>
void read_and_go_on(std::string const& directory)
{
    program<State> p(directory);
    expect(p.report().loaded.position != 0, "no snapshot was loaded");
    expect(p.values().size() == commands,
           "there are " + std::to_string(p.values().size()) + " keys");
    for (auto const& [key, v] : p.values())
        expect(v == value(clients, key), "key " + std::to_string(key) + " has another value");
    // A client that repeats its last command gets the same result, and nothing happens.
    for (std::uint64_t c = 1; c <= clients; ++c)
        expect(p.set(c, commands, {1, 0}) == (c == 1 ? 0 : value(c - 1, commands)),
               "client " + std::to_string(c) + " gets another result");
    expect(p.values().at(1) == value(clients, 1), "a command had effect twice");
    expect(p.set(1, commands + 1, {1, 0}) == value(clients, 1), "a new command has another result");
    p.snapshot();
    p.close();
}

template <class State>
void read_table(std::string const& directory)
{
    read_and_go_on<State>(directory);
    expect(program<State>(directory).values().at(1) == 0, "what was done last is lost");
}

} // namespace

void write(std::string const& directory)
{
    write_table<table>(directory + "/closed", true);
    write_table<table>(directory + "/left", false);
    write_table<sliced_table>(directory + "/sliced", false);
}

void read(std::string const& directory)
{
    read_table<table>(directory + "/closed");
    read_table<table>(directory + "/left");
    read_table<sliced_table>(directory + "/sliced");
}
