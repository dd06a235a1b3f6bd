// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_DETAIL_BACKUP_CORE_HPP
#define PERDURE_STANDBY_DETAIL_BACKUP_CORE_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/durable/detail/disk_log.hpp>
#include <perdure/standby/detail/backup_mirror.hpp>
#include <perdure/time.hpp>
#include <perdure/wal/log_follower.hpp>
#include <perdure/world/detail/driver.hpp>

#include <boost/asio/error.hpp>

#include <algorithm>
#include <chrono>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Follows the log of a durable state, and sends it in parts.
 *
 *     read() -> pending_ -> send() -> outgoing_ -> the storage has it: the log may trim it
 *                                      |-> snapshots, by steps
 *
 * Invariants:
 *   1. the storage has only records that were read;
 *   2. the parts that wait end with the last record that was read;
 *   3. each part begins after those in the storage (checked in every build);
 *   4. one read and one job run at a time.
 */
template <class World>
class backup_core final : public backup_engine, public driver<backup_core<World>, World> {
    using base = driver<backup_core, World>;
    using base::executor_, base::on_loop, base::world_;

public:
    backup_core(World world, std::shared_ptr<state_engine> state,
                std::unique_ptr<backup_storage> storage, backup_options options)
        : base(std::move(world)),
          apart_(world_.apart()),
          state_(std::move(state)),
          mirror_(std::make_shared<backup_mirror>(std::move(storage))),
          options_(std::move(options)),
          timer_(world_)
    {
    }

    bool has_ended() const noexcept { return phase_ == phase::ended; }
    asio::any_io_executor const& executor() const noexcept override { return executor_; }

    void open(waiting<> who) override
    {
        if (phase_ != phase::initial)
            return who->complete_all(phase_ == phase::ended ? errc::closed : errc::already_open);
        auto* const log = wal();
        if (log == nullptr)
            return who->complete_all(errc::closed);
        phase_ = phase::opening;
        opening_ = std::move(who);
        // The hold keeps the log from being trimmed during the opening.
        error_code ec;
        hold_ = log->hold(log->first_position(), "backup", ec);
        if (ec)
            return end(ec);
        job([state = state_->directory(), fresh = world_.entropy() | 1](
                backup_mirror& m, any_files& files,
                error_code& e) { return m.open(files, state, fresh, e); },
            [this](error_code failed, backup_mirror::found f) {
                auto* const there = wal();
                if (!failed && (there == nullptr || f.next > there->next_position()))
                    failed = there == nullptr ? errc::closed : errc::wrong_log;
                if (failed)
                    return end(failed);
                BOOST_ASSERT(opening_);
                phase_ = phase::open;
                auto const from = (std::max)(f.next, there->first_position());
                last_ = from - 1;
                hold_.move_to(from);
                follower_.emplace(*there, from, "backup reads");
                // Records that the backup lacks count as being as old as its last part.
                auto const now = options_.unix_time_ms();
                missing_.push_back(
                    {there->next_position() - 1,
                     world_.now() - std::chrono::milliseconds(
                                        f.next != 0 && f.unix_ms < now ? now - f.unix_ms : 0)});
                std::exchange(opening_, nullptr)->complete_all({});
                read_ = last_;
                wanted_ = there->next_position() - 1;
                read();
                tick();
            });
    }

    void reach(position at, waiting<> who) override
    {
        if (phase_ != phase::open)
            return who->complete_all(errc::closed);
        reaching_.emplace(at, std::move(who));
        wanted_ = (std::max)(wanted_, at);
        answer();
        read();
        send();
    }

    backup_status status() const override
    {
        backup_status s{whole_ ? last_ : 0, {}, bytes_, cause_, failures_};
        auto const oldest =
            std::ranges::find_if(missing_, [&](note const& n) { return n.up_to > last_; });
        if (oldest != missing_.end())
            s.age = world_.now() - oldest->since;
        return s;
    }

