// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_POSIX_FILES_HPP
#define PERDURE_WORLD_POSIX_FILES_HPP

#include <perdure/detail/direct_io.hpp>
#include <perdure/detail/directory_identity.hpp>
#include <perdure/detail/directory_lock.hpp>
#include <perdure/fwd.hpp>
#include <perdure/world/detail/caller_directory.hpp>
#include <perdure/world/detail/file_remover.hpp>
#include <perdure/world/detail/forks.hpp>
#include <perdure/world/detail/locked_directory.hpp>
#include <perdure/world/posix_calls.hpp>

#include <algorithm>
#include <array>
#include <cerrno>
#include <concepts>
#include <fcntl.h>
#include <limits>
#include <utility>

namespace perdure {

namespace detail {

template <class Pointer, class Class>
inline constexpr bool is_member_of = false;
template <class Member, class Class>
inline constexpr bool is_member_of<Member Class::*, Class> = true;

// A class that only inherits set_direct may have descriptors or writes of its own, which do not
// expect O_DIRECT.
template <class Calls>
concept offers_direct_io =
    requires(Calls const& c) { c.set_direct(0, true); } &&
    (std::same_as<Calls, posix_calls> || is_member_of<decltype(&Calls::set_direct), Calls>);

// perdure's own code where the caller can act on it, else the system's.
inline error_code error_of(std::int64_t negated_errno)
{
    int const number = static_cast<int>(-negated_errno);
    if (is_no_space(number)) {
        ++space_failures();
        return errc::no_space;
    }
    return {number, errno_category()};
}

// Makes the call until it is not interrupted by a signal.
template <class Call>
auto uninterrupted(Call call)
{
    auto result = call();
    while (result == -EINTR)
        result = call();
    return result;
}

template <class Result>
bool report(Result result, error_code& ec)
{
    if (result < 0) {
        ec = error_of(result);
        return false;
    }
    ec = {};
    return true;
}

} // namespace detail

/** A file of the real world; models `world_file`.
 *
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
template <system_calls Calls = posix_calls>
class posix_file {
public:
    posix_file() = default;
    /// Takes over an open descriptor.
    posix_file(Calls calls, int descriptor) : calls_(std::move(calls)), descriptor_(descriptor) {}
    posix_file(posix_file&& other) noexcept
        : calls_(other.calls_),
          descriptor_(std::exchange(other.descriptor_, -1)),
          locked_by_(std::exchange(other.locked_by_, 0)),
          direct_(std::exchange(other.direct_, false))
    {
    }
    posix_file& operator=(posix_file&& other) noexcept
    {
        if (this != &other) {
            error_code ignored;
            close(ignored);
            calls_ = other.calls_;
            descriptor_ = std::exchange(other.descriptor_, -1);
            locked_by_ = std::exchange(other.locked_by_, 0);
            direct_ = std::exchange(other.direct_, false);
        }
        return *this;
    }
    ~posix_file()
    {
        error_code ignored;
        close(ignored);
    }

    bool is_open() const noexcept { return descriptor_ >= 0; }
    /// The file descriptor; -1 if the file is not open. It stays this object's.
    int native_handle() const noexcept { return descriptor_; }

    void write_at(std::uint64_t offset, std::span<std::byte const> bytes, error_code& ec)
    {
        write_at(offset, std::span(&bytes, 1), ec);
    }

    void write_at(std::uint64_t offset, std::span<std::span<std::byte const> const> parts,
                  error_code& ec)
    {
        if (detail::report(set_direct(false), ec))
            write_all(offset, parts, ec);
    }

    std::size_t read_at(std::uint64_t offset, std::span<std::byte> bytes, error_code& ec)
    {
        if (!detail::report(set_direct(false), ec))
            return 0;
        std::size_t size = 0;
        while (size < bytes.size()) {
            if (offset + size > max_offset)
                break; // Nothing can be there.
            iovec const part{bytes.data() + size, bytes.size() - size};
            auto const read = detail::uninterrupted([&] {
                return calls_.preadv(descriptor_, &part, 1,
                                     static_cast<std::int64_t>(offset + size));
            });
            if (!detail::report(read, ec) || read == 0)
                break;
            size += static_cast<std::size_t>(read);
        }
        return size;
    }

    void sync(sync_mode mode, error_code& ec)
    {
        ec = {};
        if (mode == sync_mode::none)
            return;
        detail::report(detail::uninterrupted([&] {
                           return mode == sync_mode::data ? calls_.fdatasync(descriptor_)
                                                          : calls_.fsync(descriptor_);
                       }),
                       ec);
    }

    void start_write_back(std::uint64_t offset, std::uint64_t n)
    {
        // The sync that follows reports any failure.
        if (offset <= max_offset && n <= max_offset - offset)
            calls_.start_write_back(descriptor_, static_cast<std::int64_t>(offset),
                                    static_cast<std::int64_t>(n));
    }

    std::uint64_t size(error_code& ec)
    {
        auto const n = calls_.file_size(descriptor_);
        return detail::report(n, ec) ? static_cast<std::uint64_t>(n) : 0;
    }

    /// See world_file. Other calls than the system's may give a descriptor another meaning.
    bool has_hard_links() const
    {
        return std::same_as<Calls, posix_calls> && detail::has_hard_links(descriptor_);
    }
    /// Likewise.
    bool is_unlinked() const
    {
        return std::same_as<Calls, posix_calls> && detail::is_unlinked(descriptor_);
    }
    /// Likewise.
    std::uint64_t identity() const
    {
        return std::same_as<Calls, posix_calls> ? detail::file_identity(descriptor_) : 0;
    }
    /// Likewise.
    void stop_read_ahead()
    {
        if constexpr (std::same_as<Calls, posix_calls>)
            detail::stop_read_ahead(descriptor_);
    }

    void allocate(std::uint64_t offset, std::uint64_t n, error_code& ec)
    {
        ec = {};
        if (n == 0)
            return;
        if (offset > max_offset || n > max_offset - offset) {
            ec = detail::error_of(-EFBIG);
            return;
        }
        auto const result = detail::uninterrupted([&] {
            return calls_.fallocate(descriptor_, static_cast<std::int64_t>(offset),
                                    static_cast<std::int64_t>(n));
        });
        if (result == -EOPNOTSUPP || result == -ENOSYS)
            write_zeros_up_to(offset + n, ec);
        else
            detail::report(result, ec);
    }

    std::uint64_t data_end(std::uint64_t from)
    {
        auto const end = from > max_offset ? -1 : end_of_data(static_cast<std::int64_t>(from));
        return end < 0 ? (std::numeric_limits<std::uint64_t>::max)() : static_cast<std::uint64_t>(end);
    }

    void release_unwritten(std::uint64_t from)
    {
        if (from > max_offset)
            return;
        auto const size = calls_.file_size(descriptor_);
        // Zeros that were only read count as data while they are cached.
        calls_.drop_cached(descriptor_, static_cast<std::int64_t>(from));
        auto const end = end_of_data(static_cast<std::int64_t>(from));
        if (end >= 0 && end < size)
            calls_.punch_hole(descriptor_, end, size - end);
    }

    void truncate(std::uint64_t n, error_code& ec)
    {
        if (n > max_offset) {
            ec = detail::error_of(-EFBIG);
            return;
        }
        detail::report(detail::uninterrupted([&] {
                           return calls_.ftruncate(descriptor_, static_cast<std::int64_t>(n));
                       }),
                       ec);
    }

    void lock(error_code& ec)
    {
        auto const result = detail::uninterrupted([&] { return calls_.lock(descriptor_); });
        if (result == -EWOULDBLOCK)
            ec = errc::locked;
        else if (detail::report(result, ec))
            locked_by_ = detail::process_id();
    }

    void close(error_code& ec)
    {
        ec = {};
        if (!is_open())
            return;
        // A forked child has a copy of the descriptor, which would keep the lock.
        if constexpr (requires { calls_.unlock(descriptor_); })
            if (locked_by_ == detail::process_id() && detail::forks_under_way() == 0)
                calls_.unlock(descriptor_);
        locked_by_ = 0;
        direct_ = false;
        // Linux has closed the descriptor also when it was interrupted: a second close would hit a
        // stranger's.
        auto const result = calls_.close(std::exchange(descriptor_, -1));
        detail::report(result == -EINTR ? 0 : result, ec);
    }

private:
    friend struct detail::direct_io;

    // The limit of system calls: 32 bits without _FILE_OFFSET_BITS=64 would cut off more.
    static constexpr std::uint64_t max_offset = (std::numeric_limits<detail::file_offset>::max)();

    bool write_direct(std::uint64_t offset, detail::direct_io::parts parts, error_code& ec)
    {
        if (set_direct(true) < 0)
            return false;
        write_all(offset, parts, ec);
        // The device has larger blocks, or a short write has ended within one.
        bool const refused = ec == boost::system::errc::invalid_argument ||
                             ec == boost::system::errc::operation_not_supported;
        if (refused)
            ec = {};
        return !refused;
    }

    // One descriptor serves both kinds of writes, and keeps its mode until the other kind comes.
    int set_direct(bool on)
    {
        if (on == direct_)
            return 0;
        int result = -EOPNOTSUPP;
        if constexpr (detail::offers_direct_io<Calls>)
            result = calls_.set_direct(descriptor_, on);
        if (result >= 0)
            direct_ = on;
        return result;
    }

    void write_all(std::uint64_t offset, std::span<std::span<std::byte const> const> parts,
                   error_code& ec)
    {
        ec = {};
        // One call takes so many buffers at most; the system guarantees 1024 and 64 fit the stack
        // well.
        std::array<iovec, 64> vectors;
        std::size_t next = 0;  // the part behind those in `vectors`
        std::size_t first = 0; // what is not yet written of `vectors`
        std::size_t last = 0;
        for (;;) {
            if (first == last) {
                for (first = last = 0; last < vectors.size() && next < parts.size(); ++next)
                    if (!parts[next].empty())
                        vectors[last++] = {const_cast<std::byte*>(parts[next].data()),
                                           parts[next].size()};
                if (last == 0)
                    return;
            }
            if (offset > max_offset) {
                ec = detail::error_of(-EFBIG);
                return;
            }
            auto const written = detail::uninterrupted([&] {
                return calls_.pwritev(descriptor_, &vectors[first], static_cast<int>(last - first),
                                      static_cast<std::int64_t>(offset));
            });
            // A write of nothing would be repeated for ever.
            if (!detail::report(written == 0 ? -EIO : written, ec))
                return;
            offset += static_cast<std::uint64_t>(written);
            for (auto left = static_cast<std::size_t>(written); left > 0;) {
                std::size_t const n = (std::min)(left, vectors[first].iov_len);
                vectors[first].iov_base = static_cast<std::byte*>(vectors[first].iov_base) + n;
                vectors[first].iov_len -= n;
                left -= n;
                if (vectors[first].iov_len == 0)
                    ++first;
            }
        }
    }

    // Behind the last data from `from` on; negative if that is not to be known.
    std::int64_t end_of_data(std::int64_t from)
    {
        for (auto end = from;;) {
            auto const data = calls_.next_data(descriptor_, end);
            if (data == -ENXIO)
                return end;
            end = data < 0 ? data : calls_.next_hole(descriptor_, data);
            if (end < 0)
                return end;
        }
    }

    // Stands in for fallocate on file systems that lack it, except that holes inside the file stay.
    void write_zeros_up_to(std::uint64_t end, error_code& ec)
    {
        static constexpr std::array<std::byte, 4096> zeros{};
        for (std::uint64_t at = size(ec); !ec && at < end;) {
            auto const n =
                static_cast<std::size_t>(std::min<std::uint64_t>(zeros.size(), end - at));
            write_at(at, std::span(zeros).first(n), ec);
            at += n;
        }
    }

    [[no_unique_address]] Calls calls_{};
    int descriptor_ = -1;
    int locked_by_ = 0; // The process that took the lock.
    bool direct_ = false; // The descriptor has O_DIRECT.
};

/** The blocking file operations of the real world; models `world_file_operations`.
 *
 *  @par Thread safety  Distinct objects: safe, copies too. Shared objects: unsafe.
 */
template <system_calls Calls = posix_calls>
class posix_files {
public:
    using file = posix_file<Calls>; ///< The result of open().

