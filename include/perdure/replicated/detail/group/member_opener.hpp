// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_MEMBER_OPENER_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_MEMBER_OPENER_HPP

#include <perdure/durable/detail/log/log_opener.hpp>
#include <perdure/replicated/detail/group/group_runner.hpp>
#include <perdure/replicated/detail/group/ignored_options.hpp>
#include <perdure/replicated/detail/group/log/damaged_tail.hpp>
#include <perdure/replicated/detail/group/log/log_place.hpp>
#include <perdure/replicated/detail/group/membership/founding_mark.hpp>
#include <perdure/replicated/detail/group/membership/lone_writer.hpp>
#include <perdure/world/detail/run_on.hpp>
#include <perdure/world/detail/small_file.hpp>

#include <algorithm>
#include <cstddef>
#include <memory>
#include <optional>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Opens a group_log: recovers the replica from this member's disk, and then starts its runner.
template <class World>
class member_opener final : public log_opener {
public:
    member_opener(context c, std::shared_ptr<group_runner<World>> runner, ignored_options ignored)
        : log_opener(std::move(c)), runner_(std::move(runner)), ignored_(std::move(ignored))
    {
    }

    void scan(done_function done) override
    {
        file_job([path = parts_.options.directory + unrecorded_versions::file_name](
                     auto& files, error_code& ec) { return read_small_file(files, path, ec); },
                 [this, done](error_code, std::vector<std::byte> const& forms_file) {
                     core_.on_program(forms_in(parts_.codec.types), forms_file);
                     choose_log(done);
                 });
    }

    scanned_log scanned() const override { return {.id = parts_.log->id()}; }

    /// Records that this disk has lost are no error, because other members have them.
    void find_gap(position, shared_function<void(bool)> const& done) override { done(false); }

    void replay(position, std::vector<std::byte> const& resume, done_function done) override
    {
        auto const first = parts_.log->first_position();
        if (auto const ec = parts_.replay.begin(resume, first, *parts_.codec.types.state, report_))
            return done(ec);
        if (lone_)
            lone_->begin(resume, first);
        parts_.replay.limit_memory(
            (std::min)(parts_.options.consensus.bytes_kept, runner_->memory().opening_bytes()));
        if (parts_.codec.types.database)
            parts_.replay.keep_indexes();
        read_verdict(done);
    }

    error_code identify(std::optional<manifest> const& stored, manifest& m) override
    {
        // A shared log has no type for each member.
        if (stored && is_shared_ && !stored->type.empty() && stored->type != m.type) {
            report_.detail = "it holds '" + stored->type + "', not '" + m.type + "'";
            return errc::wrong_type;
        }
        auto classes = group_classes::of(parts_.codec.types);
        if (stored) // The program before this one may have recorded no class in the group.
            classes.add({}, stored->owner);
        core_.on_states(std::move(classes), result_types_of(parts_.codec.types));
        // The manifest is written after the log.
        has_lost_log_ = stored && report_.log.outcome == recovery_outcome::created;
        m.of = manifest::kind::member;
        m.log = parts_.log->id();
        if (stored && stored->log == m.log) {
            auto const newest = parts_.log->newest_segment();
            auto const last = parts_.log->next_position() - 1;
            has_lost_log_ = has_lost_log_ || stored->is_ahead_of(newest, last);
            m.end = stored->end_within(newest, last);
        }
        return {};
    }

    bool set_witness(std::shared_ptr<log_witness> const& witness) override
    {
        return parts_.log->set_witness(witness);
    }

    void repair(done_function done) override
    {
        parts_.log->on_trim_failure = trim_failure_handler();
        auto const& last = core_.consensus().log();
        file_job(
            [directory = parts_.options.directory, found = report_.log, disk = last.disk(),
             boot = last.boot(), is_known = has_lost_log_ || parts_.log->has_damaged_tail()](
                auto& files, error_code& ec) {
                founding_mark(directory).remove_if_set(files);
                return note_damaged_tail(files, directory, found, disk, boot, is_known, ec);
            },
            [this, done](error_code ec, tail_damage damage) {
                if (ec)
                    return done(ec);
                if (damage == tail_damage::one_write && has_only_started())
                    damage = tail_damage::none;
                bool const is_damaged = damage != tail_damage::none;
                auto const* const restored = parts_.replay.restored();
                if (restored && !restored->alone() && (is_damaged || ends_with_gap(report_.log)))
                    return done(restored_log::refusal_of_lost_end(report_.detail));
                replay_again(is_damaged, [this, done, damage](error_code failed) {
                    if (failed)
                        return done(failed);
                    if (damage != tail_damage::none)
                        core_.on_damaged_tail(damage == tail_damage::one_write);
                    parts_.log->begin_writing(report_.log, done);
                });
            });
    }

    void start(done_function done) override
    {
        if (lone_)
            return write_alone(done);
        if (parts_.replay.restored() && core_.identity() == 0)
            return found_restored(done);
        auto const runner = runner_; // `done` destroys this object.
        auto const ec = runner->listen();
        if (ec) {
            report_.detail = "listening at " + parts_.options.network.listen;
            if (parts_.options.connections)
                report_.detail += ", where groups need different names and one executor";
        }
        done(ec);
        if (!ec)
            runner->run();
    }

private:
    template <class Job, class F>
    void file_job(Job job, F f)
    {
        parts_.world.file_job(std::move(job), guard(std::move(f)));
    }

