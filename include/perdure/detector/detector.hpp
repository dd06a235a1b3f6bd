// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_DETECTOR_HPP
#define PERDURE_DETECTOR_DETECTOR_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detector/detail/any_monitor.hpp>
#include <perdure/detector/detail/detector_engine.hpp>
#include <perdure/detector/event.hpp>
#include <perdure/detector/heartbeat_options.hpp>
#include <perdure/detector/monitor_options.hpp>
#include <perdure/detector/phi_accrual.hpp>
#include <perdure/error.hpp>
#include <perdure/fwd.hpp>
#include <perdure/world/detail/ask.hpp>
#include <perdure/world/detail/handover_queue.hpp>
#include <perdure/world/detail/initiation.hpp>
#include <perdure/world/detail/owned_engine.hpp>
#include <perdure/world/detail/world_edge.hpp>

#include <boost/asio/async_result.hpp>
#include <boost/asio/deferred.hpp>

#include <chrono>
#include <concepts>
#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace perdure {

/// What a detector listens to, and how it judges.
template <class Estimator>
struct basic_detector_options {
    static_assert(estimator<Estimator>,
                  "Estimator has to be copyable, constructible from its options_type, and to have handle_heartbeat, "
                  "deadline, level, threshold, samples, reset, options and set_options; see the concept estimator");

    heartbeat_listener_options listener{}; ///< Where and how heartbeats are received.
    monitor_options monitor{}; ///< How peers are watched.
    typename Estimator::options_type estimator{}; ///< When silence becomes suspicious.
};

/** Listens to heartbeats over UDP and reports when a peer comes up, is suspected, goes down, or
 *  restarts.
 *
 *  It works from open() until it is destroyed or closed, whether somebody waits for events or not;
 *  events are kept until they are fetched, at most the latest of each peer when very many pile up.
 *
 *  @tparam Estimator   the model that judges one peer; see the concept `estimator`.
 *  @par Model          that of `monitor`, which takes every decision; this class only feeds it.
 *  @par Cost           one socket, one timer, no thread. See monitor.
 *  @par Thread safety  async_ functions: any thread. All others, and destruction: on its executor, which
 *                      must be a strand if several threads run the loop.
 *  @par Object lifetimes  may be destroyed before or after the event loop; waits then complete with
 *                      `operation_aborted`, or are destroyed with the loop.
 */
template <class Estimator, class World>
class basic_detector {
    static_assert(estimator<Estimator>,
                  "Estimator has to be copyable, constructible from its options_type, and to have handle_heartbeat, "
                  "deadline, level, threshold, samples, reset, options and set_options; see the concept estimator");
    static_assert(detail::brings_timers<World> && detail::brings_datagrams<World>,
                  "a detector needs a World with time and datagrams");

    using engine = detail::detector_engine;

public:
    using executor_type = typename detail::executor_of_world<World>::type;
    using options_type = basic_detector_options<Estimator>;
    using estimator_options = typename Estimator::options_type;

    /** @param source  an execution context, an executor, or a World.
     *  Throws `std::invalid_argument` naming the field, its value and the rule.
     */
    template <world_source<World> Source>
    explicit basic_detector(Source&& source, options_type options = {})
        : engine_(detail::make_detector_engine(
              detail::erase_source_with_datagrams<World>(std::forward<Source>(source)),
              std::move(options.listener), make_monitor(options)))
    {
    }
    basic_detector(basic_detector&&) = default;
    basic_detector& operator=(basic_detector&&) = default;

    executor_type get_executor() const { return detail::unerased<executor_type>(engine_.shared()->executor()); }

    /// Opens the socket and begins to listen.
    void open(error_code& ec) { engine_->open(ec); }
    void open() { engine_->open(); }

    /// Stops listening. Waits complete with `operation_aborted`; those that begin later too, once they have fetched
    /// the events that are left. It may be opened again.
    void close() { engine_->close(); }

    /// Where it listens; senders need it.
    asio::ip::udp::endpoint local_endpoint() const { return engine_.shared()->local_endpoint(); }

    /** Watches a node. Its status is unknown until it is heard or the startup grace is over.
     *  @returns false, without effect, if it is watched already or `peers_max` peers are.
     */
    bool add_peer(node_id node) { return engine_->add_peer(node, {}); }

    /** The same for a node that you expect to hear every `interval`, such as prober::interval(). Its
     *  tolerances follow that interval from the start; see monitor_options.
     *  @throws std::invalid_argument if the interval is negative or longer than an hour.
     */
    bool add_peer(node_id node, std::chrono::nanoseconds interval) { return engine_->add_peer(node, interval); }

