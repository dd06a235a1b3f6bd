// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A state in an embedded database, with a backup: a group of three, or a primary with a standby.

#include "search/group_options.hpp"
#include "search/model.hpp"
#include "search/search.hpp"
#include "support/model_database.hpp"
#include <perdure/backup.hpp>
#include <perdure/replicated.hpp>
#include <perdure/simulation/disk_files.hpp>
#include <perdure/snapshot/memory_backend.hpp>
#include <perdure/standby.hpp>

#include <functional>
#include <memory>
#include <optional>
#include <vector>

namespace {

using namespace search;
using database_model::insert;
using database_model::table;

class database_service {
public:
    database_service(run const& r, bool syncs)
        : run_(r),
          model_(r, {}),
          is_group_(r.has("in_group", 3)),
          syncs_(syncs),
          nodes_(is_group_ ? 3 : 2)
    {
        draw(r, cluster_, options_.storage);
        draw(r, cluster_, options_.consensus);
        draw(r, cluster_, backup_options_);
        auto& storage = options_.storage;
        storage.sessions = {}; // Commands are repeated at any later time.
        storage.log.mode = perdure::recovery_mode::tail;
        storage.accepts_plain_database = true;
        storage.directory = options_.directory = "disk1";
        storage.on_event = [](perdure::durable_event const& e) {
            if (e.kind != perdure::durable_event_kind::command_threw)
                note("  event: ", e.detail, e.cause ? ": " + e.cause.message() : "");
            require(e.kind != perdure::durable_event_kind::differs,
                    "members have other results or data; ", e.detail);
            require(e.detail.find("other commands") == std::string::npos,
                    "a database left its log");
        };
        options_.patience = 2s;
        options_.group = "tables";
        if (is_group_ && r.has("shared_log"))
            options_.log =
                std::make_shared<perdure::shared_log>(perdure::wal_options{.directory = "disk0"});
        backup_options_.every = 200ms;
        for (auto& n : nodes_) {
            n.id = static_cast<perdure::member_id>(machines_.size() + 1);
            n.at = machines_.emplace_back(&cluster_[text('m', n.id)]);
            install(n);
            options_.members.push_back({n.id, n.at->address(7000)});
        }
    }

    void run_all()
    {
        begin();
        add_actions();
        cluster_.play(80, 1s);
        for (auto& n : nodes_)
            n.faults_in = 0;
        settle();
        for (auto* const m : machines_) {
            m->cut_power();
            m->start();
        }
        settle();
        if (has_backup_)
            restore();
        else if (!is_group_)
            fail_over();
        cluster_.finish(60s);
    }

private:
    using single = perdure::basic_durable<table, insert, world>;
    using kept =
        perdure::basic_kept_state<table, insert, world, perdure::archive_command_codec<insert>>;
    using rows = std::vector<std::uint64_t>;
    using done_function = std::function<void(error_code)>;

    struct process {
        std::optional<perdure::basic_replicated<table, insert, world>> member;
        std::optional<single> alone;
        std::optional<perdure::basic_primary<world>> primary;
        std::optional<perdure::basic_standby<table, insert, world>> standby;
        std::optional<perdure::basic_backup<world>> backup;
        bool is_open = false, has_failed = false;

        kept& state() { return member ? static_cast<kept&>(*member) : alone ? *alone : **standby; }
    };
    struct node {
        perdure::member_id id = 0;
        machine* at = nullptr;
        std::shared_ptr<process> now;
        std::uint64_t faults_in = 0; ///< The database fails in the n-th command from now.
        file_set earlier;            ///< Its database at some time.
    };

    // -- the program

    void install(node& n)
    {
        n.at->install([this, &n](machine&) {
            if (has_begun_) {
                open(n);
                supervise(n);
            }
            return std::shared_ptr<void>(nullptr, [&n](void*) { n.now = nullptr; });
        });
    }
    void supervise(node& n)
    {
        auto& p = *n.now;
        // A standby that fails while it reopens its copy has no open state with a problem.
        if (p.has_failed || (p.standby && p.standby->status().cause == errc::log_failed) ||
            std::ranges::count(p.state().problems(), perdure::problem_kind::stopped,
                               &perdure::health_problem::kind) != 0)
            open(n);
        n.at->post_after(500ms, [this, &n] { supervise(n); });
    }

