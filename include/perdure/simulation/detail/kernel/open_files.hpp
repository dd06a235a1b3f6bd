// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SIMULATION_DETAIL_KERNEL_OPEN_FILES_HPP
#define PERDURE_SIMULATION_DETAIL_KERNEL_OPEN_FILES_HPP

#include <perdure/simulation/detail/kernel/descriptor.hpp>
#include <perdure/simulation/detail/kernel/time_calls.hpp>
#include <perdure/simulation/files.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <dirent.h>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <sys/file.h>
#include <sys/mman.h>
#include <unistd.h>
#include <utility>
#include <vector>

namespace perdure::simulation::detail::kernel {

/// Makes the calls of `simulation::files` in `job(files&, error_code&)`. The thread waits for the
/// time that they take, and the power can fail meanwhile. @returns 0 or -errno.
template <class Job>
long on_disk(process& p, Job job)
{
    error_code ec;
    auto const call = [&] {
        files all(p.life());
        job(all, ec);
    };
    struct {
        decltype(call)& run;
    } timed{call};
    auto const now = p.machine().now();
    if (auto const end = p.life()->file_clock().run(now, timed); end != now)
        p.sleep_until_in_cluster(end);
    return result_of(ec);
}

/// The simulated disk keeps no owners, permissions or times.
inline void describe_file(process& p, disk::file_id id, struct stat& s)
{
    auto const& disk = p.machine().disk;
    s.st_dev = 1;
    s.st_ino = id;
    s.st_nlink = 1;
    s.st_mode = disk.is_directory(id) ? S_IFDIR | 0700 : S_IFREG | 0600;
    s.st_size = static_cast<off_t>(disk.size(id));
    s.st_blksize = page_size;
    s.st_blocks = (s.st_size + 511) / 512;
    s.st_atim = s.st_mtim = s.st_ctim = timespec_of(p.installed().options.date.time_since_epoch());
}

/// A file or directory of the simulated disk.
class disk_descriptor : public descriptor {
public:
    disk_descriptor(process& p, int status, disk::file_id file) : descriptor(p, status), id(file) {}
    ~disk_descriptor() override
    {
        if (owner.is_alive())
            unlock();
    }

    bool is_file() const override { return true; }
    virtual long sync(sync_mode) = 0;

    /// As flock(). A machine has one process, so only that one's descriptors compete.
    long lock(bool exclusive, bool waits)
    {
        auto& all = owner.state<locks>();
        unlock();
        while (all.holders[id] < 0 || (exclusive && all.holders[id] != 0))
            if (!waits || owner.wait(&all, {}) == waited::interrupted)
                return waits ? restartable : -EWOULDBLOCK;
        all.holders[id] += held_ = exclusive ? -1 : 1;
        return 0;
    }
    void unlock()
    {
        if (held_ == 0)
            return;
        auto& all = owner.state<locks>();
        all.holders[id] -= std::exchange(held_, 0);
        owner.wake(&all);
    }

    disk::file_id const id;

private:
    struct locks {
        explicit locks(process&) {}
        std::map<disk::file_id, int> holders; // how many share it; -1 if one has it alone
    };

    int held_ = 0;
};

/// The files that a process has mapped. They are copies; those with MAP_SHARED follow each write.
struct mapped_files {
    struct mapping {
        std::span<std::byte> memory;
        disk::file_id file;
        std::uint64_t offset;
        bool is_shared;
        bool may_differ; ///< It was writable, so it may not have the file's bytes.
    };

    explicit mapped_files(process& p) : owner(p) {}

