// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_TLS_CIPHER_HPP
#define PERDURE_WORLD_DETAIL_TLS_CIPHER_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/error.hpp>
#include <perdure/world/detail/peer_proof.hpp>

#include <boost/asio/buffer.hpp>
#include <boost/asio/error.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <memory>
#include <new>
#include <openssl/bio.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

template <auto Free>
struct openssl_deleter {
    void operator()(auto* object) const noexcept { Free(object); }
};
template <class T, auto Free>
using openssl_ptr = std::unique_ptr<T, openssl_deleter<Free>>;

/// How the two sides of a TLS connection prove who they are: by a secret, or by certificates. It is
/// thread safe.
class tls_authentication {
public:
    virtual ~tls_authentication() = default;

    /// Prepares a connection. Null if OpenSSL fails.
    /// @param host  the name or address that a foreign server must prove; empty for a peer
    virtual openssl_ptr<SSL, SSL_free> begin(std::string const& host) const = 0;
    /// What the other side has proved in a finished handshake, or a refusal.
    virtual peer_proof proof_in(SSL*) const = 0;
    /// The error for a handshake that OpenSSL ends with `code`, or for a later record that it rejects.
    virtual error_code error_of(unsigned long code, bool is_handshake) const = 0;
    /// The peer_proof::refusal for a side that uses no TLS, or whose handshake fails.
    virtual char const* refusal(bool is_plain) const = 0;

    virtual bool dials_plain() const { return false; }
    virtual bool accepts_plain() const { return false; }
    /// RFC 8446, section 5.5, allows 2^24.5 full records for each key of AES-GCM, and OpenSSL does
    /// not count them.
    virtual std::uint32_t records_per_key() const { return 1U << 23; }
};

/// One TLS connection without I/O. It turns received bytes into plain ones, and plain bytes into
/// output(). Unless dial() is called first, it is the side that accepts.
class tls_cipher {
public:
    /// @param host  see tls_authentication::begin
    tls_cipher(std::shared_ptr<tls_authentication const> authentication, std::string host)
        : authentication_(std::move(authentication)), host_(std::move(host))
    {
    }
    tls_cipher(tls_cipher const&) = delete;
    tls_cipher& operator=(tls_cipher const&) = delete;

    bool is_open() const noexcept { return stage_ == stage::open; }
    /// The other side uses no TLS, and is accepted without.
    bool is_plain() const noexcept { return stage_ == stage::plain; }
    /// Why nothing more can be read.
    error_code error() const noexcept { return error_; }
    peer_proof const& proof() const noexcept { return proof_; }
    /// The bytes to send. The caller removes them.
    std::vector<char>& output() noexcept { return output_; }

    bool has_input() const noexcept { return !unread_.empty(); }
    /// The space for the next read. It grows only when a read has filled it, so a quiet peer costs
    /// little memory. Precondition: !has_input().
    asio::mutable_buffer room()
    {
        if (std::exchange(needs_room_, false))
            input_.resize(std::clamp(4 * input_.size(), input_bytes_min, input_bytes_max));
        return asio::buffer(input_);
    }
    void received(std::size_t n) noexcept
    {
        unread_ = std::span(input_).first(n);
        needs_room_ = n == input_.size();
    }
    /// The error for a connection that ends without a close_notify. A server's answer may end with
    /// its connection, which anybody could have cut. The messages of peers carry their length.
    error_code end_of_input() const
    {
        return host_.empty() ? error_code(asio::error::eof)
                             : error_code(asio::error::connection_reset);
    }

    /// Begins or continues the handshake of the side that connects.
    void dial()
    {
        if (!ssl_)
            begin(true);
        shake_hands();
    }

    /// Continues the handshake, and returns the number of plain bytes. If that is 0, it needs more
    /// input, or has an error().
    std::size_t decrypt(std::span<asio::mutable_buffer const> to)
    {
        if (stage_ < stage::open)
            shake_hands();
        std::size_t total = 0;
        for (auto part : to)
            for (std::size_t n = 0; part.size() != 0; part += n, total += n) {
                n = decrypt_some(part);
                if (n == 0)
                    return total;
            }
        return total;
    }