    /// The replay needs it, because a corrected program gives other results than the log shows.
    void read_verdict(done_function const& done)
    {
        file_job([path = parts_.options.directory + '/' + majority_verdict::file_name](
                     auto& files, error_code& ec) { return read_small_file(files, path, ec); },
                 [this, done](error_code ec, std::vector<std::byte> const& verdict) {
                     if (ec && ec != boost::system::errc::no_such_file_or_directory)
                         return done(ec);
                     if (!ec)
                         core_.verdict().on_file(verdict);
                     read_records(parts_.log->first_position(), true, done);
                 });
    }

    /// A directory keeps the kind of log that it has. Only a new one follows the options.
    void choose_log(done_function const& done)
    {
        file_job([directory = parts_.options.directory](
                     auto& files, error_code& ec) { return log_place::find(files, directory, ec); },
                 [this, done](error_code ec, log_place const& place) {
                     if (ec && place.binding)
                         report_.detail = "the file 'log', which names its shared log, is unusable";
                     if (!ec && place.binding && !parts_.options.log) {
                         ec = errc::wrong_log;
                         report_.detail = "its records are in a shared log; set "
                                          "replicated_options::log";
                     }
                     if (ec)
                         return done(ec);
                     is_shared_ = parts_.options.log && !place.has_own_log;
                     if (is_shared_)
                         runner_->share_log(place);
                     report_ignored_options();
                     open_log(done);
                 });
    }

    /// Each event has its own handler, because the program may destroy the owner in it.
    void report_ignored_options()
    {
        auto const& o = parts_.options;
        if (!o.storage.on_event)
            return;
        auto ignored = ignored_;
        if (is_shared_)
            ignored.on_shared_log(o.storage.log, log_share<World>::options_of(*o.log));
        for (auto const& text : ignored.texts())
            run_on(parts_.world.get_executor(), guard([runner = runner_, text] {
                       runner->parts().options.storage.on_event(
                           {.kind = durable_event_kind::option_ignored, .detail = text});
                   }));
    }

    void open_log(done_function const& done)
    {
        std::weak_ptr<log_listener> listener = runner_;
        if (parts_.alone_as != 0)
            listener = lone_ = std::make_shared<lone_writer>(parts_.alone_as);
        parts_.log->open(listener, guard([this, done](error_code ec, recovery_report const& found) {
                             report_.log = found;
                             if (ec || parts_.log->next_position() != 1)
                                 return done(ec);
                             check_founding(done);
                         }));
    }

    /// An empty log may be all that an interrupted async_found_group has left.
    void check_founding(done_function const& done)
    {
        file_job([mark = founding_mark(parts_.options.directory)](
                     auto& files, error_code& ec) { return mark.is_set(files, ec); },
                 [this, done](error_code ec, bool is_set) {
                     done(is_set ? founding_mark::refusal(report_.detail) : ec);
                 });
    }

    /// Whether the disk has neither a record nor a snapshot. A member's first write only counts its
    /// start, and the member is silent until then. So the loss of that write does no harm.
    bool has_only_started() const
    {
        return parts_.log->next_position() == 1 && parts_.replay.loaded() == 0;
    }

    /// See group_replay::repeats.
    void replay_again(bool has_damaged_tail, done_function const& done)
    {
        auto const first = parts_.log->first_position();
        if (!parts_.replay.repeats(first, has_damaged_tail))
            return done({});
        read_records(first, false, done);
    }

    void read_records(position first, bool is_first_pass, done_function const& done)
    {
        auto ended = guard([this, done](error_code ec, position) {
            done(ec ? ec : parts_.replay.end(parts_.log->next_position(), target_, parts_.options));
        });
        if (first == parts_.log->next_position())
            return ended(error_code(), first);
        auto take = guard([this, is_first_pass](position at, std::span<std::byte const> record) {
            parts_.replay.take(at, record, target_);
            if (is_first_pass)
                core_.on_record(at, record.size());
            if (is_first_pass && lone_ && !restored_log::owns(record))
                lone_->take(at, record);
        });
        parts_.log->replay(first, std::move(take), std::move(ended));
    }

    void write_alone(done_function const& done)
    {
        lone_->write(*parts_.log, guard([this, done](error_code ec) {
            run_on(parts_.world.get_executor(),
                   guard([done, ec] { done(ec ? ec : error_code(errc::closed)); }));
        }));
    }

    /// See restored_log.
    void found_restored(done_function const& done)
    {
        auto const& restored = *parts_.replay.restored();
        auto const& point = core_.found_restored(restored.first(), restored.alone());
        target_.advance_after_restore(point.index, encode(point),
                                      guard([this, done](error_code ec) {
                                          if (ec)
                                              return done(ec);
                                          start(done);
                                      }));
    }

    std::shared_ptr<group_runner<World>> runner_;
    ignored_options ignored_;
    std::shared_ptr<lone_writer> lone_; ///< Null in an ordinary opening.
    member_parts<World>& parts_ = runner_->parts();
    group_core& core_ = parts_.core;
    bool is_shared_ = false;    ///< The records are in a shared log.
    bool has_lost_log_ = false; ///< The manifest proves that the log or its end is gone.
};

} // namespace perdure::detail

#endif
