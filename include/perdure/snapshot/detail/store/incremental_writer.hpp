// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_STORE_INCREMENTAL_WRITER_HPP
#define PERDURE_SNAPSHOT_DETAIL_STORE_INCREMENTAL_WRITER_HPP

#include <perdure/bytes/hash.hpp>
#include <perdure/snapshot/backend.hpp>
#include <perdure/snapshot/compression.hpp>
#include <perdure/snapshot/detail/store/chunk_encoder.hpp>
#include <perdure/snapshot/detail/store/chunker.hpp>
#include <perdure/snapshot/detail/store/layout.hpp>
#include <perdure/snapshot/incremental_options.hpp>
#include <perdure/snapshot/report.hpp>

#include <boost/assert.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

namespace perdure::detail {

/// The chunks that the next snapshot may share, and where they are.
struct shared_chunks {
    /// What a chunk is: equal keys are equal bytes.
    struct key {
        /// Of its bytes.
        hash128 hash;
        std::uint32_t size = 0;
        friend bool operator==(key const&, key const&) = default;
    };
    /// For hash tables.
    struct key_hash {
        std::size_t operator()(key const& k) const noexcept
        {
            return static_cast<std::size_t>(k.hash.low);
        }
    };
    /// Where each chunk is.
    std::unordered_map<key, snapshot_chunk, key_hash> chunks{};
    std::set<std::uint64_t> packs{};  ///< Which hold them.
    std::set<std::uint64_t> sparse{}; ///< Packs of which less than half is in use.

