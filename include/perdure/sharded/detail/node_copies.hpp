// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_NODE_COPIES_HPP
#define PERDURE_SHARDED_DETAIL_NODE_COPIES_HPP

#include <perdure/detail/shared_function.hpp>
#include <perdure/durable/detail/durable_types.hpp>
#include <perdure/durable/detail/problem_list.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/detail/coordination/coordination_engine.hpp>
#include <perdure/replicated/detail/group/log/memory_share.hpp>
#include <perdure/replicated/detail/group/replicated_engine.hpp>
#include <perdure/replicated/options.hpp>
#include <perdure/replicated/shared_connections.hpp>
#include <perdure/replicated/shared_log.hpp>
#include <perdure/sharded/detail/checked_options.hpp>
#include <perdure/sharded/detail/copy_rules.hpp>
#include <perdure/sharded/detail/node_directory.hpp>
#include <perdure/sharded/detail/node_message.hpp>
#include <perdure/sharded/detail/node_reports.hpp>
#include <perdure/sharded/detail/restored_share.hpp>
#include <perdure/sharded/detail/roll_message.hpp>
#include <perdure/sharded/detail/shard_map.hpp>
#include <perdure/sharded/detail/shard_threads.hpp>
#include <perdure/sharded/detail/sharded_engine.hpp>
#include <perdure/sharded/options.hpp>
#include <perdure/time.hpp>
#include <perdure/world/detail/driver.hpp>
#include <perdure/world/detail/explained.hpp>
#include <perdure/world/detail/waiter.hpp>

#include <algorithm>
#include <bit>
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

/// A node's member of one group.
struct shard_copy {
    /// `closed` means that its directory may exist, and `busy` that it closes or is being deleted.
    enum class phase : std::uint8_t { closed, opening, open, busy };

    phase at = phase::closed;
    replicated_engine engine{};
    std::shared_ptr<coordination_engine> store{}; ///< Of the map's group.
    std::uint64_t joins = 0;                      ///< Of the last opening.
    std::size_t founders = 0;                     ///< If it was opened without `joins`.
    replicated_status status{};                   ///< As of the last step.
    log_index configuration = 0;                  ///< Of that status.
    time_point led_since{};                       ///< By that status's leader.
    time_point configured_since{};                ///< Of that configuration.
    std::optional<change_request::kind> change{}; ///< In flight.
    bool serves = false;                          ///< See serves_calls.
    bool has_served = false;                      ///< Since it was opened.
    bool is_observed = false;
    bool leads = false;         ///< As its lead_observer knows.
    bool is_held = false;       ///< See replicated_group::hold.
    bool is_older = false;      ///< It is from an older copy of the node's disk, so it stays held.
    bool is_superseded = false; ///< A recovery has replaced its group by the one that it `joins`.
    std::uint64_t alone_as = 0; ///< Its log has the records of this recovery.
    std::optional<time_point> removed_since{};
    error_code failure{}; ///< Of the last opening.
    time_point retry_at{};

    bool has_stopped() const
    {
        return failure ||
               (at == phase::open && find_problem(status.problems, problem_kind::stopped));
    }
};

/* Opens, changes and deletes a node's copies as the map says. copy_rules.hpp has the decisions.
 *
 * Invariants:
 * 1. A copy opens with `joins`, unless the map has no identity for its group and names it as a founder.
 * 2. Only a current map causes a change of members, or the deletion of a shard's copy.
 * 3. The shared log is deleted only while no copy has a directory.
 * 4. A copy is held unless the node is admitted, and while another copy is its group's heir.
 */
template <class World>
class node_copies final : public driver<node_copies<World>, World> {
    using base = driver<node_copies, World>;
    using base::executor_, base::on_loop, base::world_;
    using phase = shard_copy::phase;

public:
    /// `options` outlive this object, or its abandon().
    node_copies(World const& world, sharded_options const& options, durable_types types,
                std::shared_ptr<shared_connections> connections, shared_function<void()> wake)
        : base(world),
          options_(options),
          types_(std::move(types)),
          connections_(std::move(connections)),
          wake_(std::move(wake))
    {
    }

