// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_WORKER_HPP
#define PERDURE_WORKFLOW_WORKER_HPP

#include <perdure/workflow/work_pool.hpp>
#include <perdure/world/detail/initiation.hpp>
#include <perdure/world/detail/owned_engine.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/post.hpp>

#include <concepts>
#include <cstddef>
#include <exception>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <type_traits>
#include <typeinfo>
#include <utility>
#include <vector>

namespace perdure {

namespace detail {

/// The engine of worker. It is separate so that a running task can outlive the worker.
class worker_core : public driver<worker_core, any_world> {
public:
    using done = std::function<void(workflow_entry)>;
    using function = std::function<void(any_world const&, step_info, std::vector<std::byte>, done)>;

    worker_core(any_world const& world, worker_options const& o)
        : driver(world),
          options_(o),
          home_(std::make_shared<step_home>()),
          drains_(executor_),
          patience_(world)
    {
        home_->executor = executor_;
    }

    void add(std::string name, function f) { functions_[std::move(name)] = std::move(f); }
    step_home& home() noexcept { return *home_; }
    asio::any_io_executor const& executor() const noexcept { return executor_; }

    void open()
    {
        peer_link_options o;
        o.self = static_cast<member_id>(2 + world_.entropy() % 4'000'000'000U);
        o.cluster = pool_cluster;
        o.peers = {{pool_member, options_.pool}};
        o.silence_max = options_.silence_max;
        o.security = options_.security;
        o.on_event = on_loop([this](peer_link_event const& e) {
            if (e.kind == peer_link_event_kind::connected)
                run_on(executor_, on_loop([this] {
                           if (!busy_)
                               report({});
                       }));
            if (e.kind != peer_link_event_kind::disconnected)
                return;
            lease_lost_ = true;
            run_on(executor_, on_loop([this] {
                       if (draining_ && !busy_)
                           drained({});
                   }));
        });
        link_ = std::make_unique<basic_peer_link<any_world>>(world_, std::move(o));
        link_->open();
        receive();
    }
    void abandon() { drained(asio::error::operation_aborted); }

    template <class Handler>
    void drain(Handler&& handler)
    {
        drains_.push(std::forward<Handler>(handler));
        if (!link_)
            drained({});
        else if (!std::exchange(draining_, true) && !busy_)
            leave({});
    }

private:
    /* Sends the last report, which names no functions. The pool hangs up when it has taken it. Older pools only stop sending tasks, and would drop a
     * result that arrives together with the end of the connection, so they get some time.
     */
    void leave(worker_report r)
    {
        bool const has_result = r.lease != 0;
        if (!link_->status().front().connected || (has_result && lease_lost_))
            return drained(has_result ? asio::error::not_connected : error_code());
        report(std::move(r));
        set(patience_, options_.silence_max, [this] {
            link_->async_close(on_loop([this](error_code ec) {
                if (ec != asio::error::operation_aborted)
                    drained({});
            }));
        });
    }

    void drained(error_code ec)
    {
        draining_ = false;
        patience_.cancel();
        link_.reset();
        drains_.complete_all(ec);
    }

    void report(worker_report r)
    {
        if (!link_)
            return;
        if (!draining_)
            for (auto const& [name, f] : functions_)
                r.functions.push_back(name);
        // Without a connection the report waits. The pool has then reassigned the task, and uses
        // only the list of functions.
        link_->async_send(
            pool_member, archive_command_codec<worker_report>::encode(r),
            on_loop([this, lease = r.lease](error_code ec) {
                if (ec == errc::too_large)
                    report({.lease = lease,
                            .outcome = {.failed = true,
                                        .error = "its result is too large for a message"}});
            }));
    }

    void receive()
    {
        link_->async_receive(on_loop([this](error_code ec, peer_message const& m) {
            if (!link_ || ec || draining_)
                return;
            auto task = archive_command_codec<worker_task>::decode(m.bytes);
            // Reconnects, so that the pool counts this worker as lost and gives the task to
            // another.
            if (!task)
                return open();
            busy_ = true;
            lease_lost_ = false;
            run(std::move(*task));
        }));
    }

    void run(worker_task t)
    {
        auto const ended = [self = shared_from_this(), lease = t.lease](workflow_entry e) {
            self->busy_ = false;
            worker_report r{.lease = lease,
                            .outcome = {.failed = e.failed,
                                        .error = std::move(e.error),
                                        .result = std::move(e.result)}};
            if (self->draining_)
                return self->leave(std::move(r));
            self->report(std::move(r));
            if (self->link_)
                self->receive();
        };
        auto const f = functions_.find(t.function);
        if (f == functions_.end())
            return ended({.failed = true, .error = "the worker has no '" + t.function + "'"});
        f->second(world_, {.key = std::move(t.key), .home = home_}, std::move(t.argument), ended);
    }

    worker_options options_;
    std::shared_ptr<step_home> home_;
    std::map<std::string, function> functions_;
    std::unique_ptr<basic_peer_link<any_world>> link_;
    waiter_queue<void(error_code)> drains_;
    alarm<any_world> patience_; ///< Limits the wait for a pool that does not hang up.
    bool busy_ = false;
    bool draining_ = false;
    bool lease_lost_ = false; ///< The connection broke since the last task came.
};

} // namespace detail

/** Does steps of workflows that live in another process, one at a time: see work_pool.
 *
 *      perdure::worker w(io, {.pool = "10.0.0.1:7300"});
 *      w.add("count", count_words);
 *      w.open();
 *
 *  A plain function runs on a thread that is the worker's; one that returns an asio::awaitable runs
 *  on its executor. To use every processor, create one worker for each.
 *
 *  @par Thread safety  as work_pool.
 */
class worker {
public:
    /// On an execution context, an executor or a World.
    /// @throws std::invalid_argument if worker_options::pool is no address.
    template <class Source>
    worker(Source&& where, worker_options const& options)
        : core_((detail::validate_address("worker_options::pool", options.pool),
                 std::make_shared<detail::worker_core>(detail::world_for_streams(where).apart(),
                                                       options)))
    {
    }
    worker(worker const&) = delete;
    worker& operator=(worker const&) = delete;

