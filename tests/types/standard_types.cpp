// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The standard types that need no `serialize`, with the bytes of docs/formats/archive.md.

#include "types/collections.hpp"
#include <perdure/snapshot/codec.hpp>

#include <chrono>
#include <expected>
#include <filesystem>
#include <flat_map>
#include <flat_set>
#include <limits>
#include <map>
#include <memory>
#include <set>

namespace standard_types_test {

using namespace types_test;
using namespace std::chrono;
using perdure::errc;
using test::error_of;
using test::from_bytes;
using test::to_bytes;

template <class T>
void same(T const& value, std::string_view hex)
{
    INFO(hex);
    CHECK(static_cast<bool>(golden(value, hex) == value));
}

/// Loads a value as a command's trial does. Returns the reason of a refusal, or nothing.
template <class T>
std::string refusal(T const& value)
try {
    perdure::detail::member_watch watch;
    perdure::memory_sink sink;
    context_of(sink).members = &watch;
    perdure::portable_codec{}.encode(value, sink);
    perdure::memory_source source(sink.bytes());
    context_of(source).original = &watch;
    T copy{};
    perdure::portable_codec{}.decode(source, copy);
    check_copy(&watch, [&](perdure::byte_sink& s) { perdure::portable_codec{}.encode(copy, s); });
    return {};
} catch (std::exception const& e) {
    return e.what();
}

struct lost_order {
    bool descends = false;
    bool operator()(short a, short b) const { return descends ? b < a : a < b; }
};
struct saved_order : lost_order {
    void serialize(auto& archive, unsigned) { archive& descends; }
};

TEST_CASE("standard types: expected", "[types]")
{
    using result = std::expected<short, std::string>;
    same(result(7), "01 0700");
    same(result(std::unexpect, "no"), "00 0200000000000000 6e6f");
    same(std::expected<void, char>(), "01");
    same(std::expected<void, char>(std::unexpect, 'x'), "00 78");
    CHECK(error_of<result>(from_hex("02 0700")) == errc::malformed);

    // Without default constructors.
    same(std::expected<short, ticket>(std::unexpect, ticket(7)), "00 02000000 0700 00");
    std::vector<std::expected<ticket, ticket>> both;
    both.emplace_back(ticket(7));
    both.emplace_back(std::unexpect, ticket(8));
    same(both, "0200000000000000 01 02000000 0700 00 00 0800 00");
}

TEST_CASE("standard types: flat containers have the bytes of sets and maps", "[types]")
{
    same(std::flat_map<char, short>{{'b', 2}, {'a', 1}}, "0200000000000000 61 0100 62 0200");
    same(std::flat_multimap<char, short>{{'a', 2}, {'a', 1}}, "0200000000000000 61 0200 61 0100");
    same(std::flat_set{'b', 'a'}, "0200000000000000 61 62");
    same(std::flat_multiset<char, std::greater<>, std::deque<char>>{'a', 'b', 'a'},
         "0300000000000000 62 61 61");
    same(std::flat_multiset<std::monostate>{std::monostate(), std::monostate()},
         "0200000000000000 00 00");
    same(std::flat_map<char, month_day_last>{{'a', May / last}}, "0100000000000000 61 05");
    static_assert(perdure::detail::kind_of<std::flat_map<char, short>> ==
                  perdure::detail::kind_of<std::map<char, short>>);
}

TEST_CASE("standard types: a flat container is sorted whatever the bytes are", "[types]")
{
    using multimap = std::flat_multimap<char, char>;
    CHECK((from_bytes<multimap>(from_hex("0300000000000000 62 33 61 32 62 31")) ==
           multimap{{'a', '2'}, {'b', '3'}, {'b', '1'}}));
    CHECK(error_of<std::flat_set<char>>(from_hex("0300000000000000 61 62 61")) == errc::malformed);
    CHECK(error_of<std::flat_set<char>>(from_hex("0200000000000000 61 61")) == errc::malformed);
    CHECK(error_of<multimap>(from_hex("0000000000000001 61 61")) == errc::too_large);
    CHECK(error_of<std::flat_set<double>>(to_bytes(
              std::vector{3.0, std::numeric_limits<double>::quiet_NaN(), 1.0})) == errc::malformed);

    multimap half{{'z', 'z'}};
    auto const bytes = from_hex("0200000000000000 62 62 61");
    perdure::memory_source source(bytes);
    CHECK_THROWS(perdure::portable_codec{}.decode(source, half));
    CHECK((half.keys().empty() && half.values().empty()));
}

TEST_CASE("standard types: comparators with state", "[types]")
{
    std::flat_set<short, saved_order> const kept({1, 2}, saved_order{{true}});
    auto const loaded = golden(kept, "ffffffffffffffff 00000000 01 0200000000000000 0200 0100");
    CHECK(loaded.key_comp().descends);
    CHECK(refusal(kept).empty());

    // A trial refuses new bytes, and stored ones load.
    using set = std::flat_set<short, lost_order>;
    set const lost({1, 2}, lost_order{true});
    CHECK_THAT(refusal(lost), Catch::Contains("comparator has lost its state"));
    CHECK(*from_bytes<set>(to_bytes(lost)).begin() == 1);

    using heap = std::priority_queue<short, std::vector<short>, lost_order>;
    heap const reversed(lost_order{true}, {1, 2, 3});
    CHECK_THAT(refusal(reversed), Catch::Contains("comparator has lost its state"));
    CHECK(from_bytes<heap>(to_bytes(reversed)).top() == 3);
    CHECK(refusal(heap(lost_order{}, {1, 2, 3})).empty());
}

struct room {
    int beds = 0;
    void serialize(auto& archive, unsigned) { archive& beds; }
};
struct hotel {
    std::flat_map<char, room> rooms;
    std::expected<room, char> suite;
    std::queue<room> closed;
    std::vector<room*> favourites;
    void serialize(auto& archive, unsigned) { archive& rooms& suite& closed& favourites; }
};

TEST_CASE("standard types: raw pointers find their elements", "[types]")
{
    hotel h{{{'a', {1}}, {'b', {2}}, {'c', {3}}}, room{4}, pushed<std::queue<room>>({{5}}), {}};
    h.favourites = {&h.rooms.at('a'), &*h.suite, &h.closed.front()};
    auto bytes = to_bytes(h);
    hotel loaded;
    perdure::memory_source source(bytes);
    perdure::portable_codec{}.decode(source, loaded);
    CHECK(loaded.favourites ==
          std::vector{&loaded.rooms.at('a'), &*loaded.suite, &loaded.closed.front()});

    *std::ranges::find(bytes, std::byte{'a'}) = std::byte{'z'};
    CHECK(error_of<hotel>(bytes) == errc::malformed);
}

TEST_CASE("standard types: paths and dates", "[types]")
{
    same(std::filesystem::path("a/b"), "0300000000000000 61 2f 62");
#if !defined(_WIN32)
    same(std::filesystem::path("\xff"), "0100000000000000 ff");
#endif
    static_assert(perdure::detail::kind_of<std::filesystem::path> ==
                  perdure::detail::kind_of<std::string>);
    same(31d, "1f");
    same(May, "05");
    same(year(-2), "feff");
    same(Sunday, "00");
    same(Friday[2], "05 02");
    same(May / 4, "05 04");
    same(2026y / May, "ea07 05");
    same(2026y / February / 31, "ea07 02 1f");
    same(2026y / May / Friday[2], "ea07 05 05 02");
    // These have no default constructor.
    same(std::optional(Friday[last]), "01 05");
    same(std::optional(May / last), "01 05");
    same(std::optional(May / Friday[2]), "01 05 05 02");
    same(std::optional(May / Friday[last]), "01 05 05");
    same(std::vector{2026y / May / last}, "0100000000000000 ea07 05");
    same(std::optional(2026y / May / Friday[last]), "01 ea07 05 05");
}

TEST_CASE("standard types: hh_mm_ss has the bytes of its duration", "[types]")
{
    CHECK(golden(hh_mm_ss(-3661s), "b3f1ffffffffffff").minutes() == 1min);
    using thirds = duration<int, std::ratio<1, 3>>;
    golden(hh_mm_ss(thirds(1)), "01000000");
    golden(hh_mm_ss(thirds(-1)), "ffffffff");
    golden(hh_mm_ss(duration<double>(1.5)), "000000000000f83f");
    golden(hh_mm_ss(nanoseconds::max()), "ffffffffffffff7f");
    CHECK(error_of<hh_mm_ss<nanoseconds>>(to_bytes(nanoseconds::min())) == errc::malformed);
    CHECK(error_of<hh_mm_ss<seconds>>(to_bytes(seconds::max())) == errc::malformed);
    CHECK(error_of<hh_mm_ss<duration<double>>>(from_hex("000000000000f87f")) == errc::malformed);
}

TEST_CASE("standard types: adaptors and valarrays need no header of Boost", "[types]")
{
    check_collections();
    CHECK(
        from_bytes<std::priority_queue<char>>(from_hex("0200000000000000 00000000 61 62")).top() ==
        'b');
    CHECK(error_of<std::queue<int>>(from_hex("0000000000000001 00000000")) == errc::too_large);
    CHECK(error_of<std::valarray<int>>(from_hex("0200000000000000 01000000")) == errc::too_large);
}

TEST_CASE("standard types: smart pointers to numbers, strings and containers", "[types]")
{
    // A new object, of a new class that is the pointer's own and has version 0.
    CHECK(*golden(std::make_unique<short>(7), "01 00000000 00 00000000 0700") == 7);
    CHECK(!golden(std::unique_ptr<double>(), "00"));
    auto const text = std::make_shared<std::string const>("a");
    auto const twice =
        golden(std::pair(text, text), "01 00000000 00 00000000 0100000000000000 61 02 00000000");
    CHECK((*twice.first == "a" && twice.first == twice.second));
    golden(std::make_unique<std::vector<char>>(1, 'a'),
           "01 00000000 00 00000000 0100000000000000 61");
    // The address sanitizer would report the string as leaked.
    CHECK(error_of<std::unique_ptr<std::string>>(from_hex("01 00000000 00 00000000 01")) ==
          errc::truncated);
}

struct bare_interface {
    virtual ~bare_interface() = default;
    virtual void run() = 0;
};

TEST_CASE("standard types: an abstract class behind a raw pointer needs no serialize", "[types]")
{
    same(static_cast<bare_interface*>(nullptr), "00");
}

/// It only has the name of a standard class.
struct queue : std::queue<short> {
    char mark = 'm';
    void serialize(auto& archive, unsigned) { archive& mark; }
};
struct longer_path : std::filesystem::path {};
struct named_members {
    using stack = int;
    template <class>
    struct queue {};
    enum valarray {};
    int path = 0;
};
static_assert(!perdure::detail::path_type<longer_path> &&
              !perdure::detail::built_in_value<named_members> &&
              !perdure::detail::built_in_collection<named_members>);

TEST_CASE("standard types: a derived class keeps its serialize", "[types]")
{
    golden(queue(), "00000000 6d");
}

template <class Member>
struct forgets {
    Member member{};
    void serialize(auto&, unsigned) {}
};

template <class Member>
void check_is_missed(Member const& value)
{
    CHECK(refusal(forgets<Member>{}).empty());
    CHECK_THAT(refusal(forgets<Member>{value}), Catch::Contains("loses its member 'member'"));
}

TEST_CASE("standard types: a trial finds a forgotten member", "[types]")
{
    check_is_missed(std::expected<short, char>(1));
    check_is_missed(std::expected<void, char>(std::unexpect));
    check_is_missed(std::flat_set{'a'});
    check_is_missed(std::filesystem::path("a"));
    check_is_missed(2026y / May / 4);
    check_is_missed(hh_mm_ss(1s));
    check_is_missed(pushed<std::queue<short>>({1}));
    check_is_missed(std::valarray<short>{1});
}

} // namespace standard_types_test
