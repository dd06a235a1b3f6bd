// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_MAP_KEEPER_HPP
#define PERDURE_SHARDED_DETAIL_MAP_KEEPER_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/detail/shared_function.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/coordination_lease.hpp>
#include <perdure/replicated/coordination_state.hpp>
#include <perdure/replicated/detail/coordination/coordination_service.hpp>
#include <perdure/replicated/detail/link/peer_rights.hpp>
#include <perdure/sharded/detail/checked_options.hpp>
#include <perdure/sharded/detail/map_facts.hpp>
#include <perdure/sharded/detail/node_link.hpp>
#include <perdure/sharded/detail/node_message.hpp>
#include <perdure/sharded/detail/node_reports.hpp>
#include <perdure/sharded/detail/shard_planner.hpp>
#include <perdure/sharded/options.hpp>
#include <perdure/time.hpp>
#include <perdure/world/detail/ask.hpp>
#include <perdure/world/detail/driver.hpp>
#include <perdure/world/detail/explained.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Answers the reports of other processes. On the keeper that holds the planner's lock, it also runs
 * the shard_planner, and writes the map.
 *
 * Each write is a compare-and-swap, so the lock only keeps two planners from undoing each other's
 * work. A keeper waits for the lock only while no planner answers, so an idle cluster renews one lease.
 *
 * Invariants:
 * 1. Other nodes get only a map that the store has taken, or that a recovery has made.
 * 2. One read or write of the store is in flight at a time.
 */
template <class World>
class map_keeper final : public driver<map_keeper<World>, World> {
    using base = driver<map_keeper, World>;
    using base::executor_, base::world_;

public:
    /// `options` and `link` outlive this object, or its stop().
    map_keeper(World const& world, sharded_options const& options, node_link<World>& link,
               shared_function<void()> wake)
        : base(world), options_(options), link_(link), wake_(std::move(wake))
    {
    }

    bool has_ended() const noexcept { return has_stopped_; }
    node_reports const& reports() const noexcept { return reports_; }
    /// Why the last use of the store has failed, if it has.
    error_code const& failure() const noexcept { return failure_; }

    /// The highest stamp that this node's disk is known to have had.
    std::uint64_t stamp_of(mapped_node const& n) const
    {
        auto const reported = stamps_.find(n.id);
        return reported == stamps_.end() ? n.stamp : (std::max)(n.stamp, reported->second);
    }
    /// A planner whose write hangs has news that the map lacks, so it confirms nothing.
    bool is_planning() const
    {
        return planner_ && revision_ && lock_.held() && link_.map() &&
               (!is_busy_ || world_.now() - busy_since_ < report_interval);
    }

    void stop()
    {
        resign();
        has_stopped_ = true;
    }

    void on_report(member_id from, peer_rights rights, node_report const& r)
    {
        auto const& map = link_.map();
        bool const is_node = from < first_guest_id && rights == peer_rights::member;
        reports_.advance(world_.now());
        // The two sides of a recovery must not plan for each other. See node_roll::ask.
        if (map && r.identity != 0 && era_of(r.version) != era_of(map->version)) {
            reports_.remove(from);
            if (r.version < map->version)
                link_.answer(from, {.map = link_.encoded_map()});
            return;
        }
        auto const* const node = is_node && map ? map->node(from) : nullptr;
        if (node && has_older_disk(*node, r)) {
            on_left(from);
            reports_.add_rival(from);
            if (r.version < map->version)
                link_.answer(from, {.map = link_.encoded_map()});
            return;
        }
        if (node && r.address == node->own_address)
            stamps_[from] = (std::max)(stamps_[from], r.stamp);
        else if (!node)
            stamps_.erase(from);
        if (node)
            for (auto const id : r.rivals)
                if (map->node(id))
                    reports_.add_rival(id);
        if (is_node && reports_.add(from, r) && (planner_ || !map))
            wake_();
        auto& l = listeners_[from];
        l = {r.clock, r.version, node || (options_.remote_admin && rights >= peer_rights::admin),
             l.next_view};
        if (map && r.wants != wanted_view::none)
            show_view(from, l, r.wants);
        if (!is_planning()) {
            if (map && !r.is_current && r.version < map->version)
                link_.answer(from, {.map = link_.encoded_map()});
            return;
        }
        auto const adds_itself = [&](node_request const& c) {
            return is_node && c.what == node_request::kind::add && c.node.id == from;
        };
        if (!r.changes.empty() && (l.may_change || adds_itself(r.changes.front()))) {
            changes_[from] = r.changes.front(); // The next one needs another nodes_version.
            wake_();
        }
        confirm(from, l);
    }
    void on_left(member_id id)
    {
        listeners_.erase(id);
        changes_.erase(id);
        reports_.remove(id);
        if (planner_)
            wake_();
    }

