// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_ARCHIVE_TRIAL_WATCH_HPP
#define PERDURE_SNAPSHOT_DETAIL_ARCHIVE_TRIAL_WATCH_HPP

#include <perdure/snapshot/archive_io.hpp>
#include <perdure/snapshot/detail/archive/member_watch.hpp>
#include <perdure/snapshot/detail/archive/trial_clearance.hpp>

#include <boost/config.hpp>
#include <boost/core/demangle.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <stdexcept>
#include <string>
#include <typeinfo>
#include <utility>
#include <vector>

#if PERDURE_SNAPSHOT_BODIES && defined(__linux__)
#include <link.h>
#endif

namespace perdure::detail {

/// Lies in the caller's frame, on a stack that grows down.
BOOST_FORCEINLINE std::uintptr_t stack_address() noexcept
{
#if defined(__GNUC__)
    return reinterpret_cast<std::uintptr_t>(__builtin_frame_address(0));
#else
    char const local = 0;
    return reinterpret_cast<std::uintptr_t>(&local);
#endif
}

/* Stops a trial load before it writes to a variable that the live process shares.
 *
 * Such a variable is static, or the save has read the same value from the same address, as from a
 * singleton on the heap. A local variable may have one address in both too, so the trial's stack
 * does not count.
 */
class trial_watch {
public:
    /// Watches the archives on `source` while it lives.
    /// @param stack_base  a stack_address() above the local variables of the load
    trial_watch(byte_source& source, std::uintptr_t stack_base);
    trial_watch(trial_watch const&) = delete;
    trial_watch& operator=(trial_watch const&) = delete;
    ~trial_watch() { context_of(source_).trial = nullptr; }

    /// Throws if the archive must not load the value at `offset` into `place`.
    /// @param within  the class whose `serialize` passes it; may be null
    /// @param cleared  learns which later values need no call
    void check(void const volatile* place, std::uint64_t offset, std::type_info const* within,
               trial_clearance& cleared);

    /// Why it has stopped the load, for people; empty if it has not. The type may have caught the exception.
    std::string given_up;

private:
    bool is_shared(void const volatile* place, std::uint64_t offset) const noexcept;

    byte_source& source_;
    std::uintptr_t stack_base_;
    std::vector<member_watch::place> saved_;
    std::vector<std::pair<std::uintptr_t, std::uintptr_t>> statics_; ///< Sorted, as end and begin.
};

template <class Call>
BOOST_NOINLINE void call_in_new_frame(Call const& call)
{
    call();
}

/// Calls `load()`, which reads from `source`. Returns why it was stopped; empty if it was not.
template <class Load>
std::string watched_trial(byte_source& source, Load const& load)
{
    trial_watch watch(source, stack_address());
    try {
        call_in_new_frame(load);
    } catch (...) {
        if (watch.given_up.empty())
            throw;
    }
    return std::move(watch.given_up);
}

#if PERDURE_SNAPSHOT_BODIES
PERDURE_DECL trial_watch::trial_watch(byte_source& source, std::uintptr_t stack_base)
    : source_(source), stack_base_(stack_base)
{
    if (auto const* const original = context_of(source).original)
        saved_ = original->places();
#if defined(__linux__)
    statics_.reserve(1024); // The callback must not throw.
    ::dl_iterate_phdr(
        [](dl_phdr_info* file, std::size_t, void* self) {
            auto& all = static_cast<trial_watch*>(self)->statics_;
            for (auto const& segment : std::span(file->dlpi_phdr, file->dlpi_phnum))
                if (auto const begin = file->dlpi_addr + segment.p_vaddr;
                    segment.p_type == PT_LOAD && (segment.p_flags & PF_W) != 0 &&
                    all.size() != all.capacity())
                    all.emplace_back(begin + segment.p_memsz, begin);
            return 0;
        },
        this);
    std::sort(statics_.begin(), statics_.end());
#endif
    context_of(source).trial = this;
}

PERDURE_DECL void trial_watch::check(void const volatile* place, std::uint64_t offset,
                                     std::type_info const* within, trial_clearance& cleared)
{
    auto const address = reinterpret_cast<std::uintptr_t>(place);
    auto const above =
        std::lower_bound(statics_.begin(), statics_.end(), std::pair(address, UINTPTR_MAX));
    bool const is_static = above != statics_.end() && above->second <= address;
    if (!is_static && !is_shared(place, offset)) {
        auto const next =
            std::lower_bound(saved_.begin(), saved_.end(), member_watch::place(offset, 0));
        cleared.add(above != statics_.begin() ? (above - 1)->first : 0,
                    above != statics_.end() ? above->second : UINTPTR_MAX,
                    next != saved_.end() ? next->first : UINT64_MAX);
        return;
    }
    given_up =
        (within != nullptr ? "class " + boost::core::demangle(within->name()) : "the state") +
        " loads into a static or shared variable, which a trial would overwrite in the "
        "running program; make it a member of the state";
    throw std::runtime_error(given_up);
}

PERDURE_DECL bool trial_watch::is_shared(void const volatile* place,
                                         std::uint64_t offset) const noexcept
{
    auto const address = reinterpret_cast<std::uintptr_t>(place);
    return std::binary_search(saved_.begin(), saved_.end(), member_watch::place(offset, address)) &&
           (address < stack_address() || address > stack_base_);
}
#endif

} // namespace perdure::detail

#endif