    /// Adds one batch of records to output(), and returns the number of plain bytes in them.
    /// @param skipped  the bytes at the front of `from` that earlier calls have taken
    std::size_t encrypt(std::span<asio::const_buffer const> from, std::size_t skipped,
                        error_code& ec)
    {
        if (!is_open())
            ec = asio::error::not_connected;
        auto const size = (std::min)(asio::buffer_size(from) - skipped, batch_bytes);
        auto next = from.begin();
        auto part = *next + skipped;
        for (; skipped >= next->size(); part = *++next + skipped)
            skipped -= next->size();
        for (auto left = size; left != 0 && !ec;) {
            auto const record = (std::min)(left, record_bytes);
            left -= record;
            if (part.size() >= record) {
                seal(part.data(), record, ec);
                part += record;
                continue;
            }
            // A record costs more than a copy, so short buffers share one.
            std::array<char, record_bytes> joined;
            for (auto gap = asio::buffer(joined, record); gap.size() != 0;) {
                if (part.size() == 0)
                    part = *++next;
                auto const n = asio::buffer_copy(gap, part);
                gap += n;
                part += n;
            }
            seal(joined.data(), record, ec);
        }
        return size;
    }

private:
    enum class stage : std::uint8_t { unheard, shaking_hands, open, plain };

    static constexpr std::size_t record_bytes = 16384;
    /// A message of 64 KiB fits with its headers. On a slow link, urgent messages wait for a batch.
    static constexpr std::size_t batch_bytes = 5 * record_bytes;
    static constexpr std::size_t input_bytes_min = 2048;
    static constexpr std::size_t input_bytes_max = std::size_t{128} * 1024;

    void begin(bool dials)
    {
        ssl_ = authentication_->begin(host_);
        auto* const bio = ssl_ && bio_method() ? BIO_new(bio_method()) : nullptr;
        if (!bio) {
            ERR_clear_error();
            error_ = asio::error::no_memory;
            return;
        }
        BIO_set_data(bio, this);
        BIO_set_init(bio, 1);
        SSL_set_bio(ssl_.get(), bio, bio);
        // So a read stops only when the input is used up, and a write never needs input.
        SSL_set_mode(ssl_.get(), SSL_MODE_AUTO_RETRY);
        SSL_clear_mode(ssl_.get(), SSL_MODE_ENABLE_PARTIAL_WRITE);
        SSL_set_options(ssl_.get(), SSL_OP_NO_RENEGOTIATION);
        dials ? SSL_set_connect_state(ssl_.get()) : SSL_set_accept_state(ssl_.get());
    }

    void shake_hands()
    {
        if (stage_ == stage::unheard && has_input() && !error_)
            hear_first_byte();
        if (!ssl_ || error_)
            return;
        forget_errors();
        if (auto const result = SSL_do_handshake(ssl_.get()); result != 1) {
            error_ = failure(result);
            if (error_ == errc::not_authentic)
                proof_.refusal = authentication_->refusal(false);
            return;
        }
        proof_ = authentication_->proof_in(ssl_.get());
        if (proof_.refusal.empty())
            stage_ = stage::open;
        else
            error_ = errc::not_authentic;
    }

    void hear_first_byte()
    {
        bool const dials = ssl_ != nullptr;
        // A foreign server without TLS gets OpenSSL's own error.
        if (begins_tls(static_cast<std::byte>(unread_.front())) || !host_.empty()) {
            stage_ = stage::shaking_hands;
            if (!dials)
                begin(false);
        } else if (!dials && authentication_->accepts_plain()) {
            stage_ = stage::plain;
        } else {
            error_ = errc::not_authentic;
            proof_.refusal = authentication_->refusal(true);
            // The alert handshake_failure. OpenSSL would send nothing, and the peer would not know why.
            if (!dials)
                output_ = {21, 3, 3, 0, 2, 2, 40};
        }
    }

