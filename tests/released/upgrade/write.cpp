// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// write closed|killed|backed|member DIRECTORY: adds 20 commands to a state, with a snapshot on the way.
// Only `closed` closes it. write.sh builds this against each released commit.

#include "accounts.hpp"
#include <perdure/durable/durable.hpp>
#if __has_include(<perdure/standby.hpp>)
#include <perdure/replicated/replicated.hpp>
#include <perdure/snapshot/directory_backend.hpp>
#include <perdure/world/posix_files.hpp>
#endif
#if __has_include(<perdure/backup/backup.hpp>)
#include <perdure/backup/backup.hpp>
#elif __has_include(<perdure/standby/backup.hpp>)
#include <perdure/standby/backup.hpp>
#endif

#include <boost/asio/io_context.hpp>

#include <cstdlib>
#include <iostream>
#include <optional>
#include <string>

namespace {

#ifdef OLDER_COMMAND
using command = upgrade::older_command;
#else
using upgrade::command;
#endif

boost::asio::io_context io;

void wait(auto start)
{
    std::optional<perdure::error_code> result;
    start([&result](perdure::error_code ec, auto const&...) { result = ec; });
    for (io.restart(); !result && io.run_one() != 0;) {
    }
    if (!result || *result) {
        std::cerr << (result ? result->what() : "an operation does not end") << '\n';
        std::_Exit(1);
    }
}

void add_commands(auto& state)
{
    for (int i = 1; i <= 20; ++i) {
        command const c = upgrade::deposit{state.state().deposits.size() + 1};
        wait([&](auto done) { state.async_execute(c, done); });
        if constexpr (requires { state.async_snapshot(boost::asio::deferred); })
            if (i == 12)
                wait([&](auto done) { state.async_snapshot(done); });
    }
}

} // namespace

int main(int argc, char** argv)
{
    if (argc != 3)
        return 2;
    std::string const what = argv[1], directory = argv[2];
    perdure::durable_options o;
    o.directory = directory + "/state";
    o.log.segment_bytes = 8192;
    o.log.owner = "golden";
#if __has_include(<perdure/standby.hpp>) && !defined(OLDER_COMMAND)
    if (what == "member") {
        perdure::replicated_options of_member{
            .directory = o.directory, .self = 1, .members = {{1, ""}}};
        of_member.storage.log = o.log;
        of_member.storage.snapshot_every_bytes = 150;
        perdure::replicated<upgrade::account, command> member(io, of_member);
        wait([&](auto done) { member.async_open(done); });
        add_commands(member);
        std::_Exit(0);
    }
#endif
    perdure::durable<upgrade::account, command> state(io, o);
    wait([&](auto done) { state.async_open(done); });
#if __has_include(<perdure/standby.hpp>)
    if (what == "backed") {
        perdure::backup copy(
            io, state, perdure::directory_backend(perdure::posix_files<>(), directory + "/storage"),
            {.every = std::chrono::milliseconds(5), .part_bytes = 100});
        wait([&](auto done) { copy.async_open(done); });
        add_commands(state);
        wait([&](auto done) { copy.async_reach(state.applied(), done); });
        io.run_for(std::chrono::milliseconds(500)); // It sends the snapshot.
        std::_Exit(0);
    }
#endif
    add_commands(state);
    if (what == "closed")
        wait([&](auto done) { state.async_close(done); });
    std::_Exit(0);
}
