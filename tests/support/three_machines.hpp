// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SUPPORT_THREE_MACHINES_HPP
#define PERDURE_TESTS_SUPPORT_THREE_MACHINES_HPP

#include "support/catch.hpp"
#include "support/simulated_group.hpp"
#include <perdure/replicated/options.hpp>

#include <chrono>
#include <string>
#include <utility>

/// Simulated machines 1 to 3, on which a test constructs objects and waits for their operations.
struct three_machines : simulated_group<'1'> {
    three_machines()
    {
        for (perdure::member_id id = 1; id <= 3; ++id)
            add_idle_machine(name(id));
    }

    perdure::simulation::world world(perdure::member_id id = 1)
    {
        return machines.world_of(name(id));
    }
    std::string address(perdure::member_id id) { return address_of(id).address; }
    perdure::replicated_options member(perdure::member_id id)
    {
        return {.directory = "group", .self = id, .members = addresses(3)};
    }
    void pass() { machines.run_for(std::chrono::seconds(3)); }

    template <class Operation>
    void run(Operation operation)
    {
        auto const ec = error_of(std::move(operation));
        REQUIRE(ec == perdure::error_code());
    }
    template <class Result, class Operation>
    Result get(Operation operation)
    {
        auto [ec, result] = wait_for<Result>(std::move(operation));
        REQUIRE(ec == perdure::error_code());
        return std::move(result);
    }
};

#endif
