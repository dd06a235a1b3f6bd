// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_STORE_SNAPSHOT_INVENTORY_HPP
#define PERDURE_SNAPSHOT_DETAIL_STORE_SNAPSHOT_INVENTORY_HPP

#include <perdure/detail/id_map.hpp>
#include <perdure/detail/invariant.hpp>
#include <perdure/detail/new_shared.hpp>
#include <perdure/error.hpp>
#include <perdure/snapshot/backend.hpp>
#include <perdure/snapshot/detail/archive/held_versions.hpp>
#include <perdure/snapshot/detail/store/chunk_sharing.hpp>
#include <perdure/snapshot/detail/store/reader.hpp>
#include <perdure/snapshot/detail/store/snapshot_listing.hpp>
#include <perdure/snapshot/options.hpp>
#include <perdure/snapshot/report.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// A snapshot_content whose bytes have stayed in the file.
struct verified_snapshot {
    snapshot_header stored_header{};
    snapshot_info description{};

    snapshot_header const& header() const noexcept { return stored_header; }
    snapshot_info const& info() const noexcept { return description; }
};

/* The objects of one store: which exist, which are usable, and which may go. Only this class
 * renames or removes them. It keeps the invariants of snapshot_catalogue, and blocks.
 */
template <snapshot_backend Backend>
class snapshot_inventory {
    using listing = snapshot_listing;

public:
    snapshot_inventory(Backend b, snapshot_options o)
        : backend(std::move(b)), options(std::move(o)), known(options.decompressors)
    {
        check(options);
        if (options.compression.decompress != nullptr)
            known.push_back(options.compression);
    }

    Backend backend;
    snapshot_options options;
    /// Any thread may use it.
    std::shared_ptr<held_versions> held =
        new_shared<held_versions>(options.written_versions, "snapshot_options::written_versions");
    std::vector<compressor> known;
    chunk_sharing sharing;
    std::set<std::uint64_t> unusable; ///< Passed over by a load, and still there.
    std::set<std::uint64_t> damaged;  ///< Those of them that are put aside instead of removed.
    std::set<std::uint64_t> on_trial; ///< Published, but not yet loaded on trial.
    std::uint64_t next_id = 1;
    snapshot_counters counters;
    hash128 salt{}; ///< For the next encrypted snapshot, from a World. Zero: from the system.

    /// Also reports a failed check, from then on.
    void open(error_code& ec)
    {
        ec = broken_;
        if (opened_ || ec)
            return;
        backend.open(ec);
        if (!ec)
            scan(ec);
        opened_ = !ec;
        newest_durable_ = next_id - 1;
    }

    /// Lists the objects. A listing may be incomplete, so it is compared with the one before.
    listing scan(error_code& ec)
    {
        listing all(backend.list(ec));
        if (ec)
            return {};
        for (auto const id : seen_) {
            if (all.has(id))
                continue;
            backend.find(listing::name_of(id), ec);
            if (ec && ec != boost::system::errc::no_such_file_or_directory)
                return {};
            if (!std::exchange(ec, {}))
                all.ids[id].exists = true;
        }
        seen_.clear();
        for (auto const id : all.snapshots())
            seen_.insert(id);
        auto const before = std::exchange(newest_aside_, all.newest_aside);
        all.newest_aside = (std::max)(all.newest_aside, before);
        next_id = (std::max)(next_id, all.newest + 1);
        return all;
    }

    void published(snapshot_header const& h)
    {
        seen_.insert(h.id);
        headers_[h.id] = h;
        newest_durable_ = (std::max)(newest_durable_, h.id);
    }

    // -- reading

    /// For messages.
    std::string path_of(std::uint64_t id) const
    {
        if constexpr (requires { snapshot_directory_of(backend); })
            return snapshot_directory_of(backend) + '/' + listing::name_of(id);
        else
            return listing::name_of(id);
    }

    auto packs() { return open_packs(backend, &listing::pack_of); }

    /// Opens a snapshot, and reads everything but its chunks.
    typename Backend::object find(std::uint64_t id, snapshot_frame& frame, error_code& ec)
    {
        auto object = backend.find(listing::name_of(id), ec);
        std::uint64_t const size = ec ? 0 : object.size(ec);
        if (!ec)
            frame = read_frame(object, size, ec);
        return object;
    }

    snapshot_content read(std::uint64_t id, error_code& ec)
    {
        auto object = backend.find(listing::name_of(id), ec);
        if (ec)
            return {};
        auto content = read_snapshot(object, known, packs(), options.keys.get(), ec);
        if (!ec && content.header().id != id)
            ec = errc::malformed; // It was renamed by hand, so its place in the order is unknown.
        return content;
    }

