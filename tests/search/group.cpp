// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A ledger in a replicated group, with a client, a second ledger and a foreign group. Faults come first, and then planned maintenance.

#include "search/backup_promises.hpp"
#include "search/group_operator.hpp"
#include "search/group_programs.hpp"
#include "search/group_workload.hpp"
#include "search/heap.hpp"
#include "search/search.hpp"
#include <perdure/backup/restore_backup.hpp>
#include <perdure/simulation/disk_files.hpp>

#include <algorithm>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <vector>

namespace {

using namespace search;

class group_service final : group_operator {
public:
    explicit group_service(run const& r)
        : group_operator(r),
          workload_(r, cluster_, options_.storage.sessions),
          beside_workload_(r, cluster_, options_.storage.sessions),
          checks_version_(r.has("apply_version"))
    {
        workload_.has_one_history = [this] {
            check_own_group();
            return !is_set_back_;
        };
        beside_workload_.has_one_history = [this] { return !is_set_back_; };
        books::snapshots_by_replay = r.has("snapshots_by_replay", 2);
        if (!r.drew("upgrade", 0.7))
            draw_second_ledger();
        if (r.has("upgrade", 0.7))
            for (auto const* const m : group())
                old_.insert(m->id);
        else if (r.has("client", 2)) // The manual says to upgrade clients last.
            add_client();
        if (drew_change("move_member") && r.has("second_group", 2))
            for (auto const* const m : group())
                neighbours_[m->id] = 8000;
        r.draw("short_keys_for", options_.storage.sessions.keys_for, {200ms, 1s}, 2);
        if (neighbours_.empty() && r.has("group_backup", 1.5)) {
            stored_ = std::make_shared<perdure::memory_objects>();
            draw(r, cluster_, backup_options_);
            cluster_.work("restore_promised", 2,
                          [this](random_stream& random) { restore_promised(random); });
        }
    }

    void run_all()
    {
        add_actions();
        allow_set_back();
        play(60, client_host_ ? std::vector{client_host_} : std::vector<machine*>());
        if (is_set_back_)
            check_agreement();
        else
            maintain();
        cluster_.finish(60s);
    }

private:
    using target = group_workload::target;
    using use_function = std::function<void(target const&, random_stream&)>;
    enum class lasting_fault : std::uint8_t { down, full, stalled, cut_off };
    static constexpr duration stall_time = 40s;
    static constexpr command_id foreign_command = 1'000'000;

    // -- programs

    void draw_second_ledger()
    {
        auto const changes = {"add_member", "remove_member", "move_member", "take_back"};
        has_second_state_ = run_.has("second_state");
        // Nobody changes the sibling's members.
        has_sibling_ =
            !has_second_state_ && !grows_ &&
            std::ranges::none_of(changes, [this](auto const* name) { return drew_change(name); }) &&
            run_.has("sibling_group", shares_log_ ? 20 : 2);
        if (has_sibling_) {
            options_.group = "ledgers";
            options_.connections = std::make_shared<perdure::shared_connections>();
        }
    }

    std::unique_ptr<member_object> make(member& m, perdure::replicated_options const& o) override
    {
        auto made = make_ledger(m, o);
        if (has_second_state_)
            made->add_state("beside");
        if (has_sibling_) {
            sibling_options_[m.id] = o;
            open_sibling(m, *made);
        }
        return made;
    }
    /// Replaces the member of the group that shares the first one's connections, and perhaps its log.
    void open_sibling(member& m, ledger_member& first)
    {
        auto o = sibling_options_.at(m.id);
        o.directory = o.group = "sibling";
        if (shares_log_)
            o.directory = "disk3"; // It shares the fate of its log.
        o.joins = 0;
        auto const failed = [this, &m, of = ++siblings_[m.id]](error_code ec) {
            if (shares_log_ && is_set_back_)
                return;
            if (shares_log_ && m.is_damaged && !is_passing(ec))
                return cluster_.simulator().after(0s, [&m] { start_empty(m); });
            require(is_passing(ec), "a sibling group stops: ", ec);
            m.host.post_after(200ms, [this, &m, of] {
                if (has_sibling_ && of == siblings_[m.id])
                    open_sibling(m, ledger_of(m));
            });
        };
        o.storage.on_event = [failed](perdure::durable_event const& e) {
            if (e.kind == perdure::durable_event_kind::stopped)
                failed(e.cause);
        };
        first.beside.reset();
        first.beside =
            std::make_unique<ledger_member_of<old_ledger, old_command>>(m.host.world(), o);
        first.beside->open([failed](error_code ec, perdure::replicated_report const&) {
            if (ec)
                failed(ec);
        });
    }
    std::vector<perdure::replicated_status> groups_on(member const& m) override
    {
        if (shares_log_ && has_sibling_)
            return {m.status(), ledger_of(m).beside->group().status()};
        return {m.status()};
    }
    std::unique_ptr<ledger_member> make_ledger(member& m, perdure::replicated_options const& o)
    {
        if (m.may_stop)
            return std::make_unique<ledger_member_of<new_ledger<true>>>(m.host.world(), o);
        if (!m.role && old_members() == 0) // The group writes new forms by now.
            old_.erase(m.id);
        if (old_.contains(m.id))
            return std::make_unique<ledger_member_of<old_ledger, old_command>>(m.host.world(), o);
        return std::make_unique<ledger_member_of<new_ledger<false>>>(m.host.world(), o);
    }
    static ledger_member& ledger_of(member const& m)
    {
        return static_cast<ledger_member&>(*m.object);
    }

