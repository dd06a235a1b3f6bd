// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include <perdure/detail/id_map.hpp>

#include <cstdint>
#include <iterator>
#include <memory>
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
