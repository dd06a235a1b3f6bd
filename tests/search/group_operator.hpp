// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SEARCH_GROUP_OPERATOR_HPP
#define PERDURE_TESTS_SEARCH_GROUP_OPERATOR_HPP

#include "search/group_members.hpp"
#include <perdure/wal/detail/format/layout.hpp>

#include <algorithm>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace search {

/** Changes a group's members and loses their disks, within the rules of the manual.
 *
 *  The operator makes one change at a time, and repeats it or its contrary until one succeeds. No more disks are lost than the
 *  quorums can spare, until the group has settled again.
 */
class group_operator : protected group_members {
protected:
    using member_role = perdure::member_role;
    using group_members::group_members;
    ~group_operator() = default;

    static constexpr char const* lagging = "a member lags";

    /// Starts a change of the state on an open member, from its loop.
    virtual void write_on(member& m, random_stream& random) = 0;
    /// The same for a read that must be current.
    virtual void read_on(member& m) = 0;
    /// Checks the service's promises. It is called between steps.
    virtual void check() = 0;
    /// All members have been in touch for a while, with their votes.
    virtual void settled() {}
    /// The operator has begun to take back the removal of a member, which may have happened.
    virtual void prepare_return() {}
    /// The statuses of all groups that are lost with an open member's disk.
    virtual std::vector<perdure::replicated_status> groups_on(member const& m)
    {
        return {m.status()};
    }
    virtual int next_port(member& m, random_stream&) { return m.port + 1; }

    /// The manual forbids this, so a service has to ask for it.
    void allow_set_back()
    {
        add_mishap("set_back", [this](member& m, random_stream&) {
            if (m.image.empty())
                return void(m.image = m.host.files("disk"));
            is_set_back_ = true;
            m.host.cut_power();
            m.host.replace_files("disk", m.image);
        });
    }

    /// Starts the machines, plays the schedule, and ends all faults.
    void play(std::uint64_t steps, std::vector<machine*> const& other_hosts = {})
    {
        add_faults(other_hosts);
        add_changes();
        add_mishaps();
        start_machines();
        if (!run_.has("faults_while_founding", 0.5))
            settle(5s);
        for (auto random = run_.random_for("grown"); grows_ && group().size() != members_.size();) {
            recover();
            add_member(member_role::voter, random);
            recover();
        }
        has_faults_in_changes_ = run_.has("faults_in_changes", 2);
        cluster_.play(steps, 2s, [this] { check(); });
        has_faults_in_changes_ = false;
    }

    /// Some members get a change of the state each.
    void work(random_stream& random)
    {
        for (auto* const m : group())
            if (random.chance(0.6))
                when_open(
                    *m, [this, m, own = random_stream(random())]() mutable { write_on(*m, own); });
    }

    /// Requires that the open change completes, and that the group settles.
    void recover()
    {
        complete_change();
        // Small messages on a slow network need more time to bring a member up to date.
        // On the slowest link, a heartbeat also waits an election timeout behind one long command.
        auto const is_slowest = run_.drew("network.stream_window") &&
                                cluster_.simulator().options().network.delay_tail >= 20ms;
        auto const is_catching_up = [&] {
            return last_trouble_ == lagging ||
                   (is_slowest && last_trouble_ == "an election is under way") ||
                   (options_.consensus.message_bytes <= 1'000 &&
                    last_trouble_ == text("a member stays ", member_role::joining));
        };
        for (int tries = 4; !settle(recovery_time());)
            if (!is_catching_up() || --tries == 0)
                fail("the group does not recover: ", last_trouble_, ';', statuses());
    }
    void complete_change()
    {
        random_stream random(run_.seed(), "recover");
        auto const is_changed = [&] {
            repeat_change(random);
            check();
            return !change_;
        };
        if (!poll(is_changed, recovery_time() + 2 * options_.patience))
            fail("a change does not complete: ", change_->name, ';', statuses());
    }