    std::weak_ptr<lead_observer> leads;

    bool has_ended() const noexcept { return is_abandoned_; }
    durable_types const& types() const noexcept { return types_; }
    std::map<group_number, shard_copy> const& all() const noexcept { return all_; }
    /// The new leaders that its copies of shards have seen.
    std::uint64_t elections() const noexcept { return elections_; }
    /// Whether a copy opens or closes, or files are being deleted.
    bool is_busy() const
    {
        return is_deleting_log_ || is_sweeping_ || std::ranges::any_of(all_, [](auto const& c) {
                   return c.second.at == phase::opening || c.second.at == phase::busy;
               });
    }

    /// Makes an engine without opening it, so that wrong options throw in the node's constructor.
    void check_options()
    {
        make_log();
        auto o = options_of(0, {}, nullptr);
        make_replicated_engine(world_, o, types_).state->abandon();
    }

    /// Call it once the directory is known, with the copies that are in it.
    void begin(std::vector<group_number> const& found)
    {
        make_log();
        for (auto const n : found)
            all_[n];
    }
    /// The default memory budget. It follows the log's measurements of the volume.
    std::shared_ptr<memory_budget> budget_by_volume()
    {
        auto budget =
            std::make_shared<memory_budget>(static_cast<std::size_t>(volume().memory_max()));
        log_state_of(*log_).on_volume = [budget](volume const& v) {
            memory_share::set_limit(*budget, static_cast<std::size_t>(v.memory_max()));
        };
        return budget;
    }
    void observe(std::weak_ptr<copy_observer> observer)
    {
        observer_ = std::move(observer);
        for (auto& [n, c] : all_)
            c.is_observed = false;
    }

    /// Opens the map's group before there is a map. `first` is the one that the options would found.
    void open_map_group(shard_map const& first)
    {
        if (auto& c = all_[map_group]; may_open(c))
            open(map_group, c, first);
    }

    /// See node_admission. Call it before each step.
    void admit(bool is_admitted) { is_admitted_ = is_admitted; }
    /// The disk is older than one that has voted, so its copies may have forgotten promises.
    void distrust_all()
    {
        for (auto& [n, c] : all_)
            c.is_older = true;
    }
    bool has_older() const
    {
        return std::ranges::any_of(all_, [](auto const& c) { return c.second.is_older; });
    }
    /// The stored map must explain the identity of each copy, so a recovered group waits for it.
    void on_map_stored(std::uint64_t version) { stored_era_ = era_of(version); }

    /// @param map  null if there is none yet
    void step(shard_map const* map, bool is_current)
    {
        for (auto const n : map ? map->groups() : std::vector<group_number>())
            if (needs_copy(*map, *map->group(n), n))
                all_[n];
        for (auto& [n, c] : all_) {
            auto const* const g = map ? map->group(n) : nullptr;
            if (g && c.is_superseded && c.at == phase::closed)
                follow_superseded(n, c, *map, is_current);
            if (g && may_open(c) && (!map->recovery(n) || stored_era_ == era_of(map->version)) &&
                (g->identity != 0 || has_node(g->wanted, options_.self)))
                open(n, c, *map);
            if (c.at != phase::open)
                continue;
            auto const leader = std::exchange(c.status, c.engine.group->status()).leader;
            if (leader != c.status.leader) {
                c.led_since = world_.now();
                elections_ += n != map_group && c.status.leader != 0;
            }
            auto const before =
                std::exchange(c.configuration, c.engine.group->configuration_index());
            if (before != c.configuration)
                c.configured_since = world_.now();
            if (g)
                follow(n, c, *g, *map, is_current);
        }
        if (has_unused_records_ && !is_busy())
            free_log();
        if (sweep_at_ && world_.now() >= *sweep_at_ && !is_busy())
            sweep();
    }

