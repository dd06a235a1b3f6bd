// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_DATABASES_LEDGER_HPP
#define PERDURE_TESTS_DATABASES_LEDGER_HPP

#include <functional>
#include <string>
#include <vector>

namespace test {

struct ledger_settings {
    std::string database = "sqlite"; ///< Or "rocksdb".
    std::string directory{};
    unsigned self = 1;
    std::vector<std::string> addresses{}; ///< Of members 1, 2 and so on. Empty: a durable state.
    long acknowledged = 0;                ///< The last round that an earlier process has finished.
    bool skips_sync = false; ///< A planted bug: the log is trimmed without the database's sync.
};

/// Opens a state, checks its books, and then executes rounds of commands for ever. It returns only
/// to describe a failure, such as a command that did not take effect exactly once.
std::string run_ledger(ledger_settings const& settings,
                       std::function<void(long round)> const& acknowledge);

} // namespace test

#endif
