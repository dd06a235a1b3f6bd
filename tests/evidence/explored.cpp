// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "evidence/replica_print.hpp"
#include "support/catch.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <iostream>
#include <memory>
#include <optional>
#include <sstream>
#include <stdexcept>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

/* Three real replicas, and every way to place a bounded number of commands and faults among their steps: tests/evidence/README.md.
 *
 * Messages and disk writes wait in one queue, and the oldest happens next unless it is delayed. Before each of them, the exploration
 * tries every command and fault that the bounds still allow, at the member whose turn it is. When the queue is empty, it tries them at
 * all members, and lets time pass. A member that crashes is back at once, or when the queue is empty, or after an election.
 * The replicas have the delays of a `replicated` state, and keep few entries in memory. Reads of the others take no time.
 * Member 1 leads at first. The last command goes to it, the one before to member 2.
 *
 * PERDURE_BOUNDS sets other bounds: "commands crashes lost-disks removals partitions delays", such as "2 1 1 1 0 0".
 */

using namespace perdure;
using namespace std::chrono_literals;
using perdure::detail::change_outcome;
using perdure::detail::message;
using perdure::detail::message_kind;
using perdure::detail::replicated_log;

namespace {

struct bounds {
    std::uint8_t commands = 0, crashes = 0, lost_disks = 0, removals = 0, partitions = 0,
                 delays = 0;
};

constexpr member_id count = 3;
constexpr auto election_timeout = 100ms;
constexpr auto tick = 30ms;
constexpr unsigned pause = 3;       // Ticks that pass at once. Each member sends one pulse.
constexpr unsigned absence_max = 3; // Pauses, which are enough for an election.
constexpr unsigned ticks_max = 240; // By then the group must have recovered.
constexpr std::size_t commands_max = 4;
constexpr std::size_t steps_max = 1000; // Of one path. Each step takes room on the stack.

struct violation : std::runtime_error {
    using std::runtime_error::runtime_error;
};

using record = std::vector<std::byte>;

/// What a machine has written.
struct disk {
    std::vector<record> records;
    replicated_log log;      ///< What they amount to, which is all that a replica takes from them.
    std::uint64_t print = 0; ///< Of that log.
};

/// One machine. It never changes once a state holds it.
struct machine {
    struct write {
        std::uint64_t change = 0;
        std::vector<record> records;
    };
    member_id id = 0;
    std::uint64_t life = 0;
    std::shared_ptr<disk const> stored = std::make_shared<disk>();
    std::optional<perdure::detail::replica_core> core{};
    std::vector<write> writing{};
    unsigned waiting = 0;              ///< Own commands without an outcome.
    std::vector<std::uint8_t> given{}; ///< Own commands, by ticket.

    // What follows from that.
    std::uint64_t print = 0;
    std::vector<std::uint64_t> chosen{}; ///< Prints of entries.
};
using machine_ptr = std::shared_ptr<machine const>;

/// What happens to a machine.
struct input {
    enum class kind : std::uint8_t {
        message,
        written,
        time,
        command,
        remove,
        start,
        crash,
        crash_written,
        wipe
    };
    kind what = kind::time;
    member_id to = 0;
    std::uint64_t value = 0; ///< The command, who is removed, or the print of the message.
    std::shared_ptr<message const> sent{};
};

/// What a machine does about it.
struct reaction {
    machine_ptr after;
    std::vector<input> caused;
    std::vector<std::pair<std::uint8_t, log_index>> applied;
    std::vector<std::uint8_t> without_effect;
    bool refused = false;
};

struct state {
    std::array<machine_ptr, count> machines;
    std::vector<input> queue, delayed;
    bounds left;
    std::uint8_t cut_off = 0, wiped = 0, ticks = 0, absence = 0;
    // What has been observed.
    machine_ptr ahead;                              ///< It knew most of what is chosen.
    std::array<std::uint8_t, commands_max> place{}; ///< Of each command in the log.
    static constexpr std::uint8_t nowhere = 255;    ///< Its client was told that it has no effect.