    /// Notes where a chunk is; if it is known, its first place stays.
    void add(snapshot_chunk const& c)
    {
        chunks.try_emplace({c.raw_hash, c.raw_size}, c);
        packs.insert(c.pack);
    }
    /// Where a chunk is; null if nowhere.
    snapshot_chunk const* find(hash128 const& hash, std::uint32_t size) const
    {
        auto const at = chunks.find({hash, size});
        return at == chunks.end() ? nullptr : &at->second;
    }
};

/** Writes one snapshot whose chunks are in packs, and into a new pack those that are in none yet.
 *
 *  The pack is published before the snapshot that needs it. Where an old pack has become sparse, some of its chunks
 *  are written anew, at most as many bytes as are new anyway, so that it can go one day.
 *
 *  Blocking. The first error stays; every later call returns it and does nothing.
 *
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
template <snapshot_backend Backend>
class incremental_writer {
public:
    /// @param backend, keys  outlive the writer. `keys` is needed if the header says that it is encrypted.
    incremental_writer(Backend& backend, std::string name, std::string pack_name,
                       snapshot_header header, compressor how, incremental_options options,
                       std::shared_ptr<shared_chunks const> base, snapshot_keys const* keys = nullptr)
        : backend_(&backend),
          name_(std::move(name)),
          pack_name_(std::move(pack_name)),
          header_(sharing(std::move(header))),
          encoder_(how, header_, keys, failed_),
          options_(options),
          base_(std::move(base)),
          next_(new shared_chunks())
    {
    }

    /// Adds raw bytes to a partition. The first error stays.
    void append(std::span<std::byte const> raw, error_code& ec, std::uint16_t partition = 0)
    {
        if (!failed_) {
            while (chunkers_.size() <= partition)
                chunkers_.push_back(chunker(options_.how, options_.chunk_size));
            chunkers_[partition].add(
                raw, [&](std::span<std::byte const> chunk) { put(chunk, partition); });
        }
        ec = failed_;
    }

    /// In how many parts the state is encoded, 1 to partitions_max; 1 if this is not called.
    void partitions(std::uint32_t n) noexcept { partitions_ = n; }

    /// Publishes the snapshot durably, its new chunks first.
    snapshot_info commit(error_code& ec)
    {
        namespace format = snapshot_format;
        for (std::size_t i = 0; i != chunkers_.size(); ++i)
            chunkers_[i].finish([&](std::span<std::byte const> chunk) {
                put(chunk, static_cast<std::uint16_t>(i));
            });
        write_buffer();
        if (!failed_ && pack_)
            pack_->commit(failed_);
        format::footer footer;
        std::uint64_t size = 0;
        if (!failed_) {
            auto const header = encoder_.header(header_);
            auto const end = encoder_.end(chunks_, header_, header.size(), partitions_, failed_);
            std::array<std::span<std::byte const>, 2> const parts{header, end};
            size = header.size() + end.size();
            if (!failed_)
                footer = format::decode_footer(
                    std::span<std::byte const>(end).last<format::footer_size>(), size, failed_,
                    header_.flags);
            if (!failed_) {
                auto upload = backend_->create(name_, failed_);
                if (!failed_)
                    upload.append(parts, failed_);
                if (!failed_)
                    upload.commit(failed_);
            }
        }
        ec = failed_;
        if (ec)
            return {};
        counters_.snapshots = 1;
        counters_.bytes_written = (pack_ ? pack_size_ : 0) + size;
        return describe(header_, footer, size);
    }

    /// What the next snapshot may share, once this one is published.
    std::shared_ptr<shared_chunks const> shared() const { return next_; }
    /// What this one shares: it must stay until this one is published.
    std::shared_ptr<shared_chunks const> base() const { return base_; }
    /// What it wrote and what it shared.
    snapshot_counters const& counters() const noexcept { return counters_; }

private:
    friend void add_shapes(incremental_writer& w, std::vector<std::byte> shapes)
    {
        w.encoder_.add_shapes(std::move(shapes), w.failed_);
    }
    /// Null until the first new chunk.
    friend typename Backend::upload* upload_of(incremental_writer& w) noexcept
    {
        return w.pack_ ? &*w.pack_ : nullptr;
    }

    static snapshot_header sharing(snapshot_header h)
    {
        h.flags |= snapshot_format::flag_shared;
        return h;
    }

    void put(std::span<std::byte const> raw, std::uint16_t partition)
    {
        if (!failed_ && chunks_.size() == UINT32_MAX)
            failed_ = errc::too_large;
        if (failed_)
            return;
        auto const hash = encoder_.name(raw, failed_);
        if (failed_)
            return;
        auto const size = static_cast<std::uint32_t>(raw.size());
        auto const* known = next_->find(hash, size);
        if (known == nullptr && base_) {
            known = base_->find(hash, size);
            // Otherwise all later snapshots would need a compressor that the program has given up.
            if (known != nullptr && known->compression != chunk_compression::none &&
                known->compression != encoder_.compression())
                known = nullptr;
            if (known != nullptr && base_->sparse.contains(known->pack) &&
                moved_ + size <= fresh_) {
                moved_ += size;
                known = nullptr;
            } else if (known == nullptr) {
                fresh_ += size;
            }
        }
        snapshot_chunk c;
        if (known != nullptr) {
            c = *known;
            ++counters_.chunks_shared;
        } else {
            c.raw_size = size;
            c.raw_hash = hash;
            c.pack = header_.id;
            write(raw, c);
            ++counters_.chunks_written;
        }
        BOOST_ASSERT(moved_ <= fresh_);
        c.partition = partition;
        next_->add(c);
        chunks_.push_back(c);
    }

    void write(std::span<std::byte const> raw, snapshot_chunk& c)
    {
        if (!pack_) {
            pack_ = backend_->create(pack_name_, failed_);
            if (failed_) {
                pack_.reset();
                return;
            }
            auto const header = snapshot_format::encode_pack_header(header_.id);
            buffer_.assign(header.begin(), header.end());
            pack_size_ = header.size();
        }
        c.offset = pack_size_;
        auto const stored = encoder_.store(raw, c, failed_);
        auto const frame = snapshot_format::encode_shared_frame(c);
        buffer_.insert(buffer_.end(), frame.begin(), frame.end());
        buffer_.insert(buffer_.end(), stored.begin(), stored.end());
        pack_size_ += frame.size() + stored.size();
        if (buffer_.size() >= snapshot_format::chunk_size)
            write_buffer();
    }

    void write_buffer()
    {
        if (failed_ || buffer_.empty())
            return;
        std::array<std::span<std::byte const>, 1> const parts{buffer_};
        BOOST_ASSERT(pack_);
        pack_->append(parts, failed_);
        buffer_.clear();
    }

    Backend* backend_;
    std::string name_, pack_name_;
    snapshot_header header_;
    error_code failed_;
    detail::chunk_encoder encoder_;
    incremental_options options_;
    std::shared_ptr<shared_chunks const> base_;
    std::shared_ptr<shared_chunks> next_;

    std::vector<chunker> chunkers_; // by partition
    std::vector<snapshot_chunk> chunks_;
    std::optional<typename Backend::upload> pack_;
    std::vector<std::byte> buffer_; // of the pack, not written yet
    std::uint64_t pack_size_ = 0;
    std::uint64_t fresh_ = 0; // raw bytes that no older pack holds
    std::uint64_t moved_ = 0; // raw bytes written anew out of sparse packs
    std::uint32_t partitions_ = 1;
    snapshot_counters counters_;
};

} // namespace perdure::detail

#endif
