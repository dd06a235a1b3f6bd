// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BENCHMARKS_SUPPORT_SUMMARY_HPP
#define PERDURE_BENCHMARKS_SUPPORT_SUMMARY_HPP

#include <cstdio>
#include <string>
#include <vector>

namespace benchmark {

/// The main ratios and sizes of a run, printed as their own table at the end.
class summary {
public:
    void add(std::string const& what, double measured, char const* unit)
    {
        char text[256];
        std::snprintf(text, sizeof text, "| %s | %.3g %s |\n", what.c_str(), measured, unit);
        rows_.push_back(text);
    }
    void not_run(std::string const& what, char const* why)
    {
        rows_.push_back("| " + what + " | not run: " + why + " |\n");
    }
    void print() const
    {
        if (!rows_.empty())
            std::printf("\n| summary | measured |\n|---|---|\n");
        for (auto const& row : rows_)
            std::printf("%s", row.c_str());
    }

private:
    std::vector<std::string> rows_;
};

} // namespace benchmark

#endif
