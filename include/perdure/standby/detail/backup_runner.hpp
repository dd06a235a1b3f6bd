// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_DETAIL_BACKUP_RUNNER_HPP
#define PERDURE_STANDBY_DETAIL_BACKUP_RUNNER_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/durable/detail/disk_log.hpp>
#include <perdure/durable/detail/manifest.hpp>
#include <perdure/standby/detail/backup_core.hpp>
#include <perdure/standby/detail/backup_engine.hpp>
#include <perdure/standby/detail/backup_mirror.hpp>
#include <perdure/wal/log_follower.hpp>
#include <perdure/world/detail/runner.hpp>

#include <boost/asio/error.hpp>

#include <cstddef>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>

namespace perdure::detail {

/// Carries out the effects of a backup_core: it follows the state's log, runs the jobs of a
/// backup_mirror, and answers the callers.
template <class World>
class backup_runner final : public backup_engine, public runner<backup_runner<World>, World> {
    using base = runner<backup_runner, World>;
    using base::executor_, base::on_loop, base::run, base::world_;
    using phase = life_cycle::phase;

public:
    backup_runner(World world, std::shared_ptr<state_engine> state,
                  std::unique_ptr<backup_storage> storage, backup_options options)
        : base(std::move(world)),
          apart_(world_.apart()),
          state_(std::move(state)),
          mirror_(std::make_shared<backup_mirror>(std::move(storage), options.part_bytes)),
          options_(std::move(options)),
          core_(options_)
    {
    }

    asio::any_io_executor const& executor() const noexcept override { return executor_; }
    backup_status status() const override { return core_.status(world_.now()); }
    std::string const& directory() const noexcept override { return state_->directory(); }

    void open(waiting<> who) override
    {
        auto* const log = wal();
        // The manifest names the log once the state has opened.
        if (core_.life().is(phase::initial) &&
            (log == nullptr || state_->manifest().log == wal_format::log_id()))
            return who->complete_all(errc::closed);
        if (auto const refused = core_.open())
            return who->complete_all(refused);
        opening_ = std::move(who);
        error_code closed;
        hold_ = log->hold(log->first_position(), "backup", closed);
        if (closed)
            return opened(closed);
        auto const& o = state_->options();
        auto const& keys = o.log.packing.encryption;
        backup_mirror::source from{state_directory(o.directory), keys, o.encrypts_copies && keys};
        job(
            [from = std::move(from), state = current_manifest(),
             next = log->next_position()](backup_mirror& m, any_files& files, error_code& ec) {
                auto end = m.inspect(files, from, *state, next, ec);
                if (ec)
                    m.release();
                return end;
            },
            [this](error_code ec, backup_end end) {
                if (ec)
                    opened(ec);
                else
                    inspected(std::move(end));
            });
    }

    void reach(position at, waiting<> who) override
    {
        if (auto const refused = core_.life().refusal())
            return who->complete_all(refused);
        reaching_.emplace(at, std::move(who));
        core_.want(at);
        run();
    }

    void abandon() override
    {
        core_.abandon();
        end(asio::error::operation_aborted);
    }

    bool has_ended() const noexcept { return core_.life().is(phase::closed); }

    bool step()
    {
        while (!reaching_.empty() && core_.has(reaching_.begin()->first))
            reaching_.extract(reaching_.begin()).mapped()->complete_all({});
        auto* const log = wal();
        if (log == nullptr)
            core_.stop(errc::closed);
        auto e = core_.step(world_.now(), log ? log->next_position() - 1 : 0);
        if (core_.life().is(phase::failed)) {
            end(core_.life().failure());
            return false;
        }
        if (e.verdict)
            conclude(*e.verdict);
        if (e.read)
            read();
        if (e.round)
            send(std::move(*e.round));
        if (e.wake_at)
            this->run_at(*e.wake_at);
        return false;
    }

private:
    /// Null once the state is destroyed.
    basic_wal<World>* wal() const
    {
        auto* const disk = state_->disk();
        return disk ? disk->wal() : nullptr;
    }

