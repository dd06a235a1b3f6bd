// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_WINDOWS_HPP
#define PERDURE_WORLD_DETAIL_WINDOWS_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

// Windows' part of detail/system.hpp. Windows 10 or newer: older ones keep the name of a removed file while it is open.

#if defined(_WIN32)

#include <perdure/world/files.hpp>

#include <boost/asio/ip/address_v4.hpp> // Brings winsock2.h and windows.h, as Asio needs them.
#include <boost/system/error_code.hpp>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <fcntl.h>
#include <io.h>
#include <limits>
#include <random>
#include <span>
#include <string>
#include <string_view>
#include <thread>
#include <utility>
#include <vector>

namespace perdure {

struct iovec {
    void* iov_base;
    std::size_t iov_len;
};
using mode_t = int; ///< Ignored.

} // namespace perdure

namespace perdure::detail {

inline constexpr int open_directory = 1 << 24;
inline constexpr int open_at_once = 0;
inline constexpr int open_private = 0; // Handles are not inherited by default.

using file_offset = std::int64_t;

inline bool is_no_space(int number) noexcept
{
    return number == ENOSPC;
}
inline boost::system::error_category const& errno_category() noexcept
{
    return boost::system::generic_category();
}

// The error of the last call, as a negated errno.
inline int last_error() noexcept
{
    auto const code = ::GetLastError();
    switch (code) {
    case 1295: // ERROR_DISK_QUOTA_EXCEEDED, which some headers lack
        return -ENOSPC;
    case ERROR_DIRECTORY:
        return -ENOTDIR;
    case ERROR_NOT_SUPPORTED:
        return -EOPNOTSUPP;
    default:
        break;
    }
    auto const known =
        boost::system::system_category().default_error_condition(static_cast<int>(code));
    return known.category() == boost::system::generic_category() && known.value() > 0
               ? -known.value()
               : -EIO;
}

// perdure's names are UTF-8, and Windows' are UTF-16. Invalid UTF-8 becomes an empty name, which
// matches no file.
inline std::wstring utf16(std::string_view text)
{
    auto const size = static_cast<int>(text.size());
    std::wstring result(text.size(), L'\0');
    result.resize(static_cast<std::size_t>(::MultiByteToWideChar(
        CP_UTF8, MB_ERR_INVALID_CHARS, text.data(), size, result.data(), size)));
    return result;
}
inline std::string utf8(std::wstring_view text)
{
    std::string result(text.size() * 3, '\0');
    result.resize(static_cast<std::size_t>(
        ::WideCharToMultiByte(CP_UTF8, 0, text.data(), static_cast<int>(text.size()), result.data(),
                              static_cast<int>(result.size()), nullptr, nullptr)));
    return result;
}

inline std::wstring full_path(std::wstring const& path)
{
    std::wstring full(32768, L'\0');
    full.resize(
        ::GetFullPathNameW(path.c_str(), static_cast<DWORD>(full.size()), full.data(), nullptr));
    return full;
}

// A path as the system's calls take it, however long it is.
inline std::wstring system_path(std::string_view path)
{
    auto name = utf16(path);
    if (name.size() < 240)
        return name;
    auto full = full_path(name);
    if (full.starts_with(LR"(\\?\)"))
        return full;
    return full.starts_with(LR"(\\)") ? LR"(\\?\UNC)" + full.substr(1) : LR"(\\?\)" + full;
}

inline int process_id() noexcept
{
    return static_cast<int>(::GetCurrentProcessId());
}

inline std::string host_name()
{
    std::wstring name(256, L'\0');
    auto size = static_cast<DWORD>(name.size());
    if (!::GetComputerNameExW(ComputerNameDnsHostname, name.data(), &size))
        return "?";
    return utf8(std::wstring_view(name).substr(0, size));
}

inline std::string slashes(std::string path)
{
    std::replace(path.begin(), path.end(), '\\', '/');
    return path;
}
inline std::string absolute_file(std::string const& path)
{
    auto const full = path.empty() ? std::wstring() : full_path(utf16(path));
    return full.empty() ? path : slashes(utf8(full));
}

inline std::uint64_t free_disk_space(std::string const& path)
{
    ULARGE_INTEGER bytes;
    return ::GetDiskFreeSpaceExW(system_path(path).c_str(), &bytes, nullptr, nullptr)
               ? bytes.QuadPart
               : UINT64_MAX;
}

// Windows cannot replace a file that is open, so the answer would be of no use.
inline bool has_hard_links(int) noexcept
{
    return false;
}
// Nor can it remove the directory of such a file.
inline bool is_unlinked(int) noexcept
{
    return false;
}
inline std::uint64_t file_identity(int) noexcept
{
    return 0;
}
inline void stop_read_ahead(int) noexcept {}

// Windows' steady clock continues while the machine sleeps.
inline std::chrono::nanoseconds time_with_suspend() noexcept
{
    return std::chrono::steady_clock::now().time_since_epoch();
}

inline int fill_random(void* bytes, std::size_t size)
{
    std::random_device source;
    std::generate_n(static_cast<unsigned char*>(bytes), size,
                    [&] { return static_cast<unsigned char>(source()); });
    return 0;
}

inline void make_socket_private(SOCKET socket) noexcept
{
    // NOLINTNEXTLINE(performance-no-int-to-ptr): a socket is a handle.
    ::SetHandleInformation(reinterpret_cast<HANDLE>(socket), HANDLE_FLAG_INHERIT, 0);
}

struct quiet_thread { // There are no signals.
    quiet_thread() noexcept {}
};
inline void name_thread(std::thread&, char const*) noexcept {}

struct file_calls {
    int open(char const* path, int flags, mode_t) const
    {
        auto const name = system_path(path);
        bool const directory = (flags & open_directory) != 0;
        if (directory)
            if (int const found = is_directory(path); found <= 0)
                return found < 0 ? found : -ENOTDIR;
        DWORD access = GENERIC_READ;
        if (flags & O_RDWR)
            access |= GENERIC_WRITE;
        if (directory)
            access |= FILE_ADD_FILE; // Else it cannot be flushed.
        DWORD const how = !(flags & O_CREAT) ? OPEN_EXISTING
                          : (flags & O_EXCL) ? CREATE_NEW
                                             : OPEN_ALWAYS;
        HANDLE const file = open_handle(name, access, how);
        if (file == INVALID_HANDLE_VALUE) {
            int const error = last_error();
            return error == -EACCES && !directory && is_directory(path) == 1 ? -EISDIR : error;
        }
        int const fd = ::_open_osfhandle(reinterpret_cast<std::intptr_t>(file), 0);
        if (fd < 0)
            ::CloseHandle(file);
        return fd < 0 ? -EMFILE : fd;
    }
    int close(int fd) const noexcept { return fd >= 0 && ::_close(fd) == 0 ? 0 : -EBADF; }

