// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TRANSACTION_DETAIL_TWO_PHASE_COMMIT_HPP
#define PERDURE_TRANSACTION_DETAIL_TWO_PHASE_COMMIT_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/invariant.hpp>
#include <perdure/durable/detail/commands/later_attempt.hpp>
#include <perdure/error.hpp>
#include <perdure/time.hpp>
#include <perdure/transaction/commit_log.hpp>
#include <perdure/transaction/detail/change_fingerprint.hpp>
#include <perdure/transaction/detail/decision_notes.hpp>
#include <perdure/transaction/detail/decision_store.hpp>
#include <perdure/transaction/detail/participant_links.hpp>
#include <perdure/transaction/detail/place_queue.hpp>
#include <perdure/transaction/detail/settler.hpp>
#include <perdure/transaction/options.hpp>
#include <perdure/transaction/participant.hpp>
#include <perdure/world/detail/any_world.hpp>
#include <perdure/world/detail/ask.hpp>
#include <perdure/world/detail/driver.hpp>
#include <perdure/world/detail/explained.hpp>

#include <boost/asio/error.hpp>

#include <algorithm>
#include <any>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Runs a coordinator's transactions: collects votes, records decisions, and sends them.
 *
 * A call makes one or more tries, each with its own key. A refusal may be caused by the reservation
 * of a rival, which is another try of the same id. Then the try yields: it releases what it holds,
 * and the next one waits until the participants hold no rival. A rival is either still listed by
 * the participant, or has left a note in the log before its release. A try also yields if
 * rivals of another id may have caused its refusal: see surplus_reservations.
 *
 * All tries take what they may wait for in one order, so they cannot deadlock: first their places,
 * server by server, and then the votes of the participants that lock, by name. Other coordinators
 * may have taken a server's places, and then the try yields too.
 *
 * Invariants:
 *   1. a try is decided once;
 *   2. participants hear commit only if all agreed, and never abort if the log says commit
 *      (checked in every build);
 *   3. a try finishes only when it waits for no participant;
 *   4. all tries of a call count as begun with the call, so a reported abort stops them all;
 *   5. a result is "aborted" only if no earlier try of its id can have taken effect;
 *   6. in a group, a call hears only of an abort that was proposed after it began;
 *   7. a call hears "committed" only if no other changes are known for its id.
 */
class two_phase_commit : public driver<two_phase_commit, any_world> {
public:
    /// A call of async_commit.
    struct call {
        std::string id;
        std::vector<transaction_part> parts;
        waiting<transaction_result> who;
        /// The result of beginning() at its arrival, however long it waits.
        std::uint64_t began = 0;
    };

    /// `fail` is called if the coordinator cannot continue, and must call stop().
    two_phase_commit(any_world world, transaction_options const& options,
                     std::shared_ptr<participant_links> participants,
                     std::function<void(error_code)> fail)
        : driver(std::move(world)),
          silence_max_(options.silence_max),
          ids_kept_(options.ids_kept),
          record_bytes_max_(options.storage.log.record_bytes_max),
          participants_(std::move(participants)),
          settler_(std::make_shared<settler>(world_, options, participants_,
                                             [this](std::string const& key) { return runs(key); })),
          fail_(std::move(fail))
    {
    }

    bool has_ended() const noexcept { return !log_; }
    settler& recovery() const noexcept { return *settler_; }

    void start(decision_store& log, decision_notes::start s)
    {
        log_ = &log;
        start_ = s;
        participants_->start(log, s.life);
        settler_->start(log);
    }

    /// Whether another member has declared a restore since this life began. Members that find its
    /// tries then take them for lost.
    bool needs_new_life() const
    {
        return decision_notes::precedes_restore(decisions(), start_.life);
    }
    void set_life(decision_notes::start s) noexcept { start_ = s; }

    void stop(error_code why)
    {
        log_ = nullptr;
        participants_->stop();
        while (!running_.empty())
            end(transaction_ptr(running_.begin()->second), why);
        settler_->stop(why);
    }

