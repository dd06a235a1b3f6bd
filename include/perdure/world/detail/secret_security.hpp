// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_SECRET_SECURITY_HPP
#define PERDURE_WORLD_DETAIL_SECRET_SECURITY_HPP

#include <perdure/error.hpp>
#include <perdure/world/detail/secret_keys.hpp>
#include <perdure/world/detail/tls_stream.hpp>
#include <perdure/world/security.hpp>

#include <array>
#include <cstddef>
#include <memory>
#include <openssl/ssl.h>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::detail {

/** TLS 1.3 with an external pre-shared key and (EC)DHE (RFC 8446, section 2.2).
 *
 *  Without a matching key, TLS falls back to certificates. That admits nobody here: the accepting
 *  side has no certificate, the dialling side rejects all, and both check afterwards that the
 *  handshake has used the key.
 */
class secret_security final : public stream_security,
                              public tls_authentication,
                              public std::enable_shared_from_this<secret_security> {
public:
    /// @param previous  during a change; empty if the service has had no secret
    /// @param step      empty unless the secret is changing
    secret_security(secret_keys keys, std::optional<secret_keys> previous,
                    std::optional<secret_step> step)
        : new_(std::move(keys)),
          previous_(std::move(previous)),
          step_(step),
          context_(SSL_CTX_new(TLS_method()))
    {
        auto* const c = context_.get();
        require_openssl(c && SSL_CTX_set_min_proto_version(c, TLS1_3_VERSION) == 1 &&
                            SSL_CTX_set_max_proto_version(c, TLS1_3_VERSION) == 1 &&
                            SSL_CTX_set_ciphersuites(c, "TLS_AES_128_GCM_SHA256") == 1 &&
                            SSL_CTX_set_num_tickets(c, 0) == 1 &&
                            SSL_CTX_set_max_early_data(c, 0) == 1 &&
                            SSL_CTX_set_session_id_context(c, &session_context, 1) == 1 &&
                            SSL_CTX_set_app_data(c, this) == 1,
                        "prepare TLS 1.3");
        SSL_CTX_set_options(c, SSL_OP_NO_TICKET);
        SSL_CTX_set_session_cache_mode(c, SSL_SESS_CACHE_OFF);
        // The system's openssl.cnf may have given up forward secrecy.
        SSL_CTX_clear_options(c, SSL_OP_ALLOW_NO_DHE_KEX);
        SSL_CTX_set_verify(c, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT,
                           [](int, X509_STORE_CTX*) { return 0; });
        SSL_CTX_set_psk_use_session_callback(c, &offer_key);
        SSL_CTX_set_psk_find_session_callback(c, &find_key);
    }
    secret_security(secret_security const&) = delete;
    secret_security& operator=(secret_security const&) = delete;

    std::shared_ptr<streams_inside const>
    over(std::shared_ptr<streams_inside const> below) const override
    {
        return std::make_shared<tls_streams>(std::move(below), shared_from_this());
    }
    std::vector<std::shared_ptr<heartbeat_signer const>> signers() const override
    {
        std::vector all{new_.signer};
        if (step_)
            all.insert(step_ == secret_step::accept_new ? all.begin() : all.end(),
                       previous_ ? previous_->signer : nullptr);
        return all;
    }
    std::optional<secret_step> secret_change() const override { return step_; }

    openssl_ptr<SSL, SSL_free> begin(std::string const& /*host*/) const override
    {
        return openssl_ptr<SSL, SSL_free>(SSL_new(context_.get()));
    }
    peer_proof proof_in(SSL* ssl) const override
    {
        void const* const used = SSL_get_app_data(ssl);
        if (!used || SSL_session_reused(ssl) != 1)
            return {.refusal = refusal(false)};
        return {.has_new_secret = used == &new_};
    }
    error_code error_of(unsigned long, bool is_handshake) const override
    {
        return is_handshake ? errc::not_authentic : errc::checksum_mismatch;
    }
    char const* refusal(bool is_plain) const override
    {
        return is_plain ? "it uses no secret"
                        : "it uses another secret, or certificates (a copy with other line ends is "
                          "another secret)";
    }
    bool dials_plain() const override { return !previous_ && step_ == secret_step::accept_new; }
    bool accepts_plain() const override { return !previous_ && step_.has_value(); }

private:
    /// OpenSSL resumes no session without one, if it also verifies certificates. It is not sent.
    static constexpr unsigned char session_context = 1;

    static secret_security const& owner_of(SSL* ssl)
    {
        return *static_cast<secret_security const*>(SSL_CTX_get_app_data(SSL_get_SSL_CTX(ssl)));
    }

    /// Gives OpenSSL the key as a session, and notes in the connection which one it was.
    static int use(SSL* ssl, secret_keys const& keys, SSL_SESSION** to)
    {
        constexpr std::array<unsigned char, 2> aes_128_gcm_sha256{0x13, 0x01};
        openssl_ptr<SSL_SESSION, SSL_SESSION_free> session(SSL_SESSION_new());
        auto const* const cipher = SSL_CIPHER_find(ssl, aes_128_gcm_sha256.data());
        if (!session || !cipher || SSL_SESSION_set_cipher(session.get(), cipher) != 1 ||
            SSL_SESSION_set_protocol_version(session.get(), TLS1_3_VERSION) != 1 ||
            SSL_SESSION_set1_master_key(session.get(), keys.tls_key.data(), keys.tls_key.size()) !=
                1 ||
            SSL_SESSION_set1_id_context(session.get(), &session_context, 1) != 1 ||
            SSL_set_app_data(ssl, const_cast<secret_keys*>(&keys)) != 1)
            return 0;
        *to = session.release();
        return 1;
    }

    static int offer_key(SSL* ssl, EVP_MD const*, unsigned char const** identity, std::size_t* size,
                         SSL_SESSION** session)
    {
        auto const& self = owner_of(ssl);
        auto const& keys =
            self.previous_ && self.step_ == secret_step::accept_new ? *self.previous_ : self.new_;
        *identity = reinterpret_cast<unsigned char const*>(keys.identity.data());
        *size = keys.identity.size();
        return use(ssl, keys, session);
    }

    static int find_key(SSL* ssl, unsigned char const* identity, std::size_t size,
                        SSL_SESSION** session)
    {
        auto const& self = owner_of(ssl);
        std::string_view const offered(reinterpret_cast<char const*>(identity), size);
        *session = nullptr;
        for (auto const* const keys : {&self.new_, self.previous_ ? &*self.previous_ : nullptr})
            if (keys && keys->identity == offered)
                return use(ssl, *keys, session);
        return 1;
    }

    secret_keys new_;
    std::optional<secret_keys> previous_;
    std::optional<secret_step> step_;
    openssl_ptr<SSL_CTX, SSL_CTX_free> context_;
};

} // namespace perdure::detail

#endif