    std::string const& directory() const noexcept override { return state_->directory(); }

    void abandon() override { end(asio::error::operation_aborted); }

private:
    enum class phase : std::uint8_t { initial, opening, open, ended };

    struct part {
        std::vector<std::byte> bytes;
        position_range positions;
        backup_format::group group{};
        bool finished = false;
    };
    /// Records up to there were logged after that time.
    struct note {
        position up_to;
        time_point since;
    };

    /// Null when the state is closed.
    basic_wal<World>* wal() const
    {
        auto* const log = dynamic_cast<disk_log<World>*>(state_->log().get());
        return log ? log->wal() : nullptr;
    }

    /// Runs `work(mirror, files, ec)` beside the state's own jobs, and then `f(ec, result)` if this
    /// object still exists.
    template <class Work, class F>
    void job(Work work, F f)
    {
        apart_.async_file_job(
            [m = mirror_, work = std::move(work)](any_files& files, error_code& ec) mutable {
                return work(*m, files, ec);
            },
            on_loop(std::move(f)));
    }

    void end(error_code why)
    {
        phase_ = phase::ended;
        cause_ = why;
        timer_.cancel();
        follower_.reset();
        hold_.release();
        if (auto const who = std::exchange(opening_, nullptr))
            who->complete_all(why);
        for (auto const& [at, who] : std::exchange(reaching_, {}))
            who->complete_all(why);
    }

    /// Reads in large batches instead of group by group, because the log writes on the same thread.
    void read()
    {
        if (has_ended() || reading_ || pending_.size() > 1 || read_ >= wanted_)
            return;
        reading_ = true;
        follower_->async_next(on_loop([this](error_code ec) {
            BOOST_ASSERT(reading_);
            reading_ = false;
            if (ec == errc::closed || ec == errc::log_truncated ||
                ec == asio::error::operation_aborted)
                return end(ec);
            if (ec) { // Again, at the next tick.
                cause_ = ec;
                ++failures_;
                return;
            }
            follower_->visit(
                [&](position at, std::span<std::byte const> record) { take(at, record); });
            follower_->release_read();
            if (due())
                send();
            read();
        }));
    }

    void take(position at, std::span<std::byte const> record)
    {
        // Positions that a recovery has given up are in no part.
        if (pending_.empty() || pending_.back().positions.last + 1 != at ||
            pending_.back().bytes.size() >= options_.part_bytes) {
            pending_.push_back({std::exchange(spare_, {}), {at, at - 1}});
            pending_.back().bytes.resize(backup_format::header_bytes + backup_format::group_bytes);
        }
        byte_writer(pending_.back().bytes).sized_bytes(record);
        pending_.back().positions.last = read_ = at;
    }

    /// Whether the pending records should be sent before the next tick.
    bool due() const
    {
        return pending_.size() > 1 ||
               (!pending_.empty() &&
                (read_ >= wanted_ || pending_.front().bytes.size() >= options_.part_bytes));
    }