    /// Waits until the group has been without trouble for so long that no member's status is outdated.
    bool settle(duration bound)
    {
        auto since = now();
        auto const is_calm = [&] {
            check();
            if (auto why = trouble(); !why.empty()) {
                if (why != last_trouble_)
                    note("  ", now(), ' ', why);
                last_trouble_ = std::move(why);
                since = now();
            }
            return now() - since > 2 * options_.consensus.election_timeout;
        };
        if (change_ || is_set_back_ || !poll(is_calm, bound))
            return false;
        has_lost_disks_ = has_changed_ = false;
        identity_ = group().front()->status().identity;
        if (gives_identity_)
            joins_ = identity_;
        settled();
        return true;
    }

    /// The first reason why an operator would not call the group healthy. Empty if there is none.
    std::string trouble()
    {
        for (auto const* const m : group()) {
            if (!m->is_open)
                return "a member is not open";
            for (auto const& s : groups_on(*m))
                if (auto why = trouble_in(s); !why.empty())
                    return why;
        }
        return {};
    }
    std::string trouble_in(perdure::replicated_status const& s)
    {
        if (s.leader == 0)
            return s.why_no_leader;
        auto const is_same = [](perdure::member_status const& seen, member const* other) {
            return seen.id == other->id && seen.address == other->address().address;
        };
        if (!std::ranges::equal(s.members, group(), is_same))
            return "it has other members than the operator was told";
        for (auto const& seen : s.members)
            if (!seen.reachable || seen.role != members_[seen.id - 1].role)
                return seen.reachable ? text("a member stays ", seen.role) : "a member is silent";
        if (s.age < 0s || s.age > 2 * options_.consensus.election_timeout)
            return lagging;
        return {};
    }

