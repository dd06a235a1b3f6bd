// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "support/seeds.hpp"
#include <perdure/entities/detail/cow_set.hpp>

#include <algorithm>
#include <map>
#include <random>
#include <utility>
#include <vector>

namespace {

using element = std::pair<unsigned, unsigned>;
struct first_of {
    unsigned operator()(element const& e) const { return e.first; }
};
using set = perdure::detail::cow_set<element, first_of>;
using model = std::map<unsigned, unsigned>;

bool are_equal(set const& s, model const& m)
{
    std::vector<element> all;
    s.visit({}, [&all](auto const& e) { return all.push_back(*e), true; });
    return s.size() == m.size() && all == std::vector<element>(m.begin(), m.end());
}

TEST_CASE("cow_set: agrees with a map, and its copies stay as they were")
{
    for (auto const seed : searched_seeds(20)) {
        INFO("replay: PERDURE_SEED=" << seed);
        std::mt19937_64 random(seed);
        auto const below = [&random](unsigned n) { return static_cast<unsigned>(random() % n); };
        set s;
        model m;
        std::vector<std::pair<set, model>> views;
        bool agrees = true;
        for (unsigned step = 0; step != 20'000; ++step) {
            bool const grows = step / 5000 % 2 == 0;
            auto const key = seed % 4 == 0 && grows ? step : below(seed % 4 == 0 ? 20'000 : 4000);
            if (auto const what = below(100); what < (grows ? 80 : 10)) {
                agrees &= s.insert(perdure::detail::cow(element(key, step))) ==
                          m.emplace(key, step).second;
            } else if (what < 90) {
                agrees &= s.erase(key) == (m.erase(key) != 0);
            } else if (what < 99) {
                auto const at = s.lower_bound(key);
                agrees &= s.has_key(at, key) == m.contains(key);
                if (m.contains(key))
                    s.edit(at).second = m[key] = step;
            } else if (below(10) == 0) {
                auto const end = key + below(700);
                s.erase_while(key, [end](element const& e) { return e.first < end; });
                m.erase(m.lower_bound(key), m.lower_bound(end));
            } else if (below(10) == 0) {
                views.emplace_back(s, m);
            }
        }
        CHECK(agrees);
        views.emplace_back(s, m);
        CHECK(
            std::ranges::all_of(views, [](auto const& v) { return are_equal(v.first, v.second); }));
    }
}

} // namespace
