// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Wallets send each other money, at once or by a timer, and publish each credit. Their nodes come, go and
// fail, and at any step the backup is restored onto some number of shards. No cent may be lost or doubled.

#include "cluster.hpp"
#include "search.hpp"
#include "support/local_objects.hpp"
#include <perdure/entities.hpp>
#include <perdure/sharded/backup.hpp>
#include <perdure/sharded/reshard.hpp>
#include <perdure/snapshot/object_backend.hpp>

#include <boost/system/system_error.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <utility>
#include <variant>
#include <vector>

namespace {

using namespace search;
using perdure::member_id;

/// With a delay, a timer sends the money. A credit of `bad_cents` throws.
struct transfer {
    std::string to;
    long cents = 0, delay_ms = 0;
    void serialize(auto& archive, unsigned) { archive& to& cents& delay_ms; }
};
struct release {
    std::string to;
    long cents = 0;
    perdure::command_time due;
    void serialize(auto& archive, unsigned) { archive& to& cents& due; }
};
struct credit {
    long cents = 0, number = 0;
    void serialize(auto& archive, unsigned) { archive& cents& number; }
};
using wallet_command = std::variant<transfer, release, credit>;
constexpr long bad_cents = 13;

struct wallet {
    using context = perdure::entity_context<wallet_command, long>;

    long cents = 0, transfers = 0, timers = 0, credits = 0;
    std::map<std::string, long> sent, received; ///< By the other key, without the bad credits.
    std::string complaint;

    long apply(transfer const& t, context& c)
    {
        if (t.delay_ms == 0) {
            pay(t.to, t.cents, c);
        } else {
            auto const due = c.now() + std::chrono::milliseconds(t.delay_ms);
            c.set_timer(std::to_string(transfers), due, release{t.to, t.cents, due});
            ++timers;
        }
        return ++transfers;
    }
    void apply(release const& r, context& c) noexcept
    {
        if (c.now() < r.due || timers-- == 0)
            complaint = "a timer fires early, or twice";
        pay(r.to, r.cents, c);
    }
    void apply(credit const& m, context& c)
    {
        cents += m.cents;
        c.publish("books", ++credits);
        if (m.cents == bad_cents)
            throw std::domain_error("a bad credit");
        if (++received[std::string(c.sender().value())] != m.number)
            complaint = "a message is lost, doubled or overtaken";
    }
    void pay(std::string const& to, long amount, context& c)
    {
        cents -= amount;
        c.send(to, credit{amount, amount == bad_cents ? 0 : ++sent[to]});
    }
    void serialize(auto& archive, unsigned)
    {
        archive& cents& transfers& timers& credits& sent& received& complaint;
    }
};

void draw(run const& r, perdure::entity_options& o)
{
    r.draw("waiting_max", o.waiting_max, {1, 5});
}

class wallet_service {
    using bank = perdure::sharded_entities<wallet, wallet_command, long, world>;
    using books = std::map<std::string, wallet>;
    static constexpr member_id nodes_max = 4;
    static constexpr std::uint64_t keys = 8;

    struct process {
        std::optional<bank> node;
        std::optional<perdure::basic_sharded_backup<world>> backup;
        bool is_open = false;
    };
    struct node {
        member_id id;
        machine& host;
        std::weak_ptr<process> running{};

        bank* open() const
        {
            auto const p = running.lock();
            return host.is_up() && p && p->is_open ? &p->node.value() : nullptr;
        }
    };

public:
    explicit wallet_service(run const& r) : cluster_(r)
    {
        options_.shards = 3;
        options_.replace_after = 15s;
        options_.storage.wall_clock = [this] { return cluster_.unix_time(); };
        backup_.unix_time_ms = [this] { return now(); };
        r.draw("shards", options_.shards, {1, 6});
        r.draw("copies", options_.copies, {1, 2});
        r.draw("threads", options_.threads, {2});
        r.draw("patience", options_.patience, {2s});
        if (r.has("short_logs", 4)) { // A copy that moves or lags then fetches a snapshot.
            options_.storage.snapshot_every_bytes = 1000;
            options_.consensus.bytes_kept = 100;
        }
        draw(r, own_);
        r.draw("every", backup_.every, {100ms, 5s});
        for (member_id id = 1; id <= nodes_max; ++id)
            nodes_.push_back({id, cluster_[text("node", id)]});
        for (member_id id = 1; id <= 3; ++id)
            options_.nodes.push_back(place(id));
        for (auto& n : nodes_) {
            n.host.install([this, &n](machine&) { return start(n); });
            hosts_.push_back(&n.host);
        }
        spare_.host.install([this](machine&) { return start_restored(); });
        settle();
    }

