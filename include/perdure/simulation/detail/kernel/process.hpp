// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SIMULATION_DETAIL_KERNEL_PROCESS_HPP
#define PERDURE_SIMULATION_DETAIL_KERNEL_PROCESS_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/simulation/detail/incarnation.hpp>
#include <perdure/simulation/detail/kernel/host.hpp>
#include <perdure/simulation/detail/kernel/processor.hpp>
#include <perdure/simulation/detail/kernel/signals.hpp>
#include <perdure/simulation/detail/kernel/stack_trace.hpp>
#include <perdure/simulation/program.hpp>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <map>
#include <memory>
#include <optional>
#include <pthread.h>
#include <span>
#include <string>
#include <string_view>
#include <typeindex>
#include <utility>
#include <vector>

namespace perdure::simulation::detail::kernel {

using time_point = std::chrono::steady_clock::time_point;
/// On the machine's steady clock; empty for never.
using deadline = std::optional<time_point>;

/// A system call ends with this errno. Calls throw it for rare errors, and return -errno for others.
struct call_error {
    int number;
};
/// The result of a call that a signal interrupted, and that SA_RESTART repeats.
constexpr long restartable = -512;

enum class waited { woken, timed_out, interrupted };

class descriptor;

/// A simulated thread. While it waits, it is a pending operation of its process.
struct thread final : operation {
    explicit thread(process& p) noexcept : owner(p) {}
    void complete(error_code) override;
    void destroy() noexcept override {}

    process& owner;
    int id = 0;
    pthread_t handle{};         ///< Its thread pointer.
    void* saved = nullptr;      ///< For perdure_switch_threads.
    void* calls_from = nullptr; ///< The code after its present system call.
    int* id_word = nullptr;     ///< Cleared at its end; pthread_join waits for that.

    lane::ticket ticket = lane::none;
    std::span<void const* const> awaited; ///< Addresses; wake() of one of them ends the wait.
    bool is_waiting = false, interruptible = false;
    waited outcome = waited::woken;

    signal_set blocked = 0, pending = 0;
    std::optional<signal_set>
        blocked_before; ///< Comes back after a call that brought its own mask.
};

/** One start of a program: its threads, its global variables and its descriptors.
 *
 *  One thread runs at a time, in an event of the cluster, until it waits. A process that ends leaves
 *  its threads where they are, as SIGKILL does: no destructor of the program runs.
 */
class process {
public:
    struct open_descriptor {
        std::shared_ptr<descriptor> what;
        bool closes_on_exec = false;
    };
    /// State that the C library would otherwise share between all processes.
    struct library_state {
        struct exit_function {
            void (*call)(void*);
            void* object;
        };
        std::vector<exit_function> at_exit;
        std::vector<pthread_key_t> keys;
        random_data random{};
        std::array<char, 128> random_state{};
    };

    process(incarnation_ptr life, installed_program& program)
        : life_(std::move(life)),
          program_(program),
          main_(program.main),
          arguments_(program.arguments),
          variables_(the_host->image.pristine()),
          schedule_(machine().all.seed,
                    "threads " + machine().name + ' ' + std::to_string(machine().incarnations)),
          // Above all ids that Linux gives, because the C library's locks record their owner's.
          id_(static_cast<int>(5'000'000 + machine().id % 1000 * 1'000'000 +
                               machine().incarnations % 1000)),
          began_(life_->now_with_suspend()),
          began_in_cluster_(machine().now())
    {
        failure_.reserve(300);
        program_.running = this;
        program_.status.reset();
    }
    process(process const&) = delete;
    process& operator=(process const&) = delete;
    ~process()
    {
        trapping_scope const real(false); // A program may kill another one.
        program_.running = nullptr;
        descriptors.clear();
        for (auto const key : library.keys)
            ::pthread_key_delete(key);
        for (auto const& t : threads_) { // The C library may use their stacks again.
            *t->id_word = 0;
            ::pthread_tryjoin_np(t->handle, nullptr);
        }
    }

    /// Makes the first thread, which runs `entry(this)`. The C library calls clone() for that.
    void begin(void* (*entry)(void*))
    {
        the_host->require_lender();
        thread loader(*this);
        pthread_t first{};
        the_host->running = this;
        current_ = &loader;
        int error = 0;
        {
            trapping_scope const trapped(true);
            error = ::pthread_create(&first, nullptr, entry, this);
        }
        the_host->running = nullptr;
        if (error != 0)
            program_.ended("found no memory for its first thread");
    }

