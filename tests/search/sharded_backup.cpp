// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A cluster backs up while its nodes come, go and fail. Each restore must agree with the answers that
// callers got, and have all that the backup has confirmed.

#include "cluster.hpp"
#include "search.hpp"
#include "support/local_objects.hpp"
#include <perdure/sharded.hpp>
#include <perdure/sharded/detail/backup_journal.hpp>
#include <perdure/snapshot/object_backend.hpp>
#include <perdure/wal/aes_gcm.hpp>

#include <boost/system/system_error.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

namespace {

using namespace search;
using perdure::member_id;

/// Keeps its commands, which are all different, and answers with the place of each.
struct shard_history {
    std::vector<std::uint64_t> values;
    std::uint64_t apply(std::uint64_t value)
    {
        values.push_back(value);
        return values.size() - 1;
    }
    std::vector<std::uint64_t> all() const { return values; }
    void serialize(auto& archive, unsigned) { archive& values; }

    static constexpr bool exactly_once = true;
    static constexpr std::tuple queries{&shard_history::all};
};

class backed_service {
    using store = perdure::basic_sharded<shard_history, std::uint64_t, world>;
    using shard_values = perdure::shard_result<std::vector<std::uint64_t>>;
    static constexpr member_id nodes_max = 5;

    struct process {
        std::optional<store> node;
        std::optional<perdure::basic_sharded_backup<world>> backup;
        bool is_open = false;
    };
    struct node {
        member_id id;
        machine& host;
        std::weak_ptr<process> running{};

        process* open() const
        {
            auto const p = running.lock();
            return host.is_up() && p && p->is_open ? p.get() : nullptr;
        }
    };
    struct answer {
        std::uint32_t shard = 0;
        std::uint64_t value = 0, place = 0, unix_ms = 0;
    };

public:
    explicit backed_service(run const& r) : cluster_(r)
    {
        options_.shards = 4;
        options_.replace_after = 15s;
        options_.storage.wall_clock = [this] { return cluster_.unix_time(); };
        backup_.unix_time_ms = [this] { return now(); };
        r.draw("shards", options_.shards, {1, 7});
        r.draw("copies", options_.copies, {1, 2});
        r.draw("snapshot_every_bytes", options_.storage.snapshot_every_bytes, {500}, 4);
        r.draw("bytes_kept", options_.consensus.bytes_kept, {100}, 4);
        r.draw("segment_bytes", options_.storage.log.segment_bytes, {8192}, 2);
        r.draw("every", backup_.every, {100ms, 5s});
        r.draw("part_bytes", backup_.part_bytes, {200, 2000});
        r.draw("keep_for", backup_.keep_for, {60s});
        if (r.has("encryption", 2))
            options_.storage.log.packing.encryption = std::make_shared<perdure::aes_gcm_encryption>(
                1, perdure::aes_gcm_encryption::key{});
        awaits_sweep_ = r.has("sweep");
        for (member_id id = 1; id <= nodes_max; ++id)
            nodes_.push_back({id, cluster_[text("node", id)]});
        for (member_id id = 1; id <= 3; ++id)
            options_.nodes.push_back(place(id));
        for (auto& n : nodes_) {
            n.host.install([this, &n](machine&) { return start(n); });
            hosts_.push_back(&n.host);
        }
        spare_.install([this](machine&) { return start_restored(); });
        settle();
    }

    void run_all()
    {
        cluster_.work("callers", 8,
                      [this](random_stream& random) { keep_calling(any(random), random, 60); });
        cluster_.work("add", 2, [this](random_stream& random) { change(random, false); });
        cluster_.work("drain", 2, [this](random_stream& random) { change(random, true); });
        cluster_.work("restore", 4, [this](random_stream&) { restore({.accepts_lag = true}); });
        cluster_.work("restore_time", 1, [this](random_stream& random) {
            auto const ago = static_cast<std::uint64_t>(cluster::span(random, 2min) / 1ms);
            restore({.unix_ms = now() - ago, .accepts_lag = true});
        });
        cluster_.fault("close", 3, [this](random_stream& random) { close(any(random)); });
        cluster_.fault("kill_all", 1, [this](random_stream& random) {
            for (auto& n : nodes_) {
                n.host.cut_power();
                cluster_.start_later(n.host, random);
            }
        });
        cluster_.fault("store_fails", 3, [this](random_stream& random) {
            objects_->fail_at = objects_->calls + 1 + random.below(20);
            objects_->fail_count = one_of<std::uint64_t>(random, {1, 3, 200});
            objects_->after_effect = random.chance(0.5);
        });
        cluster_.process_faults(hosts_);
        cluster_.fault("isolate", 2, hosts_, [this](machine& m, random_stream& random) {
            cluster_.simulator().isolate(m.name);
            cluster_.mend_later(random, 20s, "healed", [this] { cluster_.simulator().heal(); });
        });
        cluster_.play(40, 20s, [this] { note_progress(); });
        has_callers_ = false;
        objects_->fail_at = 0;

        for (auto& n : nodes_)
            n.host.start();
        auto const end = now();
        settle();
        cluster_.simulator().run_for(80s);
        settle();
        require(restore({}) > end, "after the faults, the backup does not catch up");
        if (awaits_sweep_)
            check_sweep();
        cluster_.finish(60s);
    }

private:
    std::uint64_t now() const
    {
        return static_cast<std::uint64_t>(cluster_.unix_time() / 1'000'000);
    }
    perdure::sharded_node place(member_id id) const
    {
        return {id, nodes_[id - 1].host.address(7000)};
    }
    node& any(random_stream& random) { return nodes_[random.below(nodes_.size())]; }
    static auto storage(std::shared_ptr<test::object_store> const& objects)
    {
        return [objects](std::string const& name) {
            return perdure::object_backend(test::local_client(objects),
                                           {.prefix = name, .take_over = true});
        };
    }
    /// The present objects, without the faults.
    std::shared_ptr<test::object_store> image() const
    {
        return std::make_shared<test::object_store>(objects_->objects, objects_->version);
    }

