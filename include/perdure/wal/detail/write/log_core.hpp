// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_WRITE_LOG_CORE_HPP
#define PERDURE_WAL_DETAIL_WRITE_LOG_CORE_HPP

#include <perdure/detail/fifo.hpp>
#include <perdure/detail/invariant.hpp>
#include <perdure/detail/latency_histogram.hpp>
#include <perdure/detail/life_cycle.hpp>
#include <perdure/detail/shortage.hpp>
#include <perdure/error.hpp>
#include <perdure/time.hpp>
#include <perdure/wal/detail/format/chain.hpp>
#include <perdure/wal/detail/recover/disk_plans.hpp>
#include <perdure/wal/detail/write/consumer_holds.hpp>
#include <perdure/wal/detail/write/log_keeping.hpp>
#include <perdure/wal/detail/write/log_writing.hpp>
#include <perdure/wal/detail/write/space_core.hpp>
#include <perdure/wal/event.hpp>
#include <perdure/wal/options.hpp>
#include <perdure/wal/position.hpp>
#include <perdure/wal/retention.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/** Decides the next step for a log. The writer asks for a plan, runs it, and reports the result:
 *
 *      plan()         --> a job --> written()    the records that were collected
 *      plan_cut()     --> a job --> cut()        } when nothing is collected:
 *      plan_closing() --> a job --> closed()     } see next()
 *
 *  No input or output, clock, lock, thread or handler.
 *
 * Invariants:
 *   1. one job is under way at a time, and none begins once the log has failed or is closed;
 *   2. a group is acknowledged only if it follows the end, and was synced if that was asked for;
 *   3. a segment is removed only once a seal or the lock file durably has a front after it, and
 *      only if no trim or hold wants it;
 *   4. a cut gives no position out again.
 */
class log_core {
public:
    using status = life_cycle::phase;

    explicit log_core(wal_options const& options)
        : options_(&options), writing_(options), space_(options)
    {
    }

    // -- queries

    log_writing const& writing() const noexcept { return writing_; }
    log_keeping const& keeping() const noexcept { return keeping_; }
    space_core const& space() const noexcept { return space_; }
    space_core& space() noexcept { return space_; }
    /// Of the groups that were synced, from plan() to written().
    latency_histogram const& sync_times() const noexcept { return sync_times_; }
    bool is(status s) const noexcept { return life_.is(s); }
    /// Whether the log was opened and is not closing. It may have failed.
    bool is_open() const noexcept { return is(status::open) || is(status::failed); }
    /// Whether the opening has read the log, and waits for begin_writing().
    bool is_between_steps() const noexcept { return is(status::opening) && between_steps_; }
    /// Why nothing can be written any more; no error if it can.
    error_code const& failure() const noexcept { return life_.failure(); }
    /// Whether groups are written.
    bool writes() const noexcept { return !is(status::closed) && !failure(); }
    /// Whether a job is under way.
    bool is_working() const noexcept { return working_; }
    /// The system's error that caused failure().
    error_code const& cause() const noexcept { return cause_; }
    /// Whether an opening on a full disk has left recovered records that only a write makes durable.
    bool has_unsynced_recovery() const
    {
        return !writing_.is_begun() && writing_.durable() < writing_.written() && !refusal();
    }
    /// The error with which requests are refused; no error if the log is open.
    error_code refusal() const { return failure() ? failure() : life_.refusal(); }
    /// The same for reading from `from` on; `next` is the position after the last one that was given out.
    error_code refusal_to_read(position from, position next) const
    {
        if (!is_open() && !is_between_steps())
            return errc::closed;
        return from < keeping_.first() || from > next ? errc::position_out_of_range : error_code();
    }

    // -- opening and closing

