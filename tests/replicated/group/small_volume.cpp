// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Members run on three times their state plus 16 MiB, as a durable state does.

#include "support/catch.hpp"
#include "support/seeds.hpp"
#include "support/simulated_group.hpp"
#include <perdure/replicated/replicated.hpp>
#include <perdure/simulation/cluster.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <random>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

namespace {

using namespace std::chrono_literals;
using perdure::error_code;
using perdure::member_id;
namespace simulation = perdure::simulation;

/// Each command begins with its number.
struct numbered_commands {
    static inline std::size_t ballast_bytes = 0;
    static inline bool snapshots_by_replay = false;
    std::string ballast = std::string(ballast_bytes, 'w');
    std::vector<int> numbers;
    void apply(std::string const& text) { numbers.push_back(std::stoi(text)); }
    void serialize(auto& archive, unsigned) { archive& ballast& numbers; }
};

constexpr std::uint64_t small_volume(std::size_t state_bytes)
{
    constexpr std::size_t numbers_bytes = 20'000;
    return 3 * (state_bytes + numbers_bytes) + (16U << 20);
}

/// Commands arrive as fast as the group answers them.
class busy_group : public simulated_group<> {
public:
    std::map<member_id, int> drops; ///< Of the older snapshot.
    int faults_after_drop = 0;      ///< They have left only one snapshot.
    int failed_commands = 0;

    busy_group(std::uint64_t seed, member_id count, std::size_t size, std::uint64_t capacity)
        : simulated_group(seed, {.disk = {.capacity = capacity}}), random_(seed)
    {
        numbered_commands::ballast_bytes = size;
        numbered_commands::snapshots_by_replay = below(4) == 0;
        install(count, [this](auto const& w, auto o) { return open(w, std::move(o)); });
    }

    /// From now on, kills and power cuts come at any step.
    void begin_faults()
    {
        for (auto const& m : listed) {
            members_[m.id].changes_to_fault = 1 + below(600);
            disk(m.id).watch(
                [this, id = m.id](auto const&, auto when) { on_change(id, when.end); });
        }
    }
    /// Other files leave this member only so many bytes.
    void limit(member_id id, std::uint64_t bytes)
    {
        disk(id).put("others", std::vector<std::byte>(machines.options().disk.capacity - bytes));
    }
    /// All further commands are about this long, and so many are in flight.
    void set_load(std::size_t command_bytes, std::size_t in_flight)
    {
        command_bytes_max_ = 2 * command_bytes;
        in_flight_max_ = in_flight;
    }
    void stop(member_id id)
    {
        machines.crash(name(id));
        members_[stopped_ = id] = {};
    }
    void start(member_id id) { machines.restart(name(id)); }

    /// Runs until further commands of so many bytes are acknowledged.
    void run(std::uint64_t bytes)
    {
        CAPTURE(command_bytes_max_, in_flight_max_, numbered_commands::snapshots_by_replay);
        progress_at_ = machines.now();
        for (auto const goal = acknowledged_bytes_ + bytes; acknowledged_bytes_ < goal;) {
            std::ignore = machines.run_until([this] { return fault_due_ != 0 || may_send(); }, 1s);
            if (machines.now() - progress_at_ > 30s)
                FAIL("no command was acknowledged for 30 s\n" << describe());
            if (fault_due_ != 0)
                restart(std::exchange(fault_due_, 0));
            else if (may_send())
                send();
        }
    }

    void run_until_two_snapshots(member_id id)
    {
        for (int megabytes = 0; snapshots(id).size() != 2; ++megabytes) {
            REQUIRE(megabytes < 200);
            run(1'000'000);
        }
    }

    /// Every member must get all acknowledged commands, and have room for more.
    void check_members()
    {
        for (auto const& m : listed)
            disk(m.id).watch({});
        auto const is_well = [this](auto const& m) {
            if (!members_[m.id].is_open || at(m.id).status().no_space)
                return false;
            auto const& numbers = at(m.id).state().numbers;
            return numbers == at(1).state().numbers &&
                   std::ranges::includes(std::set(numbers.begin(), numbers.end()), acknowledged_);
        };
        for (auto const end = machines.now() + 1min; !std::ranges::all_of(listed, is_well);) {
            if (machines.now() > end)
                FAIL("a member has not caught up\n" << describe());
            machines.run_for(100ms);
        }
    }

