// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DIRECTORY_BACKEND_HPP
#define PERDURE_SNAPSHOT_DIRECTORY_BACKEND_HPP

#include <perdure/detail/directory_lock.hpp>
#include <perdure/snapshot/backend.hpp>
#include <perdure/world/detail/temporary_file.hpp>
#include <perdure/world/detail/own_lock_file.hpp>
#include <perdure/world/files.hpp>

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

namespace perdure {

/** Objects as files of one directory; models `snapshot_backend`.
 *
 *  An upload is a file ".tmp-<number>-<name>", made exclusively. Committing syncs it, renames it
 *  without replacing, and syncs the directory, in this order. Put aside is ".corrupt" behind the name.
 *  A file LOCK is held for the lifetime of the object.
 *
 *  Files are the blocking file operations of a World.
 *
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
template <world_file_operations Files>
class directory_backend {
    using file = typename Files::file;

public:
    /// An object that is being written; see snapshot_backend.
    class upload {
    public:
        /// Adds bytes at the end.
        void append(std::span<std::span<std::byte const> const> parts, error_code& ec)
        {
            file_.append(parts, ec);
        }

        /// Publishes the object durably and atomically, if its name is free; else `file_exists`.
        void commit(error_code& ec)
        {
            file_.finish(ec);
            if (ec)
                return;
            auto const path = directory_ + '/' + name_;
            file_.files().open(path + aside_suffix, open_mode::read, ec);
            if (!ec)
                ec = make_error_code(boost::system::errc::file_exists);
            else if (ec == boost::system::errc::no_such_file_or_directory)
                file_.publish(directory_, path, rename_mode::no_replace, ec);
            if (ec != boost::system::errc::file_exists)
                return;
            // The object may come from an earlier attempt, which failed to make its name durable.
            error_code unsynced;
            file_.files().sync_directory(directory_, unsynced);
            if (unsynced)
                ec = unsynced;
        }

    private:
        friend class directory_backend;
        friend void rewrite_front(upload& u, std::span<std::byte const> bytes, error_code& ec)
        {
            u.file_.rewrite_front(bytes, ec);
        }
        friend void await_disk(upload& u, error_code& ec) { u.file_.sync(ec); }

        std::string directory_;
        std::string name_;
        detail::temporary_file<Files> file_;
    };

    /// An object that is read; see snapshot_backend.
    class object {
    public:
        object() = default;
        std::uint64_t size(error_code& ec) { return file_.size(ec); }
        /// Fills `to` from `offset` on; fewer bytes only at the end.
        std::size_t read_at(std::uint64_t offset, std::span<std::byte> bytes, error_code& ec)
        {
            return file_.read_at(offset, bytes, ec);
        }

    private:
        friend class directory_backend;
        explicit object(file f) : file_(std::move(f)) {}
        file file_;
    };

    /// Nothing is touched before open().
    directory_backend(Files files, std::string directory)
        : files_(std::move(files)), directory_(std::move(directory))
    {
    }

    /** Makes the back end ready and takes its lock. The directory stays this one when the working directory changes.
     *
     *  Where nothing may be written, or a full disk has no room for the lock, it is ready for reading: what changes something
     *  tries to take the lock again, and gives the error if it cannot. It gives `locked` if another process has added an object since
     *  the last list(), because the caller's view is then outdated.
     */
    void open(error_code& ec)
    {
        ec = {};
        if (opened_)
            return;
        directory_ = absolute_path(files_, directory_);
        take(ec);
        if (ec == boost::system::errc::read_only_file_system ||
            ec == boost::system::errc::permission_denied ||
            ec == boost::system::errc::operation_not_permitted || ec == errc::no_space) {
            error_code unreadable;
            files_.list(directory_, unreadable);
            if (!unreadable)
                ec = {};
        }
        opened_ = !ec;
    }

    /// Every object that is there, with those put aside.
    std::vector<stored_object> list(error_code& ec)
    {
        std::vector<stored_object> objects;
        auto entries = files_.list(directory_, ec);
        if (!ec && locks_ && !taken_) {
            listed_without_lock_.clear();
            listed_without_lock_.emplace_back();
            for (auto const& entry : entries)
                listed_without_lock_.push_back(entry.name);
        }
        for (auto& entry : entries) {
            if (!is_object(entry))
                continue;
            bool const aside = entry.name.ends_with(aside_suffix);
            if (aside)
                entry.name.resize(entry.name.size() - aside_suffix.size());
            objects.push_back({std::move(entry.name), entry.size, aside});
        }
        return objects;
    }