    std::int64_t pwritev(int fd, iovec const* parts, int count, std::int64_t o) const noexcept
    {
        return transfer(::WriteFile, fd, parts, count, o);
    }
    std::int64_t preadv(int fd, iovec const* parts, int count, std::int64_t o) const noexcept
    {
        return transfer(::ReadFile, fd, parts, count, o);
    }

    int fdatasync(int fd) const noexcept { return fsync(fd); }
    /* Callers also sync directories, which some file systems refuse. NTFS does not need that: it
     * notes changes of names in its journal, in their order, and that is on disk with the next
     * flush of any file, or move that is written through.
     */
    int fsync(int fd) const noexcept
    {
        if (::FlushFileBuffers(handle(fd)))
            return 0;
        return ::GetLastError() == ERROR_ACCESS_DENIED ? -EOPNOTSUPP : last_error();
    }
    int start_write_back(int, std::int64_t, std::int64_t) const noexcept { return 0; }

    std::int64_t file_size(int fd) const noexcept
    {
        if (fd >= 0 && ::GetFileType(handle(fd)) != FILE_TYPE_DISK)
            return -EINVAL;
        LARGE_INTEGER size;
        return ::GetFileSizeEx(handle(fd), &size) ? size.QuadPart : last_error();
    }
    // A file that is made longer gets its space at once, and zeros are read there.
    int fallocate(int fd, std::int64_t o, std::int64_t n) const noexcept
    {
        auto const size = file_size(fd);
        if (size < 0)
            return static_cast<int>(size);
        return size < o + n ? ftruncate(fd, o + n) : 0;
    }
    int drop_cached(int, std::int64_t) const noexcept { return 0; }
    // Only sparse files provide this information.
    std::int64_t next_data(int, std::int64_t) const noexcept { return -EOPNOTSUPP; }
    std::int64_t next_hole(int, std::int64_t) const noexcept { return -EOPNOTSUPP; }
    int punch_hole(int, std::int64_t, std::int64_t) const noexcept { return -EOPNOTSUPP; }

    int ftruncate(int fd, std::int64_t n) const noexcept
    {
        FILE_END_OF_FILE_INFO end;
        end.EndOfFile.QuadPart = n;
        return done(::SetFileInformationByHandle(handle(fd), FileEndOfFileInfo, &end, sizeof end));
    }

