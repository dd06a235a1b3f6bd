// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_STORE_WRITER_HPP
#define PERDURE_SNAPSHOT_DETAIL_STORE_WRITER_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/bytes/hash.hpp>
#include <perdure/snapshot/archive_io.hpp>
#include <perdure/snapshot/backend.hpp>
#include <perdure/snapshot/compression.hpp>
#include <perdure/snapshot/detail/store/chunk_encoder.hpp>
#include <perdure/snapshot/detail/store/content.hpp>
#include <perdure/snapshot/detail/store/layout.hpp>
#include <perdure/snapshot/report.hpp>

#include <boost/assert.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::detail {

/** Writes one snapshot into an upload of a back end: header, chunks, index, footer.
 *
 *  Blocking. The first error stays; every later call returns it and does nothing.
 *
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
template <class Upload>
class snapshot_writer {
public:
    /// Writes nothing yet. `keys` is needed if the header says that it is encrypted, and outlives the writer.
    snapshot_writer(Upload upload, snapshot_header header, compressor how = {},
                    snapshot_keys const* keys = nullptr)
        : upload_(std::move(upload)),
          header_(std::move(header)),
          encoder_(how, header_, keys, failed_)
    {
    }

    /// Adds a chunk of 1 to chunk_size raw bytes to a partition.
    void append(std::span<std::byte const> raw, error_code& ec, std::uint16_t partition = 0)
    {
        if (!failed_ && chunks_.size() == UINT32_MAX)
            failed_ = errc::too_large;
        begin();
        if (!failed_) {
            snapshot_chunk c;
            c.offset = size_;
            c.raw_size = static_cast<std::uint32_t>(raw.size());
            c.partition = partition;
            c.raw_hash = encoder_.name(raw, failed_);
            auto const stored = encoder_.store(raw, c, failed_);
            auto const frame = snapshot_format::encode_frame(
                c, static_cast<std::uint32_t>(chunks_.size()), header_.id);
            BOOST_ASSERT(c.offset != 0 && stored.size() == c.stored_size);
            write(frame, stored);
            chunks_.push_back(c);
        }
        ec = failed_;
    }

    /// In how many parts the state is encoded, 1 to partitions_max; 1 if this is not called.
    void partitions(std::uint32_t n) noexcept { partitions_ = n; }

    /// Ends and publishes it.
    snapshot_info commit(error_code& ec)
    {
        begin();
        snapshot_format::footer footer;
        if (!failed_) {
            auto const end = encoder_.end(chunks_, header_, size_, partitions_, failed_);
            if (!failed_)
                footer = snapshot_format::decode_footer(
                    std::span<std::byte const>(end).last<snapshot_format::footer_size>(),
                    size_ + end.size(), failed_, header_.flags);
            BOOST_ASSERT(failed_ || footer.chunk_count == chunks_.size());
            BOOST_ASSERT(failed_ || footer.index_offset == size_);
            write(end, {});
        }
        if (!failed_)
            upload_.commit(failed_);
        ec = failed_;
        return ec ? snapshot_info() : describe(header_, footer, size_);
    }

private:
    static constexpr bool rewrites = requires(Upload& u, std::span<std::byte const> b, error_code& ec) {
        rewrite_front(u, b, ec);
    };

    // See detail::chunk_encoder. The header comes first, so late shapes need an upload that rewrites it.
    friend void reserve_shapes(snapshot_writer& w)
    {
        if constexpr (rewrites)
            w.encoder_.reserve_shapes();
    }
    friend void add_shapes(snapshot_writer& w, std::vector<std::byte> shapes)
    {
        if (w.failed_ || shapes.empty() || (w.size_ != 0 && !w.encoder_.has_reserved_shapes()))
            return;
        w.encoder_.add_shapes(std::move(shapes), w.failed_);
        if constexpr (rewrites)
            if (w.size_ != 0 && !w.failed_)
                rewrite_front(w.upload_, w.encoder_.header(w.header_), w.failed_);
    }
    friend Upload* upload_of(snapshot_writer& w) noexcept { return &w.upload_; }

    void begin()
    {
        if (!failed_ && size_ == 0)
            write(encoder_.header(header_), {});
    }

    void write(std::span<std::byte const> a, std::span<std::byte const> b)
    {
        if (failed_)
            return;
        std::array<std::span<std::byte const>, 2> const parts{a, b};
        upload_.append(parts, failed_);
        size_ += a.size() + b.size();
    }

    Upload upload_;
    snapshot_header header_;
    error_code failed_;
    detail::chunk_encoder encoder_;
    std::vector<snapshot_chunk> chunks_;
    std::uint32_t partitions_ = 1;
    std::uint64_t size_ = 0;
};

/** Cuts what an archive writes into chunks and gives each full one to `take(chunk_buffer)`.
 *
 *  `take` returns memory to write on with: a used buffer, or an empty one.
 *
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
template <class Take>
class chunk_sink final : public byte_sink {
public:
    /// Calls `take` whenever a chunk is full.
    explicit chunk_sink(Take take) : take_(std::move(take)) {}

    std::span<std::byte> exchange(std::size_t filled) override
    {
        current_.size += filled;
        if (current_.size == snapshot_format::chunk_size)
            emit();
        if (!current_.memory)
            current_.memory =
                std::make_unique_for_overwrite<std::byte[]>(snapshot_format::chunk_size);
        return {current_.memory.get() + current_.size, snapshot_format::chunk_size - current_.size};
    }

    void failed(std::string_view where) override { where_ = where; }
    /// Where an archive stopped that wrote here; empty if none did.
    std::string const& where() const noexcept { return where_; }

    /// Gives the last chunk away, if there is one.
    void finish()
    {
        if (current_.size != 0)
            emit();
    }

private:
    void emit()
    {
        BOOST_ASSERT(current_.size != 0);
        current_ = take_(std::move(current_));
        current_.size = 0;
    }

    Take take_;
    chunk_buffer current_;
    std::string where_;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