    /// The number of disks that may be lost now.
    std::size_t spare_disks()
    {
        if ((has_lost_disks_ || has_changed_) && !settle(3s))
            return 0;
        auto const all = group();
        auto const voters = static_cast<std::size_t>(
            std::ranges::count(all, member_role::voter, [](member* m) { return *m->role; }));
        auto const needed = std::max(voters / 2 + 1, options_.consensus.sizes.promises);
        return voters - std::min(voters, needed);
    }
    /// The member stays down.
    void wipe(member& m)
    {
        note(now(), ' ', m.host.name, " loses its disk");
        has_lost_disks_ = true;
        m.host.cut_power();
        m.host.replace_files("disk", {});
        m.is_damaged = false;
        // A short `patience` ends a lone founder's wait before the others notice a power cut.
        if (options_.patience < options_.network.silence_max)
            renew_lone_list(m);
    }
    /// The manual demands `joins` or a current list for an empty member that nobody may call.
    void renew_lone_list(member& m)
    {
        if (joins_ == 0 && m.options.members.size() == 1)
            m.options.members = addresses();
    }
    void move_member(member& m, random_stream& random)
    {
        m.port = next_port(m, random);
        m.host.restart();
        begin_change({"move", &m, m.role}, random);
    }
    /// Stops all members, starts them with new addresses, and then tells the group.
    void move_at_once(random_stream& random)
    {
        for (auto* const m : group()) {
            m->host.kill();
            m->port += 100;
        }
        for (auto* const m : group()) {
            m->options.members = addresses();
            m->host.start();
        }
        for (auto* const m : group()) {
            begin_change({"move", m, m->role}, random);
            complete_change();
        }
    }
    /// Puts the spare machines in the place of members, and then replaces a disk. Nothing else fails, so no call may fail.
    void renew_machines(random_stream& random)
    {
        auto const old = group();
        auto const count = std::min(members_.size() - old.size(), old.size() - 1);
        calls_must_succeed_ = options_.patience >= 10s;
        for (std::size_t i = 0; i != 2 * count; ++i) {
            if (i < count)
                add_member(member_role::voter, random);
            else if (group().size() > 1)
                begin_change({"remove", old[1 + i - count], {}}, random);
            recover();
        }
        calls_must_succeed_ = false;
        if (spare_disks() == 0)
            return;
        send(report::used, "wipe");
        wipe(*old.front());
        old.front()->host.start();
    }
    /// Removes all members but one. Nothing else fails, so no call may fail.
    void shrink(random_stream& random)
    {
        calls_must_succeed_ = options_.patience >= 10s;
        for (auto left = group().size() - 1; left != 0; --left) {
            remove_member(random);
            recover();
        }
        calls_must_succeed_ = false;
    }
    /// Removes a member, which may be down meanwhile. Its process runs on, as a stranger if it has
    /// lost its disk. It must notice that, and neither read nor change anything until it is added.
    void keep_out(random_stream& random)
    {
        if (group().size() < 2)
            return;
        auto& m = any_member(random);
        auto const role = m.role;
        if (random.chance(0.5) && spare_disks() != 0)
            m.host.kill();
        begin_change({"remove", &m, {}}, random);
        complete_change();
        perdure::position removed_at = 0;
        if (!m.role) {
            recover();
            removed_at = group().front()->status().applied;
            if (random.chance(0.3)) {
                m.host.replace_files("disk", {});
                removed_at = 0;
            }
            put_into_service(m);
        }
        m.host.start();
        if (m.role) // The quorums cannot do without it.
            return;
        work_for_a_while(random);
        auto const knows = [&] {
            return m.is_open &&
                   std::ranges::count(m.status().problems, perdure::problem_kind::not_a_member,
                                      &perdure::health_problem::kind) != 0;
        };
        if (!poll(knows, recovery_time()))
            fail("an outsider does not notice it;", statuses());
        when_open(m, [this, &m] { read_on(m); });
        auto const ec = call(m.host, "an outsider's change", [&](done_function const& done) {
            random.chance(0.7) ? m.object->group().async_add_member(m.id, m.address().address, done)
                               : m.object->group().async_remove_member(group().front()->id, done);
        });
        work_for_a_while(random);
        require(ec.failed(), "an outsider has changed the members;", statuses());
        require(m.status().applied <= removed_at, "an outsider has read the log;", statuses());
        recover();
        reached("outsiders");
        begin_change({"add", &m, role}, random);
    }
    /// Gives the members new disks, one after the other.
    void renew_disks()
    {
        for (auto* const m : group()) {
            if (spare_disks() == 0)
                return;
            send(report::used, "wipe");
            wipe(*m);
            m->host.start();
            recover();
        }
    }
    bool drew_change(std::string const& name) const
    {
        return run_.drew(name) || run_.drew("changes");
    }
    std::string const& last_trouble() const { return last_trouble_; }
    bool is_changing() const { return change_.has_value(); }
    /// The member whose removal is being taken back, or null.
    member* returning() const { return change_ && change_->name == "keep" ? change_->of : nullptr; }

private:
    struct change {
        std::string name;
        member* of;
        std::optional<member_role> role;   ///< Empty: a removal.
        member const* caller = nullptr;    ///< Of the call that is under way.
        std::uint64_t generation = 0;      ///< Of the caller's object.
        member const* failed_on = nullptr; ///< The operator asks another member next.
    };
    using mishap = std::function<void(member&, random_stream&)>;

    // -- changes of members

