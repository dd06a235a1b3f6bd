// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_STORE_READER_HPP
#define PERDURE_SNAPSHOT_DETAIL_STORE_READER_HPP

#include <perdure/bytes/hash.hpp>
#include <perdure/snapshot/archive_io.hpp>
#include <perdure/snapshot/compression.hpp>
#include <perdure/snapshot/detail/store/chunk_cipher.hpp>
#include <perdure/snapshot/detail/store/content.hpp>
#include <perdure/snapshot/detail/store/layout.hpp>
#include <perdure/snapshot/detail/store/writer.hpp>
#include <perdure/snapshot/report.hpp>

#include <boost/assert.hpp>
#include <boost/system/system_error.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <new>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Whether the device could not return the bytes, as with a bad sector.
inline bool is_read_error(error_code const& ec) noexcept
{
    return ec == boost::system::errc::io_error;
}

template <class Object>
void read_exactly(Object& object, std::uint64_t offset, std::span<std::byte> bytes, error_code& ec)
{
    std::size_t const n = object.read_at(offset, bytes, ec);
    if (!ec && n != bytes.size())
        ec = errc::truncated;
}

// What stands around the chunks of a snapshot, verified.
struct snapshot_frame {
    snapshot_header header;
    snapshot_format::footer footer;
    std::vector<snapshot_chunk> chunks;
    // If it is encrypted: header and index, which are not authenticated yet, and their tag.
    std::vector<std::byte> outline{};
    chunk_cipher::tag tag{};
    std::uint64_t size = 0; // of the file
    // The number of each partition's first chunk, and of each chunk's successor; chunks.size() ends them.
    std::vector<std::uint32_t> first_chunk{}, next_chunk{};
    std::vector<std::byte> shapes{}; // as stored
};

/// Reads header, index and footer, and no chunk.
template <class Object>
snapshot_frame read_frame(Object& object, std::uint64_t size, error_code& ec)
{
    namespace format = snapshot_format;
    snapshot_frame result;
    result.size = size;
    std::vector<std::byte> header(
        static_cast<std::size_t>(std::min<std::uint64_t>(size, format::header_size_max)));
    read_exactly(object, 0, header, ec);
    if (ec)
        return {};
    std::size_t header_size = 0;
    result.header = format::decode_header(header, header_size, ec);
    if (!ec && size < header_size + format::footer_size)
        ec = errc::truncated;
    if (ec)
        return {};
    header.resize(header_size);
    auto const shapes = shapes_in(header);
    result.shapes.assign(shapes.begin(), shapes.end());

    std::array<std::byte, format::footer_size> footer_bytes;
    read_exactly(object, size - footer_bytes.size(), footer_bytes, ec);
    if (ec)
        return {};
    auto const flags = result.header.flags;
    result.footer = format::decode_footer(footer_bytes, size, ec, flags);
    if (!ec && result.footer.id != result.header.id)
        ec = errc::malformed;
    if (!ec && !std::in_range<std::ptrdiff_t>(size - result.footer.index_offset))
        ec = make_error_code(boost::system::errc::not_enough_memory); // Only with 32 bits.
    if (ec)
        return {};
    auto const entries = result.footer.chunk_count * format::entry_size(flags);
    std::vector<std::byte> index(entries + format::index_tag_size(flags));
    read_exactly(object, result.footer.index_offset, index, ec);
    if (!ec)
        result.chunks = format::decode_index(header, index, result.footer, ec, flags);
    if (!ec && format::is_encrypted(flags)) {
        result.outline = chunk_cipher::outline(header, std::span(index).first(entries),
                                               result.footer.partitions);
        std::copy_n(index.data() + entries, result.tag.size(), result.tag.begin());
    }
    if (ec)
        return result;
    auto number = static_cast<std::uint32_t>(result.chunks.size());
    result.first_chunk = std::vector<std::uint32_t>(result.footer.partitions, number);
    result.next_chunk = std::vector<std::uint32_t>(number, number);
    while (number-- != 0)
        result.next_chunk[number] =
            std::exchange(result.first_chunk[result.chunks[number].partition], number);
    return result;
}