    /// See commit_command::number.
    std::uint64_t beginning() const
    {
        return log_->is_shared() ? decisions().decisions() : commit_log::alone;
    }

    /// `settled`: the report of the settlement that this call has waited for.
    void commit(call c, transaction_report const* settled = nullptr)
    {
        auto const& id = c.id;
        auto const who = c.who;
        auto changes = fingerprint_of(c.parts);
        bool const only_asks = c.parts.empty();
        if (!only_asks && later_attempt::has_key(id)) {
            if (later_attempt::judge(id, receiver_, {}, changes.bits) ==
                later_attempt::verdict::reused)
                return who->complete_all(reused_id(), {});
            changes = transaction_fingerprint::spared();
        }
        if (auto const same = running_.find(id); same != running_.end()) {
            // The group may have that abort already, and it stops no later call elsewhere. Other
            // changes get the id if that try aborts.
            if (same->second->has_proposed_abort ||
                (!only_asks && changes.differs_from(same->second->changes)))
                return same->second->next_calls.push_back(std::move(c));
            return same->second->who->take_all(*who);
        }
        if (!only_asks && decision_notes::is_reused(decisions(), id, changes))
            return who->complete_all(reused_id(), {});
        if (decisions().committed(id))
            return who->complete_all({}, known_commit(id));
        // A try could only write another abort, which would stop the next call in turn.
        if (decision_notes::is_stopped(decisions(), id, c.began)) {
            ++counters_.unknown;
            return who->complete_all(
                explained(errc::timed_out,
                          "async_commit: an earlier try of this id was aborted while this call "
                          "waited; repeat the call with the same id"),
                {});
        }
        if (settler_->is_lost(id))
            return who->complete_all(
                explained(errc::acknowledged_data_lost,
                          "async_commit: a try of this id is newer than the restored decisions; "
                          "decide it by hand, and call async_settle"),
                {});

        std::vector<std::string> names;
        for (auto const& part : c.parts) {
            auto const* const name = participants_->name_of(part.by());
            if (!name)
                return who->complete_all(
                    explained(asio::error::invalid_argument,
                              "async_commit: a participant was not added to these transactions; "
                              "call add() for it before async_open"),
                    {});
            names.push_back(*name);
        }
        std::sort(names.begin(), names.end());
        names.erase(std::unique(names.begin(), names.end()), names.end());
        if (names.empty())
            return who->complete_all({}, {.committed = true});
        for (auto const& name : names) {
            if (settler_->has_heard(name) ||
                (!may_decide(name) && !decision_notes::is_restored(decisions())))
                continue;
            // It may have made this change alone, before a crash or an error. Or it may hold a try
            // whose decision a restore has lost.
            if (settled)
                return report_unknown(name, *settled, who);
            return settler_->settle(
                [this, c = std::move(c)](error_code ec, transaction_report const& report) {
                    if (ec || !log_)
                        return c.who->complete_all(ec ? ec : errc::closed, {});
                    commit(c, &report);
                });
        }

        auto const t = std::make_shared<transaction>(world_, id, std::move(names), who);
        t->parts = std::move(c.parts);
        t->changes = changes;
        t->began = c.began;
        t->called = world_.now();
        t->meets_leftovers = settler_->has_leftovers();
        running_.emplace(std::move(c.id), t);
        prepare(t);
    }

    transaction_counters counters() const noexcept
    {
        auto c = counters_;
        c.running = running_.size();
        c.contradicted = participants_->contradictions();
        return c;
    }

private:
    /// Beyond this, callers of one-phase commits wait for the log too, so that tries do not pile up
    /// while its disk is full or stalls.
    static constexpr std::size_t early_answers_max = 10'000;

    /// The places that a try needs on one server.
    struct demand {
        std::string participant{}; // one of those on that server
        std::size_t places = 0;
        bool can_fit = true;
        bool is_granted = false;
    };

