// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_REPLICATED_CONSENSUS_GROUP_HPP
#define PERDURE_TESTS_REPLICATED_CONSENSUS_GROUP_HPP

#include "replicated/consensus/group_options.hpp"
#include "replicated/consensus/records.hpp"
#include <perdure/replicated/detail/consensus/message_codec.hpp>
#include <perdure/replicated/detail/consensus/replica_core.hpp>
#include <perdure/replicated/detail/group/log/entry_scan.hpp>
#include <perdure/simulation/random.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <queue>
#include <set>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

/* Members of a group in one process, with a network, disks and clocks that a test spoils as it likes.
 *
 * The state of each is a counter. After every step it is checked that members agree on what is chosen, for ever; that every command
 * counts once; that outsiders get none; and that what clients were told fits one order. A violation is thrown, with what a person needs to look into it.
 */
namespace test {

using perdure::detail::disk_requests;
using perdure::detail::replica_core;
using simulation::random_stream;

struct violation : std::runtime_error {
    using std::runtime_error::runtime_error;
};

class group {
public:
    struct state {
        std::uint64_t value = 0;
        log_index applied = 0;
    };
    struct snapshot {
        detail::log_point point;
        state counter;
    };
    struct write {
        std::uint64_t change;
        std::vector<std::vector<std::byte>> records;
        bool trim;
    };

    struct node {
        member_id id = 0;
        std::unique_ptr<replica_core> core;
        std::uint64_t life = 0; // events of earlier ones are void
        bool woken = false;     // a step is due
        nanoseconds paused_until{0};
        time_point deadline = (time_point::max)();
        double rate = 1;
        nanoseconds offset{0};
        state counter;
        // the disk
        std::vector<std::vector<std::byte>> records;
        std::optional<snapshot> saved;
        std::vector<write> writing;
        std::multiset<log_index> saving; // the snapshots that are not safe yet
        std::set<member_id> reading;     // the members for which a read is in flight
        log_index unreadable = 0;
        std::uint64_t name = 0;
        log_index checked = 0;
        std::map<member_id, detail::message> heard; // for mistakes
        // who waits
        struct call {
            std::uint64_t id;
            std::uint64_t floor;
            std::function<void(std::optional<std::uint64_t>)> done;
        };
        std::map<std::uint64_t, call> commands, reads;
    };

    explicit group(group_options o) : o_(std::move(o)), random_(o_.seed, "group")
    {
        for (member_id id = 1; id <= o_.members; ++id)
            first_.push_back({.id = id,
                              .disk = 0,
                              .role = member_role::voter,
                              .address = "m" + std::to_string(id)});
        for (auto const& m : first_)
            add_node(m.id);
    }

    // -- running

    nanoseconds now() const { return now_; }

    void at(nanoseconds when, std::function<void()> what)
    {
        events_.push({when, ++order_, std::move(what)});
    }

    /// Runs until `done`, at most for so long. @returns whether it is done.
    template <class Done>
    bool run(nanoseconds most, Done done)
    {
        auto const end = now_ + most;
        while (!done()) {
            if (events_.empty() || events_.top().when > end) {
                now_ = end;
                return done();
            }
            auto const e = events_.top();
            events_.pop();
            now_ = e.when;
            e.what();
        }
        return true;
    }
    void run_for(nanoseconds time)
    {
        run(time, [] { return false; });
    }

    // -- the members

    std::map<member_id, node>& nodes() { return nodes_; }
    node& at(member_id id) { return nodes_.at(id); }
    replica_core& core(member_id id) { return *at(id).core; }
    bool up(member_id id) { return at(id).core != nullptr; }
    time_point clock(node const& n) const
    {
        return time_point(n.offset + nanoseconds(static_cast<std::int64_t>(
                                         static_cast<double>(now_.count()) * n.rate)));
    }

    void add_node(member_id id)
    {
        auto& n = nodes_[id];
        n.id = id;
        n.offset = 1h + random_.between(0s, 1000s);
        n.rate = 1 + o_.clock_drift * (static_cast<double>(random_.below(1001)) / 1000 - 0.5);
        start(id);
    }

