// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_GROUP_DETAIL_GROUP_SNAPSHOTS_HPP
#define PERDURE_REPLICATED_GROUP_DETAIL_GROUP_SNAPSHOTS_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/durable/detail/durable_image.hpp>
#include <perdure/durable/detail/snapshot_trials.hpp>
#include <perdure/durable/detail/usual_snapshots.hpp>
#include <perdure/replicated/consensus/log_point.hpp>
#include <perdure/replicated/consensus/replica.hpp>
#include <perdure/replicated/group/detail/group_message.hpp>
#include <perdure/replicated/group/detail/snapshot_exchange.hpp>
#include <perdure/replicated/group/options.hpp>
#include <perdure/snapshot/detail/exchanged_snapshots.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <deque>
#include <memory>
#include <optional>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

/// The snapshots of a member, both its own and those that it fetches, and what they mean for its replica.
///
/// Invariants:
/// 1. The newest snapshot only advances, and is never ahead of the state.
/// 2. The log continues from a snapshot that is safe.
template <class World>
class group_snapshots {
public:
    group_snapshots(World const& world, replicated_options const& o, replica& r,
                    std::shared_ptr<snapshot_trials> trials)
        : replica_(r),
          trials_(std::move(trials)),
          store_(std::make_shared<exchanged_snapshots<World>>(world, o.directory + "/snapshots",
                                                              o.storage.snapshots)),
          patience_((std::max)(10 * o.consensus.election_timeout,
                               std::chrono::nanoseconds(std::chrono::seconds(1))))
    {
    }

    std::unique_ptr<durable_snapshots> for_state(durable_codec& codec)
    {
        return std::make_unique<usual_snapshots<durable_codec>>(store_, codec);
    }

    void open(World& world, durable_codec& codec, typename snapshot_exchange<World>::calls calls)
    {
        exchange_ = std::make_shared<snapshot_exchange<World>>(world, store_, codec, trials_,
                                                               patience_, std::move(calls));
    }
    /// The state was loaded, or has no snapshot, as of this point.
    void begin_at(log_point const& point) { newest_ = point; }
    /// The last entry of the newest snapshot that is safe here.
    log_index newest() const noexcept { return newest_.index; }
    /// Between open() and stop().
    snapshot_exchange<World>& exchange() const noexcept { return *exchange_; }
    void stop()
    {
        exchange_ = nullptr;
        store_ = nullptr;
    }

    /// Refuses a snapshot during a fetch, because it would be older than the fetched one.
    std::optional<std::vector<std::byte>> resume_point()
    {
        if (exchange_->fetching())
            return std::nullopt;
        saving_ = replica_.point();
        BOOST_ASSERT(saving_.index >= newest_.index);
        return encode(saving_);
    }

    /// @param oldest_kept  the last entry of the store's oldest snapshot
    /// @returns whether the snapshot was reported to the replica.
    bool taken(bool whole, log_index oldest_kept)
    {
        BOOST_ASSERT(saving_.index <= replica_.point().index);
        exchange_->stored(saving_.index, whole);
        if (saving_.index < newest_.index)
            return false; // A newer one was fetched meanwhile.
        older_.push_back(std::exchange(newest_, saving_));
        while (older_.size() > 1 && older_[1].index <= oldest_kept)
            older_.pop_front();
        // If this snapshot rots, other voters have the entries. A lone member keeps them itself.
        if (replica_.members().voters().size() > 1)
            replica_.snapshot_taken(saving_);
        else if (older_.front().index <= oldest_kept)
            replica_.snapshot_taken(older_.front());
        BOOST_ASSERT(replica_.log().snapshot() <= newest_.index);
        return true;
    }

    /// A fetched snapshot is on disk, so the log may continue from it. Null: the fetch failed.
    /// @returns its last entry if it must replace the state, else 0.
    log_index install(durable_image const* image)
    {
        error_code ec;
        auto const point = image ? decode_log_point(image->resume, ec) : log_point();
        if (ec || point.index == 0) {
            replica_.fetch_failed();
            return 0;
        }
        if (!replica_.install(point))
            return 0;
        BOOST_ASSERT(point.index > newest_.index && replica_.log().snapshot() == point.index);
        newest_ = point;
        return point.index;
    }

    void give(member_id to, std::span<std::byte const> question)
    {
        auto a = group_message::decode_ask(question);
        if (!a)
            return;
        // A snapshot from before a forced restart names another group: see lone_member.
        if (newest_.members.group != replica_.members().group)
            a->reaching = (std::max)(a->reaching, newest_.index + 1);
        exchange_->give(to, *a);
    }

private:
    replica& replica_;
    std::shared_ptr<snapshot_trials> trials_;
    std::shared_ptr<exchanged_snapshots<World>> store_;
    std::shared_ptr<snapshot_exchange<World>> exchange_;
    std::chrono::nanoseconds patience_;
    log_point newest_{};
    std::deque<log_point>
        older_;          ///< Earlier snapshots of this process that the store may still have.
    log_point saving_{}; ///< The point of the last snapshot that was begun.
};

} // namespace perdure::detail

#endif
