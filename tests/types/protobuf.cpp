// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "support/three_machines.hpp"
#include <perdure/durable/durable.hpp>
#include <perdure/replicated/client.hpp>
#include <perdure/replicated/replicated.hpp>
#include <perdure/snapshot/protobuf.hpp>
#include <perdure/workflow/detail/applied_own_state.hpp>
#include <perdure/workflow/workflows.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <nlohmann/json.hpp>
#include <optional>
#include <shop.pb.h>
#include <string>
#include <string_view>
#include <vector>

using namespace perdure;

template <>
struct perdure::own_bytes<nlohmann::json> {
    static std::vector<std::uint8_t> save(nlohmann::json const& j)
    {
        return nlohmann::json::to_cbor(j);
    }
    static void load(std::string_view bytes, nlohmann::json& j)
    {
        j = nlohmann::json::from_cbor(bytes);
    }
};

namespace shop {

void serialize(auto& archive, WithGlue& message, unsigned)
{
    auto number = message.number();
    archive& number;
    message.set_number(number);
}

struct till {
    static constexpr bool exactly_once = true;
    Line total;
    Line apply(Order const& order)
    {
        for (auto const& line : order.lines())
            total.set_count(total.count() + line.count() + line.bonus());
        return total;
    }
    void serialize(auto& archive, unsigned) { archive& total; }
};

} // namespace shop

namespace {

using order_codec = archive_command_codec<shop::Order>;
using durable_till = basic_durable<shop::till, shop::Order, simulation::world>;

/// A process has one descriptor for each message. So an old member only announces fewer fields.
struct till_member : basic_replicated<shop::till, shop::Order, simulation::world> {
    till_member(simulation::world const& w, replicated_options options, bool is_old)
        : basic_replicated(
              detail::make_replicated_engine(detail::erase_source<simulation::world>(w).with(
                                                 detail::streams_of<simulation::world>(w)),
                                             options, types(is_old)))
    {
    }
    static detail::durable_types types(bool is_old)
    {
        auto all = detail::types_of<shop::till, shop::Order, order_codec>();
        auto forms = all.forms();
        std::erase_if(forms.classes, [is_old](class_version const& c) {
            return is_old && (c.name == "#shop.Line=1" || c.name == "#shop.Speed=2");
        });
        all.forms = [forms] { return forms; };
        return all;
    }
};

shop::Order order_of(long count, long bonus = 0)
{
    shop::Order order;
    order.add_lines()->set_count(count);
    order.mutable_lines(0)->set_bonus(bonus);
    return order;
}

shop::Order with_unknown_field(int number)
{
    auto order = order_of(1);
    shop::Order::GetReflection()->MutableUnknownFields(order.mutable_next())->AddVarint(number, 1);
    return order;
}

shop::Order with_speed(int number)
{
    auto order = order_of(1);
    order.set_speed(static_cast<shop::Speed>(number));
    return order;
}

shop::Order parse_order(nlohmann::json const& request)
{
    return order_of(request.at("count").get<long>());
}
workflow<nlohmann::json> take_order(steps& run, nlohmann::json request)
{
    shop::Order const order = co_await run("parse", parse_order, request);
    request["taken"] = order.lines(0).count();
    co_return request;
}

} // namespace

TEST_CASE("protobuf: equal messages are equal commands, even after a restart", "[types][sim]")
{
    three_machines m;
    for (int start = 0; start != 4; ++start) {
        durable_till till(m.world(), {.directory = "till", .snapshot_every_bytes = 0});
        m.run(till.async_open());
        for (int retry = 0; retry != 25; ++retry) {
            auto order = order_of(5);
            for (int i = 0; i != 20; ++i)
                (*order.mutable_gifts())[std::to_string((i + retry) % 20)].set_count(1);
            CHECK(m.get<shop::Line>(till.async_execute_once("key", order)).count() == 5);
        }
        CHECK(m.error_of(till.async_execute_once("key", order_of(6))) == errc::key_reused);
        CHECK(till.state().total.count() == 5);
        if (start == 1)
            m.run(till.async_snapshot());
        m.run(till.async_close());
    }
}

TEST_CASE("protobuf: a group refuses a new field until all members know it", "[types][sim]")
{
    three_machines m;
    std::optional<till_member> members[4];
    auto const start = [&](member_id id, bool is_old) {
        if (members[id])
            m.run(members[id]->async_close());
        m.run(members[id].emplace(m.world(id), m.member(id), is_old).async_open());
    };
    for (member_id id = 1; id <= 3; ++id)
        start(id, true);
    m.run(members[1]->async_execute(order_of(0)));
    basic_replicated_client<shop::till, shop::Order, simulation::world> client(
        m.world(), {.members = m.member(1).members});

    std::vector newer{order_of(5, 100), with_speed(shop::DRONE), order_of(1), order_of(1)};
    (*newer[2].mutable_gifts())["pen"].set_bonus(1);
    *newer[3].mutable_next() = newer[0];
    for (member_id id = 1; id <= 2; ++id) {
        start(id, false); // Its first command comes before it has met the others.
        for (auto const& order : newer) {
            CHECK(m.error_of(members[id]->async_execute(order)) == errc::unsupported_version);
            CHECK(m.error_of(client.async_execute(order)) == errc::unsupported_version);
        }
        CHECK(m.get<shop::Line>(members[id]->async_execute(with_speed(shop::FAST))).count() == id);
        CHECK(members[id]->status().members[2].older);
    }
    auto const why = m.error_of(members[1]->async_execute(newer[0])).what();
    CHECK(why.find("number 1 of shop.Line") != std::string::npos);

    start(3, false);
    m.pass();
    for (auto const& order : newer)
        m.run(client.async_execute(order));
    CHECK(m.error_of(client.async_execute(with_unknown_field(8))) == errc::unsupported_version);
    m.pass();
    for (member_id id = 1; id <= 3; ++id)
        CHECK(members[id]->state().total.count() == 110);
}

