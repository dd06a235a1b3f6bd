// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SUPPORT_MACOS_HPP
#define PERDURE_TESTS_SUPPORT_MACOS_HPP

// Makes a Linux look like macOS to the headers that are included behind it: tests/macos.sh. The standard library, Boost and the system's
// headers have to stand before it.

#include <cstddef>
#include <cstdint>
#include <ctime>
#include <fcntl.h>
#include <sys/types.h>

// NOLINTBEGIN(clang-diagnostic-reserved-macro-identifier)
#undef __linux__
#undef __GLIBC__
#undef __linux
#undef linux
#define __APPLE__ 1
#define __MACH__ 1
// NOLINTEND(clang-diagnostic-reserved-macro-identifier)

// What it lacks. Members of that name get the new one everywhere; the system's function is not found.
#define accept4 macos_lacks_accept4
#define epoll_create1 macos_lacks_epoll_create1
#define eventfd macos_lacks_eventfd
#define fallocate macos_lacks_fallocate
#define fdatasync macos_lacks_fdatasync
#define getauxval macos_lacks_getauxval
#define getrandom macos_lacks_getrandom
#define pidfd_open macos_lacks_pidfd_open
#define pipe2 macos_lacks_pipe2
#define posix_fadvise macos_lacks_posix_fadvise
#define posix_fallocate macos_lacks_posix_fallocate
#define ppoll macos_lacks_ppoll
#define prctl macos_lacks_prctl
#define pthread_setname_np macos_lacks_pthread_setname_np // Of another thread.
#define recvmmsg macos_lacks_recvmmsg
#define renameat2 macos_lacks_renameat2
#define sendmmsg macos_lacks_sendmmsg
#define sync_file_range macos_lacks_sync_file_range
#define syncfs macos_lacks_syncfs
#define syscall macos_lacks_syscall // By other numbers.

#undef CLOCK_BOOTTIME
#undef FALLOC_FL_KEEP_SIZE
#undef FALLOC_FL_PUNCH_HOLE
#undef MADV_HUGEPAGE
#undef O_DIRECT
#undef O_PATH
#undef O_TMPFILE
#undef POSIX_FADV_DONTNEED
#undef SYNC_FILE_RANGE_WRITE
#undef SYS_pidfd_open
#undef SYS_renameat2
#define MSG_NOSIGNAL macos_lacks_MSG_NOSIGNAL
#define SOCK_CLOEXEC macos_lacks_SOCK_CLOEXEC
#define SOCK_NONBLOCK macos_lacks_SOCK_NONBLOCK

// What it has and Linux has not, as its manual says.
#define F_FULLFSYNC 51
#define F_PREALLOCATE 42
#define F_ALLOCATEALL 4
#define F_PEOFPOSMODE 3
#define RENAME_EXCL 4
#define SO_NOSIGPIPE 0x1022

struct fstore_t {
    unsigned fst_flags;
    int fst_posmode;
    off_t fst_offset;
    off_t fst_length;
    off_t fst_bytesalloc;
};
extern "C" int renamex_np(char const* from, char const* to, unsigned flags);

#define EVFILT_PROC (-5)
#define EV_ADD 1
#define EV_ONESHOT 0x10
#define NOTE_EXIT 0x80000000U
#define EV_SET(event, a, b, c, d, e, f) (*(event) = {static_cast<std::uintptr_t>(a), b, c, d, e, f})
struct kevent {
    std::uintptr_t ident;
    std::int16_t filter;
    std::uint16_t flags;
    std::uint32_t fflags;
    std::intptr_t data;
    void* udata;
};
extern "C" int kqueue();
extern "C" int kevent(int queue, struct kevent const* changes, int change_count,
                      struct kevent* events, int event_count, timespec const* timeout);

#endif
