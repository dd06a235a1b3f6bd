// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// For kills.py: member DATABASE DIRECTORY SELF ACKNOWLEDGED sync|no-sync [ADDRESS...]

#include "ledger.hpp"

#include <iostream>
#include <string>
#include <vector>

int main(int argc, char** argv)
{
    std::vector<std::string> const words(argv, argv + argc);
    test::ledger_settings settings{.database = words.at(1),
                                   .directory = words.at(2),
                                   .self = static_cast<unsigned>(std::stoul(words.at(3))),
                                   .acknowledged = std::stol(words.at(4)),
                                   .skips_sync = words.at(5) == "no-sync"};
    settings.addresses.assign(words.begin() + 6, words.end());
    std::cerr << test::run_ledger(settings, [](long round) { std::cout << round << std::endl; })
              << '\n';
    return 1;
}
