// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_PACKING_HPP
#define PERDURE_WAL_PACKING_HPP

#include <perdure/wal/detail/format/layout.hpp>
#include <perdure/wal/format.hpp>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>

namespace perdure {

/** One way to compress the records of a group, as a value: perdure's own headers need no
 *  compression library. `lz4_groups()` (wal/lz4.hpp) makes one.
 */
struct group_compressor {
    wal_format::compression_kind kind = wal_format::compression_kind::none; ///< What the format calls it.
    std::size_t bytes_min = 1024; ///< Smaller groups are stored as they are.

    /// Compresses `raw` into `out`, which is smaller; returns the size, or 0 if it does not fit.
    std::size_t (*compress)(std::span<std::byte const> raw, std::span<std::byte> out) = nullptr;
    /// Decompresses into exactly `out`; false if the bytes do not give that. Any bytes are safe.
    bool (*decompress)(std::span<std::byte const> stored, std::span<std::byte> out) = nullptr;
};

/** Encrypts and authenticates the groups of one segment.
 *
 *  A nonce is used for one group only; who makes ciphers sees to it that two segments never share a
 *  key and a nonce.
 *
 *  @par Thread safety  distinct objects are independent; one object is used by one thread at a time.
 */
class segment_cipher {
public:
    /// Of what vouches for a group.
    static constexpr std::size_t tag_bytes = wal_format::tag_bytes;
    /// What makes each encryption under one key another one.
    using nonce = std::span<std::byte const, wal_format::nonce_bytes>;

    virtual ~segment_cipher() = default;
    /// Encrypts `text` in place; `tag` will vouch for it and for `associated`. False: it cannot.
    virtual bool seal(nonce n, std::span<std::byte const> associated, std::span<std::byte> text,
                      std::span<std::byte, tag_bytes> tag) noexcept = 0;
    /// Decrypts `text` in place. False, and `text` is anything, if the tag does not vouch for it.
    virtual bool open(nonce n, std::span<std::byte const> associated, std::span<std::byte> text,
                      std::span<std::byte const, tag_bytes> tag) noexcept = 0;
};

/** Where the keys of a log come from. `aes_gcm_encryption` (wal/aes_gcm.hpp) is one.
 *
 *  @par Thread safety  may be called from several threads at a time.
 */
class log_encryption {
public:
    virtual ~log_encryption() = default;
    /// What the format calls it.
    virtual wal_format::encryption_kind kind() const noexcept = 0;
    /// The key that new segments use. Another value from now on is a rotation: old segments keep theirs.
    virtual std::uint32_t key_id() const noexcept = 0;
    /// For a segment with the header's kind and key_id; null if there is no such key.
    virtual std::unique_ptr<segment_cipher>
    cipher_for(wal_format::segment_header const& segment) const = 0;
};

/// How the records of a log are stored. Both empty: as they are.
struct log_packing {
    std::optional<group_compressor> compression{}; ///< None: records are not compressed.
    std::shared_ptr<log_encryption const> encryption{}; ///< Null: records are not encrypted.

    bool empty() const noexcept { return !compression && !encryption; }
};

} // namespace perdure

#endif
