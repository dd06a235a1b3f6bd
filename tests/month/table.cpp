// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Runs each recipe of the manual in each circumstance, and prints the table. See README.md.

#include "month/cell_run.hpp"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <cstdlib>
#include <exception>
#include <functional>
#include <iomanip>
#include <iostream>
#include <set>
#include <sstream>
#include <stdexcept>
#include <string>
#include <string_view>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>
#include <utility>
#include <vector>

namespace month {
namespace {

constexpr int status_of_rules = 10; // A cell exits with this plus the number of the broken rule.

std::vector<row>& rows()
{
    static std::vector<row> all;
    return all;
}

bool has_word(std::string_view words, std::string_view word)
{
    return (' ' + std::string(words) + ' ').find(' ' + std::string(word) + ' ') != words.npos;
}

simulation::options surroundings(row const& r, circumstances const& given)
{
    simulation::options o;
    o.network.bytes_per_second = given.megabits * 125'000;
    o.network.stream_window = 4 << 20;
    o.network.delay_min = given.round_trip / 2;
    o.disk.sync_min = given.sync;
    auto const cycles = given.is_tight() ? row().volume_cycles : r.volume_cycles;
    if (given.volume > 0)
        o.disk.capacity = static_cast<std::uint64_t>(given.volume * cycles) * given.cycle_bytes();
    return o;
}

/// glibc counts the freed blocks in each thread's cache as used, and they would look like a leak.
void restart_without_allocator_cache(char** argv)
{
    auto const* const wanted = "glibc.malloc.tcache_count=0";
    if (auto const* const set = std::getenv("GLIBC_TUNABLES");
        set && std::string_view(set) == wanted)
        return;
    ::setenv("GLIBC_TUNABLES", wanted, 1);
    ::execv("/proc/self/exe", argv);
    throw std::runtime_error("the program cannot restart itself through /proc/self/exe");
}

class table {
public:
    table(std::string program, std::vector<std::string> const& arguments)
        : program_(std::move(program))
    {
        for (auto const& word : arguments) {
            auto const is_named = [&](auto const& x) { return x.name == word; };
            if (word == "--brief")
                is_brief_ = true;
            else if (word == "--days")
                shows_days_ = true;
            else if (std::ranges::any_of(rows(), is_named))
                rows_.insert(word);
            else if (std::ranges::any_of(columns(), is_named))
                columns_.insert(word);
            else
                throw std::invalid_argument('\'' + word + "' is no row, column or option");
        }
    }

    /// Whether cells ran, and all of them passed.
    bool run()
    {
        std::ostringstream out;
        out << std::left << std::setw(17) << "";
        for (auto const& r : rows())
            out << std::setw(width(r)) << r.name;
        for (auto const& given : columns()) {
            out << '\n' << std::setw(17) << given.name;
            for (auto const& r : rows())
                out << std::setw(width(r)) << entry(r, given);
        }
        std::cout << '\n' << out.str() << "\n\n.   not chosen for this run\n";
        for (std::size_t i = 0; i != reasons_.size(); ++i)
            std::cout << '(' << i + 1 << ") left out: " << reasons_[i] << '\n';
        std::cout << passed_ << " cells passed, and " << failed_ << " failed\n";
        return passed_ != 0 && failed_ == 0;
    }

private:
    static int width(row const& r) { return std::max(static_cast<int>(r.name.size()), 6) + 2; }

    std::string entry(row const& r, circumstances const& given)
    {
        for (auto const& o : r.left_out)
            if (has_word(o.columns, given.name))
                return footnote(o.reason);
        bool const is_chosen = (rows_.empty() || rows_.contains(r.name)) &&
                               (columns_.empty() || columns_.contains(given.name)) &&
                               (!is_brief_ || has_word(r.in_ci, given.name));
        return is_chosen ? verdict(r, given) : ".";
    }

    std::string footnote(std::string_view reason)
    {
        if (std::ranges::count(reasons_, reason) == 0)
            reasons_.push_back(reason);
        return '(' + std::to_string(std::ranges::find(reasons_, reason) - reasons_.begin() + 1) +
               ')';
    }