    void opened(member& m) override
    {
        if (stored_)
            ledger_of(m).back_up(
                m.host.world(), [s = stored_] { return perdure::memory_backend(s); },
                backup_options_);
    }

    void add_client()
    {
        client_host_ = &cluster_["client"];
        options_.storage.sessions.clients =
            10'000; // The drawn limits of keys may be too low for its tombstones.
        perdure::replicated_client_options o{.group = options_.group};
        draw(run_, cluster_, o);
        client_host_->install([this, o](machine& host) {
            auto own = o;
            own.members = client_list_ = addresses();
            own.identity = joins_;
            client_has_identity_ = joins_ != 0;
            if (options_.connections)
                own.connections = std::make_shared<perdure::shared_connections>();
            auto made = std::make_shared<ledger_client>(host.world(), own);
            client_ = made.get();
            client_was_answered_ = made->was_answered;
            return made;
        });
    }

    /// The second group runs on the same machines, with the same ids. Nobody gives it the first group's commands.
    std::shared_ptr<void> run_beside(member& m) override
    {
        if (!neighbours_.contains(m.id))
            return nullptr;
        perdure::replicated_options o{
            .directory = "second", .self = m.id, .group = options_.group.empty() ? "" : "second"};
        for (auto const& [id, port] : neighbours_)
            o.members.push_back({id, members_[id - 1].host.address(port)});
        auto made = std::make_shared<ledger_member_of<new_ledger<true>>>(m.host.world(), o);
        made->open(
            [this, id = m.id, &own = *made](error_code ec, perdure::replicated_report const&) {
                if (!ec)
                    own.execute({}, search::write{foreign_command},
                                [this, id](error_code failed, std::uint64_t) {
                                    if (!failed)
                                        joined_neighbours_.insert(id);
                                });
            });
        return made;
    }
    /// Addresses get reused: a member that moves takes that of its neighbour, which moves too or is gone.
    int next_port(member& m, random_stream& random) override
    {
        auto const neighbour = neighbours_.find(m.id);
        if (neighbour == neighbours_.end() || neighbour->second != 8000)
            return m.port + 1;
        if (options_.group.empty() && !give_identity())
            return m.port + 1;
        note("  it takes the address of a member of the second group");
        if (random.chance(0.5))
            neighbours_.erase(neighbour);
        else
            neighbour->second = m.port;
        return 8000;
    }

    /// The manual demands this before groups without names reuse an address. Processes that have
    /// found their group need not restart. @returns false if it is too early.
    bool give_identity()
    {
        auto const has_joined = [this](auto const& n) {
            return joined_neighbours_.contains(n.first);
        };
        if (identity_ == 0 || !std::ranges::all_of(neighbours_, has_joined))
            return false;
        send(report::used, "address_of_unnamed_group");
        if (std::exchange(joins_, identity_) == 0)
            for (auto& m : members_)
                if (m.object && m.status().identity == 0)
                    m.host.restart();
        if (client_host_ && client_host_->is_up() && !client_has_identity_ &&
            !*client_was_answered_)
            client_host_->restart();
        return true;
    }

    // -- actions

    void use(member& m, random_stream& random, use_function const& f)
    {
        when_open(m, [this, &m, f, own = random_stream(random())]() mutable {
            if (old_.empty() || m.status().leader != 0) // As the manual demands during an upgrade.
                f({m.host, ledger_of(m)}, own);
        });
    }
    void use_client(random_stream& random, use_function const& f)
    {
        client_host_->post([this, f, own = random_stream(random())]() mutable {
            f({*client_host_, *client_, true}, own);
        });
    }
    void use_any(random_stream& random, use_function const& f)
    {
        if (is_set_back_)
            return; // Further results could differ by chance, and so excuse different histories.
        if (client_host_ && random.chance(0.4))
            use_client(random, f);
        else
            use(any_member(random), random, f);
    }

    void write_on(member& m, random_stream& random) override
    {
        if (!run_.drew("execute_with_key") || !old_.empty() || random.chance(0.3))
            return workload_.execute({m.host, ledger_of(m)}, random);
        send(report::used, "execute_with_key");
        workload_.execute_with_key({m.host, ledger_of(m)}, random);
    }
    void read_on(member& m) override { workload_.query({m.host, ledger_of(m)}); }

