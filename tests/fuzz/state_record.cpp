// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The record of a state's command, and a directory's manifest: any bytes are refused, or can be
// stored again.
//
// Input: a record, or a manifest without its checksum.

#include "fuzz/fuzz.hpp"
#include <perdure/durable/detail/manifest.hpp>
#include <perdure/durable/record.hpp>

#include <algorithm>
#include <vector>

extern "C" int LLVMFuzzerTestOneInput(std::uint8_t const* data, std::size_t size)
{
    auto const in = fuzz::bytes(data, size);
    perdure::detail::record_decoder fast;
    auto const* const same = fast(in);
    auto const record = perdure::decode_durable_record(in);
    fuzz::require(record.has_value() == (same != nullptr), "both decoders accept the same records");
    if (record && same)
        for (auto const& r : {*record, *same})
            fuzz::require(std::ranges::equal(perdure::encode_durable_record(r), in),
                          "a record has one encoding");

    namespace manifest_format = perdure::detail::manifest_format;
    std::vector<std::byte> file(in.begin(), in.end());
    perdure::byte_writer(file).u32(perdure::crc32c(in));
    perdure::error_code ec;
    if (auto const m = manifest_format::decode(file, ec); !ec)
        fuzz::require(manifest_format::decode(manifest_format::encode(m), ec) == m && !ec,
                      "a manifest can be stored again");
    return 0;
}
