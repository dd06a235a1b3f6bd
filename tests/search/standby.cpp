// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A primary with standbys and a backup: its clients, its programs, and the promises at the end.

#include "search/search.hpp"
#include "search/standby_operator.hpp"

#include <functional>
#include <map>
#include <optional>
#include <string>

namespace {

using namespace search;

class standby_service final : standby_operator {
public:
    explicit standby_service(run const& r) : standby_operator(r) {}

    void run_all()
    {
        add_client_actions();
        add_program_actions();
        add_operator_actions();
        for (auto& n : nodes_)
            n.install();
        cluster_.simulator().run_for(200ms);
        cluster_.play(80, 1s, [this] { compare_copies(); });
        has_clients_ = false;

        auto random = run_.random_for("the end");
        for (auto* const host : hosts_)
            host->faults = {};
        finish_promotion(random);
        must_catch_up();
        must_work("a command", [this, c = small_command(random)](auto const& done) {
            execute(*primary_, c, true, done);
        });
        must_catch_up();
        check_states();
        if (has_backups_)
            check_backup(random);
        if (run_.has("standbys_are_lost"))
            check_log_without_standbys(random);
        has_operator_ = false;
        for (auto& n : nodes_) {
            n.primary = nullptr;
            n.host.post([&n] { n.close_and_reopen(); });
        }
        cluster_.simulator().run_for(1s);
        cluster_.finish(60s);
    }

private:
    // -- clients