    /// Returns why the call is refused.
    error_code begin_opening() { return life_.begin_opening(); }
    /// The first of two steps has succeeded.
    void read(opened_log const& log)
    {
        BOOST_ASSERT(is(status::opening) && !between_steps_);
        between_steps_ = true;
        writing_.read(log);
        keeping_.open(log.front);
    }
    /// Begins the second step. Returns why the call is refused.
    error_code begin_writing()
    {
        if (!is_between_steps())
            return is_open() || is(status::opening) ? errc::already_open : errc::closed;
        between_steps_ = false;
        return {};
    }
    void not_opened(bool may_repeat) { life_.not_opened(may_repeat); }
    /// The log is closing afterwards if a close has waited.
    void opened(opened_log& log, time_point now)
    {
        if (options_->read_only)
            life_.fail(errc::read_only);
        life_.opened();
        ended_ = now;
        writing_.open(log);
        keeping_.open(log.front);
        sealed_front_ = log.front;
        if (!options_->read_only && !writing_.is_begun()) {
            space_.lack(log.shortage, log.lacks);
            add_shortage_event();
        }
    }
    /// Refuses new records. Those already collected are still written. Returns why the call is
    /// refused.
    error_code begin_closing() { return life_.begin_closing(); }
    /// Returns the footer that marks a clean close, so the next opening has nothing to recover.
    /// Returns nothing if the active segment, if any, was begun on a full disk, because a footer
    /// must not follow an empty segment.
    std::optional<footer_bytes> plan_closing(time_point now, std::uint64_t now_ms)
    {
        BOOST_ASSERT(is(status::closing) && !failure() && !working_);
        if (!writing_.is_linked() || !writing_.is_begun())
            return std::nullopt;
        begin_work(now);
        return writing_.footer(0, front_to_seal(), now_ms);
    }
    void closed()
    {
        working_ = false;
        life_.closed();
    }

    // -- writing

    enum class task : std::uint8_t { none, cut, close };
    /// The writer's next task when it has no records to write. `cuts`: whether a cut was requested.
    task next(bool cuts) const noexcept
    {
        if (!writes())
            return task::none;
        if (cuts)
            return task::cut;
        return is(status::closing) ? task::close : task::none;
    }

    group_in_flight& in_flight() noexcept { return writing_.in_flight(); }
    /// Plans the bytes to write for the group in flight, and their place.
    group_plan plan(time_point now, std::uint64_t now_ms)
    {
        BOOST_ASSERT(writes());
        begin_work(now);
        auto const front = front_to_seal();
        auto job = writing_.is_begun() ? writing_.plan(front, now_ms, ends_segment(now, now_ms))
                                       : writing_.plan_beginning(front, now_ms);
        // Zeros ahead double the bytes that are written, which only a run of commits repays.
        bool const follows_commit = job.sync && now - ended_ < std::chrono::milliseconds(10);
        commits_in_a_row_ = follows_commit ? commits_in_a_row_ + 1 : 0;
        job.is_in_a_run = commits_in_a_row_ >= 8;
        job.notes_sync = !notes_rarely_;
        if (job.next)
            job.share = space_.share(writing_.chain(), job.group.size());
        // The check would add a tenth to a write without a sync.
        job.checks_name = in_flight().records != 0 && (job.sync || now >= next_name_check_);
        if (job.checks_name)
            next_name_check_ = now + std::chrono::milliseconds(1);
        if (job.begins || in_flight().records == 0)
            job.trimmed = first_segments(removable_without_seal());
        job.is_idle_seal =
            (std::exchange(is_idle_, false) || replaces_idle_seal()) && in_flight().records == 0;
        return job;
    }

    /// See log_engine::note_rarely.
    void note_rarely() noexcept { notes_rarely_ = true; }
    /// The likely place of the next group in its segment, if the log uses direct I/O.
    std::optional<std::uint64_t> direct_offset() const
    {
        if (!options_->direct_io.value_or(false) || writing_.chain().empty())
            return std::nullopt;
        return writing_.active().used_bytes;
    }
    /// Whether a group waits for space, or for the seal ahead of it.
    bool has_unfinished_group() const noexcept { return space_.is_waiting() || behind_seal_; }

