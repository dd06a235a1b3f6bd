// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Reading a snapshot file and decoding its state, whatever the bytes.
//
// Input: one byte of choices, then the file. Bit 0 mends its checksums, bit 1 reads it on a second thread,
// and the others give the size of a batch.

#include "fuzz/fuzz.hpp"
#include "fuzz/mend.hpp"
#include "support/memory_object.hpp"
#include <perdure/snapshot/codec.hpp>
#include <perdure/snapshot/detail/store/partition_source.hpp>
#include <perdure/snapshot/detail/store/reader.hpp>

#include <boost/serialization/map.hpp>
#include <boost/serialization/string.hpp>
#include <boost/serialization/vector.hpp>

#include <map>
#include <string>
#include <vector>

using namespace perdure;
using perdure::detail::read_snapshot;

namespace {

/// Reads the file as a load does. Returns whether it is intact; then `streamed` has its first partition.
bool stream(memory_object& object, std::uint64_t size, unsigned choices, std::vector<std::byte>& streamed)
{
    error_code ec;
    auto const frame = detail::read_frame(object, size, ec);
    detail::no_packs packs;
    detail::chunk_reader chunks(object, frame, {}, packs);
    if (!ec)
        chunks.authenticate(ec);
    for (std::uint32_t p = 0; !ec && p != frame.footer.partitions; ++p) {
        if (frame.first_chunk[p] == frame.chunks.size() && p > 1)
            continue;
        detail::partition_source source(chunks, frame, p);
        if ((choices & 2) != 0)
            source.read_ahead(choices >> 2);
        try {
            while (p == 0 && source.rest() != 0) {
                auto const piece = source.next();
                streamed.insert(streamed.end(), piece.begin(), piece.end());
            }
        } catch (boost::system::system_error const&) {
        }
        ec = source.verify_rest();
    }
    return !ec;
}

} // namespace

PERDURE_FUZZER(std::uint8_t const* data, std::size_t size)
{
    if (size < 1)
        return 0;
    auto const choices = data[0];
    auto const in = fuzz::bytes(data + 1, size - 1);
    std::vector<std::byte> file(in.begin(), in.end());
    if (choices & 1)
        fuzz::mend_snapshot(file);
    memory_object object(file);
    error_code ec;
    auto const content = read_snapshot(object, std::span<compressor const>{}, ec);
    std::vector<std::byte> streamed, first;
    fuzz::require(stream(object, file.size(), choices, streamed) == !ec, "a load finds the same damage");
    if (ec)
        return 0;
    for (auto const piece : content.bytes())
        first.insert(first.end(), piece.begin(), piece.end());
    fuzz::require(streamed == first, "a load gets the same bytes");
    std::uint64_t raw = 0;
    for (std::uint32_t p = 0; p != content.partitions(); ++p)
        for (auto const piece : content.bytes(p))
            raw += piece.size();
    fuzz::require(raw == content.info().raw_size, "the content is as long as its header says");
    fuzz::require(raw <= file.size(), "uncompressed content is no longer than its file");
    detail::translate_decode(
        [&] {
            segmented_source source(content.bytes());
            std::map<std::string, std::vector<std::uint64_t>> state;
            portable_codec{}.decode(source, state);
            memory_sink sink;
            portable_codec{}.encode(state, sink);
        },
        ec);
    return 0;
}
