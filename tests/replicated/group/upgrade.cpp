// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "support/simulated_group.hpp"
#include <perdure/durable/detail/commands/common_forms.hpp>
#include <perdure/durable/detail/commands/versions.hpp>
#include <perdure/replicated/detail/group/versions/settings_negotiation.hpp>
#include <perdure/replicated/replicated.hpp>
#include <perdure/simulation/cluster.hpp>

#include <boost/serialization/split_member.hpp>
#include <boost/serialization/version.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <typeinfo>
#include <utility>
#include <variant>
#include <vector>

// A group whose members get a newer program one after the other, and the old one back.

using namespace perdure;
using namespace std::chrono_literals;

namespace {

/// Both programs have it, and so snapshots of one are read by the other.
struct totals {
    long value = 0;
    std::size_t reasons = 0; ///< Letters of them.
    void serialize(auto& archive, unsigned) { archive& value& reasons; }
    bool operator==(totals const&) const = default;
};

} // namespace

namespace old_program {

struct add {
    long by = 0;
    void serialize(auto& archive, unsigned) { archive& by; }
};
using command = std::variant<add>;

struct state : totals {
    long apply(command const& c) { return value += std::get<add>(c).by; }
};

} // namespace old_program

/// Its command has one more field, there is another command, and adding counts twice.
namespace new_program {

struct add {
    long by = 0;
    std::string why{};
    void serialize(auto& archive, unsigned version)
    {
        archive& by;
        if (version >= 1)
            archive& why;
        else
            perdure::unsaved(archive, why);
    }
};
struct multiply {
    long by = 1;
    void serialize(auto& archive, unsigned) { archive& by; }
};
using command = std::variant<add, multiply>;

struct state : totals {
    static constexpr std::uint8_t apply_version = 2;
    long apply(command const& c, std::uint8_t version = apply_version)
    {
        if (auto const* const m = std::get_if<multiply>(&c))
            return value = value * m->by % 1'000'003;
        auto const& a = std::get<add>(c);
        reasons += a.why.size();
        return value += version >= 2 ? 2 * a.by : a.by;
    }
};

} // namespace new_program

BOOST_CLASS_VERSION(new_program::add, 1)

// Both programs are in this one, where their types have two names.
namespace perdure::detail {

template <>
command_forms
forms_of<old_program::state, old_program::command, archive_command_codec<old_program::command>>()
{
    std::string const name = typeid(old_program::add).name();
    return {.names = {name}, .classes = {{name, 0}}};
}
template <>
command_forms
forms_of<new_program::state, new_program::command, archive_command_codec<new_program::command>>()
{
    std::string const name = typeid(new_program::add).name();
    return {.apply = 2,
            .alternatives = 2,
            .names = {name, typeid(new_program::multiply).name()},
            .classes = {{name, 1}}};
}

} // namespace perdure::detail

namespace {

enum class program : std::uint8_t { old_one, new_one };

/// What is asked of a member, whichever program it has.
struct asked {
    std::function<void(std::function<void(error_code, long)>)> add, multiply;
    std::function<replicated_status()> status;
    std::function<totals const&()> state;
};

class upgraded_group : public simulated_group<> {
public:
    explicit upgraded_group(std::uint64_t seed) : simulated_group(seed)
    {
        install(3, [this](simulation::world const& w, replicated_options const& o) {
            return programs_[o.self] == program::old_one
                       ? start<old_program::state, old_program::add>(w, o)
                       : start<new_program::state, new_program::add>(w, o);
        });
        pass(2s);
    }

    void deploy(member_id id, program p)
    {
        programs_[id] = p;
        machines.restart(name(id));
    }

    /// Returns as soon as the member is open, before it has met the others.
    void replace_disk(member_id id, program p)
    {
        machines.crash(name(id));
        machines.wipe(name(id));
        opened_ = 0;
        deploy(id, p);
        REQUIRE(machines.run_until([&] { return opened_ == id; }, 10s));
    }

    /// A command's outcome, once it has one.
    using outcome = std::shared_ptr<std::optional<std::pair<error_code, long>>>;
    outcome add(member_id id) { return ask(members_[id].add); }
    outcome multiply(member_id id) { return ask(members_[id].multiply); }

    asked const& at(member_id id) const { return members_[id]; }
    void pass(std::chrono::nanoseconds time) { machines.run_for(time); }

