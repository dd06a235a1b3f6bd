// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include <perdure/detail/flat_id_map.hpp>
#include <perdure/detail/id_map.hpp>

#include <cstdint>
#include <iterator>
#include <map>
#include <memory>
#include <random>
#include <stdexcept>
#include <string>
#include <utility>

namespace {

using names_by_id = perdure::detail::id_map<std::uint64_t, std::string>;
static_assert(std::bidirectional_iterator<names_by_id::const_iterator>);

std::string joined_names(names_by_id const& all)
{
    std::string text;
    for (auto const& [id, name] : all)
        text += name;
    return text;
}

} // namespace

TEST_CASE("an id_map keeps its elements in order and in place")
{
    names_by_id all;
    auto const c = all.try_emplace(3, "c").first;
    all[~std::uint64_t{0}] = "z";
    all[0] = "a";
    all[2] = "b";
    all[4] = "d";
    CHECK_FALSE(all.try_emplace(3, "other").second);
    CHECK(joined_names(all) == "abcdz");
    CHECK(all.rbegin()->second == "z");
    CHECK((all.find(1) == all.end()));
    CHECK_THROWS_AS(all.at(1), std::out_of_range);

    CHECK(all.erase(1) == 0);
    all.erase(all.begin(), all.upper_bound(2));
    CHECK(&all.at(3) == &c->second);
    CHECK(all.erase(c)->first == 4);
    all.erase_if([](auto const& e) { return e.second == "z"; });
    CHECK(joined_names(all) == "d");
}

TEST_CASE("an id_map agrees with std::map")
{
    std::mt19937_64 random(1);
    perdure::detail::id_map<std::uint64_t, int> ours;
    std::map<std::uint64_t, int> model;
    auto const agree = [&](auto our, auto theirs) {
        return theirs == model.end() ? our == ours.end()
                                     : our != ours.end() && our->first == theirs->first &&
                                           our->second == theirs->second;
    };
    for (int step = 0; step != 4000; ++step) {
        // The ids wrap around 0, and the maps grow and shrink in turns.
        std::uint64_t const id = random() % 32 - 16;
        REQUIRE(agree(ours.find(id), model.find(id)));
        REQUIRE(agree(ours.lower_bound(id), model.lower_bound(id)));
        REQUIRE(agree(ours.upper_bound(id), model.upper_bound(id)));
        if (step / 200 % 2 == 0 && random() % 4 != 0)
            REQUIRE(ours.try_emplace(id, step).second == model.try_emplace(id, step).second);
        else
            REQUIRE(ours.erase(id) == model.erase(id));
        if (step % 7 == 0)
            ours = std::exchange(ours, {});

        REQUIRE(ours.size() == model.size());
        auto our = ours.end();
        bool is_equal = true;
        for (auto theirs = model.end(); theirs != model.begin();)
            is_equal &= agree(--our, --theirs);
        REQUIRE((is_equal && our == ours.begin()));
    }
}

TEST_CASE("an id_map owns its elements")
{
    auto const alive = std::make_shared<int>();
    {
        perdure::detail::id_map<std::uint32_t, std::shared_ptr<int>> all;
        all[1] = all[2] = alive;
        auto copy = all;
        CHECK(alive.use_count() == 5);
        CHECK(all.erase(1) == 1);
        CHECK(copy.size() == 2);
        copy = std::exchange(all, {});
        CHECK(all.empty());
        CHECK(alive.use_count() == 2);
    }
    CHECK(alive.use_count() == 1);
}

TEST_CASE("a flat_id_map agrees with std::map")
{
    std::mt19937_64 random(1);
    perdure::detail::flat_id_map<std::uint64_t, int> ours;
    std::map<std::uint64_t, int> model;
    for (int i = 0; i != 2000; ++i) {
        auto const id = random() % 40;
        REQUIRE(ours.contains(id) == model.contains(id));
        if (random() % 3 == 0) {
            REQUIRE(ours.erase(id) == model.erase(id));
        } else {
            REQUIRE((ours[id] += i) == (model[id] += i));
            REQUIRE(ours.at(id) == model.at(id));
        }
    }
    REQUIRE(ours.size() == model.size());
    auto expected = model.begin();
    for (auto const& [id, value] : ours) {
        CHECK(id == expected->first);
        CHECK(value == (expected++)->second);
    }
}
