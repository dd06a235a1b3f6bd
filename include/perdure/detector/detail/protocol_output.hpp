// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_DETAIL_PROTOCOL_OUTPUT_HPP
#define PERDURE_DETECTOR_DETAIL_PROTOCOL_OUTPUT_HPP

#include <perdure/detector/detail/join_message.hpp>
#include <perdure/detector/detail/observer_message.hpp>
#include <perdure/detector/heartbeat.hpp>

#include <utility>
#include <vector>

namespace perdure::detail {

/// What a detector_protocol asks of its driver.
struct protocol_output {
    struct receiver_change {
        node_address at;
        bool is_added = false;
    };

    std::vector<std::pair<node_address, join_message>> join_messages;
    std::vector<std::pair<node_address, observer_message>> observer_messages;
    /// The learned addresses to which the sender's own schedule must begin or cease to send.
    std::vector<receiver_change> receivers;
    std::vector<heartbeat> heard;     ///< Those in other messages, for the hook `heard`.
    std::vector<node_id> released;    ///< Their heartbeats no longer come here.
    std::vector<node_id> redescribed; ///< Their descriptions have changed.
    bool has_met_twin = false;        ///< Another process has this node's id.
};

} // namespace perdure::detail

#endif