    /// A handler that continues only in the present objects of the node.
    template <class... Results>
    auto step(node& n, char const* name, std::function<void(process&)> const& next)
    {
        return n.at->handler<Results...>(
            name, [next, weak = std::weak_ptr(n.now)](error_code ec, Results const&...) {
                require(ec != perdure::condition::corruption && ec != errc::wrong_log,
                        "an intact state does not open; ", ec.what());
                if (auto const p = weak.lock())
                    ec ? void(p->has_failed = true) : next(*p);
            });
    }

    void open(node& n)
    {
        n.now = std::make_shared<process>();
        auto const make = [this, &n](perdure::state_use) {
            return table{[this, &n](database_model::journal& data) {
                data.syncs = syncs_;
                data.has_fault = n.faults_in != 0 && --n.faults_in == 0;
            }};
        };
        auto const& w = n.at->world();
        auto const opened = [this, &n](process& p) { serve(n, p); };
        if (is_group_) {
            auto o = options_;
            o.self = n.id;
            renew_shared_log(o);
            n.now->member.emplace(w, o, make)
                .async_open(step<perdure::replicated_report>(n, "open", opened));
        } else if (n.id == primary_) {
            n.now->alone.emplace(w, options_.storage, make)
                .async_open(step<perdure::durable_report>(n, "open", opened));
        } else {
            perdure::standby_options const o{.directory = "disk1",
                                             .primary = options_.members[primary_ - 1].address,
                                             .primary_id = primary_,
                                             .self = n.id,
                                             .storage = options_.storage};
            n.now->standby.emplace(w, o, make)
                .async_open(
                    step<perdure::standby_report>(n, "open", [](process& p) { p.is_open = true; }));
        }
    }

    void serve(node& n, process& p)
    {
        auto const& w = n.at->world();
        p.is_open = is_group_;
        if (!is_group_) {
            perdure::primary_options const o{.self = n.id,
                                             .listen = "0.0.0.0:7000",
                                             .standbys = {{3 - n.id, ""}},
                                             .wait_for = perdure::standbys::none};
            p.primary.emplace(w, *p.alone, o)
                .async_open(step<perdure::primary_epoch>(n, "primary",
                                                         [](process& q) { q.is_open = true; }));
        }
        if (!has_backup_)
            return;
        auto const connect = [this] { return perdure::memory_backend(objects_); };
        auto& backup = is_group_ ? p.backup.emplace(w, *p.member, connect, backup_options_)
                                 : p.backup.emplace(w, *p.alone, connect(), backup_options_);
        backup.async_open(step<>(n, "backup", [](process&) {}));
    }

    // -- callers

    /// Its row decides whether it has a key, a client, or neither.
    void execute(node& n, insert const& c, done_function const& done)
    {
        auto const handler = n.at->handler<std::uint64_t>(
            text("command ", c.row), [=, this](error_code ec, std::uint64_t place) {
                require(ec != errc::apply_threw || c.then != insert::succeeds,
                        "a local fault became a result");
                require(ec != errc::result_forgotten || is_group_, "a result was forgotten");
                if (!ec)
                    model_.acknowledged(c.row, place);
                done(ec);
            });
        if (c.row % 3 == 0)
            n.now->state().async_execute(c, handler);
        else if (c.row % 3 == 1)
            n.now->state().async_execute_once(text("key ", c.row), c, handler);
        else
            n.now->state().async_execute_once({c.row, 1}, c, handler);
    }

    insert next_command(random_stream& random)
    {
        if (!repeatable_.empty() && random.chance(0.3))
            return repeatable_[repeatable_.size() - 1 -
                               random.below(1 + random.below(repeatable_.size()))];
        insert c{++last_row_, insert::succeeds, std::string(random.below(400), 'b')};
        if (random.chance(0.2)) {
            c.then = one_of(random, {insert::throws, insert::ends_transaction});
            model_.refused(c.row);
        }
        if (c.row % 3 != 0)
            repeatable_.push_back(c);
        return c;
    }

