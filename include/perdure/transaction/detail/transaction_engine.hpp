// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TRANSACTION_DETAIL_TRANSACTION_ENGINE_HPP
#define PERDURE_TRANSACTION_DETAIL_TRANSACTION_ENGINE_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/life_cycle.hpp>
#include <perdure/durable/report.hpp>
#include <perdure/error.hpp>
#include <perdure/transaction/commit_log.hpp>
#include <perdure/transaction/detail/decision_notes.hpp>
#include <perdure/transaction/detail/decision_store.hpp>
#include <perdure/transaction/detail/participant_links.hpp>
#include <perdure/transaction/detail/settler.hpp>
#include <perdure/transaction/detail/two_phase_commit.hpp>
#include <perdure/transaction/options.hpp>
#include <perdure/transaction/participant.hpp>
#include <perdure/world/detail/any_world.hpp>
#include <perdure/world/detail/ask.hpp>
#include <perdure/world/detail/driver.hpp>
#include <perdure/world/detail/explained.hpp>

#include <boost/asio/error.hpp>

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

struct transaction_access; // metrics.hpp

/* A coordinator: opens and closes the decision log, and passes calls to two_phase_commit and its
 * settler. The functions of basic_transactions have the same names, and document these.
 *
 * Invariant: the log is closed again before a failed opening is reported.
 */
class transaction_engine : public call_target, public driver<transaction_engine, any_world> {
    using phase = life_cycle::phase;

public:
    /// `name`: of this coordinator among those that share the store.
    transaction_engine(any_world world, transaction_options const& options,
                       std::unique_ptr<decision_store> decisions, std::string name = {})
        : driver(std::move(world)),
          log_(std::move(decisions)),
          name_(std::move(name)),
          must_note_restore_(options.restored),
          participants_(std::make_shared<participant_links>(executor_, options)),
          commits_(std::make_shared<two_phase_commit>(world_, options, participants_,
                                                      [this](error_code ec) { fail(ec); })),
          closers_(executor_)
    {
        if (options.silence_max <= std::chrono::nanoseconds(0))
            throw std::invalid_argument(
                "transaction_options::silence_max is not positive; participants need time to vote");
    }

    decision_store& store() const noexcept { return *log_; }
    asio::any_io_executor executor() const noexcept { return executor_; }

    void add(std::string const& name, transaction_participant& p) { participants_->add(name, p); }

    void report_again(std::vector<std::string> const& contradicted)
    {
        participants_->report_again(contradicted);
    }

    void open(waiting<transaction_report> const& who)
    {
        if (auto const ec = life_.begin_opening())
            return who->complete_all(ec, {});
        opener_ = who;
        log_->open([self = shared_from_this()](error_code ec, durable_report r) {
            if (!self->log_)
                return;
            self->opened_ = std::move(r);
            if (ec)
                return self->not_opened(ec, {});
            self->log_open_ = true;
            if (self->life_.close_requested())
                return self->give_up_opening(asio::error::operation_aborted);
            self->begin();
        });
    }

    void commit(std::string id, std::vector<transaction_part> parts,
                waiting<transaction_result> const& who)
    {
        if (!life_.is(phase::open))
            return who->complete_all(errc::closed, {});
        commit_or_hold({std::move(id), std::move(parts), who, commits_->beginning()});
    }

    void settle(waiting<transaction_report> const& who)
    {
        if (!life_.is(phase::open))
            return who->complete_all(errc::closed, {});
        settle_and_report([this, who](error_code ec, transaction_report const& report) {
            participants_->hand_over(who, ec, report);
        });
    }

    void accept_disk(std::string const& name, waiting<transaction_report> const& who)
    {
        if (!life_.is(phase::open))
            return who->complete_all(errc::closed, {});
        if (!participants_->contains(name))
            return who->complete_all(
                explained(asio::error::invalid_argument,
                          "async_accept_disk: no participant was added as '" + name + '\''),
                {});
        // A settlement under way may have asked the participant already.
        commits_->recovery().settle([this, name, who](error_code ec, transaction_report const&) {
            if (ec || !life_.is(phase::open))
                return who->complete_all(ec ? ec : errc::closed, {});
            participants_->accept_disk(name, true);
            settle_and_report([this, name, who](error_code end, transaction_report const& r) {
                participants_->accept_disk(name, false);
                participants_->hand_over(who, end, r);
            });
        });
    }

    void close(waiting<> const& who)
    {
        if (auto const ec = life_.begin_closing())
            return who->complete_all(ec);
        closers_.take_all(*who);
        if (!log_open_) // The log is being opened or closed.
            return;
        if (life_.is(phase::opening)) // It may wait for a majority that never comes.
            return give_up_opening(asio::error::operation_aborted);
        close_log(asio::error::operation_aborted, [] {});
    }

    void abandon()
    {
        life_.closed();
        log_open_ = false;
        commits_->stop(asio::error::operation_aborted);
        log_.reset();
        if (opener_)
            opener_->complete_all(asio::error::operation_aborted, {.storage = opened_});
    }

