// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_DETAIL_BACKUP_CORE_HPP
#define PERDURE_STANDBY_DETAIL_BACKUP_CORE_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/bytes/crc32c.hpp>
#include <perdure/detail/invariant.hpp>
#include <perdure/detail/life_cycle.hpp>
#include <perdure/durable/detail/recoverable.hpp>
#include <perdure/error.hpp>
#include <perdure/standby/backup_options.hpp>
#include <perdure/standby/detail/backup_part.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

/// The end of a backup, as an opening finds it.
struct backup_end {
    position next = 0;         ///< The position after its last part. 0: there is no part.
    std::uint64_t unix_ms = 0; ///< When that part was sent.
    /// The checksums of the records before `next`, if no marks prove that the log has the same ones.
    std::vector<std::uint32_t> samples{};
};

/// Records on their way to the storage.
struct outgoing_part {
    std::vector<std::byte> bytes;
    position_range positions;
    std::uint64_t unix_ms = 0;
    bool is_finished = false; ///< An attempt has added the header and the checksum.
};

/// One visit to the storage: it stores a part, if there is one, and takes one step of other work.
struct backup_round {
    std::shared_ptr<outgoing_part> part;
    position last = 0; ///< The last record before that part.
    position end = 0;  ///< The log's last record.

    struct result {
        bool sent = false;  ///< The storage has the part.
        bool more = false;  ///< The next round has work even without a part.
        bool whole = false; ///< A restore reaches the last record that was sent.
        bool lacks_snapshot =
            false; ///< It does not, and the group's member has no snapshot that helps.
        std::uint64_t bytes = 0;
        error_code unsent{}, unreadable{}; ///< See backup_contents.
    };
};

/* Decides when a backup reads the log, when it sends, and what it may confirm.
 *
 *     opening:  inspect the storage -> compare its last records with the log -> claim it, or release it
 *     open:     read -> pending_ -> outgoing_ -> the storage has it, and the log may trim it
 *
 * Invariants:
 *   1. the storage has only records that were read;
 *   2. the pending parts end with the last record that was read;
 *   3. each part begins after those in the storage (checked in every build);
 *   4. one read and one job run at a time;
 *   5. the storage is claimed only after all checks, so a refused opening changes nothing.
 */
class backup_core {
public:
    struct effects {
        bool read = false; ///< Read the log's next records.
        /// End the opening. Claim the storage for records from first_needed() on, or release it if
        /// this holds an error.
        std::optional<error_code> verdict{};
        std::optional<backup_round> round{};
        std::optional<time_point> wake_at{};
    };

    explicit backup_core(backup_options const& o) : every_(o.every), part_bytes_(o.part_bytes) {}

    life_cycle const& life() const noexcept { return life_; }
    /// The log must keep the records from here on.
    position first_needed() const noexcept { return last_ + 1; }
    /// Whether a state can be restored that has the record at this position.
    bool has(position at) const noexcept { return whole_ && at <= last_; }

    backup_status status(time_point now) const
    {
        backup_status s{whole_ ? last_ : 0, {}, bytes_, cause_, failures_};
        auto const oldest =
            std::ranges::find_if(missing_, [&](note const& n) { return n.up_to > last_; });
        if (oldest != missing_.end())
            s.age = now - oldest->since;
        return s;
    }

    // -- inputs

    /// Unless this fails, the caller inspects the storage.
    [[nodiscard]] error_code open() noexcept
    {
        auto const refused = life_.begin_opening();
        busy_ = busy_ || !refused;
        return refused;
    }

    /// Returns the position from which the caller reads the log.
    position on_inspected(backup_end found, log_extent log, time_point now, std::uint64_t unix_ms)
    {
        busy_ = false;
        found_ = std::move(found);
        last_ = (std::max)(found_.next, log.first) - 1;
        read_ = (std::max)(first_sample(), log.first) - 1;
        wanted_ = last_;
        // Records that the backup lacks count as being as old as its last part.
        auto const age =
            found_.next != 0 && found_.unix_ms < unix_ms ? unix_ms - found_.unix_ms : 0;
        missing_.push_back({log.next - 1, now - std::chrono::milliseconds(age)});
        return read_ + 1;
    }

    /// The storage is claimed, or the opening has failed and holds nothing.
    void on_opened(error_code const& ec, time_point now)
    {
        busy_ = false;
        found_ = {};
        cause_ = ec;
        if (ec)
            return life_.not_opened();
        life_.opened();
        ticked_ = now;
        wanted_ = (std::max)(wanted_, missing_.back().up_to);
        wants_round_ = true;
    }

    /// A caller waits for this position.
    void want(position at) noexcept
    {
        wanted_ = (std::max)(wanted_, at);
        wants_round_ = true;
        read_failed_ = false;
    }

