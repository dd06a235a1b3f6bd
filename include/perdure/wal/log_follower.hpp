// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_LOG_FOLLOWER_HPP
#define PERDURE_WAL_LOG_FOLLOWER_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/fwd.hpp>
#include <perdure/wal/basic_wal.hpp>
#include <perdure/wal/detail/format/directory_source.hpp>
#include <perdure/wal/detail/read/batch_offer.hpp>
#include <perdure/wal/detail/read/earlier_damage.hpp>
#include <perdure/wal/detail/read/follower_errors.hpp>
#include <perdure/wal/detail/read/log_operation.hpp>
#include <perdure/wal/detail/read/log_reader.hpp>
#include <perdure/wal/detail/write/log_view.hpp>
#include <perdure/world/detail/initiation.hpp>
#include <perdure/world/detail/owned_engine.hpp>

#include <boost/asio/bind_executor.hpp>
#include <boost/asio/post.hpp>
#include <boost/assert.hpp>

#include <memory>
#include <string>
#include <utility>

namespace perdure {

/** Reads a log that is being appended to, record by record, as they become durable.
 *
 *      basic_log_follower follower(log, log.first_position(), "replica 7");
 *      for (;;) {
 *          co_await follower.async_next();
 *          follower.visit([&](position p, std::span<std::byte const> record) { ... });
 *          follower.release_read();   // once they need not be read again
 *      }
 *
 *  Other processes use a basic_log_tailer.
 *
 *  It holds the log's records from where release_read() was called last, so that a trim does not
 *  take away what it has yet to read: log.holds() names it. Records are passed only when they are on
 *  disk; none is passed twice, none is left out. It passes over damage in earlier groups, if the
 *  rest of their segment is intact from the seal before its first record on.
 *
 *  @par Complexity     every byte is read once, in pieces of half a MiB; the first read begins at the
 *                      begin of the segment with the first position.
 *  @par Destroying     a wait under way completes with operation_aborted. Follower, log and loop may
 *                      go in any order.
 *  @par Thread safety  from the log's executor.
 */
template <class World>
class basic_log_follower {
public:
    using executor_type = typename detail::executor_of_world<World>::type;

    /** From `from` on, which may be the next position: then only what is yet to come.
     *
     *  `who` is the name of its hold. If the log is not open, or `from` is not in
     *  [first_position(), next_position()], async_next() reports that.
     */
    basic_log_follower(basic_wal<World>& log, position from, std::string who)
        : me_(std::make_shared<core>(log.engine_.shared(), from, std::move(who)))
    {
        me_->take_hold();
    }
    basic_log_follower(basic_log_follower&&) noexcept = default;
    basic_log_follower& operator=(basic_log_follower&&) noexcept = default;

    executor_type get_executor() const { return detail::unerased<executor_type>(me_->log->executor()); }

    /** Completes when there are records behind those that were read; visit() passes them.
     *
     *  A race such as `async_next() || timer` loses no records; see basic_log_tailer::async_next.
     *
     *  @par Completion signature        void(error_code)
     *  @par Errors                      log_truncated: something that this follower read was cut off
     *                                   the log; see cut_at() and resume_at(). position_out_of_range: its
     *                                   position was trimmed or not given out yet; what() names the
     *                                   positions, and resume_at() chooses another. closed or log_failed,
     *                                   once everything durable was read. acknowledged_data_lost, or
     *                                   the system's: the follower can be asked again.
     *  @par Per-operation cancellation  terminal, partial, total: until the handler runs. The position stays.
     *  @par Executor                    the handler's associated executor, else get_executor().
     *  Precondition: no other call is under way.
     */
    template <asio::completion_token_for<void(error_code)> Token = asio::deferred_t>
    [[nodiscard]] auto async_next(Token&& token = {})
    {
        return asio::async_initiate<Token, void(error_code)>(
            detail::initiation(
                me_.shared(),
                [](auto handler, std::shared_ptr<core> me) {
                    BOOST_ASSERT(!me->busy && "one wait at a time");
                    me->busy = true;
                    auto ex = basic_wal<World>::executor_of(handler, *me->log);
                    auto const pump = me->log->executor();
                    auto offering = detail::batch_offer::begin(
                        me->offer, {}, me->reader.next_position(), std::move(handler));
                    asio::post(pump,
                               step<decltype(offering)>{{me, std::move(offering), std::move(ex)}});
                }),
            token);
    }

    /** Calls `f(position, std::span<std::byte const>)` for the records that async_next() read.
     *
     *  The bytes are views that end with the next async_next(). Not while one is under way.
     */
    template <class F>
    void visit(F&& f) const
    {
        if (me_->offer->shows_records())
            me_->reader.visit(std::forward<F>(f));
    }

    /// Behind the last record that was read.
    position next_position() const { return me_->offer->shown_next(me_->reader.next_position()); }

    /// What was read so far is not needed again: a trim may take it.
    void release_read() { me_->hold.move_to(next_position()); }

    /// After log_truncated: the last position that was not cut off.
    position cut_at() const { return me_->cut_at; }

