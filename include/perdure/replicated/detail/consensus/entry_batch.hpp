// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_ENTRY_BATCH_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_ENTRY_BATCH_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/detail/prefetch.hpp>
#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/detail/consensus/entry.hpp>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

namespace perdure::detail {

/// A view of an entry in the form that messages and records share; see encode_entry().
class encoded_entry {
public:
    /// An entry that the disk has lost.
    encoded_entry() = default;
    explicit encoded_entry(std::byte const* header) noexcept : header_(header) {}

    // The offsets follow from log_entry::fields.
    entry_kind kind() const noexcept { return static_cast<entry_kind>(header_[2]); }
    ballot proposed() const noexcept { return {load<std::uint64_t>(3), load<member_id>(11)}; }
    command_source from() const noexcept
    {
        return {.disk = load<std::uint64_t>(15),
                .number = load<std::uint64_t>(27),
                .boot = load<std::uint32_t>(23)};
    }
    /// The command, or the encoded configuration.
    std::span<std::byte const> bytes() const noexcept { return encoded().subspan(entry_overhead); }
    std::byte const* data() const noexcept { return header_; }
    std::span<std::byte const> encoded() const noexcept
    {
        return {header_, entry_overhead + load<std::uint32_t>(2 + entry_fields)};
    }

    void prefetch() const noexcept
    {
        detail::prefetch_for_read(header_);
        detail::prefetch_for_read(header_ + entry_overhead - 1);
    }

    /// @param whole  contains this entry
    log_entry decoded(shared_bytes const& whole) const
    {
        return {proposed(), kind(), from(), whole.part(bytes())};
    }

private:
    static constexpr std::byte lost[entry_overhead]{};

    template <class T>
    T load(std::size_t offset) const noexcept
    {
        return load_little<T>(header_ + offset);
    }

    std::byte const* header_ = lost;
};

/// Consecutive entries, encoded. A leader's connections and its disk copy them from its log as they
/// are, and a follower's log copies them from the message.
struct entry_batch {
    std::vector<shared_bytes> parts; ///< Each has whole entries.
    std::size_t count = 0;
    std::size_t bytes = 0; ///< Of all parts.

    std::vector<log_entry> decoded() const
    {
        std::vector<log_entry> all;
        all.reserve(count);
        for (auto const& part : parts)
            for (auto rest = part.view(); !rest.empty();) {
                encoded_entry const e(rest.data());
                all.push_back(e.decoded(part));
                rest = rest.subspan(e.encoded().size());
            }
        return all;
    }

    /// Checks received bytes. Returns nothing unless they are exactly `count` valid entries with
    /// the fields of this version.
    static std::optional<entry_batch> checked(shared_bytes const& all, std::size_t count)
    {
        auto rest = all.view();
        for (auto left = count; left != 0; --left) {
            if (rest.size() < entry_overhead ||
                load_little<std::uint16_t>(rest.data()) != entry_fields)
                return std::nullopt;
            std::size_t const size = load_little<std::uint32_t>(&rest[2 + entry_fields]);
            if (size > rest.size() - entry_overhead || !is_sent(encoded_entry(rest.data()).kind()))
                return std::nullopt;
            rest = rest.subspan(entry_overhead + size);
        }
        if (!rest.empty())
            return std::nullopt;
        return count == 0 ? entry_batch() : entry_batch{{all}, count, all.size()};
    }
};

template <class T>
std::size_t encoded_size(T const& value, entry_batch const& batch)
{
    return size_of_head(value) + batch.bytes;
}

template <class T>
void encode_with_entries(T const& value, entry_batch const& batch, unchecked_writer out)
{
    encode_head(value, batch.count, out);
    for (auto const& part : batch.parts)
        out.bytes(part.view());
}

/// Appends to `to`. `entries` is a vector of them, or a batch.
template <class T, class Entries>
void append_with_entries(T const& value, Entries const& entries, std::vector<std::byte>& to)
{
    auto const begin = to.size();
    to.resize(begin + encoded_size(value, entries));
    encode_with_entries(value, entries, unchecked_writer{&to[begin]});
}

} // namespace perdure::detail

#endif
