// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_WRITE_COLLECTOR_HPP
#define PERDURE_WAL_DETAIL_WRITE_COLLECTOR_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/fifo.hpp>
#include <perdure/detail/invariant.hpp>
#include <perdure/detail/record_source.hpp>
#include <perdure/wal/detail/format/group_builder.hpp>
#include <perdure/wal/detail/write/completions.hpp>
#include <perdure/wal/detail/write/log_engine.hpp>
#include <perdure/world/detail/explained.hpp>

#include <boost/asio/error.hpp>
#include <boost/system/errc.hpp>

#include <atomic>
#include <mutex>
#include <optional>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Where appends on any thread meet: they copy their records into one group. Then somebody gets the
 * *writer lock*, takes the group, writes it, and gives the writer lock back: the pump on the log's executor, or
 * a thread in a blocking call, which so writes for all others (the leader; they follow).
 *
 * While the pump waits for a file job or a timer, it *offers* the writer lock. A thread in a blocking call
 * then takes it, and finishes the pump's group, because the loop may not run before that call returns.
 *
 * The lock is held for the copy, never for input or output.
 *
 * Invariants (check_invariants):
 *   1. every waiter waits for a position that was given out;
 *   2. no more cuts have ended than began, and blocked appends are in the order of their cuts;
 *   3. the next leader is one of the threads that wait;
 *   4. only the writer lock's holder takes a group, and only after the one before is complete.
 */
class log_collector {
public:
    /// What whoever added something has to do now.
    enum class duty : std::uint8_t {
        none,        ///< The writer lock's holder or the posted pump will see it.
        wake,        ///< Post the pump.
        wake_behind, ///< Post it behind the completions that are under way.
        wake_later,  ///< Nobody awaits the records, so more may gather while completions run.
        lead,        ///< The calling thread has got the writer lock.
    };
    /// Who has to be told when the writer lock was given back.
    struct next_holder {
        thread_waiter* thread = nullptr; ///< Has got the writer lock: wake() it.
        log_collector::duty duty = duty::none;
    };

    log_collector(std::size_t waiting_max, std::size_t record_max,
                  wal_format::checksum_kind checksum)
        : waiting_max_(waiting_max), record_max_(record_max), checksum_(checksum)
    {
    }

    /// Sets next() for a log that accepts no appends yet.
    void expect(position next)
    {
        std::lock_guard lock(mutex_);
        group_.begin(segment_, next);
    }
    /// Appends are accepted from now on.
    void open(wal_format::segment_header const& segment, position next)
    {
        std::lock_guard lock(mutex_);
        collect_for(segment);
        BOOST_ASSERT(group_.empty() && waiters_.empty() && blocked_.empty());
        refusal_ = {};
        group_.begin(segment_, next);
        group_.reserve(reserved());
    }

    // -- adding

    /// Takes records as one indivisible append, or puts the completion into `at_once`. If `waiter`
    /// keeps its handler, the append is complete, and the caller must post that.
    duty append(record_list records, log_waiter& waiter, completion_batch& at_once)
    {
        error_code ec;
        auto const next = append(records, waiter, at_once, ec);
        if (ec)
            at_once.add(std::move(waiter), ec, 0);
        return next;
    }
    /// The same; `ec` says why they are not taken.
    duty append(record_list records, log_waiter& waiter, completion_batch& at_once, error_code& ec)
    {
        if (records.empty()) {
            ec = explained(make_error_code(boost::system::errc::invalid_argument),
                           "an append to a log has no record; give at least one");
            return duty::none;
        }
        std::size_t size = 0;
        std::size_t largest = 0;
        for (auto const r : records) {
            size += wal_format::frame_bytes + wal_format::padded(r.size());
            largest = (std::max)(largest, r.size());
        }
        // The checksum of the common case is made before the lock is taken.
        auto const checksum = wal_format::payload_checksum(checksum_, records.front());
        bool const too_large = largest > record_max_ ||
                               (records.size() > 1 && size > (std::max)(waiting_max_, record_max_));

        std::lock_guard lock(mutex_);
        if (refusal_ || too_large) {
            ec = refusal_ ? refusal_ : refusal_of_size(largest, size);
            return duty::none;
        }
        bool const by_thread = waiter.thread && waiter.how != durability::memory;
        bool const must_wait = !blocked_.empty() || !fits(size);
        if (!must_wait && !gets_its_place(waiter)) {
            ec = errc::position_out_of_range;
            return duty::none;
        }
        if (must_wait) {
            bool const thread_waits = waiter.thread;
            blocked_.push_back(blocked_record(records, size, std::move(waiter), pauses_));
            return next_duty(thread_waits && !paused());
        }
        group_.add_record(records.front(), checksum);
        for (auto const r : records.subspan(1))
            group_.add_record(r);
        // A handler must not overtake those that have waited for room.
        if (waiter.how == durability::memory && (waiter.thread || !memory_only_)) {
            in_memory_ = waiter.at = group_.last();
            if (waiter.thread || waiter.executor)
                at_once.add(std::move(waiter), {}, in_memory_);
        } else {
            enter(std::move(waiter));
        }
        return next_duty(by_thread);
    }

