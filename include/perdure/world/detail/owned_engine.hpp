// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_OWNED_ENGINE_HPP
#define PERDURE_WORLD_DETAIL_OWNED_ENGINE_HPP

#include <memory>
#include <utility>

namespace perdure::detail {

/** The pointer from a public object to its engine, which lives until its operations have ended. The
 *  destructor calls abandon() on the engine.
 *
 *  If the engine is a call_target, `->` and the destructor first start queued calls. So code that may
 *  run on any thread must use shared().
 *
 *  @tparam Engine  with a function abandon()
 */
template <class Engine>
class owned_engine : public std::shared_ptr<Engine> {
    static constexpr bool takes_calls()
    {
        return requires(Engine& e) { e.starts; };
    }

public:
    owned_engine() = default;
    owned_engine(std::shared_ptr<Engine> e) : std::shared_ptr<Engine>(std::move(e))
    {
        if constexpr (takes_calls())
            if (*this)
                shared()->accept_calls(shared()->executor());
    }
    owned_engine(owned_engine&&) noexcept = default;
    owned_engine& operator=(owned_engine&& other) noexcept
    {
        owned_engine before(std::move(other));
        this->swap(before);
        return *this;
    }
    ~owned_engine()
    {
        if (!*this)
            return;
        if constexpr (takes_calls())
            if (shared()->starts)
                shared()->starts->start_all();
        shared()->abandon();
    }

    Engine* operator->() const
    {
        if constexpr (takes_calls())
            shared()->start_own_calls();
        return this->get();
    }

    /// For code that must keep the engine alive.
    std::shared_ptr<Engine> const& shared() const noexcept { return *this; }
};

} // namespace perdure::detail

#endif