    /// One try.
    struct transaction {
        transaction(any_world const& world, std::string i, std::vector<std::string> n,
                    waiting<transaction_result> w)
            : id(std::move(i)), names(n), votes(std::move(n)), who(std::move(w)), timer(world)
        {
        }

        std::string id, key;
        std::vector<std::string> names;
        std::vector<transaction_part> parts;
        transaction_fingerprint changes{};
        std::uint64_t began = 0; // see commit_command::number
        time_point called{};
        vote_count votes;
        std::set<std::string> unasked;           // participants that wait for their turn to prepare
        std::map<std::uint64_t, demand> demands; // by server
        std::uint64_t ticket = 0;                // in the queues of those servers
        bool takes_locks = false;                // A participant prepares in order.
        std::size_t unanswered = 0;              // prepares, or questions about rivals
        enum {
            awaiting_rivals,
            voting,
            inquiring, // into a refusal
            yielding,  // It waits for the remaining votes.
            being_written,
            decided
        } at = awaiting_rivals;
        std::uint64_t seen = 0; // in a group: decision_notes::last_try, which cannot hinder it
        std::uint64_t doubtful_refusals = 0; // of its participants, before it asked for votes
        bool meets_leftovers = false;        // otherwise: an earlier try may still hold something
        bool has_rivals = false;             // while it awaits them
        bool yields = false;                 // Another try follows this one.
        bool commit = false;                 // once it is decided
        std::set<std::string> untold;        // likewise
        bool has_proposed_abort = false;
        std::vector<call> next_calls; // They cannot share this call's result, and begin at its end.
        transaction_result result{};
        waiting<transaction_result> who;
        alarm<any_world> timer;
    };
    using transaction_ptr = std::shared_ptr<transaction>;

    commit_log const& decisions() const { return log_->decisions(); }

    transaction_fingerprint fingerprint_of(std::vector<transaction_part> const& parts) const
    {
        std::multimap<std::string_view, change_fingerprint> all;
        for (auto const& part : parts)
            if (auto const* const name = participants_->name_of(part.by()))
                all.emplace(*name, participant_links::fingerprint_of(part));
        return transaction_fingerprint::of(all);
    }

    static error_code reused_id()
    {
        return explained(errc::key_reused,
                         "async_commit: an earlier transaction has committed this id with other "
                         "changes, and this one had no effect; use a new id, or write "
                         "State::fingerprint if a change holds a time");
    }

    /// Whether one-phase commit is allowed. In a group, another member could get the same id and
    /// not know that the change was made.
    bool may_decide(std::string const& participant) const
    {
        return !log_->is_shared() && participants_->decides_alone(participant);
    }
    /// One-phase commit makes the change first, so the log must not refuse its id afterwards.
    bool is_single(transaction const& t) const
    {
        constexpr std::size_t rest_of_record = 256;
        return t.names.size() == 1 && may_decide(t.names.front()) &&
               t.id.size() + t.names.front().size() + rest_of_record <= record_bytes_max_;
    }

    bool runs(std::string const& key) const
    {
        auto const at = running_.find(std::string(commit_log::id_of(key)));
        return at != running_.end() && at->second->key == key;
    }

    transaction_result known_commit(std::string const& id) const
    {
        transaction_result known{.committed = true};
        if (decision_notes::is_untold(decisions(), id))
            for (auto const& [key, names] : decisions().untold())
                if (commit_log::id_of(key) == id && !settler_->is_ending(key))
                    known.late = names;
        return known;
    }

    void report_unknown(std::string const& name, transaction_report const& settled,
                        waiting<transaction_result> const& who)
    {
        transaction_result result{.refused_by = name, .reason = errc::timed_out};
        for (auto const& silent : settled.silent)
            if (silent.participant == name)
                result.reason = silent.reason;
        ++counters_.unknown;
        // Errors such as errc::closed would promise that the id had no effect.
        who->complete_all(
            result.reason == errc::wrong_log
                ? result.reason
                : explained(errc::timed_out, "the participant '" + name +
                                                 "' does not answer, and may have made the change; "
                                                 "repeat the call with the same id"),
            result);
    }

