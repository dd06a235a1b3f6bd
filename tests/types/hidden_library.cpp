// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "model.hpp"
#include "support/catch.hpp"
#include <perdure/detail/ending_owners.hpp>
#include <perdure/snapshot/codec.hpp>
#include <perdure/world/detail/forks.hpp>

#include <memory>
#include <string_view>
#include <system_error>
#include <typeinfo>

using namespace perdure;

namespace {

unsigned announced_version(std::string_view name)
{
    for (auto const* c = detail::versioned_class::newest; c; c = c->next)
        if (c->name == name)
            return c->version;
    return 0;
}

} // namespace

TEST_CASE("hidden library: members announce its class versions while it is loaded", "[types]")
{
    auto const square = hidden_model::make_square();
    auto const& object = *square;
    CHECK(announced_version(typeid(object).name()) == 7);

    auto unloaded = std::make_unique<detail::versioned_class>("unloaded", 1U, nullptr);
    auto const later = std::make_unique<detail::versioned_class>("later", 2U, nullptr);
    unloaded.reset();
    CHECK(announced_version("unloaded") == 0);
    CHECK(announced_version("later") == 2);
}

TEST_CASE("hidden library: it has the program's errors and variables", "[types]")
{
    CHECK(hidden_model::closed() == std::error_code(make_error_code(errc::closed)));
    CHECK(hidden_model::process_variables()[0] == &detail::ending_owners::all());
    CHECK(hidden_model::process_variables()[1] == &detail::forks_under_way());
}