    posix_files() = default;
    /// Files of the system, reached by `calls`.
    explicit posix_files(Calls calls) : calls_(std::move(calls)) {}

    file open(std::string const& path, open_mode mode, error_code& ec)
    {
        int flags = detail::open_private;
        switch (mode) {
        case open_mode::read:
            // Without O_NONBLOCK a pipe waits for a writer, for ever. Files do not heed it.
            flags |= O_RDONLY | detail::open_at_once;
            break;
        case open_mode::read_write:
            flags |= O_RDWR;
            break;
        case open_mode::create_new:
            flags |= O_RDWR | O_CREAT | O_EXCL;
            break;
        case open_mode::create:
            flags |= O_RDWR | O_CREAT;
            break;
        }
        file opened = open_with(path, flags, ec);
        // Another process has a lease on the file (fcntl(2)) and is asked to give it back: that is worth waiting for.
        if (mode == open_mode::read && ec == boost::system::errc::resource_unavailable_try_again)
            opened = open_with(path, flags & ~detail::open_at_once, ec);
        // By the size it is known whether it is a file at all.
        if (!ec && mode == open_mode::read)
            opened.size(ec);
        return ec ? file() : std::move(opened);
    }

    void rename(std::string const& from, std::string const& to, rename_mode mode, error_code& ec)
    {
        if (mode == rename_mode::replace) {
            detail::report(calls_.rename(from.c_str(), to.c_str()), ec);
            return;
        }
        int result = calls_.rename_no_replace(from.c_str(), to.c_str());
        // File systems and kernels without it. A crash in between leaves both names on the same
        // file.
        if (result == -EINVAL || result == -ENOSYS || result == -EOPNOTSUPP) {
            result = calls_.link(from.c_str(), to.c_str());
            if (result >= 0)
                result = calls_.unlink(from.c_str());
            else if (result == -EPERM || result == -EOPNOTSUPP || result == -ENOSYS || result == -EMLINK)
                result = rename_if_free(from, to);
        }
        detail::report(result, ec);
    }

