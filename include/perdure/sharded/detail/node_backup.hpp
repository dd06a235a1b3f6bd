// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_NODE_BACKUP_HPP
#define PERDURE_SHARDED_DETAIL_NODE_BACKUP_HPP

#include <perdure/backup/backup_options.hpp>
#include <perdure/backup/detail/backup_engine.hpp>
#include <perdure/backup/detail/backup_tail.hpp>
#include <perdure/backup/detail/watch_backup.hpp>
#include <perdure/detail/new_shared.hpp>
#include <perdure/durable/detail/problem_list.hpp>
#include <perdure/durable/detail/thrown.hpp>
#include <perdure/error.hpp>
#include <perdure/sharded/detail/backup_index.hpp>
#include <perdure/sharded/detail/backup_journal.hpp>
#include <perdure/sharded/detail/backup_journal_writer.hpp>
#include <perdure/sharded/detail/backup_pace.hpp>
#include <perdure/sharded/detail/backup_sweeper.hpp>
#include <perdure/sharded/detail/checked_options.hpp>
#include <perdure/sharded/detail/shard_backups.hpp>
#include <perdure/sharded/detail/shard_map.hpp>
#include <perdure/time.hpp>
#include <perdure/world/detail/alarm.hpp>
#include <perdure/world/detail/ask.hpp>
#include <perdure/world/detail/attached.hpp>
#include <perdure/world/detail/call_cancellation.hpp>
#include <perdure/world/detail/driver.hpp>
#include <perdure/world/detail/owned_engine.hpp>
#include <perdure/world/detail/run_on.hpp>

#include <boost/system/errc.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <exception>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Gives each copy of a node the backup of a group's member, and stores the new records of all that it
 * leads as one object of its journal in each interval. See backup_tail.hpp.
 *
 * Invariants:
 * 1. A node writes nothing until a shard's storage has accepted its group. So a drill on the old
 *    prefix leaves no trace.
 * 2. One write of the journal is in flight at a time.
 * 3. Shards hold records only while the journal works, and no node runs perdure 0.8, which would not
 *    read it. Otherwise each sends its own.
 * 4. After a failed write, all shards send what they hold, so the journal never continues after a gap.
 */
template <class World>
class node_backup final : public shard_backups, public driver<node_backup<World>, World> {
    using base = driver<node_backup, World>;
    using base::executor_, base::on_loop, base::world_;
    using writer = backup_journal_writer;
    using run_handler = std::function<void(error_code, std::vector<backup_run>)>;

public:
    node_backup(World const& world, shard_connector connect, backup_options options)
        : base(world), connect_(std::move(connect)), options_(std::move(options))
    {
    }
    node_backup(node_backup const&) = delete;
    node_backup& operator=(node_backup const&) = delete;
    ~node_backup() override { stop_writing(); }

    std::map<std::uint32_t, backup_status> status() const override
    {
        std::map<std::uint32_t, backup_status> all;
        for (auto const& [shard, backup] : all_)
            all[shard] = backup->status();
        return all;
    }

    void on_copy(std::uint32_t shard, std::uint32_t shards,
                 std::shared_ptr<state_engine> const& state) override
    {
        all_.erase(shard);
        peers_.erase(shard);
        if (all_.empty())
            stop_writing();
        if (!state)
            return;
        shards_ = shards;
        storage_factory storage = [connect = connect_, name = backup_name(shard, shards)] {
            return connect(name);
        };
        auto own = options_;
        auto const& made = all_[shard] =
            make_backup_engine(world_, state, storage, own, &lane_of(shard));
        made->read_runs_from(on_loop([this, shard](run_handler h) {
            askers_.emplace(shard, std::move(h));
            run_on(executor_, on_loop([this] { read_journals(); }));
        }));
        made->open(make_waiting<>([](error_code) {}, made->executor())); // The copy lists errors.
    }

    node_backup_status step(member_id self, shard_map const& map) override
    {
        follow(self, map);
        schedule();
        node_backup_status s{.every = options_.every};
        for (auto const& [shard, backup] : all_)
            s.age = (std::max)(s.age, backup->status().age);
        if (failure_ == errc::wrong_log)
            s.problem = make_problem(problem_kind::backup_failed, "has a backup that fails",
                                     backup_remedy(failure_), failure_);
        else if (pace_.is_overdue(world_.now()))
            s.problem = make_problem(problem_kind::backup_failed,
                                     "cannot store its backup's journal, which says how far the "
                                     "backup has come",
                                     "check the backup's storage, and the rights to its prefixes "
                                     "cluster/ and node-",
                                     failure_);
        return s;
    }

private:
    /// A lane runs one job at a time, so it needs one thread and one connection. A cluster with many
    /// shards gets more lanes, so that each shard still has its turn in about a second.
    World const& lane_of(std::uint32_t shard)
    {
        constexpr std::uint32_t lanes_min = 8, shards_in_lane = 16;
        auto const lane = shard % (std::max)(lanes_min, shards_ / shards_in_lane);
        if (!lanes_.contains(lane))
            lanes_.emplace(lane, world_.apart());
        return lanes_.at(lane);
    }

