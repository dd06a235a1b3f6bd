// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "search/group_programs.hpp"
#include "search/machine.hpp"
#include "search/search.hpp"

#include <algorithm>
#include <cstdint>
#include <deque>
#include <memory>
#include <numeric>
#include <set>
#include <string>
#include <vector>

namespace {

using namespace search;

/** A group with default options and without faults, on links that are slow or long.
 *
 *  Each seed draws one situation. In all, every member applies each acknowledged command once, and
 *  in the same order. The other promises:
 *
 *  Members and a client send bursts of commands over equal links.
 *  1. A burst succeeds if the links carry it in a fraction of the callers' patience.
 *  2. Once any burst has drained, commands are quick again at all members.
 *  3. Little is sent twice, and the leader stays.
 *
 *  Callers keep equal links full.
 *  4. The leader stays, no call fails, and the commands use nearly all of the leader's link.
 *     The leader also stays if TCP starves one follower for seconds, or all but one for a moment.
 *
 *  On a fast network with a steady load, single members get a rate and a delay, at once or gradually.
 *  5. While a majority is well connected, its commands are quick again within 10 s, and it leads.
 *
 *  A leader freezes under a new or steady load, on a fast network or beside a slow member.
 *  6. It is replaced within 1.5 election timeouts, if a majority has good links without it. It
 *     freezes between two batches, because a freeze just after it announces a burst takes longer.
 */
class slow_links {
public:
    explicit slow_links(run const& r) : run_(r), simulator_(r.seed(), links_of(r))
    {
        perdure::member_id founders = 3;
        if (situation_of(r) == situation::uneven_links)
            r.draw("founders", founders, {4, 5, 5, 5}, 4);
        else if (situation_of(r) == situation::bursts)
            r.draw("founders", founders, {2, 5});
        else
            r.draw("founders", founders, {5}, 2);
        perdure::replicated_options o{.directory = "disk", .group = "ledgers"};
        for (perdure::member_id id = 1; id <= founders; ++id)
            o.members.push_back({id, hosts_.emplace_back(simulator_, text('m', id)).address(7000)});
        auto const connections = [is_shared = r.has("connections")] {
            return is_shared ? std::make_shared<perdure::shared_connections>() : nullptr;
        };
        members_.resize(founders);
        for (auto& host : hosts_) {
            ++o.self;
            host.install([this, o, connections](machine& m) {
                auto own = o;
                own.connections = connections();
                auto made = std::make_shared<ledger_member_of<new_ledger<false>>>(m.world(), own);
                made->open([](error_code ec, auto const&) {
                    require(!ec, "a member does not open: ", ec);
                });
                members_[o.self - 1] = made.get();
                return made;
            });
        }
        hosts_.emplace_back(simulator_, "client").install([this, o, connections](machine& m) {
            perdure::replicated_client_options const own{
                .members = o.members, .group = o.group, .connections = connections()};
            auto made = std::make_shared<ledger_client>(m.world(), own);
            client_ = made.get();
            return made;
        });
        simulator_.trace().listen([this](simulation::trace_record const& t) {
            auto const is_follower = [this](std::uint32_t id) {
                return id != leader_ && id <= members_.size();
            };
            if (t.event == simulation::event::bytes_delivered)
                (is_follower(t.process) && is_follower(t.peer) ? between_followers_ : delivered_) +=
                    t.amount;
        });
    }

    void run_all()
    {
        simulator_.run_for(2s + 40 * round_trip());
        require_quick_commands("a group on slow links does not start");
        for (auto const* const step : {"0", "1"}) {
            auto random = run_.random_for(text("burst ", step));
            if (run_.makes(step))
                go_through(situation_of(run_), random);
        }
        check_histories();
        for (auto const& host : hosts_)
            host.kill();
    }

private:
    static constexpr std::uint64_t command_overhead =
        150; ///< In bytes, with its share of the answers.

    enum class situation : std::uint8_t { bursts, full_links, uneven_links, frozen_leader };

