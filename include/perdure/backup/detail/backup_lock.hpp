// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BACKUP_DETAIL_BACKUP_LOCK_HPP
#define PERDURE_BACKUP_DETAIL_BACKUP_LOCK_HPP

#include <perdure/backup/detail/backup_notes.hpp>
#include <perdure/backup/detail/backup_storage.hpp>
#include <perdure/backup/detail/lease_watch.hpp>
#include <perdure/error.hpp>
#include <perdure/time.hpp>
#include <perdure/world/detail/explained.hpp>

#include <chrono>
#include <cstdint>
#include <string>

namespace perdure::detail {

/// Decides whether the directory of a durable state may take the lock of its backup's storage. One
/// object serves all attempts to open, because the disk may be too full for notes. It blocks.
class backup_lock {
public:
    enum class verdict : std::uint8_t {
        ask,     ///< The back end decides, by its own rules.
        replace, ///< The holder is dead.
        expired, ///< So it is, unless the lock has changed since.
        wait,    ///< The holder may be dead.
        refuse,  ///< The original of this directory continues the backup.
        contest, ///< The holder lives, and either directory may be the copy.
    };

    /// The reason for verdict::wait. Programs rely on `locked` to notice a second instance.
    error_code waiting() const
    {
        return explained(is_holder_elsewhere_ ? errc::locked : errc::unavailable,
                         "the backup waits until the lock of an earlier process expires, which "
                         "takes about 90 seconds");
    }
    static error_code refusal()
    {
        return explained(errc::locked, "another copy of this directory has written to the storage");
    }

    /// Whether an earlier attempt has found a holder that may be dead.
    bool is_waiting() const noexcept { return watch_.has_begun() && !watch_.is_alive(); }
    void on_failure() noexcept { watch_.on_failure(); }

    /// @param owner  see backup_owner::name. Empty if the history has none yet
    verdict judge(backup_notes notes, lock_state const& lock, std::string const& owner,
                  time_point now, std::uint64_t unix_ms, error_code& ec)
    {
        if (lock.holder == 0 && owner.empty()) { // The storage is new, or refuses this client.
            watch_.on_failure();
            return verdict::ask;
        }
        if (owner != owner_ || !watch_.has_begun()) {
            auto const stored = notes.read_watch(owner, ec);
            if (ec)
                return verdict::ask;
            watch_ = stored;
            owner_ = owner;
        }
        if (watch_.is_alive())
            return verdict::refuse;
        auto const known = notes.find_holder(lock.holder, ec);
        if (ec)
            return verdict::ask;
        is_holder_elsewhere_ = !known.has_host_and_path;
        if (!watch_.has_begun()) {
            if (lock.holder == 0)
                return verdict::ask;
            // A holder without a lease cannot show that it lives, so only a guess is left.
            if (lock.lease.count() == 0)
                return known.has_host_and_path ? verdict::replace : verdict::ask;
            if (known.is_same_directory)
                return verdict::replace;
        }
        auto const watched = watch_.holder();
        watch_.on_look(lock.holder, lock.revision, now, unix_ms);
        // Only a holder that ran when the directory was copied is certainly the original.
        if (watch_.is_alive() && !((lock.holder == watched || lock.holder == 0) &&
                                   notes.find_holder(watched, ec).is_noted)) {
            watch_ = {};
            if (!ec)
                notes.remove_watch(owner, ec);
            if (ec || lock.holder == 0)
                return verdict::ask;
            if (lock.holder == watched)
                return verdict::contest;
            watch_.on_look(lock.holder, lock.revision, now, unix_ms);
        }
        error_code unsaved; // A full disk must not stop the backup.
        notes.write_watch(owner, watch_, unsaved);
        return watch_.is_alive()                ? verdict::refuse
               : watch_.has_expired(lock.lease) ? verdict::expired
                                                : verdict::wait;
    }

    /// Call it before the lock is taken, because that would look like another's sign of life.
    static void before_taking(backup_notes notes, std::string const& owner, error_code& ec)
    {
        notes.remove_watch(owner, ec);
    }
    void on_taken() noexcept { watch_ = {}; }

    /// From verdict::contest until the directory has its own history, through all attempts.
    bool is_contested = false;

private:
    std::string owner_; ///< Of the storage that watch_ is about.
    lease_watch watch_;
    bool is_holder_elsewhere_ = false; ///< It has another host name or path.
};

} // namespace perdure::detail

#endif
