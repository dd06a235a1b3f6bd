// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Archive 1.2: a set and a map keep the state of their comparators.

#include "data.hpp"
#include <perdure/snapshot/file.hpp>

#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace {

struct direction {
    bool descends = false;
    bool operator()(int a, int b) const { return descends ? b < a : a < b; }
    void serialize(auto& archive, unsigned) { archive& descends; }
};

struct rankings {
    std::set<int, direction> down, up;
    std::map<int, std::string, direction> names;
    void serialize(auto& archive, unsigned) { archive& down& up& names; }
};

template <class Element>
std::vector<Element> in_order(auto const& container)
{
    return {container.begin(), container.end()};
}

} // namespace

void write(std::string const& directory)
{
    direction const descending{.descends = true};
    perdure::save(directory + "/rankings.snap",
                  rankings{.down{{1, 2, 4}, descending},
                           .up{1, 2, 4},
                           .names{{{1, "one"}, {2, "two"}}, descending}});
}

void read(std::string const& directory)
{
    auto loaded = perdure::load<rankings>(directory + "/rankings.snap");
    loaded.down.insert(3);
    loaded.up.insert(3);
    loaded.names[3] = "three";
    expect(in_order<int>(loaded.down) == std::vector{4, 3, 2, 1} &&
               in_order<int>(loaded.up) == std::vector{1, 2, 3, 4},
           "a set has another order");
    using name = std::pair<int, std::string>;
    expect(in_order<name>(loaded.names) == std::vector<name>{{3, "three"}, {2, "two"}, {1, "one"}},
           "the map has another order");
}
