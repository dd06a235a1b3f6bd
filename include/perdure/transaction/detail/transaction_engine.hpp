// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TRANSACTION_DETAIL_TRANSACTION_ENGINE_HPP
#define PERDURE_TRANSACTION_DETAIL_TRANSACTION_ENGINE_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/durable/report.hpp>
#include <perdure/error.hpp>
#include <perdure/time.hpp>
#include <perdure/transaction/commit_log.hpp>
#include <perdure/transaction/detail/decision_store.hpp>
#include <perdure/transaction/options.hpp>
#include <perdure/transaction/participant.hpp>
#include <perdure/world/any_world.hpp>
#include <perdure/world/detail/ask.hpp>
#include <perdure/world/detail/driver.hpp>

#include <boost/asio/error.hpp>

#include <algorithm>
#include <any>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

struct transaction_access; // metrics.hpp

/* The two-phase commit coordinator: collects votes, records commits, and sends the decisions. The
 *  functions of basic_transactions have the same names, and document these.
 *
 * Invariants:
 *   1. a transaction is decided once;
 *   2. participants hear commit only if all agreed, and never abort if the log says commit
 *      (checked in every build);
 *   3. a transaction or a settlement finishes only when it waits for no participant.
 */
class transaction_engine : public driver<transaction_engine, any_world> {
public:
    /// `name`: of this coordinator among those that share the store.
    transaction_engine(any_world world, transaction_options options,
                       std::unique_ptr<decision_store> decisions, std::string name = {})
        : driver(std::move(world)),
          options_(std::move(options)),
          log_(std::move(decisions)),
          name_(std::move(name)),
          again_(world_)
    {
        if (options_.silence_max <= std::chrono::nanoseconds(0))
            throw std::invalid_argument(
                "transaction_options::silence_max is not positive; participants need time to vote");
    }

    decision_store& store() const noexcept { return *log_; }
    asio::any_io_executor executor() const noexcept { return executor_; }
    bool has_ended() const noexcept { return !open_; }

    void add(std::string name, transaction_participant& p)
    {
        if (!participants_.emplace(std::move(name), &p).second)
            throw std::invalid_argument("transactions::add: there is a participant of this name");
    }

    void open(waiting<transaction_report> const& who)
    {
        log_->open([self = shared_from_this(), who](error_code ec, durable_report r) {
            self->opened_ = std::move(r);
            if (ec || !self->log_)
                return who->complete_all(ec ? ec : asio::error::operation_aborted,
                                         {.storage = self->opened_});
            self->log_open_ = true;
            self->begin(who);
        });
    }

    void commit(std::string id, std::vector<transaction_part> const& parts,
                waiting<transaction_result> const& who)
    {
        if (!open_)
            return who->complete_all(errc::closed, {});
        if (auto const same = running_.find(id); same != running_.end())
            return same->second->who->take_all(*who);
        if (decisions().committed(id)) {
            transaction_result known{.committed = true};
            for (auto const& [key, names] : decisions().untold())
                if (commit_log::id_of(key) == id && !ending_.contains(key))
                    known.late = names;
            return who->complete_all({}, known);
        }

        std::map<std::string, std::vector<std::any>> changes;
        for (auto const& part : parts) {
            auto const at = std::find_if(participants_.begin(), participants_.end(),
                                         [&](auto const& p) { return p.second == &part.by(); });
            if (at == participants_.end())
                return who->complete_all(asio::error::invalid_argument, {});
            changes[at->first].push_back(part.change());
        }
        if (changes.empty())
            return who->complete_all({}, {.committed = true});
        std::vector<std::string> names;
        names.reserve(changes.size());
        for (auto const& [name, unused] : changes) {
            // It may have made this change before a crash.
            if (may_decide(name) && !heard_.contains(name)) {
                ++counters_.aborted;
                return who->complete_all({}, {.refused_by = name, .reason = errc::timed_out});
            }
            names.push_back(name);
        }

        bool const single = names.size() == 1 && may_decide(names.front());
        auto const t = std::make_shared<transaction>(
            world_, decisions().key(id, life_, ++last_number_, single), std::move(names), who);
        t->began = log_->shared() ? decisions().decisions() : commit_log::alone;
        PERDURE_COSTLY_ASSERT(!running_.contains(id));
        running_.emplace(std::move(id), t);
        if (!single) // A single participant decides alone, so a timeout could not abort it.
            limit_silence(t);
        for (auto& [name, all] : changes)
            participants_[name]->prepare(
                t->key, std::move(all),
                [self = shared_from_this(), t, name = name](error_code ec, vote v) {
                    self->voted(t, name, ec, v);
                });
    }