    // A lock blocks access to the bytes that it covers, so it covers a byte that no file has.
    int lock(int fd) const noexcept
    {
        auto at = position(lock_offset);
        if (::LockFileEx(handle(fd), LOCKFILE_EXCLUSIVE_LOCK | LOCKFILE_FAIL_IMMEDIATELY, 0, 1, 0,
                         &at))
            return 0;
        auto const error = ::GetLastError();
        return error == ERROR_LOCK_VIOLATION || error == ERROR_IO_PENDING ? -EWOULDBLOCK
                                                                          : last_error();
    }
    int unlock(int fd) const noexcept
    {
        auto at = position(lock_offset);
        return done(::UnlockFileEx(handle(fd), 0, 1, 0, &at));
    }

    int rename(char const* from, char const* to) const
    {
        return move(from, to, MOVEFILE_REPLACE_EXISTING);
    }
    int rename_no_replace(char const* from, char const* to) const { return move(from, to, 0); }
    int link(char const* from, char const* to) const
    {
        return done(::CreateHardLinkW(system_path(to).c_str(), system_path(from).c_str(), nullptr));
    }
    int unlink(char const* path) const
    {
        auto const name = system_path(path);
        return done(patiently([&] { return ::DeleteFileW(name.c_str()) != 0; }));
    }
    int mkdir(char const* path) const
    {
        return done(::CreateDirectoryW(system_path(path).c_str(), nullptr));
    }
    int rmdir(char const* path) const
    {
        return done(::RemoveDirectoryW(system_path(path).c_str()));
    }
    int is_directory(char const* path) const
    {
        directory_entry entry;
        int const looked = look_at(system_path(path), entry);
        return looked < 0 ? looked : int{entry.is_directory};
    }
    int list(char const* path, std::vector<directory_entry>& entries) const
    {
        WIN32_FIND_DATAW found;
        auto const all = system_path(std::string(path) + "/*");
        HANDLE const search = ::FindFirstFileW(all.c_str(), &found);
        if (search == INVALID_HANDLE_VALUE)
            return is_directory(path) == 0 ? -ENOTDIR : last_error();
        struct closer {
            HANDLE search;
            ~closer() { ::FindClose(search); }
        } const guard{search};
        do {
            std::wstring_view const name = found.cFileName;
            if (name == L"." || name == L"..")
                continue;
            directory_entry entry;
            entry.name = utf8(name);
            // The search may return stale data for an open file.
            int const looked = look_at(system_path(std::string(path) + '/' + entry.name), entry);
            if (looked == -ENOENT)
                continue; // Removed meanwhile, or a link to nothing.
            if (looked < 0)
                entry.is_directory = (found.dwFileAttributes & FILE_ATTRIBUTE_DIRECTORY) != 0;
            entries.push_back(std::move(entry));
        } while (::FindNextFileW(search, &found));
        return ::GetLastError() == ERROR_NO_MORE_FILES ? 0 : last_error();
    }

private:
    static constexpr std::int64_t lock_offset = (std::numeric_limits<std::int64_t>::max)() - 1;

    static int done(BOOL succeeded) noexcept { return succeeded ? 0 : last_error(); }

    // Scanners for viruses and the like open a new file for a moment, and keep others out.
    template <class Call>
    static bool patiently(Call call)
    {
        for (int left = 50;; --left) {
            if (call())
                return true;
            if (left == 0 || ::GetLastError() != ERROR_SHARING_VIOLATION)
                return false;
            ::Sleep(10);
        }
    }

    static int move(char const* from, char const* to, DWORD flags)
    {
        auto const old_name = system_path(from);
        auto const new_name = system_path(to);
        return done(patiently([&] {
            return ::MoveFileExW(old_name.c_str(), new_name.c_str(),
                                 flags | MOVEFILE_WRITE_THROUGH) != 0;
        }));
    }

    static HANDLE handle(int fd) noexcept
    {
        // NOLINTNEXTLINE(performance-no-int-to-ptr): the C library returns handles as integers.
        return fd < 0 ? INVALID_HANDLE_VALUE : reinterpret_cast<HANDLE>(::_get_osfhandle(fd));
    }

