// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_DATABASE_DATABASE_FILES_HPP
#define PERDURE_DURABLE_DETAIL_DATABASE_DATABASE_FILES_HPP

#include <perdure/durable/detail/database/database_notes.hpp>
#include <perdure/error.hpp>
#include <perdure/world/detail/any_files.hpp>
#include <perdure/world/detail/small_file.hpp>

#include <boost/system/errc.hpp>
#include <boost/system/system_error.hpp>

#include <algorithm>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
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
 *     database/incoming/    unpacked copies, as ID-NAME. One that no snapshot contains has a receipt
 *     database/aside/       a database that an opening could not use. It gets the file .replaced
 *                           when a copy is installed
 *     database/aside/later/ the last such database that came before .replaced
 *     database/.unfinished  the files are being replaced, so the database counts as missing. It names
 *                           the place for old files that must stay, and later has the copy's id
 *
 * The directory may be a mount point. The mark is inside it, so it cannot condemn another disk.
 *
 * Invariants:
 *   1. files are replaced only if an opening can finish that, or do it again;
 *   2. the files in aside/ stay until a copy has replaced them, because no member may have a better one.
 */
class database_files {
public:
    /// A copy in incoming/. Its files stay at least as long as this object.
    struct unpacked {
        std::string id{};
        std::vector<std::string> names{};
        std::shared_ptr<void> in_use{};
        std::string receipt{};  ///< The name of an empty file, which proves that it is complete.
        bool is_moving = false; ///< Its installation was interrupted. `names` has the rest.
    };

