// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "support/seeds.hpp"
#include "support/tally.hpp"
#include <perdure/replicated/replicated.hpp>
#include <perdure/simulation/cluster.hpp>
#include <perdure/simulation/diagram.hpp>
#include <perdure/simulation/history.hpp>
#include <perdure/simulation/linearizability.hpp>
#include <perdure/simulation/random.hpp>
#include <perdure/snapshot/slices.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <cstdlib>
#include <fstream>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

/* Clients of a replicated store while machines lose power and disks, freeze and fall apart in every way. Each history has to be
 * linearizable, and once the faults end, the group has to go on.
 *
 * PERDURE_SEEDS says how many; PERDURE_SEED is the first; PERDURE_DIAGRAM a file for a picture of the last one's end;
 * PERDURE_RECORD a file for the last one's history.
 */
using namespace perdure;
using namespace std::chrono_literals;

namespace {

/// Takes what is in a cell out and puts a value in; or only looks.
struct request {
    std::uint32_t key = 0;
    std::uint64_t value = 0;
    bool look = false;
    void serialize(auto& archive, unsigned) { archive& key& value& look; }
    friend std::ostream& operator<<(std::ostream& out, request const& r)
    {
        return r.look ? out << "look at " << r.key : out << "put " << r.value << " into " << r.key;
    }
};

struct cells {
    std::map<std::uint32_t, std::uint64_t> values;
    std::uint64_t look(std::uint32_t key) const
    {
        auto const at = values.find(key);
        return at == values.end() ? 0 : at->second;
    }
    std::uint64_t apply(request const& r) { return std::exchange(values[r.key], r.value); }
    void serialize(auto& archive, unsigned) { archive& values; }
};

/// The same, whose snapshots are taken in slices while commands go on: what a slice takes lets time pass.
struct sliced_cells : cells {
    static constexpr bool replay_is_idempotent = true;
    struct slices_type {
        ordered_slices<std::map<std::uint32_t, std::uint64_t>> some;
        std::uint64_t began;
        bool operator()(portable_oarchive& ar)
        {
            ar << std::string(400'000, '.');
            bool const more = some(ar);
            changes_meanwhile += more ? 0 : changes - began;
            return more;
        }
    };
    static inline std::uint64_t changes = 0, changes_meanwhile = 0; ///< Of all members.
    std::uint64_t apply(request const& r) { return ++changes, cells::apply(r); }
    slices_type slices() const { return {ordered_slices(values, 1), changes}; }
    void load_slices(portable_iarchive& ar)
    {
        while (true) {
            std::string padding;
            std::uint64_t count = 0;
            ar >> padding >> count;
            if (count == 0)
                return;
            std::pair<std::uint32_t, std::uint64_t> cell;
            ar >> cell.first >> cell.second;
            values.insert(cell);
        }
    }
};

/// The same for the judge, who looks at one cell at a time.
struct cell {
    std::uint64_t value = 0;
    std::uint64_t apply(request const& r) { return r.look ? value : std::exchange(value, r.value); }
    bool operator==(cell const&) const = default;
    static std::uint32_t key(request const& r) { return r.key; }
    static bool reads(request const& r) { return r.look; }
};

using history = simulation::history<request, std::uint64_t>;

struct client {
    std::uint64_t number = 0;
    std::optional<history::call_id> call{};
    std::string at{};              ///< Whom it asked,
    std::uint32_t incarnation = 0; ///< and which life of it.
    std::shared_ptr<bool> done{};
};

simulation::options surroundings(simulation::random_stream& draw)
{
    simulation::options o;
    o.network.delay_min = 100us;
    o.network.delay_tail = std::chrono::microseconds(draw.between(200, 20'000));
    o.disk.write_tail = 200us;
    o.disk.sync_tail = std::chrono::microseconds(draw.between(100, 10'000));
    return o;
}

template <class State>
class run {
    using member = basic_replicated<State, request, simulation::world>;

public:
    explicit run(std::uint64_t seed)
        : draw_(seed, "test"),
          machines_(seed, surroundings(draw_)),
          last_(machines_, 1min),
          history_([this] { return machines_.now(); })
    {
        count_ = draw_.between(0, 3) == 0 ? 5 : 3;
        if (count_ == 5 && draw_.between(0, 1) == 0)
            sizes_ = {.promises = 4, .acceptances = 2};
        for (unsigned i = 0; i != count_; ++i)
            listed_.push_back({i + 1, machines_.address(name(i)).to_string() + ":7000"});
        for (unsigned i = 0; i != count_; ++i)
            machines_.add(name(i), [this, i](simulation::world const& w) { return start(w, i); });
        for (std::uint64_t i = 0; i != clients_.size(); ++i)
            clients_[i].number = i;
    }

    void faults(simulation::duration length)
    {
        auto const end = machines_.now() + length;
        auto next = machines_.now() + 1s; // The group begins when all are there.
        while (machines_.now() < end) {
            machines_.run_for(1ms);
            for (auto& c : clients_)
                serve(c);
            if (machines_.now() < next || (replacing_ && !whole()))
                continue;
            replacing_ = false;
            next = machines_.now() + std::chrono::milliseconds(draw_.between(5, 700));
            harm();
            if (replacing_)
                next = machines_.now() + 2s; // By then the others know.
        }
    }

    /// Ends all faults. @returns false if the group does not go on.
    bool recovers()
    {
        mend();
        clients_ = {};
        auto const goes_on = [&] {
            for (unsigned i = 0; i != count_; ++i) {
                auto const m = members_[i].lock();
                auto const s = m->status();
                if (s.leader == 0 || s.applied < s.chosen || s.age < 0ns || s.age > 1s)
                    return false;
            }
            return same_everywhere();
        };
        for (int i = 0; i != 100 && !goes_on(); ++i) {
            for (unsigned k = 0; k != count_; ++k)
                members_[k].lock()->async_query([](cells const&) { return 0; },
                                                [](error_code, int) {});
            machines_.run_for(100ms);
        }
        for (unsigned k = 0; k != count_; ++k)
            UNSCOPED_INFO(members_[k].lock()->status());
        return goes_on();
    }

    history const& seen() const { return history_; }
    simulation::diagram const& last() const { return last_; }
    std::uint64_t returned() const { return returned_; }
    std::uint64_t replaced() const { return replaced_; }
    std::uint64_t kills()
    {
        std::uint64_t sum = 0;
        for (unsigned i = 0; i != count_; ++i)
            sum += machines_.incarnations(name(i)) - 1;
        return sum;
    }

private:
    static std::string name(unsigned i) { return std::string(1, static_cast<char>('a' + i)); }

    std::shared_ptr<member> start(simulation::world const& w, unsigned i)
    {
        replicated_options o{
            .directory = "state", .self = i + 1, .members = listed_, .group = "cells"};
        o.patience = 2s;
        o.consensus.sizes = sizes_;
        o.storage.snapshot_every_bytes = 3000;
        o.storage.slices.chunks_ahead = 1;
        o.consensus.bytes_kept = 1000;
        o.consensus.rewrite_bytes = i % 2 == 0 ? 0 : 100;
        auto m = std::make_shared<member>(w, std::move(o));
        members_[i] = m;
        m->async_open([](error_code ec, replicated_report const& r) {
            INFO(r);
            CHECK(!ec);
        });
        return m;
    }

    void serve(client& c)
    {
        if (c.call && !*c.done && machines_.is_up(c.at) &&
            machines_.incarnations(c.at) == c.incarnation)
            return;
        auto const i = static_cast<unsigned>(draw_.between(0, count_ - 1));
        c = {.number = c.number,
             .call = {},
             .at = name(i),
             .incarnation = machines_.incarnations(name(i)),
             .done = {}};
        auto const m = members_[i].lock();
        if (!machines_.is_up(c.at) || !m)
            return;
        request const r{static_cast<std::uint32_t>(draw_.between(0, 3)), ++last_value_,
                        draw_.between(0, 2) == 0};
        auto const call = history_.call(c.number, r);
        c.call = call;
        c.done = std::make_shared<bool>(false);
        auto ended = [this, call, done = c.done](error_code ec, std::uint64_t found) {
            *done = true;
            if (!ec) {
                history_.returned(call, found);
                ++returned_;
            } else if (ec == errc::unavailable || ec == errc::closed || ec == errc::overloaded) {
                history_.had_no_effect(call);
            }
        };
        if (r.look)
            m->async_query([key = r.key](cells const& s) { return s.look(key); }, std::move(ended));
        else
            m->async_execute(r, std::move(ended));
    }

    void harm()
    {
        auto const some = name(static_cast<unsigned>(draw_.between(0, count_ - 1)));
        auto const other = name(static_cast<unsigned>(draw_.between(0, count_ - 1)));
        bool const up = machines_.is_up(some);
        switch (draw_.between(0, 11)) {
        case 0:
        case 1:
            return up ? machines_.crash(some) : machines_.restart(some);
        case 2:
            return machines_.restart(some);
        case 3:
            return machines_.isolate(some);
        case 4:
            return machines_.partition({{some, other}});
        case 5:
            return some == other ? machines_.heal() : machines_.block(some, other);
        case 6:
            return up ? machines_.freeze(some) : machines_.restart(some);
        case 7:
            return up ? machines_.thaw(some) : machines_.restart(some);
        case 8:
            return machines_.set_drift(some,
                                       static_cast<std::int64_t>(draw_.between(0, 2000)) - 1000);
        case 9:
            if (!whole())
                return mend();
            // One disk fewer is what a group survives. Until the new one has caught up, another must not go.
            machines_.crash(some);
            machines_.wipe(some);
            machines_.restart(some);
            replacing_ = true;
            ++replaced_;
            return;
        default:
            mend();
        }
    }

    void mend()
    {
        machines_.heal();
        for (unsigned i = 0; i != count_; ++i)
            if (!machines_.is_up(name(i)))
                machines_.restart(name(i));
            else
                machines_.thaw(name(i));
    }

    /// Whether all members have votes and what is chosen, as far as the leader knows.
    bool whole() const
    {
        for (unsigned i = 0; i != count_; ++i) {
            auto const m = members_[i].lock();
            auto const s = m ? m->status() : replicated_status();
            if (s.self != 0 && s.leader == s.self)
                return std::ranges::all_of(s.members, [](member_status const& one) {
                    return one.reachable && one.role == member_role::voter && one.lag < 10;
                });
        }
        return false;
    }

    bool same_everywhere() const
    {
        auto const first = members_[0].lock();
        for (unsigned i = 1; i != count_; ++i)
            if (members_[i].lock()->state().values != first->state().values)
                return false;
        return true;
    }

    simulation::random_stream draw_;
    unsigned count_ = 3;
    quorum_sizes sizes_{}; ///< Of some groups of five, others than majorities.
    std::vector<member_address> listed_;
    std::array<std::weak_ptr<member>, 5> members_;
    std::array<client, 6> clients_{};
    std::uint64_t last_value_ = 0;
    std::uint64_t returned_ = 0;
    std::uint64_t replaced_ = 0; ///< Disks.
    bool replacing_ = false;
    simulation::cluster machines_;
    simulation::diagram last_;
    history history_;
};

/// For tests/evidence/porcupine: our verdict, then one line for each operation that may have had an effect.
void record(std::ostream& out, history const& h, simulation::linearizability verdict)
{
    using simulation::linearizability;
    out << (verdict == linearizability::holds      ? "holds"
            : verdict == linearizability::violated ? "violated"
                                                   : "undecided")
        << '\n';
    for (auto const& o : h.operations())
        if (o.outcome != simulation::outcome::no_effect)
            out << (o.command.look ? "look " : "put ") << o.command.key << ' ' << o.command.value
                << ' ' << o.called.count() << ' ' << (o.result ? o.ended.count() : -1) << ' '
                << o.result.value_or(0) << '\n';
}

} // namespace

TEMPLATE_TEST_CASE(
    "replicated: every history is linearizable, whatever happens to machines and network",
    "[replicated][sim]", cells, sliced_cells)
{
    // Slices take their time.
    auto const seeds = searched_seeds(std::is_same_v<TestType, cells> ? 150 : 100);
    std::uint64_t returned = 0, replaced = 0;
    for (auto const seed : seeds) {
        INFO("again: PERDURE_SEED="
             << seed
             << " PERDURE_SEEDS=1 PERDURE_DIAGRAM=seed.svg "
                "tests/run.sh replicated/replicated_search -- '* - "
             << (std::is_same_v<TestType, cells> ? "cells'" : "sliced_cells'"));
        run<TestType> r(seed);
        r.faults(8s);
        CHECK(r.recovers());
        auto const report = simulation::check_linearizability<cell>(r.seen());
        INFO(report);
        CHECK(report.ok());
        if (auto const* const file = std::getenv("PERDURE_DIAGRAM")) {
            auto const at = r.seen().operations()[report.misfit].ended;
            std::ofstream(file) << (report.ok() ? r.last().svg()
                                                : r.last().svg(at - 400ms, at + 100ms));
        }
        if (auto const* const file = std::getenv("PERDURE_RECORD")) {
            std::ofstream out(file);
            record(out, r.seen(), report.verdict);
        }
        auto const commands = std::ranges::count_if(
            r.seen().operations(), [](auto const& o) { return o.result && !o.command.look; });
        tally({{"kills", r.kills()}, {"acknowledged", static_cast<std::uint64_t>(commands)}});
        returned += r.returned();
        replaced += r.replaced();
    }
    if constexpr (std::is_same_v<TestType, sliced_cells>)
        CHECK((seeds.size() < 30 || sliced_cells::changes_meanwhile > seeds.size()));
    CHECK(returned > seeds.size() * 100); // A group that never answers makes no mistakes.
    CHECK((seeds.size() < 30 || replaced > seeds.size() / 30));
}
