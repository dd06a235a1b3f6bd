// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_DETAIL_GROUP_BACKUP_RUNNER_HPP
#define PERDURE_STANDBY_DETAIL_GROUP_BACKUP_RUNNER_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/life_cycle.hpp>
#include <perdure/durable/detail/command_log.hpp>
#include <perdure/durable/detail/committed_log.hpp>
#include <perdure/durable/detail/manifest.hpp>
#include <perdure/durable/detail/thrown.hpp>
#include <perdure/standby/detail/backup_core.hpp>
#include <perdure/standby/detail/backup_engine.hpp>
#include <perdure/standby/detail/backup_mirror.hpp>
#include <perdure/world/detail/explained.hpp>
#include <perdure/world/detail/runner.hpp>

#include <boost/asio/error.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <exception>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>

namespace perdure::detail {

/* Runs a group's backup on one member: a backup_core and a backup_mirror for each term, which is a
 * time in which this member leads and has the storage's lock.
 *
 * A former leader may take the lock before it notices that it was replaced. That does no harm,
 * because it too sends only committed entries, and the leader then begins a new term.
 */
template <class World>
class group_backup_runner final : public backup_engine,
                                  public runner<group_backup_runner<World>, World> {
    using base = runner<group_backup_runner, World>;
    using base::executor_, base::run, base::world_;
    using phase = life_cycle::phase;

public:
    group_backup_runner(World world, std::shared_ptr<state_engine> const& state,
                        storage_factory connect, backup_options options)
        : base(std::move(world)),
          apart_(world_.apart()),
          state_(state->host() ? state->host() : state),
          connect_(std::move(connect)),
          options_(std::move(options))
    {
    }

    asio::any_io_executor const& executor() const noexcept override { return executor_; }
    std::string const& directory() const noexcept override { return state_->directory(); }

    backup_status status() const override
    {
        auto s = term_ ? term_->core.status(world_.now()) : backup_status();
        s.bytes += earlier_.bytes;
        s.failures += earlier_.failures;
        if (!is_sending())
            s.cause = earlier_.cause;
        // Commands that were sent do not count while a restore cannot reach them.
        if (unconfirmed_since_)
            s.age = (std::max<std::chrono::nanoseconds>)(s.age, world_.now() - *unconfirmed_since_);
        return s;
    }

    void open(waiting<> who) override
    {
        error_code ec;
        if (life_.is(phase::initial))
            ec = log() ? check_backup_encryption(state_->options()) : errc::closed;
        if (!ec)
            ec = life_.begin_opening();
        who->complete_all(ec);
        if (ec)
            return;
        life_.opened();
        this->run_later();
    }

    void reach(position at, waiting<> who) override
    {
        if (auto const refused = life_.refusal())
            return who->complete_all(refused);
        reaching_.emplace(at, std::move(who));
        if (is_sending())
            term_->core.want(at);
        this->run_later();
    }

    void abandon() override
    {
        life_.closed();
        this->cancel_alarm();
        term_ = nullptr;
        answer_all(asio::error::operation_aborted);
    }

    bool has_ended() const noexcept { return life_.is(phase::closed); }

    bool step()
    {
        if (!life_.is(phase::open))
            return false;
        if (log() == nullptr) {
            life_.fail(errc::closed);
            this->cancel_alarm();
            stop_leading(errc::closed, errc::closed);
            return false;
        }
        auto const now = world_.now();
        this->run_at(after(now, pause()));
        if (!log()->leads(world_.now_with_suspend())) {
            stop_leading({},
                         explained(errc::unavailable,
                                   "the backup on a member that does not lead; ask the leader"));
            return false;
        }
        auto const refusal = log()->refusal();
        if (refusal && term_)
            end_term(refusal);
        if (term_ && term_->core.has(0))
            unconfirmed_since_.reset();
        else if (!unconfirmed_since_)
            unconfirmed_since_ = now;
        if (refusal)
            answer_all(earlier_.cause = refusal);
        else if (!term_ && now >= retry_at_)
            begin_term();
        return term_ && step_term(now);
    }

private:
    struct term {
        explicit term(backup_options const& o) : core(o) {}

        backup_core core;
        std::shared_ptr<backup_mirror> mirror; ///< Only jobs use it.
        std::shared_ptr<manifest const> state;
        std::shared_ptr<committed_reader> reader;
        bool wants_read = false;
    };

    /// Null once the member has stopped.
    committed_log* log() const { return state_->log() ? state_->log()->committed() : nullptr; }
    bool is_sending() const { return term_ && term_->core.life().is(phase::open); }
    std::chrono::nanoseconds pause() const
    {
        return (std::min<std::chrono::nanoseconds>)(options_.every, std::chrono::seconds(1));
    }

    /// Runs `work(mirror, files, ec)` apart from the state's own jobs, and then `f(ec, result)`,
    /// unless the term has ended.
    template <class Work, class F>
    void job(Work work, F f)
    {
        apart_.file_job([m = term_->mirror, work = std::move(work)](
                            any_files& files, error_code& ec) { return work(*m, files, ec); },
                        [weak = this->weak_from_this(), of = std::weak_ptr(term_),
                         f](error_code ec, auto... result) {
                            auto const self = weak.lock();
                            if (!self || of.expired())
                                return;
                            if (self->log() != nullptr)
                                f(ec, std::move(result)...);
                            self->run();
                        });
    }

    void begin_term()
    {
        term_ = std::make_shared<term>(options_);
        try {
            term_->mirror = std::make_shared<backup_mirror>(connect_(), options_.part_bytes);
        } catch (...) {
            return end_term(code_of(std::current_exception(), errc::unavailable));
        }
        auto m = state_->manifest();
        m.log = log()->id();
        term_->state = std::make_shared<manifest const>(std::move(m));
        if (auto const ec = term_->core.open())
            return end_term(ec);
        auto const& o = state_->options();
        auto const& keys = o.log.packing.encryption;
        backup_mirror::source const from{state_directory(o.directory), keys, keys != nullptr, true};
        job([from, state = term_->state, next = log()->entries().next](
                backup_mirror& mirror, any_files& files,
                error_code& ec) { return mirror.inspect(files, from, *state, next, ec); },
            [this](error_code ec, backup_end end) {
                if (ec)
                    return end_term(ec);
                auto const first = term_->core.on_inspected(std::move(end), log()->entries(),
                                                            world_.now(), options_.unix_time_ms());
                term_->reader = log()->follow(first, this->on_loop([this] { this->run_later(); }));
            });
    }

    /// Returns whether it wants another step at once.
    bool step_term(time_point now)
    {
        auto& core = term_->core;
        while (!reaching_.empty() && core.has(reaching_.begin()->first))
            reaching_.extract(reaching_.begin()).mapped()->complete_all({});
        auto e = core.step(now, log()->entries().next - 1);
        if (auto const ec = core.life().failure()) {
            end_term(ec);
            return false;
        }
        if (e.verdict)
            claim();
        if (e.round)
            send(std::move(*e.round));
        if (e.wake_at)
            this->run_at(*e.wake_at);
        term_->wants_read = term_->wants_read || e.read;
        return term_->wants_read && read();
    }

    void claim()
    {
        job([first = term_->core.first_needed()](backup_mirror& m, any_files& files,
                                                 error_code& ec) { m.claim(files, first, 1, ec); },
            [this](error_code ec) {
                if (ec)
                    return end_term(ec);
                term_->core.on_opened({}, world_.now());
                if (!reaching_.empty())
                    term_->core.want(reaching_.rbegin()->first);
            });
    }

    /// Returns whether there were new entries.
    bool read()
    {
        auto const count = term_->reader->read(
            options_.part_bytes,
            [&core = term_->core](position at, std::span<std::byte const> record) {
                core.on_record(at, record);
            });
        if (!count)
            end_term(errc::log_truncated); // The next term notes the gap.
        if (count.value_or(0) == 0)
            return false;
        term_->wants_read = false;
        term_->core.on_read({});
        return true;
    }

    void send(backup_round round)
    {
        if (round.part && !round.part->is_finished)
            round.part->unix_ms = options_.unix_time_ms();
        job([round = std::move(round), state = term_->state, random = world_.entropy()](
                backup_mirror& m, any_files& files,
                error_code& ec) { return m.run(files, round, *state, random, ec); },
            [this](error_code ec, backup_round::result const& r) {
                if (ec == errc::locked)
                    return end_term(ec);
                term_->core.on_round(ec, r);
                if (r.unsent)
                    state_->distrust_snapshots();
                if (r.lacks_snapshot && !r.more && !ec)
                    state_->group_snapshot(make_arriving<snapshot_info>(
                                               [](error_code, snapshot_info const&) {}, executor_),
                                           true);
            });
    }

    void end_term(error_code const& why)
    {
        auto const s = status();
        earlier_ = {.bytes = s.bytes, .cause = why, .failures = s.failures + (why ? 1 : 0)};
        if (!term_)
            return;
        if (s.age.count() != 0)
            unconfirmed_since_ = world_.now() - s.age;
        if (term_->mirror) // Releasing the lock blocks.
            apart_.file_job([m = term_->mirror](any_files&, error_code&) { m->release(); },
                            [](error_code) {});
        term_ = nullptr;
        retry_at_ = after(world_.now(), pause());
    }

    void stop_leading(error_code const& cause, error_code const& answer)
    {
        end_term(cause);
        unconfirmed_since_.reset();
        answer_all(answer);
    }

    void answer_all(error_code const& why)
    {
        for (auto const& [at, who] : std::exchange(reaching_, {}))
            who->complete_all(why);
    }

    World apart_;
    std::shared_ptr<state_engine> state_;
    storage_factory connect_;
    backup_options options_;
    life_cycle life_;
    std::shared_ptr<term> term_; ///< Null between two terms.
    backup_status earlier_;      ///< The sums of earlier terms, and why the last one ended.
    time_point retry_at_ = (time_point::min)();
    /// Since then, this leader has not known that the storage has a state that can be restored.
    std::optional<time_point> unconfirmed_since_;
    std::multimap<position, waiting<>> reaching_;
};

template <class World>
std::shared_ptr<backup_engine> make_backup_engine(World const& world,
                                                  std::shared_ptr<state_engine> const& state,
                                                  storage_factory& connect, backup_options& options)
{
    return std::make_shared<group_backup_runner<World>>(world, state, std::move(connect),
                                                        checked(std::move(options)));
}

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
