// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_OPTIONS_HPP
#define PERDURE_REPLICATED_OPTIONS_HPP

#include <perdure/detail/bad_value.hpp>
#include <perdure/durable/options.hpp>
#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/peer_link_options.hpp>
#include <perdure/replicated/replica_options.hpp>
#include <perdure/replicated/shared_connections.hpp>
#include <perdure/wal/format.hpp>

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

/// Which member of which group a replicated state is, and where it keeps its part.
struct replicated_options {
    /// Holds two directories, `log` and `snapshots`: each member has its own. One object at a time has it open.
    std::string directory{};
    member_id self = 0; ///< Which of the members this is.
    /** With whom the group begins, this member included: the same on all of them.
     *
     *  Once there is a group, its log says who the members are, and these are whom to ask for it. A member that does not answer at its
     *  address in the log is looked for at the one here.
     */
    std::vector<member_address> members{};
    /// Names the group, so that members of two groups that are given each other's addresses do not mix.
    std::string group{};
    /// Where other members connect, as "0.0.0.0:7001". Empty: at this member's own address, if that is a number; else at its port
    /// on all addresses of the machine.
    std::string listen{};

    /// For so long a command or a query tries to reach a majority, at least.
    std::chrono::nanoseconds patience = std::chrono::seconds(10);

    replica_options consensus{}; ///< How members agree; `self` and `members` are filled in.
    /** How they talk; `self`, `listen`, `cluster`, `peers` and `welcomes_strangers` are filled in.
     *
     *  A command that is too long for one message of `message_bytes_max` is refused with errc::too_large. Messages between members hold
     *  several commands, so that they may be longer.
     */
    peer_link_options network{};
    /// How this member keeps its part. Not used: directory, lost_ranges, skip_commands, on_progress.
    durable_options storage{};
    /// A member whose results differ from those of a majority stops, and takes no part until it is opened anew. Else it only says so: see
    /// member_status::differs. Results are compared if they are numbers, enumerations or texts.
    bool stops_when_different = false;
    /// Groups with the same one use one port, and one connection to each other process. Empty: this group has its own.
    std::shared_ptr<shared_connections> connections{};
};

namespace detail {

/// What the options say of a member; null if they do not name it.
inline member_address const* listed(replicated_options const& o, member_id id)
{
    auto const at = std::find_if(o.members.begin(), o.members.end(),
                                 [id](member_address const& m) { return m.id == id; });
    return at == o.members.end() ? nullptr : &*at;
}

/// Where to listen for what others call `address`.
inline std::string listen_address(std::string const& address)
{
    auto const port = address.rfind(':');
    auto const host = address.substr(0, port);
    bool const numeric =
        host.find_first_not_of("0123456789.") == std::string::npos || host.starts_with('[');
    return numeric ? address : "0.0.0.0" + address.substr(port);
}

/// What a message of the replicas has around its only command; see group_message.hpp.
inline constexpr std::size_t bytes_around_command = 171;
/// A snapshot goes to another member in parts of this size.
inline constexpr std::size_t snapshot_part_bytes = std::size_t{256} << 10;

/** Has no command be accepted that cannot be sent, stored or wait: it would hold up all that come after it, for ever.
 *
 *  What several members have proposed and nobody has chosen goes in one message when the leader changes, so that one must be allowed.
 *  A member that lists only itself sends nothing yet, and accepts longer commands. So what a member receives must not depend on its list:
 *  it may join such a founder.
 */
inline void compare_limits(replicated_options& o)
{
    auto& c = o.consensus;
    std::size_t const message = o.network.message_bytes_max;
    c.command_bytes_max = (std::min<std::size_t>)({c.command_bytes_max, c.bytes_waiting_max,
                                                   wal_format::record_bytes_limit / 2});
    auto const proposers = 2 * (std::max<std::size_t>)(o.members.size(), 5); // With room to spare.
    auto const of_each = (std::min)((std::max)(c.bytes_under_way, c.command_bytes_max),
                                    peer_format::message_bytes_limit / proposers);
    // A member that lags gets `message_bytes` of entries and one more, or parts of a snapshot.
    auto const catching_up = std::min<std::size_t>(
        (std::max)(c.message_bytes + c.command_bytes_max, snapshot_part_bytes) + 4096,
        peer_format::message_bytes_limit);
    o.network.message_bytes_max =
        static_cast<std::uint32_t>((std::max)({message, proposers * of_each, catching_up}));
    // The longest one finds room behind others, or it would be lost for as long as anything waits.
    o.network.waiting_bytes_max +=
        (std::min)(o.network.message_bytes_max,
                   (std::numeric_limits<std::uint32_t>::max)() - o.network.waiting_bytes_max);
    if (o.members.size() > 1)
        c.command_bytes_max =
            (std::min)(c.command_bytes_max, message - (std::min)(message, bytes_around_command));
}

/// Fills in what follows from the rest. @throws std::invalid_argument that names field, value and rule.
inline replicated_options checked(replicated_options o)
{
    option_check const require{"replicated_options::"};
    require(!o.directory.empty(), "directory", "empty", "name a directory for this member's part");
    require(o.patience >= std::chrono::milliseconds(1) && o.patience <= std::chrono::hours(24),
            "patience", o.patience.count(), "nanoseconds from 1 ms to a day");
    auto const* const own = listed(o, o.self);
    require(own != nullptr, "self", o.self, "one of members, which name this member too");
    o.storage.directory = o.directory;
    o.storage = checked(std::move(o.storage));

    o.consensus.self = o.self;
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
    o.network.welcomes_strangers = true; // Who the members are is for the log to say.
    validate(o.network);
    compare_limits(o);
    return o;
}

} // namespace detail

} // namespace perdure

#endif