    void add_actions()
    {
        cluster_.work("execute", 12, [this](random_stream& random) {
            use_any(random, [this](target const& to, random_stream& own) {
                for (auto n = one_of(own, {1, 1, 1, 2, 8}); n != 0; --n)
                    workload_.execute(to, own);
            });
        });
        cluster_.work("query", 5, [this](random_stream& random) {
            auto const query = [this](target const& to, random_stream&) { workload_.query(to); };
            for (auto* const m : group())
                use(*m, random, query);
            if (client_host_)
                use_client(random, query);
        });
        // On shared connections, the next action then meets groups that have fallen silent.
        if (options_.connections)
            cluster_.work("rest", 8, [this](random_stream&) {
                cluster_.simulator().run_for(4 * options_.consensus.election_timeout);
            });
        cluster_.fault("stale_read", 8, [this](random_stream&) {
            for (auto* const m : group())
                when_open(*m, [this, m] {
                    workload_.check_age(m->status(), ledger_of(*m).state(), m->host.name);
                });
        });
        cluster_.fault("execute_numbered", 8, [this](random_stream& random) {
            use_any(random, [this](target const& to, random_stream& own) {
                workload_.execute_numbered(to, own);
            });
        });
        cluster_.fault("execute_with_key", 10, [this](random_stream& random) {
            use_any(random, [this](target const& to, random_stream& own) {
                workload_.execute_with_key(to, own);
            });
        });
        if (has_second_state_ || has_sibling_)
            cluster_.work("use_second_ledger", 8, [this](random_stream& random) {
                use(any_member(random), random, [this](target const& first, random_stream& own) {
                    target const to{first.host, *static_cast<ledger_member&>(first.ledger).beside};
                    for (auto n = one_of(own, {1, 1, 8}); n != 0; --n)
                        beside_workload_.execute(to, own);
                    beside_workload_.query(to);
                });
            });
        if (has_sibling_)
            cluster_.work("destroy_sibling", 2, [this](random_stream& random) {
                auto& m = any_member(random);
                when_open(m, [this, &m] { open_sibling(m, ledger_of(m)); });
            });
        cluster_.fault("change_options", 2, [this](random_stream& random) {
            auto& m = any_member(random);
            m.options.storage.sessions.results = one_of(random, {0U, 1U, 8U});
            m.options.storage.snapshot_every_bytes = one_of(random, {0U, 2'000U});
            m.options.consensus.message_bytes = one_of(random, {100U, 100'000U});
            m.options.consensus.command_bytes_max = one_of(random, {4'000U, 1U << 20});
            // Member 1 stays, and keeps the higher limits.
            if (m.id != 1 && !drew_change("remove_member") && !run_.drew("take_back")) {
                m.options.storage.sessions.clients = m.options.storage.sessions.keys = 1;
                m.options.storage.sessions.keys_for = 1ms;
                if (m.id == 2 && options_.storage.sessions.keys > 10) // Its clock jumps ahead.
                    m.options.storage.wall_clock = [this] {
                        return cluster_.unix_time() + std::chrono::nanoseconds(1000h).count();
                    };
            }
            m.host.restart();
        });
        if (!old_.empty())
            cluster_.work("change_program", 2, [this](random_stream& random) {
                auto& m = any_member(random);
                if (is_changing() && old_members() == 1)
                    return; // A member that is being added may have the old program.
                if (old_.erase(m.id) == 0 && may_go_back())
                    old_.insert(m.id);
                note(old_.contains(m.id) ? "  to the old one" : "  to the new one");
                m.host.restart();
                prepare_return();
            });
    }
    /// The removal of the last old member ends an upgrade, so that one returns with the new program.
    void prepare_return() override
    {
        if (auto* const m = returning(); m && old_members() == 1 && old_.erase(m->id) != 0) {
            note("  ", m->host.name, " gets the new program");
            m->host.restart();
        }
    }
    std::ptrdiff_t old_members()
    {
        return std::ranges::count_if(group(), [this](member* m) { return old_.contains(m->id); });
    }
    bool may_go_back()
    {
        std::erase_if(old_, [this](auto id) { return !members_[id - 1].role; });
        return !old_.empty() && !is_changing();
    }

    // -- maintenance

    void maintain()
    {
        auto const is_known = [this](auto const& listed) {
            return members_[listed.id - 1].role && members_[listed.id - 1].address() == listed;
        };
        recover();
        if (client_host_ && std::ranges::none_of(client_list_, is_known))
            client_host_->restart(); // It may have had no chance to learn of the changes.
        check_service();
        if (std::exchange(has_sibling_, false)) // The maintenance is not for it.
            for (auto* const m : group())
                when_open(*m, [m] { ledger_of(*m).beside.reset(); });
        procedure("go_back_empty", &group_service::go_back_empty);
        if (!old_.empty()) {
            for (auto* const m : group())
                if (old_.contains(m->id))
                    roll(*m, [&] { old_.erase(m->id); });
            recover();
            check_service();
        }
        if (stored_)
            procedure("lose_all", &group_service::lose_all, 8);
        procedure("lasting_faults", &group_service::outlast_faults, 0.5);
        procedure("fail_over", &group_service::fail_over, 0.7);
        procedure("replace_under_load", &group_service::replace_under_load);
        procedure("renew_disks", &group_service::renew_disks, grows_ ? 3 : 0.25);
        procedure("move_all", &group_service::move_all);
        procedure("move_at_once", &group_service::move_together);
        procedure("renew_machines", &group_service::renew, 0.7);
        procedure("outsider", &group_service::run_outsider, 1);
        procedure("wrong_program", &group_service::deploy_wrong_program);
        procedure("shrink", &group_service::shrink_to_one, 0.5);
    }
    void procedure(std::string const& name, void (group_service::*carry_out)(),
                   double weight = 0.25)
    {
        if (!run_.has(name, weight))
            return;
        random_ = run_.random_for(name);
        (this->*carry_out)();
        recover();
        check_service();
    }

    /// One step of a rolling upgrade, as docs/upgrading.md describes it.
    void roll(member& m, std::function<void()> const& while_down)
    {
        call(m.host, "close", [&m](done_function const& done) { close(m, [done] { done({}); }); });
        m.host.kill();
        auto const timeout = options_.consensus.election_timeout;
        pass(restarts_quickly_ ? timeout / 2 : 2 * timeout);
        while_down();
        m.host.start();
        auto const& other = group().front() == &m ? *group().back() : *group().front();
        auto const is_back = [&](auto const& seen) {
            return seen.id == m.id && seen.role == m.role && seen.reachable && seen.lag == 0;
        };
        if (!poll([&] { return m.is_open && std::ranges::any_of(other.status().members, is_back); },
                  recovery_time()))
            fail("a rolling upgrade does not continue;", statuses());
    }
    /// The manual's way back for members whose snapshots the old program cannot read.
    void go_back_empty()
    {
        if (spare_disks() == 0)
            return;
        for (auto* const m : group())
            if (m != group().front())
                roll(*m, [&] {
                    wipe(*m);
                    if (may_go_back())
                        old_.insert(m->id);
                });
    }

    void restore_promised(random_stream& random)
    {
        for (auto* const m : group())
            if (m->is_open && m->object && ledger_of(*m).backup) {
                promises_.add(ledger_of(*m).backup->status());
                if (!m->may_stop)
                    promises_.add_length(m->status().applied, ledger_of(*m).state().history.size());
            }
        if (!is_set_back_)
            promises_.check(cluster_, stored_, backup_options_,
                            {.packing = options_.storage.log.packing}, random,
                            [this](file_set const& files) { return open_restored(files); });
    }
    /// Founds a group of one from a restore, on a new machine.
    books open_restored(file_set const& files)
    {
        auto& host = cluster_[text("spare", ++restores_)];
        perdure::replicated_options o{
            .directory = "disk1", .self = 1, .members = {{1, host.address(7000)}}};
        o.storage = options_.storage;
        auto const state = std::make_shared<std::optional<books>>();
        host.install([this, o, state, files](machine& on) -> std::shared_ptr<void> {
            if (*state) // The end of the faults starts all machines.
                return nullptr;
            on.replace_files("", files);
            auto made = std::make_shared<ledger_member_of<new_ledger<false>>>(on.world(), o);
            if (has_second_state_)
                made->add_state("beside");
            made->open([state, &opened = *made](error_code ec, perdure::replicated_report const&) {
                require(!ec, "a restored member does not open: ", ec, "; ", ec.what());
                *state = opened.state();
            });
            return made;
        });
        require(cluster_.wait([&] { return state->has_value(); }, 60s),
                "an operation never completes: opening a restored member");
        host.kill();
        auto found = state->value_or(books());
        workload_.observe(found, "a promised state");
        return found;
    }

    /// All disks are lost just after the backup has caught up, so the model must stay right. As in docs/ctl.md.
    void lose_all()
    {
        restore_promised(random_);
        restart_client(); // It repeats its commands for longer than the members' patience.
        pass(options_.patience);
        perdure::position applied = 0;
        for (auto const* const m : group())
            applied = std::max(applied, m->status().applied);
        auto const is_safe = [&](member* m) {
            return ledger_of(*m).backup->status().last >= applied;
        };
        auto const all = group();
        for (auto* const m : all)
            when_open(*m, [m, applied] {
                ledger_of(*m).backup->async_reach(applied, [](error_code) {});
            });
        if (!poll([&] { return std::ranges::any_of(all, is_safe); }, 60s))
            fail("a group's backup does not catch up;", statuses());
        auto const lost = std::make_shared<perdure::memory_objects>(*stored_);
        lost->locked = false;
        stored_ = std::make_shared<perdure::memory_objects>(*lost);
        ++backup_options_.history;
        promises_ = {};
        for (auto* const m : all) {
            wipe(*m);
            m->role = member_role::voter;
            m->options.members = addresses();
        }
        joins_ = 0;
        perdure::memory_backend from(lost);
        simulation::disk scratch; // A wiped disk keeps its directories.
        error_code ec;
        auto const done = perdure::restore_backup(from, options_.directory,
                                                  {.packing = options_.storage.log.packing},
                                                  random_(), ec, simulation::disk_files(scratch));
        require(!ec && done.records.last >= applied, "a group's backup is not restored: ", ec);
        for (auto const& path : scratch.paths())
            all.front()->host.disk().put(path, scratch.contents(path));
        reached("restored groups");
        for (auto* const m : all)
            m->host.start();
        restart_client();
    }

    /// Members fail one after the other. Each fault begins before the last one ends, and then lasts
    /// until the others have shown that they can do without that member.
    void outlast_faults()
    {
        if (spare_disks() == 0)
            return;
        member const* faulty = nullptr;
        std::function<void()> mend = [] {};
        for (int round = 0; round != 3; ++round) {
            auto& next = leader_or_any(random_);
            if (&next == faulty)
                continue;
            faulty = &next;
            auto const mend_last = std::exchange(mend, disable(next));
            work(random_);
            pass(cluster::span(random_, 2s));
            mend_last();
            check_progress_without(next);
        }
        mend();
    }
    /// Begins a fault. The result ends it.
    std::function<void()> disable(member& m)
    {
        auto& host = m.host;
        fault_ = static_cast<lasting_fault>(random_.below(4));
        fault_began_ = now();
        switch (fault_) {
        case lasting_fault::down:
            note(now(), ' ', host.name, " is down");
            host.cut_power();
            return [&host] { host.start(); };
        case lasting_fault::full:
            note(now(), ' ', host.name, " has a full disk");
            host.faults.lacks_space = [] { return true; };
            return [&host] { host.faults.lacks_space = nullptr; };
        case lasting_fault::stalled:
            note(now(), ' ', host.name, " has a stalled disk");
            host.stall_disk(stall_time);
            return [&host] {
                host.cut_power();
                host.start();
            };
        default:
            note(now(), ' ', host.name, " is cut off");
            set_links(host, &simulation::cluster::block);
            return [this, &host] { set_links(host, &simulation::cluster::unblock); };
        }
    }
    /// Only its outgoing links, so that the end of one such fault does not end the next.
    void set_links(machine const& from,
                   void (simulation::cluster::*set)(std::string_view, std::string_view))
    {
        for (auto const* const to : group())
            if (&to->host != &from)
                (cluster_.simulator().*set)(from.name, to->host.name);
    }

    /// The leader is cut off while its callers continue, and the others take over. The operator
    /// brings it back with lower limits, and later restarts it once more.
    void fail_over()
    {
        if (spare_disks() == 0)
            return;
        auto& lost = leader_or_any(random_);
        auto& other = group().front() == &lost ? *group().back() : *group().front();
        cluster_.simulator().isolate(lost.host.name);
        use(lost, random_, [this](target const& to, random_stream& own) {
            for (int i = 0; i != 16; ++i)
                workload_.execute(to, own);
        });
        pass(options_.consensus.election_timeout / 2);
        lost.host.kill();
        cluster_.simulator().heal();
        for (auto n = one_of(random_, {2, 4}); n != 0; --n)
            must_work(other.host, "a command without the leader", [&](auto const& done) {
                workload_.execute_small({other.host, ledger_of(other)}, random_, done);
            });
        lost.options.consensus.message_bytes = 100;
        lost.options.consensus.bytes_kept = one_of(random_, {0U, 2'000U});
        lost.options.storage.snapshot_every_bytes = 0; // The restart replays all of this.
        lost.host.start();
        recover();
        lost.host.restart();
    }

    /// A member gets a new disk, which may be slower than the others. Commands never pause.
    void replace_under_load()
    {
        if (spare_disks() == 0)
            return;
        auto const& disk = cluster_.simulator().options().disk;
        auto const syncs = static_cast<int>(
            20ms / (disk.sync_min + disk.sync_tail)); // Slow disks keep the load small.
        auto& replaced = any_member(random_);
        // A member takes about bytes_waiting_max for each write. If that is little, and snapshots
        // hold up most writes, a slower disk cannot carry the load at all.
        auto const interval = options_.storage.snapshot_every_bytes;
        // That limit also slows the catch-up, so the rest of the log arrives as accepts. Two in
        // flight give each write only one. If they are small, that is less than the load too.
        auto const may_lag = options_.consensus.messages_under_way <= 2;
        auto const has_small_messages = std::ranges::any_of(
            group(), [](member const* m) { return m->options.consensus.message_bytes <= 1'000; });
        auto const is_cramped =
            options_.consensus.bytes_waiting_max <= 10'000 &&
            ((interval != 0 && interval <= 20'000) || (may_lag && has_small_messages));
        for (auto* const m : group())
            m->host.faults.sync_repeats =
                m == &replaced ? (syncs + 1) * one_of(random_, {1, is_cramped ? 1 : 3}) : syncs;
        wipe(replaced);
        replaced.host.start();
        auto& busy = group().front() == &replaced ? *group().back() : *group().front();
        is_loaded_ = true;
        for (int i = 0; i != 2; ++i)
            keep_busy(busy);
        // A slow disk with few messages in flight takes less than the load, so it may fall behind.
        // Its vote then comes later, because the entry that gives it waits behind the others.
        // A narrow link slows the catch-up too.
        auto const is_narrow = run_.drew("network.stream_window");
        for (int tries = may_lag || has_small_messages || is_narrow ? 4 : 1;
             !settle(4s + 12 * options_.consensus.election_timeout);) {
            if (may_lag && last_trouble() == lagging)
                break;
            if (--tries == 0)
                fail("the group does not recover under load: ", last_trouble(), ';', statuses());
        }
        is_loaded_ = false;
        for (auto* const m : group())
            m->host.faults.sync_repeats = 0;
    }
    void keep_busy(member& m)
    {
        use(m, random_, [this, &m](target const& to, random_stream& own) {
            workload_.execute_small(to, own, [this, &m](error_code) {
                if (is_loaded_)
                    m.host.post_after(cluster::span(random_, 20ms), [this, &m] { keep_busy(m); });
            });
        });
    }

    void move_all()
    {
        if (group().size() < 2)
            return; // Nobody could tell a client the new address.
        for (auto* const m : group()) {
            move_member(*m, random_);
            recover();
            check_service();
        }
    }

    /// After each of these, the client starts with a new list of members.
    void move_together()
    {
        move_at_once(random_);
        restart_client();
    }
    void renew()
    {
        renew_machines(random_);
        restart_client();
    }
    void run_outsider()
    {
        keep_out(random_);
        restart_client();
    }
    void shrink_to_one()
    {
        shrink(random_);
        restart_client();
    }
    void restart_client()
    {
        if (client_host_)
            client_host_->restart();
    }

    /// Members get a wrong program by mistake, one at a time. Each must refuse calls, until the
    /// operator restarts it with the right program, or sets it up anew.
    void deploy_wrong_program()
    {
        for (auto times = 1 + random_.below(3); times != 0 && spare_disks() != 0; --times) {
            auto& m = any_member(random_);
            workload_.allows_foreign_results = m.may_stop = true;
            m.host.restart();
            poll([&] { return m.is_open; }, 15s);
            auto const is_noticed = [&] {
                work_small();
                return reports(m, perdure::problem_kind::outvoted);
            };
            if (!poll(is_noticed, recovery_time()))
                fail("a wrong program is not noticed;", statuses());
            if (random_.chance(0.5))
                wipe(m);
            m.may_stop = false;
            m.host.restart();
            auto const is_cured = [&] {
                work_small();
                return m.is_open && !reports(m, perdure::problem_kind::outvoted);
            };
            if (!poll(is_cured, 2 * recovery_time()))
                fail("an outvoted member does not get the majority's state;", statuses());
            reached("outvoted members that serve again");
            recover();
        }
    }
    void work_small()
    {
        use(any_member(random_), random_, [this](target const& to, random_stream& own) {
            workload_.execute_small(to, own, [](error_code) {});
        });
    }

    // -- promises

    void settled() override
    {
        if (!checks_version_ || may_go_back() || workload_.version == 2)
            return;
        // No status shows that the entry with the new version is still on its way.
        pass(options_.consensus.election_timeout);
        workload_.version = 2;
    }
    static bool reports_difference(member const& m)
    {
        return reports(m, perdure::problem_kind::outvoted) ||
               std::ranges::any_of(m.status().members,
                                   [](auto const& seen) { return seen.differs != 0; });
    }
    static bool reports(member const& m, perdure::problem_kind kind)
    {
        return std::ranges::count(m.status().problems, kind, &perdure::health_problem::kind) != 0;
    }
    void check_own_group() const
    {
        for (auto const& m : members_)
            if (m.object && !ledger_of(m).state().history.empty())
                require(ledger_of(m).state().history.front() != foreign_command,
                        "a member has joined another group");
    }
    void check() override
    {
        check_own_group();
        if (is_set_back_ || workload_.allows_foreign_results)
            return;
        for (auto const& m : members_)
            if (m.is_open && reports_difference(m))
                fail("members with equal programs report a difference;", statuses());
    }

    /// Each member and the client take commands and queries, and the states equal the model.
    void check_service()
    {
        auto const exercise = [this](machine& host, std::string const& whose,
                                     std::function<target()> const& to) {
            must_work(host, whose + " command",
                      [&](auto const& done) { workload_.execute_small(to(), random_, done); });
            must_work(host, whose + " query",
                      [&](auto const& done) { workload_.query(to(), done); });
        };
        for (auto* const m : group()) {
            workload_.observe(ledger_of(*m).state(), m->host.name);
            exercise(m->host, "a member's", [m] { return target{m->host, ledger_of(*m)}; });
        }
        workload_.observe(ledger_of(*group().back()).state(), "the last member");
        for (auto* const m : has_second_state_ || has_sibling_ ? group() : std::vector<member*>()) {
            auto const second = [m] { return target{m->host, *ledger_of(*m).beside}; };
            must_work(m->host, "a second ledger's command", [&](auto const& done) {
                beside_workload_.execute_small(second(), random_, done);
            });
            beside_workload_.observe(ledger_of(*m).beside->state(),
                                     m->host.name + "'s second ledger");
        }
        if (client_host_)
            exercise(*client_host_, "a client's", [this] {
                return target{*client_host_, *client_, true};
            });
    }

    /// The others commit, the faulty member collects no entries, and the statuses say so.
    void check_progress_without(member& faulty)
    {
        auto healthy = group();
        std::erase(healthy, &faulty);
        auto const commits = [this](member* m) {
            return m->is_open && !call(m->host, "a command", [this, m](auto const& done) {
                       if (m->is_open)
                           workload_.execute_small({m->host, ledger_of(*m)}, random_, done);
                       else
                           done(errc::closed);
                   });
        };
        if (!poll([&] { return std::ranges::all_of(healthy, commits); }, recovery_time()))
            fail("a healthy majority does not commit;", statuses());

        auto const is_level = [&] {
            auto const before = seen_by(faulty, faulty).length;
            auto const has_grown = commits(healthy.front());
            pass(3 * options_.consensus.election_timeout);
            return has_grown && seen_by(faulty, faulty).length == before;
        };
        if (!poll(is_level, recovery_time()))
            fail("a member that cannot store collects entries;", statuses());

        pass(3 * options_.consensus.election_timeout); // A status judges by a moment ago.
        auto const is_voter = [](member const* m) { return m->role == member_role::voter; };
        auto const needs_all = std::ranges::count_if(healthy, is_voter) ==
                               std::ranges::count_if(group(), is_voter) / 2 + 1;
        for (auto const* const m : group()) {
            if (m->is_open)
                workload_.check_age(m->status(), ledger_of(*m).state(), m->host.name);
            if (seen_by(*m, faulty).caught_up)
                fail("a faulty member counts as caught up; on ", m->host.name, statuses());
            for (auto const* const other : healthy)
                if (needs_all && is_voter(other) && seen_by(*m, *other).can_stop)
                    fail("a member that the group needs can stop; on ", m->host.name, statuses());
        }
        when_open(faulty, [this, &faulty] {
            workload_.execute_small({faulty.host, ledger_of(faulty)}, random_, [](error_code) {});
            read_on(faulty);
        });
        for (auto const* const m : group())
            if (!poll([&] { return !m->is_open || has_true_problems(*m, faulty); }, 3s))
                fail("a list of problems is not true to the facts; on ", m->host.name, statuses());
        check_level_memory(faulty);
        reached("lasting faults");
    }
    /// Calls wait at the faulty member, and no new ones come. All machines share one heap, so it
    /// shows any queue that collects heartbeats or repetitions.
    void check_level_memory(member const& faulty)
    {
        // The client repeats a command whose key finds no room, and the log stores each refusal.
        if (options_.storage.sessions.keys <= 10)
            restart_client();
        // Attempts to connect take memory for seconds.
        auto const dials =
            !faulty.is_open || fault_ == lasting_fault::cut_off || !neighbours_.empty();
        std::size_t allowed = dials ? 128'000 : 10'000;
        pass(1ms); // The last calls are made.
        for (int rises = 0; heap_bytes() != 0; allowed *= 2) {
            // A vector that has grown since the fault began doubles within this time.
            auto const end = now() + (now() - fault_began_);
            if (end + 2s > fault_began_ + stall_time)
                return;
            auto last = resting_heap(), lowest = last;
            while (now() < end) {
                last = resting_heap();
                lowest = std::min(lowest, last);
            }
            // A connection keeps the buffer of a long message until its next heartbeat.
            while (last > lowest + allowed && now() < end + 1400ms)
                last = std::max(lowest, std::min(last, resting_heap()));
            auto rise = last - lowest;
            note("  the heap has risen by ", rise);
            // A timer can begin a snapshot of each state, which holds a chunk while the disk stalls.
            constexpr std::size_t chunk = perdure::detail::snapshot_format::chunk_size;
            if (fault_ == lasting_fault::stalled)
                rise -= std::min(rise, std::min<std::size_t>((rise + allowed) / chunk, 2) * chunk);
            if (rise <= allowed)
                return reached("level memory");
            require(++rises != 2, "memory grows while a fault lasts;", statuses());
        }
    }
    /// The lowest of a few samples, which leaves out the messages in flight.
    std::size_t resting_heap()
    {
        auto lowest = heap_bytes();
        for (int i = 0; i != 8; ++i) {
            pass(37ms);
            lowest = std::min(lowest, heap_bytes());
        }
        return lowest;
    }
    /// The faulty member names its fault. The others name a silent member, and blame nobody else.
    bool has_true_problems(member const& m, member const& faulty) const
    {
        using kind = perdure::problem_kind;
        auto all = m.status().problems;
        auto const take = [&all](kind k, perdure::member_id of = 0) {
            return std::erase_if(all,
                                 [&](auto const& p) { return p.kind == k && p.member == of; }) != 0;
        };
        if (&m == &faulty)
            return take(fault_ == lasting_fault::full      ? kind::disk_full
                        : fault_ == lasting_fault::stalled ? kind::disk_stalled
                                                           : kind::no_leader);
        take(kind::snapshot_failed); // It outlasts an earlier fault, until the next snapshot.
        take(kind::backup_failed);   // The faulty member may still hold the lock of the storage.
        take(kind::unsafe_founder);  // The group may have outgrown the list of its last start.
        if (options_.storage.sessions.keys <= 10)
            std::erase_if(all, [](auto const& p) { return p.kind == kind::keys_run_out; });
        std::erase_if(all, [](auto const& p) { return p.kind == kind::backup_shortened; });
        auto const is_silent = !faulty.is_open || fault_ == lasting_fault::cut_off;
        return take(kind::member_unreachable, faulty.id) == is_silent && all.empty();
    }
    /// The default if `by` is not open.
    static perdure::member_status seen_by(member const& by, member const& of)
    {
        auto const all = by.is_open ? by.status().members : std::vector<perdure::member_status>();
        auto const at = std::ranges::find(all, of.id, &perdure::member_status::id);
        return at == all.end() ? perdure::member_status() : *at;
    }

    /// Commands may be lost with a disk that was set back. But members must not answer as if different histories agreed.
    void check_agreement()
    {
        pass(4s);
        std::vector<command_id> first;
        for (auto* const m : group()) {
            if (!m->is_open || call(m->host, "query", [&](auto const& done) {
                    workload_.query({m->host, ledger_of(*m)}, done);
                }))
                continue;
            if (reports_difference(*m))
                return;
            auto const& history = ledger_of(*m).state().history;
            auto const [left, right] = std::ranges::mismatch(first, history);
            require(left == first.end() || right == history.end(),
                    "members with different histories answer queries;", statuses());
            first = history;
        }
    }

    group_workload workload_, beside_workload_;
    bool has_second_state_ = false, has_sibling_ = false;
    std::map<perdure::member_id, perdure::replicated_options> sibling_options_;
    std::map<perdure::member_id, std::uint64_t> siblings_; ///< How many each machine has made.
    bool const checks_version_;
    bool const restarts_quickly_ = run_.has("quick_restarts", 3); ///< In a rolling upgrade.
    std::set<perdure::member_id> joined_neighbours_; ///< They have the second group on their disks.
    random_stream random_{0};                        ///< Of the maintenance.
    std::set<perdure::member_id> old_;               ///< The members that have the old program.
    std::map<perdure::member_id, int> neighbours_;   ///< The ports of the second group's members.
    machine* client_host_ = nullptr;
    ledger_client* client_ = nullptr; ///< While its process runs.
    std::shared_ptr<bool> client_was_answered_ = std::make_shared<bool>();
    bool client_has_identity_ = false; ///< In the options of its process.
    std::vector<perdure::member_address> client_list_;
    bool is_loaded_ = false;
    lasting_fault fault_{}; ///< The last one that disable() has begun.
    duration fault_began_{};
    std::shared_ptr<perdure::memory_objects> stored_; ///< The continuous backup, if there is one.
    perdure::backup_options backup_options_;
    backup_promises promises_;
    int restores_ = 0;
};

void group(run const& r)
{
    group_service(r).run_all();
}

} // namespace

TEST_CASE("search: a replicated group")
{
    search::seed_search("group", group)(700);
}
