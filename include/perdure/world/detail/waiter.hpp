// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_WAITER_HPP
#define PERDURE_WORLD_DETAIL_WAITER_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/prefetch.hpp>
#include <perdure/error.hpp>
#include <perdure/world/attachment.hpp>
#include <perdure/world/detail/completion_route.hpp>
#include <perdure/world/detail/intrusive_list.hpp>
#include <perdure/world/detail/operation_memory.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/error.hpp>
#include <boost/asio/query.hpp>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <tuple>
#include <type_traits>
#include <utility>
#include <variant>

namespace perdure::detail {

/* An operation that waits, with its handler and its result erased: all that is done with it on its way to the handler is
 * compiled once.
 */
class waiting_operation : public list_hook<waiting_operation> {
public:
    explicit waiting_operation(completion_route&& r) : route(std::move(r)) {}
    waiting_operation(waiting_operation const&) = delete;
    waiting_operation& operator=(waiting_operation const&) = delete;

    virtual void abort() = 0;            // its result is operation_aborted
    virtual void invoke() = 0;           // frees *this, then calls the handler
    virtual void destroy() noexcept = 0; // frees *this without calling the handler

    completion_route route;

protected:
    ~waiting_operation() = default;
};

using waiting_list = intrusive_list<waiting_operation>;

/// Neighbours with the same executor share a post. It is bounded, so that a loop gets to its other work.
inline constexpr std::size_t waiters_per_post = 64;

/// As pop_front(). Many waiters do not fit into the cache, so it fetches a later one meanwhile.
inline waiting_operation* take_waiter(waiting_list& waiters) noexcept
{
    constexpr std::uintptr_t usual_size = 384, line = 64;
    auto* const first = waiters.pop_front();
    if (auto const* const later = waiters.empty() ? nullptr : waiters.next(*waiters.front()))
        for (std::uintptr_t at = 0; at <= usual_size; at += line)
            detail::prefetch_for_read(reinterpret_cast<void const*>( // NOLINT(performance-no-int-to-ptr)
                reinterpret_cast<std::uintptr_t>(later) + at));
    return first;
}

inline void destroy_waiters(waiting_list waiters) noexcept
{
    while (waiting_operation* w = waiters.pop_front())
        w->destroy();
}

// A posted function that calls the handlers of its waiters in turn.
class waiter_batch {
public:
    explicit waiter_batch(waiting_list waiters) : waiters_(std::move(waiters)) {}
    waiter_batch(waiter_batch&&) = default;
    // Dropped by an executor that is shutting down.
    ~waiter_batch() { destroy_waiters(std::move(waiters_)); }

    waiting_list release() noexcept { return std::move(waiters_); }

    void operator()()
    {
        while (waiting_operation* w = take_waiter(waiters_)) {
            // If this handler throws, the others are called all the same.
            struct rest {
                waiter_batch& batch;
                bool called = false;
                ~rest()
                {
                    if (called || batch.waiters_.empty())
                        return;
                    auto const route = batch.waiters_.front()->route;
                    route.post(waiter_batch(std::move(batch.waiters_)));
                }
            } guard{*this};
            if (w->route.is_direct())
                w->invoke();
            else
                call_there(*w);
            guard.called = true;
        }
    }

private:
    static void call_there(waiting_operation& w)
    {
        struct call {
            waiting_operation* waiter;
            explicit call(waiting_operation& o) : waiter(&o) {}
            call(call&& other) noexcept : waiter(std::exchange(other.waiter, nullptr)) {}
            ~call()
            {
                if (waiter)
                    waiter->destroy();
            }
            void operator()() { std::exchange(waiter, nullptr)->invoke(); }
        };
        auto const target = w.route.target();
        dispatch_to(target, call(w));
    }

    waiting_list waiters_;
};

/// The first waiters that can share a post. Precondition: there is one.
inline waiting_list take_batch(waiting_list& waiters)
{
    waiting_list batch;
    batch.push_back(*waiters.pop_front());
    auto const& route = batch.front()->route;
    while (!waiters.empty() && batch.size() < waiters_per_post &&
           route.shares_entry(waiters.front()->route))
        batch.push_back(*waiters.pop_front());
    return batch;
}

inline void post_waiters(waiting_list waiters)
{
    while (!waiters.empty()) {
        auto batch = take_batch(waiters);
        auto const& route = batch.front()->route; // The batch keeps it until post() has made its copy.
        route.post(waiter_batch(std::move(batch)));
    }
}

/// Stands in for post_waiters(), where a driver must be able to hold posted handlers back.
class waiter_gate {
public:
    virtual void post(waiting_list) = 0;

protected:
    ~waiter_gate() = default;
};

inline void post_waiter(waiting_operation& w)
{
    waiting_list one;
    one.push_back(w);
    post_waiters(std::move(one));
}

// The waiters of a queue, until its execution context shuts down.
class waiting_state final : public context_attachment {
public:
    explicit waiting_state(asio::any_io_executor e)
        : context_attachment(asio::query(e, asio::execution::context)), executor(std::move(e))
    {
    }
    PERDURE_DECL static std::shared_ptr<waiting_state> make(asio::any_io_executor);

