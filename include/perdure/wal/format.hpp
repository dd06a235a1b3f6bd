// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_FORMAT_HPP
#define PERDURE_WAL_FORMAT_HPP

#include <perdure/config.hpp>

#include <cstdint>

namespace perdure::wal_format {

/// Names a log; drawn at random when it is created.
struct log_id {
    std::uint64_t high = 0; ///< The first eight bytes.
    std::uint64_t low = 0; ///< The last eight bytes.
    friend bool operator==(log_id const&, log_id const&) = default;
};

/// How the checksum of payloads is made; headers always use CRC-32C.
enum class checksum_kind : std::uint8_t { crc32c = 1, xxh3 = 2 };

/// How the records of a packed group are compressed and encrypted.
enum class compression_kind : std::uint8_t { none = 0, lz4 = 1 };

/// How the records of a segment are encrypted.
enum class encryption_kind : std::uint8_t {
    none = 0,        ///< Not at all.
    aes_256_gcm = 1, ///< With a key of 256 bits, authenticated.
};

} // namespace perdure::wal_format

#endif
