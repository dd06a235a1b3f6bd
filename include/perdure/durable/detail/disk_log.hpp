// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_DISK_LOG_HPP
#define PERDURE_DURABLE_DETAIL_DISK_LOG_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/detail/new_shared.hpp>
#include <perdure/durable/detail/command_log.hpp>
#include <perdure/durable/detail/durable_log.hpp>
#include <perdure/durable/detail/replay_gaps.hpp>
#include <perdure/durable/options.hpp>
#include <perdure/durable/report.hpp>
#include <perdure/error.hpp>
#include <perdure/wal/position.hpp>
#include <perdure/wal/recovery_report.hpp>
#include <perdure/world/detail/run_on.hpp>

#include <boost/asio/any_io_executor.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Stands between a disk and its state, where others have to have a command, too, before it counts.
class log_copier {
public:
    /// Why no command is taken now.
    virtual error_code refusal() const = 0;
    /// A command is on its way to the disk.
    virtual void proposed(std::vector<std::byte> record) = 0;
    /// The next `count` are on the disk, or never will be. They count when disk_log::settle() says so.
    virtual void logged(error_code, position first, std::size_t count) = 0;
    /// The log is gone.
    virtual void log_ended() = 0;
    /// It has never passed a command on, and never will. So another copier may replace it.
    virtual bool is_vacant() const noexcept { return false; }

protected:
    ~log_copier() = default;
};

/* The log of a state whose own disk decides.
 *
 * A state that follows another one gets that one's records by take(), and proposes none.
 *
 * Invariants:
 *   1. the owner hears of each record once, in order;
 *   2. own records never mix with another state's;
 *   3. the log is trimmed only up to the older of two snapshots, and it reaches the newer one
 *      (checked in every build).
 */
