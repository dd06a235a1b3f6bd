// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Cells in a sharded state, whose nodes come, go and fail at any step of a move.

#include "cluster.hpp"
#include "search.hpp"
#include <perdure/sharded.hpp>
#include <perdure/simulation/linearizability.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <ostream>
#include <set>
#include <stdexcept>
#include <string>
#include <system_error>
#include <tuple>
#include <utility>
#include <vector>

namespace {

using namespace search;
using perdure::member_id;

/// Exchanges the value of a cell, or only looks at it. No value is used twice, so a command that
/// takes effect twice shows.
struct exchange {
    std::uint32_t key = 0;
    std::uint64_t value = 0;
    bool look = false;
    void serialize(auto& archive, unsigned) { archive& key& value& look; }
    friend std::ostream& operator<<(std::ostream& out, exchange const& r)
    {
        return out << (r.look ? "look " : "put ") << r.key << ' ' << r.value;
    }
};

/// The model, for one cell at a time.
struct one_cell {
    std::uint64_t value = 0;
    std::uint64_t apply(exchange const& r)
    {
        return r.look ? value : std::exchange(value, r.value);
    }
    bool operator==(one_cell const&) const = default;
    static std::uint32_t key(exchange const& r) { return r.key; }
    static bool reads(exchange const& r) { return r.look; }
};

struct shard_of_cells {
    std::map<std::uint32_t, std::uint64_t> values;
    std::uint64_t apply(exchange const& r)
    {
        auto const old = std::exchange(values[r.key], r.value);
        if (r.value == 0)
            throw std::domain_error("a bad value");
        return old;
    }
    std::uint64_t at(std::uint32_t key) const { return values.contains(key) ? values.at(key) : 0; }
    void serialize(auto& archive, unsigned) { archive& values; }

