// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Records of shapes and the file `shapes`: any bytes are ignored or can be stored again, and no
// record changes what an archive loads.
//
// Input: a record, or the file without its checksum.

#include "fuzz/fuzz.hpp"
#include <perdure/durable/detail/commands/command_shapes.hpp>
#include <perdure/snapshot/codec.hpp>

#include <string>
#include <vector>

namespace {

struct item {
    long count = 0;
    std::vector<double> prices;
    void serialize(auto& archive, unsigned)
    {
        archive& BOOST_SERIALIZATION_NVP(count) & BOOST_SERIALIZATION_NVP(prices);
    }
    bool operator==(item const&) const = default;
};

void check_record(std::span<std::byte const> record)
{
    auto const shapes = perdure::detail::decode_shapes(record);
    std::vector<std::byte> again;
    for (auto const& object : shapes)
        perdure::detail::encode_shape(again, object);
    fuzz::require(perdure::detail::decode_shapes(again) == shapes, "a record can be stored again");

    item const saved{7, {0, 1.5}};
    perdure::memory_sink sink;
    perdure::portable_codec().encode(saved, sink);
    perdure::memory_source source(sink.bytes());
    perdure::detail::shape_watch watch(record);
    shape_watch_of(source) = &watch;
    item loaded;
    perdure::portable_codec().decode(source, loaded);
    fuzz::require(loaded == saved, "a record changes no value");
    fuzz::require(watch.changes().size() <= (shapes.empty() ? 0U : 1U), "a class changes once");
}

} // namespace

PERDURE_FUZZER(std::uint8_t const* data, std::size_t size)
{
    auto const in = fuzz::bytes(data, size);
    check_record(in);

    std::vector<std::byte> file(in.begin(), in.end());
    perdure::byte_writer(file).u32(perdure::crc32c(in));
    perdure::detail::command_shapes samples;
    samples.load(in, false);
    samples.load(file, false);
    auto const stored = samples.take_file();
    samples.load(stored, false);
    fuzz::require(samples.take_file() == stored, "the file can be stored again");
    return 0;
}