TEST_CASE("protobuf: no program applies a command that it understands in part", "[types][sim]")
{
    three_machines m;
    durable_till till(m.world(), {.directory = "till"});
    m.run(till.async_open());
    detail::command_archives archives;
    shop::Order read;
    for (auto const& order : {with_unknown_field(8), with_speed(4)}) {
        CHECK(m.error_of(till.async_execute(order)) == errc::unsupported_version);
        auto const bytes = order_codec::encode(order);
        CHECK_THROWS(archives.decode(bytes, read));
        // Other values than commands keep what they do not understand.
        CHECK(order_codec::decode(bytes).value().SerializeAsString() == order.SerializeAsString());
    }
    for (auto const& reserved : {with_unknown_field(9), with_speed(5)}) {
        CHECK(m.error_of(till.async_execute(reserved)) == errc::unsupported_version);
        CHECK_NOTHROW(archives.decode(order_codec::encode(reserved), read));
    }
    CHECK(till.applied() == 0);
    CHECK_THROWS(own_bytes<shop::Order>::load("\xff", read));
}

TEST_CASE("protobuf: a state that is saved in older class versions keeps unknown fields", "[types]")
{
    class_versions const held{class_version::of<shop::till>(0)};
    memory_sink sink;
    portable_oarchive archive(sink);
    archive.write_for(&held);
    auto const with_removed_field = with_unknown_field(9);
    CHECK_NOTHROW(archive << with_removed_field);
}

TEST_CASE("protobuf: a state beside workflows applies no command in part", "[types][sim]")
{
    three_machines m;
    basic_workflows<simulation::world> orders(m.world(), {.directory = "orders"});
    orders.keep<shop::till, shop::Order>("till");
    m.run(orders.async_open());
    detail::applied_own_state replayed(detail::own_state_type_of<shop::till, shop::Order>("till"));
    auto const replay = [&](shop::Order const& order) {
        std::uint64_t digest = 0;
        replayed.apply({.state = "till", .bytes = order_codec::encode(order)}, digest);
    };
    for (auto const& order : {with_unknown_field(8), with_speed(4)}) {
        CHECK(m.error_of(orders.async_apply<shop::till>(order)) == errc::unsupported_version);
        CHECK_THROWS(replay(order));
    }
    CHECK_NOTHROW(replay(with_unknown_field(9))); // That number is reserved.
    CHECK(m.get<shop::Line>(orders.async_apply<shop::till>(order_of(5))).count() == 5);
}

TEST_CASE("protobuf: a message keeps the serialize that the program has written", "[types]")
{
    CHECK(archive_command_codec<shop::WithGlue>::encode({}).size() == 4 + 4);
}

TEST_CASE("protobuf: messages and JSON are values of workflows", "[types][sim]")
{
    three_machines m;
    basic_workflows<simulation::world> orders(m.world(), {.directory = "orders"});
    orders.add("take", 1, take_order);
    m.run(orders.async_open());
    nlohmann::json const request = {{"count", 3}};
    m.run(orders.async_start("first", take_order, request));
    auto const result = m.get<workflow_result>(orders.async_result("first"));
    CHECK(result.get<nlohmann::json>().dump() == R"({"count":3,"taken":3})");
}

TEST_CASE("protobuf: a message that could not be loaded is not saved", "[types]")
{
    using bytes = own_bytes<shop::Order>;
    shop::Order text, deep, read;
    (*text.mutable_gifts())["\xff"].set_count(1);
    CHECK_THROWS(bytes::save(text));

    auto* last = &deep;
    for (int i = 0; i != 100; ++i)
        last = last->mutable_next();
    CHECK_NOTHROW(bytes::load(bytes::save(deep), read));
    last->mutable_next();
    CHECK_THROWS(bytes::save(deep));
}

TEST_CASE("protobuf: a large message is checked in small pieces", "[types]")
{
    using bytes = own_bytes<shop::Order>;
    shop::Order large, merged;
    auto& inner = *large.mutable_next()->mutable_next();
    for (int i = 0; i != 20'000; ++i) {
        (*inner.mutable_gifts())["gift " + std::to_string(i)].set_count(i);
        large.add_lines()->set_count(i);
    }
    inner.set_photo(std::string(200'000, '\xff'));
    inner.set_note("last");
    std::size_t largest = 0;
    CHECK(detail::all_protobuf_pieces<shop::Order>(bytes::save(large), [&](std::string_view piece) {
        largest = (std::max)(largest, piece.size());
        return merged.MergeFromString(std::string(piece));
    }));
    CHECK(largest < 70'000);
    merged.mutable_next()->mutable_next()->set_photo(inner.photo());
    CHECK((bytes::save(merged) == bytes::save(large)));

    for (auto const* const key : {"a\xff", "gift 5\xff", "z\xff"}) {
        (*inner.mutable_gifts())[key].set_count(1);
        CHECK_THROWS(bytes::save(large));
        inner.mutable_gifts()->erase(key);
    }
    inner.set_note(std::string(200'000, 'n') + '\xff');
    CHECK_THROWS(bytes::save(large));

    shop::Order deep;
    auto* last = &deep;
    for (int i = 0; i != 100; ++i)
        last = last->mutable_next();
    last->set_photo(inner.photo());
    CHECK_NOTHROW(bytes::load(bytes::save(deep), merged));
    last->mutable_next()->set_photo(inner.photo());
    CHECK_THROWS(bytes::save(deep));
}
