// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SEARCH_STANDBY_OPERATOR_HPP
#define PERDURE_TESTS_SEARCH_STANDBY_OPERATOR_HPP

#include "search/backup_store.hpp"
#include "search/cluster.hpp"
#include "search/run.hpp"
#include "search/standby_model.hpp"
#include "search/standby_node.hpp"
#include "search/standby_options.hpp"

#include <algorithm>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace search {

/// Two or three machines, and an operator who promotes, replaces disks and restores as docs/standby.md says.
class standby_operator {
public:
    standby_operator(standby_operator const&) = delete;
    standby_operator& operator=(standby_operator const&) = delete;

protected:
    struct node : standby_node {
        using standby_node::standby_node;
        bool must_catch_up =
            true; ///< Its disk may lack commands, or have those of an older history.
        bool must_put_aside = false; ///< It has acknowledged commands that the primary lacks.
        perdure::primary_epoch newest_epoch{}; ///< Of those that its disk has known.
    };
    using call = std::function<void(std::function<void(error_code)>)>;

    explicit standby_operator(run const& r)
        : run_(r), model_(r), cluster_(r, draw_disk()), spare_(r, cluster_, storage())
    {
        draw(r, cluster_, settings_.primary);
        draw(r, cluster_, settings_.standby);
        draw(r, cluster_, settings_.backup);
        books::snapshots_by_replay = r.has("snapshots_by_replay", 2);
        // The search of a durable state has these.
        storage().log.retention = {};
        storage().log.mode = perdure::recovery_mode::tail;
        storage().sessions = {};

        if (is_large_) {
            ledger::ballast_bytes = 5 << 20;
            storage().snapshot_every_bytes = 0;
        }

        storage().directory = "disk1";
        settings_.takes_backups = has_backups_;
        settings_.standbys_listen = r.has("standbys_listen");
        settings_.on_primary_opened = [this](standby_node& n) {
            if (&n == primary_)
                model_.observe_current(n.state()->state(), "the opened primary");
        };
        settings_.may_be_replaced = [this](standby_node const& n) {
            return &n != primary_ || promotion_is_open_;
        };
        auto const primary_dials = r.has("primary_dials", 3);
        for (char const name : std::string(r.has("three_machines", 2) ? "abc" : "ab")) {
            auto const id = static_cast<perdure::member_id>(nodes_.size() + 1);
            auto& n = nodes_.emplace_back(cluster_, std::string(1, name), id, settings_);
            hosts_.push_back(&n.host);
            settings_.members.push_back({id, primary_dials ? n.host.address(7000) : ""});
            n.primary = primary_ = &nodes_.front();
        }
        primary_->must_catch_up = false;
        primary_->store = std::make_shared<backup_store>();
    }
    ~standby_operator() = default;

    perdure::durable_options& storage() { return settings_.standby.storage; }
    duration now() { return cluster_.simulator().now(); }
    node& any_node(random_stream& random) { return nodes_[random.below(nodes_.size())]; }

    /// Runs an operation in a process, and waits for its result or the end of the process.
    error_code result_of(node& n, call const& start)
    {
        auto& all = cluster_.simulator();
        auto const result = std::make_shared<std::optional<error_code>>();
        n.host.post([start, result] { start([result](error_code ec) { *result = ec; }); });
        cluster_.wait(
            [&, first = all.incarnations(n.host.name)] {
                return *result || !n.host.is_up() || first != all.incarnations(n.host.name);
            },
            60s);
        return result->value_or(errc::timed_out);
    }

    /// Whether a standby has joined the history of the present primary.
    bool has_joined(node const& n) const
    {
        return n.copy() && primary_->lead() &&
               n.copy()->status().epoch == primary_->lead()->status().epoch;
    }
    bool has_caught_up(node const& n) const
    {
        return has_joined(n) && n.copy()->status().following &&
               n.copy()->status().last >= primary_->lead()->status().last;
    }

