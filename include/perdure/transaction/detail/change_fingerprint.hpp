// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TRANSACTION_DETAIL_CHANGE_FINGERPRINT_HPP
#define PERDURE_TRANSACTION_DETAIL_CHANGE_FINGERPRINT_HPP

#include <perdure/bytes/hash.hpp>

#include <charconv>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>

namespace perdure::detail {

/// Identifies one change. It is 0 for a participant that cannot compare its changes.
struct change_fingerprint {
    /// Stands for the versions that made the bytes, which an upgrade may raise before a retry.
    std::uint32_t scheme = 0;
    std::uint64_t hash = 0;
};

/* Tells apart the transactions that come with one id: docs/formats/transaction.md#fingerprints.
 *
 * A try's key has it, because after a crash a one-phase commit is known only by its key.
 */
struct transaction_fingerprint {
    static constexpr std::uint64_t hash_mask = 0xff'ffff;

    std::uint64_t bits = 0; ///< 16 for the scheme, and 24 for the changes.

    /// Only the order of each participant's own changes counts.
    static transaction_fingerprint
    of(std::multimap<std::string_view, change_fingerprint> const& by_participant)
    {
        std::set<std::uint32_t> schemes;
        std::uint64_t hash = 0, sum = 0;
        for (auto const& [name, change] : by_participant) {
            hash = xxh3_64(name.data(), name.size(), hash + change.hash);
            if (schemes.insert(change.scheme).second)
                sum += change.scheme;
        }
        return {(sum % 65521) << 24 | (hash & hash_mask)};
    }

    /// It has its own scheme, so it differs from none: see later_attempt.
    static transaction_fingerprint spared() noexcept { return {std::uint64_t{0xffff} << 24}; }

    /// Whether they are surely of different changes.
    bool differs_from(transaction_fingerprint other) const noexcept
    {
        return bits != other.bits && bits >> 24 == other.bits >> 24;
    }

    /// The last field before a key's id.
    std::string text() const
    {
        char digits[16];
        return '~' + std::string(digits, std::to_chars(digits, digits + 16, bits, 16).ptr);
    }
    /// Nothing for a key of perdure 0.7 or older.
    static std::optional<transaction_fingerprint> in_key(std::string_view key)
    {
        key = key.substr(0, key.find('/'));
        auto const at = key.find('~');
        if (at == key.npos)
            return std::nullopt;
        transaction_fingerprint f;
        std::from_chars(key.data() + at + 1, key.data() + key.size(), f.bits, 16);
        return f;
    }

    /// The number that a log remembers. Those of one id and scheme differ only within hash_mask.
    std::uint64_t with_id(std::string_view id) const noexcept
    {
        return (xxh3_64(id.data(), id.size(), bits >> 24) & ~hash_mask) | (bits & hash_mask);
    }
};

} // namespace perdure::detail

#endif
