// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The rows of a durable state: alone, with a backup, and with a standby.

#include "month/counters.hpp"
#include "support/local_objects.hpp"
#include <perdure/backup.hpp>
#include <perdure/durable.hpp>
#include <perdure/simulation/disk_files.hpp>
#include <perdure/snapshot/object_backend.hpp>
#include <perdure/standby.hpp>

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <variant>

namespace month::states {

/// A text has no version, so the column `deployment` has this command.
struct order {
    std::string text{};
    order() = default;
    order(std::string t) : text(std::move(t)) {}
    operator std::string const&() const { return text; }
    void serialize(auto& archive, unsigned) { archive& text; }
};

template <class State, class Command>
struct release {
    using command = Command;
    using state = perdure::basic_durable<State, Command, world>;
    using standby = perdure::basic_standby<State, Command, world>;
    static perdure::durable_options storage(perdure::durable_options const& o)
    {
        return std::is_same_v<State, counters> ? o : with_way_back<State, Command>(o);
    }
    state* running = nullptr;
    standby* following = nullptr;
};
using plain_release = release<counters, std::string>;
using old_release = release<counters, order>;
using new_release = release<with_field<counters>, with_field<order>>;
using program = std::variant<plain_release, old_release, new_release>;

/// docs/state.md
class alone : public counting_recipe {
public:
    using counting_recipe::counting_recipe;

    template <class F>
    std::invoke_result_t<F, plain_release&> with_program(F f)
    {
        return std::visit(f, program_);
    }

    void start() override
    {
        machines_.add("a", [this](world const& w) {
            is_open_ = false;
            program_ = installed_;
            return with_program([&]<class R>(R& r) -> std::shared_ptr<void> {
                auto made =
                    std::make_shared<typename R::state>(w, R::storage(cell_.storage("state")));
                r.running = made.get();
                made->async_open(when_open([this, w] { opened(w); }));
                return made;
            });
        });
    }
    bool is_ready() override { return is_open_; }
    void call(request r, reply done) override
    {
        if (is_open_)
            with_program(
                [&]<class R>(R& p) { count<typename R::command>(*p.running, r, std::move(done)); });
    }
    void check() override
    {
        with_program([&](auto& r) { compare("the state", r.running->state().values); });
    }
    std::string problems() override
    {
        return with_program([](auto& r) { return describe(r.running->problems()); });
    }
    void restart() override
    {
        complete("closing", [&](completion done) {
            with_program([&](auto& r) { r.running->async_close(std::move(done)); });
        });
        machines_.restart("a");
    }
    void kill() override { machines_.restart("a"); }
    void deploy() override
    {
        for (auto const& next : {program(new_release()), program(old_release())}) {
            installed_ = next;
            restart();
            cell_.await("a restart", [&] { return is_ready(); });
            machines_.run_for(3s); // Callers return after a second.
        }
    }

protected:
    virtual void opened(world const&) { is_open_ = true; }
    perdure::position applied()
    {
        return with_program([](auto& r) { return r.running->applied(); });
    }

    program installed_ = cell_.given.event == routine::deployment ? program(old_release())
                                                                  : program(plain_release());
    program program_;
    bool is_open_ = false;
};

/// docs/backup.md, with an object store. Each evening has a restore.
class with_backup : public alone {
public:
    using alone::alone;

    void start() override
    {
        alone::start();
        machines_.add("spare", [](world const&) {});
    }
    void check() override
    {
        alone::check();
        if (applied() == 0)
            return;
        machines_.run_for(5s); // The backup may lack about the last second.
        auto from = storage();
        error_code ec;
        perdure::restore_backup(from, "restored", {}, applied(), ec,
                                simulation::disk_files(machines_.disk("spare")));
        require(!ec, rule::right_results, "a restore fails: ", ec.message());
        with_program([&]<class R>(R&) { check_restored<typename R::state>(); });
        machines_.kill("spare");
        machines_.wipe("spare");
        machines_.restart("spare");
    }
    void restart() override
    {
        backup_.reset();
        alone::restart();
    }
    void kill() override
    {
        set_away(true); // A killed process cannot release its lock.
        machines_.kill("a");
        backup_.reset();
        set_away(false);
        machines_.restart("a");
    }
    void set_away(bool is_away) override
    {
        store_->fail_at = is_away ? 1 : 0;
        store_->fail_count = std::uint64_t{1} << 60;
    }
    void adjust(usage& used) override
    {
        for (auto const& [name, object] : store_->objects) {
            used.disk += object.bytes.size();
            used.memory -= std::min<std::uint64_t>(used.memory, object.bytes.size());
        }
        store_->removed.clear();
    }

private:
    perdure::object_backend<test::local_client> storage() const
    {
        return perdure::object_backend(test::local_client(store_), {.prefix = "counter/"});
    }
    void opened(world const& w) override
    {
        perdure::backup_options o;
        o.keep_for = cell_.scaled(o.keep_for);
        o.unix_time_ms = [this] { return static_cast<std::uint64_t>(cell_.wall_time() / 1ms); };
        with_program([&](auto& r) {
            backup_ = std::make_unique<perdure::basic_backup<world>>(w, *r.running, storage(), o);
        });
        backup_->async_open([this](error_code ec) {
            require(!ec || store_->fail_at != 0, rule::recovers,
                    "the backup does not open: ", ec.message());
            is_open_ = true;
        });
    }
    template <class State>
    void check_restored()
    {
        State restored(machines_.world_of("spare"), cell_.storage("restored"));
        bool is_open = false;
        restored.async_open(when_open([&] { is_open = true; }));
        cell_.await("the restored state", [&] { return is_open; });
        compare("the restored state", restored.state().values);
    }