    std::vector<copy_report> reports() const
    {
        std::vector<copy_report> all;
        for (auto const& [n, c] : all_) {
            if (c.at != phase::open || c.status.leader == 0 || c.is_held)
                continue;
            all.push_back({n, c.status.leader});
            if (c.status.leader == options_.self)
                all.back().kib = kib_of(n, c);
            if (c.status.leader != options_.self || c.change == change_request::kind::remove)
                continue;
            // A new leader has not heard yet what its followers have stored.
            if (auto facts = facts_of(c.status, c.configuration);
                facts.lagging.empty() || !has_new_leader(c))
                all.back().facts = std::move(facts);
        }
        return all;
    }

    std::vector<copy_standing> standings() const
    {
        std::vector<copy_standing> all;
        for (auto const& [n, c] : all_) {
            if (c.at != phase::open)
                continue;
            auto& s = all.emplace_back(n, c.status.identity, c.configuration,
                                       c.status.leader == options_.self && !c.is_held,
                                       c.engine.group->reach());
            s.reach.votes = s.reach.votes && !c.is_older;
        }
        return all;
    }

    /// Closes the open copies. Call it until is_busy() is false afterwards.
    void close_all()
    {
        for (auto& [n, c] : all_)
            if (c.at == phase::open)
                close(n, c, false);
    }
    void abandon()
    {
        is_abandoned_ = true;
        for (auto& [n, c] : all_)
            release(n, c);
    }

private:
    static constexpr std::chrono::seconds retry_interval{5};
    /// The time that a leader has to reach the wanted members.
    static constexpr std::chrono::seconds turn_time{10};

    /// The timeout of the node's own requests, which it repeats anyway. Moves and a close wait for them.
    std::chrono::nanoseconds own_patience(std::chrono::nanoseconds election_timeout) const
    {
        using std::chrono::nanoseconds, std::chrono::seconds;
        return std::clamp<nanoseconds>(options_.patience, seconds(1),
                                       std::max<nanoseconds>(seconds(5), 8 * election_timeout));
    }

    /// It is coarse, because each change causes a report. The snapshots of a database lack its files.
    std::uint32_t kib_of(group_number n, shard_copy const& c) const
    {
        if (types_.database && n != map_group)
            return 0;
        auto const kib = std::min<std::uint64_t>(c.engine.state->status().bytes >> 10, 1U << 31);
        auto const unit = std::max<std::uint64_t>(std::bit_floor(kib) / 4, 4);
        return static_cast<std::uint32_t>((kib / unit + 1) * unit);
    }

    /// The founder of a restored shard must not stand in for its lost directory.
    bool needs_copy(shard_map const& map, mapped_group const& g, group_number n) const
    {
        return g.involves(options_.self) &&
               !(map.is_restored && n != map_group && g.identity == 0 &&
                 restorer_of(map, n) == options_.self);
    }
    bool has_new_leader(shard_copy const& c) const
    {
        return world_.now() - c.led_since <= c.status.election_timeout;
    }
    bool may_open(shard_copy const& c) const
    {
        return c.at == phase::closed && !c.is_superseded && !is_deleting_log_ &&
               world_.now() >= c.retry_at;
    }

    /// The recovery in which this node's copy of a shard must continue alone; else null.
    group_recovery const* inheritance(group_number n, shard_map const& map) const
    {
        auto const* const r = map.pending_recovery(n);
        return r && r->identity != 0 && r->heir == options_.self ? r : nullptr;
    }
    std::uint64_t identity_to_join(group_number n, shard_map const& map) const
    {
        auto const* const r = inheritance(n, map);
        return r ? r->identity : map.group(n)->identity;
    }
    bool must_hold(group_number n, shard_copy const& c, shard_map const& map) const
    {
        if (!is_admitted_ || c.is_older)
            return true;
        // The founder of a new group would join the former one, if that called it.
        auto const* const r = map.pending_recovery(n);
        return r && (r->identity == 0 ? c.status.identity == 0 : !inheritance(n, map));
    }

