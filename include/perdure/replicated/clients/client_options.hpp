// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_CLIENTS_CLIENT_OPTIONS_HPP
#define PERDURE_REPLICATED_CLIENTS_CLIENT_OPTIONS_HPP

#include <perdure/replicated/consensus/ballot.hpp>
#include <perdure/replicated/link/peer_link_options.hpp>
#include <perdure/replicated/link/shared_connections.hpp>

#include <chrono>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

namespace perdure {

/// The group and the state that a replicated_client uses.
struct replicated_client_options {
    /// Some members of the group, as in replicated_options::members. The client learns of the others from them.
    std::vector<member_address> members{};
    std::string group{}; ///< As replicated_options::group.
    /// The state's name, if it was constructed from another state of the group. Empty: the first one.
    std::string state{};
    /// The timeout of a command or a query. From 1 ms to a day.
    std::chrono::nanoseconds patience = std::chrono::seconds(10);
    /// If a member has not answered within this time, the client also asks another one. From 1 ms
    /// to a day.
    std::chrono::nanoseconds ask_another_after = std::chrono::milliseconds(500);
    /// The most commands and queries in flight, from 1 to 4096; others wait. Members count each as
    /// a client: see session_options::clients.
    std::uint32_t under_way_max = 64;
    /// Options of the connections, such as `security`. `self`, `cluster`, `peers` and `guest` are
    /// filled in.
    peer_link_options network{};
    /// The id by which members tell this client's connection from others. It must differ from the
    /// ids of members and of other clients. 0 draws a random id from the upper two billion.
    member_id id = 0;
    /// Set it if the members share their connections. Clients of different groups may have the same one, and then use one connection to each process.
    std::shared_ptr<shared_connections> connections{};
    /// The group's replicated_status::identity. The client then uses no other group, even if all of
    /// `members` are outdated. 0: it stays with the group that most of `members` belong to at its
    /// first call.
    std::uint64_t identity = 0;
};

} // namespace perdure

#endif
