// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "counted_note.hpp"
#include "support/catch.hpp"
#include "support/hex.hpp"
#include "support/simulated_group.hpp"
#include <perdure/durable/detail/command_record.hpp>
#include <perdure/durable/detail/commands/waiting_calls.hpp>
#include <perdure/replicated/client.hpp>
#include <perdure/replicated/detail/clients/client_calls.hpp>
#include <perdure/replicated/detail/clients/client_message.hpp>
#include <perdure/replicated/detail/clients/member_probes.hpp>
#include <perdure/replicated/detail/consensus/message_codec.hpp>
#include <perdure/replicated/metrics.hpp>
#include <perdure/replicated/peer_link.hpp>
#include <perdure/replicated/replicated.hpp>
#include <perdure/simulation/cluster.hpp>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/error.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/system/system_error.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <sstream>
#include <string>
#include <tuple>
#include <utility>
#include <variant>
#include <vector>

// Clients of a group, which are no members.

using namespace perdure;
using namespace std::chrono_literals;

namespace {

/// All numbers that it was given, so that one too many shows.
struct ledger {
    static constexpr bool exactly_once = true;
    static constexpr bool apply_is_strong = true;
    static constexpr bool compares_commands = false; // As in perdure 0.7.
    std::vector<long> all;

    std::uint64_t apply(long const& n)
    {
        if (n < 0)
            throw boost::system::system_error(asio::error::invalid_argument);
        all.push_back(n);
        return all.size();
    }
    std::uint64_t size() const noexcept { return all.size(); }
    long at(std::uint64_t i) const { return all.at(i); }
    std::string text(std::uint64_t size) const { return std::string(size, 't'); }
    long unlisted(std::uint64_t) const { return 0; }
    static constexpr std::tuple queries{&ledger::size, &ledger::at, &ledger::text};
    void serialize(auto& archive, unsigned) { archive& all; }
};

struct compared_ledger : ledger {
    static constexpr bool compares_commands = true;
};

/// Another program: its commands are of another type, and it has a query more.
struct stranger {
    static constexpr bool exactly_once = true;
    void apply(std::string const&) {}
    std::uint64_t size() const { return 0; }
    int newer() const { return 0; }
    static constexpr std::tuple queries{&stranger::size, &stranger::size, &stranger::size,
                                        &stranger::newer};
};

struct document {
    std::string text{};
    int* encodings = nullptr; ///< Counts those of the client.
    void serialize(auto& archive, unsigned)
    {
        archive& text;
        if (encodings)
            ++*encodings;
    }
};
struct sink {
    static constexpr bool exactly_once = true;
    int count = 0;
    int apply(document const&) { return ++count; }
    void serialize(auto& archive, unsigned) { archive& count; }
};

using client_test::counted_note;
struct note_lengths {
    static constexpr bool exactly_once = true;
    std::uint64_t sum = 0;
    template <unsigned Version>
    std::uint64_t apply(counted_note<Version> const& note)
    {
        return sum += note.text.size();
    }
    void serialize(auto& archive, unsigned) { archive& sum; }
};

/// Its second version has a mistake: it writes the bytes of the first one, and cannot read them.
template <std::uint16_t Version>
struct forgetful_codec {
    static constexpr std::uint16_t version() { return Version; }
    static std::vector<std::byte> encode(long n) { return {static_cast<std::byte>(n)}; }
    static std::optional<long> decode(std::span<std::byte const> bytes,
                                      std::uint16_t written = Version)
    {
        return bytes.size() == written ? std::optional(static_cast<long>(bytes[0])) : std::nullopt;
    }
};

/// A program with another factor gives other results.
template <long Factor>
struct scaled_sum {
    static constexpr bool exactly_once = true;
    long value = 0;
    long apply(long const& n) { return value += Factor * n; }
    long get() const { return value; }
    static constexpr std::tuple queries{&scaled_sum::get};
    void serialize(auto& archive, unsigned) { archive& value; }
};

using member = basic_replicated<ledger, long, simulation::world>;
using comparing_member = basic_replicated<compared_ledger, long, simulation::world>;
using client = basic_replicated_client<ledger, long, simulation::world>;

/// Three members with two states each, and a machine for clients.
class served : public simulated_group<> {
public:
    explicit served(std::uint64_t seed, std::function<void(replicated_options&)> const& change = {})
        : simulated_group(seed)
    {
        install(3, [this, change](simulation::world const& w, replicated_options o) {
            o.directory = "ledger";
            o.group = "books";
            o.storage.snapshot_every_bytes = 3000;
            o.storage.wall_clock = [this] { return machines.now().count(); };
            o.consensus.bytes_kept = 500;
            if (change)
                change(o);
            auto p = std::make_shared<process>(w, o, compares.contains(o.self));
            p->first.async_open([this](error_code ec, replicated_report const&) { opened = ec; });
            return p;
        });
        add_idle_machine("client");
        machines.run_for(2s);
    }

    member& at(member_id id) { return process_of<process>(id)->first; }
    member& second(member_id id) { return *process_of<process>(id)->second; }
    comparing_member& comparing(member_id id) { return *process_of<process>(id)->comparing; }
    simulation::world outside() { return machines.world_of("client"); }
    replicated_client_options options() const { return {.members = listed, .group = "books"}; }

    /// Runs a deferred operation to its end.
    template <class Result = std::uint64_t, class Operation>
    std::pair<error_code, Result> wait(Operation operation)
    {
        return wait_for<Result>(std::move(operation), 1min);
    }

    /// Starts another group, whose only member has this id, on a machine.
    std::shared_ptr<member> other_group(std::string const& machine, member_address const& m,
                                        std::shared_ptr<shared_connections> connections = {},
                                        std::string const& group = "books")
    {
        auto other = std::make_shared<member>(
            machines.world_of(machine), replicated_options{.directory = "other",
                                                           .self = m.id,
                                                           .members = {m},
                                                           .group = group,
                                                           .connections = std::move(connections)});
        REQUIRE(!wait<replicated_report>(other->async_open()).first);
        REQUIRE(!wait(other->async_execute(100)).first);
        return other;
    }

    error_code opened;            ///< Of the member that started last.
    std::set<member_id> compares; ///< In their next lives, their second state is comparing().

private:
    struct process {
        process(simulation::world const& w, replicated_options const& o, bool is_comparing)
            : first(w, o)
        {
            if (is_comparing)
                comparing.emplace(first, "second");
            else
                second.emplace(first, "second");
        }
        member first;
        std::optional<member> second;
        std::optional<comparing_member> comparing;
    };
};

std::pair<error_code, std::uint64_t> result(std::uint64_t n)
{
    return {{}, n};
}

} // namespace

