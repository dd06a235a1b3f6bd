// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_TLS_HPP
#define PERDURE_REPLICATED_TLS_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

// Needs OpenSSL 1.1.1 or newer: link perdure::replicated_tls.

#include <perdure/error.hpp>
#include <perdure/replicated/peer_link_options.hpp>
#include <perdure/world/detail/tls_stream.hpp>

#include <boost/asio/error.hpp>
#include <boost/asio/ssl/context.hpp>
#include <boost/asio/ssl/error.hpp>
#include <boost/asio/ssl/verify_mode.hpp>
#include <boost/system/system_error.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <ctime>
#include <filesystem>
#include <memory>
#include <mutex>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509_vfy.h>
#include <openssl/x509v3.h>
#include <optional>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

namespace perdure {

/// A member's identity, in PEM files.
struct tls_files {
    /// Its certificate, followed by the intermediate ones. If the certificate lists its usages,
    /// they must include both server and client. Empty: none, which clients of an etcd may use.
    std::string certificate{};
    std::string key{}; ///< The certificate's private key, not encrypted.
    /// The certificates of the authorities whose signature admits a member. For an intermediate
    /// authority, leave out its root, which would admit everybody else below that root.
    std::string authorities{};
};

/// The rules for the certificates of peers.
struct tls_options {
    /// Lets a certificate without a role be any member, for authorities that cannot issue roles.
    /// The authority must then sign for nobody else. A certificate with a role keeps its limits.
    bool admits_missing_role = false;
};

namespace detail {

/// Requires mutual TLS: each side verifies the other's certificate.
inline void require_certificates(asio::ssl::context& context)
{
    context.set_verify_mode(asio::ssl::verify_peer | asio::ssl::verify_fail_if_no_peer_cert);
    SSL_CTX_set_min_proto_version(context.native_handle(), TLS1_3_VERSION);
    // By default, OpenSSL trusts an authority only if its certificate is self-signed.
    X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(context.native_handle()),
                                X509_V_FLAG_PARTIAL_CHAIN);
}

/// The last second in which a certificate is valid; 1970 if that cannot be read.
inline std::chrono::sys_seconds expiry_of(X509 const* certificate)
{
    namespace chrono = std::chrono;
    std::tm end{};
    if (ASN1_TIME_to_tm(X509_get0_notAfter(certificate), &end) != 1)
        return {};
    return chrono::sys_days(chrono::year(end.tm_year + 1900) / (end.tm_mon + 1) / end.tm_mday) +
           chrono::hours(end.tm_hour) + chrono::minutes(end.tm_min) + chrono::seconds(end.tm_sec);
}

/// The first expiry in the chain that OpenSSL builds at that time, even if it rejects the chain.
inline std::chrono::sys_seconds chain_expiry_at(SSL_CTX* context, std::chrono::sys_seconds at)
{
    auto* const own = SSL_CTX_get0_certificate(context);
    auto first = expiry_of(own);
    STACK_OF(X509)* intermediates = nullptr;
    SSL_CTX_get_extra_chain_certs(context, &intermediates);
    std::unique_ptr<X509_STORE_CTX, decltype(&X509_STORE_CTX_free)> const check(
        X509_STORE_CTX_new(), &X509_STORE_CTX_free);
    if (!check ||
        X509_STORE_CTX_init(check.get(), SSL_CTX_get_cert_store(context), own, intermediates) != 1)
        return first;
    X509_STORE_CTX_set_flags(check.get(), X509_V_FLAG_PARTIAL_CHAIN);
    X509_STORE_CTX_set_time(check.get(), 0,
                            static_cast<std::time_t>(at.time_since_epoch().count()));
    if (X509_verify_cert(check.get()) != 1)
        ERR_clear_error(); // The next operation on this thread would report it as its own.
    auto* const chain = X509_STORE_CTX_get0_chain(check.get());
    for (int i = 0; i < sk_X509_num(chain); ++i)
        first = (std::min)(first, expiry_of(sk_X509_value(chain, i)));
    return first;
}

/// See stream_security::expires. A renewed authority may take over when the old one expires.
inline std::optional<std::chrono::sys_seconds> chain_expiry(asio::ssl::context& context)
{
    using std::chrono::floor, std::chrono::seconds, std::chrono::system_clock;
    auto* const native = context.native_handle();
    if (!SSL_CTX_get0_certificate(native))
        return std::nullopt;
    for (auto end = chain_expiry_at(native, floor<seconds>(system_clock::now()));;) {
        auto const next = chain_expiry_at(native, end + seconds(1));
        if (next <= end)
            return end;
        end = next;
    }
}

/// The context for new connections. If it comes from files, it is reloaded when they change.
class tls_credentials {
public:
    explicit tls_credentials(std::shared_ptr<asio::ssl::context> context)
        : context_(std::move(context))
    {
        require_certificates(*context_);
    }
    /// @throws boost::system::system_error that names the field and the file.
    explicit tls_credentials(tls_files const& files)
        : files_(files), stamps_(stamps_of(files)), context_(load(files, false))
    {
    }

