// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_RUN_ON_HPP
#define PERDURE_WORLD_DETAIL_RUN_ON_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/config.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/execution.hpp>
#include <boost/asio/prefer.hpp>
#include <boost/asio/require.hpp>

#include <concepts>
#include <cstddef>
#include <new>
#include <type_traits>
#include <utility>

namespace perdure::detail {

/** A function that is called later. It need not be copyable, and takes no memory from the heap unless it is large.
 *
 *  Each type of function costs the compiler two functions here, and more than twenty in an executor or a std::function.
 */
class plain_function {
public:
    plain_function() = default;
    template <class F>
        requires(!std::same_as<F, plain_function>)
    plain_function(F f) : act_(&act<F>)
    {
        if constexpr (fits<F>)
            ::new (room()) F(std::move(f));
        else
            ::new (room()) F*(new F(std::move(f)));
    }
    plain_function(plain_function&& other) noexcept : act_(std::exchange(other.act_, nullptr))
    {
        if (act_)
            act_(step::end, other.room(), room());
    }
    ~plain_function()
    {
        if (act_)
            act_(step::end, room(), nullptr);
    }

    explicit operator bool() const noexcept { return act_ != nullptr; }
    void operator()() { act_(step::call, room(), nullptr); }

private:
    enum class step : bool { call, end };
    static constexpr std::size_t room_size = 9 * sizeof(void*);
    template <class F>
    static constexpr bool fits = std::is_nothrow_move_constructible_v<F> &&
                                 sizeof(F) <= room_size && alignof(F) <= alignof(void*);

    /// Calls the function stored `here`, or destroys it after moving it `there` unless that is
    /// null.
    template <class F>
    static void act(step s, void* here, void* there)
    {
        F* const f = fits<F> ? static_cast<F*>(here) : *static_cast<F**>(here);
        if (s == step::call) {
            (*f)();
        } else if constexpr (fits<F>) {
            if (there)
                ::new (there) F(std::move(*f));
            f->~F();
        } else if (there) {
            ::new (there) F*(f);
        } else {
            delete f;
        }
    }
    void* room() noexcept { return room_; }

    void (*act_)(step, void*, void*) = nullptr;
    alignas(void*) std::byte room_[room_size];
};

/// Like asio::post, for a function without associated executor or allocator.
PERDURE_DECL void run_on(asio::any_io_executor const&, plain_function);
/// The same for asio::dispatch.
PERDURE_DECL void dispatch_to(asio::any_io_executor const&, plain_function);

#if PERDURE_BODIES

PERDURE_DECL void run_on(asio::any_io_executor const& executor, plain_function f)
{
    asio::prefer(asio::require(executor, asio::execution::blocking.never),
                 asio::execution::relationship.fork)
        .execute(std::move(f));
}

PERDURE_DECL void dispatch_to(asio::any_io_executor const& executor, plain_function f)
{
    asio::prefer(executor, asio::execution::blocking.possibly).execute(std::move(f));
}

#endif

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