    void add_changes()
    {
        change_action("add_member", [this](random_stream& random) {
            add_member(random.chance(0.15) ? member_role::observer : member_role::voter, random);
        });
        change_action("remove_member", [this](random_stream& random) { remove_member(random); });
        change_action("take_back", [this](random_stream& random) { take_back(random); });
        change_action("move_member", [this](random_stream& random) {
            auto& m = any_member(random);
            if (random.chance(0.3) && spare_disks() != 0) {
                send(report::used, "wipe");
                wipe(m);
                renew_lone_list(m); // Nobody calls at the new address.
            }
            move_member(m, random);
        });
        cluster_.fault("hand_over", 2, [this](random_stream& random) {
            auto& m = any_member(random);
            when_open(m, [&m, to = any_member(random).id] {
                m.object->group().async_hand_over(to, m.host.handler<>("hand over"));
            });
        });
    }
    void change_action(std::string name, cluster::action const& begin)
    {
        if (!drew_change(name))
            return;
        cluster_.work(std::move(name), 3, [this, begin](random_stream& random) {
            if (change_)
                repeat_change(random);
            else if (!is_set_back_ && (!has_lost_disks_ || settle(3s)))
                begin(random);
        });
    }
    void add_member(member_role role, random_stream& random)
    {
        auto const m = std::ranges::find(members_, false, &member::is_in_service);
        if (m == members_.end())
            return;
        m->host.kill();
        m->host.replace_files("disk", {});
        put_into_service(*m);
        m->host.start();
        begin_change({"add", &*m, role}, random);
    }
    void remove_member(random_stream& random)
    {
        if (group().size() > 1)
            begin_change({"remove", random.chance(0.5) ? group().back() : &any_member(random), {}},
                         random);
    }
    /// A call times out because its member is cut off, and the operator then asks for the contrary. trouble() requires that the second
    /// change stays.
    void take_back(random_stream& random)
    {
        random.chance(0.5) ? add_member(member_role::voter, random) : remove_member(random);
        if (random.chance(0.7))
            pass_a_moment(random);
        auto const is_over = [this] { return !change_ || !change_->caller; };
        if (is_over())
            return;
        cut_off(change_->caller->host);
        if (cluster_.wait(is_over, options_.patience + 1s) && change_) {
            auto& m = *change_->of;
            change_ = change{m.role ? "keep" : "remove", &m, m.role};
            reached("changes taken back");
            if (returning())
                prepare_return();
            repeat_change(random);
            cluster_.wait(is_over, cluster::span(random, 60s));
        }
        cluster_.mend_later(random, 5s, "the network heals",
                            [this] { cluster_.simulator().heal(); });
    }
    void begin_change(change c, random_stream& random)
    {
        has_changed_ = true;
        change_ = std::move(c);
        repeat_change(random);
        if (!has_faults_in_changes_ || random.chance(0.3))
            return;
        pass_a_moment(random);
        auto& host = any_member(random).host;
        if (random.chance(0.5)) {
            note("  loses power");
            host.cut_power();
            cluster_.mend_later(random, 60s, host.name + " starts", [&host] { host.start(); });
        } else {
            cut_off(host);
            cluster_.mend_later(random, 60s, "the network heals",
                                [this] { cluster_.simulator().heal(); });
        }
    }
    void repeat_change(random_stream& random)
    {
        if (!change_ || (change_->caller && change_->caller->generation == change_->generation))
            return;
        auto const all = group();
        // Operators often work on the machine that they change.
        auto& m =
            change_->of->role && random.chance(0.3) ? *change_->of : *all[random.below(all.size())];
        if (!m.is_open || (&m == change_->failed_on && all.size() > 1))
            return;
        note(now(), ' ', m.host.name, " is asked to ", change_->name, " member ", change_->of->id);
        change_->caller = &m;
        change_->generation = m.generation;
        m.host.post([this, &m, of = m.generation] {
            if (of != m.generation)
                return;
            auto done =
                m.host.handler<>(change_->name + " a member", [this, &m, of](error_code ec) {
                    if (of == m.generation)
                        end_change(m, ec);
                });
            if (auto const address = change_->of->address(); change_->role)
                m.object->group().async_add_member(address, *change_->role, std::move(done));
            else
                m.object->group().async_remove_member(address.id, std::move(done));
        });
    }
    void end_change(member const& caller, error_code ec)
    {
        change_->caller = nullptr;
        change_->failed_on = &caller;
        // An earlier call has removed the caller, so the operator asks a member.
        if (ec && caller.is_open && !is_listed(caller, caller))
            return require(!calls_must_succeed_, "a member cannot remove itself: ", ec);
        if (ec && ec.what().find(".joins = ") != std::string::npos)
            return secure_founders(caller.status().identity);
        if (ec && ec != perdure::asio::error::invalid_argument)
            return require(!calls_must_succeed_, "a change fails in a healthy group: ", ec, ';',
                           statuses());
        if (ec && !caller.is_open) // It is closing, and may have been removed as above.
            return;
        auto const done = *std::exchange(change_, std::nullopt);
        for (auto& m :
             members_) // From its next start on, as in a group that grew with perdure 0.7.
            m.joins = 0;
        if (!ec) {
            note(now(), " the change has succeeded");
            reached("changes of members");
            done.of->role = done.role;
            require_changed(caller, *done.of);
        }
        if (!done.of->role) { // The manual allows this at once.
            done.of->is_in_service = false;
            done.of->host.cut_power();
        }
    }
    /// The step that the refusal of a new voter names.
    void secure_founders(std::uint64_t identity)
    {
        reached("founders that needed `joins`");
        calls_must_succeed_ = false;
        for (auto& m : members_)
            if (std::exchange(m.joins, identity) == 0 && m.role)
                cluster_.simulator().after(0s, [&m] {
                    if (m.host.is_up())
                        m.host.restart();
                });
    }
    static bool is_listed(member const& m, member const& by)
    {
        return std::ranges::count(by.status().members, m.id, &perdure::member_status::id) != 0;
    }
    /// No member that is ahead of the caller may contradict it.
    void require_changed(member const& caller, member const& changed) const
    {
        // A member that has removed itself may lack that entry.
        auto const known =
            is_listed(caller, caller) ? caller.status().applied : caller.status().chosen;
        for (auto const& m : members_) {
            if (!m.is_open || m.status().applied <= known)
                continue;
            if (is_listed(changed, m) != changed.role.has_value())
                fail("a change that succeeded has not happened; member ", changed.id, statuses());
        }
    }

