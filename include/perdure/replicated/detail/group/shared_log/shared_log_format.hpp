// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_SHARED_LOG_SHARED_LOG_FORMAT_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_SHARED_LOG_SHARED_LOG_FORMAT_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/bytes/crc32c.hpp>
#include <perdure/detail/fields.hpp>
#include <perdure/detail/record_source.hpp>
#include <perdure/error.hpp>
#include <perdure/wal/format.hpp>
#include <perdure/wal/position.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

// The bytes of a shared log: docs/formats/shared_log.md.
namespace perdure::detail {

/// Names the records of one member in a shared log. Random, and not 0.
using stream_id = std::uint64_t;

/// wal_options::type of a shared log.
inline constexpr char shared_log_type[] = "perdure shared log";

/// One record of a shared log: the state of a stream, and one append of its member. A batch without
/// records is a *mark*. Decoded text and bytes view the record.
struct stream_batch {
    static constexpr std::uint8_t current_version = 1;

    std::uint8_t version = current_version;
    bool is_removed = false;       ///< The stream ends, and its records are deleted.
    bool has_damaged_tail = false; ///< Its member has yet to learn of a damaged tail.
    stream_id stream = 0;
    position first = 1;      ///< The stream's earlier records are trimmed.
    position next = 1;       ///< The position after the stream's last record.
    position at = 0;         ///< Of the batch's first record in the stream. 0 in a mark.
    position replaces = 0;   ///< In a copy: the position of the original in the shared log.
    std::uint32_t count = 0; ///< Of records.
    std::string_view group{};
    std::span<std::byte const> records{}; ///< Each has 4 bytes of size in front.

    bool is_mark() const noexcept { return count == 0; }
    /// The position after the batch's last record.
    position end() const noexcept { return at + count; }

    static void fields(auto& io, auto& b)
    {
        io(b.version, b.is_removed, b.has_damaged_tail, b.stream, b.first, b.next, b.at, b.replaces,
           b.count, b.group, b.records);
    }
};

/// Replaces `to` with the batch. `more` are its records, unless it has them already.
inline void encode(stream_batch const& batch, std::span<std::span<std::byte const> const> more,
                   std::vector<std::byte>& to)
{
    to.clear();
    byte_writer out(to);
    field_writer<byte_writer>{out}(batch);
    for (auto const record : more)
        out.sized_bytes(record);
}

/// One batch whose records are not encoded yet, as a single record of the shared log.
class batch_source final : public record_source {
public:
    /// @param head  the encoded batch without its records. Both arguments outlive this object.
    batch_source(std::span<std::byte const> head, record_source const& records)
        : head_(head), records_(&records), bytes_(head.size())
    {
        for (std::size_t i = 0; i != records.size(); ++i)
            bytes_ += sizeof(std::uint32_t) + records.bytes_of(i);
    }

    std::size_t size() const override { return 1; }
    std::size_t bytes_of(std::size_t) const override { return bytes_; }
    void encode(std::size_t, record_writer& to) const override
    {
        to.bytes(head_);
        for (std::size_t i = 0; i != records_->size(); ++i) {
            auto const bytes = static_cast<std::uint32_t>(records_->bytes_of(i));
            store_little(to.claim(sizeof bytes), bytes);
            records_->encode(i, to);
        }
    }

private:
    std::span<std::byte const> head_;
    record_source const* records_;
    std::size_t bytes_;
};

/// @par Errors  unsupported_version, malformed.
inline stream_batch decode_stream_batch(std::span<std::byte const> bytes, error_code& ec)
{
    ec = {};
    if (!bytes.empty() && static_cast<std::uint8_t>(bytes[0]) > stream_batch::current_version) {
        ec = errc::unsupported_version;
        return {};
    }
    auto const b = decode_fields<stream_batch>(bytes).value_or(stream_batch());
    byte_reader in(b.records);
    for (std::uint32_t i = 0; i != b.count && in.ok(); ++i)
        in.sized_bytes(in.remaining());
    bool const fits = b.is_mark() ? b.at == 0
                                  : !b.is_removed && b.at != 0 && b.at < b.next &&
                                        b.end() <= b.next && b.end() > b.first;
    if (in.finished() && fits && b.version != 0 && b.stream != 0 && b.first != 0 &&
        b.first <= b.next && b.next < position{1} << 63)
        return b;
    ec = errc::malformed;
    return {};
}

/// The file `log` of a member whose records are in a shared log.
struct log_binding {
    static constexpr std::string_view magic = "PERDUREB";
    static constexpr std::uint16_t major_version = 1;

    wal_format::log_id log{};
    stream_id stream = 0;
};

inline std::vector<std::byte> encode(log_binding const& binding)
{
    auto bytes = encode_fields(as_bytes(log_binding::magic), log_binding::major_version,
                               binding.log.high, binding.log.low, binding.stream);
    byte_writer(bytes).u32(crc32c(bytes));
    return bytes;
}

/// @par Errors  truncated, bad_magic, checksum_mismatch, unsupported_version, malformed.
inline log_binding decode_log_binding(std::span<std::byte const> bytes, error_code& ec)
{
    ec = {};
    byte_reader in(bytes);
    if (bytes.size() < log_binding::magic.size() + 6)
        ec = errc::truncated;
    else if (as_text(in.bytes(log_binding::magic.size())) != log_binding::magic)
        ec = errc::bad_magic;
    else if (byte_reader(bytes.last(4)).u32() != crc32c(bytes.first(bytes.size() - 4)))
        ec = errc::checksum_mismatch;
    else if (in.u16() != log_binding::major_version)
        ec = errc::unsupported_version;
    log_binding binding;
    field_reader{in}(binding.log.high, binding.log.low, binding.stream);
    if (!ec && (in.remaining() < 4 || binding.stream == 0))
        ec = errc::malformed;
    return ec ? log_binding() : binding;
}

} // namespace perdure::detail

#endif
