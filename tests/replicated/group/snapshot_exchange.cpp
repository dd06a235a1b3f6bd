// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "support/simulated_group.hpp"
#include "support/unsteady_link.hpp"
#include <perdure/durable/archive_command_codec.hpp>
#include <perdure/durable/detail/durable_types_of.hpp>
#include <perdure/replicated/detail/group/snapshots/snapshot_exchange.hpp>
#include <perdure/replicated/peer_link.hpp>
#include <perdure/replicated/replicated.hpp>
#include <perdure/simulation/cluster.hpp>
#include <perdure/world/detail/world_adapter.hpp>

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

using namespace perdure;
using namespace std::chrono_literals;
using perdure::detail::any_world;
namespace group = perdure::detail::group_message;

namespace {

/// Sets a cell, whose text takes more than one part of a snapshot.
struct cells {
    static constexpr bool replay_is_idempotent = true;
    std::map<std::uint32_t, std::string> values;
    void apply(std::uint32_t const& key) { values[key] = std::string(400'000, 'x'); }
    void serialize(auto& archive, unsigned) { archive& values; }
    auto slices() const { return ordered_slices(values, 1); }
    void load_slices(portable_iarchive& ar) { load_slices_of(ar, values); }
};

/// A member of a group of one, and somebody who speaks as members do.
struct two_machines {
    two_machines() : machines(1)
    {
        machines.add("a", [this](simulation::world const& w) {
            replicated_options o{.directory = "state", .self = 1, .members = {{1, address()}}};
            o.storage.snapshot_every_bytes = 60;
            o.storage.slices.chunks_ahead = 1;
            auto m = std::make_shared<basic_replicated<cells, std::uint32_t, simulation::world>>(
                w, std::move(o));
            member = m;
            m->async_open([this, &state = m->state()](error_code ec, replicated_report const&) {
                CHECK(!ec);
                opened_with = state.values.size();
            });
            return m;
        });
        machines.add("b", [this](simulation::world const& w) {
            auto l = std::make_shared<basic_peer_link<simulation::world>>(
                w, peer_link_options{.self = 2, .peers = {{1, address()}}});
            l->open();
            link = l;
            return l;
        });
    }
    std::string address() { return machines.address("a").to_string() + ":7000"; }

    void change(auto const& start)
    {
        std::optional<error_code> done;
        start(*member.lock(), [&](error_code ec) { done = ec; });
        REQUIRE(machines.run_until([&] { return done.has_value(); }, 20s));
        REQUIRE(!*done);
    }
    /// Only members get snapshots. This one has no address, so it connects by itself.
    void add(member_id id)
    {
        change(
            [id](auto& m, auto done) { m.async_add_member(id, "", member_role::observer, done); });
    }

    /// Sets `came` to the next part, and skips the heartbeats before it.
    void receive_part(std::optional<peer_message>& came)
    {
        link.lock()->async_receive([this, &came](error_code ec, peer_message m) {
            if (!ec && m.bytes.front() == std::byte(group::kind::checked_part))
                came = std::move(m);
            else if (!ec)
                receive_part(came);
        });
    }

    void execute(std::uint32_t key)
    {
        std::optional<error_code> done;
        member.lock()->async_execute(key, [&](error_code ec) { done = ec; });
        REQUIRE(machines.run_until([&] { return done.has_value(); }, 10s));
        REQUIRE(!*done);
    }

    void fill(std::uint32_t first, std::uint32_t last)
    {
        for (auto key = first; key <= last; ++key)
            execute(key);
        machines.run_for(1s);
    }

    /// The snapshot that comes, part by part. `before_last` is done when nearly all of it is there.
    template <class F>
    detail::durable_image fetch(F before_last, log_index reaching = 1)
    {
        std::vector<std::byte> all;
        log_index index = 0;
        for (std::uint64_t size = 1; all.size() != size;) {
            auto const ask = group::encode(group::snapshot_ask{reaching, all.size()});
            std::optional<peer_message> came;
            receive_part(came);
            for (int i = 0; i != 20 && !came;
                 ++i) { // The first ones may come before there is a snapshot.
                link.lock()->try_send(1, ask, group::bulk_channel);
                static_cast<void>(machines.run_until([&] { return came.has_value(); }, 1s));
            }
            REQUIRE(came);
            auto const bytes = std::span<std::byte const>(came->bytes);
            auto const checked = group::decode_checked_part(bytes.subspan(1));
            REQUIRE(checked);
            auto const* const part = &checked->part;
            if (part->offset != all.size())
                continue;
            CHECK((index == 0 || part->index == index));
            CHECK(part->index >= reaching);
            index = part->index;
            size = part->size;
            all.insert(all.end(), part->bytes.begin(), part->bytes.end());
            if (size - all.size() <= perdure::detail::snapshot_part_bytes && all.size() != size)
                before_last();
        }
        detail::durable_image image;
        memory_source source(all);
        detail::durable_codec{
            detail::types_of<cells, std::uint32_t, archive_command_codec<std::uint32_t>>(),
            {},
            detail::snapshot_layout::of_member()}
            .decode(source, image);
        return image;
    }
    static std::size_t count(detail::durable_image const& image)
    {
        return static_cast<detail::state_of<cells> const&>(*image.loaded).value.values.size();
    }

    simulation::cluster machines;
    std::weak_ptr<basic_replicated<cells, std::uint32_t, simulation::world>> member;
    std::weak_ptr<basic_peer_link<simulation::world>> link;
    std::size_t opened_with = 0; ///< Cells of the state.
};

} // namespace

TEST_CASE("snapshot exchange: who asks gets one snapshot, whatever is taken meanwhile",
          "[replicated][sim]")
{
    two_machines m;
    m.machines.run_for(3s);
    m.add(2);
    m.fill(1, 8);
    auto const pause = GENERATE(0s, 10s); // Of the receiver's disk.
    auto const image = m.fetch([&] {
        m.fill(11, 18);
        m.machines.run_for(pause);
    });
    CHECK(image.sliced);
    CHECK(two_machines::count(image) >= 4);
    CHECK(two_machines::count(image) <= 8);
}

TEST_CASE("snapshot exchange: a snapshot goes up to the last entry, whatever that is",
          "[replicated][sim]")
{
    two_machines m;
    m.machines.run_for(3s);
    m.execute(1);
    m.add(2);
    auto const last = m.member.lock()->status().applied;
    CHECK(two_machines::count(m.fetch([] {}, last)) == 1);
}

TEST_CASE("snapshot exchange: an outsider gets no part, even if it has asked as a member",
          "[replicated][sim]")
{
    std::optional<peer_message> came;
    two_machines m;
    m.machines.run_for(3s);
    m.add(2);
    m.receive_part(came);
    auto const ask = group::encode(group::snapshot_ask{m.member.lock()->status().applied + 1, 0});
    m.link.lock()->try_send(1, ask, group::bulk_channel); // It waits for a later snapshot.
    m.machines.run_for(1s);
    bool const is_removed = GENERATE(false, true);
    if (is_removed) {
        m.change([](auto& member, auto done) { member.async_remove_member(2, done); });
        m.link.lock()->try_send(1, ask, group::bulk_channel);
    }
    m.fill(1, 8);
    CHECK(came.has_value() == !is_removed);
}

TEST_CASE("snapshot exchange: members that ask concurrently need not ask again",
          "[replicated][sim]")
{
    two_machines m;
    std::map<member_id, std::weak_ptr<basic_peer_link<simulation::world>>> links;
    for (member_id id = 3; id <= 8; ++id)
        m.machines.add(std::to_string(id), [&, id](simulation::world const& w) {
            auto link = std::make_shared<basic_peer_link<simulation::world>>(
                w, peer_link_options{.self = id, .peers = {{1, m.address()}}});
            link->open();
            links[id] = link;
            return link;
        });
    m.machines.run_for(3s);
    for (auto const& [id, link] : links)
        m.add(id);
    bool const has_snapshot = GENERATE(true, false);
    CAPTURE(has_snapshot);
    if (has_snapshot)
        m.fill(1, 8);

    std::size_t served = 0;
    std::function<void(member_id)> receive = [&](member_id id) {
        links[id].lock()->async_receive([&, id](error_code ec, peer_message const& came) {
            if (!ec && came.bytes.front() == std::byte(group::kind::checked_part))
                ++served;
            else if (!ec)
                receive(id);
        });
    };
    for (auto const& [id, link] : links) {
        receive(id);
        link.lock()->try_send(1, group::encode(group::snapshot_ask{1, 0}), group::bulk_channel);
    }
    m.machines.run_for(2s);
    CHECK(served == links.size());
}

TEST_CASE("replicated: a member that is started again shows what its snapshot in slices held",
          "[replicated][sim]")
{
    two_machines m;
    m.machines.run_for(3s);
    CHECK(m.opened_with == 0);
    m.fill(1, 20);
    m.machines.restart("a");
    m.machines.run_for(3s);
    CHECK(m.opened_with == 20);
}

namespace {

/// It can only be saved whole, and tells when.
struct page {
    static inline std::function<void(std::size_t, bool saves)> told{};
    std::string text;
    void apply(std::string const& more)
    {
        text += more;
        told(text.size(), false);
    }
    template <class Archive>
    void serialize(Archive& archive, unsigned)
    {
        if (Archive::is_saving::value)
            told(text.size(), true);
        archive& text;
    }
};

} // namespace

TEST_CASE("replicated: a large state that came from another member does not hold up the loop when "
          "it is saved",
          "[replicated][sim]")
{
    simulation::cluster machines(1);
    using member_type = basic_replicated<page, std::string, simulation::world>;
    std::map<member_id, std::weak_ptr<member_type>> members;
    auto const address = [&](member_id id) {
        return member_address{id, machines.address(std::to_string(id)).to_string() + ":7000"};
    };
    auto const begin = [&](member_id id) {
        machines.add(std::to_string(id), [&, id](simulation::world const& w) {
            replicated_options o{.directory = "state", .self = id, .members = {address(1)}};
            if (id == 2)
                o.members.push_back(address(2));
            o.storage.snapshot_every_bytes = 1000;
            o.consensus.bytes_kept = 0; // A new member gets a snapshot.
            auto m = std::make_shared<member_type>(w, std::move(o));
            members[id] = m;
            m->async_open([](error_code ec, replicated_report const&) { CHECK(!ec); });
            return m;
        });
        machines.run_for(3s);
    };
    // The loop saves a state right after a command was applied.
    std::chrono::nanoseconds applied{-1};
    int saved = 0, by_loop = 0;
    page::told = [&](std::size_t size, bool saves) {
        if (!saves)
            applied = machines.now();
        else if (size > 5'000'000) {
            ++saved;
            by_loop += applied == machines.now();
        }
    };
    auto const execute = [&](std::string text) {
        std::optional<error_code> done;
        members[1].lock()->async_execute(std::move(text), [&](error_code ec) { done = ec; });
        REQUIRE(machines.run_until([&] { return done.has_value(); }, 20s));
        CHECK(!*done);
        machines.run_for(1s);
    };
    begin(1);
    for (int i = 0; i != 2; ++i)
        execute(std::string(3'000'000, 'a'));
    begin(2);
    std::optional<error_code> added;
    members[1].lock()->async_add_member(address(2), member_role::observer,
                                        [&](error_code ec) { added = ec; });
    REQUIRE(machines.run_until([&] { return added.has_value(); }, 20s));
    CHECK(!*added);
    machines.run_for(5s);
    CHECK(members[2].lock()->state().text.size() == 6'000'000);
    auto const before = saved;
    execute(std::string(2000, 'c'));
    CHECK(members[2].lock()->state().text.size() == 6'002'000);
    CHECK(saved == before + 2);
    CHECK(by_loop == 0);
    page::told = [](std::size_t, bool) {};
}

TEST_CASE("snapshot exchange: a part that is damaged, or of another file, is not used",
          "[replicated][sim]")
{
    using simulation::world;
    simulation::cluster machines(1);
    machines.add("a", [](world const&) { return std::make_shared<int>(); });
    machines.run_for(1ms);
    auto const w = detail::erase(machines.world_of("a"));
    std::vector<std::uint64_t> asked;
    log_index reaching = 0;
    auto const note = [&](member_id, std::vector<std::byte> const& message) {
        auto const ask = group::decode_ask(std::span(message).subspan(1)).value();
        asked.push_back(ask.offset);
        reaching = ask.reaching;
    };
    using exchange = detail::snapshot_exchange<any_world>;
    auto const fetcher = std::make_shared<exchange>(
        w, std::make_shared<exchange::store_type>(w, "snapshots", snapshot_options()),
        detail::durable_codec{
            detail::types_of<cells, std::uint32_t, archive_command_codec<std::uint32_t>>(),
            {},
            detail::snapshot_layout::of_member()},
        10s, exchange::calls{note, [](auto const&) { FAIL("the fetch has ended"); }, {}, {}});
    auto const bytes = as_bytes("abc");
    auto const give = [&](std::uint64_t digest, std::uint32_t checksum, std::uint64_t offset) {
        fetcher->on_part(2, group::checked_part{digest, checksum, {7, 12, offset, bytes}});
        machines.run_for(100ms);
    };
    fetcher->fetch(2, 1);
    give(1, crc32c(bytes), 0);
    give(1, crc32c(bytes) + 1, 3);
    give(1, crc32c(bytes), 3);
    give(2, crc32c(bytes), 6);
    CHECK(asked == std::vector<std::uint64_t>{0, 3, 3, 6, 0});
    CHECK(reaching == 7); // The sender need not keep its log for the first snapshot.
    fetcher->stop_fetching();
    machines.run_for(100ms);
}

TEST_CASE("part window: it repeats a request only after proof of its loss", "[replicated][core]")
{
    using offsets = std::vector<std::uint64_t>;
    detail::part_window window(1, 3);
    time_point now{1h};
    auto const requests = [&] {
        offsets all;
        while (auto const offset = window.next_request(now))
            all.push_back(*offset);
        return all;
    };
    auto const answer = [&](std::uint64_t offset, std::chrono::milliseconds delay) {
        window.on_answer(offset, now += delay);
        if (offset == window.received())
            window.advance(1, 100, now);
        return requests();
    };
    CHECK(requests() == offsets{0});
    CHECK(answer(0, 60ms) == offsets{1, 2});
    CHECK(answer(1, 60ms) == offsets{3});
    CHECK(answer(2, 1ms) == offsets{4, 5});
    CHECK(answer(3, 500ms) == offsets{6});
    CHECK(answer(4, 10s).empty()); // Unlike a pause, a slow link narrows the window.
    CHECK(window.probe(now) == 7);
    CHECK(answer(6, 1ms) == offsets{5});
    CHECK(answer(7, 1ms).empty());
    CHECK(answer(5, 60ms) == offsets{6, 7});
    window.on_reconnected();
    CHECK(requests() == offsets{6});
}

namespace {

/// Three members, of which the third has just got an empty disk.
struct replacement : simulated_group<> {
    using member = basic_replicated<cells, std::uint32_t, simulation::world>;

