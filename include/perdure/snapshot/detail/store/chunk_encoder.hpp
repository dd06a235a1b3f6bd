// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_STORE_CHUNK_ENCODER_HPP
#define PERDURE_SNAPSHOT_DETAIL_STORE_CHUNK_ENCODER_HPP

#include <perdure/snapshot/compression.hpp>
#include <perdure/snapshot/detail/store/chunk_cipher.hpp>
#include <perdure/snapshot/detail/store/layout.hpp>

#include <cstddef>
#include <cstdint>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Makes the stored bytes of one snapshot: compresses its chunks where that is worth it, and
/// encrypts them if the header says so. Functions set `ec` on failure, and never clear it.
class chunk_encoder {
public:
    chunk_encoder(compressor how, snapshot_header const& h, snapshot_keys const* keys,
                  error_code& ec)
        : how_(how), cipher_(h, keys, ec)
    {
    }

    chunk_compression compression() const noexcept { return how_.kind; }

    /// The value for snapshot_chunk::raw_hash.
    hash128 name(std::span<std::byte const> raw, error_code& ec) { return cipher_.name(raw, ec); }

    /** The bytes to store for a chunk: `raw`, or memory that lives until the next call.
     *
     *  `c` has its raw size and hash. This sets its compression, stored size and checksum.
     */
    std::span<std::byte const> store(std::span<std::byte const> raw, snapshot_chunk& c,
                                     error_code& ec)
    {
        auto stored = compress(raw, c);
        if (cipher_.encrypts())
            stored = cipher_.seal(c, stored, ec);
        c.stored_size = static_cast<std::uint32_t>(stored.size());
        c.stored_crc = crc32c(stored);
        return stored;
    }

    /// Gives the header its greatest size, so that add_shapes() may be called after it was written.
    void reserve_shapes() noexcept { header_size_ = snapshot_format::header_size_max; }
    bool has_reserved_shapes() const noexcept { return header_size_ != 0; }
    /// Puts the record of a shape_watch into the header. Call it once.
    void add_shapes(std::vector<std::byte> shapes, error_code& ec)
    {
        shapes_ = std::move(shapes);
        if (cipher_.encrypts() && !shapes_.empty())
            cipher_.seal_shapes(shapes_, ec);
    }

    std::vector<std::byte> header(snapshot_header const& h) const
    {
        return header_with_shapes(h, shapes_, header_size_);
    }

    /// The index and the footer.
    std::vector<std::byte> end(std::span<snapshot_chunk const> chunks, snapshot_header const& h,
                               std::uint64_t index_offset, std::uint32_t partitions, error_code& ec)
    {
        namespace format = snapshot_format;
        auto const header = this->header(h);
        if (!cipher_.encrypts())
            return format::encode_end(chunks, header, h.id, index_offset, partitions, h.flags);
        auto const untagged = format::encode_end(chunks, header, h.id, 0, partitions, h.flags);
        auto const entries = std::span(untagged).first(chunks.size() * format::entry_size(h.flags));
        auto const tag = cipher_.seal_index(chunk_cipher::outline(header, entries, partitions), ec);
        return format::encode_end(chunks, header, h.id, index_offset, partitions, h.flags, tag);
    }

private:
    // Compression that saves less than an eighth is not worth its time when loading.
    std::span<std::byte const> compress(std::span<std::byte const> raw, snapshot_chunk& c)
    {
        if (how_.compress == nullptr || raw.size() < 64)
            return raw;
        scratch_.resize(raw.size() - raw.size() / 8);
        std::size_t const n = how_.compress(raw, scratch_, how_.level);
        if (n == 0)
            return raw;
        c.compression = how_.kind;
        return std::span<std::byte const>(scratch_).first(n);
    }

    compressor how_;
    chunk_cipher cipher_;
    std::vector<std::byte> scratch_, shapes_;
    std::size_t header_size_ = 0;
};

} // namespace perdure::detail

#endif
