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
 *  @tparam Engine  with a function abandon()
 */
template <class Engine>
class owned_engine : public std::shared_ptr<Engine> {
public:
    owned_engine() = default;
    owned_engine(std::shared_ptr<Engine> e) noexcept : std::shared_ptr<Engine>(std::move(e)) {}
    owned_engine(owned_engine&&) noexcept = default;
    owned_engine& operator=(owned_engine&& other) noexcept
    {
        owned_engine before(std::move(other));
        this->swap(before);
        return *this;
    }
    ~owned_engine()
    {
        if (*this)
            (*this)->abandon();
    }

    /// For code that must keep the engine alive.
    std::shared_ptr<Engine> const& shared() const noexcept { return *this; }
};

} // namespace perdure::detail

#endif
