// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SUPPORT_THREE_MACHINES_HPP
#define PERDURE_TESTS_SUPPORT_THREE_MACHINES_HPP

#include "support/catch.hpp"
#include <perdure/replicated/options.hpp>
#include <perdure/simulation/cluster.hpp>

#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>

/// Simulated machines 1 to 3, on which a test constructs objects and waits for their operations.
struct three_machines {
    three_machines()
    {
        for (auto const* const name : {"1", "2", "3"})
            cluster.add(name,
                        [](perdure::simulation::world const&) { return std::make_shared<int>(); });
    }

    perdure::simulation::world world(perdure::member_id id = 1)
    {
        return cluster.world_of(std::to_string(id));
    }
    std::string address(perdure::member_id id)
    {
        return cluster.address(std::to_string(id)).to_string() + ":7000";
    }
    perdure::replicated_options member(perdure::member_id id)
    {
        return {.directory = "group",
                .self = id,
                .members = {{1, address(1)}, {2, address(2)}, {3, address(3)}}};
    }
    void pass() { cluster.run_for(std::chrono::seconds(3)); }

    /// Runs a deferred operation, and assigns its result to `*result`, if you pass one.
    template <class Operation, class Result = void>
    perdure::error_code error_of(Operation operation, [[maybe_unused]] Result* result = nullptr)
    {
        std::optional<perdure::error_code> got;
        std::move(operation)([&](perdure::error_code ec, [[maybe_unused]] auto const&... values) {
            got = ec;
            if constexpr (!std::is_void_v<Result>)
                ((*result = values), ...);
        });
        REQUIRE(cluster.run_until([&] { return got.has_value(); }, std::chrono::minutes(1)));
        return got.value();
    }
    template <class Operation>
    void run(Operation operation)
    {
        auto const ec = error_of(std::move(operation));
        REQUIRE(ec == perdure::error_code());
    }
    template <class Result, class Operation>
    Result get(Operation operation)
    {
        Result result{};
        auto const ec = error_of(std::move(operation), &result);
        REQUIRE(ec == perdure::error_code());
        return result;
    }

    perdure::simulation::cluster cluster{1};
};

#endif
