// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BACKUP_DETAIL_BACKUP_DRAFT_HPP
#define PERDURE_BACKUP_DETAIL_BACKUP_DRAFT_HPP

#include <perdure/durable/detail/directory/state_directory.hpp>
#include <perdure/error.hpp>
#include <perdure/wal/detail/format/layout.hpp>
#include <perdure/world/detail/explained.hpp>
#include <perdure/world/files.hpp>
#include <perdure/world/posix_files.hpp>

#include <boost/system/errc.hpp>

#include <algorithm>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

namespace perdure::detail {

/// The files that a copy will have.
enum class draft_layout : std::uint8_t {
    state,     ///< Those of a state_directory.
    log,       ///< A log in the root, and perhaps snapshots beside it.
    snapshots, ///< A snapshot store in the root.
};

/* The directory that a restore or a copy fills. No program can open it before publish().
 *
 * A new directory is filled as PATH.unfinished, and renamed. An empty one may be a mount point,
 * which cannot be replaced, so it is filled in place. A directory then stands where the lock file
 * belongs, and makes the openings of all versions fail. In a state, this guard holds the snapshots,
 * so one rename removes it and completes the copy.
 */
template <class Files>
class backup_draft {
public:
    backup_draft(Files& files, std::string path, draft_layout layout = draft_layout::state)
        : files_(files), path_(without_ending(std::move(path))), layout_(layout)
    {
    }

    /// Whether a crash has left an unfinished copy in this directory.
    bool is_unfinished() const
    {
        error_code ec;
        files_.list(guard(), ec);
        return !ec;
    }

    /// Changes nothing. @par Errors  file_exists: the directory holds other files than an unfinished copy.
    void check(error_code& ec)
    {
        auto const entries = files_.list(path_, ec);
        in_place_ = !ec;
        if (ec == boost::system::errc::no_such_file_or_directory && !path_.empty())
            ec = {};
        bool taken = ec == boost::system::errc::not_a_directory;
        bool const unfinished = in_place_ && is_unfinished();
        for (auto const& e : entries)
            if (!ec && e.name != "lost+found" && !(unfinished && is_ours(e.name)))
                // A crash may also come just before the guard.
                taken = taken || e.name != "log" || !e.is_directory ||
                        !files_.list(path_ + "/log", ec).empty();
        if (taken)
            ec = make_error_code(boost::system::errc::file_exists);
        else if (!ec && !in_place_ && holds_backup(root()))
            ec = explained(make_error_code(boost::system::errc::file_exists),
                           "the copy would be made in " + root() + ", which holds a backup");
    }

    /// Makes the draft, or empties one that a crash has left. Call check() first.
    void begin(error_code& ec)
    {
        began_ = true;
        files_.create_directories(in_place_ ? guard() : root(), ec);
        if (!ec && layout_ == draft_layout::state)
            files_.create_directories(log(), ec);
        if (!ec && layout_ == draft_layout::state)
            files_.create_directories(snapshots(), ec);
        if (!ec)
            remove_files(ec);
    }

    std::string root() const { return in_place_ ? path_ : path_ + ".unfinished"; }
    std::string log() const
    {
        return layout_ == draft_layout::state ? state_directory(root()).log() : root();
    }
    std::string snapshots() const
    {
        if (layout_ != draft_layout::state)
            return root();
        return in_place_ ? guard() : state_directory(root()).snapshots();
    }

    /// Makes the copy durable, and lets programs open it. Its files must be synced.
    void publish(error_code& ec)
    {
        ec = {};
        for (auto const& directory : {snapshots(), log(), root()})
            if (!ec)
                files_.sync_directory(directory, ec);
        if (ec)
            return;
        if (!in_place_)
            files_.rename(root(), path_, rename_mode::replace, ec);
        else if (layout_ == draft_layout::state)
            files_.rename(guard(), state_directory(path_).snapshots(), rename_mode::replace, ec);
        else
            remove_directory(guard(), ec);
        if (ec)
            return;
        began_ = false;
        files_.sync_directory(in_place_ ? path_ : parent(), ec);
        if (!ec && in_place_)
            files_.sync_directory(log(), ec);
    }

    /// Removes the draft, as far as the system allows. The guard goes last.
    void discard()
    {
        if (!std::exchange(began_, false))
            return;
        error_code ec;
        remove_files(ec);
        if (!ec && (in_place_ || layout_ == draft_layout::state))
            remove_directory(in_place_ ? guard() : snapshots(), ec);
        if (!ec && layout_ == draft_layout::state)
            remove_directory(log(), ec);
        if (!ec && !in_place_)
            remove_directory(root(), ec);
    }

private:
    /// Shells complete names with a slash. A suffix after it would name a file in the directory.
    static std::string without_ending(std::string path)
    {
        while (path.size() > 1 && (path.ends_with('/') || path.ends_with("/.")))
            path.pop_back();
        return path;
    }
    std::string parent() const
    {
        auto const slash = path_.rfind('/');
        return slash == std::string::npos ? "."
                                          : path_.substr(0, (std::max<std::size_t>)(slash, 1));
    }
    std::string guard() const
    {
        if (layout_ == draft_layout::snapshots)
            return path_ + "/LOCK";
        return (layout_ == draft_layout::state ? state_directory(path_).log() : path_) + '/' +
               std::string(wal_format::lock_name);
    }

    /// Its snapshots have the same names as those that a crash leaves in a draft.
    bool holds_backup(std::string const& directory) const
    {
        error_code ignored;
        return std::ranges::any_of(files_.list(directory, ignored), [](auto const& e) {
            return e.name.starts_with("owner-") || e.name.starts_with("history-");
        });
    }

    /// Whether a copy may have this entry in its root.
    static bool is_ours(std::string_view name)
    {
        if (name.ends_with(".new"))
            name.remove_suffix(4);
        return name == state_directory::manifest_name || name == state_directory::commands_name ||
               name == "epochs" || name == "damaged-tail" || name == "log" || name == "LOCK" ||
               name == "backup-history" || name == "consumers" || name.starts_with("wal-") ||
               name.starts_with("snapshot-");
    }

    void remove_files(error_code& ec)
    {
        for (auto const& directory : {root(), log(), snapshots()}) {
            for (auto const& e : files_.list(directory, ec))
                if (!ec && !e.is_directory && is_ours(e.name))
                    files_.remove(directory + '/' + e.name, ec);
            if (!ec)
                files_.sync_directory(directory, ec);
            if (ec)
                return;
        }
    }

    /// Not all file operations have this one. Empty directories then stay.
    void remove_directory(std::string const& path, error_code& ec)
    {
        if constexpr (requires { files_.remove_directory(path, ec); })
            files_.remove_directory(path, ec);
        else
            ec = make_error_code(boost::system::errc::operation_not_supported);
    }

    Files& files_;
    std::string path_;
    draft_layout layout_;
    bool in_place_ = false, began_ = false;
};

} // namespace perdure::detail

#endif
