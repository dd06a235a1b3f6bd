// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Replaces the system's fdatasync, so that a program can make its disk fail.

#include "data/data.hpp"

#include <atomic>
#include <cerrno>
#include <sys/syscall.h>
#include <unistd.h>

namespace {
std::atomic<bool> fails = false;
} // namespace

void fail_next_sync()
{
    fails = true;
}

extern "C" int fdatasync(int fd)
{
    if (!fails.exchange(false))
        return static_cast<int>(syscall(SYS_fdatasync, fd));
    errno = EIO;
    return -1;
}
