// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_DETAIL_HEARTBEAT_KEYS_HPP
#define PERDURE_DETECTOR_DETAIL_HEARTBEAT_KEYS_HPP

#include <perdure/detail/bad_value.hpp>
#include <perdure/detector/authentication.hpp>
#include <perdure/world/security.hpp>

#include <cstddef>
#include <memory>
#include <span>
#include <string>
#include <utility>

namespace perdure::detail {

/// A heartbeat_signer as a message_authenticator.
struct signer_key {
    static constexpr std::size_t tag_size = heartbeat_signer::tag_size;
    void sign(std::span<std::byte const> message, std::span<std::byte> tag) const
    {
        signer->sign(message, tag);
    }

    std::shared_ptr<heartbeat_signer const> signer;
};

/// The keys that `o.keys` or `o.security` give. `prefix` names the options: "heartbeats_options::".
/// @throws std::invalid_argument if both are set, or if that security cannot sign.
template <class Options>
authentication heartbeat_keys(char const* prefix, Options const& o)
{
    if (!o.security)
        return o.keys;
    option_check const require{prefix};
    require(o.keys.empty(), "security", "set together with `keys`", "set only one of them");
    authentication keys;
    for (auto& signer : o.security->signers())
        if (signer)
            keys.accept(signer_key{std::move(signer)});
        else
            keys.accept(no_key());
    require(!keys.empty(), "security", "certificates, which cannot sign heartbeats",
            "use perdure::secret(), or `keys`");
    return keys;
}

/// Whether the options have a key, or state that the network is trusted.
template <class Options>
bool may_listen_anywhere(Options const& o)
{
    return o.security || o.keys.has_key();
}

} // namespace perdure::detail

#endif