    /// Encodes records straight into the group, as one append without a waiter. Returns nothing,
    /// without effect, if they would have to wait or be refused.
    std::optional<duty> append_in_place(record_source const& records)
    {
        std::size_t size = 0;
        for (std::size_t i = 0; i != records.size(); ++i)
            size += wal_format::frame_bytes + wal_format::padded(records.bytes_of(i));
        std::lock_guard lock(mutex_);
        if (refusal_ || size > record_max_ || !blocked_.empty() || !fits(size))
            return std::nullopt;
        group_.make_room(size); // All or nothing, even without memory.
        bool const is_crc = segment_.checksum == wal_format::checksum_kind::crc32c;
        for (std::size_t i = 0; i != records.size(); ++i) {
            auto const bytes = records.bytes_of(i);
            group_.emplace_record(bytes, [&](std::byte* to) {
                record_writer writer(to, is_crc && is_direct_);
                records.encode(i, writer);
                return is_crc ? writer.checksum()
                              : wal_format::payload_checksum(segment_.checksum, {to, bytes});
            });
        }
        enter(log_waiter());
        return next_duty(false);
    }

    /// Waits for a position that has been given out.
    duty wait(log_waiter&& waiter)
    {
        std::lock_guard lock(mutex_);
        BOOST_ASSERT(waiter.at <= group_.last());
        sync_ = true;
        bool const by_thread = waiter.thread;
        note_thread(waiter);
        waiters_.push_back(std::move(waiter));
        return next_duty(by_thread);
    }

    /// Asks for a seal, synced, even if there is no record.
    duty want_seal()
    {
        std::lock_guard lock(mutex_);
        sync_ = true;
        return next_duty(false);
    }

    // -- the writer lock

    /// The pump runs, as `why` has asked. Whether it has got the writer lock.
    bool begin_pump(duty why)
    {
        std::lock_guard lock(mutex_);
        (why == duty::wake_later ? is_deferred_ : posted_) = false;
        return !std::exchange(held_, true);
    }

    /// Lets a thread that waits, now or later, take the pump's writer lock. Returns the offer's number.
    /// Returns 0 and offers nothing if a handler awaits the group, because only the pump's own work
    /// keeps run() from returning before that handler is called.
    std::uint64_t offer()
    {
        std::lock_guard lock(mutex_);
        BOOST_ASSERT(held_ && !is_offered_);
        if (!in_flight_.all_of([](log_waiter const& w) { return !w.handler; }))
            return 0;
        auto* taker = next_thread();
        if (!taker && in_flight_.has_threads())
            in_flight_.for_each([&](log_waiter const& w) { taker = taker ? taker : w.thread; });
        is_offered_ = taker == nullptr;
        if (taker) {
            taker->lead();
            taker->wake();
        }
        return ++offers_;
    }
    /// Ends an offer. Returns false if a thread has taken it.
    bool reclaim(std::uint64_t offer)
    {
        std::lock_guard lock(mutex_);
        return offer == 0 || (offer == offers_ && std::exchange(is_offered_, false));
    }

    /// Gives the writer lock back.
    next_holder release(bool wake_anyway)
    {
        std::lock_guard lock(mutex_);
        BOOST_ASSERT(held_);
        auto* const next = next_thread();
        first_thread_ = nullptr;
        if (next) {
            next->lead(); // Under the lock: close() may complete it next.
            return {next, duty::none};
        }
        held_ = false;
        if (!wake_anyway && group_.empty() && !sync_)
            return {};
        return {nullptr, post_pump()};
    }

    /// Whether so much was collected that a sync for it need not be shared, and no thread waits to write it.
    bool has_much() const
    {
        std::lock_guard lock(mutex_);
        return group_.size() >= much && next_thread() == nullptr;
    }

    /// Whether appends wait for room, or for the end of a pause.
    bool has_blocked() const
    {
        std::lock_guard lock(mutex_);
        return !blocked_.empty();
    }