    void remove(std::string const& path, error_code& ec)
    {
        detail::report(remover_ ? remover_->unlink(path) : calls_.unlink(path.c_str()), ec);
    }

    void remove_directory(std::string const& path, error_code& ec)
    {
        detail::report(calls_.rmdir(path.c_str()), ec);
    }

    std::vector<directory_entry> list(std::string const& path, error_code& ec)
    {
        std::vector<directory_entry> entries;
        if (!detail::report(calls_.list(path.c_str(), entries), ec))
            return {};
        std::sort(entries.begin(), entries.end(),
                  [](auto const& a, auto const& b) { return a.name < b.name; });
        return entries;
    }

    void create_directories(std::string const& given, error_code& ec)
    {
        ec = {};
        std::string const& path = detail::slashes(given);
        std::size_t const size = path.find_last_not_of('/') + 1;
        if (size == 0) { // "" or "/"
            detail::report(path.empty() ? -ENOENT : 0, ec);
            return;
        }
        for (std::size_t end = 0; end < size;) {
            end = (std::min)(path.find('/', path.find_first_not_of('/', end)), size);
            create_directory(path.substr(0, end), ec);
            if (ec)
                return;
        }
    }

    void sync_directory(std::string const& path, error_code& ec)
    {
        file directory = open_with(path, O_RDONLY | detail::open_directory | detail::open_private, ec);
        auto const last_removal = remover_ ? remover_->last_removal() : 0;
        if (!ec)
            directory.sync(sync_mode::all, ec);
        if (remover_ && directory.is_open())
            remover_->on_sync(directory.native_handle(), last_removal, !ec);
        // Some file systems cannot sync a directory and say so. Their names are as durable as they
        // get.
        if (ec == boost::system::errc::invalid_argument || ec == boost::system::errc::operation_not_supported ||
            ec == boost::system::errc::function_not_supported)
            ec = {};
        if (!ec)
            directory.close(ec);
    }

