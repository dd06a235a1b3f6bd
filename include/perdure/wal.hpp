// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_HPP
#define PERDURE_WAL_HPP

/* From a call to the disk, and back. All but the first file are in detail/write/:
 *
 *   basic_wal.hpp      async_append() and all else that users call: small templates in front of log_engine.hpp
 *   log_runner.hpp     the engine: it has the lock, asks the cores, and acts. log_timers.hpp has its timers
 *   log_pump.hpp       runs the job that writes a group, for the loop or in a thread that waits
 *   collector.hpp      where appends of all threads meet in one group
 *   log_core.hpp       decides what is written where (log_writing.hpp), what may go (log_keeping.hpp), what is next. No I/O
 *   space_core.hpp     decides what happens on a full disk
 *   group_job.hpp      seals, writes and syncs one group, off the loop
 *   log_files.hpp      the files: writing, the next segment, closing
 *   direct_writer.hpp  makes whole blocks of a group, for wal_options::direct_io
 *
 * In the other folders of detail/:
 *
 *   recover/  log_opening.hpp reads the files first, then changes them; recovery.hpp decides what a log is after a crash;
 *             segment_sizes.hpp decides how large default segments are, and when one ends early
 *   read/     log_reader.hpp reads records, for log_follower.hpp too; log_tail.hpp follows another process, for log_tailer.hpp
 *   format/   layout.hpp has the bytes, as in docs/formats/wal.md; group_builder.hpp makes them, segment_scanner.hpp checks them
 *   repair/   scrubs a log, and mends it from another copy
 */

#include <perdure/wal/basic_wal.hpp>
#include <perdure/wal/log_consumer.hpp>
#include <perdure/wal/log_follower.hpp>
#include <perdure/wal/log_scrubber.hpp>
#include <perdure/wal/log_tailer.hpp>

#endif