    /// The result of writing a group.
    enum class outcome : std::uint8_t {
        written,
        again,    ///< The segment or the seal that the group needed is there: plan() it.
        no_space, ///< Nothing of it was written: call answer_shortage().
        failed,   ///< An unknown part of it was written.
        dropped,  ///< The log was closed meanwhile, and nobody waits.
    };
    outcome written(write_result& r, time_point now)
    {
        BOOST_ASSERT(working_ || is(status::closed));
        bool const is_closed = is(status::closed);
        if (r.outcome == job_outcome::begun && !is_closed) {
            in_flight().group = std::move(r.group);
            writing_.begin(std::move(r.chain));
            return outcome::again;
        }
        end_work(now);
        writing_.take_back(r);
        if (r.rotated)
            writing_.enter_next();
        if (r.shortage.removal)
            writing_.drop_front(static_cast<std::ptrdiff_t>(removable_without_seal()));
        if (r.outcome == job_outcome::short_of_space && !is_closed && !cause_)
            return outcome::no_space;
        if (r.outcome != job_outcome::written || !may_acknowledge(r.synced)) {
            space_.end_group();
            return is_closed ? outcome::dropped : outcome::failed;
        }
        writing_.accept(r.synced);
        rate_.add(in_flight().size, now);
        space_.written(in_flight().records != 0);
        if (r.synced)
            sync_times_.add(now - began_);
        if (writes() && resume_group_behind_seal())
            return outcome::again;
        space_.end_group();
        return outcome::written;
    }

    /// After `shrink`, call shrink_next(). After `refuse` or `wait`, call not_written().
    space_answer answer_shortage(write_result const& r, time_point now, std::uint64_t now_ms)
    {
        BOOST_ASSERT(r.outcome == job_outcome::short_of_space && !working_);
        bool const was_seal = resume_group_behind_seal();
        if (r.shortage.lacks_next) // The full segment counts towards the retention now.
            retain(now_ms);
        auto& taken = in_flight();
        auto const answer =
            space_.answer({.has_freed = r.shortage.removal || taken.front != keeping_.front(),
                           .lacks_next = r.shortage.lacks_next,
                           .next_bytes = writing_.next_header().allocated_bytes,
                           .next_max = r.shortage.next_max,
                           .segments = writing_.chain().size(),
                           .ends_early = taken.ends_early && !r.rotated,
                           .seal_may_free = !was_seal && has_trimmed() && writing_.is_begun() &&
                                            taken.group.records() != 0,
                           .may_count = r.shortage.may_count},
                          now);
        if (answer == space_answer::seal_first) {
            behind_seal_ = std::exchange(taken.group, {});
            taken.group.begin(writing_.active().header, behind_seal_->first());
            taken.sync = true;
        }
        return answer;
    }
    void shrink_next(std::uint64_t salt, std::uint64_t now_ms)
    {
        writing_.shrink_next(space_.smaller_size(), salt, now_ms);
    }
    void not_written(space_answer answer, error_code const& cause)
    {
        if (space_.not_written(answer, cause, in_flight().wants, in_flight().records != 0))
            add_shortage_event();
    }
    /// A failed write or sync is final: the system may have dropped the bytes and report success next.
    void fail(error_code const& cause)
    {
        life_.fail(errc::log_failed);
        space_.end_group();
        if (!cause_) // Else a check of may_acknowledge() has failed.
            cause_ = cause;
        add_event(wal_event_kind::failed, cause_);
    }

    /// Names the segment that follows the one in use, to be made beforehand.
    wal_format::segment_header const& name_next(std::uint64_t salt, std::uint64_t now_ms)
    {
        writing_.name_next(keeping_.front(), rate_.is_busy(), salt, now_ms, space_.segment_max());
        return writing_.next_header();
    }
    /// Whether trims have left so few records that name_next() should replace the next segment.
    bool wants_smaller_next() const { return !refusal() && is_oversized(writing_.next_header()); }

    // -- waiting

