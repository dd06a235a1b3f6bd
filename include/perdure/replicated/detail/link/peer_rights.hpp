// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_LINK_PEER_RIGHTS_HPP
#define PERDURE_REPLICATED_DETAIL_LINK_PEER_RIGHTS_HPP

#include <perdure/replicated/ballot.hpp>

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace perdure::detail {

/// The rights of a connection's other side. Each includes those before it.
enum class peer_rights : std::uint8_t {
    none,
    client, ///< Commands and queries.
    admin,  ///< The requests of perdure-ctl.
    member, ///< Everything.
};

/// The random ids of clients and perdure-ctl are at least this large.
inline constexpr member_id first_guest_id = 0x8000'0000U;

/// The role among a certificate's URIs, in lower case. Empty if it has none. Several roles give an
/// invalid one.
inline std::string role_in(std::vector<std::string> const& uris)
{
    std::string role;
    for (auto uri : uris) {
        for (char& c : uri)
            c = c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
        if (uri.starts_with("perdure:"))
            role = role.empty() ? uri : "perdure:several";
    }
    return role;
}

inline bool is_member_role(std::string const& role)
{
    constexpr std::string_view member = "perdure:member:";
    return role.starts_with(member) && role.size() > member.size() &&
           role.find_first_not_of("0123456789", member.size()) == role.npos;
}

/** The rights that a certificate gives to a peer; see tls().
 *
 *  An unknown role gives no rights, so that a typing error grants nothing.
 *
 *  @param uris      of the certificate. No role means a member: the caller has checked
 *                   peer_proof::needs_role
 *  @param id        that the peer claims
 *  @param is_guest  the connection is incoming, and its greeting has the guest flag
 */
inline peer_rights rights_of(std::vector<std::string> const& uris, member_id id, bool is_guest)
{
    auto const role = role_in(uris);
    if (role.empty() || role == "perdure:member:" + std::to_string(id))
        return peer_rights::member;
    if (!is_guest || id < first_guest_id)
        return peer_rights::none;
    if (role == "perdure:client")
        return peer_rights::client;
    // A member can change its group anyway, so its certificate also serves tools on its machine.
    return is_member_role(role) || role == "perdure:operator" ? peer_rights::admin
                                                              : peer_rights::none;
}

} // namespace perdure::detail

#endif