    /// One part after the other, and snapshots in between.
    void send()
    {
        if (busy_ || phase_ != phase::open)
            return;
        auto* const log = wal();
        if (log == nullptr)
            return end(errc::closed);
        if (!pending_.empty() && !outgoing_) {
            if (pending_.front().positions.first <= last_)
                return end(PERDURE_BROKEN_INVARIANT);
            outgoing_ = std::make_shared<part>(std::move(pending_.front()));
            outgoing_->group = {static_cast<std::uint32_t>(outgoing_->positions.count()),
                                options_.unix_time_ms()};
            pending_.pop_front();
        }
        busy_ = true;
        struct result {
            bool sent = false, more = false, whole = false;
            std::uint64_t bytes = 0;
            error_code damage{}, stored_damage{};
        };
        job(
            [p = outgoing_, id = log->id(), max = options_.part_bytes, last = last_,
             end = log->next_position() - 1](backup_mirror& m, any_files& files, error_code& ec) {
                result r;
                if (p) {
                    if (!std::exchange(p->finished, true))
                        backup_format::finish(p->bytes, id, p->positions.first, p->group);
                    m.put(p->positions, p->bytes, ec);
                    r.sent = !ec;
                }
                auto const reached = r.sent ? p->positions.last : last;
                if (!ec)
                    r.more = m.step(files, max, reached, end, ec);
                if (ec) // The storage may be full. Back ends report that with different errors.
                    m.make_room(files);
                r.whole = m.whole(reached);
                r.bytes = m.bytes();
                r.damage = m.damage();
                r.stored_damage = m.stored_damage();
                return r;
            },
            [this](error_code ec, result r) {
                BOOST_ASSERT(busy_);
                BOOST_ASSERT(!r.sent || outgoing_);
                busy_ = false;
                cause_ = ec ? ec : r.damage;
                if (!cause_)
                    cause_ = r.stored_damage;
                if (r.damage)
                    state_->distrust_snapshots();
                failures_ += cause_.failed();
                whole_ = r.whole;
                bytes_ = r.bytes;
                if (r.sent) { // Else it is sent again, at the next tick.
                    last_ = outgoing_->positions.last;
                    hold_.move_to(last_ + 1);
                    spare_ = std::move(outgoing_->bytes);
                    spare_.clear();
                    outgoing_.reset();
                    std::erase_if(missing_, [&](note const& n) { return n.up_to <= last_; });
                }
                PERDURE_COSTLY_ASSERT(check_invariants() == 0);
                answer();
                read();
                if (!ec && (r.more || due()))
                    send();
            });
    }

    void answer()
    {
        while (whole_ && !reaching_.empty() && reaching_.begin()->first <= last_) {
            auto const who = reaching_.extract(reaching_.begin());
            who.mapped()->complete_all({});
        }
    }

    void tick()
    {
        auto const before = world_.now();
        this->set(timer_, options_.every, [this, before] {
            auto* const log = wal();
            if (log == nullptr)
                return end(errc::closed);
            auto const end = log->next_position() - 1;
            if (end > (missing_.empty() ? last_ : missing_.back().up_to))
                missing_.push_back({end, before});
            wanted_ = (std::max)(wanted_, end);
            read();
            send();
            tick();
        });
    }

    /// The number of the first invariant that does not hold, or 0.
    int check_invariants() const
    {
        if (last_ > read_)
            return 1;
        return !pending_.empty() && pending_.back().positions.last != read_ ? 2 : 0;
    }

    World apart_;
    std::shared_ptr<state_engine> state_;
    std::shared_ptr<backup_mirror> mirror_; ///< For jobs.
    backup_options options_;
    alarm<World> timer_;
    waiting<> opening_;
    std::multimap<position, waiting<>> reaching_;
    std::optional<basic_log_follower<World>> follower_;
    basic_log_hold<World> hold_;

    std::deque<part> pending_;       ///< Parts that were read and not sent yet.
    std::shared_ptr<part> outgoing_; ///< The part being sent.
    std::vector<std::byte>
        spare_; ///< Memory of one that was sent: new memory costs the loop milliseconds.
    std::deque<note> missing_;       ///< How long records have been missing from the backup.
    position last_ = 0;              ///< The last position that the storage has, or does not need.
    position read_ = 0, wanted_ = 0; ///< The last position that was read, and the last to read.
    std::uint64_t bytes_ = 0;
    std::uint64_t failures_ = 0;
    error_code cause_{};
    phase phase_ = phase::initial;
    bool reading_ = false, busy_ = false, whole_ = false;
};

template <class World>
std::shared_ptr<backup_engine>
make_backup_engine(World const& world, std::shared_ptr<state_engine> const& state,
                   std::unique_ptr<backup_storage>& storage, backup_options& options)
{
    return std::make_shared<backup_core<World>>(world, state, std::move(storage),
                                                checked(std::move(options)));
}

} // namespace perdure::detail

#endif