    machine const& at(member_id id) const { return *machines[id - 1]; }
};

/// 64 bits for each state.
class prints {
public:
    bool insert(std::uint64_t print)
    {
        if (size_ * 4 >= places_.size() * 3) {
            auto const old = std::exchange(places_, std::vector<std::uint64_t>(places_.size() * 2));
            for (auto const p : old)
                if (p != 0)
                    place(p) = p;
        }
        print += print == 0;
        bool const fresh = std::exchange(place(print), print) == 0;
        size_ += fresh;
        return fresh;
    }
    std::uint64_t size() const { return size_; }

private:
    std::uint64_t& place(std::uint64_t print)
    {
        auto i = print & (places_.size() - 1);
        while (places_[i] != 0 && places_[i] != print)
            i = (i + 1) & (places_.size() - 1);
        return places_[i];
    }
    std::vector<std::uint64_t> places_ = std::vector<std::uint64_t>(1024);
    std::uint64_t size_ = 0;
};

/// Runs replicas, and remembers what they did: many states share a machine.
class machines {
public:
    /// @param careless  disks report a write before they have done it
    explicit machines(bool careless) : careless_(careless) {}

    /// Valid until the next call.
    reaction const& react(machine const& before, input const& in, unsigned ticks)
    {
        if (known_.size() > 500)
            known_.clear();
        auto const [at, fresh] =
            known_.try_emplace(printer_.of(before.print, in.what, in.value, ticks));
        if (fresh)
            at->second = compute(before, in, time_point(1h + ticks * tick));
        return at->second;
    }

    std::uint64_t disk_reads = 0;

private:
    reaction compute(machine const& before, input const& in, time_point now)
    {
        auto const m = std::make_shared<machine>(before);
        reaction r;
        error_code ec;
        switch (in.what) {
        case input::kind::message:
            m->core->receive(*in.sent, now);
            break;
        case input::kind::written:
            m->core->stored(on_disk(careless_ ? m->writing.back().change : m->writing[0].change));
            finish_write(*m);
            break;
        case input::kind::time:
            break;
        case input::kind::command:
            m->core->execute(record{static_cast<std::byte>(in.value)}, ec);
            m->given.push_back(static_cast<std::uint8_t>(in.value));
            ++m->waiting;
            break;
        case input::kind::remove:
            r.refused =
                m->core->remove(static_cast<member_id>(in.value), now) != change_outcome::begun;
            break;
        case input::kind::start:
            start(*m, now);
            break;
        default:
            if (in.what == input::kind::crash_written)
                finish_write(*m);
            *m = {.id = m->id, .life = m->life, .stored = m->stored};
            if (in.what == input::kind::wipe)
                m->stored = std::make_shared<disk>();
        }
        if (m->core)
            step(*m, now, r);
        m->print = printer_.of(m->id, m->life, m->core, m->stored->print, m->writing, m->waiting,
                               m->given);
        r.after = m;
        return r;
    }

    void finish_write(machine& m)
    {
        auto const next = std::make_shared<disk>(*m.stored);
        for (auto const& r : m.writing[0].records) {
            error_code ec;
            if (next->log.replay(r, ec); ec)
                throw violation("a record cannot be replayed");
            next->records.push_back(r);
        }
        next->print = printer_.of(next->log);
        m.stored = next;
        m.writing.erase(m.writing.begin());
    }

    void start(machine& m, time_point now) const
    {
        replica_options o{.self = m.id, .election_timeout = election_timeout, .bytes_kept = 0};
        for (member_id id = 1; id <= count; ++id)
            o.members.push_back({.id = id});
        m.core.emplace(o, (m.id + count * ++m.life) * 0x9e3779b97f4a7c15,
                       perdure::detail::delay_limits{.spare_entries = 5ms});
        if (!careless_)
            m.core->set_readable({.after = 0, .droppable_until = ~log_index(0)});
        error_code ec;
        for (auto const& r : m.stored->records)
            m.core->replay(r, ec);
        m.core->start(now);
    }

    void step(machine& m, time_point now, reaction& r)
    {
        perdure::detail::disk_requests asked;
        auto const& todo = m.core->step(now, asked);
        for (auto i = m.chosen.size() + 1; i <= m.core->log().chosen(); ++i)
            m.chosen.push_back(printer_.of(m.core->log().entries(i, i).at(0)));
        for (auto const& out : todo.messages)
            r.caused.push_back({input::kind::message, out.to, printer_.of(out.message),
                                std::make_shared<message const>(out.message)});
        for (auto const& c : todo.commands) {
            r.applied.emplace_back(static_cast<std::uint8_t>(c.bytes[0]), c.index);
            m.waiting -= c.ticket != 0;
            if (c.ticket != 0 && m.given[c.ticket - 1] != r.applied.back().first)
                throw violation("a client gets the result of another command");
        }
        for (auto const& e : todo.ended) {
            --m.waiting;
            if (!e.took_effect)
                r.without_effect.push_back(m.given[e.ticket - 1]);
        }
        bool const writes = !asked.records.empty();
        if (writes) {
            m.writing.push_back({todo.change, asked.records.encoded()});
            r.caused.push_back({input::kind::written, m.id});
            if (careless_)
                m.core->stored(on_disk(todo.change));
        }
        for (auto const& read : asked.reads) {
            auto const& log = m.stored->log;
            if (read.first > log.chosen())
                throw violation("an entry has left memory, and is not on the disk");
            m.core->entries_read(read, log.entries(read.first, log.chosen()));
            ++disk_reads;
        }
        if ((writes && careless_) || !asked.reads.empty())
            step(m, now, r);
    }

