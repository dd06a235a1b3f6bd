// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_DETAIL_PRIMARY_CORE_HPP
#define PERDURE_STANDBY_DETAIL_PRIMARY_CORE_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/durable/detail/disk_log.hpp>
#include <perdure/replicated/peer_link.hpp>
#include <perdure/standby/copy_count.hpp>
#include <perdure/standby/detail/message.hpp>
#include <perdure/standby/detail/primary_engine.hpp>
#include <perdure/standby/detail/snapshot_giver.hpp>
#include <perdure/standby/detail/standby_disk.hpp>
#include <perdure/time.hpp>
#include <perdure/wal/answer_repair.hpp>
#include <perdure/wal/log_follower.hpp>
#include <perdure/world/detail/alarm.hpp>
#include <perdure/world/detail/run_on.hpp>

#include <boost/asio/bind_executor.hpp>
#include <boost/asio/error.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Stands between a durable state and its log, and lets the state know of a record when as many disks have it as were asked for.
 *
 *     own disk -> logged() -> sent to standbys -> on their disks -> settle() -> applied and acknowledged
 *
 * What is on the own disk stays in memory until the standbys got it; one that is slower is read to from the disk.
 *
 * Invariants:
 *   1. only records on the own disk are acknowledged (checked in every build);
 *   2. the records in memory end with the last one on the own disk;
 *   3. no standby counts for more than the own disk has;
 *   4. the bytes under way to a standby are those of its unconfirmed messages;
 *   5. positions and epochs only grow.
 */