    static situation situation_of(run const& r)
    {
        if (r.random_for("uneven").chance(0.4))
            return situation::uneven_links;
        using enum situation;
        auto random = r.random_for("situation");
        return one_of<situation>(random, {bursts, bursts, full_links, full_links, frozen_leader});
    }
    void go_through(situation s, random_stream& random)
    {
        switch (s) {
        case situation::bursts:
            return burst(random);
        case situation::full_links:
            return full_links(random);
        case situation::uneven_links:
            return uneven_links(random);
        case situation::frozen_leader:
            return frozen_leader(random);
        }
    }

    static simulation::options links_of(run const& r)
    {
        auto random = r.random_for("links");
        simulation::options o;
        o.network.stream_window = 4 << 20;
        auto const s = situation_of(r);
        if (s == situation::uneven_links || s == situation::frozen_leader)
            return o;
        auto const megabits = s == situation::bursts
                                  ? one_of<std::uint64_t>(random, {10, 10, 50, 100})
                                  : one_of<std::uint64_t>(random, {2, 2, 5});
        note("with ", megabits, " Mbit/s");
        o.network.bytes_per_second = megabits * 125'000;
        r.draw("network.delay_min", o.network.delay_min, {5ms, 30ms, 150ms, 250ms}, 3);
        return o;
    }
    duration round_trip() const { return 2 * simulator_.options().network.delay_min; }
    duration time_for(std::uint64_t bytes) const
    {
        return 1us * static_cast<std::int64_t>(bytes * 1'000'000 /
                                               simulator_.options().network.bytes_per_second);
    }