    void follow(member_id self, shard_map const& map)
    {
        name_ = {self, map.identity};
        // A node of perdure 0.8 reports no address.
        all_read_journals_ = std::ranges::all_of(
            map.nodes, [](auto const& n) { return n.is_silent || !n.own_address.empty(); });
        if (map.version == std::exchange(map_version_, map.version) && peers_.size() == all_.size())
            return;
        cluster_ = {};
        for (auto const& n : map.nodes)
            cluster_.nodes.push_back(n.id);
        for (std::uint32_t shard = 0; shard != map.shard_count(); ++shard) {
            auto const& g = map.shards[shard];
            for (auto const* const ids : {&g.wanted, &g.voters, &g.learners})
                for (auto const id : *ids) {
                    insert_node(cluster_.nodes_with_shards, id);
                    if (all_.contains(shard))
                        insert_node(peers_[shard], id);
                }
        }
    }

    /// stop_writing() ends the calls of such a storage.
    shard_connector cancellable()
    {
        return [connect = connect_, cancellation = cancellation_](std::string const& name) {
            auto storage = connect(name);
            storage->obey(cancellation);
            return storage;
        };
    }

    // -- writing

    /// A node's step must not call the program, so an alarm does the work.
    void schedule()
    {
        if (!all_.empty() && !is_writing_ && !alarm_.is_set())
            alarm_.set((std::max)(world_.now(), pace_.next_turn()), on_loop([this] { turn(); }));
    }

    void turn()
    {
        bool const may_hold = is_working_ && all_read_journals_;
        std::vector<std::uint32_t> shards;
        shards.reserve(all_.size());
        for (auto const& [shard, backup] : all_)
            shards.push_back(shard);
        std::map<std::uint32_t, backup_tail> tails;
        for (auto const shard : shards) // The program may close the node meanwhile.
            if (auto const backup = all_.contains(shard) ? all_.at(shard).shared() : nullptr)
                if (auto tail = backup->take_tail(may_hold))
                    tails.emplace(shard, std::move(*tail));
        if (all_.empty())
            return;
        auto const plan = pace_.turn(world_.now(), tails, may_hold, keeps_runs_);
        for (auto const shard : plan.senders)
            if (all_.contains(shard))
                all_.at(shard)->send_held();
        if (plan.writes)
            write(std::move(tails), plan.looks_around);
        else if (plan.inspects && !writer_)
            inspect_journal();
        schedule();
    }

    /// The node may have left runs there before it restarted.
    void inspect_journal()
    try {
        reading_.file_job(
            [storage = std::shared_ptr(cancellable()(name_.storage_name()))](any_files&,
                                                                             error_code& ec) {
                return storage->lists_unlocked() && backup_journal::read(
                                                        *storage, [](auto) { return false; }, ec)
                                                        .has_runs();
            },
            on_loop([this](error_code, bool has_runs) { keeps_runs_ = keeps_runs_ || has_runs; }));
    } catch (...) {
        // The program could not connect, and the next minute tries again.
    }

    void write(std::map<std::uint32_t, backup_tail> tails, bool looks_around)
    {
        std::map<std::uint32_t, position_range> records;
        for (auto const& [shard, tail] : tails)
            if (!tail.fresh.positions.empty())
                records[shard] = {tail.stored + 1, tail.last};
        auto const first_history = tails.contains(0) ? tails.at(0).history : 0;
        auto const b = new_shared<writer::batch>(writer::batch{
            .tails = std::move(tails),
            .every_ms = static_cast<std::uint64_t>(options_.every / std::chrono::milliseconds(1)),
            .now_ms = options_.unix_time_ms(),
            .salt = world_.entropy()});
        try {
            if (looks_around || !writer_)
                b->index = cancellable()(backup_index::storage_name);
            if (!writer_)
                writer_ = new_shared<writer>(cancellable()(name_.storage_name()), name_, shards_);
        } catch (...) {
            return on_failure(code_of(std::current_exception(), errc::unavailable));
        }
        if (sweeper_)
            b->needless = sweeper_->take_needless();
        is_writing_ = true;
        apart_.file_job(
            [to = writer_, b](any_files&, error_code& ec) mutable {
                return std::exchange(to, nullptr)
                    ->write(std::move(*b), ec); // It may be the last owner.
            },
            on_loop([this, of = std::weak_ptr(writer_), records, looks_around,
                     first_history](error_code ec, writer::result r) {
                is_writing_ = false;
                if (writer_ && of.lock() == writer_) {
                    if (ec)
                        on_failure(ec);
                    else
                        on_written(records, std::move(r));
                    if (is_working_ && looks_around)
                        sweep(first_history);
                }
                schedule();
            }));
    }

    void on_written(std::map<std::uint32_t, position_range> const& records, writer::result r)
    {
        for (auto const& [shard, range] : records)
            if (all_.contains(shard))
                all_.at(shard)->on_journaled(range);
        pace_.on_written();
        is_working_ = r.is_readable;
        orphans_ = std::move(r.orphans);
        keeps_runs_ = r.has_runs;
        failure_ = {};
    }

