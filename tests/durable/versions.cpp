// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "support/temporary_directory.hpp"
#include <perdure/durable/durable.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/thread_pool.hpp>
#include <boost/serialization/version.hpp>

#include <algorithm>
#include <map>
#include <memory>
#include <set>
#include <stdexcept>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

namespace {

namespace asio = boost::asio;
using perdure::errc;
using perdure::error_code;

// Three releases of a program.
struct pay_v1 {
    std::string who;
    int coins = 0;
    void serialize(auto& archive, unsigned) { archive& who& coins; }
};
struct pay { // 2: in cents
    using previous_version = pay_v1;
    std::string who;
    long cents = 0;
    pay() = default;
    pay(std::string w, long c) : who(std::move(w)), cents(c) {}
    explicit pay(pay_v1&& old) : who(std::move(old.who)), cents(100L * old.coins) {}
    void serialize(auto& archive, unsigned) { archive& who& cents; }
};
struct bank_v1 {
    std::map<std::string, int> coins;
    void apply(pay_v1 const& p) { coins[p.who] += p.coins; }
    void serialize(auto& archive, unsigned) { archive& coins; }
};
struct bank_v2 {
    using previous_version = bank_v1;
    std::map<std::string, long> cents;
    bank_v2() = default;
    explicit bank_v2(bank_v1&& old)
    {
        for (auto const& [who, coins] : old.coins)
            cents[who] = 100L * coins;
    }
    void serialize(auto& archive, unsigned) { archive& cents; }
};
// 3: knows its total, and is saved from a view.
struct bank {
    using previous_version = bank_v2;
    std::shared_ptr<std::map<std::string, long> const> cents =
        std::make_shared<std::map<std::string, long> const>();
    long total = 0;
    static inline std::set<std::thread::id> encoded_by;

    bank() = default;
    explicit bank(bank_v2&& old)
        : cents(std::make_shared<std::map<std::string, long> const>(std::move(old.cents)))
    {
        for (auto const& [who, c] : *cents)
            total += c;
    }
    void apply(pay const& p)
    {
        auto next = *cents; // Small here; a program would use a persistent map.
        next[p.who] += p.cents;
        total += p.cents;
        cents = std::make_shared<std::map<std::string, long> const>(std::move(next));
    }
    struct view_slices {
        std::shared_ptr<std::map<std::string, long> const> owned;
        long total;
        perdure::ordered_slices<std::map<std::string, long>> inner{*owned};
        bool begun = false;
        bool operator()(perdure::portable_oarchive& ar)
        {
            encoded_by.insert(std::this_thread::get_id());
            if (!std::exchange(begun, true))
                ar << total;
            return inner(ar);
        }
    };
    view_slices view() const { return {cents, total}; }
    void load_slices(perdure::portable_iarchive& ar)
    {
        std::map<std::string, long> loaded;
        ar >> total;
        perdure::load_slices_of(ar, loaded);
        cents = std::make_shared<std::map<std::string, long> const>(std::move(loaded));
    }
    void serialize(auto& archive, unsigned) // Not used: there is a view.
    {
        archive& total;
    }
};

template <class State, class Command>
struct program {
    asio::io_context io;
    perdure::durable<State, Command> state;
    std::string refusal;
    explicit program(std::string const& directory, asio::any_io_executor elsewhere = {})
        : state(io, options(directory, elsewhere))
    {
    }
    explicit program(perdure::durable_options o) : state(io, std::move(o)) {}
    static perdure::durable_options options(std::string const& directory,
                                            asio::any_io_executor elsewhere)
    {
        perdure::durable_options o;
        o.directory = directory;
        o.log.idle_seal_after = {};
        o.snapshot_executor = elsewhere;
        return o;
    }
    void run()
    {
        io.restart();
        io.run();
    }
    error_code open()
    {
        error_code result;
        state.async_open([&](error_code ec, perdure::durable_report const&) { result = ec; });
        run();
        refusal = result.what();
        return result;
    }
    error_code outcome_of(Command c)
    {
        error_code result = errc::closed;
        state.async_execute(std::move(c), [&](error_code ec) { result = ec; });
        run();
        return result;
    }
    void execute(Command c) { CHECK(!outcome_of(std::move(c))); }
    void snapshot()
    {
        state.async_snapshot([](error_code ec, perdure::snapshot_info) { CHECK(!ec); });
        run();
    }
};

} // namespace

