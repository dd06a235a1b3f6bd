// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_STATE_OPENING_HPP
#define PERDURE_DURABLE_DETAIL_STATE_OPENING_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/durable/detail/command_alternatives.hpp>
#include <perdure/durable/detail/command_log.hpp>
#include <perdure/durable/detail/disk_log.hpp>
#include <perdure/durable/detail/durable_snapshots.hpp>
#include <perdure/durable/detail/durable_types.hpp>
#include <perdure/durable/detail/state_directory.hpp>
#include <perdure/durable/options.hpp>
#include <perdure/durable/report.hpp>
#include <perdure/error.hpp>
#include <perdure/snapshot/report.hpp>
#include <perdure/time.hpp>
#include <perdure/wal/position.hpp>
#include <perdure/wal/recovery_report.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* How a state comes back, and the report of that:
 *
 *     begin(): open the log, look at the commands -> load a snapshot -> start(): what the log has behind it -> conclude()
 *
 * The program's functions are called between the steps and may destroy the state, so each step looks whether there is still somebody to tell.
 */
template <class World>
class state_opening : public std::enable_shared_from_this<state_opening<World>> {
public:
    using make_snapshots =
        std::function<std::unique_ptr<durable_snapshots>(durable_options const&)>;
    /// `in`: the directory that an error of the system is about, or null.
    using begun_function = std::function<void(error_code, char const* in)>;

    state_opening(World world, make_snapshots make)
        : world_(std::move(world)), make_snapshots_(std::move(make))
    {
    }

    std::unique_ptr<durable_snapshots> snapshots(durable_options const& o) const
    {
        return make_snapshots_(o);
    }
    durable_report const& report() const noexcept { return report_; }

    /// `options` stay until abandon().
    void begin(durable_options& options, durable_types const& types,
               std::shared_ptr<command_log> const& log, begun_function done)
    {
        BOOST_ASSERT(!options_); // A state is opened once.
        options_ = &options;
        since_ = world_.now();
        if (!progress(durable_progress::stage::opening_log, 0, 0))
            return;
        log->open(report_, [self = this->shared_from_this(), &options, &types, log,
                            done = std::move(done)](error_code ec) mutable {
            if (ec || !self->options_)
                return done(ec, "/log");
            // Their positions count in this log and in no other.
            options.snapshots.log_id = {log->id().high, log->id().low};
            self->check_commands(types, *log, std::move(done));
        });
    }
    manifest identity;
    void abandon() noexcept { options_ = nullptr; }

    /// What became of loading a snapshot. `ec` says whether the opening has to end.
    durable_report const& loaded(snapshot_info const& info, snapshot_report const& report,
                                 bool found, error_code& ec)
    {
        report_.snapshots = report;
        if (found) {
            report_.loaded = info;
        } else if (ec == errc::no_good_snapshot || ec == errc::no_snapshot) {
            ec = {}; // The log may reach back to the beginning.
        } else if (ec == errc::wrong_log) {
            report_.detail =
                "the snapshots in " + options_->directory + "/snapshots belong to another log";
            if (report_.log.outcome == recovery_outcome::created)
                ec = errc::acknowledged_data_lost; // To which they belong, is gone.
        }
        return report_;
    }

    void start(command_log& log, log_owner& owner, position next,
               std::vector<std::byte> const& resume, command_log::done_function done)
    {
        replaying_since_ = world_.now();
        log.start(owner, report_, next, resume, std::move(done));
    }

    /// @returns false if nobody waits for the opening any more.
    bool progress(durable_progress::stage at, position next, position until)
    {
        until_ = until;
        if (options_ && options_->on_progress)
            options_->on_progress({at, next, until});
        return options_ != nullptr;
    }

    /// Whether the program wants this command to be passed over.
    bool skips(position at)
    {
        auto const& all = options_->skip_commands;
        bool const yes = std::find(all.begin(), all.end(), at) != all.end();
        report_.commands_skipped += yes;
        return yes;
    }
    /// `ec` and `reason` say why this command could not be applied.
    void replayed(position at, std::size_t bytes, std::string const& reason, error_code const& ec)
    {
        if (ec) {
            report_.detail = "record " + std::to_string(at) + " of the log " + reason;
            report_.refused = at;
            return;
        }
        replayed_bytes_ += bytes;
        if (++report_.commands_replayed % 4096 == 0)
            progress(durable_progress::stage::replaying, at + 1, until_);
    }
    std::uint64_t replayed_bytes() const noexcept { return replayed_bytes_; }
    std::chrono::nanoseconds replaying_for() const { return world_.now() - replaying_since_; }

    /// Its last words, when the opening as a whole has ended.
    durable_report const& conclude(error_code ec, char const* in)
    {
        if (ec && in != nullptr && ec.category() != perdure::category() && report_.detail.empty())
            report_.detail = options_->directory + in + ": " + ec.message();
        report_.took = world_.now() - since_;
        return report_;
    }

private:
    void check_commands(durable_types const& types, command_log& log, begun_function done)
    {
        identity.of = log.disk() ? manifest::kind::alone : manifest::kind::member;
        identity.log = log.id();
        identity.type = options_->log.type;
        identity.second_directory = options_->log.second_directory;
        history_mark const mark{log.disk() ? log.disk()->records().next_position() : 1, world_.entropy() | 1};
        world_.file_job(
            [directory = state_directory(options_->directory), m = identity, mark,
             commands = listed_commands(types)](auto& files, error_code& ec) mutable {
                auto found = directory.read_identity(files, ec);
                m.commands = found.commands;
                auto moved = merge_commands(m.commands, commands);
                if (found.manifest && found.manifest->log == m.log)
                    m.history = found.manifest->history;
                if (m.of == manifest::kind::alone)
                    m.fork(mark);
                error_code ignored;
                if (!ec && moved.empty())
                    directory.write_manifest(files, m, true, ignored);
                return std::pair(m, moved);
            },
            [self = this->shared_from_this(),
             done = std::move(done)](error_code ec, std::pair<manifest, std::string> const& r) {
                self->identity = r.first;
                if (r.second.empty() || !self->options_)
                    return done(ec, "");
                self->report_.detail = text_of_moved(r.second, self->options_->directory);
                done(errc::wrong_type, nullptr);
            });
    }

    World world_;
    make_snapshots make_snapshots_;
    durable_options* options_ = nullptr; ///< Null when nobody waits any more.
    durable_report report_;
    time_point since_{}, replaying_since_{};
    position until_ = 0;
    std::uint64_t replayed_bytes_ = 0;
};

} // namespace perdure::detail

#endif
