// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_STATE_CORE_HPP
#define PERDURE_DURABLE_DETAIL_STATE_CORE_HPP

#include <perdure/detail/entry_memory.hpp>
#include <perdure/detail/fifo.hpp>
#include <perdure/detail/invariant.hpp>
#include <perdure/detail/life_cycle.hpp>
#include <perdure/detail/prefetch.hpp>
#include <perdure/durable/detail/commands/record.hpp>
#include <perdure/durable/detail/log/decided_command.hpp>
#include <perdure/error.hpp>
#include <perdure/wal/position.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

class any_command;

/// A command that was submitted here.
struct state_request {
    /// Belongs to the caller. Null once the caller is gone.
    any_command* command = nullptr;
    std::optional<client_command> from{};
    std::size_t bytes = 0;      ///< Of its record.
    bool opens_session = false; ///< See durable_record.
    bool refused = false;       ///< It has its error, and only waits for earlier requests.
    std::uint64_t number = 0;
};

/// The next thing that the runner of a state_core must do. The runner keeps the callers and
/// functions in queues, and an effect always means the oldest one.
struct state_effect {
    enum class kind : std::uint8_t {
        none,
        apply,    ///< Apply `decision`, complete `request` if awaited, and call on_progress().
        reject,   ///< Complete `request` with the log's error `ec`.
        drop,     ///< Complete `request`, which is committed but is not applied because of `ec`.
        complete, ///< Complete `request`, which was refused.
        read,     ///< Run a read, or fail it with `ec`.
        flushed,  ///< All requests before a flush have completed.
        barrier,  ///< All inputs before a barrier are done. `ec` is halted().
        changed,  ///< The state has changed.
        may_save, ///< A batch has ended, and a snapshot may begin. `moved`: it changed the state.
        yield,    ///< Call on_turn() in a later turn of the loop.
        close,    ///< Nothing is in flight. Close the log, and call life().closed().
        offer,    ///< A batch begins. Call lend() if another thread is to apply it.
    };
    kind what = kind::none;
    bool moved = false;
    error_code ec{};
};

/* Decides the order of all that happens to a state: commands, reads, snapshots, and the close.
 *
 * The log's reports form an inbox. step() turns it into effects, one at a time, because the
 * program's code runs between them and may give new inputs. The inbox pauses while the state is
 * encoded on another thread, and then drains by one batch in each turn of the loop.
 *
 * After a throw, the inbox holds the command until the state is rebuilt: see state_skipper.
 *
 * A database works ahead of the inbox, which holds each input until the database has done it.
 *
 * A state in memory may be lent to another thread, which applies the first batches of the inbox. The
 * inbox waits for its return. Then the effects `apply` only report the results: see state_lender.
 *
 * Invariants:
 *   1. requests complete once, in the order of their submission;
 *   2. reads complete once, in order. A local read sees all earlier requests and no later one;
 *   3. no command is applied while the state is encoded, or after one could not be applied;
 *   4. one snapshot is taken at a time;
 *   5. the log closes only when nothing is in flight;
 *   6. nothing reads the state between hold() and release_held();
 *   7. nothing reads or saves a state that is lent, or has commands that are not reported yet.
 */
class state_core {
    using phase = life_cycle::phase;
    using kind = state_effect::kind;

public:
    life_cycle& life() noexcept { return life_; }
    life_cycle const& life() const noexcept { return life_; }
    /// Whether it applies commands. It does so until a close has finished those in flight.
    bool is_running() const noexcept
    {
        return (life_.is(phase::open) || life_.is(phase::closing)) && !life_.failure();
    }
    /// Why it applies no more commands. A snapshot would lack one of them for ever.
    error_code halted() const noexcept { return halted_; }
    std::size_t requests() const noexcept { return requests_.size(); }
    /// False after a failure, because the state may be half changed, or differ from the group's.
    bool may_be_shown() const noexcept
    {
        return has_opened_ && !is_rebuilding() &&
               (!life_.failure() || life_.failure() == errc::closed);
    }
    /// Why the state will not change again. No error if it may.
    error_code end_of_changes(bool log_has_failed) const noexcept
    {
        if (life_.is(phase::opening))
            return {};
        if (!is_running())
            return life_.refusal();
        return !halted_ && requests_.empty() && log_has_failed ? errc::log_failed : halted_;
    }

