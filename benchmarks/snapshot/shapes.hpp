// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BENCHMARKS_SNAPSHOT_SHAPES_HPP
#define PERDURE_BENCHMARKS_SNAPSHOT_SHAPES_HPP

// The states that the benchmark saves, and the interface of its contenders.

#include <boost/unordered/unordered_flat_map.hpp>

#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <ctime>
#include <memory>
#include <optional>
#include <string>
#include <unordered_map>
#include <variant>
#include <vector>

namespace shape {

/// Two equal classes. The program saves a shared_ptr only to the second.
template <bool IsShared>
struct basic_point {
    std::int32_t id, kind;
    double x, y;
    void serialize(auto& archive, unsigned) { archive& id& kind& x& y; }
    bool operator==(basic_point const&) const = default;
};
using point = basic_point<false>;
using shared_point = basic_point<true>;

struct user {
    std::string name, email;
    std::int64_t balance;
    void serialize(auto& archive, unsigned) { archive& name& email& balance; }
    bool operator==(user const&) const = default;
};

struct order {
    std::vector<std::int32_t> items;
    std::optional<double> discount;
    std::variant<std::int64_t, std::string, point> place;
    std::vector<point> route;
    void serialize(auto& archive, unsigned) { archive& items& discount& place& route; }
    bool operator==(order const&) const = default;
};

using structs = std::vector<point>;
using shareable = std::vector<shared_point>;
using doubles = std::vector<double>;
using strings = std::unordered_map<std::uint64_t, user>;
using flat_map = boost::unordered_flat_map<std::uint64_t, point>;
using flat_strings = boost::unordered_flat_map<std::uint64_t, user>;
using nested = std::vector<order>;
using pointers = std::vector<std::shared_ptr<shared_point>>;
using state =
    std::variant<structs, shareable, doubles, strings, flat_map, flat_strings, nested, pointers>;

} // namespace shape

inline double milliseconds(clockid_t clock)
{
    timespec t{};
    ::clock_gettime(clock, &t);
    return 1e3 * static_cast<double>(t.tv_sec) + 1e-6 * static_cast<double>(t.tv_nsec);
}

/// The processor time of this thread.
double thread_time_of(auto const& work)
{
    auto const begin = milliseconds(CLOCK_THREAD_CPUTIME_ID);
    work();
    return milliseconds(CLOCK_THREAD_CPUTIME_ID) - begin;
}

inline void require(bool holds, char const* what)
{
    if (holds)
        return;
    std::fprintf(stderr, "failed: %s\n", what);
    std::exit(1);
}

/// Saves and loads one state, which outlives it.
struct contender {
    explicit contender(std::string n) : name(std::move(n)) {}
    virtual ~contender() = default;
    /// Ends when the new file has durably replaced an old one.
    virtual void save() = 0;
    /// The milliseconds that encoding into memory takes; 0 if they are not measured. Call it after save().
    virtual double encoding() { return 0; }
    virtual void load() = 0;
    virtual void forget() { loaded.reset(); }

    std::string name;
    std::optional<shape::state> loaded; ///< Rust keeps its own.
};
using contenders = std::vector<std::unique_ptr<contender>>;

void add_perdure(contenders& all, shape::state const& value, std::string const& directory);
void add_peers(contenders& all, shape::state const& value, std::string const& directory);
/// Adds none if libsnapshot_rust.so does not lie beside the program.
void add_rust(contenders& all, char const* shape, std::uint64_t count,
              std::string const& directory);

#endif