TEST_CASE("durable: states and commands of older programs are taken up step by step",
          "[durable][asio]")
{
    static_assert(perdure::detail::version_of<bank_v1>() == 1);
    static_assert(perdure::detail::version_of<bank>() == 3);
    static_assert(perdure::detail::version_of<pay>() == 2);
    static_assert(perdure::detail::version_of<std::string>() == 1);
    temporary_directory const directory;
    {
        program<bank_v1, pay_v1> first(directory / "bank");
        REQUIRE(!first.open());
        first.execute({"ann", 3});
        first.snapshot();
        first.execute({"bob", 4}); // Stays in the log.
    }
    asio::thread_pool pool(1);
    {
        program<bank, pay> third(directory / "bank", pool.get_executor());
        REQUIRE(!third.open());
        CHECK(*third.state.state().cents == std::map<std::string, long>{{"ann", 300}, {"bob", 400}});
        CHECK(third.state.state().total == 700);
        third.execute({"ann", 5});
        bank::encoded_by.clear();
        third.snapshot();
        CHECK(bank::encoded_by.size() == 1);
        CHECK(!bank::encoded_by.contains(std::this_thread::get_id()));
        third.execute({"bob", 6});
    }
    {
        program<bank, pay> again(directory / "bank");
        REQUIRE(!again.open());
        CHECK(*again.state.state().cents == std::map<std::string, long>{{"ann", 305}, {"bob", 406}});
        CHECK(again.state.state().total == 711);
        again.snapshot(); // Without an executor: in slices on the loop.
    }
    pool.join();
    // An older program refuses what a newer one wrote, and changes nothing.
    program<bank_v1, pay_v1> first(directory / "bank");
    CHECK(first.open() == errc::unsupported_version);
    CHECK_THAT(first.refusal, Catch::Contains("bank_v1 is stored in version 3, and this program reads up to version 1"));
}

TEST_CASE("durable: a newer command in the log is refused by an older program", "[durable][asio]")
{
    temporary_directory const directory;
    {
        program<bank, pay> third(directory / "bank");
        REQUIRE(!third.open());
        third.execute({"ann", 5});
    }
    {
        program<bank_v1, pay_v1> first(directory / "bank");
        CHECK(first.open() == errc::unsupported_version);
        CHECK_THAT(first.refusal, Catch::Contains("pay_v1 is stored in version 2, and this program reads up to version 1"));
    }
    program<bank, pay> third(directory / "bank");
    CHECK(!third.open());
    CHECK(third.state.state().total == 5);
}

