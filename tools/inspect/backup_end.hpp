// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_INSPECT_BACKUP_END_HPP
#define PERDURE_TOOLS_INSPECT_BACKUP_END_HPP

#include <perdure/backup/detail/backup_manifest.hpp>
#include <perdure/backup/detail/backup_names.hpp>
#include <perdure/backup/detail/backup_reading.hpp>
#include <perdure/backup/restore_backup.hpp>

#include <algorithm>
#include <cstdint>
#include <string>

// A restore succeeds even if its backup ends early, so both tools check that afterwards.
namespace inspect {

/// An idle backup writes nothing, so it looks like one that has stopped.
inline constexpr char ends_before_time[] =
    "the backup ends before --time; any commands after its end are missing";

/// Whether a history has nothing from this position on. False if that cannot be found out.
template <class Backend>
bool ends_before(Backend& backend, perdure::log_packing const& packing, std::uint32_t history,
                 perdure::position at)
{
    perdure::error_code ec;
    auto const all = perdure::list_backup(backend, ec, packing);
    return !ec && std::ranges::none_of(
                      all, [&](auto const& r) { return r.history == history && r.last >= at; });
}

/// Describes the loss of a history's newest objects, if its manifest proves that. Otherwise empty.
template <class Backend>
std::string lost_end(Backend& backend, perdure::log_packing const& packing,
                     perdure::restored_backup const& done, std::string const& place)
{
    namespace detail = perdure::detail;
    perdure::error_code ec;
    detail::backup_storage_of<Backend&> storage(backend);
    auto const objects = detail::backup_names::by_history(storage.list(ec))[done.history];
    storage.select(done.history);
    auto const manifest = detail::backup_reading::read_manifest(storage, objects, ec)
                              .value_or(detail::backup_manifest());
    // A gap begins where the stored records ended. The manifest names a snapshot after its records
    // are stored, unless it closes a gap. It forgets the gap only after that snapshot has arrived.
    perdure::position next = manifest.gap;
    for (auto const& [name, facts] : manifest.facts)
        if (!facts.closes_gap || manifest.gap == 0)
            next = (std::max)(next, facts.complete);
    if (next <= done.records.last + 1 || !ends_before(backend, packing, done.history, next - 1))
        return {};
    return place + " has lost its newest objects, because it once had entry " +
           std::to_string(next - 1) + "; look for a complete copy";
}

} // namespace inspect

#endif
