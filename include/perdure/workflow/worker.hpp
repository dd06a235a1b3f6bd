// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_WORKER_HPP
#define PERDURE_WORKFLOW_WORKER_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/workflow/work_pool.hpp>
#include <perdure/world/detail/ask.hpp>
#include <perdure/world/detail/explained.hpp>
#include <perdure/world/detail/owned_engine.hpp>

#include <boost/asio/async_result.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/deferred.hpp>
#include <boost/asio/post.hpp>

#include <algorithm>
#include <chrono>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <exception>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <type_traits>
#include <typeinfo>
#include <utility>
#include <vector>

namespace perdure {

namespace detail {

/// Serves one pool. It is separate from worker so that a running task can outlive that.
class worker_core : public call_target, public driver<worker_core, any_world> {
public:
    /// Calls a task's function, and ends the attempt.
    using function = std::function<void(any_world const&, attempt_ptr const&, task_attempt)>;

    /// The identities of the pools to which the cores of one worker are connected.
    using reached_pools = std::multiset<std::uint64_t>;

    /// `reached` is null if the worker has only this pool.
    worker_core(any_world const& world, worker_options o, std::string const& pool,
                std::shared_ptr<step_home const> home, std::shared_ptr<reached_pools> reached)
        : driver(world),
          options_(std::move(o)),
          home_(std::move(home)),
          reached_(std::move(reached)),
          patience_(world),
          heartbeat_(world),
          twin_check_(world)
    {
        options_.pool = pool;
    }

    void add(std::string name, function f) { functions_[std::move(name)] = std::move(f); }
    asio::any_io_executor const& executor() const noexcept { return executor_; }

    void open()
    {
        set_identity(0);
        peer_link_options o;
        o.self = static_cast<member_id>(2 + world_.entropy() % 4'000'000'000U);
        o.cluster = pool_cluster(options_.name);
        o.peers = {{pool_member, options_.pool}};
        o.silence_max = options_.silence_max;
        o.security = pool_security::around(options_.security);
        o.on_event = on_loop([this](peer_link_event const& e) {
            if (e.kind == peer_link_event_kind::connected)
                run_on(executor_, on_loop([this] {
                           if (!busy_)
                               report({});
                       }));
            if (e.kind != peer_link_event_kind::disconnected)
                return;
            set_identity(0);
            lease_lost_ = true;
            next_.clear();
            stop_task(); // The pool no longer takes its result.
            run_on(executor_, on_loop([this] {
                       if (draining_ && !busy_)
                           drained({});
                   }));
        });
        link_ = std::make_unique<basic_peer_link<any_world>>(world_, std::move(o));
        link_->open();
        receive();
    }
    void abandon()
    {
        reconnects_ = false;
        stop_task();
        drained(asio::error::operation_aborted);
    }

    void drain(std::function<void(error_code)> done)
    {
        drains_.push_back(std::move(done));
        reconnects_ = false;
        begin_draining();
    }

private:
    /// 0: it is not known.
    void set_identity(std::uint64_t identity)
    {
        if (identity_ != 0)
            reached_->erase(reached_->find(identity_));
        identity_ = reached_ && !draining_ ? identity : 0;
        if (identity_ == 0)
            return twin_check_.cancel();
        reached_->insert(identity_);
        check_for_twin_later();
    }

    /* If two addresses have led to one pool, a host name was probably out of date, and another pool
     * lacks this worker. So the cores take turns to drain and connect again, and one always stays.
     */
    void check_for_twin_later()
    {
        set(twin_check_, std::chrono::seconds(5), [this] {
            if (identity_ == 0)
                return;
            if (reached_->count(identity_) == 1)
                return check_for_twin_later();
            reconnects_ = true;
            begin_draining();
        });
    }

    void begin_draining()
    {
        set_identity(0);
        next_.clear();
        if (!link_)
            drained({});
        else if (!std::exchange(draining_, true) && !busy_)
            leave({});
    }

    /// Sends the last report, which names no functions. The pool hangs up when it has taken it.
    void leave(worker_report r)
    {
        bool const has_result = r.lease != 0;
        if (!link_->status().front().connected || (has_result && lease_lost_))
            return drained(
                has_result ? explained(asio::error::not_connected,
                                       "async_drain: the connection to the pool broke, so the last "
                                       "result was not delivered; another worker repeats the task")
                           : error_code());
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
        set_identity(0);
        draining_ = false;
        patience_.cancel();
        heartbeat_.cancel();
        link_.reset();
        if (std::exchange(reconnects_, false))
            return open();
        for (auto const& done : std::exchange(drains_, {}))
            done(ec);
    }

    void report(worker_report r)
    {
        if (!link_)
            return;
        if (!draining_) {
            for (auto const& [name, f] : functions_)
                r.functions.push_back(name);
            r.functions.emplace_back(attempts_protocol);
            if (reached_ && identity_ == 0)
                r.functions.emplace_back(identity_message);
        }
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
            if (!link_ || ec)
                return;
            auto task = archive_command_codec<worker_task>::decode(m.bytes);
            // Reconnects, so that the pool counts this worker as lost and gives the task to
            // another.
            if (!task)
                return open();
            receive();
            if (task->function == stop_message)
                return stop(task->lease);
            if (task->function == identity_message)
                return set_identity(task->lease);
            if (!draining_)
                next_.push_back(std::move(*task));
            run_next();
        }));
    }