    /// A node that was given up keeps its copies, because they may have commands that all others lack.
    void follow_superseded(group_number n, shard_copy& c, shard_map const& map, bool is_current)
    {
        auto const* const own = map.node(options_.self);
        if (c.joins != identity_to_join(n, map))
            c.is_superseded = false;
        else if (n == map_group || (is_current && own && !own->is_draining &&
                                    !map.pending_recovery(n) && map.group(n)->leader != 0))
            delete_copy(n, c);
    }

    void follow(group_number n, shard_copy& c, mapped_group const& g, shard_map const& map,
                bool is_current)
    {
        if (auto const* const r = map.recovery(n)) {
            // A founder has opened without `joins`, so only its status shows its group.
            bool const is_former = r->former != 0 && c.status.identity == r->former;
            if ((is_former && (g.identity == 0 || inheritance(n, map))) ||
                (c.joins != 0 && c.joins != identity_to_join(n, map)))
                return close(n, c, n == map_group);
            // This copy waits for a founding that the recovery has called off, so it has nothing.
            if (g.identity == 0 && c.status.identity == 0 && c.status.members.size() > 1)
                return close(n, c, true);
        }
        // A group refuses to outgrow one or two founders that lack `joins`.
        if (c.founders != 0 && g.identity != 0 &&
            (c.founders <= 2 || c.status.identity != g.identity))
            return close(n, c, false);
        if (bool const holds = must_hold(n, c, map); std::exchange(c.is_held, holds) != holds)
            c.engine.group->hold(holds);
        c.serves = !c.is_held && serves_calls(c.status, g);
        c.has_served = c.has_served || c.serves;
        tell_lead(n, c);
        if (auto const o = observer_.lock(); o && n != map_group && g.identity != 0 && !c.is_held &&
                                             !map.pending_recovery(n) &&
                                             !std::exchange(c.is_observed, true))
            o->on_copy(n, map.shard_count(), c.engine.state);

        // The map lags behind the group by a moment, in which this node may have been added again.
        bool const is_spare = c.is_older && g.leader != 0 && g.leader != options_.self;
        if (!is_current || !(is_spare || is_removed(c.status, c.configuration, g)))
            c.removed_since.reset();
        else if (!c.removed_since)
            c.removed_since = world_.now();
        else if (world_.now() - *c.removed_since >= report_lifetime)
            return close(n, c, true);

        if (c.change || g.identity == 0 || c.is_held)
            return;
        auto request =
            is_current ? next_change(c.status, g, map) : hand_over_if_unheard(c.status, map);
        if (!request && is_current &&
            world_.now() - (std::max)(c.led_since, c.configured_since) > turn_time)
            request = hand_over_if_cut_off(c.status, g, map);
        // The previous leader may still have calls of clients, which its removal would hold up.
        if (!request || (request->what == change_request::kind::remove && has_new_leader(c)))
            return;
        c.change = request->what;
        request->based_on = c.configuration;
        request->patience = own_patience(c.status.election_timeout);
        auto done = on_loop([this, n](error_code ec) {
            if (auto const at = all_.find(n); at != all_.end())
                at->second.change.reset();
            if (!ec) // A refused change would be repeated at once.
                wake_();
        });
        c.engine.group->change(std::move(*request), make_arriving<>(std::move(done), executor_));
    }

    void tell_lead(group_number n, shard_copy& c)
    {
        bool const now = n != map_group && c.serves && c.status.leader == options_.self;
        if (std::exchange(c.leads, now) != now)
            if (auto const o = leads.lock())
                o->on_lead(n, now ? c.engine.state : nullptr);
    }