TEST_CASE("client: commands, keys and queries reach the state that it names", "[replicated][sim]")
{
    bool const shared = GENERATE(false, true);
    auto const port = [shared] {
        return shared ? std::make_shared<shared_connections>() : nullptr;
    };
    served s(1, [&](replicated_options& o) { o.connections = port(); });
    auto o = s.options();
    o.connections = port();
    client first(s.outside(), o);
    o.state = "second";
    o.connections = port();
    client second(s.outside(), o);

    client twin(s.outside(), o);

    CHECK(s.wait(first.async_execute(10)) == result(1));
    CHECK(s.wait(first.async_execute_once("key", 11)) == result(2));
    CHECK(s.wait(first.async_execute_once({7, 1}, 12)) == result(3));
    CHECK(s.wait(second.async_execute_once("key", 20)) == result(1)); // Each state has its own.
    CHECK(s.wait(second.async_execute(21)) == result(2));
    for (member_id id = 1; id <= 3; ++id) { // Members and clients share them.
        CHECK(s.wait(s.at(id).async_execute_once("key", 11)) == result(2));
        CHECK(s.wait(s.at(id).async_execute_once({7, 1}, 12)) == result(3));
        CHECK(s.wait(s.second(id).async_execute_once("key", 20)) == result(1));
        CHECK(s.wait(s.at(id).async_query(&ledger::at, 1)) == result(11));
    }
    CHECK(s.wait(first.async_query(&ledger::size)) == result(3));
    CHECK(s.wait(first.async_query(&ledger::at, 2)) == result(12));
    CHECK(s.wait(second.async_query(&ledger::at, 1)) == result(21));

    auto const second_of_name = s.wait(twin.async_query(&ledger::size)).first;
    CHECK((second_of_name == asio::error::address_in_use) == shared);
    if (shared)
        CHECK_THAT(second_of_name.what(), Catch::Contains("is open already"));
    for (auto const& ec : {s.wait(first.async_execute_once({8, 0}, 1)).first,
                           s.wait(s.at(1).async_execute_once({8, 0}, 1)).first}) {
        CHECK(ec == asio::error::invalid_argument);
        CHECK_THAT(ec.what(), Catch::Contains("number a client's commands from 1"));
    }

    CHECK(s.wait(first.async_execute(-1)).first == errc::apply_threw);
    CHECK(s.wait(first.async_query(&ledger::at, 99)).first == errc::query_threw);
    CHECK(s.wait(first.async_execute_once("", 1)).first == asio::error::invalid_argument);
    CHECK(s.wait(first.async_execute_once({8, 2}, 1)).first == errc::session_expired);
    CHECK_THROWS_WITH(first.async_query(&ledger::unlisted, 1), Catch::Contains("does not list"));
    CHECK(s.at(1).state().all == std::vector<long>{10, 11, 12});
}

TEST_CASE("client: a group refuses a reused key once all members compare commands",
          "[replicated][sim]")
{
    served s(1);
    auto o = s.options();
    o.state = "second";
    client c(s.outside(), o);
    auto const upgrade = [&](member_id id) {
        s.compares.insert(id);
        s.machines.restart(served::name(id));
        s.machines.run_for(2s);
    };
    upgrade(1);
    upgrade(2);
    CHECK(s.wait(s.comparing(1).async_execute_once("mixed", 1)) == result(1));
    CHECK(s.wait(s.comparing(2).async_execute_once("mixed", 2)) == result(1));
    CHECK(s.wait(s.second(3).async_execute_once("mixed", 2)) == result(1));
    upgrade(3);
    CHECK(s.wait(c.async_execute_once("mixed", 2)) == result(1));

    // Member 3 gets the key only with a snapshot.
    s.machines.crash("c");
    CHECK(s.wait(c.async_execute_once("key", 3)) == result(2));
    for (int i = 0; i != 300; ++i)
        REQUIRE(!s.wait(s.at(1).async_execute(i)).first);
    s.machines.restart("c");
    s.machines.run_for(2s);
    for (member_id id = 1; id <= 3; ++id) {
        CAPTURE(id);
        CHECK(s.wait(s.comparing(id).async_execute_once("key", 4)).first == errc::key_reused);
        CHECK(s.wait(s.comparing(id).async_execute_once("key", 3)) == result(2));
        s.machines.freeze(served::name(id)); // An attempt that gets no answer leaves no doubt.
        CHECK(s.wait(c.async_execute_once("key", 4)).first == errc::key_reused);
        s.machines.thaw(served::name(id));
        s.machines.run_for(2s);
        CHECK(s.wait(c.async_execute_once("key", 3)) == result(2));
        CHECK(s.comparing(id).state().all == std::vector<long>{1, 3});
        for (auto const& m : s.at(id).status().members)
            CHECK(m.differs == 0);
    }
    CHECK(s.wait(s.at(1).async_execute_once("key", 5)) == result(301)); // It has opted out.
    CHECK(s.wait(s.at(1).async_execute_once("key", 6)) == result(301));
}

TEST_CASE("client: each state of a member reports its own changes", "[replicated][sim]")
{
    served s(1);
    using change = std::optional<std::pair<error_code, position>>;
    auto const watch = [](member& state, position since) {
        auto const got = std::make_shared<change>();
        state.async_changed(since, [got](error_code ec, position at) { got->emplace(ec, at); });
        return got;
    };
    auto const pass = [&] { s.machines.run_for(2s); };
    auto const first = watch(s.at(3), 0), second = watch(s.second(3), 0);
    REQUIRE(!s.wait(s.at(1).async_hand_over(2)).first);
    pass();
    CHECK(!*first); // An election is no change.
    client c(s.outside(), s.options());
    REQUIRE(!s.wait(c.async_execute(1)).first);
    pass();
    auto const seen = s.at(3).status().applied;
    CHECK(*first == result(seen));
    CHECK(!*second);
    CHECK(s.wait(s.at(1).async_changed(0)) == result(seen));

    SECTION("a command of the named state")
    {
        auto const other = watch(s.at(3), seen);
        REQUIRE(!s.wait(s.second(1).async_execute(1)).first);
        pass();
        CHECK(*second == result(seen + 1));
        CHECK(!*other);
    }
    SECTION("a snapshot is installed")
    {
        s.machines.isolate("c");
        REQUIRE(!s.wait(s.second(1).async_execute(7)).first);
        for (int i = 0; i != 300; ++i)
            REQUIRE(!s.wait(s.at(1).async_execute(i)).first);
        s.machines.run_for(1min);
        s.machines.heal();
        REQUIRE(s.machines.run_until([&] { return second->has_value(); }, 1min));
        CHECK((*second)->second > seen + 100);
        CHECK(s.second(3).state().all == std::vector<long>{7});
    }
    SECTION("the named state closes, and the group continues")
    {
        REQUIRE(!s.wait(s.second(3).async_close()).first);
        CHECK(*second == std::pair(error_code(errc::closed), position{0}));
        REQUIRE(!s.wait(s.second(1).async_execute(1)).first);
        pass();
        CHECK(s.wait(s.second(3).async_changed(0)).first == errc::closed);
    }
    SECTION("the member closes")
    {
        REQUIRE(!s.wait(s.at(3).async_close()).first);
        CHECK(*second == std::pair(error_code(errc::closed), position{0}));
        CHECK(!s.wait(s.at(3).async_changed(0)).first);
        CHECK(s.wait(s.at(3).async_changed(seen)).first == errc::closed);
    }
}

TEST_CASE("client: a mistake has no effect, and its error says which", "[replicated][sim]")
{
    served s(1);
    auto o = s.options();
    o.type = "ledger";
    basic_replicated_client<stranger, std::string, simulation::world> other(s.outside(), o);
    CHECK(s.wait(other.async_execute("a text for a number")).first == errc::cannot_decode);
    CHECK(s.wait(other.async_query(&stranger::newer)).first == errc::unsupported_version);

    o.state = "third";
    client nameless(s.outside(), o);
    CHECK(s.wait(nameless.async_execute(1)).first == errc::unsupported_version);
    CHECK(s.wait(nameless.async_query(&ledger::size)).first == errc::unsupported_version);

    o = s.options();
    o.group = "boots";
    client astray(s.outside(), o);
    auto const refused = s.wait(astray.async_execute(1)).first;
    CHECK(refused == errc::unavailable);
    CHECK_THAT(refused.what(),
               Catch::Contains(s.listed[0].address) && Catch::Contains("another cluster"));
    CHECK(s.at(1).state().all.empty());

    auto const refusal = [&](auto change, char const* text) {
        auto wrong = s.options();
        change(wrong);
        CHECK_THROWS_WITH(client(s.outside(), wrong), Catch::Contains(text));
    };
    using options = replicated_client_options;
    refusal([](options& w) { w.members.clear(); }, "at least one member");
    refusal([](options& w) { w.members[1].address = "b"; }, "the address of member 2 is 'b'");
    refusal([](options& w) { w.id = 2; }, "id is 2");
    refusal([](options& w) { w.patience = {}; }, "patience is 0");
    refusal([](options& w) { w.under_way_max = 0; }, "under_way_max is 0");
}