    /// Limits each wait for participants.
    void limit_silence(transaction_ptr const& t)
    {
        set(t->timer, silence_max_, [this, t] {
            if (t->at == transaction::decided) {
                t->result.late.insert(t->result.late.end(), t->untold.begin(), t->untold.end());
                t->untold.clear();
                return finish(t);
            }
            if (t->at == transaction::being_written)
                return; // The write decides.
            if (t->at == transaction::voting)
                blame_silence(*t);
            t->result.reason = errc::timed_out;
            abort(t);
        });
    }

    static void blame_silence(transaction& t)
    {
        for (auto const& [server, d] : t.demands)
            if (!d.is_granted) {
                t.result.refused_by = d.participant;
                t.result.cause = "no place became free in time; raise max_prepared_transactions";
                return;
            }
        t.result.refused_by = *std::ranges::find_if(
            t.votes.waiting(), [&](auto const& name) { return !t.unasked.contains(name); });
    }

    void prepare(transaction_ptr const& t)
    {
        bool const single = is_single(*t);
        t->key =
            decision_notes::key(decisions(), t->id, start_, ++last_number_, single, t->changes);
        t->at = transaction::voting;
        t->result = {};
        t->doubtful_refusals = participants_->doubtful_refusals(t->names);
        t->ticket = last_number_;
        if (single) { // It decides alone, so a timeout could not abort it.
            t->timer.cancel();
            return ask(t, t->names.front());
        }
        limit_silence(t);
        for (auto const& name : t->names)
            if (participants_->prepares_in_order(name))
                line_up(*t, name);
            else
                ask(t, name);
        advance(t);
    }

    void line_up(transaction& t, std::string const& name)
    {
        t.takes_locks = true;
        t.unasked.insert(name);
        auto const [server, capacity] = participants_->places(name);
        if (capacity == 0)
            return;
        queues_[server].set_capacity(capacity);
        auto& d = t.demands.try_emplace(server, demand{name}).first->second;
        d.can_fit = ++d.places <= capacity;
    }

    /// Takes the next step in the order: a server's places, or a participant's vote.
    void advance(transaction_ptr const& t)
    {
        if (t->unasked.empty())
            return;
        for (auto const& [server, d] : t->demands)
            if (!d.is_granted) {
                queues_[server].request(t->ticket, d.places, t);
                return grant_places(server);
            }
        limit_silence(t);
        ask(t, t->unasked.extract(t->unasked.begin()).value());
    }

    void grant_places(std::uint64_t server)
    {
        while (auto const next = queues_[server].grant()) {
            (*next)->demands[server].is_granted = true;
            advance(*next);
        }
    }

    void release_places(transaction& t)
    {
        for (auto const& [server, unused] : std::exchange(t.demands, {})) {
            queues_[server].release(t.ticket);
            if (log_)
                grant_places(server);
        }
    }

    /// Participants that were never asked hold nothing, so they need no decision.
    void stop_asking(transaction& t)
    {
        for (auto const& name : std::exchange(t.unasked, {}))
            t.votes.handle(name, vote::no);
        if (std::ranges::any_of(t.demands, [](auto const& d) { return !d.second.is_granted; }))
            release_places(t);
    }

    void ask(transaction_ptr const& t, std::string const& name)
    {
        std::vector<std::any> changes;
        for (auto const& part : t->parts)
            if (*participants_->name_of(part.by()) == name)
                changes.push_back(part.change());
        ++t->unanswered;
        participants_->prepare(name, t->key, std::move(changes),
                               [self = shared_from_this(), t, name](error_code ec, vote v) {
                                   self->voted(t, name, ec, v);
                               });
    }

