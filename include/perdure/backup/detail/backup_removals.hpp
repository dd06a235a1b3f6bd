// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BACKUP_DETAIL_BACKUP_REMOVALS_HPP
#define PERDURE_BACKUP_DETAIL_BACKUP_REMOVALS_HPP

#include <perdure/error.hpp>

#include <algorithm>
#include <cstddef>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// The objects that a backup has given up, by their names in the storage. A removal that fails is
/// repeated last and after a pause, so it blocks no other.
class backup_removals {
public:
    void add(std::string name) { names_.push_back(std::move(name)); }
    bool empty() const noexcept { return names_.empty(); }
    bool contains(std::string const& name) const { return std::ranges::count(names_, name) != 0; }
    /// The last failure, until all objects are gone.
    error_code const& error() const noexcept { return error_; }

    /// The objects to remove now. Call it once in each round.
    std::span<std::string const> due()
    {
        if (++idle_ <= pause_)
            return {};
        return std::span(names_).first((std::min)(names_.size(), batch_max));
    }

    /// So many of due() are gone. The next one has failed if there is an error.
    void done(std::size_t gone, error_code const& ec)
    {
        names_.erase(names_.begin(), names_.begin() + static_cast<std::ptrdiff_t>(gone));
        idle_ = 0;
        pause_ = ec ? (std::min)(2 * pause_ + 1, pause_max) : 0;
        if (ec)
            std::rotate(names_.begin(), names_.begin() + 1, names_.end());
        if (ec || names_.empty())
            error_ = ec;
    }

private:
    static constexpr std::size_t batch_max = 32, pause_max = 15;

    std::vector<std::string> names_;
    std::size_t idle_ = 0, pause_ = 0; ///< In rounds.
    error_code error_;
};

} // namespace perdure::detail

#endif