    /// Why members stopped.
    std::string stopped{};

private:
    template <class State, class Add>
    std::shared_ptr<void> start(simulation::world const& w, replicated_options o)
    {
        using command = typename std::conditional_t<std::is_same_v<Add, old_program::add>,
                                                    std::type_identity<old_program::command>,
                                                    std::type_identity<new_program::command>>::type;
        using member = basic_replicated<State, command, simulation::world>;
        auto const id = o.self;
        o.storage.snapshot_every_bytes = 3000;
        o.storage.on_event = [this, id](durable_event const& e) {
            if (e.kind == durable_event_kind::stopped || e.kind == durable_event_kind::differs)
                stopped += name(id) + ": " + e.detail + '\n';
        };
        auto const m = std::make_shared<member>(w, std::move(o));
        m->async_open([this, id](error_code ec, replicated_report const& r) {
            opened_ = id;
            if (ec && ec != asio::error::operation_aborted)
                stopped += name(id) + " does not open: " + r.detail + '\n';
        });
        std::weak_ptr<member> const weak = m;
        auto const execute = [weak](command c) {
            return [weak, c = std::move(c)](std::function<void(error_code, long)> f) {
                weak.lock()->async_execute(c, std::move(f));
            };
        };
        auto& mine = members_[id];
        if constexpr (std::is_same_v<Add, new_program::add>) {
            mine.add = execute(Add{1, "a reason"});
            mine.multiply = execute(new_program::multiply{3});
        } else {
            mine.add = execute(Add{1});
            mine.multiply = nullptr;
        }
        mine.status = [weak] { return weak.lock()->status(); };
        mine.state = [weak]() -> totals const& { return weak.lock()->state(); };
        return m;
    }

    static outcome ask(std::function<void(std::function<void(error_code, long)>)> const& f)
    {
        auto o = std::make_shared<std::optional<std::pair<error_code, long>>>();
        f([o](error_code ec, long v) { *o = std::pair(ec, v); });
        return o;
    }

    std::array<program, 4> programs_{};
    member_id opened_ = 0;
    std::array<asked, 4> members_{};
};

} // namespace

TEST_CASE("upgrade: until all members have the new program, commands are written for the old one",
          "[replicated][sim]")
{
    upgraded_group g(1);
    auto const result = [&](upgraded_group::outcome const& o) {
        REQUIRE(g.machines.run_until([&] { return o->has_value(); }, 10s));
        INFO(g.stopped);
        return **o;
    };
    CHECK(result(g.add(1)) == std::pair(error_code(), 1L));
    g.deploy(3, program::new_one);
    g.pass(2s);
    CHECK(g.at(3).status().members[0].older);
    CHECK_FALSE(g.at(1).status().members[2].older);
    CHECK(result(g.add(3)) == std::pair(error_code(), 2L)); // As the old program adds.
    CHECK(result(g.multiply(3)).first == errc::unsupported_version);
    CHECK(result(g.add(1)) == std::pair(error_code(), 3L));

    SECTION("and one can go back")
    {
        g.deploy(3, program::old_one);
        g.pass(2s);
        CHECK(result(g.add(3)) == std::pair(error_code(), 4L));
    }
    SECTION("also by who was started when the last one was down")
    {
        g.machines.crash("a");
        g.deploy(2, program::new_one);
        g.pass(2s);
        g.deploy(3, program::new_one);
        g.pass(2s);
        CHECK(result(g.add(2)) == std::pair(error_code(), 4L));
        CHECK(result(g.multiply(3)).first == errc::unsupported_version);
        g.machines.restart("a");
        g.pass(2s);
        CHECK(result(g.add(1)) == std::pair(error_code(), 5L));
    }
    SECTION("also by a new disk, from its first moment")
    {
        g.replace_disk(3, program::new_one);
        auto const first = g.add(3), second = g.multiply(3), third = g.add(3);
        CHECK(result(third) == std::pair(error_code(), 5L));
        CHECK(result(first) == std::pair(error_code(), 4L));
        CHECK(result(second).first == errc::unsupported_version);
        CHECK(g.at(3).state().reasons == 0);
    }
    SECTION("and then they are written as they are")
    {
        g.deploy(2, program::new_one);
        g.deploy(1, program::new_one);
        g.pass(2s);
        CHECK_FALSE(g.at(3).status().members[0].older);
        CHECK(result(g.add(3)) == std::pair(error_code(), 5L));
        CHECK(result(g.multiply(1)) == std::pair(error_code(), 15L));
        CHECK(g.at(1).state().reasons == 8);
        // What was given to the old program still counts as it did then.
        for (member_id id = 1; id <= 3; ++id)
            g.machines.crash(g.name(id));
        for (member_id id = 1; id <= 3; ++id)
            g.machines.restart(g.name(id));
        g.pass(2s);
        CHECK(result(g.add(2)) == std::pair(error_code(), 17L));
        // A new disk learns the versions from the log, before it encodes a command.
        g.replace_disk(3, program::new_one);
        auto const first = g.add(3), second = g.multiply(3);
        CHECK(result(first) == std::pair(error_code(), 19L));
        CHECK(result(second) == std::pair(error_code(), 57L));
    }
    INFO(g.stopped);
    CHECK(g.stopped.empty());
}