    void voted(transaction_ptr const& t, std::string const& name, error_code ec, vote v)
    {
        --t->unanswered;
        if (ec)
            settler_->expect_leftovers();
        // It was aborted, and the abort may have overtaken the prepare.
        if (t->at == transaction::decided) {
            if (ec || v == vote::yes)
                participants_->decide(name, t->key, false, [](error_code, bool) {});
            return;
        }
        if (!ec) // After an error it may be prepared, so it must still hear the decision.
            t->votes.handle(name, v);
        if (t->at == transaction::yielding)
            return yield(t);
        if (t->at != transaction::voting)
            return;
        if (ec || v == vote::no)
            return refused(t, name, ec,
                           v == vote::no ? participants_->refusal(name) : refusal_details());
        if (t->votes.unanimous())
            commit(t);
        else if (participants_->prepares_in_order(name))
            advance(t);
    }

    void refused(transaction_ptr const& t, std::string const& name, error_code ec,
                 refusal_details const& why)
    {
        t->result.refused_by = name;
        t->result.reason = ec;
        t->result.cause = why.cause;
        t->result.sqlstate = why.sqlstate;
        stop_asking(*t);
        if (commit_log::is_single(t->key)) {
            if (ec)
                settler_->lose_track(name);
            return end(t, ec);
        }
        if (why.lacks_place)
            return may_wait_for_places(*t) ? yield(t) : abort(t);
        // A database reports a rival's lock as errc::unavailable.
        if (ec && ec != errc::unavailable)
            return abort(t);
        if (!log_->is_shared())
            return t->meets_leftovers ? yield(t) : abort(t);
        if (participants_->doubtful_refusals(t->names) != t->doubtful_refusals)
            return yield(t);
        t->at = transaction::inquiring;
        participants_->tries(
            name, t->id,
            [self = shared_from_this(), t](error_code why, std::vector<std::string> const& keys) {
                if (t->at != transaction::inquiring)
                    return;
                if (why)
                    return self->abort(t, why);
                if (std::ranges::any_of(keys, [&](auto const& key) { return key != t->key; }))
                    return self->yield(t);
                self->look_for_released_rival(t);
            });
    }

    /// Whether another try can succeed, and would begin within `silence_max` of the call.
    bool may_wait_for_places(transaction const& t) const
    {
        return world_.now() - t.called < silence_max_ - pause_max() &&
               std::ranges::all_of(t.demands, [](auto const& d) { return d.second.can_fit; });
    }
    std::chrono::nanoseconds pause_max() const { return silence_max_ / 4; }

    void look_for_released_rival(transaction_ptr const& t)
    {
        log_->catch_up([self = shared_from_this(), t](error_code ec) {
            if (!self->log_ || t->at != transaction::inquiring)
                return;
            if (!ec && decision_notes::last_try(self->decisions(), t->id) > t->seen)
                return self->yield(t);
            self->abort(t, ec);
        });
    }

    /// Waits for all votes first, because a prepare that followed the note would go unnoticed.
    void yield(transaction_ptr const& t)
    {
        t->at = transaction::yielding;
        if (t->unanswered != 0)
            return;
        t->yields = true;
        if (!log_->is_shared() || (t->votes.prepared().empty() && t->votes.complete()))
            return tell(t);
        t->at = transaction::being_written;
        log_->write(decision_notes::release(t->id, ids_kept_),
                    [self = shared_from_this(), t](error_code ec, commit_answer const&) {
                        if (self->log_)
                            ec ? self->end(t, ec) : self->tell(t);
                    });
    }

    void try_again(transaction& last)
    {
        last.timer.cancel();
        release_places(last);
        auto const t = std::make_shared<transaction>(world_, last.id, last.names, last.who);
        // It needs a key for an abort while it waits.
        t->key = decision_notes::key(decisions(), t->id, start_, ++last_number_);
        t->parts = std::move(last.parts);
        t->changes = last.changes;
        t->next_calls = std::exchange(last.next_calls, {});
        t->began = last.began;
        t->called = last.called;
        t->result.refused_by = last.result.refused_by;
        running_[t->id] = t;
        pause(t);
    }