TEST_CASE("client: it leaves another service alone that has got an address", "[replicated][sim]")
{
    served s(1);
    using sums = scaled_sum<1>;
    using client_of_sums = basic_replicated_client<sums, long, simulation::world>;
    auto o = s.options();
    o.state = GENERATE("", "second");
    client_of_sums astray(s.outside(), o);
    auto const before = s.machines.now();
    auto const refused = s.wait(astray.async_execute(5)).first;
    CHECK(refused == errc::wrong_type);
    CHECK_THAT(refused.what(), Catch::Contains("the service 'ledger'"));
    CHECK(s.wait(astray.async_query(&sums::get)).first == errc::wrong_type);
    CHECK(s.machines.now() - before < 1s);

    // The other service has most of the listed addresses.
    s.add_idle_machine("d");
    basic_replicated<sums, long, simulation::world> own(s.machines.world_of("d"),
                                                        {.directory = "sums",
                                                         .self = 4,
                                                         .members = {s.address_of(4)},
                                                         .group = "books",
                                                         .storage = {.type = "sums/1"}});
    REQUIRE(!s.error_of(own.async_open()));
    o = s.options();
    o.members.push_back(s.address_of(4));
    client_of_sums partly(s.outside(), o);
    CHECK(s.wait(partly.async_execute(5)) == result(5));
    CHECK(s.at(1).state().all.empty());
    CHECK(s.second(1).state().all.empty());

    o.members = {s.address_of(4)};
    o.type = "sums/2";
    client_of_sums other_type(s.outside(), o);
    CHECK(s.wait(other_type.async_execute(5)).first == errc::wrong_type);
    o.type = "sums/1";
    client other_class(s.outside(), o);
    CHECK(s.wait(other_class.async_execute(5)) == result(10));
}

TEST_CASE("client: a group answers to every name that it has had", "[replicated][sim]")
{
    bool is_renamed = false;
    simulated_group<> g;
    g.install(3, [&](simulation::world const& w, replicated_options o) {
        auto const start = [&]<class Member>(std::shared_ptr<Member> m) -> std::shared_ptr<void> {
            m->async_open([](error_code ec, replicated_report const&) { CHECK(!ec); });
            return m;
        };
        o.storage.type = is_renamed ? "books/1" : "";
        return is_renamed ? start(std::make_shared<comparing_member>(w, o))
                          : start(std::make_shared<member>(w, o));
    });
    g.add_idle_machine("client");
    g.machines.run_for(2s);
    is_renamed = true;
    for (member_id const id : {1U, 2U, 3U, 1U, 2U, 3U}) { // At last, no directory has the old name.
        g.machines.restart(g.name(id));
        g.machines.run_for(2s);
    }
    auto const outside = g.machines.world_of("client");
    client old_name(outside, {.members = g.listed});
    basic_replicated_client<compared_ledger, long, simulation::world> new_name(
        outside, {.members = g.listed});
    CHECK(g.wait_for<std::uint64_t>(old_name.async_execute(1)) == result(1));
    CHECK(g.wait_for<std::uint64_t>(new_name.async_execute_once("w/pay/0", 2)) == result(2));

    // A workflow's step is repeated, and its command has other bytes.
    CHECK(g.error_of(new_name.async_execute_once("w/pay/0", 3)) == errc::key_reused);
    std::optional<perdure::detail::later_attempt> attempt(std::in_place, "w/pay/0");
    auto spared = g.wait_for<std::uint64_t>([&](auto done) {
        new_name.async_execute_once("w/pay/0", 3, done);
        g.machines.isolate("client");
        g.machines.run_for(1ms);
        attempt.reset(); // The members have other processes, so they do not know it.
        g.machines.heal();
    });
    CHECK(spared == result(2));
    attempt.emplace("w/pay/0");
    CHECK(!g.error_of(new_name.async_execute_once("w/pay/0", 4)));
    CHECK(g.error_of(new_name.async_execute_once("w/pay/0", 5)) == errc::key_reused);
}

TEST_CASE("client: it learns of the other members, and continues without the one that it knew",
          "[replicated][sim]")
{
    served s(1);
    auto const leader = s.at(1).status().leader;
    auto o = s.options();
    o.members = {s.listed[leader - 1]};
    client c(s.outside(), o);
    CHECK(s.wait(c.async_execute(1)) == result(1));
    s.machines.run_for(100ms);
    CHECK(c.status().size() == 3);

    auto const before = s.machines.now();
    SECTION("killed")
    {
        s.machines.kill(s.name(leader));
        CHECK(s.wait(c.async_execute(2)) == result(2));
        CHECK(s.machines.now() - before < 150ms);
    }
    SECTION("frozen, with the command in its socket")
    {
        s.machines.freeze(s.name(leader));
        CHECK(s.wait(c.async_execute(2)) == result(2));
        CHECK(s.machines.now() - before < 1s);
        s.machines.thaw(s.name(leader));
        s.machines.run_for(2s);
    }
    CHECK(s.wait(c.async_query(&ledger::size)) == result(2));
}

TEST_CASE("client: it follows members that move, even while it is idle", "[replicated][sim]")
{
    bool const shared = GENERATE(false, true);
    auto const port = [shared] {
        return shared ? std::make_shared<shared_connections>() : nullptr;
    };
    served s(1, [&](replicated_options& o) { o.connections = port(); });
    auto o = s.options();
    o.members.pop_back();
    o.connections = port();
    client c(s.outside(), o);
    CHECK(s.wait(c.async_execute(1)) == result(1));
    for (member_id const id : {1U, 2U, 3U, 1U, 2U, 3U}) {
        ++s.listed[id - 1].address.back(); // The next port.
        s.machines.restart(s.name(id));
        REQUIRE(!s.wait(s.at(id % 3 + 1).async_add_member(id, s.listed[id - 1].address)).first);
        s.machines.run_for(3s);
    }
    CHECK(s.wait(c.async_execute(2)) == result(2));
    CHECK(std::ranges::count(c.status(), true, &peer_link_status::connected) == 3);
}

TEST_CASE("client: it stops dialling a removed member", "[replicated][sim]")
{
    bool const shared = GENERATE(false, true);
    bool const dies_first = GENERATE(false, true);
    auto const port = [shared] {
        return shared ? std::make_shared<shared_connections>() : nullptr;
    };
    served s(1, [&](replicated_options& o) { o.connections = port(); });
    auto o = s.options();
    o.connections = port();
    client c(s.outside(), o);
    CHECK(s.wait(c.async_execute(1)) == result(1));
    if (dies_first)
        s.machines.kill("c");
    s.machines.run_for(3s);
    CHECK(c.status().size() == 3);
    REQUIRE(!s.wait(s.at(1).async_remove_member(3)).first);
    s.machines.run_for(1s);
    if (!dies_first)
        s.machines.kill("c");
    s.machines.run_for(3s);
    CHECK(c.status().size() == 2);

    // A client that has lost all members returns to its seed list.
    for (auto const* const name : {"a", "b"})
        s.machines.kill(name);
    s.machines.run_for(3s);
    CHECK(c.status().size() == 3);
    for (auto const* const name : {"a", "b"})
        s.machines.restart(name);
    CHECK(s.wait(c.async_execute(2)) == result(2));
    CHECK(c.status().size() == 2);
}

