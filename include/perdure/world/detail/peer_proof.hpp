// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_PEER_PROOF_HPP
#define PERDURE_WORLD_DETAIL_PEER_PROOF_HPP

#include <cstddef>
#include <string>
#include <vector>

namespace perdure::detail {

/// What the other side of a stream has proved. On a plain stream, that is nothing.
struct peer_proof {
    std::vector<std::string> uris{}; ///< Those in its verified certificate.
    bool needs_role = false;         ///< It has no rights unless one of the URIs is a role.
    bool has_new_secret = false;     ///< It has proved the secret that stays after a change.
    std::string refusal{}; ///< For people: why the stream has ended with errc::not_authentic.
};

/// Whether a side that sends this byte first speaks TLS. It then sends a handshake or an alert.
constexpr bool begins_tls(std::byte first) noexcept
{
    return first == std::byte{22} || first == std::byte{21};
}

} // namespace perdure::detail

#endif
