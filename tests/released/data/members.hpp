// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_RELEASED_DATA_MEMBERS_HPP
#define PERDURE_TESTS_RELEASED_DATA_MEMBERS_HPP

#include "data.hpp"
#include "run.hpp"
#include <perdure/replicated/options.hpp>
#include <perdure/world/security.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>

#include <chrono>
#include <cstdint>
#include <filesystem>

// A program whose name ends in `_members` runs as three processes that work together, one of them built against other headers than
// the two others. All write at the same time; then all read, and what one has written is read by the other build.

constexpr unsigned members = 3;

inline std::string address_of(unsigned member, unsigned first_port = 7000)
{
    return this_member().host + ':' + std::to_string(first_port + member);
}

/// Where this member keeps its part.
inline std::string own_directory(std::string const& directory)
{
    return directory + "/member-" + std::to_string(this_member().self);
}

/// A group of all of them. Its snapshots come often.
inline perdure::replicated_options group_options(std::string const& directory,
                                                 unsigned first_port = 7000)
{
    perdure::replicated_options o;
    o.directory = own_directory(directory);
    o.self = this_member().self;
    for (unsigned id = 1; id <= members; ++id)
        o.members.push_back({id, address_of(id, first_port)});
    o.patience = std::chrono::seconds(30); // The machine may be busy.
    o.consensus.election_timeout = std::chrono::seconds(1);
    o.storage.snapshot_every_bytes = 10'000;
    o.network.security = perdure::trusted_network();
    return o;
}

/// A count in a file, which survives restarts, and which rolling_upgrade.py reads.
inline std::uint64_t read_count(std::string const& path)
{
    if (!std::filesystem::exists(path))
        return 0;
    auto const bytes = read_file(path);
    return std::stoull(std::string(reinterpret_cast<char const*>(bytes.data()), bytes.size()));
}

inline void write_count(std::string const& path, std::uint64_t count)
{
    auto const text = std::to_string(count);
    write_file(path + ".part", std::as_bytes(std::span(text)));
    std::filesystem::rename(path + ".part", path);
}

/// Completes when all members came to this point. @throws std::runtime_error if `has`, what each of them has, differs.
inline boost::asio::awaitable<void> meet(std::string const& directory, char const* point,
                                         std::string const& has)
{
    auto const note = [&](unsigned member) {
        return directory + '/' + point + '-' + std::to_string(member);
    };
    auto const own = note(this_member().self);
    write_file(own + ".part", std::as_bytes(std::span(has)));
    std::filesystem::rename(own + ".part", own);
    boost::asio::steady_timer pause(co_await boost::asio::this_coro::executor);
    for (unsigned id = 1; id <= members; ++id) {
        while (!std::filesystem::exists(note(id))) {
            pause.expires_after(std::chrono::milliseconds(5));
            co_await pause.async_wait(boost::asio::use_awaitable);
        }
        auto const theirs = read_file(note(id));
        std::string const text(reinterpret_cast<char const*>(theirs.data()), theirs.size());
        expect(text == has, "member " + std::to_string(id) + " has '" + text + "' at '" + point +
                                "', and this one '" + has + "'");
    }
}

#endif
