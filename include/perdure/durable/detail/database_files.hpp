// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_DATABASE_FILES_HPP
#define PERDURE_DURABLE_DETAIL_DATABASE_FILES_HPP

#include <perdure/error.hpp>
#include <perdure/world/any_files.hpp>

#include <boost/system/errc.hpp>
#include <boost/system/system_error.hpp>

#include <algorithm>
#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::detail {

inline void throw_if(error_code const& ec, std::string const& path)
{
    if (ec)
        throw boost::system::system_error(ec, path);
}

/* The files of a state's database. All functions block, and throw boost::system::system_error.
 *
 *     database/             the database's own files
 *     database/incoming/    unpacked copies. The names of each have their own prefix
 *     database/aside/       the last database that an opening could not use
 *     database/.unfinished  the files are being replaced, so the database counts as missing
 *
 * The directory may be a mount point. The mark is inside it, so it cannot condemn another disk.
 *
 * Invariant: files are replaced only if a stored snapshot, the log or other members can do it again.
 */
class database_files {
public:
    /// A copy in incoming/. Its files stay at least as long as this object.
    struct unpacked {
        std::string prefix; ///< Of the paths.
        std::vector<std::string> names;
        std::shared_ptr<void> in_use;
    };

    database_files(any_files files, std::string root, std::uint64_t random)
        : files_(std::move(files)), root_(std::move(root)), next_prefix_(random)
    {
    }

    any_files& files() noexcept { return files_; }
    std::string directory() const { return root_ + "/database"; }

    bool exists()
    {
        auto const names = all_names_in(directory());
        return !names.empty() && std::ranges::count(names, mark) == 0;
    }

    /// Safe on any thread.
    unpacked begin_unpacking()
    {
        remove_unused();
        create(incoming());
        std::lock_guard const lock(mutex_);
        return {incoming() + '/' + std::to_string(next_prefix_++) + '-', {}, in_use_};
    }
    /// Removes the copies that will not be installed. Safe on any thread.
    void remove_unused()
    {
        std::lock_guard const lock(mutex_);
        if (in_use_.use_count() == 1)
            empty(incoming());
    }

    /// Fails for the bare mount point of a missing disk, unless that is writable.
    void check_writable() { create(incoming()); }

    /// Replaces the files of a closed database with those of `copy`, which may have none.
    void begin_replacing(unpacked const& copy, bool keeps_old)
    {
        create(directory());
        error_code ec;
        files_.open(mark_path(), open_mode::create, ec);
        throw_if(ec, mark_path());
        sync_directory(directory());
        sync_directory(root_);
        if (keeps_old)
            put_aside();
        empty(directory());
        for (auto const& name : copy.names)
            move(copy.prefix + name, directory() + '/' + name);
        if (!copy.names.empty())
            sync_directory(incoming());
    }
    /// Call it when the new database is synced.
    void end_replacing()
    {
        sync_directory(directory());
        remove(mark_path());
        sync_directory(directory());
    }

    /// Syncs files that another process has written.
    void sync_files(std::string const& in, std::string_view ending = {})
    {
        for (auto const& name : names_in(in)) {
            if (!name.ends_with(ending))
                continue;
            error_code ec;
            if (auto file = files_.open(path_of(in, name), open_mode::read_write, ec); !ec)
                file.sync(sync_mode::all, ec);
            throw_if(ec, path_of(in, name));
        }
        sync_directory(in);
    }

private:
    static constexpr char const* mark = ".unfinished";

    static std::string path_of(std::string const& in, std::string const& name)
    {
        return in + '/' + name;
    }
    std::string mark_path() const { return path_of(directory(), mark); }
    std::string incoming() const { return directory() + "/incoming"; }

    /// The files other than the mark.
    std::vector<std::string> names_in(std::string const& in)
    {
        auto names = all_names_in(in);
        std::erase(names, mark);
        return names;
    }
    std::vector<std::string> all_names_in(std::string const& in)
    {
        std::vector<std::string> names;
        error_code ec;
        for (auto const& e : files_.list(in, ec))
            if (!e.is_directory)
                names.push_back(e.name);
        if (ec != boost::system::errc::no_such_file_or_directory)
            throw_if(ec, in);
        return names;
    }
    void put_aside()
    {
        auto const aside = directory() + "/aside";
        create(aside);
        empty(aside);
        for (auto const& name : names_in(directory()))
            move(path_of(directory(), name), path_of(aside, name));
        sync_directory(aside);
    }
    void empty(std::string const& in)
    {
        for (auto const& name : names_in(in))
            remove(path_of(in, name));
    }
    void remove(std::string const& path)
    {
        error_code ec;
        files_.remove(path, ec);
        throw_if(ec, path);
    }
    void move(std::string const& from, std::string const& to)
    {
        error_code ec;
        files_.rename(from, to, rename_mode::replace, ec);
        throw_if(ec, to);
    }
    void create(std::string const& path)
    {
        error_code ec;
        files_.create_directories(path, ec);
        throw_if(ec, path);
    }
    void sync_directory(std::string const& path)
    {
        error_code ec;
        files_.sync_directory(path, ec);
        throw_if(ec, path);
    }

    any_files files_;
    std::string root_;
    std::mutex mutex_; ///< Guards the members below.
    std::uint64_t next_prefix_;
    std::shared_ptr<void> in_use_ = std::make_shared<bool>();
};

} // namespace perdure::detail

#endif
