// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_ENTRY_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_ENTRY_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/detail/fields.hpp>
#include <perdure/detail/invariant.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/ballot.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <memory>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

struct shared_bytes_access;

/// Immutable bytes with shared ownership.
/// @par Thread safety  As std::shared_ptr's.
class shared_bytes {
public:
    shared_bytes() = default;
    /// Takes ownership of a buffer.
    explicit shared_bytes(std::vector<std::byte> bytes)
    {
        auto const owner = std::make_shared<std::vector<std::byte> const>(std::move(bytes));
        data_ = {owner, owner->data()};
        size_ = owner->size();
    }
    /// A copy, in one allocation.
    static shared_bytes copy(std::span<std::byte const> bytes)
    {
        shared_bytes made;
        if (!bytes.empty()) {
            auto owner = std::make_shared_for_overwrite<std::byte[]>(bytes.size());
            auto* const data = owner.get();
            std::copy(bytes.begin(), bytes.end(), data);
            made.data_ = {std::move(owner), data};
            made.size_ = bytes.size();
        }
        return made;
    }
    /// A part of these bytes, which keeps all of them alive. Precondition: it lies inside.
    shared_bytes part(std::span<std::byte const> inside) const
    {
        return {{data_, inside.data()}, inside.size()};
    }

    /// The bytes; valid while any copy holds them.
    std::span<std::byte const> view() const noexcept { return {data_.get(), size_}; }
    std::size_t size() const noexcept { return size_; }

private:
    friend detail::shared_bytes_access;

    shared_bytes(std::shared_ptr<std::byte const>&& data, std::size_t size) noexcept
        : data_(std::move(data)), size_(size)
    {
    }

    std::shared_ptr<std::byte const> data_;
    std::size_t size_ = 0;
};

/// The kind of a log_entry.
enum class entry_kind : std::uint8_t {
    lost = 0, ///< The disk has lost this entry. This kind is neither stored nor sent.
    command = 1,
    configuration = 2, ///< The group's members from the next entry on.
};

/// The origin and sequence number of a command, so that a command that is sent twice takes effect
/// once.
struct command_source {
    std::uint64_t disk = 0;   ///< The disk of the submitting member; see configured_member.
    std::uint64_t number = 0; ///< Counts from 1 after each start of the member's process.
    std::uint32_t boot = 0;   ///< Counts the starts of that process, from 1.

    friend bool operator==(command_source const&, command_source const&) = default;
};

/** One entry of a replicated log.
 *
 *  Two entries with the same index and ballot are equal, and so are all entries before them. A
 *  ballot belongs to one leader, which proposes one entry for each index.
 */
struct log_entry {
    ballot proposed{}; ///< The ballot at which it was first proposed (Raft: its term).
    /// A command or a configuration.
    entry_kind kind = entry_kind::command;
    /// The origin, if it is a command.
    command_source from{};
    /// The command, or the encoded configuration.
    shared_bytes bytes{};

    /// Lists the stored and sent fields in order; see detail/fields.hpp.
    static void fields(auto& io, auto& e)
    {
        io(e.kind, e.proposed, e.from.disk, e.from.boot, e.from.number);
    }
};

struct shared_bytes_access {
    static shared_bytes own(std::shared_ptr<std::byte const>&& data, std::size_t size) noexcept
    {
        return {std::move(data), size};
    }
    /// Bytes that neither the result nor its parts keep alive. Give them only to a replicated_log,
    /// which copies the entries that it keeps.
    static shared_bytes borrow(std::span<std::byte const> bytes) noexcept
    {
        return {{std::shared_ptr<void>(), bytes.data()}, bytes.size()};
    }
};

// The size of an entry's fields, and that of a whole entry without its bytes.
inline constexpr std::uint16_t entry_fields = 33;
inline constexpr std::size_t entry_overhead = 2 + entry_fields + 4;

