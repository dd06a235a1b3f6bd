// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_LINK_PEER_HANDSHAKE_HPP
#define PERDURE_REPLICATED_DETAIL_LINK_PEER_HANDSHAKE_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/error.hpp>
#include <perdure/replicated/detail/link/peer_format.hpp>
#include <perdure/replicated/detail/link/peer_rights.hpp>
#include <perdure/replicated/detail/link/pool_security.hpp>
#include <perdure/replicated/peer_link_options.hpp>
#include <perdure/world/detail/peer_proof.hpp>

#include <boost/asio/error.hpp>

#include <cstdint>
#include <string>

namespace perdure::detail {

/// Makes this side's greetings, checks those of others, and explains refusals. Checks that depend
/// on existing connections are in peer_network.
class peer_handshake {
    using answer = peer_format::answer;
    using greeting = peer_format::greeting;

public:
    static constexpr char const* same_name = "it is of another group with this name";

    /// @param options  must outlive this object
    /// @param boot     a random number that differs after a restart
    peer_handshake(peer_link_options const& options, std::uint64_t boot)
        : options_(options), boot_(boot)
    {
    }

    /// See peer_engine::set_identity.
    void set_identity(std::uint64_t identity) noexcept { identity_ = identity; }
    std::uint64_t identity() const noexcept { return identity_; }
    /// Whether both sides know their cluster's identity, and the two differ.
    bool is_foreign(std::uint64_t identity) const noexcept
    {
        return identity != 0 && identity_ != 0 && identity != identity_;
    }

    greeting make_greeting(answer a, member_id to) const
    {
        return {.answer = a,
                .from = options_.self,
                .to = to,
                .message_bytes_max = options_.message_bytes_max,
                .boot = boot_,
                .cluster = options_.cluster,
                .guest = options_.guest,
                .identity = identity_};
    }

    peer_rights rights(peer_proof const& proof, greeting const& g, bool is_incoming) const
    {
        if (proof.needs_role && role_in(proof.uris).empty())
            return peer_rights::none;
        return is_work_pool() ? pool_security::rights_of(proof.uris, is_incoming)
                              : rights_of(proof.uris, g.from, g.guest && is_incoming);
    }

    /// Checks that the greeting on an incoming connection is meant for this process.
    answer check_request(greeting const& g) const
    {
        if (g.cluster != options_.cluster || is_foreign(g.identity))
            return answer::other_cluster;
        if (g.to != options_.self)
            return answer::other_member;
        return g.from == options_.self ? answer::duplicate_member : answer::welcome;
    }

    /// Checks the greeting on an outgoing connection to the member `dialled`.
    error_code check_response(greeting const& g, member_id dialled, peer_rights granted) const
    {
        if (auto const ec = error_of(g.answer))
            return ec;
        if (is_foreign(g.identity))
            return errc::wrong_cluster; // Our greeting was sent before we knew our identity.
        if (g.from != dialled)
            return errc::wrong_member; // TCP can connect a port to itself.
        return granted == peer_rights::member ? error_code() : errc::not_authentic;
    }

    /// For people: the identity that the other side claims, if that caused the error; else empty.
    std::string explain(greeting const& g, error_code ec) const
    {
        if (ec == errc::wrong_cluster)
            return g.cluster == options_.cluster ? same_name
                                                 : "it is of '" + std::string(g.cluster) + "'";
        if (ec == errc::not_authentic && g.from == 0) // It has sent no greeting.
            return "it uses a secret or certificates, and this side uses neither";
        if (ec == errc::not_authentic)
            return missing_role(g.answer == answer::other_role ? g.to : g.from);
        if (ec != errc::wrong_member)
            return {};
        return g.to == options_.self ? "it is member " + std::to_string(g.from)
                                     : "it calls member " + std::to_string(g.to);
    }
    /// As explain(), for an outgoing connection, which may lead back to this process.
    std::string explain_response(greeting const& g, error_code ec) const
    {
        return g.boot == boot_ ? "it is this process" : explain(g, ec);
    }

    static error_code error_of(answer a)
    {
        switch (a) {
        case answer::welcome:
            return {};
        case answer::later:
            return asio::error::try_again;
        case answer::other_version:
            return errc::unsupported_version;
        case answer::other_cluster:
            return errc::wrong_cluster;
        case answer::other_member:
            return errc::wrong_member;
        case answer::unknown_member:
            return errc::unknown_member;
        case answer::duplicate_member:
            return errc::duplicate_member;
        case answer::other_role:
            return errc::not_authentic;
        }
        return asio::error::connection_refused; // A later version has added this reason.
    }

private:
    std::string missing_role(member_id id) const
    {
        if (is_work_pool())
            return std::string("a certificate lacks its role; ") + pool_security::rule;
        auto const text = "the certificate of peer " + std::to_string(id) + " lacks the role ";
        if (id >= first_guest_id)
            return text + "perdure:client or perdure:operator";
        return text + "perdure:member:" + std::to_string(id) + "; a client needs a drawn id";
    }

    bool is_work_pool() const
    {
        return dynamic_cast<pool_security const*>(options_.security.get()) != nullptr;
    }

    peer_link_options const& options_;
    std::uint64_t boot_;
    std::uint64_t identity_ = 0;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
