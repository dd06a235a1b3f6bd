// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Results that may dangle. Each must give one error, with the words of its comment: see mistakes.sh.
// No other errors.

#include <perdure/durable/durable.hpp>
#include <perdure/transaction/prepared_state.hpp>
#include <perdure/workflow/workflows.hpp>

#include <any>
#include <array>
#include <expected>
#include <filesystem>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

namespace {

struct person {
    int age = 0;
    std::string_view name;
};
struct employee : person {
    std::string team;
};
struct answer {
    std::optional<int> count;
    std::string text;
    std::array<std::map<int, std::optional<person>>, 2> people;
};
struct verdict {
    bool ok = false;
    char const* reasons[2] = {};
};
struct tree {
    std::string name;
    std::vector<tree> children;
};
struct incomplete;
struct owning : tree {
    std::optional<std::string> note;
    std::variant<bool, std::string> choice;
    std::filesystem::path path;
    std::any anything;
    std::shared_ptr<incomplete> shared;
    perdure::error_code error;
    int bits : 3;
    union {
        int whole;
        float part;
    };
    char text[4096];
};

using perdure::detail::holds_view;
static_assert(holds_view<person>() && holds_view<employee>() && holds_view<answer>());
static_assert(holds_view<verdict>() && holds_view<std::variant<int, person>>());
static_assert(holds_view<std::map<int, std::string>::const_iterator>());
static_assert(holds_view<std::vector<std::pair<int, std::string_view>>>());
static_assert(holds_view<std::tuple<int, std::reference_wrapper<int>>>());
static_assert(!holds_view<std::vector<std::pair<int, std::string>>>());
static_assert(!holds_view<tree>() && !holds_view<owning>() && !holds_view<std::monostate>());

template <class Result>
struct reply {
    int code = 0;
    Result result;
};
static_assert(holds_view<std::expected<std::string_view, int>>());
static_assert(holds_view<std::expected<void, std::string_view>>());
static_assert(holds_view<reply<std::expected<std::string_view, int>>>());
static_assert(holds_view<reply<std::expected<int, std::string_view>>>());
static_assert(!holds_view<std::expected<void, std::string>>());
static_assert(!holds_view<reply<std::expected<int, std::string>>>());

} // namespace

struct shop {
    std::string text;
    std::string_view view() const { return text; }
    std::string const& name() const { return text; }
    std::span<char const> part(int) const { return text; }
    int apply(int) { return 0; }
    void serialize(auto& archive, unsigned) { archive& text; }
};
struct renamed {
    std::string text;
    std::string_view apply(std::string const& name) { return text = name; }
    void serialize(auto& archive, unsigned) { archive& text; }
};
struct judge {
    static constexpr bool views_are_constant = true;
    char const* apply(int) { return "accepted"; }
    void serialize(auto&, unsigned) {}
};

struct reserving : judge {
    bool prepare(int) { return true; }
    void commit(int) {}
    void abort(int) {}
};
static_assert(perdure::detail::has_constant_views<perdure::prepared_state<reserving, int>>);

auto const ignore = [](perdure::error_code, auto const&) {};

void right(perdure::durable<shop, int>& s, perdure::durable<judge, int>& j)
{
    s.async_query(&shop::name, ignore);
    j.async_execute(1, ignore);
    j.async_query([](judge const&) { return std::string_view("fair"); }, ignore);
}

#if defined(MISTAKES) // Linters see a file that compiles.
void wrong(perdure::durable<shop, int>& s, perdure::durable<renamed, std::string>& r,
           perdure::workflows& w)
{
    // error: returns a view
    (void)s.async_query(&shop::view);
    // error: returns a view
    s.async_query(&shop::part, 1, ignore);
    // error: returns a view
    (void)s.async_query([](shop const& x) { return person{1, x.text}; });
    // error: returns a view
    (void)w.async_query<shop>([](shop const& x) { return &x.text; });
    // error: returns a view
    r.async_execute(std::string("name"), ignore);
}
#endif
