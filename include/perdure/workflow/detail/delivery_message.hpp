// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_DELIVERY_MESSAGE_HPP
#define PERDURE_WORKFLOW_DETAIL_DELIVERY_MESSAGE_HPP

#include <perdure/workflow/detail/journal.hpp>

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Whether a signal or a cancellation has reached its coroutine.
enum class delivery : std::uint8_t {
    undecided = 0,
    in_time = 1,
    too_late = 2,
    unknown = 3, ///< This program cannot replay the workflow.
};

/* A question about one entry, from a member that lacks the workflow's function, or an answer.
 * It travels through the log as a step of an impossible epoch, which changes no journal.
 */
struct delivery_message {
    static constexpr std::string_view step_name{"\0delivery", 9};
    static constexpr std::uint64_t epoch = ~std::uint64_t{};

    delivery answer = delivery::undecided; ///< A question has none.
    std::uint64_t seed = 0;                ///< Of the round.
    std::uint32_t place = 0;               ///< See workflow_applied.
    bool is_cancellation = false;
    std::uint32_t sender = 0;
    /// In a question about a workflow that has ended: its journal, which the others have dropped.
    std::vector<workflow_journal> last{};

    void serialize(auto& archive, unsigned)
    {
        archive& answer& seed& place& is_cancellation& sender& last;
        for (auto& journal : last)
            journal.serialize_format_2(archive);
    }
};

/// Encoded messages, each with the id of its workflow.
using delivery_inbox = std::vector<std::pair<std::string, std::vector<std::byte>>>;

} // namespace perdure::detail

#endif
