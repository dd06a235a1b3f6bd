// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Transactions that a group decides, while machines, links and processes fail. At odd seeds single calls fail, too, and snapshots are
// frequent.

#include "support/catch.hpp"
#include "support/depth.hpp"
#include "support/seeds.hpp"
#include "transaction/branches.hpp"
#include <perdure/transaction/replicated_transactions.hpp>

#include <boost/asio/post.hpp>

#include <algorithm>
#include <any>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <random>
#include <string>
#include <utility>
#include <vector>

using namespace transaction_test;

namespace {

/// A mistake that a group can make. Our classes leave no room for it, so this store makes it on the way to the group.
enum class mistake : std::uint8_t {
    none,
    no_fence, ///< Settling presumes abort, and asks nobody.
};

/// Lets calls time out, some before they have had their effect and some after.
struct losses {
    std::mt19937_64 chance;
    std::uint64_t percent = 0;

    /// `call(f)` is the real call.
    template <class Result, class Call>
    void pass(asio::any_io_executor const& executor, std::function<void(error_code, Result)> f,
              Call call)
    {
        if (chance() % 100 >= percent)
            return call(std::move(f));
        if (chance() % 2 == 0)
            call([](error_code, Result const&) {});
        asio::post(executor, [f = std::move(f)] { f(errc::timed_out, {}); });
    }
};

class distant_participant final : public transaction_participant {
public:
    distant_participant(transaction_participant& inside, asio::any_io_executor executor, losses& l)
        : inside_(inside), executor_(std::move(executor)), losses_(l)
    {
    }
    void prepare(std::string const& key, std::vector<std::any> changes,
                 std::function<void(error_code, vote)> voted) override
    {
        losses_.pass(executor_, std::move(voted),
                     [&](auto f) { inside_.prepare(key, std::move(changes), std::move(f)); });
    }
    void decide(std::string const& key, bool commit,
                std::function<void(error_code, bool)> done) override
    {
        losses_.pass(executor_, std::move(done),
                     [&](auto f) { inside_.decide(key, commit, std::move(f)); });
    }
    void in_doubt(std::function<void(error_code, std::vector<std::string>)> told) override
    {
        losses_.pass(executor_, std::move(told), [&](auto f) { inside_.in_doubt(std::move(f)); });
    }
    std::uint64_t identity() const override { return inside_.identity(); }

private:
    transaction_participant& inside_;
    asio::any_io_executor executor_;
    losses& losses_;
};

class careless_store final : public detail::decision_store {
public:
    careless_store(std::unique_ptr<decision_store> inside, mistake m,
                   asio::any_io_executor executor, losses& l)
        : inside_(std::move(inside)), planted_(m), executor_(std::move(executor)), losses_(l)
    {
    }
    bool shared() const noexcept override { return true; }
    commit_log const& state() const override { return inside_->state(); }
    detail::state_engine const& engine() const noexcept override { return inside_->engine(); }
    void open(std::function<void(error_code, durable_report)> f) override
    {
        inside_->open(std::move(f));
    }
    void execute(commit_command c, std::function<void(error_code, commit_answer)> f) override
    {
        using kind = commit_command::kind;
        if (c.what == kind::fence && planted_ == mistake::no_fence)
            return f({}, {.committed = state().decided_to_commit(c.key)});
        losses_.pass(executor_, std::move(f),
                     [&](auto g) { inside_->execute(std::move(c), std::move(g)); });
    }
    void catch_up(std::function<void(error_code)> f) override { inside_->catch_up(std::move(f)); }
    void close(std::function<void(error_code)> f) override { inside_->close(std::move(f)); }

private:
    std::unique_ptr<decision_store> inside_;
    mistake planted_;
    asio::any_io_executor executor_;
    losses& losses_;
};

class decided_together : public basic_transactions<world> {
public:
    decided_together(world const& w, replicated_options group, transaction_options const& options,
                     mistake planted, losses* l)
        : basic_transactions(make(detail::erase(w).with(detail::erase_streams(w)), std::move(group),
                                  options, planted, *l)),
          executor_(w.get_executor()),
          losses_(*l)
    {
    }

    void add(std::string const& name, transaction_participant& p)
    {
        basic_transactions::add(name,
                                distant_.try_emplace(&p, p, executor_, losses_).first->second);
    }
    /// The same part, by way of the losses.
    transaction_part distant(transaction_part const& part)
    {
        return {distant_.at(&part.by()), part.change()};
    }

private:
    static std::shared_ptr<detail::transaction_engine> make(any_world const& w,
                                                            replicated_options group,
                                                            transaction_options const& options,
                                                            mistake m, losses& l)
    {
        using store = detail::decisions_in<basic_replicated_transactions<world>::group_type, true>;
        auto name = std::to_string(group.self);
        return std::make_shared<detail::transaction_engine>(
            w, options,
            std::make_unique<careless_store>(std::make_unique<store>(w, std::move(group)), m,
                                             w.get_executor(), l),
            std::move(name));
    }