    void start(member_id id)
    {
        auto& n = at(id);
        if (n.core)
            return;
        ++n.life;
        auto options = o_.core;
        options.self = id;
        options.members = chosen_.empty() ? first_ : members().members;
        if (std::none_of(options.members.begin(), options.members.end(),
                         [id](auto const& m) { return m.id == id; }))
            options.members.push_back(
                {.id = id, .disk = 0, .role = member_role::voter, .address = {}});
        if (options.members.size() != first_.size())
            options.sizes = {}; // They fit the first members, and count only for a new group.
        if (n.name == 0 || o_.mistake != planted::empty_disk_votes)
            n.name = random_();
        n.core = std::make_unique<replica_core>(options, n.name, o_.delays);
        n.saving.clear();
        n.reading.clear();
        n.unreadable = 0;
        n.counter = {};
        n.checked = 0;
        if (n.saved) {
            n.core->restore(n.saved->point);
            n.counter = n.saved->counter;
        }
        for (auto const& r : n.records) {
            if (r.empty()) { // It cannot be read.
                if (o_.mistake != planted::lost_is_absent)
                    n.core->replay_gap();
                continue;
            }
            error_code ec;
            if (o_.mistake == planted::reused_ballot) {
                auto forgetful = detail::decode_log_record(r, ec);
                forgetful.promised = forgetful.accepted;
                n.core->replay(test::encode_log_record(forgetful), ec);
            } else {
                n.core->replay(r, ec);
            }
            require(!ec, id, "a record cannot be replayed: " + ec.message());
        }
        n.core->start(clock(n));
        n.paused_until = nanoseconds(0);
        wake(n);
        log(id, "starts");
        for (auto const& [other, o] : nodes_) {
            if (o_.calls && other != id && o.core)
                reach(other, id, true);
            else if (other != id)
                call(id, other);
        }
    }

    /// The process and what was not synced are gone.
    void crash(member_id id)
    {
        auto& n = at(id);
        if (!n.core)
            return;
        log(id, "crashes");
        ++crashes;
        // Of what was being written, the first groups may be there.
        for (auto kept = random_.below(n.writing.size() + 1); kept != 0; --kept)
            finish_write(n);
        n.writing.clear();
        n.core.reset();
        ++n.life;
        n.deadline = (time_point::max)();
        n.woken = false;
        for (auto* calls : {&n.commands, &n.reads})
            for (auto& [ticket, c] : std::exchange(*calls, {}))
                c.done(std::nullopt);
        for (auto const& [other, o] : nodes_)
            call(other, id);
    }

    void wipe(member_id id)
    {
        crash(id);
        log(id, "loses its disk");
        at(id).records.clear();
        at(id).saved.reset();
        ++wiped;
    }

    /// Some records of a member that is down cannot be read any more.
    void damage(member_id id, std::uint64_t records)
    {
        auto& n = at(id);
        if (n.records.empty())
            return;
        auto const first = random_.below(n.records.size());
        for (auto i = first; i != n.records.size() && i < first + records; ++i)
            n.records[i].clear();
        log(id,
            "loses records " + std::to_string(first) + ".. of " + std::to_string(n.records.size()));
        ++damaged;
    }

    void pause(member_id id, nanoseconds time)
    {
        at(id).paused_until = now_ + time;
        at(now_ + time, [this, id] { wake(at(id)); });
        log(id, "pauses");
    }

    /// Whether a call of one to the other leads to a connection.
    void reach(member_id from, member_id to, bool yes)
    {
        auto& n = at(from);
        if (!n.core)
            return;
        log(from, (yes ? "reaches " : "does not reach ") + std::to_string(to));
        n.core->reachable(to, yes, clock(n));
        wake(n);
    }
    /// Breaks the connection between two members. Messages are lost until they reconnect, including
    /// those in flight. With `refused`, their first attempts to connect fail.
    void disconnect(member_id a, member_id b, nanoseconds time, bool refused)
    {
        log(a, "loses its connection to " + std::to_string(b));
        cut_both(a, b);
        if (refused) {
            reach(a, b, false);
            reach(b, a, false);
        }
        at(now_ + time, [this, a, b] {
            cut_both(a, b, false);
            reach(a, b, true);
            reach(b, a, true);
        });
    }

