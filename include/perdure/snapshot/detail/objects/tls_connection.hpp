// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_OBJECTS_TLS_CONNECTION_HPP
#define PERDURE_SNAPSHOT_DETAIL_OBJECTS_TLS_CONNECTION_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/world/detail/any_streams.hpp>

#include <boost/asio/ssl/stream.hpp>

#include <openssl/ssl.h>
#include <openssl/x509_vfy.h>
#include <string>
#include <utility>

namespace perdure::detail {

/* A client's TLS over a stream that is connected already, for a stream_adapter. Connecting it shakes hands. */
struct tls_connection : asio::ssl::stream<any_stream> {
    tls_connection(any_stream below, SSL_CTX* context, std::string const& host)
        : stream(std::move(below), SSL_new(context))
    {
        // A certificate is for a name or for an address.
        if (X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(native_handle()), host.c_str()) != 1) {
            X509_VERIFY_PARAM_set1_host(SSL_get0_param(native_handle()), host.c_str(), 0);
            SSL_set_tlsext_host_name(native_handle(), host.c_str());
        }
    }

    void async_connect(any_stream::endpoint const&, world_completion done)
    {
        async_handshake(client, std::move(done));
    }
    any_stream::executor_type get_executor() const { return next_layer().get_executor(); }
    bool is_open() const { return next_layer().is_open(); }
    auto remote_endpoint(error_code& ec) const { return next_layer().remote_endpoint(ec); }
    void shutdown(error_code& ec) { next_layer().shutdown(ec); }
    void cancel() { next_layer().cancel(); }
    void close(error_code& ec) { next_layer().close(ec); }
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
