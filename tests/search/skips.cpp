// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A state whose `apply` throws after it has changed something: alone, with a standby, or in a group.
// If a crash leaves no proof for a skip, the operator orders it, or deploys a program in which the
// earlier commands succeed.

#include "search/cluster.hpp"
#include "search/search.hpp"
#include "support/local_objects.hpp"
#include <perdure/backup/backup.hpp>
#include <perdure/backup/restore_backup.hpp>
#include <perdure/durable.hpp>
#include <perdure/replicated.hpp>
#include <perdure/simulation/disk_files.hpp>
#include <perdure/snapshot/object_backend.hpp>
#include <perdure/standby.hpp>

#include <boost/serialization/vector.hpp>

#include <algorithm>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <stdexcept>
#include <vector>

namespace {

using namespace search;

/// The commands are numbers from 1, and the negative ones throw.
struct diary {
    static constexpr bool exactly_once = true;
    static inline bool snapshots_by_replay = false;
    static inline long corrected_up_to = 0;

    std::vector<long> lines;

    std::uint64_t apply(long line)
    {
        lines.push_back(line);
        if (-line > corrected_up_to)
            throw std::runtime_error("a bad line");
        return lines.size();
    }
    void serialize(auto& archive, unsigned) { archive& lines; }
};

class skip_service {
public:
    explicit skip_service(run const& r) : run_(r), cluster_(r)
    {
        diary::snapshots_by_replay = r.has("snapshots_by_replay");
        r.draw("snapshot_every_bytes", storage_.snapshot_every_bytes, {1, 300}, 4);
        r.draw("primary.wait_for", wait_for_, {perdure::standbys::none});
        r.draw("consensus.bytes_kept", bytes_kept_, {1'000}, 2);
        storage_.wall_clock = [this] { return cluster_.unix_time(); };
        auto const count = r.has("group", 4) ? 3U : r.has("standby", 3) ? 2U : 1U;
        for (perdure::member_id id = 1; id <= count; ++id)
            hosts_.push_back(nodes_.emplace_back(node{id, &cluster_[text('m', id)]}).host);
        if (count != 2 && r.has("restore", 3))
            store_ = std::make_shared<test::object_store>();
        for (auto& n : nodes_)
            n.host->install([this, &n](machine&) { return start(n); });
    }

    void run_all()
    {
        cluster_.work("execute", 12, [this](random_stream& random) {
            auto& n = nodes_[is_group() ? random.below(nodes_.size()) : 0];
            for (auto left = one_of(random, {1, 1, 3, 10}); left != 0; --left)
                execute(n, random.chance(0.2) ? -++last_ : ++last_, random.chance(0.3));
        });
        cluster_.work("query", 3, [this](random_stream& random) {
            query(nodes_[random.below(nodes_.size())]);
        });
        cluster_.process_faults(hosts_);
        if (hosts_.size() > 1)
            cluster_.network_faults(hosts_);
        cluster_.fault("flood", 2, [this](random_stream& random) { kill_in_flood(random); });
        if (is_group())
            cluster_.fault("removal", 2, [this](random_stream& random) { remove_one(random); });
        cluster_.wait([this] { return std::ranges::all_of(nodes_, &node::is_open); }, 10s);
        cluster_.play(60, 1s);
        settle();
        // Now every command has its skip, or its effect. No program may change that.
        if (run_.has("correction", 4)) {
            deploy_correction();
            settle();
        }
        if (store_)
            restore();
        cluster_.finish(120s);
    }

private:
    using result_function = std::function<void(error_code, std::uint64_t)>;
    using lines_function = std::function<void(error_code, std::vector<long>)>;

    struct node {
        perdure::member_id id;
        machine* host;
        bool is_open = false, has_stopped = false;
        perdure::position stopped_at = 0;
        std::function<void(long, bool, result_function)> execute{};
        std::function<void(lines_function)> query{};
        std::function<void(std::function<void(error_code)>)> reach{}; ///< Of its backup.
        std::function<void()> look{};                                 ///< Reads state().
        perdure::basic_replicated<diary, long, world>* member = nullptr;
    };

    template <class State>
    struct process {
        process(world const& w, auto const& options) : state(w, options) {}
        State state;
        std::optional<perdure::basic_primary<world>> primary;
        std::optional<perdure::basic_backup<world>> backup;
    };
    using leading = process<perdure::basic_durable<diary, long, world>>;
    using member_process = process<perdure::basic_replicated<diary, long, world>>;

    std::string directory() const { return is_restored_ ? "restored" : "disk1"; }
    bool is_group() const { return nodes_.size() == 3; }

    std::shared_ptr<void> start(node& n)
    {
        n.is_open = n.has_stopped = false;
        auto storage = storage_;
        storage.on_event = [this, &n](perdure::durable_event const& e) {
            note("  ", n.host->name, ": ", e);
            reached(text(e.kind));
            if (e.kind == perdure::durable_event_kind::stopped)
                stopped(n, e.detail, e.at);
            require(e.detail.find("came to another result") == std::string::npos,
                    "members with equal programs report a difference");
        };
        auto const opened = [this, &n](error_code ec, auto const& report) {
            note("  ", n.host->name, " opens: ", report);
            n.is_open = !ec;
            if (ec)
                stopped(n, ec.what());
        };
        auto const& w = n.host->world();
        if (is_group()) {
            perdure::replicated_options o{.directory = directory(), .self = n.id};
            for (auto const& other : nodes_)
                o.members.push_back({other.id, other.host->address(7000)});
            o.storage = storage;
            o.consensus.bytes_kept = bytes_kept_;
            auto member = std::make_shared<member_process>(w, o);
            connect(n, [&m = *member]() -> auto& { return m.state; });
            n.member = &member->state;
            member->state.async_open(
                [=, this, &n, &m = *member](error_code ec, auto const& report) {
                    opened(ec, report);
                    back_up(n, m);
                });
            return member;
        }
        if (n.id == 2) {
            perdure::standby_options o{.directory = "disk1", .primary = hosts_[0]->address(7000)};
            o.storage = storage;
            auto standby = std::make_shared<perdure::basic_standby<diary, long, world>>(w, o);
            connect(n, [&s = *standby]() -> auto& { return *s; });
            standby->async_open(opened);
            return standby;
        }
        storage.directory = directory();
        auto own = std::make_shared<leading>(w, storage);
        connect(n, [&l = *own]() -> auto& { return l.state; });
        own->state.async_open([=, this, &n, &l = *own](error_code ec, auto const& report) {
            if (ec || nodes_.size() == 1) {
                opened(ec, report);
                return back_up(n, l);
            }
            perdure::primary_options o{.listen = n.host->ip_address() + ":7000"};
            o.wait_for = wait_for_;
            l.primary.emplace(n.host->world(), l.state, o).async_open(opened);
        });
        return own;
    }

    void back_up(node& n, auto& p)
    {
        if (!store_ || !n.is_open)
            return;
        auto const storage = [s = store_] {
            return perdure::object_backend(test::local_client(s), {.take_over = true});
        };
        perdure::backup_options o{.every = 100ms};
        o.unix_time_ms = [this] { return cluster_.unix_time() / 1'000'000; };
        if constexpr (std::is_same_v<decltype(p), leading&>)
            p.backup.emplace(n.host->world(), p.state, storage(), o);
        else
            p.backup.emplace(n.host->world(), p.state, storage, o);
        n.reach = [&p](std::function<void(error_code)> const& done) {
            if constexpr (std::is_same_v<decltype(p), leading&>)
                p.backup->async_reach(p.state.applied(), done);
            else
                p.backup->async_reach(p.state.status().applied, done);
        };
        p.backup->async_open([](error_code) {});
    }

    /// All disks are lost once the backup has everything.
    void restore()
    {
        note("the operator restores the backup");
        auto const is_complete = std::make_shared<bool>();
        for (int round = 0; !*is_complete; ++round) {
            require(round != 120, "the backup stays behind");
            for (auto& n : nodes_) // Only a leader's backup knows.
                n.host->post([&n, is_complete] {
                    n.reach([is_complete](error_code ec) { *is_complete = *is_complete || !ec; });
                });
            cluster_.simulator().run_for(1s);
        }
        for (auto* const h : hosts_) {
            h->kill();
            h->replace_files("", {});
        }
        perdure::object_backend from(test::local_client(std::exchange(store_, nullptr)),
                                     {.read_only = true});
        error_code ec;
        perdure::restore_backup(from, "restored", {}, 7, ec,
                                simulation::disk_files(hosts_[0]->disk()));
        require(!ec, "a restore fails; ", ec.what());
        is_restored_ = true;
        for (auto* const h : hosts_)
            h->start();
        settle();
        reached("restored");
    }

    static void connect(node& n, auto state)
    {
        n.execute = [state](long line, bool has_key, result_function const& done) {
            if (has_key)
                state().async_execute_once(text(line), line, done);
            else
                state().async_execute(line, done);
        };
        n.look = [state] {
            auto const& lines = state().state().lines;
            require(lines.empty() || -lines.back() <= diary::corrected_up_to,
                    "state() shows a half changed state");
        };
        n.query = [state](lines_function const& done) {
            state().async_query([](diary const& d) { return d.lines; }, done);
        };
    }

    /// The member leaves with its commands in flight, and later returns with its disk.
    void remove_one(random_stream& random)
    {
        if (removed_ != 0)
            return;
        auto& leaves = nodes_[1 + random.below(2)];
        removed_ = leaves.id;
        for (int i = 0; i != 10; ++i)
            execute(leaves, -++last_, false);
        nodes_[0].host->post_after(random.below(50) * 1ms, [this, id = leaves.id] {
            if (nodes_[0].is_open)
                nodes_[0].member->async_remove_member(id, [](error_code ec) {
                    if (!ec)
                        reached("removed");
                });
        });
    }
    /// A removal may still be waiting for the member's skips, so repeat this.
    void add_removed()
    {
        nodes_[0].host->post([this] {
            if (removed_ != 0 && nodes_[0].is_open)
                nodes_[0].member->async_add_member(
                    removed_, nodes_[removed_ - 1].host->address(7000), [](error_code) {});
        });
    }

    /// One machine dies among its bad commands, or all do.
    void kill_in_flood(random_stream& random)
    {
        auto& taker = nodes_[is_group() ? random.below(nodes_.size()) : 0];
        for (int i = 0; i != 10; ++i)
            execute(taker, random.chance(0.7) ? -++last_ : ++last_, random.chance(0.3));
        cluster_.simulator().run_for(random.below(one_of(random, {3U, 30U})) * 1ms);
        bool const kills_all = random.chance(0.4);
        for (auto* const h : hosts_)
            if (kills_all || h == taker.host) {
                h->kill();
                cluster_.start_later(*h, random);
            }
    }

    /// As perdure-ctl does. Returns whether a member waits for that.
    bool order_skips()
    {
        auto const any = std::make_shared<bool>();
        for (auto& n : nodes_)
            n.host->post([&n, any] {
                if (n.is_open && n.has_stopped) {
                    auto const ec = group_of(*n.member).state->host().order_skip(n.stopped_at);
                    *any = *any || !ec || ec == errc::unavailable;
                    n.has_stopped = ec.failed();
                    if (!ec)
                        reached("ordered");
                }
            });
        cluster_.simulator().run_for(1s);
        return *any;
    }

    void stopped(node& n, std::string const& why, perdure::position at = 0)
    {
        // The manual's remedy is an empty directory, and the other services try that.
        if (diary::corrected_up_to != 0 && why.find("in its snapshot") != std::string::npos) {
            reached("a corrected copy has saved a skipped command");
            std::_Exit(0);
        }
        require(!is_restored_, "a restored state stops; ", why);
        auto const faults = {"kill",   "power_cut", "stay_away",  "isolate", "block",
                             "freeze", "suspend",   "host_names", "removal", "flood"};
        require(why.find("a bad line") != std::string::npos &&
                    std::ranges::any_of(faults, [this](auto* f) { return run_.drew(f); }),
                "a copy stops without a reason; ", why);
        require(why.find("cannot be rebuilt") == std::string::npos, "a rebuild fails; ", why);
        n.has_stopped = true;
        n.stopped_at = at;
        reached("stopped");
    }

    void execute(node& n, long line, bool has_key)
    {
        n.host->post([=, this, &n] {
            auto const answered = [=, this, &n](error_code ec, std::uint64_t place) {
                if (!ec && n.is_open && !n.has_stopped)
                    look_from_handler(n);
                if (!ec)
                    return settle(line, place);
                if (ec != errc::apply_threw)
                    return;
                require(line < 0 || n.has_stopped || !n.is_open, "a good command fails; ", line);
                require(!places_.contains(line), "a failed command has an effect; ", line);
                failed_.insert(line);
                reached("failed");
            };
            if (n.is_open)
                n.execute(line, has_key, n.host->handler<std::uint64_t>(text(line), answered));
        });
    }

    /// Only a state that has stopped may refuse that, and its event follows the handler.
    static void look_from_handler(node& n)
    {
        try {
            n.look();
        } catch (boost::system::system_error const&) {
            require(!n.member || !n.member->problems().empty(), "a handler runs during a rebuild");
        }
    }

    void query(node& n, std::function<void(std::size_t)> const& then = nullptr)
    {
        n.host->post([=, this, &n] {
            bool const is_current = is_group() || n.id == 1;
            auto const answered = [=, this, before = length()](error_code ec,
                                                               std::vector<long> const& lines) {
                if (ec)
                    return;
                require(!is_current || lines.size() >= before, "acknowledged commands are lost");
                for (std::uint64_t place = 0; auto const line : lines)
                    settle(line, ++place, is_current);
                if (then)
                    then(lines.size());
            };
            if (n.is_open)
                n.query(n.host->handler<std::vector<long>>("query", answered));
        });
    }

    std::uint64_t length() const { return current_; }

    void settle(long line, std::uint64_t place, bool is_current = true)
    {
        require(-line <= diary::corrected_up_to, "a half changed state is seen; ", line);
        require(!failed_.contains(line), "a failed command has an effect; ", line);
        require(history_.emplace(place, line).first->second == line, "two histories; at ", place);
        require(places_.emplace(line, place).first->second == place, "a command moves; ", line);
        if (is_current)
            current_ = std::max(current_, place);
    }

    void deploy_correction()
    {
        note("the operator corrects apply");
        for (auto* const h : hosts_)
            h->kill();
        diary::corrected_up_to = last_;
        for (auto* const h : hosts_)
            h->start();
    }

    /// A new command must succeed, and reach all copies.
    void settle()
    {
        bool const orders = is_group() && run_.has("orders");
        for (int round = 0; round != 100; ++round) {
            if (std::ranges::any_of(nodes_, &node::has_stopped) &&
                !(orders && round < 60 && order_skips()))
                deploy_correction();
            add_removed();
            auto const line = ++last_;
            execute(nodes_[0], line, false);
            cluster_.simulator().run_for(1s);
            auto const equal = std::make_shared<std::size_t>();
            for (auto& n : nodes_)
                query(n, [this, equal](std::size_t size) { *equal += size == length() ? 1U : 0U; });
            cluster_.simulator().run_for(1s);
            if (places_.contains(line) && *equal == nodes_.size())
                return;
        }
        fail("the service does not recover");
    }

    run const& run_;
    perdure::durable_options storage_;
    perdure::standbys wait_for_ = perdure::standbys::one;
    decltype(perdure::replica_options::bytes_kept) bytes_kept_ =
        perdure::replica_options().bytes_kept;
    std::deque<node> nodes_;
    std::vector<machine*> hosts_;
    std::shared_ptr<test::object_store> store_;
    bool is_restored_ = false;
    perdure::member_id removed_ = 0;
    long last_ = 0;
    std::uint64_t current_ = 0; ///< The length that a current state must have.
    std::map<std::uint64_t, long> history_;
    std::map<long, std::uint64_t> places_;
    std::set<long> failed_;
    cluster cluster_;
};

void skips(run const& r)
{
    skip_service(r).run_all();
}

} // namespace

TEST_CASE("search: commands that throw")
{
    search::seed_search("skips", skips)(600);
}
