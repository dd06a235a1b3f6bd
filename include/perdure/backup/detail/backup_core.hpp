// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BACKUP_DETAIL_BACKUP_CORE_HPP
#define PERDURE_BACKUP_DETAIL_BACKUP_CORE_HPP

#include <perdure/backup/backup_options.hpp>
#include <perdure/backup/detail/backup_part.hpp>
#include <perdure/backup/detail/commit_times.hpp>
#include <perdure/backup/detail/lease_watch.hpp>
#include <perdure/backup/restore_options.hpp>
#include <perdure/bytes/codec.hpp>
#include <perdure/bytes/crc32c.hpp>
#include <perdure/detail/invariant.hpp>
#include <perdure/detail/life_cycle.hpp>
#include <perdure/durable/detail/directory/recoverable.hpp>
#include <perdure/error.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

/// The end of a backup, as an opening finds it.
struct backup_end {
    position next = 1;         ///< The position after its last part or snapshot.
    std::uint64_t unix_ms = 0; ///< About when its last records were committed. 0: unknown.
    /// The checksums of its last records, if no marks prove that the log has the same ones.
    std::vector<std::uint32_t> samples{};
    position first_sample = 1; ///< `next` if there are none.
};

/// Records on their way to the storage.
struct outgoing_part {
    std::vector<std::byte> bytes; ///< Room for the header, and the groups.
    position_range positions;
    std::uint32_t groups = 0;
    backup_format::group last_group{};
    std::size_t last_group_at = 0;
    bool is_finished = false; ///< An attempt has added the header and the checksum.

    void add(std::span<std::byte const> record, std::uint64_t unix_ms, bool is_undated)
    {
        if (last_group.count == 0 || last_group.unix_ms != unix_ms) {
            if (is_undated) // Such records come first, so none joins a group without this mark.
                begin_group(unix_ms);
            begin_group(unix_ms);
        }
        byte_writer(bytes).sized_bytes(record);
        store_little(bytes.data() + last_group_at, ++last_group.count);
        ++positions.last;
    }
    void begin_group(std::uint64_t unix_ms)
    {
        ++groups;
        last_group = {0, unix_ms};
        last_group_at = bytes.size();
        byte_writer out(bytes);
        out.u32(0);
        out.u64(unix_ms);
    }
};

/// One visit to the storage: it stores a part, if there is one, and takes one step of other work.
struct backup_round {
    std::shared_ptr<outgoing_part> part;
    position last = 0;   ///< The last record before that part, whether it was sent or skipped.
    bool renews = false; ///< The lease needs a change of the storage, even if there is no work.

    struct result {
        bool sent = false;             ///< The storage has the part.
        bool more = false;             ///< The next round has work even without a part.
        restorable_range restorable{}; ///< It ends with the state that a restore gives now.
        bool lacks_snapshot = false; ///< Only a new snapshot lets a restore reach the last record.
        bool distrusts = false;      ///< The next snapshot must share no chunks.
        bool is_unfenced = false;    ///< See backup_storage.
        bool was_emptied = false;    ///< See backup_storage.
        bool has_renewed = false;    ///< The storage has changed, which renews a lease.
        std::uint64_t bytes = 0, shortened = 0;
        std::optional<std::set<std::uint32_t>> needed_keys{}; ///< See backup_status.
        error_code trouble{}; ///< A fault that has not stopped the records.
    };
};

/* Decides when a backup reads the log, when it sends, and what it may confirm.
 *
 *     opening:  inspect the storage -> compare its last records with the log -> claim it, or release it
 *     open:     read -> pending_ -> outgoing_ -> the storage has it, and the log may trim it
 *
 * Invariants:
 *   1. the storage has only records that were read;
 *   2. so have the pending parts;
 *   3. each part begins after those in the storage (checked in every build);
 *   4. one read and one job run at a time, and beside them only renewals;
 *   5. the storage is claimed only after all checks, so a refused opening changes nothing.
 */