    /// The pause is random and grows with the age of the call, so that rivals do not meet again.
    void pause(transaction_ptr const& t)
    {
        std::chrono::nanoseconds const age = world_.now() - t->called;
        if (age / 3 >= silence_max_)
            return abort(t, errc::timed_out);
        auto const longest = (std::min)(age + std::chrono::milliseconds(1), pause_max());
        auto const drawn = world_.entropy() % (static_cast<std::uint64_t>(longest.count()) + 1);
        set(t->timer, std::chrono::nanoseconds(static_cast<std::int64_t>(drawn)),
            [this, t] { look_for_rivals(t); });
    }

    void look_for_rivals(transaction_ptr const& t)
    {
        BOOST_ASSERT(t->at == transaction::awaiting_rivals);
        t->seen = decision_notes::last_try(decisions(), t->id);
        t->has_rivals = false;
        t->unanswered = t->names.size();
        limit_silence(t);
        for (auto const& name : t->names)
            participants_->tries(name, t->id,
                                 [self = shared_from_this(), t,
                                  name](error_code ec, std::vector<std::string> const& keys) {
                                     if (t->at != transaction::awaiting_rivals)
                                         return;
                                     if (!ec)
                                         self->resolve_rivals(t, name, keys);
                                     self->looked(t, name, ec);
                                 });
    }

    /// A rival whose coordinator may live gets `silence_max` to finish.
    void resolve_rivals(transaction_ptr const& t, std::string const& name,
                        std::vector<std::string> const& keys)
    {
        for (auto const& key : keys) {
            t->has_rivals = true;
            if (!settler_->is_over(key) && world_.now() - t->called < silence_max_)
                continue;
            ++t->unanswered;
            settler_->resolve(name, key,
                              [self = shared_from_this(), t, name](error_code ec, bool, bool) {
                                  self->looked(t, name, ec);
                              });
        }
    }

    void looked(transaction_ptr const& t, std::string const& name, error_code ec)
    {
        if (t->at != transaction::awaiting_rivals)
            return;
        if (ec == errc::acknowledged_data_lost) { // The rival may have taken effect.
            t->at = transaction::decided;
            return end(t, ec);
        }
        if (ec) {
            t->result.refused_by = name;
            return abort(t, ec);
        }
        if (--t->unanswered != 0)
            return;
        if (t->has_rivals)
            return pause(t);
        if (!decisions().committed(t->id))
            return prepare(t);
        t->at = transaction::decided;
        t->result = {.committed = true};
        end(t, {});
    }

    void abort(transaction_ptr const& t, error_code reason = {})
    {
        BOOST_ASSERT(!t->commit);
        if (reason)
            t->result.reason = reason;
        t->votes.give_up();
        stop_asking(*t);
        if (!log_->is_shared()) // A single coordinator presumes abort, and writes nothing.
            return tell(t);
        t->has_proposed_abort = true;
        write(t, decision_notes::finishing(commit_command::kind::abort, t->key, ids_kept_));
    }

    void commit(transaction_ptr const& t)
    {
        BOOST_ASSERT(t->at == transaction::voting);
        BOOST_ASSERT(t->votes.unanimous());
        if (commit_log::is_single(t->key)) { // The change is made. The rest only remembers the id.
            t->result.committed = true;
            if (running_.size() <= early_answers_max)
                t->who->complete_all({}, t->result);
        }
        if (!t->votes.prepared().empty())
            return write(t, {commit_command::kind::commit, t->key, t->votes.prepared(), t->began});
        t->result.committed = true; // All participants are read-only.
        tell(t);
    }