    /// The immediate result for a caller that waits until `at` is on disk; nothing if it has yet to
    /// be synced.
    std::optional<error_code> answer(position at, position next) const
    {
        if (at == 0 ||
            at > writing_.durable()) { // Durable records stay durable, even in a failed log.
            if (auto const ec = refusal())
                return ec;
            if (at >= next)
                return errc::position_out_of_range;
        }
        return at <= writing_.durable() ? std::optional(error_code()) : std::nullopt;
    }
    /// The immediate result for a reader that has seen all records up to `known` and this many
    /// cuts; nothing if it must wait.
    std::optional<error_code> news(position known, std::size_t cuts) const
    {
        // Readers get all durable records before they get an error.
        if (writing_.durable() > known || keeping_.cuts() != cuts)
            return error_code();
        if (failure())
            return failure();
        if (!is(status::open) && !is(status::closing))
            return errc::closed;
        return std::nullopt;
    }

    // -- trimming

    /// Releases the records up to `up_to`.
    error_code trim(position up_to)
    {
        if (auto const ec = refusal())
            return ec;
        if (up_to > writing_.durable())
            return errc::position_out_of_range;
        keeping_.trim(up_to + 1);
        return {};
    }
    /// The reason why a hold is refused. A log with a retention accepts holds before it is read.
    error_code refusal_to_hold(position from, position next) const
    {
        bool const is_unread = is(status::initial) || (is(status::opening) && !between_steps_);
        if (is_unread && !options_->retention.empty())
            return from < keeping_.front() ? errc::position_out_of_range : error_code();
        return refusal_to_read(from, next);
    }
    log_holds::id hold(position from, std::string who)
    {
        return keeping_.hold(from, std::move(who));
    }
    void move_hold(log_holds::id n, position from) { keeping_.move_hold(n, from); }
    void release(log_holds::id n) { keeping_.release(n); }
    /// A trim needs a gate until a look has found the consumers.
    log_holds::id close_gate() { return keeping_.close_gate(); }
    void open_gate(log_holds::id n) { keeping_.open_gate(n); }
    consumer_holds const& consumers() const noexcept { return consumers_; }
    consumer_look request_look()
    {
        return consumers_.request({keeping_.front() - 1, writing_.id()});
    }
    /// Returns the consumers that have become stuck.
    std::vector<consumer_status> looked(consumer_look&& look, time_point now)
    {
        return consumers_.update(std::move(look), writing_.chain(), writing_.durable(), keeping_,
                                 now);
    }
    /// Trims the records that the retention policy no longer covers.
    void retain(std::uint64_t now_ms) { retain(options_->retention, now_ms); }
    /// The same for their age alone, in constant time unless segments go.
    void expire(std::uint64_t now_ms) { retain({.age_max = options_->retention.age_max}, now_ms); }
    /// The Unix time at which a retention by age next has work: expire(), or a seal that ends the
    /// segment in use. Nothing while no record can expire. O(log segments).
    std::optional<std::uint64_t> next_expiry_ms() const
    {
        auto const age = options_->retention.age_max;
        if (age.count() == 0 || refusal() || !writing_.is_begun())
            return std::nullopt;
        auto const& chain = writing_.chain();
        auto due = segment_end_ms(*options_, chain.back());
        auto const oldest =
            std::partition_point(chain.begin(), chain.end() - 1, [&](auto const& s) {
                return s.positions.last < keeping_.wanted();
            });
        if (oldest + 1 != chain.end())
            if (auto const expiry = expiry_ms(*oldest, oldest[1], age); expiry != 0)
                due = (std::min)(due.value_or(expiry + 1), expiry + 1);
        return due;
    }
    /// Whether the log has segments without a wanted record.
    bool has_trimmed() const { return keeping_.has_trimmed(writing_.chain()); }
    /// Whether segments can go. Only when a durable seal says that their positions are not wanted may the files be removed.
    bool wants_removal() const { return !refusal() && has_trimmed(); }
    /// The segments that can be removed now that a group is durable, oldest first.
    std::vector<std::uint64_t> take_trimmed()
    {
        BOOST_ASSERT(writing_.durable() == writing_.written());
        auto gone =
            first_segments(log_keeping::trimmed_segments(writing_.chain(), in_flight().front));
        writing_.drop_front(static_cast<std::ptrdiff_t>(gone.size()));
        return gone;
    }

