// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A part of a backup, whose checksum is made right: whatever the bytes, they are refused, or are records that can be merged and read again.
//
// Input: a part, a manifest, a journal's head or the catalogue of an object store, without its checksum.

#include "fuzz/fuzz.hpp"
#include <perdure/backup/detail/backup_manifest.hpp>
#include <perdure/backup/detail/backup_part.hpp>
#include <perdure/backup/detail/lease_watch.hpp>
#include <perdure/sharded/detail/backup_journal_head.hpp>
#include <perdure/snapshot/detail/objects/object_catalogue.hpp>

#include <vector>

using namespace perdure;
namespace backup_format = perdure::detail::backup_format;
using perdure::detail::decode_object_catalogue;
using perdure::detail::encode_object_catalogue;

namespace {

struct found {
    std::vector<std::vector<std::byte>> records;
    position last = 0;
    friend bool operator==(found const&, found const&) = default;
};

found records_of(std::span<std::byte const> part, error_code& ec)
{
    found all;
    backup_format::read(
        part,
        [&](position at, std::uint64_t, std::span<std::byte const> record) {
            all.records.emplace_back(record.begin(), record.end());
            all.last = at;
        },
        ec);
    return all;
}

} // namespace

PERDURE_FUZZER(std::uint8_t const* data, std::size_t size)
{
    auto const in = fuzz::bytes(data, size);
    std::vector<std::byte> part(in.begin(), in.end());
    byte_writer(part).u32(crc32c(part));
    error_code ec;
    if (auto const m = detail::backup_manifest::decode(part, ec); !ec) {
        auto const again = detail::backup_manifest::decode(m.encode(), ec);
        fuzz::require(!ec && again.facts == m.facts && again.has_journal == m.has_journal &&
                          again.state.type == m.state.type,
                      "a manifest can be stored again");
    }
    if (auto const w = detail::journal_head::decode(part, ec); !ec)
        fuzz::require(detail::journal_head::decode(w.encode(), ec) == w && !ec,
                      "a journal's head can be stored again");
    if (auto const c = decode_object_catalogue(part, ec); !ec)
        fuzz::require(decode_object_catalogue(encode_object_catalogue(c), ec) == c && !ec,
                      "a catalogue can be stored again");
    if (auto watch = detail::lease_watch::decode(as_text(in))) {
        watch->on_look(7, 3, {}, 1000);
        fuzz::require(detail::lease_watch::decode(watch->encode()).has_value(),
                      "a watch can be stored again");
    }
    auto const once = records_of(part, ec);
    backup_format::is_undated(part, once.last);
    if (ec) {
        fuzz::require(once.records.empty(), "what is refused gives no records");
        return 0;
    }
    auto const merged = backup_format::merged({part}, ec);
    fuzz::require(!ec, "a part can be merged");
    fuzz::require(records_of(merged, ec) == once && !ec, "and has the same records");
    return 0;
}