    std::string absolute(std::string const& path) { return detail::caller_directory::absolute(path); }
    /// See world_file_operations.
    std::uint64_t free_space(std::string const& path) { return detail::free_disk_space(path); }

private:
    friend struct detail::directory_identity;
    friend struct detail::directory_lock;
    friend class basic_system_world<Calls>;

    // Other calls must see every access, so they get no remover.
    posix_files(Calls calls, detail::file_remover* remover)
        : calls_(std::move(calls)),
          remover_(std::same_as<Calls, posix_calls> ? remover : nullptr)
    {
    }

    static std::string identify_directory(std::string const& path)
    {
        return detail::kernel_identity_of(path);
    }

    // Other calls must see every access, and may give the path another meaning.
    detail::directory_lock::held lock_directory(std::string const& path, detail::directory_use use,
                                                error_code& ec)
    {
        if (!std::same_as<Calls, posix_calls>)
            return nullptr;
        detail::directory_lock::held lock(new detail::locked_directory(path, use, ec));
        return ec ? nullptr : lock;
    }

    // File systems without hard links: shared folders of virtual machines, many in user space. Between the look and the
    // rename another process could make the target; who renames so has a lock against that.
    int rename_if_free(std::string const& from, std::string const& to)
    {
        int const existing = calls_.is_directory(to.c_str());
        if (existing == -ENOENT)
            return calls_.rename(from.c_str(), to.c_str());
        return existing < 0 ? existing : -EEXIST;
    }

