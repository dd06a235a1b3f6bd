// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SEARCH_GROUP_OPTIONS_HPP
#define PERDURE_TESTS_SEARCH_GROUP_OPTIONS_HPP

#include "search/cluster.hpp"
#include "search/run.hpp"
#include "search/storage_options.hpp"
#include <perdure/replicated/client_options.hpp>
#include <perdure/replicated/options.hpp>
#include <perdure/replicated/shared_log.hpp>

#include <algorithm>
#include <chrono>
#include <memory>

namespace search {

inline void draw(run const& r, cluster&, perdure::peer_link_options& o)
{
    // Not drawn: self, listen, cluster, peers, welcomes_strangers, guest, because the owner fills them in.
    // Not drawn: security, because the keys of TLS do not follow from the seed.
    r.draw("network.message_bytes_max", o.message_bytes_max, {10'000});
    r.draw("network.waiting_bytes_max", o.waiting_bytes_max, {4096});
    r.draw("network.unread_bytes_max", o.unread_bytes_max, {1, 4096});
    r.draw("network.silence_max", o.silence_max, {500ms, 5s});
    r.draw("network.retry_max", o.retry_max, {100ms, 2s});
    if (r.has("network.on_event"))
        o.on_event = [](perdure::peer_link_event const&) {};
}

inline void draw(run const& r, cluster& c, perdure::replica_options& o)
{
    // Not drawn: self, members, joins, because the group fills them in.
    // Not drawn: sizes, because they depend on replicated_options::members, and are drawn there.
    r.draw("consensus.election_timeout", o.election_timeout, {200ms, 600ms});
    // The option asks for at least ten round trips.
    o.election_timeout =
        std::max(o.election_timeout, 30 * c.simulator().options().network.delay_tail);
    r.draw("consensus.clock_drift", o.clock_drift, {0.0, 0.2});
    if (r.has("consensus.read_lease", 2))
        o.read_lease = o.election_timeout * 5 / 6 - 1ms;
    r.draw("consensus.commands_under_way", o.commands_under_way, {1, 3});
    r.draw("consensus.bytes_under_way", o.bytes_under_way, {1, 1'000});
    r.draw("consensus.bytes_waiting_max", o.bytes_waiting_max, {10'000}, 0.5);
    r.draw("consensus.command_bytes_max", o.command_bytes_max, {4'000}, 0.5);
    r.draw("consensus.message_bytes", o.message_bytes, {1, 1'000});
    r.draw("consensus.messages_under_way", o.messages_under_way, {1, 2});
    r.draw("consensus.bytes_kept", o.bytes_kept, {0, 0, 2'000}, 4);
    r.draw("consensus.rewrite_bytes", o.rewrite_bytes, {1, 1'000});
}

/// The size of a memory_budget. The smaller one admits only one waiting command.
inline std::size_t memory_bytes(run const& r)
{
    return r.random_for("memory_bytes").chance(0.5) ? 4096 : 32768;
}

/// `members` has the founders already. If `listen`, `connections` or `log` is set, each member needs its own.
inline void draw(run const& r, cluster& c, perdure::replicated_options& o)
{
    // Not drawn: directory, self, because each member has its own.
    // Not drawn: joins, because group_members sets it once the group exists.
    r.draw("group", o.group, {"ledgers"});
    if (r.has("shared_log", 2)) {
        o.group = "ledgers";
        o.log = std::make_shared<perdure::shared_log>(perdure::wal_options{.directory = "disk0"});
    }
    r.draw("listen", o.listen, {"0.0.0.0"});
    r.draw("patience", o.patience, {500ms, 2s}, 3);
    r.draw("spare_delay", o.spare_delay, {0ms, 1s}, 3);
    // Not drawn: remote_admin, remote_backup, because tests/replicated/group/admin.cpp has the only callers.
    if (!o.group.empty() && r.has("connections", 3))
        o.connections = std::make_shared<perdure::shared_connections>();
    if (r.has("memory", 0.5))
        o.memory = std::make_shared<perdure::memory_budget>(memory_bytes(r));
    draw(r, c, o.consensus);
    if (auto const n = o.members.size(); n > 2 && r.has("consensus.sizes", 0.3))
        o.consensus.sizes = {.promises = n - n / 2 + 1, .acceptances = n / 2};
    draw(r, c, o.network);
    draw(r, c, o.storage);
    o.storage.log.retention = {}; // The durable service reports its faults.
}

/// Gives a member its own shared log, if one was drawn. Returns whether it was.
inline bool renew_shared_log(perdure::replicated_options& o)
{
    auto log = o.storage.log;
    log.directory = "disk0";
    if (o.log)
        o.log = std::make_shared<perdure::shared_log>(log);
    return o.log != nullptr;
}

inline void draw(run const& r, cluster& c, perdure::replicated_client_options& o)
{
    // Not drawn: members, group, state, connections, identity, because they must match the group.
    r.draw("client.patience", o.patience, {500ms, 2s}, 3);
    r.draw("client.ask_another_after", o.ask_another_after, {5ms, 2s});
    // Not drawn: type, because clients and members have one class.
    // Not drawn: prefers_followers, because failovers already send queries to all members.
    r.draw("client.hedges", o.hedges, {true});
    r.draw("client.under_way_max", o.under_way_max, {1, 4});
    r.draw("client.bytes_waiting_max", o.bytes_waiting_max, {1, 2'000});
    r.draw("client.id", o.id, {100});
    draw(r, c, o.network);
}

} // namespace search

#endif