    void refresh(disk::file_id file, std::uint64_t offset, std::uint64_t size) const
    {
        for (auto const& m : all) {
            auto const begin = (std::max)(offset, m.offset);
            auto const end = (std::min)(offset + size, m.offset + m.memory.size());
            if (!m.is_shared || m.file != file || begin >= end)
                continue;
            ::mprotect(m.memory.data(), m.memory.size(), PROT_READ | PROT_WRITE);
            auto const part = m.memory.subspan(begin - m.offset, end - begin);
            std::ranges::fill(part.subspan(owner.machine().disk.read(file, begin, part)),
                              std::byte());
            ::mprotect(m.memory.data(), m.memory.size(), PROT_READ);
        }
    }
    /// Null if no file is mapped there.
    mapping* find(std::span<std::byte> memory) noexcept
    {
        for (auto& m : all)
            if (!m.memory.empty() && memory.data() < m.memory.data() + m.memory.size() &&
                m.memory.data() < memory.data() + memory.size())
                return &m;
        return nullptr;
    }
    /// The allocator's munmap() comes here too, so this takes no memory.
    void forget(std::span<std::byte> gone) noexcept
    {
        for (auto& m : all) {
            auto *const begin = m.memory.data(), *const end = begin + m.memory.size();
            if (gone.data() >= end || gone.data() + gone.size() <= begin)
                continue;
            auto* const rest = (std::min)(end, gone.data() + gone.size());
            if (gone.data() > begin) {
                m.memory = {begin, gone.data()};
            } else {
                m.offset += static_cast<std::uint64_t>(rest - begin);
                m.memory = {rest, end};
            }
        }
    }

    process& owner;
    std::vector<mapping> all;
};

class open_file final : public disk_descriptor {
public:
    open_file(process& p, int status, disk::file_id file, files::file content)
        : disk_descriptor(p, status, file), content_(std::move(content))
    {
    }

    long read(std::span<std::byte> to, transfer& how) override
    {
        std::size_t n = 0;
        auto const result = on_disk(owner, [&](files&, error_code& ec) {
            n = content_.read_at(static_cast<std::uint64_t>(how.offset.value_or(position_)), to,
                                 ec);
            position_ += how.offset ? 0 : static_cast<off_t>(n);
        });
        return n != 0 ? static_cast<long>(n) : result;
    }
    long write(std::span<std::byte const> from, transfer& how) override
    {
        if (next_error_ != 0)
            return std::exchange(next_error_, 0);
        std::uint64_t n = 0;
        long synced = 0;
        auto const result = on_disk(owner, [&](files&, error_code& ec) {
            auto const at = static_cast<std::uint64_t>(
                (flags & O_APPEND) != 0 ? size() : how.offset.value_or(position_));
            n = content_.write_some_at(at, std::span(&from, 1), ec);
            owner.state<mapped_files>().refresh(id, at, n);
            if (!how.offset)
                position_ = static_cast<off_t>(at + n);
            if ((flags & O_DSYNC) != 0) {
                error_code failure;
                content_.sync(sync_mode::all, failure);
                synced = result_of(failure);
            }
        });
        if (synced < 0 || n == 0 || n == from.size())
            return result < 0 ? result : synced < 0 ? synced : static_cast<long>(n);
        next_error_ = result; // As on Linux, a write reports the part that it has written.
        return static_cast<long>(n);
    }
    long available() override { return size() - position_; }
    void describe(struct stat& s) override { describe_file(owner, id, s); }
    long seek(off_t offset, int from) override
    {
        if (from == SEEK_DATA || from == SEEK_HOLE) // Linux allows a file system to hide its holes.
            return offset >= size() ? -ENXIO : position_ = from == SEEK_DATA ? offset : size();
        offset += from == SEEK_END ? size() : from == SEEK_CUR ? position_ : 0;
        return offset < 0 || from < 0 || from > SEEK_END ? -EINVAL : position_ = offset;
    }
    long close() override
    {
        error_code ec;
        content_.close(ec);
        return result_of(ec);
    }
    long sync(sync_mode mode) override
    {
        return on_disk(owner, [&](files&, error_code& ec) { content_.sync(mode, ec); });
    }
    long truncate(off_t n)
    {
        if (n < 0 || (flags & O_ACCMODE) == O_RDONLY)
            return -EINVAL;
        return on_disk(owner, [&](files&, error_code& ec) {
            auto const before = size();
            content_.truncate(static_cast<std::uint64_t>(n), ec);
            if (size() < before)
                owner.state<mapped_files>().refresh(id, static_cast<std::uint64_t>(n),
                                                    static_cast<std::uint64_t>(before - n));
        });
    }
    long allocate(off_t offset, off_t n)
    {
        if (offset < 0 || n <= 0)
            return -EINVAL;
        return on_disk(owner, [&](files&, error_code& ec) {
            content_.allocate(static_cast<std::uint64_t>(offset), static_cast<std::uint64_t>(n),
                              ec);
        });
    }
    off_t size() const { return static_cast<off_t>(owner.machine().disk.size(id)); }

private:
    files::file content_;
    off_t position_ = 0;
    long next_error_ = 0;
};

/// Where a directory is now. It may have been renamed since the program opened it.
inline std::string path_of_directory(process& p, disk::file_id id)
{
    auto path = p.machine().disk.path(id);
    if (path.empty())
        throw call_error{ENOENT};
    return path;
}

class open_directory final : public disk_descriptor {
public:
    open_directory(process& p, int status, disk::file_id file) : disk_descriptor(p, status, file)
    {
        describe_file(p, file, description_);
    }

