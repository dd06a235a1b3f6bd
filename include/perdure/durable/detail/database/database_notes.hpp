// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_DATABASE_DATABASE_NOTES_HPP
#define PERDURE_DURABLE_DETAIL_DATABASE_DATABASE_NOTES_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/bytes/hash.hpp>
#include <perdure/error.hpp>
#include <perdure/wal/detail/format/layout.hpp>
#include <perdure/wal/position.hpp>

#include <boost/system/system_error.hpp>

#include <cstddef>
#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace perdure::detail {

/// Identifies a sequence of commands. It is the same in all copies of a state.
struct command_chain {
    position last = 0; ///< Of the last command.
    std::uint64_t hash = 0;

    void add(position at, std::span<std::byte const> record) noexcept
    {
        last = at;
        hash = xxh3_64(record.data(), record.size(), hash + at);
    }
    friend bool operator==(command_chain const&, command_chain const&) = default;
};

/// The note that each transaction replaces: docs/formats/durable.md#databases.
struct database_header {
    static constexpr std::uint64_t key = 0;
    static constexpr std::uint8_t version = 1;

    wal_format::log_id log{};
    command_chain origin{}; ///< Before the first command. Not zero if the database had data then.
    command_chain applied{};
    position erased = 0; ///< The results up to here are gone.

    /// Whether a replay from a snapshot with these commands may lead to this database.
    bool continues(command_chain const& snapshot) const noexcept
    {
        return erased <= snapshot.last && (snapshot.last < applied.last || snapshot == applied);
    }

    std::vector<std::byte> encode() const
    {
        std::vector<std::byte> bytes;
        bytes.reserve(64);
        byte_writer out(bytes);
        out.u8(version);
        for (auto const n :
             {log.high, log.low, origin.last, origin.hash, applied.last, applied.hash, erased})
            out.u64(n);
        return bytes;
    }
    /// @throws boost::system::system_error  unsupported_version, malformed
    static database_header decode(std::string_view bytes)
    {
        byte_reader in(as_bytes(bytes));
        auto const found = in.u8();
        if (found > version)
            throw boost::system::system_error(errc::unsupported_version, "perdure's notes");
        database_header h;
        for (auto* const n : {&h.log.high, &h.log.low, &h.origin.last, &h.origin.hash,
                              &h.applied.last, &h.applied.hash, &h.erased})
            *n = in.u64();
        if (found != version || !in.ok() || in.remaining() != 0)
            throw boost::system::system_error(errc::malformed, "perdure's notes");
        return h;
    }
};

/// A result that sessions or keys may keep. Those of a transaction share a note.
struct noted_result {
    bool is_error = false; ///< Then the bytes come from stored_errors.
    std::string_view bytes{};

    void append_to(std::vector<std::byte>& note, position at) const
    {
        byte_writer out(note);
        out.u64(at);
        out.u8(is_error ? 1 : 0);
        out.sized_text(bytes);
    }
    /// @throws boost::system::system_error  malformed
    static std::map<position, noted_result> decode_all(std::string_view note)
    {
        std::map<position, noted_result> all;
        for (byte_reader in(as_bytes(note)); in.remaining() != 0;) {
            auto& result = all[in.u64()];
            result.is_error = in.u8() != 0;
            result.bytes = in.sized_text(in.remaining());
            if (!in.ok())
                throw boost::system::system_error(errc::malformed, "perdure's notes");
        }
        return all;
    }
};

} // namespace perdure::detail

#endif