// Writes into a buffer that is known to have room. Without checks of the size, the compiler merges
// the writes.
struct unchecked_writer {
    std::byte* next;

    void bytes(std::span<std::byte const> v)
    {
        if (!v.empty())
            std::memcpy(next, v.data(), v.size());
        next += v.size();
    }
};

struct counting_writer {
    std::size_t size = 0;

    void bytes(std::span<std::byte const> v) { size += v.size(); }
};

template <class T>
[[gnu::flatten]] std::uint16_t size_of_fields(T const& value)
{
    counting_writer counter;
    field_writer<counting_writer>{counter}(value);
    return static_cast<std::uint16_t>(counter.size);
}

/* Messages and records are a struct and its entries:
 *
 *     1 major version (1), 1 minor version (0), the struct's fields (detail/fields.hpp),
 *     4 number of entries, and of each: its fields, 4 size of its bytes, and the bytes
 */
template <class T>
[[gnu::flatten]] void encode_head(T const& value, std::size_t entries, unchecked_writer& out)
{
    field_writer<unchecked_writer>{out}(std::uint8_t{1}, std::uint8_t{0}, size_of_fields(value),
                                        value, static_cast<std::uint32_t>(entries));
}

template <class T>
std::size_t size_of_head(T const& value)
{
    return std::size_t{2} + 2 + size_of_fields(value) + 4;
}

[[gnu::flatten]] inline void encode_entry(log_entry const& e, unchecked_writer& out)
{
    field_writer<unchecked_writer>{out}(entry_fields, e, static_cast<std::uint32_t>(e.bytes.size()),
                                        e.bytes.view());
}

template <class T>
void encode_with_entries(T const& value, std::vector<log_entry> const& entries,
                         unchecked_writer out)
{
    encode_head(value, entries.size(), out);
    for (auto const& e : entries)
        encode_entry(e, out);
}

template <class T>
std::size_t encoded_size(T const& value, std::vector<log_entry> const& entries)
{
    auto size = size_of_head(value);
    for (auto const& e : entries)
        size += entry_overhead + e.bytes.size();
    return size;
}

/// Whether messages and records may have entries of this kind.
constexpr bool is_sent(entry_kind kind) noexcept
{
    return kind == entry_kind::command || kind == entry_kind::configuration;
}

/// Returns false if the entry is malformed. Fields that a newer version has added are skipped.
[[gnu::flatten]] inline bool decode_entry(byte_reader& in, shared_bytes const& whole, log_entry& e)
{
    auto const fields = in.bytes(in.u16());
    if (fields.size() < entry_fields)
        return false;
    byte_reader known(fields.first(entry_fields)); // The compiler drops the checks of this one.
    field_reader{known}(e);
    e.bytes = whole.part(in.sized_bytes(in.remaining()));
    return is_sent(e.kind);
}

/// Reads up to the entries, and sets `count` to their number.
/// @param ec  success, unsupported_version or malformed.
template <class T>
T decode_head(byte_reader& in, std::size_t& count, error_code& ec)
{
    auto const major = in.u8();
    in.u8();
    ec = in.ok() && major != 1 ? errc::unsupported_version : errc::malformed;
    auto value = get_fields<T>(in);
    count = in.u32();
    if (in.ok() && major == 1 && count <= in.remaining() / entry_overhead)
        ec = {};
    return value;
}

/// The entries' bytes are parts of `whole`. @param ec  success, unsupported_version or malformed.
template <class T>
T decode_with_entries(shared_bytes const& whole, error_code& ec)
{
    byte_reader in(whole.view());
    std::size_t count = 0;
    auto value = decode_head<T>(in, count, ec);
    if (ec)
        return {};
    ec = errc::malformed;
    value.entries.resize(count);
    for (auto& e : value.entries)
        if (!decode_entry(in, whole, e))
            return {};
    if (!in.finished())
        return {};
    ec = {};
    return value;
}

} // namespace perdure::detail

#endif