    void write(transaction_ptr const& t, commit_command c)
    {
        BOOST_ASSERT(t->at != transaction::decided);
        t->at = transaction::being_written;
        settler_->write_ends();
        bool const to_commit = c.what == commit_command::kind::commit;
        log_->write(std::move(c), [self = shared_from_this(), t,
                                   to_commit](error_code ec, commit_answer const& a) {
            if (!self->log_)
                return;
            BOOST_ASSERT(t->at == transaction::being_written);
            if (to_commit && (ec == errc::record_too_large || ec == errc::too_large))
                return self->abort(t, ec);
            // The decision may be on disk. No participant is told until the next settlement or
            // opening finds out.
            if (ec && !self->log_->is_shared())
                return self->fail_(ec);
            if (ec)
                return self->end(t, ec);
            t->commit = a.committed;
            if (a.id_committed)
                t->result = {.committed = true};
            else if (to_commit) // Another member has given it up.
                return self->abort(t, errc::timed_out);
            self->tell(t);
        });
    }

    void tell(transaction_ptr const& t)
    {
        BOOST_ASSERT(t->at != transaction::decided);
        if (t->commit ? !t->votes.unanimous() : decisions().decided_to_commit(t->key))
            return fail_(PERDURE_BROKEN_INVARIANT);
        t->at = transaction::decided;
        t->untold.insert(t->votes.prepared().begin(), t->votes.prepared().end());
        t->untold.insert(t->votes.waiting().begin(), t->votes.waiting().end());
        if (t->untold.empty())
            return finish(t);
        limit_silence(t);
        for (auto const& name : std::set(t->untold))
            participants_->decide(name, t->key, t->commit,
                                  [self = shared_from_this(), t, name](error_code ec, bool agreed) {
                                      if (t->untold.erase(name) == 0)
                                          return;
                                      if (ec)
                                          t->result.late.push_back(name);
                                      if (!ec && !agreed) {
                                          t->result.contradicted.push_back(name);
                                          self->participants_->mark_reported();
                                      }
                                      if (t->untold.empty())
                                          self->finish(t);
                                  });
    }

    void finish(transaction_ptr const& t)
    {
        BOOST_ASSERT(t->at == transaction::decided);
        BOOST_ASSERT(t->untold.empty());
        if (!t->result.late.empty() || t->unanswered != 0)
            settler_->expect_leftovers();
        for (auto const& name : t->result.late)
            settler_->hurry(name);
        if (t->yields) // If an operator has made a part, another try would repeat it.
            return t->result.contradicted.empty() ? try_again(*t) : end(t, errc::timed_out);
        if (t->commit && t->result.late.empty())
            t->takes_locks ? settler_->forget_soon(t->key) : settler_->forget(t->key);
        end(t, {});
    }

    void end(transaction_ptr const& t, error_code ec)
    {
        t->timer.cancel();
        release_places(*t);
        // Another coordinator may have committed the id meanwhile.
        bool const is_reused = !ec && log_ && t->result.committed && !t->commit &&
                               decision_notes::is_reused(decisions(), t->id, t->changes);
        t->result.committed = t->result.committed && !is_reused;
        t->result.aborted = !ec && !is_reused && !t->result.committed;
        ++(t->result.committed ? counters_.committed : ec ? counters_.unknown : counters_.aborted);
        participants_->hand_over(t->who, is_reused ? reused_id() : ec, t->result);
        running_.erase(t->id);
        for (auto& next : std::exchange(t->next_calls, {}))
            if (log_)
                commit(std::move(next));
            else
                next.who->complete_all(ec ? ec : errc::closed, {});
    }

    std::chrono::nanoseconds silence_max_;
    std::uint64_t ids_kept_;
    std::size_t record_bytes_max_;
    decision_store* log_ = nullptr; // between start() and stop()
    std::shared_ptr<participant_links> participants_;
    std::shared_ptr<settler> settler_;
    std::function<void(error_code)> fail_;
    std::map<std::string, transaction_ptr> running_;               // by their ids
    std::map<std::uint64_t, place_queue<transaction_ptr>> queues_; // by server
    decision_notes::start start_;
    std::uint64_t last_number_ = 0;
    receiver_id receiver_;
    transaction_counters counters_;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