    database_files(any_files files, std::string root, std::uint64_t random)
        : files_(std::move(files)), root_(std::move(root)), next_id_(random)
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
        return {std::to_string(next_id_++), {}, in_use_};
    }
    std::string path_in(unpacked const& copy, std::string const& name) const
    {
        return path_of(incoming(), copy.id + '-' + name);
    }
    /// Adds an empty file to a copy. Safe on any thread.
    any_files::file add_file(unpacked& copy, std::string const& name)
    {
        return open(path_in(copy, copy.names.emplace_back(name)), open_mode::create_new);
    }
    /// The files of the copy are synced, and have these commands. Safe on any thread.
    void add_receipt(unpacked const& copy, command_chain const& commands)
    {
        sync_directory(directory());
        sync_directory(incoming());
        open(path_of(incoming(), receipt_of(copy.id, commands) + std::to_string(copy.names.size())),
             open_mode::create_new);
        sync_directory(incoming());
        std::lock_guard const lock(mutex_);
        received_ = copy.id;
    }
    /// The complete copy that has these commands. Safe on any thread.
    std::optional<unpacked> find_received(command_chain const& commands)
    {
        std::lock_guard const lock(mutex_);
        auto const all = names_in(incoming());
        for (auto const& receipt : all) {
            unpacked copy{receipt.substr(0, receipt.find('.')), {}, in_use_, receipt};
            auto const front = receipt_of(copy.id, commands), prefix = copy.id + '-';
            // This process may be installing an earlier one.
            if (!receipt.starts_with(front) || (!received_.empty() && copy.id != received_))
                continue;
            for (auto const& name : all)
                if (name.starts_with(prefix))
                    copy.names.push_back(name.substr(prefix.size()));
            copy.is_moving = read_mark() == copy.id;
            if (copy.is_moving || receipt.substr(front.size()) == std::to_string(copy.names.size()))
                return copy;
        }
        return std::nullopt;
    }
    /// The copy is damaged, so the next opening must not try it again.
    void remove_receipt(unpacked const& copy)
    {
        if (!copy.receipt.empty())
            remove(path_of(incoming(), copy.receipt));
    }
    bool has_incoming() { return !names_in(incoming()).empty(); }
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
        if (!copy.is_moving) {
            sync_directory(root_);
            if (keeps_old)
                begin_putting_aside();
            if (auto const place = read_mark(); place == aside || place == aside_later)
                put_aside(path_of(directory(), place));
            write_mark({});
            sync_directory(directory());
            empty(directory());
        }
        if (!copy.receipt.empty()) {
            sync_directory(directory());
            write_mark(copy.id);
        }
        for (auto const& name : copy.names)
            move(path_in(copy, name), path_of(directory(), name));
        if (!copy.id.empty()) {
            sync_directory(directory());
            sync_directory(incoming());
        }
    }
    /// Call it when the new database is synced.
    void end_replacing(unpacked const& copy)
    {
        if (auto const old = path_of(directory(), aside);
            !copy.id.empty() && !names_in(old).empty())
            open(path_of(old, replaced), open_mode::create);
        sync_directory(directory());
        remove(mark_path());
        sync_directory(directory());
    }

    /// The size of the database's files. 0 if it is unknown. Safe on any thread.
    std::uint64_t size()
    {
        error_code ignored;
        std::uint64_t sum = 0;
        for (auto const& e : files_.list(directory(), ignored))
            sum += e.size;
        return sum;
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
    static constexpr char const* replaced = ".replaced";
    static constexpr char const* aside = "aside";
    static constexpr char const* aside_later = "aside/later";

    static std::string path_of(std::string const& in, std::string const& name)
    {
        return in + '/' + name;
    }
    std::string mark_path() const { return path_of(directory(), mark); }
    std::string incoming() const { return directory() + "/incoming"; }
    /// The number of files follows, so that a half-removed copy does not count.
    static std::string receipt_of(std::string const& id, command_chain const& commands)
    {
        return id + '.' + std::to_string(commands.last) + '.' + std::to_string(commands.hash) + '.';
    }

    any_files::file open(std::string const& path, open_mode mode)
    {
        error_code ec;
        auto file = files_.open(path, mode, ec);
        throw_if(ec, path);
        return file;
    }
    std::string read_mark()
    {
        error_code ec;
        auto const bytes = read_small_file(files_, mark_path(), ec);
        if (ec != boost::system::errc::no_such_file_or_directory)
            throw_if(ec, mark_path());
        return std::string(as_text(bytes));
    }
    void write_mark(std::string_view id)
    {
        error_code ec;
        auto file = open(mark_path(), open_mode::create);
        if (id.empty())
            file.truncate(0, ec);
        else if (read_mark() != id)
            file.write_at(0, as_bytes(id), ec);
        if (!ec)
            file.sync(sync_mode::all, ec);
        throw_if(ec, mark_path());
    }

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
    /// The mark names the place from its first moment, because an empty one lets the files be deleted.
    void begin_putting_aside()
    {
        auto const earlier = names_in(path_of(directory(), aside));
        bool const is_free = earlier.empty() || std::ranges::count(earlier, replaced) != 0;
        std::string_view const place = is_free ? aside : aside_later;
        auto const path = path_of(directory(), std::string(place));
        create(path);
        empty(path);
        sync_directory(path);
        sync_directory(path_of(directory(), aside));
        error_code ec;
        write_small_file(files_, directory(), mark, as_bytes(place), ec);
        throw_if(ec, mark_path());
    }
    void put_aside(std::string const& to)
    {
        create(to);
        for (auto const& name : names_in(directory()))
            move(path_of(directory(), name), path_of(to, name));
        sync_directory(to);
        sync_directory(directory());
    }
    void empty(std::string const& in)
    {
        auto names = names_in(in);
        // Without `replaced`, the remains of a crash would look like a database that is still needed.
        bool const is_replaced = std::erase(names, replaced) != 0;
        for (auto const& name : names)
            remove(path_of(in, name));
        if (is_replaced) {
            sync_directory(in);
            remove(path_of(in, replaced));
        }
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
    std::uint64_t next_id_;
    std::string received_; ///< The id in the last receipt that this object has made.
    std::shared_ptr<void> in_use_ = std::make_shared<bool>();
};

} // namespace perdure::detail

#endif
