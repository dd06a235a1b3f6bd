// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SUPPORT_RUN_TASK_HPP
#define PERDURE_TESTS_SUPPORT_RUN_TASK_HPP

#include <perdure/workflow/result.hpp>
#include <perdure/workflow/work_pool.hpp>

#include <cstddef>
#include <functional>
#include <memory>
#include <string>
#include <typeinfo>
#include <utility>
#include <vector>

namespace test {

/// Gives a pool one attempt of a task with the key "key", as a workflow would.
inline void run_task(perdure::work_pool& pool, std::string function,
                     std::vector<std::byte> argument,
                     std::function<void(perdure::workflow_result const&)> done)
{
    namespace detail = perdure::detail;
    auto const home = std::make_shared<detail::step_home>();
    home->services[typeid(perdure::work_pool)] = &pool;
    auto const a = std::make_shared<detail::step_attempt>();
    a->work = std::make_shared<detail::step_work>();
    a->info = {.key = "key", .home = home, .running = a};
    a->ended = [done = std::move(done)](detail::workflow_entry&& e) {
        done(perdure::workflow_result({e.failed, std::move(e.error), std::move(e.result)}));
    };
    detail::on_worker<void>{std::move(function), std::move(argument)}(a);
}

} // namespace test

#endif