    /// Messages from one to the other get lost, or not any more.
    void cut(member_id from, member_id to, bool yes = true)
    {
        if (yes)
            cuts_.insert({from, to});
        else
            cuts_.erase({from, to});
    }
    void cut_both(member_id a, member_id b, bool yes = true)
    {
        cut(a, b, yes);
        cut(b, a, yes);
    }
    void isolate(member_id id, bool yes = true)
    {
        for (auto const& [other, n] : nodes_)
            if (other != id)
                cut_both(id, other, yes);
    }
    void heal() { cuts_.clear(); }

    group_options& options() { return o_; }

    /// A message on its way; a test may change it, or drop it by returning false.
    std::function<bool(member_id to, detail::message&)> on_message;
    /// A snapshot is requested from that member; returning false makes the fetch fail.
    std::function<bool(member_id from)> on_fetch;

    // -- clients

    /// Adds one to the counter; told the new value, or nothing if nobody knows.
    void execute(
        member_id id, std::function<void(std::optional<std::uint64_t>)> done = [](auto) {})
    {
        auto& n = at(id);
        if (!n.core)
            return done(std::nullopt);
        std::vector<std::byte> bytes(8);
        store_little(bytes.data(), ++commands_);
        error_code ec;
        auto const ticket = n.core->execute(bytes, ec);
        if (ec)
            return done(std::nullopt);
        n.commands[ticket] = {commands_, floor_, std::move(done)};
        wake(n);
    }

    void read(
        member_id id, std::function<void(std::optional<std::uint64_t>)> done = [](auto) {})
    {
        auto& n = at(id);
        if (!n.core)
            return done(std::nullopt);
        n.reads[n.core->read()] = {0, floor_, std::move(done)};
        wake(n);
    }

    /// Executes one command and waits. @returns whether it was applied in time.
    bool works(member_id id, nanoseconds most = 5s)
    {
        std::optional<std::uint64_t> value;
        execute(id, [&value](auto v) { value = v; });
        bool const done = run(most, [&] { return value.has_value(); });
        if (!done)
            at(id).commands.clear();
        return done;
    }

    /// The member that regards itself as leader; 0 if none or several do.
    member_id leader() const
    {
        member_id found = 0;
        ballot highest;
        for (auto const& [id, n] : nodes_)
            if (n.core && n.core->lead().leading() && n.core->lead().attempt() > highest) {
                highest = n.core->lead().attempt();
                found = id;
            }
        return found;
    }
    member_id wait_for_leader(nanoseconds most = 5s)
    {
        run(most, [this] { return leader() != 0; });
        return leader();
    }

    /// The members as far as anybody knows.
    configuration members() const
    {
        for (auto e = chosen_.rbegin(); e != chosen_.rend(); ++e)
            if (e->kind == detail::entry_kind::configuration) {
                error_code ec;
                return decode_configuration(e->bytes.view(), ec);
            }
        return {};
    }

    /// The log that this member would recover if its process ended now.
    detail::replicated_log kept(member_id id)
    {
        detail::replicated_log disk;
        error_code ec;
        for (auto const& r : at(id).records)
            if (r.empty())
                disk.replay_gap();
            else
                disk.replay(r, ec);
        disk.begin(1); // A disk that does not know what it promised takes this name.
        return disk;
    }

    /// Up to where this log is known to hold what was chosen.
    log_index chosen_part(detail::replicated_log const& l) const
    {
        auto i = std::min<log_index>(l.length(), chosen_.size());
        while (i > l.base() && (l.at(i).kind() == detail::entry_kind::lost ||
                                l.proposed(i) != chosen_[i - 1].proposed))
            --i;
        return i;
    }
    /// Whether all voters but `id` have the disks that the group knows, so that this one may lose its vote.
    bool others_vote(member_id id)
    {
        auto const all = members();
        return std::all_of(all.members.begin(), all.members.end(), [&](auto const& m) {
            return m.id == id || m.role != member_role::voter || kept(m.id).disk() == m.disk;
        });
    }