    file open_with(std::string const& path, int flags, error_code& ec)
    {
        // An installer may have prepared a directory that all users can enter.
        int const descriptor =
            detail::uninterrupted([&] { return calls_.open(path.c_str(), flags, 0640); });
        return detail::report(descriptor, ec) ? file(calls_, descriptor) : file();
    }

    void create_directory(std::string const& path, error_code& ec)
    {
        std::size_t const slash = path.rfind('/');
        std::string const parent = slash == std::string::npos ? "."
                                   : slash == 0               ? "/"
                                                              : path.substr(0, slash);
        int const made = calls_.mkdir(path.c_str());
        if (made >= 0) {
            sync_directory(parent, ec);
            if (ec)
                calls_.rmdir(path.c_str()); // So that another attempt makes and syncs it again.
            return;
        }
        int const existing = calls_.is_directory(path.c_str());
        if (existing <= 0) {
            // "It exists" is no help where something is there that cannot be looked at.
            bool const hidden = made == -EEXIST && existing != -ENOENT;
            detail::report(existing == 0 ? -ENOTDIR : hidden ? existing : made, ec);
            return;
        }
        // A process that made it may have been killed before its sync.
        sync_directory(parent, ec);
        if (ec == boost::system::errc::permission_denied ||
            ec == boost::system::errc::operation_not_permitted ||
            ec == boost::system::errc::read_only_file_system)
            ec = {}; // Then it was not a process like this one.
    }

    [[no_unique_address]] Calls calls_{};
    detail::file_remover* remover_ = nullptr; // Only a system_world lends one: see lent_remover.
};

} // namespace perdure

#endif