    void add_operator_actions()
    {
        cluster_.process_faults(hosts_);
        cluster_.shortages(hosts_);
        cluster_.network_faults(hosts_);
        cluster_.fault("restart", 2, hosts_, [](machine& m, random_stream&) { m.restart(); });
        frequent_fault("disk_fails", 1, [this](random_stream& random) {
            auto& m = any_node(random).host;
            note("  on ", m.name);
            m.faults.read_only = "disk1/log";
            cluster_.mend_later(random, 10s, m.name + " can write again",
                                [&m] { m.faults.read_only.clear(); });
        });

        if (has_scarce_space_)
            cluster_.work("scarce_space", 2, [this](random_stream& random) {
                take_space(any_node(random).host, random, 60s);
            });
        frequent_fault("promote", 4, [this](random_stream& random) { promote(random); });
        // The primary works alone while the operator has a standby switched off.
        frequent_fault("maintenance", 2, [this](random_stream& random) {
            auto& n = any_node(random);
            if (&n == primary_)
                return;
            note("  on ", n.host.name);
            n.host.kill();
            primary_->host.post([p = primary_] { p->wait_for(perdure::standbys::none); });
            cluster_.mend_later(random, 10min, n.host.name + " starts", [this, &n, p = primary_] {
                n.host.start();
                p->host.post([this, p] { p->wait_for(settings_.primary.wait_for); });
            });
        });
        // A standby gets a wrong address, which is mostly that of a replaced primary.
        frequent_fault("mislead", 2, [this](random_stream& random) {
            auto& n = any_node(random);
            auto const replaced = std::ranges::find_if(
                nodes_, [this](node const& one) { return &one != primary_ && one.lead(); });
            auto& other = replaced != nodes_.end() ? *replaced : any_node(random);
            if (&n == primary_ || &n == &other || n.must_catch_up)
                return;
            follow(n, other);
            tell_later(n, random);
        });
        free_places();
        frequent_fault("second_standby", 2, [this](random_stream& random) { intrude(random); });
        add_disk_actions();
        if (has_backups_)
            add_backup_actions();
    }

    /// A second process with a standby's id tries for its place, while that standby restarts.
    void intrude(random_stream& random)
    {
        auto& n = any_node(random);
        if (&n == primary_ || n.has_new_disk || !has_caught_up(n))
            return;
        auto o = settings_.standby;
        o.directory = "second";
        o.self = n.id;
        o.primary_id = primary_->id;
        o.primary = primary_->host.address(7000);
        auto& second = cluster_[text("second", ++intruders_)];
        auto const is_over = std::make_shared<bool>();
        second.install([o, is_over](machine& on) -> std::shared_ptr<void> {
            if (*is_over) // The end of the faults starts all machines.
                return nullptr;
            auto made =
                std::make_shared<perdure::basic_standby<ledger, command, world>>(on.world(), o);
            made->async_open([](error_code ec, perdure::standby_report const&) {
                require(ec.failed(), "a second standby takes the place of the first");
                if (ec == errc::duplicate_member)
                    reached("second standbys that were turned away");
            });
            return made;
        });
        n.host.kill();
        cluster_.simulator().run_for(cluster::span(random, 5s));
        *is_over = true;
        second.kill();
        n.host.start();
    }

    /// Others share the disk, so single writes find no space.
    void take_space(machine& m, random_stream& random, duration longest)
    {
        note("  space is scarce on ", m.name);
        m.faults.lacks_space = [own = random_stream(random()),
                                share = one_of(random, {0.05, 0.5})]() mutable {
            return own.chance(share);
        };
        cluster_.mend_later(random, longest, m.name + " has space again",
                            [&m] { m.faults.lacks_space = nullptr; });
    }