    /// Whether every quorum has a disk with everything, also without that of `id`, so that this one may be lost.
    bool spares(member_id id)
    {
        // A member that is being removed may take with it what another one's loss makes necessary.
        for (auto const& [other, n] : nodes_)
            if (n.core && n.core->log().changes_members())
                return false;
        auto const all = members();
        std::size_t lack = 0;
        for (auto const& m : all.members) {
            if (m.role != member_role::voter)
                return false;
            if (m.id == id)
                continue;
            auto const disk = kept(m.id);
            if (disk.disk() != m.disk || disk.chosen() < all.index || !disk.whole() ||
                disk.changes_members())
                return false;
            lack += disk.length() < chosen_.size() ||
                    disk.proposed(disk.length()) < chosen_.back().proposed;
        }
        return all.members.size() > 2 && lack <= all.members.size() / 2;
    }

    log_index chosen() const { return chosen_.size(); }
    std::uint64_t value() const { return values_; }
    std::uint64_t floor() const { return floor_; }

    /// All that are up hold the same, and nothing is under way.
    bool settled() const
    {
        log_index length = 0;
        for (auto const& [id, n] : nodes_)
            if (n.core)
                length = std::max(length, n.core->log().length());
        return std::all_of(nodes_.begin(), nodes_.end(), [&](auto const& n) {
            return !n.second.core || n.second.core->point().index == length;
        });
    }

    void wake(node& n)
    {
        if (n.woken || !n.core)
            return;
        n.woken = true;
        at(std::max(now_ + 1us, n.paused_until), [this, id = n.id, life = n.life] {
            auto& woken = at(id);
            if (woken.life != life)
                return;
            woken.woken = false;
            if (now_ < woken.paused_until)
                return wake(woken);
            step(woken);
        });
    }

    std::uint64_t steps = 0, elections = 0, wiped = 0, damaged = 0, fetched = 0, trims = 0,
                  crashes = 0, skipped = 0, read_count = 0, command_count = 0, disk_reads = 0,
                  delayed_commits = 0, delayed_entries = 0;

private:
    struct event {
        nanoseconds when;
        std::uint64_t order;
        std::function<void()> what;
        bool operator<(event const& other) const
        {
            return std::pair(when, order) > std::pair(other.when, other.order);
        }
    };

    static int trace_level()
    {
        auto const* const level = std::getenv("PERDURE_TRACE");
        return level ? std::atoi(level) : 0;
    }
    void log(member_id id, std::string const& what) const
    {
        if (static bool const wanted = trace_level() > 0; wanted)
            std::fprintf(stderr, "%10.3f ms  %u %s\n", static_cast<double>(now_.count()) / 1e6, id,
                         what.c_str());
    }

    static std::string describe(detail::message const& m)
    {
        static char const* const kinds[] = {"",        "ask",     "answer", "prepare",
                                            "promise", "sync",    "accept", "accepted",
                                            "learn",   "learned", "submit", "hand_over"};
        return std::string(kinds[static_cast<int>(m.kind)]) + " of " + std::to_string(m.from) +
               ": attempt " + to_string(m.attempt) + ", length " + std::to_string(m.length) +
               ", chosen " + std::to_string(m.chosen) + ", first " + std::to_string(m.first) +
               " + " + std::to_string(m.entries.size()) +
               (m.snapshot ? ", snapshot " + std::to_string(m.snapshot) : "") +
               (m.flag ? ", flag" : "") +
               (m.kind == detail::message_kind::answer
                    ? ", leader " + to_string(m.leader) + " silent " +
                          std::to_string(m.silence / 1000000)
                    : "");
    }

    static std::string describe(detail::replicated_log const& l)
    {
        return std::to_string(l.base()) + ".." + std::to_string(l.chosen()) + ".." +
               std::to_string(l.length()) + " at " + to_string(l.accepted()) + ", promised " +
               to_string(l.promised()) + (l.whole() ? "" : ", lost some");
    }

    static std::string describe(configuration const& c)
    {
        auto text = "the members of " + std::to_string(c.index) + ":";
        for (auto const& m : c.members)
            text += " " + std::to_string(m.id) +
                    (m.role == member_role::voter     ? ""
                     : m.role == member_role::joining ? "j"
                                                      : "o") +
                    "/" + std::to_string(m.disk % 1000);
        return text;
    }

    void require(bool holds, member_id id, std::string const& what) const
    {
        if (!holds)
            throw violation("member " + std::to_string(id) + ", " +
                            std::to_string(now_.count() / 1000) + " us: " + what);
    }

