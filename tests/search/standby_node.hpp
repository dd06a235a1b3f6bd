// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SEARCH_STANDBY_NODE_HPP
#define PERDURE_TESTS_SEARCH_STANDBY_NODE_HPP

#include "search/backup_store.hpp"
#include "search/cluster.hpp"
#include "search/ledger.hpp"
#include "search/run.hpp"
#include <perdure/backup.hpp>
#include <perdure/standby.hpp>

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace search {

/// The program on one machine: a primary with a backup, or a standby. It ends after errors of its disk, and is started again.
class standby_node {
public:
    using state_type = perdure::basic_durable<ledger, command, world>;

    /// The same on all machines.
    struct settings {
        perdure::primary_options primary{};
        perdure::standby_options standby{};
        perdure::backup_options backup{};
        std::vector<perdure::member_address> members{};
        bool standbys_listen = false;
        bool takes_backups = false;
        std::function<void(standby_node&)> on_primary_opened{}, on_leading{};
        std::function<bool(standby_node const&)> may_be_replaced{};
        std::function<void(backup_store const&)> on_confirmed{};
    };

    standby_node(cluster& c, std::string const& name, perdure::member_id its_id, settings const& s)
        : host(c[name]), id(its_id), cluster_(c), settings_(s)
    {
    }

    machine& host;
    perdure::member_id const id;
    /// The program follows this one from its next start on, or leads if that is itself. Null: it does nothing.
    standby_node const* primary = nullptr;
    std::shared_ptr<backup_store> store;
    /// A disk with records of its log is not mounted.
    bool lacks_disk = false;
    /// A primary may know another disk by its id.
    bool has_new_disk = false;

    void install()
    {
        host.install([this](machine&) {
            last_length_.reset();
            reopen();
            watch();
            return std::shared_ptr<void>(nullptr, [this](void*) { end_process(); });
        });
    }

    // -- what it has now

    /// Null unless an opening has completed.
    state_type* state() const { return !is_open_ ? nullptr : copy_ ? &**copy_ : own_.get(); }
    /// Null unless it takes commands.
    perdure::basic_primary<world>* lead() const { return leads_ ? lead_.get() : nullptr; }
    /// Null unless it is an open standby.
    perdure::basic_standby<ledger, command, world>* copy() const
    {
        return is_open_ && !lead_ ? copy_.get() : nullptr;
    }
    bool backs_up() const { return backs_up_; }
    /// The commands in a standby's copy, or in the one that it had when its process ended.
    std::optional<std::uint64_t> length() const
    {
        if (copy() && copy()->status().last != 0)
            return state()->state().length();
        return host.is_up() ? std::nullopt : last_length_;
    }
    std::string status() const
    {
        return text(host.name, ": ",
                    lead_   ? text(lead_->status())
                    : copy_ ? text(copy_->status())
                            : "not open",
                    backup_ ? text("; ", backup_->status()) : "");
    }
    /// Why it neither leads nor follows, as far as it says.
    error_code trouble() const
    {
        return lead_ ? lead_->status().refusal : copy_ ? copy_->status().cause : error_code();
    }

    /// Changes whenever commands begin to wait for no standby, and is 0 while they do not wait.
    std::uint64_t waiting_spell() const { return waits_ ? spell_ : 0; }

    // -- calls, which must run in the process

    void wait_for(perdure::standbys s)
    {
        waits_ = s != perdure::standbys::none;
        spell_ += !waits_;
        if (lead_)
            lead_->wait_for(s);
    }

    /// `done` runs before it takes commands. With `number` 0, perdure chooses the epoch.
    void promote(std::uint64_t number, std::function<void(error_code)> const& done)
    {
        if (!copy())
            return done(errc::closed);
        auto promoted = host.handler<perdure::primary_epoch>(
            "promote", [this, done, of = generation_](error_code ec, perdure::primary_epoch) {
                if (of != generation_ || !is_open_)
                    ec = errc::closed;
                done(ec);
                if (!ec)
                    begin_leading();
            });
        if (number == 0)
            copy_->async_promote(std::move(promoted));
        else
            copy_->async_promote(number, std::move(promoted));
    }

    /// Waits until the backup has all commands that are applied.
    void confirm_backup(std::function<void(error_code)> const& done = [](error_code) {})
    {
        if (!backs_up_ || state()->applied() == 0)
            return done(errc::closed);
        auto const at = state()->applied();
        backup_->async_reach(
            at, host.handler<>("backup", [this, done, at, to = backup_store_,
                                          time = settings_.backup.unix_time_ms(),
                                          history = state()->state().history](error_code ec) {
                if (!ec) {
                    note("  the backup has position ", at);
                    to->last = std::max(to->last, at);
                    to->confirmed = history;
                    to->promises.add_time(time, at);
                    to->promises.add_length(at, history.size());
                    settings_.on_confirmed(*to);
                }
                done(ec);
            }));
    }

    /// Begins or ends the backup, as the settings say now.
    void restart_backup()
    {
        backs_up_ = false;
        backup_.reset();
        auto const of = ++backup_generation_;
        if (!leads_ || !settings_.takes_backups)
            return;
        if (std::exchange(backup_store_, store) != store)
            before_opening_.clear();
        before_opening_.insert(store->objects->objects.begin(), store->objects->objects.end());
        auto options = settings_.backup;
        options.history += store->older_histories;
        backup_ = std::make_unique<perdure::basic_backup<world>>(host.world(), *state(),
                                                                 store->connect(), options);
        backup_->async_open(host.handler<>("open the backup", [this, of](error_code ec) {
            if (of != backup_generation_ || !leads_)
                return;
            if (!ec && backup_store_->has_forked()) // The operator will give it a new prefix.
                ec = errc::wrong_log;
            require(ec != errc::wrong_log || backup_store_->may_be_ahead,
                    "a backup refuses its own directory; ", ec.what());
            before_opening_.clear();
            backs_up_ = !ec;
            if (!ec)
                return confirm_backup();
            host.post_after(500ms, [this, of] {
                if (of == backup_generation_)
                    restart_backup();
            });
        }));
    }

    /// Destroys all objects, and opens new ones.
    void reopen()
    {
        destroy();
        if (primary == this)
            open_as_primary();
        else if (primary)
            open_as_standby();
    }
    /// Destroys the state before the objects that use it.
    void destroy_state_first()
    {
        own_.reset();
        copy_.reset();
        reopen();
    }
    void close_and_reopen()
    {
        auto const backup = backs_up_ ? backup_generation_ : 0;
        auto const applied = backs_up_ ? state()->applied() : 0;
        is_open_ = leads_ = backs_up_ = false;
        auto closed =
            host.handler<>("close", [this, of = ++generation_, backup, applied](error_code) {
                if (of != generation_)
                    return;
                if (backup_ && backup == backup_generation_)
                    check_closed_backup(applied);
                reopen();
            });
        if (copy_)
            copy_->async_close(std::move(closed));
        else if (own_)
            own_->async_close(std::move(closed));
        else
            closed({});
    }
    void move()
    {
        auto const renew = []<class T>(std::unique_ptr<T>& object) {
            if (object)
                object = std::make_unique<T>(std::move(*object));
        };
        renew(own_);
        renew(copy_);
        renew(lead_);
        renew(backup_);
    }

    /// Ends the process if the manual asks for new objects after this error.
    void handle(error_code ec)
    {
        if (ec == errc::log_failed)
            restart_soon();
    }

private:
    static constexpr char const* listen_address = "0.0.0.0:7000";

    /// A close sends the rest, or says why it could not.
    void check_closed_backup([[maybe_unused]] perdure::position applied)
    {
        auto const s = backup_->status();
        require(s.cause || s.last >= applied, "a close leaves the backup behind; ", s);
        backup_store_->last = std::max(backup_store_->last, s.last);
        if (!s.cause)
            reached("backups that a close has completed");
    }

    void destroy()
    {
        ++generation_;
        is_open_ = leads_ = false;
        restart_backup();
        lead_.reset();
        copy_.reset();
        own_.reset();
    }

    /// The simulator runs a file job at once, and takes its later writes back if the process ends. The store must not
    /// stay ahead of the disk, so it gets back what an unfinished opening has removed.
    void end_process()
    {
        last_length_ = length();
        destroy();
        if (backup_store_)
            backup_store_->objects->objects.merge(std::exchange(before_opening_, {}));
    }

    void restart_soon()
    {
        auto& all = cluster_.simulator();
        all.after(200ms, [this, &all, start = all.incarnations(host.name)] {
            if (start == all.incarnations(host.name) && host.is_up())
                host.restart();
        });
    }

    /// Returns whether the opening has succeeded, and the object is still in use.
    bool opened(std::uint64_t of, error_code ec, char const* what, std::string const& report)
    {
        if (of != generation_)
            return false;
        if (lacks_disk) {
            require(ec.failed(), what, " opens without a disk of its log; ", report);
            return false;
        }
        // A primary remembers its successor, and the operator may not have freed a place yet.
        bool const is_refused = (ec == errc::stale_epoch && settings_.may_be_replaced(*this)) ||
                                (ec == errc::duplicate_member && has_new_disk);
        require(!ec || is_passing(ec) || is_refused, what, " does not open: ", ec, "; ", report);
        if (ec)
            restart_soon();
        else
            note("  ", host.name, " has opened ", what, ": ", report);
        return !ec;
    }

    void open_as_primary()
    {
        own_ = std::make_unique<state_type>(host.world(), settings_.standby.storage);
        own_->async_open(host.handler<perdure::durable_report>(
            "open", [this, of = generation_](error_code ec, perdure::durable_report const& report) {
                if (!opened(of, ec, "a state", text(report)))
                    return;
                is_open_ = true;
                settings_.on_primary_opened(*this);
                begin_leading();
            }));
    }

    void begin_leading()
    {
        auto o = settings_.primary;
        o.self = id;
        o.listen = listen_address;
        o.standbys = settings_.members;
        std::erase_if(o.standbys, [this](auto const& member) { return member.id == id; });
        lead_ = std::make_unique<perdure::basic_primary<world>>(host.world(), *state(), o);
        wait_for(o.wait_for);
        lead_->async_open(host.handler<perdure::primary_epoch>(
            "lead", [this, of = generation_](error_code ec, perdure::primary_epoch epoch) {
                if (!opened(of, ec, "a primary", text(epoch)))
                    return;
                leads_ = true;
                restart_backup();
                settings_.on_leading(*this);
            }));
    }

    void open_as_standby()
    {
        auto o = settings_.standby;
        o.directory = o.storage.directory;
        o.self = id;
        o.primary_id = primary->id;
        o.primary = primary->host.address(7000);
        if (settings_.standbys_listen)
            o.network.listen = listen_address;
        copy_ = std::make_unique<perdure::basic_standby<ledger, command, world>>(host.world(), o);
        copy_->async_open(host.handler<perdure::standby_report>(
            "follow",
            [this, of = generation_](error_code ec, perdure::standby_report const& report) {
                if (opened(of, ec, "a standby", text(report)))
                    is_open_ = true;
            }));
    }

    /// The program's health check. A full disk only delays a standby.
    void watch()
    {
        if (backs_up_) {
            backup_store_->last = std::max(backup_store_->last, backup_->status().last);
            backup_store_->promises.add(backup_->status());
        }
        if (auto const ec = copy() ? trouble() : error_code();
            (is_passing(ec) && ec != errc::no_space) ||
            (ec == errc::duplicate_member && has_new_disk))
            restart_soon();
        host.post_after(500ms, [this] { watch(); });
    }

    cluster& cluster_;
    settings const& settings_;
    std::unique_ptr<state_type> own_;
    std::unique_ptr<perdure::basic_standby<ledger, command, world>> copy_;
    std::unique_ptr<perdure::basic_primary<world>> lead_;
    std::unique_ptr<perdure::basic_backup<world>> backup_;
    std::shared_ptr<backup_store> backup_store_;
    std::map<std::string, perdure::memory_objects::entry> before_opening_;
    /// They identify the present objects, so that late handlers of older ones change nothing.
    std::uint64_t generation_ = 0, backup_generation_ = 0;
    std::uint64_t spell_ = 1;
    std::optional<std::uint64_t> last_length_;
    bool is_open_ = false, leads_ = false, backs_up_ = false, waits_ = false;
};

} // namespace search

#endif