    // -- outages and disks

    void cut_off(machine const& host)
    {
        note(now(), ' ', host.name, " is cut off");
        cluster_.simulator().isolate(host.name);
    }
    /// About as long as the group needs for one entry.
    void pass_a_moment(random_stream& random)
    {
        auto const& o = cluster_.simulator().options();
        pass(random.between(0s, 3 * (o.disk.sync_min + o.disk.sync_tail + o.network.delay_tail)));
    }
    void work_for_a_while(random_stream& random)
    {
        pass(random.between(0s, 1500ms));
        for (auto rounds = 1 + random.below(3); rounds != 0; --rounds) {
            work(random);
            pass_a_moment(random);
        }
        if (random.chance(0.5))
            pass(cluster::span(random, 1s));
    }
    /// The others continue meanwhile. Then the process reads at once, before it has handled any message.
    void add_long_pause(std::string name, void (simulation::cluster::*stop)(std::string_view),
                        void (simulation::cluster::*resume)(std::string_view))
    {
        cluster_.fault(std::move(name), 1, [this, stop, resume](random_stream& random) {
            auto& m = leader_or_any(random);
            if (!m.host.is_up())
                return;
            (cluster_.simulator().*stop)(m.host.name);
            work_for_a_while(random);
            if (m.host.is_up())
                (cluster_.simulator().*resume)(m.host.name);
            if (m.is_open)
                read_on(m);
        });
    }