    // -- callers

    void submit(state_request const& r)
    {
        BOOST_ASSERT(r.command && !closes_log_);
        requests_.emplace_back(r).number = ++last_number_;
    }
    /// Calls `f(request)` for each request whose caller waits, in order. If `f` returns true, the
    /// caller is gone. The command may still take effect.
    template <class F>
    void withdraw_if(F f)
    {
        for (auto& r : requests_)
            if (r.command && f(r))
                r.command = nullptr;
    }

    /// Calls `f(request)` for the newest `count` requests, in order. Setting `refused` takes a
    /// request from the log.
    template <class F>
    void for_newest(std::size_t count, F f)
    {
        BOOST_ASSERT(count <= requests_.size());
        auto at = requests_.end();
        for (std::size_t i = 0; i != count; ++i)
            --at;
        for (; count != 0; --count, ++at)
            f(*at);
    }

    /// Why no read is accepted. A close accepts reads until it reaches the log.
    error_code read_refusal() const noexcept
    {
        return is_running() && !closes_log_ ? error_code() : life_.refusal();
    }
    /// Returns true if the read may run at once. Otherwise it is queued.
    /// @param index  the log's read index; 0 for a local read, which waits for earlier requests
    /// @param is_applying  a command is half applied, so the read waits for the next step()
    bool read(std::uint64_t index, bool is_applying = false)
    {
        waiting_read const r{index, last_number_};
        if (!is_applying && may_run(r))
            return true;
        reads_.push_back(r);
        return false;
    }
    /// Callers of applied commands still wait: see marked_answers. Flushes and the close follow them.
    void on_answers_held(bool any) noexcept { holds_answers_ = any; }
    void flush() { flushes_.push_back({0, last_number_}); }

    // -- the log

    /// Borrows the batch. Call keep_inbox() before it goes away.
    void on_decided(std::span<decided_command const> batch)
    {
        if (!batch.empty())
            inbox_.emplace_back(input::kind::batch).batch = batch;
    }
    /// Later inputs wait for one on_release(). From now on, snapshots and the close do not wait for
    /// the inbox, which may never be empty: the database puts them in order.
    void on_hold()
    {
        inbox_.emplace_back(input::kind::hold);
        has_database_ = true;
    }
    void on_release() noexcept { ++releases_; }
    void on_barrier() { inbox_.emplace_back(input::kind::barrier); }
    /// Reads up to `index` may run once all earlier inputs are done. An error fails them at once.
    void on_read_index(std::uint64_t index, error_code const& ec)
    {
        if (!ec) {
            inbox_.emplace_back(input::kind::read_index).index = index;
            return;
        }
        failed_index_ = (std::max)(failed_index_, index);
        read_failure_ = ec;
    }
    bool has_reads_up_to(std::uint64_t index) const noexcept
    {
        return !reads_.empty() && reads_.front().index <= index;
    }

    /// Copies the borrowed batches that step() has not finished.
    void keep_inbox()
    {
        for (auto i = inbox_.end(); i != inbox_.begin(); backlog_ += i->keep())
            if (--i; i->kept)
                return;
    }
    /// The memory of these copies.
    std::uint64_t backlog() const noexcept { return backlog_; }

    // -- the state

    /// Valid after the effects apply, reject, drop and complete, until the next step().
    state_request const& request() const noexcept { return request_; }
    /// Valid after the effect apply, until the next step().
    decided_command const& decision() const noexcept { return *decision_; }

    /// @param whole  see applied_state::whole
    void on_progress(position reached, bool whole) noexcept
    {
        moved_ = moved_ || reached != reached_;
        reached_ = reached;
        whole_ = whole;
    }
    void on_opened(position reached, bool whole) noexcept
    {
        life_.opened();
        has_opened_ = true;
        reached_ = reached;
        whole_ = whole;
    }
    /// Takes the last effect `apply` back. It comes again after release_held().
    /// @param passes_barriers  until on_skip_committed(). A standby must confirm its records, or
    ///                         its primary would never apply them, and never log the skip.
    void hold(bool passes_barriers)
    {
        BOOST_ASSERT(!is_held_ && inbox_.front().next != 0);
        --inbox_.front().next;
        if (decision_->awaited)
            requests_.push_front(request_);
        is_held_ = is_damaged_ = true;
        passes_barriers_ = passes_barriers;
    }

