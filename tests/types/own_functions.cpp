// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A program of 0.8.0, which has its own functions or Boost's for standard types. Its bytes, shapes,
// fingerprints and digests must stay. This file also passes with the headers of that release.

// clang-format off
#include <boost/serialization/deque.hpp>
#include <boost/serialization/list.hpp>
#include <boost/serialization/vector.hpp>
#include <boost/serialization/queue.hpp> // Before perdure.
#include <boost/serialization/priority_queue.hpp>

#include "types/collections.hpp"
#include <perdure/durable/detail/commands/result_hash.hpp>
#include <perdure/workflow/detail/type_fingerprint.hpp>

#include <boost/serialization/stack.hpp> // After it.
#include <boost/serialization/valarray.hpp>
// clang-format on

#include <chrono>
#include <expected>
#include <filesystem>
#include <flat_set>

namespace {

using namespace types_test;
using namespace std::chrono_literals;
using outcome = std::expected<short, char>;
using std::chrono::year_month_day;
using std::filesystem::path;

} // namespace

BOOST_CLASS_VERSION(outcome, 1)

template <>
struct perdure::own_bytes<std::flat_set<char>> {
    static std::string save(std::flat_set<char> const& s) { return {s.rbegin(), s.rend()}; }
    static void load(std::string_view text, std::flat_set<char>& s)
    {
        s = std::flat_set<char>(text.begin(), text.end());
    }
};

namespace {

TEST_CASE("own functions: Boost's headers write the same bytes as the archive", "[types]")
{
    check_collections();
}

TEST_CASE("own functions: they win, even if they are declared after their use", "[types]")
{
    CHECK((golden(path("a"), "00000000 0100000000000000 61") == "a"));
    CHECK((golden(year_month_day(1970y / 1 / 3), "00000000 02000000") == 1970y / 1 / 3));
    CHECK((golden(outcome(5), "01000000 0500") == 5));
    CHECK(golden(std::flat_set{'a', 'b'}, "00000000 0200000000000000 6261").size() == 2);
}

template <class T>
void check_is_unknown_class()
{
    using namespace perdure::detail;
    CHECK(kind_of<T> == kind_from('c'));
    CHECK(fingerprint_of<T>() == any_type);
}

TEST_CASE("own functions: shapes, fingerprints and digests stay", "[types]")
{
    check_is_unknown_class<path>();
    check_is_unknown_class<year_month_day>();
    check_is_unknown_class<outcome>();
    check_is_unknown_class<std::flat_set<char>>();
    check_is_unknown_class<std::stack<int>>();

    using perdure::detail::result_hash;
    CHECK(result_hash::of(path("a")) == 0);
    CHECK(result_hash::of(std::flat_set{1, 2}) == result_hash::of(std::vector{1, 2}));
}

} // namespace

namespace boost::serialization {

template <class Archive>
void serialize(Archive& archive, path& p, unsigned)
{
    auto text = p.string();
    archive& text;
    if (Archive::is_loading::value)
        p = text;
}

template <class Archive>
void save(Archive& archive, year_month_day const& date, unsigned)
{
    archive << static_cast<int>(std::chrono::sys_days(date).time_since_epoch().count());
}
template <class Archive>
void load(Archive& archive, year_month_day& date, unsigned)
{
    int days = 0;
    archive >> days;
    date = std::chrono::sys_days(std::chrono::days(days));
}

template <class Archive, class T, class E>
void serialize(Archive& archive, std::expected<T, E>& e, unsigned)
{
    archive& e.value();
}

} // namespace boost::serialization

BOOST_SERIALIZATION_SPLIT_FREE(year_month_day)