    void run_all()
    {
        cluster_.work("callers", 10,
                      [this](random_stream& random) { keep_calling(any(random), random, 30); });
        cluster_.work("add", 2, [this](random_stream& random) { change(random, false); });
        cluster_.work("drain", 2, [this](random_stream& random) { change(random, true); });
        cluster_.work("restore", 2, [this](random_stream& random) {
            perdure::restore_point to{.accepts_lag = true};
            if (random.chance(0.3))
                to.unix_ms = now() - static_cast<std::uint64_t>(cluster::span(random, 30s) / 1ms);
            restore(to, static_cast<std::uint32_t>(1 + random.below(5)));
        });
        cluster_.process_faults(hosts_);
        cluster_.fault("isolate", 2, hosts_, [this](machine& m, random_stream& random) {
            cluster_.simulator().isolate(m.name);
            cluster_.mend_later(random, 20s, "healed", [this] { cluster_.simulator().heal(); });
        });
        cluster_.play(30, 10s);
        has_callers_ = false;

        for (auto& n : nodes_)
            n.host.start();
        settle();
        long transfers = 0;
        for (auto const& [key, w] : audit(nodes_[0])) {
            transfers += w.transfers;
            require(cluster_.wait([&] { return std::ssize(event_ids_[key]) == w.credits; }, 60s),
                    "an event is lost");
        }
        require(transfers >= succeeded_ && transfers <= called_ - refused_,
                "a call is lost, or takes effect although it was refused");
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

    static std::shared_ptr<void> open(node& n, std::shared_ptr<process> const& p)
    {
        p->node.value().async_open(
            n.host.handler("opening", [&is_open = p->is_open](error_code ec) {
                require(!ec, "an intact node does not open: ", ec.what());
                is_open = true;
            }));
        n.running = p;
        return p;
    }

    std::shared_ptr<void> start(node& n)
    {
        auto o = options_;
        o.self = n.id;
        o.directory = "data";
        o.joins = identity_;
        if (identity_ != 0 || n.id == nodes_max)
            o.nodes.push_back(place(nodes_max));
        auto const p = std::make_shared<process>();
        auto& made = p->node.emplace(n.host.world(), std::move(o), own_);
        p->backup.emplace(n.host.world(), made, storage(objects_), backup_);
        consume(made);
        return open(n, p);
    }

    /// One node restores all shards, if there is a point to restore.
    std::shared_ptr<void> start_restored()
    {
        if (!point_)
            return nullptr;
        auto o = options_;
        o.self = 1;
        o.directory = "data";
        o.shards = new_shards_;
        o.nodes = {{1, spare_.host.address(7000)}};
        auto const p = std::make_shared<process>();
        auto const image =
            std::make_shared<test::object_store>(objects_->objects, objects_->version);
        try {
            perdure::restore_shards(p->node.emplace(spare_.host.world(), o), storage(image),
                                    *point_);
        } catch (boost::system::system_error const& e) {
            require(point_->unix_ms != perdure::restore_point().unix_ms &&
                        e.code() == errc::no_snapshot,
                    "a restore fails: ", e.what());
            point_.reset();
            return nullptr;
        }
        return open(spare_, p);
    }

    // -- actions

    void keep_calling(node& n, random_stream random, int left)
    {
        auto const from = text("w", random.below(keys));
        transfer const t{text("w", random.below(keys)),
                         bad_letters_ < 90 && random.chance(0.03) ? bad_cents : 100,
                         random.chance(0.2) ? 1 + cluster::span(random, 20s) / 1ms : 0};
        bad_letters_ += t.cents == bad_cents ? 1 : 0; // One query reads them all.
        auto const pause = cluster::span(random, 1s);
        n.host.post_after(pause, [=, this, &n] {
            if (left == 0 || !has_callers_ || !n.open())
                return;
            auto done = [=, this, &n](error_code ec, long) {
                succeeded_ += ec ? 0 : 1;
                refused_ += ec == errc::overloaded ? 1 : 0;
                if (ec == errc::overloaded)
                    reached("overloads");
                if (!ec || ec == errc::overloaded)
                    keep_calling(n, random, left - 1);
            };
            auto const entity = (*n.open())[from];
            ++called_ % 2 == 0 ? entity.async_execute(t, done)
                               : entity.async_execute_once(text(called_), t, done);
        });
    }

    /// It drops each fifth batch.
    void consume(bank& b)
    {
        b.async_receive(
            "books", [this, &b](error_code ec, perdure::event_batch<long> const& batch) {
                if (ec)
                    return;
                for (auto const& e : batch) {
                    auto& ids = event_ids_[e.key];
                    require(e.value <= std::ssize(ids) + 1, "an event is lost or overtaken");
                    if (e.value > std::ssize(ids))
                        ids.push_back(e.id);
                    require(ids[static_cast<std::size_t>(e.value - 1)] == e.id,
                            "an event has a new id");
                }
                if (++batches_ % 5 != 0)
                    batch.acknowledge();
                consume(b);
            });
    }

    void change(random_stream& random, bool drains)
    {
        auto& n = any(random);
        auto const id = any(random).id;
        note("  node ", id, ", on ", n.host.name);
        n.host.post([=, this, &n] {
            if (auto* const b = n.open(); b && drains)
                b->async_drain(id, n.host.handler("a drain"));
            else if (b)
                b->async_add_node(place(id), n.host.handler("adding"));
        });
    }

    void restore(perdure::restore_point const& to, std::uint32_t shards)
    {
        note("  onto ", shards, " shards");
        point_ = to;
        new_shards_ = shards;
        spare_.host.kill();
        cluster_.simulator().wipe(spare_.host.name);
        spare_.host.start();
        require(cluster_.wait([this] { return !point_ || spare_.open(); }, 60s),
                "a restored cluster does not open");
        if (point_ && !audit(spare_).empty())
            reached("restores");
        spare_.host.kill();
    }

    // -- promises

    void settle()
    {
        auto const is_settled = [this](node const& n) {
            auto const s = n.open() ? n.open()->status() : perdure::sharded_status();
            identity_ = std::max(identity_, s.identity);
            return s.current && s.misplaced == 0 && s.backup_age == 0s &&
                   std::ranges::none_of(s.nodes, &perdure::sharded_node_status::draining);
        };
        for (int second = 0, calm = 0; calm != 12; ++second) {
            for (auto const& n : nodes_)
                if (second == 600 && n.open())
                    note("  ", n.host.name, ": ", n.open()->status());
            require(second != 600, "after the faults, the shards do not settle");
            cluster_.simulator().run_for(1s);
            calm = std::ranges::all_of(nodes_, is_settled) ? calm + 1 : 0;
        }
    }

    template <class Result>
    Result ask(node& n, auto operation)
    {
        std::optional<Result> got;
        n.host.post([&] {
            std::move(operation)([&got](error_code ec, Result r) {
                require(!ec, "after the faults, a query fails: ", ec.what());
                got = std::move(r);
            });
        });
        require(cluster_.wait([&] { return got.has_value(); }, 60s), "a query never completes");
        return std::move(got).value();
    }

    /// Waits for the last timers and messages, and then checks the books.
    books audit(node& n)
    {
        cluster_.simulator().run_for(25s);
        auto& b = *n.open();
        books all;
        long sum = 0;
        for (auto const& key : ask<std::vector<std::string>>(n, b.async_list()))
            all[key] = ask<std::optional<wallet>>(n, b[key].async_get()).value();
        for (auto const& letter :
             ask<std::vector<bank::dead_letter_type>>(n, b.async_dead_letters())) {
            sum += std::get<credit>(letter.command).cents;
            reached("dead letters");
        }
        std::map<std::pair<std::string, std::string>, long> under_way;
        for (auto const& [key, w] : all) {
            require(w.complaint.empty(), w.complaint);
            require(w.timers == 0, "a timer is lost");
            sum += w.cents;
            for (auto const& [to, count] : w.sent)
                under_way[{key, to}] += count;
            for (auto const& [from, count] : w.received)
                under_way[{from, key}] -= count;
        }
        for (auto const& [pair, count] : under_way)
            require(count == 0, count > 0 ? "a message is lost" : "a message was never sent");
        require(sum == 0, "the sum is not exact: ", sum);
        return all;
    }

    perdure::sharded_options options_;
    perdure::entity_options own_;
    perdure::backup_options backup_;
    std::shared_ptr<test::object_store> objects_ = std::make_shared<test::object_store>();
    std::deque<node> nodes_;
    std::vector<machine*> hosts_;
    std::map<std::string, std::vector<std::string>> event_ids_; ///< By key, in order.
    std::optional<perdure::restore_point> point_;
    std::uint32_t new_shards_ = 1;
    std::uint64_t identity_ = 0, batches_ = 0;
    long called_ = 0, succeeded_ = 0, refused_ = 0, bad_letters_ = 0;
    bool has_callers_ = true;
    cluster cluster_;
    node spare_{1, cluster_["spare"]};
};

void entities(run const& r)
{
    wallet_service(r).run_all();
}

} // namespace

TEST_CASE("search: entities")
{
    search::seed_search("entities", entities)(60);
}
