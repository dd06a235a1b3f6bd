// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BACKUP_DETAIL_DISK_FEED_HPP
#define PERDURE_BACKUP_DETAIL_DISK_FEED_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/shared_function.hpp>
#include <perdure/detail/volume.hpp>
#include <perdure/durable/detail/directory/manifest.hpp>
#include <perdure/durable/detail/directory/state_directory.hpp>
#include <perdure/durable/detail/log/committed_log.hpp>
#include <perdure/durable/detail/log/disk_log.hpp>
#include <perdure/durable/detail/state_engine.hpp>
#include <perdure/wal/event.hpp>
#include <perdure/wal/log_follower.hpp>

#include <boost/asio/error.hpp>
#include <boost/system/errc.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <utility>

namespace perdure::detail {

/// Gives the records of a durable state's own log to a backup, as backup_feed does for a group.
template <class World>
class disk_feed final : public committed_log {
public:
    /// The state must outlive this object.
    explicit disk_feed(state_engine const& state) : state_(state) {}

    /// The other functions need this. The manifest names the log once the state has opened.
    bool has_log() const { return wal() != nullptr && id() != wal_format::log_id(); }

    wal_format::log_id id() const override { return state_.source().manifest().log; }
    log_extent entries() const override
    {
        return {wal()->first_position(), wal()->next_position()};
    }
    bool leads(time_point) const override { return true; }
    error_code refusal() const override { return *ended_by_; }

    /// Returns null if the log is closed.
    std::shared_ptr<committed_reader> follow(position from, shared_function<void()> wake) override
    {
        // The follower requires an open log, and a hold reports whether it is.
        [[maybe_unused]] auto const proof = wal()->hold(from, "backup", *ended_by_);
        return *ended_by_ ? nullptr
                          : std::make_shared<reader>(*wal(), from, std::move(wake), ended_by_);
    }

    /// Keeps all records from being trimmed.
    error_code hold_all()
    {
        error_code closed;
        held_from_ = wal()->first_position();
        hold_ = wal()->hold(held_from_, "backup", closed);
        return closed;
    }
    void hold_from(position first)
    {
        hold_.move_to(first);
        held_from_ = first;
    }
    void release() { hold_.release(); }

    // -- the limits of the hold

    bool must_give_up(std::uint64_t bytes_max)
    {
        return held_bytes() != 0 && (held_bytes() > bytes_max || is_disk_full());
    }
    /// Whether the hold takes space that the state will need. @param free  the disk's free bytes
    bool crowds_state(std::uint64_t free)
    {
        return held_bytes() != 0 && free < state_.source().space_needed();
    }
    /// Whether two more snapshots fit, even if the state doubles. Only they let a full log shrink.
    bool fits_snapshots(std::uint64_t free) const
    {
        return volume{free}.fits_snapshots(state_.source().newest_snapshot().bytes);
    }
    /// Whether must_give_up() or crowds_state() may have a new answer. Each batch can afford this.
    bool needs_look(std::uint64_t bytes_max)
    {
        return must_give_up(bytes_max) ||
               (held_bytes() != 0 && wal()->counters().bytes >= look_at_);
    }
    /// Calls `done(ec, free)`, unless the hold costs no space or a measurement is in flight. `done`
    /// must call on_measured().
    template <class Done>
    void measure_space(World const& world, Done done)
    {
        if (held_bytes() == 0 || std::exchange(is_measuring_, true))
            return;
        look_at_ = wal()->counters().bytes + state_.source().space_needed() / 32;
        world.file_job(
            [directory = state_directory(state_.options().directory)](any_files& files,
                                                                      error_code&) {
                return (std::min)(files.free_space(directory.log()),
                                  files.free_space(directory.snapshots()));
            },
            std::move(done));
    }
    void on_measured() noexcept { is_measuring_ = false; }
    /// Lets the state delete the held segments. Destroy the reader too, because it has its own hold.
    void give_up_held() { hold_from(wal()->trim_wanted()); }

private:
    class reader final : public committed_reader, public std::enable_shared_from_this<reader> {
    public:
        reader(basic_wal<World>& log, position from, shared_function<void()> wake,
               std::shared_ptr<error_code> ended_by)
            : follower_(log, from, "backup reads"),
              wake_(std::move(wake)),
              ended_by_(std::move(ended_by))
        {
        }

        std::optional<std::size_t> read(std::size_t, visitor const& visit) override
        {
            if (damaged_reads_ == 3) // One odd answer is no proof.
                return std::nullopt;
            std::size_t count = 0;
            if (std::exchange(has_records_, false)) {
                follower_.visit([&](position at, std::span<std::byte const> record) {
                    visit(at, record);
                    ++count;
                });
                follower_.release_read();
            }
            if (count == 0 && !error_ && !std::exchange(is_reading_, true))
                follower_.async_next([weak = this->weak_from_this()](error_code ec) {
                    if (auto const self = weak.lock())
                        self->arrived(ec);
                });
            return count;
        }
        error_code take_error() override { return std::exchange(error_, {}); }

    private:
        void arrived(error_code const& ec)
        {
            is_reading_ = false;
            has_records_ = !ec;
            error_ = ec;
            damaged_reads_ = is_unreadable(ec) ? damaged_reads_ + 1 : 0;
            if (ec == errc::closed || ec == errc::log_truncated ||
                ec == asio::error::operation_aborted)
                *ended_by_ = ec;
            wake_();
        }

        basic_log_follower<World> follower_;
        shared_function<void()> wake_;
        std::shared_ptr<error_code> ended_by_;
        error_code error_;
        int damaged_reads_ = 0; ///< In a row.
        bool is_reading_ = false, has_records_ = false;
    };

    /// The size of the segments that the state would have deleted without this hold.
    std::uint64_t held_bytes()
    {
        position_range const held{(std::max)(held_from_, wal()->first_position()),
                                  wal()->trim_wanted() - 1};
        if (std::exchange(counted_, held) == held)
            return held_bytes_;
        held_bytes_ = 0;
        if (!held.empty())
            for (auto const& segment : state_.source().disk()->older_segments())
                held_bytes_ += held.contains(segment.positions.last) ? segment.used_bytes : 0;
        return held_bytes_;
    }
    /// A quota does not show in the free space.
    bool is_disk_full() const
    {
        auto const trouble = state_.source().disk()->records().trouble();
        return trouble && trouble->kind == wal_event_kind::no_space &&
               trouble->cause == boost::system::errc::no_space_on_device;
    }

    /// Null once the state is destroyed.
    basic_wal<World>* wal() const
    {
        auto* const disk = state_.source().disk();
        return disk ? disk->wal() : nullptr;
    }

    state_engine const& state_;
    basic_log_hold<World> hold_;
    position held_from_ = 1;
    position_range counted_; ///< The records that held_bytes_ is about.
    std::uint64_t held_bytes_ = 0;
    std::uint64_t look_at_ = 0; ///< The free space is due again when the log has written so much.
    bool is_measuring_ = false;
    std::shared_ptr<error_code> ended_by_ = std::make_shared<error_code>();
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