    asio::any_io_executor executor_;
    losses& losses_;
    std::map<transaction_participant const*, distant_participant> distant_;
};

/// One call of async_commit.
struct call {
    std::size_t id = 0;
    std::chrono::nanoseconds began{};
    std::optional<bool> committed{}; ///< Nothing: it has not ended, or with an error.
};

/// What the searches have met, so that they do not look at nothing.
struct {
    int committed = 0, aborted = 0, unknown = 0;
} met;

/// Three machines move money from a to b, lose their power, freeze and lose sight of each other; one of them may be gone for good. What is wrong in the
/// end; empty if nothing.
std::string search(std::uint64_t seed, mistake planted)
{
    using city = branches<decided_together>;
    static constexpr std::size_t ids = 8;
    std::mt19937_64 chance(seed);
    auto const one_of = [&](std::uint64_t n) { return chance() % n; };
    std::vector<call> calls;
    calls.reserve(ids * 3);
    bool const harsh = seed % 2 != 0;
    losses lossy{std::mt19937_64(~seed), harsh ? 10U : 0U};
    city all(seed, [&](city& c, world const& w, member_id id) {
        auto const group = [&](std::string const& directory, int port) {
            auto o = c.group(id, directory, port);
            if (harsh)
                o.storage.snapshot_every_bytes = 300;
            return o;
        };
        return std::make_shared<branch<decided_together>>(
            w, group("a", 7000), group("b", 7001), group("money", 7002),
            transaction_options{.silence_max = 2s}, planted, &lossy);
    });
    auto& machines = all.machines;
    all.until_open();
    long const fortune = static_cast<long>(3'000 + one_of(30'000));
    all.fill(fortune, 1);