    std::map<std::string, std::vector<std::string>> const& untold() const
    {
        return log_->decisions().untold();
    }
    transaction_counters counters() const noexcept { return commits_->counters(); }

private:
    void commit_or_hold(two_phase_commit::call c)
    {
        if (!commits_->needs_new_life())
            return commits_->commit(std::move(c));
        held_.push_back(std::move(c));
        if (held_.size() == 1)
            begin_new_life();
    }

    void settle_and_report(settler::report_function done)
    {
        commits_->recovery().settle_and_report(
            [this, done = std::move(done)](error_code ec, transaction_report report) {
                // A settlement blames the participants for its failed writes, and no caller waits
                // for the record that ends a transaction. So only this check names the cause.
                if (!ec && (!log_open_ || log_->has_failed()))
                    ec = errc::log_failed;
                report.storage = opened_;
                done(ec, report);
            });
    }

    void close_log(error_code why, std::function<void()> then)
    {
        log_open_ = false;
        commits_->recovery().write_ends();
        commits_->stop(why);
        log_->close([self = shared_from_this(), then = std::move(then)](error_code ec) {
            self->life_.closed();
            then();
            self->closers_.complete_all(ec);
        });
    }

    decision_notes::start draw_start(std::uint64_t life)
    {
        // Eight digits keep keys short enough for PostgreSQL.
        return {life, world_.entropy() % 100'000'000};
    }

    void begin()
    {
        if (must_note_restore_)
            return write_while_opening(decision_notes::restored(), [this](std::uint64_t) {
                must_note_restore_ = false;
                begin();
            });
        write_while_opening({commit_command::kind::begin, name_, {}, world_.entropy()},
                            [this](std::uint64_t life) { record_start(life); });
    }
    void record_start(std::uint64_t life)
    {
        auto const s = draw_start(life);
        write_while_opening(decision_notes::started(log_->decisions(), s, name_),
                            [this, s](std::uint64_t) {
                                life_.opened();
                                commits_->start(*log_, s);
                                settle_first();
                            });
    }
    void settle_first()
    {
        settle_and_report([this, who = std::exchange(opener_, nullptr)](
                              error_code ec, transaction_report const& report) {
            // A failed opening holds nothing, so that a new object can open the directory.
            if (ec != errc::log_failed || !log_open_ || life_.begin_closing())
                return participants_->hand_over(who, ec, report);
            close_log(ec, [who, ec, report] { who->complete_all(ec, report); });
        });
    }
    void write_while_opening(commit_command c, std::function<void(std::uint64_t life)> next)
    {
        log_->write(std::move(c), [self = shared_from_this(), who = opener_,
                                   next = std::move(next)](error_code ec, commit_answer const& a) {
            if (!self->log_open_ || who != self->opener_)
                return;
            if (ec == errc::unavailable || ec == errc::timed_out)
                return self->begin(); // Until there is a majority.
            // This member has caught up by a snapshot, and does not know the number of its life.
            if (ec == errc::result_forgotten)
                return self->begin();
            if (ec)
                return self->give_up_opening(ec);
            next(a.life);
        });
    }

    /// After an error, the next call tries again.
    void begin_new_life()
    {
        log_->write({commit_command::kind::begin, name_, {}, 0},
                    [self = shared_from_this()](error_code ec, commit_answer const& a) {
                        if (ec || !self->life_.is(phase::open))
                            return self->release_held(ec);
                        self->record_new_life(self->draw_start(a.life));
                    });
    }
    void record_new_life(decision_notes::start s)
    {
        log_->write(decision_notes::started(log_->decisions(), s, name_),
                    [self = shared_from_this(), s](error_code ec, commit_answer const&) {
                        if (!ec)
                            self->commits_->set_life(s);
                        self->release_held(ec);
                    });
    }
    void release_held(error_code ec)
    {
        if (ec == errc::result_forgotten) // That would say that the transaction has taken effect.
            ec = {};
        for (auto& c : std::exchange(held_, {}))
            if (ec || !life_.is(phase::open))
                c.who->complete_all(ec ? ec : errc::closed, {});
            else
                commit_or_hold(std::move(c));
    }

    void give_up_opening(error_code why)
    {
        log_open_ = false;
        log_->close([self = shared_from_this(), why](error_code ec) {
            if (self->log_)
                self->not_opened(why, ec);
            else
                self->closers_.complete_all(ec);
        });
    }
    void not_opened(error_code why, error_code of_closing)
    {
        life_.not_opened(true);
        std::exchange(opener_, nullptr)->complete_all(why, {.storage = opened_});
        closers_.complete_all(of_closing);
    }

    void fail(error_code why)
    {
        life_.fail(why);
        commits_->stop(why);
    }

    life_cycle life_;
    std::unique_ptr<decision_store> log_; // until abandon()
    bool log_open_ = false;               // It is open, and no close has begun.
    std::string name_;
    bool must_note_restore_;
    std::shared_ptr<participant_links> participants_;
    std::shared_ptr<two_phase_commit> commits_;
    std::vector<two_phase_commit::call> held_; // They wait for a new life.
    waiting<transaction_report> opener_;
    waiter_queue<void(error_code)> closers_;
    durable_report opened_{};
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
