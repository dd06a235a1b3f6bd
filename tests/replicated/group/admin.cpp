// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A member's side of perdure-ctl, with the messages of docs/formats/admin.md.

#include "replicated/group/group_examples.hpp"
#include "replicated/group/site.hpp"
#include "support/catch.hpp"
#include <perdure/backup/backup.hpp>
#include <perdure/durable/durable.hpp>
#include <perdure/replicated/detail/group/admin/admin_message.hpp>
#include <perdure/replicated/metrics.hpp>
#include <perdure/replicated/peer_link.hpp>
#include <perdure/snapshot/faulty_backend.hpp>
#include <perdure/snapshot/memory_backend.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <sstream>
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

std::string printed(auto const& value)
{
    std::ostringstream out;
    out << value;
    return out.str();
}

std::string kinds(std::vector<health_problem> const& all)
{
    std::string text;
    for (auto const& p : all)
        text += (text.empty() ? "" : " ") + std::string(to_string(p.kind));
    return text;
}

/// The ids of the members that have stored a probe.
std::string proved(admin::answer const& a)
{
    REQUIRE(a.result == outcome::done);
    std::string ids;
    for (auto const& m : a.state.value().status.members)
        ids += m.caught_up ? site::name(m.id) : "";
    return ids;
}

/// Collects the events of member 1.
tuning heard_in(std::string& heard)
{
    return [&heard](replicated_options& o) {
        allow(o);
        if (o.self == 1)
            o.storage.on_health = [&heard](health_event const& e) { heard += printed(e) + '\n'; };
    };
}

