// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The rows of a durable state: alone, with a backup, and with a standby.

#include "month/counters.hpp"
#include "support/local_objects.hpp"
#include <perdure/durable.hpp>
#include <perdure/simulation/disk_files.hpp>
#include <perdure/snapshot/object_backend.hpp>
#include <perdure/standby.hpp>

#include <algorithm>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>

namespace month::states {

using state = perdure::basic_durable<counters, std::string, world>;

/// docs/state.md
class alone : public counting_recipe {
public:
    using counting_recipe::counting_recipe;

    void start() override
    {
        machines_.add("a", [this](world const& w) {
            is_open_ = false;
            auto made = std::make_shared<state>(w, cell_.storage("state"));
            state_ = made.get();
            made->async_open(when_open([this, w] { opened(w); }));
            return made;
        });
    }
    bool is_ready() override { return is_open_; }
    void call(request r, reply done) override
    {
        if (is_open_)
            count(*state_, r, std::move(done));
    }
    void check() override { compare("the state", state_->state().values); }
    std::string problems() override { return describe(state_->problems()); }
    void restart() override
    {
        close();
        machines_.restart("a");
    }
    void kill() override { machines_.restart("a"); }

protected:
    virtual void opened(world const&) { is_open_ = true; }
    void close()
    {
        complete("closing", [&](completion done) { state_->async_close(std::move(done)); });
    }

    state* state_ = nullptr;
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
        if (state_->applied() == 0)
            return;
        machines_.run_for(5s); // The backup may lack about the last second.
        auto from = storage();
        error_code ec;
        perdure::restore_backup(from, "restored", {}, state_->applied(), ec,
                                simulation::disk_files(machines_.disk("spare")));
        require(!ec, rule::right_results, "a restore fails: ", ec.message());
        check_restored();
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
        backup_ = std::make_unique<perdure::basic_backup<world>>(w, *state_, storage(), o);
        backup_->async_open([this](error_code ec) {
            require(!ec || store_->fail_at != 0, rule::recovers,
                    "the backup does not open: ", ec.message());
            is_open_ = true;
        });
    }
    void check_restored()
    {
        state restored(machines_.world_of("spare"), cell_.storage("restored"));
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
            perdure::standby_options o{.directory = "copy", .primary = "10.0.0.1:7001"};
            o.storage = cell_.storage();
            auto made = std::make_shared<standby>(w, o);
            standby_ = made.get();
            made->async_open(when_open([this] { is_following_ = true; }));
            return made;
        });
        if (is_away_)
            machines_.kill("b");
    }
    bool is_ready() override { return is_open_ && is_following_; }
    void check() override
    {
        alone::check();
        complete("catching up", [&](completion done) {
            standby_->async_reach(state_->applied(), std::move(done));
        });
        compare("the standby", (*standby_)->state().values);
    }
    std::string problems() override
    {
        return alone::problems() +
               (is_following_ && !is_away_ ? describe((*standby_)->problems()) : "");
    }
    void restart() override
    {
        complete("closing the standby",
                 [&](completion done) { standby_->async_close(std::move(done)); });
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
    using standby = perdure::basic_standby<counters, std::string, world>;

    void opened(world const& w) override
    {
        perdure::primary_options const o{.listen = "0.0.0.0:7001"};
        primary_ = std::make_unique<perdure::basic_primary<world>>(w, *state_, o);
        primary_->async_open(when_open([this] { is_open_ = true; }));
    }

    std::unique_ptr<perdure::basic_primary<world>> primary_;
    standby* standby_ = nullptr;
    bool is_following_ = false, is_away_ = false;
    unsigned kills_ = 0;
};

constexpr omission no_rollback{
    "deployment", "an older program refuses newer commands, so only a restart can be rolled back"};

bool const has_alone = add_row(
    {.name = "durable",
     .make = make<alone>,
     .load = 8,
     .snapshots_min = 6,
     .in_ci = "64_on_one_key one_a_minute small_volume kill month",
     .left_out = {no_rollback,
                  no_group,
                  {"50_Mbit 100_ms_trip outage outage_at_start", "it uses no other machine"}}});

bool const has_backup = add_row(
    {.name = "backup",
     .make = make<with_backup>,
     .day = 5min,
     .minute = 500ms,
     .load = 5,
     .snapshots_min = 6,
     .cached_per_call = 72, // The times of commits, in a vector that doubles up to 1 MiB.
     .cause = "backup_failed",
     .serves_in_outage = true,
     .in_ci = "kill outage outage_at_start month",
     .left_out = {no_rollback,
                  no_group,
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
                                  .left_out = {no_rollback, no_group}});

} // namespace month::states
