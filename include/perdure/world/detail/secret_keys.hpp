// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_SECRET_KEYS_HPP
#define PERDURE_WORLD_DETAIL_SECRET_KEYS_HPP

#include <perdure/world/detail/tls_cipher.hpp>
#include <perdure/world/security.hpp>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstddef>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <memory>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/kdf.h>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <system_error>

// The file of a secret, and the keys that follow from it. See docs/formats/peer_link.md.

namespace perdure::detail {

/// Throws unless a call of OpenSSL has succeeded.
inline void require_openssl(bool succeeded, char const* task)
{
    if (succeeded)
        return;
    auto const* const reason = ERR_reason_error_string(ERR_get_error());
    ERR_clear_error();
    throw std::runtime_error(std::string("OpenSSL cannot ") + task + ": " +
                             (reason ? reason : "it gives no reason"));
}

/// The bytes of a secret's file, without line breaks at the end.
/// @throws std::invalid_argument that names the file, if there is one.
inline std::string read_secret(std::string const& file, std::string const& role = "secret")
{
    constexpr std::size_t bytes_min = 32, bytes_max = 4096;
    auto const refusal = [&](std::string const& why) {
        std::error_code unknown;
        bool const is_name = file.empty() || std::filesystem::exists(file, unknown);
        return std::invalid_argument(
            "the " + role + (is_name ? " '" + file + "' " : "'s file ") + why +
            (is_name ? "" : ", and its name is not shown, because it may be the secret itself") +
            "; copy your service's secret there, or make its first one: "
            "(umask 077; openssl rand -hex 32 > FILE)");
    };
    if (std::error_code unknown; std::filesystem::is_directory(file, unknown))
        throw refusal("is a directory");
    errno = 0;
    std::ifstream in(file, std::ios::binary);
    std::string bytes(bytes_max + 3, '\0'); // One more than the limit and a line break.
    in.read(bytes.data(), static_cast<std::streamsize>(bytes.size()));
    if (!in.is_open() || in.bad())
        throw refusal("cannot be read (" + std::generic_category().message(errno) + ")");
    auto const stored = static_cast<std::size_t>(in.gcount());
    bool const has_more = stored == bytes.size();
    bytes.resize(stored);
    // All of them go, because random bytes may end with one before an editor adds another.
    bytes.resize(bytes.find_last_not_of("\r\n") + 1);
    if (has_more || bytes.size() > bytes_max)
        throw refusal("has more than " + std::to_string(bytes_max) + " bytes");
    if (bytes.empty())
        throw refusal("is empty");
    if (bytes.find_first_not_of('\0') == bytes.npos) // A crash can leave such a file.
        throw refusal("has only zeros");
    // In random bytes, a line break at the end is chance, and counts.
    bool const is_text = std::ranges::all_of(bytes, [](char c) { return c >= ' ' && c <= '~'; });
    if (auto const size = is_text ? bytes.size() : stored; size < bytes_min)
        throw refusal("has only " + std::to_string(size) + " of at least " +
                      std::to_string(bytes_min) + " bytes");
    return bytes;
}

using derived_key = std::array<unsigned char, 32>;

/// HKDF-SHA-256 (RFC 5869), with `purpose` as its info.
inline derived_key derive_key(std::string_view secret, std::string_view purpose)
{
    constexpr std::string_view salt = "perdure secret 1";
    auto const data = [](std::string_view s) {
        return reinterpret_cast<unsigned char const*>(s.data());
    };
    auto const size = [](std::string_view s) { return static_cast<int>(s.size()); };
    openssl_ptr<EVP_PKEY_CTX, EVP_PKEY_CTX_free> const hkdf(
        EVP_PKEY_CTX_new_id(EVP_PKEY_HKDF, nullptr));
    derived_key key{};
    auto length = key.size();
    require_openssl(hkdf && EVP_PKEY_derive_init(hkdf.get()) > 0 &&
                        EVP_PKEY_CTX_set_hkdf_md(hkdf.get(), EVP_sha256()) > 0 &&
                        EVP_PKEY_CTX_set1_hkdf_salt(hkdf.get(), data(salt), size(salt)) > 0 &&
                        EVP_PKEY_CTX_set1_hkdf_key(hkdf.get(), data(secret), size(secret)) > 0 &&
                        EVP_PKEY_CTX_add1_hkdf_info(hkdf.get(), data(purpose), size(purpose)) > 0 &&
                        EVP_PKEY_derive(hkdf.get(), key.data(), &length) > 0,
                    "derive keys from a secret");
    return key;
}

/// HMAC-SHA-256, cut to the size of a tag. Each call copies a state that has the key already, so
/// threads need no lock.
class hmac_signer final : public heartbeat_signer {
public:
    explicit hmac_signer(derived_key const& key)
    {
#if OPENSSL_VERSION_NUMBER >= 0x30000000L
        openssl_ptr<EVP_MAC, EVP_MAC_free> const hmac(EVP_MAC_fetch(nullptr, "HMAC", nullptr));
        keyed_.reset(hmac ? EVP_MAC_CTX_new(hmac.get()) : nullptr);
        std::string digest = "SHA256";
        std::array const with{OSSL_PARAM_construct_utf8_string("digest", digest.data(), 0),
                              OSSL_PARAM_construct_end()};
        require_openssl(keyed_ &&
                            EVP_MAC_init(keyed_.get(), key.data(), key.size(), with.data()) == 1,
                        "prepare HMAC-SHA-256");
#else
        keyed_.reset(HMAC_CTX_new());
        require_openssl(keyed_ &&
                            HMAC_Init_ex(keyed_.get(), key.data(), static_cast<int>(key.size()),
                                         EVP_sha256(), nullptr) == 1,
                        "prepare HMAC-SHA-256");
#endif
    }