template <class World>
class disk_log final : public command_log,
                       public log_listener,
                       public std::enable_shared_from_this<disk_log<World>> {
public:
    using done_function = command_log::done_function;
    using taken_function = std::function<void(error_code, position)>;

    disk_log(World const& world, std::unique_ptr<durable_log> records, range_source lost_ranges)
        : executor_(world.get_executor()),
          records_(std::move(records)),
          lost_ranges_(std::move(lost_ranges))
    {
    }

    durable_log& records() noexcept { return *records_; }
    /// Null if they lie in a log of the program's own.
    basic_wal<any_world>* wal() noexcept { return records_ ? records_->wal() : nullptr; }
    disk_log<any_world>* disk() noexcept override { return this; }
    wal_format::log_id id() const override { return records_->id(); }
    wal_counters counters() const override { return records_->counters(); }
    bool is_full() const override { return records_->is_full(); }

    // -- opening

    void open(durable_report& report, done_function done) override
    {
        records_->open(this->weak_from_this(),
                       [self = this->shared_from_this(), &report,
                        done = std::move(done)](error_code ec, recovery_report const& found) {
                           if (self->stopped_)
                               return;
                           report.log = found;
                           done(ec);
                       });
    }

    void start(log_owner& owner, durable_report& report, position next,
               std::vector<std::byte> const&, done_function done) override
    {
        BOOST_ASSERT(!owner_);
        owner_ = &owner;
        report_ = &report;
        started_ = std::move(done);
        newest_snapshot_ = next;
        // The state needs every record from there on, and the log must not give those positions out anew.
        bool const begins_late = records_->first_position() > next && !lost_ranges_;
        if (begins_late || records_->next_position() < next) {
            report.detail =
                "the state needs the log from position " + std::to_string(next) + ", and it has " +
                counted(position_range{records_->first_position(), records_->next_position() - 1});
            return started(report.snapshots.candidates != 0 && !report.loaded.id
                               ? errc::no_good_snapshot
                               : errc::acknowledged_data_lost);
        }
        gaps_.begin(next);
        auto const first = (std::max)(next, records_->first_position());
        if (first == records_->next_position())
            return replayed({});
        if (!owner_->progress(durable_progress::stage::replaying, records_->next_position()))
            return;
        // The records come on the loop, a piece at a time, so that it gets to its other work.
        records_->replay(
            first,
            [self = this->shared_from_this()](position at, std::span<std::byte const> record) {
                if (self->owner_ && self->gaps_.accept(at, record))
                    self->pass_on(at, record);
            },
            [self = this->shared_from_this()](error_code ec, position) { self->replayed(ec); });
    }

    // -- commands

    void propose(std::vector<std::byte> record, error_code& ec) override
    {
        BOOST_ASSERT(owner_);
        BOOST_ASSERT(taken_.empty());
        if (copier_)
            ec = copier_->refusal();
        if (ec)
            return;
        std::span<std::byte const> const bytes(record);
        records_->append({&bytes, 1}, ec);
        if (ec)
            return;
        ++under_way_;
        if (copier_)
            copier_->proposed(std::move(record));
    }
    bool decides_alone() const override { return !copier_; }
    std::uint64_t ask() override { return 0; }

    void written(error_code ec, position first, std::size_t count) override
    {
        if (stopped_)
            return;
        if (ec && count == 0)
            count = under_way_;
        if (count == 0)
            return; // It failed, and nobody waits: who appends next is told.
        BOOST_ASSERT(count <= under_way_);
        under_way_ -= count;
        if (copier_)
            copier_->logged(ec, first, count);
        else
            settle(ec, first, count);
    }

    /// The next `count` records count from now on, or never will.
    void settle(error_code ec, position first, std::size_t count)
    {
        BOOST_ASSERT(count != 0);
        settled_.push_back({ec, first, count});
        if (settled_.size() == 1)
            decide();
    }

    // -- another state's

    /** Logs records of the state that is followed, which has them from `first` on and `owner` keeps, has them applied when they are durable,
     *  and then calls `done` with the last position. With an error they were not all applied, and none behind them will be before the next
     *  opening, unless there was no space for them.
     */
    void take(position first, std::vector<std::span<std::byte const>> records,
              std::shared_ptr<void const> owner, taken_function done)
    {
        error_code ec;
        if (under_way_ == 0)
            next_ = records_->next_position();
        if (first != next_)
            ec = errc::position_out_of_range;
        else
            records_->append(records, ec);
        if (ec)
            return run_on(executor_, [self = this->shared_from_this(), done = std::move(done), ec] {
                if (!self->stopped_)
                    done(ec, 0);
            });
        under_way_ += records.size();
        next_ += records.size();
        taken_.push_back({std::move(records), std::move(owner), std::move(done)});
    }

    /// Commands count when the copier says so, from now on. None are under way.
    void attach(std::shared_ptr<log_copier> copier) { copier_ = std::move(copier); }
    bool is_copied() const noexcept { return copier_ && !copier_->is_vacant(); }
    /// The first position that was not in the log when it was opened.
    position opened_at() const noexcept { return opened_at_; }

    // -- snapshots

    std::optional<std::vector<std::byte>> resume_point() override
    {
        return std::vector<std::byte>();
    }
    void snapshot_taken(position next, bool) override
    {
        // The store keeps two generations; the log has to reach back to the older one.
        auto const older = std::exchange(newest_snapshot_, next);
        if (older <= records_->first_position())
            return;
        if (next < older || next > records_->next_position())
            return stop_for_bug(PERDURE_BROKEN_INVARIANT);
        records_->trim(older - 1);
    }

    // -- the end

    void hurry() override { records_->stop_waiting_for_space(); }
    void close(done_function done) override
    {
        BOOST_ASSERT(!closing_);
        if (under_way_ != 0 || !settled_.empty()) {
            closing_ = std::move(done);
            return;
        }
        records_->close([self = this->shared_from_this(), done = std::move(done)](error_code ec) {
            if (!self->stopped_)
                done(ec);
        });
    }
    void stop() override
    {
        stopped_ = true;
        owner_ = nullptr;
        started_ = nullptr;
        closing_ = nullptr;
        fetching_ = nullptr;
        if (auto const c = std::exchange(copier_, nullptr))
            c->log_ended();
        records_.reset();
        settled_.clear();
        taken_.clear();
    }

private:
    using gaps = replay_gaps<std::vector<std::byte>>;
    using fetched_records = std::vector<gaps::bytes>;

    /// Much at once, but so that the loop gets to its other work.
    static constexpr std::size_t commands_a_turn = 2048;

    struct settled {
        error_code ec;
        position first;
        std::size_t count;
    };
    struct taken {
        std::vector<std::span<std::byte const>> records;
        std::shared_ptr<void const> owner;
        taken_function done;
    };

    void stop_for_bug(error_code ec)
    {
        newest_snapshot_ = 1; // No snapshot so far justifies a trim.
        run_on(executor_, [self = this->shared_from_this(), ec] {
            if (self->owner_)
                self->owner_->stopped(ec, ec.what());
        });
    }

    void decide()
    {
        for (std::size_t n = 0; n < commands_a_turn && !settled_.empty();) {
            auto& s = settled_.front();
            n += taken_.empty() ? decide_own(s) : decide_taken(s);
            if (!settled_.empty() && settled_.front().count == 0)
                settled_.pop_front();
        }
        if (!settled_.empty())
            return run_on(executor_, [self = this->shared_from_this()] { self->decide(); });
        if (under_way_ == 0 && closing_)
            close(std::exchange(closing_, nullptr));
    }

    std::size_t decide_own(settled& s)
    {
        BOOST_ASSERT(owner_);
        BOOST_ASSERT(s.count != 0);
        auto const n = (std::min)(s.count, commands_a_turn);
        decided_.clear();
        for (std::size_t i = 0; i != n; ++i)
            decided_.push_back({s.ec ? 0 : s.first + i, {}, true, s.ec});
        s.first += n;
        s.count -= n;
        owner_->decided(decided_);
        return n;
    }

    std::size_t decide_taken(settled& s)
    {
        auto const t = std::move(taken_.front());
        taken_.pop_front();
        auto const n = t.records.size();
        BOOST_ASSERT(n <= s.count); // A group is written whole.
        auto const last = s.first + n - 1;
        auto const ec = s.ec;
        decided_.clear();
        for (std::size_t i = 0; i != n && !ec && !missed_; ++i)
            decided_.push_back({s.first + i, t.records[i]});
        s.first += n;
        s.count -= n;
        if (!decided_.empty())
            missed_ = owner_->decided(decided_);
        if (owner_)
            owner_->then(
                [self = this->shared_from_this(), done = t.done, ec, last](error_code late) {
                    if (late)
                        self->missed_ = late;
                    auto const why =
                        ec ? ec : self->missed_; // Why those before it are not there says more.
                    done(why, why ? 0 : last);
                });
        return n;
    }

    // -- what was lost

    void started(error_code ec)
    {
        opened_at_ = records_->next_position();
        if (started_)
            std::exchange(started_, nullptr)(ec);
    }

    void pass_on(position at, std::span<std::byte const> record)
    {
        decided_command const one{at, record};
        if (owner_ && !missed_) // on_progress may have destroyed the state.
            missed_ = owner_->decided({&one, 1});
    }

    void replayed(error_code ec)
    {
        if (!owner_)
            return;
        if (ec)
            return started(ec);
        gaps_.finish(records_->next_position());
        if (gaps_.whole())
            return end_replay();
        if (!lost_ranges_)
            return started(errc::acknowledged_data_lost);
        fetch();
    }

    void fetch()
    {
        if (!owner_->progress(durable_progress::stage::fetching, records_->next_position()))
            return;
        // The source may keep its callback: it must not keep us, nor reach us when we are gone or called twice.
        fetching_ = new_shared<bool>();
        lost_ranges_(gaps_.first_gap(),
                     [this, wanted = std::weak_ptr(fetching_)](error_code ec, fetched_records r) {
                         if (!wanted.expired())
                             fetched(ec, std::move(r));
                     });
    }

    void fetched(error_code ec, fetched_records found)
    {
        auto const self = this->shared_from_this();
        fetching_ = nullptr;
        auto const count = found.size();
        if (!ec && !gaps_.fill_first(std::move(found)))
            ec = errc::acknowledged_data_lost;
        if (ec)
            return started(ec);
        report_->commands_fetched += count;
        if (!gaps_.whole())
            return fetch();
        end_replay();
    }

    void end_replay()
    {
        gaps_.drain(
            [this](position at, std::span<std::byte const> record) { pass_on(at, record); });
        started(std::exchange(missed_, {}));
    }

    asio::any_io_executor executor_;
    std::unique_ptr<durable_log> records_;
    std::shared_ptr<log_copier> copier_;
    log_owner* owner_ = nullptr; ///< From start() on, and null again when it is gone.
    bool stopped_ = false;

    std::size_t under_way_ = 0;   ///< Records on their way to the disk,
    position next_ = 1;           ///< and what comes behind those that were taken.
    std::deque<settled> settled_; ///< The owner has yet to be told of these.
    std::deque<taken> taken_;     ///< Those of another state, of which it has yet to hear.
    std::vector<decided_command> decided_;
    error_code
        missed_; ///< Why a record could not be applied. Then none behind it is, because a snapshot would lack it for good.
    position newest_snapshot_ = 1;
    position opened_at_ = 1;
    done_function closing_;

    // While it starts.
    range_source lost_ranges_;
    durable_report* report_ = nullptr;
    done_function started_;
    gaps gaps_;
    std::shared_ptr<bool> fetching_; ///< Another one each time.
};

} // namespace perdure::detail

#endif
