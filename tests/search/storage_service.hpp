// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SEARCH_STORAGE_SERVICE_HPP
#define PERDURE_TESTS_SEARCH_STORAGE_SERVICE_HPP

#include "search/cluster.hpp"
#include "search/run.hpp"
#include <perdure/wal/options.hpp>

#include <algorithm>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

namespace search {

/** One machine whose program keeps one object open: a log or a durable state. Its log lies in disk1/log.
 *
 *  This class has the program's life cycle and the operator's actions. A derived class has the work and the model.
 */
class storage_service {
public:
    storage_service(storage_service const&) = delete;
    storage_service& operator=(storage_service const&) = delete;

protected:
    explicit storage_service(run const& r)
        : run_(r),
          disk_(draw_disk(r)),
          cluster_(r, disk_),
          machine_(cluster_["a"]),
          keeps_old_objects_(r.has("keep_old_objects", 2))
    {
    }
    ~storage_service() = default;

    /// Makes an object, puts it into object_, and opens it. The handler calls opened().
    virtual void open() = 0;
    /// Closes object_, and then calls `done`.
    virtual void close(std::function<void(error_code)> done) = 0;
    /// Replaces object_ by one that is moved from it.
    virtual void move() = 0;
    /// Checks that a closed object takes no more work.
    virtual void check_closed() = 0;
    virtual perdure::wal_options& log_options() = 0;

    /// Starts the program, plays the schedule, and waits until the object is open.
    void play(std::uint64_t steps)
    {
        add_program_actions();
        add_operator_actions();
        machine_.install([this](machine&) {
            reopen();
            return std::shared_ptr<void>(nullptr, [this](void*) { end_process(); });
        });
        cluster_.play(steps, 1s);
    }

    /// Repeats an operation until it succeeds. A disk with random errors gets more tries.
    void must_work(std::string const& what,
                   std::function<void(std::function<void(error_code)>)> const& start)
    {
        auto const result = std::make_shared<std::optional<error_code>>();
        for (int tries = has_random_errors() ? 200 : 8; tries != 0; --tries) {
            // A file system that has turned read-only needs a reboot.
            if (disk_.read_only != 0 &&
                (result->has_value() || !cluster_.wait([this] { return is_open_; }, 1s))) {
                result->reset();
                machine_.cut_power();
                start_and_wait();
                continue;
            }
            auto const is_open = cluster_.wait([this] { return is_open_; }, 60s);
            require(is_open, "it does not open after the faults: ", last_error_, "; ",
                    machine_.pending());
            result->reset();
            machine_.post([&, result] {
                is_open_ ? start([result](error_code ec) { *result = ec; })
                         : void(*result = error_code(errc::closed));
            });
            if (!cluster_.wait([&] { return result->has_value(); }, 60s)) {
                note_files();
                fail("an operation never completes: ", what);
            }
            if (!**result)
                return;
            cluster_.simulator().run_for(300ms);
        }
        note_files();
        fail(what, " does not work after the faults: ", result->value_or(last_error_));
    }

    /// Identifies the present object, so that late handlers of older ones change nothing.
    std::uint64_t generation() const { return generation_; }

    bool is_destroyed(std::uint64_t of) const
    {
        return of != generation_ && !old_objects_.contains(of);
    }

    /// Judges the result of an opening. Returns whether the object is open and still the present one.
    bool opened(std::uint64_t of, error_code ec, std::string const& detail)
    {
        if (of != generation_)
            return false;
        ++openings_;
        auto const* const history =
            std::exchange(last_error_, ec) ? "after a failed opening; " : "";
        is_open_ = !ec && !is_closing_;
        if (!ec || is_closing_)
            return !ec;
        was_warned_ |= is_damaged_ && detail.find("could not be undone") != std::string::npos;
        if (log_options().mode == perdure::recovery_mode::strict && ec != errc::locked &&
            !is_disk_error(ec))
            log_options().mode = perdure::recovery_mode::tail; // The report advises that.
        else
            require(is_disk_error(ec) || (is_damaged_ && ec != errc::locked),
                    "an intact store does not open: ", ec, "; ", history, detail);
        close_and_reopen(100ms);
        return false;
    }

    /// Judges the error of a write. The manual says to open a new object if the log has failed.
    void write_failed(std::uint64_t of, error_code ec)
    {
        if (of != generation_ || ec != errc::log_failed)
            return;
        // A close does not outwait a shortage, so it fails if a completed append is only in memory.
        if (is_closing_ && run_.drew("append_to_memory") &&
            (run_.drew("fill_disk") || run_.drew("no_descriptors")))
            return;
        require(has_random_errors() || has_disk_failed_,
                "the log stopped, although no write failed");
        reopen();
    }

    /// Starts the process, and waits for the result of its opening.
    void start_and_wait()
    {
        machine_.start();
        cluster_.wait([this, before = openings_] { return openings_ != before; }, 60s);
    }

    /// Restarts the process with damaged files, and waits for the opening. Losses that it reports are allowed.
    void restart_with(std::function<void()> const& damage, std::function<void()> const& repair)
    {
        machine_.cut_power();
        damage();
        is_damaged_ = true;
        start_and_wait();
        // A disk's error may end an opening after it has accepted a loss. The next one reports that.
        auto const mode = log_options().mode;
        owes_report_ |= last_error_ && is_disk_error(last_error_) &&
                        (mode == perdure::recovery_mode::point_in_time ||
                         mode == perdure::recovery_mode::salvage);
        machine_.cut_power();
        repair();
        is_damaged_ = false;
        machine_.start();
    }