    // Others may read, write, rename and remove the file meanwhile, as elsewhere.
    static HANDLE open_handle(std::wstring const& path, DWORD access, DWORD how) noexcept
    {
        HANDLE file = INVALID_HANDLE_VALUE;
        patiently([&] {
            file =
                ::CreateFileW(path.c_str(), access,
                              FILE_SHARE_READ | FILE_SHARE_WRITE | FILE_SHARE_DELETE, nullptr, how,
                              access & FILE_ADD_FILE || access == FILE_READ_ATTRIBUTES
                                  ? FILE_FLAG_BACKUP_SEMANTICS
                                  : FILE_ATTRIBUTE_NORMAL,
                              nullptr);
            return file != INVALID_HANDLE_VALUE;
        });
        return file;
    }

    // Size and kind. Links are followed.
    static int look_at(std::wstring const& path, directory_entry& entry) noexcept
    {
        HANDLE const file = open_handle(path, FILE_READ_ATTRIBUTES, OPEN_EXISTING);
        if (file == INVALID_HANDLE_VALUE)
            return last_error();
        BY_HANDLE_FILE_INFORMATION found;
        int const looked = done(::GetFileInformationByHandle(file, &found));
        ::CloseHandle(file);
        if (looked < 0)
            return looked;
        entry.is_directory = (found.dwFileAttributes & FILE_ATTRIBUTE_DIRECTORY) != 0;
        entry.size =
            entry.is_directory ? 0 : std::uint64_t{found.nFileSizeHigh} << 32 | found.nFileSizeLow;
        return 0;
    }

    static OVERLAPPED position(std::int64_t offset) noexcept
    {
        OVERLAPPED at{};
        at.Offset = static_cast<DWORD>(offset);
        at.OffsetHigh = static_cast<DWORD>(offset >> 32);
        return at;
    }

    // One call for each part, until one is not transferred in full.
    template <class Call>
    static std::int64_t transfer(Call call, int fd, iovec const* parts, int count,
                                 std::int64_t o) noexcept
    {
        std::int64_t sum = 0;
        for (auto const& part : std::span(parts, static_cast<std::size_t>(count))) {
            auto const size = static_cast<DWORD>((std::min)(part.iov_len, std::size_t{1} << 30));
            auto at = position(o + sum);
            DWORD n = 0;
            if (!call(handle(fd), part.iov_base, size, &n, &at)) {
                if (sum > 0 || ::GetLastError() == ERROR_HANDLE_EOF)
                    break;
                return last_error();
            }
            sum += n;
            if (n < part.iov_len)
                break;
        }
        return sum;
    }
};

template <class Handle>
std::uint64_t dropped_datagrams(Handle const&) noexcept
{
    return 0;
}

// Only a connected socket learns here which destination was closed.
template <class Handle>
bool watch_closed_ports(Handle const&, bool) noexcept
{
    return false;
}
template <class Handle, class Endpoint>
bool take_closed_port(Handle const&, Endpoint&) noexcept
{
    return false;
}

inline constexpr std::size_t datagrams_at_once = 1;

template <class Datagram>
std::size_t receive_datagrams(SOCKET socket, std::span<Datagram> slots, error_code& ec)
{
    auto& slot = slots.front();
    for (;;) {
        auto size = static_cast<int>(slot.peer.capacity());
        auto const n =
            ::recvfrom(socket, reinterpret_cast<char*>(slot.storage.data()),
                       static_cast<int>(slot.storage.size()), 0, slot.peer.data(), &size);
        int const error = n < 0 ? ::WSAGetLastError() : 0;
        if (error == WSAECONNRESET || error == WSAENETRESET)
            continue; // An earlier datagram was not delivered. Other systems ignore that here.
        if (error == 0 || error == WSAEMSGSIZE) {
            slot.peer.resize(static_cast<std::size_t>(size));
            slot.truncated = error != 0;
            slot.size = slot.truncated ? slot.storage.size() : static_cast<std::size_t>(n);
            return 1;
        }
        if (error != WSAEWOULDBLOCK)
            ec.assign(error, boost::system::system_category());
        return 0;
    }
}

template <class Datagram>
std::size_t send_datagrams(SOCKET socket, std::span<Datagram> datagrams, error_code& ec)
{
    auto const& d = datagrams.front();
    if (::sendto(socket, reinterpret_cast<char const*>(d.bytes.data()),
                 static_cast<int>(d.bytes.size()), 0, d.peer.data(),
                 static_cast<int>(d.peer.size())) >= 0)
        return 1;
    int const error = ::WSAGetLastError();
    if (error != WSAEWOULDBLOCK)
        ec.assign(error, boost::system::system_category());
    return 0;
}

} // namespace perdure::detail

#endif

#include <perdure/detail/restore_qt_macros.hpp>

#endif
