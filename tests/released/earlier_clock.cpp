// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Idempotency keys and backups expire. So stored data is read at the time at which it was written:
// this replacement sets the wall clock back by $DATA_AGE seconds.

#include <cstdlib>
#include <ctime>
#include <sys/syscall.h>
#include <unistd.h>

extern "C" int clock_gettime(clockid_t id, timespec* tp) noexcept
{
    static char const* const age = std::getenv("DATA_AGE");
    if (syscall(SYS_clock_gettime, id, tp) != 0)
        return -1;
    if (age && id == CLOCK_REALTIME)
        tp->tv_sec -= std::strtol(age, nullptr, 10);
    return 0;
}