TEST_CASE("upgrade: a member that is started again and again with too old a program skips nothing",
          "[replicated][sim]")
{
    upgraded_group g(2);
    g.add(1); // The old program applies this one at each start, and refuses the next.
    g.pass(1s);
    for (member_id id = 1; id <= 3; ++id) {
        g.deploy(id, program::new_one);
        g.pass(2s);
    }
    g.machines.crash("c");
    g.pass(2s);
    for (int i = 0; i != 10; ++i) {
        g.add(1);
        g.pass(100ms);
    }
    // Each start adds a segment to its log, until a snapshot is due.
    for (int i = 0; i != 12; ++i) {
        g.deploy(3, program::old_one);
        g.pass(2s);
    }
    CHECK(g.stopped.starts_with("c: "));
    g.deploy(3, program::new_one);
    g.pass(2s);
    CHECK(g.at(1).state().value == 21);
    CHECK(g.at(3).state().value == 21);
}

namespace {

/// Lies in others, and has got a field.
struct address {
    std::string street, country;
    void serialize(auto& archive, unsigned version)
    {
        archive& street;
        if (version >= 2)
            archive& country;
    }
};
struct move_in {
    std::vector<address> to;
    void serialize(auto& archive, unsigned) { archive& to; }
};
struct move_out {
    void serialize(auto&, unsigned) {}
};

struct house {
    static constexpr int apply_version = 3;
    void apply(std::variant<move_in, move_out> const&, std::uint8_t = apply_version) {}
    void serialize(auto&, unsigned) {}
};

/// Can be written as the type before it.
struct gift_v1 {
    int coins = 0;
    void serialize(auto& archive, unsigned) { archive& coins; }
};
struct gift {
    using previous_version = gift_v1;
    int coins = 0;
    std::string from;
    gift() = default;
    gift(int c, std::string f) : coins(c), from(std::move(f)) {}
    explicit gift(gift_v1&& old) : coins(old.coins) {}
    explicit operator gift_v1() const { return {coins}; }
    void serialize(auto& archive, unsigned) { archive& coins& from; }
};

/// Cannot.
struct toll {
    using previous_version = gift_v1;
    int cents = 0;
    toll() = default;
    toll(int c) : cents(c) {}
    explicit toll(gift_v1&& old) : cents(100 * old.coins) {}
    void serialize(auto& archive, unsigned) { archive& cents; }
};

/// Writes its newest field whatever version it is asked for, as many types do that are saved and loaded by two functions.
struct note {
    std::string text;
    int stars = 0;
    template <class Archive>
    void save(Archive& archive, unsigned) const
    {
        archive << text << stars;
    }
    template <class Archive>
    void load(Archive& archive, unsigned version)
    {
        archive >> text;
        if (version >= 1)
            archive >> stars;
    }
    BOOST_SERIALIZATION_SPLIT_MEMBER()
};

template <class Command>
Command written_for(detail::command_forms const& readers, Command const& command)
{
    using codec = archive_command_codec<Command>;
    auto const read = codec::decode(codec::encode(command, readers));
    REQUIRE(read);
    return *read;
}

} // namespace

BOOST_CLASS_VERSION(address, 2)
BOOST_CLASS_VERSION(note, 1)