    /// As basic_workflows::provide. Before open().
    template <class T>
    void provide(T& service)
    {
        core_->home().services[typeid(T)] = &service;
    }

    /// Names a function of one value, or of a step_info and one value, as steps::each does. Before open().
    template <class Made, class... Args>
    void add(std::string const& name, Made (*f)(Args...))
    {
        constexpr bool fit = detail::task_function<Made (*)(Args...), Args...>;
        static_assert(fit, "worker.add(name, f) needs a function that takes one value, or a "
                           "step_info and one value");
        if constexpr (fit)
            core_->add(name, runner<Made, detail::last_of<Args...>>(f));
    }
    /// Does not compile: it explains that `f` must be a plain function.
    template <class F>
        requires(!detail::function_pointer<F>)
    void add(std::string const&, F)
    {
        static_assert(detail::function_pointer<F>,
                      "worker.add(name, f) needs a plain function, not a lambda");
    }

    /// Connects to the pool, and starts to take tasks.
    void open() { core_->open(); }

    /** A graceful shutdown: takes no new task, finishes the one that runs, delivers its result and leaves the pool.
     *
     *  When it completes, you can destroy the worker, and no other worker repeats its task because of that. To work again, call open() afterwards. With a
     *  pool of an older release, it takes worker_options::silence_max longer.
     *
     *  @par Completion signature        void(error_code)
     *  @par Errors                      asio::error::not_connected: the connection broke while the task ran, so the pool gives the task to another
     *                                   worker; this one has left. asio::error::operation_aborted: the worker was destroyed.
     *  @par Per-operation cancellation  terminal, partial, total: the wait ends, and the worker continues to drain.
     */
    template <asio::completion_token_for<void(error_code)> Token = asio::deferred_t>
    [[nodiscard]] auto async_drain(Token&& token = {})
    {
        return asio::async_initiate<Token, void(error_code)>(
            detail::initiation(core_.shared(),
                               [](auto handler, std::shared_ptr<detail::worker_core> const& core) {
                                   core->drain(std::move(handler));
                               }),
            token);
    }

private:
    template <class Made, class Value, class F>
    static detail::worker_core::function runner(F f)
    {
        using result = typename detail::step_result<Made>::type;
        return [f](any_world const& world, step_info info, std::vector<std::byte> argument,
                   detail::worker_core::done done) {
            if constexpr (std::same_as<Made, result>) {
                world.async_file_job(
                    [f, info = std::move(info), argument = std::move(argument)](
                        any_files&, error_code&) { return call<result, Value>(f, info, argument); },
                    [done = std::move(done)](error_code, workflow_entry e) { done(std::move(e)); });
            } else {
                try {
                    // The attempt owns both arguments, because the coroutine may take references.
                    auto const v = std::make_shared<Value const>(
                        detail::from_archive<Value>(argument, "the argument"));
                    auto const a = std::make_shared<detail::step_attempt>();
                    a->info = std::move(info);
                    a->ended = [done, v](workflow_entry e) { done(std::move(e)); };
                    detail::spawn_step<result>(world.get_executor(),
                                               detail::call_step(a->info, f, *v), a);
                } catch (...) {
                    done(detail::failed_entry(std::current_exception()));
                }
            }
        };
    }

    template <class Result, class Value, class F>
    static workflow_entry call(F f, step_info const& info, std::vector<std::byte> const& argument)
    {
        try {
            auto const v = detail::from_archive<Value>(argument, "the argument");
            if constexpr (std::is_void_v<Result>)
                return detail::call_step(info, f, v), workflow_entry();
            else
                return {.result = detail::to_archive(detail::call_step(info, f, v))};
        } catch (...) {
            return detail::failed_entry(std::current_exception());
        }
    }

    detail::owned_engine<detail::worker_core> core_;
};

} // namespace perdure

#endif