    /// Begins an object; nobody sees it before commit.
    upload create(std::string const& name, error_code& ec)
    {
        upload u;
        take(ec);
        if (ec)
            return u;
        u.directory_ = directory_;
        u.name_ = name;
        // The lock makes numbers of this object unique; leftovers of a predecessor that could not be removed are passed over.
        u.file_ = {files_,
                   [&](int) {
                       return directory_ + '/' + std::string(temporary_prefix) +
                              std::to_string(++last_temporary_) + '-' + name;
                   },
                   ec};
        return u;
    }

    /// An object to read.
    object find(std::string const& name, error_code& ec)
    {
        return object(files_.open(directory_ + '/' + name, open_mode::read, ec));
    }

    /// Takes an object away; no error if there is none.
    void remove(std::string const& name, error_code& ec)
    {
        take(ec);
        if (ec)
            return;
        files_.remove(directory_ + '/' + name, ec);
        if (ec == boost::system::errc::no_such_file_or_directory)
            ec = {};
        else if (!ec)
            files_.sync_directory(directory_, ec);
    }

    /// Hides an object from find and keeps its bytes.
    void put_aside(std::string const& name, error_code& ec)
    {
        take(ec);
        if (!ec)
            files_.rename(directory_ + '/' + name, directory_ + '/' + name + aside_suffix,
                          rename_mode::no_replace, ec);
        if (!ec)
            files_.sync_directory(directory_, ec);
    }

private:
    friend Files& files_of(directory_backend& b) noexcept { return b.files_; }
    friend std::string const& snapshot_directory_of(directory_backend const& b) noexcept
    {
        return b.directory_;
    }

    static constexpr std::string_view temporary_prefix = ".tmp-";
    static inline std::string const aside_suffix = ".corrupt";

    // Releases the lock. Objects can still be read.
    friend void unlock(directory_backend& b)
    {
        b.directory_lock_.reset();
        b.lock_ = file();
        b.taken_ = false;
    }
    // For an owner that guards the directory itself. Call it before open().
    friend void skip_lock(directory_backend& b) { b.locks_ = false; }

    static bool is_object(auto const& entry)
    {
        return !entry.is_directory && entry.name != "LOCK" && !entry.name.starts_with(temporary_prefix);
    }
    bool is_unlisted(auto const& entry) const
    {
        return !listed_without_lock_.empty() && is_object(entry) &&
               !std::binary_search(listed_without_lock_.begin(), listed_without_lock_.end(),
                                   entry.name);
    }

    // Whether create() makes such names. Other programs' temporary files may have the same prefix.
    static bool is_upload(std::string_view name)
    {
        auto const end = name.find_first_not_of("0123456789", temporary_prefix.size());
        return name.starts_with(temporary_prefix) && end != temporary_prefix.size() &&
               end != std::string_view::npos && name[end] == '-';
    }

    // Makes the directory, takes its lock and cleans it, once.
    void take(error_code& ec)
    {
        ec = {};
        if (taken_)
            return;
        files_.create_directories(directory_, ec);
        if (ec)
            return;
        file lock = locks_ ? files_.open(directory_ + "/LOCK", open_mode::create, ec) : file();
        if (!ec && locks_)
            lock.lock(ec);
        detail::directory_lock::held directory_lock;
        if (!ec && locks_)
            directory_lock = detail::directory_lock::take(files_, directory_,
                                                          detail::directory_use::snapshots, ec);
        if (!ec && locks_)
            detail::own_lock_file(files_, lock, directory_, "LOCK",
                                  std::string(temporary_prefix) + "0-LOCK", ec);
        if (ec)
            return;
        // A rename that a killed process did not sync may be visible now and gone after a power cut:
        // what is read below must be durable first.
        files_.sync_directory(directory_, ec);
        if (ec)
            return;
        // With the lock held, no upload can be under way.
        for (auto const& entry : files_.list(directory_, ec)) {
            error_code ignored; // A leftover only takes space.
            if (!entry.is_directory && is_upload(entry.name))
                files_.remove(directory_ + '/' + entry.name, ignored);
            if (is_unlisted(entry))
                ec = errc::locked;
        }
        if (ec)
            return;
        taken_ = true;
        lock_ = std::move(lock);
        directory_lock_ = std::move(directory_lock);
        listed_without_lock_.clear();
    }

    Files files_;
    std::string directory_;
    file lock_;
    detail::directory_lock::held directory_lock_;
    // Sorted. It begins with an empty name, so it is empty only if there was no such list.
    std::vector<std::string> listed_without_lock_;
    bool locks_ = true;
    bool taken_ = false; // the directory may be changed
    bool opened_ = false;
    std::uint64_t last_temporary_ = 0;
};

} // namespace perdure

#endif
