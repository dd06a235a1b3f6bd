// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SIMULATION_PROGRAMS_HPP
#define PERDURE_SIMULATION_PROGRAMS_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

// Ordinary programs in a simulated cluster: defines cluster::add_program() and cluster::signal().
// Include it in one source file of a test's executable. It replaces some functions of the C library
// there, so it does not belong in a service.

#include <cstdlib>

#if !defined(__linux__) || !defined(__x86_64__) || !defined(__GLIBC__) ||                          \
    __GLIBC__ * 100 + __GLIBC_MINOR__ < 234
#error "perdure simulates programs only on Linux for x86-64 with glibc 2.34 or newer"
#endif
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
#error "perdure cannot simulate programs under the address or thread sanitizer"
#elif defined(__has_feature)
#if __has_feature(address_sanitizer) || __has_feature(thread_sanitizer)
#error "perdure cannot simulate programs under the address or thread sanitizer"
#endif
#endif

#include <perdure/simulation/cluster.hpp>
#include <perdure/simulation/detail/kernel/library_functions.hpp>
#include <perdure/simulation/detail/kernel/traps.hpp>
#include <perdure/simulation/program.hpp>
#include <perdure/simulation/random_faults.hpp>
#include <perdure/simulation/seed_search.hpp>

#include <csignal>
#include <memory>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::simulation {

// These two are weak and not inline, because other source files call them without this header.
// NOLINTBEGIN(misc-definitions-in-headers)

[[gnu::weak]] void cluster::add_program(std::string const& name, program main,
                                        std::vector<std::string> arguments, program_options options)
{
    namespace kernel = detail::kernel;
    auto traps = kernel::traps::get();
    if (kernel::the_host->image.contains(this))
        throw std::logic_error(
            "simulation::cluster: a cluster with programs must not be a global or "
            "static variable, because programs have their own copies of those");
    if (options.spin_limit.count() <= 0)
        perdure::detail::throw_bad_value("program_options::spin_limit",
                                         detail::field_text(duration(options.spin_limit)),
                                         "it must be positive");
    if (auto const seconds = options.date.time_since_epoch().count();
        seconds < 0 || seconds > 5'000'000'000)
        perdure::detail::throw_bad_value("program_options::date",
                                         std::to_string(seconds) + " s after 1970",
                                         "allowed are the years 1970 to 2127");
    auto& p = unused_machine(name);
    if (kernel::the_host->shows_output)
        all_.trace.shown_ = [this](trace_record const& r) {
            kernel::trapping_scope const real(false);
            if (r.event == event::process_started || r.event >= event::message_lost) // the faults
                ::dprintf(STDERR_FILENO, "%s\n", all_.trace.line(r).c_str());
        };
    arguments.insert(arguments.begin(), name);
    p.program = std::make_unique<detail::installed_program>(
        detail::installed_program{std::move(main), std::move(arguments), std::move(options)});
    p.program->ended = [this, &p](std::string const& failure) {
        if (kernel::the_host->shows_output)
            kernel::show(p, "exit status " + std::to_string(p.program->status.value_or(1)));
        end(p, event::process_exited);
        if (!failure.empty())
            after_handler(p, [this, &p, failure] { throw program_error(report(p, failure)); });
    };
    add(name, [&p, traps = std::move(traps)](world const& w) {
        auto started = std::make_unique<kernel::process>(w.incarnation_, *p.program);
        w.incarnation_->lane().post(
            detail::make_operation([first = started.get()] { first->begin(kernel::run_program); }));
        return started;
    });
}

[[gnu::weak]] void cluster::signal(std::string_view name, int number)
{
    namespace kernel = detail::kernel;
    auto& installed = program_named(name);
    if (!kernel::is_signal(number) || (kernel::signal_bit(number) & kernel::unblockable) != 0)
        throw std::invalid_argument("simulation::cluster: signal " + std::to_string(number) +
                                    "; allowed are 1 to 64, but for SIGKILL call kill() and for "
                                    "SIGSTOP freeze()");
    running_process(name, "signal");
    installed.running->signals.from_test |= kernel::signal_bit(number);
    installed.running->send(number);
}

// NOLINTEND(misc-definitions-in-headers)

} // namespace perdure::simulation

#include <perdure/detail/restore_qt_macros.hpp>

#endif