    std::array<bool, 4> gone{};
    auto const maybe_fail = [&] {
        auto const who = 1 + one_of(3);
        auto const name = city::name(static_cast<member_id>(who));
        switch (one_of(12)) {
        case 0:
        case 1:
            machines.crash(name);
            gone[who] = true;
            break;
        case 2:
            if (!gone[who]) {
                machines.freeze(name);
                machines.run_for(std::chrono::milliseconds(one_of(8'000)));
                machines.thaw(name);
            }
            break;
        case 3:
            machines.isolate(name);
            break;
        default:
            break;
        }
        for (std::size_t i = 1; i != gone.size(); ++i)
            if (gone[i] && one_of(2) == 0) {
                machines.restart(city::name(static_cast<member_id>(i)));
                gone[i] = false;
            }
        if (one_of(2) == 0)
            machines.heal();
    };
    for (std::size_t id = 0; id != ids; ++id)
        for (auto tries = 1 + one_of(3); tries != 0; --tries) {
            auto const b = all.at(static_cast<member_id>(1 + one_of(3)));
            if (b && b->open) {
                auto const n = calls.size();
                calls.push_back({id, machines.now()});
                // In the end b's digits, to the base of 4, tell how often each of them happened.
                long const cents = 1L << 2 * id;
                b->money.async_commit(std::to_string(id), b->money.distant(b->a.change(-cents)),
                                      b->money.distant(b->b.change(4 * cents)))(
                    [&, n](error_code ec, transaction_result const& r) {
                        if (!ec)
                            calls[n].committed = r.committed;
                    });
            }
            machines.run_for(std::chrono::microseconds(one_of(one_of(2) == 0 ? 3'000 : 300'000)));
            maybe_fail();
        }

    // Two machines are enough, and nobody calls async_settle.
    machines.heal();
    lossy.percent = 0;
    auto const lost = one_of(2) == 0 ? 0 : 1 + one_of(3);
    if (lost != 0 && !gone[lost])
        machines.crash(city::name(static_cast<member_id>(lost)));
    std::vector<std::shared_ptr<branch<decided_together>>> left;
    for (member_id i = 1; i != gone.size(); ++i)
        if (i != lost) {
            if (gone[i])
                machines.restart(city::name(i));
            left.push_back(all.at(i));
        }
    machines.run_for(11s); // Commands that members still had are given up.
    auto const at_rest = [](auto const& b) {
        return b->open && b->a.in_doubt().empty() && b->b.in_doubt().empty() &&
               b->money.untold().empty();
    };
    if (!machines.run_until([&] { return std::ranges::all_of(left, at_rest); }, 60s))
        return "something is left in doubt";
    machines.run_for(1s); // Copies of the states come to the same.

    for (auto const& c : calls)
        ++(!c.committed ? met.unknown : *c.committed ? met.committed : met.aborted);
    for (auto const& b : left) {
        auto const& from = b->a.state();
        auto const& to = b->b.state();
        if (from.held + to.held != 0)
            return "money is held for nothing";
        if (4 * (fortune - from.cents) != to.cents - 1)
            return "half of a transaction was made";
        for (std::size_t id = 0; id != ids; ++id) {
            auto const times = to.cents >> 2 * (id + 1) & 3;
            if (times > 1)
                return "a transaction was made twice";
            for (auto const& c : calls) {
                if (c.id != id || !c.committed)
                    continue;
                bool const last = std::none_of(calls.begin(), calls.end(), [&](call const& other) {
                    return &other != &c && other.id == id && other.began >= c.began;
                });
                if (*c.committed && times == 0)
                    return "a transaction was reported, and not made";
                if (!*c.committed && last && times == 1)
                    return "a transaction was made after it was reported to be aborted";
            }
        }
    }
    return "";
}

} // namespace

TEST_CASE("transaction group: whatever is lost, both or neither, once, and nothing stays in doubt",
          "[transaction][sim]")
{
    auto const seeds = searched_seeds(500);
    for (auto const seed : seeds) {
        INFO("replay: PERDURE_SEED=" << seed << " tests/run.sh transaction/group -- '*whatever*'");
        auto const wrong = search(seed, mistake::none);
        INFO(wrong);
        CHECK(wrong.empty());
    }
    if (seeds.size() >= 50) {
        CHECK(met.committed > static_cast<int>(seeds.size()) / 5);
        CHECK(met.aborted > static_cast<int>(seeds.size()) / 5);
        CHECK(met.unknown > static_cast<int>(seeds.size()) / 5);
    }
}

TEST_CASE("transaction group: a member that catches up by a snapshot opens", "[transaction][sim]")
{
    // At this seed the snapshot covers the command with which the member begins.
    CHECK(search(897, mistake::none).empty());
}

TEST_CASE(
    "transaction group: G1 to G8 any machine is lost at any moment, and the others end what it "
    "has left",
    "[transaction][sim]")
{
    using money = basic_replicated_transactions<world>;
    int made = 0, given_up = 0;
    for (member_id lost = 1; lost <= 3; ++lost) // Machine 1 coordinates, and any may lead a group.
        for (int moment = 0; moment < 30; moment += by_depth(1, 2, 14)) {
            CAPTURE(lost, moment);
            branches<money> all(7, [](auto& c, world const& w, member_id id) {
                return std::make_shared<branch<money>>(
                    w, c.group(id, "a", 7000), c.group(id, "b", 7001), c.group(id, "money", 7002),
                    transaction_options{.silence_max = 2s});
            });
            all.until_open();
            all.fill(10, 10);
            all.machines.run_for(1s);
            auto const first = all.at(1);
            bool reported = false;
            first->money.async_commit("1", first->a.change(-5), first->b.change(5))(
                [&](error_code ec, transaction_result const& r) { reported = !ec && r; });
            all.machines.run_for(moment * 500us);
            bool const before = reported;
            all.machines.crash(all.name(lost));

            auto const left = all.at(lost == 3 ? 2 : 3);
            all.machines.run_for(15s);
            CHECK(left->a.in_doubt().empty());
            CHECK(left->b.in_doubt().empty());
            CHECK(left->money.untold().empty());
            CHECK(left->a.state().cents + left->b.state().cents == 20);
            CHECK((left->a.state().cents == 5 || !before));
            ++(left->a.state().cents == 5 ? made : given_up);
            CHECK(left->money.status().leader != lost);
        }
    CHECK(made > by_depth(10, 5, 0));
    CHECK(given_up > 0);
}

TEST_CASE("transaction group: who ends a transaction without a fence does harm",
          "[transaction][sim]")
{
    // About one seed in thousands shows it, and any change of the schedule moves that seed. shared_log.cpp explores other mistakes.
    if (!std::getenv("PERDURE_SEEDS"))
        SKIP("a long search, which tests/full.sh runs with PERDURE_SEEDS=20000");
    bool does_harm = false;
    for (auto const seed : searched_seeds(0))
        does_harm =
            does_harm || search(seed, mistake::no_fence) == "half of a transaction was made";
    CHECK(does_harm);
}

TEST_CASE("transaction group: an id that is too large for the group leaves nothing in doubt",
          "[transaction][sim]")
{
    using money = basic_replicated_transactions<world>;
    branches<money> all(1, [](auto& c, world const& w, member_id id) {
        auto small = c.group(id, "money", 7002);
        small.consensus.command_bytes_max = 4096;
        return std::make_shared<branch<money>>(w, c.group(id, "a", 7000), c.group(id, "b", 7001),
                                               small, transaction_options{.silence_max = 2s});
    });
    all.until_open();
    all.fill(10, 10);
    auto const first = all.at(1);
    error_code why;
    first->money.async_commit(std::string(5000, 'i'), first->a.change(-5), first->b.change(5))(
        [&](error_code ec, transaction_result const&) { why = ec; });
    all.machines.run_for(15s);
    CHECK(why == errc::too_large);
    CHECK(first->a.in_doubt().empty());
    CHECK(first->a.state().held == 0);
    CHECK(first->a.state().cents == 10);
}

TEST_CASE("transaction group: tries of one id do not refuse each other", "[transaction][sim]")
{
    using money = basic_replicated_transactions<world>;
    branches<money> all(1, [](auto& c, world const& w, member_id id) {
        return std::make_shared<branch<money>>(w, c.group(id, "a", 7000), c.group(id, "b", 7001),
                                               c.group(id, "money", 7002));
    });
    all.until_open();
    all.at(1)->a.async_hand_over(1, [](error_code) {});
    all.at(1)->b.async_hand_over(2, [](error_code) {});
    all.machines.run_for(1s);
    for (int id = 0; id != 10; ++id) {
        all.fill(5, 5); // Each account has enough for one try.
        int committed = 0;
        for (member_id i = 1; i <= 3; ++i) {
            auto const b = all.at(i);
            b->money.async_commit(std::to_string(id), b->a.change(-5), b->b.change(-5))(
                [&](error_code, transaction_result const& r) { committed += r.committed; });
        }
        all.machines.run_for(3s);
        REQUIRE(committed == 3);
        CHECK(all.at(1)->a.state().cents + all.at(1)->b.state().cents == 0);
    }
}

TEST_CASE("transaction group: a call does not report an abort that is older than itself",
          "[transaction][sim]")
{
    using money = basic_replicated_transactions<world>;
    branches<money> all(1, [](auto& c, world const& w, member_id id) {
        return std::make_shared<branch<money>>(w, c.group(id, "a", 7000), c.group(id, "b", 7001),
                                               c.group(id, "money", 7002));
    });
    all.until_open();
    all.fill(10, 10);
    std::vector<bool> committed;
    auto const commit = [&](member_id on, long cents) {
        auto const b = all.at(on);
        b->money.async_commit("1", b->a.change(-cents), b->b.change(cents))(
            [&](error_code, transaction_result const& r) { committed.push_back(r.committed); });
    };
    // Member 1 is frozen while the group aborts its try, and while member 2 commits another one.
    all.at(1)->a.async_hand_over(2, [](error_code) {});
    all.at(1)->b.async_hand_over(2, [](error_code) {});
    all.at(1)->money.async_hand_over(2, [](error_code) {});
    all.machines.run_for(1s);
    auto const before = all.at(2)->money.status().applied;
    commit(1, 15);
    all.until([&] { return all.at(2)->money.status().applied != before; });
    all.machines.freeze(all.name(1));
    all.at(2)->a.async_change(5)([](error_code, bool) {});
    all.machines.run_for(100ms);
    commit(2, 15);
    all.machines.run_for(100ms);
    REQUIRE(committed == std::vector{true});
    all.machines.thaw(all.name(1));
    commit(1, 15);
    all.machines.run_for(1s);
    CHECK(committed == std::vector{true, false, true});
}

TEST_CASE("transaction group: tries of one id do not refuse another transaction",
          "[transaction][sim]")
{
    using money = basic_replicated_transactions<world>;
    branches<money> all(1, [](auto& c, world const& w, member_id id) {
        return std::make_shared<branch<money>>(w, c.group(id, "a", 7000), c.group(id, "b", 7001),
                                               c.group(id, "money", 7002));
    });
    all.until_open();
    for (int moment = 0; moment != 24; ++moment) {
        CAPTURE(moment);
        all.fill(10, 1); // Enough for two transactions, but not for three tries.
        int committed = 0;
        auto const commit = [&](member_id on, std::string const& id) {
            auto const b = all.at(on);
            b->money.async_commit(id + std::to_string(moment), b->a.change(-5), b->b.change(5))(
                [&](error_code, transaction_result const& r) { committed += r.committed; });
        };
        commit(1, "twice");
        // The second try comes beside the first one, or after its commit.
        all.machines.run_for(moment * 500us);
        commit(2, "twice");
        all.machines.run_for(1ms);
        commit(3, "other");
        all.machines.run_for(2s);
        REQUIRE(committed == 3);
        CHECK(all.at(1)->a.state().cents == 0);
    }
}
