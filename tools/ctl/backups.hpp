// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_CTL_BACKUPS_HPP
#define PERDURE_TOOLS_CTL_BACKUPS_HPP

#include "arguments.hpp"
#include <perdure/replicated/detail/group/admin/admin_message.hpp>

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

// `backup`, `restore`, `times` and `verify`, with the objects of docs/formats/backup.md in a directory or in S3.
namespace ctl {

/// The member that a backup comes from. Its functions throw failure.
class backup_source {
public:
    using list = perdure::detail::admin_message::backup_list;

    virtual list begin() = 0;
    /// The next bytes of a file.
    virtual std::vector<std::byte> read(list::file const&, std::uint64_t offset) = 0;

protected:
    ~backup_source() = default;
};

/// Both return their message for the operator. @throws failure
std::string store_backup(arguments const&, backup_source&);
std::string read_backup(arguments const&);

} // namespace ctl

#endif