    /// Whether it is half changed, or lacks commands from before a barrier that has passed.
    bool is_rebuilding() const noexcept { return is_damaged_ || is_behind_barriers_; }

    void on_skip_committed() noexcept { passes_barriers_ = false; }

    /// A snapshot follows, which has the commands in the inbox. While the state is damaged they are
    /// dropped, and their callers get `why`.
    void supersede_inbox(error_code const& why)
    {
        for (auto& in : inbox_)
            in.dropped_by = why;
    }
    bool holds_superseded() const noexcept { return is_held_ && inbox_.front().dropped_by; }
    /// Lets the inbox reach that snapshot.
    void drop_held() noexcept { is_held_ = false; }

    /// The state is rebuilt or replaced, or has stopped.
    void release_held() noexcept { is_held_ = is_damaged_ = passes_barriers_ = false; }

    /// The state stops for good.
    void fail(error_code const& why) noexcept
    {
        life_.fail(why);
        halt(why);
    }
    /// The runner could not apply a command.
    void halt(error_code const& why) noexcept
    {
        BOOST_ASSERT(why);
        if (!halted_)
            halted_ = why;
    }

    // -- another thread

    /// From now on, the effect `offer` comes once before each batch.
    void begin_offers() noexcept { makes_offers_ = true; }
    /// Calls `f(commands)` for the batches up to the first barrier, until it returns false. Their
    /// bytes stay valid until their effects. Reads between them will wait for all of them.
    template <class F>
    void for_offered(F f)
    {
        keep_inbox();
        for (auto const& in : inbox_)
            if (in.what != input::kind::read_index &&
                (in.what != input::kind::batch || !f(in.batch)))
                return;
    }
    bool is_lent() const noexcept { return is_lent_; }
    void lend() noexcept
    {
        BOOST_ASSERT(!is_lent_ && ahead_ == 0 && !saving_ && !is_rebuilding());
        is_lent_ = true;
    }
    /// @param applied  the number of commands that it has applied, without the rejected ones
    void on_returned(std::size_t applied) noexcept
    {
        BOOST_ASSERT(is_lent_);
        is_lent_ = false;
        ahead_ = applied;
    }
    /// While this is set, the inbox drains without offers and in one turn of the loop.
    void hurry(bool yes) noexcept
    {
        hurries_ = yes;
        yielded_ = yielded_ && !yes;
    }

    // -- snapshots, and other work that a close waits for

    bool is_saving() const noexcept { return saving_; }
    bool is_paused() const noexcept { return pauses_ != 0; }
    /// Whether inputs of the log wait, as they do during and after a pause.
    bool lags() const noexcept { return !inbox_.empty() && !has_database_; }
    bool may_save() const noexcept
    {
        return life_.is(phase::open) && !saving_ && whole_ && !lags() && !halted_;
    }
    void on_save_begun() noexcept
    {
        BOOST_ASSERT(!saving_ && !closes_log_ && !is_lent_ && ahead_ == 0);
        saving_ = true;
    }
    void on_save_ended() noexcept
    {
        BOOST_ASSERT(saving_);
        saving_ = false;
    }
    void on_job_begun() noexcept { ++jobs_; }
    void on_job_ended() noexcept
    {
        BOOST_ASSERT(jobs_ != 0);
        --jobs_;
    }
    /// Another thread reads the state, until resume().
    void pause() noexcept { ++pauses_; }
    void resume() noexcept
    {
        BOOST_ASSERT(pauses_ != 0);
        --pauses_;
    }
    void on_turn() noexcept { yielded_ = false; }

    /// The owner is gone. The runner ends all callers.
    void abandon() noexcept
    {
        life_.closed();
        requests_.clear();
        reads_.clear();
        flushes_.clear();
    }