TEST_CASE("command forms: a command is written as older programs read it, or not at all",
          "[replicated][core]")
{
    using command = std::variant<move_in, move_out>;
    using codec = archive_command_codec<command>;
    auto const own = detail::forms_of<house, command, codec>();
    CHECK(own.apply == 3);
    CHECK(own.alternatives == 2);
    auto const known = [](detail::command_forms const& f) {
        return std::ranges::find(f.classes, typeid(address).name(), &class_version::name);
    };
    REQUIRE(known(own) != own.classes.end());
    CHECK(known(own)->version == 2);
    CHECK(detail::decode_command_forms(detail::encode(own)) == own);

    command const in = move_in{{{"Main Street", "Malta"}}};
    CHECK(codec::encode(in, own) == codec::encode(in));
    auto older = own;
    older.classes[static_cast<std::size_t>(known(own) - own.classes.begin())].version = 1;
    CHECK_THROWS_WITH(codec::encode(in, older),
                      Catch::Contains("address is written in version 1, which drops value 2"));
    command const at_home = move_in{{{"Main Street", ""}}};
    CHECK(std::get<move_in>(written_for(older, at_home)).to[0].street == "Main Street");

    older.alternatives = 1;
    CHECK(written_for(older, at_home).index() == 0);
    CHECK_THROWS_WITH(codec::encode(move_out(), older),
                      Catch::Contains("does not know this command"));

    auto common = own;
    detail::restrict_to(common, older);
    CHECK(common.alternatives == 1);
    CHECK(known(common)->version == 1);
    common.classes.clear(); // Of a program that calls them by other names.
    CHECK(std::get<move_in>(written_for(common, in)).to[0].country == "Malta");
    detail::command_forms renamed{.names = {"b"}, .classes = {{"b", 7}}};
    detail::restrict_to(renamed, {.names = {"a"}, .classes = {{"a", 3}}});
    CHECK(renamed.classes[0].version == 3);

    using notes = archive_command_codec<note>;
    auto const name = typeid(note).name();
    CHECK(notes::decode(notes::encode({"a", 3}, {.classes = {{name, 1}}}))->stars == 3);
    CHECK_THROWS_WITH(notes::encode({"a", 3}, {.classes = {{name, 0}}}),
                      Catch::Contains("does not write the version"));

    // What is used by a group only grows.
    auto used = common;
    detail::raise_to(used, own);
    CHECK(used.alternatives == 2);
    CHECK(used.apply == 3);

    // The type before it, if there is a way back.
    using gifts = archive_command_codec<gift>;
    auto const old = gifts::encode({5, "ann"}, {.version = 1});
    CHECK(old == archive_command_codec<gift_v1>::encode({5}));
    CHECK(gifts::decode(old, 1)->coins == 5);
    CHECK_THROWS_WITH(archive_command_codec<toll>::encode({5}, {.version = 1}),
                      Catch::Contains("does not convert"));
}

namespace {

using detail::command_forms;
using detail::group_limits;
using detail::group_settings;

/// Member 1 of a group of three.
struct negotiator : detail::settings_negotiation {
    explicit negotiator(group_settings const& own) : settings_negotiation(1, own, 1s) {}

    void commit(std::vector<std::byte> const& settings)
    {
        on_configuration({.group = 7,
                          .index = ++index,
                          .members = {{.id = 1}, {.id = 2}, {.id = 3}},
                          .settings = settings});
    }
    void catch_up()
    {
        on_caught_up(now);
        step(now);
    }
    void hear(member_id from, detail::announcement const& a) { on_announcement(from, a, now); }
    void hear(member_id from, group_settings const& s)
    {
        hear(from, {.reads = s.versions, .limits = s.limits, .has_proof = false});
    }
    std::optional<group_settings> proposed() const
    {
        return detail::decode_group_settings(proposal().value_or(std::vector<std::byte>()));
    }
    command_forms written() const { return versions() ? *versions() : own().versions; }

    time_point now{1h};
    log_index index = 0;
};

} // namespace

TEST_CASE("settings: a version rises when all members read it, and falls when none does",
          "[replicated][core]")
{
    group_settings const before{.versions = {.classes = {{"a", 0}}}};
    group_settings const after{
        .versions = {.apply = 2, .alternatives = 2, .classes = {{"a", 1}, {"b", 3}}, .keys = true}};
    negotiator one(after);
    one.commit(detail::encode(before));
    one.step(one.now + 1h);
    CHECK_FALSE(one.is_ready()); // Its configuration may be outdated.
    one.catch_up();
    REQUIRE(one.is_ready());
    CHECK(one.written().apply == 1);
    CHECK(one.written().classes[0].version == 0);
    CHECK_FALSE(one.written().keys);
    CHECK_FALSE(one.written().numbers);

    one.hear(2, after);
    CHECK_FALSE(one.proposed()); // Member 3 is down.
    one.hear(3, after);
    one.on_disconnected(2);
    CHECK_FALSE(one.proposed()); // Member 2 may come back with its old program.
    one.hear(2, after);
    CHECK(one.proposed() == after);
    CHECK(one.written().apply == 1); // Only the log counts.
    one.commit(one.proposal().value());
    CHECK_FALSE(one.versions());
    CHECK_FALSE(one.proposed());

    one.hear(3, before); // By mistake.
    CHECK(one.is_older(3));
    CHECK_FALSE(one.proposed());
    CHECK_FALSE(one.versions());

    negotiator back(before);
    back.commit(detail::encode(after));
    back.hear(2, before);
    back.hear(3, after);
    REQUIRE(back.proposed().value_or(after).versions.apply == 2);
    back.hear(3, before);
    CHECK(back.proposed() == before);
    // The first commands wait for the change, but not for a leader that never makes it.
    back.catch_up();
    CHECK_FALSE(back.is_ready());
    back.step(back.now + 1s);
    CHECK(back.is_ready());
}

