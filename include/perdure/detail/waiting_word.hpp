// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETAIL_WAITING_WORD_HPP
#define PERDURE_DETAIL_WAITING_WORD_HPP

#include <boost/config.hpp>

#include <atomic>

// libstdc++ 12's own wait can miss a wake-up on systems without a futex, such as Windows, because
// it reads the word before it takes its lock.
#if defined(__GLIBCXX__) && !defined(_GLIBCXX_HAVE_LINUX_FUTEX)
#define PERDURE_WAITS_BY_CONDITION
#include <array>
#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <mutex>
#endif

namespace perdure::detail {

/** std::atomic, on which threads sleep until it differs. Waking uses the address only, so the word may be gone by then.
 *
 *  @par Thread safety  Distinct objects: safe. Shared objects: safe.
 */
template <class T>
class waiting_word : public std::atomic<T> {
public:
    using std::atomic<T>::atomic;

#if defined(PERDURE_WAITS_BY_CONDITION)
    void wait(T old, std::memory_order order = std::memory_order_seq_cst) const noexcept
    {
        auto& here = place();
        std::unique_lock lock(here.mutex);
        here.changed.wait(lock, [&] { return this->load(order) != old; });
    }
    void notify_all() noexcept
    {
        auto& here = place();
        std::lock_guard const lock(here.mutex);
        here.changed.notify_all();
    }

private:
    struct sleepers {
        std::mutex mutex;
        std::condition_variable changed;
    };
    // Many words share each entry. The entries are never destroyed, so they outlive every word.
    BOOST_SYMBOL_VISIBLE sleepers& place() const noexcept
    {
        static auto& all = *new std::array<sleepers, 64>;
        return all[reinterpret_cast<std::uintptr_t>(this) / 64 % all.size()];
    }
#endif
};

} // namespace perdure::detail

#endif
