// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The compiler must warn of a view once for each line that says so, and must compile all of them.

#include <perdure/durable/durable.hpp>
#include <perdure/workflow/workflows.hpp>

#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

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
struct incomplete;

void query(perdure::durable<shop, int>& s, perdure::workflows& w)
{
    auto const ignore = [](perdure::error_code, auto const&) {};
    (void)s.async_query(&shop::view);                           // warns
    s.async_query(&shop::part, 1, ignore);                      // warns
    (void)s.async_query([](shop const& x) { return &x.text; }); // warns
    (void)w.async_query<shop>(
        [](shop const&) { return std::optional<std::string_view>(); }); // warns

    s.async_query(&shop::name, ignore);
    (void)s.async_query([](shop const&) { return std::shared_ptr<incomplete>(); });
}

void open(perdure::durable<shop, int>& right, perdure::durable<renamed, std::string>& single)
{
    (void)right.async_open();
    (void)single.async_open(); // warns
}

using perdure::detail::holds_view;
static_assert(holds_view<std::vector<std::pair<int, std::string_view>>>::value);
static_assert(!holds_view<std::vector<std::pair<int, std::string>>>::value);
