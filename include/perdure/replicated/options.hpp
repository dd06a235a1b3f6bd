// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_OPTIONS_HPP
#define PERDURE_REPLICATED_OPTIONS_HPP

#include <perdure/detail/bad_value.hpp>
#include <perdure/durable/detail/checked_options.hpp>
#include <perdure/durable/options.hpp>
#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/memory_budget.hpp>
#include <perdure/replicated/peer_link_options.hpp>
#include <perdure/replicated/replica_options.hpp>
#include <perdure/replicated/shared_connections.hpp>
#include <perdure/replicated/shared_log.hpp>
#include <perdure/wal/detail/format/layout.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <limits>
#include <memory>
#include <string>
#include <vector>

namespace perdure {

/// Options of a replicated state: its group, its own member, and its storage.
/// If you set a value that a member ignores or overwrites, `storage.on_event` gets a
/// durable_event_kind::option_ignored that names the right place.
struct replicated_options {
    /// This member's data directory, which holds `log` and `snapshots`. Only one object at a time
    /// can open it.
    std::string directory{};
    member_id self = 0; ///< This member's id, which must be in `members`.
    /** The initial members (the bootstrap list), including this one. The list is the same on all of
     *  them.
     *
     *  Once the group exists, its log names the members, and this list only says where to fetch the
     *  log. If a member does not answer at its address in the log, perdure also tries the one here.
     */
    std::vector<member_address> members{};
    /// The cluster name. Members refuse connections from a group with another name.
    std::string group{};
    /// The listening address, such as "0.0.0.0:7001". Empty: this member's address in `members` if
    /// that is an IP address or "localhost"; else its port on all addresses of the machine. An
    /// address beyond loopback needs `network.security`.
    std::string listen{};

    /// The timeout: a command or a query tries at least this long to reach a majority.
    /// Too high: callers wait long in an outage.
    /// Too low: calls fail during an election, and commands have an unknown outcome.
    std::chrono::nanoseconds patience = std::chrono::seconds(10);