    // -- opening and closing

    void make_log()
    {
        auto log = options_.storage.log;
        log.directory = options_.directory + '/' + node_directory::log_name;
        log_ = std::make_shared<shared_log>(std::move(log));
    }

    replicated_options options_of(group_number n, mapped_group const& g, shard_map const* map)
    {
        auto o = member_options(options_, name_of_group(n));
        auto others = g.identity == 0 ? g.wanted : g.voters;
        std::erase(others, options_.self);
        others.resize(std::min<std::size_t>(others.size(), shard_copies_max - 1));
        if (map)
            for (auto& m : as_listed(addresses_of(others, *map), options_))
                o.members.push_back(std::move(m));
        std::ranges::sort(o.members, {}, &member_address::id);
        o.connections = connections_;
        o.joins = map ? identity_to_join(n, *map) : 0;
        o.log = log_;
        o.memory = options_.memory;
        o.network.on_event = nullptr; // The node's own link passes them on, once.
        o.storage.on_health = [wake = wake_](health_event const&) { wake(); };
        if (o.joins == 0 && o.members.size() <= 2) {
            // These two only set how long a lone founder listens for its group. The node has done that.
            o.network.retry_max = std::chrono::milliseconds(1);
            o.network.silence_max = std::chrono::milliseconds(20);
            if (o.storage
                    .on_event) // The user has set neither, so it is no news that they are ignored.
                o.storage.on_event = [hook = o.storage.on_event](durable_event const& e) {
                    if (e.kind != durable_event_kind::option_ignored)
                        hook(e);
                };
        }
        if (n == map_group) {
            // The user's types, and the pace of their snapshots, do not apply to the map.
            durable_options own{.snapshot_every_bytes = std::size_t{1} << 20};
            if (o.storage.snapshot_every_bytes != 0)
                own.snapshot_every_bytes =
                    (std::min)(own.snapshot_every_bytes, o.storage.snapshot_every_bytes);
            own.log = o.storage.log;
            own.wall_clock = o.storage.wall_clock;
            own.on_health = o.storage.on_health;
            o.storage = std::move(own);
            o.patience = own_patience(o.consensus.election_timeout);
            o.memory = nullptr; // An overload must not stop the planner.
        }
        return o;
    }

    void open(group_number n, shard_copy& c, shard_map const& map)
    {
        auto o = options_of(n, *map.group(n), &map);
        c.joins = o.joins;
        bool const inherits = inheritance(n, map) && c.alone_as != c.joins;
        c.founders = o.joins == 0 ? o.members.size() : 0;
        if (n == map_group)
            c.store = make_coordination_engine(world_, o);
        else
            types_.keys = shard_keys(n, map.shard_count());
        c.engine = c.store ? c.store->group() : make_replicated_engine(world_, o, types_);
        if (options_.threads > 1 && n != map_group && !types_.database)
            threads_.take(c.engine.state->host());
        c.at = phase::opening;
        c.is_held = must_hold(n, c, map);
        c.engine.group->hold(c.is_held);
        if (inherits)
            c.engine.group->continue_alone(c.joins);
        auto done = on_loop([this, n, inherits, was_recovered = map.recovery(n) != nullptr](
                                error_code ec, replicated_report const& report) {
            auto& opened = all_.at(n);
            opened.at = ec ? phase::closed : phase::open;
            if (inherits ? ec == errc::closed : was_recovered && ec == errc::wrong_cluster) {
                release(n, opened);
                opened = {.joins = opened.joins,
                          .is_superseded = !inherits,
                          .alone_as = inherits ? opened.joins : 0};
                return wake_();
            }
            opened.failure = explanation_of(ec).empty()
                                 ? explained(ec, name_of_group(n) + ": " + report.detail)
                                 : ec;
            if (ec) {
                release(n, opened);
                opened.retry_at = world_.now() + retry_interval;
            }
            wake_();
        });
        c.engine.group->open(*c.engine.state,
                             make_arriving<replicated_report>(std::move(done), executor_));
    }

