// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_LOG_LOG_OPENER_HPP
#define PERDURE_DURABLE_DETAIL_LOG_LOG_OPENER_HPP

#include <perdure/detail/shared_function.hpp>
#include <perdure/durable/detail/directory/manifest.hpp>
#include <perdure/durable/detail/log/log_owner.hpp>
#include <perdure/durable/options.hpp>
#include <perdure/durable/report.hpp>
#include <perdure/wal/detail/format/layout.hpp>
#include <perdure/world/detail/guarded.hpp>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

class log_witness;

/// The state during its opening, as a log_opener sees it.
class replay_target {
public:
    using done_function = shared_function<void(error_code)>;

    /// Reports a durable_progress. Returns false if the program has destroyed the state.
    virtual bool progress(durable_progress::stage, position until) = 0;
    /// Shows a committed record that takes effect, before its replay. If a skip comes too late for
    /// its command, the engine calls log_opener::replay again. So continue after a refusal.
    virtual void look_ahead(position, std::span<std::byte const> record) = 0;

    /// Applies a committed command. Returns why the opening fails.
    virtual error_code replay(decided_command const&) = 0;
    /// False after loading a fuzzy snapshot, which may hold some effects of later commands. The
    /// state becomes consistent when the replay has passed them all.
    virtual bool is_consistent() const noexcept = 0;

    // -- for a group

    /// Checks that this program can read a record. `ec` and `reason` say why not.
    virtual void examine(std::span<std::byte const> record, std::string& reason,
                         error_code& ec) = 0;
    /// As replay(), for a command that would otherwise be applied just after the opening. So an
    /// exception of `apply` is reported only then.
    virtual error_code apply_early(decided_command const&) = 0;
    /// Passes an entry that is no command.
    virtual void pass_over(position) = 0;
    /// A restored group lacks the old group's last commands, which may have issued fencing tokens.
    /// So this raises the state's position and tokens above all of those, and saves a snapshot.
    /// Precondition: is_consistent().
    virtual void advance_after_restore(position, std::vector<std::byte> log_metadata,
                                       done_function) = 0;

protected:
    ~replay_target() = default;
};

/// The facts that log_opener::scan has found.
struct scanned_log {
    wal_format::log_id id{};
    /// The log that snapshots must name. Zero in a group, whose members share their snapshots.
    wal_format::log_id id_in_snapshots{};
    /// The lowest position in a snapshot's header from which this log can continue; 0 if unknown.
    std::uint64_t oldest_usable_snapshot = 0;
};

/* Opens a command_log. The engine takes the steps in the order of their declarations.
 *
 * No file changes before repair(), so a refused opening leaves the records intact. The engine
 * destroys this object when the opening ends, so a step must not use it after calling `done`.
 */
class log_opener {
public:
    using done_function = shared_function<void(error_code)>;

    /// `owner` keeps the two others alive.
    struct context {
        std::weak_ptr<log_owner> owner;
        replay_target& target;
        durable_report& report;
    };

    virtual ~log_opener() = default;

    /// Takes the lock, and scans the log.
    virtual void scan(done_function) = 0;
    virtual scanned_log scanned() const = 0;
    /// Reads the records from `next` on, and reports whether replay() would miss one.
    virtual void find_gap(position next, shared_function<void(bool)> const& done) = 0;
    /// Continues from a state that holds all commands before `next`.
    /// @param log_metadata  from the state's snapshot; see command_log::begin_snapshot
    virtual void replay(position next, std::vector<std::byte> const& log_metadata,
                        done_function) = 0;
    /// Compares the log with the stored manifest, and fills in the log's fields of the new one.
    virtual error_code identify(std::optional<manifest> const& stored, manifest&) = 0;
    virtual void repair(done_function) = 0;
    /// Returns false if the log takes no witness, because it is shared.
    virtual bool set_witness(std::shared_ptr<log_witness> const&) = 0;
    virtual void start(done_function) = 0;

protected:
    explicit log_opener(context c)
        : owner_(std::move(c.owner)), target_(c.target), report_(c.report)
    {
    }

    template <class F>
    auto guard(F f) const
    {
        return guarded(owner_, std::move(f));
    }

    /// For durable_log::on_trim_failure, which outlives this object.
    done_function trim_failure_handler() const
    {
        return guard([owner = owner_](error_code ec) { owner.lock()->not_trimmed(ec); });
    }

    std::weak_ptr<log_owner> owner_;
    replay_target& target_;
    durable_report& report_;
};

} // namespace perdure::detail

#endif
