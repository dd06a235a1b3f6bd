// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_STATE_HEALTH_HPP
#define PERDURE_DURABLE_DETAIL_STATE_HEALTH_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/durable/detail/problem_list.hpp>
#include <perdure/durable/detail/state_core.hpp>
#include <perdure/durable/detail/state_engine.hpp>
#include <perdure/durable/detail/state_parts.hpp>
#include <perdure/durable/event.hpp>
#include <perdure/world/detail/guarded.hpp>
#include <perdure/world/detail/print_problem.hpp>

#include <boost/asio/error.hpp>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Adds a state's own problems to those of its log, and posts their changes to the program's hook,
/// or prints them. Observers cause the updates, so that an idle state needs no timer.
template <class World>
class state_health {
public:
    /// All outlive this object.
    state_health(World const& world, state_parts<durable_types> const& parts,
                 state_core const& core, error_code const& snapshot_error)
        : world_(world), parts_(parts), core_(core), snapshot_error_(snapshot_error)
    {
    }

    void add_source(problem_source s) { sources_.push_back(std::move(s)); }
    void on_standby_stop(std::optional<health_problem> const& stop) { standbys_stop_ = stop; }
    void on_event(durable_event const& e)
    {
        if (e.kind == durable_event_kind::stopped && why_stopped_.empty() && !parts_.awaited_skip)
            why_stopped_ = "at position " + std::to_string(e.at) + ": " + e.detail;
        // A closing state lists no problems, but many states take no other snapshot than that of a close.
        if (core_.life().is(life_cycle::phase::closing) &&
            (e.kind == durable_event_kind::snapshot_failed ||
             e.kind == durable_event_kind::snapshot_refused) &&
            !find_problem(problems_.all(), problem_kind::snapshot_failed)) {
            auto const p = snapshot_problem(snapshot_error_);
            report({health_event_kind::problem, p});
            if (prints_)
                print_problem(parts_.options.directory, problem_list::line_of(p));
        }
    }

    std::string const& why_stopped() const noexcept { return why_stopped_; }
    health_findings of_log() const { return is_open() ? parts_.log->health() : health_findings(); }

    std::vector<health_problem> update(health_findings found)
    {
        if (is_open())
            add_own_problems(found.problems);
        else if (!standbys_stop_ || !parts_.log)
            return {};
        if (standbys_stop_)
            found.problems.push_back(*standbys_stop_);
        for (auto& change : problems_.update(std::move(found), world_.now()))
            report(std::move(change));
        if (prints_)
            for (auto const& line : problems_.take_lines())
                print_problem(parts_.options.directory, line);
        return problems_.all();
    }

    /// A log reports no event when it has space again or a consumer resumes, so these problems
    /// always need another look.
    bool is_outdated() const
    {
        return checked_faults_ != own_faults() || checked_doubt_ != parts_.trials->unproven ||
               ((parts_.options.on_health || prints_) && have_keys_changed()) ||
               find_problem(problems_.all(), problem_kind::disk_full) != nullptr ||
               find_problem(problems_.all(), problem_kind::consumer_stuck) != nullptr;
    }

private:
    void report(health_event change) const
    {
        if (parts_.options.on_health)
            parts_.gate->post(guarded(parts_.lifetime, [this, event = std::move(change)] {
                parts_.options.on_health(event);
            }));
    }

    bool is_open() const noexcept
    {
        using phase = life_cycle::phase;
        return parts_.log && (core_.life().is(phase::open) || core_.life().is(phase::failed));
    }

    void add_own_problems(std::vector<health_problem>& all)
    {
        checked_faults_ = own_faults();
        if (core_.halted() && !find_problem(all, problem_kind::disk_failed))
            all.push_back(
                make_problem(problem_kind::stopped,
                             why_stopped_.empty() ? "has stopped" : "has stopped " + why_stopped_,
                             "remove the cause, and restart", core_.halted()));
        if (parts_.awaited_skip)
            all.push_back(*parts_.awaited_skip);
        if (auto const& skipped = parts_.state.unconfirmed_skips(); !skipped.empty())
            all.push_back(make_problem(
                problem_kind::skips_unconfirmed,
                "has skipped commands that threw, whose callers may have had a result: " +
                    std::to_string(skipped.size()) + " up to position " +
                    std::to_string(skipped.rbegin()->first),
                "see `perdure-ctl skipped`, and then run `perdure-ctl confirm " +
                    std::to_string(skipped.rbegin()->first) + '`'));
        if (snapshot_error_ && snapshot_error_ != asio::error::operation_aborted)
            all.push_back(snapshot_problem(snapshot_error_));
        checked_doubt_ = parts_.trials->unproven;
        if (!checked_doubt_.empty())
            all.push_back(make_problem(problem_kind::snapshot_unproven,
                                       "relies on an unproven snapshot: " + checked_doubt_, ""));
        parts_.storage->add_problems(all);
        auto const keys = parts_.storage->keys();
        checked_keys_ = keys.size;
        if (keys.size != 0) {
            auto const next = parts_.stamped({}, false);
            if (auto const needed = keys.size_needed(next); needed > 0)
                all.push_back(keys_problem(needed, next));
        }
        for (auto s = sources_.begin(); s != sources_.end();)
            s = (*s)(all) ? s + 1 : sources_.erase(s);
    }

    struct faults {
        error_code halted, snapshot;
        bool awaits_skip = false;
        std::size_t unconfirmed_skips = 0;

        bool operator==(faults const&) const = default;
    };
    faults own_faults() const
    {
        return {core_.halted(), snapshot_error_, parts_.awaited_skip.has_value(),
                parts_.state.unconfirmed_skips().size()};
    }
    bool have_keys_changed() const
    {
        auto const size = parts_.storage->keys().size;
        auto const step = checked_keys_ / 64;
        return size > checked_keys_ + step || size + step < checked_keys_;
    }

    World const& world_;
    state_parts<durable_types> const& parts_;
    state_core const& core_;
    error_code const& snapshot_error_;
    bool prints_ = !parts_.options.on_health && prints_problems(world_);
    problem_list problems_;
    std::vector<problem_source> sources_;
    faults checked_faults_;          ///< own_faults() at the last update.
    std::uint64_t checked_keys_ = 0; ///< Their number at that update.
    std::string checked_doubt_;      ///< See snapshot_trials::unproven.
    std::string why_stopped_;
    std::optional<health_problem> standbys_stop_;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
