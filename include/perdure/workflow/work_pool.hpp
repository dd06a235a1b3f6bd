// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_WORK_POOL_HPP
#define PERDURE_WORKFLOW_WORK_POOL_HPP

#include <perdure/replicated/peer_link.hpp>
#include <perdure/workflow/detail/task_board.hpp>
#include <perdure/workflow/steps.hpp>
#include <perdure/world/detail/ask.hpp>
#include <perdure/world/detail/driver.hpp>
#include <perdure/world/detail/initiation.hpp>
#include <perdure/world/detail/owned_engine.hpp>

#include <boost/asio/associated_cancellation_slot.hpp>
#include <boost/asio/async_result.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/cancellation_type.hpp>
#include <boost/asio/deferred.hpp>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/use_awaitable.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace perdure {

namespace detail {

inline constexpr member_id pool_member = 1; ///< Workers have others.
inline constexpr char const* pool_cluster = "perdure work pool/1";

/// The given World, or the real one for an executor, with its streams.
template <class Source>
any_world world_for_streams(Source&& where)
{
    using world =
        std::conditional_t<real_source<Source>, system_world, std::remove_cvref_t<Source>>;
    return erase_source<world>(where).with(streams_of<world>(where));
}

/// The engine of work_pool. It is separate so that pending operations can outlive the pool.
class pool_core : public driver<pool_core, any_world> {
public:
    pool_core(any_world const& world, work_pool_options const& o)
        : driver(world), options_(o), board_(std::in_place, o, world.entropy() >> 1), turn_(world)
    {
    }

    void open()
    {
        peer_link_options o;
        o.self = pool_member;
        o.listen = options_.listen;
        o.cluster = pool_cluster;
        o.welcomes_strangers = true;
        o.silence_max = options_.silence_max;
        o.security = options_.security;
        o.on_event = on_loop([this](peer_link_event const& e) {
            if (e.kind == peer_link_event_kind::disconnected && board_)
                board_->lose(e.peer);
        });
        link_ = std::make_unique<basic_peer_link<any_world>>(world_, std::move(o));
        link_->open();
        receive();
        look();
    }
    /// A task's waiter may own this object. It completes with operation_aborted.
    void abandon()
    {
        turn_.cancel();
        link_.reset();
        board_.reset();
    }

    any_world const& world() const noexcept { return world_; }
    asio::any_io_executor const& executor() const noexcept { return executor_; }
    std::string address() const { return link_ ? link_->address() : ""; }
    task_board const& board() const noexcept { return *board_; }
    /// See step_attempt::obstacle.
    std::string obstacle(std::string const& function) const
    {
        return !board_ || board_->knows(function) ? "" : "no worker knows '" + function + "'";
    }
    /// @returns the task's number; 0 if the pool is gone.
    std::uint64_t add(worker_task const& what, task_board::ended f)
    {
        if (!board_)
            return 0;
        auto const number = board_->add(what, std::move(f));
        hand_out();
        return number;
    }
    /// See task_board::withdraw.
    void withdraw(std::uint64_t number)
    {
        if (board_)
            board_->withdraw(number);
    }

private:
    void hand_out()
    {
        if (!link_)
            return;
        board_->hand_out(world_.now(), [this](member_id to, worker_task const& t) {
            return link_->try_send(to, archive_command_codec<worker_task>::encode(t));
        });
    }

    void receive()
    {
        link_->async_receive(on_loop([this](error_code ec, peer_message const& m) {
            if (!link_ || ec)
                return;
            if (auto r = archive_command_codec<worker_report>::decode(m.bytes)) {
                if (board_->hear(m.from, std::move(*r), world_.now()) && link_)
                    link_->remove_peer(m.from); // The worker takes the disconnect as our answer.
            } else {                            // It would seem busy for ever. It will reconnect.
                link_->remove_peer(m.from);
                board_->lose(m.from);
            }
            hand_out();
            if (link_) // A result's handler may have destroyed the pool.
                receive();
        }));
    }

    /// Checks for stragglers, and forgets departed workers, because they never return under their
    /// old ids.
    void look()
    {
        hand_out();
        for (auto const& peer : link_->status())
            if (!peer.connected && peer.lasted > std::chrono::minutes(10))
                link_->remove_peer(peer.peer);
        set(turn_, std::chrono::milliseconds(100), [this] { look(); });
    }

    work_pool_options options_;
    std::optional<task_board> board_; ///< Until the end.
    alarm<any_world> turn_;
    std::unique_ptr<basic_peer_link<any_world>> link_;
};

} // namespace detail

/** Runs steps on workers in other processes, on this machine or others: see steps::each.
 *
 *      perdure::work_pool pool(io, {.listen = "0.0.0.0:7300"});
 *      pool.open();
 *      jobs.provide(pool);                 // jobs: perdure::workflows
 *
 *  Workers come and go. The task of a lost worker goes to another one. A task that takes much
 *  longer than usual also goes to a second worker, and the first result counts. A task that keeps
 *  failing fails its step, and no other.
 *
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe; use it from its executor,
 *                      which on a loop with several threads must be a strand.
 */
