// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SNAPSHOT_HARD_TYPES_HPP
#define PERDURE_TESTS_SNAPSHOT_HARD_TYPES_HPP

#include <perdure/snapshot/codec.hpp>

#include <boost/preprocessor/repetition/enum_params.hpp>

#include <any>
#include <atomic>
#include <functional>
#include <mutex>
#include <string>
#include <tuple>
#include <vector>

// Types that a structured binding refuses, or whose members are hard to name. Each saves only `n`.
namespace hard_types {

inline int global = 0, global_throws = 0;
struct undefined;
struct base {
    int inherited = 0;
};
struct empty {};
struct greedy {
    greedy() = default;
    greedy(auto&&) {} // NOLINT(bugprone-forwarding-reference-overload)
};
struct greedy_by_value {
    greedy_by_value() = default;
    greedy_by_value(auto) {}
    int inherited = 0;
};
struct picky {
    picky(std::convertible_to<int> auto) {}
};
struct only_explicit {
    explicit only_explicit(int = 0) {}
};
struct no_default {
    no_default(int, int) {}
};

// NOLINTBEGIN(bugprone-macro-parentheses)
#define HARD_TYPE(name, count, ...)                                                                \
    struct name __VA_ARGS__;                                                                       \
    void serialize(auto& archive, name& value, unsigned)                                           \
    {                                                                                              \
        archive& value.n;                                                                          \
    }                                                                                              \
    static_assert(members_of<name> == (count));                                                    \
    inline bool const name##_is_listed = add<name>();
// NOLINTEND(bugprone-macro-parentheses)

template <class T>
inline constexpr std::size_t members_of = 0;
template <perdure::detail::listable T>
inline constexpr std::size_t members_of<T> = perdure::member_access::count<T>();

/// Each saves an object with initial values, and checks it as a command is checked.
inline std::vector<void (*)()> round_trips;
template <class T>
bool add()
{
    round_trips.push_back([] {
        T const value{};
        perdure::detail::member_watch watch;
        perdure::memory_sink sink;
        context_of(sink).members = &watch;
        perdure::portable_codec().encode(value, sink);
        perdure::detail::check_copy(
            &watch, [&](perdure::byte_sink& to) { perdure::portable_codec().encode(value, to); });
    });
    return true;
}

// clang-format off
HARD_TYPE(single, 1, { int n; })
HARD_TYPE(usual, 6, { std::string a; std::vector<int> b; std::map<int, int> c; std::optional<int> d; std::variant<int, std::string> e; int n; })
HARD_TYPE(nested, 3, { base a; empty b; int n; })
HARD_TYPE(with_base, 0, : base { int n; })
HARD_TYPE(with_empty_base, 1, : empty { int n; })
HARD_TYPE(with_greedy_base, 0, : greedy_by_value { int n; })
HARD_TYPE(with_library_base, 0, : std::optional<int> { int n; })
HARD_TYPE(lvalue_reference, 2, { int n; int& r = global; })
HARD_TYPE(const_reference, 2, { int n; int const& r = global; })
HARD_TYPE(c_arrays, 4, { int a[3]; std::string b[2][2]; std::array<int, 2> c; int n; })
HARD_TYPE(bit_fields, 3, { int a : 3; int : 2; mutable unsigned b : 1; int n; })
HARD_TYPE(named_union, 2, { int n; union either { int a; float b; } u; })
HARD_TYPE(anonymous_union, 0, { int a[3]; int n; union { int b; float c; }; })
HARD_TYPE(private_member, 0, { int n = 0; int get() const { return a; } private: int a = 0; })
HARD_TYPE(qualified, 4, { int const a = 1; int volatile b = 2; mutable int c = 3; int n; })
HARD_TYPE(greedy_member, 3, { int n; greedy a; std::any b; })
HARD_TYPE(greedy_by_value_member, 2, { int n; greedy_by_value a; })
HARD_TYPE(picky_member, 2, { int n; picky a = 1; })
HARD_TYPE(explicit_member, 2, { int n; only_explicit a{1}; })
HARD_TYPE(no_default_member, 2, { int n; no_default a{1, 2}; })
HARD_TYPE(fixed_members, 5, { int n; std::mutex a; std::atomic<int> b; std::unique_ptr<int> c; std::function<void()> d; })
HARD_TYPE(recursive, 2, { int n; std::vector<recursive> children; })
HARD_TYPE(no_heap, 1, { int n; static void* operator new(std::size_t) = delete; })
HARD_TYPE(longest, 64, { int n, BOOST_PP_ENUM_PARAMS(63, m); })
HARD_TYPE(friendly, 2, { int n = 0; int get() const { return a; } private: friend perdure::member_access; int a = 0; })
HARD_TYPE(polymorphic, 1, { int n = 0; virtual ~polymorphic() = default; })
HARD_TYPE(virtual_base, 1, : virtual empty { int n = 0; })
HARD_TYPE(incomplete_pointee, 2, { int n; undefined* p; })
HARD_TYPE(unusual_members, 5, { int n; int base::*a; void (*b)(); std::vector<bool> c; std::atomic_flag d; })
HARD_TYPE(throwing, 2, { int n = 0; int a = 0; throwing() { if (++global_throws == 2) throw std::exception(); } })
HARD_TYPE(too_long, 121, { int n, BOOST_PP_ENUM_PARAMS(120, m); })
#if defined(__GNUC__)
HARD_TYPE(anonymous_struct, 0, { int n; __extension__ struct { int a, b; }; })
HARD_TYPE(packed, 3, { int n; char a; [[gnu::packed]] long b; })
#endif
// clang-format on
#undef HARD_TYPE

static_assert(members_of<empty> == 0 && members_of<std::array<int, 2>> == 0);

} // namespace hard_types

#endif