    void on_record(position at, std::span<std::byte const> record)
    {
        read_ = at;
        if (at <= last_) {
            if (found_.samples.at(static_cast<std::size_t>(at - first_sample())) != crc32c(record))
                stop(errc::wrong_log);
            return;
        }
        // Positions that a recovery has given up are in no part.
        if (pending_.empty() || pending_.back().positions.last + 1 != at ||
            pending_.back().bytes.size() >= part_bytes_) {
            pending_.push_back({std::exchange(spare_, {}), {at, at - 1}});
            pending_.back().bytes.resize(backup_format::front_bytes);
        }
        byte_writer(pending_.back().bytes).sized_bytes(record);
        pending_.back().positions.last = at;
    }

    /// A read has passed its records to on_record(), or has failed for now.
    void on_read(error_code const& ec)
    {
        BOOST_ASSERT(reading_);
        reading_ = false;
        if (!ec) {
            wants_round_ = wants_round_ || (!busy_ && is_due());
        } else if (life_.is(phase::opening)) {
            stop(ec);
        } else {
            read_failed_ = true;
            cause_ = ec;
            ++failures_;
        }
    }

    void on_round(error_code const& ec, backup_round::result const& r)
    {
        BOOST_ASSERT(busy_);
        BOOST_ASSERT(!r.sent || outgoing_);
        busy_ = false;
        cause_ = ec ? ec : r.unsent ? r.unsent : r.unreadable;
        failures_ += cause_.failed();
        whole_ = r.whole;
        bytes_ = r.bytes;
        if (r.sent) {
            last_ = outgoing_->positions.last;
            spare_ = std::move(outgoing_->bytes);
            spare_.clear();
            outgoing_.reset();
            std::erase_if(missing_, [&](note const& n) { return n.up_to <= last_; });
        }
        // After an error, the next tick tries again.
        wants_round_ = !ec && (wants_round_ || r.more || is_due());
    }

    /// The backup cannot continue. An opening first releases the storage.
    void stop(error_code const& why) noexcept
    {
        life_.fail(why);
        cause_ = life_.failure();
    }
    void abandon() noexcept { life_.closed(); }

    /// @param end  the log's last record
    effects step(time_point now, position end)
    {
        effects e;
        bool const opening = life_.is(phase::opening);
        if (opening ? busy_ : !life_.is(phase::open))
            return e;
        if (opening && (life_.failure() || read_ >= last_)) {
            busy_ = true;
            e.verdict = life_.failure();
            return e;
        }
        if (!opening) {
            tick(now, end);
            e.wake_at = after(ticked_, every_);
            e.round = next_round(end);
        }
        // Large batches, instead of a read for each group, because the log writes on the same thread.
        e.read = !reading_ && !read_failed_ && pending_.size() < 2 && read_ < wanted_;
        reading_ = reading_ || e.read;
        PERDURE_COSTLY_ASSERT(check_invariants() == 0);
        return e;
    }

    /// The number of the first invariant that does not hold, or 0.
    int check_invariants() const
    {
        if (life_.is(phase::open) && last_ > read_)
            return 1;
        return !pending_.empty() && pending_.back().positions.last != read_ ? 2 : 0;
    }

private:
    using phase = life_cycle::phase;

    /// The records up to `up_to` have been missing from the backup since that time at most.
    struct note {
        position up_to;
        time_point since;
    };

    position first_sample() const noexcept { return found_.next - found_.samples.size(); }

    /// Whether the pending records should be sent before the next tick.
    bool is_due() const
    {
        return pending_.size() > 1 ||
               (!pending_.empty() &&
                (read_ >= wanted_ || pending_.front().bytes.size() >= part_bytes_));
    }

    void tick(time_point now, position end)
    {
        if (now < after(ticked_, every_))
            return;
        if (end > (missing_.empty() ? last_ : missing_.back().up_to))
            missing_.push_back({end, ticked_});
        ticked_ = now;
        want(end);
    }

    std::optional<backup_round> next_round(position end)
    {
        if (busy_ || !std::exchange(wants_round_, false))
            return std::nullopt;
        if (!pending_.empty() && !outgoing_) {
            if (pending_.front().positions.first <= last_) {
                stop(PERDURE_BROKEN_INVARIANT);
                return std::nullopt;
            }
            outgoing_ = std::make_shared<outgoing_part>(std::move(pending_.front()));
            pending_.pop_front();
        }
        busy_ = true;
        return backup_round{outgoing_, last_, end};
    }

    std::chrono::nanoseconds every_;
    std::size_t part_bytes_;
    life_cycle life_;
    backup_end found_; ///< During the opening.

    std::deque<outgoing_part> pending_;
    std::shared_ptr<outgoing_part> outgoing_; ///< It is sent until the storage has it.
    /// The memory of a part that was sent, because new memory costs the loop milliseconds.
    std::vector<std::byte> spare_;
    std::deque<note> missing_;
    time_point ticked_{};
    position last_ = 0;   ///< The last position that the storage has, or does not need.
    position read_ = 0;   ///< The last position that was read.
    position wanted_ = 0; ///< The last position to read.
    std::uint64_t bytes_ = 0, failures_ = 0;
    error_code cause_{};
    bool reading_ = false, read_failed_ = false;
    bool busy_ = false, wants_round_ = false;
    bool whole_ = false;
};

} // namespace perdure::detail

#endif
