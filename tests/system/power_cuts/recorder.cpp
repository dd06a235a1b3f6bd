// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* A disk that records its writes and flushes: recorder IMAGE TRACE MOUNTPOINT
 *
 * MOUNTPOINT/disk is for a loop device, whose cache flush arrives here as an fsync. Text that is
 * written to MOUNTPOINT/notes goes into the same trace, so acknowledgements and flushes have one order.
 */

#define FUSE_USE_VERSION 31

#include <cerrno>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <fcntl.h>
#include <fuse3/fuse.h>
#include <string_view>
#include <unistd.h>

namespace {

using namespace std::literals;

enum event : std::uint64_t { written = 'W', flushed = 'F', noted = 'N' };

int image = -1;
std::FILE* trace = nullptr;

int record(event kind, off_t at, char const* bytes, std::size_t size)
{
    std::uint64_t const head[] = {kind, static_cast<std::uint64_t>(at), size};
    if (std::fwrite(head, sizeof head, 1, trace) != 1 || std::fwrite(bytes, 1, size, trace) != size)
        return -EIO;
    return static_cast<int>(size);
}

fuse_operations operations()
{
    fuse_operations o{};
    o.getattr = [](char const* path, struct stat* s, fuse_file_info*) {
        if (fstat(image, s) != 0)
            return -EIO;
        if (path == "/"sv)
            s->st_mode = S_IFDIR | 0700;
        return 0;
    };
    o.open = [](char const*, fuse_file_info* file) {
        file->direct_io = 1; // A cache would merge and reorder the writes.
        return 0;
    };
    o.read = [](char const*, char* to, std::size_t size, off_t at, fuse_file_info*) {
        return static_cast<int>(pread(image, to, size, at));
    };
    o.write = [](char const* path, char const* bytes, std::size_t size, off_t at, fuse_file_info*) {
        if (path == "/notes"sv)
            return record(noted, 0, bytes, size);
        if (pwrite(image, bytes, size, at) != static_cast<ssize_t>(size))
            return -EIO;
        return record(written, at, bytes, size);
    };
    o.fsync = [](char const*, int, fuse_file_info*) { return record(flushed, 0, "", 0); };
    return o;
}

} // namespace

int main(int argc, char** argv)
{
    if (argc != 4) {
        std::fputs("usage: recorder IMAGE TRACE MOUNTPOINT\n", stderr);
        return 2;
    }
    image = open(argv[1], O_RDWR);
    trace = std::fopen(argv[2], "w");
    if (image < 0 || !trace) {
        std::perror(trace ? argv[1] : argv[2]);
        return 1;
    }
    char foreground[] = "-f", one_thread[] = "-s";
    char* arguments[] = {argv[0], foreground, one_thread, argv[3]};
    auto const all = operations();
    int const status = fuse_main(4, arguments, &all, nullptr);
    return std::fclose(trace) != 0 ? 1 : status;
}