    std::vector<std::string> snapshots(member_id id)
    {
        auto all = disk(id).paths();
        std::erase_if(all, [](std::string const& path) {
            return !path.starts_with("state/snapshots/snapshot-") || !path.ends_with(".snap");
        });
        return all;
    }
    /// A fetch that lacks space is a problem of the same kind, and takes the drop's place.
    bool lists_drop(member_id id)
    {
        return std::ranges::any_of(at(id).problems(), [&](auto const& p) {
            return p.kind == perdure::problem_kind::snapshot_failed &&
                   (is_drop(p.text) || p.text.starts_with("cannot store") || id == stopped_);
        });
    }

private:
    using member = perdure::basic_replicated<numbered_commands, std::string, simulation::world>;
    struct member_life {
        bool is_open = false, has_dropped = false;
        std::size_t in_flight = 0, snapshots = 0, changes_to_fault = 0;
    };

    static bool is_drop(std::string const& text)
    {
        return text.find("only the newest snapshot") != std::string::npos;
    }
    std::size_t below(std::size_t limit) { return static_cast<std::size_t>(random_() % limit); }
    member& at(member_id id) { return *process_of<member>(id); }
    simulation::disk& disk(member_id id) { return machines.disk(name(id)); }

    std::shared_ptr<member> open(simulation::world const& w, perdure::replicated_options o)
    {
        auto const id = o.self;
        o.storage.on_event = [this, id](perdure::durable_event const& e) {
            if (!is_drop(e.detail))
                return;
            ++drops[id];
            if (!lists_drop(id))
                FAIL_CHECK("member " << id << " does not list its drop\n" << describe());
        };
        auto made = std::make_shared<member>(w, std::move(o));
        made->async_open([this, id](error_code ec, auto const&) {
            CAPTURE(id, ec.what());
            REQUIRE(!ec);
            members_[id].is_open = true;
        });
        return made;
    }

    bool may_send() const
    {
        std::size_t in_flight = 0;
        bool is_any_open = false;
        for (auto const& [id, m] : members_) {
            in_flight += m.in_flight;
            is_any_open = is_any_open || m.is_open;
        }
        return is_any_open && !is_backing_off_ && in_flight < in_flight_max_;
    }
    void send()
    {
        auto const id = listed.at(below(listed.size())).id;
        if (!members_[id].is_open)
            return;
        auto text = std::to_string(++sent_);
        text.append(below(command_bytes_max_), 'c');
        ++members_[id].in_flight;
        auto const answered = [this, id, number = sent_, bytes = text.size()](error_code ec) {
            --members_[id].in_flight;
            if (ec) {
                ++failed_commands;
                return back_off();
            }
            acknowledged_.insert(number);
            acknowledged_bytes_ += bytes;
            progress_at_ = machines.now();
        };
        at(id).async_execute(std::move(text), answered);
    }
    void back_off()
    {
        if (!std::exchange(is_backing_off_, true))
            machines.after(50ms, [this] { is_backing_off_ = false; });
    }

    /// The steps after a drop are few, so a fault is aimed at every other drop.
    void on_change(member_id id, simulation::duration end)
    {
        auto& m = members_[id];
        auto const before = std::exchange(m.snapshots, snapshots(id).size());
        m.has_dropped = m.snapshots == 1 && (m.has_dropped || before == 2);
        if (m.has_dropped && before == 2 && below(2) == 0)
            m.changes_to_fault = 1 + below(12);
        if (m.changes_to_fault != 0 && --m.changes_to_fault == 0)
            machines.after(end - machines.now(), [this, id] { fault_due_ = id; });
    }
    void restart(member_id id)
    {
        if (below(2) == 0)
            machines.crash(name(id));
        faults_after_drop += members_[id].has_dropped ? 1 : 0;
        // Some faults hit the recovery.
        members_[id] = {.changes_to_fault = 1 + below(below(3) == 0 ? 15 : 600)};
        start(id);
    }

