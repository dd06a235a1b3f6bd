// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_DETAIL_STANDBY_EPOCHS_HPP
#define PERDURE_STANDBY_DETAIL_STANDBY_EPOCHS_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/error.hpp>
#include <perdure/standby/detail/standby_disk.hpp>
#include <perdure/standby/epochs.hpp>
#include <perdure/world/any_files.hpp>

#include <cstdint>

namespace perdure::detail {

template <class World>
class standby_core;

/// The epochs that a standby knows. A change counts once it is on disk, so that older primaries are refused even after a crash.
///
/// Invariants:
///   1. no epoch is replaced by one that it deposes (checked in every build).
template <class World>
class standby_epochs {
public:
    explicit standby_epochs(standby_core<World>& core) : core_(core) {}

    epoch_history known; ///< As on disk.

    /// Stores the primary's epochs, and then follows it.
    void adopt(epoch_history const& theirs)
    {
        adopting_ = true;
        store(theirs, [this](error_code ec) {
            adopting_ = false;
            if (ec)
                core_.not_written(ec, core_.options.directory + "/epochs");
            if (core_.is_promoting())
                begin_own_when_idle();
            else if (!ec && core_.follows())
                core_.follower.begin(core_.state.last());
        });
    }

    /// Begins an epoch of this machine. @param number  0: one more than the highest that is known
    void begin_own(std::uint64_t number)
    {
        BOOST_ASSERT(core_.is_promoting());
        number_ = number;
        begin_own_when_idle();
    }
    /// The epoch begins after all records that came from the primary, so these must be in the log first.
    void begin_own_when_idle()
    {
        if (!core_.is_promoting() || !core_.state.is_idle() || adopting_)
            return;
        auto all = known;
        primary_epoch const own{
            number_ != 0 ? number_ : all.newest().number + 1, core_.options.self,
            static_cast<std::uint32_t>(core_.world().entropy()), core_.state.last() + 1};
        if (auto const broken = core_.state.broken())
            return core_.promoted(broken);
        if (!own.deposes(all.newest()))
            return core_.promoted(errc::stale_epoch);
        all.begin(own);
        store(all, [this](error_code ec) { core_.promoted(ec); });
    }

private:
    template <class F>
    void store(epoch_history const& all, F then)
    {
        if (known.newest().deposes(all.newest()))
            return then(PERDURE_BROKEN_INVARIANT);
        core_.file_job(
            [directory = core_.options.directory, all](any_files& files, error_code& ec) {
                standby_disk::write_epochs(files, directory, all, ec);
            },
            [this, all, then](error_code ec) {
                if (!ec)
                    known = all;
                then(ec);
            });
    }

    standby_core<World>& core_;
    std::uint64_t number_ = 0; ///< Of the epoch to come.
    bool adopting_ = false;    ///< The primary's epochs are being written.
};

} // namespace perdure::detail

#endif