    /// Resolves the in-doubt changes whose transaction is not running.
    void settle(waiting<transaction_report> const& who)
    {
        if (!open_)
            return who->complete_all(errc::closed, {});
        if (settling_)
            return settling_->who->take_all(*who);
        settling_ = std::make_shared<settlement>(world_, who);
        settling_->before = std::exchange(doubts_, {});
        // A transaction that is committed from here on may be missing from the participants'
        // answers.
        for (auto const& [key, unused] : decisions().untold())
            if (!runs(key))
                settling_->untold.push_back(key);
        set(settling_->silence, options_.silence_max, [this, s = settling_] {
            if (s->waits_for.empty())
                return;
            for (auto const& name : s->waits_for)
                s->report.silent.push_back({name, errc::timed_out});
            s->waits_for.clear();
            end(*s);
        });
        for (auto const& [name, unused] : participants_)
            settling_->waits_for.insert(name);
        if (participants_.empty())
            return end(*settling_);
        for (auto const& [name, p] : participants_)
            p->in_doubt([self = shared_from_this(), s = settling_,
                         name = name](error_code ec, std::vector<std::string> const& keys) {
                for (auto const& key : keys)
                    if (self->open_ && !s->waits_for.empty() && self->decisions().owns(key) &&
                        !self->runs(key)) {
                        if (self->due(*s, key))
                            self->settle(s, name, key);
                        else
                            ++s->report.under_way;
                    }
                self->settled(*s, name, ec);
            });
    }

    void close(waiting<> const& who)
    {
        if (!std::exchange(log_open_, false))
            return who->complete_all(errc::closed);
        stop();
        log_->close([who, self = shared_from_this()](error_code ec) { who->complete_all(ec); });
    }

    void abandon()
    {
        stop();
        log_open_ = false;
        log_.reset();
    }

    std::map<std::string, std::vector<std::string>> const& untold() const
    {
        return decisions().untold();
    }

    transaction_counters counters() const noexcept
    {
        auto c = counters_;
        c.running = running_.size();
        return c;
    }

private:
    struct transaction {
        transaction(any_world const& world, std::string k, std::vector<std::string> names,
                    waiting<transaction_result> w)
            : key(std::move(k)), votes(std::move(names)), who(std::move(w)), silence(world)
        {
        }

        std::string key;
        vote_count votes;
        std::uint64_t began = 0; // see commit_command::number
        enum { voting, being_written, decided } at = voting;
        bool commit = false;          // once it is decided
        std::set<std::string> untold; // likewise
        transaction_result result{};
        waiting<transaction_result> who;
        alarm<any_world> silence;
    };
    using transaction_ptr = std::shared_ptr<transaction>;

    struct settlement {
        settlement(any_world const& world, waiting<transaction_report> w)
            : who(std::move(w)), silence(world)
        {
        }

        std::vector<std::string> untold;          // keys, from before the participants were asked
        std::multiset<std::string> waits_for;     // once for each call that has no answer
        std::map<std::string, time_point> before; // see doubts_
        transaction_report report{};
        waiting<transaction_report> who;
        alarm<any_world> silence;
    };

    commit_log const& decisions() const { return log_->state(); }

    /// Whether one-phase commit is allowed. In a group, another member could get the same id and
    /// not know that the change was made.
    bool may_decide(std::string const& participant) const
    {
        return !log_->shared() && participants_.at(participant)->decides_alone();
    }

    void begin(waiting<transaction_report> const& who)
    {
        log_->execute({commit_command::kind::begin, name_, {}, world_.entropy()},
                      [self = shared_from_this(), who](error_code ec, commit_answer const& a) {
                          if (!self->log_open_)
                              ec = asio::error::operation_aborted;
                          if (ec == errc::unavailable || ec == errc::timed_out)
                              return self->begin(who); // Until there is a majority.
                          // This member has caught up by a snapshot, and does not know the number of its life.
                          if (ec == errc::result_forgotten)
                              return self->begin(who);
                          if (ec)
                              return who->complete_all(ec, {.storage = self->opened_});
                          self->life_ = a.life;
                          self->open_ = true;
                          self->settle(who);
                          if (self->log_->shared())
                              self->settle_again();
                      });
    }

    /// Settles periodically, so that the program need not clean up after other members.
    void settle_again()
    {
        set(again_, options_.silence_max, [this] {
            settle(std::make_shared<waiter_queue<void(error_code, transaction_report)>>(executor_));
            settle_again();
        });
    }

    /// Whether to resolve a prepared change: no coordinator counts its votes, or one has done so
    /// for too long.
    bool due(settlement const& s, std::string const& key)
    {
        if (!log_->shared() || decisions().decided_to_commit(key) ||
            !decisions().may_be_committed(key))
            return true;
        auto const before = s.before.find(key);
        auto const since = before == s.before.end() ? world_.now() : before->second;
        doubts_.emplace(key, since);
        return world_.now() - since >= options_.silence_max;
    }