// For snapshots that stand alone.
struct no_packs {
    struct object {
        std::size_t read_at(std::uint64_t, std::span<std::byte>, error_code& ec) const
        {
            ec = errc::unsupported_version;
            return 0;
        }
    };
    object* operator()(std::uint64_t, error_code& ec) const
    {
        ec = errc::unsupported_version;
        return nullptr;
    }
};

/* Reads the chunks of a snapshot, in any order, and believes none before it was verified.
 *
 * `find(id, ec)` gives the pack with that id.
 */
template <class Object, class Find>
class chunk_reader {
public:
    // All of them outlive it.
    chunk_reader(Object& object, snapshot_frame const& frame, std::span<compressor const> known,
                 Find& find, snapshot_keys const* keys = nullptr)
        : object_(&object), frame_(&frame), known_(known), find_(&find), keys_(keys)
    {
    }

    // Checks the key of an encrypted snapshot, and authenticates its header and index.
    void authenticate(error_code& ec)
    {
        ec = {};
        if (is_authenticated_)
            return;
        cipher_ = chunk_cipher(frame_->header, keys_, ec);
        if (!ec && cipher_.encrypts())
            cipher_.check_index(frame_->outline, frame_->tag, ec);
        is_authenticated_ = !ec;
    }

    // The record of a shape_watch for the first partition. Empty if there is none.
    std::vector<std::byte> shapes(error_code& ec)
    {
        authenticate(ec);
        auto record = ec ? std::vector<std::byte>() : frame_->shapes;
        if (cipher_.encrypts())
            cipher_.open_shapes(record);
        return record;
    }

    // Reads all chunks, with memory for one.
    void verify(error_code& ec)
    {
        authenticate(ec);
        std::vector<std::byte> raw;
        for (std::uint32_t i = 0; !ec && i != frame_->chunks.size(); ++i) {
            raw.resize(frame_->chunks[i].raw_size);
            read(i, raw, ec);
        }
    }

    bool lacks_keys() const noexcept
    {
        return keys_ == nullptr && snapshot_format::is_encrypted(frame_->header.flags);
    }
    // Ends with errc::wrong_key if all checksums are right.
    void verify_without_keys(error_code& ec)
    {
        for (std::uint32_t i = 0; !ec && i != frame_->chunks.size(); ++i) {
            stored_.resize(frame_->chunks[i].stored_size);
            read_stored(i, stored_, ec);
        }
        if (!ec)
            authenticate(ec);
    }

    // Fills `raw`, which has the chunk's raw size.
    void read(std::uint32_t number, std::span<std::byte> raw, error_code& ec)
    {
        BOOST_ASSERT(number < frame_->chunks.size());
        BOOST_ASSERT(raw.size() == frame_->chunks[number].raw_size);
        snapshot_chunk const& c = frame_->chunks[number];
        compressor const* how = nullptr;
        if (c.compression != chunk_compression::none) {
            auto const found = std::find_if(known_.begin(), known_.end(), [&](compressor const& k) {
                return k.kind == c.compression;
            });
            if (found == known_.end()) {
                ec = errc::unsupported_version;
                return;
            }
            how = &*found;
        }
        authenticate(ec);
        if (ec)
            return;
        bool const direct = how == nullptr && !cipher_.encrypts();
        if (!direct)
            stored_.resize(c.stored_size);
        read_stored(number, direct ? raw : std::span<std::byte>(stored_), ec);
        std::span<std::byte const> stored = stored_;
        if (!ec && cipher_.encrypts())
            stored = cipher_.open(c, stored_, ec);
        if (ec)
            return;
        if (!direct && how == nullptr)
            std::copy(stored.begin(), stored.end(), raw.begin());
        try {
            if (how != nullptr && !how->decompress(stored, raw))
                ec = errc::malformed;
        } catch (std::bad_alloc const&) {
            ec = make_error_code(boost::system::errc::not_enough_memory);
        }
        if (!ec && cipher_.name(raw, ec) != c.raw_hash && !ec)
            ec = errc::checksum_mismatch;
    }