    /// Each attempt leaves a standby promoted, or promotion_is_open_.
    void promote(random_stream& random)
    {
        auto const needs_best = settings_.primary.wait_for == perdure::standbys::one;
        std::vector<node*> ready;
        for (auto& n : nodes_)
            if (n.must_catch_up)
                return;
            else if (n.copy() && n.copy()->status().last != 0)
                ready.push_back(&n);
        if (ready.empty() || (needs_best && ready.size() + 1 != nodes_.size()))
            return;
        auto& old = *primary_;
        auto& next = needs_best ? **std::ranges::max_element(ready, {}, completeness)
                                : *ready[random.below(ready.size())];
        auto const stops_old = random.chance(0.3) || (needs_best && ready.size() > 1);
        note("  ", next.status(), stops_old ? "; the primary is stopped" : "");
        if (stops_old) {
            old.primary = nullptr;
            old.host.kill();
        }
        if (run_.has("promotion_interrupted") && random.chance(0.3))
            cluster_.simulator().after(cluster::span(random, 50ms),
                                       [&next] { next.host.restart(); });
        auto const number = next.copy()->status().epoch.number == highest_epoch_ &&
                                    !next.host.disk().exists("disk1/turned-away")
                                ? 0
                                : highest_epoch_ + 1;
        ++highest_epoch_;
        promotion_is_open_ = true;
        result_of(next, [this, &next, number](auto const& done) {
            next.promote(number, [this, &next, done](error_code ec) {
                if (!ec)
                    promoted(next);
                done(ec);
            });
        });
        if (promotion_is_open_)
            next.host.restart();
        else if (stops_old && run_.has("disk_lost_with_primary", 2))
            replace_disk(old, {});
        if (stops_old) {
            old.primary = primary_;
            cluster_.mend_later(random, 5s, old.host.name + " starts",
                                [&old] { old.host.restart(); });
        }
        for (auto& n : nodes_)
            tell_later(n, random);
    }

    static void follow(node& n, node const& primary)
    {
        if (std::exchange(n.primary, &primary) == &primary)
            return;
        note("  ", n.host.name, " is told to follow ", primary.host.name);
        if (n.host.is_up())
            n.host.restart();
    }

    /// The manual's step for a standby that the primary turns away after a change of disks.
    void free_places()
    {
        for (auto const& n : nodes_)
            if (auto const file = text("disk1/standby-", n.id);
                n.has_new_disk && n.host.disk().exists("disk1/turned-away") &&
                primary_->host.disk().exists(file)) {
                note("  the operator deletes ", file);
                reached("standbys that were replaced");
                primary_->host.remove(file);
            }
        if (has_operator_)
            cluster_.simulator().after(1s, [this] { free_places(); });
    }

    /// Restores the backup on the spare machine.
    std::optional<books> restore(random_stream& random, bool to_point)
    {
        auto const store = primary_->store;
        auto state = spare_.restore(*store, random, to_point);
        if (state)
            model_.compare(*state, "a restored state", !store->may_be_ahead);
        return state;
    }

    run const& run_;
    bool const has_backups_ = run_.has("backups", 4);
    /// It takes much processor time, and more with backups or with a narrow network.
    bool const is_large_ = !has_backups_ && !run_.drew("fill_disk") &&
                           !run_.drew("network.stream_window") && run_.has("large_state", 0.7);
    bool const has_scarce_space_ = run_.has("scarce_space", is_large_ ? 10 : 1);
    standby_model model_;
    standby_node::settings settings_;
    std::deque<node> nodes_;
    cluster cluster_;
    restore_machine spare_;
    std::vector<machine*> hosts_;
    node* primary_ = nullptr;
    std::map<command_id, std::uint64_t> sent_ms_; ///< When a client first sent each command.
    /// A promotion has failed. It may have deposed the primary, so it must be repeated.
    bool promotion_is_open_ = false;
    bool has_operator_ = true;

private:
    struct image {
        node* of;
        file_set files;
        std::uint64_t history, length;
    };