    void step(node& n)
    {
        ++steps;
        auto const led = n.core->lead().now_in();
        if (o_.reads_disk)
            n.core->set_readable({std::max(n.core->log().snapshot(), n.unreadable),
                                  n.saving.empty() ? ~log_index(0) : *n.saving.begin()});
        disk_requests disk;
        auto const& todo = n.core->step(clock(n), disk);
        delayed_commits += n.core->lead().owes_commit();
        delayed_entries += n.core->lead().holds_entries();
        if (led != n.core->lead().now_in()) {
            log(n.id, n.core->lead().leading() ? "leads with " + to_string(n.core->lead().attempt())
                      : n.core->lead().preparing()
                          ? "prepares " + to_string(n.core->lead().attempt())
                          : "follows");
            for (auto const& [id, other] : nodes_)
                if (other.core)
                    log(id, "  holds " + describe(other.core->log()));
            elections += n.core->lead().leading();
        }
        if (trace_level() > 2)
            for (auto const& f : n.core->lead().followers())
                log(n.id, "follower " + std::to_string(f.id) + (f.answered ? " answered" : "") +
                              (f.synced ? " synced" : "") + " through " +
                              std::to_string(f.through) + " next " + std::to_string(f.next) +
                              " under way " + std::to_string(f.under_way.size()) + " quiet " +
                              std::to_string(f.quiet) + " told " + std::to_string(f.told));
        if (todo.members_changed)
            log(n.id, "has " + describe(n.core->members()));
        bool falls = false;
        for (auto const& m : todo.messages) {
            send(m.to, m.message);
            falls |= m.message.kind >= detail::message_kind::prepare &&
                     m.message.kind <= detail::message_kind::accepted &&
                     random_.chance(o_.crash_on_send);
        }
        if (falls)
            at(now_, [this, id = n.id] {
                crash(id);
                at(now_ + random_.exponential(3ms), [this, id] { start(id); });
            });
        if (!disk.records.empty())
            store(n, {todo.change, disk.records.encoded(), todo.trim});
        for (auto const& r : disk.reads)
            if (n.reading.insert(r.member).second)
                at(now_ + random_.exponential(o_.disk_tail), [this, id = n.id, life = n.life, r] {
                    if (at(id).life == life)
                        finish_read(at(id), r);
                });
        check_chosen(n);
        for (auto const& c : todo.commands)
            apply(n, c);
        for (auto const& e : todo.ended) {
            auto const call = n.commands.extract(e.ticket);
            if (!call)
                continue;
            if (!e.took_effect) {
                require(!applied_.contains(call.mapped().id), n.id,
                        "a command that had an effect is said to have none");
                without_effect_.insert(call.mapped().id);
            }
            call.mapped().done(std::nullopt);
        }
        while (!n.reads.empty() && n.reads.begin()->first <= todo.reads) {
            auto const call = n.reads.extract(n.reads.begin());
            finish(n, call.mapped(), n.counter.value, false);
        }
        check_age(n);
        if (todo.fetch != 0)
            fetch(n, todo.fetch_from, todo.fetch);
        if (n.counter.applied >= (n.saved ? n.saved->point.index : 0) + o_.snapshot_every)
            take_snapshot(n);
        arm(n, todo.deadline);
    }

    void arm(node& n, time_point deadline)
    {
        n.deadline = deadline;
        auto const wait = std::max(deadline - clock(n), time_point::duration(0));
        auto const real = nanoseconds(
            static_cast<std::int64_t>(static_cast<double>(wait.count()) / n.rate) + 1000);
        at(now_ + real, [this, id = n.id, life = n.life, deadline] {
            auto& late = at(id);
            if (late.life == life && late.deadline == deadline)
                wake(late);
        });
    }

    // -- the network

    /// Until somebody is there. Over a link that is cut nobody hears anything.
    void call(member_id from, member_id to, nanoseconds pause = 0ns)
    {
        if (!o_.calls || !at(from).core)
            return;
        at(now_ + pause + 2 * o_.delay_min, [this, from, to, pause, life = at(from).life] {
            auto const& n = at(from);
            if (n.life != life || !n.core || up(to))
                return;
            if (now_ >= n.paused_until && !cuts_.contains({from, to}) &&
                !cuts_.contains({to, from}))
                reach(from, to, false);
            call(from, to, std::min<nanoseconds>(2 * pause + 5ms, 1s));
        });
    }

