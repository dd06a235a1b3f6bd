// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The record of a state's command, and the small files of its directory: any bytes are refused, or
// can be stored again.
//
// Input: a record, the file `wal-lock`, or the file `manifest`, `epochs` or `wal-loss` without its checksum.

#include "fuzz/fuzz.hpp"
#include <perdure/durable/detail/commands/record.hpp>
#include <perdure/durable/detail/commands/result_sums.hpp>
#include <perdure/durable/detail/commands/skip_record.hpp>
#include <perdure/durable/detail/directory/epochs.hpp>
#include <perdure/durable/detail/directory/manifest.hpp>
#include <perdure/wal/detail/read/log_lock.hpp>
#include <perdure/wal/detail/recover/loss_note.hpp>

#include <algorithm>
#include <string>
#include <vector>

namespace {

/// A disk with only a lock file.
struct one_file {
    std::vector<std::byte> content;

    struct file {
        std::span<std::byte> content;
        bool is_open() const { return true; }
        void lock(perdure::error_code&) {}
        void sync(perdure::sync_mode, perdure::error_code&) {}
        std::size_t read_at(std::size_t at, std::span<std::byte> to, perdure::error_code&)
        {
            std::ranges::copy(content.subspan(at, to.size()), to.begin());
            return to.size();
        }
        void write_at(std::size_t at, std::span<std::byte const> from, perdure::error_code&)
        {
            std::ranges::copy(from, content.subspan(at, from.size()).begin());
        }
    };
    file open(std::string const&, perdure::open_mode, perdure::error_code&) { return {content}; }
};

void check_lock_file(std::span<std::byte const> in)
{
    constexpr std::size_t file_bytes = 1024, entry_bytes = 64, checked = entry_bytes - 4;
    one_file disk{{in.begin(), in.end()}};
    disk.content.resize(file_bytes);
    for (auto rest = std::span(disk.content); !rest.empty(); rest = rest.subspan(entry_bytes))
        perdure::store_little(&rest[checked], perdure::crc32c(rest.first(checked)));

    perdure::detail::log_lock<one_file> lock;
    perdure::error_code ec;
    lock.take(disk, "log", ec);
    auto notes = lock.read(ec);
    auto const owner = lock.owner();
    lock.write(notes, ec);
    lock.write_owner(owner, notes.end, ec);
    if (notes.second_token == 0) // No writer stores this entry without a token.
        notes.uses_second = false;
    fuzz::require(lock.read(ec) == notes && lock.owner() == owner, "a lock can be stored again");
}

} // namespace

PERDURE_FUZZER(std::uint8_t const* data, std::size_t size)
{
    auto const in = fuzz::bytes(data, size);
    perdure::detail::record_decoder fast;
    auto const* const same = fast(in);
    auto const record = perdure::detail::decode_durable_record(in);
    fuzz::require(record.has_value() == (same != nullptr), "both decoders accept the same records");
    auto const bare =
        in.subspan(perdure::detail::stamp_of(in) ? perdure::detail::command_stamp::size : 0);
    if (record && same)
        for (auto const& r : {*record, *same})
            fuzz::require(std::ranges::equal(perdure::detail::encode_durable_record(r), bare),
                          "a record has one encoding");
    if (auto const skip = perdure::detail::skip_record_of(in))
        fuzz::require(!record && std::ranges::equal(skip->encode(), in), "a skip is no command");
    if (auto const digest = perdure::detail::digest_in(in)) {
        std::vector again(bare.begin(), bare.end());
        digest->prepend_to(again);
        fuzz::require(std::ranges::equal(again, in), "a digest has one encoding");
    }

    namespace manifest_format = perdure::detail::manifest_format;
    std::vector<std::byte> file(in.begin(), in.end());
    perdure::byte_writer(file).u32(perdure::crc32c(in));
    perdure::error_code ec;
    auto const is_named = [](auto const& command) { return !command.names.back().empty(); };
    if (auto const m = manifest_format::decode(file, ec);
        !ec && std::ranges::all_of(m.commands, is_named))
        fuzz::require(manifest_format::decode(manifest_format::encode(m), ec) == m && !ec,
                      "a manifest can be stored again");

    namespace epochs = perdure::detail::standby_format;
    if (auto const h = epochs::decode_file(file, ec); !ec)
        fuzz::require(epochs::decode_file(epochs::encode_file(h), ec) == h && !ec,
                      "epochs can be stored again");
    namespace loss = perdure::detail::loss_format;
    if (auto const note = loss::decode(file))
        fuzz::require(loss::encode(*note) == file, "a loss note has one encoding");
    if (fuzz::text(data, size).starts_with("PERDLCK"))
        check_lock_file(in);
    return 0;
}