    void add_mishaps()
    {
        add_long_pause("long_freeze", &simulation::cluster::freeze, &simulation::cluster::thaw);
        add_long_pause("long_suspend", &simulation::cluster::suspend, &simulation::cluster::resume);
        cluster_.fault("wipe", 2, [this](random_stream& random) {
            auto const spare = spare_disks();
            auto const all = group();
            auto const first = random.chance(0.5) ? 0 : random.below(all.size());
            std::vector<member*> lost;
            for (std::size_t i = 0; i != spare; ++i)
                lost.push_back(all[(first + i) % all.size()]);
            // The group must contact such members while they wait, so no other fault may interfere.
            auto const needs_contact = may_found_again(lost);
            if (needs_contact && !settle(3s))
                return;
            for (auto* const m : lost) {
                wipe(*m);
                auto together = random;
                needs_contact ? m->host.start() : cluster_.start_later(m->host, together);
            }
            if (needs_contact)
                settle(recovery_time());
        });
        add_mishap("rot", [this](member& m, random_stream& random) { rot(m, random); });
        add_mishap("garble", [this](member& m, random_stream& random) { garble(m, random); });
        cluster_.fault("shift_quorum", 2, [this](random_stream& random) { shift_quorum(random); });
    }
    void add_mishap(std::string const& name, mishap const& befall)
    {
        if (run_.drew(name))
            mishaps_.emplace_back(name, befall);
        cluster_.fault(name, 1, [this, befall](random_stream& random) {
            if (spare_disks() == 0)
                return;
            auto& m = any_member(random);
            befall(m, random);
            cluster_.start_later(m.host, random);
        });
    }
    /// Flips a bit in a snapshot or in the log. The newest bytes get more than their share, because the fewest copies have them.
    void rot(member& m, random_stream& random)
    {
        m.host.cut_power();
        has_lost_disks_ = m.is_damaged = true;
        auto const files = m.host.files("disk");
        auto const ending = random.chance(0.2) ? ".snap" : perdure::wal_format::segment_suffix;
        std::vector<std::pair<std::string, std::size_t>> used;
        for (auto const& [path, bytes] : files) {
            auto const last = std::find_if(bytes.rbegin(), bytes.rend(),
                                           [](std::byte b) { return b != std::byte{}; });
            if (path.ends_with(ending) && last != bytes.rend())
                used.emplace_back(path, bytes.rend() - last);
        }
        if (used.empty())
            return;
        auto const is_new = random.chance(0.7);
        while (is_new && used.size() > 1 && used.back().second <= perdure::wal_format::page_bytes)
            used.pop_back(); // It has no records yet.
        auto const& [path, size] = is_new ? used.back() : used[random.below(used.size())];
        auto const at = size - 1 - random.below(is_new ? std::min<std::size_t>(size, 300) : size);
        note("  ", m.host.name, ": a bit flips in ", path, " at ", at, " of ", size);
        m.host.disk().flip(path, at);
    }
    /// Overwrites the newest segment from some byte on, so that nothing shows how many writes are lost.
    void garble(member& m, random_stream& random)
    {
        m.host.cut_power();
        has_lost_disks_ = m.is_damaged = true;
        constexpr std::size_t header = perdure::wal_format::page_bytes;
        auto files = m.host.files("disk");
        for (auto file = files.rbegin(); file != files.rend(); ++file) {
            auto& [path, bytes] = *file;
            auto const last = std::find_if(bytes.rbegin(), bytes.rend(),
                                           [](std::byte b) { return b != std::byte{}; });
            auto const used = static_cast<std::size_t>(bytes.rend() - last);
            if (!path.ends_with(perdure::wal_format::segment_suffix) || used <= header)
                continue;
            auto const from = header + random.below(used - header);
            note("  ", m.host.name, ": ", path, " is garbled from ", from, " to ", used);
            for (auto at = from; at != used; ++at)
                bytes[at] = std::byte{0x55};
            return m.host.disk().put(path, bytes);
        }
    }
    /// Cuts off one member and then another, so that the two quorums share few members. One of these restarts,
    /// before or after the second cut.
    void shift_quorum(random_stream& random)
    {
        auto const has_mishap = !mishaps_.empty() && spare_disks() != 0;
        auto all = group();
        if (all.size() < 3 || is_set_back_)
            return;
        auto const take = [&]() -> member& {
            std::swap(all[random.below(all.size())], all.back());
            auto& m = *all.back();
            all.pop_back();
            return m;
        };
        auto& shared = take();
        shared.image = shared.host.files("disk");
        cut_off(take().host);
        work_for_a_while(random);
        auto const& second = take().host;
        auto const is_late = shifts_slowly_ && random.chance(0.7);
        if (!is_late)
            cut_off(second);
        note("  ", shared.host.name, " loses power");
        shared.host.cut_power();
        if (has_mishap) {
            auto const& [name, befall] = mishaps_[random.below(mishaps_.size())];
            send(report::used, name);
            note("  ", name);
            befall(shared, random);
        }
        shared.host.start();
        if (is_late) {
            pass(cluster::span(random, 2s) + 1s);
            cut_off(second);
            pass(random.between(0s, 40s));
        }
        work_for_a_while(random);
        cluster_.mend_later(random, 20s, "the network heals",
                            [this] { cluster_.simulator().heal(); });
    }

    bool const gives_identity_ = run_.has("joins", 3);
    bool const shifts_slowly_ = run_.has("slow_shifts");
    std::optional<change> change_;
    bool has_faults_in_changes_ = false, calls_must_succeed_ = false;
    std::vector<std::pair<std::string, mishap>> mishaps_;
    /// Since the group last settled. A group that is not founded yet can spare nothing either.
    bool has_lost_disks_ = true, has_changed_ = false;
    std::string last_trouble_; ///< A trouble may come and go.
};

} // namespace search

#endif