    void send(member_id to, detail::message const& m)
    {
        std::vector<std::byte> bytes;
        detail::encode_message(m, bytes);
        detail::shared_bytes const sent(std::move(bytes));
        for (unsigned copies = 1 + random_.chance(o_.duplication); copies != 0; --copies)
            at(now_ + o_.delay_min +
                   random_.exponential(o_.late > 0 && random_.chance(o_.late) ? nanoseconds(300ms)
                                                                              : o_.delay_tail),
               [this, from = m.from, to, sent] {
                   if (cuts_.contains({from, to}) || random_.chance(o_.loss) ||
                       !nodes_.contains(to))
                       return;
                   auto& n = at(to);
                   if (!n.core)
                       return;
                   if (now_ < n.paused_until) // It waits in the socket.
                       return at(n.paused_until + 1us, [this, to, sent] { deliver(to, sent); });
                   deliver(to, sent);
               });
    }

    void deliver(member_id to, detail::shared_bytes const& sent)
    {
        auto& n = at(to);
        if (!n.core)
            return;
        error_code ec;
        auto m = detail::decode_message(sent, ec);
        require(!ec, to, "a message cannot be decoded");
        if (on_message && !on_message(to, m))
            return;
        if (static bool const wanted = trace_level() > 1; wanted)
            log(to, "gets " + describe(m));
        plant(n, m);
        std::vector<std::byte> bytes;
        if (m.kind == detail::message_kind::accept) { // A member leaves these entries encoded.
            detail::encode_message(m, bytes);
            m = perdure::detail::decode_received(bytes, ec);
        }
        n.core->receive(std::move(m), clock(n));
        wake(n);
    }

    void plant(node& n, detail::message& m)
    {
        auto const attempt = n.core->lead().attempt();
        if (o_.mistake == planted::stale_promise || o_.mistake == planted::old_ballot_counts) {
            // The mistake: an old response is reused under a new ballot.
            auto const kind = o_.mistake == planted::stale_promise ? detail::message_kind::promise
                                                                   : detail::message_kind::accepted;
            if (m.kind == kind)
                n.heard[m.from] = m;
            if (attempt && (kind == detail::message_kind::accepted || n.core->lead().preparing()))
                for (auto const& [from, old] : n.heard) {
                    auto again = old;
                    again.attempt = attempt;
                    n.core->receive(std::move(again), clock(n));
                }
        }
        if (o_.mistake == planted::majority_less_one &&
            (m.kind == detail::message_kind::accepted || m.kind == detail::message_kind::promise)) {
            for (auto const& other : n.core->members().members)
                if (other.id != m.from && other.id != n.id) {
                    auto second = m;
                    second.from = other.id;
                    second.disk = other.disk;
                    n.core->receive(std::move(second), clock(n));
                    break;
                }
        }
        if (o_.mistake == planted::unsettled_read && m.kind == detail::message_kind::answer)
            m.flag = nodes_.at(m.from).core && nodes_.at(m.from).core->lead().leading();
        if (o_.mistake == planted::unconfirmed_read && m.kind == detail::message_kind::answer)
            m.round = n.core->others().round();
        if (o_.mistake == planted::new_numbers && m.kind == detail::message_kind::submit &&
            random_.chance(0.5))
            for (auto& e : m.entries)
                e.from = {.disk = e.from.disk, .number = 1, .boot = ++boots_};
    }

    // -- the disk

