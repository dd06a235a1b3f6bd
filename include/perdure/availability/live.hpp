// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_AVAILABILITY_LIVE_HPP
#define PERDURE_AVAILABILITY_LIVE_HPP

#include <perdure/availability/detail/evidence_text.hpp>
#include <perdure/availability/detail/recent_states.hpp>
#include <perdure/availability/detail/unit_record.hpp>
#include <perdure/availability/detector_quality.hpp>
#include <perdure/availability/live_report.hpp>
#include <perdure/availability/live_status.hpp>
#include <perdure/availability/metrics.hpp>
#include <perdure/availability/observed.hpp>
#include <perdure/availability/posterior.hpp>
#include <perdure/availability/propagate.hpp>
#include <perdure/availability/what_if.hpp>

#include <algorithm>
#include <charconv>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <numeric>
#include <optional>
#include <set>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::availability {

/// A part of the running system: its name, what was planned for it, and whether it is up now.
struct live_unit {
    std::string name;
    assumption before; ///< its planned rates, and how many observed failures they are worth
    bool up = true;    ///< its state when observation begins
};

/** Availability of a running system: fed by the up and down events of a failure detector, or by
 *  hand.
 *
 *  It gives two figures. measured() is the plain share of a recent window. value() estimates the
 *  long run: each part's rates are learnt from its events, starting from the plan, and the model
 *  turns them into the availability of the whole. That evidence can be saved and loaded, so that
 *  it survives restarts.
 *
 *  @tparam Model       unavailabilities of the parts, in the order given, to that of the whole.
 *                      `live<>` takes any such function or lambda, which suits a member of a class.
 *  @par Model          parts fail and are repaired independently and without memory. Check both:
 *                      check_exponential() and, for bursts, the events themselves.
 *  @par Complexity     an event: up to three evaluations of the model, with unavailabilities of 0
 *                      and 1. value(): one evaluation.
 *                      report(): as many evaluations and quantiles as samples,
 *                      a few milliseconds for each part (benchmarks/calls.md).
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 *  @par Determinism    equal events and seeds give equal reports.
 */
template <system_model Model = std::function<unavailability(std::span<unavailability const>)>,
          class TimePoint = std::chrono::steady_clock::time_point>
class live {
public:
    using time_point = TimePoint; ///< when events happen; any std::chrono time_point

    /// @throws std::invalid_argument if an assumption is unusable, or a name empty, repeated, or
    ///         with a control character or space in it
    live(Model model, std::vector<live_unit> units, time_point begin, detector_quality quality = {})
        : model_(std::move(model)), quality_(quality), recent_(begin)
    {
        assign(std::move(units), begin);
        static_cast<void>(corrected({}, quality));
    }

    /** Replaces the units, to add or remove some for good. The model must accept their number.
     *
     *  A unit whose name stays keeps its evidence and its state, and takes the new plan and index.
     *  The observation of the others begins at `now`. After expect_only(), those of unheard nodes
     *  begin as down.
     *  @throws std::invalid_argument as the constructor does; nothing is changed then
     */
    void assign(std::vector<live_unit> units, time_point now)
    {
        std::vector<part> parts;
        for (auto& u : units) {
            detail::check_evidence_name(u.name);
            // Throws if the assumption is unusable.
            static_cast<void>(unavailability_posterior({}, u.before));
            if (auto const known = index_of(u.name)) {
                parts.emplace_back(parts_[*known]).before = u.before;
            } else {
                auto const node = node_of(u.name);
                parts.push_back({std::move(u.name), node, u.before, {now, u.up}});
                check_heard(parts.back(), now);
            }
        }
        std::vector<std::size_t> by_name(parts.size());
        std::iota(by_name.begin(), by_name.end(), std::size_t{0});
        auto const name = [&](std::size_t i) -> std::string const& { return parts[i].name; };
        std::ranges::sort(by_name, {}, name);
        if (auto const twice = std::ranges::adjacent_find(by_name, {}, name);
            twice != by_name.end()) {
            throw std::invalid_argument("the unit '" + name(*twice) + "' is named twice");
        }
        pass_time(now);
        values_.resize(parts.size(), unavailability(0));
        parts_ = std::move(parts);
        by_name_ = std::move(by_name);
    }
    /// The index of the unit with this name, or nothing. O(log units).
    [[nodiscard]] std::optional<std::size_t> index_of(std::string_view name) const
    {
        auto const place = std::ranges::lower_bound(
            by_name_, name, {}, [this](std::size_t i) { return std::string_view(parts_[i].name); });
        if (place == by_name_.end() || parts_[*place].name != name) {
            return std::nullopt;
        }
        return *place;
    }