class backup_core {
public:
    struct effects {
        bool read = false;  ///< Read the log's next records.
        bool claim = false; ///< The opening has passed all checks, so claim the storage.
        bool renew = false; ///< A round takes long, so renew the lease beside it.
        std::optional<backup_round> round{};
        std::optional<time_point> wake_at{};
    };

    explicit backup_core(backup_options const& o) : every_(o.every), part_bytes_(o.part_bytes) {}

    life_cycle const& life() const noexcept { return life_; }
    /// The log must keep the records from here on.
    position first_needed() const noexcept { return last_ + 1; }
    /// The position after the last one that was read.
    position next_read() const noexcept { return read_ + 1; }
    /// Whether a round has found out what can be restored.
    bool knows_storage() const noexcept { return knows_storage_; }
    /// Whether a state can be restored that has the record at this position.
    bool has(position at) const noexcept
    {
        return knows_storage_ && at <= status_.last && (status_.last != 0 || last_ == 0);
    }
    /// Without the age.
    backup_status const& status() const noexcept { return status_; }

    // -- inputs

    /// Unless this fails, the caller inspects the storage.
    [[nodiscard]] error_code open() noexcept
    {
        auto const refused = life_.begin_opening();
        busy_ = busy_ || !refused;
        return refused;
    }

    /// The caller then reads the log from next_read() on.
    void on_inspected(backup_end found, log_extent log)
    {
        busy_ = false;
        found_ = std::move(found);
        last_ = (std::max)(found_.next, log.first) - 1;
        read_ = (std::max)(found_.first_sample, log.first) - 1;
        wanted_ = last_;
    }

    void on_claimed(bool has_lease)
    {
        renew_at_ = has_lease ? (time_point::min)() : (time_point::max)();
        busy_ = false;
        found_ = {};
        life_.opened();
    }

    void read_to(position at) noexcept { wanted_ = (std::max)(wanted_, at); }
    /// A caller waits for this position.
    void want(position at) noexcept
    {
        read_to(at);
        wants_round_ = true;
        read_failed_ = false;
    }

    void on_record(position at, std::span<std::byte const> record, commit_times const& times)
    {
        read_ = at;
        if (at <= last_) {
            if (auto const i = static_cast<std::size_t>(at - found_.first_sample);
                i < found_.samples.size() && found_.samples[i] != crc32c(record))
                stop(errc::wrong_log);
            return;
        }
        // Positions that a recovery has given up are in no part.
        if (pending_.empty() || pending_.back().positions.last + 1 != at ||
            pending_.back().bytes.size() >= part_bytes_) {
            pending_.push_back({std::exchange(spare_, {}), {at, at - 1}});
            pending_.back().bytes.resize(backup_format::header_bytes);
        }
        if (at > run_.last)
            run_ = times.of(at);
        pending_.back().add(record, run_.unix_ms, times.is_undated(at));
    }

    /// A read has found that the log cannot give the records before `next`.
    void on_skipped(position next)
    {
        on_read(errc::log_truncated);
        read_ = (std::max)(read_, next - 1);
        want(read_);
    }

    /// A read has passed its records to on_record(), or has failed for now.
    void on_read(error_code const& ec)
    {
        BOOST_ASSERT(reading_);
        reading_ = false;
        unread_ = ec == errc::log_truncated ? error_code() : ec;
        if (!ec) {
            wants_round_ = wants_round_ || (!busy_ && is_due());
        } else if (life_.is(phase::opening)) {
            stop(ec);
        } else {
            read_failed_ = true;
            status_.cause = ec;
            ++status_.failures;
        }
    }