    void store(node& n, write w)
    {
        n.writing.push_back(std::move(w));
        if (o_.mistake == planted::reply_before_disk) {
            n.core->stored(on_disk(n.writing.back().change));
            wake(n);
        }
        if (n.writing.size() == 1)
            begin_write(n);
    }
    void begin_write(node& n)
    {
        at(now_ + o_.disk_min + random_.exponential(o_.disk_tail),
           [this, id = n.id, life = n.life] {
               auto& done = at(id);
               if (done.life != life)
                   return;
               auto const change = done.writing.front().change;
               finish_write(done);
               done.core->stored(on_disk(change));
               wake(done);
               if (!done.writing.empty())
                   begin_write(done);
           });
    }
    void finish_write(node& n)
    {
        auto& w = n.writing.front();
        if (w.trim) {
            ++trims;
            // Logs are trimmed by segments, so some old records may stay.
            auto const most =
                o_.long_segments ? n.records.size() : std::min<std::size_t>(n.records.size(), 3);
            auto const left =
                o_.long_segments && random_.chance(0.5) ? most : random_.below(most + 1);
            n.records.erase(n.records.begin(), n.records.end() - static_cast<std::ptrdiff_t>(left));
        }
        for (auto& r : w.records)
            n.records.push_back(std::move(r));
        n.writing.erase(n.writing.begin());
    }

    void finish_read(node& n, perdure::detail::entry_read const& r)
    {
        n.reading.erase(r.member);
        wake(n);
        auto const& l = n.core->log();
        if (r.first <= l.snapshot())
            return; // The records may be trimmed by now.
        perdure::detail::entry_scan scan{
            .disk = l.disk(), .next = r.first, .committed = n.core->dropped_ballots()};
        auto const enough = 1 + random_.below(20);
        for (auto record = n.records.begin();
             record != n.records.end() && scan.found.size() < enough; ++record)
            scan.take(*record);
        require(!scan.found.empty() || o_.mistake != planted::nothing, n.id,
                "an entry has left memory, and is not on the disk");
        ++disk_reads;
        if (scan.found.empty() || random_.chance(o_.read_failure))
            n.unreadable = l.base();
        else
            n.core->entries_read(r, std::move(scan.found));
    }

    void take_snapshot(node& n)
    {
        snapshot const s{n.core->point(), n.counter};
        require(s.point.index >= s.counter.applied, n.id, "the point is behind the state");
        error_code ec;
        require(detail::decode_log_point(encode(s.point), ec) == s.point && !ec, n.id,
                "a point cannot be read back");
        n.saving.insert(s.point.index);
        at(now_ + o_.disk_min + random_.exponential(10 * o_.disk_tail),
           [this, id = n.id, life = n.life, s] {
               auto& done = at(id);
               if (done.life != life)
                   return;
               done.saving.erase(done.saving.find(s.point.index));
               if (done.saved && done.saved->point.index >= s.point.index)
                   return;
               done.saved = s;
               done.core->snapshot_taken(s.point);
               wake(done);
           });
    }

    void fetch(node& n, member_id from, log_index reaching)
    {
        if (up(from) && core(from).log().snapshot() < reaching &&
            core(from).point().index >= reaching)
            take_snapshot(at(from)); // It could not read its entries.
        at(now_ + 5ms, [this, id = n.id, life = n.life, from] {
            auto& done = at(id);
            if (done.life != life)
                return;
            if (on_fetch && !on_fetch(from))
                return done.core->fetch_failed();
            auto const& source = at(from);
            if (!source.core || !source.saved || cuts_.contains({from, id}) ||
                random_.chance(0.1) || !source.core->admits(id))
                return done.core->fetch_failed();
            ++fetched;
            if (o_.fetch_tail == 0ns)
                return install(done, *source.saved);
            at(now_ + random_.exponential(o_.fetch_tail), [this, id, life, s = *source.saved] {
                if (at(id).life == life)
                    install(at(id), s);
            });
        });
    }

    void install(node& n, snapshot const& s)
    {
        if (n.saved && n.saved->point.index >= s.point.index)
            return n.core->fetch_failed();
        // First it is safe, then it counts.
        if (s.point.index > n.core->point().index)
            n.saved = s;
        if (n.core->install(s.point)) {
            log(n.id, "installs a snapshot at " + std::to_string(s.point.index));
            require(s.counter.value >= n.counter.value, n.id, "a snapshot sets the state back");
            n.counter = s.counter;
            n.checked = 0; // It may send the entries that it keeps before the snapshot to others.
        }
        wake(n);
    }

    // -- what must hold