    bool careless_;
    test::print::printer printer_;
    std::unordered_map<std::uint64_t, reaction> known_;
};

struct report {
    std::uint64_t states = 0, steps = 0, disk_reads = 0;
    std::uint64_t recovered =
        0; ///< States in which all bounds are used up, and the members agree again.
    std::uint64_t new_leader = 0;    ///< Those of them with another ballot than the first.
    std::uint64_t too_few_disks = 0; ///< States in which a quorum of disks is lost for good.
    std::string failure;             ///< With the steps that lead to it.
};

class exploration {
public:
    explicit exploration(bool careless = false) : machines_(careless) {}

    report run(bounds b)
    {
        try {
            auto s = founded();
            s.left = b;
            visit(s);
        } catch (violation const& v) {
            report_.failure = v.what();
            for (auto const& [what, who] : way_)
                report_.failure +=
                    "\n  " + std::string(what) + (who ? ' ' + std::to_string(who) : "");
        }
        report_.states = seen_.size();
        report_.disk_reads = machines_.disk_reads;
        return report_;
    }

private:
    state founded()
    {
        state s;
        for (member_id id = 1; id <= count; ++id) {
            auto m = std::make_shared<machine>();
            m->print = m->id = id;
            s.machines[id - 1] = s.ahead = m;
        }
        for (member_id id = 1; id <= count; ++id)
            give(s, {input::kind::start, id});
        while (!s.queue.empty() || !agree(s))
            s.queue.empty() ? pass_time(s, 1) : next_in_queue(s);
        pass_time(s); // All know the leader.
        while (!s.queue.empty())
            next_in_queue(s);
        first_ballot_ = s.at(1).core->log().promised();
        return s;
    }

    // -- the steps
    void visit(state const& s)
    {
        if (!seen_.insert(print(s)))
            return;
        for (member_id id = 1; id <= count; ++id)
            if (s.queue.empty() || s.queue.front().to == id)
                disturb(s, id);
        for (std::size_t i = 0; i != s.delayed.size(); ++i)
            go(s, "what was delayed arrives at", s.delayed[i].to, [&](state& t) {
                t.delayed.erase(t.delayed.begin() + static_cast<std::ptrdiff_t>(i));
                deliver(t, s.delayed[i]);
            });
        s.queue.empty() ? rest(s) : work(s);
    }

    /// Visits the state that `change` makes of a copy.
    template <class Change>
    void go(state const& s, char const* what, member_id who, Change change)
    {
        if (way_.size() == steps_max)
            throw violation("the messages never stop");
        ++report_.steps;
        way_.emplace_back(what, who);
        state t = s;
        change(t);
        if (!somebody_absent(t))
            t.absence = 0;
        visit(t);
        way_.pop_back();
    }

    void disturb(state const& s, member_id id)
    {
        auto const& m = s.at(id);
        auto const end = [&](char const* what, input::kind how, std::uint8_t bounds::*bound) {
            for (bool const at_once : {false, true})
                go(s, what, id, [&](state& t) {
                    --(t.left.*bound);
                    if (how == input::kind::wipe)
                        ++t.wiped;
                    auto const its_write = [&](input const& in) {
                        return in.what == input::kind::written && in.to == id;
                    };
                    std::erase_if(t.queue, its_write);
                    std::erase_if(t.delayed, its_write);
                    give(t, {how, id});
                    if (at_once)
                        give(t, {input::kind::start, id});
                });
        };
        if (s.left.lost_disks != 0)
            end("the disk is lost at", input::kind::wipe, &bounds::lost_disks);
        if (!m.core)
            return;
        if (s.left.crashes != 0)
            end("crash of", input::kind::crash, &bounds::crashes);
        if (s.left.crashes != 0 && !m.writing.empty())
            end("crash after a write of", input::kind::crash_written, &bounds::crashes);
        if (s.left.commands != 0 && id == (s.left.commands - 1U) % count + 1)
            go(s, "a command is given to", id, [&](state& t) {
                give(t, {input::kind::command, id, --t.left.commands});
            });
        if (s.left.partitions != 0 && s.cut_off == 0)
            go(s, "the network cuts off", id, [&](state& t) {
                --t.left.partitions;
                t.cut_off = static_cast<std::uint8_t>(id);
            });
        if (s.left.removals != 0 && m.core->lead().leading())
            for (member_id whom = 1; whom <= count; ++whom)
                if (input const in{input::kind::remove, id, whom};
                    !machines_.react(m, in, s.ticks).refused)
                    go(s, "the leader removes", whom, [&](state& t) {
                        --t.left.removals;
                        give(t, in);
                    });
    }

