// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_ANY_FILES_HPP
#define PERDURE_WORLD_DETAIL_ANY_FILES_HPP

#include <perdure/detail/direct_io.hpp>
#include <perdure/detail/directory_identity.hpp>
#include <perdure/detail/directory_lock.hpp>
#include <perdure/world/files.hpp>

#include <boost/system/errc.hpp>

#include <concepts>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <memory>
#include <span>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace perdure::detail {

/// An open file of some World; see world_file.
struct file_inside {
    using bytes = std::span<std::byte const>;

    virtual ~file_inside() = default;
    virtual bool is_open() const = 0;
    virtual void write_at(std::uint64_t offset, bytes, error_code&) = 0;
    virtual void write_at(std::uint64_t offset, std::span<bytes const>, error_code&) = 0;
    virtual bool write_direct(std::uint64_t offset, direct_io::parts, error_code&) = 0;
    virtual std::size_t read_at(std::uint64_t offset, std::span<std::byte>, error_code&) = 0;
    virtual void sync(sync_mode, error_code&) = 0;
    virtual void start_write_back(std::uint64_t offset, std::uint64_t size) = 0;
    virtual std::uint64_t size(error_code&) = 0;
    virtual void allocate(std::uint64_t offset, std::uint64_t size, error_code&) = 0;
    virtual void release_unwritten(std::uint64_t offset) = 0;
    virtual std::uint64_t data_end(std::uint64_t offset) = 0;
    virtual bool has_hard_links() const = 0;
    virtual bool is_unlinked() const = 0;
    virtual std::uint64_t identity() const = 0;
    virtual void stop_read_ahead() = 0;
    virtual void truncate(std::uint64_t size, error_code&) = 0;
    virtual void lock(error_code&) = 0;
    virtual void close(error_code&) = 0;
};

/// The file operations of some World; see world_file_operations.
struct files_inside {
    virtual ~files_inside() = default;
    virtual std::unique_ptr<files_inside> copy() const = 0;
    virtual std::unique_ptr<file_inside> open(std::string const&, open_mode, error_code&) = 0;
    virtual void rename(std::string const&, std::string const&, rename_mode, error_code&) = 0;
    virtual void remove(std::string const&, error_code&) = 0;
    virtual std::vector<directory_entry> list(std::string const&, error_code&) = 0;
    virtual void create_directories(std::string const&, error_code&) = 0;
    virtual void sync_directory(std::string const&, error_code&) = 0;
    virtual void remove_directory(std::string const&, error_code&) = 0;
    virtual std::string absolute(std::string const&) = 0;
    virtual std::uint64_t free_space(std::string const&) = 0;
    virtual directory_lock::held lock_directory(std::string const&, directory_use, error_code&) = 0;
    virtual std::string identify_directory(std::string const&) = 0;
};

template <world_file File>
struct file_adapter final : file_inside {
    explicit file_adapter(File f) : file(std::move(f)) {}

    bool is_open() const override { return file.is_open(); }
    void write_at(std::uint64_t at, bytes b, error_code& ec) override { file.write_at(at, b, ec); }
    void write_at(std::uint64_t at, std::span<bytes const> b, error_code& ec) override
    {
        file.write_at(at, b, ec);
    }
    bool write_direct(std::uint64_t at, direct_io::parts b, error_code& ec) override
    {
        return direct_io::write(file, at, b, ec);
    }
    std::size_t read_at(std::uint64_t at, std::span<std::byte> to, error_code& ec) override
    {
        return file.read_at(at, to, ec);
    }
    void sync(sync_mode mode, error_code& ec) override { file.sync(mode, ec); }
    void start_write_back(std::uint64_t at, std::uint64_t n) override
    {
        if constexpr (requires { file.start_write_back(at, n); })
            file.start_write_back(at, n);
    }
    std::uint64_t size(error_code& ec) override { return file.size(ec); }
    void allocate(std::uint64_t at, std::uint64_t n, error_code& ec) override
    {
        file.allocate(at, n, ec);
    }
    void release_unwritten(std::uint64_t at) override
    {
        if constexpr (requires { file.release_unwritten(at); })
            file.release_unwritten(at);
    }
    std::uint64_t data_end(std::uint64_t at) override
    {
        if constexpr (requires { file.data_end(at); })
            return file.data_end(at);
        else
            return (std::numeric_limits<std::uint64_t>::max)();
    }
    bool has_hard_links() const override
    {
        if constexpr (requires { file.has_hard_links(); })
            return file.has_hard_links();
        else
            return false;
    }
    bool is_unlinked() const override
    {
        if constexpr (requires { file.is_unlinked(); })
            return file.is_unlinked();
        else
            return false;
    }
    std::uint64_t identity() const override
    {
        if constexpr (requires { file.identity(); })
            return file.identity();
        else
            return 0;
    }
    void stop_read_ahead() override
    {
        if constexpr (requires { file.stop_read_ahead(); })
            file.stop_read_ahead();
    }
    void truncate(std::uint64_t n, error_code& ec) override { file.truncate(n, ec); }
    void lock(error_code& ec) override { file.lock(ec); }
    void close(error_code& ec) override { file.close(ec); }