    /// If the files cannot be loaded, a renewal may have replaced only some. The last good context
    /// then stays in use, and the next call tries again.
    std::shared_ptr<asio::ssl::context> current()
    {
        std::lock_guard const lock(mutex_);
        reload_if_changed();
        return context_;
    }

    std::optional<std::chrono::sys_seconds> expires()
    {
        std::lock_guard const lock(mutex_);
        reload_if_changed();
        if (!expires_ || files_.authorities.empty()) // The program may change its own context.
            expires_ = chain_expiry(*context_);
        return expires_;
    }
    std::string renewal_error()
    {
        std::lock_guard const lock(mutex_);
        reload_if_changed();
        return renewal_error_;
    }

private:
    using stamps = std::vector<std::pair<std::filesystem::file_time_type, std::uintmax_t>>;

    void reload_if_changed()
    {
        renewal_error_.clear();
        std::string missing;
        auto const now = stamps_of(files_, &missing);
        if (!now && stamps_)
            renewal_error_ = std::move(missing);
        if (now && now != stamps_)
            try {
                context_ = load(files_, true);
                stamps_ = now;
                expires_.reset();
            } catch (boost::system::system_error const& e) {
                renewal_error_ = e.what();
            }
    }

    /// Empty unless all are regular files, because reading a pipe again could block.
    /// @param why  is then set to a text that names the file
    static std::optional<stamps> stamps_of(tls_files const& files, std::string* why = nullptr)
    {
        stamps all;
        for (auto const& [field, name] :
             {std::pair("certificate", &files.certificate), std::pair("key", &files.key),
              std::pair("authorities", &files.authorities)}) {
            if (name->empty())
                continue;
            std::error_code no_time, no_size;
            all.emplace_back(std::filesystem::last_write_time(*name, no_time),
                             std::filesystem::file_size(*name, no_size));
            auto const ec = no_time ? no_time : no_size;
            if (ec && why)
                *why = "tls_files::" + std::string(field) + " is '" + *name + "': " + ec.message();
            if (ec)
                return std::nullopt;
        }
        return all.empty() ? std::nullopt : std::optional(std::move(all));
    }

    static std::shared_ptr<asio::ssl::context> load(tls_files const& files, bool is_renewal)
    {
        auto context = std::make_shared<asio::ssl::context>(asio::ssl::context::tls);
        // For an encrypted key, OpenSSL would block the loop until somebody types a pass phrase.
        if (is_renewal)
            SSL_CTX_set_default_passwd_cb(context->native_handle(),
                                          [](char*, int, int, void*) { return -1; });
        auto const check = [](error_code ec, char const* field, std::string const& file) {
            if (ec)
                throw boost::system::system_error(ec, "tls_files::" + std::string(field) + " is '" +
                                                          file + "'");
        };
        error_code ec;
        if (!files.certificate.empty() || !files.key.empty()) {
            context->use_certificate_chain_file(files.certificate, ec);
            check(ec, "certificate", files.certificate);
            context->use_private_key_file(files.key, asio::ssl::context::pem, ec);
            // So far OpenSSL has compared the keys only if they use the same algorithm.
            if (!ec && SSL_CTX_check_private_key(context->native_handle()) != 1)
                ec = asio::error::invalid_argument;
            check(ec, "key", files.key);
        }
        context->load_verify_file(files.authorities, ec);
        check(ec, "authorities", files.authorities);
        require_certificates(*context);
        return context;
    }