    simulation::disk_options draw_disk() const
    {
        auto const& r = run_;
        simulation::disk_options o;
        r.draw("disk.write_tail", o.write_tail, {3ms}, is_large_ ? 50 : 0.5);
        r.draw("disk.write_error", o.write_error, {0.002}, 0.5);
        r.draw("disk.sync_error", o.sync_error, {0.002}, 0.5);
        return o;
    }
    static std::pair<std::uint64_t, perdure::position> completeness(node const* n)
    {
        auto const status = n->copy()->status();
        return {status.last_epoch.number, status.last};
    }

    /// As cluster::fault, with `odds` times the odds that a seed has it.
    void frequent_fault(std::string const& name, double odds, cluster::action action)
    {
        if (run_.drew(name, odds))
            cluster_.work(name, 3, std::move(action));
    }

    void promoted(node& n)
    {
        reached("promotions");
        for (auto& other : nodes_)
            other.must_put_aside = false;
        primary_->must_put_aside = model_.promoted(n.state()->state());
        n.store = next_store();
        n.primary = primary_ = &n;
        promotion_is_open_ = false;
    }

    void tell_later(node& n, random_stream& random)
    {
        if (n.primary == primary_)
            return;
        auto const longest = run_.has("slow_operator", 3) ? 600s : 10s;
        cluster_.mend_later(random, longest, "the operator looks at " + n.host.name, [this, &n] {
            if (n.primary)
                follow(n, *primary_);
        });
    }

    /// Leaves the machine switched off.
    void replace_disk(node& n, file_set const& files)
    {
        note("  ", n.host.name, " gets a disk with ", files.size(), " files");
        n.host.cut_power();
        cluster_.simulator().wipe(n.host.name);
        n.host.replace_files("", files);
        n.newest_epoch = {};
        // An image of a primary has the standbys' disks of its time.
        for (auto& other : nodes_)
            other.has_new_disk |= &other == &n || (&n == primary_ && !files.empty());
        n.primary = primary_;
        n.must_catch_up = &n != primary_;
        n.must_put_aside = false;
    }
    void take_primary_back(file_set const& files, std::uint64_t kept)
    {
        replace_disk(*primary_, files);
        model_.went_back(kept);
        for (auto& n : nodes_) {
            follow(n, *primary_);
            n.must_catch_up = &n != primary_;
            n.must_put_aside = false;
        }
    }

    /// Starts a machine on an empty mount point. The operator then mounts the disk.
    void start_without(node& n, std::string const& disk, random_stream& random)
    {
        note("  ", disk, " on ", n.host.name);
        n.host.cut_power();
        if (n.host.disk().exists("disk1/manifest")) {
            auto const hidden = n.host.files(disk);
            n.host.replace_files(disk, {});
            n.lacks_disk = true;
            n.host.start();
            cluster_.simulator().run_for(cluster::span(random, 10s));
            n.host.cut_power();
            for (auto const& [path, bytes] : n.host.files(disk))
                require(bytes.empty(), "a program writes to an empty mount point; ", path);
            n.lacks_disk = false;
            n.host.replace_files(disk, hidden);
        }
        n.host.start();
    }

