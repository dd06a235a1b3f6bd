// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* The drills preload this into a member. Files in the directory $FAULTS switch its faults on:
 *
 *   stalled   syncs wait
 *   full      writes and reservations of space fail with ENOSPC
 *   cut-N     all bytes that TCP would send to member N disappear, but connecting still succeeds
 *
 * Member N listens on port 7000 + N. It calls from the address 127.0.1.N, so that the member which
 * it calls can recognise it. $MEMBER is its own number.
 */

#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/uio.h>
#include <unistd.h>

#define REAL(function) ((__typeof__(&function))dlsym(RTLD_NEXT, #function))

enum { port_base = 7000, caller_base = 0x7f000100, members = 3 };

static int has(char const* fault)
{
    char path[4096];
    snprintf(path, sizeof path, "%s/%s", getenv("FAULTS"), fault);
    return access(path, F_OK) == 0;
}

static void wait_for_disk(void)
{
    while (has("stalled"))
        usleep(10000);
}

int fsync(int fd)
{
    wait_for_disk();
    return REAL(fsync)(fd);
}

int fdatasync(int fd)
{
    wait_for_disk();
    return REAL(fdatasync)(fd);
}

static int no_space(void)
{
    errno = ENOSPC;
    return -1;
}

ssize_t pwritev(int fd, struct iovec const* parts, int count, off_t at)
{
    return has("full") ? no_space() : REAL(pwritev)(fd, parts, count, at);
}

int fallocate(int fd, int mode, off_t at, off_t bytes)
{
    return has("full") ? no_space() : REAL(fallocate)(fd, mode, at, bytes);
}

// 0 if the address is not a member's.
static unsigned member_at(struct sockaddr_in const* address)
{
    if (address->sin_family != AF_INET)
        return 0;
    unsigned const listener = ntohs(address->sin_port) - port_base;
    unsigned const caller = ntohl(address->sin_addr.s_addr) - caller_base;
    return listener <= members ? listener : caller <= members ? caller : 0;
}

int connect(int fd, struct sockaddr const* to, socklen_t size)
{
    struct sockaddr_in const from = {AF_INET, 0, {htonl(caller_base + atoi(getenv("MEMBER")))}};
    if (member_at((struct sockaddr_in const*)to) && bind(fd, &from, sizeof from) != 0)
        return -1;
    return REAL(connect)(fd, to, size);
}

static int is_cut(int fd)
{
    struct sockaddr_in peer = {0};
    socklen_t size = sizeof peer;
    getpeername(fd, &peer, &size);
    char fault[16];
    snprintf(fault, sizeof fault, "cut-%u", member_at(&peer));
    return has(fault);
}

ssize_t send(int fd, void const* bytes, size_t size, int flags)
{
    return is_cut(fd) ? (ssize_t)size : REAL(send)(fd, bytes, size, flags);
}

ssize_t sendmsg(int fd, struct msghdr const* message, int flags)
{
    if (!is_cut(fd))
        return REAL(sendmsg)(fd, message, flags);
    size_t size = 0;
    for (size_t i = 0; i != message->msg_iovlen; ++i)
        size += message->msg_iov[i].iov_len;
    return (ssize_t)size;
}
