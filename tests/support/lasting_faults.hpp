// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SUPPORT_LASTING_FAULTS_HPP
#define PERDURE_TESTS_SUPPORT_LASTING_FAULTS_HPP

#include "support/catch.hpp"
#include "support/seeds.hpp"
#include <perdure/simulation/cluster.hpp>

#include <chrono>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <set>
#include <string>
#include <string_view>
#include <vector>

// A search over disks whose faults outlast the call in which they happen, with losses of power and of
// the process, for whatever keeps promises on a disk.
namespace perdure::tests {

struct lasting_fault {
    char const* name;
    simulation::disk_options disk;
    simulation::event shows; ///< That the fault has happened.
    /// It damages what lies on the disk, which no program prevents: it may say that something is lost.
    bool damages = false;
};

inline std::vector<lasting_fault> lasting_faults()
{
    using simulation::event;
    std::vector<lasting_fault> all;
    auto const add = [&](char const* name, event shows, bool damages = false) -> auto& {
        all.push_back({name, {}, shows, damages});
        return all.back().disk;
    };
    add("no space now and then", event::disk_full).no_space = 0.03;
    add("a small disk", event::disk_full).capacity = 100'000;
    auto& no_space = add("no space, told late", event::error_told_late);
    no_space.no_space = 0.02;
    no_space.told_late = 0.8;
    no_space.page_evicted = 0.3;
    auto& error = add("an I/O error, told late", event::error_told_late);
    error.write_error = 0.02;
    error.told_late = 0.8;
    error.page_evicted = 0.3;
    auto& old = add("old bytes after a failed sync", event::page_dropped);
    old.sync_error = 0.03;
    old.page_evicted = 0.3;
    auto& read_only = add("read-only after an error", event::file_system_read_only);
    read_only.write_error = read_only.sync_error = 0.01;
    read_only.read_only = 0.5;
    add("pages that never read", event::page_unreadable, true).page_unreadable = 0.03;
    add("bits that flip", event::bit_flipped, true).page_rotten = 0.03;
    return all;
}

/// What a program was promised by its store, and what came of it, across all its lives.
struct kept_promises {
    std::string violation;
    std::uint64_t openings = 0;
    std::uint64_t kept = 0;   ///< Promises that were given.
    std::uint64_t losses = 0; ///< Stores that said that they have lost something.
};

/** For each fault and seed: a cluster in which `start(cluster, fault, promises)` adds the process "service", and which
 *  takes its power or kills it at drawn moments. `start` returns what must live as long. Faults in `except` are left out.
 *
 *  PERDURE_SEED runs one seed, PERDURE_SEEDS as many, and the program's option -c one fault. With PERDURE_TRACE set,
 *  all that happens is printed.
 */
template <class Start>
void search_lasting_faults(char const* program, std::uint64_t full, Start start,
                           std::set<std::string_view> const& except = {})
{
    using namespace std::chrono_literals;
    auto const seeds = searched_seeds(full);
    for (auto const& fault : lasting_faults()) {
        if (except.contains(fault.name))
            continue;
        DYNAMIC_SECTION(fault.name)
        {
            kept_promises sum;
            simulation::counters happened;
            for (auto const seed : seeds) {
                INFO("replay: PERDURE_SEED=" << seed << ' ' << program << " -c '" << fault.name
                                             << "'");
                kept_promises p;
                simulation::options o;
                o.disk = fault.disk;
                simulation::cluster cluster(seed, o);
                if (std::getenv("PERDURE_TRACE"))
                    cluster.trace().listen(
                        [&](auto const& r) { std::puts(cluster.trace().line(r).c_str()); });
                auto const keep = start(cluster, fault, p);
                auto& random = cluster.random();
                for (int life = 0; life != 8 && p.violation.empty(); ++life) {
                    cluster.run_for(std::chrono::microseconds(random.below(150'000)));
                    if (random.below(3) == 0)
                        cluster.kill("service");
                    else
                        cluster.crash("service");
                    cluster.restart("service");
                }
                cluster.run_for(100ms);
                INFO(p.violation);
                CHECK(p.violation.empty());
                happened += cluster.counters();
                sum.openings += p.openings;
                sum.kept += p.kept;
                sum.losses += p.losses;
            }
            auto const n = seeds.size();
            if (n < full)
                continue;
            // The search has been where it should go.
            CAPTURE(sum.openings, sum.kept, sum.losses);
            CHECK(happened[fault.shows] > n / 4);
            CHECK(sum.openings > 4 * n);
            CHECK(sum.kept > 50 * n);
            CHECK((sum.losses != 0) == fault.damages);
        }
    }
}

} // namespace perdure::tests

#endif
