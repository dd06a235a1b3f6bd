// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_HPP
#define PERDURE_WAL_HPP

/* From a call to the disk, and back:
 *
 *   basic_wal.hpp           async_append() and all else that users call: small templates in front of log_engine.hpp
 *   detail/log_state.hpp    the engine: what its parts share. log_calls.hpp has the calls that wait, log_life.hpp opens and closes
 *   detail/log_pump.hpp     write() -> written(): has a group written, and tells who waits
 *   detail/collector.hpp    where appends of all threads meet in one group
 *   detail/log_core.hpp     decides what is written where (log_writing.hpp), what may go (log_keeping.hpp), what is next. No I/O
 *   detail/segment_sizes.hpp  decides how large default segments are, and when one ends early
 *   detail/group_job.hpp    seals, writes and syncs one group, off the loop
 *   detail/log_files.hpp    the files: writing, the next segment, closing; log_opening.hpp reads them first, then changes them
 *   detail/direct_writer.hpp  makes whole blocks of a group, for wal_options::direct_io
 *
 *   recovery.hpp            decides what a log is after a crash, from segment_survey.hpp and detail/log_end.hpp
 *   log_reader.hpp          reads records; backward_reader.hpp, the newest first; log_follower.hpp, as they come
 *   log_tailer.hpp          follows a log from another process, with detail/log_tail.hpp
 *   format.hpp              the bytes, as in docs/formats/wal.md; group_builder.hpp makes them, segment_scanner.hpp checks them
 */

#include <perdure/wal/basic_wal.hpp>
#include <perdure/wal/detail/read/backward_reader.hpp>
#include <perdure/wal/log_follower.hpp>
#include <perdure/wal/log_scrubber.hpp>
#include <perdure/wal/log_tailer.hpp>

#endif
