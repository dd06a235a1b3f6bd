// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SEARCH_KNOWN_HPP
#define PERDURE_TESTS_SEARCH_KNOWN_HPP

#include "search/outcome.hpp"
#include "support/test_data.hpp"

#include <algorithm>
#include <cstdint>
#include <fstream>
#include <regex.h>
#include <sstream>
#include <stdexcept>
#include <string>
#include <vector>

namespace search {

inline std::vector<std::string> split(std::string const& all, char separator)
{
    std::vector<std::string> parts;
    std::istringstream in(all);
    for (std::string part; std::getline(in, part, separator);)
        if (!part.empty())
            parts.push_back(part);
    return parts;
}

/// Whether a text has a match of an extended regular expression.
inline bool matches(std::string const& subject, std::string const& pattern)
{
    regex_t compiled;
    if (::regcomp(&compiled, pattern.c_str(), REG_EXTENDED | REG_NOSUB) != 0)
        throw std::invalid_argument("'" + pattern + "' is no regular expression");
    auto const found = ::regexec(&compiled, subject.c_str(), 0, nullptr, 0) == 0;
    ::regfree(&compiled);
    return found;
}

/// A fault of perdure that is not fixed yet. README.md describes the lists in known/.
struct known_failure {
    std::string name{};
    std::vector<std::string> needs{};
    std::string symptom{};
    std::uint64_t seed = 0;

    bool explains(outcome const& o) const
    {
        auto const was_used = [&](std::string const& need) {
            return std::ranges::any_of(
                o.used, [&](auto const& used) { return matches(used, "^(" + need + ")(=|$)"); });
        };
        return matches(o.failure, symptom) && std::ranges::all_of(needs, was_used);
    }
};

inline std::vector<known_failure> known_failures(std::string const& service_name)
{
    auto const path = text(test_data, "/../search/known/", service_name, ".txt");
    std::ifstream in(path);
    if (!in)
        throw std::runtime_error("cannot read " + path);
    std::vector<known_failure> all;
    for (std::string key, value; in >> key && std::getline(in >> std::ws, value);) {
        if (key == "name:")
            all.push_back({.name = value});
        else if (key == "needs:" && !all.empty())
            all.back().needs = split(value, ' ');
        else if (key == "symptom:" && !all.empty())
            all.back().symptom = value;
        else if (key == "seed:" && !all.empty())
            all.back().seed = std::stoull(value);
        else if (key != "fault:")
            throw std::invalid_argument(text(path, " has '", key, "'; an entry begins with name:, ",
                                             "and has fault:, needs:, symptom: and seed:"));
    }
    for (auto const& known : all)
        if (known.symptom.empty() || known.needs.empty())
            throw std::invalid_argument(text(path, ": ", known.name, " lacks needs: or symptom:"));
    return all;
}

} // namespace search

#endif
