// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_LENT_REMOVER_HPP
#define PERDURE_WORLD_DETAIL_LENT_REMOVER_HPP

#include <perdure/world/detail/file_remover.hpp>
#include <perdure/world/detail/gradual_remover.hpp>

#include <atomic>

namespace perdure::detail {

#if defined(__linux__)

/* Lends an execution context a remover that is never destroyed.
 *
 * A posix_files is trivially copyable, so it cannot own its remover, and it may outlive its context.
 * It then finds the remover stopped, or working for a later context. Both remove its files rightly.
 * The process keeps as many removers as it has had contexts at once. The list takes no lock, because
 * a forked child could find that locked for ever.
 */
class lent_remover {
public:
    lent_remover()
    {
        for (entry_ = newest(); entry_; entry_ = entry_->next)
            if (!entry_->is_lent.exchange(true)) {
                entry_->remover.restart();
                return;
            }
        entry_ = new entry;
        while (!newest().compare_exchange_weak(entry_->next, entry_)) {
        }
    }
    lent_remover(lent_remover const&) = delete;
    lent_remover& operator=(lent_remover const&) = delete;
    ~lent_remover()
    {
        entry_->remover.stop();
        entry_->is_lent = false;
    }

    file_remover* get() const noexcept { return &entry_->remover; }

private:
    struct entry {
        gradual_remover remover;
        std::atomic<bool> is_lent{true};
        entry* next = nullptr;
    };

    // Each shared library has its own list, because an entry points to code that may be unloaded.
    [[gnu::visibility("hidden")]] static std::atomic<entry*>& newest() noexcept
    {
        static std::atomic<entry*> first{nullptr};
        return first;
    }

    entry* entry_;
};

#else

/// Other systems cannot prove that a file has no other user, so they have no remover.
struct lent_remover {
    static file_remover* get() noexcept { return nullptr; }
};

#endif

} // namespace perdure::detail

#endif
