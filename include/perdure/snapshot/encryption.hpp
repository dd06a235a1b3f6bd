// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_ENCRYPTION_HPP
#define PERDURE_SNAPSHOT_ENCRYPTION_HPP

#include <perdure/bytes/hash128.hpp>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>

namespace perdure {

/** Authenticated encryption under one key, such as AES-256-GCM.
 *
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
class snapshot_cipher {
public:
    /// The size of an authentication tag.
    static constexpr std::size_t tag_bytes = 16;
    /// perdure never uses one nonce for two different texts under a key that protects data.
    using nonce = std::span<std::byte const, 12>;

    virtual ~snapshot_cipher() = default;
    /// Encrypts `text` in place. `tag` authenticates it and `associated`. Returns false on failure.
    virtual bool seal(nonce n, std::span<std::byte const> associated, std::span<std::byte> text,
                      std::span<std::byte, tag_bytes> tag) noexcept = 0;
    /// Decrypts `text` in place. Returns false if the tag does not match.
    virtual bool open(nonce n, std::span<std::byte const> associated, std::span<std::byte> text,
                      std::span<std::byte const, tag_bytes> tag) noexcept = 0;
};

/** The keys of encrypted snapshots. A durable state takes them from its log.
 *
 *  @par Thread safety  It must allow concurrent calls.
 */
class snapshot_keys {
public:
    virtual ~snapshot_keys() = default;
    /// The key for new snapshots. To rotate keys, return another id, and keep the older keys until
    /// their snapshots are gone.
    virtual std::uint32_t key_id() const noexcept = 0;
    /// A cipher whose key is derived from the key with that id, `log_id` and `salt`. Different
    /// salts must give different keys. Null if the id is unknown.
    virtual std::unique_ptr<snapshot_cipher> cipher_for(std::uint32_t key_id, hash128 log_id,
                                                        hash128 salt) const = 0;
};

} // namespace perdure

#endif
