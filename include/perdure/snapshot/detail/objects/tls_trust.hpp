// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_OBJECTS_TLS_TRUST_HPP
#define PERDURE_SNAPSHOT_DETAIL_OBJECTS_TLS_TRUST_HPP

#include <memory>
#include <mutex>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509_vfy.h>
#include <string>
#include <utility>

namespace perdure::detail {

/// The TLS context of clients that trust the same authorities. Parsing a system's authorities takes
/// longer than an event loop may pause, so the first request makes the context. Thread-safe.
class tls_trust {
public:
    /// @param pem  the authorities; empty: those of the system
    tls_trust(std::string pem, bool verifies) : pem_(std::move(pem)), verifies_(verifies) {}

    /// Null if the authorities cannot be read. Blocks until there is one, which then stays.
    SSL_CTX* context()
    {
        std::lock_guard const lock(mutex_);
        if (context_)
            return context_.get();
        context_.reset(SSL_CTX_new(TLS_client_method()));
        if (context_ && !configure(context_.get()))
            context_.reset();
        ERR_clear_error();
        return context_.get();
    }

private:
    bool configure(SSL_CTX* context) const
    {
        SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION);
        SSL_CTX_set_verify(context, verifies_ ? SSL_VERIFY_PEER : SSL_VERIFY_NONE, nullptr);
        // By default, OpenSSL trusts an authority only if it has signed itself.
        X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(context), X509_V_FLAG_PARTIAL_CHAIN);
        if (pem_.empty())
            return SSL_CTX_set_default_verify_paths(context) == 1;
        std::unique_ptr<BIO, int (*)(BIO*)> const in(
            BIO_new_mem_buf(pem_.data(), static_cast<int>(pem_.size())), BIO_free);
        auto* const all = PEM_X509_INFO_read_bio(in.get(), nullptr, nullptr, nullptr);
        bool has_one = false;
        for (int i = 0; i < sk_X509_INFO_num(all); ++i)
            if (auto* const certificate = sk_X509_INFO_value(all, i)->x509)
                has_one |= X509_STORE_add_cert(SSL_CTX_get_cert_store(context), certificate) == 1;
        sk_X509_INFO_pop_free(all, X509_INFO_free);
        return has_one;
    }

    std::string pem_;
    bool verifies_;
    std::mutex mutex_;
    std::unique_ptr<SSL_CTX, void (*)(SSL_CTX*)> context_{nullptr, SSL_CTX_free};
};

} // namespace perdure::detail

#endif