    replacement(unsteady_link const& l, std::uint32_t cell_count)
        : simulated_group(1, l.options()), link(l), count(cell_count)
    {
        install(3, [](simulation::world const& w, replicated_options o) {
            o.consensus.bytes_kept = 0;
            auto m = std::make_shared<member>(w, std::move(o));
            m->async_open([](error_code, replicated_report const&) {});
            return m;
        });
        machines.run_for(5s);
        machines.kill("c");
        machines.wipe("c");
        machines.run_for(5s);
        for (std::uint32_t key = 0; key != count; ++key)
            at(1).async_execute(key, [](error_code ec) { CHECK(!ec); });
        machines.run_for(2s);
        save();
        machines.run_for(20s);
        machines.restart("c");
        machines.run_for(1ms);
    }
    member& at(member_id id) const { return *process_of<member>(id); }
    void save() const
    {
        for (member_id const id : {1U, 2U})
            at(id).async_snapshot([](error_code, snapshot_info const&) {});
    }
    double share()
    {
        return link.share(machines, "c", std::uint64_t{400'000} * count,
                          [&] { return at(3).state().values.size() == count; });
    }

    unsteady_link link;
    std::uint32_t count;
};

} // namespace

TEST_CASE("snapshot exchange: a transfer fills the link, and outlasts its connections",
          "[replicated][sim]")
{
    auto const is_steady = GENERATE(true, false);
    CAPTURE(is_steady);
    replacement g({2'000'000, 120ms, is_steady ? 60s : 3s, 6s}, 20);
    g.machines.after(2s, [&] {
        CHECK(g.at(3).state().values.empty());
        CHECK(g.at(3).status().members.at(2).role == member_role::joining);
        g.at(1).async_execute(0, [](error_code) {});
    });
    g.machines.after(8s, [&] { g.save(); });     // The sender has a newer one after the outage.
    CHECK(g.share() > (is_steady ? 0.7 : 0.45)); // One part at a time would reach 0.5 at best.
    CHECK(g.machines.run_until(
        [&] { return g.at(3).status().members.at(2).role == member_role::voter; }, 3s));
}

TEST_CASE("snapshot exchange: one part may take longer than the timeout", "[replicated][sim]")
{
    CHECK(replacement({50'000, 20ms, 60s, 0s}, 1).share() > 0.75);
}

TEST_CASE("snapshot exchange: the other member replaces a sender that is lost", "[replicated][sim]")
{
    replacement g({1'000'000, 20ms, 60s, 0s}, 5);
    g.machines.run_for(1500ms);
    REQUIRE(g.at(3).state().values.empty());
    g.machines.crash(g.name(GENERATE(1U, 2U)));
    CHECK(g.machines.run_until([&] { return g.at(3).state().values.size() == g.count; }, 15s));
}

TEST_CASE("snapshot exchange: 100 Mbit/s and 60 ms, with a reset every 6 s", "[.transfer_rate]")
{
    CHECK(replacement({12'500'000, 60ms, 6s, 150ms}, 400).share() > 0.7);
}