    state_effect step()
    {
        if (!requests_.empty() && requests_.front().refused) {
            take_request();
            return {kind::complete};
        }
        if (!reads_.empty() || !flushes_.empty())
            if (auto const e = next_read(); e.what != kind::none)
                return e;
        if (is_held_)
            return pass_barrier();
        while (!inbox_.empty() && pauses_ == 0 && !yielded_ && !is_lent_) {
            auto& in = inbox_.front();
            if (in.next != in.batch.size()) {
                if (makes_offers_ && !std::exchange(in.has_begun, true) && ahead_ == 0 && !hurries_)
                    return {kind::offer};
                prefetch(in.batch.subspan(in.next));
                return decide(in.batch[in.next++]);
            }
            if (in.what == input::kind::hold && releases_ == 0)
                break;
            if (auto const e = finish_input(); e.what != kind::none)
                return e;
            if (auto const e = next_read(); e.what != kind::none)
                return e;
        }
        return when_idle();
    }

    /// The number of the first invariant that does not hold, or 0.
    int check_invariants() const
    {
        if (!requests_.empty() && requests_.front().number + requests_.size() != last_number_ + 1)
            return 1;
        if (!reads_.empty() && reads_.front().behind > reads_.back().behind)
            return 2;
        return closes_log_ && (!requests_.empty() || !reads_.empty() || saving_) ? 5 : 0;
    }

private:
    struct waiting_read {
        std::uint64_t index;
        std::uint64_t behind; ///< The number of the last earlier request.
    };

    struct input {
        enum class kind : std::uint8_t { batch, barrier, read_index, hold };
        explicit input(kind k) noexcept : what(k) {}

        /// Returns the memory of the copy.
        std::uint64_t keep()
        {
            kept = true;
            records.reserve(batch.size());
            for (auto c : batch.subspan(std::exchange(next, 0))) {
                c.record = records.emplace_back(c.record.begin(), c.record.end());
                copy.push_back(c);
                memory += c.record.size() + memory_per_entry;
            }
            batch = copy;
            return memory;
        }

        kind what;
        bool kept = false;
        bool has_begun = false; ///< Only with offers.
        bool was_lent = false;  ///< Another thread has applied commands of it.
        std::span<decided_command const> batch;
        std::size_t next = 0;
        std::uint64_t index = 0;
        std::uint64_t memory = 0;
        error_code dropped_by;
        std::vector<decided_command> copy;
        std::vector<std::vector<std::byte>> records;
    };

    // A large batch has left the cache while it waited for the disk.
    static void prefetch(std::span<decided_command const> coming) noexcept
    {
        constexpr std::size_t distance = 4, most = 512, line = 64;
        if (coming.size() <= distance)
            return;
        auto const record = coming[distance].record;
        for (std::size_t at = 0; at < (std::min)(record.size(), most); at += line)
            detail::prefetch_for_read(&record[at]);
    }

    void take_request()
    {
        BOOST_ASSERT(!requests_.empty());
        request_ = requests_.front();
        requests_.pop_front();
    }

    state_effect decide(decided_command const& c)
    {
        BOOST_ASSERT(pauses_ == 0);
        if (c.awaited)
            take_request();
        else
            request_.command = nullptr;
        decision_ = &c;
        if (c.ec)
            return {kind::reject, false, c.ec};
        if (ahead_ != 0) {
            --ahead_;
            inbox_.front().was_lent = true;
        }
        if (is_damaged_ && inbox_.front().dropped_by)
            return {kind::drop, false, inbox_.front().dropped_by};
        if (halted_ || !is_running())
            return {kind::drop, false, halted_ ? halted_ : life_.refusal()};
        return {kind::apply};
    }

    state_effect pass_barrier()
    {
        for (auto in = inbox_.begin(); passes_barriers_ && in != inbox_.end(); ++in)
            if (in->what == input::kind::barrier) {
                inbox_.erase(in);
                is_behind_barriers_ = true;
                return {kind::barrier};
            }
        return {};
    }

