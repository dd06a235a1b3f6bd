// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_PROBER_HPP
#define PERDURE_DETECTOR_PROBER_HPP

#include <perdure/detector/check.hpp>
#include <perdure/detector/heartbeat.hpp>
#include <perdure/time.hpp>
#include <perdure/world/detail/driver.hpp>
#include <perdure/world/detail/owned_engine.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <stdexcept>
#include <string>
#include <utility>

namespace perdure {

/// The interval, limits and callback of a prober.
struct prober_options {
    /// The time between two checks of one peer.
    /// Too high: a failure is noticed late. Too low: the checked services get more load.
    std::chrono::nanoseconds interval = std::chrono::seconds(1);
    check_options check{.attempts = 1}; ///< The options of each check.
    /// Limits concurrent checks of peers that failed their last check; further ones wait. Other
    /// peers are always checked on time.
    /// Too high: a mass failure takes many sockets. Too low: recovered peers are noticed late.
    std::size_t running_max = 64;
    /// Called with the result of each check, on the prober's executor.
    std::function<void(node_id, check_result const&)> on_result{};
};

/** Runs periodic health checks of peers that send no heartbeats, such as a database.
 *
 *      perdure::detector watcher(io, {.listener = {.listen = {asio::ip::address_v4::loopback(), 0}}}); // It gets no heartbeats.
 *      perdure::prober probes(io, {.on_result = [&](perdure::node_id node, perdure::check_result const& r) {
 *          if (r.alive())
 *              watcher.hear(node);                    // Its events say the rest.
 *      }});
 *      watcher.add_peer(7, probes.interval());
 *      probes.add(7, "db.internal:5432");
 *
 *  The first checks are spread over an interval, so that peers are not all asked at once.
 *
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe; use it from its executor.
 */
class prober {
public:
    /// On an execution context, an executor or a World. @throws std::invalid_argument naming the field and the rule.
    template <class Source>
    explicit prober(Source&& where, prober_options options)
        : core_(
              std::make_shared<core>(detail::world_for_checks(where), checked(std::move(options))))
    {
    }
    prober(prober const&) = delete;
    prober& operator=(prober const&) = delete;

    /// Checks `target` from now on; see async_check. It replaces any earlier target of that node.
    /// @throws std::invalid_argument
    void add(node_id node, std::string const& target)
    {
        core_->add(node, detail::check_target::parse(target));
    }
    /// Stops checking the node. The result of a check in flight is discarded.
    void remove(node_id node) { core_->remove(node); }
    /// The time between two checks of one peer, for basic_detector::add_peer.
    std::chrono::nanoseconds interval() const { return core_->interval(); }

private:
    static prober_options checked(prober_options o)
    {
        detail::validate(o.check);
        if (o.interval.count() <= 0)
            throw std::invalid_argument("prober_options::interval is not positive");
        if (o.running_max == 0)
            throw std::invalid_argument("prober_options::running_max is 0; at least 1");
        return o;
    }

    class core : public detail::driver<core, detail::any_world> {
    public:
        core(detail::any_world const& w, prober_options o)
            : driver(w), options_(std::move(o)), timer_(w)
        {
        }

        void add(node_id node, detail::check_target t)
        {
            remove(node);
            auto const spread = static_cast<std::int64_t>(
                world_.entropy() % static_cast<std::uint64_t>(options_.interval.count()));
            peers_[node] = {std::move(t), ++last_};
            due_.emplace(detail::after(world_.now(), std::chrono::nanoseconds(spread)), node);
            arm();
        }
        void remove(node_id node)
        {
            peers_.erase(node);
            std::erase_if(due_, [&](auto const& d) { return d.second == node; });
            std::erase(waiting_, node);
        }
        std::chrono::nanoseconds interval() const { return options_.interval; }
        void abandon()
        {
            peers_.clear();
            due_.clear();
            waiting_.clear();
            timer_.cancel();
        }

    private:
        struct peer {
            detail::check_target target;
            std::uint64_t number = 0; ///< Distinguishes repeated additions of one node.
            bool silent = false;      ///< It did not answer the last check.
        };

        void check_due()
        {
            while (!due_.empty() && due_.begin()->first <= world_.now()) {
                auto const node = due_.begin()->second;
                due_.erase(due_.begin());
                auto const& p = peers_.at(node);
                if (p.silent && silent_running_ == options_.running_max)
                    waiting_.push_back(node);
                else
                    check(node, p);
            }
            arm();
        }
        void arm()
        {
            if (!due_.empty())
                set(timer_, due_.begin()->first - world_.now(), [this] { check_due(); });
        }
        void check(node_id node, peer const& p)
        {
            silent_running_ += p.silent;
            auto const next = detail::after(world_.now(), options_.interval);
            std::make_shared<detail::check_run>(world_, p.target, options_.check,
                                                [weak = weak_from_this(), node, number = p.number,
                                                 silent = p.silent, next](check_result const& r) {
                                                    auto const self = weak.lock();
                                                    if (!self)
                                                        return;
                                                    self->silent_running_ -= silent;
                                                    self->ended(node, number, next, r);
                                                })
                ->start();
        }
        void ended(node_id node, std::uint64_t number, time_point next, check_result const& r)
        {
            auto const asked = [&] {
                auto const at = peers_.find(node);
                return at != peers_.end() && at->second.number == number ? &at->second : nullptr;
            };
            if (asked() && options_.on_result)
                options_.on_result(node, r);
            if (auto* const p = asked()) { // on_result may have removed the peer.
                p->silent = !r.alive();
                due_.emplace(next, node);
            }
            if (!waiting_.empty() && silent_running_ < options_.running_max) {
                auto const first = waiting_.front();
                waiting_.pop_front();
                check(first, peers_.at(first));
            }
            check_due();
        }

        prober_options options_;
        detail::alarm<detail::any_world> timer_;
        std::map<node_id, peer> peers_;
        std::set<std::pair<time_point, node_id>> due_;
        std::deque<node_id> waiting_;    ///< Silent peers that are due and wait for their turn.
        std::size_t silent_running_ = 0; ///< Running checks of silent peers.
        std::uint64_t last_ = 0;
    };

    detail::owned_engine<core> core_;
};

} // namespace perdure

#endif