class work_pool {
public:
    /// On an execution context, an executor or a World. @throws std::invalid_argument, see validate.
    template <class Source>
    work_pool(Source&& where, work_pool_options const& options)
        : core_((validate(options),
                 std::make_shared<detail::pool_core>(detail::world_for_streams(where), options)))
    {
    }
    work_pool(work_pool const&) = delete;
    work_pool& operator=(work_pool const&) = delete;

    /// Starts to accept workers. @throws boost::system::system_error if it cannot listen at its
    /// address.
    void open() { core_->open(); }
    /// Where workers find it: "127.0.0.1:40123" for a port that the system chose.
    std::string address() const { return core_->address(); }

    /** Runs a task on a worker. `steps::each` does that for you.
     *
     *  @param key       see step_info
     *  @param function  the name under which workers added it; the task waits until such a worker
     *                   connects
     *  @param argument  as an archive
     *  @par Completion signature        void(error_code, workflow_outcome)
     *  @par Errors                      operation_aborted: the pool was destroyed
     *  @par Per-operation cancellation  terminal, partial, total: the wait ends with
     *                                   `operation_aborted`, and the task still runs.
     */
    template <
        asio::completion_token_for<void(error_code, workflow_outcome)> Token = asio::deferred_t>
    [[nodiscard]] auto async_run(std::string key, std::string function,
                                 std::vector<std::byte> argument, Token&& token = {})
    {
        return asio::async_initiate<Token, void(error_code, workflow_outcome)>(
            detail::initiation(core_.shared(),
                               [](auto handler, std::shared_ptr<detail::pool_core> const& core,
                                  detail::worker_task const& task) {
                                   auto waiting = detail::make_waiting<workflow_outcome>(
                                       std::move(handler), core->executor());
                                   core->add(task, [waiting](workflow_outcome const& o) {
                                       waiting->complete_all({}, o);
                                   });
                               }),
            token,
            detail::worker_task{.key = std::move(key),
                                .function = std::move(function),
                                .argument = std::move(argument)});
    }

    /// The number of tasks that have not ended.
    std::size_t tasks() const { return core_->board().tasks(); }
    /// The number of connected workers.
    std::size_t workers() const { return core_->board().workers(); }
    /// How many times a task was given to another worker, because the first was lost or late.
    std::uint64_t repeated() const { return core_->board().repeated(); }
    /// All these numbers, and the tasks that no worker knows.
    work_pool_status status() const { return core_->board().status(); }

private:
    template <class>
    friend struct detail::on_worker;

    detail::owned_engine<detail::pool_core> core_;
};

namespace detail {

/// Destroys the coroutine that awaits it, without completing that coroutine's waiters.
inline asio::awaitable<void> vanish()
{
    return asio::async_initiate<asio::use_awaitable_t<> const, void()>([](auto) {},
                                                                       asio::use_awaitable);
}

/// Like work_pool::async_run, but a cancellation withdraws the task. The wait continues while a worker runs it, because an undo must come after that.
template <class Token>
auto run_step_task(std::shared_ptr<pool_core> const& pool, worker_task const& what, Token&& token)
{
    return asio::async_initiate<Token, void(error_code, workflow_outcome)>(
        detail::initiation(
            pool,
            [](auto handler, std::shared_ptr<pool_core> const& core, worker_task const& task) {
                auto slot = asio::get_associated_cancellation_slot(handler);
                auto const who =
                    make_waiting<workflow_outcome>(std::move(handler), core->executor());
                auto const number =
                    core->add(task, [who](workflow_outcome const& o) { who->complete_all({}, o); });
                if (slot.is_connected()) // This replaces the cancellation that `who` has put there.
                    slot.assign(
                        [weak = std::weak_ptr<pool_core>(core), number](asio::cancellation_type) {
                            if (auto const alive = weak.lock())
                                alive->withdraw(number);
                        });
            }),
        token, what);
}

/// The step of steps::each.
template <class Result>
struct on_worker {
    asio::awaitable<Result> operator()(step_info info, std::string function,
                                       std::vector<std::byte> argument) const
    {
        auto& pool = info.service<work_pool>();
        if (auto const a = info.running.lock())
            a->obstacle = [weak = std::weak_ptr(pool.core_), function] {
                auto const core = weak.lock();
                return core ? core->obstacle(function) : "";
            };
        error_code ec;
        worker_task const task{
            .key = info.key, .function = function, .argument = std::move(argument)};
        auto const outcome = co_await detail::run_step_task(
            pool.core_.shared(), task, asio::redirect_error(asio::use_awaitable, ec));
        if (ec) // The pool is gone, so the program is ending. The next process runs the step.
            co_await vanish();
        if (outcome.failed)
            throw step_failed(outcome.error);
        if constexpr (!std::is_void_v<Result>)
            co_return from_archive<Result>(outcome.result, "what the worker says");
    }
};

} // namespace detail

} // namespace perdure

#endif
