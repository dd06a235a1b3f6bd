// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A member's side of perdure-ctl, with the messages of docs/formats/admin.md.

#include "replicated/group_examples.hpp"
#include "replicated/site.hpp"
#include "support/catch.hpp"
#include <perdure/replicated/group/detail/admin_message.hpp>
#include <perdure/replicated/peer_link.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

using namespace test::operation;
namespace admin = perdure::detail::admin_message;
using admin::command;
using admin::outcome;
using Catch::Contains;

namespace {

void allow(replicated_options& o)
{
    o.remote_admin = true;
}

/// Connects to the members as perdure-ctl does.
class caller {
public:
    explicit caller(site& s)
        : site_(s), link_(machine(s), {.self = 0x8000'0001, .peers = s.listed, .guest = true})
    {
        link_.open();
        receive();
        s.pass(1s);
    }

    std::uint64_t send(member_id to, admin::request r)
    {
        r.number = ++last_;
        send(to, admin::encode(r));
        return last_;
    }
    void send(member_id to, std::span<std::byte const> bytes)
    {
        REQUIRE(!link_.try_send(to, bytes));
    }
    admin::answer wait(std::uint64_t number)
    {
        REQUIRE(site_.machines.run_until([&] { return answers_.contains(number); }, 30s));
        return answers_.at(number);
    }
    admin::answer ask(member_id to, admin::request r) { return wait(send(to, std::move(r))); }
    std::size_t answers() const { return answers_.size(); }

private:
    static simulation::world machine(site& s)
    {
        s.machines.add("operator",
                       [](simulation::world const&) { return std::make_shared<int>(); });
        s.pass(1ms);
        return s.machines.world_of("operator");
    }
    void receive()
    {
        link_.async_receive([this](error_code ec, peer_message const& m) {
            if (ec)
                return;
            std::span<std::byte const> const bytes(m.bytes);
            if (bytes.front() == std::byte{15}) {
                auto const a = admin::decode_answer(bytes.subspan(1));
                REQUIRE(a);
                CHECK(answers_.emplace(a->number, *a).second);
            }
            receive();
        });
    }

    site& site_;
    basic_peer_link<simulation::world> link_;
    std::uint64_t last_ = 0;
    std::map<std::uint64_t, admin::answer> answers_;
};

std::string hex(std::span<std::byte const> bytes)
{
    std::string text;
    for (auto const b : bytes)
        for (auto const shift : {4U, 0U})
            text += "0123456789abcdef"[(std::to_integer<unsigned>(b) >> shift) & 15U];
    return text;
}

} // namespace

TEST_CASE("admin: the bytes are those of the format's page, and limits are checked")
{
    auto const request = admin::encode(group_examples::admin_request());
    auto answer = admin::encode(group_examples::admin_answer());
    CHECK(hex(request) == "0e01070000000000000003040000000303000000643a31");
    CHECK(hex(answer) ==
          "0f01070000000000000000010000007201010000000200000003000000000000000900000000000000080000"
          "000000000001b90b000002050000000000000006000000000000000100000077010000006501000000210002"
          "000000010107000000000000000200000000000000040000000000000000010003000000623a31");
    CHECK(admin::encode(admin::decode_request(std::span(request).subspan(1)).value()) == request);
    CHECK(admin::encode(admin::decode_answer(std::span(answer).subspan(1)).value()) == answer);
    for (std::size_t size = 0; size + 1 != request.size(); ++size)
        CHECK(!admin::decode_request(std::span(request).subspan(1, size)));
    for (std::size_t size = 0; size + 1 != answer.size(); ++size)
        CHECK(!admin::decode_answer(std::span(answer).subspan(1, size)));

    auto large = group_examples::admin_answer();
    large.reason.assign(5000, 'x');
    large.state->status.members.resize(2000);
    auto const cut = admin::encode(large);
    auto const read = admin::decode_answer(std::span(cut).subspan(1)).value();
    CHECK(read.reason.size() == 1024);
    CHECK(read.state->status.members.size() == 1024);

    answer[1] = std::byte{2};
    CHECK(admin::decode_answer(std::span(answer).subspan(1)).value().result ==
          outcome::unsupported);
}

TEST_CASE("admin: everything is off until the program allows it")
{
    site s(3);
    caller c(s);
    for (auto const what :
         {command::status, command::can_stop, command::add, command::remove, command::hand_over,
          command::snapshot, command::backup, command::backup_part}) {
        auto const a = c.ask(
            1, {.what = what, .who = 2, .role = member_role::observer, .address = "10.9.9.9:1"});
        CHECK(a.result == outcome::forbidden);
        CHECK_THAT(a.reason, Contains("replicated_options::remote_admin"));
        CHECK(!a.state);
    }
    s.pass(1s);
    CHECK(s[1].status().leader == 1);
    CHECK(s.seen(1, 2).address == s.address(2).address);
}

TEST_CASE("admin: any member reports, changes the group, and takes a snapshot")
{
    site s(3, allow);
    caller c(s);
    member_id const on = GENERATE(1U, 2U);
    s.result(s.execute(on, 3));
    CHECK(c.ask(on, {}).state.value().snapshot == 0);
    CHECK(c.ask(on, {.what = command::snapshot}).result == outcome::done);
    auto const report = c.ask(on, {}).state.value();
    CHECK(report.status.self == on);
    CHECK(report.status.leader == 1);
    CHECK(report.status.identity == s[1].status().identity);
    CHECK(report.snapshot == s[on].status().applied);
    CHECK(report.apply_version == 1);

    s.listed.push_back(s.address(4));
    admin::request add{.what = command::add, .who = 4, .address = s.address(4).address};
    CHECK(c.ask(on, add).result == outcome::unfinished); // It does not run yet.
    s.install(4);
    s.pass(2s);
    CHECK(c.ask(on, add).result == outcome::done);
    CHECK(s.seen(1, 4).role == member_role::voter);
    add.role = member_role::observer;
    CHECK(c.ask(on, add).result == outcome::done);
    CHECK(s.seen(1, 4).role == member_role::observer);
    CHECK_THAT(c.ask(on, {.what = command::hand_over, .who = 4}).reason, Contains("has no vote"));
    CHECK(c.ask(on, {.what = command::hand_over, .who = 3}).result == outcome::done);
    CHECK(s[on].status().leader == 3);
    CHECK(c.ask(on, {.what = command::remove, .who = 4}).result == outcome::done);
    CHECK(s[on].status().members.size() == 3);
}

TEST_CASE("admin: a member that has just failed does not count for the majority")
{
    site s(3, allow);
    caller c(s);
    member_id const on = GENERATE(1U, 2U);
    CHECK(c.ask(on, {.what = command::can_stop, .who = 2}).result == outcome::done);
    CHECK_THAT(c.ask(on, {.what = command::can_stop, .who = 9}).reason, Contains("no member 9"));
    s.machines.freeze("3");
    REQUIRE(s.seen(on, 2).can_stop); // Its last response is still recent.
    auto const what = GENERATE(command::can_stop, command::remove, command::add);
    auto const a = c.ask(
        on,
        {.what = what, .who = 2, .role = member_role::observer, .address = s.address(2).address});
    CHECK(a.result == outcome::refused);
    CHECK_THAT(a.reason, Contains("without member 2: member 3 does not answer"));
    CHECK(c.ask(on, {.what = command::can_stop, .who = 3}).result == outcome::done);
    s.machines.thaw("3");
    s.pass(5s);
    CHECK(s.seen(1, 2).role == member_role::voter);

    s.crash(3);
    CHECK(c.ask(on, {.what = command::remove, .who = 3}).result == outcome::done);
    CHECK_THAT(c.ask(on, {.what = command::can_stop, .who = 2}).reason, Contains("add a voter"));
}

TEST_CASE("admin: wrong requests are refused, and too many wait at their caller")
{
    site s(3, allow);
    caller c(s);
    c.send(1, std::vector{std::byte{14}, std::byte{1}});
    CHECK(c.ask(1, {.version = 2}).result == outcome::unsupported);
    CHECK(c.answers() == 1);
    CHECK(c.ask(1, {.what = command{9}}).result == outcome::unsupported);
    CHECK(c.ask(1, {.what = command::remove}).result == outcome::refused);
    CHECK(c.ask(1, {.what = command::add, .who = 4, .role = member_role::joining}).result ==
          outcome::refused);
    CHECK_THAT(c.ask(1, {.what = command::add, .who = 4, .address = "nowhere"}).reason,
               Contains("host:port"));

    std::uint64_t last = 0;
    for (int i = 0; i != 17; ++i)
        last = c.send(1, {.what = command::add, .who = 4, .address = s.address(4).address});
    CHECK_THAT(c.wait(last).reason, Contains("too many requests"));
    CHECK(c.ask(1, {}).state);
    CHECK(c.wait(last - 1).result == outcome::unfinished);
    CHECK(c.ask(1, {.what = command::snapshot}).result == outcome::done);

    c.send(1, {.what = command::add, .who = 4, .address = s.address(4).address});
    s.pass(100ms);
    s.machines.kill("1"); // Its handler outlives the group.
    s.pass(1s);
    CHECK(c.ask(2, {}).state.value().status.leader > 1);
}

TEST_CASE(
    "admin: of two concurrent removals, the second is checked against the result of the first")
{
    site s(4, allow);
    caller c(s);
    s.occupy_disk(4, 800, [] {}); // It answers the leader, but stores nothing.
    // Each member checks its request at its next heartbeat. Neither removal commits before that.
    s.occupy_disk(3, 200, [] {});
    auto const first = c.send(1, {.what = command::remove, .who = 2});
    auto const second = c.send(GENERATE(1U, 2U), {.what = command::remove, .who = 3});
    CHECK((c.wait(first).result == outcome::done) != (c.wait(second).result == outcome::done));
    s.pass(5s);
    CHECK(s[1].status().members.size() == 3);
    CHECK(s.result(s.execute(1, 3)) == 3);
}

TEST_CASE("admin: a backup has all acknowledged commands, and its files outlast newer snapshots")
{
    bool const is_allowed = GENERATE(false, true);
    site s(3, [is_allowed](replicated_options& o) {
        o.remote_admin = true;
        o.remote_backup = is_allowed;
        o.storage.snapshots.incremental.enabled = true;
    });
    caller c(s);
    s.result(s.execute(1, 3));
    auto const acknowledged = s[1].status().applied;
    auto const begun = c.ask(2, {.what = command::backup});
    if (!is_allowed) {
        CHECK_THAT(begun.reason, Contains("replicated_options::remote_backup"));
        CHECK(c.ask(2, {.what = command::backup_part}).result == outcome::forbidden);
        return;
    }
    auto const list = admin::decode_backup_list(begun.data).value_or(admin::backup_list());
    CHECK(list.last >= acknowledged);
    REQUIRE(list.files.size() == 2);
    for (std::size_t size = 0; size != begun.data.size(); ++size)
        CHECK(!admin::decode_backup_list(std::span(begun.data).first(size)));
    for (int i = 0; i != 5; ++i) {
        s.result(s.execute(1, 3));
        REQUIRE(c.ask(2, {.what = command::snapshot}).result == outcome::done);
    }
    admin::request read{.what = command::backup_part};
    for (auto const& f : list.files) {
        read.file = f.id;
        read.is_pack = f.is_pack;
        CHECK(c.ask(2, read).data.size() == f.size);
    }
    CHECK(c.ask(2, {.what = command::backup_part, .file = read.file + 5}).result ==
          outcome::refused);
    read.offset = ~std::uint64_t{0};
    CHECK(c.ask(2, read).data.empty());
    s.pass(125s);
    CHECK_THAT(c.ask(2, read).reason, Contains("begin again"));
}

TEST_CASE("founding: a mark that a crash has left beside the log is removed")
{
    site s(1);
    s.crash(1);
    s.machines.disk("1").put("state/founding", {});
    s.start(1);
    CHECK(s.result(s.execute(1, 3)) == 3);
    CHECK(std::ranges::count(s.machines.disk("1").paths(), "state/founding") == 0);
}
