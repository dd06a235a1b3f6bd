// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SEARCH_STORAGE_OPTIONS_HPP
#define PERDURE_TESTS_SEARCH_STORAGE_OPTIONS_HPP

#include "search/cluster.hpp"
#include "search/run.hpp"
#include <perdure/backup/backup_options.hpp>
#include <perdure/durable/options.hpp>
#include <perdure/snapshot/lz4.hpp>
#include <perdure/snapshot/zstd.hpp>
#include <perdure/wal/aes_gcm.hpp>
#include <perdure/wal/lz4.hpp>

#include <cstdint>
#include <memory>

// options.py requires that each field of a struct is set in its draw(), or listed there as "Not drawn" with a reason.
namespace search {

inline void draw(run const& r, cluster&, perdure::retention_limits& o)
{
    r.draw("log.retention.records_max", o.records_max, {1, 20}, 0.07);
    r.draw("log.retention.bytes_max", o.bytes_max, {1, 50'000}, 0.07);
    r.draw("log.retention.age_max", o.age_max, {1ms, 1s}, 0.07);
}

inline void draw(run const& r, cluster&, perdure::log_packing& o)
{
    if (r.has("log.compression"))
        o.compression = perdure::lz4_groups();
    if (r.has("log.encryption"))
        o.encryption =
            std::make_shared<perdure::aes_gcm_encryption>(1, perdure::aes_gcm_encryption::key{});
}

inline void draw(run const& r, cluster& c, perdure::wal_options& o)
{
    // Not drawn: directory, on_event, because each service sets them.
    // Not drawn: read_only, because it allows no work. The log's action `verify` uses it.
    // Not drawn: consumers, because only the log's service has one, and draws it.
    using enum perdure::recovery_mode;
    r.draw("log.segment_bytes", o.segment_bytes, {8192, 8192, 32768}, 12);
    r.draw("log.record_bytes_max", o.record_bytes_max, {16'000}, 0.3);
    r.draw("log.waiting_bytes_max", o.waiting_bytes_max, {4096});
    r.draw("log.mode", o.mode, {strict, point_in_time, point_in_time, salvage});
    r.draw("log.verify_everything", o.verify_everything, {true});
    r.draw("log.checksum", o.checksum, {perdure::wal_format::checksum_kind::xxh3});
    r.draw("log.idle_seal_after", o.idle_seal_after, {0ms, 1ms});
    r.draw("log.stall_after", o.stall_after, {0ms, 1ms});
    r.draw("log.type", o.type, {"ledger"});
    r.draw("log.owner", o.owner, {"the search"});
    r.draw("log.waits_for_space", o.waits_for_space, {true});
    if (bool direct = false; r.draw("log.direct_io", direct, {true, true, true, false}, 6))
        o.direct_io = direct;
    draw(r, c, o.packing);
    draw(r, c, o.retention);
    o.unix_time_ms = [&c] { return static_cast<std::uint64_t>(c.unix_time() / 1'000'000); };
}

inline void draw(run const& r, cluster&, perdure::incremental_options& o)
{
    if (!r.draw("snapshots.incremental", o.enabled, {true}))
        return;
    r.draw("snapshots.incremental.how", o.how, {perdure::chunking::fixed}, 3);
    r.draw("snapshots.incremental.chunk_size", o.chunk_size, {4096, 262'144}, 3);
    r.draw("snapshots.incremental.full_every", o.full_every, {1, 3}, 3);
}

inline void draw(run const& r, cluster& c, perdure::snapshot_options& o)
{
    // Not drawn: type, log_id, trial_load, because the state fills them in.
    // Not drawn: keys, encrypts, because a state takes them from its log and its own options.
    r.draw("snapshots.schema_version", o.schema_version, {7});
    r.draw("snapshots.generations", o.generations, {3, 4});
    r.draw("snapshots.load_attempts", o.load_attempts, {1, 5});
    // Not drawn: accepts_changed_types, because the search's types never change.
    // Not drawn: written_versions, because it needs two programs. tests/month deploys them.
    if (r.has("snapshots.lz4"))
        o.compression = perdure::lz4_compression();
    else if (r.has("snapshots.zstd"))
        o.compression = perdure::zstd_compression();
    if (r.has("snapshots.decompressors"))
        o.decompressors = {perdure::lz4_compression(), perdure::zstd_compression()};
    draw(r, c, o.incremental);
}

inline void draw(run const& r, cluster&, perdure::session_options& o)
{
    r.draw("sessions.clients", o.clients, {1, 2});
    r.draw("sessions.results", o.results, {0, 1});
    r.draw("sessions.keys_for", o.keys_for, {1ms, 2s});
    r.draw("sessions.keys", o.keys, {1, 10});
}

inline void draw(run const& r, cluster&, perdure::slice_options& o)
{
    // Not drawn: archive, because durable_options::archive is the limit that the manual names.
    r.draw("slices.budget", o.budget, {0us, 1s});
    r.draw("slices.calls", o.calls, {1, 2}, 6);
    r.draw("slices.chunks_ahead", o.chunks_ahead, {1});
}

inline void draw(run const& r, cluster&, perdure::trial_options& o)
{
    r.draw("trials.every", o.every, {0, 1});
    r.draw("trials.bytes_max", o.bytes_max, {1000});
}

inline void draw(run const& r, cluster& c, perdure::durable_options& o)
{
    // Not drawn: directory, on_progress, on_event, skip_commands, because each service sets them.
    // Not drawn: snapshot_executor, because a simulated process has one thread.
    // Not drawn: lost_ranges, because it needs another copy. Standbys and groups fetch their own.
    // Not drawn: accepts_changed_results, because every replay must give the same results.
    // Not drawn: on_health, because it only reports.
    // Not drawn: written_versions, because it needs two programs. tests/month deploys them.
    r.draw("snapshot_every_bytes", o.snapshot_every_bytes, {0, 1, 2'000, 2'000, 20'000}, 8);
    r.draw("mean_time_between_failures", o.mean_time_between_failures, {10ms, 1h});
    r.draw("type", o.type, {"ledger"});
    r.draw("encrypts_copies", o.encrypts_copies, {false});
    // Not drawn: accepts_plain_database, because it only prevents an exception. Databases set it.
    o.archive.depth_max = 2'000; // The model's long lists need it.
    o.wall_clock = [&c] { return c.unix_time(); };
    draw(r, c, o.log);
    draw(r, c, o.snapshots);
    draw(r, c, o.sessions);
    draw(r, c, o.slices);
    draw(r, c, o.trials);
}

inline void draw(run const& r, cluster& c, perdure::backup_options& o)
{
    r.draw("backup.every", o.every, {20ms, 20ms, 1h}, 3);
    r.draw("backup.keep_for", o.keep_for, {0s, 5s}, 2);
    r.draw("backup.keep_bytes", o.keep_bytes, {0, 5'000});
    r.draw("backup.history", o.history, {7});
    r.draw("backup.part_bytes", o.part_bytes, {100, 3'000}, 2);
    o.unix_time_ms = [&c] { return static_cast<std::uint64_t>(c.unix_time() / 1'000'000); };
}

} // namespace search

#endif
