// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_DETAIL_STANDBY_CATCH_UP_HPP
#define PERDURE_STANDBY_DETAIL_STANDBY_CATCH_UP_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/error.hpp>
#include <perdure/standby/detail/damaged_log.hpp>
#include <perdure/standby/detail/incoming_copy.hpp>
#include <perdure/standby/detail/message.hpp>
#include <perdure/standby/detail/primary_link.hpp>
#include <perdure/standby/detail/standby_disk.hpp>
#include <perdure/standby/report.hpp>

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Decides, from the primary's welcome, what a standby must do to its files before it can follow:
 *
 *     mend   its log has lost records, so the state cannot be opened
 *     part   it has records that the primary does not have; they are put aside
 *     copy   it has nothing, or the primary's log no longer reaches back to it
 *
 * Each of these ends with opening the state and a new hello. A copy is made beside the state, which can be promoted until the copy replaces it.
 *
 * Invariants:
 *   1. only records that the primary lacks are put aside;
 *   2. a copy replaces the state only if it has its snapshot, and no known epoch deposes its
 *      primary (checked in every build).
 */
template <class World>
class standby_catch_up {
public:
    explicit standby_catch_up(standby_core<World>& core) : core_(core) {}

    /// What the primary must know of this machine's log.
    standby_format::hello hello() const
    {
        return {0, damaged_ ? damaged_->id() : core_.state.log(),
                damaged_ ? damaged_->last() : core_.state.last(), core_.epochs.known};
    }
    /// The primary has sent a welcome.
    bool has_begun() const noexcept { return welcome_.log != wal_format::log_id(); }
    /// The state has all that the primary had at its welcome.
    bool is_done() const noexcept { return !copy_ && core_.state.last() >= welcome_.last; }
    std::vector<put_aside> const& aside() const noexcept { return aside_; }
    /// Null unless one is being made.
    incoming_copy<World>* copy() const noexcept { return copy_.get(); }
    void drop_copy() { copy_.reset(); }
    void drop_damaged_log() { damaged_.reset(); }

    void take(standby_format::welcome const& m)
    {
        auto const newest = core_.epochs.known.newest();
        auto const& state = core_.state;
        core_.link.restart_silence();
        if (newest.deposes(m.epochs.newest())) {
            core_.note(errc::stale_epoch, "the primary has an older epoch than this copy knows");
            return core_.link.say(standby_format::refusal{0, newest.number, newest.primary});
        }
        if ((state.is_open() || damaged_) && hello().log != m.log)
            return core_.fail(errc::wrong_log, "the log in " + directory() +
                                                   " is another one than the primary's; name "
                                                   "another directory, or move this one away");
        core_.note({}, {});
        welcome_ = m;
        core_.link.stage = standby_stage::busy;
        if (damaged_)
            std::shared_ptr(damaged_)->mend(m.common); // It may be dropped by then.
        else if (state.last() > m.common)
            part(state.last(), true);
        else if (!state.is_open() || state.last() + 1 < m.first)
            ask_for_copy();
        else if (core_.epochs.known != m.epochs)
            core_.epochs.adopt(m.epochs);
        else
            core_.follower.begin(state.last());
    }

    void take(standby_format::repair_answer const& m)
    {
        BOOST_ASSERT(damaged_);
        core_.link.stage = standby_stage::busy;
        damaged_->take(m.bytes);
    }

    void take(standby_format::copy_part const& m)
    {
        BOOST_ASSERT(copy_);
        core_.link.restart_silence();
        if (!copy_->take(m))
            ask_for_copy();
        else if (copy_->has_snapshot())
            core_.link.stage = standby_stage::busy;
    }

    /// Finds out whether a state that cannot be opened has a log that the primary can mend.
    void examine(error_code why)
    {
        using on_disk = typename damaged_log<World>::on_disk;
        change_files(
            [log = log_options(), salt = core_.world().entropy()](any_files& files,
                                                                  error_code& ec) {
                return std::make_shared<on_disk>(files, log, salt, ec);
            },
            [this, why](error_code ec, std::shared_ptr<on_disk> d) {
                if (ec || d->report.outcome != recovery_outcome::damaged)
                    return core_.fail(why, core_.callers.report.state.detail);
                core_.note(why,
                           "waiting for the primary, to mend the log: " + to_string(d->report));
                damaged_ = std::make_shared<damaged_log<World>>(
                    core_.world(), std::move(d),
                    [this](standby_format::repair_ask const& question) {
                        core_.link.stage = standby_stage::mending;
                        core_.link.restart_silence();
                        core_.link.say(question);
                    },
                    [this](error_code failed, bool whole) { mended(failed, whole); });
                core_.greet();
            });
    }

