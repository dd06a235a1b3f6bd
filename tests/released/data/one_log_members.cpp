// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Two groups share one log in each process, and answer the admin messages of the other build.
// Their settings and identities outlive the change of builds.

#include "ledger_members.hpp"
#include <perdure/replicated/detail/group/admin/admin_message.hpp>
#include <perdure/replicated/peer_link.hpp>
#include <perdure/replicated/shared_log.hpp>

#include <chrono>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <span>
#include <string>

namespace asio = boost::asio;

namespace {

namespace admin = perdure::detail::admin_message; // As perdure-ctl of this build speaks.
constexpr std::byte admin_answer{15};

perdure::replicated_options sharing(std::string const& directory, std::string const& group,
                                    unsigned first_port,
                                    std::shared_ptr<perdure::shared_log> const& log)
{
    auto o = group_options(directory + '/' + group, first_port);
    o.group = group;
    o.log = log;
    o.remote_admin = true;
    return o;
}

asio::awaitable<admin::answer> ask(perdure::peer_link& link, unsigned member, admin::command what)
{
    auto const request = admin::encode(admin::request{.number = 7, .what = what});
    co_await link.async_send(member, request);
    auto message = co_await link.async_receive();
    while (message.bytes.empty() || message.bytes.front() != admin_answer)
        message = co_await link.async_receive();
    auto const answer = admin::decode_answer(std::span(message.bytes).subspan(1))
                            .value_or(admin::answer{.reason = "the answer is malformed"});
    expect(answer.number == 7 && answer.result == admin::outcome::done,
           "admin outcome " + std::to_string(static_cast<int>(answer.result)) + ": " +
               answer.reason);
    co_return answer;
}

asio::awaitable<void> administer_next(asio::io_context& io, ledger_group const& north)
{
    auto const next = this_member().self % members + 1;
    perdure::peer_link_options how;
    how.self = 0x8000'0000U + this_member().self;
    how.guest = true;
    how.cluster = "north";
    how.silence_max = std::chrono::seconds(30); // The machine may be busy.
    how.peers.push_back({next, address_of(next)});
    perdure::peer_link link(io, how);
    link.open();
    co_await ask(link, next, admin::command::snapshot);
    auto const answer = co_await ask(link, next, admin::command::status);
    auto const report = answer.state.value_or(admin::report{});
    expect(report.status.self == next && report.status.identity == north.status().identity &&
               report.status.members.size() == members && report.snapshot != 0,
           "a member reports another status");
    for (auto const& member : report.status.members)
        expect(member.address == address_of(member.id), "a member is at " + member.address);
}

// `before` lives of these members have done the same.
asio::awaitable<void> work(asio::io_context& io, std::string directory, unsigned before)
{
    auto const log = std::make_shared<perdure::shared_log>(
        perdure::wal_options{.directory = own_directory(directory)});
    ledger_group north(io, sharing(directory, "north", 7000, log));
    ledger_group south(io, sharing(directory, "south", 7010, log));
    co_await north.async_open();
    co_await south.async_open();
    expect(std::filesystem::is_regular_file(own_directory(directory + "/south") + "/log"),
           "a member has its own log");

    // The south has twice as many rounds, so a record in the wrong stream shows.
    std::uint64_t const round = before + 1;
    co_await let_lead(north, 1, directory, "north " + std::to_string(round));
    co_await let_lead(south, 2, directory, "south " + std::to_string(round));
    co_await book_round(south, 2 * round - 1);
    co_await book_round(north, round);
    co_await book_round(south, 2 * round);
    co_await administer_next(io, north);

    auto const identity = std::to_string(north.status().identity);
    auto const note = own_directory(directory) + "-identity";
    if (before == 0)
        write_file(note, perdure::as_bytes(identity));
    expect(perdure::as_text(read_file(note)) == identity, "the group has another identity");
    auto const end = std::to_string(before) + " ends";
    co_await meet(directory, end.c_str(), {});
    co_await north.async_close(); // The south ends as by a crash, so only the log has its commands.
}

} // namespace

void write(std::string const& directory)
{
    run([&](asio::io_context& io) { return work(io, directory, 0); });
}

void read(std::string const& directory)
{
    run([&](asio::io_context& io) { return work(io, directory, 1); });
}
