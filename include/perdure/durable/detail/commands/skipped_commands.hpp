// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_COMMANDS_SKIPPED_COMMANDS_HPP
#define PERDURE_DURABLE_DETAIL_COMMANDS_SKIPPED_COMMANDS_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/durable/detail/directory/manifest.hpp>
#include <perdure/wal/position.hpp>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

namespace perdure::detail {

/* The commands that durable_options::skip_commands means.
 *
 * A position gets another command if the log is cut back or restored, while the option may stay. So
 * the file `skipped` keeps the mark that each position had when the option first named it.
 */
struct skipped_commands {
    static constexpr char const* name = "skipped";

    std::vector<position> positions{}; ///< Those that still have their commands.
    std::vector<std::byte> file{};     ///< The new contents of the file.

    static skipped_commands of(std::span<position const> named, std::optional<manifest> const& m,
                               std::span<std::byte const> stored)
    {
        // The records of a standby's new copy have mark 0, as the replaced ones may have had.
        bool const is_new_copy = m && m->of == manifest::kind::alone && m->history.empty();
        constexpr auto replaced = ~std::uint64_t{0};
        skipped_commands out;
        byte_writer to(out.file);
        for (auto const at : named) {
            std::uint64_t const present = m ? m->mark_at(at) : 0;
            auto meant = present;
            for (byte_reader from(stored); from.remaining() >= 16;)
                if (history_mark const entry{from.u64(), from.u64()}; entry.first == at)
                    meant = is_new_copy ? replaced : entry.id;
            if (meant == present)
                out.positions.push_back(at);
            to.u64(at);
            to.u64(meant);
        }
        return out;
    }
};

} // namespace perdure::detail

#endif
