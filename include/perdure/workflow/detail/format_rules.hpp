// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_FORMAT_RULES_HPP
#define PERDURE_WORKFLOW_DETAIL_FORMAT_RULES_HPP

#include <cstdint>

namespace perdure::detail {

/// The format of all new commands. Stored states, commands and rounds may have format 1.
inline constexpr std::uint8_t journal_format = 2;

/* All differences between the formats of journals; see docs/formats/workflow.md. Other code asks
 * for a rule, and compares format numbers only to find the newer one.
 *
 * Three things have a format: the state, each command, and each round of a workflow.
 */
struct format_rules {
    /// Commands and snapshots have further fields, such as the fingerprints of types.
    bool has_extensions = false;
    /// A workflow has a random identity, which can make its keys unique. Otherwise its round does.
    bool has_identities = false;
    /// The state knows which epochs are active or dead. Otherwise each journal counts the deaths.
    bool tracks_epochs = false;
    /// The state keeps the ids whose results it forgets. Otherwise ended_ids_journal does.
    bool remembers_ids = false;
    /// The idempotency keys of signals outlive their round.
    bool remembers_signal_keys = false;
    /// A signal goes to the first wait that wants it. Otherwise it goes to the wait of its number.
    bool orders_signals = false;
    /// A cancellation stops the steps, and throws once. Otherwise later waits throw too.
    bool cancels_once = false;
    /// The runner records the start of a wait: see wait_note.
    bool records_waits = false;
};

constexpr format_rules rules_of(std::uint8_t format) noexcept
{
    if (format == 1)
        return {};
    return {.has_extensions = true,
            .has_identities = true,
            .tracks_epochs = true,
            .remembers_ids = true,
            .remembers_signal_keys = true,
            .orders_signals = true,
            .cancels_once = true,
            .records_waits = true};
}

} // namespace perdure::detail

#endif
