// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_GUARDED_HPP
#define PERDURE_WORLD_DETAIL_GUARDED_HPP

#include <memory>
#include <type_traits>
#include <utility>

namespace perdure::detail {

/// A handler that does nothing once its owner has ended or is gone. The owner stays alive during
/// the call, so the program's code may destroy it there. `Owner` has `has_ended()`.
template <class Owner, class F>
struct guarded_handler {
    template <class... Results>
        requires std::is_invocable_v<F&, Results...>
    // NOLINTNEXTLINE(performance-unnecessary-value-param): they are moved
    void operator()(Results... results)
    {
        if (auto const alive = owner.lock(); alive && !alive->has_ended())
            f(std::move(results)...);
    }

    std::weak_ptr<Owner> owner;
    F f;
};

template <class Owner, class F>
guarded_handler<Owner, F> guarded(std::weak_ptr<Owner> owner, F f)
{
    return {std::move(owner), std::move(f)};
}

} // namespace perdure::detail

#endif