    void query(node& n, done_function const& done)
    {
        n.now->state().async_query(
            &table::rows, n.at->handler<rows>("query", [this, done, least = model_.length(),
                                                        may_lag = n.now->standby.has_value()](
                                                           error_code ec, rows const& all) {
                require(ec || may_lag || all.size() >= least, "acknowledged commands are lost; ",
                        all.size(), " of ", least);
                for (std::size_t i = 0; i != all.size(); ++i)
                    model_.acknowledged(all[i], i + 1);
                done(!ec && all.size() < least ? errc::unavailable : ec);
            }));
    }

    // -- the operator

    void add_actions()
    {
        auto const in_program = [this](std::function<void(node&, random_stream&)> f) {
            return [this, f = std::move(f)](random_stream& random) {
                auto& n =
                    nodes_[!is_group_ && random.chance(0.7) ? 0 : random.below(nodes_.size())];
                n.at->post([&n, f, random]() mutable {
                    if (n.now->is_open)
                        f(n, random);
                });
            };
        };
        cluster_.work("execute", 20, in_program([this](node& n, random_stream& random) {
                          for (auto left = one_of(random, {1, 3, 10}); left != 0; --left)
                              execute(n, next_command(random), [](error_code) {});
                      }));
        cluster_.work("query", 3,
                      in_program([this](node& n, random_stream&) { query(n, [](error_code) {}); }));
        cluster_.fault("local_fault", 2, in_program([](node& n, random_stream& random) {
                           n.faults_in = 1 + random.below(5);
                       }));
        cluster_.fault("destroy", 2, in_program([this](node& n, random_stream&) { open(n); }));
        cluster_.fault("close", 2, in_program([this](node& n, random_stream&) {
                           auto const closed =
                               step<>(n, "close", [](process& p) { p.has_failed = true; });
                           n.now->is_open = false;
                           n.now->standby ? n.now->standby->async_close(closed)
                                          : n.now->state().async_close(closed);
                       }));
        cluster_.process_faults(machines_);
        cluster_.fault("isolate", 2, machines_, [this](machine& m, random_stream& random) {
            cluster_.simulator().isolate(m.name);
            cluster_.mend_later(random, 20s, "the network heals",
                                [this] { cluster_.simulator().heal(); });
        });
        if (is_group_) // A standby that meets them needs a program that restarts it.
            cluster_.shortages(machines_);
        cluster_.work("lose_database", 1, [this](random_stream& random) { lose_database(random); });
    }

    /// The last node gets no database, an earlier one, half of one, or that of another node.
    void lose_database(random_stream& random)
    {
        auto& n = nodes_.back();
        n.at->cut_power();
        auto files = n.at->files("disk1/database/");
        auto const how = random.below(4);
        note("  kind ", how);
        if (how == 0 || n.at->disk().exists("disk1/database/.unfinished"))
            files.clear();
        else if (how == 1)
            std::swap(files, n.earlier);
        else if (how == 2 || machines_[0]->disk().exists("disk1/database/.unfinished"))
            files.erase("disk1/database/empty");
        else
            files = machines_[0]->files("disk1/database/");
        n.at->make_room();
        n.at->replace_files("disk1/database/", files);
        n.at->start();
        if (random.chance(0.7))
            interrupt_installation(*n.at, random);
    }

    void interrupt_installation(machine& m, random_stream& random)
    {
        // A job changes the disk when it starts, and each change takes effect at its own time.
        auto const has_copy = [&m] { return !m.paths("-rows").empty(); };
        if (!cluster_.wait(has_copy, 1s) ||
            (random.chance(0.8) && !cluster_.wait(std::not_fn(has_copy), 1s)))
            return;
        cluster_.simulator().run_for(
            random.between(duration(), 8 * (cluster_.simulator().options().disk.sync_min +
                                            cluster_.simulator().options().disk.sync_tail)));
        random.chance(0.7) ? m.cut_power() : m.kill();
        if (m.disk().exists("disk1/database/.unfinished"))
            reached("interrupted installations");
        m.start();
    }

    void begin()
    {
        has_begun_ = true;
        has_backup_ = run_.has("backup", 3);
        if (!is_group_ && run_.has("existing_database", 2)) {
            database_model::create(
                perdure::detail::any_files(simulation::disk_files(machines_[0]->disk())),
                "disk1/database", ++last_row_);
            model_.acknowledged(last_row_, 1);
        }
        for (auto* const m : machines_)
            m->restart();
        settle();
    }

