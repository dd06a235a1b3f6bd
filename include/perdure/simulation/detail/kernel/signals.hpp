// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SIMULATION_DETAIL_KERNEL_SIGNALS_HPP
#define PERDURE_SIMULATION_DETAIL_KERNEL_SIGNALS_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <array>
#include <bit>
#include <csignal>
#include <cstdint>
#include <functional>
#include <vector>

namespace perdure::simulation::detail::kernel {

/// A set of signals as Linux has it: bit 0 is signal 1.
using signal_set = std::uint64_t;

constexpr signal_set signal_bit(int number) noexcept
{
    return signal_set(1) << (number - 1);
}
constexpr int first_signal(signal_set s) noexcept
{
    return std::countr_zero(s) + 1;
}
constexpr bool is_signal(int number) noexcept
{
    return number >= 1 && number <= 64;
}

/// The C library sends it for pthread_cancel.
constexpr int cancellation_signal = 32;

/// The argument of rt_sigaction. The C library's struct sigaction has another layout.
struct signal_action {
    void (*handler)(int) = SIG_DFL;
    unsigned long flags = 0;
    void (*restorer)() = nullptr;
    signal_set mask = 0;

    bool ignores(int number) const noexcept
    {
        auto const harmless =
            signal_bit(SIGCHLD) | signal_bit(SIGURG) | signal_bit(SIGWINCH) | signal_bit(SIGCONT);
        return handler == SIG_IGN || (handler == SIG_DFL && (harmless & signal_bit(number)) != 0);
    }
};

/// The signals of one process.
struct signals {
    signal_action& action(int number) { return actions[static_cast<unsigned>(number - 1)]; }

    std::array<signal_action, 64> actions{};
    signal_set pending = 0;   ///< For any of its threads.
    signal_set from_test = 0; ///< If one of these ends the process, that is no failure.
    std::vector<std::function<void()>> listeners; ///< Called when a signal becomes pending.
};

} // namespace perdure::simulation::detail::kernel

#include <perdure/detail/restore_qt_macros.hpp>

#endif
