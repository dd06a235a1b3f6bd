// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Times each documented call of the five components, on a small and a large input, beside its floor.
//
//   benchmark_calls [--smoke] [detector] [snapshot] [wal] [ring] [availability]
//
// Its files go into a temporary folder of the working directory.

#include "calls/table.hpp"

#include <algorithm>
#include <cstdio>
#include <exception>
#include <string_view>
#include <utility>
#include <vector>

int main(int argc, char** argv)
try {
    std::vector<std::pair<std::string_view, void (*)(calls::table&)>> const components{
        {"detector", calls::time_detector},
        {"snapshot", calls::time_snapshot},
        {"wal", calls::time_wal},
        {"ring", calls::time_ring},
        {"availability", calls::time_availability}};
    std::vector<std::string_view> chosen(argv + 1, argv + argc);
    std::erase(chosen, "--smoke");
    for (auto const name : chosen)
        if (std::ranges::none_of(components, [&](auto const& c) { return c.first == name; })) {
            std::fprintf(stderr, "There is no component '%s'.\n", name.data());
            return 2;
        }

    std::puts("Each documented call of the five components stands beside its *floor*: bare code "
              "for the work that the call cannot avoid.\n"
              "Times are medians of up to 9 turns, with warm caches and default options. Other "
              "codecs, object stores and observers have no rows.\n"
              "A call can beat its floor if it overlaps, defers or skips some of that work. A "
              "floor of a few nanoseconds gives even a cheap\n"
              "call a large ratio, so read the times too. The last table has [the worst "
              "ratios](#the-worst-ratios).");
    calls::table table(benchmark::settings::from(argc, argv).smoke);
    for (auto const& [name, time] : components)
        if (chosen.empty() || std::ranges::count(chosen, name) != 0)
            time(table);
    table.print_worst(10);
} catch (std::exception const& e) {
    std::fprintf(stderr, "%s\n", e.what());
    return 1;
}