    /// The copy is whole, and replaces the state.
    void switch_to_copy()
    {
        BOOST_ASSERT(copy_);
        if (!copy_->has_snapshot() || core_.epochs.known.newest().deposes(welcome_.epochs.newest()))
            return core_.fail(PERDURE_BROKEN_INVARIANT, directory() + "/copy");
        core_.link.stage = standby_stage::busy;
        copy_->close([this](error_code ec) {
            copy_.reset();
            if (ec)
                return core_.not_written(ec, directory() + "/copy/log");
            change_files(
                [in = directory()](any_files& files, error_code& e) {
                    write_small_file(files, in + "/copy", "ready", {}, e);
                    if (!e)
                        standby_disk::switch_to_copy(files, in, e);
                },
                [this](error_code e) {
                    if (e)
                        return core_.not_written(e, directory() + "/copy");
                    core_.epochs.known = welcome_.epochs;
                    core_.open_state();
                });
        });
    }

private:
    std::string const& directory() const noexcept { return core_.options.directory; }
    wal_options log_options() const
    {
        auto log = core_.options.storage.log;
        log.directory = directory() + "/log";
        return log;
    }
    template <class Job, class F>
    void change_files(Job job, F then)
    {
        core_.link.stage = standby_stage::busy;
        core_.state.change_files(std::move(job), std::move(then));
    }

    void mended(error_code ec, bool whole)
    {
        BOOST_ASSERT(damaged_);
        auto const log = std::exchange(damaged_, nullptr);
        bool const parts = log->last() > welcome_.common;
        if (!ec && !whole && !parts)
            return ask_for_copy(); // All that was here is in the primary's snapshot.
        if (ec != errc::no_space)  // Then it is mended again.
            core_.callers.report.mended = log->found();
        if (ec)
            core_.not_opened(ec, directory() + "/log");
        else if (parts)
            part(log->last(), whole);
        else
            core_.open_state();
    }

    /// Puts aside the records up to `last` that the primary does not have. `whole`: none before them is missing.
    void part(position last, bool whole)
    {
        BOOST_ASSERT(last > welcome_.common);
        auto const common = welcome_.common;
        // The same positions may be put aside again, with other commands of another life.
        auto const newest = core_.epochs.known.newest();
        auto const aside = directory() + "/aside/" + std::to_string(common + 1) + "-" +
                           std::to_string(last) + "-epoch-" + std::to_string(newest.number) + "-" +
                           std::to_string(newest.life);
        change_files(
            [log = log_options(), common, aside, fuzzy = core_.state.is_fuzzy(), in = directory(),
             salt = core_.world().entropy()](any_files& files, error_code& ec) {
                return standby_disk::part(files, in, log, common, fuzzy, aside, salt, ec);
            },
            [this, aside, whole,
             positions = position_range{common + 1, last}](error_code ec, standby_disk::parted p) {
                if (ec)
                    return core_.not_opened(
                        ec, "putting aside what the primary does not have, in " + aside);
                put_aside const what{positions, p.kept, aside};
                if (std::ranges::find(aside_, what) == aside_.end())
                    aside_.push_back(what);
                if (p.cut && whole)
                    core_.open_state();
                else
                    ask_for_copy();
            });
    }

    void ask_for_copy()
    {
        core_.link.stage = standby_stage::busy;
        copy_ = std::make_shared<incoming_copy<World>>(
            core_.world(), core_.options, welcome_,
            [this](standby_format::copy_ask const& question) {
                core_.link.stage = standby_stage::copying;
                core_.link.say(question);
            },
            [this](error_code ec, std::string const& where) {
                if (ec)
                    core_.not_written(ec, where);
                else if (copy_->is_whole(copy_->from() - 1))
                    switch_to_copy();
                else
                    core_.follower.begin(copy_->from() - 1);
            });
        copy_->begin();
    }

    standby_core<World>& core_;
    standby_format::welcome welcome_;
    std::shared_ptr<damaged_log<World>> damaged_; ///< Until it is whole.
    std::shared_ptr<incoming_copy<World>> copy_;  ///< Until it replaces the state.
    std::vector<put_aside> aside_;
};

} // namespace perdure::detail

#endif
