// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_STATE_RECOVERY_HPP
#define PERDURE_DURABLE_DETAIL_STATE_RECOVERY_HPP

#include <perdure/durable/detail/applied_state.hpp>
#include <perdure/durable/detail/commands/command_alternatives.hpp>
#include <perdure/durable/detail/commands/skipped_commands.hpp>
#include <perdure/durable/detail/directory/manifest.hpp>
#include <perdure/durable/detail/durable_image.hpp>
#include <perdure/durable/options.hpp>
#include <perdure/durable/report.hpp>
#include <perdure/error.hpp>
#include <perdure/wal/position.hpp>

#include <algorithm>
#include <cstddef>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// The steps of an opening that decide which state results from stored data, or why none does. They
/// do no I/O. state_opening and rehearse() both take them, so a rehearsal predicts an opening.
template <class Types>
class state_recovery {
public:
    /// All outlive this object.
    state_recovery(durable_options const& options, durable_codec const& codec,
                   applied_state<Types>& state) noexcept
        : options_(options), codec_(codec), state_(state)
    {
    }

    durable_report report;
    /// Why report.refused was refused. It follows "record 17 of the log".
    std::string reason;

    /// @par Errors  wrong_type: the directory is that of another program.
    error_code check_owner(std::optional<manifest> const& stored)
    {
        if (!stored)
            return {};
        auto other = other_owner(*stored, options_.log.type, class_of(codec_.types));
        if (other.empty())
            return {};
        report.detail = std::move(other);
        return errc::wrong_type;
    }

    /// Adds this program's commands to the stored ones.
    /// @par Errors  wrong_type: it would read old commands as other ones.
    error_code check_commands(std::vector<listed_command>& stored)
    {
        auto const moved = merge_commands(stored, listed_commands(codec_.types));
        if (moved.empty())
            return {};
        report.detail = text_of_moved(moved, options_.directory);
        return errc::wrong_type;
    }

    /// Makes replay() compare commands with the file of command_shapes.
    void load_shapes(std::span<std::byte const> stored)
    {
        if (!codec_.types.database) // A database applies its commands on another thread.
            state_.shapes().load(stored, options_.snapshots.accepts_changed_types);
    }

    /// Decides which records skip() passes over. Returns the new contents of the `stored` file.
    std::vector<std::byte> choose_skipped(std::optional<manifest> const& m,
                                          std::span<std::byte const> stored)
    {
        auto chosen = skipped_commands::of(options_.skip_commands, m, stored);
        skipped_ = std::move(chosen.positions);
        return std::move(chosen.file);
    }

    /// Returns the first position that the snapshot lacks.
    position load(durable_image&& image, snapshot_info const& info)
    {
        report.loaded = info;
        auto const next = codec_.next_position(info.position);
        state_.load(std::move(image), next);
        return next;
    }

    /// Notes the skip in a record. Returns true if the replay has passed its command already.
    bool look_ahead(std::span<std::byte const> record)
    {
        auto const r = skip_record_of(record);
        return r && state_.look_ahead(*r) && r->at <= state_.reached() &&
               !state_.has_skipped(r->at);
    }

    /// Whether a replay must give the results that the log shows.
    bool checks_results() const noexcept
    {
        return !options_.accepts_changed_results && !has_skipped_ && report.log.lost.empty() &&
               report.commands_fetched == 0;
    }

    /// Whether the options skip this record, and the log does not.
    bool is_named(position at) const { return contains(skipped_, at) && !state_.will_skip(at); }

    /// Passes over the record if the options say so, and then returns true.
    bool skip(position at)
    {
        if (!is_named(at))
            return false;
        has_skipped_ = true;
        ++report.commands_skipped;
        state_.skip(at);
        return true;
    }

    /// Applies a record, and leaves its result in `command`. Returns why it has no result.
    /// @param refused  why the state cannot be opened
    error_code replay(any_command& command, position at, std::span<std::byte const> record,
                      error_code& refused)
    {
        auto const ec = state_.replay(command, at, record, reason, refused);
        if (refused)
            refuse(at, reason);
        else if (state_.is_skipped())
            ++report.commands_skipped;
        else if (!skip_record_of(record))
            ++report.commands_replayed;
        return ec;
    }

    /// Reports the record at which the opening fails.
    void refuse(position at, std::string const& why)
    {
        report.detail = "record " + std::to_string(at) + " of the log " + why;
        if (contains(options_.skip_commands, at))
            report.detail += "; skip_commands named this position before it had this command, "
                             "so remove the file `skipped` to skip this one";
        report.refused = at;
    }

private:
    static bool contains(std::vector<position> const& all, position at)
    {
        return std::find(all.begin(), all.end(), at) != all.end();
    }

    durable_options const& options_;
    durable_codec const& codec_;
    applied_state<Types>& state_;
    std::vector<position> skipped_;
    bool has_skipped_ = false; ///< By the options, so later results may differ.
};

} // namespace perdure::detail

#endif
