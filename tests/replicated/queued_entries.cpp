// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include <perdure/replicated/group/detail/member_links.hpp>
#include <perdure/replicated/group/detail/queued_entries.hpp>

#include <array>
#include <cstdint>

using namespace perdure;

namespace {

/// Has three entries, whose indexes and numbers begin at `first`.
message carrying(message_kind kind, std::uint64_t first, ballot attempt = {1, 1})
{
    message m{.kind = kind, .attempt = attempt, .first = first};
    for (auto number = first; number != first + 3; ++number)
        m.entries.push_back({.from = {.disk = 5, .number = number, .boot = 1}});
    return m;
}

/// One connection that writes each message at once.
struct prompt_peers {
    detail::channel_progress progress(member_id, std::uint8_t channel) const
    {
        return {.queued = messages.at(channel), .written = messages.at(channel)};
    }
    error_code send_parts(member_id, std::uint8_t channel, detail::message_parts)
    {
        ++messages.at(channel);
        return {};
    }
    std::array<std::uint64_t, detail::peer_format::channels> messages{};
};

} // namespace

TEST_CASE("queued entries: a copy is dropped only while the original waits", "[replicated][core]")
{
    auto const kind = GENERATE(message_kind::accept, message_kind::sync, message_kind::learned,
                               message_kind::promise, message_kind::submit);
    detail::queued_entries queued;
    queued.add(carrying(kind, 10), 100);
    queued.add(carrying(kind, 13), 200);
    CHECK(queued.repeats(carrying(kind, 10), 99));
    CHECK(queued.repeats(carrying(kind, 15), 99));
    CHECK_FALSE(queued.repeats(carrying(kind, 9), 99));
    CHECK_FALSE(queued.repeats(carrying(kind, 16), 99));
    CHECK_FALSE(queued.repeats(carrying(kind, 10, {2, 1}), 99));
    CHECK_FALSE(queued.repeats(carrying(kind, 10), 100));
    CHECK(queued.repeats(carrying(kind, 13), 100));
}

TEST_CASE("queued entries: only a catch-up response gives way to another kind",
          "[replicated][core]")
{
    detail::queued_entries queued;
    queued.add(carrying(message_kind::accept, 10), 100);
    CHECK(queued.repeats(carrying(message_kind::learned, 10), 0));
    CHECK_FALSE(queued.repeats(carrying(message_kind::sync, 10), 0));
    CHECK_FALSE(queued.repeats(carrying(message_kind::submit, 10), 0));
}

TEST_CASE("queued entries: a heartbeat with a list of members holds back no entries",
          "[replicated][core]")
{
    prompt_peers peers{{1000}}; // The heartbeats have used their channel for long.
    detail::member_sender sender(peers);
    for (auto const kind : {message_kind::answer, message_kind::accept, message_kind::learned})
        sender.send(std::array{outgoing_message{2, carrying(kind, 10)}});
    CHECK(peers.messages.at(detail::group_message::log_channel) == 2);
}
