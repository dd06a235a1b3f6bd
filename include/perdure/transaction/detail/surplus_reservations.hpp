// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TRANSACTION_DETAIL_SURPLUS_RESERVATIONS_HPP
#define PERDURE_TRANSACTION_DETAIL_SURPLUS_RESERVATIONS_HPP

#include <perdure/bytes/hash.hpp>

#include <cstddef>
#include <cstdint>
#include <map>
#include <string_view>
#include <vector>

namespace perdure::detail {

/* Notices when a participant refuses a change while it holds more than its transactions can need.
 *
 * Several members may try one id, and each try reserves its change. One of them commits at most.
 * So a reservation is surplus if its id has another one, or has been committed here.
 *
 * This is not stored, and no command's result depends on it.
 */
class surplus_reservations {
public:
    void reserved(std::string_view key) { count(id_hash(key), 1, 0); }

    void released(std::string_view key, bool commit)
    {
        auto const id = id_hash(key);
        count(id, -1, commit ? 1 : 0);
        if (!commit)
            return;
        if (commits_.size() != commits_kept)
            return commits_.push_back(id);
        count(commits_[oldest_], 0, -1);
        commits_[oldest_] = id;
        oldest_ = (oldest_ + 1) % commits_kept;
    }

    void refused() noexcept { doubtful_refusals_ += ids_with_surplus_ != 0 ? 1U : 0U; }
    /// The number of refusals that a surplus reservation may have caused.
    std::uint64_t doubtful_refusals() const noexcept { return doubtful_refusals_; }

private:
    /// A try that comes after the commit of its id is late by a few round trips.
    static constexpr std::size_t commits_kept = 1024;

    struct tries {
        int reserved = 0, committed = 0;
        int has_surplus() const { return reserved != 0 && reserved + committed > 1 ? 1 : 0; }
    };

    /// Of the coordinators' name and the id; see commit_log::key. A collision only costs a try.
    static std::uint64_t id_hash(std::string_view key)
    {
        auto const name = key.substr(0, key.find('-')), id = key.substr(key.find('/') + 1);
        return xxh3_64(id.data(), id.size(), xxh3_64(name.data(), name.size()));
    }

    void count(std::uint64_t id, int reserved, int committed)
    {
        auto const at = ids_.try_emplace(id).first;
        auto& t = at->second;
        ids_with_surplus_ -= t.has_surplus();
        t.reserved += reserved;
        t.committed += committed;
        ids_with_surplus_ += t.has_surplus();
        if (t.reserved == 0 && t.committed == 0)
            ids_.erase(at);
    }

    std::map<std::uint64_t, tries> ids_;
    std::vector<std::uint64_t> commits_; ///< A ring of the latest ones.
    std::size_t oldest_ = 0;
    int ids_with_surplus_ = 0;
    std::uint64_t doubtful_refusals_ = 0;
};

} // namespace perdure::detail

#endif