    // -- cutting off the end

    /// The reason why the positions after `last` cannot be cut off; no error if they can.
    error_code refusal_to_cut(position last) const
    {
        if (auto const ec = refusal())
            return ec;
        return last < keeping_.first() - 1 ? errc::position_out_of_range : error_code();
    }
    /// Plans the cut, once everything is written. Returns nothing if there is nothing to cut, or if
    /// `ec` reports an error.
    std::optional<cut_plan> plan_cut(position last, time_point now, std::uint64_t salt,
                                     std::uint64_t now_ms, error_code& ec)
    {
        ec = {};
        BOOST_ASSERT(writes() && !working_);
        position const given = writing_.written();
        if (last < keeping_.first() - 1) // It was trimmed since.
            ec = errc::position_out_of_range;
        else if (last < given && !writing_.is_begun())
            ec = errc::no_space;
        if (ec || last >= given)
            return std::nullopt;
        begin_work(now);
        auto const& active = writing_.active();
        // The smallest size, so that a cut works on a disk that has no room for a grown segment.
        auto const header = writing_.header_of_next(active.header.sequence, salt, now_ms, 0);
        return cut_plan{writing_.chain(), last, given, front_to_seal(), header, now_ms, false};
    }
    void cut(error_code const& ec, cut_plan done, time_point now)
    {
        BOOST_ASSERT(working_ || is(status::closed));
        end_work(now);
        if (ec || is(status::closed))
            return;
        BOOST_ASSERT(done.last < done.given && done.given == writing_.written());
        keeping_.cut(done.last);
        writing_.go_on_with(std::move(done.chain));
        BOOST_ASSERT(writing_.written() >= done.given);
        writing_.count_segment();
    }

    // -- watching

    /// When timeout() is to be called; nothing while there is nothing to watch.
    std::optional<time_point> next_deadline() const
    {
        if (is(status::closed))
            return std::nullopt;
        if (working_)
            return watches_stalls() && !stalled_
                       ? std::optional(after(began_, options_->stall_after))
                       : std::nullopt;
        bool const unproven =
            !refusal() && writing_.is_begun() && writing_.durable() > writing_.proven();
        return unproven && options_->idle_seal_after.count() != 0
                   ? std::optional(after(ended_, options_->idle_seal_after))
                   : std::nullopt;
    }
    /// Whether a seal is wanted: nothing has happened for a while, and it makes the last group provable.
    bool timeout(time_point now)
    {
        auto const due = next_deadline();
        if (!due || now < *due)
            return false;
        is_idle_ = !working_;
        if (is_idle_)
            return true;
        stalled_ = true;
        add_event(wal_event_kind::disk_stalled, {}, now - began_);
        return false;
    }

    /// See log_engine::trouble.
    std::optional<wal_event> trouble(time_point now) const
    {
        auto const durable = writing_.durable();
        if (cause_)
            return wal_event{wal_event_kind::failed, durable, {}, cause_};
        if (space_.cause())
            return wal_event{wal_event_kind::no_space, durable, {}, space_.cause()};
        if (working_ && options_->stall_after.count() != 0 &&
            now >= after(began_, options_->stall_after))
            return wal_event{wal_event_kind::disk_stalled, durable, now - began_};
        return std::nullopt;
    }

    /// Takes the events to report to the log's owner.
    fifo<wal_event> take_events() { return events_.take_all(); }

private:
    // A trim's seal proves the last records too, so no idle seal follows it.
    bool replaces_idle_seal() const
    {
        return is(status::open) && options_->idle_seal_after.count() != 0 &&
               writing_.durable() == writing_.written() && writing_.durable() > writing_.proven();
    }