    std::string describe()
    {
        std::string text;
        for (auto const& m : listed) {
            text += "member " + std::to_string(m.id) + '\n';
            for (auto const& path : disk(m.id).paths())
                text += "  " + path + ' ' + std::to_string(disk(m.id).contents(path).size()) + '\n';
            if (members_[m.id].is_open)
                for (auto const& problem : at(m.id).problems())
                    text += "  " + problem.text + '\n';
        }
        return text;
    }

    std::mt19937_64 random_;
    std::size_t command_bytes_max_ = std::size_t{125'000} << below(4);
    std::size_t in_flight_max_ = 1 + below(8);
    std::map<member_id, member_life> members_;
    std::set<int> acknowledged_;
    int sent_ = 0;
    std::uint64_t acknowledged_bytes_ = 0;
    simulation::duration progress_at_{};
    member_id fault_due_ = 0, stopped_ = 0;
    bool is_backing_off_ = false;
};

} // namespace

TEST_CASE("small volume: busy members run on three times their state plus 16 MiB")
{
    constexpr std::array<std::size_t, 5> sizes{16'000'000, 30'000'000, 100'000, 2'000'000,
                                               6'000'000};
    auto const seeds = searched_seeds(10, {});
    int faults_after_drop = 0;
    for (auto const seed : seeds) {
        INFO("replay: PERDURE_SEED=" << seed
                                     << " tests/run.sh replicated/group/small_volume -- '*16 MiB'");
        auto const size = sizes.at(seed % sizes.size());
        busy_group g(seed, seed % 2 == 0 ? 1 : 3, size, small_volume(size));
        g.begin_faults();
        g.run(small_volume(size) * 3 / 2);
        g.check_members();
        faults_after_drop += g.faults_after_drop;
    }
    // Only large states drop a snapshot, so the replay of another seed may not.
    if (seeds.at(0) == 1)
        CHECK(faults_after_drop != 0);
}

TEST_CASE("small volume: a member keeps up with a flood that the others have room for")
{
    std::size_t const size = GENERATE(100'000U, 16'000'000U);
    member_id const count = GENERATE(1U, 3U);
    CAPTURE(size, count);
    busy_group g(1, count, size, 150'000'000);
    g.limit(count, small_volume(size));
    g.set_load(200'000, 200);
    g.run(120'000'000);
    g.check_members();
}

TEST_CASE("small volume: a member notices that others have freed its volume")
{
    constexpr std::uint64_t capacity = 200'000'000;
    busy_group g(1, 1, 100'000, capacity);
    g.limit(1, 10'000'000);
    g.machines.run_for(5s);
    g.limit(1, capacity);
    g.machines.run_for(5s);
    g.set_load(100'000, 50);
    g.run(5'000'000);
    CHECK(g.failed_commands == 0);
}

TEST_CASE("small volume: a member that was away makes room for the snapshot that it fetches")
{
    constexpr std::size_t size = 30'000'000;
    busy_group g(1, 3, size, small_volume(size));
    g.run_until_two_snapshots(3);
    g.run(20'000'000); // Its log now takes the room of a third snapshot.
    g.stop(3);
    REQUIRE(g.snapshots(3).size() == 2);
    g.run(80'000'000);

    g.drops.clear();
    g.start(3);
    g.check_members();
    CHECK(g.drops[3] == 1);
    CHECK(!g.lists_drop(3));
}

TEST_CASE(
    "small volume: members with enough room keep their older snapshot, and entries for others")
{
    busy_group g(1, 3, 12'000'000, 1'000'000'000);
    for (auto const& m : g.listed)
        g.run_until_two_snapshots(m.id);
    g.machines.run_for(5s); // A power cut would lose a name that is not synced yet.
    g.stop(3);
    auto const before = g.snapshots(3);
    REQUIRE(before.size() == 2);
    g.run(30'000'000);

    g.start(3);
    g.check_members();
    CHECK(g.snapshots(3) == before); // It has fetched none.
    CHECK(g.snapshots(1).size() == 2);
    CHECK(g.drops.empty());
}