    bool is_alive() const noexcept { return life_->is_alive(); }
    incarnation_ptr const& life() const noexcept { return life_; }
    detail::machine& machine() const noexcept { return life_->machine(); }
    detail::lane& lane() const noexcept { return life_->lane(); }
    installed_program& installed() const noexcept { return program_; }
    program const& main() const noexcept { return main_; }
    std::vector<std::string>& arguments() noexcept { return arguments_; }
    int id() const noexcept { return id_; }

    // ---- time

    time_point now() const noexcept { return life_->now(); }
    /// How long it has existed, by its machine's clock.
    duration age() const noexcept { return life_->now_with_suspend() - began_; }
    /// Each start sets this clock right; then it drifts.
    duration wall_clock() const noexcept
    {
        return program_.options.date.time_since_epoch() + began_in_cluster_ + age();
    }
    /// Lets `op` complete at that time of the machine's clock, whatever happens to the clock.
    lane::ticket schedule(operation& op, deadline at) const
    {
        op.expiry = at;
        return lane().schedule(operation_ptr(&op),
                               at ? machine().clock.when(*at, machine().now()) : timeline::never);
    }

    // ---- threads

    thread& current() const noexcept { return *current_; }
    thread* find_thread(int id) const noexcept
    {
        for (auto const& t : threads_)
            if (t->id == id)
                return t.get();
        return nullptr;
    }
    /// A thread that returns from the present clone() on another stack.
    thread& add_thread(void* stack, pthread_t handle, int* id_word)
    {
        auto& t = *threads_.emplace_back(std::make_unique<thread>(*this));
        t.id = id_ + threads_made_++;
        t.handle = handle;
        t.id_word = id_word;
        t.blocked = current_->blocked;
        t.saved = new_saved_thread(stack, std::bit_cast<void*>(handle), current_->calls_from,
                                   &the_host->trapping);
        t.ticket = schedule(t, now() + scheduling_delay());
        return t;
    }
    [[noreturn]] void end_thread()
    {
        if (threads_.size() == 1)
            exit(0);
        *current_->id_word = 0;
        wake(current_->id_word);
        thread_ended_ = true;
        leave();
    }

    /// The running thread waits for wake() of one of these addresses, for a signal or for `until`.
    waited wait(std::span<void const* const> addresses, deadline until, bool interruptible = true)
    {
        auto& t = *current_;
        if (interruptible && deliverable(t) != 0)
            return waited::interrupted;
        t.awaited = addresses;
        t.is_waiting = true;
        t.interruptible = interruptible;
        t.outcome = waited::timed_out;
        t.ticket = schedule(t, until);
        perdure_switch_threads(&t.saved, the_host->simulator);
        t.is_waiting = false;
        return t.outcome;
    }
    waited wait(void const* address, deadline until) { return wait({&address, 1}, until); }
    /// No signal interrupts it.
    void sleep(duration d) { wait({}, now() + d, false); }
    /// The same by the cluster's time, for a device, which does not follow the machine's clock.
    void sleep_until_in_cluster(duration t)
    {
        current_->expiry.reset();
        current_->ticket = lane().schedule(operation_ptr(current_), t);
        perdure_switch_threads(&current_->saved, the_host->simulator);
    }
    /// Ends the wait of up to `most` threads; the seed chooses which. @returns their number.
    int wake(void const* address, int most = INT32_MAX)
    {
        auto const waits = [address](std::unique_ptr<thread> const& t) {
            return t->is_waiting &&
                   std::find(t->awaited.begin(), t->awaited.end(), address) != t->awaited.end();
        };
        auto const all = std::count_if(threads_.begin(), threads_.end(), waits);
        auto const first = all > most ? schedule_.below(threads_.size()) : 0;
        int woken = 0;
        for (std::size_t i = 0; i != threads_.size() && woken < most; ++i)
            if (auto const& t = threads_[(first + i) % threads_.size()]; waits(t)) {
                end_wait(*t, waited::woken);
                ++woken;
            }
        return woken;
    }
    /// Now and then, lets the other threads run first.
    void maybe_preempt()
    {
        if (threads_.size() > 1 && schedule_.below(16) == 0)
            sleep(scheduling_delay() * 4);
    }
    /// Counts a call that a program may repeat until something happens. Time must pass meanwhile.
    void count_polling()
    {
        if (++polls_ == 1000)
            sleep(std::chrono::milliseconds(1));
    }

    // ---- signals

