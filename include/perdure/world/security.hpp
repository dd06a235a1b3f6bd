// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_SECURITY_HPP
#define PERDURE_WORLD_SECURITY_HPP

#include <perdure/config.hpp>
#include <perdure/detail/new_shared.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

namespace perdure {

namespace detail {

struct streams_inside;

/// Computes the message authentication code of heartbeats with one key. It is thread safe.
class heartbeat_signer {
public:
    static constexpr std::size_t tag_size = 16;

    virtual ~heartbeat_signer() = default;
    /// @param tag  has `tag_size` bytes
    virtual void sign(std::span<std::byte const> message, std::span<std::byte> tag) const = 0;
};

} // namespace detail

/// The first two rounds of restarts that change a secret; see changing_secret().
enum class secret_step : std::uint8_t {
    accept_new = 1, ///< It connects and signs with the previous secret, and accepts both.
    use_new = 2,    ///< It connects and signs with the new secret, and accepts both.
};

/// Decides who may talk to a process: the value of every option `security`. It comes from secret(),
/// tls() or trusted_network().
/// @par Thread safety  safe.
class stream_security {
public:
    virtual ~stream_security() = default;
    /// Wraps the streams of a World in this security layer.
    virtual std::shared_ptr<detail::streams_inside const>
        over(std::shared_ptr<detail::streams_inside const>) const = 0;
    /// The keys of heartbeats. The first signs, and all are accepted. A null entry stands for
    /// unsigned heartbeats. Empty if this kind of security cannot protect heartbeats.
    virtual std::vector<std::shared_ptr<detail::heartbeat_signer const>> signers() const
    {
        return {};
    }
    /// Whether it is only the statement of trusted_network(), and protects nothing.
    virtual bool trusts_network() const { return false; }
    /// The step of changing_secret(). Empty if no secret is changing.
    virtual std::optional<secret_step> secret_change() const { return std::nullopt; }
    /// When the certificate for new connections expires, or one of the authorities that it needs.
    /// Empty if there is no certificate.
    virtual std::optional<std::chrono::sys_seconds> expires() const { return std::nullopt; }
    /// For people: why changed credentials cannot be loaded, so that older ones stay in use. Empty
    /// if the newest are in use.
    virtual std::string renewal_error() const { return {}; }
};

namespace detail {

class network_trust final : public stream_security {
public:
    std::shared_ptr<streams_inside const>
    over(std::shared_ptr<streams_inside const> below) const override
    {
        return below;
    }
    std::vector<std::shared_ptr<heartbeat_signer const>> signers() const override
    {
        return {nullptr};
    }
    bool trusts_network() const override { return true; }
};

} // namespace detail

/// States that everybody who can reach this process's ports may read and change its data. Connections
/// and heartbeats are then neither authenticated nor encrypted, and need no OpenSSL.
inline std::shared_ptr<stream_security const> trusted_network()
{
    return detail::new_shared<detail::network_trust>();
}

} // namespace perdure

#endif
