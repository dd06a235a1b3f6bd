// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "search/group_programs.hpp"
#include "search/machine.hpp"
#include "search/search.hpp"

#include <algorithm>
#include <cstdint>
#include <deque>
#include <memory>
#include <set>
#include <string>
#include <vector>

namespace {

using namespace search;

/** A group with default options and without faults, on links that are slow or long.
 *
 *  Members and a client send bursts of commands. The promises:
 *  1. A burst succeeds if the links carry it in a fraction of the callers' patience.
 *  2. Once any burst has drained, commands are quick again at all members.
 *  3. Little is sent twice, and a burst causes at most one change of leader.
 *  4. All members apply each acknowledged command once, and in the same order.
 */
class slow_links {
public:
    explicit slow_links(run const& r) : run_(r), simulator_(r.seed(), links_of(r))
    {
        perdure::member_id founders = 3;
        r.draw("founders", founders, {2, 5});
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
            if (t.event == simulation::event::bytes_delivered)
                delivered_ += t.amount;
        });
    }

    void run_all()
    {
        simulator_.run_for(2s + 40 * round_trip());
        require_quick_commands("a group on slow links does not start");
        for (auto const* const step : {"0", "1"}) {
            auto random = run_.random_for(text("burst ", step));
            if (run_.makes(step))
                burst(random);
        }
        check_histories();
        for (auto const& host : hosts_)
            host.kill();
    }

private:
    static constexpr std::uint64_t command_overhead =
        150; ///< In bytes, with its share of the answers.

    static simulation::options links_of(run const& r)
    {
        auto random = r.random_for("links");
        simulation::options o;
        auto const megabits = one_of<std::uint64_t>(random, {10, 10, 50, 100});
        note("with ", megabits, " Mbit/s");
        o.network.bytes_per_second = megabits * 125'000;
        o.network.stream_window = 4 << 20;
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
        require(elections_ <= 1, "a burst changes the leader ", elections_, " times");
        // A new leader must send the uncommitted commands once more.
        require(delivered_ <= (1 + elections_) * needed * 5 / 4 + heartbeats,
                "a burst is sent repeatedly; ", delivered_, " bytes for ", needed);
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

    /// Runs concurrent commands to their ends, and returns the last error.
    error_code execute(std::size_t caller, std::uint64_t count, std::uint64_t size)
    {
        ledger_access* const at = caller == members_.size() ? client_ : members_[caller];
        error_code failure;
        std::uint64_t ended = 0;
        hosts_[caller].post([&] {
            for (std::uint64_t i = 0; i != count; ++i) {
                auto const id = ++last_id_;
                at->execute({}, search::write{id, 0, std::string(size, 'x')},
                            [&, id](error_code ec, std::uint64_t) {
                                ++ended;
                                if (ec)
                                    failure = ec;
                                else
                                    acknowledged_.insert(id);
                            });
            }
        });
        for (auto const end = simulator_.now() + 60s; ended != count && simulator_.now() < end;)
            pass();
        require(ended == count, "an operation never completes;", statuses());
        return failure;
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
    simulation::cluster simulator_;
};

} // namespace

TEST_CASE("search: a group on slow links")
{
    search::seed_search("slow_links", [](run const& r) { slow_links(r).run_all(); })(40);
}
