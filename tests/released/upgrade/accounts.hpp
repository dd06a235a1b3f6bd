// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_RELEASED_UPGRADE_ACCOUNTS_HPP
#define PERDURE_TESTS_RELEASED_UPGRADE_ACCOUNTS_HPP

#include <cstdint>
#include <variant>
#include <vector>

/// The state in tests/data/released. Its directories store the names of these types.
namespace upgrade {

struct deposit {
    std::uint64_t cents = 0;
    void serialize(auto& archive, unsigned) { archive& cents; }
};
struct withdrawal {
    std::uint64_t cents = 0;
    void serialize(auto& archive, unsigned) { archive& cents; }
};
using older_command = std::variant<deposit>;
using command = std::variant<deposit, withdrawal>;

/// Command number n deposits n cents.
struct account {
    std::vector<std::uint64_t> deposits;

    template <class... Alternatives>
    void apply(std::variant<Alternatives...> const& c)
    {
        deposits.push_back(std::get<deposit>(c).cents);
    }
    void serialize(auto& archive, unsigned) { archive& deposits; }
};

} // namespace upgrade

#endif
