// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_STORE_CONTENT_HPP
#define PERDURE_SNAPSHOT_DETAIL_STORE_CONTENT_HPP

#include <perdure/detail/fifo.hpp>
#include <perdure/detail/page_array.hpp>
#include <perdure/snapshot/compression.hpp>
#include <perdure/snapshot/detail/store/layout.hpp>
#include <perdure/snapshot/encryption.hpp>
#include <perdure/snapshot/report.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <vector>

namespace perdure::detail {

/// Memory for one chunk.
struct chunk_buffer {
    /// Of chunk_size bytes; null if it has none.
    std::unique_ptr<std::byte[]> memory;
    std::size_t size = 0; ///< Bytes in use.

    /// Those in use.
    std::span<std::byte const> bytes() const noexcept { return {memory.get(), size}; }
};

/// Memory for chunks that live equally long, taken from the system in large pieces.
class content_memory {
public:
    /// Returns `n` uninitialised bytes. `rest` is the number of bytes still needed, including
    /// these.
    std::span<std::byte> take(std::size_t n, std::uint64_t rest)
    {
        if (pieces_.empty() || pieces_.back().size() - used_ < n) {
            pieces_.emplace_back(
                (std::max)(n, static_cast<std::size_t>(std::min<std::uint64_t>(rest, piece))));
            used_ = 0;
        }
        used_ += n;
        return {pieces_.back().data() + used_ - n, n};
    }

private:
    static constexpr std::size_t piece = std::size_t{16} << 20;

    fifo<page_array<std::byte>> pieces_;
    std::size_t used_ = 0; // of the last one
};

/// The verified bytes of a snapshot.
/// @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
class snapshot_content {
public:
    /// Bytes in consecutive pieces.
    using segments = std::span<std::span<std::byte const> const>;

    /// The header as stored in the file.
    snapshot_header const& header() const noexcept { return header_; }
    /// The snapshot's description, as reports show it.
    snapshot_info const& info() const noexcept { return info_; }
    /// The number of partitions in which the state was encoded.
    std::uint32_t partitions() const noexcept { return static_cast<std::uint32_t>(views_.size()); }
    /// The encoded bytes of one part, in pieces. They live as long as this object.
    segments bytes(std::uint32_t partition = 0) const noexcept
    {
        return partition < views_.size() ? segments(views_[partition]) : segments();
    }

private:
    template <class Object, class Find>
    friend snapshot_content read_snapshot(Object& object, std::span<compressor const> known,
                                          Find&& find, snapshot_keys const* keys, error_code& ec);

    friend std::span<std::byte const> shapes_of(snapshot_content const& c) noexcept
    {
        return c.shapes_;
    }

    snapshot_header header_;
    std::vector<std::byte> shapes_; // see detail::shape_watch
    snapshot_info info_;
    detail::content_memory memory_;
    std::vector<std::vector<std::span<std::byte const>>> views_; // by partition
};

} // namespace perdure::detail

#endif