    void close(group_number n, shard_copy& c, bool has_left)
    {
        c.at = phase::busy;
        c.serves = false;
        tell_lead(n, c);
        auto done = on_loop([this, n, has_left](error_code) {
            auto& closed = all_.at(n);
            // A copy works until it is closed, so its group may have taken it back meanwhile.
            bool const deletes =
                has_left && closed.engine.group->configuration_index() == closed.configuration;
            release(n, closed);
            closed = {.is_older = closed.is_older};
            if (deletes)
                delete_copy(n, closed);
            wake_();
        });
        c.engine.state->close(make_arriving<>(std::move(done), executor_));
    }

    void release(group_number n, shard_copy& c)
    {
        if (auto const o = observer_.lock(); o && std::exchange(c.is_observed, false))
            o->on_copy(n, 0, nullptr);
        auto const engine = std::exchange(c.engine, {});
        if (auto const store = std::exchange(c.store, nullptr))
            store->abandon();
        else if (engine.state)
            engine.state->abandon();
    }

    // -- freeing the disk

    void delete_copy(group_number n, shard_copy& c)
    {
        c.at = phase::busy;
        delete_directory(name_of_group(n), [this, n](error_code ec) {
            has_unused_records_ = true;
            if (ec)
                all_.at(n) = {.is_older = all_.at(n).is_older,
                              .failure = ec,
                              .retry_at = world_.now() + retry_interval};
            else
                all_.erase(n);
        });
    }

    template <class F>
    void delete_directory(std::string name, F then)
    {
        world_.apart().file_job(
            [path = options_.directory, name = std::move(name),
             unique = world_.entropy()](any_files& files, error_code& ec) {
                return node_directory::remove(files, path, name, unique, ec);
            },
            on_loop([this, then](error_code ec, bool has_remains) {
                if (ec || has_remains)
                    sweep_at_ = world_.now() + retry_interval;
                then(ec);
                wake_();
            }));
    }

    void sweep()
    {
        sweep_at_.reset();
        is_sweeping_ = true;
        world_.apart().file_job(
            [path = options_.directory](any_files& files, error_code& ec) {
                node_directory::remove_remains(files, path, ec);
            },
            on_loop([this](error_code ec) {
                is_sweeping_ = false;
                if (ec)
                    sweep_at_ = world_.now() + retry_interval;
                wake_();
            }));
    }

    /// Only an open log can forget records, and it closes with its last member.
    void free_log()
    {
        if (all_.empty()) {
            has_unused_records_ = false;
            is_deleting_log_ = true;
            return delete_directory(node_directory::log_name,
                                    [this](error_code) { is_deleting_log_ = false; });
        }
        auto unused = log_->unused();
        for (auto const& [n, c] : all_) {
            if (c.at == phase::open)
                has_unused_records_ = false;
            else
                std::erase(unused, name_within(options_, name_of_group(n)));
        }
        for (auto const& group : unused)
            has_unused_records_ = !log_->forget(group) || has_unused_records_;
    }

    sharded_options const& options_;
    durable_types types_;
    std::shared_ptr<shared_connections> connections_;
    shared_function<void()> wake_;
    std::shared_ptr<shared_log> log_;
    shard_threads<World> threads_{world_, options_.threads};
    std::map<group_number, shard_copy> all_;
    std::weak_ptr<copy_observer> observer_;
    std::uint64_t elections_ = 0;
    std::uint64_t stored_era_ = 0;
    bool is_admitted_ = true;
    bool has_unused_records_ = true;     ///< A crash may have followed a deletion.
    std::optional<time_point> sweep_at_; ///< A deletion has left files.
    bool is_deleting_log_ = false, is_sweeping_ = false, is_abandoned_ = false;
};

} // namespace perdure::detail

#endif