    void sign(std::span<std::byte const> message, std::span<std::byte> tag) const override
    {
        auto const* const bytes = reinterpret_cast<unsigned char const*>(message.data());
        std::array<unsigned char, 32> whole{};
#if OPENSSL_VERSION_NUMBER >= 0x30000000L
        state const own(EVP_MAC_CTX_dup(keyed_.get()));
        std::size_t length = 0;
        require_openssl(own && EVP_MAC_update(own.get(), bytes, message.size()) == 1 &&
                            EVP_MAC_final(own.get(), whole.data(), &length, whole.size()) == 1,
                        "sign a heartbeat");
#else
        state const own(HMAC_CTX_new());
        require_openssl(own && HMAC_CTX_copy(own.get(), keyed_.get()) == 1 &&
                            HMAC_Update(own.get(), bytes, message.size()) == 1 &&
                            HMAC_Final(own.get(), whole.data(), nullptr) == 1,
                        "sign a heartbeat");
#endif
        std::memcpy(tag.data(), whole.data(), tag_size);
    }

private:
#if OPENSSL_VERSION_NUMBER >= 0x30000000L
    using state = openssl_ptr<EVP_MAC_CTX, EVP_MAC_CTX_free>;
#else
    using state = openssl_ptr<HMAC_CTX, HMAC_CTX_free>;
#endif
    state keyed_;
};

/// Everything that follows from one secret. No key reveals another.
struct secret_keys {
    explicit secret_keys(std::string_view secret)
        : tls_key(derive_key(secret, "tls key")),
          signer(std::make_shared<hmac_signer>(derive_key(secret, "heartbeat key")))
    {
        for (auto const byte : derive_key(secret, "tls identity"))
            for (auto const digit : {byte / 16, byte % 16})
                identity += "0123456789abcdef"[digit];
    }

    /// Sent in the clear, so that the accepting side can choose the key. Many tools need a text.
    std::string identity;
    derived_key tls_key;
    std::shared_ptr<heartbeat_signer const> signer;
};

} // namespace perdure::detail

#endif