TEST_CASE("client: it stays with its group when another one gets an address", "[replicated][sim]")
{
    bool const shared = GENERATE(false, true);
    auto const port = [shared] {
        return shared ? std::make_shared<shared_connections>() : nullptr;
    };
    served s(1, [&](replicated_options& o) { o.connections = port(); });
    auto o = s.options();
    o.connections = port();
    client early(s.outside(), o);
    CHECK(s.wait(early.async_execute(1)) == result(1));

    ++s.listed[0].address.back();
    s.machines.restart("a");
    REQUIRE(!s.wait(s.at(2).async_add_member(1, s.listed[0].address)).first);
    auto const other = s.other_group("a", o.members[0], port());

    // This client has the old list too, and the other group answers it first.
    o.connections = port();
    client late(s.outside(), o);
    std::optional<std::pair<error_code, std::uint64_t>> got;
    for (auto const* const name : {"b", "c"})
        s.machines.freeze(name);
    late.async_execute(2, [&](error_code ec, std::uint64_t n) { got.emplace(ec, n); });
    s.machines.run_for(100ms);
    for (auto const* const name : {"b", "c"})
        s.machines.thaw(name);
    s.machines.run_for(5s);
    CHECK(got == result(2));

    // A list that names both groups equally often is no reason to use either.
    o.members.pop_back();
    o.connections = port();
    client undecided(s.outside(), o);
    CHECK_THAT(s.wait(undecided.async_execute(3)).first.what(), Catch::Contains("several groups"));

    for (auto const* const name : {"b", "c"})
        s.machines.kill(name);
    for (client* const c : {&early, &late})
        CHECK(s.wait(c->async_query(&ledger::size)).first == errc::unavailable);
    CHECK(other->state().all == std::vector<long>{100});
}

TEST_CASE("client: it reaches a member whose old address another group has, as members do",
          "[replicated][sim]")
{
    bool const shared = GENERATE(false, true);
    std::string const name = GENERATE("books", "boots");
    auto const port = [shared] {
        return shared ? std::make_shared<shared_connections>() : nullptr;
    };
    served s(1, [&](replicated_options& o) { o.connections = port(); });
    auto o = s.options();
    o.connections = port();
    client c(s.outside(), o);
    CHECK(s.wait(c.async_execute(1)) == result(1));

    // The others call the old address while the member is down. It returns with a new one.
    REQUIRE(!s.wait(s.at(1).async_close()).first);
    s.machines.isolate("a"); // An empty member would join the group that calls it.
    auto const other = s.other_group("a", s.listed[0], port(), name);
    s.machines.heal();
    s.machines.run_for(5s);
    ++s.listed[0].address.back();
    member moved(s.machines.world_of("a"), {.directory = "ledger",
                                            .self = 1,
                                            .members = s.listed,
                                            .group = "books",
                                            .connections = port()});
    member second(moved, "second");
    REQUIRE(!s.wait<replicated_report>(moved.async_open()).first);
    CHECK(s.wait(moved.async_execute(2)) == result(2));
    REQUIRE(!s.wait(moved.async_add_member(1, s.listed[0].address)).first);
    s.machines.run_for(12s);

    s.machines.block("client", "b");
    s.machines.block("client", "c");
    CHECK(s.wait(c.async_execute(3)) == result(3));
    CHECK(other->state().all == std::vector<long>{100});
}

TEST_CASE("client: it uses only the group whose identity it was given", "[replicated][sim]")
{
    served s(1);
    auto o = s.options();
    o.identity = 7;
    client c(s.outside(), o);
    auto const refused = s.wait(c.async_execute(1)).first;
    CHECK(refused == errc::unavailable);
    CHECK_THAT(refused.what(), Catch::Contains("another"));
}

TEST_CASE("client: it waits for a group that is not founded yet", "[replicated][sim]")
{
    served s(1);
    member_address const m{1, s.machines.address("a").to_string() + ":8000"};
    member fresh(s.machines.world_of("a"), {.directory = "other", .self = 1, .members = {m}});
    fresh.async_open([](error_code, replicated_report const&) {});
    client hasty(s.outside(), {.members = {m}, .patience = 200ms});
    CHECK_THAT(s.wait(hasty.async_execute(1)).first.what(), Catch::Contains("no group yet"));
    s.machines.run_for(3s);
    CHECK(s.wait(hasty.async_execute(2)) == result(1));
}

TEST_CASE("client: the failure of a member does not reach its callers", "[replicated][sim]")
{
    served s(1);
    client c(s.outside(), s.options());
    REQUIRE(!s.wait(c.async_execute(1L)).first);
    auto const leader = s.at(1).status().leader;
    s.machines.run_for(1s);
    // The followers are frozen, so that calls stay in flight, and only the leader uses its disk.
    auto const followers = {served::name(leader % 3 + 1), served::name((leader + 1) % 3 + 1)};
    for (auto const& follower : followers)
        s.machines.freeze(follower);
    auto& disks = const_cast<simulation::options&>(s.machines.options()).disk;
    disks.sync_error = 1;
    std::vector<error_code> ends;
    auto const done = [&](error_code ec, std::uint64_t) { ends.push_back(ec); };
    c.async_query (&ledger::size)(done);
    c.async_execute(2L)(done);
    s.machines.run_for(100ms);
    c.async_query (&ledger::size)(done);
    c.async_execute(3L)(done);
    disks.sync_error = 0;
    for (auto const& follower : followers)
        s.machines.thaw(follower);
    REQUIRE(s.machines.run_until([&] { return ends.size() == 4; }, 1min));
    CHECK(ends == std::vector<error_code>(4));
    CHECK(s.wait(c.async_query(&ledger::size)).second == 3);
    CHECK(s.wait(s.at(leader).async_execute(1L)).first.failed());
}

TEST_CASE("client: it repeats a slow call only if its options ask for that", "[replicated][sim]")
{
    bool const shared = GENERATE(false, true);
    auto const port = [shared] {
        return shared ? std::make_shared<shared_connections>() : nullptr;
    };
    served s(1, [&](replicated_options& o) { o.connections = port(); });
    auto o = s.options();
    o.connections = port();
    log_index copies = 1;
    SECTION("by default") {}
    SECTION("with its own delay")
    {
        o.ask_another_after = 100ms;
    }
    SECTION("with hedges")
    {
        o.hedges = true;
        copies = 3;
    }
    client c(s.outside(), o);
    REQUIRE(!s.wait(c.async_execute(1)).first);
    s.machines.run_for(10s);
    auto const before = s.at(1).status().chosen;
    const_cast<simulation::options&>(s.machines.options()).disk.sync_min = 1100ms;
    CHECK(s.wait(c.async_execute(2)) == result(2));
    s.machines.run_for(10s);
    CHECK(s.at(1).status().chosen - before == copies);
}

TEST_CASE("client: it leaves a lost member as quickly as a client that hedges", "[replicated][sim]")
{
    enum class fault : std::uint8_t { frozen, isolated, without_group, without_client };
    auto const what =
        GENERATE(fault::frozen, fault::isolated, fault::without_group, fault::without_client);
    auto const failover = [what](bool hedges) {
        served s(1);
        REQUIRE(!s.wait(s.at(1).async_hand_over(1)).first);
        auto o = s.options();
        o.hedges = hedges;
        client c(s.outside(), o);
        REQUIRE(!s.wait(c.async_execute(1)).first);
        s.machines.run_for(1s);
        if (what == fault::frozen)
            s.machines.freeze("a");
        if (what == fault::isolated || what == fault::without_client)
            s.machines.block("a", "client");
        if (what == fault::isolated || what == fault::without_group)
            for (auto const* const other : {"b", "c"})
                s.machines.block("a", other);
        auto const began = s.machines.now();
        CHECK(s.wait(c.async_execute(2)) == result(2));
        return (s.machines.now() - began) / 1ms;
    };
    CAPTURE(what);
    CHECK(failover(false) <= failover(true) + 10);
}

