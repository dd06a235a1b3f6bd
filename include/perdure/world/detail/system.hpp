// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_SYSTEM_HPP
#define PERDURE_WORLD_DETAIL_SYSTEM_HPP

/* Each operating system has one file that defines the names below. All other code is portable.
 *
 *  | name                                | meaning                                                          |
 *  |-------------------------------------|------------------------------------------------------------------|
 *  | file_calls                          | the calls of posix_calls, which see                              |
 *  | iovec, mode_t                       | their arguments, where the system has none                       |
 *  | open_directory, open_at_once,       | flags of open: to sync a directory; not to wait for a pipe's     |
 *  | open_private                        | writer; not for programs that this one starts                    |
 *  | file_offset                         | the type of the system's own offsets                             |
 *  | is_no_space(errno)                  | whether a disk or a quota is full                                |
 *  | errno_category()                    | the category of those errnos                                     |
 *  | process_id(), host_name()           | of this process; "?" if it is not to be known                    |
 *  | absolute_file(path)                 | the path from the root, with '/'                                 |
 *  | free_disk_space(path)               | in bytes, for this user; the highest number if unknown           |
 *  | slashes(path)                       | the path with '/' alone between its names                        |
 *  | time_with_suspend()                 | since some moment, and on while the machine sleeps               |
 *  | fill_random(bytes, size)            | 0, or the errno                                                  |
 *  | quiet_thread                        | for the lifetime of one, threads that are started get no signals |
 *  | name_thread(thread, name)           | for debuggers and people; the first 15 characters                |
 *  | make_socket_private(s)              | programs that this one starts do not keep its port or connection |
 *  | receive_datagrams(s, slots, ec)     | reads at most datagrams_at_once datagrams; returns how many      |
 *  | send_datagrams(s, datagrams, ec)    | the same for the first of those to send                          |
 *  | dropped_datagrams(s)                | arrivals for which the socket had no room; 0 if unknown          |
 *  | watch_closed_ports(s, is_v6)        | keeps each "port unreachable"; false if the system cannot        |
 *  | take_closed_port(s, endpoint)       | gives the next such destination; false if there is none          |
 */
#if defined(__linux__)
#include <perdure/world/detail/linux.hpp>
#elif defined(__APPLE__)
#include <perdure/world/detail/macos.hpp>
#elif defined(_WIN32)
#include <perdure/world/detail/windows.hpp>
#else
#error "perdure's system_world needs Linux, macOS or Windows. The cores and the simulation do not."
#endif

#endif