    std::shared_ptr<void> start(node& n)
    {
        auto o = options_;
        o.self = n.id;
        o.directory = "data";
        o.joins = identity_;
        for (member_id id = 4; id <= nodes_max && (identity_ != 0 || n.id > 3); ++id)
            o.nodes.push_back(place(id));
        auto p = std::make_shared<process>();
        auto& made = p->node.emplace(n.host.world(), std::move(o));
        p->backup.emplace(n.host.world(), made, storage(objects_), backup_);
        made.async_open(n.host.handler("opening", [&is_open = p->is_open](error_code ec) {
            require(!ec, "an intact node does not open: ", ec.what());
            is_open = true;
        }));
        n.running = p;
        return p;
    }

    // -- actions

    void keep_calling(node& n, random_stream random, int left)
    {
        auto const shard = static_cast<std::uint32_t>(random.below(options_.shards));
        auto const pause = cluster::span(random, 2s);
        n.host.post_after(pause, [=, this, &n] {
            auto* const p = n.open();
            if (left == 0 || !has_callers_ || !p)
                return;
            std::uint64_t const value = called_at_.size();
            called_at_.push_back(now());
            p->node.value()[perdure::shard_key::of_shard(shard)].async_execute(
                value, [=, this, &n](error_code ec, std::uint64_t at) {
                    if (ec)
                        return;
                    answers_.push_back({shard, value, at, now()});
                    note_progress();
                    keep_calling(n, random, left - 1);
                });
        });
    }

    void change(random_stream& random, bool drains)
    {
        auto& n = any(random);
        auto const id = any(random).id;
        note("  node ", id, ", on ", n.host.name);
        n.host.post([=, this, &n] {
            if (auto* const p = n.open(); p && drains)
                p->node.value().async_drain(id, n.host.handler("a drain"));
            else if (p)
                p->node.value().async_add_node(place(id), n.host.handler("adding"));
        });
    }

    void close(node& n)
    {
        n.host.post([this, &n] {
            if (auto* const p = n.open()) {
                p->is_open = false;
                p->node.value().async_close(n.host.handler("closing", [this, &n](error_code) {
                    cluster_.simulator().after(1s, [&n] { n.host.restart(); });
                }));
            }
        });
    }

    // -- promises

    void note_progress()
    {
        for (auto const& n : nodes_)
            if (auto const* const p = n.open())
                for (auto const& [shard, s] : p->backup.value().status())
                    confirmed_[shard] = std::max(confirmed_[shard], s.last);
    }

    bool is_settled(node const& n)
    {
        if (!n.open())
            return false;
        auto const s = n.open()->node.value().status();
        identity_ = std::max(identity_, s.identity);
        return s.current && s.misplaced == 0 && s.backup_age == 0s &&
               std::ranges::none_of(s.nodes, &perdure::sharded_node_status::draining) &&
               std::ranges::count(s.problems, perdure::problem_kind::backup_failed,
                                  &perdure::health_problem::kind) == 0;
    }
    void settle()
    {
        int calm = 0;
        for (int second = 0; second != 600 && calm != 12; ++second) {
            cluster_.simulator().run_for(1s);
            calm = std::ranges::all_of(nodes_, [this](auto& n) { return is_settled(n); }) ? calm + 1
                                                                                          : 0;
        }
        for (auto const& n : nodes_)
            if (n.open())
                note("  ", n.host.name, ": ", n.open()->node.value().status());
        require(calm != 0, "the shards or their backups do not settle");
    }

