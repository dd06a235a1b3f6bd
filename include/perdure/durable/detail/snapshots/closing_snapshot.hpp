// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SNAPSHOTS_CLOSING_SNAPSHOT_HPP
#define PERDURE_DURABLE_DETAIL_SNAPSHOTS_CLOSING_SNAPSHOT_HPP

#include <perdure/durable/detail/durable_image.hpp>
#include <perdure/durable/detail/snapshots/nested_archive.hpp>
#include <perdure/durable/detail/snapshots/overdue_snapshot.hpp>
#include <perdure/snapshot/archive_io.hpp>

#include <cstdint>
#include <memory>

/* The rules for the snapshot of a close. snapshot_schedule::suits_close has those about time.
 *
 * The next program may have another `apply`, so it should not have to replay this one's commands.
 * The digests of results in the log cannot replace it. They miss a new effect with the old result, and
 * they answer a new result by refusing the opening.
 *
 * Nobody has asked for this snapshot, so it must take nothing away. It raises no class version,
 * which would keep the previous release out. It trims no log, whose records a backup or a standby
 * may still lack. A later snapshot does that, and an opening takes one if there are many segments.
 */
namespace perdure::detail {

/// Whether the program that saved `stored` could read a snapshot of these states. It encodes them.
/// `Codec` is a durable_codec. @param stored  see durable_image::versions
template <class Codec>
bool keeps_versions(Codec const& codec, any_state const& all, class_versions const& stored) noexcept
{
    auto const versions_of = [&](any_state const& state, std::uint16_t version) {
        nested_sink nowhere(nullptr);
        portable_oarchive ar(nowhere, codec.limits);
        ar.write_for(saved_versions(codec.types));
        if (&state == &all && codec.types.slices_own_a_view) { // Its `serialize` may be a stub.
            std::unique_ptr<state_slices> const slices(codec.types.new_slices(all));
            while (slices->save_some(ar)) {
            }
        } else {
            state.save(ar);
        }
        return raised_versions(ar, version);
    };
    try {
        auto next = versions_of(all, codec.types.state_version);
        for (auto const& [name, other] : all.beside)
            if (other->used)
                add_versions(next, name,
                             versions_of(*other, codec.types.beside->at(name).state_version));
        return !raises_version(stored, next);
    } catch (...) { // The snapshot fails in the same way, and reports it.
        return true;
    }
}

} // namespace perdure::detail

#endif