    long read(std::span<std::byte>, transfer&) override { return -EISDIR; }
    void describe(struct stat& s) override { s = description_; }
    long seek(off_t offset, int) override { return next_ = offset; }
    long sync(sync_mode) override
    {
        auto const path = owner.machine().disk.path(id);
        if (path.empty()) // It was removed.
            return 0;
        return on_disk(owner, [&](files& all, error_code& ec) { all.sync_directory(path, ec); });
    }

    /// As getdents64().
    long list(std::span<std::byte> to)
    {
        auto const path = path_of_directory(owner, id);
        if (next_ == 0) {
            auto const result =
                on_disk(owner, [&](files& all, error_code& ec) { entries_ = all.list(path, ec); });
            if (result < 0)
                return result;
            entries_.insert(entries_.begin(), {{".", 0, true}, {"..", 0, true}});
        }
        std::size_t used = 0;
        for (; static_cast<std::size_t>(next_) < entries_.size(); ++next_) {
            auto const& e = entries_[static_cast<std::size_t>(next_)];
            dirent64 record{};
            auto const length = e.name.copy(record.d_name, sizeof record.d_name - 1);
            record.d_reclen = (offsetof(dirent64, d_name) + length + 8) & 0xfff8;
            if (used + record.d_reclen > to.size())
                return used == 0 ? -EINVAL : static_cast<long>(used);
            error_code ignored; // The C library skips a removed file, whose number is 0.
            record.d_ino = owner.machine().disk.find(path + '/' + e.name, ignored);
            record.d_off = next_ + 1;
            record.d_type = e.is_directory ? DT_DIR : DT_REG;
            used += copy_bytes(std::as_bytes(std::span(&record, 1)).first(record.d_reclen),
                               to.subspan(used));
        }
        return static_cast<long>(used);
    }

private:
    struct stat description_ {};
    std::vector<directory_entry> entries_;
    off_t next_ = 0;
};

/** A file of the real system, for reading: time zones, locales, certificates, libraries.
 *
 *  The C library reads some of them once for all processes. So they take no time and draw no number;
 *  otherwise a run would depend on the runs before it.
 */
class system_file final : public descriptor {
public:
    system_file(process& p, int real) noexcept : descriptor(p, O_RDONLY), number(real) {}
    ~system_file() override { ::close(number); }

    long read(std::span<std::byte> to, transfer& how) override
    {
        return real_result(how.offset ? ::pread(number, to.data(), to.size(), *how.offset)
                                      : ::read(number, to.data(), to.size()));
    }
    void describe(struct stat& s) override { ::fstat(number, &s); }
    long seek(off_t offset, int from) override
    {
        return real_result(::lseek(number, offset, from));
    }
    bool is_file() const override { return true; }

    int const number;
};

} // namespace perdure::simulation::detail::kernel

#endif
