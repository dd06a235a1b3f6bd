// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_STORE_MEMORY_TRIAL_HPP
#define PERDURE_SNAPSHOT_DETAIL_STORE_MEMORY_TRIAL_HPP

#include <perdure/error.hpp>
#include <perdure/snapshot/archive_io.hpp>
#include <perdure/snapshot/codec.hpp>
#include <perdure/snapshot/detail/archive/member_watch.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <string_view>

namespace perdure::detail {

/// The trial of a value whose bytes are still in memory. It blocks, and returns the reason for `ec`.
/// @param members  has watched the save
inline std::string try_in_memory(std::function<void(byte_source&)> const& trial,
                                 std::span<std::span<std::byte const> const> segments,
                                 member_watch& members, error_code& ec)
{
    struct noting_source final : byte_source {
        explicit noting_source(segmented_source const& all) : bytes(all) {}
        std::span<std::byte const> next() override { return bytes.next(); }
        std::uint64_t rest() const override { return bytes.rest(); }
        void failed(std::string_view place) override { where = place; }

        segmented_source bytes;
        std::string where;
    } source{segmented_source(segments)};
    context_of(source).original = &members;
    std::string said;
    translate_encode([&] { trial(source); }, ec, &said);
    if (ec && ec != boost::system::errc::not_enough_memory)
        ec = errc::cannot_decode;
    members.end_trial();
    return ec ? with_place(said, source.where) : std::string();
}

} // namespace perdure::detail

#endif
