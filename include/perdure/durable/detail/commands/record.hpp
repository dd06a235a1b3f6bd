// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_COMMANDS_RECORD_HPP
#define PERDURE_DURABLE_DETAIL_COMMANDS_RECORD_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/durable/detail/commands/command_stamp.hpp>
#include <perdure/durable/sessions.hpp>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

// A command in the log, as docs/formats/durable.md defines it.

namespace perdure::detail {

/// A command's idempotency key, with the limits that held when it was given, so that a replay remembers the same keys.
struct command_key {
    std::string_view text{};    ///< Of 1 to command_key_bytes_max bytes; a view. Empty: the command has no key.
    std::uint64_t time = 0;     ///< When it was given, in milliseconds since 1970.
    std::uint64_t kept_for = 0; ///< In milliseconds; see session_options::keys_for.
    std::uint32_t kept_max = 0; ///< See session_options::keys.
    /// Tells its command from others with this key; 0: they are not compared. Its upper half is 0 only then.
    std::uint64_t fingerprint = 0;
    /// The key is remembered even if `apply` throws. For a client's command, which has no `text`:
    /// the clients that it evicts are remembered within these limits.
    bool leaves_tombstones = false;
};

/// A command's record, without its own bytes' meaning.
struct durable_record {
    std::uint16_t version = 1; ///< Of the command's type.
    /// Set if the client may give the command again.
    std::optional<client_command> from{};
    /// Only with `from`: how many clients are remembered once it was applied (session_options::clients); 0: not said, so
    /// as many as the program says that reads it.
    std::uint32_t clients = 0;
    /// Its bytes, as the codec made them; a view.
    std::span<std::byte const> command{};
    std::uint8_t apply = 1; ///< The version of `apply` that it is for; see apply_version_of.
    /// The name of the state that it changes, of at most 255 bytes, if several stand in one log; a view. Empty: the one without a name.
    std::string_view state{};
    command_key key{}; ///< With `from`, it has no text, and counts only if it leaves tombstones.
    /// Only with `from`: all earlier commands of the client threw, so this one counts as its first.
    bool opens_session = false;
};

/// The most bytes of a record before its command, or before its fingerprint, its key, the limits of its tombstones and the name of its state.
inline constexpr std::size_t durable_record_header_max = 24;

/// In a record's first byte; see command_key::leaves_tombstones.
inline constexpr int tombstones_flag = 32;

inline void put_key_limits(span_writer& w, command_key const& key)
{
    w.u64(key.time);
    w.u64(key.kept_for);
    w.u32(key.kept_max);
}
inline void get_key_limits(byte_reader& r, command_key& key)
{
    key.time = r.u64();
    key.kept_for = r.u64();
    key.kept_max = r.u32();
}

/// Replaces `bytes` with the part of a record that precedes its command.
inline void assign_record_header(std::vector<std::byte>& bytes, durable_record const& r)
{
    if (!r.from && r.key.text.empty() && r.state.empty() && r.apply == 1) { // The usual command.
        bytes.resize(4);
        store_little(bytes.data(), std::uint32_t{1} | std::uint32_t{r.version} << 16);
        return;
    }
    bytes.resize(durable_record_header_max + 21 + r.key.text.size() + r.state.size());
    span_writer w(bytes);
    if (!r.key.text.empty()) {
        w.u8(static_cast<std::uint8_t>((r.key.fingerprint == 0 ? 13 : 14) +
                                       (r.key.leaves_tombstones ? tombstones_flag : 0)));
        w.u8(r.apply);
        w.u16(r.version);
        put_key_limits(w, r.key);
        if (r.key.fingerprint != 0)
            w.u64(r.key.fingerprint);
        for (auto const text : {r.key.text, r.state}) {
            w.u8(static_cast<std::uint8_t>(text.size()));
            w.bytes(as_bytes(text));
        }
        return bytes.resize(w.size());
    }
    bool const first = r.apply == 1;
    bool const evicts = r.from && r.clients != 0 && r.key.leaves_tombstones;
    w.u8(static_cast<std::uint8_t>((!r.from ? 1 : r.clients == 0 ? 2 : 3) + (first ? 0 : 3) +
                                   (r.state.empty() ? 0 : 6) + (r.opens_session ? 16 : 0) +
                                   (evicts ? tombstones_flag : 0)));
    w.u8(first ? 0 : r.apply);
    w.u16(r.version);
    if (r.from) {
        w.u64(r.from->client);
        w.u64(r.from->sequence);
        if (r.clients != 0)
            w.u32(r.clients);
        if (evicts)
            put_key_limits(w, r.key);
    }
    if (!r.state.empty()) {
        w.u8(static_cast<std::uint8_t>(r.state.size()));
        w.bytes(as_bytes(r.state));
    }
    bytes.resize(w.size());
}

/// For the record of a `header` that has a key and a fingerprint: the offsets of that, and of its command.
inline constexpr std::size_t fingerprint_offset = 24;
inline std::size_t command_offset(durable_record const& header) noexcept
{
    return fingerprint_offset + 10 + header.key.text.size() + header.state.size();
}

/// The record's bytes.
inline std::vector<std::byte> encode_durable_record(durable_record const& r)
{
    std::vector<std::byte> bytes;
    bytes.reserve(durable_record_header_max + 2 + r.command.size());
    detail::assign_record_header(bytes, r);
    bytes.insert(bytes.end(), r.command.begin(), r.command.end());
    return bytes;
}

/// Nothing if the bytes are none. It skips the time and the seed that a database's record may have.
inline std::optional<durable_record> decode_durable_record(std::span<std::byte const> bytes)
{
    if (detail::stamp_of(bytes))
        bytes = bytes.subspan(detail::command_stamp::size);
    if (bytes.size() < 4)
        return std::nullopt;
    byte_reader r(bytes);
    auto kind = r.u8();
    auto const apply = r.u8();
    durable_record result;
    result.version = r.u16();
    result.key.leaves_tombstones = (kind & detail::tombstones_flag) != 0;
    kind = static_cast<std::uint8_t>(kind & ~detail::tombstones_flag);
    if (kind == 13 || kind == 14) {
        result.apply = apply;
        detail::get_key_limits(r, result.key);
        result.key.fingerprint = kind == 14 ? r.u64() : 0;
        result.key.text = as_text(r.bytes(r.u8()));
        result.state = as_text(r.bytes(r.u8()));
        result.command = r.bytes(r.remaining());
        if (!r.ok() || result.version == 0 || apply == 0 || result.key.text.empty() ||
            (kind == 14 && result.key.fingerprint >> 32 == 0))
            return std::nullopt;
        return result;
    }
    result.opens_session = kind == 3 + 16 || kind == 6 + 16;
    if (result.opens_session)
        kind = static_cast<std::uint8_t>(kind - 16);
    bool const named = kind > 6; // As 1 to 6, of a state with a name.
    if (named)
        kind = static_cast<std::uint8_t>(kind - 6);
    if (result.version == 0 || (kind <= 3 ? apply != 0 : apply < 2))
        return std::nullopt;
    if (kind > 3) { // As 1 to 3, for a later `apply` than the first one.
        result.apply = apply;
        kind = static_cast<std::uint8_t>(kind - 3);
    }
    if (kind < 1 || kind > 3 || (result.key.leaves_tombstones && kind != 3))
        return std::nullopt;
    if (kind != 1) {
        auto const client = r.u64();
        result.from = client_command{client, r.u64()};
        if (kind == 3)
            result.clients = r.u32();
        if (result.key.leaves_tombstones)
            detail::get_key_limits(r, result.key);
        if (!r.ok() || result.from->sequence == 0 || (kind == 3 && result.clients == 0))
            return std::nullopt;
    }
    if (named) {
        result.state = as_text(r.bytes(r.u8()));
        if (!r.ok() || result.state.empty())
            return std::nullopt;
    }
    result.command = r.bytes(r.remaining());
    return result;
}

/// Whether a very late copy of this record would take effect again, because its key or its client's
/// tombstone has expired by then.
inline bool identity_expires(std::span<std::byte const> record)
{
    if (record.empty() || record[0] == std::byte{1}) // The usual command.
        return false;
    auto const r = decode_durable_record(record);
    return r && (r->from ? r->from->sequence == 1 : !r->key.text.empty());
}

/// As decode_durable_record(). It sets only the fields that change from one usual command to the
/// next, because making and copying a whole record would take longer than applying many commands.
class record_decoder {
public:
    /// Null if the bytes are no record. Valid until the next call.
    durable_record const* operator()(std::span<std::byte const> bytes)
    {
        auto const head = bytes.size() < 4 ? 0 : load_little<std::uint32_t>(bytes.data());
        if ((head & 0xffff) != 1 || head >> 16 == 0) {
            other_ = decode_durable_record(bytes);
            return other_ ? &*other_ : nullptr;
        }
        usual_.version = static_cast<std::uint16_t>(head >> 16);
        usual_.command = bytes.subspan(4);
        return &usual_;
    }

private:
    durable_record usual_;
    std::optional<durable_record> other_;
};

} // namespace perdure::detail

#endif