    void must_work(node& n, char const* what,
                   std::function<void(done_function const&)> const& start)
    {
        for (int tries = 0; tries != 100; ++tries, cluster_.simulator().run_for(500ms)) {
            std::optional<error_code> result;
            n.at->post([&] {
                n.now->is_open ? start([&](error_code ec) { result = ec; })
                               : void(result = error_code(errc::closed));
            });
            require(cluster_.wait([&] { return result.has_value(); }, 100s),
                    "an operation never completes: ", what);
            if (!*result)
                return;
        }
        std::string statuses;
        for (auto const& other : nodes_) {
            if (other.now && other.now->member)
                statuses += text(" [", other.now->member->status(), ']');
            if (other.now && other.now->standby)
                statuses += text(" [", other.now->standby->status(), ']');
        }
        fail(what, " does not work after the faults; on ", n.at->name, statuses);
    }

    void settle()
    {
        auto& first = nodes_[primary_ - 1];
        must_work(first, "a command",
                  [&](auto const& done) { execute(first, {++last_row_}, done); });
        for (auto& n : nodes_)
            must_work(n, "a query", [&](auto const& done) { query(n, done); });
    }

    /// All disks are lost after the backup has confirmed everything.
    void restore()
    {
        auto& first = *nodes_[0].now;
        auto const last = is_group_ ? first.member->status().applied : first.alone->applied();
        for (std::size_t i = 0, has_reached = 0; has_reached == 0; ++i) {
            require(i != 100, "the backup does not reach the end");
            auto& n = nodes_[is_group_ ? i % 3 : 0];
            must_work(n, "the backup", [&](auto const& done) {
                n.now->backup->async_reach(last, [&, done](error_code ec) {
                    has_reached = ec ? 0 : 1;
                    done(error_code());
                });
            });
            cluster_.simulator().run_for(100ms);
        }
        for (auto* const m : machines_) {
            m->kill();
            cluster_.simulator().wipe(m->name);
        }
        perdure::memory_backend from(objects_);
        error_code ec;
        perdure::restore_backup(from, "disk1", {.packing = options_.storage.log.packing}, 1, ec,
                                simulation::disk_files(machines_[0]->disk()));
        require(!ec, "a confirmed backup is not restored: ", ec);
        has_backup_ = false;
        for (auto* const m : machines_)
            m->start();
        settle();
        reached("restores");
    }

    /// The old primary comes back as a standby, with a command that the new one lacks.
    void fail_over()
    {
        auto const common = model_.length();
        machines_[1]->kill();
        must_work(nodes_[0], "a command",
                  [&](auto const& done) { execute(nodes_[0], {++last_row_}, done); });
        machines_[0]->kill();
        model_.lost_after(common);
        machines_[1]->start();
        must_work(nodes_[1], "a promotion", [&](auto const& done) {
            nodes_[1].now->standby->async_promote(
                [done](error_code ec, perdure::primary_epoch) { done(ec); });
        });
        primary_ = 2;
        machines_[1]->restart();
        machines_[0]->start();
        settle();
        reached("promotions");
    }

    run const& run_;
    model model_;
    bool const is_group_, syncs_;
    std::vector<node> nodes_;
    std::vector<machine*> machines_;
    perdure::replicated_options options_;
    perdure::backup_options backup_options_;
    std::shared_ptr<perdure::memory_objects> objects_ = std::make_shared<perdure::memory_objects>();
    bool has_begun_ = false, has_backup_ = false;
    perdure::member_id primary_ = 1;
    std::uint64_t last_row_ = 0;
    std::vector<insert> repeatable_;
    cluster cluster_{run_};
};

} // namespace

TEST_CASE("search: a state in a database")
{
    search::seed_search("database", [](run const& r) { database_service(r, true).run_all(); })(100);
}

TEST_CASE("the search finds a database that is not synced before a trim")
{
    std::string failure;
    for (std::uint64_t seed = 1; seed != 100 && failure.find("older than the log") == failure.npos;
         ++seed)
        if (run const r(seed, std::nullopt); !r.drew("in_group", 3))
            failure =
                attempt([](run const& one) { database_service(one, false).run_all(); }, r).failure;
    CHECK(failure.find("older than the log") != failure.npos);
}