    /// Whether as many wait as there were threads in the last group.
    bool others_are_in() const
    {
        std::lock_guard lock(mutex_);
        return waiters_.size() >= last_threads_;
    }

    /** Gives the holder of the writer lock what was collected, and puts what need not wait for the disk
     *  into `at_once`. False if there is nothing to do.
     *
     *  For direct I/O, `offset` is the likely place of `out` in its segment. The next group is then
     *  collected at an address from which it can be written without a copy.
     */
    bool take(group_builder& out, bool& sync, std::optional<std::uint64_t> offset,
              completion_batch& at_once)
    {
        std::lock_guard lock(mutex_);
        BOOST_ASSERT(held_);
        // All that were let in may have been refused. Nobody else comes back for the others.
        while (group_.empty() && admit_some(at_once)) {
        }
        if (group_.empty() && !sync_)
            return false;
        BOOST_ASSERT(in_flight_.empty());
        PERDURE_COSTLY_ASSERT(check_invariants() == 0);
        std::swap(out, group_);
        in_flight_ = std::exchange(waiters_, {});
        first_thread_ = nullptr;
        sync = last_sync_ = std::exchange(sync_, false);
        group_.begin(segment_, out.last() + 1);
        group_.reserve(reserved());
        is_direct_ = offset.has_value();
        if (offset)
            group_.align_with(*offset + out.size() + group_builder::seal_size);
        last_threads_ = std::exchange(threads_, 0);
        if (std::exchange(memory_only_, false))
            in_flight_.for_each([&](log_waiter& w) {
                if (w.how == durability::memory && w.waits()) {
                    in_memory_ = (std::max)(in_memory_, w.at);
                    at_once.add(std::move(w), {}, w.at);
                }
            });
        return true;
    }

    /** Lets appends in that wait for room, some at a time, so that nobody holds the lock for long.
     *  Returns whether there are more. Called by the holder of the writer lock, who comes back to write them,
     *  or as long as there are more.
     */
    bool admit(completion_batch& at_once)
    {
        std::lock_guard lock(mutex_);
        return admit_some(at_once);
    }

    /// Appends from now on wait until it was resumed as often, and get their positions then.
    void pause()
    {
        std::lock_guard lock(mutex_);
        ++pauses_;
    }
    /// Precondition: take() has given everything away. The next record gets `next`, in `segment`; who
    /// waited for that is let in by take().
    void resume(wal_format::segment_header const& segment, position next)
    {
        std::lock_guard lock(mutex_);
        BOOST_ASSERT(held_ && paused());
        BOOST_ASSERT(group_.empty() && next == group_.first());
        collect_for(segment);
        group_.begin(segment_, next);
        ++resumes_;
    }

    /// Who waits for the group that was taken.
    waiter_list take_in_flight()
    {
        std::lock_guard lock(mutex_);
        return std::exchange(in_flight_, {});
    }

    /// A new segment is in use. What was collected for the one before is moved when it is sealed.
    void enter(wal_format::segment_header const& segment)
    {
        std::lock_guard lock(mutex_);
        collect_for(segment);
        if (group_.empty())
            group_.begin(segment_, group_.first());
    }

    // -- failing, closing, cancelling

    /** Forgets what was collected behind a group that could not be written for lack of space, and
     *  that group itself: the next record gets `next` again. False if a caller was told already
     *  that the log has one of these records.
     */
    bool roll_back(position next, completion_batch& at_once)
    {
        std::lock_guard lock(mutex_);
        BOOST_ASSERT(held_ && next <= group_.first());
        if (in_memory_ >= next)
            return false;
        in_flight_.for_each([&](log_waiter& w) { // Also those who wait for what was written before.
            at_once.add(std::move(w), errc::no_space, w.at < next ? w.at : 0);
        });
        in_flight_.clear();
        drop_collected(errc::no_space, next, at_once);
        group_.begin(segment_, next);
        return true;
    }

    /// Takes no more, and tells everybody who waits why. None of their records was written.
    void refuse(error_code const& why, completion_batch& at_once)
    {
        std::lock_guard lock(mutex_);
        refusal_ = why;
        drop_collected(why, group_.first(), at_once);
        group_.begin(segment_, group_.first());
        sync_ = false;
    }

    /// Takes no more, but what was taken is still written.
    void close(error_code const& why, completion_batch& at_once)
    {
        std::lock_guard lock(mutex_);
        refusal_ = why;
        for (auto& b : blocked_)
            at_once.add(std::move(b.waiter), why, 0);
        blocked_.clear();
    }