simulation::disk_options& disks(site& s)
{
    return const_cast<simulation::options&>(s.machines.options()).disk;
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

    auto unwell = group_examples::admin_answer();
    unwell.state->status.problems = {{problem_kind::member_unreachable, "t", "r", {}, 2, 5ns}};
    auto const longer = admin::encode(unwell); // Older tools skip the end.
    CHECK(hex(longer) == hex(answer) + "010000000a02000000050000000000000001000000740100000072");
    CHECK(admin::encode(admin::decode_answer(std::span(longer).subspan(1)).value()) == longer);
    for (auto size = answer.size(); size + 1 != longer.size(); ++size)
        CHECK(!admin::decode_answer(std::span(longer).subspan(1, size)));

    auto distant = group_examples::admin_answer();
    distant.state->status.members[0].late = true;
    distant.state->status.members[0].round_trip = 5ns;
    auto const timed = admin::encode(distant);
    CHECK(hex(timed) == hex(answer) + "00000000010500000000000000");
    CHECK(admin::encode(admin::decode_answer(std::span(timed).subspan(1)).value()) == timed);

    auto changing = group_examples::admin_answer();
    changing.state->status.unproved_peers = {
        {.peer = 9, .address = "c:1", .connected = true, .is_unproved = true}};
    auto const unproved = admin::encode(changing);
    CHECK(hex(unproved) ==
          hex(answer) + "00000000000000000000000000" + "01000000090000000103000000633a31");
    CHECK(
        admin::decode_answer(std::span(unproved).subspan(1)).value().state->status.unproved_peers ==
        changing.state->status.unproved_peers);
    for (auto size = timed.size(); size + 1 != unproved.size(); ++size)
        CHECK(!admin::decode_answer(std::span(unproved).subspan(1, size)));

    auto encrypted = group_examples::admin_answer();
    encrypted.state->needed_keys = {7, 8};
    auto const keyed = admin::encode(encrypted);
    CHECK(hex(keyed) ==
          hex(answer) + "00000000000000000000000000" + "00000000020000000700000008000000");
    CHECK(admin::encode(admin::decode_answer(std::span(keyed).subspan(1)).value()) == keyed);
    CHECK(!admin::decode_answer(std::span(keyed).subspan(1, keyed.size() - 2)));

    auto large = group_examples::admin_answer();
    large.reason.assign(5000, 'x');
    large.state->status.members.resize(2000);
    large.state->status.problems.resize(100);
    large.state->status.unproved_peers.resize(2000);
    auto const cut = admin::encode(large);
    auto const read = admin::decode_answer(std::span(cut).subspan(1)).value();
    CHECK(read.reason.size() == 1024);
    CHECK(read.state->status.members.size() == 1024);
    CHECK(read.state->status.problems.size() == 64);
    CHECK(read.state->status.unproved_peers.size() == 1024);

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
    CHECK(s.seen(1, 2).address == s.address_of(2).address);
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

    s.listed.push_back(s.address_of(4));
    admin::request add{.what = command::add, .who = 4, .address = s.address_of(4).address};
    CHECK(c.ask(on, add).result == outcome::unfinished); // It does not run yet.
    s.add_machine(4);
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
    auto const a = c.ask(on, {.what = what,
                              .who = 2,
                              .role = member_role::observer,
                              .address = s.address_of(2).address});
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

TEST_CASE("health: a probe finds an idle disk that has stalled, whichever member is asked")
{
    site s(3, allow);
    caller c(s);
    auto const [on, stalled] = GENERATE(std::pair(1U, 3U), std::pair(2U, 3U), std::pair(2U, 1U));
    CHECK(proved(c.ask(on, admin::request::probe())) == "123");
    s.occupy_disk(stalled, 15'000, [] {});
    auto const sound = 4 - stalled;
    REQUIRE(s.seen(on, sound).can_stop); // Nothing has tried the disk.
    for (auto const what : {command::can_stop, command::remove})
        CHECK(c.ask(on, {.what = what, .who = sound}).result == outcome::refused);
    s.pass(2s);
    CHECK(!s.seen(s[on].status().leader, sound).can_stop);
    CHECK(proved(c.ask(on, admin::request::probe())) == (stalled == 1 ? "23" : "12"));
    CHECK(c.ask(on, {.what = command::can_stop, .who = stalled}).result == outcome::done);
    CHECK_THAT(kinds(c.ask(stalled, {}).state.value().status.problems), Contains("disk_stalled"));
    s.pass(20s);
    CHECK(proved(c.ask(on, admin::request::probe())) == "123");
    CHECK(s[stalled].problems().empty());
}

TEST_CASE("health: a group that commits nothing says so, and one with slow disks passes")
{
    site s(3, [](replicated_options& o) {
        allow(o);
        o.patience = 10s;
    });
    caller c(s);
    for (auto const id : {2U, 3U})
        s.occupy_disk(id, 15'000, [] {});
    auto const a = c.ask(1, admin::request::probe());
    CHECK(a.result == outcome::failed);
    CHECK_THAT(kinds(a.state.value().status.problems),
               Contains("no_progress") || Contains("no_leader"));
    for (auto const by : {1U, 2U})
        CHECK(!s.seen(by, 3).can_stop);
    s.pass(15s);
    CHECK(s[1].problems().empty());
    disks(s).sync_min = 2s;
    CHECK(c.ask(1, {.what = command::can_stop, .who = 2}).result == outcome::done);
}

TEST_CASE("health: followers that cannot reach each other need their leader")
{
    site s(3, allow);
    caller c(s);
    s.machines.block("2", "3");
    s.pass(1s);
    CHECK(kinds(s[2].problems()) == "member_unreachable");
    CHECK(c.ask(2, {.what = command::can_stop, .who = 1}).result == outcome::refused);
    CHECK(c.ask(1, {.what = command::can_stop, .who = 2}).result == outcome::done);
}

TEST_CASE("health: hook, status, metrics and report show one list")
{
    std::string heard;
    site s(3, heard_in(heard));
    caller c(s);
    heard.clear();
    s.result(s.hand_over(1, 2));
    s.pass(1s);
    CHECK_THAT(heard, Contains("member 2 leads"));

    s.machines.kill("3");
    s.pass(5s);
    CHECK_THAT(heard, Contains("problem: this node gets no answer from member 3"));
    REQUIRE(kinds(s[1].problems()) == "member_unreachable");
    auto const p = s[1].status().problems.at(0);
    CHECK((p.member == 3 && p.lasted > 4s && p.lasted <= 5s && !p.remedy.empty()));
    CHECK(c.ask(1, {}).state.value().status.problems.at(0).text == p.text);
    metric_set metrics;
    collect_metrics(metrics, s[1], "a");
    CHECK_THAT(printed(metrics), Contains(R"(problems{name="a",kind="member_unreachable"} 1)") &&
                                     Contains(R"(problems{name="a",kind="not_a_member"} 0)"));
    s.start(3);
    s.pass(5s);
    CHECK_THAT(heard, Contains("no longer true: this node gets no answer from member 3"));

    s.result(s.remove(2, 1));
    s.pass(1s);
    CHECK_THAT(s.wait(s.execute(1, 1)).ec->what(), Contains("the group has removed"));
    CHECK_THAT(heard, Contains("was removed"));
    CHECK_THAT(printed(s[1].status()), Contains("was removed"));
}

TEST_CASE("health: a disk's faults are named with the system's error, in a group and alone")
{
    std::string heard, events;
    site s(1, [&](replicated_options& o) {
        heard_in(heard)(o);
        o.storage.on_event = [&](durable_event const& e) { events += printed(e); };
    });
    basic_durable<letters, std::string, simulation::world> alone(
        s.machines.world_of("1"),
        {.directory = "alone", .on_health = [&](health_event const& e) { heard += printed(e); }});
    alone.async_open([](error_code ec, auto const&) { CHECK(!ec); });
    s.pass(5s);
    bool const is_group = GENERATE(true, false);
    auto const list = [&] { return is_group ? s[1].problems() : alone.problems(); };
    // The hook must have heard of it before anybody asks.
    auto const check_after_command = [&](char const* event, std::string const& problems) {
        heard.clear();
        if (is_group)
            s.execute(1, 1);
        else
            alone.async_execute(std::string("x"), [](error_code, long) {});
        s.pass(2s);
        CHECK_THAT(heard, Contains(event));
        CHECK(kinds(list()) == problems);
    };
    s.occupy_disk(1, 2'500, [] {});
    check_after_command("problem: this node has a stalled disk", "disk_stalled");
    check_after_command("no longer true", "");
    disks(s).no_space = 1;
    check_after_command("has a full disk", "disk_full");
    disks(s).no_space = 0;
    check_after_command("no longer true", "");
    disks(s).sync_error = 1;
    check_after_command("has a failed disk", "disk_failed");
    auto const cause = list().at(0).cause;
    CHECK(cause == boost::system::errc::io_error);
    if (is_group)
        CHECK_THAT(events, Contains(cause.message()) && !Contains("threw"));
}

TEST_CASE("health: failed snapshots and backups are problems, and probes cause no upload")
{
    std::string heard;
    site s(1, heard_in(heard));
    caller c(s);
    disks(s).no_space = 1;
    CHECK(c.ask(1, {.what = command::snapshot}).result != outcome::done);
    CHECK_THAT(heard, Contains("has failed to take its last snapshot"));
    disks(s).no_space = 0;
    CHECK(c.ask(1, {.what = command::snapshot}).result == outcome::done);

    auto const objects = std::make_shared<memory_objects>();
    auto const faults = std::make_shared<backend_faults>();
    std::optional<basic_backup<simulation::world>> copy;
    copy.emplace(s.machines.world_of("1"), s[1],
                 [=] { return faulty_backend(memory_backend(objects), faults); });
    copy->async_open([](error_code ec) { CHECK(!ec); });
    s.result(s.execute(1, 1));
    s.pass(5s);
    auto const before = copy->status();
    CHECK(proved(c.ask(1, admin::request::probe())) == "1");
    s.pass(5s);
    CHECK(s[1].status().applied == before.last + 1);
    CHECK(copy->status().bytes == before.bytes);
    CHECK(copy->status().age == 0s);
    s.result(s.call([&](auto done) { copy->async_reach(before.last + 1, done); }));

    *faults = {.fail_at = 1, .from_there_on = true};
    s.result(s.execute(1, 1));
    s.pass(5s);
    CHECK_THAT(heard, Contains("has a backup that fails"));
    faults->error = errc::timed_out;
    s.pass(5s);
    REQUIRE(kinds(s[1].problems()) == "backup_failed");
    CHECK(s[1].problems().at(0).cause == boost::system::errc::io_error); // The first cause stays.
    copy.reset();
    CHECK(s[1].problems().empty());
}

TEST_CASE("health: probes alone do not make the log of an idle group grow without end")
{
    constexpr std::uint64_t cycle_bytes = 16 << 10;
    site s(3, [](replicated_options& o) {
        allow(o);
        o.storage.snapshot_every_bytes = o.storage.log.segment_bytes = cycle_bytes;
    });
    caller c(s);
    auto const objects = std::make_shared<memory_objects>();
    basic_backup<simulation::world> copy(s.machines.world_of("1"), s[1],
                                         [=] { return memory_backend(objects); });
    copy.async_open([](error_code ec) { CHECK(!ec); });
    s.result(s.execute(1, 1));

    auto const peak_of_probes = [&] {
        std::uint64_t peak = 0;
        for (int i = 0; i != 300; ++i) {
            REQUIRE(proved(c.ask(1, admin::request::probe())) == "123");
            for (member_id const id : {1U, 2U, 3U}) {
                REQUIRE(kinds(s[id].problems()).empty());
                peak = std::max(peak, s.machines.disk(site::name(id)).taken());
            }
        }
        return peak;
    };
    auto const level = peak_of_probes();
    CHECK(peak_of_probes() <= level + cycle_bytes);

    // The backup has not read the probes, and some have left the log.
    CHECK(s.result(s.execute(1, 1)) == 2);
    s.result(s.call([&](auto done) { copy.async_reach(s[1].status().applied, done); }));
    s.pass(5s);
    CHECK(kinds(s[1].problems()).empty());
}

TEST_CASE("admin: wrong requests are refused, and too many wait at their caller")
{
    site s(3, allow);
    caller c(s);
    c.send(1, std::vector{std::byte{14}, std::byte{1}});
    CHECK(c.ask(1, {.version = 2}).result == outcome::unsupported);
    CHECK(c.answers() == 1);
    CHECK(c.ask(1, {.what = command{12}}).result == outcome::unsupported);
    CHECK(c.ask(1, {.what = command::remove}).result == outcome::refused);
    CHECK(c.ask(1, {.what = command::add, .who = 4, .role = member_role::joining}).result ==
          outcome::refused);
    CHECK_THAT(c.ask(1, {.what = command::add, .who = 4, .address = "nowhere"}).reason,
               Contains("host:port"));

    std::uint64_t last = 0;
    for (int i = 0; i != 17; ++i)
        last = c.send(1, {.what = command::add, .who = 4, .address = s.address_of(4).address});
    CHECK_THAT(c.wait(last).reason, Contains("too many requests"));
    CHECK(c.ask(1, {}).state);
    CHECK(c.wait(last - 1).result == outcome::unfinished);
    CHECK(c.ask(1, {.what = command::snapshot}).result == outcome::done);

    c.send(1, {.what = command::add, .who = 4, .address = s.address_of(4).address});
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
