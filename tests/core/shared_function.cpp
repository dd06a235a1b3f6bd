// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include <perdure/detail/shared_function.hpp>

#include <functional>
#include <memory>
#include <utility>

using perdure::detail::shared_function;

TEST_CASE("copies of a shared_function share its target, and the last one destroys it")
{
    auto calls = std::make_shared<int>(0);
    std::weak_ptr<int> const alive = calls;
    shared_function<int()> first = [calls = std::move(calls), own = 0]() mutable { return ++own; };
    auto second = first;
    CHECK(first() == 1);
    CHECK(second() == 2);
    first = nullptr;
    CHECK_FALSE(first);
    CHECK_FALSE(alive.expired());
    first = std::exchange(second, nullptr);
    CHECK(first() == 3);
    first = [] { return 0; };
    CHECK(alive.expired());
}

TEST_CASE("a shared_function takes targets and arguments that can only move, and references")
{
    shared_function<void(std::unique_ptr<int>, int&)> const add =
        [own = std::make_unique<int>(2)](std::unique_ptr<int> given, int& sum) {
            return sum = *own + *given;
        };
    int sum = 0;
    add(std::make_unique<int>(3), sum);
    CHECK(sum == 5);
}

TEST_CASE("an empty target makes an empty shared_function")
{
    int (*const null)() = nullptr;
    CHECK_FALSE(shared_function<int()>(null));
    CHECK_FALSE(shared_function<int()>(std::function<int()>()));
    CHECK(shared_function<int()>(std::function<int()>([] { return 7; }))() == 7);
}