TEST_CASE("durable: the record of a command is as its page says, and other bytes are none",
          "[durable][core][format]")
{
    auto const bytes = perdure::detail::encode_durable_record(
        {.version = 2, .from = perdure::client_command{0x0102, 3}, .command = perdure::as_bytes("xy")});
    std::vector<unsigned> const expected{2, 0, 2, 0, 2, 1, 0, 0, 0, 0, 0,  0,
                                         3, 0, 0, 0, 0, 0, 0, 0, 'x', 'y'};
    REQUIRE(bytes.size() == expected.size());
    for (std::size_t i = 0; i != bytes.size(); ++i)
        CHECK(std::to_integer<unsigned>(bytes[i]) == expected[i]);
    auto const read = perdure::detail::decode_durable_record(bytes);
    REQUIRE(read);
    CHECK(read->from == perdure::client_command{0x0102, 3});
    CHECK(read->version == 2);
    CHECK(perdure::as_text(read->command) == "xy");
    for (std::size_t n = 0; n != 20; ++n)
        CHECK(!perdure::detail::decode_durable_record(std::span(bytes.data(), n)));
    auto const bounded = perdure::detail::encode_durable_record(
        {.version = 2, .from = perdure::client_command{0x0102, 3}, .clients = 10'000, .command = perdure::as_bytes("xy")});
    std::vector<unsigned> bounded_expected = expected;
    bounded_expected[0] = 3;
    bounded_expected.insert(bounded_expected.begin() + 20, {0x10, 0x27, 0, 0});
    REQUIRE(bounded.size() == bounded_expected.size());
    for (std::size_t i = 0; i != bounded.size(); ++i)
        CHECK(std::to_integer<unsigned>(bounded[i]) == bounded_expected[i]);
    auto const bounded_read = perdure::detail::decode_durable_record(bounded);
    REQUIRE(bounded_read);
    CHECK(bounded_read->from == perdure::client_command{0x0102, 3});
    CHECK(bounded_read->clients == 10'000);
    CHECK(perdure::as_text(bounded_read->command) == "xy");
    for (std::size_t n = 0; n != 24; ++n)
        CHECK(!perdure::detail::decode_durable_record(std::span(bounded.data(), n)));
    auto none = bounded;
    std::fill_n(none.begin() + 20, 4, std::byte());
    CHECK(!perdure::detail::decode_durable_record(none));
    auto const plain = perdure::detail::encode_durable_record({.command = perdure::as_bytes("z")});
    CHECK(plain.size() == 5);
    CHECK(perdure::as_text(perdure::detail::decode_durable_record(plain)->command) == "z");
    for (std::size_t const at : {0u, 1u, 2u}) {
        auto other = plain;
        other[at] = std::byte(at == 2 ? 0 : 9);
        CHECK(!perdure::detail::decode_durable_record(other));
        CHECK(!perdure::detail::record_decoder()(other));
    }
    perdure::detail::record_decoder decode; // One record must leave nothing in the next.
    for (auto const& record : {plain, bounded, plain})
        CHECK(perdure::detail::encode_durable_record(*decode(record)) == record);
}

namespace {

// The rule changes in the second release.
template <int Release>
struct tariff {
    static constexpr int apply_version = Release;
    long total = 0;
    void apply(long const& units, std::uint8_t version = apply_version)
    {
        total += version == 1 ? units : 10 * units;
    }
    void serialize(auto& archive, unsigned) { archive& total; }
};

} // namespace

TEST_CASE("durable: a replay applies each command as the program did that it was given to",
          "[durable][asio]")
{
    temporary_directory const directory;
    {
        program<tariff<1>, long> first(directory / "tariff");
        REQUIRE(!first.open());
        first.execute(3);
    }
    for (long const expected : {3, 53, 103}) {
        program<tariff<2>, long> second(directory / "tariff");
        REQUIRE(!second.open());
        CHECK(second.state.state().total == expected);
        second.execute(5);
    }
    program<tariff<1>, long> first(directory / "tariff");
    CHECK(first.open() == errc::unsupported_version);
}

TEST_CASE("durable: the record of a command says for which `apply` it is, if not for the first one",
          "[durable][core][format]")
{
    using perdure::detail::encode_durable_record;
    auto const command = perdure::as_bytes("xy");
    auto const plain = perdure::detail::encode_durable_record({.version = 2, .command = command, .apply = 7});
    CHECK(perdure::as_text(plain) == std::string_view("\4\7\2\0xy", 6));
    auto const once = perdure::detail::encode_durable_record({.from = perdure::client_command{1, 3},
                                             .clients = 9,
                                             .command = command,
                                             .apply = 255});
    auto const named = perdure::detail::encode_durable_record({.command = command, .state = "stock"});
    CHECK(perdure::as_text(named) == std::string_view("\7\0\1\0\5stockxy", 12));
    CHECK(perdure::detail::decode_durable_record(named)->state == "stock");
    for (std::size_t n = 0; n != 10; ++n)
        CHECK(!perdure::detail::decode_durable_record(std::span(named).first(n)));
    auto const all = perdure::detail::encode_durable_record({.from = perdure::client_command{1, 3},
                                            .clients = 9,
                                            .command = command,
                                            .apply = 255,
                                            .state = "stock"});
    for (auto const& bytes : {plain, once, all}) {
        auto const read = perdure::detail::decode_durable_record(bytes);
        REQUIRE(read);
        CHECK(perdure::as_text(read->command) == "xy");
        CHECK(perdure::detail::encode_durable_record(*read) == bytes);
        for (unsigned const wrong : {0u, 1u}) {
            auto other = bytes;
            other[1] = std::byte(wrong);
            CHECK(!perdure::detail::decode_durable_record(other));
        }
    }
}

namespace way_back {

template <int Version>
struct ship {
    int count = 0;
    std::string carrier{};
    void serialize(auto& archive, unsigned version)
    {
        archive& count;
        if (version >= 1)
            archive& carrier;
    }
};
template <int Version>
struct stock {
    int shipped = 0;
    std::string carriers{};
    void serialize(auto& archive, unsigned version)
    {
        archive& shipped;
        if (version >= 1)
            archive& carriers;
    }
};
template <int Version>
struct whole {
    stock<Version> goods;
    void apply(ship<Version> const& c) { goods.shipped += c.count, goods.carriers += c.carrier; }
    void serialize(auto& archive, unsigned) { archive& goods; }
};
template <int Version>
struct viewed : whole<Version> {
    auto view() const
    {
        return [copy = this->goods](perdure::portable_oarchive& ar) { return ar << copy, false; };
    }
    void load_slices(perdure::portable_iarchive& ar) { ar >> this->goods; }
};

/// Saves its new field in every version, as many separate `save` functions do.
template <int Version>
struct careless {
    int shipped = 0, added = 0;
    void apply(int count) { shipped += count; }
    template <class Archive>
    void serialize(Archive& archive, unsigned version)
    {
        archive& shipped;
        if ((Archive::is_saving::value ? unsigned{Version} : version) >= 1)
            archive& added;
    }
};

} // namespace way_back
BOOST_CLASS_VERSION(way_back::careless<1>, 1)
BOOST_CLASS_VERSION(way_back::ship<1>, 1)
BOOST_CLASS_VERSION(way_back::stock<1>, 1)
namespace way_back {

template <template <int> class State>
void deploy_twice(bool second_takes_snapshot)
{
    temporary_directory const directory;
    using old_program = program<State<0>, ship<0>>;
    using new_program = program<State<1>, ship<1>>;
    auto held = new_program::options(directory.path(), {});
    held.written_versions = {perdure::class_version::of<ship<1>>(0),
                             perdure::class_version::of<stock<1>>(0)};
    for (int const before : {0, 7}) {
        {
            new_program first(held);
            REQUIRE(!first.open());
            first.execute({1});
            first.snapshot();
            auto const refused = first.outcome_of({2, "not stored yet"});
            CHECK(refused == errc::unsupported_version);
            CHECK_THAT(refused.what(), Catch::Contains("ship<1> is written in version 0"));
            first.execute({2});
            CHECK(first.state.state().goods.carriers.empty());
        }
        old_program old(directory.path());
        REQUIRE(!old.open());
        CHECK(old.state.state().goods.shipped == before + 3);
        old.execute({4});
    }
    {
        new_program second(directory.path());
        REQUIRE(!second.open());
        second.execute({1, "by sea"});
        if (second_takes_snapshot)
            second.snapshot();
    }
    {
        old_program old(directory.path());
        CHECK(old.open());
        CHECK_THAT(old.refusal, Catch::Contains(std::string(second_takes_snapshot ? "stock" : "ship") +
                                                "<0> is stored in version 1, and this program reads up to version 0"));
    }
    // The first deployment returns with its option. Its snapshots must not drop the field.
    for (int start = 0; start != 2; ++start) {
        new_program first(held);
        REQUIRE(!first.open());
        CHECK(first.state.state().goods.carriers == "by sea");
        first.execute({1});
        first.snapshot();
    }
}

TEST_CASE("durable: each of two deployments that add a field can be rolled back", "[durable][asio]")
{
    bool const second_takes_snapshot = GENERATE(false, true);
    deploy_twice<whole>(second_takes_snapshot);
    deploy_twice<viewed>(second_takes_snapshot);

    perdure::durable_options wrong{.directory = "unused"};
    wrong.written_versions = {perdure::class_version::of<ship<2>>(0)};
    CHECK_THROWS_WITH((program<whole<1>, ship<1>>(wrong)), Catch::Contains("written_versions") && Catch::Contains("ship<2>"));
}

struct order {
    std::string item;
    long price = 0;
    void serialize(auto& archive, unsigned) { archive& item; }
};
struct forgetful {
    std::map<long, std::string> orders;
    long next_id = 1;
    void apply(order const& o) { orders[next_id++] = o.item; }
    void serialize(auto& archive, unsigned) { archive& orders; }
};

TEST_CASE("durable: a forgotten member refuses its command, or keeps the log", "[durable][asio]")
{
    temporary_directory const directory;
    for (long const next_id : {1, 2}) {
        program<forgetful, order> shop(directory.path());
        REQUIRE(!shop.open());
        CHECK(shop.state.state().next_id == next_id);
        auto const refused = shop.outcome_of({"lamp", 30});
        CHECK(refused == errc::cannot_encode);
        CHECK_THAT(refused.what(), Catch::Contains("order loses its member 'price'"));
        shop.execute({"gift"});
        std::string why;
        shop.state.async_snapshot([&](error_code ec, perdure::snapshot_info const& info) {
            CHECK(ec);
            why = info.detail;
        });
        shop.run();
        CHECK_THAT(why, Catch::Contains("forgetful loses its member 'next_id'"));
    }
}

TEST_CASE("durable: a state that ignores its written version keeps its log", "[durable][asio]")
{
    temporary_directory const directory;
    using shop = program<careless<1>, int>;
    {
        program<careless<0>, int> before(directory.path());
        REQUIRE(!before.open());
        before.execute(1);
        before.snapshot();
    }
    auto held = shop::options(directory.path(), {});
    held.written_versions = {perdure::class_version::of<careless<1>>(0)};
    for (int const shipped : {1, 4}) {
        shop first(held);
        REQUIRE(!first.open());
        CHECK(first.state.state().shipped == shipped);
        for (int i = 0; i != 3; ++i) {
            first.execute(1);
            first.state.async_snapshot([](error_code ec, perdure::snapshot_info) { CHECK(ec); });
            first.run();
        }
    }
}

} // namespace way_back
