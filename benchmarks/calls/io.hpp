// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BENCHMARKS_CALLS_IO_HPP
#define PERDURE_BENCHMARKS_CALLS_IO_HPP

// An event loop that waits for one operation at a time, and the bare files of the floors.

#include "table.hpp"

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/system/system_error.hpp>

#include <cstddef>
#include <cstdio>
#include <cstdlib>
#include <fcntl.h>
#include <filesystem>
#include <span>
#include <string>
#include <system_error>
#include <unistd.h>
#include <utility>
#include <vector>

namespace calls {

struct loop {
    /// Starts a deferred operation, and runs until it completes. Throws its error.
    template <class Operation>
    void wait(Operation&& operation)
    {
        is_done = false;
        std::forward<Operation>(operation)(handler{this});
        benchmark::run_until(io, [this] { return is_done; });
    }

    struct handler {
        void operator()(boost::system::error_code ec, auto const&... results) const
        {
            if (ec)
                throw boost::system::system_error(ec);
            (benchmark::keep(&results), ...);
            owner->is_done = true;
        }
        loop* owner;
    };

    boost::asio::io_context io;
    boost::asio::executor_work_guard<boost::asio::io_context::executor_type> guard{
        io.get_executor()};
    bool is_done = false;
};

/// A new folder, which goes with its object.
class folder {
public:
    folder() { expect(::mkdtemp(path_.data()) != nullptr, "a writable working directory"); }
    folder(folder const&) = delete;
    folder& operator=(folder const&) = delete;
    ~folder()
    {
        std::error_code ignored;
        std::filesystem::remove_all(path_, ignored);
    }
    std::string operator/(char const* name) const { return path_ + '/' + name; }

private:
    std::string path_ = "benchmark_calls.XXXXXX";
};

class bare_file {
public:
    explicit bare_file(std::string const& path, int flags = O_RDWR | O_CREAT)
        : fd_(::open(path.c_str(), flags, 0600))
    {
        expect(fd_ >= 0, "an open file");
    }
    bare_file(bare_file const&) = delete;
    bare_file& operator=(bare_file const&) = delete;
    ~bare_file() { ::close(fd_); }

    void write(std::span<std::byte const> bytes, std::size_t at = 0) const
    {
        expect(::pwrite(fd_, bytes.data(), bytes.size(), static_cast<off_t>(at)) ==
                   std::ssize(bytes),
               "a whole write");
    }
    void sync() const { expect(::fdatasync(fd_) == 0, "a sync"); }
    void cut(std::size_t size) const
    {
        expect(::ftruncate(fd_, static_cast<off_t>(size)) == 0, "a shorter file");
    }
    /// Passes the whole file to `use`, in pieces that stay in the processor's cache.
    void read(auto use) const
    {
        static std::vector<std::byte> room(std::size_t{1} << 18);
        off_t at = 0;
        for (ssize_t n; (n = ::pread(fd_, room.data(), room.size(), at)) > 0; at += n)
            use(std::span<std::byte const>(room).first(static_cast<std::size_t>(n)));
    }

private:
    int fd_;
};

/// Replaces the folder's file "bare" atomically and durably.
inline void replace_file(folder const& in, std::span<std::byte const> bytes)
{
    bare_file const file(in / "new");
    file.write(bytes);
    file.sync();
    std::filesystem::rename(in / "new", in / "bare");
    bare_file(in / ".", O_RDONLY).sync();
}

} // namespace calls

#endif