    void check_chosen(node& n)
    {
        auto const& l = n.core->log();
        require(l.accepted() <= l.promised(), n.id, "it accepted more than it promised");
        for (n.checked = std::max(n.checked, l.base()); n.checked < l.chosen(); ++n.checked) {
            if (l.at(n.checked + 1).kind() == detail::entry_kind::lost)
                return;
            auto const e = l.entries(n.checked + 1, n.checked + 1).at(0);
            if (n.checked == chosen_.size())
                add_chosen(e);
            require(n.checked < chosen_.size(), n.id,
                    "it knows something as chosen that nobody chose");
            auto const& known = chosen_[n.checked];
            require(known.proposed == e.proposed && known.kind == e.kind && known.from == e.from &&
                        as_text(known.bytes.view()) == as_text(e.bytes.view()),
                    n.id,
                    "two entries are chosen at " + std::to_string(n.checked + 1) +
                        ": proposed at " + to_string(known.proposed) + " and " +
                        to_string(e.proposed));
        }
        require(l.chosen() <= readable_until_[n.id], n.id,
                "an outsider has committed entries up to " + std::to_string(l.chosen()));
    }
    void add_chosen(detail::log_entry const& e)
    {
        chosen_.push_back(e);
        if (e.kind != detail::entry_kind::configuration)
            return;
        for (auto& [id, last] : readable_until_)
            last = std::min<log_index>(last, chosen_.size());
        for (auto const& m : members().members)
            readable_until_[m.id] = ~log_index(0);
    }

    void apply(node& n, detail::chosen_command const& c)
    {
        require(c.index > n.counter.applied, n.id, "a command is applied out of order");
        auto const id = load_little<std::uint64_t>(c.bytes.data());
        n.counter.applied = c.index;
        ++n.counter.value;
        if (n.counter.value > values_) {
            ++values_;
            require(n.counter.value == values_, n.id, "a command was passed over");
            require(applied_.emplace(id, c.index).second, n.id,
                    "command " + std::to_string(id) + " has two effects");
            require(!without_effect_.contains(id), n.id,
                    "a command has an effect that was said to have none");
            order_of_.push_back(id);
        }
        require(order_of_[n.counter.value - 1] == id, n.id,
                "the commands are applied in another order");
        if (c.ticket == 0)
            return;
        auto const call = n.commands.extract(c.ticket);
        if (!call)
            return;
        require(call.mapped().id == id, n.id, "a client is told another command's result");
        finish(n, call.mapped(), n.counter.value, true);
    }

    // A value that a client was told must not lie before what anybody was told when the client began.
    void finish(node& n, node::call const& call, std::uint64_t value, bool command)
    {
        require(value >= call.floor + command, n.id,
                std::string(command ? "a command" : "a read") + " returned " +
                    std::to_string(value) + " after " + std::to_string(call.floor) +
                    " had been seen");
        ++(command ? command_count : read_count);
        if (value > floor_) {
            floor_ = value;
            floors_.emplace_back(now_, value);
        }
        call.done(value);
    }

    void check_age(node& n)
    {
        auto const as_of = n.core->as_of();
        if (as_of == (time_point::min)())
            return;
        auto const real =
            nanoseconds(static_cast<std::int64_t>(
                static_cast<double>((as_of.time_since_epoch() - n.offset).count()) / n.rate)) -
            1us;
        auto const at =
            std::upper_bound(floors_.begin(), floors_.end(), std::pair(real, ~std::uint64_t(0)));
        if (at != floors_.begin())
            require(n.counter.value >= std::prev(at)->second, n.id,
                    "the state is older than it says");
    }

    group_options o_;
    random_stream random_;
    std::vector<configured_member> first_;
    std::map<member_id, node> nodes_;
    std::set<std::pair<member_id, member_id>> cuts_;
    nanoseconds now_{0};
    std::uint64_t order_ = 0;
    std::priority_queue<event> events_;

    std::uint64_t commands_ = 0;
    std::uint32_t boots_ = 1000;
    std::vector<detail::log_entry> chosen_;
    std::map<member_id, log_index> readable_until_; // a removed member's is its removal
    std::uint64_t values_ = 0;
    std::vector<std::uint64_t> order_of_;
    std::map<std::uint64_t, log_index> applied_;
    std::set<std::uint64_t> without_effect_;
    std::uint64_t floor_ = 0;
    std::vector<std::pair<nanoseconds, std::uint64_t>> floors_;
};

} // namespace test

#endif
