// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_DETAIL_RECORD_FOLLOWER_HPP
#define PERDURE_STANDBY_DETAIL_RECORD_FOLLOWER_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/error.hpp>
#include <perdure/standby/detail/message.hpp>
#include <perdure/standby/detail/primary_link.hpp>
#include <perdure/world/detail/run_on.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Writes the primary's records to the standby's state, or to the copy that will replace it, and reports how far they are on disk.
///
/// Invariants:
///   1. records reach the disk in the order in which they were given.
template <class World>
class record_follower {
public:
    explicit record_follower(standby_core<World>& core) : core_(core) {}

    /// Asks for the records after `last`.
    void begin(position last)
    {
        core_.link.stage = standby_stage::following;
        core_.link.restart_silence();
        mark_ = {};
        taken_ = given_ = last;
        core_.link.say(standby_format::follow{0, last + 1, clock()});
        open_if_caught_up();
    }

    /// @param owner  keeps the message's bytes
    void take(standby_format::records const& m,
              std::shared_ptr<std::vector<std::byte> const> const& owner)
    {
        // If an answer is due, only that ends the silence, because it may have been lost.
        if (core_.link.stage != standby_stage::greeting &&
            core_.link.stage != standby_stage::mending)
            core_.link.restart_silence();
        if (!is_active())
            return;
        if (m.first > given_ + 1) // Some were lost with a connection.
            return core_.greet();
        if (mark_.asked == 0)
            mark_ = {m.asked, m.known};
        auto const bytes_max =
            std::min<std::size_t>(group_bytes, core_.options.storage.log.waiting_bytes_max);
        if (!standby_format::for_each_group(m, given_, bytes_max,
                                            [&](auto group) { write(std::move(group), owner); }))
            core_.cause = errc::malformed;
        if (m.count == 0)
            report_soon();
        answer_callers();
    }

    /// Completes the operations that wait for records which are applied by now.
    void answer_callers()
    {
        auto const& state = core_.state;
        if (mark_.asked != 0 && state.is_open() && state.last() >= mark_.known)
            fresh_ = std::exchange(mark_, {}).asked;
        open_if_caught_up();
        if (state.is_open())
            core_.callers.reached(state.last());
    }

    /// See standby_status::age.
    std::optional<std::chrono::nanoseconds> age() const
    {
        return fresh_ != 0 ? std::optional(std::chrono::nanoseconds(clock() - fresh_))
                           : std::nullopt;
    }

private:
    static constexpr std::size_t group_bytes = 1 << 20;

    bool is_active() const noexcept { return core_.link.stage == standby_stage::following; }
    std::int64_t clock() const { return core_.world().now().time_since_epoch().count(); }

    void open_if_caught_up()
    {
        if (is_active() && core_.catch_up.is_done())
            core_.opened(true);
    }

    void write(std::vector<std::span<std::byte const>> records,
               std::shared_ptr<std::vector<std::byte> const> const& owner)
    {
        if (!is_active())
            return;
        BOOST_ASSERT(taken_ <= given_);
        auto const first = given_ + 1, last = given_ += records.size();
        if (auto* const copy = core_.catch_up.copy())
            return copy->append(first, records, [this, last](error_code ec, position logged) {
                if (is_active())
                    written(last, ec, logged);
            });
        core_.state.append(
            first, std::move(records), owner,
            [this, last, session = core_.link.session()](error_code ec, position logged,
                                                         bool was_broken) {
                if (core_.is_promoting())
                    return core_.epochs.begin_own_when_idle();
                if (ec && was_broken)
                    return; // The first failure was reported, and is the cause of this one.
                if (ec || session == core_.link.session())
                    written(last, ec, logged);
                else if (core_.state.is_idle() && core_.link.stage == standby_stage::greeting)
                    core_.greet();
            });
    }

    void written(position at, error_code ec, position logged)
    {
        if (!ec && logged != at)
            ec = errc::malformed;
        if (ec)
            return core_.not_written(ec, "record " + std::to_string(at) + " of the primary");
        BOOST_ASSERT(taken_ <= at && at <= given_);
        taken_ = at;
        report_soon();
        if (auto const* const copy = core_.catch_up.copy(); copy && copy->is_whole(at))
            core_.catch_up.switch_to_copy();
    }

    /// One report for all records that reached the disk together.
    void report_soon()
    {
        if (std::exchange(reports_, true))
            return;
        run_on(core_.executor(), core_.on_loop([this] {
            reports_ = false;
            if (!core_.follows() || !is_active())
                return;
            core_.link.say(standby_format::progress{0, taken_, core_.state.last(), clock()});
            answer_callers();
        }));
    }

    standby_core<World>& core_;
    position given_ = 0; ///< The last record that was given to the log.
    position taken_ = 0; ///< The last record of the session that is on disk.
    bool reports_ = false;
    struct {
        std::int64_t asked = 0; ///< Our clock when the primary was asked; 0: none.
        position known = 0;     ///< The last position that it had acknowledged then.
    } mark_;
    std::int64_t fresh_ =
        0; ///< The state is at least as new as the primary's was then, by our clock.
};

} // namespace perdure::detail

#endif