    bool runs(std::string const& key) const
    {
        auto const at = running_.find(std::string(commit_log::id_of(key)));
        return at != running_.end() && at->second->key == key;
    }

    void stop(error_code why = asio::error::operation_aborted)
    {
        open_ = false;
        again_.cancel();
        for (auto const& [id, t] : running_) {
            t->silence.cancel();
            count(*t, why);
            t->who->complete_all(why, t->result);
        }
        running_.clear();
        if (settling_) {
            settling_->silence.cancel();
            settling_->who->complete_all(why, settling_->report);
        }
        settling_.reset();
    }

    /// Limits the wait for votes, and later the wait for confirmations.
    void limit_silence(transaction_ptr const& t)
    {
        set(t->silence, options_.silence_max, [this, t] {
            if (t->at == transaction::decided) {
                t->result.late.insert(t->result.late.end(), t->untold.begin(), t->untold.end());
                t->untold.clear();
                return finish(t);
            }
            if (t->at == transaction::being_written)
                return; // The write decides.
            BOOST_ASSERT(!t->votes.complete());
            t->result.refused_by = t->votes.waiting().front();
            t->result.reason = errc::timed_out;
            abort(t);
        });
    }

    void voted(transaction_ptr const& t, std::string const& name, error_code ec, vote v)
    {
        if (!open_)
            return;
        // It was aborted, and the abort may have overtaken the prepare.
        if (t->at == transaction::decided) {
            if (ec || v == vote::yes)
                participants_[name]->decide(t->key, false, [](error_code, bool) {});
            return;
        }
        if (!ec) // After an error it may be prepared, so it must still hear the decision.
            t->votes.handle(name, v);
        if (t->at == transaction::being_written)
            return;
        if (ec || v == vote::no) {
            t->result.refused_by = name;
            t->result.reason = ec;
            return commit_log::is_single(t->key) ? end(t, ec) : abort(t);
        }
        if (t->votes.unanimous())
            commit(t);
    }

    void abort(transaction_ptr const& t)
    {
        BOOST_ASSERT(!t->commit);
        t->votes.give_up();
        if (log_->shared()) // A single coordinator presumes abort, and writes nothing.
            return write(t, {commit_command::kind::abort, t->key, {}, options_.ids_kept});
        tell(t);
    }