    void on_failure(error_code const& ec)
    {
        failure_ = ec;
        pace_.on_failure(world_.now(), world_.entropy());
        if (std::exchange(is_working_, false))
            for (auto const& [shard, backup] : all_)
                backup->send_held();
        release_writer();
    }

    /// @param first_history  that of shard 0, if this node leads it
    void sweep(std::uint32_t first_history)
    {
        if (!sweeper_)
            sweeper_ = new_shared<backup_sweeper<World>>(world_, reading_, cancellable(), shards_);
        auto const sweeper = sweeper_; // It calls the program.
        if (sweeper->is_busy())
            return;
        cluster_.owner = {name_.cluster, shards_, first_history};
        if (!orphans_.empty())
            sweeper->judge_orphans(orphans_);
        if (first_history != 0)
            sweeper->sweep(cluster_);
    }

    /// A closed node must hold no lock. A client that may call the program must not outlive it.
    void stop_writing()
    {
        std::exchange(cancellation_, call_cancellation::make()).cancel();
        if (loop_.get()) {
            alarm_.cancel();
            if (writer_ && writer_->leave())
                release_writer();
        }
        writer_ = nullptr;
        sweeper_ = nullptr;
        pace_ = backup_pace(options_);
        orphans_.clear();
        failure_ = {};
        is_working_ = keeps_runs_ = false;
    }

    /// Releasing the lock blocks.
    void release_writer()
    {
        if (writer_)
            apart_.file_job(
                [last = std::move(writer_)](any_files&, error_code&) mutable { last = nullptr; },
                [](error_code) {});
    }

    // -- reading, for shards that this node has begun to lead

    /// One pass serves all shards that wait, because a node often gains many at once.
    void read_journals()
    {
        if (is_reading_ || askers_.empty())
            return;
        auto askers = std::exchange(askers_, {});
        std::set<std::uint32_t> shards;
        std::set<member_id> nodes;
        for (auto const& [shard, handler] : askers) {
            shards.insert(shard);
            if (peers_.contains(shard))
                nodes.insert(peers_.at(shard).begin(), peers_.at(shard).end());
        }
        std::vector<std::shared_ptr<backup_storage>> storages;
        try {
            for (auto const id : nodes)
                storages.push_back(
                    cancellable()(backup_index::journal{id, name_.cluster}.storage_name()));
        } catch (...) {
            for (auto const& [shard, handler] : askers)
                handler(code_of(std::current_exception(), errc::unavailable), {});
            return;
        }
        is_reading_ = true;
        reading_.file_job(
            [storages = std::move(storages), shards](any_files&, error_code& ec) {
                return runs_in(storages, shards, ec);
            },
            on_loop([this, askers = std::move(askers)](error_code ec, shard_runs runs) {
                is_reading_ = false;
                for (auto const& [shard, handler] : askers)
                    handler(ec, runs[shard]);
                read_journals();
            }));
    }

    /// A journal that can never be read must not stop the shards. Blocks.
    static shard_runs runs_in(std::vector<std::shared_ptr<backup_storage>> const& storages,
                              std::set<std::uint32_t> const& shards, error_code& ec)
    {
        shard_runs runs;
        for (auto const& storage : storages) {
            if (ec || !storage->lists_unlocked()) // Then it has only watermarks.
                continue;
            backup_journal::read(
                *storage, [&](auto n) { return shards.contains(n); }, ec)
                .add_runs(runs);
            if (ec == condition::corruption || ec == errc::unsupported_version ||
                ec == errc::unavailable || ec == boost::system::errc::permission_denied)
                ec = {};
        }
        return runs;
    }

    shard_connector connect_;
    backup_options options_;
    std::uint32_t shards_ = 0;
    std::map<std::uint32_t, World> lanes_;
    std::map<std::uint32_t, owned_engine<backup_engine>> all_;

    backup_index::journal name_;
    std::uint64_t map_version_ = 0;
    typename backup_sweeper<World>::cluster cluster_;
    /// For each copy, the nodes that have had one since it opened. Only they can have led the shard.
    std::map<std::uint32_t, node_ids> peers_;
    bool all_read_journals_ = false;

    World apart_ = world_.apart();         ///< For the writer.
    World reading_ = world_.apart();       ///< For all other work on journals.
    attached<bool> loop_{executor_, true}; ///< Shows whether the loop still exists.
    call_cancellation cancellation_ = call_cancellation::make();
    alarm<World> alarm_{world_};
    backup_pace pace_{options_};
    std::shared_ptr<writer> writer_; ///< Only jobs use it.
    std::shared_ptr<backup_sweeper<World>> sweeper_;
    shard_runs orphans_;
    std::multimap<std::uint32_t, run_handler> askers_;
    error_code failure_;
    bool is_working_ = false; ///< The last write has succeeded.
    bool keeps_runs_ = false; ///< In the journal.
    bool is_writing_ = false, is_reading_ = false;
};

template <class World>
std::shared_ptr<shard_backups> make_shard_backups(World const& world, shard_connector connect,
                                                  backup_options& options)
{
    return new_shared<node_backup<World>>(world, std::move(connect), checked(std::move(options)));
}

} // namespace perdure::detail

#endif