TEST_CASE("client: it leaves a removed member that still runs", "[replicated][sim]")
{
    served s(1);
    REQUIRE(!s.wait(s.at(3).async_hand_over(3)).first);
    client c(s.outside(), s.options());
    REQUIRE(!s.wait(c.async_execute(1)).first);
    REQUIRE(!s.wait(s.at(1).async_remove_member(3)).first);
    s.machines.run_for(1s);
    auto const began = s.machines.now();
    CHECK(s.wait(c.async_execute(2)) == result(2));
    CHECK(s.machines.now() - began < 100ms);
    CHECK(s.wait(s.at(3).async_execute(3)).first == errc::unavailable);
}

TEST_CASE("client: calls do not wait for a member that is removed meanwhile", "[replicated][sim]")
{
    served s(GENERATE(1, 2, 3));
    REQUIRE(!s.wait(s.at(3).async_hand_over(3)).first);
    client c(s.outside(), s.options());
    REQUIRE(!s.wait(c.async_execute(1)).first);
    std::uint64_t size = 1;
    simulation::duration longest{};
    std::optional<error_code> removed;
    s.at(1).async_remove_member(3, [&removed](error_code ec) { removed = ec; });
    for (auto const end = s.machines.now() + 2s; s.machines.now() < end;) {
        auto const began = s.machines.now();
        REQUIRE(s.wait(c.async_execute(1)) == result(++size));
        longest = std::max(longest, s.machines.now() - began);
    }
    CHECK(removed == error_code());
    CHECK(longest / 1ms < 100);
}

TEST_CASE("client: a query keeps its connection to a silent member until its deadline",
          "[replicated][sim]")
{
    bool const shared = GENERATE(false, true);
    auto const port = [shared] {
        return shared ? std::make_shared<shared_connections>() : nullptr;
    };
    served s(1, [&](replicated_options& o) { o.connections = port(); });
    auto o = s.options();
    o.connections = port();
    o.hedges = GENERATE(false, true);
    REQUIRE(!s.wait(s.at(1).async_hand_over(1)).first);
    client c(s.outside(), o);
    REQUIRE(!s.wait(c.async_execute(1)).first);
    auto const connections = [&c] {
        return std::ranges::count(c.status(), true, &peer_link_status::connected);
    };
    s.machines.run_for(1s);

    std::optional<error_code> outcome;
    s.machines.freeze("a");
    c.async_query (&ledger::size)([&](error_code ec, std::uint64_t) { outcome = ec; });
    SECTION("another member answers")
    {
        s.machines.run_for(510ms);
        CHECK(outcome == error_code());
        s.machines.run_for(2s);
        CHECK(connections() == 2);
    }
    SECTION("the others fall silent too, as if the client's network had failed")
    {
        s.machines.freeze("b");
        s.machines.freeze("c");
        s.machines.run_for(2500ms);
        CHECK(connections() == 0);
    }
    SECTION("the second member responds, and then computes")
    {
        if (o.hedges)
            return;             // It would ask the third member, which this section needs frozen.
        s.machines.freeze("c"); // So that the second member cannot answer yet.
        s.machines.run_for(510ms);
        s.machines.freeze("b");
        s.machines.run_for(5s);
        CHECK(connections() >= 2);
        for (auto const* const machine : {"a", "b"})
            s.machines.thaw(machine);
        s.machines.run_for(1s);
        CHECK(outcome == error_code());
    }
}

TEST_CASE("client: a query goes to a third member only if the second is not computing it",
          "[replicated][core]")
{
    using perdure::detail::client_calls;
    enum class second : std::uint8_t { lost, computes, has_a_queue, has_no_leader };
    auto const [what, leaves_at] = GENERATE(table<second, int>({{second::lost, 1000},
                                                                {second::computes, 7500},
                                                                {second::has_a_queue, 0},
                                                                {second::has_no_leader, 1000}}));
    time_point const start(1s);
    client_calls calls({}, 1);
    perdure::detail::member_probes probes(500ms);
    for (member_id id = 1; id <= 3; ++id) {
        probes.connected(id, start);
        probes.enable(id, start);
        calls.welcomed(id, 1);
    }
    calls.add(client_calls::kind::query, start);

    std::map<member_id, std::int64_t> sent;
    for (auto now = start; now < start + 9s; now += 1ms) {
        auto const send = [&](std::uint64_t, member_id to, auto const&) {
            CHECK(sent.emplace(to, (now - start) / 1ms).second);
            return error_code();
        };
        if (sent.contains(2) && what != second::lost &&
            (what != second::computes || now == start + 501ms))
            probes.responded(2,
                             {.clock = 0,
                              .can_serve = what == second::computes,
                              .running = {},
                              .is_querying = what == second::has_a_queue},
                             now);
        calls.step(now, probes, send, [](std::uint64_t, error_code) {});
    }
    CHECK(sent[2] == 500);
    CHECK(sent[3] == leaves_at);
}

TEST_CASE("client: a refusal names its limit, and the member counts it", "[replicated][sim]")
{
    auto const [label, name] =
        GENERATE(table<std::string, std::string>({{"bytes_waiting_max", "bytes_waiting_max"},
                                                  {"memory_budget", "memory_budget"},
                                                  {"keys", "session_options::keys"}}));
    served s(1, [label = label](replicated_options& o) {
        if (label == "bytes_waiting_max")
            o.consensus.bytes_waiting_max = 1000;
        else if (label == "memory_budget")
            o.memory = std::make_shared<memory_budget>(1 << 20);
        else
            o.storage.sessions.keys = 1;
    });
    std::vector<error_code> refusals;
    for (long i = 0; i != (label == "memory_budget" ? 5000 : 100); ++i)
        s.at(1).async_execute_once(std::to_string(i), i, [&](error_code ec, std::uint64_t) {
            if (ec)
                refusals.push_back(ec);
        });
    s.machines.run_for(2s);
    REQUIRE(!refusals.empty());
    CHECK_THAT(refusals.back().what(), Catch::Contains(name));
    std::ostringstream metrics;
    write_metrics(metrics, s.at(1));
    CHECK_THAT(metrics.str(), Catch::Contains("limit=\"" + label + "\"} " +
                                              std::to_string(refusals.size()) + '\n'));

    if (label == "keys") {
        client c(s.outside(), s.options());
        CHECK_THAT(s.wait(c.async_execute_once("another", 1)).first.what(), Catch::Contains(name));
    }
}

TEST_CASE("client: only a running query stays at a member that cannot serve", "[replicated][core]")
{
    time_point const start(1s);
    perdure::detail::member_probes probes(500ms);
    probes.connected(1, start);
    CHECK((probes.wait_for(1, 7, start) < start)); // It gets no extra time before its welcome.
    probes.enable(1, start + 40ms);
    probes.responded(1, {.can_serve = false, .running = {7}}, start + 2s);
    CHECK((probes.wait_for(1, 7, start) == start + 2540ms));
    CHECK((probes.wait_for(1, 8, start) < start));
}

