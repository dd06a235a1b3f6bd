// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "support/seeds.hpp"
#include <perdure/replicated/coordination.hpp>
#include <perdure/replicated/replicated.hpp>
#include <perdure/simulation/cluster.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <iterator>
#include <map>
#include <memory>
#include <optional>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

/* An operator does to a group what docs/machines.md allows, one thing at a time and in a drawn order. Every change must succeed, and every member
 * must then answer as one counter would. A second search compares locks with a queue for each name.
 *
 * PERDURE_SEEDS says how many seeds; PERDURE_SEED is the first.
 */

using namespace perdure;
using namespace std::chrono_literals;

namespace {

struct letters {
    static inline letters const* faulty = nullptr; ///< This one has another `apply`.
    std::size_t count = 0;
    std::size_t apply(std::string const& text) { return count += text.size() + (this == faulty); }
    void serialize(auto& archive, unsigned) { archive& count; }
};

class operated_group {
    using member = basic_replicated<letters, std::string, simulation::world>;

public:
    explicit operated_group(std::uint64_t seed) : draw_(seed, "test"), machines_(seed)
    {
        letters::faulty = nullptr;
        if (draw_.chance(0.7))
            options_.network.message_bytes_max = 16384U << draw_.below(4);
        if (draw_.chance(0.5))
            options_.consensus.bytes_under_way = std::size_t{1024} << draw_.below(8);
        options_.storage.snapshot_every_bytes = std::uint64_t{1000} << draw_.below(12);
        for (auto n = draw_.between(1, 4); n != 0; --n)
            members_[++last_id_];
        for (auto const& [id, unused] : members_)
            install(id);
    }

    /// Stops the test case at the first violation.
    void play()
    {
        for (int i = 0; i != 12; ++i) {
            use_all();
            act();
        }
        use_all();
        bool const differs = members_.size() > 1 && draw_.chance(0.3);
        if (differs)
            letters::faulty = &at(any()).state();
        for (int i = 0; i != 5; ++i) {
            at(any()).async_execute("x", [](error_code, std::size_t) {});
            machines_.run_for(1s);
        }
        bool reported = false;
        for (auto const& [id, unused] : members_)
            for (auto const& m : at(id).status().members)
                reported |= m.differs != 0;
        require(reported == differs, differs ? "nobody reports that a member differs"
                                             : "equal members are reported to differ");
    }

private:
    struct machine {
        std::vector<member_address> listed; ///< In its options.
        std::weak_ptr<member> running;
    };

    static std::string name(member_id id) { return std::to_string(id); }
    member& at(member_id id) { return *members_.at(id).running.lock(); }
    member_id any()
    {
        return std::next(members_.begin(), draw_.between(0, std::ssize(members_) - 1))->first;
    }
    std::string address(member_id id)
    {
        return machines_.address(name(id)).to_string() + ':' + std::to_string(port_);
    }
    void list_all_at(member_id id)
    {
        auto& listed = members_.at(id).listed;
        listed.clear();
        for (auto const& [other, unused] : members_)
            listed.push_back({other, address(other)});
    }
    void install(member_id id)
    {
        list_all_at(id);
        machines_.add(name(id), [this, id](simulation::world const& w) {
            auto o = options_;
            o.self = id;
            o.members = members_.at(id).listed;
            auto m = std::make_shared<member>(w, std::move(o));
            m->async_open([this](error_code ec, replicated_report const&) {
                CHECK(!ec);
                --opening_;
            });
            ++opening_;
            members_.at(id).running = m;
            return m;
        });
    }

    void require(bool holds, std::string const& otherwise)
    {
        if (holds)
            return;
        std::ostringstream all;
        for (auto const& [id, m] : members_)
            if (auto const running = m.running.lock())
                all << '\n' << running->status();
        FAIL(otherwise << ", after: " << done_ << all.str());
    }

    /// Waits for what `begin(handler)` asks for.
    template <class F>
    void change(std::string const& what, F begin)
    {
        done_ = what;
        std::optional<error_code> ended;
        begin([&ended](error_code ec) { ended = ec; });
        REQUIRE(machines_.run_until([&] { return ended.has_value(); }, 1min));
        require(!*ended, "a change ends with '" + ended->message() + "'");
    }

    void act()
    {
        auto const who = any(), by = any();
        auto const asked = "member " + name(by) + " is asked to ";
        switch (draw_.below(7)) {
        case 0:
        case 1: {
            if (members_.size() == 5)
                return;
            auto const id = ++last_id_;
            members_[id];
            install(id);
            return change(asked + "add " + name(id), [&](auto handler) {
                at(by).async_add_member(id, address(id), member_role::voter, handler);
            });
        }
        case 2:
            if (members_.size() == 1)
                return;
            change(asked + "remove " + name(who),
                   [&](auto handler) { at(by).async_remove_member(who, handler); });
            machines_.crash(name(who));
            members_.erase(who);
            return;
        case 3:
            return change(asked + "hand over to " + name(who),
                          [&](auto handler) { at(by).async_hand_over(who, handler); });
        case 4:
            done_ = "all members move";
            ++port_;
            for (auto const& [id, unused] : members_)
                machines_.crash(name(id));
            for (auto const& [id, unused] : members_) {
                list_all_at(id);
                machines_.restart(name(id));
            }
            return;
        default:
            done_ = "member " + name(who) + " crashes";
            machines_.crash(name(who));
            if (members_.size() >= 3 && draw_.chance(0.7)) {
                done_ += " and loses its disk";
                machines_.wipe(name(who));
            }
            if (draw_.chance(0.3)) // Else it keeps an outdated list.
                list_all_at(who);
            machines_.run_for(draw_.exponential(1s));
            machines_.restart(name(who));
        }
    }

