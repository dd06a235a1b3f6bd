// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_DETAIL_STANDBY_DISK_HPP
#define PERDURE_STANDBY_DETAIL_STANDBY_DISK_HPP

#include <perdure/durable/detail/snapshot_files.hpp>
#include <perdure/durable/detail/state_directory.hpp>
#include <perdure/standby/epochs.hpp>
#include <perdure/world/detail/small_file.hpp>

#include <boost/system/errc.hpp>

#include <string>

// The file `epochs` in a state's directory. These functions block.
namespace perdure::detail::standby_disk {

using snapshot_files::copy_file, snapshot_files::header_of, snapshot_files::name_of,
    snapshot_files::snapshot_file, snapshot_files::snapshots_in, snapshot_files::verify_chunks;

template <class Files>
void empty_directory(Files& files, std::string const& directory, error_code& ec)
{
    state_directory::empty(files, directory, ec);
}

template <class Files>
void write_epochs(Files& files, std::string const& directory, epoch_history const& h,
                  error_code& ec)
{
    write_small_file(files, directory, "epochs", standby_format::encode_file(h), ec);
}

/// Empty if there is no file.
template <class Files>
epoch_history read_epochs(Files& files, std::string const& directory, error_code& ec)
{
    auto const bytes = read_small_file(files, directory + "/epochs", ec);
    if (ec == boost::system::errc::no_such_file_or_directory) {
        ec = {};
        return {};
    }
    return ec ? epoch_history() : standby_format::decode_file(bytes, ec);
}

/// The history of a copy whose log ends before `next`. The copy may get other records from there on
/// than the original, so a new life begins. `salt` is drawn at random.
inline epoch_history forked(epoch_history history, position next, std::uint64_t salt)
{
    auto e = history.newest();
    e.life += static_cast<std::uint32_t>(salt) | 1;
    e.first = next;
    if (!history.empty())
        history.begin(e);
    return history;
}

} // namespace perdure::detail::standby_disk

#endif
