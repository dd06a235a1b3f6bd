// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETAIL_SHARED_FUNCTION_HPP
#define PERDURE_DETAIL_SHARED_FUNCTION_HPP

#include <boost/assert.hpp>

#include <atomic>
#include <cstddef>
#include <type_traits>

namespace perdure::detail {

/// The part of a shared_function that does not depend on its signature.
class shared_target {
public:
    shared_target() = default;
    shared_target(shared_target const& other) noexcept : target_(other.target_)
    {
        if (target_)
            target_->owners.fetch_add(1, std::memory_order_relaxed);
    }
    shared_target(shared_target&& other) noexcept : target_(other.target_)
    {
        other.target_ = nullptr;
    }
    /// The old target is destroyed last, because its destructor may use this object.
    shared_target& operator=(shared_target other) noexcept
    {
        auto* const old = target_;
        target_ = other.target_;
        other.target_ = old;
        return *this;
    }
    ~shared_target()
    {
        if (target_ && target_->owners.fetch_sub(1, std::memory_order_acq_rel) == 1)
            target_->destroy(target_);
    }

    explicit operator bool() const noexcept { return target_ != nullptr; }

protected:
    struct header {
        void (*destroy)(header*);
        std::atomic<std::size_t> owners = 1;
    };

    header* target_ = nullptr;
};

template <class Signature>
class shared_function;

/* A callback between engines. It differs from std::function in two ways: copies share the target, so
 * the target need not be copyable, and a lambda costs the compiler 3 functions instead of 20.
 *
 * An empty std::function or a null pointer makes an empty one.
 */
template <class Result, class... Arguments>
class shared_function<Result(Arguments...)> : public shared_target {
public:
    shared_function() = default;
    shared_function(std::nullptr_t) noexcept {}

    template <class F>
        requires(!std::is_same_v<F, shared_function> &&
                 std::is_invocable_r_v<Result, F&, Arguments...>)
    shared_function(F f)
    {
        // A lambda without captures converts to bool too, but implicitly, and is never empty.
        if constexpr (std::is_pointer_v<F> ||
                      (std::is_constructible_v<bool, F&> && !std::is_convertible_v<F&, bool>))
            if (!f)
                return;
        target_ = new target<F>{{{&target<F>::end}, &target<F>::run}, static_cast<F&&>(f)};
    }

    Result operator()(Arguments... arguments) const
    {
        BOOST_ASSERT(target_);
        return static_cast<callable*>(target_)->call(target_,
                                                     static_cast<Arguments&&>(arguments)...);
    }

private:
    struct callable : header {
        Result (*call)(header*, Arguments&&...);
    };

    template <class F>
    struct target : callable {
        F f;

        static Result run(header* self, Arguments&&... arguments)
        {
            return static_cast<Result>(
                static_cast<target*>(self)->f(static_cast<Arguments&&>(arguments)...));
        }
        static void end(header* self) { delete static_cast<target*>(self); }
    };
};

} // namespace perdure::detail

#endif
