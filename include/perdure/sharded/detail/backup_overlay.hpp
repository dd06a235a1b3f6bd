// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_BACKUP_OVERLAY_HPP
#define PERDURE_SHARDED_DETAIL_BACKUP_OVERLAY_HPP

#include <perdure/backup/detail/backup_names.hpp>
#include <perdure/backup/detail/backup_part.hpp>
#include <perdure/backup/detail/backup_reading.hpp>
#include <perdure/backup/detail/backup_storage.hpp>
#include <perdure/backup/detail/backup_tail.hpp>
#include <perdure/error.hpp>
#include <perdure/snapshot/backend.hpp>

#include <boost/system/errc.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

inline bool is_owned_by(std::vector<stored_object> const& history, std::uint64_t group)
{
    return std::ranges::count(history, backup_names::group_owner({group, 0}),
                              &stored_object::name) != 0;
}

/** The pieces of a shard's runs that continue a part or a snapshot of its storage, and that no part has.
 *  A restore has no use for the rest. Blocks.
 *
 *  @param listed  the storage's objects
 *  @param unsure  is set if a manifest is missing, because only that has the positions of the snapshots
 */
inline std::vector<run_piece> useful_pieces(backup_storage& storage,
                                            std::vector<stored_object> const& listed,
                                            std::span<backup_run const> runs, bool& unsure,
                                            error_code& ec)
{
    std::vector<run_piece> all;
    for (auto const& [history, objects] : backup_names::by_history(listed)) {
        auto const own = std::ranges::find_if(runs, [&](backup_run const& r) {
            return r.history == history && is_owned_by(objects, r.group);
        });
        if (ec || own == runs.end())
            continue;
        std::vector<std::string> redundant;
        auto const parts = backup_format::parts_in(objects, redundant);
        std::set<position> ends;
        for (auto const& [first, part] : parts)
            ends.insert(part.last + 1);
        storage.select(history);
        auto const manifest = backup_reading::sound_manifest(storage, objects, ec);
        storage.select(1);
        if (ec == boost::system::errc::no_such_file_or_directory) // A newer one has its place.
            ec = {};
        unsure = unsure || !manifest;
        for (auto const& o : objects)
            if (manifest && manifest->snapshots.contains(o.name))
                ends.insert(manifest->snapshots.at(o.name));
        position reached = 0;
        for (auto const from : ends) {
            auto const after = parts.upper_bound(from);
            if (from <= reached ||
                (after != parts.begin() && std::prev(after)->second.last >= from))
                continue;
            auto const last = after == parts.end() ? wal_format::position_limit : after->first - 1;
            for (auto const& piece : chain_of(runs, history, own->group, {from, last}))
                reached = all.emplace_back(piece).records.last;
        }
    }
    return all;
}

/// A read-only snapshot_backend with the objects of a shard's storage, and with its useful runs as
/// further parts. So all readers of a group's backup can read a shard's.
class backup_overlay {
    using shared_bytes = std::shared_ptr<std::vector<std::byte> const>;

public:
    /// @param runs  were read before, because a journal drops a run after the storage has got it
    /// @param keys  to cut a run that overlaps a part. May be null.
    /// @param has_index  the cluster's index was found, which names the journals
    backup_overlay(std::unique_ptr<backup_storage> storage, std::vector<backup_run> runs,
                   std::shared_ptr<log_encryption const> keys, bool has_index)
        : storage_(std::move(storage)),
          runs_(std::move(runs)),
          keys_(std::move(keys)),
          has_index_(has_index)
    {
    }

    friend bool has_found_journals(backup_overlay const& o) noexcept { return o.has_index_; }

    struct object {
        backup_object from;
        std::uint64_t bytes = 0;

        std::uint64_t size(error_code& ec) const
        {
            ec = {};
            return bytes;
        }
        std::size_t read_at(std::uint64_t offset, std::span<std::byte> to, error_code& ec) const
        {
            return from.read_at(offset, to, ec);
        }
    };
    struct upload {
        static void append(std::span<std::span<std::byte const> const>, error_code& ec)
        {
            refuse(ec);
        }
        static void commit(error_code& ec) { refuse(ec); }
    };

    static void open(error_code& ec) { ec = {}; }

    std::vector<stored_object> list(error_code& ec)
    {
        std::vector<stored_object> listed;
        std::vector<run_piece> pieces;
        bool unsure = true;
        for (int attempt = 0; attempt != 3 && std::exchange(unsure, false); ++attempt)
            if (listed = storage_->list(ec); !ec)
                pieces = useful_pieces(*storage_, listed, runs_, unsure, ec);
        if (ec)
            return {};
        listed_.clear();
        for (auto& o : listed)
            listed_[o.name] = std::move(o);
        for (auto const& piece : pieces)
            listed_[add(piece)];
        // A part keeps its bytes, even if the storage has got one with the same name since.
        listed.clear();
        for (auto& [name, o] : listed_) {
            if (auto const part = parts_.find(name); part != parts_.end())
                o = {name, part->second ? part->second->size() : 0};
            listed.push_back(o);
        }
        return listed;
    }

    object find(std::string const& name, error_code& ec)
    {
        auto const size = listed_.contains(name) ? listed_.at(name).size : 0;
        auto const part = parts_.find(name);
        if (part == parts_.end() || !part->second)
            return {storage_->find(name, ec), size};
        ec = {};
        auto const read = [bytes = part->second](std::uint64_t offset, std::span<std::byte> to,
                                                 error_code& failed) {
            failed = {};
            auto const rest = std::span(*bytes).subspan(
                static_cast<std::size_t>((std::min<std::uint64_t>)(offset, bytes->size())));
            auto const count = (std::min)(rest.size(), to.size());
            std::ranges::copy(rest.first(count), to.begin());
            return count;
        };
        return {{read}, size};
    }

    static upload create(std::string const&, error_code& ec)
    {
        refuse(ec);
        return {};
    }
    static void remove(std::string const&, error_code& ec) { refuse(ec); }
    static void put_aside(std::string const&, error_code& ec) { refuse(ec); }

private:
    static void refuse(error_code& ec)
    {
        ec = make_error_code(boost::system::errc::read_only_file_system);
    }

    /// Returns the part's name. A run that cannot be cut stays whole, so that its reader finds the cause.
    std::string add(run_piece const& piece)
    {
        auto const& run = *piece.run;
        auto name = backup_names::in_history(run.history, backup_format::name_of(piece.records));
        auto const [part, is_new] = parts_.try_emplace(name, run.bytes);
        if (is_new && run.bytes && piece.records != run.records) {
            auto cut = outgoing_part::from(piece.records.first);
            error_code ec;
            add_piece(cut, piece, keys_.get(), ec);
            if (!ec) {
                cut.seal({run.group, 0}, nullptr, 0, ec);
                part->second = std::make_shared<std::vector<std::byte>>(std::move(cut.bytes));
            }
        }
        return name;
    }

    std::unique_ptr<backup_storage> storage_;
    std::vector<backup_run> runs_;
    std::shared_ptr<log_encryption const> keys_;
    bool has_index_;
    std::map<std::string, stored_object> listed_;
    std::map<std::string, shared_bytes> parts_; ///< From the runs. Null if they were not loaded.
};

} // namespace perdure::detail

#endif