    /// Ends one wait. What was collected is written all the same.
    void cancel(std::uint64_t id, completion_batch& at_once)
    {
        std::lock_guard lock(mutex_);
        for (auto b = blocked_.begin(); b != blocked_.end(); ++b)
            if (b->waiter.id == id) {
                at_once.add(std::move(b->waiter), asio::error::operation_aborted, 0);
                blocked_.erase(b);
                return;
            }
        for (auto* list : {&waiters_, &in_flight_})
            list->for_each([&](log_waiter& w) {
                if (w.id == id && w.handler)
                    at_once.add(std::move(w), asio::error::operation_aborted, w.at);
            });
    }

    /// Ends the waits for the group that is being written; it may be written.
    void cancel_in_flight(completion_batch& at_once)
    {
        std::lock_guard lock(mutex_);
        at_once.add(std::move(in_flight_), asio::error::operation_aborted);
    }

    /// Lets go of all handlers; they are destroyed by the caller.
    auto abandon()
    {
        std::lock_guard lock(mutex_);
        refusal_ = asio::error::operation_aborted;
        first_thread_ = nullptr;
        return std::tuple(std::exchange(waiters_, {}), std::exchange(in_flight_, {}),
                          blocked_.take_all());
    }

    // -- queries

    /// The position that the next record will get.
    position next() const
    {
        std::lock_guard lock(mutex_);
        return group_.last() + 1;
    }

    std::uint64_t new_id() noexcept { return ++last_id_; }

private:
    // The number of the first invariant that does not hold, 0 if all do. Linear in the group.
    int check_invariants() const
    {
        if (!waiters_.all_of([&](log_waiter const& w) { return w.at <= group_.last(); }))
            return 1;
        if (resumes_ > pauses_ ||
            (!blocked_.empty() && blocked_.front().behind > blocked_.back().behind))
            return 2;
        auto const is_other = [&](log_waiter const& w) { return w.thread != first_thread_; };
        return first_thread_ && waiters_.all_of(is_other) ? 3 : 0;
    }

    // An append that waits for room, with a copy of its records.
    struct blocked_record {
        blocked_record(record_list records, std::size_t framed, log_waiter&& w,
                       std::uint64_t pauses)
            : size(framed), behind(pauses), waiter(std::move(w))
        {
            for (auto const r : records) {
                bytes.insert(bytes.end(), r.begin(), r.end());
                if (records.size() > 1)
                    sizes.push_back(r.size());
            }
        }
        template <class F>
        void for_each(F f) const
        {
            if (sizes.empty())
                return f(std::span(bytes));
            std::size_t at = 0;
            for (auto const n : sizes)
                f(std::span(bytes).subspan(std::exchange(at, at + n), n));
        }

        std::vector<std::byte> bytes;
        std::vector<std::size_t> sizes; // Empty if there is one.
        std::size_t size;               // In the group.
        std::uint64_t behind;           // How many pauses.
        log_waiter waiter;
    };

    // explained() keeps each text for ever, so only the first errors have the exact size.
    error_code refusal_of_size(std::size_t largest, std::size_t framed)
    {
        bool const is_record = largest > record_max_;
        std::string text = is_record ? "a record" : "a group of records with its frames";
        if (exact_refusals_ != 0) {
            --exact_refusals_;
            text += " of " + std::to_string(is_record ? largest : framed) + " bytes";
        }
        bool const is_record_max = is_record || record_max_ >= waiting_max_;
        text += is_record_max ? " exceeds wal_options::record_bytes_max, which is "
                              : " exceeds wal_options::waiting_bytes_max, which is ";
        text += std::to_string(is_record_max ? record_max_ : waiting_max_);
        return explained(errc::record_too_large, std::move(text));
    }

    // After an opening on a full disk, `segment` is an old one, perhaps with another kind of checksum.
    // The records will go to a new one.
    void collect_for(wal_format::segment_header const& segment)
    {
        segment_ = segment;
        segment_.checksum = checksum_;
    }

    // The memory of what may wait, taken at once and used as needed: a buffer that grows is copied,
    // and that takes milliseconds.
    std::size_t reserved() const noexcept
    {
        return std::min<std::size_t>(waiting_max_, 16u << 20) + 8192;
    }

    static constexpr std::size_t admit_bytes = 32 * 1024, little = 64 * 1024, much = 1 << 20;

    // A group takes what may wait, but one append always.
    bool fits(std::size_t size) const noexcept { return !paused() && has_room(size); }
    bool has_room(std::size_t size) const noexcept
    {
        return group_.empty() || group_.size() + size <= waiting_max_;
    }
    bool paused() const noexcept { return pauses_ != resumes_; }
    // Whether the first that waits needs nothing but room.
    bool may_enter() const noexcept
    {
        return !blocked_.empty() && blocked_.front().behind <= resumes_;
    }