    state_effect finish_input()
    {
        auto const& in = inbox_.front();
        state_effect e;
        switch (in.what) {
        case input::kind::batch:
            batch_ended_ = true;
            // A backlog must not keep the loop from its other work.
            yielded_ = in.kept && inbox_.size() > 1 && !in.was_lent && ahead_ == 0 && !hurries_;
            e.what = yielded_ ? kind::yield : kind::none;
            break;
        case input::kind::barrier:
            e = {kind::barrier, false, halted_};
            break;
        case input::kind::hold:
            --releases_;
            break;
        case input::kind::read_index:
            read_index_ = (std::max)(read_index_, in.index);
            break;
        }
        backlog_ -= in.memory;
        inbox_.pop_front();
        is_behind_barriers_ = is_behind_barriers_ && !inbox_.empty();
        return e;
    }

    bool may_run(waiting_read const& r) const noexcept
    {
        if (is_rebuilding() || is_lent_ || ahead_ != 0)
            return false;
        if (r.index != 0)
            return r.index <= read_index_ && whole_;
        return requests_.empty() || r.behind < requests_.front().number;
    }

    state_effect next_read()
    {
        if (!flushes_.empty() && !holds_answers_ && may_run(flushes_.front())) {
            flushes_.pop_front();
            return {kind::flushed};
        }
        if (reads_.empty())
            return {};
        auto const r = reads_.front();
        state_effect e{kind::read, false, is_running() ? error_code() : life_.refusal()};
        if (r.index != 0 && r.index <= failed_index_)
            e.ec = read_failure_;
        // A read may destroy the bytes of a group's batch, so it waits for the batch's end.
        bool const within_batch =
            !inbox_.empty() && inbox_.front().next != 0 && !(is_held_ && inbox_.front().kept);
        if (r.index == 0 ? !may_run(r) : within_batch || !(e.ec || may_run(r)))
            return {};
        // A group may have confirmed it while the command that halted the state was in the inbox.
        if (r.index != 0 && !e.ec)
            e.ec = halted_;
        reads_.pop_front();
        return e;
    }

    state_effect when_idle()
    {
        if (is_damaged_ && !halted_)
            return {};
        if (std::exchange(moved_, false)) {
            batch_moved_ = true;
            if (is_running())
                return {kind::changed};
        }
        bool const moved = std::exchange(batch_moved_, false);
        if (std::exchange(batch_ended_, false) && may_save())
            return {kind::may_save, moved};
        if (!life_.is(phase::closing) || closes_log_ || !requests_.empty() || !reads_.empty() ||
            lags() || saving_ || jobs_ != 0 || holds_answers_)
            return {};
        closes_log_ = true;
        return {kind::close};
    }

    life_cycle life_;
    bool has_opened_ = false;
    error_code halted_;

    fifo<state_request> requests_;
    std::uint64_t last_number_ = 0;
    fifo<waiting_read> reads_;
    fifo<waiting_read> flushes_;
    std::uint64_t read_index_ = 0;   ///< Reads up to this one may run.
    std::uint64_t failed_index_ = 0; ///< Reads up to this one fail with read_failure_.
    error_code read_failure_;

    fifo<input> inbox_;
    std::uint64_t backlog_ = 0;
    state_request request_;
    decided_command const* decision_ = nullptr;
    unsigned pauses_ = 0;
    bool yielded_ = false;
    bool is_held_ = false;
    bool is_damaged_ = false; ///< It may be half changed.
    bool passes_barriers_ = false;
    bool holds_answers_ = false;
    bool is_behind_barriers_ = false; ///< The inbox has commands from before a passed barrier.
    bool has_database_ = false;
    std::size_t releases_ = 0;
    bool makes_offers_ = false, is_lent_ = false, hurries_ = false;
    std::size_t ahead_ = 0; ///< The next commands of the inbox that the state has already.

    position reached_ = 0;
    bool whole_ = true;
    bool moved_ = false;       ///< Since the last effect `changed`.
    bool batch_moved_ = false; ///< Since the last effect `may_save`.
    bool batch_ended_ = false;

    bool saving_ = false;
    unsigned jobs_ = 0;
    bool closes_log_ = false;
};

} // namespace perdure::detail

#endif
