// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_RELEASED_DATA_LEDGER_HPP
#define PERDURE_TESTS_RELEASED_DATA_LEDGER_HPP

#include <cstdint>
#include <map>
#include <string>
#include <tuple>

// Several programs use these states, so that their templates are compiled once.

struct booking {
    std::string account;
    std::uint64_t cents = 0;
    void serialize(auto& archive, unsigned) { archive& account& cents; }
};

/// A command returns the new balance.
struct ledger {
    std::map<std::string, std::uint64_t> accounts;

    std::uint64_t apply(booking const& b) { return accounts[b.account] += b.cents; }
    std::uint64_t balance(std::string const& account) const
    {
        return accounts.contains(account) ? accounts.at(account) : 0;
    }
    std::uint64_t state_digest() const
    {
        std::uint64_t digest = 1;
        for (auto const& [account, cents] : accounts)
            digest = digest * 31 + cents;
        return digest;
    }
    void serialize(auto& archive, unsigned) { archive& accounts; }

    static constexpr bool exactly_once = true;
    static constexpr std::tuple queries{&ledger::balance};
};

/// The next version of the program books every amount twice.
struct doubling_ledger : ledger {
    static constexpr int apply_version = 2;
    std::uint64_t apply(booking const& b, std::uint8_t version = apply_version)
    {
        return accounts[b.account] += b.cents * version;
    }
};

#endif
