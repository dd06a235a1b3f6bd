// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* The time to save and load states of several shapes, and the memory of a load.
 *
 *     benchmark_snapshot [--smoke] [--turns N] [--shapes LIST] [--only LIST]
 *
 * "perdure" is a snapshot_store with default options, and "no trial" leaves out the trial load. The
 * others have no checksums, but they also sync and rename their files. Loads read the page cache.
 * benchmarks/headline/build.sh builds the peers in Rust.
 *
 * Page faults hide much of each difference. So the heap is warm: it keeps the memory that was freed.
 * "no trial" also runs with a fresh heap, as in a process that has just started, and on the arrays
 * the others do too. A trial gives memory back, so only the loads of "no trial" find a warm heap.
 *
 * The contenders take turns. Each figure is the least of its turns, because on a virtual machine the
 * cost of a page fault varies threefold.
 */

#include "snapshot/shapes.hpp"
#include "support/measure.hpp"

#include <algorithm>
#include <array>
#include <filesystem>
#include <limits>
#include <span>
#include <string_view>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>
#if defined(__GLIBC__)
#include <malloc.h>
#endif

namespace {

// -- the states; snapshot/rust/src/lib.rs makes the same

/// SplitMix64.
std::uint64_t bits(std::uint64_t i)
{
    std::uint64_t z = (i + 1) * 0x9e3779b97f4a7c15;
    z = (z ^ z >> 30) * 0xbf58476d1ce4e5b9;
    z = (z ^ z >> 27) * 0x94d049bb133111eb;
    return z ^ z >> 31;
}

template <class Point = shape::point>
Point point_of(std::uint64_t r)
{
    return {static_cast<std::int32_t>(r), static_cast<std::int32_t>(r >> 60),
            static_cast<double>(r % 100'000) / 7, static_cast<double>(r % 77'777) / 3};
}

template <bool IsShared>
void add(std::vector<shape::basic_point<IsShared>>& all, std::uint64_t r)
{
    all.push_back(point_of<shape::basic_point<IsShared>>(r));
}
void add(shape::doubles& all, std::uint64_t r)
{
    all.push_back(static_cast<double>(r) / 3);
}
template <class Map>
    requires std::is_same_v<typename Map::mapped_type, shape::user>
void add(Map& all, std::uint64_t r)
{
    auto const n = std::to_string(r % 100'000'000);
    all[r] = {"user " + n, n + "@mail.example.org", static_cast<std::int64_t>(r % 9999)};
}
void add(shape::flat_map& all, std::uint64_t r)
{
    all[r] = point_of(r);
}
void add(shape::nested& all, std::uint64_t r)
{
    auto& order = all.emplace_back();
    order.items.assign(r % 8, 7);
    if ((r & 8) != 0)
        order.discount = 0.1;
    if (r % 3 == 1)
        order.place = "street " + std::to_string(r);
    else if (r % 3 == 2)
        order.place = point_of(r);
    order.route.assign((r >> 8) % 4, point_of(r));
}
void add(shape::pointers& all, std::uint64_t r)
{
    all.push_back(all.size() % 2 == 0 ? std::make_shared<shape::shared_point>(point_of<shape::shared_point>(r))
                                      : all[r % all.size()]);
}

template <class T>
shape::state make(std::uint64_t count)
{
    T all;
    for (std::uint64_t i = 0; i != count; ++i)
        add(all, bits(i));
    return all;
}

bool is_copy(shape::state const& a, shape::state const& b)
{
    auto const* const pointers = std::get_if<shape::pointers>(&a);
    if (pointers == nullptr)
        return a == b;
    return std::ranges::equal(*pointers, std::get<shape::pointers>(b), [](auto const& x, auto const& y) {
        return *x == *y && x.use_count() == y.use_count();
    });
}

struct workload {
    char const* name;
    shape::state (*make)(std::uint64_t);
    std::uint64_t count;
    bool is_also_fresh = false;
};
constexpr std::array workloads{workload{"structs", make<shape::structs>, 5'000'000, true},
                               workload{"doubles", make<shape::doubles>, 10'000'000, true},
                               workload{"shareable", make<shape::shareable>, 5'000'000},
                               workload{"strings", make<shape::strings>, 500'000},
                               workload{"flat map", make<shape::flat_map>, 2'000'000},
                               workload{"flat strings", make<shape::flat_strings>, 500'000},
                               workload{"nested", make<shape::nested>, 500'000},
                               workload{"pointers", make<shape::pointers>, 1'000'000}};

// -- measuring

/// Sets the kind of heap. The previous contender must leave no work for the allocator or the disk.
void settle([[maybe_unused]] bool is_warm, bool syncs)
{
    if (syncs)
        ::sync();
#if defined(__GLIBC__)
    ::mallopt(M_MMAP_MAX, is_warm ? 0 : 65536);
    ::mallopt(M_TRIM_THRESHOLD, is_warm ? std::numeric_limits<int>::max() : 128 << 10);
    if (!is_warm)
        ::malloc_trim(0);
#endif
    std::vector<char> const large(1 << 16);
    benchmark::keep(large.data());
}

struct least_time {
    double elapsed = std::numeric_limits<double>::max(), processor = elapsed;

    void measure(auto const& work)
    {
        auto const wall = milliseconds(CLOCK_MONOTONIC), used = milliseconds(CLOCK_PROCESS_CPUTIME_ID);
        work();
        elapsed = std::min(elapsed, milliseconds(CLOCK_MONOTONIC) - wall);
        processor = std::min(processor, milliseconds(CLOCK_PROCESS_CPUTIME_ID) - used);
    }
};

void print_rows(char const* shape_name, shape::state const& value, std::span<contenders::value_type const> all, bool is_warm,
                std::size_t turns)
{
    struct times {
        least_time save, load;
        double encoding = std::numeric_limits<double>::max();
    };
    std::vector<times> least(all.size());
    for (std::size_t step = 0; step != turns * all.size(); ++step) {
        auto const i = (step + step / all.size()) % all.size(); // Each turn has another first one.
        auto& c = *all[i];
        settle(is_warm, turns > 1);
        least[i].save.measure([&] { c.save(); });
        least[i].encoding = std::min(least[i].encoding, c.encoding());
        settle(is_warm, turns > 1);
        least[i].load.measure([&] { c.load(); });
        require(step >= all.size() || !c.loaded || is_copy(value, *c.loaded), "the loaded state is the saved one");
        c.forget();
    }
    for (std::size_t i = 0; i != all.size(); ++i) {
        auto const& t = least[i];
        std::printf("| %s | %s | %s | %.1f | %.1f | %.1f | %.1f | ", shape_name, is_warm ? "warm" : "fresh",
                    all[i]->name.c_str(), t.save.elapsed, t.save.processor, t.load.elapsed, t.load.processor);
        t.encoding != 0 ? std::printf("%.1f |\n", t.encoding) : std::printf("- |\n");
    }
    std::fflush(stdout);
}

/// The peak of a new process that calls `work`, in MiB.
long peak_of(auto const& work)
{
    pid_t const child = ::fork();
    if (child == 0) {
        work();
        std::_Exit(0);
    }
    int status = 1;
    rusage usage{};
    require(::wait4(child, &status, 0, &usage) == child && status == 0, "a measured process");
    return usage.ru_maxrss >> 10;
}

/// It forks, so it must run before any thread starts.
void print_memory(std::uint64_t count, std::string const& directory)
{
    auto const use_store = [&](shape::state const& value, void (contender::*step)()) {
        contenders all;
        add_perdure(all, value, directory);
        (*all.front().*step)();
    };
    peak_of([&] { use_store(make<shape::strings>(count), &contender::save); });
    std::printf("A process that builds the map of strings peaks at %ld MiB, and one that loads it at %ld MiB.\n\n",
                peak_of([&] { make<shape::strings>(count); }),
                peak_of([&] { use_store(shape::strings(), &contender::load); }));
}

} // namespace

int main(int argc, char** argv)
{
    bool const is_smoke = benchmark::settings::from(argc, argv).smoke;
    auto const option = [&](std::string_view name) {
        auto* const at = std::find(argv + 1, argv + argc, name);
        return std::string(argv + argc - at > 1 ? at[1] : "");
    };
    auto const lacks = [](std::string const& list, std::string const& name) {
        return !list.empty() && list.find(name) == std::string::npos;
    };
    std::size_t const turns = is_smoke ? 1 : option("--turns").empty() ? 5 : std::stoul(option("--turns"));
    std::uint64_t const divisor = is_smoke ? 1000 : 1;

    std::string directory = "benchmark_snapshot.XXXXXX";
    require(::mkdtemp(directory.data()) != nullptr, "making a directory");
    if (option("--shapes").empty())
        print_memory(500'000 / divisor, directory);
    std::printf("| shape | heap | contender | save, ms | its processor time | load, ms | its processor time | encoding, ms |\n"
                "|---|---|---|---|---|---|---|---|\n");
    for (auto const& w : workloads) {
        if (lacks(option("--shapes"), w.name))
            continue;
        std::filesystem::remove_all(directory);
        std::filesystem::create_directory(directory);
        settle(false, false);
        auto const value = w.make(w.count / divisor);
        contenders all;
        add_perdure(all, value, directory);
        add_peers(all, value, directory);
        add_rust(all, w.name, w.count / divisor, directory);
        std::erase_if(all, [&](auto const& c) { return lacks(option("--only"), c->name); });
        // A trial returns the free memory to the system, so the others' heap would not be warm.
        contenders apart;
        for (auto& c : all)
            if (c->name == "perdure")
                apart.push_back(std::move(c));
        std::erase(all, nullptr);
        auto const fresh = w.is_also_fresh ? all.size() : std::min<std::size_t>(all.size(), 1);
        print_rows(w.name, value, std::span(all).first(fresh), false, turns);
        print_rows(w.name, value, all, true, turns);
        print_rows(w.name, value, apart, true, turns);
    }
    std::filesystem::remove_all(directory);
}
