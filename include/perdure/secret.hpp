// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SECRET_HPP
#define PERDURE_SECRET_HPP

// Needs OpenSSL 1.1.1 or newer: link perdure::secret, or perdure::compiled_secret.

#include <perdure/config.hpp>
#include <perdure/world/security.hpp>

#include <memory>
#include <string>

namespace perdure {

/** Admits only processes that have the same secret. It is a value for every option `security`,
 *  except that of etcd.
 *
 *      (umask 077; openssl rand -hex 32 > orders.secret)
 *
 *      options.network.security = perdure::secret("orders.secret");
 *
 *  Connections use TLS 1.3 with a pre-shared key and forward secrecy. Heartbeats are signed with
 *  HMAC-SHA-256, but not encrypted. Everybody who has the secret has all rights; tls() has roles.
 *  A peer with another secret, or with none, is refused with errc::not_authentic.
 *
 *  @param file  has 32 to 4096 random bytes, raw or as text. Line breaks at its end make no
 *               difference. Do not use a password, because anybody who sees a connection can test
 *               guesses. The file is read only now, and from the real disk even in a simulated World.
 *  @throws std::invalid_argument if the file cannot be read, has another size, or has only zeros.
 *          It names only a file that exists, because `file` may be the secret itself by mistake.
 */
PERDURE_SECRET_DECL std::shared_ptr<stream_security const> secret(std::string const& file);

/** Replaces the secret of a running service (key rotation). Restart all its processes three times,
 *  one at a time, and finish each round before you begin the next:
 *
 *      perdure::changing_secret("old.secret", "new.secret", perdure::secret_step::accept_new)
 *      perdure::changing_secret("old.secret", "new.secret", perdure::secret_step::use_new)
 *      perdure::secret("new.secret")
 *
 *  The previous secret admits its holders until the third round. The `unproved_peers` of a status
 *  show who would be locked out by that round.
 *
 *  @throws std::invalid_argument as secret() does, or if both files have the same secret.
 */
PERDURE_SECRET_DECL std::shared_ptr<stream_security const>
changing_secret(std::string const& previous_file, std::string const& new_file, secret_step step);

/// The type of no_secret.
struct no_secret_t {
    explicit no_secret_t() = default;
};
/// For changing_secret(): the service has had no secret so far.
inline constexpr no_secret_t no_secret{};

/** Gives a running service its first secret, in the same three rounds. Until the third, it accepts
 *  plain connections and unsigned heartbeats from anybody, as with trusted_network().
 *
 *  @throws std::invalid_argument as secret() does.
 */
PERDURE_SECRET_DECL std::shared_ptr<stream_security const>
changing_secret(no_secret_t, std::string const& new_file, secret_step step);

} // namespace perdure

#if !defined(PERDURE_COMPILED_SECRET) || defined(PERDURE_COMPILE_PART_SECRET)
#include <perdure/world/detail/secret_security.hpp>

#include <optional>
#include <stdexcept>
#include <utility>

namespace perdure {

PERDURE_SECRET_DECL std::shared_ptr<stream_security const> secret(std::string const& file)
{
    return std::make_shared<detail::secret_security>(detail::secret_keys(detail::read_secret(file)),
                                                     std::nullopt, std::nullopt);
}

PERDURE_SECRET_DECL std::shared_ptr<stream_security const>
changing_secret(std::string const& previous_file, std::string const& new_file, secret_step step)
{
    detail::secret_keys previous(detail::read_secret(previous_file, "previous secret"));
    detail::secret_keys next(detail::read_secret(new_file));
    if (previous.identity == next.identity)
        throw std::invalid_argument("the new secret '" + new_file + "' equals the previous one, '" +
                                    previous_file + "'");
    return std::make_shared<detail::secret_security>(std::move(next), std::move(previous), step);
}

PERDURE_SECRET_DECL std::shared_ptr<stream_security const>
changing_secret(no_secret_t, std::string const& new_file, secret_step step)
{
    return std::make_shared<detail::secret_security>(
        detail::secret_keys(detail::read_secret(new_file)), std::nullopt, step);
}

} // namespace perdure
#endif

#endif