    bool is_oversized(wal_format::segment_header const& segment) const
    {
        return has_default_segments(*options_) && !rate_.is_busy() &&
               detail::is_oversized(segment.allocated_bytes, writing_.chain(), keeping_.front());
    }
    // Whether the segment in use should end before it is full.
    bool ends_segment(time_point now, std::uint64_t now_ms) const
    {
        if (!is(status::open) || space_.keeps_segment(now))
            return false;
        auto const end = segment_end_ms(*options_, writing_.active());
        return (end && now_ms >= *end) ||
               (is_oversized(writing_.active().header) && !is_oversized(writing_.next_header()));
    }

    bool watches_stalls() const { return options_->on_event && options_->stall_after.count() != 0; }

    void begin_work(time_point now)
    {
        working_ = true;
        stalled_ = false;
        began_ = now;
    }
    void end_work(time_point now)
    {
        working_ = false;
        ended_ = now;
        if (stalled_)
            add_event(wal_event_kind::disk_answered, {}, now - began_);
    }

    void retain(retention_limits const& limits, std::uint64_t now_ms)
    {
        if (limits.empty())
            return;
        auto const front = retention_front(writing_.chain(), limits, now_ms);
        // Only durable records are trimmed.
        keeping_.trim((std::min)(front, writing_.durable() + 1));
    }

    std::vector<std::uint64_t> first_segments(std::size_t n) const
    {
        std::vector<std::uint64_t> sequences;
        for (std::size_t i = 0; i != n; ++i)
            sequences.push_back(writing_.chain()[i].header.sequence);
        return sequences;
    }
    std::size_t removable_without_seal() const
    {
        auto const& chain = writing_.chain();
        auto const n = log_keeping::trimmed_segments(chain, writing_.in_flight().front);
        return n != 0 && n + 1 == chain.size() && !writing_.is_linked_durably() ? n - 1 : n;
    }

    // Checked in every build, because the next opening removes the segments before a sealed front.
    // After a failed check, seals keep the last good front, and may_acknowledge() stops the log.
    position front_to_seal()
    {
        if (keeping_.may_remove_before(keeping_.front()))
            sealed_front_ = keeping_.front();
        else
            cause_ = PERDURE_BROKEN_INVARIANT;
        return sealed_front_;
    }

    // Checked in every build, because acknowledgements and the removal of trimmed segments follow.
    bool may_acknowledge(bool synced)
    {
        if (!writing_.may_accept(synced) || !keeping_.may_remove_before(in_flight().front))
            cause_ = PERDURE_BROKEN_INVARIANT;
        return !cause_;
    }

    bool resume_group_behind_seal()
    {
        if (!behind_seal_)
            return false;
        in_flight().group = *std::exchange(behind_seal_, std::nullopt);
        return true;
    }

    void add_shortage_event()
    {
        add_event(wal_event_kind::no_space, space_.cause(), {}, options_->directory,
                  space_.lacked());
    }
    void add_event(wal_event_kind kind, error_code const& cause, std::chrono::nanoseconds took = {},
                   std::string directory = {}, std::uint64_t bytes = 0)
    {
        if (options_->on_event)
            events_.push_back({kind, writing_.durable(), took, cause, std::move(directory), bytes});
    }

    wal_options const* options_;
    log_writing writing_;
    log_keeping keeping_;
    consumer_holds consumers_{*options_};
    space_core space_;
    life_cycle life_;
    bool between_steps_ = false;
    error_code cause_;
    position sealed_front_ = 1;
    std::optional<group_builder> behind_seal_; ///< The group, while a seal is written ahead of it.
    write_rate rate_;
    std::uint64_t commits_in_a_row_ = 0;
    time_point next_name_check_ = (time_point::min)();
    bool notes_rarely_ = false;
    bool working_ = false;
    bool stalled_ = false;
    bool is_idle_ = false; ///< timeout() has asked for the next group.
    time_point began_;     ///< The job that is under way, or the last one.
    time_point ended_;
    latency_histogram sync_times_;
    fifo<wal_event> events_;
};

} // namespace perdure::detail

#endif
