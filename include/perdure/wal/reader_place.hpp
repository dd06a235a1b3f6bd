// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_READER_PLACE_HPP
#define PERDURE_WAL_READER_PLACE_HPP

#include <perdure/wal/format.hpp>
#include <perdure/wal/position.hpp>

#include <array>
#include <charconv>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace perdure {

/** How far a reader has come (an offset), and in which log and which history of it.
 *
 *  Store it as text with to_string(), or through serialize(). The default is the beginning of any log.
 */
struct reader_place {
    position last = 0;        ///< The last position that was read.
    wal_format::log_id log{}; ///< Zeros: any log.
    /// Identifies the history; see docs/formats/wal.md. Zeros if the position was chosen by hand.
    struct history_mark {
        std::uint64_t segment = 0;  ///< The sequence of the record's segment.
        std::uint64_t salt = 0;     ///< Of that segment.
        position sealed = 0;        ///< The durable position in the seal of the record's group.
        std::uint64_t checksum = 0; ///< 2^32 plus the record's CRC; 0 if it is encrypted.
        friend bool operator==(history_mark const&, history_mark const&) = default;
    };
    history_mark history{}; ///< For perdure alone.

    /// For Boost.Serialization, so that a state or a command can have a place.
    void serialize(auto& archive, unsigned)
    {
        archive& last& log.high& log.low;
        archive& history.segment& history.salt& history.sealed& history.checksum;
    }
    friend bool operator==(reader_place const&, reader_place const&) = default;
};

/// A record that a tailer or a consumer has read.
struct delivered_record {
    position at = 0;                    ///< Its position.
    std::span<std::byte const> bytes{}; ///< A view that ends with the reader's next async_next().
    std::uint64_t written_ms = 0;       ///< From wal_options::unix_time_ms, or 0.
    reader_place place{};               ///< The place after this record.
};

namespace detail {

/// The numbers of a place, in the order of its text and of a consumer's file.
inline std::array<std::uint64_t*, 7> numbers_of(reader_place& p) noexcept
{
    return {&p.last,         &p.log.high,       &p.log.low,         &p.history.segment,
            &p.history.salt, &p.history.sealed, &p.history.checksum};
}

/// Whether a reader can continue after this place.
inline bool is_possible(reader_place const& p) noexcept
{
    return p.last <= position{1} << 62;
}

} // namespace detail

/// Seven numbers with dots between them, at most 146 characters. The first is the position.
inline std::string to_string(reader_place place)
{
    std::string text;
    for (auto const* const number : detail::numbers_of(place))
        text.append(text.empty() ? "" : ".").append(std::to_string(*number));
    return text;
}

/// Reads the text of to_string(). Returns nothing for any other text.
inline std::optional<reader_place> parse_reader_place(std::string_view text)
{
    reader_place place;
    auto rest = text;
    for (auto* const number : detail::numbers_of(place)) {
        std::from_chars(rest.data(), rest.data() + rest.size(), *number);
        rest.remove_prefix(rest.find('.') + 1);
    }
    if (!detail::is_possible(place) || to_string(place) != text)
        return std::nullopt;
    return place;
}

} // namespace perdure

#endif