    PERDURE_DECL static void cancel(std::weak_ptr<waiting_state> const&, std::uint64_t number);

    void post(waiting_list done) const
    {
        gate ? gate->post(std::move(done)) : post_waiters(std::move(done));
    }

    void abort_all()
    {
        auto aborted = std::move(waiters);
        for (auto* w = aborted.front(); w; w = aborted.next(*w))
            w->abort();
        post_waiters(std::move(aborted));
    }

    void take_all(waiting_state& other) noexcept
    {
        auto taken = std::move(other.waiters);
        // Each queue counts for itself, so these numbers may be those of this queue's own waiters.
        for (auto* w = taken.front(); w; w = taken.next(*w))
            w->number = 0;
        // While the context shuts down, one queue may be detached before the other.
        if (attached())
            waiters.append(std::move(taken));
        else
            destroy_waiters(std::move(taken));
    }

    asio::any_io_executor executor;
    waiting_list waiters;
    std::uint64_t last_number = 0;
    std::shared_ptr<waiter_gate> gate; ///< May be null.

private:
    void detach() noexcept override
    {
        // A handler may own the driver and with it this state.
        auto abandoned = std::move(waiters);
        destroy_waiters(std::move(abandoned));
    }
};

#if PERDURE_BODIES

PERDURE_DECL std::shared_ptr<waiting_state> waiting_state::make(asio::any_io_executor e)
{
    return std::make_shared<waiting_state>(std::move(e));
}

PERDURE_DECL void waiting_state::cancel(std::weak_ptr<waiting_state> const& weak, std::uint64_t number)
{
    auto const found = weak.lock();
    if (!found || !found->attached())
        return;
    dispatch_to(found->executor, [weak, number] {
        auto const s = weak.lock();
        waiting_operation* const w = s ? s->waiters.find(number) : nullptr;
        if (!w)
            return;
        s->waiters.remove(*w);
        w->abort();
        post_waiter(*w);
    });
}

#endif

/// With what a driver knows of it, and its result.
template <class Data, class... Results>
class waiter : public waiting_operation {
public:
    waiter(completion_route&& r, Data d) : waiting_operation(std::move(r)), data(std::move(d)) {}
    void abort() override { result = {asio::error::operation_aborted, Results{}...}; }

    Data data;
    std::tuple<error_code, Results...> result{};

protected:
    ~waiter() = default;
};

template <class Waiter, class Handler>
class handler_waiter final : public Waiter {
public:
    template <class H, class Data>
    handler_waiter(H&& handler, completion_route&& route, Data&& data)
        : Waiter(std::move(route), std::forward<Data>(data)), handler_(std::forward<H>(handler))
    {
    }

private:
    void invoke() override
    {
        auto const at_work = std::move(this->route);
        auto result = std::move(this->result);
        Handler handler = release_operation(*this, handler_);
        std::apply(std::move(handler), std::move(result));
    }

    void destroy() noexcept override
    {
        auto const at_work = std::move(this->route);
        static_cast<void>(release_operation(*this, handler_));
    }

    Handler handler_;
};

template <class Waiter, class Handler, class Data>
Waiter& make_waiter(Handler&& handler, asio::any_io_executor const& home, Data data)
{
    return with_route(std::forward<Handler>(handler), home,
                      [&]<class H>(H&& routed, completion_route&& route) -> Waiter& {
                          return make_operation<handler_waiter<Waiter, std::decay_t<H>>>(
                              std::forward<H>(routed), std::move(route), std::move(data));
                      });
}

/// A waiter that has just come to an engine, which owns it from then on.
template <class... Results>
using arriving = waiter<std::monostate, Results...>;

template <class... Results, class Handler>
arriving<Results...>& make_arriving(Handler handler, asio::any_io_executor const& home)
{
    return make_waiter<arriving<Results...>>(std::move(handler), home, std::monostate());
}

struct destroy_waiter {
    void operator()(waiting_operation* w) const noexcept { w->destroy(); }
};
/// Owns a waiter on its way from another thread to its engine.
template <class Waiter>
using queued_waiter = std::unique_ptr<Waiter, destroy_waiter>;

/// Where a cancellation finds a waiter that came from another thread. Only the executor uses it.
struct waiter_place {
    std::weak_ptr<waiting_state> queue;
    std::uint64_t number = 0;
};

/// Stands for a handler in waiter_queue::push: see start_wait.
template <class Waiter>
struct prepared_waiter {
    queued_waiter<Waiter> waiter;
    std::shared_ptr<waiter_place> place; ///< Null if nothing can cancel it.
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