    /** Goes on at another position, for example at cut_at() + 1 after log_truncated, where the reader
     *  finds what was appended behind the cut.
     *
     *  As with the constructor, async_next() reports a wrong position. Precondition: no async_next() is under way.
     */
    void resume_at(position p)
    {
        me_->reader = detail::log_reader({}, p, me_->view.packing());
        me_->offer->forget();
        me_->cuts = me_->view.cuts();
        me_->hold.move_to(p);
        me_->is_holding = me_->is_holding && p >= me_->log->front() && p <= me_->log->next();
    }

private:
    struct core {
        std::shared_ptr<detail::log_engine> log;
        detail::log_view<detail::any_world> view{*log};
        detail::log_reader reader;
        std::shared_ptr<detail::batch_offer> offer = std::make_shared<detail::batch_offer>();
        basic_log_hold<World> hold;
        std::string who;
        bool is_holding = false; // The hold has been at the reader's position.
        std::size_t cuts;
        position cut_at = 0;
        position read_from = 0; // Where the last read began.
        bool busy = false;
        bool stopped = false;

        core(std::shared_ptr<detail::log_engine> of, position from, std::string name)
            : log(std::move(of)),
              reader({}, from, view.packing()),
              who(std::move(name)),
              cuts(view.cuts())
        {
        }

        asio::any_io_executor const& executor() const noexcept { return log->executor(); }

        void abandon()
        {
            stopped = true;
            hold.release();
            if (busy)
                view.readers().complete_all(error_code());
        }

        // Returns why the records from the reader's position on cannot be had. A hold from before
        // the opening may want older records than the log has.
        error_code take_hold()
        {
            position const next = reader.next_position();
            error_code ec;
            if (!is_holding)
                if (auto const id = log->hold(next, who, ec); !ec) {
                    hold = {log, id};
                    is_holding = true;
                }
            if (ec && ec != errc::position_out_of_range)
                return ec;
            if (auto const first = log->front(); next < first)
                return detail::trimmed_error(log->directory(), next, first);
            return ec ? detail::beyond_end_error(log->directory(), next, log->next()) : ec;
        }

        // After a cut, the last read may have missed a file, or read what was cut off.
        bool undo_read_if_cut()
        {
            if (cuts == view.cuts())
                return false;
            reader = detail::log_reader({}, read_from, view.packing());
            offer->forget();
            return true;
        }

        // Makes the reader see what is durable now. False if what it read was cut off.
        bool refresh()
        {
            auto const uncut = view.last_uncut(cuts);
            position const next = reader.next_position();
            if (next > uncut && next - 1 > uncut) {
                cut_at = uncut;
                return false;
            }
            bool const was_cut = cuts != view.cuts();
            cuts = view.cuts();
            auto chain = view.durable_chain(next);
            // With nothing new the reader stays where it is: a fresh one reads its segment from the beginning.
            if (was_cut || (!chain.empty() && !reader.extend(chain)))
                reader = detail::log_reader(std::move(chain), next, view.packing());
            return true;
        }
    };

    // One wait: refresh, read, and if there is nothing, wait and begin anew.
    template <class Handler>
    struct step : detail::log_operation<core, Handler> {
        using detail::log_operation<core, Handler>::me;

        // Begin, or more may be readable.
        void operator()(error_code ec = {})
        {
            ec = this->unless_cancelled(ec);
            if (!ec && me->offer->is_withheld() && !me->undo_read_if_cut())
                return this->finish(ec);
            if (!ec)
                ec = me->take_hold();
            if (ec)
                return this->finish(ec);
            if (!me->refresh())
                return this->finish(detail::truncated_error(me->log->directory(), me->cut_at,
                                                            me->reader.next_position() - 1));
            me->read_from = me->reader.next_position();
            auto& world = me->view.world();
            // This step owns the reader, and outlives the job.
            auto job = [reader = &me->reader, directory = me->view.directory()](
                           detail::any_files& files, error_code& read_ec) {
                detail::directory_source source(files, directory);
                while (detail::earlier_damage::advance(*reader, source, read_ec))
                    if (reader->has_records())
                        return true;
                return false;
            };
            auto const pump = me->log->executor();
            world.async_file_job(std::move(job), asio::bind_executor(pump, std::move(*this)));
        }
        // Read.
        void operator()(error_code ec, bool found)
        {
            ec = this->unless_stopped(ec);
            if (ec != asio::error::operation_aborted && me->undo_read_if_cut())
                return (*this)(error_code());
            if (!found) // The reader has moved past any records, so the offer must learn of them.
                ec = this->unless_cancelled(ec);
            if (ec || found)
                return this->finish(ec);
            auto const view = me->view;
            position const known = me->reader.next_position() - 1;
            auto const cuts = me->cuts;
            view.readers().push(std::move(*this));
            view.check_readers(known, cuts);
        }
    };

    detail::owned_engine<core> me_;
};

} // namespace perdure

#include <perdure/detail/restore_qt_macros.hpp>

#endif
