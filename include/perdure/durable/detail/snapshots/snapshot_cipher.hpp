// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SNAPSHOTS_SNAPSHOT_CIPHER_HPP
#define PERDURE_DURABLE_DETAIL_SNAPSHOTS_SNAPSHOT_CIPHER_HPP

#include <perdure/detail/new_shared.hpp>
#include <perdure/snapshot/encryption.hpp>
#include <perdure/snapshot/options.hpp>
#include <perdure/wal/packing.hpp>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <utility>

namespace perdure::detail {

/// The keys of a log, as those of snapshots.
class keys_of_log final : public snapshot_keys {
public:
    explicit keys_of_log(std::shared_ptr<log_encryption const> keys) : keys_(std::move(keys)) {}

    std::uint32_t key_id() const noexcept override { return keys_->key_id(); }
    std::unique_ptr<snapshot_cipher> cipher_for(std::uint32_t key_id, hash128 log_id,
                                                hash128 salt) const override
    {
        // No log reaches such a sequence number, so no segment has the same key.
        wal_format::segment_header segment;
        segment.log.high = log_id.high;
        segment.log.low = log_id.low;
        segment.sequence = salt.high | std::uint64_t{1} << 63;
        segment.salt = salt.low;
        segment.encryption = keys_->kind();
        segment.key_id = key_id;
        auto inner = keys_->cipher_for(segment);
        return std::unique_ptr<snapshot_cipher>(inner ? new cipher(std::move(inner)) : nullptr);
    }

private:
    class cipher final : public snapshot_cipher {
    public:
        explicit cipher(std::unique_ptr<segment_cipher> inner) : inner_(std::move(inner)) {}
        bool seal(nonce n, std::span<std::byte const> associated, std::span<std::byte> text,
                  std::span<std::byte, tag_bytes> tag) noexcept override
        {
            return inner_->seal(n, associated, text, tag);
        }
        bool open(nonce n, std::span<std::byte const> associated, std::span<std::byte> text,
                  std::span<std::byte const, tag_bytes> tag) noexcept override
        {
            return inner_->open(n, associated, text, tag);
        }

    private:
        std::unique_ptr<segment_cipher> inner_;
    };

    std::shared_ptr<log_encryption const> keys_;
};

/// Gives snapshots the keys of a log, unless they have their own. They can then be read. New ones
/// are only encrypted if snapshot_options::encrypts is set.
inline void with_keys_of(log_packing const& log, snapshot_options& snapshots)
{
    if (log.encryption && !snapshots.keys)
        snapshots.keys = new_shared<keys_of_log>(log.encryption);
}

} // namespace perdure::detail

#endif