    /// To one thread, or to any if `target` is null.
    void send(int number, thread* target = nullptr)
    {
        auto const blocked = target ? target->blocked : threads_.empty() ? 0 : threads_[0]->blocked;
        if (signals.action(number).ignores(number) && (blocked & signal_bit(number)) == 0)
            return;
        (target ? target->pending : signals.pending) |= signal_bit(number);
        wake(&signals);
        for (auto const& listener : signals.listeners)
            listener();
        for (auto const& t : threads_)
            if (t->is_waiting && t->interruptible && (deliverable(*t) & signal_bit(number)) != 0)
                return end_wait(*t, waited::interrupted);
    }
    /// For any of its threads.
    signal_set pending_signals() const noexcept
    {
        auto all = signals.pending;
        for (auto const& t : threads_)
            all |= t->pending;
        return all;
    }
    signal_set deliverable(thread const& t) const noexcept
    {
        return (t.pending | signals.pending) & ~t.blocked;
    }
    /// Removes one of the `wanted` signals that wait for the running thread. @returns 0 if none does.
    int take_signal(signal_set wanted)
    {
        for (auto* const set : {&current_->pending, &signals.pending})
            if ((*set & wanted) != 0) {
                auto const number = first_signal(*set & wanted);
                *set &= ~signal_bit(number);
                return number;
            }
        return 0;
    }

    // ---- ends

    [[noreturn]] void exit(int status)
    {
        program_.status = status;
        leave();
    }
    /// Records a failure and the stack. It takes no memory, because the allocator may be locked.
    void note_failure(std::string_view what, std::string_view more = {}, std::string_view last = {})
    {
        if (!failure_.empty())
            return;
        failure_.append(what).append(more).append(last);
        stack_.take();
        stop_debugger();
    }
    bool has_failed() const noexcept { return !failure_.empty(); }
    /// Ends the process, and lets the cluster throw program_error.
    [[noreturn]] void fail(std::string_view what, std::string_view more = {}, int status = 1)
    {
        note_failure(what, more);
        exit(status);
    }
    [[noreturn]] void refuse(std::string_view call)
    {
        note_failure("called ", call, ", which is not simulated");
        exit(1);
    }

    /// In an event of the cluster: `t` runs until it waits.
    void run(thread& t)
    {
        auto& h = *the_host;
        h.require_lender();
        current_ = &t;
        polls_ = 0;
        ++h.switches;
        h.image.exchange(h.variables, variables_);
        h.running = this;
        h.thread_pointer.store(t.handle, std::memory_order_relaxed);
        perdure_switch_threads(&h.simulator, t.saved);
        h.thread_pointer.store({}, std::memory_order_relaxed);
        h.running = nullptr;
        h.image.exchange(variables_, h.variables);
        if (std::exchange(thread_ended_, false))
            std::erase_if(threads_, [&](auto const& other) { return other.get() == &t; });
        if (program_.status)
            program_.ended(has_failed() ? failure_ + stack_.text() : "");
    }

    /// The per-process state of one group of calls. It is created on first use.
    template <class T>
    T& state()
    {
        if (!find_state<T>())
            states_[typeid(T)] = std::make_shared<T>(*this);
        return *find_state<T>();
    }
    /// Null before that.
    template <class T>
    T* find_state() const
    {
        auto const found = states_.find(typeid(T));
        return found == states_.end() ? nullptr : static_cast<T*>(found->second.get());
    }

private:
    // Threads that become ready do not run at once, so that each seed tries another order.
    duration scheduling_delay()
    {
        return threads_.size() > 1 ? schedule_.exponential(std::chrono::microseconds(10))
                                   : duration();
    }
    void end_wait(thread& t, waited outcome)
    {
        t.is_waiting = false;
        t.outcome = outcome;
        t.expiry.reset();
        lane().commit(t.ticket, machine().now() + scheduling_delay());
    }
    [[noreturn]] void leave()
    {
        perdure_switch_threads(&current_->saved, the_host->simulator);
        std::abort();
    }

    incarnation_ptr life_;
    installed_program& program_;
    program main_;
    std::vector<std::string> arguments_;
    program_image::variables variables_;
    random_stream schedule_;
    int id_;
    time_point began_;
    duration began_in_cluster_;

    std::vector<std::unique_ptr<thread>> threads_;
    thread* current_ = nullptr;
    int threads_made_ = 0, polls_ = 0;
    bool thread_ended_ = false;
    std::string failure_;
    stack_trace stack_;
    std::map<std::type_index, std::shared_ptr<void>> states_;

public:
    kernel::signals signals;
    library_state library;
    std::vector<open_descriptor> descriptors; ///< By their numbers.
};

inline void thread::complete(error_code)
{
    owner.run(*this);
}

} // namespace perdure::simulation::detail::kernel

#include <perdure/detail/restore_qt_macros.hpp>

#endif