    void stop(std::uint64_t lease)
    {
        if (busy_ && lease == lease_)
            stop_task();
        else if (std::erase_if(next_, [&](worker_task const& t) { return t.lease == lease; }) != 0)
            report({.lease = lease, .outcome = {.failed = true, .error = "it was stopped"}});
    }
    void stop_task()
    {
        if (busy_ && loop_->attached())
            run_on(executor_, [weak = running_] {
                if (auto const a = weak.lock())
                    signal_stop(a);
            });
    }

    void run_next()
    {
        if (busy_ || next_.empty())
            return;
        auto t = std::move(next_.front());
        next_.pop_front();
        busy_ = true;
        lease_lost_ = false;
        lease_ = t.lease;
        task_attempt call{std::move(t.function), std::move(t.argument)};
        if (call.function == attempt_message)
            call = archive_command_codec<task_attempt>::decode(call.argument).value_or(call);
        auto const a = std::make_shared<step_attempt>();
        a->info = {std::move(t.key), call.epoch, home_, a, {}, call.context};
        a->number = call.number;
        a->later.emplace(a->info.key); // A lost worker may have had the task, with the same number.
        a->ended = [self = shared_from_this()](workflow_entry e) { self->ended(std::move(e)); };
        running_ = a;
        if (call.silence_max > 0)
            pass_heartbeats(std::chrono::nanoseconds(call.silence_max / 8), 0);
        if (auto const f = functions_.find(call.function); f != functions_.end())
            f->second(world_, a, std::move(call));
        else
            a->end({.failed = true, .error = "the worker has no '" + call.function + "'"});
    }

    void ended(workflow_entry e)
    {
        if (auto const a = running_.lock(); a && !a->parked.empty()) // It may have caught that.
            e = {.failed = true, .error = a->parked};
        busy_ = false;
        heartbeat_.cancel();
        worker_report r{.lease = lease_,
                        .outcome = {e.failed, std::move(e.error), std::move(e.result)}};
        if (draining_)
            return leave(std::move(r));
        report(std::move(r));
        run_next();
    }

    /// Polls step_info::alive, because a plain function calls it on another thread.
    void pass_heartbeats(std::chrono::nanoseconds period, std::uint64_t seen)
    {
        set(heartbeat_, std::max<std::chrono::nanoseconds>(period, std::chrono::milliseconds(1)),
            [this, period, seen] {
                auto const a = running_.lock();
                if (!a || !link_)
                    return;
                auto const signs = a->signs.load();
                worker_report const alive{{std::string(alive_message)}, lease_};
                bool const is_told =
                    signs == seen ||
                    !link_->try_send(pool_member,
                                     archive_command_codec<worker_report>::encode(alive));
                pass_heartbeats(period, is_told ? signs : seen);
            });
    }

    worker_options options_;
    std::shared_ptr<step_home const> home_;
    std::shared_ptr<reached_pools> reached_;
    std::uint64_t identity_ = 0; ///< Of the pool, while it is in `reached_`.
    std::map<std::string, function> functions_;
    std::unique_ptr<basic_peer_link<any_world>> link_;
    std::vector<std::function<void(error_code)>> drains_;
    alarm<any_world> patience_; ///< Limits the wait for a pool that does not hang up.
    alarm<any_world> heartbeat_, twin_check_;
    /// Says whether the loop still exists.
    std::shared_ptr<waiting_state> loop_ = std::make_shared<waiting_state>(executor_);
    std::deque<worker_task> next_; ///< After a reconnection, a task may come while one runs.
    std::weak_ptr<step_attempt> running_;
    std::uint64_t lease_ = 0; ///< Of that attempt.
    bool busy_ = false;
    bool draining_ = false;
    bool reconnects_ = false; ///< It opens again when it has drained.
    bool lease_lost_ = false; ///< The connection broke since the last task came.
};

} // namespace detail