    /// A copy for jobs, which run on another thread.
    std::shared_ptr<manifest const> current_manifest()
    {
        if (!manifest_ || *manifest_ != state_->manifest())
            manifest_ = std::make_shared<manifest const>(state_->manifest());
        return manifest_;
    }

    /// Runs `work(mirror, files, ec)` apart from the state's own jobs, and then `f(ec, result)`.
    template <class Work, class F>
    void job(Work work, F f)
    {
        apart_.async_file_job(
            [m = mirror_, work = std::move(work)](any_files& files, error_code& ec) mutable {
                return work(*m, files, ec);
            },
            on_loop(std::move(f)));
    }

    void inspected(backup_end found)
    {
        auto* const log = wal();
        error_code closed = errc::closed;
        if (log != nullptr)
            hold_ = log->hold(log->first_position(), "backup", closed);
        if (closed)
            return conclude(closed);
        auto const from =
            core_.on_inspected(std::move(found), {log->first_position(), log->next_position()},
                               world_.now(), options_.unix_time_ms());
        follower_.emplace(*log, from, "backup reads");
        run();
    }

    void conclude(error_code const& verdict)
    {
        job(
            [verdict, first = core_.first_needed(),
             random = world_.entropy() | 1](backup_mirror& m, any_files& files, error_code& ec) {
                ec = verdict;
                if (!ec)
                    m.claim(files, first, random, ec);
                if (ec)
                    m.release();
            },
            [this](error_code ec) { opened(ec); });
    }

    void opened(error_code const& ec)
    {
        core_.on_opened(ec, world_.now());
        if (ec)
            return end(ec);
        hold_.move_to(core_.first_needed());
        std::exchange(opening_, nullptr)->complete_all({});
        run();
    }

    void read()
    {
        follower_->async_next(on_loop([this](error_code ec) {
            if (!follower_)
                return;
            if (ec == errc::closed || ec == errc::log_truncated ||
                ec == asio::error::operation_aborted)
                core_.stop(ec);
            if (!ec) {
                follower_->visit([&](position at, std::span<std::byte const> record) {
                    core_.on_record(at, record);
                });
                follower_->release_read();
            }
            core_.on_read(ec);
            run();
        }));
    }

    void send(backup_round round)
    {
        if (round.part && !round.part->is_finished)
            round.part->unix_ms = options_.unix_time_ms();
        job([round = std::move(round), state = current_manifest(), random = world_.entropy()](
                backup_mirror& m, any_files& files,
                error_code& ec) { return m.run(files, round, *state, random, ec); },
            [this](error_code ec, backup_round::result r) {
                if (core_.life().is(phase::failed))
                    return;
                core_.on_round(ec, r);
                hold_.move_to(core_.first_needed());
                if (r.unsent)
                    state_->distrust_snapshots();
                run();
            });
    }

    /// Releases the log, and answers all callers.
    void end(error_code const& why)
    {
        this->cancel_alarm();
        follower_.reset();
        hold_.release();
        if (auto const who = std::exchange(opening_, nullptr))
            who->complete_all(why);
        for (auto const& [at, who] : std::exchange(reaching_, {}))
            who->complete_all(why);
    }

    World apart_;
    std::shared_ptr<state_engine> state_;
    std::shared_ptr<backup_mirror> mirror_; ///< Only jobs use it.
    backup_options options_;
    backup_core core_;
    std::shared_ptr<manifest const> manifest_;
    waiting<> opening_;
    std::multimap<position, waiting<>> reaching_;
    std::optional<basic_log_follower<World>> follower_;
    basic_log_hold<World> hold_;
};

template <class World>
std::shared_ptr<backup_engine>
make_backup_engine(World const& world, std::shared_ptr<state_engine> const& state,
                   std::unique_ptr<backup_storage>& storage, backup_options& options)
{
    return std::make_shared<backup_runner<World>>(world, state, std::move(storage),
                                                  checked(std::move(options)));
}

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
