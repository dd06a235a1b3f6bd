// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_SHARDED_RUNNER_HPP
#define PERDURE_SHARDED_DETAIL_SHARDED_RUNNER_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/config.hpp>
#include <perdure/detail/life_cycle.hpp>
#include <perdure/detail/new_shared.hpp>
#include <perdure/durable/detail/commands/command_forms.hpp>
#include <perdure/durable/detail/problem_list.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/any_coordination.hpp>
#include <perdure/replicated/memory_budget.hpp>
#include <perdure/sharded/detail/backup_coverage.hpp>
#include <perdure/sharded/detail/call_meter.hpp>
#include <perdure/sharded/detail/checked_options.hpp>
#include <perdure/sharded/detail/copy_rules.hpp>
#include <perdure/sharded/detail/copy_survey.hpp>
#include <perdure/sharded/detail/map_keeper.hpp>
#include <perdure/sharded/detail/map_status.hpp>
#include <perdure/sharded/detail/node_admission.hpp>
#include <perdure/sharded/detail/node_changes.hpp>
#include <perdure/sharded/detail/node_copies.hpp>
#include <perdure/sharded/detail/node_directory.hpp>
#include <perdure/sharded/detail/node_health.hpp>
#include <perdure/sharded/detail/node_link.hpp>
#include <perdure/sharded/detail/node_roll.hpp>
#include <perdure/sharded/detail/restored_share.hpp>
#include <perdure/sharded/detail/shard_placement.hpp>
#include <perdure/sharded/detail/shard_planner.hpp>
#include <perdure/sharded/detail/shard_router.hpp>
#include <perdure/sharded/detail/sharded_engine.hpp>
#include <perdure/time.hpp>
#include <perdure/world/detail/alarm.hpp>
#include <perdure/world/detail/driver.hpp>
#include <perdure/world/detail/explained.hpp>
#include <perdure/world/detail/print_problem.hpp>
#include <perdure/world/detail/run_on.hpp>
#include <perdure/world/detail/small_file.hpp>

#if !defined(PERDURE_SEPARATE_COMPILATION)
#include <perdure/replicated/detail/clients/make_client_engine.hpp>
#include <perdure/replicated/detail/coordination/coordination_driver.hpp>
#include <perdure/replicated/detail/group/make_replicated_engine.hpp>
#endif

#include <boost/asio/error.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* One node of a sharded state. Each step passes the newest map through its parts:
 *
 *     node_link -> node_copies -> shard_router
 *         ^            |
 *         '- map_keeper (with the shard_planner, on one node)
 *
 * The node_roll brings maps too, at a start and in a recovery.
 * Calls never wait for a step, once their shard has a route. No part calls the program's code.
 */
