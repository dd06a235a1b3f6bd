// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "model.hpp"
#include "support/catch.hpp"
#include <perdure/snapshot/codec.hpp>
#include <perdure/wal/detail/ending_logs.hpp>
#include <perdure/world/detail/forks.hpp>

#include <memory>
#include <string_view>
#include <system_error>
#include <tuple>
#include <typeinfo>

using namespace perdure;

namespace {

template <class T>
void copy_by_archive(T const& from, T& to)
{
    memory_sink sink;
    portable_codec{}.encode(from, sink);
    memory_source source(sink.bytes());
    portable_codec{}.decode(source, to);
}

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

TEST_CASE("hidden library: the program saves the classes that it exports", "[types]")
{
    std::unique_ptr<hidden_model::shape> loaded;
    copy_by_archive(hidden_model::make_square(), loaded);
    CHECK(loaded->corners() == 4);
}

TEST_CASE("hidden library: pointers into its objects survive an archive", "[types]")
{
    using namespace hidden_model;
    std::tuple<box, std::shared_ptr<item>, label*> saved, loaded;
    std::get<0>(saved).shared = std::get<1>(saved) = std::make_shared<item>();
    std::get<2>(saved) = &std::get<0>(saved).part;
    copy_by_archive(saved, loaded);
    CHECK(std::get<1>(loaded) == std::get<0>(loaded).shared);
    CHECK(std::get<2>(loaded) == &std::get<0>(loaded).part);
}

TEST_CASE("hidden library: it has the program's errors and variables", "[types]")
{
    CHECK(hidden_model::closed() == std::error_code(make_error_code(errc::closed)));
    CHECK(hidden_model::process_variables()[0] == &detail::ending_logs::instance());
    CHECK(hidden_model::process_variables()[1] == &detail::forks_under_way());
}
