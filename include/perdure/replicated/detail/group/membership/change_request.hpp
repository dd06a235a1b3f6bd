// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_MEMBERSHIP_CHANGE_REQUEST_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_MEMBERSHIP_CHANGE_REQUEST_HPP

#include <perdure/replicated/configuration.hpp>

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>

namespace perdure::detail {

/// An operator's request to change the configuration or the leader. A repeated one has no further
/// effect.
struct change_request {
    enum class kind : std::uint8_t { add = 1, remove = 2, hand_over = 3 };
    kind what = kind::add;
    member_id who = 0;
    member_role role = member_role::voter; ///< For `add`.
    std::string address{};                 ///< For `add`.
    /// The index of the only configuration that it may change; 0: any.
    log_index based_on = 0;
    /// Replaces replicated_options::patience. It is not sent to other members.
    std::optional<std::chrono::nanoseconds> patience{};

    /// A probe removes nobody, so it commits the same configuration again. That is the only entry
    /// without effect.
    static change_request probe() { return {.what = kind::remove}; }
    bool is_probe() const noexcept { return what == kind::remove && who == 0; }
};

/// A probe removes this member, because messages cannot name member 0.
inline member_id unused_id(configuration const& members)
{
    auto id = ~member_id{0};
    while (members.find(id))
        --id;
    return id;
}

} // namespace perdure::detail

#endif
