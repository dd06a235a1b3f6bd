// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_LOG_DISK_OPENER_HPP
#define PERDURE_DURABLE_DETAIL_LOG_DISK_OPENER_HPP

#include <perdure/detail/new_shared.hpp>
#include <perdure/detail/shortage.hpp>
#include <perdure/durable/detail/log/durable_log.hpp>
#include <perdure/durable/detail/log/log_opener.hpp>
#include <perdure/durable/detail/log/replay_verdict.hpp>
#include <perdure/durable/detail/replay_gaps.hpp>
#include <perdure/wal/detail/read/earlier_damage.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// The objects that a disk_log shares with its disk_opener.
struct disk_parts {
    shared_function<std::unique_ptr<durable_wal<any_world>>(wal_options)> make_records;
    wal_options options;
    range_source lost_ranges;
    std::unique_ptr<durable_wal<any_world>> records =
        make_records(options);    ///< Null once the owner is gone.
    std::uint64_t mark = 0;       ///< Of this opening; see manifest.
    position newest_snapshot = 1; ///< The first command that it lacks.
    position opened_at = 1;       ///< The first position that was not in the log at its opening.
};

/// Opens a disk_log: replays its records after the snapshot, and fetches those that are lost.
/// replay_verdict.hpp decides which losses end the opening.
template <class World>
class disk_opener final : public log_opener {
public:
    disk_opener(context c, std::shared_ptr<disk_parts> disk, std::weak_ptr<log_listener> listener)
        : log_opener(std::move(c)), disk_(std::move(disk)), listener_(std::move(listener))
    {
    }

    void scan(done_function done) override
    {
        // If they stayed in the repaired log, the next opening would take them for certain.
        records().drop_uncertain();
        records().open(listener_, guard([this, done](error_code ec, recovery_report const& found) {
                           report_.log = found;
                           bool const is_damaged = ec ? ec == errc::acknowledged_data_lost
                                                      : found.outcome == recovery_outcome::damaged;
                           if (is_damaged && may_scan_again())
                               return scan_again(ec, done);
                           done(ec ? blame_first_scan(ec) : ec);
                       }));
    }
    scanned_log scanned() const override
    {
        return {records().id(), records().id(), can_fetch() ? 0 : records().first_position()};
    }
    void find_gap(position next, shared_function<void(bool)> const& done) override
    {
        auto const end = records().next_position();
        if (can_fetch() || next < records().first_position() || next >= end)
            return done(false);
        auto const missing = new_shared<position>(end - next);
        records().replay(
            next, [missing](position, bytes) { --*missing; },
            [missing, done](error_code ec, position) { done(*missing != 0 && !is_shortage(ec)); });
    }

    void replay(position next, std::vector<std::byte> const&, done_function done) override
    {
        replayed_ = std::move(done);
        disk_->newest_snapshot = next;
        refused_ = {};
        replay_after_snapshot();
    }

    error_code identify(std::optional<manifest> const& stored, manifest& m) override
    {
        m.of = manifest::kind::alone;
        m.log = records().id();
        if (stored) {
            scanned_end const end{m.log, report_.log.outcome == recovery_outcome::created,
                                  records().newest_segment(), disk_->opened_at - 1};
            if (auto const ec = note(judge_manifest(*stored, end, disk_->options.directory)))
                return ec;
            if (stored->log == m.log)
                m.end = stored->end_within(end.newest_segment, end.last);
        }
        if (stored && stored->log == m.log) {
            m.history = stored->history;
        }
        m.fork({disk_->opened_at, disk_->mark});
        return {};
    }

    void repair(done_function done) override
    {
        records().on_trim_failure = trim_failure_handler();
        records().begin_writing(report_.log, std::move(done));
    }
    bool set_witness(std::shared_ptr<log_witness> const& witness) override
    {
        return records().set_witness(witness);
    }
    void start(done_function done) override { std::exchange(done, nullptr)({}); }

private:
    using bytes = std::span<std::byte const>;
    using fetched_records = std::vector<std::vector<std::byte>>;

    durable_wal<any_world>& records() const noexcept { return *disk_->records; }
    bool can_fetch() const noexcept { return disk_->lost_ranges != nullptr; }

    error_code note(replay_verdict verdict)
    {
        if (verdict.ec)
            report_.detail = std::move(verdict.detail);
        return verdict.ec;
    }

    bool may_scan_again() const
    {
        auto const& o = disk_->options;
        return !is_second_scan_ && !o.read_only &&
               (o.mode == recovery_mode::tail || o.mode == recovery_mode::point_in_time);
    }

