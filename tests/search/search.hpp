// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SEARCH_SEARCH_HPP
#define PERDURE_TESTS_SEARCH_SEARCH_HPP

#include "search/known.hpp"
#include "search/outcome.hpp"
#include "support/catch.hpp"
#include "support/seeds.hpp"

#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <filesystem>
#include <iostream>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <sys/resource.h>
#include <system_error>
#include <utility>
#include <vector>

namespace search {

/// Runs one service at many seeds. README.md describes the variables that steer it.
class seed_search {
public:
    seed_search(std::string name, service play)
        : name_(std::move(name)), play_(play), known_(known_failures(name_))
    {
    }

    /// Tries the seeds of searched_seeds(full), and prints a schedule for each symptom that is not known.
    void operator()(std::uint64_t full)
    {
        auto const seeds = searched_seeds(full);
        if (variable("PERDURE_SEED") && seeds.size() == 1 && !variable("PERDURE_TALLY"))
            return replay(seeds.front());
        for (auto const& known : known_)
            if (is_wanted(known))
                try_seed(known.seed);
        auto const seconds = std::stod(variable("PERDURE_SECONDS").value_or("inf"));
        for (auto const seed : seeds) {
            if (processor_seconds() >= seconds || (variable("PERDURE_KNOWN") && !has_wanted()))
                break;
            try_seed(seed);
        }
        print_reach();
        CHECK(passed_ + met_.size() != 0);
        for (auto const& known : known_)
            if (is_wanted(known))
                FAIL_CHECK(known.name << " no longer fails; if it is fixed, remove it from known/");
    }

private:
    struct meetings {
        std::uint64_t count = 0, first_seed = 0;
        double first_after = 0; ///< In processor seconds.
    };

    static std::optional<std::string> variable(char const* name)
    {
        auto const* const value = std::getenv(name);
        return value ? std::optional<std::string>(value) : std::nullopt;
    }
    static double processor_seconds()
    {
        rusage used{};
        ::getrusage(RUSAGE_CHILDREN, &used);
        return static_cast<double>(used.ru_utime.tv_sec + used.ru_stime.tv_sec) +
               static_cast<double>(used.ru_utime.tv_usec + used.ru_stime.tv_usec) / 1e6;
    }

    /// Whether PERDURE_KNOWN asks for a schedule of this failure, and none was found yet.
    bool is_wanted(known_failure const& known) const
    {
        auto const asked = variable("PERDURE_KNOWN");
        return (asked == "all" || asked == known.name) && !shown_.contains(known.name);
    }
    bool has_wanted() const
    {
        return std::ranges::any_of(known_, [this](auto const& known) { return is_wanted(known); });
    }
    known_failure const* explanation(outcome const& o) const
    {
        auto const at = std::ranges::find_if(known_, [&](auto const& k) { return k.explains(o); });
        return at == known_.end() ? nullptr : &*at;
    }

    std::string describe(std::uint64_t seed, outcome const& o) const
    {
        std::string keep;
        for (auto const& choice : o.choices)
            keep += (keep.empty() ? "" : ",") + choice;
        return text(o.schedule, o.failure.empty() ? "passed" : o.failure,
                    "\nreplay: PERDURE_SEED=", seed, " PERDURE_KEEP=", keep, ' ', command(), '\n');
    }
    /// Members announce the names of all classes that their program saves. So another program sends
    /// messages of other sizes, and the same seed takes another course there.
    std::string command() const
    {
        std::error_code ec;
        auto const program = std::filesystem::read_symlink("/proc/self/exe", ec);
        return ec ? "tests/run.sh search/" + name_
                  : text('\'', program.string(), "' --file search/", name_, ".cpp");
    }

    void replay(std::uint64_t seed) const
    {
        std::optional<std::set<std::string>> keep;
        auto const list = variable("PERDURE_KEEP");
        if (list && list != "all") {
            auto const names = split(*list, ',');
            keep.emplace(names.begin(), names.end());
        }
        auto o = attempt(play_, {seed, keep});
        if (!o.failure.empty() && !list)
            o = shrink(play_, seed, std::move(o));
        std::cout << describe(seed, o);
        if (auto const* const known = explanation(o))
            std::cout << "This failure is known as " << known->name << ".\n";
        CHECK(o.failure.empty());
    }

    void try_seed(std::uint64_t seed)
    {
        auto const o = attempt(play_, {seed, std::nullopt});
        for (auto const& [event, count] : o.reached)
            reached_[event] += count;
        if (o.failure.empty()) {
            ++passed_;
            return;
        }
        auto const* const known = explanation(o);
        if (!known) {
            if (symptoms_.insert(o.symptom()).second) {
                std::cout << describe(seed, shrink(play_, seed, o)) << '\n';
                FAIL_CHECK("seed " << seed << ": " << o.symptom());
            } else {
                std::cout << "  seed " << seed << ": likewise, " << o.symptom() << '\n';
            }
            return;
        }
        ++reached_["known"];
        if (auto& met = met_[known->name]; met.count++ == 0)
            met = {1, seed, processor_seconds()};
        if (!is_wanted(*known))
            return;
        // The whole run may have used the combination by chance, so the shortest one must still need it.
        if (auto const shortest = shrink(play_, seed, o); known->explains(shortest)) {
            shown_.insert(known->name);
            std::cout << "== " << known->name << '\n' << describe(seed, shortest) << '\n';
        }
    }

    void print_reach() const
    {
        std::cout << name_ << ": " << passed_ << " seeds passed\n";
        for (auto const& [name, met] : met_)
            std::cout << "known failure " << name << ": " << met.count << " seeds, first "
                      << met.first_seed << " after " << met.first_after << " s\n";
        for (auto const& [event, count] : reached_)
            std::cout << "tally " << event << ' ' << count << '\n';
        auto const unknown = perdure::category().message(-1);
        for (int value = 1; value != 256; ++value)
            if (auto const message = perdure::category().message(value);
                message != unknown && !reached_.contains("error: " + message))
                std::cout << "never reached: " << message << '\n';
    }

    std::string name_;
    service play_;
    std::vector<known_failure> known_;
    std::uint64_t passed_ = 0;
    std::map<std::string, meetings> met_;
    std::set<std::string> shown_, symptoms_;
    std::map<std::string, std::uint64_t> reached_;
};

} // namespace search

#endif
