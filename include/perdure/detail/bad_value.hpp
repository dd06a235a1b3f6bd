// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETAIL_BAD_VALUE_HPP
#define PERDURE_DETAIL_BAD_VALUE_HPP

#include <perdure/config.hpp>

#include <stdexcept>
#include <string>
#include <string_view>
#include <type_traits>

namespace perdure::detail {

/// A number, a text, or a duration in milliseconds or nanoseconds, as messages show it.
template <class Value>
std::string value_text(Value const& value)
{
    if constexpr (std::is_arithmetic_v<Value>) {
        return std::to_string(value);
    } else if constexpr (requires { value.count(); }) { // Without <chrono>, which is large.
        constexpr auto per_second = Value::period::den;
        static_assert(per_second == 1000 || per_second == 1'000'000'000);
        return std::to_string(value.count()) + (per_second == 1000 ? " ms" : " ns");
    } else {
        return std::string(value);
    }
}

/// Throws std::invalid_argument "<field> is <value>; <rule>".
template <class Value>
[[noreturn]] void throw_bad_value(std::string field, Value const& value, std::string_view rule)
{
    throw std::invalid_argument(
        field.append(" is ").append(value_text(value)).append("; ").append(rule));
}

/// The same after "perdure::<type>: ", for the arguments of a class or function.
[[noreturn]] inline void throw_bad_value(char const* type, std::string const& field,
                                         std::string const& value, std::string_view rule)
{
    throw_bad_value(std::string("perdure::") + type + ": " + field, value, rule);
}

/// Checks the fields of one struct of options. `prefix` names it, such as "wal_options::".
struct option_check {
    char const* prefix;

    template <class Value>
    void operator()(bool holds, char const* field, Value const& value, char const* rule) const
    {
        if (!holds)
            throw_bad_value(std::string(prefix) + field, value, rule);
    }
};

} // namespace perdure::detail

#endif