    void burst(random_stream& random)
    {
        auto const size = one_of<std::uint64_t>(random, {3'000, 30'000, 300'000, 3'000'000});
        auto const total = one_of<std::uint64_t>(random, {1'000'000, 3'000'000, 9'000'000});
        auto const count = std::clamp<std::uint64_t>(total / size, 1, 1000);
        auto const caller = random.below(hosts_.size());
        note(simulator_.now(), ' ', count, " commands of ", size, " bytes from ",
             hosts_[caller].name, ", while m", leader_, " leads");

        // A command goes to the leader, and from there to each follower. A client whose queue to
        // the leader is full uses a follower, which is one more hop.
        bool const is_client = caller == members_.size();
        auto const bytes = count * (size + command_overhead);
        auto const needed = bytes * (members_.size() + (is_client && bytes > 4'000'000 ? 1 : 0));
        auto const rounds = 1 + std::max<std::uint64_t>(bytes >> 20, is_client ? count / 64 : 0);
        auto const ideal = time_for(needed) + 2 * static_cast<int>(rounds) * round_trip();

        auto const began = simulator_.now();
        delivered_ = elections_ = 0;
        auto const failure = execute(caller, count, size);
        note("  they end after ", simulator_.now() - began, ", and the links need ", ideal);
        reached(failure ? "overloaded link" : "burst on a slow link");
        while (simulator_.now() < began + 2 * ideal + 1s)
            pass();
        note("  ", delivered_, " bytes for ", needed, ", and ", elections_, " changes of leader");
        auto const heartbeats = members_.size() * members_.size() * 10'000 *
                                static_cast<std::uint64_t>((simulator_.now() - began) / 1s);
        require_quick_commands("a group does not recover from a burst");
        require(!failure || ideal > 4s, "commands fail that the links can carry; ", failure);
        require(elections_ == 0, "a burst changes the leader; ", elections_, " times");
        require(delivered_ <= needed * 5 / 4 + heartbeats, "a burst is sent repeatedly; ",
                delivered_, " bytes for ", needed);
    }

    /// Each caller begins its next command when the last one has ended.
    void full_links(random_stream& random)
    {
        auto size = one_of<std::uint64_t>(random, {10'000, 10'000, 100'000, 900'000});
        while (time_for(size * members_.size()) + 4 * round_trip() > 8s)
            size = size * 3 / 4; // One command must fit into the callers' patience.
        auto const each = time_for((size + command_overhead) * (members_.size() - 1));
        auto const callers = static_cast<std::size_t>(std::max<std::int64_t>(5s / each, 1));
        auto const* const where = one_of<char const*>(random, {"leader", "members", "client"});
        note(simulator_.now(), ' ', callers, " callers in the ", where, " send commands of ", size,
             " bytes, while m", leader_, " leads");

        auto const began = simulator_.now();
        auto const end = began + 25s;
        auto const ended = ended_;
        failure_ = {};
        elections_ = delivered_ = between_followers_ = 0;
        for (std::size_t i = 0; i != callers; ++i)
            begin_commands(*where == 'l'   ? leader_ - 1
                           : *where == 'm' ? (leader_ + i) % members_.size()
                                           : members_.size(),
                           1, size, end);
        if (random.chance(0.3))
            return starve_followers(random, end, *where == 'l');
        while (simulator_.now() < end)
            pass();
        await_commands(); // All callers' commands may end at once, so no fixed time can count them.
        auto const done = static_cast<std::int64_t>(ended_ - ended);
        auto const length = simulator_.now() - began;
        reached("links that stay full");
        require(elections_ == 0, "equal links change the leader; ", elections_, " times");
        require(!failure_, "commands fail that the links can carry; ", failure_);
        auto const followers = members_.size() - 1;
        note("  followers exchange ", between_followers_, " bytes, and the leader ", delivered_);
        require(between_followers_ <= followers * delivered_ / 3,
                "measurements load the links too much; ", between_followers_, " bytes");
        // The link rests while the commands of a few callers travel to the leader.
        auto const rest = callers < 8 ? time_for(size) + 2 * round_trip() : duration();
        auto const possible = (length - time_for(size * callers)) / (each + rest);
        note("  ", done, " commands end, and the links can carry ", possible);
        require(done + 1 >= possible * 85 / 100, "commands leave full links unused; ", done, " of ",
                possible);
        simulator_.run_for(2 * each);
        require_quick_commands("a group does not recover from full links");
    }

    /// @param is_announced  The burst begins at once. Before it, a silent leader must be replaced.
    void starve_followers(random_stream& random, duration end, bool is_announced)
    {
        // A moment outlasts a burst's usual patience, and ends before TCP's third repetition.
        bool const is_moment =
            is_announced && members_.size() > 3 && round_trip() < 100ms && random.chance(0.7);
        simulator_.run_for(100ms * static_cast<int>(1 + random.below(is_moment ? 10 : 100)));
        reached(is_moment ? "starved majority" : "starved follower");
        for (std::size_t i = 0; i != (is_moment ? members_.size() - 2 : 1); ++i) {
            auto const& starved = hosts_[(leader_ + i) % members_.size()].name;
            note(simulator_.now(), ' ', starved, " hears nothing of the leader");
            simulator_.block(hosts_[leader_ - 1].name, starved);
        }
        simulator_.run_for(is_moment ? 1350ms : one_of<duration>(random, {2s, 4s, 8s}));
        simulator_.heal();
        while (simulator_.now() < end)
            pass();
        await_commands();
        require(elections_ == 0, "a starved follower changes the leader; ", elections_, " times");
        simulator_.run_for(40s); // That follower needs the entries again.
        require_quick_commands("a group does not recover from a starved follower");
    }

    void frozen_leader(random_stream& random)
    {
        auto const size = one_of<std::uint64_t>(random, {10, 256, 10'000});
        auto const caller = (leader_ + random.below(members_.size() - 1)) % members_.size();
        note(simulator_.now(), " 8 callers in ", hosts_[caller].name, " send ", size, " bytes");
        auto const freezes_at = simulator_.now() + one_of<duration>(random, {1ms, 75ms, 600ms}) +
                                1ms * static_cast<int>(random.below(75));
        while (simulator_.now() < freezes_at) {
            begin_commands(caller, 8, size);
            simulator_.run_for(10ms);
        }
        begin_commands(caller, 8, size);
        require_failover(caller, "frozen leader under load");
        while (simulator_.now() < freezes_at + 5s)
            pass();
    }

    void limit_link(std::size_t member, std::uint64_t rate, duration delay)
    {
        simulation::detail::cluster_access::limit_link(simulator_, hosts_[member].name, rate,
                                                       delay);
    }

    struct slow_link {
        std::size_t member = 0;
        std::uint64_t rate = 0;
        duration delay{};
    };
    /// Draws slow links for a minority, most often with the leader among them.
    /// @param good  all members; it keeps the others
    std::vector<slow_link> draw_links(random_stream& random, std::vector<std::size_t>& good)
    {
        std::vector<slow_link> slow;
        std::uint64_t const thinnest = run_.has("connections") ? 125'000 : 20'000;
        for (auto left = 1 + random.below(2); left != 0 && 2 * (good.size() - 1) > members_.size();
             --left) {
            auto bad = std::ranges::find(good, leader_ - 1);
            if (bad == good.end() || random.chance(0.3))
                bad = good.begin() + static_cast<std::ptrdiff_t>(random.below(good.size()));
            auto const rate = one_of<std::uint64_t>(random, {0, 0, thinnest, 125'000, 190'000});
            auto const delay = rate == 0 ? one_of<duration>(random, {35ms, 100ms, 400ms})
                                         : one_of<duration>(random, {0ms, 0ms, 50ms});
            note(simulator_.now(), ' ', hosts_[*bad].name, " gets ", rate,
                 " bytes a second and a delay of ", delay, ", while m", leader_, " leads");
            slow.push_back({*bad, rate, delay});
            good.erase(bad);
        }
        return slow;
    }

    void uneven_links(random_stream& random)
    {
        pass();
        std::vector<std::size_t> good(members_.size());
        std::iota(good.begin(), good.end(), 0);
        auto const slow = draw_links(random, good);
        auto const caller = good[random.below(good.size())];
        bool const uses_client = random.chance(0.3);
        note("  200 kB a second come from ", uses_client ? "the client" : hosts_[caller].name);
        auto const load_for = [&, from = uses_client ? members_.size() : caller](duration time) {
            for (auto const end = simulator_.now() + time; simulator_.now() < end; pass())
                begin_commands(from, 1, 10'000);
        };
        int const steps = random.chance(0.3) ? 10 : 1;
        note("  the links change in ", steps, " steps");
        for (int step = 1; step <= steps; ++step) {
            load_for(step == 1 ? 0ms : 500ms);
            for (auto const& [member, rate, delay] : slow)
                limit_link(member, rate << (steps - step) / 2, delay * step / steps);
        }
        // Shared connections have the timeout of their slowest process.
        load_for(run_.has("connections") ? 20s : 10s);
        leader_ = members_[caller]->group().status().leader; // A slow member may not know yet.
        elections_ = 0;
        slowest_ = {};
        auto const ended = ended_;
        load_for(5s);
        require(ended_ - ended >= 99 && slowest_ < 50ms && elections_ == 0 &&
                    std::ranges::count(good, leader_ - 1) == 1,
                "a well connected majority makes no progress; ", ended_ - ended,
                " commands end, after up to ", slowest_, statuses());
        if (2 * (good.size() - 1) > members_.size() && !run_.has("connections"))
            require_failover(good[good[0] == leader_ - 1 ? 1 : 0],
                             "frozen leader beside a slow member");

        note(simulator_.now(), " all links are good again");
        for (std::size_t i = 0; i != members_.size(); ++i)
            limit_link(i, 0, {});
        load_for(8s);
        require_quick_commands("a group does not recover from slow links");
    }

    void require_failover(std::size_t caller, char const* name)
    {
        auto const& frozen = hosts_[leader_ - 1].name;
        auto const began = simulator_.now();
        note(began, ' ', frozen, " freezes");
        reached(name);
        simulator_.freeze(frozen);
        auto const ec = execute(caller, 1, 10);
        // execute() looks every 50 ms.
        require(!ec && simulator_.now() - began <= 500ms,
                "a frozen leader is replaced late, after ", simulator_.now() - began, statuses());
        simulator_.thaw(frozen);
    }

    void require_quick_commands(char const* otherwise)
    {
        for (std::size_t caller = 0; caller != hosts_.size(); ++caller) {
            auto const began = simulator_.now();
            auto const ec = execute(caller, 1, 10);
            auto const took = simulator_.now() - began;
            require(!ec && took <= 500ms + 8 * round_trip(), otherwise, "; a command of ",
                    hosts_[caller].name, " takes ", took, ": ", ec, statuses());
        }
    }

    /// Until `repeats_until`, another command follows each one that succeeds.
    void begin_commands(std::size_t caller, std::uint64_t count, std::uint64_t size,
                        duration repeats_until = {})
    {
        ledger_access* const at = caller == members_.size() ? client_ : members_[caller];
        begun_ += count;
        hosts_[caller].post([=, this, began = simulator_.now()] {
            for (std::uint64_t i = 0; i != count; ++i) {
                auto const id = ++last_id_;
                at->execute({}, search::write{id, 0, std::string(size, 'x')},
                            [=, this](error_code ec, std::uint64_t) {
                                ++ended_;
                                slowest_ = std::max(slowest_, simulator_.now() - began);
                                if (ec)
                                    failure_ = ec;
                                else
                                    acknowledged_.insert(id);
                                if (!ec && simulator_.now() < repeats_until)
                                    begin_commands(caller, 1, size, repeats_until);
                            });
            }
        });
    }
    void await_commands()
    {
        for (auto const end = simulator_.now() + 60s; ended_ != begun_ && simulator_.now() < end;)
            pass();
        require(ended_ == begun_, "an operation never completes;", statuses());
    }
    /// Runs concurrent commands to their ends, and returns the last error.
    error_code execute(std::size_t caller, std::uint64_t count, std::uint64_t size)
    {
        failure_ = {};
        begin_commands(caller, count, size);
        await_commands();
        return failure_;
    }

    /// Lets a moment pass, and counts the changes of leader.
    void pass()
    {
        simulator_.run_for(50ms);
        auto const leads = [this](perdure::member_id id) {
            return id != 0 && members_[id - 1]->group().status().leader == id;
        };
        if (leads(leader_))
            return;
        for (perdure::member_id id = 1; id <= members_.size(); ++id)
            if (leads(id)) {
                note("  ", simulator_.now(), " m", id, " leads");
                leader_ = id;
                ++elections_;
                return;
            }
    }

    void check_histories()
    {
        simulator_.run_for(1s + 2 * round_trip());
        auto const& history = members_.front()->state().history;
        for (auto const* const m : members_)
            require(m->state().history == history, "members have different histories;", statuses());
        std::set<command_id> const applied(history.begin(), history.end());
        require(applied.size() == history.size(), "a command takes effect twice");
        require(std::ranges::includes(applied, acknowledged_), "an acknowledged command is lost");
    }

    std::string statuses() const
    {
        std::string all;
        for (auto* const m : members_)
            all += text("\n  ", m->group().status());
        return all;
    }

    run const& run_;
    std::deque<machine> hosts_; ///< Those of the members, and then the client's.
    std::vector<ledger_member*> members_;
    ledger_access* client_ = nullptr;
    command_id last_id_ = 0;
    std::set<command_id> acknowledged_;
    perdure::member_id leader_ = 0;
    std::uint64_t delivered_ = 0, elections_ = 0; ///< Since the last burst began.
    std::uint64_t between_followers_ = 0;         ///< These bytes do not count as `delivered_`.
    std::uint64_t begun_ = 0, ended_ = 0;         ///< Commands.
    duration slowest_{};
    error_code failure_;
    simulation::cluster simulator_;
};

} // namespace

TEST_CASE("search: a group on slow links")
{
    search::seed_search("slow_links", [](run const& r) { slow_links(r).run_all(); })(40);
}
