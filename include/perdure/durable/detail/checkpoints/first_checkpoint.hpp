// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_CHECKPOINTS_FIRST_CHECKPOINT_HPP
#define PERDURE_DURABLE_DETAIL_CHECKPOINTS_FIRST_CHECKPOINT_HPP

#include <perdure/durable/detail/checkpoints/checkpoint_bytes.hpp>
#include <perdure/durable/detail/commands/command_fingerprint.hpp>
#include <perdure/error.hpp>
#include <perdure/snapshot/archive_io.hpp>
#include <perdure/snapshot/detail/archive/versioned_class.hpp>
#include <perdure/wal/detail/format/layout.hpp>
#include <perdure/wal/position.hpp>
#include <perdure/world/detail/any_world.hpp>

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <optional>
#include <string>

namespace perdure::detail {

/* A note of the first checkpoint of a log: docs/formats/snapshot.md.
 *
 * A program that adds a log often has data already, which no record has. So a log from position 1 may
 * replace the snapshots only if its replay arrives at the noted state. The note is the name of an
 * empty file, so it survives any damage to the snapshot.
 */
struct first_checkpoint {
    position next = 1;          ///< The first record that the state lacked.
    std::uint64_t size = 0;     ///< Of the encoded state.
    std::uint64_t hash = 0;     ///< Of the encoded state.
    std::uint64_t versions = 0; ///< Stands for the class versions of the program.

    static first_checkpoint of(checkpoint_bytes const& state, position next)
    {
        class_versions all;
        for (auto const* c = versioned_class::newest; c; c = c->next)
            all.push_back({c->name, c->version});
        for (auto& c : all)
            for (auto const& limit : state.written)
                if (limit.name == c.name)
                    c.version = (std::min)(c.version, limit.version);
        return {next, state.size, state.hash, sum_of_versions(all)};
    }

    /* Whether the noted state had data that the replayed one lacks.
     *
     * A replay may give other bytes although nothing is lost: an unordered container has another order,
     * or a member counts reads. So after any record, only a shorter state of the same types counts.
     */
    bool had_more_than(first_checkpoint const& replayed, bool is_other_type) const noexcept
    {
        if (next == 1)
            return size > replayed.size || (size == replayed.size && hash != replayed.hash);
        return size > replayed.size && versions == replayed.versions && !is_other_type;
    }

    std::string name(wal_format::log_id const& log) const
    {
        return prefix(log) + '-' + std::to_string(next) + '-' + std::to_string(size) + '-' +
               std::to_string(hash) + '-' + std::to_string(versions);
    }

    /// The end of each refusal that this note causes.
    std::string remedy(wal_format::log_id const& log) const
    {
        return ": restore a snapshot, or remove the file " + name(log) + " to give up that data";
    }

    void write(any_files& files, std::string const& directory, wal_format::log_id const& log,
               error_code& ec) const
    {
        files.open(directory + '/' + name(log), open_mode::create, ec);
        if (!ec)
            files.sync_directory(directory, ec);
    }

    /// Nothing if the directory has no note of this log.
    static std::optional<first_checkpoint> read(any_files& files, std::string const& directory,
                                                wal_format::log_id const& log, error_code& ec)
    {
        auto const start = prefix(log);
        for (auto const& entry : files.list(directory, ec)) {
            if (!entry.name.starts_with(start))
                continue;
            first_checkpoint note;
            char const* at = entry.name.data() + start.size();
            char const* const end = entry.name.data() + entry.name.size();
            for (auto* const field : {&note.next, &note.size, &note.hash, &note.versions})
                if (at != end)
                    at = std::from_chars(at + 1, end, *field).ptr;
            if (entry.name == note.name(log))
                return note;
        }
        return std::nullopt;
    }

private:
    static std::string prefix(wal_format::log_id const& log)
    {
        return "first-checkpoint-" + std::to_string(log.low);
    }
};

} // namespace perdure::detail

#endif
