// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_LOG_RECORD_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_LOG_RECORD_HPP

#include <perdure/error.hpp>
#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/detail/consensus/entry.hpp>
#include <perdure/replicated/detail/consensus/entry_batch.hpp>

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

namespace perdure::detail {

/// The state of a member's log after a change, and the entries that changed. A later record
/// overrides earlier ones.
struct log_record {
    /// The id of the disk that it is written to.
    std::uint64_t disk = 0;
    /// The number of times that a process has started with that disk.
    std::uint32_t boot = 0;
    /// The highest ballot that was promised.
    ballot promised{};
    /// The ballot at which the log was accepted.
    ballot accepted{};
    /// The commit index: up to here the log is final.
    log_index chosen = 0;
    /// The index of its last entry.
    log_index length = 0;
    log_index first = 1; ///< Index of the first of `entries`.
    /// The log begins anew after `snapshot`, whose entry was proposed at `snapshot_ballot`.
    bool anew = false;
    /// Only with `anew`: the snapshot's last index.
    log_index snapshot = 0;
    /// The ballot of the snapshot's last entry.
    ballot snapshot_ballot{};
    /// The entries that changed, without a gap.
    std::vector<log_entry> entries{};

    /// Lists the stored fields in order; see detail/fields.hpp.
    static void fields(auto& io, auto& r)
    {
        io(r.disk, r.boot, r.promised, r.accepted, r.chosen, r.length, r.first, r.anew, r.snapshot,
           r.snapshot_ballot);
    }
};

inline log_record decode_record(shared_bytes const& bytes, error_code& ec)
{
    auto r = decode_with_entries<log_record>(bytes, ec);
    if (!ec && (r.disk == 0 || r.accepted > r.promised || r.chosen > r.length || r.first == 0 ||
                r.first > r.length + 1 || r.entries.size() > r.length + 1 - r.first ||
                r.snapshot > r.length))
        ec = errc::malformed;
    if (ec)
        r = {};
    return r;
}

/** Reads a record; its entries share one copy of the bytes.
 *
 *  @param ec  success, unsupported_version or malformed; then the record is empty.
 */
inline log_record decode_log_record(std::span<std::byte const> bytes, error_code& ec)
{
    return detail::decode_record(shared_bytes::copy(bytes), ec);
}

} // namespace perdure::detail

#endif
