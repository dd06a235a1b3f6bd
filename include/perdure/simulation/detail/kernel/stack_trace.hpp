// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SIMULATION_DETAIL_KERNEL_STACK_TRACE_HPP
#define PERDURE_SIMULATION_DETAIL_KERNEL_STACK_TRACE_HPP

#include <perdure/simulation/detail/kernel/processor.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cxxabi.h>
#include <dlfcn.h>
#include <execinfo.h>
#include <link.h>
#include <memory>
#include <string>
#include <unistd.h>

namespace perdure::simulation::detail::kernel {

/// The calls that led to a place in a program.
class stack_trace {
public:
    /// Takes no memory, so a signal handler may call it. The first call of an executable is an exception.
    void take() noexcept { size_ = ::backtrace(frames_.data(), static_cast<int>(frames_.size())); }

    /// A line for each call. It leaves out the simulator's own, if it can tell them by name.
    std::string text() const
    {
        std::string lines;
        auto const own = own_functions();
        for (std::size_t i = 0, at = 0, number = 0; i != static_cast<std::size_t>(size_); ++i) {
            auto const where = locate(i);
            auto name = where.function;
            if (where.in_executable && at < own.size()) {
                auto const end = own.find('\n', at);
                name = own.substr(at, end - at);
                at = end == own.npos ? end : end + 1;
            }
            if (name.find("perdure::simulation::program::") != name.npos)
                break; // It called main.
            if (name.find("perdure::simulation::detail::kernel") != name.npos ||
                name.starts_with("perdure_"))
                continue;
            if (name.size() > 200)
                name.replace(120, name.size() - 197, "...");
            lines += "\n  #" + std::to_string(number++) + ' ' + name;
        }
        return lines;
    }

private:
    struct place {
        std::string function, offset;
        bool in_executable = false;
    };

    place locate(std::size_t i) const
    {
        Dl_info info{};
        link_map* module = nullptr;
        if (!::dladdr1(frames_[i], &info, reinterpret_cast<void**>(&module), RTLD_DL_LINKMAP))
            return {"?", "", false};
        std::array<char, 24> offset{};
        // One byte before the address of a return lies in the call. But a signal gives the address
        // of the instruction itself, and the byte before it may belong to another function.
        bool const interrupted =
            i != 0 && frames_[i - 1] == reinterpret_cast<void*>(&perdure_sigaction_return);
        std::snprintf(offset.data(), offset.size(), "0x%lx",
                      reinterpret_cast<std::uintptr_t>(frames_[i]) - module->l_addr -
                          (interrupted ? 0 : 1));
        std::string name = info.dli_sname ? info.dli_sname : "";
        if (auto* const readable = abi::__cxa_demangle(name.c_str(), nullptr, nullptr, nullptr)) {
            name = readable;
            std::free(readable);
        }
        return {name + (name.empty() ? "" : " in ") + info.dli_fname + '+' + offset.data(),
                offset.data(), *module->l_name == '\0'};
    }
    // The loader knows only exported names. addr2line, from binutils, knows all, and their lines.
    std::string own_functions() const
    {
        auto command = "addr2line -Cfps -e /proc/" + std::to_string(::getpid()) + "/exe";
        for (std::size_t i = 0; i != static_cast<std::size_t>(size_); ++i)
            if (auto const where = locate(i); where.in_executable)
                command += ' ' + where.offset;
        std::string lines;
        if (auto* const answer = ::popen((command + " </dev/null 2>/dev/null").c_str(), "r")) {
            for (int c = 0; (c = std::fgetc(answer)) != EOF;)
                lines += static_cast<char>(c);
            ::pclose(answer);
        }
        return lines;
    }

    std::array<void*, 32> frames_{};
    int size_ = 0;
};

} // namespace perdure::simulation::detail::kernel

#endif