    std::shared_ptr<test::object_store> store_ = std::make_shared<test::object_store>();
    std::unique_ptr<perdure::basic_backup<world>> backup_;
};

/// docs/standby.md. The primary depends on its standby.
class with_standby : public alone {
public:
    using alone::alone;

    void start() override
    {
        alone::start();
        machines_.add("b", [this](world const& w) {
            is_following_ = false;
            standby_ = installed_;
            return std::visit([&](auto& r) { return follow(r, w); }, *standby_);
        });
        if (is_away_)
            machines_.kill("b");
    }
    bool is_ready() override { return is_open_ && is_following_; }
    void check() override
    {
        alone::check();
        std::visit(
            [&](auto& r) {
                complete("catching up", [&](completion done) {
                    r.following->async_reach(applied(), std::move(done));
                });
                compare("the standby", (*r.following)->state().values);
            },
            *standby_);
    }
    std::string problems() override
    {
        auto const of_standby = [](auto& r) { return describe((*r.following)->problems()); };
        return alone::problems() +
               (is_following_ && !is_away_ ? std::visit(of_standby, *standby_) : "");
    }
    void restart() override
    {
        complete("closing the standby", [&](completion done) {
            std::visit([&](auto& r) { r.following->async_close(std::move(done)); }, *standby_);
        });
        machines_.restart("b");
        alone::restart();
    }
    void kill() override { machines_.restart(++kills_ % 2 == 0 ? "a" : "b"); }
    void set_away(bool is_away) override
    {
        is_away_ = is_away;
        if (!is_away)
            machines_.restart("b");
        else if (standby_)
            machines_.crash("b");
    }

private:
    template <class Release>
    std::shared_ptr<void> follow(Release& r, world const& w)
    {
        perdure::standby_options o{.directory = "copy", .primary = "10.0.0.1:7001"};
        o.storage = Release::storage(cell_.storage());
        auto made = std::make_shared<typename Release::standby>(w, o);
        r.following = made.get();
        made->async_open(when_open([this] { is_following_ = true; }));
        return made;
    }
    void opened(world const& w) override
    {
        perdure::primary_options const o{.listen = "0.0.0.0:7001"};
        with_program([&](auto& r) {
            primary_ = std::make_unique<perdure::basic_primary<world>>(w, *r.running, o);
        });
        primary_->async_open(when_open([this] { is_open_ = true; }));
    }

    std::unique_ptr<perdure::basic_primary<world>> primary_;
    std::optional<program> standby_;
    bool is_following_ = false, is_away_ = false;
    unsigned kills_ = 0;
};

bool const has_alone = add_row(
    {.name = "durable",
     .make = make<alone>,
     .load = 8,
     .snapshots_min = 6,
     .in_ci = "64_on_one_key one_a_minute small_volume kill deployment month",
     .left_out = {no_group,
                  {"50_Mbit 100_ms_trip outage outage_at_start", "it uses no other machine"}}});

bool const has_backup = add_row(
    {.name = "backup",
     .make = make<with_backup>,
     .day = 5min,
     .minute = 500ms,
     .load = 5,
     .snapshots_min = 6,
     .cached_per_call = 72, // The times of commits, in a vector that doubles up to 1 MiB.
     .noise_per_call = 16,
     .cause = "backup_failed",
     .serves_in_outage = true,
     .in_ci = "kill outage outage_at_start month",
     .left_out = {no_group,
                  {"50_Mbit 100_ms_trip", "the object store is outside the simulated network"}}});

bool const has_standby = add_row({.name = "standby",
                                  .make = make<with_standby>,
                                  .day = 10s,
                                  .hour = 5min,
                                  .minute = 200ms,
                                  .load = 5,
                                  .snapshots_min = 6,
                                  .cause = "standby_away",
                                  .in_ci = "restart kill",
                                  .left_out = {no_group}});

} // namespace month::states