    /// One node restores all shards, if there is a point to restore.
    std::shared_ptr<void> start_restored()
    {
        if (!point_)
            return nullptr;
        auto o = options_;
        o.self = 1;
        o.directory = "data";
        o.nodes = {{1, spare_.address(7000)}};
        try {
            report_ = perdure::restore_shards<world>(spare_.world(), o, storage(image()), *point_);
        } catch (boost::system::system_error const& e) {
            // Retention, or a gap, may have taken that time away.
            require(is_timed() && e.code() == errc::no_snapshot, "a restore fails: ", e.what());
            restored_.emplace();
            return nullptr;
        }
        auto made = std::make_shared<store>(spare_.world(), std::move(o));
        made->async_open([this, &cluster = *made](error_code ec) {
            require(!ec, "a restored node does not open: ", ec.what());
            cluster.async_query_all(
                &shard_history::all,
                [this](error_code, std::vector<shard_values> all) { restored_ = std::move(all); });
        });
        return made;
    }
    bool is_timed() const { return point_.value().unix_ms != perdure::restore_point().unix_ms; }

    /// Returns the time up to which the restore claims to be complete.
    std::uint64_t restore(perdure::restore_point to)
    {
        note_progress();
        auto const confirmed = confirmed_;
        to.packing = options_.storage.log.packing;
        point_ = to;
        restored_.reset();
        spare_.kill();
        cluster_.simulator().wipe(spare_.name);
        spare_.start();
        require(cluster_.wait([this] { return restored_.has_value(); }, 60s),
                "a restored cluster does not answer");
        spare_.kill();
        auto const& shards = restored_.value();
        if (shards.empty())
            return 0;
        reached(is_timed() ? "restores to a time" : "restores");
        for (auto const& shard : shards) {
            require(!shard.error, "a restored shard does not answer: ", shard.error);
            for (auto const value : shard.value)
                require(called_at_.at(value) <= to.unix_ms, "a restore has a later command");
        }
        for (auto const& [shard, last] : confirmed)
            require(is_timed() || report_.share.at(shard).records.last >= last,
                    "a restore lacks confirmed records: shard ", shard, " ends at ",
                    report_.share.at(shard).records.last, " of ", last);
        for (auto const& a : answers_) {
            // A follower's time for a command may be later than the answer.
            if (auto const& values = shards.at(a.shard).value; a.place < values.size())
                require(values[a.place] == a.value, "a restored shard has another history");
            else
                require(is_timed() || a.unix_ms >= report_.complete_unix_ms,
                        "a restore is not as complete as it says: shard ", a.shard, " ends at ",
                        report_.share.at(a.shard).unix_ms, ", lacks a command of ", a.unix_ms,
                        ", and claims ", report_.complete_unix_ms);
        }
        return report_.complete_unix_ms;
    }

    /// Once all is quiet, only the shards' own storages have records.
    void check_sweep()
    {
        using perdure::detail::backup_journal, perdure::detail::backup_index;
        cluster_.simulator().run_for(18min);
        auto const connect = perdure::detail::connector_of(storage(image()));
        auto const members = nodes_[0].open()->node.value().status().nodes;
        for (auto const& n : nodes_) {
            error_code ec;
            auto const journal = backup_journal::read(
                *connect(backup_index::journal{n.id, identity_}.storage_name()),
                [](auto) { return false; }, ec);
            require(!ec, "a journal cannot be read: ", ec);
            require(journal.objects.size() <= static_cast<std::size_t>(std::ranges::count(
                                                  members, n.id, &perdure::sharded_node::id)),
                    "a journal keeps objects: ", journal.objects.size(), " on ", n.host.name);
        }
        restore({});
    }

    perdure::sharded_options options_;
    perdure::backup_options backup_;
    std::shared_ptr<test::object_store> objects_ = std::make_shared<test::object_store>();
    std::deque<node> nodes_;
    std::vector<machine*> hosts_;
    std::vector<std::uint64_t> called_at_; ///< By the command.
    std::vector<answer> answers_;
    std::map<std::uint32_t, perdure::position> confirmed_;
    std::optional<perdure::restore_point> point_;
    perdure::restored_shards report_;
    std::optional<std::vector<shard_values>> restored_; ///< Empty: the restore was refused.
    std::uint64_t identity_ = 0;
    bool has_callers_ = true, awaits_sweep_ = false;
    cluster cluster_;
    machine& spare_ = cluster_["spare"];
};

void sharded_backup(run const& r)
{
    backed_service(r).run_all();
}

} // namespace

TEST_CASE("search: sharded backup")
{
    search::seed_search("sharded_backup", sharded_backup)(60);
}
