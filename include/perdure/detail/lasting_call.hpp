// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETAIL_LASTING_CALL_HPP
#define PERDURE_DETAIL_LASTING_CALL_HPP

#include <cstddef>
#include <functional>
#include <memory>
#include <tuple>
#include <type_traits>
#include <utility>

/* An attempt's operation runs after its function has returned. A reference parameter would dangle
 * by then if its argument was converted, such as a literal to std::string const&.
 */
namespace perdure::detail {

/// Converts a value to a T that lives as long as `owner`, which keeps its earlier values too.
template <class T, class From>
T& keep_as(std::shared_ptr<void>& owner, From const& from)
{
    struct kept {
        std::shared_ptr<void> earlier;
        T value;
    };
    auto const convert = [&]() -> T {
        if constexpr (std::is_scalar_v<T>)
            return static_cast<T>(from);
        else
            return from;
    };
    auto* const k = new kept{owner, convert()}; // T may be immovable.
    owner.reset(k);
    return k->value;
}

/// The parameters of a callable, as std::invoke counts them. Empty if they are not known.
template <class F>
struct invoked_parameters {
    using type = std::tuple<>;
};
template <class R, class... P>
struct invoked_parameters<R (*)(P...)> {
    using type = std::tuple<P...>;
};
template <class R, class C, class... P>
struct invoked_parameters<R (C::*)(P...)> {
    using type = std::tuple<C*, P...>;
    using without_object = std::tuple<P...>;
};
template <class R, class... P>
struct invoked_parameters<R (*)(P...) noexcept> : invoked_parameters<R (*)(P...)> {};
template <class R, class C, class... P>
struct invoked_parameters<R (C::*)(P...) noexcept> : invoked_parameters<R (C::*)(P...)> {};
template <class R, class C, class... P>
struct invoked_parameters<R (C::*)(P...) const> : invoked_parameters<R (C::*)(P...)> {};
template <class R, class C, class... P>
struct invoked_parameters<R (C::*)(P...) const noexcept> : invoked_parameters<R (C::*)(P...)> {};
template <class F>
using call_operator_parameters =
    typename invoked_parameters<decltype(&F::operator())>::without_object;
template <class F>
    requires requires { typename call_operator_parameters<F>; }
struct invoked_parameters<F> {
    using type = call_operator_parameters<F>;
};

/// A reference to volatile binds in the same ways as others do, except to a temporary.
template <class Parameter, class Arg>
concept binds_temporary =
    std::is_reference_v<Parameter> &&
    !std::is_convertible_v<Arg const&, std::remove_reference_t<Parameter> const volatile&> &&
    std::is_convertible_v<Arg const&, std::remove_cvref_t<Parameter>>;

template <class Parameters, std::size_t I, class Arg>
concept converts_argument = (std::tuple_size<Parameters>::value > I) &&
                            binds_temporary<std::tuple_element_t<I, Parameters>, Arg>;

template <class Parameters, std::size_t I, class Arg>
auto&& lasting_argument([[maybe_unused]] std::shared_ptr<void>& owner, Arg& arg)
{
    if constexpr (converts_argument<Parameters, I, Arg>) {
        using parameter = std::tuple_element_t<I, Parameters>;
        return static_cast<parameter>(detail::keep_as<std::remove_cvref_t<parameter>>(owner, arg));
    } else {
        return arg;
    }
}

template <std::size_t... I, class F, class... Args>
auto lasting_call(std::index_sequence<I...>, [[maybe_unused]] std::shared_ptr<void>& owner, F& f,
                  Args const&... args)
{
    return std::invoke(
        f, detail::lasting_argument<typename invoked_parameters<std::remove_const_t<F>>::type, I>(
               owner, args)...);
}
/// As std::invoke, but converted arguments live as long as `owner`.
template <class F, class... Args>
auto lasting_call(std::shared_ptr<void>& owner, F& f, Args const&... args)
{
    return detail::lasting_call(std::index_sequence_for<Args...>(), owner, f, args...);
}

} // namespace perdure::detail

#endif
