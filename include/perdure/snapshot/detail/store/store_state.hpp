// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_STORE_STORE_STATE_HPP
#define PERDURE_SNAPSHOT_DETAIL_STORE_STORE_STATE_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/ending_owners.hpp>
#include <perdure/detail/fifo.hpp>
#include <perdure/detail/invariant.hpp>
#include <perdure/detail/shared_function.hpp>
#include <perdure/snapshot/detail/store/catalogue.hpp>
#include <perdure/snapshot/detail/store/snapshot_choice.hpp>
#include <perdure/snapshot/directory_backend.hpp>
#include <perdure/world/detail/any_world.hpp>
#include <perdure/world/detail/run_on.hpp>

#include <boost/asio/error.hpp>

#include <algorithm>
#include <concepts>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>
#include <vector>

namespace perdure::detail {

// Something that a store has begun and that waits for file jobs.
class store_operation {
public:
    virtual void cancel() = 0;
    /// The file that it writes, as an optional writer of the catalogue; null if it writes none.
    virtual std::shared_ptr<void> upload() const { return nullptr; }

protected:
    ~store_operation() = default;
};

/* What a store shares with its operations. The catalogue and the choice belong to the blocking side
 * as long as there are any; everything else to the loop's. Large saves have their own threads, so
 * the blocking side takes a mutex.
 *
 * Invariant: no file job changes the back end after the one that releases its lock.
 */
template <class World, snapshot_backend Backend = directory_backend<typename World::files>>
class store_state : public std::enable_shared_from_this<store_state<World, Backend>> {
public:
    using catalogue_type = snapshot_catalogue<Backend>;
    using upload_type = std::optional<typename catalogue_type::writer>;
    using positions = std::optional<std::vector<std::uint64_t>>;
    // Others have one connection, and take one call at a time.
    static constexpr bool reads_beside =
        std::same_as<Backend, directory_backend<typename World::files>>;

    store_state(World w, catalogue_type c) : world(std::move(w)), catalogue(std::move(c)) {}

    World world;
    catalogue_type catalogue;
    std::optional<snapshot_choice<Backend>> choice; // Of the last load, until it is settled.
    bool shares_nothing = false; // In the next save. Only file jobs may tell the catalogue.
    bool has_log = false;        // Only then is `kept` maintained.
    bool has_no_lock = false;    // Its owner guards the directory.
    bool has_warned = false;     // Of a forgotten member.
    positions kept;
    kept_keys keys; // Of the same snapshots.

    snapshot_inventory<Backend>& inventory() noexcept { return inventory_of(catalogue); }

    /// The argument of open(), as of now.
    std::uint64_t predecessors() const
    {
        return world.lets_threads_wait() ? ending_owners::last(ending_owners::any_store) : 0;
    }
    /// Blocks. Waits for the lock if a destroyed store of this process may still have it.
    void open(std::uint64_t predecessors, error_code& ec)
    {
        if (has_no_lock && predecessors != 0)
            ending_owners::wait(ending_owners::any_store, predecessors);
        catalogue.open(ec);
        if (ec == errc::locked && predecessors != 0) {
            ending_owners::wait(ending_owners::any_store, predecessors);
            catalogue.open(ec);
        }
    }

    /// Gives the catalogue to this thread. Fails with operation_aborted once the back end is released.
    [[nodiscard]] std::unique_lock<std::mutex> lock(error_code& ec)
    {
        std::unique_lock held(mutex_);
        if (is_released_)
            ec = asio::error::operation_aborted;
        return held;
    }

    /// Runs `job` on `where` and then `done` on the loop. Once the store is closed, it skips `job`.
    /// @param locks  false for a job that only reads a published snapshot
    void run(World const& where, shared_function<void(error_code&)> job,
             shared_function<void(error_code)> done, bool locks = true)
    {
        where.file_job(
            [this, job = std::move(job), locks, skip = phase_ != phase::open](any_files&,
                                                                              error_code& ec) {
                auto const held = locks ? lock(ec) : std::unique_lock<std::mutex>();
                if (skip)
                    ec = asio::error::operation_aborted;
                else if (!ec)
                    job(ec);
            },
            std::move(done));
    }

    bool idle() const noexcept { return operations_.empty(); }
    void add(store_operation& o)
    {
        BOOST_ASSERT(operations_.empty() || operations_.back() != &o);
        operations_.push_back(&o);
    }
    void remove(store_operation& o) noexcept
    {
        operations_.erase_if([&o](store_operation const* each) { return each == &o; });
    }
    /// The operation runs no more jobs.
    void ended(store_operation& o)
    {
        remove(o);
        report_closed();
    }

    void cancel_all()
    {
        // Completions are posted, so none changes the list here.
        for (store_operation* o : operations_)
            o->cancel();
    }

    /// Cancels all operations, and releases the lock after the file jobs that are queued. That
    /// needs no further turn of the loop. `done` may be empty.
    void close(shared_function<void()> done)
    {
        if (done)
            closing_for_.push_back(std::move(done));
        if (phase_ != phase::open)
            return report_closed();
        cancel_all();
        phase_ = phase::closing;
        fifo<std::shared_ptr<void>> uploads;
        for (store_operation const* o : operations_)
            uploads.push_back(o->upload());
        std::unique_ptr<ending_owners::ticket> ticket(
            world.lets_threads_wait() ? new ending_owners::ticket(ending_owners::any_store) : nullptr);
        world.file_job(
            [this, uploads = std::move(uploads), ticket = std::move(ticket)](any_files&,
                                                                             error_code&) mutable {
                release(uploads);
                ticket = nullptr;
            },
            [self = this->shared_from_this()](error_code) {
                self->phase_ = phase::closed;
                self->report_closed();
            });
    }

private:
    enum class phase : std::uint8_t { open, closing, closed };

    void release(fifo<std::shared_ptr<void>> const& uploads)
    {
        std::unique_lock const held(mutex_);
        is_released_ = true;
        for (auto const& upload : uploads)
            if (upload)
                static_cast<upload_type*>(upload.get())->reset();
        auto& all = inventory();
        while (!all.on_trial.empty())
            all.end_trial(*all.on_trial.begin(), false);
        if constexpr (reads_beside)
            unlock(all.backend); // A trial load may still read from it.
        else
            static_cast<void>(Backend(std::move(all.backend)));
    }

    void report_closed()
    {
        if (phase_ != phase::closed || !idle())
            return;
        for (; !closing_for_.empty(); closing_for_.pop_front())
            run_on(world.get_executor(), std::move(closing_for_.front()));
    }

    fifo<store_operation*> operations_;
    fifo<shared_function<void()>> closing_for_;
    phase phase_ = phase::open;
    std::mutex mutex_;
    bool is_released_ = false; ///< Guarded by the mutex.
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