    // Inputs. `i` counts the units from 0; `now` never decreases.
    /// Unit `i` is down since `now`; without effect while it is down.
    void handle_down(std::size_t i, time_point now) { changing(i, now).handle_down(now); }
    /// Unit `i` is up since `now`; without effect while it is up.
    void handle_up(std::size_t i, time_point now) { changing(i, now).handle_up(now); }
    /// The unit is up, and its last "down" was a false suspicion (it did not restart).
    void handle_false_alarm(std::size_t i, time_point now)
    {
        changing(i, now).handle_false_alarm(now);
    }
    /// The unit has stopped on purpose. That is no failure, and its return is no repair. The time
    /// until then counts as neither up nor down, and is reported apart.
    void handle_leave(std::size_t i, time_point now) { changing(i, now).handle_leave(now); }
    /** The unit has not appeared in time. It has been down since its observation began, but that is
     *  no failure, and its arrival is no repair.
     *
     *  If loaded evidence says that it had left, it is still away. After another event of the unit,
     *  this counts as handle_down().
     */
    void handle_unheard(std::size_t i, time_point now) { changing(i, now).handle_unheard(now); }

    // follow_event calls these three. They concern units whose names are node ids, such as "2".
    /// This program runs on that node, so it misses the node's outages. That unit is `unobserved`,
    /// and keeps its plan, unless you report an outage of it or load one.
    void set_observer(std::uint64_t node) { observer_ = node; }
    /// Only these nodes have been heard. All others that have had no event get handle_unheard(),
    /// and so do those that assign() adds later.
    void expect_only(std::span<std::uint64_t const> heard, time_point now)
    {
        pass_time(now);
        heard_.emplace(heard.begin(), heard.end());
        for (auto& p : parts_) {
            check_heard(p, now);
        }
    }
    /// Keeps the nodes of expect_only() current, for later calls of assign().
    void set_heard(std::uint64_t node, bool is_heard)
    {
        if (heard_ && is_heard) {
            heard_->insert(node);
        } else if (heard_) {
            heard_->erase(node);
        }
    }

    [[nodiscard]] std::size_t size() const { return parts_.size(); }
    /// Whether unit `i` is up after the latest event. An `unobserved` one is.
    [[nodiscard]] bool is_up(std::size_t i) const
    {
        return parts_[checked(i)].record.state() == unit_state::up;
    }
    /// The same in more detail.
    [[nodiscard]] unit_state state(std::size_t i) const
    {
        auto const& p = parts_[checked(i)];
        return is_up(i) && is_unobserved(p) ? unit_state::unobserved : p.record.state();
    }
    /// What was seen of a unit in all runs, corrected for the detector; nothing if it is unobserved.
    [[nodiscard]] evidence seen(std::size_t i, time_point now) const
    {
        auto const& p = parts_[checked(i)];
        return is_unobserved(p) ? evidence() : corrected(p.record.until(now), quality_);
    }
    /// What is believed of a unit's unavailability: its plan and all that was seen until `now`.
    [[nodiscard]] unavailability_posterior posterior(std::size_t i, time_point now) const
    {
        return {seen(i, now), parts_[checked(i)].before};
    }

    /// The whole's long-run unavailability, with the mean rates of every part.
    [[nodiscard]] unavailability value(time_point now)
    {
        for (std::size_t i = 0; i < parts_.size(); ++i) {
            values_[i] = posterior(i, now).value();
        }
        return unavailability(model_(std::span<unavailability const>(values_)));
    }
    /// Whether the whole works with the parts that are up now.
    [[nodiscard]] bool works_now() { return works_without(unit_state::down, unit_state::left); }
    /** How the whole spent the last `window`, as the events reported it.
     *
     *  It covers only this run, and at most the latest 18 000 changes of the whole. O(changes in the window).
     *  @throws std::invalid_argument unless the window is longer than 0
     */
    [[nodiscard]] measured_window measured(time_point now, duration window = std::chrono::hours(1))
    {
        detail::require(window.count() > 0, "window", window.count(), "seconds must be more than 0");
        return recent_.within(window, now, state_of_whole());
    }
    /// value(), measured() and the units' states together, for the metrics. Throws as measured() does.
    [[nodiscard]] live_status status(time_point now, duration window = std::chrono::hours(1))
    {
        live_status result{value(now), measured(now, window), {}};
        for (std::size_t i = 0; i < parts_.size(); ++i) {
            result.units.push_back(state(i));
        }
        return result;
    }
    /// The parts as they are believed to be, for what_if and sensitivities().
    [[nodiscard]] std::vector<named_unit> units(time_point now) const
    {
        std::vector<named_unit> result;
        for (std::size_t i = 0; i < parts_.size(); ++i) {
            result.push_back({parts_[i].name, posterior(i, now).unit()});
        }
        return result;
    }
    /// The model as it was given.
    [[nodiscard]] Model const& model() const { return model_; }