    void work(state const& s)
    {
        static constexpr char const* names[] = {
            "",           "",           "",          "prepare to",
            "promise to", "sync to",    "accept to", "accepted to",
            "learn to",   "learned to", "submit to", "hand_over to"};
        auto const& next = s.queue.front();
        go(s, next.sent ? names[static_cast<int>(next.sent->kind)] : "a write ends at", next.to,
           [&](state& t) { next_in_queue(t); });
        if (s.left.delays == 0)
            return;
        for (bool const lost : {false, true})
            if (next.sent || !lost)
                go(s, lost ? "the next message is lost, to" : "the next event is delayed, at",
                   next.to, [&](state& t) {
                       --t.left.delays;
                       t.queue.erase(t.queue.begin());
                       if (!lost)
                           t.delayed.push_back(next);
                   });
    }

    void rest(state const& s)
    {
        bool const returns = s.absence == 0 || s.absence == absence_max;
        for (member_id id = 1; id <= count; ++id)
            if (returns && !s.at(id).core)
                go(s, "restart of", id, [&](state& t) { give(t, {input::kind::start, id}); });
        if (returns && s.cut_off != 0)
            go(s, "the network heals", 0, [](state& t) { t.cut_off = 0; });
        if (somebody_absent(s)) {
            if (s.absence != absence_max)
                go(s, "time passes", 0, [&](state& t) {
                    ++t.absence;
                    pass_time(t);
                });
        } else if (agree(s)) {
            count_end(s);
        } else if (too_few_disks(s)) {
            ++report_.too_few_disks;
        } else {
            go(s, "time passes", 0, [&](state& t) { pass_time(t); });
        }
    }
    void count_end(state const& s)
    {
        auto const [a, b, c, d, e, f] = s.left;
        if (a + b + c + d + e + f != 0)
            return;
        ++report_.recovered;
        report_.new_leader += s.ahead->core->log().promised() != first_ballot_;
    }

    void pass_time(state& s, unsigned ticks = pause)
    {
        s.ticks = static_cast<std::uint8_t>(s.ticks + ticks);
        if (s.ticks > ticks_max)
            throw violation("the members do not come to agree");
        for (member_id id = 1; id <= count; ++id)
            if (s.at(id).core)
                give(s, {input::kind::time, id});
    }
    void next_in_queue(state& s)
    {
        auto const in = std::move(s.queue.front());
        s.queue.erase(s.queue.begin());
        deliver(s, in);
    }
    void deliver(state& s, input const& in)
    {
        if (s.at(in.to).core && (!in.sent || (s.cut_off != in.to && s.cut_off != in.sent->from)))
            give(s, in);
    }

    void give(state& s, input const& in)
    {
        auto const& r = machines_.react(s.at(in.to), in, s.ticks);
        s.machines[in.to - 1] = r.after;
        observe(s, r);
        std::vector<input> pulses; // They arrive at once.
        for (auto const& next : r.caused)
            (next.sent && next.sent->kind <= message_kind::answer ? pulses : s.queue)
                .push_back(next);
        for (auto const& next : pulses)
            deliver(s, next);
    }

    // -- what must hold
    static void observe(state& s, reaction const& r)
    {
        auto const &own = r.after->chosen, &known = s.ahead->chosen;
        if (auto const [a, b] = std::ranges::mismatch(own, known); a != own.end()) {
            if (b != known.end())
                throw violation("two entries are chosen at " + std::to_string(a - own.begin() + 1));
            require_on_disks(s, r.after->core->log());
            s.ahead = r.after;
        }
        for (auto const& [command, index] : r.applied)
            if (auto const old = std::exchange(s.place[command], static_cast<std::uint8_t>(index));
                old != 0 && old != index)
                throw violation(old == state::nowhere ? "a command without effect is applied"
                                                      : "a command is applied twice");
        for (auto const command : r.without_effect)
            if (std::exchange(s.place[command], state::nowhere) != 0)
                throw violation("a command that was applied is said to have no effect");
    }