    static constexpr bool exactly_once = true;
    static constexpr std::tuple queries{&shard_of_cells::at};
};

void draw(run const& r, perdure::sharded_options& o)
{
    // Not drawn: directory, self, nodes, joins, because the service sets them for each node.
    // Not drawn: listen, consensus, network, because they go to the groups, whose service draws them.
    // Not drawn: coordination, remote_admin, because tests/sharded has their only callers.
    o.shards = 3;
    o.replace_after = 15s;
    r.draw("shards", o.shards, {1, 7});
    r.draw("copies", o.copies, {1, 2});
    r.draw("name", o.name, {"cells"});
    r.draw("patience", o.patience, {2s});
    r.draw("replace_after", o.replace_after, {1s, 4s}, 2);
    r.draw("adds_itself", o.adds_itself, {true});
    r.draw("threads", o.threads, {2, 3}, 2);
    r.draw("moves_max", o.moves_max, {1, 8});
    r.draw("move_bytes_per_second", o.move_bytes_per_second, {32'768});
    r.draw("bytes_waiting_max", o.bytes_waiting_max, {20'000});
    r.draw("storage.snapshot_every_bytes", o.storage.snapshot_every_bytes, {500}, 2);
    r.draw("storage.log.segment_bytes", o.storage.log.segment_bytes, {8192}, 2); // The log moves.
    if (r.has("memory"))
        o.memory = std::make_shared<perdure::memory_budget>(32768);
}

class sharded_service {
    using store = perdure::basic_sharded<shard_of_cells, exchange, world>;
    using call_id = simulation::history<exchange, std::uint64_t>::call_id;
    static constexpr std::uint32_t keys = 6;
    static constexpr member_id nodes_max = 5;

    struct node {
        member_id id; ///< 0: a client.
        machine& host;
        store* object = nullptr; ///< Null unless it is open.
    };

public:
    explicit sharded_service(run const& r) : cluster_(r)
    {
        draw(r, options_);
        has_zones_ = r.has("zones");
        has_throws_ = r.has("throws", 0.5);
        if (r.has("recovery", 0.5) && options_.copies == 3)
            disaster_ = r.random_for("recovery");
        has_shortages_ = r.drew("fill_disk") || r.drew("no_descriptors");
        options_.storage.wall_clock = [this] { return cluster_.unix_time(); };
        for (member_id id = 0; id <= nodes_max; ++id)
            nodes_.push_back({id, cluster_[text("node", id)]});
        for (member_id id = 1; id <= 3; ++id)
            options_.nodes.push_back(place(id));
        for (auto& n : nodes_) {
            n.host.install([this, &n](machine&) { return start(n); });
            hosts_.push_back(&n.host);
        }
        // The other seeds have faults during the founding.
        if (!r.has("early_faults"))
            settle();
    }

    void run_all()
    {
        cluster_.work("callers", 8,
                      [this](random_stream& random) { keep_calling(any(random), random, 30); });
        cluster_.work("add", 4, [this](random_stream& random) { change(random, false); });
        cluster_.work("drain", 3, [this](random_stream& random) { change(random, true); });
        cluster_.fault("weight", 2, [this](random_stream& random) {
            auto& n = any(random);
            n.host.post([&n, id = some_id(random), weight = one_of(random, {0.1, 1.0, 10.0})] {
                if (n.object)
                    n.object->async_set_weight(id, weight, n.host.handler("a weight"));
            });
        });
        if (has_throws_) // Several faults at once may leave a skip to the operator.
            cluster_.work("throws", 3, [this](random_stream& random) { send_bad(random); });
        else
            add_faults();
        cluster_.play(40, 20s, [this] { check_copies(); });
        has_callers_ = false;

        for (auto& n : nodes_)
            n.host.start();
        settle();
        check_history();
        check_disks();
        if (disaster_) {
            lose_two_nodes(*disaster_);
            check_history();
        }
        cluster_.finish(60s);
    }

private:
    void check_history()
    {
        for (auto& n : nodes_)
            for (std::uint32_t key = 0; key != keys; ++key)
                call(n, {key, 0, true},
                     [](error_code ec) { require(!ec, "after the faults, a query fails: ", ec); });
        cluster_.simulator().run_for(15s);
        auto const found = simulation::check_linearizability<one_cell>(history_);
        if (!found.ok())
            note(found);
        require(found.ok(), "a history is not linearizable");
    }

    perdure::sharded_node place(member_id id) const
    {
        return {id, nodes_[id].host.address(7000), has_zones_ ? text("zone", id % 3) : ""};
    }
    node& any(random_stream& random) { return nodes_[random.below(nodes_.size())]; }
    static member_id some_id(random_stream& random)
    {
        return static_cast<member_id>(1 + random.below(nodes_max));
    }
    bool is_shortage(error_code ec) const
    {
        return has_shortages_ && (ec == errc::no_space || ec == std::errc::no_space_on_device ||
                                  ec == std::errc::too_many_files_open);
    }
    static bool is_open(node const& n) { return n.host.is_up() && n.object != nullptr; }

    std::shared_ptr<void> start(node& n)
    {
        auto o = options_;
        o.self = n.id;
        o.directory = n.id == 0 ? "" : "data";
        o.joins = identity_;
        for (member_id id = 4; id <= nodes_max && (identity_ != 0 || n.id == 0 || n.id > 3); ++id)
            o.nodes.push_back(place(id));
        if (o.memory)
            o.memory = std::make_shared<perdure::memory_budget>(32768);
        if (++starts_ % 4 == 0) // A restart may change it.
            o.threads = 1;
        n.object = nullptr;
        auto made = std::make_shared<store>(n.host.world(), std::move(o));
        made->async_open(n.host.handler("opening", [this, &n, object = made.get()](error_code ec) {
            if (is_shortage(ec))
                return cluster_.simulator().after(1s, [&n] { n.host.restart(); });
            require(!ec, "an intact node does not open: ", ec.what());
            n.object = object;
        }));
        return made;
    }

    // -- actions

    void add_faults()
    {
        cluster_.fault("close", 2, [this](random_stream& random) { close(any(random)); });
        cluster_.fault("lose_disk", 2,
                       [this](random_stream& random) { lose_disk(nodes_[some_id(random)]); });
        cluster_.process_faults(hosts_);
        cluster_.network_faults(hosts_);
        cluster_.shortages(hosts_);
    }

    /// A node takes commands that throw, and is drained or killed among them. None has an effect.
    void send_bad(random_stream& random)
    {
        auto& n = nodes_[some_id(random)];
        bool const kills = options_.copies == 3 && has_settled_ && random.chance(0.5);
        note("  on ", n.host.name, kills ? ", which is killed" : ", which is drained");
        n.host.post([&n, kills, key = static_cast<std::uint32_t>(random.below(keys))] {
            for (int i = 0; i != 20 && n.object; ++i)
                (*n.object)[key].async_execute(exchange{key, 0}, [](error_code ec, std::uint64_t) {
                    require(ec.failed(), "a command that throws succeeds");
                    if (ec == errc::apply_threw)
                        reached("throws");
                });
            if (n.object && !kills)
                n.object->async_drain(n.id, n.host.handler("a drain"));
        });
        cluster_.simulator().run_for(cluster::span(random, 50ms));
        if (kills)
            n.host.restart();
        cluster_.simulator().run_for(5s);
    }

    void call(node& n, exchange const& r, std::function<void(error_code)> done)
    {
        n.host.post([this, &n, r, done = std::move(done)] {
            if (n.object)
                attempt(n, r, history_.call(n.id, r), r.value % 3 == 0 ? 1 : 0, done);
        });
    }
    /// @param repeats  0: the command has no idempotency key. With one, another node repeats it.
    void attempt(node& n, exchange const& r, call_id number, int repeats,
                 std::function<void(error_code)> const& done)
    {
        auto ended = n.host.handler<std::uint64_t>(text(r), [=, this, &n](error_code ec,
                                                                          std::uint64_t found) {
            require(!ec || ec == errc::unavailable || ec == errc::timed_out || ec == errc::closed ||
                        ec == errc::overloaded || ec == errc::result_forgotten,
                    "a call gets an error that the manual does not name: ", ec);
            if (!ec && repeats < 2)
                history_.returned(number, found);
            else if (ec && repeats == 0 && ec != errc::timed_out && ec != errc::result_forgotten)
                history_.had_no_effect(number);
            if (!ec && !r.look && repeats != 0)
                require(results_.try_emplace(r.value, found).first->second == found,
                        "an idempotency key has a second result");
            auto& next = nodes_[(n.id + 1) % nodes_.size()];
            if (repeats == 1 && !r.look)
                next.host.post_after(3s, [=, this, &next] {
                    if (next.object)
                        attempt(next, r, number, ec ? 1 : 2, [](error_code) {});
                });
            done(ec);
        });
        if (r.look)
            (*n.object)[r.key].async_query(&shard_of_cells::at, r.key, std::move(ended));
        else if (repeats != 0)
            (*n.object)[r.key].async_execute_once(text(r.value), r, std::move(ended));
        else
            (*n.object)[r.key].async_execute(r, std::move(ended));
    }
    /// A caller makes one call after the other, until one fails.
    void keep_calling(node& n, random_stream random, int left)
    {
        if (left == 0 || !has_callers_)
            return;
        exchange const r{static_cast<std::uint32_t>(random.below(keys)), ++last_value_,
                         random.chance(0.3)};
        auto const pause = cluster::span(random, 2s);
        call(n, r, [=, this, &n](error_code ec) {
            if (!ec)
                n.host.post_after(pause, [=, this, &n] { keep_calling(n, random, left - 1); });
        });
    }

    void change(random_stream& random, bool drains)
    {
        auto& n = nodes_[some_id(random)];
        auto const id = some_id(random);
        note("  node ", id, ", on ", n.host.name);
        n.host.post([=, this, &n] {
            if (n.object && !drains)
                n.object->async_add_node(place(id), n.host.handler("adding"));
            else if (n.object)
                n.object->async_drain(id, n.host.handler("a drain", [&n, id](error_code ec) {
                    if (!ec)
                        check_drained(n, id);
                }));
        });
    }

    void close(node& n)
    {
        n.host.post([this, &n] {
            if (auto* const object = std::exchange(n.object, nullptr))
                object->async_close(n.host.handler("closing", [this, &n](error_code ec) {
                    require(!ec || is_shortage(ec), "a close fails: ", ec);
                    cluster_.simulator().after(1s, [&n] { n.host.restart(); });
                }));
        });
    }

    /// Only once, and only if each group has three copies or more, so that no majority is lost. Shards
    /// may be moving.
    void lose_disk(node& n)
    {
        if (has_lost_disk_ || options_.copies < 3 || !has_settled_)
            return;
        note("  on ", n.host.name);
        has_lost_disk_ = true;
        n.host.cut_power();
        cluster_.simulator().wipe(n.host.name);
        n.host.start();
    }

    /// All copies have caught up, so a recovery loses nothing. The two nodes then return with their
    /// disks, which are a majority of each former group, and callers try them at once.
    void lose_two_nodes(random_stream& random)
    {
        std::vector<member_id> left, lost;
        for (auto const& n : nodes_[0].object->status().nodes)
            left.push_back(n.id);
        while (lost.size() != 2) {
            lost.push_back(left[random.below(left.size())]);
            std::erase(left, lost.back());
            nodes_[lost.back()].host.cut_power();
        }
        note("node ", lost[0], " and ", lost[1], " are given up");
        bool is_done = false;
        auto& asked = nodes_[left[random.below(left.size())]];
        cluster_.simulator().run_for(5s);
        asked.host.post([&] {
            asked.object->async_recover(
                lost, [&](error_code ec, perdure::recovered_shards const& s) {
                    require(!ec && s.missing.empty(), "a recovery fails: ", ec.what());
                    if (!s.continued.empty())
                        reached("recoveries");
                    is_done = true;
                });
        });
        require(cluster_.wait([&] { return is_done; }, 120s), "a recovery does not end");
        has_callers_ = true;
        for (int turn = 0; turn != 12; ++turn) {
            for (auto& n : nodes_)
                keep_calling(n, random_stream(random()), 3);
            cluster_.simulator().run_for(cluster::span(random, 1s));
            if (turn == 3)
                for (auto const id : lost)
                    nodes_[id].host.start();
        }
        has_callers_ = false;
        cluster_.simulator().run_for(30s);
    }

    // -- promises

    static bool has_copy(node const& n, std::size_t shard)
    {
        return !n.host.files(text("data/shard-", shard, '/')).empty();
    }

    static void check_drained(node const& asked, member_id id)
    {
        reached("drains");
        auto const s = asked.object != nullptr ? asked.object->status() : perdure::sharded_status();
        if (std::ranges::count(s.nodes, id, &perdure::sharded_node::id) == 0) // Else it is back.
            for (auto const& g : s.shards)
                require(std::ranges::count(g.voters, id) == 0, "a drained node still votes");
    }

    /// A move adds a copy before it removes one.
    void check_copies()
    {
        for (auto const& n : nodes_) {
            auto const s = is_open(n) ? n.object->status() : perdure::sharded_status();
            require(s.identity == 0 || identity_ == 0 || s.identity == identity_,
                    "a second cluster is founded");
            if (s.identity != 0)
                identity_ = s.identity;
            for (std::size_t shard = 0; shard != s.shards.size() && has_settled_; ++shard) {
                auto const least = options_.copies - has_lost_disk_;
                require(s.shards[shard].voters.empty() || s.shards[shard].voters.size() >= least,
                        "a shard has too few voters: ", s.shards[shard].voters.size());
                auto const copies = std::ranges::count_if(
                    nodes_, [shard](node const& m) { return has_copy(m, shard); });
                require(std::cmp_greater_equal(copies, least),
                        "a shard has too few directories: ", copies);
            }
        }
    }

    static bool is_settled(node const& n)
    {
        if (!is_open(n))
            return false;
        auto const s = n.object->status();
        return s.current && s.misplaced == 0 &&
               std::ranges::none_of(s.nodes, &perdure::sharded_node_status::draining) &&
               std::ranges::all_of(s.shards, [](auto const& g) { return g.lagging.empty(); }) &&
               std::ranges::all_of(s.problems, [](auto const& p) {
                   return p.kind == perdure::problem_kind::not_a_member ||
                          p.kind == perdure::problem_kind::skips_unconfirmed ||
                          p.kind == perdure::problem_kind::unsafe_founder;
               });
    }
    /// Requests of the operator may still be under way, so it must last.
    void settle()
    {
        int calm = 0;
        for (int second = 0; second != 600 && calm < (has_callers_ ? 1 : 12); ++second) {
            cluster_.simulator().run_for(1s);
            calm = std::ranges::all_of(nodes_, is_settled) ? calm + 1 : 0;
            check_copies();
        }
        for (auto const& n : nodes_)
            if (is_open(n))
                note("  ", n.host.name, ": ", n.object->status());
        require(calm != 0, "after the faults, the shards do not settle");
        has_settled_ = true;
    }

    void check_disks() const
    {
        auto const s = nodes_[0].object->status();
        for (auto const& n : nodes_) {
            for (std::size_t shard = 0; shard != s.shards.size(); ++shard)
                require(has_copy(n, shard) ==
                            (std::ranges::count(s.shards[shard].voters, n.id) != 0),
                        "a disk differs from the map: shard ", shard, " on ", n.host.name);
            if (std::ranges::count(s.nodes, n.id, &perdure::sharded_node::id) == 0)
                for (auto const& [path, bytes] : n.host.files("data/"))
                    require(path.find('/', 5) == path.npos, "a drained node keeps ", path);
        }
    }

    perdure::sharded_options options_;
    std::deque<node> nodes_;
    std::vector<machine*> hosts_;
    simulation::history<exchange, std::uint64_t> history_{
        [this] { return cluster_.simulator().now(); }};
    std::map<std::uint64_t, std::uint64_t> results_; ///< By the idempotency key.
    std::uint64_t last_value_ = 0, identity_ = 0, starts_ = 0;
    bool has_zones_ = false, has_callers_ = true, has_settled_ = false, has_lost_disk_ = false;
    std::optional<random_stream> disaster_;
    bool has_throws_ = false;
    bool has_shortages_ = false;
    cluster cluster_;
};

void sharded(run const& r)
{
    sharded_service(r).run_all();
}

} // namespace

TEST_CASE("search: sharded")
{
    search::seed_search("sharded", sharded)(100);
}
