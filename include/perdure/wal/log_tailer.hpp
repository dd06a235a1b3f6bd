// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_LOG_TAILER_HPP
#define PERDURE_WAL_LOG_TAILER_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/bad_value.hpp>
#include <perdure/fwd.hpp>
#include <perdure/wal/basic_wal.hpp>
#include <perdure/wal/detail/read/batch_offer.hpp>
#include <perdure/wal/detail/read/log_operation.hpp>
#include <perdure/wal/detail/read/log_tail.hpp>
#include <perdure/wal/detail/read/read_pace.hpp>
#include <perdure/wal/detail/recover/second_directory.hpp>
#include <perdure/wal/reader_place.hpp>
#include <perdure/world/detail/file_watch.hpp>
#include <perdure/world/detail/initiation.hpp>
#include <perdure/world/detail/owned_engine.hpp>
#include <perdure/world/detail/print_problem.hpp>

#include <boost/asio/post.hpp>
#include <boost/assert.hpp>

#include <algorithm>
#include <chrono>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure {

/// Which log a basic_log_tailer follows, and from where.
struct log_tailer_options {
    /// The log's wal_options::directory. If it is missing or has no log yet, the tailer waits for one.
    std::string directory{};
    /// The first position to read, at least 1, in whichever log is there. To resume, use `after`.
    /// With neither, it is the oldest position that is still in the files.
    std::optional<position> from{};
    /// The pause between two looks at a log that has nothing new. From 1 ms to an hour. Where the
    /// system wakes the reader (a system_world on a local file system of Linux), it grows to a second.
    /// Records of a log with over 1 000 writes a second gather for this long, but at most for 10 ms.
    /// Too high: records arrive late where the system does not wake the reader.
    /// Too low: an idle or busy reader takes more processor time.
    std::chrono::milliseconds poll_interval{10};
    /// The codec and the keys, if the writer compresses or encrypts.
    log_packing packing{};
    /// A log with another wal_options::type is refused. Empty: any log is read.
    std::string type{};
    /// Continues after a place that you have stored, and checks that the log still has its history.
    std::optional<reader_place> after{};
};

/// @throws std::invalid_argument that names the field, its value and the rule.
inline void validate(log_tailer_options const& o)
{
    detail::option_check const require{"log_tailer_options::"};
    require(!o.directory.empty(), "directory", "empty", "name the directory of a log");
    require(o.from != position{0}, "from", "0", "positions count from 1");
    require(!o.from || !o.after, "from", "set together with after", "choose one");
    require(!o.after || detail::is_possible(*o.after), "after", "no place", "take it from place()");
    require(o.poll_interval.count() > 0 && o.poll_interval <= std::chrono::hours(1),
            "poll_interval", std::to_string(o.poll_interval.count()) + " ms",
            "from 1 ms to an hour");
}

/** Follows a log that another process writes, with the calls of a basic_log_follower.
 *
 *      log_tailer tailer(io, {.directory = "outbox", .after = saved});
 *      for (;;) {
 *          co_await tailer.async_next();
 *          tailer.visit([&](position p, std::span<std::byte const> record) { ... });
 *      }
 *
 *  It passes each durable record once and in order, through the writer's rotations, kills and
 *  restarts. It needs only read access, takes no lock, and never delays the writer. So it holds
 *  nothing either: the writer must not trim records that are yet to be read. A basic_log_consumer
 *  holds them.
 *
 *  A record appears once it is synced, which the writer notes before it acknowledges the record. If a
 *  power cut loses that note, the next opening proves the record.
 *
 *  @par Complexity     reads a segment from its beginning, and nearly every byte once. A look at an idle
 *                      log reads about a kilobyte, and lists the directory once a second.
 *  @par Destroying     a wait under way completes with operation_aborted.
 *  @par Thread safety  from get_executor().
 */
template <class World>
class basic_log_tailer {
public:
    using executor_type = typename detail::executor_of_world<World>::type;

    /// On an execution context, an executor or a World. It reads nothing yet.
    /// @throws std::invalid_argument, see validate.
    template <world_source<World> Source>
    basic_log_tailer(Source&& where, log_tailer_options options)
        : me_(std::make_shared<core>(detail::erase_source<World>(std::forward<Source>(where)),
                                     (validate(options), std::move(options))))
    {
    }
    basic_log_tailer(basic_log_tailer&&) noexcept = default;
    basic_log_tailer& operator=(basic_log_tailer&&) noexcept = default;

    executor_type get_executor() const { return detail::unerased<executor_type>(me_->executor()); }