    /// As read(), with memory for one chunk.
    verified_snapshot verified(std::uint64_t id, error_code& ec) { return examine(id, true, ec); }
    /// Verifies everything but the chunks.
    verified_snapshot outline(std::uint64_t id, error_code& ec) { return examine(id, false, ec); }

    /// Null after an error.
    snapshot_header const* header_of(std::uint64_t id, error_code& ec)
    {
        ec = {};
        if (auto const at = headers_.find(id); at != headers_.end())
            return &at->second;
        snapshot_frame frame;
        find(id, frame, ec);
        if (ec == condition::corruption)
            find(id, frame, ec); // One bad read proves nothing.
        return ec ? nullptr : &(headers_[id] = std::move(frame.header));
    }

    /// Nothing if the snapshot is of another type or log, or after an error.
    std::optional<std::uint64_t> position_of(std::uint64_t id, error_code& ec)
    {
        auto const* const h = header_of(id, ec);
        if (h == nullptr || !same_type(options, *h) || !same_log(options, *h))
            return std::nullopt;
        return h->position;
    }

    /// The positions of the usable snapshots, lowest first. Nothing if one cannot be read now.
    std::optional<std::vector<std::uint64_t>> kept()
    {
        if (!opened_)
            return std::nullopt;
        std::vector<std::uint64_t> sorted;
        for (auto const id : seen_) {
            if (!counts(id) || id > newest_durable_)
                continue;
            error_code ec;
            if (auto const position = position_of(id, ec))
                sorted.insert(std::lower_bound(sorted.begin(), sorted.end(), *position), *position);
            else if (ec && ec != condition::corruption)
                return std::nullopt;
            else
                unusable.insert(id);
        }
        return sorted;
    }

    /// Call it after kept(), which reads the headers.
    kept_keys keys() const
    {
        kept_keys all;
        for (auto const& [id, h] : headers_) {
            if (!seen_.contains(id))
                continue;
            if (snapshot_format::is_encrypted(h.flags))
                all.ids.insert(h.key_id);
            else
                all.has_plain = true;
        }
        return all;
    }

    /// The chunks that the next snapshot may share: those of the newest usable one, if it has the
    /// same key.
    std::shared_ptr<shared_chunks const> base(listing const& all, snapshot_header const& next)
    {
        auto contents = contents_of(all);
        for (auto const id : unusable)
            contents.snapshots.erase(id);
        error_code ec;
        auto const* const h =
            contents.snapshots.empty() ? nullptr : header_of(*contents.snapshots.rbegin(), ec);
        bool const encrypted = snapshot_format::is_encrypted(next.flags);
        if (h == nullptr || snapshot_format::is_encrypted(h->flags) != encrypted ||
            (encrypted && (h->key_id != next.key_id || h->log_id != next.log_id)))
            return nullptr;
        return sharing.base(contents, chunks_reader());
    }

    // -- changing

    /// Adds a mark to `marks`. An error is ignored, because the mark only matters after a crash.
    void mark(std::uint64_t id, std::set<std::uint64_t>& marks)
    {
        std::uint64_t n = 1;
        while (marks.contains(n))
            ++n;
        error_code ignored;
        auto upload = backend.create(listing::mark_of(id, n), ignored);
        if (!ignored)
            upload.commit(ignored);
        marks.insert(n);
    }

    /// A mark that stays after an error counts in the next load, and goes with its snapshot.
    void remove_marks(std::uint64_t id, std::set<std::uint64_t> const& marks)
    {
        error_code ignored;
        for (auto at = marks.rbegin(); at != marks.rend(); ++at)
            backend.remove(listing::mark_of(id, *at), ignored);
    }

    void put_aside(std::uint64_t id, error_code& ec)
    {
        backend.put_aside(listing::name_of(id), ec);
        if (ec)
            return;
        forget(id);
        newest_aside_ = (std::max)(newest_aside_, id);
        error_code ignored;
        remove_marks(id, scan(ignored).ids[id].marks);
    }

    /// A snapshot that has not passed its trial is removed. No save has reported it.
    void end_trial(std::uint64_t id, bool passed)
    {
        on_trial.erase(id);
        remove_marks(id, {1});
        if (passed)
            return;
        error_code failed;
        backend.remove(listing::name_of(id), failed);
        forget(id);
        if (failed) {
            seen_.insert(id);
            unusable.insert(id);
        }
    }

