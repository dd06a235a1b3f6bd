// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Real SQLite on simulated disks, with power cuts and kills: power_cuts alone|group|no-sync

#include "ledger.hpp"
#include <perdure/error.hpp>
#include <perdure/simulation/programs.hpp>

#include <chrono>
#include <cstdint>
#include <iostream>
#include <map>
#include <random>
#include <string>
#include <thread>
#include <vector>

namespace {

namespace simulation = perdure::simulation;
using namespace std::chrono_literals;

class trial {
public:
    trial(std::uint64_t seed, std::string const& mode) : random_(seed), machines_(seed)
    {
        test::ledger_settings settings{
            .directory = "/data", .self = 0, .skips_sync = mode == "no-sync"};
        if (mode == "group") {
            names_ = {"a", "b", "c"};
            settings.addresses = {"10.0.0.1:7000", "10.0.0.2:7000", "10.0.0.3:7000"};
        }
        for (auto const& name : names_) {
            ++settings.self;
            machines_.add_program(name, [this, name, settings]() mutable {
                settings.acknowledged = rounds_[name];
                failure_ = test::run_ledger(settings, [&](long round) {
                    rounds_[name] = round;
                    std::this_thread::sleep_for(names_.size() == 1 ? 0ms : 50ms);
                });
            });
        }
    }

    std::string run()
    {
        interrupt(any_name()); // While its database is created.
        for (int step = 0; all_advance(names_.size() == 1 ? 25 : 4) && step != 6; ++step) {
            auto const name = any_name();
            interrupt(name);
            if (step == 2 && names_.size() != 1)
                interrupt_installation(name);
            else if (step % 2 == 1)
                interrupt(name); // While it recovers.
            else
                cut_all();
        }
        if (!failure_.empty())
            for (auto const& name : names_)
                failure_ += '\n' + name + ": " + machines_.output(name);
        return failure_;
    }

private:
    std::string any_name() { return names_[random_() % names_.size()]; }

    void interrupt(std::string const& name)
    {
        machines_.run_for(std::chrono::microseconds(random_() % (1000U << random_() % 8)));
        if (!failure_.empty())
            return;
        if (random_() % 4 == 0)
            machines_.kill(name);
        else
            machines_.crash(name);
        machines_.restart(name);
    }

    void cut_all()
    {
        for (auto const& name : names_) {
            machines_.crash(name);
            machines_.restart(name);
        }
    }

    void interrupt_installation(std::string const& name)
    {
        if (!all_advance(10))
            return;
        machines_.crash(name);
        machines_.wipe(name);
        machines_.restart(name);
        auto const& disk = machines_.disk(name);
        await([&] { return disk.exists("/data/database/incoming"); }, "no copy is unpacked");
        if (random_() % 2 == 0)
            await([&] { return disk.exists("/data/database/.unfinished"); },
                  "no copy is installed");
        interrupt(name);
        machines_.run_for(2s); // It gets its vote back.
    }

    bool all_advance(long by)
    {
        auto before = rounds_;
        for (auto const& name : names_)
            await([&] { return rounds_[name] >= before[name] + by; }, name + " stands still");
        return failure_.empty();
    }

    void await(auto is_reached, std::string const& otherwise)
    {
        if (!machines_.run_until([&] { return !failure_.empty() || is_reached(); }, 40s))
            failure_ = otherwise;
    }

    std::mt19937_64 random_;
    std::vector<std::string> names_{"a"};
    std::map<std::string, long> rounds_;
    std::string failure_;
    simulation::cluster machines_;
};

} // namespace

int main(int argc, char** argv)
{
    std::string const mode = argc == 2 ? argv[1] : "";
    if (mode != "alone" && mode != "group" && mode != "no-sync") {
        std::cerr << "usage: power_cuts alone|group|no-sync\n";
        return 2;
    }
    auto const report =
        simulation::search_seeds(20, [&](std::uint64_t seed) { return trial(seed, mode).run(); });
    std::cout << report << '\n';
    if (mode == "no-sync") // The search must find the planted bug.
        return report.failure.starts_with(
                   make_error_code(perdure::errc::acknowledged_data_lost).message())
                   ? 0
                   : 1;
    return report.ok() ? 0 : 1;
}