    /** Completes when there are records after those that were read; visit() passes them. It waits
     *  even if the log is closed, because its writer may come back.
     *
     *  A race such as `async_next() || timer` loses no records. A cancelled wait leaves records() empty
     *  and place() unchanged. If a wait with a cancellation slot succeeds, the next one repeats its
     *  records, unless you have asked for them, for place() or for next_position(), or have committed.
     *
     *  @par Completion signature        void(error_code)
     *  @par Errors                      position_out_of_range: the next records were trimmed, see
     *                                   first_position(); or the position is beyond the log's end.
     *                                   log_truncated: records that were read before were cut
     *                                   off, see cut_at(). The what() of both names the positions.
     *                                   acknowledged_data_lost, segment_missing: the files are
     *                                   damaged. wrong_log: another log or a restored copy is there.
     *                                   wrong_type, wrong_key, codec_missing, unsupported_version, or
     *                                   the system's. No error moves the position, so you may ask again.
     *  @par Per-operation cancellation  terminal, partial, total: until the handler runs.
     *  @par Executor                    the handler's associated executor, else get_executor().
     *  Precondition: no other call is under way.
     */
    template <asio::completion_token_for<void(error_code)> Token = asio::deferred_t>
    [[nodiscard]] auto async_next(Token&& token = {})
    {
        return asio::async_initiate<Token, void(error_code)>(
            detail::initiation(me_.shared(),
                               [](auto handler, std::shared_ptr<core> me) {
                                   BOOST_ASSERT(!me->busy && "one wait at a time");
                                   me->busy = true;
                                   auto const home = me->executor();
                                   auto ex = me->executor_of(handler);
                                   auto offering = detail::batch_offer::begin(
                                       me->offer, me->tail.place(), me->tail.next_position(),
                                       std::move(handler));
                                   asio::post(home, step<decltype(offering)>{
                                                        {me, std::move(offering), std::move(ex)}});
                               }),
            token);
    }

    /** Calls `f(position, std::span<std::byte const>)` for the records that async_next() read. If `f`
     *  takes a third argument, that is the record's time from wal_options::unix_time_ms, or 0.
     *
     *  The bytes are views that end with the next async_next(). This function and the following ones
     *  must not be called while that is under way.
     */
    template <class F>
    void visit(F&& f) const
    {
        if (!me_->offer->shows_records())
            return;
        me_->tail.visit(
            [&](position p, std::span<std::byte const> record, [[maybe_unused]] auto const& group) {
                if constexpr (std::invocable<F&, position, std::span<std::byte const>>)
                    f(p, record);
                else
                    f(p, record, group.seal.written_ms);
            });
    }
    /// The same records for a loop, in which a coroutine may wait. It takes a checksum of each.
    std::vector<delivered_record> records() const
    {
        std::vector<delivered_record> all;
        if (!me_->offer->shows_records())
            return all;
        auto const& tail = me_->tail;
        tail.visit([&](position p, std::span<std::byte const> bytes, auto const& group) {
            all.push_back({p, bytes, group.seal.written_ms, tail.place_after(p, bytes, group)});
        });
        return all;
    }

    /// The place after the last record that was read. Store it to resume after a restart.
    reader_place place() const { return me_->offer->shown_place(me_->tail.place()); }
    /// The position after the last record that was read.
    position next_position() const { return me_->offer->shown_next(me_->tail.next_position()); }
    /// Does nothing, because a tailer holds nothing. Code for a basic_log_follower calls it.
    void release_read() {}
    /// After position_out_of_range for trimmed records: the oldest position that can still be read.
    position first_position() const { return me_->tail.first_position(); }
    /// After log_truncated: the last position that was not cut off.
    position cut_at() const { return me_->tail.cut_at(); }
    /// Continues at another position, such as first_position() or cut_at() + 1. After wrong_log, it
    /// accepts the log that is there now.
    void resume_at(position p)
    {
        me_->tail.resume_at(p);
        me_->offer->forget();
        me_->on_confirmed = nullptr;
        me_->pace = detail::read_pace(me_->poll_interval); // Old records do not make a log busy.
    }

private:
    friend class basic_log_consumer<World>;

    struct core {
        detail::any_world world;
        detail::any_world::timer timer{world};
        detail::file_watch<World> watch{world.get_executor()};
        detail::log_tail tail;
        std::shared_ptr<detail::batch_offer> offer = std::make_shared<detail::batch_offer>();
        // Reads call it once the log has confirmed the first place, until it returns true.
        std::function<bool()> on_confirmed;
        std::chrono::milliseconds poll_interval;
        detail::read_pace pace{poll_interval};
        bool may_read = true; // Only file jobs use it, once a consumer's constructor has ended.
        bool has_directory = false; // It was there once, so its absence is an error from then on.
        std::optional<time_point> report_absence_at;
        bool has_caught_up = false;
        bool is_watched = false; // The system reports every note of the writer.
        time_point next_thorough_look = (time_point::min)();
        bool busy = false;
        bool stopped = false;

        core(detail::any_world w, log_tailer_options o)
            : world(std::move(w)),
              tail(directory_of(o), std::move(o.packing), std::move(o.type), o.from),
              poll_interval(o.poll_interval)
        {
            if (o.after)
                tail.resume_after(*o.after);
        }
        std::string directory_of(log_tailer_options const& o) const
        {
            auto files = world.blocking_files();
            return absolute_path(files, o.directory);
        }

