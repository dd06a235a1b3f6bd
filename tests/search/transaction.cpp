// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Transfers between three accounts, which are durable states of one machine or groups of three. In the second case the coordinators
// form a group too, or each has its own log.

#include "search/cluster.hpp"
#include "search/search.hpp"
#include "search/transaction_model.hpp"
#include "search/transaction_options.hpp"
#include <perdure/transaction.hpp>
#include <perdure/transaction/replicated_transactional.hpp>
#include <perdure/transaction/replicated_transactions.hpp>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>

#include <algorithm>
#include <array>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace {

using namespace search;

template <bool InGroup>
class transaction_service {
    using participant =
        std::conditional_t<InGroup,
                           perdure::basic_replicated_transactional<bank_account, booking, world>,
                           perdure::basic_transactional<bank_account, booking, world>>;
    using coordinator = perdure::basic_transactions<world>;
    using group_coordinator = perdure::basic_replicated_transactions<world>;
    using transfer = transfer_model::transfer;
    static constexpr auto accounts = transfer_model::accounts;

    /// The program on one machine.
    struct branch {
        machine& host;
        perdure::member_id id;
        std::array<std::unique_ptr<participant>, accounts> parts{};
        std::shared_ptr<coordinator> money{};
        std::vector<world>
            threads{}; ///< For the files of each account. They last as long as the process.
        std::uint64_t generation = 0; ///< Late handlers of older objects change nothing.
        bool is_open = false;
        std::optional<std::size_t>
            impatient{}; ///< The number of a group whose calls often time out.
    };

public:
    explicit transaction_service(run const& r) : run_(r), cluster_(r, draw_disk(r))
    {
        draw(r, cluster_, options_);
        // The search of a durable state has these.
        options_.storage.log.retention = {};
        options_.storage.log.mode = perdure::recovery_mode::tail;
        options_.directory = "money";
        // Each start of the four logs takes a segment, and the disk is small enough to be filled.
        if (auto& bytes = options_.storage.log.segment_bytes; !InGroup && r.drew("fill_disk"))
            bytes = std::min<std::uint64_t>(bytes, 16'384);
        for (perdure::member_id id = 1; id <= (InGroup ? 3 : 1); ++id) {
            hosts_.push_back(&cluster_[text("m", id)]);
            branches_.push_back({*hosts_.back(), id});
        }
    }

    void run_all()
    {
        add_client_actions();
        add_faults();
        for (auto& b : branches_)
            b.host.install([this, &b](machine&) {
                b.threads.clear();
                while (b.threads.size() != accounts)
                    b.threads.push_back(b.host.world().apart());
                reopen(b);
                return std::shared_ptr<void>(nullptr, [&b](void*) { destroy(b); });
            });
        must_open();
        cluster_.play(InGroup ? 50 : 100, InGroup ? 500ms : 200ms);
        for (auto* const host : hosts_)
            host->faults = {};
        must_settle();
        for (auto const& b : branches_)
            model_.observe({&b.parts[0]->state(), &b.parts[1]->state(), &b.parts[2]->state()});
        cluster_.finish(60s);
    }

private:
    static simulation::disk_options draw_disk(run const& r)
    {
        simulation::disk_options o;
        if (!InGroup) {
            r.draw("disk.write_error", o.write_error, {0.002}, 0.5);
            r.draw("disk.sync_error", o.sync_error, {0.002}, 0.5);
        }
        return o;
    }
    static std::string name_of(std::size_t part)
    {
        return std::string(1, static_cast<char>('a' + part));
    }

    // -- the program

    perdure::replicated_options group(branch const& self, std::string const& directory,
                                      std::size_t number) const
    {
        perdure::replicated_options o{.directory = directory, .self = self.id};
        o.storage.snapshot_every_bytes = options_.storage.snapshot_every_bytes;
        if (run_.has("members_need_snapshots", 2)) { // After every absence.
            o.consensus.bytes_kept = 0;
            o.storage.snapshot_every_bytes = 100;
        }
        if (self.impatient == number)
            o.patience = short_patience_;
        for (auto const& b : branches_)
            o.members.push_back({b.id, b.host.address(7000 + static_cast<int>(number))});
        return o;
    }

    static group_coordinator& member_of(branch const& b)
    {
        return static_cast<group_coordinator&>(*b.money);
    }

    static void destroy(branch& b)
    {
        ++b.generation;
        b.is_open = false;
        b.money.reset();
        b.parts = {};
    }

    void reopen(branch& b)
    {
        destroy(b);
        auto const& w = b.host.world();
        if (shares_log_)
            b.money = std::make_shared<group_coordinator>(w, group(b, "money", accounts), options_);
        else
            b.money = std::make_shared<coordinator>(w, options_);
        auto const waits_for = std::make_shared<std::size_t>(late_part_ ? accounts - 1 : accounts);
        for (std::size_t i = 0; i != accounts; ++i) {
            if constexpr (InGroup) {
                b.parts[i] = std::make_unique<participant>(b.threads[i], group(b, name_of(i), i));
            } else {
                auto storage = options_.storage;
                storage.directory = name_of(i);
                b.parts[i] = std::make_unique<participant>(b.threads[i], storage);
            }
            b.money->add(name_of(i), *b.parts[i]);
            if (i != late_part_)
                open(b, *b.parts[i], [this, &b, waits_for] {
                    if (--*waits_for == 0)
                        open(b, *b.money, [this, &b] { begin_work(b); });
                });
        }
    }

    void begin_work(branch& b)
    {
        b.is_open = true;
        if (remembers_ids() && run_.has("clients_retry", 4))
            for (auto* const t : model_.unanswered())
                if (&coordinator_of(*t, b) == &b)
                    commit(b, *t);
    }
    /// An id that is forgotten may happen again.
    bool remembers_ids() const
    {
        return options_.ids_kept >= perdure::transaction_options().ids_kept;
    }

    void open(branch& b, auto& object, std::function<void()> const& then)
    {
        auto done =
            b.host.template handler<>("open", [this, &b, then, of = b.generation](error_code ec) {
                if (of != b.generation)
                    return;
                require(!ec || needs_restart(ec) || ec == errc::no_space || ec == errc::locked,
                        "an intact store does not open: ", ec, "; ", ec.what());
                ec ? restart_soon(b) : then();
            });
        object.async_open([done](error_code ec, auto const&) { done(ec); });
    }

    static bool needs_restart(error_code ec)
    {
        return ec == errc::log_failed || (ec && ec != perdure::asio::error::operation_aborted &&
                                          ec.category() != perdure::category());
    }
    void restart_soon(branch& b)
    {
        auto& all = cluster_.simulator();
        all.after(200ms, [&b, &all, start = all.incarnations(b.host.name)] {
            if (start == all.incarnations(b.host.name) && b.host.is_up())
                b.host.restart();
        });
    }
    /// After an error of its disk, a coordinator reports `closed` until a new one is opened.
    void handle(branch& b, std::uint64_t of, error_code ec)
    {
        if (of == b.generation && b.is_open && (needs_restart(ec) || ec == errc::closed))
            restart_soon(b);
    }

    void close_and_reopen(branch& b)
    {
        b.is_open = false;
        b.money->async_close(
            b.host.template handler<>("close", [this, &b, of = ++b.generation](error_code) {
                if (of == b.generation)
                    reopen(b);
            }));
    }

    // -- clients

    /// With a `patience`, the client cancels its call after that time.
    void commit(branch& b, transfer& t, std::optional<duration> patience = {})
    {
        if (!b.is_open)
            return;
        std::vector<perdure::transaction_part> parts;
        for (std::size_t i = 0; i != accounts; ++i)
            if (t.cents[i] != 0)
                parts.push_back(b.parts[i]->change(t.id, t.cents[i]));
        note("  ", b.host.name, " commits transfer ", t.id, ": ", t.cents[0], ' ', t.cents[1], ' ',
             t.cents[2]);
        auto& signal = signals_.emplace_back();
        auto const waits = std::make_shared<bool>(true);
        auto done = b.host.template handler<perdure::transaction_result>(
            text("transfer ", t.id),
            [this, &b, &t, waits, call = transfer_model::begin_call(t),
             of = b.generation](error_code ec, perdure::transaction_result const& result) {
                *waits = false;
                require(ec != errc::key_reused, "a true repetition is refused");
                handle(b, of, ec ? ec : result.reason);
                require(result.aborted == (!ec && !result), "a result is wrongly called ", result);
                if (ec)
                    return;
                note("  ", b.host.name, ": transfer ", t.id, " is ", result);
                model_.answered(t, call, result);
            });
        b.money->async_commit(text(t.id), std::move(parts))(
            perdure::asio::bind_cancellation_slot(signal.slot(), std::move(done)));
        if (patience)
            b.host.post_after(*patience, [&signal, waits] {
                if (*waits)
                    signal.emit(perdure::asio::cancellation_type::terminal);
            });
    }

    void settle(branch& b)
    {
        if (!b.is_open)
            return;
        b.money->async_settle(b.host.template handler<perdure::transaction_report>(
            "settle", [this, &b, of = b.generation](error_code ec,
                                                    perdure::transaction_report const& report) {
                handle(b, of, ec);
                for (auto const& silent : report.silent)
                    handle(b, of, silent.reason);
            }));
    }

    branch& any_branch(random_stream& random) { return branches_[random.below(branches_.size())]; }
    /// A coordinator with its own log knows only its own ids.
    branch& coordinator_of(transfer const& t, branch& wanted)
    {
        return shares_log_ ? wanted : branches_[t.id % branches_.size()];
    }
    void give(branch& wanted, transfer& t, std::optional<duration> patience = {})
    {
        auto& b = coordinator_of(t, wanted);
        b.host.post([this, &b, &t, patience] { commit(b, t, patience); });
    }

    void add_client_actions()
    {
        cluster_.work("transfer", 20, [this](random_stream& random) {
            for (auto left = one_of(random, {1, 1, 1, 4}); left != 0; --left) {
                auto& b = any_branch(random);
                give(b, model_.next(random));
            }
        });
        cluster_.fault("cancel", 4, [this](random_stream& random) {
            auto& b = any_branch(random);
            auto& t = model_.next(random);
            give(b, t, cluster::span(random, 100ms));
        });
        cluster_.work("settle", 1, [this](random_stream& random) {
            auto& b = any_branch(random);
            b.host.post([this, &b] { settle(b); });
        });
        if (!remembers_ids())
            return;
        cluster_.work("repeat", 6, [this](random_stream& random) {
            auto& b = any_branch(random);
            if (auto* const t = model_.recent(random))
                give(b, *t);
        });
        cluster_.fault("give_to_all", 8, [this](random_stream& random) {
            auto& t = model_.next(random);
            for (std::size_t i = 0; i != 3; ++i)
                give(branches_[i % branches_.size()], t);
        });
    }

    // -- faults

    void add_faults()
    {
        cluster_.process_faults(hosts_);
        cluster_.fault("restart", 3, hosts_, [](machine& m, random_stream&) { m.restart(); });
        auto const in_program = [this](std::string const& name,
                                       std::function<void(branch&)> const& f) {
            cluster_.fault(name, 2, [this, f](random_stream& random) {
                auto& b = any_branch(random);
                note("  on ", b.host.name);
                b.host.at_any_step(random, [f, &b] { f(b); });
            });
        };
        in_program("close", [this](branch& b) { close_and_reopen(b); });
        in_program("destroy", [this](branch& b) { reopen(b); });
        in_program("move", [this](branch& b) {
            b.money = shares_log_ ? std::make_shared<group_coordinator>(std::move(member_of(b)))
                                  : std::make_shared<coordinator>(std::move(*b.money));
        });
        if constexpr (InGroup)
            add_group_faults();
        else
            add_disk_faults(branches_.front());
    }

    void add_group_faults()
    {
        cluster_.network_faults(hosts_);
        // The patience is about the time of a command, so some calls time out and yet take effect.
        auto const& o = cluster_.simulator().options();
        short_patience_ =
            2 * (o.disk.sync_min + o.disk.sync_tail + o.network.delay_min + o.network.delay_tail);
        if (run_.drew("impatient", 3))
            cluster_.work("impatient", 2, [this](random_stream& random) {
                auto& b = any_branch(random);
                b.impatient = random.chance(0.6) ? accounts : random.below(accounts);
                note("  on ", b.host.name, ", in group ", *b.impatient);
                b.host.restart();
                cluster_.mend_later(random, 1h, b.host.name + " is patient again", [&b] {
                    if (std::exchange(b.impatient, std::nullopt))
                        b.host.restart();
                });
            });
        cluster_.fault("hand_over", 3, [this](random_stream& random) {
            auto& b = any_branch(random);
            auto const part = random.below(accounts + (shares_log_ ? 1 : 0));
            b.host.post([&b, part, to = any_branch(random).id] {
                if (!b.is_open)
                    return;
                perdure::group_member& member =
                    part == accounts ? static_cast<perdure::group_member&>(member_of(b))
                                     : *b.parts[part];
                member.async_hand_over(to, b.host.template handler<>("hand over"));
            });
        });
    }

    void add_disk_faults(branch& b)
    {
        cluster_.shortages(hosts_);
        cluster_.fault("disk_fails", 2, [this, &b](random_stream& random) {
            b.host.faults.read_only = one_of<std::string>(random, {"a", "b", "c", "money"});
            note("  for ", b.host.faults.read_only);
            cluster_.mend_later(random, 5s, "the disk works again",
                                [&b] { b.host.faults.read_only.clear(); });
        });
        cluster_.fault("participant_is_late", 3, [this, &b](random_stream& random) {
            if (late_part_)
                return;
            late_part_ = random.below(accounts);
            note("  a restart without ", name_of(*late_part_));
            b.host.restart();
            cluster_.mend_later(random, 10s, "a restart with all participants", [this, &b] {
                late_part_.reset();
                b.host.restart();
            });
        });
        cluster_.fault("unmount", 2, [this, &b](random_stream& random) {
            auto const volume = name_of(random.below(accounts)) + '/';
            note("  one start without ", volume);
            b.host.cut_power();
            auto const hidden = b.host.files(volume);
            b.host.replace_files(volume, {});
            b.host.start();
            cluster_.simulator().run_for(300ms);
            give(b, model_.next(random));
            cluster_.simulator().run_for(200ms);
            b.host.cut_power();
            b.host.replace_files(volume, hidden);
            b.host.start();
        });
    }

    // -- promises

    bool all_open() const { return std::ranges::all_of(branches_, &branch::is_open); }
    void must_open()
    {
        require(cluster_.wait([this] { return all_open(); }, 60s),
                "it does not open without faults");
    }

    /// The first thing that is not over yet, or null.
    char const* unsettled(transfer const& last) const
    {
        if (!last.committed)
            return "no transfer is committed";
        for (auto const& b : branches_) {
            if (!b.is_open || !b.host.pending().empty())
                return "an operation does not complete";
            for (std::size_t i = 0; i != accounts; ++i) {
                auto const& made = b.parts[i]->state().transfers;
                if (!b.parts[i]->in_doubt().empty())
                    return "a change stays in doubt";
                if (made != branches_.front().parts[i]->state().transfers ||
                    std::ranges::count(made, last.id) == 0)
                    return "an account lags";
            }
            if (!b.money->untold().empty())
                return "a commit stays untold";
        }
        return nullptr;
    }

    /// Coordinators settle by themselves. Only a failed disk needs the program, which restarts.
    void must_settle()
    {
        transfer* last = nullptr;
        auto& b = branches_.front();
        for (auto const end = cluster_.simulator().now() + 30s + 4 * options_.silence_max;;) {
            must_open();
            if (!last || !last->committed)
                give(b, *(last = &model_.add({1, 1, 1})));
            for (auto& each : branches_)
                if (!InGroup)
                    each.host.post([this, &each] { settle(each); });
            for (int i = 0; i != 20; ++i) {
                cluster_.simulator().run_for(100ms);
                if (!unsettled(*last))
                    return;
            }
            require(cluster_.simulator().now() < end, unsettled(*last), " after the faults; ",
                    b.host.pending());
        }
    }

    run const& run_;
    bool const shares_log_ = InGroup && !run_.has("separate_logs");
    duration short_patience_{};
    perdure::transaction_options options_;
    transfer_model model_{!shares_log_};
    std::deque<perdure::asio::cancellation_signal> signals_;
    std::deque<branch> branches_;
    cluster cluster_;
    std::vector<machine*> hosts_;
    std::optional<std::size_t> late_part_; ///< The program starts without opening it.
};

void transaction(run const& r)
{
    if (r.has("group", 1.5))
        transaction_service<true>(r).run_all();
    else
        transaction_service<false>(r).run_all();
}

} // namespace

TEST_CASE("search: transactions")
{
    search::seed_search("transaction", transaction)(1000);
}