    /// No disk is lost during an open promotion, because a standby needs a primary to catch up.
    void add_disk_actions()
    {
        cluster_.fault("wipe", 2, [this](random_stream& random) {
            auto& n = any_node(random);
            if (&n == primary_ || promotion_is_open_)
                return;
            replace_disk(n, {});
            cluster_.start_later(n.host, random);
        });
        frequent_fault("image", 2, [this](random_stream& random) {
            if (!image_ || image_->history != model_.number()) {
                auto& n = any_node(random);
                if (&n == primary_ && !n.host.disk().exists("disk1/manifest"))
                    return; // It would come back with another log.
                note("  of ", n.host.name);
                image_ = {&n, n.host.files("disk"), model_.number(), model_.length()};
                return;
            }
            if (promotion_is_open_)
                return;
            auto const back = *std::exchange(image_, std::nullopt);
            if (back.of == primary_) {
                take_primary_back(back.files, back.length);
                primary_->store->may_be_ahead = true;
            } else {
                replace_disk(*back.of, back.files);
            }
            back.of->host.start();
        });
        frequent_fault("unmount", 2, [this](random_stream& random) {
            auto& n = any_node(random);
            start_without(n, "disk1/log/", random);
        });
        cluster_.fault("rot_log", 1, [this](random_stream& random) {
            auto& n = any_node(random);
            if (&n == primary_ || n.must_catch_up || n.primary != primary_ || promotion_is_open_)
                return;
            n.host.cut_power();
            if (auto const all = n.host.paths(perdure::wal_format::segment_suffix); !all.empty())
                n.host.rot(all[random.below(all.size())], random);
            n.must_catch_up = true;
            n.must_put_aside = false;
            n.host.start();
        });
        // A state survives the loss of one snapshot.
        cluster_.fault("rot_snapshot", 1, [this, rotten = false](random_stream& random) mutable {
            auto all = primary_->host.paths(".snap");
            std::erase_if(all, [](auto const& path) { return path.find("/aside/") != path.npos; });
            if (all.size() > storage().snapshots.generations - 1 && !std::exchange(rotten, true))
                primary_->host.rot(all.back(), random);
        });
    }

    std::shared_ptr<backup_store> next_store() const
    {
        return keeps_prefix_ ? primary_->store->continued() : std::make_shared<backup_store>();
    }

    void add_backup_actions()
    {
        settings_.on_confirmed =
            [this, random = run_.random_for("confirmations"), rots = run_.has("rot_backup", 2),
             fails = run_.has("store_fails_in_restore")](backup_store const& store) mutable {
                for (int trial = 0; trial != 3 && (rots || fails); ++trial) {
                    auto faulty = store.copy();
                    if (rots)
                        faulty.rot(random);
                    if (fails)
                        faulty.fail_soon(random);
                    spare_.restore_despite_faults(faulty);
                }
            };
        cluster_.work("confirm_backup", 3, [this](random_stream&) {
            primary_->host.post([n = primary_] { n->confirm_backup(); });
        });
        cluster_.work("try_restore", 1,
                      [this](random_stream& random) { restore(random, random.chance(0.5)); });
        cluster_.work("restore_promised", 1, [this](random_stream& random) {
            auto const store = primary_->store;
            auto const open = [&](file_set const& files) {
                auto state = spare_.open_restored(files);
                require(agree(state.history, store->confirmed),
                        "a restored state has another history");
                model_.compare(state, "a promised state", !store->may_be_ahead);
                return state;
            };
            store->promises.check(
                cluster_, store->objects, settings_.backup,
                {.packing = storage().log.packing, .history = store->promised_history()}, random,
                open, sent_ms_);
        });
        cluster_.fault("restore_primary", 1, [this](random_stream& random) {
            auto const state =
                promotion_is_open_ ? std::nullopt : restore(random, random.chance(0.5));
            if (!state)
                return;
            take_primary_back(spare_.files, 0);
            model_.observe(*state, "the restored primary");
            primary_->store = next_store();
            primary_->host.start();
        });
        cluster_.fault("store_fails", 3, [this](random_stream& random) {
            primary_->store->fail_soon(random);
            cluster_.mend_later(random, 10s, "the store works again",
                                [faults = primary_->store->faults] { faults->fail_at = 0; });
        });
        frequent_fault("backup_off", 3, [this](random_stream& random) {
            auto const turn = [this](bool on) {
                if (std::exchange(settings_.takes_backups, on) != on)
                    primary_->host.post([n = primary_] { n->restart_backup(); });
            };
            turn(false);
            cluster_.mend_later(random, 10min, "the backup is on again", [turn] { turn(true); });
        });
    }

    bool const keeps_prefix_ = has_backups_ && run_.has("same_prefix", 3);
    std::uint64_t highest_epoch_ = 1;
    int intruders_ = 0;
    std::optional<image> image_;
};

} // namespace search

#endif