template <class World>
class sharded_runner final : public sharded_engine,
                             private node_listener,
                             private roll_host,
                             public driver<sharded_runner<World>, World> {
    using base = driver<sharded_runner, World>;
    using base::executor_, base::on_loop, base::world_;
    using phase = life_cycle::phase;

public:
    sharded_runner(World const& world, sharded_options options, durable_types const& types)
        : base(world),
          options_(std::move(options)),
          first_(first_map(options_)),
          link_(world, options_, first_.keepers.wanted, *this),
          roll_(world, options_, link_,
                options_.self == 0 ? nullptr : static_cast<roll_host*>(this)),
          router_(world, options_, types),
          meter_(new_shared<call_meter<World>>(world)),
          apply_version_(types.forms().apply),
          alarm_(world)
    {
    }

    /// Completes the construction.
    void begin(durable_types const& types)
    {
        shared_function<void()> const wake_up = on_loop([this] { wake(); });
        keeper_ = new_shared<map_keeper<World>>(world_, options_, link_, wake_up);
        copies_ =
            new_shared<node_copies<World>>(world_, options_, types, link_.connections(), wake_up);
        if (options_.self == 0)
            return;
        copies_->check_options();
        if (options_.coordination)
            users_store_ = service_of(*options_.coordination);
        option_check{"sharded_options::"}(!users_store_ || users_store_->executor() == executor_,
                                          "coordination", "on another executor",
                                          "construct it with the node's");
    }

    bool has_ended() const noexcept { return life_.is(phase::closed); }
    asio::any_io_executor const& executor() const noexcept override { return executor_; }
    sharded_options const& options() const noexcept override { return options_; }
    any_world const& world() const noexcept override { return world_; }
    durable_types const& types() const noexcept override { return copies_->types(); }
    std::string address() const override { return link_.peers().address(); }

    void open(waiting<> caller) override
    {
        if (auto const ec = life_.begin_opening())
            return caller->complete_all(ec);
        opener_ = std::move(caller);
        router_.refuse({});
        if (options_.self == 0)
            return start({});
        this->file_job(
            [path = options_.directory, self = options_.self](any_files& files, error_code& ec) {
                return node_directory::open(files, path, self, ec);
            },
            [this](error_code ec, node_directory::contents found) {
                if (!ec)
                    return start(std::move(found));
                end(explanation_of(ec).empty()
                        ? explained(ec, "the directory " + options_.directory)
                        : ec);
            });
    }

    void close(waiting<> caller) override
    {
        if (auto const ec = life_.begin_closing())
            return caller->complete_all(ec);
        closers_.push_back(std::move(caller));
        router_.refuse(errc::closed);
        wake();
    }

    void abandon() override { end(asio::error::operation_aborted); }

    void execute(waiting_operation& who, any_command& command, client_command const* from,
                 shard_key key) override
    {
        router_.execute(meter_->timed(who, command), command, from, key);
    }
    void query(shard_key key, shard_query q) override
    {
        router_.query(key, meter_->timed(std::move(q)));
    }
    void count_shards(std::function<void(error_code, std::uint32_t)> f) override
    {
        router_.count_shards(std::move(f));
    }
    void change(node_request c, waiting<> caller) override
    {
        if (auto const ec = life_.refusal())
            return caller->complete_all(ec);
        link_.change(std::move(c), std::move(caller));
    }

    void recover(std::vector<member_id> lost, waiting<recovered_shards> caller) override
    {
        if (auto const ec = life_.refusal())
            return caller->complete_all(ec, {});
        roll_.recover(
            std::move(lost), true, [caller] { return !caller->empty(); },
            [caller](error_code ec, recovery_verdict const& v) {
                recovered_shards shards{v.continued, v.missing};
                std::erase(shards.continued, map_group);
                caller->complete_all(ec, shards);
            });
        wake();
    }

    sharded_status status() override
    {
        auto s = link_.map() ? status_of(*known_map(), link_.is_current()) : sharded_status();
        s.self = options_.self;
        coverage_.add_age(s);
        if (life_.is(phase::open))
            check_health();
        if (life_.is(phase::open)) {
            s.problems = problems_.all();
            s.ready = is_ready(s.problems);
            s.unproved_peers = unproved_peers(options_, link_.peers(), link_.map().get());
        }
        return s;
    }
    node_measurements measurements() const override
    {
        node_measurements m{meter_->commands, meter_->queries, {}, copies_->elections()};
        survey_.measure(copies_->all(), m);
        return m;
    }
    void observe(std::weak_ptr<copy_observer> observer) override
    {
        backup_ = observer;
        copies_->observe(std::move(observer));
        wake();
    }
    void observe_leads(std::weak_ptr<lead_observer> observer) override
    {
        copies_->leads = std::move(observer);
    }
    void for_each_copy(std::function<void(state_engine const&)> const& f) const override
    {
        for (auto const& [n, c] : copies_->all())
            if (n != map_group && c.at == shard_copy::phase::open)
                f(*c.engine.state);
    }

private:
    /// Events share a step, because each step visits all copies.
    static constexpr std::chrono::milliseconds shortest_step{20}, busy_step{100};
    /// The election of a planner takes less.
    static constexpr std::chrono::seconds map_overdue{15};
    /// A founding, and a node that adds itself, take less.
    static constexpr std::chrono::seconds start_overdue{30};

    // -- opening and closing

    void start(node_directory::contents found)
    {
        if (found.is_restoring)
            return end(explained(errc::acknowledged_data_lost,
                                 "the directory " + options_.directory +
                                     ", whose restore_shards() has not finished; repeat that"));
        if (found.is_restored && !found.map &&
            !has_share(share_of(first_, options_.self), found.restored_share, found.copies))
            return end(explained(errc::wrong_member,
                                 "the directory " + options_.directory +
                                     ", which was restored for another node or other nodes, shards "
                                     "or copies; restore it with the program's options"));
        auto const cut = cut_in(found.restored_share);
        if (found.is_restored && !found.map && types().hears_other_shards && cut == 0)
            return end(
                explained(errc::wrong_type,
                          "the directory " + options_.directory +
                              ", whose shards were restored one by one, which loses or "
                              "doubles their messages; call restore_shards(node, storage) of "
                              "<perdure/sharded/reshard.hpp> before async_open"));
        lock_ = std::move(found.lock);
        if (options_.self != 0) {
            options_.directory = found.path;
            copies_->begin(found.copies);
            if (!options_.memory)
                options_.memory = copies_->budget_by_volume();
        }
        has_shards_ = std::ranges::any_of(found.copies, [](auto n) { return n != map_group; });
        first_.is_restored = found.is_restored;
        founding_ = founding_digest(first_) ^ (cut << 1); // Two cuts must not found one cluster.
        stored_version_ = found.map ? found.map->version : 0;
        copies_->on_map_stored(stored_version_);
        auto const* const own = found.map ? found.map->node(options_.self) : nullptr;
        stamp_ = own ? std::max<std::uint64_t>(own->stamp, 1) : 0;
        admission_ = node_admission(options_.self, own ? own->stamp : 0, time_to_connect());
        if (auto const conflict = found.map ? conflict_of_shards(options_, *found.map) : "";
            !conflict.empty())
            return end(explained(asio::error::invalid_argument, "this node, which " + conflict));
        if (found.map && !link_.adopt(std::move(*found.map), true))
            return end(explained(errc::wrong_cluster, "the directory " + options_.directory +
                                                          ", whose cluster `joins` does not name"));
        if (auto const ec = link_.open())
            return end(ec);
        if (auto const ec = roll_.open())
            return end(ec);
        started_at_ = world_.now();
        step();
    }

    /// An opening fails if any copy does, because the cause may be a wrong program.
    void complete_opening()
    {
        for (auto const& [n, c] : copies_->all())
            if (c.failure && !opening_failure_)
                opening_failure_ = c.failure;
        if (opening_failure_)
            return wake();
        life_.opened();
        std::exchange(opener_, nullptr)->complete_all({});
        wake();
    }

    void step_towards_end()
    {
        router_.refuse(errc::closed);
        keeper_->stop();
        link_.step(report());
        copies_->close_all();
        if (copies_->is_busy() || is_storing_ || router_.has_remote_calls())
            return schedule(shortest_step);
        end(opening_failure_);
    }

    /// Releases everything, and completes the opening and the closes.
    void end(error_code ec)
    {
        if (has_ended())
            return;
        life_.closed();
        alarm_.cancel();
        bool const is_abandoned = ec == asio::error::operation_aborted;
        if (!is_abandoned)
            router_.refuse(errc::closed);
        router_.abandon();
        keeper_->stop();
        copies_->abandon();
        if (auto const leads = copies_->leads.lock())
            leads->on_end(is_abandoned ? ec : errc::closed);
        roll_.stop(is_abandoned ? ec : errc::closed);
        link_.stop(is_abandoned ? ec : errc::closed);
        lock_ = nullptr;
        if (auto const caller = std::exchange(opener_, nullptr))
            caller->complete_all(ec);
        for (auto const& caller : std::exchange(closers_, {}))
            caller->complete_all(is_abandoned ? ec : error_code());
    }

    // -- steps

    void wake() override
    {
        if (started_at_)
            schedule((std::max)(stepped_at_ + step_took_ + paced(shortest_step) - world_.now(),
                                std::chrono::nanoseconds()));
    }
    /// Among thousands of shards a step takes long, and must leave most of the loop to them.
    std::chrono::nanoseconds paced(std::chrono::nanoseconds pause) const
    {
        return std::clamp<std::chrono::nanoseconds>(9 * step_took_, pause, report_interval);
    }
    void schedule(std::chrono::nanoseconds delay)
    {
        if (auto const at = world_.now() + delay; !has_ended() && !alarm_.rings_by(at))
            alarm_.set(at, on_loop([this] { step(); }));
    }
    void on_report(member_id from, peer_rights rights, node_report const& r) override
    {
        if (link_.map() && era_of(r.version) > era_of(link_.map()->version))
            roll_.ask(from);
        if (!keeper_->has_ended())
            keeper_->on_report(from, rights, r);
    }
    void on_left(member_id id) override { keeper_->on_left(id); }

    std::optional<roll_answer> answer_roll(member_id caller, bool wants_copies) const override
    {
        if (wants_copies && (!life_.is(phase::open) || copies_->is_busy()))
            return std::nullopt;
        auto const* const n = link_.map()->node(caller);
        return roll_answer{.stamp = n ? keeper_->stamp_of(*n) : 0,
                           .is_planner = keeper_->is_planning(),
                           .copies =
                               wants_copies ? copies_->standings() : std::vector<copy_standing>()};
    }
    void on_roll_answer(member_id from, roll_answer const& a) override
    {
        bool const was_older = admission_.is_older();
        admission_.on_answer(from, a.stamp, a.is_planner);
        if (admission_.is_older() && !was_older)
            copies_->distrust_all();
        is_stamp_due_ =
            is_stamp_due_ || a.stamp > stamp_; // An empty disk must overtake its former one.
        wake();
    }

    void step()
    {
        stepped_at_ = world_.now();
        if (life_.is(phase::closing) || opening_failure_)
            return step_towards_end();
        roll_.step(step_admission());
        auto const map = link_.map();
        bool const founds = !map && missing_founders().empty();
        if (options_.self != 0) {
            if (!map && !users_store_ &&
                (copies_->all().contains(map_group) ||
                 (founds && has_node(first_.keepers.wanted, options_.self))))
                copies_->open_map_group(first_);
            copies_->step(map.get(), link_.is_current());
            is_stamp_due_ = survey_.step(copies_->all(), world_.now()) || is_stamp_due_;
            follow_membership();
            follow_backup(map.get());
            store_map();
        }
        router_.step(map, copies_->all());
        link_.step(report());
        keeper_->step(store_to_plan_in(map.get(), founds), founds ? &first_ : nullptr);
        if (life_.is(phase::opening) && !copies_->is_busy())
            complete_opening();
        if (life_.is(phase::open))
            check_health();
        bool const is_busy = !map || link_.is_busy() || roll_.is_busy() ||
                             !admission_.is_admitted() || router_.has_waiting_calls() ||
                             has_unsettled_copy(*map);
        step_took_ = world_.now() - stepped_at_;
        schedule(is_busy ? paced(busy_step) : std::chrono::milliseconds(report_interval));
    }

    /// A copy reports no event when it or another member has caught up.
    bool has_unsettled_copy(shard_map const& map) const
    {
        return std::ranges::any_of(copies_->all(), [&map](auto const& c) {
            auto const* const g = map.group(c.first);
            return g && c.second.status.leader != 0 && (!g->is_settled() || !c.second.serves);
        });
    }

    void follow_backup(shard_map const* map)
    {
        if (!map)
            return;
        std::optional<node_backup_status> own;
        if (auto const backup = backup_.lock())
            own = backup->step(options_.self, *map);
        std::vector<std::uint32_t> led;
        for (auto const& [n, c] : copies_->all())
            if (n != map_group && c.serves && c.status.leader == options_.self)
                led.push_back(n);
        coverage_.update(*map, options_.self, std::move(own), std::move(led), world_.now());
    }

    node_report report() const
    {
        node_report r{.founding = may_found() ? founding_ : 0,
                      .is_closing = life_.close_requested(),
                      .facts = facts_of(options_),
                      .copies = copies_->reports(),
                      .stamp = stamp_};
        if (options_.self == 0)
            return r;
        auto const& listed = *listed_node(options_, options_.self);
        r.address = listed.address;
        if (adds_itself() && link_.is_current() && copies_->all().empty())
            r.changes.push_back({node_request::kind::add, listed, link_.map()->nodes_version});
        auto const problems = own_problems();
        r.details = {.release = PERDURE_VERSION_MAJOR * 1'000'000 + PERDURE_VERSION_MINOR * 1'000 +
                                PERDURE_VERSION_PATCH,
                     .apply_version = apply_version_,
                     .is_ready = is_ready(problems),
                     .needed_keys = survey_.needed_keys()};
        add_health(r, problems, copies_->all());
        add_security(r.details, options_, link_.peers(), link_.map().get());
        coverage_.add_facts(r.facts);
        return r;
    }

    // -- this node in the map

    /// The time in which a running node dials this one again.
    std::chrono::nanoseconds time_to_connect() const
    {
        return options_.network.retry_max + std::chrono::milliseconds(report_interval) / 2;
    }

    /// @returns the nodes to ask.
    node_ids step_admission()
    {
        if (options_.self == 0 || !link_.map())
            return {};
        auto const peers = link_.peers().status();
        // A held copy leads only as a sole voter, which the stored map may not show yet.
        bool const needs_nobody = std::ranges::any_of(copies_->all(), [this](auto const& c) {
            return c.second.status.leader == options_.self;
        });
        auto const asked = admission_.step(
            *link_.map(), link_.is_current(),
            needs_nobody || std::ranges::contains(peers, true, &peer_link_status::connected),
            std::ranges::any_of(peers,
                                [](peer_link_status const& p) {
                                    return !p.connected && p.cause == errc::duplicate_member;
                                }),
            world_.now());
        copies_->admit(admission_.is_admitted());
        if (admission_.is_older() && !copies_->has_older()) {
            admission_.on_renewed();
            is_stamp_due_ = true;
        }
        return asked;
    }

    void follow_membership()
    {
        auto const* const map = link_.map().get();
        bool const is_member = map && map->node(options_.self);
        was_member_ = was_member_ || (is_member && link_.is_current());
        has_caught_up_ =
            is_member &&
            (has_caught_up_ ||
             has_caught_up(*map, options_.self, copies_->all(),
                           link_.is_current() && world_.now() - *started_at_ > map_overdue));
    }
    bool is_ready(std::vector<health_problem> const& problems) const
    {
        return life_.is(phase::open) && !life_.close_requested() &&
               (options_.self == 0 ? link_.map() != nullptr : has_caught_up_) &&
               !find_problem(problems, problem_kind::disk_failed);
    }
    bool adds_itself() const
    {
        auto const* const map = link_.map().get();
        return options_.adds_itself && options_.self != 0 && map && !map->node(options_.self) &&
               !was_member_ && !life_.close_requested();
    }

    // -- the map

    /// A node that has lost its disk first gives its cluster the time to dial it again.
    bool may_found() const
    {
        if (options_.self == 0 || options_.joins != 0 || link_.map() ||
            (has_shards_ && !first_.is_restored))
            return false;
        return listed_node(options_, options_.self)->address.ends_with(":0") ||
               world_.now() - link_.called_at() >= time_to_connect();
    }
    /// The first nodes that are not ready to found the same cluster as this one.
    node_ids missing_founders() const
    {
        node_ids missing;
        for (auto const& n : first_.nodes)
            if (auto const* const r = keeper_->reports().of(n.id); !r || r->founding != founding_)
                missing.push_back(n.id);
        return missing;
    }

    /// Null if this node may not be the planner now.
    std::shared_ptr<coordination_service> store_to_plan_in(shard_map const* map, bool founds) const
    {
        auto const self = options_.self;
        auto const& keepers = (map ? *map : first_).keepers;
        if (!(map ? *map : first_).has_own_group) {
            bool const has_reason = map || founds || has_shards_ || options_.joins != 0;
            return has_reason && has_node(keepers.wanted, self) ? users_store_ : nullptr;
        }
        auto const own = copies_->all().find(map_group);
        if (own == copies_->all().end() || own->second.at != shard_copy::phase::open ||
            own->second.is_held)
            return nullptr;
        auto const& s = own->second.status;
        auto const votes = [&s](member_id id) {
            return member_of(s, id) && member_of(s, id)->role == member_role::voter;
        };
        // A leaving keeper plans until another can, because no member changes without a planner.
        auto const can_plan = [&s](member_id id) {
            return member_of(s, id) && is_good_copy(*member_of(s, id));
        };
        bool const is_relieved =
            !has_node(keepers.wanted, self) && std::ranges::any_of(keepers.wanted, can_plan);
        return votes(self) && !is_relieved ? own->second.store : nullptr;
    }

    /// The sum of the other nodes' stamps. A keeper stores them, because after a restart it may be
    /// the only witness against an older disk.
    std::uint64_t witnessed_stamps() const
    {
        std::uint64_t sum = 0;
        for (auto const& n : link_.map()->nodes)
            sum += n.id == options_.self ? 0 : keeper_->stamp_of(n);
        return sum;
    }

    /// The file lets a restarted node serve while the map's store is away. If a write fails, the
    /// next step tries again. A change raises the disk's stamp, unless this process may be a copy.
    void store_map()
    {
        if (is_storing_ || !link_.map() || world_.now() < next_store_)
            return;
        bool const has_changed = link_.map()->version != stored_version_ || is_stamp_due_;
        if (!has_changed &&
            (world_.now() < next_store_ + report_interval || witnessed_stamps() == stored_stamps_))
            return;
        auto map = *link_.map();
        auto* const own = map.has_additions ? map.node(options_.self) : nullptr;
        // The map follows no new address until a recovery has founded its group, which needs the file.
        auto const* const recovery = map.pending_recovery(map_group);
        bool const founds_on_empty_disk =
            stamp_ == 0 && recovery && recovery->heir == options_.self;
        bool const is_original =
            own && admission_.is_admitted() && !admission_.is_older() &&
            (founds_on_empty_disk || own->own_address.empty() ||
             own->own_address == listed_node(options_, options_.self)->address);
        if (own && !is_original && (stamp_ == 0 || era_of(map.version) == era_of(stored_version_)))
            return;
        stored_stamps_ = witnessed_stamps();
        for (auto& n : map.nodes)
            if (&n != own && map.has_additions)
                n.stamp = keeper_->stamp_of(n);
        if (own)
            own->stamp = is_original && has_changed
                             ? (std::max)({own->stamp + 1, stamp_ + 1, admission_.next_stamp()})
                             : stamp_;
        is_stamp_due_ = false;
        is_storing_ = true;
        next_store_ = world_.now() + std::chrono::milliseconds(report_interval) / 4;
        this->file_job(
            [path = options_.directory, is_restored = first_.is_restored,
             bytes = node_directory::encode_map_file(options_.self, node_message::encode(map))](
                any_files& files, error_code& ec) {
                write_small_file(files, path, node_directory::map_file, bytes, ec);
                if (error_code gone; !ec && is_restored)
                    files.remove(path + '/' + node_directory::restored_mark, gone);
            },
            [this, version = map.version, stamp = own ? own->stamp : stamp_](error_code ec) {
                is_storing_ = false;
                if (ec)
                    return;
                stored_version_ = version;
                stamp_ = stamp;
                admission_.on_stored(stamp);
                copies_->on_map_stored(version);
            });
    }

    // -- problems

    /// The map with the facts that this node has evidence for. Precondition: there is a map.
    std::shared_ptr<shard_map const> known_map() const
    {
        if (link_.is_evidence())
            return link_.map();
        auto heard = link_.map_as_heard();
        add_own_facts(heard, options_.self, copies_->all());
        return new_shared<shard_map>(std::move(heard));
    }

    /// Those that it reports to the keepers, because no other node can know them.
    std::vector<health_problem> own_problems() const
    {
        auto all = copy_problems(copies_->all(), link_.is_current() ? link_.map().get() : nullptr);
        if (link_.map())
            add_option_problems(options_, *link_.map(), all);
        if (admission_.is_older())
            all.push_back(make_problem(
                problem_kind::duplicate_node,
                "runs on an older copy of its disk, so its copies have no vote",
                "stop it if the original exists; else add it if its address is new. It then "
                "fetches "
                "each shard that has a leader, and `perdure-ctl recover` continues the others"));
        coverage_.add_problem(all);
        return all;
    }

    health_problem lack_of_map() const
    {
        if (auto const refused = link_.refusals(); !refused.empty()) {
            auto p = refusal_problem(problem_kind::no_leader, refused.front());
            p.text.insert(0, "has no map, and ");
            p.cause = {}; // A problem keeps the text of its first cause, and this one outlasts it.
            return p;
        }
        std::string why = "no node answers that has one";
        if (may_found() && has_node(first_.keepers.wanted, options_.self))
            why = missing_founders().empty()
                      ? "the cluster is being founded"
                      : "a founding waits for node " + list_text(missing_founders());
        return make_problem(problem_kind::no_leader, "has no map, because " + why,
                            "start the others; all first nodes need the same nodes, shards and "
                            "copies, and all or none must be restored, to the same moment",
                            keeper_->failure());
    }

    std::vector<health_problem> find_problems() const
    {
        auto all = own_problems();
        if (!link_.map()) {
            all.push_back(lack_of_map());
            return all;
        }
        auto const map = known_map();
        for (auto const& refused : link_.refusals()) {
            all.push_back(refusal_problem(problem_kind::member_unreachable, refused));
            all.back().member = refused.peer;
        }
        std::vector<std::uint32_t> leaderless;
        for (group_number n = 0; n != map->shards.size(); ++n) {
            auto const* const own = voting_copy(*map, n, options_.self, copies_->all());
            if ((own ? own->status.leader : map->shards[n].leader) == 0)
                leaderless.push_back(n);
        }
        add_map_problems(*map, leaderless, all);
        if ((std::max)(link_.confirmed_at(), *started_at_) < world_.now() - map_overdue)
            all.push_back(make_problem(
                problem_kind::map_unavailable, "cannot confirm its map, so no shard moves",
                (map->has_own_group ? "check that it reaches a majority of node "
                                    : "check the coordination, and that it reaches one of node ") +
                    list_text(map->keepers.wanted),
                keeper_->failure()));
        if (options_.self != 0 && !map->node(options_.self))
            all.push_back(lack_of_place(*map));
        return all;
    }

    health_problem lack_of_place(shard_map const& map) const
    {
        auto const problem = [](std::string const& text, std::string remedy) {
            return make_problem(problem_kind::not_a_member, text + ", so it acts as a client",
                                std::move(remedy));
        };
        if (std::ranges::any_of(copies_->all(),
                                [](auto const& c) { return c.second.is_superseded; }))
            return problem(
                "was given up in a recovery",
                "its copies may have commands that the cluster has lost; to bring it back, "
                "empty its directory, or add it, which deletes them");
        if (adds_itself()) {
            auto const why = objection_to_adding(map, *listed_node(options_, options_.self));
            return problem("is not added yet",
                           why.empty() ? "it adds itself once its old copies are deleted"
                                       : "the cluster refuses " + why);
        }
        if (options_.adds_itself)
            return problem("is drained", "stop it; at its next start it adds itself again");
        return problem("is drained or not added yet",
                       "stop it, or add it on a node or with perdure-ctl");
    }

    /// Whether it is founding the cluster or entering it, and nothing holds that up.
    bool starts_normally() const
    {
        auto const* const map = link_.map().get();
        if (world_.now() - *started_at_ > start_overdue)
            return false;
        if (!map)
            return missing_founders().empty();
        return adds_itself() || (std::ranges::contains(map->shards, 0U, &mapped_group::identity) &&
                                 std::ranges::none_of(map->nodes, &mapped_node::is_silent));
    }

    void check_health()
    {
        auto const& hook = options_.storage.on_health;
        for (auto& event : problems_.update({find_problems()}, world_.now()))
            if (hook)
                run_on(executor_, on_loop([&hook, event = std::move(event)] { hook(event); }));
        if (!hook && prints_problems(world_) && !starts_normally())
            for (auto const& line : problems_.take_lines())
                print_problem(options_.self == 0 ? "a client" : options_.directory, line);
    }

    sharded_options options_;
    shard_map first_;            ///< The map that the options would found.
    std::uint64_t founding_ = 0; ///< Its digest.
    node_link<World> link_;
    node_roll<World> roll_;
    node_admission admission_{0, 0, {}};
    shard_router<World> router_;
    std::shared_ptr<call_meter<World>> meter_;
    std::uint8_t apply_version_;
    std::shared_ptr<map_keeper<World>> keeper_;
    std::shared_ptr<node_copies<World>> copies_;
    std::shared_ptr<coordination_service> users_store_;
    copy_survey survey_;
    std::weak_ptr<copy_observer> backup_;
    backup_coverage coverage_;
    problem_list problems_;

    life_cycle life_;
    waiting<> opener_;
    std::vector<waiting<>> closers_;
    error_code opening_failure_;
    std::shared_ptr<any_files::file> lock_;
    bool has_shards_ = false; ///< The directory had copies of shards at the opening.
    bool was_member_ = false; ///< A current map has had this node since then.
    bool has_caught_up_ = false;
    bool is_storing_ = false;
    std::uint64_t stamp_ = 0;          ///< Of the map in the directory. See mapped_node::stamp.
    bool is_stamp_due_ = false;        ///< The copies have changed since.
    std::uint64_t stored_version_ = 0; ///< Of the map in the directory.
    std::uint64_t stored_stamps_ = 0;  ///< See witnessed_stamps().
    time_point next_store_{};
    std::chrono::nanoseconds step_took_{};
    std::optional<time_point> started_at_;
    time_point stepped_at_{};
    alarm<World> alarm_;
};

template <class World>
std::shared_ptr<sharded_engine>
make_sharded_engine(World const& world, sharded_options const& options, durable_types const& types)
{
    validate(options);
    auto const made = new_shared<sharded_runner<World>>(world, options, types);
    made->begin(types);
    return made;
}

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
