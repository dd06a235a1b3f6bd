// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_FUZZ_STANDARD_VALUES_HPP
#define PERDURE_TESTS_FUZZ_STANDARD_VALUES_HPP

#include <chrono>
#include <deque>
#include <expected>
#include <filesystem>
#include <flat_map>
#include <flat_set>
#include <memory>
#include <optional>
#include <queue>
#include <string>
#include <valarray>

namespace fuzz {

/// The types of built_in_types.hpp, for the archive's fuzzer. The initial values are its seed.
struct standard_values {
    std::flat_map<char, std::expected<short, std::string>> results{{'a', 1},
                                                                   {'b', std::unexpected("no")}};
    std::flat_multiset<short> sizes{1, 2, 2};
    std::priority_queue<short> heap{std::less<short>(), {1, 2, 3}};
    std::queue<std::shared_ptr<std::string>> texts{std::deque{std::make_shared<std::string>("a")}};
    std::valarray<short> numbers{1, 2};
    std::filesystem::path file = "a/b";
    std::chrono::year_month_weekday date{};
    std::optional<std::chrono::month_day_last> end{std::chrono::May};
    std::chrono::hh_mm_ss<std::chrono::duration<long long, std::ratio<1, 3>>> time;

    void serialize(auto& archive, unsigned)
    {
        archive& results& sizes& heap& texts& numbers& file& date& end& time;
    }
};

} // namespace fuzz

#endif