    void on_round(error_code const& ec, backup_round::result const& r)
    {
        BOOST_ASSERT(busy_);
        BOOST_ASSERT(!r.sent || outgoing_);
        busy_ = false;
        knows_storage_ = true;
        status_.cause = ec ? ec : r.trouble ? r.trouble : unread_;
        status_.failures += ec || r.trouble ? 1U : 0U;
        status_.first = r.restorable.first;
        status_.first_unix_ms = r.restorable.first_unix_ms;
        status_.last = r.restorable.last;
        status_.bytes = r.bytes;
        status_.needed_keys = r.needed_keys;
        status_.shortened = r.shortened;
        if (r.has_renewed && renew_at_ != (time_point::max)()) {
            renew_at_ = after(round_began_, backup_lease::renewed_every);
            must_renew_ = false;
        }
        if (r.sent) {
            last_ = outgoing_->positions.last;
            spare_ = std::move(outgoing_->bytes);
            spare_.clear();
            outgoing_.reset();
        }
        // After an error, the next tick tries again.
        wants_round_ = !ec && (wants_round_ || r.more || is_due() || has_only_skipped());
    }

    /// The backup cannot continue.
    void stop(error_code const& why) noexcept { life_.fail(why); }

    /// @param end  the last record that the storage should get
    effects step(time_point now, position end)
    {
        effects e;
        bool const opening = life_.is(phase::opening);
        if (opening ? busy_ : !life_.is(phase::open))
            return e;
        if (opening && (life_.failure() || read_ >= last_)) {
            busy_ = true;
            e.claim = !life_.failure();
            return e;
        }
        if (!opening) {
            tick(now, end);
            e.renew = keep_lease(now);
            e.wake_at = next_tick();
            e.round = next_round();
            if (e.round)
                round_began_ = now;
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
        return !pending_.empty() && pending_.back().positions.last > read_ ? 2 : 0;
    }

private:
    using phase = life_cycle::phase;

    bool has_only_skipped() const { return !outgoing_ && pending_.empty() && read_ > last_; }

    /// A long interval does not delay the repetition of a failed attempt.
    time_point next_tick() const
    {
        constexpr std::chrono::nanoseconds retry = std::chrono::seconds(10);
        return after(ticked_.value_or(time_point()),
                     status_.cause ? (std::min)(every_, retry) : every_);
    }

    /// Whether the pending records should be sent before the next tick.
    bool is_due() const
    {
        return pending_.size() > 1 ||
               (!pending_.empty() &&
                (read_ >= wanted_ || pending_.front().bytes.size() >= part_bytes_));
    }

    void tick(time_point now, position end)
    {
        if (ticked_ && now < next_tick())
            return;
        ticked_ = now;
        want(end);
    }

    /// Returns whether the lease must be renewed beside the round. The caller steps every second.
    bool keep_lease(time_point now)
    {
        constexpr std::chrono::seconds long_round(5), retry(10);
        if (now < renew_at_ || (busy_ && now - round_began_ < long_round))
            return false;
        renew_at_ = after(now, retry);
        must_renew_ = wants_round_ = true;
        return busy_;
    }

    std::optional<backup_round> next_round()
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
        if (outgoing_)
            last_ = outgoing_->positions.first - 1;
        else if (has_only_skipped())
            last_ = read_;
        busy_ = true;
        return backup_round{outgoing_, last_, must_renew_};
    }

    std::chrono::nanoseconds every_;
    std::size_t part_bytes_;
    life_cycle life_;
    backup_end found_; ///< During the opening.

    std::deque<outgoing_part> pending_;
    std::shared_ptr<outgoing_part> outgoing_; ///< It is sent until the storage has it.
    /// The memory of a part that was sent, because new memory costs the loop milliseconds.
    std::vector<std::byte> spare_;
    commit_times::run run_; ///< Of the last record that was read.
    std::optional<time_point> ticked_;
    time_point round_began_{};
    time_point renew_at_ = (time_point::max)(); ///< It stays so without a lease.
    bool must_renew_ = false;
    position last_ = 0;   ///< The last position that the storage has, or does not need.
    position read_ = 0;   ///< The last position that was read.
    position wanted_ = 0; ///< The last position to read.
    backup_status status_;
    error_code unread_; ///< Why the last read has failed.
    bool reading_ = false, read_failed_ = false;
    bool busy_ = false, wants_round_ = false;
    bool knows_storage_ = false;
};

} // namespace perdure::detail

#endif
