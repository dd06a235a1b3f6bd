// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SIMULATION_DETAIL_KERNEL_CALL_TABLE_HPP
#define PERDURE_SIMULATION_DETAIL_KERNEL_CALL_TABLE_HPP

#include <perdure/simulation/detail/kernel/process.hpp>

#include <array>
#include <bit>
#include <cstddef>
#include <string>
#include <type_traits>
#include <utility>

namespace perdure::simulation::detail::kernel {

using call_arguments = std::array<long, 6>;

/// The simulated system calls, by their numbers.
class call_table {
public:
    /// `f` takes the process and the call's arguments, and returns the result or -errno.
    template <class... A>
    void add(long number, long (*f)(process&, A...))
    {
        entries_[static_cast<std::size_t>(number)] = {reinterpret_cast<erased>(f), &invoke<A...>,
                                                      &text_of<A...>};
    }
    /// The call always has this result, and no effect.
    template <long Result>
    void answer(long number)
    {
        add(
            number, +[](process&) { return Result; });
    }

    bool contains(long number) const noexcept
    {
        auto const i = static_cast<std::size_t>(number);
        return i < entries_.size() && entries_[i].function;
    }
    long operator()(long number, process& p, call_arguments const& a) const
    {
        auto const& e = entries_[static_cast<std::size_t>(number)];
        return e.invoke(e.function, p, a);
    }
    /// Formats the arguments that the simulator uses: ("data/log", 2).
    std::string text(long number, call_arguments const& a) const
    {
        return entries_[static_cast<std::size_t>(number)].text(a);
    }

private:
    using erased = void (*)();
    struct entry {
        erased function = nullptr;
        long (*invoke)(erased, process&, call_arguments const&) = nullptr;
        std::string (*text)(call_arguments const&) = nullptr;
    };

    template <class T>
    static T convert(long word) noexcept
    {
        if constexpr (std::is_pointer_v<T>)
            return std::bit_cast<T>(word);
        else
            return static_cast<T>(word);
    }
    template <class... A>
    static long invoke(erased f, process& p, [[maybe_unused]] call_arguments const& a)
    {
        return [&]<std::size_t... I>(std::index_sequence<I...>) {
            return reinterpret_cast<long (*)(process&, A...)>(f)(p, convert<A>(a[I])...);
        }(std::index_sequence_for<A...>());
    }

    template <class T>
    static std::string text_of_one(long word)
    {
        if constexpr (std::is_same_v<T, char const*>)
            return word == 0 ? "null" : '"' + std::string(convert<T>(word)) + '"';
        else if constexpr (std::is_pointer_v<T>)
            return word == 0 ? "null" : "...";
        else
            return std::to_string(convert<T>(word));
    }
    template <class... A>
    static std::string text_of([[maybe_unused]] call_arguments const& a)
    {
        std::string text;
        [[maybe_unused]] std::size_t i = 0;
        ((text += i == 0 ? "" : ", ", text += text_of_one<A>(a[i++])), ...);
        return '(' + text + ')';
    }

    std::array<entry, 512> entries_{};
};

} // namespace perdure::simulation::detail::kernel

#endif
