// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_EPOCHS_FILE_HPP
#define PERDURE_DURABLE_DETAIL_EPOCHS_FILE_HPP

#include <perdure/durable/detail/epochs.hpp>
#include <perdure/durable/detail/manifest.hpp>
#include <perdure/error.hpp>
#include <perdure/wal/position.hpp>
#include <perdure/world/detail/small_file.hpp>

#include <boost/system/errc.hpp>

#include <cstdint>
#include <string>

// The file `epochs` in a state's directory. Functions that take `Files` block.
namespace perdure::detail::epochs_file {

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

/// The life in which an opening writes its own commands, with or without a primary.
inline std::uint32_t life_of(history_mark const& opening) noexcept
{
    return static_cast<std::uint32_t>(opening.id >> 32);
}

/// Begins that life, so that those commands cannot pass for an earlier writer's. A directory without
/// the file has no standbys, and one with a damaged file gets none.
template <class Files>
void begin_life(Files& files, std::string const& directory, history_mark const& opening,
                error_code& ec)
{
    auto history = read_epochs(files, directory, ec);
    if (ec == condition::corruption)
        ec = {};
    auto const newest = history.newest();
    if (history.empty() || newest.life == life_of(opening))
        return;
    history.begin({newest.number, newest.primary, life_of(opening), opening.first});
    write_epochs(files, directory, history, ec);
}

} // namespace perdure::detail::epochs_file

#endif