    /// Removes the snapshots that newer ones replace, and the packs that none needs. The next call
    /// repeats a step that fails, so the only error is that of a failed check.
    error_code remove_old() { return keep_newest(options.generations); }
    error_code keep_newest(std::uint32_t generations)
    {
        error_code ec;
        auto const all = scan(ec);
        BOOST_ASSERT(all.ids.empty() || all.ids.rbegin()->first < next_id);
        std::uint32_t good = 0;
        for (auto at = all.ids.rbegin(); at != all.ids.rend(); ++at) {
            auto const& [id, state] = *at;
            if (on_trial.contains(id))
                continue;
            if (state.exists && good < generations) {
                good += counts(id) ? 1U : 0U;
                continue;
            }
            if (state.exists) {
                if (!is_replaced(all, id, generations))
                    return broken_ = PERDURE_BROKEN_INVARIANT;
                if (damaged.contains(id))
                    put_aside(id, ec);
                else
                    backend.remove(listing::name_of(id), ec);
                if (ec)
                    return {}; // It may still be there, and needs its packs.
                forget(id);
            }
            remove_marks(id, state.marks);
        }
        if (!all.packs.empty())
            remove_packs();
        return {};
    }

    /// Call it when a save has found no space. A kill may have prevented the last remove_old(), and
    /// a failed save may have left its pack. Nothing goes while a snapshot is unproven.
    void make_room()
    {
        if (are_all_proven())
            remove_old();
    }

    /// Removes all snapshots but the newest usable one, if that is intact now. Returns whether it
    /// is. Precondition: the state was recovered.
    bool drop_older()
    {
        remove_suspected();
        if (!are_all_proven() || seen_.empty() || !counts(*seen_.rbegin()))
            return false;
        error_code ec;
        verified(*seen_.rbegin(), ec);
        return !ec && !keep_newest(1);
    }

private:
    verified_snapshot examine(std::uint64_t id, bool with_chunks, error_code& ec)
    {
        snapshot_frame frame;
        auto object = find(id, frame, ec);
        auto open = packs();
        chunk_reader chunks(object, frame, known, open, options.keys.get());
        if (!ec)
            with_chunks ? chunks.verify(ec) : chunks.authenticate(ec);
        if (!ec && frame.header.id != id)
            ec = errc::malformed;
        if (ec)
            return {};
        return {frame.header, describe(frame.header, frame.footer, frame.size)};
    }

    /// The state was recovered without these. Only a newer snapshot would end their marks, and they
    /// take its room.
    void remove_suspected()
    {
        if (!opened_ || broken_)
            return;
        error_code ec;
        auto const all = scan(ec);
        for (auto const& [id, state] : all.ids) {
            if (!state.exists || !unusable.contains(id) || damaged.contains(id) ||
                state.marks.size() < options.load_attempts)
                continue;
            backend.remove(listing::name_of(id), ec);
            if (ec)
                return;
            forget(id);
            remove_marks(id, state.marks);
        }
    }

    bool are_all_proven()
    {
        if (!opened_ || broken_)
            return false;
        error_code ec;
        auto const all = scan(ec);
        auto const is_unproven = [&](auto const& entry) {
            auto const& [id, state] = entry;
            return state.exists && (id > newest_durable_ || !state.marks.empty());
        };
        return !ec && std::none_of(all.ids.begin(), all.ids.end(), is_unproven);
    }

    /// Whether a snapshot counts as one of the generations.
    bool counts(std::uint64_t id) const { return !unusable.contains(id) && !on_trial.contains(id); }

    /// Checked in every build before a snapshot is removed.
    bool is_replaced(listing const& all, std::uint64_t id, std::uint32_t generations) const
    {
        auto wanted = std::max<std::uint32_t>(generations, 1);
        for (auto at = all.ids.rbegin(); wanted != 0 && at->first > id; ++at)
            if (at->second.exists && counts(at->first))
                --wanted;
        return wanted == 0;
    }

    void forget(std::uint64_t id)
    {
        sharing.forget(id);
        unusable.erase(id);
        damaged.erase(id);
        seen_.erase(id);
        headers_.erase(id);
    }

    void remove_packs()
    {
        error_code ec;
        auto const all = contents_of(scan(ec));
        if (ec)
            return;
        for (auto const pack : sharing.garbage(all, chunks_reader())) {
            BOOST_ASSERT(pack > all.newest_aside);
            backend.remove(listing::pack_of(pack), ec);
            if (!ec)
                ++counters.packs_removed;
        }
    }

    static chunk_sharing::contents contents_of(listing const& all)
    {
        chunk_sharing::contents result{all.packs, {}, all.newest_aside};
        for (auto const id : all.snapshots())
            result.snapshots.insert(id);
        return result;
    }

    auto chunks_reader()
    {
        return [this](std::uint64_t id, error_code& ec) {
            snapshot_frame frame;
            find(id, frame, ec);
            return std::move(frame.chunks);
        };
    }

    std::set<std::uint64_t> seen_; ///< The snapshots that exist, as far as is known.
    id_map<std::uint64_t, snapshot_header> headers_;
    std::uint64_t newest_aside_ = 0;   ///< In the last listing.
    std::uint64_t newest_durable_ = 0; ///< A failed save may leave a name that is not durable.
    error_code broken_;
    bool opened_ = false;
};

} // namespace perdure::detail

#endif