    /// @param store  null if this node may not plan now
    /// @param first  the map to found if there is none; null if the first nodes are not ready
    void step(std::shared_ptr<coordination_service> const& store, shard_map const* first)
    {
        reports_.advance(world_.now());
        if (store != store_ || (planner_ && !lock_.held()))
            resign();
        store_ = store;
        if (!store_)
            return;
        if (!planner_)
            campaign();
        else if (!is_busy_ && !revision_)
            read();
        else if (!is_busy_)
            plan(first);
    }

private:
    struct listener {
        std::int64_t clock = 0;
        std::uint64_t version = 0; ///< Of the map that it has, or was sent.
        bool may_change = false;
        time_point next_view{};
    };

    static constexpr std::chrono::seconds lock_time{6};
    static constexpr std::chrono::milliseconds view_interval{250};

    std::string key(char const* name) const { return "perdure/" + name_within(options_, name); }

    /// A clone proves the same identities as its original, so only its stamp betrays it. An operator
    /// admits it by giving the node its address.
    bool has_older_disk(mapped_node const& n, node_report const& r) const
    {
        return !n.own_address.empty() && r.address != n.own_address && r.address != n.address &&
               r.stamp != 0 && r.stamp < stamp_of(n);
    }

    /// Without a planner all processes ask, so they share one view.
    void show_view(member_id to, listener& l, wanted_view what)
    {
        auto const now = world_.now();
        if (now < l.next_view)
            return;
        l.next_view = now + view_interval;
        if (what == wanted_view::details && l.may_change)
            return link_.show(to, node_message::encode(view_of(*link_.map(), reports_, what)));
        if (now >= view_expires_) {
            view_ = node_message::encode(view_of(*link_.map(), reports_, wanted_view::facts));
            view_expires_ = now + view_interval;
        }
        link_.show(to, view_);
    }

    /// A caller for the store, whose handler is dropped if this node resigns meanwhile.
    template <class Result, class F>
    waiting<Result> caller(F f)
    {
        is_busy_ = true;
        busy_since_ = world_.now();
        auto done = [this, f = std::move(f), term = term_](error_code ec, Result&& r) mutable {
            if (term != term_)
                return;
            is_busy_ = false;
            failure_ = ec;
            if (ec) // The next step tries again, and a write may have taken effect.
                return revision_.reset();
            f(std::move(r));
            wake_();
        };
        return make_waiting<Result>(this->on_loop(std::move(done)), executor_);
    }

    void campaign()
    {
        if (link_.is_current() && !has_planned_)
            return resign();
        if (is_busy_ || world_.now() < next_campaign_)
            return;
        next_campaign_ = world_.now() + std::chrono::milliseconds(500);
        candidacy_ = caller<coordination_lease>([this](coordination_lease lock) {
            lock_ = std::move(lock);
            planner_.emplace(options_.replace_after, options_.moves_max,
                             options_.move_bytes_per_second);
            has_planned_ = true;
        });
        store_->lease(key("planner"), std::to_string(options_.self), lock_time, candidacy_);
    }
    void resign()
    {
        ++term_;
        if (auto const c = std::exchange(candidacy_, nullptr))
            c->cancel_all();
        // A founder reopens its copy of the map's group, and must not wait for its own silence then.
        has_planned_ = has_planned_ && (planner_ || !store_);
        lock_ = {};
        planner_.reset();
        revision_.reset();
        changes_.clear();
        is_busy_ = false;
    }