    /// Everything that is known at `now`, with intervals. @param options of the sampling behind the
    /// whole's interval; see propagate()
    [[nodiscard]] live_report report(time_point now, confidence sure,
                                     propagation_options options = {1000, 1})
    {
        std::vector<unavailability_posterior> posteriors;
        for (std::size_t i = 0; i < parts_.size(); ++i) {
            posteriors.push_back(posterior(i, now));
        }
        auto const whole = value(now);
        auto const parts = values_;
        auto const all = units(now);
        auto const important = sensitivities(model_, std::span<named_unit const>(all));
        auto const spread_of_whole =
            propagate(model_, std::span<unavailability_posterior const>(posteriors), options);
        live_report result{whole, spread_of_whole.interval(sure), {}, {}, measured(now)};
        for (std::size_t i = 0; i < parts_.size(); ++i) {
            auto const data = seen(i, now);
            double share = 0;
            for (auto const& s : important) {
                share = s.name == parts_[i].name ? s.share : share;
            }
            auto const& p = posteriors[i];
            result.units.push_back(
                {parts_[i].name,
                 is_up(i),
                 data,
                 estimate_mtbf(data, ended::at_time, sure),
                 estimate_mttr(data, ended::at_time, sure),
                 estimate_unavailability(data, ended::at_time, sure),
                 p.unit(),
                 {p.quantile(0.5), sure.below() > 0 ? p.quantile(sure.below()) : unavailability(0),
                  sure.above() > 0 ? p.quantile(1 - sure.above()) : unavailability(1), sure},
                 share,
                 state(i),
                 parts_[i].record.time_left(now)});
        }
        if (parts_.size() <= 64) {
            result.broken_by = breaking_sets(model_, std::span<unavailability const>(parts), 2);
        }
        return result;
    }

    /// The evidence of all runs until now, uncorrected, as text (docs/formats).
    [[nodiscard]] std::string save(time_point now) const
    {
        std::vector<detail::named_history> all;
        for (auto const& p : parts_) {
            all.push_back({p.name, p.record.until(now), p.record.time_left(now), p.record.has_left()});
        }
        return detail::write_evidence(all);
    }
    /** Adds the evidence of earlier runs. Units that it doesn't name keep what they have; names
     *  unknown here are returned, and left out.
     *
     *  The time between a save and the next start counts as neither up nor down.
     *  @throws std::invalid_argument saying which line is wrong; nothing is changed then
     */
    std::vector<std::string> load(std::string_view text)
    {
        std::vector<std::string> unknown;
        for (auto const& saved : detail::read_evidence(text)) {
            if (auto const i = index_of(saved.name)) {
                parts_[*i].record.load(saved);
            } else {
                unknown.push_back(saved.name);
            }
        }
        return unknown;
    }

private:
    struct part {
        std::string name;
        std::optional<std::uint64_t> node; ///< if the name is an id
        assumption before;
        detail::unit_record<time_point> record;
    };

    static std::optional<std::uint64_t> node_of(std::string const& name)
    {
        std::uint64_t node = 0;
        std::from_chars(name.data(), name.data() + name.size(), node);
        return std::to_string(node) == name ? std::optional(node) : std::nullopt;
    }
    // A node's record of itself never has an outage, so its time up proves nothing.
    bool is_unobserved(part const& p) const
    {
        if (!p.node || p.node != observer_) {
            return false;
        }
        auto const all = p.record.until(recent_.end());
        return all.failures == 0 && all.down.count() == 0;
    }
    void check_heard(part& p, time_point now) const
    {
        if (heard_ && p.node && p.node != observer_ && !heard_->contains(*p.node) &&
            !p.record.is_known()) {
            p.record.handle_unheard(now);
        }
    }

    bool works_without(unit_state one, unit_state other)
    {
        for (std::size_t i = 0; i < parts_.size(); ++i) {
            auto const s = parts_[i].record.state();
            values_[i] = unavailability(s == one || s == other ? 1 : 0);
        }
        return unavailability(model_(std::span<unavailability const>(values_))) < 0.5;
    }
    unit_state state_of_whole()
    {
        using enum unit_state;
        if (parts_.empty()) { // The model may need the units that assign() will bring.
            return unobserved;
        }
        // A leave must not hide a failure, nor excuse one that breaks the whole together with it.
        return works_now()                                               ? up
               : works_without(down, down) && !works_without(left, left) ? left
                                                                         : down;
    }
    // Precedes each change of the units.
    void pass_time(time_point now)
    {
        if (now > recent_.end()) {
            recent_.extend(now, state_of_whole());
        }
    }
    detail::unit_record<time_point>& changing(std::size_t i, time_point now)
    {
        auto& p = parts_[checked(i)];
        pass_time(now);
        return p.record;
    }
    std::size_t checked(std::size_t i) const
    {
        if (i >= parts_.size()) {
            throw std::out_of_range("live availability has no unit " + std::to_string(i) +
                                    "; its " + std::to_string(size()) + " units count from 0");
        }
        return i;
    }

    Model model_;
    detector_quality quality_;
    std::vector<part> parts_;
    std::vector<std::size_t> by_name_; ///< their places, sorted by name
    std::vector<unavailability> values_;
    detail::recent_states<time_point> recent_;
    std::optional<std::uint64_t> observer_;
    std::optional<std::set<std::uint64_t>> heard_; ///< nothing before expect_only()
};

} // namespace perdure::availability

#endif