    /// Options of the consensus protocol; `self`, `members` and `joins` are filled in. If
    /// `network.message_bytes_max` is below 40 MB, or below 8 MB for each member, the defaults of
    /// `bytes_under_way` and `message_bytes` fall to 1 MiB and 256 KiB.
    replica_options consensus{};
    /** Options of the connections, such as `security`. `self`, `listen`, `cluster`, `peers` and
     *  `welcomes_strangers` are filled in.
     *
     *  A command that is too long for one message of `message_bytes_max` is refused with
     *  errc::too_large. Messages between members hold several commands, so they may be longer.
     */
    peer_link_options network{};
    /// Options of this member's log and snapshots. Not used: directory, lost_ranges, skip_commands,
    /// on_progress.
    durable_options storage{};
    /// Groups that share this object use one port, and one connection to each other process. Empty:
    /// this group has its own.
    std::shared_ptr<shared_connections> connections{};
    /// The replicated_status::identity of an existing group. With an empty directory, this member
    /// then joins that group, and never founds or joins another. Another group's directory fails
    /// to open with errc::wrong_cluster. 0: `members` may found a group. One or two founders
    /// need it before they add so many voters that they are no majority.
    std::uint64_t joins = 0;
    /// If true, `perdure-ctl` may read the status, change the members and the leader, and take
    /// snapshots, over this member's port. Every process that has the secret may then do so. With
    /// certificates, it depends on the role: see tls().
    bool remote_admin = false;
    /// If true, callers that `remote_admin` admits may also read all data, with `perdure-ctl
    /// backup`.
    bool remote_backup = false;
    /// Groups that share this object write to one log, and share its syncs. Empty: this member has
    /// its own. A directory that has its own log keeps it in any case.
    std::shared_ptr<shared_log> log{};
    /// Groups that share this object have one limit for their commands in memory. Empty: only the
    /// limits of `consensus` and `storage` apply.
    std::shared_ptr<memory_budget> memory{};
    /** A busy leader sends each command at once only to the followers that its last commit needed.
     *  The spare followers get batches, at most this much later, which saves most of their messages
     *  and syncs. A command still commits only once a quorum has it on disk.
     *
     *  If a member of that quorum stalls, commands take up to this much longer. 0: all followers
     *  get each command at once. More than a 16th of the election timeout counts as that 16th.
     *
     *  Too high: a stalled follower delays commands longer.
     *  Too low: spare followers get more messages and syncs.
     */
    std::chrono::nanoseconds spare_delay = std::chrono::milliseconds(5);
};

namespace detail {

/// A member's entry in the options; null if they do not list it.
inline member_address const* listed(replicated_options const& o, member_id id)
{
    auto const at = std::find_if(o.members.begin(), o.members.end(),
                                 [id](member_address const& m) { return m.id == id; });
    return at == o.members.end() ? nullptr : &*at;
}

/// The address to listen on, so that others reach this member at `address`.
inline std::string listen_address(std::string const& address)
{
    auto const port = address.rfind(':');
    auto const host = address.substr(0, port);
    if (is_localhost(host))
        return "127.0.0.1" + address.substr(port);
    bool const numeric =
        host.find_first_not_of("0123456789.") == std::string::npos || host.starts_with('[');
    return numeric ? address : "*" + address.substr(port);
}

/// The overhead of a replica message with a single command; see group_message.hpp.
inline constexpr std::size_t bytes_around_command = 171;
/// A snapshot goes to another member in parts of this size.
inline constexpr std::size_t snapshot_part_bytes = std::size_t{256} << 10;

/** Adjusts the limits, so that every accepted command can be sent, stored and queued. Otherwise it
 *  would block all later ones for ever.
 *
 *  When the leader changes, one message carries the uncommitted proposals of several members, so
 *  such a message must be allowed. A member that lists only itself sends nothing yet, and accepts
 *  longer commands. Any member may join such a founder, so a member's limit for receiving must not
 *  depend on its list.
 */
inline void adjust_limits(replicated_options& o)
{
    auto& c = o.consensus;
    std::size_t const message = o.network.message_bytes_max;
    c.command_bytes_max = (std::min<std::size_t>)({c.command_bytes_max, c.bytes_waiting_max,
                                                   wal_format::record_bytes_limit / 2});
    auto const proposers = 2 * (std::max<std::size_t>)(o.members.size(), 5); // With room to spare.
    // A low limit for messages must not rise only because the defaults keep much in flight.
    if (replica_options const defaults; message < proposers * defaults.bytes_under_way) {
        if (c.bytes_under_way == defaults.bytes_under_way)
            c.bytes_under_way = std::size_t{1} << 20;
        if (c.message_bytes == defaults.message_bytes)
            c.message_bytes = std::size_t{256} << 10;
    }
    auto const of_each = (std::min)((std::max)(c.bytes_under_way, c.command_bytes_max),
                                    peer_format::message_bytes_limit / proposers);
    // A member that lags gets `message_bytes` of entries and one more, or parts of a snapshot.
    auto const catching_up = std::min<std::size_t>(
        (std::max)(c.message_bytes + c.command_bytes_max, snapshot_part_bytes) + 4096,
        peer_format::message_bytes_limit);
    o.network.message_bytes_max =
        static_cast<std::uint32_t>((std::max)({message, proposers * of_each, catching_up}));
    // The longest message must fit behind others. Otherwise it would be dropped whenever the send
    // queue is not empty.
    o.network.waiting_bytes_max +=
        (std::min)(o.network.message_bytes_max,
                   (std::numeric_limits<std::uint32_t>::max)() - o.network.waiting_bytes_max);
    if (o.members.size() > 1)
        c.command_bytes_max =
            (std::min)(c.command_bytes_max, message - (std::min)(message, bytes_around_command));
}

/// Fills in the derived options. @throws std::invalid_argument that names field, value and rule.
inline replicated_options checked(replicated_options o)
{
    option_check const require{"replicated_options::"};
    require(!o.directory.empty(), "directory", "empty", "name a directory for this member's part");
    require(o.patience >= std::chrono::milliseconds(1) && o.patience <= std::chrono::hours(24),
            "patience", o.patience.count(), "nanoseconds from 1 ms to a day");
    require(o.spare_delay.count() >= 0, "spare_delay", o.spare_delay.count(),
            "nanoseconds, from 0");
    auto const* const own = listed(o, o.self);
    require(own != nullptr, "self", o.self, "one of members, which name this member too");
    o.storage.directory = o.directory;
    if (auto& keys = o.storage.log.packing.encryption; o.log && !keys)
        keys = encryption_of(*o.log); // For the member's snapshots and backups.
    o.storage = checked(std::move(o.storage));

    o.consensus.self = o.self;
    o.consensus.joins = o.joins;
    o.consensus.members.clear();
    for (auto const& m : o.members) {
        validate(m);
        o.consensus.members.push_back(
            {.id = m.id, .disk = 0, .role = member_role::voter, .address = m.address});
    }
    if (o.consensus.rewrite_bytes == 0)
        o.consensus.rewrite_bytes = std::size_t{4} << 20;
    validate(o.consensus);

    o.network.self = o.self;
    o.network.listen =
        !o.listen.empty() || own->address.empty() ? o.listen : listen_address(own->address);
    o.network.cluster = o.group;
    o.network.peers = o.members;
    o.network.welcomes_strangers = true; // The log decides who is a member.
    validate(o.network);
    adjust_limits(o);

    // A retry that is submitted in time must still find its key. A client may take one `patience`
    // to send it, and a member two: see replica_core::expire. Both connections may then stall.
    auto stall = o.network.silence_max;
    if (o.connections && link_options_of(*o.connections))
        stall = link_options_of(*o.connections)->silence_max;
    if (auto& kept = o.storage.sessions.keys_for; kept < std::chrono::hours(24 * 365))
        kept += std::chrono::ceil<std::chrono::milliseconds>(3 * o.patience) + 2 * stall;
    return o;
}

} // namespace detail

} // namespace perdure

#endif