template <class World>
class primary_core final : public primary_engine,
                           public log_copier,
                           public std::enable_shared_from_this<primary_core<World>> {
public:
    primary_core(World world, std::shared_ptr<state_engine> state, primary_options options)
        : world_(std::move(world)),
          executor_(world_.get_executor()),
          state_(std::move(state)),
          options_(std::move(options)),
          needed_(options_.wait_for),
          count_(ids_of(options_.standbys)),
          timer_(world_)
    {
    }

    asio::any_io_executor const& executor() const noexcept override { return executor_; }
    std::string address() const override { return link_ ? link_->address() : std::string(); }

    void open(opening who) override
    {
        if (phase_ != phase::initial)
            return who->complete_all(phase_ == phase::open ? errc::already_open : errc::closed, {});
        phase_ = phase::opening;
        opening_ = std::move(who);
        attach_when_idle();
    }

    void wait_for(standbys s) override { needed_ = s; }

    primary_status status() const override
    {
        primary_status s{epochs_.newest(), last_, settled_, {}, refusal()};
        for (auto const& m : options_.standbys) {
            auto const at = standbys_.find(m.id);
            s.standbys.push_back({m.id, at != standbys_.end() && is_there(at->second),
                                  at == standbys_.end() ? 0 : at->second.last});
        }
        return s;
    }

    std::string const& directory() const noexcept override { return state_->directory(); }

    void abandon() override
    {
        end(asio::error::operation_aborted);
        phase_ = phase::closed;
        state_.reset();
    }

    // -- what the state asks of its log

    error_code refusal() const override
    {
        if (phase_ == phase::deposed)
            return errc::deposed;
        if (phase_ != phase::open)
            return broken_ ? broken_ : error_code(errc::closed);
        if (options_.lease.epoch() != 0 && !options_.lease.held())
            return errc::lease_expired;
        if (options_.refuse_after.count() == 0 || needed_ == standbys::none)
            return {};
        std::size_t there = 0;
        for (auto const& [id, s] : standbys_)
            there += s.following && world_.now() - s.heard < options_.refuse_after;
        bool const enough = there >= (needed_ == standbys::one ? 1 : options_.standbys.size());
        return enough || world_.now() - begun_ < options_.refuse_after
                   ? error_code()
                   : error_code(errc::standby_away);
    }

    void proposed(std::vector<std::byte> record) override
    {
        BOOST_ASSERT(phase_ == phase::open);
        proposed_.push_back({std::move(record), needed_});
    }

    void logged(error_code ec, position first, std::size_t count) override
    {
        if (!ec && phase_ != phase::open)
            ec = phase_ == phase::deposed ? error_code(errc::deposed)
                                          : error_code(asio::error::operation_aborted);
        BOOST_ASSERT(count <= proposed_.size());
        BOOST_ASSERT(ec || first > last_);
        waiting_.push_back({ec, first, count});
        for (; count != 0; --count, proposed_.pop_front()) {
            auto& r = proposed_.front();
            if (ec)
                continue;
            last_ = first++;
            count_.logged(last_, r.needed);
            kept_bytes_ += r.bytes.size();
            kept_.push_back({last_, std::move(r.bytes)});
        }
        if (phase_ == phase::open)
            wake();
        else
            settle_up_to(0);
    }

    void log_ended() override
    {
        log_ = nullptr;
        wal_ = nullptr;
        proposed_.clear();
        waiting_.clear();
        end(errc::closed);
        phase_ = phase::closed;
    }

private:
    enum class phase : std::uint8_t { initial, opening, open, deposed, closed };

    struct record {
        std::vector<std::byte> bytes;
        standbys needed;
    };
    struct kept {
        position at;
        std::vector<std::byte> bytes;
    };
    /// Records that the log was told of, and the state was not.
    struct waiting {
        error_code ec;
        position first;
        std::size_t count;
    };

    struct standby {
        std::uint64_t session = 0; ///< 0: it has not said hello yet.
        bool following = false;
        bool reading = false;
        std::size_t sending = 0;   ///< Messages that the link has not taken yet,
        std::size_t giving = 0;    ///< and parts of a copy.
        position next = 1;         ///< To be sent.
        position last = 0;         ///< On its disk.
        std::size_t under_way = 0; ///< Bytes that were sent and that it has not written yet.
        std::deque<std::pair<position, std::size_t>> sent{};
        time_point heard{};
        std::int64_t asked = 0; ///< By its clock, when it said something last,
        position known = 0;     ///< and what was on our disk then.
        std::optional<basic_log_follower<World>> reader{};
        std::shared_ptr<snapshot_giver<World>> giver{};
    };

    static std::vector<member_id> ids_of(std::vector<member_address> const& all)
    {
        std::vector<member_id> ids(all.size());
        std::ranges::transform(all, ids.begin(), &member_address::id);
        return ids;
    }

    // -- opening

    /// Records that went past us would be missed.
    void attach_when_idle()
    {
        state_->when_current([self = this->shared_from_this()](error_code ec) {
            if (self->phase_ != phase::opening)
                return;
            if (ec)
                return self->opened(ec);
            if (self->state_->under_way() != 0)
                return run_on(self->executor_, [self] {
                    if (self->phase_ == phase::opening)
                        self->attach_when_idle();
                });
            self->attach();
        });
    }

    void attach()
    {
        BOOST_ASSERT(phase_ == phase::opening);
        BOOST_ASSERT(!log_);
        auto* const log = dynamic_cast<disk_log<World>*>(state_->log().get());
        auto* const wal = log && !log->is_copied() ? log->wal() : nullptr;
        if (!wal) // It has a primary already, or a log of the program's own.
            return opened(state_->log() ? errc::already_open : errc::closed);
        log_ = log;
        wal_ = wal;
        log->attach(this->shared_from_this());
        last_ = settled_ = wal->next_position() - 1;
        world_.async_file_job(
            [directory = state_->directory(), o = options_, from = log->opened_at(),
             next = last_ + 1, life = static_cast<std::uint32_t>(world_.entropy())](
                any_files& files, error_code& ec) {
                auto h = standby_disk::read_epochs(files, directory, ec);
                if (!ec)
                    begin_epoch(h, o, life, from, next, ec);
                if (!ec)
                    standby_disk::write_epochs(files, directory, h, ec);
                return h;
            },
            asio::bind_executor(executor_, [self = this->shared_from_this()](
                                               error_code ec, epoch_history const& h) {
                if (self->phase_ != phase::opening)
                    return;
                self->epochs_ = h;
                if (!ec)
                    self->listen(ec);
                self->opened(ec);
            }));
    }

    /** A new life of the epoch that this machine has, or the one that its lease stands for.
     *
     *  It has all that this process has logged, `from` on, and that no primary gave it: a copy of the directory may have got others there.
     */
    static void begin_epoch(epoch_history& h, primary_options const& o, std::uint32_t life,
                            position from, position next, error_code& ec)
    {
        auto const newest = h.newest();
        primary_epoch e{o.lease.epoch(), o.self, life,
                        h.empty() ? 1 : (std::min)(next, (std::max)(from, newest.first))};
        if (e.number == 0)
            e.number = h.empty() ? 1 : newest.number;
        bool const again = e.number == newest.number && e.primary == newest.primary;
        if (!again && (!e.deposes(newest) || (o.lease.epoch() == 0 && !h.empty())))
            ec = errc::stale_epoch; // Somebody else is primary: be promoted first.
        if (!ec)
            h.begin(e);
        BOOST_ASSERT(!newest.deposes(h.newest()));
    }

    void listen(error_code& ec)
    {
        BOOST_ASSERT(!epochs_.empty()); // Its epoch is on disk first.
        fit_messages(options_.network, state_->options().log);
        link_.emplace(world_, options_.network);
        link_->open(ec);
        if (ec)
            return;
        phase_ = phase::open;
        receive();
        beat();
    }

    void opened(error_code ec)
    {
        if (ec)
            phase_ = phase::closed;
        if (auto const who = std::exchange(opening_, nullptr))
            who->complete_all(ec, epochs_.newest());
    }

    // -- commands

    std::chrono::nanoseconds away_after() const { return 10 * options_.beat; }
    bool is_there(standby const& s) const
    {
        return s.following && world_.now() - s.heard < away_after();
    }

    /// Behind the others of the group that came to the disk together.
    void wake()
    {
        if (!std::exchange(awake_, true))
            run_on(executor_, [self = this->shared_from_this()] {
                self->awake_ = false;
                self->turn();
            });
    }

    void turn()
    {
        if (phase_ != phase::open)
            return;
        settle();
        for (auto& [id, s] : standbys_)
            feed(id, s);
        forget_sent();
        PERDURE_COSTLY_ASSERT(check_invariants() == 0);
    }

    void settle()
    {
        if (options_.lease.epoch() != 0 && !options_.lease.held())
            return depose();
        settled_ = (std::max)(settled_, count_.settled());
        if (settled_ > last_) {
            broken_ = PERDURE_BROKEN_INVARIANT;
            end(broken_);
            phase_ = phase::closed;
            return;
        }
        settle_up_to(settled_);
    }

    /// Tells the state, in order, of what is there and of what failed.
    void settle_up_to(position last)
    {
        while (log_ && !waiting_.empty()) {
            auto& w = waiting_.front();
            auto now = w;
            if (!w.ec)
                now.count = (std::min)(w.count, last + 1 - (std::min)(w.first, last + 1));
            if (now.count == 0)
                return;
            w.first += now.count;
            w.count -= now.count;
            if (w.count == 0)
                waiting_.pop_front();
            BOOST_ASSERT(now.ec || now.first + now.count - 1 <= settled_);
            log_->settle(now.ec, now.first, now.count);
        }
    }

    void depose()
    {
        end(errc::deposed);
        phase_ = phase::deposed;
    }

    /// Nothing is acknowledged any more.
    void end(error_code why)
    {
        timer_.cancel();
        for (auto& w : waiting_)
            w.ec = w.ec ? w.ec : why;
        settle_up_to(0);
        standbys_.clear();
        kept_.clear();
        link_.reset();
        if (auto const who = std::exchange(opening_, nullptr))
            who->complete_all(why, {});
    }

    // -- standbys

    void receive()
    {
        link_->async_receive(asio::bind_executor(
            executor_, [self = this->shared_from_this()](error_code ec, peer_message m) {
                if (ec || self->phase_ != phase::open)
                    return;
                do
                    self->handle(m.from, m.bytes);
                while (self->phase_ == phase::open && self->link_->try_receive(m));
                if (self->phase_ != phase::open)
                    return;
                self->turn();
                if (self->phase_ == phase::open)
                    self->receive();
            }));
    }

    void handle(member_id from, std::span<std::byte const> message)
    {
        using namespace standby_format;
        if (message.empty())
            return;
        error_code ec;
        auto& s = standbys_[from];
        switch (static_cast<kind>(message[0])) {
        case kind::hello: {
            auto const m = decode<hello>(message, ec);
            return ec ? void() : greet(from, s, m);
        }
        case kind::copy_ask: {
            auto const m = decode<copy_ask>(message, ec);
            return ec || m.session != s.session ? void() : give(from, s, m);
        }
        case kind::repair_ask: {
            auto const m = decode<repair_ask>(message, ec);
            return ec || m.session != s.session ? void() : mend(from, m);
        }
        case kind::follow: {
            auto const m = decode<follow>(message, ec);
            if (ec || m.session != s.session || m.from > last_ + 1)
                return;
            s.following = true;
            s.next = m.from;
            return heard(s, m.asked);
        }
        case kind::progress: {
            auto const m = decode<standby_format::progress>(message, ec);
            if (ec || m.session != s.session)
                return;
            if (!s.following) { // What it said before was lost: it hears no more, and greets us.
                s.session = 0;
                return;
            }
            for (; !s.sent.empty() && s.sent.front().first <= m.taken; s.sent.pop_front())
                s.under_way -= s.sent.front().second;
            s.last = (std::min)(m.last, last_);
            count_.on_disk(from, s.last);
            return heard(s, m.asked);
        }
        case kind::refusal: {
            auto const m = decode<standby_format::refusal>(message, ec);
            if (!ec && primary_epoch{m.number, m.primary}.deposes(epochs_.newest()))
                depose();
            return;
        }
        default: // Of a newer version.
            return;
        }
    }

    void heard(standby& s, std::int64_t asked)
    {
        s.heard = world_.now();
        s.asked = asked;
        s.known = last_;
    }

    void greet(member_id id, standby& s, standby_format::hello const& m)
    {
        if (m.epochs.newest().deposes(epochs_.newest()))
            return depose();
        s = {};
        s.session = m.session;
        s.heard = world_.now();
        bool const same = m.log == wal_->id();
        position const common = same ? epochs_.common(last_, m.epochs, m.last) : 0;
        standby_format::welcome const w{m.session, wal_->id(),
                                        common,    (std::max)(wal_->first_position(), behind_gap_),
                                        last_,     epochs_};
        // Behind what is still on its way to an earlier life of it.
        link_->async_send(id, standby_format::encode(w), [](error_code) {});
    }

    void give(member_id id, standby& s, standby_format::copy_ask const& m)
    {
        s.heard = world_.now();
        if (s.giving > parts_max)
            return; // It asks again while parts are on their way to it.
        if (!s.giver || (m.file == 0 && m.offset == 0 && !s.giver->prepares()))
            s.giver = std::make_shared<snapshot_giver<World>>(
                world_.apart(), state_, *wal_, "copy for standby " + std::to_string(id));
        s.giver->read(m, [self = this->shared_from_this(), id,
                          session = m.session](standby_format::copy_part part) {
            if (self->phase_ != phase::open || self->standbys_[id].session != session)
                return;
            // What is acknowledged by then may be in the snapshot already.
            part.whole = self->last_;
            ++self->standbys_[id].giving;
            self->link_->async_send(
                id, standby_format::encode(part), 1,
                asio::bind_executor(self->executor_, [self, id, session](error_code) {
                    auto const to = self->standbys_.find(id);
                    if (to != self->standbys_.end() && to->second.session == session)
                        --to->second.giving;
                }));
        });
    }

    /// What cannot be read, or was trimmed, is not answered: it asks again, and gives up when it is out of patience.
    void mend(member_id id, standby_format::repair_ask const& m)
    {
        async_answer_repair(
            *wal_, {m.bytes.begin(), m.bytes.end()},
            asio::bind_executor(
                executor_, [self = this->shared_from_this(), id, session = m.session](
                               error_code ec, std::vector<std::byte> const& answer) {
                    if (ec || self->phase_ != phase::open || self->standbys_[id].session != session)
                        return;
                    standby_format::repair_answer const found{session, answer};
                    self->link_->async_send(id, standby_format::encode(found), 1,
                                            [](error_code) {});
                }));
    }

    /// Sends what a standby does not have yet, as much as it takes.
    void feed(member_id id, standby& s)
    {
        if (!s.following || s.reading || s.next > last_ || s.under_way >= options_.sent_bytes_max)
            return;
        if (kept_.empty() || s.next < kept_.front().at)
            return read(id, s);
        if (s.sending != 0)
            return; // What comes meanwhile goes together.
        s.reader.reset();
        s.giver.reset();
        BOOST_ASSERT(s.next - kept_.front().at < kept_.size());
        batch b(s.next, room);
        for (auto at = kept_.begin() + static_cast<std::ptrdiff_t>(s.next - kept_.front().at);
             at != kept_.end() && b.size() < batch_bytes; ++at)
            b.add(at->bytes);
        send(id, s, b);
    }

    void read(member_id id, standby& s)
    {
        BOOST_ASSERT(!s.reading);
        auto& log = *wal_;
        if (!s.reader) {
            if (!log.is_open()) // The state is closing it.
                return;
            if (s.next <
                log.first_position()) { // Trimmed meanwhile: it will ask anew, and get a copy.
                s.following = false;
                s.session = 0;
                return;
            }
            s.reader.emplace(log, s.next, "standby " + std::to_string(id));
            s.giver.reset();
        }
        s.reading = true;
        s.reader->async_next(asio::bind_executor(
            executor_, [self = this->shared_from_this(), id, session = s.session](error_code ec) {
                auto const found = self->standbys_.find(id);
                if (self->phase_ != phase::open || found == self->standbys_.end() ||
                    found->second.session != session)
                    return;
                auto& of = found->second;
                of.reading = false;
                batch b(of.next, room);
                if (!ec)
                    of.reader->visit([&](position at, std::span<std::byte const> r) {
                        if (at != b.first + b.count)
                            self->behind_gap_ = at;
                        b.add(r);
                    });
                // It will ask anew, and get a copy if it needs what is behind a gap.
                if (ec || self->behind_gap_ > of.next) {
                    of.session = 0;
                    of.following = false;
                    return;
                }
                of.reader->release_read();
                self->send(id, of, b);
                self->feed(id, of); // The next part is read while this one is on its way.
            }));
    }

    /// The message with records, made in place.
    class batch {
    public:
        explicit batch(position at, std::size_t size = 0) : first(at)
        {
            bytes_.reserve(header_bytes + size);
            bytes_.resize(header_bytes);
        }
        void add(std::span<std::byte const> record)
        {
            byte_writer(bytes_).sized_bytes(record);
            ++count;
        }
        std::size_t size() const noexcept { return bytes_.size() - header_bytes; }
        std::vector<std::byte> const& message(standby const& s)
        {
            auto const header = standby_format::encode(
                standby_format::records{s.session, first, s.asked, s.known, count, {}});
            std::ranges::copy(header, bytes_.begin());
            return bytes_;
        }
        position first;
        std::uint32_t count = 0;

    private:
        inline static std::size_t const header_bytes =
            standby_format::encode(standby_format::records{}).size();
        std::vector<std::byte> bytes_;
    };

    void send(member_id id, standby& s, batch& b)
    {
        BOOST_ASSERT(b.first == s.next);
        s.next = b.first + b.count;
        ++s.sending;
        s.sent.emplace_back(s.next - 1, b.size());
        s.under_way += b.size();
        link_->async_send(id, b.message(s),
                          asio::bind_executor(executor_, [self = this->shared_from_this(), id,
                                                          session = s.session](error_code ec) {
                              auto const found = self->standbys_.find(id);
                              if (self->phase_ != phase::open || found == self->standbys_.end() ||
                                  found->second.session != session)
                                  return;
                              --found->second.sending;
                              if (!ec)
                                  self->feed(id, found->second);
                          }));
    }

    /// Records that all who follow have got; those who are slower read the disk.
    void forget_sent()
    {
        position wanted = last_ + 1;
        for (auto const& [id, s] : standbys_)
            if (s.following)
                wanted = (std::min)(wanted, s.next);
        while (!kept_.empty() &&
               (kept_.front().at < wanted || kept_bytes_ > options_.kept_bytes_max)) {
            BOOST_ASSERT(kept_bytes_ >= kept_.front().bytes.size());
            kept_bytes_ -= kept_.front().bytes.size();
            kept_.pop_front();
        }
    }

    void beat()
    {
        timer_.set(after(world_.now(), options_.beat), [self = this->shared_from_this()] {
            if (self->phase_ != phase::open)
                return;
            for (auto& [id, s] : self->standbys_)
                self->let_go(s);
            self->say_so();
            self->turn();
            if (self->phase_ == phase::open)
                self->beat();
        });
    }

    /// The log is kept for those who are there, or one that never comes back would fill the disk. One that does finds its place if the log
    /// still has it, and else gets a copy.
    void let_go(standby& s)
    {
        auto const silent = world_.now() - s.heard;
        if (silent >= away_after() && !s.reading)
            s.reader.reset();
        if (silent >= copying_max)
            s.giver.reset();
    }

    /// Those who follow hear that we are there, and the others who is primary: one of them may think that it is.
    void say_so()
    {
        auto const e = epochs_.newest();
        for (auto const& m : options_.standbys) {
            auto const at = standbys_.find(m.id);
            link_->try_send(m.id, at != standbys_.end() && at->second.session != 0
                                      ? batch(at->second.next).message(at->second)
                                      : standby_format::encode(
                                            standby_format::refusal{0, e.number, e.primary}));
        }
    }

    /// The number of the first invariant that does not hold, or 0.
    int check_invariants() const
    {
        if (settled_ > last_ && !broken_)
            return 1;
        if (!kept_.empty() && kept_.back().at != last_)
            return 2;
        for (auto const& [id, s] : standbys_) {
            if (s.last > last_)
                return 3;
            if (s.sent.empty() ? s.under_way != 0 : s.under_way < s.sent.front().second)
                return 4;
        }
        return 0;
    }

    static constexpr std::size_t parts_max = 4;
    /// Once it has all parts of a copy, a standby is silent until they are on its disk.
    static constexpr std::chrono::minutes copying_max{1};
    static constexpr std::size_t batch_bytes = 1 << 18, room = batch_bytes * 5 / 4;

    World world_;
    asio::any_io_executor executor_;
    std::shared_ptr<state_engine> state_; ///< Until abandon(): it owns us by its log.
    primary_options options_;
    phase phase_ = phase::initial;
    error_code broken_; ///< The check that has stopped it, if any.
    opening opening_;
    disk_log<World>* log_ = nullptr; ///< Null when it is gone.
    basic_wal<World>* wal_ = nullptr;
    epoch_history epochs_;
    time_point begun_ = world_.now();

    standbys needed_;
    std::deque<record> proposed_; ///< On their way to the own disk.
    std::deque<kept> kept_;       ///< There, and not sent to all.
    std::size_t kept_bytes_ = 0;
    std::deque<waiting> waiting_;
    copy_count count_;
    position last_ = 0; ///< On the own disk.
    position settled_ = 0;
    position behind_gap_ = 1; ///< Before it, positions are missing that a recovery gave up.
    bool awake_ = false;

    std::optional<basic_peer_link<World>> link_;
    std::map<member_id, standby> standbys_;
    alarm<World> timer_;
};

} // namespace perdure::detail

#endif
