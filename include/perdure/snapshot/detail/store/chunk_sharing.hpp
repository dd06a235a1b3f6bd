// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_STORE_CHUNK_SHARING_HPP
#define PERDURE_SNAPSHOT_DETAIL_STORE_CHUNK_SHARING_HPP

#include <perdure/detail/fifo.hpp>
#include <perdure/detail/id_map.hpp>
#include <perdure/detail/new_shared.hpp>
#include <perdure/detail/shortage.hpp>
#include <perdure/snapshot/detail/store/incremental_writer.hpp>
#include <perdure/snapshot/detail/store/reader.hpp>

#include <boost/assert.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <set>
#include <utility>
#include <vector>

namespace perdure::detail {

/// A new snapshot needs at most this many packs. A transfer keeps them all open, because newer
/// snapshots may replace them meanwhile, and descriptors are few.
inline constexpr std::size_t packs_max = 64;

// The packs of a back end while one snapshot is read: each is opened once and its header checked.
template <snapshot_backend Backend, class Name>
class open_packs {
public:
    open_packs(Backend& backend, Name name) : backend_(&backend), name_(std::move(name)) {}

    typename Backend::object* operator()(std::uint64_t id, error_code& ec)
    {
        ec = {};
        if (auto const at = open_.find(id); at != open_.end())
            return &at->second;
        if (open_.size() >= packs_max)
            open_.clear(); // Snapshots of older versions may need more.
        auto object = backend_->find(name_(id), ec);
        if (is_shortage(ec) && !open_.empty()) {
            open_.clear();
            object = backend_->find(name_(id), ec);
        }
        if (ec == boost::system::errc::no_such_file_or_directory)
            ec = errc::truncated; // It was durable before the snapshot that needs it.
        if (ec)
            return nullptr;
        std::array<std::byte, snapshot_format::pack_header_size> header;
        read_exactly(object, 0, header, ec);
        if (!ec)
            snapshot_format::check_pack_header(header, id, ec);
        if (ec)
            return nullptr;
        return &open_.try_emplace(id, std::move(object)).first->second;
    }

private:
    Backend* backend_;
    Name name_;
    id_map<std::uint64_t, typename Backend::object> open_;
};

/* Which packs the snapshots of a store need.
 *
 * A pack goes when no snapshot that is there refers to it, no save under way may, and no snapshot
 * that was put aside can: one refers to packs up to its own id.
 *
 * Invariants:
 *   1. the packs of the base are recorded under its id;
 *   2. a snapshot shares only chunks of packs that are there, and of fewer than packs_max.
 */
class chunk_sharing {
public:
    /// What a store holds: sizes of packs and ids of snapshots.
    struct contents {
        id_map<std::uint64_t, std::uint64_t> packs;
        std::set<std::uint64_t> snapshots;
        std::uint64_t newest_aside = 0;
    };

    /// What a new snapshot may share: what the newest one that is there refers to. Null if that cannot be read.
    template <class Read>
    std::shared_ptr<shared_chunks const> base(contents const& all, Read read)
    {
        if (all.snapshots.empty())
            return nullptr;
        auto const newest = *all.snapshots.rbegin();
        if (!base_ || base_id_ != newest) {
            error_code ec;
            auto const chunks = read(newest, ec);
            if (ec)
                return nullptr;
            remember(newest, chunks);
        }
        BOOST_ASSERT(base_ && references_.contains(base_id_));
        auto usable = new_shared<shared_chunks>(*base_);
        // What is not there any more cannot be shared; what is mostly garbage should not be for long.
        id_map<std::uint64_t, std::uint64_t> live;
        std::erase_if(usable->chunks, [&](auto const& entry) {
            auto const& c = entry.second;
            auto const end = c.offset + snapshot_format::frame_size + c.stored_size;
            auto const pack = all.packs.find(c.pack);
            bool const there = pack != all.packs.end() && end <= pack->second;
            if (there)
                live[c.pack] += snapshot_format::frame_size + c.stored_size;
            return !there;
        });
        if (live.size() >= packs_max) {
            drop_smallest(live);
            std::erase_if(usable->chunks,
                          [&](auto const& entry) { return !live.contains(entry.second.pack); });
        }
        for (auto const& [pack, bytes] : live)
            if (bytes < all.packs.at(pack) / 2)
                usable->sparse.insert(pack);
        return usable;
    }

    /// A save has begun: its base stays while `base` lives.
    void pin(std::shared_ptr<shared_chunks const> const& base)
    {
        pins_.erase_if([](auto const& p) { return p.expired(); });
        if (base)
            pins_.push_back(base);
    }

    void saved(std::uint64_t id, std::shared_ptr<shared_chunks const> chunks)
    {
        BOOST_ASSERT(chunks);
        references_[id] = chunks->packs;
        if (base_id_ < id) {
            base_ = std::move(chunks);
            base_id_ = id;
        }
    }

    /// A snapshot is there no more.
    void forget(std::uint64_t id)
    {
        references_.erase(id);
        if (base_id_ == id) {
            base_.reset();
            base_id_ = 0;
        }
    }

    /// The packs that nobody needs. None if a snapshot's needs cannot be read: it may be repaired.
    template <class Read>
    std::vector<std::uint64_t> garbage(contents const& all, Read read)
    {
        std::set<std::uint64_t> needed;
        for (auto const id : all.snapshots) {
            auto at = references_.find(id);
            if (at == references_.end()) {
                error_code ec;
                auto const chunks = read(id, ec);
                if (ec)
                    return {};
                std::set<std::uint64_t> packs;
                for (auto const& c : chunks)
                    if (c.pack != 0)
                        packs.insert(c.pack);
                at = references_.try_emplace(id, std::move(packs)).first;
            }
            needed.insert(at->second.begin(), at->second.end());
        }
        for (auto const& pin : pins_)
            if (auto const base = pin.lock())
                needed.insert(base->packs.begin(), base->packs.end());
        std::vector<std::uint64_t> unneeded;
        for (auto const& [pack, size] : all.packs)
            if (pack > all.newest_aside && !needed.contains(pack))
                unneeded.push_back(pack);
        return unneeded;
    }

private:
    /// Leaves room for a new pack, which takes the chunks of the dropped ones. It also drops each
    /// pack that is no larger than those together, so that a chunk is seldom written again.
    /// @param live  the bytes in use, by pack
    static void drop_smallest(id_map<std::uint64_t, std::uint64_t>& live)
    {
        for (std::uint64_t dropped = 0; !live.empty();) {
            auto const smallest = std::min_element(
                live.begin(), live.end(), [](auto& a, auto& b) { return a.second < b.second; });
            if (live.size() < packs_max && smallest->second > dropped)
                return;
            dropped += smallest->second;
            live.erase(smallest);
        }
    }

    void remember(std::uint64_t id, std::vector<snapshot_chunk> const& chunks)
    {
        auto made = new_shared<shared_chunks>();
        for (auto const& c : chunks)
            if (c.pack != 0)
                made->add(c);
        references_[id] = made->packs;
        base_ = std::move(made);
        base_id_ = id;
    }

    std::shared_ptr<shared_chunks const> base_;
    std::uint64_t base_id_ = 0;
    id_map<std::uint64_t, std::set<std::uint64_t>> references_; // packs by snapshot
    fifo<std::weak_ptr<shared_chunks const>> pins_;
};

} // namespace perdure::detail

#endif