    File file;
};

/// `Files` is a reference where a file job lends them.
template <class Files>
struct files_adapter final : files_inside {
    using owned = std::remove_reference_t<Files>;

    explicit files_adapter(Files f) : files(std::forward<Files>(f)) {}

    std::unique_ptr<files_inside> copy() const override
    {
        return std::unique_ptr<files_inside>(new files_adapter<owned>(owned(files)));
    }
    std::unique_ptr<file_inside> open(std::string const& path, open_mode mode,
                                      error_code& ec) override
    {
        auto f = files.open(path, mode, ec);
        if (!f.is_open())
            return nullptr;
        return std::unique_ptr<file_inside>(new file_adapter<typename owned::file>(std::move(f)));
    }
    void rename(std::string const& from, std::string const& to, rename_mode mode,
                error_code& ec) override
    {
        files.rename(from, to, mode, ec);
    }
    void remove(std::string const& path, error_code& ec) override { files.remove(path, ec); }
    std::vector<directory_entry> list(std::string const& path, error_code& ec) override
    {
        return files.list(path, ec);
    }
    void create_directories(std::string const& path, error_code& ec) override
    {
        files.create_directories(path, ec);
    }
    void sync_directory(std::string const& path, error_code& ec) override
    {
        files.sync_directory(path, ec);
    }
    std::string absolute(std::string const& path) override
    {
        if constexpr (requires { files.absolute(path); })
            return files.absolute(path);
        else
            return path;
    }
    void remove_directory(std::string const& path, error_code& ec) override
    {
        if constexpr (requires { files.remove_directory(path, ec); })
            files.remove_directory(path, ec);
        else
            ec = make_error_code(boost::system::errc::operation_not_supported);
    }
    std::uint64_t free_space(std::string const& path) override
    {
        if constexpr (requires { files.free_space(path); })
            return files.free_space(path);
        else
            return (std::numeric_limits<std::uint64_t>::max)();
    }
    directory_lock::held lock_directory(std::string const& path, directory_use use,
                                        error_code& ec) override
    {
        return directory_lock::take(files, path, use, ec);
    }
    std::string identify_directory(std::string const& path) override
    {
        return directory_identity::of(files, path);
    }

    Files files;
};

/** Type-erased file operations, so that code that uses files is compiled once for all Worlds.
 *
 *  Models world_file_operations. Optional operations that a World lacks do nothing.
 *
 *  @par Thread safety  As that of the wrapped object.
 */
class any_files {
public:
    /// See world_file.
    class file {
    public:
        file() = default;