/** Does steps of workflows that live in another process, one at a time for each pool: see work_pool.
 *
 *      perdure::worker w(io, {.pool = "10.0.0.1:7300", .security = perdure::secret("orders.secret")});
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
    /// @throws std::invalid_argument if a pool in the options is no address, or the name is too long.
    template <class Source>
    worker(Source&& where, worker_options const& options)
    {
        auto pools = options.other_pools;
        detail::validate_address("worker_options::pool", options.pool);
        detail::validate_pool_name("worker_options::name", options.name);
        for (auto const& pool : pools)
            detail::validate_address("worker_options::other_pools", pool);
        pools.push_back(options.pool);
        std::ranges::sort(pools);
        pools.erase(std::unique(pools.begin(), pools.end()), pools.end());
        auto const world = detail::world_for_streams(where).apart();
        home_->executor = world.get_executor();
        auto const reached =
            pools.size() == 1 ? nullptr : std::make_shared<detail::worker_core::reached_pools>();
        for (auto const& pool : pools)
            cores_.emplace_back(
                std::make_shared<detail::worker_core>(world, options, pool, home_, reached));
    }
    worker(worker const&) = delete;
    worker& operator=(worker const&) = delete;

    /// As basic_workflows::provide. Before open().
    template <class T>
    void provide(T& service)
    {
        home_->services[typeid(T)] = &service;
    }

    /// Names a function of one value, or of a step_info and one value, as steps::each does. Before open().
    template <class Made, class... Args>
    void add(std::string const& name, Made (*f)(Args...))
    {
        constexpr bool fit = detail::task_function<Made (*)(Args...), Args...>;
        static_assert(fit, "worker.add(name, f) needs a function that takes one value, or a "
                           "step_info and one value");
        if constexpr (fit)
            for (auto const& core : cores_)
                core->add(name, runner<Made, detail::last_of<Args...>>(f));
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
    void open()
    {
        for (auto const& core : cores_)
            core->open();
    }

    /** A graceful shutdown: takes no new task, finishes the one that runs, delivers its result and leaves the pool.
     *
     *  When it completes, you can destroy the worker, and no other worker repeats its task because of that. To work again, call open() afterwards.
     *
     *  @par Completion signature        void(error_code)
     *  @par Errors                      asio::error::not_connected: the connection broke while the task ran, so the pool gives the task to another
     *                                   worker; this one has left. asio::error::operation_aborted: the worker was destroyed.
     *  @par Per-operation cancellation  terminal, partial, total: the wait ends, and the worker continues to drain.
     */
    template <asio::completion_token_for<void(error_code)> Token = asio::deferred_t>
    [[nodiscard]] auto async_drain(Token&& token = {})
    {
        std::vector<std::shared_ptr<detail::worker_core>> all(cores_.begin(), cores_.end());
        return detail::ask<>(
            cores_.front().shared(),
            [all = std::move(all)](detail::worker_core&, detail::waiting<> const& who) {
                auto const left =
                    std::make_shared<std::pair<std::size_t, error_code>>(all.size(), error_code());
                for (auto const& core : all)
                    core->drain([who, left](error_code ec) {
                        if (ec)
                            left->second = ec;
                        if (--left->first == 0)
                            who->complete_all(left->second);
                    });
            },
            std::forward<Token>(token));
    }

private:
    template <class Made, class Value, class F>
    static detail::worker_core::function runner(F f)
    {
        using result = typename detail::step_result<Made>::type;
        return [f](detail::any_world const& world, detail::attempt_ptr const& a,
                   detail::task_attempt task) {
            if (!detail::types_match(task.result_type, detail::fingerprint_of<result>()))
                return a->end({.failed = true, .error = detail::other_result_type(task.function)});
            if constexpr (std::same_as<Made, result>) {
                world.async_file_job(
                    [f, info = a->info, task = std::move(task)](detail::any_files&, error_code&) {
                        return call<result, Value>(f, info, task);
                    },
                    [a](error_code, detail::workflow_entry e) { a->end(std::move(e)); });
            } else {
                try {
                    // The attempt owns the argument, because the coroutine may take a reference.
                    auto const v = std::make_shared<Value const>(argument_of<Value>(task));
                    a->returned = [v] {};
                    detail::spawn_step<result>(world.get_executor(),
                                               detail::call_step(a->info, f, *v), a);
                } catch (...) {
                    a->end(detail::failed_entry(std::current_exception()));
                }
            }
        };
    }

    template <class Value>
    static Value argument_of(detail::task_attempt const& task)
    {
        return detail::from_archive<Value>(task.argument, "the argument", task.argument_type);
    }

    template <class Result, class Value, class F>
    static detail::workflow_entry call(F f, step_info const& info, detail::task_attempt const& task)
    {
        try {
            auto const v = argument_of<Value>(task);
            if constexpr (std::is_void_v<Result>)
                return detail::call_step(info, f, v), detail::workflow_entry();
            else
                return {.result = detail::to_archive(detail::call_step(info, f, v))};
        } catch (...) {
            return detail::failed_entry(std::current_exception());
        }
    }

    std::shared_ptr<detail::step_home> home_ = std::make_shared<detail::step_home>();
    std::vector<detail::owned_engine<detail::worker_core>> cores_; ///< One for each pool.
};

} // namespace perdure

#include <perdure/detail/restore_qt_macros.hpp>

#endif
