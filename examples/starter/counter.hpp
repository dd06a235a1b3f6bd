// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef STARTER_COUNTER_HPP
#define STARTER_COUNTER_HPP

namespace starter {

/// The command. For several kinds, use a std::variant of such structs.
struct add {
    long amount = 0;

    void serialize(auto& archive, unsigned) { archive& amount; }
};

/// The state. Replace it with yours.
struct counter {
    long value = 0;

    /// Must be deterministic, because a restart and the other members repeat it.
    long apply(add const& command) { return value += command.amount; }

    /// Must name every member, because a snapshot holds nothing else.
    void serialize(auto& archive, unsigned) { archive& value; }

    bool operator==(counter const&) const = default;
};

} // namespace starter

#endif
