// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BACKUP_DETAIL_BACKUP_OWNER_HPP
#define PERDURE_BACKUP_DETAIL_BACKUP_OWNER_HPP

#include <perdure/backup/detail/backup_names.hpp>
#include <perdure/backup/detail/backup_storage.hpp>
#include <perdure/bytes/codec.hpp>
#include <perdure/durable/detail/directory/state_directory.hpp>
#include <perdure/error.hpp>
#include <perdure/world/detail/any_files.hpp>
#include <perdure/world/detail/explained.hpp>
#include <perdure/world/detail/small_file.hpp>

#include <boost/system/errc.hpp>

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace perdure::detail {

/* Links a storage to one directory: the file `backups` lists the name of the storage's owner object.
 *
 * The manifest's marks compare histories. This link only keeps a restored directory or a promoted
 * standby from taking a storage that its original may still use.
 *
 * All members of a group share their storage, so its owner object names the group instead.
 */
class backup_owner {
public:
    backup_owner() = default;

    /// Changes nothing. @par Errors  wrong_log: the storage has another directory's backup.
    backup_owner(any_files& files, state_directory const& directory,
                 std::vector<stored_object> const& objects, error_code& ec)
    {
        known_ = as_text(read_small_file(files, directory.path(file_name), ec));
        if (ec == boost::system::errc::no_such_file_or_directory)
            ec = {};
        if (!ec && !find(objects))
            ec = explained(errc::wrong_log,
                           "the storage has the backup of another directory; to continue there, "
                           "restore with --continue-backup, or raise backup_options::history");
    }
    /// The same for a group.
    backup_owner(wal_format::log_id const& group, std::vector<stored_object> const& objects,
                 error_code& ec)
        : group_(backup_names::group_owner(group)), known_(group_ + '\n')
    {
        if (!find(objects) || backup_names::is_unfinished(objects))
            ec = explained(errc::wrong_log,
                           "the storage has the backup of another group; to continue there, "
                           "restore with --continue-backup, or raise backup_options::history");
    }

    /// Before claim(), it is empty if the storage is new.
    std::string const& name() const noexcept { return name_; }

    /// Makes claim() link a new history, which is a fork.
    void fork()
    {
        prefix_ = backup_names::fork_owner_prefix;
        name_.clear();
        others_.clear();
    }

    /// Writes the link if the storage is new. @param random  not 0
    void claim(any_files& files, state_directory const& directory, backup_storage& storage,
               std::uint64_t random, error_code& ec)
    {
        ec = {};
        if (name_.empty() && !group_.empty()) {
            name_ = group_;
            storage.put(name_, as_bytes(name_), ec);
        } else if (name_.empty()) {
            name_ = prefix_ + std::to_string(random);
            if (known_.size() > known_bytes_max) // The oldest storages were given up.
                known_.erase(0, known_.size() - known_bytes_max);
            known_ += name_ + '\n';
            write_small_file(files, directory.root(), file_name, as_bytes(known_), ec);
            if (!ec)
                storage.put(name_, as_bytes(name_), ec);
        }
        for (auto const& other : others_)
            if (!ec)
                storage.remove_one(other, ec);
    }

private:
    static constexpr char const* file_name = "backups";
    static constexpr std::size_t known_bytes_max = 4000;

    /// Returns false if the storage has data of another owner.
    bool find(std::vector<stored_object> const& objects)
    {
        bool is_empty = true;
        for (auto const& o : objects) {
            if (!o.name.starts_with("owner-"))
                is_empty = false;
            else if (name_.empty() && known_.find(o.name + '\n') != known_.npos)
                name_ = o.name;
            else
                others_.push_back(o.name);
        }
        return is_empty || !name_.empty();
    }

    std::string group_; ///< The name for a group's storage. Empty for a directory's.
    std::string known_; ///< The text of the file.
    std::string prefix_ = "owner-";
    std::string name_;
    std::vector<std::string> others_;
};

} // namespace perdure::detail

#endif