    /// Each cell has its own process, so that a crash or an endless loop fails only that cell.
    std::string verdict(row const& r, circumstances const& given)
    {
        std::cout << r.name << ' ' << given.name << (shows_days_ ? ":\n" : ": ") << std::flush;
        auto const child = ::fork();
        if (child == 0)
            play(r, given);
        int status = 0;
        rusage used{};
        if (child < 0 || ::wait4(child, &status, 0, &used) != child)
            throw std::runtime_error("the system refuses a child process");
        if (status == 0) {
            std::cout << "ok, " << used.ru_utime.tv_sec * 1000 + used.ru_utime.tv_usec / 1000
                      << " ms\n";
            ++passed_;
            return "ok";
        }
        ++failed_;
        if (WIFSIGNALED(status))
            std::cout << "ended by signal " << WTERMSIG(status) << '\n';
        std::cout << "  replay: PERDURE_SEED=" << seed_ << ' ' << program_ << " --days " << r.name
                  << ' ' << given.name << '\n';
        auto const broken = WIFEXITED(status) ? WEXITSTATUS(status) - status_of_rules : 0;
        return broken > 0 ? "RULE " + std::to_string(broken) : "CRASH";
    }

    [[noreturn]] void play(row const& r, circumstances given) const
    {
        if (given.command_bytes == circumstances().command_bytes)
            given.calls *= r.load;
        rlimit const seconds{1500, 1501};
        ::setrlimit(RLIMIT_CPU, &seconds);
        std::ostream diary(shows_days_ ? std::cout.rdbuf() : nullptr);
        cell c{r, given, simulation::cluster(seed_, surroundings(r, given))};
        cell_run days(c, diary);
        try {
            days.run();
        } catch (std::exception const& e) {
            fail(rule::right_results, std::string("an exception: ") + e.what());
        }
        std::_Exit(0);
    }

    std::string program_;
    std::uint64_t seed_ = simulation::detail::number_from_environment("PERDURE_SEED", 1);
    bool is_brief_ = false, shows_days_ = false;
    std::set<std::string, std::less<>> rows_, columns_; ///< The chosen ones; empty: all.
    std::vector<std::string_view> reasons_;
    unsigned passed_ = 0, failed_ = 0;
};

} // namespace

bool add_row(row r)
{
    rows().push_back(std::move(r));
    return true;
}

void fail(rule broken, std::string const& how)
{
    std::cout << "breaks rule " << static_cast<int>(broken) << ": " << how << std::endl;
    std::_Exit(status_of_rules + static_cast<int>(broken));
}

std::string describe(std::vector<perdure::health_problem> const& problems)
{
    std::string all;
    for (auto const& p : problems)
        all += std::string(to_string(p.kind)) + " (" + p.text + ") ";
    return all;
}

std::chrono::seconds cell::scaled(duration retention) const
{
    return std::chrono::ceil<std::chrono::seconds>(retention / (24h / of.day));
}

perdure::durable_options cell::storage(std::string directory) const
{
    perdure::durable_options o{.directory = std::move(directory)};
    o.snapshot_every_bytes = o.log.segment_bytes = given.cycle_bytes();
    o.sessions.keys_for = scaled(o.sessions.keys_for);
    o.wall_clock = [this] { return wall_time().count(); };
    return o;
}

void cell::await(std::string_view what, std::function<bool()> const& reached)
{
    require(machines.run_until(reached, 5min), rule::recovers, "waits in vain for ", what);
}

} // namespace month

int main(int argc, char** argv)
try {
    month::restart_without_allocator_cache(argv);
    return month::table(argv[0], {argv + 1, argv + argc}).run() ? 0 : 1;
} catch (std::exception const& e) {
    std::cerr << e.what() << "\nusage: " << argv[0]
              << " [--brief] [--days] [ROW...] [COLUMN...]\nrows:";
    for (auto const& r : month::rows())
        std::cerr << ' ' << r.name;
    std::cerr << "\ncolumns:";
    for (auto const& c : month::columns())
        std::cerr << ' ' << c.name;
    std::cerr << '\n';
    return 2;
}