TEST_CASE("client: a call waits for a full send queue until its member is silent",
          "[replicated][core]")
{
    using perdure::detail::client_calls;
    time_point const start(1s);
    client_calls calls({.patience = 10s}, 1);
    perdure::detail::member_probes probes(500ms);
    probes.connected(1, start);
    probes.enable(1, start);
    calls.welcomed(1, 1);
    calls.welcomed(2, 1);
    calls.add(client_calls::kind::command, start);

    auto now = start;
    auto left_at = start;
    auto const send = [&](std::uint64_t, member_id to, auto const&) {
        if (to == 2)
            left_at = now;
        return to == 1 ? error_code(errc::overloaded) : error_code();
    };
    for (; now < start + 5s; now += 1ms) {
        calls.step(now, probes, send, [](std::uint64_t, error_code) {});
        probes.step(now, [&](member_id to, auto probe) {
            if (now <= start + 2s)
                probes.responded(to, {.clock = probe.clock, .can_serve = true, .running = {}}, now);
        });
    }
    CHECK((left_at - start) / 1ms == 2500);
}

TEST_CASE("client: a full send queue does not multiply the encoding", "[replicated][sim]")
{
    simulated_group<> g(1, {.network = {.bytes_per_second = 100'000}});
    g.install(1, [](simulation::world const& w, replicated_options const& o) {
        auto const m = std::make_shared<basic_replicated<sink, document, simulation::world>>(w, o);
        m->async_open([](error_code ec, auto const&) { CHECK(!ec); });
        return m;
    });
    g.add_idle_machine("client");
    g.machines.run_for(2s);
    basic_replicated_client<sink, document, simulation::world> c(
        g.machines.world_of("client"),
        {.members = g.listed, .network = {.waiting_bytes_max = 4096}});
    int encodings = 0, done = 0;
    for (int i = 0; i != 20; ++i)
        c.async_execute(document{std::string(20'000, 'x'), &encodings},
                        [&](error_code ec, int) { done += ec ? 0 : 1; });
    CHECK(g.machines.run_until([&] { return done == 20; }, 6s));
    CHECK(encodings <= 60); // One of each measures it, and one finds the queue full.
}

TEST_CASE("client: a member encodes a command again only if it has an older class",
          "[replicated][sim]")
{
    using note = counted_note<1>;
    simulated_group<> g(1);
    g.install(1, [](simulation::world const& w, replicated_options const& o) {
        auto const m =
            std::make_shared<basic_replicated<note_lengths, note, simulation::world>>(w, o);
        m->async_open([](error_code ec, auto const&) { CHECK(!ec); });
        return m;
    });
    g.add_idle_machine("client");
    g.machines.run_for(2s);
    auto const saves_for = [&]<class Note>(Note const& command) {
        basic_replicated_client<note_lengths, Note, simulation::world> c(
            g.machines.world_of("client"), {.members = g.listed});
        auto const before = g.wait_for<std::uint64_t>(c.async_execute(command), 1min).second;
        note::saves = 0;
        CHECK(g.wait_for<std::uint64_t>(c.async_execute(command), 1min) == result(before + 3));
        return note::saves;
    };
    CHECK(saves_for(note{"new"}) == 1);            // By the client.
    CHECK(saves_for(counted_note<0>{"old"}) == 1); // By the member.
}

TEST_CASE("client: a member reads a command back if it logs it in another version",
          "[replicated][sim]")
{
    using newer = basic_replicated<ledger, long, simulation::world, forgetful_codec<2>>;
    simulated_group<> g(1);
    g.install(1, [](simulation::world const& w, replicated_options const& o) {
        auto const m = std::make_shared<newer>(w, o);
        m->async_open([](error_code ec, auto const&) { CHECK(!ec); });
        return m;
    });
    g.add_idle_machine("client");
    g.machines.run_for(2s);
    basic_replicated_client<ledger, long, simulation::world, forgetful_codec<1>> c(
        g.machines.world_of("client"), {.members = g.listed});
    CHECK(g.wait_for<std::uint64_t>(c.async_execute(1), 1min).first == errc::cannot_encode);
    CHECK(g.wait_for<std::uint64_t>(c.async_query(&ledger::size), 1min) == result(0));
}

TEST_CASE("client: a command stays with an overloaded leader while that leads",
          "[replicated][core]")
{
    using perdure::detail::client_calls;
    member_id const leader = GENERATE(1U, 2U);
    time_point const start(1s);
    client_calls calls({.patience = 10s}, 1);
    perdure::detail::member_probes probes(500ms);
    probes.connected(1, start);
    probes.enable(1, start);
    calls.welcomed(1, 1);
    calls.welcomed(2, 1);
    auto const number = calls.add(client_calls::kind::command, start);
    std::vector<member_id> asked;
    auto const send = [&](std::uint64_t, member_id to, auto const&) {
        asked.push_back(to);
        return error_code();
    };
    for (auto const now : {start, start + 10ms}) {
        calls.step(now, probes, send, [](std::uint64_t, error_code) {});
        CHECK(!calls.answered(1, number, errc::overloaded, leader, now));
    }
    CHECK(asked == std::vector<member_id>{1, leader});

    // Another call shows that member 2 leads now.
    auto const other = calls.add(client_calls::kind::command, start);
    calls.step(start + 11ms, probes, send, [](std::uint64_t, error_code) {});
    CHECK(calls.answered(1, other, {}, 2, start + 11ms).has_value());
    calls.step(start + 20ms, probes, send, [](std::uint64_t, error_code) {});
    CHECK(std::ranges::count(asked, 2U) == 1);
}

TEST_CASE("client: it cancels a query that nobody waits for", "[replicated][sim]")
{
    namespace message = perdure::detail::client_message;
    simulated_group<> g;
    g.add_idle_machine("a");
    g.add_idle_machine("client");
    g.machines.run_for(1ms);
    auto const at = g.address_of(1);
    basic_peer_link<simulation::world> stand_in(
        g.machines.world_of("a"), {.self = 1, .listen = at.address, .welcomes_strangers = true});
    stand_in.open();
    client c(g.machines.world_of("client"), {.members = {at}, .patience = 3s, .id = 9});
    asio::cancellation_signal stop;
    c.async_query (&ledger::size)(
        asio::bind_cancellation_slot(stop.slot(), [](error_code, std::uint64_t) {}));

    peer_message m;
    auto const receives = [&](message::kind what, simulation::duration within) {
        return g.machines.run_until(
            [&] {
                return stand_in.try_receive(m) && m.bytes.front() == static_cast<std::byte>(what);
            },
            within);
    };
    REQUIRE(receives(message::kind::hello, 1s));
    auto const welcome = message::encode(message::welcome{1, {at}, {}, {7, 1}});
    REQUIRE(!stand_in.try_send(9, welcome));
    REQUIRE(receives(message::kind::query, 1s));
    auto const number = hex(m.bytes).substr(2, 16);
    CHECK(receives(message::kind::probe, 300ms));
    CHECK(!receives(message::kind::cancel, 1s));
    bool const times_out = GENERATE(true, false);
    if (!times_out)
        stop.emit(asio::cancellation_type::terminal);
    REQUIRE(receives(message::kind::cancel, times_out ? 2s : 200ms));
    CHECK(hex(m.bytes) == "20" + number);
}

TEST_CASE("client: large answers that come together all arrive", "[replicated][sim]")
{
    served s(1);
    client c(s.outside(), s.options());
    std::vector<std::size_t> sizes;
    for (int i = 0; i != 20; ++i)
        c.async_query(&ledger::text, 1'000'000)(
            [&](error_code, std::string const& text) { sizes.push_back(text.size()); });
    REQUIRE(s.machines.run_until([&] { return sizes.size() == 20; }, 1min));
    CHECK(sizes == std::vector<std::size_t>(20, 1'000'000));
}

TEST_CASE("client: it asks again for answers that found no room", "[replicated][sim]")
{
    served s(1, [](replicated_options& o) {
        o.network.message_bytes_max = 65'536;
        o.network.waiting_bytes_max = 4096;
        o.consensus.command_bytes_max = o.consensus.bytes_under_way = 16'384;
        o.consensus.message_bytes = 16'384;
    });
    client c(s.outside(), s.options());
    std::vector<std::size_t> sizes;
    for (int i = 0; i != 40; ++i)
        c.async_query(&ledger::text, 50'000)(
            [&](error_code, std::string const& text) { sizes.push_back(text.size()); });
    REQUIRE(s.machines.run_until([&] { return sizes.size() == 40; }, 1min));
    CHECK(sizes == std::vector<std::size_t>(40, 50'000));
}

TEST_CASE("client: it asks its only member again, even if the refusal found no room",
          "[replicated][sim]")
{
    bool const shared = GENERATE(false, true);
    auto const port = [shared] {
        return shared ? std::make_shared<shared_connections>() : nullptr;
    };
    served s(1, [&](replicated_options& o) {
        o.network.message_bytes_max = 65'536;
        o.network.waiting_bytes_max = 4096;
        o.consensus.command_bytes_max = o.consensus.bytes_under_way = 16'384;
        o.consensus.message_bytes = 16'384;
        o.connections = port();
    });
    s.machines.block("client", "b");
    s.machines.block("client", "c");
    auto o = s.options();
    o.under_way_max = 4000;
    o.connections = port();
    client c(s.outside(), o);
    int ended = 0, answered = 0;
    for (int i = 0; i != 4000; ++i)
        c.async_query(&ledger::text, 500)([&](error_code, std::string const& text) {
            ++ended;
            answered += text.size() == 500;
        });
    REQUIRE(s.machines.run_until([&] { return ended == 4000; }, 1min));
    CHECK(answered == 4000);
}

TEST_CASE("client: it repeats its hello until a member welcomes it", "[replicated][sim]")
{
    namespace message = perdure::detail::client_message;
    simulation::cluster machines(1);
    for (auto const* const name : {"member", "client"})
        machines.add(name, [](simulation::world const&) { return std::make_shared<int>(); });
    machines.run_for(1ms);
    std::string const at = machines.address("member").to_string() + ":7000";
    basic_peer_link<simulation::world> stand_in(
        machines.world_of("member"),
        {.self = 1, .listen = at, .cluster = "books", .welcomes_strangers = true});
    stand_in.open();
    client c(machines.world_of("client"), {.members = {{1, at}}, .group = "books", .id = 9});
    c.async_query (&ledger::size)([](error_code, std::uint64_t) {});

    peer_message m;
    auto const receives = [&](message::kind what) {
        return machines.run_until([&] { return stand_in.try_receive(m); }, 2s) &&
               m.bytes.front() == static_cast<std::byte>(what);
    };
    for (int dropped = 0; dropped != 3; ++dropped)
        REQUIRE(receives(message::kind::hello));
    auto const welcome = message::encode(message::welcome{1, {{1, at}}, {}, {7, 1}});
    REQUIRE(!stand_in.try_send(9, welcome));
    CHECK(receives(message::kind::query));
    CHECK_FALSE(receives(message::kind::hello));
}

TEST_CASE("client: among thousands of late shards, each repeats its messages rarely",
          "[replicated][sim]")
{
    namespace message = perdure::detail::client_message;
    using perdure::detail::waiting_calls;
    auto const shards = GENERATE(std::size_t{64}, std::size_t{8192});
    CAPTURE(shards);
    auto const limit = std::make_shared<waiting_calls>(std::size_t{256} << 20);
    limit->divide(shards);
    std::vector<waiting_calls::ticket> other_calls;
    for (std::size_t n = 1; n != shards; ++n)
        other_calls.push_back(limit->admit(0, n));

    simulation::cluster machines(1);
    for (auto const* const name : {"member", "client"})
        machines.add(name, [](simulation::world const&) { return std::make_shared<int>(); });
    machines.run_for(1ms);
    std::string const at = machines.address("member").to_string() + ":7000";
    basic_peer_link<simulation::world> stand_in(
        machines.world_of("member"),
        {.self = 1, .listen = at, .cluster = "books", .welcomes_strangers = true});
    stand_in.open();
    struct shard_client : client {
        using client::client, client::engine;
    };
    shard_client c(machines.world_of("client"), {.members = {{1, at}}, .group = "books", .id = 9});
    c.engine()->share_limit(limit, 0); // As a shard_router does.
    c.async_query (&ledger::size)([](error_code, std::uint64_t) {});

    auto const received_in_3s = [&](message::kind what) {
        machines.run_for(3010ms);
        int count = 0;
        for (peer_message m; stand_in.try_receive(m);)
            count += m.bytes.front() == static_cast<std::byte>(what) ? 1 : 0;
        return count;
    };
    CHECK(received_in_3s(message::kind::hello) == (shards == 64 ? 13 : 2));
    REQUIRE(!stand_in.try_send(9, message::encode(message::welcome{1, {{1, at}}, {}, {7, 1}})));
    CHECK(received_in_3s(message::kind::probe) == (shards == 64 ? 25 : 3));
    other_calls.clear();
    machines.run_for(1s);
    CHECK(received_in_3s(message::kind::probe) > 15);
}

TEST_CASE("client: commands that never learn the group's settings end without effect",
          "[replicated][sim]")
{
    simulation::cluster machines(1);
    for (auto const* const name : {"new", "old"})
        machines.add(name, [](simulation::world const&) { return std::make_shared<int>(); });
    machines.run_for(1ms);
    std::vector<member_address> const both{{1, machines.address("new").to_string() + ":7000"},
                                           {2, machines.address("old").to_string() + ":7000"}};
    member fresh(machines.world_of("new"), {.directory = "ledger", .self = 1, .members = both});
    std::vector<error_code> ends;
    auto const give = [&] {
        fresh.async_execute_once("key", 1,
                                 [&](error_code ec, std::uint64_t) { ends.push_back(ec); });
    };
    fresh.async_open([&](error_code, replicated_report const&) { give(); });
    machines.run_for(1s);
    CHECK(ends.empty());

    give();
    machines.run_for(9500ms);
    CHECK(ends == std::vector<error_code>{errc::unavailable});
    machines.run_for(1s);
    CHECK(ends == std::vector<error_code>{errc::unavailable, errc::unavailable});
}

TEST_CASE("client: a member refuses another one's directory, and an address without a port",
          "[replicated][sim]")
{
    member_id first = 1;
    served s(1, [&first](replicated_options& o) { o.self = o.self == 1 ? first : o.self; });
    auto const refused = s.wait(s.at(1).async_add_member(4, "10.0.0.4")).first;
    CHECK(refused == asio::error::invalid_argument);
    CHECK(s.at(1).status().members.size() == 3);
    CHECK(s.wait(s.at(1).async_execute(1)) == result(1));

    for (member_id const self : {2U, 1U}) {
        first = self;
        s.machines.crash("a");
        s.machines.restart("a");
        s.machines.run_for(2s);
        CHECK((s.opened == errc::wrong_member) == (self == 2));
        if (self == 2)
            CHECK_THAT(s.opened.what(), Catch::Contains("directory of member 1, but self is 2"));
    }
    CHECK(s.wait(s.at(1).async_execute(2)) == result(2));
}

TEST_CASE("client: one that the group has forgotten begins anew", "[replicated][sim]")
{
    served s(1, [](replicated_options& o) { o.storage.sessions.clients = 1; });
    client one(s.outside(), s.options()), other(s.outside(), s.options());
    for (std::uint64_t n = 1; n < 7; n += 2) {
        CHECK(s.wait(one.async_execute(1)) == result(n));
        CHECK(s.wait(other.async_execute(2)) == result(n + 1));
    }
}

TEST_CASE("client: a command succeeds after the group has forgotten all its sessions",
          "[replicated][sim]")
{
    served s(1, [](replicated_options& o) { o.storage.sessions.clients = 64; });
    client idle(s.outside(), s.options()), busy(s.outside(), s.options());
    for (auto* const c : {&idle, &busy}) {
        for (int i = 0; i != 64; ++i)
            c->async_execute(1, [](error_code ec, std::uint64_t) { CHECK(!ec); });
        s.machines.run_for(2s);
    }
    auto const begun = s.machines.now();
    CHECK(s.wait(idle.async_execute(2)) == result(129));
    CHECK(s.machines.now() - begun < 200ms);
}

TEST_CASE("client: a late copy of its first command has no effect after its session",
          "[replicated][sim]")
{
    served s(1, [](replicated_options& o) { o.storage.sessions.clients = 2; });
    REQUIRE(!s.wait(s.at(1).async_hand_over(1)).first);
    client c(s.outside(), s.options());
    REQUIRE(s.wait(c.async_query(&ledger::size)) == result(0));
    s.machines.run_for(100ms);
    for (auto const* const other : {"b", "c"}) { // Member 1 keeps the first attempt.
        s.machines.block("a", other);
        s.machines.block(other, "a");
    }
    CHECK(s.wait(c.async_execute(1)) == result(1));
    // Each member sees room for its new client, but both together exceed the limit.
    s.at(3).async_execute_once({7, 1}, 2, [](error_code ec, std::uint64_t) { CHECK(!ec); });
    CHECK(!s.wait(s.at(2).async_execute_once({8, 1}, 2)).first);
    CHECK(!s.wait(s.at(2).async_execute_once({9, 1}, 2)).first);
    s.machines.heal();
    s.machines.run_for(5s);
    for (member_id id = 1; id <= 3; ++id)
        CHECK(s.at(id).state().all == std::vector<long>{1, 2, 2, 2});
}

TEST_CASE("client: a key keeps its error on all members", "[replicated][sim]")
{
    served s(1);
    CHECK(s.wait(s.at(2).async_execute(1)) == result(1));
    s.machines.crash("c"); // It gets the key only with a snapshot.
    client c(s.outside(), s.options());
    CHECK(s.wait(c.async_execute_once("key", -1)).first == errc::apply_threw);
    for (int i = 0; i != 300; ++i)
        REQUIRE(!s.wait(s.second(1).async_execute(i)).first);
    s.machines.restart("c");
    s.machines.run_for(2s);
    for (member_id id = 1; id <= 3; ++id) {
        CHECK(s.wait(s.at(id).async_execute_once("key", 2)).first == asio::error::invalid_argument);
        CHECK(s.at(id).state().all == std::vector<long>{1});
    }
}

TEST_CASE("client: its calls end with it, and it may outlive its loop", "[replicated][sim]")
{
    auto io = std::make_unique<asio::io_context>();
    // Port 0 is nobody's.
    replicated_client_options const o{.members = {{1, "127.0.0.1:0"}}};
    std::optional<replicated_client<ledger, long>> c(std::in_place, *io, o);
    std::vector<error_code> ends;
    auto const call = [&] {
        c->async_execute(1, [&](error_code ec, std::uint64_t) { ends.push_back(ec); });
        c->async_query (&ledger::size)([&](error_code ec, std::uint64_t) { ends.push_back(ec); });
    };
    call();
    c.reset();
    CHECK(ends.empty());
    io->run();
    CHECK(ends == std::vector<error_code>(2, asio::error::operation_aborted));
    c.emplace(*io, o);
    call();
    io.reset();
    c.reset();
    CHECK(ends.size() == 2);
}

TEST_CASE("client: a peer forgets a guest that has gone, and no other", "[replicated][sim]")
{
    using link = basic_peer_link<simulation::world>;
    served s(1);
    std::string const at = s.machines.address("client").to_string() + ":7000";
    link host(s.outside(), {.self = 1, .listen = at, .welcomes_strangers = true});
    host.open();
    {
        link guest(s.outside(), {.self = 2, .peers = {{1, at}}, .guest = true});
        link other(s.outside(), {.self = 3, .peers = {{1, at}}});
        guest.open();
        other.open();
        s.machines.run_for(5s);
        CHECK(host.status().size() == 2);
    }
    s.machines.run_for(1s);
    REQUIRE(host.status().size() == 1);
    CHECK(host.status().front().peer == 3);
}

TEST_CASE("client: keys are not written for a member that does not read them", "[replicated][core]")
{
    perdure::detail::command_forms const before{};
    perdure::detail::command_of<ledger, long, archive_command_codec<long>> command;
    command.command = 1;
    command.key.text = "key";
    error_code ec;
    encode_command(perdure::detail::types_of<ledger, long, archive_command_codec<long>>(), command,
                   {}, 0, &before, ec);
    CHECK(ec == errc::unsupported_version);
}

TEST_CASE("client: the bytes of its messages", "[replicated][core][format]")
{
    namespace message = perdure::detail::client_message;
    CHECK(hex(message::encode(message::welcome{2, {{1, "a:1"}}, {}, {7, 9}})) ==
          "0a02000000010000000100000003000000613a310f000000010100010000000000000000000000"
          "0700000000000000090000000000000001");
    message::welcome named{.type = "t"};
    named.classes.add("s", {"n", "a", 2});
    CHECK(hex(message::encode(named))
              .ends_with("0101000000740100000001000000730200010000006e0100000061"));
    CHECK(hex(message::encode(message::request{.number = 5, .bytes = as_bytes("r")})) ==
          "0b050000000000000072");
    CHECK(hex(message::encode(message::request{message::kind::query, 5, "s", 1, as_bytes("a")})) ==
          "0c050000000000000001000000730100000061");
    CHECK(hex(message::encode(message::answer{5, 2, errc::timed_out})) ==
          "0d0500000000000000020000003e00");
    CHECK(hex(message::encode(message::probe_response{5, true, {7}})) ==
          "1f050000000000000001010000000700000000000000");
    CHECK(hex(message::encode(message::probe_response{5, false, {}, true})) ==
          "1f0500000000000000000000000001");
    CHECK(hex(message::encode(message::probe{5})) == "1e0500000000000000");
    CHECK(hex(message::encode(message::probe{5, true})) == "1e050000000000000001");
    auto const refusal = perdure::detail::overloaded_by(perdure::detail::command_limit::keys);
    CHECK(hex(message::encode(message::answer{5, 2, refusal})).ends_with("0003"));
}

TEST_CASE("client: it leaves an outvoted member", "[replicated][sim]")
{
    auto const wrong = GENERATE(1U, 2U, 3U); // One of them leads at first.
    CAPTURE(wrong);
    using right = scaled_sum<1>;
    simulated_group<> g;
    g.install(3, [wrong](simulation::world const& w, replicated_options const& o) {
        auto const start = [&]<class State>(State) -> std::shared_ptr<void> {
            auto m = std::make_shared<basic_replicated<State, long, simulation::world>>(w, o);
            m->async_open([](error_code ec, replicated_report const&) { CHECK(!ec); });
            return m;
        };
        return o.self == wrong ? start(scaled_sum<2>()) : start(right());
    });
    g.add_idle_machine("client");
    g.machines.run_for(2s);
    basic_replicated_client<right, long, simulation::world> c(
        g.machines.world_of("client"), {.members = {g.listed.at(wrong - 1)}});
    for (long total = 1; total != 100; ++total) {
        auto const [ec, sum] = g.wait_for<long>(c.async_execute(1));
        auto const [unread, seen] = g.wait_for<long>(c.async_query(&right::get));
        REQUIRE((!ec && !unread));
        if (total > 25) // Members compare their results each second.
            REQUIRE((sum == total && seen == total));
        g.machines.run_for(50ms);
    }
}
