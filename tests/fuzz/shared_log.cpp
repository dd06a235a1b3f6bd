// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The records of a shared log: whatever the bytes, they are refused, or give streams that can be
// replayed and moved.
//
// Input: records, each after one byte of size and one with the number of positions lost before it.
// The whole input is also read as a member's binding, with a correct checksum.

#include "fuzz/fuzz.hpp"
#include <perdure/replicated/detail/group/shared_log/shared_log_format.hpp>
#include <perdure/replicated/detail/group/shared_log/stream_index.hpp>
#include <perdure/replicated/detail/group/shared_log/stream_records.hpp>

#include <algorithm>
#include <map>
#include <vector>

using namespace perdure;
using namespace perdure::detail;

namespace {

void check_binding(std::span<std::byte const> in)
{
    std::vector<std::byte> file(in.begin(), in.end());
    byte_writer(file).u32(crc32c(file));
    error_code ec;
    auto const binding = decode_log_binding(file, ec);
    if (ec)
        return;
    auto const again = decode_log_binding(encode(binding), ec);
    fuzz::require(!ec && again.log == binding.log && again.stream == binding.stream,
                  "a binding that was written is read");
}

} // namespace

PERDURE_FUZZER(std::uint8_t const* data, std::size_t size)
{
    check_binding(fuzz::bytes(data, size));

    stream_index index(0);
    index.begin_recovery(1, 3);
    std::map<position, stream_batch> log;
    std::map<stream_id, stream_records> streams;
    std::vector<std::byte> encoded;
    position at = 1;
    for (byte_reader in(fuzz::bytes(data, size)); in.remaining() != 0; ++at) {
        auto const length = in.u8();
        at += in.u8();
        auto const record = in.bytes(length);
        error_code ec;
        auto const batch = decode_stream_batch(record, ec);
        if (ec)
            continue;
        encode(batch, {}, encoded);
        fuzz::require(std::ranges::equal(encoded, record), "a record has one encoding");
        index.recover(at, batch, record.size());
        streams[batch.stream].add(batch);
        log[at] = batch;
    }
    index.end_recovery(at);
    fuzz::require(index.check_invariants() == 0, "the index is sound");

    for (auto& [id, records] : streams)
        while (!records.empty())
            records.take_oldest([](position p, std::span<std::byte const>) {
                fuzz::require(p != 0, "each record has a position");
            });

    for (auto const& [from, batch] : log)
        if (auto const copy = index.copy(from, batch)) {
            index.submit(*copy, 1);
            index.on_stored();
        }
    fuzz::require(index.check_invariants() == 0, "the index is sound after the moves");
    fuzz::require(index.first_needed() >= at, "the moves free the whole log");
    return 0;
}
