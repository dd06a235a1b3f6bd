// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BACKUP_DETAIL_BACKUP_CORE_HPP
#define PERDURE_BACKUP_DETAIL_BACKUP_CORE_HPP

#include <perdure/backup/backup_options.hpp>
#include <perdure/backup/detail/backup_part.hpp>
#include <perdure/backup/detail/commit_times.hpp>
#include <perdure/backup/detail/lease_watch.hpp>
#include <perdure/backup/detail/outgoing_part.hpp>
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
    std::uint32_t history = 1;
    outgoing_part journaled{}; ///< The records from `next` on that only a node's journal has,
    std::vector<std::uint32_t> journaled_samples{}; ///< and their checksums.
};

/// One visit to the storage: it stores a part, if there is one, and takes one step of other work.
struct backup_round {
    std::shared_ptr<outgoing_part> part;
    position last = 0;   ///< The last record before that part, whether it was sent or skipped.
    bool renews = false; ///< The lease needs a change of the storage, even if there is no work.
    bool has_journal = false; ///< See backup_manifest.

    struct result {
        bool sent = false;             ///< The storage has the part.
        bool more = false;             ///< The next round has work even without a part.
        restorable_range restorable{}; ///< It ends with the state that a restore gives now.
        bool lacks_snapshot = false; ///< Only a new snapshot lets a restore reach the last record.
        bool awaits_records = false; ///< A snapshot cannot be sent before them.
        bool distrusts = false;      ///< The next snapshot must share no chunks.
        bool is_unfenced = false;    ///< See backup_storage.
        bool was_emptied = false;    ///< See backup_storage.
        bool has_renewed = false;    ///< The storage has changed, which renews a lease.
        bool has_journal = false;    ///< The stored manifest says so.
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
 * A shard's backup may hold its pending part for minutes, while its node's journal gets copies of the
 * new records: see backup_tail.hpp. It sends the part once that is full, or somebody wants it.
 *
 * Invariants:
 *   1. the storage has only records that were read;
 *   2. so have the pending parts;
 *   3. each part begins after those in the storage (checked in every build);
 *   4. one read and one job run at a time, and beside them only renewals;
 *   5. the storage is claimed only after all checks, so a refused opening changes nothing;
 *   6. a part is held only if it continues a state that the storage alone can restore;
 *   7. and only after the storage's manifest has warned restores of the journal.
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

    /// The last record that a restore reaches without a journal.
    position stored() const noexcept { return stored_.last; }
    std::uint32_t history() const noexcept { return stored_.history; }
    /// The part that waits for no tick. Null if there is none.
    outgoing_part* held() { return is_holding() ? &pending_.front() : nullptr; }

    // -- inputs

    /// Whether a journal takes the new records.
    void allow_holding(bool allows) noexcept
    {
        wants_round_ = wants_round_ || (allows && !may_hold_ && !has_journal_);
        may_hold_ = allows;
    }
    /// The journal has these records.
    void on_journaled(position_range records)
    {
        journaled_ = records;
        update_last();
    }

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
        known_ = last_;
        if (auto const records = found_.journaled.positions; !records.empty()) {
            last_ = records.first - 1;
            known_ = (std::max)(known_, records.last);
        }
        wanted_ = known_;
        send_to_ = log.next - 1; // An earlier leader's journal must keep them until then.
    }

    void on_claimed(bool has_lease)
    {
        renew_at_ = has_lease ? (time_point::min)() : (time_point::max)();
        busy_ = false;
        if (!found_.journaled.positions.empty())
            pending_.push_front(std::move(found_.journaled));
        found_ = {};
        life_.opened();
    }

    void read_to(position at) noexcept { wanted_ = (std::max)(wanted_, at); }
    /// A caller waits for this position.
    void want(position at) noexcept
    {
        send_to_ = (std::max)(send_to_, at);
        want_round(at);
    }

    void on_record(position at, std::span<std::byte const> record, commit_times const& times)
    {
        read_ = at;
        if (at <= (std::max)(last_, known_)) {
            auto const differs = [&](auto const& samples, position first) {
                auto const i = static_cast<std::size_t>(at - first);
                return i < samples.size() && samples[i] != crc32c(record);
            };
            if (differs(found_.samples, found_.first_sample) ||
                differs(found_.journaled_samples, found_.next))
                stop(errc::wrong_log);
            return;
        }
        // Positions that a recovery has given up are in no part.
        if (pending_.empty() || pending_.back().positions.last + 1 != at ||
            pending_.back().bytes.size() >= part_bytes_)
            pending_.push_back(outgoing_part::from(at, std::exchange(spare_, {})));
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
        stored_ = r.restorable;
        has_journal_ = has_journal_ || r.has_journal;
        update_last();
        if (r.awaits_records)
            send_to_ = (std::max)(send_to_, wanted_);
        status_.bytes = r.bytes;
        status_.needed_keys = r.needed_keys;
        status_.shortened = r.shortened;
        if (r.has_renewed && renew_at_ != (time_point::max)()) {
            renew_at_ = after(round_began_, backup_lease::renewed_every);
            must_renew_ = false;
        }
        if (r.sent) {
            last_ = outgoing_->positions.last;
            if (!may_hold_) // Otherwise each shard would keep the memory of its largest part.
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
        if (opening && (life_.failure() || read_ >= known_)) {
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

    bool is_holding() const
    {
        return may_hold_ && has_journal_ && last_ >= send_to_ && last_ != 0 &&
               stored_.last == last_ && !outgoing_ && pending_.size() == 1 &&
               pending_.front().positions.first == last_ + 1 &&
               pending_.front().bytes.size() < part_bytes_;
    }

    void update_last()
    {
        bool const continues = stored_.last != 0 && stored_.last + 1 >= journaled_.first;
        status_.last = (std::max)(stored_.last, continues ? journaled_.last : 0);
    }

    void want_round(position at) noexcept
    {
        read_to(at);
        wants_round_ = true;
        read_failed_ = false;
    }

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
               (!pending_.empty() && !is_holding() &&
                (read_ >= wanted_ || pending_.front().bytes.size() >= part_bytes_));
    }

    void tick(time_point now, position end)
    {
        if (ticked_ && now < next_tick())
            return;
        ticked_ = now;
        want_round(end);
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
        if (!pending_.empty() && !outgoing_ && !is_holding()) {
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
        return backup_round{outgoing_, last_, must_renew_, may_hold_};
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
    position last_ = 0;    ///< The last position that the storage has, or does not need.
    position read_ = 0;    ///< The last position that was read.
    position wanted_ = 0;  ///< The last position to read.
    position known_ = 0;   ///< The opening compares the records up to here, and does not add them.
    position send_to_ = 0; ///< No part is held until the storage has this record.
    restorable_range stored_;
    position_range journaled_{1, 0};
    bool may_hold_ = false;
    bool has_journal_ = false; ///< As in the stored manifest.
    backup_status status_;
    error_code unread_; ///< Why the last read has failed.
    bool reading_ = false, read_failed_ = false;
    bool busy_ = false, wants_round_ = false;
    bool knows_storage_ = false;
};

} // namespace perdure::detail

#endif
