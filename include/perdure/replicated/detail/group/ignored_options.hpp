// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_IGNORED_OPTIONS_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_IGNORED_OPTIONS_HPP

#include <perdure/replicated/detail/group/member_parts.hpp>
#include <perdure/replicated/detail/link/link_security.hpp>
#include <perdure/replicated/options.hpp>

#include <string>
#include <vector>

namespace perdure::detail {

/** Finds the values that a user has set, and that a member ignores or overwrites.
 *
 *  A group's options contain the whole options of its parts, so some values have two places, of
 *  which one counts. A value is reported if it is neither the default nor the one in use.
 */
class ignored_options {
public:
    /// @param used  `given` after checked()
    ignored_options(replicated_options const& given, replicated_options const& used)
    {
        check_consensus(given.consensus, used.consensus);
        check_network(given.network, used.network);
        if (used.connections && link_options_of(*used.connections))
            check_shared_network(given.network, used.network, *link_options_of(*used.connections));
        check_storage(given.storage, used.storage);
        check_log(given.storage.log, member_log_options(used));
    }

    /// Only the opening knows whether a shared log replaces the member's own.
    void on_shared_log(wal_options const& own, wal_options const& shared)
    {
        lost_value<wal_options> const lost{own, shared};
        auto const* const advice = "set it in the options of the shared_log";
        add(lost(&wal_options::segment_bytes), "storage.log.segment_bytes", advice);
        add(lost(&wal_options::checksum), "storage.log.checksum", advice);
        add(lost(&wal_options::idle_seal_after), "storage.log.idle_seal_after", advice);
        add(lost(&wal_options::stall_after), "storage.log.stall_after", advice);
        add(lost(&wal_options::owner), "storage.log.owner", advice);
        add(lost(&wal_options::direct_io), "storage.log.direct_io", advice);
        add(own.unix_time_ms && !shared.unix_time_ms, "storage.log.unix_time_ms", advice);
        add(own.packing.compression && !shared.packing.compression,
            "storage.log.packing.compression", advice);
    }

    /// For each value: its name, a semicolon, and what to do instead.
    std::vector<std::string> const& texts() const noexcept { return texts_; }

private:
    template <class Options>
    struct lost_value {
        Options const& given;
        Options const& used;
        Options defaults{};

        bool operator()(auto field) const
        {
            return given.*field != defaults.*field && given.*field != used.*field;
        }
    };

    void add(bool is_ignored, char const* name, char const* advice)
    {
        if (is_ignored)
            texts_.push_back(std::string(name) + "; " + advice);
    }

    void check_consensus(replica_options const& given, replica_options const& used)
    {
        lost_value<replica_options> const lost{given, used};
        add(lost(&replica_options::self), "consensus.self", "set replicated_options::self");
        add(lost(&replica_options::members), "consensus.members",
            "set replicated_options::members");
        add(lost(&replica_options::joins), "consensus.joins", "set replicated_options::joins");
        add(lost(&replica_options::command_bytes_max), "consensus.command_bytes_max",
            "keep it within 512 MiB, and raise consensus.bytes_waiting_max and "
            "network.message_bytes_max above it");
    }

    void check_network(peer_link_options const& given, peer_link_options const& used)
    {
        lost_value<peer_link_options> const lost{given, used};
        add(lost(&peer_link_options::self), "network.self", "set replicated_options::self");
        add(lost(&peer_link_options::listen), "network.listen", "set replicated_options::listen");
        add(lost(&peer_link_options::cluster), "network.cluster", "set replicated_options::group");
        add(lost(&peer_link_options::peers), "network.peers", "set replicated_options::members");
        add(given.unread_bytes_max != lost.defaults.unread_bytes_max, "network.unread_bytes_max",
            "a member has no receive queue, and consensus.bytes_waiting_max limits its commands");
    }

    void check_shared_network(peer_link_options const& given, peer_link_options const& own,
                              peer_link_options const& shared)
    {
        lost_value<peer_link_options> const lost{given, shared};
        auto const* const advice = "set it in the first group of the shared_connections";
        add(lost(&peer_link_options::silence_max), "network.silence_max", advice);
        add(lost(&peer_link_options::retry_max), "network.retry_max", advice);
        add(given.security && !is_same_security(given.security, shared.security),
            "network.security", advice);
        // checked() has enlarged both.
        add(lost(&peer_link_options::waiting_bytes_max) &&
                own.waiting_bytes_max != shared.waiting_bytes_max,
            "network.waiting_bytes_max", advice);
    }

    void check_storage(durable_options const& given, durable_options const& used)
    {
        lost_value<durable_options> const lost{given, used};
        add(lost(&durable_options::directory), "storage.directory",
            "set replicated_options::directory");
        add(given.lost_ranges != nullptr, "storage.lost_ranges",
            "a member fetches lost records from replicated_options::members");
        add(!given.skip_commands.empty(), "storage.skip_commands",
            "all members must apply the same commands, so correct the state's apply");
        add(given.on_progress != nullptr, "storage.on_progress",
            "read the report of async_open, and then status()");
        lost_value<archive_limits> const lost_limit{given.slices.archive, used.slices.archive};
        add(lost_limit(&archive_limits::depth_max), "storage.slices.archive",
            "set storage.archive");
    }

    void check_log(wal_options const& given, wal_options const& used)
    {
        lost_value<wal_options> const lost{given, used};
        add(lost(&wal_options::directory), "storage.log.directory",
            "set replicated_options::directory, or replicated_options::log for another disk");
        add(lost(&wal_options::record_bytes_max), "storage.log.record_bytes_max",
            "set consensus.command_bytes_max");
        add(lost(&wal_options::waiting_bytes_max), "storage.log.waiting_bytes_max",
            "set consensus.bytes_waiting_max");
        add(lost(&wal_options::mode), "storage.log.mode",
            "a member always salvages its log, and fetches the rest from the others");
        add(lost(&wal_options::retention), "storage.log.retention",
            "set storage.snapshot_every_bytes, because snapshots decide which records go");
    }

    std::vector<std::string> texts_;
};

} // namespace perdure::detail

#endif