TEST_CASE("settings: one member tightens a limit, and only all relax it", "[replicated][core]")
{
    group_settings const low{.limits = {10, 10, 10, 1000}}, high{.limits = {20, 30, 40, 2000}};
    group_limits const safe{20, 30, 40, 1000};
    negotiator one(low);
    one.commit(detail::encode(low));
    one.hear(2, high);
    REQUIRE(one.proposed());
    CHECK(one.proposed()->limits == safe);
    CHECK(one.limits() == low.limits);
    one.commit(one.proposal().value());
    CHECK(one.limits() == safe);
    CHECK(one.sessions({}).keys_for == 40ms);

    one.hear(2, low);
    CHECK_FALSE(one.proposed());
    one.hear(3, low);
    CHECK(one.proposed() == low);
}

TEST_CASE("settings: a stored level rises once all members have met", "[replicated][core]")
{
    using detail::protocol_level;
    group_settings const own{.limits = {.level = protocol_level::own}};
    auto stored = detail::encode(own);
    stored.resize(stored.size() - GENERATE(1U, 2U)); // As perdure 0.7 and 0.4 wrote them.
    REQUIRE(detail::decode_group_settings(stored) == group_settings());

    negotiator one(own);
    one.commit(stored);
    one.hear(2, own);
    CHECK_FALSE(one.proposed());                                           // Member 3 is down.
    one.hear(3, group_settings{.limits = {.level = protocol_level{200}}}); // Of a later release.
    auto raised = detail::encode(group_settings());
    raised.insert(raised.end(), {std::byte{1}, std::byte{2}});
    CHECK(one.proposal() == raised);
}

TEST_CASE("settings: no stamps are written while a member lacks them", "[replicated][core]")
{
    group_settings const without{}, with{.versions = {.stamps = true}};
    negotiator one(with);
    auto const stamps = [&] { return one.written().stamps; };
    one.commit(detail::encode(without));
    one.catch_up();
    one.hear(2, with);
    CHECK_FALSE(one.proposed()); // Member 3 is down.
    one.hear(3, with);
    CHECK_FALSE(stamps());
    one.commit(one.proposal().value());
    one.on_disconnected(3);
    CHECK(stamps());

    one.hear(3, without);
    CHECK(one.proposed() == without);
    CHECK_FALSE(stamps());
}

TEST_CASE("settings: a stored log may have none", "[replicated][core]")
{
    command_forms const used{.apply = 2, .keys = true};
    command_forms const reads{.apply = 3, .alternatives = 2, .keys = true};
    auto const versions = detail::encode(used);
    auto file = detail::encode_fields(crc32c(versions), std::span<std::byte const>(versions));
    negotiator one({.versions = reads});

    SECTION("perdure 0.3 has left its file")
    {
        one.unrecorded().read_file(file);
        one.commit({});
        one.catch_up();
        CHECK(one.written() == used);
        CHECK(one.announce().writes == used);
        one.hear(2, {.reads = used, .writes = used});
        one.hear(3, group_settings{.versions = reads});
        CHECK(one.proposed().value_or(group_settings()).versions == used);
    }
    SECTION("a new disk waits for a member with proof")
    {
        file.back() ^= std::byte(1);
        one.unrecorded().read_file(file);
        one.commit({});
        one.hear(2, group_settings{.versions = reads});
        one.catch_up();
        CHECK_FALSE(one.is_ready());
        one.on_disconnected(2);
        one.hear(3, {.reads = reads, .writes = used});
        one.step(one.now);
        REQUIRE(one.is_ready());
        CHECK(one.written() == used);
        CHECK_FALSE(one.announce().has_proof);

        one.hear(2, group_settings{.versions = reads}); // Now all have announced more.
        CHECK(one.written() == used);
        one.commit(one.proposal().value());
        CHECK(one.written() == reads);
        CHECK(one.announce().writes == reads);
    }
    SECTION("perdure 0.2 has stored numbered commands, but no keys")
    {
        one.commit({});
        one.hear(2, group_settings{.versions = reads});
        one.catch_up();
        one.step(one.now + 1s);
        REQUIRE(one.is_ready());
        CHECK(one.written().apply == 1);
        CHECK_FALSE(one.written().keys);
        CHECK(one.written().numbers);
    }
}