    // Fills `stored`, which has the chunk's stored size. That needs no compressor and no key.
    void read_stored(std::uint32_t number, std::span<std::byte> stored, error_code& ec)
    {
        BOOST_ASSERT(number < frame_->chunks.size());
        namespace format = snapshot_format;
        snapshot_chunk const& c = frame_->chunks[number];
        auto* const pack = c.pack != 0 ? (*find_)(c.pack, ec) : nullptr;
        if (ec)
            return;
        BOOST_ASSERT(c.pack == 0 || pack != nullptr);
        auto const read = [&](std::uint64_t offset, std::span<std::byte> out) {
            if (c.pack == 0)
                read_exactly(*object_, offset, out, ec);
            else
                read_exactly(*pack, offset, out, ec);
        };
        std::array<std::byte, format::frame_size> front;
        read(c.offset, front);
        if (!ec && c.pack == 0)
            format::check_frame(front, c, number, frame_->header.id, ec);
        else if (!ec)
            format::check_shared_frame(front, c, ec);
        if (!ec)
            read(c.offset + format::frame_size, stored);
        if (!ec && crc32c(stored) != c.stored_crc)
            ec = errc::checksum_mismatch;
    }

private:
    Object* object_;
    snapshot_frame const* frame_;
    std::span<compressor const> known_;
    Find* find_;
    snapshot_keys const* keys_;
    chunk_cipher cipher_;
    bool is_authenticated_ = false;
    std::vector<std::byte> stored_;
};

/** Reads a whole snapshot and believes none of it before it is verified.
 *
 *  Memory stays below the size of the file plus the raw size that verified chunks state plus 16 MiB; no length
 *  is used before its checksum was compared. `known` are the ways to decompress; an uncompressed chunk needs none.
 *
 *  Object is what a back end's `find` returns, or anything with its `size` and `read_at`. `find(id, ec)`
 *  gives a pointer to the pack with that id, for snapshots that share chunks.
 *
 *  @par Errors  condition::corruption: the bytes are not what was written. errc::unsupported_version: written by a
 *               newer library, or compressed in a way that is not in `known`. errc::wrong_key: it is encrypted, and
 *               `keys` lacks its key. If `keys` is null, all its checksums were verified, and the result has its header and
 *               info. Else: what reading reported.
 */
template <class Object, class Find>
snapshot_content read_snapshot(Object& object, std::span<compressor const> known, Find&& find,
                               snapshot_keys const* keys, error_code& ec)
{
    snapshot_content content;
    std::uint64_t const size = object.size(ec);
    if (ec)
        return {};
    auto const frame = detail::read_frame(object, size, ec);
    if (ec)
        return {};
    content.header_ = frame.header;
    content.info_ = describe(content.header_, frame.footer, size);
    detail::chunk_reader chunks(object, frame, known, find, keys);
    if (chunks.lacks_keys()) {
        chunks.verify_without_keys(ec);
        if (ec != errc::wrong_key)
            return {};
        return content;
    }
    content.shapes_ = chunks.shapes(ec);
    if (ec)
        return {};
    content.views_.resize(frame.footer.partitions);
    std::uint64_t rest = frame.footer.raw_total;
    for (std::uint32_t i = 0; i != frame.chunks.size(); ++i) {
        auto const& c = frame.chunks[i];
        auto const raw = content.memory_.take(c.raw_size, rest);
        rest -= c.raw_size;
        chunks.read(i, raw, ec);
        if (ec)
            return {};
        content.views_[c.partition].push_back(raw);
    }
    return content;
}

/// The same without keys.
template <class Object, class Find>
snapshot_content read_snapshot(Object& object, std::span<compressor const> known, Find&& find,
                               error_code& ec)
{
    return read_snapshot(object, known, find, nullptr, ec);
}

/// The same for a snapshot that stands alone; one that shares chunks is refused with errc::unsupported_version.
template <class Object>
snapshot_content read_snapshot(Object& object, std::span<compressor const> known, error_code& ec)
{
    return read_snapshot(object, known, detail::no_packs{}, ec);
}

} // namespace perdure::detail

#endif