        bool read(detail::any_files& files, bool is_thorough, error_code& ec)
        {
            bool const found = find_records(files, is_thorough, ec);
            if (!ec && on_confirmed && tail.is_place_confirmed() && on_confirmed())
                on_confirmed = nullptr;
            return found;
        }
        bool find_directory(detail::any_files& files)
        {
            if (error_code ec; !has_directory) {
                files.list(tail.directory(), ec);
                has_directory = ec != boost::system::errc::no_such_file_or_directory;
            }
            return has_directory;
        }
        // The writer may start later, but the name may also be wrong.
        void report_absence()
        {
            if (!report_absence_at)
                report_absence_at = detail::after(world.now(), std::chrono::seconds(5));
            if (world.now() < *report_absence_at || !detail::prints_problems(world))
                return;
            report_absence_at = (time_point::max)();
            detail::print_problem("log '" + tail.directory() + '\'',
                                  "the directory does not exist; a reader waits for it");
        }
        bool find_records(detail::any_files& files, bool is_thorough, error_code& ec)
        {
            if (!may_read)
                ec = errc::closed;
            else if (!find_directory(files))
                return false;
            else if (is_thorough && detail::is_unmerged(files, tail.directory(), tail.packing()))
                ec = detail::unmerged_error(tail.directory());
            if (ec)
                return false;
            if (is_thorough && has_caught_up)
                renew_watch();
            watch.drain();
            bool const found = tail.advance(files, is_thorough, ec);
            // The end of a watch takes milliseconds, so a reader gets one only when it must wait.
            // The second read finds the records whose note came before the watch.
            if (found || ec || std::exchange(has_caught_up, true))
                return found;
            renew_watch();
            return is_watched && tail.advance(files, false, ec);
        }
        void renew_watch()
        {
            is_watched = watch.renew(detail::log_lock<detail::any_files>::path(tail.directory()));
        }

        asio::any_io_executor executor() const noexcept { return world.get_executor(); }
        asio::any_io_executor executor_of(auto const& handler) const
        {
            asio::any_io_executor const ex = asio::get_associated_executor(handler, executor());
            return asio::prefer(ex, asio::execution::outstanding_work.tracked);
        }
        void abandon()
        {
            stopped = true;
            timer.cancel();
        }
    };

    // One wait: read, and if there is nothing, pause and read again.
    template <class Handler>
    struct step : detail::log_operation<core, Handler> {
        using detail::log_operation<core, Handler>::me;
        std::chrono::milliseconds pause{0};

        // The beginning, or the end of a pause. The watch ends one by cancelling its timer.
        void operator()(error_code ec = {})
        {
            me->watch.cancel();
            ec = this->unless_cancelled(ec == asio::error::operation_aborted ? error_code() : ec);
            if (ec || me->offer->is_withheld())
                return this->finish(ec);
            auto& c = *me;
            auto const now = c.world.now();
            if (c.pace.is_gathering() && now < c.pace.next_read()) {
                c.timer.expires_at(c.pace.next_read());
                return c.timer.async_wait(std::move(*this));
            }
            c.tail.set_large_reads(c.pace.is_gathering());
            bool const is_thorough = now >= c.next_thorough_look;
            if (is_thorough)
                c.next_thorough_look = detail::after(now, std::chrono::seconds(1));
            // This step owns the core, and outlives the job.
            auto job = [&c, is_thorough](detail::any_files& files, error_code& read_ec) {
                return c.read(files, is_thorough, read_ec);
            };
            c.world.async_file_job(std::move(job), std::move(*this));
        }
        // The end of a read. The tail has moved past any records, so the offer must learn of them.
        void operator()(error_code ec, bool found)
        {
            ec = found ? this->unless_stopped(ec) : this->unless_cancelled(ec);
            if (ec) // The next wait must find the same fault.
                me->next_thorough_look = (time_point::min)();
            else if (found)
                me->pace.found(me->tail.groups(), me->tail.is_at_end(), me->world.now());
            if (ec || found)
                return this->finish(ec);
            auto& c = *me;
            if (!c.has_directory) {
                c.next_thorough_look = (time_point::min)();
                c.report_absence();
            }
            // The first pauses stay short, because an older writer notes only its last sync.
            auto const longest = std::chrono::milliseconds(c.is_watched ? 1000 : 0);
            pause = (std::max)(c.poll_interval, (std::min)(2 * pause, longest));
            c.watch.wait([weak = std::weak_ptr(me)] {
                if (auto const alive = weak.lock())
                    alive->timer.cancel();
            });
            c.timer.expires_after(pause);
            c.timer.async_wait(std::move(*this));
        }
    };

    detail::owned_engine<core> me_;
};

} // namespace perdure

#include <perdure/detail/restore_qt_macros.hpp>

#endif
