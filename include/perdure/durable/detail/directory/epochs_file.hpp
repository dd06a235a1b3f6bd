// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_DIRECTORY_EPOCHS_FILE_HPP
#define PERDURE_DURABLE_DETAIL_DIRECTORY_EPOCHS_FILE_HPP

#include <perdure/durable/detail/directory/epochs.hpp>
#include <perdure/wal/position.hpp>

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

// The file `epochs` in a state's directory is a copy of the manifest's epochs, so that a damaged
// manifest does not let a deposed primary return. With minor version 0 it is no copy, and overrules
// the manifest: perdure 0.7 and older may leave such a file.
namespace perdure::detail::epochs_file {

inline constexpr char name[] = "epochs";
inline constexpr std::size_t minor_offset = standby_format::magic.size() + 2;

inline std::vector<std::byte> encode_copy(epoch_history const& h)
{
    auto file = standby_format::encode_file(h);
    file[minor_offset] = std::byte{1};
    auto const checked = std::span(file).first(file.size() - 4);
    store_little(file.data() + checked.size(), crc32c(checked));
    return file;
}

/// @param file  sound
inline bool is_copy(std::span<std::byte const> file)
{
    return file[minor_offset] != std::byte{0};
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

} // namespace perdure::detail::epochs_file

#endif
