// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SUPPORT_KEY_VALUE_HPP
#define PERDURE_TESTS_SUPPORT_KEY_VALUE_HPP

#include <perdure/simulation/history.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <ostream>
#include <string>
#include <utility>

namespace test {

/** The model of one key in a store, for check_linearizability(): a register that is read, written
 *  and changed by compare-and-swap. Each key is checked separately.
 *
 *      simulation::history<key_value::command, key_value::result> history;
 *      auto const call = history.call(client, key_value::put("colour", "green"));
 *
 *  A result is the key's value after the operation. It is empty if the key has no value, or if a
 *  compare_and_swap found an unexpected value.
 *
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
class key_value {
public:
    /// A client's request, made by the functions below.
    struct command {
        /// Named as the functions.
        enum class kind : std::uint8_t {
            get,             ///< Only reads.
            put,             ///< Replaces.
            append,          ///< Appends.
            compare_and_swap ///< Replaces the expected value.
        };
        kind what = kind::get; ///< The operation.
        std::string key{};     ///< The key that it applies to.
        /// The value that compare_and_swap expects; empty if the key must have no value yet.
        std::optional<std::string> expected{};
        std::string value{}; ///< To be put, or appended.

        friend bool operator==(command const&, command const&) = default;
        friend std::ostream& operator<<(std::ostream& out, command const& c)
        {
            using perdure::simulation::detail::print_value;
            constexpr char const* names[] = {"get ", "put ", "append ", "compare_and_swap "};
            print_value(out << names[static_cast<std::size_t>(c.what)], c.key);
            if (c.what == kind::compare_and_swap)
                print_value(out << ' ', c.expected);
            if (c.what != kind::get)
                print_value(out << ' ', c.value);
            return out;
        }
    };
    /// The response to a command.
    using result = std::optional<std::string>;

    /// Reads the key's value.
    static command get(std::string key) { return {command::kind::get, std::move(key)}; }
    /// Replaces the key's value.
    static command put(std::string key, std::string value)
    {
        return {command::kind::put, std::move(key), {}, std::move(value)};
    }
    /// Appends to the key's value.
    static command append(std::string key, std::string value)
    {
        return {command::kind::append, std::move(key), {}, std::move(value)};
    }
    /// Replaces the key's value if it equals `expected`.
    static command compare_and_swap(std::string key, std::optional<std::string> expected,
                                    std::string desired)
    {
        return {command::kind::compare_and_swap, std::move(key), std::move(expected),
                std::move(desired)};
    }

    /// Applies a command.
    result apply(command const& c)
    {
        switch (c.what) {
        case command::kind::get:
            break;
        case command::kind::compare_and_swap:
            if (value_ != c.expected)
                return std::nullopt;
            [[fallthrough]];
        case command::kind::put:
            value_ = c.value;
            break;
        case command::kind::append:
            value_ = value_.value_or("") + c.value;
            break;
        }
        return value_;
    }
    static std::string const& key(command const& c) { return c.key; } ///< Judges keys apart.
    static bool reads(command const& c)
    {
        return c.what == command::kind::get;
    } ///< Whether it is a get().
    friend bool operator==(key_value const&, key_value const&) = default;
    friend std::size_t hash_value(key_value const& s) { return std::hash<result>()(s.value_); }

private:
    result value_;
};

} // namespace test

#endif