    void read()
    {
        store_->get(key("map"), caller<coordinated_value>([this](coordinated_value const& v) {
                        auto map = node_message::decode<shard_map>(as_bytes(v.value));
                        stored_version_ = map ? map->version : 0;
                        if (v.revision == 0 || (map && link_.adopt(std::move(*map), false))) {
                            revision_ = v.revision;
                            return;
                        }
                        resign();
                        next_campaign_ = world_.now() + lock_time;
                        failure_ = explained(errc::wrong_cluster,
                                             "the key " + key("map") +
                                                 " holds something else than this cluster's map; "
                                                 "give each cluster its own sharded_options::name");
                    }));
    }

    /// The store may have lost the map, or gone back to a backup. It then gets this node's copy.
    void plan(shard_map const* first)
    {
        auto const map = link_.map();
        if (!map && !first)
            return;
        if (map && !has_heard_all(*map))
            return;
        std::vector<node_request> changes;
        for (auto& [from, c] : std::exchange(changes_, {}))
            changes.push_back(std::move(c));
        auto next = map ? *map : *first;
        if (!map)
            next.identity = world_.entropy() | 1U;
        next = planner_->plan(std::move(next), reports_, changes);
        auto newest = next.version;
        for (auto const& n : next.nodes)
            if (auto const* const r = reports_.of(n.id))
                newest = (std::max)(newest, r->version);
        if (map && next == *map && stored_version_ == newest)
            return;
        next.version = newest + 1;
        // Stamps alone cause no write. The one that notes a node's silence has its last stamp.
        std::erase_if(stamps_, [&next](auto const& s) { return !next.node(s.first); });
        for (auto& n : next.nodes)
            n.stamp = n.own_address.empty() ? 0 : stamp_of(n);
        write(std::move(next));
    }

    /// A keeper that has just started must not take its own ignorance for the others' silence.
    bool has_heard_all(shard_map const& map) const
    {
        return reports_.clock() >= report_lifetime ||
               std::ranges::all_of(map.nodes, [this](mapped_node const& n) {
                   return n.is_silent || reports_.of(n.id);
               });
    }

    void write(shard_map next)
    {
        coordination_command c{.key = key("map"),
                               .value = std::string(as_text(node_message::encode(next))),
                               .seen = *revision_};
        store_->change(std::move(c),
                       caller<std::uint64_t>([this, next = std::move(next)](auto revision) mutable {
                           if (revision == 0)
                               return revision_.reset();
                           revision_ = revision;
                           stored_version_ = next.version;
                           link_.adopt(std::move(next), true);
                           for (auto& [id, l] : listeners_)
                               if (is_planning())
                                   confirm(id, l);
                       }));
    }

    void confirm(member_id to, listener& l)
    {
        map_answer a{.clock = l.clock, .confirms = true, .may_change = l.may_change};
        if (std::exchange(l.version, link_.map()->version) != link_.map()->version &&
            to != options_.self)
            a.map = link_.encoded_map();
        link_.answer(to, a);
    }

    sharded_options const& options_;
    node_link<World>& link_;
    shared_function<void()> wake_;
    node_reports reports_;
    std::map<member_id, listener> listeners_;   ///< All connected processes that have reported.
    std::map<member_id, std::uint64_t> stamps_; ///< The highest of each node, even if it has left.
    std::vector<std::byte> view_;
    time_point view_expires_{};

    std::shared_ptr<coordination_service> store_;
    waiting<coordination_lease> candidacy_;
    coordination_lease lock_;
    std::optional<shard_planner> planner_;  ///< Since it got the lock.
    std::optional<std::uint64_t> revision_; ///< Of the map in the store, if that is known.
    std::uint64_t stored_version_ = 0;
    std::map<member_id, node_request> changes_; ///< By their senders.
    std::uint64_t term_ = 0;                    ///< Counts the resignations.
    time_point next_campaign_{}, busy_since_{};
    error_code failure_;
    bool is_busy_ = false, has_planned_ = false, has_stopped_ = false;
};

} // namespace perdure::detail

#endif