    /// The last entry has just been chosen.
    static void require_on_disks(state const& s, replicated_log const& log)
    {
        if (s.ahead->chosen.empty())
            return; // The first entry founds the group.
        auto const last = log.chosen();
        std::size_t have = s.wiped; // A lost disk may have had it.
        for (auto const& m : s.machines) {
            auto const& kept = m->stored->log;
            have += kept.length() >= last && kept.proposed(last) == log.proposed(last);
        }
        if (have <= s.ahead->core->members().voters().size() / 2)
            throw violation("an entry is chosen that is not on a quorum of disks");
    }

    static bool somebody_absent(state const& s)
    {
        return s.cut_off != 0 || !s.delayed.empty() ||
               std::ranges::any_of(s.machines, [](auto const& m) { return !m->core; });
    }
    /// There is a leader, all members vote, all have applied everything that was ever chosen, and no client waits.
    static bool agree(state const& s)
    {
        if (s.ahead->chosen.empty())
            return false;
        bool led = false;
        for (auto const& member : s.ahead->core->members().members) {
            auto const& m = s.at(member.id);
            if (member.role != member_role::voter || member.disk != m.stored->log.disk() ||
                m.waiting != 0 || m.core->point().index != s.ahead->chosen.size() ||
                m.core->log().length() != s.ahead->chosen.size())
                return false;
            led = led || m.core->lead().leading();
        }
        return led;
    }
    /// Such as one of two. Then the group must stand still.
    static bool too_few_disks(state const& s)
    {
        std::size_t voters = 0, intact = 0;
        for (auto const& member : s.ahead->core->members().members)
            if (member.role == member_role::voter) {
                ++voters;
                intact += member.disk == s.at(member.id).stored->log.disk();
            }
        return intact <= voters / 2;
    }

    std::uint64_t print(state const& s)
    {
        words_.clear();
        for (auto const& m : s.machines)
            words_.push_back(m->print);
        for (auto const* const inputs : {&s.queue, &s.delayed}) {
            words_.push_back(inputs->size());
            for (auto const& in : *inputs)
                words_.push_back(in.value + in.to);
        }
        words_.insert(words_.end(), s.ahead->chosen.begin(), s.ahead->chosen.end());
        return printer_.of(xxh3_64(words_.data(), 8 * words_.size()), s.left, s.cut_off, s.ticks,
                           s.absence, s.place);
    }

    machines machines_;
    test::print::printer printer_;
    std::vector<std::uint64_t> words_;
    prints seen_;
    std::vector<std::pair<char const*, member_id>> way_;
    ballot first_ballot_;
    report report_;
};

bounds read_bounds(std::string const& text)
{
    std::istringstream in(text);
    std::array<unsigned, 6> n{};
    for (auto& one : n)
        in >> one;
    INFO("PERDURE_BOUNDS is '" << text << "'; six numbers, each at most " << commands_max);
    REQUIRE((in && std::ranges::max(n) <= commands_max));
    auto const small = [&](std::size_t i) { return static_cast<std::uint8_t>(n[i]); };
    return {small(0), small(1), small(2), small(3), small(4), small(5)};
}

} // namespace

TEST_CASE("replica explored: wherever commands and faults fall, members agree and recover",
          "[replicated][core]")
{
    auto const* const given = std::getenv("PERDURE_BOUNDS");
    for (auto const& text : given ? std::vector<std::string>{given}
                                  : std::vector<std::string>{"1 1 0 0 0 0", "1 0 1 1 0 0"}) {
        auto const found = exploration().run(read_bounds(text));
        std::cout << "bounds " << text << ": " << found.states << " states, " << found.steps
                  << " steps; ends: " << found.recovered << " recovered, " << found.new_leader
                  << " of them with a new leader, " << found.too_few_disks
                  << " with too few disks\n";
        CHECK_THAT(found.failure, Catch::Equals(""));
        CHECK(found.recovered > 0);
        CHECK((found.disk_reads > 0 || read_bounds(text).lost_disks == 0));
    }
}

TEST_CASE("replica explored: disks that report a write too early are found", "[replicated][core]")
{
    auto const found = exploration(true).run({.commands = 1, .delays = 2});
    CHECK_THAT(found.failure, Catch::StartsWith("an entry is chosen that is not on a quorum"));
}