    /// A snapshot may cover the damage. Only salvage shows which records are affected.
    void scan_again(error_code ec, done_function const& done)
    {
        is_second_scan_ = true;
        first_error_ = ec;
        first_report_ = report_.log;
        records().close(guard([this, done](error_code) {
            auto salvaging = disk_->options;
            salvaging.mode = recovery_mode::salvage;
            disk_->records = disk_->make_records(std::move(salvaging));
            scan(done);
        }));
    }

    /// The program has not asked for salvage, so it gets the verdict of its own mode.
    error_code blame_first_scan(error_code ec)
    {
        if (!is_second_scan_)
            return ec;
        report_.log = first_report_;
        return first_error_ ? first_error_ : ec;
    }

    void replay_after_snapshot()
    {
        replay_facts const f{.next = disk_->newest_snapshot,
                             .log = {records().first_position(), records().next_position()},
                             .can_fetch = can_fetch(),
                             .is_second_scan = is_second_scan_,
                             .has_lost_snapshots =
                                 report_.snapshots.candidates != 0 && report_.loaded.id == 0};
        if (auto const ec = note(judge_scan(report_.log, f)))
            return end_replay(ec);
        gaps_.begin(f.next);
        auto const first = (std::max)(f.next, f.log.first);
        if (first == f.log.next)
            return on_read({}, first);
        if (!target_.progress(durable_progress::stage::replaying, f.log.next))
            return;
        // The records come on the loop, a piece at a time, so that it gets to its other work.
        records().replay(first, guard([this](position at, bytes record) {
                             if (gaps_.accept(at, record))
                                 pass_on(at, record);
                         }),
                         guard([this](error_code ec, position next) { on_read(ec, next); }));
    }

    void pass_on(position at, bytes record)
    {
        target_.look_ahead(at, record);
        if (!refused_)
            refused_ = target_.replay({at, record});
    }

    void on_read(error_code ec, position next)
    {
        // The first scan does not read all records, so the replay may be the first to meet damage.
        if (ec == errc::acknowledged_data_lost && disk_->newest_snapshot != 1 &&
            gaps_.stands_at(disk_->newest_snapshot) && may_scan_again())
            return scan_again(ec, [this](error_code failed) {
                failed ? end_replay(failed) : replay_after_snapshot();
            });
        if (ec == errc::acknowledged_data_lost && report_.detail.empty())
            report_.detail = "the log is damaged after position " + std::to_string(next - 1) +
                             "; the mode salvage opens it if no needed command is lost";
        if (ec)
            return end_replay(ec);
        gaps_.finish(records().next_position());
        fill_gaps();
    }

    void fill_gaps()
    {
        if (gaps_.whole()) {
            gaps_.drain([this](position at, bytes record) { pass_on(at, record); });
            return end_replay(refused_);
        }
        if (!can_fetch())
            return end_replay(note(refusal_of_gap()));
        if (!target_.progress(durable_progress::stage::fetching, records().next_position()))
            return;
        // The source may keep its callback, or call it twice.
        fetching_ = new_shared<bool>();
        auto const disk = disk_; // The source may end the opening, and then destroy the state.
        disk->lost_ranges(gaps_.first_gap(), guard([this, wanted = std::weak_ptr(fetching_)](
                                                       error_code ec, fetched_records found) {
                              if (!wanted.expired())
                                  on_fetched(ec, std::move(found));
                          }));
    }

    void on_fetched(error_code ec, fetched_records found)
    {
        fetching_ = nullptr;
        auto const count = found.size();
        if (!ec && !gaps_.fill_first(std::move(found)))
            ec = errc::acknowledged_data_lost;
        if (ec)
            return end_replay(ec);
        report_.commands_fetched += count;
        fill_gaps();
    }

    void end_replay(error_code ec)
    {
        if (!disk_->records) // A replayed command or on_progress has destroyed the state.
            return;
        disk_->opened_at = records().next_position();
        if (!ec && !target_.is_consistent())
            ec = errc::acknowledged_data_lost; // The snapshot is ahead of the log.
        if (ec == errc::acknowledged_data_lost || ec == errc::no_good_snapshot)
            ec = blame_first_scan(ec);
        std::exchange(replayed_, nullptr)(ec);
    }

    std::shared_ptr<disk_parts> disk_;
    std::weak_ptr<log_listener> listener_;
    bool is_second_scan_ = false;
    error_code first_error_;
    recovery_report first_report_;
    done_function replayed_;
    error_code refused_; ///< Why a record failed to apply. No later one is applied.
    replay_gaps<std::vector<std::byte>> gaps_;
    std::shared_ptr<bool> fetching_; ///< A new flag for each fetch.
};

} // namespace perdure::detail

#endif