    // Who gets the writer lock before the pump does; null if no thread waits.
    thread_waiter* next_thread() const noexcept
    {
        if (first_thread_ || !may_enter())
            return first_thread_;
        return blocked_.front().waiter.thread;
    }

    /// Whether the next position is the one that was asked for, if any was.
    bool gets_its_place(log_waiter const& w) const noexcept
    {
        return w.at == 0 || w.at == group_.last() + 1;
    }

    void enter(log_waiter&& waiter)
    {
        sync_ = sync_ || waiter.how == durability::disk;
        if (!waiter.waits())
            return; // The log's listener is told.
        BOOST_ASSERT(!group_.empty());
        waiter.at = group_.last();
        memory_only_ = memory_only_ || waiter.how == durability::memory;
        note_thread(waiter);
        waiters_.push_back(std::move(waiter));
    }

    void note_thread(log_waiter const& waiter)
    {
        if (!waiter.thread)
            return;
        ++threads_;
        if (!first_thread_)
            first_thread_ = waiter.thread;
    }

    bool admit_some(completion_batch& at_once)
    {
        for (std::size_t bytes = 0; may_enter() && has_room(blocked_.front().size);) {
            if (bytes >= admit_bytes)
                return true;
            blocked_record& b = blocked_.front();
            bytes += b.size;
            if (gets_its_place(b.waiter)) {
                b.for_each([&](std::span<std::byte const> r) { group_.add_record(r); });
                enter(std::move(b.waiter));
            } else {
                at_once.add(std::move(b.waiter), errc::position_out_of_range, 0);
            }
            blocked_.pop_front();
        }
        return false;
    }

    duty next_duty(bool by_thread)
    {
        if (held_)
            return by_thread && std::exchange(is_offered_, false) ? duty::lead : duty::none;
        if (by_thread) {
            held_ = true;
            first_thread_ = nullptr;
            return duty::lead;
        }
        return post_pump();
    }

    // A sync is dear, so whoever is resumed by the last one should share the next. A write is not, and
    // goes on beside the completions.
    duty post_pump()
    {
        if (posted_)
            return duty::none;
        if (!sync_ && waiters_.empty() && blocked_.empty() && !group_.empty() && group_.size() < little)
            return std::exchange(is_deferred_, true) ? duty::none : duty::wake_later;
        posted_ = true;
        return sync_ || last_sync_ ? duty::wake_behind : duty::wake;
    }

    // The records from `unwritten` on are not written.
    void drop_collected(error_code const& why, position unwritten, completion_batch& at_once)
    {
        first_thread_ = nullptr;
        threads_ = 0;
        waiters_.for_each([&](log_waiter& w) { // Also those who wait for what was written before.
            at_once.add(std::move(w), why, w.at < unwritten ? w.at : 0);
        });
        for (auto& b : blocked_)
            at_once.add(std::move(b.waiter), why, 0);
        waiters_.clear();
        blocked_.clear();
    }

    std::size_t waiting_max_;
    std::size_t record_max_;
    wal_format::checksum_kind checksum_;

    mutable std::mutex mutex_;
    wal_format::segment_header segment_;
    error_code refusal_ = errc::closed;
    group_builder group_;
    waiter_list waiters_; // Of what is collected.
    waiter_list in_flight_;  // Of what was taken.
    fifo<blocked_record> blocked_;
    thread_waiter* first_thread_ = nullptr; // In waiters_; the next leader.
    std::size_t threads_ = 0;               // In waiters_.
    std::size_t last_threads_ = 0;          // In the group that was taken last.
    position in_memory_ = 0; // The last position that a caller was promised only in memory.
    int exact_refusals_ = 8;
    std::atomic<std::uint64_t> last_id_{0};
    bool memory_only_ = false; // Somebody in waiters_ does not wait for a write.
    bool sync_ = false;
    bool last_sync_ = false; // Of the group that was taken last.
    bool is_direct_ = false; // The group will probably be written with direct I/O.
    std::uint64_t pauses_ = 0;
    std::uint64_t resumes_ = 0;
    std::uint64_t offers_ = 0;
    bool is_offered_ = false; // The last offer is open.
    bool held_ = false;   // Somebody has the writer lock.
    bool posted_ = false; // The pump was posted, and has not run yet.
    bool is_deferred_ = false; // The same with wake_later, which must not delay a waiter.
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
