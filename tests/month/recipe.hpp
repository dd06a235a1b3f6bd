// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_MONTH_RECIPE_HPP
#define PERDURE_TESTS_MONTH_RECIPE_HPP

#include "month/circumstances.hpp"
#include <perdure/durable/options.hpp>
#include <perdure/error.hpp>
#include <perdure/simulation/cluster.hpp>

#include <boost/serialization/version.hpp>

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <sstream>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace month {

using perdure::error_code;
using simulation::world;

/// The four rules that hold in every cell.
enum class rule { right_results = 1, levels_off, recovers, names_problems };

/// Ends the cell's process.
[[noreturn]] void fail(rule broken, std::string const& how);

void require(bool holds, rule r, auto const&... words)
{
    if (holds)
        return;
    std::ostringstream how;
    (how << ... << words);
    fail(r, how.str());
}

struct request {
    std::uint64_t id = 0; ///< Counts from 1. A failed request is not repeated.
    unsigned caller = 0;  ///< Below `callers + burst`. Each has one call at a time.
    unsigned key = 0;     ///< Below `keys`.
};

/// Ends a call. The call also fails if all copies are destroyed, as by a kill.
using reply = std::function<void(error_code)>;

/// The resources of all machines together.
struct usage {
    std::uint64_t memory = 0, disk = 0, descriptors = 0;
};

struct cell;

/** A service as the manual describes it, with a model that knows the right results.
 *
 *  All functions but call(), is_ready(), problems() and adjust() may run the machines. The model
 *  counts as memory, so it must not grow. A recipe is never destroyed.
 */
class recipe {
public:
    virtual ~recipe() = default;

    /// Adds the machines, and does not wait for them.
    virtual void start() = 0;
    virtual bool is_ready() = 0;
    /// Starts a call, and checks its result. The service may be down.
    virtual void call(request, reply) = 0;
    /// Compares all data with the model, each evening. No call is running.
    virtual void check() = 0;
    /// The problems of all processes, in any words; empty if there is none.
    virtual std::string problems() = 0;

    /// Stops the processes in good order, and starts them again.
    virtual void restart() = 0;
    /// Kills a process, and starts it again.
    virtual void kill() = 0;
    /// Deploys a new program, and rolls it back.
    virtual void deploy() { fail(rule::recovers, "this recipe has no deployment"); }
    /// Takes the dependency away or brings it back, perhaps before start().
    virtual void set_away(bool) { fail(rule::recovers, "this recipe has no dependency"); }
    /// The leader of the group, as member 1 knows it; 0: none.
    virtual unsigned leader() { fail(rule::recovers, "this recipe has no group"); }
    /// Accounts for resources that the simulator does not know, such as an object store.
    virtual void adjust(usage&) {}
};

/// A type as the next release has it: with version 1, and one more field.
template <class Old>
struct with_field : Old {
    with_field() = default;
    explicit with_field(Old old) : Old(std::move(old)) {}
    void serialize(auto& archive, unsigned version)
    {
        Old::serialize(archive, 0);
        if (version >= 1)
            archive& unused;
    }
    std::string unused{};
};

/// The options of a deployment that keeps a way back. It takes snapshots within its few seconds.
template <class... Types>
perdure::durable_options with_way_back(perdure::durable_options o)
{
    o.written_versions = {perdure::class_version::of<Types>(0)...};
    o.snapshot_every_bytes = 256;
    return o;
}

/// Columns that a row leaves out.
struct omission {
    std::string_view columns{}; ///< Their names, with spaces between them.
    std::string_view reason{};
};

inline constexpr omission no_group{"lost_leader lost_majority slow_catch_up", "it has no group"};

struct row {
    std::string_view name{};
    std::unique_ptr<recipe> (*make)(cell&) = nullptr;
    /// Heartbeats make idle time dear, so a row may shorten these. A day lasts until its calls end.
    duration day = 24h, hour = 1h, minute = 1min;
    unsigned load = 1;          ///< Multiplies the calls of a day, if they are small.
    unsigned snapshots_min = 0; ///< A busy cell with fewer was too short to show anything.
    /// The bytes that a call may add to a documented cache, if no option scales that cache.
    unsigned cached_per_call = 0;
    unsigned unfilled_per_call = 0; ///< The part of that which remains in a cell that fills caches.
    unsigned noise_per_call = 0;    ///< Reused buffers vary by these bytes for each call of a day.
    unsigned volume_cycles = 16;    ///< The size of a small volume, in cycle_bytes().
    unsigned noise_cycles = 1;      ///< A disk may grow by as many cycle_bytes() by chance.
    std::string_view cause{};       ///< problems() must contain it at the end of an outage.
    std::string_view cause_at_start{}; ///< Replaces `cause` in the column outage_at_start.
    bool has_group = false;            ///< A new group serves only after all its members have come.
    bool serves_in_outage = false;     ///< Calls must succeed meanwhile, unless a majority is lost.
    bool hides_faults = false; ///< No call may fail, except in a burst or without a majority.
    std::string_view in_ci{};  ///< The names of the columns that `--brief` runs.
    std::vector<omission> left_out{};
};

/// One recipe in one circumstance.
struct cell {
    row const& of;
    circumstances const given;
    simulation::cluster machines;

    /// The simulated time since 1970.
    duration wall_time() const { return 500'000h + machines.now(); }
    /// Shortens a retention as the row shortens its days.
    std::chrono::seconds scaled(duration retention) const;
    /// The default options, with the simulated clock, scaled sizes and a scaled retention of keys.
    perdure::durable_options storage(std::string directory = {}) const;
    /// Runs the machines until `reached`. The cell fails if that takes five minutes.
    void await(std::string_view what, std::function<bool()> const& reached);
};

/// Adds a row to the table. Call it in the initialiser of a global variable.
bool add_row(row);

template <class Recipe>
std::unique_ptr<recipe> make(cell& c)
{
    return std::make_unique<Recipe>(c);
}

/// For recipe::problems(): the kind and the text of each.
std::string describe(std::vector<perdure::health_problem> const&);

} // namespace month

template <class Old>
struct boost::serialization::version<month::with_field<Old>> : boost::mpl::int_<1> {};

#endif