    /// Stops watching a node, without an event; events not yet fetched may still come.
    bool remove_peer(node_id node) { return engine_->protocol->remove_peer(node); }

    /** Counts as a heartbeat of a node that sends none: it answered something else, such as a check of a prober.
     *  Without effect if the node is not watched.
     *
     *  Give add_peer() the interval of the calls. Otherwise the detector learns a long interval only after two
     *  false suspicions.
     */
    void hear(node_id node) { engine_->hear(node); }

    /// Changes the model's parameters of all peers, and keeps their histories.
    void set_estimator_options(estimator_options const& options)
    {
        auto* const m = engine_->protocol->monitor();
        if (!m)
            return engine_->ignore_call("set_estimator_options");
        static_cast<detail::monitor_of<Estimator>&>(*m).set_estimator_options(options, engine_->now());
        engine_->settle();
    }

    /// Nothing if the node is not watched.
    std::optional<peer_status> status(node_id node) const { return engine_->view().status(node); }

    /// What is known of a peer now; nothing if it is not watched.
    std::optional<peer_evidence> evidence(node_id node) const
    {
        return engine_->view().evidence(node, engine_->now());
    }

    /// Which are watched, in ascending order.
    std::vector<node_id> peers() const { return engine_->view().peers(); }
    /// How many peers are watched.
    std::size_t peers_count() const { return engine_->view().peers_count(); }
    /// What became of the heartbeats, since the detector was made.
    monitor_counters counters() const { return engine_->view().counters(); }
    /// What became of the datagrams, since the detector was made.
    heartbeat_listener_counters listener_counters() const { return engine_->listener_counters(); }
    /// The present mistakes in the use of this detector, each as a line for people: a wait before open(), or an ignored call.
    std::vector<std::string> problems() const { return engine_->problems(); }

    /** Waits for the next event. Of several waits each gets an event of its own, in their order.
     *
     *  @par Completion signature        void(error_code, peer_event)
     *  @par Errors                      asio::error::operation_aborted if cancelled or closed; the
     *                                   socket's error if it can no longer be waited for (the
     *                                   detector tries again at its next timeout, at the latest
     *                                   after `pulse`).
     *  @par Per-operation cancellation  terminal, partial, total: until the handler runs. The next
     *                                   wait gets the event, so `async_wait_event() || timer` loses none.
     *  @par Executor                    the handler's associated executor, else get_executor();
     *                                   never inline. Its work is tracked.
     *  @par Object lifetimes            *this may be destroyed; the wait completes with
     *                                   operation_aborted.
     */
    template <asio::completion_token_for<void(error_code, peer_event)> Token = asio::deferred_t>
    [[nodiscard]] auto async_wait_event(Token&& token = {})
    {
        using events = detail::handover_queue<peer_event>;
        return asio::async_initiate<Token, void(error_code, peer_event)>(
            detail::initiation(engine_.shared(),
                               [](auto handler, std::shared_ptr<engine> const& shared) {
                                   detail::start_wait<events::waiter_type>(
                                       shared, events::claiming(std::move(handler)),
                                       [](engine& e, auto&& who) {
                                           e.waiting.push(std::forward<decltype(who)>(who));
                                           e.deliver();
                                       });
                               }),
            token);
    }

    /// Waits complete with `operation_aborted`. The detector goes on, and no event is lost.
    void cancel() { engine_->waiting.cancel_all(); }

protected:
    /// For those who build on it.
    std::shared_ptr<detail::detector_engine> const& inside() const noexcept { return engine_; }

private:
    static std::unique_ptr<detail::any_monitor> make_monitor(options_type const& o)
    {
        if constexpr (std::same_as<Estimator, phi_accrual>)
            return detail::make_monitor<Estimator>(o.monitor, o.estimator);
        else // With separate compilation, include <perdure/detector/monitor.hpp> for this.
            return std::unique_ptr<detail::any_monitor>(
                new detail::monitor_adapter<Estimator>(o.monitor, o.estimator));
    }

    detail::owned_engine<engine> engine_;
};

} // namespace perdure

#if !defined(PERDURE_SEPARATE_COMPILATION)
#include <perdure/detector/detail/make_detector_engine.hpp>
#include <perdure/world/detail/make_system_world.hpp>
#endif

#include <perdure/detail/restore_qt_macros.hpp>

#endif