    std::size_t decrypt_some(asio::mutable_buffer to)
    {
        if (is_plain())
            return take_input(to.data(), to.size());
        if (!is_open() || error_ || (!has_input() && SSL_has_pending(ssl_.get()) == 0))
            return 0;
        forget_errors();
        std::size_t n = 0;
        if (SSL_read_ex(ssl_.get(), to.data(), to.size(), &n) == 1)
            return n;
        error_ = failure(0);
        return 0;
    }

    void seal(void const* plain, std::size_t size, error_code& ec)
    {
        forget_errors();
        if (++records_ >= authentication_->records_per_key() &&
            SSL_version(ssl_.get()) == TLS1_3_VERSION) {
            records_ = 0;
            SSL_key_update(ssl_.get(), SSL_KEY_UPDATE_NOT_REQUESTED);
        }
        if (std::size_t n = 0; SSL_write_ex(ssl_.get(), plain, size, &n) != 1) {
            ERR_clear_error();
            ec = error_ ? error_ : error_code(asio::error::connection_aborted);
        }
    }

    /// OpenSSL would report an earlier error of this thread as that of the next call.
    static void forget_errors()
    {
        if (ERR_peek_error() != 0)
            ERR_clear_error();
    }

    /// Why a call has returned `result`. No error if it only needs more input.
    error_code failure(int result)
    {
        auto const kind = SSL_get_error(ssl_.get(), result);
        if (kind == SSL_ERROR_WANT_READ)
            return {};
        auto const code = ERR_get_error();
        ERR_clear_error();
        if (kind == SSL_ERROR_ZERO_RETURN)
            return asio::error::eof;
        if (code == 0)
            return asio::error::connection_aborted;
        return authentication_->error_of(code, !is_open());
    }

    std::size_t take_input(void* to, std::size_t most) noexcept
    {
        auto const n = (std::min)(most, unread_.size());
        if (n != 0)
            std::memcpy(to, unread_.data(), n);
        unread_ = unread_.subspan(n);
        return n;
    }

    /// Lets OpenSSL use this object's buffers. A memory BIO would copy each byte once more.
    static BIO_METHOD const* bio_method()
    {
        // It is never freed, because a connection may outlive static objects.
        static BIO_METHOD const* const method = [] {
            auto* const made = BIO_meth_new(BIO_TYPE_SOURCE_SINK, "perdure");
            if (made) {
                BIO_meth_set_read_ex(made, &read_bio);
                BIO_meth_set_write_ex(made, &write_bio);
                BIO_meth_set_ctrl(made, [](BIO*, int command, long, void*) {
                    return command == BIO_CTRL_FLUSH ? 1L : 0L;
                });
            }
            return made;
        }();
        return method;
    }
    static int read_bio(BIO* bio, char* to, std::size_t most, std::size_t* n) noexcept
    {
        *n = static_cast<tls_cipher*>(BIO_get_data(bio))->take_input(to, most);
        BIO_clear_retry_flags(bio);
        if (*n == 0)
            BIO_set_retry_read(bio);
        return *n == 0 ? 0 : 1;
    }
    static int write_bio(BIO* bio, char const* from, std::size_t size, std::size_t* n) noexcept
    {
        auto& output = static_cast<tls_cipher*>(BIO_get_data(bio))->output_;
        BIO_clear_retry_flags(bio);
        try {
            output.insert(output.end(), from, from + size);
        } catch (std::bad_alloc const&) {
            return 0; // An exception must not pass through OpenSSL.
        }
        *n = size;
        return 1;
    }

    std::shared_ptr<tls_authentication const> authentication_;
    std::string host_;
    openssl_ptr<SSL, SSL_free> ssl_;
    stage stage_ = stage::unheard;
    bool needs_room_ = true;
    std::uint32_t records_ = 0; ///< Sent with the current key.
    error_code error_;
    peer_proof proof_;
    std::vector<char> input_;
    std::span<char const> unread_; ///< The part of `input_` that OpenSSL has not taken.
    std::vector<char> output_;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