    std::mutex mutex_;
    tls_files files_{};
    std::optional<stamps> stamps_{};
    std::shared_ptr<asio::ssl::context> context_;
    std::optional<std::chrono::sys_seconds> expires_{}; ///< Cached, because it checks signatures.
    std::string renewal_error_{};
};

/// The URIs among the alternative names of the other side's certificate.
inline std::vector<std::string> certified_uris(SSL* ssl)
{
#if OPENSSL_VERSION_NUMBER >= 0x30000000L
    openssl_ptr<X509, X509_free> const theirs(SSL_get1_peer_certificate(ssl));
#else
    openssl_ptr<X509, X509_free> const theirs(SSL_get_peer_certificate(ssl));
#endif
    int found = 0;
    openssl_ptr<GENERAL_NAMES, GENERAL_NAMES_free> const names(
        theirs ? static_cast<GENERAL_NAMES*>(
                     X509_get_ext_d2i(theirs.get(), NID_subject_alt_name, &found, nullptr))
               : nullptr);
    if (!names && found != -1) // Names that cannot be read must not pass for "no role".
        return {"perdure:unreadable"};
    std::vector<std::string> uris;
    for (int i = 0; i < sk_GENERAL_NAME_num(names.get()); ++i) {
        int type = 0;
        auto const* const value = static_cast<ASN1_STRING const*>(
            GENERAL_NAME_get0_value(sk_GENERAL_NAME_value(names.get(), i), &type));
        if (type == GEN_URI)
            uris.emplace_back(reinterpret_cast<char const*>(ASN1_STRING_get0_data(value)),
                              static_cast<std::size_t>(ASN1_STRING_length(value)));
    }
    return uris;
}

class tls_security final : public stream_security,
                           public tls_authentication,
                           public std::enable_shared_from_this<tls_security> {
public:
    /// @param source  of tls_credentials
    template <class Source>
    tls_security(Source const& source, tls_options options)
        : credentials_(source), options_(options)
    {
    }

    std::shared_ptr<streams_inside const>
    over(std::shared_ptr<streams_inside const> below) const override
    {
        return std::make_shared<tls_streams>(std::move(below), shared_from_this());
    }
    std::optional<std::chrono::sys_seconds> expires() const override
    {
        return credentials_.expires();
    }
    std::string renewal_error() const override { return credentials_.renewal_error(); }

    openssl_ptr<SSL, SSL_free> begin(std::string const& host) const override
    {
        openssl_ptr<SSL, SSL_free> ssl(SSL_new(credentials_.current()->native_handle()));
        if (ssl && !host.empty() && !expect(ssl.get(), host))
            ssl.reset();
        return ssl;
    }
    peer_proof proof_in(SSL* ssl) const override
    {
        return {.uris = certified_uris(ssl), .needs_role = !options_.admits_missing_role};
    }
    error_code error_of(unsigned long code, bool /*is_handshake*/) const override
    {
        return {static_cast<int>(code), asio::error::get_ssl_category()};
    }
    char const* refusal(bool /*is_plain*/) const override { return "it uses no certificate"; }

private:
    /// Accepts only a server certificate for this name or address. Such a server is not a member,
    /// and may use TLS 1.2.
    static bool expect(SSL* ssl, std::string const& host)
    {
        SSL_set_min_proto_version(ssl, TLS1_2_VERSION);
        if (X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(ssl), host.c_str()) == 1)
            return true;
        SSL_set_tlsext_host_name(ssl, host.c_str()); // SNI: it may have one for each of its names.
        return X509_VERIFY_PARAM_set1_host(SSL_get0_param(ssl), host.data(), host.size()) == 1;
    }

    mutable tls_credentials credentials_;
    tls_options options_;
};

} // namespace detail

/** Mutual TLS 1.3 between members, for peer_link_options::security. Both sides present a
 *  certificate.
 *
 *      .network = {.security = perdure::tls({.certificate = "node.pem", .key = "node.key", .authorities = "members.pem"})}
 *
 *  A certificate names one role, as a URI among its subject's alternative names:
 *
 *  - `perdure:member:3` may be only member 3. It may also be an operator, a work_pool or a worker.
 *  - `perdure:worker` may only be a worker of a work_pool.
 *  - `perdure:client` may only send commands and queries to a group.
 *  - `perdure:operator` may also use `perdure-ctl`, if replicated_options::remote_admin allows it.
 *
 *  The last two need ids from 2^31 on, which clients choose by default, so keep the members' ids
 *  below that. Any other `perdure:` URI, or a second one, admits nobody. A certificate without a
 *  role has no rights, unless tls_options::admits_missing_role. Roles do not name a group, so give
 *  each group its own authority.
 *
 *  It also serves as etcd_options::security. The server's certificate must then match the name or
 *  address in etcd_options::members, and TLS 1.2 is accepted.
 *
 *  @param context  holds the certificate and the authorities, for keys that are not in files. This
 *                  function changes it to require and verify the other side's certificate.
 */
inline std::shared_ptr<stream_security const>
tls(std::shared_ptr<asio::ssl::context> const& context, tls_options options = {})
{
    return std::make_shared<detail::tls_security>(context, options);
}

/** Mutual TLS from PEM files. They are read now, and again for a new connection if they have
 *  changed, so a renewal needs no restart. While they cannot be loaded, the last good ones stay in
 *  use. Open connections continue.
 *
 *  @throws boost::system::system_error that names the field and the file.
 */
inline std::shared_ptr<stream_security const> tls(tls_files const& files, tls_options options = {})
{
    return std::make_shared<detail::tls_security>(files, options);
}

} // namespace perdure

#include <perdure/detail/restore_qt_macros.hpp>

#endif