        bool is_open() const noexcept { return inside_ && inside_->is_open(); }
        void write_at(std::uint64_t offset, std::span<std::byte const> bytes, error_code& ec)
        {
            if (opened(ec))
                inside_->write_at(offset, bytes, ec);
        }
        void write_at(std::uint64_t offset, std::span<std::span<std::byte const> const> parts,
                      error_code& ec)
        {
            if (opened(ec))
                inside_->write_at(offset, parts, ec);
        }
        std::size_t read_at(std::uint64_t offset, std::span<std::byte> to, error_code& ec)
        {
            return opened(ec) ? inside_->read_at(offset, to, ec) : 0;
        }
        void sync(sync_mode mode, error_code& ec)
        {
            if (opened(ec))
                inside_->sync(mode, ec);
        }
        void start_write_back(std::uint64_t offset, std::uint64_t size)
        {
            if (inside_)
                inside_->start_write_back(offset, size);
        }
        std::uint64_t size(error_code& ec) { return opened(ec) ? inside_->size(ec) : 0; }
        void allocate(std::uint64_t offset, std::uint64_t size, error_code& ec)
        {
            if (opened(ec))
                inside_->allocate(offset, size, ec);
        }
        void release_unwritten(std::uint64_t offset)
        {
            if (inside_)
                inside_->release_unwritten(offset);
        }
        std::uint64_t data_end(std::uint64_t offset)
        {
            return inside_ ? inside_->data_end(offset)
                           : (std::numeric_limits<std::uint64_t>::max)();
        }
        bool has_hard_links() const { return inside_ && inside_->has_hard_links(); }
        bool is_unlinked() const { return inside_ && inside_->is_unlinked(); }
        std::uint64_t identity() const { return inside_ ? inside_->identity() : 0; }
        void stop_read_ahead()
        {
            if (inside_)
                inside_->stop_read_ahead();
        }
        void truncate(std::uint64_t size, error_code& ec)
        {
            if (opened(ec))
                inside_->truncate(size, ec);
        }
        void lock(error_code& ec)
        {
            if (opened(ec))
                inside_->lock(ec);
        }
        void close(error_code& ec)
        {
            ec = {};
            if (inside_)
                inside_->close(ec);
            inside_.reset();
        }

    private:
        friend class any_files;
        friend struct detail::direct_io;
        explicit file(std::unique_ptr<detail::file_inside> f) : inside_(std::move(f)) {}

        bool write_direct(std::uint64_t offset, detail::direct_io::parts parts, error_code& ec)
        {
            return inside_ && inside_->write_direct(offset, parts, ec);
        }

        bool opened(error_code& ec) const
        {
            if (!inside_)
                ec = make_error_code(boost::system::errc::bad_file_descriptor);
            return inside_ != nullptr;
        }

        std::unique_ptr<detail::file_inside> inside_;
    };

    /// Has a copy of `files`.
    template <world_file_operations Files>
        requires(!std::same_as<Files, any_files>)
    explicit any_files(Files files) : inside_(new detail::files_adapter<Files>(std::move(files)))
    {
    }
    /// Wraps borrowed file operations, and must not outlive them. A copy of *this owns a copy of
    /// them.
    explicit any_files(std::unique_ptr<detail::files_inside> lent) : inside_(std::move(lent)) {}

    any_files(any_files const& other) : inside_(other.inside_->copy()) {}
    any_files(any_files&&) noexcept = default;
    any_files& operator=(any_files other) noexcept
    {
        inside_ = std::move(other.inside_);
        return *this;
    }
    ~any_files() = default;

    file open(std::string const& path, open_mode mode, error_code& ec)
    {
        return file(inside_->open(path, mode, ec));
    }
    void rename(std::string const& from, std::string const& to, rename_mode mode, error_code& ec)
    {
        inside_->rename(from, to, mode, ec);
    }
    void remove(std::string const& path, error_code& ec) { inside_->remove(path, ec); }
    std::vector<directory_entry> list(std::string const& path, error_code& ec)
    {
        return inside_->list(path, ec);
    }
    void create_directories(std::string const& path, error_code& ec)
    {
        inside_->create_directories(path, ec);
    }
    void sync_directory(std::string const& path, error_code& ec)
    {
        inside_->sync_directory(path, ec);
    }
    void remove_directory(std::string const& path, error_code& ec)
    {
        inside_->remove_directory(path, ec);
    }
    std::string absolute(std::string const& path) { return inside_->absolute(path); }
    /// See world_file_operations.
    std::uint64_t free_space(std::string const& path) { return inside_->free_space(path); }

private:
    friend struct detail::directory_identity;
    friend struct detail::directory_lock;

    std::string identify_directory(std::string const& path)
    {
        return inside_->identify_directory(path);
    }
    detail::directory_lock::held lock_directory(std::string const& path, detail::directory_use use,
                                                error_code& ec)
    {
        return inside_->lock_directory(path, use, ec);
    }

    std::unique_ptr<detail::files_inside> inside_;
};

} // namespace perdure::detail

#endif