    command small_command(random_stream& random)
    {
        for (;;)
            if (auto c = model_.next(random); c.index() == 0 && std::get<0>(c).text.size() < 8'000)
                return c;
    }

    void execute(
        node& n, command const& c, bool with_key,
        std::function<void(error_code)> const& done = [](error_code) {})
    {
        if (!n.lead() && !n.copy())
            return done(errc::closed);
        auto const id = id_of(c);
        sent_ms_.try_emplace(id, settings_.backup.unix_time_ms());
        if (with_key)
            unanswered_.emplace(id, c);
        auto handler = n.host.handler<std::uint64_t>(
            text("command ", id),
            [=, this, &n, leads = n.lead() != nullptr, spell = n.waiting_spell(),
             of = &n == primary_ ? model_.number() : 0](error_code ec, std::uint64_t place) {
                require(ec || leads, "a standby takes a command");
                auto const copied = spell != 0 && spell == n.waiting_spell();
                if (!ec && copied && of == model_.number())
                    check_copies(place);
                if (!ec)
                    unanswered_.erase(id);
                if (!ec)
                    model_.acknowledged(of, copied, id, place, now());
                else if (!with_key && (ec == errc::standby_away || ec == errc::read_only ||
                                       ec == errc::record_too_large || ec == errc::apply_threw))
                    model_.refused(id);
                n.handle(ec);
                done(ec);
            });
        if (with_key && id % 2 == 0) // A client's number is the other kind of key.
            n.state()->async_execute_once(perdure::client_command{id, 1}, c, std::move(handler));
        else if (with_key)
            n.state()->async_execute_once(text("key ", id), c, std::move(handler));
        else
            n.state()->async_execute(c, std::move(handler));
    }

    /// A client that works while the next steps happen. It often repeats a key that has no answer.
    void keep_working(random_stream random, duration pause, int left)
    {
        if (left == 0 || !has_clients_)
            return;
        compare_copies();
        primary_->host.post([this, &n = *primary_, own = random_stream(random())]() mutable {
            if (own.chance(0.5))
                return execute(n, model_.next(own), false);
            execute(n,
                    unanswered_.empty() || own.chance(0.3) ? small_command(own)
                                                           : command(unanswered_.rbegin()->second),
                    true);
        });
        cluster_.simulator().after(pause, [=, this] { keep_working(random, pause, left - 1); });
    }

    /// Reads from a standby what the primary has applied by now.
    void read_own_writes(node& n)
    {
        if (!has_joined(n))
            return;
        n.copy()->async_reach(
            primary_->state()->applied(),
            n.host.handler<>("reach", [this, &n, of = model_.number(),
                                       length =
                                           primary_->state()->state().length()](error_code ec) {
                if (!ec && of == model_.number() && has_joined(n) && n.copy()->status().last != 0)
                    require(n.state()->state().length() >= length,
                            "a standby lacks a command that it has reached");
            }));
    }

    void read_with_age(node& n)
    {
        if (!has_joined(n))
            return;
        auto const status = n.copy()->status();
        if (status.age)
            require(n.state()->state().length() >= model_.length_at(now() - *status.age - 1ms),
                    "a standby is older than its age; ", status);
    }

    void add_client_actions()
    {
        // Clients mostly know the primary.
        auto const at_primary = [this](std::function<void(node&, random_stream&)> f) {
            return [this, f = std::move(f)](random_stream& random) {
                auto& n = random.chance(0.8) ? *primary_ : any_node(random);
                note("  on ", n.host.name);
                n.host.post([f, &n, random]() mutable { f(n, random); });
            };
        };
        // A client that has lost its connection asks again as soon as a primary listens.
        settings_.on_leading = [this](standby_node& n) {
            if (&n == primary_ && has_clients_ && !unanswered_.empty() &&
                run_.has("clients_retry", 4))
                execute(*primary_, command(unanswered_.rbegin()->second), true);
        };
        std::uint64_t load = 20;
        run_.draw("load", load, {4}, 2);
        cluster_.work("execute", load, at_primary([this](node& n, random_stream& random) {
                          for (auto left = one_of(random, {1, 1, 3, 10}); left != 0; --left)
                              execute(n, model_.next(random), false);
                      }));
        if (run_.drew("steady_client", 3))
            cluster_.work("steady_client", 3, [this](random_stream& random) {
                keep_working(random, cluster::span(random, 200ms), 40);
            });
        cluster_.fault("execute_with_key", 10, at_primary([this](node& n, random_stream& random) {
                           if (!keyed_ || random.chance(0.5))
                               keyed_ = model_.next(random);
                           execute(n, *keyed_, true);
                       }));
        cluster_.fault(
            "wait_for", 3, at_primary([this](node& n, random_stream& random) {
                n.wait_for(one_of(random, {perdure::standbys::none, settings_.primary.wait_for}));
            }));
        cluster_.work("snapshot", 4, at_primary([](node& n, random_stream& random) {
                          snapshot(n, one_of(random, {1, 1, 3}));
                      }));
        if (run_.drew("snapshots_under_load", is_large_ ? 50 : 0.5))
            cluster_.work("snapshots_under_load", 6, [this](random_stream& random) {
                auto const pause = random.between(500us, 3ms);
                keep_working(random, pause, 40);
                cluster_.simulator().run_for(random.between(0s, 20 * pause));
                for (auto& n : nodes_) {
                    if (&n == primary_ && random.chance(0.8))
                        continue;
                    if (has_scarce_space_ && random.chance(0.7)) // The worst moment for that.
                        take_space(n.host, random, 1s);
                    n.host.post_after(random.between(0ms, 5ms), [&n] { snapshot(n, 1); });
                }
            });
        cluster_.work("read", 3, [this](random_stream& random) {
            auto& n = any_node(random);
            n.host.post([this, &n] {
                read_with_age(n);
                read_own_writes(n);
            });
        });
    }

    static void snapshot(node& n, int count)
    {
        if (count == 0 || !n.state())
            return;
        n.state()->async_snapshot(n.host.handler<perdure::snapshot_info>(
            "snapshot", [&n, count](error_code ec, perdure::snapshot_info const&) {
                if (!ec)
                    snapshot(n, count - 1);
            }));
    }

    void add_program_actions()
    {
        auto const add = [this](std::string const& name, void (standby_node::*f)()) {
            cluster_.fault(name, 2, [this, f](random_stream& random) {
                auto& n = any_node(random);
                note("  on ", n.host.name);
                n.host.at_any_step(random, [&n, f] { (n.*f)(); });
            });
        };
        add("close", &standby_node::close_and_reopen);
        add("destroy", &standby_node::reopen);
        add("destroy_state_first", &standby_node::destroy_state_first);
        add("move", &standby_node::move);
        add("reopen_backup", &standby_node::restart_backup);
    }

    // -- promises

    /// A standby applies a command before it reports it, so an acknowledged one shows in its state.
    void check_copies(std::uint64_t place) const
    {
        auto const lacks = [&](node const& n) {
            return !n.must_catch_up && n.length().value_or(place) < place;
        };
        auto const may_lack =
            settings_.primary.wait_for == perdure::standbys::one ? std::ssize(nodes_) - 2 : 0;
        require(std::ranges::count_if(nodes_, lacks) <= may_lack,
                "a command is acknowledged before the standbys have it; at ", place);
    }

    void compare_copies()
    {
        for (auto& n : nodes_) {
            if (has_joined(n) && n.copy()->status().last != 0)
                require(agree(n.state()->state().history, primary_->state()->state().history),
                        "a standby has other commands than its primary; ", n.status());
            if (has_caught_up(n))
                n.must_catch_up = false;
            if (n.copy())
                check_epoch(n, n.copy()->status());
        }
    }

    static void check_epoch(node& n, perdure::standby_status const& status)
    {
        if (status.following && n.primary && n.primary->lead())
            require(!n.newest_epoch.deposes(n.primary->lead()->status().epoch),
                    "a standby follows a primary that it knows to be replaced; ", n.status());
        if (status.epoch.deposes(n.newest_epoch))
            n.newest_epoch = status.epoch;
    }

    void finish_promotion(random_stream& random)
    {
        for (int tries = 0; promotion_is_open_; ++tries) {
            require(tries != 20, "no standby can be promoted after the faults");
            for (auto& n : nodes_) {
                n.primary = primary_;
                n.host.restart();
            }
            cluster_.simulator().run_for(settings_.standby.patience + 3s);
            promote(random);
        }
        for (auto& n : nodes_) {
            follow(n, *primary_);
            n.host.start();
        }
    }

    void must_catch_up()
    {
        auto const leads = [this] {
            return primary_->lead() && primary_->trouble() != errc::deposed;
        };
        for (auto& n : nodes_) {
            if (&n == primary_)
                continue;
            auto const is_done = [&] { return leads() && has_caught_up(n); };
            auto const last = [&] { return n.copy() ? n.copy()->status().last : 0; };
            // Long commands on a narrow network take minutes. A new session waits for the records
            // that are under way for the old one, and then gets them again.
            for (auto before = last(); !cluster_.wait(is_done, 120s) && last() > before;)
                before = last();
            if (is_done())
                continue;
            require(primary_->trouble() != errc::deposed,
                    "the primary is deposed without a promotion; ", primary_->status());
            fail("a standby does not follow after the faults: ", n.trouble(), "; ", n.status(),
                 "; ", primary_->status());
        }
    }

    void must_work(std::string const& what, call const& start)
    {
        error_code ec;
        for (auto const end = now() + 60s; now() < end;) {
            cluster_.wait([this] { return primary_->lead() != nullptr; }, 60s);
            if (ec = result_of(*primary_, start); !ec)
                return;
            cluster_.simulator().run_for(700ms);
        }
        fail(what, " does not work after the faults: ", ec, "; ", primary_->status());
    }

    void check_states()
    {
        for (auto& n : nodes_) {
            cluster_.wait([&] { return &n == primary_ ? n.lead() != nullptr : has_caught_up(n); },
                          60s);
            require(n.state() != nullptr, "a state is closed after the faults; ", n.status());
            model_.observe_current(n.state()->state(), "the last state of " + n.host.name);
            require(!n.must_put_aside || !n.host.files("disk1/aside/").empty(),
                    "a former primary has deleted its commands");
        }
    }

    void check_backup(random_stream& random)
    {
        // The operator gives a directory that went back a new prefix, if the old one is refused.
        if (primary_->store->may_be_ahead &&
            !cluster_.wait([this] { return primary_->backs_up(); }, 2s))
            primary_->store = std::make_shared<backup_store>();
        must_work("the backup", [this](auto const& done) { primary_->confirm_backup(done); });
        restore(random, false);
    }

    /// Standbys that are lost at any moment do not fill the primary's disk.
    void check_log_without_standbys(random_stream& random)
    {
        // Large segments take too long to fill, and each restart waits for the standbys anew.
        auto& all = cluster_.simulator();
        if (storage().log.segment_bytes > 32'768 || storage().log.packing.compression ||
            all.options().disk.write_error != 0 || all.options().disk.sync_error != 0)
            return;
        settings_.takes_backups = false;
        primary_->host.post([this] { primary_->restart_backup(); });
        auto const write = [&](auto const& done) {
            primary_->wait_for(perdure::standbys::none);
            for (int i = 0; i != 30; ++i)
                execute(*primary_, small_command(random), false);
            execute(*primary_, small_command(random), false, done);
        };
        // A copy lasts until the primary hears that the standby has caught up.
        auto const heard =
            primary_->lead() ? primary_->lead()->status() : perdure::primary_status();
        bool may_be_copying = std::ranges::any_of(
            heard.standbys, [&](auto const& standby) { return standby.last < heard.last; });
        for (auto& n : nodes_) { // Each is lost while it catches up.
            if (&n == primary_)
                continue;
            n.host.kill();
            must_work("a command", write);
            auto const snapshots = n.host.paths(".snap");
            n.host.start();
            cluster_.wait([&] { return has_joined(n); }, 5s);
            all.run_for(cluster::span(random, 20ms));
            may_be_copying |=
                !n.copy() || !n.copy()->status().following || n.host.paths(".snap") != snapshots;
            n.host.cut_power();
        }
        if (may_be_copying) // The primary gives a standby a minute to write a copy.
            all.run_for(60s);
        auto const newest = primary_->host.paths(perdure::wal_format::segment_suffix).back();
        for (int round = 0; primary_->host.disk().exists(newest); ++round) {
            require(round != 60, "a primary keeps its log for a lost standby");
            must_work("a command", write);
            primary_->host.post([this] { snapshot(*primary_, 1); });
            all.run_for(2 * settings_.primary.beat);
        }
    }

    std::optional<command> keyed_;
    std::map<command_id, command> unanswered_; ///< Those with a key.
    bool has_clients_ = true;
};

void standby(run const& r)
{
    standby_service(r).run_all();
}

} // namespace

TEST_CASE("search: a primary with standbys and a backup")
{
    search::seed_search("standby", standby)(1200);
}
