// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "standby/machines.hpp"
#include "support/seeds.hpp"
#include "support/tally.hpp"
#include <perdure/simulation/disk_files.hpp>
#include <perdure/simulation/random.hpp>

#include <algorithm>
#include <cstdlib>
#include <iostream>
#include <map>
#include <set>
#include <sstream>

/* Clients of a state with one or two standbys, while machines lose power and disks, freeze and fall apart, and an operator promotes and restores backups. What
 * was acknowledged on k disks is there as long as fewer than k are lost, one primary an epoch takes effect, and in the end all copies are equal.
 * Clients give a command again until it is answered, and it has one effect.
 *
 * PERDURE_SEEDS says how many; PERDURE_SEED is the first; with PERDURE_TRACE it says what happens.
 */
using namespace standby_machines;

namespace {

/// What happens besides.
enum class scope : std::uint8_t {
    usual,
    wide, ///< Disks are full for a moment, commands are given again, and backups restored.
};

simulation::options surroundings(simulation::random_stream& draw, scope what)
{
    simulation::options o;
    o.network.delay_min = 100us;
    o.network.delay_tail = std::chrono::microseconds(draw.between(100, 10'000));
    o.disk.write_tail = 100us;
    o.disk.sync_tail = std::chrono::microseconds(draw.between(100, 10'000));
    if (draw.between(0, 3) == 0) {
        o.disk.sync_error = 0.0005;
        o.disk.write_error = 0.0005;
    } else if (what == scope::wide && draw.between(0, 1) == 0) {
        o.disk.no_space = 0.002;
    }
    return o;
}

class run {
public:
    run(std::uint64_t seed, scope what)
        : scope_(what),
          draw_(seed, "test"),
          count_(draw_.between(0, 2) == 0 ? 3 : 2),
          m_(seed, count_, surroundings(draw_, what))
    {
        need_ = count_ == 3 && draw_.between(0, 1) == 0 ? standbys::all : standbys::one;
        m_.leading.wait_for = need_;
        m_.leading.kept_bytes_max = draw_.between(0, 1) == 0 ? 200 : 16 << 20;
        m_.storage.snapshot_every_bytes = draw_.between(0, 1) == 0 ? 500 : 0;
        if (draw_.between(0, 1) == 0)
            m_.storage.log.segment_bytes = 8192;
        m_.following.patience = 1s;
        m_.following.silence_max = 500ms;
        m_.leading.beat = 50ms;
        m_.start();
    }

    /// What was violated; empty if nothing was.
    std::string play()
    {
        auto next = m_.cluster.now() + 1s; // It begins when all are there.
        while (m_.cluster.now() < 12s && violation_.empty()) {
            m_.cluster.run_for(2ms);
            for (auto& c : clients_)
                serve(c);
            if (m_.cluster.now() < next)
                continue;
            harm();
            next = m_.cluster.now() + std::chrono::milliseconds(draw_.between(5, 500));
        }
        if (violation_.empty())
            settle();
        if (violation_.empty())
            judge();
        return violation_;
    }

    std::uint64_t acknowledged() const { return strong_.size(); }
    std::uint64_t promotions() const { return promotions_; }
    std::uint64_t wiped() const { return wiped_; }
    std::uint64_t rotten() const { return rotten_; }
    std::uint64_t parted() const { return parted_; }
    std::uint64_t repeated() const { return repeated_; }
    std::uint64_t restored() const { return restored_; }

    void add_to_tally()
    {
        std::uint64_t kills = 0;
        for (unsigned i = 0; i != count_; ++i)
            kills += m_.cluster.incarnations(name(i)) - 1;
        tally({{"kills", kills},
               {"acknowledged", acknowledged()},
               {"lost", lost_},
               {"doubled", doubled_}});
    }

private:
    struct client {
        std::shared_ptr<std::optional<error_code>> done{}; ///< What became of its command.
        unsigned at = 0;
        std::uint32_t life = 0;
        client_command command{};
        std::uint64_t value = 0;
    };
    /// A machine's disk as it was, and what was acknowledged by then.
    struct backup {
        simulation::disk disk;
        std::uint64_t promotions = 0;
        std::set<std::uint64_t> strong{};
    };

    static std::string name(unsigned i) { return journals::name(i); }
    using journals = machines<journal>;

    /// For whoever replays one seed.
    void note(std::string const& what)
    {
        if (std::getenv("PERDURE_TRACE"))
            std::cout
                << std::chrono::duration_cast<std::chrono::milliseconds>(m_.cluster.now()).count()
                << " ms: " << what << '\n';
    }

    void fail(std::string what)
    {
        if (violation_.empty())
            violation_ = std::move(what);
    }

    /// The machine that takes commands, as a client finds it; count_ if none does.
    unsigned somebody()
    {
        auto const from = static_cast<unsigned>(draw_.between(0, count_ - 1));
        for (unsigned k = 0; k != count_; ++k) {
            auto const i = (from + k) % count_;
            if (auto const p = m_.cluster.is_up(name(i)) ? m_.at(i) : nullptr; p && p->leads)
                return i;
        }
        return count_;
    }

    void serve(client& c)
    {
        bool const answered = c.done && c.done->has_value();
        if (c.done && !answered && m_.cluster.is_up(name(c.at)) &&
            m_.cluster.incarnations(name(c.at)) == c.life)
            return;
        auto const i = somebody();
        if (i == count_)
            return;
        auto const p = m_.at(i);
        bool const weak = draw_.between(0, 9) == 0;
        p->lead->wait_for(weak ? standbys::none : need_);
        next_command(c);
        c.done = std::make_shared<std::optional<error_code>>();
        c.at = i;
        c.life = m_.cluster.incarnations(name(i));
        auto const value = c.value;
        auto const epoch = p->lead->status().epoch;
        auto took_effect = [this, value, weak, epoch, i, done = c.done](error_code ec) {
            *done = ec;
            if (ec)
                return;
            if (weak) {
                weak_.insert(value);
                return;
            }
            strong_.insert(value);
            note("command " + std::to_string(value) + " acknowledged by " + name(i));
            auto const [at, fresh] = effective_.emplace(epoch.number, i);
            if (!fresh && at->second != i)
                fail("two primaries take effect in epoch " + std::to_string(epoch.number));
        };
        if (scope_ == scope::wide)
            m_.execute(i, c.command, value, std::move(took_effect));
        else
            m_.execute(i, value, std::move(took_effect));
    }

    /// The same again, unless it was answered.
    void next_command(client& c)
    {
        auto const became = c.done ? *c.done : std::nullopt;
        bool const forgotten =
            became && (*became == errc::session_expired || *became == errc::result_forgotten);
        if (scope_ == scope::wide && c.done && !forgotten && (!became || *became)) {
            ++repeated_;
            return;
        }
        if (c.command.client == 0 || forgotten)
            c.command = {++last_client_, 0};
        ++c.command.sequence;
        c.value = ++last_value_;
    }

    /// Every machine has all that the primary has, so that one disk may be lost.
    bool whole()
    {
        for (unsigned i = 0; i != count_; ++i)
            if (!m_.cluster.is_up(name(i)) || !m_.at(i)->opened)
                return false;
        auto const p = m_.at(m_.primary);
        if (!p->leads || p->lead->status().refusal)
            return false;
        auto const s = p->lead->status();
        return std::ranges::all_of(s.standbys, [&](standby_place const& place) {
            return place.following && place.last + 5 >= s.last;
        });
    }

    void harm()
    {
        auto const some = static_cast<unsigned>(draw_.between(0, count_ - 1));
        auto const other = static_cast<unsigned>(draw_.between(0, count_ - 1));
        bool const up = m_.cluster.is_up(name(some));
        auto const what = draw_.between(0, scope_ == scope::wide ? 18 : 14);
        note("fault " + std::to_string(what) + " " + name(some) + " " + name(other));
        switch (what) {
        case 0:
        case 1:
            return up ? m_.cluster.crash(name(some)) : m_.cluster.restart(name(some));
        case 2:
        case 3:
            return m_.cluster.restart(name(some));
        case 4:
            return m_.cluster.isolate(name(some));
        case 5:
            return some == other ? m_.cluster.heal() : m_.cluster.block(name(some), name(other));
        case 6:
            return up ? m_.cluster.freeze(name(some)) : m_.cluster.restart(name(some));
        case 7:
            return up ? m_.cluster.thaw(name(some)) : m_.cluster.restart(name(some));
        case 8:
            return m_.cluster.set_drift(name(some),
                                        static_cast<std::int64_t>(draw_.between(0, 2000)) - 1000);
        case 9:
            if (!whole())
                return m_.cluster.heal();
            m_.cluster.crash(name(some));
            m_.cluster.wipe(name(some));
            ++wiped_;
            if (some != m_.primary)
                return m_.cluster.restart(name(some));
            // An empty disk is never begun with as primary.
            for (int tries = 0; tries != 20 && some == m_.primary; ++tries) {
                mend(some);
                if (tries % 4 == 3) // Its disk may have failed.
                    for (unsigned i = 0; i != count_; ++i)
                        if (i != some)
                            m_.cluster.restart(name(i));
                m_.cluster.run_for(tries % 4 == 3 ? 2s : 500ms);
                promote();
            }
            if (some == m_.primary)
                fail("no standby can be promoted: " + places());
            return;
        case 10:
        case 11:
            return promote();
        case 12:
            // It was told of an old primary, which may still be there.
            if (some == m_.primary || some == other)
                return;
            m_.misled[some] = other;
            return m_.cluster.restart(name(some));
        case 13:
            if (!whole() || some == m_.primary)
                return;
            m_.cluster.crash(name(some));
            rot(some);
            return m_.cluster.restart(name(some));
        case 15:
        case 16:
        case 17:
        case 18:
            return backup_ ? restore() : back_up();
        default:
            mend();
        }
    }

    void back_up()
    {
        // Where one of two standbys is enough, nobody can tell after that which of them has more.
        if (!whole() || (count_ == 3 && need_ == standbys::one))
            return;
        // Of a process that was ended, so that its next life goes on where one begins that is restored.
        auto const& primary = name(m_.primary);
        m_.cluster.kill(primary);
        backup_ = backup{m_.cluster.disk(primary), promotions_, strong_};
        m_.cluster.restart(primary);
    }

    /// The primary's disk is lost and comes back as it was. What was acknowledged meanwhile may be gone; a standby that has it follows all the same.
    void restore()
    {
        auto const b = *std::exchange(backup_, std::nullopt);
        if (b.promotions != promotions_ || !m_.at(m_.primary))
            return;
        note("restoring " + name(m_.primary));
        m_.cluster.crash(name(m_.primary));
        m_.cluster.disk(name(m_.primary)) = b.disk;
        m_.cluster.restart(name(m_.primary));
        strong_ = b.strong;
        ++restored_;
    }

    /// Damages the log of a machine that is down, but for its end: what nothing written later vouches for may be lost unnoticed.
    void rot(unsigned i)
    {
        simulation::disk_files files(m_.cluster.disk(name(i)));
        error_code ec;
        std::vector<std::string> segments;
        for (auto const& entry : files.list("state/log", ec))
            if (wal_format::segment_sequence(entry.name))
                segments.push_back("state/log/" + entry.name);
        if (segments.size() < 4)
            return;
        auto const& path =
            segments[static_cast<std::size_t>(draw_.between(0, std::ssize(segments) - 4))];
        note("rot in " + path);
        auto file = files.open(path, open_mode::read_write, ec);
        file.write_at(4096 + draw_.between(0, 1000), std::vector<std::byte>(100, std::byte{0x5a}),
                      ec);
        file.sync(sync_mode::all, ec);
        ++rotten_;
    }

    /// As docs/standby.md tells an operator.
    void promote()
    {
        auto const old = m_.primary;
        if (count_ == 3 && need_ == standbys::one) {
            // One of two standbys has what was acknowledged: both have to be asked, when the old primary is gone.
            for (unsigned i = 0; i != count_; ++i)
                if (i != old && !usable(i))
                    return;
            if (m_.cluster.is_up(name(old)) && draw_.between(0, 1) == 0)
                m_.cluster.freeze(name(old)); // It will thaw, and not know.
            else
                m_.cluster.kill(name(old));
            m_.cluster.run_for(200ms);
        }
        auto best = count_;
        for (unsigned i = 0; i != count_; ++i)
            if (i != old && usable(i) && (best == count_ || rank(i) > rank(best)))
                best = i;
        if (best == count_)
            return;
        note("promoting " + name(best) + ", commands wait for " + std::string(to_string(need_)) +
             places());
        m_.cluster.thaw(name(best)); // Nobody waits for a promotion that happens some day.
        auto const result = std::make_shared<std::optional<error_code>>();
        m_.promote(best, [result](error_code ec) { *result = ec; });
        m_.wait([&] { return result->has_value() || !m_.cluster.is_up(name(best)); }, 2s);
        if (!*result || **result)
            return;
        ++promotions_;
        note("promoted " + name(best));
        // The others get to know whom to follow; the old one perhaps later.
        for (unsigned i = 0; i != count_; ++i)
            if (i != best && (i != old || draw_.between(0, 1) == 0))
                m_.cluster.restart(name(i));
    }

    bool usable(unsigned i)
    {
        auto const p = m_.cluster.is_up(name(i)) ? m_.at(i) : nullptr;
        if (p && p->lead && i != m_.primary) // It was primary, and has to follow first.
            m_.cluster.restart(name(i));
        return p && p->copy && !p->lead && p->opened && p->copy->status().last != 0;
    }
    std::tuple<std::uint64_t, member_id, position> rank(unsigned i)
    {
        auto const s = m_.at(i)->copy->status();
        return {s.last_epoch.number, s.last_epoch.primary, s.last};
    }

    void mend(std::optional<unsigned> but = {})
    {
        m_.cluster.heal();
        for (unsigned i = 0; i != count_; ++i)
            if (i == but)
                continue;
            else if (!m_.cluster.is_up(name(i)))
                m_.cluster.restart(name(i));
            else
                m_.cluster.thaw(name(i));
    }

    bool equal()
    {
        if (!whole())
            return false;
        auto const& first = m_.at(0)->state()->state().values;
        for (unsigned i = 1; i != count_; ++i)
            if (m_.at(i)->state()->state().values != first)
                return false;
        return m_.at(m_.primary)->state()->under_way() == 0;
    }

    /// A standby that follows has a command where the primary has another.
    bool differ()
    {
        if (!whole())
            return false;
        auto const& theirs = m_.at(m_.primary)->state()->state().values;
        for (unsigned i = 0; i != count_; ++i) {
            auto const& own = m_.at(i)->state()->state().values;
            auto const [a, b] = std::ranges::mismatch(own, theirs);
            if (a != own.end() && b != theirs.end())
                return true;
        }
        return false;
    }

    /// Ends all faults; the operator does what is left to do.
    void settle()
    {
        for (int i = 0; i != 60 && violation_.empty(); ++i) {
            mend();
            if (m_.wait([&] { return equal(); }, 2s))
                return;
            if (differ())
                return fail("copies at one position hold different commands" + places());
            auto const p = m_.at(m_.primary);
            if (i % 4 == 1 && p && (!p->leads || p->lead->status().refusal))
                promote();
            else if (i % 4 ==
                     3) // A process whose disk has failed, or that does not know the primary.
                for (unsigned k = 0; k != count_; ++k)
                    m_.cluster.restart(name(k));
        }
        fail("copies do not converge" + places());
    }

    std::string places()
    {
        std::ostringstream out;
        for (unsigned i = 0; i != count_; ++i) {
            out << "\n  " << name(i) << (i == m_.primary ? " (primary): " : ": ");
            auto const p = m_.cluster.is_up(name(i)) ? m_.at(i) : nullptr;
            if (!p)
                out << "down";
            else if (p->lead)
                out << p->lead->status();
            else if (p->copy)
                out << p->copy->status();
            if (p && p->failed)
                out << "; failed: " << p->failed.message() << "; " << p->report;
        }
        return out.str();
    }

    void judge()
    {
        auto const& values = m_.at(m_.primary)->state()->state().values;
        std::set<std::uint64_t> const there(values.begin(), values.end());
        doubled_ = values.size() - there.size();
        lost_ = static_cast<std::uint64_t>(
            std::ranges::count_if(strong_, [&](auto v) { return !there.contains(v); }));
        if (doubled_ != 0)
            fail("a command was applied twice");
        for (auto const v : strong_)
            if (!there.contains(v))
                fail("command " + std::to_string(v) + " was acknowledged and is lost");
        for (auto const v : weak_)
            parted_ += !there.contains(v);
    }

    scope scope_;
    simulation::random_stream draw_;
    unsigned count_;
    standbys need_ = standbys::one;
    journals m_;
    std::array<client, 4> clients_{};
    std::uint64_t last_value_ = 0, last_client_ = 0;
    std::optional<backup> backup_;
    std::set<std::uint64_t> strong_, weak_;       ///< Acknowledged, on other disks or on one.
    std::map<std::uint64_t, unsigned> effective_; ///< The primary of each epoch.
    std::uint64_t promotions_ = 0, wiped_ = 0, parted_ = 0, rotten_ = 0, repeated_ = 0,
                  restored_ = 0;
    std::uint64_t lost_ = 0, doubled_ = 0;
    std::string violation_;
};

} // namespace

TEST_CASE(
    "standby search: what was acknowledged survives, whatever happens to machines and network",
    "[standby][sim]")
{
    auto const seeds = searched_seeds(300);
    std::uint64_t acknowledged = 0, promotions = 0, wiped = 0, parted = 0, rotten = 0, repeated = 0,
                  restored = 0;
    for (auto const seed : seeds) {
        INFO("again: PERDURE_SEED="
             << seed << " PERDURE_SEEDS=1 PERDURE_TRACE=1 tests/run.sh standby/search");
        run r(seed, seed % 2 == 0 ? scope::usual : scope::wide);
        CHECK_THAT(r.play(), Catch::Equals(""));
        r.add_to_tally();
        acknowledged += r.acknowledged();
        promotions += r.promotions();
        wiped += r.wiped();
        rotten += r.rotten();
        parted += r.parted();
        repeated += r.repeated();
        restored += r.restored();
    }
    // A primary that never answers loses nothing.
    if (seeds.size() >= 30) {
        CHECK(acknowledged > seeds.size() * 100);
        CHECK(promotions > seeds.size());
        CHECK(wiped > seeds.size() / 10);
        CHECK(parted > 0);
        CHECK(rotten > 0);
        CHECK(repeated > seeds.size());
        CHECK(restored > seeds.size() / (thorough() ? 10 : 30));
    }
}

TEST_CASE("standby search: a log whose link has rotted takes up nothing that had been cut off",
          "[standby][sim]")
{
    // The first seed at which that happened.
    CHECK_THAT(run(1962, scope::usual).play(), Catch::Equals(""));
}

namespace {

/// May be so large that it stands still while a snapshot is encoded. The standby then hears of a failed write late.
struct heavy_journal : journal {
    static inline std::size_t ballast_bytes = 0;
    std::string ballast = std::string(ballast_bytes, '.');
    void serialize(auto& archive, unsigned) { archive& values& ballast; }
};

} // namespace

TEST_CASE("standby search: refused writes never put a command in the place of another",
          "[standby][sim]")
{
    auto const seeds = searched_seeds(30, {134});
    std::size_t compared = 0;
    for (auto const seed : seeds) {
        INFO("again: PERDURE_SEED=" << seed
                                    << " PERDURE_SEEDS=1 tests/run.sh standby/search -- *refused*");
        simulation::random_stream draw(seed, "test");
        simulation::options o;
        o.disk.no_space = 0.01 * static_cast<double>(draw.between(1, 15));
        o.disk.write_tail = draw.between(10us, 3ms);
        o.disk.stall = 0.05 * static_cast<double>(draw.below(4));
        o.disk.stall_mean = 20ms;
        heavy_journal::ballast_bytes = draw.chance(0.5) ? 5 << 20 : 0;
        machines<heavy_journal> m(seed, 2, o);
        m.leading.wait_for = standbys::none;
        m.leading.beat = 50ms;
        m.following.silence_max = draw.between(200ms, 500ms);
        m.storage.snapshot_every_bytes = 1000 + draw.below(10'000);
        m.start();
        auto const pause = draw.between(200us, 5ms);
        for (std::uint64_t value = 1; value != 500; ++value) {
            m.cluster.run_for(draw.exponential(pause));
            for (unsigned i = 0; i != 2; ++i)
                if (m.at(i)->failed)
                    m.cluster.restart(m.name(i));
            if (!m.at(0)->leads)
                continue;
            m.execute(0, value, [](error_code) {});
            if (!m.at(1)->opened || !m.at(1)->copy->status().following)
                continue;
            if (draw.chance(0.1))
                m.at(1)->state()->async_snapshot([](error_code, snapshot_info const&) {});
            auto const& theirs = m.at(0)->state()->state().values;
            auto const& own = m.at(1)->state()->state().values;
            auto const [a, b] = std::ranges::mismatch(own, theirs);
            if (a != own.end() && b != theirs.end())
                FAIL("the standby has command " << *a << " where the primary has " << *b);
            ++compared;
        }
    }
    if (seeds.size() >= 30)
        CHECK(compared > 50 * seeds.size());
}

TEST_CASE("standby search: a replaced primary takes no command from a standby", "[standby][sim]")
{
    machines<journal> m(1, 3);
    m.start();
    for (unsigned i = 0; i != 3; ++i)
        REQUIRE(m.opened(i));
    m.cluster.freeze("a");
    m.promote(1, [](error_code) {});
    REQUIRE(m.wait([&] { return m.at(1)->leads; }));
    m.cluster.restart("c");
    REQUIRE(m.opened(2));
    REQUIRE(!m.execute(1, 7));
    m.cluster.block("a", "b"); // So the old primary does not hear of the new one.
    m.cluster.thaw("a");
    m.misled[2] = 0;
    m.cluster.restart("c");
    m.execute(0, 8, [](error_code) {});
    m.cluster.run_for(5s);
    m.cluster.crash("b");
    m.promote(2, [](error_code) {});
    REQUIRE(m.wait([&] { return m.at(2)->leads; }));
    CHECK(std::ranges::count(m.at(2)->state()->state().values, 7U) == 1);
}

TEST_CASE("standby search: a copy does not count before it is complete", "[standby][sim]")
{
    machines<journal> m(1, 2);
    m.storage.snapshot_every_bytes = 0;
    m.storage.log.waiting_bytes_max = 16384; // So that a copy's log takes several syncs.
    m.start();
    REQUIRE(m.opened(0));
    REQUIRE(m.opened(1));
    m.cluster.crash("b");
    m.cluster.wipe("b");
    m.at(0)->lead->wait_for(standbys::none);
    for (std::uint64_t i = 1; i != 100; ++i)
        m.execute(0, i);
    m.at(0)->lead->wait_for(standbys::one);
    std::uint64_t done = 100, on_one_disk = 0;
    for (std::uint64_t i = 100; i != 5000; ++i)
        m.execute(0, i, [&, i](error_code ec) {
            ++done;
            on_one_disk += !ec && m.at(1)->copy->status().last < i;
        });
    m.cluster.restart("b");
    CHECK(m.wait([&] { return done == 5000; }, 60s));
    CHECK(on_one_disk == 0);
}