    /// Gives each member a command, and waits until the group is whole.
    void use_all()
    {
        REQUIRE(machines_.run_until([this] { return opening_ == 0; }, 1min));
        for (auto const& [id, unused] : members_)
            execute(id, draw_.chance(0.05) ? draw_.below(std::uint64_t{16384} << draw_.below(6))
                                           : 1 + draw_.below(100));
        for (int i = 0; i != 300 && !whole(); ++i)
            machines_.run_for(100ms);
        require(whole(), "the members do not converge");
    }
    void execute(member_id id, std::size_t size)
    {
        std::optional<error_code> ended;
        std::size_t result = 0;
        at(id).async_execute(std::string(size, 'x'), [&](error_code ec, std::size_t count) {
            ended = ec;
            result = count;
        });
        REQUIRE(machines_.run_until([&] { return ended.has_value(); }, 1min));
        if (*ended == errc::too_large && size + 1000 > options_.network.message_bytes_max)
            return;
        count_ += size;
        if (*ended == errc::result_forgotten) // It took effect, and came back in a snapshot.
            return;
        auto const what = "a command of " + std::to_string(size) + " bytes at member " + name(id);
        require(!*ended, what + " ends with '" + ended->message() + "'");
        require(result == count_,
                what + " returns " + std::to_string(result) + ", not " + std::to_string(count_));
    }
    bool whole()
    {
        return std::ranges::all_of(members_, [this](auto const& one) {
            auto const all = at(one.first).status().members;
            return at(one.first).state().count == count_ && all.size() == members_.size() &&
                   std::ranges::all_of(all, [](member_status const& m) {
                       return m.reachable && m.lag == 0 && m.role == member_role::voter;
                   });
        });
    }

    simulation::random_stream draw_;
    replicated_options options_{.directory = "state"};
    std::map<member_id, machine> members_;
    member_id last_id_ = 0;
    int port_ = 7000;
    int opening_ = 0;
    std::size_t count_ = 0;                 ///< What one counter would hold.
    std::string done_ = "the group begins"; ///< The operator's last action.
    simulation::cluster machines_;
};

} // namespace

TEST_CASE("operation search: a group stays one counter, whatever its operator changes",
          "[replicated][sim]")
{
    for (auto const seed : searched_seeds(30, {72, 127, 965888553})) {
        INFO("again: PERDURE_SEED="
             << seed << " PERDURE_SEEDS=1 tests/run.sh evidence/operation_search -- oper*");
        operated_group(seed).play();
    }
}

TEST_CASE("lock search: the first who asks has a lock, whatever other locks and keys are called",
          "[replicated][sim]")
{
    for (auto const seed : searched_seeds(30)) {
        INFO("again: PERDURE_SEED="
             << seed << " PERDURE_SEEDS=1 tests/run.sh evidence/operation_search -- lock*");
        simulation::cluster machines(seed);
        auto& draw = machines.random();
        machines.add("a", [](simulation::world const&) {});
        replicated_options o{.directory = "state", .self = 1};
        o.members.push_back({1, machines.address("a").to_string() + ":7000"});
        o.storage.snapshot_every_bytes = 2000;
        basic_coordination<simulation::world> shared(machines.world_of("a"), o);
        shared.async_open([](error_code ec, replicated_report const&) { CHECK(!ec); });
        machines.run_for(3s);

        std::map<std::string, std::deque<std::shared_ptr<coordination_lease>>> queues;
        for (int i = 0; i != 100; ++i) {
            std::string name;
            for (auto n = draw.between(1, 3); n != 0; --n)
                name += "a0/"[draw.below(3)];
            auto& queue = queues[name];
            auto const what = draw.below(4);
            if (what == 0)
                shared.async_set(name, "a setting")([](error_code ec, auto) { CHECK(!ec); });
            else if (what == 1)
                shared.async_erase(name)([](error_code ec, auto) { CHECK(!ec); });
            else if (what == 2 && !queue.empty())
                queue.pop_front();
            else
                shared.async_lock(name)(
                    [mine = queue.emplace_back(std::make_shared<coordination_lease>())](
                        error_code, coordination_lease const& got) { *mine = got; });
            machines.run_for(draw.between(100ms, 1s));
            for (auto const& [lock, all] : queues)
                for (auto const& one : all)
                    if (one->held() != (one == all.front()))
                        FAIL("lock '" << lock
                                      << (one->held() ? "' is held out of turn"
                                                      : "' is free, and is not granted"));
        }
    }
}