    void commit(transaction_ptr const& t)
    {
        BOOST_ASSERT(t->at == transaction::voting);
        BOOST_ASSERT(t->votes.unanimous());
        if (commit_log::is_single(t->key)) { // The change is made. The rest only remembers the id.
            t->result.committed = true;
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
        bool const to_commit = c.what == commit_command::kind::commit;
        log_->execute(std::move(c), [self = shared_from_this(), t,
                                     to_commit](error_code ec, commit_answer const& a) {
            if (!self->open_)
                return;
            BOOST_ASSERT(t->at == transaction::being_written);
            if (to_commit && (ec == errc::record_too_large || ec == errc::too_large)) {
                t->result.reason = ec;
                return self->abort(t);
            }
            // The decision may be on disk. No participant is told until the next settlement or
            // opening finds out.
            if (ec && !self->log_->shared())
                return self->stop(ec);
            if (ec)
                return self->end(t, ec);
            t->commit = a.committed;
            if (a.id_committed) {
                t->result = {.committed = true};
            } else if (to_commit) { // Another member has given it up.
                t->result.reason = errc::timed_out;
                return self->abort(t);
            }
            self->tell(t);
        });
    }

    void tell(transaction_ptr const& t)
    {
        BOOST_ASSERT(t->at != transaction::decided);
        if (t->commit ? !t->votes.unanimous() : decisions().decided_to_commit(t->key))
            return stop(PERDURE_BROKEN_INVARIANT);
        t->at = transaction::decided;
        t->untold.insert(t->votes.prepared().begin(), t->votes.prepared().end());
        t->untold.insert(t->votes.waiting().begin(), t->votes.waiting().end());
        if (t->untold.empty())
            return finish(t);
        limit_silence(t);
        for (auto const& name : std::set(t->untold))
            participants_[name]->decide(
                t->key, t->commit,
                [self = shared_from_this(), t, name](error_code ec, bool agreed) {
                    if (!self->open_ || t->untold.erase(name) == 0)
                        return;
                    if (ec)
                        t->result.late.push_back(name);
                    else if (!agreed)
                        t->result.contradicted.push_back(name);
                    if (t->untold.empty())
                        self->finish(t);
                });
    }

    void finish(transaction_ptr const& t)
    {
        BOOST_ASSERT(t->at == transaction::decided);
        BOOST_ASSERT(t->untold.empty());
        if (t->commit && t->result.late.empty())
            forget(t->key);
        end(t, {});
    }
    void end(transaction_ptr const& t, error_code ec)
    {
        t->silence.cancel();
        count(*t, ec);
        t->who->complete_all(ec, t->result);
        running_.erase(std::string(commit_log::id_of(t->key)));
    }
    void count(transaction const& t, error_code ec)
    {
        ++(t.result.committed ? counters_.committed : ec ? counters_.unknown : counters_.aborted);
    }

    /// Records that all participants know. No caller waits for it, because without it they are only
    /// asked once more.
    void forget(std::string const& key)
    {
        if (!decisions().decided_to_commit(key))
            return;
        ending_.insert(key);
        log_->execute({commit_command::kind::end, key, {}, options_.ids_kept},
                      [self = shared_from_this(), key](error_code, commit_answer const&) {
                          self->ending_.erase(key);
                      });
    }

    void settle(std::shared_ptr<settlement> const& s, std::string const& name,
                std::string const& key)
    {
        s->waits_for.insert(name);
        bool const committed = decisions().decided_to_commit(key),
                   made = commit_log::is_single(key);
        if (committed || (!made && (!log_->shared() || !decisions().may_be_committed(key))))
            return tell(s, name, key, committed);
        using kind = commit_command::kind;
        log_->execute(
            made ? commit_command{kind::commit, key, {name}, commit_log::alone}
                 : commit_command{kind::fence, key, {}, 0},
            [self = shared_from_this(), s, name, key](error_code ec, commit_answer const& a) {
                if (ec == errc::too_large && self->open_ && self->log_->shared())
                    return self->fence_without_id(s, name, key);
                if (ec || !self->open_)
                    return self->settled(*s, name, ec);
                self->tell(s, name, key, a.committed);
            });
    }

    /// An id that is too large for the group would stay prepared for ever. A fence needs only the
    /// key's prefix.
    void fence_without_id(std::shared_ptr<settlement> const& s, std::string const& name,
                          std::string const& key)
    {
        log_->execute(
            {commit_command::kind::fence, key.substr(0, key.find('/') + 1), {}, 0},
            [self = shared_from_this(), s, name, key](error_code ec, commit_answer const&) {
                if (ec || !self->open_)
                    return self->settled(*s, name, ec);
                self->tell(s, name, key, self->decisions().decided_to_commit(key));
            });
    }

    void tell(std::shared_ptr<settlement> const& s, std::string const& name, std::string const& key,
              bool commit)
    {
        participants_[name]->decide(
            key, commit,
            [self = shared_from_this(), s, name, key, commit](error_code ec, bool agreed) {
                if (!ec && !agreed)
                    s->report.contradicted.push_back(name);
                else if (!ec)
                    ++(commit ? s->report.committed : s->report.aborted);
                if (!ec && self->open_ && commit_log::is_single(key))
                    self->forget(key);
                self->settled(*s, name, ec);
            });
    }

    void settled(settlement& s, std::string const& name, error_code ec)
    {
        auto const call = s.waits_for.find(name);
        if (!open_ || call == s.waits_for.end())
            return; // Too late.
        s.waits_for.erase(call);
        if (ec)
            s.report.silent.push_back({name, ec});
        if (s.waits_for.empty())
            end(s);
    }

    void end(settlement& s)
    {
        BOOST_ASSERT(s.waits_for.empty());
        s.silence.cancel();
        auto const knows = [&](std::string const& participant) {
            return participants_.contains(participant) &&
                   std::none_of(
                       s.report.silent.begin(), s.report.silent.end(),
                       [&](auto const& other) { return other.participant == participant; });
        };
        for (auto const& key : s.untold) {
            auto const at = decisions().untold().find(key);
            if (at == decisions().untold().end())
                continue;
            if (std::all_of(at->second.begin(), at->second.end(), knows))
                forget(key);
            else
                ++s.report.untold;
        }
        for (auto const& [name, unused] : participants_)
            if (knows(name))
                heard_.insert(name);
        s.report.storage = opened_;
        s.who->complete_all({}, s.report);
        settling_.reset();
    }

    transaction_options options_;
    std::unique_ptr<decision_store> log_; // until abandon()
    std::string name_;
    std::map<std::string, transaction_participant*> participants_;
    std::map<std::string, transaction_ptr> running_; // by their ids
    std::set<std::string> heard_; // participants that have reported their in-doubt changes
    // keys that all participants have confirmed, whose end is not on disk yet
    std::set<std::string> ending_;
    std::shared_ptr<settlement> settling_;
    /// Prepared changes of other members' transactions, with the time when each was first seen.
    std::map<std::string, time_point> doubts_;
    alarm<any_world> again_;
    std::uint64_t life_ = 0, last_number_ = 0;
    transaction_counters counters_;
    bool open_ = false;     // it takes transactions
    bool log_open_ = false; // even before that, and after an error, until close()
    durable_report opened_{};
};

} // namespace perdure::detail

#endif