    /// Whether this successful opening may lack acknowledged data. Call it once for each.
    bool excuses_loss(perdure::recovery_report const& report)
    {
        using enum perdure::recovery_outcome;
        auto const may_report = std::exchange(owes_report_, false) || is_damaged_;
        return std::exchange(was_warned_, false) ||
               (may_report && (report.outcome == damaged || report.outcome == torn_tail));
    }

    void note_files() const
    {
        for (auto const& path : machine_.paths(""))
            note("  ", path, ": ", machine_.disk().size(path), " bytes");
    }

    bool has_random_errors() const
    {
        return disk_.write_error != 0 || disk_.sync_error != 0 || disk_.no_space != 0;
    }

    run const& run_;
    simulation::disk_options const disk_;
    cluster cluster_;
    machine& machine_;
    std::shared_ptr<void> object_;
    bool is_open_ = false;
    bool is_damaged_ = false;
    bool has_disk_failed_ = false;
    bool has_rotted_ = false;
    bool was_warned_ = false; ///< A failed opening has reported a loss that it could not undo.

    void reopen()
    {
        if (keeps_old_objects_ && is_closed_)
            old_objects_.emplace(generation_, object_);
        ++generation_;
        is_open_ = is_closing_ = is_closed_ = false;
        object_.reset();
        open();
    }

private:
    static simulation::disk_options draw_disk(run const& r)
    {
        simulation::disk_options o;
        r.draw("disk.capacity", o.capacity, {16 << 20});
        r.draw("disk.write_error", o.write_error, {0.002, 0.01}, 0.5);
        r.draw("disk.sync_error", o.sync_error, {0.002, 0.01}, 0.5);
        r.draw("disk.no_space", o.no_space, {0.002, 0.02}, 0.5);
        if (o.write_error != 0 || o.no_space != 0)
            r.draw("disk.told_late", o.told_late, {0.8}, 3);
        // Nobody could make room on a file system that is read-only.
        if ((o.write_error != 0 || o.sync_error != 0) && !r.drew("fill_disk"))
            r.draw("disk.read_only", o.read_only, {0.5}, 2);
        r.draw("disk.page_evicted", o.page_evicted, {0.3});
        if (r.draw("disk.stall", o.stall, {0.01}, 0.5))
            o.stall_mean = 20ms;
        return o;
    }
    static bool is_disk_error(error_code ec)
    {
        return ec == errc::no_space || ec == errc::log_failed ||
               ec.category() != perdure::category();
    }

    void end_process()
    {
        is_open_ = false;
        object_.reset();
        old_objects_.clear();
    }

    void close_and_reopen(duration pause)
    {
        if (std::exchange(is_closing_, true))
            return;
        is_open_ = false;
        close([this, pause, of = generation_](error_code) {
            machine_.post_after(pause, [this, of] {
                if (of != generation_)
                    return;
                is_closed_ = true;
                check_closed();
                reopen();
            });
        });
    }

    /// Starts the process, and kills it after so many changes of the disk, as a supervisor with a short timeout does.
    void kill_opening_after(std::uint64_t changes)
    {
        machine_.kill();
        std::optional<duration> at;
        machine_.disk().watch([&](simulation::disk const&, simulation::interval when) {
            if (--changes == 0)
                at = when.end;
        });
        machine_.start();
        auto& simulator = cluster_.simulator();
        if (cluster_.wait([&] { return at.has_value(); }, 1s))
            simulator.run_for(std::max(*at - simulator.now(), duration()));
        machine_.disk().watch({});
        machine_.kill();
    }

    void add_program_actions()
    {
        cluster_.fault("close", 3, [this](random_stream& random) {
            machine_.at_any_step(random, [this, pause = one_of<duration>(random, {0ms, 50ms})] {
                close_and_reopen(pause);
            });
        });
        cluster_.fault("destroy", 3, [this](random_stream& random) {
            machine_.at_any_step(random, [this] { reopen(); });
        });
        cluster_.fault("move", 2, [this](random_stream& random) {
            machine_.at_any_step(random, [this] { move(); });
        });
    }

    void add_operator_actions()
    {
        cluster_.process_faults({&machine_});
        cluster_.shortages({&machine_});
        cluster_.work("restart", 1, [this](random_stream&) { machine_.restart(); });
        cluster_.fault("kill_while_opening", 2, [this](random_stream& random) {
            auto const changes = 1 + random.below(30);
            for (auto starts = 1 + random.below(8); starts != 0; --starts)
                kill_opening_after(changes);
            machine_.restart();
        });
        cluster_.fault("disk_fails", 2, [this](random_stream& random) {
            has_disk_failed_ = true;
            machine_.faults.read_only = "disk1/log";
            cluster_.mend_later(random, 2min, "the disk works again",
                                [this] { machine_.faults.read_only.clear(); });
        });
        cluster_.fault("rot_log", 1, [this](random_stream& random) {
            std::function<void()> undo = [] {};
            auto const rot = [&] {
                auto const all = machine_.paths(perdure::wal_format::segment_suffix);
                // The last segment is mostly a spare one, so the newest records are in the one before.
                auto const among = random.chance(0.7) ? std::size_t{2} : all.size();
                if (all.empty())
                    return;
                auto const& path = all[all.size() - 1 - random.below(std::min(among, all.size()))];
                undo = run_.has("unreadable_pages", 2) ? machine_.spoil(path, random)
                                                       : machine_.rot(path, random);
            };
            has_rotted_ = true;
            restart_with(rot, [&] { undo(); });
        });
    }

    bool const keeps_old_objects_;
    std::map<std::uint64_t, std::shared_ptr<void>> old_objects_; ///< By generation.
    std::uint64_t generation_ = 0, openings_ = 0;
    bool is_closing_ = false, is_closed_ = false, owes_report_ = false;
    error_code last_error_;
};

} // namespace search

#endif
